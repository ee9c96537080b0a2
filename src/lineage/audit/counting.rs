//! Counts both sides of a rule, and judges each id.
//!
//! The order matters: first the group's offsets, then the ends of the results, and then those of the inputs. So every passed
//! input has its result below the ends, and every result has its input there.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use oncelog_engine::{Offset, RecordLocation};
use oncelog_payload::comparable;

use super::GroupAudit;
use super::balance::{Balance, CountingTerms, IdCounts, PartitionBounds, RecordRole, Tally};
use super::partitions::{AuditSide, AuditedPartition};
use super::rule::{ExpectedResults, IdMatch};
use super::tallies::{SortedTallies, TallySorter};
use super::window::AuditWindow;
use crate::LineageError;

/// How long a result outside a transaction may follow its offset.
pub(super) const DEFAULT_WITHIN: Duration = Duration::from_secs(60);

/// The sorted records of both sides.
pub(super) struct CountedSides {
    pub(super) partitions: Vec<AuditedPartition>,
    pub(super) window: AuditWindow,
    pub(super) totals: CountedTotals,
    pub(super) terms: CountingTerms,
    tallies: SortedTallies,
}

/// The first three count within the window.
#[derive(Default)]
pub(super) struct CountedTotals {
    pub(super) passed: u64,
    pub(super) waiting: u64,
    pub(super) results: u64,
    pub(super) repeating_ids: u64,
    paired_ids: u64,
    pub(super) lacking_ids: u64,
    pub(super) exceeding_ids: u64,
    /// What was read, also outside the window.
    all_passed: u64,
    all_results: u64,
    /// Whether a list or `--results-where` may have left out every result by mistake.
    is_selection: bool,
}

impl CountedTotals {
    pub(super) fn pairs_nothing(&self) -> bool {
        self.paired_ids == 0 && self.all_passed > 0 && (self.all_results > 0 || self.is_selection)
    }
}

impl GroupAudit<'_> {
    pub(super) async fn count(&mut self, matching: &IdMatch) -> Result<CountedSides, LineageError> {
        let mut skips_old = self.question.since_unix_ms.is_some() && !self.is_listed();
        loop {
            let began = Instant::now();
            let sides = self.count_once(matching, skips_old).await?;
            // What does not balance may have its counterpart among the older records.
            if sides.terms.is_partial && sides.has_imbalance() {
                skips_old = false;
                continue;
            }
            let deadline = self.offsets_taken + self.within(&sides);
            let fits = sides.totals.paired_ids > 0 || sides.totals.all_results == 0;
            if sides.totals.lacking_ids == 0 || began >= deadline || !fits {
                return Ok(sides);
            }
            drop(sides);
            (self.caller.waits)(deadline.saturating_duration_since(Instant::now()));
            sleep_until(deadline).await;
        }
    }

    fn within(&self, sides: &CountedSides) -> Duration {
        let is_plain = |one: &AuditedPartition| one.side == AuditSide::Results && one.has_plain_records;
        let is_transactional = !self.is_listed()
            && !sides.partitions.iter().any(is_plain)
            && (sides.totals.all_results > 0 || self.past.first_commit_ms.is_some());
        let default = if is_transactional { Duration::ZERO } else { DEFAULT_WITHIN };
        self.rule.within_ms.map_or(default, Duration::from_millis)
    }

    async fn count_once(&mut self, matching: &IdMatch, skips_old: bool) -> Result<CountedSides, LineageError> {
        let mut tallies = TallySorter::new(&self.reader.limits);
        let mut partitions = self.open_side(AuditSide::Results, self.patience()).await?;
        if let Some(list) = self.question.listed_results {
            let mut rows = (0..).map(|offset| Tally { partition: 0, offset, role: RecordRole::Result });
            list(&mut |id| rows.next().map_or(Ok(()), |row| tallies.add(&comparable(id), row)))?;
            partitions.push(AuditedPartition { side: AuditSide::Results, ..AuditedPartition::default() });
        }
        partitions.extend(self.open_side(AuditSide::Inputs, self.patience()).await?);
        let is_partial = skips_old && self.skip_old_records(&mut partitions).await?;
        self.tally(&mut partitions, matching, &mut tallies).await?;
        let window = self.set_bounds(&mut partitions).await?;
        if let Some(list) = partitions.first_mut().filter(|_| self.is_listed()) {
            list.bounds = PartitionBounds::default();
        }
        let is_obscure = |side| partitions.iter().any(|one| one.side == side && one.is_obscure());
        let mut inputs = partitions.iter().filter(|one| one.side == AuditSide::Inputs);
        let may_lack_inputs = is_obscure(AuditSide::Inputs) || inputs.any(|one| self.deleted_unread(one).is_some());
        let terms = CountingTerms {
            expect: self.rule.expect,
            is_start_exact: window.is_start_exact,
            are_inputs_cut: window.are_inputs_cut || is_partial,
            is_partial,
            is_listed: self.is_listed(),
            may_lack_results: is_obscure(AuditSide::Results),
            may_lack_inputs,
        };
        let is_selection = self.is_listed() || !self.rule.result_conditions.is_empty();
        let totals = CountedTotals { is_selection, ..CountedTotals::default() };
        let mut sides = CountedSides { partitions, window, totals, terms, tallies: tallies.finish()? };
        sides.add_up()?;
        Ok(sides)
    }
}

impl CountedSides {
    /// Also finds where the service was first at work in each partition. Until then all its records count as owed.
    fn add_up(&mut self) -> Result<(), LineageError> {
        let mut owed_from: Vec<Offset> =
            self.partitions.iter_mut().map(|one| std::mem::take(&mut one.bounds.owed_from)).collect();
        let mut totals = std::mem::take(&mut self.totals);
        let expect = self.terms.expect;
        self.each_id(&mut |counts, balance| {
            totals.passed += counts.inputs.within;
            totals.waiting += counts.waiting;
            totals.results += counts.results.within;
            totals.all_passed += counts.passed;
            totals.all_results += counts.results.all;
            totals.repeating_ids += u64::from(counts.inputs.all > 1);
            totals.lacking_ids +=
                u64::from(matches!(balance, Balance::Missing(_) | Balance::MaybeMissing | Balance::BeforeStart));
            totals.exceeding_ids +=
                u64::from(matches!(balance, Balance::Extra(_) | Balance::MaybeExtra | Balance::MaybeExempt));
            if counts.inputs.all > 0 && counts.results.all > 0 {
                totals.paired_ids += 1;
                // Of an id that repeats, the first input may be one that was skipped.
                let has_all = counts.inputs.all == 1
                    || expect != ExpectedResults::Some && counts.results.all >= counts.inputs.all;
                for first in counts.firsts.iter().filter(|first| has_all || first.role >= RecordRole::Result) {
                    owed_from.get_mut(first.partition).into_iter().for_each(|from| *from = first.offset.min(*from));
                }
            }
            Ok(())
        })?;
        self.partitions.iter_mut().zip(owed_from).for_each(|(one, from)| one.bounds.owed_from = from);
        self.terms.may_lack_results |= totals.pairs_nothing();
        self.terms.may_lack_inputs |= totals.pairs_nothing();
        self.totals = totals;
        Ok(())
    }

    pub(super) fn each_id(
        &mut self,
        visit: &mut dyn FnMut(&IdCounts, Balance) -> Result<(), LineageError>,
    ) -> Result<(), LineageError> {
        let mut counts = IdCounts::default();
        self.tallies.rewind();
        // The first visit has no records, and is even.
        while let Some((id, tally)) = self.tallies.next()? {
            if counts.id != id {
                visit(&counts, counts.balance(&self.terms))?;
                counts.begin(id);
            }
            self.partitions.get(tally.partition).into_iter().for_each(|one| counts.add(tally, &one.bounds));
        }
        visit(&counts, counts.balance(&self.terms))
    }

    pub(super) fn has_imbalance(&self) -> bool {
        self.totals.lacking_ids + self.totals.exceeding_ids > 0
    }

    /// Returns `None` for a result of a list.
    pub(super) fn place(&self, tally: &Tally) -> Option<RecordLocation> {
        self.partitions
            .get(tally.partition)
            .filter(|one| !one.topic_id.is_empty())
            .map(|one| one.location(tally.offset))
    }
}
