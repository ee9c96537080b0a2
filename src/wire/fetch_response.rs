//! Encodes Fetch responses (versions 4 to 18) without the codec, which would copy the records.

use bytes::{BufMut, Bytes, BytesMut};

use oncelog_engine::{Offset, TopicKey};

use super::Api;

/// Records up to this size are copied, because that is cheaper than a separate piece.
const INLINE_BYTES: usize = 512;

/// The size of the diverging-epoch tagged field: an epoch, an offset and an empty tag section.
const DIVERGING_BYTES: u8 = 13;

/// A piece of a response, whose bytes need not be in memory.
pub trait FetchPayload: From<Bytes> {
    fn size(&self) -> usize;

    fn in_memory(&self) -> Option<&Bytes>;
}

impl FetchPayload for Bytes {
    fn size(&self) -> usize {
        self.len()
    }

    fn in_memory(&self) -> Option<&Bytes> {
        Some(self)
    }
}

/// One partition of the response. Its three offsets are -1 if it has an error (T-511).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedPartition<P = Bytes> {
    pub index: i32,
    pub error_code: i16,
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    pub log_start_offset: Offset,
    /// The epoch at which the client's log diverged from the broker's, and its end offset (v12, F-731).
    pub diverging: Option<(i32, Offset)>,
    /// The node from which the consumer should read instead (v11).
    pub preferred_replica: Option<i32>,
    /// The producer id and first offset of each aborted transaction in the records. `None` means null (T-513).
    pub aborted: Option<Vec<(i64, Offset)>>,
    /// Whole batches.
    pub records: P,
}

impl<P: FetchPayload> FetchedPartition<P> {
    /// Builds the entry of a refused partition (F-733).
    pub fn refused(index: i32, error_code: i16, aborted: Option<Vec<(i64, Offset)>>) -> Self {
        Self {
            index,
            error_code,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging: None,
            preferred_replica: None,
            aborted,
            records: Bytes::new().into(),
        }
    }
}

/// Writes a response, one topic at a time.
#[derive(Debug)]
pub struct FetchResponseWriter<P> {
    version: i16,
    flexible: bool,
    pieces: Vec<P>,
    pub(super) head: BytesMut,
}

impl<P: FetchPayload> FetchResponseWriter<P> {
    /// Begins a response. `session_id` is 0 without a session (v7+).
    pub fn begin(version: i16, error_code: i16, session_id: i32, topics: usize) -> Self {
        let flexible = Api::Fetch.is_flexible(version);
        let mut writer = Self { version, flexible, pieces: Vec::new(), head: BytesMut::with_capacity(256) };
        writer.head.put_i32(0);
        if version >= 7 {
            writer.head.put_i16(error_code);
            writer.head.put_i32(session_id);
        }
        writer.count(Some(topics));
        writer
    }

    /// Begins the response of another API, which has compact lengths and tagged fields.
    pub(super) fn flexible() -> Self {
        Self { version: 0, flexible: true, pieces: Vec::new(), head: BytesMut::with_capacity(256) }
    }

    /// Sets the throttle time, which is the first field. Call it before the first topic.
    pub fn throttled(mut self, throttle_ms: i32) -> Self {
        if let Some(field) = self.head.first_chunk_mut() {
            *field = throttle_ms.to_be_bytes();
        }
        self
    }

    /// Builds a complete response with only a top-level error code (v7+).
    pub fn refusal(version: i16, error_code: i16) -> Vec<P> {
        Self::begin(version, error_code, 0, 0).end()
    }

    /// Writes a topic with the key that the request has for it, which is an id from version 13 on.
    pub fn topic(&mut self, topic: &TopicKey, partitions: impl ExactSizeIterator<Item = FetchedPartition<P>>) {
        match topic {
            TopicKey::Name(name) => self.name(name.as_str()),
            TopicKey::Id(id) => self.head.put_slice(&id.0),
        }
        self.count(Some(partitions.len()));
        for partition in partitions {
            self.partition(partition);
        }
        self.tags();
    }

    fn name(&mut self, name: &str) {
        if self.flexible {
            self.count(Some(name.len()));
        } else {
            // The name comes from a request, so its length fits.
            self.head.put_i16(i16::try_from(name.len()).unwrap_or(i16::MAX));
        }
        self.head.put_slice(name.as_bytes());
    }

    fn partition(&mut self, partition: FetchedPartition<P>) {
        self.head.put_i32(partition.index);
        self.head.put_i16(partition.error_code);
        self.head.put_i64(partition.high_watermark);
        self.head.put_i64(partition.last_stable_offset);
        if self.version >= 5 {
            self.head.put_i64(partition.log_start_offset);
        }
        self.aborted(partition.aborted.as_deref());
        if self.version >= 11 {
            self.head.put_i32(partition.preferred_replica.unwrap_or(-1));
        }
        self.count(Some(partition.records.size()));
        self.records(partition.records);
        match partition.diverging {
            Some((epoch, end)) if self.flexible => {
                self.head.put_slice(&[1, 0, DIVERGING_BYTES]);
                self.head.put_i32(epoch);
                self.head.put_i64(end);
                self.head.put_u8(0);
            }
            Some(_) | None => self.tags(),
        }
    }

    fn aborted(&mut self, aborted: Option<&[(i64, Offset)]>) {
        self.count(aborted.map(<[_]>::len));
        for (producer_id, first_offset) in aborted.unwrap_or_default() {
            self.head.put_i64(*producer_id);
            self.head.put_i64(*first_offset);
            self.tags();
        }
    }

    pub(super) fn records(&mut self, records: P) {
        if let Some(bytes) = records.in_memory().filter(|bytes| bytes.len() <= INLINE_BYTES) {
            self.head.put_slice(bytes);
            return;
        }
        let head = self.head.split().freeze();
        self.pieces.extend([head.into(), records]);
    }

    /// Writes a count or length, or null for `None`. The counts of a response always fit in 32 bits.
    pub(super) fn count(&mut self, count: Option<usize>) {
        let count = count.map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        if !self.flexible {
            self.head.put_i32(count.map_or(-1, |count| i32::try_from(count).unwrap_or(i32::MAX)));
            return;
        }
        let mut rest = count.map_or(0, |count| count.saturating_add(1));
        while rest >= 0x80 {
            self.head.put_u8(u8::try_from(rest & 0x7f).unwrap_or(0) | 0x80);
            rest >>= 7;
        }
        self.head.put_u8(u8::try_from(rest).unwrap_or(0));
    }

    /// Writes a list whose items end with tagged fields.
    pub(super) fn structs<T>(&mut self, items: Vec<T>, put: impl Fn(&mut Self, T)) {
        self.count(Some(items.len()));
        for item in items {
            put(self, item);
            self.tags();
        }
    }

    pub(super) fn tags(&mut self) {
        if self.flexible {
            self.head.put_u8(0);
        }
    }

    /// Returns the pieces of the response body.
    pub fn end(mut self) -> Vec<P> {
        self.tags();
        self.pieces.push(self.head.freeze().into());
        self.pieces
    }
}

#[cfg(test)]
mod tests;
