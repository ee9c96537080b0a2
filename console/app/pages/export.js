// Downloads all records of the current view, not only those on the page.
import { relative } from '../api.js';
import { html } from '../html.js';
import { Dialog } from '../ui/dialog.js';
import { isFiltered, Sought } from '../ui/filters.js';
import { counted, iso } from '../words.js';

/** @import * as T from '../types.js' */

/** @param {{ topic: T.Topic, wanted: { partition: string, from: string, view: string }, filters: T.Filters, scan?: T.Scan, onClose: () => void }} props */
export function Export({ topic, wanted, filters, scan, onClose }) {
  const { partition, from, view } = wanted;
  const unsearched = (scan?.undecoded ?? 0) + (scan?.unparsed ?? 0);
  const [kind, value] = from.split(':');
  const since = kind === 'offset' ? ` from offset ${value} on` : kind === 'time' ? ` from ${iso(Number(value))} on` : '';
  const link = (/** @type {string} */ format, /** @type {string} */ name) => html`<a class="quiet" download href=${relative(`/v1/topics/${encodeURIComponent(topic.name)}/export`, { ...wanted, ...filters, format })}>Download ${name}</a>`;
  return html`<${Dialog} title="Download these records" onClose=${onClose}>
    <p>The file has ${view === 'committed' ? 'the committed' : 'all'} records of ${partition === '' ? 'all partitions' : `partition ${partition}`}${since}${isFiltered(filters) && html` that contain <${Sought} filters=${filters} />`}, oldest first in each partition.
      ${unsearched > 0 && html` <strong>It lacks the records that cannot be searched,</strong> of which the page has met ${counted(unsearched, 'record')}. The broker's log gets their total.`}
      ${view !== 'committed' && html` <strong>That includes aborted and open records.</strong> They are marked in the file, and <code>oncelog produce</code> does not write them back. To leave them out, choose “As read_committed” first.`}</p>
    <div class="block"><div class="deed"><p class="dim">JSON Lines preserves every byte. <code>oncelog produce --json</code> writes the file's records to a topic.</p>${link('jsonl', 'JSON Lines')}</div>
      <div class="deed"><p class="dim">CSV is for spreadsheets. A value that looks like a formula is prefixed with an apostrophe.</p>${link('csv', 'CSV')}</div></div></${Dialog}>`;
}
