// Pictures of the main pages; `run --pictures` puts them into the documentation.
import { join } from 'node:path';
import { payments } from '../stage/payments.mjs';
import { pipeline } from '../stage/pipeline.mjs';
import { given } from '../stage/processes.mjs';
import { queue } from '../stage/queue.mjs';
import { broker, clients, scene } from '../stage/stage.mjs';

scene('pictures of the main pages', async (tab) => {
  await payments(clients);
  await (await clients.join('settlement', 'payments')).next();
  // A topic's records are counted once it has been opened.
  for (const topic of ['demo-audit', 'demo-orders', 'demo-payments']) await tab.open(`topics/${topic}`);
  for (const { name, address, last, height } of [
    { name: 'group', address: 'groups/settlement', last: 'has read every available record', height: 440 },
    { name: 'log', address: 'topics/payments?record=0.13', last: /holds read_committed.*waits for billing-7.*settlement/, height: 900 },
    { name: 'transactions', address: 'transactions', last: 'init_producer_id', height: 760 },
    { name: 'cluster', address: 'cluster', last: /Records [1-9].*init_producer_id/, height: 840 },
    { name: 'topics', address: 'topics', last: '5 records', height: 320 },
  ]) {
    await tab.page.setViewportSize({ width: 1440, height });
    await tab.open(address);
    await tab.says('main', last);
    await tab.page.screenshot({ path: join(given('CONSOLE_PICTURES'), `console-${name}.png`) });
  }
  await queue(broker);
  await tab.page.setViewportSize({ width: 1440, height: 760 });
  await tab.open('groups/workers');
  await tab.says('main', '2 dead-letter records written');
  await tab.page.screenshot({ path: join(given('CONSOLE_PICTURES'), 'console-queue.png') });
  await pipeline(clients);
  await tab.open('transactions?of=invoices&record=0.8');
  await tab.says('main', /o-1044.*i-1044/);
  await tab.page.screenshot({ path: join(given('CONSOLE_PICTURES'), 'console-whole.png') });
  await tab.page.setViewportSize({ width: 1100, height: 640 });
  await tab.open('trace/orders:0:3');
  await tab.says('main', 'ledger-0');
  await tab.page.screenshot({ path: join(given('CONSOLE_PICTURES'), 'console-trace.png') });
});
