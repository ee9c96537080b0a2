//! What the history says of the owners of a transactional id (T-637). A timeout is told by the entry of its abort.

use serde::{Deserialize, Serialize};

use super::HistoryClient;
use crate::Epoch;

/// The record of a producer that has lost its transactional id to another client or to an operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent fields of the JSON")]
pub struct FencingRecord {
    pub fenced: FenceCause,
    pub id: String,
    pub at_unix_ms: i64,
    /// The producer id and the epoch that are fenced.
    pub producer: (i64, Epoch),
    /// Those that the transactional id has now.
    pub new_producer: (i64, Epoch),
    /// The client that had the id, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old: Option<HistoryClient>,
    /// The client that has the id now, or the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<HistoryClient>,
    /// Whether the old client still had the id and was connected, as when two replicas share an id.
    pub connected: bool,
    /// Whether a transaction was open. The entry of its abort comes just before this record.
    pub aborted: bool,
    /// Further takeovers of the id have no record until this time, because there were too many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlisted_until_unix_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FenceCause {
    Takeover,
    Admin,
}
