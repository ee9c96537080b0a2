//! Writes a segment and its indexes under temporary names.

use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_engine::Offset;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::log::segments::{FileKind, MAX_SEGMENT_BYTES};
use oncelog_engine::log::{GapEntry, IndexEntry, SegmentStats};

use super::swap::{CLEANED_KINDS, cleaned_path, remove_cleaned};
use crate::StoreError;
use crate::disk::File;
use crate::log::segment::{LogDir, REBUILD_INTERVAL, WALK_BYTES, path_text};
use crate::log::window::as_u64;

/// The file is flushed whenever this much is unflushed. A flush of the whole file system then never waits for more.
pub(super) const SYNC_BYTES: u64 = 8 << 20;

/// Dropping an unfinished output removes its files.
pub(super) struct Output {
    location: LogDir,
    /// The files in the order of [`CLEANED_KINDS`]. There are none once the output is finished.
    files: Vec<BufferedFile>,
    stats: SegmentStats,
    /// The offset after the last batch.
    reached: Offset,
    /// The free disk space that the output leaves alone.
    spared_bytes: u64,
    synced_bytes: u64,
}

struct BufferedFile {
    kind: FileKind,
    path: PathBuf,
    file: Arc<dyn File>,
    written: u64,
    buffer: Vec<u8>,
}

impl Output {
    /// Compaction never takes the free space below `low_free_bytes`, where records are refused. If it is below that
    /// already, compaction may be the only way to free some, and uses up to half of the rest.
    pub(super) fn create(location: &LogDir, base: Offset, low_free_bytes: u64) -> Result<Self, StoreError> {
        let free = free_bytes(location)?;
        let spared_bytes = if free > low_free_bytes { low_free_bytes } else { free / 2 };
        let stats = SegmentStats::empty(base, 0);
        let mut output =
            Self { location: location.clone(), files: Vec::new(), stats, reached: base, spared_bytes, synced_bytes: 0 };
        for kind in CLEANED_KINDS {
            let path = cleaned_path(location, base, kind);
            let file =
                if kind == FileKind::Log { location.disk.create_bulk(&path) } else { location.disk.create(&path) };
            let file = file.map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
            output.files.push(BufferedFile { kind, path, file, written: 0, buffer: Vec::new() });
        }
        Ok(output)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.stats.bytes
    }

    pub(super) fn append(&mut self, batch: &[u8]) -> Result<(), StoreError> {
        let fits = self.stats.bytes.saturating_add(as_u64(batch.len())) <= MAX_SEGMENT_BYTES;
        let Some(header) = BatchHeader::read(batch).filter(|_| fits) else {
            let path = path_text(&self.location.path(self.stats.base, FileKind::Log));
            return Err(StoreError::damaged(format!("{path}: the compacted segment would exceed 2 GiB")));
        };
        let gap = GapEntry::new(self.stats.base, self.stats.bytes, header.base_offset)
            .filter(|_| header.base_offset != self.reached);
        self.reached = header.next_offset();
        let (stats, offset, time) = self.stats.with(&header, as_u64(batch.len()), REBUILD_INTERVAL);
        self.stats = stats;
        for file in &mut self.files {
            match file.kind {
                FileKind::Log => file.buffer.extend_from_slice(batch),
                FileKind::OffsetIndex => offset.iter().for_each(|entry| entry.encode(&mut file.buffer)),
                FileKind::TimeIndex => time.iter().for_each(|entry| entry.encode(&mut file.buffer)),
                FileKind::Gaps => gap.iter().for_each(|entry| entry.encode(&mut file.buffer)),
                FileKind::TransactionIndex | FileKind::Snapshot => {}
            }
        }
        if self.files.iter().any(|file| file.buffer.len() >= WALK_BYTES) {
            self.write()?;
        }
        if self.stats.bytes.saturating_sub(self.synced_bytes) >= SYNC_BYTES {
            self.sync()?;
        }
        Ok(())
    }

    /// Makes the files' contents durable, and leaves the files to the caller.
    pub(super) fn finish(mut self) -> Result<SegmentStats, StoreError> {
        let time = self.stats.closing_entry();
        let gap = GapEntry::new(self.stats.base, self.stats.bytes, self.reached);
        for file in &mut self.files {
            match file.kind {
                FileKind::TimeIndex => time.iter().for_each(|entry| entry.encode(&mut file.buffer)),
                FileKind::Gaps => gap.iter().for_each(|entry| entry.encode(&mut file.buffer)),
                FileKind::Log | FileKind::OffsetIndex | FileKind::TransactionIndex | FileKind::Snapshot => {}
            }
        }
        self.write()?;
        self.sync()?;
        self.files.clear();
        Ok(self.stats)
    }

    fn write(&mut self) -> Result<(), StoreError> {
        let wanted: usize = self.files.iter().map(|file| file.buffer.len()).sum();
        if free_bytes(&self.location)?.saturating_sub(as_u64(wanted)) < self.spared_bytes {
            let dir = path_text(&self.location.dir);
            return Err(StoreError::Full(format!("{dir}: the compacted segment does not fit beside the old ones")));
        }
        for file in self.files.iter_mut().filter(|file| !file.buffer.is_empty()) {
            let written = file.file.write_at(&[IoSlice::new(&file.buffer)], file.written);
            written.map_err(|error| StoreError::from_write(&path_text(&file.path), &error))?;
            file.written = file.written.saturating_add(as_u64(file.buffer.len()));
            file.buffer.clear();
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        for file in &self.files {
            file.file.sync_data().map_err(|error| StoreError::from_sync(&path_text(&file.path), &error))?;
        }
        self.synced_bytes = self.stats.bytes;
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if !self.files.is_empty() {
            remove_cleaned(&self.location, self.stats.base);
        }
    }
}

pub(super) fn free_bytes(location: &LogDir) -> Result<u64, StoreError> {
    location.disk.free_bytes().map_err(|error| StoreError::from_read("free disk space", &error))
}
