//! Work on the records of a batch that takes long: on threads of its own, few at a time, so that batches wait and
//! memory does not grow; and what a connection sent behind such a batch waits for it, for it is stored in that order.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turns, MutexGuard, Semaphore};

use crate::engine::batch::CodecBudget;
use crate::runtime::reading::Reserved;

/// Most batches that are worked on at one time, each within [`CodecBudget::SMALL_WINDOW`]; one that needs more is worked on alone.
const MAX_CONCURRENT: usize = 4;

/// What the whole broker shares.
pub struct CodecPool {
    places: Arc<Semaphore>,
    at_one_time: u32,
    whole: CodecBudget,
    packed: Arc<Semaphore>,
    /// Memory of batches that were recompressed and are not stored yet: clients' budgets count what they sent, which may
    /// be a thousandth of it.
    packed_bytes: usize,
    lines: ConnectionQueues,
}

impl CodecPool {
    /// Work within so much memory: a third for what was recompressed, the rest for what codecs hold meanwhile.
    #[must_use]
    pub fn of(memory_bytes: usize) -> Self {
        let packed_bytes = (memory_bytes / 3).clamp(1, Semaphore::MAX_PERMITS);
        let codecs = memory_bytes.saturating_sub(packed_bytes).max(1);
        let at_one_time = (codecs >> CodecBudget::SMALL_WINDOW.window_log).clamp(1, MAX_CONCURRENT);
        Self {
            places: Arc::new(Semaphore::new(at_one_time)),
            at_one_time: u32::try_from(at_one_time).unwrap_or(1),
            whole: CodecBudget {
                window_log: codecs.ilog2().clamp(CodecBudget::SMALL_WINDOW.window_log, CodecBudget::MAX.window_log),
                ..CodecBudget::MAX
            },
            packed: Arc::new(Semaphore::new(packed_bytes)),
            packed_bytes,
            lines: ConnectionQueues::default(),
        }
    }

    /// Does `work` within [`CodecBudget::SMALL_WINDOW`] and, where it says by `None` that this was not enough, within all there is,
    /// [`CodecBudget::MAX`] at most. `None` if that was not enough either. A caller that goes away leaves it to end by itself, still
    /// counted.
    pub async fn work<T: Send + 'static>(
        &self,
        work: impl Fn(CodecBudget) -> Option<T> + Send + Sync + 'static,
    ) -> Option<T> {
        let work = Arc::new(work);
        match self.within(CodecBudget::SMALL_WINDOW, 1, Arc::clone(&work)).await {
            None if self.whole != CodecBudget::SMALL_WINDOW => self.within(self.whole, self.at_one_time, work).await,
            done => done,
        }
    }

    async fn within<T: Send + 'static>(
        &self,
        reach: CodecBudget,
        places: u32,
        work: Arc<impl Fn(CodecBudget) -> Option<T> + Send + Sync + 'static>,
    ) -> Option<T> {
        // The semaphore is never closed, so an error cannot come; were it to, the work would only go uncounted.
        let places = Arc::clone(&self.places).acquire_many_owned(places).await;
        let done = tokio::task::spawn_blocking(move || {
            let done = work(reach);
            drop(places);
            done
        });
        done.await.unwrap_or_else(|error| {
            tracing::error!(%error, "work on a batch was given up");
            None
        })
    }

    /// Room for the `batches` that one request has recompressed.
    #[must_use]
    pub fn budget(&self, batches: usize) -> RecompressBudget<'_> {
        RecompressBudget { unpacking: self, batches, held: None, is_alone: false }
    }

    /// Puts a request in its connection's line, before the first wait. `None` if nobody is there and it will not take
    /// long itself: it needs no turn then.
    #[must_use]
    pub fn enqueue(&self, connection: u64, takes_long: bool) -> Option<QueuePosition<'_>> {
        self.lines.join(connection, takes_long)
    }
}

/// Counts the batches of one request that were recompressed.
pub struct RecompressBudget<'a> {
    unpacking: &'a CodecPool,
    batches: usize,
    held: Option<Reserved>,
    /// Nobody else holds any: what does not fit even so is let pass, or it would be refused for ever.
    is_alone: bool,
}

impl RecompressBudget<'_> {
    /// Gives the bytes back with the memory they are counted by, which is free again when the last slice of them is
    /// dropped. Waits for the first ones only, for room for all if they are alike: who holds some and waits for more
    /// might wait for another one who does the same. `None` where there is no room for later ones.
    pub async fn hold(&mut self, bytes: Bytes) -> Option<Bytes> {
        if let Some(held) = &mut self.held {
            let is_counted = held.grow_to(bytes.len());
            return (is_counted || self.is_alone).then(|| held.bind(bytes));
        }
        let all = self.unpacking.packed_bytes;
        let wanted = bytes.len().saturating_mul(self.batches.max(1)).min(all);
        let packed = Arc::clone(&self.unpacking.packed);
        let permits = packed.acquire_many_owned(u32::try_from(wanted).unwrap_or(u32::MAX)).await.ok()?;
        self.is_alone = wanted == all;
        Some(self.held.insert(Reserved::from(permits)).bind(bytes))
    }
}

/// The connections that have a request which takes long.
#[derive(Default)]
struct ConnectionQueues {
    by_connection: Mutex<BTreeMap<u64, Arc<Turns<()>>>>,
    /// Lets everybody else pass without the lock. Only a connection's own requests make and need its line, and they
    /// come one after the other.
    count: AtomicUsize,
}

impl ConnectionQueues {
    fn join(&self, connection: u64, takes_long: bool) -> Option<QueuePosition<'_>> {
        if !takes_long && self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut lines = self.by_connection.lock();
        let turns = match lines.get(&connection) {
            Some(turns) => Arc::clone(turns),
            None if takes_long => Arc::clone(lines.entry(connection).or_default()),
            None => return None,
        };
        self.count.store(lines.len(), Ordering::Relaxed);
        Some(QueuePosition { lines: self, connection, turns })
    }
}

/// A request's place in its connection's line.
pub struct QueuePosition<'a> {
    lines: &'a ConnectionQueues,
    connection: u64,
    turns: Arc<Turns<()>>,
}

impl QueuePosition<'_> {
    /// Comes when all requests before this one have given back their turn; first come, first served.
    pub async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turns.lock().await
    }
}

impl Drop for QueuePosition<'_> {
    fn drop(&mut self) {
        let mut lines = self.lines.by_connection.lock();
        // The map's and this one: nobody else is in the line, and nobody can join it now.
        if Arc::strong_count(&self.turns) <= 2 {
            lines.remove(&self.connection);
            self.lines.count.store(lines.len(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
