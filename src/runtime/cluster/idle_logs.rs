//! Gives a log a recovery point when its writes have paused, so that the next leader has little to scan. A busy log
//! writes its own recovery points. An idle log would get none, because a leader never closes its logs.

use oncelog_engine::{PartitionId, SortedMap};
use oncelog_store::log::unverified_bytes_of;

use crate::messages::PartitionMessage;
use crate::owners::partition::IDLE_POINT_BYTES;
use crate::scheduler::partitions::PartitionSlot;
use crate::scheduler::router::Router;

const LOOK_MS: u64 = 1_000;
/// From this call of `step` on, each call opens up to `OPENED_AT_ONCE` logs that the last leader has left without a
/// recovery point. The delay lets clients go first after a take-over.
const FIRST_OPENING_LOOK: u64 = 30;
const OPENED_AT_ONCE: usize = 8;
/// Each idle log gets the message `Idle` again after this many calls of `step`, because a log cannot write a recovery
/// point while an append is unconfirmed or the bucket is unavailable.
const REPEATING_LOOKS: u64 = 60;

#[derive(Default)]
pub struct IdleLogs {
    logs: SortedMap<PartitionId, Seen>,
    looks: u64,
}

/// A log's count of appended bytes at the last `step`, and at the time when the log was last sent `Idle`.
#[derive(Clone, Copy, Default)]
struct Seen {
    appended_bytes: u64,
    told_at_bytes: Option<u64>,
}

impl IdleLogs {
    /// Sends `Idle` to the logs whose writes have paused, and returns the pause in milliseconds before the next call.
    pub fn step(&mut self, router: &Router) -> u64 {
        self.looks += 1;
        let mut may_open = if self.looks >= FIRST_OPENING_LOOK { OPENED_AT_ONCE } else { 0 };
        let before = std::mem::take(&mut self.logs);
        for (part, slot) in router.partitions.all() {
            let last = before.get(&part).copied().unwrap_or_default();
            let appended_bytes = slot.shared.appended_bytes();
            let has_grown = last.told_at_bytes.is_none_or(|told| appended_bytes - told >= IDLE_POINT_BYTES);
            let is_repeated = (self.looks + part.0.unsigned_abs()).is_multiple_of(REPEATING_LOOKS);
            let mut seen = Seen { appended_bytes, ..last };
            let is_open = !slot.shared.is_unloaded();
            if (has_grown || is_repeated) && appended_bytes == last.appended_bytes && (is_open || may_open > 0) {
                seen.told_at_bytes = Some(appended_bytes);
                if is_open || lacks_point(router, &slot) {
                    may_open -= usize::from(!is_open);
                    router.partitions.send_background(part, PartitionMessage::Idle, router);
                }
            }
            self.logs.insert(part, seen);
        }
        LOOK_MS
    }
}

/// Whether an unopened log needs a recovery point. If its files cannot be listed, the log stays closed until a client
/// uses it.
fn lacks_point(router: &Router, slot: &PartitionSlot) -> bool {
    router.partitions.unopened(slot).is_some_and(|source| {
        unverified_bytes_of(&*source.disk, &source.dir, source.row.point).is_ok_and(|bytes| bytes >= IDLE_POINT_BYTES)
    })
}
