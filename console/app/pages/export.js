// Downloads all records of the current view, not only those on the page.
import { relative, useAsk } from '../api.js';
import { html, useState } from '../html.js';
import { Notice } from '../ui/bits.js';
import { Dialog } from '../ui/dialog.js';
import { isFiltered, Sought } from '../ui/filters.js';
import { counted, iso } from '../words.js';

/** @import * as T from '../types.js' */

const newId = () => Math.floor(Math.random() * Number.MAX_SAFE_INTEGER);

/** @param {{ topic: T.Topic, wanted: { partition: string, from: string, view: string }, filters: T.Filters, scan?: T.Scan, onClose: () => void }} props */
export function Export({ topic, wanted, filters, scan, onClose }) {
  const { partition, from, view } = wanted;
  const unsearched = (scan?.undecoded ?? 0) + (scan?.unparsed ?? 0);
  const [kind, value] = from.split(':');
  const since = kind === 'offset' ? ` from offset ${value} on` : kind === 'time' ? ` from ${iso(Number(value))} on` : '';
  const path = `/v1/topics/${encodeURIComponent(topic.name)}/export`;
  const [skips, skip] = useState(false);
  // A browser does not say why a download has failed, so each has an id by which the broker is asked.
  const [{ begun, next }, setIds] = useState(() => ({ begun: 0, next: newId() }));
  const end = /** @type {{ failure: string | null } | null} */ (/** @type {unknown} */ (useAsk(begun ? `${path}/${begun}` : null, {}, { every_ms: 1000 }).answer));
  // The link must keep its address until the browser has followed it.
  const begin = () => setTimeout(() => setIds({ begun: next, next: newId() }));
  const link = (/** @type {string} */ format, /** @type {string} */ name) => html`<a class="quiet" download onClick=${begin} href=${relative(path, { ...wanted, ...filters, format, id: next, skip_unsearched: skips ? 'true' : '' })}>Download ${name}</a>`;
  return html`<${Dialog} title="Download these records" onClose=${onClose}>
    <p>The file has ${view === 'committed' ? 'the committed' : 'all'} records of ${partition === '' ? 'all partitions' : `partition ${partition}`}${since}${isFiltered(filters) && html` that contain <${Sought} filters=${filters} />`}, oldest first in each partition.
      ${unsearched > 0 && html` <strong>The page has met ${counted(unsearched, 'record')} that cannot be searched.</strong> The download fails at such records, unless you leave them out.`}
      ${view !== 'committed' && html` <strong>That includes aborted and open records.</strong> They are marked in the file, and <code>oncelog produce</code> does not write them back. To leave them out, choose “As read_committed” first.`}</p>
    ${isFiltered(filters) && html`<label class="switch"><input type="checkbox" checked=${skips} onChange=${() => skip(!skips)} /><span>Leave out records that cannot be searched</span></label>`}
    ${end?.failure && html`<${Notice} kind="bad"><p role="alert"><strong>The download has failed.</strong> ${end.failure}</p></${Notice}>`}
    <div class="block"><div class="deed"><p class="dim">JSON Lines preserves every byte. <code>oncelog produce --json</code> writes the file's records to a topic.</p>${link('jsonl', 'JSON Lines')}</div>
      <div class="deed"><p class="dim">CSV is for spreadsheets. So that none runs a formula, an apostrophe is put before =, +, - or @ at the start of a value, and within it after a semicolon, a tab or a line break. Numbers are not changed.</p>${link('csv', 'CSV')}</div></div></${Dialog}>`;
}
