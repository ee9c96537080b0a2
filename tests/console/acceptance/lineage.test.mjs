// A group's audit and a record's way, with the order that the demo loses.
import { inspect } from '../stage/looks.mjs';
import { broker, eventually, scene } from '../stage/stage.mjs';

await eventually(async () => {
  const audit = await (await fetch(`${broker.url}/v1/groups/demo-booking/audit?match=key`)).text();
  if (!audit.includes('"missing"')) throw new Error(audit);
});
await broker.endDemo();

scene('an audit leads to the lost record, and its way to the order', async (tab) => {
  await tab.open('groups/demo-booking');
  await tab.page.getByRole('link', { name: 'Audit', exact: true }).click();
  await tab.says('.stored .notice.bad', /The stored rule default is broken\..*1 missing/);
  await tab.says('.stored tbody', /missing demo-invoices:\d:\d+ 1/);
  await inspect(tab, 'audit-stored', { picture: true });
  await tab.page.getByRole('link', { name: 'Count it now, with the ids' }).click();
  await tab.says('.notice.bad', /The rule is broken\..*Missing: 1 result\./);
  await tab.says('.audit tbody tr:first-child', /missing web-13-0.*right after its producer had aborted \d+/);
  await inspect(tab, 'audit', { picture: true });
  await tab.page.setViewportSize({ width: 1440, height: 900 });
  await tab.page.getByRole('link', { name: /^demo-invoices:/ }).first().click();
  await tab.says('.way', /What became of it.*demo-booking: aborted.*demo-booking: no result/);
  await tab.says('.way', /Where it came from.*demo-settlement: committed.*demo-orders-\d, offset \d+ web-13-0/);
  await tab.page.getByRole('link', { name: /^demo-orders/ }).click();
  await tab.page.getByRole('link', { name: 'Trace its way through all services' }).click();
  await tab.says('.way', /What became of it.*demo-settlement: committed.*demo-invoices.*demo-booking: aborted.*demo-booking: no result/);
  await inspect(tab, 'trace', { picture: true });
});

scene('a finding is accepted with a note, and a suggested rule is stored', async (tab) => {
  await tab.open('groups/demo-booking/audit');
  await tab.click('Accept…');
  await tab.page.getByLabel('Note').fill('booked by hand');
  await inspect(tab, 'audit-accept', { picture: true });
  await tab.click('Accept');
  await tab.says('.stored .notice.good', 'The stored rule default holds.');
  await tab.click('Delete rule…', 'Delete rule');
  await tab.says('.notice.open', 'No rule has been checked.');
  await tab.says('.suggested', '--results demo-ledger');
  await inspect(tab, 'audit-suggested', { picture: true });
  await tab.click('Check this rule', 'Store this rule…', 'Store rule');
  await tab.says('.stored .notice', /The stored rule default .*--inputs demo-invoices --results demo-ledger/);
});

scene('a right service is verified by its trace ids, and a wrong address is explained', async (tab) => {
  await tab.open('groups/demo-settlement/audit');
  await tab.page.getByLabel('Match by').fill('trace');
  await tab.page.getByLabel('Result topics').fill('demo-invoices');
  await tab.page.getByRole('button', { name: 'Audit', exact: true }).click();
  await tab.says('.notice.good', /The rule holds\..*Each passed input has one result/);
  await tab.page.getByLabel('Result topics').fill('demo-none');
  await tab.page.keyboard.press('Enter');
  await tab.says('.notice', 'no topic "demo-none"');
  await tab.open('trace/demo-orders:0:999999999');
  await tab.says('.notice', 'does not exist');
});
