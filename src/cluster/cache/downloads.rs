//! Downloads the pieces and pages that the cache lacks, each once at a time.
//!
//! A read waits its turn for as long as the bucket answers. A bucket that is away or silent must not hold the threads that
//! cached reads and commits need. Reads then fail at once with [`Unavailable`], and their callers try again later.
//!
//! A download whose own object is faulty is `Damaged`, and for a moment so is every read that needs it.

mod failed;
mod queue;

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use oncelog_store::error::DataDamage;
use parking_lot::{Condvar, Mutex};

use oncelog_store::StoreError;

use crate::cache::chunks::Chunk;
use crate::checkpoints::pages::PageCache;
use crate::journal::format::{ObjectName, Piece, PiecePage};
use crate::services::backend::Unavailable;
use crate::state::file::Uncached;
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::ByteSpans;
use failed::Failed;
pub(crate) use queue::Priority;
use queue::Queue;

/// A read gives up if its download takes this long, or if none ends during this time.
const WAIT: Duration = Duration::from_secs(5);
/// Fewer failures in a row concern only the reads that have waited for them.
const OUTAGE_FAILURES: u32 = 3;
const DOWNLOADING: &str = "its bytes are being downloaded";
/// All readers together get this share of a full cache for reading ahead. Otherwise they would evict each other's unread
/// pieces.
const AHEAD_DIVISOR: u64 = 4;

#[derive(Clone)]
pub(crate) enum Wanted {
    Piece(Uncached),
    Page(Arc<PiecePage>),
}

#[derive(Clone)]
enum Loaded {
    Piece(Arc<Chunk>),
    Page(Arc<ByteSpans<Piece>>),
}

impl Wanted {
    /// Where its bytes are.
    pub(crate) fn piece(&self) -> Piece {
        match self {
            Self::Piece(uncached) => uncached.piece,
            Self::Page(page) => page.page.piece,
        }
    }
}

#[derive(Default)]
pub(crate) struct Downloads {
    state: Mutex<State>,
    queued: Condvar,
    done: Condvar,
    /// No other lock is taken while this one is held.
    pub(crate) pages: Mutex<PageCache>,
    /// The same holds for this one.
    failed: Mutex<Failed>,
}

#[derive(Default)]
struct State {
    queue: Queue<Wanted, Result<Loaded, StoreError>>,
    /// How many requests have ended.
    answers: u64,
    /// How many of the last ones have failed.
    failures: u32,
    /// The error of a bucket that keeps failing, or that it is silent. Nobody waits then.
    outage: Option<String>,
    is_closed: bool,
}

impl State {
    fn note_answer(&mut self, error: Option<String>) {
        self.answers += 1;
        self.failures = if error.is_some() { self.failures.saturating_add(1) } else { 0 };
        self.outage = error.filter(|_| self.failures >= OUTAGE_FAILURES || self.outage.is_some());
    }
}

impl Downloads {
    pub(crate) fn waiting(&self) -> u64 {
        self.state.lock().queue.waiting() as u64
    }

    pub(crate) fn page_bytes(&self) -> u64 {
        self.pages.lock().bytes()
    }

    fn wait_for(&self, wanted: Wanted, priority: Priority) -> Result<Loaded, StoreError> {
        let piece = wanted.piece();
        let mut state = self.state.lock();
        if let Some(why) = state.outage.clone() {
            self.ask_again(&mut state, wanted);
            return Err(StoreError::Busy(why));
        }
        let outcome = state.queue.add(piece, wanted, priority);
        self.queued.notify_one();
        loop {
            let answers = state.answers;
            let was_queued = state.queue.is_waiting(&piece);
            let is_pending = |state: &mut State| outcome.get().is_none() && !state.is_closed;
            self.done.wait_while_for(&mut state, is_pending, WAIT);
            if let Some(outcome) = outcome.get() {
                return outcome.clone();
            }
            if state.answers == answers {
                state.outage.get_or_insert_with(|| DOWNLOADING.to_owned());
            }
            if state.outage.is_some() || state.is_closed || !was_queued {
                return Err(StoreError::Busy(state.outage.clone().unwrap_or_else(|| DOWNLOADING.to_owned())));
            }
        }
    }

    /// A bucket that is away is asked by few downloads at a time.
    fn ask_again(&self, state: &mut State, wanted: Wanted) {
        if state.queue.waiting() == 0 {
            state.queue.add(wanted.piece(), wanted, Priority::Urgent);
            self.queued.notify_one();
        }
    }
}

/// A lost object must not look like a file that does not exist, which many callers accept.
pub(crate) fn as_io(error: &StoreError) -> io::Error {
    match error {
        StoreError::Busy(why) => io::Error::other(Unavailable::new(why.clone())),
        StoreError::Deposed(_) => io::Error::other(error.clone()),
        StoreError::Full(why)
        | StoreError::Damaged(DataDamage { why, .. })
        | StoreError::Broken(why)
        | StoreError::NewerFormat(why) => io::Error::other(why.clone()),
    }
}

impl ReplicatedState {
    /// Starts downloads that somebody is about to wait for.
    pub(crate) fn request(&self, mut wanted: Vec<Wanted>, priority: Priority) {
        wanted.retain(|wanted| self.recent_failure(wanted).is_none());
        if !self.setup.has_download_threads || wanted.is_empty() {
            return;
        }
        let mut state = self.downloads.state.lock();
        for wanted in wanted {
            if state.outage.is_some() {
                return self.downloads.ask_again(&mut state, wanted);
            }
            state.queue.add(wanted.piece(), wanted, priority);
            self.downloads.queued.notify_one();
        }
    }

    /// Starts downloads that a reader may need later, as far as the cache has room for them.
    pub(crate) fn request_ahead(&self, mut wanted: Vec<Wanted>) {
        wanted.retain(|wanted| self.recent_failure(wanted).is_none());
        if !self.setup.has_download_threads || wanted.is_empty() {
            return;
        }
        let limit = self.setup.limits.cache_bytes;
        // What a reader has left unread stays until the cache is full, and must not stop others before that.
        let allowed = if self.cache.bytes() < limit / 2 { limit / 2 } else { limit / AHEAD_DIVISOR };
        let mut state = self.downloads.state.lock();
        for wanted in wanted {
            let piece = wanted.piece();
            let bytes = self.cache.unread_bytes() + state.queue.waiting_bytes() + u64::from(piece.length);
            if state.outage.is_some() || bytes > allowed || state.queue.is_long() {
                break;
            }
            state.queue.add(piece, wanted, Priority::Ahead);
            self.downloads.queued.notify_one();
        }
    }

    pub(crate) fn download(&self, uncached: Uncached, priority: Priority) -> Result<Arc<Chunk>, StoreError> {
        match self.obtain(Wanted::Piece(uncached), priority)? {
            Loaded::Piece(chunk) => Ok(chunk),
            Loaded::Page(_) => Err(StoreError::broken_invariant(&"a piece lies where a page does")),
        }
    }

    pub(crate) fn load_page(
        &self,
        page: &Arc<PiecePage>,
        priority: Priority,
    ) -> Result<Arc<ByteSpans<Piece>>, StoreError> {
        let cached = self.downloads.pages.lock().get(&page.page);
        match cached.map_or_else(|| self.obtain(Wanted::Page(Arc::clone(page)), priority), |it| Ok(Loaded::Page(it)))? {
            Loaded::Page(pieces) => Ok(pieces),
            Loaded::Piece(_) => Err(StoreError::broken_invariant(&"a page lies where a piece does")),
        }
    }

    fn recent_failure(&self, wanted: &Wanted) -> Option<StoreError> {
        let mono_ms = self.now().mono_ms;
        self.downloads.failed.lock().recent(&wanted.piece(), mono_ms).map(StoreError::Damaged)
    }

    fn obtain(&self, wanted: Wanted, priority: Priority) -> Result<Loaded, StoreError> {
        if let Some(error) = self.recent_failure(&wanted) {
            return Err(error);
        }
        self.counters.misses.fetch_add(1, Ordering::Relaxed);
        if self.setup.has_download_threads { self.downloads.wait_for(wanted, priority) } else { self.fetch(&wanted) }
    }

    /// An object is lost only if the right bucket lacks it. Otherwise its log would stay damaged when that bucket is back.
    pub(crate) fn read_right_bucket<T>(
        &self,
        object: &ObjectName,
        range: Range<u64>,
        read: impl Fn() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let outcome = match read() {
            Err(StoreError::Damaged(damage)) if !damage.is_failed_read() => {
                self.check_bucket_for_read()?;
                read()
            }
            outcome => outcome,
        };
        if let Err(StoreError::Damaged(damage)) = &outcome
            && !damage.is_failed_read()
        {
            self.counters.lost_pieces.fetch_add(1, Ordering::Relaxed);
            self.bucket.faulty.note(&self.bucket.data_name(object), range, damage);
        }
        outcome
    }

    fn fetch(&self, wanted: &Wanted) -> Result<Loaded, StoreError> {
        if let Some(error) = self.recent_failure(wanted) {
            return Err(error);
        }
        let piece = wanted.piece();
        let range = piece.range_in_object();
        let outcome = match wanted {
            Wanted::Piece(uncached) => self
                .read_right_bucket(&piece.object, range, || self.bucket.piece(&piece))
                .and_then(|bytes| self.install(uncached, &bytes)),
            Wanted::Page(page) => self
                .read_right_bucket(&piece.object, range, || self.bucket.page_pieces(page))
                .map(|pieces| self.keep_page(page, pieces)),
        };
        if let Err(StoreError::Damaged(damage)) = &outcome {
            let mono_ms = self.now().mono_ms;
            self.downloads.failed.lock().note(&piece, damage, mono_ms);
        }
        outcome
    }

    fn install(&self, uncached: &Uncached, bytes: &[u8]) -> Result<Loaded, StoreError> {
        let chunk = uncached.install(&self.cache, bytes);
        chunk.map(Loaded::Piece).map_err(|error| StoreError::from_write("a download", &error))
    }

    /// Reads neighbors in one object with one request. Whatever that does not give is asked for by itself.
    fn fetch_together(&self, all: &[Wanted]) -> Vec<Result<Loaded, StoreError>> {
        if let [only] = all {
            return vec![self.fetch(only)];
        }
        let pieces: Vec<Piece> = all.iter().map(Wanted::piece).collect();
        let read = match self.bucket.close_pieces(&pieces) {
            Ok(read) => read,
            Err(error) => return all.iter().map(|_| Err(error.clone().into())).collect(),
        };
        let load = |(wanted, bytes): (&Wanted, Result<bytes::Bytes, StoreError>)| match (wanted, bytes) {
            (Wanted::Piece(uncached), Ok(bytes)) => self.install(uncached, &bytes),
            (Wanted::Page(page), Ok(bytes)) => match page.decode_pieces(&bytes) {
                Some(pieces) => Ok(self.keep_page(page, pieces)),
                None => self.fetch(wanted),
            },
            (_, Err(_)) => self.fetch(wanted),
        };
        all.iter().zip(read).map(load).collect()
    }

    fn keep_page(&self, page: &PiecePage, pieces: ByteSpans<Piece>) -> Loaded {
        let pieces = Arc::new(pieces);
        self.downloads.pages.lock().insert(&page.page, Arc::clone(&pieces), self.limits().transfers.page_bytes);
        Loaded::Page(pieces)
    }

    /// Runs downloads until [`close_downloads`](Self::close_downloads). Several threads may do so.
    pub fn run_downloads(&self) {
        let Downloads { state, queued, done, .. } = &self.downloads;
        loop {
            let mut waiting = state.lock();
            let taken = loop {
                if waiting.is_closed {
                    return;
                }
                match waiting.queue.take(&self.limits().transfers) {
                    Some(taken) => break taken,
                    None => queued.wait(&mut waiting),
                }
            };
            // The limits may have held back more than one request.
            queued.notify_one();
            drop(waiting);
            let outcomes = self.fetch_together(&taken.wanted);
            let mut state = state.lock();
            let why = |outcome: &_| if let Err(StoreError::Busy(why)) = outcome { Some(why.clone()) } else { None };
            state.note_answer(outcomes.iter().find_map(why));
            state.queue.finish(&taken, outcomes);
            if let Some(why) = state.outage.clone() {
                state.queue.fail_waiting(&Err(StoreError::Busy(why)));
            }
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

#[cfg(test)]
mod tests {
    use super::State;

    #[test]
    fn an_outage_takes_three_failures_in_a_row_and_ends_with_an_answer() {
        let mut state = State::default();
        let outages = "x.xx.xxxx.x".chars().map(|answer| {
            state.note_answer((answer == 'x').then(String::new));
            if state.outage.is_some() { '!' } else { ' ' }
        });
        assert_eq!(outages.collect::<String>(), "       !!  ");
    }
}
