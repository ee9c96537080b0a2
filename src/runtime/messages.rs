//! What owners say to one another and to those who wait: messages, answers, and the outgoing message that carries both.

mod partition;

use std::sync::Arc;

pub use partition::{Append, PartitionConfig, PartitionMessage, Trim};

use crate::engine::access::{self, Access, Acl, Principal};
use crate::engine::catalog::{Catalog, CatalogError, ChangeConfigs, CreateTopic, GrowTopic};
use crate::engine::coordinator::clients::TxnClient;
use crate::engine::coordinator::describe::{TxnDescription, TxnFilter};
use crate::engine::coordinator::groups::GroupTopics;
use crate::engine::coordinator::offsets::{OffsetKey, OffsetLookup, VisibleOffset};
use crate::engine::coordinator::progress::{GroupProgress, OffsetReset};
use crate::engine::coordinator::rows::{PartitionRow, RecoveryPoint};
use crate::engine::group::{GroupDescription, GroupListing, GroupReply, JoinRequest, LeavingMember, SyncRequest};
use crate::engine::partition::{AdminMarker, ProducerState};
use crate::engine::txn::{Addition, ConsumerOffset};
use crate::engine::{
    GroupId, MemberClaim, Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId, TopicName, TransactionalId,
};
use crate::runtime::access::{AccessChange, AlteredUsers};
use crate::runtime::figures::CoordinatorGauges;

/// One thing to deliver. What must be on disk first is the sender's business (`group_commit`).
#[derive(Debug)]
pub enum Outgoing {
    /// To whoever waits under this number.
    Reply(ReplyTo, Reply),
    /// To the coordinator's owner.
    Coordinator(CoordinatorMessage),
    /// To a partition's owner.
    Partition(PartitionId, PartitionMessage),
    /// To everyone: topics and partitions as they are now.
    Catalog(CatalogUpdate),
    /// To everyone: ACLs and credentials as they are on disk now.
    Access(Arc<Access>),
}

/// The catalog after a change, on disk.
#[derive(Debug, Clone)]
pub struct CatalogUpdate {
    /// All topics.
    pub catalog: Arc<Catalog>,
    /// Partitions that are new.
    pub created: Vec<(PartitionId, PartitionRow)>,
    /// Partitions that are gone; their owners drop their logs.
    pub deleted: Vec<PartitionId>,
    /// Topics whose settings are others now.
    pub changed: Vec<TopicId>,
}

/// To the coordinator's owner.
#[derive(Debug)]
pub enum CoordinatorMessage {
    /// A request.
    Request(ReplyTo, Command),
    /// A partition closed a transaction's permission at this place of its mailbox; comes again when what lies below is
    /// on disk, and the two may overtake each other.
    Sealed(Sealed),
    /// Markers of these debts are on disk, or will never be (the partition is gone).
    MarkersWritten(PartitionId, Vec<u64>, MarkerStatus),
    /// A partition's new recovery point, or first offset; stored lazily.
    Checkpoint(PartitionId, RecoveryPoint, Offset),
    /// A partition's first offset is to move: answered to the partition once that is on disk.
    MoveLogStart(MoveLogStart),
    /// The row that says of these partitions that they hold transactions is on disk.
    FirstFlushed(Vec<PartitionId>),
    /// A clock moved (tests), or a moment came that only the shell knows of.
    Wake,
    /// There is room on the disk again, by measure: who refused to store for want of it has no reason to any more.
    SpaceAvailable,
    /// The process is about to stop: everyone who is parked or waits for an end is told to come again.
    PrepareStop,
    /// Stop after this turn, settled.
    Stop,
}

/// A new first offset of a partition, to be stored before anything below it goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MoveLogStart {
    /// Which partition.
    pub part: PartitionId,
    /// The new first offset; a lower one than is stored moves nothing.
    pub log_start: Offset,
    /// A recovery point whose snapshot lies at or above it, where segments go with the move.
    pub point: Option<RecoveryPoint>,
    /// Who waits.
    pub to: Option<ReplyTo>,
}

/// A seal's answer.
#[derive(Debug, Clone)]
pub struct Sealed {
    /// The id whose transaction is sealed.
    pub id: TransactionalId,
    /// Its transaction's number.
    pub number: u64,
    /// Which gather of that transaction asked: an undone one's late answers count for nothing.
    pub round: u64,
    /// Where.
    pub part: PartitionId,
    /// How it stands there.
    pub state: SealState,
}

/// How a transaction stands in a partition that was asked to seal it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SealState {
    /// The message is on its way.
    Requested,
    /// Closed; all of the transaction lies below this log end, perhaps not on disk yet.
    Closed(Offset),
    /// Closed, and all of it is on disk.
    Durable(Offset),
    /// The partition was deleted: counts as sealed.
    Gone,
}

/// How it went with a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerStatus {
    /// On disk and visible.
    Synced,
    /// The partition is gone: nothing is owed there.
    Gone,
    /// Could not be written; the decision stands, try again.
    Failed(Refusal),
    /// The partition is damaged and takes nothing.
    Parked,
}

/// A request to the coordinator.
#[derive(Debug, Clone)]
pub enum Command {
    /// InitProducerId.
    InitProducer {
        /// Absent for an idempotent producer.
        id: Option<TransactionalId>,
        /// Transaction timeout in milliseconds.
        timeout_ms: i32,
        /// The pair the caller holds, if it recovers.
        expected: Option<Producer>,
        /// Who asks, if it is a client.
        client: Option<Arc<TxnClient>>,
    },
    /// AddPartitionsToTxn, AddOffsetsToTxn.
    Add {
        /// Whose transaction.
        id: TransactionalId,
        /// Who asks.
        producer: Producer,
        /// What joins.
        addition: Addition,
        /// The client.
        client: Option<Arc<TxnClient>>,
    },
    /// Why a partition knows of no permission of this producer; grants it again if there is one.
    Verify {
        /// The transactional id that the Produce request named.
        id: TransactionalId,
        /// Who writes.
        producer: Producer,
        /// Where.
        part: PartitionId,
    },
    /// The client of a transaction that was open at the start is there again. Nobody waits for an answer.
    Reconnected {
        /// Whose transaction.
        id: TransactionalId,
        /// Its producer.
        producer: Producer,
        /// The client.
        client: Arc<TxnClient>,
    },
    /// TxnOffsetCommit.
    StageOffsets(StageOffsets),
    /// EndTxn.
    EndTxn {
        /// Whose transaction.
        id: TransactionalId,
        /// Who asks.
        producer: Producer,
        /// How it is to end.
        outcome: Outcome,
        /// The client.
        client: Option<Arc<TxnClient>>,
    },
    /// WriteTxnMarkers: one marker in these partitions, all judged on one state. Each is answered by itself.
    WriteMarkers {
        /// The marker that the tool asks for.
        mark: AdminMarker,
        /// Where, and who waits.
        parts: Vec<(PartitionId, ReplyTo)>,
    },
    /// An operator wants an open transaction aborted, whoever owns it.
    AbortTxn {
        /// Whose transaction.
        id: TransactionalId,
    },
    /// A fault that somebody tests an application with.
    Fault(crate::runtime::faults::CoordinatorFault),
    /// A question: nothing changes by it.
    Query(StateQuery),
    /// JoinGroup.
    Join(GroupId, Box<JoinRequest>),
    /// SyncGroup.
    Sync(GroupId, SyncRequest),
    /// Heartbeat.
    Heartbeat(GroupId, MemberClaim),
    /// LeaveGroup.
    Leave(GroupId, Vec<LeavingMember>),
    /// OffsetCommit.
    CommitOffsets(CommitOffsets),
    /// OffsetFetch of one group; `None` for all partitions.
    FetchOffsets {
        /// The group.
        group: GroupId,
        /// Which partitions.
        parts: Option<Vec<PartitionId>>,
        /// Whether to be told of offsets that a transaction carries (T-821).
        require_stable: bool,
    },
    /// DeleteGroups.
    DeleteGroups(Vec<GroupId>),
    /// OffsetDelete.
    DeleteOffsets(GroupId, Vec<PartitionId>),
    /// An operator replaces offsets of a group without members.
    ResetOffsets(GroupId, Vec<OffsetReset>),
    /// CreateTopics and auto-creation; each with the id it will have.
    CreateTopics(Vec<(CreateTopic, TopicId)>),
    /// A change of ACLs or credentials, and who asks for it.
    ChangeAccess(Principal, AccessChange),
    /// DeleteTopics.
    DeleteTopics(Vec<TopicKey>),
    /// CreatePartitions.
    GrowTopics {
        /// The topics.
        specs: Vec<GrowTopic>,
        /// Whether only the answer is wanted.
        validate_only: bool,
    },
    /// AlterConfigs, IncrementalAlterConfigs.
    ChangeConfigs {
        /// What is to change.
        resources: Vec<ChangeConfigs>,
        /// Whether only the answer is wanted.
        validate_only: bool,
    },
}

/// What tools, operators and metrics ask the coordinator.
#[derive(Debug, Clone)]
pub enum StateQuery {
    /// DescribeTransactions.
    Txns(Vec<TransactionalId>),
    /// ListTransactions, unfiltered.
    AllTxns,
    /// Some transactions, for an operator.
    Find(TxnFilter),
    /// Whose these producer ids are.
    Owners(Vec<i64>),
    /// Committed offsets as readers see them, so many from this key on.
    Offsets(Option<(GroupId, PartitionId)>),
    /// What groups read, so many from this id on.
    Reads(Option<GroupId>),
    /// DescribeGroups.
    Groups(Vec<GroupId>),
    /// The members and offsets of these groups.
    Progress(Vec<GroupId>),
    /// ListGroups, unfiltered.
    AllGroups,
    /// The coordinator in figures.
    Gauges,
}

/// A topic by one of its names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicKey {
    /// By name.
    Name(TopicName),
    /// By id.
    Id(TopicId),
}

/// TxnOffsetCommit.
#[derive(Debug, Clone)]
pub struct StageOffsets {
    /// Whose transaction.
    pub id: TransactionalId,
    /// Who asks.
    pub producer: Producer,
    /// For which group.
    pub group: GroupId,
    /// Its place in the group.
    pub claim: MemberClaim,
    /// The positions.
    pub offsets: Vec<(PartitionId, ConsumerOffset)>,
    /// The client.
    pub client: Option<Arc<TxnClient>>,
}

/// OffsetCommit.
#[derive(Debug, Clone)]
pub struct CommitOffsets {
    /// For which group.
    pub group: GroupId,
    /// The member's place in it.
    pub claim: MemberClaim,
    /// The positions.
    pub offsets: Vec<(PartitionId, ConsumerOffset)>,
    /// How long to keep them, if the request says so (O-617).
    pub retention_ms: Option<i64>,
}

/// An answer to a waiting request.
#[derive(Debug)]
pub enum Reply {
    /// The request is refused; for every kind.
    Refused(Refusal),
    /// Produce refused where the partition's first offset is shown (T-318).
    RefusedAt(Refusal, Offset),
    /// Success without more to say.
    Done,
    /// InitProducerId.
    Producer(Producer),
    /// DescribeTransactions, ListTransactions.
    Txns(Vec<Result<TxnDescription, (TransactionalId, Refusal)>>),
    /// Some transactions, and how many there are.
    FoundTxns(usize, Vec<TxnDescription>),
    /// Committed offsets, by key.
    VisibleOffsets(Vec<(OffsetKey, VisibleOffset)>),
    /// What groups read, by id.
    Reads(Vec<(GroupId, GroupTopics)>),
    /// JoinGroup, SyncGroup, Heartbeat, LeaveGroup.
    Group(Box<GroupReply>),
    /// OffsetFetch.
    Offsets(Vec<(PartitionId, OffsetLookup)>),
    /// DescribeGroups: in the order asked for; none for a group that there is not.
    Groups(Vec<(GroupId, Option<GroupDescription>)>),
    /// The members and offsets of groups.
    Progress(Vec<GroupProgress>),
    /// ListGroups.
    GroupList(Vec<(GroupId, GroupListing)>),
    /// DeleteGroups, OffsetDelete: each in the order asked for.
    Each(Vec<Result<(), Refusal>>),
    /// CreateTopics: per name, in the order they first appear, its id and partition count, or why not.
    Created(Vec<CreateResult>),
    /// DeleteTopics: per topic.
    Deleted(Vec<Result<(TopicId, TopicName), Refusal>>),
    /// CreatePartitions: per name, in the order they first appear.
    Grown(Vec<(String, Result<(), CatalogError>)>),
    /// AlterConfigs, IncrementalAlterConfigs: per resource, in the order of the request.
    Changed(Vec<Result<(), CatalogError>>),
    /// CreateAcls: a result for each ACL.
    AclsCreated(Vec<Result<(), access::AccessError>>),
    /// DeleteAcls: what each filter matched.
    AclsDeleted(Vec<Vec<Acl>>),
    /// AlterUserScramCredentials.
    UsersAltered(AlteredUsers),
    /// What the metrics show.
    Gauges(Box<CoordinatorGauges>),
    /// Produce.
    Produced(Produced),
    /// A transactional batch without a permission here: the coordinator must be asked why.
    Unverified,
    /// DescribeProducers.
    Producers(Vec<ProducerState>),
    /// DeleteRecords: the partition's first offset now.
    LogStart(Offset),
    /// A reset: how much there was.
    Reset(Box<crate::engine::coordinator::reset::ResetSummary>),
}

/// What became of one name of a CreateTopics.
pub type CreateResult = (String, Result<CreatedTopic, (Refusal, String)>);

/// A topic that now exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub id: TopicId,
    /// How many partitions it has (or would have, if the request only validated).
    pub partitions: i32,
}

/// Where a batch stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Produced {
    /// Offset of its first record; the original one for a duplicate.
    pub base_offset: Offset,
    /// The broker's timestamp, on LogAppendTime topics; -1 otherwise.
    pub append_time_ms: i64,
    /// The partition's first offset.
    pub log_start: Offset,
}
