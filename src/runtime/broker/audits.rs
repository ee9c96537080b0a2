//! The stored audit rules, for the task that checks them.

use std::sync::Arc;

use tokio::sync::Notify;

use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::audits::AuditCheckpoint;
use oncelog_engine::{GroupId, Refusal};

use super::{Broker, expect_reply};
use crate::messages::{Command, Reply, StateQuery};

/// Notifies when it is dropped, because a change is applied even if its request is given up.
pub(super) struct NotifyOnDrop<'a>(pub(super) &'a Notify);

impl Drop for NotifyOnDrop<'_> {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}

impl Broker {
    /// Returns the groups that have a rule, with their configs.
    pub async fn audited_groups(&self) -> Result<Vec<(GroupId, Arc<GroupOverrides>)>, Refusal> {
        expect_reply!(Reply::AuditedGroups, self.query(StateQuery::AuditedGroups).await?)
    }

    pub async fn store_audit(&self, checkpoint: AuditCheckpoint) -> Result<(), Refusal> {
        self.request(Command::StoreAudit(Box::new(checkpoint))).await.map(drop)
    }

    /// Returns once configs may have changed since the last call. It is for one caller.
    pub async fn group_configs_changed(&self) {
        self.configs_changed.notified().await;
    }
}
