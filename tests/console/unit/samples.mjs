// Parts of the API's answers, with only what a test is about spelt out.

/** @import * as T from '../../../console/app/types.js' */

/** @param {number} offset @param {string | null} ref @returns {T.Entry} */
export const record = (offset, ref = null) => ({ kind: 'record', partition: 0, offset, txn: ref, timestamp_unix_ms: 0, timestamp_type: 'create', key: null, value: null, headers: [], size_bytes: 0, compression: 'none', producer: null });

/** @param {number} offset @param {string} ref @param {T.Marker['outcome']} outcome @returns {T.Marker} */
export const marker = (offset, ref, outcome) => ({ kind: 'marker', partition: 0, offset, txn: ref, timestamp_unix_ms: 0, outcome });

/** @param {string} ref @param {T.Txn['state']} state @param {number} first_offset @param {number | null} marker_offset @returns {T.Txn} */
export const txn = (ref, state, first_offset, marker_offset = null) => ({ ref, state, first_offset, marker_offset, transactional_id: ref, producer_id: 1, producer_epoch: 0, partition: 0, records: 1, records_exact: true, began_unix_ms: 0, open_ms: null });

/** @param {T.Item[]} items @param {T.Txn[]} transactions @returns {T.Stretch} */
export const stretch = (items, transactions = []) => ({
  now_unix_ms: 0, partitions: [], items, transactions, next: null, offsets_left: 0, dropped: 0,
  scan: { offsets: items.length, records: items.length, aborted_records: 0, markers: 0, ended_by: 'limit', partitions_left_out: 0, too_large: 0, undecoded: 0, unreadable: [] },
});
