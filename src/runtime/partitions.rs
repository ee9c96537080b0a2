//! Every partition: its mailbox, its owner, what it publishes; the threads that drive owners and syncs.
//!
//! An owner has no thread of its own. A light turn is run by the sender if the owner is at rest, which saves two thread
//! switches. For any other turn the slot is put in line once, and a thread of the pool gives the owner all messages that have
//! come. So ten thousand idle partitions cost ten thousand small values.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};

use crate::clock::Clock;
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::log::Incarnations;
use crate::engine::partition::MarkerRequest;
use crate::engine::{Now, PartitionId, Producer};
use crate::metrics::SyncedFile;
use crate::runtime::backup::{BackupFiles, Backups, FilesLookup};
use crate::runtime::group_commit::GroupCommit;
use crate::runtime::messages::{PartitionConfig, PartitionMessage};
use crate::runtime::partition::lifecycle::{Lifecycle, reply_gone};
use crate::runtime::partition::load::PartitionSource;
use crate::runtime::partition::published::{Availability, SharedPartition};
use crate::runtime::partition::{PartitionOwner, PartitionSettings, PendingFlush};
use crate::runtime::router::Router;
use crate::runtime::work_queue::WorkQueue;
use crate::store::StoreError;
use crate::store::space::Space;

/// Markers to be written, with the debts they belong to.
pub type MarkerBacklog = Vec<(u64, MarkerRequest)>;

/// One partition.
pub struct Slot {
    /// What owner, syncer and readers share.
    pub shared: Arc<SharedPartition>,
    /// Its directory: a topic that is made again has partitions that want the same one.
    dir: PathBuf,
    mailbox: Mutex<Mailbox>,
    place: Mutex<Lifecycle>,
}

impl Slot {
    /// All messages that have come.
    fn take_messages(&self) -> Vec<PartitionMessage> {
        self.mailbox.lock().messages.drain(..).collect()
    }

    /// Messages taken out and not worked off: they come before any that came since.
    fn put_back(&self, messages: Vec<PartitionMessage>) {
        let mut mailbox = self.mailbox.lock();
        for message in messages.into_iter().rev() {
            mailbox.messages.push_front(message);
        }
    }

    /// Ends a turn. The slot stays in line if messages have come meanwhile.
    fn release(&self) -> Scheduled {
        let mut mailbox = self.mailbox.lock();
        if mailbox.messages.is_empty() {
            mailbox.in_line = Scheduled::No;
        }
        mailbox.in_line
    }

    /// Takes a message in. Gives where the slot stood before; it is in line now.
    fn enqueue(&self, message: PartitionMessage) -> Scheduled {
        let mut mailbox = self.mailbox.lock();
        mailbox.messages.push_back(message);
        std::mem::replace(&mut mailbox.in_line, Scheduled::Yes)
    }
}

/// A sender runs at most this many turns in a row, the later ones for messages that came meanwhile.
const INLINE_TURNS: usize = 3;
/// A write to the page cache can stall. After a turn of this many milliseconds, senders leave all turns to the pool for ten
/// times as long.
const STALL_MS: i64 = 20;

/// What a thread of the pool does.
enum Work {
    Turn(Arc<Slot>),
    Flush(Arc<Slot>, Box<PendingFlush>),
}

#[derive(Default)]
struct Mailbox {
    messages: VecDeque<PartitionMessage>,
    in_line: Scheduled,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Scheduled {
    #[default]
    No,
    Yes,
}

/// Every partition of the broker.
pub struct Partitions {
    slots: RwLock<BTreeMap<PartitionId, Arc<Slot>>>,
    settings: PartitionSettings,
    clock: Clock,
    work: WorkQueue<Work>,
    /// Partitions whose flush is under way, or whose outgoing messages after it are.
    flushing: AtomicUsize,
    /// See [`STALL_MS`].
    inline_from_mono_ms: AtomicI64,
    /// Why partitions are not served: a list of its own, so that who asks need not wait for a turn.
    damages: Mutex<BTreeMap<PartitionId, String>>,
    /// Partitions that wait for room.
    without_room: Mutex<BTreeSet<PartitionId>>,
    /// Partitions out of service whose files may still be there, under a name that a new one may have.
    leaving: Mutex<Vec<Arc<Slot>>>,
}

impl Partitions {
    /// No partition yet.
    #[must_use]
    pub fn new(settings: PartitionSettings, clock: Clock) -> Self {
        Self {
            slots: RwLock::default(),
            settings,
            clock,
            work: WorkQueue::default(),
            flushing: AtomicUsize::new(0),
            inline_from_mono_ms: AtomicI64::new(i64::MIN),
            damages: Mutex::default(),
            without_room: Mutex::default(),
            leaving: Mutex::default(),
        }
    }

    /// Adds a partition; it is loaded at its first message.
    pub fn add(&self, part: PartitionId, source: PartitionSource) {
        let shared = Arc::new(SharedPartition::unloaded());
        let place = Lifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
        self.put_slot(part, shared, place);
    }

    /// Adds a partition whose owner a start has made already. If there was no room for markers it owes, it is not served
    /// until they are written.
    pub fn add_loaded(
        &self,
        part: PartitionId,
        shared: Arc<SharedPartition>,
        owner: PartitionOwner,
        owes: MarkerBacklog,
    ) {
        let place = Lifecycle::loaded(owner, self.settings.clone(), Arc::clone(&shared)).with_pending_markers(owes);
        self.put_slot(part, shared, place);
    }

    /// Adds a partition that a start had no room to open: it is not served until these markers are written, and what its
    /// log holds open is compared with what the coordinator knew to be.
    pub fn add_unopened(&self, part: PartitionId, source: PartitionSource, known: Vec<Producer>, owes: MarkerBacklog) {
        let shared = Arc::new(SharedPartition::unloaded());
        let place = Lifecycle::unloaded(part, source, self.settings.clone(), Arc::clone(&shared));
        let place = place.with_known_open(known).with_pending_markers(owes);
        self.put_slot(part, shared, place);
    }

    /// What is copied while partitions are served.
    #[must_use]
    pub fn backups(&self) -> &Backups {
        &self.settings.backups
    }

    /// The leader epochs that the logs may hold.
    pub(in crate::runtime) fn starts(&self) -> &Incarnations {
        &self.settings.starts
    }

    /// What the files of all partitions hold. `unopened` has what was found of those that were not open, which stays true
    /// until they are. To be called while no turn runs.
    ///
    /// # Errors
    /// Which partition cannot be looked at: a backup would lack it.
    pub(in crate::runtime) fn files(
        &self,
        unopened: &BTreeMap<PartitionId, FilesLookup>,
    ) -> Result<Vec<BackupFiles>, String> {
        let slots = self.slots.read();
        let located = |(part, slot): (&PartitionId, &Arc<Slot>)| slot.place.lock().files(unopened.get(part));
        slots.iter().filter_map(|slot| located(slot).transpose()).collect()
    }

    /// Brings appends and commits to disk.
    #[must_use]
    pub fn commits(&self) -> &GroupCommit {
        &self.settings.commits
    }

    /// The disk's room.
    #[must_use]
    pub fn space(&self) -> &Space {
        &self.settings.space
    }

    /// Partitions that have something to do as soon as there is room try again.
    pub fn retry_after_full_disk(&self, router: &Router) {
        for part in std::mem::take(&mut *self.without_room.lock()) {
            self.send(part, PartitionMessage::Load, router);
        }
    }

    /// Adds a partition that a start found damaged.
    pub fn add_damaged(&self, part: PartitionId, why: String, source: PartitionSource) {
        let shared = Arc::new(SharedPartition::unloaded());
        let with = (self.settings.clone(), Arc::clone(&shared));
        let place = Lifecycle::damaged(part, why, source, with, self.clock.now());
        self.record_damage(&place, false);
        self.put_slot(part, shared, place);
    }

    fn put_slot(&self, part: PartitionId, shared: Arc<SharedPartition>, place: Lifecycle) {
        if place.waits_for_space() {
            self.without_room.lock().insert(part);
        }
        let dir = place.dir().map(Path::to_path_buf).unwrap_or_default();
        let slot = Slot { shared, dir, mailbox: Mutex::default(), place: Mutex::new(place) };
        self.slots.write().insert(part, Arc::new(slot));
    }

    /// All places, for a driver that has no threads (tests).
    #[cfg(any(test, simulator))]
    pub(crate) fn into_lifecycles(self) -> BTreeMap<PartitionId, (Arc<SharedPartition>, Lifecycle)> {
        let slots = self.slots.into_inner().into_iter();
        let place =
            |(part, slot)| Arc::into_inner(slot).map(|slot: Slot| (part, (slot.shared, slot.place.into_inner())));
        slots.filter_map(place).collect()
    }

    /// A partition.
    #[must_use]
    pub fn slot(&self, part: PartitionId) -> Option<Arc<Slot>> {
        self.slots.read().get(&part).cloned()
    }

    /// Every partition.
    #[must_use]
    pub fn all(&self) -> Vec<(PartitionId, Arc<Slot>)> {
        self.slots.read().iter().map(|(part, slot)| (*part, Arc::clone(slot))).collect()
    }

    /// Bytes that a recovery would have to verify, of all partitions.
    #[must_use]
    pub fn unverified_bytes(&self) -> u64 {
        self.settings.unverified.bytes()
    }

    /// Notes that a place of a partition cannot be read; true when nothing was noted of it before. It is over when the
    /// topic goes, or with another start.
    #[must_use]
    pub fn record_unreadable(&self, part: PartitionId, why: &str) -> bool {
        let mut damages = self.damages.lock();
        let is_new = !damages.contains_key(&part) && self.slot(part).is_some();
        if is_new {
            damages.insert(part, why.to_owned());
        }
        is_new
    }

    /// How many partitions are not served, or not all of them.
    #[must_use]
    pub fn damaged(&self) -> usize {
        self.damages.lock().len()
    }

    /// Why partitions are not served as they should be, for readiness.
    #[must_use]
    pub fn damages(&self) -> Vec<String> {
        self.damages.lock().values().cloned().collect()
    }

    /// Puts a message into a partition's mailbox. Of a partition that is gone the message's sender is told so.
    pub fn send(&self, part: PartitionId, message: PartitionMessage, router: &Router) {
        match self.slot(part) {
            Some(slot) if message.light_bytes().is_some() => self.run_inline(&slot, message, router),
            Some(slot) => self.schedule(&slot, message),
            None => reply_gone(part, message).into_iter().for_each(|outgoing| router.deliver(outgoing)),
        }
    }

    fn schedule(&self, slot: &Arc<Slot>, message: PartitionMessage) {
        if slot.enqueue(message) == Scheduled::No {
            self.work.push(Work::Turn(Arc::clone(slot)));
        }
    }

    /// Whether senders may run turns; see [`STALL_MS`].
    pub(super) fn allows_inline(&self, now: Now) -> bool {
        now.mono_ms >= self.inline_from_mono_ms.load(Ordering::Relaxed)
    }

    /// Notes the end of a sender's turn, and returns the time.
    pub(super) fn ran_inline(&self, began: Now) -> Now {
        let now = self.clock.now();
        let took_ms = now.mono_ms - began.mono_ms;
        if took_ms >= STALL_MS {
            self.inline_from_mono_ms.store(now.mono_ms + 10 * took_ms.min(1_000), Ordering::Relaxed);
        }
        now
    }

    fn run_inline(&self, slot: &Arc<Slot>, message: PartitionMessage, router: &Router) {
        if slot.enqueue(message) == Scheduled::Yes {
            return;
        }
        let mut now = self.clock.now();
        for _ in 0..INLINE_TURNS {
            let messages = slot.take_messages();
            if !self.allows_inline(now) || !slot.place.try_lock().is_some_and(|place| place.is_light(&messages, now)) {
                slot.put_back(messages);
                break;
            }
            match self.step(slot, messages, now, router) {
                Ok(None) => {}
                Ok(Some(syncing)) => self.work.push(Work::Flush(Arc::clone(slot), Box::new(syncing))),
                Err(error) => return router.broken(&error),
            }
            now = self.ran_inline(now);
            if slot.release() == Scheduled::No {
                return;
            }
        }
        self.work.push(Work::Turn(Arc::clone(slot)));
    }

    /// Where the files are of a partition that has not been opened since the start.
    #[must_use]
    pub fn unopened(&self, slot: &Slot) -> Option<PartitionSource> {
        slot.place.lock().unopened().cloned()
    }

    /// What the coordinator knew of a damaged partition when it was opened.
    #[must_use]
    pub fn damaged_row(&self, slot: &Slot) -> Option<PartitionRow> {
        slot.place.lock().damaged_row()
    }

    /// Tells a partition how its topic wants its log kept. One that is not open stays so.
    pub fn configure(&self, part: PartitionId, keeping: PartitionConfig) {
        if let Some(slot) = self.slot(part) {
            self.schedule(&slot, PartitionMessage::Configure(keeping));
        }
    }

    /// Takes partitions whose topic is deleted out of service. Their owners drop the files.
    pub fn remove(&self, parts: &[PartitionId]) {
        for part in parts {
            let slot = self.slots.write().remove(part);
            if let Some(slot) = slot {
                self.damages.lock().remove(part);
                self.leaving.lock().push(Arc::clone(&slot));
                self.schedule(&slot, PartitionMessage::Drop);
            }
        }
    }

    /// Runs turns and flushes until the queue is closed. Each partition has one turn and one flush under way at a time,
    /// and a turn may run while the flush before it does.
    ///
    /// The pool grows to `threads` as work comes: each thread starts the next one before its own first job.
    pub fn run_pool(&self, router: &Router, threads: usize) {
        let Some(first) = self.work.take() else { return };
        std::thread::scope(|scope| {
            let next = std::thread::Builder::new().name("partitions".to_owned());
            if threads > 1
                && let Err(error) = next.spawn_scoped(scope, || self.run_pool(router, threads - 1))
            {
                tracing::warn!(%error, "a thread cannot start, so fewer partitions are flushed at a time");
            }
            self.work_from(first, router);
        });
    }

    fn work_from(&self, first: Work, router: &Router) {
        for work in std::iter::once(first).chain(std::iter::from_fn(|| self.work.take())) {
            let done = match work {
                Work::Turn(slot) => self.turn_and_sync(&slot, router),
                Work::Flush(slot, syncing) => self.sync(&slot, *syncing, router),
            };
            if let Err(error) = done {
                router.broken(&error);
                return;
            }
        }
    }

    fn turn_and_sync(&self, slot: &Arc<Slot>, router: &Router) -> Result<(), StoreError> {
        let syncing = self.step(slot, slot.take_messages(), self.clock.now(), router)?;
        if slot.release() == Scheduled::Yes {
            self.work.push(Work::Turn(Arc::clone(slot)));
        }
        syncing.map_or(Ok(()), |syncing| self.sync(slot, syncing, router))
    }

    /// One turn with these messages. Gives the sync that it is for the caller to run.
    fn step(
        &self,
        slot: &Arc<Slot>,
        messages: Vec<PartitionMessage>,
        now: Now,
        router: &Router,
    ) -> Result<Option<PendingFlush>, StoreError> {
        let writing = self.settings.backups.writing();
        if slot.place.lock().is_unloaded() {
            self.finish_drops(&slot.dir)?;
        }
        let mut place = slot.place.lock();
        let was_damaged = place.why_damaged().is_some();
        let mut turn = place.turn(messages, now)?;
        self.record_damage(&place, was_damaged);
        if place.waits_for_space() {
            self.without_room.lock().insert(place.part());
        }
        if slot.shared.published().availability == Availability::Gone {
            self.leaving.lock().retain(|leaving| !Arc::ptr_eq(leaving, slot));
        }
        drop(place);
        // Before anything is sent: the sender may have to carry out another turn.
        drop(writing);
        let flush = turn.sync.and_then(|written| self.commits().append(&slot.shared, written, &mut turn.at_once));
        if flush.is_some() {
            self.flushing.fetch_add(1, Ordering::SeqCst);
        }
        router.deliver_all(turn.at_once);
        Ok(flush)
    }

    /// Before a partition is opened: an owner of the same name that is on its way out must be through with its last
    /// turn, or it would write into the new one's directory.
    pub(in crate::runtime) fn finish_drops(&self, dir: &Path) -> Result<(), StoreError> {
        let leaving: Vec<Arc<Slot>> =
            self.leaving.lock().iter().filter(|leaving| leaving.dir == dir).map(Arc::clone).collect();
        for slot in &leaving {
            let mut place = slot.place.lock();
            place.turn(vec![PartitionMessage::Drop], self.clock.now())?;
            self.damages.lock().remove(&place.part());
        }
        self.leaving.lock().retain(|slot| !leaving.iter().any(|gone| Arc::ptr_eq(gone, slot)));
        Ok(())
    }

    /// After a turn, with the place still held: a partition that was dropped in it no longer counts.
    fn record_damage(&self, place: &Lifecycle, was_damaged: bool) {
        match place.why_damaged() {
            Some(why) if !was_damaged => {
                self.damages.lock().insert(place.part(), why.to_owned());
            }
            None if was_damaged => {
                self.damages.lock().remove(&place.part());
            }
            Some(_) | None => {}
        }
    }

    /// Brings a partition's log to disk, again as long as more was written meanwhile.
    fn sync(&self, slot: &Arc<Slot>, first: PendingFlush, router: &Router) -> Result<(), StoreError> {
        let mut next = Some(first);
        while let Some(syncing) = next {
            match self.commits().timed(SyncedFile::Log, || syncing.job.run()) {
                Ok(()) => {}
                // Its directory is away under it, with the topic: nobody will read what it failed to bring to disk.
                Err(_) if slot.shared.published().availability == Availability::Gone => {}
                Err(error) => return Err(error),
            }
            let mut outbox = Vec::new();
            next = self.commits().flushed(&slot.shared, &syncing, &mut outbox);
            router.deliver_all(outbox);
        }
        self.flushing.fetch_sub(1, Ordering::SeqCst);
        Ok(())
    }

    /// No more turns and syncs: the threads come back when their lines are worked off.
    pub fn close(&self) {
        self.work.close();
    }

    /// Whether no message waits and no sync is in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        // Work moves between mailboxes and the disk, so the disk must be at rest both before and after the look at them.
        let at_rest = || (self.flushing.load(Ordering::SeqCst) == 0).then(|| self.commits().idle_at()).flatten();
        let before = at_rest();
        before.is_some()
            && self.slots.read().values().all(|slot| slot.mailbox.lock().in_line == Scheduled::No)
            && at_rest() == before
    }

    /// Asks every loaded partition for its recovery point, before a clean stop.
    pub fn close_logs(&self) {
        for (_, slot) in self.all() {
            let loaded = slot.place.lock().is_loaded();
            if loaded {
                self.schedule(&slot, PartitionMessage::Close);
            }
        }
    }
}
