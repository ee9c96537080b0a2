//! The results of a search in the history of transactions.

use serde::{Deserialize, Serialize};

use oncelog_engine::SortedMap;
use oncelog_engine::history::{self, FencingRecord, GapReason, HistoryEntry, RecordedAbortCause, TopicSpans};

/// An entry of the topic `__transactions`, as far as the caller may see it.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastTransaction {
    /// Its offset in that topic.
    pub number: i64,
    #[serde(flatten)]
    pub entry: HistoryEntry,
    /// Where records that it read or wrote are deleted.
    pub gone: Vec<GoneRecords>,
    /// False if the entry is cut, or has groups or topics that the caller may not see.
    pub is_complete: bool,
    /// Only in a search by input: why it may not have read the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<InputDoubt>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InputDoubt {
    /// The record is aborted or a marker, so a `read_committed` consumer has passed it.
    Hidden,
    /// The record was deleted before the decision.
    Expired,
    UnknownStart,
    Cut,
}

/// The record of a fenced producer in the topic `__transactions`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryFencing {
    pub number: i64,
    #[serde(flatten)]
    pub fencing: FencingRecord,
}

/// Offsets of a group that have moved without being read, as far as the caller may see them.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastOffsetMove {
    pub number: i64,
    /// That of its record in the topic, or `transaction`.
    pub cause: String,
    pub group: String,
    pub at_unix_ms: i64,
    pub by: Option<history::HistoryClient>,
    /// From the previous offset to the new one. `null` means that the group has no offset.
    pub offsets: TopicSpans,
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
    pub fencings: Vec<HistoryFencing>,
    #[serde(default)]
    pub moves: Vec<PastOffsetMove>,
    pub scanned: HistoryScan,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct HistorySummary {
    pub clients: Vec<ClientTxnStats>,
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
    pub gap: GapReason,
}

/// The past transactions of one client id.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClientTxnStats {
    pub client: Option<String>,
    pub commits: u64,
    pub aborts: SortedMap<RecordedAbortCause, u64>,
    pub median_ms: u64,
    pub p99_ms: u64,
    /// How many had each duration, which is rounded down to two digits.
    pub durations_ms: SortedMap<u64, u64>,
}
