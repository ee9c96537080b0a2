//! Finds where the last records of a topic begin. Markers, aborted records and compaction use up offsets, so the records
//! must be read to be counted.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use oncelog_client::codes::KAFKA_STORAGE_ERROR;
use oncelog_client::{ClientError, ClusterClient, Isolation, PartitionName, PartitionRead};

use super::Offsets;
use super::printer::FETCH_WAIT;
use crate::streaming::retrying;

/// A record, ordered by its time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    timestamp: i64,
    offset: i64,
}

pub(super) struct Tail<'a> {
    pub(super) cluster: &'a mut ClusterClient,
    pub(super) records: usize,
    pub(super) isolation: Isolation,
    pub(super) timeout: Duration,
}

impl Tail<'_> {
    /// Returns the offsets from which the partitions together have the newest records. Damaged partitions are left out.
    pub(super) async fn starts(&mut self, firsts: &Offsets, ends: &Offsets) -> Result<Offsets, ClientError> {
        let mut starts = Offsets::new();
        let mut newest = BinaryHeap::new();
        for (part, end) in ends {
            let Some(first) = firsts.get(part) else { continue };
            let places = match self.last_of_partition(part, *first..*end).await {
                Err(failure) if failure.code() == Some(KAFKA_STORAGE_ERROR) => continue,
                places => places?,
            };
            starts.insert(part.clone(), *end);
            // No record counts as newer than one after it, so the chosen ones are the end of their partition.
            let mut timestamp = i64::MAX;
            for place in places {
                timestamp = timestamp.min(place.timestamp);
                newest.push(Reverse((Place { timestamp, ..place }, part)));
                if newest.len() > self.records {
                    newest.pop();
                }
            }
        }
        for Reverse((place, part)) in newest.into_sorted_vec() {
            starts.insert(part.clone(), place.offset);
        }
        Ok(starts)
    }

    /// Reads backwards in ranges of growing size, and returns the last record first.
    async fn last_of_partition(&mut self, part: &PartitionName, log: Range<i64>) -> Result<Vec<Place>, ClientError> {
        let mut places = Vec::new();
        let mut size = i64::try_from(self.records).unwrap_or(i64::MAX);
        let mut end = log.end;
        while places.len() < self.records && end > log.start {
            size = size.saturating_mul(2);
            let start = end.saturating_sub(size).max(log.start);
            places.extend(self.last_of_range(part, start..end).await?);
            end = start;
        }
        Ok(places)
    }

    fn note_records(&self, read: &PartitionRead, end: i64, places: &mut VecDeque<Place>) -> Result<(), ClientError> {
        for batch in read.batches() {
            for record in read.records(&batch?) {
                let record = record?;
                if record.offset >= end {
                    return Ok(());
                }
                places.push_front(Place { timestamp: record.timestamp, offset: record.offset });
                places.truncate(self.records);
            }
        }
        Ok(())
    }

    async fn last_of_range(
        &mut self,
        part: &PartitionName,
        mut unread: Range<i64>,
    ) -> Result<VecDeque<Place>, ClientError> {
        let mut places = VecDeque::new();
        while !unread.is_empty() {
            let from = Offsets::from([(part.clone(), unread.start)]);
            let fetch = async || self.cluster.read(&from, self.isolation, FETCH_WAIT).await;
            let Some(read) = retrying(self.timeout, fetch).await?.pop() else { continue };
            self.note_records(&read, unread.end, &mut places)?;
            unread.start = read.next;
        }
        Ok(places)
    }
}
