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
