//! One replicated file: how long it is, and which of its bytes are in the cache and in the bucket.
//!
//! Every byte is in at least one of the two. A byte leaves the cache only when a piece has it.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::cache::chunks::{Cache, Chunk, Local, as_usize};
use crate::checkpoints::lifetime::RecordRetention;
use crate::journal::format::{BucketPlace, FileNumber, Piece};
use crate::state::spans::{ByteSpan, ByteSpans};

/// The locks are taken in the order `changing`, `ReplicatedState::state`, `content`.
pub(crate) struct ReplicatedFile {
    pub(crate) number: FileNumber,
    /// Held while the file is appended to, sent or truncated. Readers do not need it.
    pub(crate) changing: Mutex<()>,
    /// Never held during I/O.
    pub(crate) content: Mutex<Content>,
}

#[derive(Clone, Default)]
pub(crate) struct Content {
    /// The length that was written.
    pub(crate) size: u64,
    /// The length that the journal's entries give it.
    pub(crate) sent: u64,
    /// No truncation since the last cut has gone below this length, so an upload of that cut is valid up to here.
    pub(crate) intact: u64,
    /// Bytes that were read while this had another value may have been replaced.
    pub(crate) truncations: u64,
    /// The length up to which its appends count towards the database's rate.
    pub(crate) metered: u64,
    /// What uploads have taken beyond that length, and the next append still has to count.
    pub(crate) uploaded_unmetered: u64,
    /// That of the last append that went to the bucket.
    pub(crate) lifetime: RecordRetention,
    pub(crate) modified_ms: i64,
    /// A cut shares them.
    pub(crate) pieces: Arc<ByteSpans<BucketPlace>>,
    pub(crate) local: ByteSpans<Local>,
}

/// Where the bytes at a position are, and up to where.
pub(crate) enum ByteLocation {
    Local(Local, u64),
    /// With the file's count of truncations.
    Bucket(ByteSpan<BucketPlace>, u64),
    End,
}

/// A piece that the cache lacks.
#[derive(Clone)]
pub(crate) struct Uncached {
    pub(crate) replicated: Arc<ReplicatedFile>,
    pub(crate) piece: Piece,
    /// The part of it that the file had, at this count of truncations.
    pub(crate) used: Range<u64>,
    pub(crate) truncations: u64,
}

impl ReplicatedFile {
    pub(crate) fn new(number: FileNumber, content: Content) -> Arc<Self> {
        Arc::new(Self { number, changing: Mutex::new(()), content: Mutex::new(content) })
    }

    pub(crate) fn size(&self) -> u64 {
        self.content.lock().size
    }

    /// Appends `parts`, which must begin at the file's end. After an error the file is as it was.
    pub(crate) fn append(&self, cache: &Arc<Cache>, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        let _changing = self.changing.lock();
        let content = self.content.lock();
        let size = content.size;
        let last = content.local.all().last().filter(|last| last.range.end == pos).cloned();
        let is_stored = |chunk: &Chunk| content.pieces.find(chunk.at).is_some();
        let takes_more = match last.as_ref().map(|last| &last.value) {
            Some(Local::Chunk(chunk)) => chunk.end() == pos && pos - chunk.at < cache.chunk_limit(is_stored(chunk)),
            Some(Local::Memory(_)) | None => false,
        };
        drop(content);
        if pos != size {
            return Err(io::Error::other(format!("a write at byte {pos} of a replicated file with {size} bytes")));
        }
        let end = pos + parts.iter().map(|part| part.len() as u64).sum::<u64>();
        let (start, local) = match last {
            _ if end == pos => return Ok(()),
            Some(ByteSpan { value: Local::Chunk(chunk), .. }) if takes_more => {
                chunk.append(parts)?;
                (pos, Local::Chunk(chunk))
            }
            Some(ByteSpan { value: Local::Memory(bytes), range }) if range.start == 0 => {
                (0, from_front(cache, bytes.get(..as_usize(pos)).ok_or(io::ErrorKind::UnexpectedEof)?, parts, end)?)
            }
            None if pos == 0 => (0, from_front(cache, &[], parts, end)?),
            Some(_) | None => (pos, Local::Chunk(cache.chunk(pos, parts)?)),
        };
        let mut content = self.content.lock();
        // The chunk's span may have been evicted or replaced during the write.
        let before =
            content.local.all().last().filter(|last| last.range.end == start && last.value.is_same_chunk(&local));
        let start = before.map_or(start, |before| before.range.start);
        content.local.put(start..end, local);
        content.size = end;
        Ok(())
    }

    pub(crate) fn locate(&self, pos: u64) -> io::Result<ByteLocation> {
        let content = self.content.lock();
        match (content.local.find(pos), content.pieces.find(pos)) {
            _ if pos >= content.size => Ok(ByteLocation::End),
            (Some(span), _) => Ok(ByteLocation::Local(span.value.clone(), span.range.end)),
            (None, Some(span)) => Ok(ByteLocation::Bucket(span.clone(), content.truncations)),
            (None, None) => Err(io::Error::other(format!("byte {pos} is neither in the cache nor in the bucket"))),
        }
    }
}

impl Uncached {
    /// Caches the piece's bytes, and returns their chunk.
    pub(crate) fn install(&self, cache: &Arc<Cache>, bytes: &[u8]) -> io::Result<Arc<Chunk>> {
        // A chunk is a file, so small pieces share one. That must not keep an append waiting.
        let changing = self.replicated.changing.try_lock().filter(|_| bytes.len() as u64 <= cache.sizes.part_bytes);
        let before = changing.as_ref().and_then(|_| self.chunk_before(cache));
        let (start, chunk) = match before {
            Some(ByteSpan { range, value: chunk }) => (range.start, chunk.append_unread(bytes).map(|()| chunk)?),
            None => {
                drop(changing);
                let chunk = cache.chunk(self.piece.at, &[])?;
                (self.used.start, chunk.append_unread(bytes).map(|()| chunk)?)
            }
        };
        let mut content = self.replicated.content.lock();
        if content.truncations == self.truncations {
            content.local.put(start..self.used.end, Local::Chunk(Arc::clone(&chunk)));
        }
        Ok(chunk)
    }

    /// Returns the chunk that ends where the piece begins, if that may take it.
    fn chunk_before(&self, cache: &Cache) -> Option<ByteSpan<Arc<Chunk>>> {
        let at = self.piece.at;
        let content = self.replicated.content.lock();
        let ByteSpan { range, value: Local::Chunk(chunk) } = content.local.find(at.checked_sub(1)?)? else {
            return None;
        };
        let is_adjacent = self.used.start == at && range.end == at && chunk.end() == at;
        let has_room = self.used.end - chunk.at <= cache.chunk_limit(true);
        (is_adjacent && has_room).then(|| ByteSpan { range: range.clone(), value: Arc::clone(chunk) })
    }
}

/// Holds a file from its first byte to `end`.
fn from_front(cache: &Arc<Cache>, front: &[u8], parts: &[IoSlice<'_>], end: u64) -> io::Result<Local> {
    let parts: Vec<IoSlice<'_>> = std::iter::once(IoSlice::new(front)).chain(parts.iter().copied()).collect();
    if end >= cache.sizes.inline_bytes {
        return cache.chunk(0, &parts).map(Local::Chunk);
    }
    Ok(Local::Memory(parts.iter().map(|part| &**part).collect::<Vec<&[u8]>>().concat().into()))
}

impl Local {
    pub(crate) fn is_same_chunk(&self, other: &Self) -> bool {
        matches!((self, other), (Self::Chunk(one), Self::Chunk(other)) if Arc::ptr_eq(one, other))
    }
}

impl Content {
    pub(crate) fn truncate(&mut self, length: u64) {
        if self.pieces.all().last().is_some_and(|last| last.range.end > length) {
            Arc::make_mut(&mut self.pieces).cut(length);
        }
        self.local.cut(length);
        self.truncations += u64::from(length < self.size);
        self.size = self.size.min(length);
        self.sent = self.sent.min(length);
        self.intact = self.intact.min(length);
    }
}

/// Appends a range that must be wholly in `local` to `into`, verified.
pub(crate) fn read_held(local: &ByteSpans<Local>, range: &Range<u64>, into: &mut Vec<u8>) -> io::Result<()> {
    if !local.covers(range) {
        return Err(io::Error::other(format!("bytes {range:?} are neither in the cache nor in the bucket")));
    }
    local.overlapping(range).iter().try_for_each(|span| {
        span.value.read_verified(&(span.range.start.max(range.start)..span.range.end.min(range.end)), into)
    })
}
