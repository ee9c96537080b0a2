// Signing in, the Access page, and what the pages show a user with few rights.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { inspect } from '../stage/looks.mjs';
import { given } from '../stage/processes.mjs';
import { Broker, broker, profile, scene } from '../stage/stage.mjs';

await broker.endDemo();

/** @import { Tab } from '../stage/stage.mjs' */

// The test's own Kafka clients are anonymous.
const own = await new Broker().start({
  'acl.enabled': 'true', 'acl.super_users': 'User:admin;User:ANONYMOUS', 'admin.auth': 'always', users: 'admin:admin-pw,alice:alice-pw,carol:carol-pw',
  acls: 'allow alice Read,Write topic orders; allow alice Describe topic stock; allow alice Describe group shop; allow alice Write transactional-id console-alice-*; allow carol Read topic public',
});
for (const topic of ['orders', 'stock', 'secret']) await own.clients.create(topic, 1);
await own.clients.begin('secret-id', 'orders', [{ value: 'held', partition: 0 }]);
for (const group of ['shop', 'secret-group']) await own.clients.commit(group, 'orders', 0);

/** @param {Tab} tab @param {Record<string, string>} fields */
async function fill({ page }, fields) {
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(new RegExp(`^${label}`)).fill(value);
}

/** @param {Tab} tab @param {string} user @param {string} address */
async function signIn(tab, user, address) {
  tab.expectsRefusals = true;
  await profile.clearCookies();
  await tab.open(address, own);
  await fill(tab, { User: user, Password: `${user}-pw` });
  await Promise.all([tab.page.waitForEvent('load'), tab.press('Enter')]);
  await tab.says('.top .user', user);
}

/** @param {Tab} tab @param {string} text in the row @param {string} name */
const inRow = (tab, text, name) => tab.page.getByRole('row').filter({ hasText: text }).getByRole('button', { name }).click();

scene('signing in keeps the address, and signing out leaves nothing on the page', async (tab) => {
  await signIn(tab, 'alice', 'topics/orders');
  await tab.says('.log', 'held');
  assert.deepEqual((await profile.cookies()).map(({ httpOnly, sameSite }) => [httpOnly, sameSite]), [[true, 'Strict']]);
  await Promise.all([tab.page.waitForEvent('load'), tab.click('Sign out')]);
  await fill(tab, { User: 'alice', Password: 'wrong' });
  await tab.click('Sign in');
  await tab.says('[role=alert]', 'The user name or the password is wrong.');
  await tab.counts('.log', 0);
  await inspect(tab, 'sign in');
});

scene('every page shows and offers only what the user may', async (tab) => {
  await signIn(tab, 'alice', 'topics');
  await tab.lists('a.name', ['orders', 'stock']);
  assert.ok(await tab.button('New topic').isDisabled());
  for (const [address, text, disabled] of [
    ['topics', 'not shown'], ['topics/orders?record=0.0', 'a transaction that you may not see'], ['topics/orders/settings', 'DescribeConfigs', 'Delete topic…'],
    ['topics/stock', 'You may not read this topic', 'Send a record'], ['topics/stock/partitions', 'High watermark', 'Add partitions…'], ['groups', 'shop'],
    ['groups/shop', 'a transaction that you may not see', 'Reset offsets…'], ['transactions', 'a transaction that you may not see'], ['access', 'You need the Describe permission on the cluster.'], ['cluster', 'DescribeConfigs'],
  ]) {
    await tab.open(address, own);
    await tab.says('main', text);
    assert.doesNotMatch((await tab.texts('body'))[0], /secret|undefined|null|NaN|forever|unknown to the coordinator/, address);
    if (disabled) assert.ok(await tab.button(disabled).isDisabled(), disabled);
  }
  await inspect(tab, 'cluster with few rights');
  await tab.open('topics/orders', own);
  await tab.click('Send a record');
  await tab.choose('Leave open');
  await tab.click('Send');
  await tab.says('.dock', 'console-alice-1');
  await tab.click('Commit');
  await tab.says('.dock', 'and committed');
});

scene('what a user may not see is not called absent', async (tab) => {
  await signIn(tab, 'carol', 'transactions');
  await tab.says('main', 'No transactions that you may see');
  await own.clients.create('public', 1);
  await own.clients.begin('secret-writer', 'public', [{ value: 'done', partition: 0 }]);
  await own.clients.commit('secret-reader', 'public', 0);
  await tab.page.goto('about:blank');
  // After a restart, only the history could tell about the transaction.
  await own.stop('SIGTERM');
  await own.start();
  await signIn(tab, 'carol', 'topics/public/groups');
  await tab.says('main', 'No group that you may see reads this topic');
  for (const [address, text] of [['groups', 'No consumer groups that you may see'], ['transactions?of=public&record=0.0', 'no transaction of this record that you may see']]) {
    await tab.open(address, own);
    await tab.says('main', text);
  }
});

scene('an open search loses its hits with the rule that allowed them', async (tab) => {
  const rule = (/** @type {string} */ verb) => execFileSync(given('ONCELOG'), ['acl', verb, 'allow', 'carol', 'Read', 'topic', 'orders', '--bootstrap', own.bootstrap], { stdio: 'pipe' });
  await signIn(tab, 'carol', 'topics');
  for (const address of ['search?search=held', 'search?search=held&topics=orders', 'topics/orders?search=held']) {
    rule('add');
    await tab.open(address, own);
    await tab.page.reload();
    await tab.counts('main tr:has-text("held")', 1);
    rule('remove');
    await tab.counts('main tr:has-text("held")', 0);
  }
});

scene('a new user gets the name that a rule would get, and * is refused', async (tab) => {
  await signIn(tab, 'admin', 'access');
  await tab.click('New user');
  await fill(tab, { Name: '*', Password: 'dave-pw' });
  await tab.click('Create user');
  await tab.says('dialog', 'means everyone in a rule');
  await fill(tab, { Name: 'dave ' });
  await tab.click('Create user');
  await tab.says('tr', 'dave');
  await signIn(tab, 'dave', 'topics');
});

scene('users and rules are added and removed, and a new password ends the session', async (tab) => {
  await signIn(tab, 'admin', 'access');
  await tab.says('tr', 'alice may read and write topic orders anywhere');
  await tab.click('New user');
  await fill(tab, { Name: 'alice', Password: 'never-logged' });
  await tab.click('Create user');
  await tab.says('dialog', 'exists already');
  await inspect(tab, 'new user');
  await fill(tab, { Name: 'b/<b>' });
  await tab.click('Create user', 'New rule');
  await fill(tab, { User: 'b/<b>', Name: 'audit*' });
  await tab.choose('May not');
  for (const name of ['write', 'delete']) await tab.page.getByRole('checkbox', { name }).check();
  await tab.says('dialog', 'On every topic that begins with audit, b/<b> may not write or delete.');
  await inspect(tab, 'new rule');
  await tab.click('Add rule');
  await tab.says('tr', 'b/<b> may not write or delete every topic that begins with audit');
  await inspect(tab, 'access');
  await inRow(tab, 'audit', 'Remove…');
  await tab.click('Remove rule');
  await tab.counts('tr:has-text("audit")', 0);
  await inRow(tab, 'b/<b>', 'Remove…');
  await tab.click('Remove user');
  await tab.counts('tr:has-text("b/<b>")', 0);
  await inRow(tab, 'admin', 'New password…');
  await fill(tab, { Password: 'never-logged' });
  await tab.click('Set password');
  await tab.says('h1', 'Sign in');
  assert.match(own.log, /ACL created: .*operator="User:admin"/);
  assert.doesNotMatch(own.log, /never-logged|-pw/);
});

scene('removing your own account says that it is the only super user', async (tab) => {
  tab.expectsRefusals = true;
  await profile.clearCookies();
  await tab.open('access', await new Broker().start({ 'acl.enabled': 'true', 'acl.super_users': 'User:admin', 'admin.auth': 'always', users: 'admin:admin-pw' }));
  await fill(tab, { User: 'admin', Password: 'admin-pw' });
  await Promise.all([tab.page.waitForEvent('load'), tab.press('Enter')]);
  await inRow(tab, 'admin', 'Remove…');
  await tab.says('dialog', /your own account.*the only super user/);
});
