//! Gives each range of a group's input a verdict. It is pure: records go in, and verdicts come out.
//!
//! 1. [`Audit::steps`] takes the next record of the history, and returns steps that name the records that they need.
//! 2. The caller reads those into each step, and gives it to [`Audit::apply`].
//! 3. After the history, [`Audit::last_steps`] compares the result with the group's present offsets.
//! 4. If [`Audit::needs_recall`], the history is passed to [`Audit::recall`] once more. Then [`Audit::report`] ends the audit.
//!
//! A commit waits in a window of limited size before `settle.rs` judges it, because later transactions can repeat aborted work,
//! and show what the program does.

mod aborts;
mod deleted;
mod ledger;
mod members;
mod pairing;
mod reasons;
mod report;
mod settle;
mod steps;

use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use oncelog_engine::history::{GapReason, HistoryEntry, RecordedOutcome};
use oncelog_engine::{Offset, SortedMap};

use crate::marks::{Lack, Mark, Matching, Output, Results};
use aborts::{Abort, Aborts};
use deleted::Gone;
use ledger::Ledger;
use members::Members;
use pairing::{Answer, Habits, Input};
pub(crate) use reasons::Mover;
use reasons::Reason;
pub use reasons::Verdict;
pub use report::{Report, Row};
use steps::Role;
pub use steps::{Bounds, Extent, Read, Step};

/// A commit itself takes the memory of about this many records.
const COMMIT_WEIGHT: usize = 8;

#[derive(Debug, Clone)]
pub struct Scope {
    pub group: String,
    pub declared: Option<Matching>,
    /// Whether the history has lost no entry to retention.
    pub is_whole: bool,
    /// The first number of the audited time, if that is limited. Earlier entries say where the group stood.
    pub since: Option<i64>,
    /// Records are read from this number on.
    pub reads_from: i64,
    /// About this many records are kept to be compared, and a tenth as many ranges.
    pub window: usize,
}

/// A partition of the topic with this id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub topic: String,
    pub topic_id: String,
    pub partition: i32,
}

type LaneId = (Mark, i32);

/// One partition of the group's input.
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
struct Lane {
    source: Arc<Source>,
    /// The group's last offset on record, even if that was deleted since.
    last: Option<Offset>,
    /// Whether a plain commit has set it, so that further ones may have followed without a record.
    is_plain: bool,
    /// The highest offsets that a commit and an abort have sent.
    committed_end: Offset,
    aborted_end: Offset,
    /// Where its first abort began, or 0 if that is not known.
    aborted_from: Option<Offset>,
    /// Aborts from this number on make its next commit suspect.
    suspect_from: i64,
    moved_back_by: Arc<Mover>,
    /// The highest offset from which it was moved back.
    moved_back_from: Offset,
    ledger: Ledger,
    gone: Vec<Gone>,
    /// Whether its topic was not found at the end of the audit.
    is_lost: bool,
}

/// The input of a commit in one partition.
struct Piece {
    lane: LaneId,
    offsets: Range<Offset>,
    start: Start,
    /// Its part of the commit's inputs.
    inputs: Range<usize>,
    lack: Option<(Range<Offset>, Lack)>,
    /// It was deleted before the decision, and lies before `offsets`.
    expired: Range<Offset>,
    suspect_from: i64,
    last_abort: Option<i64>,
    counts: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Known,
    /// The group had no offset. It may have had one earlier.
    Unknown {
        earlier: Option<Offset>,
    },
}

impl Piece {
    /// Returns the numbers of the aborts after which its input may have been left out.
    fn suspects(&self) -> Option<RangeInclusive<i64>> {
        Some(self.suspect_from..=self.last_abort?).filter(|numbers| !numbers.is_empty())
    }
}

struct Commit {
    number: i64,
    id: Mark,
    ended_unix_ms: i64,
    pieces: Vec<Piece>,
    inputs: Vec<Input>,
    outputs: Vec<Output>,
    lack: Option<Lack>,
    /// The results in the topic that has most, less the inputs that were read.
    surplus: i64,
}

impl Commit {
    fn weight(&self) -> usize {
        COMMIT_WEIGHT + 4 * self.pieces.len() + self.inputs.len() + self.outputs.len()
    }
}

/// By how many the results with a declared mark exceed its inputs, in the commits that are not settled.
struct Balance {
    surplus: i64,
    topic: Option<Mark>,
    number: i64,
}

#[derive(Default)]
struct Totals {
    commits: u64,
    inputs: u64,
    inputs_without_result: u64,
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Audit {
    scope: Scope,
    members: Members,
    lanes: SortedMap<LaneId, Lane>,
    habits: Habits,
    aborts: Aborts,
    unsettled: VecDeque<Commit>,
    unsettled_weight: usize,
    balances: SortedMap<Mark, Balance>,
    /// The last commit with results that were not read.
    last_unread: Option<i64>,
    /// All inputs so far, also before the audited time.
    inputs: u64,
    totals: Totals,
    gaps: Vec<(i64, GapReason)>,
    /// Whether the group has input that it has not reached.
    has_waiting: bool,
    /// Whether a plain commit is on record. Those that follow it have none, in whichever partition.
    has_plain_commits: bool,
}

impl Audit {
    pub fn new(scope: Scope) -> Self {
        Self {
            scope,
            members: Members::default(),
            lanes: SortedMap::new(),
            habits: Habits::default(),
            aborts: Aborts::default(),
            unsettled: VecDeque::new(),
            unsettled_weight: 0,
            balances: SortedMap::new(),
            last_unread: None,
            inputs: 0,
            totals: Totals::default(),
            gaps: Vec::new(),
            has_waiting: true,
            has_plain_commits: false,
        }
    }

    fn counts(&self, number: i64) -> bool {
        self.scope.since.is_none_or(|since| since <= number)
    }

    /// Takes the steps in the order in which they were returned.
    pub fn apply(&mut self, Step { number, reads, entry, results, .. }: Step) {
        let mut inputs = Vec::new();
        let mut pieces = Vec::new();
        for read in reads {
            match &read.role {
                Role::Commit { start, expired } => {
                    let (start, expired) = (*start, expired.clone());
                    pieces.extend(self.piece(number, read, start, expired, &mut inputs));
                }
                Role::Back(mover) => {
                    self.settle_all();
                    if let Some(lane) = self.lanes.get_mut(&read.lane) {
                        lane.moved_back_by = Arc::clone(mover);
                    }
                }
                Role::Passed { reason, counts } => self.pass(&read, reason, *counts),
            }
        }
        match entry {
            Some(entry) if entry.outcome == RecordedOutcome::Aborted => self.abort(number, &entry, results),
            Some(entry) => self.commit(number, &entry, pieces, inputs, results),
            None => {}
        }
    }

    fn piece(
        &mut self,
        number: i64,
        Read { lane: id, offsets, found, .. }: Read,
        start: Start,
        expired: Range<Offset>,
        inputs: &mut Vec<Input>,
    ) -> Option<Piece> {
        let counts = self.counts(number);
        let lane = self.lanes.get_mut(&id)?;
        let suspect_from = lane.suspect_from;
        lane.committed_end = lane.committed_end.max(offsets.end);
        // A commit of markers alone does not show whether the consumer went back.
        if offsets.end >= lane.aborted_end && (found.lack.is_some() || !found.seen.is_empty()) {
            lane.suspect_from = number;
        }
        let first = inputs.len();
        inputs.extend(found.seen.into_iter().map(Input::of));
        let inputs = first..inputs.len();
        let last_abort = self.aborts.last;
        Some(Piece { lane: id, offsets, start, inputs, lack: found.lack, expired, suspect_from, last_abort, counts })
    }

    fn commit(
        &mut self,
        number: i64,
        entry: &HistoryEntry,
        pieces: Vec<Piece>,
        mut inputs: Vec<Input>,
        results: Results,
    ) {
        let Results { outputs, lack } = results;
        let is_whole = |piece: &Piece| piece.lack.is_none() && piece.expired.is_empty();
        let has_all_inputs = pieces.iter().all(is_whole);
        let pairing = self.habits.pair(&mut inputs, &outputs, has_all_inputs && !pieces.is_empty());
        let is_trusted = |piece: &&Piece| lack.is_none() && piece.start == Start::Known && piece.suspects().is_none();
        let mut trusted =
            pieces.iter().filter(is_trusted).filter_map(|piece| inputs.get(piece.inputs.clone())).flatten();
        self.habits.omits |= trusted.any(|input| input.answer == Answer::None);
        if self.scope.declared.is_some() {
            for imbalance in pairing.imbalances.iter().filter(|it| has_all_inputs || it.surplus < 0) {
                let fresh = Balance { surplus: 0, topic: imbalance.topic, number };
                let balance = self.balances.entry(imbalance.mark).or_insert(fresh);
                balance.surplus += imbalance.surplus;
                balance.topic = imbalance.topic.or(balance.topic);
                balance.number = number;
            }
        }
        self.aborts.note_commit(number, &outputs);
        self.last_unread = lack.map(|_| number).or(self.last_unread);
        self.inputs += inputs.len() as u64;
        self.totals.commits += u64::from(self.counts(number));
        let id = Mark::of(&entry.id);
        let ended_unix_ms = entry.ended_unix_ms;
        let commit = Commit { number, id, ended_unix_ms, pieces, inputs, outputs, lack, surplus: pairing.surplus };
        while self.unsettled_weight > self.scope.window && self.settle_oldest() {}
        self.unsettled_weight += commit.weight();
        self.unsettled.push_back(commit);
        if self.balances.len() > 4 * self.scope.window.max(self.unsettled_weight) {
            let oldest = self.unsettled.front().map_or(number, |commit| commit.number);
            self.balances.retain(|_, balance| balance.number >= oldest);
        }
    }

    /// An abort also casts suspicion on what other producers have committed while it was open.
    fn abort(&mut self, number: i64, entry: &HistoryEntry, Results { outputs, lack }: Results) {
        let mut ends = Vec::new();
        for (topic, spans) in entry.read.get(&self.scope.group).cloned().unwrap_or_default() {
            for span in spans {
                let (id, lane) = self.lane(&topic, &entry.topic_ids, span.partition);
                lane.aborted_end = lane.aborted_end.max(span.end.unwrap_or(0));
                lane.aborted_from = lane.aborted_from.or(Some(span.first.unwrap_or(0)));
                ends.extend(span.end.map(|end| (id, end)));
            }
        }
        let id = Mark::of(&entry.id);
        let counts = self.counts(number);
        let is_earlier =
            |commit: &Commit| commit.number < number && (commit.id == id || commit.ended_unix_ms < entry.began_unix_ms);
        let earlier = self.unsettled.iter().rposition(is_earlier).map_or(0, |last| last + 1);
        let since = self.unsettled.get(earlier).map_or(number, |commit| commit.number.min(number));
        let abort = Abort { since, outputs, has_all_outputs: lack.is_none(), ends, inputs_before: self.inputs };
        self.aborts.add(number, abort, self.scope.window / 4);
        for commit in self.unsettled.range_mut(earlier..) {
            self.aborts.note_commit(commit.number, &commit.outputs);
            for piece in commit.pieces.iter_mut().filter(|piece| piece.suspect_from <= number) {
                piece.last_abort = piece.last_abort.max(Some(number));
                piece.counts |= counts;
            }
        }
    }

    /// Takes offsets that no commit has covered. If they hold only markers and aborted records, they are no finding.
    fn pass(&mut self, Read { lane, offsets, found, .. }: &Read, reason: &Reason, counts: bool) {
        let most = self.most_ranges();
        let is_blank = found.seen.is_empty() && found.lack.is_none();
        self.has_waiting |= *reason == Reason::Waiting && !is_blank;
        let Some(lane) = self.lanes.get_mut(lane) else { return };
        // A reset may go back to the first record, and must then leave no finding before it.
        let first = found.seen.first().filter(|seen| found.lack.as_ref().is_none_or(|(it, _)| it.start >= seen.offset));
        if let Some(first) = first.filter(|_| reason.is_unprocessed()) {
            lane.ledger.fill(offsets.start..first.offset, counts, &Reason::Once);
        }
        match &found.lack {
            _ if is_blank && matches!(reason, Reason::Waiting | Reason::NoOffset) => {}
            _ if is_blank => lane.ledger.fill(offsets.clone(), counts, &Reason::Once),
            Some((_, Lack::Deleted)) if found.seen.is_empty() && counts => lane.defer(offsets.clone(), reason),
            Some(_) | None => lane.ledger.paint(offsets.clone(), counts, None, &|old| match old {
                None => Some(reason.clone()),
                Some(old) if matches!(reason, Reason::PlainCommit | Reason::MaybeAgain) => {
                    (old.verdict() == Verdict::Once).then_some(Reason::MaybeAgain)
                }
                Some(old) => (*reason == Reason::Waiting && old.is_unprocessed()).then_some(Reason::Waiting),
            }),
        }
        lane.ledger.shorten(most);
    }

    fn most_ranges(&self) -> usize {
        (self.scope.window / 10 / self.lanes.len().max(1)).max(32)
    }

    fn lane(&mut self, topic: &str, ids: &SortedMap<String, String>, partition: i32) -> (LaneId, &mut Lane) {
        let topic_id = ids.get(topic).map_or("", String::as_str);
        let id = (Mark::of(topic_id), partition);
        let fresh = || Lane {
            source: Arc::new(Source { topic: topic.to_owned(), topic_id: topic_id.to_owned(), partition }),
            last: None,
            is_plain: false,
            committed_end: 0,
            aborted_end: 0,
            aborted_from: None,
            suspect_from: 0,
            moved_back_by: Arc::new(Mover::Unrecorded),
            moved_back_from: 0,
            ledger: Ledger::default(),
            gone: Vec::new(),
            is_lost: false,
        };
        (id, self.lanes.entry(id).or_insert_with(fresh))
    }
}
