// Values with a schema, downloads, and a transaction as a whole.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { inspect } from '../stage/looks.mjs';
import { Broker, broker, clients, scene } from '../stage/stage.mjs';

await broker.endDemo();
const SCHEMA = { type: 'record', name: 'Payment', fields: [{ name: 'cents', type: 'long' }, { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'SETTLED'] } }] };
const VALUES = [[0, 0, 0, 0, 7, 84, 2], [0, 0, 0, 0, 7, 84]].map((bytes) => ({ value: Buffer.from(bytes) }));

scene('without a registry a value has its schema id, and with one it is decoded and found', async (tab) => {
  await clients.send('framed', VALUES);
  await tab.open('topics/framed?record=0.0');
  await tab.lists('tr.record .value', ['schema 7, 6 B', 'schema 7, 7 B']);
  await tab.says('.drawer', 'Set console.schema_registry to decode them.');

  const registry = createServer((_, response) => response.end(JSON.stringify({ id: 7, schema: JSON.stringify(SCHEMA) }))).listen(0, '127.0.0.1').unref();
  await once(registry, 'listening');
  const own = await new Broker().start({ 'console.schema_registry': `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (registry.address()).port}` });
  await own.clients.send('framed', VALUES);
  await tab.open('topics/framed?record=0.1', own);
  await tab.says('.drawer', 'Schema 7, not decoded: it is cut off, or does not match its schema.');
  await tab.open('topics/framed?search=settled&record=0.0');
  await tab.lists('tr.record .value', ['{"cents":42,"state":"SETTLED"}']);
  await tab.says('.drawer .bytes', /"cents": 42, "state": "SETTLED" } Avro, schema 7/);
  await inspect(tab, 'decoded', { picture: true });
  await tab.click('Edit a copy', 'Send');
  await tab.says('.dock .notice', 'offset 2');
  tab.expectsRefusals = true;
  await tab.page.locator('#value').fill('{"cents": 1, "state": "LOST"}');
  await tab.click('Send');
  await tab.says('.dock [role=alert]', 'the field state must be one of OPEN, SETTLED');
  await inspect(tab, 'encoding', { picture: true });
  await tab.page.locator('#value').fill('{"cents": 1, "state": "OPEN"}');
  await tab.click('Send');
  await tab.says('.dock .notice', 'offset 3');
  await tab.click('Send a record');
  await tab.choose('Schema');
  await tab.page.locator('#value').fill('{"cents": 2, "state": "OPEN"}');
  await tab.click('Send');
  await tab.says('.dock .notice', 'offset 4');
  assert.deepEqual((await own.clients.read('framed')).slice(2).map(({ value }) => Buffer.from(value ?? '', 'base64').toString('hex')), ['00000000075402', '00000000070200', '00000000070400']);
});

scene('the current view is downloaded in both formats', async (tab) => {
  await clients.send('sheet', ['=cmd|calc', 'other', 'calc']);
  await tab.open('topics/sheet?search=calc');
  await tab.click('Download…');
  await inspect(tab, 'download', { picture: true });
  const file = async (/** @type {string} */ name) => {
    const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.page.getByRole('link', { name }).click()]);
    return readFileSync(await download.path(), 'utf8').trim().split('\n');
  };
  assert.deepEqual((await file('Download JSON Lines')).map((line) => JSON.parse(line).value), ['=cmd|calc', 'calc']);
  assert.deepEqual((await file('Download CSV')).map((line) => line.split(',')[5]), ['value', `"'=cmd|calc"`, '"calc"']);
});

scene('a download that fails says why, and can leave out what cannot be searched', async (tab) => {
  await clients.send('opaque', [...VALUES, { value: 'needle' }]);
  await tab.open('topics/opaque?search=needle');
  await tab.click('Download…');
  tab.expectsRefusals = true;
  const link = tab.page.getByRole('link', { name: 'Download JSON Lines' });
  await link.click();
  await tab.says('dialog [role=alert]', 'The search is incomplete: 2 records could not be decoded');
  await tab.page.getByText('Leave out records that cannot be searched').click();
  const [download] = await Promise.all([tab.page.waitForEvent('download', (each) => each.url().includes('skip')), link.click()]);
  assert.equal(JSON.parse(readFileSync(await download.path(), 'utf8')).value, 'needle');
});

scene('rows are decoded once the registry is back', async (tab) => {
  let status = 500;
  const registry = createServer((_, response) => response.writeHead(status).end(JSON.stringify({ schema: JSON.stringify(SCHEMA) }))).listen(0, '127.0.0.1').unref();
  await once(registry, 'listening');
  const own = await new Broker().start({ 'console.schema_registry': `http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (registry.address()).port}` });
  await own.clients.send('framed', VALUES.slice(0, 1));
  await tab.open('topics/framed', own);
  await tab.lists('tr.record .value', ['schema 7, 7 B, not decoded']);
  status = 200;
  await tab.lists('tr.record .value', ['{"cents":42,"state":"SETTLED"}']);
});

scene('a search reads all partitions of a wide topic', async (tab) => {
  await clients.create('wide', 70);
  await clients.send('wide', [{ value: 'needle', partition: 69 }]);
  await tab.open('topics/wide?search=needle');
  await tab.lists('tr.record .value', ['needle']);
  await tab.says('.scan', 'The search is complete.');
});

scene('a record leads to everything that its transaction wrote', async (tab) => {
  const transfer = await clients.begin('transfer', 'debits', [{ key: 'alice', value: '-5' }]);
  await clients.send('debits', ['beside']);
  await transfer.send('debits', [{ key: 'alice', value: '-1 fee' }]);
  await transfer.send('credits', [{ key: 'bob', value: '+5' }]);
  await transfer.commit();
  await tab.open('topics/credits?record=0.0');
  await tab.page.getByRole('link', { name: 'Everything that this transaction read and wrote' }).click();
  await tab.says('.notice.good', 'The transaction is committed.');
  await tab.lists('h2', ['Wrote to credits-0', 'Wrote to debits-0', 'Committed consumer offsets']);
  await tab.lists('tbody tr', ['0 bob +5', '0 alice -5', '2 alice -1 fee']);
  await inspect(tab, 'whole transaction', { picture: true });
  tab.expectsRefusals = true;
  await tab.open('transactions?of=debits&record=0.1');
  await tab.says('.empty', 'This record was written without a transaction.');
  await inspect(tab, 'no transaction');
});
