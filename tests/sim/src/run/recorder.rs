//! The broker's own writer of the history, one request at a time, in half of the runs.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use oncelog_cluster::FORMAT;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::samples::assemble;
use oncelog_engine::history::{self, UnwrittenHistoryRow};
use oncelog_engine::{PartitionId, Refusal, ReplyTo, TopicId};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::harness::build::HistorySetting;
use oncelog_runtime::history::{HistoryCalls, HistoryWriter};
use oncelog_runtime::messages::{Command, HistoryCommand, Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::partition::published::Availability;

use super::Run;
use super::mover::{self, Mover};
use crate::checks::rebuilt;
use crate::checks::recorded::{self, Reasons};
use crate::counter::{Counter, resume};
use crate::dice::Dice;
use crate::witness::Witness;

/// A limit that two or three entries fill.
const FEW_BYTES: usize = 700;
/// The group's offsets get a request once in so many steps.
const MOVER_PACE: u64 = 25;

enum Request {
    Command(Command),
    LastKey(PartitionId),
    Append(PartitionId, Vec<Arc<UnwrittenHistoryRow>>),
}

enum Answer {
    Reply(Reply),
    Key(Option<(Vec<u8>, i64)>),
}

impl Counter<Request, Answer> {
    async fn granted(&self, request: Request) -> Result<Answer, Refusal> {
        match self.ask(request).await {
            Answer::Reply(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) => Err(refusal),
            answer => Ok(answer),
        }
    }
}

impl HistoryCalls for Counter<Request, Answer> {
    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        let Answer::Reply(reply) = self.granted(Request::Command(command)).await? else { panic!("no reply") };
        Ok(reply)
    }

    async fn create_topic(&self) -> Result<(), Refusal> {
        let topic = (history::new_topic(None, &[]), history::topic_id(TopicId([9; 16])));
        self.request(Command::CreateTopics(vec![topic])).await.map(drop)
    }

    async fn gather(&self) {}

    async fn last_key(&self, part: PartitionId) -> Result<Option<(Vec<u8>, i64)>, Refusal> {
        let Answer::Key(key) = self.granted(Request::LastKey(part)).await? else { panic!("no key") };
        Ok(key)
    }

    async fn append(&self, part: PartitionId, records: Vec<Arc<UnwrittenHistoryRow>>) -> Result<(), Refusal> {
        self.granted(Request::Append(part, records)).await.map(drop)
    }
}

pub(super) struct Recorder {
    /// These choices have their own dice, so that a seed without a history does not depend on them.
    dice: Dice,
    /// The writer acts once in so many steps.
    pace: u64,
    /// One start in so many has the history off.
    off_rate: u64,
    may_lack_space: bool,
    began_in_old_format: bool,
    damaged: BTreeSet<PartitionId>,
    witness: Witness,
    writer: Option<Writer>,
    /// `None` once the run calms down.
    mover: Option<Mover>,
}

struct Writer {
    counter: Counter<Request, Answer>,
    passes: Pin<Box<dyn Future<Output = ()>>>,
    asked: Option<ReplyTo>,
}

impl Writer {
    fn new() -> Self {
        let counter = Counter::new();
        let mut writer = HistoryWriter::new(counter.clone());
        let passes = async move {
            loop {
                // The next pass repeats one that has failed.
                let _failed = writer.pass().await;
            }
        };
        Self { counter, passes: Box::pin(passes), asked: None }
    }

    fn collect(&mut self, harness: &mut Harness) {
        if let Some(to) = self.asked.take_if(|to| harness.has_reply(*to)) {
            self.counter.answer(Answer::Reply(harness.take_reply(to)));
        }
    }

    /// Lets the writer go on to its next request.
    fn act(&mut self, harness: &mut Harness) {
        self.collect(harness);
        assert!(resume(&mut self.passes).is_pending());
        match self.counter.take_request() {
            None => {}
            Some(Request::Command(command)) => self.asked = Some(harness.send(command)),
            Some(Request::LastKey(part)) => self.counter.answer(last_key(harness, part)),
            Some(Request::Append(part, records)) => {
                self.asked = Some(harness.send_batch(history::batch_of(&records).unwrap(), None, part));
            }
        }
    }
}

fn last_key(harness: &mut Harness, part: PartitionId) -> Answer {
    if !harness.parts.contains_key(&part) || harness.published(part).availability != Availability::Open {
        harness.deliver(Outgoing::Partition(part, PartitionMessage::Load));
        return Answer::Reply(Reply::Refused(Refusal::NotLeaderOrFollower));
    }
    let last = harness.read(part, false).into_iter().rfind(|batch| batch.header.count > 0 && batch.marker.is_none());
    let Some(bytes) = last.map(|batch| assemble(&batch.header, &batch.payload)) else { return Answer::Key(None) };
    let contents = BatchContents::of(&bytes, usize::MAX).unwrap();
    let record = contents.records().last().unwrap().unwrap();
    Answer::Key(record.key.map(|key| (key.to_vec(), record.timestamp)))
}

impl Run {
    /// Restarts the broker with a history, and with a witness of its commits.
    pub(super) fn begin_recording(&mut self, seed: u64) {
        let mut dice = Dice::new(seed.rotate_left(32));
        let is_tight = dice.once_in(3);
        if is_tight {
            self.harness.options.portions.waiting_history_bytes = FEW_BYTES;
        }
        let witness = Witness::default();
        let watcher = witness.clone();
        self.harness.wrap_store = Some(Rc::new(move |store, rows, history| watcher.watch(store, rows, history)));
        self.recorder = Some(Recorder {
            pace: dice.pick(&[2, 10, 60]),
            off_rate: dice.pick(&[0, 0, 0, 4]),
            may_lack_space: is_tight || self.swarm.no_space > 0,
            began_in_old_format: self.cluster.as_ref().is_some_and(|cluster| cluster.borrow().rates.upgrades > 0),
            damaged: BTreeSet::new(),
            dice,
            witness,
            writer: Some(Writer::new()),
            mover: Some(Mover::default()),
        });
        self.harness.options.history = HistorySetting::On;
        self.harness.kill_and_restart();
    }

    pub(super) fn record(&mut self) {
        if let Some(recorder) = &mut self.recorder {
            let damaged = self.harness.parts.iter().filter(|(_, entry)| entry.lifecycle.damage().is_some());
            recorder.damaged.extend(damaged.map(|(part, _)| *part));
        }
        if let Some(Recorder { dice, pace, writer: Some(writer), .. }) = &mut self.recorder
            && self.harness.broken.is_none()
            && dice.once_in(*pace)
        {
            writer.act(&mut self.harness);
        }
        if let Some(Recorder { dice, mover: Some(mover), .. }) = &mut self.recorder
            && self.harness.broken.is_none()
            && dice.once_in(MOVER_PACE)
            // A cluster in an earlier format records no reset.
            && self.cluster.as_ref().is_none_or(|it| it.borrow_mut().leader().writer.replicated_state().format() == FORMAT)
        {
            mover.act(&mut self.harness, [self.inputs[0], self.inputs[1]], dice);
        }
    }

    /// Call this before the edge collects, which drops the replies that it does not know.
    pub(super) fn collect_for_recorder(&mut self) {
        if let Some(Recorder { writer: Some(writer), .. }) = &mut self.recorder {
            writer.collect(&mut self.harness);
        }
        if let Some(Recorder { mover: Some(mover), .. }) = &mut self.recorder {
            mover.collect(&mut self.harness);
        }
    }

    /// Call this before each start.
    pub(super) fn restart_recorder(&mut self) {
        let Some(recorder) = &mut self.recorder else { return };
        let is_off = recorder.dice.once_in(recorder.off_rate);
        self.harness.options.history = if is_off { HistorySetting::Off } else { HistorySetting::On };
        recorder.writer = (!is_off).then(Writer::new);
        recorder.mover = recorder.mover.take().map(|_| Mover::default());
    }

    /// Returns whether the broker must start again, because its history is off.
    pub(super) fn keep_recording(&mut self) -> bool {
        let Some(recorder) = &mut self.recorder else { return false };
        recorder.off_rate = 0;
        recorder.mover = None;
        // Decisions wait for a slow writer, and the clients must finish in time.
        recorder.pace = 2;
        recorder.writer.is_none()
    }

    /// The last checks run without the writer, so their decisions must not wait for it.
    pub(super) fn pause_recorder(&mut self) {
        if self.recorder.is_some() {
            self.harness.send(Command::History(HistoryCommand::Failed));
        }
    }

    /// Lets the writer finish, and compares the history with the stored decisions.
    pub(super) fn judge_history(&mut self) {
        let restores = self.restores_so_far();
        let Some(Recorder { writer: Some(writer), witness, may_lack_space, began_in_old_format, damaged, .. }) =
            &mut self.recorder
        else {
            return;
        };
        for _ in 0..1_000 {
            writer.act(&mut self.harness);
            self.harness.run_for(300);
            if self.harness.coordinator().waiting_rows(0).next().is_none() {
                let reasons = Reasons { may_lack_space: *may_lack_space, restores, damaged: damaged.clone() };
                let part = self.harness.catalog.history().and_then(|topic| topic.part(0));
                self.harness.load(part.expect("P6: there is no history"));
                self.recorded = recorded::check(&self.harness, &witness.stored(), &reasons);
                let groups = [mover::GROUP].into_iter().chain(super::GROUPS);
                let is_old = *began_in_old_format;
                self.recorded.rebuilt = groups.map(|group| rebuilt::check(&mut self.harness, group, is_old)).sum();
                return assert_eq!(self.harness.coordinator().waiting_history_bytes(), 0, "P6: the history miscounts");
            }
        }
        panic!("P6: entries stay in the store");
    }
}
