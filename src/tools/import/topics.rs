//! The source's topics, and the configs that make them behave the same here.

use oncelog_client::{ClusterClient, Isolation, OffsetSpec, PartitionName, SettingOrigin, TopicSetting};
use oncelog_engine::catalog::{BrokerConfigLevels, TopicSettings};
use oncelog_engine::fetch;

use super::failure::Failure;
use super::listing::Selected;
use super::selection::{ImportSelection, matches};

/// Fails if a pattern matches nothing or a right on a topic is missing.
pub(super) async fn preflight(
    source: &mut ClusterClient,
    topics: &Selected,
    selection: &ImportSelection,
    levels: &BrokerConfigLevels,
) -> Result<(), Failure> {
    let unmatched = selection.topics.iter().find(|pattern| !topics.keys().any(|name| matches(pattern, name)));
    if unmatched.is_some() || topics.is_empty() {
        let matching = unmatched.map(|pattern| format!(" that matches {pattern:?}")).unwrap_or_default();
        return Err(Failure::Final(format!("the source has no topic{matching}, or the user lacks Describe on it")));
    }
    for name in topics.keys() {
        settings(source, name, levels).await?;
        let first = PartitionName::new(name, 0);
        // With a record to return, the source does not wait for one.
        let start = source.offset(&first, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        if source.offset(&first, Isolation::ReadUncommitted, OffsetSpec::End).await? > start {
            source.stored_batches(&first, start).await.map_err(may_not_read(name))?;
        }
    }
    Ok(())
}

pub(super) fn may_not_read(topic: &str) -> impl FnOnce(oncelog_client::ClientError) -> Failure {
    Failure::needing(format!("Read on the topic {topic}"))
}

/// Returns the topic's configs, and those of its own that cannot be set here.
pub(super) async fn settings(
    source: &mut ClusterClient,
    topic: &str,
    levels: &BrokerConfigLevels,
) -> Result<(TopicSettings, Vec<String>), Failure> {
    let described =
        source.settings(topic).await.map_err(Failure::needing(format!("DescribeConfigs on the topic {topic}")))?;
    // Our defaults would take their place, and retention could then delete what the source keeps.
    if described.is_empty() {
        return Err(Failure::Unsure(format!("it describes no config of the topic {topic}")));
    }
    Ok(translate(&described, levels))
}

/// Whether the copy of a topic has `isolation.level=read_committed` as its own config.
pub(super) fn hides_aborted(settings: &TopicSettings) -> bool {
    settings.isolation(fetch::Isolation::ReadUncommitted) == fetch::Isolation::ReadCommitted
}

/// A default of the source becomes the topic's own config if ours differs. Otherwise the first check of retention could
/// delete what the source keeps for ever.
pub(super) fn translate(described: &[TopicSetting], levels: &BrokerConfigLevels) -> (TopicSettings, Vec<String>) {
    let mut given = Vec::new();
    let mut settings = TopicSettings::default();
    let mut refused = Vec::new();
    let effect = |settings: &TopicSettings| (settings.in_effect(levels), hides_aborted(settings));
    for TopicSetting { name, value, source } in described {
        let is_own = *source == SettingOrigin::Topic;
        given.push((name.clone(), value.clone()));
        match TopicSettings::of(&given, levels) {
            Ok(next) if is_own || effect(&next) != effect(&settings) => settings = next,
            Ok(_) => drop(given.pop()),
            Err(_) => {
                given.pop();
                if is_own {
                    refused.push(format!("{name}={}", value.as_deref().unwrap_or("[hidden]")));
                }
            }
        }
    }
    (settings, refused)
}
