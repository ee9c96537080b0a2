// The small parts that pages are made of.
import { html } from '../html.js';
import { adjust } from '../router.js';
import { count, counted, countOrUnknown, lasting, STATES, timeLimit } from '../words.js';

/** @import * as T from '../types.js' */

/**
 * A radio group that looks like one control.
 * @param {{ label: string, name: string, value: string, options: string[][], onChange: (value: string) => void }} props `options`: value, text, tooltip
 */
export const Choice = ({ label, name, value, options, onChange }) => html`
  <fieldset class="choice"><legend class="aside">${label}</legend>
    ${options.map(([option, text, title]) => html`
      <label title=${title}><input type="radio" name=${name} value=${option} checked=${value === option} onChange=${() => onChange(option)} /><span>${text}</span></label>`)}
  </fieldset>`;

/** Narrows a page's list. What is typed is part of the address. @param {{ what: string, value?: string }} props */
export const Filter = ({ what, value = '' }) => html`<input id="filter" type="search" placeholder="Filter ${what}" aria-label="Filter ${what}" value=${value} onInput=${(/** @type {T.Typed} */ event) => adjust({ filter: event.target.value })} />`;

/** @param {{ state: string }} props */
export const State = ({ state }) => {
  const [word, meaning] = STATES[state] ?? [state, ''];
  return html`<span class="state ${word}" title=${meaning}>${word}</span>`;
};

/** @param {{ share: number, late: boolean, label: string }} props */
export const Meter = ({ share, late, label }) => html`<span class=${late ? 'meter late' : 'meter'} role="meter" aria-label=${label} aria-valuemin="0" aria-valuemax="100" aria-valuenow=${Math.round(share * 100)}><i style=${{ width: `${share * 100}%` }}></i></span>`;

/** How old a transaction is against its timeout. @param {{ age_ms?: number | null, timeout_ms?: number | null, time_left_ms?: number | null }} props */
export function Age({ age_ms, timeout_ms, time_left_ms }) {
  if (age_ms === null || age_ms === undefined) return html`<span class="dim">nothing open</span>`;
  if (!timeout_ms) return html`<span class="age"><span class="figure bad-text">${lasting(age_ms)}</span><span class="dim">no timeout</span></span>`;
  const limit_ms = timeLimit({ age_ms, timeout_ms, time_left_ms });
  const share = Math.min(1, age_ms / limit_ms);
  return html`<span class="age"><span class="figure">${lasting(age_ms)}</span>
    <${Meter} share=${share} late=${share > 0.5} label="Elapsed part of the timeout" /><span class="dim">of ${lasting(limit_ms)}</span></span>`;
}

/** @param {{ items: (false | null | undefined | T.Content[])[] }} props `items`: name, value, and what explains it */
export const Facts = ({ items }) => html`<dl class="facts">${items.filter((each) => !!each).map(([name, value, hint]) => html`
  <div><dt>${name}</dt><dd>${value}${hint && html`<small>${hint}</small>`}</dd></div>`)}</dl>`;

/** The loading indicator. It appears after a delay, so that quick responses do not flicker. */
export const Waiting = () => html`<p class="waiting" role="status">Reading…</p>`;

/** @param {{ progress: T.Progress | null }} props */
export function Searching({ progress }) {
  if (!progress) return html`<${Waiting} />`;
  if ('ms' in progress) return html`<p class="waiting" role="status">Waiting ${Math.ceil(progress.ms / 1000)} s for results that may follow their offsets</p>`;
  return html`<p class="waiting age" role="status"><${Meter} share=${progress.done / progress.total} late=${false} label="Progress" />Read ${count(progress.done)} of ${counted(progress.total, 'entry', 'entries')}</p>`;
}

/** @param {{ title: string, alone?: boolean, children: T.Content }} props `alone`: nothing else heads the page */
export const Empty = ({ title, alone, children }) => html`<div class="empty">${alone ? html`<h1>${title}</h1>` : html`<h2>${title}</h2>`}${children}</div>`;

/** Shows a query's error, above the rows of the last successful response if there is one. @param {Partial<T.Asked<any>>} props */
export function Failed({ problem, since_ms, again }) {
  if (!problem) return null;
  const old = since_ms ? ` What you see is from ${new Date(since_ms).toLocaleTimeString('en-GB')}.` : '';
  return html`<div class="notice bad" role="alert"><p><strong>${problem.message}</strong>${old}${problem.status === 0 ? ' The console retries every 2 seconds.' : ''}</p>
    ${again && html`<button type="button" onClick=${again}>Retry</button>`}</div>`;
}

/** Says that the broker truncated a list. @param {{ page: T.Page<unknown> | null, filtered?: boolean }} props */
export const Shortened = ({ page, filtered }) => page && page.total > page.items.length && html`<p class="scan">Only the first ${count(page.items.length)} of ${count(page.total)} were read.${filtered && ' The filter finds the others by the beginning of their name.'}</p>`;

/** Shows why an action failed. @param {{ problem: Error | null }} props */
export const Refused = ({ problem }) => problem && html`<p class="bad-text" role="alert">${problem.message}</p>`;

/** @param {{ kind?: '' | 'open' | 'bad' | 'good', children: T.Content }} props */
export const Notice = ({ kind = '', children }) => html`<div class="notice ${kind}">${children}</div>`;

/** The lag in offsets, as `oncelog group show` has it. Markers and aborted records can make it larger than the work that is left. @param {T.Lag} lag */
export const lagCell = ({ lag_stable: offsets, left_records: records }) => html`<span>${countOrUnknown(offsets)}${records !== null && records !== offsets && html` <small class="dim">(${counted(records, 'record')})</small>`}</span>`;

/** @type {T.Column<T.Lag>} */
export const LAG_AGE = { head: 'Lag age', number: true, rank: 2, by: (each) => each.lag_age_ms, cell: ({ lag_age_ms: age }) => (age === null ? 'unknown' : age > 0 && lasting(age)), hint: 'The age of the oldest record that the group can read and has not finished' };
