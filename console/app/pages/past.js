// Past transactions from the topic __transactions: a list with its filters, each client's totals, and the readers of a record.
import { ask, now, useAsk } from '../api.js';
import { html, useEffect, useState } from '../html.js';
import { adjust, Link } from '../router.js';
import { Choice, Failed, Notice, Waiting } from '../ui/bits.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { clock, count, counted, iso, lasting, localTime } from '../words.js';

/** @import * as T from '../types.js' */

const PAGE = 50;
/** A search pauses after this many requests, each of which scans for under a second. */
const REQUESTS = 10;
const AGES = [['', 'Any time'], ['3600000', 'Last hour'], ['43200000', 'Last 12 hours'], ['86400000', 'Last 24 hours']];

/** @type {Record<T.AbortCause, string>} */
export const ABORTED_BY = { client: 'its producer', timeout: 'the timeout', fenced: 'a new producer with this id', admin: 'an operator', restore: 'a restore' };
/** @type {Record<T.Gap['gap'], string>} */
const GAPS = {
  not_recorded: 'the history was off, or an earlier release ran', no_space: 'the history could not be written for too long',
  power_cut: 'the power failed with relaxed durability', restore: 'the data was restored', repair: 'a repair has given up damaged entries',
};

/** @typedef {{ items: T.Past[], gaps: T.Gap[], entries: number, scanned: T.HistoryScan | null, problem: T.Problem | null, busy: boolean }} Found */
/** @type {Found} */
const NOTHING = { items: [], gaps: [], entries: 0, scanned: null, problem: null, busy: true };

/** Asks for page after page until a page of transactions is found. `more` goes on, and `again` starts over. @param {T.Query} query */
function useSearch(query) {
  const key = JSON.stringify(query);
  const [found, set] = useState(NOTHING);
  const [run, setRun] = useState({ key: '', before: NOTHING });
  useEffect(() => {
    let isWanted = true;
    (async () => {
      let all = run.key === key ? run.before : NOTHING;
      const wanted = all.items.length + PAGE;
      set({ ...all, problem: null, busy: true });
      for (let round = 1, busy = true; busy; round += 1) {
        try {
          const { items, scanned } = await ask('/v1/history', { ...query, limit: wanted - all.items.length, from: all.scanned?.next });
          busy = scanned.next !== null && all.items.length + items.length < wanted && round < REQUESTS;
          const state = all.scanned?.state ?? scanned.state;
          all = { items: [...all.items, ...items], gaps: [...all.gaps, ...scanned.gaps], entries: all.entries + scanned.entries, scanned: { ...scanned, state }, problem: null, busy };
        } catch (problem) {
          busy = false;
          all = { ...all, problem: /** @type {T.Problem} */ (problem), busy };
        }
        if (!isWanted) return;
        set(all);
      }
    })();
    return () => { isWanted = false; };
  }, [key, run]);
  return { ...found, more: () => setRun({ key, before: found }), again: () => setRun({ key, before: NOTHING }) };
}

/** @param {{ of: T.Past, children: T.Content }} props */
const PastLink = ({ of, children }) => html`<${Link} to=${['transactions']} query=${{ number: of.number }}>${children}</${Link}>`;

/** @param {{ of: T.Past }} props */
const Outcome = ({ of: { cause } }) => (cause ? html`<span class="bad-text">aborted by ${ABORTED_BY[cause]}</span>` : 'committed');

/** @param {T.Spans} spans */
const topicsOf = (spans) => Object.keys(spans).join(', ');

/** @type {T.Column<T.Past>[]} */
const PAST = [
  { head: 'Ended', cell: (each) => html`<span class="figure" title=${iso(each.ended_unix_ms)}><${PastLink} of=${each}>${clock(each.ended_unix_ms, now())}</${PastLink}></span>` },
  { head: 'Transactional id', wide: true, cell: (each) => html`<span class="name"><${Raw} text=${each.id} cut=${120} /></span>` },
  { head: 'Outcome', wide: true, cell: (each) => html`<${Outcome} of=${each} />` },
  { head: 'Wrote to', rank: 3, cell: (each) => html`<${Raw} text=${topicsOf(each.wrote)} cut=${40} />` },
  { head: 'Client', rank: 3, cell: (each) => html`<${Raw} text=${each.client ?? ''} cut=${30} />` },
  { head: 'Open for', number: true, rank: 2, cell: (each) => lasting(Math.max(0, each.ended_unix_ms - each.began_unix_ms)) },
];

/** Says what the search lacks, and how far it has looked. @param {{ search: ReturnType<typeof useSearch> }} props */
function Reach({ search: { gaps, entries, scanned, problem, busy, more } }) {
  const reached = scanned?.reached_unix_ms ? `, as far as ${clock(scanned.reached_unix_ms, now())}` : '';
  return html`${gaps.map((each) => html`<${Notice} key=${each.number} kind="open"><p><strong>Transactions may be missing${each.at_unix_ms ? ` around ${clock(each.at_unix_ms, now())}` : ''},</strong> because ${GAPS[each.gap]}.</p></${Notice}>`)}
    ${scanned?.state === 'behind' && html`<${Notice} kind="open"><p><strong>The latest transactions are missing,</strong> because the history cannot be written now.</p></${Notice}>`}
    <${Failed} problem=${problem} again=${more} />
    ${scanned?.next && html`<p class="scan" role="status">Looked at ${count(entries)} of ${counted(entries + scanned.left, 'entry', 'entries')}${reached}. ${busy ? 'Searching…' : html`<button type="button" onClick=${more}>Look further</button>`}</p>`}`;
}

/** @param {{ label: string, name: string, value?: string }} props `value`: milliseconds since 1970 */
const Time = ({ label, name, value }) => html`<label class="pair">${label} <input type="datetime-local" step="1" value=${value ? localTime(Number(value)) : ''}
  onChange=${(/** @type {T.Typed} */ event) => adjust({ [name]: new Date(event.target.value).getTime() || undefined })} /></label>`;

/** The list that Grafana's panel of aborts links to. @param {{ query: T.Given }} props */
export function Past({ query: { outcome = '', since, until, id = '' } }) {
  const filter = { prefix: id, since_unix_ms: since, until_unix_ms: until };
  const search = useSearch({ ...filter, outcome });
  const { items, scanned, problem, busy } = search;
  const head = html`<h2 class="section">Past transactions</h2>`;
  if (problem?.status === 403) return html`${head}<p class="dim">${problem.message}</p>`;
  const begins = scanned?.oldest_unix_ms ? ` It begins at ${clock(scanned.oldest_unix_ms, now())}.` : '';
  return html`${head}<div class="bar">
      <${Choice} label="Outcome" name="outcome" value=${outcome} options=${[['', 'Any outcome'], ['committed', 'Committed'], ['aborted', 'Aborted']]} onChange=${(/** @type {string} */ next) => adjust({ outcome: next })} />
      <select aria-label="Period" onChange=${(/** @type {T.Typed} */ event) => adjust({ since: event.target.value && now() - Number(event.target.value), until: undefined })}>${AGES.map(([age, text]) => html`<option value=${age}>${text}</option>`)}</select>
      <${Time} label="From" name="since" value=${since} /><${Time} label="To" name="until" value=${until} />
      <input type="search" placeholder="Id begins with" aria-label="Id begins with" value=${id} onInput=${(/** @type {T.Typed} */ event) => adjust({ id: event.target.value })} />
      <button type="button" onClick=${search.again}>Refresh</button></div>
    ${scanned?.state === 'off' && html`<${Notice}><p>The broker writes no history, because <code>transactions.history</code> is off or another topic is named <code>__transactions</code>.</p></${Notice}>`}
    ${items.length > 0 ? html`<${Table} stack caption="Past transactions" columns=${PAST} items=${items} keyOf="number" />` : scanned ? !scanned.next && html`<p class="dim">No such transaction is in the history.${begins}</p>` : busy && html`<${Waiting} />`}
    <${Reach} search=${search} /><${Clients} filter=${filter} />`;
}

/** @param {T.ClientSummary} each */
const aborts = (each) => Object.values(each.aborts).reduce((sum, some) => sum + some, 0);

/** @type {T.Column<T.ClientSummary>[]} */
const CLIENTS = [
  { head: 'Client id', wide: true, by: (each) => each.client, cell: (each) => (each.client === null ? html`<span class="dim">no name</span>` : html`<span class="name"><${Raw} text=${each.client} cut=${120} /></span>`) },
  { head: 'Commits', number: true, by: (each) => each.commits, cell: (each) => count(each.commits) },
  { head: 'Aborts', number: true, by: aborts, cell: (each) => count(aborts(each)) },
  { head: 'Aborted by', wide: true, rank: 2, cell: (each) => Object.entries(each.aborts).map(([cause, some]) => `${ABORTED_BY[/** @type {T.AbortCause} */ (cause)]} (${count(some)})`).join(', ') },
  { head: 'Median', number: true, by: (each) => each.median_ms, cell: (each) => lasting(each.median_ms), hint: 'Half of the transactions were open for at most this long' },
  { head: 'p99', number: true, by: (each) => each.p99_ms, cell: (each) => lasting(each.p99_ms), hint: '99 of 100 transactions were open for at most this long' },
];

/** @param {{ filter: T.Query }} props */
function Clients({ filter }) {
  const { answer, problem, again } = useAsk('/v1/history-summary', filter);
  if (!answer?.clients.length) return html`<${Failed} problem=${problem} again=${again} />`;
  const { next, reached_unix_ms: reached } = answer.scanned;
  return html`<h2 class="section">Transactions by client</h2><${Table} caption="Transactions by client" columns=${CLIENTS} items=${answer.clients} keyOf=${(/** @type {T.ClientSummary} */ each) => `${each.client}`} sorted=${{ head: 'Aborts', down: true }} />
    ${next && reached && html`<p class="scan">These figures go back only to ${clock(reached, now())}. <code>oncelog txn history --summary</code> counts all transactions.</p>`}`;
}

/** The transactions that had a record in their input. @param {T.Place & { offset: number }} props */
export function ReadIn({ topic, partition, offset }) {
  const search = useSearch({ input: `${topic}:${partition}:${offset}` });
  const { items, scanned, problem } = search;
  if (problem?.status === 403 || !problem && (!scanned || scanned.oldest_unix_ms === null)) return null;
  return html`<section class="read-in"><header><h3>Read in transactions</h3>${items.length === 0 && !scanned?.next && !problem && html`<span class="dim">none in the history</span>`}</header>
    ${items.map((each) => html`<p key=${each.number} class="wrap"><${PastLink} of=${each}><${Raw} text=${each.id} cut=${60} /> at ${clock(each.ended_unix_ms, now())}</${PastLink}>, <${Outcome} of=${each} />
      <small>${each.cut ? 'The entry is cut, so its input is not known.' : topicsOf(each.wrote) ? html`It wrote to <${Raw} text=${topicsOf(each.wrote)} cut=${120} />.` : 'It wrote nothing.'}</small></p>`)}
    <${Reach} search=${search} /></section>`;
}
