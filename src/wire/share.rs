//! The messages of share groups in versions that the codec lacks: ShareFetch 2, ShareAcknowledge 2 and
//! DescribeShareGroupOffsets 1. The versions before them differ only by a field or two, and take the same path.

use bytes::{BufMut, Bytes};

use super::Api;
use super::cursor::{Cursor, Malformed, Width};
use super::fetch_response::Writer;
use crate::engine::group::share::{AckBatch, Acquired};
use crate::engine::{Offset, TopicId};

/// A ShareFetch or ShareAcknowledge request. A null id reads as empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareRequest {
    pub group: String,
    pub member: String,
    pub epoch: i32,
    /// All zero in a ShareAcknowledge.
    pub limits: ShareLimits,
    /// Whether the acknowledgments may renew locks.
    pub is_renewal: bool,
    pub topics: Vec<(TopicId, Vec<SharePartition>)>,
    pub forgotten: Vec<(TopicId, Vec<i32>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShareLimits {
    pub max_wait_ms: i32,
    pub min_bytes: i32,
    pub max_bytes: i32,
    pub max_records: i32,
    /// Whether `max_records` holds even in the middle of a batch.
    pub is_strict: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharePartition {
    pub index: i32,
    pub acks: Vec<AckBatch>,
}

impl ShareRequest {
    /// Reads a body that has passed the guard, which has bounded its counts.
    pub fn read(api: Api, version: i16, body: &Bytes) -> Result<Self, Malformed> {
        let mut from = Reader { body, cursor: Cursor::new(body) };
        let mut request = Self { group: from.text()?, member: from.text()?, epoch: from.int()?, ..Self::default() };
        if api == Api::ShareFetch {
            let (max_wait_ms, min_bytes, max_bytes, max_records) = (from.int()?, from.int()?, from.int()?, from.int()?);
            // The preferred size of a range of acquired records, which is only a hint.
            from.int()?;
            let is_strict = version >= 2 && from.flag()?;
            request.limits = ShareLimits { max_wait_ms, min_bytes, max_bytes, max_records, is_strict };
        }
        request.is_renewal = version >= 2 && from.flag()?;
        request.topics = from.structs(|from| Ok((from.topic()?, from.structs(Reader::partition)?)))?;
        if api == Api::ShareFetch {
            request.forgotten = from.structs(|from| Ok((from.topic()?, from.list(Reader::int)?)))?;
        }
        Ok(request)
    }
}

struct Reader<'a> {
    body: &'a Bytes,
    cursor: Cursor<'a>,
}

impl<'a> Reader<'a> {
    fn int(&mut self) -> Result<i32, Malformed> {
        self.cursor.i32()
    }

    fn offset(&mut self) -> Result<Offset, Malformed> {
        self.cursor.exactly().map(i64::from_be_bytes)
    }

    fn flag(&mut self) -> Result<bool, Malformed> {
        self.cursor.exactly().map(|[byte]| byte != 0)
    }

    fn topic(&mut self) -> Result<TopicId, Malformed> {
        self.cursor.exactly().map(TopicId)
    }

    fn blob(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.cursor.length(Width::Compact)?;
        self.cursor.take(length.unwrap_or(0))
    }

    fn text(&mut self) -> Result<String, Malformed> {
        std::str::from_utf8(self.blob()?).map(str::to_owned).map_err(|_| Malformed::NotUtf8)
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
        let count = self.cursor.length(Width::Compact)?.ok_or(Malformed::ForbiddenNull)?;
        (0..count).map(|_| item(self)).collect()
    }

    /// Reads a list whose items end with tagged fields.
    fn structs<T>(&mut self, item: impl Fn(&mut Self) -> Result<T, Malformed>) -> Result<Vec<T>, Malformed> {
        self.list(|from| {
            let item = item(from)?;
            from.cursor.skip_tags(&mut { u32::MAX }).map(|()| item)
        })
    }

    fn partition(&mut self) -> Result<SharePartition, Malformed> {
        let batch = |from: &mut Self| {
            Ok(AckBatch { first: from.offset()?, last: from.offset()?, codes: from.body.slice_ref(from.blob()?) })
        };
        Ok(SharePartition { index: self.int()?, acks: self.structs(batch)? })
    }
}

/// A ShareFetch or ShareAcknowledge response.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareResponse {
    pub throttle_ms: i32,
    pub error_code: i16,
    pub lock_duration_ms: i32,
    pub topics: Vec<(TopicId, Vec<SharedRecords>)>,
}

/// One partition of a response. ShareAcknowledge has only the index and `ack_code`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SharedRecords {
    pub index: i32,
    pub error_code: i16,
    pub ack_code: i16,
    /// Whole batches. The client takes only the acquired records from them.
    pub records: Bytes,
    pub acquired: Vec<Acquired>,
}

impl ShareResponse {
    /// Returns the pieces of the body. Records are not copied, so they keep their memory reserved until they are sent.
    pub fn write(self, api: Api, version: i16) -> Vec<Bytes> {
        let is_fetch = api == Api::ShareFetch;
        let mut out = Writer::flexible();
        out.head.put_i32(self.throttle_ms);
        put_error(&mut out, self.error_code);
        if is_fetch || version >= 2 {
            out.head.put_i32(self.lock_duration_ms);
        }
        out.structs(self.topics, |out, (topic, partitions)| {
            out.head.put_slice(&topic.0);
            out.structs(partitions, |out, partition| partition.write(out, is_fetch));
        });
        // The addresses of other leaders.
        out.count(Some(0));
        out.end()
    }
}

impl SharedRecords {
    fn write(self, out: &mut Writer<Bytes>, is_fetch: bool) {
        out.head.put_i32(self.index);
        if is_fetch {
            put_error(out, self.error_code);
        }
        put_error(out, self.ack_code);
        // The id and epoch of the current leader, which matter only when it is another broker.
        out.head.put_i32(0);
        out.head.put_i32(0);
        out.tags();
        if is_fetch {
            out.count(Some(self.records.len()));
            out.records(self.records);
            out.structs(self.acquired, |out, Acquired { offsets, deliveries }| {
                out.head.put_i64(offsets.start);
                out.head.put_i64(offsets.end - 1);
                out.head.put_i16(deliveries);
            });
        }
    }
}

/// One group of a DescribeShareGroupOffsets response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStarts {
    pub group: String,
    pub error_code: i16,
    pub topics: Vec<(String, TopicId, Vec<StartOffset>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartOffset {
    pub index: i32,
    /// This and `lag` are -1 if they are not known.
    pub start: Offset,
    pub lag: i64,
    pub error_code: i16,
}

/// Returns the pieces of a DescribeShareGroupOffsets response.
pub fn write_start_offsets(version: i16, groups: Vec<GroupStarts>) -> Vec<Bytes> {
    let put_partition = |out: &mut Writer<Bytes>, partition: StartOffset| {
        out.head.put_i32(partition.index);
        out.head.put_i64(partition.start);
        // The leader epoch, which Kafka does not keep for share groups either.
        out.head.put_i32(0);
        if version >= 1 {
            out.head.put_i64(partition.lag);
        }
        put_error(out, partition.error_code);
    };
    let mut out = Writer::flexible();
    out.head.put_i32(0);
    out.structs(groups, |out, group| {
        out.name(&group.group);
        out.structs(group.topics, |out, (name, id, partitions)| {
            out.name(&name);
            out.head.put_slice(&id.0);
            out.structs(partitions, put_partition);
        });
        put_error(out, group.error_code);
    });
    out.end()
}

/// Writes a code and a null message.
fn put_error(out: &mut Writer<Bytes>, code: i16) {
    out.head.put_i16(code);
    out.count(None);
}
