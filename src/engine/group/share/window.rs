//! The records of one partition that a share group has in flight (G-704 to G-707).
//!
//! ```text
//!              fetched                          accepted
//!   Available ─────────→ Acquired ────────────────────────────────────────────────→ Done
//!       ↑                 │    │ rejected, or given back for the last time            ↑ its dead letter is
//!       └─────────────────┘    └──────────────────────────────────────────→ Dead ─────┘ written, or it is dropped
//!        released, the lock times out, or the session ends
//! ```

mod dead;
mod view;

use std::ops::Range;
use std::sync::Arc;

use super::{AckBatch, AckType, ShareOffer};
use crate::group::GroupSettings;
use crate::known_bugs::{Bug, is_in};
use crate::{MemberId, Now, Offset, Refusal, SortedMap};

pub use dead::{DeadLetterRange, GiveUpCause, GiveUpFate, GivenUpCounts, PendingDeadLetters};
pub use view::{AcquisitionLock, ShareWindowView};

/// All records below the window are done, and none above it was ever delivered. Its first record is not done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareWindow {
    /// Consecutive records in the same state, by first offset. Each run ends where the next begins.
    runs: SortedMap<Offset, RecordState>,
    end: Offset,
    /// When the window was last stored.
    at_wall_ms: i64,
    given_up: Arc<GivenUpCounts>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum RecordState {
    Available {
        deliveries: i16,
    },
    /// `deliveries` includes this one.
    Acquired {
        deliveries: i16,
        member: MemberId,
        until_mono_ms: i64,
    },
    /// Given up. It becomes done when its dead letter is written.
    Dead {
        deliveries: i16,
        cause: GiveUpCause,
    },
    /// `records` leaves out the offsets that had nothing to deliver. It is not stored.
    Done {
        records: i64,
    },
}

/// Offsets that take up no record lock.
const SKIPPED: RecordState = RecordState::Done { records: 0 };

/// The runs that any window may have.
const FREE_RUNS: usize = 8;

impl RecordState {
    fn is_done(&self) -> bool {
        matches!(self, Self::Done { .. })
    }
}

/// The stored part of a window. Locks are not stored, so a delivery that a restart interrupts does not count.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareWindowRow {
    /// The first offset of each run, with its number of finished deliveries, or `None` if it is done.
    pub runs: Vec<(Offset, Option<i16>)>,
    pub end: Offset,
    pub at_wall_ms: i64,
    /// These records count as unfinished in `runs`, so a release without dead letters delivers them again.
    pub dead: Vec<DeadLetterRange>,
    pub given_up: Arc<GivenUpCounts>,
}

/// Where a member can look for records in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SharePosition {
    /// The group has no start offset yet.
    Unstarted,
    At(Offset),
    /// Nothing can be acquired until records are acknowledged.
    Blocked,
}

/// How much more a ShareFetch may acquire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquireAllowance {
    pub records: i64,
    /// Whether the last batch is acquired to its end, so that it need not be sent twice (KIP-1206).
    finishes_batch: bool,
    /// The records acquired so far, in all partitions.
    used: i64,
}

impl AcquireAllowance {
    pub fn of(records: i32, finishes_batch: bool) -> Self {
        Self { records: records.into(), finishes_batch, used: 0 }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquiredRange {
    pub offsets: Range<Offset>,
    /// Includes this delivery.
    pub deliveries: i16,
}

/// Counts records by how their delivery ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DeliveryTally {
    pub accepted: u64,
    pub released: u64,
    pub rejected: u64,
    /// The lock timed out, or the session ended.
    pub abandoned: u64,
    /// Released or abandoned at the delivery limit. These records are not counted in those fields.
    pub exhausted: u64,
}

/// One ShareFetch at work in a window.
struct Taking<'a> {
    member: &'a MemberId,
    settings: &'a GroupSettings,
    allowance: &'a mut AcquireAllowance,
    until_mono_ms: i64,
    /// How many more records the window may take in.
    room: i64,
    acquired: Vec<AcquiredRange>,
}

/// Views and the stored form.
impl ShareWindow {
    pub fn starting_at(start: Offset) -> Self {
        Self { runs: SortedMap::new(), end: start, at_wall_ms: 0, given_up: Arc::default() }
    }

    pub fn from_row(row: ShareWindowRow) -> Self {
        let state = |count: Option<i16>| count.map_or(SKIPPED, |deliveries| RecordState::Available { deliveries });
        let runs = row.runs.into_iter().map(|(first, count)| (first, state(count))).collect();
        let mut window = Self { runs, end: row.end, at_wall_ms: row.at_wall_ms, given_up: row.given_up };
        window.restore_dead(&row.dead);
        window.tidy();
        window
    }

    /// Returns the row to store, and remembers the time.
    pub fn store(&mut self, now: Now) -> ShareWindowRow {
        self.at_wall_ms = now.wall_ms;
        let count = |state: &RecordState| match state {
            RecordState::Dead { .. } if is_in(Bug::DeadRecordsStoredAsDone) => None,
            RecordState::Available { deliveries } | RecordState::Dead { deliveries, .. } => Some(*deliveries),
            RecordState::Acquired { deliveries, .. } => Some(deliveries.saturating_sub(1)),
            RecordState::Done { .. } => None,
        };
        let mut runs: Vec<_> = self.runs.iter().map(|(first, state)| (*first, count(state))).collect();
        runs.dedup_by_key(|(_, count)| *count);
        let dead = self.dead().filter(|_| !is_in(Bug::DeadRecordsStoredAsDone)).collect();
        let mut given_up = Arc::clone(&self.given_up);
        if is_in(Bug::PendingBatchNotStored) {
            Arc::make_mut(&mut given_up).pending_batch = None;
        }
        ShareWindowRow { runs, end: self.end, at_wall_ms: self.at_wall_ms, dead, given_up }
    }

    /// Returns the share-partition start offset.
    pub fn start(&self) -> Offset {
        self.runs.keys().next().copied().unwrap_or(self.end)
    }

    pub(crate) fn stored_wall_ms(&self) -> i64 {
        self.at_wall_ms
    }

    /// Counts the runs beyond the few that any window may have. Markers between records add to them, and so do records
    /// that are acknowledged out of order.
    pub(crate) fn fragments(&self) -> usize {
        self.fragments_with(0)
    }

    /// Returns what [`Self::fragments`] would be with `more` runs.
    pub(crate) fn fragments_with(&self, more: usize) -> usize {
        self.runs.len().saturating_add(more).saturating_sub(FREE_RUNS)
    }

    /// Returns the window without the offsets from `end` on.
    #[must_use]
    pub fn cut_at(&self, end: Offset) -> Self {
        let runs = self.runs.range(..end).map(|(first, state)| (*first, state.clone())).collect();
        Self { runs, end: end.min(self.end), at_wall_ms: self.at_wall_ms, given_up: Arc::clone(&self.given_up) }
    }

    /// Returns the offsets above the start that are done.
    pub fn done(&self) -> Box<[Range<Offset>]> {
        self.runs_in(self.start()..self.end).filter(|(_, state)| state.is_done()).map(|(offsets, _)| offsets).collect()
    }

    pub fn position(&self, settings: &GroupSettings) -> SharePosition {
        match self.runs.iter().find(|(_, state)| matches!(state, RecordState::Available { .. })) {
            Some((first, _)) => SharePosition::At(*first),
            None if self.room(settings) > 0 => SharePosition::At(self.end),
            None => SharePosition::Blocked,
        }
    }

    /// Returns when the first lock times out, in monotonic milliseconds.
    pub fn deadline(&self) -> Option<i64> {
        let until = |state: &RecordState| match state {
            RecordState::Acquired { until_mono_ms, .. } => Some(*until_mono_ms),
            RecordState::Available { .. } | RecordState::Dead { .. } | RecordState::Done { .. } => None,
        };
        self.runs.values().filter_map(until).min()
    }

    pub(crate) fn has_locks_of(&self, holder: &MemberId) -> bool {
        self.runs.values().any(|state| matches!(state, RecordState::Acquired { member, .. } if member == holder))
    }

    /// How many more records the window may take in. One that is done counts until the start has passed it, as in Kafka.
    fn room(&self, settings: &GroupSettings) -> i64 {
        let records = self.runs_in(self.start()..self.end).map(|(run, state)| match state {
            RecordState::Available { .. } | RecordState::Acquired { .. } | RecordState::Dead { .. } => length(&run),
            RecordState::Done { records } => *records,
        });
        i64::from(settings.max_record_locks).saturating_sub(records.sum()).max(0)
    }

    /// Returns the runs that begin within `offsets`.
    fn runs_in(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &RecordState)> {
        let ends = self.runs.range(offsets.start..).map(|(first, _)| *first).skip(1).chain([self.end]);
        let runs = self.runs.range(offsets.start..).zip(ends).map(|((first, state), end)| (*first..end, state));
        runs.take_while(move |(run, _)| run.start < offsets.end)
    }
}

/// Steps. The caller works on a clone, and drops it after an error.
impl ShareWindow {
    /// Locks the available records of `offer` for the member. Another member may have taken them since they were read.
    pub fn acquire(
        &mut self,
        offer: &ShareOffer,
        member: &MemberId,
        allowance: &mut AcquireAllowance,
        settings: &GroupSettings,
        now: Now,
    ) -> Vec<AcquiredRange> {
        let until_mono_ms = now.mono_ms.saturating_add(settings.lock_duration_ms.into());
        let mut taking =
            Taking { member, settings, allowance, until_mono_ms, room: self.room(settings), acquired: Vec::new() };
        let mut from = offer.covered.start;
        for batch in &offer.batches {
            self.skip(from..batch.start);
            if taking.allowance.records > 0 {
                self.take(batch.clone(), &mut taking);
            }
            from = batch.end;
        }
        self.skip(from..offer.covered.end);
        self.tidy();
        taking.acquired
    }

    /// Marks offsets without a record to deliver as done, unless the window has not reached them.
    fn skip(&mut self, offsets: Range<Offset>) {
        if offsets.is_empty() || offsets.start > self.end {
            return;
        }
        self.extend_to(offsets.end);
        for (run, state) in self.cut_out(offsets) {
            if matches!(state, RecordState::Available { .. }) {
                self.runs.insert(run.start, SKIPPED);
            }
        }
        self.advance();
    }

    fn take(&mut self, batch: Range<Offset>, taking: &mut Taking<'_>) {
        if batch.start > self.end {
            return;
        }
        let grown = length(&(self.end..batch.end)).clamp(0, taking.room);
        taking.room = taking.room.saturating_sub(grown);
        self.extend_to(self.end.saturating_add(grown));
        for (run, state) in self.cut_out(batch) {
            let RecordState::Available { deliveries } = state else { continue };
            let deliveries = deliveries.saturating_add(1);
            // A record gets its last delivery alone, so that one that crashes its consumer takes no others with it.
            let is_last = deliveries >= taking.settings.delivery_limit;
            let count = match *taking.allowance {
                _ if is_last => i64::from(taking.allowance.used == 0),
                AcquireAllowance { finishes_batch: true, .. } => length(&run),
                AcquireAllowance { records, .. } => length(&run).min(records),
            };
            if count > 0 {
                let offsets = run.start..run.start.saturating_add(count);
                self.split(offsets.end);
                let member = taking.member.clone();
                let until_mono_ms = taking.until_mono_ms;
                self.runs.insert(offsets.start, RecordState::Acquired { deliveries, member, until_mono_ms });
                taking.add(AcquiredRange { offsets, deliveries });
            }
            if is_last {
                taking.allowance.records = 0;
                return;
            }
        }
    }

    /// Applies a member's verdicts. Offsets below the window are done already, so a repeated request succeeds.
    ///
    /// # Errors
    /// `InvalidRequest` for an offset above the window, and `InvalidRecordState` for one that the member does not hold.
    pub fn acknowledge(
        &mut self,
        batches: &[AckBatch],
        holder: &MemberId,
        settings: &GroupSettings,
        now: Now,
    ) -> Result<DeliveryTally, Refusal> {
        let start = self.start();
        let mut tally = DeliveryTally::default();
        for (offsets, verdict) in batches.iter().flat_map(|batch| batch.verdicts(start)) {
            if offsets.end > self.end {
                return Err(Refusal::InvalidRequest);
            }
            for (run, state) in self.cut_out(offsets) {
                let deliveries = match state {
                    RecordState::Acquired { deliveries, member, .. } if member == *holder => deliveries,
                    RecordState::Acquired { .. }
                    | RecordState::Available { .. }
                    | RecordState::Dead { .. }
                    | RecordState::Done { .. } => {
                        return Err(Refusal::InvalidRecordState);
                    }
                };
                let until_mono_ms = now.mono_ms.saturating_add(settings.lock_duration_ms.into());
                let next = match verdict {
                    AckType::Gap => SKIPPED,
                    AckType::Accept => counted(&mut tally.accepted, &run, finished(&run)),
                    AckType::Reject => counted(
                        &mut tally.rejected,
                        &run,
                        RecordState::Dead { deliveries, cause: GiveUpCause::Rejected },
                    ),
                    AckType::Release if deliveries >= settings.delivery_limit => counted(
                        &mut tally.exhausted,
                        &run,
                        RecordState::Dead { deliveries, cause: GiveUpCause::Exhausted },
                    ),
                    AckType::Release => counted(&mut tally.released, &run, RecordState::Available { deliveries }),
                    AckType::Renew if !settings.may_renew => return Err(Refusal::InvalidRecordState),
                    AckType::Renew => RecordState::Acquired { deliveries, member: holder.clone(), until_mono_ms },
                };
                self.runs.insert(run.start, next);
            }
        }
        self.tidy();
        Ok(tally)
    }

    /// Lets the member's locks time out now. This changes nothing that is stored, so it works on a full disk.
    pub(crate) fn end_locks_of(&mut self, holder: &MemberId, now: Now) {
        for state in self.runs.values_mut() {
            if let RecordState::Acquired { member, until_mono_ms, .. } = state
                && member == holder
            {
                *until_mono_ms = now.mono_ms;
            }
        }
    }

    /// Takes back the records whose lock has timed out.
    pub fn expire(&mut self, settings: &GroupSettings, now: Now) -> DeliveryTally {
        let mut tally = DeliveryTally::default();
        for (run, state) in self.cut_out(self.start()..self.end) {
            let RecordState::Acquired { deliveries, until_mono_ms, .. } = state else { continue };
            let next = match until_mono_ms <= now.mono_ms {
                false => continue,
                true if deliveries >= settings.delivery_limit || is_in(Bug::ExpiredLockFinishes) => {
                    counted(&mut tally.exhausted, &run, RecordState::Dead { deliveries, cause: GiveUpCause::Exhausted })
                }
                true => counted(&mut tally.abandoned, &run, RecordState::Available { deliveries }),
            };
            self.runs.insert(run.start, next);
        }
        self.tidy();
        tally
    }

    fn extend_to(&mut self, end: Offset) {
        if end > self.end {
            self.runs.insert(self.end, RecordState::Available { deliveries: 0 });
            self.end = end;
        }
    }

    /// Makes a run begin at `at`, if that is within the window.
    fn split(&mut self, at: Offset) {
        if let Some((_, state)) = self.runs.range(..=at).next_back().filter(|_| at < self.end) {
            // The first part keeps the count of records, and `tidy` joins the parts again.
            let rest = if state.is_done() { SKIPPED } else { state.clone() };
            self.runs.entry(at).or_insert(rest);
        }
    }

    /// Splits the runs at both ends of `offsets`, and returns those in between.
    fn cut_out(&mut self, offsets: Range<Offset>) -> Vec<(Range<Offset>, RecordState)> {
        self.split(offsets.start);
        self.split(offsets.end);
        self.runs_in(offsets).map(|(run, state)| (run, state.clone())).collect()
    }

    fn advance(&mut self) {
        while self.runs.first_key_value().is_some_and(|(_, first)| first.is_done()) {
            self.runs.pop_first();
        }
    }

    /// Moves the start past what is done, and joins equal neighbors.
    fn tidy(&mut self) {
        self.advance();
        let mut joined = Vec::new();
        let mut runs = self.runs.iter_mut();
        let Some((_, mut before)) = runs.next() else { return };
        for (first, state) in runs {
            match (&mut *before, &*state) {
                (RecordState::Done { records }, RecordState::Done { records: more }) => {
                    *records = records.saturating_add(*more);
                    joined.push(*first);
                }
                (one, other) if one == other => joined.push(*first),
                (_, _) => before = state,
            }
        }
        joined.iter().for_each(|first| drop(self.runs.remove(first)));
    }
}

impl Taking<'_> {
    fn add(&mut self, more: AcquiredRange) {
        self.allowance.records = self.allowance.records.saturating_sub(length(&more.offsets));
        self.allowance.used = self.allowance.used.saturating_add(length(&more.offsets));
        match self.acquired.last_mut() {
            Some(last) if last.offsets.end == more.offsets.start && last.deliveries == more.deliveries => {
                last.offsets.end = more.offsets.end;
            }
            Some(_) | None => self.acquired.push(more),
        }
    }
}

fn length(offsets: &Range<Offset>) -> i64 {
    offsets.end.saturating_sub(offsets.start)
}

fn finished(run: &Range<Offset>) -> RecordState {
    RecordState::Done { records: length(run) }
}

/// Adds a run to a count of the tally, and passes its next state through.
fn counted(count: &mut u64, run: &Range<Offset>, next: RecordState) -> RecordState {
    *count = count.saturating_add(length(run).unsigned_abs());
    next
}
