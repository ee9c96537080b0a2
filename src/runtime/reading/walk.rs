//! Shows the records of a log to a caller, in either direction and in bounded memory. It blocks.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::contents::{BatchContents, StoredRecord};
use oncelog_engine::{Offset, Refusal};

use super::FetchReader;
use crate::owners::partition::readable::ReadableLog;

/// How many batch headers are held at a time.
const HEADS: u16 = 512;
/// Batches are read together up to this size.
const READ_BYTES: usize = 256 << 10;
/// A batch with more bytes of records cannot be read.
const MAX_RECORDS_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WalkDirection {
    Forward,
    Backward,
}

pub type RecordVisitor<'a> = &'a mut dyn FnMut(&StoredRecord<'_>) -> ControlFlow<()>;

impl FetchReader {
    /// Shows each record of these offsets to `visit`, until that breaks. Aborted records are not left out.
    pub fn walk(
        &self,
        log: &ReadableLog,
        mut left: Range<Offset>,
        direction: WalkDirection,
        visit: RecordVisitor<'_>,
    ) -> Result<(), Refusal> {
        let mut reach = i64::from(HEADS);
        while !left.is_empty() {
            let window = match direction {
                WalkDirection::Forward => left.start..left.end.min(left.start.saturating_add(reach)),
                WalkDirection::Backward => left.start.max(left.end.saturating_sub(reach))..left.end,
            };
            let heads = self.batch_heads(log, &window, usize::from(HEADS) + 1)?;
            if heads.len() > HEADS.into() {
                reach = (window.end - window.start) / 2;
                continue;
            }
            // The window grows where batches are large, and in the offsets that a restore or a repair has left unused.
            if heads.len() < usize::from(HEADS / 2) {
                reach = reach.saturating_mul(2);
            }
            let headers = heads.iter().map(|head| head.header);
            let mut runs = runs(headers.filter(|header| header.count > 0 && !header.is_control()));
            if direction == WalkDirection::Backward {
                runs.reverse();
            }
            for run in runs {
                let batches = self.read_run(log, &run)?;
                if visit_batches(batches, &window, direction, visit)?.is_break() {
                    return Ok(());
                }
            }
            left = match direction {
                WalkDirection::Forward => window.end..left.end,
                WalkDirection::Backward => left.start..window.start,
            };
        }
        Ok(())
    }

    /// Returns the batch of each header. One read ends with its segment.
    fn read_run(&self, log: &ReadableLog, mut run: &[BatchHeader]) -> Result<Vec<Bytes>, Refusal> {
        let mut batches = Vec::with_capacity(run.len());
        while let (Some(first), Some(last)) = (run.first(), run.last()) {
            let size = run.iter().filter_map(BatchHeader::size).sum();
            let mut bytes = self.read_batches(log, first, last.next_offset(), size)?;
            let before = batches.len();
            while let Some(size) =
                BatchHeader::read(&bytes).and_then(|it| it.size()).filter(|size| *size <= bytes.len())
            {
                batches.push(bytes.split_to(size));
            }
            let read = batches.len() - before;
            run = run.get(read..).filter(|_| read > 0).ok_or(Refusal::KafkaStorageError)?;
        }
        Ok(batches)
    }
}

/// Groups the batches that follow each other directly, and can be read together.
fn runs(headers: impl Iterator<Item = BatchHeader>) -> Vec<Vec<BatchHeader>> {
    let mut runs: Vec<Vec<BatchHeader>> = Vec::new();
    let mut bytes = 0;
    for header in headers {
        let size = header.size().unwrap_or(0);
        bytes += size;
        match runs.last_mut() {
            Some(run)
                if bytes <= READ_BYTES && run.last().map(BatchHeader::next_offset) == Some(header.base_offset) =>
            {
                run.push(header);
            }
            Some(_) | None => {
                runs.push(vec![header]);
                bytes = size;
            }
        }
    }
    runs
}

fn visit_batches(
    mut batches: Vec<Bytes>,
    within: &Range<Offset>,
    direction: WalkDirection,
    visit: RecordVisitor<'_>,
) -> Result<ControlFlow<()>, Refusal> {
    if direction == WalkDirection::Backward {
        batches.reverse();
    }
    for batch in &batches {
        let contents = BatchContents::of(batch, MAX_RECORDS_BYTES).map_err(|_| Refusal::CorruptMessage)?;
        let mut records: Vec<_> = contents.records().collect::<Result<_, _>>().map_err(|_| Refusal::CorruptMessage)?;
        if direction == WalkDirection::Backward {
            records.reverse();
        }
        if records.iter().filter(|record| within.contains(&record.offset)).try_for_each(&mut *visit).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
