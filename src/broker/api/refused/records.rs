//! Error responses for the APIs that address partitions.

use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use kafka_protocol::messages::describe_producers_response::{PartitionResponse, TopicResponse};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, DeleteRecordsRequest, DeleteRecordsResponse,
    DescribeProducersRequest, DescribeProducersResponse, FetchRequest, ListOffsetsRequest, ListOffsetsResponse,
    MetadataRequest, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, ProduceRequest, ProduceResponse,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use oncelog_wire::fetch_response::{FetchResponseWriter, FetchedPartition};

use super::{ErrorResponse, unless_empty};
use crate::api::service::HandledRequest;
use crate::api::topic_keys::Named;
use crate::api::{Call, CloseConnection, Ctx, add_partitions_to_txn, convert, metadata};

/// The first version of Fetch with a top-level error code.
const TOP_LEVEL_CODE_SINCE: i16 = 7;

/// With acks=0 there is no response, so the error closes the connection (T-312).
pub(super) fn produce(call: &Call, code: i16) -> ErrorResponse {
    let request: ProduceRequest = call.decode()?;
    if request.acks == 0 {
        return Err(CloseConnection(format!("a Produce with acks=0 was refused with error code {code}")));
    }
    let topics = request.topic_data.into_iter().map(|topic| {
        let partition = |index| {
            PartitionProduceResponse::default()
                .with_index(index)
                .with_error_code(code)
                .with_base_offset(-1)
                .with_log_append_time_ms(-1)
                .with_log_start_offset(-1)
        };
        let partitions = topic.partition_data.iter().map(|data| partition(data.index)).collect();
        let response = TopicProduceResponse::default().with_name(topic.name).with_topic_id(topic.topic_id);
        response.with_partition_responses(partitions)
    });
    unless_empty(topics.collect(), |topics| call.encode(&ProduceResponse::default().with_responses(topics)))
}

/// Each listed partition carries the code, because consumers look there. An incremental request that lists no partition
/// gets a top-level code.
pub(super) fn fetch(call: &Call, code: i16) -> ErrorResponse {
    let request: FetchRequest = call.decode()?;
    if request.topics.is_empty() {
        let whole = call.version >= TOP_LEVEL_CODE_SINCE;
        return Ok(whole.then(|| HandledRequest::Response(FetchResponseWriter::refusal(call.version, code))));
    }
    let mut writer = FetchResponseWriter::begin(call.version, 0, 0, request.topics.len());
    for topic in &request.topics {
        let partitions = topic.partitions.iter();
        let key = Named::of(call, &topic.topic, topic.topic_id).to_key();
        writer.topic(&key, partitions.map(|partition| FetchedPartition::refused(partition.partition, code, None)));
    }
    Ok(Some(HandledRequest::Response(writer.end())))
}

pub(super) fn list_offsets(call: &Call, code: i16) -> ErrorResponse {
    let request: ListOffsetsRequest = call.decode()?;
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |index| {
            ListOffsetsPartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_offset(-1)
                .with_timestamp(-1)
        };
        let partitions = topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect();
        ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    unless_empty(topics.collect(), |topics| call.encode(&ListOffsetsResponse::default().with_topics(topics)))
}

pub(super) fn offset_for_leader_epoch(call: &Call, code: i16) -> ErrorResponse {
    let request: OffsetForLeaderEpochRequest = call.decode()?;
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |index| EpochEndOffset::default().with_partition(index).with_error_code(code);
        let partitions = topic.partitions.iter().map(|requested| partition(requested.partition)).collect();
        OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(partitions)
    });
    let response = |topics| call.encode(&OffsetForLeaderEpochResponse::default().with_topics(topics));
    unless_empty(topics.collect(), response)
}

/// The broker is described as usual, and each topic carries the code. "All topics" means those visible to the client.
pub(super) fn metadata(ctx: &Ctx, call: &Call, code: i16) -> ErrorResponse {
    let request: MetadataRequest = call.decode()?;
    let named = request.topics.filter(|topics| !topics.is_empty() || call.version > 0);
    let topics: Vec<MetadataResponseTopic> = match named {
        Some(topics) => {
            let topic = |topic: kafka_protocol::messages::metadata_request::MetadataRequestTopic| {
                MetadataResponseTopic::default().with_name(topic.name).with_topic_id(topic.topic_id)
            };
            topics.into_iter().map(topic).collect()
        }
        None => {
            let all = ctx.broker.catalog();
            let rights = call.rights(ctx);
            let topic = |name| MetadataResponseTopic::default().with_name(Some(convert::topic(name)));
            metadata::visible(rights, all.iter()).map(|known| topic(&known.name)).collect()
        }
    };
    let topics: Vec<_> = topics.into_iter().map(|topic| topic.with_error_code(code)).collect();
    unless_empty(topics, |topics| call.encode(&metadata::cluster(ctx, call).0.with_topics(topics)))
}

pub(super) fn delete_records(call: &Call, code: i16) -> ErrorResponse {
    let request: DeleteRecordsRequest = call.decode()?;
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |index| {
            DeleteRecordsPartitionResult::default()
                .with_partition_index(index)
                .with_low_watermark(-1)
                .with_error_code(code)
        };
        let partitions = topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect();
        DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    unless_empty(topics.collect(), |topics| call.encode(&DeleteRecordsResponse::default().with_topics(topics)))
}

pub(super) fn add_partitions_to_txn(call: &Call, code: i16) -> ErrorResponse {
    let request: AddPartitionsToTxnRequest = call.decode()?;
    if call.version >= add_partitions_to_txn::BATCHED {
        return call.encode(&AddPartitionsToTxnResponse::default().with_error_code(code)).map(Some);
    }
    let topics = request.v3_and_below_topics.into_iter().map(|topic| {
        let partition = |index| {
            AddPartitionsToTxnPartitionResult::default().with_partition_index(index).with_partition_error_code(code)
        };
        let partitions = topic.partitions.into_iter().map(partition).collect();
        AddPartitionsToTxnTopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
    });
    let response =
        |topics| call.encode(&AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics));
    unless_empty(topics.collect(), response)
}

pub(super) fn write_txn_markers(call: &Call, code: i16) -> ErrorResponse {
    let request: WriteTxnMarkersRequest = call.decode()?;
    let markers = request.markers.into_iter().map(|marker| {
        let topics = marker.topics.into_iter().map(|topic| {
            let partition =
                |index| WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code);
            let partitions = topic.partition_indexes.into_iter().map(partition).collect();
            WritableTxnMarkerTopicResult::default().with_name(topic.name).with_partitions(partitions)
        });
        WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics.collect())
    });
    unless_empty(markers.collect(), |markers| call.encode(&WriteTxnMarkersResponse::default().with_markers(markers)))
}

pub(super) fn describe_producers(call: &Call, code: i16) -> ErrorResponse {
    let request: DescribeProducersRequest = call.decode()?;
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |index| PartitionResponse::default().with_partition_index(index).with_error_code(code);
        let partitions = topic.partition_indexes.into_iter().map(partition).collect();
        TopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    unless_empty(topics.collect(), |topics| call.encode(&DescribeProducersResponse::default().with_topics(topics)))
}
