// The form that sends a record, also inside a transaction that is committed, aborted or left open.
import { change, MOST_ITEMS, useAsk, useAttempt, useTick } from '../api.js';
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
  '': 'Every consumer gets the record at once.',
  commit: 'The record is sent in a transaction of its own, which is then committed.',
  abort: 'The record is stored, and read_committed consumers never get it.',
  open: 'The transaction stays open. read_committed consumers of the partition wait until you end it here, or until it times out after 60 s.',
};
const FORMATS = [['text', 'Text'], ['json', 'JSON'], ['schema', 'Schema', 'JSON that is encoded as Avro, Protobuf or JSON Schema'], ['base64', 'Base64'], ['null', 'Tombstone']];

/** @param {{ topic: T.Topic, copy: T.Entry | null, onSent: () => void, onClose: () => void }} props */
export function Produce({ topic, copy, onSent, onClose }) {
  const [draft, set] = useState(() => draftOf(copy));
  const [sent, setSent] = useState(/** @type {T.Sent | null} */ (null));
  const { problem, attempt } = useAttempt();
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
    if (await attempt(async () => setSent(await change('POST', path, recordOf({ ...draft, subject }, copy))))) onSent();
  };
  return html`<section class="dock" aria-label="Send a record"><form onSubmit=${send} onKeyDown=${(/** @type {KeyboardEvent} */ event) => { if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) send(event); if (event.key === 'Escape') { event.preventDefault(); onClose(); } }}>
    <header><h2>Send a ${copy ? 'copy' : 'record'} to${!copy && ` ${topic.name}`}</h2>
      ${copy && html`<select aria-label="Topic" value=${draft.topic} onChange=${(/** @type {T.Typed} */ event) => set({ ...draft, topic: event.target.value, partition: '' })}><option value="">${topic.name}</option>${others.map((each) => html`<option>${each.name}</option>`)}</select>`}<span class="push"></span><button type="button" class="quiet" onClick=${onClose}>Close</button></header>
    <div class="dock-fields">
      <label class="field key-field"><span>Key <small>${draft.keyFormat === 'base64' ? 'as base64' : draft.keyFormat === 'schema' ? 'as JSON' : copy?.key?.size === 0 ? 'empty: 0 bytes, as in the original' : 'empty: no key'}</small></span><input ref=${first} value=${draft.key} onInput=${edit('key')} spellcheck="false" autocomplete="off" /></label>
      <label class="field part-field"><span>Partition</span><select value=${draft.partition} onChange=${edit('partition')}><option value="">${kept === null ? 'by key' : `same (${kept})`}</option>${Array.from({ length: target.partitions }, (_, n) => html`<option value=${n}>${n}</option>`)}</select></label>
      <label class="field header-field"><span>Headers <small>name: value, one per line</small></span><textarea rows="2" value=${draft.headers} onInput=${edit('headers')} spellcheck="false"></textarea></label>
      <div class="field value-field"><div class="field-head"><label for="value">Value</label><${Choice} label="Value is" name="format" value=${draft.format} options=${FORMATS} onChange=${setFormat} /></div>
        <textarea id="value" rows="5" value=${draft.format === 'null' ? '' : draft.value} disabled=${draft.format === 'null'} onInput=${edit('value')} spellcheck="false"></textarea></div>
    </div>
    ${draft.format === 'schema' && html`<div class="bar"><label class="pair"><span>Subject of the value</span><input value=${draft.subject} placeholder=${subject || `schema ${copy?.value?.schema?.id}, as the original`} onInput=${edit('subject')} spellcheck="false" /></label>
      <label class="pair"><span>Subject of the key</span><input value=${draft.keySubject} placeholder=${draft.keyFormat === 'schema' ? 'as the original' : 'none'} onInput=${edit('keySubject')} spellcheck="false" /></label></div>`}
    ${copy?.value?.schema?.decoded && ['text', 'json'].includes(draft.format) && html`<p class="open-text">The original has a schema, and this copy is sent without one. Choose Schema to encode it.</p>`}
    <footer><${Choice} label="Transaction" name="transaction" value=${draft.transaction} options=${TRANSACTIONS} onChange=${put('transaction')} />
      <p class="dim means">${MEANS[draft.transaction]}</p><button class="main" title="Ctrl Enter">Send</button></footer>
    ${problem && html`<${Notice} kind="bad"><p role="alert">${problem.message}</p></${Notice}>`}
    ${sent && (!problem || sent.state === 'open') && html`<${Sent} key=${sent} sent=${sent} again=${onSent} />`}
  </form></section>`;
}

/** @param {{ sent: T.Sent, again: () => void }} props */
function Sent({ sent, again }) {
  const { topic, partition, offset, transactional_id: id } = sent;
  const [deadline] = useState(Date.now() + (sent.time_left_ms ?? 0));
  const left = deadline - Date.now();
  useTick(1000);
  const [state, setState] = useState(sent.state);
  const { problem, attempt } = useAttempt();
  const end = async (/** @type {'commit' | 'abort'} */ outcome) => {
    if (!await attempt(() => change('POST', `/v1/transactions/${encodeURIComponent(id ?? '')}/${outcome}`, { producer_epoch: sent.producer_epoch }))) return;
    setState(outcome === 'commit' ? 'committed' : 'aborted');
    again();
  };
  return html`<div class="notice ${state === 'open' ? 'open' : 'good'}" role="status"><p>Stored in partition ${partition} at offset <${Link} to=${['topics', topic]} query=${{ partition, record: `${partition}.${offset}` }}>${offset}</${Link}>${
    state === 'open' ? html`. Its transaction, <${Owner} of=${sent} />, ${left > 0 ? `is open for another ${lasting(left)}` : 'has timed out'}.` : state === 'aborted' ? ', and aborted: read_committed consumers never get it.' : state ? ', and committed.' : '.'}</p>
    ${state === 'open' && left > 0 && html`<button type="button" onClick=${() => end('commit')}>Commit</button><button type="button" onClick=${() => end('abort')}>Abort</button>`}<${Refused} problem=${problem} /></div>`;
}
