// A group's audit: its stored rules, a form for a rule, and the ids whose inputs and results do not balance by it.
import { now, useAsk, useLongAsk } from '../api.js';
import { html, useMemo } from '../html.js';
import { may } from '../rights.js';
import { adjust, Link } from '../router.js';
import { Choice, Failed, Notice, Searching, Waiting } from '../ui/bits.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { StoredRule, storedRules, StoreRule } from './rules.js';

/** @import * as T from '../types.js' */

const AGES = [['3600000', 'Last hour'], ['86400000', 'Last 24 hours'], ['all', 'All records']];
const EXPECTED = [['', 'one result'], ['some', 'one or more'], ['at-most-one', 'at most one']];
/** Each parameter of a rule that is typed, with its label and its placeholder. */
const FIELDS = [
  ['match', 'Match by', 'key, trace, header:NAME or a field'],
  ['results', 'Result topics', 'the one that it writes'],
  ['inputs', 'Input topics', 'those that it reads'],
  ['where', 'Only inputs with', 'FIELD=VALUE'],
  ['results_where', 'Only results with', 'FIELD=VALUE'],
  ['within_ms', 'Results may follow by (ms)', '60000 without transactions'],
];
const NAMES = [...FIELDS.map(([name]) => name), 'expect'];

/** @param {(name: string) => unknown} valueOf @returns {T.Given} */
const collect = (valueOf) => Object.fromEntries(NAMES.map((name) => [name, String(valueOf(name) ?? '').trim()]));

/** Returns the parameters of a route's query that state a rule. @param {T.Given} query */
export const ruleOf = (query) => ({ ...collect((name) => query[name]), where: query.where?.split('\n') });

/** Only a rule that holds is green. @param {T.Audit} audit @returns {[kind: string, heading: string]} */
function headline({ exit_code: code, rule }) {
  if (code === 1) return ['bad', rule === null ? 'Input was skipped or repeated.' : 'The rule is broken.'];
  if (rule === null) return ['open', 'No rule has been checked.'];
  return code === 0 ? ['good', 'The rule holds.'] : ['open', 'The rule cannot be verified.'];
}

/** @param {T.Query} query what a trace needs to agree with this audit @returns {T.Column<T.Finding>[]} */
function columns(query) {
  const links = (/** @type {string[]} */ records) => records.map((record) => html`<${Link} class="place" to=${['trace', record]} query=${query}>${record}</${Link}> `);
  return [
    { head: 'Finding', cell: ({ verdict }) => html`<span class="strong ${verdict === 'unverified' ? 'open' : 'bad'}-text">${verdict}</span>` },
    { head: 'Id', cell: ({ id }) => id !== null && html`<span class="mono"><${Raw} text=${id} cut=${60} /></span>` },
    { head: 'Inputs', cell: ({ inputs }) => inputs.length > 0 && html`<span>${links(inputs)}</span>` },
    { head: 'Results', cell: ({ results }) => results.length > 0 && html`<span>${links(results)}</span>` },
    { head: 'Why', wide: true, cell: ({ why, transaction }) => html`<span><${Raw} text=${why} />.${transaction !== null && html` <${Link} to=${['transactions']} query=${{ number: transaction }}>Open the transaction</${Link}>.`}</span>` },
  ];
}

/** @param {{ query: T.Given, again: () => void }} props */
function RuleForm({ query, again }) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const typed = new FormData(/** @type {HTMLFormElement} */ (event.target));
    const rule = collect((name) => typed.get(name));
    if (!query.rule && NAMES.every((name) => rule[name] === (query[name] ?? ''))) again(); else adjust({ ...rule, rule: '' });
  };
  return html`<form class="rule" aria-label="Rule" onSubmit=${submit}>
    ${FIELDS.map(([name, label, placeholder]) => html`<label class="field"><span>${label}</span><input name=${name} placeholder=${placeholder} value=${query[name] ?? ''} /></label>`)}
    <label class="field"><span>Each input has</span><select name="expect">${EXPECTED.map(([value, text]) => html`<option value=${value} selected=${value === (query.expect ?? '')}>${text}</option>`)}</select></label>
    <button type="submit">Audit</button></form>`;
}

/** @param {{ suggestion: T.Suggestion }} props */
function Suggested({ suggestion: { flags, fit } }) {
  const given = new Map(flags);
  return html`<div class="bar suggested"><button type="button" onClick=${() => adjust(collect((name) => given.get(name)))}>Check this rule</button>
    <span class="mono"><${Raw} text=${flags.map(([name, value]) => `--${name} ${value}`).join(' ')} /></span><span class="dim">${fit}</span></div>`;
}

/** @param {{ id: string, query: T.Given, offer: (rule: string) => T.Content }} props */
function Counted({ id, query, offer }) {
  const { age = '86400000' } = query;
  const since = useMemo(() => (age === 'all' ? undefined : now() - Number(age)), [age]);
  const { answer, problem, progress, again } = useLongAsk(/** @type {const} */ (`/v1/groups/${encodeURIComponent(id)}/audit`), { since_unix_ms: since, rule: query.rule, ...ruleOf(query) });
  const rule = collect((name) => query[name]);
  const [kind, heading] = answer ? headline(answer) : [];
  return html`<div class="bar"><${Choice} label="Time" name="age" value=${age} options=${AGES} onChange=${(/** @type {string} */ next) => adjust({ age: next })} /></div>
    <${RuleForm} key=${JSON.stringify(rule)} query=${query} again=${again} />
    <${Failed} problem=${problem} />${!answer && !problem && html`<${Searching} progress=${progress} />`}
    ${answer && html`<${Notice} kind=${kind}><p><strong>${heading}</strong> <${Raw} text=${[...answer.doubts, ...answer.summary].join(' ')} />${answer.rule !== null && html` <span class="mono"><${Raw} text=${answer.rule} /></span>`}</p></${Notice}>
      ${answer.rule !== null && offer(answer.rule)}
      ${answer.suggestions.map((suggestion) => html`<${Suggested} suggestion=${suggestion} />`)}
      ${answer.findings.length > 0 && html`<div class="audit"><${Table} stack caption="Audit of ${id}" columns=${columns(rule.match ? { group: id, ...rule } : {})} items=${answer.findings} keyOf=${(/** @type {T.Finding} */ _, /** @type {number} */ at) => at} /></div>`}`}`;
}

/** @param {{ id: string, group: T.Guarded | null, query: T.Given }} props */
export function Audit({ id, group, query }) {
  const sees = may(group, 'DescribeConfigs');
  const { answer, problem, again } = useAsk(sees ? /** @type {const} */ (`/v1/groups/${encodeURIComponent(id)}/settings`) : null, {}, { every_ms: 2000 });
  if (sees && !answer && !problem) return html`<${Waiting} />`;
  const stored = storedRules(answer?.settings ?? []);
  const offer = (/** @type {string} */ rule) => !query.rule && !stored.some((each) => each.rule === rule) && html`<${StoreRule} id=${id} group=${group} rule=${rule} taken=${stored.map((each) => each.name)} again=${again} />`;
  // A count reads both topics, which a visit to the stored findings should not start.
  const counts = stored.length === 0 || !!query.rule || NAMES.some((name) => query[name]);
  return html`<${Failed} problem=${problem} />${stored.map((each) => html`<${StoredRule} key=${each.name} id=${id} group=${group} stored=${each} again=${again} />`)}
    ${answer && stored.length === 0 && html`<p class="scan">The group has no stored rule, so the broker does not audit it by itself.</p>`}
    ${stored.length > 0 && html`<h2 class="section">Count by a rule</h2>`}
    ${counts ? html`<${Counted} id=${id} query=${query} offer=${offer} />` : html`<${RuleForm} query=${query} again=${() => adjust({ rule: stored[0]?.name })} />`}`;
}
