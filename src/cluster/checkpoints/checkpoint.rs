//! A checkpoint copies the state at one position to the bucket, so that the journal before it can be trimmed.
//!
//! 1. **Cut.** Under the lock of the state, mark the queue, list the files, and hold the chunks that no piece covers.
//!    Once the cut is confirmed, bring the replica to that point and copy its changes within the cache.
//! 2. **Upload** the held bytes, also those of files that were removed meanwhile, and send a `Stored` entry for each piece.
//!    The pieces of sparse, purged and faulty objects are uploaded again, from the cache if it has them.
//! 3. **Page** the long lists of pieces, and send a `Paged` entry for each page. Upload the changes of `meta.db`.
//! 4. **Confirm** those entries, and only then upload the manifest with its new layer. Every broker past them names the same
//!    objects, whether it has started from this manifest or not. Garbage collection relies on that.
//! 5. **Retain** it, by confirming the new list of checkpoints. The state before any deletion since the last one is saved by then.
//!
//! Format 1 has neither pages nor layers.

use std::io;
use std::ops::Range;

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::checkpoints::cut::{Cut, Leading, Part, unreadable, upload};
use crate::checkpoints::history::{read_history, retain};
use crate::checkpoints::layers::{Layers, NewLayer};
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::pages::{Run, due_runs, upload_next_runs};
use crate::checkpoints::tails::reaches;
use crate::journal::evidence::JournalEvidence;
use crate::journal::format::{Entry, FileNumber, ObjectName, PAGED, Page, Piece, RetainedCheckpoint};
use crate::journal::writer::LeaderWriter;
use crate::services::backend::{FramePosition, Unavailable};
use crate::state::replicated_state::{LockedState, ReplicatedState};

/// A checkpoint under way. A leader runs one at a time.
pub struct CheckpointRun {
    cut: Cut,
    floor: ObjectName,
    wall_ms: i64,
    cut_before: FramePosition,
    /// The pieces that are still to be paged. They are known when all are uploaded.
    runs: Option<Vec<Run>>,
    /// The changes of the manifest's records. They are known when it lists itself.
    layer: Option<NewLayer>,
}

/// What a leader remembers of its last checkpoint in a format with layers.
#[derive(Default)]
pub(crate) struct LastCheckpoint {
    checkpoints: Vec<RetainedCheckpoint>,
    layers: Layers,
    meta_layers: Layers,
}

impl LastCheckpoint {
    fn pages(&self) -> Vec<Page> {
        [self.layers.pages(), self.meta_layers.pages()].concat()
    }

    pub(crate) fn forget_layers(&mut self) {
        self.layers = Layers::default();
        self.meta_layers = Layers::default();
    }
}

/// Has the next checkpoint upload everything if a page of the last one's layers is lost, because all later ones would
/// share it. Without `reads_them`, it only asks whether their objects exist.
pub(crate) fn check_layers(writer: &LeaderWriter, reads_them: bool) -> Result<(), StoreError> {
    let bucket = &writer.replicated_state.bucket;
    let pages = writer.last_checkpoint.lock().as_ref().map(LastCheckpoint::pages).unwrap_or_default();
    for piece in pages.iter().flat_map(Page::pieces) {
        let object = bucket.data_name(&piece.object);
        let is_whole =
            if reads_them { bucket.close_pieces(&[piece])?.iter().all(Result::is_ok) } else { bucket.has(&object)? };
        if !is_whole && let Some(last) = &mut *writer.last_checkpoint.lock() {
            tracing::warn!(object, "an object is faulty, so the next checkpoint uploads its contents again");
            last.forget_layers();
            break;
        }
    }
    Ok(())
}

/// A checkpoint that is retained.
#[derive(Debug, Clone)]
pub struct FinishedCheckpoint {
    pub at: FramePosition,
    /// The confirmed list of checkpoints.
    pub checkpoints: Vec<RetainedCheckpoint>,
    /// The size of all files.
    pub live_bytes: u64,
}

impl CheckpointRun {
    /// Takes the cut. After `Busy` the leader can go on, and try again later. So it can after `Damaged`, which means that the
    /// bucket lacks the last checkpoint.
    pub fn begin(writer: &LeaderWriter) -> Result<Self, StoreError> {
        let replicated_state = &writer.replicated_state;
        let manifests = replicated_state.bucket.manifests()?;
        // Going on would delete the objects of a history that this journal does not lead to.
        writer.halt_if_behind(&JournalEvidence::of_checkpoint(manifests.last().copied()))?;
        check_last_checkpoint(replicated_state, &manifests)?;
        let mut last = writer.last_checkpoint.lock();
        if last.is_none() && replicated_state.format() >= PAGED {
            let newest = replicated_state.counts().last_checkpoint;
            let checkpoints =
                newest.map_or(Ok(Vec::new()), |newest| read_history(&replicated_state.bucket, newest, &manifests))?;
            *last = Some(LastCheckpoint { checkpoints, ..LastCheckpoint::default() });
        }
        let faulty = replicated_state.bucket.faulty.take_due(replicated_state.now().mono_ms);
        if let Some(last) = last.as_mut().filter(|last| last.pages().iter().any(|page| page.is_in_any(&faulty))) {
            last.forget_layers();
        }
        let cut_before = if is_in(Bug::ManifestBeforeStored) { writer.last_cut() } else { FramePosition::default() };
        let mut floor = ObjectName::default();
        let mut wall_ms = 0;
        let at_cut = &mut |state: &mut LockedState| {
            state.queue.push(None);
            floor = writer.floor();
            wall_ms = state.queue.time_of_next(replicated_state.now().wall_ms);
        };
        let no_layers = Layers::default();
        let meta_layers = last.as_ref().map_or(&no_layers, |last| &last.meta_layers);
        let mut cut = Cut::take(replicated_state, Some(Leading { at_cut, writer, meta_layers, faulty }))?;
        if let Some(last) = &*last {
            cut.manifest.checkpoints.clone_from(&last.checkpoints);
        }
        Ok(Self { cut, floor, wall_ms, cut_before, runs: None, layer: None })
    }

    /// Uploads the next objects, or finishes the checkpoint. After `Busy` the step can be repeated.
    pub fn step(&mut self, writer: &LeaderWriter) -> Result<Option<FinishedCheckpoint>, StoreError> {
        writer.check()?;
        if !self.cut.objects.is_empty() {
            return self.upload_objects(writer).map(|()| None);
        }
        if self.cut.manifest.format >= PAGED && self.page_pieces(writer)? {
            return Ok(None);
        }
        match self.cut.meta_layer.as_mut().filter(|layer| layer.remaining() > 0) {
            Some(layer) => layer.upload_next(&|bytes| put_object(writer, bytes)).map(|()| None),
            None => self.finish(writer).map(Some),
        }
    }

    fn upload_objects(&mut self, writer: &LeaderWriter) -> Result<(), StoreError> {
        if is_in(Bug::CutHoldsNothing) {
            self.forget_removed(writer);
        }
        let objects = &mut self.cut.objects;
        let next = objects.split_off(objects.len().saturating_sub(writer.replicated_state.sizes().uploads));
        let mut outcome = Ok(());
        // No cut can come before the pieces are recorded, so a name need not stay open.
        let upload_one = |parts: Vec<Part>| (upload(&writer.replicated_state, writer.open_name().name, &parts), parts);
        for (uploaded, parts) in writer.replicated_state.in_parallel(next, upload_one) {
            match uploaded {
                Ok(pieces) => pieces.into_iter().try_for_each(|(file, piece)| self.record(writer, file, piece))?,
                Err(error) => {
                    self.cut.objects.push(parts);
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    fn forget_removed(&mut self, writer: &LeaderWriter) {
        let state = writer.replicated_state.state.lock();
        let files = &self.cut.manifest.files;
        let exists = |part: &Part| {
            part.file.and_then(|file| files.get(file)).is_none_or(|it| state.directory.file(it.number).is_some())
        };
        self.cut.objects.iter_mut().for_each(|parts| parts.retain(exists));
    }

    /// The number of objects that are still to be uploaded.
    pub fn remaining(&self) -> usize {
        self.cut.objects.len()
    }

    fn record(&mut self, writer: &LeaderWriter, file: Option<usize>, piece: Piece) -> Result<(), StoreError> {
        self.cut.manifest.put(file, piece);
        self.send(writer, file, piece.range(), |file, used| Entry::Stored { file, used, piece })
    }

    /// Uploads the next pages of pieces, and returns whether any were left.
    fn page_pieces(&mut self, writer: &LeaderWriter) -> Result<bool, StoreError> {
        let Cut { manifest, sealed, faulty, .. } = &mut self.cut;
        let find = || {
            due_runs(&manifest.files, &|file| sealed.contains(&file.number), faulty, writer.replicated_state.sizes())
        };
        let runs = self.runs.get_or_insert_with(find);
        if runs.is_empty() {
            return Ok(false);
        }
        let put = |bytes: &Bytes| put_object(writer, bytes);
        for (file, page) in upload_next_runs(&mut manifest.files, runs, &writer.replicated_state.bucket, &put)? {
            self.send(writer, Some(file), page.covered.clone(), |file, used| Entry::Paged { file, used, page })?;
        }
        Ok(true)
    }

    /// Tells all brokers where a range of the manifest's file is. What was truncated since the cut must not come back.
    fn send(
        &self,
        writer: &LeaderWriter,
        file: Option<usize>,
        range: Range<u64>,
        entry: impl FnOnce(FileNumber, Range<u64>) -> Entry,
    ) -> Result<(), StoreError> {
        let Some(listed) = file.and_then(|file| self.cut.manifest.files.get(file)) else { return Ok(()) };
        let mut state = writer.replicated_state.state.lock();
        let intact = state.directory.file(listed.number).map_or(0, |replicated| replicated.content.lock().intact);
        let used = range.start..if is_in(Bug::TruncatedBytesStored) { range.end } else { range.end.min(intact) };
        if used.is_empty() { Ok(()) } else { state.send(entry(listed.number, used)).map_err(unreadable) }
    }

    fn finish(&mut self, writer: &LeaderWriter) -> Result<FinishedCheckpoint, StoreError> {
        if !(is_in(Bug::ManifestBeforeStored) && writer.last_cut() != self.cut_before) {
            writer.confirm()?;
        }
        let replicated_state = &writer.replicated_state;
        let at = writer.last_cut();
        let own = RetainedCheckpoint { at, wall_ms: self.wall_ms, floor: self.floor, is_root: false };
        let manifest = &mut self.cut.manifest;
        if manifest.checkpoints.last() != Some(&own) {
            writer.save_deletions()?;
            let tails = reaches(&replicated_state.bucket.tails()?);
            manifest.checkpoints.push(own);
            retain(&mut manifest.checkpoints, replicated_state.setup.limits.history_ms, &tails);
        }
        if self.cut.meta_layer.is_some() {
            self.upload_layer(writer)?;
        }
        let manifest = &self.cut.manifest;
        let layers = self.layer.as_ref().map(NewLayer::pages).unwrap_or_default();
        replicated_state.witnessed(&|| replicated_state.bucket.put_manifest(at, manifest, &layers))?;
        let checkpoints = manifest.checkpoints.clone();
        let listed = if manifest.format >= PAGED { vec![own] } else { checkpoints.clone() };
        replicated_state.state.lock().send(Entry::Checkpoints(listed)).map_err(unreadable)?;
        replicated_state.forget_upload();
        let last = |(layer, meta): (NewLayer, NewLayer)| LastCheckpoint {
            checkpoints: checkpoints.clone(),
            layers: layer.into_layers(),
            meta_layers: meta.into_layers(),
        };
        *writer.last_checkpoint.lock() = self.layer.take().zip(self.cut.meta_layer.take()).map(last);
        writer.confirm()?;
        replicated_state.bucket.faulty.end_checkpoint(replicated_state.now().mono_ms);
        Ok(FinishedCheckpoint { at, checkpoints, live_bytes: manifest.live_bytes() })
    }

    fn upload_layer(&mut self, writer: &LeaderWriter) -> Result<(), StoreError> {
        let Cut { manifest, meta_layer, .. } = &mut self.cut;
        manifest.meta_layers.pages = meta_layer.iter().flat_map(NewLayer::pages).collect();
        let layer = match self.layer.take() {
            Some(layer) => layer,
            None => layer_of(writer, manifest).map_err(unreadable)?,
        };
        let layer = self.layer.insert(layer);
        while layer.remaining() > 0 {
            layer.upload_next(&|bytes| put_object(writer, bytes))?;
        }
        Ok(())
    }
}

fn layer_of(writer: &LeaderWriter, manifest: &Manifest) -> io::Result<NewLayer> {
    let no_layers = Layers::default();
    let last = writer.last_checkpoint.lock();
    let before = last.as_ref().map_or(&no_layers, |last| &last.layers);
    NewLayer::above(before, &|visit| manifest.each_record(visit), &writer.replicated_state)
}

fn put_object(writer: &LeaderWriter, bytes: &Bytes) -> Result<ObjectName, Unavailable> {
    let name = writer.open_name().name;
    writer.replicated_state.upload(&name, bytes).map(|()| name)
}

/// A checkpoint builds on the objects of the last one, and is worthless in a bucket that lacks them.
fn check_last_checkpoint(replicated_state: &ReplicatedState, manifests: &[FramePosition]) -> Result<(), StoreError> {
    if replicated_state.last_checkpoint_at().is_none_or(|at| manifests.contains(&at)) || is_in(Bug::BucketTakenOnTrust)
    {
        return Ok(());
    }
    let checked = replicated_state.check_bucket();
    if let Some(why) = replicated_state.missing_checkpoint() {
        return Err(StoreError::damaged(why));
    }
    checked?;
    Err(StoreError::Busy("the bucket has the last checkpoint, but its listing is cut short".to_owned()))
}
