//! Decides what a restore would start from, what that loses, and whether it fences. Nothing here writes to the database or
//! the bucket.

use oncelog_engine::log::loss::EndCertainty;
use oncelog_store::StoreError;

use super::access::AccessChanges;
use super::choice::{TOO_EARLY, unless_damaged};
use super::latest::{Damage, Latest, UnusedRoot};
use super::losses;
use super::lost_ends::{self, Notes};
use super::receipt::Earlier;
use super::states::{SavedState, StateSource, States};
use super::survey::Survey;
use super::{EmergencySnapshotUse, RestoreFencing, RestoreRequest, RestoreResult, refused, timestamp};
use crate::journal::format::RetainedCheckpoint;
use crate::services::backend::HaltReason;
use crate::{ClusterSetup, CommandProgress};

pub(super) const FORKED: &str = "another leader has gone on without it";
pub(super) const IN_DOUBT: &str =
    "the database is a promoted replica or another server, and the last leader has not resigned";

/// The reasons not to go on. A restore ends at the first, and a dry run collects them.
pub(super) enum Objections {
    Refuse,
    Collect(Vec<String>),
}

impl Objections {
    pub(super) fn raise(&mut self, why: impl Into<String>) -> Result<(), StoreError> {
        match self {
            Self::Refuse => refused(why),
            Self::Collect(all) => {
                all.push(why.into());
                Ok(())
            }
        }
    }

    pub(super) fn into_collected(self) -> Vec<String> {
        match self {
            Self::Refuse => Vec::new(),
            Self::Collect(all) => all,
        }
    }
}

/// The state to restore.
pub(super) struct Chosen {
    pub(super) state: SavedState,
    /// `None` if it is the latest state.
    pub(super) earlier: Option<Earlier>,
}

pub(super) struct Plan<'a> {
    pub(super) states: States<'a>,
    pub(super) latest: Latest,
    pub(super) chosen: Chosen,
    pub(super) outcome: RestoreResult,
    pub(super) notes: Notes,
}

struct Planner<'a> {
    states: States<'a>,
    latest: Latest,
    request: RestoreRequest,
}

impl<'a> Plan<'a> {
    pub(super) fn make(
        setup: &'a ClusterSetup,
        survey: Survey,
        request: RestoreRequest,
        objections: &mut Objections,
        progress: &'a dyn Fn(CommandProgress<'_>),
    ) -> Result<Self, StoreError> {
        let mut states = States::new(setup, survey, progress);
        let latest = Latest::find(&mut states)?;
        let mut planner = Planner { states, latest, request };
        let chosen = planner.choose_as_asked()?;
        let mut outcome = planner.outcome(&chosen)?;
        if !request.accepts_loss
            && let Some(why) = planner.objection(&chosen.state, outcome.whole_wall_ms)
        {
            objections.raise(why)?;
        }
        match planner.known_loss(&outcome, &chosen) {
            None if request.is_final || planner.states.survey.has_left => outcome.fenced = RestoreFencing::Nobody,
            Some(why) if request.is_final => objections.raise(not_final(why))?,
            None | Some(_) => {}
        }
        let notes = lost_ends::notes(&mut planner.states, &planner.latest, &chosen.state, request)?;
        outcome.lost_ends = notes.of_chosen.certainty();
        Ok(Self { states: planner.states, latest: planner.latest, chosen, outcome, notes })
    }
}

impl Planner<'_> {
    fn choose_as_asked(&mut self) -> Result<Chosen, StoreError> {
        let Some(at_wall_ms) = self.request.at_wall_ms else { return self.choose_last() };
        let damage = match self.choose_at(at_wall_ms) {
            Ok(Some(chosen)) => return Ok(chosen),
            Ok(None) => None,
            Err(error @ StoreError::Damaged(_)) => Some(error),
            Err(error) => return Err(error),
        };
        match (self.whole_wall_ms(at_wall_ms)?, damage) {
            (Some(wall_ms), Some(damage)) => refused(format!("{damage}: {}", offer(wall_ms))),
            (None, Some(damage)) => refused(format!("{damage}: choose another time")),
            (Some(wall_ms), None) => refused(format!("no retained checkpoint is that old: {}", offer(wall_ms))),
            (None, None) => refused(TOO_EARLY),
        }
    }

    /// That is the latest state, unless a restore has just chosen another.
    fn choose_last(&mut self) -> Result<Chosen, StoreError> {
        let Some(UnusedRoot { own, earlier: Some(earlier) }) = self.latest.unused_root else {
            return Ok(Chosen { state: self.latest.state.clone(), earlier: None });
        };
        let state = SavedState { wall_ms: earlier.wall_ms, ..self.states.examine(StateSource::checkpoint(own))? };
        Ok(Chosen { state, earlier: Some(earlier) })
    }

    /// Chooses the last state that is not newer than the time.
    fn choose_at(&mut self, at_wall_ms: i64) -> Result<Option<Chosen>, StoreError> {
        if let Some(root) = self.latest.unused_root
            && self.latest.state.source != StateSource::checkpoint(root.own)
            && (at_wall_ms >= root.own.wall_ms || root.earlier.is_some_and(|it| it.at_wall_ms == at_wall_ms))
        {
            return self.choose_last().map(Some);
        }
        let survey = &self.states.survey;
        let moment = survey.manifests.moment(&survey.bucket, at_wall_ms)?;
        let mut saved_wall_ms = moment.as_ref().map(|moment| moment.wall_ms);
        let mut source = moment.map(StateSource::Saved);
        let latest = &self.latest.state;
        let is_taken = latest.wall_ms == at_wall_ms || saved_wall_ms == Some(at_wall_ms);
        if !is_taken && let Some(own) = self.rescue_at(at_wall_ms)? {
            saved_wall_ms = Some(at_wall_ms);
            source = Some(StateSource::Rescue(own));
        }
        if latest.wall_ms <= at_wall_ms && saved_wall_ms <= Some(latest.wall_ms) {
            return Ok(Some(Chosen { state: latest.clone(), earlier: None }));
        }
        let mut best = source.map(|source| self.states.examine(source)).transpose();
        // A tail that lacks something must not hide the checkpoint of that very time, which may be the undo of a restore.
        let lacking = match &best {
            Ok(Some(state)) => state.missing_objects,
            Err(StoreError::Damaged(_)) => usize::MAX,
            Ok(None) | Err(_) => 0,
        };
        let exact = self.states.survey.manifests.checkpoints.iter().rfind(|it| it.wall_ms == at_wall_ms).copied();
        if let Some(exact) = exact.filter(|_| lacking > 0)
            && let Some(state) = unless_damaged(self.states.examine(StateSource::checkpoint(exact)))?
            && state.missing_objects < lacking
        {
            best = Ok(Some(state));
        }
        let has_all = matches!(&best, Ok(Some(state)) if state.wall_ms == at_wall_ms && state.missing_objects == 0);
        if !has_all
            && matches!(best, Ok(_) | Err(StoreError::Damaged(_)))
            && let Some(found) = unless_damaged(self.states.follow_journal(at_wall_ms))?.flatten()
        {
            let lacks_less = !matches!(&best, Ok(Some(state)) if state.missing_objects <= found.state.missing_objects);
            let wall_ms = Some(found.state.wall_ms);
            if wall_ms > saved_wall_ms || wall_ms == saved_wall_ms && lacks_less {
                best = Ok(Some(found.state));
            }
        }
        Ok(best?.map(|state| Chosen { earlier: Some(Earlier { at_wall_ms, wall_ms: state.wall_ms }), state }))
    }

    fn rescue_at(&self, wall_ms: i64) -> Result<Option<RetainedCheckpoint>, StoreError> {
        Ok(self.states.survey.rescues()?.into_iter().rfind(|own| own.wall_ms == wall_ms))
    }

    fn is_whole_at(&mut self, wall_ms: i64) -> Result<bool, StoreError> {
        let chosen = unless_damaged(self.choose_at(wall_ms))?.flatten();
        Ok(chosen.is_some_and(|chosen| chosen.state.missing_objects == 0))
    }

    /// Returns the last time up to `until_wall_ms` at which `--at` gives a state that lacks no object.
    fn whole_wall_ms(&mut self, until_wall_ms: i64) -> Result<Option<i64>, StoreError> {
        let latest_wall_ms = self.latest.state.wall_ms;
        if latest_wall_ms <= until_wall_ms && self.is_whole_at(latest_wall_ms)? {
            return Ok(Some(latest_wall_ms));
        }
        let mut until_wall_ms = until_wall_ms.min(latest_wall_ms - 1);
        let found = unless_damaged(self.states.follow_journal(until_wall_ms))?.flatten();
        let mut of_journal =
            found.and_then(|it| if it.state.missing_objects == 0 { Some(it.state.wall_ms) } else { it.whole_wall_ms });
        loop {
            let survey = &self.states.survey;
            let of_checkpoint = survey.manifests.newest_whole(&survey.bucket, until_wall_ms)?.map(|it| it.wall_ms);
            let Some(wall_ms) = of_journal.max(of_checkpoint) else { return Ok(None) };
            // Another state may have the same time, and be the one that `--at` chooses.
            if self.is_whole_at(wall_ms)? {
                return Ok(Some(wall_ms));
            }
            until_wall_ms = wall_ms - 1;
            of_journal.take_if(|of_journal| *of_journal > until_wall_ms);
        }
    }

    fn outcome(&mut self, chosen: &Chosen) -> Result<RestoreResult, StoreError> {
        let state = &chosen.state;
        let needs_offer = state.missing_objects > 0 || !self.latest.damage.is_empty();
        let whole_wall_ms = if needs_offer { self.whole_wall_ms(state.wall_ms)? } else { None };
        let Latest { state: latest, provenance, .. } = &self.latest;
        // The state before a deletion can be later than what a restore takes for the latest.
        let replaced = Some(latest).filter(|latest| chosen.earlier.is_some() && state.wall_ms <= latest.wall_ms);
        let rescue = match provenance.rescue {
            EmergencySnapshotUse::Used if chosen.earlier.is_some() => EmergencySnapshotUse::None,
            EmergencySnapshotUse::PassedOver(_)
                if chosen.earlier.is_some() && self.rescue_at(state.wall_ms)?.is_some() =>
            {
                EmergencySnapshotUse::Used
            }
            EmergencySnapshotUse::None | EmergencySnapshotUse::Used | EmergencySnapshotUse::PassedOver(_) => {
                provenance.rescue
            }
        };
        Ok(RestoreResult {
            cluster_id: self.states.survey.bucket.id().to_owned(),
            wall_ms: state.wall_ms,
            has_journal: provenance.has_journal && chosen.earlier.is_none(),
            rescue,
            undo_wall_ms: replaced.map(|latest| latest.wall_ms),
            later_wall_ms: self.later_wall_ms()?,
            whole_wall_ms,
            losses: replaced.map(|latest| losses::between(&state.segments, &latest.segments)).unwrap_or_default(),
            access: AccessChanges::between(&state.access, &replaced.unwrap_or(state).access),
            led_until_wall_ms: provenance.led_until_wall_ms,
            given_up: provenance.given_up.clone(),
            live_bytes: state.live_bytes,
            missing_objects: state.missing_objects,
            repairs: Vec::new(),
            fenced: RestoreFencing::Everybody,
            lost_ends: EndCertainty::Estimated,
        })
    }

    fn later_wall_ms(&self) -> Result<Option<i64>, StoreError> {
        if self.request.at_wall_ms.is_some() {
            return Ok(None);
        }
        let survey = &self.states.survey;
        let last = survey.bucket.times_before_deletions(&survey.manifests.checkpoints)?.into_iter().max();
        Ok(last.filter(|wall_ms| *wall_ms > self.latest.state.wall_ms))
    }

    /// Says what only `--accept-loss` gets past. A state that is whole is offered before that.
    fn objection(&self, chosen: &SavedState, whole_wall_ms: Option<i64>) -> Option<String> {
        // The operator has chosen a time before the damaged state, and the bucket keeps what there is of it.
        let is_before_damage = self.request.at_wall_ms.is_some_and(|at| at <= self.latest.state.wall_ms);
        let offered = whole_wall_ms.map(|wall_ms| format!("{}, ", offer(wall_ms))).unwrap_or_default();
        let mut all = Vec::new();
        for damage in &self.latest.damage {
            let advice = match damage {
                Damage::Journal(_) => "add --accept-loss to give up what only the journal has".to_owned(),
                Damage::StaleBucket => {
                    "bring the original bucket back, or add --accept-loss to give up all that came after the copy"
                        .to_owned()
                }
                Damage::Checkpoint | Damage::Rescue(_) if is_before_damage => continue,
                Damage::Checkpoint => {
                    format!("put it back, {offered}or add --accept-loss to use an earlier checkpoint")
                }
                Damage::Rescue(_) => format!("put it back, {offered}or add --accept-loss to do without it"),
            };
            all.push(format!("{}: {advice}", damage.text()));
        }
        if chosen.missing_objects > 0 {
            all.push(missing_advice(chosen.missing_objects, &offered));
        }
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// Says why the restore is no final move, if the command can tell.
    fn known_loss(&self, outcome: &RestoreResult, chosen: &Chosen) -> Option<&'static str> {
        let survey = &self.states.survey;
        let is_by_broker = survey.sign.is_some_and(|sign| sign.at.writer == survey.manifests.newest.at.writer);
        let halted = survey.database.as_ref().and_then(|database| database.halted.as_ref());
        if self.request.at_wall_ms.is_some() || chosen.earlier.is_some() {
            Some("--at leaves out all that came later")
        } else if outcome.missing_objects > 0 || !outcome.given_up.is_empty() {
            Some("a part of the cluster's data is missing or damaged")
        } else if outcome.rescue != EmergencySnapshotUse::None {
            Some("the cluster has lost its database")
        } else if outcome.led_until_wall_ms.is_some() || is_by_broker && !outcome.has_journal {
            Some("a leader has gone on after the state that is restored")
        } else if matches!(halted, Some(HaltReason::Loss(_))) {
            Some("the cluster was halted over a loss")
        } else if self.latest.is_in_doubt {
            Some(IN_DOUBT)
        } else {
            None
        }
    }
}

fn offer(whole_wall_ms: i64) -> String {
    format!("choose the newest state that is whole with --at {}", timestamp(whole_wall_ms))
}

/// `offered` is empty, or ends with a comma and a space.
pub(super) fn missing_advice(count: usize, offered: &str) -> String {
    format!(
        "the bucket lacks {count} of this state's objects: put them back, {offered}or add --accept-loss to restore it without their \
         records"
    )
}

pub(super) fn not_final(why: &str) -> String {
    format!(
        "this is not a final move, because {why}: leave out --final, so that producers and group members are fenced"
    )
}
