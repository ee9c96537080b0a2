//! An in-memory coordinator store that fails on demand and loses unflushed commits in a power cut.

use std::sync::Arc;

use oncelog_engine::coordinator::OffsetKey;
use parking_lot::Mutex;

use oncelog_engine::SortedMap;
use oncelog_engine::catalog::Topic;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, IdCounters, RowKey, RowValue};
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::group::GroupRow;
use oncelog_engine::group::consumer::MemberRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::txn::end::PendingMarkers;
use oncelog_engine::txn::{OngoingTxn, TxnMetadata, TxnState};
use oncelog_store::StoreError;
use oncelog_store::journal::{JournaledRows, StoredJournal};
use oncelog_store::meta::CoordinatorStore;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DbMode {
    #[default]
    Healthy,
    /// Every commit fails with a full disk.
    Full,
    /// Commits of more than this many rows fail with a full disk.
    FullAbove(usize),
    /// Every commit fails with an unknown outcome.
    Broken,
}

/// Clones share the same rows.
#[derive(Clone, Default)]
pub struct FakeDb(Arc<Mutex<Commits>>);

#[derive(Default)]
struct Commits {
    /// The rows at startup.
    base: SortedMap<RowKey, RowValue>,
    commits: Vec<ChangedRows>,
    flushed: usize,
    journal_id: Option<u64>,
    mode: DbMode,
    /// The number of attempted commits.
    tried: usize,
}

impl FakeDb {
    pub fn set(&self, mode: DbMode) {
        self.0.lock().mode = mode;
    }

    pub fn tried(&self) -> usize {
        self.0.lock().tried
    }

    pub fn flush(&self) {
        let mut inner = self.0.lock();
        inner.flushed = inner.commits.len();
    }

    /// Returns the least and the most commits that can survive a power cut.
    pub fn may_keep(&self) -> (usize, usize) {
        let inner = self.0.lock();
        (inner.flushed, inner.commits.len())
    }

    /// Returns the store after a power cut that only the first `kept` commits survive.
    pub fn after_cut(&self, kept: usize) -> Self {
        let inner = self.0.lock();
        assert!(kept >= inner.flushed, "a flushed commit cannot be lost");
        let base = rows_after(&inner, kept);
        Self(Arc::new(Mutex::new(Commits { base, journal_id: inner.journal_id, ..Commits::default() })))
    }

    /// Returns all rows as the next startup would load them.
    pub fn load(&self) -> LoadedRows {
        let inner = self.0.lock();
        let mut loaded = LoadedRows::default();
        for (key, value) in rows_after(&inner, inner.commits.len()) {
            take_row(&mut loaded, key, value);
        }
        loaded
    }
}

fn rows_after(inner: &Commits, kept: usize) -> SortedMap<RowKey, RowValue> {
    let mut rows = inner.base.clone();
    for commit in inner.commits.iter().take(kept) {
        for gone in commit.unstaged() {
            rows.retain(|key, _| !matches!(key, RowKey::Pending(txn, _, _) if txn == gone));
        }
        for (key, value) in commit.changes() {
            match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
        }
    }
    rows
}

fn take_row(loaded: &mut LoadedRows, key: RowKey, value: RowValue) {
    match (key, value) {
        (RowKey::IdCounters, RowValue::IdCounters(marks)) => {
            loaded.id_counters = IdCounters { next_producer_id: marks.producer_ids_end, ..marks };
        }
        // The harness numbers the startups itself.
        (RowKey::LeaderEpoch, RowValue::LeaderEpoch(_)) => {}
        (RowKey::Topic(_), RowValue::Topic(body)) => loaded.topics.push(Topic::decode(&body).expect("a topic")),
        (RowKey::Declaration(id), RowValue::Declaration(configs)) => {
            loaded.topics.iter_mut().find(|topic| topic.id == id).expect("its topic").declared = Some(configs);
        }
        (RowKey::Part(part), RowValue::Part(row)) => loaded.parts.push((part, row)),
        (RowKey::Group(id), RowValue::Group(body)) => {
            loaded.groups.push((id, GroupRow::decode(&body).expect("a group")));
        }
        (RowKey::Member(group, id), RowValue::Member(body)) => {
            loaded.members.push((group, MemberRow::decode(id, &body).expect("a member")));
        }
        (RowKey::Offset(group, part), RowValue::Offset(committed)) => {
            loaded.offsets.push((OffsetKey { group, part }, committed))
        }
        (RowKey::Window(group, part), RowValue::Window(row)) => loaded.windows.push((OffsetKey { group, part }, row)),
        (RowKey::GroupConfigs(group), RowValue::GroupConfigs(row)) => loaded.group_configs.push((group, row)),
        (RowKey::Txn(id), RowValue::Txn(txn)) => loaded.txns.push((id, bare(txn))),
        (RowKey::Client(id), RowValue::Client(client)) => loaded.clients.push((id, client)),
        (RowKey::Pending(txn, group, part), RowValue::Pending(staged)) => {
            loaded.pending.push((txn, OffsetKey { group, part }, staged));
        }
        (RowKey::PendingMarkers(decision_id), RowValue::PendingMarkers(pending)) => {
            loaded.pending_markers.push((decision_id, PendingMarkers { offsets: Vec::new(), ..pending }))
        }
        (RowKey::Unfinished(number), RowValue::Unfinished(txn)) => loaded.unfinished.push(NumberedTxn { number, txn }),
        (RowKey::History(order), RowValue::History(row)) => loaded.history.push((order, row)),
        (RowKey::Acl(acl), RowValue::Acl) => loaded.acls.push(Arc::unwrap_or_clone(acl)),
        (RowKey::Credential(user, mechanism), RowValue::Credential(row)) => {
            loaded.credentials.push((user, mechanism, row))
        }
        (RowKey::Quota(entity), RowValue::Quota(rates)) => loaded.quotas.push((entity, rates)),
        (RowKey::Subscription(name), RowValue::Subscription(row)) => loaded.subscriptions.push((name, row)),
        (RowKey::DeclaredAccess, RowValue::DeclaredAccess(declared)) => loaded.declared_access = Some(declared),
        (RowKey::Lifetime(key), RowValue::Lifetime(value)) => drop(loaded.lifetimes.insert(key, value)),
        (RowKey::SaltSecret, RowValue::SaltSecret(secret)) => loaded.salt_secret = Some(secret),
        (key, _) => panic!("{key:?} holds another kind of row"),
    }
}

/// Removes what a transaction's row does not store: staged offsets, which have their own rows, and monotonic times.
fn bare(txn: TxnMetadata) -> TxnMetadata {
    let state = match txn.state {
        TxnState::Ongoing(ongoing) => {
            TxnState::Ongoing(OngoingTxn { staged: Arc::default(), since_mono_ms: 0, ..ongoing })
        }
        state @ (TxnState::Empty | TxnState::Ended { .. }) => state,
    };
    TxnMetadata { state, ..txn }
}

/// A store with a bug in it.
pub struct BuggyStore {
    store: Box<dyn CoordinatorStore>,
    bug: Bug,
    late: ChangedRows,
}

impl BuggyStore {
    /// Wraps `store` if the enabled known bug is one of the store's.
    pub(crate) fn or_sound(store: Box<dyn CoordinatorStore>) -> Box<dyn CoordinatorStore> {
        let bug = [Bug::OffsetsOutsideDecision, Bug::PendingMarkersKeptAfterStart, Bug::PendingMarkersRemovedEarly]
            .into_iter()
            .find(|bug| is_in(*bug));
        match bug {
            Some(bug) => Box::new(Self { store, bug, late: ChangedRows::default() }),
            None => store,
        }
    }

    /// Returns the rows that the bug stores instead of `rows`.
    fn instead(&mut self, rows: &ChangedRows) -> ChangedRows {
        let first = self.store.written() == 0;
        let decides = rows.changes().any(|(key, value)| matches!(key, RowKey::PendingMarkers(_)) && value.is_some());
        let mut stored = std::mem::take(&mut self.late);
        rows.unstaged().for_each(|id| stored.unstage(id));
        for (key, value) in rows.changes() {
            let late = self.bug == Bug::OffsetsOutsideDecision && decides && matches!(key, RowKey::Offset(..));
            let kept = self.bug == Bug::PendingMarkersKeptAfterStart
                && first
                && matches!(key, RowKey::PendingMarkers(_))
                && value.is_none();
            if self.bug == Bug::PendingMarkersRemovedEarly && matches!(key, RowKey::PendingMarkers(_)) {
                self.late.put(key.clone(), None);
            }
            match (late, kept) {
                (true, _) => self.late.put(key.clone(), value.cloned()),
                (false, true) => {}
                (false, false) => stored.put(key.clone(), value.cloned()),
            }
        }
        stored
    }
}

impl CoordinatorStore for BuggyStore {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        let stored = self.instead(rows);
        self.store.commit(&stored)
    }

    fn checkpoint_if_due(&mut self, idle: bool) -> Result<(), StoreError> {
        self.store.checkpoint_if_due(idle)
    }

    fn request_erasure(&mut self) {
        self.store.request_erasure();
    }

    fn reuse_wal(&mut self) -> Result<bool, StoreError> {
        self.store.reuse_wal()
    }

    fn take_redo(&mut self) -> Option<Vec<u8>> {
        self.store.take_redo()
    }

    fn written(&self) -> u64 {
        self.store.written()
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        self.store.close()
    }
}

impl CoordinatorStore for FakeDb {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        let mut inner = self.0.lock();
        inner.tried += 1;
        let many = rows.changes().count() + rows.unstaged().count();
        match inner.mode {
            DbMode::Full => return Err(StoreError::Full("injected".to_owned())),
            DbMode::FullAbove(most) if many > most => return Err(StoreError::Full("injected".to_owned())),
            DbMode::Broken => return Err(StoreError::Broken("injected".to_owned())),
            DbMode::Healthy | DbMode::FullAbove(_) => {}
        }
        inner.commits.push(rows.clone());
        Ok(u64::try_from(inner.commits.len()).unwrap())
    }

    fn checkpoint_if_due(&mut self, _idle: bool) -> Result<(), StoreError> {
        Ok(())
    }

    fn written(&self) -> u64 {
        u64::try_from(self.0.lock().commits.len()).unwrap()
    }

    fn close(mut self: Box<Self>) -> Result<(), StoreError> {
        self.set_journal_id(None)
    }
}

/// Its commits never enter the journal: the writer flushes them before it writes their group.
impl JournaledRows for FakeDb {
    fn journal_id(&self) -> Result<Option<u64>, StoreError> {
        Ok(self.0.lock().journal_id)
    }

    fn catch_up(&mut self, _recorded: &StoredJournal) -> Result<LoadedRows, StoreError> {
        Ok(self.load())
    }

    fn set_journal_id(&mut self, id: Option<u64>) -> Result<(), StoreError> {
        self.0.lock().journal_id = id;
        self.flush();
        Ok(())
    }
}
