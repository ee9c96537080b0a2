//! Warns of the settings under which a share group loses the records that it gives up.

use oncelog_client::codes::{INVALID_TOPIC, UNKNOWN_TOPIC_OR_PARTITION};
use oncelog_client::{ClusterClient, TopicSetting};
use oncelog_engine::group::share::letters::{COPY_CONFIG, ENABLE_CONFIG, NoDeadLetterTopic, TOPIC_CONFIG};

use super::table::warn;

const PREFIX_CONFIG: &str = "errors.deadletterqueue.topic.name.prefix";
const AUTO_CREATE_CONFIG: &str = "errors.deadletterqueue.auto.create.topics.enable";
const DEFAULT_PREFIX: &str = "dlq.";

fn value<'a>(all: &'a [TopicSetting], name: &str) -> &'a str {
    all.iter().find(|setting| setting.name == name).and_then(|setting| setting.value.as_deref()).unwrap_or_default()
}

fn is_on(all: &[TopicSetting], name: &str) -> bool {
    value(all, name).trim().eq_ignore_ascii_case("true")
}

/// The user may lack the rights to find this out, which is no reason to fail the command.
pub(super) async fn warn_of_losses(cluster: &mut ClusterClient, group: &str, has_changed_topic: bool) {
    let Ok(configs) = cluster.group_settings(group).await else { return };
    let topic = value(&configs, TOPIC_CONFIG);
    let copies = is_on(&configs, COPY_CONFIG);
    let why = if topic.is_empty() {
        (copies || has_changed_topic).then(|| NoDeadLetterTopic::NotNamed.to_string())
    } else {
        obstacle(cluster, topic, copies).await
    };
    if let Some(why) = why {
        warn(&format!("records that the group gives up are dropped, because {why}"));
    }
}

/// Returns why no dead letter would reach the topic, with the cure.
async fn obstacle(cluster: &mut ClusterClient, topic: &str, copies: bool) -> Option<String> {
    let broker = cluster.broker_settings().await.ok().filter(|all| all.iter().any(|it| it.name == PREFIX_CONFIG));
    let prefix = broker.as_deref().map_or(DEFAULT_PREFIX, |all| value(all, PREFIX_CONFIG));
    if !topic.starts_with(prefix) {
        let doubt = if broker.is_none() { ", unless the broker has another prefix" } else { "" };
        return Some(format!("{}{doubt}", NoDeadLetterTopic::WrongPrefix(topic.to_owned(), prefix.to_owned())));
    }
    match cluster.settings(topic).await {
        Ok(all) if !is_on(&all, ENABLE_CONFIG) => Some(format!(
            "{}: `oncelog topic set {topic} {ENABLE_CONFIG}=true` fixes this",
            NoDeadLetterTopic::NotEnabled(topic.to_owned())
        )),
        Ok(all) => {
            if copies && value(&all, "cleanup.policy").contains("compact") {
                warn(&format!(
                    "the topic {topic:?} is compacted, so it keeps only the last dead-letter record of each key"
                ));
            }
            None
        }
        Err(failure) if failure.code() == Some(INVALID_TOPIC) => Some(format!("no topic can have the name {topic:?}")),
        Err(failure) if failure.code() == Some(UNKNOWN_TOPIC_OR_PARTITION) => {
            let doubt = match broker {
                Some(all) if is_on(&all, AUTO_CREATE_CONFIG) => return None,
                Some(_) => "",
                None => ", unless the broker creates it (groups.dead_letter_auto_create)",
            };
            let cure = format!("`oncelog topic create {topic} --config {ENABLE_CONFIG}=true` creates it");
            Some(format!("{}{doubt}: {cure}", NoDeadLetterTopic::Missing(topic.to_owned())))
        }
        Err(_) => None,
    }
}
