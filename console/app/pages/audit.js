// A group's audit: whether each range of its input was processed exactly once.
import { now, useLongAsk } from '../api.js';
import { html, useMemo } from '../html.js';
import { adjust, Link } from '../router.js';
import { Choice, Failed, Notice, Searching } from '../ui/bits.js';
import { RunLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { span } from '../words.js';

/** @import * as T from '../types.js' */

const AGES = [['3600000', 'Last hour'], ['86400000', 'Last 24 hours'], ['all', 'Whole history']];

/** @type {Record<T.Verdict, '' | 'good' | 'open' | 'bad'>} */
const KINDS = { once: 'good', waiting: '', before_its_start: '', not_on_record: 'open', unverified: 'open', again: 'bad', skipped: 'bad', no_result: 'bad' };
const ORDER = ['bad', 'open', 'good', ''];

/** @type {Record<T.Audit['exit_code'], [kind: string, heading: string]>} */
const RESULTS = { 0: ['good', 'No input was lost or repeated.'], 1: ['bad', 'Input was lost or repeated.'], 3: ['open', 'Some input cannot be verified.'] };

/** @param {T.AuditRow} row */
function why({ topic, partition, first_offset: first, verdict, why: text, transaction }) {
  const isFinding = KINDS[verdict] === 'bad' || verdict === 'unverified';
  return text !== null && html`<span><${Raw} text=${text} />.${transaction !== null && html` <${Link} to=${['transactions']} query=${{ number: transaction }}>Open the transaction</${Link}>.`}${isFinding && topic !== null && html` <${Link} to=${['trace', `${topic}:${partition}:${first}`]}>Trace offset ${first}</${Link}>.`}</span>`;
}

/** @type {T.Column<T.AuditRow>[]} */
const COLUMNS = [
  { head: 'Partition', cell: (row) => (row.topic === null ? html`<span class="dim">a topic that you may not see</span>` : html`<span class="place">${row.topic}-${row.partition}</span>`) },
  { head: 'Offsets', cell: (row) => html`<span class="figure">${row.topic === null ? span(row) : html`<${RunLink} run=${row} />`}</span>` },
  { head: 'Verdict', cell: (row) => html`<span class=${KINDS[row.verdict] ? `strong ${KINDS[row.verdict]}-text` : 'dim'}>${row.verdict.replaceAll('_', ' ')}</span>` },
  { head: 'Why', wide: true, cell: why },
];

/** @param {{ id: string, query: T.Given }} props */
export function Audit({ id, query: { age = '86400000', match = '' } }) {
  const since = useMemo(() => (age === 'all' ? undefined : now() - Number(age)), [age]);
  const { answer, problem, progress, again } = useLongAsk(/** @type {const} */ (`/v1/groups/${encodeURIComponent(id)}/audit`), { since_unix_ms: since, match });
  const [kind, heading] = RESULTS[answer?.exit_code ?? 3];
  const rows = ORDER.flatMap((wanted) => answer?.ranges.filter((row) => KINDS[row.verdict] === wanted) ?? []);
  return html`<div class="bar"><${Choice} label="Time" name="age" value=${age} options=${AGES} onChange=${(/** @type {string} */ next) => adjust({ age: next })} />
      <label class="pair" title="Declares that each input has one result with the same trace id, key or JSON field">Match results by <input class="exact" placeholder="trace, key or field" value=${match} onChange=${(/** @type {T.Typed} */ event) => adjust({ match: event.target.value })} /></label>
      <button type="button" onClick=${again}>Audit again</button></div>
    <${Failed} problem=${problem} />${!answer && !problem && html`<${Searching} progress=${progress} />`}
    ${answer && html`<${Notice} kind=${kind}><p><strong>${heading}</strong> <${Raw} text=${[...answer.gaps, ...answer.summary].join(' ').replaceAll('--match', 'matching')} /></p></${Notice}>
      ${rows.length > 0 && html`<div class="audit"><${Table} stack caption="Audit of ${id}" columns=${COLUMNS} items=${rows} keyOf=${(/** @type {T.AuditRow} */ _, /** @type {number} */ at) => at} /></div>`}`}`;
}
