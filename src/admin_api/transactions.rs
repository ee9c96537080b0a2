//! Transactions that are open, lost or asked for as a whole, and an operator's actions on them.

use serde::{Deserialize, Serialize};

use oncelog_engine::access::{Operation, Permissions, ResourceType};

use crate::PastTransaction;

/// A transactional id, and its transaction.
#[derive(Debug, Serialize, Deserialize)]
pub struct TxnView {
    pub transactional_id: String,
    /// Kafka's name of the state (T-811).
    pub state: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The client that last used the id, or `null` if it is unknown.
    pub client: Option<TxnClientView>,
    /// The last time that another client took the id; `null` if none has.
    #[serde(default)]
    pub taken_over: Option<IdTakeoverView>,
    /// `null` if the broker remembers no abort of this id. A restart forgets them.
    #[serde(default)]
    pub last_abort: Option<PastAbort>,
    /// The start of the transaction, or `null` if none was started.
    pub started_unix_ms: Option<i64>,
    /// How long the transaction has been open, or `null` if it is not open.
    pub age_ms: Option<i64>,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// The time until the broker aborts the transaction, or `null` if it is not open. A restart resets the timeout.
    pub time_left_ms: Option<i64>,
    /// All partitions while the transaction is open, and afterwards those whose marker is pending.
    pub partitions: Vec<TopicPartition>,
    /// The groups with offsets in the transaction.
    pub groups: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: String,
    pub partition: i32,
}

/// Everything that one transaction has written, as far as the caller may describe it.
#[derive(Debug, Serialize, Deserialize)]
pub struct WholeTransaction {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// `committed` or `aborted` once all its markers are written, and until then `open`.
    pub state: String,
    /// The outcome of an `open` transaction that is decided, and only waits for its markers.
    #[serde(default)]
    pub decided: Option<String>,
    pub began_unix_ms: i64,
    /// False if it began before the broker started, had more partitions or offsets than a timeline or an entry keeps, or has
    /// some that are deleted or that the caller may not read.
    pub is_complete: bool,
    pub partitions: Vec<WrittenPartition>,
    /// They are the groups' offsets only if the transaction is committed.
    pub offsets: Vec<TxnOffsetView>,
    /// `null` unless the topic `__transactions` has it, and the caller may read that.
    #[serde(default)]
    pub entry: Option<PastTransaction>,
    /// A sentence for each part of the answer that is missing because a read has failed.
    #[serde(default)]
    pub problems: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct WrittenPartition {
    pub topic: String,
    pub partition: i32,
    /// `null` if only the logs can tell, and they do not.
    pub records: Option<i64>,
    pub first_offset: i64,
    pub last_offset: i64,
    /// The first and last offset of each run of its records, or `null` if finding them would take too long or they are deleted.
    pub ranges: Option<Vec<[i64; 2]>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct TxnOffsetView {
    pub group_id: String,
    #[serde(flatten)]
    pub location: TopicPartition,
    pub offset: i64,
}

/// A transaction that the broker has aborted without its producer.
#[derive(Debug, Serialize, Deserialize)]
pub struct LostCommit {
    pub number: u64,
    pub transactional_id: String,
    pub state: LostCommitState,
    pub started_unix_ms: i64,
    pub aborted_unix_ms: i64,
    /// When the late commit arrived.
    pub commit_unix_ms: Option<i64>,
    pub replayed_unix_ms: Option<i64>,
    /// Whether it carried a group's offsets, in which case its application reads its input again.
    pub has_offsets: bool,
    /// Those that still exist, as far as the caller may describe them.
    pub partitions: Vec<LostCommitPartition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostCommitState {
    /// A restore has aborted it.
    Restored,
    /// No commit has arrived since its timeout.
    TimedOut,
    /// No commit has arrived since an operator's abort.
    Aborted,
    Lost,
    Replayed,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct LostCommitPartition {
    #[serde(flatten)]
    pub location: TopicPartition,
    /// These two are `null` if the partition was damaged at the abort.
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
    /// These two are `null` in a list, which reads no records.
    pub records: Option<u64>,
    pub bytes: Option<u64>,
}

/// The client that last used a transactional id.
#[derive(Debug, Serialize, Deserialize)]
pub struct TxnClientView {
    pub client_id: Option<String>,
    pub address: String,
    /// When the client last initialized the id, or added a partition or a group to its transaction.
    pub last_joined_unix_ms: i64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct PastAbort {
    pub cause: AbortCause,
    /// How long the transaction had been open.
    pub open_ms: i64,
    pub ago_ms: i64,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AbortCause {
    Client,
    Fenced,
    Timeout,
    Admin,
}

/// The takeover of a transactional id. The `from_` fields describe the previous client.
#[derive(Debug, Serialize, Deserialize)]
pub struct IdTakeoverView {
    pub from_client_id: Option<String>,
    pub from_address: String,
    pub at_unix_ms: i64,
}

/// A partition whose `read_committed` consumers are blocked by an open transaction.
#[derive(Debug, Serialize, Deserialize)]
pub struct BlockedPartition {
    #[serde(flatten)]
    pub location: TopicPartition,
    pub last_stable_offset: i64,
    /// The high watermark.
    pub watermark: i64,
    /// The same value, under the name that the console's routes use.
    #[serde(default)]
    pub high_watermark: i64,
    /// The number of offsets from the last stable offset to the high watermark.
    pub held_records: i64,
    /// The age of the blocking transaction.
    pub held_ms: i64,
    /// `null` if the blocking transaction has just ended.
    pub holder: Option<BlockingTxn>,
}

/// The transaction that blocks a partition's consumers.
#[derive(Debug, Serialize, Deserialize)]
pub struct BlockingTxn {
    /// Set if the caller may not describe the transactional id. All fields from the coordinator are then omitted.
    /// Without Read on the topic, the producer id and epoch are -1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
    /// `null` for a hanging transaction, which the coordinator does not know (KIP-664).
    pub transactional_id: Option<String>,
    pub state: Option<String>,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub client: Option<TxnClientView>,
    /// The start of the transaction. For a hanging one, this is the time of its first batch in the partition, or of the
    /// startup that found it.
    pub started_unix_ms: i64,
    pub age_ms: i64,
    pub timeout_ms: Option<i32>,
    pub time_left_ms: Option<i64>,
}

/// An operator's action on a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TxnAction {
    /// Aborts the open transaction and fences its producer.
    Abort,
    /// Fences the producer, whether or not a transaction is open.
    Fence,
}

/// The result of an action on a transactional id.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON response")]
pub struct ActionReport {
    pub action: String,
    /// Whether the id's producer was fenced. It is false if the producer itself aborted the transaction.
    pub fenced: bool,
    /// False if the outcome is decided but markers are still pending.
    pub done: bool,
    /// The state after the action.
    pub transaction: TxnView,
}

impl BlockingTxn {
    /// Keeps only the fields that DescribeTransactions (T-917), or else DescribeProducers (T-916), would reveal.
    pub fn redacted(self, permissions: &Permissions, topic: &str) -> Self {
        let reads = permissions.allows(Operation::Read, ResourceType::Topic, topic);
        let describes = |id| permissions.allows(Operation::Describe, ResourceType::TransactionalId, id);
        if self.transactional_id.as_deref().map_or(reads, describes) {
            return self;
        }
        let (producer_id, producer_epoch) = if reads { (self.producer_id, self.producer_epoch) } else { (-1, -1) };
        Self {
            hidden: true,
            transactional_id: None,
            state: None,
            producer_id,
            producer_epoch,
            client: None,
            started_unix_ms: self.started_unix_ms,
            age_ms: self.age_ms,
            timeout_ms: None,
            time_left_ms: None,
        }
    }
}

impl TxnAction {
    /// Returns the action's path segment.
    pub fn name(self) -> &'static str {
        match self {
            Self::Abort => "abort",
            Self::Fence => "fence",
        }
    }
}
