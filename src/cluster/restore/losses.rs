//! Estimates which records an earlier state lacks, from the lengths of the segments alone.

use oncelog_engine::SortedMap;

use crate::cache::view::segments;
use crate::journal::format::FileNumber;
use crate::state::replicated_state::ReplicatedState;

/// The records that a partition loses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLoss {
    /// The name of its directory.
    pub partition: String,
    pub bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment {
    file: FileNumber,
    bytes: u64,
}

/// The segments of each partition by name, which is in the order of their offsets.
pub(super) type Segments = SortedMap<String, SortedMap<String, Segment>>;

pub(super) fn of_replicated_state(replicated_state: &ReplicatedState) -> Segments {
    let mut all = Segments::new();
    for (dir, files) in replicated_state.state.lock().directory.dirs().iter() {
        let own = segments(files)
            .map(|(name, replicated)| (name.clone(), Segment { file: replicated.number, bytes: replicated.size() }));
        all.insert(dir.clone(), own.collect());
    }
    all
}

/// Counts what lies beyond the end of each earlier log. Segments before its last one can only have been compacted.
pub(super) fn between(earlier: &Segments, later: &Segments) -> Vec<PartitionLoss> {
    let mut losses = Vec::new();
    for (partition, segments) in later.iter() {
        let end = earlier.get(partition).and_then(|segments| segments.iter().next_back());
        let new_bytes = |(name, segment): (&String, &Segment)| match end {
            Some((_, last)) if last.file == segment.file => segment.bytes.saturating_sub(last.bytes),
            Some((last_name, _)) if name < last_name => 0,
            Some(_) | None => segment.bytes,
        };
        let bytes = segments.iter().map(new_bytes).sum();
        if bytes > 0 {
            losses.push(PartitionLoss { partition: partition.clone(), bytes });
        }
    }
    losses
}
