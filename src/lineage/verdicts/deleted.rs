//! Offsets that were deleted before the group had processed them. A consumer that has read everything stands before a marker,
//! so only the history of their writers can tell whether they held records.

use std::ops::Range;

use oncelog_engine::Offset;
use oncelog_engine::history::{HistoryEntry, RecordedOutcome};

use super::reasons::Reason;
use super::{Audit, Lane};
use crate::marks::Mark;

const MAX_PER_PARTITION: usize = 64;
/// Without its writers' entries, a range of up to this many offsets may have held only markers.
const FEW_MARKERS: i64 = 8;

pub(super) struct Gone {
    offsets: Range<Offset>,
    reason: Reason,
    /// How many of them were markers or aborted records.
    blanks: i64,
    has_records: bool,
}

impl Lane {
    pub(super) fn defer(&mut self, offsets: Range<Offset>, reason: &Reason) {
        if self.gone.len() < MAX_PER_PARTITION {
            self.gone.push(Gone { offsets, reason: reason.clone(), blanks: 0, has_records: false });
        } else {
            self.ledger.fill(offsets, true, reason);
        }
    }

    pub(super) fn settle_gone(&mut self, is_history_whole: bool) {
        for Gone { offsets, reason, blanks, has_records } in std::mem::take(&mut self.gone) {
            let unexplained = offsets.end - offsets.start - blanks;
            let reason = match unexplained {
                _ if has_records => reason,
                ..=0 => Reason::Once,
                ..=FEW_MARKERS if reason.is_unprocessed() && (blanks > 0 || !is_history_whole) => Reason::MaybeMarkers,
                _ => reason,
            };
            self.ledger.fill(offsets, true, &reason);
        }
        // The time of the deletion is not known, and a stuck group reads nothing, so this counts in any audited time.
        if self.is_lost {
            let end = self.ledger.0.last().map_or(0, |segment| segment.offsets.end);
            self.ledger.fill(end..end + 1, true, &Reason::TopicLost);
        }
    }
}

impl Audit {
    /// Call this after the last step.
    pub fn needs_recall(&mut self) -> bool {
        self.settle_all();
        self.lanes.values().any(|lane| !lane.gone.is_empty())
    }

    /// Takes each entry of the history once more.
    pub fn recall(&mut self, entry: &HistoryEntry) {
        for (topic, spans) in &entry.wrote {
            let id = Mark::of(entry.topic_ids.get(topic).map_or("", String::as_str));
            for span in spans {
                let (Some(first), Some(end)) = (span.first, span.end) else { continue };
                for gone in self.lanes.get_mut(&(id, span.partition)).into_iter().flat_map(|lane| &mut lane.gone) {
                    let is_in = |offset: Offset| i64::from(gone.offsets.contains(&offset));
                    let shared = (end.min(gone.offsets.end) - first.max(gone.offsets.start)).max(0);
                    gone.blanks += is_in(end) + shared * i64::from(entry.outcome == RecordedOutcome::Aborted);
                    gone.has_records |= entry.outcome == RecordedOutcome::Committed && shared > 0;
                }
            }
        }
    }
}
