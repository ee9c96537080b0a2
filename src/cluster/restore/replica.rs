//! Says how much a restore from a replica of the bucket would lose. This only reads that replica.

use std::sync::Arc;

use oncelog_store::StoreError;

use super::database::find_bucket;
use super::listing::newest_whole;
use super::survey::Survey;
use crate::services::backend::BucketObjects;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketReplicaState {
    pub cluster_id: String,
    /// The time of the newest checkpoint from which a broker could start, whether its records have arrived or not.
    pub newest_wall_ms: i64,
    pub whole: Option<CompleteCheckpoint>,
}

/// The newest checkpoint or rescue of which the replica has all objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompleteCheckpoint {
    /// The time with which `--at` chooses it.
    pub wall_ms: i64,
    /// It has all that was acknowledged before this time. An idle leader seldom takes a checkpoint, but its signs say that
    /// nothing has changed.
    pub current_wall_ms: i64,
}

pub fn inspect_replica(objects: &Arc<dyn BucketObjects>) -> Result<BucketReplicaState, StoreError> {
    let survey = Survey::take(find_bucket(objects, None)?, None)?;
    let whole = newest_whole(&survey)?.map(|own| {
        let unchanged = survey.sign.filter(|sign| sign.is_unchanged_since(own.at));
        let current_wall_ms = unchanged.map_or(own.wall_ms, |sign| sign.wall_ms.max(own.wall_ms));
        CompleteCheckpoint { wall_ms: own.wall_ms, current_wall_ms }
    });
    Ok(BucketReplicaState {
        cluster_id: survey.bucket.id().to_owned(),
        newest_wall_ms: survey.manifests.newest.wall_ms,
        whole,
    })
}
