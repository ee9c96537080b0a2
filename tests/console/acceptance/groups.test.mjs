// Groups: the reason for a lag, resetting offsets, and the tasks of streams groups.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { inspect } from '../stage/looks.mjs';
import { given } from '../stage/processes.mjs';
import { broker, clients, scene, times } from '../stage/stage.mjs';

await broker.endDemo();

scene('a group that has read everything has no record left; one that waits names the transaction, and moves on when it ends', async (tab) => {
  const producer = await clients.begin('invoicer', 'invoices', ['one']);
  await producer.commit();
  await (await clients.join('mailer', 'invoices')).next();
  await tab.open('groups?filter=mailer');
  await tab.says('thead', 'Members Lag Lag to end');
  await tab.lists('tbody td', ['mailer', 'classic', 'keeps up', '1', '0', '0', '', 'invoices']);
  await producer.send('invoices', ['two', 'three']);
  await tab.says('tbody', 'waits for a transaction');
  await tab.page.getByRole('link', { name: 'mailer' }).click();
  await tab.says('.notice', 'invoices-0: this group has read every available record. 2 offsets wait for invoicer, open for');
  await producer.commit();
  await tab.says('.notice', 'The group keeps up. It has read every available record.');
  await tab.says('tbody tr', /^invoices-0 4 0 0 mailer-1/);
});

scene('every page has the lag of `oncelog group show`', async (tab) => {
  const producer = await clients.begin('shipper', 'parcels', ['one', 'two']);
  await producer.commit();
  await producer.send('parcels', ['three']);
  await producer.abort();
  await producer.send('parcels', ['four']);
  await clients.commit('tracking', 'parcels', 0);
  assert.match(execFileSync(given('ONCELOG'), ['group', 'show', 'tracking', '-b', broker.bootstrap], { encoding: 'utf8' }), /parcels-0 +0 +5 +6/);
  for (const [name, address] of [['lag of groups', 'groups?filter=tracking'], ['lag of a group', 'groups/tracking'], ['lag in a topic', 'topics/parcels/groups']]) {
    await tab.open(address);
    await tab.says('tbody tr', ' 5 (2 records) 6');
    await inspect(tab, name, { picture: true });
  }
});

scene('a group names the transaction that carries its offsets, and a commit that overtook it', async (tab) => {
  await clients.send('claims', ['one', 'two']);
  // The abort takes the overtaking commit with it, and a group without offsets would be gone.
  await clients.commit('refunding', 'claims', 0);
  const producer = await clients.begin('refunder', 'payouts', ['one']);
  await producer.overtake('refunding', 'claims');
  await tab.open('groups/refunding');
  await tab.says('main', 'This group can lose input. A member committed offset 1 of claims-0');
  await tab.says('main', /pending in the transaction of refunder, open for .* The broker aborts it in/);
  await inspect(tab, 'pending offsets', { picture: true });
  await producer.abort();
  await tab.says('main', 'No consumer is running.');
});

scene('one partition is shifted, and the preview has the record that is skipped', async (tab) => {
  await clients.create('poisoned', 2);
  await clients.send('poisoned', [0, 1].flatMap((partition) => ['poison', 'good'].map((value) => ({ partition, value: `${value} ${partition}` }))));
  execFileSync(given('ONCELOG'), ['group', 'reset', 'stuck', '--topic', 'poisoned', '--to-earliest', '--execute', '-b', broker.bootstrap]);
  await tab.open('groups/stuck');
  await tab.click('Reset offsets…');
  await tab.page.getByLabel('Partition').selectOption('1');
  await tab.choose('Shift by');
  await tab.page.getByRole('spinbutton').fill('1');
  await tab.lists('.skipped tbody td', ['0', 'no key', 'poison 1']);
  await tab.says('dialog', 'the record that fails may be a later one');
  await inspect(tab, 'skipping a record', { picture: true });
  await tab.click('Reset 1 offset');
  await tab.says('dialog', '1 offset reset');
  assert.deepEqual((await broker.get('groups/stuck')).offsets.map((/** @type {{ committed_offset: number }} */ each) => each.committed_offset), [0, 1]);
});

scene('a partition without an offset is shifted from its first record', async (tab) => {
  await clients.create('half-read', 2);
  await clients.send('half-read', times(40, (n) => ({ partition: n % 2, value: `record ${n}` })));
  await clients.call('leave', 'halves', 'half-read');
  await clients.commit('halves', 'half-read', 20);
  await tab.open('groups/halves');
  await tab.says('tbody tr', /^half-read-1 none yet 20/);
  await tab.click('Reset offsets…');
  await tab.page.getByLabel('Partition').selectOption('1');
  await tab.choose('Shift by');
  await tab.page.getByRole('spinbutton').fill('1');
  await tab.says('dialog', '1 offset will never be read.');
  await tab.lists('.skipped tbody td', ['0', 'no key', 'record 1']);
  await tab.click('Reset 1 offset');
  await tab.says('tbody tr', /^half-read-1 1 19/);
});

scene('a group that has never committed says so, and can be given an offset', async (tab) => {
  await clients.send('unread', times(5, String));
  await clients.call('leave', 'newcomers', 'unread');
  await tab.open('groups/newcomers');
  await tab.says('.notice', 'The group has committed no offsets.');
  await tab.click('Reset offsets…');
  await tab.page.getByLabel('Topic').selectOption('unread');
  await tab.choose('Shift by');
  await tab.page.getByRole('spinbutton').fill('2');
  await tab.says('dialog', '2 offsets will never be read.');
  await tab.click('Reset 1 offset');
  await tab.says('dialog', '1 offset reset.');
  assert.equal(await clients.committed('newcomers', 'unread'), 2);
});

scene('a static member that is away is named, and can be removed', async (tab) => {
  await clients.send('refunds', ['one']);
  await clients.call('come_and_go', 'accounting', 'refunds', 'pod-0');
  await tab.open('groups?filter=accounting');
  await tab.says('tbody', 'a member is away');
  await tab.open('groups/accounting');
  await tab.says('.notice', /A member is away. The static member "pod-0" .* has stopped/);
  await inspect(tab, 'a member that is away', { picture: true });
  await tab.page.getByRole('button', { name: 'Remove member…' }).click();
  await tab.page.getByRole('dialog').getByRole('button', { name: 'Remove member' }).click();
  await tab.says('main', 'The group has no members.');
});

scene('a group that reads beyond the last stable offset waits for nobody', async (tab) => {
  await clients.begin('drafter', 'drafts', times(5, String));
  await clients.commit('uncommitted', 'drafts', 3);
  for (const address of ['groups?filter=uncommitted', 'groups/uncommitted']) {
    await tab.open(address);
    await tab.counts('tbody tr', 1);
    assert.doesNotMatch((await tab.texts('main'))[0], /waits for a transaction|drafter/);
  }
});

scene('a reset does what its dry run said', async (tab) => {
  // The browser is in Berlin, an hour ahead in January.
  await broker.change('POST', 'topics', { name: 'reports', partitions: 1, retention: 'forever' });
  await clients.send('reports', times(50, (n) => ({ value: `${n}`, timestamp: Date.UTC(2024, 0, 15, 11, n) })));
  let before = 40;
  await clients.commit('monthly', 'reports', before);
  await tab.open('groups/monthly');
  await tab.says('.notice', 'No consumer is running.');
  for (const { to, value, offset } of [{ to: 'Oldest', offset: 0 }, { to: 'Time', value: '2024-01-15T12:16:30', offset: 17 }, { to: 'Shift by', value: '-5', offset: 12 }, { to: 'Offset', value: '30', offset: 30 }, { to: 'End', offset: 50 }]) {
    await tab.says('tbody tr', `reports-0 ${before} `);
    await tab.click('Reset offsets…');
    await tab.choose(to);
    if (value) await tab.page.locator('dialog .bar > input').fill(value);
    await tab.says('dialog', `${Math.abs(offset - before)} offsets will ${offset < before ? 'be read again' : 'never be read'}. Nothing has changed yet.`);
    assert.equal(await clients.committed('monthly', 'reports'), before);
    await tab.click('Reset 1 offset');
    await tab.says('dialog', '1 offset reset.');
    assert.equal(await clients.committed('monthly', 'reports'), offset);
    await tab.click('Close');
    before = offset;
  }
});

scene('a reset is refused if the group has committed since the dry run, or runs', async (tab) => {
  tab.expectsRefusals = true;
  await clients.send('jobs', times(10, String));
  await clients.commit('workers', 'jobs', 5);
  await tab.open('groups/workers');
  await tab.click('Reset offsets…');
  await tab.says('dialog', '5 offsets will be read again');
  await clients.commit('workers', 'jobs', 9);
  await tab.click('Reset 1 offset');
  await tab.counts('dialog [role=alert]', 1);
  await tab.says('dialog', '9 offsets will be read again');

  await (await clients.join('workers', 'jobs')).next();
  await tab.click('Reset 1 offset');
  await tab.says('dialog [role=alert]', /member/);
  await tab.click('Cancel');
  await tab.lists('button:disabled[title^="Stop its members"]', ['Reset offsets…']);
  assert.equal(await clients.committed('workers', 'jobs'), 10);
});

scene('a streams group says why it is not ready, and then who has each task', async (tab) => {
  // Kafka Streams names its threads like this.
  const threads = ['0b6f3c1e-52d7-4a90-8e14-7c2a9d5f6b38', 'e41a7d92-3c08-4f5b-b6a1-90d8c47e2f15'].map((process) => `counter-${process}-StreamThread-1-consumer`);
  clients.stream('counter', 'clicks', threads);
  await tab.open('groups?filter=counter');
  await tab.says('tbody tr', 'counter streams not ready 2');
  await tab.page.getByRole('link', { name: 'counter' }).click();
  await tab.says('.facts-line', 'Streams group (KIP-1071), not ready, 2 members');
  await tab.says('.notice', /a source topic is missing.*missing: clicks\. Create the missing topics/);
  await inspect(tab, 'streams group not ready', { picture: true });

  await clients.create('clicks', 2);
  await clients.send('clicks', times(3, (n) => ({ value: `${n}`, partition: 1 })));
  await tab.says('.tasks tbody tr', /^0_1 clicks-1 3 counter-\S+ needs none$/);
  await tab.says('.tasks tbody tr', /^1_0 counter-repartition-0 0 counter-\S+ none$/);
  await tab.page.getByRole('link', { name: 'the group\'s settings' }).click();
  await tab.page.getByRole('row', { name: 'streams.num.standby.replicas' }).getByRole('button').click();
  assert.deepEqual((await tab.texts('tbody code')).filter((name) => !name.startsWith('streams.')), ['batch.job']);
  await tab.page.locator('dialog input').fill('1');
  await tab.click('Save');
  await tab.says('tbody tr', 'streams.num.standby.replicas 1 this group');

  await tab.open('groups/counter');
  const [first, second] = ['counter-0b6f3c1e…-StreamThread-1', 'counter-e41a7d92…-StreamThread-1'];
  for (const [owner, standby] of [[first, second], [second, first]]) await tab.says('.tasks tbody tr', `${owner} ${standby} 1,200 records behind`);
  await tab.says('.facts-line', 'running, 2 members');
  await inspect(tab, 'streams group', { picture: true });
  await tab.open('topics/clicks/groups');
  await tab.says('tbody tr', 'counter streams 2 3');
});

scene('a streams group names the internal topic whose partitions do not fit', async (tab) => {
  await clients.create('views', 2);
  await clients.create('viewer-changelog', 3);
  clients.stream('viewer', 'views', ['viewer-1']);
  await tab.open('groups?filter=viewer');
  await tab.page.getByRole('link', { name: 'viewer' }).click();
  await tab.says('.notice', /partition counts do not match.*viewer-changelog.*Correct the partition counts, or reset the application/);
});
