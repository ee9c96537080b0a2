// A group's stored audit rules: what the broker's own check has found, and the dialogs that store a rule or accept findings.
import { change, now } from '../api.js';
import { html, useState } from '../html.js';
import { needs } from '../rights.js';
import { Link } from '../router.js';
import { Notice } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { ago, count, counted } from '../words.js';

/** @import * as T from '../types.js' */

const RULE = 'audit.rule.';
const SINGLY_ACCEPTED = 50;

/** @type {Record<T.AuditStatus['state'], [kind: string, words: string]>} */
const STATES = {
  holds: ['good', 'holds'], waiting: ['', 'waits for its first passed input'], unverified: ['open', 'cannot be verified for some records'],
  behind: ['open', 'is not fully checked'], failing: ['bad', 'cannot be checked'], broken: ['bad', 'is broken'],
};

/** @param {T.Setting[]} settings @returns {T.StoredRule[]} */
export function storedRules(settings) {
  const parsed = (/** @type {string} */ key) => JSON.parse(settings.find((each) => each.name === key)?.value ?? 'null');
  return settings.filter((each) => each.name.startsWith(RULE)).map(({ name: key, value: rule }) => {
    const name = key.slice(RULE.length);
    return { name, rule, status: parsed(`audit.status.${name}`), accepted: parsed(`audit.accepted.${name}`) };
  });
}

/** @param {string} id @param {Record<string, string>} settings */
const configure = (id, settings) => change('PATCH', `/v1/groups/${encodeURIComponent(id)}/settings`, settings);

/** @param {T.AuditStatus} status */
const found = (status) => status.missing + status.extra + status.unverified;

/** @param {T.AuditStatus} status */
const listed = (status) => status.findings.reduce((sum, each) => sum + each.count, 0);

/** @param {T.AuditStatus} status */
function summary(status) {
  const sums = /** @type {const} */ (['missing', 'extra', 'unverified', 'unchecked']).filter((name) => status[name] > 0).map((name) => `, ${count(status[name])} ${name}`);
  const began = status.since_unix_ms === null ? '' : ` It began ${ago(now() - status.since_unix_ms)}.`;
  return `The broker has counted ${counted(status.passed, 'passed input')}${sums.join('')}.${began} It was up to date ${ago(now() - status.checked_unix_ms)}${status.why ? `; ${status.why}` : ''}.`;
}

/**
 * It accepts what was shown when it opened, and no later finding.
 * @param {{ id: string, stored: T.StoredRule, status: T.AuditStatus, only?: T.FoundRecord, onClose: () => void }} props
 */
function Accept({ id, stored: { name, accepted }, status, only, onClose }) {
  const [note, setNote] = useState('');
  const records = [...accepted?.records ?? [], ...(only ? [only] : status.findings)];
  // `AuditAcceptance::add_all` gives the reason.
  const isListed = listed(status) === status.missing + status.extra && status.unverified === 0 && records.length <= SINGLY_ACCEPTED;
  const scope = only ? { records } : { until_unix_ms: status.found_unix_ms, ...(isListed ? { records } : { records: [], through: status.last_found }) };
  return html`<${Confirm} title=${only ? 'Accept this finding?' : 'Accept all findings?'} action="Accept" danger=${false} onClose=${onClose} onDo=${() => configure(id, { [`audit.accepted.${name}`]: JSON.stringify({ ...accepted, note, ...scope }) })}>
    <p>${only ? `The finding at ${only.record} ends` : `The findings end, ${count(found(status))} in all`}, and nothing is repaired. The audit log records your note.</p>
    <label class="field"><span>Note</span><input required value=${note} onInput=${(/** @type {T.Typed} */ event) => setNote(event.target.value)} /></label></${Confirm}>`;
}

/** @param {{ id: string, group: T.Guarded | null, stored: T.StoredRule, again: () => void }} props */
export function StoredRule({ id, group, stored, again }) {
  const [asked, setAsked] = useState(/** @type {{ status: T.AuditStatus, only?: T.FoundRecord } | 'delete' | null} */ (null));
  const { name, rule, status } = stored;
  const [kind, words] = status ? STATES[status.state] : ['', 'is not checked yet'];
  const allowed = needs(group, 'AlterConfigs');
  const close = () => { setAsked(null); again(); };
  /** @type {T.Column<T.FoundRecord>[]} */
  const columns = [
    { head: 'Finding', cell: ({ verdict }) => html`<span class="strong ${verdict === 'unverified' ? 'open' : 'bad'}-text">${verdict}</span>` },
    { head: 'Record', wide: true, cell: ({ record }) => html`<${Link} class="place" to=${['trace', record]}>${record}</${Link}>` },
    { head: 'Count', number: true, cell: (each) => count(each.count) },
    { head: 'Actions', act: true, cell: (only) => html`<button type="button" class="quiet" ...${allowed} onClick=${() => status && setAsked({ status, only })}>Accept…</button>` },
  ];
  return html`<section class="stored"><${Notice} kind=${kind}><div><p><strong>The stored rule ${name} ${words}.</strong> ${status && html`<${Raw} text=${summary(status)} />`}</p>
      <p class="mono"><${Raw} text=${rule} /></p></div></${Notice}>
    ${status && listed(status) > 0 && html`<${Table} stack caption="Findings of the rule ${name}" columns=${columns} items=${status.findings} keyOf=${(/** @type {T.FoundRecord} */ _, /** @type {number} */ at) => at} />`}
    ${status && listed(status) < found(status) && html`<p class="scan">Only the first findings are listed.</p>`}
    <div class="bar">${status && found(status) > 0 && html`<button type="button" ...${allowed} onClick=${() => setAsked({ status })}>Accept all…</button>`}
      <${Link} to=${['groups', id, 'audit']} query=${{ rule: name }}>Count it now, with the ids</${Link}><span class="push"></span>
      <button type="button" class="quiet" ...${allowed} onClick=${() => setAsked('delete')}>Delete rule…</button></div>
    ${asked === 'delete' ? html`<${Confirm} title="Delete this rule?" action="Delete rule" onClose=${close} onDo=${() => configure(id, { [RULE + name]: '' })}><p>The broker stops checking it, and forgets its findings.</p></${Confirm}>`
    : asked && html`<${Accept} id=${id} stored=${stored} ...${asked} onClose=${close} />`}</section>`;
}

/** @param {{ id: string, group: T.Guarded | null, rule: string, taken: string[], again: () => void }} props */
export function StoreRule({ id, group, rule, taken, again }) {
  const [name, setName] = useState(/** @type {string | null} */ (null));
  return html`<div class="bar"><button type="button" ...${needs(group, 'AlterConfigs')} onClick=${() => setName(taken.includes('default') ? '' : 'default')}>Store this rule…</button></div>
    ${name !== null && html`<${Confirm} title="Check this rule all the time?" action="Store rule" danger=${false} onClose=${() => { setName(null); again(); }} onDo=${() => configure(id, { [RULE + name]: rule })}>
      <p>The broker checks <span class="mono"><${Raw} text=${rule} /></span> from now on, and each finding raises an alert.${taken.includes(name) && html` <strong>It replaces the rule with this name, and its findings.</strong>`}</p>
      <label class="field"><span>Name</span><input required value=${name} onInput=${(/** @type {T.Typed} */ event) => setName(event.target.value)} /></label></${Confirm}>`}`;
}
