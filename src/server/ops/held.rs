//! Says it when readers of a partition have been held back for a while, and by whom: most often a client that is gone.

use std::collections::BTreeSet;

use super::Ops;
use super::gauges::{held_ms, holds_back};
use crate::engine::access::Permissions;
use crate::engine::{Offset, PartitionId};
use crate::http::v1::BlockedPartition;

/// How long readers may be held back before it is said, in milliseconds.
const PATIENCE_MS: i64 = 30_000;
/// Lines written at one look; one more says how many partitions are left out.
const LINES: usize = 10;

/// A partition, and the offset at which its readers stand: each hold is told of once.
type Hold = (PartitionId, Offset);

impl Ops {
    /// Tells of partitions whose readers have come to be held back for long since the last look; gives how many those are.
    pub(super) async fn tell_held(&self, told: &mut BTreeSet<Hold>) -> usize {
        let now = self.broker.clock().now();
        let views =
            self.broker.router().partitions.all().into_iter().map(|(part, slot)| (part, slot.shared.published()));
        let long = views.filter(|(_, view)| holds_back(view) && held_ms(view, now.wall_ms) >= PATIENCE_MS);
        let held: BTreeSet<Hold> = long.map(|(part, view)| (part, view.last_stable)).collect();
        let news: BTreeSet<Hold> = held.difference(told).copied().collect();
        *told = held;
        if news.is_empty() {
            return 0;
        }
        // While the coordinator cannot be asked, it is not known by whom; the next look tells of them.
        let Some(blocked) = self.held_back(&Permissions::unrestricted()).await else {
            told.retain(|hold| !news.contains(hold));
            return 0;
        };
        let catalog = self.broker.catalog();
        let is_new = |blocked: &&BlockedPartition| {
            let part = catalog.part_id(&blocked.location.topic, blocked.location.partition);
            part.is_some_and(|part| news.contains(&(part, blocked.last_stable_offset)))
        };
        blocked.items.iter().filter(is_new).take(LINES).for_each(tell);
        let more = news.len().saturating_sub(LINES);
        if more > 0 {
            tracing::warn!(partitions = more, "readers of more partitions are held back (`oncelog txn blocked`)");
        }
        news.len()
    }
}

fn tell(blocked: &BlockedPartition) {
    let BlockedPartition { location: place, held_records, held_ms, last_stable_offset, holder, .. } = blocked;
    let holder = holder.as_ref();
    let client = holder.and_then(|holder| holder.client.as_ref());
    tracing::warn!(
        topic = ?place.topic, partition = place.partition, last_stable_offset, held_records, held_ms,
        transactional_id = ?holder.and_then(|holder| holder.transactional_id.as_deref()),
        client_id = ?client.and_then(|client| client.client_id.as_deref()),
        client_address = client.map(|client| client.address.as_str()),
        time_left_ms = holder.and_then(|holder| holder.time_left_ms),
        "an open transaction holds read_committed readers back"
    );
}
