// The history of transactions: following a record in both directions, and the list of past transactions.
import assert from 'node:assert/strict';
import { inspect, LONG } from '../stage/looks.mjs';
import { pipeline } from '../stage/pipeline.mjs';
import { Broker, broker, clients, eventually, scene } from '../stage/stage.mjs';

/** @import { Tab } from '../stage/stage.mjs' */

await broker.endDemo();
await pipeline(clients);

const PAST = 'table:has(caption:text-is("Past transactions")) tbody tr';

/** Clicks the record at this offset on the page of a transaction. @param {Tab} tab @param {string} place @param {number} offset */
const openRecord = (tab, place, offset) => tab.page.locator(`table:has(caption:text-is("Records in ${place}"))`).getByRole('link', { name: String(offset), exact: true }).click();

scene('clicks lead from an order through two services to its ledger entry, and back', async (tab) => {
  await tab.open('topics/orders?record=0.3');
  await tab.counts('.read-in a', 2);
  await tab.says('.read-in', /billing-1 at .*, aborted by its producer It wrote to invoices\. billing-1 at .*, committed/);
  await inspect(tab, 'history record', { picture: true });
  await tab.page.setViewportSize({ width: 1440, height: 900 });
  await tab.page.locator('.read-in a').last().click();
  await tab.says('main', /Read from orders-0 offsets 2 to 4, as the group billing.*o-1043.*Wrote to invoices-0 3 records.*i-1043/);
  await inspect(tab, 'history transaction', { picture: true });
  await tab.page.setViewportSize({ width: 1440, height: 900 });
  await openRecord(tab, 'invoices-0', 8);
  await tab.page.locator('.read-in a', { hasText: 'booking-1' }).click();
  await openRecord(tab, 'ledger-0', 3);
  await tab.says('.drawer', 'b-1043');

  for (const [place, offset, text] of /** @type {const} */ ([['invoices-0', 8, 'i-1043'], ['orders-0', 3, 'o-1043']])) {
    await tab.page.getByRole('link', { name: 'Everything that this transaction read and wrote' }).click();
    await tab.says('main', `Read from ${place}`);
    await openRecord(tab, place, offset);
    await tab.says('.drawer', text);
  }
  await tab.says('h1', 'orders');
});

scene('past transactions are listed by outcome, time and id, with the totals of each client', async (tab) => {
  await tab.open('transactions');
  await tab.page.getByRole('link', { name: 'History', exact: true }).click();
  await tab.page.getByLabel('Id begins with').fill('b');
  await tab.counts(PAST, 4);
  await tab.says('table:has(caption:text-is("Transactions by client"))', /billing-1-app 2 1 its producer \(1\).*booking-1-app 1 0/);
  await inspect(tab, 'history list', { picture: true });
  await tab.choose('Aborted');
  await tab.counts(PAST, 1);
  // This is the form of the link in Grafana.
  await tab.open(`transactions?view=past&outcome=aborted&since=1000&until=${Date.now()}`);
  await tab.says(PAST, /billing-1 aborted by its producer/);
  await tab.open('transactions?view=past&outcome=aborted&since=1000&until=2000');
  await tab.says('main', 'No such transaction is in the history');
});

scene('ids and client names stay text, however long', async (tab) => {
  const markup = '<img src=x onerror=alert(1)>';
  for (const name of [markup, LONG]) {
    const producer = await clients.producer(name, { 'client.id': name });
    await producer.send('ledger', ['entry']);
    await producer.abort();
    await tab.open(`transactions?view=past&id=${encodeURIComponent(name.slice(0, 30))}`);
    await tab.says(PAST, name.slice(0, 30));
    await inspect(tab, 'odd names in the history');
    await tab.page.locator(`${PAST} a`).click();
    await tab.says('.notice', `Its client was ${name.slice(0, 30)}`);
    await inspect(tab, 'odd names in a transaction');
    await tab.counts('main img', 0);
  }
});

scene('the list says that the history is off', async (tab) => {
  const own = await new Broker().start({ 'transactions.history': 'false' });
  await tab.open('transactions?view=past', own);
  await tab.says('.notice', 'The broker writes no history');
});

const FENCINGS = 'table:has(caption:text-is("Fencings")) tbody tr';
const CLIENTS = 'table:has(caption:text-is("Transactions by client")) tbody tr';

/** Commits or aborts one transaction for each outcome. @param {string} id @param {('commit' | 'abort')[]} outcomes */
async function run(id, outcomes) {
  const producer = await clients.producer(id);
  for (const outcome of outcomes) {
    await producer.send('ledger', [id]);
    await producer[outcome]();
  }
  return producer;
}

scene('a takeover names both clients and its abort, also after a restart', async (tab) => {
  const own = await new Broker().start();
  await (await own.clients.producer('payments', { 'client.id': 'pod-A' })).send('paid', ['x']);
  await own.clients.producer('payments', { 'client.id': 'pod-B' });
  await tab.open('transactions', own);
  await tab.says('table:has(caption:text-is("Transactional ids"))', /payments idle taken over/);
  for (let round = 0; round < 2; round += 1) {
    await tab.open('transactions/payments', own);
    await tab.says(FENCINGS, /init_producer_id.* pod-A 127\.0\.0\.1:\d+ pod-B 127\.0\.0\.1:\d+/);
    await tab.says('.facts', /Taken from pod-A.*Last abort by a new producer with this id/);
    await tab.page.getByRole('link', { name: 'All in the history' }).click();
    await tab.says('table:has(caption:text-is("Fenced producers and moved offsets"))', /payments: pod-B \S+ took over from pod-A/);
    if (round > 0) return inspect(tab, 'takeover in the history');
    await tab.page.goto('about:blank');
    await own.stop('SIGKILL');
    await own.start();
  }
});

scene('a record says who moved a group past it', async (tab) => {
  await clients.send('parcels', ['read', 'skipped']);
  const producer = await clients.producer('courier-1');
  await producer.sendOffset('courier', 'parcels', 1);
  await producer.commit();
  const { status } = await broker.change('POST', 'groups/courier/reset', { dry_run: false, items: [{ topic: 'parcels', partition: 0, offset: 2 }] });
  assert.equal(status, 200);
  await tab.open('topics/parcels?record=0.1');
  await tab.says('.read-in', /The offsets of courier were moved by a reset.*parcels-0 from 1 to 2/);
});

// A history whose count takes several requests would take minutes to write, so the broker's pages are shortened on their way.
scene('the counts go on until they are complete, follow the outcome, and are renewed (pages shortened)', async (tab) => {
  const producer = await run('counted', ['commit', 'abort', 'commit', 'abort', 'abort']);
  const { items, scanned } = await broker.get('history?id=counted');
  let isSeen = false;
  await tab.page.route('**/v1/history-summary?*', async (route) => {
    const query = new URL(route.request().url()).searchParams;
    const isFirst = !query.has('from');
    if (isFirst) query.set('from', `${items[2].number}-${scanned.end_number}`); else await eventually(() => assert.ok(isSeen));
    const page = await broker.get(`history-summary?${query}`);
    await route.fulfill({ json: isFirst ? { ...page, scanned: { ...page.scanned, next: `0-${items[2].number}`, left: items[2].number } } : page });
  });
  await tab.open('transactions?view=past&id=counted');
  await tab.says('.counting', /not complete\. Counting: \d+ of [\d,]+ entries/);
  await tab.says(CLIENTS, /^counted-app 1 2 /);
  isSeen = true;
  await tab.says(CLIENTS, /^counted-app 2 3 its producer \(3\) \d+ ms/);
  await tab.counts('.counting', 0);
  await tab.says('.total', 'Showing 5 of 5 transactions.');
  await tab.page.unrouteAll({ behavior: 'wait' });
  await tab.choose('Aborted');
  await tab.says(CLIENTS, /^counted-app 0 3 /);
  await producer.send('ledger', ['late']);
  await producer.abort();
  await tab.click('Refresh');
  await tab.says(CLIENTS, /^counted-app 0 4 /);
});

scene('a transaction that has only sent offsets is said to hold their group back', async (tab) => {
  const own = await new Broker().start();
  await own.clients.send('orders', ['x']);
  await (await own.clients.producer('hanging')).sendOffset('billing', 'orders', 1);
  await tab.open('transactions', own);
  await tab.says('.head', 'Consumers cannot start');
  await tab.says('table:has(caption:text-is("Groups whose consumers cannot start"))', /billing hanging/);
  await inspect(tab, 'groups that cannot start');
});

scene('an input without a start is not called read, and a fresh record finds its reader by itself', async (tab) => {
  await clients.send('fresh', Array.from({ length: 60 }, (_, n) => `r${n}`));
  await tab.open('topics/fresh?record=0.5');
  await tab.says('.read-in', 'none in the history');
  const producer = await clients.producer('fraud-1');
  await producer.sendOffset('fraud', 'fresh', 60);
  await producer.commit();
  await tab.says('.read-in', /fraud-1 at .* may not have read this record/);
  await tab.page.locator('.read-in a').click();
  await tab.says('main', /Input in fresh-0 up to offset 59, from a start that is not known.* the last 20 offsets\. It may have read more records, or fewer/);
});

scene('an aborted record is passed, and not read', async (tab) => {
  await tab.open('topics/invoices?record=0.3');
  await tab.says('.read-in', /^Passed by transactions booking-1 .* a read_committed consumer has passed it without reading it/);
});

scene('the menu of periods agrees with the filter after the tab and after Back', async (tab) => {
  const [period, from] = [tab.page.getByLabel('Period'), tab.page.getByLabel(/^From/)];
  const shows = (/** @type {string} */ age, /** @type {boolean} */ hasStart) => eventually(async () => assert.deepEqual([await period.inputValue(), await from.inputValue() !== ''], [age, hasStart]));
  await tab.open('transactions?view=past');
  await period.selectOption('Last hour');
  await shows('3600000', true);
  await tab.page.getByRole('link', { name: 'History', exact: true }).click();
  await shows('', false);
  await tab.page.goBack();
  await shows('3600000', true);
  await from.fill('2020-01-01T00:00');
  await shows('chosen', true);
});

scene('a transaction across a restart has the same records from each link', async (tab) => {
  const own = await new Broker().start();
  const producer = await own.clients.begin('patient', 'ledger', ['before']);
  await own.stop('SIGTERM');
  await own.start();
  await producer.send('ledger', ['after']);
  await producer.commit();
  for (const record of ['0.0', '0.1']) {
    await tab.open(`transactions?of=ledger&record=${record}`, own);
    await tab.says('main', new RegExp(`with 2 records in 1 partition, among them offset ${record.at(-1)}.*before.*after`));
  }
  await tab.open('transactions/patient');
  await tab.says('main', 'The timeline lacks the records from before the broker started');
});

scene('"All in the history" has only this id, names its total, and Back returns to the rows that were loaded', async (tab) => {
  await run('paged', Array.from({ length: 55 }, () => 'commit'));
  await run('paged-2', ['commit']);
  await tab.open('transactions/paged');
  await tab.page.getByRole('link', { name: 'All in the history' }).click();
  await tab.says('.total', 'Showing 50 of 55 transactions.');
  await tab.click('Look further');
  await tab.counts(PAST, 55);
  await tab.page.locator(`${PAST} a`).last().click();
  await tab.says('h1', /^Transaction \d+/);
  await tab.page.goBack();
  await tab.counts(PAST, 55);
  await tab.page.getByLabel('Whole id').uncheck();
  await tab.says('.total', 'Showing 50 of 56 transactions.');
});

// The broker's clock is the real one, so the times of its answer are altered.
scene('the hour that repeats when daylight saving time ends is told apart (times altered)', async (tab) => {
  const [summer, winter] = ['2025-10-26T00:30:00Z', '2025-10-26T01:30:00Z'].map(Date.parse);
  const page = await broker.get('history?id=billing-1&limit=2');
  const items = [winter, summer].map((ms, at) => ({ ...page.items[at], began_unix_ms: ms, ended_unix_ms: ms }));
  await tab.page.route('**/v1/history?*', (route) => route.fulfill({ json: { ...page, items, scanned: { ...page.scanned, next: null } } }));
  await tab.open(`transactions?view=past&since=${summer}&until=${winter}`);
  await tab.lists(`${PAST} a`, ['2025-10-26 02:30:00 UTC+1', '2025-10-26 02:30:00 UTC+2']);
  await tab.lists('.bar .pair', ['From UTC+2', 'To UTC+1']);
  await tab.page.getByLabel(/^To/).fill('2025-10-26T02:31');
  await eventually(() => assert.match(tab.page.url(), new RegExp(`until=${winter + 60_000}`)));
  await tab.page.unrouteAll({ behavior: 'wait' });
});

scene('the ids keep their order while transactions begin and end', async (tab) => {
  const own = await new Broker().start();
  await own.clients.producer('a');
  await own.clients.begin('b', 'ledger', ['x']);
  await tab.open('transactions', own);
  await tab.lists('table:has(caption:text-is("Transactional ids")) .name', ['a', 'b']);
});

scene('a decided transaction whose markers wait is final on both of its pages', async (tab) => {
  const own = await new Broker().start();
  const producer = await own.clients.begin('waiting', 'ledger', ['kept']);
  await own.fault('hold-markers?transactional_id=waiting');
  const committed = producer.commit();
  await tab.open('transactions/waiting', own);
  await tab.says('.timeline', 'the decision is stored, and is final');
  await tab.page.getByRole('link', { name: 'Everything that this transaction read and wrote' }).click();
  await tab.says('.notice', 'The transaction is committed, and that is final.');
  await tab.page.goto('about:blank');
  await own.stop('SIGKILL');
  await own.start();
  await committed;
});
