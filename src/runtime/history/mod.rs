//! The history's writer moves the waiting records from the coordinator to the topic `__transactions` (T-631).
//!
//! A record stays with the coordinator until it is on disk in the topic. After a crash in between, the key of the topic's last
//! record tells which ones to pass over, so the coordinator lets nothing delete that record meanwhile. The requests go through a [`HistoryCalls`], so the simulator runs this same code.

pub mod task;

use std::sync::Arc;

use oncelog_engine::history::UnwrittenHistoryRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{PartitionId, Refusal};

use crate::broker::expect_reply;
use crate::messages::{Command, HistoryBatch, HistoryCommand, Reply};

/// What the history's writer needs of a broker.
#[expect(async_fn_in_trait, reason = "the simulator's futures are not Send")]
pub trait HistoryCalls {
    async fn request(&self, command: Command) -> Result<Reply, Refusal>;

    async fn create_topic(&self) -> Result<(), Refusal>;

    /// Lets more records gather, so that they share a batch and a flush.
    async fn gather(&self);

    /// Returns the key and the timestamp of the partition's last record, if it has one.
    async fn last_key(&self, part: PartitionId) -> Result<Option<(Vec<u8>, i64)>, Refusal>;

    /// Returns when the records are on disk. After an error, they are not stored or the broker is stopping.
    async fn append(&self, part: PartitionId, records: Vec<Arc<UnwrittenHistoryRow>>) -> Result<(), Refusal>;
}

pub struct HistoryWriter<C> {
    calls: C,
    /// The records below this order are in the topic. It is `None` until the topic has been read.
    written_end: Option<u64>,
}

impl<C: HistoryCalls> HistoryWriter<C> {
    pub fn new(calls: C) -> Self {
        Self { calls, written_end: None }
    }

    /// Waits until records wait, and writes them.
    pub async fn pass(&mut self) -> Result<(), Refusal> {
        let written = self.write().await;
        if written.is_err() {
            self.calls.request(Command::History(HistoryCommand::Failed)).await?;
        }
        written
    }

    async fn write(&mut self) -> Result<(), Refusal> {
        let written_end = self.written_end;
        let awaited = self.calls.request(Command::History(HistoryCommand::Await { written_end })).await?;
        let Some(part) = expect_reply!(Reply::HistoryPartition, awaited)? else {
            return self.calls.create_topic().await;
        };
        let Some(mut from) = written_end else {
            self.written_end = Some(self.resume(part).await?);
            return Ok(());
        };
        self.calls.gather().await;
        loop {
            let HistoryBatch { part: Some(part), records, has_more } = self.take(from).await? else { return Ok(()) };
            let Some(last) = records.last().map(|record| record.order) else { return Ok(()) };
            self.calls.append(part, records).await?;
            from = last + 1;
            self.written_end = Some(from);
            if !has_more {
                return Ok(());
            }
        }
    }

    /// Returns the order after the last record that an earlier run has written and not removed.
    async fn resume(&self, part: PartitionId) -> Result<u64, Refusal> {
        let Some((last_key, wall_ms)) = self.calls.last_key(part).await?.filter(|_| !is_in(Bug::EntriesWrittenAgain))
        else {
            return Ok(0);
        };
        let resumed = self.calls.request(Command::History(HistoryCommand::Resume { last_key, wall_ms })).await?;
        expect_reply!(Reply::HistoryOrder, resumed)
    }

    async fn take(&self, written_end: u64) -> Result<HistoryBatch, Refusal> {
        let taken = self.calls.request(Command::History(HistoryCommand::Take { written_end })).await?;
        expect_reply!(Reply::HistoryRecords, taken)
    }
}
