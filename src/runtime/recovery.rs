//! A start, before any listener opens: what decisions owe is written, what logs hold open is compared with the coordinator,
//! permissions are given again. The same owners do the same work as later; only nobody is served yet (storage rule O).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::config::Durability;
use crate::engine::coordinator::CoordinatorState;
use crate::engine::coordinator::recover::Reconciled;
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::partition::{Grant, MarkerRequest};
use crate::engine::txn::end::{MarkerState, PendingMarkers, after_failure};
use crate::engine::{Now, Offset, Outcome, PartitionId, Producer};
use crate::metrics::EndReason;
use crate::runtime::events::Event;
use crate::runtime::messages::PartitionMessage;
use crate::runtime::partition::lifecycle::{MarkerWrite, marker_write, orphan_marker};
use crate::runtime::partition::load::PartitionSource;
use crate::runtime::partition::published::{Availability, OldestOpen, Published, SharedPartition};
use crate::runtime::partition::{PartitionOwner, PartitionSettings};
use crate::runtime::partitions::{MarkerBacklog, Partitions};
use crate::store::journal::ReplayedLog;
use crate::store::{StoreError, parallel};

/// What a start works on.
pub struct PartitionRecovery<'a> {
    /// The coordinator as loaded; its rows are to be stored when this is over.
    pub coordinator: &'a mut CoordinatorState,
    /// What every partition's owner is told.
    pub settings: &'a PartitionSettings,
    /// Whether the process before stopped in order.
    pub clean: bool,
    /// Where a partition's files are.
    pub source: &'a dyn Fn(PartitionId, &PartitionRow) -> Option<PartitionSource>,
    /// What the journal said of the logs.
    pub replayed: &'a BTreeMap<PartitionId, ReplayedLog>,
    /// Now.
    pub now: Now,
}

/// A partition opened by a start.
struct OpenedPartition {
    shared: Arc<SharedPartition>,
    owner: PartitionOwner,
    /// Markers there was no room for.
    owes: MarkerBacklog,
}

/// What a start made of the partitions that must be open first.
#[derive(Default)]
struct RecoveredPartitions {
    opened: BTreeMap<PartitionId, OpenedPartition>,
    /// Out of service.
    damaged: BTreeSet<PartitionId>,
    /// There was no room to open them: where they are, and what they owe.
    unopened: BTreeMap<PartitionId, (PartitionSource, MarkerBacklog)>,
}

impl PartitionRecovery<'_> {
    /// Opens what must be open before anybody is served, and does what is owed. Other partitions are added unopened.
    ///
    /// # Errors
    /// `Broken`. A damaged partition is no error: it is added out of service. Nor is one that there is no room for: it is
    /// added so that nobody is served before what it owes is written.
    pub fn run(mut self, partitions: &Partitions) -> Result<(), StoreError> {
        let mut found = self.open(partitions)?;
        if !self.clean {
            let (opened, damaged) = (found.opened.len(), found.damaged.len());
            let bytes = self.settings.events.metrics().log_verified_bytes();
            tracing::info!(
                opened,
                damaged,
                bytes,
                "logs that may hold open transactions verified after an unclean end"
            );
        }
        self.write_pending_markers(&mut found, partitions)?;
        self.adopt(&mut found, partitions)?;
        self.restore_start_times(&mut found.opened);
        self.grant(&mut found.opened)?;
        for (part, OpenedPartition { shared, owner, owes }) in found.opened {
            log_backlog(part, &owes);
            partitions.add_loaded(part, shared, owner, owes);
        }
        for (part, (source, owes)) in found.unopened {
            log_backlog(part, &owes);
            let here = self.coordinator.open_transactions().filter(|(_, _, ongoing)| ongoing.parts.contains(&part));
            let known = here.map(|(_, txn, _)| txn.producer).collect();
            partitions.add_unopened(part, source, known, owes);
            let oldest_open = self.oldest_in(part);
            let view = Published { oldest_open, ..Published::unavailable(Availability::Unloaded) };
            partitions.slot(part).into_iter().for_each(|slot| slot.shared.publish(view));
        }
        Ok(())
    }

    fn open(&self, partitions: &Partitions) -> Result<RecoveredPartitions, StoreError> {
        let needed = self.needed();
        let witnesses = self.durable_ends();
        let mut found = RecoveredPartitions::default();
        let parts: Vec<(PartitionId, PartitionRow)> =
            self.coordinator.all_parts().map(|(part, row)| (part, *row)).collect();
        let mut sources = Vec::new();
        for (part, row) in parts {
            let Some(mut source) = (self.source)(part, &row) else { continue };
            let ReplayedLog { end, damage } = self.replayed.get(&part).cloned().unwrap_or_default();
            (source.durable_end, source.replay_error) = (witnesses.get(&part).map_or(end, |own| end.max(*own)), damage);
            if needed.contains(&part) || source.replay_error.is_some() {
                sources.push((part, source));
            } else {
                partitions.add(part, source);
            }
        }
        let (settings, now) = (self.settings, self.now);
        let load = |(part, source): (PartitionId, PartitionSource)| {
            let shared = Arc::new(SharedPartition::unloaded());
            let owner = PartitionOwner::load(part, source.clone(), settings.clone(), Arc::clone(&shared), now);
            (part, source, shared, owner)
        };
        for (part, source, shared, owner) in parallel::map(sources, load) {
            match owner {
                Ok(owner) => {
                    owner.publish();
                    found.opened.insert(part, OpenedPartition { shared, owner, owes: Vec::new() });
                }
                Err(StoreError::Damaged(why)) => {
                    partitions.add_damaged(part, why, source);
                    found.damaged.insert(part);
                }
                Err(StoreError::Full(why) | StoreError::Busy(why)) => {
                    tracing::error!(part = part.0, why, "a partition that may hold transactions cannot be opened yet");
                    found.unopened.insert(part, (source, Vec::new()));
                }
                Err(error @ StoreError::Broken(_)) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Partitions that must be open first: those that owe a marker, those of open transactions, and after an unclean
    /// stop all that ever were part of one, for their logs may know of a transaction whose row was lost.
    fn needed(&self) -> BTreeSet<PartitionId> {
        let owed = self.coordinator.pending_decisions().flat_map(|(_, owed)| owed.parts.keys().copied());
        let open = self.coordinator.open_transactions().flat_map(|(_, _, ongoing)| ongoing.parts.iter().copied());
        let unclean = self.coordinator.all_parts().filter(|(_, row)| row.transactional && !self.clean);
        owed.chain(open).chain(unclean.map(|(part, _)| part)).collect()
    }

    /// Log ends that commits have proved to be on disk.
    fn durable_ends(&self) -> BTreeMap<PartitionId, Offset> {
        let mut ends: BTreeMap<PartitionId, Offset> = BTreeMap::new();
        // Without waiting for the disk a commit proves nothing about it.
        let proved = self.settings.durability == Durability::Strict;
        let commits =
            self.coordinator.pending_decisions().filter(|(_, owed)| proved && owed.outcome == Outcome::Commit);
        for (part, owed) in commits.flat_map(|(_, owed)| owed.parts.iter()) {
            if owed.sealed_end < Offset::MAX {
                let end = ends.entry(*part).or_default();
                *end = (*end).max(owed.sealed_end);
            }
        }
        ends
    }

    /// Tells partitions when those transactions began that are decided and could not be ended there: their logs do not say it.
    fn restore_start_times(&self, opened: &mut BTreeMap<PartitionId, OpenedPartition>) {
        for (seq, owed) in self.coordinator.pending_decisions() {
            let began = self.coordinator.decided_txn_start_ms(seq, owed);
            for part in owed.parts.keys() {
                opened.get_mut(part).into_iter().for_each(|opened| opened.owner.set_txn_start(owed.marker.id, began));
            }
        }
    }

    /// The oldest transaction that the coordinator knows to be open in a partition, or to be ended there.
    fn oldest_in(&self, part: PartitionId) -> Option<OldestOpen> {
        let open = self.coordinator.open_transactions().filter(|(_, _, ongoing)| ongoing.parts.contains(&part));
        let open = open.map(|(_, txn, ongoing)| (ongoing.started_wall_ms, txn.producer));
        let owed = self.coordinator.pending_decisions().filter(|(_, owed)| owed.parts.contains_key(&part));
        let owed = owed.map(|(seq, owed)| (self.coordinator.decided_txn_start_ms(seq, owed), owed.marker));
        open.chain(owed).min().map(|(started_wall_ms, producer)| OldestOpen { producer, started_wall_ms })
    }

    /// Writes every owed marker, oldest decision first, and brings it to disk.
    fn write_pending_markers(
        &mut self,
        found: &mut RecoveredPartitions,
        partitions: &Partitions,
    ) -> Result<(), StoreError> {
        let debts: Vec<(u64, PendingMarkers)> =
            self.coordinator.pending_decisions().map(|(seq, owed)| (seq, owed.clone())).collect();
        for (seq, owed) in debts {
            for (part, state) in &owed.parts {
                let order = owed.request(state, self.settings.incarnation, true);
                let stage = found.write_marker(seq, *part, order, self.now, partitions)?;
                self.coordinator.set_marker_state(seq, *part, stage);
            }
            // A marker that a start wrote is on disk now; only parked ones stay owed.
            if self.coordinator.complete_if_ready(seq, self.now) {
                let (outcome, reason) = (owed.outcome, EndReason::Failover);
                self.settings.events.emit(&Event::Completed { outcome, reason, took_ms: None });
            }
            if is_completed(self.coordinator, seq) {
                self.coordinator.remove_pending_markers(seq);
            }
        }
        Ok(())
    }

    /// Compares every transaction that a log holds open with the coordinator. One that nobody owns is closed, so that no
    /// last stable offset hangs on it.
    fn adopt(&mut self, found: &mut RecoveredPartitions, partitions: &Partitions) -> Result<(), StoreError> {
        let open: Vec<(PartitionId, Producer)> =
            found.opened.iter().flat_map(|(part, opened)| opened.undecided().map(|open| (*part, open))).collect();
        for (part, producer) in open {
            let marker = match self.coordinator.reconcile(producer, part, self.now) {
                Reconciled::Known | Reconciled::Reopened => continue,
                Reconciled::Orphan { marker } => marker,
            };
            self.settings.events.emit(&Event::Orphan { producer, part, durability: self.settings.durability });
            let (number, order) = orphan_marker(marker, self.settings.incarnation);
            found.write_marker(number, part, order, self.now, partitions)?;
        }
        Ok(())
    }

    /// Lets every open transaction go on writing. Its row is on disk.
    fn grant(&mut self, opened: &mut BTreeMap<PartitionId, OpenedPartition>) -> Result<(), StoreError> {
        let open = self.coordinator.open_transactions();
        let grants: Vec<(PartitionId, Grant)> = open
            .flat_map(|(id, txn, ongoing)| {
                let (txn_no, started_wall_ms) = (ongoing.number, ongoing.started_wall_ms);
                let grant = Grant { txn: id.clone(), producer: txn.producer, txn_no, started_wall_ms };
                ongoing.parts.iter().map(move |part| (*part, grant.clone()))
            })
            .collect();
        for (part, grant) in grants {
            if let Some(opened) = opened.get_mut(&part) {
                opened.owner.turn_to_disk(vec![PartitionMessage::Grant(grant)], self.now)?;
                // Only now is it known since when its readers are held back.
                opened.owner.publish();
            }
        }
        Ok(())
    }
}

fn is_completed(coordinator: &CoordinatorState, seq: u64) -> bool {
    coordinator.pending_decisions().find(|(debt, _)| *debt == seq).is_some_and(|(_, owed)| owed.all_synced())
}

impl OpenedPartition {
    /// Transactions open in the log that no marker is on its way to.
    fn undecided(&self) -> impl Iterator<Item = Producer> {
        let owed: BTreeSet<i64> = self.owes.iter().map(|(_, order)| order.producer.id).collect();
        self.owner.open_transactions().into_iter().filter(move |open| !owed.contains(&open.id))
    }
}

impl RecoveredPartitions {
    /// Has one marker written and synced. What there is no room for is noted, with all that comes after it: markers are
    /// written in order.
    fn write_marker(
        &mut self,
        seq: u64,
        part: PartitionId,
        order: MarkerRequest,
        now: Now,
        partitions: &Partitions,
    ) -> Result<MarkerState, StoreError> {
        let again = after_failure(MarkerState::Due { at_mono_ms: now.mono_ms, tries: 0 }, now.mono_ms);
        if let Some((_, owes)) = self.unopened.get_mut(&part) {
            owes.push((seq, order));
            return Ok(again);
        }
        let Some(opened) = self.opened.get_mut(&part) else {
            return Ok(if self.damaged.contains(&part) { MarkerState::Parked } else { MarkerState::Synced });
        };
        if opened.owes.is_empty() {
            let turn = opened.owner.turn_to_disk(vec![PartitionMessage::WriteMarkers(vec![(seq, order)])], now)?;
            match (turn.damaged, marker_write(&turn.at_once)) {
                (Some(why), _) => {
                    if let Some(opened) = self.opened.remove(&part) {
                        partitions.add_damaged(part, why, opened.owner.into_source());
                    }
                    self.damaged.insert(part);
                    return Ok(MarkerState::Parked);
                }
                (None, MarkerWrite::Written) => return Ok(MarkerState::Synced),
                (None, MarkerWrite::DiskFull) => {}
            }
        }
        opened.owes.push((seq, order));
        Ok(again)
    }
}

fn log_backlog(part: PartitionId, owes: &MarkerBacklog) {
    if !owes.is_empty() {
        let markers = owes.len();
        tracing::error!(part = part.0, markers, "no room for markers it owes: not served before they are written");
    }
}
