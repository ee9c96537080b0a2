// One search over several topics. It reads them in turns with the request of a topic's own page, and lists the records by time.
import { ask, MOST_ITEMS, now, passing, RETRY_MS, useAsk } from '../api.js';
import { html, useEffect, useMemo, useState } from '../html.js';
import { joined } from '../paging.js';
import { PAGE } from '../reading.js';
import { may } from '../rights.js';
import { adjust, Link } from '../router.js';
import { standing } from '../rows.js';
import { Empty, Failed, Meter, Notice, Shortened } from '../ui/bits.js';
import { Short } from '../ui/bytes.js';
import { ExactFields, filtersOf, isFiltered, LeftOut, SearchField, Sought } from '../ui/filters.js';
import { Table } from '../ui/table.js';
import { clock, count, counted, iso, place, zone } from '../words.js';

/** @import * as T from '../types.js' */
/** @typedef {{ logs: Map<string, T.Stretch>, problems: Map<string, T.Problem>, busy: boolean }} Found */
/** @typedef {T.Entry & { topic: string, standing: T.Standing }} Hit */

/** @type {Found} */
const NOTHING = { logs: new Map(), problems: new Map(), busy: false };
/** @type {Record<string, string | undefined>} */
const STANDINGS = { waits: 'waits', open: 'open', never: 'aborted' };
const hitsIn = (/** @type {Found['logs']} */ logs) => [...logs.values()].reduce((sum, log) => sum + log.items.length + log.dropped, 0);

/**
 * Searches until a page of records is found or all is read.
 * @param {string[]} topics @param {T.Filters} filters @param {unknown} round the search starts again when this changes, and so forgets its hits
 */
function useSearch(topics, filters, round) {
  const key = JSON.stringify([topics, filters, round]);
  const [found, set] = useState(NOTHING);
  const [run, setRun] = useState({ key: '', before: NOTHING, isStopped: false });
  useEffect(() => {
    const { before, isStopped } = run.key === key ? run : { before: NOTHING, isStopped: false };
    const logs = new Map(before.logs);
    /** @type {Found['problems']} */
    const problems = new Map();
    const enough = hitsIn(logs) + PAGE;
    const turns = isStopped ? [] : topics.filter((topic) => logs.get(topic)?.next !== null);
    let isWanted = true;
    const show = () => set({ logs: new Map(logs), problems: new Map(problems), busy: turns.length > 0 && hitsIn(logs) < enough });
    (async () => {
      for (show(); turns.length > 0 && hitsIn(logs) < enough; show()) {
        const topic = turns.shift() ?? '';
        const earlier = logs.get(topic);
        try {
          const page = await ask(`/v1/topics/${encodeURIComponent(topic)}/records`, { ...filters, from: earlier?.next, limit: PAGE, cut: 256 });
          logs.set(topic, earlier ? joined(earlier, page, true) : { ...page, dropped: 0 });
          problems.delete(topic);
          if (page.next) turns.push(topic);
        } catch (failure) {
          const problem = /** @type {T.Problem} */ (failure);
          if (passing(problem)) { turns.push(topic); await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); }); }
          problems.set(topic, problem);
        }
        if (!isWanted) return;
      }
    })();
    return () => { isWanted = false; };
  }, [key, run]);
  return { ...found, more: () => setRun({ key, before: found, isStopped: false }), stop: () => setRun({ key, before: found, isStopped: true }) };
}

/** @param {{ query: T.Given }} props */
export function Search({ query }) {
  const hasRules = useAsk('/v1/broker').answer?.security === 'acls';
  const { answer, problem, since_ms, again } = useAsk('/v1/topics', { limit: MOST_ITEMS }, { every_ms: hasRules ? 5000 : 0 });
  const [round, setRound] = useState(0);
  // Each search waits for a list of topics that is newer than itself.
  const began = useMemo(() => ({ here_ms: Date.now(), unix_ms: now() }), [JSON.stringify(query), round]);
  useEffect(() => { if (answer) again(); }, [began]);
  const isListed = (since_ms ?? 0) >= began.here_ms;
  const filters = filtersOf(query);
  const named = (query.topics ?? '').split(/[\s,]+/).filter(Boolean);
  const readable = answer?.items.filter((topic) => may(topic, 'Read')) ?? [];
  // A topic that appears later must not start the search again.
  const topics = useMemo(() => (named.length > 0 ? [...new Set(named)] : readable.filter((topic) => !topic.internal && topic.offsets !== 0).map((topic) => topic.name)), [isListed, began]);
  const names = new Set(readable.map((topic) => topic.name));
  const { logs, problems, busy, more, stop } = useSearch(isFiltered(filters) && isListed ? topics : [], filters, [began, topics.filter((topic) => !names.has(topic))]);
  const hits = [...logs].flatMap(([topic, log]) => log.items.filter((item) => item.kind === 'record').map((item) => {
    const bounds = log.partitions.find((each) => each.partition === item.partition) ?? log.partitions[0];
    return { ...item, topic, standing: standing(item, log.transactions.find((txn) => txn.ref === item.txn), bounds) };
  }));
  const done = topics.filter((topic) => logs.get(topic)?.next === null).length;
  const read = [...logs.values()].reduce((sum, log) => sum + log.scan.offsets, 0);
  const left = [...logs.values()].reduce((sum, log) => sum + log.offsets_left, 0);
  /** @type {T.Column<Hit>[]} */
  const columns = [
    { head: 'Partition', by: place, cell: (hit) => html`<${Link} data-row class="place" to=${['topics', hit.topic]} query=${{ partition: hit.partition, from: `offset:${hit.offset}`, record: `${hit.partition}.${hit.offset}` }}>${place(hit)}</${Link}>` },
    { head: 'Offset', number: true, cell: (hit) => hit.offset },
    { head: `Time (${zone(now())})`, by: (hit) => hit.timestamp_unix_ms, cell: (hit) => html`<span class="figure" title=${iso(hit.timestamp_unix_ms)}>${clock(hit.timestamp_unix_ms, now())}</span>` },
    { head: 'Transaction', cell: (hit) => STANDINGS[hit.standing] && html`<span class=${hit.standing === 'never' ? 'bad-text' : 'open-text'}>${STANDINGS[hit.standing]}</span>` },
    { head: 'Key', cell: (hit) => html`<span class="place mono"><${Short} bytes=${hit.key} none="no key" find=${filters.search} /></span>` },
    { head: 'Value', wide: true, cell: (hit) => html`<span class="name mono"><${Short} bytes=${hit.value} none="tombstone" find=${filters.search} /></span>` },
  ];
  return html`<header class="head"><nav class="crumbs" aria-label="Where you are"><${Link} to=${['topics']}>Topics</${Link}></nav><h1>Search records</h1></header>
    <div class="bar" role="search"><${SearchField} search=${query.search} again=${() => setRound(round + 1)} />
      <label class="pair"><span>Topics</span><input class="exact" placeholder="all, or a, b, c" spellcheck="false" value=${query.topics ?? ''} onChange=${(/** @type {T.Typed} */ event) => adjust({ topics: event.target.value })} /></label><${ExactFields} query=${query} /></div>
    <${Failed} ...${{ problem, again }} />
    ${[...problems].map(([topic, { message }]) => html`<${Notice} key=${topic} kind="bad"><p role="alert"><strong>${topic} is not searched to its end.</strong> ${message}</p></${Notice}>`)}
    ${[...logs].map(([topic, log]) => html`<${LeftOut} key=${topic} of=${topic} scan=${log.scan} partitions=${log.partitions.length} />`)}
    ${busy && html`<${Notice}><${Meter} share=${read / (read + left || 1)} late=${false} label="Search progress" /><p>Searching: ${counted(read, 'offset')} read, ${count(done)} of ${counted(topics.length, 'topic')} done, ${count(hits.length)} found.</p><button type="button" onClick=${stop}>Stop</button></${Notice}>`}
    ${hits.length > 0 && html`<div class="written"><${Table} stack caption="Records that were found" columns=${columns} items=${hits} sorted=${{ head: columns[2].head, down: false }} keyOf=${(/** @type {Hit} */ hit) => `${place(hit)} ${hit.offset}`} /></div>`}
    ${!isFiltered(filters) ? html`<${Empty} title="Follow a record through its topics"><p>Give a text, a key or a field. The search covers all topics that you may read, unless you name some.</p></${Empty}>`
      : !busy && isListed && html`${named.length === 0 && html`<${Shortened} page=${answer} />`}<p class="scan">${counted(hitsIn(logs), 'record has', 'records have')} <${Sought} filters=${filters} />, of ${counted(read, 'offset')} read. ${count(done)} of ${counted(topics.length, 'topic')} ${topics.length === 1 ? 'is' : 'are'} read to the end, as of ${clock(began.unix_ms, now())}. ${hits.length < hitsIn(logs) && `The table has only the last ${count(hits.length)} that were found. `}${done < topics.length && html`<button type="button" onClick=${more}>Continue search</button>`}</p>`}`;
}
