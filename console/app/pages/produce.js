// The form that sends a record, also inside a transaction that is committed, aborted or left open.
import { change, MOST_ITEMS, useAsk, useAttempt, useDryRun, useTick } from '../api.js';
import { draftOf, keptPartition, recordOf } from '../draft.js';
import { html, useEffect, useRef, useState } from '../html.js';
import { may } from '../rights.js';
import { Link } from '../router.js';
import { Choice, Notice, Refused } from '../ui/bits.js';
import { Owner } from '../ui/names.js';
import { lasting } from '../words.js';

/** @import * as T from '../types.js' */

const TRANSACTIONS = [['', 'None'], ['commit', 'Commit'], ['abort', 'Abort'], ['open', 'Leave open']];
/** @type {Record<string, string>} */
const MEANS = {
  '': 'A read_committed consumer gets the record once no earlier transaction is open in its partition.',
  commit: 'The record is sent in a transaction of its own, which is then committed.',
  abort: 'The record is stored, and read_committed consumers never get it.',
  open: 'The transaction stays open. read_committed consumers of the partition wait until you end it here, or until it times out.',
};
const FORMATS = [['text', 'Text'], ['json', 'JSON'], ['schema', 'Schema', 'JSON that is encoded as Avro, Protobuf or JSON Schema'], ['base64', 'Base64'], ['null', 'Tombstone']];

/** Sending an unchanged form again within this time is a double click. */
const DOUBLE_CLICK_MS = 600;

/** @typedef {ReturnType<typeof draftOf>} Draft */
/** @typedef {T.Sent & { deadline: number }} Result */
/** The drafts that are not sent, by topic and original. They outlive the form, which one key closes. @type {Map<string, Draft>} */
const drafts = new Map();
/** So do the transactions that are left open, by topic. @type {Map<string, Result[]>} */
const results = new Map();
const isOpen = (/** @type {Result} */ each) => each.state === 'open' && each.deadline > Date.now();

/** Says where a key goes, because clients differ in that. @param {{ path: string, draft: Draft, copy: T.Entry | null }} props */
function Destination({ path, draft, copy }) {
  let record = null;
  try {
    record = recordOf({ ...draft, format: 'null', headers: '' }, copy);
  } catch { /* Send reports a key that is invalid. */ }
  const { answer } = useDryRun(path, record?.key ? record : null, [path, draft.key, draft.keySubject, draft.partition]);
  const [own, other] = draft.partition === '' ? ['the Java client (murmur2)', 'librdkafka'] : ['librdkafka (CRC-32)', 'the Java client'];
  return html`<p class="dim destination">${answer ? html`This key goes to <strong>partition ${answer.partition}</strong>, as with ${own}. Records that ${other} wrote with it may be in another.` : record?.key === null ? 'A record without a key goes to any partition.' : '…'}</p>`;
}

/** Bytes that are not decoded cannot be encoded again. @param {{ draft: Draft, copy: T.Entry }} props */
function KeptId({ draft, copy }) {
  const original = draftOf(copy);
  const schema = (original.format !== 'schema' && copy.value?.schema) || (original.keyFormat !== 'schema' && copy.key?.schema);
  return draft.topic && schema && html`<p class="open-text">The original is not decoded, so the copy keeps the schema id ${schema.id}. If ${draft.topic} is in another context of the registry, that id means another schema there.</p>`;
}

/** A key that is held down sends one record. @param {KeyboardEvent} event @param {(event: Event) => void} send @param {() => void} close */
function press(event, send, close) {
  if (event.key === 'Escape') { event.preventDefault(); close(); }
  const isShortcut = event.ctrlKey || event.metaKey;
  if (event.key !== 'Enter' || (!isShortcut && event.target instanceof HTMLTextAreaElement)) return;
  if (event.repeat) event.preventDefault(); else if (isShortcut) send(event);
}

/** @param {{ topic: T.Topic, copy: T.Entry | null, onSent: () => void, onClose: () => void }} props */
export function Produce({ topic, copy, onSent, onClose }) {
  const place = `${topic.id} ${copy?.partition} ${copy?.offset}`;
  const [draft, show] = useState(() => drafts.get(place) ?? draftOf(copy));
  const set = (/** @type {Draft} */ next) => { drafts.set(place, next); show(next); };
  const [sent, setSent] = useState(() => results.get(topic.id)?.filter(isOpen) ?? []);
  const { problem, busy, attempt } = useAttempt();
  // The broker writes one record for each id. It stays after a failure, which may have hidden a success.
  const last = useRef({ draft: /** @type {Draft | null} */ (null), id: 0, until: 0 });
  const first = useRef(/** @type {HTMLInputElement | null} */ (null));
  useEffect(() => {
    const back = document.activeElement;
    first.current?.focus();
    return () => { if (back instanceof HTMLElement) back.focus({ preventScroll: true }); };
  }, []);
  const put = (/** @type {string} */ field) => (/** @type {string} */ value) => set({ ...draft, [field]: value });
  const edit = (/** @type {string} */ field) => (/** @type {T.Typed} */ event) => put(field)(event.target.value);
  const others = useAsk(copy ? '/v1/topics' : null, { limit: MOST_ITEMS }).answer?.items.filter((each) => each.name !== topic.name && !each.internal && may(each, 'Write')) ?? [];
  const target = others.find((each) => each.name === draft.topic) ?? topic;
  const kept = keptPartition(draft, copy);
  const setFormat = (/** @type {string} */ format) => set({ ...draft, format, keySubject: '' });
  const subject = draft.subject || (copy?.value?.schema?.decoded ? '' : `${target.name}-value`);
  const path = `/v1/topics/${encodeURIComponent(target.name)}/records`;
  const send = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (busy) return;
    if (last.current.draft !== draft || last.current.until < Date.now()) last.current = { draft, id: Math.floor(Math.random() * Number.MAX_SAFE_INTEGER), until: Infinity };
    const asked = last.current;
    const write = async () => {
      /** @type {T.Sent} */
      const answer = await change('POST', path, { ...recordOf({ ...draft, subject }, copy), send_id: asked.id });
      if (asked.until !== Infinity) return;
      asked.until = Date.now() + DOUBLE_CLICK_MS;
      if (drafts.get(place) === draft) drafts.delete(place);
      const all = [...results.get(topic.id)?.filter(isOpen) ?? [], { ...answer, deadline: Date.now() + (answer.time_left_ms ?? 0) }];
      results.set(topic.id, all);
      setSent(all);
    };
    if (await attempt(write)) onSent();
  };
  return html`<section class="dock" aria-label="Send a record"><form onSubmit=${send} onKeyDown=${(/** @type {KeyboardEvent} */ event) => press(event, send, onClose)}>
    <header><h2>Send a ${copy ? 'copy' : 'record'} to${!copy && ` ${topic.name}`}</h2>
      ${copy && html`<select aria-label="Topic" value=${draft.topic} onChange=${(/** @type {T.Typed} */ event) => set({ ...draft, topic: event.target.value, partition: '' })}><option value="">${topic.name}</option>${others.map((each) => html`<option>${each.name}</option>`)}</select>`}<span class="push"></span><button type="button" class="quiet" onClick=${onClose}>Close</button></header>
    <div class="dock-fields">
      <label class="field key-field"><span>Key <small>${draft.keyFormat === 'base64' ? 'as base64' : draft.keyFormat === 'schema' ? 'as JSON' : copy?.key?.size === 0 ? 'empty: 0 bytes, as in the original' : 'empty: no key'}</small></span><input ref=${first} value=${draft.key} onInput=${edit('key')} spellcheck="false" autocomplete="off" /></label>
      <label class="field part-field"><span>Partition</span><select value=${draft.partition} onChange=${edit('partition')}><option value="">${kept === null ? 'by key, as Java' : `same (${kept})`}</option><option value="librdkafka">by key, as librdkafka</option>${Array.from({ length: target.partitions }, (_, n) => html`<option value=${n}>${n}</option>`)}</select></label>
      <label class="field header-field"><span>Headers <small>name: value or name=value, one per line</small></span><textarea rows="2" value=${draft.headers} onInput=${edit('headers')} spellcheck="false"></textarea></label>
      <div class="field value-field"><div class="field-head"><label for="value">Value</label><${Choice} label="Value is" name="format" value=${draft.format} options=${FORMATS} onChange=${setFormat} /></div>
        <textarea id="value" rows="5" value=${draft.format === 'null' ? '' : draft.value} disabled=${draft.format === 'null'} onInput=${edit('value')} spellcheck="false"></textarea></div>
    </div>
    ${target.partitions > 1 && (draft.partition === 'librdkafka' || (draft.partition === '' && kept === null)) && html`<${Destination} path=${path} draft=${draft} copy=${copy} />`}
    ${draft.format === 'schema' && html`<div class="bar"><label class="pair"><span>Subject of the value</span><input value=${draft.subject} placeholder=${subject || `schema ${copy?.value?.schema?.id}, as the original`} onInput=${edit('subject')} spellcheck="false" /></label>
      <label class="pair"><span>Subject of the key</span><input value=${draft.keySubject} placeholder=${draft.keyFormat === 'schema' ? 'as the original' : 'none'} onInput=${edit('keySubject')} spellcheck="false" /></label></div>`}
    ${copy && html`<${KeptId} draft=${draft} copy=${copy} />`}
    ${copy?.value?.schema?.decoded && ['text', 'json'].includes(draft.format) && html`<p class="open-text">The original has a schema, and this copy is sent without one. Choose Schema to encode it.</p>`}
    <footer><${Choice} label="Transaction" name="transaction" value=${draft.transaction} options=${TRANSACTIONS} onChange=${put('transaction')} />
      <p class="dim means">${MEANS[draft.transaction]}</p><button class="main" title="Ctrl Enter" aria-busy=${String(busy)}>${busy ? 'Sending…' : 'Send'}</button></footer>
    ${problem && html`<${Notice} kind="bad"><p role="alert">${problem.message}</p></${Notice}>`}
    ${sent.filter((each) => !problem || each.state === 'open').map((each) => html`<${Sent} key=${each} sent=${each} again=${onSent} />`)}
  </form></section>`;
}

/** @param {{ sent: Result, again: () => void }} props */
function Sent({ sent, again }) {
  const { topic, partition, offset, transactional_id: id } = sent;
  const left = sent.deadline - Date.now();
  useTick(1000);
  const path = /** @type {const} */ (`/v1/transactions/${encodeURIComponent(id ?? '')}`);
  const { answer: txn } = useAsk(sent.state === 'open' ? path : null, {}, { every_ms: 1000 });
  if (txn && sent.state === 'open' && (txn.state !== 'Ongoing' || txn.producer_epoch !== sent.producer_epoch)) sent.state = 'ended';
  const { state } = sent;
  const { problem, attempt } = useAttempt();
  const end = async (/** @type {'commit' | 'abort'} */ outcome) => {
    const ask = async () => {
      await change('POST', `${path}/${outcome}`, { producer_epoch: sent.producer_epoch });
      sent.state = outcome === 'commit' ? 'committed' : 'aborted';
    };
    if (!await attempt(ask)) return;
    again();
  };
  return html`<div class="notice ${state === 'open' ? 'open' : state === 'ended' ? '' : 'good'}" role="status"><p>Stored in partition ${partition} at offset <${Link} to=${['topics', topic]} query=${{ partition, record: `${partition}.${offset}` }}>${offset}</${Link}>${
    state === 'open' ? html`. Its transaction, <${Owner} of=${sent} />, ${left > 0 ? `is open for another ${lasting(left)}` : 'has timed out'}.` : state === 'ended' ? '. Its transaction was ended elsewhere or has timed out. The offset leads to its outcome.' : state === 'aborted' ? ', and aborted: read_committed consumers never get it.' : state ? ', and committed.' : '.'}</p>
    ${state === 'open' && left > 0 && html`<button type="button" onClick=${() => end('commit')}>Commit</button><button type="button" onClick=${() => end('abort')}>Abort</button>`}<${Refused} problem=${problem} /></div>`;
}
