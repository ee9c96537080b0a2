//! Tells whether a change of a topic's configs deletes records that the topic has now. It needs only Kafka's requests.

use oncelog_client::codes::TOPIC_AUTHORIZATION_FAILED;
use oncelog_client::{ClientError, ClusterClient, Isolation, OffsetSpec, SettingOrigin, TopicSetting};
use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::catalog::{StricterCleanup, TopicSettings};

use super::configure::Changes;

/// The configs by which a topic removes records.
const KEYS: [&str; 4] = ["cleanup.policy", "min.compaction.lag.ms", "retention.bytes", "retention.ms"];

/// Returns why the changes delete records, or may do so, as the end of a sentence.
pub(super) async fn deletion(
    cluster: &mut ClusterClient,
    topic: &str,
    changes: &Changes,
) -> Result<Option<String>, ClientError> {
    if !KEYS.iter().any(|key| changes.touch(key)) {
        return Ok(None);
    }
    let parts: Vec<_> = match cluster.topic(topic).await {
        Err(failure) if failure.code() == Some(TOPIC_AUTHORIZATION_FAILED) => {
            return Ok(Some("may delete records, which a user without Describe on the topic cannot tell".to_owned()));
        }
        found => found?.parts().collect(),
    };
    let starts = cluster.readable_offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
    let ends = cluster.readable_offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::End).await?;
    // A partition that cannot be read may have records.
    let filled: Vec<_> =
        parts.into_iter().filter(|part| starts.get(part).is_none_or(|it| ends.get(part) != Some(it))).collect();
    if filled.is_empty() {
        return Ok(None);
    }
    let present = cluster.settings(topic).await?;
    let is_own = |key: &&String| present.iter().any(|it| it.name == **key && it.source == SettingOrigin::Topic);
    if let Some(key) = changes.remove.iter().filter(is_own).find(|key| KEYS.contains(&key.as_str())) {
        return Ok(Some(format!("may delete records, because the broker's default then replaces {key}")));
    }
    let stricter = stricter(&present, changes);
    if stricter.compacts {
        return Ok(Some("lets compaction remove the older records of each key".to_owned()));
    }
    if let Some(age_ms) = stricter.older_than_ms {
        let since = OffsetSpec::Since(Clock::system().now().wall_ms.saturating_sub(age_ms).max(0));
        let kept = cluster.readable_offsets(&filled, Isolation::ReadUncommitted, since).await?;
        if filled.iter().any(|part| kept.get(part).is_none_or(|first| Some(first) > starts.get(part))) {
            return Ok(Some(format!("deletes the records that are older than {age_ms} ms")));
        }
    }
    let Some(bytes) = stricter.beyond_bytes else { return Ok(None) };
    // Without Describe on the cluster, the size is unknown.
    let fits = cluster.sizes().await?.get(topic).is_some_and(|size| *size <= bytes);
    Ok((!fits).then(|| format!("deletes the oldest records of each partition that has more than {bytes} bytes")))
}

/// An invalid value counts as no change, because the broker refuses it.
fn stricter(present: &[TopicSetting], changes: &Changes) -> StricterCleanup {
    let levels = Config::builtin().broker_levels();
    let before = present.iter().map(|setting| (setting.name.clone(), setting.value.clone()));
    let after = before.clone().chain(changes.settings.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
    let [before, after] = [before.collect::<Vec<_>>(), after.collect()].map(|mut configs| {
        configs.retain(|(key, _)| KEYS.contains(&key.as_str()));
        TopicSettings::of(&configs, &levels).map(|settings| settings.in_effect(&levels))
    });
    after.ok().zip(before.ok()).map(|(after, before)| after.stricter_than(&before)).unwrap_or_default()
}
