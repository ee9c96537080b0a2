//! Moves the long lists of a file's pieces into pages, which a broker loads when it reads there.
//!
//! A checkpoint does that after its uploads, and sends a `Paged` entry for each page. So all brokers forget the same pieces.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::StoreError;

use crate::ClusterSizes;
use crate::checkpoints::cut::unreadable;
use crate::checkpoints::manifest::{ListedFile, decode_spans, encode_pieces};
use crate::checkpoints::packing::{Usage, emptiest, into_objects, pack};
use crate::journal::format::{BucketPlace, ObjectName, PAGED, Page, Piece, PiecePage};
use crate::services::backend::Unavailable;
use crate::services::bucket::Bucket;
use crate::state::spans::{ByteSpan, ByteSpans};

/// The size of a piece in a page, and about that in memory.
const PIECE_BYTES: u64 = 64;
/// One step reads at most this many pages that it writes again.
const REWRITTEN_PAGES: usize = 256;

/// Uploads an object under a new name, and returns that.
pub(crate) type PutObject<'a> = &'a dyn Fn(&Bytes) -> Result<ObjectName, Unavailable>;

/// Uploads pages as one object, and then its copy.
pub(crate) fn upload_pages(contents: Vec<Vec<u8>>, put: PutObject<'_>) -> Result<Vec<Page>, StoreError> {
    let ranges: Vec<Range<u64>> = contents.iter().map(|content| 0..content.len() as u64).collect();
    let bytes = Bytes::from(contents.concat());
    drop(contents);
    let pieces = pack(put(&bytes)?, &bytes, ranges).map_err(unreadable)?;
    let copy = put(&bytes)?;
    Ok(pieces.into_iter().map(|piece| Page { piece, copy }).collect())
}

impl Page {
    pub(crate) fn is_in_any(&self, objects: &SortedSet<ObjectName>) -> bool {
        objects.contains(&self.piece.object) || objects.contains(&self.copy)
    }
}

impl BucketPlace {
    /// Whether reading it may need one of these objects. Only reading a page tells which objects it names.
    pub(crate) fn may_need(&self, objects: &SortedSet<ObjectName>) -> bool {
        match self {
            Self::Piece(piece) => objects.contains(&piece.object),
            Self::Page(page) => page.may_need(objects),
        }
    }
}

impl PiecePage {
    pub(crate) fn may_need(&self, objects: &SortedSet<ObjectName>) -> bool {
        self.page.is_in_any(objects) || objects.range(self.objects.clone()).next().is_some()
    }

    pub(crate) fn decode_pieces(&self, bytes: &[u8]) -> Option<ByteSpans<Piece>> {
        let from = &mut RowReader::versioned(bytes, PAGED)?;
        let pieces = decode_spans(from, self.covered.start, Piece::decode)?;
        (from.is_empty() && pieces.all().last()?.range.end == self.covered.end).then_some(pieces)
    }
}

/// Consecutive spans of a file that become pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Run {
    /// The file's index in the manifest.
    pub(crate) file: usize,
    pub(crate) range: Range<u64>,
}

/// Returns the long runs of pieces, small pages and parts of pages, and the runs with a page in a sparse or a `faulty` object.
pub(crate) fn due_runs(
    files: &[ListedFile],
    is_sealed: &dyn Fn(&ListedFile) -> bool,
    faulty: &SortedSet<ObjectName>,
    sizes: &ClusterSizes,
) -> Vec<Run> {
    let mut emptied = sparse_page_objects(files, sizes);
    emptied.extend(faulty.iter().copied());
    let is_moved =
        |span: &ByteSpan<BucketPlace>| matches!(&span.value, BucketPlace::Page(it) if it.page.is_in_any(&emptied));
    let is_whole = |span: &ByteSpan<BucketPlace>, least_bytes: u64| matches!(&span.value, BucketPlace::Page(it) if it.covered == span.range && u64::from(it.page.piece.length) >= least_bytes);
    let mut runs = Vec::new();
    for (file, listed) in files.iter().enumerate() {
        // The small pages of a file are merged once it grows no more.
        let (least, least_bytes) = if is_sealed(listed) {
            (sizes.sealed_page_pieces, PIECE_BYTES * sizes.max_page_pieces as u64 / 2)
        } else {
            (sizes.active_page_pieces, 0)
        };
        let stays = |span: &ByteSpan<BucketPlace>| is_whole(span, least_bytes) && !is_moved(span);
        let unbroken = listed.pieces.all().chunk_by(|before, next| before.range.end == next.range.start);
        for spans in unbroken.flat_map(|spans| spans.split(stays)) {
            if let (Some(first), Some(last)) = (spans.first(), spans.last())
                && (spans.len() >= least || spans.iter().any(is_moved))
            {
                runs.push(Run { file, range: first.range.start..last.range.end });
            }
        }
    }
    runs
}

fn sparse_page_objects(files: &[ListedFile], sizes: &ClusterSizes) -> SortedSet<ObjectName> {
    let mut objects: SortedMap<ObjectName, Usage> = SortedMap::new();
    for span in files.iter().flat_map(ListedFile::piece_pages) {
        let piece = span.value.page.piece;
        objects.entry(piece.object).or_default().add(piece.length.into(), &piece);
    }
    let used_bytes = objects.values().map(|usage| usage.used_bytes).sum();
    emptiest(objects, used_bytes, sizes)
}

/// Uploads about one object of pages for the last of `runs`, and removes those. Returns each page with its file, in which
/// it is entered. After `Busy` it can be repeated.
pub(crate) fn upload_next_runs(
    files: &mut [ListedFile],
    runs: &mut Vec<Run>,
    bucket: &Bucket,
    put: PutObject<'_>,
) -> Result<Vec<(usize, Arc<PiecePage>)>, StoreError> {
    let sizes = &bucket.sizes;
    let mut lists: Vec<(usize, Vec<ByteSpan<Piece>>)> = Vec::new();
    let mut taken = 0;
    let mut bytes = 0;
    let mut read_pages = 0;
    for Run { file, range } in runs.iter().rev() {
        if bytes >= sizes.object_bytes / 2 || read_pages >= REWRITTEN_PAGES {
            break;
        }
        taken += 1;
        let spans: Vec<ByteSpan<BucketPlace>> =
            files.get(*file).iter().flat_map(|it| it.pieces.within(range)).collect();
        read_pages += spans.iter().filter(|span| matches!(span.value, BucketPlace::Page(_))).count();
        let pieces = match bucket.pieces_of(&spans) {
            // A page that is lost or unreadable stays where the manifest has it.
            Err(StoreError::Damaged(_)) => continue,
            pieces => pieces?,
        };
        bytes += PIECE_BYTES * pieces.len() as u64;
        lists.extend(pieces.chunks(sizes.max_page_pieces).map(|pieces| (*file, pieces.to_vec())));
    }
    let mut pages = Vec::new();
    for lists in into_objects(lists, |(_, pieces)| PIECE_BYTES * pieces.len() as u64, sizes) {
        let uploaded = upload_pages(lists.iter().map(|(_, pieces)| encode(pieces)).collect(), put)?;
        pages.extend(
            lists.iter().zip(uploaded).filter_map(|((file, pieces), page)| Some((*file, describe(pieces, page)?))),
        );
    }
    runs.truncate(runs.len() - taken);
    for (file, page) in &pages {
        if let Some(listed) = files.get_mut(*file) {
            Arc::make_mut(&mut listed.pieces).put(page.covered.clone(), BucketPlace::Page(Arc::clone(page)));
        }
    }
    Ok(pages)
}

fn encode(pieces: &[ByteSpan<Piece>]) -> Vec<u8> {
    let mut out = RowWriter::versioned(PAGED);
    encode_pieces(pieces, &mut out);
    out.finish()
}

fn describe(pieces: &[ByteSpan<Piece>], page: Page) -> Option<Arc<PiecePage>> {
    let names = || pieces.iter().map(|span| span.value.object);
    let covered = pieces.first()?.range.start..pieces.last()?.range.end;
    Some(Arc::new(PiecePage { page, covered, objects: names().min()?..=names().max()? }))
}

/// The pages that were read last.
#[derive(Default)]
pub(crate) struct PageCache {
    pages: SortedMap<(ObjectName, u32), CachedPage>,
    bytes: u64,
    uses: u64,
}

struct CachedPage {
    pieces: Arc<ByteSpans<Piece>>,
    bytes: u64,
    last_use: u64,
}

impl PageCache {
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn get(&mut self, page: &Page) -> Option<Arc<ByteSpans<Piece>>> {
        let cached = self.pages.get_mut(&(page.piece.object, page.piece.offset))?;
        self.uses += 1;
        cached.last_use = self.uses;
        Some(Arc::clone(&cached.pieces))
    }

    pub(crate) fn insert(&mut self, page: &Page, pieces: Arc<ByteSpans<Piece>>, max_bytes: u64) {
        let bytes = u64::from(page.piece.length);
        self.uses += 1;
        let cached = CachedPage { pieces, bytes, last_use: self.uses };
        let replaced = self.pages.insert((page.piece.object, page.piece.offset), cached);
        self.bytes = self.bytes + bytes - replaced.map_or(0, |it| it.bytes);
        while self.bytes > max_bytes
            && let Some((&key, _)) = self.pages.iter().min_by_key(|(_, cached)| cached.last_use)
        {
            self.bytes -= self.pages.remove(&key).map_or(0, |it| it.bytes);
        }
    }
}
