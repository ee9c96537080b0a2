// Types for the checker and for readers; nothing here runs. API responses come first, then the types that components share.
import type { Content } from './template.js';

export type { Content };

export type Bytes = { size: number, text?: string, base64?: string, cut?: boolean, skipped?: number, schema?: Schema };
/** Without a registry, only the id is known. */
export type Schema = { id: number, format: string | null, message?: string, decoded: Bytes | null, error: string | null };
export type Header = { name: string, value: Bytes | null };
export type Page<Each> = { total: number, items: Each[] };
export type Client = { client_id: string | null, address: string };
export type Place = { topic: string, partition: number };

/** The operations on it that the signed-in user lacks. */
export type Guarded = { denied?: string[] };

export type Broker = Guarded & {
  user: string | null, may_create_topics: boolean, may_delete_topics: boolean, dead_letter_prefix: string,
  version: string, revision: string, rustc: string, cluster_id: string, node_id: number, started_unix_ms: number, reasons: string[], read_only: boolean, security: string, durability: string | null, cluster_mode: boolean,
  listeners: Listener[] | null, apis: { name: string, min: number, max: number }[],
  storage: { data_dir: string, disk_total_bytes: number | null, disk_free_bytes: number | null, low_free_bytes: number, log_bytes: number | null, fsync_p99_ms: number | null, scrub_enabled: boolean, scrub_finished_unix_ms: number | null, records_refused: boolean, cluster: BackEnds | null } | null,
  counts: { topics: number, partitions: number, groups: number, transactional_ids: number, open_transactions: number, long_held_partitions: number, state_bytes?: number, state_limit_bytes?: number },
};
export type ClusterMember = { node_id: number, role: 'leader' | 'follower', state: 'warm' | 'cold' | 'isolated' | 'joining' | 'refused', release: string, format: number, rack: string | null, addresses: string[], lag_ms: number, read_partitions: number | null, read_bytes: number | null };
export type BackEnds = { format: number, members: ClusterMember[], differences: string[], problems: string[], journal_bytes: number, journal_limit_bytes: number, database_bytes: number, bulk_bytes: number, bulk_fallbacks: number, cache_bytes: number, cache_limit_bytes: number, cache_misses: number, waiting_downloads: number, page_bytes: number, lost_pieces: number, checkpoint_unix_ms: number | null, sign_unix_ms: number | null, rescue_unix_ms: number | null };
export type Listener = { name: string, bind: string, advertised: string, connections: number, wrong_door_connections: number };

export type FoundRecord = { verdict: 'missing' | 'extra' | 'unverified', record: string, topic_id: string, count: number };
export type AuditStatus = {
  state: 'holds' | 'waiting' | 'unverified' | 'behind' | 'failing' | 'broken', why: string | null, since_unix_ms: number | null, checked_unix_ms: number,
  passed: number, missing: number, extra: number, unverified: number, unchecked: number, findings: FoundRecord[], found_unix_ms: number | null, last_found: Record<string, number[]>,
};
export type StoredRule = { name: string, rule: string, status: AuditStatus | null, accepted: { records?: FoundRecord[] } | null };
export type Setting = { name: string, value: string, source: string, description?: string };
export type Compaction = { state: 'unchecked' | 'waiting' | 'due' | 'running' | 'failed', partitions_left: number, dirty_bytes: number, read_bytes: number, last_pass_unix_ms: number | null, freed_bytes: number };
export type Topic = Guarded & {
  name: string, id: string, internal: boolean, partitions: number, offsets: number | null, records: number | null, aborted_records: number | null, size_bytes: number | null, newest_unix_ms: number | null, groups: number,
  held: { partitions: number, records: number, held_ms: number } | null, may_purge: boolean, compaction: Compaction | null, settings: Setting[],
  aborted_readers?: AbortedReader[],
};
export type AbortedReader = { client_id: string | null, address: string | null, records: number, last_unix_ms: number };

/** The ends of a partition's log. */
export type Bounds = { partition: number, log_start: number, last_stable_offset: number, high_watermark: number, unused_offsets?: number };
export type Item = Entry | Marker;
export type Entry = {
  kind: 'record', partition: number, offset: number, timestamp_unix_ms: number, txn: string | null, timestamp_type: string, key: Bytes | null, value: Bytes | null, headers: Header[],
  headers_cut?: boolean, size_bytes: number, compression: string, producer: { producer_id: number, producer_epoch: number, sequence: number } | null,
};
export type Marker = { kind: 'marker', partition: number, offset: number, timestamp_unix_ms: number, txn: string | null, outcome: 'commit' | 'abort' };
/** One transaction's part in one partition. */
export type Txn = {
  ref: string, transactional_id: string | null, producer_id: number, producer_epoch: number, partition: number, state: 'open' | 'committed' | 'aborted', first_offset: number, marker_offset: number | null,
  records: number, records_exact: boolean, began_unix_ms: number, open_ms: number | null,
};
export type Scan = { offsets: number, records: number, aborted_records: number, markers: number, ended_by: string, partitions_left_out: number, too_large: number, undecoded: number, unparsed?: number, unanswered?: [partition: number, offset: number], unreadable: number[] };
export type Log = { now_unix_ms: number, partitions: Bounds[], items: Item[], transactions: Txn[], scan: Scan, next: string | null, offsets_left: number };
/** Pages that follow each other, without the `dropped` rows that were read first. */
export type Stretch = Log & { dropped: number };
/** The log item at one offset. */
export type Located = Item & { transaction: Txn | null, bounds: Bounds };
export type Owner = { hidden?: boolean, transactional_id: string | null, producer_id?: number };
export type Holder = Owner & { started_unix_ms: number, time_left_ms: number | null };
export type Sent = { topic: string, partition: number, offset: number, transactional_id: string | null, producer_epoch?: number, state?: string, time_left_ms?: number };

export type Lag = { lag_stable: number | null, lag_high_watermark: number | null, left_records: number | null, lag_age_ms: number | null };
export type Diagnosis = 'well' | 'idle' | 'held' | 'slow' | 'stopped' | 'rebalancing' | 'dropping' | 'not_ready' | 'redrive' | 'aborting' | 'retrying' | 'restarting' | 'ahead' | 'expiring' | 'away' | 'waiting' | 'unassigned' | 'missed' | 'unknown';
export type GroupCause = { diagnosis: Diagnosis, message: string, instance_id: string | null };
export type Group = Lag & { group_id: string, group_type: string, diagnosis: Diagnosis, members: number, topics: string[] };
export type Member = { member_id: string, client_id: string, address: string, partitions: [topic: string, partitions: number[]][], shared_topics: string[] };
export type Committed = Place & Lag & {
  log_start: number | null, last_stable_offset: number | null, high_watermark: number | null,
  committed_offset: number | null, owner: string | null, committed_unix_ms: number | null, pending_txn: string | null,
  holder: Holder | null,
} & Partial<Queued>;
/** A share group's records in one partition. */
export type Queued = { available: number | null, in_flight: number, letters_owed: number, dead_lettered: number, dropped: number };
export type Run = Place & { first_offset: number, last_offset: number };
export type Lock = Run & { member_id: string, client_id: string | null, attempt: number, until_unix_ms: number };
export type GivenUp = Run & { attempts: number, cause: 'rejected' | 'exhausted', dropped: boolean };
export type Queue = { locks: Lock[], given_up: GivenUp[], delivery_limit: number | null, dead_letters: { topic: string | null, copies: boolean, problem: string | null } | null };
export type Redriven = { topic: string, records: number, origins: (Place & { offset: number })[], targets: Record<string, number>, from_copies: number, lost: number, foreign: number, aborted: number, has_more: boolean };
export type NotReady = { reason: 'missing_source_topics' | 'wrong_partitions' | 'missing_internal_topics', detail: string | null };
export type TaskHolder = { member_id: string, client_id: string, changelog_lag: number | null };
export type Task = { task: string, partition: number, topics: string[], is_stateful: boolean, lag: number | null, active: TaskHolder | null, standbys: TaskHolder[] };
export type Streams = { not_ready: NotReady | null, tasks: Task[] };
export type PendingTxn = { transactional_id: string | null, age_ms: number, time_left_ms: number | null };
export type Overtaken = Place & { committed_offset: number, transactional_id: string | null, at_unix_ms: number };
export type GroupDetail = Guarded & Lag & { group_id: string, group_type: string, share?: Queue, streams?: Streams, state: string, generation: number, diagnosis: Diagnosis, members: Member[], offsets: Committed[], held_by: PendingTxn[], causes: GroupCause[], overtaken: Overtaken | null };
export type Moved = Place & { offset: number, before: number | null, from: number, again: number, skipped: number };
export type Reader = { group_id: string, partition: number, committed_offset: number | null };

export type Producer = {
  transactional_id: string, state: string, producer_id: number, producer_epoch: number, client: Client | null, started_unix_ms: number | null, age_ms: number | null, timeout_ms: number, time_left_ms: number | null,
  partitions: Place[], groups: string[],
  taken_over: { from_client_id: string | null, from_address: string, at_unix_ms: number } | null, last_abort: { cause: AbortCause, ago_ms: number } | null,
};
export type Moment = Place & {
  kind: 'begun' | 'partition' | 'group' | 'records' | 'asked' | 'sealed' | 'decided' | 'marker' | 'marker_retry' | 'over', at_ms: number,
  records: number, first_offset?: number, last_offset: number, group_id: string, offsets: number | null, outcome: string, cause: Cause, done: number, of: number, why: string,
};
export type Cause = 'Client' | 'Timeout' | 'Admin' | 'NewOwner';
export type Phases = { work: number, seal: number, decide: number, markers: number };
export type Earlier = { began_unix_ms: number, record: (Place & { offset: number }) | null, outcome: string, cause: Cause, open_ms: number, records: number | null, partitions: number, phases_ms: Phases };
export type Fencing = {
  at_unix_ms: number, transactional_id: string, reason: string, old_producer: { id: number, epoch: number }, new_producer: { id: number, epoch: number }, operator: string | null, client: Client | null, old_client: Client | null,
};
export type ProducerDetail = Producer & { actions: string[], moments: Moment[], began_before_startup: boolean, holds: (Place & { held_records: number, held_ms: number })[], history: Earlier[], history_since_unix_ms: number, fencings: Fencing[] };
export type Blocked = Place & {
  last_stable_offset: number, held_records: number, held_ms: number,
  holder: { hidden?: boolean, transactional_id: string | null, producer_id: number, client: Client | null, started_unix_ms: number, age_ms: number, timeout_ms: number | null, time_left_ms: number | null } | null,
};

/** Only the response for one of them counts its records. */
export type LostCommit = { number: number, transactional_id: string, commit_unix_ms: number, has_offsets: boolean, partitions: (Place & { records: number | null, bytes: number | null })[] };

export type Written = Run & { records: number | null, ranges: [first: number, last: number][] | null };
export type Whole = {
  transactional_id: string, producer_id: number, producer_epoch: number, state: Txn['state'], began_unix_ms: number, is_complete: boolean, partitions: Written[], offsets: (Place & { group_id: string, offset: number })[],
  entry: Past | null, decided: 'committed' | 'aborted' | null, problems: string[],
};
export type AbortCause = 'client' | 'timeout' | 'fenced' | 'admin' | 'restore';
/** By topic. */
export type Spans = Record<string, [partition: number, first: number | null, end: number | null][]>;
/** An entry of the topic __transactions. */
export type Past = {
  number: number, id: string, cause?: AbortCause, began_unix_ms: number, ended_unix_ms: number, user?: string, client?: string, address?: string,
  read: Record<string, Spans>, expired?: Record<string, Spans>, wrote: Spans, cut?: boolean, gone: (Place & { below_offset: number | null })[], doubt?: Doubt,
};
export type Doubt = 'hidden' | 'expired' | 'unknown_start' | 'cut';
export type Requester = { user?: string, client?: string | null, address?: string, operator?: string | null };
export type PastFencing = {
  number: number, fenced: 'takeover' | 'admin', id: string, at_unix_ms: number, producer: [id: number, epoch: number], new_producer: [id: number, epoch: number], old?: Requester, by?: Requester, connected: boolean, unlisted_until_unix_ms?: number,
};
export type Move = { number: number, cause: 'start' | 'commit' | 'reset' | 'deletion' | 'expiry' | 'abort' | 'transaction', group: string, at_unix_ms: number, by: Requester | null, offsets: Spans };
export type HistoryPage = { items: Past[], fencings: PastFencing[], moves: Move[], scanned: HistoryScan };
export type Gap = { number: number, at_unix_ms: number | null, gap: 'not_recorded' | 'no_space' | 'power_cut' | 'restore' | 'repair' };
export type HistoryScan = { state: 'current' | 'behind' | 'off', entries: number, left: number, next: string | null, reached_unix_ms: number | null, oldest_unix_ms: number | null, oldest_number: number, end_number: number, gaps: Gap[] };
export type ClientSummary = { client: string | null, commits: number, aborts: Partial<Record<AbortCause, number>>, durations_ms: Record<string, number> };

/** A name of null stands for the default. */
export type Quota = { entity: { user?: string | null, 'client-id'?: string | null }, rates: { producer_byte_rate?: number, consumer_byte_rate?: number } };
export type User = { name: string, mechanisms: string[], rules: number, declared: boolean };
export type Rule = { principal: string, allow: boolean, operations: string[], resource: string, pattern: 'literal' | 'prefixed', name: string, host: string };
export type Access = { users: User[] | null, rules: Rule[] | null, total_users: number, total_rules: number, super_users: string[], allow_everyone_if_no_acl_found: boolean };

export type Connected = { client_id: string, user: string, host: string, software_name: string | null, software_version: string | null, connections: number, wrote: string[], read: string[] };

/** The response type of each API path. */
export type Answer<Path extends string> =
  Path extends '/v1/broker' ? Broker
  : Path extends '/v1/access' ? Access
  : Path extends '/v1/clients' ? Page<Connected> & { is_complete: boolean }
  : Path extends '/v1/topics' ? Page<Topic>
  : Path extends `/v1/topics/${string}/records/${string}` ? Located
  : Path extends `/v1/topics/${string}/records` ? Log
  : Path extends `/v1/topics/${string}/readers` ? Page<Reader>
  : Path extends `/v1/topics/${string}` ? Topic
  : Path extends '/v1/groups' ? Page<Group>
  : Path extends '/v1/trace' ? { back: Way, forward: Way }
  : Path extends `/v1/groups/${string}/audit` ? Audit
  : Path extends `/v1/groups/${string}/settings` ? { settings: Setting[] }
  : Path extends `/v1/groups/${string}` ? GroupDetail
  : Path extends '/v1/quotas' ? Page<Quota>
  : Path extends '/v1/transaction-of-record' | `/v1/history/${string}` ? Whole
  : Path extends '/v1/history' ? HistoryPage
  : Path extends '/v1/history-summary' ? { clients: ClientSummary[], scanned: HistoryScan }
  : Path extends '/v1/transactions' ? Page<Producer>
  : Path extends `/v1/transactions/${string}` ? ProducerDetail
  : Path extends '/v1/partitions/blocked' ? Page<Blocked>
  : Path extends '/v1/lost-commits' ? Page<LostCommit>
  : Path extends `/v1/lost-commits/${string}` ? LostCommit
  : Path extends '/v1/fencings' ? Page<Fencing> & { since_unix_ms: number }
  : any;

/** A query's state: the last successful response, and the error since then. */
export type Asked<Value> = { answer: Value | null, problem: Problem | null, since_ms: number | null, again: () => void };
export type Problem = Error & { status?: number };

export type Progress = { done: number, total: number } | { ms: number };
export type Verdict = 'missing' | 'extra' | 'skipped' | 'repeated' | 'unverified';
export type Finding = { verdict: Verdict, id: string | null, inputs: string[], results: string[], why: string, transaction: number | null };
export type Suggestion = { flags: [name: string, value: string][], fit: string };
export type Audit = { exit_code: 0 | 1 | 3, rule: string | null, findings: Finding[], doubts: string[], summary: string[], suggestions: Suggestion[] };
export type Hop = {
  group: string | null, transaction: number | null, transactional_id: string | null, at_unix_ms: number | null, why: string, records: Stop[], more: number,
  outcome: 'committed' | 'passed' | 'aborted' | 'no_result' | 'extra' | 'waiting' | 'skipped' | 'moved_back' | 'unverified',
};
export type Stop = Place & { offset: number, key: string | null, timestamp_unix_ms: number | null, hops: Hop[], end: string | null };
export type Way = { record: Stop, notes: string[] };

export type Column<Each> = {
  head: string, cell: (item: Each) => Content,
  /** Returns the sort key. */
  by?: (item: Each) => string | number | null,
  number?: boolean, wide?: boolean,
  /** Rank 2 is hidden on phones, and rank 3 is shown only on wide screens. */
  rank?: 2 | 3,
  hint?: string,
  /** The column holds buttons, and its heading is only for screen readers. */
  act?: boolean,
};

/** A row of the log as it is drawn, see rows.js. */
export type Row = { partition: number, txn: Txn | null, standing?: Standing, beyond?: boolean, tracks?: Track[] } & (
  | { kind: 'record', item: Entry }
  | { kind: 'marker', item: Marker, ends: (Txn | null)[] }
  | { kind: 'fold', items: Item[] }
  | { kind: 'open', txn: Txn }
  | { kind: 'line', line: 'stable' | 'watermark' | 'both', bounds: Bounds, holder?: Txn });
export type Standing = 'seen' | 'waits' | 'open' | 'never' | 'marker';
export type Track = { track: number, state: Txn['state'], ref: string, up?: boolean, down?: boolean, mark: string | null };

/** An event of a field. */
export type Typed = Event & { target: HTMLInputElement };

export type Query = Record<string, string | string[] | number | null | undefined>;
export type Filters = { search: string, key: string, where: string[], until_unix_ms: string };
/** The part of an address after the '?'. The values of a repeated `where` are lines. */
export type Given = Record<string, string | undefined>;
