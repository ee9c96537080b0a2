// Sending from the page, as a real consumer then finds it.
import assert from 'node:assert/strict';
import { textOf } from '../stage/clients.mjs';
import { inspect } from '../stage/looks.mjs';
import { broker, clients, scene, times } from '../stage/stage.mjs';

await broker.endDemo();

const values = async (/** @type {string} */ topic) => (await clients.read(topic)).map((each) => textOf(each.value));

scene('plain, committed, aborted, and left open and then committed or aborted', async (tab) => {
  await clients.create('sent');
  await tab.open('topics/sent');
  await tab.press('m');
  const send = async (/** @type {string} */ value, /** @type {string} */ how, /** @type {RegExp} */ result) => {
    await tab.page.locator('#value').fill(value);
    await tab.choose(how);
    await tab.click('Send');
    await tab.says('.dock .notice', result);
  };
  await send('a', 'None', /offset 0\.$/);
  await send('b', 'Commit', /offset 1, and committed/);
  await send('c', 'Abort', /offset 3, and aborted/);
  await send('d', 'Leave open', /offset 5\. Its transaction, console-\d+, is open for another/);
  assert.deepEqual(await values('sent'), ['a', 'b']);
  await tab.click('Commit');
  await tab.says('.dock .notice', 'offset 5, and committed');
  await send('e', 'Leave open', /offset 7\. Its/);
  await tab.click('Abort');
  await tab.says('.dock .notice', 'offset 7, and aborted');
  await tab.lists('tr.record .value', ['d', 'b', 'a']);
  await send('f', 'Leave open', /offset 9\. Its/);
  await tab.page.locator('.dock').getByRole('link', { name: /console-/ }).click();
  await tab.click('Commit transaction…', 'Commit transaction');
  await tab.says('.head .state', 'committed');
  assert.deepEqual(await values('sent'), ['a', 'b', 'd', 'f']);
});

scene('an unedited copy has the same bytes', async (tab) => {
  const binary = Buffer.from([0, 255, 13, 10, 128]);
  /** @type {import('../stage/clients.mjs').Outgoing[]} */
  const originals = [
    { key: binary, value: Buffer.alloc(5000, binary), headers: [['null', null], ['empty', ''], ['a:b', ' c\n'], ['twice', binary], ['twice', '(null)']] },
    { key: '', value: '\ufeffone\r\ntwo' }, { key: 'two\nlines', value: null }, { key: null, value: '' },
  ];
  for (const [n, original] of originals.entries()) {
    await clients.send(`copied-${n}`, [original]);
    await tab.open(`topics/copied-${n}?record=0.0`);
    await tab.click('Edit a copy', 'Send');
    await tab.says('.dock .notice', 'offset 1');
    const [first, ...copies] = (await clients.read(`copied-${n}`)).map(({ key, value, headers }) => ({ key, value, headers }));
    assert.deepEqual(copies, [first]);
  }
});

scene('a copy keeps the partition of its key, unless the key or the topic is another', async (tab) => {
  await clients.create('corrected', 6);
  await clients.create('elsewhere');
  await clients.send('corrected', [{ key: 'order-35003', value: 'wrong' }]);
  const [{ partition }] = await clients.read('corrected');
  await tab.open(`topics/corrected?record=${partition}.0`);
  await tab.click('Edit a copy', 'Send');
  await tab.says('.dock .notice', `Stored in partition ${partition} at offset 1`);
  await inspect(tab, 'a copy', { picture: true });
  await tab.page.locator('.key-field input').fill('other');
  await tab.says('.part-field option', 'by key');
  await tab.page.getByLabel('Topic', { exact: true }).selectOption('elsewhere');
  await tab.click('Send');
  await tab.says('.dock .notice', 'Stored in partition 0 at offset 0');
  assert.deepEqual(await values('elsewhere'), ['wrong']);
});

scene('a key selects the partition of the Java client\'s murmur2, as librdkafka has it', async (tab) => {
  const keys = ['a', '21', 'abc', 'four', 'foobar', 'a-little-bit-long-string', 'größe', '注文-7'];
  await clients.create('keyed', 13);
  await (await clients.producer(null, { partitioner: 'murmur2_random' })).send('keyed', keys.map((key) => ({ key, value: 'client' })));
  await tab.open('topics/keyed');
  await tab.press('m');
  for (const [n, { key, partition }] of (await clients.read('keyed')).entries()) {
    await tab.page.locator('.key-field input').fill(textOf(key));
    await tab.press('Control+Enter');
    await tab.counts('tr.record', keys.length + n + 1);
    await tab.says('.dock .notice', `Stored in partition ${partition} `);
  }
});

scene('a value that is not what it says is not sent', async (tab) => {
  await clients.create('checked');
  await tab.open('topics/checked');
  await tab.press('m');
  await tab.page.locator('#value').fill('{"a":');
  for (const format of ['JSON', 'Base64']) {
    await tab.choose(format);
    await tab.click('Send');
    await tab.says('.dock [role=alert]', new RegExp(`The value is not ${format}`, 'i'));
  }
  assert.deepEqual(await values('checked'), []);
});

scene('a double click sends one record, and a slow send shows its progress', async (tab) => {
  await clients.create('once');
  await tab.open('topics/once');
  await tab.press('m');
  for (const [value, how] of [['plain', 'None'], ['committed', 'Commit']]) {
    await tab.page.locator('#value').fill(value);
    await tab.choose(how);
    // The second click comes as soon as the first is answered.
    await tab.page.evaluate(() => new Promise((resolve) => {
      const button = /** @type {HTMLElement} */ (document.querySelector('.dock button.main'));
      let answers = 0;
      new MutationObserver((_, observer) => {
        if (button.textContent !== 'Send') return;
        answers += 1;
        if (answers === 1) { button.click(); } else { observer.disconnect(); resolve(null); }
      }).observe(button, { attributeFilter: ['aria-busy'] });
      button.click();
    }));
  }
  assert.deepEqual(await values('once'), ['plain', 'committed']);
  const held = tab.page.waitForRequest((request) => request.method() === 'POST');
  await tab.page.route('**/v1/topics/once/records', () => {});
  await tab.click('Send');
  await held;
  await tab.says('.dock button.main', 'Sending…');
});

scene('the form shows the partition of a key, and a tombstone can follow the records of librdkafka', async (tab) => {
  const keys = times(6, (n) => `customer-${n}`);
  await clients.create('customers', 6);
  await clients.send('customers', keys.map((key) => ({ key, value: 'here' })));
  const written = await clients.read('customers');
  await tab.open('topics/customers');
  await tab.press('m');
  await tab.page.locator('.key-field input').fill(keys[0]);
  await tab.says('.destination', /goes to partition \d, as with the Java client/);
  await tab.page.locator('.part-field select').selectOption('librdkafka');
  await tab.choose('Tombstone');
  for (const [n, { key, partition }] of written.entries()) {
    await tab.page.locator('.key-field input').fill(textOf(key));
    await tab.says('.destination', `goes to partition ${partition}, as with librdkafka`);
    await tab.click('Send');
    await tab.counts('tr.record', keys.length + n + 1);
    await tab.says('.dock .notice', `Stored in partition ${partition} `);
  }
  await inspect(tab, 'the partition of a key', { picture: true });
});

scene('two open transactions and a draft stay reachable, also after Escape', async (tab) => {
  await clients.create('twice');
  await tab.open('topics/twice');
  await tab.press('m');
  await tab.choose('Leave open');
  for (const [n, value] of ['first', 'second'].entries()) {
    await tab.page.locator('#value').fill(value);
    await tab.click('Send');
    await tab.counts('.dock .notice.open', n + 1);
  }
  await tab.page.locator('#value').fill('a long draft');
  await tab.press('Escape');
  await tab.counts('.dock', 0);
  await tab.click('Send a record');
  assert.equal(await tab.page.locator('#value').inputValue(), 'a long draft');
  await tab.click('Abort');
  await tab.counts('.dock .notice.open', 1);
  await tab.click('Commit');
  await tab.counts('.dock .notice.open', 0);
  assert.deepEqual(await values('twice'), ['second']);
});
