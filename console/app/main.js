// The layout around every page, and the routes.
import { useAsk } from './api.js';
import { html, render, useEffect, useState } from './html.js';
import { KEYS, keysOn, setKeysOn, useKeys } from './keys.js';
import { Access } from './pages/access.js';
import { Clients } from './pages/clients.js';
import { Cluster } from './pages/cluster.js';
import { Group } from './pages/group.js';
import { Groups } from './pages/groups.js';
import { Missing } from './pages/missing.js';
import { Search } from './pages/search.js';
import { SignIn, SignOut } from './pages/sign-in.js';
import { Topic } from './pages/topic.js';
import { Topics } from './pages/topics.js';
import { Trace } from './pages/trace.js';
import { Transaction } from './pages/transaction.js';
import { Transactions } from './pages/transactions.js';
import { Whole } from './pages/whole.js';
import { setReadOnly } from './rights.js';
import { go, Link, useRoute } from './router.js';
import { Notice } from './ui/bits.js';
import { Dialog } from './ui/dialog.js';
import { Palette } from './ui/palette.js';
import { visible } from './ui/text.js';
import { counted, sentence } from './words.js';

/** @import { Route } from './router.js' */

const NAV = [['topics', 'Topics'], ['groups', 'Groups'], ['transactions', 'Transactions'], ['clients', 'Clients'], ['cluster', 'Cluster'], ['access', 'Access']];

/** @param {Route} route */
function page({ steps: [first = 'topics', second, third], query }) {
  if (first === 'topics') return second ? html`<${Topic} key=${second} name=${second} tab=${third} query=${query} />` : html`<${Topics} query=${query} />`;
  if (first === 'groups') return second ? html`<${Group} key=${second} id=${second} tab=${third} query=${query} />` : html`<${Groups} query=${query} />`;
  if (first === 'transactions' && (query.of || query.number)) return html`<${Whole} key=${`${query.of} ${query.record} ${query.number}`} topic=${query.of} record=${query.record} number=${query.number} />`;
  if (first === 'transactions') return second ? html`<${Transaction} key=${second} id=${second} />` : html`<${Transactions} query=${query} />`;
  if (first === 'trace' && second) return html`<${Trace} key=${second} record=${second} query=${query} />`;
  if (first === 'search') return html`<${Search} query=${query} />`;
  if (first === 'clients') return html`<${Clients} query=${query} />`;
  if (first === 'cluster') return html`<${Cluster} />`;
  if (first === 'access') return html`<${Access} query=${query} />`;
  return html`<${Missing} />`;
}

/** Each theme, and the one that the button switches to. @type {Record<string, string>} */
const THEMES = { auto: 'light', light: 'dark', dark: 'auto' };
const theme = () => localStorage.getItem('oncelog.theme') ?? 'auto';
/** @param {string} chosen */
function show(chosen) {
  localStorage.setItem('oncelog.theme', chosen);
  if (chosen === 'auto') delete document.documentElement.dataset.theme; else document.documentElement.dataset.theme = chosen;
}

/** @param {{ onClose: () => void }} props */
function Help({ onClose }) {
  const [on, set] = useState(keysOn());
  return html`<${Dialog} title="Keyboard shortcuts" onClose=${onClose}><dl class="keys">${KEYS.map(([key, means]) => html`<div><dt>${key.split(/\s+/).map((each) => html`<kbd>${each}</kbd>`)}</dt><dd>${means}</dd></div>`)}</dl>
    <label class="switch"><input type="checkbox" checked=${on} onChange=${() => { setKeysOn(!on); set(!on); }} /><span>Enable single-key shortcuts</span></label></${Dialog}>`;
}

/** The broker puts commands in backticks. @param {string} text */
const withCode = (text) => text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

function Console() {
  const route = useRoute();
  const [over, setOver] = useState(/** @type {'palette' | 'help' | null} */ (null));
  const [look, setLook] = useState(theme());
  const { answer: broker, problem } = useAsk('/v1/broker', {}, { every_ms: 2000 });
  const at = route.steps[0] ?? 'topics';
  const title = [route.steps[1], NAV.find(([key]) => key === at)?.[1]].filter(Boolean).join(', ');
  useEffect(() => { document.title = title ? `${visible(title)} | oncelog` : 'oncelog'; }, [title]);
  useEffect(() => { document.querySelector('main')?.focus({ preventScroll: true }); scrollTo(0, 0); }, [route.steps.join('/')]);
  useEffect(() => {
    const press = (/** @type {KeyboardEvent} */ event) => { if ((event.ctrlKey || event.metaKey) && event.key.toLowerCase() === 'k') { event.preventDefault(); setOver('palette'); } };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
  useKeys({ 'g t': () => go(['topics']), 'g g': () => go(['groups']), 'g x': () => go(['transactions']), 'g c': () => go(['cluster']), '?': () => setOver('help') });
  if (problem?.status === 401) return html`<${SignIn} />`;
  setReadOnly(broker?.read_only ?? false);
  const held = broker?.counts.long_held_partitions ?? 0;
  return html`<a class="skip" href="#main" onClick=${(/** @type {Event} */ event) => { event.preventDefault(); document.querySelector('main')?.focus(); }}>Skip to content</a>
    <header class="top"><${Link} class="brand" to=${['topics']}>oncelog</${Link}>
      <nav aria-label="Pages">${NAV.map(([key, text]) => html`<${Link} to=${[key]} aria-current=${at === key ? 'page' : undefined}>${text}</${Link}>`)}</nav><span class="push"></span>
      ${broker?.read_only && html`<span class="dim only-wide">read only</span>`}
      ${problem ? html`<span class="bad-text">${problem.status === 503 ? 'not available' : 'no response'}</span>` : held > 0 && html`<${Link} class="held" to=${['transactions']}><span class="only-wide">${counted(held, 'partition holds', 'partitions hold')} readers back</span><span class="only-phone">${held} held back</span></${Link}>`}
      <button type="button" class="find" onClick=${() => setOver('palette')}>Go to <kbd>Ctrl K</kbd></button>
      <button type="button" class="quiet" aria-label="Theme: ${look === 'auto' ? 'system' : look}" title="Switch between the light, dark and system themes" onClick=${() => { show(THEMES[look]); setLook(THEMES[look]); }}>Theme<span class="only-wide">: ${look === 'auto' ? 'system' : look}</span></button>
      ${broker?.user && html`<${SignOut} user=${broker.user} />`}</header>
    <main id="main" tabindex="-1">${broker?.reasons.map((reason) => html`<${Notice} key=${reason} kind="bad"><p class="reason">${withCode(sentence(reason))}</p></${Notice}>`)}${page(route)}</main>
    ${over === 'palette' && html`<${Palette} onClose=${() => setOver(null)} />`}${over === 'help' && html`<${Help} onClose=${() => setOver(null)} />`}`;
}

show(theme());
render(html`<${Console} />`, document.querySelector('#console') ?? document.body);
