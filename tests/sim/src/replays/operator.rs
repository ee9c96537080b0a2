//! The broker's own replay, one request at a time.

use std::ops::Range;
use std::pin::Pin;
use std::task::Poll;

use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::{Offset, PartitionId, Producer, Refusal, ReplyTo};
use oncelog_runtime::broker::ValidatedBatch;
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{Command, Reply};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_runtime::reading::log_reads::ReadBatches;
use oncelog_runtime::replay::{CommitReplay, ReplayCalls, ReplayError};
use oncelog_store::log::{LogRead, ReadMode, ReadOutcome};

use crate::counter::{Counter, resume};

enum Request {
    Command(Command),
    Read(PartitionId, Range<Offset>),
    Append(PartitionId, Vec<ValidatedBatch>),
    Pause,
}

enum Answer {
    Replies(Vec<Reply>),
    Batches(Result<ReadBatches, Refusal>),
}

impl Counter<Request, Answer> {
    async fn replies(&self, request: Request) -> Vec<Result<Reply, Refusal>> {
        let Answer::Replies(replies) = self.ask(request).await else { panic!("no replies") };
        let result = |reply| match reply {
            Reply::Refused(refusal) | Reply::RefusedAt(refusal, _) => Err(refusal),
            reply => Ok(reply),
        };
        replies.into_iter().map(result).collect()
    }
}

impl ReplayCalls for Counter<Request, Answer> {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        self.replies(Request::Command(command)).await.pop().expect("one reply")
    }

    async fn read(&self, part: PartitionId, offsets: Range<Offset>) -> Result<ReadBatches, Refusal> {
        let Answer::Batches(batches) = self.ask(Request::Read(part, offsets)).await else { panic!("no batches") };
        batches
    }

    async fn append(&self, part: PartitionId, batches: Vec<ValidatedBatch>) -> Result<(), Refusal> {
        // The broker would ask the coordinator about a batch without a grant, and be refused.
        let is_stored = |reply| {
            matches!(reply, Reply::Produced(_) | Reply::Duplicate(_)).then_some(()).ok_or(Refusal::InvalidTxnState)
        };
        self.replies(Request::Append(part, batches)).await.into_iter().try_for_each(|reply| is_stored(reply?))
    }

    async fn pause(&self) {
        self.ask(Request::Pause).await;
    }
}

pub(super) struct Operator {
    /// That of the lost commit.
    pub(super) producer: Producer,
    counter: Counter<Request, Answer>,
    replay: Pin<Box<dyn Future<Output = Result<(), ReplayError>>>>,
    asked: Option<Vec<ReplyTo>>,
}

impl Operator {
    pub(super) fn replaying(lost: NumberedTxn) -> Self {
        let counter = Counter::new();
        let calls = counter.clone();
        let producer = lost.txn.producer;
        let replay = Box::pin(async move { CommitReplay::new(&calls, &lost).run(false).await.map(drop) });
        Self { producer, counter, replay, asked: None }
    }

    /// Lets the replay go on to its next request. Returns its result when it has ended.
    pub(super) fn act(&mut self, harness: &mut Harness) -> Option<Result<(), ReplayError>> {
        if let Some(asked) = self.asked.take_if(|asked| asked.iter().all(|to| harness.has_reply(*to))) {
            self.counter.answer(Answer::Replies(asked.into_iter().map(|to| harness.take_reply(to)).collect()));
        }
        if let Poll::Ready(result) = resume(&mut self.replay) {
            return Some(result);
        }
        match self.counter.take_request()? {
            Request::Command(command) => self.asked = Some(vec![harness.send(command)]),
            Request::Read(part, offsets) => self.counter.answer(Answer::Batches(read(harness, part, offsets))),
            Request::Append(part, batches) => {
                let send = |batch: ValidatedBatch| {
                    harness.send_batch(batch.bytes, batch.id.as_ref().map(|id| id.as_str()), part)
                };
                self.asked = Some(batches.into_iter().map(send).collect());
            }
            Request::Pause => self.asked = Some(Vec::new()),
        }
        None
    }
}

/// Reads two batches at most, so that the log can change between the reads of one replay.
fn read(harness: &Harness, part: PartitionId, offsets: Range<Offset>) -> Result<ReadBatches, Refusal> {
    let view = harness.published(part);
    let reader = harness.parts[&part].shared.reader().filter(|_| view.availability == Availability::Open);
    let request = LogRead {
        from: offsets.start,
        limit: offsets.end.min(view.high_watermark),
        max_bytes: 200,
        at_least_one: true,
        memory_bytes: usize::MAX,
        mode: ReadMode::Block,
    };
    match reader.ok_or(Refusal::KafkaStorageError)?.read(&request) {
        _ if offsets.start < view.log_start => Err(Refusal::OffsetOutOfRange),
        Ok(ReadOutcome::Bytes { bytes, next_offset }) => Ok(ReadBatches { bytes, next_offset }),
        Ok(_) => Err(Refusal::OffsetOutOfRange),
        Err(_) => Err(Refusal::KafkaStorageError),
    }
}
