//! Takes bytes to the bucket that are not in the journal, so that only their locations enter it.
//!
//! An upload holds no lock, so its files may be appended to, sent, truncated or removed meanwhile. `Stored` is right for
//! bytes that were sent meanwhile too. So an upload that fails or is late costs nothing: a flush sends the same bytes.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::IS_SMALL;
use super::format::{Entry, Piece};
use super::node::{Node, read_held};
use super::packing::{OBJECT_BYTES, pack};
use super::spans::length;
use super::writer::{OpenName, Writer};
use crate::known_bugs::{Bug, is_in};

/// The size of an object of appends.
pub const PACK_BYTES: u64 = OBJECT_BYTES / 2;
/// Fewer bytes are not worth a piece, which every broker and every manifest must remember.
const LEAST_BYTES: u64 = if IS_SMALL { 1 } else { 64 << 10 };
/// Appends go to the bucket once they are this far ahead of the rate, and count until they are that far.
const BURST_MS: u64 = 250;
const MEMORY_MS: u64 = 2_000;
/// How long the measured rate of the database counts. Bulk appends then try it again.
const MEASURED_MS: i64 = 60_000;

/// Measures how far large appends are ahead of `cluster.database_bytes_per_second`. Those that go to the bucket count too.
/// Otherwise the database would always get that rate, and small commits would wait behind its large groups.
#[derive(Default)]
pub(super) struct Meter {
    ahead_bytes: u64,
    mono_ms: i64,
    is_beyond: bool,
    /// The bytes per second of the last large group, and when it was confirmed.
    measured: Option<(u64, i64)>,
}

impl Meter {
    /// A database that is slower than the setting would hold producers below it for ever. It gets half of its rate at most.
    pub(super) fn measure(&mut self, bytes: u64, began_mono_ms: i64, mono_ms: i64) {
        let rate = bytes.saturating_mul(1_000).checked_div(mono_ms.abs_diff(began_mono_ms));
        self.measured = rate.map(|rate| (rate, mono_ms));
    }

    /// Returns whether the rate is exceeded.
    fn add(&mut self, bytes: u64, bytes_per_second: u64, mono_ms: i64) -> bool {
        self.measured.take_if(|(_, at)| mono_ms - *at > MEASURED_MS);
        let bytes_per_second = self.measured.map_or(bytes_per_second, |(rate, _)| bytes_per_second.min(rate / 2));
        let within = |ms: u64| bytes_per_second.saturating_mul(ms) / 1_000;
        let passed_ms = u64::try_from(mono_ms.saturating_sub(self.mono_ms)).unwrap_or(0);
        // The bucket's latency slows producers, and that must not send them back at once.
        let passed_ms = if self.is_beyond { passed_ms.div_ceil(2) } else { passed_ms };
        let ahead_bytes = self.ahead_bytes.saturating_sub(within(passed_ms)).saturating_add(bytes);
        (self.ahead_bytes, self.mono_ms) = (ahead_bytes.min(within(MEMORY_MS)), mono_ms.max(self.mono_ms));
        self.is_beyond = ahead_bytes >= within(BURST_MS);
        self.is_beyond
    }
}

/// A file with bytes that are not sent.
pub struct BulkFile {
    pub(super) writer: Arc<Writer>,
    pub(super) node: Arc<Node>,
}

impl BulkFile {
    pub fn unsent_bytes(&self) -> u64 {
        let content = self.node.content.lock();
        content.size - content.sent
    }

    pub(super) fn if_beyond_rate(self) -> Option<Self> {
        let mut content = self.node.content.lock();
        let (size, mirror) = (content.size, &self.writer.mirror);
        let new_bytes = size.saturating_sub(std::mem::replace(&mut content.metered, size).max(content.sent));
        drop(content);
        let rate = mirror.limits().database_bytes_per_second;
        let is_beyond = self.writer.meter.lock().add(new_bytes, rate, mirror.now().mono_ms);
        let exists = mirror.state.lock().directory.node(self.node.number).is_some();
        (is_beyond && exists && self.unsent_bytes() >= LEAST_BYTES).then_some(self)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Appends,
    /// A file that compaction writes.
    Rewritten,
}

/// One object before its upload.
pub struct Pack {
    writer: Arc<Writer>,
    kind: Kind,
    name: OpenName,
    bytes: Bytes,
    /// The file of each piece, and how often it had been truncated.
    files: Vec<(Arc<Node>, u64)>,
    pieces: Vec<Piece>,
}

impl Pack {
    /// Reads the next unsent bytes of as many files as fit. Returns `None` if there are none.
    pub fn of(files: &[BulkFile]) -> io::Result<Option<Self>> {
        Self::read(files, Kind::Appends, PACK_BYTES)
    }

    pub(super) fn of_rewritten(file: &BulkFile) -> io::Result<Option<Self>> {
        Self::read(std::slice::from_ref(file), Kind::Rewritten, OBJECT_BYTES)
    }

    fn read(offered: &[BulkFile], kind: Kind, max_bytes: u64) -> io::Result<Option<Self>> {
        let (mut bytes, mut files, mut ranges) = (Vec::new(), Vec::new(), Vec::<Range<u64>>::new());
        for BulkFile { writer, node } in offered {
            let exists = writer.mirror.state.lock().directory.node(node.number).is_some();
            let content = node.content.lock();
            let range = content.sent..content.size.min(content.sent + max_bytes - bytes.len() as u64);
            let (local, truncations) = (content.local.part(&range), content.truncations);
            drop(content);
            if exists && !range.is_empty() {
                bytes.reserve_exact(super::cache::as_usize(length(&range)));
                read_held(&local, &range, &mut bytes)?;
                files.push((Arc::clone(node), truncations));
                ranges.push(range);
            }
        }
        let Some(BulkFile { writer, .. }) = offered.first().filter(|_| !files.is_empty()) else { return Ok(None) };
        let name = writer.open_name();
        let pieces = pack(name.1, &bytes, ranges)?;
        Ok(Some(Self { writer: Arc::clone(writer), kind, name, bytes: bytes.into(), files, pieces }))
    }

    /// Uploads the object, and only then sends its pieces. Returns its size.
    pub fn upload(self) -> io::Result<usize> {
        let (mirror, size) = (&self.writer.mirror, self.bytes.len());
        let uploaded = mirror.upload(&self.name.1, &self.bytes).map_err(io::Error::other);
        if !is_in(if self.kind == Kind::Appends { Bug::BulkStoredBeforeUpload } else { Bug::StoredBeforeUpload }) {
            uploaded?;
        }
        for ((node, truncations), piece) in self.files.iter().zip(self.pieces) {
            let (_changing, file, wall_ms) = (node.changing.lock(), node.number, mirror.now().wall_ms);
            let mut state = mirror.state.lock();
            if node.content.lock().truncations != *truncations || state.directory.node(file).is_none() {
                continue;
            }
            state.send(Entry::Stored { file, used: piece.range(), piece })?;
            if self.kind == Kind::Appends {
                // An empty write dates the file, makes a checkpoint due, and has followers download the piece.
                let at = node.content.lock().sent;
                state.send(Entry::Write { file, at, bytes: Bytes::new(), wall_ms })?;
            }
        }
        Ok(size)
    }
}

#[cfg(simulator)]
impl Writer {
    /// Returns the segments that have unsent bytes.
    pub fn bulk_files(self: &Arc<Self>) -> Vec<BulkFile> {
        let state = self.mirror.state.lock();
        let segments = state.directory.dirs().values().flat_map(super::view::segments);
        let files = segments.map(|(_, node)| BulkFile { writer: Arc::clone(self), node: Arc::clone(node) });
        files.filter(|file| file.unsent_bytes() > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Meter;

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
