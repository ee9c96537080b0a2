//! Keeps the cache within its limit. Only bytes that the bucket has can leave it.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::disk::Disk;

use crate::cache::chunks::Local;
use crate::state::file::{Content, ReplicatedFile};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, length};

/// Eviction looks at every chunk, so it frees this share of the limit more than it must.
const SLACK_DIVISOR: u64 = 10;
/// The growing ends of all logs may keep this share of the limit, although the bucket has them.
const TAILS_DIVISOR: u64 = 8;

#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Candidate {
    /// Its object is faulty, so it goes last of all until a checkpoint has uploaded it again.
    may_be_last_copy: bool,
    /// Opening a log reads its indexes, its snapshots and its end, so those go last, up to half of the cache.
    is_needed_to_open: bool,
    last_used: u64,
    replicated: Arc<ReplicatedFile>,
    range: Range<u64>,
    local: Local,
}

impl Candidate {
    fn of(replicated: &Arc<ReplicatedFile>, span: &ByteSpan<Local>, is_needed_to_open: bool) -> Option<Self> {
        let Local::Chunk(chunk) = &span.value else { return None };
        Some(Self {
            may_be_last_copy: false,
            is_needed_to_open: is_needed_to_open || chunk.is_needed_to_open.load(Ordering::Relaxed),
            last_used: chunk.last_used(),
            replicated: Arc::clone(replicated),
            range: span.range.clone(),
            local: span.value.clone(),
        })
    }
}

impl Content {
    fn may_evict(&self, span: &ByteSpan<Local>) -> bool {
        self.pieces.covers(&span.range) || is_in(Bug::UnstoredBytesEvicted) && span.range.end <= self.sent
    }
}

impl ReplicatedState {
    /// The local disk, which holds the cache.
    pub fn cache_disk(&self) -> &Arc<dyn Disk> {
        &self.cache.disk
    }

    pub(crate) fn evict(&self) {
        let limit = self.setup.limits.cache_bytes;
        let logs = self.state.lock().directory.dirs().len() as u64;
        self.cache.tail_bytes.store(limit / (TAILS_DIVISOR * logs.max(1)), Ordering::Relaxed);
        let is_above = self.cache.bytes() > limit;
        let aim = limit - limit / SLACK_DIVISOR;
        if is_above {
            self.evict_down_to(aim);
        }
        let kept = Some(self.cache.bytes()).filter(|bytes| is_above && *bytes > aim);
        self.counters.kept_bytes.store(kept.unwrap_or(0), Ordering::Relaxed);
        self.cache.sweep();
    }

    /// Evicts the least recently used chunks until the cache has at most `bytes`, as far as it can.
    pub fn evict_down_to(&self, bytes: u64) {
        let mut candidates = self.candidates();
        candidates.sort_by_key(|candidate| candidate.last_used);
        let mut needed_bytes = 0;
        for candidate in candidates.iter_mut().rev().filter(|candidate| candidate.is_needed_to_open) {
            needed_bytes += length(&candidate.range);
            candidate.is_needed_to_open = needed_bytes <= self.setup.limits.cache_bytes / 2;
        }
        candidates
            .sort_by_key(|candidate| (candidate.may_be_last_copy, candidate.is_needed_to_open, candidate.last_used));
        for Candidate { replicated, range, local, .. } in candidates {
            if self.cache.bytes() <= bytes {
                break;
            }
            let mut content = replicated.content.lock();
            let spans = content.local.overlapping(&range).iter();
            let evicted = spans.filter(|span| span.value.is_same_chunk(&local) && content.may_evict(span));
            for range in evicted.map(|span| span.range.clone()).collect::<Vec<_>>() {
                content.local.remove(range);
            }
        }
    }

    fn candidates(&self) -> Vec<Candidate> {
        let faulty = self.bucket.faulty.new_data();
        let state = self.state.lock();
        let mut candidates = Vec::new();
        for files in state.directory.dirs().values() {
            let active = files.keys().rev().find(|name| name.ends_with(".log"));
            for (name, replicated) in files.iter() {
                let content = replicated.content.lock();
                let is_end = |span: &ByteSpan<Local>| Some(name) == active && span.range.end == content.size;
                let spans = content.local.all().iter().filter(|span| content.may_evict(span));
                candidates.extend(
                    spans.filter_map(|span| Candidate::of(replicated, span, !name.contains(".log") || is_end(span))),
                );
            }
        }
        drop(state);
        for candidate in candidates.iter_mut().filter(|_| !faulty.is_empty()) {
            let content = candidate.replicated.content.lock();
            candidate.may_be_last_copy =
                content.pieces.overlapping(&candidate.range).iter().any(|span| span.value.may_need(&faulty));
        }
        candidates
    }
}
