//! Finds out where the logs had ended before a restore, and writes that into the notes from which the next leader makes the
//! gaps in the offsets.

use std::path::Path;
use std::sync::Arc;

use oncelog_engine::log::loss::{EndCertainty, RestoreLossNote};
use oncelog_store::disk::Disk;
use oncelog_store::log::last_write;
use oncelog_store::names::LOSS_NOTES;
use oncelog_store::{StoreError, restored};

use super::choice::unless_damaged;
use super::latest::Latest;
use super::states::{SavedState, StateSource, States};
use super::{EmergencySnapshotUse, RestoreRequest, refused};
use crate::CommandProgress;
use crate::cache::view::CachedLogView;
use crate::services::backend::HaltReason;
use crate::state::notes::TakeoverDoubt;
use crate::state::replicated_state::ReplicatedState;

/// After a week without a restore, a fail-over that was in doubt counts as one without a loss.
const DOUBT_MS: i64 = 7 * 86_400_000;

pub(super) struct Notes {
    pub(super) of_chosen: RestoreLossNote,
    /// For the root with which `--at` can undo the restore.
    pub(super) of_latest: RestoreLossNote,
}

/// The loss is unknown if its note cannot be read, or if an earlier release has set the mark without one.
pub(super) fn notes_in(replicated_state: &Arc<ReplicatedState>) -> Vec<RestoreLossNote> {
    let is_marked = replicated_state.is_marked_restored();
    match restored::notes(&CachedLogView::for_reading(replicated_state, LOSS_NOTES)) {
        Ok(notes) if !(is_marked && notes.is_empty()) => notes,
        Ok(_) | Err(_) => vec![RestoreLossNote::unknown(0)],
    }
}

pub(super) fn notes(
    states: &mut States<'_>,
    latest: &Latest,
    chosen: &SavedState,
    request: RestoreRequest,
) -> Result<Notes, StoreError> {
    let is_unknown = |name: &&String| chosen.topics.iter().all(|topic| topic.name.as_str() != *name);
    if let Some(name) = request.changelogs.iter().find(is_unknown) {
        return refused(format!("--changelog names {name}, but the restored state has no such topic"));
    }
    let now_ms = states.setup.timing.now().wall_ms;
    // A leader that only warns of a doubt leaves no gaps, and advises a restore if commits may be lost.
    let is_open = |doubt: &TakeoverDoubt| !doubt.fences && now_ms.saturating_sub(doubt.since_wall_ms) < DOUBT_MS;
    let doubt_ms = latest.state.doubt.filter(is_open).map(|doubt| doubt.since_wall_ms);
    let since = |state: &SavedState| {
        let since_wall_ms = Some(state.wall_ms.min(doubt_ms.unwrap_or(i64::MAX)));
        RestoreLossNote { since_wall_ms, ..RestoreLossNote::unknown(now_ms) }
    };
    let mut of_latest = since(&latest.state);
    let mut of_chosen = RestoreLossNote {
        size: request.gap_size,
        changelogs: request.changelogs.iter().cloned().collect(),
        ..since(chosen)
    };
    let is_all_read = add_visible_ends(&mut of_chosen, states, &latest.state, chosen)?;
    if doubt_ms.is_none() && is_whole(states, latest)? {
        of_latest.make_certain(&[], &[]);
        if is_all_read {
            of_chosen.make_certain(&chosen.topics, &latest.state.topics);
        }
    }
    Ok(Notes { of_chosen, of_latest })
}

/// Whether the latest state has all that readers were given. The answer must not change when a restore is repeated, so it
/// does not depend on whether the last leader has resigned, which an interrupted restore hides.
fn is_whole(states: &mut States<'_>, latest: &Latest) -> Result<bool, StoreError> {
    let Latest { state, provenance, unused_root, .. } = latest;
    let has_lost = provenance.led_until_wall_ms.is_some() || !provenance.given_up.is_empty();
    if has_lost
        || provenance.rescue != EmergencySnapshotUse::None
        || !state.notes.iter().all(RestoreLossNote::has_lost_nothing)
    {
        return Ok(false);
    }
    if let Some(root) = unused_root {
        let root = unless_damaged(states.examine(StateSource::checkpoint(root.own)))?;
        if root.is_none_or(|root| root.notes.iter().any(|note| note.certainty() == EndCertainty::Estimated)) {
            return Ok(false);
        }
    }
    let survey = &mut states.survey;
    // A leader of an earlier release notes no timeline, so nothing shows whether this is still its database.
    let noted = state.timeline.filter(|_| !survey.sign.is_some_and(|sign| sign.is_of_earlier_release()));
    let Some(database) = survey.database.as_mut().filter(|_| provenance.has_journal) else { return Ok(false) };
    Ok(!matches!(database.halted, Some(HaltReason::Loss(_))) && Some(database.timeline()?) == noted)
}

/// Reads the end of each log whose last segment differs in the latest state. Returns whether all could be read.
fn add_visible_ends(
    note: &mut RestoreLossNote,
    states: &mut States<'_>,
    latest: &SavedState,
    chosen: &SavedState,
) -> Result<bool, StoreError> {
    let mut differing = Vec::new();
    for (dir, segments) in latest.segments.iter() {
        if segments.iter().next_back() != chosen.segments.get(dir).and_then(|segments| segments.iter().next_back()) {
            differing.push(dir);
        }
    }
    if differing.is_empty() {
        return Ok(true);
    }
    (states.progress)(CommandProgress::Stage("finding where the logs have ended"));
    let replicated_state = states.load_for_repair(&latest.source)?;
    let mut is_all_read = true;
    for dir in differing {
        let view: Arc<dyn Disk> = Arc::new(CachedLogView::for_reading(&replicated_state, dir));
        match last_write(&view, Path::new(dir)) {
            Ok(last) => note.raise_end(dir.clone(), last.end),
            Err(StoreError::Damaged(_)) => is_all_read = false,
            // A bucket that lags has no witness to tell a missing object from a wrong mount.
            Err(StoreError::Busy(_)) if latest.missing_objects > 0 => is_all_read = false,
            Err(error) => return Err(error),
        }
    }
    Ok(is_all_read)
}
