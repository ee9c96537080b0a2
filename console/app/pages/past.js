// Past transactions from the topic __transactions: a list with its filters, each client's totals, and the readers of a record.
import { ask, now, passing, RETRY_MS } from '../api.js';
import { html, useEffect, useMemo, useState } from '../html.js';
import { adjust, Link } from '../router.js';
import { Choice, Failed, Notice, Waiting } from '../ui/bits.js';
import { GroupLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { clock, count, counted, iso, lasting, localTime, zone } from '../words.js';

/** @import * as T from '../types.js' */

const PAGE = 50;
/** A search pauses after this many requests, each of which scans for under a second. */
const REQUESTS = 10;
/** How often a finished search looks at the entries that have come since. */
const FOLLOW_MS = 2000;
const OUTCOMES = [['', 'Any outcome'], ['committed', 'Committed'], ['aborted', 'Aborted'], ['fencing', 'Takeovers', 'Producers that another producer or an operator has fenced']];
const AGES = [['', 'Any time'], ['3600000', 'Last hour'], ['43200000', 'Last 12 hours'], ['86400000', 'Last 24 hours']];

/** @type {Record<T.AbortCause, string>} */
export const ABORTED_BY = { client: 'its producer', timeout: 'the timeout', fenced: 'a new producer with this id', admin: 'an operator', restore: 'a restore' };
/** @type {Record<T.Gap['gap'], string>} */
const GAPS = {
  not_recorded: 'the history was off, or an earlier release ran', no_space: 'the history could not be written for too long',
  power_cut: 'the power failed with relaxed durability', restore: 'the data was restored', repair: 'a repair has given up damaged entries',
};

/** @type {Record<T.Doubt, string>} */
const DOUBTS = {
  hidden: 'This record is aborted, so a read_committed consumer has passed it without reading it.', expired: 'The record was deleted before the transaction ended, so it may not have read it.',
  unknown_start: 'The start of its input is not known, so it may not have read this record.', cut: 'The entry is cut, so its input is not known.',
};
/** @type {Record<T.Move['cause'], string>} */
const MOVED_BY = { start: 'before its first transaction', commit: 'by a commit outside a transaction', reset: 'by a reset', deletion: 'by a deletion', expiry: 'by their expiry', abort: 'by the abort of an overtaken transaction', transaction: 'by a transaction' };

/** @typedef {T.HistoryPage & { gaps: T.Gap[], entries: number, problem: T.Problem | null, busy: boolean }} Loaded */
/** @typedef {Omit<Loaded, 'scanned'> & { scanned: T.HistoryScan | null }} Found */
/** @type {Found} */
const NOTHING = { items: [], fencings: [], moves: [], gaps: [], entries: 0, scanned: null, problem: null, busy: true };

/** The first page says how far the whole search reaches. @param {Found} all @param {T.HistoryPage} page @returns {Loaded} */
const extended = (all, { items, fencings, moves, scanned }) => ({
  items: [...all.items, ...items], fencings: [...all.fencings, ...fencings], moves: [...all.moves, ...moves], gaps: [...all.gaps, ...scanned.gaps], entries: all.entries + scanned.entries,
  scanned: { ...scanned, state: all.scanned?.state ?? scanned.state, end_number: all.scanned?.next ? all.scanned.end_number : scanned.end_number }, problem: null, busy: false,
});

/**
 * Asks for page after page until enough is found. `more` goes on.
 * @param {T.Query} query @param {{ first?: number, requests?: number, follow?: boolean, round?: number }} [how] another `round` starts over
 */
export function useSearch(query, { first = PAGE, requests = REQUESTS, follow = false, round = 0 } = {}) {
  const key = JSON.stringify([query, round]);
  const [seen, set] = useState({ key, found: NOTHING });
  const [run, setRun] = useState({ key: '', before: NOTHING });
  const found = seen.key === key ? seen.found : NOTHING;
  const more = () => setRun({ key, before: found });
  useEffect(() => {
    let isWanted = true;
    (async () => {
      let all = run.key === key ? run.before : NOTHING;
      const length = () => (query.kind === 'fencing' ? all.fencings : all.items).length;
      const wanted = all.scanned ? length() + PAGE : first;
      set({ key, found: { ...all, busy: true } });
      for (let request = 1, busy = true; busy; request += 1) {
        try {
          const from = all.scanned && (all.scanned.next ?? `${all.scanned.end_number}-${Number.MAX_SAFE_INTEGER}`);
          const loaded = extended(all, await ask('/v1/history', { ...query, limit: wanted - length(), from }));
          all = loaded;
          busy = loaded.scanned.next !== null && length() < wanted && request < requests;
          all = { ...all, busy };
        } catch (problem) {
          busy = false;
          all = { ...all, problem: /** @type {T.Problem} */ (problem), busy };
        }
        if (!isWanted) return;
        set({ key, found: all });
      }
    })();
    return () => { isWanted = false; };
  }, [key, run]);
  // A query that comes back must not continue its earlier search.
  useEffect(() => () => { run.key = ''; }, [key, run]);
  useEffect(() => {
    const isFinished = follow && !found.busy && !found.problem && found.scanned?.next === null;
    const every_ms = isFinished ? FOLLOW_MS : !found.busy && passing(found.problem) && RETRY_MS;
    const timer = every_ms ? setInterval(() => { if (!document.hidden) more(); }, every_ms) : undefined;
    return () => clearInterval(timer);
  }, [found]);
  return { ...found, more };
}

/** An hour repeats when daylight saving time ends, so a time has its zone. @param {number} unix_ms */
export const zoned = (unix_ms) => `${clock(unix_ms, now())} ${zone(unix_ms)}`;

/** @param {{ of?: T.Requester | null }} props */
export const Who = ({ of }) => (of && (of.operator || of.client || of.address || of.user)
  ? html`<span><${Raw} text=${[of.operator, of.client, of.user && `(${of.user})`].filter(Boolean).join(' ')} cut=${80} /> <span class="dim figure">${of.address}</span></span>`
  : html`<span class="dim">an unknown client</span>`);

/** @param {{ of: T.PastFencing }} props */
const Fenced = ({ of }) => html`${of.fenced === 'admin' ? html`The operator <${Who} of=${of.by} /> fenced` : html`<${Who} of=${of.by} /> took over from`} <${Who} of=${of.old} />${of.connected && ', which was still connected'}.${of.unlisted_until_unix_ms && ` Further takeovers until ${zoned(of.unlisted_until_unix_ms)} are not listed.`}`;

/** @param {{ of: T.Move }} props */
function Moved({ of }) {
  const changes = Object.entries(of.offsets).flatMap(([topic, spans]) => spans.map(([partition, from, to]) => `${topic}-${partition} from ${from ?? 'none'} to ${to ?? 'none'}`));
  return html`The offsets of <${GroupLink} id=${of.group} /> were moved ${MOVED_BY[of.cause]}${of.by && html` of <${Who} of=${of.by} />`}: <${Raw} text=${changes.join(', ')} cut=${200} />.${of.cause === 'commit' && !of.by && ' Later forward commits are not listed.'}`;
}

/** @type {T.Column<T.PastFencing | T.Move>[]} */
const EVENTS = [
  { head: 'When', cell: (each) => html`<span class="figure" title=${iso(each.at_unix_ms)}>${zoned(each.at_unix_ms)}</span>` },
  { head: 'What happened', wide: true, cell: (each) => html`<span class="wrap">${'fenced' in each ? html`<${Link} to=${['transactions', each.id]}><${Raw} text=${each.id} cut=${120} /></${Link}>: <${Fenced} of=${each} />` : html`<${Moved} of=${each} />`}</span>` },
];

/** @param {{ of: T.Past, children: T.Content }} props */
const PastLink = ({ of, children }) => html`<${Link} to=${['transactions']} query=${{ number: of.number }}>${children}</${Link}>`;

/** @param {{ of: T.Past }} props */
const Outcome = ({ of: { cause } }) => (cause ? html`<span class="bad-text">aborted by ${ABORTED_BY[cause]}</span>` : 'committed');

/** @param {T.Spans} spans */
const topicsOf = (spans) => Object.keys(spans).join(', ');

/** @type {T.Column<T.Past>[]} */
const PAST = [
  { head: 'Ended', cell: (each) => html`<span class="figure" title=${iso(each.ended_unix_ms)}><${PastLink} of=${each}>${zoned(each.ended_unix_ms)}</${PastLink}></span>` },
  { head: 'Transactional id', wide: true, cell: (each) => html`<span class="name"><${Raw} text=${each.id} cut=${120} /></span>` },
  { head: 'Outcome', wide: true, cell: (each) => html`<${Outcome} of=${each} />` },
  { head: 'Wrote to', rank: 3, cell: (each) => html`<${Raw} text=${topicsOf(each.wrote)} cut=${40} />` },
  { head: 'Client', rank: 3, cell: (each) => html`<${Raw} text=${each.client ?? ''} cut=${30} />` },
  { head: 'Open for', number: true, rank: 2, cell: (each) => lasting(Math.max(0, each.ended_unix_ms - each.began_unix_ms)) },
];

/** Says what the search lacks, and how far it has looked. @param {{ search: ReturnType<typeof useSearch> }} props */
export function Reach({ search: { gaps, entries, scanned, problem, busy, more } }) {
  const reached = scanned?.reached_unix_ms ? `, as far as ${zoned(scanned.reached_unix_ms)}` : '';
  return html`${gaps.map((each) => html`<${Notice} key=${each.number} kind="open"><p><strong>Transactions may be missing${each.at_unix_ms ? ` around ${zoned(each.at_unix_ms)}` : ''},</strong> because ${GAPS[each.gap]}.</p></${Notice}>`)}
    ${scanned?.state === 'behind' && html`<${Notice} kind="open"><p><strong>The latest transactions are missing,</strong> because the history cannot be written now.</p></${Notice}>`}
    <${Failed} problem=${problem} again=${more} />
    ${scanned?.next && html`<p class="scan" role="status">Looked at ${count(entries)} of ${counted(entries + scanned.left, 'entry', 'entries')}${reached}. ${busy ? 'Searching…' : html`<button type="button" onClick=${more}>Look further</button>`}</p>`}
    ${scanned && !scanned.next && scanned.oldest_number > 0 && html`<p class="scan">Earlier transactions have left the history.${scanned.oldest_unix_ms && ` It begins at ${zoned(scanned.oldest_unix_ms)}.`}</p>`}`;
}

/** The address also says how far the list was loaded, so that Back returns there. Another filter starts over. @param {T.Query} change */
const refilter = (change) => adjust({ ...change, shown: undefined, top: undefined });

/** Of a time that exists twice, it takes the one that is nearer to the earlier value. @param {string} typed @param {number} before */
function parsed(typed, before) {
  const first = new Date(typed).getTime();
  const second = first + (new Date(first + 7_200_000).getTimezoneOffset() - new Date(first).getTimezoneOffset()) * 60_000;
  return (localTime(second) === localTime(first) && Math.abs(second - before) < Math.abs(first - before) ? second : first) || undefined;
}

/** @param {{ label: string, value?: string | number, onChange: (unix_ms?: number) => void }} props `value`: milliseconds since 1970 */
const Time = ({ label, value, onChange }) => html`<label class="pair">${label} <input type="datetime-local" step="1" value=${value ? localTime(Number(value)) : ''}
  onChange=${(/** @type {T.Typed} */ event) => onChange(parsed(event.target.value, Number(value)))} /> <span class="dim">${zone(Number(value) || now())}</span></label>`;

/** The list that Grafana's panel of aborts links to. @param {{ query: T.Given }} props */
export function Past({ query }) {
  const { outcome = '', kind, until, last = '', id = '', exact } = query;
  const [round, setRound] = useState(0);
  const { since, shown, top } = useMemo(() => ({ since: last ? now() - Number(last) : query.since, shown: query.shown, top: query.top }), [outcome, kind, query.since, until, last, id, exact, round]);
  const filter = { [exact ? 'id' : 'prefix']: id, outcome, since_unix_ms: since, until_unix_ms: top ?? until };
  const search = useSearch({ ...filter, kind }, { first: Number(shown) || PAGE, round });
  const totals = useTotals(kind ? null : filter, round);
  const { items, scanned, problem, busy } = search;
  useEffect(() => { if (items.length > PAGE) adjust({ shown: items.length, top: items[0].ended_unix_ms }); }, [items.length]);
  const head = html`<h2 class="section">Past transactions</h2>`;
  if (problem?.status === 403) return html`${head}<p class="dim">${problem.message}</p>`;
  const begins = scanned?.oldest_unix_ms && !scanned.oldest_number ? ` It begins at ${zoned(scanned.oldest_unix_ms)}.` : '';
  const isChosen = !AGES.some(([age]) => age === last) || !last && !!(since || until);
  const events = [...search.fencings, ...search.moves].sort((a, b) => b.number - a.number);
  const total = totals.clients.reduce((sum, each) => sum + each.commits + aborts(each), 0);
  return html`${head}<div class="bar">
      <${Choice} label="Outcome" name="outcome" value=${kind ?? outcome} options=${OUTCOMES} onChange=${(/** @type {string} */ next) => refilter(next === 'fencing' ? { kind: next, outcome: undefined } : { kind: undefined, outcome: next })} />
      <select aria-label="Period" value=${isChosen ? 'chosen' : last} onChange=${(/** @type {T.Typed} */ event) => refilter({ last: event.target.value, since: undefined, until: undefined })}>${AGES.map(([age, text]) => html`<option value=${age}>${text}</option>`)}<option value="chosen" disabled>Chosen times</option></select>
      <${Time} label="From" value=${since} onChange=${(/** @type {number} */ next) => refilter({ since: next, last: undefined })} /><${Time} label="To" value=${until} onChange=${(/** @type {number} */ next) => refilter({ since, until: next, last: undefined })} />
      <input type="search" placeholder="Id begins with" aria-label="Id begins with" value=${id} onInput=${(/** @type {T.Typed} */ event) => refilter({ id: event.target.value })} />
      <label class="switch"><input type="checkbox" checked=${!!exact} onChange=${() => refilter({ exact: exact ? undefined : 1 })} /><span>Whole id</span></label>
      <button type="button" onClick=${() => { refilter({}); setRound(round + 1); }}>Refresh</button></div>
    ${top && html`<${Notice}><p>The list and the counts end at ${zoned(Number(top))}, where they were first read. Refresh shows later transactions.</p></${Notice}>`}
    ${scanned?.state === 'off' && html`<${Notice}><p>The broker writes no history, because <code>transactions.history</code> is off or another topic is named <code>__transactions</code>.</p></${Notice}>`}
    ${items.length > 0 ? html`<p class="scan total">Showing ${count(items.length)} of ${totals.isComplete ? '' : 'at least '}${counted(Math.max(total, items.length), 'transaction')}.</p>
      <${Table} stack caption="Past transactions" columns=${PAST} items=${items} keyOf="number" />` : scanned ? !scanned.next && !(kind && events.length > 0) && html`<p class="dim">No such ${kind ? 'takeover' : 'transaction'} is in the history.${begins}</p>` : busy && html`<${Waiting} />`}
    <${Reach} search=${search} />
    ${events.length > 0 && html`<h2 class="section">Fenced producers${!kind && ' and moved offsets in the same time'}</h2><${Table} stack caption="Fenced producers and moved offsets" columns=${EVENTS} items=${events} keyOf=${(/** @type {unknown} */ _, /** @type {number} */ at) => at} />`}
    <${Clients} ...${totals} />`;
}

/** @param {T.ClientSummary} each */
const aborts = (each) => Object.values(each.aborts).reduce((sum, some) => sum + some, 0);

/** @param {T.ClientSummary} each @param {number} percent */
function percentile(each, percent) {
  let left = Math.ceil((each.commits + aborts(each)) * percent / 100);
  // An object lists keys that are whole numbers in ascending order.
  return Number(Object.entries(each.durations_ms).find(([, some]) => (left -= some) <= 0)?.[0] ?? 0);
}

/** @template {Record<string, number | undefined>} Counts @param {Counts} a @param {Counts} b @returns {Counts} */
const added = (a, b) => ({ ...a, ...Object.fromEntries(Object.entries(b).map(([name, some = 0]) => [name, some + (a[name] ?? 0)])) });

/** @typedef {{ clients: T.ClientSummary[], entries: number, left: number, isComplete: boolean, problem: T.Problem | null }} Totals */
/** @type {Totals} */
const UNCOUNTED = { clients: [], entries: 0, left: 0, isComplete: false, problem: null };

/** Adds up page after page until all is counted. @param {T.Query | null} filter null: nothing is counted @param {number} round another one starts over */
function useTotals(filter, round) {
  const [tries, setTries] = useState(0);
  const key = JSON.stringify([filter, round, tries]);
  const [seen, set] = useState({ key, totals: UNCOUNTED });
  useEffect(() => {
    if (!filter) return undefined;
    let isWanted = true;
    (async () => {
      /** @type {Map<string | null, T.ClientSummary>} */
      const rows = new Map();
      let totals = UNCOUNTED;
      for (let from = ''; !totals.isComplete && (!totals.problem || passing(totals.problem));) {
        try {
          const { clients, scanned } = await ask('/v1/history-summary', { ...filter, from });
          for (const each of clients) {
            const row = rows.get(each.client);
            rows.set(each.client, row ? { client: row.client, commits: row.commits + each.commits, aborts: added(row.aborts, each.aborts), durations_ms: added(row.durations_ms, each.durations_ms) } : each);
          }
          from = scanned.next ?? '';
          totals = { clients: [...rows.values()], entries: totals.entries + scanned.entries, left: scanned.left, isComplete: !from, problem: null };
        } catch (problem) {
          totals = { ...totals, problem: /** @type {T.Problem} */ (problem) };
        }
        if (!isWanted) return;
        set({ key, totals });
        if (passing(totals.problem)) await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
      }
    })();
    return () => { isWanted = false; };
  }, [key]);
  return { ...(seen.key === key ? seen.totals : UNCOUNTED), again: () => setTries(tries + 1) };
}

/** @type {T.Column<T.ClientSummary>[]} */
const CLIENTS = [
  { head: 'Client id', wide: true, by: (each) => each.client, cell: (each) => (each.client === null ? html`<span class="dim">no name</span>` : html`<span class="name"><${Raw} text=${each.client} cut=${120} /></span>`) },
  { head: 'Commits', number: true, by: (each) => each.commits, cell: (each) => count(each.commits) },
  { head: 'Aborts', number: true, by: aborts, cell: (each) => count(aborts(each)) },
  { head: 'Aborted by', wide: true, rank: 2, cell: (each) => Object.entries(each.aborts).map(([cause, some]) => `${ABORTED_BY[/** @type {T.AbortCause} */ (cause)]} (${count(some)})`).join(', ') },
  { head: 'Median', number: true, by: (each) => percentile(each, 50), cell: (each) => lasting(percentile(each, 50)), hint: 'Half of the transactions were open for at most this long' },
  { head: 'p99', number: true, by: (each) => percentile(each, 99), cell: (each) => lasting(percentile(each, 99)), hint: '99 of 100 transactions were open for at most this long' },
];

/** @param {ReturnType<typeof useTotals>} props */
function Clients({ clients, entries, left, isComplete, problem, again }) {
  return html`${(clients.length > 0 || left > 0) && html`<h2 class="section">Transactions by client</h2>`}<${Failed} problem=${problem} again=${again} />
    ${!isComplete && left > 0 && html`<p class="scan counting" role="status">These figures are not complete. ${problem ? 'Counted' : 'Counting:'} ${count(entries)} of ${counted(entries + left, 'entry', 'entries')}${problem ? '.' : '…'}</p>`}
    ${clients.length > 0 && html`<${Table} caption="Transactions by client" columns=${CLIENTS} items=${clients} keyOf=${(/** @type {T.ClientSummary} */ each) => `${each.client}`} sorted=${{ head: 'Aborts', down: true }} />`}`;
}

/** The transactions that had a record in their input, and who moved a group past it. @param {T.Place & { offset: number, isAborted: boolean }} props */
export function ReadIn({ topic, partition, offset, isAborted }) {
  const search = useSearch({ input: `${topic}:${partition}:${offset}` }, { follow: true });
  const { items, moves, scanned, problem } = search;
  if (problem?.status === 403 || !problem && !scanned?.end_number) return null;
  return html`<section class="read-in"><header><h3>${isAborted ? 'Passed by transactions' : 'Read in transactions'}</h3>${items.length === 0 && !scanned?.next && !problem && html`<span class="dim">none in the history</span>`}</header>
    ${items.map((each) => html`<p key=${each.number} class="wrap"><${PastLink} of=${each}><${Raw} text=${each.id} cut=${60} /> at ${clock(each.ended_unix_ms, now())}</${PastLink}>, <${Outcome} of=${each} />
      <small>${each.doubt && `${DOUBTS[each.doubt]} `}${!each.cut && (topicsOf(each.wrote) ? html`It wrote to <${Raw} text=${topicsOf(each.wrote)} cut=${120} />.` : 'It wrote nothing.')}</small></p>`)}
    ${moves.map((each) => html`<p class="wrap">At ${clock(each.at_unix_ms, now())}: <${Moved} of=${each} /></p>`)}
    <${Reach} search=${search} /></section>`;
}
