//! Starts a new journal from the bucket, after the database was lost or the cluster was halted.
//!
//! The state is written again as a *root*, at a position far above all others. Every process of the old journal then finds
//! its position trimmed, and restarts.
//!
//! | File | Job |
//! |---|---|
//! | `survey`, `choice`, `database` | What the bucket and the database hold |
//! | `watch` | Whether a leader lives elsewhere |
//! | `plan`, `losses` | Which state is restored, what that loses, and whether it fences |
//! | `copy` | A restore into another bucket |

pub(crate) mod adopt;
mod choice;
mod copy;
mod database;
pub(crate) mod export;
mod losses;
mod plan;
pub(crate) mod rescue;
pub(crate) mod signs;
mod survey;
mod watch;

use std::sync::Arc;

pub(crate) use choice::choose;
pub use copy::restore_into;
pub use losses::Loss;

use oncelog_store::StoreError;
use oncelog_store::log::repair::Chosen;

use crate::checkpoints::manifest::Manifest;
use crate::gaps::{self, LogRepair};
use crate::journal::follower::first_row;
use crate::journal::format::{ObjectName, Retained};
use crate::restore::signs::Pace;
use crate::services::backend::{Halt, Objects, Position};
use crate::services::bucket::Bucket;
use crate::{Progress, Setup};
use choice::Rescued;
use database::{LEADING, checkpoint_journal, find_cluster};
use plan::{Latest, Objections, Plan, missing_advice};
use survey::Survey;
use watch::{Leader, find_leader};

/// No old process can be this many frames ahead of what the database and the bucket show.
pub(crate) const LEAP: i64 = 1 << 32;

#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub struct RestoreRequest {
    /// Chooses the last state that is not newer than this time.
    pub at_wall_ms: Option<i64>,
    /// Does not look for a leader on another database, and gives up what is missing or damaged.
    pub force: bool,
    /// The operator declares that nothing is lost, so that nobody need be fenced.
    pub is_final: bool,
    /// How long the journal must stand still.
    pub lease_ms: u64,
    pub checkpoint_interval_ms: i64,
    /// For the repair of logs that have lost markers.
    pub chosen: &'static [Chosen],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    pub cluster_id: String,
    /// The time whose state is restored.
    pub wall_ms: i64,
    /// Whether it includes all frames that the database still had.
    pub has_journal: bool,
    pub rescue: RescueUse,
    /// The time of the latest state, if an earlier one was chosen.
    pub undo_wall_ms: Option<i64>,
    /// The time of a state before a deletion that is later than the restored checkpoint. Only `--at` chooses it, because it
    /// brings the topic back.
    pub later_wall_ms: Option<i64>,
    /// What the latest state has beyond the chosen one.
    pub losses: Vec<Loss>,
    /// The last sign of a leader that has gone on beyond the latest state. What it has done there is lost.
    pub led_until_wall_ms: Option<i64>,
    /// The damage that was passed over, one sentence each.
    pub given_up: Vec<String>,
    pub live_bytes: u64,
    pub missing_objects: usize,
    /// The logs that have lost bytes, if the restore is forced.
    pub repairs: Vec<LogRepair>,
    pub fenced: Fenced,
}

/// What a restore does with the state that a leader has saved without its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RescueUse {
    /// There is none, or the restore has no need of it.
    None,
    Used,
    /// It has frames that the restored state lacks, for this reason.
    PassedOver(&'static str),
}

/// Whom the next leader fences because of this restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fenced {
    /// All producers and group members, because something may be lost.
    Everybody,
    Nobody,
}

/// The answer of a dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    pub outcome: Restored,
    /// Why the restore would be refused now.
    pub objections: Vec<String>,
}

pub(crate) fn refused<T>(why: impl Into<String>) -> Result<T, StoreError> {
    Err(StoreError::Busy(why.into()))
}

/// Reports each stage to `progress`. A restore that fails leaves the cluster as it was or halted, and can be repeated.
pub fn restore(
    setup: &Setup,
    request: RestoreRequest,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Restored, StoreError> {
    let plan = plan(setup, request, &mut Objections::Refuse, progress)?;
    let takes_moment = plan.takes_moment();
    let Plan { mut survey, latest, takes_latest, mut outcome } = plan;
    if let Some(database) = &mut survey.database {
        database.halt(&Halt::Restoring)?;
    }
    let mut number = highest_number(&survey)?.saturating_add(LEAP);
    let Survey { bucket, choice, .. } = survey;
    let mut checkpoints = choice.checkpoints;
    let mut manifest = choice.manifest;
    let mut moment = choice.moment;
    // The latest state becomes a checkpoint even if an earlier one is chosen, so that the choice can be undone.
    match latest {
        Latest::Checkpoint => {}
        Latest::Journal(follower) => {
            let taken = bucket.manifest(checkpoint_journal(follower, progress)?)?;
            checkpoints.clone_from(&taken.checkpoints);
            if takes_latest {
                outcome.live_bytes = taken.live_bytes();
                manifest = taken;
            } else {
                outcome.undo_wall_ms = checkpoints.last().map(|own| own.wall_ms);
                // That checkpoint has also saved the state before a deletion, if the last leader had not.
                let choice = choose(&bucket, request.at_wall_ms)?;
                outcome.wall_ms = choice.moment.wall_ms;
                manifest = choice.manifest;
                moment = choice.moment;
            }
        }
        Latest::Rescue(rescued) if takes_latest => manifest = rescued.manifest,
        Latest::Rescue(mut rescued) => {
            rescued.manifest.mark_restored();
            let Rescued { own, manifest } = *rescued;
            checkpoints.push(put_root(setup, &bucket, manifest, checkpoints.clone(), number, own.wall_ms)?);
            number += 1;
        }
    }
    progress(Progress::Stage("writing the new journal"));
    if takes_moment && moment.has_tail() {
        manifest = moment.upload(setup, &bucket, &bucket, manifest, number - 1)?;
        // The plan has not seen a tail that the journal's checkpoint has saved.
        outcome.missing_objects = bucket.usage_of(&manifest)?.missing;
        if outcome.missing_objects > 0 && !request.force {
            return refused(missing_advice(outcome.missing_objects));
        }
    }
    if request.force {
        let (repaired, repairs) = gaps::give_up(setup, &bucket, manifest, number - 2, request.chosen, progress)?;
        manifest = repaired;
        outcome.note_repairs(repairs);
    }
    if outcome.fenced == Fenced::Everybody {
        manifest.mark_restored();
    }
    let root = put_root(setup, &bucket, manifest, checkpoints, number, setup.timing.now().wall_ms)?;
    bucket.forget_leaving()?;
    (setup.connect)().recreate(bucket.id(), &first_row(root.at, root.wall_ms))?;
    Ok(outcome)
}

/// Says what [`restore`] would do, or [`restore_into`] with a `target`. It writes only to the cache.
pub fn preview(
    setup: &Setup,
    request: RestoreRequest,
    target: Option<&Arc<dyn Objects>>,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Preview, StoreError> {
    let mut objections = Objections::Collect(Vec::new());
    let mut plan = match target {
        Some(target) => copy::plan(setup, request, target, &mut objections, progress)?.0,
        None => plan(setup, request, &mut objections, progress)?,
    };
    if request.force && target.is_none() {
        let repairs = gaps::foresee(plan.mirror(setup)?, request.chosen, progress)?;
        plan.outcome.note_repairs(repairs);
    }
    Ok(Preview { outcome: plan.outcome, objections: objections.into_collected() })
}

/// Halts the cluster, and moves all that its database has to the bucket. A restore into another database then loses
/// nothing and fences nobody, and no broker can go on with this one. Returns the cluster's id.
pub fn leave(setup: &Setup, request: RestoreRequest, progress: &dyn Fn(Progress<'_>)) -> Result<String, StoreError> {
    const OTHER_DATABASE: &str =
        "this database does not continue the bucket's newest checkpoint: check cluster.database";
    const LOST_FRAMES: &str = "this database lacks a part of what the cluster has confirmed: check cluster.database, or run \
                               `oncelog cluster restore`";
    let (bucket, Some(mut database)) = find_cluster(setup)? else { return refused(OTHER_DATABASE) };
    if let Some(halt) = database.halted.as_ref().filter(|halt| **halt != Halt::Left) {
        return refused(halt.advice());
    }
    if database.is_led(setup, request.lease_ms, progress)? {
        return refused(LEADING);
    }
    let mut survey = Survey::take(bucket, Some(database), None)?;
    if !survey.is_continued {
        return refused(OTHER_DATABASE);
    }
    // A leader of an earlier release leaves no sign, and a cluster must still be able to move away from it.
    if !request.force
        && let Leader::Living(why) = find_leader(setup, &mut survey, request.pace(), progress)?
    {
        return refused(why);
    }
    let Plan { survey, latest, outcome, .. } = Plan::make(setup, survey, request, &mut Objections::Refuse, progress)?;
    let is_whole = outcome.led_until_wall_ms.is_none() && outcome.rescue == RescueUse::None;
    let (Latest::Journal(follower), Some(mut database), true) = (latest, survey.database, is_whole) else {
        return refused(LOST_FRAMES);
    };
    database.halt(&Halt::Left)?;
    survey.bucket.note_leaving(checkpoint_journal(follower, progress)?)?;
    Ok(outcome.cluster_id)
}

impl Restored {
    fn note_repairs(&mut self, repairs: Vec<LogRepair>) {
        if !repairs.is_empty() {
            self.fenced = Fenced::Everybody;
        }
        self.repairs = repairs;
    }
}

impl RestoreRequest {
    fn pace(self) -> Pace {
        Pace { checkpoint_interval_ms: self.checkpoint_interval_ms, lease_ms: self.lease_ms.cast_signed() }
    }
}

/// A living leader is named before anything that `--force` would get past.
fn plan(
    setup: &Setup,
    request: RestoreRequest,
    objections: &mut Objections,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Plan, StoreError> {
    let (bucket, mut database) = find_cluster(setup)?;
    let mut is_led_here = false;
    if let Some(database) = &mut database {
        if database.halted == Some(Halt::Left) && !request.force {
            objections.raise(
                "the cluster has left this database: set cluster.database to the new one, or add --force if it never ran there",
            )?;
        }
        is_led_here = database.is_led(setup, request.lease_ms, progress)?;
    }
    if is_led_here {
        objections.raise(LEADING)?;
    }
    let mut survey = Survey::take(bucket, database, request.at_wall_ms)?;
    let is_watched = !request.force && !is_led_here;
    let leader = if is_watched { find_leader(setup, &mut survey, request.pace(), progress)? } else { Leader::Gone };
    if let Leader::Living(why) = leader {
        objections.raise(why)?;
    }
    if is_led_here {
        // Its signs run ahead of a dry run, although nothing is lost.
        survey.sign = None;
    }
    let plan = Plan::make(setup, survey, request, objections, progress)?;
    if let Leader::Unknown(why) = leader {
        objections.raise(why)?;
    }
    Ok(plan)
}

/// The highest number of a frame that the database or the bucket shows.
fn highest_number(survey: &Survey) -> Result<i64, StoreError> {
    let numbers = [
        survey.sign_names.last().map(|name| name.claim),
        survey.database.as_ref().map(|database| database.last().number),
    ];
    let highest = numbers.into_iter().flatten().fold(survey.choice.highest.number, i64::max);
    Ok(survey.bucket.highest_claim(highest)?)
}

/// Writes a state as the root that follows `checkpoints`.
fn put_root(
    setup: &Setup,
    bucket: &Bucket,
    mut manifest: Manifest,
    mut checkpoints: Vec<Retained>,
    number: i64,
    wall_ms: i64,
) -> Result<Retained, StoreError> {
    let root = Retained {
        at: Position { number, writer: setup.writer, lap: 0 },
        wall_ms: checkpoints.last().map_or(wall_ms, |newest| wall_ms.max(newest.wall_ms + 1)),
        floor: ObjectName { claim: number, ..ObjectName::default() },
        is_root: true,
    };
    checkpoints.push(root);
    manifest.checkpoints = checkpoints;
    bucket.put_manifest(root.at, &manifest, &[])?;
    Ok(root)
}
