//! The run of one seed. Clients work under faults, then the faults stop and the final state is checked.

mod mover;
mod overtaker;
mod recorder;
mod restores;
pub mod setbacks;
mod steps;
mod troubles;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::log::RetentionLimits;
use oncelog_engine::{Outcome, PartitionId, Refusal, ReplyTo};
use oncelog_runtime::harness::{Db, Harness};
use oncelog_runtime::messages::{Outgoing, PartitionMessage, Reply};
use oncelog_runtime::owners::partition::published::Availability;
use oncelog_store::mem_disk::MemDisk;

use crate::checks::after_start::Excuses;
use crate::checks::p7_memory::Unseen;
use crate::checks::recorded::Recorded;
use crate::checks::{FinalState, end_to_end, p1_durable, p2_atomic, p3_isolated, p4_fenced, p5_once, p6_live};
use crate::cluster::{Cluster, Rates, Shared};
use crate::dice::Dice;
use crate::edge::{Answered, ClientReply, Edge, Request};
use crate::history::History;
use crate::plain::{Plain, TEMPORARY_TOPICS};
use crate::process::{Context, Process};
use crate::reader::Readers;
use crate::swarm::Swarm;
use crate::vfs;
pub use restores::RestoreTotals;
use restores::Restores;

/// The virtual time allowed for all work to finish after the faults stop.
const CALM_MS: i64 = 60_000;
/// Turns within which a run must have used all of the journal.
const TURNS_MAX: u64 = 100_000;
/// Groups, each with one input partition.
const GROUPS: [&str; 2] = ["g0", "g1"];
/// Transactional ids, each with the group it works for.
const IDS: [(&str, usize); 4] = [("t0", 0), ("t1", 0), ("t2", 1), ("t3", 1)];

pub struct Run {
    pub swarm: Swarm,
    /// The broker.
    pub harness: Harness,
    /// Steps of owners, syncs and flushes so far.
    pub turns: u64,
    /// What the history had in the end.
    pub recorded: Recorded,
    dice: Dice,
    /// In some runs, decides when the broker stands still. The other runs draw no number for that.
    pauses: Option<Dice>,
    edge: Edge,
    history: History,
    readers: Readers,
    /// The partition of each DeleteRecords that this process has not answered.
    deletions: Vec<(ReplyTo, PartitionId)>,
    unseen: Unseen,
    excuses: Excuses,
    coverage: steps::Coverage,
    processes: Vec<Process>,
    plains: Vec<Plain>,
    outputs: Vec<PartitionId>,
    inputs: Vec<PartitionId>,
    now_ms: i64,
    whos: usize,
    /// Whether the last turn opened a risky window; see [`Swarm::aimed`].
    is_at_risk: bool,
    cluster: Option<Shared>,
    restores: Restores,
    recorder: Option<recorder::Recorder>,
    /// In one run of four, until it calms down.
    overtaker: Option<overtaker::Overtaker>,
    setbacks: Option<setbacks::Setbacks>,
}

/// What a run simulates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Node,
    Cluster,
}

impl Mode {
    /// The faults of the bucket come from the rules for the leader's disk, which checks can suspend.
    pub(crate) fn cluster(self, dice: &mut Dice) -> Option<Shared> {
        let rates = (self == Self::Cluster).then(|| Rates { bucket_faults: 0, ..Rates::new(dice) })?;
        Some(Cluster::new(dice.draw(), rates).shared())
    }
}

/// Mounts the disk for SQLite. Each thread has one harness at a time.
pub(crate) fn mount(disk: &MemDisk) -> PathBuf {
    static THREADS: AtomicU64 = AtomicU64::new(0);
    thread_local! {
        static NAME: String = format!("run{}", THREADS.fetch_add(1, Ordering::Relaxed));
    }
    NAME.with(|name| {
        vfs::mount(name, disk);
        PathBuf::from(format!("/{name}"))
    })
}

impl Run {
    /// The run of a seed, before its first step.
    #[must_use]
    pub fn new(seed: u64, mode: Mode, tracing: bool) -> Self {
        vfs::begin_again();
        let mut dice = Dice::new(seed);
        let mut swarm = Swarm::new(&mut dice);
        swarm.reused = if seed % 4 == 2 { 2 } else { 0 };
        let cluster = mode.cluster(&mut dice);
        if cluster.is_some() {
            (swarm.how.journal_bytes, swarm.switches_journal) = (0, false);
        }
        let mut harness =
            Harness::on(swarm.how, cluster.as_ref().map_or(Db::Simulated { mount, wal: None }, Cluster::db));
        harness.tracing = tracing;
        let inputs = harness.topic("in", i32::try_from(GROUPS.len()).unwrap());
        let outputs = harness.topic("out", 3);
        let mut run = Self {
            excuses: Excuses { has_tools: swarm.operator > 0, ..Excuses::default() },
            swarm,
            harness,
            turns: 0,
            dice,
            pauses: Some(Dice::new(!seed)).filter(|_| seed % 5 == 4),
            edge: Edge::default(),
            history: History::default(),
            readers: Readers::default(),
            deletions: Vec::new(),
            coverage: steps::Coverage::default(),
            unseen: Unseen::default(),
            processes: Vec::new(),
            plains: Vec::new(),
            outputs,
            overtaker: seed.is_multiple_of(4).then(|| overtaker::Overtaker::new(seed, inputs[0])),
            inputs,
            now_ms: 0,
            whos: 0,
            is_at_risk: false,
            cluster,
            restores: Restores::new(seed),
            recorder: None,
            recorded: Recorded::default(),
            setbacks: None,
        };
        if seed % 2 == 1 {
            run.begin_recording(seed);
        }
        for (id, group) in IDS {
            let process = run.process(id, group);
            run.processes.push(process);
        }
        let commits = (run.who(), run.inputs[0]);
        let others = [run.who(), run.who(), run.who(), run.who(), run.who()];
        run.plains = vec![
            Plain::commits(commits.0, "c", commits.1),
            Plain::idempotent(others[0]),
            Plain::idempotent(others[1]),
            Plain::writes(others[2]),
            Plain::writes(run.who()),
            Plain::topics(others[3]),
            Plain::aborts(others[4]),
        ];
        run
    }

    fn who(&mut self) -> usize {
        self.whos += 1;
        self.whos
    }

    fn process(&mut self, id: &str, group: usize) -> Process {
        let who = self.who();
        Process::new(who, id, GROUPS[group], self.inputs[group], &self.outputs)
    }

    /// Returns the numbers of attempts, acknowledged commits, acknowledged aborts and batches.
    #[must_use]
    pub fn counts(&self) -> [usize; 4] {
        let reported =
            |outcome| self.history.attempts.iter().filter(|attempt| attempt.reported == Some(outcome)).count();
        let (committed, aborted) = (reported(Outcome::Commit), reported(Outcome::Abort));
        [self.history.attempts.len(), committed, aborted, self.history.batches.len()]
    }

    #[must_use]
    pub fn restore_totals(&self) -> RestoreTotals {
        RestoreTotals {
            crossed_gaps: self.restores.unused.crossed,
            crossed_hidden_gaps: self.restores.unused.crossed_hidden,
            ..self.restores.totals
        }
    }

    /// How often the data has gone back, or the broker has fenced as if it had.
    fn restores_so_far(&self) -> u64 {
        self.restores.totals.restores
            + self.cluster.as_ref().map_or(0, |cluster| cluster.borrow().restores)
            + self.setbacks.as_ref().map_or(0, |setbacks| setbacks.sequels.len() as u64)
    }

    /// Runs to completion, and panics on a violation.
    pub fn go(&mut self) {
        while self.turns < self.swarm.turns || !self.is_covered() {
            assert!(self.turns < TURNS_MAX, "the run does not exercise the journal: {:?}", self.coverage);
            let before = self.turns;
            self.step();
            if self.turns > before {
                if self.dice.once_in(self.swarm.trims) && self.harness.broken.is_none() {
                    self.trim();
                }
                if self.cluster.is_none() && self.harness.broken.is_none() && self.dice.once_in(40) {
                    self.harness.close_file(self.dice.index(1_000));
                }
                self.back_up_or_restore();
                self.copy_or_set_back();
                self.trouble();
            }
            self.restart_if_failed();
        }
        self.quiesce();
        if self.cluster.is_none() {
            crate::checks::erased::check(&mut self.harness);
        }
        self.judge();
    }

    // ---- steps ----

    fn step(&mut self) {
        match self.dice.roll(8) {
            0..=3 => self.broker_step(),
            4 => {
                if let Some(exchange) = self.edge.arrived(self.now_ms) {
                    self.arrive(exchange);
                }
            }
            5 => self.client_step(),
            6 => {
                if let Some(answered) = self.edge.take_response(self.now_ms) {
                    self.on_response(&answered);
                }
            }
            _ => self.time_passes(),
        }
        if let Some(cluster) = self.cluster.as_ref().filter(|_| self.harness.broken.is_none() && self.dice.once_in(6)) {
            Cluster::step_beside(cluster, &mut self.harness);
        }
        self.record();
        if let Some(overtaker) = self.overtaker.as_mut().filter(|_| self.harness.broken.is_none()) {
            overtaker.act(&mut self.harness);
        }
        self.collect();
        if self.dice.once_in(20) && !self.harness.lost_power() && self.harness.broken.is_none() {
            self.read();
        }
    }

    /// Whether any work is ready without advancing the clock.
    fn is_anything_now(&self) -> bool {
        let harness = &self.harness;
        let messages = !harness.inbox.is_empty() || harness.is_due() || harness.is_frame_due();
        let parts = harness.parts.values().any(|entry| !entry.mailbox.is_empty() || entry.sync.is_some());
        messages || parts || self.edge.next_ms().is_some_and(|at| at <= self.now_ms)
    }

    fn time_passes(&mut self) {
        if let Some(ms) = self.pauses.as_mut().and_then(|dice| dice.once_in(60).then(|| dice.ms(30_000))) {
            self.now_ms += ms;
            return self.harness.stand_still(ms);
        }
        // When idle, the clock jumps to the next event. Otherwise it occasionally advances a little.
        let ms = match self.edge.next_ms() {
            _ if self.dice.once_in(self.swarm.leap) => self.dice.ms(8_000),
            Some(at) if !self.is_anything_now() => (at - self.now_ms).clamp(1, 500),
            _ if !self.is_anything_now() => self.dice.ms(60),
            _ => self.dice.ms(4),
        };
        self.advance(ms);
    }

    fn advance(&mut self, ms: i64) {
        self.now_ms += ms;
        self.harness.advance(ms);
    }

    /// Whether the request is a plain OffsetCommit that its client has overtaken. No transaction protects those.
    fn is_stale(&self, exchange: &crate::edge::Exchange) -> bool {
        let Request::Commit { offset, .. } = &exchange.request else { return false };
        self.plains.iter().any(|plain| plain.who == exchange.who && plain.has_moved_on(offset.1))
    }

    fn arrive(&mut self, mut exchange: crate::edge::Exchange) {
        if self.harness.broken.is_some() || self.is_stale(&exchange) {
            return;
        }
        exchange.fenced = p4_fenced::is_fenced(&exchange, &self.history);
        exchange.open = match &exchange.request {
            Request::AbortTxn { id } => self.history.open(|attempt, _| attempt.id == *id),
            Request::Mark { producer, part, .. } => {
                self.history.open(|attempt, batch| attempt.producer == *producer && batch.part == *part)
            }
            _ => None,
        };
        self.edge.deliver(&mut self.harness, exchange);
    }

    fn client_step(&mut self) {
        let many = self.processes.len() + self.plains.len();
        // Transactional clients are chosen more often.
        let chosen = if self.dice.once_in(3) { self.dice.index(many) } else { self.dice.index(self.processes.len()) };
        let mut context = Context {
            now_ms: self.now_ms,
            edge: &mut self.edge,
            history: &mut self.history,
            swarm: &self.swarm,
            dice: &mut self.dice,
        };
        match self.processes.get_mut(chosen) {
            Some(process) => process.act(&mut context),
            None => {
                let harness = &self.harness;
                let parts = Self::writable(harness, &self.outputs);
                let plain = &mut self.plains[chosen - self.processes.len()];
                plain.forget(|part| !harness.parts.contains_key(&part));
                plain.act(&parts, &mut context);
            }
        }
        self.replace_processes();
    }

    /// Partitions that clients without transactions write to.
    fn writable(harness: &Harness, outputs: &[PartitionId]) -> Vec<PartitionId> {
        let passing = TEMPORARY_TOPICS.iter().filter_map(|name| harness.catalog.topic(name));
        outputs.iter().copied().chain(passing.flat_map(|topic| topic.parts.clone())).collect()
    }

    /// Replaces dead processes, and sometimes starts a replacement while the old process still runs.
    fn replace_processes(&mut self) {
        for (at, (id, group)) in IDS.into_iter().enumerate() {
            let early = self.dice.once_in(self.swarm.takeover.saturating_mul(4));
            if self.processes[at].dead || (early && self.processes.len() < IDS.len() + 4) {
                let next = self.process(id, group);
                let former = std::mem::replace(&mut self.processes[at], next);
                if !former.dead {
                    self.processes.push(former);
                }
            }
        }
        let mut place = 0;
        self.processes.retain(|process| {
            place += 1;
            place <= IDS.len() || !process.dead
        });
    }

    fn on_response(&mut self, answered: &Answered) {
        let (who, number) = (answered.exchange.who, answered.exchange.number);
        let mut context = Context {
            now_ms: self.now_ms,
            edge: &mut self.edge,
            history: &mut self.history,
            swarm: &self.swarm,
            dice: &mut self.dice,
        };
        if let Some(process) = self.processes.iter_mut().find(|process| process.who == who) {
            process.on_response(number, &answered.reply, &mut context);
        } else if let Some(plain) = self.plains.iter_mut().find(|plain| plain.who == who) {
            plain.on_response(number, &answered.reply, &mut context);
        }
    }

    /// Records the broker's replies in the history and sends them to the clients.
    fn collect(&mut self) {
        self.note_offsets();
        self.collect_for_recorder();
        self.overtaker.iter_mut().for_each(|overtaker| overtaker.collect(&mut self.harness));
        for answered in self.edge.collect(&mut self.harness) {
            self.promise(&answered);
            self.edge.send_response(answered, self.now_ms, &self.swarm, &mut self.dice);
        }
    }

    /// Any step may be the last before a crash, so the offsets are looked at after each.
    fn note_offsets(&mut self) {
        for (to, part) in self.deletions.extract_if(.., |(to, _)| self.harness.has_reply(*to)) {
            if let Some(Reply::LogStart(start)) = self.harness.replies.get(&to) {
                self.readers.told.start(part, *start);
            }
        }
        if self.harness.broken.is_none() && !self.harness.disk.power().is_off() {
            for part in self.harness.parts.keys() {
                self.readers.told.view(*part, self.harness.published(*part));
            }
        }
    }

    fn promise(&mut self, answered: &Answered) {
        p4_fenced::check(answered);
        p4_fenced::check_own_init(answered, &mut self.history);
        let attempt = answered.exchange.attempt;
        match (&answered.exchange.request, &answered.reply) {
            (Request::Init { id, .. }, ClientReply::Producer(producer)) => match id {
                Some(id) => self.history.owner(id, *producer),
                None => self.history.owner(&format!("nobody {}", answered.exchange.number), *producer),
            },
            (Request::Produce { batch, .. }, ClientReply::Produced(at)) => {
                // A pipelined batch that arrives after EndTxn may land in the next transaction.
                let over = attempt.is_some_and(|attempt| self.history.attempts[attempt].reported.is_some());
                if !over {
                    self.history.acked(*batch, *at);
                    self.note_acked(*batch);
                }
            }
            (Request::Produce { .. }, ClientReply::Refused(Refusal::OutOfOrderSequence)) => {
                if let Some(attempt) = attempt.filter(|_| answered.exchange.has_other_records) {
                    self.history.lacks_records(attempt);
                }
            }
            (Request::End { outcome, .. }, ClientReply::Done) => {
                if let Some(attempt) = attempt {
                    self.history.reported(attempt, *outcome);
                }
            }
            (Request::End { outcome, .. }, ClientReply::Producer(next)) => {
                if let Some(attempt) = attempt {
                    self.history.reported(attempt, *outcome);
                    self.history.successor(attempt, *next);
                }
            }
            (Request::AbortTxn { .. } | Request::Mark { .. }, ClientReply::Done) => {
                answered.exchange.open.into_iter().for_each(|attempt| self.history.aborted(attempt));
            }
            (Request::Position { group, part }, ClientReply::Position(OffsetLookup::At(position))) => {
                self.history.position(group, *part, position.offset);
            }
            (Request::Position { group, part }, ClientReply::Position(OffsetLookup::Absent)) => {
                let before = self.history.positions.get(&(group.clone(), *part));
                assert_eq!(before, None, "P1, P7: the offset of {group} is gone");
            }
            (Request::Commit { group, offset }, ClientReply::Done) => self.history.position(group, offset.0, offset.1),
            _ => {}
        }
    }

    /// Deletes records, either by size-based retention or below a chosen offset.
    fn trim(&mut self) {
        let part = self.dice.pick(&self.outputs);
        let view = self.harness.published(part);
        if view.availability != Availability::Open {
            return;
        }
        if self.dice.once_in(2) {
            let bytes = Some(200 + u64::try_from(self.dice.ms(3_000)).unwrap());
            self.harness.retain(part, RetentionLimits { bytes, age_ms: None });
            if self.cluster.is_none() && self.dice.once_in(2) {
                self.harness.request_erasure();
            }
            return;
        }
        let some = self.dice.ms(view.high_watermark - view.log_start + 1);
        let to = self.harness.next_reply_to();
        self.deletions.push((to, part));
        let message = PartitionMessage::DeleteRecords { offset: view.log_start + some, to };
        self.harness.deliver(Outgoing::Partition(part, message));
    }

    fn read(&mut self) {
        self.restores.unused.check(&self.harness);
        let parts: Vec<PartitionId> = self.harness.parts.keys().copied().collect();
        for part in parts {
            self.unseen.look(&self.harness, part, &mut self.readers);
            self.readers.look(&self.harness, part, &self.history);
        }
    }

    // ---- the end ----

    /// Stops injecting faults and lets the clients finish their work.
    fn quiesce(&mut self) {
        self.overtaker = None;
        self.restart_if_failed();
        self.cluster.iter().for_each(|cluster| cluster.borrow_mut().calm());
        if self.keep_recording() || self.cluster.is_some() {
            // A cache that has failed ends its process at the next confirm.
            self.cut_power();
        }
        self.harness.disk.faults().clear();
        self.harness.disk.power().on();
        let calm = Swarm { how: self.swarm.how, turns: 0, ..Swarm::calm() };
        self.swarm = calm;
        self.pauses = None;
        self.outlast_failures();
        self.processes.iter_mut().for_each(|process| process.closing = true);
        let end_ms = self.now_ms + CALM_MS;
        while self.processes.iter().any(Process::is_busy) {
            let busy: Vec<&Process> = self.processes.iter().filter(|process| process.is_busy()).collect();
            assert!(self.now_ms < end_ms, "P6: stuck: {busy:?}");
            for _ in 0..30 {
                self.step();
                self.restart_if_failed();
            }
            self.advance(5);
        }
        self.harness.run_for(15_000);
        self.collect();
        let parts: Vec<PartitionId> = self.harness.parts.keys().copied().collect();
        for part in parts {
            self.harness.load(part);
        }
        self.harness.run_for(1_000);
        self.collect();
        assert_eq!(self.harness.broken, None, "P8: the process ends in the calm");
    }

    /// Runs until every partition is back in service. A failed write-back that nothing has reported yet could end the
    /// process at any later time, so a power cut brings that forward.
    fn outlast_failures(&mut self) {
        let end_ms = self.now_ms + 2 * CALM_MS;
        self.harness.settle();
        self.restart_if_failed();
        if self.harness.disk.has_unreported_error() {
            self.cut_power();
        }
        while let Some(part) = self.harness.find(|entry| entry.lifecycle.damage().is_some()) {
            assert!(self.now_ms < end_ms, "P6: {:?}", self.harness.parts[&part].lifecycle.damage());
            for _ in 0..30 {
                self.step();
                self.restart_if_failed();
            }
            self.advance(200);
        }
    }

    fn judge(&mut self) {
        self.pause_recorder();
        self.read();
        p6_live::check(&self.harness);
        let outputs = self.outputs.clone();
        for (id, _) in IDS {
            p6_live::still_works(&mut self.harness, id, &outputs);
        }
        // The rows of completed decisions are deleted with the next commit, or a second later.
        self.harness.run_for(2_000);
        p6_live::check(&self.harness);
        let found = FinalState::read(&self.harness);
        p5_once::check(&self.harness, &self.history, &found);
        p2_atomic::check(&self.harness, &self.history, &found);
        p1_durable::check(&self.harness, &self.history, &found);
        p3_isolated::check(&self.harness, &self.readers);
        for (group, input) in GROUPS.iter().zip(self.inputs.clone()) {
            end_to_end::check(&mut self.harness, &self.history, &found, group, input);
        }
        for ((group, part), at) in self.history.positions.clone() {
            let now = match self.harness.offset(&group, part, true) {
                OffsetLookup::At(position) => position.offset,
                OffsetLookup::Absent | OffsetLookup::Unstable => -1,
            };
            assert!(now >= at, "P1: {group} was at {at} of {part:?} and is at {now}");
        }
        self.judge_history();
        p6_live::nothing_stored(&mut self.harness);
    }
}
