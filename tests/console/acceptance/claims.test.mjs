// A page claims only what it knows now.
import assert from 'node:assert/strict';
import { failingQueue } from '../stage/queue.mjs';
import { Broker, broker, clients, scene, times } from '../stage/stage.mjs';

await broker.endDemo();

scene('a share group says whether letters wait, after a reset and after a redrive, and why it has no audit', async (tab) => {
  await (await failingQueue(broker, 'mails'))('bounced');
  await broker.change('POST', 'groups/mails/reset', { dry_run: false, items: [{ topic: 'mails', partition: 0, to: 'latest' }] });
  await tab.open('groups/mails');
  await tab.says('.unsent', 'Up to 1 dead-letter record waits');
  await tab.click('Send dead letters back…', 'Send back');
  await tab.says('.unsent', 'No dead-letter record waits');
  await tab.open('groups/mails/audit');
  await tab.says('[role=alert]', '"mails" is a share group');
});

scene('a group whose record has waited does not keep up, and both pages have its age', async (tab) => {
  await broker.change('PATCH', 'groups/stuck/settings', { 'share.auto.offset.reset': 'earliest' });
  await clients.send('hard', [{ value: 'poison', timestamp: Date.now() - 10_000 }]);
  await clients.work('stuck', 'hard', 'worker');
  await tab.open('groups?filter=stuck');
  await tab.says('tbody tr', /^stuck share has a lag 1 1 1 [\d.]+ s hard$/);
  await tab.open('groups/stuck');
  await tab.says('.notice', /has not finished is [\d.]+ s old/);
  await clients.stopWorkers();
});

scene('the send form promises no delivery behind an open transaction, and offers no commit after an abort', async (tab) => {
  await clients.create('behind');
  await tab.open('topics/behind');
  await tab.press('m');
  await tab.choose('Leave open');
  await tab.click('Send');
  await tab.counts('.dock button:text-is("Commit")', 1);
  await broker.change('POST', 'transactions/console-1/abort');
  await tab.says('.dock .notice', 'was ended elsewhere');
  await tab.counts('.dock button:text-is("Commit")', 0);
  await tab.choose('None');
  await tab.says('.means', 'once no earlier transaction is open');
});

scene('a search of all topics has those that were empty or absent before, and Enter repeats it', async (tab) => {
  const own = await new Broker().start();
  await own.clients.create('empty');
  await tab.open('search', own);
  for (const topic of ['empty', 'absent']) await own.clients.send(topic, ['needle']);
  await tab.page.locator('#search').fill('needle');
  await tab.press('Enter');
  await tab.says('.scan', /^2 records have .* 2 of 2 topics/);
  await own.clients.send('later', ['needle']);
  await tab.press('Enter');
  await tab.says('.scan', /^3 records have .* 3 of 3 topics/);
  await tab.open('topics/later?search=needle');
  await tab.says('.scan', 'The search is complete.');
  await own.clients.send('later', ['needle']);
  await tab.says('.scan', 'The log has changed since.');
  await tab.page.locator('#search').press('Enter');
  await tab.says('.scan', /^2 records contain .* The search is complete/);
});

scene('a search that shows only some of its matches says so', async (tab) => {
  await clients.send('many', times(1100, () => 'needle'));
  await tab.open('search?search=needle&topics=many');
  for (let found = 200; found <= 1000; found += 200) {
    await tab.says('.scan', `${found.toLocaleString('en')} records have`);
    await tab.click('Continue search');
  }
  await tab.says('.scan', /^1,100 records have .* only the last 1,000/);
});

scene('the history retries when it says so', async (tab) => {
  tab.expectsRefusals = true;
  await (await clients.begin('retried', 'ledger', ['x'])).commit();
  await tab.page.route('**/v1/history*', (route) => route.abort());
  await tab.open('transactions?view=past&id=retried');
  await tab.says('[role=alert]', 'The console retries every 2 seconds.');
  await tab.page.unrouteAll({ behavior: 'wait' });
  await tab.lists('.total', ['Showing 1 of 1 transaction.']);
  await tab.counts('[role=alert]', 0);
});

scene('a history that is loaded again counts what it lists, and says where it ends', async (tab) => {
  const producer = await clients.begin('reloaded', 'ledger', ['x']);
  await producer.abort();
  const [{ ended_unix_ms: top }] = (await broker.get('history?id=reloaded')).items;
  await producer.send('ledger', ['y']);
  await producer.abort();
  // "Look further" leaves this address.
  await tab.open(`transactions?view=past&id=reloaded&shown=51&top=${top}`);
  await tab.lists('.total', ['Showing 1 of 1 transaction.']);
  await tab.says('.notice', 'Refresh shows later transactions.');
  await tab.click('Refresh');
  await tab.lists('.total', ['Showing 2 of 2 transactions.']);
});

scene('"Earlier ones" finds a takeover however many transactions have followed', async (tab) => {
  await clients.producer('usurped', { 'client.id': 'first' });
  const second = await clients.producer('usurped', { 'client.id': 'second' });
  for (let round = 0; round < 51; round += 1) {
    await second.send('ledger', ['x']);
    await second.commit();
  }
  await tab.open('transactions');
  await tab.page.getByRole('link', { name: 'Earlier ones' }).click();
  await tab.says('tbody tr', /usurped: second \S+ took over from first/);
  assert.ok(await tab.page.getByRole('radio', { name: 'Takeovers' }).isChecked());
});

scene('a fenced id is not said to have had no transaction, and a stale request names its client', async (tab) => {
  const producer = await clients.begin('retired', 'ledger', ['x']);
  await producer.commit();
  await broker.change('POST', 'transactions/retired/fence');
  await tab.open('transactions/retired');
  await tab.says('main', 'No transaction has begun since the id was last initialized or fenced.');
  await assert.rejects(producer.send('ledger', ['y']));
  await tab.page.setViewportSize({ width: 720, height: 900 });
  await tab.says('tbody tr', /stale_epoch .* sent another request\. .*retired-app 127\.0\.0\.1/);
});

// A transaction that has outlived its timeout through a restart would take as long to make, so its age is altered.
scene('a transaction from before a restart is shown against the time that it has left (age altered)', async (tab) => {
  await clients.begin('survivor', 'ledger', ['x']);
  const txn = await broker.get('transactions/survivor');
  await tab.page.route('**/v1/transactions/survivor', (route) => route.fulfill({ json: { ...txn, age_ms: 74_000, timeout_ms: 60_000, time_left_ms: 46_000 } }));
  await tab.open('transactions/survivor');
  await tab.says('.facts .age', /1 min 14 s\s*of 2 min/);
  await tab.says('.timeline .later', '+2 min');
  await tab.page.unrouteAll({ behavior: 'wait' });
});

scene('a disabled button looks disabled', async (tab) => {
  await clients.send('plain', ['x']);
  await clients.commit('looks', 'plain', 0);
  await tab.open('groups/looks');
  await tab.click('Reset offsets…');
  await tab.choose('Offset');
  assert.equal(await tab.page.locator('dialog button.main:disabled').evaluate((button) => getComputedStyle(button).backgroundColor), 'rgba(0, 0, 0, 0)');
});

scene('the times of a trace have their zone', async (tab) => {
  await clients.send('traced', ['x']);
  await tab.open('trace/traced:0:0');
  await tab.says('.stop .figure', /UTC\+[12]$/);
});
