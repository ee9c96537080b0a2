//! Applies the journal to the logs before they are opened.
//!
//! Every step is idempotent, so an interrupted startup can repeat it. A partition whose entries cannot be applied is
//! taken out of service. Its entries move to a *kept file*, which every later startup tries again.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::DataDamage;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::sorted::MapEntry::{Occupied, Vacant};
use oncelog_engine::{Offset, PartitionId, SortedMap};

use super::format::{self, FrameHeader, JournalEntry};
use super::stored::StoredJournal;
use crate::StoreError;
use crate::disk::{Disk, FlushMethod, TEMPORARY_SUFFIX};
use crate::log::{LogRedo, displaced, stored_dir};

/// The result of replay for one log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplayedLog {
    /// The log was on disk up to this offset.
    pub end: Offset,
    /// The reason why the entries could not be applied.
    pub damage: Option<DataDamage>,
}

/// Applies the journal and the kept files to the logs, without creating a file. A damaged log is reported in the result
/// and is not an error.
pub fn apply_all(
    disk: &Arc<dyn Disk>,
    stored: &StoredJournal,
    rows: &LoadedRows,
) -> Result<SortedMap<PartitionId, ReplayedLog>, StoreError> {
    apply_with_kept(disk, stored, rows, Ends::Report)
}

/// What happens to the log ends that the journal proves.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ends {
    Report,
    /// They are also stored beside their logs.
    Store,
}

fn apply_with_kept(
    disk: &Arc<dyn Disk>,
    stored: &StoredJournal,
    rows: &LoadedRows,
    ends: Ends,
) -> Result<SortedMap<PartitionId, ReplayedLog>, StoreError> {
    let mut logs = apply(disk, stored, rows, ends)?;
    let names = names(&**disk)?;
    for (part, (name, id)) in names.iter().filter_map(|name| parse_kept_name(name).map(|(part, id)| (part, (name, id))))
    {
        let result = match StoredJournal::read_file(&**disk, name, id).and_then(|kept| apply(disk, &kept, rows, ends)) {
            Ok(mut kept) => kept.remove(&part).unwrap_or_default(),
            Err(StoreError::Damaged(damage)) => ReplayedLog { end: 0, damage: Some(damage) },
            Err(error) => return Err(error),
        };
        if result.damage.is_none() {
            // The removal must be durable. Replaying the file after the log has grown would truncate later markers.
            disk.remove(Path::new(name)).map_err(|error| StoreError::from_write(name, &error))?;
        }
        sync_names(&**disk)?;
        logs.insert(part, result);
    }
    Ok(logs)
}

pub(super) fn replay(
    disk: &Arc<dyn Disk>,
    stored: &StoredJournal,
    rows: &LoadedRows,
) -> Result<SortedMap<PartitionId, ReplayedLog>, StoreError> {
    let logs = apply_with_kept(disk, stored, rows, Ends::Store)?;
    let names = names(&**disk)?;
    for (part, _) in logs.iter().filter(|(_, log)| log.damage.is_some()) {
        if !names.iter().filter_map(|name| parse_kept_name(name)).any(|(kept, _)| kept == *part) {
            keep(&**disk, stored, *part)?;
        }
    }
    Ok(logs)
}

fn apply(
    disk: &Arc<dyn Disk>,
    stored: &StoredJournal,
    rows: &LoadedRows,
    ends: Ends,
) -> Result<SortedMap<PartitionId, ReplayedLog>, StoreError> {
    let logs = write(disk, stored, rows)?;
    let flush = FlushMethod::of(&**disk, logs.len());
    let replayed = finish(&**disk, logs, stored, ends, flush)?;
    if flush == FlushMethod::Each || disk.sync_all().is_ok() {
        return Ok(replayed);
    }
    // The failure may be that of another program's file. Ours are written again, and each flush reports its own error.
    finish(&**disk, write(disk, stored, rows)?, stored, ends, FlushMethod::Each)
}

type WrittenLogs = SortedMap<PartitionId, (LogRedo, ReplayedLog)>;

/// Idle logs close their files, so the journal can have more logs than may be open. It is then read in several passes.
fn write(disk: &Arc<dyn Disk>, stored: &StoredJournal, rows: &LoadedRows) -> Result<WrittenLogs, StoreError> {
    let topics: SortedMap<_, _> = rows.topics.iter().map(|topic| (topic.id, &topic.name)).collect();
    let mut parts: SortedMap<_, _> = rows.parts.iter().map(|(part, row)| (*part, row)).collect();
    let mut logs = WrittenLogs::new();
    let displaced = displaced(&**disk, &rows.topics)?;
    loop {
        let most_logs = logs.len().saturating_add(disk.sizes().open_logs);
        let mut has_more = false;
        stored.each(&mut |entry| {
            let JournalEntry::Log { part, end, batches } = entry else { return Ok(()) };
            // A partition's id is never used again, so one without a row has been deleted.
            let Some((row, topic)) = parts.get(&part).and_then(|row| Some((**row, topics.get(&row.topic)?))) else {
                return Ok(());
            };
            let is_full = logs.len() >= most_logs;
            let (redo, replayed) = match logs.entry(part) {
                Occupied(log) => log,
                Vacant(_) if is_full => {
                    has_more = true;
                    return Ok(());
                }
                Vacant(log) => log.insert((
                    LogRedo::new(Arc::clone(disk), stored_dir(&**disk, topic.as_str(), row.index)?, row),
                    ReplayedLog {
                        damage: displaced.get(&part).cloned().map(DataDamage::of_content),
                        ..ReplayedLog::default()
                    },
                )),
            };
            replayed.end = end.offset;
            replayed.attempt(|| redo.write(end, batches))
        })?;
        if !has_more {
            return Ok(logs);
        }
        for (part, (redo, _)) in &mut logs {
            parts.remove(part);
            redo.close_file()?;
        }
    }
}

fn finish(
    disk: &dyn Disk,
    logs: WrittenLogs,
    stored: &StoredJournal,
    ends: Ends,
    flush: FlushMethod,
) -> Result<SortedMap<PartitionId, ReplayedLog>, StoreError> {
    let finish = |(part, (redo, mut replayed)): (PartitionId, (LogRedo, ReplayedLog))| {
        replayed.attempt(|| redo.finish(stored.tail, flush))?;
        if ends == Ends::Store {
            replayed.attempt(|| redo.store_end(flush))?;
        }
        Ok((part, replayed))
    };
    crate::parallel::map(disk.sizes().threads, logs.into_iter().collect(), finish).into_iter().collect()
}

impl ReplayedLog {
    /// Damage stops this log's replay only.
    fn attempt(&mut self, step: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        if self.damage.is_none() {
            match step() {
                Err(StoreError::Damaged(damage)) => self.damage = Some(damage),
                other => return other,
            }
        }
        Ok(())
    }
}

/// Copies one partition's entries to a file of their own.
fn keep(disk: &dyn Disk, stored: &StoredJournal, kept: PartitionId) -> Result<(), StoreError> {
    let id = stored.id();
    let name = format!("journal-{}-{id:x}.kept", kept.0);
    let temporary = PathBuf::from(format!("{name}{TEMPORARY_SUFFIX}"));
    let failed = |error: io::Error| StoreError::from_write(&name, &error);
    let file = disk.create(&temporary).map_err(failed)?;
    let mut header = FrameHeader { id, number: 0, first: 1, settled: 0 };
    let mut position = 0;
    let mut buffer = Vec::new();
    let mut write = |entries: Vec<JournalEntry<Vec<u8>>>| {
        header.number += 1;
        let frame = format::encode(header, &entries, &mut buffer);
        file.write_at(&[IoSlice::new(frame)], position).map_err(failed)?;
        position += frame.len() as u64;
        Ok(())
    };
    let mut entries = Vec::new();
    stored.each(&mut |entry| {
        if let JournalEntry::Log { part, end, batches } = entry
            && part == kept
        {
            entries.push(JournalEntry::Log { part, end, batches: batches.to_vec() });
        }
        if entries.len() < KEPT_FRAME_ENTRIES { Ok(()) } else { write(std::mem::take(&mut entries)) }
    })?;
    write(entries)?;
    file.sync_data().map_err(|error| StoreError::from_sync(&name, &error))?;
    disk.rename(&temporary, Path::new(&name)).map_err(failed)?;
    sync_names(disk)
}

const KEPT_FRAME_ENTRIES: usize = 32;

/// Whether a name in the data directory is that of a file with the entries of a damaged partition.
pub fn is_kept_file(name: &str) -> bool {
    parse_kept_name(name).is_some()
}

/// Returns the partition id and the journal id in the name of a kept file.
pub(super) fn parse_kept_name(name: &str) -> Option<(PartitionId, u64)> {
    let (part, id) = name.strip_prefix("journal-")?.strip_suffix(".kept")?.split_once('-')?;
    Some((PartitionId(part.parse().ok()?), u64::from_str_radix(id, 16).ok()?))
}

pub(super) fn names(disk: &dyn Disk) -> Result<Vec<String>, StoreError> {
    disk.list(Path::new("")).map_err(|error| StoreError::from_read("data directory", &error))
}

fn sync_names(disk: &dyn Disk) -> Result<(), StoreError> {
    disk.sync_dir(Path::new("")).map_err(|error| StoreError::from_sync("data directory", &error))
}
