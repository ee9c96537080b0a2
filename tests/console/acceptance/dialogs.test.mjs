// An action does what its dialog has shown, and nothing else.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { textOf } from '../stage/clients.mjs';
import { failingQueue } from '../stage/queue.mjs';
import { Broker, broker, clients, scene, times } from '../stage/stage.mjs';

/** @import { Tab } from '../stage/stage.mjs' */

await broker.endDemo();

const values = async (/** @type {string} */ topic) => (await clients.read(topic)).map((each) => textOf(each.value));

/** @param {Tab} tab @param {string} group */
async function planShift(tab, group) {
  await tab.open(`groups/${group}`);
  await tab.click('Reset offsets…');
  await tab.choose('Shift by');
  await tab.page.getByRole('spinbutton').fill('1');
}

scene('the plan of a share group counts the finished jobs that will run again', async (tab) => {
  await broker.change('PATCH', 'groups/printers/settings', { 'share.auto.offset.reset': 'earliest' });
  await (await clients.producer(null, { 'linger.ms': 200 })).send('prints', times(10, String));
  await clients.work('printers', 'prints', 'printer', times(10, (n) => (n === 2 ? 'RELEASE' : 'ACCEPT')));
  await clients.stopWorkers();
  await planShift(tab, 'printers');
  await tab.says('dialog', /7 offsets will be read again\. .* finished\. 1 offset will never be read/);
  const stale = await broker.change('POST', 'groups/printers/reset', { dry_run: false, items: [{ topic: 'prints', partition: 0, offset: 3, expected: 2, max_again: 6 }] });
  assert.equal(stale.status, 409);
  await tab.click('Reset 1 offset');
  await tab.says('tbody tr', /^prints-0 3 7 /);
});

scene('a shift whose response is lost is shown as applied, and is not planned again', async (tab) => {
  tab.expectsRefusals = true;
  await clients.send('letters', times(5, String));
  await clients.commit('sorters', 'letters', 1);
  await planShift(tab, 'sorters');
  await tab.says('dialog', '1 offset will never be read');
  await tab.page.route('**/reset', async (route) => { await route.fetch(); await route.abort(); }, { times: 1 });
  await tab.click('Reset 1 offset');
  await tab.says('dialog', '1 offset reset.');
  assert.equal(await clients.committed('sorters', 'letters'), 2);
});

scene('a redrive sends the letter that it has listed, although another has arrived in a lower partition', async (tab) => {
  const fail = await failingQueue(broker, 'resizes', 2);
  await fail('counted', 1);
  await tab.open('groups/resizes');
  await tab.click('Send dead letters back…');
  await tab.says('dialog', '1 record will be written again');
  await fail('late', 0);
  await tab.click('Send back');
  await tab.says('dialog', '1 record sent back');
  assert.deepEqual((await values('resizes')).toSorted(), ['counted', 'counted', 'late']);
  await tab.says('dialog', 'To resizes: 1 (partition 1 offset 0)');
});

scene('a redrive is refused if its letter is lost meanwhile, and then offers only to skip it for good', async (tab) => {
  tab.expectsRefusals = true;
  await (await failingQueue(broker, 'scans'))('purged');
  const { answer: counted } = await broker.change('POST', 'groups/scans/redrive', { dry_run: true });
  await tab.open('groups/scans');
  await tab.click('Send dead letters back…');
  await tab.says('dialog', '1 record will be written again');
  await broker.change('POST', 'topics/scans/purge');
  await tab.click('Send back');
  await tab.says('dialog button.main', 'Skip 1 record for good');
  assert.equal((await broker.change('POST', 'groups/scans/redrive', { dry_run: false, skip_lost: true, expected: counted })).status, 409);
  await tab.click('Skip 1 record for good');
  await tab.says('dialog', '0 records sent back');
});

scene('deleting the group of a redrive says that the letters will be sent again', async (tab) => {
  await (await failingQueue(broker, 'faxes'))('busy');
  await broker.change('POST', 'groups/faxes/redrive', { dry_run: false });
  await tab.open('groups/faxes.redrive');
  await tab.click('Delete group…');
  await tab.says('dialog', 'the next redrive sends all of those again');
});

scene('an unusable dead-letter topic gets the warning of the command', async (tab) => {
  tab.expectsRefusals = true;
  await tab.open('groups');
  await tab.click('Settings of a new group…');
  await tab.page.getByLabel('Group id').fill('careless');
  await tab.click('Show settings');
  await tab.page.getByRole('row', { name: 'errors.deadletterqueue.topic.name' }).getByRole('button').click();
  await tab.page.locator('dialog input').fill('dlq.absent');
  await tab.click('Save');
  await tab.says('[role=alert]', /dropped, because the topic "dlq.absent" does not exist.*oncelog topic create/);
});

scene('a key that is held down sends one record', async (tab) => {
  await clients.create('held');
  await tab.page.clock.install();
  await tab.open('topics/held');
  await tab.press('m');
  await tab.page.keyboard.down('Control');
  for (let repeat = 0; repeat < 4; repeat += 1) {
    await tab.page.keyboard.down('Enter');
    await tab.says('.dock .notice', 'Stored');
    await tab.lists('.dock button.main', ['Send']);
    await tab.page.clock.fastForward(1000);
  }
  assert.equal((await values('held')).length, 1);
});

/** Starts a broker whose registry has the schema that this function gives for a URL. @param {(url: string) => object} schemaAt */
async function withRegistry(schemaAt) {
  const registry = createServer((request, response) => response.end(JSON.stringify({ id: 7, ...schemaAt(request.url ?? '') }))).listen(0, '127.0.0.1').unref();
  await once(registry, 'listening');
  return new Broker().start({ 'console.schema_registry': `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (registry.address()).port}` });
}

const hexOf = async (/** @type {Broker} */ own, /** @type {string} */ topic) => (await own.clients.read(topic)).map(({ value }) => Buffer.from(value ?? '', 'base64').toString('hex'));

scene('a copy to a topic in which its id means another schema is encoded again', async (tab) => {
  const fields = ['cents', 'fee'].map((name) => ({ name, type: 'long' }));
  const own = await withRegistry((url) => ({ schema: JSON.stringify({ type: 'record', name: 'Payment', fields: url.includes('staged') ? fields.toReversed() : fields }) }));
  await own.clients.create('staged');
  await own.clients.send('live', [{ value: Buffer.from('00000000075402', 'hex') }]);
  await tab.open('topics/live?record=0.0', own);
  await tab.says('.drawer .bytes', '"cents": 42, "fee": 1');
  await tab.click('Edit a copy');
  await tab.page.getByLabel('Topic', { exact: true }).selectOption('staged');
  await tab.click('Send');
  await tab.says('.dock .notice', 'offset 0');
  assert.deepEqual(await hexOf(own, 'staged'), ['00000000070254']);
});

scene('a copy of a Protobuf record keeps its message when its subject is typed', async (tab) => {
  const own = await withRegistry(() => ({ schemaType: 'PROTOBUF', schema: 'syntax = "proto3"; package shop; message Order { int32 id = 1; } message Refund { int32 id = 1; }' }));
  await own.clients.send('events', [{ value: Buffer.from('000000000702020801', 'hex') }]);
  await tab.open('topics/events?record=0.0', own);
  await tab.says('.drawer .bytes', '"id": 1');
  await tab.click('Edit a copy');
  await tab.page.locator('#value').fill('{"id": 2}');
  await tab.page.getByLabel('Subject of the value').fill('events-value');
  await tab.click('Send');
  await tab.says('.dock .notice', 'offset 1');
  assert.equal((await hexOf(own, 'events'))[1], '000000000702020802');
});

scene('a quota reads its user as the other forms do, and its rate as the command does', async (tab) => {
  await tab.open('access');
  for (const [user, label, rate] of [['User:shop', 'Writes', '1MiB'], ['shop ', 'Reads', '2 MiB/s']]) {
    await tab.click('New quota');
    await tab.page.locator('dialog').getByLabel(/^User/).fill(user);
    await tab.page.locator('dialog').getByLabel(label).fill(rate);
    await tab.click('Save');
    await tab.counts('dialog', 0);
    assert.deepEqual((await broker.get('quotas')).items.map((/** @type {{ entity: object }} */ each) => each.entity), [{ user: 'shop' }]);
  }
  await tab.says('tbody tr', 'shop any 1 MiB/s 2 MiB/s');
});

scene('a reset that never arrived is not shown as applied, although it moves no offset', async (tab) => {
  tab.expectsRefusals = true;
  await clients.send('notes', ['one']);
  await clients.commit('filers', 'notes', 0);
  await tab.open('groups/filers');
  await tab.click('Reset offsets…');
  await tab.counts('dialog tbody tr', 1);
  await tab.page.route('**/reset', (route) => route.abort(), { times: 1 });
  await tab.click('Reset 1 offset');
  await tab.says('dialog [role=alert]', 'The broker does not respond.');
});

scene('a copy to another topic needs no schema for writing, and one that is not decoded gets a warning', async (tab) => {
  const own = await withRegistry(() => ({ schemaType: 'JSON', schema: JSON.stringify({ type: 'string', pattern: '^(?!x)' }) }));
  await own.clients.create('other');
  await own.clients.send('first', ['"a"', '{'].map((text) => ({ value: Buffer.from(`\0\0\0\0\u0007${text}`) })));
  for (const [offset, warnings] of [[0, 0], [1, 1]]) {
    await tab.open(`topics/first?record=0.${offset}`, own);
    await tab.says('.drawer', offset === 0 ? 'JSON Schema, schema 7' : 'not decoded: it is cut off');
    await tab.click('Edit a copy');
    await tab.page.getByLabel('Topic', { exact: true }).selectOption('other');
    await tab.counts('.dock .open-text', warnings);
    await tab.click('Send');
    await tab.says('.dock .notice', `offset ${offset}`);
  }
  assert.deepEqual(await hexOf(own, 'other'), await hexOf(own, 'first'));
});
