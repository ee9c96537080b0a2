//! Runs slow decompression and recompression on a few blocking threads, within a memory limit. A connection's later
//! batches wait for a slow one, because they must be stored in the order in which they were sent.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turns, MutexGuard, Semaphore};

use oncelog_engine::SortedMap;
use oncelog_engine::batch::CodecBudget;

use crate::reading::log_reads::ReservedMemory;

/// The maximum number of concurrent jobs of ordinary size. A job that needs more memory runs alone.
const MAX_CONCURRENT: usize = 4;

pub struct CodecPool {
    permits: Arc<Semaphore>,
    concurrency: u32,
    max_limits: CodecBudget,
    recompressed: Arc<Semaphore>,
    /// The budget for recompressed batches that are not stored yet. The request budget counts only the bytes that the
    /// client sent, which may be a thousand times fewer.
    recompressed_bytes: usize,
    queues: ConnectionQueues,
}

impl CodecPool {
    /// Uses a third of `memory_bytes` for recompressed batches, and the rest for the codecs.
    pub fn of(memory_bytes: usize) -> Self {
        let recompressed_bytes = (memory_bytes / 3).clamp(1, Semaphore::MAX_PERMITS);
        let codecs = memory_bytes.saturating_sub(recompressed_bytes).max(1);
        let concurrency = (codecs >> CodecBudget::SMALL_WINDOW.window_log).clamp(1, MAX_CONCURRENT);
        Self {
            permits: Arc::new(Semaphore::new(concurrency)),
            concurrency: u32::try_from(concurrency).unwrap_or(1),
            max_limits: CodecBudget {
                window_log: codecs.ilog2().clamp(CodecBudget::SMALL_WINDOW.window_log, CodecBudget::MAX.window_log),
                ..CodecBudget::MAX
            },
            recompressed: Arc::new(Semaphore::new(recompressed_bytes)),
            recompressed_bytes,
            queues: ConnectionQueues::default(),
        }
    }

    /// Runs `work` with the ordinary limits. If it returns `None`, it runs again alone with all codec memory, and that
    /// result is final. If the caller is canceled, the job keeps its permits until it finishes.
    pub async fn work<T: Send + 'static>(
        &self,
        work: impl Fn(CodecBudget) -> Option<T> + Send + Sync + 'static,
    ) -> Option<T> {
        let work = Arc::new(work);
        match self.within(CodecBudget::SMALL_WINDOW, 1, Arc::clone(&work)).await {
            None if self.max_limits != CodecBudget::SMALL_WINDOW => {
                self.within(self.max_limits, self.concurrency, work).await
            }
            done => done,
        }
    }

    async fn within<T: Send + 'static>(
        &self,
        limits: CodecBudget,
        permits: u32,
        work: Arc<impl Fn(CodecBudget) -> Option<T> + Send + Sync + 'static>,
    ) -> Option<T> {
        // The semaphore is never closed, so this cannot fail.
        let permits = Arc::clone(&self.permits).acquire_many_owned(permits).await;
        let done = crate::waiting::futures::blocking(move || {
            let done = work(limits);
            drop(permits);
            done
        });
        done.await.unwrap_or_else(|error| {
            tracing::error!(%error, "a codec task failed");
            None
        })
    }

    /// Returns the budget for a request that recompresses this many batches.
    pub fn budget(&self, batches: usize) -> RecompressBudget<'_> {
        RecompressBudget { pool: self, batches, held: None, extra_bytes: 0, is_used_up: false }
    }

    /// Adds a request to its connection's queue. Call it before the first `await`. Returns `None` if the request is
    /// fast and the queue is empty, so that it need not wait.
    pub fn enqueue(&self, connection: u64, takes_long: bool) -> Option<QueuePosition<'_>> {
        self.queues.join(connection, takes_long)
    }
}

/// Accounts for the recompressed batches of one request.
pub struct RecompressBudget<'a> {
    pool: &'a CodecPool,
    batches: usize,
    held: Option<ReservedMemory>,
    /// What the request may hold beyond the budget. One that has the whole budget may have twice as much again, so that
    /// a broker with little memory still takes an ordinary request at once.
    extra_bytes: usize,
    is_used_up: bool,
}

impl RecompressBudget<'_> {
    /// Attaches a reservation to `bytes` that lasts until their last slice is dropped. Only the first call waits, and
    /// reserves as much for every batch, because two requests that wait while holding memory could deadlock. A later
    /// call returns `None` if the memory does not suffice. The first batch is always held, so a client that sends the
    /// others again makes progress.
    pub async fn hold(&mut self, bytes: Bytes) -> Option<Bytes> {
        if let Some(held) = &mut self.held {
            if !held.grow_to(bytes.len()) {
                let missing = bytes.len().saturating_sub(held.bytes());
                self.is_used_up |= missing > self.extra_bytes;
                self.extra_bytes = self.extra_bytes.saturating_sub(missing);
            }
            return (!self.is_used_up).then(|| held.bind(bytes));
        }
        let all = self.pool.recompressed_bytes;
        let wanted = bytes.len().saturating_mul(self.batches.max(1)).min(all);
        let recompressed = Arc::clone(&self.pool.recompressed);
        let permits = recompressed.acquire_many_owned(u32::try_from(wanted).unwrap_or(u32::MAX)).await.ok()?;
        if wanted == all {
            self.extra_bytes = all.saturating_mul(2).saturating_sub(bytes.len().saturating_sub(all));
        }
        Some(self.held.insert(ReservedMemory::from(permits)).bind(bytes))
    }

    /// Whether a batch has been refused, so that the later ones need not be decompressed.
    pub fn is_used_up(&self) -> bool {
        self.is_used_up
    }
}

/// The queues of the connections that have a slow request.
#[derive(Default)]
struct ConnectionQueues {
    by_connection: Mutex<SortedMap<u64, Arc<Turns<()>>>>,
    /// Lets requests skip the lock while there is no queue. This is safe because only a connection's own requests
    /// create and use its queue, and they arrive one at a time.
    count: AtomicUsize,
}

impl ConnectionQueues {
    fn join(&self, connection: u64, takes_long: bool) -> Option<QueuePosition<'_>> {
        if !takes_long && self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut queues = self.by_connection.lock();
        let turns = match queues.get(&connection) {
            Some(turns) => Arc::clone(turns),
            None if takes_long => Arc::clone(queues.entry(connection).or_default()),
            None => return None,
        };
        self.count.store(queues.len(), Ordering::Relaxed);
        Some(QueuePosition { queues: self, connection, turns })
    }
}

/// A request's position in its connection's queue.
pub struct QueuePosition<'a> {
    queues: &'a ConnectionQueues,
    connection: u64,
    turns: Arc<Turns<()>>,
}

impl QueuePosition<'_> {
    /// Waits until all earlier requests have dropped their guards.
    pub async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turns.lock().await
    }
}

impl Drop for QueuePosition<'_> {
    fn drop(&mut self) {
        let mut queues = self.queues.by_connection.lock();
        // Only the map and this request refer to the queue, and the lock keeps others from joining it.
        if Arc::strong_count(&self.turns) <= 2 {
            queues.remove(&self.connection);
            self.queues.count.store(queues.len(), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
