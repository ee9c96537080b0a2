//! The objects with pieces and pages.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::{StoreError, parallel};

use super::Bucket;
use super::unreadable::Unread;
use crate::cache::chunks::as_usize;
use crate::journal::format::{BucketPlace, ObjectName, Page, Piece, PiecePage};
use crate::services::backend::Unavailable;
use crate::state::spans::{ByteSpan, ByteSpans};

/// This many pages are in memory while they are read side by side.
pub(crate) const PAGES_AT_ONCE: usize = 32;

const MISSING: &str = "is missing from the bucket";

/// Consecutive objects of a listing.
pub(crate) struct Window {
    /// Each with its size.
    pub(crate) objects: Vec<(ObjectName, u64)>,
    /// The name from which the listing goes on, unless it has ended.
    pub(crate) next: Option<ObjectName>,
}

impl Window {
    /// The names that the listing has passed, if it began at `first`.
    pub(crate) fn names(&self, first: ObjectName) -> Range<ObjectName> {
        first..self.next.unwrap_or(ObjectName::HIGHEST)
    }
}

impl Bucket {
    /// Applies `work` to all items side by side, and keeps their order.
    pub(crate) fn in_parallel<T: Sync, R: Send>(&self, items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
        let numbered = items.iter().enumerate().collect();
        let mut done = parallel::map(self.threads, numbered, |(index, item)| (index, work(item)));
        done.sort_by_key(|(index, _)| *index);
        done.into_iter().map(|(_, result)| result).collect()
    }

    pub(crate) fn put_data(&self, name: &ObjectName, bytes: Bytes) -> Result<(), Unavailable> {
        self.objects.put(&self.data_name(name), bytes)
    }

    pub(crate) fn object(&self, name: &ObjectName) -> Result<Option<Bytes>, Unavailable> {
        Ok(self.get(&self.data_name(name), None)?)
    }

    /// Downloads and verifies a piece. An object that is missing or wrong is `Damaged`.
    pub(crate) fn piece(&self, piece: &Piece) -> Result<Bytes, StoreError> {
        let range = piece.range_in_object();
        let bytes = self.get(&self.data_name(&piece.object), Some(range.clone()));
        self.piece_in(piece, bytes.map_err(|unread| self.error_of(unread))?.as_ref(), range.start)
    }

    /// Downloads pieces of one object with one request. They must be in the order of their offsets.
    pub(crate) fn close_pieces(&self, pieces: &[Piece]) -> Result<Vec<Result<Bytes, StoreError>>, Unavailable> {
        let Some(first) = pieces.first() else { return Ok(Vec::new()) };
        let start = u64::from(first.offset);
        let end = pieces.iter().map(|piece| piece.range_in_object().end).fold(start, u64::max);
        let bytes = match self.get(&self.data_name(&first.object), Some(start..end)) {
            Ok(bytes) => bytes,
            Err(Unread::BucketAway(error)) => return Err(error),
            Err(unread @ Unread::Object(_)) => return Ok(vec![Err(self.error_of(unread)); pieces.len()]),
        };
        Ok(pieces.iter().map(|piece| self.piece_in(piece, bytes.as_ref(), start)).collect())
    }

    /// Verifies a piece within `bytes`, which are its object from `offset` on.
    pub(crate) fn piece_in(&self, piece: &Piece, bytes: Option<&Bytes>, offset: u64) -> Result<Bytes, StoreError> {
        let name = self.data_name(&piece.object);
        let damaged = |why| {
            self.faulty.note_failure(&name);
            StoreError::damaged(format!("object {name} {why}"))
        };
        let bytes = bytes.ok_or_else(|| damaged(MISSING))?;
        let Range { start, end } = piece.range_in_object();
        let own = bytes.get(as_usize(start - offset)..as_usize(end - offset));
        let own = own.filter(|own| crc32c::crc32c(own) == piece.crc);
        let own = own.ok_or_else(|| damaged("in the bucket does not match its checksum"))?;
        self.faulty.note_sound(&name, &(start..end));
        Ok(bytes.slice_ref(own))
    }

    /// Fails with `Damaged` if the object is missing.
    pub(crate) fn check_exists(&self, name: &ObjectName) -> Result<(), StoreError> {
        let name = self.data_name(name);
        if self.has(&name)? { Ok(()) } else { Err(StoreError::damaged(format!("object {name} {MISSING}"))) }
    }

    /// A page fails only if its copy does too. It is unreadable, and not lost, if either of them is.
    pub(crate) fn page(&self, page: &Page) -> Result<Bytes, StoreError> {
        let mut pieces = page.pieces();
        pieces.sort_by_key(|piece| self.faulty.contains(&self.data_name(&piece.object)));
        let [first, second] = pieces;
        let passing = self.clone().passing_unreadable();
        let damage = match passing.piece(&first) {
            Err(StoreError::Damaged(damage)) if !is_in(Bug::CopyOfPageIgnored) => damage,
            read => return read,
        };
        match passing.piece(&second) {
            Err(StoreError::Damaged(other)) => {
                Err(self.error_of(Unread::Object(if damage.is_failed_read() { damage } else { other })))
            }
            read => read.inspect(|_| tracing::warn!(error = damage.why, "the copy of a page is used")),
        }
    }

    pub(crate) fn page_pieces(&self, page: &PiecePage) -> Result<ByteSpans<Piece>, StoreError> {
        let name = self.data_name(&page.page.piece.object);
        let pieces = page.decode_pieces(&self.page(&page.page)?);
        pieces.ok_or_else(|| StoreError::damaged(format!("a page in object {name} cannot be decoded")))
    }

    /// Reads pages side by side, and returns the pieces that each has within its span.
    pub(crate) fn read_pages(
        &self,
        pages: &[ByteSpan<Arc<PiecePage>>],
    ) -> Vec<Result<Vec<ByteSpan<Piece>>, StoreError>> {
        self.in_parallel(pages, |span| Ok(self.page_pieces(&span.value)?.within(&span.range).collect()))
    }

    /// Returns the pieces of these spans, whether they are in pages or not.
    pub(crate) fn pieces_of(&self, spans: &[ByteSpan<BucketPlace>]) -> Result<Vec<ByteSpan<Piece>>, StoreError> {
        let page_of = |span: &ByteSpan<BucketPlace>| match &span.value {
            BucketPlace::Piece(_) => None,
            BucketPlace::Page(page) => Some(ByteSpan { range: span.range.clone(), value: Arc::clone(page) }),
        };
        let mut of_pages = self.read_pages(&spans.iter().filter_map(page_of).collect::<Vec<_>>()).into_iter();
        let mut pieces = Vec::new();
        for ByteSpan { range, value } in spans {
            match value {
                BucketPlace::Piece(piece) => pieces.push(ByteSpan { range: range.clone(), value: *piece }),
                BucketPlace::Page(_) => pieces.extend(of_pages.next().transpose()?.into_iter().flatten()),
            }
        }
        Ok(pieces)
    }

    /// Lists about `most` objects from `first` on. Names of another form are not ours.
    pub(crate) fn data_from(&self, first: ObjectName, most: usize) -> Result<Window, Unavailable> {
        let folder = format!("{}/data", self.id);
        // A name sorts above all its beginnings.
        let mut after = first.to_string();
        after.pop();
        loop {
            let listed = self.objects.list_after(&folder, &after, most)?;
            let parsed = listed.iter().filter_map(|object| Some((ObjectName::parse(&object.name)?, object.bytes)));
            let objects: Vec<(ObjectName, u64)> = parsed.filter(|(name, _)| *name >= first).collect();
            match (listed.last().filter(|_| listed.len() >= most), objects.last()) {
                (None, _) => return Ok(Window { objects, next: None }),
                (Some(_), Some((last, _))) => return Ok(Window { next: Some(last.successor()), objects }),
                (Some(last), None) => after.clone_from(&last.name),
            }
        }
    }

    /// Returns the highest claim among the objects' names, or `least` if that is higher.
    pub(crate) fn highest_claim(&self, least: i64) -> Result<i64, Unavailable> {
        let mut highest = least;
        let above = |claim: i64| ObjectName { claim: claim + 1, ..ObjectName::default() };
        while let Some((name, _)) = self.data_from(above(highest), self.sizes.listed_objects)?.objects.last() {
            highest = name.claim;
        }
        Ok(highest)
    }

    pub(crate) fn delete_data(&self, names: &[ObjectName]) -> Result<(), Unavailable> {
        self.objects.delete(&names.iter().map(|name| self.data_name(name)).collect::<Vec<String>>())
    }
}
