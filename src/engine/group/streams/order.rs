//! The order in which subtopologies decide the partitions of the repartition topics that they write (G-803, G-804).
//!
//! In a loop, such as that of a foreign-key join, a writer decides before all its inputs are known. So the order changes the
//! result. It must be Kafka's, or an application that comes from there would find its internal topics wrong.

use super::topology::Subtopology;
use crate::{SortedMap, SortedSet, TopicName};

/// Kafka goes round the subtopologies, and each decides in the first round in which one of its inputs is known.
///
/// # Errors
/// The message for a repartition topic whose partitions nothing decides.
pub(super) fn as_in_kafka(subtopologies: &[Subtopology]) -> Result<Vec<usize>, String> {
    let mut undecided = flexible_readers(subtopologies);
    let mut due = SortedSet::new();
    let turn_of = |position: usize| {
        let id = subtopologies.get(position).map_or("", |subtopology| &subtopology.id);
        (bucket(id, subtopologies.len()), position)
    };
    for (position, subtopology) in subtopologies.iter().enumerate() {
        if subtopology.inputs().count() > subtopology.flexible_inputs().count() {
            due.insert((0_usize, turn_of(position)));
        }
    }
    let mut order = Vec::with_capacity(subtopologies.len());
    let mut done = SortedSet::new();
    while let Some(&(round, turn @ (_, position))) = due.first() {
        due.remove(&(round, turn));
        if !done.insert(position) {
            continue;
        }
        order.push(position);
        for reader in sinks(subtopologies, position).filter_map(|sink| undecided.remove(sink)) {
            let next = turn_of(reader);
            due.insert((if next > turn { round } else { round.saturating_add(1) }, next));
        }
    }
    match undecided.first_key_value() {
        Some((name, _)) => {
            Err(format!("No source leads to the repartition topic {name}, so its partitions are unknown."))
        }
        None => Ok(order),
    }
}

/// Returns the bucket of an id in a Java `HashMap` with `count` entries. Kafka's rounds follow those buckets, and then the
/// order of the request, which Kafka Streams sorts by id.
fn bucket(id: &str, count: usize) -> usize {
    let hash = id.encode_utf16().fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    let buckets = count.saturating_mul(4).div_ceil(3).next_power_of_two().max(16);
    usize::try_from(hash ^ (hash >> 16)).unwrap_or(0) & buckets.saturating_sub(1)
}

/// Puts each subtopology after all that write its flexible inputs, as release 0.3.0 does. Returns `None` for a loop.
pub(super) fn writers_first(subtopologies: &[Subtopology]) -> Option<Vec<usize>> {
    let readers = flexible_readers(subtopologies);
    let readers_after = |position| sinks(subtopologies, position).filter_map(|sink| readers.get(sink).copied());
    let mut awaited = vec![0_usize; subtopologies.len()];
    for reader in (0..subtopologies.len()).flat_map(readers_after) {
        let count = awaited.get_mut(reader)?;
        *count = count.saturating_add(1);
    }
    let mut ready: Vec<usize> = (0..subtopologies.len()).filter(|at| awaited.get(*at) == Some(&0)).collect();
    let mut order = Vec::with_capacity(subtopologies.len());
    while let Some(position) = ready.pop() {
        order.push(position);
        for reader in readers_after(position) {
            let count = awaited.get_mut(reader)?;
            *count = count.saturating_sub(1);
            if *count == 0 {
                ready.push(reader);
            }
        }
    }
    (order.len() == subtopologies.len()).then_some(order)
}

/// Returns the position of the subtopology that reads each repartition topic without a stated count.
pub(super) fn flexible_readers(subtopologies: &[Subtopology]) -> SortedMap<&TopicName, usize> {
    let mut readers = SortedMap::new();
    for (position, subtopology) in subtopologies.iter().enumerate() {
        readers.extend(subtopology.flexible_inputs().map(|name| (name, position)));
    }
    readers
}

fn sinks(subtopologies: &[Subtopology], position: usize) -> impl Iterator<Item = &TopicName> {
    subtopologies.get(position).into_iter().flat_map(|subtopology| &subtopology.repartition_sinks)
}
