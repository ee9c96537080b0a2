//! Stops a startup whose defaults would delete what earlier settings have kept. It runs before any thread can delete.

use oncelog_config::{Config, Lifetimes};
use oncelog_engine::catalog::Topic;
use oncelog_engine::log::segments::partition_dir;
use oncelog_store::log::begins_before;

use super::StartError;
use super::recovery::Recovered;

/// A running broker removes a segment well within this time after it has expired.
const OVERDUE_MS: i64 = 86_400_000;

/// `of_last_leader` stands in for the stored values in a cluster whose format has none.
pub(super) fn check(
    config: &Config,
    recovered: &Recovered,
    of_last_leader: Option<&Lifetimes>,
    now_ms: i64,
) -> Result<(), StartError> {
    match recovered.owners.state.access().lifetimes().or(of_last_leader) {
        Some(in_force) => config.check_lifetimes(in_force).map_err(StartError),
        None if config.given.contains("topics.retention_ms") => Ok(()),
        None => {
            let mut topics = recovered.owners.state.stored_catalog().iter();
            topics.try_for_each(|topic| refuse_overdue(topic, recovered, now_ms))
        }
    }
}

/// Without stored values, only the records can show that another retention was in force.
fn refuse_overdue(topic: &Topic, Recovered { sources, .. }: &Recovered, now_ms: i64) -> Result<(), StartError> {
    let settings = topic.settings.in_effect(&sources.defaults.levels);
    let is_by_default = settings.cleanup.deletes() && topic.settings.get("retention.ms").is_none();
    let Some(retention_ms) = settings.retention_ms.filter(|_| is_by_default) else { return Ok(()) };
    let overdue_ms = now_ms.saturating_sub(retention_ms).saturating_sub(OVERDUE_MS);
    for index in 0..topic.partition_count() {
        let dir = partition_dir(topic.name.as_str(), index);
        if begins_before(&*sources.disk, dir.as_ref(), overdue_ms)? {
            return Err(StartError(format!(
                "{dir} has records that the default retention would have deleted more than a day ago, so other settings \
                 may have kept them: set topics.retention_ms and topics.cleanup_policy as they were, or set \
                 topics.retention_ms = {retention_ms} to let the records be deleted"
            )));
        }
    }
    Ok(())
}
