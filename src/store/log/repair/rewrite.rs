//! Writes repaired segments. A segment may be a hard link of a backup's, so it is replaced and never written in place.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_engine::log::segments::FileKind;
use oncelog_engine::{Offset, SortedMap};

use super::LossPolicy;
use crate::StoreError;
use crate::disk::{Disk, File, TEMPORARY_SUFFIX};
use crate::log::open::{list, sync_parent};
use crate::log::segment::{LogDir, path_text, remove_if_there};
use crate::log::window::as_u64;
use crate::names::REMOVED_SUFFIX;

const CHUNK_BYTES: u64 = 1 << 20;

/// The changes to a log, in the order of their offsets.
#[derive(Default)]
pub(super) struct Edits(pub(super) Vec<Edit>);

/// Replaces some bytes of a segment, which is created if it is missing.
pub(super) struct Edit {
    pub(super) segment: Offset,
    pub(super) bytes: Range<u64>,
    pub(super) with: Vec<Part>,
    /// `Accept` if the edit is part of a hole that loses offsets.
    pub(super) needs: LossPolicy,
}

pub(super) enum Part {
    Bytes(Vec<u8>),
    /// These bytes of the backup's segment at this base offset.
    Backup(Offset, Range<u64>),
}

impl Edits {
    pub(super) fn has_lossless(&self) -> bool {
        self.0.iter().any(|edit| edit.needs == LossPolicy::Refuse)
    }

    /// Writes the segments from the first to the last. What a crash leaves of a hole is then its end, which still
    /// borders on the batch that proved how far it goes.
    pub(super) fn write(
        &self,
        location: &LogDir,
        backup: Option<(&Arc<dyn Disk>, &Path)>,
        losses: LossPolicy,
    ) -> Result<(), StoreError> {
        let backup = backup.map(|(disk, dir)| LogDir { disk: Arc::clone(disk), dir: dir.to_path_buf() });
        let mut segments: SortedMap<Offset, Vec<&Edit>> = SortedMap::new();
        for edit in self.0.iter().filter(|edit| losses == LossPolicy::Accept || edit.needs == LossPolicy::Refuse) {
            segments.entry(edit.segment).or_default().push(edit);
        }
        segments.iter().try_for_each(|(base, edits)| rewrite(location, *base, edits, backup.as_ref()))
    }
}

fn rewrite(location: &LogDir, base: Offset, edits: &[&Edit], backup: Option<&LogDir>) -> Result<(), StoreError> {
    let path = location.path(base, FileKind::Log);
    let size = match location.disk.size(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        size => size.map_err(|error| StoreError::from_read(&path_text(&path), &error))?,
    };
    // A cluster's earlier checkpoints have the removed bytes, and no operator could delete such a file.
    for edit in edits.iter().filter(|edit| !edit.bytes.is_empty() && !location.disk.is_replicated()) {
        keep(location, base, &edit.bytes)?;
    }
    let mut output = Output::create(location, &path)?;
    let mut pos = 0;
    for edit in edits {
        output.copy(location, base, pos..edit.bytes.start)?;
        for part in &edit.with {
            match (part, backup) {
                (Part::Bytes(bytes), _) => output.write(bytes)?,
                (Part::Backup(segment, bytes), Some(backup)) => output.copy(backup, *segment, bytes.clone())?,
                (Part::Backup(..), None) => {
                    return Err(StoreError::damaged(format!("{}: the plan needs a backup", path_text(&path))));
                }
            }
        }
        pos = edit.bytes.end;
    }
    output.copy(location, base, pos..size)?;
    for kind in [FileKind::OffsetIndex, FileKind::TimeIndex] {
        remove_if_there(&*location.disk, &location.path(base, kind))?;
    }
    // The old indexes must be gone, and the removed bytes kept, before the new segment appears.
    location.sync_dir()?;
    output.finish(location, &path)?;
    location.sync_dir()
}

/// Copies bytes that will be removed to a file of their own. Its name has their checksum, so that a repeated repair
/// writes the same file, and a later one at the same position another.
fn keep(location: &LogDir, base: Offset, bytes: &Range<u64>) -> Result<(), StoreError> {
    let path = |suffix: String| location.dir.join(format!("{base:020}-{}{suffix}{REMOVED_SUFFIX}", bytes.start));
    let mut output = Output::create(location, &path(String::new()))?;
    output.copy(location, base, bytes.clone())?;
    let name = path(format!("-{}", output.sum));
    output.finish(location, &name)
}

/// A file under its temporary name. Dropping it unfinished frees its space.
struct Output {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    file: Arc<dyn File>,
    size: u64,
    sum: u32,
}

impl Output {
    fn create(location: &LogDir, path: &Path) -> Result<Self, StoreError> {
        let path = PathBuf::from(format!("{}{TEMPORARY_SUFFIX}", path.display()));
        let file = location.disk.create(&path).map_err(|error| StoreError::from_write(&path_text(&path), &error))?;
        Ok(Self { disk: Arc::clone(&location.disk), path, file, size: 0, sum: 0 })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        let written = self.file.write_at(&[IoSlice::new(bytes)], self.size);
        written.map_err(|error| StoreError::from_write(&path_text(&self.path), &error))?;
        self.size = self.size.saturating_add(as_u64(bytes.len()));
        self.sum = crc32c::crc32c_append(self.sum, bytes);
        Ok(())
    }

    fn copy(&mut self, from: &LogDir, segment: Offset, mut bytes: Range<u64>) -> Result<(), StoreError> {
        while !bytes.is_empty() {
            let chunk = bytes.start..bytes.end.min(bytes.start.saturating_add(CHUNK_BYTES));
            let found = super::pieces::read(from, segment, &chunk)?;
            if as_u64(found.len()) < chunk.end - chunk.start {
                let path = path_text(&from.path(segment, FileKind::Log));
                return Err(StoreError::damaged(format!("{path} has become shorter since the repair was planned")));
            }
            self.write(&found)?;
            bytes.start = chunk.end;
        }
        Ok(())
    }

    fn finish(self, location: &LogDir, path: &Path) -> Result<(), StoreError> {
        self.file.sync_data().map_err(|error| StoreError::from_sync(&path_text(&self.path), &error))?;
        location.disk.rename(&self.path, path).map_err(|error| StoreError::from_write(&path_text(path), &error))
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // The file is gone after its rename. If the removal fails otherwise, the next startup repeats it.
        drop(self.disk.remove(&self.path));
    }
}

pub(super) fn create_dir(location: &LogDir) -> Result<(), StoreError> {
    match location.disk.create_dir(&location.dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(StoreError::from_write(&path_text(&location.dir), &error))
        }
        Ok(()) | Err(_) => sync_parent(&*location.disk, &location.dir),
    }
}

pub(super) fn extend(location: &LogDir, lengths: &SortedMap<Offset, u64>) -> Result<(), StoreError> {
    create_dir(location)?;
    let names = list(location)?;
    for (base, length) in lengths {
        let path = location.path(*base, FileKind::Log);
        let failed = |error: io::Error| StoreError::from_write(&path_text(&path), &error);
        let is_there = names.iter().any(|name| path.ends_with(name));
        let file = if is_there { location.disk.open(&path) } else { location.disk.create(&path) }.map_err(failed)?;
        if file.size().map_err(failed)? < *length {
            file.truncate(*length).map_err(failed)?;
        }
        file.sync_data().map_err(|error| StoreError::from_sync(&path_text(&path), &error))?;
    }
    location.sync_dir()
}
