// Calls the broker that served the page. URLs are relative, so that a proxy may serve the console under any path.
import { useEffect, useMemo, useState } from './html.js';
import { sentence } from './words.js';

/** @import * as T from './types.js' */

const READ_TIMEOUT_MS = 10_000;
/** A change may wait for a slow disk. */
const CHANGE_TIMEOUT_MS = 40_000;
export const RETRY_MS = 2000;
/** The longest list that the broker gives. */
export const MOST_ITEMS = 10_000;

export class Problem extends Error {
  /** @param {number} status 0: no answer @param {string} message */
  constructor(status, message) { super(message); this.status = status; }
}

/** Whether a retry may succeed. @param {T.Problem | null} problem */
export const passing = (problem) => problem !== null && (!problem.status || problem.status >= 500);

let skew_ms = 0;
/** Ages are computed from the broker's clock, because the browser's may be wrong. */
export const now = () => Date.now() + skew_ms;

/** @param {string} path @param {T.Query} query a list repeats its name */
export function relative(path, query) {
  const pairs = Object.entries(query).flatMap(([name, values]) => [values ?? ''].flat().filter((value) => value !== '').map((value) => `${name}=${encodeURIComponent(value)}`));
  return path.slice(1) + (pairs.length > 0 ? `?${pairs.join('&')}` : '');
}

/** @param {string} address @param {RequestInit} request @param {string} silence what to say if there is no answer */
async function exchange(address, request, silence) {
  if (/^[^?]*\/\.\.?([/?]|$)/.test(address)) throw new Problem(400, 'A browser cannot ask for a name that is only dots. Use the command line for it.');
  const response = await fetch(address, { ...request, cache: 'no-store' }).catch(() => null);
  // A body that is not JSON was truncated or comes from a proxy.
  const answer = await response?.json().catch(() => null);
  if (!response || (!answer && (response.ok || response.status >= 500))) throw new Problem(0, silence);
  if (!response.ok) throw new Problem(response.status, sentence(answer?.error ?? `the response has the status ${response.status}`));
  if (answer.now_unix_ms) skew_ms = answer.now_unix_ms - Date.now();
  return answer;
}

/** @template {string} Path @param {Path} path @param {T.Query} [query] @returns {Promise<T.Answer<Path>>} */
export const ask = (path, query = {}) => exchange(relative(path, query), { signal: AbortSignal.timeout(READ_TIMEOUT_MS) }, 'The broker does not respond.');

/** Sends a change, and then refreshes the page's queries. @param {'POST' | 'PUT' | 'PATCH' | 'DELETE'} method @param {string} path @param {object} [body] */
export async function change(method, path, body = {}) {
  const headers = { 'Content-Type': 'application/json', 'X-Oncelog-Operator': 'console' };
  // Under the page's own policy, no-referrer, some browsers send "Origin: null", which the broker refuses.
  const answer = await exchange(relative(path, {}), { method, headers, body: JSON.stringify(body), referrerPolicy: 'same-origin', signal: AbortSignal.timeout(CHANGE_TIMEOUT_MS) },
    `The broker does not respond.${'dry_run' in body && body.dry_run ? '' : ' It may still have made the change, so check before you try again.'}`);
  if (!answer.dry_run) open.forEach((one) => one.again());
  return answer;
}

/** @typedef {{ answer: any, problem: T.Problem | null, since_ms: number | null }} State */

/** The active queries. Components share one request for each, so that their numbers agree. @type {Map<string, Question>} */
const open = new Map();

/** Keeps at most one request in flight, so responses stay in order and do not pile up on a slow broker. */
class Question {
  /** @type {State} */
  state = { answer: null, problem: null, since_ms: null };
  /** The subscribers, each with its polling interval. @type {Map<(state: State) => void, number>} */
  heard = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  timer;
  asking = false;
  /** Set if something changed after the request in flight was sent. */
  outdated = false;

  /** @param {string} path @param {T.Query} query */
  constructor(path, query) { this.path = path; this.query = query; }

  async again() {
    this.outdated = this.asking;
    if (this.asking || this.heard.size === 0) return;
    this.asking = true;
    clearTimeout(this.timer);
    try {
      this.state = { answer: await ask(this.path, this.query), problem: null, since_ms: Date.now() };
    } catch (problem) {
      // An old answer stays when a new one fails, unless the user may not see it any more.
      const denied = problem instanceof Problem && [401, 403].includes(problem.status);
      this.state = { ...(denied ? { answer: null, since_ms: null } : this.state), problem: /** @type {T.Problem} */ (problem) };
    }
    this.asking = false;
    this.heard.forEach((_, hear) => hear(this.state));
    if (this.outdated) this.again(); else this.pace();
  }

  /** Polls at the shortest interval of any subscriber, and only while the page is visible. */
  pace() {
    clearTimeout(this.timer);
    if (this.asking || this.heard.size === 0) return;
    const every_ms = passing(this.state.problem) ? RETRY_MS : Math.min(...[...this.heard.values()].filter((each) => each > 0));
    if (Number.isFinite(every_ms)) this.timer = setTimeout(() => { if (!document.hidden) this.again(); }, every_ms);
  }
}

document.addEventListener('visibilitychange', () => { if (!document.hidden) open.forEach((one) => one.again()); });

/** @template {string} Path @param {Path | null} path null: nothing is asked @param {T.Query} [query] @param {{ every_ms?: number }} [how] @returns {T.Asked<T.Answer<Path>>} */
export function useAsk(path, query = {}, { every_ms = 0 } = {}) {
  const key = path === null ? '' : relative(path, query);
  const [seen, set] = useState(/** @type {{ key: string } & Partial<State>} */ ({ key: '' }));
  useEffect(() => {
    if (path === null) return undefined;
    const one = open.get(key) ?? new Question(path, query);
    open.set(key, one);
    const hear = (/** @type {State} */ state) => set({ key, ...state });
    one.heard.set(hear, every_ms);
    if (one.heard.size === 1) one.again(); else { hear(one.state); one.pace(); }
    return () => {
      one.heard.delete(hear);
      one.pace();
      if (one.heard.size === 0) open.delete(key);
    };
  }, [key, every_ms]);
  const again = useMemo(() => () => { open.get(key)?.again(); }, [key]);
  const { answer = null, problem = null, since_ms = null } = seen.key === key ? seen : {};
  return { answer, problem, since_ms, again };
}

/**
 * A list, and those of its items whose name contains `filter`. Beyond the list's limit, the broker finds names by their beginning.
 * @template Item @param {string} path @param {(item: Item) => string} nameOf @param {{ filter?: string, query?: T.Query, every_ms: number }} how
 * @returns {T.Asked<T.Page<Item>> & { items: Item[] }}
 */
export function useList(path, nameOf, { filter = '', query = {}, every_ms }) {
  const first = useAsk(path, query, { every_ms });
  const beyond = useAsk(filter && first.answer?.total > first.answer?.items.length ? path : null, { ...query, prefix: filter }, { every_ms });
  const items = useMemo(() => {
    const named = new Map([first, beyond].flatMap(({ answer }) => answer?.items ?? []).map((item) => [nameOf(item), item]));
    return [...named.values()].filter((item) => nameOf(item).toLowerCase().includes(filter.toLowerCase()));
  }, [first.answer, beyond.answer, filter]);
  return { ...first, items };
}

/**
 * Listens to a stream while the page can be seen: a browser has six connections to a host for all its tabs.
 * @param {string} path @param {T.Query} query @param {Record<string, (data: any) => void>} events @param {(broken: boolean) => void} onBroken
 * @returns {() => void} ends it
 */
export function listen(path, query, events, onBroken) {
  /** @type {EventSource | undefined} */
  let source;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const close = () => { clearTimeout(timer); source?.close(); };
  const connect = () => {
    close();
    if (document.hidden) return;
    source = new EventSource(relative(path, query));
    for (const [name, hear] of Object.entries(events)) source.addEventListener(name, (event) => hear(JSON.parse(event.data)));
    source.addEventListener('open', () => onBroken(false));
    // The browser connects again by itself, unless it was refused.
    source.addEventListener('error', () => { if (source?.readyState === EventSource.CLOSED) { onBroken(true); timer = setTimeout(connect, RETRY_MS); } });
  };
  document.addEventListener('visibilitychange', connect);
  connect();
  return () => { document.removeEventListener('visibilitychange', connect); close(); };
}

/** @param {string} address @param {AbortSignal} signal @param {(name: string, data: any) => void} hear */
async function readEvents(address, signal, hear) {
  const response = await fetch(address, { signal, cache: 'no-store' });
  if (!response.ok) return hear('failed', await response.json());
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (let piece = await reader?.read(); piece && !piece.done; piece = await reader?.read()) {
    const events = (text + piece.value).split('\n\n');
    text = events.pop() ?? '';
    for (const [name, , data] of events.map((event) => event.split('\n'))) hear(name.slice('event: '.length), JSON.parse(data.slice('data: '.length)));
  }
  return undefined;
}

/**
 * Asks once for an answer that takes long. The broker reports its progress, and stops when the page is left.
 * @template {string} Path @param {Path} path @param {T.Query} query
 * @returns {Omit<T.Asked<T.Answer<Path>>, 'since_ms'> & { progress: T.Progress | null }}
 */
export function useLongAsk(path, query) {
  const key = relative(path, query);
  const [round, setRound] = useState(0);
  const state = useMemo(() => /** @type {{ answer: any, problem: T.Problem | null, progress: T.Progress | null }} */ ({ answer: null, problem: null, progress: null }), [key, round]);
  const [, redraw] = useState(0);
  useEffect(() => {
    const leaving = new AbortController();
    readEvents(key, leaving.signal, (name, data) => {
      if (name === 'failed') state.problem = new Problem(409, sentence(data.error)); else state[name === 'answer' ? 'answer' : 'progress'] = data;
      redraw((n) => n + 1);
    }).catch(() => null).then(() => {
      if (!state.answer) state.problem ??= new Problem(503, 'The broker did not finish its answer.');
      if (!leaving.signal.aborted) redraw((n) => n + 1);
    });
    return () => leaving.abort();
  }, [state]);
  return { ...state, again: () => setRound(round + 1) };
}

/**
 * Previews a change. Once it has worked, it is repeated only when `needs` change, so its figures stay while the log grows.
 * @param {string} path @param {object | null} body null: nothing is asked @param {unknown[]} needs
 */
export function useDryRun(path, body, needs) {
  /** @typedef {{ answer: any, refused: T.Problem | null }} Preview */
  // A new object for other needs, so that no render shows the answer to an earlier question.
  const state = useMemo(() => /** @type {Preview} */ ({ answer: null, refused: null }), needs);
  const [, redraw] = useState(0);
  useEffect(() => {
    let isWanted = true;
    const run = async () => {
      if (!body || !isWanted) return;
      Object.assign(state, await change('POST', path, { ...body, dry_run: true }).then((answer) => ({ answer, refused: null }), (refused) => ({ refused })));
      redraw((n) => n + 1);
      if (passing(state.refused)) setTimeout(run, RETRY_MS);
    };
    run();
    return () => { isWanted = false; };
  }, needs);
  return state;
}

/** Runs a user's action. `attempt(act)` returns whether it worked, and `problem` holds the error. While it is `busy`, a second press does nothing. */
export function useAttempt() {
  const [problem, set] = useState(/** @type {T.Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const attempt = async (/** @type {() => unknown} */ act) => {
    if (busy) return false;
    set(null);
    setBusy(true);
    try { await act(); return true; } catch (failure) { set(/** @type {T.Problem} */ (failure)); return false; } finally { setBusy(false); }
  };
  return { problem, busy, attempt };
}

/** Re-renders a component at an interval, for ages and countdowns. */
export function useTick(every_ms = 1000) {
  const [, set] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => { if (!document.hidden) set((n) => n + 1); }, every_ms);
    return () => clearInterval(timer);
  }, [every_ms]);
}
