//! The reads of a replicated file, on the leader and on followers alike.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use crate::cache::chunks::{Local, as_usize};
use crate::cache::downloads::{Priority, Wanted, as_io};
use crate::journal::format::{BucketPlace, Piece};
use crate::services::backend::Unavailable;
use crate::state::file::{ByteLocation, ReplicatedFile, Uncached};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, intersection};

/// A read of this size is taken for that of a consumer or a scan.
const SEQUENTIAL_BYTES: usize = 32 << 10;

/// A sequential reader has this many chunks after its position downloaded, in at most so many pieces.
const AHEAD_CHUNKS: u64 = 2;
const AHEAD_PIECES: usize = 32;
/// One call starts no more downloads than this.
const MAX_REQUESTED: usize = 1_024;

/// Finding the bytes that the cache lacks.
impl ReplicatedState {
    /// Returns what must be downloaded next for a range: its first uncached pieces, or the pages that list them.
    fn wanted(&self, replicated: &Arc<ReplicatedFile>, range: &Range<u64>, most: usize) -> Vec<Wanted> {
        let content = replicated.content.lock();
        let truncations = content.truncations;
        let of = |used, piece| Wanted::Piece(Uncached { replicated: Arc::clone(replicated), piece, used, truncations });
        let mut wanted = Vec::new();
        for gap in content.local.gaps(&intersection(range, &(0..content.size))) {
            for ByteSpan { range, value } in content.pieces.overlapping(&gap) {
                match value {
                    _ if wanted.len() >= most => return wanted,
                    BucketPlace::Piece(piece) => wanted.push(of(range.clone(), *piece)),
                    BucketPlace::Page(page) => match self.downloads.pages.lock().get(&page.page) {
                        None => wanted.push(Wanted::Page(Arc::clone(page))),
                        Some(pieces) => {
                            let spans = pieces.overlapping(&intersection(&gap, range)).iter().take(most - wanted.len());
                            wanted.extend(spans.map(|span| of(intersection(&span.range, range), span.value)));
                        }
                    },
                }
            }
        }
        wanted
    }

    /// Returns the piece of a span that has the byte at `pos`, and may wait for a page.
    pub(crate) fn piece_at(
        &self,
        span: &ByteSpan<BucketPlace>,
        pos: u64,
        priority: Priority,
    ) -> io::Result<ByteSpan<Piece>> {
        let page = match &span.value {
            BucketPlace::Piece(piece) => return Ok(ByteSpan { range: span.range.clone(), value: *piece }),
            BucketPlace::Page(page) => self.load_page(page, priority).map_err(|error| as_io(&error))?,
        };
        let found = page.find(pos).ok_or_else(|| io::Error::other(format!("no piece of its page has byte {pos}")))?;
        Ok(ByteSpan { range: intersection(&found.range, &span.range), value: found.value })
    }

    /// Reads until `buf` is full or the file ends.
    pub(crate) fn read(&self, replicated: &Arc<ReplicatedFile>, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let priority = if buf.len() >= SEQUENTIAL_BYTES { Priority::Sequential } else { Priority::Urgent };
        let end = pos.saturating_add(buf.len() as u64);
        let mut filled = 0;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(filled as u64);
            let (local, local_end) = match replicated.locate(at)? {
                ByteLocation::Local(local, end) => (local, end),
                ByteLocation::Bucket(span, truncations) => {
                    let ByteSpan { range: used, value: piece } = self.piece_at(&span, at, priority)?;
                    let used_end = used.end;
                    self.request_ahead(self.wanted(replicated, &(used_end..end), AHEAD_PIECES));
                    let chunk = self
                        .download(Uncached { replicated: Arc::clone(replicated), piece, used, truncations }, priority);
                    (Local::Chunk(chunk.map_err(|error| as_io(&error))?), used_end)
                }
                ByteLocation::End => break,
            };
            let count = rest.len().min(as_usize(local_end - at));
            local.read(rest.split_at_mut(count).0, at)?;
            filled += count;
        }
        Ok(filled)
    }

    /// Starts the downloads that a sequential reader at `pos` needs next.
    fn read_ahead(&self, replicated: &Arc<ReplicatedFile>, pos: u64) {
        let range = pos..pos.saturating_add(AHEAD_CHUNKS * self.sizes().chunk_bytes);
        self.request_ahead(self.wanted(replicated, &range, AHEAD_PIECES));
    }

    /// Starts the downloads of the pieces that end at these positions, all at once, so that neighbors share a request.
    pub(crate) fn read_new_pieces(&self, ends: &[(Arc<ReplicatedFile>, u64)]) {
        let wanted =
            ends.iter().flat_map(|(replicated, end)| self.wanted(replicated, &(end.saturating_sub(1)..*end), 1));
        self.request_ahead(wanted.collect());
    }

    /// Returns up to where the bytes from `pos` on can be read without a wait, and starts the download that comes next.
    pub(crate) fn cached_end(&self, replicated: &Arc<ReplicatedFile>, pos: u64) -> u64 {
        let content = replicated.content.lock();
        let gap = content.local.gaps(&(pos.min(content.size)..content.size)).first().map(|gap| gap.start);
        let Some(end) = gap.filter(|_| self.setup.has_download_threads) else { return content.size };
        drop(content);
        self.request(self.wanted(replicated, &(end..end + 1), 1), Priority::Sequential);
        self.read_ahead(replicated, end);
        end
    }

    /// See [`Disk::uncached_bytes`](oncelog_store::disk::Disk::uncached_bytes).
    pub(crate) fn uncached_bytes(&self, replicated: &Arc<ReplicatedFile>, range: &Range<u64>) -> u64 {
        let bytes = |wanted: &Wanted| match wanted {
            Wanted::Piece(uncached) => u64::from(uncached.piece.length),
            Wanted::Page(page) => {
                crate::state::spans::length(&intersection(&page.covered, range)).max(self.sizes().part_bytes)
            }
        };
        self.wanted(replicated, range, usize::MAX).iter().map(bytes).sum()
    }

    /// See [`Disk::prefetch`](oncelog_store::disk::Disk::prefetch). The read that follows reports any error.
    pub(crate) fn prefetch(&self, replicated: &Arc<ReplicatedFile>, range: &Range<u64>, priority: Priority) {
        if !self.setup.has_download_threads {
            return;
        }
        let wanted = self.wanted(replicated, range, MAX_REQUESTED);
        self.request(wanted.clone(), priority);
        let pages = wanted.iter().filter_map(|it| if let Wanted::Page(page) = it { Some(page) } else { None });
        for page in pages.take_while(|page| self.load_page(page, priority).is_ok()) {
            self.request(self.wanted(replicated, &intersection(&page.covered, range), MAX_REQUESTED), priority);
        }
    }
}

/// Each method is the one of [`File`](oncelog_store::disk::File) with its name.
impl ReplicatedState {
    /// A failure of the cache is no damage of a log. The process restarts soon, and the read can then be repeated.
    fn as_read_error(&self, error: io::Error) -> io::Error {
        if self.cache.check().is_err() { io::Error::other(Unavailable::new(error.to_string())) } else { error }
    }

    pub(crate) fn read_at(&self, replicated: &Arc<ReplicatedFile>, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        if buf.len() >= SEQUENTIAL_BYTES {
            self.read_ahead(replicated, pos);
        }
        self.read(replicated, buf, pos).map_err(|error| self.as_read_error(error))
    }

    pub(crate) fn read_at_nowait(
        &self,
        replicated: &Arc<ReplicatedFile>,
        buf: &mut [u8],
        pos: u64,
    ) -> io::Result<Option<usize>> {
        if buf.len() >= SEQUENTIAL_BYTES {
            self.read_ahead(replicated, pos);
        }
        let mut filled = 0;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(filled as u64);
            let (local, end) = match replicated.locate(at)? {
                ByteLocation::Local(local, end) => (local, end),
                ByteLocation::Bucket(..) => return Ok((filled > 0).then_some(filled)),
                ByteLocation::End => break,
            };
            let part = rest.split_at_mut(rest.len().min(as_usize(end - at))).0;
            let read = match &local {
                Local::Memory(_) => local.read(part, at).map(|()| Some(part.len())),
                Local::Chunk(chunk) => {
                    chunk.file_if_open().map_or(Ok(None), |file| file.read_at_nowait(part, at - chunk.at))
                }
            };
            let read = read.map_err(|error| self.as_read_error(self.cache.failed(error)))?.unwrap_or(0);
            filled += read;
            if read < part.len() {
                return Ok((filled > 0).then_some(filled));
            }
        }
        Ok(Some(filled))
    }

    pub(crate) fn send_to(
        &self,
        replicated: &Arc<ReplicatedFile>,
        socket: BorrowedFd<'_>,
        pos: u64,
        len: usize,
    ) -> io::Result<usize> {
        self.read_ahead(replicated, pos);
        let ByteLocation::Local(Local::Chunk(chunk), end) = replicated.locate(pos)? else {
            return Err(ErrorKind::Unsupported.into());
        };
        chunk.file()?.send_to(socket, pos - chunk.at, len.min(as_usize(end - pos)))
    }
}
