// Transactions: who holds readers back, and ending it.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { textOf } from '../stage/clients.mjs';
import { inspect } from '../stage/looks.mjs';
import { Broker, clients, scene, within } from '../stage/stage.mjs';

scene('two clicks lead to the owner; Abort frees a waiting consumer and fences the application', async (tab, report) => {
  const { page } = tab;
  await clients.send('orders', ['before']);
  const consumer = await clients.join('shipping', 'orders');
  await consumer.next();
  report(`from the click on Abort to the consumer's record: ${await within(100, async (round) => {
    const id = `stuck-${round}`;
    const producer = await clients.begin(id, 'orders', ['never']);
    await clients.send('orders', ['after']);
    await tab.open('');
    await page.getByRole('link', { name: /readers back/ }).click();
    await page.getByRole('table', { name: 'Partitions that hold readers back' }).getByRole('link', { name: id }).click();
    await tab.says('.facts', `Client ${id}-app 127.0.0.1:`);
    await tab.says('.timeline', /began.* records 1 in orders-0/);
    await tab.click('Abort transaction…');
    await tab.says('dialog', `the next call of ${id}-app fails with a fatal error`);
    await page.evaluate(() => addEventListener('click', () => { document.body.dataset.clicked = String(Date.now()); }, { capture: true, once: true }));
    await tab.click('Abort transaction');
    const { value, received_unix_ms } = await consumer.next();
    const took_ms = received_unix_ms - Number(await page.locator('body').getAttribute('data-clicked'));
    assert.ok(took_ms > 0, 'the consumer did not wait');
    assert.equal(textOf(value), 'after');
    await assert.rejects(producer.commit(), /fenced/i);
    await tab.says('.timeline', /abort asked by an operator.* complete/);
    await tab.says('td', 'admin (by console)');
    return took_ms;
  })}`);
});

scene('the oldest that holds readers back is at the top; Fence takes an id from its producer', async (tab) => {
  const own = await new Broker().start();
  const oldest = await own.clients.begin('m', 'middle', ['x']);
  await own.clients.begin('z', 'zulu', ['x', 'y']);
  await own.clients.begin('a', 'alpha', ['x']);
  await tab.open('transactions', own);
  await tab.lists('table.stack .name', ['m', 'z', 'a']);
  await oldest.commit();
  await tab.choose('Open now');
  await tab.counts('table:not(.stack) .name', 2);
  await tab.open('transactions/m');
  await tab.says('.timeline', /began.*commit asked.*committed.*complete/);
  await tab.click('Fence producer…', 'Fence producer');
  await tab.says('td', /^admin .* An operator aborted/);
  await assert.rejects(async () => { await oldest.send('middle', ['late']); await oldest.commit(); });
});

scene('Abort and Fence spare the next transaction of the same epoch, unless Fence is told not to', async (tab) => {
  tab.expectsRefusals = true;
  const producer = await clients.begin('restless', 'spared', ['first']);
  await tab.open('transactions/restless');
  for (const action of ['Abort transaction', 'Fence producer']) {
    await tab.click(`${action}…`);
    await producer.commit();
    await producer.send('spared', [action]);
    await tab.refreshed('/v1/transactions/restless');
    await tab.click(action);
    await tab.says('dialog [role=alert]', 'Nothing was done');
    await tab.click('Cancel');
  }
  await tab.click('Fence producer…');
  await producer.commit();
  assert.deepEqual((await clients.read('spared')).map((each) => textOf(each.value)), ['first', 'Abort transaction', 'Fence producer']);
  await producer.send('spared', ['last']);
  await tab.page.getByRole('checkbox').check();
  await tab.click('Fence producer');
  await tab.says('.head .state', 'aborted');
});

scene('kill -9 between decision and marker still ends in "complete"', async (tab) => {
  tab.expectsRefusals = true;
  const own = await new Broker().start();
  const producer = await own.clients.begin('survivor', 'ledger', ['kept']);
  await own.fault('hold-markers?transactional_id=survivor');
  const committed = producer.commit();
  await tab.open('transactions/survivor', own);
  await tab.says('.head .state', 'committing');
  await tab.says('.timeline', 'the decision is stored');
  await own.stop('SIGKILL');
  await own.start();
  await tab.says('.head .state', 'committed');
  await tab.says('.columns', /\bcomplete\b/);
  await committed;
  assert.deepEqual((await own.clients.read('ledger')).map((each) => textOf(each.value)), ['kept']);
});

scene('a transaction that no coordinator knows is ended by the start that finds it, and shown by its producer\'s number', async (tab) => {
  // A journal would restore the rows that this test takes away.
  const own = await new Broker().start({ 'storage.journal_bytes': '0' });
  await (await own.clients.begin('known', 'orphans', ['kept'])).commit();
  const earlier = readdirSync(own.data).filter((name) => name.startsWith('meta.db')).map((name) => ({ name, bytes: readFileSync(join(own.data, name)) }));
  await own.clients.begin('forgotten', 'orphans', ['lost']);
  await own.stop('SIGKILL');
  for (const { name, bytes } of earlier) writeFileSync(join(own.data, name), bytes);
  // Only a power cut can take commits back. After a kill, the broker would refuse to start.
  rmSync(join(own.data, 'this-boot'));
  await tab.open('transactions', await own.start());
  await tab.says('.head', 'No reader is held back.');
  await tab.open('topics/orphans?record=0.2');
  await tab.says('tr.fold', /ABORT producer \d+ epoch/);
  await tab.says('.verdict', /Its transaction, producer \d+, was aborted/);
});

// As the test above shows, only a bug can leave such a transaction open. So one answer is altered on its way to the page.
scene('"End transaction" is offered for a holder without an id (answer altered), and the broker refuses it for one that it knows', async (tab) => {
  tab.expectsRefusals = true;
  const producer = await clients.begin('disguised', 'hanging', ['x']);
  await tab.page.route('**/v1/partitions/blocked', async (route) => {
    const item = (await tab.broker.get('partitions/blocked')).items.find((/** @type {{ topic: string }} */ each) => each.topic === 'hanging');
    await route.fulfill({ json: { total: 1, items: [{ ...item, holder: { ...item.holder, transactional_id: null, client: null, timeout_ms: null, time_left_ms: null } }] } });
  });
  await tab.open('transactions');
  await tab.says('td', /producer \d+: unknown to the coordinator/);
  const [response] = await Promise.all([tab.page.waitForResponse('**/v1/partitions/hanging/0/end'), tab.click('End transaction…', 'End transaction')]);
  assert.equal(response.status(), 409);
  await tab.counts('dialog [role=alert]', 1);
  await tab.page.unrouteAll({ behavior: 'wait' });
  await producer.commit();
});

scene('a lost commit is listed and replayed; a consumer of its aborted records is named', async (tab) => {
  const own = await new Broker().start();
  await own.clients.create('out');
  const producer = await own.clients.producer('sink', { 'transaction.timeout.ms': 5000 });
  await producer.send('out', ['one', 'two']);
  await tab.open('transactions/sink', own);
  await tab.says('.timeline', /abort asked by the timeout.* complete/);
  await assert.rejects(producer.commit());
  await tab.open('transactions', own);
  await tab.counts('caption:text("Lost commits")', 1);
  await inspect(tab, 'lost commits', { picture: true });
  await tab.click('Replay…');
  await tab.says('dialog', /2 records in out-0.*would duplicate their records/s);
  await inspect(tab, 'replay', { picture: true });
  await tab.click('Replay');
  await tab.counts('caption:text("Lost commits"), dialog', 0);
  assert.deepEqual((await own.clients.read('out')).map(({ value }) => textOf(value)), ['one', 'two']);

  await own.clients.read('out', 'read_uncommitted');
  await tab.open('topics/out', own);
  await tab.says('.notice', /has read 2 aborted records.*in the consumer, or in this topic's settings/s);
  await inspect(tab, 'aborted records read', { picture: true });
});
