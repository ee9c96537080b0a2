// The history of transactions: following a record in both directions, and the list of past transactions.
import { inspect, LONG } from '../stage/looks.mjs';
import { pipeline } from '../stage/pipeline.mjs';
import { Broker, broker, clients, scene } from '../stage/stage.mjs';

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
