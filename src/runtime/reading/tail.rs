//! Finds the markers and aborted records at the end of a partition, which are no lag. The partition remembers the result,
//! so only offsets that are new since the last search are read.

use std::ops::Range;

use tokio::time::Instant;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::{Offset, Refusal};

use crate::owners::partition::published::{PartitionView, TailWithoutRecords};
use crate::owners::partition::readable::ReadableLog;
use crate::reading::FetchReader;

/// The search goes backward in steps that grow from the first to the second number of offsets.
const FIRST_STEP: i64 = 4;
const LARGEST_STEP: i64 = 4_096;

impl FetchReader {
    /// Extends the partition's [`TailWithoutRecords`] to the last stable offset. At `deadline` it stops, and the next call goes on.
    /// This function blocks on disk reads.
    pub fn search_tail(&self, log: &ReadableLog, deadline: Instant) -> Result<(), Refusal> {
        let PartitionView { log_start, last_stable, .. } = log.published;
        let known = log.tail();
        if known.offsets.end > last_stable || Instant::now() >= deadline {
            return Ok(());
        }
        let mut start = last_stable;
        let mut step = FIRST_STEP;
        let is_whole = loop {
            let is_known = (known.offsets.start..=known.offsets.end).contains(&start);
            if is_known {
                start = known.offsets.start;
            }
            if start <= log_start || is_known && known.is_whole {
                break true;
            }
            if Instant::now() >= deadline {
                break false;
            }
            let lowest = if known.offsets.end < start { known.offsets.end.max(log_start) } else { log_start };
            let offsets = log.unused().back_from(start, step).max(lowest)..start;
            if let Some(last) = self.last_committed_batch(log, &offsets)? {
                start = last.next_offset().min(start);
                break true;
            }
            start = offsets.start;
            step = (step * 4).min(LARGEST_STEP);
        };
        log.set_tail(TailWithoutRecords { offsets: start..last_stable, is_whole });
        Ok(())
    }

    fn last_committed_batch(&self, log: &ReadableLog, offsets: &Range<Offset>) -> Result<Option<BatchHeader>, Refusal> {
        let mut heads = self.batch_heads(log, offsets, usize::MAX)?;
        heads.retain(|head| head.records_in(offsets) > 0);
        let aborted = self.aborted_in(log, offsets)?;
        Ok(heads.iter().rfind(|head| !head.is_among(&aborted)).map(|head| head.header))
    }
}
