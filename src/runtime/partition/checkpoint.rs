//! What a start after an unclean end would have to verify, and the recovery points that keep it small.
//!
//! A point costs a few flushes of small files, so it is made when a partition owes much; or when all partitions
//! together do, by those that owe their share. The producers' snapshot is taken first, and written in a later turn when the
//! log is on disk up to there: it must not know of a marker that a start could cut.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{PartitionOwner, PartitionTurn};
use crate::engine::Offset;
use crate::known_bugs::{Bug, is_in};
use crate::runtime::messages::{CoordinatorMessage, Outgoing};
use crate::store::StoreError;

/// All partitions together are to owe no more than this many times what one may: 1 GiB (storage rule 2.2).
const TOTAL_FACTOR: u64 = 16;
/// However many there are, none makes a point for less than this part of what one may owe.
const MIN_SHARE_DIVISOR: u64 = 64;
/// A partition whose flushes fall behind waits for the disk when it owes so many times what is due.
const BLOCKING_FACTOR: u64 = 2;

/// What all partitions owe.
#[derive(Debug, Default)]
pub struct UnverifiedTotal {
    bytes: AtomicU64,
    holders: AtomicU64,
}

/// What one of them owes. It no longer counts when this is dropped.
pub(super) struct UnverifiedBytes {
    all: Arc<UnverifiedTotal>,
    bytes: u64,
}

impl UnverifiedTotal {
    /// Bytes that a start would have to verify now.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// From how many bytes on a partition makes a point, when one alone may owe `one_may`.
    fn threshold(&self, one_may: u64) -> u64 {
        let all_may = one_may.saturating_mul(TOTAL_FACTOR);
        if self.bytes() < all_may {
            return one_may;
        }
        let share = all_may.checked_div(self.holders.load(Ordering::Relaxed)).unwrap_or(one_may);
        share.clamp(one_may.checked_div(MIN_SHARE_DIVISOR).unwrap_or(0), one_may)
    }
}

impl UnverifiedBytes {
    pub(super) fn none(all: &Arc<UnverifiedTotal>) -> Self {
        Self { all: Arc::clone(all), bytes: 0 }
    }

    pub(super) fn set(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        // Wraps when it falls; the sum over all partitions never does.
        self.all.bytes.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        let holders = u64::from(bytes > 0).wrapping_sub(u64::from(before > 0));
        self.all.holders.fetch_add(holders, Ordering::Relaxed);
    }
}

impl Drop for UnverifiedBytes {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl PartitionOwner {
    pub(super) fn is_checkpoint_due(&self) -> bool {
        self.next_point.is_some()
            || self.log.unverified_bytes() >= self.settings.unverified.threshold(self.settings.checkpoint_bytes)
    }

    pub(super) fn checkpoint_if_due(&mut self, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        let (synced, is_due) = (self.shared.synced_end(), self.is_checkpoint_due());
        self.log.record_synced(synced);
        self.unverified.set(self.log.unverified_bytes());
        if !is_due {
            return Ok(());
        }
        if is_in(Bug::SnapshotNewerThanLog) {
            return self.checkpoint(&self.engine.snapshot(), synced, turn);
        }
        self.next_point.get_or_insert_with(|| (self.engine.log_end(), self.engine.snapshot()));
        match self.next_point.take_if(|(at, _)| *at <= synced) {
            Some((at, snapshot)) => self.checkpoint(&snapshot, at, turn),
            None if self.log.unverified_bytes() / BLOCKING_FACTOR >= self.settings.checkpoint_bytes => {
                self.log.sync_active()
            }
            None => Ok(()),
        }
    }

    /// A recovery point relies on the log's own files, not on the journal.
    pub(super) fn flush_for_point(&mut self) -> Result<(), StoreError> {
        self.log.record_synced(self.shared.synced_end());
        if self.settings.is_strict() { self.log.sync_active() } else { self.sync_written() }
    }

    /// Writes a recovery point with the producers as they were at offset `at`. Nobody waits for its row.
    pub(super) fn checkpoint(
        &mut self,
        snapshot: &[u8],
        at: Offset,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        self.next_point = None;
        self.flush_for_point()?;
        let result = self.log.checkpoint(snapshot, at);
        self.unverified.set(self.log.unverified_bytes());
        match result {
            Ok(Some(point)) => {
                // A reload need not begin earlier, whenever the row is stored.
                self.source.row.point = Some(point);
                self.source.row.log_start = self.engine.log_start();
                let message = CoordinatorMessage::Checkpoint(self.part, point, self.engine.log_start());
                turn.at_once.push(Outgoing::Coordinator(message));
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error @ StoreError::Broken(_)) => Err(error),
            Err(error) => {
                self.warn("no recovery point: recovery after a crash will take longer", &error);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests;
