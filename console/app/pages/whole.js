// One transaction: the input that it read, its records in all partitions, and the offsets that it committed.
import { now, useAsk } from '../api.js';
import { html, useState } from '../html.js';
import { useLog } from '../reading.js';
import { Link } from '../router.js';
import { Empty, Failed, Notice, Waiting } from '../ui/bits.js';
import { Short } from '../ui/bytes.js';
import { GroupLink, Owner, RunLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { clock, counted, lasting, place, span } from '../words.js';
import { ABORTED_BY } from './past.js';

/** @import * as T from '../types.js' */

/** The records of this many partitions are read at once. */
const OPEN_AT_FIRST = 4;
/** Of an input whose start is not known, the last so many offsets are shown. */
const LAST_OFFSETS = 20;
/** @type {Record<T.Whole['state'], [kind: string, first: string, rest: string]>} */
const VERDICTS = {
  committed: ['good', 'The transaction is committed.', 'A read_committed consumer gets all of these records.'],
  aborted: ['bad', 'The transaction is aborted.', 'A read_committed consumer gets none of these records.'],
  open: ['open', 'The transaction has not ended yet.', 'A read_committed consumer will get all of these records or none.'],
};

/** @type {T.Column<T.Whole['offsets'][number]>[]} */
const OFFSETS = [
  { head: 'Group', wide: true, cell: (each) => html`<${GroupLink} id=${each.group_id} />` }, { head: 'Partition', wide: true, cell: place },
  { head: 'Next offset', number: true, cell: (each) => each.offset },
];

/** Either a record names the transaction, or its number in the history. @param {{ topic?: string, record?: string, number?: string }} props `record`: partition.offset */
export function Whole({ topic, record = '', number = '' }) {
  const [partition, offset] = record.split('.');
  const path = topic ? '/v1/transaction-of-record' : /** @type {const} */ (`/v1/history/${encodeURIComponent(number)}`);
  const { answer: txn, problem, since_ms, again } = useAsk(path, topic ? { topic, partition, offset } : {}, { every_ms: 5000 });
  const back = topic ? html`<${Link} to=${['topics', topic]} query=${{ partition, from: `offset:${offset}`, record }}>offset ${offset} in partition ${partition} of topic ${topic}</${Link}>` : html`<${Link} to=${['transactions']} query=${{ view: 'past' }}>the history</${Link}>`;
  if (!txn && problem?.status === 404) return html`<${Empty} alone title="This transaction cannot be shown"><p class="wrap">${problem.message}</p><p class="wrap">Back to ${back}.</p></${Empty}>`;
  const [kind, first, rest] = txn?.decided ? ['open', `The transaction is ${txn.decided}, and that is final.`, 'Consumers wait until the broker has written its markers.'] : VERDICTS[txn?.state ?? 'open'];
  const past = txn?.entry;
  const records = txn?.partitions.every((each) => each.records !== null) ? counted(txn.partitions.reduce((sum, each) => sum + (each.records ?? 0), 0), 'record') : 'records';
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['transactions']} query=${{ view: topic ? undefined : 'past' }}>Transactions</${Link}></nav><h1>${past ? `Transaction ${past.number}` : 'One transaction'}</h1>
      ${txn && html`<p class="dim facts-line wrap">of ${txn.transactional_id !== null && 'the transactional id '}<${Owner} of=${txn} />, epoch ${txn.producer_epoch}, began ${clock(txn.began_unix_ms, now())}, with ${records} in ${counted(txn.partitions.length, 'partition')}${topic && html`, among them ${back}`}</p>`}</header>
    ${problem?.status !== 404 && html`<${Failed} ...${{ problem, since_ms, again }} />`}${!txn && !problem && html`<${Waiting} />`}
    ${txn && html`<${Notice} kind=${kind}><p><strong>${first}</strong> ${rest}${past && html` <${Ending} past=${past} />`}</p></${Notice}>
      ${!txn.is_complete && html`<${Notice}><p><strong>This list may be incomplete.</strong> The transaction began before the broker started, is larger than the history keeps, or has parts that are deleted or that you may not read.</p></${Notice}>`}
      ${txn.problems.map((each) => html`<${Notice} kind="bad"><p>${each}</p></${Notice}>`)}
      ${past && html`<${Input} past=${past} />`}
      ${txn.partitions.map((each, at) => html`<${Partition} key=${place(each)} head="Wrote to" run=${each} producer=${txn.producer_id} first=${at < OPEN_AT_FIRST}>
        ${each.records === null ? 'Records' : counted(each.records, 'record')}, ${each.records === 1 ? 'at offset' : 'within offsets'} ${span(each)}${deleted(past, each)}</${Partition}>`)}
      ${past?.gone.filter((each) => each.below_offset === null && each.topic in past.wrote).map((each) => html`<p class="scan" key=${place(each)}>Its records in ${place(each)} were deleted with their topic.</p>`)}
      <h2 class="section">${(txn.decided ?? txn.state) === 'committed' ? 'Committed consumer offsets' : 'Uncommitted consumer offsets'}</h2>
      ${txn.offsets.length > 0 ? html`<${Table} stack caption="Offsets in the transaction" columns=${OFFSETS} items=${txn.offsets} keyOf=${(/** @type {T.Whole['offsets'][number]} */ each) => `${each.group_id} ${place(each)}`} />` : html`<p class="dim">${past ? 'None that moved.' : 'None.'}</p>`}`}`;
}

/** @param {{ past: T.Past }} props */
const Ending = ({ past }) => html`It was ${past.cause ? `aborted by ${ABORTED_BY[past.cause]}` : 'committed'} after ${lasting(Math.max(0, past.ended_unix_ms - past.began_unix_ms))}.${past.address && html` Its client was <${Raw} text=${[past.client, past.user && `(${past.user})`].filter(Boolean).join(' ')} cut=${120} /> at <span class="figure">${past.address}</span>.`}`;

/** @param {T.Past | null | undefined} past @param {T.Place} where */
const goneIn = (past, where) => past?.gone.find((each) => place(each) === place(where));

/** @param {T.Past | null | undefined} past @param {T.Place} where */
function deleted(past, where) {
  const gone = goneIn(past, where);
  return !gone ? '' : gone.below_offset === null ? ', deleted with their topic' : `, deleted below ${gone.below_offset}`;
}

/** @param {{ past: T.Past }} props */
function Input({ past }) {
  const all = Object.entries(past.read).flatMap(([group, topics]) => Object.entries(topics).flatMap(([topic, spans]) => spans.map(([partition, first, end]) => ({ group, topic, partition, first, end: end ?? 0 }))));
  return html`${all.map(({ group, first, end, ...where }, at) => {
    const run = { ...where, first_offset: first ?? Math.max(0, end - LAST_OFFSETS), last_offset: end - 1, records: null };
    const expired = past.expired?.[group]?.[where.topic]?.find(([partition]) => partition === where.partition)?.[2];
    return html`<${Partition} key=${`${group} ${place(where)}`} head=${first === null ? 'Input in' : 'Read from'} run=${run} first=${at < OPEN_AT_FIRST} gone=${goneIn(past, where)?.below_offset === null || end <= 0}>
      ${first === null ? `up to offset ${end - 1}, from a start that is not known` : `${end - first === 1 ? 'offset' : 'offsets'} ${span(run)}`}, as the group <${GroupLink} id=${group} />${deleted(past, where)}${expired && `. The records below ${expired} were deleted before it ended, and it may not have read them`}${first === null && `. These are the records of the last ${counted(end - run.first_offset, 'offset')}. It may have read more records, or fewer.`}</${Partition}>`;
  })}${all.length > 0 && html`<p class="scan">The input is the range that the transaction’s offsets cover. The broker does not know which record caused which.</p>`}`;
}

/** @typedef {T.Run & { records: number | null }} Counted */

/** Without `producer`, it shows the committed records of all producers. @param {{ head: string, run: Counted, producer?: number, first: boolean, gone?: boolean, children: T.Content }} props */
function Partition({ head, run, producer, first, gone, children }) {
  const [shown, show] = useState(first);
  return html`<div class="section-head"><h2 class="section wrap">${head} ${place(run)}</h2><p class="dim wrap">${children}</p></div>
    ${!gone && (shown ? html`<${Records} run=${run} producer=${producer} />` : html`<button type="button" onClick=${() => show(true)}>Show records</button>`)}`;
}

/** @param {{ run: Counted, producer?: number }} props */
function Records({ run, producer }) {
  const { topic, partition } = run;
  const { answer, problem, again, more } = useLog(topic, { partition: String(partition), from: `offset:${run.first_offset}`, producer, view: producer === undefined ? 'committed' : undefined, until: run.last_offset + 1 });
  if (!answer) return problem ? html`<${Failed} problem=${problem} again=${again} />` : html`<${Waiting} />`;
  /** @type {T.Column<T.Entry>[]} */
  const columns = [
    { head: 'Offset', number: true, cell: ({ offset }) => html`<${RunLink} run=${{ topic, partition, first_offset: offset, last_offset: offset }} />` },
    { head: 'Key', cell: (item) => html`<span class="place mono"><${Short} bytes=${item.key} none="no key" /></span>` },
    { head: 'Value', wide: true, cell: (item) => html`<span class="name mono"><${Short} bytes=${item.value} none="tombstone" /></span>` },
  ];
  const missing = (run.records ?? 0) - answer.items.length - answer.dropped;
  return html`<div class="written"><${Table} caption="Records in ${place(run)}" columns=${columns} items=${answer.items} keyOf="offset" /></div><${Failed} problem=${problem} />
    ${answer.next ? html`<p class="scan"><button type="button" onClick=${more}>Read more</button></p>` : missing > 0 && html`<p class="scan">${counted(missing, 'record is', 'records are')} deleted, or cannot be read here.</p>`}`;
}
