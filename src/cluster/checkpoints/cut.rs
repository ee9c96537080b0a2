//! Lists the state at a checkpoint's cut, and uploads the bytes that the bucket lacks of it.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::SortedSet;
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;
use oncelog_store::disk::File;
use oncelog_store::names::META;

use crate::ClusterSizes;
use crate::cache::chunks::{Local, as_usize};
use crate::checkpoints::layers::{Key, Layers, NewLayer, Visit};
use crate::checkpoints::lifetime::RecordRetention;
use crate::checkpoints::manifest::{ListedFile, Manifest};
use crate::checkpoints::packing::{
    are_close, into_objects_by, is_merged_later, new_ranges, next_to_purge, pack, sparse_objects,
};
use crate::journal::format::{FileNumber, ObjectName, PAGED, Piece};
use crate::journal::writer::LeaderWriter;
use crate::services::bucket::{Bucket, PAGES_AT_ONCE};
use crate::state::directory::Sealing;
use crate::state::file::read_held;
use crate::state::replicated_state::{LockedState, ReplicatedState};
use crate::state::spans::{ByteSpan, ByteSpans, intersection, length};

/// A range of a file that becomes a piece.
pub(crate) struct Part {
    /// The file's index in the manifest, or `None` for `meta.db`.
    pub(crate) file: Option<usize>,
    pub(crate) range: Range<u64>,
    pub(crate) from: Origin,
}

pub(crate) enum Origin {
    Held(ByteSpans<Local>),
    /// An object that is partly unused, or faulty.
    Piece(Piece),
}

impl Part {
    /// Saves a download. The cache has the bytes of the cut only as far as the file is intact.
    fn held_if_cached(self, state: &LockedState, manifest: &Manifest) -> Self {
        let replicated = self.file.and_then(|file| state.directory.file(manifest.files.get(file)?.number));
        match replicated.map(|replicated| replicated.content.lock()) {
            Some(content) if self.range.end <= content.intact && content.local.covers(&self.range) => {
                Self { from: Origin::Held(content.local.part(&self.range)), ..self }
            }
            Some(_) | None => self,
        }
    }
}

/// Parts of one kind become unused at about the same time, so that a purge need not upload their neighbors again.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    is_merged_later: bool,
    lifetime: RecordRetention,
    /// For a moved part with a limited lifetime: the time of its file's last append, in intervals between purges.
    generation: i64,
}

/// A range of a file that leaves its object.
struct Moved {
    file: usize,
    range: Range<u64>,
    /// `None` if the page that lists it cannot be read.
    piece: Option<Piece>,
}

impl Moved {
    fn into_parts(
        self,
        replicated_state: &ReplicatedState,
        manifest: &Manifest,
        faulty: &SortedSet<ObjectName>,
    ) -> Vec<Part> {
        let Self { file, range, piece } = self;
        let part = |range, from| Part { file: Some(file), range, from };
        let state = replicated_state.state.lock();
        if let Some(piece) = piece.filter(|piece| !faulty.contains(&piece.object)) {
            return vec![part(range, Origin::Piece(piece)).held_if_cached(&state, manifest)];
        }
        // The cache may have the last copy, so every byte of it counts.
        let mut parts = Vec::new();
        let mut held = ByteSpans::default();
        if let Some(replicated) = manifest.files.get(file).and_then(|listed| state.directory.file(listed.number))
            && !is_in(Bug::CachedBytesNotSaved)
        {
            let content = replicated.content.lock();
            let intact = intersection(&range, &(0..content.intact));
            let mut uncached = ByteSpans::default();
            content.local.gaps(&intact).into_iter().for_each(|gap| uncached.put(gap, ()));
            for cached in uncached.gaps(&intact) {
                let step = replicated_state.sizes().object_bytes;
                for start in cached.clone().step_by(as_usize(step)) {
                    let range = start..cached.end.min(start + step);
                    parts.push(part(range.clone(), Origin::Held(content.local.part(&range))));
                }
                held.put(cached, ());
            }
        }
        if let Some(piece) = piece {
            parts.extend(held.gaps(&range).into_iter().map(|range| part(range, Origin::Piece(piece))));
        }
        parts
    }
}

pub(crate) fn unreadable(error: io::Error) -> StoreError {
    StoreError::from_write("a checkpoint", &error)
}

/// The state at one position.
#[derive(Default)]
pub(crate) struct Cut {
    /// It lacks the new pieces.
    pub(crate) manifest: Manifest,
    /// The contents of the objects that are still to be uploaded, the next one last.
    pub(crate) objects: Vec<Vec<Part>>,
    /// The changes of `meta.db`, unless the objects have all of it.
    pub(crate) meta_layer: Option<NewLayer>,
    pub(crate) sealed: SortedSet<FileNumber>,
    /// The faulty objects that it does without, as far as it can.
    pub(crate) faulty: SortedSet<ObjectName>,
}

/// What a cut needs of a leader.
pub(crate) struct Leading<'a> {
    /// Runs under the lock of the state.
    pub(crate) at_cut: &'a mut dyn FnMut(&mut LockedState),
    pub(crate) writer: &'a LeaderWriter,
    pub(crate) meta_layers: &'a Layers,
    pub(crate) faulty: SortedSet<ObjectName>,
}

impl Cut {
    pub(crate) fn take(
        replicated_state: &ReplicatedState,
        mut leading: Option<Leading<'_>>,
    ) -> Result<Self, StoreError> {
        let mut state = replicated_state.state.lock();
        if let Some(leading) = &mut leading {
            (leading.at_cut)(&mut state);
        }
        state.mark_cut();
        let Files { mut manifest, parts, small, sealed } = list_files(&state, replicated_state.sizes());
        drop(state);
        // The replica gets only confirmed commits, because a rescue cannot undo the others.
        leading.iter().try_for_each(|leading| leading.writer.confirm())?;
        let mut replica = replicated_state.replica.lock();
        let commits = replicated_state.state.lock().take_commits_of_cut();
        let commits = commits.ok_or_else(|| StoreError::Busy("the replica has passed the cut".to_owned()))?;
        replica.apply(&commits)?;
        replica.shrink_if_sparse()?;
        replica.verify()?;
        let faulty = leading.as_ref().map(|leading| leading.faulty.clone()).unwrap_or_default();
        let mut cut = Self { sealed, faulty, ..Self::default() };
        match leading.as_ref().filter(|_| manifest.format >= PAGED) {
            Some(leading) => {
                let meta = MetaFile::open(replicated_state).map_err(unreadable)?;
                let layer = NewLayer::above(leading.meta_layers, &|visit| meta.each_block(visit), replicated_state);
                cut.meta_layer = Some(layer.map_err(unreadable)?);
                manifest.meta_layers.bytes = meta.bytes;
            }
            None => cut.objects = copy_meta(replicated_state).map_err(unreadable)?,
        }
        drop(replica);
        for (file, length, held) in small {
            let mut bytes = Vec::new();
            read_held(&held, &(0..length), &mut bytes).map_err(unreadable)?;
            if let Some(file) = manifest.files.get_mut(file) {
                file.inline = std::mem::take(&mut bytes).into();
            }
        }
        remove_replaced(&mut manifest, &parts);
        cut.manifest = manifest;
        let writer = leading.map(|leading| leading.writer);
        let moved = cut.moved_parts(replicated_state, writer)?;
        let new = parts.into_iter().map(|part| (cut.kind_of_new(&part, writer, replicated_state.sizes()), part));
        let moved = moved.into_iter().map(|part| (cut.kind_of_moved(&part, writer), part));
        let objects = into_objects_by(new.chain(moved).collect(), |part| length(&part.range), replicated_state.sizes());
        cut.objects.extend(objects.into_iter().rev());
        Ok(cut)
    }

    fn file_of(&self, part: &Part) -> Option<&ListedFile> {
        self.manifest.files.get(part.file?)
    }

    fn kind_of_new(&self, part: &Part, writer: Option<&LeaderWriter>, sizes: &ClusterSizes) -> Kind {
        let Some((writer, file)) = writer.zip(self.file_of(part)) else { return Kind::default() };
        let lifetime = writer.lifetime_at(&file.path);
        Kind { is_merged_later: is_merged_later(&part.range, sizes), lifetime, generation: 0 }
    }

    fn kind_of_moved(&self, part: &Part, writer: Option<&LeaderWriter>) -> Kind {
        let Some((writer, file)) = writer.zip(self.file_of(part)) else { return Kind::default() };
        let lifetime = writer.lifetime_at(&file.path);
        let generation = match lifetime {
            RecordRetention::Limited(_) => file.modified_ms / (writer.replicated_state.limits().history_ms / 2).max(1),
            RecordRetention::Unknown | RecordRetention::Endless => 0,
        };
        Kind { is_merged_later: false, lifetime, generation }
    }

    /// Returns the parts that leave the faulty objects, and the next objects of a purge or else the sparse ones.
    fn moved_parts(
        &self,
        replicated_state: &ReplicatedState,
        writer: Option<&LeaderWriter>,
    ) -> Result<Vec<Part>, StoreError> {
        let bucket = &replicated_state.bucket;
        let files = &self.manifest.files;
        let mut to_purge = writer.map(|writer| writer.objects_to_purge.lock()).filter(|objects| !objects.is_empty());
        let chosen = match &to_purge {
            Some(objects) => next_to_purge(files, objects, replicated_state.sizes()),
            None => sparse_objects(files, replicated_state.sizes()),
        };
        let mut emptied = self.faulty.clone();
        emptied.extend(chosen.iter().copied().filter(|name| !bucket.faulty.contains(&bucket.data_name(name))));
        let moved = match pieces_in(&emptied, &self.faulty, &self.manifest, bucket) {
            // Repacking can wait for a later checkpoint, but the journal cannot wait for repacking.
            Err(StoreError::Busy(_)) => {
                bucket.faulty.put_off();
                return Ok(Vec::new());
            }
            moved => moved?,
        };
        if let Some(objects) = &mut to_purge {
            objects.retain(|name, _| !chosen.contains(name));
        }
        Ok(moved
            .into_iter()
            .flat_map(|moved| moved.into_parts(replicated_state, &self.manifest, &self.faulty))
            .collect())
    }
}

/// Returns the state's manifest without `meta.db` and without what is not uploaded, and the size of all its files.
pub(crate) fn outline(replicated_state: &ReplicatedState) -> (Manifest, u64) {
    let Files { manifest, parts, .. } = list_files(&replicated_state.state.lock(), replicated_state.sizes());
    let bytes = manifest.live_bytes() + parts.iter().map(|part| length(&part.range)).sum::<u64>();
    (manifest, bytes)
}

/// Uploads what the bucket lacks of a state that no leader has, under the names from `first` on, and returns its manifest.
pub(crate) fn upload_state(replicated_state: &ReplicatedState, first: ObjectName) -> Result<Manifest, StoreError> {
    let Cut { mut manifest, objects, .. } = Cut::take(replicated_state, None)?;
    for (counter, parts) in (first.counter..).zip(objects.iter().rev()) {
        for (file, piece) in upload(replicated_state, ObjectName { counter, ..first }, parts)? {
            manifest.put(file, piece);
        }
    }
    Ok(manifest)
}

struct Files {
    /// It lacks the new pieces.
    manifest: Manifest,
    parts: Vec<Part>,
    /// The files that the manifest holds itself, each with its index there, its length and its bytes.
    small: Vec<(usize, u64, ByteSpans<Local>)>,
    sealed: SortedSet<FileNumber>,
}

fn list_files(state: &LockedState, sizes: &ClusterSizes) -> Files {
    let directory = &state.directory;
    let mut files = Vec::new();
    let mut parts = Vec::new();
    let mut small = Vec::new();
    let mut sealed = SortedSet::new();
    for (dir, names) in directory.dirs() {
        let sealing = Sealing::of(names);
        for (name, replicated) in names {
            let mut content = replicated.content.lock();
            content.intact = content.sent;
            let is_old = state.format >= PAGED && sealing.is_old(name);
            let inline_bytes = if is_old { sizes.old_inline_bytes } else { sizes.inline_bytes };
            if content.sent < inline_bytes && content.pieces.all().is_empty() {
                small.push((files.len(), content.sent, content.local.clone()));
            } else {
                let file = Some(files.len());
                let part = |range| Part { file, from: Origin::Held(content.local.part(&range)), range };
                parts.extend(new_ranges(&content, sizes).into_iter().map(part));
            }
            let number = replicated.number;
            if sealing.is_sealed(name) {
                sealed.insert(number);
            }
            let modified_ms = content.modified_ms;
            let pieces = Arc::clone(&content.pieces);
            files.push(ListedFile { path: format!("{dir}/{name}"), number, modified_ms, inline: Bytes::new(), pieces });
        }
    }
    let manifest = Manifest {
        format: state.format,
        checkpoints: state.checkpoints.clone(),
        next_file: directory.next_file,
        dirs: directory.dirs().keys().cloned().collect(),
        files,
        ..Manifest::default()
    };
    Files { manifest, parts, small, sealed }
}

/// The replica's file, while the caller holds the replica.
struct MetaFile<'a> {
    replicated_state: &'a ReplicatedState,
    file: Arc<dyn File>,
    bytes: u64,
}

impl<'a> MetaFile<'a> {
    fn open(replicated_state: &'a ReplicatedState) -> io::Result<Self> {
        let failed = |error| replicated_state.cache.failed(error);
        let file = replicated_state.cache.disk.open(Path::new(META)).map_err(failed)?;
        Ok(Self { replicated_state, bytes: file.size().map_err(failed)?, file })
    }

    /// Passes on its consecutive ranges of `step` bytes.
    fn each_range(&self, step: u64, visit: &mut dyn FnMut(u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
        let failed = |error| self.replicated_state.cache.failed(error);
        let mut bytes = Vec::new();
        for start in (0..self.bytes).step_by(as_usize(step)) {
            bytes.resize(as_usize(step.min(self.bytes - start)), 0);
            if self.file.read_at(&mut bytes, start).map_err(failed)? < bytes.len() {
                return Err(failed(io::ErrorKind::UnexpectedEof.into()));
            }
            visit(start, &bytes)?;
        }
        Ok(())
    }

    fn each_block(&self, visit: Visit<'_>) -> io::Result<()> {
        let block_bytes = self.replicated_state.sizes().meta_block_bytes;
        self.each_range(64 * block_bytes as u64, &mut |start, bytes| {
            let mut blocks = (start..).step_by(block_bytes).zip(bytes.chunks(block_bytes));
            blocks.try_for_each(|(at, block)| visit(Key::Block(at), block))
        })
    }
}

/// Copies the replica's file into chunks, so that commits can be folded again while it is uploaded. Returns the contents of
/// its objects. The copy is garbage after the next checkpoint, so it shares none with anything else.
pub(crate) fn copy_meta(replicated_state: &ReplicatedState) -> io::Result<Vec<Vec<Part>>> {
    let mut objects = Vec::new();
    MetaFile::open(replicated_state)?.each_range(replicated_state.sizes().meta_object_bytes, &mut |start, bytes| {
        let range = start..start + bytes.len() as u64;
        let mut held = ByteSpans::default();
        held.put(range.clone(), Local::Chunk(replicated_state.cache.chunk(start, &[IoSlice::new(bytes)])?));
        objects.push(vec![Part { file: None, range, from: Origin::Held(held) }]);
        Ok(())
    })?;
    Ok(objects)
}

/// Takes the pieces out of the manifest that `new` replaces.
fn remove_replaced(manifest: &mut Manifest, new: &[Part]) {
    for Part { file, range, .. } in new {
        let replaced = file
            .and_then(|file| manifest.files.get_mut(file))
            .filter(|file| !file.pieces.overlapping(range).is_empty());
        if let Some(file) = replaced {
            Arc::make_mut(&mut file.pieces).remove(range.clone());
        }
    }
}

/// Returns the ranges that empty these objects, in the order in which they lie there. Some of them are `faulty`.
fn pieces_in(
    objects: &SortedSet<ObjectName>,
    faulty: &SortedSet<ObjectName>,
    manifest: &Manifest,
    bucket: &Bucket,
) -> Result<Vec<Moved>, StoreError> {
    let mut found = Vec::new();
    let mut keep = |file, ByteSpan { range, value }: ByteSpan<Piece>| {
        if objects.contains(&value.object) {
            found.push(Moved { file, range, piece: Some(value) });
        }
    };
    let mut unlisted = Vec::new();
    let mut pages = Vec::new();
    for (file, listed) in manifest.files.iter().enumerate().filter(|_| !objects.is_empty()) {
        listed.loose_pieces().for_each(|span| keep(file, span));
        let may_name = listed.piece_pages().filter(|span| span.value.may_need(objects));
        pages.extend(may_name.map(|span| (file, span)));
    }
    for pages in pages.chunks(PAGES_AT_ONCE) {
        let spans: Vec<_> = pages.iter().map(|(_, span)| span.clone()).collect();
        for ((file, span), pieces) in pages.iter().zip(bucket.read_pages(&spans)) {
            match pieces {
                Err(StoreError::Damaged(_)) if span.value.may_need(faulty) => {
                    unlisted.push(Moved { file: *file, range: span.range.clone(), piece: None });
                }
                Err(StoreError::Damaged(_)) => {}
                pieces => pieces?.into_iter().for_each(|span| keep(*file, span)),
            }
        }
    }
    found.sort_by_key(|moved| moved.piece.map(|piece| (piece.object, piece.offset)));
    found.append(&mut unlisted);
    Ok(found)
}

/// Downloads the pieces that the parts move, and no more of their objects than lies closely between them. One
/// in a faulty object may give `None`.
fn download_moved(bucket: &Bucket, parts: &[Part]) -> Result<Vec<Option<Bytes>>, StoreError> {
    let moved = |part: &Part| if let Origin::Piece(piece) = part.from { Some(piece) } else { None };
    let pieces: Vec<Piece> = parts.iter().filter_map(moved).collect();
    let requests: Vec<&[Piece]> = pieces.chunk_by(are_close).collect();
    let download = |pieces: &&[Piece]| -> Result<Vec<Option<Bytes>>, StoreError> {
        if pieces.first().is_some_and(|first| bucket.faulty.is_hopeless(&bucket.data_name(&first.object))) {
            return Ok(vec![None; pieces.len()]);
        }
        Ok(bucket.close_pieces(pieces)?.into_iter().map(Result::ok).collect())
    };
    let mut all = Vec::new();
    for read in bucket.in_parallel(&requests, download) {
        all.extend(read?);
    }
    Ok(all)
}

/// Uploads one object, and returns its pieces with their files. A piece that is lost or unreadable stays where
/// the manifest has it.
pub(crate) fn upload(
    replicated_state: &ReplicatedState,
    name: ObjectName,
    parts: &[Part],
) -> Result<Vec<(Option<usize>, Piece)>, StoreError> {
    let mut moved = download_moved(&replicated_state.bucket, parts)?.into_iter();
    let mut bytes = Vec::with_capacity(as_usize(parts.iter().map(|part| length(&part.range)).sum()));
    let mut included: Vec<&Part> = Vec::new();
    for part in parts {
        match &part.from {
            Origin::Held(held) => read_held(held, &part.range, &mut bytes).map_err(unreadable)?,
            Origin::Piece(piece) => {
                let Some(Some(own)) = moved.next() else { continue };
                bytes.extend_from_slice(
                    &own.slice(as_usize(part.range.start - piece.at)..as_usize(part.range.end - piece.at)),
                );
            }
        }
        included.push(part);
    }
    let pieces = pack(name, &bytes, included.iter().map(|part| part.range.clone())).map_err(unreadable)?;
    if !included.is_empty() {
        replicated_state.upload(&name, &bytes.into())?;
    }
    Ok(included.iter().map(|part| part.file).zip(pieces).collect())
}
