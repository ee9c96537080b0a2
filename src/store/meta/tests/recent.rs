//! Commits that go through the table `recent` leave the same rows as those that are written at once.

use oncelog_engine::coordinator::OffsetKey;
use proptest::prelude::*;

use super::*;
use crate::StoreSizes;
use crate::disk::read_file;

const JOURNAL_BYTES: u64 = 1 << 20;

/// A kind of change, two parts of its key, and whether it writes a row.
type RowChange = (u8, i64, i64, bool);

fn rows(changes: &[RowChange], order: u64, metadata_bytes: usize) -> ChangedRows {
    let mut rows = ChangedRows::default();
    for &(kind, first, second, writes) in changes {
        let (name, part) = ("n".repeat(usize::try_from(first).unwrap()), PartitionId(second));
        let position = position(order.cast_signed(), &"m".repeat(metadata_bytes));
        let (key, value) = match kind {
            0 => {
                let txn = TxnMetadata { updated_wall_ms: position.offset, ..txn(TxnState::Empty) };
                (RowKey::Txn(name.into()), RowValue::Txn(txn))
            }
            1 => (RowKey::Client(name.into()), RowValue::Client(client(Some(&order.to_string()), None))),
            2 => {
                (RowKey::Pending(name.into(), "g".into(), part), RowValue::Pending(StagedOffset::new(order, position)))
            }
            3 => {
                let offset = StoredOffset {
                    last_move: Default::default(),
                    order,
                    position,
                    at_wall_ms: 0,
                    expires_wall_ms: None,
                };
                (RowKey::Offset(name.into(), part), RowValue::Offset(offset))
            }
            4 => {
                let markers = markers(&[(second, position.offset)], Outcome::Commit);
                (RowKey::PendingMarkers(order / 8 + first.cast_unsigned()), RowValue::PendingMarkers(markers))
            }
            _ => {
                rows.unstage(&name.into());
                continue;
            }
        };
        rows.put(key, writes.then_some(value));
    }
    rows
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_kill_at_any_point_leaves_the_rows_of_a_store_without_a_journal(
        commits in prop::collection::vec(
            (prop::collection::vec((0..6_u8, 0..3_i64, 0..2_i64, any::<bool>()), 1..5), 0..40_usize, 0..60),
            1..250,
        ),
    ) {
        let roots = [0, 1].map(|_| flips::directory());
        let mut plain = start(roots[0].path(), 0).unwrap().0;
        let mut meta = start(roots[1].path(), JOURNAL_BYTES).unwrap().0;
        for (at, (changes, size, kill)) in commits.iter().enumerate() {
            // A few commits take several slots, or more than there are.
            let rows = rows(changes, at as u64, [140_000, 2_500, 900].get(*size).copied().unwrap_or(3));
            plain.commit(&rows).unwrap();
            meta.commit(&rows).unwrap();
            if *kill == 0 || at + 1 == commits.len() {
                drop(meta);
                meta = start(roots[1].path(), JOURNAL_BYTES).unwrap().0;
                prop_assert!(rows_of(meta.load().unwrap()) == rows_of(plain.load().unwrap()), "after commit {at}");
            }
        }
    }
}

#[test]
fn a_small_commit_writes_one_page() {
    let root = flips::directory();
    let (mut meta, _) = start(root.path(), JOURNAL_BYTES).unwrap();
    let mut pages_of_commit = |order| {
        let before = meta.wal_bytes().unwrap();
        meta.commit(&rows(&[(0, 1, 0, true), (3, 1, 0, true), (4, 1, 0, true)], order, 0)).unwrap();
        (meta.wal_bytes().unwrap() - before) / (1024 + 24)
    };
    let pages: Vec<u64> = (0..=2 * StoreSizes::REAL.recent_slots as u64).map(&mut pages_of_commit).collect();
    // The first commits create the slots, and the next one folds them.
    assert_eq!(pages[StoreSizes::REAL.recent_slots + 1..], [1; StoreSizes::REAL.recent_slots]);
}

#[test]
fn a_fold_that_finds_the_disk_full_loses_nothing() {
    let root = flips::directory();
    let (mut meta, _) = start(root.path(), JOURNAL_BYTES).unwrap();
    let commit = |meta: &mut MetaDb, part| meta.commit(&rows(&[(3, 1, part, true)], 1, 500));
    let slots = i64::try_from(StoreSizes::REAL.recent_slots).unwrap();
    assert!((0..slots).all(|part| commit(&mut meta, part).is_ok()));
    meta.db.pragma_update(None, "max_page_count", 1).unwrap();
    assert!(matches!(commit(&mut meta, slots), Err(StoreError::Full(_))));
    meta.db.pragma_update(None, "max_page_count", 10_000).unwrap();
    assert!((slots + 1..slots + 3).all(|part| commit(&mut meta, part).is_ok()));
    drop(meta);
    let parts = start(root.path(), 0).unwrap().1.rows.offsets.into_iter().map(|(OffsetKey { part, .. }, _)| part.0);
    assert!(parts.eq((0..slots).chain(slots + 1..slots + 3)));
}

#[test]
fn an_erasure_leaves_no_copy_of_a_deleted_row() {
    const MARK: &str = "card-4111";
    // The row fits into a page, needs pages of its own, or exceeds all slots.
    for (marks, journal_bytes, is_idle) in
        [(1, JOURNAL_BYTES, true), (400, JOURNAL_BYTES, false), (20_000, JOURNAL_BYTES, true), (400, 0, true)]
    {
        let root = flips::directory();
        let disk = OsDisk::new(root.path()).unwrap();
        let has_mark = || {
            let files = ["meta.db", "meta.db-wal"].map(|name| read_file(&disk, Path::new(name), u64::MAX).unwrap());
            String::from_utf8_lossy(&files.concat()).contains(MARK)
        };
        let mut meta = start(root.path(), journal_bytes).unwrap().0;
        let key = RowKey::Offset("g".into(), PartitionId(0));
        let position = position(0, &MARK.repeat(marks));
        let offset =
            StoredOffset { last_move: Default::default(), order: 1, position, at_wall_ms: 0, expires_wall_ms: None };
        meta.commit(&put([(key.clone(), RowValue::Offset(offset))])).unwrap();
        meta.reuse_wal().unwrap();
        let mut deletion = rows(&[(3, 1, 1, true)], 2, 3);
        deletion.put(key, None);
        meta.commit(&deletion).unwrap();
        meta.request_erasure();
        meta.checkpoint_if_due(false).unwrap();
        assert!(has_mark(), "a busy store waits for the second request");
        if !is_idle {
            meta.request_erasure();
        }
        let allocated = || std::fs::metadata(root.path().join("meta.db-wal")).unwrap().len();
        let room = allocated();
        meta.checkpoint_if_due(is_idle).unwrap();
        assert!(!has_mark(), "{marks} marks");
        assert!(allocated() >= room.min(1 << 20), "the log keeps its room for commits on a full disk");
        meta.commit(&rows(&[(3, 2, 1, true)], 3, 3)).unwrap();
        drop(meta);
        assert_eq!(start(root.path(), journal_bytes).unwrap().0.load().unwrap().offsets.len(), 2);
    }
}
