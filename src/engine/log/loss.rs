//! What a restore knows about the records that it has lost, and how wide a log's gap must therefore be (T-753).

use super::restore_gaps::{MAX_GAP_OFFSETS, RestoreGapKind, RestoreGaps};
use super::segments::partition_dir;
use crate::catalog::Topic;
use crate::fields::{RowReader, RowWriter};
use crate::{Offset, PartitionId, SortedMap, SortedSet, TopicId};

const VERSION: u8 = 1;
/// An estimate allows for this many times a log's peak rate.
const RATE_FACTOR: i64 = 10;
/// An estimate has at least this many offsets, and one more for each second.
const LEAST_OFFSETS: i64 = 1_000;
/// No changelog gets this many records in a second, because one thread writes it.
const ANY_RATE: i64 = 10_000_000;
/// Kafka Streams and Faust give this ending to the changelogs that they create.
const CHANGELOG_SUFFIX: &str = "-changelog";

/// Where a log ended before the restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndBeforeRestore {
    /// No reader has been beyond this offset.
    Certain(Offset),
    /// The log was seen to reach this offset, and may have gone on.
    AtLeast(Offset),
}

impl EndBeforeRestore {
    pub const NOTHING_LOST: Self = Self::Certain(0);
    pub const UNKNOWN: Self = Self::AtLeast(0);

    pub fn offset(self) -> Offset {
        match self {
            Self::Certain(end) | Self::AtLeast(end) => end,
        }
    }

    /// Returns the end of a log that has suffered both losses.
    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Certain(one), Self::Certain(other)) => Self::Certain(one.max(other)),
            (Self::AtLeast(_), _) | (_, Self::AtLeast(_)) => Self::AtLeast(self.offset().max(other.offset())),
        }
    }
}

/// How much a restore knows of where the logs had ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndCertainty {
    Certain,
    /// Some ends are not, as those of topics that were deleted after the restored state.
    Partial,
    Estimated,
}

/// The operator's choice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RestoreGapSize {
    #[default]
    Automatic,
    /// There is no gap, and the lost offsets are used again.
    NoGap,
    /// Every log gets this gap, or a wider one if it must pass an end that is visible.
    Offsets(i64),
}

/// A restore stores this beside its mark, and the next startup makes the gaps from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreLossNote {
    /// The time at which it was written. Each gap names its note, so that an interrupted startup makes no second one.
    pub number: i64,
    /// Writes from this time on may be lost. If the restore does not know it, startup takes the time of the last write.
    pub since_wall_ms: Option<i64>,
    /// Partitions from this id on were created after the restore. The first startup sets it.
    pub parts_end: Option<i64>,
    pub size: RestoreGapSize,
    /// The topics that the operator has named as changelogs.
    pub changelogs: SortedSet<String>,
    /// By the name of the partition's directory.
    pub ends: SortedMap<String, EndBeforeRestore>,
    /// The end of every partition that is not in `ends`.
    pub other_ends: EndBeforeRestore,
}

impl RestoreLossNote {
    /// Returns the note of a restore that can see nothing of what it has lost.
    pub fn unknown(now_wall_ms: i64) -> Self {
        Self {
            number: now_wall_ms.max(0),
            since_wall_ms: None,
            parts_end: None,
            size: RestoreGapSize::Automatic,
            changelogs: SortedSet::new(),
            ends: SortedMap::new(),
            other_ends: EndBeforeRestore::UNKNOWN,
        }
    }

    pub fn end_of(&self, dir: &str) -> EndBeforeRestore {
        self.ends.get(dir).copied().unwrap_or(self.other_ends)
    }

    /// Declares that the data with the topics `latest` had all that readers were given. `ends` must have every log that is
    /// longer there than in the restored data. Nothing shows where a partition had ended that the latest data lacks.
    pub fn make_certain(&mut self, restored: &[Topic], latest: &[Topic]) {
        let kept: SortedMap<TopicId, i32> = latest.iter().map(|topic| (topic.id, topic.partition_count())).collect();
        let mut ends = SortedMap::new();
        for topic in restored {
            for (index, _) in topic.numbered_parts() {
                let dir = partition_dir(topic.name.as_str(), index);
                let seen = self.end_of(&dir).offset();
                if kept.get(&topic.id).is_none_or(|count| index >= *count) {
                    ends.insert(dir, EndBeforeRestore::AtLeast(seen));
                } else if seen > 0 {
                    ends.insert(dir, EndBeforeRestore::Certain(seen));
                }
            }
        }
        self.ends = ends;
        self.other_ends = EndBeforeRestore::NOTHING_LOST;
    }

    /// Adds the loss of an earlier restore whose gaps no broker has made. The ends are not certain then.
    pub fn take_over(&mut self, earlier: &Self) {
        self.since_wall_ms = self.since_wall_ms.into_iter().chain(earlier.since_wall_ms).min();
        if let (RestoreGapSize::Automatic, RestoreGapSize::Offsets(_)) = (self.size, earlier.size) {
            self.size = earlier.size;
        }
        self.changelogs.extend(earlier.changelogs.iter().cloned());
        for (dir, end) in &earlier.ends {
            self.raise_end(dir.clone(), end.offset());
        }
    }

    /// Notes that the log in `dir` was seen to reach `end`.
    pub fn raise_end(&mut self, dir: String, end: Offset) {
        let seen = self.end_of(&dir).and(EndBeforeRestore::AtLeast(end));
        self.ends.insert(dir, seen);
    }

    pub fn certainty(&self) -> EndCertainty {
        match self.other_ends {
            EndBeforeRestore::AtLeast(_) => EndCertainty::Estimated,
            EndBeforeRestore::Certain(_)
                if self.ends.values().all(|end| matches!(end, EndBeforeRestore::Certain(_))) =>
            {
                EndCertainty::Certain
            }
            EndBeforeRestore::Certain(_) => EndCertainty::Partial,
        }
    }

    pub fn has_lost_nothing(&self) -> bool {
        self.ends.is_empty() && self.other_ends == EndBeforeRestore::NOTHING_LOST
    }

    pub fn encode(&self) -> Vec<u8> {
        let size = match self.size {
            RestoreGapSize::Automatic => -1,
            RestoreGapSize::NoGap => 0,
            RestoreGapSize::Offsets(offsets) => offsets,
        };
        let mut out = RowWriter::versioned(VERSION);
        out.i64(self.number).i64(self.since_wall_ms.unwrap_or(-1)).i64(self.parts_end.unwrap_or(-1)).i64(size);
        out.count(self.changelogs.len());
        for topic in &self.changelogs {
            out.text(topic);
        }
        out.count(self.ends.len());
        for (dir, end) in &self.ends {
            write_end(out.text(dir), *end);
        }
        write_end(&mut out, self.other_ends);
        let mut bytes = out.finish();
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        bytes
    }

    /// Returns `None` if the bytes are damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, sum) = bytes.split_last_chunk()?;
        let mut reader =
            RowReader::versioned(fields, VERSION).filter(|_| crc32c::crc32c(fields).to_be_bytes() == *sum)?;
        let mut note = Self::unknown(reader.i64()?);
        note.since_wall_ms = Some(reader.i64()?).filter(|wall_ms| *wall_ms >= 0);
        note.parts_end = Some(reader.i64()?).filter(|part| *part >= 0);
        note.size = match reader.i64()? {
            ..0 => RestoreGapSize::Automatic,
            0 => RestoreGapSize::NoGap,
            offsets => RestoreGapSize::Offsets(offsets),
        };
        for _ in 0..reader.count()? {
            note.changelogs.insert(reader.text()?.to_owned());
        }
        for _ in 0..reader.count()? {
            note.ends.insert(reader.text()?.to_owned(), read_end(&mut reader)?);
        }
        note.other_ends = read_end(&mut reader)?;
        Some(note)
    }
}

fn write_end(out: &mut RowWriter, end: EndBeforeRestore) {
    out.u8(matches!(end, EndBeforeRestore::Certain(_)).into()).i64(end.offset());
}

fn read_end(reader: &mut RowReader<'_>) -> Option<EndBeforeRestore> {
    Some(if reader.u8()? == 1 {
        EndBeforeRestore::Certain(reader.i64()?)
    } else {
        EndBeforeRestore::AtLeast(reader.i64()?)
    })
}

/// How much speaks for a topic being the changelog of an exactly-once store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Changelog {
    No,
    /// Only its name does.
    ByName,
    /// It belongs to an application of Kafka Streams, and has had no transaction.
    OfStreams,
    Certain,
}

/// What a restored log ends with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LastBatchKind {
    None,
    Plain,
    /// A log with an open transaction counts as this too, because its marker is still to come.
    Transactional,
}

/// What one log may have lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogLoss {
    /// The number of the latest note.
    pub note: i64,
    changelog: Changelog,
    pub since_wall_ms: i64,
    size: RestoreGapSize,
    end: EndBeforeRestore,
}

/// A partition as the notes name it.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct LossNotePartition<'a> {
    pub id: PartitionId,
    pub dir: &'a str,
    pub topic: &'a str,
    /// Whether the topology of a streams group has the topic as a changelog.
    pub is_stated_changelog: bool,
    /// Whether any partition of the topic was ever added to a transaction.
    pub has_had_transactions: bool,
    /// The [ids](streams_application) of all exactly-once applications of Kafka Streams.
    pub applications: &'a SortedSet<String>,
}

impl LossNotePartition<'_> {
    fn changelog(&self, notes: &[RestoreLossNote]) -> Changelog {
        if notes.iter().any(|note| note.changelogs.contains(self.topic)) {
            return Changelog::Certain;
        }
        if !self.is_stated_changelog && !self.topic.ends_with(CHANGELOG_SUFFIX) {
            return Changelog::No;
        }
        let mut prefixes = self.topic.match_indices('-').filter_map(|(at, _)| self.topic.get(..at));
        if self.has_had_transactions {
            Changelog::Certain
        } else if self.is_stated_changelog || prefixes.any(|prefix| self.applications.contains(prefix)) {
            Changelog::OfStreams
        } else {
            Changelog::ByName
        }
    }
}

/// Returns the application id in a transactional id of Kafka Streams, which is `APPLICATION-UUID-THREAD`.
pub fn streams_application(transactional_id: &str) -> Option<&str> {
    let (mut rest, thread) = transactional_id.rsplit_once('-')?;
    thread.parse::<u32>().ok()?;
    for digits in [12, 4, 4, 4, 8] {
        let (front, part) = rest.rsplit_once('-')?;
        if part.len() != digits || !part.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        rest = front;
    }
    Some(rest)
}

impl LogLoss {
    /// Returns what each note says about a partition, oldest first. It is empty if the partition needs no gap.
    pub fn of(notes: &[RestoreLossNote], part: LossNotePartition<'_>) -> Vec<Self> {
        let changelog = part.changelog(notes);
        let mut losses = Vec::new();
        for note in notes.iter().filter(|note| note.parts_end.is_none_or(|end| part.id.0 < end)) {
            let end = note.end_of(part.dir);
            if note.size == RestoreGapSize::NoGap {
                losses.clear();
            } else if end != EndBeforeRestore::NOTHING_LOST || note.size != RestoreGapSize::Automatic {
                let since_wall_ms = note.since_wall_ms.unwrap_or(0);
                losses.push(Self { note: note.number, changelog, since_wall_ms, size: note.size, end });
            }
        }
        losses
    }

    /// Joins the losses for which the log has no gap yet, as those of two restores with no startup between them.
    pub fn uncovered(losses: &[Self], gaps: &RestoreGaps) -> Option<Self> {
        let is_uncovered = |loss: &&Self| gaps.all().iter().all(|gap| gap.note != loss.note);
        losses.iter().rev().take_while(is_uncovered).copied().reduce(|later, earlier| Self {
            since_wall_ms: later.since_wall_ms.min(earlier.since_wall_ms),
            end: later.end.and(earlier.end),
            ..later
        })
    }

    /// An exactly-once store needs the refusal even if its changelog is empty, while a marker stalls a table of Faust.
    pub fn kind(&self, last: LastBatchKind) -> RestoreGapKind {
        match (self.changelog, last) {
            (Changelog::Certain, _)
            | (Changelog::OfStreams, LastBatchKind::None | LastBatchKind::Transactional)
            | (Changelog::ByName, LastBatchKind::Transactional) => RestoreGapKind::Refusing,
            (Changelog::No, LastBatchKind::Transactional) => RestoreGapKind::Open,
            (Changelog::OfStreams, LastBatchKind::Plain)
            | (Changelog::ByName | Changelog::No, LastBatchKind::None | LastBatchKind::Plain) => RestoreGapKind::Hidden,
        }
    }

    /// Returns the offset of the marker for a log whose records end at `end`, or `None` if it has lost nothing.
    /// `peak_rate` gives the most records that the log has got in a second. It is called only for an estimate.
    ///
    /// An estimate is a sum in which the lost time has its own term. A second restore from the same backup thus passes
    /// the first one's gap and the records that have followed it.
    pub fn marker<E>(
        &self,
        kind: RestoreGapKind,
        end: Offset,
        now_wall_ms: i64,
        peak_rate: &dyn Fn() -> Result<i64, E>,
    ) -> Result<Option<Offset>, E> {
        let offsets = match (self.size, self.end) {
            (RestoreGapSize::NoGap, _) => return Ok(None),
            (RestoreGapSize::Offsets(offsets), _) => offsets,
            (RestoreGapSize::Automatic, EndBeforeRestore::Certain(lost_end)) if lost_end <= end => return Ok(None),
            (RestoreGapSize::Automatic, EndBeforeRestore::Certain(_)) => 0,
            (RestoreGapSize::Automatic, EndBeforeRestore::AtLeast(_)) => {
                let rate = match kind {
                    RestoreGapKind::Open | RestoreGapKind::Hidden => {
                        peak_rate()?.saturating_mul(RATE_FACTOR).saturating_add(1)
                    }
                    RestoreGapKind::Refusing => ANY_RATE,
                };
                let lost_ms = now_wall_ms.saturating_sub(self.since_wall_ms).max(0);
                // One second more covers a burst that is faster than a whole second's rate.
                (rate.saturating_mul(lost_ms.saturating_add(1_000)) / 1_000).saturating_add(LEAST_OFFSETS)
            }
        };
        // A reader can be at the lost end itself, and that position must be inside the gap.
        let visible = self.end.offset().saturating_sub(end).saturating_add(1);
        Ok(Some(end.saturating_add(offsets.max(visible).min(MAX_GAP_OFFSETS))))
    }
}

/// Finds the most offsets that a log has used in a second, from points of it in the order of their offsets.
#[derive(Debug, Default)]
pub struct PeakRate {
    pub per_second: i64,
    /// When the current stretch of at least a second began, and the offsets that it has used.
    stretch: Option<(i64, i64)>,
}

impl PeakRate {
    /// Notes that this many offsets were used between the last point and this time.
    pub fn add(&mut self, wall_ms: i64, offsets: i64) {
        let (since_ms, used) = self.stretch.get_or_insert((wall_ms, 0));
        *used = used.saturating_add(offsets);
        let took_ms = wall_ms.saturating_sub(*since_ms).saturating_abs();
        let rate = used.saturating_mul(1_000).checked_div(took_ms.max(1_000)).unwrap_or(0);
        self.per_second = self.per_second.max(rate);
        if took_ms >= 1_000 {
            self.stretch = Some((wall_ms, 0));
        }
    }
}

#[cfg(test)]
mod tests;
