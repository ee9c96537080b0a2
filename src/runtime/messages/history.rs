//! The requests of the history's writer, and of those who wait for it.

use std::sync::Arc;

use oncelog_engine::PartitionId;
use oncelog_engine::history::WaitingRow;

/// With `written_end`, the writer reports that the records below that order are on disk in the topic.
#[derive(Debug, Clone)]
pub enum HistoryCommand {
    /// The reply comes when later records wait, and has the topic's partition if there is one.
    Await { written_end: u64 },
    /// Asks for the order after the waiting record with this key, or 0 if none has it.
    Resume { last_key: Vec<u8> },
    /// The reply comes when the decisions of its records are on disk.
    Take { written_end: u64 },
    /// Asks for the orders of the records that are not written yet.
    Backlog,
}

/// As many waiting records as fit into one batch.
#[derive(Debug)]
pub struct TakenRecords {
    /// The records belong to this partition, and not to one that replaces it after a reset.
    pub part: Option<PartitionId>,
    pub records: Vec<Arc<WaitingRow>>,
    pub has_more: bool,
}
