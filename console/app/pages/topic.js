// One topic: its records first, then partitions, groups and settings.
import { change, MOST_ITEMS, now, useAsk, useTick } from '../api.js';
import { html, useState } from '../html.js';
import { useKeys } from '../keys.js';
import { PAGE } from '../reading.js';
import { may, needs, thatYouMaySee } from '../rights.js';
import { Link } from '../router.js';
import { Empty, Failed, lagCell, Shortened, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { GroupLink, WaitedFor } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { ago, count, counted, countOrUnknown, GROUP_TYPES, isLong, keeping, recordsOf, size } from '../words.js';
import { Writers } from './clients.js';
import { Missing } from './missing.js';
import { Messages } from './messages.js';
import { Produce } from './produce.js';
import { Settings } from './settings.js';

/** @import * as T from '../types.js' */

/** How many blocked partitions are described individually. */
const MOST_HELD = 3;
/** The broker lists no more consumers of aborted records. */
const MOST_ABORTED_READERS = 10;
const TABS = [['', 'Records'], ['partitions', 'Partitions'], ['groups', 'Groups'], ['settings', 'Settings']];

/** @param {{ name: string, tab?: string, query: T.Given }} props */
export function Topic({ name, tab = '', query }) {
  const path = /** @type {const} */ (`/v1/topics/${encodeURIComponent(name)}`);
  const { answer: topic, problem, since_ms, again } = useAsk(path, {}, { every_ms: 2000 });
  const [dock, setDock] = useState(/** @type {{ copy: T.Entry | null } | null} */ (null));
  const [round, setRound] = useState(0);
  useKeys({ m: () => { if (!needs(topic, 'Write').disabled) setDock({ copy: null }); } });
  if (problem?.status === 404) return html`<${Missing} what="topic" name=${name} />`;
  if (!TABS.some(([key]) => key === tab)) return html`<${Missing} />`;
  const sent = () => setRound((old) => old + 1);
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['topics']}>Topics</${Link}></nav><h1 class="long" title=${name}><${Raw} text=${name} /></h1>
      ${topic && html`<p class="dim facts-line">${counted(topic.partitions, 'partition')}, ${recordsOf(topic)}${topic.aborted_records ? ` and ${count(topic.aborted_records)} aborted` : ''}${topic.size_bytes !== null && `, ${size(topic.size_bytes)}`}${may(topic, 'DescribeConfigs') && `, ${keeping(topic)}`}</p>`}
      <span class="push"></span><button type="button" class="main" disabled=${problem?.status === 403} ...${needs(topic, 'Write')} onClick=${() => setDock({ copy: null })}>Send a record</button></header>
    <${Writers} name=${name} />
    <${Failed} ...${{ problem, since_ms, again }} />
    ${topic?.held && html`<${Held} name=${name} />`}
    ${topic?.aborted_readers && html`<${AbortedReaders} name=${name} readers=${topic.aborted_readers} />`}
    <nav class="tabs" aria-label="Parts of the topic">${TABS.map(([key, text]) => html`<${Link} to=${['topics', name, key].filter(Boolean)} aria-current=${tab === key ? 'page' : undefined}>${text}</${Link}>`)}</nav>
    ${!topic && !problem && html`<${Waiting} />`}
    ${tab === '' && !may(topic, 'Read') && html`<${Empty} title="You may not read this topic"><p>To see its records, you need the Read permission.</p></${Empty}>`}
    ${topic && tab === '' && may(topic, 'Read') && html`<${Messages} round=${round} topic=${topic} query=${query} lost=${problem !== null} onEdit=${(/** @type {T.Entry} */ copy) => setDock({ copy })} />`}
    ${topic && tab === 'partitions' && html`<${Partitions} topic=${topic} />`}
    ${topic && tab === 'groups' && html`<${Readers} topic=${topic} />`}
    ${topic && tab === 'settings' && html`<${Settings} topic=${topic} />`}
    ${dock && topic && html`<${Produce} key=${dock} topic=${topic} copy=${dock.copy} onSent=${sent} onClose=${() => setDock(null)} />`}`;
}

/** Names the transaction that blocks consumers in each partition. @param {{ name: string }} props */
function Held({ name }) {
  const { answer } = useAsk('/v1/partitions/blocked', {}, { every_ms: 1000 });
  useTick(1000);
  const held = answer?.items.filter((each) => each.topic === name && isLong(each.held_ms)) ?? [];
  // The link leads to the line of the last stable offset, which may be further back than the newest page.
  const line = (/** @type {T.Blocked} */ each) => ({ partition: each.partition, at: 'stable', from: each.held_records > PAGE / 2 ? `offset:${Math.max(0, each.last_stable_offset - 10)}` : undefined });
  return html`${held.slice(0, MOST_HELD).map((each) => html`<div class="notice open" key=${each.partition}><p>
    Partition ${each.partition} holds read_committed consumers back: <${Link} to=${['topics', name]} query=${line(each)}>${counted(each.held_records, 'offset waits', 'offsets wait')}</${Link}> for <${WaitedFor} holder=${each.holder} /></p></div>`)}
    ${held.length > MOST_HELD && html`<div class="notice open"><p><${Link} to=${['transactions']}>${counted(held.length - MOST_HELD, 'more partition holds', 'more partitions hold')} consumers back.</${Link}></p></div>`}`;
}

/** Names the consumers that were sent aborted records. @param {{ name: string, readers: T.AbortedReader[] }} props */
const AbortedReaders = ({ name, readers }) => html`<div class="notice open"><div>
  ${readers.map((each) => html`<p>${each.address === null ? 'A consumer that you may not see' : html`Client <${Raw} text=${each.client_id ?? ''} cut=${60} /> at <span class="figure">${each.address}</span>`} has read ${counted(each.records, 'aborted record')}, the last ${ago(now() - each.last_unix_ms)}.</p>`)}
  ${readers.length >= MOST_ABORTED_READERS && html`<p>These are only the latest ${MOST_ABORTED_READERS}.</p>`}
  <p>Set <code>isolation.level=read_committed</code> in the consumer, or in <${Link} to=${['topics', name, 'settings']}>this topic's settings</${Link}> for all consumers.</p></div></div>`;

/** @param {{ topic: T.Topic }} props */
function Partitions({ topic }) {
  // The id of the topic for which the dialog was opened.
  const [adding, add] = useState('');
  const [more, setMore] = useState('');
  const { answer, problem, again } = useAsk(`/v1/topics/${encodeURIComponent(topic.name)}/records`, { limit: 0 }, { every_ms: 2000 });
  if (!answer) return problem ? html`<${Failed} problem=${problem} again=${again} />` : html`<${Waiting} />`;
  /** @type {T.Column<T.Bounds>[]} */
  const columns = [
    { head: 'Partition', number: true, cell: (each) => html`<${Link} data-row to=${['topics', topic.name]} query=${{ partition: each.partition }}>${each.partition}</${Link}>` },
    { head: 'First offset', number: true, rank: 2, cell: (each) => each.log_start },
    { head: 'Last stable offset', number: true, cell: (each) => each.last_stable_offset, hint: 'A read_committed consumer reads up to this offset' },
    { head: 'High watermark', number: true, cell: (each) => each.high_watermark, hint: 'The end of the log' },
    { head: 'Held back', wide: true, cell: (each) => (each.high_watermark > each.last_stable_offset ? html`<span class=${isLong(topic.held?.held_ms) ? 'open-text' : 'dim'}>${counted(each.high_watermark - each.last_stable_offset, 'offset')}</span>` : html`<span class="dim">nothing</span>`) },
  ];
  return html`<${Table} stack caption="Partitions of ${topic.name}" columns=${columns} items=${answer.partitions} keyOf="partition" />
    <section class="block"><div class="deed"><div><strong>Add partitions</strong><p class="dim">Partitions can be added but never removed. The partition of a key depends on the partition count, so new records of a key may go to another partition than its old records, and be read out of order.</p></div><button type="button" ...${needs(topic, 'Alter')} onClick=${() => { setMore(String(topic.partitions + 1)); add(topic.id); }}>Add partitions…</button></div></section>
    ${adding && html`<${Confirm} title="Add partitions" action="Add partitions" danger=${false} onClose=${() => add('')} onDo=${() => change('POST', `/v1/topics/${encodeURIComponent(topic.name)}/partitions`, { count: Number(more), topic_id: adding })}>
      <label class="field"><span>Partitions <small>${topic.partitions} now</small></span><input type="number" required min=${topic.partitions + 1} max="10000" value=${more} onInput=${(/** @type {T.Typed} */ event) => setMore(event.target.value)} /></label></${Confirm}>`}`;
}

/** @param {{ topic: T.Topic }} props */
function Readers({ topic }) {
  const { answer, problem, again } = useAsk('/v1/groups', { limit: MOST_ITEMS }, { every_ms: 5000 });
  const broker = useAsk('/v1/broker').answer;
  if (!answer) return problem ? html`<${Failed} problem=${problem} again=${again} />` : html`<${Waiting} />`;
  const groups = answer.items.filter((group) => group.topics.includes(topic.name));
  if (groups.length === 0 && answer.total === answer.items.length) return html`<${Empty} title="No group${thatYouMaySee(broker)} reads this topic"><p>A group appears here when it has committed an offset. A consumer that never commits cannot be seen.</p></${Empty}>`;
  /** @type {T.Column<T.Group>[]} */
  const columns = [
    { head: 'Group', wide: true, cell: (group) => html`<${GroupLink} data-row id=${group.group_id} />` },
    { head: 'Type', rank: 2, cell: (group) => GROUP_TYPES[group.group_type][0] },
    { head: 'Members', number: true, cell: (group) => count(group.members) }, { head: 'Lag', number: true, cell: lagCell }, { head: 'Lag to end', number: true, cell: (group) => countOrUnknown(group.lag_high_watermark) },
  ];
  return html`<${Table} caption="Groups that read ${topic.name}" columns=${columns} items=${groups} keyOf="group_id" /><${Shortened} page=${answer} />`;
}
