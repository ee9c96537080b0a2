// What the console costs: with a large topic, with many, and while nobody looks.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { start } from '../stage/processes.mjs';
import { Broker, broker, clients, eventually, profile, scene, Tab, times, timeToRows, within } from '../stage/stage.mjs';

// These two come to rest while the large topic is filled. One has been looked at, so that whatever a visit starts has to end, too.
const [on, off] = await Promise.all(['127.0.0.1:0', 'off'].map((bind) => new Broker().start({ 'console.bind': bind, create_topics: 'idle' })));
const visitor = new Tab(await profile.newPage());
await Promise.all([visitor.page.waitForResponse(/\/live/), visitor.open('topics/idle?follow=on', on)]);
await visitor.page.close();

scene('10 million records: the first page takes at most 100 KB', async (tab, report) => {
  await clients.create('large');
  const filling = start('sh', ['-c', `seq 9999000 | kcat -P -b ${broker.bootstrap} -t large -p 0 -X linger.ms=50 -X queue.buffering.max.messages=500000`]);
  filling.stderr.pipe(process.stderr);
  assert.deepEqual(await once(filling, 'exit'), [0, null]);
  // The newest are the hard case for the size: long, and random.
  await clients.send('large', times(1000, () => ({ key: randomBytes(16).toString('hex'), value: randomBytes(1500).toString('base64') })));
  assert.equal(await clients.latest('large', 'read_committed'), 10_000_000);
  const sent = () => tab.page.evaluate(() => {
    const entries = /** @type {PerformanceResourceTiming[]} */ (performance.getEntriesByType('resource'));
    performance.clearResourceTimings();
    return entries.reduce((sum, each) => sum + each.transferSize, 0);
  });
  await tab.open('access');
  report(`the console's own files, which a debug build does not compress: ${await sent()} bytes`);
  report(`10 million records, from the link to 200 rows: ${await within(200, async () => { await tab.open('access'); await sent(); return timeToRows(tab, 'topics/large', 'tr.record', 200); })}`);
  const bytes = await sent();
  report(`10 million records, sent for the first page: ${bytes} bytes`);
  assert.ok(bytes > 0 && bytes <= 100_000);
  await tab.says('tr.record .offset', '9999999');
  report(`from the middle of them: ${await within(200, async () => { await tab.open('access'); return timeToRows(tab, 'topics/large?from=offset:5000000', 'tr.record', 200); })}`);
});

scene('500 topics appear and are filtered; a longer list says where it ends', async (tab, report) => {
  await clients.create(times(500, (n) => `many-${n % 10 === 0 ? 'billing' : 'other'}-${n}`));
  const rows = 'a[title^="many-"]';
  report(`500 topics shown: ${await within(1000, async () => { await tab.open('access'); return timeToRows(tab, 'topics', rows, 500); })}`);
  report(`500 topics filtered: ${await within(200, async () => { await tab.open('topics'); return timeToRows(tab, 'topics?filter=billing', rows, 50); })}`);
  await clients.create([...times(500, (n) => `more-${n}`), 'zebra']);
  await tab.says('.scan', /Only the first 1,000 of 1,0\d\d were read/);
  await tab.page.locator('#filter').fill('zeb');
  await tab.lists('a.name', ['zebra']);
});

/** The name of each of its threads, and how often that has gone to sleep. @param {Broker} one */
function threads(one) {
  const tasks = `/proc/${one.process?.pid}/task`;
  const statuses = readdirSync(tasks).map((task) => readFileSync(`${tasks}/${task}/status`, 'utf8'));
  return statuses.map((status) => ({ name: /^Name:\s*(.*)/m.exec(status)?.[1], sleeps: Number(/^voluntary_ctxt_switches:\s*(\d+)/m.exec(status)?.[1]) }));
}

/** The pool for partitions grows when any reader opens a partition, and its idle threads never wake. @param {Broker} one */
const outsidePool = (one) => threads(one).filter(({ name }) => name !== 'partitions').length;

test('while nobody looks: no more threads and no more wake-ups than with the console off', async (context) => {
  const WINDOW_MS = 3000;
  const woken = () => [on, off].map((one) => threads(one).reduce((sum, { sleeps }) => sum + sleeps, 0));
  context.diagnostic(await eventually(async () => {
    const before = woken();
    await pause(WINDOW_MS);
    const [withIt, without] = woken().map((total, at) => total - before[at]);
    const figures = `console on and off: ${outsidePool(on)} and ${outsidePool(off)} threads, ${withIt} and ${without} wake-ups in ${WINDOW_MS} ms`;
    assert.ok(outsidePool(on) <= outsidePool(off) && withIt >= 0 && withIt <= without, figures);
    return figures;
  }, 60_000));
});
