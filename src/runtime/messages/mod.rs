//! The messages that owners receive, and the replies that they send to waiting requests.

mod access;
mod compaction;
mod history;
mod partition;
mod share;

use std::sync::Arc;

pub use access::{AccessChange, AlteredUsers};
pub use compaction::{CompactionAnswer, CompactionRequest, PreparedCompaction};
pub use history::{HistoryBatch, HistoryCommand};
use oncelog_engine::catalog::TopicPlan;
pub use partition::{AppendRequest, LogTrim, PartitionConfig, PartitionMessage};
pub use share::{ShareCommand, ShareDetails, ShareReply};

pub use oncelog_engine::TopicKey;
use oncelog_engine::access::{AccessError, AccessRules};
use oncelog_engine::catalog::{
    Catalog, CatalogError, ChangeConfigs, ConfigEntry, CreateTopic, GrowTopic, Reassignment,
};
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::describe::{TxnDescription, TxnFilter, TxnPrecondition};
use oncelog_engine::coordinator::groups::GroupTopics;
use oncelog_engine::coordinator::offsets::{GroupProgress, OffsetKey, OffsetLookup, OffsetReset, VisibleOffset};
use oncelog_engine::coordinator::rows::{PartitionRow, RecoveryPoint};
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::audits::AuditCheckpoint;
use oncelog_engine::group::consumer::{ConsumerGroupDescription, HeartbeatOutcome, HeartbeatRequest};
use oncelog_engine::group::streams::{StreamsGroup, StreamsOutcome, StreamsRequest, TaskCounts};
use oncelog_engine::group::{GroupDescription, GroupListing, GroupReply, JoinRequest, LeavingMember, SyncRequest};
use oncelog_engine::partition::{AdminMarker, ProducerState, TxnProtocol};
use oncelog_engine::quota::QuotaError;
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_engine::txn::lost::TxnRecordRange;
use oncelog_engine::txn::{ConsumerOffset, TxnAddition};
use oncelog_engine::{
    GroupId, MemberClaim, MemberId, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId, TopicName,
    TransactionalId,
};

use crate::audit::{AuditLines, ChangeAuthor};

/// A message with its destination. `group_commit` holds it back until the data that it depends on is on disk.
#[derive(Debug)]
pub enum Outgoing {
    Reply(ReplyTo, Reply),
    Coordinator(CoordinatorMessage),
    Partition(PartitionId, PartitionMessage),
    /// One of so many messages for partitions that neither the sender nor other transactions may wait for them.
    Background(PartitionId, PartitionMessage),
    /// Publishes a new catalog.
    Catalog(CatalogUpdate),
    /// Publishes the ACLs and credentials that are now on disk.
    Access(Arc<AccessRules>),
    /// Logs changes that are now stored.
    Audit(Box<AuditLines>),
}

/// The catalog after a change that is on disk.
#[derive(Debug, Clone)]
pub struct CatalogUpdate {
    pub catalog: Arc<Catalog>,
    pub created: Vec<(PartitionId, PartitionRow)>,
    /// The owners of these partitions delete their logs.
    pub deleted: Vec<PartitionId>,
    /// The topics whose settings have changed.
    pub changed: Vec<TopicId>,
}

pub type DecisionIds = smallvec::SmallVec<[u64; 4]>;

#[derive(Debug)]
pub enum CoordinatorMessage {
    /// The command is shared, because a request may wait or run again, and so that messages are small.
    Request(ReplyTo, Arc<Command>),
    /// A partition has closed a transaction's grant. It reports again when the records are on disk, and the two reports
    /// can arrive in either order.
    Sealed(SealedPartition),
    /// A partition reports on its markers for these decision ids.
    MarkersWritten(PartitionId, DecisionIds, MarkerStatus),
    /// A partition's new recovery point and log start, to be stored without a reply.
    RecoveryPoint(PartitionId, RecoveryPoint, Offset),
    /// The partition gets a reply when its new log start is on disk.
    MoveLogStart(MoveLogStart),
    /// The cleaner reports how far each partition is compacted.
    Compacted(Vec<(PartitionId, Offset)>),
    /// The rows that flag these partitions as transactional are on disk.
    FirstFlushed(Vec<PartitionId>),
    /// In cluster mode: this decision is confirmed.
    Confirmed(u64),
    /// Causes a turn, for example because a decision is ready or a test has moved the clock.
    Wake,
    /// A measurement has found free disk space again.
    SpaceAvailable,
    /// Asks the store to remove its copies of deleted rows.
    Erase,
    /// Shutdown has begun. Waiting group members are told to retry, and transactions may still end.
    PrepareStop,
    /// Like `PrepareStop`, and the requests that wait for the end of a transaction are told to retry too.
    RefuseUnfinished,
    /// Like `RefuseUnfinished`, and this turn is the last.
    Stop,
}

/// A partition's new log start. It must be stored before any data below it is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MoveLogStart {
    pub part: PartitionId,
    /// A value below the stored log start has no effect.
    pub log_start: Offset,
    /// If segments will be deleted, a recovery point whose snapshot is at or above the new log start.
    pub point: Option<RecoveryPoint>,
    pub to: Option<ReplyTo>,
}

/// A partition's report on a [`PartitionMessage::Seal`].
#[derive(Debug, Clone)]
pub struct SealedPartition {
    pub id: TransactionalId,
    /// The transaction's number.
    pub number: u64,
    /// The seal attempt. Late reports from an abandoned attempt are ignored.
    pub attempt: u64,
    pub part: PartitionId,
    pub state: SealState,
    pub records: TxnRecordRange,
}

/// What a partition has said about its seal.
#[derive(Debug, Clone, Copy)]
pub struct SealReport {
    pub state: SealState,
    pub records: TxnRecordRange,
}

/// The progress of a seal in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SealState {
    /// The partition has not reported yet.
    Requested,
    /// The grant is closed. All records of the transaction are below this offset, but may not be on disk yet.
    Closed(Offset),
    /// The grant is closed, and all records of the transaction are on disk.
    Durable(Offset),
    /// The partition was deleted, which counts as sealed.
    Gone,
}

/// The result of a request to write a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerStatus {
    /// The marker is on disk and visible to readers.
    Synced,
    /// The partition was deleted, so no marker is needed.
    Gone,
    /// The write failed and must be retried.
    Failed(Refusal),
    /// The partition is damaged and accepts no writes.
    Parked,
}

/// The client of a transactional request.
#[derive(Debug, Clone)]
pub struct TxnSender {
    /// It only serves to report which client holds a transactional id.
    pub client: Arc<TxnClient>,
    pub origin: RequestOrigin,
}

/// A request to the coordinator. One that the broker itself makes has no `client`, and is never late.
#[derive(Debug, Clone)]
pub enum Command {
    /// InitProducerId.
    InitProducer {
        /// Absent for an idempotent producer.
        id: Option<TransactionalId>,
        timeout_ms: i32,
        /// The caller's current producer id and epoch, if it is recovering from an error.
        expected: Option<Producer>,
        client: Option<TxnSender>,
    },
    /// AddPartitionsToTxn, AddOffsetsToTxn.
    Add {
        id: TransactionalId,
        producer: Producer,
        addition: TxnAddition,
        client: Option<TxnSender>,
        /// A Produce has caused it, so no client gets the reply.
        is_implicit: bool,
    },
    /// Does nothing. In cluster mode its reply, like any that is held, shows that this broker still leads.
    Confirm,
    /// A partition has no grant for a Produce. The coordinator sends the grant again or replies with the refusal.
    Verify {
        id: TransactionalId,
        producer: Producer,
        part: PartitionId,
    },
    /// A batch of transaction `number` had the sequences of other records, and is refused once this is stored.
    ForbidCommit {
        id: TransactionalId,
        number: u64,
    },
    /// The client of a transaction that was open at startup has reconnected. There is no reply.
    Reconnected {
        id: TransactionalId,
        producer: Producer,
        client: Arc<TxnClient>,
    },
    /// TxnOffsetCommit.
    StageOffsets(StageOffsets),
    EndTxn {
        id: TransactionalId,
        producer: Producer,
        outcome: Outcome,
        protocol: TxnProtocol,
        client: Option<TxnSender>,
    },
    /// WriteTxnMarkers. All partitions are validated against the same state, and each gets its own reply.
    WriteMarkers {
        mark: AdminMarker,
        parts: Vec<(PartitionId, ReplyTo)>,
    },
    /// An operator aborts the id's open transaction. It is refused with `ProducerFenced` unless that is the one `seen`.
    AbortTxn {
        id: TransactionalId,
        seen: TxnPrecondition,
    },
    /// An operator gives up the lost commit with this number.
    DismissLostCommit(u64),
    Fault(CoordinatorFault),
    /// Sets the limit on the memory of the state.
    LimitState(usize),
    Query(StateQuery),
    /// JoinGroup.
    Join(GroupId, Box<JoinRequest>),
    /// SyncGroup.
    Sync(GroupId, SyncRequest),
    /// Heartbeat.
    Heartbeat(GroupId, MemberClaim),
    /// Counts as a heartbeat of a member whose own cannot get through. There is no reply.
    RenewSession(GroupId, MemberId),
    /// LeaveGroup.
    Leave(GroupId, Vec<LeavingMember>),
    /// ConsumerGroupHeartbeat.
    ConsumerHeartbeat(GroupId, Arc<HeartbeatRequest>),
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat(GroupId, Arc<StreamsRequest>),
    Share(Box<ShareCommand>),
    History(HistoryCommand),
    /// OffsetCommit.
    CommitOffsets(CommitOffsets),
    /// OffsetFetch for one group.
    FetchOffsets {
        group: GroupId,
        /// The member that asks, from version 9 on.
        member: Option<MemberClaim>,
        /// `None` means all partitions.
        parts: Option<Vec<PartitionId>>,
        /// Whether an offset that is pending in a transaction is reported as unstable (T-821).
        require_stable: bool,
    },
    DeleteGroups(Vec<GroupId>),
    /// OffsetDelete.
    DeleteOffsets(GroupId, Vec<PartitionId>),
    /// An operator replaces offsets of a group without members.
    ResetOffsets(GroupId, Vec<OffsetReset>),
    /// CreateTopics and auto-creation, with the id that each topic will get.
    CreateTopics(Vec<(CreateTopic, TopicId)>),
    /// A change of ACLs, credentials or quotas.
    ChangeAccess(AccessChange),
    DeleteTopics(Vec<TopicKey>),
    /// CreatePartitions.
    GrowTopics {
        specs: Vec<GrowTopic>,
        validate_only: bool,
    },
    /// What the setting `create_topics` declares. A cluster in an earlier format must not get it.
    StoreDeclarations(Vec<CreateTopic>),
    StoreAudit(Box<AuditCheckpoint>),
    /// AlterPartitionReassignments for one topic.
    Reassign(Reassignment),
    /// AlterConfigs, IncrementalAlterConfigs.
    ChangeConfigs {
        resources: Vec<ChangeConfigs>,
        validate_only: bool,
    },
    /// A command whose changes go to the audit log.
    Audited(Box<ChangeAuthor>, Arc<Command>),
}

impl Command {
    /// Has the command's changes logged, if they have an author.
    #[must_use]
    pub fn by(self, author: Option<&ChangeAuthor>) -> Self {
        match author {
            Some(author) => Self::Audited(Box::new(author.clone()), Arc::new(self)),
            None => self,
        }
    }

    pub(crate) fn changes_access(&self) -> bool {
        if let Self::Audited(_, command) = self {
            return command.changes_access();
        }
        matches!(self, Self::ChangeAccess(_))
    }
}

/// A read-only request to the coordinator.
#[derive(Debug, Clone)]
pub enum StateQuery {
    /// DescribeTransactions.
    Txns(Vec<TransactionalId>),
    /// ListTransactions, unfiltered.
    AllTxns,
    /// The transactions that match an operator's filter.
    Find(TxnFilter),
    /// The transactional ids that own these producer ids.
    Owners(Vec<i64>),
    /// The groups that the id's open transaction has added, and for which it has no offsets.
    GroupsWithoutOffsets(TransactionalId),
    /// The transactions that ended without their producer, and are still kept.
    Unfinished,
    /// One page of visible committed offsets, starting at this key.
    Offsets(Option<OffsetKey>),
    /// One page of the topics that groups subscribe to, starting at this group.
    Reads(Option<GroupId>),
    /// DescribeGroups.
    Groups(Vec<GroupId>),
    /// ConsumerGroupDescribe.
    ConsumerGroups(Vec<GroupId>),
    /// StreamsGroupDescribe.
    StreamsGroups(Vec<GroupId>),
    /// The members and offsets of these groups.
    Progress(Vec<GroupId>),
    /// The same for one page of the groups after this one.
    ProgressAfter(Option<GroupId>),
    /// ListGroups, unfiltered.
    AllGroups,
    /// These configs of a group, or all.
    GroupConfigs(GroupId, Vec<String>),
    /// The groups that have configs.
    ConfiguredGroups,
    AuditedGroups,
    Gauges,
}

/// TxnOffsetCommit.
#[derive(Debug, Clone)]
pub struct StageOffsets {
    pub id: TransactionalId,
    pub producer: Producer,
    pub group: GroupId,
    pub claim: MemberClaim,
    pub offsets: Vec<(PartitionId, ConsumerOffset)>,
    /// With `EpochPerTransaction`, the request also adds the group (T-242).
    pub protocol: TxnProtocol,
    pub client: Option<TxnSender>,
}

/// OffsetCommit.
#[derive(Debug, Clone)]
pub struct CommitOffsets {
    pub group: GroupId,
    pub claim: MemberClaim,
    pub offsets: Vec<(PartitionId, ConsumerOffset)>,
    /// The retention that the request specifies, if any (O-617).
    pub retention_ms: Option<i64>,
    /// Whether the request's version can report a stale member epoch (O-610).
    pub knows_member_epochs: bool,
}

/// An owner's reply to a waiting request.
#[derive(Debug)]
pub enum Reply {
    Refused(Refusal),
    /// A refused Produce whose response includes the log start (T-318).
    RefusedAt(Refusal, Offset),
    Done,
    /// InitProducerId, and EndTxn version 5.
    Producer(Producer),
    /// DescribeTransactions, ListTransactions.
    Txns(Vec<Result<TxnDescription, (TransactionalId, Refusal)>>),
    /// The total number of matching transactions, and those that are returned.
    FoundTxns(usize, Vec<TxnDescription>),
    Unfinished(Vec<NumberedTxn>),
    VisibleOffsets(Vec<(OffsetKey, VisibleOffset)>),
    Reads(Vec<(GroupId, GroupTopics)>),
    /// JoinGroup, SyncGroup, Heartbeat, LeaveGroup.
    Group(Box<GroupReply>),
    ConsumerHeartbeat(Box<HeartbeatOutcome>),
    /// ConsumerGroupDescribe, in request order.
    ConsumerGroups(Vec<Result<ConsumerGroupDescription, Refusal>>),
    StreamsHeartbeat(Box<StreamsOutcome>),
    /// StreamsGroupDescribe, in request order.
    StreamsGroups(Vec<Result<StreamsGroup, Refusal>>),
    Share(Box<ShareReply>),
    /// The replies to the first four [`HistoryCommand`]s, in their order.
    HistoryPartition(Option<PartitionId>),
    HistoryOrder(u64),
    HistoryRecords(HistoryBatch),
    HistoryBacklog(std::ops::Range<u64>),
    Configs(Vec<ConfigEntry>),
    GroupIds(Vec<GroupId>),
    AuditedGroups(Vec<(GroupId, Arc<GroupOverrides>)>),
    /// OffsetFetch.
    Offsets(Vec<(PartitionId, OffsetLookup)>),
    /// DescribeGroups, in request order, with `None` unless it is a classic group.
    Groups(Vec<(GroupId, Option<GroupDescription>)>),
    Progress(Vec<GroupProgress>),
    /// ListGroups.
    GroupList(Vec<(GroupId, GroupListing)>),
    /// DeleteGroups and OffsetDelete, in request order.
    Each(Vec<Result<(), Refusal>>),
    /// CreateTopics: a result for each name, in order of first appearance.
    Created(Vec<CreateResult>),
    /// DeleteTopics: per topic.
    Deleted(Vec<Result<(TopicId, TopicName), Refusal>>),
    /// CreatePartitions: a result for each name, in order of first appearance.
    Grown(Vec<(String, Result<(), CatalogError>)>),
    /// AlterConfigs and IncrementalAlterConfigs, in request order.
    Changed(Vec<Result<(), CatalogError>>),
    /// CreateAcls: a result for each ACL.
    AclsCreated(Vec<Result<(), AccessError>>),
    /// AlterUserScramCredentials.
    UsersAltered(AlteredUsers),
    /// AlterClientQuotas, in request order.
    QuotasAltered(Vec<Result<(), QuotaError>>),
    Gauges(Box<CoordinatorGauges>),
    /// Produce.
    Produced(ProducedBatch),
    /// The batch has the sequences of one that is on disk. The caller must compare their records.
    Duplicate(Box<DuplicateBatch>),
    /// A client's batch is refused, and takes the place of one in its open transaction. The caller must forbid the commit.
    Contradicts {
        txn_no: u64,
        log_start: Offset,
    },
    /// The partition has no grant for a transactional batch. The caller must send [`Command::Verify`].
    Unverified,
    /// DescribeProducers.
    Producers(Vec<ProducerState>),
    /// DeleteRecords: the new log start.
    LogStart(Offset),
    Reset(Box<oncelog_engine::coordinator::reset::BrokerResetSummary>),
}

/// The result for one topic name of a CreateTopics request.
pub type CreateResult = (String, Result<CreatedTopic, (Refusal, String)>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    pub name: TopicName,
    pub id: TopicId,
    /// The partition count, which is also set if the request only validated.
    pub partitions: i32,
}

/// The position of a stored batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducedBatch {
    /// For a duplicate, this is the offset of the original batch.
    pub base_offset: Offset,
    /// The broker's timestamp on LogAppendTime topics, otherwise -1.
    pub append_time_ms: i64,
    pub log_start: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DuplicateBatch {
    pub produced: ProducedBatch,
    /// The number of the transaction for which the producer has a grant.
    pub txn_no: Option<u64>,
}

/// A snapshot of the coordinator's state for the metrics.
#[derive(Debug, Clone, Default)]
pub struct CoordinatorGauges {
    /// Transactional ids by state, in the order of `KafkaTxnState::ALL`.
    pub txns: [u64; 6],
    /// When the oldest open transaction began.
    pub oldest_open_wall_ms: Option<i64>,
    /// The age of the oldest open transaction, including time before a restart.
    pub oldest_open_age_ms: i64,
    /// The largest share of its timeout that an open transaction has used, of those that only a prefix allows so long a one.
    pub long_timeout_used: f64,
    /// The lost commits that are neither replayed nor dismissed, and when the newest of them arrived.
    pub lost_commits: u64,
    pub newest_lost_wall_ms: Option<i64>,
    /// The memory of the transactions that are kept in case their commit is lost.
    pub unfinished_bytes: u64,
    /// The memory of the entries that the coordinator holds for the history.
    pub waiting_history_bytes: u64,
    /// Markers not yet on disk.
    pub markers_pending: u64,
    /// The age of the oldest pending marker.
    pub oldest_marker_ms: i64,
    /// Offsets that wait for a decision or its markers.
    pub pending_offsets: u64,
    /// The number of transactional ids.
    pub ids: u64,
    /// Transactional ids with few epochs left.
    pub exhausted_soon: u64,
    /// Groups by state, in the order of `STATE_NAMES`.
    pub groups: [u64; 7],
    /// Groups by type, in the order of `GroupType::ALL`.
    pub group_types: [u64; 4],
    /// The streams groups that have members.
    pub streams: Vec<(GroupId, TaskCounts)>,
    /// Records of share groups whose dead letters are not written yet.
    pub owed_letters: u64,
    /// The members of all groups.
    pub members: u64,
    /// The memory of each kind of state, in the order of `StateKind::ALL`.
    pub state_bytes: [u64; 6],
    /// How much of its limit each kind has taken, in thousandths.
    pub state_shares: [u64; 6],
}

/// A fault that the coordinator executes immediately.
#[derive(Debug, Clone)]
pub enum CoordinatorFault {
    /// The id's open transaction ends as if its timeout had passed.
    TimeOut(TransactionalId),
    /// Writes the delayed markers of these decisions now.
    ReleaseMarkers(Vec<u64>),
    /// Deletes all topics, groups, offsets and open transactions, and creates these topics in the same commit.
    Reset(Vec<(TopicId, String, TopicPlan)>),
}
