// A group's audit and a record's way, with the order that the demo loses.
import { inspect } from '../stage/looks.mjs';
import { broker, eventually, scene } from '../stage/stage.mjs';

await eventually(async () => {
  const audit = await (await fetch(`${broker.url}/v1/groups/demo-booking/audit`)).text();
  if (!audit.includes('no_result')) throw new Error(audit);
});
await broker.endDemo();

scene('an audit leads to the lost record, and its way to the order', async (tab) => {
  await tab.open('groups/demo-booking');
  await tab.page.getByRole('link', { name: 'Audit', exact: true }).click();
  await tab.says('.notice', /Input was lost or repeated\..*No result: 1 record\./);
  await tab.says('.audit tbody tr:first-child', /no result.*aborted in \d+, and not repeated/);
  await inspect(tab, 'audit', { picture: true });
  await tab.page.setViewportSize({ width: 1440, height: 900 });
  await tab.page.getByRole('link', { name: /^Trace offset/ }).first().click();
  await tab.says('.way', /Where it came from.*demo-settlement: committed.*demo-orders-\d, offset \d+ web-13-0/);
  await tab.page.getByRole('link', { name: /^demo-orders/ }).click();
  await tab.page.getByRole('link', { name: 'Trace its way through all services' }).click();
  await tab.says('.way', /What became of it.*demo-settlement: committed.*demo-invoices.*demo-booking: aborted.*demo-booking: no result/);
  await inspect(tab, 'trace', { picture: true });
});

scene('a right service is verified by its trace ids, and a wrong address is explained', async (tab) => {
  await tab.open('groups/demo-settlement/audit?match=trace');
  await tab.says('.notice', /No input was lost or repeated\..*Each input has one result with its trace id\./);
  await tab.open('trace/demo-orders:0:999999999');
  await tab.says('.notice', 'does not exist');
});
