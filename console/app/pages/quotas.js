// The quotas of users and client ids.
import { change, useAsk } from '../api.js';
import { html, useState } from '../html.js';
import { may, needs } from '../rights.js';
import { Failed, Shortened } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { nameIn, size } from '../words.js';

/** @import * as T from '../types.js' */

const PARTS = /** @type {const} */ ([['user', 'User'], ['client-id', 'Client id']]);
const RATES = /** @type {const} */ ([['producer_byte_rate', 'Writes'], ['consumer_byte_rate', 'Reads']]);
/** What is typed for Kafka's default entity. */
const DEFAULT = '*';

/** @param {string | null | undefined} name */
const named = (name) => (name === undefined ? html`<span class="dim">any</span>` : name === null ? html`<i>default for each</i>` : html`<${Raw} text=${name} cut=${250} />`);

/** @param {{ broker: T.Broker }} props */
export function Quotas({ broker }) {
  const { answer, problem, since_ms, again } = useAsk(may(broker, 'DescribeConfigs') ? '/v1/quotas' : null, {}, { every_ms: 5000 });
  const [asked, setAsked] = useState(/** @type {T.Quota | 'new' | null} */ (null));
  if (!answer && !problem) return null;
  /** @type {T.Column<T.Quota>[]} */
  const columns = [
    ...PARTS.map(([kind, head]) => ({ head, wide: true, cell: (/** @type {T.Quota} */ each) => named(each.entity[kind]) })),
    ...RATES.map(([key, head]) => ({ head, number: true, cell: (/** @type {T.Quota} */ each) => (each.rates[key] ? `${size(each.rates[key])}/s` : html`<span class="dim">not set</span>`) })),
    { head: 'Actions', act: true, cell: (each) => html`<button type="button" class="quiet" ...${needs(broker, 'AlterConfigs')} onClick=${() => setAsked(each)}>Change</button>` },
  ];
  return html`<div class="section-head"><h2 class="section">Quotas</h2><span class="push"></span><button type="button" ...${needs(broker, 'AlterConfigs')} onClick=${() => setAsked('new')}>New quota</button></div>
    <${Failed} ...${{ problem, since_ms, again }} />
    ${answer && (answer.total > 0 ? html`<${Table} stack caption="Quotas" columns=${columns} items=${answer.items} keyOf=${(/** @type {T.Quota} */ each) => JSON.stringify(each.entity)} />` : html`<p class="dim">There are no quotas, so no client is throttled.</p>`)}
    <${Shortened} page=${answer} />
    ${asked && html`<${Edit} quota=${asked === 'new' ? null : asked} onClose=${() => setAsked(null)} />`}`;
}

/** @param {{ quota: T.Quota | null, onClose: () => void }} props */
function Edit({ quota, onClose }) {
  const [draft, set] = useState(/** @type {Record<string, string>} */ (Object.fromEntries(RATES.map(([key]) => [key, String(quota?.rates[key] ?? '')]))));
  const field = (/** @type {string} */ key, /** @type {string} */ label, /** @type {string} */ hint) => html`<label class="field" key=${key}><span>${label} <small>${hint}</small></span>
    <input value=${draft[key] ?? ''} onInput=${(/** @type {T.Typed} */ event) => set({ ...draft, [key]: event.target.value })} autocomplete="off" spellcheck="false" /></label>`;
  const save = async () => {
    const names = [['user', nameIn(draft.user ?? '')], ['client-id', draft['client-id']?.trim()]].filter(([, name]) => name);
    const entity = quota?.entity ?? Object.fromEntries(names.map(([kind, name]) => [kind, name === DEFAULT ? null : name]));
    // A new quota leaves alone what its entity has already.
    const rates = Object.fromEntries(RATES.filter(([key]) => quota || draft[key].trim()).map(([key]) => [key, draft[key]]));
    if (Object.keys(entity).length === 0 || Object.keys(rates).length === 0) throw new Error('Name a user or a client id, and at least one rate.');
    await change('PATCH', '/v1/quotas', { entity, rates });
  };
  return html`<${Confirm} title=${quota ? 'Change this quota' : 'New quota'} action="Save" danger=${false} onClose=${onClose} onDo=${save}>
    ${quota ? html`<p>User: ${named(quota.entity.user)}. Client id: ${named(quota.entity['client-id'])}. To remove the quota, clear both rates.</p>` : PARTS.map(([kind, label]) => field(kind, label, `${DEFAULT} sets the default quota; leave empty to match any`))}
    ${RATES.map(([key, label]) => field(key, `${label} per second`, 'such as 10MiB; empty: not set'))}</${Confirm}>`;
}
