//! The numbers of a data directory's starts. Each is the leader epoch of all that its start appends.
//!
//! Clients remember the highest leader epoch of a partition and ignore a lower one, also after the directory behind the
//! address was wiped or put back from a copy, and then nothing in it says which numbers were used. So the clock says: a
//! start has the number of its second, whatever the directory holds, and no start gets ahead of the clock.

use std::sync::Arc;

/// The second that is number 0: the beginning of 2020, in seconds since 1970.
const FIRST_SECOND: i64 = 1_577_836_800;
/// The highest number that the clock gives, in the year 2087. What lies above is for starts whose clock was once further
/// ahead than that.
const LAST_BY_CLOCK: i64 = 0x7EFF_FFFF;

/// Ranges of earlier starts that are kept apart; older ones count as one.
const MAX_RANGES: usize = 128;

/// The number of this start, and those that earlier starts of the directory had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incarnations {
    this: i32,
    /// They rise.
    earlier: Arc<[Range]>,
}

/// Numbers that follow each other, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    /// The first.
    pub first: i32,
    /// The last.
    pub last: i32,
}

impl Incarnations {
    /// A start with this number, after one with each lower number.
    #[must_use]
    pub fn up_to(this: i32) -> Self {
        Self { this, earlier: Arc::new([Range { first: 0, last: this.saturating_sub(1) }]) }
    }

    /// The next start of a directory whose starts are stored as `earlier`, the last one as `before`. A release that counted
    /// its starts stored only the last.
    #[must_use]
    pub fn begin(mut earlier: Vec<Range>, before: Option<i32>, wall_ms: i64) -> Self {
        if let Some(last) = before {
            match earlier.last_mut() {
                Some(range) => range.last = range.last.max(last),
                None => earlier.push(Range { first: 0, last }),
            }
        }
        Self { this: next_incarnation(before, wall_ms), earlier: earlier.into() }
    }

    /// This start's number.
    #[must_use]
    pub fn current(&self) -> i32 {
        self.this
    }

    /// Whether an earlier start had this number.
    #[must_use]
    pub fn is_earlier(&self, number: i32) -> bool {
        let above = self.earlier.partition_point(|range| range.first <= number);
        above.checked_sub(1).and_then(|at| self.earlier.get(at)).is_some_and(|range| number <= range.last)
    }

    /// Whether this start or an earlier one has this number. What was written under any other is younger than the rows that
    /// are asked here: they are an old copy.
    #[must_use]
    pub fn contains(&self, number: i32) -> bool {
        number == self.this || self.is_earlier(number)
    }

    /// All numbers, as the next start needs them.
    #[must_use]
    pub fn ranges(&self) -> Vec<Range> {
        let mut ranges = self.earlier.to_vec();
        match ranges.last_mut() {
            Some(range) if self.this <= range.last.saturating_add(1) => range.last = range.last.max(self.this),
            Some(_) | None => ranges.push(Range { first: self.this, last: self.this }),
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

/// The number of a start that follows the one with number `before`, if there was any.
///
/// A second start within a second keeps the number: readers have lost nothing in between, since a machine that loses power
/// takes longer to come back. With a new number for each, starts in quick succession would get ahead of the clock, and a
/// directory that is made next would be below them. Where the clock was set back, or was never set, numbers go on by one.
#[must_use]
fn next_incarnation(before: Option<i32>, wall_ms: i64) -> i32 {
    let second = wall_ms.div_euclid(1_000).saturating_sub(FIRST_SECOND).clamp(0, LAST_BY_CLOCK);
    let by_clock = i32::try_from(second).unwrap_or(0);
    match before {
        None => by_clock,
        Some(before) if by_clock > before => by_clock,
        Some(before) if by_clock == before && second > 0 && second < LAST_BY_CLOCK => before,
        Some(before) => before.saturating_add(1),
    }
}

#[cfg(test)]
mod tests;
