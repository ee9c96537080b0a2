// The broker or the cluster's members: where clients connect, durability, disk space and transaction counts.
import { now, useAsk, useTick } from '../api.js';
import { html } from '../html.js';
import { Link } from '../router.js';
import { Facts, Failed, Meter, Shortened, Waiting } from '../ui/bits.js';
import { Table } from '../ui/table.js';
import { count, counted, lasting, size } from '../words.js';
import { Fencings, Ids, NEWEST_FENCINGS, UNFINISHED } from './transactions.js';

/** @import * as T from '../types.js' */

const local = (/** @type {string} */ address) => /^(localhost|127\.|\[::1\])/.test(address);

/** @type {T.Column<T.Listener>[]} */
const LISTENERS = [
  { head: 'Listener', cell: (each) => each.name }, { head: 'Listens at', cell: (each) => html`<span class="figure">${each.bind}</span>` },
  { head: 'Tells clients to connect to', wide: true, cell: (each) => html`<div><strong class="figure">${each.advertised}</strong>${each.wrong_door_connections > 0 ? html`<br /><span class="bad-text">${counted(each.wrong_door_connections, 'connection')} came from other machines, which cannot reach that. Set <code>listeners.${each.name}.advertised</code>.</span>` : local(each.advertised) ? html`<br /><span class="dim">Clients on this machine only.</span>` : ''}</div>` },
  { head: 'Connections', number: true, rank: 2, cell: (each) => count(each.connections) },
];

/** @type {Record<T.ClusterMember['state'], string>} */
const STANDINGS = { warm: 'can take over at once', cold: 'a take-over would need downloads', isolated: 'has not reached the leader', joining: 'serves no clients yet', refused: 'its settings keep it from serving and leading' };

/** @type {T.Column<T.ClusterMember>[]} */
const MEMBERS = [
  { head: 'Member', cell: (each) => `Node ${each.node_id}` }, { head: 'Role', cell: (each) => (each.role === 'leader' ? html`<strong>leader</strong>` : each.role) },
  { head: 'State', cell: (each) => (each.role === 'leader' ? 'serving' : html`<div><span class=${each.state === 'warm' ? undefined : 'open-text'}>${each.state}</span><br /><span class="dim">${STANDINGS[each.state]}</span></div>`) },
  { head: 'Release', cell: (each) => each.release }, { head: 'Rack', cell: (each) => each.rack ?? html`<span class="dim">none</span>` },
  { head: 'Addresses', wide: true, cell: (each) => html`<div>${each.addresses.map((address) => html`<div class="figure">${address}</div>`)}</div>` },
  { head: 'Consumers read', hint: 'The partitions that consumers have lately read from this follower, and what it has sent them since it started.', cell: (each) => (each.role === 'leader' ? 'the rest' : each.read_partitions || each.read_bytes ? `${counted(each.read_partitions ?? 0, 'partition')}, ${size(each.read_bytes)}` : html`<span class="dim">nothing</span>`) },
  { head: 'Lag', number: true, hint: 'How long this follower has last taken to reach the end of the journal.', cell: (each) => (each.role === 'leader' ? null : lasting(each.lag_ms)) },
];

/** Only the leader knows the members, so an answer that could not be renewed may name a leader that is gone. @param {{ cluster: T.BackEnds, stale: boolean }} props */
function Members({ cluster: { members, differences, problems }, stale }) {
  const alone = !members.some((each) => each.role === 'follower' && each.state === 'warm');
  return html`<h2 class="section">Members</h2><${Table} stack caption="Members" columns=${MEMBERS} items=${members} keyOf="node_id" />
    ${[...problems, ...differences].map((each) => html`<p class="open-text">${each.charAt(0).toUpperCase() + each.slice(1)}.</p>`)}
    ${stale ? html`<p class="open-text">No leader answers now. This is how the last one saw the members.</p>` : alone && html`<p class=${members.length > 1 ? 'open-text' : 'dim'}>No follower can take over at once.</p>`}`;
}

const formatOf = (/** @type {T.BackEnds} */ { format, members }) => ['Format', format,
  members.length > 0 && members.every((each) => each.format > format) ? html`all members know a newer one; <code>oncelog cluster upgrade</code> raises it` : 'in which the cluster stores its data'];

/** @type {T.Column<{ name: string, min: number, max: number }>[]} */
const REQUESTS = [{ head: 'Request', wide: true, cell: (each) => each.name }, { head: 'Versions', number: true, cell: (each) => (each.min === each.max ? each.min : `${each.min} to ${each.max}`) }];

const backEnds = (/** @type {T.BackEnds} */ cluster, /** @type {boolean} */ refused) => [
  ['Journal', html`<span class="age"><span class=${refused ? 'bad-text figure' : 'figure'}>${size(cluster.journal_bytes)}</span><${Meter} share=${cluster.journal_bytes / cluster.journal_limit_bytes} late=${refused} label="Journal used" /><span class="dim">of ${size(cluster.journal_limit_bytes)}</span></span>`, 'the newest changes, in the database; near the limit records are refused'],
  ['Written', `${size(cluster.database_bytes)} through the database, ${size(cluster.bulk_bytes)} straight to the bucket`, cluster.bulk_fallbacks > 0 ? `by this leader; large appends fell back to the database ${counted(cluster.bulk_fallbacks, 'time')}` : 'by this leader'],
  ['Last checkpoint', cluster.checkpoint_unix_ms === null ? 'none yet' : `${lasting(now() - cluster.checkpoint_unix_ms)} ago`, 'the bucket has everything up to then'],
  ['Last sign of life', cluster.sign_unix_ms === null ? 'none yet' : `${lasting(now() - cluster.sign_unix_ms)} ago`, 'in the bucket, where it keeps a restore from taking this cluster'],
  cluster.rescue_unix_ms !== null && ['Last rescue', `${lasting(now() - cluster.rescue_unix_ms)} ago`, 'the database was away, so this leader saved its state to the bucket'],
  ['Pages in memory', size(cluster.page_bytes), 'they say where old records are in the bucket'],
  ["Leader's cache", `${size(cluster.cache_bytes)} of ${size(cluster.cache_limit_bytes)}`, `${counted(cluster.cache_misses, 'read')} needed a download; ${counted(cluster.waiting_downloads, 'download')} waiting`],
  cluster.lost_pieces > 0 && ['Lost objects', html`<span class="bad-text">${counted(cluster.lost_pieces, 'download')} failed</span>`, 'an object in the bucket is missing or wrong'],
];

const Storage = (/** @type {NonNullable<T.Broker['storage']>} */ storage) => html`<${Facts} items=${[
  ...(storage.cluster ? backEnds(storage.cluster, storage.records_refused) : []),
  !storage.cluster && ['Free', storage.disk_free_bytes === null || !storage.disk_total_bytes ? 'unknown' : html`<span class="age"><span class=${storage.records_refused ? 'bad-text figure' : 'figure'}>${size(storage.disk_free_bytes)}</span><${Meter} share=${1 - storage.disk_free_bytes / storage.disk_total_bytes} late=${storage.records_refused} label="Disk used" /><span class="dim">of ${size(storage.disk_total_bytes)}</span></span>`, `below ${size(storage.low_free_bytes)} records are refused`],
  ['Records', size(storage.log_bytes) || 'unknown', storage.cluster ? 'in the bucket and the journal' : html`in <code>${storage.data_dir}</code>`],
  storage.fsync_p99_ms !== null && ['A flush takes', `at most ${count(storage.fsync_p99_ms)} ms`, '99 of 100, since the start'],
  ['Last scrub', storage.scrub_finished_unix_ms === null ? 'none yet' : `${lasting(now() - storage.scrub_finished_unix_ms)} ago`, storage.scrub_enabled ? 'reads all records to find damage' : html`turned off by <code>storage.scrub_interval_ms</code>`],
]} />`;

/** @type {Record<string, string>} */
const SECURITY = { none: 'none', authentication: 'authentication, without ACLs', acls: 'ACLs are enforced' };
const lacking = (/** @type {string} */ right) => html`<p class="dim">This needs the right ${right} on the cluster.</p>`;

export function Cluster() {
  const { answer: broker, problem, since_ms, again } = useAsk('/v1/broker', {}, { every_ms: 2000 });
  const open = useAsk('/v1/transactions', UNFINISHED, { every_ms: 2000 });
  const fencings = useAsk('/v1/fencings', NEWEST_FENCINGS, { every_ms: 5000 });
  useTick(1000);
  const cluster = broker?.storage?.cluster;
  const running = open.answer?.items ?? [];
  return html`<header class="head"><h1>Cluster</h1>${broker && html`<p class="dim">${broker.cluster_mode ? `on PostgreSQL and a bucket; node ${broker.node_id} ${problem ? 'led last, and was' : 'leads, and is'}` : 'one node,'} up for ${lasting(now() - (problem && since_ms ? Date.now() - since_ms : 0) - broker.started_unix_ms)}</p>`}</header>
    <${Failed} ...${{ problem, since_ms, again }} />${!broker && !problem && html`<${Waiting} />`}
    ${broker && html`${cluster && html`<${Members} cluster=${cluster} stale=${problem !== null} />`}
      <h2 class="section">${broker.cluster_mode ? "The leader's listeners" : 'Listeners'}</h2>${broker.listeners ? html`<${Table} stack caption="Listeners" columns=${LISTENERS} items=${broker.listeners} keyOf="name" />` : lacking('DescribeConfigs')}
      <div class="section-head"><h2 class="section">Transactions</h2><${Link} to=${['transactions']}>All ${counted(broker.counts.transactional_ids, 'id')}</${Link}></div>
      ${running.length ? html`<${Ids} items=${running} /><${Shortened} page=${open.answer} />` : open.answer && html`<p class="dim">None is open.</p>`}
      <div class="columns"><section><h2 class="section">Storage</h2>${broker.storage ? html`<${Storage} ...${broker.storage} />` : lacking('Describe')}</section>
      <section><h2 class="section">Durability</h2>${broker.durability === null ? lacking('DescribeConfigs') : html`<${Facts} items=${[
        broker.cluster_mode ? ['Acknowledged means', 'committed in the database', 'it survives the loss of all brokers and their disks'] : ['Acknowledged means', broker.durability === 'strict' ? 'on disk' : 'in the page cache', broker.durability === 'strict' ? 'it survives a power cut' : 'it survives a crash of the process, not a power cut'],
        ['A commit is answered', 'when readers can see it'], broker.cluster_mode ? ['Copies', 'those of the database and the bucket', 'the brokers keep only caches'] : ['Copies', 'one', 'there is no replication'],
      ]} />`}</section>
      <section><h2 class="section">Software</h2><${Facts} items=${[['oncelog', broker.version, `${broker.revision === 'unknown' ? '' : `${broker.revision}, `}Rust ${broker.rustc}`], cluster && formatOf(cluster), ['Cluster id', html`<span class="figure">${broker.cluster_id}</span>`], broker.counts.state_bytes !== undefined && ['Memory for state', size(broker.counts.state_bytes), `of ${size(broker.counts.state_limit_bytes ?? 0)}, for topics, groups, offsets and ids`], ['Security', SECURITY[broker.security], html`<${Link} to=${['access']}>Who may do what</${Link}>`]]} /></section></div>
      <h2 class="section">Fenced producers</h2>${fencings.answer && html`<${Fencings} ...${fencings.answer} />`}
      <details><summary>Kafka requests it answers</summary><${Table} caption="Requests" columns=${REQUESTS} items=${broker.apis} keyOf="name" /></details>`}`;
}
