//! The data directory that an import fills: its topics, the rows of their logs, and `import.unfinished`.
//! An interrupted import resumes from what it finds there.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_client::PartitionName;
use oncelog_config::CERTS_DIR;
use oncelog_engine::catalog::{Catalog, LogSettings, Topic, TopicSettings};
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, IdCounters, PartitionRow, RowKey, RowValue};
use oncelog_engine::log::SegmentSettings;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::{Offset, PartitionId, SortedMap, TopicId};
use oncelog_store::dir_lock::{self, DirLock};
use oncelog_store::disk::{Disk, TEMPORARY_SUFFIX, read_file, replace_file};
use oncelog_store::log::{DirOwner, delete_dir, dir_owner};
use oncelog_store::meta::{CoordinatorStore, MetaDb, WalFile};
use oncelog_store::names::{IMPORT_UNFINISHED, META, UNUSED};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::{DiskSpace, SpaceLimits};
use oncelog_store::{StoreError, journal};

use super::failure::Failure;
use super::log_copy::LogCopy;

/// New producer ids begin at a multiple of this, at least this far above all that the import has seen. The source has
/// also given out ids that are in no log.
const PRODUCER_ID_DISTANCE: i64 = 1_000_000_000;
/// A shorter `segment.ms` would give each batch of a sparse log its own segment.
const LEAST_SEGMENT_MS: i64 = 3_600_000;

pub(super) struct Target {
    pub(super) root: PathBuf,
    disk: Arc<dyn Disk>,
    meta: MetaDb,
    wal: WalFile,
    pub(super) source_id: String,
    /// When the last complete pass began, or else the import. No batch of the copy can be more out of date than that.
    pub(super) fresh_wall_ms: i64,
    pub(super) catalog: Catalog,
    parts: SortedMap<PartitionId, PartitionRow>,
    counters: IdCounters,
    _lock: DirLock,
}

/// Whether an import into the directory has made its last pass, or a broker has filled it.
pub(super) fn is_finished(root: &Path) -> bool {
    root.join(META).exists() && !root.join(IMPORT_UNFINISHED).exists()
}

/// Changes nothing.
pub(super) fn refuse_other_data(root: &Path) -> Result<(), Failure> {
    let names = match OsDisk::existing(root).and_then(|disk| disk.list(Path::new(""))) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(|error| Failure::Final(format!("{} cannot be read: {error}", root.display())))?,
    };
    let is_unused = |name: &str| {
        UNUSED.contains(&name) || name == CERTS_DIR || name.strip_suffix(TEMPORARY_SUFFIX) == Some(IMPORT_UNFINISHED)
    };
    match names.iter().find(|name| !is_unused(name)).filter(|_| !names.iter().any(|name| name == IMPORT_UNFINISHED)) {
        Some(name) => Err(Failure::Final(format!(
            "{} holds other data, such as {name}: import into an empty directory",
            root.display()
        ))),
        None => Ok(()),
    }
}

impl Target {
    pub(super) fn open(root: &Path, source_id: &str, wall_ms: i64) -> Result<Self, Failure> {
        let shown = root.display();
        let unusable = |error: std::io::Error| match error.kind() == std::io::ErrorKind::WouldBlock {
            true => Failure::Final(format!("{shown} is in use by {}", dir_lock::holder(root))),
            false => Failure::Final(format!("{shown} cannot be used: {error}")),
        };
        let disk: Arc<dyn Disk> = Arc::new(OsDisk::new(root).map_err(unusable)?);
        let lock = DirLock::take(root).map_err(unusable)?;
        refuse_other_data(root)?;
        if !disk.exists(Path::new(IMPORT_UNFINISHED)).map_err(unusable)? {
            note(&*disk, source_id, wall_ms)?;
        }
        let noted = read_file(&*disk, Path::new(IMPORT_UNFINISHED), 1 << 16).map_err(unusable)?;
        let noted = String::from_utf8_lossy(&noted);
        let (time, earlier_id) = noted.split_once('\n').unwrap_or_default();
        if earlier_id != source_id {
            return Err(Failure::Final(format!(
                "{shown} holds an unfinished import of the cluster {earlier_id}, but --from is the cluster {source_id}"
            )));
        }
        let (mut meta, _, wal) = MetaDb::open(&disk, root, &topic_id_text(random_id()), wall_ms)?;
        journal::start(&disk, &DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF), &mut meta, 0, 0)?;
        let LoadedRows { topics, parts, id_counters: counters, .. } = meta.load()?;
        let catalog = Catalog::of(topics);
        let parts = parts.into_iter().collect();
        let fresh_wall_ms = time.parse().unwrap_or(0);
        let root = root.to_owned();
        let source_id = source_id.to_owned();
        Ok(Self { root, disk, meta, wal, source_id, fresh_wall_ms, catalog, parts, counters, _lock: lock })
    }

    pub(super) fn set_fresh(&mut self, wall_ms: i64) -> Result<(), StoreError> {
        self.fresh_wall_ms = wall_ms;
        note(&*self.disk, &self.source_id, wall_ms)
    }

    /// Durably stores the rows.
    pub(super) fn commit(&mut self, rows: &ChangedRows) -> Result<(), StoreError> {
        self.meta.commit(rows)?;
        self.wal.sync()?;
        for (key, value) in rows.changes() {
            match (key, value) {
                (RowKey::Part(part), Some(RowValue::Part(row))) => drop(self.parts.insert(*part, *row)),
                (RowKey::Part(part), None) => drop(self.parts.remove(part)),
                (RowKey::IdCounters, Some(RowValue::IdCounters(counters))) => self.counters = *counters,
                _ => {}
            }
        }
        self.meta.checkpoint_if_due(false)
    }

    pub(super) fn stored(&self) -> Result<LoadedRows, StoreError> {
        self.meta.load()
    }

    /// Creates the topic, or gives it these settings and at least this many partitions.
    pub(super) fn put_topic(
        &mut self,
        name: &str,
        id: Option<TopicId>,
        partitions: usize,
        settings: TopicSettings,
    ) -> Result<(), StoreError> {
        let before = self.catalog.topic(name);
        let (id, mut parts) = before.map_or((id.unwrap_or_else(random_id), Vec::new()), |it| (it.id, it.parts.clone()));
        let mut rows = ChangedRows::default();
        let mut counters = self.counters;
        for index in (0..).take(partitions).skip(parts.len()) {
            let part = PartitionId(counters.next_part);
            let row = empty_row(id, index);
            rows.put(RowKey::Part(part), Some(RowValue::Part(row)));
            parts.push(part);
            counters.next_part += 1;
        }
        let topic =
            Topic { id, name: name.into(), parts, settings, raised_epoch: None, declared: None, replicas: None };
        if before.is_some_and(|before| **before == topic) {
            return Ok(());
        }
        rows.put(RowKey::Topic(id), Some(RowValue::Topic(topic.encode())));
        rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(counters)));
        self.commit(&rows)?;
        self.catalog = self.catalog.with(topic);
        Ok(())
    }

    /// The logs go first, so that none is left for a later topic of the same name.
    pub(super) fn remove_topic(&mut self, topic: &Topic) -> Result<(), StoreError> {
        let mut rows = ChangedRows::default();
        for (index, part) in topic.numbered_parts() {
            self.remove_log(&PartitionName::new(topic.name.as_str(), index))?;
            rows.put(RowKey::Part(part), None);
        }
        rows.put(RowKey::Topic(topic.id), None);
        self.commit(&rows)?;
        self.catalog = self.catalog.without(&topic.name);
        Ok(())
    }

    pub(super) fn remove_log(&self, name: &PartitionName) -> Result<(), StoreError> {
        delete_dir(&*self.disk, &dir_of(name), uuid::Uuid::new_v4().as_u128())
    }

    pub(super) fn row(&self, name: &PartitionName) -> Result<(PartitionId, PartitionRow), StoreError> {
        let found =
            self.catalog.part_id(&name.topic, name.index).and_then(|part| Some((part, *self.parts.get(&part)?)));
        found.ok_or_else(|| StoreError::damaged(format!("meta.db has no row for {}", dir_of(name).display())))
    }

    /// Whether a log has been begun. One that has not stays without a directory while the source is empty.
    pub(super) fn has_log(&self, name: &PartitionName) -> Result<bool, StoreError> {
        Ok(self.row(name)?.1.point.is_some() || dir_owner(&*self.disk, &dir_of(name))? != DirOwner::Absent)
    }

    pub(super) fn open_log(
        &mut self,
        name: &PartitionName,
        log: &LogSettings,
        wall_ms: i64,
    ) -> Result<LogCopy, Failure> {
        let (part, mut row) = self.row(name)?;
        let dir = dir_of(name);
        let is_new = match dir_owner(&*self.disk, &dir)? {
            DirOwner::Absent | DirOwner::Unknown => true,
            DirOwner::Topic(owner) if owner == row.topic => false,
            DirOwner::Topic(_) => {
                return Err(Failure::Final(format!(
                    "the topic {} differs only in case from another, and this volume cannot tell them apart",
                    name.topic
                )));
            }
        };
        if is_new && row != empty_row(row.topic, row.index) {
            row = empty_row(row.topic, row.index);
            self.put_row(part, row)?;
        }
        let settings = SegmentSettings::of(log, log.segment_ms.max(LEAST_SEGMENT_MS));
        Ok(LogCopy::open(&self.disk, &dir, &row, is_new, settings, wall_ms)?)
    }

    pub(super) fn close_log(&mut self, name: &PartitionName, copy: LogCopy) -> Result<(), StoreError> {
        let (part, before) = self.row(name)?;
        let transactional = before.transactional || copy.has_producers();
        let row = PartitionRow { transactional, point: Some(copy.close()?), ..before };
        if row == before { Ok(()) } else { self.put_row(part, row) }
    }

    fn put_row(&mut self, part: PartitionId, row: PartitionRow) -> Result<(), StoreError> {
        let mut rows = ChangedRows::default();
        rows.put(RowKey::Part(part), Some(RowValue::Part(row)));
        self.commit(&rows)
    }

    /// Call this before a producer id is stored anywhere.
    pub(super) fn reserve_producer_id(&mut self, id: i64) -> Result<(), StoreError> {
        let end = (id.max(0) / PRODUCER_ID_DISTANCE).saturating_add(2).saturating_mul(PRODUCER_ID_DISTANCE);
        if end <= self.counters.producer_ids_end {
            return Ok(());
        }
        let mut rows = ChangedRows::default();
        rows.put(RowKey::IdCounters, Some(RowValue::IdCounters(IdCounters { producer_ids_end: end, ..self.counters })));
        self.commit(&rows)
    }

    /// Makes it a directory that a broker starts on. `epoch` is the highest leader epoch of its logs and offsets.
    pub(super) fn finish(mut self, epoch: i32) -> Result<(), StoreError> {
        self.meta.adopt_epochs(epoch)?;
        Box::new(self.meta).close()?;
        let path = Path::new(IMPORT_UNFINISHED);
        self.disk.remove(path).map_err(|error| StoreError::from_write(IMPORT_UNFINISHED, &error))?;
        self.disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync(IMPORT_UNFINISHED, &error))
    }
}

/// The end of a log that has been closed.
pub(super) fn end_of(row: &PartitionRow) -> Offset {
    row.point.map_or(0, |point| point.synced_offset)
}

fn empty_row(topic: TopicId, index: i32) -> PartitionRow {
    PartitionRow { topic, index, log_start: 0, transactional: false, point: None }
}

fn dir_of(name: &PartitionName) -> PathBuf {
    partition_dir(&name.topic, name.index).into()
}

fn random_id() -> TopicId {
    let mut drawn = std::iter::repeat_with(|| TopicId(uuid::Uuid::new_v4().into_bytes()));
    drawn.find(|id| oncelog_engine::catalog::is_valid_topic_id(*id)).expect("the draws never end")
}

fn note(disk: &dyn Disk, source_id: &str, wall_ms: i64) -> Result<(), StoreError> {
    replace_file(disk, Path::new(IMPORT_UNFINISHED), format!("{wall_ms}\n{source_id}").as_bytes())
        .map_err(|error| error.of_file(IMPORT_UNFINISHED))
}
