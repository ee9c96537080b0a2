//! A flipped bit in `meta.db` or its write-ahead log gives the right rows or an error. SQLite reaches the simulated disk
//! only in the simulator, so these tests use real files.
#![expect(clippy::disallowed_methods, reason = "files are changed without the store's knowledge")]

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use oncelog_engine::dice::{Dice, one_seed};

use super::*;
use crate::names::{META, META_WAL, THIS_BOOT};

const JOURNAL_BYTES: u64 = 1 << 20;

/// A data directory whose files can be put back. They are overwritten in place, or they would count as a copy.
struct Saved {
    root: tempfile::TempDir,
    files: SortedMap<PathBuf, Vec<u8>>,
    journal_bytes: u64,
    /// What a startup must find.
    state: String,
}

/// A startup flushes several times, which costs nothing in shared memory.
pub(super) fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn offset(part: i64, offset: i64) -> (RowKey, RowValue) {
    let committed = StoredOffset {
        last_move: Default::default(),
        order: 1,
        position: position(offset, ""),
        at_wall_ms: 0,
        expires_wall_ms: None,
    };
    (RowKey::Offset("g".into(), PartitionId(part)), RowValue::Offset(committed))
}

/// Starts a store with every kind of row, and with enough of them for trees of two levels and for overflow pages.
fn filled(root: &Path, journal_bytes: u64) -> (MetaDb, Journal) {
    let (mut meta, OpenedJournal { mut journal, .. }) = start(root, journal_bytes).unwrap();
    let long = StoredOffset {
        last_move: Default::default(),
        order: 1,
        position: position(1, &"m".repeat(1500)),
        at_wall_ms: 0,
        expires_wall_ms: None,
    };
    let decided = |id| (RowKey::PendingMarkers(id), RowValue::PendingMarkers(markers(&[(1, 2)], Outcome::Commit)));
    let many = (0..40).map(|part| offset(part, 1000)).chain((100..120).map(decided));
    commit_through(&mut journal, &mut meta, &put(every_row()));
    commit_through(&mut journal, &mut meta, &put(many));
    commit_through(&mut journal, &mut meta, &put([(offset(50, 0).0, RowValue::Offset(long))]));
    meta.fold().unwrap();
    (meta, journal)
}

fn state(meta: &MetaDb) -> String {
    let cluster: String = meta.db.query_row("SELECT cluster FROM boot", [], |row| row.get(0)).unwrap();
    format!("{cluster} {:?}", meta.load().unwrap())
}

fn flip(path: &Path, bit: usize) {
    let file = fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, bit as u64 / 8).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << (bit % 8)], bit as u64 / 8).unwrap();
}

/// Picks `count` bits in or near bytes that are in use, or with `META_FLIPS=all` every bit.
fn bits(content: &[u8], count: usize) -> Vec<usize> {
    if std::env::var("META_FLIPS").is_ok_and(|flips| flips == "all") {
        return (0..content.len() * 8).collect();
    }
    let mut dice = Dice::new(one_seed());
    let is_used = |at: &usize| content[*at..].iter().take(8).any(|byte| *byte != 0);
    let used: Vec<usize> = (0..content.len()).filter(is_used).collect();
    (0..count).map(|_| dice.pick(&used) * 8 + dice.index(8)).collect()
}

impl Saved {
    fn new(journal_bytes: u64, end: impl FnOnce(MetaDb, Journal) -> String) -> Self {
        let root = directory();
        let (meta, journal) = filled(root.path(), journal_bytes);
        let state = end(meta, journal);
        let paths = fs::read_dir(root.path()).unwrap().map(|entry| entry.unwrap().path());
        Self { files: paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect(), root, journal_bytes, state }
    }

    /// Flips each bit in turn and starts twice. Returns how many of them were refused, and how many did no harm.
    fn check(&self, name: &str, count: usize) -> (usize, usize) {
        let (root, path) = (self.root.path(), self.root.path().join(name));
        let (mut refused, mut harmless) = (0, 0);
        for bit in bits(&self.files[&path], count) {
            self.files.iter().for_each(|(path, content)| fs::write(path, content).unwrap());
            flip(&path, bit);
            let starts = [0, 1].map(|_| start(root, self.journal_bytes).map(|(meta, _)| state(&meta) == self.state));
            match starts {
                [Ok(true), Ok(true)] => harmless += 1,
                [Err(_), Err(_)] | [Ok(true), Err(_)] => refused += 1,
                other => panic!("bit {bit} of {name}: {other:?}"),
            }
        }
        println!("{name}: {refused} refused, {harmless} harmless");
        (refused, harmless)
    }
}

/// Commits a few more offsets, as a broker that is then killed.
fn go_on(mut meta: MetaDb, mut journal: Journal) -> String {
    for round in 0..6 {
        commit_through(&mut journal, &mut meta, &put([offset(7 * round, 2000)]));
    }
    state(&meta)
}

#[test]
fn in_a_stopped_database() {
    let saved = Saved::new(0, |meta, _| {
        let state = state(&meta);
        Box::new(meta).close().unwrap();
        state
    });
    assert!(saved.check(META, 300).0 > 100);
}

#[test]
fn in_a_killed_database() {
    let saved = Saved::new(JOURNAL_BYTES, |meta, journal| {
        checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
        go_on(meta, journal)
    });
    assert!(saved.check(META, 100).0 > 20);
}

#[test]
fn in_commits_that_are_checkpointed_but_not_folded() {
    let saved = Saved::new(JOURNAL_BYTES, |mut meta, _| {
        for first in 0..30 {
            meta.commit(&put((first..first + 12).map(|part| offset(part, first)))).unwrap();
        }
        checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
        state(&meta)
    });
    assert!(saved.check(META, 100).0 > 20);
}

#[test]
fn in_the_write_ahead_log_without_a_journal() {
    assert!(Saved::new(0, go_on).check(META_WAL, 100).0 > 20);
}

#[test]
fn in_a_write_ahead_log_that_is_checkpointed_already() {
    let saved = Saved::new(0, |mut meta, mut journal| {
        commit_through(&mut journal, &mut meta, &put([offset(0, 2000)]));
        checkpoint(&meta.db, &*meta.disk, "RESTART").unwrap();
        state(&meta)
    });
    assert!(saved.check(META_WAL, 100).0 > 0);
}

#[test]
fn in_commits_that_the_journal_has_whether_they_are_settled_or_not() {
    let saved = Saved::new(JOURNAL_BYTES, |mut meta, mut journal| {
        checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
        commit_through(&mut journal, &mut meta, &put(every_row().into_iter().take(1)));
        commit_through(&mut journal, &mut meta, &put([offset(1, 1)]));
        let settlement = journal.next_settlement().unwrap();
        journal.settled(&settlement);
        go_on(meta, journal)
    });
    assert_eq!(saved.check(META_WAL, 60).0, 0);
}

#[test]
fn in_commits_that_bypass_the_journal() {
    let saved = Saved::new(JOURNAL_BYTES, |mut meta, mut journal| {
        checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
        let mut revoked = ChangedRows::default();
        revoked.put(access_rows()[1].0.clone(), None);
        assert!(commit_through(&mut journal, &mut meta, &revoked));
        state(&meta)
    });
    assert_eq!(saved.check(META_WAL, 40).1, 0);
}

/// SQLite reads the damaged page again, and later commits change the rows in it and around it.
#[test]
fn while_the_store_runs() {
    let run = |bit: Option<usize>| {
        let root = directory();
        let (mut meta, _) = filled(root.path(), 0);
        checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
        let content = fs::read(root.path().join(META)).unwrap();
        bit.into_iter().for_each(|bit| flip(&root.path().join(META), bit));
        meta.db.execute_batch("PRAGMA shrink_memory").unwrap();
        let mut rows = put((0..40).step_by(2).map(|part| offset(part, 2000)));
        (100..120).step_by(3).for_each(|id| rows.put(RowKey::PendingMarkers(id), None));
        let committed = meta.commit(&rows).map(drop);
        drop(meta);
        (content, committed.and_then(|()| start(root.path(), 0)).map(|(meta, _)| state(&meta)))
    };
    let (content, expected) = run(None);
    let (expected, mut refused) = (expected.unwrap(), 0);
    for bit in bits(&content, 100) {
        match run(Some(bit)).1 {
            Ok(found) => assert!(found == expected, "bit {bit}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 20);
}

#[test]
fn a_row_that_changes_or_vanishes_is_damage_and_verify_says_so() {
    for change in [
        "DELETE FROM offset WHERE part = 3",
        "UPDATE offset SET part = 99 WHERE part = 3",
        "UPDATE mark SET producer_ids_end = 5",
        "UPDATE journal SET applied = 1",
        "UPDATE recent SET body = zeroblob(length(body)) WHERE slot = 1",
        "DELETE FROM recent WHERE slot = 0",
        "DELETE FROM checksum",
        "DROP TABLE acl",
        "ALTER TABLE part RENAME COLUMN snapshot_at TO snapshot_as",
    ] {
        let root = directory();
        filled(root.path(), JOURNAL_BYTES).0.db.execute_batch(change).unwrap();
        let scratch = directory();
        let inspected = inspect(root.path(), &OsDisk::new(root.path()).unwrap(), &[scratch.path().into()], WALL_MS);
        for found in [inspected.map(drop), open(root.path()).map(drop)] {
            assert!(
                matches!(&found, Err(StoreError::Damaged(damage)) if damage.why.contains("checksum")),
                "{change}: {found:?}"
            );
        }
    }
}

#[test]
fn what_an_earlier_release_has_changed_is_no_damage_and_is_checked_from_then_on() {
    let root = directory();
    drop(filled(root.path(), 0));
    // The statement with which both releases start, within the same second, and then a commit of theirs.
    let earlier =
        "INSERT INTO boot VALUES (1, 0, 0, '') ON CONFLICT (one) DO UPDATE SET incarnation = incarnation, clean = 0;
                   DELETE FROM offset WHERE part = 3";
    boot::open_existing(root.path()).unwrap().unwrap().execute_batch(earlier).unwrap();
    // The first of these startups ends before it has looked at the journal.
    drop(open(root.path()).unwrap());
    start(root.path(), 0).unwrap().0.db.execute_batch("DELETE FROM offset WHERE part = 4").unwrap();
    assert!(matches!(open(root.path()), Err(StoreError::Damaged(_))));
}

#[test]
fn lost_commits_are_refused_after_a_reboot_too_until_they_are_accepted() {
    let root = directory();
    let (mut meta, _) = filled(root.path(), 0);
    let (before, kept) = (state(&meta), meta.wal_bytes().unwrap());
    meta.commit(&put([offset(0, 2000)])).unwrap();
    lose_tail(meta, kept);
    for is_rebooted in [false, true] {
        if is_rebooted {
            fs::remove_file(root.path().join(THIS_BOOT)).unwrap();
        }
        let scratch = directory();
        let found =
            inspect(root.path(), &OsDisk::new(root.path()).unwrap(), &[scratch.path().into()], WALL_MS).unwrap();
        assert!(found.refused.is_some_and(|why| why.contains("last commits") && found.flaws == [why]));
        assert!(
            matches!(start(root.path(), 0), Err(StoreError::Damaged(damage)) if damage.why.contains("last commits"))
        );
    }
    accept_copy(root.path()).unwrap();
    assert!(state(&start(root.path(), 0).unwrap().0) == before);
}

#[test]
fn a_backup_of_a_damaged_write_ahead_log_is_damaged() {
    let root = directory();
    let (mut meta, _) = filled(root.path(), 0);
    meta.commit(&put([offset(0, 2000)])).unwrap();
    let log_bytes = meta.wal_bytes().unwrap();
    let bits = 8 * usize::try_from(log_bytes).unwrap();
    for bit in [None, Some(100), Some(bits / 2), Some(bits - 9000), Some(bits - 1)] {
        let copy = directory();
        for name in [META, META_WAL] {
            fs::copy(root.path().join(name), copy.path().join(name)).unwrap();
        }
        bit.into_iter().for_each(|bit| flip(&copy.path().join(META_WAL), bit));
        accept_backup(copy.path(), log_bytes).unwrap();
        match start(copy.path(), 0) {
            Ok((found, _)) => assert!(bit.is_none() && state(&found) == state(&meta), "{bit:?}"),
            Err(error) => assert!(bit.is_some() && error.to_string().contains("last commits"), "{bit:?}: {error}"),
        }
    }
}
