//! Decides which segments retention deletes (T-543).

use crate::Offset;
use crate::catalog::LogSettings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionLimits {
    /// A segment expires when all its records are older than this. `None` means no limit.
    pub age_ms: Option<i64>,
    /// Old segments expire as long as at least this many bytes remain. `None` means no limit.
    pub bytes: Option<u64>,
}

/// A segment's offset range and size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentSpan {
    pub base: Offset,
    /// Exclusive.
    pub end: Offset,
    pub bytes: u64,
}

impl RetentionLimits {
    /// Returns `None` if `cleanup.policy` lacks `delete` or the topic has no limit.
    pub fn of(settings: &LogSettings) -> Option<Self> {
        let bytes = settings.retention_bytes.and_then(|bytes| u64::try_from(bytes).ok());
        let retention = Self { age_ms: settings.retention_ms, bytes };
        let limited = retention.age_ms.is_some() || retention.bytes.is_some();
        (settings.cleanup.deletes() && limited).then_some(retention)
    }

    /// Returns how many of the oldest segments have expired.
    ///
    /// The count stops at the first segment that is kept or that extends beyond `limit`, below which all records are
    /// stable and on disk (T-543). As in Kafka, a non-empty active segment can expire too. An age equal to the limit
    /// has not expired.
    ///
    /// `time_of` returns a segment's largest timestamp in milliseconds since 1970. It is called only when needed.
    pub fn expired<E>(
        &self,
        extents: &[SegmentSpan],
        limit: Offset,
        now_ms: i64,
        time_of: &mut dyn FnMut(usize) -> Result<i64, E>,
    ) -> Result<usize, E> {
        let mut left: u64 = extents.iter().fold(0, |sum, extent| sum.saturating_add(extent.bytes));
        let mut count = 0_usize;
        for (at, extent) in extents.iter().enumerate() {
            if extent.end > limit || extent.bytes == 0 {
                break;
            }
            left = left.saturating_sub(extent.bytes);
            let by_size = self.bytes.is_some_and(|bytes| left >= bytes);
            let by_age = match self.age_ms {
                Some(age_ms) if !by_size => now_ms.saturating_sub(time_of(at)?) > age_ms,
                Some(_) | None => false,
            };
            if !by_size && !by_age {
                break;
            }
            count = count.saturating_add(1);
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests;
