//! Validates AlterConfigs and IncrementalAlterConfigs.

use std::sync::Arc;

use crate::catalog::create::no_such_topic;
use crate::catalog::describe::{ResourceKind, check_own_id};
use crate::catalog::settings::{excerpt, invalid};
use crate::catalog::{AlterOp, Catalog, CatalogError, ConfigAlteration, Topic, TopicDefaults, TopicSettings, names};
use crate::group::audits::audited_topics;
use crate::group::share::letters::TOPIC_CONFIG;
use crate::{Refusal, SortedMap, SortedSet};

#[cfg(test)]
mod tests;

/// One resource of the request, not yet validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeConfigs {
    /// The resource type code.
    pub kind: i8,
    pub name: String,
    pub change: ConfigChange,
}

impl ChangeConfigs {
    /// The operation code that sets a value.
    pub const SET: i8 = 0;
    /// The operation code that restores the default.
    pub const DELETE: i8 = 1;

    /// Returns the dead-letter topics that it gives a group. The broker writes to those for the author of the change,
    /// who therefore needs Write on them.
    pub fn dead_letter_topics(&self) -> impl Iterator<Item = &str> {
        let entries = self.change.entries().into_iter().filter(|_| self.kind == ResourceKind::GROUP);
        let named = entries.filter(|(key, op, _)| *key == TOPIC_CONFIG && *op == Self::SET);
        named.filter_map(|(.., value)| value.map(str::trim)).filter(|name| !name.is_empty())
    }

    /// Returns the topics of the audit rules that it gives a group. Findings tell of their records, so the author needs Read on them.
    pub fn audited_topics(&self) -> Vec<String> {
        let entries = self.change.entries().into_iter().filter(|_| self.kind == ResourceKind::GROUP);
        entries.flat_map(|(key, _, value)| audited_topics(key, value.unwrap_or_default())).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigChange {
    /// The key, operation code and value of each IncrementalAlterConfigs entry.
    Keys(Vec<(String, i8, Option<String>)>),
    /// The complete new configs of an AlterConfigs request.
    All(Vec<(String, Option<String>)>),
}

/// A topic and its new configs, or `None` if nothing changes.
type Changed = Option<(Arc<Topic>, TopicSettings)>;

impl Catalog {
    /// Validates a request and returns one result per resource, in request order.
    pub fn plan_change(
        &self,
        resources: &[ChangeConfigs],
        defaults: &TopicDefaults,
    ) -> Vec<Result<Changed, CatalogError>> {
        let mut counts: SortedMap<(i8, &str), usize> = SortedMap::new();
        for resource in resources {
            let count = counts.entry((resource.kind, &resource.name)).or_default();
            *count = count.saturating_add(1);
        }
        let results = resources.iter().map(|resource| {
            if counts.get(&(resource.kind, &resource.name)).is_some_and(|count| *count > 1) {
                return Err(refused("Each resource must appear at most once."));
            }
            self.check_change(resource, defaults)
        });
        results.collect()
    }

    fn check_change(&self, resource: &ChangeConfigs, defaults: &TopicDefaults) -> Result<Changed, CatalogError> {
        let ChangeConfigs { kind, name, change } = resource;
        let unknown = || refused(format!("The resource type {kind} is not known."));
        match ResourceKind::from_code(*kind).ok_or_else(unknown)? {
            ResourceKind::Topic => self.check_topic(name, change, defaults).map(Some),
            ResourceKind::Broker => {
                if !name.is_empty() {
                    check_own_id(name, defaults)?;
                }
                check_broker(&change.alterations()?).map(|()| None)
            }
            ResourceKind::BrokerLogger => {
                check_own_id(name, defaults)?;
                check_logger(change).map(|()| None)
            }
            ResourceKind::ClientMetrics | ResourceKind::Group if name.is_empty() => {
                Err(refused("The resource has no name."))
            }
            // These are not in the catalog, so `CoordinatorState` checks the rest.
            ResourceKind::ClientMetrics | ResourceKind::Group => Ok(None),
        }
    }

    /// Invalid values are reported before a missing topic.
    fn check_topic(
        &self,
        name: &str,
        change: &ConfigChange,
        defaults: &TopicDefaults,
    ) -> Result<(Arc<Topic>, TopicSettings), CatalogError> {
        if name.is_empty() {
            return Err(refused("The resource has no name."));
        }
        names::check_name(name).map_err(|bad| CatalogError::new(Refusal::InvalidTopic, bad.to_string()))?;
        let topic = self.topic(name);
        let settings = match change {
            ConfigChange::Keys(_) => {
                let before = topic.map(|topic| topic.settings.clone()).unwrap_or_default();
                before.altered(&change.alterations()?, &defaults.levels)?
            }
            ConfigChange::All(given) => TopicSettings::replaced(given, &defaults.levels)?,
        };
        let topic = topic.ok_or_else(|| no_such_topic(name))?;
        Ok((Arc::clone(topic), settings))
    }
}

impl ConfigChange {
    /// Decodes the operations. Each AlterConfigs entry becomes a SET.
    pub(crate) fn alterations(&self) -> Result<Vec<ConfigAlteration>, CatalogError> {
        let mut requested = Vec::new();
        let mut named = SortedSet::new();
        for (key, code, value) in self.entries() {
            if !named.insert(key) {
                return Err(refused(format!("The config {} is named twice.", excerpt(key))));
            }
            let op = AlterOp::from_code(code, value.map(str::to_owned))?;
            requested.push(ConfigAlteration { key: key.to_owned(), op });
        }
        Ok(requested)
    }

    /// Returns the key, the operation code and the value of each entry.
    pub fn entries(&self) -> Vec<(&str, i8, Option<&str>)> {
        match self {
            Self::Keys(keys) => keys.iter().map(|(key, op, value)| (key.as_str(), *op, value.as_deref())).collect(),
            Self::All(given) => {
                given.iter().map(|(key, value)| (key.as_str(), ChangeConfigs::SET, value.as_deref())).collect()
            }
        }
    }
}

/// Broker configs change only with a restart. DELETE succeeds, because no dynamic value exists.
fn check_broker(requested: &[ConfigAlteration]) -> Result<(), CatalogError> {
    match requested.iter().find(|requested| requested.op != AlterOp::Delete) {
        None => Ok(()),
        Some(ConfigAlteration { key, .. }) => {
            let key = excerpt(key);
            Err(refused(format!(
                "Cannot update these configs dynamically: [{key}]; set them in the broker's configuration."
            )))
        }
    }
}

/// No logger can be set.
fn check_logger(change: &ConfigChange) -> Result<(), CatalogError> {
    match change {
        ConfigChange::All(_) => {
            Err(refused("Loggers cannot be set here. Change the log level with `oncelog log-level`."))
        }
        ConfigChange::Keys(_) => match change.alterations()?.first() {
            None => Ok(()),
            Some(ConfigAlteration { op: AlterOp::Append(_) | AlterOp::Subtract(_), .. }) => {
                Err(refused("A logger's level is not a list."))
            }
            Some(ConfigAlteration { key, op: AlterOp::Set(_) | AlterOp::Delete }) => Err(invalid(format!(
                "Logger {} cannot be set here. Change the log level with `oncelog log-level`.",
                excerpt(key)
            ))),
        },
    }
}

fn refused(message: impl Into<String>) -> CatalogError {
    CatalogError::new(Refusal::InvalidRequest, message)
}
