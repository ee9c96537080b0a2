// The page of users, ACLs and quotas.
import { ask, change, useAsk } from '../api.js';
import { html, useState } from '../html.js';
import { focusOn, useKeys } from '../keys.js';
import { needs } from '../rights.js';
import { Choice, Empty, Failed, Filter, Shortened, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { Raw, visible } from '../ui/text.js';
import { count, counted, nameIn } from '../words.js';
import { Quotas } from './quotas.js';

/** @import * as T from '../types.js' */

/** @type {Record<string, string[]>} */
const OPERATIONS = {
  topic: ['Read', 'Write', 'Describe', 'Create', 'Delete', 'Alter', 'DescribeConfigs', 'AlterConfigs', 'All'],
  group: ['Read', 'Describe', 'Delete', 'DescribeConfigs', 'AlterConfigs', 'All'],
  'transactional id': ['Write', 'Describe', 'All'],
  cluster: ['Describe', 'Alter', 'Create', 'DescribeConfigs', 'AlterConfigs', 'IdempotentWrite', 'ClusterAction', 'All'],
};
/** @type {Record<string, string>} */
const VERBS = { All: 'do anything', DescribeConfigs: 'see settings', AlterConfigs: 'change settings', IdempotentWrite: 'write idempotently', ClusterAction: 'act as a broker' };

const verb = (/** @type {string} */ operation) => VERBS[operation] ?? operation.replaceAll(/\B[A-Z]/g, ' $&').toLowerCase();
const who = (/** @type {string} */ principal) => (principal === 'User:*' ? html`<i>everyone</i>` : html`<${Raw} text=${principal.replace(/^User:/, '')} cut=${250} />`);
const what = (/** @type {T.Rule} */ rule) => html`<span class=${rule.allow ? '' : 'bad-text'}>${rule.allow ? 'may' : 'may not'} ${new Intl.ListFormat('en-GB', { type: rule.allow ? 'conjunction' : 'disjunction' }).format(rule.operations.map(verb))}</span>`;
/** @param {T.Rule} rule */
function on({ resource, pattern, name }) {
  if (resource === 'cluster') return 'the cluster';
  if (pattern === 'literal' && name === '*') return `every ${resource}`;
  return html`${pattern === 'prefixed' ? `every ${resource} that begins with` : resource} <b><${Raw} text=${name} cut=${250} /></b>`;
}
const sentence = (/** @type {T.Rule} */ rule) => html`On ${on(rule)}, ${who(rule.principal)} ${what(rule)}${rule.host !== '*' && ` from ${visible(rule.host)}`}.`;
const pathOf = (/** @type {string} */ user) => `/v1/users/${encodeURIComponent(user)}`;

/** @param {{ query: T.Given }} props */
export function Access({ query }) {
  const { answer, problem, since_ms, again } = useAsk('/v1/access', { prefix: query.filter }, { every_ms: 5000 });
  const broker = useAsk('/v1/broker').answer;
  const [dialog, open] = useState(/** @type {T.Content} */ (null));
  useKeys({ '/': () => focusOn('#filter') });
  const close = () => open(null);
  const button = (/** @type {string} */ text, /** @type {T.Content} */ opens, kind = 'quiet') => html`<button type="button" class=${kind} ...${needs(broker, 'Alter')} onClick=${() => open(opens)}>${text}</button>`;
  /** @type {T.Column<T.User>[]} */
  const users = [
    { head: 'User', wide: true, cell: (user) => html`<${Raw} text=${user.name} cut=${250} />` },
    { head: 'Signs in with', cell: (user) => user.mechanisms.join(', '), rank: 2 }, { head: 'Rules', number: true, cell: (user) => count(user.rules) },
    { head: 'Actions', act: true, cell: (user) => html`${button('New password…', html`<${Password} user=${user} onClose=${close} />`)}${button('Remove…', html`<${RemoveUser} user=${user} isOwn=${nameIn(broker?.user ?? '') === user.name} superUsers=${answer?.super_users} onClose=${close} />`)}` },
  ];
  /** @type {T.Column<T.Rule>[]} */
  const rules = [
    { head: 'Who', cell: (rule) => html`<span class="principal">${who(rule.principal)}</span>` }, { head: 'What', wide: true, cell: what }, { head: 'On', wide: true, cell: (rule) => html`<span>${on(rule)}</span>` },
    { head: 'From', cell: (rule) => (rule.host === '*' ? html`<span class="dim">anywhere</span>` : visible(rule.host)) },
    { head: 'Actions', act: true, cell: (rule) => button('Remove…', html`<${RemoveRule} rule=${rule} onClose=${close} />`) },
  ];
  const usable = broker && broker.security !== 'none' && problem?.status !== 403;
  return html`<header class="head"><h1>Access</h1><span class="push"></span>
      ${usable && html`<${Filter} what="users" value=${query.filter} />${button('New user', html`<${Password} onClose=${close} />`, '')}${broker.security === 'acls' && button('New rule', html`<${NewRule} onClose=${close} />`, 'main')}`}</header>
    <${Failed} ...${{ problem, since_ms, again }} />${!answer && !problem && html`<${Waiting} />`}
    ${answer && !answer.users && html`<${Empty} title="Everyone who can connect may do everything"><p>This broker asks for no password and has no rules. To change that, set <code>listeners.external.protocol</code> to <code>SASL_SSL</code> and switch on <code>acl.enabled</code>.</p></${Empty}>`}
    ${answer?.users && html`<h2 class="section">Users</h2>
      ${answer.users.length > 0 ? html`<${Table} stack caption="Users" columns=${users} items=${answer.users} keyOf="name" />` : html`<p class="dim">${query.filter ? 'No user name begins with the filter text.' : 'No user has a password.'}</p>`}
      <${Shortened} page=${{ total: answer.total_users, items: answer.users }} filtered />
      <h2 class="section">Rules</h2>${!answer.rules && html`<p class="dim">Every user may do everything, because <code>acl.enabled</code> is not set.</p>`}`}
    ${answer?.rules && html`${answer.rules.length > 0 ? html`<${Table} stack caption="Rules" columns=${rules} items=${answer.rules} keyOf=${(/** @type {T.Rule} */ rule) => JSON.stringify(rule)} />` : html`<p class="dim">None.</p>`}
      <${Shortened} page=${{ total: answer.total_rules, items: answer.rules }} filtered />
      <p class="scan wrap">Each rule stands for one or more Kafka ACLs. A request is refused unless a rule allows it${answer.allow_everyone_if_no_acl_found && ', except on resources that have no rule at all'}. “May not” wins over “may”.${answer.super_users.length > 0 && ` Super users may do everything: ${visible(answer.super_users.join('; '))}.`}</p>`}
    ${broker && html`<${Quotas} broker=${broker} />`}
    ${dialog}`;
}

const declared = (/** @type {T.User} */ user) => user.declared && html`<p>This user is declared in the broker's settings, so the change is undone when the broker next starts.</p>`;

/** @param {{ user?: T.User, onClose: () => void }} props without `user`, a new one */
function Password({ user, onClose }) {
  const [typed, setName] = useState('');
  const name = user?.name ?? nameIn(typed);
  const [password, setPassword] = useState('');
  const save = async () => {
    if (!user && (await ask('/v1/access', { prefix: name, limit: 1 })).users?.[0]?.name === name) throw new Error('A user of this name exists already.');
    await change('PUT', pathOf(name), { password });
  };
  return html`<${Confirm} title=${user ? `New password for ${name}` : 'New user'} action=${user ? 'Set password' : 'Create user'} danger=${false} onClose=${onClose} onDo=${save}>
    ${user ? html`<p>The user's console sessions end. Kafka clients need the new password when they next authenticate.</p>${declared(user)}`
      : html`<label class="field"><span>Name</span><input required autofocus pattern=${String.raw`.*\S.*`} value=${typed} onInput=${(/** @type {T.Typed} */ event) => setName(event.target.value)} autocomplete="off" spellcheck="false" /></label>`}
    <label class="field"><span>Password</span><input type="password" required autofocus=${!!user} value=${password} onInput=${(/** @type {T.Typed} */ event) => setPassword(event.target.value)} autocomplete="new-password" /></label></${Confirm}>`;
}

/** @param {{ user: T.User, isOwn: boolean, superUsers?: string[], onClose: () => void }} props */
const RemoveUser = ({ user, isOwn, superUsers, onClose }) => html`<${Confirm} title="Remove ${user.name}?" action="Remove user" onClose=${onClose} onDo=${() => change('DELETE', pathOf(user.name))}>
  <p>The password stops working and the user's console sessions end. Open Kafka connections stay until they next authenticate.${user.rules > 0 && ` ${counted(user.rules, 'rule stays', 'rules stay')} in force for this name.`}</p>
  ${isOwn && html`<p class="bad-text">This is your own account, so you will be signed out.</p>`}
  ${superUsers?.length === 1 && superUsers[0] === `User:${user.name}` && html`<p class="bad-text">This is the only super user. Without it, only users whom a rule allows to alter the cluster can change users and rules.</p>`}${declared(user)}</${Confirm}>`;

/** @param {{ rule: T.Rule, onClose: () => void }} props */
const RemoveRule = ({ rule, onClose }) => html`<${Confirm} title="Remove this rule?" action="Remove rule" onClose=${onClose} onDo=${() => change('DELETE', '/v1/rules', rule)}>
  <p>${sentence(rule)}</p><p>The change applies to the next request of every client. A rule that is declared in the broker's settings comes back when the broker next starts.</p></${Confirm}>`;

/** @param {{ onClose: () => void }} props */
function NewRule({ onClose }) {
  const [draft, set] = useState({ user: '', permission: 'allow', resource: 'topic', name: '', host: '', operations: /** @type {string[]} */ ([]) });
  const { user, permission, resource, name, host, operations } = draft;
  const edit = (/** @type {string} */ field) => (/** @type {T.Typed} */ event) => set({ ...draft, [field]: event.target.value });
  const toggle = (/** @type {string} */ operation) => set({ ...draft, operations: operations.includes(operation) ? operations.filter((each) => each !== operation) : [...operations, operation] });
  const target = resource === 'cluster' ? 'kafka-cluster' : name.trim();
  const prefixed = /.\*$/.test(target);
  /** @type {T.Rule} */
  const rule = {
    principal: `User:${nameIn(user)}`, allow: permission === 'allow', operations: OPERATIONS[resource].filter((each) => operations.includes(each)),
    resource, pattern: prefixed ? 'prefixed' : 'literal', name: prefixed ? target.slice(0, -1) : target, host: host.trim() || '*',
  };
  return html`<${Confirm} title="New rule" action="Add rule" danger=${false} onClose=${onClose} onDo=${() => change('POST', '/v1/rules', rule)}>
    <label class="field"><span>User <small>* for everyone</small></span><input required autofocus value=${user} onInput=${edit('user')} autocomplete="off" spellcheck="false" /></label>
    <label class="field"><span>Resource</span><select value=${resource} onChange=${edit('resource')}>${Object.keys(OPERATIONS).map((each) => html`<option value=${each}>${each}</option>`)}</select></label>
    ${resource !== 'cluster' && html`<label class="field"><span>Name <small>orders-* for a prefix, * for all</small></span><input required value=${name} onInput=${edit('name')} autocomplete="off" spellcheck="false" /></label>`}
    <${Choice} label="Permission" name="permission" value=${permission} options=${[['allow', 'May'], ['deny', 'May not']]} onChange=${(/** @type {string} */ next) => set({ ...draft, permission: next })} />
    <fieldset class="operations"><legend class="aside">Operations</legend>${OPERATIONS[resource].map((each) => html`<label class="switch" key=${each} title=${each}><input type="checkbox" checked=${operations.includes(each)} onChange=${() => toggle(each)} /><span>${verb(each)}</span></label>`)}</fieldset>
    <label class="field"><span>From <small>an IP address; empty: anywhere</small></span><input value=${host} onInput=${edit('host')} autocomplete="off" spellcheck="false" /></label>
    <p role="status">${user !== '' && target !== '' && rule.operations.length > 0 && sentence(rule)}</p></${Confirm}>`;
}
