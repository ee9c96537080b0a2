//! Compares the records of a partition with those of its copy. It holds only the batches that it is handed.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use oncelog_client::{ClientError, decompress};
use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::contents::{BatchContents, StoredRecord};

/// A comparison ends after this many differences.
pub(super) const MAX_DIFFERENCES: usize = 5;
/// A batch begins with its base offset, length and leader epoch. The copy may have a higher epoch.
const FRONT_BYTES: usize = 16;

pub(super) type Batch = (BatchHeader, Bytes);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Copy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Difference {
    OnlyIn(Side),
    /// Names the part of the record that differs.
    In(&'static str),
}

/// What one side has delivered and is not compared yet.
#[derive(Default)]
struct Pending {
    batches: VecDeque<Batch>,
    /// The side has no further batches below this offset.
    known_end: Offset,
}

pub(super) struct Comparison {
    /// All offsets below are compared.
    at: Offset,
    end: Offset,
    source: Pending,
    copy: Pending,
    /// The source may have compacted records below this offset since they were copied.
    compacted_end: Offset,
    /// The records that are the same on both sides, without markers.
    pub(super) same: u64,
    /// The records that only the copy still has, because the source has compacted them.
    pub(super) compacted: u64,
    pub(super) differences: Vec<(Offset, Difference)>,
}

impl Comparison {
    pub(super) fn new(offsets: Range<Offset>, compacted_end: Offset) -> Self {
        Self {
            at: offsets.start,
            end: offsets.end,
            source: Pending::default(),
            copy: Pending::default(),
            compacted_end,
            same: 0,
            compacted: 0,
            differences: Vec::new(),
        }
    }

    pub(super) fn at(&self) -> Offset {
        self.at
    }

    /// Passes over offsets that the source has deleted meanwhile.
    pub(super) fn skip_to(&mut self, offset: Offset) {
        self.at = self.at.max(offset);
    }

    /// Takes a side's next batches. It has no others below `known_end`.
    pub(super) fn feed(&mut self, side: Side, batches: Vec<Batch>, known_end: Offset) {
        let pending = match side {
            Side::Source => &mut self.source,
            Side::Copy => &mut self.copy,
        };
        pending.batches.extend(batches);
        pending.known_end = known_end;
    }

    /// Compares as far as it can. Returns the side that must be fed from [`at`](Self::at) on, or `None` at the end.
    pub(super) fn advance(&mut self) -> Result<Option<Side>, ClientError> {
        while self.at < self.end && self.differences.len() < MAX_DIFFERENCES {
            for (side, pending) in [(Side::Source, &mut self.source), (Side::Copy, &mut self.copy)] {
                while pending.batches.front().is_some_and(|(header, _)| header.next_offset() <= self.at) {
                    pending.batches.pop_front();
                }
                if pending.known_end <= self.at {
                    return Ok(Some(side));
                }
            }
            let until = self.source.first_end().min(self.copy.first_end()).min(self.end);
            let theirs = self.source.first_below(until);
            let ours = self.copy.first_below(until);
            self.compare(theirs.as_ref(), ours.as_ref(), self.at..until)?;
            self.at = until;
        }
        Ok(None)
    }

    fn compare(
        &mut self,
        theirs: Option<&Batch>,
        ours: Option<&Batch>,
        offsets: Range<Offset>,
    ) -> Result<(), ClientError> {
        if let (Some((header, their_bytes)), Some((our_header, our_bytes))) = (theirs, ours)
            && (header.base_offset..header.next_offset()) == offsets
            && our_header.base_offset == header.base_offset
            && their_bytes.get(FRONT_BYTES..) == our_bytes.get(FRONT_BYTES..)
        {
            self.count_same(header, header.count);
            return Ok(());
        }
        let theirs = theirs.map(Opened::of).transpose()?;
        let ours = ours.map(Opened::of).transpose()?;
        let mut their_records = theirs.iter().flat_map(|batch| batch.records(&offsets));
        let mut our_records = ours.iter().flat_map(|batch| batch.records(&offsets));
        let mut their = their_records.next().transpose()?;
        let mut our = our_records.next().transpose()?;
        while self.differences.len() < MAX_DIFFERENCES {
            let Some(offset) = their.iter().chain(&our).map(|it| it.record.offset).min() else { break };
            let is_next = |it: &mut Written<'_>| it.record.offset == offset;
            self.compare_records(offset, their.take_if(is_next), our.take_if(is_next));
            if their.is_none() {
                their = their_records.next().transpose()?;
            }
            if our.is_none() {
                our = our_records.next().transpose()?;
            }
        }
        Ok(())
    }

    fn compare_records(&mut self, offset: Offset, their: Option<Written<'_>>, our: Option<Written<'_>>) {
        match (their, our) {
            (Some(their), Some(our)) => match their.differs_from(&our) {
                Some(part) => self.differences.push((offset, Difference::In(part))),
                None => self.count_same(their.header, 1),
            },
            (None, Some(our)) if offset < self.compacted_end => self.compacted += u64::from(!our.header.is_control()),
            (None, _) => self.differences.push((offset, Difference::OnlyIn(Side::Copy))),
            (Some(_), None) => self.differences.push((offset, Difference::OnlyIn(Side::Source))),
        }
    }

    fn count_same(&mut self, header: &BatchHeader, count: i32) {
        if !header.is_control() {
            self.same += u64::try_from(count).unwrap_or(0);
        }
    }
}

impl Pending {
    /// The offset up to which the first batch is the only one.
    fn first_end(&self) -> Offset {
        self.batches.front().map_or(self.known_end, |(header, _)| header.next_offset())
    }

    fn first_below(&self, until: Offset) -> Option<Batch> {
        self.batches.front().filter(|(header, _)| header.base_offset < until && header.count > 0).cloned()
    }
}

/// A decompressed batch.
struct Opened<'a> {
    header: &'a BatchHeader,
    contents: BatchContents<'a>,
}

/// A record, with the header of its batch.
struct Written<'a> {
    header: &'a BatchHeader,
    record: StoredRecord<'a>,
}

impl<'a> Opened<'a> {
    fn of((header, bytes): &'a Batch) -> Result<Self, ClientError> {
        Ok(Self { header, contents: decompress(bytes, usize::MAX)? })
    }

    fn records<'b>(&'b self, offsets: &'b Range<Offset>) -> impl Iterator<Item = Result<Written<'b>, ClientError>> {
        let is_within = |record: &StoredRecord<'_>| offsets.contains(&record.offset);
        let records = self.contents.records().filter(move |record| record.as_ref().map_or(true, is_within));
        records.map(|record| Ok(Written { header: self.header, record: record? }))
    }
}

impl Written<'_> {
    fn differs_from(&self, other: &Written<'_>) -> Option<&'static str> {
        let checks = [
            (self.header.is_control() == other.header.is_control(), "being a marker"),
            (self.record.key == other.record.key, if self.header.is_control() { "its outcome" } else { "its key" }),
            (self.record.value == other.record.value, "its value"),
            (self.record.headers().eq(other.record.headers()), "its headers"),
            (self.record.timestamp == other.record.timestamp, "its timestamp"),
            (self.header.producer() == other.header.producer(), "its producer"),
            (self.header.is_transactional() == other.header.is_transactional(), "being part of a transaction"),
        ];
        checks.into_iter().find(|(is_same, _)| !is_same).map(|(_, part)| part)
    }
}

#[cfg(test)]
mod tests;
