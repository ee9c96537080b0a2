//! The lifecycle of a partition: opened at its first message, quarantined if it is damaged, and removed with its topic.
//! While a partition has no owner, its messages are handled here, with the replies of `ownerless`.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::{MarkerRequest, PendingRetries, RetryCause};
use oncelog_engine::{Now, Offset, Outcome, PartitionId, Producer, SortedMap};
use oncelog_store::StoreError;
use oncelog_store::error::{DamageCause, DataDamage};
use oncelog_store::log::condemn_dir_of;
use oncelog_store::log::repair::repair_advice;

use super::load::{PartitionOpenArgs, read_again, salvage};
use super::ownerless::{reply_damaged, reply_gone, reply_unopened};
use super::published::{Availability, PartitionView, SharedPartition};
use super::turn::BrokerPhase;
use super::{PartitionOwner, PartitionSettings, PartitionTurn};
use crate::events::Event;
use crate::messages::{CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage, SealReport};
use crate::owners::backup::{BackupFiles, BackupFilesLookup};

/// A partition in any state. [`turn`](Self::turn) passes messages on to the owner if there is one.
pub struct PartitionLifecycle {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    settings: PartitionSettings,
    state: LifecycleState,
    /// Markers that startup could not write to a full disk, oldest first. The partition is served only after them.
    backlog: Vec<(u64, MarkerRequest)>,
    /// The coordinator's open transactions here at startup. Any other open transaction in the log is an orphan, and is
    /// aborted before the partition is served. `None` after that check.
    known_open: Option<Vec<Producer>>,
    /// The batches that were refused while the partition could not be opened.
    missed: PendingRetries,
    /// The last `Seal` of each producer that arrived while the partition could not be opened.
    seals: SortedMap<i64, PartitionMessage>,
    /// Set while the partition is quarantined because the device refused a read, which may pass.
    reread: Option<Reread>,
    /// The messages that the owner had postponed when its topic was deleted. The turn with `Drop` answers them.
    unanswered: Vec<PartitionMessage>,
}

/// The next attempt to read a quarantined partition.
#[derive(Clone, Copy)]
struct Reread {
    at_mono_ms: i64,
    pause_ms: i64,
}

/// The pause before an attempt doubles up to the maximum, because each one may scan the log on a failing device.
const REREAD_FIRST_MS: i64 = 1_000;
const REREAD_MAX_MS: i64 = 60_000;

impl Reread {
    fn after(pause_ms: i64, now: Now) -> Self {
        let pause_ms = pause_ms.min(REREAD_MAX_MS);
        Self { at_mono_ms: now.mono_ms.saturating_add(pause_ms), pause_ms }
    }
}

/// A seal queues after more messages than this, so that the coordinator never reads a long mailbox.
const MAX_OVERTAKEN: usize = 128;

/// The decision id of markers that belong to no decision.
const ORPHAN: u64 = u64::MAX;

/// Returns the abort marker for a transaction that the coordinator does not know.
pub(crate) fn orphan_marker(producer: Producer, incarnation: i32) -> (u64, MarkerRequest) {
    let request = MarkerRequest {
        producer,
        outcome: Outcome::Abort,
        coordinator_epoch: incarnation,
        sealed_end: Offset::MAX,
        txn_no: None,
        redo: false,
    };
    (ORPHAN, request)
}

enum LifecycleState {
    Unloaded(Box<PartitionOpenArgs>),
    Loaded(Box<PartitionOwner>),
    /// Holds the reason, and the source so that the files can be deleted with the topic.
    Damaged(DataDamage, Box<PartitionOpenArgs>),
    Gone,
}

impl PartitionLifecycle {
    /// Creates a partition that is opened at its first message.
    pub fn unloaded(
        part: PartitionId,
        source: PartitionOpenArgs,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
    ) -> Self {
        Self::in_state(part, LifecycleState::Unloaded(Box::new(source)), settings, shared).with_known_open(Vec::new())
    }

    /// Wraps an owner that recovery has loaded.
    pub fn loaded(owner: PartitionOwner, settings: PartitionSettings, shared: Arc<SharedPartition>) -> Self {
        let part = owner.part();
        let state = LifecycleState::Loaded(Box::new(owner));
        Self::in_state(part, state, settings, shared)
    }

    fn in_state(
        part: PartitionId,
        state: LifecycleState,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
    ) -> Self {
        let backlog = Vec::new();
        let missed = PendingRetries::default();
        let seals = SortedMap::new();
        Self {
            part,
            shared,
            settings,
            state,
            backlog,
            known_open: None,
            missed,
            seals,
            reread: None,
            unanswered: Vec::new(),
        }
    }

    /// Keeps the partition out of service until these markers are written.
    #[must_use]
    pub(crate) fn with_pending_markers(mut self, backlog: Vec<(u64, MarkerRequest)>) -> Self {
        if let (false, LifecycleState::Loaded(owner)) = (backlog.is_empty(), &self.state) {
            // Operators can still see which transaction blocks readers.
            self.shared.publish(PartitionView { availability: Availability::Unloaded, log_start: -1, ..owner.view() });
        }
        self.backlog = backlog;
        self
    }

    /// Sets the transactions that the log is compared with, once it is open and its pending markers are written.
    #[must_use]
    pub(crate) fn with_known_open(mut self, known: Vec<Producer>) -> Self {
        self.known_open = Some(known);
        self
    }

    /// Publishes an open log that has no pending markers, unless it holds orphans. Their abort markers are queued
    /// instead. These raise the epoch, or a retry of an aborted batch would be acknowledged as its duplicate.
    fn serve_if_ready(&mut self) {
        let LifecycleState::Loaded(owner) = &self.state else { return };
        if self.backlog.is_empty()
            && let Some(known) = self.known_open.take()
        {
            for producer in owner.open_transactions().into_iter().filter(|open| !known.contains(open)) {
                let durability = self.settings.config.durability;
                self.settings.events.emit(&Event::Orphan { producer, part: self.part, durability });
                let fencing = Producer { epoch: producer.epoch.saturating_add(1), ..producer };
                self.backlog.push(orphan_marker(fencing, self.settings.incarnation));
            }
        }
        if self.backlog.is_empty() {
            owner.publish();
        }
    }

    /// Whether the partition has work to retry, because it lacked disk space or file descriptors, or a read failed.
    pub fn waits_for_space(&self) -> bool {
        let behind = match &self.state {
            LifecycleState::Loaded(owner) => owner.waits_for_space(),
            LifecycleState::Unloaded(_) => !self.seals.is_empty(),
            LifecycleState::Damaged(..) => self.reread.is_some(),
            LifecycleState::Gone => false,
        };
        behind || !self.backlog.is_empty()
    }

    /// Creates a partition that recovery found damaged.
    pub fn damaged(
        part: PartitionId,
        damage: DataDamage,
        source: PartitionOpenArgs,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
        now: Now,
    ) -> Self {
        let mut lifecycle = Self::unloaded(part, source, settings, shared);
        lifecycle.quarantine(damage, now);
        lifecycle
    }

    pub fn damage(&self) -> Option<&DataDamage> {
        match &self.state {
            LifecycleState::Damaged(damage, _) => Some(damage),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    pub fn part(&self) -> PartitionId {
        self.part
    }

    pub fn dir(&self) -> Option<&Path> {
        match &self.state {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => Some(&source.dir),
            LifecycleState::Loaded(owner) => Some(owner.dir()),
            LifecycleState::Gone => None,
        }
    }

    /// Whether a turn with these messages is short and waits for no disk, so that any thread may run it.
    pub fn is_light(&self, messages: &[PartitionMessage], now: Now) -> bool {
        matches!(&self.state, LifecycleState::Loaded(owner) if !self.waits_for_space() && owner.is_light(messages, now))
    }

    /// Does what a `Seal` would, if that takes no turn and no wait for the disk. `queued` must be all messages that were
    /// sent to the partition and are not handled yet.
    pub(crate) fn try_seal(
        &mut self,
        queued: &[PartitionMessage],
        producer_id: i64,
        number: u64,
    ) -> Option<SealReport> {
        let may_overtake =
            queued.len() <= MAX_OVERTAKEN && queued.iter().all(|message| message.may_follow_seal_of(producer_id));
        let is_idle = may_overtake && self.seals.is_empty() && !self.waits_for_space();
        match &mut self.state {
            LifecycleState::Loaded(owner) if is_idle => owner.try_seal(producer_id, number),
            LifecycleState::Loaded(_)
            | LifecycleState::Unloaded(_)
            | LifecycleState::Damaged(..)
            | LifecycleState::Gone => None,
        }
    }

    pub fn is_loaded(&self) -> bool {
        matches!(self.state, LifecycleState::Loaded(_))
    }

    pub fn is_unloaded(&self) -> bool {
        matches!(self.state, LifecycleState::Unloaded(_))
    }

    pub fn unopened(&self) -> Option<&PartitionOpenArgs> {
        match &self.state {
            LifecycleState::Unloaded(source) => Some(source),
            LifecycleState::Loaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    pub(crate) fn damaged_row(&self) -> Option<PartitionRow> {
        match &self.state {
            LifecycleState::Damaged(_, source) => Some(source.row),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    /// Returns the partition's files for a backup. `found` is an earlier lookup, valid while it stays unopened.
    pub fn files(&self, found: Option<&BackupFilesLookup>) -> BackupFilesLookup {
        match (&self.state, found) {
            (LifecycleState::Loaded(owner), _) => Ok(Some(BackupFiles::new(&owner.source, owner.log.span()))),
            (LifecycleState::Unloaded(_), Some(found)) => found.clone(),
            (LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source), _) => {
                source.locate(&self.settings.starts)
            }
            (LifecycleState::Gone, _) => Ok(None),
        }
    }

    pub fn owner(&self) -> Option<&PartitionOwner> {
        match &self.state {
            LifecycleState::Loaded(owner) => Some(owner),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    /// Runs one turn. Every request gets a reply, even without an owner. The only error is `Broken`.
    pub fn turn(&mut self, mut messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        // Drop before opening anything, because a recreated topic may already use the directory.
        if messages.iter().any(|message| matches!(message, PartitionMessage::Drop)) {
            self.drop_files();
            messages.splice(0..0, std::mem::take(&mut self.unanswered));
        }
        if self.is_loaded() && self.seals.is_empty() && self.backlog.is_empty() {
            return self.turn_open(messages, now);
        }
        let (messages, configured) = self.configure(messages);
        if configured && messages.is_empty() {
            return Ok(PartitionTurn::default());
        }
        self.reread_if_due(now)?;
        self.open(now)?;
        let messages = self.keep_seals(messages);
        let (messages, marker_reports) = self.write_pending_markers(messages, now)?;
        let mut turn = self.turn_open(messages, now)?;
        turn.at_once.splice(0..0, marker_reports);
        Ok(turn)
    }

    /// Applies new topic settings to a partition without an owner, so that it need not be opened for them. Returns the
    /// other messages, and whether any settings were applied.
    fn configure(&mut self, messages: Vec<PartitionMessage>) -> (Vec<PartitionMessage>, bool) {
        let source = match &mut self.state {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => source,
            LifecycleState::Loaded(_) | LifecycleState::Gone => return (messages, false),
        };
        let mut configured = false;
        let mut others = Vec::with_capacity(messages.len());
        for message in messages {
            if let PartitionMessage::Configure(config) = &message {
                source.configure(*config);
                configured = true;
            } else {
                others.push(message);
            }
        }
        (others, configured)
    }

    /// Keeps each seal until the log opens, and then puts it before the other messages.
    ///
    /// A transaction that was open at startup may have records in the log, so its seal gets no report until then. Any
    /// other cannot have written here. Its seal is reported at once, so that it can end in its other partitions, and is
    /// kept only to close a grant that arrives late.
    fn keep_seals(&mut self, mut messages: Vec<PartitionMessage>) -> Vec<PartitionMessage> {
        if !self.is_unloaded() || is_in(Bug::UnopenedSealedAtZero) {
            messages.splice(0..0, std::mem::take(&mut self.seals).into_values());
            return messages;
        }
        messages.retain(|message| {
            if let PartitionMessage::Unseal { producer_id, .. } = message {
                self.seals.remove(producer_id);
            }
            let PartitionMessage::Seal { id, producer_id, number, attempt } = message else { return true };
            let id = id.clone();
            let producer_id = *producer_id;
            let number = *number;
            let attempt = *attempt;
            self.seals.insert(producer_id, PartitionMessage::Seal { id, producer_id, number, attempt });
            !self.known_open.iter().flatten().any(|open| open.id == producer_id)
        });
        messages
    }

    /// Reads a partition again that a failed read has put into quarantine. If that works, the process restarts, because
    /// only recovery can replay the journal and write deferred markers before any new batch.
    fn reread_if_due(&mut self, now: Now) -> Result<(), StoreError> {
        let Some(last) = self.reread.take_if(|reread| reread.at_mono_ms <= now.mono_ms) else { return Ok(()) };
        let LifecycleState::Damaged(_, source) = &self.state else { return Ok(()) };
        match read_again(source, &self.settings, now) {
            Ok(()) => Err(StoreError::Broken(format!(
                "{} could not be read earlier and can be read now; a restart puts it back into service",
                source.dir.display()
            ))),
            Err(error) if error.is_fatal() => Err(error),
            Err(StoreError::Damaged(DataDamage { why, cause: DamageCause::Content })) => {
                tracing::error!(part = self.part.0, why, "a partition that could not be read is damaged too");
                Ok(())
            }
            Err(_) => {
                self.reread = Some(Reread::after(last.pause_ms.saturating_mul(2), now));
                Ok(())
            }
        }
    }

    /// Retries the markers that startup could not write. Until that succeeds, writers get a retriable error. Returns
    /// the remaining messages and the outgoing ones.
    fn write_pending_markers(
        &mut self,
        messages: Vec<PartitionMessage>,
        now: Now,
    ) -> Result<(Vec<PartitionMessage>, Vec<Outgoing>), StoreError> {
        if self.backlog.is_empty() {
            return Ok((messages, Vec::new()));
        }
        let mut outbox = Vec::new();
        while !self.backlog.is_empty() {
            let owner = match &mut self.state {
                LifecycleState::Loaded(owner) => owner,
                LifecycleState::Unloaded(_) => break,
                LifecycleState::Damaged(..) | LifecycleState::Gone => {
                    self.backlog.clear();
                    break;
                }
            };
            let mut turn = owner.turn_to_disk(
                vec![PartitionMessage::WriteMarkers(self.backlog.clone())],
                BrokerPhase::Serving,
                now,
            )?;
            match turn.damaged {
                Some(damage) => self.quarantine(damage, now),
                None if marker_write(&turn.at_once) == MarkerWrite::Written => {
                    self.backlog.clear();
                    tracing::info!(part = self.part.0, "the markers that were pending since startup are written");
                    self.serve_if_ready();
                }
                None => break,
            }
            outbox.append(&mut turn.at_once);
        }
        if self.backlog.is_empty() {
            return Ok((messages, outbox));
        }
        // The coordinator tracks only the attempts that it requested, so the failure was not added to `outbox`.
        let (writing, others): (Vec<_>, Vec<_>) = messages.into_iter().partition(|message| {
            matches!(
                message,
                PartitionMessage::Append(_)
                    | PartitionMessage::WriteMarkers(_)
                    | PartitionMessage::AdminMarker { .. }
                    | PartitionMessage::Describe(_)
                    | PartitionMessage::Close
            )
        });
        self.record_missed(&writing, now);
        outbox.extend(writing.into_iter().filter_map(|message| reply_unopened(self.part, message)));
        Ok((others, outbox))
    }

    /// Records batches that are refused unchecked, so that later batches of their producers cannot overtake them.
    fn record_missed(&mut self, refused: &[PartitionMessage], now: Now) {
        let missed = match &mut self.state {
            LifecycleState::Loaded(owner) => owner.engine.pending_retries(),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => &mut self.missed,
        };
        for message in refused {
            if let PartitionMessage::Append(append) = message {
                missed.record(&append.header, RetryCause::Storage, now);
            } else if let PartitionMessage::Missed(header, cause) = message {
                missed.record(header, *cause, now);
            }
        }
    }

    fn turn_open(&mut self, messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        if let LifecycleState::Unloaded(_) = self.state {
            self.record_missed(&messages, now);
        }
        let part = self.part;
        let reply: fn(PartitionId, PartitionMessage) -> Option<Outgoing> = match &mut self.state {
            LifecycleState::Loaded(owner) => {
                let turn = owner.turn(messages, now);
                if let Ok(PartitionTurn { damaged: Some(damage), .. }) = &turn {
                    self.quarantine(damage.clone(), now);
                }
                return turn;
            }
            LifecycleState::Damaged(..) => reply_damaged,
            LifecycleState::Unloaded(_) => reply_unopened,
            LifecycleState::Gone => reply_gone,
        };
        let at_once = messages.into_iter().filter_map(|message| reply(part, message)).collect();
        Ok(PartitionTurn { at_once, ..PartitionTurn::default() })
    }

    fn open(&mut self, now: Now) -> Result<(), StoreError> {
        let LifecycleState::Unloaded(source) = &self.state else { return Ok(()) };
        let source = (**source).clone();
        let shared = Arc::clone(&self.shared);
        match PartitionOwner::load(self.part, source, self.settings.clone(), shared, now) {
            Ok(mut owner) => {
                owner.engine.pending_retries().merge(std::mem::take(&mut self.missed));
                self.state = LifecycleState::Loaded(Box::new(owner));
                self.serve_if_ready();
            }
            Err(StoreError::Damaged(damage)) => self.quarantine(damage, now),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_))) => {
                self.settings.events.warnings().storage_error("partition not opened", self.part, &error, now);
            }
            Err(error @ (StoreError::Broken(_) | StoreError::Deposed(_) | StoreError::NewerFormat(_))) => {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Makes a damaged partition refuse writes and serve reads only up to the damage. The files are left unchanged, so
    /// a restart after their repair serves them again.
    fn quarantine(&mut self, damage: DataDamage, now: Now) {
        self.backlog.clear();
        self.reread = damage.is_failed_read().then(|| Reread::after(REREAD_FIRST_MS, now));
        let DataDamage { why, cause } = damage;
        let (source, synced) = match std::mem::replace(&mut self.state, LifecycleState::Gone) {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => (source, None),
            LifecycleState::Loaded(owner) => {
                // A flush publishes its view before it advances the queue, so the view may be ahead.
                let synced = Offset::try_from(self.shared.flush_queue.position()).unwrap_or(0);
                (Box::new(owner.into_source()), Some(synced.max(self.shared.published().high_watermark)))
            }
            LifecycleState::Gone => return,
        };
        let (view, reader) = salvage(&source, &self.settings, synced, now);
        self.shared.publish_salvaged(view, reader);
        let readable = match view.high_watermark {
            ..0 => "nothing of it is served".to_owned(),
            end => format!("it is served below offset {end}"),
        };
        let advice = repair_advice(self.settings.config.cluster.is_enabled);
        tracing::error!(part = self.part.0, why, "partition damaged, appends are refused: {readable}; {advice}");
        self.state = LifecycleState::Damaged(DataDamage { why: format!("{why}; {readable}"), cause }, source);
    }

    /// Removes a deleted topic's files, unless a new topic with the same name owns the directory by now. Readers that
    /// have a file open can finish.
    pub(crate) fn drop_files(&mut self) {
        self.reread = None;
        if let LifecycleState::Loaded(owner) = &mut self.state {
            self.unanswered = owner.take_postponed();
        }
        let source = match std::mem::replace(&mut self.state, LifecycleState::Gone) {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => Some(*source),
            LifecycleState::Loaded(owner) => Some(owner.into_source()),
            LifecycleState::Gone => None,
        };
        self.shared.publish(PartitionView::unavailable(Availability::Gone));
        let Some(source) = source else { return };
        self.settings.commits.forget(self.part);
        let removed = match condemn_dir_of(&*source.disk, &source.dir, source.topic.id) {
            Ok(Some(condemned)) => self.settings.backups.remove_dir(&source.disk, condemned),
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        if let Err(error) = removed {
            tracing::warn!(part = self.part.0, %error, "files of a deleted partition left behind");
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerWrite {
    Written,
    DiskFull,
}

/// Reads from a turn's outgoing messages whether its markers were written.
pub(crate) fn marker_write(outbox: &[Outgoing]) -> MarkerWrite {
    let failed = |outgoing: &Outgoing| {
        matches!(
            outgoing,
            Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(
                _,
                _,
                MarkerStatus::Failed(_) | MarkerStatus::Parked
            ))
        )
    };
    if outbox.iter().any(failed) { MarkerWrite::DiskFull } else { MarkerWrite::Written }
}

#[cfg(test)]
mod tests {
    use super::LifecycleState;
    use crate::harness::Harness;
    use crate::harness::build::HarnessOptions;

    #[test]
    fn memory_that_is_ahead_of_the_log_restarts_the_broker_before_an_append() {
        let mut harness = Harness::new(HarnessOptions::default());
        let part = harness.topic("t", 1)[0];
        harness.plain("x", part).unwrap();
        let LifecycleState::Loaded(owner) = &mut harness.parts.get_mut(&part).unwrap().lifecycle.state else {
            panic!("the partition is not open")
        };
        owner.engine.set_log_end(5);
        let to = harness.send_plain("y", part);
        harness.turn_part(part);
        assert!(harness.broken.as_ref().is_some_and(|why| why.contains("5 in memory")), "{:?}", harness.broken);
        assert!(!harness.has_reply(to));
    }
}
