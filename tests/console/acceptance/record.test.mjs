// One record: who gets it, and its exact bytes.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { payments } from '../stage/payments.mjs';
import { broker, clients, scene, times } from '../stage/stage.mjs';

await broker.endDemo();

scene('the first sentence says who gets it, and stays true', async (tab) => {
  // Another topic is held at the same partition and offset, and has been for longer.
  await clients.send('decoy', times(11, String));
  await clients.begin('decoy', 'decoy', ['x']);
  const hanging = await payments(clients);
  await clients.commit('accounting', 'payments', 4);
  for (const [offset, sentence] of Object.entries({
    0: 'Every consumer gets this record. It was sent outside of a transaction.',
    1: 'Every consumer gets this record. It was committed by billing-8.',
    2: 'A read_committed consumer never gets this record. Its transaction, settler-2, was aborted.',
    9: 'A transaction ended here. This offset holds a transaction marker, not a record. It is the commit of billing-8.',
    11: 'A read_committed consumer does not get this record yet. Its transaction, billing-7, has been open for',
    13: 'A read_committed consumer does not get this record yet. It is committed, but waits for billing-7, open for',
  })) {
    await tab.open(`topics/payments?record=0.${offset}`);
    await tab.says('.verdict', sentence);
  }
  await tab.says('.drawer', 'accounting has not passed it yet 9 offsets before this record');
  await hanging.commit();
  await tab.says('.verdict', 'Every consumer gets this record.');
});

scene('an offset that is not written yet, and one that was removed', async (tab) => {
  tab.expectsRefusals = true;
  await clients.send('brief', ['first']);
  await tab.open('topics/brief?record=0.1');
  await tab.says('.verdict', /not (been )?written/i);
  await clients.send('brief', ['second']);
  await tab.says('.drawer pre', 'second');
  await broker.change('POST', 'topics/brief/purge');
  await tab.says('.verdict', 'The record has been deleted. The partition begins at 2 now');
});

scene('gzip, snappy, lz4 and zstd; the whole value, with numbers of 20 digits unchanged', async (tab) => {
  for (const codec of ['gzip', 'snappy', 'lz4', 'zstd']) {
    await (await clients.producer(null, { 'compression.type': codec })).send(codec, [`{"padding":"${codec.repeat(2000)}","id":12345678901234567891}`]);
    await tab.open(`topics/${codec}`);
    await tab.page.locator('tr.record .value').click();
    await tab.says('.drawer pre', `${codec.repeat(2000)}", "id": 12345678901234567891`);
    await tab.says('.drawer', `compressed with ${codec}`);
  }
});

scene('tombstone, empty and missing are three things', async (tab) => {
  await clients.send('nothings', [{ key: '', value: null }, { key: null, value: '', headers: [['a', null], ['b', '']] }]);
  await tab.open('topics/nothings?from=oldest&record=0.0');
  await tab.lists('tr.record .tag', ['empty', 'tombstone', 'no key', 'empty']);
  await tab.says('.drawer', /Value Null: a tombstone.* Key Empty: 0 bytes/);
  await tab.click('Newer');
  await tab.says('.drawer', /Value Empty: 0 bytes.* Key Null: this record has no key.* a null b empty/);
});

scene('downloads have the exact bytes', async (tab) => {
  const [value, key] = [300_000, 256].map((length) => Buffer.from(times(length, (n) => (n * 7) % 256)));
  await clients.send('binary', [{ key, value }]);
  await tab.open('topics/binary?record=0.0');
  await tab.says('.bytes', /000000 00 07 0e .* This is the beginning of 293 KiB/);
  for (const [at, bytes] of [value, key].entries()) {
    const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.page.getByRole('link', { name: 'Download' }).nth(at).click()]);
    assert.ok(readFileSync(await download.path()).equals(bytes));
  }
});

scene('<script>, U+202E and ESC are visible and have no effect, in records and in names', async (tab) => {
  const text = '<script>alert(1)</script>\u202e\u001b[31m?#%';
  await clients.begin(text, 'odd', [{ key: text, value: text, headers: [[text, text]] }]);
  await clients.commit(text, 'odd', 0);
  const name = encodeURIComponent(text);
  for (const [address, where] of [['topics/odd?record=0.0', '.drawer pre'], ['topics/odd', '.value'], ['topics/odd/groups', 'td'], ['groups', 'td'], [`groups/${name}`, '.notice'], ['transactions', 'td'], [`transactions/${name}`, '.facts'], ['cluster', 'td']]) {
    await tab.open(address);
    await tab.says(where, '<script>alert(1)</script>U+202EESC[31m');
    const all = await tab.page.evaluate(() => document.documentElement.textContent ?? '');
    assert.ok(!all.includes('\u202e') && !all.includes('\u001b'), address);
    await tab.counts('body script', 0);
  }
});
