//! A turn of a partition's owner.

use bytes::Bytes;

use super::room::CaughtUp;
use super::traffic::Counted;
use super::{DeferredSend, PartitionOwner, PartitionTurn, PendingFlush, Until};
use crate::engine::batch::check::TimestampType;
use crate::engine::batch::{AssignedBatch, Header, Pieces, marker};
use crate::engine::partition::{
    Aborted, AdminMarker, Admission, AppendedMarker, MarkerRequest, MarkerStep, NotAdmitted,
};
use crate::engine::{Now, Offset, Refusal, ReplyTo};
use crate::known_bugs::{Bug, is_in};
use crate::runtime::events::Event;
use crate::runtime::messages::{
    Append, CoordinatorMessage, MarkerStatus, Outgoing, PartitionMessage, Produced, Reply, SealState, Sealed,
};
use crate::runtime::tracks::Moment;
use crate::store::StoreError;
use crate::store::journal::SMALL_BYTES;
use crate::store::log::Appended;

/// How a transaction stands in a partition whose files are not what they should be: nobody reads it.
pub(super) const SEALED_DAMAGED: SealState = SealState::Durable(Offset::MAX);

/// What a turn gathers before its one write.
#[derive(Default)]
pub(super) struct TurnBuffer {
    pub(super) batches: Vec<AssignedBatch>,
    aborted: Vec<Aborted>,
    pub(super) held: Vec<DeferredSend>,
    at_once: Vec<Outgoing>,
    /// Who must hear of it if the write fails.
    pub(super) refusable: Vec<Outgoing>,
    /// Debts whose markers are among the bytes, or are there already.
    marked: Vec<u64>,
    /// Permissions closed, each with an offset that all of its transaction lies below.
    seals: Vec<(Sealed, Offset)>,
    /// The offset after the last marker among the bytes.
    marker_end: Option<Offset>,
    /// What the bytes are, for the metrics.
    counted: Vec<Counted>,
    /// Batches of producers among the bytes, with their offsets.
    sequenced: Vec<Header>,
}

impl PartitionOwner {
    /// One turn.
    ///
    /// # Errors
    /// `Broken`: it is not known what is on disk; the process starts over. Anything less is handled here: what could
    /// not be written is refused, and the partition is read again from its files; if there is no room even for that, with
    /// a later turn.
    pub fn turn(&mut self, mut messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        let mut turn = PartitionTurn::default();
        if self.catch_up(&mut messages, &mut turn)? == CaughtUp::No {
            return Ok(turn);
        }
        self.log.keep_snapshots(self.settings.backups.keeps_snapshots());
        // Messages that write nothing may be worked off by a thread that must not wait for the disk.
        let writes = |message: &PartitionMessage| {
            matches!(
                message,
                PartitionMessage::Append(_) | PartitionMessage::WriteMarkers(_) | PartitionMessage::AdminMarker { .. }
            )
        };
        if messages.iter().any(writes) {
            self.checkpoint_if_due(&mut turn)?;
        }
        self.expire_producers(now);
        self.last_turn = now;
        let mut gathered = TurnBuffer::default();
        for message in messages {
            self.handle(message, now, &mut gathered, &mut turn)?;
        }
        if gathered.batches.is_empty() {
            self.finish(gathered, &mut turn);
            return Ok(turn);
        }
        match self.write(&gathered, now) {
            Ok(appended) => self.after_write(gathered, appended, &mut turn),
            Err(error @ StoreError::Broken(_)) => return Err(error),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_) | StoreError::Damaged(_))) => {
                self.after_failed_write(gathered, &error, &mut turn)?
            }
        }
        Ok(turn)
    }

    /// Whether a turn with these messages does no more than one small write to the page cache.
    pub(super) fn is_light(&self, messages: &[PartitionMessage], now: Now) -> bool {
        let Some(bytes) = messages.iter().map(PartitionMessage::light_bytes).sum::<Option<usize>>() else {
            return false;
        };
        let last = messages.iter().rev().find_map(|message| {
            if let PartitionMessage::Append(append) = message { Some(&append.header) } else { None }
        });
        bytes == 0
            || bytes <= SMALL_BYTES
                && !self.is_checkpoint_due()
                && self.log.can_append_inline(last, bytes as u64, now.wall_ms)
    }

    /// Appends what was gathered. A marker that finds no room gets what was set aside: its decision stands already.
    fn write(&mut self, gathered: &TurnBuffer, now: Now) -> Result<Appended, StoreError> {
        match self.log.append(&gathered.batches, now.wall_ms) {
            Err(StoreError::Full(_)) if !gathered.marked.is_empty() && self.settings.space.spend_reserve()? => {
                self.log.append(&gathered.batches, now.wall_ms)
            }
            result => result,
        }
    }

    fn handle(
        &mut self,
        message: PartitionMessage,
        now: Now,
        gathered: &mut TurnBuffer,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        match message {
            PartitionMessage::Append(append) => self.admit(*append, now, gathered),
            PartitionMessage::Missed(header) => self.engine.pending_retries().record(&header, now),
            PartitionMessage::Grant(grant) => {
                self.grants.retain(|have| have.producer.id != grant.producer.id);
                self.grants.push(grant.clone());
                let (producer_id, number) = (grant.producer.id, grant.txn_no);
                self.engine.grant(grant);
                // A grant that had to wait for the disk may come behind the seal: it opens nothing any more.
                if self.sealed.contains(&(producer_id, number)) {
                    self.engine.seal(producer_id, number);
                }
            }
            PartitionMessage::Seal { id, producer_id, number, round } => {
                let end = if is_in(Bug::SealClosesNothing) {
                    self.engine.log_end()
                } else {
                    self.sealed.insert((producer_id, number));
                    self.engine.seal(producer_id, number)
                };
                let asked = Sealed { id, number, round, part: self.part, state: SealState::Requested };
                // The transaction need not wait for what other producers have appended behind it.
                let synced = self.shared.synced_end();
                let end = if self.engine.is_transaction_below(producer_id, synced) { synced } else { end };
                gathered.seals.push((asked, end));
            }
            PartitionMessage::Unseal { producer_id, number } => {
                self.sealed.remove(&(producer_id, number));
                self.engine.unseal(producer_id, number);
            }
            PartitionMessage::WriteMarkers(orders) => {
                for (debt, order) in orders {
                    self.write_marker(debt, &order, now, gathered);
                }
            }
            PartitionMessage::AdminMarker { mark, to } => self.write_admin_marker(&mark, to, now, gathered),
            PartitionMessage::Describe(to) => {
                let outgoing = Outgoing::Reply(to, Reply::Producers(self.engine.describe()));
                gathered.refusable.push(Outgoing::Reply(to, Reply::Refused(Refusal::KafkaStorageError)));
                gathered.held.push(DeferredSend::until_synced(outgoing));
            }
            PartitionMessage::Configure(keeping) => self.configure(keeping),
            PartitionMessage::ApplyRetention => self.retain(now, gathered)?,
            PartitionMessage::DeleteRecords { offset, to } => self.delete_records(offset, to, gathered, turn)?,
            PartitionMessage::Trim(trim) => self.trim(*trim, turn)?,
            PartitionMessage::LogStartStored { log_start, to } => self.log_start_stored(log_start, to, turn),
            PartitionMessage::LogStartRefused { to } => self.log_start_refused(to, turn),
            PartitionMessage::Unlink => self.unlink(turn),
            PartitionMessage::Load => {}
            PartitionMessage::Close => self.close(gathered, turn)?,
            PartitionMessage::Drop => {}
        }
        Ok(())
    }

    fn admit(&mut self, append: Append, now: Now, gathered: &mut TurnBuffer) {
        let room = self.engine.check_limit(&append.header, self.settings.max_producer_ids);
        if room.is_err() {
            self.settings.events.warnings().producer_limit_reached(self.part, append.header.producer_id, now);
        }
        let admitted = room.and_then(|()| {
            if self.settings.checks_ownership {
                self.engine.check_ownership(&append.header, append.id.as_ref())?;
            }
            self.engine.admit(&append.header, append.id.as_ref(), now)
        });
        let (answer, until) = match admitted {
            Ok(Admission::Append { base_offset, .. }) => {
                gathered.batches.push(self.placed(&append, base_offset, now));
                gathered.counted.push(Counted::batch(&append.header, append.batch.len()));
                gathered.sequenced.extend(append.header.producer().map(|_| Header { base_offset, ..append.header }));
                let append_time_ms =
                    if append.timestamp_type == TimestampType::LogAppendTime { now.wall_ms } else { -1 };
                let log_start = self.engine.log_start();
                let produced = Reply::Produced(Produced { base_offset, append_time_ms, log_start });
                (
                    produced,
                    if append.durable || append.header.is_transactional() { Until::Synced } else { Until::Written },
                )
            }
            Ok(Admission::Duplicate { base_offset, .. }) => {
                self.settings.events.metrics().duplicate_batch();
                let log_start = self.engine.log_start();
                (Reply::Produced(Produced { base_offset, append_time_ms: -1, log_start }), Until::Synced)
            }
            Err(NotAdmitted::Refused(refusal)) => {
                self.settings.events.count_refused_batch(refusal);
                (Reply::RefusedAt(refusal, self.engine.log_start()), Until::Synced)
            }
            Err(NotAdmitted::Unverified) => (Reply::Unverified, Until::Nothing),
            Err(NotAdmitted::Deciding) => (Reply::Refused(Refusal::ConcurrentTransactions), Until::Nothing),
        };
        let Some(to) = append.to else { return };
        // What the coordinator is asked about holds whether or not the turn's bytes reach the file; all else may rest on
        // them, a sequence that is refused as well.
        let unwritten = match admitted {
            Err(NotAdmitted::Unverified) => Reply::Unverified,
            Err(NotAdmitted::Deciding) => Reply::Refused(Refusal::ConcurrentTransactions),
            Ok(_) | Err(NotAdmitted::Refused(_)) => Reply::Refused(Refusal::KafkaStorageError),
        };
        gathered.refusable.push(Outgoing::Reply(to, unwritten));
        let outgoing = Outgoing::Reply(to, answer);
        gathered.held.push(DeferredSend { outgoing, until });
    }

    /// The batch as it is stored: with its place, and the broker's time where the topic asks for it.
    fn placed(&self, append: &Append, base_offset: i64, now: Now) -> AssignedBatch {
        let placed = AssignedBatch::new(&append.batch, base_offset, self.settings.incarnation);
        if append.timestamp_type == TimestampType::LogAppendTime { placed.stamped(now.wall_ms) } else { placed }
    }

    fn write_marker(&mut self, debt: u64, order: &MarkerRequest, now: Now, gathered: &mut TurnBuffer) {
        gathered.marked.push(debt);
        self.settings.events.note(&Moment::MarkerRequested { debt, part: self.part });
        self.grants.retain(|grant| Some(grant.txn_no) != order.txn_no);
        self.sealed.retain(|(_, number)| Some(*number) != order.txn_no);
        let written = match self.engine.apply_marker(order, now) {
            MarkerStep::Write(written) => written,
            MarkerStep::AlreadyDone | MarkerStep::Fenced => return,
        };
        let marker = marker::Marker {
            producer: order.producer,
            outcome: order.outcome,
            coordinator_epoch: self.settings.incarnation,
        };
        self.buffer_marker(&marker, &written, now, gathered);
    }

    /// A marker without a decision: no restart would write it again, so it is shown and answered when it is on disk.
    fn write_admin_marker(&mut self, mark: &AdminMarker, to: ReplyTo, now: Now, gathered: &mut TurnBuffer) {
        let answer = match self.engine.apply_admin_marker(mark, now) {
            Ok(written) => {
                let AdminMarker { producer, outcome, coordinator_epoch, .. } = *mark;
                let marker = marker::Marker { producer, outcome, coordinator_epoch };
                self.buffer_marker(&marker, &written, now, gathered);
                if written.closes.is_some() {
                    self.settings.events.emit(&Event::EndedByAdminMarker { producer, part: self.part });
                }
                Reply::Done
            }
            Err(refusal) => {
                if refusal == Refusal::TransactionCoordinatorFenced {
                    let AdminMarker { producer, coordinator_epoch, .. } = *mark;
                    let part = self.part;
                    self.settings.events.emit(&Event::StaleCoordinator { producer, part, coordinator_epoch });
                }
                Reply::Refused(refusal)
            }
        };
        gathered.refusable.push(Outgoing::Reply(to, Reply::Refused(Refusal::KafkaStorageError)));
        gathered.held.push(DeferredSend::until_synced(Outgoing::Reply(to, answer)));
    }

    fn buffer_marker(&self, marker: &marker::Marker, written: &AppendedMarker, now: Now, gathered: &mut TurnBuffer) {
        let stamped = self.source.timestamp_type == TimestampType::LogAppendTime;
        let bytes = marker::write(marker, written.offset, self.settings.incarnation, now.wall_ms, stamped);
        let bytes = Bytes::copy_from_slice(&bytes);
        gathered.batches.push(AssignedBatch::new(&bytes, written.offset, self.settings.incarnation));
        gathered.counted.push(Counted::marker(marker.producer, marker.outcome));
        gathered.aborted.extend(written.aborted);
        gathered.marker_end = Some(self.engine.log_end());
    }

    /// The bytes are in the file: what becomes of the turn.
    fn after_write(&mut self, mut gathered: TurnBuffer, appended: Appended, turn: &mut PartitionTurn) {
        for aborted in std::mem::take(&mut gathered.aborted) {
            self.log.record_aborted(aborted);
        }
        self.tally.count(&gathered.counted);
        self.settings.events.history().inspect(|history| history.wrote(self.part, &gathered.sequenced));
        self.shared.set_producers(self.engine.producer_count());
        for debt in &gathered.marked {
            self.settings.events.note(&Moment::MarkerAppended { debt: *debt, part: self.part });
        }
        self.marker_end = gathered.marker_end.unwrap_or(self.marker_end);
        let then = self.view();
        if !self.settings.is_strict() {
            turn.at_once.extend(self.shared.synced(then));
        } else if let Some(job) = self.log.take_unsynced() {
            let is_small = appended.bytes <= SMALL_BYTES as u64 && !job.has_new_segment();
            let batches =
                is_small.then(|| gathered.batches.iter().flat_map(Pieces::pieces).collect::<Vec<_>>().concat());
            let is_transactional =
                gathered.marker_end.is_some() || gathered.sequenced.iter().any(Header::is_transactional);
            turn.sync = Some(PendingFlush { part: self.part, job, batches, is_transactional, view: then });
        }
        self.finish(gathered, turn);
    }

    /// Says what storage refuses, not more often than one can read.
    pub(super) fn warn(&self, what: &'static str, error: &StoreError) {
        self.settings.events.warnings().storage_error(what, self.part, error, self.last_turn);
    }

    /// Nothing was written: every writer of the turn is refused, and the partition is read again from its files, for
    /// what it took into memory is not there. Should that show damage, nobody is left without an answer.
    fn after_failed_write(
        &mut self,
        mut gathered: TurnBuffer,
        error: &StoreError,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        self.warn("append refused", error);
        turn.at_once.append(&mut gathered.refusable);
        let reloaded = self.reload();
        for header in &gathered.sequenced {
            self.engine.pending_retries().record(header, self.last_turn);
        }
        let result = match reloaded {
            Ok(()) | Err(StoreError::Full(_) | StoreError::Busy(_)) => MarkerStatus::Failed(Refusal::KafkaStorageError),
            Err(StoreError::Damaged(why)) => {
                turn.damaged = Some(why);
                MarkerStatus::Parked
            }
            Err(error @ StoreError::Broken(_)) => return Err(error),
        };
        if !gathered.marked.is_empty() {
            turn.at_once.push(Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(
                self.part,
                gathered.marked,
                result,
            )));
        }
        if turn.damaged.is_some() {
            let seals = gathered.seals.into_iter();
            turn.at_once.extend(seals.map(|(seal, _)| seal_report(seal, SEALED_DAMAGED)));
            return Ok(());
        }
        if self.waits_for_space() {
            self.warn("the partition takes nothing until its files can be read again", error);
        }
        // What a seal closed over is not there: the log ends where it did before.
        let end = self.log.next_offset();
        gathered.seals.iter_mut().for_each(|seal| seal.1 = seal.1.min(end));
        self.report_seals(gathered.seals, turn);
        Ok(())
    }

    /// A transaction that is not on disk yet is reported twice, because an abort need not wait for the disk.
    pub(super) fn report_seals(&self, seals: Vec<(Sealed, Offset)>, turn: &mut PartitionTurn) {
        for (seal, end) in seals {
            if end > self.shared.synced_end() {
                turn.at_once.push(seal_report(seal.clone(), SealState::Closed(end)));
            }
            let durable = seal_report(seal, SealState::Durable(end));
            turn.at_once.extend(self.shared.flush_queue.wait(u64::try_from(end).unwrap_or(0), durable));
        }
    }

    fn finish(&mut self, gathered: TurnBuffer, turn: &mut PartitionTurn) {
        turn.at_once.extend(gathered.at_once);
        self.report_seals(gathered.seals, turn);
        for held in gathered.held {
            self.defer(held, turn);
        }
        if !gathered.marked.is_empty() {
            let synced = CoordinatorMessage::MarkersWritten(self.part, gathered.marked, MarkerStatus::Synced);
            self.defer(DeferredSend::until_synced(Outgoing::Coordinator(synced)), turn);
        }
    }

    /// A clean stop's recovery point, over what is on disk: while bytes are on their way there, it is asked for again
    /// when they have arrived.
    fn close(&mut self, gathered: &mut TurnBuffer, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        if gathered.batches.is_empty() && self.shared.synced_end() >= self.engine.log_end() {
            // After a clean stop the indexes alone say which timestamp is the largest.
            self.log.seal();
            return self.checkpoint(&self.engine.snapshot(), self.engine.log_end(), turn);
        }
        gathered.held.push(DeferredSend::until_synced(Outgoing::Partition(self.part, PartitionMessage::Close)));
        Ok(())
    }
}

/// How one transaction stands in one partition, to the coordinator.
pub(super) fn seal_report(seal: Sealed, state: SealState) -> Outgoing {
    Outgoing::Coordinator(CoordinatorMessage::Sealed(Sealed { state, ..seal }))
}
