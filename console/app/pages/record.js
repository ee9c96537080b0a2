// Shows whether a consumer receives a record, and then its contents.
import { now, useAsk } from '../api.js';
import { html, useEffect, useRef } from '../html.js';
import { useKeys } from '../keys.js';
import { unless } from '../rights.js';
import { adjust, Link } from '../router.js';
import { standing } from '../rows.js';
import { Facts, Failed, Waiting } from '../ui/bits.js';
import { Bytes } from '../ui/bytes.js';
import { GroupLink, Owner, WholeLink } from '../ui/names.js';
import { Copy, Raw } from '../ui/text.js';
import { ago, count, counted, dated, iso, lasting, localTime, size, zone } from '../words.js';
import { ReadIn } from './past.js';

/** @import * as T from '../types.js' */

const at = (/** @type {T.Entry} */ item) => `${item.partition}.${item.offset}`;

/** The time in the zone of the table. @param {number} unix_ms */
const moment = (unix_ms) => (dated(unix_ms) ? `${localTime(unix_ms).replace('T', ' ')} ${zone(unix_ms)}` : String(unix_ms));

/** @typedef {{ onEdit: (copy: T.Entry) => void }} Copying */

/** @param {{ topic: T.Topic, wanted: string, older?: T.Entry, newer?: T.Entry } & Copying} props `wanted`: partition.offset */
export function Record({ topic, wanted, older, newer, onEdit }) {
  const panel = useRef(/** @type {HTMLElement | null} */ (null));
  const close = () => { adjust({ record: undefined }); /** @type {HTMLElement | null} */ (document.querySelector('.chosen [data-row]'))?.focus(); };
  useKeys({ Escape: close });
  useEffect(() => { panel.current?.scrollTo(0, 0); }, [wanted]);
  // When the panel covers the list, it takes the keyboard focus.
  useEffect(() => { if (matchMedia('(max-width: 1180px)').matches) panel.current?.focus(); }, []);
  const [partition, offset] = wanted.split('.');
  // Lists cut keys and values off, and the record need not be on the page at all.
  const asked = useAsk(`/v1/topics/${encodeURIComponent(topic.name)}/partitions/${partition}/records/${offset}`, {}, { every_ms: 2000 });
  const { answer: item, problem } = asked;
  return html`<aside class="drawer" ref=${panel} aria-label="Record ${wanted}" tabindex="-1">
    <header><div><h2 class="figure">${offset}</h2><p class="dim">partition ${partition} of <${Raw} text=${topic.name} cut=${40} /></p></div><span class="push"></span>
      <button type="button" class="quiet" disabled=${!newer} onClick=${() => newer && adjust({ record: at(newer) })}>Newer</button><button type="button" class="quiet" disabled=${!older} onClick=${() => older && adjust({ record: at(older) })}>Older</button>
      <button type="button" class="quiet" onClick=${close}>Close</button></header>
    ${problem?.status === 404 ? html`<p class="verdict">${problem.message}</p>` : html`<${Failed} ...${asked} />
      ${item?.kind === 'record' ? html`<${Contents} key=${wanted} ...${{ topic, item, onEdit }} />` : item ? html`<${Marker} item=${item} />` : !problem && html`<${Waiting} />`}`}</aside>`;
}

/** @param {{ item: T.Located & T.Marker }} props */
const Marker = ({ item: { outcome, transaction } }) => html`<p class="verdict"><strong>A transaction ended here.</strong> This offset holds a transaction marker, not a record.
  ${transaction && html` It is the ${outcome} of <${Owner} of=${transaction} />.`}</p>`;

/** Explains whether a consumer receives the record. @param {{ topic: T.Topic, item: T.Located }} props */
function Verdict({ topic, item }) {
  const { transaction: txn, bounds } = item;
  const id = txn && html`<${Owner} of=${txn} />`;
  const stands = standing(item, txn, bounds);
  const blocked = useAsk(stands === 'waits' ? '/v1/partitions/blocked' : null, {}, { every_ms: 1000 }).answer;
  const holder = blocked?.items.find((each) => each.topic === topic.name && each.partition === item.partition && each.last_stable_offset === bounds.last_stable_offset)?.holder;
  switch (stands) {
    case 'never': return html`<p class="verdict never"><strong>A read_committed consumer never gets this record.</strong> Its transaction, ${id}, was aborted.</p>`;
    case 'open': return html`<p class="verdict open"><strong>A read_committed consumer does not get this record yet.</strong> Its transaction, ${id}, has been open for ${lasting(now() - (txn?.began_unix_ms ?? now()))}.</p>`;
    case 'waits': return html`<p class="verdict open"><strong>A read_committed consumer does not get this record yet.</strong> ${txn ? 'It is committed, but waits' : 'It waits'} for ${holder ? html`<${Owner} of=${holder} />, open for ${lasting(now() - holder.started_unix_ms)}` : 'an older transaction that is still open'}.</p>`;
    default: return html`<p class="verdict seen"><strong>Every consumer gets this record.</strong> ${txn ? html`It was committed by ${id}.` : 'It was sent outside of a transaction.'}</p>`;
  }
}

/** Shows whether each group has consumed the record. @param {{ topic: T.Topic, item: T.Entry }} props */
function Readers({ topic, item }) {
  const { answer } = useAsk(`/v1/topics/${encodeURIComponent(topic.name)}/readers`, { partition: item.partition }, { every_ms: 2000 });
  if (!answer?.items.length) return null;
  return html`<section><header><h3>Groups</h3></header><${Facts} items=${answer.items.map(({ group_id: id, committed_offset: next }) => [
    html`<${GroupLink} id=${id} />`, next !== null && next > item.offset ? 'has read past this record' : html`<strong>has not passed it yet</strong>`,
    next === null ? 'the group has no committed offset in this partition' : next > item.offset ? null : `${counted(item.offset - next, 'offset')} before this record`,
  ])} /></section>`;
}

/** @param {{ item: T.Entry } & Copying} props */
function Actions({ item, onEdit }) {
  const { key, value, headers } = item;
  const cut = item.headers_cut || [key, value, ...headers.map((each) => each.value)].some((bytes) => bytes?.cut);
  const exact = key?.schema?.decoded ?? key;
  return html`<footer><button type="button" ...${unless(cut && 'The record is too large to send from the console')} onClick=${() => onEdit(item)}>Edit a copy</button>
    ${exact?.text && exact.size <= 1024 && html`<button type="button" onClick=${() => adjust({ key: exact.text })}>Find this key</button>`}<span class="push"></span><${Copy} text=${location.href} label="Copy link" /></footer>`;
}

/** @param {{ topic: T.Topic, item: T.Located & T.Entry } & Copying} props */
function Contents({ topic, item, onEdit }) {
  const txn = item.transaction;
  const raw = (/** @type {string} */ part) => `v1/topics/${encodeURIComponent(topic.name)}/partitions/${item.partition}/records/${item.offset}/${part}`;
  return html`<${Verdict} ...${{ topic, item }} />
    ${txn?.state !== 'aborted' && html`<p class="follow"><${Link} to=${['trace', `${topic.name}:${item.partition}:${item.offset}`]}>Trace its way through all services</${Link}></p>`}
    <${Bytes} what="Value" value=${item.value} download=${raw('value')} />
    <${Bytes} what="Key" value=${item.key} download=${raw('key')} />
    <section><header><h3>Headers</h3><span class="dim">${item.headers_cut ? `the first ${item.headers.length}` : item.headers.length || 'none'}</span></header>
      ${item.headers.length > 0 && html`<table class="headers"><caption class="aside">Headers</caption><tbody>${item.headers.map((each) => html`<tr><th scope="row"><${Raw} text=${each.name} /></th><td>${each.value === null ? html`<span class="tag">null</span>` : each.value.size === 0 ? html`<span class="tag">empty</span>` : each.value.text === undefined ? html`<span class="tag">${each.value.size} B binary</span>` : html`<${Raw} text=${each.value.text} />`}</td></tr>`)}</tbody></table>`}</section>
    <${Readers} ...${{ topic, item }} /><${ReadIn} topic=${topic.name} partition=${item.partition} offset=${item.offset} isAborted=${txn?.state === 'aborted'} />
    <section><header><h3>Details</h3></header><${Facts} items=${[
      ['Time', html`<span class="figure">${moment(item.timestamp_unix_ms)}</span>`, `${dated(item.timestamp_unix_ms) ? `${iso(item.timestamp_unix_ms)}, ${ago(now() - item.timestamp_unix_ms)}` : 'no time'}, set by the ${item.timestamp_type === 'create' ? 'producer' : 'broker'}`],
      ['Size', size(item.size_bytes), item.compression === 'none' ? 'not compressed' : `in a batch compressed with ${item.compression}`],
      item.producer && ['Producer', html`<span class="figure">${item.producer.producer_id}</span>`, `epoch ${item.producer.producer_epoch}, sequence ${count(item.producer.sequence)}`],
      txn && ['Transaction', html`<${Owner} of=${txn} />`, `${txn.state}, ${txn.records_exact ? '' : 'at least '}${counted(txn.records, 'record')} in this partition from offset ${txn.first_offset}`],
      txn && ['All partitions', html`<${WholeLink} topic=${topic.name} partition=${item.partition} offset=${item.offset}>Everything that this transaction read and wrote</${WholeLink}>`],
    ]} /></section>
    <${Actions} ...${{ item, onEdit }} />`;
}
