//! Measures how many bytes opening a log reads.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::StoreSizes;
use crate::disk::{Disk, File};

/// A simulated disk that counts the bytes read.
#[derive(Clone)]
pub(super) struct Counting {
    disk: MemDisk,
    read: Arc<AtomicU64>,
}

impl Counting {
    pub(super) fn new(disk: &MemDisk) -> Self {
        Self { disk: disk.clone(), read: Arc::default() }
    }

    /// The number of segment bytes read so far.
    pub(super) fn read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    fn wrap(&self, path: &Path, file: Arc<dyn File>) -> Arc<dyn File> {
        let counts = path.extension().is_some_and(|kind| kind == "log");
        Arc::new(CountingFile { file, read: Arc::clone(&self.read), counts })
    }
}

struct CountingFile {
    file: Arc<dyn File>,
    read: Arc<AtomicU64>,
    counts: bool,
}

impl File for CountingFile {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        self.file.write_at(parts, pos)
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let read = self.file.read_at(buf, pos)?;
        if self.counts {
            self.read.fetch_add(u64::try_from(read).unwrap(), Ordering::Relaxed);
        }
        Ok(read)
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        self.file.read_at_nowait(buf, pos)
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.truncate(size)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.file.drop_cache()
    }
}

impl Disk for Counting {
    fn sizes(&self) -> StoreSizes {
        self.disk.sizes()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.wrap(path, self.disk.open(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(self.wrap(path, self.disk.create(path)?))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.disk.size(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.disk.list(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_dir(path)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.disk.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.disk.free_bytes()
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        self.disk.modified_ms(path)
    }
}

/// Opens the log and also returns the number of bytes read.
fn open_counted(disk: &MemDisk, settings: SegmentSettings, facts: LogFacts<'_>) -> (LogOpenReport, u64) {
    let counting = Counting::new(disk);
    let mut state = State::new();
    let disk: Arc<dyn Disk> = Arc::new(counting.clone());
    let (log, opened) = Log::open(disk, &PathBuf::from(DIR), settings, facts, &mut state).unwrap();
    assert_eq!(log.unverified_bytes(), opened.scanned_bytes, "the next startup would scan these bytes again");
    (opened, counting.read())
}

/// The allowance per segment on top of the unverified bytes. It covers the last batches, read-ahead, and the headers
/// after the last index entry.
const SPARE_BYTES: u64 = 128 * 1024;

#[test]
fn startup_reads_little_more_than_the_unverified_bytes() {
    let settings = SegmentSettings {
        segment_bytes: 1 << 20,
        segment_index_bytes: 10 << 20,
        index_interval_bytes: 4096,
        segment_ms: i64::MAX,
    };
    for (unverified_batches, clean) in [(0, true), (0, false), (40, false), (400, false)] {
        let mut rig = Rig::new();
        rig.log.set_settings(settings);
        for _ in 0..3_000 {
            rig.append_data(1, 1_000, None);
        }
        rig.write_recovery_point();
        let segments = rig.log.extents().len() as u64;
        assert!(segments >= 3);
        let before = rig.log.next_offset();
        for _ in 0..unverified_batches {
            rig.append_data(1, 1_000, None);
        }
        rig.sync();
        let unverified: u64 = rig.batches.iter().skip(usize::try_from(before).unwrap()).map(|b| b.len() as u64).sum();
        let disk = rig.disk.crash(crate::mem_disk::PowerCut::LoseNothing);
        let facts =
            LogFacts { point: rig.point, log_start: 0, clean, proven_end: 0, tail: CrashTail::MayBeTorn, starts: &ANY };
        let (opened, read) = open_counted(&disk, settings, facts);
        assert_eq!(opened.next_offset, rig.log.next_offset());
        assert_eq!(opened.scanned_bytes, unverified);
        // The bytes are read once to verify them and once to rebuild the producer state.
        let most = 2 * unverified + segments * SPARE_BYTES;
        assert!(read <= most, "C-70: {read} of at most {most}, {unverified_batches} batches, clean {clean}");
    }
}
