//! Recovery of `meta.db`: a damaged write-ahead log, and rows with arbitrary contents.

use std::fs;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use oncelog_engine::catalog::{Topic, TopicSettings};
use oncelog_engine::coordinator::CoordinatorState;
use oncelog_engine::coordinator::clients::{ClientRowState, LastClient, TxnClient};
use oncelog_engine::coordinator::offsets::StoredOffset;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::group::{self, GroupConfig};
use oncelog_engine::txn::end::{MarkerState, PendingMarker, PendingMarkers};
use oncelog_engine::txn::{ConsumerOffset, OngoingTxn, StagedOffset, TxnMetadata, TxnState};
use oncelog_engine::{MemberClaim, Now, Outcome, PartitionId, Producer, TopicId};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::meta::{CoordinatorStore, MetaDb};
use oncelog_store::os_disk::OsDisk;
use rusqlite::Connection;

use super::{Choices, Seeds, random_choices};

const TABLES: [&str; 7] = ["topic", "grp", "offset", "txn", "client", "pending", "owed"];
const NOW: Now = Now { mono_ms: 5, wall_ms: 1_767_225_600_000 };

/// The files of a store that was killed after some commits.
struct Killed {
    dir: tempfile::TempDir,
    db: Vec<u8>,
    wal: Vec<u8>,
    /// The length of the log and all rows, before the first commit and after each.
    states: Vec<(u64, String)>,
}

static KILLED: LazyLock<Killed> = LazyLock::new(|| {
    let dir = tempfile::tempdir().unwrap();
    let mut meta = open(dir.path()).unwrap();
    let mut states = vec![(0, state(&meta))];
    for commit in every_row().chunks(2) {
        let mut rows = ChangedRows::default();
        commit.iter().for_each(|(key, value)| rows.put(key.clone(), Some(value.clone())));
        meta.commit(&rows).unwrap();
        states.push((meta.wal_bytes().unwrap(), state(&meta)));
    }
    let [db, wal] = ["meta.db", "meta.db-wal"].map(|name| fs::read(dir.path().join(name)).unwrap());
    Killed { dir, db, wal, states }
});

pub(crate) fn open(root: &Path) -> Result<MetaDb, StoreError> {
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new(root).unwrap());
    MetaDb::open(&disk, root, "cluster", NOW.wall_ms).map(|(meta, ..)| meta)
}

pub(crate) fn state(meta: &MetaDb) -> String {
    format!("{:?}", meta.load().unwrap())
}

/// Overwrites the files in place: new files would be refused as a copy of a running broker.
fn restore(wal: &[u8]) -> &'static Path {
    let root = KILLED.dir.path();
    fs::write(root.join("meta.db"), &KILLED.db).unwrap();
    fs::write(root.join("meta.db-wal"), wal).unwrap();
    root
}

pub(crate) fn check(input: &[u8]) {
    let mut choices = Choices(input);
    match TABLES.get(usize::from(choices.byte())) {
        Some(table) => check_row(table, choices.0),
        None => check_log(&mut choices),
    }
}

/// Recovery keeps whole commits, and all of those that end before the first damaged byte.
fn check_log(choices: &mut Choices<'_>) {
    let mut wal = KILLED.wal.clone();
    (0..=choices.below(3)).for_each(|_| choices.damage(&mut wal));
    let found = state(&open(restore(&wal)).unwrap());
    let is_intact = |length: usize| wal.starts_with(&KILLED.wal[..length]);
    let intact = KILLED.states.iter().rposition(|(length, _)| is_intact(*length as usize)).unwrap();
    assert!(KILLED.states[intact..].iter().any(|(_, rows)| *rows == found), "{intact} commits were intact: {found}");
}

/// A row is either reported as damage or can be loaded.
fn check_row(table: &str, body: &[u8]) {
    let root = restore(&KILLED.wal);
    let db = Connection::open(root.join("meta.db")).unwrap();
    assert!(db.execute(&format!("UPDATE {table} SET body = ?1"), [body]).unwrap() > 0);
    // Without the checksum, the row reaches its decoder.
    db.execute("DELETE FROM checksum", []).unwrap();
    drop(db);
    let loaded = match open(root).unwrap().load() {
        Err(StoreError::Damaged(damage)) if damage.why.contains(table) => return,
        loaded => loaded.unwrap(),
    };
    let groups = GroupConfig {
        min_session_timeout_ms: 1,
        max_session_timeout_ms: 9,
        initial_rebalance_delay_ms: 0,
        consumer_session_timeout_ms: 45_000,
        consumer_heartbeat_interval_ms: 5_000,
        max_size: 9,
        tuning: oncelog_engine::group::GroupTuning::DEFAULT,
    };
    std::hint::black_box(CoordinatorState::load(loaded, &groups, NOW));
}

pub(crate) fn every_row() -> Vec<(RowKey, RowValue)> {
    let (part, producer) = (PartitionId(1), Producer { id: 1, epoch: 2 });
    let settings = TopicSettings::decode(b"\x01\0\0\0\x01\0\0\0\x0cretention.ms\0\0\0\x015").unwrap();
    let topic = Topic {
        id: TopicId([7; 16]),
        name: "t".into(),
        parts: vec![part],
        settings,
        raised_epoch: None,
        declared: None,
        replicas: None,
    };
    let position = ConsumerOffset { offset: 3, leader_epoch: 1, metadata: "m".to_owned() };
    let claim = MemberClaim { generation: -1, member: "".into(), instance: None };
    let group = group::commit_to_unknown(&claim, false, NOW).unwrap().row().encode();
    let committed = StoredOffset {
        last_move: Default::default(),
        order: 1,
        position: position.clone(),
        at_wall_ms: 1,
        expires_wall_ms: Some(2),
    };
    let state = TxnState::Ongoing(OngoingTxn {
        number: 2,
        parts: Arc::new([part].into()),
        groups: Arc::new(["g".into()].into()),
        staged: Arc::default(),
        started_wall_ms: 1,
        since_mono_ms: 0,
        lacks_records: false,
    });
    let txn =
        TxnMetadata { producer, last_epoch: 1, previous_producer_id: -1, timeout_ms: 9, state, updated_wall_ms: 1 };
    let client = Arc::new(TxnClient::new(Some("c"), "127.0.0.1:1".to_owned()));
    let client =
        LastClient { client, seen_wall_ms: 1, owns_id: true, takeover: None, row_state: ClientRowState::Stored };
    let markers = PendingMarkers {
        id: "x".into(),
        number: 1,
        marker: producer,
        outcome: Outcome::Commit,
        parts: [(part, PendingMarker { sealed_end: 3, state: MarkerState::Due { at_mono_ms: 0, tries: 0 } })].into(),
        offsets: Vec::new(),
        since_mono_ms: 0,
        decided_wall_ms: 1,
    };
    vec![
        (RowKey::Topic(topic.id), RowValue::Topic(topic.encode())),
        (RowKey::Group("g".into()), RowValue::Group(group)),
        (RowKey::Offset("g".into(), part), RowValue::Offset(committed)),
        (RowKey::Txn("x".into()), RowValue::Txn(txn)),
        (RowKey::Client("x".into()), RowValue::Client(client)),
        (RowKey::Pending("x".into(), "g".into(), part), RowValue::Pending(StagedOffset::new(2, position))),
        (RowKey::PendingMarkers(1), RowValue::PendingMarkers(markers)),
    ]
}

pub(crate) fn seeds() -> Seeds {
    let db = Connection::open(restore(&KILLED.wal).join("meta.db")).unwrap();
    let mut seeds = random_choices(20, 40);
    for (number, table) in (0..).zip(TABLES) {
        let body = db.query_row(&format!("SELECT body FROM {table}"), [], |row| row.get(0)).unwrap();
        seeds.push([vec![number], body].concat());
    }
    seeds
}
