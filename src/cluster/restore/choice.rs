//! Reads which checkpoints and rescues the bucket has, and chooses among them.
//!
//! The bucket may be a replica, which gets objects in any order. So a manifest can lack its pages or its records, and can list
//! checkpoints whose manifests are not there.

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use super::refused;
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::Moment;
use crate::journal::format::{ObjectName, RetainedCheckpoint};
use crate::services::backend::{FramePosition, HaltReason};
use crate::services::bucket::Bucket;

pub(super) const TOO_EARLY: &str = "no checkpoint is that old: `oncelog cluster history` lists the available states";

pub(super) struct Manifests {
    /// The retained checkpoints whose manifests are there. The last is `newest`.
    pub(super) checkpoints: Vec<RetainedCheckpoint>,
    /// Those of all manifests, oldest first.
    pub(super) positions: Vec<FramePosition>,
    /// The position of the newest manifest.
    pub(super) highest: FramePosition,
    /// The newest checkpoint from which a broker can start.
    pub(super) newest: RetainedCheckpoint,
}

/// Turns damage into `None`.
pub(super) fn unless_damaged<T>(result: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match result {
        Err(StoreError::Damaged(_)) => Ok(None),
        result => result.map(Some),
    }
}

/// No broker can start without all of `meta.db`, so not even `--accept-loss` accepts that.
fn with_whole_meta(bucket: &Bucket, manifest: Manifest) -> Result<Manifest, StoreError> {
    manifest.meta.all().iter().try_for_each(|span| bucket.piece(&span.value).map(drop))?;
    manifest.meta_layers.pages.iter().try_for_each(|page| bucket.page(page).map(drop))?;
    Ok(manifest)
}

/// Garbage collection reads the manifests of the oldest checkpoint and of the roots, so a new list must name none that is
/// absent. The checkpoint after an absent root keeps that root's objects in its place.
fn without_absent(listed: Vec<RetainedCheckpoint>, positions: &[FramePosition]) -> Vec<RetainedCheckpoint> {
    let mut present = Vec::new();
    let mut follows_absent_root = false;
    for checkpoint in listed {
        let is_root = checkpoint.is_root || follows_absent_root;
        let is_present = positions.binary_search(&checkpoint.at).is_ok();
        follows_absent_root = is_root && !is_present;
        if is_present {
            present.push(RetainedCheckpoint { is_root, ..checkpoint });
        }
    }
    present
}

impl Manifests {
    pub(super) fn read(bucket: &Bucket) -> Result<Self, StoreError> {
        if bucket.is_draft()? {
            return refused(HaltReason::Draft.advice());
        }
        let positions = bucket.manifests()?;
        let readable = bucket.newest_whole(&positions, |_, manifest| with_whole_meta(bucket, manifest))?;
        let listed = readable.map(|manifest| manifest.checkpoints).unwrap_or_default();
        let Some((&highest, &newest)) = positions.last().zip(listed.last()) else {
            return refused("the bucket has no checkpoint");
        };
        Ok(Self { checkpoints: without_absent(listed, &positions), positions, highest, newest })
    }

    pub(super) fn listed(&self, at: FramePosition) -> Option<RetainedCheckpoint> {
        self.checkpoints.iter().find(|checkpoint| checkpoint.at == at).copied()
    }

    /// Returns the checkpoint at this position, if a broker could start from it.
    pub(super) fn startable(
        &self,
        bucket: &Bucket,
        at: FramePosition,
    ) -> Result<Option<RetainedCheckpoint>, StoreError> {
        if at >= self.newest.at {
            return Ok(Some(self.newest).filter(|newest| newest.at == at));
        }
        let manifest = unless_damaged(bucket.manifest(at).and_then(|manifest| with_whole_meta(bucket, manifest)))?;
        Ok(manifest.and_then(|manifest| manifest.checkpoints.last().copied()))
    }

    /// Chooses the last saved state that is not newer than `at_wall_ms`.
    ///
    /// The history is thinned out, so the only whole checkpoint of a replica that lags may be one that `newest` no longer
    /// lists. Garbage collection may be about to delete such a checkpoint, so only its exact time chooses it.
    pub(super) fn moment(&self, bucket: &Bucket, at_wall_ms: i64) -> Result<Option<Moment>, StoreError> {
        let listed = Moment::find(bucket, &self.checkpoints, at_wall_ms)?;
        if listed.as_ref().is_some_and(|listed| listed.wall_ms == at_wall_ms) {
            return Ok(listed);
        }
        let after = listed.as_ref().map(|listed| listed.base.at);
        let Some(next) = self.checkpoints.iter().find(|checkpoint| Some(checkpoint.at) > after) else {
            return Ok(listed);
        };
        for at in self.positions.iter().rev().filter(|at| Some(**at) > after && **at < next.at) {
            let manifest = unless_damaged(bucket.manifest(*at))?;
            match manifest.and_then(|manifest| manifest.checkpoints.last().copied()) {
                Some(own) if own.wall_ms == at_wall_ms => return Ok(Some(Moment::of(own))),
                Some(own) if own.wall_ms < at_wall_ms => break,
                Some(_) | None => {}
            }
        }
        Ok(listed)
    }

    /// Returns the newest checkpoint up to a time of which the bucket has all objects.
    ///
    /// It need not be among `checkpoints`.
    pub(super) fn newest_whole(
        &self,
        bucket: &Bucket,
        until_wall_ms: i64,
    ) -> Result<Option<RetainedCheckpoint>, StoreError> {
        let mut missing: Option<ObjectName> = None;
        for at in self.positions.iter().rev().filter(|at| **at <= self.newest.at) {
            if self.listed(*at).is_some_and(|listed| listed.wall_ms > until_wall_ms) {
                continue;
            }
            let Some(manifest) = unless_damaged(bucket.manifest(*at))? else { continue };
            let own = manifest.checkpoints.last().copied().filter(|own| own.wall_ms <= until_wall_ms);
            // Many checkpoints share an old object, and each comparison lists the whole bucket.
            if own.is_none() || missing.map_or(Ok(false), |name| names_object(bucket, &manifest, name))? {
                continue;
            }
            let usage = bucket.usage_of(&manifest)?;
            missing = usage.oldest_missing.or(missing);
            let is_whole = usage.missing == 0 || is_in(Bug::ManifestTakenForWhole);
            if is_whole && unless_damaged(with_whole_meta(bucket, manifest))?.is_some() {
                return Ok(own);
            }
        }
        Ok(None)
    }
}

fn names_object(bucket: &Bucket, manifest: &Manifest, name: ObjectName) -> Result<bool, StoreError> {
    let mut is_named = manifest.loose_pieces().any(|span| span.value.object == name);
    if !is_named {
        let pages: Vec<_> = manifest.piece_pages().collect();
        bucket.each_paged_piece(&pages, &(name..name.successor()), &mut |_| is_named = true)?;
    }
    Ok(is_named)
}

/// Chooses the last saved state that is not newer than `at_wall_ms`, and returns it with the manifest of its base.
pub(super) fn choose(bucket: &Bucket, at_wall_ms: i64) -> Result<(Moment, Manifest), StoreError> {
    let Some(moment) = Manifests::read(bucket)?.moment(bucket, at_wall_ms)? else { return refused(TOO_EARLY) };
    match bucket.manifest(moment.base.at).and_then(|manifest| with_whole_meta(bucket, manifest)) {
        Err(error @ StoreError::Damaged(_)) => refused(format!("{error}: choose another time")),
        manifest => Ok((moment, manifest?)),
    }
}

/// A rescue from which a broker could start.
pub(super) struct Rescued {
    pub(super) own: RetainedCheckpoint,
}

impl Rescued {
    /// Whether the rescue has the frame at `at`, and more. All frames from its leader's claim on are that leader's, so one
    /// of another writer among them belongs to a cluster that went on without the rescued frames.
    pub(super) fn goes_beyond(&self, at: FramePosition) -> bool {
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

pub(super) fn find_rescues(bucket: &Bucket, newest: RetainedCheckpoint) -> Result<Rescues, StoreError> {
    let mut found = Rescues::default();
    let mut positions = bucket.rescues()?;
    positions.retain(|at| at.number > newest.at.number || is_in(Bug::StaleRescueRestored));
    for at in positions.into_iter().rev() {
        match bucket.rescue(at).and_then(|manifest| with_whole_meta(bucket, manifest)) {
            Ok(manifest) => {
                // Leaders' clocks differ, and `--at` needs times in the order of the states.
                let in_order = |own: &RetainedCheckpoint| RetainedCheckpoint {
                    wall_ms: own.wall_ms.max(newest.wall_ms + 1),
                    ..*own
                };
                found.newest_whole = manifest.checkpoints.last().map(in_order).map(|own| Rescued { own });
                break;
            }
            Err(error @ StoreError::Damaged(_)) => found.damage = found.damage.or(Some(error.to_string())),
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
