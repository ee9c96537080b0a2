//! The entries of a segment's index files, and a binary search over them. All but `.gaps` have Kafka's format.

use crate::Offset;
use crate::partition::AbortedTxn;

/// One fixed-size entry of an index file.
pub trait IndexEntry: Copy + Send + Sync {
    const BYTES: usize;

    fn encode(&self, out: &mut Vec<u8>);

    /// Decodes the first entry. Returns `None` if the bytes are too short or invalid.
    fn decode(bytes: &[u8]) -> Option<Self>;
}

/// An entry of `.index`: a batch's last offset and where the batch starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetEntry {
    /// Last offset of the batch, minus the segment's base.
    pub relative_offset: i32,
    /// First byte of that batch in the segment.
    pub position: i32,
}

impl IndexEntry for OffsetEntry {
    const BYTES: usize = 8;

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.relative_offset.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Self {
            relative_offset: i32::from_be_bytes(field(bytes, 0)?),
            position: i32::from_be_bytes(field(bytes, 4)?),
        })
    }
}

/// An entry of `.timeindex`: the largest timestamp so far and the batch that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeEntry {
    /// Largest timestamp of the segment when the entry was made.
    pub timestamp: i64,
    /// Last offset of the first batch with that timestamp, minus the segment's base.
    pub relative_offset: i32,
}

impl IndexEntry for TimeEntry {
    const BYTES: usize = 12;

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.timestamp.to_be_bytes());
        out.extend_from_slice(&self.relative_offset.to_be_bytes());
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Self {
            timestamp: i64::from_be_bytes(field(bytes, 0)?),
            relative_offset: i32::from_be_bytes(field(bytes, 8)?),
        })
    }
}

/// An entry of `.gaps`: a batch before which compaction has removed offsets. It is stored with a checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GapEntry {
    /// First byte of the batch in the segment.
    pub position: u32,
    /// Base offset of the batch, minus the segment's base.
    relative_offset: u32,
}

impl GapEntry {
    /// Returns `None` if a segment at `base` cannot have that position or offset.
    pub fn new(base: Offset, position: u64, offset: Offset) -> Option<Self> {
        Some(Self { position: position.try_into().ok()?, relative_offset: offset.checked_sub(base)?.try_into().ok()? })
    }

    pub fn offset(&self, base: Offset) -> Offset {
        base.saturating_add(i64::from(self.relative_offset))
    }

    fn checksum(self) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.position.to_be_bytes()), &self.relative_offset.to_be_bytes())
    }
}

impl IndexEntry for GapEntry {
    const BYTES: usize = 12;

    fn encode(&self, out: &mut Vec<u8>) {
        for value in [self.position, self.relative_offset, self.checksum()] {
            out.extend_from_slice(&value.to_be_bytes());
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let value = |at| field(bytes, at).map(u32::from_be_bytes);
        let entry = Self { position: value(0)?, relative_offset: value(4)? };
        (entry.checksum() == value(8)?).then_some(entry)
    }
}

/// An entry of `.txnindex` (T-505).
impl IndexEntry for AbortedTxn {
    const BYTES: usize = 34;

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&0_i16.to_be_bytes());
        for value in [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset] {
            out.extend_from_slice(&value.to_be_bytes());
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        if i16::from_be_bytes(field(bytes, 0)?) != 0 {
            return None;
        }
        Some(Self {
            producer_id: i64::from_be_bytes(field(bytes, 2)?),
            first_offset: i64::from_be_bytes(field(bytes, 10)?),
            last_offset: i64::from_be_bytes(field(bytes, 18)?),
            last_stable_offset: i64::from_be_bytes(field(bytes, 26)?),
        })
    }
}

impl AbortedTxn {
    /// Whether a Fetch response for `from..upper` must list this transaction (T-513, T-514).
    pub fn touches(&self, from: Offset, upper: Offset) -> bool {
        self.last_offset >= from && self.first_offset < upper
    }

    /// Returns their producer ids and first offsets as a Fetch response lists them: sorted by offset, without duplicates.
    pub fn listed(entries: &[Self]) -> Vec<(i64, Offset)> {
        let mut found: Vec<_> = entries.iter().map(|entry| (entry.producer_id, entry.first_offset)).collect();
        found.sort_unstable_by_key(|(producer_id, first_offset)| (*first_offset, *producer_id));
        found.dedup();
        found
    }

    /// Whether no later entry can touch anything below `upper`.
    pub fn ends_search(&self, upper: Offset) -> bool {
        self.last_stable_offset >= upper
    }
}

/// Like `slice::partition_point` over `0..count`, with a predicate that can fail.
pub fn partition_point<E>(count: u64, mut holds: impl FnMut(u64) -> Result<bool, E>) -> Result<u64, E> {
    let mut low = 0_u64;
    let mut high = count;
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle)? {
            low = middle.saturating_add(1);
        } else {
            high = middle;
        }
    }
    Ok(low)
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at.checked_add(N)?)?.try_into().ok()
}

#[cfg(test)]
mod tests;
