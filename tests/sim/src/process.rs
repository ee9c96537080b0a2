//! A simulated consume-transform-produce application.
//!
//! One member of each group is assigned the input, and the others wait. Each transaction consumes a few input offsets,
//! writes batches to some partitions, stages the new offset and ends. The application sees only responses, which may be
//! delayed, duplicated or lost.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{MemberClaim, MemberId, Offset, Outcome, PartitionId, Producer, Refusal};

use crate::dice::Dice;
use crate::edge::{ClientId, ClientReply, Edge, Request, is_retriable};
use crate::history::{Attempt, Batch, History, Origin};
use crate::swarm::Swarm;

/// The time after which a request is retried.
const RETRY_AFTER_MS: i64 = 900;
/// The timeout for joining the group, which is longer to allow for a rebalance.
const JOIN_TIMEOUT_MS: i64 = 4_000;
/// The heartbeat interval.
const HEARTBEAT_MS: i64 = 1_500;

/// A remaining step of a transaction.
#[derive(Debug, Clone)]
enum Step {
    Add(Vec<PartitionId>),
    Produce(u64),
    AddGroup,
    Stage,
    End,
}

/// The current transaction.
#[derive(Debug)]
struct Tx {
    attempt: usize,
    steps: VecDeque<Step>,
    outcome: Outcome,
    /// Whether requests are sent without waiting for responses.
    pipelined: bool,
    /// Whether it has given up a batch for one with the same sequences. Such an application commits despite errors.
    is_careless: bool,
}

#[derive(Debug)]
pub struct Process {
    pub who: ClientId,
    /// Its transactional id.
    pub id: String,
    group: String,
    input: PartitionId,
    outputs: Vec<PartitionId>,
    claim: Option<MemberClaim>,
    /// The member id it had last.
    member: MemberId,
    members: Vec<MemberId>,
    assigned: Option<bool>,
    producer: Option<Producer>,
    position: Option<Offset>,
    sequences: BTreeMap<PartitionId, i32>,
    tx: Option<Tx>,
    /// The requests in flight with their send times, by exchange number.
    pending: BTreeMap<u64, (i64, Request)>,
    beat_ms: i64,
    asleep_until_ms: i64,
    joins: u64,
    /// The result of a Produce or EndTxn is unknown, so the next transaction needs a new epoch.
    unsure: bool,
    /// The process has given writes up for an abort, and has kept its epoch. It then commits only what is acknowledged.
    has_given_up: bool,
    /// The process has exited and will be replaced.
    pub dead: bool,
    /// The process starts no more transactions.
    pub closing: bool,
}

/// The parts of the simulation that a client uses.
pub struct Context<'a> {
    /// Virtual time since the run began, in milliseconds.
    pub now_ms: i64,
    pub edge: &'a mut Edge,
    pub history: &'a mut History,
    pub swarm: &'a Swarm,
    pub dice: &'a mut Dice,
}

impl Process {
    #[must_use]
    pub fn new(who: ClientId, id: &str, group: &str, input: PartitionId, outputs: &[PartitionId]) -> Self {
        Self {
            who,
            id: id.to_owned(),
            group: group.to_owned(),
            input,
            outputs: outputs.to_vec(),
            claim: None,
            member: MemberId::from(""),
            members: Vec::new(),
            assigned: None,
            producer: None,
            position: None,
            sequences: BTreeMap::new(),
            tx: None,
            pending: BTreeMap::new(),
            beat_ms: 0,
            asleep_until_ms: 0,
            joins: 0,
            unsure: false,
            has_given_up: false,
            dead: false,
            closing: false,
        }
    }

    /// Whether it has a transaction that is not over.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.dead && self.tx.is_some()
    }

    /// Handles the loss of all connections. Requests in flight may or may not have taken effect.
    pub fn disconnected(&mut self, now_ms: i64) {
        for (since_ms, _) in self.pending.values_mut() {
            *since_ms = (*since_ms).min(now_ms - JOIN_TIMEOUT_MS + 20);
        }
    }

    /// Sends the next request if one is due.
    pub fn act(&mut self, context: &mut Context<'_>) {
        if self.dead || context.now_ms < self.asleep_until_ms {
            return;
        }
        if context.dice.once_in(context.swarm.stall) {
            self.asleep_until_ms = context.now_ms + context.dice.ms(9_000);
            return;
        }
        self.retry(context);
        let pipelined = self.tx.as_ref().is_some_and(|tx| tx.pipelined);
        if !(self.pending.is_empty() || pipelined && self.may_run_ahead()) {
            return;
        }
        if let Some(request) = self.next(context) {
            let step = self.taken_step(pipelined);
            self.send(request, context);
            drop(step);
        }
    }

    /// A pipelining process sends its batches and EndTxn without waiting for earlier responses.
    fn may_run_ahead(&self) -> bool {
        let only_batches = self.pending.values().all(|(_, request)| matches!(request, Request::Produce { .. }));
        only_batches
            && match self.tx.as_ref().and_then(|tx| tx.steps.front()) {
                Some(Step::Produce(_)) => true,
                Some(Step::End) => !self.has_given_up,
                _ => false,
            }
    }

    /// When pipelining, a batch counts as done once it is sent.
    fn taken_step(&mut self, pipelined: bool) -> Option<Step> {
        let tx = self.tx.as_mut()?;
        if pipelined && matches!(tx.steps.front(), Some(Step::Produce(_))) { tx.steps.pop_front() } else { None }
    }

    fn send(&mut self, request: Request, context: &mut Context<'_>) {
        let attempt = self.tx.as_ref().map(|tx| tx.attempt);
        if let (Request::End { outcome, .. }, Some(attempt)) = (&request, attempt) {
            context.history.attempts[attempt].asked = Some(*outcome);
        }
        let number = context.edge.send(self.who, attempt, request.clone(), context.now_ms, context.swarm, context.dice);
        self.pending.insert(number, (context.now_ms, request));
    }

    fn retry(&mut self, context: &mut Context<'_>) {
        let patience = |request: &Request| match request {
            Request::Join { .. } | Request::Sync { .. } => JOIN_TIMEOUT_MS,
            _ => RETRY_AFTER_MS,
        };
        let late: Vec<u64> = (self.pending.iter())
            .filter(|(_, (since_ms, request))| context.now_ms - since_ms > patience(request))
            .map(|(number, _)| *number)
            .collect();
        for number in late {
            let Some((_, request)) = self.pending.remove(&number) else { continue };
            context.edge.connections.give_up(self.who, &request);
            let asked = self.tx.as_ref().and_then(|tx| context.history.attempts[tx.attempt].asked);
            match request {
                Request::Produce { .. } if asked == Some(Outcome::Abort) => {}
                Request::Produce { .. } | Request::Stage { .. } if asked.is_none() && context.dice.once_in(3) => {
                    self.abort(context);
                }
                Request::Produce { .. } if self.reuses_sequences(context) => self.give_up_batch(&request, context),
                // The next heartbeat or commit reveals whether the process is still a member.
                Request::Heartbeat { .. } => {}
                Request::Join { .. } | Request::Sync { .. } => self.leave(),
                request => self.send(request, context),
            }
        }
    }

    fn reuses_sequences(&self, context: &mut Context<'_>) -> bool {
        self.tx.as_ref().is_some_and(|tx| !tx.pipelined)
            && !self.has_given_up
            && context.dice.once_in(context.swarm.reused)
    }

    fn give_up_batch(&mut self, request: &Request, context: &mut Context<'_>) {
        let Request::Produce { batch, .. } = context.history.reuse_sequences(request) else { return };
        let tx = self.tx.as_mut().expect("in a transaction");
        tx.steps[0] = Step::Produce(batch);
        tx.is_careless = true;
    }

    fn leave(&mut self) {
        (self.claim, self.assigned, self.position) = (None, None, None);
    }

    fn next(&mut self, context: &mut Context<'_>) -> Option<Request> {
        if let Some(tx) = &self.tx {
            let step = tx.steps.front()?.clone();
            return Some(self.step(&step, context.history));
        }
        let group = self.group.clone();
        let Some(claim) = self.claim.clone() else {
            if self.closing {
                return None;
            }
            self.joins += 1;
            let fresh = MemberId::from(format!("m{}-{}", self.who, self.joins));
            return Some(Request::Join { group, member: self.member.clone(), fresh });
        };
        let Some(assigned) = self.assigned else {
            return Some(Request::Sync { group, claim, assignments: self.assignments() });
        };
        if context.now_ms - self.beat_ms > HEARTBEAT_MS {
            self.beat_ms = context.now_ms;
            return Some(Request::Heartbeat { group, claim });
        }
        if !assigned || self.closing {
            return None;
        }
        if self.producer.is_none() || self.unsure {
            return Some(Request::Init { id: Some(self.id.clone()), timeout_ms: context.swarm.timeout_ms });
        }
        let Some(from) = self.position else {
            return Some(Request::Position { group, part: self.input });
        };
        self.begin(from, context);
        None
    }

    /// The leader assigns the input to itself, the only member that it knows to be alive.
    fn assignments(&self) -> Vec<(MemberId, Bytes)> {
        let all = |member: &MemberId| {
            let own = *member == self.member;
            (member.clone(), if own { Bytes::from_static(b"all") } else { Bytes::new() })
        };
        self.members.iter().map(all).collect()
    }

    fn begin(&mut self, from: Offset, context: &mut Context<'_>) {
        let Some(producer) = self.producer else { return };
        let dice = &mut *context.dice;
        let number = context.history.attempts.len();
        let pipelined = dice.once_in(context.swarm.pipelined);
        let mut steps = VecDeque::new();
        let mut batches = Vec::new();
        let mut chosen: Vec<PartitionId> = Vec::new();
        for _ in 0..=dice.index(3) {
            let part = dice.pick(&self.outputs);
            if !chosen.contains(&part) {
                chosen.push(part);
            }
        }
        steps.push_back(Step::Add(chosen.clone()));
        for _ in 0..=dice.index(4) {
            let part = dice.pick(&chosen);
            let records = 1 + i32::try_from(dice.roll(3)).unwrap();
            let sequence = self.sequences.entry(part).or_default();
            let batch = Batch {
                of: Origin::Attempt(number),
                part,
                producer: Some(producer),
                sequence: *sequence,
                records,
                acked: None,
            };
            *sequence += records;
            let batch = context.history.batch(batch);
            batches.push(batch);
            steps.push_back(Step::Produce(batch));
        }
        let group_at = if dice.once_in(2) { 1 } else { steps.len() };
        steps.insert(group_at, Step::Stage);
        steps.insert(group_at, Step::AddGroup);
        steps.push_back(Step::End);
        if context.swarm.protocol_of(self.who) == TxnProtocol::EpochPerTransaction {
            steps.retain(|step| !matches!(step, Step::Add(_) | Step::AddGroup));
        }
        let outcome = if dice.once_in(context.swarm.abort) { Outcome::Abort } else { Outcome::Commit };
        context.history.attempts.push(Attempt {
            id: self.id.clone(),
            producer,
            group: self.group.clone(),
            input: self.input,
            from,
            to: from + 1 + dice.ms(3),
            batches,
            asked: None,
            reported: None,
            successor: None,
            aborted: false,
            lacks_records: false,
        });
        self.tx = Some(Tx { attempt: number, steps, outcome, pipelined, is_careless: false });
    }

    fn step(&self, step: &Step, history: &History) -> Request {
        let (id, group) = (self.id.clone(), self.group.clone());
        let producer = self.producer.expect("in a transaction");
        let tx = self.tx.as_ref().expect("in a transaction");
        match step {
            Step::Add(parts) => Request::Add { id, producer, parts: parts.clone() },
            Step::Produce(number) => {
                let batch = history.of(*number);
                Request::Produce {
                    id: Some(id),
                    producer: Some(producer),
                    sequence: batch.sequence,
                    records: batch.records,
                    part: batch.part,
                    batch: *number,
                }
            }
            Step::AddGroup => Request::AddGroup { id, producer, group },
            Step::Stage => {
                let claim = self.claim.clone().unwrap_or(MemberClaim {
                    generation: 0,
                    member: MemberId::from("nobody"),
                    instance: None,
                });
                let to = history.attempts[tx.attempt].to;
                Request::Stage { id, producer, group, claim, offset: (self.input, to) }
            }
            Step::End => Request::End { id, producer, outcome: tx.outcome },
        }
    }

    /// Handles a response, unless the process has stopped waiting for it.
    pub fn on_response(&mut self, exchange: u64, reply: &ClientReply, context: &mut Context<'_>) {
        let Some((_, request)) = self.pending.remove(&exchange) else { return };
        if self.dead {
            return;
        }
        match reply {
            ClientReply::Refused(refusal) => self.refused(&request, *refusal, context),
            ClientReply::Producer(producer) => {
                if matches!(request, Request::End { .. }) {
                    self.done(&request, context);
                }
                (self.producer, self.unsure) = (Some(*producer), false);
                self.has_given_up = false;
                self.sequences.clear();
            }
            ClientReply::Joined(claim, members) => {
                self.member = claim.member.clone();
                (self.claim, self.members) = (Some(claim.clone()), members.clone());
                (self.assigned, self.position) = (None, None);
            }
            ClientReply::Synced(assignment) => {
                (self.assigned, self.beat_ms) = (Some(!assignment.is_empty()), context.now_ms);
                self.position = None;
            }
            ClientReply::Position(seen) => match seen {
                OffsetLookup::Absent => self.position = Some(0),
                OffsetLookup::At(position) => self.position = Some(position.offset),
                OffsetLookup::Unstable => self.asleep_until_ms = context.now_ms + context.dice.ms(100),
            },
            ClientReply::Produced(_) | ClientReply::Done => {
                if context.dice.once_in(3) {
                    context.edge.release_stuck(self.who, context.now_ms);
                }
                self.done(&request, context);
            }
        }
    }

    fn done(&mut self, request: &Request, context: &mut Context<'_>) {
        let Some(tx) = &mut self.tx else { return };
        match request {
            Request::Heartbeat { .. } => {}
            Request::End { outcome, .. } => {
                let attempt = &context.history.attempts[tx.attempt];
                self.position = if *outcome == Outcome::Commit { Some(attempt.to) } else { Some(attempt.from) };
                // Unacknowledged batches leave a sequence gap that only a new epoch closes.
                self.unsure |= attempt.batches.iter().any(|batch| context.history.of(*batch).acked.is_none());
                let number = tx.attempt;
                self.give_up_pending(context);
                self.tx = None;
                let is_classic = context.swarm.protocol_of(self.who) == TxnProtocol::Classic;
                if is_classic && *outcome == Outcome::Abort && context.swarm.lost > 0 && !context.dice.once_in(4) {
                    self.keep_epoch(number, context);
                }
            }
            Request::Produce { batch, .. } => {
                if matches!(tx.steps.front(), Some(Step::Produce(next)) if next == batch) {
                    tx.steps.pop_front();
                }
            }
            _ => drop(tx.steps.pop_front()),
        }
    }

    /// Goes on after an abort as librdkafka can. It mostly takes the unacknowledged batches for ones that never arrived, and
    /// sometimes the last batch too. Sometimes it skips their sequences instead.
    fn keep_epoch(&mut self, attempt: usize, context: &mut Context<'_>) {
        let (skips, forgets_last) = (context.dice.once_in(5), context.dice.once_in(5));
        let batches = context.history.attempts[attempt].batches.iter().rev().map(|batch| context.history.of(*batch));
        for (from_end, batch) in batches.enumerate().filter(|_| !skips) {
            if from_end == 0 && forgets_last || batch.acked.is_none() {
                self.sequences.insert(batch.part, batch.sequence);
            }
        }
        self.unsure = false;
        self.has_given_up = true;
    }

    fn refused(&mut self, request: &Request, refusal: Refusal, context: &mut Context<'_>) {
        match refusal {
            _ if is_retriable(refusal) => self.again_later(context),
            Refusal::IllegalGeneration
            | Refusal::UnknownMemberId
            | Refusal::RebalanceInProgress
            | Refusal::MemberIdRequired => {
                if matches!(refusal, Refusal::UnknownMemberId) {
                    self.member = MemberId::from("");
                }
                self.on_evicted(request, context);
            }
            // After a timeout, an abort gives the producer its next epoch.
            Refusal::InvalidProducerEpoch
                if context.swarm.protocol_of(self.who) == TxnProtocol::EpochPerTransaction =>
            {
                self.abort(context)
            }
            Refusal::OutOfOrderSequence if self.tx.as_ref().is_some_and(|tx| tx.is_careless) => {
                self.done(request, context);
            }
            Refusal::ProducerFenced
            | Refusal::TransactionAbortable
            | Refusal::InvalidProducerEpoch
            | Refusal::InvalidProducerIdMapping
            | Refusal::InvalidTxnState
            | Refusal::OutOfOrderSequence
            | Refusal::UnknownTopicOrPartition => self.dead = true,
            other => panic!("{request:?} of {} is refused: {other:?}", self.id),
        }
    }

    fn again_later(&mut self, context: &mut Context<'_>) {
        self.asleep_until_ms = context.now_ms + context.dice.ms(60);
    }

    /// Handles eviction from the group. Sometimes the process ignores it and continues as a zombie.
    fn on_evicted(&mut self, request: &Request, context: &mut Context<'_>) {
        if matches!(request, Request::Heartbeat { .. }) && context.dice.once_in(3) {
            return;
        }
        self.leave();
        self.abort(context);
    }

    /// Aborts the current transaction, unless its end has been requested.
    fn abort(&mut self, context: &mut Context<'_>) {
        if let Some(tx) = &mut self.tx
            && context.history.attempts[tx.attempt].asked.is_none()
        {
            tx.outcome = Outcome::Abort;
            tx.steps = VecDeque::from([Step::End]);
            tx.pipelined = false;
            self.unsure = true;
            self.give_up_pending(context);
        }
    }

    fn give_up_pending(&mut self, context: &mut Context<'_>) {
        for (_, request) in std::mem::take(&mut self.pending).into_values() {
            context.edge.connections.give_up(self.who, &request);
        }
    }
}
