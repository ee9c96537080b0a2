//! File names, segment rolling and the placement of index entries.

use crate::batch::BatchHeader;
use crate::catalog::LogSettings;
use crate::log::index::{OffsetEntry, TimeEntry};
use crate::{Offset, PartitionId};

/// Index positions are `int32`, so this limit overrides `segment.bytes`.
pub const MAX_SEGMENT_BYTES: u64 = 2_147_483_647;

/// The longest file name that common file systems allow.
const MAX_NAME_BYTES: usize = 255;

/// The topic configs that control rolling and indexing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentSettings {
    /// The segment rolls before a batch that would exceed this size.
    pub segment_bytes: u32,
    /// The segment rolls when an index has reached this size.
    pub segment_index_bytes: u32,
    /// An index entry is added after more than this many bytes.
    pub index_interval_bytes: u32,
    /// The segment rolls before a batch that is more than this much newer than its first batch.
    pub segment_ms: i64,
}

impl SegmentSettings {
    pub fn of(settings: &LogSettings, segment_ms: i64) -> Self {
        Self {
            segment_bytes: u32::try_from(settings.segment_bytes).unwrap_or(1 << 30),
            segment_index_bytes: u32::try_from(settings.segment_index_bytes).unwrap_or(10 << 20),
            index_interval_bytes: u32::try_from(settings.index_interval_bytes).unwrap_or(4096),
            segment_ms,
        }
    }
}

/// The kinds of files that are named by an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    Log,
    OffsetIndex,
    TimeIndex,
    /// The aborted transactions. The file exists only if there are any.
    TransactionIndex,
    /// Where compaction has removed offsets. Only a compacted segment has the file.
    Gaps,
    /// The producer state just before the file's offset.
    Snapshot,
}

impl FileKind {
    pub const ALL: [Self; 6] =
        [Self::Log, Self::OffsetIndex, Self::TimeIndex, Self::TransactionIndex, Self::Gaps, Self::Snapshot];

    pub fn suffix(self) -> &'static str {
        match self {
            Self::Log => ".log",
            Self::OffsetIndex => ".index",
            Self::TimeIndex => ".timeindex",
            Self::TransactionIndex => ".txnindex",
            Self::Gaps => ".gaps",
            Self::Snapshot => ".snapshot",
        }
    }
}

/// The file of that kind and offset: twenty digits and the suffix.
pub fn file_name(offset: Offset, kind: FileKind) -> String {
    format!("{offset:020}{}", kind.suffix())
}

/// The reverse of [`file_name`]; `None` for any other name.
pub fn parse_file_name(name: &str) -> Option<(Offset, FileKind)> {
    let (digits, suffix) = name.split_at_checked(20)?;
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let kind = FileKind::ALL.into_iter().find(|kind| kind.suffix() == suffix)?;
    Some((digits.parse().ok()?, kind))
}

/// Returns the name of the file that keeps the bytes that recovery truncated at `position`.
pub fn torn_name(base: Offset, position: u64) -> String {
    format!("{base:020}-{position}.torn")
}

/// The journal's two files are named as these partitions of this topic would be.
pub const JOURNAL_TOPIC: &str = "journal";
pub const JOURNAL_PARTITIONS: [i32; 2] = [0, 1];

/// Returns the name of a partition's directory. It is Kafka's `topic-partition`, unless that is taken or too long. The
/// name then has a `+`, which no topic's name has.
pub fn partition_dir(topic: &str, partition: i32) -> String {
    if topic == JOURNAL_TOPIC && JOURNAL_PARTITIONS.contains(&partition) {
        return format!("{topic}+topic-{partition}");
    }
    let plain = format!("{topic}-{partition}");
    if plain.len() <= MAX_NAME_BYTES {
        return plain;
    }
    // A client must not be able to find two names with the same digest.
    let digest = ring::digest::digest(&ring::digest::SHA256, topic.as_bytes());
    let digest = digest.as_ref().first_chunk().map_or(0, |front| u128::from_be_bytes(*front));
    shortened(topic, &format!("+{digest:032x}-{partition}"))
}

/// Appends `suffix` to as much of `name` as fits in a file name.
fn shortened(name: &str, suffix: &str) -> String {
    let capacity = MAX_NAME_BYTES.saturating_sub(suffix.len());
    let kept = name.char_indices().take_while(|(at, c)| at.saturating_add(c.len_utf8()) <= capacity);
    kept.map(|(_, c)| c).chain(suffix.chars()).collect()
}

/// Returns the name that a partition directory gets before deletion. `unique` separates repeated deletions of one name.
/// A long name keeps its partition number, because the partitions of a topic have the same `unique`.
pub fn deleted_dir(dir: &str, unique: u128) -> String {
    let (topic, partition) = dir.split_at(dir.rfind('-').unwrap_or(dir.len()));
    shortened(topic, &format!("{partition}.{unique:032x}-delete"))
}

/// Whether the name came from [`deleted_dir`].
pub fn is_deleted_dir(dir: &str) -> bool {
    let unique = dir.strip_suffix("-delete").and_then(|kept| kept.rsplit_once('.')).map(|(_, unique)| unique);
    unique.is_some_and(|unique| unique.len() == 32 && unique.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The state of a segment that decides when it rolls and when its indexes get an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentStats {
    /// The segment's first offset.
    pub base: Offset,
    /// Bytes of whole batches.
    pub bytes: u64,
    /// Bytes since the last entry of the offset index.
    pub since_entry: u64,
    /// Largest timestamp of the first batch; `None` while the segment is empty or where it has no timestamp.
    pub first_timestamp: Option<i64>,
    /// Largest timestamp so far and the last offset of the first batch that carries it.
    pub largest: Option<(i64, Offset)>,
    /// Timestamp of the last entry of the time index.
    pub last_time: Option<i64>,
    pub offset_entries: u64,
    pub time_entries: u64,
    /// The creation time, which is used to roll if batches have no timestamps.
    pub created_ms: i64,
}

impl SegmentStats {
    pub fn empty(base: Offset, created_ms: i64) -> Self {
        Self {
            base,
            bytes: 0,
            since_entry: 0,
            first_timestamp: None,
            largest: None,
            last_time: None,
            offset_entries: 0,
            time_entries: 0,
            created_ms,
        }
    }

    /// Whether this batch must start the next segment.
    pub fn must_roll(&self, batch: &BatchHeader, size: u64, settings: &SegmentSettings, now_ms: i64) -> bool {
        if self.bytes == 0 {
            return false;
        }
        let limit = u64::from(settings.segment_bytes).min(MAX_SEGMENT_BYTES);
        let waited = match self.first_timestamp {
            Some(first) if batch.max_timestamp >= 0 => batch.max_timestamp.saturating_sub(first),
            Some(_) | None => now_ms.saturating_sub(self.created_ms),
        };
        self.bytes.saturating_add(size) > limit
            || waited > settings.segment_ms
            || relative(batch.last_offset(), self.base).is_none() && !is_filler(batch)
            || is_full(self.offset_entries, 8, settings)
            || is_full(self.time_entries, 12, settings)
    }

    /// Returns the state after appending a batch, and the index entries to write. A batch is indexed if more than
    /// `interval` bytes were appended since the last entry, so the first batch never is.
    #[must_use]
    #[inline(always)]
    pub fn with(
        &self,
        batch: &BatchHeader,
        size: u64,
        interval: u32,
    ) -> (Self, Option<OffsetEntry>, Option<TimeEntry>) {
        let mut next = *self;
        if self.bytes == 0 && batch.max_timestamp >= 0 {
            next.first_timestamp = Some(batch.max_timestamp);
        }
        if batch.max_timestamp > self.largest.map_or(-1, |(timestamp, _)| timestamp) {
            next.largest = Some((batch.max_timestamp, batch.last_offset()));
        }
        let mut offset = None;
        let mut time = None;
        if self.since_entry > u64::from(interval) {
            offset = self.offset_entry(batch);
            time = next.closing_entry();
            next.since_entry = 0;
            next.offset_entries = next.offset_entries.saturating_add(u64::from(offset.is_some()));
            next = next.with_time(time);
        }
        next.bytes = next.bytes.saturating_add(size);
        next.since_entry = next.since_entry.saturating_add(size);
        (next, offset, time)
    }

    /// Returns a time index entry for the largest timestamp, unless the index has it already. A segment also gets this
    /// entry when it is rolled or closed.
    pub fn closing_entry(&self) -> Option<TimeEntry> {
        let (timestamp, offset) = self.largest?;
        if timestamp <= self.last_time.unwrap_or(-1) {
            return None;
        }
        Some(TimeEntry { timestamp, relative_offset: relative(offset, self.base)? })
    }

    /// The segment after that entry was added to its time index.
    #[must_use]
    pub fn with_time(mut self, entry: Option<TimeEntry>) -> Self {
        if let Some(entry) = entry {
            self.last_time = Some(entry.timestamp);
            self.time_entries = self.time_entries.saturating_add(1);
        }
        self
    }

    fn offset_entry(&self, batch: &BatchHeader) -> Option<OffsetEntry> {
        Some(OffsetEntry {
            relative_offset: relative(batch.last_offset(), self.base)?,
            position: i32::try_from(self.bytes).ok()?,
        })
    }
}

/// Returns `segment.ms` minus a per-partition part of `segment.jitter.ms`, so that partitions that were created
/// together do not all roll at once.
pub fn jittered_segment_ms(segment_ms: i64, jitter_ms: i64, part: PartitionId) -> i64 {
    // A large prime, which gives neighboring ids very different jitter.
    const STRIDE: i64 = 2_654_435_761;
    let earlier = part.0.wrapping_mul(STRIDE).checked_rem_euclid(jitter_ms.min(segment_ms)).unwrap_or(0);
    segment_ms.saturating_sub(earlier)
}

/// Returns `offset` relative to `base`, or `None` if an index entry cannot hold it.
pub fn relative(offset: Offset, base: Offset) -> Option<i32> {
    let distance = offset.checked_sub(base)?;
    i32::try_from(distance).ok().filter(|distance| *distance >= 0)
}

/// Whether the batch only takes up offsets. It needs no index entry, so any number of them fit into one segment.
pub fn is_filler(batch: &BatchHeader) -> bool {
    batch.count == 0 && batch.max_timestamp < 0
}

fn is_full(entries: u64, entry_bytes: u64, settings: &SegmentSettings) -> bool {
    entries.saturating_add(1).saturating_mul(entry_bytes) > u64::from(settings.segment_index_bytes)
}

#[cfg(test)]
mod tests;
