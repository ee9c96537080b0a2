//! The rules of Fetch: which offsets a consumer may read, and how the partitions share a response's byte limit.

pub mod committed;
pub mod replicas;
pub mod session;
pub mod sessions;
pub mod uncounted;

use crate::{Offset, Refusal};

/// A consumer's isolation level (T-510).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Isolation {
    /// Reads up to the high watermark.
    ReadUncommitted,
    /// Reads up to the last stable offset.
    ReadCommitted,
}

impl Isolation {
    pub fn of(level: i8) -> Result<Self, Refusal> {
        match level {
            0 => Ok(Self::ReadUncommitted),
            1 => Ok(Self::ReadCommitted),
            _ => Err(Refusal::InvalidRequest),
        }
    }

    /// Parses the value of a config.
    pub fn named(name: &str) -> Option<Self> {
        match name {
            "read_uncommitted" => Some(Self::ReadUncommitted),
            "read_committed" => Some(Self::ReadCommitted),
            _ => None,
        }
    }

    /// Returns the level of a consumer that asks for this one on a topic with that `isolation.level` (T-519).
    #[must_use]
    pub fn on_topic(self, topic: Self) -> Self {
        match topic {
            Self::ReadUncommitted => self,
            Self::ReadCommitted => Self::ReadCommitted,
        }
    }
}

/// A consistent snapshot of the offsets that bound a read (T-503).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadBounds {
    pub log_start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
}

impl ReadBounds {
    /// Returns the exclusive end of the readable offsets. It is never below the log start (T-541).
    pub fn limit(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable.min(self.high_watermark).max(self.log_start),
        }
    }
}

/// Compares the client's leader epoch with the current one. -1 skips the check (F-729).
pub fn check_leader_epoch(client_epoch: i32, current: i32) -> Result<(), Refusal> {
    match client_epoch {
        -1 => Ok(()),
        older if older < current => Err(Refusal::FencedLeaderEpoch),
        newer if newer > current => Err(Refusal::UnknownLeaderEpoch),
        _ => Ok(()),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchPosition {
    /// The next offset to read.
    pub offset: Offset,
    /// The partition's leader epoch as the client knows it, or -1.
    pub leader_epoch: i32,
    /// The leader epoch of the last record that the client fetched, or -1.
    pub last_epoch: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PositionCheck {
    Valid,
    /// The client's log has diverged, and it must truncate to `end`. That is the end of `epoch`, the partition's
    /// largest epoch that is not above the client's (F-731).
    Diverged {
        epoch: i32,
        end: Offset,
    },
}

/// Validates a fetch position (F-729 to F-732). `epoch_end` returns the largest epoch that is not above its argument,
/// with that epoch's end offset, like [`LeaderEpochs::end_of`](crate::log::LeaderEpochs::end_of).
pub fn check_position(
    position: &FetchPosition,
    bounds: &ReadBounds,
    current_epoch: i32,
    epoch_end: impl FnOnce(i32) -> (i32, Offset),
) -> Result<PositionCheck, Refusal> {
    check_leader_epoch(position.leader_epoch, current_epoch)?;
    if position.last_epoch > current_epoch || position.offset < bounds.log_start {
        return Err(Refusal::OffsetOutOfRange);
    }
    if position.last_epoch >= 0 {
        let (epoch, end) = epoch_end(position.last_epoch);
        if epoch < position.last_epoch || end < position.offset {
            return Ok(PositionCheck::Diverged { epoch, end });
        }
    }
    if position.offset > bounds.high_watermark {
        return Err(Refusal::OffsetOutOfRange);
    }
    Ok(PositionCheck::Valid)
}

/// The bytes that a Fetch response may still take (F-721 to F-725).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchBudget {
    left: usize,
    first: FirstBatch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FirstBatch {
    /// The response has no records yet, so the next batch is returned regardless of its size.
    Exempt,
    Served,
}

/// One partition's share of a [`FetchBudget`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadAllowance {
    pub max_bytes: usize,
    /// Whether the first batch is returned even if it exceeds `max_bytes` (F-723).
    pub at_least_one: bool,
}

impl FetchBudget {
    pub fn of(bytes: usize) -> Self {
        Self { left: bytes, first: FirstBatch::Exempt }
    }

    /// Returns the share of a partition that requests `partition_max` bytes, or `None` if it gets nothing.
    pub fn allowance(&self, partition_max: usize) -> Option<ReadAllowance> {
        let at_least_one = self.first == FirstBatch::Exempt;
        let max_bytes = partition_max.min(self.left);
        (at_least_one || max_bytes > 0).then_some(ReadAllowance { max_bytes, at_least_one })
    }

    pub fn consume(&mut self, bytes: usize) {
        if bytes > 0 {
            self.first = FirstBatch::Served;
            self.left = self.left.saturating_sub(bytes);
        }
    }
}

#[cfg(test)]
mod tests;
