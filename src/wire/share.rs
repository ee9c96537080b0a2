//! One form for ShareFetch and ShareAcknowledge, which one handler serves. The response is written here, because the codec
//! would copy its records.

use bytes::{BufMut, Bytes};
use kafka_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};

use oncelog_engine::group::share::{AckBatch, AcquiredRange};
use oncelog_engine::{Refusal, TopicId};

use super::fetch_response::FetchResponseWriter;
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

/// Converts the fields that both requests have, for which the codec has different types.
macro_rules! shared_fields {
    ($request:ident) => {{
        let topics = $request.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|partition| {
                let acks = partition.acknowledgement_batches.into_iter().map(|batch| AckBatch {
                    first: batch.first_offset,
                    last: batch.last_offset,
                    codes: batch.acknowledge_types.into_iter().map(i8::cast_unsigned).collect(),
                });
                SharePartition { index: partition.partition_index, acks: acks.collect() }
            });
            (TopicId(topic.topic_id.into_bytes()), partitions.collect())
        });
        ShareRequest {
            group: $request.group_id.unwrap_or_default().to_string(),
            member: $request.member_id.unwrap_or_default().to_string(),
            epoch: $request.share_session_epoch,
            is_renewal: $request.is_renew_ack,
            topics: topics.collect(),
            ..ShareRequest::default()
        }
    }};
}

impl From<ShareAcknowledgeRequest> for ShareRequest {
    fn from(request: ShareAcknowledgeRequest) -> Self {
        shared_fields!(request)
    }
}

impl From<ShareFetchRequest> for ShareRequest {
    /// The batch size is only a hint, and is left out.
    fn from(request: ShareFetchRequest) -> Self {
        let ShareFetchRequest { max_wait_ms, min_bytes, max_bytes, max_records, share_acquire_mode, .. } = request;
        let forgotten = request.forgotten_topics_data.into_iter();
        Self {
            limits: ShareLimits { max_wait_ms, min_bytes, max_bytes, max_records, is_strict: share_acquire_mode != 0 },
            forgotten: forgotten.map(|topic| (TopicId(topic.topic_id.into_bytes()), topic.partitions)).collect(),
            ..shared_fields!(request)
        }
    }
}

/// A ShareFetch or ShareAcknowledge response.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareResponse {
    pub throttle_ms: i32,
    pub error_code: i16,
    pub lock_duration_ms: i32,
    pub topics: Vec<(TopicId, Vec<ShareFetchRecords>)>,
}

/// One partition of a response. ShareAcknowledge has only the index and `ack_code`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareFetchRecords {
    pub index: i32,
    pub error_code: i16,
    pub ack_code: i16,
    /// Whole batches. The client takes only the acquired records from them.
    pub records: Bytes,
    pub acquired: Vec<AcquiredRange>,
}

impl ShareResponse {
    /// Returns the pieces of the body. Records are not copied, so they keep their memory reserved until they are sent.
    pub fn write(self, api: Api, version: i16) -> Vec<Bytes> {
        let is_fetch = api == Api::ShareFetch;
        let mut out = FetchResponseWriter::flexible();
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

impl ShareFetchRecords {
    fn write(self, out: &mut FetchResponseWriter<Bytes>, is_fetch: bool) {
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
            out.structs(self.acquired, |out, AcquiredRange { offsets, deliveries }| {
                out.head.put_i64(offsets.start);
                out.head.put_i64(offsets.end - 1);
                out.head.put_i16(deliveries);
            });
        }
    }
}

/// Writes a code and a null message.
fn put_error(out: &mut FetchResponseWriter<Bytes>, code: i16) {
    out.head.put_i16(code);
    out.count(None);
}
