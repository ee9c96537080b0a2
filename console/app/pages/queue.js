// A share group's records: which are in flight, which were given up, and the way to send dead letters back.
import { change, now, useAsk, useAttempt, useDryRun } from '../api.js';
import { html, useState } from '../html.js';
import { needs } from '../rights.js';
import { Link } from '../router.js';
import { Notice, Refused, Waiting } from '../ui/bits.js';
import { Dialog } from '../ui/dialog.js';
import { RunLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { count, counted, countOrUnknown, iso, lasting, place } from '../words.js';

/** @import * as T from '../types.js' */

/** @type {T.Column<T.Committed>[]} */
export const QUEUED = [
  { head: 'Available', number: true, cell: (each) => countOrUnknown(each.available ?? null), hint: 'Offsets that wait for a member' },
  { head: 'In flight', number: true, cell: (each) => count(each.in_flight), hint: 'Records that a member has locked' },
  { head: 'Given up', number: true, cell: (each) => count((each.letters_owed ?? 0) + (each.dead_lettered ?? 0) + (each.dropped ?? 0)), hint: 'Records that were rejected or reached the delivery limit' },
];

/** @type {T.Column<T.Run>[]} */
const RUN = [{ head: 'Partition', wide: true, cell: place }, { head: 'Offsets', number: true, cell: (each) => html`<${RunLink} run=${each} />` }];

/** @type {T.Column<T.GivenUp>[]} */
const GIVEN_UP = [
  ...RUN, { head: 'Reason', cell: (each) => (each.cause === 'rejected' ? `rejected at attempt ${each.attempts}` : `not acknowledged after ${counted(each.attempts, 'attempt')}`) },
  { head: 'Outcome', cell: (each) => (each.dropped ? html`<span class="bad-text">dropped</span>` : 'dead-lettered') },
];

const offsetsIn = (/** @type {T.Run[]} */ runs) => runs.reduce((total, each) => total + each.last_offset - each.first_offset + 1, 0);

/** The count is a bound, because groups may share a dead-letter topic. @param {{ id: string, topic: string }} props */
function Unsent({ id, topic }) {
  const path = /** @type {const} */ (`/v1/topics/${encodeURIComponent(topic)}`);
  const readers = useAsk(/** @type {const} */ (`${path}/readers`), {}, { every_ms: 2000 }).answer?.items.filter((each) => each.group_id === `${id}.redrive`);
  const ends = useAsk(readers ? /** @type {const} */ (`${path}/records`) : null, { limit: 0 }, { every_ms: 2000 }).answer?.partitions;
  const left = ends?.reduce((total, { partition, log_start: start, high_watermark: end }) => total + end - Math.max(start, readers?.find((each) => each.partition === partition)?.committed_offset ?? 0), 0);
  return left !== undefined && html`<p class="unsent">${left > 0 ? html`<strong>Up to ${counted(left, 'dead-letter record waits', 'dead-letter records wait')}</strong>` : 'No dead-letter record waits'} to be sent back.</p>`;
}

/** @param {{ group: T.GroupDetail, queue: T.Queue }} props */
export function Queue({ group, queue }) {
  const [redriving, redrive] = useState(false);
  const sum = (/** @type {Exclude<keyof T.Queued, 'available'>} */ name) => group.offsets.reduce((total, each) => total + (each[name] ?? 0), 0);
  const listed = offsetsIn(queue.locks);
  const letters = queue.dead_letters;
  /** @type {T.Column<T.Lock>[]} */
  const locks = [
    ...RUN, { head: 'Held by', wide: true, cell: (each) => html`<span title=${each.member_id}><${Raw} text=${each.client_id || each.member_id} cut=${80} /></span>` },
    { head: 'Attempt', number: true, cell: (each) => `${each.attempt}${queue.delivery_limit ? ` of ${queue.delivery_limit}` : ''}` },
    { head: 'Lock ends in', number: true, cell: (each) => html`<span title=${iso(each.until_unix_ms)}>${lasting(each.until_unix_ms - now())}</span>` },
  ];
  const settings = html`<${Link} to=${['groups', group.group_id, 'settings']}>settings</${Link}>`;
  const totals = [sum('dead_lettered') > 0 && `${counted(sum('dead_lettered'), 'dead-letter record')} written`, sum('letters_owed') > 0 && `${count(sum('letters_owed'))} not written yet`, sum('dropped') > 0 && `${counted(sum('dropped'), 'record')} dropped`].filter(Boolean).join(', ');
  return html`<h2 class="section">In flight</h2>
    ${queue.locks.length > 0 ? html`<${Table} stack caption="Records in flight" columns=${locks} items=${queue.locks} keyOf=${(/** @type {T.Lock} */ each) => `${place(each)} ${each.first_offset}`} />` : html`<p class="dim">No member holds a record.</p>`}
    ${sum('in_flight') > listed && html`<p class="scan">Showing the first ${count(listed)} of ${count(sum('in_flight'))} records.</p>`}
    <div class="section-head"><h2 class="section">Given up</h2><p class="dim">${totals || 'No records'} since the group's start offsets were set.</p><span class="push"></span>
      ${letters?.topic && html`<button type="button" ...${needs(group, 'DescribeConfigs', letters.problem && 'The dead-letter topic cannot be used')} onClick=${() => redrive(true)}>Send dead letters back…</button>`}</div>
    ${letters?.problem && html`<${Notice} kind="bad"><p><strong>Records that the group gives up are dropped:</strong> ${letters.problem}. See the group's ${settings}.</p></${Notice}>`}
    ${queue.given_up.length > 0 && html`<${Table} stack caption="Records that were given up last" columns=${GIVEN_UP} items=${queue.given_up} keyOf=${(/** @type {T.GivenUp} */ _, /** @type {number} */ at) => at} />`}
    ${sum('dead_lettered') + sum('dropped') > offsetsIn(queue.given_up) && html`<p class="scan">Showing the last ${count(offsetsIn(queue.given_up))} of ${count(sum('dead_lettered') + sum('dropped'))} records.</p>`}
    ${letters?.topic && !letters.problem && html`<${Unsent} id=${group.group_id} topic=${letters.topic} />`}
    ${letters && !letters.problem && html`<p class="scan">${letters.topic ? html`Dead-letter records go to <${Link} to=${['topics', letters.topic]}><${Raw} text=${letters.topic} /></${Link}>, ${letters.copies ? 'with' : 'without'} a copy of the original record.`
      : html`The group has no dead-letter topic, so records that it gives up are dropped and reported in the broker's log. You can name a dead-letter topic in the group's ${settings}.`}</p>`}
    ${redriving && html`<${Redrive} id=${group.group_id} onClose=${() => redrive(false)} />`}`;
}

/** @param {T.Redriven['origins']} origins @param {number} records */
const offsetsOf = (origins, records) => origins.length > 0 && ` (${origins.map((each) => `partition ${each.partition} offset ${each.offset}`).join(', ')}${records > origins.length ? `, and ${count(records - origins.length)} more` : ''})`;

/** @param {{ of: T.Redriven }} props */
const Remarks = ({ of }) => html`${Object.entries(of.targets).map(([topic, records]) => html`<p key=${topic}>To <${Raw} text=${topic} />: ${count(records)}${offsetsOf(of.origins.filter((each) => each.topic === topic), records)}</p>`)}
  ${of.from_copies > 0 && html`<p>${counted(of.from_copies, 'record is', 'records are')} deleted from the original topic. The copy in the dead-letter record is sent instead, without headers.</p>`}
  ${of.lost > 0 && html`<p class="bad-text">${counted(of.lost, 'record is', 'records are')} deleted from the original topic and cannot be sent back, because the dead-letter topic has no copy. A redrive skips such records for good.</p>`}
  ${of.foreign > 0 && html`<p class="bad-text">${counted(of.foreign, 'record names', 'records name')} a topic that the group does not read, and will be skipped for good.</p>`}
  ${of.aborted > 0 && html`<p>${counted(of.aborted, 'record was', 'records were')} aborted by the producer, and will not be sent.</p>`}
  ${of.has_more && html`<p>More dead-letter records wait. Repeat this action to send them.</p>`}`;

/** Counts first, and sends after a confirmation. @param {{ id: string, onClose: () => void }} props */
function Redrive({ id, onClose }) {
  const [sent, setSent] = useState(/** @type {T.Redriven | null} */ (null));
  const [failures, fail] = useState(0);
  const { problem, busy, attempt } = useAttempt();
  const path = `/v1/groups/${encodeURIComponent(id)}/redrive`;
  /** @type {{ answer: T.Redriven | null, refused: T.Problem | null }} */
  const { answer: plan, refused } = useDryRun(path, {}, [failures]);
  const skips = plan ? plan.lost + plan.foreign + plan.aborted : 0;
  const send = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!await attempt(async () => setSent(await change('POST', path, { dry_run: false, skip_lost: skips > 0, expected: plan })))) fail(failures + 1);
  };
  return html`<${Dialog} title="Send dead letters back" onClose=${onClose}><form onSubmit=${send}>
    ${sent ? html`<p role="status"><strong>${counted(sent.records, 'record')} sent back</strong> in one transaction.</p><${Remarks} of=${sent} />` : html`
      ${!plan && !refused && html`<${Waiting} />`}
      ${plan && html`<p>${plan.records > 0 ? html`<strong>${counted(plan.records, 'record')} will be written again</strong> to the same partitions, in one transaction. Every group that reads those topics gets them again, and in a compacted topic they replace newer values. The dead-letter records stay in their topic. They are not sent again, unless the group <${Raw} text=${`${id}.redrive`} cut=${200} /> is reset or deleted.` : 'There is nothing to send back.'}</p><${Remarks} of=${plan} />`}
      <${Refused} problem=${refused ?? problem} />
      <footer><button type="button" onClick=${onClose}>Cancel</button><button class="main" disabled=${busy || !plan || (plan.records + skips === 0 && !plan.has_more)}>${plan?.records === 0 && skips > 0 ? `Skip ${counted(skips, 'record')} for good` : 'Send back'}</button></footer>`}</form></${Dialog}>`;
}
