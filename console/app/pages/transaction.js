// One transactional id: the timeline of its current transaction, and the earlier ones.
import { change, now, useAsk, useTick } from '../api.js';
import { html, useState } from '../html.js';
import { unless } from '../rights.js';
import { Link } from '../router.js';
import { Age, Facts, Failed, Notice, State, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { GroupLink, WholeLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw, visible } from '../ui/text.js';
import { ago, clock, count, counted, countOrUnknown, isLong, iso, lasting, place, STATES, timeLimit } from '../words.js';
import { LostCommits } from './lost.js';
import { Missing } from './missing.js';
import { ABORTED_BY, Reach, useSearch, Who, zoned } from './past.js';
import { Fencings } from './transactions.js';

/** @import * as T from '../types.js' */

/** The broker gives a timeline no more partitions. */
const TIMELINE_PARTS = 64;
const CAUSES = { Client: 'its producer', Timeout: 'the timeout', Admin: 'an operator', NewOwner: 'a new producer with this id' };
const where = (/** @type {T.Place & { first_offset?: number }} */ each) => html`<${Link} to=${['topics', each.topic]} query=${{ partition: each.partition, from: each.first_offset === undefined ? undefined : `offset:${each.first_offset}` }}>${place(each)}</${Link}>`;
/** The title and details of each timeline event. @type {Record<T.Moment['kind'], (each: T.Moment) => [string, T.Content]>} */
const MOMENTS = {
  begun: () => ['began', ''], partition: (each) => ['added', where(each)], group: (each) => ['offsets', html`of <${GroupLink} id=${each.group_id} />${each.offsets !== null && `, ${counted(each.offsets, 'partition')}`}`],
  records: (each) => ['records', html`${count(each.records)} in ${where(each)}, ${each.first_offset === each.last_offset ? 'offset' : `offsets ${each.first_offset} to`} ${each.last_offset}`],
  asked: (each) => [`${each.outcome} asked`, `by ${CAUSES[each.cause] ?? each.cause}`], sealed: (each) => ['stored', html`all records in ${where(each)}`],
  decided: (each) => [each.outcome === 'commit' ? 'committed' : 'aborted', html`<strong>the decision is stored</strong>, and is final`],
  marker: (each) => ['marked', html`${where(each)} has the outcome, ${each.done} of ${counted(each.of, 'partition')}`], marker_retry: (each) => ['marker waits', html`${where(each)}: ${each.why}. The broker will retry.`], over: () => ['complete', 'readers see the outcome'],
};

/** @type {[keyof T.Phases, string][]} */
const PHASES = [['work', 'application work'], ['seal', 'storing the records'], ['decide', 'storing the decision and the first marker'], ['markers', 'storing the other markers']];

/** @param {{ txn: T.ProducerDetail }} props */
function Timeline({ txn }) {
  const open = txn.state === 'Ongoing';
  // The broker's steps in each partition matter only while they are what readers wait for.
  const moments = txn.state.startsWith('Complete') ? txn.moments.filter((each) => each.kind !== 'sealed' && each.kind !== 'marker') : txn.moments;
  return html`<ol class="timeline">${moments.map((each, at) => {
    const [what, more] = MOMENTS[each.kind](each);
    return html`<li class=${each.kind} key=${at}><span class="figure at">+${lasting(each.at_ms)}</span><i></i><span class="what">${what}</span><span>${more}</span></li>`;
  })}
  ${open && html`<li class="now" key="now"><span class="figure at">+${lasting(txn.age_ms)}</span><i></i><span class="what">now</span><span>still open${!txn.began_before_startup && `, with no activity for ${lasting((txn.age_ms ?? 0) - (moments.at(-1)?.at_ms ?? 0))}`}</span></li>
    <li class="later" key="end"><span class="figure at">+${lasting(timeLimit(txn))}</span><i></i><span class="what">timeout</span><span>in ${lasting(txn.time_left_ms)} the broker will abort the transaction and fence its producer</span></li>`}</ol>`;
}

const total = (/** @type {T.Phases} */ phases) => PHASES.reduce((sum, [name]) => sum + phases[name], 0);

/** @param {{ phases: T.Phases, all: number }} props `all`: the time that the full width stands for */
function Phases({ phases, all }) {
  return html`<svg class="phases" viewBox="0 0 100 6" preserveAspectRatio="none" role="img" aria-label=${PHASES.map(([name, words]) => `${words} ${count(phases[name])} ms`).join(', ')}>${PHASES.map(([name], at) => {
    const before = PHASES.slice(0, at).reduce((sum, [each]) => sum + phases[each], 0);
    return html`<rect class=${name} x=${(before / all) * 100} y="0" width=${(phases[name] / all) * 100} height="6"><title>${PHASES[at][1]}: ${count(phases[name])} ms</title></rect>`;
  })}</svg>`;
}

/** All bars have the scale of the longest. @param {number} longest @returns {T.Column<T.Earlier>[]} */
const historyColumns = (longest) => [
  { head: 'Began', cell: (each) => html`<span class="figure" title=${iso(each.began_unix_ms)}>${each.record ? html`<${WholeLink} ...${each.record}>${clock(each.began_unix_ms, now())}</${WholeLink}>` : clock(each.began_unix_ms, now())}</span>` },
  { head: 'Ended', wide: true, cell: (each) => html`<span class=${each.outcome === 'abort' ? 'bad-text' : ''}>${each.outcome === 'commit' ? 'committed' : `aborted by ${CAUSES[each.cause]}`}</span>` },
  { head: 'Records', number: true, rank: 2, cell: (each) => countOrUnknown(each.records) }, { head: 'Partitions', number: true, rank: 2, cell: (each) => count(each.partitions) },
  { head: 'Open for', number: true, cell: (each) => lasting(each.open_ms) }, { head: 'Where the time went', wide: true, rank: 2, cell: (each) => html`<${Phases} phases=${each.phases_ms} all=${longest} />` },
];

/** A search of the history that begins when the page opens takes one request, so that it costs a busy broker little. */
const BRIEFLY = { first: 20, requests: 1 };

/** The history has takeovers and operators' fencings through restarts. Memory also has timeouts and stale requests. @param {{ txn: T.ProducerDetail }} props */
function FencedHere({ txn }) {
  const search = useSearch({ id: txn.transactional_id, kind: 'fencing' }, { ...BRIEFLY, follow: true });
  const client = (/** @type {T.Requester | undefined} */ who) => (who?.address ? { client_id: who.client ?? null, address: who.address } : null);
  const stored = search.fencings.map((each) => ({
    at_unix_ms: each.at_unix_ms, transactional_id: each.id, reason: each.fenced === 'admin' ? 'Admin' : 'InitProducerId', operator: each.by?.operator ?? null,
    old_producer: { id: each.producer[0], epoch: each.producer[1] }, new_producer: { id: each.new_producer[0], epoch: each.new_producer[1] },
    old_client: client(each.old), client: each.fenced === 'admin' ? null : client(each.by),
  }));
  const once = new Map([...stored, ...txn.fencings].map((each) => [`${each.reason} ${each.old_producer.id} ${each.old_producer.epoch}`, each]));
  const items = [...once.values()].sort((a, b) => b.at_unix_ms - a.at_unix_ms);
  const unlisted = Math.max(0, ...search.fencings.map((each) => each.unlisted_until_unix_ms ?? 0));
  return html`<h2 class="section">Fenced producers of this id</h2><${Fencings} own items=${items} since_unix_ms=${txn.history_since_unix_ms} />
    ${unlisted > 0 && html`<p class="scan">There were too many takeovers to list them all, until ${zoned(unlisted)}.</p>`}${search.problem?.status !== 403 && html`<${Reach} search=${search} />`}`;
}

/** @param {{ txn: T.ProducerDetail }} props */
function LastAbort({ txn: { transactional_id: id, last_abort: known } }) {
  const { items: [past], scanned } = useSearch({ id, outcome: 'aborted' }, { ...BRIEFLY, first: 1 });
  if (known) return `by ${ABORTED_BY[known.cause]}, ${ago(known.ago_ms)}`;
  if (past?.cause) return `by ${ABORTED_BY[past.cause]}, ${ago(now() - past.ended_unix_ms)}`;
  const since = scanned?.state === 'current' && (scanned.next ? scanned.reached_unix_ms : scanned.oldest_unix_ms);
  return html`<span class="dim">${since ? `none since ${zoned(since)}` : 'none is known'}</span>`;
}

/** @param {{ id: string }} props */
export function Transaction({ id }) {
  const path = /** @type {const} */ (`/v1/transactions/${encodeURIComponent(id)}`);
  const { answer: txn, problem, since_ms, again } = useAsk(path, {}, { every_ms: 1000 });
  const [asked, setAsked] = useState(/** @type {{ action: string, txn: T.ProducerDetail } | null} */ (null));
  useTick(1000);
  if (problem?.status === 404) return html`<${Missing} what="transaction" name=${id} />`;
  const ask = (/** @type {string} */ action) => () => setAsked(txn && { action, txn });
  const open = txn?.state === 'Ongoing';
  const allowed = (/** @type {string} */ action) => unless(txn && !txn.actions.includes(action) && 'You do not have permission to do this');
  const holds = txn?.holds.filter((each) => isLong(each.held_ms)) ?? [];
  const wrote = txn?.moments.find((each) => each.kind === 'records');
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['transactions']}>Transactions</${Link}></nav><h1 class="long"><${Raw} text=${id} cut=${200} /></h1>${txn && html`<${State} state=${txn.state} />`}<span class="push"></span>
      ${open && txn.actions.includes('commit') && html`<button type="button" ...${allowed('commit')} onClick=${ask('commit')}>Commit transaction…</button>`}
      <button type="button" disabled=${!txn} ...${allowed('fence')} onClick=${ask('fence')}>Fence producer…</button><button type="button" class="danger" disabled=${!open} title=${open ? '' : 'No transaction is open'} ...${allowed('abort')} onClick=${ask('abort')}>Abort transaction…</button></header>
    <${Failed} ...${{ problem, since_ms, again }} />${!txn && !problem && html`<${Waiting} />`}
    ${txn && html`${holds.length > 0 && html`<${Notice} kind="open"><p><strong>This transaction holds readers back</strong> in ${holds.map((each, at) => html`${at ? ' and ' : ''}<${Link} to=${['topics', each.topic]} query=${{ partition: each.partition }}>${place(each)}</${Link}> (${counted(each.held_records, 'offset waits', 'offsets wait')})`)}.</p></${Notice}>`}
      <${LostCommits} id=${id} />
      <div class="columns"><section><h2 class="section">${open ? 'This transaction' : 'The last transaction'}</h2>${txn.moments.length ? html`<${Timeline} txn=${txn} />${txn.moments.filter((each) => each.kind === 'partition').length >= TIMELINE_PARTS && html`<p class="scan">The timeline has only the first ${TIMELINE_PARTS} partitions.</p>`}${txn.began_before_startup && html`<p class="scan">The timeline lacks the records from before the broker started.</p>`}${wrote && html`<p class="scan"><${WholeLink} ...${wrote} offset=${wrote.last_offset}>Everything that this transaction read and wrote</${WholeLink}></p>`}` : html`<p class="dim">${txn.state === 'Empty' ? STATES.Empty[1] : `${txn.state.startsWith('Complete') ? 'The transaction is complete, and readers see the outcome. ' : ''}There is no timeline, because the broker keeps only the newest 10,000 transactions since it started.`}</p>`}</section>
        <section><h2 class="section">Owner</h2><${Facts} items=${[
          ['Open for', html`<${Age} ...${txn} />`], ['Producer', html`<span class="figure">${txn.producer_id}</span>`, `epoch ${txn.producer_epoch}`],
          txn.client && ['Client', html`<${Raw} text=${txn.client.client_id ?? 'no name'} cut=${60} />`, html`<span class="figure">${txn.client.address}</span>`],
          txn.taken_over && ['Taken from', html`<${Who} of=${{ client: txn.taken_over.from_client_id, address: txn.taken_over.from_address }} />`, ago(now() - txn.taken_over.at_unix_ms)],
          ['Last abort', html`<${LastAbort} txn=${txn} />`],
          ['Timeout', lasting(txn.timeout_ms), 'transaction.timeout.ms'], txn.groups.length > 0 && ['Commits offsets for', txn.groups.map((each, at) => html`${at > 0 && ', '}<${GroupLink} id=${each} />`)],
        ]} /></section></div>
      <${FencedHere} txn=${txn} />
      <div class="section-head"><h2 class="section">Earlier transactions</h2><${Link} to=${['transactions']} query=${{ view: 'past', id, exact: 1 }}>All in the history</${Link}></div>${txn.history.length ? html`<${Table} caption="Earlier transactions" columns=${historyColumns(Math.max(1, ...txn.history.map((each) => total(each.phases_ms))))} items=${txn.history} keyOf=${(/** @type {T.Earlier} */ _, /** @type {number} */ at) => at} />
        <p class="scan legend">${PHASES.map(([name, words]) => html`<span><i class=${name}></i>${words}</span>`)}</p>` : html`<p class="dim">There were no earlier transactions in the last ${lasting(now() - txn.history_since_unix_ms)}, which is as far back as the broker remembers.</p>`}`}
    ${asked && html`<${Act} ...${asked} path=${path} onClose=${() => setAsked(null)} />`}`;
}

/** The broker acts only if the id still has the transaction that was shown when the dialog opened. @param {{ action: string, txn: T.ProducerDetail, path: string, onClose: () => void }} props */
function Act({ action, txn, path, onClose }) {
  const [isAny, setAny] = useState(false);
  const id = txn.transactional_id;
  const shown = { onClose, onDo: () => change('POST', `${path}/${action}`, isAny ? {} : { producer_epoch: txn.producer_epoch, started_unix_ms: txn.started_unix_ms ?? -1 }) };
  if (action === 'commit') return html`<${Confirm} title="Commit the transaction of ${id}?" action="Commit transaction" danger=${false} ...${shown}><p>This transaction was left open in the console. After the commit, read_committed consumers get its record once no earlier transaction is open in its partition.</p></${Confirm}>`;
  if (action === 'fence') return html`<${Confirm} title="Fence the producer of ${id}?" action="Fence producer" ...${shown}><p>The current producer can no longer use this transactional id, and its next call fails with a fatal error.${txn.state === 'Ongoing' ? ' The open transaction is aborted.' : ''} Use fencing to stop an instance that you cannot reach.</p>
    <label class="switch"><input type="checkbox" checked=${isAny} onChange=${() => setAny(!isAny)} /><span>Also if the id has another transaction or producer by then</span></label></${Confirm}>`;
  return html`<${Confirm} title="Abort the transaction of ${id}?" action="Abort transaction" ...${shown}>
    <p>Its records in ${counted(txn.partitions.length, 'partition')} will never reach read_committed consumers${txn.groups.length ? `, and ${visible(txn.groups.join(', '))} will read the same input again` : ''}. Consumers that wait for this transaction continue immediately.</p>
    <p><strong>Its producer is fenced:</strong> the next call of ${visible(txn.client?.client_id ?? 'the client')} fails with a fatal error, and the application has to start a new producer.</p></${Confirm}>`;
}
