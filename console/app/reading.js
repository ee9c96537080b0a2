// Loads the range of a log that the page shows, extends it, and follows the log end.
import { ask, listen, passing, RETRY_MS } from './api.js';
import { useEffect, useMemo, useState } from './html.js';
import { joined } from './paging.js';
import { isFiltered } from './ui/filters.js';

/** @import * as T from './types.js' */

/** Rows that are read at a time. */
export const PAGE = 200;
/** Bytes of a key or value in a list: more than a row has room for. */
const CUT = 256;
/** Beyond this scroll position new rows are held back, because they would move the visible ones. */
const READING_PX = 200;
/** A followed list changes no more often than this. */
const FOLLOW_MS = 400;

/** @typedef {{ partition: string, from: string, filters?: T.Filters, view?: string, producer?: number, until?: number }} Wanted */

/** Keeps at most one request in flight, so responses stay in order. */
class Reader {
  /** @type {T.Stretch | null} */
  answer = null;
  /** @type {T.Problem | null} */
  problem = null;
  /** @type {number | null} */
  since_ms = null;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  timer;
  busy = false;
  outdated = false;
  closed = false;
  /** Whether a search asks again by itself. A followed list is read again all the time, so its search does not. */
  goesOn = true;
  /** How many more rows the running search looks for. */
  sought = 0;

  /** @param {string} topic @param {Wanted} wanted @param {() => void} changed */
  constructor(topic, wanted, changed) { this.topic = topic; this.wanted = wanted; this.changed = changed; }

  again = () => { this.outdated = this.busy; if (!this.busy) this.begin(null); };
  more = () => { if (!this.busy && this.answer?.next) this.begin(this.answer); };
  stop = () => { this.sought = 0; this.changed(); };
  close = () => { this.closed = true; clearTimeout(this.timer); };

  get searching() { return this.sought > 0 && !!this.answer?.next; }

  /** @param {T.Stretch | null} before what to go on from */
  begin(before) {
    this.sought = this.wanted.filters && isFiltered(this.wanted.filters) && this.goesOn ? PAGE : 0;
    this.read(before);
    if (before) this.changed();
  }

  /** @param {T.Stretch | null} before */
  async read(before) {
    clearTimeout(this.timer);
    this.busy = true;
    try {
      const { filters, ...wanted } = this.wanted;
      const page = await ask(`/v1/topics/${encodeURIComponent(this.topic)}/records`, { ...wanted, ...filters, from: before?.next ?? this.wanted.from, limit: this.sought || PAGE, cut: CUT });
      this.sought = page.next ? Math.max(0, this.sought - page.items.length) : 0;
      this.answer = before ? joined(before, page, this.wanted.from === 'newest') : { ...page, dropped: 0 };
      this.problem = null;
      this.since_ms = Date.now();
    } catch (problem) {
      this.problem = /** @type {T.Problem} */ (problem);
      if (!passing(this.problem)) this.sought = 0;
    }
    this.busy = false;
    if (this.closed) return;
    this.changed();
    if (this.outdated) this.again(); else if (passing(this.problem)) this.retry(before); else if (this.searching) this.read(this.answer);
  }

  /** @param {T.Stretch | null} before */
  retry(before) { this.timer = setTimeout(() => (document.hidden ? this.retry(before) : this.read(before)), RETRY_MS); }
}

/** @param {string} topic @param {Wanted} wanted @returns {T.Asked<T.Stretch> & { more: () => void, stop: () => void, searching: boolean }} */
export function useLog(topic, wanted, { live = false } = {}) {
  const [, draw] = useState(0);
  const reader = useMemo(() => new Reader(topic, wanted, () => draw((n) => n + 1)), [topic, JSON.stringify(wanted)]);
  reader.goesOn = !live;
  useEffect(() => { reader.again(); return reader.close; }, [reader]);
  return reader;
}

/**
 * The stream says when there is something new, and how much. The rows come from reading the newest page again: a marker also changes
 * rows that are already there, and only the broker can search values that a list cuts off.
 * @param {string | null} topic null: nothing is followed @param {string} partition @param {() => void} again
 */
export function useFollow(topic, partition, again) {
  // A gap is counted in offsets, so after one the number of records is only a bound.
  const [missed, miss] = useState(/** @type {{ records: number, exact: boolean } | null} */ (null));
  const [broken, setBroken] = useState(false);
  useEffect(() => {
    if (topic === null) return undefined;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer;
    let unseen = /** @type {typeof missed} */ (null);
    const show = () => {
      timer = undefined;
      if (scrollY <= READING_PX) { unseen = null; again(); }
      miss(unseen);
    };
    const heard = (records = 0, exact = true) => {
      unseen = { records: (unseen?.records ?? 0) + records, exact: exact && (unseen?.exact ?? true) };
      timer ??= setTimeout(show, FOLLOW_MS);
    };
    const scrolled = () => { if (unseen && !timer && scrollY <= READING_PX) show(); };
    addEventListener('scroll', scrolled);
    const end = listen(`/v1/topics/${encodeURIComponent(topic)}/live`, { partition, cut: 1 }, {
      ends: () => heard(), gap: ({ skipped }) => heard(skipped, false),
      rows: (/** @type {T.Log} */ { items }) => heard(items.filter((item) => item.kind === 'record').length),
    }, setBroken);
    return () => { end(); removeEventListener('scroll', scrolled); clearTimeout(timer); miss(null); setBroken(false); };
  }, [topic, partition, again]);
  return { missed, broken };
}
