//! Reads replicated files, and downloads the pieces that the cache lacks. Each piece is downloaded once at a time.
//!
//! A slow bucket must not take the threads that cached reads and commits need. So few threads wait, and not for long. Any
//! other read starts its download and fails with [`Unavailable`], and its caller tries again later.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use oncelog_store::error::Damage;
use parking_lot::{Condvar, Mutex};

use oncelog_engine::SortedMap;
use oncelog_store::StoreError;

use super::backend::Unavailable;
use super::cache::{Chunk, Local, as_usize};
use super::format::{ObjectName, Piece};
use super::mirror::Mirror;
use super::node::{ReplicatedFile, Source};

const MAX_WAITERS: usize = 8;
const WAIT: Duration = Duration::from_secs(5);
const MAX_QUEUED: usize = 64;
/// A sequential reader has this many chunks after its position downloaded.
const AHEAD_CHUNKS: u64 = 2;
/// All readers together get this share of a full cache for that. Otherwise they would evict each other's unread pieces.
const AHEAD_DIVISOR: u64 = 4;

type Outcome = Arc<OnceLock<Result<Arc<Chunk>, StoreError>>>;

#[derive(Default)]
pub(super) struct Downloads {
    state: Mutex<State>,
    queued: Condvar,
    done: Condvar,
}

#[derive(Default)]
struct State {
    queue: VecDeque<(Arc<ReplicatedFile>, Piece)>,
    /// The queued and the running downloads.
    outcomes: SortedMap<(ObjectName, u32), Outcome>,
    waiters: usize,
    /// The bucket's last answer, if it was an error. Nobody waits then.
    outage: Option<String>,
    is_closed: bool,
}

impl Downloads {
    fn request(
        &self,
        state: &mut State,
        node: &Arc<ReplicatedFile>,
        piece: Piece,
        is_awaited: bool,
    ) -> Option<Outcome> {
        if let Some(outcome) = state.outcomes.get(&(piece.object, piece.offset)) {
            let queued = state.queue.iter().position(|(_, queued)| is_awaited && *queued == piece);
            if let Some(first) = queued.and_then(|at| state.queue.remove(at)) {
                state.queue.push_front(first);
            }
            return Some(Arc::clone(outcome));
        }
        match (is_awaited, state.queue.len()) {
            (true, _) => state.queue.push_front((Arc::clone(node), piece)),
            (false, ..MAX_QUEUED) => state.queue.push_back((Arc::clone(node), piece)),
            (false, _) => return None,
        }
        self.queued.notify_one();
        Some(Arc::clone(state.outcomes.entry((piece.object, piece.offset)).or_default()))
    }

    fn wait_for(&self, node: &Arc<ReplicatedFile>, piece: Piece) -> io::Result<Arc<Chunk>> {
        let mut state = self.state.lock();
        let waits = state.outage.is_none() && state.waiters < MAX_WAITERS && state.queue.len() < 2 * MAX_QUEUED;
        let outcome = self.request(&mut state, node, piece, waits).unwrap_or_default();
        if waits {
            state.waiters += 1;
            self.done.wait_while_for(&mut state, |state| outcome.get().is_none() && !state.is_closed, WAIT);
            state.waiters -= 1;
        }
        let pending =
            || Unavailable::new(state.outage.clone().unwrap_or_else(|| "its bytes are being downloaded".to_owned()));
        outcome
            .get()
            .map_or_else(|| Err(io::Error::other(pending())), |outcome| outcome.as_ref().cloned().map_err(as_io))
    }
}

/// A lost object must not look like a file that does not exist, which many callers accept.
pub(super) fn as_io(error: &StoreError) -> io::Error {
    match error {
        StoreError::Busy(why) => io::Error::other(Unavailable::new(why.clone())),
        StoreError::Deposed(_) => io::Error::other(error.clone()),
        StoreError::Full(why)
        | StoreError::Damaged(Damage { why, .. })
        | StoreError::Broken(why)
        | StoreError::NewerFormat(why) => io::Error::other(why.clone()),
    }
}

impl Mirror {
    /// Reads until `buf` is full or the file ends.
    pub(super) fn read(&self, node: &Arc<ReplicatedFile>, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let mut filled = 0;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(filled as u64);
            let (local, end) = match node.locate(at)? {
                Source::Local(local, end) => (local, end),
                Source::Bucket(piece, end) => (Local::Chunk(self.download(node, piece)?), end),
                Source::End => break,
            };
            let count = rest.len().min(as_usize(end - at));
            local.read(rest.split_at_mut(count).0, at)?;
            filled += count;
        }
        Ok(filled)
    }

    /// Starts the downloads that a sequential reader at `pos` needs next.
    pub(super) fn read_ahead(&self, node: &Arc<ReplicatedFile>, pos: u64) {
        let pieces = node.uncached(&(pos..pos.saturating_add(AHEAD_CHUNKS * self.sizes().chunk_bytes)));
        if self.setup.has_download_threads && !pieces.is_empty() {
            let mut state = self.downloads.state.lock();
            let mut ahead_bytes =
                self.cache.unread_bytes() + state.queue.iter().map(|(_, piece)| u64::from(piece.length)).sum::<u64>();
            let limit = self.setup.limits.cache_bytes;
            // What a reader has left unread stays until the cache is full, and must not stop others before that.
            let allowed = if self.cache.bytes() < limit / 2 { limit / 2 } else { limit / AHEAD_DIVISOR };
            for piece in pieces.into_iter().take(MAX_WAITERS) {
                ahead_bytes += u64::from(piece.length);
                if state.outage.is_some() || ahead_bytes > allowed {
                    break;
                }
                drop(self.downloads.request(&mut state, node, piece, false));
            }
        }
    }

    /// Returns up to where the bytes from `pos` on can be read without a wait, and starts the download that comes next.
    pub(super) fn cached_end(&self, node: &Arc<ReplicatedFile>, pos: u64) -> u64 {
        let content = node.content.lock();
        let gap = content.local.gaps(&(pos.min(content.size)..content.size)).first().map(|gap| gap.start);
        let Some(end) = gap.filter(|_| self.setup.has_download_threads) else { return content.size };
        let piece = content.pieces.find(end).map(|span| span.value);
        drop(content);
        let mut state = self.downloads.state.lock();
        // A bucket that is away is asked by one download at a time.
        let may_ask = if state.outage.is_some() { state.outcomes.is_empty() } else { state.queue.len() < MAX_QUEUED };
        drop(piece.filter(|_| may_ask).map(|piece| self.downloads.request(&mut state, node, piece, true)));
        drop(state);
        self.read_ahead(node, end);
        end
    }

    fn download(&self, node: &Arc<ReplicatedFile>, piece: Piece) -> io::Result<Arc<Chunk>> {
        self.counters.misses.fetch_add(1, Ordering::Relaxed);
        if self.setup.has_download_threads {
            return self.downloads.wait_for(node, piece);
        }
        self.fetch(node, &piece).map_err(|error| as_io(&error))
    }

    /// A piece is lost only if the right bucket lacks it. Otherwise its log would stay damaged when that bucket is back.
    fn download_piece(&self, piece: &Piece) -> Result<Bytes, StoreError> {
        match self.bucket.piece(piece) {
            Err(StoreError::Damaged(_)) => {
                self.check_bucket_for_read()?;
                self.bucket.piece(piece)
            }
            downloaded => downloaded,
        }
    }

    pub(super) fn fetch(&self, node: &ReplicatedFile, piece: &Piece) -> Result<Arc<Chunk>, StoreError> {
        let bytes = self.download_piece(piece).inspect_err(|error| {
            self.counters.lost_pieces.fetch_add(matches!(error, StoreError::Damaged(_)).into(), Ordering::Relaxed);
        })?;
        let chunk = self.cache.chunk(piece.at, &[IoSlice::new(&bytes)]);
        let chunk = chunk.map_err(|error| StoreError::from_write("a download", &error))?;
        chunk.count_as_unread();
        node.install(piece, &chunk);
        Ok(chunk)
    }

    /// Runs downloads until [`close_downloads`](Self::close_downloads). Several threads may do so.
    pub fn run_downloads(&self) {
        let Downloads { state, queued, done } = &self.downloads;
        loop {
            let mut waiting = state.lock();
            queued.wait_while(&mut waiting, |state| state.queue.is_empty() && !state.is_closed);
            let Some((node, piece)) = waiting.queue.pop_front().filter(|_| !waiting.is_closed) else { return };
            drop(waiting);
            let fetched = self.fetch(&node, &piece);
            let mut state = state.lock();
            state.outage = if let Err(StoreError::Busy(why)) = &fetched { Some(why.clone()) } else { None };
            drop(state.outcomes.remove(&(piece.object, piece.offset)).map(|outcome| outcome.set(fetched)));
            drop(state);
            done.notify_all();
            self.evict();
        }
    }

    pub fn close_downloads(&self) {
        self.downloads.state.lock().is_closed = true;
        self.downloads.queued.notify_all();
        self.downloads.done.notify_all();
    }
}
