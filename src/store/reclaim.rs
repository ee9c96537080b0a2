//! Gives the space of removed segments, and of the chunks of a cluster's cache, back in small steps.
//!
//! A file system frees a file's blocks when its last name and its last handle are gone. For a large file that takes most
//! of a second, during which every flush waits. So a handle outlives the name, and shortens the file from its end.
//! A crash leaves nothing behind, because the file system frees a file without a name when it is mounted.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::{Disk, File, FileUsers};
use crate::names::CHUNKS;
use crate::{StoreError, StoreSizes};

/// Each waiting file takes a descriptor, so their number grows with the limit of open files. Further ones are freed at once.
const LEAST_FILES: usize = 64;
const MOST_FILES: usize = 1_024;
/// Files of a step divided by this wait too, because many of them may be removed together.
const SMALL_DIVISOR: u64 = 4;
/// With less free space than this, files are freed at once.
const SHORT_BYTES: u64 = 1 << 30;
/// A file that has waited this long gets its steps without pauses.
const HURRY_MS: i64 = 15_000;
/// The rest of a file is freed at once after this time, which is well within the deadline of an erasure.
const GIVE_UP_MS: i64 = 60_000;

/// The removed segments of one disk. It holds none until a thread has promised to call [`step`](Self::step).
#[derive(Default)]
pub struct SpaceReclaimer(Mutex<State>);

#[derive(Default)]
struct State {
    wake: Option<Box<dyn Fn() + Send>>,
    files: VecDeque<Removed>,
}

struct Removed {
    file: Arc<dyn File>,
    dir: PathBuf,
    bytes: u64,
    name: Name,
    /// The time of the first step, of any file, after its removal.
    since_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Name {
    /// A power cut can bring it back, until its removal is flushed.
    MayReturn,
    Gone,
    /// Every start empties the cache, so it does not matter what a power cut leaves of a chunk.
    OfChunk,
}

/// When the next step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextReclaimStep {
    AtOnce,
    AfterPause,
    WhenWoken,
}

/// Whether the path is a segment's or a chunk's. Only the handles of those tell that they are in use.
pub(crate) fn is_reclaimed(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log") || path.starts_with(CHUNKS)
}

/// A handle that is to outlive a large file's name.
pub struct HeldFile<'a>(Option<(&'a SpaceReclaimer, Removed)>);

impl<'a> HeldFile<'a> {
    /// Call this before the file is removed or replaced. After any error here, the file is only freed at once.
    pub fn open(disk: &'a dyn Disk, path: &Path) -> Self {
        let StoreSizes { open_logs, reclaim_step_bytes, .. } = disk.sizes();
        let has_room = |reclaimer: &&SpaceReclaimer| {
            let state = reclaimer.0.lock();
            state.wake.is_some() && state.files.len() < (open_logs / 8).clamp(LEAST_FILES, MOST_FILES)
        };
        Self(disk.reclaimer().filter(|it| is_reclaimed(path) && has_room(it)).and_then(|reclaimer| {
            let bytes = disk.size(path).ok()?;
            if bytes < reclaim_step_bytes / SMALL_DIVISOR || is_short_of_space(disk) {
                return None;
            }
            let dir = path.parent()?.to_path_buf();
            let name = if path.starts_with(CHUNKS) { Name::OfChunk } else { Name::MayReturn };
            Some((reclaimer, Removed { file: disk.open(path).ok()?, dir, bytes, name, since_ms: None }))
        }))
    }

    /// Call this once the file has lost its name. A caller that depends on flushing that must have done so, because only
    /// one of two flushes might learn of a failure.
    pub fn hand_over(self) {
        let Some((reclaimer, removed)) = self.0 else { return };
        let mut state = reclaimer.0.lock();
        state.files.push_back(removed);
        // A wake-up ends a pause, so further files must not cause one.
        if let Some(wake) = state.wake.as_ref().filter(|_| state.files.len() == 1) {
            wake();
        }
    }
}

fn is_short_of_space(disk: &dyn Disk) -> bool {
    disk.free_bytes().map_or(true, |free| free < SHORT_BYTES)
}

impl SpaceReclaimer {
    /// `wake` is called for a file that finds no other waiting.
    pub fn start(&self, wake: Box<dyn Fn() + Send>) {
        self.0.lock().wake = Some(wake);
    }

    /// Takes no more files. Those that are left are freed with the disk, so that they do not delay a clean shutdown.
    pub fn stop(&self) {
        self.0.lock().wake = None;
    }

    /// The space that is still to be given back.
    pub fn waiting_bytes(&self) -> u64 {
        self.0.lock().files.iter().map(|removed| removed.bytes).sum()
    }

    /// Shortens one file by one step. `is_urgent` says that records are refused for lack of space.
    ///
    /// # Errors
    /// If a directory cannot be flushed. No later flush may report that failure again.
    pub fn step(&self, disk: &dyn Disk, now_ms: i64, is_urgent: bool) -> Result<NextReclaimStep, StoreError> {
        let mut state = self.0.lock();
        for removed in &mut state.files {
            removed.since_ms.get_or_insert(now_ms);
        }
        let Some(mut removed) = state.files.pop_front() else { return Ok(NextReclaimStep::WhenWoken) };
        drop(state);
        if is_urgent || is_short_of_space(disk) {
            return Ok(NextReclaimStep::AtOnce);
        } else if removed.name == Name::MayReturn {
            flush_removal(disk, &removed.dir)?;
            removed.name = Name::Gone;
        }
        let waited_ms = now_ms.saturating_sub(removed.since_ms.unwrap_or(now_ms));
        let next = if waited_ms < HURRY_MS { NextReclaimStep::AfterPause } else { NextReclaimStep::AtOnce };
        if waited_ms >= GIVE_UP_MS {
            return Ok(next);
        }
        // A chunk is small, and may not be on the disk yet. The flush after a first step would write its rest.
        let step_bytes = if removed.name == Name::OfChunk { removed.bytes } else { disk.sizes().reclaim_step_bytes };
        // The files take turns, so that one that is still read holds up no other.
        match shorten(&*removed.file, step_bytes) {
            Ok(Some(0)) => Ok(next),
            Ok(left) => {
                removed.bytes = left.unwrap_or(removed.bytes);
                self.0.lock().files.push_back(removed);
                Ok(left.map_or(NextReclaimStep::AfterPause, |_| next))
            }
            Err(error) => {
                tracing::debug!(%error, "a removed segment is freed at once");
                Ok(next)
            }
        }
    }
}

/// The directory is gone if its topic was deleted. Its files are then obsolete once that is durable.
fn flush_removal(disk: &dyn Disk, dir: &Path) -> Result<(), StoreError> {
    let flushed = match disk.sync_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => disk.sync_dir(dir.parent().unwrap_or(dir)),
        flushed => flushed,
    };
    flushed.map_err(|error| StoreError::from_sync(&dir.display().to_string(), &error))
}

/// Returns the bytes that are left to free, or `None` if the file is still read.
fn shorten(file: &dyn File, step_bytes: u64) -> io::Result<Option<u64>> {
    match file.users()? {
        FileUsers::None => {}
        FileUsers::Readers => return Ok(None),
        FileUsers::Links => return Ok(Some(0)),
    }
    // `sendfile` leaves pages in sockets, and a cut within a page or a large folio would fill its rest with zeros.
    let last = file.size()?.saturating_sub(1);
    let left = last.saturating_sub(last.checked_rem(step_bytes).unwrap_or(last));
    file.truncate(left)?;
    // Without a flush, the file system would collect the steps and free them together.
    file.sync_data()?;
    Ok(Some(left))
}

#[cfg(test)]
mod tests;
