//! Judges the input of a commit by its records.
//!
//! Offsets cannot show whether a program went back after an abort, so the next commit of each partition is *suspect*. The first
//! of these rules that applies settles an input of such a commit:
//!
//! 1. An aborted result has its mark, and no result with that mark was committed since: no result. That does not hold if
//!    an aggregation may have joined it with a later input.
//! 2. The commit has a result with its mark, or with that of an earlier input of its partition: once. A consumer reads in order.
//! 3. Marks pair nothing, but the commit has as many results as inputs, and the program never writes more: once.
//! 4. It is deleted, and all aborted results were written again with a mark or a value that no two results share: once.
//! 5. Otherwise it is unverified.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use oncelog_engine::Offset;

use super::aborts::Abort;
use super::pairing::{Answer, Input};
use super::reasons::{Reason, Verdict};
use super::{Audit, Commit, Piece, Start};
use crate::marks::Lack;

/// Records in a row with the same reason, and their number.
type Run = (Range<Offset>, Reason, u64);

/// What holds for all inputs of a piece.
struct Case<'a> {
    commit: &'a Commit,
    piece: &'a Piece,
    suspects: Option<RangeInclusive<i64>>,
    is_even: bool,
}

impl Audit {
    pub(super) fn settle_all(&mut self) {
        while self.settle_oldest() {}
    }

    pub(super) fn settle_oldest(&mut self) -> bool {
        let Some(commit) = self.unsettled.pop_front() else { return false };
        self.unsettled_weight -= commit.weight();
        let is_whole = commit.lack.is_none() && commit.pieces.iter().all(|piece| piece.lack.is_none());
        let is_counted = is_whole && commit.surplus == 0 && !self.habits.exceeds;
        let is_unpaired = is_counted && !commit.inputs.iter().any(|input| self.habits.has_result(input));
        for piece in &commit.pieces {
            let suspects = piece.suspects();
            let is_rewritten = || self.is_repeated(suspects.as_ref(), [false, false, true]);
            let is_even = is_unpaired && (self.habits.even_commits >= 2 || is_rewritten());
            let case = Case { commit: &commit, piece, suspects, is_even };
            self.settle_expired(&case);
            self.settle(&case);
        }
        true
    }

    fn is_repeated(&self, suspects: Option<&RangeInclusive<i64>>, counts: [bool; 3]) -> bool {
        suspects.is_none_or(|among| self.aborts.all_pass(among, |abort| self.aborts.is_repeated(abort, counts)))
    }

    fn settle(&mut self, case @ Case { commit, piece, .. }: &Case<'_>) {
        let inputs = commit.inputs.get(piece.inputs.clone()).unwrap_or_default();
        let start = match piece.start {
            Start::Known => piece.offsets.start,
            Start::Unknown { earlier } => self.settle_start(case, inputs, earlier),
        };
        let mut runs: Vec<Run> = Vec::new();
        let mut read_from = None;
        let mut is_in_run = false;
        for input in inputs {
            let offset = input.seen.offset;
            let imbalance = self.take_imbalance(input);
            if offset < start {
                continue;
            }
            if self.habits.has_result(input) {
                read_from = read_from.or(Some(offset));
            }
            self.totals.inputs += u64::from(piece.counts);
            self.totals.inputs_without_result += u64::from(piece.counts && input.answer == Answer::None);
            let reason = match (self.repeated(case, input), &self.scope.declared) {
                // It has no second result, so its earlier verdict stays.
                (Some(_), _) if imbalance < 0 && commit.lack.is_none() => None,
                (Some(reason), _) => Some(reason),
                (None, Some(_)) => self.judge_declared(case, input, imbalance),
                (None, None) => self.judge(case, input, read_from.is_some()),
            };
            let was_in_run = std::mem::replace(&mut is_in_run, reason.is_some());
            match (reason, runs.last_mut()) {
                (Some(reason), Some((offsets, last, count))) if was_in_run && *last == reason => {
                    offsets.end = offset + 1;
                    *count += 1;
                }
                (Some(reason), _) => runs.push((offset..offset + 1, reason, 1)),
                (None, _) => {}
            }
        }
        self.enter(case, start, read_from, runs);
    }

    fn enter(
        &mut self,
        case @ Case { commit, piece, .. }: &Case<'_>,
        start: Offset,
        read_from: Option<Offset>,
        runs: Vec<Run>,
    ) {
        let most = self.most_ranges();
        let missing = piece.lack.clone().map(|(offsets, lack)| {
            let is_read = read_from.is_some_and(|first| first < offsets.start);
            (offsets.start.max(start)..offsets.end, self.judge_missing(case, lack, is_read))
        });
        let Some(lane) = self.lanes.get_mut(&piece.lane) else { return };
        if let Some((offsets, reason)) = missing {
            let mover = &lane.moved_back_by;
            lane.ledger.paint(offsets, piece.counts, None, &|old| match old.map(Reason::verdict) {
                _ if old.is_none_or(Reason::is_unprocessed) => Some(reason.clone()),
                Some(Verdict::Once) if mover.is_reset() => Some(Reason::MovedBack(Arc::clone(mover))),
                worst => (worst < Some(Verdict::Unverified)).then_some(Reason::MaybeAgain),
            });
        }
        let rest = if commit.lack == Some(Lack::Denied) { Reason::LacksResults(Lack::Denied) } else { Reason::Once };
        lane.ledger.paint(start..piece.offsets.end, piece.counts, None, &|old| {
            old.is_none_or(Reason::is_unprocessed).then(|| rest.clone())
        });
        for (offsets, reason, count) in runs {
            let is_better = |old: &Reason| old.verdict() <= reason.verdict();
            lane.ledger
                .paint(offsets, piece.counts, Some(count), &|old| old.is_none_or(is_better).then(|| reason.clone()));
        }
        lane.ledger.shorten(most);
    }

    /// Returns the reason of an input that the offset has passed before.
    fn repeated(&self, case: &Case<'_>, input: &Input) -> Option<Reason> {
        let lane = self.lanes.get(&case.piece.lane)?;
        let earlier = lane.ledger.at(input.seen.offset).filter(|reason| !reason.is_unprocessed())?;
        let was_processed = matches!(earlier.verdict(), Verdict::Once | Verdict::Again);
        let is_read = lane.moved_back_by.is_reset() || case.is_even || input.answer != Answer::None;
        Some(if was_processed && is_read {
            Reason::MovedBack(Arc::clone(&lane.moved_back_by))
        } else {
            Reason::MaybeAgain
        })
    }

    fn judge(&self, case: &Case<'_>, input: &Input, is_read: bool) -> Option<Reason> {
        let Some(suspects) = case.suspects.as_ref() else {
            // A consumer whose offset was deleted may have gone on at the end, as `auto.offset.reset=latest` does.
            return (!case.piece.expired.is_empty() && !is_read && !case.is_even).then_some(Reason::MaybeJumped);
        };
        if let Some(number) = self.accuser(case.commit, input, suspects) {
            return Some(Reason::Aborted(number));
        }
        (!is_read && !case.is_even)
            .then(|| case.commit.lack.map_or(Reason::Suspect(*suspects.end()), Reason::LacksResults))
    }

    /// Returns the abort that shows the input to be lost.
    fn accuser(&self, commit: &Commit, input: &Input, suspects: &RangeInclusive<i64>) -> Option<i64> {
        let naming = self.aborts.naming(&input.seen, suspects, &self.habits)?;
        // A program that gives one trace id to all results of a batch may give another to the next attempt.
        let is_own_mark = !naming.is_traced || !self.habits.doubles;
        // An aggregation has one result for several inputs with a key, and it has the trace id of the last one.
        let may_be_joined = || {
            let is_in_commit = || commit.outputs.iter().any(|output| output.entity() == naming.entity);
            naming.is_superseded && (self.habits.omits || !self.habits.repeats_keys && is_in_commit())
        };
        let is_known = self.last_unread < Some(naming.abort.since);
        let is_lost = input.answer == Answer::None && !naming.is_repeated;
        (is_lost && is_own_mark && is_known && !may_be_joined() && self.has_passed(naming.abort))
            .then_some(naming.number)
    }

    /// Whether no input of the abort still waits. Such an input may have the same mark as one that was filtered.
    fn has_passed(&self, abort: &Abort) -> bool {
        let is_passed = |(id, end): &(_, Offset)| self.lanes.get(id).is_some_and(|lane| lane.committed_end >= *end);
        if abort.ends.is_empty() {
            !self.has_waiting || self.habits.carries_traces || self.inputs - abort.inputs_before >= WAITING_INPUTS
        } else {
            abort.ends.iter().all(is_passed)
        }
    }

    /// Returns whether the input's declared mark lacks a result (-1) or has one too many (1), and charges that to the input.
    fn take_imbalance(&mut self, input: &Input) -> i64 {
        let Some(mark) = input.seen.trace else { return 0 };
        let Some(balance) = self.balances.get_mut(&mark) else { return 0 };
        let is_own = match balance.surplus.signum() {
            -1 => input.answer == Answer::None,
            _ => input.topic.is_none() || input.topic == balance.topic,
        };
        let charged = if is_own { balance.surplus.signum() } else { 0 };
        balance.surplus -= charged;
        if balance.surplus == 0 {
            self.balances.remove(&mark);
        }
        charged
    }

    fn judge_declared(&self, case: &Case<'_>, input: &Input, imbalance: i64) -> Option<Reason> {
        let naming = || self.aborts.naming(&input.seen, case.suspects.as_ref()?, &self.habits);
        match (imbalance, case.commit.lack) {
            _ if input.seen.trace.is_none() => Some(Reason::NoMark),
            (0, _) => None,
            (1.., _) => Some(Reason::TwoResults),
            (_, Some(lack)) => Some(Reason::LacksResults(lack)),
            (_, None) if self.habits.sampled == 0 => Some(Reason::NoWrites),
            (_, None) => Some(naming().map_or(Reason::Unanswered(case.commit.number), |it| Reason::Aborted(it.number))),
        }
    }

    fn judge_missing(&self, case: &Case<'_>, lack: Lack, is_read: bool) -> Reason {
        let is_repeated = || self.is_repeated(case.suspects.as_ref(), self.habits.distinct());
        let is_settled = case.suspects.is_none() || is_read || lack == Lack::Deleted && is_repeated();
        // An entry says what was deleted before its decision, but not what was compacted away.
        if is_settled && self.scope.declared.is_none() && !matches!(lack, Lack::Denied | Lack::Compacted) {
            Reason::ByOffsets(lack)
        } else {
            Reason::LacksInput(lack)
        }
    }

    /// Returns the earliest input that a committed or an aborted result names, and judges what lies before it.
    fn settle_start(
        &mut self,
        case @ Case { piece, .. }: &Case<'_>,
        inputs: &[Input],
        earlier: Option<Offset>,
    ) -> Offset {
        let is_named = |input: &&Input| {
            case.suspects.as_ref().is_some_and(|among| self.aborts.naming(&input.seen, among, &self.habits).is_some())
        };
        let named = inputs.iter().find(is_named);
        let first = inputs.iter().find(|input| case.is_even || input.answer != Answer::None || is_named(input));
        // A consumer has at least read the record before the offset that it sends.
        let start = first.or(inputs.last()).map_or((piece.offsets.end - 1).max(0), |input| input.seen.offset);
        let has_between = |from: Offset| {
            let is_between = |input: &Input| (from..start).contains(&input.seen.offset);
            inputs.iter().any(is_between)
                || piece.lack.as_ref().is_some_and(|(it, _)| it.start.max(from) < it.end.min(start))
        };
        let left_nothing = |abort: &Abort| match abort.ends.iter().find(|(id, _)| *id == piece.lane) {
            Some((_, end)) => start < *end && (named.is_some() || self.aborts.is_repeated(abort, [true; 3])),
            None => !abort.ends.is_empty() || named.is_some() || self.aborts.is_repeated(abort, [true; 3]),
        };
        let is_clear = case.suspects.as_ref().is_none_or(|among| self.aborts.all_pass(among, left_nothing));
        let is_sure = first.is_some_and(|first| case.is_even || self.habits.has_result(first));
        let is_next = |offset: Offset| !has_between(offset);
        let (before, reason) = match (earlier, &piece.lack) {
            (_, Some((_, Lack::Denied))) => (0..start, Reason::LacksInput(Lack::Denied)),
            (None, _) if !has_between(0) => (0..start, Reason::Once),
            (None, _) if !is_clear => (0..start, Reason::UnknownStart),
            (None, Some((_, lack))) => (0..start, Reason::UnreadStart(*lack)),
            (None, None) => (0..start, Reason::BeforeStart),
            (Some(earlier), Some((deleted, Lack::Deleted)))
                if earlier < deleted.end && is_next(deleted.end) && self.is_exact(case.commit) =>
            {
                (earlier..start, Reason::Expired)
            }
            (Some(earlier), _) if has_between(earlier) => (earlier..start, Reason::UnknownStart),
            (Some(earlier), _) if is_sure || start < earlier => (earlier..start, Reason::Once),
            (Some(earlier), _) => (earlier..piece.offsets.end, Reason::UnknownStart),
        };
        match self.lanes.get_mut(&piece.lane) {
            Some(lane) if reason == Reason::Expired && piece.counts => lane.defer(before.clone(), &reason),
            Some(lane) => lane.ledger.fill(before.clone(), piece.counts, &reason),
            None => {}
        }
        start.max(before.end)
    }

    /// Whether the commit has one result for each input that was read and no other, as the program's commits always have.
    fn is_exact(&self, commit: &Commit) -> bool {
        commit.surplus == 0 && !commit.inputs.is_empty() && self.is_one_to_one(commit)
    }

    fn is_one_to_one(&self, commit: &Commit) -> bool {
        commit.lack.is_none() && !self.habits.exceeds && self.totals.inputs_without_result == 0
    }

    /// Input that was deleted before its commit was read if results are left over for all of it. It was skipped if the
    /// program has one result for each other input, and none is left over.
    fn settle_expired(&mut self, Case { commit, piece, .. }: &Case<'_>) {
        if piece.expired.is_empty() {
            return;
        }
        let expired: i64 = commit.pieces.iter().map(|piece| piece.expired.end - piece.expired.start).sum();
        let is_counted = commit.pieces.iter().all(|piece| piece.lack.is_none());
        let reason = match commit.surplus {
            _ if is_counted && self.is_exact(commit) => Reason::Expired,
            surplus
                if is_counted && surplus == expired && self.habits.even_commits >= 2 && self.is_one_to_one(commit) =>
            {
                Reason::ByOffsets(Lack::Deleted)
            }
            _ => Reason::MaybeRead,
        };
        match self.lanes.get_mut(&piece.lane) {
            Some(lane) if piece.counts => lane.defer(piece.expired.clone(), &reason),
            Some(lane) => lane.ledger.fill(piece.expired.clone(), false, &reason),
            None => {}
        }
    }
}

/// An abort without offsets is taken to have had fewer inputs than this.
const WAITING_INPUTS: u64 = 1_000;
