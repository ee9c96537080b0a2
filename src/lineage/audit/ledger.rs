//! The ids of a stored rule that do not balance yet, which one round of its check hands to the next. It is pure.
//!
//! An id is kept as a keyed hash. A lack becomes a finding when `--within` has passed. A surplus becomes one when a later round has
//! looked for its id among the waiting input. Whatever is lost, to deletion or for lack of room, excuses the other side for as long
//! as it could explain it, so a loss of knowledge never makes a finding. It is counted as unchecked.

use serde::{Deserialize, Serialize};

use oncelog_engine::Offset;
use oncelog_engine::group::audits::FindingVerdict;

use super::balance::{RecordRole, Tally};
use super::partitions::AuditSide;
use super::rule::ExpectedResults;

/// Stands for the time of the next round.
const NEXT_ROUND: i64 = i64::MAX;
/// If none of so many inputs outside `--where` has had a result, they may be dropped at once.
const TELLING_EXEMPT_INPUTS: u64 = 1_000;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct AuditLedger {
    pub(super) key: [u8; 16],
    pub(super) since_ms: Option<i64>,
    pub(super) partitions: Vec<LedgerPartition>,
    /// They are sorted by their hashes.
    ids: Vec<OpenId>,
    pub(super) passed: u64,
    pub(super) has_results: bool,
    pub(super) has_plain_results: bool,
    pub(super) has_pairs: bool,
    /// Whether an id has been dropped that may get any number of results.
    has_forgotten_ids: bool,
    /// The inputs outside `--where`, and whether any has had a result.
    exempt_inputs: u64,
    has_exempt_results: bool,
    pub(super) found_ms: Option<i64>,
    /// The findings for which there is no room, or which have no id.
    counted: CountedFindings,
    pub(super) unchecked: u64,
    /// It is not stored, so that an idle ledger does not change.
    #[serde(skip)]
    last_round_ms: i64,
    /// When inputs were lost, until their results can no longer come. A surplus proves nothing meanwhile.
    inputs_lost_ms: Option<i64>,
    /// Results were lost, so the next round excuses the input that it finds.
    are_results_lost: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LedgerPartition {
    pub(super) side: AuditSide,
    pub(super) topic: String,
    pub(super) topic_id: String,
    pub(super) index: i32,
    /// The records below it are counted.
    pub(super) position: Offset,
    /// The service may have been meant to start after an input below it.
    pub(super) owed_from: Offset,
    /// The result of an input below it may have been passed over.
    pub(super) safe_from: Offset,
    pub(super) last_found: Option<Offset>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct CountedFindings {
    missing: u64,
    extra: u64,
    unverified: u64,
    /// The partition and the offset of the last unverified record.
    unverified_at: (usize, Offset),
    grown_ms: i64,
    /// So many missing results may be among the unverified records.
    results_without_id: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredId", into = "StoredId")]
struct OpenId {
    hash: u64,
    /// The latest record that made the id lack or exceed.
    partition: usize,
    offset: Offset,
    /// Results less the inputs that must have one.
    surplus: i32,
    /// Inputs that may have a result and need none. With `some`, `u32::MAX` says that the id has both.
    spare: u32,
    /// How much of the lack or the surplus is a finding, and when that last grew.
    found: u32,
    found_ms: i64,
    /// How much more of it has been there since `open_ms`.
    aging: u32,
    open_ms: i64,
}

/// It has no aging part, because the time in which the broker is down must not count against a service.
type StoredId = (u64, usize, Offset, i32, u32, u32, i64);

impl From<StoredId> for OpenId {
    fn from((hash, partition, offset, surplus, spare, found, found_ms): StoredId) -> Self {
        Self { hash, partition, offset, surplus, spare, found, found_ms, aging: 0, open_ms: 0 }
    }
}

impl From<OpenId> for StoredId {
    fn from(id: OpenId) -> Self {
        (id.hash, id.partition, id.offset, id.surplus, id.spare, id.found, id.found_ms)
    }
}

/// What holds for one round.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct RoundTerms<'a> {
    pub(super) expect: ExpectedResults,
    pub(super) within_ms: i64,
    pub(super) now_ms: i64,
    /// For each partition, where the passed input or the results end, and where the log ends.
    pub(super) ends: &'a [(Offset, Offset)],
    /// Whether the tallies have all input that is waiting.
    pub(super) has_waiting: bool,
    /// Whether they have the results of earlier rounds again.
    pub(super) has_older: bool,
    pub(super) most_ids: usize,
}

/// The records of one id in one round.
#[derive(Default)]
struct NewRecords {
    /// Inputs that need a result, which may have been passed over. They are among the spare ones.
    excused: u32,
    exempt: u32,
    /// Results that an earlier round has counted.
    older_results: u32,
    due: u32,
    spare: u32,
    copies: u32,
    waiting: u32,
    waiting_copies: u32,
    results: u32,
    first_due: Option<Tally>,
    last_input: Option<Tally>,
    last_result: Option<Tally>,
}

/// A ledger while a round's tallies pass through it.
pub(super) struct LedgerRound<'a> {
    next: AuditLedger,
    earlier: std::iter::Peekable<std::vec::IntoIter<OpenId>>,
    terms: RoundTerms<'a>,
    current: Option<(u64, NewRecords)>,
}

impl OpenId {
    /// Returns the lack, or the surplus that no spare input accounts for.
    fn imbalance(&self) -> u32 {
        self.surplus.unsigned_abs().saturating_sub(if self.surplus > 0 { self.spare } else { 0 })
    }

    fn open(&self) -> u32 {
        self.imbalance() - self.found
    }

    /// Whether it has results whose input may be waiting.
    fn has_unproven_surplus(&self) -> bool {
        self.surplus > 0 && self.surplus.unsigned_abs() > self.found
    }

    /// Gives results to spare inputs, but not those that may belong to a waiting input which needs one.
    fn pair_spares(&mut self, waiting: u32) {
        let count = self.spare.min(self.surplus.max(0).unsigned_abs().saturating_sub(waiting));
        self.spare -= count;
        self.surplus = self.surplus.saturating_sub_unsigned(count);
    }

    fn verdict(&self) -> FindingVerdict {
        if self.surplus < 0 { FindingVerdict::Missing } else { FindingVerdict::Extra }
    }

    /// Gives up so much of the lack or the surplus. A result may still come for such an input.
    fn excuse(&mut self, count: u32) {
        if self.surplus < 0 {
            self.spare = self.spare.saturating_add(count);
            self.surplus = self.surplus.saturating_add_unsigned(count);
        } else {
            self.surplus = self.surplus.saturating_sub_unsigned(count);
        }
        self.found = self.found.min(self.imbalance());
        self.aging = self.aging.min(self.open());
    }

    fn add(&mut self, new: &NewRecords, expect: ExpectedResults) {
        let before = self.surplus;
        self.spare = self.spare.saturating_add(new.spare);
        let has_input = before < 0 || new.due > 0 || self.spare > 0;
        self.surplus = before.saturating_add_unsigned(new.results).saturating_sub_unsigned(new.due);
        if expect == ExpectedResults::Some && (self.spare == u32::MAX || has_input && (before > 0 || new.results > 0)) {
            self.spare = u32::MAX;
            self.surplus = 0;
        } else if expect == ExpectedResults::AtMostOne {
            self.pair_spares(0);
        }
        // The oldest records are answered first, so an id that always has some on their way is no finding.
        self.aging = self.aging.saturating_sub(if before < 0 { new.results } else { new.due + new.spare });
        if self.surplus.signum() != before.signum() {
            self.found = 0;
            self.aging = 0;
        }
        self.excuse(0);
        let latest = if self.surplus < 0 { new.last_input } else { new.last_result };
        if let Some(latest) = latest.filter(|_| self.surplus < before.min(0) || self.surplus > before.max(0)) {
            self.partition = latest.partition;
            self.offset = latest.offset;
        }
    }

    fn restart_aging(&mut self, now_ms: i64) {
        self.aging = self.open();
        self.open_ms = now_ms;
    }

    /// The lowest is kept first: findings, then the oldest open ids, and then the newest spare ones.
    fn rank(&self) -> (u8, i64, Offset) {
        match (self.found, self.imbalance()) {
            (1.., _) => (0, self.found_ms, self.offset),
            (0, 0) => (2, -self.open_ms, 0),
            (0, _) => (1, self.open_ms, self.offset),
        }
    }
}

impl AuditLedger {
    pub(super) fn new(key: [u8; 16], partitions: Vec<LedgerPartition>) -> Self {
        Self { key, partitions, ..Self::default() }
    }

    /// Returns a ledger without the open ids, which are its bulk.
    fn without_ids(&self) -> Self {
        Self { partitions: self.partitions.clone(), ids: Vec::new(), ..*self }
    }

    pub(super) fn lose(&mut self, side: AuditSide) {
        match side {
            AuditSide::Inputs => self.inputs_lost_ms = Some(NEXT_ROUND),
            AuditSide::Results => self.are_results_lost = true,
        }
    }

    fn note_found(&mut self, (partition, offset): (usize, Offset), now_ms: i64) {
        self.found_ms = Some(now_ms);
        self.partitions
            .get_mut(partition)
            .into_iter()
            .for_each(|one| one.last_found = one.last_found.max(Some(offset)));
    }

    /// `at` is the last of these records.
    pub(super) fn add_unverified(&mut self, count: u64, at: (usize, Offset), now_ms: i64) {
        self.note_found(at, now_ms);
        self.counted.unverified += count;
        self.counted.unverified_at = at;
        self.counted.grown_ms = now_ms;
        if self.partitions.get(at.0).is_some_and(|one| one.side == AuditSide::Results) {
            self.counted.results_without_id += count;
        }
    }

    /// Takes other partitions. `new_index` has the new place of each that it had, or `None` if its topic is deleted.
    pub(super) fn refit(&mut self, partitions: Vec<LedgerPartition>, new_index: &[Option<usize>]) {
        let gone = std::mem::replace(&mut self.partitions, partitions).into_iter().zip(new_index);
        gone.filter(|(_, new)| new.is_none()).for_each(|(old, _)| self.lose(old.side));
        let moved = |index: usize| new_index.get(index).copied().flatten();
        self.counted.unverified_at.0 = moved(self.counted.unverified_at.0).unwrap_or(usize::MAX);
        for mut id in std::mem::take(&mut self.ids) {
            match moved(id.partition) {
                None if id.imbalance() > 0 => self.forget(&id),
                new => {
                    id.partition = new.unwrap_or(0);
                    self.ids.push(id);
                }
            }
        }
    }

    /// Whether a lack is due, whose id may have had a result that is forgotten.
    pub(super) fn needs_older_results(&self, due_ms: i64) -> bool {
        self.has_forgotten_ids && self.ids.iter().any(|id| id.surplus < 0 && id.aging > 0 && id.open_ms <= due_ms)
    }

    /// Whether a surplus that is no finding has outlasted a round.
    pub(super) fn has_lasting_surplus(&self) -> bool {
        self.ids.iter().any(|id| id.has_unproven_surplus() && id.open_ms < self.last_round_ms)
    }

    /// Ends the findings up to a time, and those at the records for which `is_accepted` says so.
    pub(super) fn accept(&mut self, until_ms: Option<i64>, is_accepted: &dyn Fn(usize, Offset) -> bool) {
        for id in self.ids.iter_mut().filter(|id| id.found > 0) {
            if Some(id.found_ms) <= until_ms || is_accepted(id.partition, id.offset) {
                let found = std::mem::take(&mut id.found);
                id.excuse(found);
            }
        }
        let CountedFindings { unverified_at: (partition, offset), grown_ms, .. } = self.counted;
        if Some(grown_ms) <= until_ms {
            self.counted = CountedFindings::default();
        } else if is_accepted(partition, offset) {
            self.counted.unverified = 0;
            self.counted.results_without_id = 0;
        }
    }

    pub(super) fn total(&self, verdict: FindingVerdict) -> u64 {
        let counted = match verdict {
            FindingVerdict::Missing => self.counted.missing,
            FindingVerdict::Extra => self.counted.extra,
            FindingVerdict::Unverified => self.counted.unverified,
            FindingVerdict::Skipped | FindingVerdict::Repeated => 0,
        };
        counted + self.ids.iter().filter(|id| id.verdict() == verdict).map(|id| u64::from(id.found)).sum::<u64>()
    }

    /// Returns the verdict, the partition, the offset and the count of the first findings.
    pub(super) fn findings(&self, most: usize) -> Vec<(FindingVerdict, usize, Offset, u64)> {
        let found = self.ids.iter().filter(|id| id.found > 0);
        let mut all = Vec::from_iter(found.map(|id| (id.verdict(), id.partition, id.offset, id.found.into())));
        let CountedFindings { unverified, unverified_at: (partition, offset), .. } = self.counted;
        all.extend((unverified > 0).then_some((FindingVerdict::Unverified, partition, offset, unverified)));
        all.sort_unstable();
        all.truncate(most);
        all
    }

    /// Returns what is stored, which has fewer ids.
    pub(super) fn checkpoint(&self, most_ids: usize, expect: ExpectedResults, within_ms: i64) -> Self {
        let mut stored = self.clone();
        stored.shrink(most_ids, expect, self.last_round_ms - within_ms);
        stored
    }

    /// A result may still come for an input that was passed after `recent_ms`.
    fn shrink(&mut self, most_ids: usize, expect: ExpectedResults, recent_ms: i64) {
        if self.ids.len() <= most_ids {
            return;
        }
        self.ids.select_nth_unstable_by_key(most_ids, OpenId::rank);
        let has_no_spare_results =
            expect == ExpectedResults::One && self.exempt_inputs >= TELLING_EXEMPT_INPUTS && !self.has_exempt_results;
        for id in self.ids.split_off(most_ids) {
            self.forget(&id);
            self.has_forgotten_ids |= expect == ExpectedResults::Some;
            if id.spare > 0 && id.open_ms > recent_ms && !has_no_spare_results {
                self.unchecked += u64::from(expect != ExpectedResults::Some);
                self.lose(AuditSide::Inputs);
            }
        }
        self.ids.sort_unstable_by_key(|id| id.hash);
    }

    /// Its finding is only counted from now on.
    fn forget(&mut self, id: &OpenId) {
        if id.found > 0 {
            let counted = if id.surplus < 0 { &mut self.counted.missing } else { &mut self.counted.extra };
            *counted += u64::from(id.found);
            self.counted.grown_ms = self.counted.grown_ms.max(id.found_ms);
        }
        self.unchecked += u64::from(id.open());
        if id.has_unproven_surplus() {
            self.lose(AuditSide::Results);
        } else if id.open() > 0 {
            self.lose(AuditSide::Inputs);
        }
    }

    pub(super) fn begin_round(mut self, terms: RoundTerms<'_>) -> LedgerRound<'_> {
        self.inputs_lost_ms = self.inputs_lost_ms.map(|lost_ms| lost_ms.min(terms.now_ms));
        self.has_forgotten_ids |= terms.expect == ExpectedResults::Some && self.inputs_lost_ms.is_some();
        if self.last_round_ms == 0 {
            self.ids.iter_mut().for_each(|id| id.open_ms = terms.now_ms);
        }
        if std::mem::take(&mut self.are_results_lost) {
            self.partitions.iter_mut().zip(terms.ends).for_each(|(one, (_, end))| one.safe_from = *end);
            for id in self.ids.iter_mut().filter(|id| id.surplus < 0) {
                self.unchecked += u64::from(id.open());
                id.excuse(id.open());
            }
        }
        LedgerRound { next: self.without_ids(), earlier: self.ids.into_iter().peekable(), terms, current: None }
    }
}

impl LedgerRound<'_> {
    /// The tallies must come in the order of their hashes.
    pub(super) fn add(&mut self, hash: u64, tally: Tally) {
        if let Some((done, new)) = self.current.take_if(|(current, _)| *current != hash) {
            self.close(done, &new);
        }
        let (_, new) = self.current.get_or_insert_with(|| (hash, NewRecords::default()));
        let is_passed = self.terms.ends.get(tally.partition).is_some_and(|(passed, _)| tally.offset < *passed);
        let is_safe = self.next.partitions.get(tally.partition).is_some_and(|one| tally.offset >= one.safe_from);
        let is_older = self.next.partitions.get(tally.partition).is_some_and(|one| tally.offset < one.position);
        match (tally.role, is_passed) {
            (RecordRole::Result | RecordRole::LaterResult, _) if is_older => new.older_results += 1,
            (RecordRole::Result | RecordRole::LaterResult, _) => {
                new.results += 1;
                new.last_result = Some(tally);
            }
            (RecordRole::Copy | RecordRole::OrphanCopy, false) => new.waiting_copies += 1,
            (RecordRole::Copy | RecordRole::OrphanCopy, true) => {
                new.copies += 1;
                new.last_input = new.last_input.or(Some(tally));
            }
            (RecordRole::Input | RecordRole::SharedInput | RecordRole::Exempt | RecordRole::LaterInput, false) => {
                new.waiting += 1;
            }
            (RecordRole::Exempt | RecordRole::LaterInput, true) => {
                self.next.exempt_inputs += 1;
                new.exempt += 1;
                new.spare += 1;
            }
            (RecordRole::Input | RecordRole::SharedInput, true) => {
                self.next.passed += 1;
                new.first_due.get_or_insert(tally);
                if is_safe && self.terms.expect != ExpectedResults::AtMostOne {
                    new.due += 1;
                    new.last_input = Some(tally);
                } else {
                    new.excused += u32::from(self.terms.expect != ExpectedResults::AtMostOne);
                    new.spare += 1;
                }
            }
        }
    }

    pub(super) fn finish(mut self) -> AuditLedger {
        if let Some((hash, new)) = self.current.take() {
            self.close(hash, &new);
        }
        while let Some(id) = self.earlier.next() {
            self.keep(id, 0);
        }
        self.settle();
        let RoundTerms { now_ms, within_ms, .. } = self.terms;
        self.next.last_round_ms = now_ms;
        self.next.inputs_lost_ms.take_if(|lost_ms| lost_ms.saturating_add(within_ms) <= now_ms);
        self.next.partitions.iter_mut().zip(self.terms.ends).for_each(|(one, (end, _))| one.position = *end);
        self.next.ids.shrink_to_fit();
        self.next
    }

    fn close(&mut self, hash: u64, new: &NewRecords) {
        while let Some(id) = self.earlier.next_if(|id| id.hash < hash) {
            self.keep(id, 0);
        }
        let mut id = self.earlier.next_if(|id| id.hash == hash).unwrap_or(OpenId { hash, ..OpenId::default() });
        let before = id;
        let mut new = NewRecords { ..*new };
        // A copy is no new input, unless its original is not kept here.
        if id.surplus >= 0 && new.due == 0 {
            new.waiting += new.waiting_copies.min(1);
            if new.copies > 0 && self.next.counted.missing > 0 {
                self.next.counted.missing -= 1;
                new.due = 1;
            } else if new.copies > 0 && id.spare == 0 {
                new.spare += 1;
            }
        }
        if id.surplus < 0 || new.due > 0 {
            new.results += new.older_results;
        }
        id.add(&new, self.terms.expect);
        if id.surplus <= 0 && id.spare < u32::MAX {
            self.next.unchecked += u64::from(new.excused);
        }
        self.next.has_exempt_results |= id.surplus > 0 && (new.exempt > 0 || before.spare > 0 && before.surplus == 0);
        let has_input = before.surplus < 0 || before.spare > 0 || new.due + new.spare > 0;
        self.next.has_results |= new.results > 0;
        if has_input && (before.surplus > 0 || new.results > 0) {
            self.next.has_pairs = true;
            let earlier = (before.surplus < 0).then_some((before.partition, before.offset));
            let first = earlier.or(new.first_due.map(|tally| (tally.partition, tally.offset)));
            if let Some((one, offset)) =
                first.and_then(|(at, offset)| Some((self.next.partitions.get_mut(at)?, offset)))
                && id.surplus >= 0
            {
                one.owed_from = one.owed_from.min(offset);
            }
        }
        if id.imbalance() == 0 && new.due + new.spare + new.results > 0 {
            id.open_ms = self.terms.now_ms;
        }
        self.keep(id, new.waiting);
    }

    fn keep(&mut self, mut id: OpenId, waiting: u32) {
        let RoundTerms { now_ms, expect, has_waiting, most_ids, .. } = self.terms;
        if id.surplus > 0 && self.next.inputs_lost_ms.is_some() && expect != ExpectedResults::Some {
            id.spare += id.open();
            id.aging = 0;
        }
        if has_waiting {
            id.pair_spares(waiting);
        }
        if id.surplus > 0 && id.aging > 0 && has_waiting {
            let is_explained = expect == ExpectedResults::Some && waiting > 0;
            let mut extra = if is_explained { 0 } else { id.aging.saturating_sub(waiting) };
            if self.next.has_forgotten_ids {
                id.excuse(std::mem::take(&mut extra));
            }
            // It may be the late result of a finding that is only counted.
            let late = extra.min(u32::try_from(self.next.counted.missing).unwrap_or(u32::MAX));
            self.next.counted.missing -= u64::from(late);
            id.excuse(late);
            self.find(&mut id, extra - late);
            id.aging = 0;
        }
        if id.aging == 0 && id.open() > 0 {
            id.restart_aging(now_ms);
        }
        if id.surplus != 0 || id.spare > 0 {
            self.next.ids.push(id);
        }
        if self.next.ids.len() >= 2 * most_ids {
            self.settle();
        }
    }

    fn find(&mut self, id: &mut OpenId, count: u32) {
        if count > 0 {
            id.found += count;
            id.found_ms = self.terms.now_ms;
            self.next.note_found((id.partition, id.offset), id.found_ms);
        }
    }

    /// Turns the lacks that are old enough into findings, and makes room.
    fn settle(&mut self) {
        let RoundTerms { now_ms, within_ms, expect, has_older, most_ids, .. } = self.terms;
        let mut ids = std::mem::take(&mut self.next.ids);
        let knows_all = has_older || !self.next.has_forgotten_ids;
        for id in
            ids.iter_mut().filter(|id| knows_all && id.surplus < 0 && id.aging > 0 && now_ms - id.open_ms >= within_ms)
        {
            let unnamed = id.aging.min(u32::try_from(self.next.counted.results_without_id).unwrap_or(u32::MAX));
            self.next.counted.results_without_id -= u64::from(unnamed);
            let lack = id.aging - unnamed;
            id.excuse(unnamed);
            if lack > 0 && self.next.partitions.get(id.partition).is_some_and(|one| id.offset < one.owed_from) {
                self.next.add_unverified(lack.into(), (id.partition, id.offset), now_ms);
                id.excuse(lack);
            } else {
                self.find(id, lack);
            }
            id.restart_aging(now_ms);
        }
        self.next.ids = ids;
        self.next.shrink(most_ids, expect, now_ms - within_ms);
    }
}

#[cfg(test)]
mod tests;
