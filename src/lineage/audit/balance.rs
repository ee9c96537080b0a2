//! Decides from the counts of one id whether results are missing or extra. It is pure.
//!
//! An id that does not balance within the window is a doubt. It becomes a finding only if the records that could explain it
//! cannot be gone, and `window.rs` says from which offsets that is so.

use oncelog_engine::{Offset, SortedMap};

use super::rule::ExpectedResults;

/// The latest records of an id that are kept for each side.
const CANDIDATES: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordRole {
    Input,
    /// An input that has other ids too.
    SharedInput,
    /// An input outside `--where`.
    Exempt,
    /// An input that was written after the audited time.
    LaterInput,
    /// A repair's copy of an input that is still there.
    Copy,
    /// A copy whose original is deleted. The first of an id stands for that original.
    OrphanCopy,
    Result,
    LaterResult,
}

/// One id of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tally {
    /// Its place among the audit's partitions.
    pub(super) partition: usize,
    pub(super) offset: Offset,
    pub(super) role: RecordRole,
}

/// What the offsets of one partition mean.
#[derive(Debug, Clone, Default)]
pub(super) struct PartitionBounds {
    /// The group has passed the inputs below it.
    pub(super) committed: Offset,
    /// Where the time begins that the user has asked about. Deletion can make the window begin later.
    pub(super) asked_from: Offset,
    pub(super) window_from: Offset,
    /// Results from here to the window are among transactions of both times.
    pub(super) mixed_from: Offset,
    /// The service is known to have been at work from here on.
    pub(super) owed_from: Offset,
    /// From here on, a record's counterpart cannot be deleted.
    pub(super) safe_from: Offset,
    /// How many missing or extra results are accepted at a record.
    pub(super) accepted: SortedMap<Offset, u64>,
    /// One is accepted at each record up to this one.
    pub(super) accepted_through: Option<Offset>,
}

impl PartitionBounds {
    pub(super) fn accepted_at(&self, offset: Offset) -> u64 {
        self.accepted.get(&offset).copied().unwrap_or(u64::from(Some(offset) <= self.accepted_through))
    }
}

/// What holds for all ids.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct CountingTerms {
    pub(super) expect: ExpectedResults,
    /// Whether both sides begin at one commit of the history.
    pub(super) is_start_exact: bool,
    /// Whether inputs are deleted, or were left unread.
    pub(super) are_inputs_cut: bool,
    /// Whether records before the window were left unread.
    pub(super) is_partial: bool,
    /// Whether the results come from a list, which does not say when they were written.
    pub(super) is_listed: bool,
    /// Whether records may exist that were not counted under their id.
    pub(super) may_lack_results: bool,
    pub(super) may_lack_inputs: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Balance {
    Even,
    Missing(u64),
    Extra(u64),
    /// Its input lies before the first one that has a result.
    BeforeStart,
    MaybeMissing,
    MaybeExtra,
    /// It is not known whether its inputs outside `--where` account for the surplus.
    MaybeExempt,
}

/// Counts of one side of an id.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SideCounts {
    pub(super) all: u64,
    before_window: u64,
    /// The others count only results, and inputs that are passed and must have a result.
    pub(super) within: u64,
    /// Asked about, but before the window.
    at_edge: u64,
    owed: u64,
    provable: u64,
    accepted: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct IdCounts {
    pub(super) id: Vec<u8>,
    pub(super) inputs: SideCounts,
    pub(super) results: SideCounts,
    pub(super) passed: u64,
    pub(super) waiting: u64,
    pub(super) waiting_copies: u64,
    exempt: u64,
    orphan_copies: u64,
    /// Results before the window that may belong to an input within it.
    mixed: u64,
    early_and_safe: u64,
    pub(super) input_places: Vec<Tally>,
    pub(super) result_places: Vec<Tally>,
    /// Its first record in each partition.
    pub(super) firsts: Vec<Tally>,
}

impl IdCounts {
    /// Keeps the memory of the lists.
    pub(super) fn begin(&mut self, id: &[u8]) {
        let Self { id: mut own, mut input_places, mut result_places, mut firsts, .. } = std::mem::take(self);
        id.clone_into(&mut own);
        [&mut input_places, &mut result_places, &mut firsts].into_iter().for_each(Vec::clear);
        *self = Self { id: own, input_places, result_places, firsts, ..Self::default() };
    }

    pub(super) fn add(&mut self, tally: Tally, bounds: &PartitionBounds) {
        let offset = tally.offset;
        let is_passed = offset < bounds.committed;
        let is_early = offset < bounds.window_from;
        self.orphan_copies += u64::from(tally.role == RecordRole::OrphanCopy);
        self.exempt += u64::from(tally.role == RecordRole::Exempt);
        let (side, places, is_due) = match tally.role {
            RecordRole::Copy | RecordRole::OrphanCopy if tally.role == RecordRole::Copy || self.orphan_copies > 1 => {
                self.waiting_copies += u64::from(!is_passed);
                return;
            }
            RecordRole::Exempt | RecordRole::LaterInput | RecordRole::Copy => {
                (&mut self.inputs, &mut self.input_places, false)
            }
            RecordRole::Input | RecordRole::SharedInput | RecordRole::OrphanCopy => {
                self.passed += u64::from(is_passed);
                self.waiting += u64::from(!is_passed);
                (&mut self.inputs, &mut self.input_places, is_passed)
            }
            RecordRole::Result | RecordRole::LaterResult => {
                self.mixed += u64::from(is_early && offset >= bounds.mixed_from);
                self.early_and_safe += u64::from(offset < bounds.mixed_from && offset >= bounds.safe_from);
                (&mut self.results, &mut self.result_places, true)
            }
        };
        side.all += 1;
        side.accepted = side.accepted.saturating_add(bounds.accepted_at(offset));
        side.before_window += u64::from(is_early);
        if is_due {
            side.within += u64::from(!is_early && tally.role != RecordRole::LaterResult);
            side.at_edge += u64::from(is_early && offset >= bounds.asked_from);
            side.owed += u64::from(offset >= bounds.owed_from);
            side.provable += u64::from(offset >= bounds.owed_from.max(bounds.safe_from));
        }
        if places.len() == CANDIDATES {
            places.remove(0);
        }
        places.push(tally);
        if self.firsts.last().is_none_or(|last| last.partition != tally.partition) {
            self.firsts.push(tally);
        }
    }

    pub(super) fn balance(&self, terms: &CountingTerms) -> Balance {
        let (lacks, exceeds) = (self.inputs.accepted, self.results.accepted);
        match (self.plain_balance(terms), lacks.max(exceeds)) {
            (balance, 0) => balance,
            (Balance::Missing(count), _) if count > lacks => Balance::Missing(count - lacks),
            (Balance::Extra(count), _) if count > exceeds => Balance::Extra(count - exceeds),
            (_, _) => Balance::Even,
        }
    }

    fn plain_balance(&self, terms: &CountingTerms) -> Balance {
        let Self { inputs, results, .. } = self;
        let (may_lack, may_exceed) = self.doubts(terms);
        let (missing, extra) = match terms.expect {
            ExpectedResults::Some => (
                if results.all == 0 && inputs.provable == inputs.owed { inputs.provable } else { 0 },
                if inputs.all == 0 { results.provable } else { 0 },
            ),
            ExpectedResults::One => {
                (inputs.provable.saturating_sub(results.all), results.provable.saturating_sub(inputs.all))
            }
            ExpectedResults::AtMostOne => (0, results.provable.saturating_sub(inputs.all)),
        };
        // A result whose input may be deleted is never extra.
        let may_prove_extra =
            !terms.may_lack_inputs && (!terms.are_inputs_cut || terms.is_start_exact && inputs.all > 0);
        if missing > 0 && !terms.may_lack_results && (may_lack || inputs.at_edge > 0) {
            Balance::Missing(missing)
        } else if extra > 0 && may_prove_extra && (may_exceed || results.at_edge > 0) {
            Balance::Extra(extra)
        } else if may_lack && inputs.owed <= results.all && inputs.owed < self.passed {
            Balance::BeforeStart
        } else if may_lack {
            Balance::MaybeMissing
        } else if may_exceed {
            Balance::MaybeExtra
        } else if terms.expect != ExpectedResults::Some
            && inputs.within > 0
            && self.exempt > 0
            && results.all > inputs.all - self.exempt
        {
            Balance::MaybeExempt
        } else {
            Balance::Even
        }
    }

    /// Works like [`Self::balance`], but an id outside the window is even only if its counts are.
    pub(super) fn whole_balance(&self, terms: &CountingTerms) -> Balance {
        let inputs = SideCounts { before_window: 0, within: self.passed, ..self.inputs };
        let results = SideCounts { before_window: 0, within: self.results.all, ..self.results };
        match (self.balance(terms), Self { inputs, results, ..Self::default() }.doubts(terms)) {
            (Balance::Even, (true, _)) => Balance::MaybeMissing,
            (Balance::Even, (_, true)) => Balance::MaybeExtra,
            (balance, _) => balance,
        }
    }

    /// Returns whether the window has too few results, and whether it has too many.
    fn doubts(&self, terms: &CountingTerms) -> (bool, bool) {
        let Self { inputs, results, .. } = self;
        // A list also has the results of earlier inputs, and of deleted ones.
        let is_asked = inputs.all > inputs.before_window || inputs.all == 0 && !terms.are_inputs_cut;
        let has_results = (results.within > 0 || inputs.within > 0 && results.all > results.before_window)
            && (!terms.is_listed || is_asked);
        if terms.expect == ExpectedResults::Some {
            return (inputs.within > 0 && results.all == 0, has_results && inputs.all == 0);
        }
        let later_results = results.all - results.before_window;
        // A result can come before its offset, and an input before the window can have its result within it.
        let early_surplus = (self.mixed + self.early_and_safe).saturating_sub(inputs.before_window);
        let early_shortfall = inputs.before_window.saturating_sub(results.before_window);
        let credit = if terms.is_partial { self.mixed } else { early_surplus.max(self.mixed) };
        let lacks = inputs.within > later_results + credit
            || !terms.is_start_exact && inputs.within > 0 && inputs.owed > results.all;
        // With an exact start, the surplus of an earlier input is not the window's.
        let debit = if terms.is_start_exact && inputs.before_window > 0 { 0 } else { early_surplus };
        let exceeds = has_results && later_results + debit > inputs.all - inputs.before_window + early_shortfall;
        (lacks && terms.expect == ExpectedResults::One, exceeds)
    }
}
