//! `meta.db` against a real file.

mod flips;
mod recent;

use std::os::unix::fs::PermissionsExt;

use oncelog_engine::access::samples::{acl, credential};
use oncelog_engine::access::{SaltSecret, ScramMechanism};
use oncelog_engine::catalog::{Topic, TopicSettings};
use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::clients::{ClientRowState, IdTakeover, LastClient, TxnClient};
use oncelog_engine::coordinator::offsets::StoredOffset;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{IdCounters, PartitionRow, RecoveryPoint, RowKey, RowValue};
use oncelog_engine::fields::RowWriter;
use oncelog_engine::group::{ClassicGroup, GroupRow};
use oncelog_engine::txn::end::{MarkerState, PendingMarker, PendingMarkers};
use oncelog_engine::txn::{
    ConsumerOffset, EarlierPlainCommit, LaterPlainCommit, OngoingTxn, OvertakenOffset, StagedOffset, TxnMetadata,
    TxnState,
};
use oncelog_engine::{GroupId, Now, Outcome, PartitionId, Producer, SortedMap, SortedSet, TopicId, TransactionalId};

use super::*;
use crate::journal::{FILES, Journal, OpenedJournal};
use crate::os_disk::OsDisk;
use crate::space::{DiskSpace, SpaceLimits};

/// The beginning of 2026, and the incarnation of a startup in that second.
const WALL_MS: i64 = 1_767_225_600_000;
const NUMBER: i32 = 189_388_800;

fn open_at(root: &Path, cluster: &str, wall_ms: i64) -> Result<(MetaDb, BootFacts, WalFile), StoreError> {
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new(root).unwrap());
    MetaDb::open(&disk, root, cluster, wall_ms)
}

fn open(root: &Path) -> Result<(MetaDb, BootFacts, WalFile), StoreError> {
    open_at(root, "first-id", WALL_MS)
}

fn position(offset: i64, metadata: &str) -> ConsumerOffset {
    ConsumerOffset { offset, leader_epoch: -1, metadata: metadata.to_owned() }
}

fn txn(state: TxnState) -> TxnMetadata {
    TxnMetadata {
        producer: Producer { id: i64::MAX, epoch: i16::MAX },
        last_epoch: -1,
        previous_producer_id: i64::MIN,
        timeout_ms: i32::MIN,
        state,
        updated_wall_ms: i64::MIN,
    }
}

fn open_txn() -> TxnState {
    TxnState::Ongoing(OngoingTxn {
        number: u64::MAX,
        parts: Arc::new(SortedSet::from([PartitionId(i64::MIN), PartitionId(0), PartitionId(i64::MAX)])),
        groups: Arc::new(SortedSet::from([GroupId::from(""), GroupId::from("a\0b"), GroupId::from("ü")])),
        staged: Arc::default(),
        started_wall_ms: -1,
        since_mono_ms: 0,
        lacks_records: true,
    })
}

fn markers(parts: &[(i64, i64)], outcome: Outcome) -> PendingMarkers {
    let due = MarkerState::Due { at_mono_ms: 0, tries: 0 };
    let parts = parts
        .iter()
        .map(|(part, sealed_end)| (PartitionId(*part), PendingMarker { sealed_end: *sealed_end, state: due }));
    PendingMarkers {
        id: "t\0x".into(),
        number: u64::MAX - 1,
        marker: Producer { id: -9, epoch: -3 },
        outcome,
        parts: parts.collect(),
        offsets: Vec::new(),
        since_mono_ms: 0,
        decided_wall_ms: 7,
    }
}

fn client(name: Option<&str>, before: Option<&str>) -> LastClient {
    let client = |name: Option<&str>| TxnClient::new(name, "[::1]:65535".to_owned());
    let takeover = before.map(|before| Arc::new(IdTakeover { from: client(Some(before)), at_wall_ms: i64::MIN }));
    let owns_id = takeover.is_some();
    LastClient {
        client: Arc::new(client(name)),
        seen_wall_ms: i64::MAX,
        owns_id,
        takeover,
        row_state: ClientRowState::Stored,
    }
}

/// One row of every kind and shape, with the most unlikely values.
fn every_row() -> SortedMap<RowKey, RowValue> {
    let part = |point| PartitionRow {
        topic: TopicId([255; 16]),
        index: i32::MAX,
        log_start: i64::MIN,
        transactional: true,
        point,
    };
    let point = RecoveryPoint { active_base: i64::MAX, synced_pos: u64::MAX, synced_offset: i64::MIN, snapshot_at: -1 };
    let group = ClassicGroup::from_row(GroupRow::decode(&group_row()).unwrap(), &settings(), Now::default());
    let committed = |order, offset, expires_wall_ms| {
        RowValue::Offset(StoredOffset {
            last_move: Default::default(),
            order,
            position: position(offset, "m\0ü"),
            at_wall_ms: i64::MIN,
            expires_wall_ms,
        })
    };
    let ended = |outcome| TxnState::Ended { outcome, started_wall_ms: i64::MIN };
    let long = "x".repeat(40_000);
    let rows = [
        (
            RowKey::IdCounters,
            RowValue::IdCounters(IdCounters { producer_ids_end: i64::MAX, next_producer_id: i64::MAX, next_part: 3 }),
        ),
        (RowKey::Part(PartitionId(i64::MIN)), RowValue::Part(part(None))),
        (RowKey::Part(PartitionId(i64::MAX)), RowValue::Part(part(Some(point)))),
        (
            RowKey::Part(PartitionId(0)),
            RowValue::Part(PartitionRow { transactional: false, ..part(Some(RecoveryPoint::default())) }),
        ),
        (RowKey::Group(GroupId::from("g")), RowValue::Group(group.row().encode())),
        (RowKey::Offset("g".into(), PartitionId(-1)), committed(0, i64::MIN, None)),
        (RowKey::Offset("".into(), PartitionId(i64::MAX)), committed(u64::MAX, i64::MAX, Some(i64::MAX))),
        (RowKey::Offset("a\0b".into(), PartitionId(1)), committed(7, -1, Some(0))),
        (RowKey::Txn("empty".into()), RowValue::Txn(txn(TxnState::Empty))),
        (RowKey::Txn("open".into()), RowValue::Txn(txn(open_txn()))),
        (RowKey::Txn("committed".into()), RowValue::Txn(txn(ended(Outcome::Commit)))),
        (RowKey::Txn(long.as_str().into()), RowValue::Txn(txn(ended(Outcome::Abort)))),
        (RowKey::Client("open".into()), RowValue::Client(client(Some("a\0ü"), None))),
        (RowKey::Client("committed".into()), RowValue::Client(client(None, Some("")))),
        (
            RowKey::Pending("open".into(), "g".into(), PartitionId(i64::MIN)),
            RowValue::Pending(StagedOffset::new(u64::MAX, position(i64::MAX, &long))),
        ),
        (RowKey::PendingMarkers(0), RowValue::PendingMarkers(markers(&[], Outcome::Abort))),
        (
            RowKey::PendingMarkers(5),
            RowValue::PendingMarkers(markers(&[(i64::MIN, i64::MAX), (4, -1)], Outcome::Commit)),
        ),
    ];
    rows.into_iter().chain(access_rows()).chain(client_rows()).collect()
}

fn settings() -> oncelog_engine::group::GroupConfig {
    oncelog_engine::group::GroupConfig {
        min_session_timeout_ms: 1,
        max_session_timeout_ms: 2,
        initial_rebalance_delay_ms: 0,
        consumer_session_timeout_ms: 45_000,
        consumer_heartbeat_interval_ms: 5_000,
        max_size: 1,
        tuning: oncelog_engine::group::GroupTuning::DEFAULT,
    }
}

fn group_row() -> Vec<u8> {
    let claim = oncelog_engine::MemberClaim { generation: -1, member: "".into(), instance: None };
    let group = oncelog_engine::group::commit_to_unknown(&claim, false, Now { mono_ms: 0, wall_ms: 5 });
    group.unwrap().row().encode()
}

fn put(rows: impl IntoIterator<Item = (RowKey, RowValue)>) -> ChangedRows {
    let mut put = ChangedRows::default();
    rows.into_iter().for_each(|(key, value)| put.put(key, Some(value)));
    put
}

/// Converts the loaded state back into rows.
fn rows_of(loaded: LoadedRows) -> SortedMap<RowKey, RowValue> {
    let mut rows = SortedMap::new();
    rows.insert(RowKey::IdCounters, RowValue::IdCounters(loaded.id_counters));
    rows.extend(loaded.parts.into_iter().map(|(part, row)| (RowKey::Part(part), RowValue::Part(row))));
    rows.extend(loaded.groups.into_iter().map(|(id, row)| (RowKey::Group(id), RowValue::Group(row.encode()))));
    let offsets = loaded.offsets.into_iter();
    rows.extend(offsets.map(|(OffsetKey { group, part }, row)| (RowKey::Offset(group, part), RowValue::Offset(row))));
    rows.extend(loaded.txns.into_iter().map(|(id, row)| (RowKey::Txn(id), RowValue::Txn(row))));
    let pending = loaded.pending.into_iter();
    rows.extend(
        pending.map(|(id, OffsetKey { group, part }, row)| (RowKey::Pending(id, group, part), RowValue::Pending(row))),
    );
    rows.extend(loaded.clients.into_iter().map(|(id, row)| (RowKey::Client(id), RowValue::Client(row))));
    rows.extend(
        loaded
            .pending_markers
            .into_iter()
            .map(|(decision_id, row)| (RowKey::PendingMarkers(decision_id), RowValue::PendingMarkers(row))),
    );
    rows.extend(loaded.acls.into_iter().map(|acl| (RowKey::Acl(Arc::new(acl)), RowValue::Acl)));
    let credentials = loaded.credentials.into_iter();
    rows.extend(
        credentials.map(|(user, mechanism, row)| (RowKey::Credential(user, mechanism), RowValue::Credential(row))),
    );
    rows.extend(loaded.quotas.into_iter().map(|(entity, rates)| (RowKey::Quota(entity), RowValue::Quota(rates))));
    let subscriptions = loaded.subscriptions.into_iter();
    rows.extend(subscriptions.map(|(name, row)| (RowKey::Subscription(name), RowValue::Subscription(row))));
    rows.extend(loaded.declared_access.map(|declared| (RowKey::DeclaredAccess, RowValue::DeclaredAccess(declared))));
    rows.extend(loaded.lifetimes.into_iter().map(|(key, value)| (RowKey::Lifetime(key), RowValue::Lifetime(value))));
    rows.extend(loaded.salt_secret.map(|secret| (RowKey::SaltSecret, RowValue::SaltSecret(secret))));
    rows
}

#[test]
fn every_kind_of_row_round_trips_and_can_be_removed() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    assert_eq!(meta.commit(&put(every_row())).unwrap(), 1);
    assert_eq!(rows_of(meta.load().unwrap()), every_row());
    drop(meta);
    let (mut meta, _, _) = open(root.path()).unwrap();
    assert_eq!(rows_of(meta.load().unwrap()), every_row(), "over a restart");
    // Each row is overwritten separately and then removed.
    for (key, value) in every_row() {
        meta.commit(&put([(key, value)])).unwrap();
    }
    assert_eq!(rows_of(meta.load().unwrap()), every_row());
    let mut removed = ChangedRows::default();
    every_row().into_keys().filter(|key| *key != RowKey::IdCounters).for_each(|key| removed.put(key, None));
    meta.commit(&removed).unwrap();
    assert_eq!(rows_of(meta.load().unwrap()).len(), 1, "only the id counters are left");
}

/// The simulator does the same for the rows of members and of share groups.
#[test]
fn a_replica_holds_what_meta_db_holds() {
    let mut removed = ChangedRows::default();
    every_row().into_keys().step_by(2).for_each(|key| removed.put(key, None));
    let one_by_one = every_row().into_iter().map(|row| put([row]));
    let commits: Vec<ChangedRows> =
        one_by_one.chain([removed, put([(RowKey::LeaderEpoch, RowValue::LeaderEpoch(NUMBER + 9))])]).collect();
    for batch in [1, 7, commits.len()] {
        let [local, cache] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let ((mut meta, ..), mut replica) = (open(local.path()).unwrap(), MetaReplica::create(cache.path()).unwrap());
        replica.apply(&[replica.startup("first-id", WALL_MS).unwrap().commit]).unwrap();
        for commits in commits.chunks(batch) {
            let encoded = commits.iter().map(|rows| encode_commit(meta.commit(rows).unwrap(), rows).unwrap());
            replica.apply(&encoded.collect::<Vec<_>>()).unwrap();
            drop(replica);
            replica = MetaReplica::open(cache.path()).unwrap();
            assert_eq!(rows_of(replica.load().unwrap()), rows_of(meta.load().unwrap()), "in batches of {batch}");
        }
        assert!(replica.startup("first-id", WALL_MS).unwrap().starts.current() > NUMBER + 9);
    }
}

#[test]
fn pending_markers_load_in_decision_order() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let rows = [9, 2, 300].map(|decision_id| {
        (RowKey::PendingMarkers(decision_id), RowValue::PendingMarkers(markers(&[(1, 1)], Outcome::Abort)))
    });
    meta.commit(&put(rows)).unwrap();
    let order: Vec<u64> =
        meta.load().unwrap().pending_markers.into_iter().map(|(decision_id, _)| decision_id).collect();
    assert_eq!(order, [2, 9, 300]);
}

#[test]
fn unstaging_comes_before_what_the_same_commit_stages() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let staged = |id: &str, part, order| {
        let key = RowKey::Pending(id.into(), "g".into(), PartitionId(part));
        (key, RowValue::Pending(StagedOffset::new(order, position(1, ""))))
    };
    meta.commit(&put([staged("a", 1, 1), staged("a", 2, 2), staged("b", 1, 3)])).unwrap();
    let mut rows = put([staged("a", 5, 4)]);
    rows.unstage(&TransactionalId::from("a"));
    let (key, value) = staged("a", 2, 6);
    rows.put(key, Some(value));
    meta.commit(&rows).unwrap();
    let mut left: Vec<(String, i64, u64)> = (meta.load().unwrap().pending.into_iter())
        .map(|(id, key, staged)| (id.as_str().to_owned(), key.part.0, staged.order))
        .collect();
    left.sort_unstable();
    assert_eq!(left, [("a".to_owned(), 2, 6), ("b".to_owned(), 1, 3)]);
}

#[test]
fn incarnations_increase_and_only_a_closed_directory_is_clean() {
    let root = tempfile::tempdir().unwrap();
    let mut closed = true;
    for (cluster, after_ms, number, closes) in [
        ("first-id", 0, NUMBER, true),
        ("another-id", 1_000, NUMBER + 1, false),
        ("first-id", 1_500, NUMBER + 1, true),
        ("first-id", 60_000, NUMBER + 60, false),
        ("first-id", -9_000, NUMBER + 61, true),
    ] {
        let (meta, boot, _) = open_at(root.path(), cluster, WALL_MS + after_ms).unwrap();
        assert_eq!((boot.starts.current(), boot.clean, boot.cluster_id.as_str()), (number, closed, "first-id"));
        closed = closes;
        if closes {
            Box::new(meta).close().unwrap();
        }
    }
    let (_, boot, _) = open_at(root.path(), "", WALL_MS + 90_000).unwrap();
    let known: Vec<i32> = (-1..100).filter(|at| boot.starts.contains(NUMBER + at)).collect();
    assert_eq!(known, [0, 1, 60, 61, 90]);
}

/// An older release, which numbers incarnations consecutively, runs between two runs of this one.
#[test]
fn incarnations_of_an_older_release_are_known() {
    let root = tempfile::tempdir().unwrap();
    let (meta, ..) = open_at(root.path(), "", WALL_MS).unwrap();
    meta.db.execute_batch("DROP TABLE start; UPDATE boot SET incarnation = 7").unwrap();
    drop(meta);
    let (meta, boot, _) = open_at(root.path(), "", WALL_MS).unwrap();
    let known = |boot: &BootFacts| [0, 7, 8, NUMBER, NUMBER + 1, NUMBER + 2].map(|at| boot.starts.contains(at));
    assert_eq!((boot.starts.current(), known(&boot)), (NUMBER, [true, true, false, true, false, false]));
    meta.db.execute_batch("UPDATE boot SET incarnation = incarnation + 1").unwrap();
    drop(meta);
    let (_, boot, _) = open_at(root.path(), "", WALL_MS + 9_000).unwrap();
    assert_eq!((boot.starts.current(), known(&boot)), (NUMBER + 9, [true, true, false, true, true, false]));
}

#[test]
fn commits_survive_a_kill_and_a_checkpoint() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, wal) = open(root.path()).unwrap();
    for n in 0..50 {
        let key = RowKey::Offset("g".into(), PartitionId(n));
        let committed = StoredOffset {
            last_move: Default::default(),
            order: 1,
            position: position(n, ""),
            at_wall_ms: 0,
            expires_wall_ms: None,
        };
        meta.commit(&put([(key, RowValue::Offset(committed))])).unwrap();
        if n == 20 {
            checkpoint(&meta.db, &*meta.disk, "RESTART").unwrap();
        }
        wal.sync().unwrap();
    }
    meta.checkpoint_if_due(true).unwrap();
    assert_eq!(meta.written(), 50);
    drop(meta);
    let (meta, boot, _) = open(root.path()).unwrap();
    assert_eq!(boot.found, DirContents::Data);
    assert_eq!(meta.load().unwrap().offsets.len(), 50);
}

#[test]
fn an_idle_store_checkpoints_a_long_log_of_few_commits() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    for n in 0..13 {
        let group = RowValue::Group(vec![n; 1 << 20]);
        meta.commit(&put([(RowKey::Group(format!("g{n}").into()), group)])).unwrap();
    }
    assert!(meta.wal_bytes().unwrap() > super::CHECKPOINT_FORCED_BYTES);
    meta.checkpoint_if_due(true).unwrap();
    assert_eq!(meta.wal_bytes().unwrap(), 0);
}

/// A copy of the database and the front of its log, made while commits go on.
#[test]
fn the_front_of_the_log_holds_what_was_committed_by_then() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let row = |n: i64| {
        let committed = StoredOffset {
            last_move: Default::default(),
            order: 1,
            position: position(n, ""),
            at_wall_ms: 0,
            expires_wall_ms: None,
        };
        put([(RowKey::Offset("g".into(), PartitionId(n)), RowValue::Offset(committed))])
    };
    // After a checkpoint the log is overwritten from the front, and stale frames follow the valid ones.
    for (commits, moved) in [(40, false), (0, true), (3, false), (0, false), (1, true), (9, true)] {
        if moved {
            checkpoint(&meta.db, &*meta.disk, "RESTART").unwrap();
        }
        for _ in 0..commits {
            meta.commit(&row(i64::try_from(meta.written()).unwrap())).unwrap();
        }
        let (bytes, written) = (meta.wal_bytes().unwrap(), meta.written());
        assert_eq!(bytes == 0, moved && commits == 0, "{commits}");
        for _ in 0..5 {
            meta.commit(&row(i64::try_from(meta.written()).unwrap())).unwrap();
        }
        let copy = tempfile::tempdir().unwrap();
        let [from, to] = [root.path(), copy.path()].map(|path| OsDisk::new(path).unwrap());
        for (name, most) in [("meta.db", u64::MAX), ("meta.db-wal", bytes)] {
            let file = from.open(Path::new(name)).unwrap();
            let mut content = vec![0; usize::try_from(file.size().unwrap().min(most)).unwrap()];
            assert_eq!(file.read_at(&mut content, 0).unwrap(), content.len());
            to.create(Path::new(name)).unwrap().write_at(&[std::io::IoSlice::new(&content)], 0).unwrap();
        }
        // The copy is consistent, but startup cannot tell that from its files.
        accept_copy(copy.path()).unwrap();
        let (meta, _, _) = open(copy.path()).unwrap();
        assert_eq!(u64::try_from(meta.load().unwrap().offsets.len()).unwrap(), written);
    }
}

#[test]
fn a_torn_write_ahead_log_loses_its_end_and_nothing_else() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let row = |n| {
        let committed = StoredOffset {
            last_move: Default::default(),
            order: 1,
            position: position(n, ""),
            at_wall_ms: 0,
            expires_wall_ms: None,
        };
        (RowKey::Offset("g".into(), PartitionId(n)), RowValue::Offset(committed))
    };
    checkpoint(&meta.db, &*meta.disk, "TRUNCATE").unwrap();
    meta.commit(&put([row(1)])).unwrap();
    let disk = OsDisk::new(root.path()).unwrap();
    let wal = disk.open(Path::new("meta.db-wal")).unwrap();
    let kept = wal.size().unwrap();
    meta.commit(&put([row(2)])).unwrap();
    drop(meta);
    wal.truncate(kept + 40).unwrap();
    let (meta, _, _) = open(root.path()).unwrap();
    let parts: Vec<i64> = meta.load().unwrap().offsets.into_iter().map(|(OffsetKey { part, .. }, _)| part.0).collect();
    assert_eq!(parts, [1]);
}

#[test]
fn a_commit_on_a_full_disk_changes_nothing_and_can_be_retried() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let row = |n, bytes: usize| {
        let position = position(n, &"x".repeat(bytes));
        let committed =
            StoredOffset { last_move: Default::default(), order: 1, position, at_wall_ms: 0, expires_wall_ms: None };
        (RowKey::Offset("g".into(), PartitionId(n)), RowValue::Offset(committed))
    };
    meta.commit(&put([row(1, 10)])).unwrap();
    let pages: i64 = meta.db.query_row("PRAGMA page_count", [], |row| row.get(0)).unwrap();
    let limit = |meta: &MetaDb, pages: i64| {
        meta.db.query_row(&format!("PRAGMA max_page_count = {pages}"), [], |_| Ok(())).unwrap();
    };
    limit(&meta, pages + 1);
    let written = meta.written();
    let refused = meta.commit(&put([row(2, 10), row(3, 100_000), row(4, 10)]));
    assert!(matches!(refused, Err(StoreError::Full(_))), "{refused:?}");
    assert_eq!(meta.written(), written, "no commit number was used");
    assert_eq!(meta.load().unwrap().offsets.len(), 1, "all or none");
    meta.commit(&put([row(5, 10)])).expect("what fits is taken");
    limit(&meta, pages + 1_000);
    meta.commit(&put([row(2, 10), row(3, 100_000), row(4, 10)])).unwrap();
    drop(meta);
    let (meta, _, _) = open(root.path()).unwrap();
    assert_eq!(meta.load().unwrap().offsets.len(), 5);
}

#[test]
fn a_reused_write_ahead_log_does_not_grow() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let row = |n| {
        let committed = StoredOffset {
            last_move: Default::default(),
            order: 1,
            position: position(n, ""),
            at_wall_ms: 0,
            expires_wall_ms: None,
        };
        put([(RowKey::Offset("g".into(), PartitionId(1)), RowValue::Offset(committed))])
    };
    for n in 0..20 {
        meta.commit(&row(n)).unwrap();
    }
    let size = || std::fs::metadata(root.path().join("meta.db-wal")).unwrap().len();
    let before = size();
    for n in 20..100 {
        if n % 20 == 0 {
            assert!(meta.reuse_wal().unwrap(), "{n}");
            assert!(!meta.reuse_wal().unwrap(), "{n}: nothing is left to gain");
        }
        meta.commit(&row(n)).unwrap();
        assert_eq!(size(), before, "{n}");
    }
    drop(meta);
    let (meta, _, _) = open(root.path()).unwrap();
    let kept: Vec<i64> = meta.load().unwrap().offsets.into_iter().map(|(_, kept)| kept.position.offset).collect();
    assert_eq!(kept, [99]);
}

#[test]
fn files_of_other_programs_and_newer_releases_are_refused_and_left_alone() {
    let table: &[(&str, &str)] = &[
        ("belongs to another program", "PRAGMA application_id = 77; PRAGMA user_version = 1;"),
        ("belongs to another program", "CREATE TABLE theirs (x); PRAGMA user_version = 1; PRAGMA application_id = 0;"),
        ("version 999", "PRAGMA user_version = 999;"),
    ];
    for (why, change) in table {
        let root = tempfile::tempdir().unwrap();
        let (meta, _, _) = open(root.path()).unwrap();
        Box::new(meta).close().unwrap();
        let db = Connection::open(root.path().join("meta.db")).unwrap();
        db.execute_batch(change).unwrap();
        drop(db);
        match open(root.path()).map(drop) {
            Err(StoreError::Damaged(damage)) => assert!(damage.why.contains(why), "{damage}"),
            other => panic!("{why}: {other:?}"),
        }
    }
}

#[test]
fn a_file_that_is_not_a_database_is_damaged() {
    let root = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(root.path()).unwrap();
    let file = disk.create(Path::new("meta.db")).unwrap();
    file.write_at(&[std::io::IoSlice::new(&[0x5a; 8192])], 0).unwrap();
    assert!(matches!(open(root.path()).map(drop), Err(StoreError::Damaged(_))));
}

#[test]
fn a_row_that_cannot_be_read_names_its_table() {
    let tables = [
        ("txn", "INSERT INTO txn VALUES ('a', x'01')"),
        ("owed", "INSERT INTO owed VALUES (1, x'09')"),
        ("pending", "INSERT INTO pending VALUES ('a', 'g', 1, x'')"),
        ("offset", "INSERT INTO offset VALUES ('g', 1, x'0100')"),
        ("grp", "INSERT INTO grp VALUES ('g', x'ff')"),
        ("topic", "INSERT INTO topic VALUES (x'00', x'ff')"),
    ];
    for (table, sql) in tables {
        let root = tempfile::tempdir().unwrap();
        let (meta, _, _) = open(root.path()).unwrap();
        meta.db.execute_batch(sql).unwrap();
        match meta.load().map(drop) {
            Err(StoreError::Damaged(damage)) => assert!(damage.why.contains(table), "{damage}"),
            other => panic!("{table}: {other:?}"),
        }
    }
}

#[test]
fn bodies_cut_short_anywhere_are_refused() {
    let bytes = |put: &dyn Fn(&mut RowWriter)| {
        let mut out = RowWriter::versioned(0);
        put(&mut out);
        out.finish().split_off(1)
    };
    let txn = bytes(&|out| body::put_txn(out, &txn(open_txn())));
    let markers = bytes(&|out| body::put_pending_markers(out, &markers(&[(1, 2), (3, 4)], Outcome::Commit)));
    let decoded = |bytes: &[u8]| match body::owed(0, bytes)? {
        body::Owed::Markers(markers) => Some(markers),
        body::Owed::Unfinished(txn) => panic!("{txn:?}"),
        body::Owed::History(row) => panic!("{row:?}"),
    };
    assert!(body::txn(&txn).is_some() && decoded(&markers).is_some());
    let unflagged = txn.len() - 1;
    assert!((0..unflagged).all(|cut| body::txn(&txn[..cut]).is_none()));
    let may_commit = body::txn(&txn[..unflagged]).and_then(|txn| Some(!txn.ongoing()?.lacks_records));
    assert_eq!(may_commit, Some(true), "the row of a transaction that lacks nothing, as every release writes it");
    let undated = markers.len() - 8;
    assert!((0..markers.len()).filter(|cut| *cut != undated).all(|cut| decoded(&markers[..cut]).is_none()));
    let earlier = decoded(&markers[..undated]).map(|markers| (markers.parts.len(), markers.decided_wall_ms));
    assert_eq!(earlier, Some((2, -1)), "a row from a release without the decision time");
    let client = body::client_bytes(&client(None, Some("b")));
    assert!((0..client.len()).all(|cut| body::client(&client[..cut]).is_none()));
}

#[test]
fn overtaking_commits_follow_the_fields_that_earlier_releases_read() {
    let bytes = |staged: &StagedOffset| {
        let mut out = RowWriter::versioned(0);
        body::put_staged(&mut out, staged);
        out.finish().split_off(1)
    };
    let plain = StagedOffset::new(5, position(10, "sent"));
    let earlier = Some(EarlierPlainCommit { order: 4, from: 2 });
    let later = Some(LaterPlainCommit { order: 6, generation: 3, position: position(12, "plain") });
    for (earlier, later) in [(earlier, None), (None, later.clone()), (earlier, later)] {
        let staged = StagedOffset { overtaken: Some(Box::new(OvertakenOffset { earlier, later })), ..plain.clone() };
        assert!(bytes(&staged).starts_with(&bytes(&plain)));
        assert_eq!(body::staged(&bytes(&staged)), Some(staged));
    }
}

#[test]
fn a_clients_user_follows_the_fields_that_earlier_releases_read() {
    let anonymous = client(Some("a"), Some("b"));
    let mut named = anonymous.clone();
    Arc::make_mut(&mut named.client).user = Some("User:billing".to_owned());
    let bytes = body::client_bytes(&named);
    assert!(bytes.starts_with(&body::client_bytes(&anonymous)));
    assert_eq!(body::client(&bytes).unwrap().client, named.client);
}

#[test]
fn history_rows_round_trip_and_start_with_the_bytes_of_an_empty_pending_markers_row() {
    use oncelog_engine::coordinator::history::HistoryRow;
    use oncelog_engine::history::UnwrittenHistoryRow;
    let bytes = |put: &dyn Fn(&mut RowWriter)| {
        let mut out = RowWriter::versioned(0);
        put(&mut out);
        out.finish().split_off(1)
    };
    let waiting = UnwrittenHistoryRow { order: 41, incarnation: 3, wall_ms: 0, json: (*b"{}").into() };
    let decision = PendingMarkers {
        id: "__transactions".into(),
        number: 0,
        marker: Producer { id: -1, epoch: -1 },
        decided_wall_ms: 0,
        ..markers(&[], Outcome::Abort)
    };
    let known_earlier = bytes(&|out| body::put_pending_markers(out, &decision));
    for row in [
        HistoryRow::Waiting(Arc::new(waiting)),
        HistoryRow::Unbroken { is_relaxed: true },
        HistoryRow::Group("g".into()),
    ] {
        let bytes = bytes(&|out| body::put_history(out, &row));
        assert!(bytes.starts_with(&known_earlier), "{row:?}");
        assert!(matches!(body::owed(41, &bytes), Some(body::Owed::History(read)) if read == row), "{row:?}");
        assert!((0..bytes.len()).all(|cut| body::owed(41, &bytes[..cut]).is_none()), "{row:?}");
    }
    let of_a_client = PendingMarkers { id: "__transactions".into(), ..markers(&[(1, 2)], Outcome::Commit) };
    let bytes = bytes(&|out| body::put_pending_markers(out, &of_a_client));
    assert!(matches!(body::owed(41, &bytes), Some(body::Owed::Markers(_))));
}

/// Quotas with each kind of name, and a subscription.
fn client_rows() -> Vec<(RowKey, RowValue)> {
    use oncelog_engine::quota::{EntityName, QuotaEntity, QuotaRates};
    let quota = |user, client_id, produce, fetch| {
        (RowKey::Quota(QuotaEntity { user, client_id }), RowValue::Quota(QuotaRates { produce, fetch }))
    };
    let configs = [("metrics", ""), ("interval.ms", "0100")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    let subscription = oncelog_engine::client_metrics::MetricsSubscription::of(configs.into()).unwrap();
    vec![
        (RowKey::Subscription("1e3".into()), RowValue::Subscription(Arc::new(subscription))),
        quota(EntityName::Default, EntityName::Absent, Some(1), None),
        quota(EntityName::Absent, EntityName::Default, None, Some(i64::MAX)),
        quota(EntityName::Exactly("007".into()), EntityName::Exactly("a\0ü".into()), Some(2), Some(3)),
    ]
}

/// An ACL, a credential, the secret and a declaration.
fn access_rows() -> [(RowKey, RowValue); 5] {
    let mechanism = ScramMechanism::Sha512;
    [
        (RowKey::Acl(Arc::new(acl("deny a\0ü TwoPhaseCommit transactional-id 007+ ::1"))), RowValue::Acl),
        (RowKey::Credential("1e3".into(), mechanism), RowValue::Credential(credential(mechanism, 16_384))),
        (RowKey::SaltSecret, RowValue::SaltSecret(SaltSecret([7; 32]))),
        (RowKey::Lifetime("topics.retention_ms".into()), RowValue::Lifetime("-1".into())),
        (
            RowKey::DeclaredAccess,
            RowValue::DeclaredAccess(oncelog_engine::access::DeclaredAccess::of(["1e3", "b"], [])),
        ),
    ]
}

#[test]
fn a_start_closes_the_files_to_other_users_and_the_first_credential_to_a_group_that_only_reads() {
    for (before, started, with_credential) in [(0o644, 0o640, 0o600), (0o664, 0o660, 0o660), (0o600, 0o600, 0o600)] {
        let root = tempfile::tempdir().unwrap();
        let files = ["meta.db", "meta.db-wal"].map(|name| root.path().join(name));
        let modes = || files.each_ref().map(|file| file.metadata().unwrap().permissions().mode() & 0o777);
        let restart = |meta: MetaDb| {
            drop(meta);
            for file in &files {
                std::fs::set_permissions(file, PermissionsExt::from_mode(before)).unwrap();
            }
            open(root.path()).unwrap().0
        };
        let mut meta = restart(open(root.path()).unwrap().0);
        meta.commit(&put(access_rows().into_iter().take(1))).unwrap();
        assert_eq!(modes(), [started; 2], "an ACL is no secret");
        meta.commit(&put(access_rows())).unwrap();
        assert_eq!(modes(), [with_credential; 2]);
        restart(meta);
        assert_eq!(modes(), [started; 2], "a group that is let in again stays");
    }
}

#[test]
fn access_tables_that_hit_a_full_disk_are_created_by_a_later_commit() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(root.path()).unwrap();
    let pages: i64 = meta.db.query_row("PRAGMA page_count", [], |row| row.get(0)).unwrap();
    meta.db.pragma_update(None, "max_page_count", pages + 1).unwrap();
    assert!(matches!(meta.commit(&put(access_rows())), Err(StoreError::Full(_))));
    assert_eq!(rows_of(meta.load().unwrap()).len(), 1);
    meta.db.pragma_update(None, "max_page_count", 1_000).unwrap();
    meta.commit(&put(access_rows())).unwrap();
    assert_eq!(rows_of(meta.load().unwrap()).len(), 6);
    assert_eq!(meta.db.query_row("PRAGMA user_version", [], |row| row.get(0)), Ok(6));
}

#[test]
fn an_unreadable_acl_or_credential_is_never_skipped() {
    for damage in [
        "UPDATE acl SET operation = 99",
        "UPDATE acl SET host = '::1/200'",
        "UPDATE credential SET iterations = 0",
        "UPDATE credential SET stored_key = x''",
        "UPDATE salt_secret SET secret = x'00'",
        "UPDATE declared_access SET digests = x'00'",
    ] {
        let root = tempfile::tempdir().unwrap();
        let (mut meta, _, _) = open(root.path()).unwrap();
        meta.commit(&put(access_rows())).unwrap();
        meta.db.execute_batch(damage).unwrap();
        assert!(matches!(meta.load(), Err(StoreError::Damaged(_))), "{damage}");
    }
}

/// Opens a store, replays its old journal and starts a new one of `bytes`.
fn start(root: &Path, bytes: u64) -> Result<(MetaDb, OpenedJournal), StoreError> {
    let (mut meta, ..) = open(root)?;
    let (disk, id) = (Arc::clone(&meta.disk), uuid::Uuid::new_v4().as_u64_pair().1);
    let started =
        crate::journal::start(&disk, &DiskSpace::new(Arc::clone(&disk), SpaceLimits::OFF), &mut meta, id, bytes)?;
    Ok((meta, started))
}

/// Commits through the journal, and returns whether the write-ahead log must be flushed instead.
fn commit_through(journal: &mut Journal, meta: &mut MetaDb, rows: &ChangedRows) -> bool {
    meta.commit(rows).unwrap();
    journal.add_rows(meta.take_redo());
    let group = journal.next_frame().unwrap();
    group.write(&mut Vec::new()).unwrap();
    journal.written(&group);
    group.flushes_rows
}

fn lose_tail(meta: MetaDb, kept_bytes: u64) {
    let disk = Arc::clone(&meta.disk);
    drop(meta);
    disk.open(Path::new("meta.db-wal")).unwrap().truncate(kept_bytes).unwrap();
}

#[test]
fn the_journal_restores_every_kind_of_change_that_the_log_lost() {
    let topic = Topic {
        id: TopicId([1; 16]),
        name: "t".into(),
        parts: vec![PartitionId(0)],
        settings: TopicSettings::default(),
        raised_epoch: None,
        declared: None,
        replicas: None,
    };
    let mut rows = every_row();
    rows.retain(|key, _| access_rows().into_iter().chain(client_rows()).all(|(access, _)| access != *key));
    rows.insert(RowKey::Topic(topic.id), RowValue::Topic(topic.encode()));
    let (mut removed, mut unstaged) = (ChangedRows::default(), ChangedRows::default());
    rows.keys().for_each(|key| removed.put(key.clone(), None));
    unstaged.unstage(&"open".into());
    for (last, kept) in [(ChangedRows::default(), 0), (unstaged, 5), (removed, rows.len())] {
        let root = tempfile::tempdir().unwrap();
        let (mut meta, mut started) = start(root.path(), 1 << 20).unwrap();
        let mut lengths = Vec::new();
        for commit in rows.clone().into_iter().map(|row| put([row])).chain([last]) {
            lengths.push(meta.wal_bytes().unwrap());
            assert!(!commit_through(&mut started.journal, &mut meta, &commit));
        }
        let summary = |rows: LoadedRows| (rows.topics.len(), rows_of(rows));
        let expected = summary(meta.load().unwrap());
        lose_tail(meta, lengths[kept]);
        assert!(summary(open(root.path()).unwrap().0.load().unwrap()) != expected, "{kept}: nothing was lost");
        assert!(summary(start(root.path(), 1 << 20).unwrap().1.rows) == expected, "{kept}");
    }
}

fn decision(outcome: Outcome) -> ChangedRows {
    put([(RowKey::PendingMarkers(1), RowValue::PendingMarkers(markers(&[], outcome)))])
}

#[test]
fn the_journal_puts_no_older_row_over_a_newer_one() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, mut started) = start(root.path(), 1 << 20).unwrap();
    commit_through(&mut started.journal, &mut meta, &decision(Outcome::Abort));
    meta.commit(&decision(Outcome::Commit)).unwrap();
    drop(meta);
    assert_eq!(start(root.path(), 1 << 20).unwrap().1.rows.pending_markers[0].1.outcome, Outcome::Commit);
}

#[test]
fn credentials_stay_out_of_the_journal_and_their_loss_is_noticed() {
    let root = tempfile::tempdir().unwrap();
    let (mut meta, mut started) = start(root.path(), 1 << 20).unwrap();
    let before = meta.wal_bytes().unwrap();
    for (key, value) in access_rows() {
        for value in [Some(value), None] {
            let mut rows = decision(Outcome::Abort);
            rows.put(key.clone(), value);
            assert!(commit_through(&mut started.journal, &mut meta, &rows), "{key:?}");
        }
    }
    assert!(
        FILES
            .iter()
            .flat_map(|name| std::fs::read_to_string(root.path().join(name)).unwrap().into_bytes())
            .all(|byte| byte == 0)
    );
    commit_through(&mut started.journal, &mut meta, &decision(Outcome::Commit));
    lose_tail(meta, before);
    assert!(
        matches!(start(root.path(), 1 << 20), Err(StoreError::Damaged(damage)) if damage.why.contains("does not continue"))
    );
}

#[test]
fn the_version_is_5_exactly_while_a_journal_is_in_use() {
    let ends: [fn(MetaDb, &Path); 3] = [
        |meta, _| Box::new(meta).close().unwrap(),
        |meta, root| {
            drop(meta);
            start(root, 0).unwrap();
        },
        |meta, root| {
            crate::journal::remove_files(&*meta.disk).unwrap();
            drop(meta);
            assert!(
                matches!(start(root, 0), Err(StoreError::Damaged(damage)) if damage.why.contains("journal-0 is missing"))
            );
            accept_copy(root).unwrap();
        },
    ];
    for end in ends {
        let root = tempfile::tempdir().unwrap();
        let state = |meta: &MetaDb| {
            let version: i64 = meta.db.query_row("PRAGMA user_version", [], |row| row.get(0)).unwrap();
            (version, FILES.map(|name| root.path().join(name).exists()))
        };
        let (mut meta, _) = start(root.path(), 1 << 20).unwrap();
        assert_eq!(state(&meta), (7, [true; 2]));
        meta.commit(&decision(Outcome::Commit)).unwrap();
        end(meta, root.path());
        let counts = "SELECT (SELECT count(*) FROM owed), (SELECT count(*) FROM recent)";
        let db = boot::open_existing(root.path()).unwrap().unwrap();
        assert_eq!(db.query_row(counts, [], |row| Ok([row.get(0)?, row.get(1)?])), Ok([1, 0]));
        drop(db);
        assert_eq!(state(&open(root.path()).unwrap().0), (6, [false; 2]));
    }
}

#[test]
fn only_a_start_changes_the_format() {
    let version = |db: &Connection| db.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0)).unwrap();
    for (journal_bytes, earlier, is_accepted_as_copy, before_start, after_start) in [
        (0, 1, false, 1, 6),
        (0, 1, true, 1, 6),
        (1 << 20, 3, false, 3, 7),
        (1 << 20, 3, true, 1, 6),
        (0, 4, false, 4, 6),
        (1 << 20, 5, false, 5, 7),
        (1 << 20, 5, true, 4, 6),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (mut meta, _) = start(root.path(), journal_bytes).unwrap();
        meta.commit(&decision(Outcome::Commit)).unwrap();
        meta.db.pragma_update(None, "user_version", earlier).unwrap();
        let disk = Arc::clone(&meta.disk);
        drop(meta);
        if is_accepted_as_copy {
            crate::journal::remove_files(&*disk).unwrap();
            accept_copy(root.path()).unwrap();
        }
        assert_eq!(version(&boot::open_existing(root.path()).unwrap().unwrap()), before_start);
        let (meta, ..) = open(root.path()).unwrap();
        assert_eq!((version(&meta.db), meta.load().unwrap().pending_markers.len()), (after_start, 1));
    }
}

#[test]
fn an_interrupted_wal_truncation_undoes_no_commit() {
    use crate::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
    let (root, faults) = (tempfile::tempdir().unwrap(), DiskFaults::default());
    let disk: Arc<dyn Disk> = Arc::new(FaultyDisk::new(Arc::new(OsDisk::new(root.path()).unwrap()), faults.clone()));
    let open = || MetaDb::open(&disk, root.path(), "cluster", 1_700_000_000_000).unwrap().0;
    let mut meta = open();
    meta.commit(&decision(Outcome::Abort)).unwrap();
    let front = meta.wal_bytes().unwrap();
    meta.commit(&decision(Outcome::Commit)).unwrap();
    faults.add(DiskFaultRule::once(Operation::Sync, "meta.db-wal", DiskFault::Io));
    assert!(Box::new(meta).close().is_err(), "the stop ends just before the truncation");
    disk.open(Path::new("meta.db-wal")).unwrap().truncate(front).unwrap();
    assert_eq!(open().load().unwrap().pending_markers[0].1.outcome, Outcome::Commit);
}

#[test]
fn large_commits_do_not_make_the_write_ahead_log_long() {
    let dir = tempfile::tempdir().unwrap();
    let (mut meta, _, _) = open(dir.path()).unwrap();
    for number in 0..=u8::MAX {
        let mut rows = ChangedRows::default();
        rows.put(RowKey::Group("g".into()), Some(RowValue::Group(vec![number; 128 << 10])));
        meta.commit(&rows).unwrap();
        meta.checkpoint_if_due(false).unwrap();
    }
    let bytes = std::fs::metadata(dir.path().join("meta.db-wal")).unwrap().len();
    assert!(bytes < 18 << 20, "{bytes} bytes after 32 MiB of commits");
}

#[test]
fn unfinished_transactions_share_the_table_of_decisions() {
    use oncelog_engine::txn::lost::{AbortedBy, AbortedOffset, LostCommitStage, TxnRecordRange, UnfinishedTxn};
    let replayed = LostCommitStage::Replayed { commit_wall_ms: 8, replayed_wall_ms: 9 };
    for stage in [
        LostCommitStage::Restored,
        LostCommitStage::Aborted(AbortedBy::Timeout),
        LostCommitStage::Aborted(AbortedBy::Operator),
        LostCommitStage::Lost { commit_wall_ms: 8 },
        replayed,
    ] {
        let txn = UnfinishedTxn {
            id: "sink".into(),
            producer: Producer { id: 7, epoch: 3 },
            started_wall_ms: 5,
            aborted_wall_ms: 6,
            has_offsets: true,
            offsets: Vec::new(),
            parts: vec![
                (PartitionId(1), TxnRecordRange::Between { first: 0, last: 4 }),
                (PartitionId(2), TxnRecordRange::Unknown),
            ],
            stage,
        };
        let mut out = RowWriter::versioned(0);
        body::put_unfinished(&mut out, &txn);
        let bytes = out.finish().split_off(1);
        assert!(matches!(body::owed(0, &bytes), Some(body::Owed::Unfinished(read)) if read == txn), "{stage:?}");
        assert!((0..bytes.len()).all(|cut| body::owed(0, &bytes[..cut]).is_none()), "{stage:?}");

        let key = OffsetKey { group: "g".into(), part: PartitionId(3) };
        let txn = UnfinishedTxn { offsets: vec![AbortedOffset { key, offset: 11, order: 12 }; 2], ..txn };
        let mut out = RowWriter::versioned(0);
        body::put_unfinished(&mut out, &txn);
        let longer = out.finish().split_off(1);
        assert!(longer.starts_with(&bytes), "release 0.3.0 must find its fields in their places");
        assert!(matches!(body::owed(0, &longer), Some(body::Owed::Unfinished(read)) if read == txn), "{stage:?}");
        assert!((bytes.len() + 1..longer.len()).all(|cut| body::owed(0, &longer[..cut]).is_none()), "{stage:?}");
    }
}

#[test]
fn a_waiting_row_of_any_length_is_an_lz4_block() {
    use oncelog_engine::coordinator::history::HistoryRow;
    use oncelog_engine::history::UnwrittenHistoryRow;
    for length in 0..600 {
        let json = (0..=250).cycle().take(length).collect();
        let row = HistoryRow::Waiting(Arc::new(UnwrittenHistoryRow { order: 41, incarnation: 3, wall_ms: 0, json }));
        let mut out = RowWriter::versioned(0);
        body::put_history(&mut out, &row);
        assert!(
            matches!(body::owed(41, &out.finish()[1..]), Some(body::Owed::History(read)) if read == row),
            "{length}"
        );
    }
}
