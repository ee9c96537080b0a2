// Joins pages of records that were read one after another, each at its own moment. Pure.

/** @import * as T from './types.js' */

/** Every row is in the DOM, so beyond this limit the rows that were loaded first are dropped. */
export const MOST_ROWS = 1000;

/** A transaction whose first record was beyond a page's reach has another `ref` there. @param {T.Txn} a @param {T.Txn} b */
const same = (a, b) => a.ref === b.ref || (a.partition === b.partition && a.marker_offset !== null && a.marker_offset === b.marker_offset);

/**
 * The page that is nearest to the end of the log says where it ends and what is open, because the rows there have to agree with that.
 * @param {T.Stretch} before @param {T.Log} page what `before.next` led to @param {boolean} newest whether they are read backwards
 * @returns {T.Stretch}
 */
export function joined(before, page, newest) {
  const [near, far] = newest ? [before, page] : [page, before];
  const transactions = new Map(near.transactions.map((txn) => [txn.ref, txn]));
  /** @type {Map<string | null, string>} */
  const renamed = new Map();
  for (const txn of far.transactions) {
    const known = near.transactions.find((each) => same(each, txn));
    if (known) renamed.set(txn.ref, known.ref);
    if (!known) transactions.set(txn.ref, txn);
    else if (!known.records_exact && txn.records >= known.records && txn.state === known.state) transactions.set(known.ref, { ...txn, ref: known.ref });
  }
  const further = far.items.map((item) => ({ ...item, txn: renamed.get(item.txn) ?? item.txn }));
  const all = newest ? [...near.items, ...further] : [...further, ...near.items];
  const items = all.slice(-MOST_ROWS);
  const needed = new Set([...items.map((item) => item.txn), ...near.transactions.filter((txn) => txn.state === 'open').map((txn) => txn.ref)]);
  // A search reads the partitions of a wide topic in groups.
  const partitions = [...near.partitions, ...far.partitions.filter((one) => near.partitions.every((other) => other.partition !== one.partition))];
  const sum = (/** @type {'offsets' | 'records' | 'aborted_records' | 'markers' | 'too_large' | 'undecoded' | 'unparsed'} */ name) => (before.scan[name] ?? 0) + (page.scan[name] ?? 0);
  return {
    now_unix_ms: near.now_unix_ms, partitions, items, transactions: [...transactions.values()].filter((txn) => needed.has(txn.ref)),
    next: page.next, offsets_left: page.offsets_left, dropped: before.dropped + all.length - items.length,
    scan: {
      ...page.scan, offsets: sum('offsets'), records: sum('records'), aborted_records: sum('aborted_records'), markers: sum('markers'), too_large: sum('too_large'), undecoded: sum('undecoded'), unparsed: sum('unparsed'),
      unanswered: before.scan.unanswered ?? page.scan.unanswered, unreadable: [...new Set([...before.scan.unreadable, ...page.scan.unreadable])],
    },
  };
}
