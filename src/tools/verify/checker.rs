//! Checks the logs of a data directory against `meta.db` and the journal, for every command that needs to.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_clock::Clock;
use oncelog_engine::catalog::Topic;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::{PartitionId, SortedMap, SortedSet};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::journal::{self, ReplayedLog, StoredJournal};
use oncelog_store::log::{
    CrashTail, DirOwner, FileFinding, LogFacts, VerifiedLog, dir_owner, dirs_with_records, is_from_unknown_start,
    stored_dir, verify,
};
use oncelog_store::meta::InspectedMeta;

use super::report::Progress;
use super::transactions::Transactions;

/// A partition's directory, with its state in `meta.db` and the journal.
pub(crate) struct StoredPartition<'a> {
    pub(crate) id: PartitionId,
    pub(crate) topic: &'a Topic,
    pub(crate) row: Option<&'a PartitionRow>,
    pub(crate) dir: PathBuf,
    pub(crate) replayed: ReplayedLog,
}

/// The logs as they will be after startup has replayed the journal.
pub(crate) struct Checker<'a> {
    disk: Arc<dyn Disk>,
    pub(crate) found: &'a InspectedMeta,
    pub(crate) parts: Vec<StoredPartition<'a>>,
    transactions: Transactions<'a>,
}

impl<'a> Checker<'a> {
    /// Replays the journal into `disk`, which must keep its changes in memory.
    pub(crate) fn new(disk: &Arc<dyn Disk>, found: &'a InspectedMeta) -> Result<Self, StoreError> {
        let mut replayed =
            journal::apply_all(disk, found.journal.as_ref().unwrap_or(&StoredJournal::default()), &found.rows)?;
        let rows: SortedMap<PartitionId, &PartitionRow> =
            found.rows.parts.iter().map(|(part, row)| (*part, row)).collect();
        let parts = (found.rows.topics.iter())
            .flat_map(|topic| topic.numbered_parts().map(move |(index, id)| (topic, id, index)))
            .map(|(topic, id, index)| {
                let row = rows.get(&id).copied();
                let dir = stored_dir(&**disk, topic.name.as_str(), index)?;
                Ok(StoredPartition { id, topic, row, dir, replayed: replayed.remove(&id).unwrap_or_default() })
            })
            .collect::<Result<_, StoreError>>()?;
        Ok(Self { disk: Arc::clone(disk), found, parts, transactions: Transactions::new(found) })
    }

    pub(crate) fn progress<'c>(&self, clock: &'c Clock) -> Progress<'c> {
        Progress::new(clock, self.parts.iter().map(|part| size_of(&*self.disk, &part.dir)).sum())
    }

    pub(crate) fn facts(&self, part: &StoredPartition<'_>, row: &PartitionRow) -> LogFacts<'a> {
        let found = self.found;
        LogFacts {
            point: row.point,
            log_start: row.log_start,
            clean: found.boot.clean,
            proven_end: self.transactions.reached(part.id).max(part.replayed.end),
            tail: found.notes.as_ref().map_or(CrashTail::MayBeTorn, |notes| notes.tail(part.id)),
            starts: &found.boot.starts,
        }
    }

    /// Reads a whole log.
    pub(crate) fn check(
        &self,
        part: &StoredPartition<'_>,
        progress: &mut Progress<'_>,
    ) -> Result<VerifiedLog, StoreError> {
        let mut log = self.read(part, progress)?;
        if let Some(why) = &part.replayed.damage {
            log.findings.push(FileFinding::damage(
                part.dir.clone(),
                None,
                format!("the journal cannot be replayed: {why}"),
            ));
        }
        for open in &log.open {
            log.findings.extend(self.transactions.check_open(part.id, &part.dir, open));
        }
        Ok(log)
    }

    fn read(&self, part: &StoredPartition<'_>, progress: &mut Progress<'_>) -> Result<VerifiedLog, StoreError> {
        let damaged = |what: &str| {
            let findings = vec![FileFinding::damage(part.dir.clone(), None, what)];
            Ok(VerifiedLog { findings, ..VerifiedLog::default() })
        };
        let Some(row) = part.row else { return damaged("meta.db has no row for this partition") };
        let facts = self.facts(part, row);
        match dir_owner(&*self.disk, &part.dir)? {
            // A partition has no directory until it is first used.
            DirOwner::Absent if row.point.is_none() && facts.proven_end.max(row.log_start) == 0 => {
                return Ok(VerifiedLog::default());
            }
            DirOwner::Absent => return damaged("the directory is missing"),
            DirOwner::Topic(topic) if topic != part.topic.id => return damaged("the files are those of another topic"),
            DirOwner::Topic(_) | DirOwner::Unknown => {}
        }
        verify(&self.disk, &part.dir, &facts, &mut |bytes| progress.read(bytes))
    }

    /// Reports the directories that hold records but belong to no partition.
    pub(crate) fn unknown_dirs(&self) -> Result<Vec<FileFinding>, StoreError> {
        let disk = &*self.disk;
        let starts = &self.found.boot.starts;
        let known: SortedSet<&Path> = self.parts.iter().map(|part| part.dir.as_path()).collect();
        let unknown =
            dirs_with_records(disk)?.into_iter().map(PathBuf::from).filter(|dir| !known.contains(dir.as_path()));
        let classify = |dir: PathBuf| match known.is_empty() || is_from_unknown_start(disk, &dir, starts) {
            true => FileFinding::damage(dir, None, "holds records of a topic that meta.db does not know"),
            false => {
                FileFinding::unfinished(dir, None, "is left over from a deleted topic, and the next start removes it")
            }
        };
        Ok(unknown.map(classify).collect())
    }
}

/// Returns the total size of a partition's segments, ignoring errors.
fn size_of(disk: &dyn Disk, dir: &Path) -> u64 {
    let names = disk.list(dir).unwrap_or_default();
    let logs = names.iter().filter(|name| name.ends_with(".log"));
    logs.map(|name| disk.size(&dir.join(name)).unwrap_or(0)).sum()
}
