//! A client that builds its own frames, which the proxy drops, duplicates and delays. It retries until it gets a
//! response. With the classic protocol it calls InitProducerId again after a lost one. With version 2 it just goes on,
//! so the delayed requests arrive during its later transactions.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use kafka_protocol::protocol::Request;

use super::{Client, OUTPUTS, Run, TRANSACTION_TIMEOUT_MS};
use crate::child::now;
use crate::dice::Dice;
use crate::history::{AnomalyKind, Kind, KnownOutcome, Part, Topic, Value};
use crate::raw;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Appended, produce_request};
use crate::raw::txn::{
    Member, add_offsets_request, add_partitions_request, end_txn_request, init_producer_request,
    txn_offset_commit_request,
};
use crate::route::Route;

const DUPLICATE_SEQUENCE_NUMBER: i16 = 46;
/// Retriable error codes: leader or coordinator unavailable, timeout, concurrent transactions, disk full.
pub const RETRIABLE: [i16; 7] = [6, 7, 14, 15, 16, 51, 56];

/// The reason why an attempt ended early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stopped {
    /// The connection closed before the response arrived.
    Lost,
    /// A non-retriable error code: the producer is fenced or the transaction has ended.
    Refused(i16),
}

/// The transaction protocol, which the client chooses again with every InitProducerId.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Classic,
    Version2,
}

impl Protocol {
    fn produce_version(self) -> i16 {
        match self {
            Self::Classic => 9,
            Self::Version2 => 12,
        }
    }

    /// The version of EndTxn and TxnOffsetCommit.
    fn txn_version(self) -> i16 {
        match self {
            Self::Classic => 3,
            Self::Version2 => 5,
        }
    }
}

/// A connection that reconnects when needed.
pub struct Reconnecting<'a> {
    run: &'a Run,
    route: &'a Route,
    name: String,
    client: Option<raw::Client>,
}

pub(super) struct Raw<'a> {
    run: &'a Run,
    name: String,
    dice: Dice,
    line: Reconnecting<'a>,
    /// The current producer id and epoch, as far as this client knows.
    owner: Option<Pid>,
    protocol: Protocol,
    before: Option<Pid>,
    plain: Option<Pid>,
    /// The next sequence of each producer in each partition.
    sequences: BTreeMap<(Pid, Part), i32>,
    staged: i64,
}

impl<'a> Reconnecting<'a> {
    pub fn new(run: &'a Run, route: &'a Route, name: &str) -> Self {
        Self { run, route, name: name.to_owned(), client: None }
    }

    /// Sends a request once. Without a response, its outcome is unknown.
    pub fn ask<R: Request>(&mut self, version: i16, request: &R) -> Option<R::Response> {
        if self.client.is_none() {
            self.client = self.route.leader(&self.name);
        }
        match self.client.as_mut()?.try_call(version, request) {
            Ok(answer) => Some(answer),
            // The request may or may not have been applied.
            Err(_) => {
                self.client = None;
                None
            }
        }
    }

    /// Retries until the response is final. Also returns whether a response was lost.
    pub fn settle<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> (R::Response, bool) {
        let (began, patience, mut lost) = (now(), self.run.allow(self.run.mode.patience()), false);
        loop {
            match self.ask(version, request) {
                None => lost = true,
                Some(answer) => {
                    let code = code(&answer);
                    self.note(code);
                    if !RETRIABLE.contains(&code) {
                        return (answer, lost);
                    }
                }
            }
            assert!(began.elapsed() < patience, "{}: no answer to key {} within {patience:?}", self.name, R::KEY);
            std::thread::sleep(self.run.mode.retry());
        }
    }

    fn note(&self, code: i16) {
        if code != 0 {
            *self.run.refusals.lock().entry(code).or_default() += 1;
        }
    }
}

impl<'a> Raw<'a> {
    pub(super) fn new(run: &'a Run, name: &str, dice: Dice) -> Self {
        let line = Reconnecting::new(run, &run.proxy, name);
        let (owner, before, plain, sequences) = (None, None, None, BTreeMap::new());
        Self {
            run,
            name: name.to_owned(),
            dice,
            line,
            owner,
            protocol: Protocol::Classic,
            before,
            plain,
            sequences,
            staged: 0,
        }
    }

    fn part(&mut self) -> Part {
        Part { topic: Topic::Out, number: self.dice.partition(OUTPUTS) }
    }

    fn init(&mut self, id: Option<&str>) -> Pid {
        let request = init_producer_request(id, TRANSACTION_TIMEOUT_MS, raw::batch::NOBODY);
        let (answer, _) = self.line.settle(4, &request, |answer| answer.error_code);
        assert_eq!(answer.error_code, 0, "{}: InitProducerId", self.name);
        Pid { id: answer.producer_id.0, epoch: answer.producer_epoch }
    }

    /// Builds a batch of new records and advances the sequence number.
    fn batch(&mut self, attempt: usize, part: Part, producer: Pid) -> (Vec<Value>, Batch) {
        let count = 1 + self.dice.roll(3);
        let values: Vec<_> = (0..count).map(|_| self.run.history.lock().write(attempt, part, None)).collect();
        let sequence = self.sequences.entry((producer, part)).or_default();
        let mut batch = Batch::idempotent(producer, *sequence, 0);
        *sequence += i32::try_from(count).unwrap();
        let payload = |value: &Value| (None, Some(format!("{value} {}", self.dice.padding()).into_bytes()));
        batch.records = values.iter().map(payload).collect();
        (values, batch)
    }

    /// Sends a batch with retries. The caller chooses whether to give up after a lost response.
    fn append(&mut self, (values, batch): &(Vec<Value>, Batch), txn: bool, insist: bool) -> Result<(), Stopped> {
        let part = self.run.history.lock().part_of(values[0]);
        let id = txn.then_some(self.name.as_str());
        let request = produce_request(part.topic.name(), part.number, id, batch.bytes());
        let version = self.protocol.produce_version();
        let appended = if insist {
            Appended::of(&self.line.settle(version, &request, |answer| Appended::of(answer).code).0)
        } else {
            Appended::of(&self.line.ask(version, &request).ok_or(Stopped::Lost)?)
        };
        self.line.note(appended.code);
        let mut history = self.run.history.lock();
        for (n, value) in (0_i64..).zip(values) {
            match appended.code {
                0 => history.acknowledged(*value, Some(appended.base_offset + n)),
                DUPLICATE_SEQUENCE_NUMBER => history.acknowledged(*value, None),
                code => return Err(Stopped::Refused(code)),
            }
        }
        Ok(())
    }

    /// Writes non-transactional records, retrying until they are stored.
    fn plain(&mut self) {
        if self.plain.is_none() {
            self.plain = Some(self.init(None));
        }
        let producer = self.plain.unwrap();
        let attempt = self.run.history.lock().begin(&self.name, Kind::Plain);
        let part = self.part();
        let batch = self.batch(attempt, part, producer);
        if let Err(stopped) = self.append(&batch, false, true) {
            let detail = format!("a plain batch in its turn: {stopped:?}");
            self.run.history.lock().wrong(AnomalyKind::Broker, Some(batch.0[0]), detail);
            self.plain = None;
        }
    }

    /// Sends requests with a stale epoch, which must have no effect.
    fn send_as_zombie(&mut self, over: Pid) {
        let attempt = self.run.history.lock().begin(&self.name, Kind::Fenced);
        let part = self.part();
        let (values, mut batch) = self.batch(attempt, part, over);
        batch.transactional = true;
        if self.append(&(values, batch), true, false) == Ok(()) {
            self.run.history.lock().wrong(AnomalyKind::FencedWrite, None, format!("{attempt} is acknowledged"));
        }
        if self.line.ask(3, &end_txn_request(&self.name, over, true)).is_some_and(|answer| answer.error_code == 0) {
            self.run.history.lock().wrong(AnomalyKind::FencedWrite, None, format!("a commit by {over:?} succeeds"));
        }
    }

    fn transaction(&mut self, owner: Pid) -> Result<(), Stopped> {
        let attempt = self.run.history.lock().begin(&self.name, Kind::Transaction);
        // A transaction counts as aborted until its commit is requested.
        self.run.history.lock().end(attempt, KnownOutcome::Aborted);
        for _ in 0..1 + self.dice.roll(3) {
            let part = self.part();
            if self.protocol == Protocol::Classic {
                self.add(owner, part)?;
            }
            for _ in 0..1 + self.dice.roll(3) {
                let mut batch = self.batch(attempt, part, owner);
                batch.1.transactional = true;
                let insists = self.dice.permille(500);
                self.append(&batch, true, insists)?;
            }
        }
        let lost = self.dice.permille(500) && self.stage(attempt, owner)?;
        let commit = self.dice.permille(750);
        // A lost request may still arrive. With the same epoch it could add an old offset to the next transaction, or
        // end it.
        let lost = self.end(attempt, owner, commit)? || lost;
        if lost && self.protocol == Protocol::Classic { Err(Stopped::Lost) } else { Ok(()) }
    }

    fn add(&mut self, owner: Pid, part: Part) -> Result<(), Stopped> {
        let request = add_partitions_request(&self.name, owner, &[(part.topic.name(), part.number)]);
        let code = |answer: &kafka_protocol::messages::AddPartitionsToTxnResponse| {
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        };
        let (answer, _) = self.line.settle(3, &request, code);
        refused(code(&answer))
    }

    /// Adds a group offset to the transaction. Returns whether a response was lost.
    fn stage(&mut self, attempt: usize, owner: Pid) -> Result<bool, Stopped> {
        let name = self.name.clone();
        if self.protocol == Protocol::Classic {
            let request = add_offsets_request(&name, owner, &name);
            let (answer, _) = self.line.settle(3, &request, |answer| answer.error_code);
            refused(answer.error_code)?;
        }
        self.staged += 1;
        self.run.history.lock().stage(attempt, self.staged);
        let place = (Topic::In.name(), 0, self.staged);
        let request = txn_offset_commit_request(&name, owner, &name, &Member::default(), place);
        let code =
            |answer: &kafka_protocol::messages::TxnOffsetCommitResponse| answer.topics[0].partitions[0].error_code;
        let (answer, lost) = self.line.settle(self.protocol.txn_version(), &request, code);
        refused(code(&answer)).map(|()| lost)
    }

    /// Returns whether a response was lost.
    fn end(&mut self, attempt: usize, owner: Pid, commit: bool) -> Result<bool, Stopped> {
        if commit {
            self.run.history.lock().end(attempt, KnownOutcome::Nothing);
        }
        let request = end_txn_request(&self.name, owner, commit);
        let (answer, lost) = self.line.settle(self.protocol.txn_version(), &request, |answer| answer.error_code);
        refused(answer.error_code)?;
        if commit {
            self.run.history.lock().end(attempt, KnownOutcome::Committed);
        }
        if self.protocol == Protocol::Version2 {
            self.run.version_2_ends.fetch_add(1, Ordering::Relaxed);
            self.owner = Some(Pid { id: answer.producer_id.0, epoch: answer.producer_epoch });
            if self.dice.permille(100) {
                self.send_as_zombie(owner);
            }
        }
        Ok(lost)
    }
}

fn refused(code: i16) -> Result<(), Stopped> {
    if code == 0 { Ok(()) } else { Err(Stopped::Refused(code)) }
}

impl Client for Raw<'_> {
    fn attempt(&mut self) {
        if self.dice.permille(300) {
            return self.plain();
        }
        let owner = match self.owner {
            Some(owner) => owner,
            None => {
                let name = self.name.clone();
                let owner = self.init(Some(&name));
                let is_version_2 = self.run.offers_version_2 && self.dice.permille(750);
                self.protocol = if is_version_2 { Protocol::Version2 } else { Protocol::Classic };
                if let Some(over) = self.before.take().filter(|_| self.dice.permille(500)) {
                    self.send_as_zombie(over);
                }
                self.owner.insert(owner).to_owned()
            }
        };
        if self.transaction(owner).is_err() {
            self.before = self.owner.take();
        }
    }
}
