//! Gives a log its gap after a restore, when it is loaded and before anybody can read it.

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::marker::{self, TxnMarker};
use oncelog_engine::log::incarnations::wall_ms_of;
use oncelog_engine::log::loss::{LastBatchKind, LogLoss};
use oncelog_engine::log::restore_gaps::{RestoreGap, RestoreGapKind};
use oncelog_engine::partition::PartitionState;
use oncelog_engine::{Now, Offset, Outcome, Producer, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::log::Log;

use super::PartitionSettings;
use super::load::PartitionOpenArgs;

/// What startup knows about a log that may need a gap.
#[derive(Debug, Clone)]
pub struct RestoreGapRequest {
    pub losses: Vec<LogLoss>,
    /// The marker's producer, which has no transaction.
    pub producer: Producer,
    /// The transactions that may still commit, each as a producer id with an offset above its records.
    pub may_commit: Vec<(i64, Offset)>,
}

pub(super) struct GapWriter<'a> {
    pub(super) order: &'a RestoreGapRequest,
    pub(super) log: &'a mut Log,
    pub(super) engine: &'a mut PartitionState,
    pub(super) source: &'a PartitionOpenArgs,
    pub(super) settings: &'a PartitionSettings,
    pub(super) now: Now,
}

impl GapWriter<'_> {
    /// The gap and its marker are durable on return. After an error or a crash, the next load goes on from there.
    pub(super) fn run(mut self) -> Result<(), StoreError> {
        self.write_missing_marker()?;
        let Some(loss) = LogLoss::uncovered(&self.order.losses, &self.log.reader().restore_gaps()) else {
            return Ok(());
        };
        let end = self.log.end_of_records()?;
        let rate = || Ok::<_, StoreError>(self.log.peak_rate()?.max(self.average_rate(end, loss.since_wall_ms)));
        let has_open = self.engine.first_unstable().is_some();
        let kind = loss.kind(if has_open { LastBatchKind::Transactional } else { self.log.last_batch()? });
        let Some(marker) = loss.marker(kind, end, self.now.wall_ms, &rate)? else { return Ok(()) };
        let start = match kind {
            RestoreGapKind::Open | RestoreGapKind::Hidden => end,
            RestoreGapKind::Refusing => self.end_without_aborted(end)?,
        };
        let gap = RestoreGap { start, marker: marker.max(self.log.next_offset()), note: loss.note, kind };
        self.log.leave_gap(gap, self.source.leader_epoch(self.settings), self.now.wall_ms)?;
        let dir = self.source.dir.display();
        tracing::info!(%dir, start, marker = gap.marker, kind = ?gap.kind, "offsets are left unused after the restore");
        self.write_missing_marker()
    }

    /// Returns the offsets for each second from the first start of any broker on this data up to the time. The peak was at
    /// least that, although retention or compaction may have left no trace of it.
    fn average_rate(&self, end: Offset, until_wall_ms: i64) -> i64 {
        let first_start = self.settings.starts.ranges().first().map_or(0, |range| range.first);
        let seconds = until_wall_ms.saturating_sub(wall_ms_of(first_start)) / 1_000;
        self.log.reader().restore_gaps().unused().used_in(0..end).checked_div(seconds.max(1)).unwrap_or(0)
    }

    /// Leaves out the records at the log's end that the restore aborts. Their transaction may have committed before the loss,
    /// and a store that has them is then at the restored end itself.
    fn end_without_aborted(&self, end: Offset) -> Result<Offset, StoreError> {
        let mut aborted = SortedMap::new();
        for open in self.engine.open_transactions() {
            let is_meant = |(id, end): &(i64, Offset)| *id == open.producer.id && open.first_offset < *end;
            if !self.order.may_commit.iter().any(is_meant) {
                aborted.insert(open.producer.id, open.first_offset);
            }
        }
        let Some(first) = aborted.values().copied().min() else { return Ok(end) };
        let stays = |header: &BatchHeader| {
            !header.is_transactional()
                || aborted.get(&header.producer_id).is_none_or(|first| header.base_offset < *first)
        };
        self.log.reader().end_of_last(first.max(self.engine.log_start()).min(end), end, &stays)
    }

    /// The marker begins a segment, so that a follower opens the log again and finds the gap's record.
    fn write_missing_marker(&mut self) -> Result<(), StoreError> {
        let end = self.log.next_offset();
        if self.log.reader().restore_gaps().all().last().is_none_or(|gap| gap.marker != end) {
            return Ok(());
        }
        let producer = self.order.producer;
        let marker = TxnMarker { producer, outcome: Outcome::Abort, coordinator_epoch: self.settings.incarnation };
        let log_append_time = self.source.timestamp_type == TimestampType::LogAppendTime;
        let bytes =
            marker::write(&marker, end, self.source.leader_epoch(self.settings), self.now.wall_ms, log_append_time);
        self.log.roll_at_next_append();
        self.log.append(&[bytes.to_vec()], self.now.wall_ms)?;
        if let Some(header) = BatchHeader::read(&bytes) {
            self.engine.replay(&header, Some(&bytes), self.now);
        }
        self.log.sync_now()
    }
}
