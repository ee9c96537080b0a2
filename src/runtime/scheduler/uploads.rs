//! Gathers the large appends that go to the bucket into objects, and gives up on those that take too long.
//!
//! Each offer comes with a token, which is handed back exactly once. Its owner then asks the file again what it needs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use oncelog_clock::Clock;
use oncelog_cluster::{FileNumber, LeaderWriter, PendingUploadObject, RecordRetention};
use oncelog_engine::SortedMap;
use oncelog_metrics::Metrics;

/// An object that is not full starts when the offers pause, and after this time at the latest.
const LINGER_MS: i64 = 50;
/// Each piece costs a request when it is read. So small pieces get a millisecond to grow for every two of them, up to this time.
const SMALL_LINGER_MS: i64 = 200;
/// An append that is not uploaded by then goes through the database.
const PATIENCE_MS: i64 = 3_000;
/// After that, or after a failed upload, all appends do for this long.
const REST_MS: i64 = 10_000;
/// The batches of one request are offered with shorter pauses than this.
const PAUSE: Duration = Duration::from_millis(2);
const IDLE: Duration = Duration::from_secs(1);

/// It holds no more than one offer for each partition.
pub struct PendingUploads<T> {
    state: Mutex<State<T>>,
    offered: Condvar,
    /// Held by the one thread that waits for the next object.
    taking: Mutex<()>,
}

struct State<T> {
    waiting: VecDeque<Offer<T>>,
    running: SortedMap<u64, Running<T>>,
    started: u64,
    rests_until_mono_ms: i64,
}

struct Offer<T> {
    file: FileNumber,
    /// It is looked up when the offer is first considered.
    kind: Option<Kind>,
    token: T,
    mono_ms: i64,
}

/// An object takes offers of one kind.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Kind {
    lifetime: RecordRetention,
    is_small: bool,
}

struct Running<T> {
    tokens: Vec<T>,
    /// The time of its first offer.
    since_mono_ms: i64,
}

impl<T> Default for PendingUploads<T> {
    fn default() -> Self {
        let state =
            State { waiting: VecDeque::new(), running: SortedMap::new(), started: 0, rests_until_mono_ms: i64::MIN };
        Self { state: Mutex::new(state), offered: Condvar::new(), taking: Mutex::new(()) }
    }
}

impl<T> State<T> {
    /// If the next object of this kind is due, returns the length of the queue up to its last offer.
    fn due(&self, kind: Kind, writer: &LeaderWriter, has_paused: bool, mono_ms: i64) -> Option<usize> {
        let mut bytes = 0;
        let mut pieces = 0;
        let mut waited_ms = 0;
        for (at, offer) in self.waiting.iter().enumerate().filter(|(_, offer)| offer.kind == Some(kind)) {
            bytes += writer.unsent_bytes(offer.file);
            pieces += 1;
            waited_ms = waited_ms.max(mono_ms - offer.mono_ms);
            if bytes >= writer.replicated_state().sizes().pack_bytes() {
                return Some(at + 1);
            }
        }
        let may_grow = kind.is_small && waited_ms < SMALL_LINGER_MS.min(pieces / 2);
        (!may_grow && (has_paused || waited_ms >= LINGER_MS)).then_some(self.waiting.len())
    }

    /// Returns the files of the next object if one is due, and its number.
    fn take(&mut self, writer: &LeaderWriter, has_paused: bool, mono_ms: i64) -> Option<(u64, Vec<FileNumber>)> {
        let mut kinds = Vec::new();
        for offer in &mut self.waiting {
            let kind = *offer.kind.get_or_insert_with(|| Kind {
                lifetime: writer.lifetime_of(offer.file),
                is_small: writer.unsent_bytes(offer.file) < writer.replicated_state().sizes().least_plain_piece_bytes,
            });
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        let (kind, count) =
            kinds.into_iter().find_map(|kind| Some((kind, self.due(kind, writer, has_paused, mono_ms)?)))?;
        let (taken, mut others): (VecDeque<_>, VecDeque<_>) =
            self.waiting.drain(..count).partition(|offer| offer.kind == Some(kind));
        let since_mono_ms = taken.front().map_or(mono_ms, |offer| offer.mono_ms);
        others.append(&mut self.waiting);
        self.waiting = others;
        let (files, tokens) = taken.into_iter().map(|offer| (offer.file, offer.token)).unzip();
        self.started += 1;
        self.running.insert(self.started, Running { tokens, since_mono_ms });
        Some((self.started, files))
    }

    /// Returns the tokens that wait.
    fn rest(&mut self, why: &str, mono_ms: i64, metrics: &Metrics) -> Vec<T> {
        if std::mem::replace(&mut self.rests_until_mono_ms, mono_ms + REST_MS) <= mono_ms {
            metrics.bulk_fell_back();
            tracing::warn!(why, "large appends go through the database for {} s", REST_MS / 1_000);
        }
        self.waiting.drain(..).map(|offer| offer.token).collect()
    }
}

impl<T> PendingUploads<T> {
    /// Gives the token back at once if the bucket has failed lately.
    pub fn offer(&self, file: FileNumber, token: T, mono_ms: i64) -> Option<T> {
        let mut state = self.state.lock();
        if mono_ms < state.rests_until_mono_ms {
            return Some(token);
        }
        state.waiting.push_back(Offer { file, kind: None, token, mono_ms });
        self.offered.notify_one();
        None
    }

    /// Uploads the next object, and returns the tokens that are done. It returns none after a second without an offer.
    pub fn upload_next(&self, writer: &Arc<LeaderWriter>, clock: &Clock, metrics: &Metrics) -> Vec<T> {
        let Some((number, files)) = self.await_object(writer, clock) else { return Vec::new() };
        let uploaded =
            PendingUploadObject::of(writer, &files).and_then(|pack| pack.map_or(Ok(0), PendingUploadObject::upload));
        let mut state = self.state.lock();
        let mut tokens = state.running.remove(&number).map(|upload| upload.tokens).unwrap_or_default();
        match uploaded {
            Ok(bytes) => metrics.bulk_uploaded(bytes),
            Err(error) => tokens.extend(state.rest(&error.to_string(), clock.mono_ms(), metrics)),
        }
        tokens
    }

    fn await_object(&self, writer: &LeaderWriter, clock: &Clock) -> Option<(u64, Vec<FileNumber>)> {
        let _taking = self.taking.try_lock_for(IDLE)?;
        let mut state = self.state.lock();
        if state.waiting.is_empty() {
            self.offered.wait_for(&mut state, IDLE);
        }
        let mut has_paused = false;
        while !state.waiting.is_empty() {
            if let Some(object) = state.take(writer, has_paused, clock.mono_ms()) {
                return Some(object);
            }
            has_paused = self.offered.wait_for(&mut state, PAUSE).timed_out();
        }
        None
    }

    /// Returns the tokens that have waited too long. Their uploads go on, and do no harm if they succeed.
    pub(crate) fn give_up_late(&self, mono_ms: i64, metrics: &Metrics) -> Vec<T> {
        let mut state = self.state.lock();
        let oldest = state.running.values().next().map(|upload| upload.since_mono_ms);
        if oldest
            .or(state.waiting.front().map(|offer| offer.mono_ms))
            .is_none_or(|since_ms| mono_ms < since_ms + PATIENCE_MS)
        {
            return Vec::new();
        }
        let mut tokens = state.rest("the bucket is slow", mono_ms, metrics);
        tokens.extend(std::mem::take(&mut state.running).into_values().flat_map(|upload| upload.tokens));
        tokens
    }
}
