// Lays out a page of records: rows, folded runs, lines, and the tracks of transactions beside them. Pure.

/** @import * as T from './types.js' */

/** The record's visibility to a read_committed consumer. @param {{ offset: number }} item @param {{ state: string } | null | undefined} txn @param {T.Bounds} bounds @returns {T.Standing} */
export function standing(item, txn, bounds) {
  if (txn?.state === 'aborted') return 'never';
  if (txn?.state === 'open') return 'open';
  return item.offset >= bounds.last_stable_offset ? 'waits' : 'seen';
}

const MAX_TRACKS = 6;
/** Open transactions that have a row of their own at the end of the log. */
const MOST_OPEN = 5;

/**
 * @param {Pick<T.Log, 'partitions' | 'items' | 'transactions'>} log
 * @param {{ view?: string, opened?: Set<string>, newest?: boolean, single?: boolean, found?: boolean, atEnd?: boolean }} [how]
 *   `single`: the rows are all that one partition has there, without gaps; `found`: each was searched for, so none is folded;
 *   `atEnd`: no record that the view shows is newer than these
 * @returns {{ rows: T.Row[], tracks: number }}
 */
export function arrange({ partitions, items, transactions }, { view = 'all', opened = new Set(), newest = true, single = true, found = false, atEnd = true } = {}) {
  const txns = new Map(transactions.map((txn) => [txn.ref, txn]));
  const bounds = new Map(partitions.map((each) => [each.partition, each]));
  const boundsOf = (/** @type {{ partition: number }} */ { partition }) => bounds.get(partition) ?? partitions[0];
  const whole = single || found ? new Map() : joined(items, txns);
  /** @type {T.Row[]} */
  const rows = [];
  /** The one row of each aborted transaction, if there are several partitions. @type {Map<string, T.Row & { kind: 'fold' }>} */
  const folds = new Map();
  for (const item of items) {
    const txn = whole.get(item.txn) ?? txns.get(item.txn ?? '') ?? null;
    const where = item.kind === 'marker' ? 'marker' : standing(item, txn, boundsOf(item));
    if (view === 'committed' && where !== 'seen') continue;
    const before = rows.at(-1);
    const commit = item.kind === 'marker' && item.outcome === 'commit';
    if (!single && commit && before?.kind === 'marker' && before.ends.length > 0) { before.ends.push(txn); continue; }
    const aborted = where === 'never' || (where === 'marker' && txn?.state === 'aborted');
    if (aborted && !found && txn && !opened.has(txn.ref)) {
      const earlier = single ? before : folds.get(txn.ref);
      if (earlier?.kind === 'fold' && earlier.txn === txn) { earlier.items.push(item); continue; }
      const fold = { kind: /** @type {const} */ ('fold'), txn, items: [item], partition: item.partition };
      folds.set(txn.ref, fold);
      rows.push(fold);
    } else {
      const { partition } = item;
      rows.push(item.kind === 'record' ? { kind: 'record', item, txn, standing: where, partition } : { kind: 'marker', item, txn, standing: where, partition, ends: commit ? [txn] : [] });
    }
  }
  for (const row of rows) row.beyond = itemsOf(row).every((item) => item.offset >= boundsOf(item).last_stable_offset);
  if (!single) return { rows, tracks: view === 'committed' ? 0 : found ? dots(rows) : drawTracks(rows, newest, false) };
  const lined = withLines(rows, partitions[0], { newest, view, atEnd, open: transactions.filter((txn) => txn.state === 'open') });
  return { rows: lined, tracks: view === 'committed' ? 0 : drawTracks(lined, newest, true) };
}

/** Returns the log items in this row. @param {T.Row} row @returns {T.Item[]} */
const itemsOf = (row) => (row.kind === 'fold' ? row.items : row.kind === 'record' || row.kind === 'marker' ? [row.item] : []);
/** One row may have the commit markers of several transactions. @param {T.Row} row */
const txnsOf = (row) => (row.kind === 'marker' && row.ends.length > 0 ? row.ends : [row.txn]).filter((txn) => txn !== null);

/**
 * Maps the parts of a transaction in several partitions to one transaction. A producer has one at a time, and all its
 * markers follow all its records, so the rows of its parts overlap.
 * @param {T.Item[]} items @param {Map<string, T.Txn>} txns @returns {Map<string | null, T.Txn>}
 */
function joined(items, txns) {
  const ends = new Map(items.map((item, at) => [item.txn, at]));
  const whole = new Map();
  /** The latest transaction of each producer. @type {Map<number, { txn: T.Txn, partitions: Set<number>, until: number }>} */
  const latest = new Map();
  items.forEach((item, at) => {
    const part = txns.get(item.txn ?? '');
    if (!part || whole.has(part.ref)) return;
    let same = latest.get(part.producer_id);
    if (!same || same.txn.state !== part.state || same.partitions.has(part.partition) || (same.until < at && part.state !== 'open')) {
      same = { txn: { ...part, records: 0 }, partitions: new Set(), until: at };
      latest.set(part.producer_id, same);
    }
    same.partitions.add(part.partition);
    same.until = Math.max(same.until, ends.get(part.ref) ?? at);
    same.txn.records += part.records;
    same.txn.records_exact &&= part.records_exact;
    whole.set(part.ref, same.txn);
  });
  return whole;
}

/** Puts the last stable offset and the high watermark where they stand, if the page reaches them. @param {T.Row[]} rows @param {T.Bounds} bounds @param {{ newest: boolean, view: string, atEnd: boolean, open: T.Txn[] }} how */
function withLines(rows, bounds, { newest, view, atEnd, open }) {
  if (!bounds || rows.length === 0) return rows;
  const { last_stable_offset: stable, high_watermark: watermark } = bounds;
  const { partition } = bounds;
  /** @type {T.Row} */
  const end = { kind: 'line', line: stable === watermark ? 'both' : 'watermark', bounds, partition, txn: null };
  const lined = newest ? [...rows] : [...rows].reverse();
  const shows = (/** @type {number} */ offset) => rows.some((row) => itemsOf(row).some((item) => item.offset === offset));
  const at = lined.filter((row) => row.beyond).length;
  if (stable < watermark && (view === 'committed' ? atEnd : shows(stable) || shows(stable - 1))) lined.splice(at, 0, { kind: 'line', line: 'stable', bounds, partition, txn: null, holder: open.find((txn) => txn.first_offset === stable) });
  // A transaction that is open has no marker yet: its row stands where the marker would come.
  const waiting = [...open].sort((a, b) => a.first_offset - b.first_offset).slice(0, MOST_OPEN).map((txn) => /** @type {T.Row} */ ({ kind: 'open', txn, partition }));
  if (view === 'all' && shows(watermark - 1)) lined.unshift(end, ...waiting);
  if (view === 'committed' && atEnd && stable === watermark) lined.unshift(end);
  return newest ? lined : lined.reverse();
}

/** What a search has found is far apart, so a dot marks each row that is not committed. @param {T.Row[]} rows */
function dots(rows) {
  for (const row of rows) {
    if (row.txn && row.kind !== 'marker' && row.txn.state !== 'committed') row.tracks = [{ track: 0, state: row.txn.state, ref: row.txn.ref, mark: row.kind }];
  }
  return 1;
}

/** Gives each transaction a track from its first row to its marker; one that goes on beyond the page runs to its edge. @param {T.Row[]} rows @param {boolean} newest @param {boolean} single */
function drawTracks(rows, newest, single) {
  /** @type {Map<string, { txn: T.Txn, from: number, to: number, track: number, above?: boolean, below?: boolean }>} */
  const spans = new Map();
  rows.forEach((row, at) => {
    for (const txn of txnsOf(row)) {
      const span = spans.get(txn.ref) ?? { txn, from: at, to: at, track: 0 };
      span.to = at;
      spans.set(txn.ref, span);
    }
  });
  const has = (/** @type {{ from: number, to: number }} */ span, /** @type {number} */ offset) => [rows[span.from], rows[span.to]].some((row) => itemsOf(row).some((item) => item.offset === offset));
  for (const span of spans.values()) {
    const last = rows[newest ? span.from : span.to];
    const ends = single && span.txn.marker_offset !== null ? has(span, span.txn.marker_offset) : last.kind === 'open' || (!single && last.kind !== 'record');
    // Offsets of several partitions do not tell where a transaction begins, so its track ends at its oldest row.
    const begins = !single || has(span, span.txn.first_offset);
    const [top, bottom] = newest ? [ends, begins] : [begins, ends];
    if (!top) { span.from = 0; span.above = true; }
    if (!bottom) { span.to = rows.length - 1; span.below = true; }
  }
  /** The last row of each track. @type {number[]} */
  const free = [];
  for (const span of [...spans.values()].sort((a, b) => a.from - b.from || a.to - b.to)) {
    let track = free.findIndex((until) => until < span.from);
    if (track < 0) track = Math.min(free.length, MAX_TRACKS - 1);
    free[track] = Math.max(free[track] ?? -1, span.to);
    span.track = track;
  }
  const all = [...spans.values()];
  rows.forEach((row, at) => {
    row.tracks = all.filter((span) => span.from <= at && at <= span.to).map((span) => ({
      track: span.track, state: span.txn.state, ref: span.txn.ref,
      up: at > span.from || span.above, down: at < span.to || span.below, mark: !txnsOf(row).includes(span.txn) ? null : row.kind === 'fold' && row.items.some((item) => item.kind === 'marker') ? 'marker' : row.kind,
    }));
  });
  return free.length;
}
