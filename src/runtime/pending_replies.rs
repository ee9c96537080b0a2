//! Who waits for an answer, by number.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::engine::ReplyTo;
use crate::runtime::messages::Reply;

const SHARDS: usize = 16;

/// Waiting requests. A number is given once; an answer to one that is gone is dropped, which is what a client that
/// hung up deserves.
pub struct PendingReplies {
    next: AtomicU64,
    shards: [Mutex<BTreeMap<u64, oneshot::Sender<Reply>>>; SHARDS],
}

impl Default for PendingReplies {
    fn default() -> Self {
        Self { next: AtomicU64::new(1), shards: std::array::from_fn(|_| Mutex::new(BTreeMap::new())) }
    }
}

/// A place in the pending_replies; given up when dropped.
pub struct PendingReply<'a> {
    replies: &'a PendingReplies,
    /// The number under which the answer is posted.
    pub to: ReplyTo,
    answer: oneshot::Receiver<Reply>,
}

impl PendingReplies {
    /// A new place.
    pub fn register(&self) -> PendingReply<'_> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        if let Some(shelf) = self.shard(number) {
            shelf.lock().insert(number, sender);
        }
        PendingReply { replies: self, to: ReplyTo(number), answer }
    }

    /// Hands an answer over.
    pub fn deliver(&self, to: ReplyTo, answer: Reply) {
        let waiting = self.shard(to.0).and_then(|shelf| shelf.lock().remove(&to.0));
        if let Some(sender) = waiting {
            // A receiver that is gone hung up: nobody is left to be told.
            drop(sender.send(answer));
        }
    }

    fn shard(&self, number: u64) -> Option<&Mutex<BTreeMap<u64, oneshot::Sender<Reply>>>> {
        let shelves = u64::try_from(SHARDS).unwrap_or(1);
        self.shards.get(usize::try_from(number % shelves).unwrap_or(0))
    }
}

impl PendingReply<'_> {
    /// The answer; `None` when the owner is gone, because the process stops.
    pub async fn receive(mut self) -> Option<Reply> {
        (&mut self.answer).await.ok()
    }
}

impl Drop for PendingReply<'_> {
    fn drop(&mut self) {
        if let Some(shelf) = self.replies.shard(self.to.0) {
            shelf.lock().remove(&self.to.0);
        }
    }
}
