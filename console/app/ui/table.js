// A real table: find-in-page, selection and screen readers work. Pages are bounded, so nothing needs to be virtual.
import { html, useMemo, useState } from '../html.js';
import { counted } from '../words.js';
import { visible } from './text.js';

/** @import * as T from '../types.js' */

const ROWS = 1000;

/** @typedef {{ head: string, down: boolean }} Order */

// Made once: localeCompare() makes a new one for each of thousands of comparisons.
const names = new Intl.Collator('en', { numeric: true });
/** @param {string | number | null} a @param {string | number | null} b */
const compare = (a, b) => (a === null ? -1 : b === null ? 1 : typeof a === 'number' && typeof b === 'number' ? a - b : names.compare(String(a), String(b)));

/**
 * @template Item
 * @param {{ caption: string, columns: T.Column<Item>[], items: Item[], keyOf: keyof Item | ((item: Item, at: number) => string | number), sorted?: Order, stack?: boolean }} props
 *   `stack`: on a phone each row is a list of named values
 */
export function Table({ caption, columns, items, keyOf, sorted, stack }) {
  const [order, setOrder] = useState(/** @type {Order | null} */ (sorted ?? null));
  const [most, setMost] = useState(ROWS);
  const rows = useMemo(() => {
    const by = columns.find((each) => each.head === order?.head)?.by;
    return by ? [...items].sort((a, b) => compare(by(a), by(b)) * (order?.down ? -1 : 1)) : items;
  }, [items, order]);
  const turn = (/** @type {T.Column<Item>} */ column) => setOrder((old) => (old?.head === column.head ? { ...old, down: !old.down } : { head: column.head, down: !!column.number }));
  const classes = (/** @type {T.Column<Item>} */ column) => [column.number && 'number', column.wide && 'wide', column.rank && `rank-${column.rank}`].filter(Boolean).join(' ');
  return html`<div class="table-frame"><table class=${stack ? 'list stack' : 'list'}>
    <caption class="aside">${visible(caption)}</caption>
    <thead><tr>${columns.map((column) => html`
      <th scope="col" class=${classes(column)} title=${column.hint} aria-sort=${order?.head === column.head ? (order.down ? 'descending' : 'ascending') : undefined}>
        ${column.by ? html`<button type="button" class="sort" onClick=${() => turn(column)}>${column.head}</button>` : column.act ? html`<span class="aside">${column.head}</span>` : column.head}</th>`)}</tr></thead>
    <tbody>${rows.slice(0, most).map((item, at) => html`<tr key=${typeof keyOf === 'function' ? keyOf(item, at) : item[keyOf]}>${columns.map((column) => html`<td class=${classes(column)} data-head=${stack && !column.act ? column.head : undefined}>${column.cell(item)}</td>`)}</tr>`)}</tbody>
  </table>${rows.length > most && html`<p><button type="button" onClick=${() => setMost(most + ROWS)}>Show ${counted(Math.min(ROWS, rows.length - most), 'more row')}</button></p>`}</div>`;
}
