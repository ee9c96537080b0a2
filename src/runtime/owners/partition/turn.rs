//! A turn of a partition's owner: handle all messages, write once, and queue the replies after the flush.
//!
//! A transaction reaches a partition in four messages:
//!
//! 1. `WriteGrant` allows its producer to write here.
//! 2. `AppendRequest` carries a batch, which `admit` accepts only under an open grant. Without a grant the reply is
//!    `Unverified`, and the broker asks the coordinator, which repeats the grant or chooses the error.
//! 3. `Seal` closes the grant. `report_seal` notifies the coordinator when the transaction's batches are on disk. If they
//!    are there already, the coordinator usually calls `try_seal` instead, which needs no turn.
//! 4. After the decision, `write_marker` appends the marker. `finish` notifies the coordinator when it is on disk.

mod failed_write;

use super::MemoryState;
use smallvec::SmallVec;

use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::{BatchHeader, BatchWithOffsets, marker};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::{
    AbortedTxn, AdminMarker, AdmittedBatch, AppendedMarker, BatchRefusal, MarkerRequest, MarkerStep, WriteGrant,
};
use oncelog_engine::{Now, Offset, Refusal, ReplyTo};
use oncelog_store::StoreError;
use oncelog_store::log::AppendResult;

use super::producer_count::expiry_interval_ms;
use super::published::{OldestOpenTxn, PartitionView};
use super::traffic::Counted;
use super::{PartitionOwner, PartitionTurn, PendingFlush};
use crate::events::Event;
use crate::messages::{
    AppendRequest, CoordinatorMessage, DecisionIds, DuplicateBatch, MarkerStatus, Outgoing, PartitionMessage,
    ProducedBatch, Reply, SealReport, SealState, SealedPartition,
};
use crate::owners::group_commit::publish_flushed;
use crate::owners::partition::LIGHT_BYTES;
use failed_write::CaughtUp;

/// The seal that a damaged partition reports. Its log end is unknown, so the seal covers every offset.
pub(super) const SEALED_DAMAGED: SealState = SealState::Durable(Offset::MAX);

/// Most turns have so few items that they need no allocation.
type Few<T> = SmallVec<[T; 4]>;

/// Everything that a turn collects before its one write.
#[derive(Default)]
pub(super) struct TurnBuffer {
    pub(super) batches: Vec<BatchWithOffsets>,
    aborted: Vec<AbortedTxn>,
    pub(super) deferred: Few<DeferredSend>,
    /// The replies to send if the write fails.
    pub(super) on_failure: Few<(ReplyTo, Reply)>,
    /// The decisions whose markers are in `batches`, or already in the log.
    decision_ids: DecisionIds,
    seals: Few<BufferedSeal>,
    /// The offset after the last marker in `batches`.
    marker_end: Option<Offset>,
    /// The offset after the last batch whose reply does not wait for the flush.
    acknowledged_end: Offset,
    counted: Few<Counted>,
    /// The headers of the idempotent and transactional batches, with their assigned offsets.
    sequenced: Few<BatchHeader>,
}

/// A sealed grant that is reported after the turn's write.
struct BufferedSeal {
    seal: SealedPartition,
    producer_id: i64,
    /// An offset above all batches of its transaction.
    end: Offset,
}

/// An outgoing message and the condition for sending it.
pub(super) struct DeferredSend {
    outgoing: Outgoing,
    until: Until,
}

enum Until {
    /// The turn's data is in the file, and all earlier markers are on disk. Recovery may truncate the log at an
    /// unflushed marker.
    Written,
    /// The turn's data is on disk.
    Synced,
    /// The message does not depend on the turn's data.
    Nothing,
}

/// Whether clients can see what a turn publishes. A cluster's startup confirms once, before it serves any.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerPhase {
    Startup,
    Serving,
}

impl DeferredSend {
    pub(super) fn until_synced(outgoing: Outgoing) -> Self {
        Self { outgoing, until: Until::Synced }
    }
}

/// The turn and its messages.
impl PartitionOwner {
    /// Runs one turn.
    ///
    /// # Errors
    /// Only `Broken`, which restarts the process. After any other failure the writes are refused and the partition is
    /// reloaded from its files, in a later turn if the disk is too full for that.
    pub fn turn(&mut self, mut messages: Vec<PartitionMessage>, now: Now) -> Result<PartitionTurn, StoreError> {
        let mut turn = PartitionTurn::default();
        if self.catch_up(&mut messages, &mut turn)? == CaughtUp::No {
            return Ok(turn);
        }
        let messages = self.postpone_if_behind(messages);
        self.log.keep_snapshots(self.settings.backups.keeps_snapshots());
        // A turn that writes nothing may run on a thread that must not wait for the disk.
        let writes = |message: &PartitionMessage| {
            matches!(
                message,
                PartitionMessage::Append(_) | PartitionMessage::WriteMarkers(_) | PartitionMessage::AdminMarker { .. }
            )
        };
        let mut buffer = TurnBuffer::default();
        let is_wake = |message: &PartitionMessage| matches!(message, PartitionMessage::Load);
        if messages.iter().any(writes) || messages.iter().any(is_wake) && self.is_far_behind() {
            buffer.batches = Vec::with_capacity(messages.len().max(4));
            self.check_ends()?;
            self.write_point_if_due(&mut turn)?;
        }
        self.expire_producers(now);
        self.last_turn = now;
        for message in messages {
            self.handle(message, now, &mut buffer, &mut turn)?;
            self.producers.set(self.engine.producer_count());
        }
        if buffer.batches.is_empty() {
            self.finish(&mut buffer, &mut turn);
            return Ok(turn);
        }
        match self.write(&buffer, now) {
            Ok(appended) => self.after_write(&mut buffer, appended, &mut turn),
            Err(error) if error.is_fatal() => return Err(error),
            Err(error) => self.after_failed_write(&mut buffer, &error, &mut turn)?,
        }
        Ok(turn)
    }

    /// Runs a turn and flushes it at once. Recovery uses this before the partition is served.
    pub(crate) fn turn_to_disk(
        &mut self,
        messages: Vec<PartitionMessage>,
        phase: BrokerPhase,
        now: Now,
    ) -> Result<PartitionTurn, StoreError> {
        let mut turn = self.turn(messages, now)?;
        // Even with relaxed durability, a marker must be on disk before its pending row is deleted.
        self.sync_written()?;
        // The journal does not know a log that has not been served yet, so recovery will not truncate these markers.
        if let Some(flush) = turn.sync.take() {
            flush.job.run()?;
            if phase == BrokerPhase::Serving {
                self.settings.commits.confirm_sent()?;
            }
            publish_flushed(&self.shared, flush.view, &mut turn.at_once);
        }
        Ok(turn)
    }

    /// A recovery point must never vouch for a state that the log does not have.
    pub(super) fn check_ends(&self) -> Result<(), StoreError> {
        if self.memory == MemoryState::InSync && self.engine.log_end() != self.log.next_offset() {
            let part = self.part.0;
            let memory = self.engine.log_end();
            let log = self.log.next_offset();
            return Err(StoreError::broken_invariant(&format!(
                "partition {part} ends at {memory} in memory, and at {log} in its log"
            )));
        }
        Ok(())
    }

    /// Whether a turn with these messages does no more than one small write to the page cache.
    pub(super) fn is_light(&self, messages: &[PartitionMessage], now: Now) -> bool {
        // A round keeps its time for all its turns, and must not take the log's time back after a turn of the pool.
        if self.postponed.is_some() || now < self.last_turn {
            return false;
        }
        let Some(bytes) = messages.iter().map(PartitionMessage::light_bytes).sum::<Option<usize>>() else {
            return false;
        };
        bytes == 0
            || bytes <= LIGHT_BYTES
                && !self.is_point_due()
                && self.log.can_append_inline(last_header(messages), bytes as u64, now.wall_ms)
    }

    /// Whether a turn with these messages would start a new segment.
    pub(crate) fn would_roll(&self, messages: &[PartitionMessage], now: Now) -> bool {
        let bytes: usize = messages.iter().filter_map(PartitionMessage::light_bytes).sum();
        bytes > 0 && self.log.would_roll(last_header(messages), bytes as u64, now.wall_ms)
    }

    fn handle(
        &mut self,
        message: PartitionMessage,
        now: Now,
        buffer: &mut TurnBuffer,
        turn: &mut PartitionTurn,
    ) -> Result<(), StoreError> {
        match message {
            PartitionMessage::Append(append) => self.admit(*append, now, buffer),
            PartitionMessage::Missed(header, cause) => self.engine.pending_retries().record(&header, cause, now),
            PartitionMessage::Grant(grant) => self.grant(grant),
            PartitionMessage::Seal { id, producer_id, number, attempt } => {
                let end = self.flushed_end_of(producer_id).unwrap_or(self.engine.log_end());
                self.seal(producer_id, number);
                let records = self.engine.open_records(producer_id, end);
                let seal =
                    SealedPartition { id, number, attempt, part: self.part, state: SealState::Requested, records };
                buffer.seals.push(BufferedSeal { seal, producer_id, end });
            }
            PartitionMessage::Unseal { producer_id, number } => self.unseal(producer_id, number),
            PartitionMessage::WriteMarkers(requests) => {
                for (decision_id, request) in requests {
                    self.write_marker(decision_id, &request, now, buffer);
                }
            }
            PartitionMessage::AdminMarker { mark, to } => self.write_admin_marker(&mark, to, now, buffer),
            PartitionMessage::Describe(to) => {
                let outgoing = Outgoing::Reply(to, Reply::Producers(self.engine.describe()));
                buffer.on_failure.push((to, Reply::Refused(Refusal::KafkaStorageError)));
                buffer.deferred.push(DeferredSend::until_synced(outgoing));
            }
            PartitionMessage::Configure(config) => self.configure(config),
            PartitionMessage::ApplyRetention => self.retain(now, buffer)?,
            PartitionMessage::Idle if buffer.batches.is_empty() => self.write_idle_point(turn)?,
            PartitionMessage::CloseFile if buffer.batches.is_empty() => self.close_file()?,
            PartitionMessage::DeleteRecords { offset, to } => self.delete_records(offset, to, buffer, turn)?,
            PartitionMessage::Trim(trim) => self.trim(*trim, turn)?,
            PartitionMessage::LogStartStored { log_start, point, to } => {
                self.log_start_stored(log_start, point, to, turn)
            }
            PartitionMessage::LogStartRefused { to } => self.log_start_refused(to, turn),
            PartitionMessage::Unlink => self.unlink(turn),
            PartitionMessage::Compact(request) => self.compact(*request, now, buffer)?,
            PartitionMessage::Close => self.close(buffer, turn)?,
            PartitionMessage::Idle | PartitionMessage::CloseFile | PartitionMessage::Load | PartitionMessage::Drop => {}
        }
        Ok(())
    }

    /// Seals a grant between two turns if the transaction's records are on disk.
    pub(super) fn try_seal(&mut self, producer_id: i64, number: u64) -> Option<SealReport> {
        let end = self.flushed_end_of(producer_id).filter(|_| self.postponed.is_none())?;
        self.seal(producer_id, number);
        Some(SealReport { state: SealState::Durable(end), records: self.engine.open_records(producer_id, end) })
    }

    /// Returns the flushed end of the log if the producer's open transaction is below it. The transaction need not wait
    /// for what other producers have appended after it.
    fn flushed_end_of(&self, producer_id: i64) -> Option<Offset> {
        let synced = self.shared.synced_end();
        self.engine.is_transaction_below(producer_id, synced).then_some(synced)
    }

    fn grant(&mut self, grant: WriteGrant) {
        let producer_id = grant.producer.id;
        let number = grant.txn_no;
        self.engine.grant(grant);
        if !self.early_seals.is_empty() && self.early_seals.contains(&(producer_id, number)) {
            self.engine.seal(producer_id, number);
        }
    }

    fn seal(&mut self, producer_id: i64, number: u64) {
        if !is_in(Bug::SealClosesNothing) && !self.engine.seal(producer_id, number) {
            self.early_seals.insert((producer_id, number));
        }
    }

    fn unseal(&mut self, producer_id: i64, number: u64) {
        self.early_seals.remove(&(producer_id, number));
        self.engine.unseal(producer_id, number);
    }

    fn admit(&mut self, append: AppendRequest, now: Now, buffer: &mut TurnBuffer) {
        let within_limit = self.engine.check_limit(&append.header, self.max_producers());
        if within_limit.is_err() {
            self.settings.events.warnings().producer_limit_reached(self.part, append.header.producer_id, now);
        }
        let admitted = within_limit.and_then(|()| {
            // With ACLs, a writer must not use the producer id of another user's transactional id.
            if self.settings.config.acl.enabled {
                self.engine.check_ownership(&append.header)?;
            }
            if let Some(origin) = append.origin {
                self.engine.check_origin(&append.header, origin, now)?;
            }
            self.engine.admit(&append.header, append.id.as_ref(), append.protocol, now)
        });
        if let (Ok(_), Some(origin)) = (&admitted, append.origin) {
            self.engine.record_origin(&append.header, origin);
        }
        let (reply, until) = match admitted {
            Ok(AdmittedBatch::Append { base_offset, .. }) => {
                buffer.batches.push(self.assigned(&append, base_offset, now));
                buffer.counted.push(Counted::batch(&append.header, append.batch.len()));
                if append.header.producer().is_some() {
                    buffer.sequenced.push(BatchHeader { base_offset, ..append.header });
                }
                let append_time_ms =
                    if append.timestamp_type == TimestampType::LogAppendTime { now.wall_ms } else { -1 };
                let log_start = self.engine.log_start();
                let produced = Reply::Produced(ProducedBatch { base_offset, append_time_ms, log_start });
                // What is only written to a cluster's cache does not even survive a kill.
                let is_durable =
                    append.durable || append.header.is_transactional() || self.settings.config.cluster.is_enabled;
                if !is_durable {
                    buffer.acknowledged_end = self.engine.log_end();
                }
                (produced, if is_durable { Until::Synced } else { Until::Written })
            }
            Ok(AdmittedBatch::Duplicate { base_offset, .. }) => {
                let produced = ProducedBatch { base_offset, append_time_ms: -1, log_start: self.engine.log_start() };
                let txn_no = self.engine.granted_txn(append.header.producer_id);
                (Reply::Duplicate(Box::new(DuplicateBatch { produced, txn_no })), Until::Synced)
            }
            Err(BatchRefusal::Refused(refusal)) => {
                self.settings.events.count_refused_batch(refusal);
                let log_start = self.engine.log_start();
                let reply = match append.origin.and_then(|_| self.engine.contradicted_txn(&append.header, refusal)) {
                    Some(txn_no) => Reply::Contradicts { txn_no, log_start },
                    None => Reply::RefusedAt(refusal, log_start),
                };
                (reply, Until::Synced)
            }
            Err(BatchRefusal::Unverified) => (Reply::Unverified, Until::Nothing),
            Err(BatchRefusal::Deciding) => (Reply::Refused(Refusal::ConcurrentTransactions), Until::Nothing),
        };
        let Some(to) = append.to else { return };
        // Replies about the grant hold even if the write fails. Any other reply may depend on this turn's batches,
        // including the refusal of a sequence.
        let unwritten = match admitted {
            Err(BatchRefusal::Unverified) => Reply::Unverified,
            Err(BatchRefusal::Deciding) => Reply::Refused(Refusal::ConcurrentTransactions),
            Ok(_) | Err(BatchRefusal::Refused(_)) => Reply::Refused(Refusal::KafkaStorageError),
        };
        buffer.on_failure.push((to, unwritten));
        let outgoing = Outgoing::Reply(to, reply);
        buffer.deferred.push(DeferredSend { outgoing, until });
    }

    /// Gives the batch its offset and leader epoch, and the broker's time if the topic uses LogAppendTime.
    fn assigned(&self, append: &AppendRequest, base_offset: i64, now: Now) -> BatchWithOffsets {
        let assigned = BatchWithOffsets::new(append.batch.clone(), base_offset, self.shared.leader_epoch);
        if append.timestamp_type == TimestampType::LogAppendTime { assigned.stamped(now.wall_ms) } else { assigned }
    }

    fn write_marker(&mut self, decision_id: u64, request: &MarkerRequest, now: Now, buffer: &mut TurnBuffer) {
        buffer.decision_ids.push(decision_id);
        if self.settings.events.has_tracer() {
            self.settings.events.emit(&Event::MarkerRequested { decision_id, part: self.part });
        }
        if let Some(number) = request.txn_no.filter(|_| !self.early_seals.is_empty()) {
            self.early_seals.remove(&(request.producer.id, number));
        }
        let written = match self.engine.apply_marker(request, now) {
            MarkerStep::Write(written) => written,
            MarkerStep::AlreadyDone | MarkerStep::Fenced => return,
        };
        let marker = marker::TxnMarker {
            producer: request.producer,
            outcome: request.outcome,
            coordinator_epoch: self.settings.incarnation,
        };
        self.buffer_marker(&marker, &written, now, buffer);
    }

    /// Writes a marker for WriteTxnMarkers. Recovery has no decision to repeat it from, so the reply waits for the
    /// disk.
    fn write_admin_marker(&mut self, mark: &AdminMarker, to: ReplyTo, now: Now, buffer: &mut TurnBuffer) {
        let reply = match self.engine.apply_admin_marker(mark, now) {
            Ok(written) => {
                let AdminMarker { producer, outcome, coordinator_epoch, .. } = *mark;
                let marker = marker::TxnMarker { producer, outcome, coordinator_epoch };
                self.buffer_marker(&marker, &written, now, buffer);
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
        buffer.on_failure.push((to, Reply::Refused(Refusal::KafkaStorageError)));
        buffer.deferred.push(DeferredSend::until_synced(Outgoing::Reply(to, reply)));
    }

    fn buffer_marker(&self, marker: &marker::TxnMarker, written: &AppendedMarker, now: Now, buffer: &mut TurnBuffer) {
        let stamped = self.source.timestamp_type == TimestampType::LogAppendTime;
        let bytes = marker::write(marker, written.offset, self.shared.leader_epoch, now.wall_ms, stamped);
        buffer.batches.push(BatchWithOffsets::marker(&bytes));
        buffer.counted.push(Counted::marker(marker.producer, marker.outcome));
        buffer.aborted.extend(written.aborted);
        buffer.marker_end = Some(self.engine.log_end());
    }

    fn max_producers(&self) -> usize {
        self.producers.limit(self.settings.config.producers.max_ids, self.settings.config.memory.state_bytes)
    }

    fn expire_producers(&mut self, now: Now) {
        let at_limit = self.engine.is_at_limit(self.max_producers());
        let usual_ms = self.settings.config.producers.id_check_interval_ms;
        let early_ms = usual_ms - expiry_interval_ms(usual_ms, at_limit);
        if now.mono_ms.saturating_add(early_ms) >= self.next_expiry_mono_ms {
            self.next_expiry_mono_ms = now.mono_ms.saturating_add(usual_ms);
            self.engine.expire(now, self.settings.config.producers.id_expiration_ms);
            self.shared.set_producers(self.engine.producer_count());
        }
    }

    /// Writes the recovery point of a clean shutdown. If data is still unflushed, `Close` is sent again after the
    /// flush.
    fn close(&mut self, buffer: &mut TurnBuffer, turn: &mut PartitionTurn) -> Result<(), StoreError> {
        if buffer.batches.is_empty() && self.shared.synced_end() >= self.engine.log_end() {
            // After a clean shutdown, the largest timestamp is read from the indexes alone.
            self.log.close_time_index();
            return self.write_recovery_point(&self.engine.snapshot(), self.engine.log_end(), turn);
        }
        buffer.deferred.push(DeferredSend::until_synced(Outgoing::Partition(self.part, PartitionMessage::Close)));
        Ok(())
    }
}

/// The write, and the replies and reports that wait for it.
impl PartitionOwner {
    /// Appends the buffered batches. On a full disk markers may use the reserve, because their decision is final.
    fn write(&mut self, buffer: &TurnBuffer, now: Now) -> Result<AppendResult, StoreError> {
        match self.log.append(&buffer.batches, now.wall_ms) {
            Err(StoreError::Full(_)) if !buffer.decision_ids.is_empty() && self.settings.space.spend_reserve()? => {
                self.log.append(&buffer.batches, now.wall_ms)
            }
            result => result,
        }
    }

    /// Records a successful write and prepares its flush.
    fn after_write(&mut self, buffer: &mut TurnBuffer, appended: AppendResult, turn: &mut PartitionTurn) {
        for aborted in std::mem::take(&mut buffer.aborted) {
            self.log.record_aborted(aborted);
        }
        self.traffic.count(&buffer.counted);
        self.shared.count_appended(buffer.counted.iter().map(Counted::batch_bytes).sum());
        self.settings.events.emit(&Event::BatchesAppended { part: self.part, batches: &buffer.sequenced });
        self.shared.set_producers(self.engine.producer_count());
        for decision_id in buffer.decision_ids.iter().filter(|_| self.settings.events.has_tracer()) {
            self.settings.events.emit(&Event::MarkerAppended { decision_id: *decision_id, part: self.part });
        }
        self.marker_end = buffer.marker_end.unwrap_or(self.marker_end);
        self.shared.acknowledge_up_to(buffer.acknowledged_end);
        let view = self.view();
        if !self.settings.is_strict() {
            publish_flushed(&self.shared, view, &mut turn.at_once);
        } else if let Some(job) = self.log.take_unsynced() {
            let is_small = appended.bytes <= self.source.disk.sizes().entry_bytes as u64 && !job.has_new_segment();
            let batches = is_small.then(|| std::mem::take(&mut buffer.batches));
            let is_transactional =
                buffer.marker_end.is_some() || buffer.sequenced.iter().any(BatchHeader::is_transactional);
            let is_point =
                |sent: &Outgoing| matches!(sent, Outgoing::Coordinator(CoordinatorMessage::RecoveryPoint(..)));
            let needs_rows = is_transactional || turn.at_once.iter().any(is_point);
            turn.sync = Some(PendingFlush { part: self.part, job, batches, needs_rows, view });
        }
        self.count_unverified(turn);
        self.finish(buffer, turn);
    }

    fn finish(&mut self, buffer: &mut TurnBuffer, turn: &mut PartitionTurn) {
        if !buffer.seals.is_empty() {
            turn.at_once.reserve_exact(buffer.seals.len());
            buffer.seals.drain(..).for_each(|BufferedSeal { seal, end, .. }| self.report_seal(seal, end, turn));
        }
        for deferred in buffer.deferred.drain(..) {
            self.defer(deferred, turn);
        }
        if !buffer.decision_ids.is_empty() {
            let decision_ids = std::mem::take(&mut buffer.decision_ids);
            let synced = CoordinatorMessage::MarkersWritten(self.part, decision_ids, MarkerStatus::Synced);
            self.defer(DeferredSend::until_synced(Outgoing::Coordinator(synced)), turn);
        }
    }

    /// Reports the seal as `Durable` once its records are on disk. If they are not yet, it first reports `Closed`, which
    /// is enough for an abort.
    fn report_seal(&self, seal: SealedPartition, end: Offset, turn: &mut PartitionTurn) {
        if end <= self.shared.synced_end() {
            return turn.at_once.push(seal_report(seal, SealState::Durable(end)));
        }
        turn.at_once.push(seal_report(seal.clone(), SealState::Closed(end)));
        let durable = seal_report(seal, SealState::Durable(end));
        turn.at_once.extend(self.shared.flush_queue.wait(u64::try_from(end).unwrap_or(0), durable));
    }

    /// Sends a message when the log is on disk as far as the message requires.
    fn defer(&self, deferred: DeferredSend, turn: &mut PartitionTurn) {
        // If memory is ahead of the file, only the file has the true end.
        let end = if self.waits_for_space() { self.log.next_offset() } else { self.engine.log_end() };
        let end = match deferred.until {
            Until::Nothing => 0,
            Until::Written => self.marker_end,
            Until::Synced => end,
        };
        turn.at_once.extend(self.shared.flush_queue.wait(u64::try_from(end).unwrap_or(0), deferred.outgoing));
    }

    /// Returns the view of the log as it is in memory. It may be published once the log is on disk.
    pub(super) fn view(&self) -> PartitionView {
        let log_end = self.engine.log_end();
        let last_stable = self.engine.first_unstable().unwrap_or(log_end).min(log_end);
        let oldest = self.engine.open_transactions().next();
        let oldest =
            oldest.map(|open| OldestOpenTxn { producer: open.producer, started_wall_ms: open.started_wall_ms });
        PartitionView::open(self.engine.log_start(), log_end, last_stable, oldest).visible_in(&self.log.reader())
    }
}

fn last_header(messages: &[PartitionMessage]) -> Option<&BatchHeader> {
    messages
        .iter()
        .rev()
        .find_map(|message| if let PartitionMessage::Append(append) = message { Some(&append.header) } else { None })
}

pub(super) fn seal_report(seal: SealedPartition, state: SealState) -> Outgoing {
    Outgoing::Coordinator(CoordinatorMessage::Sealed(SealedPartition { state, ..seal }))
}
