//! Leads a cluster from within the benchmark, and fills its logs with pieces whose objects are empty files.
//!
//! Each piece stands for a batch with one record. The first batch of each segment and the last of each log are real, as are
//! the indexes and the recovery points, so a broker opens the logs as it would any others.

use std::fs::File;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use oncelog_backends::bucket::{self, BucketSettings, S3KeySource, S3RequestOptions};
use oncelog_backends::postgres::{ConnectionString, DatabaseSettings, PostgresDatabase};
use oncelog_cluster::{
    CheckpointRun, ClaimResult, ClusterDisk, ClusterLimits, ClusterRows, ClusterSetup, ClusterSizes, ClusterTiming,
    FORMAT, JournalFollower, LeaderWriter, TransferLimits,
};
use oncelog_engine::Now;
use oncelog_engine::coordinator::rows::{ChangedRows, PartitionRow, RecoveryPoint, RowKey, RowValue};
use oncelog_engine::log::segments::{FileKind, file_name, partition_dir};
use oncelog_engine::partition::PartitionState;
use oncelog_store::disk::{Disk, read_file};
use oncelog_store::meta::CoordinatorStore;
use oncelog_store::os_disk::OsDisk;
use tempfile::TempDir;

use crate::child::now;
use crate::restart::TOPIC;

pub(super) const PARTITIONS: i32 = 100;
pub(super) const PIECE_BYTES: u32 = 128 << 10;
/// They fill the default of `segment.bytes`.
const SEGMENT_PIECES: i64 = 8_191;
const OBJECT_PIECES: usize = 32;
/// A log gains about so many between two checkpoints, if the cluster takes 40 MB/s.
const CHECKPOINT_PIECES: i64 = 180;

struct SystemTiming(Instant);

impl ClusterTiming for SystemTiming {
    fn now(&self) -> Now {
        let ms = |time: Duration| i64::try_from(time.as_millis()).unwrap();
        Now { mono_ms: ms(self.0.elapsed()), wall_ms: ms(SystemTime::UNIX_EPOCH.elapsed().unwrap()) }
    }

    fn pause(&self, ms: u64) {
        std::thread::sleep(Duration::from_millis(ms));
    }
}

fn lead(url: String, folder: &Path, cache: &Path) -> Arc<LeaderWriter> {
    let env = &|_: &str| None;
    let settings = DatabaseSettings { string: ConnectionString::Text(url), password_file: None, ca_file: None, env };
    let database = PostgresDatabase::open(&settings).unwrap();
    let bucket = BucketSettings {
        url: &format!("file://{}", folder.display()),
        endpoint: None,
        region: None,
        credentials: S3KeySource::Keys,
        keys_file: None,
        policy: S3RequestOptions::NONE,
        env,
    };
    let limits = ClusterLimits {
        cache_bytes: 1 << 30,
        journal_bytes: 1 << 30,
        copies_bytes: 1 << 20,
        history_ms: 0,
        database_bytes_per_second: 0,
        transfers: TransferLimits::within(0),
    };
    let setup = ClusterSetup {
        connect: Arc::new(move || database.journal()),
        objects: bucket::open(&bucket).unwrap(),
        cache: Arc::new(OsDisk::new(cache).unwrap()),
        cache_root: cache.to_owned(),
        timing: Arc::new(SystemTiming(now())),
        node: 1,
        writer: 1,
        fresh_id: String::new(),
        limits,
        sizes: ClusterSizes::REAL,
        format: FORMAT,
        contact: None,
        has_download_threads: false,
    };
    let mut follower = Box::new(JournalFollower::start(&setup).unwrap());
    while follower.poll().unwrap().frames > 0 {}
    let Ok(ClaimResult::Won(writer)) = follower.claim() else { panic!("a broker still leads") };
    writer
}

/// All logs have the same shape.
struct Builder {
    writer: Arc<LeaderWriter>,
    disk: ClusterDisk,
    folder: PathBuf,
    /// The one batch with which each log began.
    batch: Vec<u8>,
    base: i64,
    end: i64,
    bytes: u32,
    index: Vec<u8>,
}

fn paths(offset: i64, kind: FileKind) -> Vec<String> {
    (0..PARTITIONS).map(|part| format!("{}/{}", partition_dir(TOPIC, part), file_name(offset, kind))).collect()
}

/// The topic's logs must have one batch each, and no broker may run.
pub(super) fn build(url: String, folder: &Path, pieces: i64) {
    let cache = TempDir::new().unwrap();
    let writer = lead(url, folder, cache.path());
    let (mut store, rows, _) = ClusterRows::open(&writer).unwrap();
    let disk = ClusterDisk::new(Arc::clone(&writer));
    let batch = read_file(&disk, Path::new(&paths(0, FileKind::Log)[0]), u64::MAX).unwrap();
    let bytes = u32::try_from(batch.len()).unwrap();
    let mut builder =
        Builder { writer, disk, folder: folder.to_owned(), batch, base: 0, end: 1, bytes, index: Vec::new() };
    for count in 1..=pieces / i64::from(PARTITIONS) {
        if builder.end - builder.base > SEGMENT_PIECES {
            builder.roll();
        }
        builder.append_stand_ins();
        if count % CHECKPOINT_PIECES == 0 {
            builder.checkpoint();
        }
    }
    builder.append_batch();
    builder.write_indexes();
    let Builder { base, end, bytes, .. } = builder;
    builder.append(end, FileKind::Snapshot, &PartitionState::new(0, 0).snapshot());
    let point =
        Some(RecoveryPoint { active_base: base, synced_pos: bytes.into(), synced_offset: end, snapshot_at: end });
    let mut changed = ChangedRows::default();
    for (part, row) in rows.parts {
        changed.put(RowKey::Part(part), Some(RowValue::Part(PartitionRow { point, ..row })));
    }
    store.commit(&changed).unwrap();
    builder.checkpoint();
    builder.writer.resign().unwrap();
}

impl Builder {
    fn append(&self, offset: i64, kind: FileKind, bytes: &[u8]) {
        for path in paths(offset, kind) {
            let file = self.disk.open(Path::new(&path)).or_else(|_| self.disk.create(Path::new(&path))).unwrap();
            file.write_at(&[IoSlice::new(bytes)], file.size().unwrap()).and_then(|()| file.sync_data()).unwrap();
        }
    }

    fn note_batch(&mut self, bytes: u32) {
        if self.bytes > 0 {
            self.index.extend(i32::try_from(self.end - self.base).unwrap().to_be_bytes());
            self.index.extend(self.bytes.to_be_bytes());
        }
        self.bytes += bytes;
        self.end += 1;
    }

    /// The checksum of a batch leaves its offset out.
    fn append_batch(&mut self) {
        self.batch[..8].copy_from_slice(&self.end.to_be_bytes());
        self.append(self.base, FileKind::Log, &self.batch);
        self.note_batch(u32::try_from(self.batch.len()).unwrap());
    }

    fn append_stand_ins(&mut self) {
        for paths in paths(self.base, FileKind::Log).chunks(OBJECT_PIECES) {
            File::create(self.folder.join(self.writer.append_stand_ins(paths, PIECE_BYTES).unwrap())).unwrap();
        }
        self.note_batch(PIECE_BYTES);
    }

    /// All batches have the time of the first.
    fn write_indexes(&mut self) {
        const MAX_TIMESTAMP: std::ops::Range<usize> = 35..43;
        let index = std::mem::take(&mut self.index);
        self.append(self.base, FileKind::OffsetIndex, &index);
        self.append(self.base, FileKind::TimeIndex, &[&self.batch[MAX_TIMESTAMP], &[0; 4]].concat());
    }

    fn roll(&mut self) {
        self.write_indexes();
        self.base = self.end;
        self.bytes = 0;
        self.append_batch();
    }

    fn checkpoint(&self) {
        let mut checkpoint = CheckpointRun::begin(&self.writer).unwrap();
        let finished = std::iter::repeat_with(|| checkpoint.step(&self.writer).unwrap()).flatten().next().unwrap();
        self.writer.trim(finished.at).unwrap();
        self.writer.replicated_state().tidy().unwrap();
    }
}
