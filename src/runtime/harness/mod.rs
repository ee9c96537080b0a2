//! The harness for unit tests and the simulator. It drives the production owners without threads, one step at a time.
//!
//! A turn, a journal write, a flush or the passing of time happens only when the test calls for it. So a test can
//! inspect the state or cut the power between any two steps. Its results apply to the real broker, whose threads only
//! deliver messages and wait. The unit tests are in `tests/`, and the other files here support them.

mod backup;
pub mod build;
pub mod flushes;
pub mod invariants;
pub mod requests;
pub mod store;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use oncelog_cluster::LeaderWriter;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::pauses::{BrokerStall, COUNTED_MS, PauseCause};
use oncelog_engine::{Now, Offset, PartitionId, ReplyTo, SortedMap};
use oncelog_store::disk::Disk;
use oncelog_store::journal::{JournalFrame, JournalSettlement};
use oncelog_store::mem_disk::{MemDisk, PowerCut};
use oncelog_store::meta::{CoordinatorStore, WalFile};
use oncelog_store::{StoreError, this_boot};

use crate::messages::{CatalogUpdate, CoordinatorMessage, Outgoing, PartitionMessage, Reply};
use crate::owners::coordinator::Coordinator;
use crate::owners::partition::lifecycle::PartitionLifecycle;
use crate::owners::partition::ownerless::reply_gone;
use crate::owners::partition::published::{PartitionView, SharedPartition};
use crate::owners::partition::{PartitionOwner, PartitionSettings, PendingFlush};
use build::{HarnessOptions, HistorySetting};
use store::FakeDb;

/// If the harness is not idle after this many steps, an owner is spinning.
const TURNS_MAX: usize = 5_000;

/// The interval of the disk monitor.
const RETRY_MS: i64 = 1_000;

/// Where the coordinator's rows are.
pub enum Db {
    /// Rows in memory.
    Fake(FakeDb),
    /// SQLite on a directory of its own, which no power cut hits.
    Real { root: Arc<tempfile::TempDir>, wal: WalFile },
    /// SQLite on the simulated disk. `mount` returns the path under which SQLite finds that disk.
    Simulated { mount: fn(&MemDisk) -> PathBuf, wal: Option<WalFile> },
    /// Cluster mode. Every start is a take-over, which yields the new leader's writer and its cache.
    Cluster { take_over: TakeOver, writer: Option<Arc<LeaderWriter>> },
}

pub type TakeOver = std::rc::Rc<dyn Fn(Now) -> (Arc<LeaderWriter>, MemDisk)>;

/// Puts something between the coordinator and its store, given the rows that the run has loaded.
pub type WrapStore =
    std::rc::Rc<dyn Fn(Box<dyn CoordinatorStore>, &LoadedRows, HistorySetting) -> Box<dyn CoordinatorStore>>;

/// A partition with its mailbox and its pending flush.
pub struct HarnessPartition {
    pub lifecycle: PartitionLifecycle,
    pub shared: Arc<SharedPartition>,
    pub mailbox: VecDeque<PartitionMessage>,
    pub sync: Option<PendingFlush>,
}

/// A broker without its network layer and threads.
pub struct Harness {
    pub now: Now,
    pub options: HarnessOptions,
    pub incarnation: i32,
    /// In cluster mode this is the cache; see [`Harness::log_disk`].
    pub disk: MemDisk,
    pub db: Db,
    pub wrap_store: Option<WrapStore>,
    pub owner: Option<Coordinator>,
    /// The group that the journal's writer has taken and not written yet.
    pub frame: Option<JournalFrame>,
    /// The settlement that the settler has taken and not flushed yet.
    pub settlement: Option<JournalSettlement>,
    /// The number of the coordinator's last commit.
    pub written: u64,
    pub part_settings: PartitionSettings,
    pub parts: SortedMap<PartitionId, HarnessPartition>,
    /// The coordinator finds these partitions in a turn, so their seals go through their mailboxes.
    pub busy: Vec<PartitionId>,
    pub catalog: Arc<Catalog>,
    pub inbox: VecDeque<CoordinatorMessage>,
    pub request_count: u64,
    pub replies: SortedMap<ReplyTo, Reply>,
    /// One line for each step and message, if `tracing` is set.
    pub trace: Vec<String>,
    pub tracing: bool,
    pub broken: Option<String>,
    /// The failure that a process passes to the one that replaces it, if it lost writes and could not record that.
    pub unrecorded_failure: Option<String>,
    pub coordinator_turns: usize,
    /// The number of consecutive coordinator turns that left an empty inbox and an overdue deadline.
    pub overdue_turns: usize,
}

impl Harness {
    pub fn record(&mut self, line: impl FnOnce() -> String) {
        if self.tracing {
            let line = line();
            self.trace.push(line);
        }
    }

    /// Returns whether the power is off. If so, the caller must discard the results of its step.
    pub fn lost_power(&mut self) -> bool {
        let off = self.disk.power().is_off();
        if off && self.broken.is_none() {
            self.fail("the power is off");
        }
        off
    }

    // ---- steps ----

    /// The coordinator takes everything in its inbox.
    pub fn turn_coordinator(&mut self) {
        self.turn_coordinator_with(usize::MAX);
    }

    /// The coordinator takes the first messages of its inbox.
    pub fn turn_coordinator_with(&mut self, messages: usize) {
        if self.broken.is_some() {
            return;
        }
        self.coordinator_turns += 1;
        let count = messages.min(self.inbox.len());
        let mut messages: Vec<CoordinatorMessage> = self.inbox.drain(..count).collect();
        let owner = self.owner.as_mut().expect("an owner");
        let mut try_seal = |part, producer_id, number| {
            let entry = self.parts.get_mut(&part).filter(|_| !self.busy.contains(&part))?;
            entry.lifecycle.try_seal(entry.mailbox.make_contiguous(), producer_id, number)
        };
        let mut turn = match owner.turn(&mut messages, self.now, &mut try_seal) {
            Ok(turn) => turn,
            Err(error) => return self.fail(&error.to_string()),
        };
        owner.state.check_state_bytes();
        if self.lost_power() {
            return;
        }
        if turn.commits > 0 {
            self.written += turn.commits;
            let written = self.written;
            self.record(|| format!("commit {written}"));
        }
        invariants::commits_follow_their_records(self, &turn);
        if is_in(Bug::MarkersBeforeDecision) {
            for (part, requests) in std::mem::take(&mut turn.markers) {
                self.deliver(Outgoing::Partition(part, PartitionMessage::WriteMarkers(requests)));
                self.turn_part(part);
                self.take_frame();
            }
        }
        for outgoing in self.commits().commit(turn) {
            self.deliver(outgoing);
        }
    }

    /// A partition takes everything in its mailbox.
    pub fn turn_part(&mut self, part: PartitionId) {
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
        for outgoing in turn.at_once {
            self.deliver(outgoing);
        }
    }

    /// Runs the coordinator's idle work, and one step of freeing removed segments.
    pub fn tidy(&mut self) {
        let Some(owner) = self.owner.as_mut().filter(|_| self.broken.is_none()) else { return };
        let reclaim = |_| self.disk.reclaimer().map(|it| it.step(&self.disk, self.now.mono_ms, false)).transpose();
        if let Err(error) = owner.maintain(true).and_then(reclaim) {
            return self.fail(&error.to_string());
        }
        self.lost_power();
    }

    /// Advances the clock without running anything. Like the disk monitor, it wakes the partitions that have work to
    /// retry once a second.
    pub fn advance(&mut self, ms: i64) {
        if (self.now.mono_ms + ms) / RETRY_MS > self.now.mono_ms / RETRY_MS {
            let waiting = self.parts.values_mut().filter(|entry| entry.lifecycle.waits_for_space());
            waiting.for_each(|entry| entry.mailbox.push_back(PartitionMessage::Load));
        }
        self.now = Now { mono_ms: self.now.mono_ms + ms, wall_ms: self.now.wall_ms + ms };
    }

    /// Advances the clock by a time in which the process is stopped. No timer may lose more of it than a stall may cost.
    pub fn stand_still(&mut self, ms: i64) {
        let stall = BrokerStall { cause: PauseCause::Process, since_mono_ms: self.now.mono_ms };
        self.advance(ms);
        let Some(owner) = self.owner.as_mut() else { return };
        let deadline = owner.deadline_mono_ms();
        owner.note_stalls(self.now, [stall]);
        owner.note_stalls(self.now, []);
        let moved = deadline.map(|at| at.saturating_add((ms - COUNTED_MS).max(0)));
        assert_eq!(owner.deadline_mono_ms(), moved, "T-615: a pause of {ms} ms counts against clients");
    }

    // ---- many steps ----

    pub fn run_until_idle(&mut self) {
        for _ in 0..TURNS_MAX {
            if !self.step_anything() {
                return;
            }
        }
        panic!("the harness does not become idle: {:#?}", self.trace.iter().rev().take(20).collect::<Vec<_>>());
    }

    pub fn step_anything(&mut self) -> bool {
        if self.broken.is_some() {
            return false;
        }
        if !self.inbox.is_empty() || self.is_due() {
            self.turn_coordinator();
            self.check_no_spin();
            return true;
        }
        if self.is_frame_due() {
            self.write_frame();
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

    /// One turn may leave another deadline overdue, but many in a row mean that the coordinator is spinning. A sweep
    /// takes a turn for each portion of the state, and one that never ends fails [`Self::run_until_idle`].
    pub(crate) fn check_no_spin(&mut self) {
        if !self.inbox.is_empty() || !self.is_due() || self.coordinator().is_sweeping() {
            self.overdue_turns = 0;
            return;
        }
        self.overdue_turns += 1;
        let deadline = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms);
        assert!(self.overdue_turns < 8, "the coordinator spins: now {}, deadline {deadline:?}", self.now.mono_ms);
    }

    pub fn is_due(&self) -> bool {
        let deadline = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms);
        deadline.is_some_and(|at| at <= self.now.mono_ms)
    }

    /// Advances the clock and runs everything at its deadline. Journal entries without waiters are written too.
    pub fn run_for(&mut self, ms: i64) {
        let end = self.now.mono_ms + ms;
        loop {
            self.run_until_idle();
            let next = self.owner.as_ref().and_then(Coordinator::deadline_mono_ms).unwrap_or(i64::MAX).min(end);
            if self.broken.is_some() || self.now.mono_ms >= end {
                return;
            }
            self.write_queued();
            let longest = if self.find(|entry| entry.lifecycle.waits_for_space()).is_some() { RETRY_MS } else { ms };
            self.advance((next - self.now.mono_ms).min(longest).max(1));
        }
    }

    pub fn find(&self, wanted: impl Fn(&HarnessPartition) -> bool) -> Option<PartitionId> {
        self.parts.iter().find(|(_, entry)| wanted(entry)).map(|(part, _)| *part)
    }

    // ---- delivery ----

    pub fn deliver(&mut self, outgoing: Outgoing) {
        self.record(|| describe(&outgoing));
        match outgoing {
            Outgoing::Reply(to, reply) => {
                let twice = self.replies.insert(to, reply);
                assert!(twice.is_none(), "{to:?} is answered twice: {twice:?}, {:?}", self.replies.get(&to));
            }
            Outgoing::Coordinator(message) => self.inbox.push_back(message),
            Outgoing::Partition(part, message) | Outgoing::Background(part, message) => match self.parts.get_mut(&part)
            {
                Some(entry) => entry.mailbox.push_back(message),
                None => reply_gone(part, message).into_iter().for_each(|outgoing| self.deliver(outgoing)),
            },
            Outgoing::Catalog(update) => self.apply_catalog(update),
            // The harness checks no ACLs, so the update appears only in the trace.
            Outgoing::Access(_) | Outgoing::Audit(_) => {}
        }
    }

    pub(crate) fn apply_catalog(&mut self, update: CatalogUpdate) {
        for (part, row) in &update.created {
            let source =
                build::source(&self.log_disk(), &self.options, &update.catalog, row).expect("its topic is in the news");
            let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.part_settings)));
            self.incarnation = self.incarnation.max(shared.leader_epoch);
            let lifecycle =
                PartitionLifecycle::unloaded(*part, source, self.part_settings.clone(), Arc::clone(&shared));
            self.parts.insert(*part, HarnessPartition { lifecycle, shared, mailbox: VecDeque::new(), sync: None });
        }
        for part in &update.deleted {
            let Some(mut entry) = self.parts.remove(part) else { continue };
            entry.mailbox.push_back(PartitionMessage::Drop);
            let turn = entry.lifecycle.turn(entry.mailbox.drain(..).collect(), self.now).expect("dropped");
            for outgoing in turn.at_once {
                self.deliver(outgoing);
            }
        }
        self.catalog = update.catalog;
        let listed = self.catalog.iter().flat_map(|topic| topic.parts.iter());
        let missing: Vec<&PartitionId> = listed.filter(|part| !self.parts.contains_key(part)).collect();
        assert!(missing.is_empty(), "the catalog lists partitions that were never added: {missing:?}");
    }

    pub fn fail(&mut self, why: &str) {
        self.record(|| format!("broken: {why}"));
        self.broken = Some(why.to_owned());
        let may_have_lost =
            why.starts_with(&StoreError::Broken(String::new()).to_string()) || self.disk.power().is_off();
        // The removal fails if the process is gone already, so a kill stays a kill.
        if may_have_lost && this_boot::forget(&self.disk).is_err() && self.disk.has_lost_writes() {
            self.unrecorded_failure = Some(why.to_owned());
        }
    }

    // ---- inspection ----

    pub fn coordinator(&self) -> &oncelog_engine::coordinator::CoordinatorState {
        &self.owner.as_ref().expect("an owner").state
    }

    pub fn published(&self, part: PartitionId) -> PartitionView {
        self.parts.get(&part).expect("a partition").shared.published()
    }

    pub fn high_watermark(&self, part: PartitionId) -> Offset {
        self.published(part).high_watermark
    }

    pub fn last_stable(&self, part: PartitionId) -> Offset {
        self.published(part).last_stable
    }

    /// Returns the owner's log end, or the published one if there is no owner.
    pub fn log_end(&self, part: PartitionId) -> Offset {
        let Some(entry) = self.parts.get(&part) else { return 0 };
        entry.lifecycle.owner().map_or_else(|| entry.shared.published().high_watermark, PartitionOwner::log_end)
    }

    pub fn log_dir(&self, part: PartitionId) -> PathBuf {
        let (topic, index) = self.catalog.part(part).expect("a partition");
        PathBuf::from(partition_dir(topic.name.as_str(), index))
    }

    /// Returns the index of the first trace line that begins with `prefix`.
    pub fn when(&self, prefix: &str) -> usize {
        let found = self.trace.iter().position(|line| line.starts_with(prefix));
        found.unwrap_or_else(|| panic!("{prefix} did not happen: {:#?}", self.trace))
    }

    /// Whether a trace line begins with `prefix`.
    pub fn happened(&self, prefix: &str) -> bool {
        self.trace.iter().any(|line| line.starts_with(prefix))
    }

    /// The end of the trace.
    pub fn tail(&self) -> &[String] {
        &self.trace[self.trace.len().saturating_sub(60)..]
    }

    // ---- crashes ----

    /// Kills and restarts the process. Unflushed data survives, but a later power cut can still lose it.
    pub fn kill_and_restart(&mut self) {
        let disk = self.disk.killed();
        self.restart(disk, usize::MAX);
    }

    /// Cuts the power and restarts. `cut` decides which unflushed data survives, and `extra` unflushed commits are
    /// kept.
    pub fn cut_and_restart(&mut self, cut: PowerCut, extra: usize) {
        let disk = self.disk.crash(cut);
        self.restart(disk, extra);
    }

    pub fn restart(&mut self, disk: MemDisk, extra: usize) {
        // The old process's handles still refer to the old disk, so dropping them cannot affect the new one.
        self.owner = None;
        self.parts.clear();
        self.disk = disk;
        self.db = match &self.db {
            Db::Fake(db) => {
                let (least, most) = db.may_keep();
                Db::Fake(db.after_cut(least.saturating_add(extra).min(most)))
            }
            Db::Real { root, wal } => Db::Real { root: Arc::clone(root), wal: wal.clone() },
            Db::Simulated { mount, .. } => Db::Simulated { mount: *mount, wal: None },
            Db::Cluster { take_over, .. } => Db::Cluster { take_over: take_over.clone(), writer: None },
        };
        self.record(|| "restart".to_owned());
        self.start(false);
    }
}

fn describe(outgoing: &Outgoing) -> String {
    match outgoing {
        Outgoing::Reply(to, reply) => format!("reply {} {reply:?}", to.0),
        Outgoing::Partition(part, PartitionMessage::Grant(grant)) => format!("grant {} to {}", grant.txn_no, part.0),
        Outgoing::Partition(part, PartitionMessage::Seal { number, .. }) => format!("seal {number} at {}", part.0),
        Outgoing::Partition(part, PartitionMessage::Unseal { number, .. }) => format!("unseal {number} at {}", part.0),
        Outgoing::Partition(part, PartitionMessage::WriteMarkers(requests)) => {
            format!("mark at {} {requests:?}", part.0)
        }
        Outgoing::Partition(part, message) | Outgoing::Background(part, message) => {
            format!("to {} {message:?}", part.0)
        }
        Outgoing::Coordinator(CoordinatorMessage::Sealed(sealed)) => {
            format!("sealed at {} {:?}", sealed.part.0, sealed.state)
        }
        Outgoing::Coordinator(CoordinatorMessage::MarkersWritten(part, decision_ids, result)) => {
            format!("marked at {} {decision_ids:?} {result:?}", part.0)
        }
        Outgoing::Coordinator(message) => format!("to coordinator {message:?}"),
        Outgoing::Catalog(_) => "catalog".to_owned(),
        Outgoing::Audit(lines) => format!("audit: {}", lines.changes.join("; ")),
        Outgoing::Access(access) => format!("access: {} ACLs, {} users", access.acl_count(), access.user_count()),
    }
}
