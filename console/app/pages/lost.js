// Commits that arrived after their timeout, and what can be done with them.
import { change, now, useAsk } from '../api.js';
import { html, useState } from '../html.js';
import { Link } from '../router.js';
import { Refused, Shortened, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { ago, counted, iso, place, size } from '../words.js';

/** @import * as T from '../types.js' */

/** @type {T.Column<T.LostCommit>[]} */
const COLUMNS = [
  { head: 'Transactional id', wide: true, cell: (each) => html`<${Link} class="name" to=${['transactions', each.transactional_id]}><${Raw} text=${each.transactional_id} cut=${120} /></${Link}>` },
  { head: 'Number', number: true, rank: 2, cell: (each) => each.number },
  { head: 'Arrived', cell: (each) => html`<span title=${iso(each.commit_unix_ms)}>${ago(now() - each.commit_unix_ms)}</span>` },
  { head: 'Partitions', number: true, rank: 2, cell: (each) => each.partitions.length },
];

/** Shows nothing while no commit is lost. @param {{ id?: string }} props `id`: only those of this transactional id */
export function LostCommits({ id }) {
  const { answer } = useAsk('/v1/lost-commits', {}, { every_ms: 5000 });
  const [replayed, replay] = useState(/** @type {T.LostCommit | null} */ (null));
  const [dismissed, dismiss] = useState(/** @type {T.LostCommit | null} */ (null));
  const items = answer?.items.filter((each) => id === undefined || each.transactional_id === id) ?? [];
  /** @type {T.Column<T.LostCommit>[]} */
  const columns = [...COLUMNS, { head: 'Act', act: true, cell: (each) => html`<button type="button" class="quiet" onClick=${() => replay(each)}>Replay…</button> <button type="button" class="quiet" onClick=${() => dismiss(each)}>Dismiss…</button>` }];
  return html`${items.length > 0 && html`<h2 class="section">Lost commits</h2>
      <p class="bad-text">These commits arrived after a timeout had aborted their transactions, so read_committed consumers never got their records.</p>
      <${Table} caption="Lost commits" columns=${columns} items=${items} keyOf="number" /><${Shortened} page=${answer} />`}
    ${replayed && html`<${Replay} lost=${replayed} onClose=${() => replay(null)} />`}
    ${dismissed && html`<${Confirm} title="Dismiss lost commit ${dismissed.number}?" action="Dismiss" onClose=${() => dismiss(null)} onDo=${() => change('POST', `/v1/lost-commits/${dismissed.number}/dismiss`)}>
      <p>Do this if its application has written the records again. It cannot be replayed afterwards.</p></${Confirm}>`}`;
}

/** @param {{ lost: T.LostCommit, onClose: () => void }} props */
function Replay({ lost, onClose }) {
  const { answer, problem } = useAsk(`/v1/lost-commits/${lost.number}`);
  return html`<${Confirm} title="Replay lost commit ${lost.number}?" action="Replay" type=${lost.has_offsets ? 'force' : undefined} onClose=${onClose} onDo=${() => change('POST', `/v1/lost-commits/${lost.number}/replay`, { force: lost.has_offsets })}>
    ${answer ? html`<ul>${answer.partitions.map((each) => html`<li key=${place(each)}>${counted(each.records ?? 0, 'record')} in ${place(each)}, ${size(each.bytes ?? 0)}</li>`)}</ul>` : problem ? html`<${Refused} problem=${problem} />` : html`<${Waiting} />`}
    <p>They are written again, behind all that was written since. Replay only for an application that does not write them again itself, such as Flink. Most others do, and a replay would double their records.</p>
    ${lost.has_offsets && html`<p class="bad-text">This transaction carried offsets, so its application has most likely read its input again. The offsets are not committed.</p>`}</${Confirm}>`;
}
