//! Follows the group's offsets through the history, and says which records each move needs.

use std::ops::Range;
use std::sync::Arc;

use oncelog_engine::history::{
    HistoryEntry, HistoryRecord, OffsetMove, OffsetMoveCause, OffsetMoveRecord, RecordedOutcome,
};
use oncelog_engine::{Offset, SortedMap};

use super::members::Claim;
use super::reasons::{Mover, Reason};
use super::{Audit, Lane, LaneId, Source, Start};
use crate::marks::{Lack, Records, Results};

const MAX_GAPS: usize = 100;

/// How much of a range must be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    Nothing,
    /// One record is enough to show that it holds more than markers.
    FirstRecord,
    /// If there are too many, the last ones are wanted.
    All,
}

#[derive(Debug, Clone)]
pub(super) enum Role {
    Commit { start: Start, expired: Range<Offset> },
    Back(Arc<Mover>),
    Passed { reason: Reason, counts: bool },
}

pub struct Read {
    pub source: Arc<Source>,
    pub offsets: Range<Offset>,
    pub extent: Extent,
    pub found: Records,
    pub(super) lane: LaneId,
    pub(super) role: Role,
}

pub struct Step {
    pub number: i64,
    pub reads: Vec<Read>,
    pub entry: Option<Box<HistoryEntry>>,
    /// Whether the caller must read what the entry wrote.
    pub wants_results: bool,
    pub results: Results,
}

/// How a partition of the group's input stands now.
pub struct Bounds {
    pub source: Source,
    pub log: Range<Offset>,
    pub committed: Option<Offset>,
}

/// Collects the reads of one move.
struct Plan<'a> {
    id: LaneId,
    lane: &'a mut Lane,
    reads: &'a mut Vec<Read>,
    counts: bool,
}

impl Step {
    fn new(number: i64, reads: Vec<Read>) -> Self {
        let results = Results { outputs: Vec::new(), lack: Some(Lack::Unasked) };
        Self { number, reads, entry: None, wants_results: false, results }
    }
}

impl Plan<'_> {
    fn push(&mut self, offsets: Range<Offset>, extent: Extent, role: Role) {
        let found = Records { seen: Vec::new(), lack: Some((offsets.clone(), Lack::Unasked)) };
        self.reads.push(Read { source: Arc::clone(&self.lane.source), offsets, extent, found, lane: self.id, role });
    }

    /// The offsets get the reason whatever they hold.
    fn label(&mut self, offsets: Range<Offset>, reason: Reason, counts: bool) {
        self.push(offsets, Extent::Nothing, Role::Passed { reason, counts });
    }

    fn pass(&mut self, mut offsets: Range<Offset>, reason: Reason) {
        // Only a plain commit can change the verdict of what the group has passed before.
        if reason != Reason::PlainCommit {
            offsets.start = offsets.start.max(self.lane.moved_back_from);
        }
        if !offsets.is_empty() {
            let extent = if self.counts { Extent::FirstRecord } else { Extent::Nothing };
            self.push(offsets, extent, Role::Passed { reason, counts: self.counts });
        }
    }

    fn back(&mut self, mover: Arc<Mover>) {
        self.lane.moved_back_from = self.lane.moved_back_from.max(self.lane.last.unwrap_or(0));
        self.push(0..0, Extent::Nothing, Role::Back(mover));
    }

    /// Explains how the offset has come from its last value on record to this one.
    fn arrive(&mut self, offset: Offset, (first, counts): &(Reason, bool)) {
        match self.lane.last {
            None => {
                // A reset before the group's first commit has no record, and may have passed aborted work.
                let aborted = self.lane.aborted_from.filter(|_| *first == Reason::BeforeStart);
                let start = aborted.map_or(offset, |from| from.min(offset));
                self.label(0..start, first.clone(), *counts);
                self.pass(start..offset, Reason::StartAfterAbort);
            }
            Some(last) if last > offset => self.back(Arc::new(Mover::Unrecorded)),
            Some(last) if self.lane.is_plain => self.pass(last..offset, Reason::PlainCommit),
            Some(last) => self.pass(last..offset, Reason::Unrecorded),
        }
        self.lane.last = Some(offset);
    }
}

impl Audit {
    pub fn steps(&mut self, number: i64, record: HistoryRecord) -> Vec<Step> {
        match record {
            HistoryRecord::Entry(entry) => {
                let claimed = self.members.claim(&self.scope.group, number, entry);
                claimed.into_iter().map(|(number, entry, claim)| self.transaction(number, entry, claim)).collect()
            }
            HistoryRecord::Moved(moved) if moved.group == self.scope.group => vec![self.moved(number, &moved)],
            HistoryRecord::Gap(gap) => {
                // What the group did in a gap before its first record lies before that record's offsets.
                if !self.lanes.is_empty() && self.counts(number) && self.gaps.len() < MAX_GAPS {
                    self.gaps.push((number, gap));
                }
                self.scope.is_whole = false;
                self.last_unread = Some(number);
                Vec::new()
            }
            HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) => Vec::new(),
        }
    }

    /// Returns the reason of the offsets before a partition's first record, and whether it counts.
    fn before_first(&self, is_start: bool) -> (Reason, bool) {
        let reason = if is_start || self.scope.is_whole { Reason::BeforeStart } else { Reason::Older };
        (reason, self.scope.since.is_none())
    }

    fn transaction(&mut self, number: i64, entry: Box<HistoryEntry>, claim: Claim) -> Step {
        let is_read = number >= self.scope.reads_from;
        let counts = self.counts(number);
        let before_first = self.before_first(false);
        let mut reads = Vec::new();
        for OffsetMove { group, topic, partition, from, to } in entry.moves() {
            let Some(to) = to.filter(|_| group == self.scope.group) else { continue };
            let (id, lane) = self.lane(topic, &entry.topic_ids, partition);
            let mut plan = Plan { id, lane, reads: &mut reads, counts };
            let extent = if is_read { Extent::All } else { Extent::Nothing };
            if let Some(from) = from {
                plan.arrive(from, &before_first);
            }
            match (from, plan.lane.last) {
                (Some(from), _) if from > to => {
                    plan.back(Arc::new(Mover::Transaction(number)));
                    if !entry.wrote.is_empty() {
                        plan.label((to - 1).max(0)..to, Reason::MaybeAgain, counts);
                    }
                }
                (Some(from), _) => {
                    let spans = entry.expired.get(group).and_then(|topics| topics.get(topic));
                    let span = spans.and_then(|spans| spans.iter().find(|span| span.partition == partition));
                    let kept = span.and_then(|span| span.end).map_or(from, |end| end.clamp(from, to));
                    plan.push(kept..to, extent, Role::Commit { start: Start::Known, expired: from..kept });
                }
                (None, earlier) => {
                    if earlier.is_some() {
                        // Its mover is applied already, unless the offset went without a record.
                        plan.back(Arc::clone(&plan.lane.moved_back_by));
                    }
                    plan.push(0..to, extent, Role::Commit { start: Start::Unknown { earlier }, expired: 0..0 });
                }
            }
            plan.lane.last = Some(to);
            plan.lane.is_plain = false;
        }
        let is_needed = entry.outcome == RecordedOutcome::Committed || claim == Claim::Own;
        Step { entry: Some(entry), wants_results: is_read && is_needed, ..Step::new(number, reads) }
    }

    fn moved(&mut self, number: i64, moved: &OffsetMoveRecord) -> Step {
        let counts = self.counts(number);
        let before_first = self.before_first(moved.moved == OffsetMoveCause::Start);
        let mover = Arc::new(Mover::of(moved));
        let mut reads = Vec::new();
        for OffsetMove { topic, partition, from, to, .. } in moved.moves() {
            let topic_id = moved.topic_ids.get(topic);
            let is_known = |lane: &Lane| Some(&lane.source.topic_id) == topic_id && lane.committed_end > 0;
            let has_read_topic = from.is_none() && self.lanes.values().any(is_known);
            let (id, lane) = self.lane(topic, &moved.topic_ids, partition);
            let mut plan = Plan { id, lane, reads: &mut reads, counts };
            if let Some(offset) = if moved.moved == OffsetMoveCause::Start { to } else { from } {
                plan.arrive(offset, &before_first);
            }
            let is_plain = moved.moved == OffsetMoveCause::Commit;
            match (plan.lane.last, to) {
                (_, None) => plan.back(Arc::clone(&mover)),
                (Some(last), Some(to)) if to < last => plan.back(Arc::clone(&mover)),
                (last, Some(to)) if is_plain => plan.pass(last.unwrap_or(0)..to, Reason::PlainCommit),
                (Some(last), Some(to)) => plan.pass(last..to, Reason::Reset(Arc::clone(&mover))),
                (None, Some(to)) if has_read_topic => plan.pass(0..to, Reason::UnknownStart),
                (None, Some(to)) => plan.label(0..to, Reason::BeforeStart, counts),
            }
            plan.lane.last = to.or(plan.lane.last);
            plan.lane.is_plain = is_plain;
        }
        self.has_plain_commits |= moved.moved == OffsetMoveCause::Commit;
        Step::new(number, reads)
    }

    /// Returns the name of each topic that the group has read on record, by its id.
    pub fn topics(&self) -> SortedMap<String, String> {
        self.lanes.values().map(|lane| (lane.source.topic_id.clone(), lane.source.topic.clone())).collect()
    }

    /// Takes each partition of the group's input. Its committed offset must be from before the history's end was looked up.
    /// Unless the history was read to its end, only plain commits are compared with it.
    pub fn last_steps(&mut self, all: &[Bounds], is_at_end: bool) -> Step {
        let is_on_record = self.lanes.values().any(|lane| lane.last.is_some());
        let before_first = if is_on_record && !self.scope.is_whole && !self.has_plain_commits {
            self.before_first(false)
        } else {
            (if self.has_plain_commits { Reason::PlainCommit } else { Reason::Unrecorded }, true)
        };
        self.has_waiting = !is_at_end;
        self.lanes.values_mut().for_each(|lane| lane.is_lost = is_at_end);
        let mut reads = Vec::new();
        for Bounds { source, log, committed } in all {
            let ids = SortedMap::from([(source.topic.clone(), source.topic_id.clone())]);
            let (id, lane) = self.lane(&source.topic, &ids, source.partition);
            lane.is_lost = false;
            let mut plan = Plan { id, lane, reads: &mut reads, counts: true };
            let is_compared = is_at_end || plan.lane.is_plain || !is_on_record;
            if let Some(committed) = committed.filter(|offset| is_compared && Some(*offset) > plan.lane.last) {
                plan.arrive(committed, &before_first);
            }
            if !is_at_end {
                continue;
            }
            let next = plan.lane.last.unwrap_or(log.start);
            plan.pass(next..log.start, Reason::Expired);
            if plan.lane.last.is_none() {
                plan.pass(next..plan.lane.aborted_end, Reason::NoOffset);
            }
            if next.max(log.start) < plan.lane.moved_back_from {
                // What was lost there is going to be read.
                plan.label(next.max(log.start)..plan.lane.moved_back_from, Reason::Waiting, true);
            }
            plan.pass(next.max(log.start)..log.end, Reason::Waiting);
        }
        Step::new(i64::MAX, reads)
    }
}
