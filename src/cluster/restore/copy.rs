//! Starts a new cluster from a copy of another one's objects. The original is only read, and may be running.
//!
//! The copy has a cluster id of its own, so that no broker and no command accepts its database with the original's bucket.

use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_store::{StoreError, parallel};

use super::plan::{Objections, Plan, missing_advice, not_final};
use super::survey::Survey;
use super::{Fenced, LEAP, RestoreRequest, Restored, database, put_root, refused};
use crate::backend::Objects;
use crate::bucket::Bucket;
use crate::cache::as_usize;
use crate::follower::first_row;
use crate::format::{ObjectName, Piece};
use crate::manifest::Manifest;
use crate::{Progress, Setup};

/// How many objects are copied side by side. Each is in memory meanwhile.
const COPIES: usize = 4;
const DATABASE_IN_USE: &str = "the database holds a cluster, which --into does not touch: set cluster.database to an empty \
                               database for the new cluster";
const TARGET_IN_USE: &str = "the bucket of --into holds something else than an unfinished copy of this cluster: choose an \
                             empty prefix. If an earlier attempt has finished the copy, set cluster.bucket to it and \
                             restore without --into";

/// Returns the plan, and the new cluster's folder.
pub(super) fn plan(
    setup: &Setup,
    request: RestoreRequest,
    target: &Arc<dyn Objects>,
    objections: &mut Objections,
    progress: &dyn Fn(Progress<'_>),
) -> Result<(Plan, Bucket), StoreError> {
    if request.is_final {
        objections.raise(not_final("the original can go on beside the copy"))?;
    }
    if (setup.connect)().identity()?.is_some() {
        objections.raise(DATABASE_IN_USE)?;
    }
    let original = database::find_bucket(setup, None)?;
    let mut copy = Bucket::new(Arc::clone(target), &setup.fresh_id);
    let folders = target.folders()?;
    if let Some(id) = folders.first() {
        let begun = Bucket::new(Arc::clone(target), id);
        if folders.len() == 1 && begun.is_copy_of(&original)? && begun.manifests()?.is_empty() {
            copy = begun;
        } else {
            objections.raise(TARGET_IN_USE)?;
        }
    }
    let survey = Survey::take(original, None, request.at_wall_ms)?;
    let mut plan = Plan::make(setup, survey, RestoreRequest { is_final: false, ..request }, objections, progress)?;
    plan.outcome.fenced = Fenced::Everybody;
    plan.outcome.undo_wall_ms = None;
    Ok((plan, copy))
}

/// Copies a state of the cluster in `setup`'s bucket to `target`, and starts its journal in `setup`'s database, which must
/// be empty. A copy that was interrupted goes on where it has stopped.
pub fn restore_into(
    setup: &Setup,
    request: RestoreRequest,
    target: &Arc<dyn Objects>,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Restored, StoreError> {
    let (plan, copy) = plan(setup, request, target, &mut Objections::Refuse, progress)?;
    let original = &plan.survey.bucket;
    let mut manifest = plan.manifest().clone();
    copy.begin_copy_of(original)?;
    let mut missing_objects = copy_objects(setup, original, &copy, &manifest, progress)?;
    let highest = copy.data()?.last().map_or(0, |(name, _)| name.claim).max(plan.survey.choice.highest.number);
    let number = highest.saturating_add(LEAP);
    let moment = &plan.survey.choice.moment;
    if plan.takes_moment() && moment.has_tail() {
        manifest = moment.upload(setup, original, &copy, manifest, number - 1)?;
        // The tail names the objects of large appends.
        missing_objects = copy_objects(setup, original, &copy, &manifest, progress)?;
    }
    if missing_objects > 0 && !request.force {
        return refused(missing_advice(missing_objects));
    }

    progress(Progress::Stage("writing the new journal"));
    manifest.mark_restored();
    let root = put_root(setup, &copy, manifest, Vec::new(), number, setup.timing.now().wall_ms)?;
    copy.end_copy()?;
    let mut journal = (setup.connect)();
    journal.create(copy.id(), &first_row(root.at, root.wall_ms))?;
    if journal.identity()?.is_none_or(|identity| identity.id != copy.id()) {
        return refused(DATABASE_IN_USE);
    }
    Ok(Restored { cluster_id: copy.id().to_owned(), missing_objects, ..plan.outcome })
}

/// Returns how many objects are missing or wrong in the original.
fn copy_objects(
    setup: &Setup,
    original: &Bucket,
    copy: &Bucket,
    manifest: &Manifest,
    progress: &dyn Fn(Progress<'_>),
) -> Result<usize, StoreError> {
    let mut objects: SortedMap<ObjectName, Vec<Piece>> = SortedMap::new();
    for span in manifest.pieces() {
        objects.entry(span.value.object).or_default().push(span.value);
    }
    // An earlier attempt has verified what it has copied.
    for (name, _) in copy.data()? {
        objects.remove(&name);
    }
    let objects: Vec<(ObjectName, Vec<Piece>)> = objects.into_iter().collect();
    let size = |(_, pieces): &(ObjectName, Vec<Piece>)| pieces.first().map_or(0, |piece| u64::from(piece.object_bytes));
    let total = objects.iter().map(size).sum();
    let mut done = 0;
    let mut missing = 0;
    for next in objects.chunks(COPIES) {
        progress(Progress::Bytes { doing: "copying", done, total });
        for is_copied in parallel::map(setup.cache.sizes().threads, next.iter().collect(), |(name, pieces)| {
            copy_object(original, copy, name, pieces)
        }) {
            missing += usize::from(!is_copied?);
        }
        done += next.iter().map(size).sum::<u64>();
    }
    progress(Progress::Bytes { doing: "copying", done, total });
    Ok(missing)
}

/// Returns false, and copies nothing, unless the object has all of `pieces`.
fn copy_object(original: &Bucket, copy: &Bucket, name: &ObjectName, pieces: &[Piece]) -> Result<bool, StoreError> {
    let Some(bytes) = original.object(name)? else { return Ok(false) };
    let is_whole = |piece: &Piece| {
        let start = as_usize(piece.offset.into());
        let range = start..start + as_usize(piece.length.into());
        original.verified(piece, (range.end <= bytes.len()).then(|| bytes.slice(range))).is_ok()
    };
    if !pieces.iter().all(is_whole) {
        return Ok(false);
    }
    copy.put_data(name, bytes)?;
    Ok(true)
}
