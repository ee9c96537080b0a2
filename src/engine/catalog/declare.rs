//! What must be done for topics to be as they are declared.

use crate::engine::TopicName;
use crate::engine::catalog::{Catalog, Change, ChangeConfigs, CreateTopic, GrowTopic, ResourceKind, Topic};

#[cfg(test)]
mod tests;

/// The requests that make topics what is declared; nothing is ever deleted, and settings that are not declared stay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeclarationPlan {
    /// Topics that there are not.
    pub create: Vec<CreateTopic>,
    /// Topics with too few partitions.
    pub grow: Vec<GrowTopic>,
    /// Topics that are set otherwise.
    pub change: Vec<ChangeConfigs>,
    /// What an existing topic has and its declaration has not.
    pub differences: Vec<Difference>,
}

/// How an existing topic differs from its declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Difference {
    /// A setting was changed since, and is set back.
    Setting {
        /// The topic.
        topic: TopicName,
        /// The setting.
        key: String,
        /// Its value until now, if it had one.
        was: Option<String>,
        /// The declared value.
        declared: String,
    },
    /// It has more partitions than declared, and keeps them.
    MorePartitions {
        /// The topic.
        topic: TopicName,
        /// How many it has.
        current: i32,
        /// How many are declared.
        declared: i32,
    },
}

impl Catalog {
    /// Compares what is declared with what there is.
    #[must_use]
    pub fn declare(&self, specs: &[CreateTopic]) -> DeclarationPlan {
        let mut declared = DeclarationPlan::default();
        for spec in specs {
            match self.topic(&spec.name) {
                None => declared.create.push(spec.clone()),
                Some(topic) => declared.compare(topic, spec),
            }
        }
        declared
    }
}

impl DeclarationPlan {
    fn compare(&mut self, topic: &Topic, spec: &CreateTopic) {
        let held = topic.partition_count();
        match spec.partitions {
            Some(count) if count > held => {
                self.grow.push(GrowTopic { name: spec.name.clone(), count, assignments: None });
            }
            Some(declared) if declared < held => {
                self.differences.push(Difference::MorePartitions {
                    topic: topic.name.clone(),
                    current: held,
                    declared,
                });
            }
            Some(_) | None => {}
        }
        let mut keys = Vec::new();
        for (key, value) in &spec.configs {
            let (was, declared) = (topic.settings.get(key), value.clone().unwrap_or_default());
            if was != Some(&*declared) {
                let (topic, key, was) = (topic.name.clone(), key.clone(), was.map(str::to_owned));
                keys.push((key.clone(), ChangeConfigs::SET, value.clone()));
                self.differences.push(Difference::Setting { topic, key, was, declared });
            }
        }
        if !keys.is_empty() {
            let kind = ResourceKind::TOPIC;
            self.change.push(ChangeConfigs { kind, name: spec.name.clone(), change: Change::Keys(keys) });
        }
    }
}
