//! The messages of share groups in versions that the codec lacks: ShareFetch 2, ShareAcknowledge 2 and
//! DescribeShareGroupOffsets 1. The versions before them differ only by a field or two, and take the same path.

use bytes::{BufMut, Bytes};

use oncelog_engine::group::share::{AckBatch, Acquired};
use oncelog_engine::{Offset, Refusal, TopicId};

use super::cursor::{Cursor, Malformed, Width};
use super::fetch_response::Writer;
use super::{Api, codes};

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
        let from = &mut Cursor::new(body);
        let mut request = Self { group: text(from)?, member: text(from)?, epoch: from.i32()?, ..Self::default() };
        if api == Api::ShareFetch {
            let max_wait_ms = from.i32()?;
            let min_bytes = from.i32()?;
            let max_bytes = from.i32()?;
            let max_records = from.i32()?;
            // The preferred size of a range of acquired records, which is only a hint.
            from.i32()?;
            let is_strict = version >= 2 && from.take(1)? != [0];
            request.limits = ShareLimits { max_wait_ms, min_bytes, max_bytes, max_records, is_strict };
        }
        request.is_renewal = version >= 2 && from.take(1)? != [0];
        let batch = |from: &mut Cursor<'_>| {
            let first = Offset::from_be_bytes(from.exactly()?);
            let last = Offset::from_be_bytes(from.exactly()?);
            Ok(AckBatch { first, last, codes: body.slice_ref(blob(from)?) })
        };
        let partition = |from: &mut Cursor<'_>| Ok(SharePartition { index: from.i32()?, acks: structs(from, batch)? });
        request.topics = structs(from, |from| Ok((TopicId(from.exactly()?), structs(from, partition)?)))?;
        if api == Api::ShareFetch {
            request.forgotten = structs(from, |from| Ok((TopicId(from.exactly()?), list(from, Cursor::i32)?)))?;
        }
        Ok(request)
    }
}

type Read<T> = Result<T, Malformed>;

fn blob<'a>(from: &mut Cursor<'a>) -> Read<&'a [u8]> {
    let length = from.length(Width::Compact)?;
    from.take(length.unwrap_or(0))
}

fn text(from: &mut Cursor<'_>) -> Read<String> {
    std::str::from_utf8(blob(from)?).map(str::to_owned).map_err(|_| Malformed::NotUtf8)
}

fn list<'a, T>(from: &mut Cursor<'a>, item: impl Fn(&mut Cursor<'a>) -> Read<T>) -> Read<Vec<T>> {
    let count = from.length(Width::Compact)?.ok_or(Malformed::ForbiddenNull)?;
    (0..count).map(|_| item(from)).collect()
}

/// Reads a list whose items end with tagged fields.
fn structs<'a, T>(from: &mut Cursor<'a>, item: impl Fn(&mut Cursor<'a>) -> Read<T>) -> Read<Vec<T>> {
    list(from, |from| {
        let item = item(from)?;
        from.skip_tags(&mut { u32::MAX }).map(|()| item)
    })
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
        // The id and epoch of the current leader. A follower names none, so that the client asks for metadata.
        let unknown = if self.error_code == codes::code(Refusal::NotLeaderOrFollower) { -1 } else { 0 };
        out.head.put_i32(unknown);
        out.head.put_i32(unknown);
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

/// Reads the body of a DescribeShareGroupOffsets response.
pub fn read_start_offsets(version: i16, body: &[u8]) -> Result<Vec<GroupStarts>, Malformed> {
    let error = |from: &mut Cursor<'_>| {
        let code = i16::from_be_bytes(from.exactly()?);
        blob(from).map(|_message| code)
    };
    let partition = |from: &mut Cursor<'_>| {
        let index = from.i32()?;
        let start = Offset::from_be_bytes(from.exactly()?);
        let _leader_epoch = from.i32()?;
        let lag = if version >= 1 { i64::from_be_bytes(from.exactly()?) } else { -1 };
        Ok(StartOffset { index, start, lag, error_code: error(from)? })
    };
    let topic = |from: &mut Cursor<'_>| Ok((text(from)?, TopicId(from.exactly()?), structs(from, partition)?));
    let from = &mut Cursor::new(body);
    let _throttle_ms = from.i32()?;
    structs(from, |from| {
        Ok(GroupStarts { group: text(from)?, topics: structs(from, topic)?, error_code: error(from)? })
    })
}

/// Writes a code and a null message.
fn put_error(out: &mut Writer<Bytes>, code: i16) {
    out.head.put_i16(code);
    out.count(None);
}
