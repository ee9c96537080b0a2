//! The readers' view of a partition. It is replaced atomically and read once per fetch (T-503).

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_engine::coordinator::diagnosis::LONG_HELD_MS;
use oncelog_engine::log::restore_gaps::UnusedOffsets;
use oncelog_engine::{Offset, Producer};
use oncelog_store::log::LogReader;

use crate::messages::Outgoing;
use crate::owners::group_commit::Flushes;
use crate::owners::partition::subscriptions::PartitionSubscribers;
use crate::waiting::flush_queue::FlushQueue;

/// Whether a partition can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// The partition has not been served since startup.
    Unloaded,
    Open,
    /// The files are damaged. Records below the high watermark can be read, and none if it is negative.
    Damaged,
    /// Its topic was deleted.
    Gone,
}

impl Availability {
    /// Whether the partition cannot return to service in this process.
    fn is_final(self) -> bool {
        match self {
            Self::Unloaded | Self::Open => false,
            Self::Damaged | Self::Gone => true,
        }
    }
}

/// The view of one partition. With `durability = "strict"`, everything below `high_watermark` is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionView {
    pub availability: Availability,
    pub log_start: Offset,
    pub high_watermark: Offset,
    /// The limit for read_committed readers. It is never above the high watermark.
    pub last_stable: Offset,
    /// The transaction that holds the last stable offset back.
    pub oldest_open: Option<OldestOpenTxn>,
}

/// The earliest open transaction of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OldestOpenTxn {
    pub producer: Producer,
    /// If the coordinator does not know the transaction, this is when its first batch arrived or was recovered.
    pub started_wall_ms: i64,
}

/// Returns whether a transaction blocks `read_committed` consumers. This includes a partition that startup could not
/// serve because the disk was full, since its consumers wait for the same transaction.
pub fn holds_back(view: &PartitionView) -> bool {
    match view.availability {
        Availability::Open => view.last_stable < view.high_watermark,
        Availability::Unloaded => view.oldest_open.is_some(),
        Availability::Damaged | Availability::Gone => false,
    }
}

/// Returns the age of the oldest open transaction, or 0.
pub fn held_ms(view: &PartitionView, wall_ms: i64) -> i64 {
    view.oldest_open.map_or(0, |open| wall_ms.saturating_sub(open.started_wall_ms).max(0))
}

impl PartitionView {
    pub fn open(
        log_start: Offset,
        high_watermark: Offset,
        last_stable: Offset,
        oldest_open: Option<OldestOpenTxn>,
    ) -> Self {
        Self { availability: Availability::Open, log_start, high_watermark, last_stable, oldest_open }
    }

    pub fn is_held_long(&self, wall_ms: i64) -> bool {
        holds_back(self) && held_ms(self, wall_ms) >= LONG_HELD_MS
    }

    /// Moves both ends back over the hidden gaps of restores, so that readers can reach them (T-756).
    pub(crate) fn visible_in(self, log: &LogReader) -> Self {
        Self {
            high_watermark: log.visible_end(self.high_watermark, self.log_start),
            last_stable: log.visible_end(self.last_stable, self.log_start),
            ..self
        }
    }

    /// Counts the offsets that `read_committed` readers must wait for.
    pub fn held_records(&self, unused: &UnusedOffsets) -> i64 {
        unused.used_in(self.last_stable..self.high_watermark)
    }

    pub fn unavailable(availability: Availability) -> Self {
        Self { availability, log_start: -1, high_watermark: -1, last_stable: -1, oldest_open: None }
    }
}

/// Stable offsets that hold no committed record, as a reader last found them at the end of the log.
#[derive(Debug, Clone, Default)]
pub struct TailWithoutRecords {
    pub offsets: Range<Offset>,
    /// Whether the search has reached a committed record or the log start.
    pub is_whole: bool,
}

/// The state that a partition's owner shares with group commit and with readers.
pub struct SharedPartition {
    /// The leader epoch of everything that this process appends.
    pub leader_epoch: i32,
    /// The messages that wait for the log to reach the disk, by offset.
    pub flush_queue: FlushQueue<Outgoing>,
    published: watch::Sender<PartitionView>,
    pub(super) subscribers: Arc<PartitionSubscribers>,
    reader: Mutex<Option<LogReader>>,
    pub(crate) flushes: Mutex<Flushes>,
    pub(crate) tail: Mutex<TailWithoutRecords>,
    producers: AtomicUsize,
    appended_bytes: AtomicU64,
    acknowledged_end: AtomicI64,
    is_retired: AtomicBool,
}

impl SharedPartition {
    pub fn unloaded(leader_epoch: i32) -> Self {
        Self {
            leader_epoch,
            flush_queue: FlushQueue::new(0),
            published: watch::Sender::new(PartitionView::unavailable(Availability::Unloaded)),
            subscribers: Arc::default(),
            reader: Mutex::new(None),
            flushes: Mutex::default(),
            tail: Mutex::default(),
            producers: AtomicUsize::new(0),
            appended_bytes: AtomicU64::new(0),
            acknowledged_end: AtomicI64::new(0),
            is_retired: AtomicBool::new(false),
        }
    }

    pub fn published(&self) -> PartitionView {
        *self.published.borrow()
    }

    /// How many producers the partition knew after its last turn.
    pub fn producers(&self) -> usize {
        self.producers.load(Ordering::Relaxed)
    }

    pub(super) fn set_producers(&self, count: usize) {
        self.producers.store(count, Ordering::Relaxed);
    }

    /// The size of the batches that were appended since startup.
    pub fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn count_appended(&self, bytes: u64) {
        self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The offset after the last batch that is acknowledged without waiting for its flush. The high watermark reaches it
    /// with that flush (T-532).
    pub(crate) fn acknowledged_end(&self) -> Offset {
        self.acknowledged_end.load(Ordering::Acquire)
    }

    pub(super) fn acknowledge_up_to(&self, end: Offset) {
        self.acknowledged_end.fetch_max(end, Ordering::Release);
    }

    pub fn is_unloaded(&self) -> bool {
        self.published.borrow().availability == Availability::Unloaded
    }

    pub fn watch(&self) -> watch::Receiver<PartitionView> {
        self.published.subscribe()
    }

    /// Returns `None` until the partition is loaded.
    pub fn reader(&self) -> Option<LogReader> {
        self.reader.lock().clone()
    }

    /// The offsets that restores have left unused. There are none until the partition is loaded.
    pub fn unused(&self) -> UnusedOffsets {
        self.reader().map(|reader| reader.restore_gaps().unused()).unwrap_or_default()
    }

    /// Tells waiting readers that a follower has opened the log again, and publishes nothing more here.
    pub fn retire(&self) {
        self.published.send_modify(|_| self.is_retired.store(true, Ordering::Release));
        self.subscribers.tell(&self.published(), &PartitionView::unavailable(Availability::Unloaded));
    }

    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Acquire)
    }

    pub(crate) fn set_reader(&self, reader: LogReader) {
        *self.reader.lock() = Some(reader);
    }

    /// Publishes the readable part of a damaged partition. The new reader knows no marker above the damage, so it must
    /// never be paired with the old, longer view. It therefore replaces an existing reader only after the view.
    pub(super) fn publish_salvaged(&self, view: PartitionView, reader: Option<LogReader>) {
        let Some(reader) = reader else { return self.publish(view) };
        self.reader.lock().get_or_insert_with(|| reader.clone());
        self.publish(view);
        self.set_reader(reader);
    }

    /// Publishes a view. The high watermark and the last stable offset never move back (T-1202). A late flush cannot
    /// revive a damaged or deleted partition, but a damaged one can still be deleted.
    pub fn publish(&self, view: PartitionView) {
        self.change(|now| {
            if now.availability.is_final() && view.availability != Availability::Gone {
                return *now;
            }
            let serves = |view: &PartitionView| view.availability == Availability::Open;
            if serves(now) && serves(&view) {
                // The view of a late flush must not replace the oldest open transaction of a newer view.
                let is_older = view.high_watermark < now.high_watermark;
                PartitionView {
                    log_start: now.log_start.max(view.log_start),
                    high_watermark: now.high_watermark.max(view.high_watermark),
                    last_stable: now.last_stable.max(view.last_stable),
                    oldest_open: if is_older { now.oldest_open } else { view.oldest_open },
                    ..view
                }
            } else {
                view
            }
        });
    }

    /// Publishes a stored log start, which no later view moves back. The last stable offset is never below it (T-541).
    pub(crate) fn move_log_start(&self, log_start: Offset) {
        self.change(|now| {
            if now.availability == Availability::Open && now.log_start < log_start {
                PartitionView { log_start, last_stable: now.last_stable.max(log_start), ..*now }
            } else {
                *now
            }
        });
    }

    fn change(&self, next: impl FnOnce(&PartitionView) -> PartitionView) {
        let mut change = None;
        self.published.send_if_modified(|now| {
            let before = std::mem::replace(now, next(now));
            change = (before != *now).then_some((before, *now));
            // A reader reads the view after it has subscribed, and that read waits for the lock which is held here.
            change.is_some() && self.published.receiver_count() > 0
        });
        if let Some((before, now)) = change {
            self.subscribers.tell(&before, &now);
        }
    }

    /// Returns the offset below which the log is as safe as `durability` requires.
    pub(crate) fn synced_end(&self) -> Offset {
        Offset::try_from(self.flush_queue.position()).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
