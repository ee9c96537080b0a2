//! A checkpoint copies the state at one position to the bucket, so that the journal before it can be trimmed.
//!
//! 1. **Cut.** Under the lock of the state, mark the queue, list the files, and hold the chunks that no piece covers.
//!    Once the cut is confirmed, bring the replica to that point and copy it within the cache.
//! 2. **Upload** the held bytes, also those of files that were removed meanwhile, and send a `Stored` entry for each piece.
//! 3. **Confirm** those entries, and only then upload the manifest. Every broker past them names the same objects, whether
//!    it has started from this manifest or not. Garbage collection relies on that.
//! 4. **Retain** it, by confirming the new list of checkpoints. The state before any deletion since the last one is saved by then.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::sort_by_key;
use oncelog_store::StoreError;
use oncelog_store::names::META;

use super::Sizes;
use super::backend::{Position, Unavailable};
use super::cache::{Local, as_usize};
use super::format::{Entry, ObjectName, Piece, Retained};
use super::garbage::retain;
use super::manifest::{ListedFile, Manifest};
use super::members::halted_advice;
use super::mirror::{Mirror, State};
use super::node::read_held;
use super::packing::{into_objects, new_ranges, pack, sparse_objects};
use super::spans::{Spans, length};
use super::tails::reaches;
use super::writer::Writer;

/// A checkpoint under way. A leader runs one at a time.
pub struct Checkpoint {
    manifest: Manifest,
    floor: ObjectName,
    wall_ms: i64,
    cut_before: Position,
    /// The contents of the objects that are still to be uploaded, the next one last.
    objects: Vec<Vec<Part>>,
}

/// A checkpoint that is retained.
#[derive(Debug, Clone)]
pub struct Finished {
    pub at: Position,
    /// The confirmed list of checkpoints.
    pub checkpoints: Vec<Retained>,
    /// The size of all files.
    pub live_bytes: u64,
}

/// A range of a file that becomes a piece.
pub(super) struct Part {
    /// The file's index in the manifest, or `None` for `meta.db`.
    pub(super) file: Option<usize>,
    pub(super) range: Range<u64>,
    pub(super) from: Origin,
}

pub(super) enum Origin {
    Held(Spans<Local>),
    /// An object that is mostly unused.
    Piece(Piece),
}

impl Part {
    /// Saves a download. The cache has the bytes of the cut only as far as the file is intact.
    fn held_if_cached(self, state: &State, manifest: &Manifest) -> Self {
        let node = self.file.and_then(|file| state.directory.node(manifest.files.get(file)?.number));
        match node.map(|node| node.content.lock()) {
            Some(content) if self.range.end <= content.intact && content.local.covers(&self.range) => {
                Self { from: Origin::Held(content.local.part(&self.range)), ..self }
            }
            Some(_) | None => self,
        }
    }
}

pub(super) fn unreadable(error: io::Error) -> StoreError {
    StoreError::from_write("a checkpoint", &error)
}

impl Checkpoint {
    /// Takes the cut. After `Busy` the leader can go on, and try again later. So it can after `Damaged`, which means that the
    /// bucket lacks the last checkpoint.
    pub fn begin(writer: &Writer) -> Result<Self, StoreError> {
        let manifests = writer.mirror.bucket.manifests()?;
        check_newest_manifest(writer, &manifests)?;
        check_last_checkpoint(&writer.mirror, &manifests)?;
        let cut_before = if is_in(Bug::ManifestBeforeStored) { writer.last_cut() } else { Position::default() };
        let mut floor = ObjectName::default();
        let mut wall_ms = 0;
        let mut at_cut = |state: &mut State| {
            state.queue.push(None);
            floor = writer.floor();
            wall_ms = state.queue.time_of_next(writer.mirror.now().wall_ms);
        };
        let (manifest, objects) = cut(&writer.mirror, &mut at_cut, &|| writer.confirm())?;
        Ok(Self { manifest, floor, wall_ms, cut_before, objects })
    }

    /// Uploads the next objects, or finishes the checkpoint. After `Busy` the step can be repeated.
    pub fn step(&mut self, writer: &Writer) -> Result<Option<Finished>, StoreError> {
        writer.check()?;
        if self.objects.is_empty() {
            return self.finish(writer).map(Some);
        }
        if is_in(Bug::CutHoldsNothing) {
            self.forget_removed(writer);
        }
        let next = self.objects.split_off(self.objects.len().saturating_sub(writer.mirror.sizes().uploads));
        let mut outcome = Ok(None);
        // No cut can come before the pieces are recorded, so a name need not stay open.
        let upload_one = |parts: Vec<Part>| (upload(&writer.mirror, writer.open_name().name, &parts), parts);
        for (uploaded, parts) in writer.mirror.in_parallel(next, upload_one) {
            match uploaded {
                Ok(pieces) => pieces.into_iter().try_for_each(|(file, piece)| self.record(writer, file, piece))?,
                Err(error) => {
                    self.objects.push(parts);
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    fn forget_removed(&mut self, writer: &Writer) {
        let state = writer.mirror.state.lock();
        let files = &self.manifest.files;
        let exists = |part: &Part| {
            part.file.and_then(|file| files.get(file)).is_none_or(|it| state.directory.node(it.number).is_some())
        };
        self.objects.iter_mut().for_each(|parts| parts.retain(exists));
    }

    /// The number of objects that are still to be uploaded.
    pub fn remaining(&self) -> usize {
        self.objects.len()
    }

    fn record(&mut self, writer: &Writer, file: Option<usize>, piece: Piece) -> Result<(), StoreError> {
        let Some(listed) = file.and_then(|file| self.manifest.files.get_mut(file)) else {
            self.manifest.meta.put(piece.range(), piece);
            return Ok(());
        };
        Arc::make_mut(&mut listed.pieces).put(piece.range(), piece);
        let mut state = writer.mirror.state.lock();
        // What was truncated since the cut must not come back.
        let intact = state.directory.node(listed.number).map_or(0, |node| node.content.lock().intact);
        let used =
            piece.at..if is_in(Bug::TruncatedBytesStored) { piece.range().end } else { piece.range().end.min(intact) };
        if used.is_empty() {
            return Ok(());
        }
        state.send(Entry::Stored { file: listed.number, used, piece }).map_err(unreadable)
    }

    fn finish(&mut self, writer: &Writer) -> Result<Finished, StoreError> {
        if !(is_in(Bug::ManifestBeforeStored) && writer.last_cut() != self.cut_before) {
            writer.confirm()?;
        }
        let mirror = &writer.mirror;
        let at = writer.last_cut();
        if self.manifest.checkpoints.last().is_none_or(|last| last.at != at) {
            writer.save_deletions()?;
            let tails = reaches(&mirror.bucket.tails()?);
            self.manifest.checkpoints.push(Retained { at, wall_ms: self.wall_ms, floor: self.floor, is_root: false });
            retain(&mut self.manifest.checkpoints, mirror.setup.limits.history_ms, &tails);
        }
        mirror.witnessed(&|| mirror.bucket.put_manifest(at, &self.manifest))?;
        let checkpoints = self.manifest.checkpoints.clone();
        mirror.state.lock().send(Entry::Checkpoints(checkpoints.clone())).map_err(unreadable)?;
        mirror.forget_upload();
        writer.confirm()?;
        Ok(Finished { at, checkpoints, live_bytes: self.manifest.live_bytes() })
    }
}

/// Returns the manifest without the new pieces, and the contents of their objects, the first one last. `at_cut` runs under
/// the lock of the state.
fn cut(
    mirror: &Mirror,
    at_cut: &mut dyn FnMut(&mut State),
    confirm: &dyn Fn() -> Result<(), StoreError>,
) -> Result<(Manifest, Vec<Vec<Part>>), StoreError> {
    let mut state = mirror.state.lock();
    at_cut(&mut state);
    state.mark_cut();
    let (mut manifest, mut parts, small) = list_files(&state, mirror.sizes());
    drop(state);
    // The replica gets only confirmed commits, because a rescue cannot undo the others.
    confirm()?;
    let mut replica = mirror.replica.lock();
    let commits = mirror.state.lock().take_commits_of_cut();
    let commits = commits.ok_or_else(|| StoreError::Busy("the replica has passed the cut".to_owned()))?;
    replica.apply(&commits)?;
    replica.verify()?;
    let meta = copy_meta(mirror).map_err(unreadable)?;
    drop(replica);
    for (file, length, held) in small {
        let mut bytes = Vec::new();
        read_held(&held, &(0..length), &mut bytes).map_err(unreadable)?;
        if let Some(file) = manifest.files.get_mut(file) {
            file.inline = std::mem::take(&mut bytes).into();
        }
    }
    let moved = repacked(&mut manifest, &parts, mirror.sizes());
    parts.extend(moved.into_iter().map(|part| part.held_if_cached(&mirror.state.lock(), &manifest)));
    // The copy of `meta.db` is garbage after the next checkpoint, so it shares no object with anything else.
    let mut objects: Vec<Vec<Part>> = meta.into_iter().map(|part| vec![part]).collect();
    objects.extend(into_objects(parts, |part| length(&part.range), mirror.sizes()).into_iter().rev());
    Ok((manifest, objects))
}

/// Returns the state's manifest without `meta.db` and without what is not uploaded, and the size of all its files.
pub(super) fn outline(mirror: &Mirror) -> (Manifest, u64) {
    let (manifest, parts, _) = list_files(&mirror.state.lock(), mirror.sizes());
    let bytes = manifest.live_bytes() + parts.iter().map(|part| length(&part.range)).sum::<u64>();
    (manifest, bytes)
}

/// Uploads what the bucket lacks of a state that no leader has, under the names from `first` on, and returns its manifest.
pub(super) fn upload_state(mirror: &Mirror, first: ObjectName) -> Result<Manifest, StoreError> {
    let (mut manifest, objects) = cut(mirror, &mut |_| {}, &|| Ok(()))?;
    for (counter, parts) in (first.counter..).zip(objects.iter().rev()) {
        for (file, piece) in upload(mirror, ObjectName { counter, ..first }, parts)? {
            let listed = file.and_then(|file| manifest.files.get_mut(file));
            listed.map_or(&mut manifest.meta, |file| Arc::make_mut(&mut file.pieces)).put(piece.range(), piece);
        }
    }
    Ok(manifest)
}

/// A manifest that this journal does not lead to means that the database went back, or that a copy of it uses this bucket.
/// Going on would delete the other history's objects.
fn check_newest_manifest(writer: &Writer, manifests: &[Position]) -> Result<(), StoreError> {
    let Some(&newest) = manifests.last() else { return Ok(()) };
    let belongs = || -> Result<bool, Unavailable> {
        let mut control = writer.control.lock();
        Ok(control.contains(newest)? || newest.number < control.bounds()?.first.number)
    };
    // A fail-over may have lost frames that no append has missed yet. A confirm appends them again.
    if belongs()? || !is_in(Bug::HaltedBeforeRepair) && writer.confirm().and_then(|()| Ok(belongs()?))? {
        return Ok(());
    }
    let reason = format!("the bucket's checkpoint {} does not belong to this database's journal", newest.number);
    writer.control.lock().halt(&reason)?;
    writer.end(&halted_advice(&reason));
    writer.check()
}

/// A checkpoint builds on the objects of the last one, and is worthless in a bucket that lacks them.
fn check_last_checkpoint(mirror: &Mirror, manifests: &[Position]) -> Result<(), StoreError> {
    if mirror.last_checkpoint_at().is_none_or(|at| manifests.contains(&at)) || is_in(Bug::BucketTakenOnTrust) {
        return Ok(());
    }
    let checked = mirror.check_bucket();
    if let Some(why) = mirror.missing_checkpoint() {
        return Err(StoreError::damaged(why));
    }
    checked?;
    Err(StoreError::Busy("the bucket has the last checkpoint, but its listing is cut short".to_owned()))
}

/// A file's index in the manifest, its length and its bytes.
type SmallFile = (usize, u64, Spans<Local>);

/// Returns the manifest without the new pieces, the parts for those, and the files that the manifest holds itself.
fn list_files(state: &State, sizes: &Sizes) -> (Manifest, Vec<Part>, Vec<SmallFile>) {
    let directory = &state.directory;
    let mut files = Vec::new();
    let mut parts = Vec::new();
    let mut small = Vec::new();
    for (dir, name, node) in
        directory.dirs().iter().flat_map(|(dir, files)| files.iter().map(move |(name, node)| (dir, name, node)))
    {
        let mut content = node.content.lock();
        content.intact = content.sent;
        if content.sent < sizes.inline_bytes && content.pieces.all().is_empty() {
            small.push((files.len(), content.sent, content.local.clone()));
        } else {
            let part = |range| Part { file: Some(files.len()), from: Origin::Held(content.local.part(&range)), range };
            parts.extend(new_ranges(&content, sizes).into_iter().map(part));
        }
        let number = node.number;
        let modified_ms = content.modified_ms;
        let pieces = Arc::clone(&content.pieces);
        files.push(ListedFile { path: format!("{dir}/{name}"), number, modified_ms, inline: Bytes::new(), pieces });
    }
    let checkpoints = state.checkpoints.clone();
    let dirs = directory.dirs().keys().cloned().collect();
    let format = state.format;
    let next_file = directory.next_file;
    (Manifest { format, checkpoints, next_file, meta: Spans::default(), dirs, files }, parts, small)
}

/// Copies the replica's file into chunks, so that commits can be folded again while it is uploaded.
pub(super) fn copy_meta(mirror: &Mirror) -> io::Result<Vec<Part>> {
    let cache = &mirror.cache;
    let file = cache.disk.open(Path::new(META)).map_err(|error| cache.failed(error))?;
    let size = file.size().map_err(|error| cache.failed(error))?;
    let step = mirror.sizes().meta_object_bytes;
    let part = |start: u64| {
        let range = start..size.min(start + step);
        let mut held = Spans::default();
        let mut bytes = vec![0; as_usize(length(&range))];
        match file.read_at(&mut bytes, start).map_err(|error| cache.failed(error))? {
            read if read < bytes.len() => return Err(cache.failed(io::ErrorKind::UnexpectedEof.into())),
            _ => held.put(range.clone(), Local::Chunk(cache.chunk(start, &[IoSlice::new(&bytes)])?)),
        }
        Ok(Part { file: None, range, from: Origin::Held(held) })
    };
    (0..size).step_by(as_usize(step)).map(part).collect()
}

/// Returns the parts that empty the sparse objects. The pieces that `new` replaces leave the manifest first.
fn repacked(manifest: &mut Manifest, new: &[Part], sizes: &Sizes) -> Vec<Part> {
    for Part { file, range, .. } in new {
        let replaced = file
            .and_then(|file| manifest.files.get_mut(file))
            .filter(|file| !file.pieces.overlapping(range).is_empty());
        if let Some(file) = replaced {
            Arc::make_mut(&mut file.pieces).remove(range.clone());
        }
    }
    let sparse = sparse_objects(&manifest.files, sizes);
    let mut parts = Vec::new();
    for (file, listed) in manifest.files.iter().enumerate() {
        let spans = listed.pieces.all().iter().filter(|span| sparse.contains(&span.value.object));
        parts.extend(spans.map(|span| Part {
            file: Some(file),
            range: span.range.clone(),
            from: Origin::Piece(span.value),
        }));
    }
    sort_by_key(&mut parts, |part| if let Origin::Piece(piece) = part.from { Some(piece.object) } else { None });
    parts
}

/// Uploads one object, and returns its pieces with their files. A piece that is lost stays where the manifest has it.
pub(super) fn upload(
    mirror: &Mirror,
    name: ObjectName,
    parts: &[Part],
) -> Result<Vec<(Option<usize>, Piece)>, StoreError> {
    let bucket = &mirror.bucket;
    let mut bytes = Vec::with_capacity(as_usize(parts.iter().map(|part| length(&part.range)).sum()));
    let mut source: Option<(ObjectName, Option<Bytes>)> = None;
    let mut included: Vec<&Part> = Vec::new();
    for part in parts {
        match &part.from {
            Origin::Held(held) => read_held(held, &part.range, &mut bytes).map_err(unreadable)?,
            Origin::Piece(piece) => {
                if source.as_ref().is_none_or(|(name, _)| *name != piece.object) {
                    source = Some((piece.object, bucket.object(&piece.object)?));
                }
                let object = source.as_ref().and_then(|(_, object)| object.as_ref());
                let within = as_usize(piece.offset.into())..as_usize(u64::from(piece.offset) + u64::from(piece.length));
                let own = object.filter(|object| within.end <= object.len()).map(|object| object.slice(within));
                let Ok(own) = bucket.verified(piece, own) else { continue };
                bytes.extend_from_slice(
                    &own.slice(as_usize(part.range.start - piece.at)..as_usize(part.range.end - piece.at)),
                );
            }
        }
        included.push(part);
    }
    drop(source);
    let pieces = pack(name, &bytes, included.iter().map(|part| part.range.clone())).map_err(unreadable)?;
    if !included.is_empty() {
        mirror.upload(&name, &bytes.into())?;
    }
    Ok(included.iter().map(|part| part.file).zip(pieces).collect())
}
