// The filters of a search for records: a text, the exact key, fields of the value, and the latest time. All are in the address.
import { html } from '../html.js';
import { adjust, parse } from '../router.js';
import { counted, iso, localTime, zone } from '../words.js';
import { Notice } from './bits.js';
import { Raw } from './text.js';

/** @import * as T from '../types.js' */

/** The parameters that the broker takes for the filters of an address. @param {T.Given} query @returns {T.Filters} */
export const filtersOf = ({ search = '', key = '', where = '', until = '' }) => ({ search, key, where: where.split('\n').filter(Boolean), until_unix_ms: until });

export const isFiltered = (/** @type {T.Filters} */ { search, key, where, until_unix_ms: until }) => !!(search || key || until) || where.length > 0;

export const NO_FILTERS = { search: undefined, key: undefined, where: undefined, until: undefined };

/** Adds FIELD=VALUE to the page's filters. @param {string} condition */
export const filterBy = (condition) => adjust({ where: [...new Set([...filtersOf(parse(location.hash).query).where, condition])].join('\n') });

/** Says what is looked for: “needle” and the key “k”. @param {{ filters: T.Filters }} props */
export function Sought({ filters: { search, key, where, until_unix_ms: until } }) {
  const parts = [search && `“${search}”`, key && `the key “${key}”`, ...where, until && `a time up to ${iso(Number(until))}`];
  return html`<${Raw} text=${parts.filter(Boolean).join(' and ')} cut=${1100} />`;
}

/** @param {{ search?: string, again: () => void }} props `again`: Enter repeats an unchanged search */
export const SearchField = ({ search = '', again }) => html`<input id="search" type="search" placeholder="Search keys, values and headers" aria-label="Search keys, values and headers" value=${search}
  onKeyDown=${(/** @type {KeyboardEvent & T.Typed} */ event) => event.key === 'Enter' && event.target.value === search && again()}
  onChange=${(/** @type {T.Typed} */ event) => adjust({ search: event.target.value, record: undefined })} onInput=${(/** @type {T.Typed} */ event) => event.target.value === '' && adjust({ search: undefined })} />`;

/** @param {{ query: T.Given }} props */
export function ExactFields({ query }) {
  const { key, where, until_unix_ms: until } = filtersOf(query);
  const add = (/** @type {T.Typed} */ { target }) => {
    if (!target.value || !target.reportValidity()) return;
    filterBy(target.value);
    target.value = '';
  };
  return html`<label class="pair"><span>Key</span><input class="exact" placeholder="exactly" spellcheck="false" value=${key} onChange=${(/** @type {T.Typed} */ event) => adjust({ key: event.target.value, record: undefined })} /></label>
    <label class="pair"><span>Field</span><input class="exact" placeholder="customer.id=42" pattern="[^=]+=.*" title="FIELD=VALUE" spellcheck="false" onChange=${add} /></label>
    <label class="pair"><span>Until (${zone(Number(until) || Date.now())})</span><input type="datetime-local" step="1" value=${until ? localTime(Number(until)) : ''} onChange=${(/** @type {T.Typed} */ event) => adjust({ until: new Date(event.target.value).getTime() || undefined })} /></label>
    ${where.map((condition) => html`<button type="button" class="condition kept" key=${condition} title="Remove this filter" onClick=${() => adjust({ where: where.filter((each) => each !== condition).join('\n') })}><${Raw} text=${condition} cut=${60} /> ×</button>`)}`;
}

/** Says which records a page or a search lacks. @param {{ scan: T.Scan, partitions: number, of?: string }} props `of`: the topic, on a page with several */
export function LeftOut({ scan: { partitions_left_out: left, too_large: large, undecoded, unparsed = 0, unreadable }, partitions, of }) {
  const note = (/** @type {string} */ text, kind = '') => html`<${Notice} kind=${kind}><p>${of && html`<strong>${of}:</strong> `}${text}</p></${Notice}>`;
  return html`${left > 0 && note(`Only the first ${partitions - left} of ${counted(partitions, 'partition')} are read together. To see another partition, select it under “Partition”.`)}
    ${large > 0 && note(`${counted(large, 'record is', 'records are')} left out, because reading the batch would need more memory than the console may use. Consumers are not affected.`)}
    ${undecoded > 0 && note(`${counted(undecoded, 'record')} could not be decoded or decrypted, so the search has seen only the stored bytes and may have missed a match.`)}
    ${unparsed > 0 && note(`${counted(unparsed, 'record')} could not be searched, because the JSON is invalid or too deeply nested.`)}
    ${unreadable.length > 0 && note(`${unreadable.length === 1 ? 'Partition' : 'Partitions'} ${unreadable.join(', ')} could not be read: records are missing here.`, 'bad')}`;
}
