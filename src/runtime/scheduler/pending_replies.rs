//! The requests that wait for an owner's reply.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use oncelog_engine::Refusal;
use oncelog_engine::known_bugs::{Bug, is_in};
use parking_lot::Mutex;

use oncelog_engine::ReplyTo;

use crate::messages::Reply;

/// The low bits of a [`ReplyTo`] name its shard, the next ones count the requests, and those from here on name its place.
const PLACE_SHIFT: u32 = 42;
const SHARDS: usize = 16;
/// A shard in which nothing waits keeps this many places.
const KEPT_PLACES: usize = 32;

/// A place is used again, but under another [`ReplyTo`], so a reply to a canceled request is dropped.
#[derive(Default)]
pub struct PendingReplies {
    count: AtomicU64,
    shards: [Mutex<Shard>; SHARDS],
}

#[derive(Default)]
struct Shard {
    places: Vec<Place>,
    free: Vec<usize>,
}

enum Place {
    Free,
    Waiting(ReplyTo, Option<Waker>),
    Answered(Reply),
}

/// Resolves to the reply. Dropping it cancels the wait.
pub struct PendingReply<'a> {
    /// `None` once the reply is taken and its place is free.
    shard: Option<&'a Mutex<Shard>>,
    pub to: ReplyTo,
}

fn place_of(to: ReplyTo) -> usize {
    (to.0 >> PLACE_SHIFT) as usize
}

impl PendingReplies {
    pub fn register(&self) -> PendingReply<'_> {
        let number = self.count.fetch_add(1, Ordering::Relaxed) % (1 << PLACE_SHIFT);
        let mut shard = self.shard(number).lock();
        let at = shard.free.pop().unwrap_or(shard.places.len());
        let to = ReplyTo(at as u64 * (1 << PLACE_SHIFT) + number);
        match shard.places.get_mut(at) {
            Some(place) => *place = Place::Waiting(to, None),
            None => shard.places.push(Place::Waiting(to, None)),
        }
        PendingReply { shard: Some(self.shard(number)), to }
    }

    pub fn deliver(&self, to: ReplyTo, reply: Reply) {
        let mut shard = self.shard(to.0).lock();
        let Some(place) = shard.places.get_mut(place_of(to)) else { return };
        if let Place::Waiting(waiting, waker) = place
            && (*waiting == to || is_in(Bug::LateReplyDelivered))
        {
            let waker = waker.take();
            *place = Place::Answered(reply);
            drop(shard);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }

    pub fn has_waiters(&self) -> bool {
        self.shards.iter().any(|shard| shard.lock().places.iter().any(|place| matches!(place, Place::Waiting(..))))
    }

    #[expect(clippy::indexing_slicing, clippy::cast_possible_truncation, reason = "it is a remainder of the length")]
    fn shard(&self, number: u64) -> &Mutex<Shard> {
        &self.shards[number as usize % SHARDS]
    }
}

impl Shard {
    #[inline]
    fn take(&mut self, at: usize) -> Place {
        let taken = self.places.get_mut(at).map_or(Place::Free, |place| std::mem::replace(place, Place::Free));
        self.free.push(at);
        if self.places.len() > KEPT_PLACES && self.free.len() == self.places.len() {
            *self = Self::default();
        }
        taken
    }
}

impl PendingReply<'_> {
    pub(crate) async fn unless_refused(self) -> Result<Reply, Refusal> {
        let reply = self.await;
        if let Reply::Refused(refusal) = reply { Err(refusal) } else { Ok(reply) }
    }
}

impl Future for PendingReply<'_> {
    type Output = Reply;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Reply> {
        let Some(mut shard) = self.shard.map(Mutex::lock) else { return Poll::Pending };
        if let Some(Place::Waiting(_, waker)) = shard.places.get_mut(place_of(self.to)) {
            match waker {
                Some(known) => known.clone_from(context.waker()),
                None => *waker = Some(context.waker().clone()),
            }
            return Poll::Pending;
        }
        self.shard = None;
        if let Place::Answered(reply) = shard.take(place_of(self.to)) { Poll::Ready(reply) } else { Poll::Pending }
    }
}

impl Drop for PendingReply<'_> {
    #[inline]
    fn drop(&mut self) {
        // What the place held is dropped after the lock is released.
        drop(self.shard.map(|shard| shard.lock().take(place_of(self.to))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn polled(waiting: &mut PendingReply<'_>) -> Option<i64> {
        let polled = Pin::new(waiting).poll(&mut Context::from_waker(Waker::noop()));
        if let Poll::Ready(Reply::LogStart(offset)) = polled { Some(offset) } else { None }
    }

    #[test]
    fn a_late_reply_does_not_reach_the_next_request_in_its_place() {
        for count in [1, SHARDS, 2 * SHARDS * KEPT_PLACES] {
            let replies = PendingReplies::default();
            let register = || (0..count).map(|_| replies.register()).collect::<Vec<_>>();
            let canceled: Vec<ReplyTo> = register().iter().map(|waiting| waiting.to).collect();
            let mut later = register();
            canceled.into_iter().for_each(|to| replies.deliver(to, Reply::LogStart(-1)));
            for (offset, waiting) in (0..).zip(&mut later) {
                assert_eq!(polled(waiting), None);
                replies.deliver(waiting.to, Reply::LogStart(offset));
                replies.deliver(waiting.to, Reply::LogStart(-2));
                assert_eq!(polled(waiting), Some(offset));
            }
            drop(later);
            for shard in replies.shards.iter().map(Mutex::lock) {
                assert!(shard.places.len() <= KEPT_PLACES && shard.free.len() == shard.places.len());
            }
        }
    }
}
