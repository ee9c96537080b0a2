//! The topics that the configuration declares, which startup creates and a reset creates again.

use oncelog_config::DeclaredTopic;
use oncelog_engine::catalog::{Catalog, CatalogError, CreateTopic, TopicPlan};

use crate::broker::Broker;

pub fn topic_spec(topic: &DeclaredTopic) -> CreateTopic {
    let configs = topic.configs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    CreateTopic { partitions: topic.partitions, configs, ..CreateTopic::by_defaults(&topic.name) }
}

pub fn invalid_topic(name: &str, why: &str) -> String {
    format!("create_topics declares {name:?}, which is invalid: {why}")
}

/// Plans the declared topics for an empty catalog. This can fail although startup succeeded, because some declarations,
/// such as that of an internal topic, are valid only if the topic exists.
pub fn planned(broker: &Broker, topics: &[DeclaredTopic]) -> Result<Vec<(String, TopicPlan)>, String> {
    let specs: Vec<CreateTopic> = topics.iter().map(topic_spec).collect();
    let planned = Catalog::default().plan_create(&specs, |_| Ok(()), broker.defaults());
    let validated = planned.into_iter().map(|(name, planned)| match planned {
        Ok(planned) => Ok((name, planned)),
        Err(CatalogError { message, .. }) => Err(invalid_topic(&name, &message)),
    });
    validated.collect()
}
