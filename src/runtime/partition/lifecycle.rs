//! A partition's place: the owner if there is one, and what is said in its stead if there is none. Opens the partition
//! at its first message, takes it out of service when it is damaged, drops its files with its topic.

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

/// One partition, whatever state it is in. A plain value that its driver gives messages.
pub struct Lifecycle {
    part: PartitionId,
    shared: Arc<SharedPartition>,
    settings: PartitionSettings,
    owned: LifecycleState,
    /// Markers that a start had no room for, oldest first. Nobody is served before they are written (storage rule O).
    owes: Vec<(u64, MarkerRequest)>,
    /// Whose transactions the coordinator held open here when a start had no room to open the partition: any other that its log
    /// holds open is nobody's, and closed before anybody is served (storage rule O). `None` once that was compared.
    uncompared: Option<Vec<Producer>>,
    /// What came while there was no room to open the partition.
    missed: PendingRetries,
}

/// The number under which markers go that no decision asked for.
const ORPHAN: u64 = u64::MAX;

/// What closes a transaction that nobody owns.
#[must_use]
pub fn orphan_marker(producer: Producer, incarnation: i32) -> (u64, MarkerRequest) {
    let order = MarkerRequest {
        producer,
        outcome: Outcome::Abort,
        coordinator_epoch: incarnation,
        sealed_end: Offset::MAX,
        txn_no: None,
        redo: false,
    };
    (ORPHAN, order)
}

/// The owner, if the partition has been used.
enum LifecycleState {
    Unloaded(Box<PartitionSource>),
    Loaded(Box<PartitionOwner>),
    /// Why, and where the files are that go with the topic.
    Damaged(String, Box<PartitionSource>),
    Gone,
}

impl Lifecycle {
    /// A partition that is opened at its first message.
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
            owned: LifecycleState::Unloaded(Box::new(source)),
            owes: Vec::new(),
            uncompared: None,
            missed: PendingRetries::default(),
        }
    }

    /// A partition whose owner a start has made already.
    #[must_use]
    pub fn loaded(owner: PartitionOwner, settings: PartitionSettings, shared: Arc<SharedPartition>) -> Self {
        let (part, owned) = (owner.part(), LifecycleState::Loaded(Box::new(owner)));
        Self { part, shared, settings, owned, owes: Vec::new(), uncompared: None, missed: PendingRetries::default() }
    }

    /// The partition, not served before these markers are written.
    #[must_use]
    pub fn with_pending_markers(mut self, owes: Vec<(u64, MarkerRequest)>) -> Self {
        if let (false, LifecycleState::Loaded(owner)) = (owes.is_empty(), &self.owned) {
            // Operators are still told whom its readers wait for.
            self.shared.publish(Published { availability: Availability::Unloaded, log_start: -1, ..owner.view() });
        }
        self.owes = owes;
        self
    }

    /// The partition, to be compared with what the coordinator knew to be open when it is opened.
    #[must_use]
    pub fn with_known_open(mut self, known: Vec<Producer>) -> Self {
        self.uncompared = Some(known);
        self
    }

    /// Transactions open in a log opened late that nobody owns are owed a marker like the others. Their epoch stays: what
    /// might be written under it needs a permission, which only a transaction of the coordinator's own gets.
    fn abort_orphans(&mut self, open: &[Producer]) {
        let Some(known) = self.uncompared.take() else { return };
        let decided: Vec<i64> = self.owes.iter().map(|(_, order)| order.producer.id).collect();
        for producer in open.iter().filter(|open| !decided.contains(&open.id) && !known.contains(open)) {
            let durability = self.settings.durability;
            self.settings.events.emit(&Event::Orphan { producer: *producer, part: self.part, durability });
            self.owes.push(orphan_marker(*producer, self.settings.incarnation));
        }
    }

    /// Whether something is to be done here as soon as there is room.
    #[must_use]
    pub fn waits_for_space(&self) -> bool {
        let behind = match &self.owned {
            LifecycleState::Loaded(owner) => owner.waits_for_space(),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => false,
        };
        behind || !self.owes.is_empty()
    }

    /// A partition that a start found damaged.
    #[must_use]
    pub fn damaged(
        part: PartitionId,
        why: String,
        source: PartitionSource,
        (settings, shared): (PartitionSettings, Arc<SharedPartition>),
        now: Now,
    ) -> Self {
        let mut place = Self::unloaded(part, source, settings, shared);
        place.quarantine(why, now);
        place
    }

    /// Why the partition is not served, if it is damaged.
    #[must_use]
    pub fn why_damaged(&self) -> Option<&str> {
        match &self.owned {
            LifecycleState::Damaged(why, _) => Some(why),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    /// Which partition this is.
    #[must_use]
    pub fn part(&self) -> PartitionId {
        self.part
    }

    /// Where its files are, unless they are gone.
    #[must_use]
    pub fn dir(&self) -> Option<&Path> {
        match &self.owned {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => Some(&source.dir),
            LifecycleState::Loaded(owner) => Some(owner.dir()),
            LifecycleState::Gone => None,
        }
    }

    /// Whether a turn with these messages is short and waits for no disk, so that any thread may run it.
    #[must_use]
    pub fn is_light(&self, messages: &[PartitionMessage], now: Now) -> bool {
        matches!(&self.owned, LifecycleState::Loaded(owner) if !self.waits_for_space() && owner.is_light(messages, now))
    }

    /// Whether the partition has an owner.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        matches!(self.owned, LifecycleState::Loaded(_))
    }

    /// Whether the partition has not been opened yet.
    #[must_use]
    pub fn is_unloaded(&self) -> bool {
        matches!(self.owned, LifecycleState::Unloaded(_))
    }

    /// Where the files are of a partition that has not been opened yet.
    #[must_use]
    pub fn unopened(&self) -> Option<&PartitionSource> {
        match &self.owned {
            LifecycleState::Unloaded(source) => Some(source),
            LifecycleState::Loaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    /// The row that a damaged partition was opened by.
    #[must_use]
    pub fn damaged_row(&self) -> Option<PartitionRow> {
        match &self.owned {
            LifecycleState::Damaged(_, source) => Some(source.row),
            LifecycleState::Unloaded(_) | LifecycleState::Loaded(_) | LifecycleState::Gone => None,
        }
    }

    /// What the partition's files hold; `found` is what was found while it was not open.
    pub(in crate::runtime) fn files(&self, found: Option<&FilesLookup>) -> FilesLookup {
        match (&self.owned, found) {
            (LifecycleState::Loaded(owner), _) => Ok(Some(BackupFiles::new(&owner.source, owner.log.span()))),
            (LifecycleState::Unloaded(_), Some(found)) => found.clone(),
            (LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source), _) => {
                source.locate(&self.settings.starts)
            }
            (LifecycleState::Gone, _) => Ok(None),
        }
    }

    /// The owner, to look at (tests).
    #[cfg(any(test, simulator))]
    pub(crate) fn owner(&self) -> Option<&PartitionOwner> {
        match &self.owned {
            LifecycleState::Loaded(owner) => Some(owner),
            LifecycleState::Unloaded(_) | LifecycleState::Damaged(..) | LifecycleState::Gone => None,
        }
    }

    /// One turn: whoever asks is answered, also where there is no owner.
    ///
    /// # Errors
    /// `Broken`: the process starts over.
    pub fn turn(&mut self, messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        // Before anything is opened: a topic that is made again under the name may have its own directory there by now.
        if messages.iter().any(|message| matches!(message, PartitionMessage::Drop)) {
            self.drop_files();
        }
        let (messages, noted) = self.configure(messages);
        if noted && messages.is_empty() {
            return Ok(PartitionTurn::default());
        }
        self.open(now)?;
        let (messages, paying) = self.write_pending_markers(messages, now)?;
        let mut turn = self.turn_open(messages, now)?;
        turn.at_once.splice(0..0, paying);
        Ok(turn)
    }

    /// Notes how the log is to be kept where there is no owner to tell, and gives the other messages: a partition is not
    /// opened for that. True if something was noted.
    fn configure(&mut self, messages: Vec<PartitionMessage>) -> (Vec<PartitionMessage>, bool) {
        let source = match &mut self.owned {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => source,
            LifecycleState::Loaded(_) | LifecycleState::Gone => return (messages, false),
        };
        let mut noted = false;
        let mut others = Vec::with_capacity(messages.len());
        for message in messages {
            if let PartitionMessage::Configure(keeping) = &message {
                source.configure(*keeping);
                noted = true;
            } else {
                others.push(message);
            }
        }
        (others, noted)
    }

    /// Writes what a start had no room for. Until that is done whoever wants to write is told to ask again; gives the
    /// other messages, and what is to be posted.
    fn write_pending_markers(
        &mut self,
        messages: Vec<PartitionMessage>,
        now: Now,
    ) -> Result<(Vec<PartitionMessage>, Vec<Outgoing>), StoreError> {
        if self.owes.is_empty() {
            return Ok((messages, Vec::new()));
        }
        let mut outbox = Vec::new();
        match &mut self.owned {
            LifecycleState::Loaded(owner) => {
                let turn = owner.turn_to_disk(vec![PartitionMessage::WriteMarkers(self.owes.clone())], now)?;
                match turn.damaged {
                    Some(why) => self.quarantine(why, now),
                    None if marker_write(&turn.at_once) == MarkerWrite::Written => {
                        owner.publish();
                        self.owes.clear();
                        tracing::info!(part = self.part.0, "the markers that a start had no room for are written");
                    }
                    None => {}
                }
                outbox = turn.at_once;
            }
            LifecycleState::Unloaded(_) => {}
            LifecycleState::Damaged(..) | LifecycleState::Gone => self.owes.clear(),
        }
        if self.owes.is_empty() {
            return Ok((messages, outbox));
        }
        // The coordinator keeps its own account of what it asked for; what was tried here of its own accord is not its concern.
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

    /// Batches that are refused without having been judged: later ones of their producers must not get in before them.
    fn record_missed(&mut self, refused: &[PartitionMessage], now: Now) {
        let missed = match &mut self.owned {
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
        if let LifecycleState::Unloaded(_) = self.owned {
            self.record_missed(&messages, now);
        }
        let part = self.part;
        let answer: fn(PartitionId, PartitionMessage) -> Option<Outgoing> = match &mut self.owned {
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
        let at_once = messages.into_iter().filter_map(|message| answer(part, message)).collect();
        Ok(PartitionTurn { at_once, ..PartitionTurn::default() })
    }

    fn open(&mut self, now: Now) -> Result<(), StoreError> {
        let LifecycleState::Unloaded(source) = &self.owned else { return Ok(()) };
        let (source, shared) = ((**source).clone(), Arc::clone(&self.shared));
        match PartitionOwner::load(self.part, source, self.settings.clone(), shared, now) {
            Ok(mut owner) => {
                owner.engine.pending_retries().merge(std::mem::take(&mut self.missed));
                self.abort_orphans(&owner.open_transactions());
                if self.owes.is_empty() {
                    owner.publish();
                }
                self.owned = LifecycleState::Loaded(Box::new(owner));
            }
            Err(StoreError::Damaged(why)) => self.quarantine(why, now),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_))) => {
                self.settings.events.warnings().storage_error("partition not opened", self.part, &error, now);
            }
            Err(error @ StoreError::Broken(_)) => return Err(error),
        }
        Ok(())
    }

    /// The partition's files are not what they should be. It takes nothing any more, and is read up to the damage only;
    /// everything else runs. The files stay as they are: another start after they were put right serves them again.
    fn quarantine(&mut self, why: String, now: Now) {
        self.owes.clear();
        let (source, synced) = match std::mem::replace(&mut self.owned, LifecycleState::Gone) {
            LifecycleState::Unloaded(source) | LifecycleState::Damaged(_, source) => (source, None),
            LifecycleState::Loaded(owner) => {
                // A sync that came back a moment ago may have shown more than its lane says yet.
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
        self.owned = LifecycleState::Damaged(format!("{why}; {readable}"), source);
    }

    /// Drops a deleted topic's files, and only that topic's: its name may be another's by now. Readers that still hold them finish with what they have.
    fn drop_files(&mut self) {
        let source = match std::mem::replace(&mut self.owned, LifecycleState::Gone) {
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

/// What became of markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerWrite {
    /// They are on disk.
    Written,
    /// There was no room for them.
    DiskFull,
}

/// What a turn that wrote markers says of them.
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

/// What is said for a partition whose topic was deleted: it counts as sealed and owes no marker.
pub(crate) fn reply_gone(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    reply_without_owner(part, message, Refusal::UnknownTopicOrPartition, SealState::Gone, MarkerStatus::Gone)
}

/// There was no room to open the partition. Nothing of a transaction that is open now can be in it, for it would be
/// open; a marker is asked for again.
pub(super) fn reply_unopened(part: PartitionId, message: PartitionMessage) -> Option<Outgoing> {
    let refusal = Refusal::KafkaStorageError;
    reply_without_owner(part, message, refusal, SealState::Durable(0), MarkerStatus::Failed(refusal))
}

/// A damaged partition takes nothing. It counts as sealed, with everything it may hold below: nobody reads it.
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
        PartitionMessage::WriteMarkers(orders) => {
            let debts = orders.into_iter().map(|(debt, _)| debt).collect();
            Some(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, debts, result)))
        }
        PartitionMessage::Grant(_)
        | PartitionMessage::Unseal { .. }
        | PartitionMessage::Missed(_)
        | PartitionMessage::Configure(_)
        | PartitionMessage::ApplyRetention
        | PartitionMessage::Unlink
        | PartitionMessage::Load
        | PartitionMessage::Drop
        | PartitionMessage::Close => None,
    }
}
