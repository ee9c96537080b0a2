//! Where a share group starts in the copy.
//!
//! A source tells a group's start offset and its lag, but not which records above the start are finished. Kafka's start
//! offset even stays before the last acknowledged fetch, so only the lag shows that a group has finished everything.

use oncelog_client::ShareStart;
use oncelog_engine::Offset;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Resumed {
    pub(super) start: Offset,
    /// How many finished jobs are delivered again, at most. Markers and aborted records count too.
    pub(super) repeated: i64,
}

/// `end` is that of the partition's copy.
pub(super) fn resume(ShareStart { offset, lag }: ShareStart, end: Offset) -> Resumed {
    if lag == Some(0) {
        return Resumed { start: offset.max(end), repeated: 0 };
    }
    Resumed { start: offset, repeated: (end - offset - lag.unwrap_or(0)).max(0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lag_of_zero_moves_the_start() {
        for (offset, lag, end, start, repeated) in [
            (0, Some(0), 100, 100, 0),
            (97, Some(0), 100, 100, 0),
            (120, Some(0), 100, 120, 0),
            (40, Some(60), 100, 40, 0),
            (40, Some(1), 100, 40, 59),
            (40, Some(70), 100, 40, 0),
            (40, None, 100, 40, 60),
            (100, None, 100, 100, 0),
        ] {
            assert_eq!(resume(ShareStart { offset, lag }, end), Resumed { start, repeated }, "{offset} {lag:?}");
        }
    }
}
