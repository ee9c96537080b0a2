//! What administrators ask of groups and topics, as the edge sees it.

use std::sync::Arc;

use crate::engine::catalog::{CatalogError, ChangeConfigs, Cleanup, GrowTopic, Topic};
use crate::engine::coordinator::progress::{GroupProgress, OffsetReset};
use crate::engine::group::{GroupDescription, GroupListing};
use crate::engine::{GroupId, PartitionId, Refusal};
use crate::runtime::broker::{Broker, unexpected_reply};
use crate::runtime::messages::{Command, Reply, StateQuery};

impl Broker {
    /// DescribeGroups, in the order asked for; none for a group that there is not.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn describe_groups(
        &self,
        ids: Vec<GroupId>,
    ) -> Result<Vec<(GroupId, Option<GroupDescription>)>, Refusal> {
        let Reply::Groups(groups) = self.request(Command::Query(StateQuery::Groups(ids))).await? else {
            return Err(unexpected_reply());
        };
        Ok(groups)
    }

    /// ListGroups, unfiltered.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn list_groups(&self) -> Result<Vec<(GroupId, GroupListing)>, Refusal> {
        let Reply::GroupList(groups) = self.request(Command::Query(StateQuery::AllGroups)).await? else {
            return Err(unexpected_reply());
        };
        Ok(groups)
    }

    /// The members and offsets of those of these groups that exist.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn group_progress(&self, ids: Vec<GroupId>) -> Result<Vec<GroupProgress>, Refusal> {
        let Reply::Progress(groups) = self.request(Command::Query(StateQuery::Progress(ids))).await? else {
            return Err(unexpected_reply());
        };
        Ok(groups)
    }

    /// Replaces offsets of a group without members, all or none.
    ///
    /// # Errors
    /// As [`CoordinatorState::reset_offsets`](crate::engine::coordinator::CoordinatorState::reset_offsets).
    pub async fn reset_offsets(&self, group: GroupId, resets: Vec<OffsetReset>) -> Result<(), Refusal> {
        self.request(Command::ResetOffsets(group, resets)).await.map(drop)
    }

    /// Whether records of this topic may be deleted by offset: not where they go by key alone (T-540).
    ///
    /// # Errors
    /// `PolicyViolation`.
    pub fn may_delete_records(&self, topic: &Arc<Topic>) -> Result<(), Refusal> {
        match self.settings_of(topic).cleanup {
            Cleanup::Compact => Err(Refusal::PolicyViolation),
            Cleanup::Delete | Cleanup::CompactAndDelete | Cleanup::Never => Ok(()),
        }
    }

    /// DeleteGroups, in the order asked for.
    ///
    /// # Errors
    /// Only when the process stops or has no room; each group has its own result.
    pub async fn delete_groups(&self, ids: Vec<GroupId>) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        let Reply::Each(deleted) = self.request(Command::DeleteGroups(ids)).await? else {
            return Err(unexpected_reply());
        };
        Ok(deleted)
    }

    /// OffsetDelete, in the order asked for.
    ///
    /// # Errors
    /// G-466; each partition has its own result.
    pub async fn delete_offsets(
        &self,
        group: GroupId,
        parts: Vec<PartitionId>,
    ) -> Result<Vec<Result<(), Refusal>>, Refusal> {
        let Reply::Each(deleted) = self.request(Command::DeleteOffsets(group, parts)).await? else {
            return Err(unexpected_reply());
        };
        Ok(deleted)
    }

    /// CreatePartitions: per name, in the order they first appear.
    ///
    /// # Errors
    /// `KafkaStorageError` when the disk is nearly full, else only when the process stops; each name has its own result.
    pub async fn grow_topics(
        &self,
        specs: Vec<GrowTopic>,
        validate_only: bool,
    ) -> Result<Vec<(String, Result<(), CatalogError>)>, Refusal> {
        if self.is_disk_low() && !validate_only {
            return Err(Refusal::KafkaStorageError);
        }
        let Reply::Grown(grown) = self.request(Command::GrowTopics { specs, validate_only }).await? else {
            return Err(unexpected_reply());
        };
        Ok(grown)
    }

    /// AlterConfigs, IncrementalAlterConfigs: per resource, in the order of the request. Also on a full disk, for it is
    /// the way to have less kept.
    ///
    /// # Errors
    /// Only when the process stops or has no room; each resource has its own result.
    pub async fn change_configs(
        &self,
        resources: Vec<ChangeConfigs>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), CatalogError>>, Refusal> {
        let Reply::Changed(changed) = self.request(Command::ChangeConfigs { resources, validate_only }).await? else {
            return Err(unexpected_reply());
        };
        Ok(changed)
    }
}
