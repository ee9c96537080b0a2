//! Recovery points, which limit the *unverified bytes*: the part of a log that recovery must scan after a crash.
//!
//! A recovery point costs a few flushes of small files. A partition therefore writes one only when its own unverified
//! bytes reach `recovery_point_bytes`, or when the total is too high and it has at least its share. The producer snapshot
//! is taken first and written in a later turn, when the log is on disk up to its offset. Otherwise it could include a
//! marker that recovery truncates. If the disk or the journal falls too far behind for that, the owner stops until it
//! has caught up.
//!
//! Appends that arrive together can exceed the limit. If the power fails while the journal stalls, the newest point can
//! be lost, and recovery scans from the one before. A wrong index or a lost snapshot also causes a longer scan.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use oncelog_engine::Offset;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::{PartitionOwner, PartitionTurn, RECOVERY_POINT_BYTES};
use crate::messages::{CoordinatorMessage, Outgoing, PartitionMessage};

/// The limit for all partitions together, as a multiple of `recovery_point_bytes`. This comes to 1 GiB.
const TOTAL_FACTOR: u64 = 16;
/// A partition's share is never less than `recovery_point_bytes` divided by this.
const MIN_SHARE_DIVISOR: u64 = 64;
/// At this multiple of the bytes at which a recovery point is due, a partition waits until its log is on disk.
const BLOCKING_FACTOR: u64 = 2;
/// In cluster mode, the unverified bytes of one partition fill at most this share of the cache, plus one turn's appends.
const CACHE_DIVISOR: u64 = 4;

/// In cluster mode, an idle partition with this many unverified bytes writes a recovery point. Every follower would
/// otherwise keep them in its cache, and download them at every start.
pub const IDLE_POINT_BYTES: u64 = 64 << 10;

/// Returns `recovery_point_bytes` for a broker in cluster mode. Opening a log reads its unverified bytes twice, and starts
/// over after a slow download. It gets further each time only if the cache keeps them.
pub fn recovery_point_bytes_within(cache_bytes: u64) -> u64 {
    RECOVERY_POINT_BYTES.min(cache_bytes / (CACHE_DIVISOR * BLOCKING_FACTOR))
}

/// The unverified bytes of all partitions, and the number of partitions that have any.
#[derive(Debug, Default)]
pub struct UnverifiedTotal {
    bytes: AtomicU64,
    holders: AtomicU64,
    /// A limit below that of [`TOTAL_FACTOR`].
    limit: Option<u64>,
}

/// The unverified bytes of one partition. Dropping it removes them from the total.
pub(super) struct UnverifiedBytes {
    total: Arc<UnverifiedTotal>,
    bytes: u64,
}

/// The messages that wait until the log is on disk up to an offset, oldest first.
pub(super) struct Postponed {
    until: Offset,
    messages: Vec<PartitionMessage>,
}

impl UnverifiedTotal {
    /// For a broker in cluster mode. A follower gives half of its cache to what opening the logs reads.
    pub fn within(cache_bytes: u64) -> Self {
        Self { limit: Some(cache_bytes / 2), ..Self::default() }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of unverified bytes at which a partition writes a recovery point.
    fn threshold(&self, partition_limit: u64) -> u64 {
        let total_limit = partition_limit.saturating_mul(TOTAL_FACTOR).min(self.limit.unwrap_or(u64::MAX));
        if self.bytes() < total_limit {
            return partition_limit;
        }
        let share = total_limit.checked_div(self.holders.load(Ordering::Relaxed)).unwrap_or(partition_limit);
        share.clamp(partition_limit.checked_div(MIN_SHARE_DIVISOR).unwrap_or(0), partition_limit)
    }
}

impl UnverifiedBytes {
    pub(super) fn none(total: &Arc<UnverifiedTotal>) -> Self {
        Self { total: Arc::clone(total), bytes: 0 }
    }

    pub(super) fn set(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        // The difference wraps if it is negative, but the total never does.
        self.total.bytes.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        let holders = u64::from(bytes > 0).wrapping_sub(u64::from(before > 0));
        self.total.holders.fetch_add(holders, Ordering::Relaxed);
    }
}

impl Drop for UnverifiedBytes {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl PartitionOwner {
    pub(super) fn is_point_due(&self) -> bool {
        self.next_point.is_some()
            || self.log.unverified_bytes() >= self.settings.unverified.threshold(self.settings.recovery_point_bytes)
    }

    pub(super) fn is_far_behind(&self) -> bool {
        self.log.unverified_bytes() / BLOCKING_FACTOR
            >= self.settings.unverified.threshold(self.settings.recovery_point_bytes)
    }

    /// A recovery point is otherwise taken before the next write. After a burst in one turn there may be none, so the
    /// partition is woken when the burst is on disk.
    pub(super) fn count_unverified(&mut self, turn: &mut PartitionTurn) {
        self.unverified.set(self.log.unverified_bytes());
        if self.is_far_behind() {
            turn.at_once.extend(self.wake_when_flushed());
        }
    }

    /// Hands the message back if the log is on disk already.
    fn wake_when_flushed(&self) -> Option<Outgoing> {
        let wake = Outgoing::Partition(self.part, PartitionMessage::Load);
        self.shared.flush_queue.wait(u64::try_from(self.log.next_offset()).unwrap_or(0), wake)
    }

    /// Returns the messages that this turn may handle. Appends with acks=1 do not wait for the disk, so nothing else
    /// limits the unverified bytes while the journal stalls. Every message after a postponed append is postponed too,
    /// because the order decides which transaction a batch belongs to. Their memory is that of their requests.
    pub(super) fn postpone_if_behind(&mut self, messages: Vec<PartitionMessage>) -> Vec<PartitionMessage> {
        if let Some(mut postponed) = self.postponed.take() {
            postponed.messages.extend(messages);
            if self.shared.synced_end() >= postponed.until {
                return postponed.messages;
            }
            self.postponed = Some(postponed);
            return Vec::new();
        }
        let is_append = |message: &PartitionMessage| matches!(message, PartitionMessage::Append(_));
        if !self.is_far_behind() || !messages.iter().any(is_append) || self.wake_when_flushed().is_some() {
            return messages;
        }
        self.postponed = Some(Postponed { until: self.log.next_offset(), messages });
        Vec::new()
    }

    /// Hands over the postponed messages, so that they are answered although the owner ends.
    pub(super) fn take_postponed(&mut self) -> Vec<PartitionMessage> {
        self.postponed.take().map_or_else(Vec::new, |postponed| postponed.messages)
    }

    pub(super) fn write_point_if_due(&mut self, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        let synced = self.shared.synced_end();
        let is_due = self.is_point_due();
        self.log.record_synced(synced);
        self.unverified.set(self.log.unverified_bytes());
        if !is_due {
            return Ok(());
        }
        if is_in(Bug::SnapshotNewerThanLog) {
            return self.write_recovery_point(&self.engine.snapshot(), synced, turn);
        }
        self.next_point.get_or_insert_with(|| (self.engine.log_end(), self.engine.snapshot()));
        match self.next_point.take_if(|(at, _)| *at <= synced) {
            Some((at, snapshot)) => self.write_recovery_point(&snapshot, at, turn),
            None => Ok(()),
        }
    }

    /// The turn must have appended nothing so far.
    pub(super) fn write_idle_point(&mut self, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        let end = self.engine.log_end();
        let least_bytes = IDLE_POINT_BYTES.min(self.settings.recovery_point_bytes / MIN_SHARE_DIVISOR).max(1);
        if self.log.unverified_bytes() < least_bytes || self.shared.synced_end() < end {
            return Ok(());
        }
        self.check_ends()?;
        self.write_recovery_point(&self.engine.snapshot(), end, turn)
    }

    /// A recovery point relies on the log's own files, not on the journal.
    pub(super) fn flush_for_point(&mut self) -> Result<(), StoreError> {
        self.log.record_synced(self.shared.synced_end());
        if self.settings.is_strict() { self.log.sync_active() } else { self.sync_written() }
    }

    /// Writes a recovery point with the producer state at offset `at`. It does not wait for the row to be stored.
    pub(super) fn write_recovery_point(
        &mut self,
        snapshot: &[u8],
        at: Offset,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        self.next_point = None;
        self.flush_for_point()?;
        let result = self.log.write_recovery_point(snapshot, at);
        self.unverified.set(self.log.unverified_bytes());
        match result {
            Ok(Some(point)) => {
                // A reload can begin at this point even before the row is stored.
                self.source.row.point = Some(point);
                self.source.row.log_start = self.engine.log_start();
                let message = CoordinatorMessage::RecoveryPoint(self.part, point, self.engine.log_start());
                turn.at_once.push(Outgoing::Coordinator(message));
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) if error.is_fatal() => Err(error),
            Err(error) => {
                self.warn("no recovery point: recovery after a crash will take longer", &error);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests;
