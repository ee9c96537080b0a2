//! Tracks free disk space and keeps a reserve.
//!
//! Records are refused below the low threshold and accepted again from the high one. Other writes continue. The filler
//! file `reserve.bin` holds space for decisions and markers. It is deleted when one of them finds the disk full, and
//! created again when there is plenty of space. Once it is deleted, records are refused, or they would use up the
//! freed space.

use std::io::{self, IoSlice};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::StoreError;
use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::names::RESERVE;

/// The default low threshold is the disk's size divided by this.
const LOW_DIVISOR: u64 = 20;
/// The upper limit of the default low threshold.
const LOW_MAX_BYTES: u64 = 256 << 20;
/// The reserve is at most the disk's size divided by this.
const RESERVE_DIVISOR: u64 = 100;
/// The reserve is written and flushed in parts of this size, because a stop waits for the part that is under way.
const CHUNK_BYTES: usize = 1 << 20;

/// The configured limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SpaceLimits {
    /// The size of the reserve, or 0 for none.
    pub reserve_bytes: u64,
    /// The low threshold. `None` derives it from the disk's size, and 0 disables it.
    pub low_bytes: Option<u64>,
    /// The high threshold. `None` means twice the low one.
    pub high_bytes: Option<u64>,
}

impl SpaceLimits {
    /// No thresholds and no reserve.
    pub const OFF: Self = Self { reserve_bytes: 0, low_bytes: Some(0), high_bytes: Some(0) };

    fn thresholds(&self, capacity: u64) -> SpaceThresholds {
        let low = self.low_bytes.unwrap_or((capacity / LOW_DIVISOR).min(LOW_MAX_BYTES));
        let high = self.high_bytes.unwrap_or(low.saturating_mul(2)).max(low);
        SpaceThresholds { low, high, reserve: self.reserve_bytes.min(capacity / RESERVE_DIVISOR) }
    }
}

/// The limits in effect on this disk, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SpaceThresholds {
    /// Records are refused when less than this is free.
    pub low: u64,
    /// Records are accepted again when this much is free.
    pub high: u64,
    /// The size of the reserve.
    pub reserve: u64,
}

impl SpaceThresholds {
    /// The free space that is required to create the reserve.
    fn renewal_bytes(&self) -> u64 {
        self.high.saturating_add(self.reserve.saturating_mul(2))
    }
}

/// Whether there is enough disk space for records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SpaceLevel {
    #[default]
    Ample,
    /// Records are refused.
    Low,
}

/// The state of `reserve.bin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Reserve {
    /// The reserve is disabled or has not been created yet.
    #[default]
    Absent,
    Present {
        bytes: u64,
    },
    /// The reserve was deleted for a write that found the disk full.
    Spent,
}

/// The result of [`DiskSpace::renew_reserve`].
#[derive(Debug)]
pub enum ReserveRenewal {
    Created,
    /// No new reserve is needed, or there is too little free space for it.
    NotDue,
    /// The broker stops. The partial file is removed.
    Interrupted,
    /// The reserve could not be written. The partial file is removed if possible.
    Failed(io::Error),
}

/// One measurement of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpaceUsage {
    /// The size of the disk in bytes.
    pub total: u64,
    /// The number of bytes that can still be written.
    pub free: u64,
    pub level: SpaceLevel,
    /// The level before this measurement.
    pub before: SpaceLevel,
    pub thresholds: SpaceThresholds,
}

#[derive(Default)]
struct State {
    free: u64,
    thresholds: SpaceThresholds,
    reserve: Reserve,
    times_spent: u64,
}

/// The state of the disk's space, shared by all writers.
pub struct DiskSpace {
    disk: Arc<dyn Disk>,
    limits: SpaceLimits,
    low: AtomicBool,
    /// This lock is never held during I/O, because the readiness probe takes it.
    state: Mutex<State>,
    /// This lock is held while the reserve is deleted or renamed into place.
    reserve_lock: Mutex<()>,
}

impl DiskSpace {
    /// Adopts an existing reserve and removes an unfinished one. It does not measure the disk yet.
    pub fn new(disk: Arc<dyn Disk>, limits: SpaceLimits) -> Self {
        let reserve = disk.size(Path::new(RESERVE)).map_or(Reserve::Absent, |bytes| Reserve::Present { bytes });
        let state = Mutex::new(State { reserve, ..State::default() });
        let space = Self { disk, limits, low: AtomicBool::new(false), state, reserve_lock: Mutex::new(()) };
        if let Err(error) = space.remove_unfinished() {
            tracing::warn!(%error, "an unfinished {RESERVE} could not be removed");
        }
        space
    }

    /// Returns the last known level without blocking.
    pub fn level(&self) -> SpaceLevel {
        if self.low.load(Ordering::Relaxed) { SpaceLevel::Low } else { SpaceLevel::Ample }
    }

    /// Measures the disk and updates the level. It may block. An error leaves the level unchanged.
    pub fn measure(&self) -> io::Result<SpaceUsage> {
        let free = self.disk.free_bytes()?;
        let capacity = self.disk.capacity_bytes()?;
        let thresholds = self.limits.thresholds(capacity);
        let mut state = self.state.lock();
        let before = self.level();
        let level = match before {
            SpaceLevel::Ample if free < thresholds.low => SpaceLevel::Low,
            SpaceLevel::Low if free >= thresholds.high => SpaceLevel::Ample,
            SpaceLevel::Ample | SpaceLevel::Low => before,
        };
        state.free = free;
        state.thresholds = thresholds;
        self.low.store(level == SpaceLevel::Low, Ordering::Relaxed);
        Ok(SpaceUsage { total: capacity, free, level, before, thresholds })
    }

    /// Whether the data directory was moved, deleted or emptied. Writes still succeed then, but a restart may not find
    /// them.
    pub fn is_dir_missing(&self) -> bool {
        let is_not = |found: io::Result<bool>| found.is_ok_and(|found| !found);
        is_not(self.disk.is_in_place()) || is_not(self.disk.exists(Path::new("meta.db")))
    }

    /// Returns the disk's current total and free bytes. It may block.
    pub fn disk_bytes(&self) -> io::Result<(u64, u64)> {
        Ok((self.disk.capacity_bytes()?, self.disk.free_bytes()?))
    }

    /// Returns the size that the reserve has on this disk when it is whole, or 0 for none. It may block.
    pub fn whole_reserve_bytes(&self) -> u64 {
        self.limits.thresholds(self.disk.capacity_bytes().unwrap_or(u64::MAX)).reserve
    }

    /// Deletes the reserve for a write that found the disk full, and returns whether that freed space. Records are then
    /// refused until the high threshold is reached.
    pub fn spend_reserve(&self) -> Result<bool, StoreError> {
        let _reserve_lock = self.reserve_lock.lock();
        match self.state.lock().reserve {
            Reserve::Present { .. } => {}
            Reserve::Absent | Reserve::Spent => return Ok(false),
        }
        // The flag is set first, so that no record can take the freed space.
        if self.limits.low_bytes != Some(0) {
            self.low.store(true, Ordering::Relaxed);
        }
        self.disk.remove(Path::new(RESERVE)).map_err(|error| StoreError::from_write(RESERVE, &error))?;
        let mut state = self.state.lock();
        state.reserve = Reserve::Spent;
        state.times_spent = state.times_spent.saturating_add(1);
        drop(state);
        // Some file systems free the blocks only when the removal is durable.
        self.disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))?;
        Ok(true)
    }

    /// The number of times that the reserve was used.
    pub fn times_spent(&self) -> u64 {
        self.state.lock().times_spent
    }

    /// Creates the reserve if it is missing or too small and the last measurement found enough space. This is slow,
    /// because the file is filled with pseudo-random bytes. A file system might not allocate space for holes or zeros.
    ///
    /// Only a failed directory flush is returned as an error.
    pub fn renew_reserve(&self, is_stopping: &dyn Fn() -> bool) -> Result<ReserveRenewal, StoreError> {
        let bytes = {
            let state = self.state.lock();
            let is_there = match state.reserve {
                Reserve::Present { bytes } => bytes >= state.thresholds.reserve,
                Reserve::Absent | Reserve::Spent => state.thresholds.reserve == 0,
            };
            if is_there || state.free < state.thresholds.renewal_bytes() {
                return Ok(ReserveRenewal::NotDue);
            }
            state.thresholds.reserve
        };
        match self.fill(bytes, is_stopping) {
            Ok(ControlFlow::Continue(())) => {}
            Ok(ControlFlow::Break(())) => {
                return Ok(self
                    .remove_unfinished()
                    .map_or_else(ReserveRenewal::Failed, |()| ReserveRenewal::Interrupted));
            }
            Err(error) => return Ok(ReserveRenewal::Failed(self.remove_unfinished().err().unwrap_or(error))),
        }
        let _reserve_lock = self.reserve_lock.lock();
        if let Err(error) = self.disk.rename(&unfinished(), Path::new(RESERVE)) {
            return Ok(ReserveRenewal::Failed(self.remove_unfinished().err().unwrap_or(error)));
        }
        self.state.lock().reserve = Reserve::Present { bytes };
        self.disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))?;
        Ok(ReserveRenewal::Created)
    }

    fn remove_unfinished(&self) -> io::Result<()> {
        match self.disk.remove(&unfinished()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Writes the reserve under a temporary name, so that a partial file is never mistaken for a complete one.
    fn fill(&self, bytes: u64, is_stopping: &dyn Fn() -> bool) -> io::Result<ControlFlow<()>> {
        let file = self.disk.create(&unfinished())?;
        let mut chunk = vec![0_u8; CHUNK_BYTES];
        let mut pos = 0_u64;
        let mut draw = 0x9E37_79B9_7F4A_7C15_u64;
        while pos < bytes {
            if is_stopping() {
                return Ok(ControlFlow::Break(()));
            }
            for word in chunk.chunks_exact_mut(8) {
                draw ^= draw << 13;
                draw ^= draw >> 7;
                draw ^= draw << 17;
                word.copy_from_slice(&draw.to_ne_bytes());
            }
            let len = usize::try_from(bytes - pos).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES);
            file.write_at(&[IoSlice::new(chunk.get(..len).unwrap_or_default())], pos)?;
            file.sync_data()?;
            pos = pos.saturating_add(u64::try_from(len).unwrap_or(u64::MAX));
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The thresholds as of the last measurement.
    pub fn thresholds(&self) -> SpaceThresholds {
        self.state.lock().thresholds
    }

    /// Returns the warnings about disk space for the operator.
    pub fn alarms(&self) -> Vec<String> {
        let state = self.state.lock();
        let free = state.free;
        let thresholds = state.thresholds;
        let low = (self.level() == SpaceLevel::Low).then(|| self.low_message(free, &thresholds));
        let missing = match state.reserve {
            Reserve::Spent => {
                Some(format!("the disk was full, and the space reserved for commits and aborts ({RESERVE}) was used"))
            }
            // An earlier process used the reserve, or it never fit. With more free space it is about to be created.
            Reserve::Absent if thresholds.reserve > 0 && free < thresholds.renewal_bytes() => {
                Some(format!("no space is reserved for commits and aborts on a full disk ({RESERVE} is missing)"))
            }
            Reserve::Absent | Reserve::Present { .. } => None,
        };
        let missing = missing.map(|what| {
            format!(
                "{what}: free some disk space, it is reserved again when {} bytes are free",
                thresholds.renewal_bytes()
            )
        });
        low.into_iter().chain(missing).collect()
    }

    /// Explains why records are refused and what the operator can do.
    pub fn low_message(&self, free: u64, SpaceThresholds { low, high, .. }: &SpaceThresholds) -> String {
        let (place, advice) = match self.disk.is_replicated() {
            false => ("on the disk", "remove files or topics, shorten retention, or lower these settings"),
            true => (
                "in the journal and the cache",
                "checkpoints free them, so check the bucket, or raise cluster.journal_bytes and cluster.cache_bytes",
            ),
        };
        format!(
            "{free} bytes free {place}: below {low} (storage.low_free_bytes) records and new topics are refused, until \
             {high} (storage.high_free_bytes) are free again: {advice}"
        )
    }
}

fn unfinished() -> PathBuf {
    PathBuf::from(format!("{RESERVE}{TEMPORARY_SUFFIX}"))
}

#[cfg(test)]
mod tests;
