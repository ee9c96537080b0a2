// A topic's settings in words, with Kafka's name beside them.
import { change } from '../api.js';
import { html, useState } from '../html.js';
import { may, needs } from '../rights.js';
import { go } from '../router.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { counted, period, recordsOf, size } from '../words.js';

/** @import * as T from '../types.js' */

/** @typedef {[what: string, words: (value: string) => string, examples: string | null]} Word */
/** Each setting's label, its value in words, and example inputs if it can be changed. @type {Record<string, Word>} */
const WORDS = {
  'retention.ms': ['Keeps records for', (value) => period(Number(value)), '7d, 12h, forever'],
  'retention.bytes': ['Keeps per partition', (value) => (Number(value) < 0 ? 'any amount' : `the newest ${size(Number(value))}`), '1GiB, any'],
  'cleanup.policy': ['Old records are', (value) => [value.includes('compact') && 'replaced by newer ones with the same key', value.includes('delete') && 'deleted'].filter(Boolean).join(', and ') || 'kept', null],
  'segment.bytes': ['Deletes in steps of', (value) => `${size(Number(value))} (a segment file)`, '512MiB'],
  'max.message.bytes': ['Largest batch accepted', (value) => size(Number(value)), '1MiB'],
  'message.timestamp.type': ['Time of a record is set by', (value) => (value === 'CreateTime' ? 'its producer' : 'the broker'), null],
  'min.insync.replicas': ['Copies that must confirm', (value) => `${value} (there is one node)`, null],
  'compression.type': ['Compression', (value) => (value === 'producer' ? 'as the producer sent it' : value), null],
};

/** @param {{ topic: T.Topic }} props */
export function Settings({ topic }) {
  const [asked, setAsked] = useState(/** @type {T.Setting | 'purge' | 'delete' | null} */ (null));
  const path = `/v1/topics/${encodeURIComponent(topic.name)}`;
  /** @returns {Word} */
  const word = (/** @type {T.Setting} */ each) => WORDS[each.name] ?? [each.name, (value) => value, null];
  /** @type {T.Column<T.Setting>[]} */
  const columns = [
    { head: 'Setting', cell: (each) => word(each)[0], wide: true }, { head: 'In force', cell: (each) => html`<strong>${word(each)[1](each.value)}</strong>` },
    { head: 'Set by', cell: (each) => (each.source === 'topic' ? 'this topic' : html`<span class="dim">the broker's default</span>`), rank: 2 },
    { head: 'Kafka name', cell: (each) => html`<code>${each.name}=${each.value}</code>`, rank: 2 },
    { head: 'Act', act: true, cell: (each) => (word(each)[2] ? html`<button type="button" class="quiet" ...${needs(topic, 'AlterConfigs')} onClick=${() => setAsked(each)}>Change</button>` : '') },
  ];
  return html`${may(topic, 'DescribeConfigs') ? html`<${Table} stack caption="Settings of ${topic.name}" columns=${columns} items=${topic.settings} keyOf="name" />` : html`<p class="scan">Its settings need the right DescribeConfigs.</p>`}
    <section class="block"><h2>Remove</h2>
      <div class="deed"><div><strong>Purge records</strong><p class="dim">All records go. The topic, its settings and its offsets stay: the next record gets the next offset, and groups go on.</p></div><button type="button" ...${needs(topic, 'Delete')} onClick=${() => setAsked('purge')}>Purge records…</button></div>
      <div class="deed"><div><strong>Delete topic</strong><p class="dim">The topic goes with its records, its settings and what groups have committed for it.</p></div><button type="button" class="danger" ...${needs(topic, 'Delete')} onClick=${() => setAsked('delete')}>Delete topic…</button></div></section>
    ${asked === 'purge' && html`<${Confirm} title="Purge ${topic.name}?" action="Purge records" type=${topic.name.length > 40 ? 'purge' : topic.name} onClose=${() => setAsked(null)} onDo=${() => change('POST', `${path}/purge`)}><p>In ${counted(topic.partitions, 'partition')}, ${recordsOf(topic)} will be gone for every consumer. This cannot be taken back.</p></${Confirm}>`}
    ${asked === 'delete' && html`<${Confirm} title="Delete this topic?" action="Delete topic" type=${topic.name.length > 40 ? 'delete' : topic.name} onClose=${() => setAsked(null)} onDo=${async () => { await change('DELETE', path); go(['topics']); }}><p class="wrap">${topic.name}, ${recordsOf(topic)} and what ${counted(topic.groups, 'group')} committed will be gone. This cannot be taken back.</p></${Confirm}>`}
    ${asked && typeof asked === 'object' && html`<${Change} setting=${asked} word=${word(asked)} path=${path} onClose=${() => setAsked(null)} />`}`;
}

/** @param {{ setting: T.Setting, word: Word, path: string, onClose: () => void }} props */
function Change({ setting, word, path, onClose }) {
  const [value, set] = useState(setting.value);
  return html`<${Confirm} title=${word[0]} action="Save" danger=${false} onClose=${onClose} onDo=${() => change('PATCH', `${path}/settings`, { [setting.name]: value })}>
    <label class="field"><span>${setting.name} <small>such as ${word[2]}; empty: the broker's default</small></span><input value=${value} onInput=${(/** @type {T.Typed} */ event) => set(event.target.value)} /></label></${Confirm}>`;
}
