//! AlterReplicaLogDirs (34): there is one data directory, and every partition is in it (M-244).

use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};

use oncelog_engine::Refusal;

use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterReplicaLogDirsRequest = call.decode()?;
    let mut codes = Codes::new(ctx, call);
    let catalog = ctx.broker.catalog();
    let data_dir = ctx.config.data_dir.display().to_string();
    let mut results = Vec::new();
    for (dir, requested) in request.dirs.iter().flat_map(|dir| dir.topics.iter().map(move |topic| (dir, topic))) {
        let topic = catalog.topic(&requested.name);
        let partition = |index: &i32| {
            let exists = topic.is_some_and(|topic| topic.part(*index).is_some());
            let code = codes.of(check(dir.path.as_str() == data_dir, exists).err());
            AlterReplicaLogDirPartitionResult::default().with_partition_index(*index).with_error_code(code)
        };
        let partitions = requested.partitions.iter().map(partition).collect();
        results.push(
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(requested.name.clone())
                .with_partitions(partitions),
        );
    }
    call.encode(&AlterReplicaLogDirsResponse::default().with_results(results))
}

fn check(is_data_dir: bool, exists: bool) -> Result<(), Refusal> {
    match (is_data_dir, exists) {
        (false, _) => Err(Refusal::LogDirNotFound),
        (true, false) => Err(Refusal::UnknownTopicOrPartition),
        (true, true) => Ok(()),
    }
}
