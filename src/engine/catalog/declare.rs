//! Plans the changes that make topics match `create_topics`.

use crate::TopicName;
use crate::catalog::{Catalog, Change, ChangeConfigs, CreateTopic, GrowTopic, ResourceKind, Topic};

#[cfg(test)]
mod tests;

/// The requests that apply the declarations. They delete nothing and leave undeclared configs unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeclarationPlan {
    /// Missing topics.
    pub create: Vec<CreateTopic>,
    /// Topics with too few partitions.
    pub grow: Vec<GrowTopic>,
    /// Topics whose configs differ.
    pub change: Vec<ChangeConfigs>,
    /// The differences to log.
    pub differences: Vec<Difference>,
}

/// How an existing topic differs from its declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Difference {
    /// A config differs and is reset to the declared value.
    Setting {
        topic: TopicName,
        key: String,
        /// The previous override, if any.
        was: Option<String>,
        declared: String,
    },
    /// The topic has more partitions than declared, and keeps them.
    MorePartitions { topic: TopicName, current: i32, declared: i32 },
}

impl Catalog {
    /// Compares the declarations with the existing topics.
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
        let current = topic.partition_count();
        match spec.partitions {
            Some(count) if count > current => {
                self.grow.push(GrowTopic::to(&spec.name, count));
            }
            Some(declared) if declared < current => {
                self.differences.push(Difference::MorePartitions { topic: topic.name.clone(), current, declared });
            }
            Some(_) | None => {}
        }
        let mut keys = Vec::new();
        for (key, value) in &spec.configs {
            let was = topic.settings.get(key);
            let declared = value.clone().unwrap_or_default();
            if was != Some(&*declared) {
                let topic = topic.name.clone();
                let key = key.clone();
                let was = was.map(str::to_owned);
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
