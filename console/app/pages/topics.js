// Lists the topics with their contents, their latest write and whether consumers are blocked.
import { change, now, useAsk, useAttempt, useList } from '../api.js';
import { html, useState } from '../html.js';
import { focusOn, step, useKeys } from '../keys.js';
import { may, unless } from '../rights.js';
import { adjust, go, Link } from '../router.js';
import { Choice, Empty, Failed, Filter, Refused, Shortened, Waiting } from '../ui/bits.js';
import { Dialog } from '../ui/dialog.js';
import { Command } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { ago, count, counted, isLong, keeping, kept, lasting, size } from '../words.js';

/** @import * as T from '../types.js' */

const HIDDEN = html`<span class="dim" title="You do not have permission to see this value">not shown</span>`;

/** Offsets are known at once, records only when they have been counted. @param {{ topic: T.Topic }} props */
const Records = ({ topic }) => (topic.offsets === null ? html`<span class="dim">unknown</span>` : topic.records === null ? html`<span title="The records are not counted yet. This is the number of offsets, which includes aborted records and markers">up to ${count(topic.offsets)}</span>` : count(topic.records));

/** @param {{ of: T.Compaction | null }} props */
const Cleaning = ({ of }) => (of?.state === 'failed' ? html` <span class="bad-text">(compaction fails)</span>` : !!of?.partitions_left && html` <span class="dim">(${size(of.dirty_bytes)} to compact)</span>`);

/** @type {T.Column<T.Topic>[]} */
const COLUMNS = [
  { head: 'Topic', by: (topic) => topic.name, wide: true, cell: (topic) => html`<${Link} data-row class="name" title=${topic.name} to=${['topics', topic.name]}>${topic.name}</${Link}>` },
  { head: 'Records', number: true, by: (topic) => topic.records ?? topic.offsets, cell: (topic) => html`<${Records} topic=${topic} />`, hint: 'Committed and open records. Aborted ones and transaction markers are not counted.' },
  { head: 'Aborted', number: true, rank: 2, by: (topic) => topic.aborted_records, cell: (topic) => (topic.aborted_records ? count(topic.aborted_records) : html`<span class="dim">${topic.aborted_records ?? html`<span title="A large topic is counted when its page is opened">unknown</span>`}</span>`) },
  { head: 'Partitions', number: true, rank: 2, by: (topic) => topic.partitions, cell: (topic) => count(topic.partitions) },
  { head: 'Size', number: true, rank: 2, by: (topic) => topic.size_bytes, cell: (topic) => (topic.size_bytes === null ? HIDDEN : size(topic.size_bytes)) },
  { head: 'Retention', rank: 3, by: kept, cell: (topic) => (may(topic, 'DescribeConfigs') ? html`${keeping(topic).replace(/^kept (for )?/, '')}<${Cleaning} of=${topic.compaction} />` : HIDDEN) },
  { head: 'Groups', number: true, rank: 3, by: (topic) => topic.groups, cell: (topic) => count(topic.groups) },
  { head: 'Newest', number: true, by: (topic) => topic.newest_unix_ms, cell: (topic) => (topic.newest_unix_ms ? ago(now() - topic.newest_unix_ms) : html`<span class="dim">${topic.offsets === 0 ? 'none' : 'unknown'}</span>`) },
  { head: 'Readers held back', rank: 2, by: (topic) => topic.held?.held_ms ?? 0, cell: (topic) => topic.held && isLong(topic.held.held_ms) && html`<span class="open-text">${counted(topic.held.records, 'record')}, ${lasting(topic.held.held_ms)}</span>` },
];

/** @param {{ query: T.Given }} props */
export function Topics({ query }) {
  const { answer, items: found, problem, since_ms, again } = useList('/v1/topics', (/** @type {T.Topic} */ topic) => topic.name, { filter: query.filter, every_ms: 2000 });
  const internal = answer?.items.filter((topic) => topic.internal).length ?? 0;
  const showsInternal = !!query.internal || !!query.filter?.startsWith('_');
  const items = found.filter((topic) => showsInternal || !topic.internal);
  const total = (answer?.total ?? 0) - (showsInternal ? 0 : internal);
  const [making, make] = useState(false);
  const broker = useAsk('/v1/broker').answer;
  const creating = unless(broker?.may_create_topics === false && 'You need the Create permission');
  useKeys({ j: () => step(1), k: () => step(-1), '/': () => focusOn('#filter'), c: () => make(!creating.disabled) });
  return html`<header class="head"><h1>Topics</h1>${answer && html`<p class="dim">${query.filter ? `${count(items.length)} of ${count(total)}` : count(total)}</p>`}<span class="push"></span>
      ${internal > 0 && html`<label class="switch"><input type="checkbox" checked=${!!query.internal} onChange=${() => adjust({ internal: query.internal ? undefined : '1' })} /><span>Internal topics</span></label>`}
      <${Filter} what="topics" value=${query.filter} />
      <${Link} to=${['search']}>Search records</${Link}>
      <button type="button" class="main" ...${creating} onClick=${() => make(true)}>New topic</button></header>
    <${Failed} ...${{ problem, since_ms, again }} />
    ${!answer && !problem && html`<${Waiting} />`}
    ${answer && (total === 0 && broker?.denied?.length ? html`<${Empty} title="No topics that you may see"><p>A topic is listed if you have the Describe permission on it.</p></${Empty}>`
      : total === 0 ? html`<${Empty} title="No topics yet"><p>A topic is created when a client first writes to it, or when you press <kbd>c</kbd>. For example data, run:</p><${Command} before="oncelog demo --bootstrap" /></${Empty}>`
      : items.length === 0 ? html`<${Empty} title="No topic matches the filter"><p><button type="button" onClick=${() => adjust({ filter: undefined })}>Clear the filter</button></p></${Empty}>`
        : html`<${Table} caption="Topics" columns=${COLUMNS} items=${items} keyOf="name" />`)}
    <${Shortened} page=${answer} filtered />
    ${making && html`<${NewTopic} onClose=${() => make(false)} />`}`;
}

const POLICIES = [['delete', 'Deleted by age'], ['compact', 'Compacted', 'The latest record of each key is kept'], ['compact,delete', 'Both']];

/** @param {{ onClose: () => void }} props */
function NewTopic({ onClose }) {
  const [draft, set] = useState({ name: '', partitions: 1, retention: '', policy: '', letters: false });
  const prefix = useAsk('/v1/broker').answer?.dead_letter_prefix ?? '';
  const forLetters = draft.name !== '' && draft.name.startsWith(prefix);
  const wrong = draft.name !== '' && !/^[a-zA-Z0-9._-]{1,249}$/.test(draft.name) ? 'Use up to 249 letters, digits, dots, dashes and underscores.' : null;
  const edit = (/** @type {string} */ field) => (/** @type {T.Typed} */ event) => set({ ...draft, [field]: event.target.value });
  const { problem, attempt } = useAttempt();
  const make = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const settings = { 'cleanup.policy': draft.policy, 'retention.ms': draft.policy === 'compact' ? '' : draft.retention, 'errors.deadletterqueue.group.enable': forLetters && draft.letters ? 'true' : '' };
    if (await attempt(() => change('POST', '/v1/topics', { name: draft.name, partitions: Number(draft.partitions), settings }))) { onClose(); go(['topics'], { filter: draft.name }); }
  };
  return html`<${Dialog} title="New topic" onClose=${onClose}><form onSubmit=${make}>
    <label class="field"><span>Name</span><input value=${draft.name} onInput=${edit('name')} aria-invalid=${!!wrong} autocomplete="off" spellcheck="false" autofocus />${wrong && html`<small class="bad-text" role="alert">${wrong}</small>`}</label>
    <label class="field"><span>Partitions <small>can be increased later, but not reduced</small></span><input type="number" required min="1" max="10000" value=${draft.partitions} onInput=${edit('partitions')} /></label>
    <div class="field"><span>Old records are <small>none chosen: the broker's default</small></span><${Choice} label="Old records are" name="policy" value=${draft.policy} options=${POLICIES} onChange=${(/** @type {string} */ policy) => set({ ...draft, policy })} /></div>
    ${draft.policy !== 'compact' && html`<label class="field"><span>Keep records for <small>7d, 12h, forever; empty: the broker's default</small></span><input pattern=".*[^\\d\\s].*" title="Add a unit, as in 30d" value=${draft.retention} onInput=${edit('retention')} /></label>`}
    ${forLetters && html`<label class="switch"><input type="checkbox" checked=${draft.letters} onChange=${() => set({ ...draft, letters: !draft.letters })} /><span>Use as a dead-letter topic for share groups</span></label>`}
    <${Refused} problem=${problem} />
    <footer><button type="button" onClick=${onClose}>Cancel</button><button class="main" disabled=${!draft.name || !!wrong}>Create topic</button></footer></form></${Dialog}>`;
}
