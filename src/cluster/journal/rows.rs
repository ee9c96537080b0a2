//! The coordinator's store on a leader. A commit is one entry of the journal, and reaches the replica later.

use std::sync::Arc;

use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::coordinator::rows::ChangedRows;
use oncelog_engine::log::Incarnations;
use oncelog_store::StoreError;
use oncelog_store::meta::{CoordinatorStore, LeaderStartup, RowFormat, changes_rules, deletes_topic, encode_commit};

use crate::journal::format::Entry;
use crate::journal::writer::LeaderWriter;

pub struct ClusterRows {
    writer: Arc<LeaderWriter>,
    written: u64,
    before_deletion_wall_ms: Option<i64>,
}

impl LeaderWriter {
    /// Whether the cluster's format has these kinds of rows.
    pub fn can_store(&self, rows: RowFormat) -> bool {
        self.replicated_state.format() >= rows.of_cluster()
    }
}

impl ClusterRows {
    /// Reads all rows, and sends the commit that begins this leader's incarnation.
    pub fn open(writer: &Arc<LeaderWriter>) -> Result<(Self, LoadedRows, Incarnations), StoreError> {
        let replicated_state = &writer.replicated_state;
        let mut store = Self { writer: Arc::clone(writer), written: 0, before_deletion_wall_ms: None };
        let wall_ms = replicated_state.setup.timing.now().wall_ms;
        let LeaderStartup { rows, starts, commit } =
            replicated_state.with_replica(|replica| replica.startup(replicated_state.cluster_id(), wall_ms))?;
        store.send(commit, false)?;
        Ok((store, rows, starts))
    }

    fn send(&mut self, commit: Vec<u8>, has_rules: bool) -> Result<(), StoreError> {
        let is_deletion = deletes_topic(&commit);
        let mut state = self.writer.replicated_state.state.lock();
        if state.queue.bytes.max(state.unfolded_bytes) > self.writer.replicated_state.sizes().max_waiting_bytes {
            return Err(StoreError::Busy("too many commits wait for the database or for the cache's disk".to_owned()));
        }
        state.send(Entry::Rows(commit)).map_err(|error| StoreError::from_sync("a commit", &error))?;
        if has_rules {
            state.queue.mark_rules();
        }
        if is_deletion {
            self.before_deletion_wall_ms = Some(state.queue.mark_deletion(self.writer.replicated_state.now().wall_ms));
        }
        Ok(())
    }
}

impl CoordinatorStore for ClusterRows {
    fn commit(&mut self, rows: &ChangedRows) -> Result<u64, StoreError> {
        let commit = encode_commit(self.written + 1, rows)?;
        let has_rules = changes_rules(&commit);
        self.send(commit, has_rules)?;
        self.written += 1;
        Ok(self.written)
    }

    fn checkpoint_if_due(&mut self, _idle: bool) -> Result<(), StoreError> {
        Ok(())
    }

    fn before_deletion_wall_ms(&self) -> Option<i64> {
        self.before_deletion_wall_ms
    }

    fn can_store(&self, rows: RowFormat) -> bool {
        self.writer.can_store(rows)
    }

    fn written(&self) -> u64 {
        self.written
    }

    fn close(self: Box<Self>) -> Result<(), StoreError> {
        self.writer.resign()
    }
}
