//! Counts the records in partitions on demand, from batch headers. Counts are cached, so each header is read once.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use oncelog_engine::catalog::Topic;
use oncelog_engine::log::outline::RecordCount;
use oncelog_engine::{PartitionId, Refusal, SortedMap};
use oncelog_runtime::owners::partition::readable::ReadableLog;

use super::Console;

const HEADS: usize = 1_024;
/// How long a request counts before it responds, and how long the background task counts between two pauses.
pub(super) const SLICE: Duration = Duration::from_millis(30);
const PAUSE: Duration = Duration::from_millis(270);
/// The number of background slices for one request. Together they last about as long as a page's refresh interval.
const SLICES: usize = 8;

pub(super) struct Counts {
    /// Each count is kept with the layout of its log, because compaction makes it void.
    parts: Mutex<SortedMap<PartitionId, (u64, RecordCount)>>,
    background: Arc<Semaphore>,
}

impl Default for Counts {
    fn default() -> Self {
        Self { parts: Mutex::default(), background: Arc::new(Semaphore::new(1)) }
    }
}

impl Console {
    /// Continues the count until `deadline`, unless more than `max` offsets remain. Returns `None` if the count has not
    /// reached the high watermark. This function blocks.
    pub(super) fn count(&self, log: &ReadableLog, max: i64, deadline: Instant) -> Result<Option<RecordCount>, Refusal> {
        let view = log.published;
        let mut parts = self.counts.parts.lock();
        let (counted_layout, count) = parts.entry(log.part()).or_default();
        let layout = log.layout();
        if count.range.start < view.log_start || *counted_layout != layout {
            *counted_layout = layout;
            *count = RecordCount::starting_at(view.log_start);
        }
        while count.range.end < view.high_watermark {
            if log.unused().used_in(count.range.end..view.high_watermark) > max || Instant::now() >= deadline {
                return Ok(None);
            }
            let heads = match self.broker.reader().batch_heads(log, &(count.range.end..view.high_watermark), HEADS) {
                Err(_) if log.was_compacted() => return Ok(None),
                heads => heads?,
            };
            if heads.is_empty() {
                count.range.end = view.high_watermark;
            }
            heads.iter().for_each(|head| count.add(head));
        }
        Ok(Some(count.clone()))
    }

    /// This function blocks while a count holds the lock.
    pub(super) fn forget_counts_of_deleted(&self) {
        let catalog = self.broker.catalog();
        self.counts.parts.lock().retain(|part, _| catalog.part(*part).is_some());
    }

    /// Continues counting a large topic for a bounded time. Only one topic is counted at once.
    pub(super) fn count_in_background(self: &Arc<Self>, topic: Arc<Topic>) {
        let Ok(permit) = Arc::clone(&self.counts.background).try_acquire_owned() else { return };
        let console = Arc::clone(self);
        #[expect(clippy::disallowed_methods, reason = "it outlives its request by a bounded time")]
        tokio::spawn(async move {
            for _ in 0..SLICES {
                sleep(PAUSE).await;
                let topic = Arc::clone(&topic);
                if console.blocking(move |console| console.count_slice(&topic)).await != Ok(true) {
                    break;
                }
            }
            drop(permit);
        });
    }

    /// Returns whether there is more to count. Unreadable partitions are skipped.
    fn count_slice(&self, topic: &Topic) -> bool {
        let deadline = Instant::now() + SLICE;
        let mut logs = topic.parts.iter().filter_map(|part| self.broker.reader().readable_now(*part)).flatten();
        logs.any(|log| self.count(&log, i64::MAX, deadline) == Ok(None))
    }
}
