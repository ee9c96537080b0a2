//! Reads an oversized Produce request and discards its records, so that each partition can still get an error code.

use super::Api;
use super::cursor::{Cursor, Malformed, Width};
use std::ops::Range;

/// The maximum size of the request without its records.
pub const KEPT_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub struct ProduceSkim {
    version: i16,
    max_bytes: usize,
    kept: Vec<u8>,
    /// The record bytes that remain to be discarded.
    to_discard: usize,
}

impl ProduceSkim {
    /// Starts reading a frame after its length prefix. `max_bytes` is the request size limit.
    pub const fn new(version: i16, max_bytes: usize) -> Self {
        Self { version, max_bytes, kept: Vec::new(), to_discard: 0 }
    }

    pub const fn version(&self) -> i16 {
        self.version
    }

    /// Consumes the next bytes of the frame. Fails if they are malformed, or if more than [`KEPT_BYTES`] remain.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let discarded = self.discard(bytes.len());
        self.kept.extend_from_slice(bytes.get(discarded..).unwrap_or_default());
        while let Some((prefix, length)) = self.records()? {
            // Oversized records are replaced by an empty byte string, and the others by null.
            let is_too_long = length.saturating_add(KEPT_BYTES) > self.max_bytes;
            let replacement: &[u8] = match (Api::Produce.is_flexible(self.version), is_too_long) {
                (true, true) => &[1],
                (true, false) => &[0],
                (false, true) => &[0; 4],
                (false, false) => &[0xff; 4],
            };
            let buffered = self.kept.len().saturating_sub(prefix.end);
            self.to_discard = length;
            let discarded = self.discard(buffered);
            let end = prefix.end.saturating_add(discarded);
            self.kept.splice(prefix.start..end, replacement.iter().copied());
        }
        if self.kept.len() > KEPT_BYTES { Err(Malformed::TooManyElements) } else { Ok(()) }
    }

    /// Returns the frame. Records that exceed the limit on their own have become empty, and all others null.
    pub fn end(self) -> Vec<u8> {
        self.kept
    }

    fn discard(&mut self, bytes: usize) -> usize {
        let discarded = self.to_discard.min(bytes);
        self.to_discard = self.to_discard.saturating_sub(discarded);
        discarded
    }

    /// Finds the first records that are not discarded yet. Returns the position of their length prefix and their size.
    fn records(&self) -> Result<Option<(Range<usize>, usize)>, Malformed> {
        match self.walk() {
            // The rest has not arrived yet.
            Err(Malformed::Truncated) => Ok(None),
            found => found,
        }
    }

    fn walk(&self) -> Result<Option<(Range<usize>, usize)>, Malformed> {
        let is_flexible = Api::Produce.is_flexible(self.version);
        let (text, long) = if is_flexible { (Width::Compact, Width::Compact) } else { (Width::Short, Width::Long) };
        let mut cursor = Cursor::new(&self.kept);
        let mut tags = u32::MAX;
        let mut skip_tags = |cursor: &mut Cursor<'_>| if is_flexible { cursor.skip_tags(&mut tags) } else { Ok(()) };
        // Skip the API key, version and correlation id. The client id is never a compact string.
        cursor.take(8)?;
        skip_text(&mut cursor, Width::Short)?;
        skip_tags(&mut cursor)?;
        skip_text(&mut cursor, text)?;
        cursor.take(6)?;
        for _ in 0..cursor.length(long)?.unwrap_or(0) {
            if Api::Produce.names_topics_by_id(self.version) {
                cursor.take(size_of::<uuid::Bytes>())?;
            } else {
                skip_text(&mut cursor, text)?;
            }
            for _ in 0..cursor.length(long)?.unwrap_or(0) {
                cursor.take(4)?;
                let start = self.kept.len().saturating_sub(cursor.remaining());
                let length = cursor.length(long)?.unwrap_or(0);
                if length > 0 {
                    return Ok(Some((start..self.kept.len().saturating_sub(cursor.remaining()), length)));
                }
                skip_tags(&mut cursor)?;
            }
            skip_tags(&mut cursor)?;
        }
        Ok(None)
    }
}

fn skip_text(cursor: &mut Cursor<'_>, width: Width) -> Result<(), Malformed> {
    let length = cursor.length(width)?.unwrap_or(0);
    cursor.take(length).map(drop)
}

#[cfg(test)]
mod tests;
