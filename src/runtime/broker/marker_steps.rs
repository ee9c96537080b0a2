//! Moves the offsets that OffsetFetch returns over the markers that follow them, for `groups.offsets_skip_markers` (O-633).

use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::coordinator::OffsetKey;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal, SortedMap};

use super::Broker;
use crate::owners::partition::readable::Readable;
use crate::waiting::futures::{blocking, join_all};

const MAX_BYTES: usize = 8 << 20;
/// A remembered step without the name of its group.
const STEP_BYTES: usize = 96;
const HEADS_PER_READ: usize = 16;

/// The last step of each committed offset. It saves the next read, and outlasts the deletion of the markers.
#[derive(Default)]
pub(super) struct MarkerSteps(Mutex<(SortedMap<OffsetKey, Step>, usize)>);

#[derive(Clone, Copy)]
struct Step {
    committed: Offset,
    reached: Offset,
    is_at_record: bool,
}

impl MarkerSteps {
    fn get(&self, key: &OffsetKey, committed: Offset) -> Step {
        let known = self.0.lock().0.get(key).copied().filter(|step| step.committed == committed);
        known.unwrap_or(Step { committed, reached: committed, is_at_record: false })
    }

    fn put(&self, key: OffsetKey, step: Step) {
        let (steps, bytes) = &mut *self.0.lock();
        if !steps.contains_key(&key) {
            if *bytes >= MAX_BYTES {
                steps.clear();
                *bytes = 0;
            }
            *bytes += STEP_BYTES + key.group.as_str().len();
        }
        steps.insert(key, step);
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
        let logs = join_all(positions.iter().map(|(key, _)| self.reader().readable(key.part)).collect()).await;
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
    fn step_on(&self, log: &Readable, mut step: Step) -> Result<Step, Refusal> {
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
