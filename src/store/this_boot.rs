//! The file `this-boot` tells a mere kill from a power cut.
//!
//! After a kill every file holds all that was written to it, so whatever is missing or wrong is damage. That stays true
//! until the machine restarts or a flush fails. The file is valid for just that long: its checksums include the boot id
//! and the directory's identity, and a storage failure removes it. It is therefore never flushed. Without it, recovery
//! assumes a power cut, which is also right for a copy, a snapshot and a backup.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::log::scan::CrashTail;
use oncelog_engine::{PartitionId, SortedSet};

use crate::StoreError;
use crate::disk::{Disk, File, read_file};
use crate::names::THIS_BOOT;

/// A record is a number and its checksum. Two have a fixed place, and each later one names a recovered log.
const RECORD_BYTES: usize = 12;
const FIRST_NEW_AT: u64 = 0;
const COMMITS_AT: u64 = RECORD_BYTES as u64;
const RECOVERED_AT: usize = 2 * RECORD_BYTES;
/// This stands among the recovered logs once a startup has compared the logs with `meta.db`. No partition has this id.
const RECONCILED: PartitionId = PartitionId(-1);

/// What has happened in the data directory since the last power cut or failed flush.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootNotes {
    /// Partitions from this id on were created since then.
    first_new: i64,
    /// The older partitions whose logs have been opened since then. Any other may still have a torn tail.
    recovered: SortedSet<PartitionId>,
    /// The number of commits that `meta.db` must hold.
    pub commits: u64,
    /// Where the next record goes.
    end: u64,
}

impl BootNotes {
    /// Reads the file. `None` means that writes may have been lost since it was written, or that there is none.
    pub fn read(disk: &dyn Disk) -> Result<Option<Self>, StoreError> {
        let bytes = match read_file(disk, Path::new(THIS_BOOT), u64::MAX) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(|error| StoreError::from_read(THIS_BOOT, &error))?,
        };
        let Some(seed) = seed(disk)? else { return Ok(None) };
        let records = bytes.as_chunks::<RECORD_BYTES>().0;
        let mut numbers = records.iter().map(|record| decode(seed, record));
        // An invalid record only makes recovery assume less.
        let (Some(Some(first_new)), Some(commits)) = (numbers.next(), numbers.next()) else { return Ok(None) };
        Ok(Some(Self {
            first_new,
            recovered: numbers.flatten().map(PartitionId).collect(),
            commits: commits.map_or(0, i64::cast_unsigned),
            end: records.as_flattened().len() as u64,
        }))
    }

    /// What a crash can have done to the end of this partition's log.
    pub fn tail(&self, part: PartitionId) -> CrashTail {
        if part.0 >= self.first_new || self.recovered.contains(&part) {
            CrashTail::AsWritten
        } else {
            CrashTail::MayBeTorn
        }
    }
}

/// The file while a broker runs. The default value has no file and knows nothing.
#[derive(Default)]
pub struct BootNotesFile(Option<OpenNotes>);

struct OpenNotes {
    disk: Arc<dyn Disk>,
    file: Arc<dyn File>,
    seed: u32,
    notes: Mutex<BootNotes>,
}

impl BootNotesFile {
    /// Continues the file if it is valid, and otherwise starts a new one. `next_part` is the id of the next partition
    /// to be created. What a power cut left in `meta.db` and the journal must be recovered by now.
    pub fn begin(disk: &Arc<dyn Disk>, next_part: i64) -> Result<Self, StoreError> {
        let Some(seed) = seed(&**disk)? else { return Ok(Self(None)) };
        let path = Path::new(THIS_BOOT);
        let (file, notes) = match BootNotes::read(&**disk)? {
            Some(notes) => (disk.open(path), notes),
            None => {
                let front = [encode(seed, next_part), encode(seed, 0)].concat();
                let write = |file: Arc<dyn File>| file.write_at(&[IoSlice::new(&front)], FIRST_NEW_AT).map(|()| file);
                let recovered = SortedSet::new();
                let end = RECOVERED_AT as u64;
                (disk.create(path).and_then(write), BootNotes { first_new: next_part, recovered, commits: 0, end })
            }
        };
        match file.map_err(|error| StoreError::from_write(THIS_BOOT, &error)) {
            Ok(file) => Ok(Self(Some(OpenNotes { disk: Arc::clone(disk), file, seed, notes: Mutex::new(notes) }))),
            Err(StoreError::Full(why)) => {
                tracing::warn!(why, "the disk is full: the next startup will mistake a kill for a power cut");
                forget(&**disk).map(|()| Self(None))
            }
            Err(error) => Err(error),
        }
    }

    /// See [`BootNotes::tail`].
    pub fn tail(&self, part: PartitionId) -> CrashTail {
        self.0.as_ref().map_or(CrashTail::MayBeTorn, |open| open.notes.lock().tail(part))
    }

    /// Records that a log was opened, so that nothing of an earlier power cut is left in it.
    pub fn record_recovered(&self, part: PartitionId) -> Result<(), StoreError> {
        let Some(open) = &self.0 else { return Ok(()) };
        let mut notes = open.notes.lock();
        if notes.tail(part) == CrashTail::MayBeTorn {
            unless_full(open.file.write_at(&[IoSlice::new(&encode(open.seed, part.0))], notes.end))?;
            notes.end += RECORD_BYTES as u64;
            notes.recovered.insert(part);
        }
        Ok(())
    }

    /// Whether `meta.db` knows every transaction that is open in a log. Only a power cut can lose such a row.
    pub fn is_reconciled(&self) -> bool {
        self.tail(RECONCILED) == CrashTail::AsWritten
    }

    /// Call this when the rows that recovery has changed are stored.
    pub fn record_reconciled(&self) -> Result<(), StoreError> {
        self.record_recovered(RECONCILED)
    }

    /// Records how many commits have been written to `meta.db`.
    pub(crate) fn record_commits(&self, commits: u64) -> Result<(), StoreError> {
        let Some(open) = &self.0 else { return Ok(()) };
        unless_full(open.file.write_at(&[IoSlice::new(&encode(open.seed, commits.cast_signed()))], COMMITS_AT))
    }

    /// See [`forget_after`].
    pub fn forget_after(&self, error: &StoreError) {
        if let Some(open) = &self.0 {
            forget_after(&*open.disk, error);
        }
    }
}

/// Transactions must end on a full disk too. A missing record only makes recovery assume less.
fn unless_full(written: io::Result<()>) -> Result<(), StoreError> {
    match written.map_err(|error| StoreError::from_write(THIS_BOOT, &error)) {
        Err(StoreError::Full(_) | StoreError::Busy(_)) => Ok(()),
        written => written,
    }
}

/// Makes the next startup assume a power cut. The removal needs no flush, because a reboot has the same effect.
pub fn forget(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.remove(Path::new(THIS_BOOT)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StoreError::from_write(THIS_BOOT, &error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Calls [`forget`] if the error that ends the process means that writes may be lost.
pub fn forget_after(disk: &dyn Disk, error: &StoreError) {
    if error.is_fatal()
        && let Err(error) = forget(disk)
    {
        tracing::error!(%error, "remove this file before you start the broker, or it may mistake lost writes for damage");
    }
}

/// The value that every checksum starts from, or `None` if the system has no boot id.
fn seed(disk: &dyn Disk) -> Result<Option<u32>, StoreError> {
    let failed = |error| StoreError::from_read("the boot id and the identity of the data directory", &error);
    let Some(boot) = disk.boot_id().map_err(failed)? else { return Ok(None) };
    Ok(Some(crc32c::crc32c(format!("{boot}/{}", disk.identity().map_err(failed)?).as_bytes())))
}

fn encode(seed: u32, number: i64) -> [u8; RECORD_BYTES] {
    let mut record = [0; RECORD_BYTES];
    let (front, checksum) = record.split_at_mut(size_of::<i64>());
    front.copy_from_slice(&number.to_be_bytes());
    checksum.copy_from_slice(&crc32c::crc32c_append(seed, front).to_be_bytes());
    record
}

fn decode(seed: u32, record: &[u8; RECORD_BYTES]) -> Option<i64> {
    let number = i64::from_be_bytes(*record.first_chunk()?);
    (encode(seed, number) == *record).then_some(number)
}
