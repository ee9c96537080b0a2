//! Holds values back until a position is on disk.

use std::collections::VecDeque;

use parking_lot::Mutex;
use smallvec::SmallVec;

/// The flushed position of a log or of the journal, and the waiters for later positions. No thread blocks here: a
/// waiter is a value that is handed to the thread that advances the queue past its position.
pub struct FlushQueue<W> {
    state: Mutex<QueueState<W>>,
}

struct QueueState<W> {
    flushed: u64,
    /// Sorted by position, then by arrival.
    waiting: VecDeque<(u64, W)>,
}

impl<W> QueueState<W> {
    fn take(&mut self, upto: u64, mut release: impl FnMut(W)) {
        while let Some((_, waiter)) = self.waiting.pop_front_if(|(position, _)| *position <= upto) {
            release(waiter);
        }
    }
}

impl<W> FlushQueue<W> {
    pub fn new(flushed: u64) -> Self {
        Self { state: Mutex::new(QueueState { flushed, waiting: VecDeque::new() }) }
    }

    /// Waits for `upto`. If that is on disk already, the waiter is handed back at once.
    #[inline]
    pub fn wait(&self, upto: u64, waiter: W) -> Option<W> {
        let mut state = self.state.lock();
        if state.flushed >= upto {
            return Some(waiter);
        }
        if state.waiting.back().is_none_or(|(last, _)| *last <= upto) {
            state.waiting.push_back((upto, waiter));
        } else {
            let at = state.waiting.partition_point(|(position, _)| *position <= upto);
            state.waiting.insert(at, (upto, waiter));
        }
        None
    }

    /// Records that everything up to `upto` is on disk, and adds its waiters to `released` in order.
    pub fn advance(&self, upto: u64, released: &mut Vec<W>) {
        let mut state = self.state.lock();
        state.flushed = state.flushed.max(upto);
        state.take(upto, |waiter| released.push(waiter));
    }

    /// Like [`advance`](Self::advance), but the position moves only after `release` has handled all waiters. A waiter
    /// that arrives meanwhile is released after them, so no reply overtakes the update that it depends on.
    pub(crate) fn advance_with(&self, upto: u64, mut release: impl FnMut(&mut SmallVec<[W; 4]>)) {
        let mut done = SmallVec::new();
        loop {
            let mut state = self.state.lock();
            state.take(upto, |waiter| done.push(waiter));
            if done.is_empty() {
                state.flushed = state.flushed.max(upto);
                return;
            }
            drop(state);
            release(&mut done);
            done.clear();
        }
    }

    pub fn position(&self) -> u64 {
        self.state.lock().flushed
    }
}

#[cfg(test)]
mod tests;
