// node --test: pages of records, joined.
import assert from 'node:assert/strict';
import test from 'node:test';
import { joined, MOST_ROWS } from '../../../console/app/paging.js';
import { marker, record, stretch, txn } from './samples.mjs';

test('the rows read first make room, and stay counted', () => {
  const { items, dropped, scan } = joined(stretch(Array.from({ length: MOST_ROWS }, (_, n) => record(n))), stretch([record(MOST_ROWS)]), false);
  assert.deepEqual([items.length, items[0].offset, dropped, scan.offsets], [MOST_ROWS, 1, 1, MOST_ROWS + 1]);
});

test('a transaction that ends between two pages is as the page nearer to the end has it', () => {
  const [open, ended] = [stretch([record(5, 'a')], [txn('a', 'open', 4)]), [txn('a', 'aborted', 4, 6)]];
  assert.deepEqual(joined(open, stretch([marker(6, 'a', 'abort')], ended), false).transactions, ended);
  assert.deepEqual(joined(open, stretch([record(4, 'a')], [...ended, txn('b', 'open', 7)]), true).transactions, open.transactions);
});

test('a transaction whose beginning comes into reach stays one', () => {
  const first = stretch([marker(9, 'far', 'commit')], [{ ...txn('far', 'committed', 5, 9), records_exact: false }]);
  const { items, transactions } = joined(first, stretch([record(8, 'a')], [{ ...txn('a', 'committed', 0, 9), records: 9 }]), true);
  assert.deepEqual(items.map((item) => item.txn), ['far', 'far']);
  assert.deepEqual(transactions.map((each) => [each.ref, each.records, each.records_exact]), [['far', 9, true]]);
});
