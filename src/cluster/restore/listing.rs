//! Says which states a restore can reach. This only reads, and needs no cache.

use std::sync::Arc;

use oncelog_store::StoreError;

use super::choice::{find_rescues, unless_damaged};
use super::database::{find_bucket, find_cluster_in};
use super::survey::Survey;
use crate::checkpoints::tails::reaches;
use crate::journal::format::{FORMAT, RetainedCheckpoint};
use crate::services::backend::{BucketObjects, SharedJournal};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestorePointKind {
    Checkpoint,
    /// A checkpoint that a command has written.
    Root,
    /// The frames between a checkpoint and a topic's deletion.
    Tail,
    Rescue,
    /// The frames in the database.
    Journal,
}

/// `--at` reaches every time from the first to the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RestorePoint {
    pub last_wall_ms: i64,
    pub first_wall_ms: i64,
    pub kind: RestorePointKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestorePoints {
    pub cluster_id: String,
    /// Oldest first.
    pub states: Vec<RestorePoint>,
    /// The time of the newest checkpoint or rescue of which the bucket has all objects.
    pub whole_wall_ms: Option<i64>,
}

impl RestorePoint {
    fn at(wall_ms: i64, kind: RestorePointKind) -> Self {
        Self { first_wall_ms: wall_ms, last_wall_ms: wall_ms, kind }
    }
}

/// Lists the states of the cluster in the bucket, and those that its database adds.
pub fn reachable_states(
    objects: &Arc<dyn BucketObjects>,
    journal: Option<Box<dyn SharedJournal>>,
) -> Result<RestorePoints, StoreError> {
    let (bucket, database) = match journal {
        Some(journal) => find_cluster_in(objects, journal, FORMAT)?,
        None => (find_bucket(objects, None)?, None),
    };
    let mut survey = Survey::take(bucket, database)?;
    let mut states = Vec::from_iter(of_journal(&mut survey)?);
    let tails = reaches(&survey.bucket.tails()?);
    for checkpoint in &survey.manifests.checkpoints {
        let kind = if checkpoint.is_root { RestorePointKind::Root } else { RestorePointKind::Checkpoint };
        states.push(RestorePoint::at(checkpoint.wall_ms, kind));
        if let Some(&last_wall_ms) = tails.get(&checkpoint.at.number).filter(|reach| **reach > checkpoint.wall_ms) {
            states.push(RestorePoint { first_wall_ms: checkpoint.wall_ms, last_wall_ms, kind: RestorePointKind::Tail });
        }
    }
    let usable = usable_rescue(&survey)?;
    for own in survey.rescues()? {
        let own = usable.filter(|usable| usable.at == own.at).unwrap_or(own);
        states.push(RestorePoint::at(own.wall_ms, RestorePointKind::Rescue));
    }
    let whole_wall_ms = newest_whole(&survey)?.map(|whole| whole.wall_ms);
    let is_unlisted = |wall_ms: &i64| !states.iter().any(|state| state.first_wall_ms == *wall_ms);
    states.extend(
        whole_wall_ms.filter(is_unlisted).map(|wall_ms| RestorePoint::at(wall_ms, RestorePointKind::Checkpoint)),
    );
    states.sort();
    Ok(RestorePoints { cluster_id: survey.bucket.id().to_owned(), states, whole_wall_ms })
}

fn of_journal(survey: &mut Survey) -> Result<Option<RestorePoint>, StoreError> {
    let last_wall_ms = survey.database.as_mut().map(|database| database.last_wall_ms()).transpose()?.flatten();
    for at in survey.bases_in_journal()? {
        if let Some((base, last_wall_ms)) = survey.manifests.startable(&survey.bucket, at)?.zip(last_wall_ms) {
            let last_wall_ms = last_wall_ms.max(base.wall_ms);
            return Ok(Some(RestorePoint {
                first_wall_ms: base.wall_ms,
                last_wall_ms,
                kind: RestorePointKind::Journal,
            }));
        }
    }
    Ok(None)
}

/// Returns the rescue that a restore would take for the latest state.
fn usable_rescue(survey: &Survey) -> Result<Option<RetainedCheckpoint>, StoreError> {
    let newest = survey.manifests.newest;
    let of_database = survey.database.as_ref().filter(|_| survey.is_continued).map(|database| database.last());
    let rescued = find_rescues(&survey.bucket, newest)?.newest_whole;
    let rescued = rescued.filter(|it| it.goes_beyond(newest.at) && of_database.is_none_or(|last| it.goes_beyond(last)));
    Ok(rescued.map(|rescued| rescued.own))
}

/// Returns the newest rescue or checkpoint of which the bucket has all objects.
pub(super) fn newest_whole(survey: &Survey) -> Result<Option<RetainedCheckpoint>, StoreError> {
    let bucket = &survey.bucket;
    if let Some(own) = usable_rescue(survey)?
        && let Some(manifest) = unless_damaged(bucket.rescue(own.at))?
        && bucket.usage_of(&manifest)?.missing == 0
    {
        return Ok(Some(own));
    }
    survey.manifests.newest_whole(bucket, i64::MAX)
}
