//! The messages of streams groups (KIP-1071), which the codec lacks: StreamsGroupHeartbeat and StreamsGroupDescribe.

mod codec;

use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request, VersionRange};

use super::Api;
use super::cursor::{Cursor, Malformed};
use codec::{Field, Read, messages, structs};

/// The value of `authorized_operations` if they were not requested.
pub const NO_OPERATIONS: i32 = i32::MIN;

structs! {
    /// What is `None` has not changed since the member's last heartbeat.
    StreamsGroupHeartbeatRequest {
        group_id: String,
        member_id: String,
        member_epoch: i32,
        endpoint_epoch: i32,
        instance_id: Option<String>,
        rack_id: Option<String>,
        /// -1 if it has not changed.
        rebalance_timeout_ms: i32,
        topology: Option<Topology>,
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        process_id: Option<String>,
        endpoint: Option<Endpoint>,
        client_tags: Option<Vec<KeyValue>>,
        task_offsets: Option<Vec<TaskOffset>>,
        task_end_offsets: Option<Vec<TaskOffset>>,
        shuts_down: bool,
    }

    Topology {
        epoch: i32,
        subtopologies: Vec<Subtopology>,
    }

    Subtopology {
        id: String,
        sources: Vec<String>,
        source_patterns: Vec<String>,
        changelogs: Vec<InternalTopic>,
        repartition_sinks: Vec<String>,
        repartition_sources: Vec<InternalTopic>,
        copartitioned: Vec<Copartitioned>,
    }

    /// Positions in the lists of its subtopology.
    Copartitioned {
        sources: Vec<i16>,
        source_patterns: Vec<i16>,
        repartition_sources: Vec<i16>,
    }

    InternalTopic {
        name: String,
        partitions: i32,
        replication_factor: i16,
        configs: Vec<KeyValue>,
    }

    KeyValue {
        key: String,
        value: String,
    }

    Endpoint {
        host: String,
        port: u16,
    }

    TaskIds {
        subtopology: String,
        partitions: Vec<i32>,
    }

    TaskOffset {
        subtopology: String,
        partition: i32,
        offset: i64,
    }

    StreamsGroupHeartbeatResponse {
        throttle_ms: i32,
        error_code: i16,
        error_message: Option<String>,
        member_id: String,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        short_recovery_lag: i32 [in 0],
        task_offset_interval_ms: i32,
        recovery_lag: i64 [in 1..],
        statuses: Option<Vec<Status>>,
        active_tasks: Option<Vec<TaskIds>>,
        standby_tasks: Option<Vec<TaskIds>>,
        warmup_tasks: Option<Vec<TaskIds>>,
        wants_description: bool [in 1..],
        endpoint_epoch: i32,
        endpoints: Option<Vec<EndpointPartitions>>,
    }

    Status {
        code: i8,
        detail: String,
    }

    EndpointPartitions {
        endpoint: Endpoint,
        active: Vec<TopicPartitions>,
        standby: Vec<TopicPartitions>,
    }

    TopicPartitions {
        topic: String,
        partitions: Vec<i32>,
    }

    StreamsGroupDescribeRequest {
        group_ids: Vec<String>,
        wants_operations: bool,
        wants_description: bool [in 1..],
    }

    StreamsGroupDescribeResponse {
        throttle_ms: i32,
        groups: Vec<DescribedGroup>,
    }

    DescribedGroup {
        error_code: i16,
        /// Without an error, it says why the group is not ready. Kafka has none then.
        error_message: Option<String>,
        group_id: String,
        state: String,
        epoch: i32,
        assignment_epoch: i32,
        topology: Option<DescribedTopology>,
        members: Vec<DescribedMember>,
        authorized_operations: i32,
        description: NoDescription [in 1..],
        /// 0 if none was requested, and 1 if none is stored.
        description_status: i8 [in 1..],
        assignor: Option<String> [in 1..],
    }

    DescribedTopology {
        epoch: i32,
        subtopologies: Option<Vec<DescribedSubtopology>>,
    }

    DescribedSubtopology {
        id: String,
        sources: Vec<String>,
        repartition_sinks: Vec<String>,
        changelogs: Vec<InternalTopic>,
        repartition_sources: Vec<InternalTopic>,
    }

    DescribedMember {
        member_id: String,
        member_epoch: i32,
        instance_id: Option<String>,
        rack_id: Option<String>,
        client_id: String,
        client_host: String,
        topology_epoch: i32,
        process_id: String,
        endpoint: Option<Endpoint>,
        client_tags: Vec<KeyValue>,
        task_offsets: Vec<TaskOffset>,
        task_end_offsets: Vec<TaskOffset>,
        assignment: Assignment,
        target: Assignment,
        is_classic: bool,
    }

    Assignment {
        active: Vec<TaskIds>,
        standby: Vec<TaskIds>,
        warmup: Vec<TaskIds>,
    }
}

/// A null in place of the description of a topology's processors, which this broker does not ask members for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NoDescription;

impl Field for NoDescription {
    fn put(&self, out: &mut Vec<u8>, version: i16) {
        (-1_i8).put(out, version);
    }

    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
        if i8::take(from, version)? < 0 { Ok(Self) } else { Err(Malformed::TagSize) }
    }
}

messages! {
    StreamsGroupHeartbeatRequest, header 2;
    StreamsGroupHeartbeatResponse, header 1;
    StreamsGroupDescribeRequest, header 2;
    StreamsGroupDescribeResponse, header 1;
    DescribedGroup, header 1;
}

impl Request for StreamsGroupHeartbeatRequest {
    const KEY: i16 = Api::StreamsGroupHeartbeat.key();
    type Response = StreamsGroupHeartbeatResponse;
}

impl Request for StreamsGroupDescribeRequest {
    const KEY: i16 = Api::StreamsGroupDescribe.key();
    type Response = StreamsGroupDescribeResponse;
}

impl StreamsGroupHeartbeatResponse {
    pub fn refused(error_code: i16, error_message: Option<String>) -> Self {
        Self { error_code, error_message, recovery_lag: -1, statuses: Some(Vec::new()), ..Self::default() }
    }
}

impl DescribedGroup {
    pub fn refused(group_id: String, error_code: i16, error_message: Option<String>) -> Self {
        Self { group_id, error_code, error_message, authorized_operations: NO_OPERATIONS, ..Self::default() }
    }
}
