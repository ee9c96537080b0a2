// One group: first the reason for its lag, then tasks, offsets and members. Its settings are a tab, which needs no group yet.
import { change, now, useAsk, useTick } from '../api.js';
import { html, useState } from '../html.js';
import { may, needs } from '../rights.js';
import { go, Link } from '../router.js';
import { Failed, LAG_AGE, lagCell, Notice, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { GroupLink, Owner, WaitedFor } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw, visible } from '../ui/text.js';
import { ago, counted, countOrUnknown, GROUP_STATES, GROUP_TYPES, isLate, isLong, lasting, left, place, shortClient } from '../words.js';
import { Audit } from './audit.js';
import { Missing } from './missing.js';
import { Queue, QUEUED } from './queue.js';
import { Reset } from './reset.js';
import { Change } from './settings.js';

/** @import * as T from '../types.js' */

const TABS = [['', 'Progress'], ['audit', 'Audit'], ['settings', 'Settings']];

/** Offsets that a transaction has kept from the group for a while. A group that reads uncommitted records waits for none. @param {T.Committed} each */
function heldBack({ committed_offset: next, last_stable_offset: stable, lag_stable: readable, lag_high_watermark: all, holder }) {
  return !holder || !isLong(now() - holder.started_unix_ms) || stable === null || (next ?? 0) > stable ? 0 : (all ?? 0) - (readable ?? 0);
}

/** Why a streams group has no tasks. @type {Record<T.NotReady['reason'], [cause: string, cure: string]>} */
const REASONS = {
  missing_source_topics: ['a source topic is missing', 'Create the missing topics. The application fails after two heartbeat intervals, so you may have to start it again.'],
  wrong_partitions: ['partition counts do not match', 'Joined topics need the same number of partitions, and an internal topic needs one partition for each task. Correct the partition counts, or reset the application.'],
  missing_internal_topics: ['an internal topic cannot be created', 'The application waits. Its log gives the reason, such as a missing Create permission.'],
};

/** @param {{ why: T.NotReady }} props */
function NotReady({ why: { reason, detail } }) {
  const [cause, cure] = REASONS[reason];
  return html`<${Notice} kind="bad"><div><p><strong>The group is not ready: ${cause}.</strong> Its members get no tasks.</p>
    <p>${detail === null ? 'To see the details, you need the Describe permission on all topics of the group.' : html`<${Raw} text=${detail} />`}</p><p>${cure}</p></div></${Notice}>`;
}

/** @param {{ transactional_id: string | null }} of */
const transactionOf = (of) => (of.transactional_id === null ? 'a transaction that you may not see' : html`the transaction of <${Owner} of=${of} />`);

/** @param {{ last: T.Overtaken }} props */
const Overtaken = ({ last }) => html`<${Notice} kind="bad"><div><p><strong>This group can lose input.</strong> A member committed offset ${last.committed_offset} of ${place(last)} before ${transactionOf(last)} had committed the results. That was ${ago(now() - last.at_unix_ms)}. The broker has tied that commit to the transaction, but it cannot recognize every such commit.</p>
  <p>Set <code>enable.auto.commit=false</code>, and commit offsets only in the transaction.</p></div></${Notice}>`;

/** @param {T.PendingTxn} txn */
const pendingIn = (txn) => html`<p>Its offsets are pending in ${transactionOf(txn)}, open for ${lasting(txn.age_ms)}.${txn.time_left_ms !== null && ` The broker aborts it in ${lasting(txn.time_left_ms)} unless it ends.`}</p>`;

/** @type {Partial<Record<T.Diagnosis, [heading: string, kind: 'open' | 'bad']>>} */
const CAUSES = {
  aborting: ['Its transactions keep aborting.', 'bad'], retrying: ['A consumer keeps rereading a record.', 'bad'], away: ['A member is away.', 'bad'], waiting: ['A rebalance waits for a member.', 'open'],
  unassigned: ['Nobody reads some partitions.', 'bad'], missed: ['The group has missed records.', 'bad'], unknown: ['The group is late.', 'open'],
  restarting: ['Its program keeps restarting.', 'bad'], ahead: ['An offset lies beyond the end.', 'bad'], expiring: ['Unread records expire soon.', 'bad'],
};

/** What the broker has found, in its own sentences. @param {{ group: T.GroupDetail, onRemove: (instance: string) => void }} props */
const Causes = ({ group, onRemove }) => group.causes.map(({ diagnosis, message, instance_id: instance }) => {
  const [heading, kind] = CAUSES[diagnosis] ?? [];
  return html`<${Notice} kind=${kind}><p>${heading && html`<strong>${heading}</strong> `}${message}</p>
    ${instance !== null && html`<button type="button" ...${needs(group, 'Read')} onClick=${() => onRemove(instance)}>Remove member…</button>`}</${Notice}>`;
});

/** Explains why the group lags, unless a cause does. @param {{ group: T.GroupDetail }} props */
function Why({ group }) {
  const waits = group.offsets.flatMap((each) => {
    const waiting = heldBack(each);
    return each.holder && waiting > 0 ? [{ at: place(each), done: left(each) === 0, waiting, holder: each.holder }] : [];
  });
  const own = group.offsets.every((each) => !left(each)) ? 0 : group.offsets.reduce((total, each) => total + (each.lag_stable ?? 0), 0);
  const held = waits.map(({ at, done, waiting, holder }) => html`<p><strong>${at}: ${done ? 'this group has read every available record.' : `${counted(waiting, 'offset is', 'offsets are')} held back.`}</strong> ${done ? `${counted(waiting, 'offset waits', 'offsets wait')} for ` : 'They wait for '}<${WaitedFor} holder=${holder} /></p>`);
  if (group.streams?.not_ready) return html`<${NotReady} why=${group.streams.not_ready} />`;
  if (group.diagnosis === 'redrive') return html`<${Notice}><p><strong>This group needs no members.</strong> Its offsets record which dead-letter records of <${GroupLink} id=${group.group_id.replace(/\.redrive$/, '')} /> have been sent back${own > 0 && `; ${counted(own, 'offset has', 'offsets have')} been added since then`}.</p></${Notice}>`;
  if (group.diagnosis === 'dropping') return html`<${Notice} kind="bad"><p><strong>The group is dropping records.</strong> ${counted(group.offsets.reduce((total, each) => total + (each.dropped ?? 0), 0), 'record was', 'records were')} given up and not written to a dead-letter topic. To keep failed records from now on, name a usable dead-letter topic in the group's settings.</p>${held}</${Notice}>`;
  if (group.held_by.length > 0) return html`<${Notice} kind="open"><div><p><strong>The group waits for a transaction.</strong> No consumer can start on a partition whose offset is pending.</p>${group.held_by.map(pendingIn)}${held}</div></${Notice}>`;
  if (group.diagnosis === 'stopped') return html`<${Notice} kind="bad"><p><strong>No consumer is running.</strong> The group has no members, and its lag is ${counted(own, 'offset')}.</p></${Notice}>`;
  if (group.diagnosis === 'rebalancing') return html`<${Notice} kind="bad"><p><strong>The group keeps rebalancing.</strong> ${group.streams ? `It has reached epoch ${group.generation}. A task does no work while it moves to another member.` : `It has reached generation ${group.generation}. Consumers do not read while their partitions are being assigned.`} Most often a member takes longer than its <code>max.poll.interval.ms</code>, or keeps restarting.</p></${Notice}>`;
  if (group.diagnosis === 'slow') return html`<${Notice} kind="open"><p><strong>The consumers are falling behind.</strong> ${counted(own, 'offset is', 'offsets are')} ready to be read. This lag is not caused by an open transaction.</p>${held}</${Notice}>`;
  if (waits.length > 0) return html`<${Notice} kind="open">${held}</${Notice}>`;
  if (CAUSES[group.diagnosis]) return null;
  if (group.offsets.every((each) => each.committed_offset === null)) return html`<${Notice}><p><strong>The group has committed no offsets.</strong> A member starts where its settings say.${own > 0 && ` From the beginning, ${counted(own, 'offset is', 'offsets are')} ready to be read.`}</p></${Notice}>`;
  if (group.diagnosis === 'idle' && own > 0) return html`<${Notice}><p><strong>The batch job is not running.</strong> ${counted(own, 'offset waits', 'offsets wait')} for its next run.</p></${Notice}>`;
  const unknown = group.offsets.filter((each) => left(each) === null && each.high_watermark !== 0).length;
  if (unknown > 0) return html`<${Notice}><p><strong>The lag is unknown in ${counted(unknown, 'partition')}.</strong> The group has not committed an offset there yet, or the partition cannot be read.${own > 0 && ` In the other partitions, the lag is ${counted(own, 'offset')}.`}</p></${Notice}>`;
  if (isLate(group)) return html`<${Notice}><p><strong>The oldest record that the group has not ${group.share ? 'finished' : 'committed'} is ${lasting(group.lag_age_ms)} old.</strong> Its lag is ${counted(own, 'offset')}. If this age keeps growing, the group is stuck or too slow.</p></${Notice}>`;
  return html`<${Notice} kind=${group.share?.dead_letters?.problem ? '' : 'good'}><p><strong>The group keeps up.</strong> ${own === 0 ? 'It has read every available record.' : `Its lag is ${counted(own, 'offset')}.`}</p></${Notice}>`;
}

/** @param {T.Committed} each */
const partition = (each) => html`<${Link} to=${['topics', each.topic]} query=${{ partition: each.partition, from: each.committed_offset === null ? undefined : `offset:${each.committed_offset}` }}>${place(each)}</${Link}>`;

/** @type {T.Column<T.Committed>} */
const LAG_TO_END = { head: 'Lag to end', number: true, cell: (each) => html`<span class=${heldBack(each) > 0 ? 'open-text' : ''}>${countOrUnknown(each.lag_high_watermark)}</span>`, hint: 'Unread offsets up to the high watermark' };

/** @type {T.Column<T.Committed>[]} */
const OFFSETS = [
  { head: 'Partition', wide: true, cell: partition },
  { head: 'Next offset', number: true, cell: (each) => (each.committed_offset === null ? html`<span class="dim">none yet</span>` : html`${each.committed_offset}${each.pending_txn && html` <small title="A new offset is pending in the transaction of ${visible(each.pending_txn)}">pending</small>`}`), hint: 'The committed offset, at which the group resumes reading' },
  { head: 'Lag', number: true, cell: lagCell, hint: 'Unread offsets up to the last stable offset' }, LAG_TO_END, LAG_AGE,
  { head: 'Read by', rank: 2, cell: (each) => (each.owner === null ? html`<span class="dim">nobody</span>` : html`<${Raw} text=${shortClient(each.owner)} cut=${60} />`) },
  { head: 'Committed', number: true, rank: 3, cell: (each) => (each.committed_unix_ms ? ago(now() - each.committed_unix_ms) : '') },
];

/** @type {T.Column<T.Committed>[]} */
const STARTS = [
  { head: 'Partition', wide: true, cell: partition }, { head: 'Start offset', number: true, cell: (each) => each.committed_offset, hint: 'The offset of the first record that the group has not finished' }, ...QUEUED,
  { head: 'Lag', number: true, cell: lagCell, hint: 'Offsets that the group can get and has not finished' }, LAG_TO_END, LAG_AGE,
];

/** @param {T.TaskHolder} holder */
const named = (holder) => html`<span title=${visible(holder.client_id)}><${Raw} text=${shortClient(holder.client_id) || 'no name'} cut=${120} /></span>`;

/** @param {number | null} lag */
const behind = (lag) => (lag === null ? 'lag not reported' : lag === 0 ? 'caught up' : `${counted(lag, 'record')} behind`);

/** An active task lacks records of its changelogs only while it restores its state. @param {T.Task} task */
const active = ({ active: holder }) => (holder ? html`<div>${named(holder)}${!!holder.changelog_lag && html` <small class="open-text">restoring, ${behind(holder.changelog_lag)}</small>`}</div>` : html`<span class="dim">nobody</span>`);

/** @param {T.Task} task */
const standbys = (task) => (task.standbys.length === 0 ? html`<span class="dim">${task.is_stateful ? 'none' : 'needs none'}</span>`
  : html`<div>${task.standbys.map((holder) => html`<div key=${holder.member_id}>${named(holder)} <small class="dim">${behind(holder.changelog_lag)}</small></div>`)}</div>`);

/** @type {T.Column<T.Task>[]} */
const TASKS = [
  { head: 'Task', cell: (each) => html`<span class="figure">${each.task}</span>`, hint: 'Subtopology and partition, as Kafka Streams logs them' },
  { head: 'Reads', wide: true, cell: (each) => html`<div>${each.topics.map((topic) => html`<div key=${topic}><${Link} to=${['topics', topic]} query=${{ partition: each.partition }}>${topic}-${each.partition}</${Link}></div>`)}</div>` },
  { head: 'Lag', number: true, cell: (each) => countOrUnknown(each.lag), hint: 'Offsets that the task has left to read' },
  { head: 'Active on', wide: true, cell: active },
  { head: 'Standbys', wide: true, cell: standbys, hint: 'Members that keep a copy of the state of this task. A stateless task needs no standby' },
];

/** @param {{ id: string, tasks: T.Task[] }} props */
const Tasks = ({ id, tasks }) => tasks.length > 0 && html`<section class="tasks"><h2 class="section">Tasks</h2><${Table} stack caption="Tasks of ${id}" columns=${TASKS} items=${tasks} keyOf="task" />
  ${tasks.some((each) => each.standbys.length > 0) ? html`<p class="scan">A standby's lag is what its client last reported, every <code>streams.task.offset.interval.ms</code>.</p>`
    : tasks.some((each) => each.is_stateful) && html`<p class="scan">Standbys need <code>streams.num.standby.replicas</code> in <${Link} to=${['groups', id, 'settings']}>the group's settings</${Link}>, and more than one process.</p>`}</section>`;

/** @param {T.Member} member */
const readBy = (member) => [...member.partitions.map(([topic, list]) => `${topic} ${list.join(', ')}`), ...member.shared_topics.map((topic) => `all of ${topic}`)].join('; ');

/** @type {T.Column<T.Member>[]} */
const MEMBERS = [
  { head: 'Member', wide: true, cell: (each) => html`<${Raw} text=${each.client_id || 'no name'} cut=${80} />` }, { head: 'Address', rank: 2, cell: (each) => html`<span class="figure">${each.address}</span>` },
  { head: 'Partitions', wide: true, cell: (each) => visible(readBy(each)) || html`<span class="dim">none</span>` },
];

/** @param {{ id: string, tab?: string, query: T.Given }} props */
export function Group({ id, tab = '', query }) {
  const path = /** @type {const} */ (`/v1/groups/${encodeURIComponent(id)}`);
  const { answer, problem, since_ms, again } = useAsk(path, {}, { every_ms: 2000 });
  const [asked, setAsked] = useState(/** @type {'reset' | 'delete' | null} */ (null));
  const [away, setAway] = useState(/** @type {string | null} */ (null));
  useTick(1000);
  const absent = problem?.status === 404;
  const group = absent ? null : answer;
  if (!TABS.some(([key]) => key === tab)) return html`<${Missing} />`;
  if (absent && tab === '') return html`<${Missing} what="group" name=${id} />`;
  const running = !!group?.members.length;
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['groups']}>Groups</${Link}></nav><h1 class="long"><${Raw} text=${id} cut=${200} /></h1>
      ${group && html`<p class="dim facts-line">${GROUP_TYPES[group.group_type][1]}, ${GROUP_STATES[group.state]}${running ? `, ${counted(group.members.length, 'member')}` : ''}, ${group.group_type === 'classic' ? 'generation' : 'epoch'} ${group.generation}</p>`}
      ${absent && html`<p class="dim facts-line">No member has joined this group yet.</p>`}<span class="push"></span>
      <button type="button" disabled=${!group} ...${needs(group, 'Read', running && 'Stop its members first, because they would overwrite the new offsets')} onClick=${() => setAsked('reset')}>Reset offsets…</button>
      <button type="button" class="danger" disabled=${!group} ...${needs(group, 'Delete', running && 'A group with members cannot be deleted')} onClick=${() => setAsked('delete')}>Delete group…</button></header>
    ${!absent && html`<${Failed} ...${{ problem, since_ms, again }} />`}
    <nav class="tabs" aria-label="Parts of the group">${TABS.map(([key, text]) => html`<${Link} to=${['groups', id, key].filter(Boolean)} aria-current=${tab === key ? 'page' : undefined}>${text}</${Link}>`)}</nav>
    ${!group && !problem && html`<${Waiting} />`}
    ${tab === 'audit' && (group || problem) && html`<${Audit} id=${id} group=${group} query=${query} />`}
    ${tab === 'settings' && (group || absent) && html`<${Settings} path=${path} group=${group} />`}
    ${tab === '' && group && html`${group.overtaken && html`<${Overtaken} last=${group.overtaken} />`}<${Causes} group=${group} onRemove=${setAway} /><${Why} group=${group} />
      ${group.streams && html`<${Tasks} id=${id} tasks=${group.streams.tasks} />`}
      <h2 class="section">Offsets</h2>${group.offsets.length > 0 ? html`<${Table} stack caption="Offsets of ${id}" columns=${group.share ? STARTS : OFFSETS} items=${group.offsets} keyOf=${place} />` : html`<p class="dim">The group has no offsets yet.</p>`}
      ${group.share && html`<${Queue} group=${group} queue=${group.share} />`}
      <h2 class="section">Members</h2>${running ? html`<${Table} stack caption="Members of ${id}" columns=${MEMBERS} items=${group.members} keyOf="member_id" />` : html`<p class="dim">The group has no members.${group.offsets.length > 0 && ' Its offsets are kept.'}</p>`}
      ${running && html`<p class="scan">To reset the offsets or delete the group, stop all members first.</p>`}`}
    ${away !== null && html`<${Confirm} title="Remove this member?" action="Remove member" onClose=${() => setAway(null)} onDo=${async () => { await change('POST', `${path}/remove-member`, { instance_id: away }); again(); }}>
      <p>The group stops waiting for the static member <${Raw} text=${away} cut=${200} />, and gives its partitions to the other members. If it comes back, it joins anew.</p></${Confirm}>`}
    ${group && asked === 'reset' && html`<${Reset} group=${group} onClose=${() => setAsked(null)} />`}
    ${asked === 'delete' && html`<${Confirm} title="Delete this group?" action="Delete group" type=${id.length > 40 ? 'delete' : id} onClose=${() => setAsked(null)} onDo=${async () => { await change('DELETE', path); go(['groups']); }}>
      <p>The group's offsets will be deleted${group?.share ? ', together with the delivery state of each record and any dead-letter records that are not written yet' : ''}. A member that joins later starts as in a new group. The group's settings are kept.</p>
      ${id.endsWith('.redrive') && html`<p class="bad-text">These offsets record which dead-letter records have been sent back. Without them, the next redrive sends all of those again.</p>`}</${Confirm}>`}`;
}

/** A setting of another type of group has no effect on this one. @type {Record<string, RegExp>} */
const APPLYING = { share: /^(share|errors)\./, streams: /^streams\./, consumer: /^consumer\./, classic: /^consumer\./ };

/** @param {{ path: `/v1/groups/${string}`, group: T.GroupDetail | null }} props */
function Settings({ path, group }) {
  const { answer, problem, again } = useAsk(may(group, 'DescribeConfigs') ? /** @type {const} */ (`${path}/settings`) : null);
  const [asked, setAsked] = useState(/** @type {T.Setting | null} */ (null));
  const [warning, warn] = useState(/** @type {string | null} */ (null));
  if (!may(group, 'DescribeConfigs')) return html`<p class="scan">To see the settings, you need the DescribeConfigs permission.</p>`;
  if (!answer) return problem ? html`<${Failed} problem=${problem} again=${again} />` : html`<${Waiting} />`;
  /** @type {T.Column<T.Setting>[]} */
  const columns = [
    { head: 'Setting', wide: true, cell: (each) => html`<code>${each.name}</code>` }, { head: 'Value', wide: true, cell: (each) => (each.value ? html`<strong><${Raw} text=${each.value} /></strong>` : html`<span class="dim">none</span>`) },
    { head: 'Set by', rank: 2, cell: (each) => (each.source === 'group' ? 'this group' : html`<span class="dim">the broker's default</span>`) },
    { head: 'Actions', act: true, cell: (each) => html`<button type="button" class="quiet" ...${needs(group, 'AlterConfigs')} onClick=${() => setAsked(each)}>Change</button>` },
  ];
  const items = answer.settings.filter((each) => !each.name.startsWith('audit.') && (each.source === 'group' || !group || each.name === 'batch.job' || APPLYING[group.group_type].test(each.name)));
  return html`${warning && html`<${Notice} kind="bad"><p role="alert"><strong>The setting is saved,</strong> but <${Raw} text=${warning} />.</p></${Notice}>`}
    <${Table} stack caption="Settings of the group" columns=${columns} items=${items} keyOf="name" />
    ${group?.group_type === 'classic' && html`<p class="scan">The consumer settings apply only when the members use <code>group.protocol=consumer</code>. Members of a classic group set their own timeouts.</p>`}
    ${asked && html`<${Change} setting=${asked} title=${asked.name} path=${path} onWarning=${warn} onClose=${() => setAsked(null)} />`}`;
}
