//! The lifecycle of a partition: opened at its first message, quarantined if it is damaged, and removed with its topic.
//! While a partition has no owner, its messages are handled here.

use std::path::Path;
use std::sync::Arc;

use super::load::{PartitionSource, salvage};
use super::published::{Availability, Published, SharedPartition};
use super::turn::{SEALED_DAMAGED, seal_report};
use super::{PartitionOwner, PartitionSettings, PartitionTurn};
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::partition::{MarkerRequest, PendingRetries};
use crate::engine::{Now, Offset, Outcome, PartitionId, Producer, Refusal};
use crate::runtime::backup::{BackupFiles, FilesLookup};
use crate::runtime::events::Event;
use crate::runtime::messages::{
    CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage, Reply, SealState, Sealed,
};
use crate::store::StoreError;
use crate::store::log::condemn_dir_of;

/// A partition in any state. [`turn`](Self::turn) passes messages on to the owner if there is one.
pub struct Lifecycle {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    settings: PartitionSettings,
    state: LifecycleState,
    /// Markers that startup could not write to a full disk, oldest first. The partition is served only after them.
    backlog: Vec<(u64, MarkerRequest)>,
    /// The coordinator's open transactions here, if startup could not open the partition. Any other open transaction in
    /// the log is an orphan, and is aborted before the partition is served. `None` after that check.
    known_open: Option<Vec<Producer>>,
    /// The batches that were refused while the partition could not be opened.
    missed: PendingRetries,
}

/// The decision id of markers that belong to no decision.
const ORPHAN: u64 = u64::MAX;

/// Returns the abort marker for a transaction that the coordinator does not know.
#[must_use]
pub fn orphan_marker(producer: Producer, incarnation: i32) -> (u64, MarkerRequest) {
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
    Unloaded(Box<PartitionSource>),
    Loaded(Box<PartitionOwner>),
    /// Holds the reason, and the source so that the files can be deleted with the topic.
    Damaged(String, Box<PartitionSource>),
    Gone,
}

impl Lifecycle {
    /// Creates a partition that is opened at its first message.
    #[must_use]
    pub fn unloaded(
        part: PartitionId,
        source: PartitionSource,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
    ) -> Self {
        Self {
            part,
            shared,
            settings,
            state: LifecycleState::Unloaded(Box::new(source)),
            backlog: Vec::new(),
            known_open: None,
            missed: PendingRetries::default(),
        }
    }

    /// Wraps an owner that recovery has loaded.
    #[must_use]
    pub fn loaded(owner: PartitionOwner, settings: PartitionSettings, shared: Arc<SharedPartition>) -> Self {
        let (part, state) = (owner.part(), LifecycleState::Loaded(Box::new(owner)));
        Self { part, shared, settings, state, backlog: Vec::new(), known_open: None, missed: PendingRetries::default() }
    }

    /// Keeps the partition out of service until these markers are written.
    #[must_use]
    pub fn with_pending_markers(mut self, backlog: Vec<(u64, MarkerRequest)>) -> Self {
        if let (false, LifecycleState::Loaded(owner)) = (backlog.is_empty(), &self.state) {
            // Operators can still see which transaction blocks readers.
            self.shared.publish(Published { availability: Availability::Unloaded, log_start: -1, ..owner.view() });
        }
        self.backlog = backlog;
        self
    }

    /// Sets the transactions that the log is compared with when it is opened.
    #[must_use]
    pub fn with_known_open(mut self, known: Vec<Producer>) -> Self {
        self.known_open = Some(known);
        self
    }

    /// Queues abort markers for the orphans in a log that was opened late. Their epoch need not be bumped: a write
    /// needs a grant, and the coordinator grants only transactions that it knows.
    fn abort_orphans(&mut self, open: &[Producer]) {
        let Some(known) = self.known_open.take() else { return };
        let decided: Vec<i64> = self.backlog.iter().map(|(_, request)| request.producer.id).collect();
        for producer in open.iter().filter(|open| !decided.contains(&open.id) && !known.contains(open)) {
            let durability = self.settings.durability;
            self.settings.events.emit(&Event::Orphan { producer: *producer, part: self.part, durability });
            self.backlog.push(orphan_marker(*producer, self.settings.incarnation));
        }
    }

    /// Whether the partition has work to retry when disk space is free.
    #[must_use]
    pub fn waits_for_space(&self) -> bool {
        let behind = match &self.state {
            LifecycleState::Loaded(owner) => owner.waits_for_space(),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => false,
        };
        behind || !self.backlog.is_empty()
    }

    /// Creates a partition that recovery found damaged.
    #[must_use]
    pub fn damaged(
        part: PartitionId,
        why: String,
        source: PartitionSource,
        settings: PartitionSettings,
        shared: Arc<SharedPartition>,
        now: Now,
    ) -> Self {
        let mut lifecycle = Self::unloaded(part, source, settings, shared);
        lifecycle.quarantine(why, now);
        lifecycle
    }

    #[must_use]
    pub fn why_damaged(&self) -> Option<&str> {
        match &self.state {
            LifecycleState::Damaged(why, _) => Some(why),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    #[must_use]
    pub fn part(&self) -> PartitionId {
        self.part
    }

    #[must_use]
    pub fn dir(&self) -> Option<&Path> {
        match &self.state {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => Some(&source.dir),
            LifecycleState::Loaded(owner) => Some(owner.dir()),
            LifecycleState::Gone => None,
        }
    }

    /// Whether a turn with these messages is short and waits for no disk, so that any thread may run it.
    #[must_use]
    pub fn is_light(&self, messages: &[PartitionMessage], now: Now) -> bool {
        matches!(&self.state, LifecycleState::Loaded(owner) if !self.waits_for_space() && owner.is_light(messages, now))
    }

    #[must_use]
    pub fn is_loaded(&self) -> bool {
        matches!(self.state, LifecycleState::Loaded(_))
    }

    #[must_use]
    pub fn is_unloaded(&self) -> bool {
        matches!(self.state, LifecycleState::Unloaded(_))
    }

    #[must_use]
    pub fn unopened(&self) -> Option<&PartitionSource> {
        match &self.state {
            LifecycleState::Unloaded(source) => Some(source),
            LifecycleState::Loaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    #[must_use]
    pub fn damaged_row(&self) -> Option<PartitionRow> {
        match &self.state {
            LifecycleState::Damaged(_, source) => Some(source.row),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    /// Returns the partition's files for a backup. `found` is an earlier lookup, valid while it stays unopened.
    pub(in crate::runtime) fn files(&self, found: Option<&FilesLookup>) -> FilesLookup {
        match (&self.state, found) {
            (LifecycleState::Loaded(owner), _) => Ok(Some(BackupFiles::new(&owner.source, owner.log.span()))),
            (LifecycleState::Unloaded(_), Some(found)) => found.clone(),
            (LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source), _) => {
                source.locate(&self.settings.starts)
            }
            (LifecycleState::Gone, _) => Ok(None),
        }
    }

    pub(crate) fn owner(&self) -> Option<&PartitionOwner> {
        match &self.state {
            LifecycleState::Loaded(owner) => Some(owner),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    /// Runs one turn. Every request gets a reply, even without an owner. The only error is `Broken`.
    pub fn turn(&mut self, messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        // Drop before opening anything, because a recreated topic may already use the directory.
        if messages.iter().any(|message| matches!(message, PartitionMessage::Drop)) {
            self.drop_files();
        }
        let (messages, configured) = self.configure(messages);
        if configured && messages.is_empty() {
            return Ok(PartitionTurn::default());
        }
        self.open(now)?;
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
        match &mut self.state {
            LifecycleState::Loaded(owner) => {
                let turn = owner.turn_to_disk(vec![PartitionMessage::WriteMarkers(self.backlog.clone())], now)?;
                match turn.damaged {
                    Some(why) => self.quarantine(why, now),
                    None if marker_write(&turn.at_once) == MarkerWrite::Written => {
                        owner.publish();
                        self.backlog.clear();
                        tracing::info!(part = self.part.0, "the markers that were pending since startup are written");
                    }
                    None => {}
                }
                outbox = turn.at_once;
            }
            LifecycleState::Unloaded(_) => {}
            LifecycleState::Damaged(..) | LifecycleState::Gone => self.backlog.clear(),
        }
        if self.backlog.is_empty() {
            return Ok((messages, outbox));
        }
        // The coordinator tracks only the attempts that it requested, so this failure is not reported.
        outbox.clear();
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
                missed.record(&append.header, now);
            } else if let PartitionMessage::Missed(header) = message {
                missed.record(header, now);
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
                let turn = owner.turn(messages, now)?;
                if let Some(why) = &turn.damaged {
                    self.quarantine(why.clone(), now);
                }
                return Ok(turn);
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
        let (source, shared) = ((**source).clone(), Arc::clone(&self.shared));
        match PartitionOwner::load(self.part, source, self.settings.clone(), shared, now) {
            Ok(mut owner) => {
                owner.engine.pending_retries().merge(std::mem::take(&mut self.missed));
                self.abort_orphans(&owner.open_transactions());
                if self.backlog.is_empty() {
                    owner.publish();
                }
                self.state = LifecycleState::Loaded(Box::new(owner));
            }
            Err(StoreError::Damaged(why)) => self.quarantine(why, now),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_))) => {
                self.settings.events.warnings().storage_error("partition not opened", self.part, &error, now);
            }
            Err(error @ StoreError::Broken(_)) => return Err(error),
        }
        Ok(())
    }

    /// Makes a damaged partition refuse writes and serve reads only up to the damage. The files are left unchanged, so
    /// a restart after their repair serves them again.
    fn quarantine(&mut self, why: String, now: Now) {
        self.backlog.clear();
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
        tracing::error!(part = self.part.0, why, "partition damaged, appends are refused: {readable}");
        self.state = LifecycleState::Damaged(format!("{why}; {readable}"), source);
    }

    /// Removes a deleted topic's files, unless a new topic with the same name owns the directory by now. Readers that
    /// have a file open can finish.
    fn drop_files(&mut self) {
        let source = match std::mem::replace(&mut self.state, LifecycleState::Gone) {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => Some(*source),
            LifecycleState::Loaded(owner) => Some(owner.into_source()),
            LifecycleState::Gone => None,
        };
        self.shared.publish(Published::unavailable(Availability::Gone));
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
pub(crate) enum MarkerWrite {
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

/// Replies for a deleted partition. It counts as sealed and needs no marker.
pub(crate) fn reply_gone(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    reply_without_owner(part, message, Refusal::UnknownTopicOrPartition, SealState::Gone, MarkerStatus::Gone)
}

/// Replies for a partition that cannot be opened yet. It counts as sealed at offset 0, because a transaction cannot
/// have written to it without opening it. Markers fail and are retried.
pub(super) fn reply_unopened(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    let refusal = Refusal::KafkaStorageError;
    reply_without_owner(part, message, refusal, SealState::Durable(0), MarkerStatus::Failed(refusal))
}

/// Replies for a damaged partition. It refuses writes and counts as sealed above all its records.
pub(super) fn reply_damaged(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    reply_without_owner(part, message, Refusal::KafkaStorageError, SEALED_DAMAGED, MarkerStatus::Parked)
}

fn reply_without_owner(
    part: PartitionId,
    message: PartitionMessage,
    refusal: Refusal,
    state: SealState,
    result: MarkerStatus,
) -> Option<Outgoing> {
    let refused = Reply::Refused(refusal);
    match message {
        PartitionMessage::Append(append) => append.to.map(|to| Outgoing::Reply(to, refused)),
        PartitionMessage::Describe(to)
        | PartitionMessage::DeleteRecords { to, .. }
        | PartitionMessage::AdminMarker { to, .. } => Some(Outgoing::Reply(to, refused)),
        PartitionMessage::Trim(trim) => trim.to.map(|to| Outgoing::Reply(to, refused)),
        PartitionMessage::LogStartStored { to, .. } | PartitionMessage::LogStartRefused { to } => {
            to.map(|to| Outgoing::Reply(to, refused))
        }
        PartitionMessage::Seal { id, number, round, .. } => {
            Some(seal_report(Sealed { id, number, round, part, state: SealState::Requested }, state))
        }
        PartitionMessage::WriteMarkers(requests) => {
            let decision_ids = requests.into_iter().map(|(decision_id, _)| decision_id).collect();
            Some(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, decision_ids, result)))
        }
        PartitionMessage::Grant(_)
        | PartitionMessage::Unseal { .. }
        | PartitionMessage::Missed(_)
        | PartitionMessage::Configure(_)
        | PartitionMessage::ApplyRetention
        | PartitionMessage::Unlink
        | PartitionMessage::Compact(_)
        | PartitionMessage::Load
        | PartitionMessage::Drop
        | PartitionMessage::Close => None,
    }
}
