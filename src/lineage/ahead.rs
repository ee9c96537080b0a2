//! Keeps the marks of the rest of a batch. Many small transactions can share one batch of input, and each would otherwise
//! decompress and parse it again.

use std::ops::{ControlFlow, Range};

use oncelog_engine::batch::RecordsError;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::{Offset, SortedMap};

use crate::marks::{Mark, Matching, Seen};

#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) batch_bytes: usize,
    /// The most marks that are kept for all partitions together.
    pub(crate) records: usize,
}

/// The marks of all records with these offsets.
struct Kept {
    offsets: Range<Offset>,
    marks: Vec<Seen>,
}

#[derive(Default)]
pub(crate) struct MarksAhead {
    /// By topic id and partition.
    kept: SortedMap<(Mark, i32), Kept>,
    records: usize,
}

impl MarksAhead {
    /// Visits the records with these offsets, which must lie within the batch.
    pub(crate) fn visit(
        &mut self,
        partition: (Mark, i32),
        batch: &[u8],
        offsets: Range<Offset>,
        declared: Option<&Matching>,
        limits: Limits,
        visit: &mut dyn FnMut(Seen) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, RecordsError> {
        let covers = |kept: &&Kept| kept.offsets.start <= offsets.start && offsets.end <= kept.offsets.end;
        if let Some(Kept { marks, .. }) = self.kept.get(&partition).filter(covers) {
            let earlier = marks.partition_point(|seen| seen.offset < offsets.start);
            let mut wanted = marks.iter().skip(earlier).copied().take_while(|seen| seen.offset < offsets.end);
            return Ok(wanted.try_for_each(visit));
        }
        self.records -= self.kept.remove(&partition).map_or(0, |kept| kept.marks.len());
        let room = (limits.records - self.records).min(limits.records / (self.kept.len() + 1));
        let mut marks = Vec::new();
        for record in BatchContents::of(batch, limits.batch_bytes)?.records() {
            let record = record?;
            if offsets.contains(&record.offset) {
                if visit(Seen::of(&record, declared)).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            } else if record.offset >= offsets.end {
                if marks.len() == room {
                    break;
                }
                marks.push(Seen::of(&record, declared));
            }
        }
        if let Some(last) = marks.last() {
            let offsets = offsets.end..last.offset + 1;
            marks.shrink_to_fit();
            self.records += marks.len();
            self.kept.insert(partition, Kept { offsets, marks });
        }
        Ok(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::batch::build::{UnencodedBatch, UnencodedRecord};

    use super::*;

    fn batch(records: usize) -> Vec<u8> {
        let record = |number: usize| {
            let key = Some(number.to_string().into_bytes());
            UnencodedRecord { key, value: None, headers: Vec::new(), timestamp_ms: None }
        };
        let records: Vec<UnencodedRecord> = (0..records).map(record).collect();
        UnencodedBatch { producer: (-1, -1, -1), transactional: false, wall_ms: 0, records }.encode().unwrap().to_vec()
    }

    fn read(ahead: &mut MarksAhead, partition: i32, batch: &[u8], offsets: Range<Offset>) -> Option<Vec<Seen>> {
        let mut found = Vec::new();
        let limits = Limits { batch_bytes: usize::MAX, records: 10 };
        let visited = ahead.visit((Mark::of("topic"), partition), batch, offsets, None, limits, &mut |seen| {
            found.push(seen);
            ControlFlow::Continue(())
        });
        assert!(ahead.kept.values().map(|kept| kept.marks.len()).sum::<usize>() <= limits.records);
        visited.ok().map(|_| found)
    }

    #[test]
    fn later_reads_of_a_batch_get_the_same_marks_without_parsing_it_again() {
        let whole = batch(30);
        let all = read(&mut MarksAhead::default(), 0, &whole, 0..30).unwrap();
        let mut ahead = MarksAhead::default();
        // The partition, the offsets, and whether their marks are kept.
        for (partition, offsets, is_kept) in [
            (0, 0_u8..1, false),
            (0, 1..2, true),
            (0, 5..11, true),
            (0, 1..3, true),
            (1, 1..2, false),
            (1, 2..3, false),
            (0, 10..12, false),
            (0, 12..22, true),
            (0, 11..13, false),
            (0, 25..26, false),
            (0, 26..30, true),
        ] {
            let wanted = &all[offsets.start.into()..offsets.end.into()];
            let offsets = offsets.start.into()..offsets.end.into();
            let batch: &[u8] = if is_kept { &[] } else { &whole };
            assert_eq!(read(&mut ahead, partition, batch, offsets.clone()).as_deref(), Some(wanted), "{offsets:?}");
        }
    }
}
