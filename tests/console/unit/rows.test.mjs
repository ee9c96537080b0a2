// node --test: the log's rows, tracks and lines.
import assert from 'node:assert/strict';
import test from 'node:test';
import { arrange, standing } from '../../../console/app/rows.js';
import { indent } from '../../../console/app/ui/bytes.js';
import { clock, iso, lasting, period, sentence, size } from '../../../console/app/words.js';
import { marker, record, txn } from './samples.mjs';

/** @import * as T from '../../../console/app/types.js' */

/** a commits over an aborted b; c is open from 6 on; 7 is outside of any. */
const page = {
  partitions: [{ partition: 0, log_start: 0, last_stable_offset: 6, high_watermark: 8 }],
  items: [record(0, 'a'), record(1, 'b'), record(2, 'b'), marker(3, 'b', 'abort'), record(4, 'a'), marker(5, 'a', 'commit'), record(6, 'c'), record(7)],
  transactions: [txn('a', 'committed', 0, 5), txn('b', 'aborted', 1, 3), txn('c', 'open', 6)],
};
const newest = { ...page, items: [...page.items].reverse() };
const kinds = (/** @type {T.Row[]} */ rows) => rows.map((row) => (row.kind === 'line' ? row.line : row.kind)).join(' ');
const offsetOf = (/** @type {T.Row} */ row) => ('item' in row ? row.item.offset : null);

test('newest first: both ends are lines, an aborted run is one row', () => {
  assert.equal(kinds(arrange(newest).rows), 'watermark open record record stable marker record fold record');
});

test('oldest first is the same, turned round', () => {
  assert.equal(kinds(arrange(page, { newest: false }).rows), 'record fold record marker stable record record open watermark');
});

test('what read_committed sees, and where it stops', () => {
  const { rows, tracks } = arrange(newest, { view: 'committed' });
  assert.equal(kinds(rows), 'stable record record');
  assert.deepEqual(rows.slice(1).map(offsetOf), [4, 0]);
  assert.equal(tracks, 0);
});

test('transactions at the same time have tracks of their own; an open one runs to its row at the end', () => {
  const { rows, tracks } = arrange(newest, { opened: new Set(['b']) });
  assert.equal(tracks, 2);
  const at = (/** @type {number} */ offset) => rows.find((row) => offsetOf(row) === offset)?.tracks?.map((each) => `${each.ref}${each.track}`).sort().join(' ');
  assert.equal(at(2), 'a0 b1');
  assert.equal(rows.find((row) => row.kind === 'open')?.tracks?.[0].ref, 'c');
  assert.equal(rows[0].tracks?.length, 0);
});

test('what was searched for has gaps: no tracks, no lines, nothing folded', () => {
  const { rows } = arrange({ ...newest, items: [record(7), record(2, 'b')] }, { single: false, found: true });
  assert.equal(kinds(rows), 'record record');
  assert.equal(rows[1].standing, 'never');
});

test('a line is drawn only where the page reaches it', () => {
  assert.equal(kinds(arrange({ ...page, items: [record(7), record(6, 'c')] }).rows), 'watermark open record record stable');
  assert.equal(kinds(arrange({ ...page, items: [record(7)] }).rows), 'watermark open record');
  assert.equal(kinds(arrange({ ...page, items: [record(0, 'a')] }).rows), 'record');
  assert.equal(kinds(arrange({ ...page, items: [record(0, 'a')] }, { view: 'committed', atEnd: false }).rows), 'record');
});

test('standing', () => {
  const [bounds] = page.partitions;
  const of = (/** @type {number} */ offset, state = '') => standing({ offset }, state ? { state } : null, bounds);
  assert.deepEqual([of(1), of(7), of(7, 'committed'), of(1, 'aborted'), of(7, 'open')], ['seen', 'waits', 'waits', 'never', 'open']);
});

test('JSON is set apart and not changed', () => {
  assert.equal(indent('{"a":12345678901234567890,"b":[],"c":[1,"\\u202e"]}').map(([, text]) => text).join(''), '{\n  "a": 12345678901234567890,\n  "b": [],\n  "c": [\n    1,\n    "\\u202e"\n  ]\n}');
  assert.throws(() => indent('{"a":'));
});

test('words', () => {
  assert.deepEqual([clock(-1, 0), clock(9e18, 0), iso(9e18)], ['no time', 'no time', '9000000000000000000']);
  assert.deepEqual(['there is none', 'retention.ms is wrong.'].map(sentence), ['There is none.', 'retention.ms is wrong.']);
  assert.deepEqual([lasting(7), lasting(41_230), lasting(60_000), lasting(3_661_000), period(604_800_000), period(-1), size(1_048_576)], ['7 ms', '41.2 s', '1 min', '1 h 1 min', '7 days', 'forever', '1 MiB']);
});

test('with several partitions a transaction has one track, and one row if it is aborted', () => {
  const at = (/** @type {any} */ it, /** @type {number} */ partition) => ({ ...it, partition });
  const items = [
    at(marker(3, 'b0', 'commit'), 0), at(marker(3, 'b1', 'commit'), 1), at(record(2, 'b0'), 0), at(record(2, 'b1'), 1),
    at(marker(1, 'a0', 'abort'), 0), at(marker(1, 'a1', 'abort'), 1), at(record(0, 'a1'), 1), at(record(0, 'a0'), 0),
  ];
  const transactions = [0, 1].flatMap((partition) => [at(txn(`a${partition}`, 'aborted', 0, 1), partition), at(txn(`b${partition}`, 'committed', 2, 3), partition)]);
  const partitions = [0, 1].map((partition) => ({ partition, log_start: 0, last_stable_offset: 4, high_watermark: 4 }));
  const { rows, tracks } = arrange({ partitions, items, transactions }, { single: false });
  assert.equal(kinds(rows), 'marker record record fold');
  assert.equal(rows[3].txn?.records, 2);
  assert.deepEqual([tracks, rows.map((row) => row.tracks?.map((each) => each.ref).join())], [1, ['b0', 'b0', 'b0', 'a0']]);
  assert.equal(kinds(arrange({ partitions, items, transactions }, { single: false, opened: new Set(['a0']) }).rows), 'marker record record marker marker record record');
});
