//! Lets partitions tell a reader that they have changed, so that a reader of many need not look at each.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use oncelog_engine::fetch::Isolation;
use oncelog_engine::{SortedMap, SortedSet};

use super::published::PartitionView;

/// One reader's subscriptions, each under a key of its choice. They keep no partition's files open.
#[derive(Default)]
pub struct ReaderSubscriptions {
    changes: Arc<Changes>,
    by_key: SortedMap<u64, Arc<PartitionSubscribers>>,
}

#[derive(Default)]
struct Changes {
    keys: Mutex<SortedSet<u64>>,
    wakeup: Notify,
}

/// The subscriptions to one partition.
#[derive(Default)]
pub struct PartitionSubscribers(Mutex<SortedMap<SubscriptionId, (Arc<Changes>, Isolation)>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SubscriptionId {
    reader: usize,
    key: u64,
}

impl PartitionSubscribers {
    /// Tells all readers of a view that has been published, and wakes those whose wait it can end. Those must subscribe
    /// again, so a reader that has left costs nothing further.
    pub(super) fn tell(&self, before: &PartitionView, now: &PartitionView) {
        let wakes_all = before.availability != now.availability || before.log_start != now.log_start;
        self.0.lock().retain(|id, (changes, isolation)| {
            changes.keys.lock().insert(id.key);
            let has_records = match isolation {
                Isolation::ReadCommitted => before.last_stable != now.last_stable,
                Isolation::ReadUncommitted => before != now,
            };
            let wakes = wakes_all || has_records;
            if wakes {
                changes.wakeup.notify_one();
            }
            !wakes
        });
    }
}

impl ReaderSubscriptions {
    /// The caller must read the partition's view after this call, or it can miss a change.
    pub fn subscribe(&mut self, key: u64, partition: &Arc<PartitionSubscribers>, isolation: Isolation) {
        if let Some(earlier) = self.by_key.insert(key, Arc::clone(partition)) {
            earlier.0.lock().remove(&self.id(key));
        }
        partition.0.lock().insert(self.id(key), (Arc::clone(&self.changes), isolation));
    }

    pub fn remove(&mut self, key: u64) {
        if let Some(partition) = self.by_key.remove(&key) {
            partition.0.lock().remove(&self.id(key));
        }
        self.changes.keys.lock().remove(&key);
    }

    /// Counts a key as changed, with or without a subscription.
    pub fn mark(&self, key: u64) {
        self.changes.keys.lock().insert(key);
    }

    /// The caller must subscribe to these again.
    pub fn take_changed(&self) -> SortedSet<u64> {
        std::mem::take(&mut *self.changes.keys.lock())
    }

    /// Waits for a change that can end a wait for records. One that came since the last call counts too.
    pub async fn woken(&self) {
        self.changes.wakeup.notified().await;
    }

    fn id(&self, key: u64) -> SubscriptionId {
        SubscriptionId { reader: Arc::as_ptr(&self.changes).addr(), key }
    }
}

impl Drop for ReaderSubscriptions {
    fn drop(&mut self) {
        for (key, partition) in &self.by_key {
            partition.0.lock().remove(&self.id(*key));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::owners::partition::published::{Availability, SharedPartition};

    #[test]
    fn every_change_is_told_and_only_a_readable_one_wakes() {
        use Isolation::{ReadCommitted, ReadUncommitted};
        let check = |isolation, change: fn(&SharedPartition), is_told: bool, wakes: bool| {
            let shared = SharedPartition::unloaded(0);
            shared.publish(PartitionView::open(0, 5, 5, None));
            let mut reader = ReaderSubscriptions::default();
            reader.subscribe(7, &shared.subscribers, isolation);
            reader.subscribe(8, &shared.subscribers, isolation);
            reader.remove(8);
            change(&shared);
            assert_eq!(Vec::from_iter(reader.take_changed()), Vec::from_iter(is_told.then_some(7)));
            assert_eq!(pin!(reader.woken()).poll(&mut Context::from_waker(Waker::noop())).is_ready(), wakes);
            assert_eq!(shared.subscribers.0.lock().is_empty(), wakes);
            drop(reader);
            assert!(shared.subscribers.0.lock().is_empty());
        };
        check(ReadUncommitted, |it| it.publish(PartitionView::open(0, 5, 5, None)), false, false);
        check(ReadUncommitted, |it| it.publish(PartitionView::open(0, 9, 5, None)), true, true);
        check(ReadCommitted, |it| it.publish(PartitionView::open(0, 9, 5, None)), true, false);
        check(ReadCommitted, |it| it.publish(PartitionView::open(0, 9, 9, None)), true, true);
        check(ReadCommitted, |it| it.publish(PartitionView::unavailable(Availability::Gone)), true, true);
        check(ReadCommitted, |it| it.move_log_start(2), true, true);
        check(ReadCommitted, SharedPartition::retire, true, true);
    }
}
