//! Drives a harness through injected faults, restarting the broker and retrying requests as needed.

use std::cell::Cell;
use std::path::PathBuf;

use oncelog_engine::{Refusal, ReplyTo};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::invariants::SeenByReaders;
use oncelog_runtime::harness::{Db, Harness};
use oncelog_runtime::messages::Reply;
use oncelog_runtime::owners::coordinator::Coordinator;
use oncelog_store::faults::{DiskCall, DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::MemDisk;

use super::script::Attempt;
use super::strike::{CrashKind, FaultKind, Strike};
use crate::cluster::{Cluster, KILLED, Shared};
use crate::sizes::small_disk;
use crate::vfs;

/// The number of attempts after which a request counts as stuck.
const ATTEMPTS_MAX: u32 = 40;
/// The number of refusals after which disk space is freed.
const REFUSED_BEFORE_SPACE: u32 = 7;
/// The client's retry backoff.
const PAUSE_MS: i64 = 120;
/// The number of failed startups after which disk space is freed.
const STARTS_BEFORE_SPACE: u32 = 2;
/// More steps than this without time passing mean that the broker is spinning.
const STEPS_MAX: usize = 5_000;
/// More restarts than this in one history mean that the broker cannot start.
const RESTARTS_MAX: u32 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    Serving,
    Stopping,
}

/// Which files are flushed first when both kinds have pending writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// The journal's groups. A half is settled as soon as it is left.
    Rows,
    /// The partitions' logs, so markers are written before their decision. A half is settled only when it is needed.
    Logs,
}

/// One history under way.
pub(super) struct Play {
    pub(super) harness: Harness,
    pub(super) attempts: Vec<Attempt>,
    pub(super) plain: Vec<(String, bool)>,
    order: Order,
    phase: Phase,
    strike: Option<Strike>,
    /// The fault to inject into the first restart.
    second: Option<Strike>,
    shown: SeenByReaders,
    /// Whether an unsynced write may have been lost. At worst it was an unused grant.
    pub(super) lossy: bool,
    full: bool,
    restarts: u32,
    refused: u32,
    /// The known limitations that this history hit.
    pub(super) known: Vec<&'static str>,
    /// The disk changes of the first restart.
    pub(super) recovery: Vec<DiskCall>,
    cluster: Option<Shared>,
}

thread_local! {
    static NAME: Cell<u64> = const { Cell::new(0) };
}

/// The name under which this thread's SQLite finds its disk.
fn mounted(disk: &MemDisk) -> PathBuf {
    let name = format!("points-{}", NAME.get());
    vfs::mount(&name, disk);
    PathBuf::from(format!("/{name}"))
}

/// Gives this thread a name of its own for its disks.
pub(super) fn name_thread(number: u64) {
    NAME.set(number);
}

impl Play {
    /// Starts on a disk.
    pub(super) fn on(
        how: HarnessOptions,
        order: Order,
        disk: MemDisk,
        strikes: (Option<Strike>, Option<Strike>),
        tracing: bool,
    ) -> Self {
        let (strike, second) = strikes;
        if let Some(strike) = &strike {
            strike.arm(&disk);
        }
        disk.faults().start_recording();
        let mut harness = Harness::on_disk(how, Db::Simulated { mount: mounted, wal: None }, disk);
        harness.tracing = tracing;
        Self::of(harness, order, (strike, second), None)
    }

    pub(super) fn in_cluster(how: HarnessOptions, order: Order, cluster: &Shared) -> Self {
        Self::of(Harness::on(how, Cluster::db(cluster)), order, (None, None), Some(cluster.clone()))
    }

    fn of(
        harness: Harness,
        order: Order,
        (strike, second): (Option<Strike>, Option<Strike>),
        cluster: Option<Shared>,
    ) -> Self {
        let full = strike.as_ref().is_some_and(|strike| strike.what == FaultKind::FullFromHere);
        let mut play = Self {
            harness,
            attempts: Vec::new(),
            plain: Vec::new(),
            order,
            phase: Phase::Starting,
            strike,
            second,
            shown: SeenByReaders::default(),
            lossy: false,
            full,
            restarts: 0,
            refused: 0,
            known: Vec::new(),
            recovery: Vec::new(),
            cluster,
        };
        play.recover();
        play
    }

    // ---- time ----

    /// Advances time. Returns false if the broker restarted meanwhile.
    pub(super) fn wait(&mut self, ms: i64) -> bool {
        self.run_for(ms);
        self.tidy();
        if let Some(cluster) = self.cluster.as_ref().filter(|_| self.harness.broken.is_none()) {
            Cluster::step_beside(cluster, &mut self.harness);
        }
        let same = self.harness.broken.is_none();
        self.recover();
        if same {
            self.shown.check(&self.harness);
        }
        same
    }

    /// Advances time and fires each timer when it is due.
    fn run_for(&mut self, ms: i64) {
        let end = self.harness.now.mono_ms + ms;
        loop {
            let mut steps = 0;
            while self.step() {
                steps += 1;
                assert!(steps < STEPS_MAX, "P6: it does not come to rest");
            }
            let now = self.harness.now.mono_ms;
            if self.harness.broken.is_some() || now >= end {
                return;
            }
            self.harness.write_queued();
            let due = self.harness.owner.as_ref().and_then(Coordinator::deadline_mono_ms);
            self.harness.advance((due.unwrap_or(end).min(end) - now).max(1));
        }
    }

    fn step(&mut self) -> bool {
        let harness = &mut self.harness;
        if self.order == Order::Rows && harness.commits().is_settlement_due() {
            harness.settle();
        }
        harness.extend();
        let coordinator_first = !harness.inbox.is_empty() || harness.is_due();
        if self.order == Order::Rows || harness.broken.is_some() || coordinator_first {
            return harness.step_anything();
        }
        if let Some(part) = harness.find(|entry| !entry.mailbox.is_empty()) {
            harness.turn_part(part);
            return true;
        }
        if let Some(part) = harness.find(|entry| entry.sync.is_some()) {
            harness.sync_part(part);
            return true;
        }
        harness.step_anything()
    }

    /// Runs the coordinator's idle-time maintenance.
    fn tidy(&mut self) {
        let Some(owner) = self.harness.owner.as_mut().filter(|_| self.harness.broken.is_none()) else { return };
        if let Err(error) = owner.maintain(true) {
            self.harness.fail(&error.to_string());
        }
        self.harness.lost_power();
    }

    pub(super) fn make_space(&mut self) {
        self.full = false;
        self.harness.disk.faults().clear();
    }

    // ---- restarts ----

    /// Restarts a dead broker until startup succeeds.
    fn recover(&mut self) {
        self.harness.lost_power();
        while let Some(why) = self.harness.broken.clone() {
            self.restarts += 1;
            assert!(self.restarts <= RESTARTS_MAX, "it does not come up: {why}");
            let disk = self.found(&why);
            self.phase = Phase::Starting;
            if let Some(second) = self.second.take() {
                second.arm(&disk);
                self.full = second.what == FaultKind::FullFromHere;
                self.strike = Some(second);
            } else if self.full && self.restarts <= STARTS_BEFORE_SPACE {
                for kind in [Operation::Write, Operation::Create] {
                    disk.faults().add(DiskFaultRule::always(kind, "", DiskFault::NoSpace));
                }
            }
            disk.faults().start_recording();
            self.harness.restart(disk, usize::MAX);
            if self.restarts == 1 {
                self.recovery = self.harness.disk.faults().recorded();
            }
            self.harness.lost_power();
        }
        self.phase = Phase::Serving;
    }

    /// The disk as the next process finds it.
    fn found(&mut self, why: &str) -> MemDisk {
        if why.contains(KILLED) {
            return small_disk();
        }
        let strike = self.strike.as_ref().unwrap_or_else(|| panic!("broken by nothing: {why}"));
        self.lossy |= strike.loses();
        let off = self.harness.disk.power().is_off();
        match strike.what {
            FaultKind::Gone(CrashKind::Cut(cut)) if off => return self.harness.disk.crash(cut),
            FaultKind::Gone(_) => assert!(off, "broken by nothing: {why}"),
            FaultKind::Once(_) | FaultKind::FullFromHere => {}
        }
        if strike.is_no_space() && self.phase != Phase::Stopping {
            let known = super::known::limitation(self.phase, why);
            self.known.push(known.unwrap_or_else(|| panic!("no space ended the process ({:?}): {why}", self.phase)));
        }
        self.harness.disk.killed()
    }

    /// Shuts down cleanly and restarts.
    pub(super) fn stop_and_start(&mut self) {
        self.phase = Phase::Stopping;
        self.harness.stop();
        self.harness.lost_power();
        if self.harness.broken.is_none() {
            self.phase = Phase::Starting;
            let disk = self.harness.disk.clone();
            self.harness.restart(disk, usize::MAX);
        }
        self.recover();
    }

    // ---- requests ----

    /// Retries a request until it succeeds or gets a refusal that is not retriable.
    pub(super) fn ask(&mut self, question: impl Fn(&mut Harness) -> ReplyTo) -> Result<Reply, Refusal> {
        for _ in 0..ATTEMPTS_MAX {
            let to = question(&mut self.harness);
            match self.answered(to) {
                None => {}
                Some(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) if is_retriable(refusal) => {
                    self.refused += 1;
                    if self.refused >= REFUSED_BEFORE_SPACE {
                        self.make_space();
                    }
                    self.wait(PAUSE_MS);
                }
                Some(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) => return Err(refusal),
                Some(answer) => return Ok(answer),
            }
        }
        panic!("P6: refused for ever");
    }

    /// Waits for the reply. Returns `None` if the broker dies first.
    pub(super) fn answered(&mut self, to: ReplyTo) -> Option<Reply> {
        self.run_for(0);
        for _ in 0..100 {
            if self.harness.has_reply(to) {
                // A reply counts even if the broker dies right after it.
                let answer = self.harness.take_reply(to);
                self.wait(0);
                return Some(answer);
            }
            if !self.wait(20) {
                // The broker may have replied just before it died.
                return self.harness.has_reply(to).then(|| self.harness.take_reply(to));
            }
        }
        panic!("P6: {to:?} is never answered");
    }
}

impl Drop for Play {
    fn drop(&mut self) {
        self.harness.owner = None;
        vfs::unmount(&format!("points-{}", NAME.get()));
    }
}

pub(crate) fn is_retriable(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::ConcurrentTransactions | Refusal::NotCoordinator | Refusal::KafkaStorageError)
}
