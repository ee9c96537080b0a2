//! A turn of a partition's owner.

use bytes::Bytes;

use super::room::CaughtUp;
use super::tally::Counted;
use super::{Held, PartitionOwner, Syncing, Turn, Until};
use crate::engine::batch::check::Times;
use crate::engine::batch::{Header, Pieces, Placed, marker};
use crate::engine::partition::{Aborted, AdminMark, Admission, MarkOrder, MarkStep, NotAdmitted, Written};
use crate::engine::{Now, Offset, Refusal, ReplyTo};
use crate::known_bugs::{Bug, is_in};
use crate::runtime::events::Event;
use crate::runtime::post::{Answer, Append, LedgerLetter, MarkResult, PartLetter, Post, Produced, SealState, Sealed};
use crate::runtime::tracks::Moment;
use crate::store::StoreError;
use crate::store::journal::SMALL_BYTES;
use crate::store::log::Appended;

/// How a transaction stands in a partition whose files are not what they should be: nobody reads it.
pub(super) const SEALED_DAMAGED: SealState = SealState::Durable(Offset::MAX);

/// What a turn gathers before its one write.
#[derive(Default)]
pub(super) struct Gathered {
    pub(super) batches: Vec<Placed>,
    aborted: Vec<Aborted>,
    pub(super) held: Vec<Held>,
    at_once: Vec<Post>,
    /// Who must hear of it if the write fails.
    pub(super) refusable: Vec<Post>,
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
    /// not be written is refused, and the partition is read anew from its files; if there is no room even for that, with
    /// a later turn.
    pub fn turn(&mut self, mut letters: Vec<PartLetter>, now: Now) -> Result<Turn, StoreError> {
        let mut turn = Turn::default();
        if self.catch_up(&mut letters, &mut turn)? == CaughtUp::No {
            return Ok(turn);
        }
        self.log.keep_snapshots(self.settings.backups.keeps_snapshots());
        // Letters that write nothing may be worked off by a thread that must not wait for the disk.
        let writes = |letter: &PartLetter| {
            matches!(letter, PartLetter::Append(_) | PartLetter::Mark(_) | PartLetter::AdminMark { .. })
        };
        if letters.iter().any(writes) {
            self.checkpoint_if_due(&mut turn)?;
        }
        self.expire_producers(now);
        self.last_turn = now;
        let mut gathered = Gathered::default();
        for letter in letters {
            self.take(letter, now, &mut gathered, &mut turn)?;
        }
        if gathered.batches.is_empty() {
            self.finish(gathered, &mut turn);
            return Ok(turn);
        }
        match self.write(&gathered, now) {
            Ok(appended) => self.written(gathered, appended, &mut turn),
            Err(error @ StoreError::Broken(_)) => return Err(error),
            Err(error @ (StoreError::Full(_) | StoreError::Busy(_) | StoreError::Damaged(_))) => {
                self.not_written(gathered, &error, &mut turn)?
            }
        }
        Ok(turn)
    }

    /// Whether a turn with these letters does no more than one small write to the page cache.
    pub(super) fn is_light(&self, letters: &[PartLetter], now: Now) -> bool {
        let Some(bytes) = letters.iter().map(PartLetter::light_bytes).sum::<Option<usize>>() else { return false };
        let last = letters
            .iter()
            .rev()
            .find_map(|letter| if let PartLetter::Append(append) = letter { Some(&append.header) } else { None });
        bytes == 0
            || bytes <= SMALL_BYTES
                && !self.is_checkpoint_due()
                && self.log.appends_at_once(last, bytes as u64, now.wall_ms)
    }

    /// Appends what was gathered. A marker that finds no room gets what was set aside: its decision stands already.
    fn write(&mut self, gathered: &Gathered, now: Now) -> Result<Appended, StoreError> {
        match self.log.append(&gathered.batches, now.wall_ms) {
            Err(StoreError::Full(_)) if !gathered.marked.is_empty() && self.settings.space.spend_reserve()? => {
                self.log.append(&gathered.batches, now.wall_ms)
            }
            result => result,
        }
    }

    fn take(
        &mut self,
        letter: PartLetter,
        now: Now,
        gathered: &mut Gathered,
        turn: &mut Turn,
    ) -> Result<(), StoreError> {
        match letter {
            PartLetter::Append(append) => self.admit(*append, now, gathered),
            PartLetter::Missed(header) => self.engine.missed().note(&header, now),
            PartLetter::Grant(grant) => {
                self.grants.retain(|have| have.producer.id != grant.producer.id);
                self.grants.push(grant.clone());
                let (producer_id, number) = (grant.producer.id, grant.txn_no);
                self.engine.grant(grant);
                // A grant that had to wait for the disk may come behind the seal: it opens nothing any more.
                if self.sealed.contains(&(producer_id, number)) {
                    self.engine.seal(producer_id, number);
                }
            }
            PartLetter::Seal { id, producer_id, number, round } => {
                let end = if is_in(Bug::SealClosesNothing) {
                    self.engine.log_end()
                } else {
                    self.sealed.insert((producer_id, number));
                    self.engine.seal(producer_id, number)
                };
                let asked = Sealed { id, number, round, part: self.part, state: SealState::Asked };
                // The transaction need not wait for what other producers have appended behind it.
                let synced = self.shared.synced_end();
                let end = if self.engine.is_transaction_below(producer_id, synced) { synced } else { end };
                gathered.seals.push((asked, end));
            }
            PartLetter::Unseal { producer_id, number } => {
                self.sealed.remove(&(producer_id, number));
                self.engine.unseal(producer_id, number);
            }
            PartLetter::Mark(orders) => {
                for (debt, order) in orders {
                    self.mark(debt, &order, now, gathered);
                }
            }
            PartLetter::AdminMark { mark, to } => self.mark_for_tool(&mark, to, now, gathered),
            PartLetter::Describe(to) => {
                let post = Post::Answer(to, Answer::Producers(self.engine.describe()));
                gathered.refusable.push(Post::Answer(to, Answer::Refused(Refusal::KafkaStorageError)));
                gathered.held.push(Held::until_synced(post));
            }
            PartLetter::Keep(keeping) => self.keep(keeping),
            PartLetter::Retain => self.retain(now, gathered)?,
            PartLetter::DeleteRecords { offset, to } => self.delete_records(offset, to, gathered, turn)?,
            PartLetter::Trim(trim) => self.trim(*trim, turn)?,
            PartLetter::LogStartStored { log_start, to } => self.log_start_stored(log_start, to, turn),
            PartLetter::LogStartRefused { to } => self.log_start_refused(to, turn),
            PartLetter::Unlink => self.unlink(turn),
            PartLetter::Load => {}
            PartLetter::Close => self.close(gathered, turn)?,
            PartLetter::Drop => {}
        }
        Ok(())
    }

    fn admit(&mut self, append: Append, now: Now, gathered: &mut Gathered) {
        let room = self.engine.check_limit(&append.header, self.settings.max_producer_ids);
        if room.is_err() {
            self.settings.events.complaints().producer_limit_reached(self.part, append.header.producer_id, now);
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
                let append_time_ms = if append.times == Times::LogAppendTime { now.wall_ms } else { -1 };
                let log_start = self.engine.log_start();
                let produced = Answer::Produced(Produced { base_offset, append_time_ms, log_start });
                (
                    produced,
                    if append.durable || append.header.is_transactional() { Until::Synced } else { Until::Written },
                )
            }
            Ok(Admission::Duplicate { base_offset, .. }) => {
                self.settings.events.metrics().duplicate_batch();
                let log_start = self.engine.log_start();
                (Answer::Produced(Produced { base_offset, append_time_ms: -1, log_start }), Until::Synced)
            }
            Err(NotAdmitted::Refused(refusal)) => {
                self.settings.events.refused_sequence(refusal);
                (Answer::RefusedAt(refusal, self.engine.log_start()), Until::Synced)
            }
            Err(NotAdmitted::Unverified) => (Answer::Unverified, Until::Nothing),
            Err(NotAdmitted::Deciding) => (Answer::Refused(Refusal::ConcurrentTransactions), Until::Nothing),
        };
        let Some(to) = append.to else { return };
        // What the coordinator is asked about holds whether or not the turn's bytes reach the file; all else may rest on
        // them, a sequence that is refused as well.
        let unwritten = match admitted {
            Err(NotAdmitted::Unverified) => Answer::Unverified,
            Err(NotAdmitted::Deciding) => Answer::Refused(Refusal::ConcurrentTransactions),
            Ok(_) | Err(NotAdmitted::Refused(_)) => Answer::Refused(Refusal::KafkaStorageError),
        };
        gathered.refusable.push(Post::Answer(to, unwritten));
        let post = Post::Answer(to, answer);
        gathered.held.push(Held { post, until });
    }

    /// The batch as it is stored: with its place, and the broker's time where the topic asks for it.
    fn placed(&self, append: &Append, base_offset: i64, now: Now) -> Placed {
        let placed = Placed::new(&append.batch, base_offset, self.settings.incarnation);
        if append.times == Times::LogAppendTime { placed.stamped(now.wall_ms) } else { placed }
    }

    fn mark(&mut self, debt: u64, order: &MarkOrder, now: Now, gathered: &mut Gathered) {
        gathered.marked.push(debt);
        self.settings.events.note(&Moment::Ordered { debt, part: self.part });
        self.grants.retain(|grant| Some(grant.txn_no) != order.txn_no);
        self.sealed.retain(|(_, number)| Some(*number) != order.txn_no);
        let written = match self.engine.mark(order, now) {
            MarkStep::Write(written) => written,
            MarkStep::AlreadyDone | MarkStep::Fenced => return,
        };
        let marker = marker::Marker {
            producer: order.producer,
            outcome: order.outcome,
            coordinator_epoch: self.settings.incarnation,
        };
        self.gather_marker(&marker, &written, now, gathered);
    }

    /// A marker without a decision: no restart would write it again, so it is shown and answered when it is on disk.
    fn mark_for_tool(&mut self, mark: &AdminMark, to: ReplyTo, now: Now, gathered: &mut Gathered) {
        let answer = match self.engine.admin_mark(mark, now) {
            Ok(written) => {
                let AdminMark { producer, outcome, coordinator_epoch, .. } = *mark;
                let marker = marker::Marker { producer, outcome, coordinator_epoch };
                self.gather_marker(&marker, &written, now, gathered);
                if written.closes.is_some() {
                    self.settings.events.say(&Event::EndedByTool { producer, part: self.part });
                }
                Answer::Done
            }
            Err(refusal) => {
                if refusal == Refusal::TransactionCoordinatorFenced {
                    let AdminMark { producer, coordinator_epoch, .. } = *mark;
                    let part = self.part;
                    self.settings.events.say(&Event::StaleCoordinator { producer, part, coordinator_epoch });
                }
                Answer::Refused(refusal)
            }
        };
        gathered.refusable.push(Post::Answer(to, Answer::Refused(Refusal::KafkaStorageError)));
        gathered.held.push(Held::until_synced(Post::Answer(to, answer)));
    }

    fn gather_marker(&self, marker: &marker::Marker, written: &Written, now: Now, gathered: &mut Gathered) {
        let stamped = self.source.times == Times::LogAppendTime;
        let bytes = marker::write(marker, written.offset, self.settings.incarnation, now.wall_ms, stamped);
        let bytes = Bytes::copy_from_slice(&bytes);
        gathered.batches.push(Placed::new(&bytes, written.offset, self.settings.incarnation));
        gathered.counted.push(Counted::marker(marker.producer, marker.outcome));
        gathered.aborted.extend(written.aborted);
        gathered.marker_end = Some(self.engine.log_end());
    }

    /// The bytes are in the file: what becomes of the turn.
    fn written(&mut self, mut gathered: Gathered, appended: Appended, turn: &mut Turn) {
        for aborted in std::mem::take(&mut gathered.aborted) {
            self.log.note_aborted(aborted);
        }
        self.tally.count(&gathered.counted);
        self.settings.events.history().inspect(|history| history.wrote(self.part, &gathered.sequenced));
        self.shared.set_producers(self.engine.producer_count());
        for debt in &gathered.marked {
            self.settings.events.note(&Moment::Appended { debt: *debt, part: self.part });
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
            turn.sync = Some(Syncing { part: self.part, job, batches, is_transactional, then });
        }
        self.finish(gathered, turn);
    }

    /// Says what storage refuses, not more often than one can read.
    pub(super) fn complain(&self, what: &'static str, error: &StoreError) {
        self.settings.events.complaints().say(what, self.part, error, self.last_turn);
    }

    /// Nothing was written: every writer of the turn is refused, and the partition is read anew from its files, for
    /// what it took into memory is not there. Should that show damage, nobody is left without an answer.
    fn not_written(&mut self, mut gathered: Gathered, error: &StoreError, turn: &mut Turn) -> Result<(), StoreError> {
        self.complain("append refused", error);
        turn.at_once.append(&mut gathered.refusable);
        let reloaded = self.reload();
        for header in &gathered.sequenced {
            self.engine.missed().note(header, self.last_turn);
        }
        let result = match reloaded {
            Ok(()) | Err(StoreError::Full(_) | StoreError::Busy(_)) => MarkResult::Failed(Refusal::KafkaStorageError),
            Err(StoreError::Damaged(why)) => {
                turn.damaged = Some(why);
                MarkResult::Parked
            }
            Err(error @ StoreError::Broken(_)) => return Err(error),
        };
        if !gathered.marked.is_empty() {
            turn.at_once.push(Post::Ledger(LedgerLetter::Marked(self.part, gathered.marked, result)));
        }
        if turn.damaged.is_some() {
            let seals = gathered.seals.into_iter();
            turn.at_once.extend(seals.map(|(seal, _)| sealed(seal, SEALED_DAMAGED)));
            return Ok(());
        }
        if self.waits_for_room() {
            self.complain("the partition takes nothing until its files can be read again", error);
        }
        // What a seal closed over is not there: the log ends where it did before.
        let end = self.log.next_offset();
        gathered.seals.iter_mut().for_each(|seal| seal.1 = seal.1.min(end));
        self.answer_seals(gathered.seals, turn);
        Ok(())
    }

    /// A transaction that is not on disk yet is reported twice, because an abort need not wait for the disk.
    pub(super) fn answer_seals(&self, seals: Vec<(Sealed, Offset)>, turn: &mut Turn) {
        for (seal, end) in seals {
            if end > self.shared.synced_end() {
                turn.at_once.push(sealed(seal.clone(), SealState::Closed(end)));
            }
            let durable = sealed(seal, SealState::Durable(end));
            turn.at_once.extend(self.shared.lane.wait(u64::try_from(end).unwrap_or(0), durable));
        }
    }

    fn finish(&mut self, gathered: Gathered, turn: &mut Turn) {
        turn.at_once.extend(gathered.at_once);
        self.answer_seals(gathered.seals, turn);
        for held in gathered.held {
            self.hold(held, turn);
        }
        if !gathered.marked.is_empty() {
            let synced = LedgerLetter::Marked(self.part, gathered.marked, MarkResult::Synced);
            self.hold(Held::until_synced(Post::Ledger(synced)), turn);
        }
    }

    /// A clean stop's recovery point, over what is on disk: while bytes are on their way there, it is asked for again
    /// when they have arrived.
    fn close(&mut self, gathered: &mut Gathered, turn: &mut Turn) -> Result<(), StoreError> {
        if gathered.batches.is_empty() && self.shared.synced_end() >= self.engine.log_end() {
            // After a clean stop the indexes alone say which timestamp is the largest.
            self.log.seal();
            return self.checkpoint(&self.engine.snapshot(), self.engine.log_end(), turn);
        }
        gathered.held.push(Held::until_synced(Post::Part(self.part, PartLetter::Close)));
        Ok(())
    }
}

/// How one transaction stands in one partition, to the ledger.
pub(super) fn sealed(seal: Sealed, state: SealState) -> Post {
    Post::Ledger(LedgerLetter::Sealed(Sealed { state, ..seal }))
}
