// The list of topics, and what can be done to one.
import assert from 'node:assert/strict';
import { inspect } from '../stage/looks.mjs';
import { Broker, broker, clients, scene, times } from '../stage/stage.mjs';

scene('an empty broker shows commands with its own address; a new topic and its first record appear by themselves', async (tab) => {
  const own = await new Broker().start();
  const advertised = own.bootstrap.replace('127.0.0.1', 'localhost');
  await tab.open('topics', own);
  await tab.says('.empty', `oncelog demo --bootstrap ${advertised}`);
  await own.clients.create('fresh');
  await tab.page.getByRole('link', { name: 'fresh' }).click();
  await tab.says('.empty', `kcat -b ${advertised} -t fresh -P`);
  await own.clients.send('fresh', ['hello']);
  await tab.says('tr.record', 'hello');
});

scene('internal topics are listed only on request', async (tab) => {
  const own = await new Broker().start();
  await own.clients.create('_schemas');
  await own.clients.commit('registry', '_schemas', 0);
  await tab.open('topics', own);
  const internal = tab.page.getByLabel('Internal topics');
  await internal.waitFor();
  await tab.lists('a.name', ['_schemas']);
  await inspect(tab, 'internal topics', { picture: true });
  await internal.click();
  await tab.lists('a.name', ['__consumer_offsets', '_schemas']);
  await tab.open('topics?filter=__con', own);
  await tab.lists('a.name', ['__consumer_offsets']);
});

scene('a topic with a name of 249 characters is created, changed, purged and deleted', async (tab) => {
  tab.expectsRefusals = true;
  const { page } = tab;
  const name = 'n'.repeat(249);
  await tab.open('topics');
  await tab.click('New topic');
  for (const [label, value] of [['Name', name], ['Partitions', '2'], ['Keep records for', '3d']]) await page.locator('dialog').getByLabel(label).fill(value);
  await tab.click('Create topic');
  await page.getByRole('link', { name }).click();
  await clients.send(name, times(3, () => ({ value: 'x', partition: 0 })));
  await tab.says('.facts-line', /^2 partitions, 3 records, .* kept for 3 days/);

  await tab.open(`topics/${name}/partitions`);
  await tab.click('Add partitions…', 'Add partitions');
  await tab.counts('tbody tr', 3);

  await tab.open(`topics/${name}/settings`);
  const confirm = async (/** @type {string} */ typed, /** @type {string} */ action) => { await page.locator('dialog input').last().fill(typed); await tab.click(action); };
  await page.locator('tr', { hasText: 'Keeps records for' }).getByRole('button').click();
  await confirm('soon', 'Save');
  await tab.counts('dialog [role=alert]', 1);
  await confirm('12h', 'Save');
  await tab.says('tr', '12 hours this topic retention.ms=43200000');

  await tab.click('Purge records…');
  await confirm('purge', 'Purge records');
  await tab.says('.facts-line', ' 0 records');
  assert.deepEqual([await clients.read(name), await clients.latest(name, 'read_committed')], [[], 3]);
  await tab.click('Delete topic…');
  await confirm('delete', 'Delete topic');
  await tab.says('tbody', 'demo-orders');
  await tab.counts(`a[title="${name}"]`, 0);
});

scene('a retention is shown in words, and one that would delete records asks first', async (tab) => {
  await clients.send('precious', [{ value: 'kept', timestamp: Date.now() - 60_000 }]);
  await tab.open('topics/precious/settings');
  await tab.page.locator('tr', { hasText: 'Keeps records for' }).getByRole('button').click();
  const value = tab.page.locator('dialog input').first();
  assert.equal(await value.inputValue(), '7d');
  tab.expectsRefusals = true;
  await value.fill('30');
  await tab.click('Save');
  await tab.says('dialog', 'retention.ms needs a unit, as in 30d or 30ms.');
  await value.fill('30ms');
  await tab.says('dialog', /Keeps records for 30 ms\. This change deletes records/);
  assert.ok(await tab.button('Save').isDisabled());
  await inspect(tab, 'a change that deletes records', { picture: true });
  assert.equal((await broker.change('POST', 'topics/precious/settings', { dry_run: false, settings: { 'retention.ms': '30ms' } })).status, 409);
  await value.fill('30d');
  await tab.says('dialog', 'Keeps records for 30 days.');
  await tab.click('Save');
  await tab.says('tr', '30 days this topic');
  await tab.page.locator('tr', { hasText: 'Keeps records for' }).getByRole('button').click();
  await value.fill('1s');
  await tab.page.getByLabel('to confirm').fill('delete');
  await tab.click('Save');
  await tab.says('tr', '1 second this topic');
});

scene('the broker foresees a deletion by size or by compaction too', async () => {
  await clients.create('growing');
  const deletes = async (/** @type {object} */ settings) => (await broker.change('POST', 'topics/growing/settings', { dry_run: true, settings })).answer.deletes_records;
  const changes = [{ 'retention.bytes': '1KiB' }, { 'cleanup.policy': 'compact' }, { 'retention.bytes': '1GiB' }, { 'retention.ms': '1h' }];
  await broker.get('topics/growing');
  assert.deepEqual(await Promise.all(changes.map(deletes)), [false, false, false, false]);
  await clients.send('growing', ['x'.repeat(5000)]);
  assert.deepEqual(await Promise.all(changes.map(deletes)), [true, true, false, false]);
});

scene('a new topic takes no retention without a unit', async (tab) => {
  await tab.open('topics');
  await tab.click('New topic');
  await tab.page.locator('dialog').getByLabel('Keep records for').fill('30');
  await tab.counts('dialog input:invalid', 1);
});

scene('a purge or a deletion spares a topic that has got the same name since', async (tab) => {
  tab.expectsRefusals = true;
  await broker.change('POST', 'topics', { name: 'reborn' });
  for (const action of ['Purge records', 'Delete topic']) {
    // The page would close its dialog if it saw the topic missing.
    await tab.open('topics');
    await tab.open('topics/reborn/settings');
    await tab.click(`${action}…`);
    await tab.page.route('**/v1/topics/reborn', (route) => route.abort());
    await broker.change('DELETE', 'topics/reborn');
    await broker.change('POST', 'topics', { name: 'reborn' });
    await broker.change('POST', 'topics/reborn/records', { value: { text: 'new' } });
    await tab.page.unrouteAll();
    await tab.refreshed('/v1/topics/reborn');
    await tab.page.locator('dialog input').fill('reborn');
    await tab.click(action);
    await tab.says('dialog [role=alert]', 'was deleted and created again');
    assert.equal((await clients.read('reborn')).length, 1);
  }
});
