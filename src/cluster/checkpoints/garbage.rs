//! Deletes the objects that no retained checkpoint needs.
//!
//! An object is garbage if it is below the oldest checkpoint's floor, and neither that checkpoint nor a root names it. No
//! retained or later state can name it then, so even a deposed leader may finish a collection.
//!
//! A rescue beyond the newest checkpoint is such a later state. An earlier one is garbage or keeps its objects as a root does,
//! as `emergency_snapshots.rs` decides. All signs but the last are garbage.
//!
//! A collection lists a window of objects, reads the pages that may name them, deletes, and goes on with the next window.
//! It lists only the names around what has changed since this leader's last one, so old data costs it nothing. The first
//! lists all, and so does one each day, which finds what a deposed leader has uploaded late.

use std::sync::Arc;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::StoreError;

use crate::checkpoints::checkpoint::{FinishedCheckpoint, check_layers};
use crate::checkpoints::emergency_snapshots::{Lineage, SnapshotFate};
use crate::checkpoints::history::{age_of_oldest, time_since};
use crate::checkpoints::named::Named;
use crate::checkpoints::packing::{NameRanges, Usage};
use crate::checkpoints::tails::TailName;
use crate::journal::evidence::JournalEvidence;
use crate::journal::format::{ObjectName, PiecePage, RetainedCheckpoint};
use crate::journal::writer::LeaderWriter;
use crate::services::backend::FramePosition;
use crate::services::bucket::{Bucket, PAGES_AT_ONCE};
use crate::state::notes::PurgeNote;
use crate::state::spans::{ByteSpan, length};

const FULL_COLLECTION_MS: i64 = 86_400_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CollectedGarbage {
    pub deleted_objects: usize,
    /// The size of the objects that are left.
    pub stored_bytes: u64,
    /// No object is left with bytes that were deleted before this time.
    pub erased_until_wall_ms: Option<i64>,
    /// From when the deadline runs for the oldest deleted bytes that may be left, on the history's clock.
    pub erasing_since_mono_ms: i64,
}

/// The objects below a name that no upload gets any more.
#[derive(Clone, Copy, Default)]
struct Total {
    below: ObjectName,
    objects: usize,
    bytes: u64,
}

/// What a leader remembers of its last collection.
pub(crate) struct LastCollection {
    /// By the oldest checkpoint, the roots and the kept rescues.
    named: Named,
    floor: ObjectName,
    total: Total,
    /// When the last one began that has listed all objects.
    full_mono_ms: i64,
    layers_read_mono_ms: i64,
}

enum Stage {
    /// The window takes in the objects from this name on.
    Listing(ObjectName),
    /// The pages that may name objects of the window. Afterwards the listing goes on, unless it has ended.
    Reading { pages: Vec<ByteSpan<Arc<PiecePage>>>, next: Option<ObjectName> },
}

/// A collection under way. A leader runs one at a time, and may take checkpoints between its steps.
pub struct GarbageCollection {
    /// What is known once it has ended.
    own: LastCollection,
    /// The total has the objects below this name already.
    counted: ObjectName,
    due: NameRanges,
    stage: Stage,
    /// The listed objects below the floor.
    window: SortedMap<ObjectName, Usage>,
    collected: CollectedGarbage,
}

impl GarbageCollection {
    /// Deletes all but the objects with pieces and pages. If a manifest cannot be read, nothing is deleted.
    pub fn begin(writer: &LeaderWriter, finished: &FinishedCheckpoint) -> Result<Self, StoreError> {
        let bucket = &writer.replicated_state.bucket;
        let (Some(oldest), Some(newest)) = (finished.checkpoints.first(), finished.checkpoints.last()) else {
            return Err(StoreError::broken_invariant(&"a checkpoint does not list itself"));
        };
        let mono_ms = writer.replicated_state.now().mono_ms;
        // A small bucket is listed with one request.
        let is_of_use = |last: &LastCollection| {
            mono_ms - last.full_mono_ms < FULL_COLLECTION_MS && last.total.objects > bucket.sizes.listed_objects / 5
        };
        // If this collection does not end, the next one lists everything.
        let last = writer.last_collection.lock().take();
        let is_recent = |then_ms: &i64| mono_ms - then_ms < FULL_COLLECTION_MS;
        let layers_read = last.as_ref().map(|last| last.layers_read_mono_ms).filter(is_recent);
        check_layers(writer, layers_read.is_none())?;
        let last = last.filter(is_of_use);

        let mut named = Named::default();
        let history_ms = writer.replicated_state.limits().history_ms;
        let mut age_ms = age_of_oldest(&finished.checkpoints, history_ms);
        age_ms += writer.replicated_state.now().wall_ms.saturating_sub(newest.wall_ms).max(0);
        let is_source = |it: &&RetainedCheckpoint| it.at == oldest.at || it.is_root && !is_in(Bug::RootsCollected);
        for checkpoint in finished.checkpoints.iter().filter(is_source) {
            let manifest = bucket.manifest(checkpoint.at)?;
            named.add(&manifest);
            if let Some(purge) = PurgeNote::of(&manifest).filter(|_| checkpoint == oldest) {
                age_ms += time_since(purge.began_wall_ms, &manifest.checkpoints, history_ms);
            }
        }
        let mut collected = delete_manifests(writer, finished, &mut named)?;
        let purged_until = |note: &Option<PurgeNote>| Some(note.filter(|note| note.is_complete)?.began_wall_ms);
        // A note may be from a clock that was ahead.
        let of_checkpoints = finished.checkpoints.iter().map(|checkpoint| Some(checkpoint.wall_ms));
        collected.erased_until_wall_ms = named.purges.iter().map(purged_until).chain(of_checkpoints).min().flatten();
        collected.erasing_since_mono_ms = mono_ms - age_ms;

        let total = last.as_ref().map(|last| last.total).unwrap_or_default();
        let mut due = vec![total.below..=ObjectName::HIGHEST];
        if let Some(last) = &last {
            due.extend(last.named.given_up(&named));
            if last.floor < oldest.floor {
                due.push(last.floor..=oldest.floor);
            }
        }
        let full_mono_ms = last.map_or(mono_ms, |last| last.full_mono_ms);
        let own = LastCollection {
            named,
            floor: oldest.floor,
            total: Total { below: newest.floor, ..total },
            full_mono_ms,
            layers_read_mono_ms: layers_read.unwrap_or(mono_ms),
        };
        let stage = Stage::Listing(ObjectName::default());
        Ok(Self { own, counted: total.below, due: NameRanges::of(due), stage, window: SortedMap::new(), collected })
    }

    /// Returns the outcome after the last step. After `Busy` the step can be repeated.
    pub fn step(&mut self, writer: &LeaderWriter) -> Result<Option<CollectedGarbage>, StoreError> {
        let bucket = &writer.replicated_state.bucket;
        match &mut self.stage {
            Stage::Listing(from) => {
                let from = *from;
                self.list(bucket, from)?;
            }
            Stage::Reading { pages, .. } if !pages.is_empty() => read_next_pages(bucket, pages, &mut self.window)?,
            Stage::Reading { next, .. } => {
                let next = *next;
                self.delete(writer)?;
                let Some(next) = next else { return Ok(Some(self.end(writer))) };
                self.stage = Stage::Listing(next);
            }
        }
        Ok(None)
    }

    fn list(&mut self, bucket: &Bucket, from: ObjectName) -> Result<(), StoreError> {
        let listed = bucket.data_from(self.due.first_from(from).unwrap_or(from), bucket.sizes.listed_objects)?;
        for (name, object_bytes) in listed.objects.into_iter().filter(|(name, _)| self.due.contains(*name)) {
            if name >= self.own.total.below {
                self.collected.stored_bytes += object_bytes;
            } else if name >= self.counted {
                self.own.total.objects += 1;
                self.own.total.bytes += object_bytes;
            }
            if name < self.own.floor || is_in(Bug::CollectedAboveFloor) {
                let usage = self.own.named.of_loose_pieces.get(&name).copied().unwrap_or_default();
                self.window.insert(name, Usage { object_bytes, ..usage });
            }
        }
        self.stage = match listed.next {
            Some(next) if self.window.len() < bucket.sizes.window_objects => Stage::Listing(next),
            next => {
                let may_name = |span: &&ByteSpan<Arc<PiecePage>>| {
                    self.window.range(span.value.objects.clone()).next().is_some() && !is_in(Bug::PagedPiecesCollected)
                };
                Stage::Reading { pages: self.own.named.piece_pages.iter().filter(may_name).cloned().collect(), next }
            }
        };
        Ok(())
    }

    fn delete(&mut self, writer: &LeaderWriter) -> Result<(), StoreError> {
        let bucket = &writer.replicated_state.bucket;
        let copies = &self.own.named.copies;
        for (name, copy) in self.window.keys().filter_map(|name| Some((name, copies.get(name)?))) {
            if !self.window.contains_key(copy) {
                replace_if_lost(bucket, copy, name)?;
            }
        }
        let has_pages = |name: &ObjectName| copies.contains_key(name) && !is_in(Bug::NamedPageCollected);
        let is_garbage = |(name, usage): &(&ObjectName, &Usage)| usage.pieces == 0 && !has_pages(name);
        let garbage: Vec<(&ObjectName, &Usage)> = self.window.iter().filter(is_garbage).collect();
        bucket.delete_data(&garbage.iter().map(|(name, _)| **name).collect::<Vec<ObjectName>>())?;
        self.collected.deleted_objects += garbage.len();
        let total = &mut self.own.total;
        total.objects = total.objects.saturating_sub(garbage.len());
        total.bytes = total.bytes.saturating_sub(garbage.iter().map(|(_, usage)| usage.object_bytes).sum());
        self.window.clear();
        Ok(())
    }

    fn end(&mut self, writer: &LeaderWriter) -> CollectedGarbage {
        let named = std::mem::take(&mut self.own.named);
        *writer.last_collection.lock() = Some(LastCollection { named, ..self.own });
        CollectedGarbage { stored_bytes: self.collected.stored_bytes + self.own.total.bytes, ..self.collected }
    }
}

/// The manifests go before their objects, so that every one that is there has them. Counts the tails.
fn delete_manifests(
    writer: &LeaderWriter,
    finished: &FinishedCheckpoint,
    named: &mut Named,
) -> Result<CollectedGarbage, StoreError> {
    let bucket = &writer.replicated_state.bucket;
    let newest = finished.at.number;
    let retained: SortedSet<i64> = finished.checkpoints.iter().map(|checkpoint| checkpoint.at.number).collect();
    let mut manifests = bucket.manifests()?;
    if !manifests.contains(&finished.at) && !is_in(Bug::BucketTakenOnTrust) {
        return Err(StoreError::Busy(format!("the bucket does not list checkpoint {newest}")));
    }
    let is_dropped = |number: i64| number < newest && !retained.contains(&number);
    delete_rescues(writer, finished, &manifests, named)?;
    manifests.retain(|at| is_dropped(at.number));
    bucket.delete_manifests(&manifests)?;
    let (old_tails, tails): (Vec<_>, Vec<_>) = bucket.tails()?.into_iter().partition(|(name, _)| is_dropped(name.base));
    bucket.delete_tails(&old_tails.iter().map(|(name, _)| *name).collect::<Vec<TailName>>())?;
    let mut signs = bucket.signs()?;
    signs.pop();
    bucket.delete_signs(&signs)?;
    let stored_bytes = tails.iter().map(|(_, bytes)| bytes).sum();
    Ok(CollectedGarbage { deleted_objects: old_tails.len(), stored_bytes, ..CollectedGarbage::default() })
}

/// Deletes the needless rescues, and adds what the others name.
fn delete_rescues(
    writer: &LeaderWriter,
    finished: &FinishedCheckpoint,
    manifests: &[FramePosition],
    named: &mut Named,
) -> Result<(), StoreError> {
    let bucket = &writer.replicated_state.bucket;
    let is_passed = |at: &FramePosition| at.number <= finished.at.number || is_in(Bug::LatestRescueCollected);
    let (passed, later): (Vec<FramePosition>, Vec<FramePosition>) = bucket.rescues()?.into_iter().partition(is_passed);
    // A deposed leader may have uploaded one since the claim.
    writer.halt_if_behind(&JournalEvidence::of_rescues(later))?;
    let terms = writer.replicated_state.state.lock().directory.terms();
    let lineage = Lineage { checkpoints: &finished.checkpoints, terms: &terms, manifests };
    let mut needless = Vec::new();
    let mut waiting = None;
    for at in passed {
        match lineage.fate_of(bucket, at, &mut |at| writer.control.lock().contains(at))? {
            SnapshotFate::Needless => {
                needless.push(at);
                continue;
            }
            SnapshotFate::Replaced => {}
            SnapshotFate::Waiting => waiting = Some(at.number),
        }
        match bucket.rescue(at) {
            Ok(manifest) => named.add(&manifest),
            Err(StoreError::Damaged(damage)) if !damage.is_failed_read() => {
                tracing::warn!(why = damage.why, "a rescue is kept without its objects");
            }
            Err(error) => return Err(error),
        }
    }
    let before = std::mem::replace(&mut *writer.waiting_rescue.lock(), waiting);
    if let Some(why) = waiting.filter(|_| before != waiting).and_then(|frame| SnapshotFate::Waiting.sentence(frame)) {
        tracing::error!("{why}");
    }
    Ok(bucket.delete_rescues(&needless)?)
}

/// Counts the pieces of the next pages. A page that is lost may be put back, so it keeps all objects that it could name.
fn read_next_pages(
    bucket: &Bucket,
    pages: &mut Vec<ByteSpan<Arc<PiecePage>>>,
    window: &mut SortedMap<ObjectName, Usage>,
) -> Result<(), StoreError> {
    let next = pages.split_off(pages.len().saturating_sub(PAGES_AT_ONCE));
    let mut outcome = Ok(());
    for (pieces, page) in bucket.read_pages(&next).into_iter().zip(next) {
        match pieces {
            Ok(pieces) => pieces.iter().for_each(|ByteSpan { range, value }| {
                if let Some(usage) = window.get_mut(&value.object) {
                    usage.add(length(range), value);
                }
            }),
            Err(StoreError::Damaged(_)) => {
                for (_, usage) in window.iter_mut().filter(|(name, _)| page.value.objects.contains(name)) {
                    usage.pieces += 1;
                }
            }
            Err(error) => {
                pages.push(page);
                outcome = Err(error);
            }
        }
    }
    outcome
}

fn replace_if_lost(bucket: &Bucket, name: &ObjectName, copy: &ObjectName) -> Result<(), StoreError> {
    if bucket.has(&bucket.data_name(name))? {
        return Ok(());
    }
    let bytes = match bucket.object(copy) {
        Err(_) if bucket.faulty.contains(&bucket.data_name(copy)) => None,
        bytes => bytes?,
    };
    if let Some(bytes) = bytes {
        bucket.put_data(name, bytes)?;
        tracing::warn!(
            object = bucket.data_name(name),
            "an object with pages was missing, and its copy has replaced it"
        );
    }
    Ok(())
}
