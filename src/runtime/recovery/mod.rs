//! Partition recovery, the last step of [`startup`], which runs before any request is read.
//!
//! After a restore it first fences all clients (`restored.rs`), and has the logs leave their gaps (`losses.rs`). It writes pending
//! markers, compares the open transactions of the logs with the coordinator's, and restores grants. The ordinary partition owners do the writing.

mod losses;
pub mod restored;
pub mod startup;

use std::sync::Arc;

use oncelog_config::Durability;
use oncelog_engine::coordinator::CoordinatorState;
use oncelog_engine::coordinator::history::{HistoryInterruption, HistoryRecording};
use oncelog_engine::coordinator::recover::ReconciledTxn;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::partition::{MarkerRequest, WriteGrant};
use oncelog_engine::txn::end::{MarkerState, PendingMarkers, after_failure};
use oncelog_engine::txn::late::LastConnection;
use oncelog_engine::{Now, Offset, Outcome, PartitionId, Producer, SortedMap, SortedSet};
use oncelog_store::disk::Disk;
use oncelog_store::journal::ReplayedLog;
use oncelog_store::{StoreError, parallel};

use crate::events::Event;
use crate::messages::PartitionMessage;
use crate::owners::partition::lifecycle::{MarkerWrite, marker_write, orphan_marker};
use crate::owners::partition::load::PartitionOpenArgs;
use crate::owners::partition::published::{Availability, OldestOpenTxn, PartitionView, SharedPartition};
use crate::owners::partition::turn::BrokerPhase;
use crate::owners::partition::{PartitionOwner, PartitionSettings};
use crate::recovery::losses::GapOrders;
use crate::recovery::restored::{StoreRows, commit, fence_clients};
use crate::scheduler::partitions::{MarkerBacklog, PartitionTable};

/// The inputs of partition recovery.
pub struct PartitionRecovery<'a> {
    /// The loaded state. All that recovery changes in it is stored when it returns.
    pub coordinator: &'a mut CoordinatorState,
    pub store: StoreRows<'a>,
    pub disk: &'a dyn Disk,
    pub settings: &'a PartitionSettings,
    /// Whether the previous process shut down cleanly.
    pub clean: bool,
    pub source: &'a dyn Fn(PartitionId, &PartitionRow) -> Option<PartitionOpenArgs>,
    /// The result of the journal replay for each log.
    pub replayed: &'a SortedMap<PartitionId, ReplayedLog>,
    pub now: Now,
}

struct OpenedPartition {
    shared: Arc<SharedPartition>,
    owner: PartitionOwner,
    backlog: MarkerBacklog,
}

/// The partitions that recovery tried to open.
#[derive(Default)]
struct RecoveredPartitions {
    opened: SortedMap<PartitionId, OpenedPartition>,
    damaged: SortedSet<PartitionId>,
    /// The partitions that could not be opened for lack of disk space or file descriptors.
    unopened: SortedMap<PartitionId, (PartitionOpenArgs, MarkerBacklog)>,
}

impl PartitionRecovery<'_> {
    /// Recovers the partitions that may have unfinished transactions, and adds all others unopened.
    ///
    /// # Errors
    /// Those of storing rows, and `Broken`. A damaged partition is quarantined. On a full disk, a partition stays out of
    /// service until its pending markers are written.
    pub fn run(mut self, partitions: &PartitionTable) -> Result<(), StoreError> {
        let is_restored = oncelog_store::restored::is_marked(self.disk)?;
        self.coordinator.skip_producer_ids(self.now);
        let notes = self.complete_notes(is_restored)?;
        self.begin_history(is_restored);
        if is_restored {
            fence_clients(self.coordinator, self.store, &self.settings.events, self.now)?;
        }
        let orders = self.gap_orders(&notes)?;
        let recovered = self.open(partitions, &orders)?;
        let has_all_gaps =
            orders.keys().all(|part| !recovered.damaged.contains(part) && !recovered.unopened.contains_key(part));
        self.recover(recovered, partitions)?;
        commit(self.coordinator, self.store)?;
        if is_restored {
            oncelog_store::restored::unmark(self.disk)?;
        }
        if has_all_gaps {
            oncelog_store::restored::remove_notes(self.disk, None)?;
        }
        Ok(())
    }

    fn begin_history(&mut self, is_restored: bool) {
        let config = &self.settings.config;
        let recording = config.transactions.history.then(|| HistoryRecording {
            incarnation: self.settings.incarnation,
            is_relaxed: config.durability == Durability::Relaxed,
            reserve_bytes: self.settings.space.whole_reserve_bytes(),
        });
        let after = if is_restored {
            HistoryInterruption::Restore
        } else if self.may_lack_writes() {
            HistoryInterruption::PowerCut
        } else {
            HistoryInterruption::Stop
        };
        if let Some(gap) = self.coordinator.begin_history(recording, after, self.now) {
            tracing::warn!("the history of transactions gets a gap, because {}", gap.explanation());
        }
    }

    /// Whether the power may have failed since the last run. A cluster's journal loses nothing to that.
    fn may_lack_writes(&self) -> bool {
        !(self.clean || self.settings.this_boot.is_reconciled() || self.settings.config.cluster.is_enabled)
    }

    fn recover(&mut self, mut recovered: RecoveredPartitions, partitions: &PartitionTable) -> Result<(), StoreError> {
        if !self.clean {
            let opened = recovered.opened.len();
            let damaged = recovered.damaged.len();
            let bytes = self.settings.events.metrics().log_verified_bytes();
            tracing::info!(
                opened,
                damaged,
                bytes,
                "logs that may hold open transactions verified after an unclean shutdown"
            );
        }
        self.write_pending_markers(&mut recovered, partitions)?;
        self.reconcile_open_txns(&mut recovered, partitions)?;
        self.restore_start_times(&mut recovered.opened);
        self.grant(&mut recovered.opened)?;
        for (part, OpenedPartition { shared, owner, backlog }) in recovered.opened {
            log_backlog(part, &backlog);
            let known = if backlog.is_empty() { Vec::new() } else { self.open_in(part) };
            partitions.add_loaded(part, shared, owner, known, backlog);
        }
        for (part, (source, backlog)) in recovered.unopened {
            log_backlog(part, &backlog);
            partitions.add_unopened(part, source, self.open_in(part), backlog);
            let oldest_open = self.oldest_in(part);
            let view = PartitionView { oldest_open, ..PartitionView::unavailable(Availability::Unloaded) };
            if let Some(slot) = partitions.slot(part) {
                slot.shared.publish(view);
            }
        }
        Ok(())
    }

    fn open(&self, partitions: &PartitionTable, orders: &GapOrders) -> Result<RecoveredPartitions, StoreError> {
        let needed = self.needed();
        let durable_ends = self.durable_ends();
        let mut recovered = RecoveredPartitions::default();
        let parts: Vec<(PartitionId, PartitionRow)> =
            self.coordinator.all_parts().map(|(part, row)| (part, *row)).collect();
        let mut sources = Vec::new();
        for (part, row) in parts {
            let Some(mut source) = (self.source)(part, &row) else { continue };
            let ReplayedLog { end, damage } = self.replayed.get(&part).cloned().unwrap_or_default();
            source.durable_end = durable_ends.get(&part).map_or(end, |sealed_end| end.max(*sealed_end));
            source.replay_error = damage;
            source.gap_order = orders.get(&part).cloned();
            if needed.contains(&part) || source.replay_error.is_some() || source.gap_order.is_some() {
                sources.push((part, source));
            } else {
                partitions.add(part, source);
            }
        }
        let settings = self.settings;
        let now = self.now;
        let are_too_many = sources.len() > self.disk.sizes().open_logs;
        let load = |(part, source): (PartitionId, PartitionOpenArgs)| {
            let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(settings)));
            let owner = PartitionOwner::load(part, source.clone(), settings.clone(), Arc::clone(&shared), now);
            let owner =
                owner.and_then(|owner| if are_too_many { owner.close_file().map(|()| owner) } else { Ok(owner) });
            match owner {
                // A log that was opened only for its gap is closed at once, because there may be more logs than descriptors.
                Ok(owner) if !needed.contains(&part) => (part, owner.into_source(), Ok(None)),
                owner => {
                    (part, source, owner.map(|owner| Some(OpenedPartition { shared, owner, backlog: Vec::new() })))
                }
            }
        };
        for (part, source, opened) in parallel::map(self.disk.sizes().threads, sources, load) {
            match opened {
                Ok(Some(opened)) => {
                    opened.owner.publish();
                    recovered.opened.insert(part, opened);
                }
                Ok(None) => partitions.add(part, source),
                Err(StoreError::Damaged(damage)) => {
                    partitions.add_damaged(part, damage, source);
                    recovered.damaged.insert(part);
                }
                Err(StoreError::Full(why) | StoreError::Busy(why)) => {
                    tracing::error!(part = part.0, why, "a partition that may hold transactions cannot be opened yet");
                    recovered.unopened.insert(part, (source, Vec::new()));
                }
                Err(error @ (StoreError::Broken(_) | StoreError::Deposed(_) | StoreError::NewerFormat(_))) => {
                    return Err(error);
                }
            }
        }
        Ok(recovered)
    }

    /// Returns the partitions with a pending marker or an open transaction. After a power cut it adds all that were ever
    /// in a transaction, because their logs may hold one whose row was lost. In a cluster, that row precedes the records in the
    /// journal.
    fn needed(&self) -> SortedSet<PartitionId> {
        let pending = self.coordinator.pending_decisions().flat_map(|(_, pending)| pending.parts.keys().copied());
        let open = self.coordinator.open_transactions().flat_map(|(_, _, ongoing)| ongoing.parts.iter().copied());
        let may_lack_rows = self.may_lack_writes();
        let unclean = self.coordinator.all_parts().filter(|(_, row)| row.transactional && may_lack_rows);
        pending.chain(open).chain(unclean.map(|(part, _)| part)).collect()
    }

    /// Returns the log ends that commit decisions prove to have been on disk.
    fn durable_ends(&self) -> SortedMap<PartitionId, Offset> {
        let mut ends: SortedMap<PartitionId, Offset> = SortedMap::new();
        // With relaxed durability a commit does not wait for the disk, so it proves nothing.
        let proved = self.settings.config.durability == Durability::Strict;
        let commits =
            self.coordinator.pending_decisions().filter(|(_, pending)| proved && pending.outcome == Outcome::Commit);
        for (part, pending) in commits.flat_map(|(_, pending)| pending.parts.iter()) {
            if pending.sealed_end < Offset::MAX {
                let end = ends.entry(*part).or_default();
                *end = (*end).max(pending.sealed_end);
            }
        }
        ends
    }

    /// Gives partitions the start times of transactions whose markers are still pending. Logs do not store them.
    fn restore_start_times(&self, opened: &mut SortedMap<PartitionId, OpenedPartition>) {
        for (decision_id, pending) in self.coordinator.pending_decisions() {
            let began = self.coordinator.decided_txn_start_ms(decision_id, pending);
            for part in pending.parts.keys() {
                if let Some(opened) = opened.get_mut(part) {
                    opened.owner.set_txn_start(pending.marker.id, began);
                }
            }
        }
    }

    /// Returns the producers whose open transactions include the partition.
    fn open_in(&self, part: PartitionId) -> Vec<Producer> {
        let here = self.coordinator.open_transactions().filter(|(_, _, ongoing)| ongoing.parts.contains(&part));
        here.map(|(_, txn, _)| txn.producer).collect()
    }

    /// Returns the oldest transaction that is open in the partition or has a pending marker there.
    fn oldest_in(&self, part: PartitionId) -> Option<OldestOpenTxn> {
        let open = self.coordinator.open_transactions().filter(|(_, _, ongoing)| ongoing.parts.contains(&part));
        let open = open.map(|(_, txn, ongoing)| (ongoing.started_wall_ms, txn.producer));
        let pending = self.coordinator.pending_decisions().filter(|(_, pending)| pending.parts.contains_key(&part));
        let pending = pending.map(|(decision_id, pending)| {
            (self.coordinator.decided_txn_start_ms(decision_id, pending), pending.marker)
        });
        open.chain(pending).min().map(|(started_wall_ms, producer)| OldestOpenTxn { producer, started_wall_ms })
    }

    /// Writes and flushes every pending marker, oldest decision first.
    fn write_pending_markers(
        &mut self,
        recovered: &mut RecoveredPartitions,
        partitions: &PartitionTable,
    ) -> Result<(), StoreError> {
        let decisions: Vec<(u64, PendingMarkers)> =
            self.coordinator.pending_decisions().map(|(decision_id, pending)| (decision_id, pending.clone())).collect();
        for (decision_id, pending) in decisions {
            for (part, state) in &pending.parts {
                let request = pending.request(state, self.settings.incarnation, true);
                let stage = recovered.write_marker(decision_id, *part, request, self.now, partitions)?;
                self.coordinator.set_marker_state(decision_id, *part, stage);
                if self.coordinator.must_retire_marker(decision_id, *part) {
                    self.coordinator.retire_marker(decision_id, *part);
                }
            }
            // The written markers are on disk now. Only parked and failed ones stay pending.
            if self.coordinator.complete_if_ready(decision_id, self.now) {
                self.settings.events.emit(&Event::CompletedAtStartup { outcome: pending.outcome });
            }
            if is_completed(self.coordinator, decision_id) {
                self.coordinator.remove_pending_markers(decision_id);
            }
        }
        Ok(())
    }

    /// Compares the open transactions of the logs with the coordinator's state. An orphan is aborted, because it would
    /// block the last stable offset forever.
    fn reconcile_open_txns(
        &mut self,
        recovered: &mut RecoveredPartitions,
        partitions: &PartitionTable,
    ) -> Result<(), StoreError> {
        let open: Vec<(PartitionId, Producer)> =
            recovered.opened.iter().flat_map(|(part, opened)| opened.undecided().map(|open| (*part, open))).collect();
        for (part, producer) in open {
            let marker = match self.coordinator.reconcile(producer, part, self.now) {
                ReconciledTxn::Known | ReconciledTxn::Reopened => continue,
                ReconciledTxn::Orphan { marker } => marker,
            };
            // A snapshot can lack the row that added the partition, and the producer's id has been replaced since.
            if !self.coordinator.is_from_before_restore(producer) {
                let durability = self.settings.config.durability;
                self.settings.events.emit(&Event::Orphan { producer, part, durability });
            }
            let (number, request) = orphan_marker(marker, self.settings.incarnation);
            recovered.write_marker(number, part, request, self.now, partitions)?;
        }
        Ok(())
    }

    /// Restores the grants of the open transactions, so that they can continue to write. The coordinator does that later for
    /// a partition with a marker that it has to retire first.
    fn grant(&mut self, opened: &mut SortedMap<PartitionId, OpenedPartition>) -> Result<(), StoreError> {
        let mut grants: SortedMap<PartitionId, Vec<PartitionMessage>> = SortedMap::new();
        for (id, txn, ongoing) in self.coordinator.open_transactions() {
            let txn_no = ongoing.number;
            let started_wall_ms = ongoing.started_wall_ms;
            let grant = WriteGrant {
                txn: id.clone(),
                producer: txn.producer,
                txn_no,
                started_wall_ms,
                carrier: LastConnection::default(),
            };
            for part in ongoing.parts.iter() {
                grants.entry(*part).or_default().push(PartitionMessage::Grant(grant.clone()));
            }
        }
        self.coordinator.markers_without_end().for_each(|(part, _)| drop(grants.remove(&part)));
        for (part, grants) in grants {
            if let Some(opened) = opened.get_mut(&part) {
                opened.owner.turn_to_disk(grants, BrokerPhase::Startup, self.now)?;
                // Publish again, because the grant carries the transaction's start time.
                opened.owner.publish();
            }
        }
        Ok(())
    }
}

fn is_completed(coordinator: &CoordinatorState, decision_id: u64) -> bool {
    coordinator.pending_decisions().find(|(id, _)| *id == decision_id).is_some_and(|(_, pending)| pending.all_synced())
}

impl OpenedPartition {
    /// Returns the transactions that are open in the log and have no marker in the backlog.
    fn undecided(&self) -> impl Iterator<Item = Producer> {
        let pending: SortedSet<i64> = self.backlog.iter().map(|(_, request)| request.producer.id).collect();
        self.owner.open_transactions().into_iter().filter(move |open| !pending.contains(&open.id))
    }
}

impl RecoveredPartitions {
    /// Writes and flushes one marker. On a full disk it joins the backlog, as do all later ones, to keep their order.
    fn write_marker(
        &mut self,
        decision_id: u64,
        part: PartitionId,
        request: MarkerRequest,
        now: Now,
        partitions: &PartitionTable,
    ) -> Result<MarkerState, StoreError> {
        let again = after_failure(MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 }, now.mono_ms);
        if let Some((_, backlog)) = self.unopened.get_mut(&part) {
            backlog.push((decision_id, request));
            return Ok(again);
        }
        let Some(opened) = self.opened.get_mut(&part) else {
            return Ok(if self.damaged.contains(&part) { MarkerState::Parked } else { MarkerState::Synced });
        };
        if opened.backlog.is_empty() {
            let turn = opened.owner.turn_to_disk(
                vec![PartitionMessage::WriteMarkers(vec![(decision_id, request)])],
                BrokerPhase::Startup,
                now,
            )?;
            match (turn.damaged, marker_write(&turn.at_once)) {
                (Some(damage), _) => {
                    if let Some(opened) = self.opened.remove(&part) {
                        partitions.add_damaged(part, damage, opened.owner.into_source());
                    }
                    self.damaged.insert(part);
                    return Ok(MarkerState::Parked);
                }
                (None, MarkerWrite::Written) => return Ok(MarkerState::Synced),
                (None, MarkerWrite::DiskFull) => {}
            }
        }
        opened.backlog.push((decision_id, request));
        Ok(again)
    }
}

fn log_backlog(part: PartitionId, backlog: &MarkerBacklog) {
    if !backlog.is_empty() {
        let markers = backlog.len();
        tracing::error!(
            part = part.0,
            markers,
            "no disk space for pending markers: the partition is not served until they are written"
        );
    }
}
