//! The scripted histories of one transactional client, and the results that it records.

use std::collections::BTreeMap;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::samples::header;
use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::coordinator::describe::KafkaTxnState as State;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, ReplyTo, TopicId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::requests::uncompared;
use oncelog_runtime::messages::{Command, Outgoing, PartitionMessage, Reply, StateQuery};

use super::play::Play;

/// The transactional id.
pub(super) const ID: &str = "a";
/// The group whose offsets it carries.
pub(super) const GROUP: &str = "g";
const TOPIC: &str = "t";
/// The timeout of a transaction that is meant to expire.
const TIMEOUT_MS: i32 = 9_000;

/// How the first transaction of a history ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scenario {
    /// The history starts on an empty disk.
    Birth,
    /// The producer ends it.
    Ends(Outcome),
    /// The producer requests a commit once. If there is no response, another producer takes over, unaware of the
    /// request.
    Abandoned,
    TimesOut,
    /// Another producer takes over the id.
    NewOwner,
}

/// A batch that was sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    pub(super) part: PartitionId,
    pub(super) sequence: i32,
    pub(super) acked: bool,
}

/// A transaction, as its client knows it.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) producer: Producer,
    pub(super) sent: Vec<Sent>,
    /// The offset it staged and for which partition, if that was acknowledged.
    pub(super) staged: Option<(PartitionId, Offset)>,
    /// Whether a commit was requested and could have succeeded.
    pub(super) asked_commit: bool,
    /// The outcome reported to a client.
    pub(super) reported: Option<Outcome>,
}

/// A producer and its sequence number in each partition.
struct Owner {
    producer: Producer,
    next: BTreeMap<PartitionId, i32>,
}

impl Play {
    /// Runs the history, ending with a clean shutdown and a restart.
    pub(super) fn scenario(&mut self, scenario: Scenario) {
        let parts = self.create();
        let timeout_ms = if scenario == Scenario::TimesOut { TIMEOUT_MS } else { 60_000 };
        let mut owner = self.init(timeout_ms);
        if scenario == Scenario::Birth {
            return self.short(&mut owner, &parts, Outcome::Commit).unwrap_or_else(|refusal| self.lost(refusal));
        }
        let (second, over) = match scenario {
            Scenario::Birth => return,
            Scenario::Ends(outcome) => {
                let over = self.work(&mut owner, &parts).and_then(|()| self.end(&owner, outcome));
                (if outcome == Outcome::Commit { Outcome::Abort } else { Outcome::Commit }, over)
            }
            Scenario::Abandoned => (Outcome::Commit, self.work(&mut owner, &parts).map(|()| self.abandon(&owner))),
            Scenario::TimesOut => (Outcome::Commit, self.work(&mut owner, &parts).map(|()| self.time_out(&owner))),
            Scenario::NewOwner => (Outcome::Commit, self.work(&mut owner, &parts)),
        };
        if let Err(refusal) = over {
            self.lost(refusal);
        }
        match scenario {
            Scenario::Birth | Scenario::Ends(_) if over.is_ok() => {}
            Scenario::Birth | Scenario::Ends(_) | Scenario::Abandoned | Scenario::TimesOut => owner = self.init(60_000),
            Scenario::NewOwner => {
                let zombie = std::mem::replace(&mut owner, self.init(60_000));
                self.fenced(zombie, &parts);
            }
        }
        // If a power cut lost the grant, the client begins the transaction again.
        while let Err(refusal) = self.short(&mut owner, &parts, second) {
            self.lost(refusal);
            owner = self.init(60_000);
        }
        self.stop_and_start();
    }

    /// Runs one more transaction with the same id after the faults are over.
    pub(super) fn epilogue(&mut self) {
        let parts = self.create();
        let mut owner = self.init(60_000);
        self.short(&mut owner, &parts, Outcome::Commit).expect("nothing is in its way");
    }

    /// A transaction may disappear only if a power cut lost its unused grant.
    fn lost(&mut self, refusal: Refusal) {
        assert!(self.lossy && refusal == Refusal::InvalidTxnState, "an open transaction is refused: {refusal:?}");
        self.lossy = false;
    }

    // ---- its parts ----

    pub(super) fn create(&mut self) -> Vec<PartitionId> {
        let spec = CreateTopic { partitions: Some(3), ..CreateTopic::by_defaults(TOPIC) };
        let question =
            move |harness: &mut Harness| harness.send(Command::CreateTopics(vec![(spec.clone(), TopicId([7; 16]))]));
        match self.ask(question).expect("no refusal as a whole") {
            Reply::Created(created) => assert!(created.iter().all(|(_, made)| {
                made.as_ref().map_or_else(|(refusal, _)| *refusal == Refusal::TopicAlreadyExists, |_| true)
            })),
            other => panic!("CreateTopics: {other:?}"),
        }
        self.harness.catalog.topic(TOPIC).expect("it is there").parts.clone()
    }

    fn init(&mut self, timeout_ms: i32) -> Owner {
        let producer = match self.ask(|harness| harness.send_init(ID, timeout_ms)) {
            Ok(Reply::Producer(producer)) => producer,
            other => panic!("InitProducerId: {other:?}"),
        };
        // Every attempt without a commit request is now aborted.
        for attempt in self.attempts.iter_mut().filter(|attempt| !attempt.asked_commit) {
            attempt.reported = attempt.reported.or(Some(Outcome::Abort));
        }
        Owner { producer, next: BTreeMap::new() }
    }

    /// Fills a transaction over three partitions. It covers pipelined batches, a large batch, a segment roll, a
    /// recovery point and a staged offset.
    fn work(&mut self, owner: &mut Owner, parts: &[PartitionId]) -> Result<(), Refusal> {
        let (producer, [p, q, r]) = (owner.producer, [parts[0], parts[1], parts[2]]);
        self.begin(producer);
        self.done(|harness| harness.send_add(ID, producer, &[p, q]))?;
        self.produce_together(owner, p, 3)?;
        self.done(|harness| harness.send_add(ID, producer, &[r]))?;
        for bytes in [500, 700, 500] {
            self.produce(owner, q, bytes)?;
        }
        self.produce(owner, r, 10)?;
        self.plain(r);
        self.harness.deliver(Outgoing::Partition(p, PartitionMessage::Close));
        self.wait(1);
        self.produce(owner, p, 10)?;
        self.produce_again(owner, p)?;
        self.stage(owner, p)
    }

    /// Runs a complete transaction over two partitions.
    fn short(&mut self, owner: &mut Owner, parts: &[PartitionId], outcome: Outcome) -> Result<(), Refusal> {
        let (producer, [p, q]) = (owner.producer, [parts[0], parts[1]]);
        self.begin(producer);
        self.done(|harness| harness.send_add(ID, producer, &[p, q]))?;
        self.produce(owner, q, 10)?;
        self.produce(owner, p, 10)?;
        self.stage(owner, q)?;
        self.end(owner, outcome)
    }

    fn begin(&mut self, producer: Producer) {
        self.attempts.push(Attempt { producer, sent: Vec::new(), staged: None, asked_commit: false, reported: None });
    }

    fn attempt(&mut self) -> &mut Attempt {
        self.attempts.last_mut().expect("one has begun")
    }

    fn done(&mut self, question: impl Fn(&mut Harness) -> ReplyTo) -> Result<(), Refusal> {
        match self.ask(question)? {
            Reply::Done => Ok(()),
            other => panic!("neither yes nor no: {other:?}"),
        }
    }

    fn next(&mut self, owner: &mut Owner, part: PartitionId) -> i32 {
        let next = owner.next.entry(part).or_default();
        let sequence = *next;
        *next += 1;
        self.attempt().sent.push(Sent { part, sequence, acked: false });
        sequence
    }

    fn acked(&mut self, part: PartitionId, sequence: i32) {
        let sent = self.attempt().sent.iter_mut().find(|sent| (sent.part, sent.sequence) == (part, sequence));
        sent.expect("it was sent").acked = true;
    }

    fn produce(&mut self, owner: &mut Owner, part: PartitionId, bytes: usize) -> Result<(), Refusal> {
        let sequence = self.next(owner, part);
        self.send(owner.producer, part, sequence, bytes).map(drop)
    }

    /// Retries a batch until it is acknowledged. Like the API layer, it verifies with the coordinator if the partition
    /// has no grant.
    fn send(&mut self, producer: Producer, part: PartitionId, sequence: i32, bytes: usize) -> Result<Offset, Refusal> {
        for _ in 0..5 {
            match uncompared(self.ask(|harness| append(harness, producer, part, sequence, bytes))?) {
                Reply::Produced(produced) => {
                    self.acked(part, sequence);
                    return Ok(produced.base_offset);
                }
                Reply::Unverified => self.done(|harness| harness.send_verify(ID, producer, part))?,
                other => panic!("Produce: {other:?}"),
            }
        }
        panic!("P6: the batch is still unverified after every grant");
    }

    /// Sends several batches before the first is acknowledged.
    fn produce_together(&mut self, owner: &mut Owner, part: PartitionId, count: usize) -> Result<(), Refusal> {
        let producer = owner.producer;
        let sequences: Vec<i32> = (0..count).map(|_| self.next(owner, part)).collect();
        let asked: Vec<(i32, ReplyTo)> = (sequences.into_iter())
            .map(|sequence| (sequence, append(&mut self.harness, producer, part, sequence, 10)))
            .collect();
        for (sequence, to) in asked {
            match self.harness.has_reply(to).then(|| self.harness.take_reply(to)).or_else(|| self.take_response(to)) {
                Some(Reply::Produced(_) | Reply::Duplicate(_)) => self.acked(part, sequence),
                Some(_) | None => self.send(producer, part, sequence, 10).map(drop)?,
            }
        }
        Ok(())
    }

    /// Returns the reply, or `None` if the request was sent before a restart.
    fn take_response(&mut self, to: ReplyTo) -> Option<Reply> {
        self.wait(1);
        self.harness.has_reply(to).then(|| self.harness.take_reply(to))
    }

    /// P5: resends the last batch.
    fn produce_again(&mut self, owner: &Owner, part: PartitionId) -> Result<(), Refusal> {
        let sequence = owner.next[&part] - 1;
        self.send(owner.producer, part, sequence, 10).map(drop)
    }

    /// Sends a batch without a producer id.
    fn plain(&mut self, part: PartitionId) {
        let value = format!("plain {}", self.plain.len());
        self.plain.push((value.clone(), false));
        let answer = self.ask(|harness| harness.send_plain(&value, part));
        assert!(matches!(answer, Ok(Reply::Produced(_) | Reply::Duplicate(_))), "{answer:?}");
        self.plain.last_mut().expect("one").1 = true;
    }

    fn stage(&mut self, owner: &Owner, part: PartitionId) -> Result<(), Refusal> {
        let producer = owner.producer;
        let offset = i64::try_from(self.attempts.len()).expect("few") * 10;
        self.done(|harness| harness.send_add_group(ID, producer, GROUP))?;
        self.done(|harness| harness.send_stage(ID, producer, GROUP, (part, offset)))?;
        self.attempt().staged = Some((part, offset));
        Ok(())
    }

    fn end(&mut self, owner: &Owner, outcome: Outcome) -> Result<(), Refusal> {
        let producer = owner.producer;
        self.attempt().asked_commit = outcome == Outcome::Commit;
        self.done(|harness| harness.send_end(ID, producer, outcome))?;
        self.attempt().reported = Some(outcome);
        Ok(())
    }

    /// Requests a commit without retrying.
    fn abandon(&mut self, owner: &Owner) {
        self.attempt().asked_commit = true;
        let to = self.harness.send_end(ID, owner.producer, Outcome::Commit);
        if matches!(self.answered(to), Some(Reply::Done)) {
            self.attempt().reported = Some(Outcome::Commit);
        }
    }

    /// Idles until the transaction times out, and checks that its producer is fenced (T-607).
    fn time_out(&mut self, owner: &Owner) {
        for round in 0.. {
            assert!(round < 60, "P6: a timeout that does not come");
            if round == 20 {
                self.make_space();
            }
            self.wait(1_000);
            let Ok(Reply::Txns(txns)) = self.ask(|harness| {
                harness.send(Command::Query(StateQuery::Txns(vec![oncelog_runtime::harness::requests::id(ID)])))
            }) else {
                panic!("DescribeTransactions");
            };
            let state = txns.into_iter().next().and_then(Result::ok).map(|described| described.state);
            match state.expect("known") {
                State::Ongoing | State::PrepareAbort => {}
                State::CompleteAbort => break,
                state @ (State::Empty | State::PrepareCommit | State::CompleteCommit) => panic!("{state:?}"),
            }
        }
        self.attempt().reported = Some(Outcome::Abort);
        let producer = owner.producer;
        let late = self.done(|harness| harness.send_end(ID, producer, Outcome::Commit));
        assert_eq!(late, Err(Refusal::ProducerFenced), "P4");
    }

    /// P4: the previous producer cannot change anything.
    fn fenced(&mut self, mut zombie: Owner, parts: &[PartitionId]) {
        let producer = zombie.producer;
        let late = self.done(|harness| harness.send_end(ID, producer, Outcome::Commit));
        assert_eq!(late, Err(Refusal::ProducerFenced), "P4");
        let late = self.produce(&mut zombie, parts[0], 10);
        assert!(matches!(late, Err(Refusal::InvalidProducerEpoch | Refusal::ProducerFenced)), "P4: {late:?}");
    }
}

fn append(harness: &mut Harness, producer: Producer, part: PartitionId, sequence: i32, bytes: usize) -> ReplyTo {
    let header = BatchHeader {
        attributes: 0x10,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        base_sequence: sequence,
        ..header(1)
    };
    harness.send_append(header, Some(ID), &"x".repeat(bytes), part)
}
