//! The Kafka request handlers, with one file for each API. They hold no state.
//!
//! `net` passes each request to [`ApiHandlers`]. `handle` authorizes it with `rights`, and `dispatch` calls the API's
//! handler. The handler decodes the request, calls the `Broker` with the engine's types and encodes the result.
//! `wire::codes` maps each refusal to the error code for the request's version.

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod api_versions;
mod client_metrics;
mod client_quotas;
mod commit_entries;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod convert;
mod create_partitions;
mod create_topics;
pub mod ctx;
mod delegation_tokens;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod elect_leaders;
mod end_txn;
pub mod faults;
mod features;
mod fetch;
mod find_coordinator;
mod follower_fetch;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod large_responses;
mod late;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod nodes;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod offsets_readers;
pub mod presence;
mod produce;
mod refusal_log;
mod refused;
pub(crate) mod reservation;
mod rights;
pub(crate) mod routing;
mod sasl;
mod scram_credentials;
pub mod service;
mod share_fetch;
mod share_groups;
mod share_offsets;
mod streams_group_describe;
mod streams_group_heartbeat;
mod stuck_producer;
mod sync_group;
mod throttle;
mod topic_keys;
pub mod traces;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod waiting_member;
mod write_txn_markers;

use std::pin::{Pin, pin};
use std::sync::Arc;

pub use api_versions::offer;
pub use ctx::{Call, Ctx};
use ctx::{CloseConnection, HandlerResult};
pub use follower_fetch::FollowerFetch;
use service::{ClientPeer, HandledRequest, HandlerFuture, IncomingRequest, RequestService};
use traces::RequestTracer;

use oncelog_engine::txn::late::ArrivalOrder;
use oncelog_runtime::cluster::Leadership;
use oncelog_runtime::scheduler::rounds::RoundQueue;
use oncelog_wire::Api;

/// Serves every API that the version table lists.
pub struct ApiHandlers {
    ctx: Arc<Ctx>,
    traces: Option<Arc<dyn RequestTracer>>,
}

impl ApiHandlers {
    pub fn new(ctx: Arc<Ctx>) -> Self {
        Self { ctx, traces: None }
    }

    /// Reports requests to `traces`.
    pub fn traced(self, traces: Option<Arc<dyn RequestTracer>>) -> Self {
        Self { traces, ..self }
    }
}

impl RequestService for ApiHandlers {
    fn call(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        let trace = self.traces.as_ref().and_then(|traces| traces.request(peer, &request));
        let ctx = Arc::clone(&self.ctx);
        let call = Call::new(peer, request);
        let Some(trace) = trace else { return untraced(ctx, call) };
        let call = call.traced(Arc::clone(&trace));
        trace.follow(Box::pin(async move {
            let handled = handle(&ctx, &call, pin!(with_faults(&ctx, &call))).await;
            call.trace_end(&handled);
            handled
        }))
    }

    fn refuse_long(&self, peer: &Arc<ClientPeer>, request: IncomingRequest) -> HandlerFuture {
        let ctx = Arc::clone(&self.ctx);
        let call = Call::new(peer, request);
        Box::pin(async move { produce::refuse_long(&ctx, &call).unwrap_or_else(HandledRequest::from) })
    }

    fn rounds(&self) -> Option<&Arc<RoundQueue>> {
        Some(&self.ctx.broker.router().rounds)
    }

    fn cut_off<'a>(&'a self, peer: &'a ClientPeer) -> Option<Pin<Box<dyn Future<Output = String> + Send + 'a>>> {
        let broker = &self.ctx.broker;
        Some(Box::pin(async move {
            tokio::select! {
                biased;
                Some(why) = async { Some(broker.leadership()?.cut_off().await) } => why,
                why = stuck_producer::found(broker, &peer.state) => why,
            }
        }))
    }

    fn user_deleted<'a>(&'a self, user: &'a str) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(self.ctx.broker.router().user_deleted(user))
    }

    fn hold(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send + '_>>> {
        Some(Box::pin(self.ctx.broker.leadership().filter(|leadership| leadership.holds_requests())?.released()))
    }

    fn outage(&self) -> Option<String> {
        self.ctx.broker.leadership()?.outage()
    }

    fn has_memory_waiters(&self) -> bool {
        self.ctx.broker.reader().reads().waiting() > 0 || self.ctx.broker.responses().has_waiters()
    }

    fn catalog_entries(&self) -> usize {
        let catalog = self.ctx.broker.catalog();
        catalog.len().saturating_add(catalog.partition_count())
    }

    fn take_tick(&self) -> ArrivalOrder {
        self.ctx.broker.take_tick()
    }
}

/// The requests of every transaction get futures of their own size, because that of all APIs is slow to allocate and poll.
fn untraced(ctx: Arc<Ctx>, call: Call) -> HandlerFuture {
    macro_rules! boxed {
        ($handler:path) => {
            Box::pin(async move { handle(&ctx, &call, pin!($handler(&ctx, &call))).await })
        };
    }
    match Some(call.api).filter(|_| ctx.broker.faults().is_none()) {
        Some(Api::Produce) => boxed!(produce::handle),
        Some(Api::AddPartitionsToTxn) => boxed!(add_partitions_to_txn::handle),
        Some(Api::AddOffsetsToTxn) => boxed!(add_offsets_to_txn::handle),
        Some(Api::TxnOffsetCommit) => boxed!(txn_offset_commit::handle),
        Some(Api::EndTxn) => boxed!(end_txn::handle),
        Some(_) | None => boxed!(with_faults),
    }
}

/// A request's handler, which starts when it is first polled.
type Handler<'a> = Pin<&'a mut (dyn Future<Output = HandlerResult> + Send + 'a)>;

async fn with_faults(ctx: &Ctx, call: &Call) -> HandlerResult {
    match ctx.broker.faults() {
        None => dispatch(ctx, call).await,
        Some(faults) => faults::handle(ctx, call, faults).await,
    }
}

async fn handle(ctx: &Ctx, call: &Call, handler: Handler<'_>) -> HandledRequest {
    respond(ctx, call, handler).await.unwrap_or_else(HandledRequest::from)
}

async fn respond(ctx: &Ctx, call: &Call, handler: Handler<'_>) -> HandlerResult {
    if let Some(outage) = ctx.broker.leadership().and_then(Leadership::outage) {
        return Err(CloseConnection(outage));
    }
    if let Some(denied) = rights::denial(ctx, call)? {
        return large_responses::hold(ctx, call, denied, None).await;
    }
    let reserved = large_responses::reserve(ctx, call).await?;
    let handled = handler.await?;
    if matches!(handled, HandledRequest::Short(_)) {
        return Ok(handled);
    }
    large_responses::hold(ctx, call, handled, reserved).await
}

async fn dispatch(ctx: &Ctx, call: &Call) -> HandlerResult {
    match call.api {
        Api::Produce => produce::handle(ctx, call).await,
        Api::Fetch => fetch::handle(&ctx.for_fetch(), call).await,
        Api::ListOffsets => ctx.as_leader(list_offsets::handle(ctx, call).await?).await,
        Api::OffsetForLeaderEpoch => ctx.as_leader(offset_for_leader_epoch::handle(ctx, call).await?).await,
        Api::Metadata => metadata::handle(ctx, call).await,
        Api::ApiVersions => api_versions::handle(ctx, call).await,
        Api::CreateTopics => create_topics::handle(ctx, call).await,
        Api::DeleteTopics => delete_topics::handle(ctx, call).await,
        Api::DeleteRecords => delete_records::handle(ctx, call).await,
        Api::CreatePartitions => create_partitions::handle(ctx, call).await,
        Api::AlterConfigs => alter_configs::handle(ctx, call).await,
        Api::IncrementalAlterConfigs => incremental_alter_configs::handle(ctx, call).await,
        Api::DescribeConfigs => describe_configs::handle(ctx, call).await,
        Api::DescribeLogDirs => describe_log_dirs::handle(ctx, call).await,
        Api::DescribeCluster => describe_cluster::handle(ctx, call).await,
        Api::OffsetCommit => offset_commit::handle(ctx, call).await,
        Api::OffsetFetch => offset_fetch::handle(ctx, call).await,
        Api::FindCoordinator => find_coordinator::handle(ctx, call).await,
        Api::JoinGroup => join_group::handle(ctx, call).await,
        Api::Heartbeat => heartbeat::handle(ctx, call).await,
        Api::LeaveGroup => leave_group::handle(ctx, call).await,
        Api::SyncGroup => sync_group::handle(ctx, call).await,
        Api::DescribeGroups => describe_groups::handle(ctx, call).await,
        Api::ListGroups => list_groups::handle(ctx, call).await,
        Api::DeleteGroups => delete_groups::handle(ctx, call).await,
        Api::OffsetDelete => offset_delete::handle(ctx, call).await,
        Api::InitProducerId => init_producer_id::handle(ctx, call).await,
        Api::AddPartitionsToTxn => add_partitions_to_txn::handle(ctx, call).await,
        Api::AddOffsetsToTxn => add_offsets_to_txn::handle(ctx, call).await,
        Api::EndTxn => end_txn::handle(ctx, call).await,
        Api::TxnOffsetCommit => txn_offset_commit::handle(ctx, call).await,
        Api::WriteTxnMarkers => write_txn_markers::handle(ctx, call).await,
        Api::DescribeProducers => ctx.as_leader(describe_producers::handle(ctx, call).await?).await,
        Api::DescribeTransactions => describe_transactions::handle(ctx, call).await,
        Api::ListTransactions => list_transactions::handle(ctx, call).await,
        Api::SaslHandshake | Api::SaslAuthenticate => sasl::handle(ctx, call),
        Api::DescribeAcls => acls::describe(ctx, call),
        Api::CreateAcls => acls::create(ctx, call).await,
        Api::DeleteAcls => acls::delete(ctx, call).await,
        Api::CreateDelegationToken => delegation_tokens::create(ctx, call),
        Api::RenewDelegationToken => delegation_tokens::renew(ctx, call),
        Api::ExpireDelegationToken => delegation_tokens::expire(ctx, call),
        Api::DescribeDelegationToken => delegation_tokens::describe(ctx, call),
        Api::DescribeUserScramCredentials => scram_credentials::describe(ctx, call),
        Api::AlterUserScramCredentials => scram_credentials::alter(ctx, call).await,
        Api::DescribeClientQuotas => client_quotas::describe(ctx, call),
        Api::AlterClientQuotas => client_quotas::alter(ctx, call).await,
        Api::ConsumerGroupHeartbeat => consumer_group_heartbeat::handle(ctx, call).await,
        Api::ConsumerGroupDescribe => consumer_group_describe::handle(ctx, call).await,
        Api::GetTelemetrySubscriptions => client_metrics::subscriptions(ctx, call),
        Api::PushTelemetry => client_metrics::push(ctx, call).await,
        Api::ElectLeaders => elect_leaders::handle(ctx, call),
        Api::AlterPartitionReassignments => alter_partition_reassignments::handle(ctx, call).await,
        Api::ListPartitionReassignments => list_partition_reassignments::handle(ctx, call),
        Api::AlterReplicaLogDirs => alter_replica_log_dirs::handle(ctx, call),
        Api::DescribeQuorum => describe_quorum::handle(ctx, call),
        Api::UpdateFeatures => update_features::handle(ctx, call),
        Api::UnregisterBroker => unregister_broker::handle(ctx, call).await,
        Api::ListConfigResources => list_config_resources::handle(ctx, call).await,
        Api::DescribeTopicPartitions => describe_topic_partitions::handle(ctx, call),
        Api::StreamsGroupHeartbeat => Box::pin(streams_group_heartbeat::handle(ctx, call)).await,
        Api::StreamsGroupDescribe => Box::pin(streams_group_describe::handle(ctx, call)).await,
        Api::ShareGroupHeartbeat => share_groups::heartbeat(ctx, call).await,
        Api::ShareGroupDescribe => share_groups::describe(ctx, call).await,
        Api::ShareFetch | Api::ShareAcknowledge => Box::pin(share_fetch::handle(ctx, call)).await,
        Api::DescribeShareGroupOffsets => share_offsets::describe(ctx, call).await,
        Api::AlterShareGroupOffsets => share_offsets::alter(ctx, call).await,
        Api::DeleteShareGroupOffsets => share_offsets::delete(ctx, call).await,
    }
}

#[cfg(test)]
mod data_tests;
#[cfg(test)]
mod tools_tests;
