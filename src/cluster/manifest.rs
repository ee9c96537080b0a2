//! A manifest describes the whole state at one position of the journal.

use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::SortedSet;
use oncelog_engine::fields::{Reader, Writer};
use oncelog_store::StoreError;
use oncelog_store::names::RESTORED;

use super::backend::Position;
use super::format::{
    FileNumber, ObjectName, Piece, Retained, decode_list, decode_retained, encode_retained, seal, unseal,
};
use super::spans::{Span, Spans, length};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Manifest {
    pub(super) format: u8,
    /// The retained checkpoints, which end with this one.
    pub(super) checkpoints: Vec<Retained>,
    pub(super) next_file: FileNumber,
    /// The copy of `meta.db`.
    pub(super) meta: Spans<Piece>,
    pub(super) dirs: Vec<String>,
    pub(super) files: Vec<ListedFile>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListedFile {
    pub(super) path: String,
    pub(super) number: FileNumber,
    pub(super) modified_ms: i64,
    /// The bytes of a small file, which has no pieces.
    pub(super) inline: Bytes,
    /// They leave no gap.
    pub(super) pieces: Arc<Spans<Piece>>,
}

impl ListedFile {
    pub(super) fn length(&self) -> u64 {
        self.pieces.all().last().map_or(self.inline.len() as u64, |last| last.range.end)
    }
}

fn encode_pieces(pieces: &Spans<Piece>, out: &mut Writer) {
    out.count(pieces.all().len());
    pieces.all().iter().for_each(|span| span.value.encode(&span.range, out));
}

fn decode_pieces(from: &mut Reader<'_>) -> Option<Spans<Piece>> {
    let mut pieces = Spans::default();
    let mut reached = 0;
    for (used, piece) in decode_list(from, Piece::decode)? {
        (std::mem::replace(&mut reached, used.end) == used.start).then_some(())?;
        pieces.put(used, piece);
    }
    Some(pieces)
}

impl Manifest {
    pub(super) fn encode(&self, at: Position) -> Bytes {
        let mut out = Writer::versioned(self.format);
        encode_retained(&self.checkpoints, &mut out);
        encode_pieces(&self.meta, out.u64(self.next_file));
        out.count(self.dirs.len());
        self.dirs.iter().for_each(|dir| _ = out.text(dir));
        out.count(self.files.len());
        for ListedFile { path, number, modified_ms, inline, pieces } in &self.files {
            encode_pieces(pieces, out.text(path).u64(*number).i64(*modified_ms).blob(inline));
        }
        seal(out, at)
    }

    pub(super) fn decode(bytes: &[u8], at: Position, known: u8) -> Result<Self, StoreError> {
        let file = |from: &mut Reader<'_>| {
            let path = from.text()?.to_owned();
            let number = from.u64()?;
            let modified_ms = from.i64()?;
            let inline = Bytes::copy_from_slice(from.blob()?);
            let pieces = Arc::new(decode_pieces(from)?);
            Some(ListedFile { path, number, modified_ms, inline, pieces })
        };
        unseal(
            bytes,
            at,
            known,
            &|| format!("the manifest of checkpoint {} in the bucket", at.number),
            |format, mut from| {
                let from = &mut from;
                let checkpoints = decode_retained(from)?;
                let next_file = from.u64()?;
                let meta = decode_pieces(from)?;
                let dirs = decode_list(from, |from| from.text().map(str::to_owned))?;
                let files = decode_list(from, file)?;
                let is_whole = from.is_empty() && checkpoints.last()?.at == at;
                is_whole.then_some(Self { format, checkpoints, next_file, meta, dirs, files })
            },
        )
    }

    /// Has the first leader that starts from this checkpoint fence all clients. See [`oncelog_store::restored`].
    pub(super) fn mark_restored(&mut self) {
        if !self.dirs.iter().any(|dir| dir == RESTORED) {
            self.dirs.push(RESTORED.to_owned());
        }
    }

    pub(super) fn pieces(&self) -> impl Iterator<Item = &Span<Piece>> {
        self.files.iter().flat_map(|file| file.pieces.all()).chain(self.meta.all())
    }

    /// The size of all pieces.
    pub(super) fn live_bytes(&self) -> u64 {
        self.pieces().map(|span| length(&span.range)).sum()
    }

    pub(super) fn objects(&self) -> SortedSet<ObjectName> {
        self.pieces().map(|span| span.value.object).collect()
    }
}
