//! Plans an operator's reset of a group's offset, for the command and the console alike.

use std::ops::Range;

use crate::Offset;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResetTo {
    Earliest,
    Latest,
    Offset(Offset),
    Shift(i64),
}

/// How a reset moves a group in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedOffsetReset {
    /// Where the group's lag begins: at its committed offset, or at the log start if that is higher or there is none.
    pub from: Offset,
    pub to: Offset,
}

impl ResetTo {
    /// `log` reaches from the log start to the high watermark. The new offset is within it, or at its end.
    pub fn plan(self, committed: Option<Offset>, log: Range<Offset>) -> PlannedOffsetReset {
        let shown = committed.unwrap_or(log.start);
        let wanted = match self {
            Self::Earliest => log.start,
            Self::Latest => log.end,
            Self::Offset(offset) => offset,
            Self::Shift(by) => shown.saturating_add(by),
        };
        PlannedOffsetReset { from: shown.max(log.start), to: wanted.min(log.end).max(log.start) }
    }
}

impl PlannedOffsetReset {
    /// Counts the offsets that the group would get again. A share group forgets what it has `finished` above its start.
    pub fn again(self, finished: &[Range<Offset>]) -> i64 {
        let later = count_within(finished, self.to.max(self.from)..Offset::MAX);
        self.from.saturating_sub(self.to).max(0).saturating_add(later)
    }

    /// Counts the offsets that the group would never get.
    pub fn skipped(self, finished: &[Range<Offset>]) -> i64 {
        self.to.saturating_sub(self.from).max(0).saturating_sub(count_within(finished, self.from..self.to))
    }
}

fn count_within(ranges: &[Range<Offset>], span: Range<Offset>) -> i64 {
    ranges.iter().map(|range| range.end.min(span.end).saturating_sub(range.start.max(span.start)).max(0)).sum()
}

/// Explains why a reset backward has no effect in these partitions, with `groups.offsets_skip_markers`.
pub fn only_markers(partitions: &[String]) -> String {
    let cause = "only transaction markers follow the new offset, and the broker steps over them";
    format!("the group reads nothing again in {}, because {cause}: go further back", partitions.join(", "))
}

#[cfg(test)]
mod tests {
    use super::ResetTo::{Earliest, Latest, Offset, Shift};
    use super::*;

    #[test]
    fn a_share_group_gets_again_what_it_has_finished_above_the_new_offset() {
        for (from, to, again, skipped) in
            [(2, 3, 6, 1), (2, 2, 6, 0), (2, 0, 8, 0), (2, 7, 3, 2), (2, 12, 0, 4), (8, 8, 2, 0)]
        {
            let (plan, finished) = (PlannedOffsetReset { from, to }, [3..6, 7..10]);
            assert_eq!((plan.again(&finished), plan.skipped(&finished)), (again, skipped), "{plan:?}");
        }
    }

    #[test]
    fn a_reset_starts_where_the_group_stands_and_stays_in_the_log() {
        for (target, committed, from, to) in [
            (Shift(1), None, 10, 11),
            (Shift(-1), None, 10, 10),
            (Shift(1), Some(15), 15, 16),
            (Shift(1), Some(3), 10, 10),
            (Shift(i64::MAX), Some(15), 15, 30),
            (Shift(i64::MIN), Some(15), 15, 10),
            (Latest, None, 10, 30),
            (Earliest, Some(40), 40, 10),
            (Offset(31), Some(15), 15, 30),
        ] {
            assert_eq!(
                target.plan(committed, 10..30),
                PlannedOffsetReset { from, to },
                "{target:?} from {committed:?}"
            );
        }
    }
}
