//! Who waits for which bytes to be on disk.
//!
//! A *lane* is one stream of writes that reaches the disk in order: a partition's log, or the journal. A waiter is handed
//! back when its place is reached, on whatever thread that happens.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// How far one stream of writes is on disk, and who waits for more of it.
pub struct FlushQueue<P> {
    inner: Mutex<Waiters<P>>,
}

struct Waiters<P> {
    reached: u64,
    /// Sorted by place, then by arrival.
    waiting: VecDeque<(u64, P)>,
}

impl<P> Waiters<P> {
    fn take(&mut self, upto: u64) -> Vec<P> {
        let count = self.waiting.partition_point(|(place, _)| *place <= upto);
        self.waiting.drain(..count).map(|(_, waiter)| waiter).collect()
    }
}

impl<P> FlushQueue<P> {
    /// A lane that is on disk up to `reached`.
    #[must_use]
    pub fn new(reached: u64) -> Self {
        Self { inner: Mutex::new(Waiters { reached, waiting: VecDeque::new() }) }
    }

    /// Waits for `upto`. If that is on disk already, the waiter is handed back at once.
    pub fn wait(&self, upto: u64, waiter: P) -> Option<P> {
        let mut inner = self.inner.lock();
        if inner.reached >= upto {
            return Some(waiter);
        }
        let at = inner.waiting.partition_point(|(place, _)| *place <= upto);
        inner.waiting.insert(at, (upto, waiter));
        None
    }

    /// Everything up to `upto` is on disk: returns the waiters that may leave, in order.
    pub fn advance(&self, upto: u64) -> Vec<P> {
        let mut inner = self.inner.lock();
        inner.reached = inner.reached.max(upto);
        inner.take(upto)
    }

    /// As [`FlushQueue::advance`], but the lane moves only after `leave` has had all waiters. One that comes meanwhile leaves behind
    /// them, so no answer overtakes the news it rests on.
    pub fn advance_with(&self, upto: u64, mut leave: impl FnMut(Vec<P>)) {
        loop {
            let mut inner = self.inner.lock();
            let done = inner.take(upto);
            if done.is_empty() {
                inner.reached = inner.reached.max(upto);
                return;
            }
            drop(inner);
            leave(done);
        }
    }

    /// How far the lane is.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.inner.lock().reached
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_on_disk_already_is_not_waited_for() {
        let lane = FlushQueue::new(7);
        assert_eq!(lane.wait(7, 1), Some(1));
        assert_eq!(lane.wait(8, 2), None);
        assert_eq!(lane.advance(100), [2]);
        assert_eq!(lane.position(), 100);
    }

    #[test]
    fn order_within_a_lane_is_kept() {
        let lane = FlushQueue::new(0);
        for n in [1_u64, 2, 3] {
            assert_eq!(lane.wait(5, n), None);
        }
        assert_eq!(lane.wait(4, 0), None);
        assert_eq!(lane.advance(5), [0, 1, 2, 3]);
    }

    /// Else whoever is told that a topic is there already may be told before anyone can see that topic.
    #[test]
    fn nobody_overtakes_those_who_are_leaving() {
        let lane = FlushQueue::new(0);
        assert_eq!(lane.wait(5, "news"), None);
        assert_eq!(lane.wait(6, "later"), None);
        let mut left = Vec::new();
        lane.advance_with(5, |posts| {
            if posts == ["news"] {
                assert_eq!(lane.wait(5, "answer"), None, "the news is on its way");
            }
            left.extend(posts);
        });
        assert_eq!(left, ["news", "answer"]);
        assert_eq!(lane.position(), 5);
        assert_eq!(lane.wait(5, "next"), Some("next"));
    }
}
