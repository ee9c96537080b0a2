// One group: first the reason for its lag, then offsets, members, and the way to reset them.
import { now, useAsk, useTick } from '../api.js';
import { html, useState } from '../html.js';
import { needs } from '../rights.js';
import { Link } from '../router.js';
import { Failed, Notice, Waiting } from '../ui/bits.js';
import { WaitedFor } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw, visible } from '../ui/text.js';
import { ago, count, counted, countOrUnknown, GROUP_STATES, left, place } from '../words.js';
import { Missing } from './missing.js';
import { Reset } from './reset.js';

/** @import * as T from '../types.js' */

/** Offsets that the group may not read yet. One that is beyond the last stable offset reads uncommitted records, and waits for no transaction. @param {T.Committed} each */
const heldBack = ({ committed_offset: next, last_stable_offset: stable, high_watermark: end }) => (stable === null || end === null || (next ?? 0) > stable ? 0 : end - stable);

/** Explains why the group lags. @param {{ group: T.GroupDetail }} props */
function Why({ group }) {
  const waits = group.offsets.flatMap((each) => {
    const waiting = heldBack(each);
    return each.holder && waiting > 0 ? [{ at: place(each), done: left(each) === 0, waiting, holder: each.holder }] : [];
  });
  const own = group.offsets.reduce((total, each) => total + (left(each) ?? 0), 0);
  const held = waits.map(({ at, done, waiting, holder }) => html`<p><strong>${at}: ${done ? 'this group has read all it may.' : `${counted(waiting, 'offset is', 'offsets are')} held back.`}</strong> ${done ? `${counted(waiting, 'offset waits', 'offsets wait')} for ` : 'They wait for '}<${WaitedFor} holder=${holder} /></p>`);
  if (group.diagnosis === 'stopped') return html`<${Notice} kind="bad"><p><strong>Nobody reads.</strong> The group has no members; ${counted(own, 'offset waits', 'offsets wait')} for one.</p></${Notice}>`;
  if (group.diagnosis === 'rebalancing') return html`<${Notice} kind="bad"><p><strong>The group keeps rebalancing.</strong> Generation ${group.generation}; nobody reads while partitions are handed out. Most often a member takes longer than its <code>max.poll.interval.ms</code>, or starts and ends in a loop.</p></${Notice}>`;
  if (group.diagnosis === 'slow') return html`<${Notice} kind="open"><p><strong>The consumers fall behind.</strong> ${counted(own, 'offset')} could be read now. No transaction holds ${waits.length > 0 ? 'these' : 'them'} back: it is the members' own work.</p>${held}</${Notice}>`;
  if (waits.length > 0) return html`<${Notice} kind="open">${held}</${Notice}>`;
  const unknown = group.offsets.filter((each) => left(each) === null && each.high_watermark !== 0).length;
  if (unknown > 0) return html`<${Notice}><p><strong>Its lag is not known in ${counted(unknown, 'partition')}.</strong> It has committed nothing there yet, or the partition cannot be read.${own > 0 && ` Elsewhere: ${counted(own, 'offset')} to go.`}</p></${Notice}>`;
  return html`<${Notice} kind="good"><p><strong>It keeps up.</strong> ${own === 0 ? 'Everything that can be read has been read.' : `${counted(own, 'offset')} to go.`}</p></${Notice}>`;
}

/** @param {{ id: string }} props */
export function Group({ id }) {
  const { answer: group, problem, since_ms, again } = useAsk(`/v1/groups/${encodeURIComponent(id)}`, {}, { every_ms: 2000 });
  const [moving, move] = useState(false);
  useTick(1000);
  if (problem?.status === 404) return html`<${Missing} what="group" name=${id} />`;
  /** @type {T.Column<T.Committed>[]} */
  const offsets = [
    { head: 'Partition', wide: true, cell: (each) => html`<${Link} to=${['topics', each.topic]} query=${{ partition: each.partition, from: each.committed_offset === null ? undefined : `offset:${each.committed_offset}` }}>${place(each)}</${Link}>` },
    { head: 'Next offset', number: true, cell: (each) => (each.committed_offset === null ? html`<span class="dim">none yet</span>` : html`${count(each.committed_offset)}${each.pending_txn && html` <small title="Waits for the transaction of ${visible(each.pending_txn)}">pending</small>`}`), hint: 'The committed offset: where the group reads on' },
    { head: 'Lag', number: true, cell: (each) => countOrUnknown(left(each)), hint: 'Records up to the last stable offset' },
    { head: 'Lag to the end', number: true, cell: (each) => html`<span class=${each.holder && heldBack(each) > 0 ? 'open-text' : ''}>${countOrUnknown(each.lag_high_watermark)}</span>`, hint: 'To the high watermark' },
    { head: 'Read by', rank: 2, cell: (each) => (each.owner === null ? html`<span class="dim">nobody</span>` : html`<${Raw} text=${each.owner} cut=${40} />`) },
    { head: 'Committed', number: true, rank: 3, cell: (each) => (each.committed_unix_ms ? ago(now() - each.committed_unix_ms) : '') },
  ];
  /** @type {T.Column<T.Member>[]} */
  const members = [
    { head: 'Member', wide: true, cell: (each) => html`<${Raw} text=${each.client_id || 'no name'} cut=${80} />` }, { head: 'Address', rank: 2, cell: (each) => html`<span class="figure">${each.address}</span>` },
    { head: 'Partitions', wide: true, cell: (each) => (each.partitions.length ? visible(each.partitions.map(([topic, list]) => `${topic} ${list.join(', ')}`).join('; ')) : html`<span class="dim">none</span>`) },
  ];
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['groups']}>Groups</${Link}></nav><h1 class="long"><${Raw} text=${id} cut=${200} /></h1>
      ${group && html`<p class="dim facts-line">${GROUP_STATES[group.state]}${group.members.length ? `, ${counted(group.members.length, 'member')}` : ''}, generation ${group.generation}</p>`}<span class="push"></span>
      <button type="button" disabled=${!group || group.members.length > 0} title=${group?.members.length ? 'Stop its members first: a running group commits over it' : ''} ...${needs(group, 'Read')} onClick=${() => move(true)}>Reset offsets…</button></header>
    <${Failed} ...${{ problem, since_ms, again }} />${!group && !problem && html`<${Waiting} />`}
    ${group && html`<${Why} group=${group} />
      <h2 class="section">Offsets</h2><${Table} stack caption="Offsets of ${id}" columns=${offsets} items=${group.offsets} keyOf=${place} />
      <h2 class="section">Members</h2>${group.members.length ? html`<${Table} stack caption="Members of ${id}" columns=${members} items=${group.members} keyOf="member_id" />` : html`<p class="dim">None. The offsets are kept.</p>`}
      ${group.members.length > 0 && html`<p class="scan">Offsets can be reset when no member runs: a running group would commit over them.</p>`}`}
    ${moving && html`<${Reset} group=${group} onClose=${() => move(false)} />`}`;
}
