//! Makes a cluster of a single node's files, by uploading them as a root checkpoint.
//!
//! The cluster is halted and marked as a *draft* before the first upload, so nothing that an interrupted adoption leaves can be served.
//! Only a draft can be adopted over, and the pieces that it has are not uploaded again.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::disk::Disk;
use oncelog_store::names::META;
use oncelog_store::restored::Completeness;
use oncelog_store::{StoreError, parallel};

use super::backend::{Position, SharedJournal};
use super::bucket::Bucket;
use super::cache::as_usize;
use super::follower::first_row;
use super::format::{ObjectName, Piece, Retained};
use super::manifest::{ListedFile, Manifest};
use super::members::DRAFT;
use super::packing::{into_objects, pack};
use super::restore::{LEAP, refused};
use super::spans::{Spans, length};
use super::{Progress, Setup};

/// How many objects are read and uploaded side by side. Each is in memory meanwhile.
const UPLOADS: usize = 4;
const IN_USE: &str = "the database or the bucket's prefix holds a cluster that is no draft of this data: choose an empty \
                      database and an empty prefix, and start no broker on them before the adoption";

/// A single node's files, which must not change meanwhile. Its `meta.db` must be in the cache, as a replica.
pub struct Adoption<'a> {
    pub cluster_id: &'a str,
    pub disk: &'a dyn Disk,
    /// Each has the form `directory/name`.
    pub paths: &'a [String],
    pub is_draft: bool,
    pub completeness: Completeness,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Adopted {
    pub bytes: u64,
    /// The part of them that a draft had already.
    pub reused_bytes: u64,
}

/// A range of a file that becomes a piece.
struct Part {
    /// The file's index in the manifest, or `None` for `meta.db`.
    file: Option<usize>,
    range: Range<u64>,
}

/// The pieces that a draft has in the bucket, by their file's path and their place in it.
type Drafted = SortedMap<(String, u64), Piece>;

/// After an error it can be repeated.
pub fn adopt(setup: &Setup, adoption: &Adoption<'_>, progress: &dyn Fn(Progress<'_>)) -> Result<Adopted, StoreError> {
    let mut journal = (setup.connect)();
    let bucket = Bucket::of(setup, adoption.cluster_id);
    let (earlier, draft) = begin_draft(setup, &mut *journal, &bucket)?.unzip();
    let data = bucket.data()?;
    let stored: SortedSet<ObjectName> = data.iter().map(|(name, _)| *name).collect();
    let drafted = draft.map(|draft| pieces_of(draft, &stored));
    let highest = data.last().map_or(0, |(name, _)| name.claim).max(earlier.unwrap_or_default().number);
    let at = Position { number: highest.max(journal.bounds()?.last.number) + LEAP, writer: setup.writer, lap: 0 };

    let (mut manifest, objects) = plan(setup, adoption)?;
    let total = objects.iter().flatten().map(|part| length(&part.range)).sum();
    let uploader = Uploader { setup, adoption, bucket: &bucket, drafted: drafted.unwrap_or_default() };
    // The names lie below the root's floor, so garbage collection deletes each object once no checkpoint names it.
    let name = |counter| ObjectName { claim: at.number - 1, counter, writer: setup.writer };
    let mut objects = (0..).map(name).zip(objects).peekable();
    let mut done = 0;
    let mut reused_bytes = 0;
    while objects.peek().is_some() {
        progress(Progress::Bytes { doing: "uploading", done, total });
        let next = objects.by_ref().take(UPLOADS).collect();
        for uploaded in parallel::map(setup.cache.sizes().threads, next, |(name, parts)| uploader.upload(name, parts)) {
            for (file, piece) in uploaded? {
                let listed = file.and_then(|file| manifest.files.get_mut(file));
                listed.map_or(&mut manifest.meta, |file| Arc::make_mut(&mut file.pieces)).put(piece.range(), piece);
                done += u64::from(piece.length);
                reused_bytes += if stored.contains(&piece.object) { piece.length.into() } else { 0 };
            }
        }
    }
    progress(Progress::Bytes { doing: "uploading", done, total });

    // Another adoption may have finished meanwhile, and brokers may be serving it.
    begin_draft(setup, &mut *journal, &bucket)?;
    let wall_ms = setup.timing.now().wall_ms;
    let floor = ObjectName { claim: at.number, ..ObjectName::default() };
    manifest.checkpoints = vec![Retained { at, wall_ms, floor, is_root: true }];
    if adoption.completeness == Completeness::MayLackWrites {
        manifest.mark_restored();
    }
    bucket.put_manifest(at, &manifest)?;
    if !adoption.is_draft {
        bucket.end_draft()?;
        journal.recreate(adoption.cluster_id, &first_row(at, wall_ms))?;
    }
    Ok(Adopted { bytes: total, reused_bytes })
}

/// Makes sure that the database and the bucket hold nothing but a draft of this cluster, and returns its newest manifest.
fn begin_draft(
    setup: &Setup,
    journal: &mut dyn SharedJournal,
    bucket: &Bucket,
) -> Result<Option<(Position, Manifest)>, StoreError> {
    let id = bucket.id();
    let folders = setup.objects.folders()?;
    let newest = bucket.manifests()?.pop().map(|at| bucket.manifest(at).map(|it| (at, it))).transpose()?;
    // Every checkpoint of a broker, and every restore, leaves another list than an adoption does.
    let is_unused = newest.as_ref().is_none_or(|(_, it)| matches!(it.checkpoints[..], [only] if only.is_root));
    if !is_unused || folders.iter().any(|folder| folder != id) {
        return refused(IN_USE);
    }
    let may_begin = folders.is_empty() || bucket.is_draft()?;
    if may_begin {
        journal.create(id, &first_row(Position::default(), setup.timing.now().wall_ms))?;
    }
    match journal.identity()?.filter(|identity| identity.id == id).map(|identity| identity.halted) {
        Some(Some(reason)) if reason == DRAFT => {}
        Some(None) if may_begin && journal.bounds()?.last.number == 0 => journal.halt(DRAFT)?,
        Some(_) | None => return refused(IN_USE),
    }
    bucket.mark_draft()?;
    Ok(newest)
}

fn pieces_of(draft: Manifest, stored: &SortedSet<ObjectName>) -> Drafted {
    let mut drafted = Drafted::new();
    for file in draft.files {
        let pieces = file.pieces.all().iter().map(|span| span.value).filter(|piece| stored.contains(&piece.object));
        drafted.extend(pieces.map(|piece| ((file.path.clone(), piece.at), piece)));
    }
    drafted
}

/// Returns the manifest without its pieces, and the contents of the objects. Files are cut at fixed places, so that a file
/// that has grown since the draft still has most of its pieces.
fn plan(setup: &Setup, adoption: &Adoption<'_>) -> Result<(Manifest, Vec<Vec<Part>>), StoreError> {
    let cut = |file, size: u64| {
        (0..size)
            .step_by(as_usize(setup.sizes.object_bytes))
            .map(move |at| Part { file, range: at..size.min(at + setup.sizes.object_bytes) })
    };
    let mut files = Vec::new();
    let mut parts = Vec::new();
    let mut dirs = SortedSet::new();
    for (number, path) in (0..).zip(adoption.paths) {
        let disk = adoption.disk;
        let unreadable = |error| StoreError::from_read(path, &error);
        let size = disk.size(Path::new(path));
        let modified_ms = disk.modified_ms(Path::new(path));
        let size = size.map_err(unreadable)?;
        let modified_ms = modified_ms.map_err(unreadable)?;
        let mut inline = Vec::new();
        match size < setup.sizes.inline_bytes {
            true => read(disk, path, &(0..size), &mut inline)?,
            false => parts.extend(cut(Some(files.len()), size)),
        }
        dirs.extend(path.split_once('/').map(|(dir, _)| dir.to_owned()));
        let path = path.clone();
        let inline = Bytes::from(inline);
        let pieces = Arc::default();
        files.push(ListedFile { path, number, modified_ms, inline, pieces });
    }
    let meta_bytes = setup.cache.size(Path::new(META)).map_err(|error| StoreError::from_read(META, &error))?;
    // The copy of `meta.db` is garbage after the next checkpoint, so it shares no object with anything else.
    let mut objects = into_objects(parts, |part| length(&part.range), &setup.sizes);
    objects.extend(cut(None, meta_bytes).map(|part| vec![part]));
    let next_file = files.len() as u64;
    let dirs = dirs.into_iter().collect();
    Ok((
        Manifest { format: setup.format, checkpoints: Vec::new(), next_file, meta: Spans::default(), dirs, files },
        objects,
    ))
}

/// Appends a range of a file to `into`.
fn read(disk: &dyn Disk, path: &str, range: &Range<u64>, into: &mut Vec<u8>) -> Result<(), StoreError> {
    let start = into.len();
    let wanted = as_usize(length(range));
    into.resize(start + wanted, 0);
    let (_, added) = into.split_at_mut(start);
    let read = disk.open(Path::new(path)).and_then(|file| file.read_at(added, range.start));
    match read.map_err(|error| StoreError::from_read(path, &error))? {
        count if count == wanted => Ok(()),
        _ => refused(format!("{path} has become shorter during the adoption")),
    }
}

struct Uploader<'a> {
    setup: &'a Setup,
    adoption: &'a Adoption<'a>,
    bucket: &'a Bucket,
    drafted: Drafted,
}

impl Uploader<'_> {
    /// Uploads the parts that the draft lacks as one object, and returns the pieces of all parts.
    fn upload(&self, name: ObjectName, parts: Vec<Part>) -> Result<Vec<(Option<usize>, Piece)>, StoreError> {
        let mut bytes = Vec::new();
        let mut new = Vec::new();
        let mut pieces = Vec::new();
        for part in parts {
            let start = bytes.len();
            let path = part.file.and_then(|file| self.adoption.paths.get(file));
            match path {
                Some(path) => read(self.adoption.disk, path, &part.range, &mut bytes)?,
                None => read(&*self.setup.cache, META, &part.range, &mut bytes)?,
            }
            let (_, added) = bytes.split_at(start);
            let is_same = |it: &&Piece| it.range() == part.range && it.crc == crc32c::crc32c(added);
            match path.and_then(|path| self.drafted.get(&(path.clone(), part.range.start))).filter(is_same) {
                Some(piece) => {
                    pieces.push((part.file, *piece));
                    bytes.truncate(start);
                }
                None => new.push(part),
            }
        }
        if !new.is_empty() {
            let packed = pack(name, &bytes, new.iter().map(|part| part.range.clone()));
            let packed = packed.map_err(|error| StoreError::from_read("an object", &error))?;
            self.bucket.put_data(&name, bytes.into())?;
            pieces.extend(new.iter().map(|part| part.file).zip(packed));
        }
        Ok(pieces)
    }
}
