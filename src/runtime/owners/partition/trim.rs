//! Moves the log start and deletes the segments below it, for retention and DeleteRecords.
//!
//! The order ensures that a crash between two steps loses nothing and does not look like damage:
//!
//! 1. A producer snapshot at or above the new start is flushed, because producers outlive their records (T-542).
//! 2. The coordinator stores the new start in `meta.db` and flushes it.
//! 3. The start is published, and the segments leave the log.
//! 4. Their files are removed. If a crash brings one back, it is removed when the log is next opened.
//!
//! Messages connect the steps, so appends do not wait for the whole sequence.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::{Now, Offset, Refusal, ReplyTo};
use oncelog_store::StoreError;
use oncelog_store::log::{DroppedSegments, RecoveryPoint, UndeletedFiles};

use super::turn::{DeferredSend, TurnBuffer};
use super::{PartitionOwner, PartitionTurn};
use crate::messages::{CoordinatorMessage, LogTrim, MoveLogStart, Outgoing, PartitionMessage, Reply};

/// The number of segments unlinked in one turn. Removing a large file is slow and delays the mailbox.
const UNLINKED_AT_ONCE: usize = 4;

impl PartitionOwner {
    /// Begins to move the log start past the expired segments, and to delete those that are below it already.
    pub(super) fn retain(&mut self, now: Now, buffer: &mut TurnBuffer) -> Result<(), StoreError> {
        if self.moving.is_none() {
            self.expiry = None;
        }
        // Deleted records go only with their whole segment, which further appends would keep alive.
        if self.log.active_base() < self.engine.log_start() {
            self.roll_soon(now, buffer)?;
        }
        let log_start = match self.expired(now, buffer) {
            Ok(Some(log_start)) => log_start,
            Ok(None) => self.engine.log_start(),
            Err(error) if error.is_fatal() => return Err(error),
            Err(error) => {
                self.warn("retention cannot find the expired segments and will retry", &error);
                return Ok(());
            }
        };
        let log_start = log_start.max(self.engine.log_start());
        // Skip a move that is already under way, so that frequent sweeps cannot fill the mailbox.
        if self.moving.is_none_or(|moving| moving < log_start) {
            self.move_log_start(log_start, None, buffer)?;
        }
        Ok(())
    }

    /// Returns the new log start. If everything has expired, it rolls the active segment, unless this turn appends to
    /// it.
    fn expired(&mut self, now: Now, buffer: &TurnBuffer) -> Result<Option<Offset>, StoreError> {
        let Some(retention) = &self.source.retention else { return Ok(None) };
        let expired = self.log.expired(retention, self.stable_end(), now.wall_ms)?;
        if expired.is_some() {
            let by_size =
                self.log.expired(&RetentionLimits { age_ms: None, ..*retention }, self.stable_end(), now.wall_ms)?;
            self.expiry = Some(if by_size >= expired { "retention.bytes" } else { "retention.ms" });
        }
        let Some(end) = expired.filter(|end| *end == self.log.next_offset()) else {
            return Ok(expired);
        };
        let active = self.log.active_base();
        if buffer.batches.is_empty() {
            match self.log.roll(now.wall_ms) {
                Ok(()) => return Ok(Some(end)),
                Err(error @ (StoreError::Full(_) | StoreError::Busy(_))) => self.warn("no new segment", &error),
                Err(
                    error @ (StoreError::Damaged(_)
                    | StoreError::Broken(_)
                    | StoreError::Deposed(_)
                    | StoreError::NewerFormat(_)),
                ) => return Err(error),
            }
        }
        Ok(Some(active).filter(|active| self.log.drops_below(*active)))
    }

    /// Returns the offset below which all transactions are complete (T-543). It uses the published last stable offset,
    /// because a marker counts only once it is on disk.
    pub(super) fn stable_end(&self) -> Offset {
        let published = self.shared.published().last_stable;
        self.engine.first_unstable().map_or(published, |first| first.min(published))
    }

    /// Handles DeleteRecords, which may cut into an open transaction (T-540) but not pass the high watermark.
    pub(super) fn delete_records(
        &mut self,
        offset: Offset,
        to: ReplyTo,
        buffer: &mut TurnBuffer,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        let high_watermark = self.shared.published().high_watermark;
        let log_start = if offset == -1 { high_watermark } else { offset };
        if log_start < 0 || log_start > high_watermark {
            turn.at_once.push(Outgoing::Reply(to, Reply::Refused(Refusal::OffsetOutOfRange)));
        } else if log_start <= self.engine.log_start() {
            turn.at_once.push(Outgoing::Reply(to, Reply::LogStart(self.engine.log_start())));
        } else if is_in(Bug::LogStartToldEarly) {
            turn.at_once.push(Outgoing::Reply(to, Reply::LogStart(log_start)));
            self.move_log_start(log_start, None, buffer)?;
        } else {
            self.move_log_start(log_start, Some(to), buffer)?;
        }
        Ok(())
    }

    /// Requests the new log start, with a snapshot of the current producer state if segments will be deleted. The
    /// request waits until this turn's data is on disk, and is dropped if the write fails. Readers may see more than is
    /// on disk, and a log that ended below its stored start after a crash would refuse all writes.
    fn move_log_start(
        &mut self,
        log_start: Offset,
        to: Option<ReplyTo>,
        buffer: &mut TurnBuffer,
    ) -> Result<(), StoreError> {
        let drops = self.log.drops_below(log_start);
        if !drops && log_start <= self.engine.log_start() {
            return Ok(());
        }
        self.moving = self.moving.max(Some(log_start));
        let outgoing = if drops {
            let trim = LogTrim { log_start, snapshot: self.engine.snapshot(), at: self.engine.log_end(), to };
            Outgoing::Partition(self.part, PartitionMessage::Trim(Box::new(trim)))
        } else {
            // With relaxed durability the flush queue runs ahead of the disk. This turn's batches are above the start.
            if !self.settings.is_strict() {
                self.sync_written()?;
            }
            Outgoing::Coordinator(CoordinatorMessage::MoveLogStart(MoveLogStart {
                part: self.part,
                log_start,
                point: None,
                to,
            }))
        };
        buffer.deferred.push(DeferredSend::until_synced(outgoing));
        let refused = Reply::Refused(Refusal::KafkaStorageError);
        buffer.on_failure.extend(to.map(|to| (to, refused)));
        Ok(())
    }

    /// Has a recovery point at the current log end stored and flushed, without moving the log start.
    pub(super) fn store_point(&self, buffer: &mut TurnBuffer) {
        let log_start = self.engine.log_start();
        let at = self.engine.log_end();
        let trim = Box::new(LogTrim { log_start, snapshot: self.engine.snapshot(), at, to: None });
        buffer.deferred.push(DeferredSend::until_synced(Outgoing::Partition(self.part, PartitionMessage::Trim(trim))));
    }

    /// Writes the snapshot, and asks for the new start to be stored.
    pub(super) fn trim(&mut self, trim: LogTrim, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        let LogTrim { log_start, snapshot, at, to } = trim;
        // An older snapshot must not become the recovery point after this one.
        self.next_point = None;
        self.flush_for_point()?;
        let frees_space = self.log.drops_below(log_start);
        let point = match self.log.write_recovery_point(&snapshot, at) {
            Err(StoreError::Full(_)) if frees_space && self.settings.space.spend_reserve()? => {
                self.log.write_recovery_point(&snapshot, at)
            }
            made => made,
        };
        let point = match point {
            Ok(point) => point,
            Err(error) if error.is_fatal() => return Err(error),
            Err(error) => {
                self.warn("nothing removed: no snapshot of the producers", &error);
                None
            }
        };
        let Some(point) = point else {
            self.log_start_refused(to, turn);
            return Ok(());
        };
        self.source.row.point = Some(point);
        self.unverified.set(self.log.unverified_bytes());
        let moved = MoveLogStart { part: self.part, log_start, point: Some(point), to };
        turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::MoveLogStart(moved)));
        Ok(())
    }

    /// Cancels the move. Nothing was deleted, and the next sweep tries again.
    pub(super) fn log_start_refused(&mut self, to: Option<ReplyTo>, turn: &mut PartitionTurn) {
        self.moving = None;
        self.preparing = None;
        let refused = Reply::Refused(Refusal::KafkaStorageError);
        turn.at_once.extend(to.map(|to| Outgoing::Reply(to, refused)));
    }

    /// Publishes the stored log start, then drops the segments below it.
    pub(super) fn log_start_stored(
        &mut self,
        log_start: Offset,
        point: Option<RecoveryPoint>,
        to: Option<ReplyTo>,
        turn: &mut PartitionTurn,
    ) {
        if let Some(point) = point {
            self.point_stored(point);
        }
        self.engine.set_log_start(log_start);
        let log_start = self.engine.log_start();
        self.source.row.log_start = log_start;
        self.moving = self.moving.filter(|moving| *moving > log_start);
        self.shared.move_log_start(log_start);
        turn.at_once.extend(to.map(|to| Outgoing::Reply(to, Reply::LogStart(log_start))));
        // After a roll since the request, a segment that no snapshot covers may be below the start. It must stay.
        let covered = self.source.row.point.map_or(0, |point| point.snapshot_at);
        let DroppedSegments { segments, bytes, newest_ms } = self.log.drop_below(log_start.min(covered));
        if segments > 0 {
            self.settings.events.metrics().segments_removed(segments, bytes);
            let part = self.part.0;
            let dir = self.source.dir.display();
            let expiry = self.expiry.filter(|_| to.is_none());
            let reason = expiry.unwrap_or("DeleteRecords");
            let newest = newest_ms.filter(|ms| *ms >= 0).and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
            let newest_timestamp = newest.map(|time| time.to_string());
            tracing::info!(part, %dir, log_start, segments, bytes, reason, newest_timestamp, "segments removed");
            self.unlink(turn);
        }
    }

    /// Removes a few files, and sends itself a message for the rest so that other messages are not delayed. A file that
    /// cannot be removed is harmless below the log start, and is retried when the log is next opened.
    pub(super) fn unlink(&mut self, turn: &mut PartitionTurn) {
        if self.settings.backups.keeps_segments(self.part) {
            return;
        }
        let left = self.log.unlink(UNLINKED_AT_ONCE);
        let more = match left {
            Ok(left) => left == UndeletedFiles::More,
            Err(error) => {
                tracing::warn!(part = self.part.0, %error, "a file below the log start is left behind");
                true
            }
        };
        if more {
            turn.at_once.push(Outgoing::Partition(self.part, PartitionMessage::Unlink));
        }
    }
}
