// Search: what it finds, what it says it has read, and its limits.
import assert from 'node:assert/strict';
import { inspect } from '../stage/looks.mjs';
import { broker, clients, scene, times } from '../stage/stage.mjs';

await broker.endDemo();

scene('a search goes on by itself, shows its progress, and can be stopped', async (tab) => {
  await clients.send('haystack', times(12_000, (n) => (n === 100 || n === 4000 ? `${'hay '.repeat(900)}NeeDle ${n}` : `hay ${n}`)));
  await tab.open('topics/haystack');
  /** @type {import('playwright-core').Route[]} */
  const held = [];
  await tab.page.route(/from=before/, (route) => { held.push(route); }, { times: 1 });
  await tab.press('/', ...'needle', 'Enter');
  await tab.says('.notice', 'Searching: 5,000 of 12,000 offsets read, 0 found.');
  await inspect(tab, 'searching', { picture: true });
  await tab.click('Stop');
  await held[0].continue();
  await tab.says('.scan', '1 record contains “needle”, of 10,000 offsets read. The rest has not been searched.');
  await tab.click('Continue search');
  await tab.lists('.scan', ['2 records contain “needle”, of 12,000 offsets read. The search is complete.']);
  await tab.lists('tr.record .offset', ['4000', '100']);
  await tab.lists('mark', ['NeeDle', 'NeeDle']);
  await tab.says('tr.record .value', /^….*NeeDle 100$/);
});

scene('keys, headers and aborted records are searched, too', async (tab) => {
  const wanted = 'a+b &ü';
  await clients.send('places', [{ key: wanted, value: '' }, 'other', { value: '', headers: [[wanted, null]] }, { value: '', headers: [['h', wanted]] }]);
  await (await clients.begin('searched', 'places', [wanted])).abort();
  await tab.open(`topics/places?search=${encodeURIComponent(wanted)}`);
  await tab.lists('tr.record .offset', ['4', '3', '2', '0']);
  await tab.lists('tr.record.never mark', [wanted]);
});

scene('a key, a field and a time are exact, and one search follows an order through its topics', async (tab) => {
  const order = (/** @type {number} */ id) => ({ key: `order-${id}`, value: `{"id": ${id}, "to": {"name": "M\\u00fcller"}, "items": [{"sku": "s${id}"}]}` });
  await clients.send('placed', [order(471), order(4711), { value: '{"id": 471, "a": NaN}' }]);
  await clients.create('paid', 70);
  await (await clients.begin('payer', 'paid', [{ ...order(471), partition: 68 }])).abort();
  await tab.open('topics/placed?search=MÜLLER&record=0.0');
  await tab.lists('mark', ['Müller', 'Müller']);
  await tab.says('th.time', /Time \(UTC\+[12]\)/);
  await tab.page.locator('.drawer').getByText('"s471"').click();
  await tab.lists('tr.record .offset', ['0']);
  await tab.page.getByLabel('Field').fill('id=471');
  await tab.press('Enter');
  await tab.lists('.condition', ['items.sku="s471" ×', 'id=471 ×']);
  assert.match(tab.page.url(), /where=items.sku.*&where=id%3D471/);
  await inspect(tab, 'filters', { picture: true });
  await tab.open('topics/placed?where=id=471');
  await tab.says('.notice', '1 record could not be searched');
  await tab.open('topics/placed?until=1000');
  await tab.says('.empty', 'No record contains a time up to 1970');
  await tab.open('topics/placed?record=0.0');
  await tab.click('Find this key');
  await tab.lists('tr.record .key', ['order-471']);
  await tab.page.getByRole('link', { name: 'Search all topics' }).click();
  await tab.says('.scan', /2 records have the key “order-471”, .* (\d+) of \1 topics are read to the end/);
  await tab.lists('tbody td:is(:first-child, :nth-child(4))', ['placed-0', '', 'paid-68', 'aborted']);
  await inspect(tab, 'several topics', { picture: true });
});

scene('large records end a scan early, and the scans of a search add up to the log', async (tab) => {
  await clients.send('heavy', times(24, () => 'x'.repeat(500_000)));
  await tab.open('topics/heavy?search=y');
  await tab.says('.empty', /Nothing found .* 24 offsets that were read. The search is complete/);
  let offsets = 0;
  for (let from = 'newest'; from;) {
    const { scan, next } = await broker.get(`topics/heavy/records?search=y&from=${encodeURIComponent(from)}`);
    assert.ok(scan.offsets * 500_000 <= 9 * 2 ** 20, `${scan.offsets} offsets are more than 8 MiB and one batch`);
    offsets += scan.offsets;
    from = next;
  }
  assert.equal(offsets, 24);
});
