//! Finds the latest state that can still be had, in the journal, a rescue or a checkpoint, and what even that lacks.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::EmergencySnapshotUse;
use super::choice::{find_rescues, unless_damaged};
use super::plan::FORKED;
use super::receipt::{Earlier, Provenance, Receipt};
use super::states::{SavedState, StateSource, States};
use crate::journal::format::RetainedCheckpoint;
use crate::services::backend::FramePosition;

const OTHER_HISTORY: &str = "the database's frames, which do not continue the bucket's newest checkpoint";

/// What keeps a restore from a later state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Damage {
    /// No broker can apply the journal, as the text explains.
    Journal(String),
    /// The journal begins after the bucket's newest checkpoint.
    StaleBucket,
    Checkpoint,
    Rescue(String),
}

impl Damage {
    pub(super) fn text(&self) -> String {
        match self {
            Self::Journal(why) => why.clone(),
            Self::StaleBucket => crate::journal::follower::STALE_BUCKET.to_owned(),
            Self::Checkpoint => "the newest checkpoint's manifest or meta.db is damaged or incomplete".to_owned(),
            Self::Rescue(why) => format!("the last leader's rescue is {why}"),
        }
    }
}

pub(super) struct Latest {
    pub(super) state: SavedState,
    pub(super) provenance: Provenance,
    /// What no earlier restore has given up already.
    pub(super) damage: Vec<Damage>,
    /// Whether it is the end of a journal that may have lost its last frames without a trace.
    pub(super) is_in_doubt: bool,
    /// The root of an earlier restore, if nothing shows that a broker has run since.
    pub(super) unused_root: Option<UnusedRoot>,
}

#[derive(Clone, Copy)]
pub(super) struct UnusedRoot {
    pub(super) own: RetainedCheckpoint,
    pub(super) earlier: Option<Earlier>,
}

/// The state of the search.
struct Search<'a, 'b> {
    states: &'a mut States<'b>,
    rescue: EmergencySnapshotUse,
    damage: Vec<Damage>,
}

impl Latest {
    pub(super) fn find(states: &mut States<'_>) -> Result<Self, StoreError> {
        let mut search = Search { states, rescue: EmergencySnapshotUse::None, damage: Vec::new() };
        let (state, at) = search.run()?;
        let Search { states, rescue, damage } = search;
        let mut given_up: Vec<String> = damage.iter().map(Damage::text).collect();
        if states.survey.is_forked {
            given_up.push(OTHER_HISTORY.to_owned());
        }
        let has_journal = states.survey.database.as_ref().is_some_and(|database| database.last() == at);
        let provenance = Provenance { has_journal, rescue, led_until_wall_ms: led_beyond(states, at)?, given_up };
        let noted = state.timeline.filter(|_| !states.survey.sign.is_some_and(|sign| sign.is_of_earlier_release()));
        let is_in_doubt = match (&mut states.survey.database, noted) {
            (Some(database), Some(noted)) if has_journal => database.is_in_doubt(noted)?,
            _ => false,
        };
        let mut latest = Self { state, provenance, damage, is_in_doubt, unused_root: None };
        if !is_in(Bug::RootHidesLatestState) {
            latest.look_before_root(states)?;
        }
        Ok(latest)
    }

    /// If the latest state is only the root of an earlier restore, this takes over what that restore has found.
    fn look_before_root(&mut self, states: &mut States<'_>) -> Result<(), StoreError> {
        let survey = &states.survey;
        let root = survey.manifests.newest;
        let found = &self.provenance;
        let has_run = survey.sign_names.last().is_some_and(|sign| sign.claim > root.at.number)
            || !survey.bucket.times_before_deletions(&[root])?.is_empty();
        let is_alone = found.rescue == EmergencySnapshotUse::None && found.given_up.is_empty() && !has_run;
        if !(root.is_root && is_alone && self.state.source == StateSource::checkpoint(root)) {
            return Ok(());
        }
        let Some(bytes) = survey.bucket.receipt(root.at)? else { return Ok(()) };
        let Some(receipt) = unless_damaged(Receipt::decode(&bytes, root.at))? else { return Ok(()) };
        let Some(checkpoint) = survey.manifests.listed(receipt.latest) else { return Ok(()) };
        // Without that restore's database, brokers may have run whose signs have not reached the bucket.
        let has_database = found.has_journal || survey.database.as_ref().is_some_and(|it| it.halted.is_some());
        if checkpoint != root {
            let Some(state) = unless_damaged(states.examine(StateSource::checkpoint(checkpoint)))? else {
                return Ok(());
            };
            self.state = state;
        }
        self.provenance =
            Provenance { has_journal: receipt.provenance.has_journal && has_database, ..receipt.provenance };
        self.unused_root = Some(UnusedRoot { own: root, earlier: receipt.earlier });
        Ok(())
    }
}

impl Search<'_, '_> {
    /// Returns the state with the position of its last frame.
    fn run(&mut self) -> Result<(SavedState, FramePosition), StoreError> {
        let newest = self.states.survey.manifests.newest;
        let rescues = find_rescues(&self.states.survey.bucket, newest)?;
        let mut rescued = rescues.newest_whole;
        if rescued.take_if(|it| !it.goes_beyond(newest.at) && !is_in(Bug::StaleRescueRestored)).is_some() {
            self.rescue = EmergencySnapshotUse::PassedOver(FORKED);
        }
        let mut found = None;
        if let Some(database) = &mut self.states.survey.database
            && database.contains(newest.at)?
            && !rescued.as_ref().is_some_and(|it| it.goes_beyond(database.last()))
        {
            let last = database.last();
            let is_forked = rescued.as_ref().map_or(Ok(false), |it| database.contains(it.own.at).map(|has| !has))?;
            found = self.end_of_journal(last)?.map(|state| (state, last));
            if found.is_some() && is_forked {
                self.rescue = EmergencySnapshotUse::PassedOver(FORKED);
            }
        }
        let (state, at) = match (found, rescued) {
            (Some(found), _) => found,
            (None, Some(rescued)) => {
                self.rescue = EmergencySnapshotUse::Used;
                (self.states.examine(StateSource::Rescue(rescued.own))?, rescued.own.at)
            }
            (None, None) => (self.states.examine(StateSource::checkpoint(newest))?, newest.at),
        };
        if self.rescue == EmergencySnapshotUse::None && self.states.survey.has_waiting_rescue()? {
            self.rescue = EmergencySnapshotUse::PassedOver(FORKED);
        }
        self.note_damage(at, rescues.damage)?;
        Ok((state, at))
    }

    /// Returns `None` if the journal is damaged.
    fn end_of_journal(&mut self, last: FramePosition) -> Result<Option<SavedState>, StoreError> {
        let newest = self.states.survey.manifests.newest;
        match self.states.follow_journal(i64::MAX) {
            // The frames after an earlier checkpoint can lead to the newest one, and have what its objects lack.
            Ok(Some(found)) if last != newest.at || self.lacks_objects(newest)? => {
                // Leaders' clocks differ, and `--at` needs times in the order of the states.
                Ok(Some(SavedState { wall_ms: found.state.wall_ms.max(newest.wall_ms + 1), ..found.state }))
            }
            Ok(_) => self.states.examine(StateSource::checkpoint(newest)).map(Some),
            Err(error @ StoreError::Damaged(_)) => {
                self.damage.push(Damage::Journal(error.to_string()));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn lacks_objects(&mut self, checkpoint: RetainedCheckpoint) -> Result<bool, StoreError> {
        Ok(self.states.examine(StateSource::checkpoint(checkpoint))?.missing_objects > 0)
    }

    /// A damaged checkpoint or rescue does not matter if the state at `latest` goes as far.
    fn note_damage(&mut self, latest: FramePosition, of_rescue: Option<String>) -> Result<(), StoreError> {
        let survey = &mut self.states.survey;
        let highest = survey.manifests.highest;
        let mut is_passed = highest.number <= latest.number;
        if let Some(database) = &mut survey.database {
            if database.has_trimmed(highest) && database.last() != latest {
                self.damage.push(Damage::StaleBucket);
            }
            is_passed &= database.last() != latest || database.contains(highest)?;
        }
        if !is_passed {
            self.damage.push(Damage::Checkpoint);
        }
        if let Some((why, at)) = of_rescue.zip(survey.bucket.rescues()?.pop()) {
            // The claim of an interrupted restore may have taken the number of the rescue's frame.
            let is_passed = match &mut survey.database {
                Some(database) if database.last() == latest => database.has_passed(at)?,
                Some(_) | None => at.number <= latest.number,
            };
            if !is_passed {
                self.damage.push(Damage::Rescue(why));
            }
        }
        Ok(())
    }
}

/// Returns the time of the last sign or frame that shows more than the state at `latest` has.
fn led_beyond(states: &mut States<'_>, latest: FramePosition) -> Result<Option<i64>, StoreError> {
    let survey = &mut states.survey;
    let mut wall_ms = None;
    if let Some(sign) = survey.sign {
        let is_lost = match &mut survey.database {
            None if sign.is_unchanged_since(latest) => false,
            _ if sign.at.number > latest.number => true,
            Some(database) if database.last() == latest => !database.has_passed(sign.at)?,
            Some(_) | None => false,
        };
        wall_ms = is_lost.then_some(sign.wall_ms);
    }
    if let Some(database) = survey.database.as_mut().filter(|database| database.last().number > latest.number) {
        wall_ms = wall_ms.max(database.last_wall_ms()?);
    }
    Ok(wall_ms)
}
