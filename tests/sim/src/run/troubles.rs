//! Injects disk faults, crashes and restarts.

use oncelog_engine::PartitionId;
use oncelog_runtime::harness::flushes::is_journal_full;
use oncelog_runtime::harness::invariants;
use oncelog_runtime::messages::{Outgoing, PartitionMessage};
use oncelog_store::faults::{DiskFault, DiskFaultRule, Operation};
use oncelog_store::mem_disk::{MemDisk, PowerCut};

use super::Run;
use crate::checks::after_start;
use crate::cluster::KILLED;
use crate::swarm::JOURNAL_BYTES;

impl Run {
    pub(super) fn trouble(&mut self) {
        if self.harness.broken.is_some() {
            return;
        }
        let swarm = self.swarm.clone();
        if self.dice.once_in(swarm.no_space) {
            let fault = self.dice.pick(&[DiskFault::NoSpace, DiskFault::NoSpace, DiskFault::Short(30)]);
            let operation = self.dice.pick(&[Operation::Write, Operation::Write, Operation::Create]);
            let times = Some(1 + u32::try_from(self.dice.roll(4)).unwrap());
            self.arm(DiskFaultRule { times, ..DiskFaultRule::once(operation, "", fault) });
        }
        if self.dice.once_in(swarm.write_error) {
            self.arm(DiskFaultRule::once(Operation::Write, "", DiskFault::Io));
        }
        if self.dice.once_in(swarm.sync_error) {
            self.arm(DiskFaultRule::once(Operation::Sync, "", DiskFault::Io));
        }
        if self.dice.once_in(swarm.failed_calls) {
            let rule = self.failing_calls();
            self.arm(rule);
        }
        if std::mem::take(&mut self.is_at_risk) && self.dice.once_in(swarm.aimed) {
            self.end();
        } else if self.dice.once_in(swarm.stop) && self.harness.broken.is_none() {
            self.stop();
        } else if self.dice.once_in(swarm.kill) || self.dice.once_in(swarm.cut) {
            if let Some(cluster) = self.cluster.as_ref().filter(|_| self.dice.once_in(2)) {
                cluster.borrow_mut().leader().process.die_after(Some(self.dice.index(12)));
            } else if swarm.inside && self.dice.once_in(2) {
                self.harness.disk.power().off_after(1 + self.dice.roll(12));
            } else {
                self.end();
            }
        }
    }

    /// Draws a kind of call, an error, and how many calls get it.
    fn failing_calls(&mut self) -> DiskFaultRule {
        use Operation::{Create, Evict, List, Open, Read, Remove, Rename, Stat, Sync, Truncate, Write};
        let operation = self
            .dice
            .pick(&[Open, Open, Read, Read, List, List, Stat, Evict, Write, Sync, Create, Rename, Remove, Truncate]);
        let fault = self.dice.pick(&[DiskFault::TooManyFiles, DiskFault::Io, DiskFault::NoMemory]);
        DiskFaultRule { times: Some(self.dice.pick(&[1, 1, 3, 12])), ..DiskFaultRule::once(operation, "", fault) }
    }

    /// Whether a call has failed in this process, for another reason than a full disk.
    pub(super) fn is_struck(&self) -> bool {
        self.harness.disk.faults().struck() > 0
    }

    /// A fault that strikes anything, or only one kind of file.
    fn arm(&mut self, rule: DiskFaultRule) {
        let path = match self.cluster {
            None => self.dice.pick(&["", "meta.db", "out-", "out-0/", ".log", "index", "snapshot", "journal-"]),
            Some(_) => self.dice.pick(&["", "meta.db", "chunks", "bucket", "bucket"]),
        };
        let rule = if path == "bucket" { DiskFaultRule { operation: Operation::Read, ..rule } } else { rule };
        let after = u32::try_from(self.dice.roll(6)).unwrap();
        self.harness.disk.faults().add(DiskFaultRule { path: path.to_owned(), after, ..rule });
    }

    /// If the broker has failed, checks that an injected fault explains it and restarts the broker.
    pub(super) fn restart_if_failed(&mut self) {
        let Some(why) = self.harness.broken.clone() else { return };
        let power = self.harness.disk.power().is_off();
        let is_cache_full =
            why.contains("the cache") && ["no storage space", "is full"].iter().any(|it| why.contains(it));
        assert!(
            power || self.is_struck() || is_journal_full(&why) || is_cache_full || why.contains(KILLED),
            "P8: the process ends: {why}"
        );
        self.end();
    }

    /// Simulates a kill or a power cut, then restarts until startup succeeds.
    fn end(&mut self) {
        loop {
            let cuts = self.swarm.cut > 0 && (self.swarm.kill == 0 || self.dice.once_in(2));
            if cuts || self.is_struck() {
                self.may_lose_written();
            }
            let cut = self.cut();
            let disk = if cuts { self.harness.disk.crash(cut) } else { self.harness.disk.killed() };
            if self.swarm.while_starting && self.dice.once_in(3) {
                match &self.cluster {
                    None => disk.power().off_after(1 + self.dice.roll(120)),
                    Some(cluster) => cluster.borrow_mut().next_dies_after = Some(self.dice.index(20)),
                }
            }
            self.begin_again(disk);
            if self.harness.broken.is_none() {
                break;
            }
            let why = self.harness.broken.clone();
            let is_killed = self.harness.disk.power().is_off() || why.as_ref().is_some_and(|why| why.contains(KILLED));
            assert!(is_killed || self.is_struck(), "P8: a start fails: {why:?}");
        }
    }

    /// A cluster confirms what acks=1 writes too.
    fn may_lose_written(&mut self) {
        if self.cluster.is_none() {
            self.history.may_lose_written();
        }
    }

    pub(super) fn cut_power(&mut self) {
        self.may_lose_written();
        self.begin_again(self.harness.disk.crash(PowerCut::LoseAll));
        self.restart_if_failed();
    }

    fn cut(&mut self) -> PowerCut {
        let seed = self.dice.draw();
        match self.dice.roll(6) {
            0 => PowerCut::LoseAll,
            1 => PowerCut::LoseNothing,
            _ if self.swarm.flips => PowerCut::SeedAndFlips(seed),
            _ => PowerCut::Seed(seed),
        }
    }

    fn stop(&mut self) {
        self.harness.disk.faults().clear();
        self.harness.stop();
        self.collect();
        if self.harness.broken.is_some() {
            return self.restart_if_failed();
        }
        // Nothing may be lost after a clean shutdown, even if a power cut follows.
        let cuts = self.dice.once_in(2);
        // The exception is what acks=1 wrote before an earlier kill, in a partition that this process never opened.
        if cuts && (self.is_struck() || self.harness.parts.values().any(|entry| entry.lifecycle.is_unloaded())) {
            self.may_lose_written();
        }
        let disk = if cuts { self.harness.disk.crash(PowerCut::LoseAll) } else { self.harness.disk.killed() };
        self.begin_again(disk);
        self.restart_if_failed();
    }

    pub(super) fn begin_again(&mut self, disk: MemDisk) {
        if self.swarm.switches_journal {
            self.harness.options.journal_bytes = self.dice.pick(&JOURNAL_BYTES);
        }
        if self.swarm.failed_calls > 0 && self.dice.once_in(2) {
            let (path, after) = (self.dice.pick(&["", "out-", "out-", "out-0"]), self.dice.pick(&[0, 0, 1, 3, 8, 20]));
            disk.faults().add(DiskFaultRule { path: path.to_owned(), after, ..self.failing_calls() });
        }
        let damaged = self.harness.parts.iter().filter(|(_, entry)| entry.lifecycle.damage().is_some());
        self.excuses.late.extend(damaged.map(|(part, _)| *part));
        self.restart_recorder();
        self.harness.restart(disk, usize::MAX);
        if self.is_struck() {
            let closed = self
                .harness
                .parts
                .iter()
                .filter(|(_, entry)| entry.lifecycle.owner().is_none() || entry.lifecycle.waits_for_space());
            self.excuses.late.extend(closed.map(|(part, _)| *part));
        }
        self.edge.broker_gone(&mut self.dice);
        let restores = self.restores_so_far();
        self.overtaker.iter_mut().for_each(|overtaker| overtaker.reconnect(restores));
        self.harness.replies.clear();
        self.deletions.clear();
        for process in &mut self.processes {
            process.disconnected(self.now_ms);
            // Some clients die with the broker, leaving their transactions to time out.
            process.dead |= !process.closing && self.dice.once_in(4);
        }
        self.turns += 1;
        // This is sometimes skipped, to cover partitions that stay closed until the next crash.
        if self.harness.broken.is_none() && self.dice.once_in(3) {
            for part in self.harness.parts.keys().copied().collect::<Vec<PartitionId>>() {
                self.harness.deliver(Outgoing::Partition(part, PartitionMessage::Load));
                self.harness.turn_part(part);
            }
        }
        if self.harness.broken.is_none() {
            self.unseen.all(&self.harness);
            invariants::nothing_hangs(&self.harness);
            after_start::check(&self.harness, &self.history, &self.excuses);
            self.read();
        }
    }
}
