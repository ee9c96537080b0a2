// Lists blocking transactions, all transactional ids, fenced producers and past transactions.
import { change, now, useAsk, useList, useTick } from '../api.js';
import { html, useState } from '../html.js';
import { focusOn, step, useKeys } from '../keys.js';
import { may, needs, thatYouMaySee, unless } from '../rights.js';
import { adjust, Link } from '../router.js';
import { Age, Choice, Empty, Failed, Filter, Shortened, State, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Command, GroupLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { Raw, visible } from '../ui/text.js';
import { ago, count, counted, FENCINGS, isLong, lasting, place } from '../words.js';
import { LostCommits } from './lost.js';
import { Past, Who, zoned } from './past.js';

/** @import * as T from '../types.js' */

export const UNFINISHED = { state: ['Ongoing', 'PrepareCommit', 'PrepareAbort'] };
/** No consumer of a group can start while a transaction has its offsets. */
const LONG_OPEN = { state: 'Ongoing', open_longer_than_ms: 1000 };
export const NEWEST_FENCINGS = { limit: 50 };

/** @param {{ id: string }} props */
const To = ({ id }) => html`<${Link} data-row class="name" to=${['transactions', id]}><${Raw} text=${id} cut=${120} /></${Link}>`;

/** @type {T.Column<T.Blocked>[]} */
const BLOCKED = [
  { head: 'Partition', cell: (each) => html`<${Link} class="place" to=${['topics', each.topic]} query=${{ partition: each.partition }}>${place(each)}</${Link}>` },
  { head: 'Records held', number: true, cell: (each) => count(each.held_records), hint: 'Offsets between the last stable offset and the high watermark' },
  { head: 'Held by', wide: true, cell: (each) => (!each.holder ? html`<span class="dim">a transaction that is just ending</span>` : each.holder.hidden ? html`<span class="dim">a transaction that you may not see</span>` : each.holder.transactional_id ? html`<${To} id=${each.holder.transactional_id} />` : html`<span class="bad-text">producer ${each.holder.producer_id}: unknown to the coordinator</span>`) },
  { head: 'Open for', cell: (each) => (each.holder && !each.holder.hidden ? html`<${Age} ...${each.holder} />` : lasting(each.held_ms)) },
  { head: 'Client', rank: 3, cell: (each) => each.holder?.client && html`<${Raw} text=${each.holder.client.client_id ?? ''} cut=${40} /> <span class="dim figure">${each.holder.client.address}</span>` },
];

/** A hanging transaction is unknown to the coordinator and never times out, so it must be ended here. @param {{ items: T.Blocked[] }} props */
function Blocked({ items }) {
  const [asked, setAsked] = useState(/** @type {(T.Place & { producer_id: number }) | null} */ (null));
  const broker = useAsk('/v1/broker').answer;
  const able = may(broker, 'ClusterAction') ? unless() : needs(broker, 'Alter');
  const end = (/** @type {T.Place & { producer_id: number }} */ { topic, partition, producer_id }) => change('POST', `/v1/partitions/${encodeURIComponent(topic)}/${partition}/end`, { producer_id });
  /** @type {T.Column<T.Blocked>[]} */
  const columns = [...BLOCKED, { head: 'Actions', act: true, cell: ({ topic, partition, holder }) => holder && !holder.hidden && !holder.transactional_id && html`<button type="button" class="quiet" ...${able} onClick=${() => setAsked({ topic, partition, producer_id: holder.producer_id })}>End transaction…</button>` }];
  return html`<${Table} stack caption="Partitions that hold readers back" columns=${columns} items=${items} keyOf=${place} />
    ${asked && html`<${Confirm} title="End the hanging transaction in ${place(asked)}?" action="End transaction" onClose=${() => setAsked(null)} onDo=${() => end(asked)}>
      <p>Producer ${asked.producer_id} left an open transaction in this partition. The coordinator does not know the transaction, so it never times out. Ending it aborts its records, and lets read_committed consumers continue.</p></${Confirm}>`}`;
}

/** @type {T.Column<T.Producer>[]} */
const IDS = [
  { head: 'Transactional id', wide: true, by: (each) => each.transactional_id, cell: (each) => html`<${To} id=${each.transactional_id} />` },
  { head: 'State', by: (each) => each.state, cell: (each) => html`<${State} state=${each.state} />` },
  { head: 'Open for', by: (each) => each.age_ms ?? -1, cell: (each) => (each.age_ms === null ? html`<span class="dim">${each.started_unix_ms ? `${each.state.startsWith('Prepare') ? 'began' : 'last began'} ${ago(now() - each.started_unix_ms)}` : each.taken_over ? `taken over ${ago(now() - each.taken_over.at_unix_ms)}` : 'none in this epoch'}</span>` : html`<${Age} ...${each} />`) },
  { head: 'Partitions', number: true, rank: 2, cell: (each) => each.partitions.length || '' },
  { head: 'Producer', rank: 3, number: true, cell: (each) => html`<span title="producer id / epoch">${each.producer_id}/${each.producer_epoch}</span>` },
  { head: 'Client', rank: 2, cell: (each) => each.client && html`<span class="figure">${each.client.address}</span>` },
];

/** @param {{ items: T.Producer[] }} props */
export const Ids = ({ items }) => html`<${Table} caption="Transactional ids" columns=${IDS} items=${items} keyOf="transactional_id" sorted=${{ head: 'Transactional id', down: false }} />`;

/** @type {T.Column<T.Producer>[]} */
const WAITING_GROUPS = [
  { head: 'Group', wide: true, cell: (each) => html`<span>${each.groups.map((group, at) => html`${at > 0 && ', '}<${GroupLink} id=${group} />`)}</span>` },
  { head: 'Offsets held by', wide: true, cell: (each) => html`<${To} id=${each.transactional_id} />` }, { head: 'Open for', cell: (each) => html`<${Age} ...${each} />` },
];

/** @param {{ of: T.Client | null }} props */
const ClientOf = ({ of }) => of && html`<${Who} of=${{ client: of.client_id, address: of.address }} />`;

/** @type {T.Column<T.Fencing>[]} */
const FENCED = [
  { head: 'When', cell: (each) => html`<span title=${zoned(each.at_unix_ms)}>${ago(now() - each.at_unix_ms)}</span>` },
  { head: 'Transactional id', wide: true, cell: (each) => html`<${Link} class="name" to=${['transactions', each.transactional_id]}><${Raw} text=${each.transactional_id} /></${Link}>` },
  { head: 'Reason', wide: true, cell: (each) => html`<span>${FENCINGS[each.reason]?.[0] ?? each.reason}${each.operator ? ` (by ${visible(each.operator)})` : ''}</span><br /><small class="meaning">${FENCINGS[each.reason]?.[1]}</small>` },
  { head: 'Epoch', number: true, rank: 3, cell: (each) => `${each.old_producer.epoch} → ${each.new_producer.epoch}` },
  { head: 'Fenced client', rank: 2, cell: (each) => html`<${ClientOf} of=${each.old_client} />` },
  { head: 'New owner', rank: 2, cell: (each) => html`<${ClientOf} of=${each.client} />` },
];

/** The page of one id omits the id. */
const FENCED_HERE = FENCED.filter((each) => each.head !== 'Transactional id');

/** @param {{ items: T.Fencing[], total?: number, since_unix_ms?: number, own?: boolean }} props `own`: all are of one id */
export const Fencings = ({ items, total = 0, since_unix_ms: since, own }) => (items.length === 0 ? html`<p class="dim">No producer was fenced ${since ? `in the last ${lasting(now() - since)}` : 'since the broker started'}.</p>` : html`<${Table} stack caption="Fencings" columns=${own ? FENCED_HERE : FENCED} items=${items} keyOf=${(/** @type {T.Fencing} */ each, /** @type {number} */ at) => `${Math.max(total, items.length) - at} ${each.at_unix_ms}`} />
  ${total > items.length && html`<p class="scan">Showing the newest ${count(items.length)} of ${count(total)} entries.</p>`}`);

/** @param {{ query: T.Given }} props */
export const Transactions = ({ query }) => (query.view === 'past' ? html`<header class="head"><h1>Transactions</h1></header><${Views} past /><${Past} query=${query} />` : html`<${Present} query=${query} />`);

/** @param {{ past?: boolean }} props */
const Views = ({ past }) => html`<nav class="tabs" aria-label="Views"><${Link} to=${['transactions']} aria-current=${past ? undefined : 'page'}>Now</${Link}><${Link} to=${['transactions']} query=${{ view: 'past' }} aria-current=${past ? 'page' : undefined}>History</${Link}></nav>`;

/** @param {{ query: T.Given }} props */
function Present({ query }) {
  const { filter = '', only = 'all' } = query;
  const ids = useList('/v1/transactions', (/** @type {T.Producer} */ each) => each.transactional_id, { filter, query: only === 'open' ? UNFINISHED : {}, every_ms: 1000 });
  const blocked = useAsk('/v1/partitions/blocked', {}, { every_ms: 1000 });
  const pending = useAsk('/v1/transactions', LONG_OPEN, { every_ms: 1000 }).answer?.items.filter((/** @type {T.Producer} */ each) => each.groups.length > 0);
  const fencings = useAsk('/v1/fencings', NEWEST_FENCINGS, { every_ms: 5000 });
  const lost = useAsk('/v1/lost-commits', {}, { every_ms: 5000 });
  const broker = useAsk('/v1/broker').answer;
  useTick(1000);
  useKeys({ j: () => step(1), k: () => step(-1), '/': () => focusOn('#filter') });
  if (only !== 'open' && ids.answer?.total === 0 && !ids.problem && !blocked.answer?.total && !lost.answer?.total) {
    return html`<header class="head"><h1>Transactions</h1></header><${Views} /><${Empty} title="No transactions${thatYouMaySee(broker) || ' yet'}"><p>A producer with a <code>transactional.id</code> appears here after <code>initTransactions</code>. To watch example transactions that commit, abort, hang and are fenced, run:</p><${Command} before="oncelog demo --bootstrap" /></${Empty}>`;
  }
  const worst = blocked.answer?.items.filter((each) => isLong(each.held_ms));
  // The list begins with the longest, so what it leaves out counts only if all that it has do.
  const page = worst && { items: worst, total: worst.length === blocked.answer?.items.length ? blocked.answer.total : worst.length };
  return html`<header class="head"><h1>Transactions</h1>${worst && pending && html`<p class=${worst.length || pending.length ? 'open-text' : 'dim'}>${worst.length ? `${counted(page?.total ?? 0, 'partition holds', 'partitions hold')} readers back, the longest for ${lasting(worst[0].held_ms)}` : pending.length ? 'Consumers cannot start, because an open transaction has the offsets of their group.' : `No reader${thatYouMaySee(broker)} is held back.`}</p>`}</header>
    <${Views} /><${Failed} ...${ids} />
    ${worst && worst.length > 0 && html`<${Blocked} items=${worst} /><${Shortened} page=${page} />`}
    ${pending && pending.length > 0 && html`<${Table} stack caption="Groups whose consumers cannot start" columns=${WAITING_GROUPS} items=${pending} keyOf="transactional_id" />`}
    <${LostCommits} />
    <div class="section-head"><h2 class="section">Transactional ids</h2><${Choice} label="Show" name="only" value=${only} options=${[['all', 'All'], ['open', 'Open now']]} onChange=${(/** @type {string} */ next) => adjust({ only: next === 'all' ? undefined : next })} />
        <span class="push"></span><${Filter} what="ids" value=${filter} /></div>
    ${ids.items.length > 0 ? html`<${Ids} items=${ids.items} />` : ids.answer ? html`<p class="dim">${filter ? 'No transactional id matches the filter.' : `No transaction${thatYouMaySee(broker)} is open.`}</p>` : !ids.problem && html`<${Waiting} />`}
    <${Shortened} page=${ids.answer} filtered />
    ${fencings.answer && html`<div class="section-head"><h2 class="section">Fenced producers</h2><${Link} to=${['transactions']} query=${{ view: 'past', kind: 'fencing' }}>Earlier ones</${Link}></div><${Fencings} ...${fencings.answer} />`}`;
}
