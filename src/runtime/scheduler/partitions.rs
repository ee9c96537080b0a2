//! The mailboxes of all partitions, and the thread pool that runs their turns and flushes.
//!
//! An owner has no thread of its own, so idle partitions cost only a little memory. A partition with messages is queued
//! once: for the next round if the turn is light, and otherwise for a pool thread, which passes it all that have arrived.

mod slot;

use std::ffi::{OsStr, OsString};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use oncelog_store::error::Damage;
use parking_lot::{Mutex, MutexGuard, RwLock};

use oncelog_clock::Clock;
use oncelog_cluster::Writer;
use oncelog_engine::batch::Header;
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::log::Incarnations;
use oncelog_engine::partition::MarkerRequest;
use oncelog_engine::{Now, PartitionId, Producer, SortedMap, SortedSet, TransactionalId};
use oncelog_metrics::SyncedFile;
use oncelog_store::StoreError;
use oncelog_store::damage_notes::{ReadAt, ReadKind};
use oncelog_store::disk::FlushRoute;
use oncelog_store::log::uncached_for_opening;
use oncelog_store::space::Space;
use oncelog_store::this_boot::ThisBoot;

use crate::events::warnings::WarningLog;
use crate::messages::{PartitionConfig, PartitionMessage, SealReport};
use crate::owners::backup::{BackupFiles, Backups, FilesLookup};
use crate::owners::damage::Damages;
use crate::owners::group_commit::GroupCommit;
use crate::owners::partition::lifecycle::Lifecycle;
use crate::owners::partition::load::PartitionSource;
use crate::owners::partition::ownerless::reply_gone;
use crate::owners::partition::producer_count::{excludes_transactions, expiry_interval_ms, is_full};
use crate::owners::partition::published::{Availability, SharedPartition};
use crate::owners::partition::{LIGHT_BYTES, PartitionOwner, PartitionSettings, PendingFlush};
use crate::scheduler::rounds::Urgency;
use crate::scheduler::router::Router;
use crate::scheduler::uploads::Uploads;
use crate::waiting::work_queue::WorkQueue;
use slot::Scheduled;
pub use slot::Slot;

/// Markers that recovery could not write yet, each with its decision id.
pub type MarkerBacklog = Vec<(u64, MarkerRequest)>;

#[derive(Debug, Clone, Copy)]
pub enum Pool {
    Turns,
    /// Opens partitions, deletes their files and writes the markers of wide transactions. One request can ask that of
    /// thousands, and commits must not wait for them.
    Files,
    /// In cluster mode, opens the partitions that have to download for that. No other partition waits for them.
    Cold,
    /// On a single node, starts new segments. The partitions of a topic often fill at the same moment, and on all threads
    /// of [`Pool::Turns`] their flushes would delay those of the journal.
    Rolls,
}

enum Work {
    Turn(Arc<Slot>),
    /// A turn, unless another message has taken it over by then.
    Background(Arc<Slot>),
    Flush(Arc<Slot>, Box<PendingFlush>),
}

/// All partitions of the broker. The methods form four groups: adding and removing partitions, inspecting them, running
/// turns ([`send`](Self::send), then `step`, then `sync` for a large append), and shutdown.
pub struct Partitions {
    slots: RwLock<SortedMap<PartitionId, Arc<Slot>>>,
    settings: PartitionSettings,
    clock: Clock,
    work: WorkQueue<Work>,
    /// See [`Pool::Files`].
    file_work: WorkQueue<Work>,
    cold_work: WorkQueue<Work>,
    roll_work: WorkQueue<Work>,
    /// The flushes that wait for the bucket, in cluster mode.
    uploads: Uploads<(Arc<Slot>, Box<PendingFlush>)>,
    /// The number of partitions that are flushing, or delivering the messages that a flush released.
    flushing: AtomicUsize,
    /// A quarantine is copied here, so that a readiness check need not wait for a turn.
    damages: Damages,
    waiting_for_space: Mutex<SortedSet<PartitionId>>,
    /// Deleted partitions whose directory may still exist, by [`Slot::dir`].
    deleted: Mutex<SortedMap<OsString, Vec<Arc<Slot>>>>,
}

/// Adding and removing partitions.
impl Partitions {
    pub fn new(settings: PartitionSettings, clock: Clock) -> Self {
        Self {
            slots: RwLock::default(),
            settings,
            clock,
            work: WorkQueue::default(),
            file_work: WorkQueue::default(),
            cold_work: WorkQueue::default(),
            roll_work: WorkQueue::default(),
            uploads: Uploads::default(),
            flushing: AtomicUsize::new(0),
            damages: Damages::default(),
            waiting_for_space: Mutex::default(),
            deleted: Mutex::default(),
        }
    }

    /// Adds a partition; it is loaded at its first message.
    pub fn add(&self, part: PartitionId, source: PartitionSource) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle = Lifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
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
        let lifecycle = Lifecycle::loaded(owner, self.settings.clone(), Arc::clone(&shared));
        let lifecycle = lifecycle.with_known_open(known).with_pending_markers(backlog);
        self.put_slot(part, shared, lifecycle);
    }

    /// Adds a partition that recovery could not open. It is not served until the markers in `backlog` are written, and
    /// the open transactions in its log that are not in `known` are aborted.
    pub(crate) fn add_unopened(
        &self,
        part: PartitionId,
        source: PartitionSource,
        known: Vec<Producer>,
        backlog: MarkerBacklog,
    ) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle = Lifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
        let lifecycle = lifecycle.with_known_open(known).with_pending_markers(backlog);
        self.put_slot(part, shared, lifecycle);
    }

    /// Adds a partition that recovery found damaged.
    pub(crate) fn add_damaged(&self, part: PartitionId, damage: Damage, source: PartitionSource) {
        let shared = Arc::new(SharedPartition::unloaded(source.leader_epoch(&self.settings)));
        let lifecycle =
            Lifecycle::damaged(part, damage, source, self.settings.clone(), Arc::clone(&shared), self.clock.now());
        self.record_quarantine(&lifecycle, &shared);
        self.put_slot(part, shared, lifecycle);
    }

    fn record_quarantine(&self, lifecycle: &Lifecycle, shared: &SharedPartition) {
        if let Some(damage) = lifecycle.damage() {
            let read = ReadAt { from: shared.published().high_watermark.max(0), kind: ReadKind::Opening };
            self.damages.record(lifecycle.part(), read, damage);
        }
    }

    fn put_slot(&self, part: PartitionId, shared: Arc<SharedPartition>, lifecycle: Lifecycle) {
        if lifecycle.waits_for_space() {
            self.waiting_for_space.lock().insert(part);
        }
        let dir = lifecycle.dir().map(|dir| dir.as_os_str().to_ascii_lowercase()).unwrap_or_default();
        let slot = Slot { shared, dir, mailbox: Mutex::default(), lifecycle: Mutex::new(lifecycle) };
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

    fn forget_deleted(&self, gone: &Arc<Slot>) {
        let mut deleted = self.deleted.lock();
        let Some(slots) = deleted.get_mut(&gone.dir) else { return };
        slots.retain(|slot| !Arc::ptr_eq(slot, gone));
        if slots.is_empty() {
            deleted.remove(&gone.dir);
        }
    }
}

/// Inspection.
impl Partitions {
    pub fn backups(&self) -> &Backups {
        &self.settings.backups
    }

    /// The leader epochs that the logs may hold.
    pub fn starts(&self) -> &Incarnations {
        &self.settings.starts
    }

    /// Lists the files of all partitions for a backup, and fails if any cannot be read. No turn may run meanwhile.
    /// `unopened` holds earlier lookups, each valid until its partition is opened.
    pub fn files(&self, unopened: &SortedMap<PartitionId, FilesLookup>) -> Result<Vec<BackupFiles>, String> {
        let slots = self.slots.read();
        let located = |(part, slot): (&PartitionId, &Arc<Slot>)| slot.lifecycle.lock().files(unopened.get(part));
        slots.iter().filter_map(|slot| located(slot).transpose()).collect()
    }

    pub fn damages(&self) -> &Damages {
        &self.damages
    }

    pub fn commits(&self) -> &GroupCommit {
        &self.settings.commits
    }

    pub fn warnings(&self) -> &WarningLog {
        self.settings.events.warnings()
    }

    pub fn this_boot(&self) -> &ThisBoot {
        &self.settings.this_boot
    }

    pub fn space(&self) -> &Space {
        &self.settings.space
    }

    /// Hands the partitions to the test harness, which has no threads.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn into_lifecycles(self) -> SortedMap<PartitionId, (Arc<SharedPartition>, Lifecycle)> {
        let slots = self.slots.into_inner().into_iter();
        let lifecycle =
            |(part, slot)| Arc::into_inner(slot).map(|slot: Slot| (part, (slot.shared, slot.lifecycle.into_inner())));
        slots.filter_map(lifecycle).collect()
    }

    pub fn slot(&self, part: PartitionId) -> Option<Arc<Slot>> {
        self.slots.read().get(&part).cloned()
    }

    pub fn all(&self) -> Vec<(PartitionId, Arc<Slot>)> {
        self.slots.read().iter().map(|(part, slot)| (*part, Arc::clone(slot))).collect()
    }

    /// Returns how many bytes recovery would have to scan after a crash now.
    pub fn unverified_bytes(&self) -> u64 {
        self.settings.unverified.bytes()
    }

    /// Returns the directory and settings of a partition that has not been opened since startup.
    pub fn unopened(&self, slot: &Slot) -> Option<PartitionSource> {
        slot.lifecycle.lock().unopened().cloned()
    }

    /// Whether the partition is known to have an open grant for this batch. The call never waits, so the result is
    /// false while the owner is in a turn.
    pub fn has_open_grant(&self, part: PartitionId, header: &Header, txn: Option<&TransactionalId>) -> bool {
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
    pub(crate) fn damaged_row(&self, slot: &Slot) -> Option<PartitionRow> {
        slot.lifecycle.lock().damaged_row()
    }
}

/// Turns and flushes.
impl Partitions {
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

    /// See [`Lifecycle::try_seal`]. The call never waits for a turn.
    pub(crate) fn try_seal(&self, part: PartitionId, producer_id: i64, number: u64) -> Option<SealReport> {
        let slot = self.slot(part)?;
        let mailbox = slot.mailbox.lock();
        slot.lifecycle.try_lock().filter(|_| !mailbox.is_in_turn)?.try_seal(&mailbox.messages, producer_id, number)
    }

    /// Like [`send`](Self::send), but leaves the turn to [`Pool::Files`].
    pub(crate) fn send_background(&self, part: PartitionId, message: PartitionMessage, router: &Router) {
        let Some(slot) = self.slot(part) else { return self.send(part, message, router) };
        if slot.enqueue_background(message) {
            self.file_work.push(Work::Background(slot));
        }
    }

    fn schedule(&self, slot: &Arc<Slot>, message: PartitionMessage) {
        let is_drop = matches!(message, PartitionMessage::Drop);
        match slot.enqueue(message) {
            Scheduled::Yes => {}
            Scheduled::No | Scheduled::Background if is_drop => self.file_work.push(Work::Turn(Arc::clone(slot))),
            Scheduled::No | Scheduled::Background => self.queue_turn(slot),
        }
    }

    /// Leaves the turn of a scheduled partition to a pool.
    pub(crate) fn queue_turn(&self, slot: &Arc<Slot>) {
        let pool = if slot.shared.is_unloaded() { Pool::Files } else { Pool::Turns };
        self.queue(pool).push(Work::Turn(Arc::clone(slot)));
    }

    fn queue_light(&self, slot: &Arc<Slot>, urgency: Urgency, router: &Router) {
        if !router.rounds.offer_partition(slot, urgency) {
            self.queue_turn(slot);
        }
    }

    fn queue(&self, pool: Pool) -> &WorkQueue<Work> {
        match pool {
            Pool::Turns => &self.work,
            Pool::Files => &self.file_work,
            Pool::Cold => &self.cold_work,
            Pool::Rolls => &self.roll_work,
        }
    }

    /// Runs the turn of a scheduled partition on the calling thread, unless it could be long.
    pub(crate) fn turn_in_round(&self, slot: &Arc<Slot>, now: Now, router: &Router) {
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
    pub fn run_pool(&self, pool: Pool, router: &Router, threads: usize) {
        let Some(first) = self.queue(pool).take() else { return };
        std::thread::scope(|scope| {
            let next = std::thread::Builder::new().name("partitions".to_owned());
            if threads > 1
                && let Err(error) = next.spawn_scoped(scope, || self.run_pool(pool, router, threads - 1))
            {
                tracing::warn!(%error, "a thread cannot start, so fewer partitions are flushed at a time");
            }
            self.work_from(pool, first, router);
        });
    }

    fn work_from(&self, pool: Pool, first: Work, router: &Router) {
        for work in std::iter::once(first).chain(std::iter::from_fn(|| self.queue(pool).take())) {
            if let Err(error) = self.run(pool, work, router) {
                router.broken(&error);
                return;
            }
        }
    }

    /// Does what a thread of the pool would do next, and returns whether there was anything.
    #[cfg(any(test, feature = "testing"))]
    pub fn work_once(&self, pool: Pool, router: &Router) -> Result<bool, StoreError> {
        let Some(work) = self.queue(pool).try_take() else { return Ok(false) };
        self.run(pool, work, router).map(|()| true)
    }

    fn run(&self, pool: Pool, work: Work, router: &Router) -> Result<(), StoreError> {
        let slot = match work {
            Work::Turn(slot) => slot,
            Work::Background(slot) if slot.claim_background() => slot,
            Work::Background(_) => return Ok(()),
            Work::Flush(slot, flush) => return self.sync(&slot, *flush, router),
        };
        let other = match pool {
            Pool::Turns | Pool::Files if self.is_cold(&slot) => Some(Pool::Cold),
            Pool::Turns if !self.commits().is_replicated() && slot.would_roll(self.clock.now()) => Some(Pool::Rolls),
            Pool::Turns | Pool::Files | Pool::Cold | Pool::Rolls => None,
        };
        if other.is_some_and(|other| self.queue(other).push_if_open(Work::Turn(Arc::clone(&slot)))) {
            return Ok(());
        }
        self.turn_and_sync(&slot, router)
    }

    fn is_cold(&self, slot: &Slot) -> bool {
        let may_be_cold = self.commits().is_replicated() && slot.shared.is_unloaded() && slot.would_open();
        let source = may_be_cold.then(|| self.unopened(slot)).flatten();
        source.is_some_and(|source| uncached_for_opening(&*source.disk, &source.dir, source.row.point) > 0)
    }

    fn turn_and_sync(&self, slot: &Arc<Slot>, router: &Router) -> Result<(), StoreError> {
        let flush = self.step(slot, slot.take_messages(), self.clock.now(), router)?;
        if slot.release() == Scheduled::Yes {
            self.work.push(Work::Turn(Arc::clone(slot)));
        }
        flush.map_or(Ok(()), |flush| self.sync(slot, flush, router))
    }

    /// Runs one turn. If it returns a flush, the caller must run it.
    fn step(
        &self,
        slot: &Arc<Slot>,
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
    fn sync(&self, slot: &Arc<Slot>, flush: PendingFlush, router: &Router) -> Result<(), StoreError> {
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

    /// See [`Uploads::upload_next`]. Several threads may call it.
    pub fn upload_next(&self, writer: &Arc<Writer>) {
        self.resume(self.uploads.upload_next(writer, &self.clock, self.settings.events.metrics()));
    }

    /// See [`Uploads::give_up_late`].
    pub fn give_up_late_uploads(&self) {
        self.resume(self.uploads.give_up_late(self.clock.mono_ms(), self.settings.events.metrics()));
    }

    fn resume(&self, flushes: Vec<(Arc<Slot>, Box<PendingFlush>)>) {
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

    /// Wakes the partitions that have work to retry; see [`Lifecycle::waits_for_space`].
    pub(crate) fn retry_after_full_disk(&self, router: &Router) {
        for part in std::mem::take(&mut *self.waiting_for_space.lock()) {
            self.send(part, PartitionMessage::Load, router);
        }
    }
}

/// Shutdown.
impl Partitions {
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
    pub fn close(&self, pool: Pool) {
        self.queue(pool).close();
    }
}
