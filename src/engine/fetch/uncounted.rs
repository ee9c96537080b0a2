//! The offsets that a `read_uncommitted` consumer was sent, and among which its aborted records are still to be counted.
//!
//! A consumer that keeps up gets records while their transaction is open. Only the last stable offset tells when all
//! of them are decided.

use std::ops::Range;

use crate::{Offset, PartitionId, SortedMap};

/// The number of partitions in which one connection waits for decisions. Further ones are not counted.
const MAX_PARTITIONS: usize = 256;

/// One Fetch counts at most this many offsets beyond those that it sends, so that a long transaction causes no long scan.
const BACKLOG_OFFSETS: i64 = 100_000;

/// Those of one connection.
#[derive(Debug, Default)]
pub struct UncountedFetches(SortedMap<PartitionId, Range<Offset>>);

impl UncountedFetches {
    /// Adds the offsets of a response, and takes out those that can be counted now. After a seek, the count starts over.
    pub fn take_decided(&mut self, part: PartitionId, sent: Range<Offset>, stable: Range<Offset>) -> Range<Offset> {
        let most = sent.end.saturating_sub(sent.start).saturating_add(BACKLOG_OFFSETS);
        let all = match self.0.remove(&part) {
            Some(earlier) if sent.is_empty() => earlier,
            Some(earlier) if earlier.end == sent.start => earlier.start..sent.end,
            Some(_) | None => sent,
        };
        let start = all.start.max(stable.start);
        let end = all.end.min(stable.end).min(start.saturating_add(most)).max(start);
        self.put_back(part, end..all.end);
        start..end
    }

    pub fn has(&self, part: PartitionId) -> bool {
        self.0.contains_key(&part)
    }

    /// Returns what [`Self::take_decided`] has just given, if it cannot be counted now.
    pub fn put_back(&mut self, part: PartitionId, offsets: Range<Offset>) {
        if let Some(rest) = self.0.get_mut(&part) {
            rest.start = offsets.start;
        } else if !offsets.is_empty() && self.0.len() < MAX_PARTITIONS {
            self.0.insert(part, offsets);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_offset_is_counted_once_when_it_is_stable() {
        let part = PartitionId(1);
        let mut uncounted = UncountedFetches::default();
        for (sent, stable, decided) in [
            (0..10, 0..10, 0..10),
            (10..20, 0..15, 10..15),
            (20..20, 0..15, 15..15),
            (20..30, 0..30, 15..30),
            (30..40, 0..30, 30..30),
            (40..40, 35..50, 35..40),
            (40..50, 0..40, 40..40),
            (5..8, 0..60, 5..8),
            (8..200_000, 0..8, 8..8),
            (200_000..200_001, 0..200_001, 8..100_009),
            (200_001..200_001, 0..200_001, 100_009..200_001),
        ] {
            assert_eq!(uncounted.take_decided(part, sent.clone(), stable), decided, "{sent:?}");
        }
        assert!(uncounted.0.is_empty());
    }

    #[test]
    fn what_is_put_back_comes_again_within_the_limit() {
        let mut uncounted = UncountedFetches::default();
        for part in (0..1_000).map(PartitionId) {
            let decided = uncounted.take_decided(part, 0..10, 0..5);
            uncounted.put_back(part, decided);
        }
        assert_eq!(uncounted.0.len(), MAX_PARTITIONS);
        assert_eq!(uncounted.take_decided(PartitionId(0), 10..10, 0..10), 0..10);
    }
}
