//! The mailboxes of all partitions, and the thread pool that runs their turns and flushes.
//!
//! An owner has no thread of its own, so idle partitions cost only a little memory. A partition with messages is queued
//! once: for the next round if the turn is light, and otherwise for a pool thread, which passes it all that have arrived.

mod slot;

use std::ffi::{OsStr, OsString};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use oncelog_store::error::DataDamage;
use parking_lot::{Mutex, MutexGuard, RwLock};

use oncelog_clock::Clock;
use oncelog_cluster::LeaderWriter;
use oncelog_engine::batch::BatchHeader;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::Incarnations;
use oncelog_engine::partition::MarkerRequest;
use oncelog_engine::{Now, PartitionId, Producer, SortedMap, SortedSet, TransactionalId};
use oncelog_metrics::SyncedFile;
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{ReadKind, RepeatableRead};
use oncelog_store::disk::FlushRoute;
use oncelog_store::log::uncached_for_opening;
use oncelog_store::space::DiskSpace;
use oncelog_store::this_boot::BootNotesFile;

use crate::events::warnings::WarningThrottle;
use crate::messages::{PartitionConfig, PartitionMessage, SealReport};
use crate::owners::backup::{BackupFiles, BackupFilesLookup, BackupState};
use crate::owners::damage::DamageRegistry;
use crate::owners::group_commit::GroupCommit;
use crate::owners::partition::lifecycle::PartitionLifecycle;
use crate::owners::partition::load::PartitionOpenArgs;
use crate::owners::partition::ownerless::reply_gone;
use crate::owners::partition::producer_count::{excludes_transactions, expiry_interval_ms, is_full};
use crate::owners::partition::published::{Availability, SharedPartition};
use crate::owners::partition::{LIGHT_BYTES, PartitionOwner, PartitionSettings, PendingFlush};
use crate::scheduler::rounds::Urgency;
use crate::scheduler::router::Router;
use crate::scheduler::uploads::PendingUploads;
use crate::waiting::work_queue::WorkQueue;
pub use slot::PartitionSlot;
use slot::Scheduled;

/// Markers that recovery could not write yet, each with its decision id.
pub type MarkerBacklog = Vec<(u64, MarkerRequest)>;

#[derive(Debug, Clone, Copy)]
pub enum ThreadPool {
    Turns,
    /// Opens partitions, deletes their files and writes the markers of wide transactions. One request can ask that of
    /// thousands, and commits must not wait for them.
    Files,
    /// In cluster mode, opens the partitions that have to download for that. No other partition waits for them.
    Cold,
    /// On a single node, starts new segments. The partitions of a topic often fill at the same moment, and on all threads
    /// of [`ThreadPool::Turns`] their flushes would delay those of the journal.
    Rolls,
}

enum Work {
    Turn(Arc<PartitionSlot>),
    /// A turn, unless another message has taken it over by then.
    Background(Arc<PartitionSlot>),
    Flush(Arc<PartitionSlot>, Box<PendingFlush>),
}

/// All partitions of the broker. The methods form four groups: adding and removing partitions, inspecting them, running
/// turns ([`send`](Self::send), then `step`, then `sync` for a large append), and shutdown.
pub struct PartitionTable {
    slots: RwLock<SortedMap<PartitionId, Arc<PartitionSlot>>>,
    settings: PartitionSettings,
    clock: Clock,
    work: WorkQueue<Work>,
    /// See [`ThreadPool::Files`].
    file_work: WorkQueue<Work>,
    cold_work: WorkQueue<Work>,
    roll_work: WorkQueue<Work>,
    /// The flushes that wait for the bucket, in cluster mode.
    uploads: PendingUploads<(Arc<PartitionSlot>, Box<PendingFlush>)>,
    /// The number of partitions that are flushing, or delivering the messages that a flush released.
    flushing: AtomicUsize,
    /// A quarantine is copied here, so that a readiness check need not wait for a turn.
    damages: DamageRegistry,
    waiting_for_space: Mutex<SortedSet<PartitionId>>,
    /// Deleted partitions whose directory may still exist, by [`PartitionSlot::dir`].
    deleted: Mutex<SortedMap<OsString, Vec<Arc<PartitionSlot>>>>,
}

/// Adding and removing partitions.
impl PartitionTable {
    pub fn new(settings: PartitionSettings, clock: Clock) -> Self {
        Self {
            slots: RwLock::default(),
            settings,
            clock,
            work: WorkQueue::default(),
            file_work: WorkQueue::default(),
            cold_work: WorkQueue::default(),
            roll_work: WorkQueue::default(),
            uploads: PendingUploads::default(),
            flushing: AtomicUsize::new(0),
            damages: DamageRegistry::default(),
            waiting_for_space: Mutex::default(),
            deleted: Mutex::default(),
        }
    }

    /// Adds a partition; it is loaded at its first message.
    pub fn add(&self, part: PartitionId, source: PartitionOpenArgs) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle = PartitionLifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
        self.put_slot(part, shared, lifecycle);
    }

    /// Adds a partition that recovery has loaded. It is not served until the markers in `backlog` are written, and
    /// the transactions that are still open after them and are not in `known` are aborted.
    pub(crate) fn add_loaded(
        &self,
        part: PartitionId,
        shared: Arc<SharedPartition>,
        owner: PartitionOwner,
        known: Vec<Producer>,
        backlog: MarkerBacklog,
    ) {
        let lifecycle = PartitionLifecycle::loaded(owner, self.settings.clone(), Arc::clone(&shared));
        let lifecycle = lifecycle.with_known_open(known).with_pending_markers(backlog);
        self.put_slot(part, shared, lifecycle);
    }

    /// Adds a partition that recovery could not open. It is not served until the markers in `backlog` are written, and
    /// the open transactions in its log that are not in `known` are aborted.
    pub(crate) fn add_unopened(
        &self,
        part: PartitionId,
        source: PartitionOpenArgs,
        known: Vec<Producer>,
        backlog: MarkerBacklog,
    ) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle = PartitionLifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
        let lifecycle = lifecycle.with_known_open(known).with_pending_markers(backlog);
        self.put_slot(part, shared, lifecycle);
    }

    /// Adds a partition that recovery found damaged.
    pub(crate) fn add_damaged(&self, part: PartitionId, damage: DataDamage, source: PartitionOpenArgs) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle = PartitionLifecycle::damaged(
            part,
            damage,
            source,
            self.settings.clone(),
            Arc::clone(&shared),
            self.clock.now(),
        );
        self.record_quarantine(&lifecycle, &shared);
        self.put_slot(part, shared, lifecycle);
    }

    fn record_quarantine(&self, lifecycle: &PartitionLifecycle, shared: &SharedPartition) {
        if let Some(damage) = lifecycle.damage() {
            let read = RepeatableRead { from: shared.published().high_watermark.max(0), kind: ReadKind::Opening };
            self.damages.record(lifecycle.part(), read, damage);
        }
    }

    fn put_slot(&self, part: PartitionId, shared: Arc<SharedPartition>, lifecycle: PartitionLifecycle) {
        if lifecycle.waits_for_space() {
            self.waiting_for_space.lock().insert(part);
        }
        let dir = lifecycle.dir().map(|dir| dir.as_os_str().to_ascii_lowercase()).unwrap_or_default();
        let slot = PartitionSlot { shared, dir, mailbox: Mutex::default(), lifecycle: Mutex::new(lifecycle) };
        self.slots.write().insert(part, Arc::new(slot));
    }

    /// Sends new topic settings to a partition, without opening it.
    pub fn configure(&self, part: PartitionId, config: PartitionConfig) {
        if let Some(slot) = self.slot(part) {
            self.schedule(&slot, PartitionMessage::Configure(config));
        }
    }

    /// Takes partitions whose topic is deleted out of service. Their owners drop the files.
    pub fn remove(&self, parts: &[PartitionId]) {
        for part in parts {
            let slot = self.slots.write().remove(part);
            if let Some(slot) = slot {
                self.damages.forget(*part);
                self.deleted.lock().entry(slot.dir.clone()).or_default().push(Arc::clone(&slot));
                self.schedule(&slot, PartitionMessage::Drop);
            }
        }
    }

    /// Completes the removal of deleted partitions that used `dir`. This must precede opening a new partition there, or
    /// the old owner's last turn could write into the new directory.
    pub(crate) fn finish_drops(&self, dir: &OsStr) {
        let deleted = self.deleted.lock().get(&dir.to_ascii_lowercase()).cloned();
        for slot in deleted.iter().flatten() {
            let mut lifecycle = slot.lifecycle.lock();
            lifecycle.drop_files();
            self.damages.forget(lifecycle.part());
            self.forget_deleted(slot);
        }
    }

    fn forget_deleted(&self, gone: &Arc<PartitionSlot>) {
        let mut deleted = self.deleted.lock();
        let Some(slots) = deleted.get_mut(&gone.dir) else { return };
        slots.retain(|slot| !Arc::ptr_eq(slot, gone));
        if slots.is_empty() {
            deleted.remove(&gone.dir);
        }
    }
}

/// Inspection.
impl PartitionTable {
    pub fn backups(&self) -> &BackupState {
        &self.settings.backups
    }

    /// The leader epochs that the logs may hold.
    pub fn starts(&self) -> &Incarnations {
        &self.settings.starts
    }

    /// Lists the files of all partitions for a backup, and fails if any cannot be read. No turn may run meanwhile.
    /// `unopened` holds earlier lookups, each valid until its partition is opened.
    pub fn files(&self, unopened: &SortedMap<PartitionId, BackupFilesLookup>) -> Result<Vec<BackupFiles>, String> {
        let slots = self.slots.read();
        let located =
            |(part, slot): (&PartitionId, &Arc<PartitionSlot>)| slot.lifecycle.lock().files(unopened.get(part));
        slots.iter().filter_map(|slot| located(slot).transpose()).collect()
    }

    pub fn damages(&self) -> &DamageRegistry {
        &self.damages
    }

    pub fn commits(&self) -> &GroupCommit {
        &self.settings.commits
    }

    pub fn warnings(&self) -> &WarningThrottle {
        self.settings.events.warnings()
    }

    pub fn this_boot(&self) -> &BootNotesFile {
        &self.settings.this_boot
    }

    pub fn space(&self) -> &DiskSpace {
        &self.settings.space
    }

    /// Hands the partitions to the test harness, which has no threads.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn into_lifecycles(self) -> SortedMap<PartitionId, (Arc<SharedPartition>, PartitionLifecycle)> {
        let slots = self.slots.into_inner().into_iter();
        let lifecycle = |(part, slot)| {
            Arc::into_inner(slot).map(|slot: PartitionSlot| (part, (slot.shared, slot.lifecycle.into_inner())))
        };
        slots.filter_map(lifecycle).collect()
    }

    pub fn slot(&self, part: PartitionId) -> Option<Arc<PartitionSlot>> {
        self.slots.read().get(&part).cloned()
    }

    pub fn all(&self) -> Vec<(PartitionId, Arc<PartitionSlot>)> {
        self.slots.read().iter().map(|(part, slot)| (*part, Arc::clone(slot))).collect()
    }

    /// Returns how many bytes recovery would have to scan after a crash now.
    pub fn unverified_bytes(&self) -> u64 {
        self.settings.unverified.bytes()
    }

    /// Returns the directory and settings of a partition that has not been opened since startup.
    pub fn unopened(&self, slot: &PartitionSlot) -> Option<PartitionOpenArgs> {
        slot.lifecycle.lock().unopened().cloned()
    }

    /// Whether the partition is known to have an open grant for this batch. The call never waits, so the result is
    /// false while the owner is in a turn.
    pub fn has_open_grant(&self, part: PartitionId, header: &BatchHeader, txn: Option<&TransactionalId>) -> bool {
        let Some(slot) = self.slot(part) else { return false };
        let lifecycle = slot.lifecycle.try_lock();
        lifecycle.is_some_and(|lifecycle| lifecycle.owner().is_some_and(|owner| owner.has_open_grant(header, txn)))
    }

    pub(crate) fn is_full_of_producers(&self) -> bool {
        excludes_transactions(&self.settings.producers, self.settings.config.memory.state_bytes)
    }

    /// Whether the producer would be one more for the partition, and not its first, which is logged as a refusal. The
    /// call waits for a running turn.
    pub(crate) fn refuses_producer(&self, part: PartitionId, producer: Producer) -> bool {
        let is_stranger = |owner: &PartitionOwner| owner.knows_only_others(producer);
        let is_refused = self.slot(part).is_some_and(|slot| slot.lifecycle.lock().owner().is_some_and(is_stranger));
        if is_refused {
            self.settings.events.warnings().producer_limit_reached(part, producer.id, self.clock.now());
        }
        is_refused
    }

    /// Returns the partition's row if it is damaged.
    pub(crate) fn damaged_row(&self, slot: &PartitionSlot) -> Option<PartitionRow> {
        slot.lifecycle.lock().damaged_row()
    }
}

/// Turns and flushes.
impl PartitionTable {
    /// Delivers a message to a partition. If the partition is deleted, the sender gets a reply that says so.
    pub fn send(&self, part: PartitionId, message: PartitionMessage, router: &Router) {
        let Some(slot) = self.slot(part) else {
            if let Some(outgoing) = reply_gone(part, message) {
                router.deliver(outgoing);
            }
            return;
        };
        if matches!(message, PartitionMessage::Grant(_)) && !slot.shared.is_unloaded() {
            // A grant has no effect before the next message, so it shares that one's turn.
            return slot.mailbox.lock().push(message);
        }
        let is_light = message.light_bytes().is_some_and(|bytes| bytes <= LIGHT_BYTES);
        let urgency = if is_light && message.awaits_flush() { Urgency::NextFlush } else { Urgency::Now };
        if !is_light {
            self.schedule(&slot, message);
        } else if slot.enqueue(message) != Scheduled::Yes {
            return self.queue_light(&slot, urgency, router);
        }
        // The partition may be queued for a round that waits for a flush.
        if urgency == Urgency::Now {
            router.rounds.hurry_partitions();
        }
    }

    /// See [`PartitionLifecycle::try_seal`]. The call never waits for a turn.
    pub(crate) fn try_seal(&self, part: PartitionId, producer_id: i64, number: u64) -> Option<SealReport> {
        let slot = self.slot(part)?;
        let mailbox = slot.mailbox.lock();
        slot.lifecycle.try_lock().filter(|_| !mailbox.is_in_turn)?.try_seal(&mailbox.messages, producer_id, number)
    }

    /// Like [`send`](Self::send), but leaves the turn to [`ThreadPool::Files`].
    pub(crate) fn send_background(&self, part: PartitionId, message: PartitionMessage, router: &Router) {
        let Some(slot) = self.slot(part) else { return self.send(part, message, router) };
        if slot.enqueue_background(message) {
            self.file_work.push(Work::Background(slot));
        }
    }

    fn schedule(&self, slot: &Arc<PartitionSlot>, message: PartitionMessage) {
        let is_drop = matches!(message, PartitionMessage::Drop);
        match slot.enqueue(message) {
            Scheduled::Yes => {}
            Scheduled::No | Scheduled::Background if is_drop => self.file_work.push(Work::Turn(Arc::clone(slot))),
            Scheduled::No | Scheduled::Background => self.queue_turn(slot),
        }
    }

    /// Leaves the turn of a scheduled partition to a pool.
    pub(crate) fn queue_turn(&self, slot: &Arc<PartitionSlot>) {
        let pool = if slot.shared.is_unloaded() { ThreadPool::Files } else { ThreadPool::Turns };
        self.queue(pool).push(Work::Turn(Arc::clone(slot)));
    }

    fn queue_light(&self, slot: &Arc<PartitionSlot>, urgency: Urgency, router: &Router) {
        if !router.rounds.offer_partition(slot, urgency) {
            self.queue_turn(slot);
        }
    }

    fn queue(&self, pool: ThreadPool) -> &WorkQueue<Work> {
        match pool {
            ThreadPool::Turns => &self.work,
            ThreadPool::Files => &self.file_work,
            ThreadPool::Cold => &self.cold_work,
            ThreadPool::Rolls => &self.roll_work,
        }
    }

    /// Runs the turn of a scheduled partition on the calling thread, unless it could be long.
    pub(crate) fn turn_in_round(&self, slot: &Arc<PartitionSlot>, now: Now, router: &Router) {
        let messages = slot.take_light();
        if messages.is_empty() || !slot.lifecycle.try_lock().is_some_and(|lifecycle| lifecycle.is_light(&messages, now))
        {
            slot.put_back(messages);
            return self.queue_turn(slot);
        }
        match self.step(slot, messages, now, router) {
            Ok(None) => {}
            Ok(Some(flush)) => self.work.push(Work::Flush(Arc::clone(slot), Box::new(flush))),
            Err(error) => return router.broken(&error),
        }
        if slot.release() == Scheduled::Yes {
            self.queue_light(slot, Urgency::Now, router);
        }
    }

    /// Runs turns and flushes until the queue is closed. Each partition has one turn and one flush under way at a time,
    /// and a turn may run while the flush before it does.
    ///
    /// The pool grows to `threads` as work comes: each thread starts the next one before its own first job.
    pub fn run_pool(&self, pool: ThreadPool, router: &Router, threads: usize) {
        let Some(first) = self.queue(pool).take() else { return };
        std::thread::scope(|scope| {
            let builder = std::thread::Builder::new().name("partitions".to_owned());
            let next = (threads > 1).then(|| builder.spawn_scoped(scope, || self.run_pool(pool, router, threads - 1)));
            if let Some(Err(error)) = &next {
                tracing::warn!(%error, "a thread cannot start, so fewer partitions are flushed at a time");
            }
            self.work_from(pool, first, router);
            // Dropping a handle detaches its thread, and glibc can crash if that thread ends at the same moment.
            if let Some(Ok(next)) = next {
                next.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            }
        });
    }

    fn work_from(&self, pool: ThreadPool, first: Work, router: &Router) {
        for work in std::iter::once(first).chain(std::iter::from_fn(|| self.queue(pool).take())) {
            if let Err(error) = self.run(pool, work, router) {
                router.broken(&error);
                return;
            }
        }
    }

    /// Does what a thread of the pool would do next, and returns whether there was anything.
    #[cfg(any(test, feature = "testing"))]
    pub fn work_once(&self, pool: ThreadPool, router: &Router) -> Result<bool, StoreError> {
        let Some(work) = self.queue(pool).try_take() else { return Ok(false) };
        self.run(pool, work, router).map(|()| true)
    }

    fn run(&self, pool: ThreadPool, work: Work, router: &Router) -> Result<(), StoreError> {
        let slot = match work {
            Work::Turn(slot) => slot,
            Work::Background(slot) if slot.claim_background() => slot,
            Work::Background(_) => return Ok(()),
            Work::Flush(slot, flush) => return self.sync(&slot, *flush, router),
        };
        let other = match pool {
            ThreadPool::Turns | ThreadPool::Files if self.is_cold(&slot) => Some(ThreadPool::Cold),
            ThreadPool::Turns if !self.commits().is_replicated() && slot.would_roll(self.clock.now()) => {
                Some(ThreadPool::Rolls)
            }
            ThreadPool::Turns | ThreadPool::Files | ThreadPool::Cold | ThreadPool::Rolls => None,
        };
        if other.is_some_and(|other| self.queue(other).push_if_open(Work::Turn(Arc::clone(&slot)))) {
            return Ok(());
        }
        self.turn_and_sync(&slot, router)
    }

    fn is_cold(&self, slot: &PartitionSlot) -> bool {
        let may_be_cold = self.commits().is_replicated() && slot.shared.is_unloaded() && slot.would_open();
        let source = may_be_cold.then(|| self.unopened(slot)).flatten();
        source.is_some_and(|source| uncached_for_opening(&*source.disk, &source.dir, source.row.point) > 0)
    }

    fn turn_and_sync(&self, slot: &Arc<PartitionSlot>, router: &Router) -> Result<(), StoreError> {
        let flush = self.step(slot, slot.take_messages(), self.clock.now(), router)?;
        if slot.release() == Scheduled::Yes {
            self.work.push(Work::Turn(Arc::clone(slot)));
        }
        flush.map_or(Ok(()), |flush| self.sync(slot, flush, router))
    }

    /// Runs one turn. If it returns a flush, the caller must run it.
    fn step(
        &self,
        slot: &Arc<PartitionSlot>,
        messages: Vec<PartitionMessage>,
        now: Now,
        router: &Router,
    ) -> Result<Option<PendingFlush>, StoreError> {
        let writing = self.settings.backups.writing();
        let mut lifecycle = slot.lifecycle.lock();
        if lifecycle.is_unloaded() {
            MutexGuard::unlocked(&mut lifecycle, || self.finish_drops(&slot.dir));
        }
        let was_damaged = lifecycle.damage().is_some();
        let mut turn = lifecycle.turn(messages, now)?;
        if !was_damaged {
            self.record_quarantine(&lifecycle, &slot.shared);
        }
        if lifecycle.waits_for_space() {
            self.waiting_for_space.lock().insert(lifecycle.part());
        }
        if !lifecycle.is_loaded() && slot.shared.published().availability == Availability::Gone {
            self.forget_deleted(slot);
        }
        drop(lifecycle);
        drop(writing);
        let flush = turn.sync.and_then(|written| self.commits().append(&slot.shared, written, &mut turn.at_once));
        if flush.is_some() {
            self.flushing.fetch_add(1, Ordering::SeqCst);
        }
        router.deliver_all(turn.at_once);
        Ok(flush)
    }

    /// Flushes a partition's log once. An upload frees the thread, and comes back as [`Work::Flush`].
    fn sync(&self, slot: &Arc<PartitionSlot>, flush: PendingFlush, router: &Router) -> Result<(), StoreError> {
        let (flush, is_sent) = match flush.route() {
            FlushRoute::Sync => (flush, false),
            FlushRoute::Sent => (flush, true),
            FlushRoute::Upload(file) => {
                match self.uploads.offer(file, (Arc::clone(slot), Box::new(flush)), self.clock.mono_ms()) {
                    Some((_, flush)) => (*flush, false),
                    None => return Ok(()),
                }
            }
        };
        let run = || self.commits().timed(SyncedFile::Log, || flush.job.run());
        match if is_sent { Ok(()) } else { self.commits().flushing_logs.during(&self.clock, run) } {
            Ok(()) => {}
            // The topic was deleted during the flush, so its data no longer matters.
            Err(_) if slot.shared.published().availability == Availability::Gone => {}
            Err(error) => return Err(error),
        }
        let mut outbox = Vec::new();
        let next = self.commits().flushed(&slot.shared, &flush, &mut outbox);
        router.deliver_all(outbox);
        if let Some(next) = next {
            // A busy partition always has a next flush, so it must not keep this thread from the others.
            self.work.push(Work::Flush(Arc::clone(slot), Box::new(next)));
        } else {
            self.flushing.fetch_sub(1, Ordering::SeqCst);
        }
        Ok(())
    }

    /// See [`PendingUploads::upload_next`]. Several threads may call it.
    pub fn upload_next(&self, writer: &Arc<LeaderWriter>) {
        self.resume(self.uploads.upload_next(writer, &self.clock, self.settings.events.metrics()));
    }

    /// See [`PendingUploads::give_up_late`].
    pub fn give_up_late_uploads(&self) {
        self.resume(self.uploads.give_up_late(self.clock.mono_ms(), self.settings.events.metrics()));
    }

    fn resume(&self, flushes: Vec<(Arc<PartitionSlot>, Box<PendingFlush>)>) {
        for (slot, flush) in flushes {
            self.work.push(Work::Flush(slot, flush));
        }
    }

    /// Gives a turn to each partition that remembers producers, if that is due after `idle_ms`, and returns whether it was.
    /// Producers expire only in a turn, and those of an idle partition count against the limit of all.
    pub(crate) fn expire_producers(&self, idle_ms: i64, router: &Router) -> bool {
        let is_full = is_full(&self.settings.producers, self.settings.config.memory.state_bytes);
        let is_due = idle_ms >= expiry_interval_ms(self.settings.config.producers.id_check_interval_ms, is_full);
        if is_due {
            let with_producers = self.all().into_iter().filter(|(_, slot)| slot.shared.producers() > 0);
            with_producers.for_each(|(part, _)| self.send_background(part, PartitionMessage::Load, router));
        }
        is_due
    }

    /// Wakes the partitions that have work to retry; see [`PartitionLifecycle::waits_for_space`].
    pub(crate) fn retry_after_full_disk(&self, router: &Router) {
        for part in std::mem::take(&mut *self.waiting_for_space.lock()) {
            self.send(part, PartitionMessage::Load, router);
        }
    }
}

/// Shutdown.
impl PartitionTable {
    /// Asks every loaded partition to write a recovery point for a clean shutdown.
    pub fn close_logs(&self) {
        for (_, slot) in self.all() {
            let loaded = slot.lifecycle.lock().is_loaded();
            if loaded {
                self.schedule(&slot, PartitionMessage::Close);
            }
        }
    }

    /// Whether no message waits and no sync is in flight.
    pub fn is_idle(&self) -> bool {
        // Work moves between mailboxes and the disk, so the disk must be idle both before and after they are checked.
        let idle_at = || (self.flushing.load(Ordering::SeqCst) == 0).then(|| self.commits().idle_at()).flatten();
        let before = idle_at();
        before.is_some()
            && self.slots.read().values().all(|slot| slot.mailbox.lock().scheduled == Scheduled::No)
            && idle_at() == before
    }

    /// Lets a pool's threads exit once its queue is empty.
    pub fn close(&self, pool: ThreadPool) {
        self.queue(pool).close();
    }
}
