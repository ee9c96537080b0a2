//! Finds the settings under which a share group loses the records that it gives up.

use std::fmt::Display;

use oncelog_engine::group::share::letters::{COPY_CONFIG, ENABLE_CONFIG, NoDeadLetterTopic, TOPIC_CONFIG};

use super::codes::{INVALID_TOPIC, UNKNOWN_TOPIC_OR_PARTITION};
use super::{ClusterClient, TopicSetting};

const PREFIX_CONFIG: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE_CONFIG: &str = "errors.deadletterqueue.auto.create.topics.enable";
const DEFAULT_PREFIX: &str = "dlq.";

fn value<'a>(all: &'a [TopicSetting], name: &str) -> &'a str {
    all.iter().find(|setting| setting.name == name).and_then(|setting| setting.value.as_deref()).unwrap_or_default()
}

fn is_on(all: &[TopicSetting], name: &str) -> bool {
    value(all, name).trim().eq_ignore_ascii_case("true")
}

/// Returns a warning if there is cause for one. The user may lack the rights to find this out, which is no failure.
pub async fn loss_warning(cluster: &mut ClusterClient, group: &str, has_changed_topic: bool) -> Option<String> {
    let configs = cluster.group_settings(group).await.ok()?;
    let topic = value(&configs, TOPIC_CONFIG);
    let copies = is_on(&configs, COPY_CONFIG);
    if topic.is_empty() {
        return (copies || has_changed_topic).then(|| dropped(NoDeadLetterTopic::NotNamed));
    }
    topic_warning(cluster, topic, copies).await
}

fn dropped(why: impl Display) -> String {
    format!("records that the group gives up are dropped, because {why}")
}

/// Returns why dead letters would not reach the topic or stay in it, with the cure.
async fn topic_warning(cluster: &mut ClusterClient, topic: &str, copies: bool) -> Option<String> {
    let broker = cluster.broker_settings().await.ok().filter(|all| all.iter().any(|it| it.name == PREFIX_CONFIG));
    let prefix = broker.as_deref().map_or(DEFAULT_PREFIX, |all| value(all, PREFIX_CONFIG));
    if !topic.starts_with(prefix) {
        let doubt = if broker.is_none() { ", unless the broker has another prefix" } else { "" };
        return Some(dropped(NoDeadLetterTopic::WrongPrefix(topic.to_owned(), prefix.to_owned())) + doubt);
    }
    match cluster.settings(topic).await {
        Ok(all) if !is_on(&all, ENABLE_CONFIG) => Some(format!(
            "{}: `oncelog topic set {topic} {ENABLE_CONFIG}=true` fixes this",
            dropped(NoDeadLetterTopic::NotEnabled(topic.to_owned()))
        )),
        Ok(all) => (copies && value(&all, "cleanup.policy").contains("compact")).then(|| {
            format!("the topic {topic:?} is compacted, so it keeps only the last dead-letter record of each key")
        }),
        Err(failure) if failure.code() == Some(INVALID_TOPIC) => {
            Some(dropped(format!("no topic can have the name {topic:?}")))
        }
        Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => {
            let doubt = match broker {
                Some(all) if is_on(&all, AUTO_CREATE_CONFIG) => return None,
                Some(_) => "",
                None => ", unless the broker creates it (groups.dead_letter_auto_create)",
            };
            let cure = format!("`oncelog topic create {topic} --config {ENABLE_CONFIG}=true` creates it");
            Some(format!("{}{doubt}: {cure}", dropped(NoDeadLetterTopic::Missing(topic.to_owned()))))
        }
        Err(_) => None,
    }
}
