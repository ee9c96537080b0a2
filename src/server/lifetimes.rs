//! Stops a startup whose defaults would delete what earlier settings have kept. It runs before any thread can delete.

use std::path::PathBuf;

use oncelog_config::{Config, RetentionSettings};
use oncelog_engine::catalog::Topic;
use oncelog_engine::log::segments::partition_dir;
use oncelog_store::log::{PROGRESS_FILE, begins_before};

use super::StartError;
use super::recovery::Recovered;
use super::settings::PartitionSources;

/// A running broker removes a segment well within this time after it has expired.
const OVERDUE_MS: i64 = 86_400_000;

/// `of_last_leader` stands in for the stored values in a cluster whose format has none.
pub(super) fn check(
    config: &Config,
    recovered: &Recovered,
    of_last_leader: Option<&RetentionSettings>,
    now_ms: i64,
) -> Result<(), StartError> {
    match recovered.owners.state.access().lifetimes().or(of_last_leader) {
        Some(in_force) => config.check_lifetimes(in_force).map_err(StartError),
        None => {
            let mut topics = recovered.owners.state.stored_catalog().iter();
            topics.try_for_each(|topic| refuse_overdue(config, topic, &recovered.sources, now_ms))
        }
    }
}

/// Without stored values, only the records can show that another retention or another policy was in force.
fn refuse_overdue(config: &Config, topic: &Topic, sources: &PartitionSources, now_ms: i64) -> Result<(), StartError> {
    let settings = topic.settings.in_effect(&sources.defaults.levels);
    let Some(retention_ms) = settings.retention_ms.filter(|_| settings.cleanup.deletes()) else { return Ok(()) };
    let overdue_ms = now_ms.saturating_sub(retention_ms).saturating_sub(OVERDUE_MS);
    let has_retention = config.given.contains("topics.retention_ms");
    let lacks_retention = !has_retention && topic.settings.get("retention.ms").is_none();
    let lacks_policy =
        !config.given.contains("topics.cleanup_policy") && topic.settings.get("cleanup.policy").is_none();
    for index in 0..topic.partition_count() {
        let dir = PathBuf::from(partition_dir(topic.name.as_str(), index));
        let unreadable = |error| StartError(format!("{} cannot be read: {error}", dir.display()));
        // An explicit retention says that old records are to be deleted, unless compaction has been at work.
        let is_doubted = lacks_retention
            || lacks_policy && (!has_retention || sources.disk.exists(&dir.join(PROGRESS_FILE)).map_err(unreadable)?);
        if is_doubted && begins_before(&*sources.disk, &dir, overdue_ms)? {
            return Err(StartError(format!(
                "{} has records that the defaults would have deleted more than a day ago, so other settings may have kept \
                 them: set topics.retention_ms and topics.cleanup_policy as they were, or set topics.retention_ms = {} \
                 and topics.cleanup_policy = delete to let the records be deleted",
                dir.display(),
                config.topics.retention_ms,
            )));
        }
    }
    Ok(())
}
