//! The owners without threads: the very machines that ship, driven by hand, one step at a time, in any order.
//!
//! Nothing happens unless it is called for: a turn of the coordinator, a turn of a partition, a group, a sync, time. So a
//! test can stop the harness between any two steps, look, cut the power, and go on; what it proves holds for the shell of
//! threads too, which only carries and waits.

pub(crate) mod build;
pub(crate) mod flushes;
pub(crate) mod requests;
pub(crate) mod store;

#[cfg(test)]
mod access;
#[cfg(test)]
mod damaged;
#[cfg(test)]
mod debts;
#[cfg(test)]
mod failures;
#[cfg(test)]
mod full_disk;
#[cfg(test)]
mod fullness;
#[cfg(test)]
mod gathering;
pub(crate) mod invariants;
#[cfg(test)]
mod journal;
#[cfg(test)]
mod leftovers;
#[cfg(test)]
mod markers;
#[cfg(test)]
mod ordering;
#[cfg(test)]
mod overtaking;
#[cfg(test)]
mod readers;
#[cfg(test)]
mod restarts;
#[cfg(test)]
mod retention;
#[cfg(test)]
mod tools;
#[cfg(test)]
mod trims;
#[cfg(test)]
mod waiting;

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use crate::engine::catalog::Catalog;
use crate::engine::{Now, Offset, PartitionId, ReplyTo};
use crate::known_bugs::{Bug, is_in};
use crate::runtime::coordinator::Coordinator;
use crate::runtime::messages::{CatalogUpdate, CoordinatorMessage, Outgoing, PartitionMessage, Reply};
use crate::runtime::partition::lifecycle::{Lifecycle, reply_gone};
use crate::runtime::partition::published::{Published, SharedPartition};
use crate::runtime::partition::{PartitionOwner, PartitionSettings, PendingFlush};
use crate::store::journal::Group;
use crate::store::mem_disk::{MemDisk, PowerCut};
use crate::store::meta::WalFile;
use build::HarnessOptions;
use store::FakeDb;

/// Most turns a harness may take to come to rest: more is a harness that spins.
const TURNS_MAX: usize = 5_000;

/// Where the coordinator's rows are.
pub(crate) enum Db {
    /// Rows in memory.
    Fake(FakeDb),
    /// SQLite on a directory of its own, which no power cut hits.
    #[cfg(test)]
    Real { root: Arc<tempfile::TempDir>, wal: WalFile },
    /// SQLite on the harness's own disk; `mount` gives the path under which SQLite finds a disk.
    Simulated { mount: fn(&MemDisk) -> PathBuf, wal: Option<WalFile> },
}

/// A partition and what is on its way.
pub(crate) struct HarnessPartition {
    pub(crate) lifecycle: Lifecycle,
    pub(crate) shared: Arc<SharedPartition>,
    pub(crate) mailbox: VecDeque<PartitionMessage>,
    pub(crate) sync: Option<PendingFlush>,
}

/// The broker behind its edges.
pub(crate) struct Harness {
    pub(crate) now: Now,
    pub(crate) options: HarnessOptions,
    pub(crate) incarnation: i32,
    pub(crate) disk: MemDisk,
    pub(crate) db: Db,
    pub(crate) owner: Option<Coordinator>,
    /// The group that the journal's writer has taken and not written yet.
    pub(crate) group: Option<Group>,
    /// The number of the coordinator's last commit.
    pub(crate) written: u64,
    pub(crate) part_settings: PartitionSettings,
    pub(crate) parts: BTreeMap<PartitionId, HarnessPartition>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) inbox: VecDeque<CoordinatorMessage>,
    pub(crate) request_count: u64,
    pub(crate) replies: BTreeMap<ReplyTo, Reply>,
    /// What happened, in words, unless nobody wants to know.
    pub(crate) trace: Vec<String>,
    pub(crate) tracing: bool,
    pub(crate) broken: Option<String>,
    pub(crate) coordinator_turns: usize,
    /// Turns of the coordinator in a row that left nothing to read and something overdue.
    pub(crate) overdue_turns: usize,
}

impl Harness {
    pub(crate) fn record(&mut self, line: impl FnOnce() -> String) {
        if self.tracing {
            let line = line();
            self.trace.push(line);
        }
    }

    /// Whether the power went off: what was going on then is not told to anybody.
    pub(crate) fn lost_power(&mut self) -> bool {
        let off = self.disk.power().is_off();
        if off && self.broken.is_none() {
            self.fail("the power is off");
        }
        off
    }

    // ---- steps ----

    /// The coordinator takes everything in its inbox.
    pub(crate) fn turn_coordinator(&mut self) {
        self.turn_coordinator_with(usize::MAX);
    }

    /// The coordinator takes the first messages of its inbox.
    pub(crate) fn turn_coordinator_with(&mut self, messages: usize) {
        if self.broken.is_some() {
            return;
        }
        self.coordinator_turns += 1;
        let count = messages.min(self.inbox.len());
        let messages: Vec<CoordinatorMessage> = self.inbox.drain(..count).collect();
        let owner = self.owner.as_mut().expect("an owner");
        let mut turn = match owner.turn(messages, self.now) {
            Ok(turn) => turn,
            Err(error) => return self.fail(&error.to_string()),
        };
        if self.lost_power() {
            return;
        }
        if turn.commits > 0 {
            self.written += turn.commits;
            let written = self.written;
            self.record(|| format!("commit {written}"));
        }
        if is_in(Bug::MarkersBeforeDecision) {
            for (part, orders) in std::mem::take(&mut turn.markers) {
                self.deliver(Outgoing::Partition(part, PartitionMessage::WriteMarkers(orders)));
                self.turn_part(part);
                self.take_group();
            }
        }
        self.commits().commit(turn).into_iter().for_each(|outgoing| self.deliver(outgoing));
    }

    /// A partition takes everything in its mailbox.
    pub(crate) fn turn_part(&mut self, part: PartitionId) {
        if self.broken.is_some() {
            return;
        }
        let now = self.now;
        let Some(entry) = self.parts.get_mut(&part) else { return };
        let messages: Vec<PartitionMessage> = entry.mailbox.drain(..).collect();
        let mut turn = match entry.lifecycle.turn(messages, now) {
            Ok(turn) => turn,
            Err(error) => return self.fail(&error.to_string()),
        };
        if self.lost_power() {
            return;
        }
        self.record(|| format!("turn {}", part.0));
        if let Some(entry) = self.parts.get_mut(&part)
            && let Some(written) = turn.sync
            && let Some(flush) = self.part_settings.commits.append(&entry.shared, written, &mut turn.at_once)
        {
            entry.sync = Some(flush);
        }
        turn.at_once.into_iter().for_each(|outgoing| self.deliver(outgoing));
    }

    /// The coordinator's work for quiet moments.
    pub(crate) fn tidy(&mut self) {
        let Some(owner) = self.owner.as_mut().filter(|_| self.broken.is_none()) else { return };
        if let Err(error) = owner.maintain(true) {
            return self.fail(&error.to_string());
        }
        self.lost_power();
    }

    /// Time passes; nobody has noticed yet.
    pub(crate) fn advance(&mut self, ms: i64) {
        self.now = Now { mono_ms: self.now.mono_ms + ms, wall_ms: self.now.wall_ms + ms };
    }

    // ---- many steps ----

    /// Everything that can happen now happens.
    pub(crate) fn run_until_idle(&mut self) {
        for _ in 0..TURNS_MAX {
            if !self.step_anything() {
                return;
            }
        }
        panic!("the world does not come to rest: {:#?}", self.trace.iter().rev().take(20).collect::<Vec<_>>());
    }

    pub(crate) fn step_anything(&mut self) -> bool {
        if self.broken.is_some() {
            return false;
        }
        if !self.inbox.is_empty() || self.is_due() {
            self.turn_coordinator();
            self.check_no_spin();
            return true;
        }
        if self.is_group_due() {
            self.write_group();
            return true;
        }
        if let Some(part) = self.find(|entry| !entry.mailbox.is_empty()) {
            self.turn_part(part);
            return true;
        }
        if let Some(part) = self.find(|entry| entry.sync.is_some()) {
            self.sync_part(part);
            return true;
        }
        false
    }

    /// A turn may find that something else is overdue now. One after the other that does is a harness that spins.
    pub(crate) fn check_no_spin(&mut self) {
        if !self.inbox.is_empty() || !self.is_due() {
            self.overdue_turns = 0;
            return;
        }
        self.overdue_turns += 1;
        let deadline = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms);
        assert!(self.overdue_turns < 8, "the ledger spins: now {}, deadline {deadline:?}", self.now.mono_ms);
    }

    pub(crate) fn is_due(&self) -> bool {
        let deadline = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms);
        deadline.is_some_and(|at| at <= self.now.mono_ms)
    }

    /// Time passes, and at every moment at which something is due it happens. Entries that nobody waits for are written.
    pub(crate) fn run_for(&mut self, ms: i64) {
        let end = self.now.mono_ms + ms;
        loop {
            self.run_until_idle();
            let next = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms).unwrap_or(i64::MAX).min(end);
            if self.broken.is_some() || self.now.mono_ms >= end {
                return;
            }
            self.write_queued();
            self.advance((next - self.now.mono_ms).max(1));
        }
    }

    pub(crate) fn find(&self, wanted: impl Fn(&HarnessPartition) -> bool) -> Option<PartitionId> {
        self.parts.iter().find(|(_, entry)| wanted(entry)).map(|(part, _)| *part)
    }

    // ---- carrying ----

    pub(crate) fn deliver(&mut self, outgoing: Outgoing) {
        self.record(|| describe(&outgoing));
        match outgoing {
            Outgoing::Reply(to, answer) => {
                let twice = self.replies.insert(to, answer);
                assert!(twice.is_none(), "{to:?} is answered twice: {twice:?}, {:?}", self.replies.get(&to));
            }
            Outgoing::Coordinator(message) => self.inbox.push_back(message),
            Outgoing::Partition(part, message) => match self.parts.get_mut(&part) {
                Some(entry) => entry.mailbox.push_back(message),
                None => reply_gone(part, message).into_iter().for_each(|outgoing| self.deliver(outgoing)),
            },
            Outgoing::Catalog(news) => self.apply_catalog(news),
            // Nothing here checks permissions, so the trace is all that is kept of it.
            Outgoing::Access(_) => {}
        }
    }

    pub(crate) fn apply_catalog(&mut self, news: CatalogUpdate) {
        for (part, row) in &news.created {
            let shared = Arc::new(SharedPartition::unloaded());
            let source =
                build::source(&self.disk, &self.options, &news.catalog, row).expect("its topic is in the news");
            let place = Lifecycle::unloaded(*part, source, self.part_settings.clone(), Arc::clone(&shared));
            self.parts
                .insert(*part, HarnessPartition { lifecycle: place, shared, mailbox: VecDeque::new(), sync: None });
        }
        for part in &news.deleted {
            let Some(mut entry) = self.parts.remove(part) else { continue };
            entry.mailbox.push_back(PartitionMessage::Drop);
            let turn = entry.lifecycle.turn(entry.mailbox.drain(..).collect(), self.now).expect("dropped");
            turn.at_once.into_iter().for_each(|outgoing| self.deliver(outgoing));
        }
        self.catalog = news.catalog;
        let told = self.catalog.iter().flat_map(|topic| topic.parts.iter());
        let untold: Vec<&PartitionId> = told.filter(|part| !self.parts.contains_key(part)).collect();
        assert!(untold.is_empty(), "a topic is seen whose partitions nobody was told of: {untold:?}");
    }

    pub(crate) fn fail(&mut self, why: &str) {
        self.record(|| format!("broken: {why}"));
        self.broken = Some(why.to_owned());
    }

    // ---- looking ----

    #[cfg(simulator)]
    pub(crate) fn coordinator(&self) -> &crate::engine::coordinator::CoordinatorState {
        &self.owner.as_ref().expect("an owner").state
    }

    pub(crate) fn published(&self, part: PartitionId) -> Published {
        self.parts.get(&part).expect("a partition").shared.published()
    }

    pub(crate) fn high_watermark(&self, part: PartitionId) -> Offset {
        self.published(part).high_watermark
    }

    pub(crate) fn last_stable(&self, part: PartitionId) -> Offset {
        self.published(part).last_stable
    }

    /// The log's end as its owner knows it; what is published if it was not opened yet.
    pub(crate) fn log_end(&self, part: PartitionId) -> Offset {
        let Some(entry) = self.parts.get(&part) else { return 0 };
        entry.lifecycle.owner().map_or_else(|| entry.shared.published().high_watermark, PartitionOwner::log_end)
    }

    pub(crate) fn log_dir(&self, part: PartitionId) -> PathBuf {
        let (topic, index) = self.catalog.part(part).expect("a partition");
        PathBuf::from(format!("{}-{index}", topic.name))
    }

    /// Place in the trace of the first happening that begins with `front`.
    pub(crate) fn when(&self, front: &str) -> usize {
        let found = self.trace.iter().position(|line| line.starts_with(front));
        found.unwrap_or_else(|| panic!("{front} did not happen: {:#?}", self.trace))
    }

    /// Whether something that begins with `front` has happened.
    pub(crate) fn happened(&self, front: &str) -> bool {
        self.trace.iter().any(|line| line.starts_with(front))
    }

    /// The end of the trace.
    pub(crate) fn tail(&self) -> &[String] {
        &self.trace[self.trace.len().saturating_sub(60)..]
    }

    // ---- ends ----

    /// The process is killed and starts again: what was written is there, and a power cut may still take it.
    pub(crate) fn kill_and_restart(&mut self) {
        let disk = self.disk.killed();
        self.restart(disk, usize::MAX);
    }

    /// The power goes: of what was not synced `cut` decides; of the commits beyond the flushed ones `extra` are kept.
    pub(crate) fn cut_and_restart(&mut self, cut: PowerCut, extra: usize) {
        let disk = self.disk.crash(cut);
        self.restart(disk, extra);
    }

    pub(crate) fn restart(&mut self, disk: MemDisk, extra: usize) {
        // Whatever the old process's handles still do is done to the disk of the past.
        self.owner = None;
        self.parts.clear();
        self.disk = disk;
        self.db = match &self.db {
            Db::Fake(db) => {
                let (least, most) = db.may_keep();
                Db::Fake(db.after_cut(least.saturating_add(extra).min(most)))
            }
            #[cfg(test)]
            Db::Real { root, wal } => Db::Real { root: Arc::clone(root), wal: wal.clone() },
            Db::Simulated { mount, .. } => Db::Simulated { mount: *mount, wal: None },
        };
        self.record(|| "restart".to_owned());
        self.start(false);
    }
}

fn describe(outgoing: &Outgoing) -> String {
    match outgoing {
        Outgoing::Reply(to, answer) => format!("answer {} {answer:?}", to.0),
        Outgoing::Partition(part, PartitionMessage::Grant(grant)) => format!("grant {} to {}", grant.txn_no, part.0),
        Outgoing::Partition(part, PartitionMessage::Seal { number, .. }) => format!("seal {number} at {}", part.0),
        Outgoing::Partition(part, PartitionMessage::Unseal { number, .. }) => format!("unseal {number} at {}", part.0),
        Outgoing::Partition(part, PartitionMessage::WriteMarkers(orders)) => format!("mark at {} {orders:?}", part.0),
        Outgoing::Partition(part, message) => format!("to {} {message:?}", part.0),
        Outgoing::Coordinator(CoordinatorMessage::Sealed(sealed)) => {
            format!("sealed at {} {:?}", sealed.part.0, sealed.state)
        }
        Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, debts, result)) => {
            format!("marked at {} {debts:?} {result:?}", part.0)
        }
        Outgoing::Coordinator(message) => format!("to ledger {message:?}"),
        Outgoing::Catalog(_) => "catalog".to_owned(),
        Outgoing::Access(access) => format!("access: {} ACLs, {} users", access.acl_count(), access.user_count()),
    }
}
