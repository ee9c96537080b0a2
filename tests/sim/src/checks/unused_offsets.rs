//! T-753: after a restore, no offset that a reader was given gets another record, if the loss is within the gap.
//! T-756: a hidden gap shows no batch, and readers are told of no end that it keeps them from reaching.

use std::collections::BTreeMap;

use oncelog_engine::log::restore_gaps::RestoreGapKind;
use oncelog_engine::{Offset, PartitionId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::owners::partition::published::Availability;

use crate::reader::Readers;

/// No estimate is smaller.
const LEAST_GAP: Offset = 1_000;

#[derive(Debug, Default)]
pub struct UnusedOffsets {
    /// How far readers have come, in all the times that restores have taken back.
    pub reached: BTreeMap<PartitionId, Offset>,
    /// The lowest offset that a batch may get after the last restore, until one is seen.
    least: BTreeMap<PartitionId, Offset>,
    /// Only a batch from after the last restore has a higher leader epoch.
    last_epoch: i32,
    /// How often a log has gone on beyond offsets that it had lost.
    pub crossed: u64,
    /// How many of those gaps were hidden.
    pub crossed_hidden: u64,
}

impl UnusedOffsets {
    /// Notes a restore that takes the readers back from `lost` to `kept`. With `sees_ends`, it knows how far they had come.
    pub fn go_back(
        &mut self,
        harness: &Harness,
        parts: &[PartitionId],
        lost: &Readers,
        kept: &Readers,
        sees_ends: bool,
    ) {
        for part in parts {
            let reached = self.reached.entry(*part).or_default();
            *reached = lost.reached(*part).max(*reached);
            let gap_end = if sees_ends { Offset::MAX } else { kept.reached(*part) + LEAST_GAP };
            if *reached > kept.reached(*part) {
                self.least.insert(*part, gap_end.min(*reached));
            } else {
                self.least.remove(part);
            }
            self.last_epoch = self.last_epoch.max(harness.parts[part].shared.leader_epoch);
        }
    }

    pub fn check(&mut self, harness: &Harness) {
        self.least.retain(|part, least| {
            let view = harness.published(*part);
            if view.availability != Availability::Open {
                return true;
            }
            let mut batches = harness.read_span(*part, view.log_start, view.high_watermark);
            // A backup can have an earlier gap without its marker, which then goes to the offset that it had in the lost time.
            let gaps = harness.parts[part].shared.reader().expect("an open log").restore_gaps();
            for gap in gaps.all().iter().filter(|gap| gap.kind == RestoreGapKind::Hidden) {
                let hidden = gap.start.max(view.log_start)..=gap.marker;
                let is_shown = batches.iter().any(|batch| hidden.contains(&batch.header.base_offset));
                assert!(!is_shown, "T-756: {part:?} shows a batch of {gap:?}");
                for end in [view.last_stable, view.high_watermark] {
                    assert!(!hidden.contains(&(end - 1)), "T-756: no reader of {part:?} can reach {end}: {gap:?}");
                }
            }
            for earlier in gaps.all().iter().rev().skip(1) {
                batches.retain(|batch| !(batch.header.is_control() && batch.header.base_offset == earlier.marker));
            }
            let Some(first) = batches.iter().find(|batch| batch.header.leader_epoch > self.last_epoch) else {
                return true;
            };
            let at = first.header.base_offset;
            assert!(at >= *least, "T-753: {part:?} uses offset {at} again, and readers had come to {least}");
            self.crossed += 1;
            self.crossed_hidden += u64::from(gaps.all().last().is_some_and(|gap| gap.kind == RestoreGapKind::Hidden));
            false
        });
    }
}
