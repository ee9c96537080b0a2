//! Plans the changes that make topics match `create_topics`.

use crate::TopicName;
use crate::catalog::{
    BrokerConfigLevels, Catalog, ChangeConfigs, ConfigChange, CreateTopic, GrowTopic, ResourceKind, Topic,
    TopicSettings,
};

#[cfg(test)]
mod tests;

/// Whether the broker can store what was declared before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeclarationStorage {
    /// A config is applied when its declaration changes, so a restart takes back nothing that an operator has set.
    Stored,
    /// A cluster in an earlier format applies every declared config, as its members of the earlier release do.
    NotStored,
}

/// The requests that apply the declarations. They delete nothing and leave undeclared configs unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeclaredTopicsPlan {
    /// Missing topics.
    pub create: Vec<CreateTopic>,
    /// Topics with too few partitions.
    pub grow: Vec<GrowTopic>,
    /// Topics whose configs differ.
    pub change: Vec<ChangeConfigs>,
    /// The differences to log.
    pub differences: Vec<TopicDifference>,
}

/// How an existing topic differs from its declaration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicDifference {
    /// A config differs and gets the declared value.
    Setting {
        topic: TopicName,
        key: String,
        /// The previous override, if any.
        was: Option<String>,
        declared: String,
    },
    /// A config differs and stays, because its declaration has not changed.
    KeptSetting { topic: TopicName, key: String, kept: Option<String>, declared: String },
    /// The topic has more partitions than declared, and keeps them.
    MorePartitions { topic: TopicName, current: i32, declared: i32 },
}

impl Catalog {
    /// Compares the declarations with the existing topics.
    pub fn declare(
        &self,
        specs: &[CreateTopic],
        declarations: DeclarationStorage,
        levels: &BrokerConfigLevels,
    ) -> DeclaredTopicsPlan {
        let mut declared = DeclaredTopicsPlan::default();
        for spec in specs {
            match self.topic(&spec.name) {
                None => declared.create.push(spec.clone()),
                Some(topic) => declared.compare(topic, spec, declarations, levels),
            }
        }
        declared
    }
}

impl CreateTopic {
    /// Returns its configs as they are stored for the next comparison.
    pub(crate) fn declaration(&self) -> TopicSettings {
        TopicSettings::stored(
            self.configs.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect(),
        )
    }
}

impl DeclaredTopicsPlan {
    fn compare(
        &mut self,
        topic: &Topic,
        spec: &CreateTopic,
        declarations: DeclarationStorage,
        levels: &BrokerConfigLevels,
    ) {
        let current = topic.partition_count();
        match spec.partitions {
            Some(count) if count > current => {
                self.grow.push(GrowTopic::to(&spec.name, count));
            }
            Some(declared) if declared < current => {
                self.differences.push(TopicDifference::MorePartitions { topic: topic.name.clone(), current, declared });
            }
            Some(_) | None => {}
        }
        let stricter = spec.declaration().in_effect(levels).stricter_than(&topic.settings.in_effect(levels));
        let keeps_less = |key: &str| match key {
            "retention.ms" => stricter.older_than_ms.is_some(),
            "retention.bytes" => stricter.beyond_bytes.is_some(),
            _ => false,
        };
        let mut keys = Vec::new();
        for (key, value) in &spec.configs {
            let was = topic.settings.get(key);
            let declared = value.clone().unwrap_or_default();
            if was == Some(&*declared) {
                continue;
            }
            let applies = match (declarations, &topic.declared) {
                (DeclarationStorage::NotStored, _) => true,
                (DeclarationStorage::Stored, Some(earlier)) => earlier.get(key) != Some(&*declared),
                // Nothing tells whether the value or the declaration is the newer one. An operator may also have
                // raised a retention by going back to the default. The broker itself has set the history's configs.
                (DeclarationStorage::Stored, None) => (was.is_none() || topic.is_history()) && !keeps_less(key),
            };
            let topic = topic.name.clone();
            let key = key.clone();
            let was = was.map(str::to_owned);
            if applies {
                keys.push((key.clone(), ChangeConfigs::SET, value.clone()));
                self.differences.push(TopicDifference::Setting { topic, key, was, declared });
            } else {
                self.differences.push(TopicDifference::KeptSetting { topic, key, kept: was, declared });
            }
        }
        if !keys.is_empty() {
            let kind = ResourceKind::TOPIC;
            self.change.push(ChangeConfigs { kind, name: spec.name.clone(), change: ConfigChange::Keys(keys) });
        }
    }
}
