//! DescribeLogDirs (35) reports the data directory and the size of each partition (M-243).

use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::catalog::Catalog;
use oncelog_engine::{PartitionId, SortedMap, SortedSet};
use oncelog_runtime::broker::disk_use::DiskUse;

use super::convert::{by_topic, topic};
use super::ctx::{Call, Codes, Ctx, HandlerResult};

#[cfg(test)]
mod tests;

/// The single directory is always reported, whichever partitions are requested (M-243).
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeLogDirsRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let measured = ctx.broker.disk_use(requested(&catalog, request.topics.as_deref())).await;
    let mut codes = Codes::new(ctx, call);
    let code = codes.of(measured.as_ref().err().copied());
    let usage = measured.unwrap_or(DiskUse { disk: None, parts: Vec::new() });
    let (total, usable) = usage.disk.map_or((-1, -1), |(total, usable)| (signed(total), signed(usable)));
    let dir = DescribeLogDirsResult::default()
        .with_error_code(code)
        .with_log_dir(StrBytes::from_string(ctx.config.data_dir.display().to_string()))
        .with_topics(topics(&catalog, usage.parts))
        .with_total_bytes(total)
        .with_usable_bytes(usable);
    call.encode(&DescribeLogDirsResponse::default().with_results(vec![dir]))
}

/// Returns the requested partitions that exist, without duplicates. A null list means all partitions.
fn requested(catalog: &Catalog, topics: Option<&[DescribableLogDirTopic]>) -> Vec<PartitionId> {
    let Some(topics) = topics else {
        return catalog.iter().flat_map(|topic| topic.parts.iter().copied()).collect();
    };
    let parts = topics.iter().flat_map(|topic| {
        let known = catalog.topic(&topic.topic);
        topic.partitions.iter().filter_map(move |index| known?.part(*index))
    });
    parts.collect::<SortedSet<_>>().into_iter().collect()
}

fn topics(catalog: &Catalog, sizes: Vec<(PartitionId, u64)>) -> Vec<DescribeLogDirsTopic> {
    let topic_result = |(name, partitions): (_, SortedMap<i32, u64>)| {
        let partition = |(index, bytes): (i32, u64)| {
            DescribeLogDirsPartition::default().with_partition_index(index).with_partition_size(signed(bytes))
        };
        let partitions = partitions.into_iter().map(partition).collect();
        DescribeLogDirsTopic::default().with_name(topic(&name)).with_partitions(partitions)
    };
    by_topic(catalog, sizes).into_iter().map(topic_result).collect()
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
