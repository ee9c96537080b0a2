//! A broker under one fault. It is restarted whenever it ends, and the fault passes after a while.

use oncelog_engine::{Refusal, ReplyTo};
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_runtime::harness::{Db, Harness};
use oncelog_runtime::messages::Reply;
use oncelog_store::faults::DiskFaults;
use oncelog_store::mem_disk::MemDisk;

use super::fault::Fault;
use crate::points::is_retriable;
use crate::run::mount;
use crate::sizes::small_options;

/// How long a fault lasts. A parked marker is deferred within this time.
const FAULT_MS: i64 = 7_000;
/// The time from the end of a process to the start of the next.
const RESTART_MS: i64 = 2_500;
/// The client's backoff.
pub(super) const PAUSE_MS: i64 = 500;
/// Anything that takes more pauses than this is stuck. That is less than the timeout of a transaction.
pub(super) const PAUSES_MAX: u32 = 80;

pub(super) struct Broker {
    pub(super) harness: Harness,
    /// The faults of every disk that follows from the first.
    pub(super) faults: DiskFaults,
    pub(super) restarts: u32,
    fault: Option<Fault>,
    /// The time since the first call failed.
    struck_for_ms: i64,
    /// The number of calls that had failed when this process began.
    struck_before: u64,
}

impl Broker {
    pub(super) fn on(disk: MemDisk, tracing: bool) -> Self {
        let options = HarnessOptions {
            journal_bytes: 48 << 10,
            segment_bytes: 900,
            recovery_point_bytes: 1_500,
            ..small_options()
        };
        let faults = disk.faults().clone();
        let mut harness = Harness::on_disk(options, Db::Simulated { mount, wal: None }, disk);
        harness.tracing = tracing;
        Self { harness, faults, restarts: 0, fault: None, struck_for_ms: 0, struck_before: 0 }
    }

    /// Counts the calls from here on, and fails those that the fault names.
    pub(super) fn arm(&mut self, fault: Option<&Fault>) {
        match fault {
            Some(fault) => fault.rules.iter().for_each(|rule| self.faults.add(rule.clone())),
            None => self.faults.start_recording(),
        }
        self.fault = fault.cloned();
    }

    /// Ends the fault now, if it has not passed yet.
    pub(super) fn end_fault(&mut self) {
        self.pass(FAULT_MS);
        self.faults.clear();
        self.recover();
    }

    fn pass(&mut self, ms: i64) {
        let was_over = self.struck_for_ms >= FAULT_MS;
        self.struck_for_ms += if self.faults.struck() > 0 { ms } else { 0 };
        if !was_over && self.struck_for_ms >= FAULT_MS {
            self.faults.clear();
            if self.fault.as_ref().is_some_and(Fault::needs_operator) {
                self.struck_before = 0;
                self.harness.fail("the operator has put the file back");
            }
        }
    }

    /// Lets time pass, in which the broker also does its work in the background.
    pub(super) fn wait(&mut self, ms: i64) {
        self.harness.run_for(ms);
        self.harness.extend();
        self.harness.tidy();
        self.pass(ms);
        self.recover();
    }

    /// Restarts the broker if it has ended while it served.
    pub(super) fn recover(&mut self) {
        let must_survive = self.fault.as_ref().is_some_and(Fault::lacks_descriptors);
        assert!(!must_survive || self.harness.broken.is_none(), "P8: no descriptor: {:?}", self.harness.broken);
        self.start_until_up();
    }

    fn start_until_up(&mut self) {
        while let Some(why) = &self.harness.broken {
            assert!(self.faults.struck() > self.struck_before, "P8: the process ends, and no call has failed: {why}");
            self.pass(RESTART_MS);
            self.start(self.harness.disk.killed());
        }
    }

    fn start(&mut self, disk: MemDisk) {
        self.restarts += 1;
        self.struck_before = self.faults.struck();
        // The old process is dead, so closing its files makes no calls.
        self.faults.suspended(|| (self.harness.owner.take(), std::mem::take(&mut self.harness.parts)).1.clear());
        self.harness.restart(disk.with_faults(self.faults.clone()), usize::MAX);
    }

    /// Starts a new process on what a crash has left of the disk.
    pub(super) fn restart_on(&mut self, disk: MemDisk) {
        self.start(disk);
        self.start_until_up();
    }

    pub(super) fn stop_and_start(&mut self) {
        self.harness.stop();
        if self.harness.broken.is_none() {
            self.start(self.harness.disk.killed());
        }
        self.start_until_up();
    }

    /// Repeats a request until it succeeds or gets a refusal that is not retriable.
    pub(super) fn ask(&mut self, question: impl Fn(&mut Harness) -> ReplyTo) -> Result<Reply, Refusal> {
        let mut asked = None;
        for _ in 0..PAUSES_MAX {
            let (to, restarts) = *asked.get_or_insert_with(|| (question(&mut self.harness), self.restarts));
            self.wait(0);
            match self.harness.has_reply(to).then(|| self.harness.take_reply(to)) {
                Some(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) if is_retriable(refusal) => asked = None,
                Some(Reply::Refused(refusal) | Reply::RefusedAt(refusal, _)) => return Err(refusal),
                Some(reply) => return Ok(reply),
                None if self.restarts > restarts => asked = None,
                None => {}
            }
            self.wait(PAUSE_MS);
        }
        panic!("P6: a request is stuck");
    }
}
