//! Moves the offsets that OffsetFetch returns over the markers that follow them, for `groups.offsets_skip_markers` (O-633).

use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap};

use super::Broker;
use crate::owners::partition::readable::ReadableLog;
use crate::waiting::futures::blocking;

/// A remembered step, and a group without its name. Each is less than a quarter of what the offset or the group counts in
/// `memory.state_bytes`.
const STEP_BYTES: usize = 64;
const GROUP_BYTES: usize = 192;
const HEADS_PER_READ: usize = 16;

/// The last step of each committed offset. It saves the next read, and outlasts the deletion of the markers.
pub(super) struct MarkerSteps {
    known: Mutex<KnownSteps>,
    /// The steps of all offsets that can exist fit in it. So only those of deleted offsets can fill the table, which then
    /// begins again.
    max_bytes: usize,
}

#[derive(Default)]
struct KnownSteps {
    groups: SortedMap<GroupId, SortedMap<PartitionId, Step>>,
    bytes: usize,
}

#[derive(Clone, Copy)]
struct Step {
    committed: Offset,
    reached: Offset,
    is_at_record: bool,
}

impl MarkerSteps {
    pub(super) fn new(state_bytes: usize) -> Self {
        Self { known: Mutex::default(), max_bytes: state_bytes / 4 }
    }

    fn get(&self, key: &OffsetKey, committed: Offset) -> Step {
        let known = self.known.lock().groups.get(&key.group).and_then(|steps| steps.get(&key.part)).copied();
        let known = known.filter(|step| step.committed == committed);
        known.unwrap_or(Step { committed, reached: committed, is_at_record: false })
    }

    fn put(&self, OffsetKey { group, part }: OffsetKey, step: Step) {
        let known = &mut *self.known.lock();
        if known.bytes >= self.max_bytes {
            *known = KnownSteps::default();
        }
        if !known.groups.contains_key(&group) {
            known.bytes += GROUP_BYTES + group.as_str().len();
        }
        if known.groups.entry(group).or_default().insert(part, step).is_none() {
            known.bytes += STEP_BYTES;
        }
    }
}

impl Broker {
    /// An offset whose partition cannot be read stays as far as it was stepped before.
    pub async fn skip_markers(self: &Arc<Self>, group: &GroupId, found: &mut [(PartitionId, OffsetLookup)]) {
        let mut positions = Vec::new();
        for (part, lookup) in found {
            if let OffsetLookup::At(position) = lookup {
                positions.push((OffsetKey { group: group.clone(), part: *part }, position));
            }
        }
        let logs = join_all(positions.iter().map(|(key, _)| self.reader().readable(key.part))).await;
        for ((key, position), log) in positions.into_iter().zip(logs) {
            let mut step = self.marker_steps.get(&key, position.offset);
            if let Ok(log) = log
                && !step.is_at_record
                && (log.published.log_start..log.published.last_stable).contains(&step.reached)
            {
                let broker = Arc::clone(self);
                if let Ok(Ok(next)) = blocking(move || broker.step_on(&log, step)).await {
                    step = next;
                    self.marker_steps.put(key, step);
                }
            }
            if step.reached > position.offset {
                position.offset = step.reached;
                // The Java client would take an offset beyond the end of its epoch for a truncation of the log.
                position.leader_epoch = -1;
            }
        }
    }

    /// This function blocks on disk reads.
    fn step_on(&self, log: &ReadableLog, mut step: Step) -> Result<Step, Refusal> {
        let end = log.published.last_stable;
        while step.reached < end && !step.is_at_record {
            let offsets = step.reached..end;
            let heads = self.reader().batch_heads(log, &offsets, HEADS_PER_READ)?;
            let record = heads.iter().find(|head| head.records_in(&offsets) > 0);
            step.is_at_record = record.is_some();
            step.reached = match record {
                Some(head) => head.header.base_offset.max(step.reached),
                None => heads.last().map_or(end, |head| head.header.next_offset()),
            };
        }
        Ok(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steps_of_as_many_offsets_as_can_exist_are_all_kept() {
        let steps = MarkerSteps::new(100_000 * 320);
        let keys = || {
            (0..100_000).map(|n| OffsetKey { group: format!("g-{}", n / 2_000).into(), part: PartitionId(n % 2_000) })
        };
        keys().for_each(|key| steps.put(key, Step { committed: 1, reached: 2, is_at_record: true }));
        assert!(keys().all(|key| steps.get(&key, 1).reached == 2));
    }
}
