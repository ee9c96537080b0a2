// The records of a topic: rows in log order, transactions as tracks beside them, their ends as dividers.
import { now, useAsk, useTick } from '../api.js';
import { html, useEffect, useMemo, useRef, useState } from '../html.js';
import { focusOn, step, useKeys } from '../keys.js';
import { PAGE, useFollow, useLog } from '../reading.js';
import { adjust, Link, parse } from '../router.js';
import { arrange } from '../rows.js';
import { Choice, Empty, Failed, Meter, Notice, Waiting } from '../ui/bits.js';
import { Short } from '../ui/bytes.js';
import { ExactFields, filtersOf, isFiltered, LeftOut, NO_FILTERS, SearchField, Sought } from '../ui/filters.js';
import { Command, Owner } from '../ui/names.js';
import { Raw } from '../ui/text.js';
import { clock, count, counted, iso, lasting, localTime, size, zone } from '../words.js';
import { Export } from './export.js';
import { Record } from './record.js';

/** @import * as T from '../types.js' */

const VIEWS = [['all', 'Everything', 'Committed, open and aborted records'], ['committed', 'As read_committed', 'What a consumer with isolation.level=read_committed is given']];

const follow = (/** @type {boolean} */ on) => adjust(on ? { follow: 'on', from: undefined } : { follow: undefined });
const whose = (/** @type {T.Txn} */ txn) => txn.transactional_id ?? `producer ${txn.producer_id}`;

/** Whether an end of the log has moved since it was read. @param {T.Log | null} read @param {T.Log | null} ends @param {'last_stable_offset' | 'high_watermark' | 'log_start'} end */
const moved = (read, ends, end) => !!read?.partitions.some((old) => ends?.partitions.some((each) => each.partition === old.partition && each[end] > old[end]));

/**
 * @param {{ topic: T.Topic, query: T.Given, round: number, lost: boolean } & import('./record.js').Copying} props
 *   `round` counts what was sent here; `lost`: the page already says that the broker does not answer
 */
export function Messages({ topic, query, round, lost, onEdit }) {
  const { partition = '', from = 'newest', search = '', view = 'all', record = '' } = query;
  const filters = filtersOf(query);
  const found = isFiltered(filters);
  const single = partition !== '' || topic.partitions === 1;
  const newest = from === 'newest';
  const live = newest && query.follow === 'on';
  const { answer, problem, since_ms, again, more, stop, searching } = useLog(topic.name, { partition, from, filters, view }, { live });
  const { missed, broken } = useFollow(live ? topic.name : null, partition, again);
  // Without Follow the rows do not change, and the page only announces new records.
  const ends = useAsk(answer && !live ? `/v1/topics/${encodeURIComponent(topic.name)}/records` : null, { limit: 0 }, { every_ms: 2000 }).answer;
  const released = moved(answer, ends, 'last_stable_offset');
  const outdated = released || moved(answer, ends, 'high_watermark') || moved(answer, ends, 'log_start');
  useEffect(() => { if (answer && !lost) again(); }, [round, lost]);
  useEffect(() => { if (outdated && !found && answer?.items.length === 0 && !answer.next) again(); }, [ends]);
  // The rows are read again once the registry gives a schema that it has not given for them.
  const waits = answer?.scan.unanswered;
  const probe = useAsk(waits ? `/v1/topics/${encodeURIComponent(topic.name)}/records` : null, { partition: waits?.[0], from: `offset:${waits?.[1]}`, limit: 1, cut: 1 }, { every_ms: 2000 }).answer;
  const isBack = !!probe && !probe.scan.unanswered;
  useEffect(() => { if (isBack) again(); }, [isBack]);
  useTick(1000);
  const [opened, open] = useState(/** @type {Set<string>} */ (new Set()));
  const shown = useMemo(() => answer && arrange(answer, { view, opened, newest, single: single && !found, found, atEnd: newest ? answer.dropped === 0 : !answer.next }), [answer, opened, single]);
  useEffect(() => { if (shown && query.at === 'stable') document.querySelector('.line.stable')?.scrollIntoView({ block: 'center' }); }, [!shown, query.at, partition]);
  const turn = (/** @type {string} */ ref) => open((old) => { const next = new Set(old); if (!next.delete(ref)) next.add(ref); return next; });
  useKeys({
    j: () => step(1), k: () => step(-1), v: () => adjust({ view: view === 'all' ? 'committed' : undefined }), l: () => follow(!live),
    '/': () => focusOn('#search'),
  });
  const records = answer?.items.filter((item) => item.kind === 'record') ?? [];
  const at = records.findIndex((item) => `${item.partition}.${item.offset}` === record);
  const beside = (/** @type {number} */ by) => (at < 0 ? undefined : records[at + (newest ? -by : by)]);
  // The age stops increasing once the transaction may have ended.
  const at_ms = answer && (released || lost) ? answer.now_unix_ms : now();
  return html`
    <${Bar} topic=${topic} query=${query} live=${live} scan=${answer?.scan} outdated=${outdated} again=${again} />
    ${!lost && html`<${Failed} problem=${problem} since_ms=${since_ms} again=${again} />`}
    ${broken && !lost && html`<${Notice} kind="bad"><p role="alert"><strong>Follow is interrupted.</strong> The broker refuses to stream new records, which happens when too many pages use Follow. The console retries every 2 seconds.</p></${Notice}>`}
    ${answer ? html`<${LeftOut} scan=${answer.scan} partitions=${topic.partitions} />` : !problem && html`<${Waiting} />`}
    ${answer && searching && html`<${Progress} answer=${answer} stop=${stop} />`}
    ${missed && missed.records > 0 && html`<button type="button" class="missed main" onClick=${() => scrollTo(0, 0)}>${!missed.exact && 'Up to '}${counted(missed.records, 'new record')}</button>`}
    <div class="with-drawer"><div class="log-side">
    ${shown && (shown.rows.length > 0
      ? html`<${Log} rows=${shown.rows} tracks=${shown.tracks} ...${{ topic, single, turn, opened, record, search, at_ms }} />${!searching && html`<${Scan} ...${{ answer, view, filters, outdated, more, again }} />`}`
      : !searching && html`<${Nothing} ...${{ topic, answer, view, filters, from, outdated, more }} />`)}
    </div>
    ${/^\d+\.\d+$/.test(record) && html`<${Record} wanted=${record} newer=${beside(1)} older=${beside(-1)} ...${{ topic, onEdit }} />`}</div>`;
}

/** @param {{ topic: T.Topic, query: T.Given, live: boolean, scan?: T.Scan, outdated: boolean, again: () => void }} props */
function Bar({ topic, query, live, scan, outdated, again }) {
  const { partition = '', from = 'newest', search, key, where, until, view = 'all' } = query;
  const [exporting, setExporting] = useState(false);
  // A phone shows the search alone at first, so that the records begin on the first screen.
  const [unfolded, unfold] = useState(false);
  const [kind, value] = from.split(/:(.*)/s);
  const start = (/** @type {string} */ next) => adjust({ from: next === 'newest' ? undefined : next === 'oldest' ? 'oldest' : next === 'offset' ? 'offset:0' : `time:${Math.floor(now() - 60_000)}`, record: undefined, follow: undefined });
  return html`<div class=${unfolded ? 'bar' : 'bar folded'} role="search">
    <label class="pair"><span>Partition</span><select value=${topic.partitions > 1 ? partition : ''} onChange=${(/** @type {T.Typed} */ event) => adjust({ partition: event.target.value, record: undefined })}>
      ${topic.partitions > 1 && html`<option value="">all ${topic.partitions}</option>`}${Array.from({ length: topic.partitions }, (_, n) => html`<option value=${topic.partitions > 1 ? n : ''}>${n}</option>`)}</select></label>
    <label class="pair"><span>Start at</span><select value=${kind} onChange=${(/** @type {T.Typed} */ event) => start(event.target.value)}>
      <option value="newest">newest</option><option value="oldest">oldest</option><option value="offset">offset</option><option value="time">time</option></select></label>
    ${kind === 'offset' && html`<input class="short" type="number" min="0" aria-label="Offset" value=${value} onChange=${(/** @type {T.Typed} */ event) => adjust({ from: `offset:${event.target.value || 0}` })} />`}
    ${kind === 'time' && html`<input type="datetime-local" step="1" aria-label="Time" value=${localTime(Number(value))} onChange=${(/** @type {T.Typed} */ event) => event.target.value && adjust({ from: `time:${new Date(event.target.value).getTime()}` })} />`}
    <${SearchField} search=${search} again=${again} />
    <button type="button" class="only-phone kept" aria-expanded=${unfolded} onClick=${() => unfold(!unfolded)}>Options</button>
    ${outdated && html`<button type="button" class="quiet kept" title="The log has changed since these rows were read" onClick=${again}>Refresh</button>`}<span class="push"></span>
    <${Choice} label="Show" name="view" value=${view} options=${VIEWS} onChange=${(/** @type {string} */ next) => adjust({ view: next === 'all' ? undefined : next })} />
    <label class="switch"><input type="checkbox" checked=${live} onChange=${() => follow(!live)} /><span>Follow</span></label>
    <button type="button" onClick=${() => setExporting(true)}>Download…</button>
    <span class="break"></span><${ExactFields} query=${query} /><${Link} to=${['search']} query=${{ search, key, where, until }}>Search all topics</${Link}>
  </div>${exporting && html`<${Export} topic=${topic} wanted=${{ partition, from, view }} filters=${filtersOf(query)} scan=${scan} onClose=${() => setExporting(false)} />`}`;
}

/**
 * @param {{ rows: T.Row[], tracks: number, topic: T.Topic, single: boolean, turn: (ref: string) => void, opened: Set<string>, record: string, search: string, at_ms: number }} props
 *   `at_ms`: the time up to which open transactions are known to have lasted
 */
function Log({ rows, tracks, topic, single, turn, opened, record, search, at_ms }) {
  // The transaction under the pointer.
  const [lit, light] = useState(/** @type {string | null} */ (null));
  const today = new Date(now()).toDateString();
  const dates = rows.some((row) => row.kind === 'record' && new Date(row.item.timestamp_unix_ms).toDateString() !== today);
  const query = parse(location.hash).query;
  const wide = single ? 6 : 7;
  const widths = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => { widths.current?.style.setProperty('--tracks', String(tracks)); }, [tracks]);
  const hover = (/** @type {T.Row} */ { txn }) => (txn ? { onMouseEnter: () => light(txn.ref), onMouseLeave: () => light(null) } : {});
  const tone = (/** @type {T.Row} */ row) => [row.standing ?? '', row.beyond && !(row.kind === 'marker' && row.ends.length > 1) ? 'beyond' : '', row.txn && lit === row.txn.ref ? 'lit' : ''].join(' ');
  return html`<table class=${dates ? 'log dates' : 'log'} ref=${widths}>
    <caption class="aside">Records of ${topic.name}</caption>
    <thead><tr><th class="tracks"><span class="aside">Transactions</span></th>${!single && html`<th class="number part" title="Partition">Part.</th>`}<th class="number">Offset</th><th class="time">Time (${zone(now())})</th><th class="key">Key</th><th>Value</th><th class="number size">Size</th></tr></thead>
    <tbody>${rows.map((row) => {
      if (row.kind === 'line') return html`<tr key=${row.line} class=${`line ${row.line}`}><${Tracks} row=${row} lit=${lit} /><td colspan=${wide - 1}><${Line} row=${row} at_ms=${at_ms} /></td></tr>`;
      if (row.kind === 'open') {
        return html`<tr key=${`open${row.txn.ref}`} class=${`marker beyond ${tone(row)}`} ...${hover(row)}><${Tracks} row=${row} lit=${lit} /><td class="number offset"></td><td colspan="4"><${StillOpen} txn=${row.txn} at_ms=${at_ms} /></td></tr>`;
      }
      const first = row.kind === 'fold' ? row.items[0] : row.item;
      const key = `${row.kind}${first.partition}.${first.offset}`;
      const part = !single && html`<td class="number part">${first.partition}</td>`;
      if (row.kind === 'marker') {
        const several = row.ends.length > 1; // of several partitions: none of their places would be right
        return html`<tr key=${key} class=${`marker ${row.item.outcome} ${tone(row)}`} ...${hover(row)}><${Tracks} row=${row} lit=${lit} />${several ? !single && html`<td class="part"></td>` : part}<td class="number offset">${several ? '' : first.offset}</td><td colspan="4"><${Ended} txn=${row.txn} outcome=${row.item.outcome} ends=${row.ends} turn=${row.txn && opened.has(row.txn.ref) ? turn : null} /></td></tr>`;
      }
      if (row.kind === 'fold') {
        const records = row.items.filter((item) => item.kind === 'record').length;
        const marker = row.items.find((item) => item.kind === 'marker');
        const partitions = new Set(row.items.map((item) => item.partition)).size;
        return html`<tr key=${key} class=${`fold ${tone(row)}`} ...${hover(row)}><${Tracks} row=${row} lit=${lit} />${partitions > 1 ? html`<td class="part"></td>` : part}
          <td class="number offset">${partitions > 1 ? '' : (marker ?? first).offset}</td><td colspan="4"><span class="ended">
          ${marker ? html`<${Ended} txn=${row.txn} outcome=${marker.outcome} />` : html`<s>${counted(records, 'aborted record')}</s>`}${partitions > 1 && html`<span>${counted(partitions, 'partition')}</span>`}
          <button type="button" class="quiet" data-row aria-expanded="false" onClick=${() => row.txn && turn(row.txn.ref)}>Show</button></span></td></tr>`;
      }
      const { item } = row;
      const at = `${item.partition}.${item.offset}`;
      return html`<tr key=${key} class=${`record ${tone(row)} ${record === at ? 'chosen' : ''}`} ...${hover(row)} onClick=${(/** @type {T.Typed} */ event) => !event.target.closest('a') && !getSelection()?.toString() && adjust({ record: at })}>
        <${Tracks} row=${row} lit=${lit} />${part}
        <td class="number offset"><${Link} data-row to=${['topics', topic.name]} query=${{ ...query, record: at }} aria-current=${record === at ? 'true' : undefined}>${item.offset}</${Link}></td>
        <td class="time" title=${iso(item.timestamp_unix_ms)}>${clock(item.timestamp_unix_ms, now())}</td>
        <td class="key"><${Short} bytes=${item.key} none="no key" find=${search} /></td><td class="value"><${Origin} headers=${item.headers} /><${Short} bytes=${item.value} none=${isLetter(item) ? 'no copy' : 'tombstone'} find=${search} />${row.standing === 'open' && html`<span class="aside">, not committed yet</span>`}${row.standing === 'never' && html`<span class="aside">, aborted</span>`}</td><td class="number size">${item.value && size(item.value.size)}</td></tr>`;
    })}</tbody></table>`;
}

const isLetter = (/** @type {T.Entry} */ item) => item.headers.some((each) => each.name === '__dlq.errors.topic');

/** Says where a dead letter's record is, and why it was given up. @param {{ headers: T.Header[] }} props */
function Origin({ headers }) {
  const [topic, partition, offset, message, attempts] = ['topic', 'partition', 'offset', 'message', 'delivery.count'].map((name) => headers.find((each) => each.name === `__dlq.errors.${name}`)?.value?.text);
  if (topic === undefined) return null;
  const why = message?.includes('rejected') ? 'rejected' : `not acknowledged after ${counted(Number(attempts), 'attempt')}`;
  return html`<span class="origin"><${Link} to=${['topics', topic]} query=${{ partition, from: `offset:${offset}`, record: `${partition}.${offset}` }}><${Raw} text=${`${topic}-${partition} at ${offset}`} cut=${120} /></${Link}>, ${why}:</span>`;
}

/** @param {{ row: T.Row, lit: string | null }} props */
function Tracks({ row, lit }) {
  const [top, ...rest] = [...(row.tracks ?? [])].sort((a, b) => (b.mark ? 1 : 0) - (a.mark ? 1 : 0));
  return html`<td class="tracks">${[top, ...rest].filter(Boolean).map((each) => html`
    <i key=${each.ref} class=${`track at-${each.track} ${each.state} ${each.up ? 'up' : ''} ${each.down ? 'down' : ''} ${lit === each.ref ? 'lit' : ''}`}></i>
    ${each.mark && html`<b class=${`dot at-${each.track} ${each.state} ${each.mark === 'open' ? 'unended' : each.mark}`}></b>`}`)}</td>`;
}

/** OPEN · billing-7 · epoch 4 · 3 records · 41.2 s so far @param {{ txn: T.Txn, at_ms: number }} props */
const StillOpen = ({ txn, at_ms }) => html`<span class="ended"><b class="open-text">OPEN</b><${Owner} of=${txn} />
  <span>epoch ${txn.producer_epoch}</span><span>${!txn.records_exact && 'at least '}${counted(txn.records, 'record')}</span><span>${lasting(at_ms - txn.began_unix_ms)} so far</span></span>`;

/** COMMIT · billing-7 · epoch 4 · 37 records · 212 ms @param {{ txn: T.Txn, outcome: string, ends?: (T.Txn | null)[], turn?: ((ref: string) => void) | null }} props */
function Ended({ txn, outcome, ends = [], turn }) {
  if (ends.length > 1) {
    const ids = [...new Set(ends.filter((each) => each !== null).map(whose))];
    return html`<span class="ended"><b>${outcome === 'commit' ? 'COMMIT' : 'ABORT'}</b><span>${counted(ends.length, 'marker')}</span><span><${Raw} text=${ids.slice(0, 4).join(', ')} />${ids.length > 4 ? ` and ${ids.length - 4} more` : ''}</span></span>`;
  }
  const more = txn.records_exact ? '' : 'at least ';
  return html`<span class="ended"><b>${outcome === 'commit' ? 'COMMIT' : 'ABORT'}</b>
    <${Owner} of=${txn} />
    <span>epoch ${txn.producer_epoch}</span><span>${txn.state === 'aborted' ? html`<s>${more}${counted(txn.records, 'record')}</s>` : `${more}${counted(txn.records, 'record')}`}</span>${txn.open_ms !== null && html`<span>${lasting(txn.open_ms)}</span>`}
    ${turn && html`<button type="button" class="quiet" aria-expanded="true" onClick=${() => turn(txn.ref)}>Fold</button>`}</span>`;
}

/** @param {{ row: T.Row & { kind: 'line' }, at_ms: number }} props */
function Line({ row, at_ms }) {
  const { line, bounds } = row;
  const { last_stable_offset: stable, high_watermark: watermark } = bounds;
  if (line === 'both') return html`<span>High watermark and last stable offset <b>${watermark}</b>. Every consumer can read up to here.</span>`;
  if (line === 'watermark') return html`<span>High watermark <b>${watermark}</b>. The log ends here.</span>`;
  return html`<span>Last stable offset <b>${stable}</b>. <span class="strong">read_committed consumers stop here;</span> ${counted(watermark - stable, 'offset waits', 'offsets wait')}${row.holder ? html` for <${Raw} text=${whose(row.holder)} cut=${40} />, open for ${lasting(at_ms - row.holder.began_unix_ms)}` : ''}.</span>`;
}

/** 171 records, 9 aborted, 20 transaction markers @param {T.Scan} scan */
const contents = ({ records, aborted_records: aborted, markers }) => [counted(records, 'record'), aborted > 0 && `${count(aborted)} aborted`, markers > 0 && counted(markers, 'transaction marker')].filter(Boolean).join(', ');

/** @param {{ answer: T.Stretch, stop: () => void }} props */
function Progress({ answer: { scan, offsets_left: left, items, dropped }, stop }) {
  return html`<${Notice}><${Meter} share=${scan.offsets / (scan.offsets + left || 1)} late=${false} label="Search progress" />
    <p>Searching: ${count(scan.offsets)} of ${counted(scan.offsets + left, 'offset')} read, ${count(items.length + dropped)} found.</p><button type="button" onClick=${stop}>Stop</button></${Notice}>`;
}

const lacks = (/** @type {T.Scan} */ scan) => scan.partitions_left_out + scan.too_large + scan.undecoded + (scan.unparsed ?? 0) + scan.unreadable.length > 0;

/** Ends the sentence about the offsets that were searched. @param {T.Log} log @param {boolean} outdated */
function unsearched({ next, scan, partitions }, outdated) {
  if (next) return '. The rest has not been searched.';
  if (lacks(scan)) return '. The search is incomplete, as the notice above says.';
  if (outdated) return '. The log has changed since.';
  return scan.offsets >= stored(partitions) ? '. The search is complete.' : '. There are no more records in this direction.';
}

const stored = (/** @type {T.Bounds[]} */ partitions) => partitions.reduce((sum, each) => sum + each.high_watermark - each.log_start - (each.unused_offsets ?? 0), 0);

/** @param {{ answer: T.Stretch, view: string, filters: T.Filters, outdated: boolean, more: () => void, again: () => void }} props */
function Scan({ answer, view, filters, outdated, more, again }) {
  const { scan, items, next, dropped } = answer;
  const found = items.length + dropped;
  const search = isFiltered(filters);
  return html`<p class="scan">${search ? html`${counted(found, 'record contains', 'records contain')} <${Sought} filters=${filters} />, of ${counted(scan.offsets, 'offset')} read${unsearched(answer, outdated)}`
    : `${view === 'committed' ? `${counted(found, 'record')} shown of ` : ''}${counted(scan.offsets, 'offset')}: ${contents(scan)}.`} ${next && html`<button type="button" onClick=${more}>${search ? 'Continue search' : `Read ${PAGE} more`}</button>`}
    ${dropped > 0 && html` The page no longer shows the first ${counted(dropped, 'row')}. <button type="button" class="quiet" onClick=${() => { again(); scrollTo(0, 0); }}>Back to the first row</button>`}</p>`;
}

/** @param {{ topic: T.Topic, answer: T.Log, view: string, filters: T.Filters, from: string, outdated: boolean, more: () => void }} props */
function Nothing({ topic, answer, view, filters, from, outdated, more }) {
  const { scan, partitions, next } = answer;
  const search = isFiltered(filters);
  const on = next && html`<button type="button" onClick=${more}>${search ? 'Continue search' : 'Read more'}</button> `;
  const waiting = partitions.reduce((sum, each) => sum + each.high_watermark - each.last_stable_offset, 0);
  if (search) return html`<${Empty} title=${next ? 'Nothing found yet' : lacks(scan) ? 'Not everything could be searched' : 'Nothing found'}><p class="wrap">No record contains <${Sought} filters=${filters} /> in the ${counted(scan.offsets, 'offset')} that were read${unsearched(answer, outdated)}</p><p>${on}<button type="button" onClick=${() => adjust(NO_FILTERS)}>Clear the search</button></p></${Empty}>`;
  if (scan.too_large + scan.unreadable.length > 0 && !next) return null;
  if (stored(partitions) === 0) return html`<${Empty} title="No records yet"><p>Press <kbd>m</kbd> to send a record, or run this in a terminal:</p><${Command} before="echo hello | kcat -b" after="-t ${topic.name} -P" /></${Empty}>`;
  if (view === 'committed' && scan.offsets + waiting > 0) {
    return html`<${Empty} title="A read_committed consumer sees nothing here"><p>${scan.offsets > 0 && `${counted(scan.offsets, 'offset')} read: ${contents(scan)}. `}${waiting > 0 && `${counted(waiting, 'offset waits', 'offsets wait')} for a transaction that is still open.`}</p>
      <p>${on}<button type="button" onClick=${() => adjust({ view: undefined })}>Show everything</button></p></${Empty}>`;
  }
  if (next) return html`<${Empty} title="Nothing read yet"><p>The request reached its limit before the first record.</p><p>${on}</p></${Empty}>`;
  return html`<${Empty} title="No records from this position"><p>The log ends before the chosen start position (${from}).</p><p><button type="button" onClick=${() => adjust({ from: undefined })}>Go to the newest records</button></p></${Empty}>`;
}
