//! The topics, users and ACLs that the configuration declares. Startup creates them, and a reset creates the topics again.

use oncelog_config::{Config, DeclaredTopic};
use oncelog_engine::catalog::{Catalog, CatalogError, CreateTopic, DeclarationStorage, TopicCreator, TopicPlan};
use oncelog_engine::{Refusal, TopicId, history};
use oncelog_store::meta::RowFormat;

use crate::audit::ChangeAuthor;
use crate::broker::Broker;
use crate::messages::{AccessChange, Command};
use crate::policy::declared_access;

pub fn topic_spec(topic: &DeclaredTopic) -> CreateTopic {
    let configs = topic.configs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    let by = if topic.name == history::TOPIC { TopicCreator::Broker } else { TopicCreator::Client };
    CreateTopic { partitions: topic.partitions, configs, by, ..CreateTopic::by_defaults(&topic.name) }
}

pub fn invalid_topic(name: &str, why: &str) -> String {
    format!("create_topics declares {name:?}, which is invalid: {why}")
}

/// Plans the declared topics for an empty catalog. This can fail although startup succeeded, because some declarations,
/// such as that of an internal topic, are valid only if the topic exists.
pub fn planned(broker: &Broker, topics: &[DeclaredTopic]) -> Result<Vec<(TopicId, String, TopicPlan)>, String> {
    let identified = topics.iter().map(|topic| broker.identify(topic_spec(topic)).map_err(|why| why.to_string()));
    let (specs, ids): (Vec<CreateTopic>, Vec<TopicId>) = identified.collect::<Result<_, _>>()?;
    let planned = Catalog::default().plan_create(&specs, |_| Ok(()), broker.defaults());
    let validated = planned.into_iter().zip(ids).map(|((name, planned), id)| match planned {
        Ok(planned) => Ok((id, name, planned)),
        Err(CatalogError { message, .. }) => Err(invalid_topic(&name, &message)),
    });
    validated.collect()
}

impl Broker {
    pub fn declarations(&self) -> DeclarationStorage {
        if self.can_store(RowFormat::Release070) { DeclarationStorage::Stored } else { DeclarationStorage::NotStored }
    }

    /// Stores declarations that have been applied.
    pub async fn store_declarations(&self, topics: &[DeclaredTopic]) -> Result<(), Refusal> {
        if topics.is_empty() || self.declarations() == DeclarationStorage::NotStored {
            return Ok(());
        }
        self.request(Command::StoreDeclarations(topics.iter().map(topic_spec).collect())).await.map(drop)
    }

    /// Stores how long the settings keep data, so that a later startup without them deletes nothing.
    pub async fn store_lifetimes(&self, config: &Config) -> Result<(), Refusal> {
        let mut changed = config.lifetimes();
        changed.retain(|key, value| self.access().lifetimes().and_then(|stored| stored.get(key)) != Some(value));
        if changed.is_empty() || !self.can_store(RowFormat::Release080) {
            return Ok(());
        }
        self.request(Command::ChangeAccess(AccessChange::StoreLifetimes(changed))).await.map(drop)
    }

    /// Call this after the [withdrawn](crate::policy::withdrawn) entries are deleted and before new ones are created. No crash can then leave an
    /// entry that a declaration has created and that is not known as declared.
    pub async fn store_declared_access(&self, config: &Config) -> Result<(), Refusal> {
        let declared = declared_access(config);
        if declared == self.access().declared || self.declarations() == DeclarationStorage::NotStored {
            return Ok(());
        }
        self.change_access(&ChangeAuthor::settings(), AccessChange::StoreDeclared(declared)).await.map(drop)
    }
}
