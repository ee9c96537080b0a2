//! A recovery point stores the indexes, the leader epochs and a producer snapshot, so that recovery can start from there.

use oncelog_engine::Offset;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::OffsetEntry;
use oncelog_engine::log::segments::{FileKind, parse_file_name};

use crate::StoreError;
use crate::disk::replace_file;
use crate::log::open::EPOCHS_FILE;
use crate::log::segment::{LogDir, Segment, path_text, remove_if_there};
use crate::log::{FileState, Log, RecoveryPoint, SnapshotsToKeep};

/// The second snapshot is a fallback in case the newest is unreadable.
const KEPT_SNAPSHOTS: usize = 2;

impl Log {
    /// Stores the producer snapshot for offset `at` and the index entries of all durable batches. It blocks for a few
    /// small flushes. The returned point is valid at once, and the previous one stays valid until the new one is
    /// stored.
    ///
    /// Returns `None` until [`record_synced`](Self::record_synced) has reached `at`, because a snapshot must not
    /// describe batches that a power failure could lose. After `Full`, nothing is lost and the caller may retry.
    pub fn write_recovery_point(&mut self, snapshot: &[u8], at: Offset) -> Result<Option<RecoveryPoint>, StoreError> {
        if at > self.synced.offset {
            return Ok(None);
        }
        self.flush_indexes(at)?;
        self.write_counts()?;
        if self.epochs_file == FileState::Changed {
            replace(&self.shared.location, EPOCHS_FILE, self.shared.epochs.read().to_text().as_bytes())?;
            self.epochs_file = FileState::Durable;
        }
        let location = &self.shared.location;
        replace(location, &oncelog_engine::log::segments::file_name(at, FileKind::Snapshot), snapshot)?;
        if self.snapshots == SnapshotsToKeep::Newest {
            remove_old_snapshots(location)?;
        }
        self.unverified_bytes = self.unsynced_bytes();
        Ok(Some(RecoveryPoint {
            active_base: self.synced.base,
            synced_pos: self.synced.pos,
            synced_offset: self.synced.offset,
            snapshot_at: at,
        }))
    }

    /// Flushes the log and writes a final recovery point at its end. No sync job of this log may still be running. After an
    /// error, the log must be opened as after a crash.
    pub fn close(mut self, snapshot: &[u8]) -> Result<RecoveryPoint, StoreError> {
        self.sync_now()?;
        self.record_synced(self.next_offset);
        self.close_time_index();
        let end = self.next_offset;
        let path = path_text(&self.active.path());
        self.write_recovery_point(snapshot, end)?
            .ok_or_else(|| StoreError::Broken(format!("{path}: closed at {end}, but not synced up to there")))
    }

    /// Flushes the index entries of durable batches, and the aborted transactions below the snapshot at `at`. Recovery
    /// rebuilds later ones from their markers. Readers use only the flushed part of an index file.
    fn flush_indexes(&mut self, at: Offset) -> Result<(), StoreError> {
        let synced = self.synced;
        let mut new_names = false;
        let segments = self.shared.segments();
        let below = segments.iter().take_while(|segment| segment.base <= synced.base);
        for segment in below.filter(|segment| segment.has_pending_entries()) {
            let disk = segment.disk();
            let covered = |relative: i32| segment.base.saturating_add(i64::from(relative)) < synced.offset;
            new_names |= segment.offsets.flush(disk, &|entry: &OffsetEntry| covered(entry.relative_offset))?;
            if segment.times.flush(disk, &|entry| covered(entry.relative_offset))? {
                // Kafka's tools need the offset index in order to open the time index.
                segment.offsets.ensure_file(disk)?;
                new_names = true;
            }
            // A missing entry here would expose aborted records, and a reader cannot detect it. The entries must
            // therefore be durable before a recovery point relies on them.
            if segment.base == synced.base || !is_in(Bug::AbortedIndexLostAtRoll) {
                new_names |= segment.aborted.flush(disk, &|entry| entry.last_offset < at)?;
            }
        }
        if new_names { self.shared.location.sync_dir() } else { Ok(()) }
    }

    fn unsynced_bytes(&self) -> u64 {
        let later = |segment: &&std::sync::Arc<Segment>| segment.base >= self.synced.base;
        let bytes: u64 = self.shared.segments().iter().filter(later).map(|segment| segment.bytes()).sum();
        bytes.saturating_sub(self.synced.pos)
    }
}

pub(super) fn replace(location: &LogDir, name: &str, content: &[u8]) -> Result<(), StoreError> {
    let path = location.dir.join(name);
    replace_file(&*location.disk, &path, content).map_err(|error| error.of_file(&path_text(&path)))
}

/// Returns the offsets of the stored snapshots, newest first.
pub(super) fn snapshots(location: &LogDir) -> Result<Vec<Offset>, StoreError> {
    let names =
        location.disk.list(&location.dir).map_err(|error| StoreError::from_read(&path_text(&location.dir), &error))?;
    let mut offsets: Vec<Offset> = names
        .iter()
        .filter_map(|name| parse_file_name(name))
        .filter(|(_, kind)| *kind == FileKind::Snapshot)
        .map(|(offset, _)| offset)
        .collect();
    offsets.sort_by(|a, b| b.cmp(a));
    Ok(offsets)
}

fn remove_old_snapshots(location: &LogDir) -> Result<(), StoreError> {
    for offset in snapshots(location)?.into_iter().skip(KEPT_SNAPSHOTS) {
        remove_if_there(&*location.disk, &location.path(offset, FileKind::Snapshot))?;
    }
    Ok(())
}
