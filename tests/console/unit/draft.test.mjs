// node --test: from the form's fields to a record.
import assert from 'node:assert/strict';
import test from 'node:test';
import { draftOf, recordOf } from '../../../console/app/draft.js';

test('what is typed', () => {
  assert.deepEqual(recordOf({ ...draftOf(null), headers: 'url: a:b=c\nce:id=a:b\n\nbare\nnone: (null)\nraw: (base64) /w', partition: '0' }, null), {
    key: null, value: { text: '' }, partition: 0, transaction: null,
    headers: [{ name: 'url', value: { text: 'a:b=c' } }, { name: 'ce:id', value: { text: 'a:b' } }, { name: 'bare', value: { text: '' } }, { name: 'none', value: null }, { name: 'raw', value: { base64: '/w==' } }],
  });
});

test('adding a header to a copy leaves all else as it was', () => {
  const copy = { partition: 0, key: { size: 0, text: '' }, value: { size: 2, text: '\r\n' }, headers: [{ name: 'a', value: { size: 6, text: '(null)' } }, { name: 'a', value: null }, { name: ' b:\n', value: { size: 1, text: ' ' } }] };
  const draft = draftOf(copy);
  const { key, value, headers } = recordOf({ ...draft, headers: `${draft.headers}\nc: d` }, copy);
  assert.deepEqual([key, value, headers], [{ text: '' }, { text: '\r\n' }, [...copy.headers, { name: 'c', value: { text: 'd' } }]]);
});

test('a copy of text keeps its kind of line break', () => {
  const copy = (/** @type {string} */ text) => ({ partition: 0, key: null, value: { size: text.length, text }, headers: [] });
  const draft = draftOf(copy('a\r\nb'));
  assert.deepEqual([draft.format, draft.value], ['text', 'a\nb']);
  assert.deepEqual(recordOf({ ...draft, value: 'a\nb\nc' }, copy('a\r\nb')).value, { text: 'a\r\nb\r\nc' });
  assert.equal(draftOf(copy('a\r\nb\n')).format, 'base64');
});

test('an edited header keeps its name', () => {
  const copy = { partition: 0, key: null, value: null, headers: [{ name: 'k=1', value: { size: 3, text: 'old' } }] };
  assert.deepEqual(recordOf({ ...draftOf(copy), headers: 'k=1: new' }, copy).headers, [{ name: 'k=1', value: { text: 'new' } }]);
});
