// Resets a group's offsets after showing a preview.
import { change, MOST_ITEMS, now, passing, useAsk, useAttempt, useDryRun } from '../api.js';
import { html, useState } from '../html.js';
import { may } from '../rights.js';
import { Choice, Refused } from '../ui/bits.js';
import { Short } from '../ui/bytes.js';
import { Dialog } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { count, counted, localTime, place } from '../words.js';

/** @import * as T from '../types.js' */

const TO = [['earliest', 'Oldest'], ['latest', 'End'], ['offset', 'Offset'], ['time', 'Time'], ['shift', 'Shift by']];

/** What the broker is asked to plan. @param {string} to @param {string} value */
function target(to, value) {
  if (to === 'time') return { time_unix_ms: new Date(value).getTime() };
  if (to === 'earliest' || to === 'latest') return { to };
  const number = Math.min(Number.MAX_SAFE_INTEGER, Math.max(Number.MIN_SAFE_INTEGER, Math.trunc(Number(value))));
  return to === 'shift' ? { shift_by: number } : { offset: number };
}

/** The preview has the first records of the first partitions. */
const PREVIEWED = { partitions: 3, records: 5 };

const step = (/** @type {T.Moved} */ each) => each.offset - each.from;

/** @type {T.Column<T.Moved>[]} */
const COLUMNS = [
  { head: 'Partition', wide: true, cell: place }, { head: 'Current', number: true, cell: (each) => each.before ?? html`<span title="The lag counts from the first offset">none (${each.from})</span>` },
  { head: 'New', number: true, cell: (each) => html`<strong>${each.offset}</strong>` },
  { head: 'Change', number: true, cell: (each) => (step(each) === 0 ? html`<span class="dim">0</span>` : `${step(each) > 0 ? '+' : '−'}${count(Math.abs(step(each)))}`) },
];

/** @type {T.Column<T.Entry>[]} */
const RECORDS = [
  { head: 'Offset', number: true, cell: (item) => item.offset }, { head: 'Key', cell: (item) => html`<span class="place mono"><${Short} bytes=${item.key} none="no key" /></span>` },
  { head: 'Value', wide: true, cell: (item) => html`<span class="name mono"><${Short} bytes=${item.value} none="tombstone" /></span>` },
];

/** The committed records that the group would pass in one partition. @param {{ moved: T.Moved }} props */
function Skipped({ moved }) {
  const { answer, problem } = useAsk(`/v1/topics/${encodeURIComponent(moved.topic)}/records`, { partition: moved.partition, from: `offset:${moved.from}`, until: moved.offset, view: 'committed', limit: PREVIEWED.records, cut: 256 });
  const passesNone = answer?.items.length === 0 && !answer.next;
  const next = useAsk(passesNone ? `/v1/topics/${encodeURIComponent(moved.topic)}/records` : null, { partition: moved.partition, from: `offset:${moved.offset}`, view: 'committed', limit: 1, cut: 1 }).answer?.items[0];
  if (!answer) return problem && html`<p class="dim">The skipped records of ${place(moved)} cannot be shown. ${problem.message}</p>`;
  const unseen = moved.offset - Math.max(moved.from, answer.partitions[0]?.log_start ?? 0) - answer.scan.offsets + answer.scan.too_large;
  return html`<div class="written skipped"><h3>Skipped in ${place(moved)}</h3>${answer.items.length > 0 && html`<${Table} caption="Skipped records of ${place(moved)}" columns=${RECORDS} items=${answer.items} keyOf="offset" />`}
    ${unseen > 0 ? html`<p class="dim">Up to ${counted(unseen, 'further record')}.</p>` : answer.items.length === 0 && html`<p class="dim">No committed record, but only markers or aborted ones.${next && html` <strong>To skip the next record, at offset ${next.offset}, shift by ${next.offset + 1 - (moved.before ?? moved.from)}.</strong>`}</p>`}</div>`;
}

/** @param {{ group: T.GroupDetail, onClose: () => void }} props */
export function Reset({ group, onClose }) {
  const own = [...new Set(group.offsets.map((each) => each.topic))];
  // Nothing tells which topic a group without offsets and members reads.
  const offered = useAsk(own.length === 0 ? '/v1/topics' : null, { limit: MOST_ITEMS }).answer?.items.filter((each) => !each.internal && may(each, 'Read')) ?? [];
  const topics = [...own, ...offered.map((each) => each.name)];
  const [topic, setTopic] = useState(own.length === 1 ? own[0] : '');
  const [partition, setPartition] = useState('');
  const [to, setTo] = useState('earliest');
  const [value, setValue] = useState('');
  // After a lost response, only the group's offsets tell whether the reset was applied.
  const [tried, setTried] = useState(/** @type {{ plan: T.Moved[], isConfirmed: boolean } | null} */ (null));
  const current = (/** @type {T.Moved} */ moved) => group.offsets.find((each) => place(each) === place(moved))?.committed_offset ?? null;
  const isApplied = (/** @type {T.Moved[]} */ all) => all.some((each) => each.offset !== each.before) && all.every((each) => current(each) === each.offset);
  const done = tried && (tried.isConfirmed || isApplied(tried.plan)) ? tried.plan.length : null;
  const [failures, fail] = useState(0);
  const path = `/v1/groups/${encodeURIComponent(group.group_id)}/reset`;
  const ofTopic = own.length > 0 ? group.offsets.filter((each) => !topic || each.topic === topic).map((each) => ({ topic: each.topic, partition: each.partition, isKnown: each.high_watermark !== null }))
    : Array.from({ length: offered.find((each) => each.name === topic)?.partitions ?? 0 }, (_, index) => ({ topic, partition: index, isKnown: true }));
  const chosen = ofTopic.filter((each) => partition === '' || each.partition === Number(partition));
  const unknown = chosen.filter((each) => !each.isKnown).length;
  const complete = value !== '' || to === 'earliest' || to === 'latest';
  const asked = chosen.filter((each) => complete && each.isKnown).map((each) => ({ topic: each.topic, partition: each.partition, ...target(to, value) }));
  const { answer, refused } = useDryRun(path, asked.length > 0 ? { items: asked } : null, [topic, partition, to, value, failures]);
  /** @type {T.Moved[]} */
  const plan = answer?.moved ?? [];
  const forward = plan.filter((each) => step(each) > 0);
  const again = plan.reduce((sum, each) => sum + each.again, 0);
  const skipped = plan.reduce((sum, each) => sum + each.skipped, 0);
  const { problem, busy, attempt } = useAttempt();
  const choose = (/** @type {string} */ next) => { setTo(next); setValue(next === 'time' ? localTime(now() - 3_600_000) : ''); };
  const reset = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const items = plan.map((each) => ({ topic: each.topic, partition: each.partition, offset: each.offset, expected: each.before, max_again: each.again }));
    const refuse = (/** @type {T.Problem} */ refusal) => {
      const mayBeApplied = tried?.plan === plan && plan.every((each) => current(each) === each.before);
      if (passing(refusal)) setTried({ plan, isConfirmed: false }); else if (!mayBeApplied) fail(failures + 1);
      throw refusal;
    };
    await attempt(() => change('POST', path, { dry_run: false, items }).then(() => setTried({ plan, isConfirmed: true }), refuse));
  };
  return html`<${Dialog} title="Reset offsets of ${group.group_id}" className="wide" onClose=${onClose}>${done !== null ? html`<p role="status">${counted(done, 'offset')} reset. The group resumes from the new offsets when its members start.</p>` : html`<form onSubmit=${reset}>
    <div class="bar"><label class="pair"><span>Topic</span><select value=${topic} onChange=${(/** @type {T.Typed} */ event) => { setTopic(event.target.value); setPartition(''); }}><option value="">${own.length > 0 ? 'all' : 'choose one'}</option>${topics.map((each) => html`<option>${each}</option>`)}</select></label>
      ${topic && html`<label class="pair"><span>Partition</span><select value=${partition} onChange=${(/** @type {T.Typed} */ event) => setPartition(event.target.value)}><option value="">all</option>${ofTopic.map((each) => html`<option>${each.partition}</option>`)}</select></label>`}
      <${Choice} label="To" name="to" value=${to} options=${TO} onChange=${choose} />
      ${to === 'time' ? html`<input type="datetime-local" step="1" aria-label="Time" value=${value} onInput=${(/** @type {T.Typed} */ event) => setValue(event.target.value)} />` : ['offset', 'shift'].includes(to) && html`<input class="short" type="number" aria-label=${to === 'shift' ? 'Shift by' : 'Offset'} value=${value} onInput=${(/** @type {T.Typed} */ event) => setValue(event.target.value)} />`}</div>
    ${plan.length > 0 && html`<${Table} caption="What would change" columns=${COLUMNS} items=${plan} keyOf=${place} />`}
    <p>${again > 0 && html`<strong>${counted(again, 'offset')} will be read again.</strong> ${group.share && 'A share group gets every record from the new offset on, including those that it has finished. '}`}${skipped > 0 && html`<strong>${counted(skipped, 'offset')} will never be read.</strong> `}${unknown > 0 && `${counted(unknown, 'partition is', 'partitions are')} left out, because the broker cannot read there. `}Nothing has changed yet.</p>
    ${forward.slice(0, PREVIEWED.partitions).map((each) => html`<${Skipped} key=${place(each)} moved=${each} />`)}
    ${to === 'shift' && forward.length > 0 && !group.share && html`<p class="dim">If the consumer works in batches, its offset is where the batch begins, and the record that fails may be a later one. Compare these records with the consumer's log.</p>`}
    ${forward.length > PREVIEWED.partitions && html`<p class="dim">Records of ${counted(forward.length - PREVIEWED.partitions, 'more partition')} are skipped too. Choose one partition to see them.</p>`}
    <${Refused} problem=${refused ?? problem} />
    <footer><button type="button" onClick=${onClose}>Cancel</button><button class="main" disabled=${busy || plan.length === 0}>Reset ${plan.length > 0 ? counted(plan.length, 'offset') : 'offsets'}</button></footer></form>`}</${Dialog}>`;
}
