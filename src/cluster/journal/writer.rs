//! The leader's side of the journal. An entry is *sent* when it is queued here, and *confirmed* when the database has
//! acknowledged its frame. Nothing may be answered or read before that.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{Now, SortedMap, SortedSet};
use oncelog_store::StoreError;

use crate::checkpoints::checkpoint::LastCheckpoint;
use crate::checkpoints::garbage::LastCollection;
use crate::checkpoints::lifetime::RetentionLookup;
use crate::checkpoints::packing::Usage;
use crate::checkpoints::purge::LastPurge;
use crate::checkpoints::tails::{Deletion, Saved};
use crate::journal::bulk::Meter;
use crate::journal::chain::{Chain, Resync};
use crate::journal::format::{Entry, Frame, ObjectName};
use crate::journal::queue::{Taken, is_change};
use crate::members::{BrokerCondition, BrokerDescription, announce, stopped_row};
use crate::services::backend::{BrokerRoster, FramePosition, FrameRow, Outage, SharedJournal, Unavailable};
use crate::state::replicated_state::{LockedState, ReplicatedState};

const LONGEST_PAUSE_MS: u64 = 250;
pub const DEPOSED: &str = "another broker has taken over";

impl LockedState {
    /// Applies an entry and queues it. An entry that cannot be applied is not queued.
    pub(crate) fn send(&mut self, entry: Entry) -> io::Result<()> {
        let before = self.before(&entry);
        self.apply(&entry)?;
        self.queue.push(Some(entry));
        self.unconfirmed.add(self.queue.pushed, before);
        Ok(())
    }
}

/// The locks are taken in the order `appender`, `ReplicatedState::state`.
pub struct LeaderWriter {
    pub(crate) replicated_state: Arc<ReplicatedState>,
    /// Held during an append, so that one is in flight at a time.
    appender: Mutex<Appender>,
    /// The connection for all calls that must not delay an append.
    pub(crate) control: Mutex<Box<dyn SharedJournal>>,
    names: Arc<Mutex<Names>>,
    pub(crate) meter: Mutex<Meter>,
    /// Held while a tail is saved, before all other locks.
    pub(crate) saved_tail: Mutex<Saved>,
    pub(crate) last_checkpoint: Mutex<Option<LastCheckpoint>>,
    pub(crate) last_collection: Mutex<Option<LastCollection>>,
    pub(crate) last_purge: Mutex<Option<LastPurge>>,
    pub(crate) lifetimes: OnceLock<RetentionLookup>,
    /// The objects that a purge has found to be partly unused, and that no checkpoint has repacked since.
    pub(crate) objects_to_purge: Mutex<SortedMap<ObjectName, Usage>>,
    /// Whether the journal is known to lead to all that the bucket had after the claim.
    pub(crate) has_compared: AtomicBool,
    /// The last frame of a rescue that the cluster has gone on without, as the last collection has found.
    pub(crate) waiting_rescue: Mutex<Option<i64>>,
    confirmed: AtomicI64,
    /// The newest confirmed frame that has entries.
    filled_frame: AtomicI64,
    rules_frame: AtomicI64,
    /// When the last successful append began.
    renewed_mono_ms: AtomicI64,
    /// When it ended.
    confirmed_mono_ms: AtomicI64,
    /// Until when a large entry may take to be confirmed, with all attempts.
    sending_until_mono_ms: AtomicI64,
    journal_bytes: AtomicU64,
    appended_bytes: AtomicU64,
    outage: Mutex<Option<String>>,
    /// Why this process appends nothing more.
    ended: OnceLock<StoreError>,
    fate: OnceLock<Fate>,
}

/// What a leader that has ended knows about its confirmed frames.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// The database has them, or a restore has replaced them.
    HandedOn,
    /// The cluster is halted or gone, so the database may lack them.
    InDoubt,
}

/// How many entries and frames of the queue have reached a stage.
#[derive(Clone, Copy, Default)]
struct Counted {
    entries: u64,
    frames: u64,
}

struct Appender {
    chain: Chain,
    /// The format of the last claim that is in a frame.
    format: u8,
    formed: Counted,
    confirmed: Counted,
    /// The attempts that have failed in a row. After one, the chain needs a resync.
    failures: u32,
    resyncs: u64,
    /// The lap that was trimmed, and the value of `resyncs` before that. A later fail-over may have lost the trim.
    trimmed: Option<(i64, u64)>,
    last_cut: FramePosition,
}

/// Hands out the names of objects.
struct Names {
    next: ObjectName,
    /// The names of uploads whose pieces are not in the directory yet.
    open: SortedSet<ObjectName>,
}

/// Keeps an object's name open, and so keeps garbage collection from it. Drop it after its `Stored` entries are queued.
pub(crate) struct OpenName {
    names: Arc<Mutex<Names>>,
    pub(crate) name: ObjectName,
}

impl Drop for OpenName {
    fn drop(&mut self) {
        self.names.lock().open.remove(&self.name);
    }
}

impl LeaderWriter {
    /// `chain` ends with this process's confirmed claim.
    pub(crate) fn new(replicated_state: Arc<ReplicatedState>, chain: Chain, claim: i64) -> Arc<Self> {
        let setup = &replicated_state.setup;
        let at = chain.confirmed;
        let appender = Appender {
            chain,
            format: replicated_state.format(),
            formed: Counted::default(),
            confirmed: Counted::default(),
            failures: 0,
            resyncs: 0,
            trimmed: None,
            last_cut: at,
        };
        replicated_state.state.lock().unconfirmed.confirm(0, at, setup.timing.now().wall_ms);
        let names = Names { next: ObjectName { claim, counter: 0, writer: setup.writer }, open: SortedSet::new() };
        Arc::new(Self {
            appender: Mutex::new(appender),
            control: Mutex::new((setup.connect)()),
            names: Arc::new(Mutex::new(names)),
            meter: Mutex::default(),
            saved_tail: Mutex::default(),
            last_checkpoint: Mutex::default(),
            last_collection: Mutex::default(),
            last_purge: Mutex::default(),
            lifetimes: OnceLock::new(),
            objects_to_purge: Mutex::default(),
            has_compared: AtomicBool::new(false),
            waiting_rescue: Mutex::default(),
            filled_frame: AtomicI64::new(0),
            confirmed: AtomicI64::new(at.number),
            rules_frame: AtomicI64::new(at.number),
            renewed_mono_ms: AtomicI64::new(setup.timing.now().mono_ms),
            confirmed_mono_ms: AtomicI64::new(setup.timing.now().mono_ms),
            sending_until_mono_ms: AtomicI64::new(i64::MIN),
            journal_bytes: AtomicU64::new(0),
            appended_bytes: AtomicU64::new(0),
            outage: Mutex::new(None),
            ended: OnceLock::new(),
            fate: OnceLock::new(),
            replicated_state,
        })
    }

    pub fn replicated_state(&self) -> &Arc<ReplicatedState> {
        &self.replicated_state
    }

    /// Returns when all entries that were queued at the call are confirmed, and a frame that was formed after it. A
    /// deposed leader can confirm none. The caller does the appending, and retries while the database is away.
    ///
    /// # Errors
    /// `Deposed` or `Broken`, if this process no longer leads or its cache has failed.
    pub fn confirm(&self) -> Result<(), StoreError> {
        let state = self.replicated_state.state.lock();
        let entries = state.queue.pushed;
        let frames = state.queue.frames;
        drop(state);
        let mut appender = self.appender.lock();
        while appender.confirmed.entries < entries || appender.confirmed.frames <= frames {
            self.check()?;
            let attempt = self.attempt(&mut appender);
            if appender.failures > 0 || attempt.is_err() {
                *self.outage.lock() = attempt.clone().err().map(|error| error.why);
            }
            // A command has somebody who waits for it, and who can correct the cause.
            if let Err(Unavailable { why, outage: Outage::Lasting }) = &attempt
                && self.replicated_state.setup.contact.is_none()
            {
                self.end(why);
            }
            appender.failures = if attempt.is_ok() { 0 } else { appender.failures.saturating_add(1) };
            if appender.failures > 1 {
                self.replicated_state.setup.timing.pause((u64::from(appender.failures) * 10).min(LONGEST_PAUSE_MS));
            }
        }
        Ok(())
    }

    fn attempt(&self, appender: &mut Appender) -> Result<(), Unavailable> {
        let began_mono_ms = self.replicated_state.setup.timing.now().mono_ms;
        if appender.failures > 0 && self.resync(appender)? {
            return Ok(());
        }
        let row = self.form(appender);
        let bytes = row.body.len() as u64;
        if bytes > 2 * self.replicated_state.sizes().frame_bytes as u64 {
            let until_mono_ms =
                began_mono_ms.saturating_add_unsigned(bytes / self.replicated_state.sizes().slowest_bytes_per_ms);
            self.sending_until_mono_ms.store(until_mono_ms, Ordering::Relaxed);
        }
        if !appender.chain.append(row)? {
            return Err(Unavailable::new("the journal does not end with this broker's last frame".to_owned()));
        }
        self.sending_until_mono_ms.store(i64::MIN, Ordering::Relaxed);
        if bytes >= self.replicated_state.sizes().frame_bytes as u64 / 2 {
            self.meter.lock().measure(bytes, began_mono_ms, self.replicated_state.now().mono_ms);
        }
        if appender.confirmed.entries < appender.formed.entries {
            self.filled_frame.store(appender.chain.confirmed.number, Ordering::Relaxed);
        }
        appender.confirmed = appender.formed;
        let Now { mono_ms, wall_ms } = self.replicated_state.now();
        self.replicated_state.state.lock().unconfirmed.confirm(
            appender.confirmed.entries,
            appender.chain.confirmed,
            wall_ms,
        );
        self.confirmed.store(appender.chain.confirmed.number, Ordering::Relaxed);
        self.renewed_mono_ms.store(began_mono_ms, Ordering::Relaxed);
        self.confirmed_mono_ms.store(mono_ms, Ordering::Relaxed);
        self.journal_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Returns whether the attempt is over.
    fn resync(&self, appender: &mut Appender) -> Result<bool, Unavailable> {
        appender.resyncs += 1;
        match appender.chain.resync(self.replicated_state.now().mono_ms)? {
            Resync::Continues { .. } if is_in(Bug::FoundFrameConfirmed) => {
                appender.confirmed = appender.formed;
                appender.chain.confirmed = appender.chain.end();
            }
            Resync::Continues { resent } => {
                self.replicated_state.counters.resent_frames.fetch_add(resent, Ordering::Relaxed);
                return Ok(false);
            }
            Resync::Overtaken | Resync::Trimmed => {
                self.end_with(Fate::HandedOn, StoreError::Deposed(DEPOSED.to_owned()))
            }
            Resync::Ended(why) => self.end_with(Fate::InDoubt, StoreError::Broken(why)),
        }
        Ok(true)
    }

    /// A frame's bytes are fixed from here on. After a failure it is empty, so that unconfirmed frames cannot pile up.
    fn form(&self, appender: &mut Appender) -> FrameRow {
        let setup = &self.replicated_state.setup;
        let end = appender.chain.end();
        let mut state = self.replicated_state.state.lock();
        let queue = &mut state.queue;
        let Taken { entries, begins_with_deletion, ends_at_cut } =
            if appender.failures == 0 { queue.take(setup.sizes.frame_bytes) } else { Taken::default() };
        if is_in(Bug::RetriedFrameGrows) && appender.failures > 0 {
            // These entries were added to the retried frame, but the journal has its first version.
            drop(queue.take(setup.sizes.frame_bytes));
        }
        queue.frames += 1;
        if entries.iter().any(is_change) {
            queue.last_change = end.number + 1;
        }
        appender.formed = Counted { entries: queue.taken(), frames: queue.frames };
        while queue.rules.pop_front_if(|pushed| *pushed <= appender.formed.entries).is_some() {
            self.rules_frame.store(end.number + 1, Ordering::Relaxed);
        }
        let wall_ms = queue.time_of_taken(setup.timing.now().wall_ms);
        if begins_with_deletion {
            state.last_deletion = Some(Deletion { frame: end.number + 1, wall_ms });
        }
        drop(state);
        let raises = appender.trimmed.take() == Some((end.lap, appender.resyncs));
        let at = FramePosition { number: end.number + 1, writer: setup.writer, lap: end.lap + i64::from(raises) };
        if ends_at_cut {
            appender.last_cut = at;
        }
        let confirmed = appender.chain.confirmed.number;
        let frame = Frame { format: appender.format, predecessor: end.writer, wall_ms, confirmed, entries };
        appender.format = frame.claimed_format().unwrap_or(appender.format);
        frame.encode(at)
    }

    /// The position of the last cut, once it is confirmed.
    pub(crate) fn last_cut(&self) -> FramePosition {
        self.appender.lock().last_cut
    }

    /// Empties the journal's oldest table, given the position of a checkpoint whose manifest is in the bucket. Returns
    /// false if it should be tried again. The database keeps that checkpoint's lap and the one before.
    pub fn trim(&self, checkpoint: FramePosition) -> Result<bool, Unavailable> {
        let appender = self.appender.lock();
        let at = appender.chain.confirmed;
        let resyncs = appender.resyncs;
        drop(appender);
        if at.lap != checkpoint.lap {
            return Ok(true);
        }
        let is_trimmed = self.control.lock().trim(at)?;
        if is_trimmed {
            self.appender.lock().trimmed = Some((at.lap, resyncs));
        }
        Ok(is_trimmed)
    }

    /// Confirms all entries and a last one, after which a follower takes over at once. No thread may send any more.
    pub fn resign(&self) -> Result<(), StoreError> {
        self.replicated_state.state.lock().queue.push(Some(Entry::Resign));
        let confirmed = self.confirm();
        if confirmed.is_ok() {
            self.fate.get_or_init(|| Fate::HandedOn);
        }
        self.end("this broker has resigned");
        confirmed
    }

    /// Removes this broker's row, once it has ended.
    pub fn withdraw(&self) -> Result<(), Unavailable> {
        self.control.lock().withdraw(self.replicated_state.setup.node, self.replicated_state.setup.writer)
    }

    /// Returns the other members after a resignation. With a condition, it also renews this broker's row as a follower's.
    pub fn remaining_members(&self, renewal: Option<BrokerCondition>) -> Result<Vec<BrokerDescription>, Unavailable> {
        let mut control = self.control.lock();
        let roster = match renewal {
            Some(condition) => {
                announce(&mut **control, &self.replicated_state.setup, false, self.position(), condition)?
            }
            None => control.announce(None, false)?,
        };
        let mut members = BrokerDescription::all(&roster);
        members.retain(|member| member.writer != self.replicated_state.setup.writer);
        Ok(members)
    }

    /// Keeps of a stopped broker's row only that it is registered, and since when it is gone.
    pub fn note_stopped(&self, node: i32) -> Result<(), Unavailable> {
        self.control.lock().forget(node, Some(&stopped_row(self.replicated_state.now().wall_ms)))
    }

    /// Removes the row of a broker, unless that runs.
    pub fn unregister(&self, node: i32) -> Result<(), Unavailable> {
        self.control.lock().forget(node, None)
    }

    /// Sends the claim from which on the cluster writes `format`. Releases that lack it stop there.
    pub fn raise_format(&self, format: u8) -> io::Result<()> {
        let mut state = self.replicated_state.state.lock();
        let format = format.clamp(state.format, self.replicated_state.setup.format);
        state.send(Entry::Claim { node: self.replicated_state.setup.node, format })
    }

    /// Makes every [`confirm`](Self::confirm) fail from now on, also one that is retrying.
    pub fn end(&self, why: &str) {
        self.end_after(&StoreError::Broken(why.to_owned()));
    }

    /// Like [`end`](Self::end), with the error that has stopped the leader.
    pub fn end_after(&self, error: &StoreError) {
        self.ended.get_or_init(|| if error.is_fatal() { error.clone() } else { StoreError::Broken(error.to_string()) });
    }

    fn end_with(&self, fate: Fate, error: StoreError) {
        self.fate.get_or_init(|| fate);
        self.ended.get_or_init(|| error);
    }

    /// Whether the confirmed frames may now exist nowhere but in this process. `is_silent` says that the database has not
    /// confirmed anything for a lease.
    pub fn may_be_last_copy(&self, is_silent: bool) -> bool {
        match self.fate.get() {
            Some(Fate::HandedOn) => false,
            Some(Fate::InDoubt) => true,
            None => is_silent || self.outage().is_some(),
        }
    }

    /// Fails if the process must restart.
    pub fn check(&self) -> Result<(), StoreError> {
        self.ended.get().map_or_else(|| self.replicated_state.cache.check(), |error| Err(error.clone()))
    }

    /// Renews this broker's row and measures the journal. If the cluster is halted, this leader ends.
    pub fn announce(&self, condition: BrokerCondition) -> Result<BrokerRoster, Unavailable> {
        let mut control = self.control.lock();
        // A row that was withdrawn must not come back.
        if let Some(error) = self.ended.get() {
            return Err(Unavailable::new(error.why().to_owned()));
        }
        let roster = announce(&mut **control, &self.replicated_state.setup, true, self.position(), condition)?;
        if let Some(halt) = &roster.halted {
            self.end_with(Fate::InDoubt, StoreError::Broken(halt.advice()));
        }
        // What is appended during the call may be counted twice, but is never left out.
        let counted = self.journal_bytes();
        let measured = control.bounds()?.bytes;
        self.journal_bytes.fetch_add(measured.wrapping_sub(counted), Ordering::Relaxed);
        Ok(roster)
    }

    pub(crate) fn open_name(&self) -> OpenName {
        let mut names = self.names.lock();
        let name = names.next;
        names.next.counter += 1;
        if !is_in(Bug::NameClosedBeforeStored) {
            names.open.insert(name);
        }
        OpenName { names: Arc::clone(&self.names), name }
    }

    /// The lowest name that is unused.
    pub(crate) fn next_name(&self) -> ObjectName {
        self.names.lock().next
    }

    /// The lowest name that is unused or open.
    pub(crate) fn floor(&self) -> ObjectName {
        let names = self.names.lock();
        names.open.first().copied().unwrap_or(names.next)
    }

    /// The number of the newest confirmed frame.
    pub fn position(&self) -> i64 {
        self.confirmed.load(Ordering::Relaxed)
    }

    /// Whether followers can apply all confirmed entries. They need a later frame to know that one is confirmed.
    pub fn has_shown_all(&self) -> bool {
        self.filled_frame.load(Ordering::Relaxed) < self.position()
    }

    /// The number of the newest frame that may have changed ACLs or credentials. At first that is the claim, because the
    /// last leader may have ended before its followers had its last change.
    pub fn rules_frame(&self) -> i64 {
        self.rules_frame.load(Ordering::Relaxed)
    }

    /// When the last successful append began. Nobody has taken over before then.
    pub fn renewed_mono_ms(&self) -> i64 {
        self.renewed_mono_ms.load(Ordering::Relaxed)
    }

    /// The time since then.
    pub fn silent_ms(&self) -> i64 {
        self.replicated_state.now().mono_ms.saturating_sub(self.renewed_mono_ms())
    }

    /// When the database last confirmed a frame. Its answer may have been delayed, so no lease can rest on this.
    pub fn confirmed_mono_ms(&self) -> i64 {
        self.confirmed_mono_ms.load(Ordering::Relaxed)
    }

    /// Whether a large entry is on its way. A follower that took over now would meet the same entry.
    pub fn is_sending(&self) -> bool {
        self.replicated_state.now().mono_ms < self.sending_until_mono_ms.load(Ordering::Relaxed)
    }

    /// Why the last append has failed, if it has.
    pub fn outage(&self) -> Option<String> {
        self.outage.lock().clone()
    }

    /// The last frame of a rescue that only an operator can give up.
    pub fn waiting_rescue(&self) -> Option<i64> {
        *self.waiting_rescue.lock()
    }

    /// The space that the journal takes in the database.
    pub fn journal_bytes(&self) -> u64 {
        self.journal_bytes.load(Ordering::Relaxed)
    }

    /// The size of all frames that this leader has appended.
    pub fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    /// A number that rises whenever a file or a row changes.
    pub fn changes(&self) -> u64 {
        self.replicated_state.state.lock().queue.changes
    }

    /// How many `Stored` and `Paged` entries are in no frame yet.
    #[cfg(feature = "testing")]
    pub fn queued_pieces(&self) -> usize {
        let state = self.replicated_state.state.lock();
        state
            .queue
            .entries
            .iter()
            .filter(|entry| matches!(entry, Some(Entry::Stored { .. } | Entry::Paged { .. })))
            .count()
    }

    #[cfg(feature = "testing")]
    pub fn is_author_of(&self, manifest: &str) -> bool {
        manifest.contains(&format!("-{:020}-", self.replicated_state.setup.writer))
    }
}
