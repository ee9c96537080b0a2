//! How far a log is compacted, and the text of the file that stores this.

use crate::Offset;

/// The default describes a log that was never compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CompactionProgress {
    /// Offsets may be missing between the batches of a segment that begins below this offset, and nowhere else.
    pub gaps_end: Offset,
    /// The log is compacted up to this offset: each key occurs at most once below it. Later records are dirty.
    pub clean_end: Offset,
    /// The offset that the last pass set out to reach. Passes continue until `clean_end` is there. It is one beyond the
    /// log if an expired tombstone had to stay as the last record, so that the next record makes the log due.
    pub goal_end: Offset,
    /// The earliest time at which a pass can give a tombstone or a marker its delete horizon, or remove it.
    pub horizon_ms: Option<i64>,
}

impl CompactionProgress {
    /// Returns a version, the fields, and a checksum of those two lines. A wrong `clean_end` could let a record outlive
    /// its tombstone.
    pub fn to_text(&self) -> String {
        let Self { gaps_end, clean_end, goal_end, horizon_ms } = *self;
        let lines = format!("0\n{gaps_end} {clean_end} {goal_end} {}\n", horizon_ms.unwrap_or(-1));
        format!("{lines}{:08x}\n", crc32c::crc32c(lines.as_bytes()))
    }

    /// The reverse of [`to_text`](Self::to_text); `None` for any other text.
    pub fn from_text(text: &str) -> Option<Self> {
        let mut fields = text.lines().nth(1)?.split(' ');
        let mut next = || fields.next().and_then(|field| field.parse::<i64>().ok());
        let gaps_end = next()?;
        let clean_end = next()?;
        let goal_end = next()?;
        let horizon_ms = next()?;
        let progress = Self { gaps_end, clean_end, goal_end, horizon_ms: Some(horizon_ms).filter(|ms| *ms >= 0) };
        (progress.to_text() == text).then_some(progress)
    }
}
