// Commits that arrived after their transaction was aborted, and what can be done with them.
import { ask, change, now, useAsk, useAttempt } from '../api.js';
import { html, useEffect, useState } from '../html.js';
import { Link } from '../router.js';
import { Notice, Refused, Shortened, Waiting } from '../ui/bits.js';
import { Confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';
import { Raw } from '../ui/text.js';
import { ago, counted, iso, place, size } from '../words.js';

/** @import * as T from '../types.js' */

/** @type {T.Column<T.LostCommit>[]} */
const COLUMNS = [
  { head: 'Transactional id', wide: true, cell: (each) => html`<${Link} class="name" to=${['transactions', each.transactional_id]}><${Raw} text=${each.transactional_id} cut=${120} /></${Link}>` },
  { head: 'Lost commit no.', hint: 'Identifies the lost commit, as in oncelog txn replay --number', number: true, rank: 2, cell: (each) => each.number },
  { head: 'Commit arrived', cell: (each) => html`<span title=${iso(each.commit_unix_ms)}>${ago(now() - each.commit_unix_ms)}</span>` },
  { head: 'Partitions', number: true, rank: 2, cell: (each) => each.partitions.length },
];

/** Shows nothing while no commit is lost. @param {{ id?: string }} props `id`: only those of this transactional id */
export function LostCommits({ id }) {
  const { answer } = useAsk('/v1/lost-commits', { transactional_id: id }, { every_ms: 5000 });
  const [replayed, replay] = useState(/** @type {T.LostCommit | null} */ (null));
  const [dismissed, dismiss] = useState(/** @type {T.LostCommit | null} */ (null));
  const items = answer?.items ?? [];
  /** @type {T.Column<T.LostCommit>[]} */
  const columns = [...COLUMNS, { head: 'Actions', act: true, cell: (each) => html`<button type="button" class="quiet" onClick=${() => replay(each)}>Replay…</button> <button type="button" class="quiet" onClick=${() => dismiss(each)}>Dismiss…</button>` }];
  return html`${items.length > 0 && html`<h2 class="section">Lost commits</h2>
      <${Notice} kind=${items.every((each) => each.has_offsets) ? '' : 'bad'}><p>These commits arrived after a timeout or an operator had aborted their transactions, so read_committed consumers never got their records. If a transaction included consumer offsets, it leaves this list once the group has read the same input again.</p></${Notice}>
      <${Table} stack caption="Lost commits" columns=${columns} items=${items} keyOf="number" /><${Shortened} page=${answer} />`}
    ${replayed && html`<${Replay} lost=${replayed} onClose=${() => replay(null)} />`}
    ${dismissed && html`<${Confirm} title="Dismiss lost commit ${dismissed.number}?" action="Dismiss" onClose=${() => dismiss(null)} onDo=${() => change('POST', `/v1/lost-commits/${dismissed.number}/dismiss`)}>
      <p>Dismiss a lost commit if the application has written its records again. A dismissed commit cannot be replayed.</p></${Confirm}>`}`;
}

/** @param {{ lost: T.LostCommit, onClose: () => void }} props */
function Replay({ lost, onClose }) {
  const [answer, setAnswer] = useState(/** @type {T.LostCommit | null} */ (null));
  const { problem, attempt } = useAttempt();
  // It asks only once. useAsk would ask again after the replay, which the broker refuses.
  useEffect(() => { attempt(async () => setAnswer(await ask(`/v1/lost-commits/${lost.number}`))); }, [lost.number]);
  return html`<${Confirm} title="Replay lost commit ${lost.number}?" action="Replay" type=${lost.has_offsets ? 'force' : undefined} onClose=${onClose} onDo=${() => change('POST', `/v1/lost-commits/${lost.number}/replay`, { force: lost.has_offsets })}>
    ${answer ? html`<p>${answer.partitions.map((each) => html`<span key=${place(each)}><strong>${counted(each.records ?? 0, 'record')}</strong> in ${place(each)}, ${size(each.bytes ?? 0)}<br /></span>`)}</p>` : problem ? html`<${Refused} problem=${problem} />` : html`<${Waiting} />`}
    <p>A replay appends these records to the end of their partitions. Use it only for an application that does not retry a failed transaction, such as Flink. Most other applications retry, and a replay would duplicate their records.</p>
    ${lost.has_offsets && html`<p class="bad-text">This transaction included consumer offsets, so its application has most likely read its input again. A replay does not commit the offsets.</p>`}</${Confirm}>`;
}
