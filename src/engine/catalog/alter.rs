//! Alters a topic's configs, either key by key or by replacing them all.

use crate::catalog::describe::ConfigType;
use crate::catalog::keys::list_items;
use crate::catalog::settings::{check_length, excerpt, invalid, known};
use crate::catalog::{BrokerConfigLevels, CatalogError, TopicSettings};
use crate::{Refusal, SortedSet};

#[cfg(test)]
mod tests;

/// An operation on one config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AlterOp {
    Set(String),
    /// Removes the override.
    Delete,
    /// Adds the items that are not in the list yet.
    Append(String),
    /// Removes these items from the list.
    Subtract(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigAlteration {
    pub key: String,
    pub op: AlterOp,
}

impl AlterOp {
    /// Decodes an IncrementalAlterConfigs operation. An unknown code or a missing value is INVALID_REQUEST
    ///
    pub fn from_code(code: i8, value: Option<String>) -> Result<Self, CatalogError> {
        let value = || value.ok_or_else(|| CatalogError::new(Refusal::InvalidRequest, "A config value is missing."));
        match code {
            0 => value().map(Self::Set),
            1 => Ok(Self::Delete),
            2 => value().map(Self::Append),
            3 => value().map(Self::Subtract),
            _ => Err(CatalogError::new(Refusal::InvalidRequest, format!("The config operation {code} is not known."))),
        }
    }
}

impl TopicSettings {
    /// Applies all changes or none.
    ///
    /// A duplicate key is INVALID_REQUEST. An unknown key, a list operation on a non-list, or an invalid result is
    /// INVALID_CONFIG.
    pub fn altered(&self, changes: &[ConfigAlteration], levels: &BrokerConfigLevels) -> Result<Self, CatalogError> {
        let mut named = SortedSet::new();
        for change in changes {
            if !named.insert(change.key.as_str()) {
                let message = format!("The config {} is named twice.", excerpt(&change.key));
                return Err(CatalogError::new(Refusal::InvalidRequest, message));
            }
        }
        let mut next = self.clone();
        for ConfigAlteration { key, op } in changes {
            next = match op {
                AlterOp::Set(value) => next.set(key, value)?,
                // Unknown keys can be deleted too, so that stale ones can be cleaned up.
                AlterOp::Delete => next.unset(key),
                AlterOp::Append(items) => {
                    let list = appended(next.list(key, levels)?, &short_list(key, items)?);
                    next.set(key, &list.join(","))?
                }
                AlterOp::Subtract(items) => {
                    let gone: SortedSet<_> = short_list(key, items)?.into_iter().collect();
                    let mut list = next.list(key, levels)?;
                    list.retain(|item| !gone.contains(item));
                    next.set(key, &list.join(","))?
                }
            };
        }
        next.check_consistent(levels)?;
        Ok(next)
    }

    /// Builds the configs of an AlterConfigs request, which replace all earlier overrides. A null value or a
    /// duplicate key is INVALID_REQUEST. Other errors are those of [`Self::of`].
    pub fn replaced(given: &[(String, Option<String>)], levels: &BrokerConfigLevels) -> Result<Self, CatalogError> {
        let mut named = SortedSet::new();
        for (key, value) in given {
            if value.is_none() {
                let message = format!("The config {} has no value.", excerpt(key));
                return Err(CatalogError::new(Refusal::InvalidRequest, message));
            }
            if !named.insert(key.as_str()) {
                let message = format!("The config {} is named twice.", excerpt(key));
                return Err(CatalogError::new(Refusal::InvalidRequest, message));
            }
        }
        Self::of(given, levels)
    }

    /// Returns the effective items of a list config.
    fn list(&self, key: &str, levels: &BrokerConfigLevels) -> Result<Vec<String>, CatalogError> {
        if known(key)?.check.kind() != ConfigType::List {
            return Err(invalid(format!("The config {key} is not a list, so APPEND and SUBTRACT do not apply")));
        }
        Ok(list_items(&self.text(key, levels)))
    }
}

/// Splits a list after checking its length.
fn short_list(key: &str, items: &str) -> Result<Vec<String>, CatalogError> {
    check_length(key, items)?;
    Ok(list_items(items))
}

/// Appends the items that the list does not have yet.
fn appended(mut list: Vec<String>, items: &[String]) -> Vec<String> {
    let mut present: SortedSet<String> = list.iter().cloned().collect();
    for item in items {
        if present.insert(item.clone()) {
            list.push(item.clone());
        }
    }
    list
}
