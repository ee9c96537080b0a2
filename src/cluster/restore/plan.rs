//! Decides what a restore would start from, what that loses, and whether it fences. Nothing here writes to the database or
//! the bucket.

use std::sync::Arc;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::choice::{Rescued, find_rescues};
use super::losses::{self, Loss, Segments};
use super::survey::Survey;
use super::{Fenced, RescueUse, RestoreRequest, Restored, refused};
use crate::checkpoints::cut::outline;
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::{Moment, empty_cache};
use crate::journal::follower::{Follower, STALE_BUCKET};
use crate::services::backend::{Halt, Position};
use crate::services::bucket::BucketUsage;
use crate::state::mirror::Mirror;
use crate::{Progress, Setup};

const FORKED: &str = "another leader has gone on without it";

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

/// Where the latest state is that can still be had.
pub(super) enum Latest {
    Checkpoint,
    /// This follower has applied the whole journal.
    Journal(Box<Follower>),
    Rescue(Box<Rescued>),
}

pub(super) struct Plan {
    pub(super) survey: Survey,
    pub(super) latest: Latest,
    /// Otherwise the survey's chosen moment is restored.
    pub(super) takes_latest: bool,
    pub(super) outcome: Restored,
}

/// What the survey's chosen moment holds.
struct Chosen {
    segments: Segments,
    /// If a tail leads to it: the manifest of what the bucket should have of it, and its size.
    outline: Option<(Manifest, u64)>,
}

/// The state of the search for the latest state.
struct Planner<'a> {
    survey: Survey,
    request: RestoreRequest,
    objections: &'a mut Objections,
    chosen: Chosen,
    /// The damage that a forced restore passes over.
    given_up: Vec<String>,
    rescue: RescueUse,
}

impl Plan {
    pub(super) fn make(
        setup: &Setup,
        survey: Survey,
        request: RestoreRequest,
        objections: &mut Objections,
        progress: &dyn Fn(Progress<'_>),
    ) -> Result<Self, StoreError> {
        let chosen = read_chosen(setup, &survey)?;
        let mut planner =
            Planner { survey, request, objections, chosen, given_up: Vec::new(), rescue: RescueUse::None };
        let latest = planner.find_latest(setup, progress)?;
        progress(Progress::Stage("checking that the bucket has all objects"));
        planner.finish(latest, setup.timing.now().wall_ms)
    }

    /// Whether the state to restore is the survey's chosen moment, and neither a journal's end nor a rescue.
    pub(super) fn takes_moment(&self) -> bool {
        takes_moment(&self.latest, self.takes_latest)
    }

    /// The state to restore, except for what a journal or a tail adds to it.
    pub(super) fn manifest(&self) -> &Manifest {
        manifest_of(&self.survey, &self.latest, self.takes_latest)
    }

    /// Loads the state to restore for a dry run. That may use up the journal's follower.
    pub(super) fn mirror(&mut self, setup: &Setup) -> Result<Arc<Mirror>, StoreError> {
        match &self.latest {
            Latest::Journal(follower) if self.takes_latest => return Ok(Arc::clone(follower.mirror())),
            Latest::Journal(_) => self.latest = Latest::Checkpoint,
            Latest::Rescue(_) | Latest::Checkpoint => {}
        }
        empty_cache(setup)?;
        let bucket = self.survey.bucket.clone().passing_unreadable();
        let manifest = self.manifest().clone();
        let mirror = if self.takes_moment() {
            self.survey.choice.moment.load(setup, &bucket, manifest)?
        } else {
            Mirror::load(setup.clone(), bucket, Some(manifest))?
        };
        mirror.state.lock().checkpoints.clear();
        Ok(Arc::new(mirror))
    }
}

/// This reads the moment's tail, so a damaged one stops the command before it has changed anything.
fn read_chosen(setup: &Setup, survey: &Survey) -> Result<Chosen, StoreError> {
    let choice = &survey.choice;
    if !choice.moment.has_tail() {
        return Ok(Chosen { segments: losses::of_manifest(&choice.manifest), outline: None });
    }
    let mirror = choice.moment.load(setup, &survey.bucket, choice.manifest.clone())?;
    let chosen = Chosen { segments: losses::of_mirror(&mirror), outline: Some(outline(&mirror)) };
    drop(mirror);
    empty_cache(setup)?;
    Ok(chosen)
}

fn takes_moment(latest: &Latest, takes_latest: bool) -> bool {
    !takes_latest || matches!(latest, Latest::Checkpoint)
}

fn manifest_of<'a>(survey: &'a Survey, latest: &'a Latest, takes_latest: bool) -> &'a Manifest {
    match latest {
        Latest::Rescue(rescued) if takes_latest => &rescued.manifest,
        Latest::Rescue(_) | Latest::Journal(_) | Latest::Checkpoint => &survey.choice.manifest,
    }
}

impl Planner<'_> {
    fn give_up(&mut self, damage: &str, advice: &str) -> Result<(), StoreError> {
        if !self.request.force {
            self.objections.raise(format!("{damage}: {advice}"))?;
        }
        self.given_up.push(damage.to_owned());
        Ok(())
    }

    fn find_latest(&mut self, setup: &Setup, progress: &dyn Fn(Progress<'_>)) -> Result<Latest, StoreError> {
        let newest = self.survey.choice.newest;
        let rescues = find_rescues(&self.survey.bucket, newest)?;
        let mut rescued = rescues.newest_whole;
        if rescued.take_if(|it| !it.goes_beyond(newest.at) && !is_in(Bug::StaleRescueRestored)).is_some() {
            self.rescue = RescueUse::PassedOver(FORKED);
        }
        let is_continued = self.survey.is_continued;
        if let Some(database) = self.survey.database.as_mut().filter(|_| is_continued)
            && !rescued.as_ref().is_some_and(|it| it.goes_beyond(database.last()))
        {
            match database.replay(setup, progress) {
                Ok(follower) => {
                    if let Some(rescued) = &rescued
                        && !database.contains(rescued.own.at)?
                    {
                        self.rescue = RescueUse::PassedOver(FORKED);
                    }
                    self.check_rescue_is_needless(rescues.damage)?;
                    return Ok(Latest::Journal(Box::new(follower)));
                }
                Err(error @ StoreError::Damaged(_)) => {
                    self.give_up(&error.to_string(), "add --force to give up what only the journal has")?;
                }
                Err(error) => return Err(error),
            }
        }
        let highest = self.survey.choice.highest;
        if self.survey.database.as_ref().is_some_and(|database| database.has_trimmed(highest)) {
            self.give_up(
                STALE_BUCKET,
                "bring the real one back, or add --force to give up all that came after the copy",
            )?;
        }
        if highest != newest.at {
            let damage = "the newest checkpoint's manifest or meta.db is damaged";
            self.give_up(damage, "put it back, or add --force to use an earlier one")?;
        }
        if let Some(damage) = rescues.damage {
            self.give_up_rescue(&damage)?;
        }
        Ok(rescued.map_or(Latest::Checkpoint, |rescued| Latest::Rescue(Box::new(rescued))))
    }

    /// A damaged rescue does not matter if the journal goes as far.
    fn check_rescue_is_needless(&mut self, damage: Option<String>) -> Result<(), StoreError> {
        let Some((damage, database)) = damage.zip(self.survey.database.as_ref()) else { return Ok(()) };
        if self.survey.bucket.rescues()?.last().is_some_and(|at| at.number > database.last().number) {
            self.give_up_rescue(&damage)?;
        }
        Ok(())
    }

    fn give_up_rescue(&mut self, damage: &str) -> Result<(), StoreError> {
        self.give_up(&format!("the last leader's rescue is {damage}"), "put it back, or add --force to do without it")
    }

    fn finish(mut self, latest: Latest, now_ms: i64) -> Result<Plan, StoreError> {
        let choice = &self.survey.choice;
        let (latest_at, latest_wall_ms) = match &latest {
            Latest::Checkpoint => (choice.newest.at, choice.newest.wall_ms),
            Latest::Journal(follower) => (follower.last_read(), now_ms.max(choice.newest.wall_ms)),
            Latest::Rescue(rescued) => (rescued.own.at, rescued.own.wall_ms),
        };
        let takes_latest = self.request.at_wall_ms.is_none_or(|at| at >= latest_wall_ms);
        let usage = self.usage(&latest, takes_latest)?;
        if usage.missing > 0 && !self.request.force {
            self.objections.raise(missing_advice(usage.missing))?;
        }
        if matches!(latest, Latest::Rescue(_)) && takes_latest {
            self.rescue = RescueUse::Used;
        }
        let mut outcome = Restored {
            cluster_id: self.survey.bucket.id().to_owned(),
            wall_ms: if takes_latest { latest_wall_ms.max(choice.moment.wall_ms) } else { choice.moment.wall_ms },
            has_journal: takes_latest && matches!(latest, Latest::Journal(_)),
            rescue: self.rescue,
            undo_wall_ms: (!takes_latest).then_some(latest_wall_ms),
            later_wall_ms: self.later_moment(&latest)?,
            losses: if takes_latest { Vec::new() } else { self.losses(&latest)? },
            led_until_wall_ms: self.led_beyond(latest_at)?,
            given_up: std::mem::take(&mut self.given_up),
            live_bytes: usage.live_bytes,
            missing_objects: usage.missing,
            repairs: Vec::new(),
            fenced: Fenced::Everybody,
        };
        match self.known_loss(&outcome) {
            None if self.request.is_final || self.survey.has_left => outcome.fenced = Fenced::Nobody,
            Some(why) if self.request.is_final => self.objections.raise(not_final(why))?,
            None | Some(_) => {}
        }
        Ok(Plan { survey: self.survey, latest, takes_latest, outcome })
    }

    fn later_moment(&self, latest: &Latest) -> Result<Option<i64>, StoreError> {
        if self.request.at_wall_ms.is_some() || !matches!(latest, Latest::Checkpoint) {
            return Ok(None);
        }
        let choice = &self.survey.choice;
        let last = Moment::find(&self.survey.bucket, &choice.checkpoints, Some(i64::MAX))?;
        Ok(last.map(|moment| moment.wall_ms).filter(|wall_ms| *wall_ms > choice.newest.wall_ms))
    }

    /// Compares the state to restore with the objects that are there.
    fn usage(&self, latest: &Latest, takes_latest: bool) -> Result<BucketUsage, StoreError> {
        let bucket = &self.survey.bucket;
        Ok(match self.chosen.outline.as_ref().filter(|_| takes_moment(latest, takes_latest)) {
            Some((manifest, live_bytes)) => BucketUsage { live_bytes: *live_bytes, ..bucket.usage_of(manifest)? },
            None => bucket.usage_of(manifest_of(&self.survey, latest, takes_latest))?,
        })
    }

    /// What the latest state has beyond the chosen checkpoint.
    fn losses(&self, latest: &Latest) -> Result<Vec<Loss>, StoreError> {
        let segments = match latest {
            Latest::Checkpoint => losses::of_manifest(&self.survey.bucket.manifest(self.survey.choice.newest.at)?),
            Latest::Journal(follower) => losses::of_mirror(follower.mirror()),
            Latest::Rescue(rescued) => losses::of_manifest(&rescued.manifest),
        };
        Ok(losses::between(&self.chosen.segments, &segments))
    }

    /// Returns the time of the last sign, if that shows a frame which the state at `latest` lacks.
    fn led_beyond(&mut self, latest: Position) -> Result<Option<i64>, StoreError> {
        let Some(sign) = self.survey.sign else { return Ok(None) };
        let is_lost = match &mut self.survey.database {
            _ if sign.at.number > latest.number => true,
            Some(database) if database.last() == latest => !database.has_passed(sign.at)?,
            Some(_) | None => false,
        };
        Ok(is_lost.then_some(sign.wall_ms))
    }

    /// Says why the restore is no final move, if the command can tell.
    fn known_loss(&self, outcome: &Restored) -> Option<&'static str> {
        let newest = self.survey.choice.newest.at;
        let is_by_broker = self.survey.sign.is_some_and(|sign| sign.at.writer == newest.writer);
        let halted = self.survey.database.as_ref().and_then(|database| database.halted.as_ref());
        if self.request.at_wall_ms.is_some() {
            Some("--at leaves out all that came later")
        } else if outcome.missing_objects > 0 || !outcome.given_up.is_empty() {
            Some("a part of the cluster's data is missing or damaged")
        } else if outcome.rescue != RescueUse::None {
            Some("the cluster has lost its database")
        } else if outcome.led_until_wall_ms.is_some() || is_by_broker && !outcome.has_journal {
            Some("a leader has gone on after the state that is restored")
        } else if matches!(halted, Some(Halt::Loss(_))) {
            Some("the cluster was halted over a loss")
        } else {
            None
        }
    }
}

pub(super) fn missing_advice(count: usize) -> String {
    format!("the bucket lacks {count} of this checkpoint's objects: add --force to restore it without their records")
}

pub(super) fn not_final(why: &str) -> String {
    format!("this is no final move, because {why}: leave out --final, so that producers and group members are fenced")
}
