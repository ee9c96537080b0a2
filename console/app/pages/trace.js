// A record's whole way: where it came from, and what each service made of it.
import { useLongAsk } from '../api.js';
import { html } from '../html.js';
import { Link } from '../router.js';
import { Failed, Notice, Searching } from '../ui/bits.js';
import { GroupLink } from '../ui/names.js';
import { Raw } from '../ui/text.js';
import { counted, place, sentence } from '../words.js';
import { ruleOf } from './audit.js';
import { zoned } from './past.js';

/** @import * as T from '../types.js' */

/** @type {Record<T.Hop['outcome'], '' | 'good' | 'open' | 'bad'>} */
const KINDS = { committed: 'good', passed: '', aborted: '', extra: 'bad', waiting: 'open', moved_back: 'open', unverified: 'open', no_result: 'bad', skipped: 'bad' };

/** @param {string} text */
const said = (text) => sentence(text.charAt(0).toUpperCase() + text.slice(1));

/** @param {{ hop: T.Hop }} props */
const Hop = ({ hop: { group, outcome, transaction, transactional_id: id, at_unix_ms: at, why, records, more } }) => html`<li class="hop ${KINDS[outcome]}">
  <p>${group !== null && html`<${GroupLink} id=${group} />: `}<b>${outcome.replace('_', ' ')}</b>${transaction !== null && html` in <${Link} to=${['transactions']} query=${{ number: transaction }}>transaction ${transaction}</${Link}>`}${id !== null && html` of <${Raw} text=${id} cut=${60} />`}${at !== null && html` <span class="dim figure">${zoned(at)}</span>`}</p>
  <small><${Raw} text=${said(why)} />${more > 0 && ` ${counted(more, 'more record is', 'more records are')} not followed.`}</small>
  ${records.length > 0 && html`<ul>${records.map((stop) => html`<li><${Stop} stop=${stop} /></li>`)}</ul>`}</li>`;

/** @param {{ stop: T.Stop, isAsked?: boolean }} props @returns {T.Content} */
function Stop({ stop, isAsked }) {
  const { topic, partition, offset, key, timestamp_unix_ms: at, hops, end } = stop;
  return html`<div class=${isAsked ? 'stop asked' : 'stop'}><${Link} class="strong" to=${['topics', topic]} query=${{ partition, from: `offset:${offset}`, record: `${partition}.${offset}` }}>${place(stop)}, offset ${offset}</${Link}>
      ${key !== null && html`<span class="mono"><${Raw} text=${key} /></span>`}${at !== null && html`<span class="dim figure">${zoned(at)}</span>`}</div>
    <ul>${hops.map((hop) => html`<${Hop} hop=${hop} />`)}${end !== null && html`<li class="hop end dim">${said(end)}</li>`}</ul>`;
}

/** @param {{ title: string, way: T.Way }} props */
const Way = ({ title, way }) => html`<section class="way"><h2 class="section">${title}</h2>
  ${way.notes.map((note) => html`<${Notice} kind="open"><p>${note}</p></${Notice}>`)}<${Stop} stop=${way.record} isAsked /></section>`;

/** @param {{ record: string, query: T.Given }} props `record`: topic:partition:offset; `query`: a group with its rule */
export function Trace({ record, query }) {
  const { answer, problem, progress, again } = useLongAsk('/v1/trace', { record, group: query.group, ...ruleOf(query) });
  const [topic] = record.split(':');
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['topics', topic]}><${Raw} text=${topic} cut=${60} /></${Link}></nav><h1 class="long">The way of <${Raw} text=${record} cut=${300} /></h1>
      <span class="push"></span><button type="button" onClick=${again}>Trace again</button></header>
    <${Failed} problem=${problem} />${!answer && !problem && html`<${Searching} progress=${progress} />`}
    ${answer && html`<${Way} title="What became of it" way=${answer.forward} /><${Way} title="Where it came from" way=${answer.back} />`}`;
}
