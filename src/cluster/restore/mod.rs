//! Starts a new journal from the bucket, after the database was lost or the cluster was halted.
//!
//! The state is written again as a *root*, at a position far above all others. Every process of the old journal then finds
//! its position trimmed, and restarts.
//!
//! | File | Job |
//! |---|---|
//! | `survey`, `choice`, `database` | What the bucket and the database hold |
//! | `watch` | Whether a leader lives elsewhere |
//! | `states`, `replay` | Building a state from a checkpoint and frames, and whether the bucket has its objects |
//! | `latest`, `receipt` | The latest state that can be had, also before the root of an earlier restore |
//! | `plan`, `losses`, `access` | Which state is restored, what that loses, and whether it fences |
//! | `lost_ends` | Where the logs had ended, for the gaps in their offsets |
//! | `roots` | Writing what the plan has decided |
//! | `copy` | A restore into another bucket |
//! | `listing`, `replica` | The states that there are, and the age of the newest whole one, for commands that only read |

mod access;
pub(crate) mod adopt;
mod choice;
mod copy;
mod database;
pub(crate) mod emergency_snapshot;
pub(crate) mod export;
pub(crate) mod heartbeat_objects;
mod latest;
pub(crate) mod listing;
mod losses;
mod lost_ends;
mod plan;
mod receipt;
pub(crate) mod replay;
pub(crate) mod replica;
mod roots;
mod states;
mod survey;
mod watch;

use std::sync::Arc;

pub use access::AccessChanges;
pub use copy::restore_into;
pub use losses::PartitionLoss;

use oncelog_engine::log::loss::{EndCertainty, RestoreGapSize};
use oncelog_store::StoreError;
use oncelog_store::log::repair::ChosenOutcome;

use crate::gaps::{self, LogRepair};
use crate::journal::follower::first_row;
use crate::restore::heartbeat_objects::LeaderIntervals;
use crate::services::backend::{BucketObjects, HaltReason};
use crate::{ClusterSetup, CommandProgress};
use database::{LEADING, find_cluster};
use plan::{IN_DOUBT, Objections, Plan};
use survey::Survey;
use watch::{Leader, find_leader};

/// No old process can be this many frames ahead of what the database and the bucket show.
pub(crate) const LEAP: i64 = 1 << 32;

#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub struct RestoreRequest {
    /// Chooses the last state that is not newer than this time.
    pub at_wall_ms: Option<i64>,
    /// Does not look for a leader on another database.
    pub skips_leader_check: bool,
    /// Gives up what is missing or damaged.
    pub accepts_loss: bool,
    /// The operator declares that nothing is lost, so that nobody need be fenced.
    pub is_final: bool,
    /// How long the journal must stand still.
    pub lease_ms: u64,
    pub checkpoint_interval_ms: i64,
    /// For the repair of logs that have lost markers.
    pub chosen: &'static [ChosenOutcome],
    pub gap_size: RestoreGapSize,
    /// The topics that the operator names as changelogs of Kafka Streams.
    pub changelogs: &'static [String],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreResult {
    pub cluster_id: String,
    /// The time whose state is restored.
    pub wall_ms: i64,
    /// Whether it includes all frames that the database still had.
    pub has_journal: bool,
    pub rescue: EmergencySnapshotUse,
    /// The time of the latest state, if an earlier one was chosen.
    pub undo_wall_ms: Option<i64>,
    /// The time of a state before a deletion that is later than the restored one. Only `--at` chooses it, because it
    /// brings the topic back.
    pub later_wall_ms: Option<i64>,
    /// If something is missing or damaged: the time for `--at` of the newest state up to this one that lacks no object.
    pub whole_wall_ms: Option<i64>,
    /// What the latest state has beyond the chosen one.
    pub losses: Vec<PartitionLoss>,
    pub access: AccessChanges,
    /// The last sign or frame of a leader that has gone on beyond the latest state. What it has done there is lost.
    pub led_until_wall_ms: Option<i64>,
    /// The damage that was passed over, one sentence each.
    pub given_up: Vec<String>,
    pub live_bytes: u64,
    pub missing_objects: usize,
    /// The logs that have lost bytes, if the restore accepts that.
    pub repairs: Vec<LogRepair>,
    pub fenced: RestoreFencing,
    /// It decides the gaps in the offsets, if anybody is fenced.
    pub lost_ends: EndCertainty,
}

/// What a restore does with the state that a leader has saved without its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EmergencySnapshotUse {
    /// There is none, or the restore has no need of it.
    None,
    Used,
    /// It has frames that the restored state lacks, for this reason.
    PassedOver(&'static str),
}

/// Whom the next leader fences because of this restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreFencing {
    /// All producers and group members, because something may be lost.
    Everybody,
    Nobody,
}

/// The answer of a dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestorePreview {
    pub outcome: RestoreResult,
    /// Why the restore would be refused now.
    pub objections: Vec<String>,
}

pub(crate) fn refused<T>(why: impl Into<String>) -> Result<T, StoreError> {
    Err(StoreError::Busy(why.into()))
}

/// Formats a time as `--at` reads it.
pub fn timestamp(wall_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(wall_ms).map_or_else(|_| wall_ms.to_string(), |time| format!("{time:.3}"))
}

/// Reports each stage to `progress`. The cluster is halted only when nothing is left but to write the manifests and the new
/// journal. A restore that fails can be repeated.
pub fn restore(
    setup: &ClusterSetup,
    request: RestoreRequest,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<RestoreResult, StoreError> {
    let mut plan = plan(setup, request, &mut Objections::Refuse, progress)?;
    let (of_latest, root) = plan.prepare_restore(request.chosen)?;
    progress(CommandProgress::Stage("writing the new journal"));
    plan.halt(&HaltReason::Restoring)?;
    let bucket = &plan.states.survey.bucket;
    if let Some(of_latest) = of_latest {
        of_latest.put(bucket)?;
    }
    root.put(bucket)?;
    bucket.forget_leaving()?;
    (setup.connect)().recreate(bucket.id(), &first_row(root.own.at, root.own.wall_ms))?;
    Ok(plan.outcome)
}

/// Says what [`restore`] would do, or [`restore_into`] with a `target`. It writes only to the cache.
pub fn preview(
    setup: &ClusterSetup,
    request: RestoreRequest,
    target: Option<&Arc<dyn BucketObjects>>,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<RestorePreview, StoreError> {
    let mut objections = Objections::Collect(Vec::new());
    let plan = match target {
        Some(target) => copy::plan(setup, request, target, &mut objections, progress)?.0,
        None => plan(setup, request, &mut objections, progress)?,
    };
    Ok(RestorePreview { outcome: plan.outcome, objections: objections.into_collected() })
}

/// Halts the cluster, and moves all that its database has to the bucket. A restore into another database then loses
/// nothing and fences nobody, and no broker can go on with this one. Returns the cluster's id.
pub fn leave(
    setup: &ClusterSetup,
    request: RestoreRequest,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<String, StoreError> {
    const OTHER_DATABASE: &str =
        "this database does not continue the bucket's newest checkpoint: check cluster.database";
    const LOST_FRAMES: &str = "this database lacks a part of what the cluster has confirmed: check cluster.database, or run \
                               `oncelog cluster restore`";
    let (bucket, Some(mut database)) = find_cluster(setup)? else { return refused(OTHER_DATABASE) };
    if let Some(halt) = database.halted.as_ref().filter(|halt| **halt != HaltReason::Left) {
        return refused(halt.advice());
    }
    if database.is_led(setup, request.lease_ms, progress)? {
        return refused(LEADING);
    }
    let is_left = database.halted.is_some();
    let mut survey = Survey::take(bucket, Some(database))?;
    if is_left && survey.has_left {
        return Ok(survey.bucket.id().to_owned());
    }
    if !survey.is_continued {
        return refused(OTHER_DATABASE);
    }
    // A leader of an earlier release leaves no sign, and a cluster must still be able to move away from it.
    if !request.skips_leader_check
        && let Leader::Living(why) = find_leader(setup, &mut survey, request.pace(), progress)?
    {
        return refused(why);
    }
    let mut plan = Plan::make(setup, survey, request, &mut Objections::Refuse, progress)?;
    let RestoreResult { has_journal, led_until_wall_ms, rescue, .. } = plan.outcome;
    let is_whole = has_journal && led_until_wall_ms.is_none() && rescue == EmergencySnapshotUse::None;
    // The losses of a restore after which no broker has run are not those of this move.
    if !is_whole && plan.latest.unused_root.is_none() {
        return refused(LOST_FRAMES);
    }
    if plan.latest.is_in_doubt {
        return refused(format!(
            "{IN_DOUBT}, so its last commits may be lost: start a broker and stop it again, or run `oncelog cluster restore`"
        ));
    }
    let highest = plan.begin_uploads()?;
    let root = plan.prepare_latest(highest, false)?;
    plan.halt(&HaltReason::Left)?;
    let survey = &plan.states.survey;
    // This counts only once that checkpoint is there.
    survey.bucket.note_leaving(root.as_ref().map_or(survey.manifests.highest, |root| root.own.at))?;
    if let Some(root) = root {
        root.put(&survey.bucket)?;
    }
    Ok(plan.outcome.cluster_id)
}

impl RestoreRequest {
    fn pace(self) -> LeaderIntervals {
        LeaderIntervals { checkpoint_interval_ms: self.checkpoint_interval_ms, lease_ms: self.lease_ms.cast_signed() }
    }
}

/// A living leader is named before anything that `--accept-loss` would get past.
fn plan<'a>(
    setup: &'a ClusterSetup,
    request: RestoreRequest,
    objections: &mut Objections,
    progress: &'a dyn Fn(CommandProgress<'_>),
) -> Result<Plan<'a>, StoreError> {
    let (bucket, mut database) = find_cluster(setup)?;
    let mut is_led_here = false;
    if let Some(database) = &mut database {
        if database.halted == Some(HaltReason::Left) && !request.skips_leader_check {
            objections.raise(
                "the cluster has left this database: set cluster.database to the new one, or add --skip-leader-check if it never ran there",
            )?;
        }
        is_led_here = database.is_led(setup, request.lease_ms, progress)?;
    }
    if is_led_here {
        objections.raise(LEADING)?;
    }
    let mut survey = Survey::take(bucket, database)?;
    let is_watched = !request.skips_leader_check && !is_led_here;
    let leader = if is_watched { find_leader(setup, &mut survey, request.pace(), progress)? } else { Leader::Gone };
    if let Leader::Living(why) = leader {
        objections.raise(why)?;
    }
    if is_led_here {
        // Its signs run ahead of a dry run, although nothing is lost.
        survey.sign = None;
    }
    let mut plan = Plan::make(setup, survey, request, objections, progress)?;
    if let Leader::Unknown(why) = leader {
        objections.raise(why)?;
    }
    if request.accepts_loss {
        let replicated_state = plan.states.load_for_repair(&plan.chosen.state.source)?;
        plan.outcome.repairs = gaps::foresee(replicated_state, request.chosen, progress)?;
    }
    if !plan.outcome.repairs.is_empty() {
        plan.outcome.fenced = RestoreFencing::Everybody;
    }
    Ok(plan)
}
