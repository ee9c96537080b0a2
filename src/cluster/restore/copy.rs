//! Starts a new cluster from a copy of another one's objects. The original is only read, and may be running.
//!
//! The copy has a cluster id of its own, so that no broker and no command accepts its database with the original's bucket.

use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::SortedMap;
use oncelog_store::StoreError;

use super::plan::{Objections, Plan, missing_advice, not_final};
use super::roots::Root;
use super::states::StateSource;
use super::survey::Survey;
use super::{LEAP, RestoreFencing, RestoreRequest, RestoreResult, database, refused};
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::packing::Usage;
use crate::journal::follower::first_row;
use crate::journal::format::{ObjectName, Piece};
use crate::services::backend::{BucketObjects, Unavailable};
use crate::services::bucket::Bucket;
use crate::state::spans::{ByteSpan, length};
use crate::{ClusterSetup, CommandProgress};

/// How many objects are copied side by side. Each is in memory meanwhile.
const COPIES: usize = 4;
const DATABASE_IN_USE: &str = "the database holds a cluster, which --into does not touch: set cluster.database to an empty \
                               database for the new cluster";
const TARGET_IN_USE: &str = "the bucket of --into holds something other than an unfinished copy of this cluster: \
    choose an empty prefix. If an earlier attempt has finished the copy, set cluster.bucket to it and restore \
    without --into";

/// Returns the plan, and the new cluster's folder.
pub(super) fn plan<'a>(
    setup: &'a ClusterSetup,
    request: RestoreRequest,
    target: &Arc<dyn BucketObjects>,
    objections: &mut Objections,
    progress: &'a dyn Fn(CommandProgress<'_>),
) -> Result<(Plan<'a>, Bucket), StoreError> {
    if request.is_final {
        objections.raise(not_final("the original can go on beside the copy"))?;
    }
    if (setup.connect)().identity()?.is_some() {
        objections.raise(DATABASE_IN_USE)?;
    }
    let original = database::find_bucket(&setup.objects, None)?.used_by(setup);
    let mut copy = Bucket::new(Arc::clone(target), &setup.fresh_id).used_by(setup);
    let folders = Bucket::used_among(target, &target.folders()?)?;
    if let Some(id) = folders.first() {
        let begun = Bucket::new(Arc::clone(target), id).used_by(setup);
        if folders.len() == 1 && begun.is_copy_of(&original)? && begun.manifests()?.is_empty() {
            copy = begun;
        } else {
            objections.raise(TARGET_IN_USE)?;
        }
    }
    let survey = Survey::take(original, None)?;
    let mut plan = Plan::make(setup, survey, RestoreRequest { is_final: false, ..request }, objections, progress)?;
    plan.outcome.fenced = RestoreFencing::Everybody;
    plan.outcome.undo_wall_ms = None;
    Ok((plan, copy))
}

/// Copies a state of the cluster in `setup`'s bucket to `target`, and starts its journal in `setup`'s database, which must
/// be empty. A copy that was interrupted goes on where it has stopped.
pub fn restore_into(
    setup: &ClusterSetup,
    request: RestoreRequest,
    target: &Arc<dyn BucketObjects>,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<RestoreResult, StoreError> {
    let (mut plan, copy) = plan(setup, request, target, &mut Objections::Refuse, progress)?;
    plan.states.unload();
    let original = &plan.states.survey.bucket;
    let mut manifest = plan.states.manifest(&plan.chosen.state.source)?;
    copy.begin_copy_of(original)?;
    let mut missing_objects = copy_objects(setup, original, &copy, &manifest, progress)?;
    let highest = copy.highest_claim(plan.states.survey.manifests.highest.number)?;
    let number = highest.saturating_add(LEAP);
    if let StateSource::Saved(moment) = &plan.chosen.state.source
        && moment.has_tail()
    {
        manifest = moment.upload(setup, original, &copy, manifest, number - 1)?;
        // The tail names the objects of large appends.
        missing_objects = copy_objects(setup, original, &copy, &manifest, progress)?;
    }
    if missing_objects > 0 && !request.accepts_loss {
        return refused(missing_advice(missing_objects, ""));
    }

    progress(CommandProgress::Stage("writing the new journal"));
    manifest.mark_restored(&plan.notes.of_chosen);
    // The copy has no history, so its root can keep the time of its state.
    let root = Root::new(setup, manifest, &[], number, plan.outcome.wall_ms);
    root.put(&copy)?;
    copy.end_copy()?;
    let mut journal = (setup.connect)();
    journal.create(copy.id(), &first_row(root.own.at, root.own.wall_ms))?;
    if journal.identity()?.is_none_or(|identity| identity.id != copy.id()) {
        return refused(DATABASE_IN_USE);
    }
    Ok(RestoreResult { cluster_id: copy.id().to_owned(), missing_objects, ..plan.outcome })
}

/// An object to copy.
#[derive(Default)]
struct Named {
    pieces: Vec<Piece>,
    usage: Usage,
}

/// Returns how many objects are missing or wrong in the original.
fn copy_objects(
    setup: &ClusterSetup,
    original: &Bucket,
    copy: &Bucket,
    manifest: &Manifest,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<usize, StoreError> {
    let piece_pages: Vec<_> = manifest.piece_pages().collect();
    let mut missing = copy_pages(original, copy, manifest)?;
    let total = manifest.live_bytes();
    let mut done = 0;
    let mut next = Some(ObjectName::default());
    while let Some(first) = next {
        let window = original.data_from(first, setup.sizes.listed_objects)?;
        let names = window.names(first);
        let mut objects: SortedMap<ObjectName, Named> = SortedMap::new();
        let mut add = |ByteSpan { range, value }: ByteSpan<Piece>| {
            let named = objects.entry(value.object).or_default();
            named.pieces.push(value);
            named.usage.add(length(&range), &value);
        };
        manifest.loose_pieces().filter(|span| names.contains(&span.value.object)).for_each(&mut add);
        // The original may have collected a page meanwhile. Those that the copy lacks are counted already.
        copy.each_paged_piece(&piece_pages, &names, &mut add)?;
        done += skip_copied(copy, &mut objects)?;
        for next in objects.into_iter().collect::<Vec<_>>().chunks(COPIES) {
            progress(CommandProgress::Bytes { doing: "copying", done, total });
            let copy_one = |(name, named): &(ObjectName, Named)| copy_object(original, copy, name, &named.pieces);
            for is_copied in original.in_parallel(next, copy_one) {
                missing += usize::from(!is_copied?);
            }
            done += next.iter().map(|(_, named)| named.usage.used_bytes).sum::<u64>();
        }
        next = window.next;
    }
    progress(CommandProgress::Bytes { doing: "copying", done: total, total });
    Ok(missing)
}

/// Removes the objects that an earlier attempt has verified and copied, and returns the size of their pieces.
fn skip_copied(copy: &Bucket, objects: &mut SortedMap<ObjectName, Named>) -> Result<u64, StoreError> {
    let mut bytes = 0;
    let mut next = objects.keys().next().copied();
    while let Some(first) = next {
        let window = copy.data_from(first, copy.sizes.listed_objects)?;
        let copied = window.objects.iter().filter_map(|(name, _)| objects.remove(name));
        bytes += copied.map(|named| named.usage.used_bytes).sum::<u64>();
        next = window.next.and_then(|next| objects.range(next..).next()).map(|(name, _)| *name);
    }
    Ok(bytes)
}

/// Writes both objects of each page from one that is whole. Returns for how many there is none.
fn copy_pages(original: &Bucket, copy: &Bucket, manifest: &Manifest) -> Result<usize, StoreError> {
    let mut objects: SortedMap<(ObjectName, ObjectName), Vec<Piece>> = SortedMap::new();
    // The copy's root holds its records itself.
    for page in manifest.pages().filter(|page| !manifest.read_from.contains(page)) {
        objects.entry((page.piece.object, page.copy)).or_default().push(page.piece);
    }
    let copy_both = |((first, second), pieces): &((ObjectName, ObjectName), Vec<Piece>)| {
        if copy.has(&copy.data_name(second))? {
            return Ok(true);
        }
        for source in [first, second] {
            if let Some(bytes) = whole_object(original, source, pieces)? {
                copy.put_data(first, bytes.clone())?;
                return copy.put_data(second, bytes).map(|()| true);
            }
        }
        Ok(false)
    };
    let mut missing = 0;
    for next in objects.into_iter().collect::<Vec<_>>().chunks(COPIES) {
        for is_copied in original.in_parallel(next, copy_both) {
            missing += usize::from(!is_copied?);
        }
    }
    Ok(missing)
}

/// Returns the object if it has all of `pieces`.
fn whole_object(bucket: &Bucket, name: &ObjectName, pieces: &[Piece]) -> Result<Option<Bytes>, Unavailable> {
    Ok(bucket.object(name)?.filter(|bytes| pieces.iter().all(|piece| bucket.piece_in(piece, Some(bytes), 0).is_ok())))
}

/// Returns false, and copies nothing, unless the object is whole.
fn copy_object(original: &Bucket, copy: &Bucket, name: &ObjectName, pieces: &[Piece]) -> Result<bool, Unavailable> {
    whole_object(original, name, pieces)?.map_or(Ok(false), |bytes| copy.put_data(name, bytes).map(|()| true))
}
