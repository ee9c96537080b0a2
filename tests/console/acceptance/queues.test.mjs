// Share groups, dead letters, and what else is operated here: settings of groups, quotas and compacted topics.
import assert from 'node:assert/strict';
import { textOf } from '../stage/clients.mjs';
import { inspect } from '../stage/looks.mjs';
import { queue } from '../stage/queue.mjs';
import { Broker, broker, clients, scene } from '../stage/stage.mjs';

await broker.endDemo();
const rows = (/** @type {string} */ caption) => `table:has(caption:text("${caption}")) tbody tr`;

scene('a share group shows what is available, in flight and given up, and its dead letters go back once', async (tab) => {
  await queue(broker);
  await tab.open('groups?filter=workers');
  await tab.says('tbody tr', /^workers share (keeps up|has a lag) 2 2 2 [\d.]+ m?s jobs$/);
  await tab.open('groups/workers');
  await tab.says('.facts-line', 'Share group, running, 2 members');
  await tab.says(rows('Offsets'), /^jobs-0 0 1 1 2 2 2 [\d.]+ m?s$/);
  await tab.says(rows('in flight'), /^jobs-0 0 worker-1 1 of 5 1[45] min/);
  await tab.lists(rows('given up'), ['jobs-0 4 rejected at attempt 1 dead-lettered', 'jobs-0 2 rejected at attempt 1 dead-lettered']);
  await tab.says(rows('Members'), /^worker-1 .* all of jobs$/);
  await inspect(tab, 'share group', { picture: true });
  await tab.click('Send dead letters back…');
  await tab.says('dialog', '2 records will be written again');
  await inspect(tab, 'redrive', { picture: true });
  // A copy of a letter arrives while the dialog is open.
  const [{ headers }] = await clients.read('dlq.jobs');
  await clients.send('dlq.jobs', [{ value: 'late', headers: headers.map(([name, value]) => [name, textOf(value)]) }]);
  await tab.click('Send back');
  await tab.says('dialog', '2 records sent back in one transaction.');
  await tab.click('Close', 'Send dead letters back…');
  await tab.says('dialog', '1 record will be written again');
  assert.deepEqual((await clients.read('jobs')).slice(7).map((record) => textOf(record.value)), ['mail 2', 'mail 4']);
  await tab.click('Send back');
  await tab.says('dialog', '1 record sent back');
  await tab.click('Close', 'Send dead letters back…');
  await tab.says('dialog', 'There is nothing to send back.');

  await tab.open('groups/workers.redrive');
  await tab.says('.notice:not(.bad)', 'This group needs no members.');
  await tab.open('topics/dlq.jobs');
  await tab.says('.origin', /jobs-0.*4.*rejected/);
  await inspect(tab, 'dead letters', { picture: true });

  await tab.open('groups/workers');
  await broker.change('PATCH', 'groups/workers/settings', { 'errors.deadletterqueue.topic.name': 'dlq.typo' });
  await tab.says('.notice.bad', 'Records that the group gives up are dropped: the topic "dlq.typo" does not exist.');
  await tab.counts('.notice.good', 0);
});

scene('a group is configured before it exists, and another is deleted', async (tab) => {
  tab.expectsRefusals = true;
  const { page } = tab;
  await tab.open('groups');
  await tab.click('Settings of a new group…');
  await page.getByLabel('Group id').fill('future');
  await tab.click('Show settings');
  await page.locator('tr', { hasText: 'share.delivery.count.limit' }).getByRole('button').click();
  await page.locator('dialog input').fill('99');
  await tab.click('Save');
  await tab.says('dialog [role=alert]', 'from 2 to 25');
  await page.locator('dialog input').fill('3');
  await tab.click('Save');
  await tab.says('tr', 'share.delivery.count.limit 3 this group');
  await inspect(tab, 'group settings', { picture: true });

  await clients.commit('retired', 'demo-orders', 0);
  await tab.open('groups/retired');
  await tab.says('.facts-line', 'Classic group');
  await tab.click('Delete group…');
  await page.locator('dialog input').fill('retired');
  await tab.click('Delete group');
  await tab.says('h1', 'Groups');
  await tab.counts('a:text("retired")', 0);
});

scene('a quota is set, changed and removed', async (tab) => {
  const field = (/** @type {string} */ label) => tab.page.locator('dialog').getByLabel(label);
  await tab.open('access');
  await tab.click('New quota');
  await field('Client id').fill('*');
  await field('Writes per second').fill('10MiB');
  await inspect(tab, 'new quota', { picture: true });
  await tab.click('Save');
  await tab.lists(rows('Quotas'), ['any default for each 10 MiB/s not set Change']);
  await inspect(tab, 'quotas', { picture: true });
  await tab.click('Change');
  await field('Writes per second').fill('');
  await tab.click('Save');
  await tab.says('main', 'no client is throttled');
});

scene('a compacted topic is created, shows its progress, and offers nothing that would be refused', async (tab) => {
  const own = await new Broker().start({ 'topics.compaction_check_interval_ms': '100', 'topics.allow_delete': 'false' });
  await tab.open('topics', own);
  await tab.click('New topic');
  await tab.page.locator('dialog').getByLabel('Name').fill('balances');
  await tab.choose('Compacted');
  await inspect(tab, 'new topic', { picture: true });
  await tab.click('Create topic');
  await tab.says('tbody tr', /^balances .* compacted /);
  await own.clients.send('balances', ['1', '2', '3'].map((value) => ({ key: 'alice', value })));
  await tab.open('topics/balances/settings');
  await tab.click('Add a setting…');
  await tab.page.getByLabel("Kafka's name").fill('max.compaction.lag.ms');
  await tab.page.locator('dialog').getByLabel('Value').fill('1');
  await tab.click('Save');
  await tab.says('.facts', /Up to date.* Last pass .*, and freed \d+ B/);
  await tab.says('.facts-line', /1 record, .*, compacted$/);
  assert.doesNotMatch((await tab.texts('main'))[0], /7 days|forever|Purge/);
  await tab.lists('button:disabled', ['Delete topic…']);
  await inspect(tab, 'compaction', { picture: true });
});

scene('a transaction is said to hold readers back only from its first second on (answers altered)', async (tab) => {
  await clients.begin('brief', 'moments', ['x']);
  await tab.open('transactions/brief');
  await tab.says('.notice', 'This transaction holds readers back');
  await tab.page.route(/\/v1\/(topics|transactions|partitions)/, async (route) => route.fulfill({ contentType: 'application/json', body: (await (await route.fetch()).text()).replaceAll(/"held_ms":\d+/g, '"held_ms":11') }));
  for (const [address, last] of [['topics?filter=moments', 'tbody'], ['topics/moments/partitions', 'tbody'], ['transactions', '.head p'], ['transactions/brief', '.timeline']]) {
    await tab.open(address);
    await tab.says(last, /./);
    await tab.counts('main .notice, main .open-text', 0);
  }
  await tab.page.unrouteAll({ behavior: 'ignoreErrors' });
});
