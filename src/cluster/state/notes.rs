//! What a cluster remembers about its leaders, its database and its purges. Each *note* is an empty directory, whose name has the facts.
//!
//! Earlier releases keep and ignore such directories, so notes need no format of their own. No export has them.

use oncelog_store::StoreError;
use oncelog_store::names::RESTORED;

use crate::checkpoints::manifest::Manifest;
use crate::journal::format::Entry;
use crate::journal::writer::LeaderWriter;
use crate::services::backend::{DatabaseTimeline, FramePosition};
use crate::state::directory::Directory;
use crate::state::replicated_state::LockedState;

const TERM: &str = "term.";
const TIMELINE: &str = "timeline.";
const DOUBT: &str = "doubt.";
const LOSS: &str = "loss.";
const PURGE: &str = "purge.";
/// It exists while the leader sees no synchronous standby.
pub(crate) const NO_STANDBY: &str = "standby.none";
/// A rescue of an earlier leader than these is kept, unless the journal or a checkpoint still shows its frame.
const MAX_TERMS: usize = 8;
/// No broker can tell when the applications have sent their commits again, so a possible loss is reported for this long.
const REPORT_MS: i64 = 86_400_000;

/// The name has no hyphen, so that it is never a partition's.
fn name_of(kind: &str, numbers: [i64; 2]) -> String {
    format!("{kind}{}.{}", numbers[0].cast_unsigned(), numbers[1].cast_unsigned())
}

fn numbers_of(kind: &str, name: &str) -> Option<[i64; 2]> {
    let (first, second) = name.strip_prefix(kind)?.split_once('.')?;
    Some([first.parse::<u64>().ok()?.cast_signed(), second.parse::<u64>().ok()?.cast_signed()])
}

/// The last frame of a former leader in this journal. All its earlier frames were in the journal too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    last: i64,
    writer: i64,
}

impl Term {
    pub(crate) fn ending_with(at: FramePosition) -> Self {
        Self { last: at.number, writer: at.writer }
    }

    pub(crate) fn named(dir: &str) -> Option<Self> {
        numbers_of(TERM, dir).map(|[last, writer]| Self { last, writer })
    }

    fn name(self) -> String {
        name_of(TERM, [self.last, self.writer])
    }

    pub(crate) fn includes(self, at: FramePosition) -> bool {
        at.writer == self.writer && at.number <= self.last
    }
}

fn timeline_named(dir: &str) -> Option<DatabaseTimeline> {
    numbers_of(TIMELINE, dir).map(|[system, number]| DatabaseTimeline { system, number })
}

/// The timeline that this entry notes, if it notes one.
pub(crate) fn timeline_noted_by(entry: &Entry) -> Option<DatabaseTimeline> {
    if let Entry::CreateDir(dir) | Entry::Rename { to: dir, .. } = entry { timeline_named(dir) } else { None }
}

/// A take-over on another timeline, from a leader that has neither resigned nor shown a sign of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TakeoverDoubt {
    /// Commits from this time on may be lost. It is that of the last sign, or else of the last checkpoint.
    pub since_wall_ms: i64,
    /// Whether the new leader fences all clients, as after a restore.
    pub fences: bool,
}

impl TakeoverDoubt {
    fn name(self) -> String {
        name_of(DOUBT, [self.since_wall_ms, self.fences.into()])
    }

    /// If the directory is the note of a doubt, returns its name once a restore has fenced the clients.
    pub(crate) fn as_fenced(dir: &str) -> Option<String> {
        numbers_of(DOUBT, dir).map(|[since_wall_ms, _]| Self { since_wall_ms, fences: true }.name())
    }
}

/// The time in which acknowledged commits may be lost, after one or more take-overs in [doubt](TakeoverDoubt).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PossibleLoss {
    pub since_wall_ms: i64,
    /// The time of the last of those take-overs. The report counts from here, so that a long outage cannot use it up.
    pub found_wall_ms: i64,
}

impl PossibleLoss {
    fn name(self) -> String {
        name_of(LOSS, [self.since_wall_ms, self.found_wall_ms])
    }

    pub(crate) fn named(dir: &str) -> Option<Self> {
        numbers_of(LOSS, dir).map(|[since_wall_ms, found_wall_ms]| Self { since_wall_ms, found_wall_ms })
    }

    pub fn reported_until_wall_ms(self) -> i64 {
        self.found_wall_ms.saturating_add(REPORT_MS)
    }

    pub fn is_reported_at(self, wall_ms: i64) -> bool {
        wall_ms < self.reported_until_wall_ms()
    }
}

/// The last complete [purge](crate::checkpoints::purge), or else the first one that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PurgeNote {
    pub began_wall_ms: i64,
    /// If so, the state names no object with bytes that were deleted before that time.
    pub is_complete: bool,
}

impl PurgeNote {
    fn name(self) -> String {
        name_of(PURGE, [self.began_wall_ms, self.is_complete.into()])
    }

    pub(crate) fn named(dir: &str) -> Option<Self> {
        numbers_of(PURGE, dir).map(|[began_wall_ms, complete]| Self { began_wall_ms, is_complete: complete != 0 })
    }

    pub(crate) fn of(manifest: &Manifest) -> Option<Self> {
        manifest.dirs.iter().find_map(|dir| Self::named(dir))
    }
}

impl Directory {
    fn notes(&self, kind: &'static str) -> impl Iterator<Item = &str> {
        let names = self.dirs().range(kind.to_owned()..).map(|(name, _)| name.as_str());
        names.take_while(move |name| name.starts_with(kind))
    }

    /// Oldest first.
    pub(crate) fn terms(&self) -> Vec<Term> {
        let mut terms: Vec<Term> = self.notes(TERM).filter_map(Term::named).collect();
        terms.sort_unstable();
        terms
    }

    /// The timeline on which the journal is known to be whole.
    pub(crate) fn timeline(&self) -> Option<DatabaseTimeline> {
        self.notes(TIMELINE).find_map(timeline_named)
    }

    pub(crate) fn possible_loss(&self) -> Option<PossibleLoss> {
        self.notes(LOSS).find_map(PossibleLoss::named)
    }

    /// The last one.
    pub(crate) fn doubt(&self) -> Option<TakeoverDoubt> {
        let [since_wall_ms, fences] = self.notes(DOUBT).find_map(|dir| numbers_of(DOUBT, dir))?;
        Some(TakeoverDoubt { since_wall_ms, fences: fences != 0 })
    }
}

/// One entry replaces a note, so that every prefix of the journal has exactly one of its kind.
fn replace(state: &mut LockedState, old: Option<String>, new: String) -> Result<(), StoreError> {
    match old {
        Some(old) if old == new => Ok(()),
        Some(from) => state.send(Entry::Rename { from, to: new }).map_err(unsent),
        None => state.send(Entry::CreateDir(new)).map_err(unsent),
    }
}

fn unsent(error: std::io::Error) -> StoreError {
    StoreError::from_write("a note of the cluster", &error)
}

impl LeaderWriter {
    /// Notes the frame that this leader's claim follows. The last leader may upload a rescue after that frame is trimmed.
    pub fn note_predecessor(&self, last: FramePosition) -> Result<(), StoreError> {
        let mut state = self.replicated_state.state.lock();
        for old in state.directory.terms().iter().rev().skip(MAX_TERMS - 1) {
            state.send(Entry::RemoveDir(old.name())).map_err(unsent)?;
        }
        state.send(Entry::CreateDir(Term::ending_with(last).name())).map_err(unsent)
    }

    /// The note is confirmed only after all earlier frames, so a timeline that has it has lost none of them.
    pub fn note_timeline(&self, timeline: DatabaseTimeline) -> Result<(), StoreError> {
        let name = |timeline: DatabaseTimeline| name_of(TIMELINE, [timeline.system, timeline.number]);
        let mut state = self.replicated_state.state.lock();
        let old = state.directory.timeline().map(name);
        if old.as_ref().is_some_and(|old| *old != name(timeline)) {
            tracing::info!(timeline = timeline.number, "the cluster goes on with the database's new timeline");
        }
        replace(&mut state, old, name(timeline))
    }

    /// A promoted replica cannot tell whether it was synchronous, so the next leader learns that from this note.
    pub fn note_standby(&self, is_synchronous: bool) -> Result<(), StoreError> {
        let mut state = self.replicated_state.state.lock();
        match (is_synchronous, state.directory.dirs().contains_key(NO_STANDBY)) {
            (false, false) => state.send(Entry::CreateDir(NO_STANDBY.to_owned())).map_err(unsent),
            (true, true) => state.send(Entry::RemoveDir(NO_STANDBY.to_owned())).map_err(unsent),
            (false, true) | (true, false) => Ok(()),
        }
    }

    pub fn last_purge_note(&self) -> Option<PurgeNote> {
        self.replicated_state.state.lock().directory.notes(PURGE).find_map(PurgeNote::named)
    }

    pub(crate) fn note_purge(&self, note: PurgeNote) -> Result<(), StoreError> {
        let old = self.last_purge_note().map(PurgeNote::name);
        replace(&mut self.replicated_state.state.lock(), old, note.name())
    }

    /// Call this before recovery, which fences, and before the new timeline is noted. If this leader ends in between, the
    /// next one then finds the mark, or is in doubt itself.
    pub fn note_doubt(&self, mut doubt: TakeoverDoubt) -> Result<(), StoreError> {
        let mut state = self.replicated_state.state.lock();
        let old = state.directory.doubt();
        let is_marked = state.directory.dirs().contains_key(RESTORED);
        // The last leader has served nobody if it has not removed the mark, so the earlier loss still counts.
        if let Some(unfinished) = old.filter(|old| old.fences && is_marked) {
            doubt = TakeoverDoubt { since_wall_ms: doubt.since_wall_ms.min(unfinished.since_wall_ms), fences: true };
        }
        let mut loss =
            PossibleLoss { since_wall_ms: doubt.since_wall_ms, found_wall_ms: self.replicated_state.now().wall_ms };
        let earlier = state.directory.possible_loss();
        // A second doubt must not hide one that nobody may have seen yet.
        if let Some(earlier) = earlier
            && earlier.is_reported_at(loss.found_wall_ms)
        {
            loss.since_wall_ms = loss.since_wall_ms.min(earlier.since_wall_ms);
        }
        replace(&mut state, earlier.map(PossibleLoss::name), loss.name())?;
        replace(&mut state, old.map(TakeoverDoubt::name), doubt.name())?;
        if doubt.fences && !is_marked {
            state.send(Entry::CreateDir(RESTORED.to_owned())).map_err(unsent)?;
        }
        Ok(())
    }
}
