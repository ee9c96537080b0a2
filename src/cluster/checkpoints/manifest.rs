//! A manifest describes the whole state at one position of the journal.
//!
//! In format 1 it holds all of that itself. From format 2 on, a leader's manifest names the [layers](crate::checkpoints::layers) that do.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::SortedMap;
use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_store::StoreError;
use oncelog_store::names::{LOSS_NOTES, RESTORED};
use oncelog_store::restored::path_of;

use crate::checkpoints::layers::{Key, Visit, decode_records, encode_record};
use crate::journal::format::{
    BucketPlace, FileNumber, PAGED, Page, Piece, PiecePage, RetainedCheckpoint, decode_list, encode_retained, seal,
    unseal,
};
use crate::services::backend::FramePosition;
use crate::state::notes::TakeoverDoubt;
use crate::state::spans::{ByteSpan, ByteSpans, length};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Manifest {
    pub(crate) format: u8,
    /// The retained checkpoints, which end with this one.
    pub(crate) checkpoints: Vec<RetainedCheckpoint>,
    pub(crate) next_file: FileNumber,
    /// The copy of `meta.db`, unless it is in layers.
    pub(crate) meta: ByteSpans<Piece>,
    pub(crate) meta_layers: MetaLayers,
    pub(crate) dirs: Vec<String>,
    pub(crate) files: Vec<ListedFile>,
    /// The pages from which the checkpoints, directories and files were read.
    pub(crate) read_from: Vec<Page>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MetaLayers {
    /// The length of `meta.db`.
    pub(crate) bytes: u64,
    /// Oldest first.
    pub(crate) pages: Vec<Page>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListedFile {
    pub(crate) path: String,
    pub(crate) number: FileNumber,
    pub(crate) modified_ms: i64,
    /// The bytes of a small file, which has no pieces.
    pub(crate) inline: Bytes,
    /// They leave no gap.
    pub(crate) pieces: Arc<ByteSpans<BucketPlace>>,
}

/// Reads and verifies a page.
pub(crate) type ReadPage<'a> = &'a dyn Fn(&Page) -> Result<Bytes, StoreError>;

impl ListedFile {
    pub(crate) fn length(&self) -> u64 {
        self.pieces.all().last().map_or(self.inline.len() as u64, |last| last.range.end)
    }

    /// The pieces that are in no page.
    pub(crate) fn loose_pieces(&self) -> impl Iterator<Item = ByteSpan<Piece>> {
        self.pieces.all().iter().filter_map(|span| match &span.value {
            BucketPlace::Piece(piece) => Some(ByteSpan { range: span.range.clone(), value: *piece }),
            BucketPlace::Page(_) => None,
        })
    }

    pub(crate) fn piece_pages(&self) -> impl Iterator<Item = ByteSpan<Arc<PiecePage>>> {
        self.pieces.all().iter().filter_map(|span| match &span.value {
            BucketPlace::Piece(_) => None,
            BucketPlace::Page(page) => Some(ByteSpan { range: span.range.clone(), value: Arc::clone(page) }),
        })
    }

    fn encode(&self, format: u8, out: &mut RowWriter) {
        out.text(&self.path).u64(self.number).i64(self.modified_ms).blob(&self.inline).count(self.pieces.all().len());
        for ByteSpan { range, value } in self.pieces.all() {
            match value {
                BucketPlace::Piece(piece) if format < PAGED => piece.encode(range, out),
                BucketPlace::Piece(piece) => piece.encode(range, out.u8(0)),
                BucketPlace::Page(page) => page.encode(range, out.u8(1)),
            }
        }
    }

    fn decode(format: u8, from: &mut RowReader<'_>) -> Option<Self> {
        let path = from.text()?.to_owned();
        let number = from.u64()?;
        let modified_ms = from.i64()?;
        let inline = Bytes::copy_from_slice(from.blob()?);
        let place = |from: &mut RowReader<'_>| match if format < PAGED { 0 } else { from.u8()? } {
            0 => Piece::decode(from).map(|(used, piece)| (used, BucketPlace::Piece(piece))),
            1 => PiecePage::decode(from).map(|(used, page)| (used, BucketPlace::Page(page))),
            _ => None,
        };
        let pieces = Arc::new(decode_spans(from, 0, place)?);
        Some(Self { path, number, modified_ms, inline, pieces })
    }
}

pub(crate) fn encode_pieces(pieces: &[ByteSpan<Piece>], out: &mut RowWriter) {
    out.count(pieces.len());
    pieces.iter().for_each(|span| span.value.encode(&span.range, out));
}

/// Decodes a list of spans that begin at `start` and leave no gap.
pub(crate) fn decode_spans<T: Clone>(
    from: &mut RowReader<'_>,
    start: u64,
    span: impl Fn(&mut RowReader<'_>) -> Option<(Range<u64>, T)>,
) -> Option<ByteSpans<T>> {
    let mut spans = ByteSpans::default();
    let mut reached = start;
    for (used, value) in decode_list(from, span)? {
        (std::mem::replace(&mut reached, used.end) == used.start).then_some(())?;
        spans.put(used, value);
    }
    spans.shrink_to_fit();
    Some(spans)
}

fn encode_pages(pages: &[Page], out: &mut RowWriter) {
    out.count(pages.len());
    pages.iter().for_each(|page| page.encode(out));
}

/// The records of all layers so far.
#[derive(Default)]
struct Listing {
    checkpoints: SortedMap<i64, RetainedCheckpoint>,
    dirs: SortedMap<String, ()>,
    files: SortedMap<FileNumber, ListedFile>,
}

impl Listing {
    fn apply(&mut self, records: &[u8]) -> Option<()> {
        for (key, value) in decode_records(records)? {
            let value = value.map(|value| RowReader::versioned(value, PAGED));
            match (key, value) {
                (Key::Checkpoint(number), None) => drop(self.checkpoints.remove(&number)),
                (Key::Checkpoint(number), Some(from)) => {
                    self.checkpoints.insert(number, RetainedCheckpoint::decode(&mut from?)?);
                }
                (Key::Dir(dir), None) => drop(self.dirs.remove(&dir)),
                (Key::Dir(dir), Some(_)) => drop(self.dirs.insert(dir, ())),
                (Key::File(number), None) => drop(self.files.remove(&number)),
                (Key::File(number), Some(from)) => {
                    self.files.insert(number, ListedFile::decode(PAGED, &mut from?)?);
                }
                (Key::Block(_), _) => return None,
            }
        }
        Some(())
    }
}

impl Manifest {
    /// Passes on a record for each checkpoint, directory and file.
    pub(crate) fn each_record(&self, visit: Visit<'_>) -> io::Result<()> {
        for checkpoint in &self.checkpoints {
            let mut value = RowWriter::versioned(PAGED);
            checkpoint.encode(&mut value);
            visit(Key::Checkpoint(checkpoint.at.number), &value.finish())?;
        }
        self.dirs.iter().try_for_each(|dir| visit(Key::Dir(dir.clone()), &[]))?;
        self.files.iter().try_for_each(|file| {
            let mut value = RowWriter::versioned(PAGED);
            file.encode(PAGED, &mut value);
            visit(Key::File(file.number), &value.finish())
        })
    }

    /// `layers` are the pages with the [records](Self::each_record). If there are none, the manifest holds those itself.
    pub(crate) fn encode(&self, at: FramePosition, layers: &[Page]) -> Bytes {
        let mut out = RowWriter::versioned(self.format);
        if self.format < PAGED {
            encode_retained(&self.checkpoints, &mut out);
            encode_pieces(self.meta.all(), out.u64(self.next_file));
            out.count(self.dirs.len());
            self.dirs.iter().for_each(|dir| _ = out.text(dir));
            out.count(self.files.len());
            self.files.iter().for_each(|file| file.encode(self.format, &mut out));
            return seal(out, at);
        }
        encode_pieces(self.meta.all(), out.u64(self.next_file));
        encode_pages(&self.meta_layers.pages, out.u64(self.meta_layers.bytes));
        encode_pages(layers, &mut out);
        out.u8(PAGED);
        if layers.is_empty() {
            let mut append = |key: Key, value: &[u8]| {
                encode_record(&key, Some(value), &mut out);
                Ok(())
            };
            // Only the visitor could fail.
            drop(self.each_record(&mut append));
        }
        seal(out, at)
    }

    pub(crate) fn decode(bytes: &[u8], at: FramePosition, known: u8, read: ReadPage<'_>) -> Result<Self, StoreError> {
        let what = || format!("the manifest of checkpoint {} in the bucket", at.number);
        let undecodable = || StoreError::damaged(format!("{} cannot be decoded", what()));
        let (mut manifest, own_records) = unseal(bytes, at, known, &what, |format, mut from| {
            let head = if format < PAGED { Self::decode_whole(&mut from)? } else { Self::decode_head(&mut from)? };
            Some((Self { format, ..head }, from.rest()))
        })?;
        if manifest.format >= PAGED {
            let mut listing = Listing::default();
            for page in &manifest.read_from {
                listing.apply(&read(page)?).ok_or_else(undecodable)?;
            }
            listing.apply(own_records).ok_or_else(undecodable)?;
            manifest.checkpoints = listing.checkpoints.into_values().collect();
            manifest.dirs = listing.dirs.into_keys().collect();
            manifest.files = listing.files.into_values().collect();
        }
        if manifest.checkpoints.last().is_some_and(|own| own.at == at) { Ok(manifest) } else { Err(undecodable()) }
    }

    fn decode_whole(from: &mut RowReader<'_>) -> Option<Self> {
        let checkpoints = decode_list(from, RetainedCheckpoint::decode)?;
        let next_file = from.u64()?;
        let meta = decode_spans(from, 0, Piece::decode)?;
        let dirs = decode_list(from, |from| from.text().map(str::to_owned))?;
        let files = decode_list(from, |from| ListedFile::decode(1, from))?;
        from.is_empty().then(|| Self { checkpoints, next_file, meta, dirs, files, ..Self::default() })
    }

    fn decode_head(from: &mut RowReader<'_>) -> Option<Self> {
        let next_file = from.u64()?;
        let meta = decode_spans(from, 0, Piece::decode)?;
        let meta_layers = MetaLayers { bytes: from.u64()?, pages: decode_list(from, Page::decode)? };
        let read_from = decode_list(from, Page::decode)?;
        Some(Self { next_file, meta, meta_layers, read_from, ..Self::default() })
    }

    /// Adds an uploaded piece to the file with this index, or to `meta.db`.
    pub(crate) fn put(&mut self, file: Option<usize>, piece: Piece) {
        match file.and_then(|file| self.files.get_mut(file)) {
            Some(listed) => Arc::make_mut(&mut listed.pieces).put(piece.range(), BucketPlace::Piece(piece)),
            None => self.meta.put(piece.range(), piece),
        }
    }

    /// Has the first leader that starts from this checkpoint fence all clients, and leave gaps in the offsets. See
    /// [`oncelog_store::restored`].
    pub(crate) fn mark_restored(&mut self, note: &RestoreLossNote) {
        for dir in &mut self.dirs {
            if let Some(fenced) = TakeoverDoubt::as_fenced(dir) {
                *dir = fenced;
            }
        }
        for name in [RESTORED, LOSS_NOTES] {
            if !self.dirs.iter().any(|dir| dir == name) {
                self.dirs.push(name.to_owned());
            }
        }
        let path = path_of(note).display().to_string();
        self.files.retain(|file| file.path != path);
        let inline = note.encode().into();
        self.files.push(ListedFile {
            path,
            number: self.next_file,
            modified_ms: note.number,
            inline,
            pieces: Arc::default(),
        });
        self.next_file += 1;
    }

    /// The pieces that are in no page, with those of `meta.db`.
    pub(crate) fn loose_pieces(&self) -> impl Iterator<Item = ByteSpan<Piece>> {
        self.files.iter().flat_map(ListedFile::loose_pieces).chain(self.meta.all().iter().cloned())
    }

    pub(crate) fn piece_pages(&self) -> impl Iterator<Item = ByteSpan<Arc<PiecePage>>> {
        self.files.iter().flat_map(ListedFile::piece_pages)
    }

    /// The pages of all kinds.
    pub(crate) fn pages(&self) -> impl Iterator<Item = Page> {
        let of_layers = self.meta_layers.pages.iter().chain(&self.read_from).copied();
        of_layers.chain(self.piece_pages().map(|span| span.value.page))
    }

    /// The size of `meta.db` and of all files that have pieces.
    pub(crate) fn live_bytes(&self) -> u64 {
        let of_files = self.files.iter().flat_map(|file| file.pieces.all()).map(|span| length(&span.range));
        of_files.sum::<u64>() + self.meta_bytes()
    }

    pub(crate) fn meta_bytes(&self) -> u64 {
        self.meta.all().iter().map(|span| length(&span.range)).sum::<u64>() + self.meta_layers.bytes
    }
}
