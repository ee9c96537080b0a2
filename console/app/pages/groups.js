// Lists the groups with their lag to the last stable offset and to the high watermark.
import { useAsk, useList } from '../api.js';
import { html, useState } from '../html.js';
import { focusOn, step, useKeys } from '../keys.js';
import { thatYouMaySee } from '../rights.js';
import { adjust, go } from '../router.js';
import { Empty, Failed, Filter, LAG_AGE, lagCell, Shortened, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { GroupLink } from '../ui/names.js';
import { Table } from '../ui/table.js';
import { count, countOrUnknown, GROUP_TYPES, isLate } from '../words.js';

/** @import * as T from '../types.js' */

/** @type {Record<T.Diagnosis, [words: string, tone: string]>} */
const VERDICTS = {
  well: ['keeps up', ''], idle: ['no members, nothing due', ''], held: ['waits for a transaction', 'open-text'], slow: ['falls behind', 'open-text'], stopped: ['no consumer running', 'bad-text'], rebalancing: ['keeps rebalancing', 'bad-text'],
  dropping: ['drops records', 'bad-text'], not_ready: ['not ready', 'bad-text'], redrive: ['tracks a redrive', ''],
  aborting: ['keeps aborting', 'bad-text'], retrying: ['rereads a record', 'bad-text'], away: ['a member is away', 'bad-text'], waiting: ['waits for a member', 'open-text'], unassigned: ['partitions unassigned', 'bad-text'], missed: ['unread records deleted', 'bad-text'], unknown: ['late, cause unknown', 'open-text'],
  restarting: ['keeps restarting', 'bad-text'], ahead: ['offset beyond the end', 'bad-text'], expiring: ['unread records expire soon', 'bad-text'],
};

const verdict = (/** @type {T.Group} */ group) => (group.diagnosis === 'well' && isLate(group) ? ['has a lag', ''] : VERDICTS[group.diagnosis]);

/** @type {T.Column<T.Group>[]} */
const COLUMNS = [
  { head: 'Group', wide: true, by: (group) => group.group_id, cell: (group) => html`<${GroupLink} data-row class="name" id=${group.group_id} />` },
  { head: 'Type', by: (group) => group.group_type, cell: (group) => GROUP_TYPES[group.group_type][0] },
  { head: 'State', by: (group) => group.diagnosis, cell: (group) => html`<span class=${verdict(group)[1]}>${verdict(group)[0]}</span>` },
  { head: 'Members', number: true, rank: 2, by: (group) => group.members, cell: (group) => count(group.members) },
  { head: 'Lag', number: true, by: (group) => group.lag_stable, cell: lagCell, hint: 'Unread offsets up to the last stable offset' },
  { head: 'Lag to end', number: true, by: (group) => group.lag_high_watermark, cell: (group) => countOrUnknown(group.lag_high_watermark), hint: 'Unread offsets up to the high watermark, including offsets that open transactions hold back' },
  LAG_AGE,
  { head: 'Topics', rank: 3, wide: true, cell: (group) => group.topics.join(', ') },
];

/** @param {{ query: T.Given }} props */
export function Groups({ query }) {
  const { answer, items, problem, since_ms, again } = useList('/v1/groups', (/** @type {T.Group} */ group) => group.group_id, { filter: query.filter, every_ms: 2000 });
  const [named, name] = useState(/** @type {string | null} */ (null));
  const broker = useAsk('/v1/broker').answer;
  useKeys({ j: () => step(1), k: () => step(-1), '/': () => focusOn('#filter') });
  return html`<header class="head"><h1>Groups</h1>${answer && html`<p class="dim">${count(answer.total)}</p>`}<span class="push"></span>
      <${Filter} what="groups" value=${query.filter} /><button type="button" onClick=${() => name('')}>Settings of a new group…</button></header>
    <${Failed} ...${{ problem, since_ms, again }} />${!answer && !problem && html`<${Waiting} />`}
    ${answer && (answer.total === 0 ? html`<${Empty} title="No consumer groups${thatYouMaySee(broker) || ' yet'}"><p>A group appears when a consumer joins it, or commits an offset.</p></${Empty}>`
      : items.length === 0 ? html`<${Empty} title="No group matches the filter"><p><button type="button" onClick=${() => adjust({ filter: undefined })}>Clear the filter</button></p></${Empty}>`
      : html`<${Table} stack caption="Consumer groups" columns=${COLUMNS} items=${items} keyOf="group_id" sorted=${{ head: 'Lag to end', down: true }} />
        <p class="scan">“Lag” counts the offsets that the group can read now, including transaction markers and aborted records. “Lag to end” adds the offsets that open transactions hold back.</p>`)}
    <${Shortened} page=${answer} filtered />
    ${named !== null && html`<${Confirm} title="Settings of a new group" action="Show settings" danger=${false} onClose=${() => name(null)} onDo=${() => Promise.resolve(go(['groups', named, 'settings']))}>
      <p>Some settings must be set before the first member joins, such as where a share group starts.</p>
      <label class="field"><span>Group id</span><input required autofocus value=${named} onInput=${(/** @type {T.Typed} */ event) => name(event.target.value)} autocomplete="off" spellcheck="false" /></label></${Confirm}>`}`;
}
