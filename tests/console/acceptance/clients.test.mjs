// The Clients page, and the writers on a topic's page.
import { inspect } from '../stage/looks.mjs';
import { scene } from '../stage/stage.mjs';

scene('a topic names its writers, which lead to their users, hosts and software', async (tab) => {
  await tab.open('topics/demo-payments');
  await tab.says('.writers', /^Lately written by .*demo-/);
  await inspect(tab, 'writers', { picture: true });
  await tab.page.locator('.writers a').click();
  await tab.says('tr', /^demo-\S+ User:ANONYMOUS 127\.0\.0\.1 .*demo-payments/);
  await tab.click('Show all clients');
  await tab.counts('button:text("Show all clients")', 0);
  await tab.says('tr', /demo-orders/);
  await inspect(tab, 'clients', { picture: true });
  await tab.page.locator('#filter').fill('no such client');
  await tab.says('.empty', 'No client matches');
});
