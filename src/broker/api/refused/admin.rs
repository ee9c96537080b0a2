//! Error responses for the admin APIs.

use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as Incremental;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeLogDirsResponse, DescribeTransactionsRequest, DescribeTransactionsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

use super::{ErrorResponse, unless_empty};
use crate::api::{Call, Ctx, HandlerResult, convert};

pub(super) fn create_topics(call: &Call, code: i16) -> ErrorResponse {
    let request: CreateTopicsRequest = call.decode()?;
    let topic = |name| CreatableTopicResult::default().with_name(name).with_error_code(code).with_error_message(None);
    let topics = request.topics.into_iter().map(|requested| topic(requested.name)).collect();
    unless_empty(topics, |topics| call.encode(&CreateTopicsResponse::default().with_topics(topics)))
}

/// Topics are identified by name, or from version 6 on by name or id.
pub(super) fn delete_topics(call: &Call, code: i16) -> ErrorResponse {
    let request: DeleteTopicsRequest = call.decode()?;
    let result = || DeletableTopicResult::default().with_error_code(code).with_error_message(None);
    let named = request.topic_names.into_iter().map(|name| result().with_name(Some(name)));
    let topics = request.topics.into_iter();
    let either = topics.map(|requested| result().with_name(requested.name).with_topic_id(requested.topic_id));
    let topics = named.chain(either).collect();
    unless_empty(topics, |topics| call.encode(&DeleteTopicsResponse::default().with_responses(topics)))
}

pub(super) fn create_partitions(call: &Call, code: i16) -> ErrorResponse {
    let request: CreatePartitionsRequest = call.decode()?;
    let topic = |name| CreatePartitionsTopicResult::default().with_name(name).with_error_code(code);
    let topics = request.topics.into_iter().map(|requested| topic(requested.name)).collect();
    unless_empty(topics, |topics| call.encode(&CreatePartitionsResponse::default().with_results(topics)))
}

pub(super) fn alter_configs(call: &Call, code: i16) -> ErrorResponse {
    let request: AlterConfigsRequest = call.decode()?;
    let resources = request.resources.into_iter().map(|requested| {
        AlterConfigsResourceResponse::default()
            .with_resource_type(requested.resource_type)
            .with_resource_name(requested.resource_name)
            .with_error_code(code)
    });
    unless_empty(resources.collect(), |all| call.encode(&AlterConfigsResponse::default().with_responses(all)))
}

pub(super) fn incremental_alter_configs(call: &Call, code: i16) -> ErrorResponse {
    let request: IncrementalAlterConfigsRequest = call.decode()?;
    let resources = request.resources.into_iter().map(|requested| {
        Incremental::default()
            .with_resource_type(requested.resource_type)
            .with_resource_name(requested.resource_name)
            .with_error_code(code)
    });
    let response = |all| call.encode(&IncrementalAlterConfigsResponse::default().with_responses(all));
    unless_empty(resources.collect(), response)
}

pub(super) fn describe_configs(call: &Call, code: i16) -> ErrorResponse {
    let request: DescribeConfigsRequest = call.decode()?;
    let resources = request.resources.into_iter().map(|requested| {
        DescribeConfigsResult::default()
            .with_resource_type(requested.resource_type)
            .with_resource_name(requested.resource_name)
            .with_error_code(code)
    });
    unless_empty(resources.collect(), |all| call.encode(&DescribeConfigsResponse::default().with_results(all)))
}

pub(super) fn describe_log_dirs(ctx: &Ctx, call: &Call, code: i16) -> HandlerResult {
    let dir = DescribeLogDirsResult::default()
        .with_log_dir(convert::text(&ctx.config.data_dir.display().to_string()))
        .with_error_code(code);
    call.encode(&DescribeLogDirsResponse::default().with_results(vec![dir]))
}

pub(super) fn describe_transactions(call: &Call, code: i16) -> ErrorResponse {
    let request: DescribeTransactionsRequest = call.decode()?;
    let one = |id| TransactionState::default().with_transactional_id(id).with_error_code(code);
    let all = request.transactional_ids.into_iter().map(one).collect();
    let response = |all| call.encode(&DescribeTransactionsResponse::default().with_transaction_states(all));
    unless_empty(all, response)
}
