//! The commands to the coordinator from the task that writes the topic `__transactions`, and from the readers of that
//! topic.
//!
//! The coordinator keeps each record as a [`UnwrittenHistoryRow`] until the record is written, and numbers these rows by their
//! `order`.

use std::sync::Arc;

use oncelog_engine::PartitionId;
use oncelog_engine::history::UnwrittenHistoryRow;

/// With `written_end`, the writer reports that all rows with a lower `order` are on disk in the topic.
#[derive(Debug, Clone)]
pub enum HistoryCommand {
    /// Waits until there is a row to write. The reply has the topic's partition, if the topic exists. The writer does not
    /// know its end before it has resumed.
    Await { written_end: Option<u64> },
    /// Asks where to resume after a restart. The reply is the `order` after the row with this record key and time, or
    /// 0 if there is none. The key alone can repeat, if the history was off between two starts within one second.
    Resume { last_key: Vec<u8>, wall_ms: i64 },
    /// Asks for the next rows to write. The reply comes when the decisions that those rows describe are on disk.
    Take { written_end: u64 },
    /// Asks for the range of `order` numbers of the rows that are not written to the topic yet.
    Backlog,
    /// Reports that the topic cannot be written now.
    Failed,
}

/// As many waiting records as fit into one batch.
#[derive(Debug)]
pub struct HistoryBatch {
    /// The records belong to this partition, and not to one that replaces it after a reset.
    pub part: Option<PartitionId>,
    pub records: Vec<Arc<UnwrittenHistoryRow>>,
    pub has_more: bool,
}
