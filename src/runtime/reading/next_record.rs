//! Finds the first committed record from an offset on, whose timestamp gives the age of a group's lag.

use tokio::time::Instant;

use oncelog_engine::{Offset, Refusal};

use crate::owners::partition::readable::ReadableLog;
use crate::reading::FetchReader;

/// The search goes on in steps that grow from the first to the second number of batches. Most begin at a record or at
/// one marker.
const FIRST_STEP: usize = 2;
const LARGEST_STEP: usize = 1_024;

/// A search, which can be continued as the log grows.
#[derive(Debug, Clone, Copy)]
pub struct NextRecordSearch {
    /// No committed record lies between the start of the search and this offset.
    reached: Offset,
    /// The timestamp of the record's batch, once it is found.
    timestamp: Option<i64>,
}

impl NextRecordSearch {
    pub fn at(offset: Offset) -> Self {
        Self { reached: offset, timestamp: None }
    }

    /// Whether there is nothing more to read for a log that ends here.
    pub fn is_finished(&self, end: Offset) -> bool {
        self.timestamp.is_some() || self.reached >= end
    }

    pub fn is_absent(&self, end: Offset) -> bool {
        self.timestamp.is_none() && self.reached >= end
    }

    /// A batch without a timestamp has no age.
    pub fn age_ms(&self, wall_ms: i64) -> Option<i64> {
        self.timestamp.filter(|timestamp| *timestamp >= 0).map(|timestamp| wall_ms.saturating_sub(timestamp))
    }
}

impl FetchReader {
    /// Continues the search up to `end`, or until `deadline`. This function blocks on disk reads.
    pub fn search_next(
        &self,
        log: &ReadableLog,
        next: &mut NextRecordSearch,
        end: Offset,
        deadline: Instant,
    ) -> Result<(), Refusal> {
        let mut step = FIRST_STEP;
        while !next.is_finished(end) && Instant::now() < deadline {
            let heads = self.batch_heads(log, &(next.reached..end), step)?;
            let offsets = next.reached..heads.last().map_or(end, |head| head.header.next_offset());
            let is_transactional = heads.iter().any(|head| head.header.is_transactional());
            let aborted = if is_transactional { self.aborted_in(log, &offsets)? } else { Vec::new() };
            match heads.iter().find(|head| head.records_in(&offsets) > 0 && !head.is_among(&aborted)) {
                Some(head) => next.timestamp = Some(head.header.max_timestamp),
                None => next.reached = offsets.end,
            }
            step = (step * 4).min(LARGEST_STEP);
        }
        Ok(())
    }
}
