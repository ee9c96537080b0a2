//! The topics that the configuration declares, which startup creates and a reset creates again.

use oncelog_config::DeclaredTopic;
use oncelog_engine::catalog::{Catalog, CatalogError, CreateTopic, Declarations, TopicPlan};

use crate::broker::Broker;
use crate::cluster::Leadership;
use crate::messages::Command;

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

impl Broker {
    pub fn declarations(&self) -> Declarations {
        match self.leadership().and_then(Leadership::outdated_format) {
            Some(_) => Declarations::NotStored,
            None => Declarations::Stored,
        }
    }

    /// Stores declarations that have been applied. A full disk must not stop a startup, so a failure is only logged.
    pub async fn store_declarations(&self, topics: &[DeclaredTopic]) {
        if topics.is_empty() || self.declarations() == Declarations::NotStored {
            return;
        }
        if let Err(why) = self.request(Command::StoreDeclarations(topics.iter().map(topic_spec).collect())).await {
            tracing::warn!(?why, "create_topics is not stored, so the next startup applies its changes again");
        }
    }
}
