//! The JSON types of `/v1`, the API for operators and their tools.

use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use oncelog_engine::SortedMap;
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::history::{self, Cause, Entry, Fenced, Gap, Spans};

use super::query::Parameter;

pub(super) const DEFAULT_LIMIT: usize = 1_000;
pub const MAX_LIMIT: usize = 10_000;

/// The first items of a list, and the length of the whole list.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page<T> {
    pub total: usize,
    pub items: Vec<T>,
}

/// A transactional id, and its transaction.
#[derive(Debug, Serialize, Deserialize)]
pub struct Transaction {
    pub transactional_id: String,
    /// Kafka's name of the state (T-811).
    pub state: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The client that last used the id, or `null` if it is unknown.
    pub client: Option<Client>,
    /// The last time that another client took the id; `null` if none has.
    #[serde(default)]
    pub taken_over: Option<TakenOver>,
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
    pub offsets: Vec<SentOffset>,
    /// `null` unless the topic `__transactions` has it, and the caller may read that.
    #[serde(default)]
    pub entry: Option<PastTransaction>,
    /// A sentence for each part of the answer that is missing because a read has failed.
    #[serde(default)]
    pub problems: Vec<String>,
}

/// An entry of the topic `__transactions`, as far as the caller may see it.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastTransaction {
    /// Its offset in that topic.
    pub number: i64,
    #[serde(flatten)]
    pub entry: Entry,
    /// Where records that it read or wrote are deleted.
    pub gone: Vec<GoneRecords>,
    /// False if the entry is cut, or has groups or topics that the caller may not see.
    pub is_complete: bool,
    /// Only in a search by input: why it may not have read the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Doubt {
    /// The record is aborted or a marker, so a `read_committed` consumer has passed it.
    Hidden,
    /// The record was deleted before the decision.
    Expired,
    UnknownStart,
    Cut,
}

/// The record of a fenced producer in the topic `__transactions`.
#[derive(Debug, Serialize, Deserialize)]
pub struct NumberedFencing {
    pub number: i64,
    #[serde(flatten)]
    pub fencing: Fenced,
}

/// Offsets of a group that have moved without being read, as far as the caller may see them.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastMove {
    pub number: i64,
    /// That of its record in the topic, or `transaction`.
    pub cause: String,
    pub group: String,
    pub at_unix_ms: i64,
    pub by: Option<history::Client>,
    /// From the previous offset to the new one. `null` means that the group has no offset.
    pub offsets: Spans,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GoneRecords {
    pub topic: String,
    pub partition: i32,
    /// The log start, or `null` if the topic was deleted.
    pub below_offset: Option<i64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HistoryPage {
    pub items: Vec<PastTransaction>,
    /// These two have lists of their own, because programs expect only transactions in `items`.
    #[serde(default)]
    pub fencings: Vec<NumberedFencing>,
    #[serde(default)]
    pub moves: Vec<PastMove>,
    pub scanned: HistoryScan,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HistorySummary {
    pub clients: Vec<ClientSummary>,
    pub scanned: HistoryScan,
}

/// How far one request has looked.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HistoryScan {
    pub state: HistoryState,
    pub entries: u64,
    /// How many entries are left to look at.
    pub left: i64,
    /// The parameter `from` that continues the search, or `null` if it is finished.
    pub next: Option<String>,
    /// The time of the last entry that it has looked at.
    pub reached_unix_ms: Option<i64>,
    /// The time of the history's first entry.
    pub oldest_unix_ms: Option<i64>,
    /// Its number. Above 0, earlier entries have left the history.
    #[serde(default)]
    pub oldest_number: i64,
    /// The number of the next entry.
    #[serde(default)]
    pub end_number: i64,
    pub gaps: Vec<HistoryGap>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HistoryState {
    #[default]
    Current,
    /// The latest entries cannot be written to the topic now.
    Behind,
    Off,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryGap {
    pub number: i64,
    pub at_unix_ms: Option<i64>,
    pub gap: Gap,
}

/// The past transactions of one client id.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClientSummary {
    pub client: Option<String>,
    pub commits: u64,
    pub aborts: SortedMap<Cause, u64>,
    pub median_ms: u64,
    pub p99_ms: u64,
    /// How many had each duration, which is rounded down to two digits.
    pub durations_ms: SortedMap<u64, u64>,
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
pub struct SentOffset {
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
    pub state: LostState,
    pub started_unix_ms: i64,
    pub aborted_unix_ms: i64,
    /// When the late commit arrived.
    pub commit_unix_ms: Option<i64>,
    pub replayed_unix_ms: Option<i64>,
    /// Whether it carried a group's offsets, in which case its application reads its input again.
    pub has_offsets: bool,
    /// Those that still exist, as far as the caller may describe them.
    pub partitions: Vec<LostPartition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LostState {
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
pub struct LostPartition {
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
pub struct Client {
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
pub struct TakenOver {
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
    pub holder: Option<Holder>,
}

/// The transaction that blocks a partition's consumers.
#[derive(Debug, Serialize, Deserialize)]
pub struct Holder {
    /// Set if the caller may not describe the transactional id. All fields from the coordinator are then omitted.
    /// Without Read on the topic, the producer id and epoch are -1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden: bool,
    /// `null` for a hanging transaction, which the coordinator does not know (KIP-664).
    pub transactional_id: Option<String>,
    pub state: Option<String>,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub client: Option<Client>,
    /// The start of the transaction. For a hanging one, this is the time of its first batch in the partition, or of the
    /// startup that found it.
    pub started_unix_ms: i64,
    pub age_ms: i64,
    pub timeout_ms: Option<i32>,
    pub time_left_ms: Option<i64>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ListenerView {
    pub name: String,
    pub bind: String,
    pub advertised: String,
}

/// A filter for the list of transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    /// An empty list matches all states.
    pub states: Vec<KafkaTxnState>,
    /// The prefix of the transactional id.
    pub prefix: String,
    pub open_longer_than_ms: Option<i64>,
    pub limit: usize,
}

/// An operator's action on a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Aborts the open transaction and fences its producer.
    Abort,
    /// Fences the producer, whether or not a transaction is open.
    Fence,
}

/// The sender of a change, for the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The authenticated principal, or else the name that the request gives.
    pub operator: String,
    pub address: String,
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
    pub transaction: Transaction,
}

/// The reason why an operator's request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpsError {
    /// The transactional id does not exist.
    Unknown,
    /// The caller lacks the right.
    Forbidden(String),
    /// The current state does not allow the request.
    Conflict(String),
    /// The request may succeed later.
    Unavailable(String),
}

pub(crate) const SHUTTING_DOWN: &str = "the broker is about to stop";

/// The body of an error response.
#[derive(Debug, Serialize, Deserialize)]
pub struct Problem {
    pub error: String,
}

impl<T> Page<T> {
    pub(super) fn whole(items: Vec<T>) -> Self {
        Self { total: items.len(), items }
    }
}

impl Action {
    /// Returns the action's path segment.
    pub fn name(self) -> &'static str {
        match self {
            Self::Abort => "abort",
            Self::Fence => "fence",
        }
    }
}

impl ActionReport {
    pub(super) fn status(&self) -> StatusCode {
        if self.done { StatusCode::OK } else { StatusCode::ACCEPTED }
    }
}

impl Filter {
    pub(super) fn of(parameters: &[Parameter<'_>]) -> Result<Self, String> {
        let mut filter =
            Self { states: Vec::new(), prefix: String::new(), open_longer_than_ms: None, limit: DEFAULT_LIMIT };
        for parameter in parameters {
            let name = parameter.name;
            let value = parameter.value()?;
            let number = || value.parse::<i64>().map_err(|_| format!("{name}={value} is not a number"));
            match name {
                "state" => filter.states.push(state(&value)?),
                "prefix" => filter.prefix = value,
                "open_longer_than_ms" => filter.open_longer_than_ms = Some(number()?),
                "limit" => filter.limit = usize::try_from(number()?).unwrap_or(0).min(MAX_LIMIT),
                _ => return Err(format!("{name} is not a filter: use state, prefix, open_longer_than_ms or limit")),
            }
        }
        Ok(filter)
    }
}

fn state(written: &str) -> Result<KafkaTxnState, String> {
    KafkaTxnState::parse(written).ok_or_else(|| {
        let [names, words] =
            [KafkaTxnState::name, KafkaTxnState::word].map(|spell| KafkaTxnState::ALL.map(spell).join(", "));
        format!("{written} is not a state: the states are {names}, or in other words {words}")
    })
}
