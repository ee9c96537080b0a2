// The Cluster page of three brokers, seen through a follower while the leader changes.
import assert from 'node:assert/strict';
import { inspect } from '../stage/looks.mjs';
import { Members } from '../stage/members.mjs';
import { broker, eventually, scene, WITHOUT_OWN_NETWORK } from '../stage/stage.mjs';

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
