//! Finds out where the logs of the data that a restore replaces have ended.

use std::path::Path;
use std::sync::Arc;

use oncelog_clock::Clock;
use oncelog_engine::catalog::Topic;
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_engine::log::segments::partition_dir;
use oncelog_store::disk::Disk;
use oncelog_store::log::{is_partition, last_write};
use oncelog_store::meta::{InspectedMeta, MetaOrigin};
use oncelog_store::os_disk::OsDisk;
use oncelog_store::restored;

use super::META;
use crate::verify::{Checker, Overlay, inspect_meta, read_all};

/// Adds the ends in `data_dir` to the note. The directory may be damaged in any way, so what cannot be read is left to the
/// estimate.
pub(super) fn add_lost_ends(note: &mut RestoreLossNote, backup: &Path, data_dir: &Path) {
    let Ok(disk) = OsDisk::read_only(data_dir) else { return };
    let disk: Arc<dyn Disk> = Arc::new(Overlay::new(disk));
    let earlier = restored::notes(&*disk).unwrap_or_default();
    earlier.iter().for_each(|earlier| note.take_over(earlier));
    let mut is_latest = earlier.is_empty() && restored::is_marked(&*disk).is_ok_and(|is_marked| !is_marked);

    let old = inspect(data_dir, &*disk);
    // The checker replays the journal into the overlay.
    let Some(checker) = old.as_ref().and_then(|old| Checker::new(&disk, old).ok()) else {
        for dir in disk.list(Path::new("")).unwrap_or_default().into_iter().filter(|name| is_partition(name)) {
            if let Ok(last) = last_write(&disk, Path::new(&dir)) {
                note.raise_end(dir, last.end);
            }
        }
        return;
    };
    for (part, row) in checker.parts.iter().filter_map(|part| Some((part, part.row?))) {
        let stored = row.point.map_or(0, |point| point.synced_offset).max(part.replayed.end);
        let written = last_write(&disk, &part.dir).ok().map(|last| last.end);
        is_latest &= written.is_some();
        note.raise_end(partition_dir(part.topic.name.as_str(), row.index), stored.max(written.unwrap_or(0)));
    }

    // A cleanly stopped directory has all that readers were given, if it has gone on from the backup and is not damaged.
    let old = checker.found;
    if is_latest
        && old.boot.clean
        && old.refused.is_none()
        && old.birth != MetaOrigin::Copied
        && let Some(saved) = OsDisk::read_only(backup).ok().and_then(|disk| inspect(backup, &disk))
        && saved.boot.cluster_id == old.boot.cluster_id
        && saved.boot.starts.previous().is_some_and(|start| old.boot.starts.is_earlier(start))
        && reaches_ends_of(backup, note)
        && read_all(data_dir).is_ok_and(|verified| verified.damage.is_empty())
    {
        note.make_certain(&saved.rows.topics, &old.rows.topics);
    }
}

/// A directory that was restored from an earlier backup can end before this one, and shows nothing of what came after it.
fn reaches_ends_of(backup: &Path, note: &RestoreLossNote) -> bool {
    let Ok(disk) = OsDisk::read_only(backup) else { return false };
    let disk: Arc<dyn Disk> = Arc::new(disk);
    let Ok(names) = disk.list(Path::new("")) else { return false };
    let is_reached =
        |dir: &String| last_write(&disk, Path::new(dir)).is_ok_and(|last| last.end <= note.end_of(dir).offset());
    names.iter().filter(|name| note.ends.contains_key(*name)).all(is_reached)
}

/// Returns `None` if the directory's `meta.db` cannot be read.
pub(super) fn topics_in(root: &Path) -> Option<Vec<Topic>> {
    Some(inspect(root, &Overlay::new(OsDisk::read_only(root).ok()?))?.rows.topics)
}

fn inspect(root: &Path, disk: &dyn Disk) -> Option<InspectedMeta> {
    if root.join(META).exists() { inspect_meta(root, disk, &Clock::system()).ok() } else { None }
}
