//! The broker's own dead-letter writer, one request at a time, and what its dead-letter topic holds.

use std::collections::BTreeMap;
use std::pin::Pin;

use oncelog_config::Config;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::catalog::{CreateTopic, ResourceKind};
use oncelog_engine::group::share::letters::{DeadLetterBatcher, ENABLE_CONFIG, OFFSET_HEADER};
use oncelog_engine::{Offset, PartitionId, Refusal, ReplyTo};
use oncelog_runtime::broker::ValidatedBatch;
use oncelog_runtime::dead_letters::{DeadLetterCalls, DeadLetterWriter};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::{Command, Reply};
use oncelog_runtime::owners::partition::published::Availability;

use super::Records;
use crate::counter::{Counter, resume};
use crate::dice::Dice;

pub(super) const TOPIC: &str = "dlq.table";

enum Request {
    Command(Command),
    Pack(PartitionId, DeadLetterBatcher),
    Append(PartitionId, ValidatedBatch),
}

enum Answer {
    Reply(Reply),
    Packed(DeadLetterBatcher),
}

impl Counter<Request, Answer> {
    async fn unless_refused(&self, request: Request) -> Result<Answer, Refusal> {
        match self.ask(request).await {
            Answer::Reply(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) => Err(refusal),
            answer => Ok(answer),
        }
    }
}

impl DeadLetterCalls for Counter<Request, Answer> {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        let Answer::Reply(reply) = self.unless_refused(Request::Command(command)).await? else { panic!("no reply") };
        Ok(reply)
    }

    async fn pack(&self, from: PartitionId, packing: DeadLetterBatcher) -> Result<DeadLetterBatcher, Refusal> {
        let Answer::Packed(packed) = self.unless_refused(Request::Pack(from, packing)).await? else {
            panic!("not packed")
        };
        Ok(packed)
    }

    async fn append(&self, to: PartitionId, batch: ValidatedBatch) -> Result<(), Refusal> {
        let answer = self.unless_refused(Request::Append(to, batch)).await?;
        assert!(
            matches!(answer, Answer::Reply(Reply::Produced(_) | Reply::Duplicate(_))),
            "an append has another reply"
        );
        Ok(())
    }

    async fn create_topic(&self, _: CreateTopic) -> Result<(), Refusal> {
        panic!("the dead-letter writer creates a topic although that is off")
    }

    fn wall_ms(&self) -> i64 {
        0
    }
}

pub(super) struct Letters {
    pub(super) part: PartitionId,
    counter: Counter<Request, Answer>,
    dead_letter_writer: Pin<Box<dyn Future<Output = ()>>>,
    asked: Option<ReplyTo>,
    /// While it is not calm, some appends get no answer although they are stored.
    pub(super) is_calm: bool,
}

impl Letters {
    pub(super) fn new(harness: &mut Harness) -> Self {
        let part = harness.topic(TOPIC, 1)[0];
        super::workers::configure_as(harness, ResourceKind::TOPIC, TOPIC, &[(ENABLE_CONFIG, "true")]);
        Self::starting(part)
    }

    /// A dead-letter writer as it is after a start.
    pub(super) fn starting(part: PartitionId) -> Self {
        let counter = Counter::new();
        let mut dead_letter_writer = DeadLetterWriter::new(counter.clone(), &Config::builtin());
        let rounds = async move {
            loop {
                drop(dead_letter_writer.pass().await);
            }
        };
        Self { part, counter, dead_letter_writer: Box::pin(rounds), asked: None, is_calm: false }
    }

    /// Lets the dead-letter writer go on to its next request.
    pub(super) fn act(&mut self, harness: &mut Harness, dice: &mut Dice) {
        if let Some(to) = self.asked.take_if(|to| harness.has_reply(*to)) {
            self.counter.answer(Answer::Reply(harness.take_reply(to)));
        }
        assert!(resume(&mut self.dead_letter_writer).is_pending());
        let unanswered = Answer::Reply(Reply::Refused(Refusal::NotLeaderOrFollower));
        match self.counter.take_request() {
            None => {}
            Some(Request::Command(command)) => self.asked = Some(harness.send(command)),
            Some(Request::Pack(from, packing)) => {
                self.counter.answer(pack(harness, from, packing).unwrap_or(unanswered))
            }
            Some(Request::Append(to, batch)) => {
                self.asked =
                    Some(harness.send_batch(batch.bytes, None, to)).filter(|_| self.is_calm || !dice.once_in(10));
                if self.asked.is_none() {
                    self.counter.answer(unanswered);
                }
            }
        }
    }

    /// Returns the offsets that have letters, or `None` while the topic cannot be read.
    pub(super) fn check(&self, harness: &Harness, truth: &Records) -> Option<BTreeMap<Offset, bool>> {
        let view = Some(harness.published(self.part)).filter(|view| view.availability == Availability::Open)?;
        let mut lettered = BTreeMap::new();
        for batch in harness.read_span(self.part, 0, view.high_watermark) {
            assert_eq!(batch.marker, None, "T-756: a restore shows a marker in a topic without transactions");
            let bytes = assemble(&batch.header, &batch.payload);
            for letter in BatchContents::of(&bytes, usize::MAX).unwrap().records().map(Result::unwrap) {
                let (_, named) = letter.headers().find(|(name, _)| *name == OFFSET_HEADER.as_bytes()).unwrap();
                let offset: Offset = str::from_utf8(named.unwrap()).unwrap().parse().unwrap();
                let copy = letter.key.map(|key| (key.to_vec(), letter.value.map(<[u8]>::to_vec)));
                assert!(
                    copy.is_none() || copy.as_ref() == truth.get(&offset),
                    "the letter of {offset} has another record"
                );
                assert_eq!(
                    lettered.insert(offset, copy.is_some()),
                    None,
                    "G-709: the record at {offset} has two letters"
                );
            }
        }
        Some(lettered)
    }
}

fn pack(harness: &Harness, from: PartitionId, mut packing: DeadLetterBatcher) -> Option<Answer> {
    let view = Some(harness.published(from)).filter(|view| view.availability == Availability::Open)?;
    while let Some(offset) = packing.wanted() {
        let rest =
            if offset < view.log_start { Vec::new() } else { harness.read_span(from, offset, view.high_watermark) };
        let found = rest.first().filter(|batch| batch.header.base_offset <= offset);
        let bytes = found.map(|batch| assemble(&batch.header, &batch.payload));
        packing.add_from(bytes.as_ref().map(|bytes| BatchContents::of(bytes, usize::MAX).unwrap()).as_ref());
    }
    Some(Answer::Packed(packing))
}
