//! Numbers each startup on a data directory. The number, its incarnation, is the leader epoch of its partitions.
//!
//! Clients remember a partition's highest leader epoch and ignore lower ones. That holds even after the directory was
//! wiped or restored, when it no longer records which epochs were used. So an incarnation is the wall-clock second of
//! the startup, and restarts do not push it ahead of the clock.
//!
//! A topic that is created after a deletion has the second of that deletion as its epoch instead. The next startup counts
//! all numbers up to the last such epoch as used.

use std::sync::Arc;

/// The Unix time of incarnation 0, which is the beginning of 2020.
const FIRST_SECOND: i64 = 1_577_836_800;
/// The highest incarnation that the clock yields, in 2087. Higher numbers are left for counting up after a clock was
/// set beyond that.
const LAST_BY_CLOCK: i32 = 0x7EFF_FFFF;

/// The maximum number of stored ranges. The oldest ones are merged beyond it.
const MAX_RANGES: usize = 128;

/// The current incarnation and the directory's earlier ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incarnations {
    this: i32,
    /// In ascending order.
    earlier: Arc<[IncarnationRange]>,
}

/// An inclusive range of incarnations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IncarnationRange {
    pub first: i32,
    pub last: i32,
}

impl Incarnations {
    /// Returns a history in which every number below `this` was used.
    pub fn up_to(this: i32) -> Self {
        Self { this, earlier: Arc::new([IncarnationRange { first: 0, last: this.saturating_sub(1) }]) }
    }

    /// Begins a new incarnation after the stored ranges `earlier` and the last incarnation `before`. A directory of an
    /// older release, which counted its startups, has only `before`.
    pub fn begin(mut earlier: Vec<IncarnationRange>, before: Option<i32>, wall_ms: i64) -> Self {
        if let Some(last) = before {
            match earlier.last_mut() {
                Some(range) => range.last = range.last.max(last),
                None => earlier.push(IncarnationRange { first: 0, last }),
            }
        }
        Self { this: next_incarnation(before, wall_ms), earlier: earlier.into() }
    }

    /// Like [`begin`](Self::begin), but never keeps the number. Another broker can take over within the same second, and
    /// the leader before it may still be running.
    pub fn take_over(earlier: Vec<IncarnationRange>, before: Option<i32>, wall_ms: i64) -> Self {
        let begun = Self::begin(earlier, before, wall_ms);
        Self { this: before.map_or(begun.this, |before| begun.this.max(before.saturating_add(1))), ..begun }
    }

    pub fn current(&self) -> i32 {
        self.this
    }

    /// The last number that an earlier startup used.
    pub fn previous(&self) -> Option<i32> {
        self.earlier.last().map(|range| range.last)
    }

    /// Returns the history of a log whose current leader epoch is `epoch`.
    #[must_use]
    pub fn at(&self, epoch: i32) -> Self {
        Self { this: epoch, earlier: Arc::clone(&self.earlier) }
    }

    /// Whether an earlier startup used this number.
    pub fn is_earlier(&self, number: i32) -> bool {
        let above = self.earlier.partition_point(|range| range.first <= number);
        above.checked_sub(1).and_then(|at| self.earlier.get(at)).is_some_and(|range| number <= range.last)
    }

    /// Whether this or an earlier startup used this number. A batch with any other epoch is newer than `meta.db`, which
    /// must then be an old copy.
    pub fn contains(&self, number: i32) -> bool {
        number == self.this || self.is_earlier(number)
    }

    /// Returns the ranges to store for the next startup, including the current incarnation.
    pub fn ranges(&self) -> Vec<IncarnationRange> {
        let mut ranges = self.earlier.to_vec();
        match ranges.last_mut() {
            Some(range) if self.this <= range.last.saturating_add(1) => range.last = range.last.max(self.this),
            Some(_) | None => ranges.push(IncarnationRange { first: self.this, last: self.this }),
        }
        let excess = ranges.len().saturating_sub(MAX_RANGES);
        if let Some(oldest) = ranges.first().copied() {
            ranges.drain(..excess);
            if let Some(first) = ranges.first_mut() {
                first.first = oldest.first;
            }
        }
        ranges
    }
}

/// Returns the leader epoch that the wall clock yields.
pub(crate) fn epoch_by_clock(wall_ms: i64) -> i32 {
    wall_ms.div_euclid(1_000).saturating_sub(FIRST_SECOND).clamp(0, LAST_BY_CLOCK.into()).try_into().unwrap_or(0)
}

/// Returns the second that a leader epoch stands for, in milliseconds. Its batches were written then or later.
pub fn wall_ms_of(epoch: i32) -> i64 {
    FIRST_SECOND.saturating_add(epoch.into()).saturating_mul(1_000)
}

/// Returns the incarnation that follows `before`.
///
/// A restart within the same second keeps the number. Consumers cannot have lost records in between, because a machine
/// takes longer to come back from a power loss. Incrementing instead would let quick restarts run ahead of the clock,
/// and a new directory would then get a lower epoch. If the clock was set back or never set, the number increases by
/// one.
fn next_incarnation(before: Option<i32>, wall_ms: i64) -> i32 {
    let by_clock = epoch_by_clock(wall_ms);
    match before {
        None => by_clock,
        Some(before) if by_clock > before => by_clock,
        Some(before) if by_clock == before && by_clock > 0 && by_clock < LAST_BY_CLOCK => before,
        Some(before) => before.saturating_add(1),
    }
}

#[cfg(test)]
mod tests;
