//! Chooses a checkpoint from the bucket alone, and finds the rescue that goes beyond the newest one.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::refused;
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::Moment;
use crate::journal::format::Retained;
use crate::services::backend::{Halt, Position};
use crate::services::bucket::Bucket;

pub(crate) struct Choice {
    pub(super) checkpoints: Vec<Retained>,
    /// The position of the newest manifest.
    pub(super) highest: Position,
    /// The newest checkpoint from which a broker can start.
    pub(super) newest: Retained,
    pub(crate) moment: Moment,
    /// That of the moment's base.
    pub(crate) manifest: Manifest,
}

/// No broker can start without all of `meta.db`, so not even a forced restore accepts that.
fn with_whole_meta(bucket: &Bucket, manifest: Manifest) -> Result<Manifest, StoreError> {
    manifest.meta.all().iter().try_for_each(|span| bucket.piece(&span.value).map(drop))?;
    manifest.meta_layers.pages.iter().try_for_each(|page| bucket.page(page).map(drop))?;
    Ok(manifest)
}

/// Chooses the last saved state that is not newer than `at_wall_ms`.
pub(crate) fn choose(bucket: &Bucket, at_wall_ms: Option<i64>) -> Result<Choice, StoreError> {
    if bucket.is_draft()? {
        return refused(Halt::Draft.advice());
    }
    let positions = bucket.manifests()?;
    let whole = bucket.newest_whole(&positions, |_, manifest| with_whole_meta(bucket, manifest))?;
    let checkpoints = whole.map(|manifest| manifest.checkpoints).unwrap_or_default();
    let Some((&highest, &newest)) = positions.last().zip(checkpoints.last()) else {
        return refused("the bucket has no checkpoint");
    };
    let Some(moment) = Moment::find(bucket, &checkpoints, at_wall_ms)? else {
        return refused("no checkpoint is that old: `oncelog cluster status` shows the oldest");
    };
    let manifest = match bucket.manifest(moment.base.at).and_then(|manifest| with_whole_meta(bucket, manifest)) {
        Err(error @ StoreError::Damaged(_)) => return refused(format!("{error}: choose another time")),
        manifest => manifest?,
    };
    Ok(Choice { checkpoints, highest, newest, moment, manifest })
}

/// A rescue from which a broker could start.
pub(super) struct Rescued {
    pub(super) own: Retained,
    pub(super) manifest: Manifest,
}

impl Rescued {
    /// Whether the rescue has the frame at `at`, and more. All frames from its leader's claim on are that leader's, so one
    /// of another writer among them belongs to a cluster that went on without the rescued frames.
    pub(super) fn goes_beyond(&self, at: Position) -> bool {
        at.number < self.own.at.number && (at.writer == self.own.at.writer || at.number < self.own.floor.claim)
    }
}

/// What the bucket has beyond its newest checkpoint.
#[derive(Default)]
pub(super) struct Rescues {
    pub(super) newest_whole: Option<Rescued>,
    /// Why a newer one cannot be used.
    pub(super) damage: Option<String>,
}

pub(super) fn find_rescues(bucket: &Bucket, newest: Retained) -> Result<Rescues, StoreError> {
    let mut found = Rescues::default();
    let mut positions = bucket.rescues()?;
    positions.retain(|at| at.number > newest.at.number || is_in(Bug::StaleRescueRestored));
    for at in positions.into_iter().rev() {
        match bucket.rescue(at).and_then(|manifest| with_whole_meta(bucket, manifest)) {
            Ok(manifest) => {
                // Leaders' clocks differ, and `--at` needs times in the order of the states.
                let in_order = |own: &Retained| Retained { wall_ms: own.wall_ms.max(newest.wall_ms + 1), ..*own };
                found.newest_whole = manifest.checkpoints.last().map(in_order).map(|own| Rescued { own, manifest });
                break;
            }
            Err(error @ StoreError::Damaged(_)) => found.damage = found.damage.or(Some(error.to_string())),
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
