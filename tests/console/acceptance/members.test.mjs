// The pages of three brokers, seen through a follower while the leader changes.
import assert from 'node:assert/strict';
import { textOf } from '../stage/clients.mjs';
import { inspect } from '../stage/looks.mjs';
import { Members } from '../stage/members.mjs';
import { failingQueue } from '../stage/queue.mjs';
import { broker, eventually, scene, times, WITHOUT_OWN_NETWORK } from '../stage/stage.mjs';

/** @import { Tab } from '../stage/stage.mjs' */

const ROWS = 'table:has(caption:text("Members")) tbody tr';

await broker.endDemo();

/** Waits for these nodes with one leader and warm followers, and returns the leader. @param {Tab} tab @param {number[]} nodes @param {number} [former] */
const settled = (tab, nodes, former) => eventually(async () => {
  const rows = await tab.texts(ROWS);
  const leader = Number(/node (\d) leads/.exec((await tab.texts('.head')).join())?.[1]);
  assert.ok(nodes.includes(leader) && leader !== former, `node ${leader} leads`);
  assert.deepEqual(rows.map((row) => /^Node \d (leader|follower warm)/.exec(row)?.[0]), nodes.map((node) => `Node ${node} ${node === leader ? 'leader' : 'follower warm'}`));
  assert.deepEqual(await tab.texts('[role=alert]'), []);
  return leader;
});

scene('a single node has no members', async (tab) => {
  await tab.open('cluster');
  await tab.says('.head', 'one node');
  await tab.counts(ROWS, 0);
});

scene('the members, through a take-over, a hand-over and an outage of the database', async (tab) => {
  const members = new Members();
  try {
    const [first, second, third] = (await members.start()).brokers;
    await tab.open('cluster', third);
    assert.equal(await settled(tab, [1, 2, 3]), 1);
    const { version } = await third.get('broker');
    await tab.says(ROWS, `Node 1 leader serving ${version} zone-1 localhost:${first.bootstrap.split(':')[1]}`);
    await tab.says(ROWS, new RegExp(`^Node 2 follower warm .* zone-2 localhost:${second.bootstrap.split(':')[1]} nothing [\\d.]+ m?s$`));
    await tab.says('.facts div', /^Written .* through the database, .* straight to the bucket/);
    await tab.says('.facts div', /^Format 4/);
    await inspect(tab, 'members', { picture: true });

    tab.expectsRefusals = true;
    await first.stop();
    const leader = await settled(tab, [2, 3], 1);
    const handover = await fetch(`http://${third.settings['admin.bind']}/v1/cluster/handover`, { method: 'POST', headers: { 'X-Oncelog-Operator': 'test' } });
    assert.equal(handover.status, 202, await handover.text());
    await settled(tab, [2, 3], leader);

    // Whichever of the two leads by now, the page is to be seen through the other.
    await tab.open('cluster', members.brokers[leader - 1]);
    await settled(tab, [2, 3], leader);
    await members.stopDatabase();
    await tab.says('p', 'No leader is responding');
    await tab.says('.head', 'led last');
    await tab.counts(ROWS, 2);
    await inspect(tab, 'no leader');
    await tab.open('topics');
    await tab.page.reload();
    await tab.says('header', 'not available');
    await tab.says('[role=alert]', /lead|database/);
    await inspect(tab, 'topics without a leader', { picture: true });
    await tab.open('cluster');
    await members.startDatabase('-c', 'fsync=off');
    await settled(tab, [2, 3]);
    await (tab.broker === second ? third : second).stop('SIGTERM');
    await settled(tab, [leader]);
    await tab.says('p', 'No follower can take over at once');
    await tab.says('p', 'The database has fsync = off');
    await inspect(tab, 'a problem of the database');
  } finally {
    await members.stop();
  }
}, { skip: WITHOUT_OWN_NETWORK });

scene('a reset, a redrive and the clients are right through a change of the leader', async (tab) => {
  const members = new Members();
  try {
    const [first, , third] = (await members.start()).brokers;
    const { clients } = third;
    /** Hands the lead to this node while the page stays open. @param {number} node */
    const handOver = async (node) => {
      await eventually(async () => assert.deepEqual((await third.get('broker')).storage.cluster.members.map((/** @type {{ state: string }} */ each) => each.state), ['warm', 'warm', 'warm']));
      const answer = await fetch(`http://${third.settings['admin.bind']}/v1/cluster/handover?to=${node}`, { method: 'POST', headers: { 'X-Oncelog-Operator': 'test' } });
      assert.equal(answer.status, 202, await answer.text());
      await eventually(async () => assert.equal((await third.get('broker')).node_id, node));
    };
    tab.expectsRefusals = true;
    const fail = await failingQueue(third, 'jobs', 2);
    await fail('counted', 1);
    await clients.send('orders', times(5, String));
    await clients.commit('billing', 'orders', 1);
    await clients.create('quiet');
    await clients.join('waiting', 'quiet');

    await tab.open('groups/billing', third);
    await tab.click('Reset offsets…');
    await tab.choose('Shift by');
    await tab.page.getByRole('spinbutton').fill('1');
    await tab.says('dialog', '1 offset will never be read');
    await handOver(2);
    await tab.click('Reset 1 offset');
    await tab.says('dialog', '1 offset reset.');
    assert.equal(await clients.committed('billing', 'orders'), 2);

    await tab.open('groups/jobs');
    await tab.click('Send dead letters back…');
    await tab.says('dialog', 'To jobs: 1 (partition 1 offset 0)');
    await fail('late', 0);
    await handOver(1);
    await tab.click('Send back');
    await tab.says('dialog', '1 record sent back');
    assert.deepEqual((await clients.read('jobs')).map((each) => textOf(each.value)).toSorted(), ['counted', 'counted', 'late']);
    await tab.says('.unsent', 'Up to 1 dead-letter record waits');

    await tab.open('clients?topic=quiet');
    await tab.says('tbody tr', /^waiting-1 .* quiet$/);
    await first.stop();
    await eventually(async () => assert.notEqual((await third.get('broker')).node_id, 1));
    await tab.refreshed('/v1/clients');
    await tab.says('tbody tr', /^waiting-1 .* quiet$/);
    await tab.counts('main .notice', 0);
    await tab.open('cluster');
    await settled(tab, [2, 3], 1);
  } finally {
    await members.stop();
  }
}, { skip: WITHOUT_OWN_NETWORK });
