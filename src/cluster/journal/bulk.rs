//! Takes bytes to the bucket that are not in the journal, so that only their locations enter it.
//!
//! An upload holds no lock, so its files may be appended to, sent, truncated or removed meanwhile. `Stored` is right for
//! bytes that were sent meanwhile too. So an upload that fails or is late costs nothing: a flush sends the same bytes.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::disk::FlushedAppends;

use crate::cache::chunks::as_usize;
use crate::checkpoints::lifetime::{RecordRetention, topic_at};
use crate::checkpoints::packing::pack;
use crate::journal::format::{Entry, FileNumber, PAGED, Piece};
use crate::journal::writer::{LeaderWriter, OpenName};
use crate::state::file::{ReplicatedFile, read_held};
use crate::state::spans::length;

/// Appends go to the bucket once they are this far ahead of the rate, and count until they are that far.
const BURST_MS: u64 = 250;
const MEMORY_MS: u64 = 2_000;
/// How long the measured rate of the database counts. Bulk appends then try it again.
const MEASURED_MS: i64 = 60_000;
/// The light topics together get the database's rate divided by this, however much the others write.
const LIGHT_DIVISOR: u64 = 4;

/// Measures how far appends are ahead of `cluster.database_bytes_per_second`. Those that go to the bucket count too.
/// Otherwise the database would always get that rate, and small commits would wait for its large frames.
#[derive(Default)]
pub(crate) struct Meter {
    ahead_bytes: u64,
    mono_ms: i64,
    is_beyond: bool,
    /// The bytes per second of the last large frame, and when it was confirmed.
    measured: Option<(u64, i64)>,
    topics: TopicRates,
}

/// Keys spread a heavy load thinly over the partitions, so only the topic's rate tells it from a light one.
#[derive(Default)]
struct TopicRates {
    since_mono_ms: i64,
    bytes: SortedMap<String, u64>,
    heavy: SortedSet<String>,
}

impl TopicRates {
    /// Returns whether the topic is heavy. Each second, the slowest topics that fit into `light_rate` together become light.
    fn add(&mut self, topic: &str, bytes: u64, light_rate: u64, mono_ms: i64) -> bool {
        let passed_ms = mono_ms.abs_diff(self.since_mono_ms);
        if passed_ms >= 1_000 {
            let mut topics = Vec::from_iter(std::mem::take(&mut self.bytes));
            topics.sort_by_key(|(_, bytes)| *bytes);
            self.since_mono_ms = mono_ms;
            self.heavy.clear();
            let mut total_bytes = 0;
            for (topic, bytes) in topics {
                total_bytes += bytes;
                if total_bytes * 1_000 / passed_ms > light_rate {
                    self.heavy.insert(topic);
                }
            }
        }
        *self.bytes.entry(topic.to_owned()).or_default() += bytes;
        self.heavy.contains(topic)
    }
}

impl Meter {
    /// A database that is slower than the setting would hold producers below it for ever. It gets half of its rate at most.
    pub(crate) fn measure(&mut self, bytes: u64, began_mono_ms: i64, mono_ms: i64) {
        let rate = bytes.saturating_mul(1_000).checked_div(mono_ms.abs_diff(began_mono_ms));
        self.measured = rate.map(|rate| (rate, mono_ms));
    }

    fn rate(&self, configured: u64) -> u64 {
        self.measured.map_or(configured, |(rate, _)| configured.min(rate / 2))
    }

    /// Returns whether the rate is exceeded.
    fn add(&mut self, bytes: u64, bytes_per_second: u64, mono_ms: i64) -> bool {
        self.measured.take_if(|(_, at)| mono_ms - *at > MEASURED_MS);
        let bytes_per_second = self.rate(bytes_per_second);
        let within = |ms: u64| bytes_per_second.saturating_mul(ms) / 1_000;
        let passed_ms = u64::try_from(mono_ms.saturating_sub(self.mono_ms)).unwrap_or(0);
        // The bucket's latency slows producers, and that must not send them back at once.
        let drained_bytes = if self.is_beyond { within(passed_ms) / 2 } else { within(passed_ms) };
        let ahead_bytes = self.ahead_bytes.saturating_sub(drained_bytes).saturating_add(bytes);
        self.ahead_bytes = ahead_bytes.min(within(MEMORY_MS));
        self.mono_ms = mono_ms.max(self.mono_ms);
        self.is_beyond = ahead_bytes >= within(BURST_MS);
        self.is_beyond
    }
}

impl LeaderWriter {
    /// A file that was removed has none.
    pub fn unsent_bytes(&self, file: FileNumber) -> u64 {
        let Some(replicated) = self.file(file) else { return 0 };
        let content = replicated.content.lock();
        content.size - content.sent
    }

    /// That of a file whose appends are to be uploaded.
    pub fn lifetime_of(&self, file: FileNumber) -> RecordRetention {
        self.file(file).map_or(RecordRetention::Unknown, |replicated| replicated.content.lock().lifetime)
    }

    fn file(&self, file: FileNumber) -> Option<Arc<ReplicatedFile>> {
        self.replicated_state.state.lock().directory.file(file).cloned()
    }

    /// Counts the file's new bytes towards the database's rate, and returns whether they should go to the bucket.
    pub(crate) fn prefers_upload(&self, replicated: &ReplicatedFile, path: &str, appends: FlushedAppends) -> bool {
        let sizes = self.replicated_state.sizes();
        let mut content = replicated.content.lock();
        let unsent_bytes = content.size - content.sent;
        let is_small = unsent_bytes < sizes.least_plain_piece_bytes.min(sizes.least_piece_bytes);
        if is_small && appends != FlushedAppends::Plain {
            return false;
        }
        let new_bytes = content.size.saturating_sub(content.metered.max(content.sent));
        let new_bytes = new_bytes + std::mem::take(&mut content.uploaded_unmetered);
        content.metered = content.size;
        drop(content);
        let rate = self.replicated_state.limits().database_bytes_per_second;
        let mono_ms = self.replicated_state.now().mono_ms;
        let topic = topic_at(path).unwrap_or(path);
        let mut meter = self.meter.lock();
        let is_beyond = meter.add(new_bytes, rate, mono_ms);
        let light_rate = sizes.least_piece_bytes.max(meter.rate(rate) / LIGHT_DIVISOR);
        let is_heavy = meter.topics.add(topic, new_bytes, light_rate, mono_ms);
        drop(meter);
        if !is_beyond || is_small && !is_heavy {
            return false;
        }
        unsent_bytes >= sizes.least_piece_bytes
            || appends == FlushedAppends::Plain && self.replicated_state.format() >= PAGED
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Appends,
    /// A file that compaction writes.
    Rewritten,
}

/// One object before its upload.
pub struct PendingUploadObject {
    writer: Arc<LeaderWriter>,
    kind: Kind,
    object: OpenName,
    bytes: Bytes,
    /// The file of each piece, and how often it had been truncated.
    files: Vec<(Arc<ReplicatedFile>, u64)>,
    pieces: Vec<Piece>,
}

impl PendingUploadObject {
    /// Reads the next unsent bytes of as many files as fit. Returns `None` if there are none.
    pub fn of(writer: &Arc<LeaderWriter>, files: &[FileNumber]) -> io::Result<Option<Self>> {
        Self::read(writer, files, Kind::Appends, writer.replicated_state.sizes().pack_bytes())
    }

    pub(crate) fn of_rewritten(writer: &Arc<LeaderWriter>, file: FileNumber) -> io::Result<Option<Self>> {
        Self::read(writer, &[file], Kind::Rewritten, writer.replicated_state.sizes().object_bytes)
    }

    fn read(
        writer: &Arc<LeaderWriter>,
        offered: &[FileNumber],
        kind: Kind,
        max_bytes: u64,
    ) -> io::Result<Option<Self>> {
        // The name comes first, so that a purge waits for bytes whose file is removed from here on.
        let object = writer.open_name();
        // A list that grew with each file would be copied each time.
        let unsent_bytes: u64 = offered.iter().map(|file| writer.unsent_bytes(*file)).sum();
        let mut bytes = Vec::with_capacity(as_usize(unsent_bytes.min(max_bytes)));
        let mut files = Vec::new();
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for replicated in offered.iter().filter_map(|file| writer.file(*file)) {
            let mut content = replicated.content.lock();
            let range = content.sent..content.size.min(content.sent + max_bytes - bytes.len() as u64);
            // An upload also takes what was appended after its offer. Without those bytes, a load would seem to fall below
            // the database's rate as soon as it goes to the bucket.
            content.uploaded_unmetered += range.end.saturating_sub(content.metered.max(range.start));
            content.metered = content.metered.max(range.end);
            let local = content.local.part(&range);
            let truncations = content.truncations;
            drop(content);
            if !range.is_empty() {
                bytes.reserve_exact(as_usize(length(&range)));
                read_held(&local, &range, &mut bytes)?;
                files.push((replicated, truncations));
                ranges.push(range);
            }
        }
        if files.is_empty() {
            return Ok(None);
        }
        let pieces = pack(object.name, &bytes, ranges)?;
        Ok(Some(Self { writer: Arc::clone(writer), kind, object, bytes: bytes.into(), files, pieces }))
    }

    /// Uploads the object, and only then sends its pieces. Returns its size.
    pub fn upload(self) -> io::Result<usize> {
        let replicated_state = &self.writer.replicated_state;
        let size = self.bytes.len();
        let bug = if self.kind == Kind::Appends { Bug::BulkStoredBeforeUpload } else { Bug::StoredBeforeUpload };
        match replicated_state.upload(&self.object.name, &self.bytes) {
            Ok(()) => {}
            Err(_) if is_in(bug) => {}
            Err(error) => return Err(io::Error::other(error)),
        }
        for ((replicated, truncations), piece) in self.files.iter().zip(self.pieces) {
            let _changing = replicated.changing.lock();
            let file = replicated.number;
            let wall_ms = replicated_state.now().wall_ms;
            let mut state = replicated_state.state.lock();
            if replicated.content.lock().truncations != *truncations || state.directory.file(file).is_none() {
                continue;
            }
            state.send(Entry::Stored { file, used: piece.range(), piece })?;
            if self.kind == Kind::Appends {
                // An empty write dates the file, makes a checkpoint due, and has followers download the piece.
                let at = replicated.content.lock().sent;
                state.send(Entry::Write { file, at, bytes: Bytes::new(), wall_ms })?;
            }
        }
        Ok(size)
    }
}

#[cfg(feature = "testing")]
impl LeaderWriter {
    /// Lengthens each file by a piece of one new object, and returns the object's name. Nothing is uploaded, so a benchmark
    /// can build terabytes, of which it must read nothing.
    pub fn append_stand_ins(&self, paths: &[String], length: u32) -> io::Result<String> {
        let object = self.open_name();
        let object_bytes = paths.iter().map(|_| length).sum();
        let mut state = self.replicated_state.state.lock();
        for (index, path) in (0..).zip(paths) {
            let replicated = Arc::clone(state.directory.find(path)?);
            let piece = Piece {
                at: replicated.size(),
                length,
                crc: 0,
                object: object.name,
                offset: index * length,
                object_bytes,
            };
            state.send(Entry::Stored { file: replicated.number, used: piece.range(), piece })?;
        }
        Ok(self.replicated_state.bucket.data_name(&object.name))
    }

    /// Returns the segments that have unsent bytes.
    pub fn bulk_files(&self) -> Vec<FileNumber> {
        let state = self.replicated_state.state.lock();
        let segments = state.directory.dirs().values().flat_map(crate::cache::view::segments);
        let mut files: Vec<FileNumber> = segments.map(|(_, replicated)| replicated.number).collect();
        drop(state);
        files.retain(|file| self.unsent_bytes(*file) > 0);
        files
    }
}

#[cfg(test)]
mod tests {
    use super::{Meter, TopicRates};

    #[test]
    fn the_slowest_topics_are_light_as_far_as_they_fit() {
        let mut rates = TopicRates::default();
        for (mono_ms, topic, bytes, is_heavy) in [
            (0, "keyed", 700, false),
            (10, "light", 600, false),
            (20, "trickle", 1, false),
            (1_000, "keyed", 1, true),
            (1_010, "light", 600, false),
            (1_020, "new", 1, false),
            (2_000, "keyed", 5_000, false),
            (3_000, "keyed", 5_000, true),
            (9_000, "keyed", 1, false),
        ] {
            assert_eq!(rates.add(topic, bytes, 1_000, mono_ms), is_heavy, "at {mono_ms} ms");
        }
    }

    #[test]
    fn the_bucket_is_used_from_a_burst_until_the_appends_have_slowed() {
        let mut meter = Meter::default();
        for (mono_ms, bytes, is_beyond) in [
            (0, 200, false),
            (200, 200, false),
            (200, 100, true),
            (300, 1_000_000, true),
            (2_000, 0, true),
            (4_000, 0, false),
        ] {
            assert_eq!(meter.add(bytes, 1_000, mono_ms), is_beyond, "at {mono_ms} ms");
        }
        assert!(meter.add(0, 0, 9_000), "a rate of 0 leaves nothing to the database");
        meter.measure(400, 9_000, 10_000);
        assert_eq!([10_000, 80_000].map(|mono_ms| meter.add(100, 1_000, mono_ms)), [true, false], "a slow database");
    }
}
