//! Knows which decisions are stored, without asking the history.
//!
//! It sees every commit on its way to the store, and adds a row to each one that ends transactions. That row names the commit, so
//! after a crash, a take-over or a restore the loaded rows tell which commits the present state descends from.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::{ChangedRows, RowKey, RowValue};
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::txn::{TxnMetadata, TxnState};
use oncelog_engine::{Outcome, Producer, TransactionalId};
use oncelog_runtime::harness::build::HistorySetting;
use oncelog_store::StoreError;
use oncelog_store::meta::{CoordinatorStore, RowFormat};

/// The group whose configs hold the number of the commit.
const GROUP: &str = "witness";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    pub id: TransactionalId,
    pub producer: Producer,
    pub began_ms: i64,
    /// `None` if the id has gone on within the same commit.
    pub outcome: Option<Outcome>,
}

#[derive(Debug, Clone)]
pub struct Commit {
    parent: Option<usize>,
    pub decided: Vec<Decided>,
    pub history: HistorySetting,
}

#[derive(Default)]
struct Commits {
    all: Vec<Commit>,
    last: Option<usize>,
}

#[derive(Clone, Default)]
pub struct Witness(Arc<Mutex<Commits>>);

struct Watched {
    store: Box<dyn CoordinatorStore>,
    witness: Witness,
    history: HistorySetting,
    /// The open transactions as they are stored, each with its number.
    open: BTreeMap<TransactionalId, (u64, Decided)>,
}

impl Witness {
    /// Watches the store of a run that has loaded these rows.
    pub fn watch(
        &self,
        store: Box<dyn CoordinatorStore>,
        rows: &LoadedRows,
        history: HistorySetting,
    ) -> Box<dyn CoordinatorStore> {
        let own = rows.group_configs.iter().find(|(group, _)| group.as_str() == GROUP);
        self.0.lock().unwrap().last = own.map(|(_, configs)| configs.configs()[GROUP].parse().unwrap());
        let open = rows.txns.iter().filter_map(|(id, txn)| Some((id.clone(), open_of(id, txn)?))).collect();
        Box::new(Watched { store, witness: self.clone(), history, open })
    }

    /// Returns the stored commits that ended transactions or were made without a history, oldest first.
    #[must_use]
    pub fn stored(&self) -> Vec<Commit> {
        let commits = self.0.lock().unwrap();
        let numbers = std::iter::successors(commits.last, |number| commits.all[*number].parent);
        let mut stored: Vec<Commit> = numbers.map(|number| commits.all[number].clone()).collect();
        stored.reverse();
        stored
    }
}

fn open_of(id: &TransactionalId, txn: &TxnMetadata) -> Option<(u64, Decided)> {
    let open = txn.ongoing()?;
    Some((
        open.number,
        Decided { id: id.clone(), producer: txn.producer, began_ms: open.started_wall_ms, outcome: None },
    ))
}

impl CoordinatorStore for Watched {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        let mut open = self.open.clone();
        let mut decided = Vec::new();
        for (key, value) in rows.changes() {
            let (RowKey::Txn(id), Some(RowValue::Txn(txn))) = (key, value) else { continue };
            let after = open_of(id, txn);
            if let Some((number, before)) = open.remove(id)
                && after.as_ref().is_none_or(|(next, _)| *next != number)
            {
                let outcome = if let TxnState::Ended { outcome, .. } = txn.state { Some(outcome) } else { None };
                decided.push(Decided { outcome, ..before });
            }
            open.extend(after.map(|after| (id.clone(), after)));
        }
        let mut commits = self.witness.0.lock().unwrap();
        let mut rows = rows.clone();
        let mut last = commits.last;
        if !decided.is_empty() || self.history == HistorySetting::Off {
            // A commit that fails may be stored all the same, so its number is never used again.
            let number = commits.all.len();
            commits.all.push(Commit { parent: last.replace(number), decided, history: self.history });
            let configs = GroupOverrides::from_stored([(GROUP.to_owned(), number.to_string())].into());
            rows.put(RowKey::GroupConfigs(GROUP.into()), Some(RowValue::GroupConfigs(Arc::new(configs))));
        }
        let written = self.store.commit(&rows)?;
        commits.last = last;
        self.open = open;
        Ok(written)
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

    fn before_deletion_wall_ms(&self) -> Option<i64> {
        self.store.before_deletion_wall_ms()
    }

    fn can_store(&self, rows: RowFormat) -> bool {
        self.store.can_store(rows)
    }

    fn written(&self) -> u64 {
        self.store.written()
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        self.store.close()
    }
}
