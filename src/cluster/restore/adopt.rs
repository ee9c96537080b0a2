//! Makes a cluster of a single node's files, by uploading them as a root checkpoint.
//!
//! The cluster is halted and marked as a *draft* before the first upload, so nothing that an interrupted adoption leaves can be served.
//! Only a draft can be adopted over, and the pieces that it has are not uploaded again.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::names::META;

use crate::cache::chunks::as_usize;
use crate::checkpoints::manifest::{ListedFile, Manifest};
use crate::checkpoints::packing::{into_objects, pack};
use crate::checkpoints::pages::{due_runs, upload_next_runs};
use crate::journal::follower::first_row;
use crate::journal::format::{BucketPlace, ObjectName, PAGED, Piece, RetainedCheckpoint};
use crate::restore::{LEAP, refused};
use crate::services::backend::{FramePosition, HaltReason, SharedJournal, Unavailable};
use crate::services::bucket::Bucket;
use crate::state::spans::{ByteSpans, length};
use crate::{ClusterSetup, ClusterSizes, CommandProgress};

/// How many objects are read and uploaded side by side. Each is in memory meanwhile.
const UPLOADS: usize = 4;
const IN_USE: &str = "the database or the bucket's prefix holds a cluster that is not a draft of this data: choose \
    an empty database and an empty prefix, and start no broker on them before the adoption";

/// A single node's files, which must not change meanwhile. Its `meta.db` must be in the cache, as a replica.
pub struct NodeAdoption<'a> {
    pub cluster_id: &'a str,
    pub disk: &'a dyn Disk,
    /// Each has the form `directory/name`.
    pub paths: &'a [String],
    pub is_draft: bool,
    /// `None` for a final move, which fences nobody.
    pub loss: Option<&'a RestoreLossNote>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdoptedBytes {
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

/// A file that gets pieces: its index as in a [`Part`], and its size.
type FileSize = (Option<usize>, u64);

/// The pieces that a draft has of some files, by the file's index and their place in it.
type Drafted = SortedMap<(usize, u64), Piece>;

/// After an error it can be repeated.
pub fn adopt(
    setup: &ClusterSetup,
    adoption: &NodeAdoption<'_>,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<AdoptedBytes, StoreError> {
    let mut journal = (setup.connect)();
    let bucket = Bucket::of(setup, adoption.cluster_id);
    let (earlier, draft) = begin_draft(setup, &mut *journal, &bucket)?.unzip();
    let highest = bucket.highest_claim(earlier.unwrap_or_default().number.max(journal.bounds()?.last.number))?;
    let at = FramePosition { number: highest + LEAP, writer: setup.writer, lap: 0 };

    let (mut manifest, sizes) = list_files(setup, adoption)?;
    let total = sizes.iter().map(|(_, size)| size).sum();
    // The names lie below the root's floor, so garbage collection deletes each object once no checkpoint names it.
    let next_name = Mutex::new(ObjectName { claim: at.number - 1, counter: 0, writer: setup.writer });
    let draft = draft.into_iter().flat_map(|draft| draft.files).map(|file| (file.path, file.pieces)).collect();
    let uploader = Uploader { setup, adoption, bucket: &bucket, draft, next_name };
    let mut adopted = AdoptedBytes { bytes: 0, reused_bytes: 0 };
    let mut rest = sizes.as_slice();
    while !rest.is_empty() {
        let files;
        (files, rest) = rest.split_at(next_batch(rest, &setup.sizes));
        let report = |done| progress(CommandProgress::Bytes { doing: "uploading", done, total });
        uploader.upload_files(files, &mut manifest, &mut adopted, &report)?;
    }
    progress(CommandProgress::Bytes { doing: "uploading", done: total, total });

    // Another adoption may have finished meanwhile, and brokers may be serving it.
    begin_draft(setup, &mut *journal, &bucket)?;
    let wall_ms = setup.timing.now().wall_ms;
    let floor = ObjectName { claim: at.number, ..ObjectName::default() };
    manifest.checkpoints = vec![RetainedCheckpoint { at, wall_ms, floor, is_root: true }];
    if let Some(note) = adoption.loss {
        manifest.mark_restored(note);
    }
    bucket.put_manifest(at, &manifest, &[])?;
    if !adoption.is_draft {
        bucket.end_draft()?;
        journal.recreate(adoption.cluster_id, &first_row(at, wall_ms))?;
    }
    Ok(adopted)
}

/// Makes sure that the database and the bucket hold nothing but a draft of this cluster, and returns its newest manifest.
fn begin_draft(
    setup: &ClusterSetup,
    journal: &mut dyn SharedJournal,
    bucket: &Bucket,
) -> Result<Option<(FramePosition, Manifest)>, StoreError> {
    let id = bucket.id();
    let folders = Bucket::used_among(&setup.objects, &setup.objects.folders()?)?;
    let newest = bucket.manifests()?.pop().map(|at| bucket.manifest(at).map(|it| (at, it))).transpose()?;
    // Every checkpoint of a broker, and every restore, leaves another list than an adoption does.
    let is_unused = newest.as_ref().is_none_or(|(_, it)| matches!(it.checkpoints[..], [only] if only.is_root));
    if !is_unused || folders.iter().any(|folder| folder != id) {
        return refused(IN_USE);
    }
    let may_begin = folders.is_empty() || bucket.is_draft()?;
    if may_begin {
        journal.create(id, &first_row(FramePosition::default(), setup.timing.now().wall_ms))?;
    }
    match journal.identity()?.filter(|identity| identity.id == id).map(|identity| identity.halted) {
        Some(Some(HaltReason::Draft)) => {}
        Some(None) if may_begin && journal.bounds()?.last.number == 0 => journal.halt(&HaltReason::Draft)?,
        Some(_) | None => return refused(IN_USE),
    }
    bucket.mark_draft()?;
    Ok(newest)
}

/// Returns how many of the first files are uploaded and paged together. That bounds the pieces in memory.
fn next_batch(files: &[FileSize], sizes: &ClusterSizes) -> usize {
    let mut pieces = 0;
    let is_full = |(_, size): &FileSize| {
        pieces += size.div_ceil(sizes.object_bytes);
        pieces >= sizes.window_objects as u64
    };
    files.iter().position(is_full).map_or(files.len(), |last| last + 1)
}

/// Returns the manifest without its pieces, and the files that get some. `meta.db` is the last.
fn list_files(setup: &ClusterSetup, adoption: &NodeAdoption<'_>) -> Result<(Manifest, Vec<FileSize>), StoreError> {
    let mut files = Vec::new();
    let mut sizes = Vec::new();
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
            false => sizes.push((Some(files.len()), size)),
        }
        dirs.extend(path.split_once('/').map(|(dir, _)| dir.to_owned()));
        let path = path.clone();
        let inline = Bytes::from(inline);
        let pieces = Arc::default();
        files.push(ListedFile { path, number, modified_ms, inline, pieces });
    }
    let meta_bytes = setup.cache.size(Path::new(META)).map_err(|error| StoreError::from_read(META, &error))?;
    sizes.push((None, meta_bytes));
    let next_file = files.len() as u64;
    let dirs = dirs.into_iter().collect();
    Ok((Manifest { format: setup.format, next_file, dirs, files, ..Manifest::default() }, sizes))
}

/// Returns the contents of the files' objects. Files are cut at fixed places, so that one that has grown since the draft
/// still has most of its pieces.
fn plan_objects(files: &[FileSize], sizes: &ClusterSizes) -> Vec<Vec<Part>> {
    let cut = |&(file, size): &FileSize| {
        let step = sizes.object_bytes;
        (0..size).step_by(as_usize(step)).map(move |at| Part { file, range: at..size.min(at + step) })
    };
    // The copy of `meta.db` is garbage after the next checkpoint, so it shares no object with anything else.
    let (of_logs, of_meta): (Vec<Part>, Vec<Part>) = files.iter().flat_map(cut).partition(|part| part.file.is_some());
    let mut objects = into_objects(of_logs, |part| length(&part.range), sizes);
    objects.extend(of_meta.into_iter().map(|part| vec![part]));
    objects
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
    setup: &'a ClusterSetup,
    adoption: &'a NodeAdoption<'a>,
    bucket: &'a Bucket,
    draft: SortedMap<String, Arc<ByteSpans<BucketPlace>>>,
    next_name: Mutex<ObjectName>,
}

impl Uploader<'_> {
    /// Uploads these files, enters their pieces in the manifest, and pages those.
    fn upload_files(
        &self,
        files: &[FileSize],
        manifest: &mut Manifest,
        adopted: &mut AdoptedBytes,
        report: &dyn Fn(u64),
    ) -> Result<(), StoreError> {
        let sizes = &self.setup.sizes;
        let drafted = self.drafted(files)?;
        for next in plan_objects(files, sizes).chunks(UPLOADS) {
            report(adopted.bytes);
            for uploaded in self.bucket.in_parallel(next, |parts| self.upload(parts, &drafted)) {
                for (file, piece) in uploaded? {
                    manifest.put(file, piece);
                    adopted.bytes += u64::from(piece.length);
                    let is_reused = file.is_some_and(|file| drafted.get(&(file, piece.at)) == Some(&piece));
                    adopted.reused_bytes += u64::from(is_reused) * u64::from(piece.length);
                }
            }
        }
        let mut runs = if manifest.format >= PAGED {
            due_runs(&manifest.files, &|_| true, &SortedSet::new(), sizes)
        } else {
            Vec::new()
        };
        while !runs.is_empty() {
            upload_next_runs(&mut manifest.files, &mut runs, self.bucket, &|bytes| self.put(bytes))?;
        }
        Ok(())
    }

    fn drafted(&self, files: &[FileSize]) -> Result<Drafted, StoreError> {
        let mut drafted = Drafted::new();
        for file in files.iter().filter_map(|(file, _)| *file) {
            let Some(spans) = self.adoption.paths.get(file).and_then(|path| self.draft.get(path)) else { continue };
            match self.bucket.pieces_of(spans.all()) {
                Err(StoreError::Damaged(_)) => {}
                pieces => drafted.extend(pieces?.into_iter().map(|span| ((file, span.value.at), span.value))),
            }
        }
        Ok(drafted)
    }

    fn put(&self, bytes: &Bytes) -> Result<ObjectName, Unavailable> {
        let mut next = self.next_name.lock();
        let name = *next;
        next.counter += 1;
        drop(next);
        self.bucket.put_data(&name, bytes.clone()).map(|()| name)
    }

    /// Uploads the parts that the draft lacks as one object, and returns the pieces of all parts.
    fn upload(&self, parts: &[Part], drafted: &Drafted) -> Result<Vec<(Option<usize>, Piece)>, StoreError> {
        let mut bytes = Vec::new();
        let mut new = Vec::new();
        let mut pieces = Vec::new();
        let mut found = SortedSet::new();
        for part in parts {
            let start = bytes.len();
            match part.file.and_then(|file| self.adoption.paths.get(file)) {
                Some(path) => read(self.adoption.disk, path, &part.range, &mut bytes)?,
                None => read(&*self.setup.cache, META, &part.range, &mut bytes)?,
            }
            let (_, added) = bytes.split_at(start);
            let is_same = |it: &&Piece| it.range() == part.range && it.crc == crc32c::crc32c(added);
            match part.file.and_then(|file| drafted.get(&(file, part.range.start))).filter(is_same) {
                Some(piece)
                    if found.contains(&piece.object) || self.bucket.has(&self.bucket.data_name(&piece.object))? =>
                {
                    found.insert(piece.object);
                    pieces.push((part.file, *piece));
                    bytes.truncate(start);
                }
                Some(_) | None => new.push(part),
            }
        }
        if !new.is_empty() {
            let bytes = Bytes::from(bytes);
            let packed = pack(self.put(&bytes)?, &bytes, new.iter().map(|part| part.range.clone()));
            let packed = packed.map_err(|error| StoreError::from_read("an object", &error))?;
            pieces.extend(new.iter().map(|part| part.file).zip(packed));
        }
        Ok(pieces)
    }
}
