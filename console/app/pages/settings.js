// A topic's settings in words, with Kafka's name beside them.
import { change, now, useAsk, useDryRun } from '../api.js';
import { html, useMemo, useState } from '../html.js';
import { may, needs } from '../rights.js';
import { go } from '../router.js';
import { Facts } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { ago, counted, period, recordsOf, settingOf, size } from '../words.js';

/** @import * as T from '../types.js' */

/** @typedef {[what: string, words: (value: string) => string, examples: string | null]} Word */
/** Each setting's label, its value in words, and example inputs if it can be changed. @type {Record<string, Word>} */
const WORDS = {
  'retention.ms': ['Keeps records for', (value) => period(Number(value)), '7d, 12h, forever'],
  'retention.bytes': ['Keeps per partition', (value) => (Number(value) < 0 ? 'any amount' : `the newest ${size(Number(value))}`), '1GiB, any'],
  'cleanup.policy': ['Old records are', (value) => [value.includes('compact') && 'replaced by newer ones with the same key', value.includes('delete') && 'deleted'].filter(Boolean).join(', and ') || 'kept', 'delete, compact, or compact,delete'],
  'segment.bytes': ['Size of a segment file', (value) => size(Number(value)), '512MiB'],
  'max.message.bytes': ['Largest batch accepted', (value) => size(Number(value)), '1MiB'],
  'message.timestamp.type': ['Time of a record is set by', (value) => (value === 'CreateTime' ? 'its producer' : 'the broker'), null],
  'min.insync.replicas': ['Copies that must confirm', (value) => `${value} (there are no replicas)`, null],
  'compression.type': ['Compression', (value) => (value === 'producer' ? 'as the producer sent it' : value), null],
  'isolation.level': ['Aborted and open records are', (value) => (value === 'read_committed' ? 'hidden from every consumer' : 'sent unless a consumer asks for read_committed'), 'read_committed, read_uncommitted'],
  'errors.deadletterqueue.group.enable': ['Accepts dead-letter records', (value) => (value.toLowerCase() === 'true' ? 'yes' : 'no'), 'true, false'],
};
const ANOTHER = { name: '', value: '', source: '' };

/** @type {Record<T.Compaction['state'], (each: T.Compaction) => T.Content>} */
const CLEANING = {
  unchecked: () => 'The log cleaner has not checked this topic yet.',
  waiting: ({ dirty_bytes: dirty }) => (dirty > 0 ? 'Waiting for enough new records to compact.' : 'Up to date.'),
  due: ({ partitions_left: left }) => `Due in ${counted(left, 'partition')}.`,
  running: ({ partitions_left: left, read_bytes: read }) => `Running: this pass has read ${size(read)}. ${counted(left, 'partition')} to go.`,
  failed: () => html`<span class="bad-text">Compaction failed and will be retried. The broker's log says why.</span>`,
};

/** @param {{ of: T.Compaction }} props */
const Compaction = ({ of }) => html`<section class="block"><h2>Compaction</h2><${Facts} items=${[
  ['State', CLEANING[of.state](of)], of.state !== 'unchecked' && ['Not compacted yet', size(of.dirty_bytes), 'Excludes the active segment of each partition, which is compacted only after it is closed.'],
  ['Last pass', of.last_pass_unix_ms ? `${ago(now() - of.last_pass_unix_ms)}, and freed ${size(of.freed_bytes)}` : 'None since the broker started.'],
]} /></section>`;

/** @param {{ topic: T.Topic }} props */
export function Settings({ topic }) {
  const [asked, setAsked] = useState(/** @type {T.Setting | 'purge' | 'delete' | null} */ (null));
  // A dialog stays with the topic for which it was opened, even if another gets its name.
  const seen = useMemo(() => ({ topic_id: topic.id }), [asked]);
  const path = `/v1/topics/${encodeURIComponent(topic.name)}`;
  /** @returns {Word} */
  const word = (/** @type {T.Setting} */ each) => WORDS[each.name] ?? [each.name, (value) => value, ''];
  const broker = useAsk('/v1/broker').answer;
  const isIdle = (/** @type {T.Setting} */ each) => each.name.startsWith('retention.') && !settingOf(topic, 'cleanup.policy')?.includes('delete');
  /** @type {T.Column<T.Setting>[]} */
  const columns = [
    { head: 'Setting', cell: (each) => word(each)[0], wide: true }, { head: 'Current value', cell: (each) => (isIdle(each) ? html`<span class="dim">no effect unless cleanup.policy has delete</span>` : html`<strong>${word(each)[1](each.value)}</strong>`) },
    { head: 'Set by', cell: (each) => (each.source === 'topic' ? 'this topic' : html`<span class="dim">the broker's default</span>`), rank: 2 },
    { head: 'Kafka name', cell: (each) => html`<code>${each.name}=${each.value}</code>`, rank: 2 },
    { head: 'Actions', act: true, cell: (each) => (word(each)[2] !== null && !isIdle(each) ? html`<button type="button" class="quiet" ...${needs(topic, 'AlterConfigs')} onClick=${() => setAsked(each)}>Change</button>` : '') },
  ];
  return html`${may(topic, 'DescribeConfigs') ? html`<${Table} stack caption="Settings of ${topic.name}" columns=${columns} items=${topic.settings} keyOf="name" />
      <p><button type="button" ...${needs(topic, 'AlterConfigs')} onClick=${() => setAsked(ANOTHER)}>Add a setting…</button></p>` : html`<p class="scan">To see the settings, you need the DescribeConfigs permission.</p>`}
    ${topic.compaction && html`<${Compaction} of=${topic.compaction} />`}
    <section class="block"><h2>Remove</h2>
      ${topic.may_purge && html`<div class="deed"><div><strong>Purge records</strong><p class="dim">Deletes all records, but keeps the topic and its settings. Offsets continue where they were, so consumer groups need no reset.</p></div><button type="button" ...${needs(topic, 'Delete')} onClick=${() => setAsked('purge')}>Purge records…</button></div>`}
      <div class="deed"><div><strong>Delete topic</strong><p class="dim">Deletes the topic with its records, its settings and the offsets that groups have committed for it.</p></div><button type="button" class="danger" ...${needs(topic, 'Delete', broker?.may_delete_topics === false && 'topics.allow_delete is false')} onClick=${() => setAsked('delete')}>Delete topic…</button></div></section>
    ${asked === 'purge' && html`<${Confirm} title="Purge ${topic.name}?" action="Purge records" type=${topic.name.length > 40 ? 'purge' : topic.name} onClose=${() => setAsked(null)} onDo=${() => change('POST', `${path}/purge`, seen)}><p>In ${counted(topic.partitions, 'partition')}, ${recordsOf(topic)} will be deleted. This cannot be undone.</p></${Confirm}>`}
    ${asked === 'delete' && html`<${Confirm} title="Delete this topic?" action="Delete topic" type=${topic.name.length > 40 ? 'delete' : topic.name} onClose=${() => setAsked(null)} onDo=${async () => { await change('DELETE', path, seen); go(['topics']); }}><p class="wrap">${topic.name}, ${recordsOf(topic)} and the committed offsets of ${counted(topic.groups, 'group')} will be deleted. This cannot be undone.</p></${Confirm}>`}
    ${asked && typeof asked === 'object' && html`<${Change} setting=${asked} title=${word(asked)[0]} hint=${word(asked)[2] && `such as ${word(asked)[2]}`} path=${path} seen=${seen} onClose=${() => setAsked(null)} />`}`;
}

/** A time as it can be typed, such as 7d. @param {T.Setting} setting */
function typed({ name, value }) {
  if (name === 'retention.bytes' && Number(value) > 0) return `${value}B`;
  if (name !== 'retention.ms') return value;
  return period(Number(value)).replace(/ (ms|[dhms]).*/, '$1').replaceAll(',', '');
}

/**
 * Changes one setting of a topic or group. If the setting has no name, it asks for that too.
 * @param {{ setting: T.Setting, title: string, hint?: string, path: string, seen?: object, onWarning?: (warning: string | null) => void, onClose: () => void }} props `seen`: names a topic, whose change the broker previews
 */
export function Change({ setting, title, hint, path, seen, onWarning, onClose }) {
  const [name, setName] = useState(setting.name);
  const [value, set] = useState(typed(setting));
  const [failures, fail] = useState(0);
  const key = name.trim();
  const settings = { [key]: value };
  const { answer: preview } = useDryRun(`${path}/settings`, seen && key && value !== typed(setting) ? { ...seen, settings } : null, [key, value, failures]);
  const stored = preview?.settings[key];
  const deletes = !!preview?.deletes_records;
  const save = () => (seen ? change('POST', `${path}/settings`, { ...seen, settings, dry_run: false, may_delete: deletes }) : change('PATCH', `${path}/settings`, settings))
    .then((saved) => onWarning?.(saved.warning), (refused) => { fail(failures + 1); throw refused; });
  return html`<${Confirm} title=${title || 'Another setting'} action="Save" danger=${deletes} type=${deletes ? 'delete' : undefined} onClose=${onClose} onDo=${save}>
    ${setting.description && html`<p>${setting.description}</p>`}
    ${!setting.name && html`<label class="field"><span>Kafka's name <small>such as min.compaction.lag.ms</small></span><input required value=${name} onInput=${(/** @type {T.Typed} */ event) => setName(event.target.value)} autocomplete="off" spellcheck="false" /></label>`}
    <label class="field"><span>${setting.name && setting.name !== title ? setting.name : 'Value'} <small>${hint && `${hint}; `}empty: the broker's default</small></span><input value=${value} onInput=${(/** @type {T.Typed} */ event) => set(event.target.value)} /></label>
    ${stored && WORDS[key] && html`<p role="status">${WORDS[key][0]} <strong>${WORDS[key][1](stored)}</strong>.</p>`}
    ${deletes && html`<p class="bad-text"><strong>This change deletes records that the topic has now.</strong> That cannot be undone.</p>`}</${Confirm}>`;
}
