//! The rules of log compaction (T-550 to T-558): when a log is due, and which records stay.
//!
//! A *pass* first reads the *dirty* records, which no earlier pass has covered, into a [`CompactionKeyMap`]. It then sends every
//! batch from the start of the log through a [`CompactionFilter`]. If the map fills up, the pass sorts the keys on disk instead, and
//! notes which records are [`SupersededRecords`].

mod filter;
mod key_map;
mod progress;
mod superseded;

pub use filter::{BatchFate, CompactedBatchFacts, CompactionFilter, CompactionRules, FilterError, LastWrite};
pub use key_map::CompactionKeyMap;
pub use progress::CompactionProgress;
pub use superseded::SupersededRecords;

use crate::Offset;
use crate::catalog::LogSettings;
use crate::log::{RetentionLimits, SegmentSpan};

/// Some clients hold a record's distance from its delete horizon in 64 bits of nanoseconds, which end at 292 years.
const MAX_DELETE_RETENTION_MS: i64 = 200 * 365 * 86_400_000;

/// Retention deletes a segment by its newest record. Merging delays that by at most `retention.ms` divided by this.
const MERGE_DELAY_DIVISOR: i64 = 4;

/// Tombstones and markers wait for their delete horizon for at most `delete.retention.ms` divided by this. A busy log has
/// its next pass sooner, and so needs no extra one.
const FOLLOW_UP_DIVISOR: i64 = 10;

/// The topic configs that control compaction.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CompactionConfig {
    pub min_dirty_ratio: f64,
    pub min_lag_ms: i64,
    /// `None` means no limit.
    pub max_lag_ms: Option<i64>,
    pub delete_retention_ms: i64,
    /// See [`CompactionRules::follow_up_ms`].
    pub follow_up_ms: i64,
    pub segment_bytes: u64,
    pub segment_ms: i64,
    /// Segments are merged only if their timestamps are at most this far apart. `None` means no limit.
    pub merge_span_ms: Option<i64>,
}

/// The times of a log's segments, which are looked up only when a rule needs them. Segments are given by position.
pub trait SegmentTimes {
    type Error;

    /// The largest timestamp of the first batch.
    fn first_ms(&self, at: usize) -> Result<i64, Self::Error>;

    /// The largest timestamp.
    fn newest_ms(&self, at: usize) -> Result<i64, Self::Error>;

    /// When the file was last written.
    fn modified_ms(&self, at: usize) -> Result<i64, Self::Error>;
}

/// What compaction has to do in a log.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "a pass and a roll are due independently")]
pub struct CompactionNeed {
    /// The segment boundary below which a pass may work (T-550).
    pub end: Offset,
    /// The offset up to which earlier passes have compacted the log. No aborted record is left below it.
    pub clean_end: Offset,
    /// The size of the segments below `end` that have dirty records.
    pub dirty_bytes: u64,
    /// Their share of all bytes below `end`.
    pub dirty_ratio: f64,
    pub is_due: bool,
    /// Whether the active segment is old enough to be sealed, so that its records can be compacted.
    pub wants_roll: bool,
}

impl CompactionConfig {
    /// Returns `None` if `cleanup.policy` lacks `compact`.
    pub fn of(settings: &LogSettings) -> Option<Self> {
        let age_ms = RetentionLimits::of(settings).and_then(|retention| retention.age_ms);
        let delete_retention_ms = settings.delete_retention_ms.min(MAX_DELETE_RETENTION_MS);
        settings.cleanup.compacts().then(|| Self {
            min_dirty_ratio: settings.min_cleanable_dirty_ratio,
            min_lag_ms: settings.min_compaction_lag_ms,
            max_lag_ms: Some(settings.max_compaction_lag_ms).filter(|lag_ms| *lag_ms < i64::MAX),
            delete_retention_ms,
            follow_up_ms: delete_retention_ms / FOLLOW_UP_DIVISOR,
            segment_bytes: u64::try_from(settings.segment_bytes).unwrap_or(0),
            segment_ms: settings.segment_ms,
            merge_span_ms: age_ms.map(|age_ms| age_ms / MERGE_DELAY_DIVISOR),
        })
    }

    /// Examines a log. The last of `segments` is the active one, and all transactions below `stable` are complete.
    pub fn need<T: SegmentTimes>(
        &self,
        segments: &[SegmentSpan],
        times: &T,
        progress: &CompactionProgress,
        stable: Offset,
        now_ms: i64,
    ) -> Result<CompactionNeed, T::Error> {
        let Some((active, sealed)) = segments.split_last() else { return Ok(CompactionNeed::default()) };
        let is_overdue = |at: usize| match self.max_lag_ms {
            Some(lag_ms) => times.first_ms(at).map(|first_ms| now_ms.saturating_sub(first_ms) > lag_ms),
            None => Ok(false),
        };
        let mut need = CompactionNeed { clean_end: progress.clean_end, ..CompactionNeed::default() };
        let mut all_bytes = 0_u64;
        let mut is_late = false;
        for (at, segment) in sealed.iter().enumerate().take_while(|(_, segment)| segment.end <= stable) {
            if segment.end > progress.clean_end {
                if self.min_lag_ms > 0 && now_ms.saturating_sub(times.newest_ms(at)?) < self.min_lag_ms {
                    break;
                }
                is_late = is_late || is_overdue(at)?;
                need.dirty_bytes = need.dirty_bytes.saturating_add(segment.bytes);
            }
            all_bytes = all_bytes.saturating_add(segment.bytes);
            need.end = segment.end;
        }
        need.dirty_ratio = need.dirty_bytes as f64 / all_bytes.max(1) as f64;
        let is_unfinished = progress.clean_end < progress.goal_end;
        let has_work = need.dirty_bytes > 0 && (is_late || is_unfinished || need.dirty_ratio >= self.min_dirty_ratio);
        let has_expired = progress.horizon_ms.is_some_and(|horizon_ms| horizon_ms <= now_ms);
        let has_new_last = progress.goal_end == progress.clean_end.saturating_add(1) && progress.goal_end <= stable;
        need.is_due = has_work || (has_expired || has_new_last) && all_bytes > 0;
        // An append rolls by `segment.ms` itself, so only a segment that gets none is left to this rule.
        need.wants_roll = active.bytes > 0
            && (is_overdue(sealed.len())? || now_ms.saturating_sub(times.modified_ms(sealed.len())?) > self.segment_ms);
        Ok(need)
    }
}

#[cfg(test)]
mod tests;
