//! Changes of the configs of groups, and the rows that store them. As in Kafka, a group need not exist to have configs,
//! and deleting it leaves them.

use std::sync::Arc;

use super::CoordinatorState;
use super::memory::{STATE_IS_FULL, StateKind, configs_bytes};
use super::rows::{RowKey, RowValue};
use crate::catalog::{CatalogError, ConfigChange};
use crate::group::audits::{AuditCheckpoint, MAX_RULES};
use crate::group::{GroupConfig, GroupOverrides, GroupSettings};
use crate::{GroupId, Refusal};

impl CoordinatorState {
    /// Applies or only validates a change.
    pub fn alter_group_configs(
        &mut self,
        id: &GroupId,
        change: &ConfigChange,
        broker: &GroupConfig,
        validate_only: bool,
    ) -> Result<(), CatalogError> {
        let before = self.group_configs(id);
        let base = match change {
            ConfigChange::Keys(_) => Arc::clone(&before),
            ConfigChange::All(_) => Arc::default(),
        };
        let after = Arc::new(base.altered(change.alterations()?, broker)?.succeeding(&before));
        let limit = self.limits.groups;
        let is_empty = after.configs().is_empty();
        if before.configs().is_empty() && !is_empty && limit > 0 && self.group_configs.has_at_least(limit) {
            let message = "The number of groups with configs has reached groups.max_groups.".to_owned();
            return Err(CatalogError { refusal: Refusal::PolicyViolation, message });
        }
        let new_rules = after.audit_rules().saturating_sub(before.audit_rules());
        let rules = || self.group_configs.iter().map(|(_, configs)| configs.audit_rules()).sum::<usize>();
        if new_rules > 0 && rules().saturating_add(new_rules) > MAX_RULES {
            let message = format!("A broker has at most {MAX_RULES} audit rules.");
            return Err(CatalogError { refusal: Refusal::PolicyViolation, message });
        }
        let [old, new] = [&before, &after].map(|it| if it.configs().is_empty() { 0 } else { configs_bytes(id, it) });
        self.admit(StateKind::Groups, new.saturating_sub(old), id.as_str())
            .map_err(|refusal| CatalogError { refusal, message: STATE_IS_FULL.to_owned() })?;
        if !validate_only && after != before {
            self.put_group_configs(id, (!is_empty).then_some(after));
        }
        Ok(())
    }

    /// Does nothing if the rule has changed meanwhile.
    ///
    /// # Errors
    /// `PolicyViolation` if the state has no room for it.
    pub fn store_audit(&mut self, checkpoint: &AuditCheckpoint) -> Result<(), Refusal> {
        let (id, before) = (&checkpoint.group, self.group_configs(&checkpoint.group));
        let Some(after) = before.with_checkpoint(checkpoint) else { return Ok(()) };
        self.admit(StateKind::Groups, after.audit_bytes().saturating_sub(before.audit_bytes()), id.as_str())?;
        self.put_group_configs(id, Some(Arc::new(after)));
        Ok(())
    }

    pub fn audited_groups(&self) -> Vec<(GroupId, Arc<GroupOverrides>)> {
        let audited = self.group_configs.iter().filter(|(_, configs)| configs.audit_rules() > 0);
        audited.map(|(id, configs)| (id.clone(), Arc::clone(configs))).collect()
    }

    pub(super) fn put_group_configs(&mut self, id: &GroupId, configs: Option<Arc<GroupOverrides>>) {
        self.rows.put(RowKey::GroupConfigs(id.clone()), configs.clone().map(RowValue::GroupConfigs));
        match configs {
            Some(configs) => self.group_configs.put(id.clone(), configs),
            None => self.group_configs.remove(id.clone()),
        }
    }

    pub fn group_configs(&self, id: &GroupId) -> Arc<GroupOverrides> {
        self.group_configs.get(id).cloned().unwrap_or_default()
    }

    pub fn group_settings(&self, id: &GroupId, broker: &GroupConfig) -> GroupSettings {
        self.group_configs.get(id).map_or_else(|| GroupSettings::defaults(broker), |configs| configs.in_effect(broker))
    }

    pub fn configured_groups(&self) -> Vec<GroupId> {
        self.group_configs.iter().map(|(id, _)| id.clone()).collect()
    }
}
