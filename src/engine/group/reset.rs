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
