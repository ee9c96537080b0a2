//! Gives the space of removed segments back in small steps.
//!
//! A file system frees a file's blocks when its last name and its last handle are gone. For a large file that takes most
//! of a second, during which every flush waits. So a handle outlives the name, and shortens the file from its end.
//! A crash leaves nothing behind, because the file system frees a file without a name when it is mounted.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::StoreError;
use crate::disk::{Disk, File, Users};

/// Each takes a descriptor. Further files are freed at once.
const MAX_FILES: usize = 64;
/// With less free space than this, files are freed at once.
const SHORT_BYTES: u64 = 1 << 30;
/// A file that has waited this long gets its steps without pauses.
const HURRY_MS: i64 = 15_000;
/// The rest of a file is freed at once after this time, which is well within the deadline of an erasure.
const GIVE_UP_MS: i64 = 60_000;

/// The removed segments of one disk. It holds none until a thread has promised to call [`step`](Self::step).
#[derive(Default)]
pub struct Reclaimer(Mutex<State>);

#[derive(Default)]
struct State {
    wake: Option<Box<dyn Fn() + Send>>,
    files: VecDeque<Removed>,
}

struct Removed {
    file: Arc<dyn File>,
    dir: PathBuf,
    /// When its removal was flushed. Before that, a power cut can bring its name back.
    flushed_ms: Option<i64>,
}

/// When the next step is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextStep {
    AtOnce,
    AfterPause,
    WhenWoken,
}

/// Whether the path is a segment's. Only the handles of those tell that they are in use.
pub(crate) fn is_segment(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

/// A handle that is to outlive a large segment's name.
pub(crate) struct Held<'a>(Option<(&'a Reclaimer, Removed)>);

impl<'a> Held<'a> {
    /// Call this before the file is removed or replaced. After any error here, the file is only freed at once.
    pub(crate) fn open(disk: &'a dyn Disk, path: &Path) -> Self {
        let has_room = |reclaimer: &&Reclaimer| {
            let state = reclaimer.0.lock();
            state.wake.is_some() && state.files.len() < MAX_FILES
        };
        let is_large = || disk.size(path).is_ok_and(|bytes| bytes > disk.sizes().reclaim_step_bytes);
        let reclaimer =
            disk.reclaimer().filter(|it| is_segment(path) && has_room(it) && is_large() && !is_short_of_space(disk));
        Self(reclaimer.and_then(|reclaimer| {
            let dir = path.parent()?.to_path_buf();
            Some((reclaimer, Removed { file: disk.open(path).ok()?, dir, flushed_ms: None }))
        }))
    }

    /// Call this once the file has lost its name. A caller that depends on flushing that must have done so, because only
    /// one of two flushes might learn of a failure.
    pub(crate) fn hand_over(self) {
        let Some((reclaimer, removed)) = self.0 else { return };
        let mut state = reclaimer.0.lock();
        state.files.push_back(removed);
        if let Some(wake) = &state.wake {
            wake();
        }
    }
}

fn is_short_of_space(disk: &dyn Disk) -> bool {
    disk.free_bytes().map_or(true, |free| free < SHORT_BYTES)
}

impl Reclaimer {
    /// `wake` is called for each new file.
    pub fn start(&self, wake: Box<dyn Fn() + Send>) {
        self.0.lock().wake = Some(wake);
    }

    /// Takes no more files. Those that are left are freed with the disk, so that they do not delay a clean shutdown.
    pub fn stop(&self) {
        self.0.lock().wake = None;
    }

    /// Shortens one file by one step. `is_urgent` says that records are refused for lack of space.
    ///
    /// # Errors
    /// If a directory cannot be flushed. No later flush may report that failure again.
    pub fn step(&self, disk: &dyn Disk, now_ms: i64, is_urgent: bool) -> Result<NextStep, StoreError> {
        let Some(mut removed) = self.0.lock().files.pop_front() else { return Ok(NextStep::WhenWoken) };
        if is_urgent || is_short_of_space(disk) {
            return Ok(NextStep::AtOnce);
        } else if removed.flushed_ms.is_none() {
            flush_removal(disk, &removed.dir)?;
        }
        let waited_ms = now_ms.saturating_sub(*removed.flushed_ms.get_or_insert(now_ms));
        let next = if waited_ms < HURRY_MS { NextStep::AfterPause } else { NextStep::AtOnce };
        if waited_ms >= GIVE_UP_MS {
            return Ok(next);
        }
        // The files take turns, so that one that is still read holds up no other.
        match shorten(&*removed.file, disk.sizes().reclaim_step_bytes) {
            Ok(Some(0)) => Ok(next),
            Ok(left) => {
                self.0.lock().files.push_back(removed);
                Ok(left.map_or(NextStep::AfterPause, |_| next))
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
        Users::None => {}
        Users::Readers => return Ok(None),
        Users::Links => return Ok(Some(0)),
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
