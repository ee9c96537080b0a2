//! Copies of real files, as `cp` makes them.

use std::sync::Arc;

use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};

use super::super::{CoordinatorStore, MetaDb, read_cluster_id};
use super::*;
use crate::os_disk::OsDisk;

const WALL_MS: i64 = 1_767_225_600_000;

fn open(root: &Path) -> Result<MetaDb, StoreError> {
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new(root).unwrap());
    Ok(MetaDb::open(&disk, root, "cluster", WALL_MS)?.0)
}

/// Copies the named files one after the other.
fn copy(from: &Path, to: &Path, names: &[&str]) {
    std::fs::create_dir_all(to).unwrap();
    for name in names {
        assert!(std::fs::copy(from.join(name), to.join(name)).is_ok(), "{name}");
    }
}

const BOTH: &[&str] = &["meta.db", "meta.db-wal"];

fn is_refused(root: &Path) -> bool {
    match open(root).map(drop) {
        Ok(()) => false,
        Err(StoreError::Damaged(damage))
            if damage.why.contains("copied one by one") || damage.why.contains("put back over") =>
        {
            true
        }
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_copy_is_refused_until_it_is_accepted_unless_its_broker_had_stopped() {
    let home = tempfile::tempdir().unwrap();
    let dir_named = |name: &str| home.path().join(name);
    let data = dir_named("data");
    let meta = open(&data).unwrap();
    copy(&data, &dir_named("running"), BOTH);
    // The birth time must be in the database file itself, because the copy's write-ahead log may be newer.
    copy(&data, &dir_named("without log"), &["meta.db"]);
    drop(meta);
    assert!(is_refused(&dir_named("running")) && is_refused(&dir_named("running")), "it is left as it is");
    assert!(is_refused(&dir_named("without log")));
    copy(&data, &dir_named("killed"), BOTH);
    assert!(is_refused(&dir_named("killed")));
    accept_copy(&dir_named("killed")).unwrap();
    assert!(!is_refused(&dir_named("killed")) && !is_refused(&dir_named("killed")), "an accepted copy stays accepted");

    Box::new(open(&data).unwrap()).close().unwrap();
    copy(&data, &dir_named("stopped"), BOTH);
    assert!(!is_refused(&dir_named("stopped")));
    // This copy began before the shutdown and ended after it, so its log is older than its database.
    copy(&dir_named("killed"), &dir_named("both"), &["meta.db-wal"]);
    copy(&data, &dir_named("both"), &["meta.db"]);
    assert!(is_refused(&dir_named("both")));

    drop(open(&data).unwrap());
    let moved = dir_named("moved");
    rustix::fs::rename(&data, &moved).unwrap();
    assert!(!is_refused(&moved));
}

#[test]
fn the_copy_of_a_stopped_broker_is_marked_as_restored_once_unless_it_is_accepted() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    let start_marks = |root: &Path| {
        Box::new(open(root).unwrap()).close().unwrap();
        let disk = OsDisk::new(root).unwrap();
        let is_marked = restored::is_marked(&disk).unwrap();
        if is_marked {
            restored::unmark(&disk).unwrap();
        }
        is_marked
    };
    assert_eq!([start_marks(&data), start_marks(&data)], [false; 2]);
    for is_accepted in [false, true] {
        let copied = home.path().join(is_accepted.to_string());
        copy(&data, &copied, BOTH);
        if is_accepted {
            accept_copy(&copied).unwrap();
        }
        assert_eq!([start_marks(&copied), start_marks(&copied)], [!is_accepted, false], "T-757");
    }
}

/// Like `cp -a copy/. data/`, this replaces the content of the files and keeps their inodes.
#[test]
fn a_copy_put_back_over_the_old_files_is_refused_if_its_broker_ran() {
    let rows = [
        ("copied while it ran, then stopped", false, 0, true),
        ("copied while it ran, then stopped, started and stopped", false, 1, true),
        ("copied after a stop", true, 0, false),
        ("copied after a stop, then started and stopped", true, 1, false),
    ];
    for (what, is_stopped_first, later_starts, refused) in rows {
        let home = tempfile::tempdir().unwrap();
        let [data, copied] = ["data", "copied"].map(|name| home.path().join(name));
        let meta = Box::new(open(&data).unwrap());
        if is_stopped_first {
            meta.close().unwrap();
            copy(&data, &copied, BOTH);
        } else {
            copy(&data, &copied, BOTH);
            meta.close().unwrap();
        }
        for _ in 0..later_starts {
            Box::new(open(&data).unwrap()).close().unwrap();
        }
        copy(&copied, &data, BOTH);
        assert_eq!((is_refused(&data), is_refused(&data)), (refused, refused), "{what}");
        accept_copy(&data).unwrap();
        assert!(!is_refused(&data) && !is_refused(&data), "{what}: accepted, and then as after any kill");
    }
}

#[test]
fn a_copy_without_a_recorded_birth_time_is_accepted() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    // A release that does not know the table ran last, or the table was never there.
    for (nth, change) in [
        "UPDATE boot SET incarnation = incarnation + 1",
        "DROP TABLE birth; DROP TRIGGER checksum_outdated; DROP TABLE checksum",
    ]
    .iter()
    .enumerate()
    {
        let meta = open(&data).unwrap();
        meta.db.execute_batch(change).unwrap();
        drop(meta);
        let copied = home.path().join(nth.to_string());
        copy(&data, &copied, BOTH);
        accept_copy(&home.path().join("nowhere")).unwrap();
        assert!(!is_refused(&copied), "{change}");
    }
}

/// Some file systems report the modification time as the birth time.
#[test]
fn an_unstable_birth_time_is_not_recorded() {
    let root = tempfile::tempdir().unwrap();
    let meta = open(root.path()).unwrap();
    let noted = || meta.db.query_row("SELECT count(*) FROM birth", [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(noted(), 1, "this test needs a file system with birth times");
    meta.db.execute_batch("UPDATE birth SET born_ns = born_ns - 1").unwrap();
    checkpoint_birth(&meta.db, &*meta.disk).unwrap();
    assert_eq!(noted(), 0);
}

#[test]
fn an_accepted_copy_of_a_stopped_directory_stays_as_after_a_stop() {
    let root = tempfile::tempdir().unwrap();
    Box::new(open(root.path()).unwrap()).close().unwrap();
    accept_copy(root.path()).unwrap();
    assert_eq!(std::fs::metadata(root.path().join("meta.db-wal")).map_or(0, |log| log.len()), 0);
    assert_eq!(read_cluster_id(root.path()).unwrap().as_deref(), Some("cluster"));
}

#[test]
fn a_copy_is_still_refused_after_a_deletion_has_raised_the_epoch() {
    let home = tempfile::tempdir().unwrap();
    let (data, copied) = (home.path().join("data"), home.path().join("copied"));
    let mut meta = open(&data).unwrap();
    let mut rows = ChangedRows::default();
    rows.put(RowKey::LeaderEpoch, Some(RowValue::LeaderEpoch(1 << 30)));
    meta.commit(&rows).unwrap();
    copy(&data, &copied, BOTH);
    assert!(is_refused(&copied));
}
