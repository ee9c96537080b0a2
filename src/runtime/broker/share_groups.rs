//! The [`Broker`] methods for share groups (KIP-932), and for the configs of groups.

use std::sync::{Arc, Weak};

use oncelog_engine::catalog::ConfigEntry;
use oncelog_engine::coordinator::share_fetches::{BegunShareFetch, SessionRequest};
use oncelog_engine::coordinator::share_groups::{ShareProgress, ShareStartOffset};
use oncelog_engine::group::consumer::HeartbeatReply;
use oncelog_engine::group::epochs::HeartbeatError;
use oncelog_engine::group::share::{
    AcquireAllowance, AcquiredRange, ShareFetchTicket, ShareGroup, ShareHeartbeat, ShareOffer, ShareSessionView,
};
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal};

use crate::audit::ChangeAuthor;
use crate::broker::{Broker, expect_reply};
use crate::messages::{Command, CoordinatorMessage, Reply, ShareCommand, ShareDetails, ShareReply, StateQuery};
use crate::scheduler::router::Router;

/// Ends the share sessions of a connection when it is dropped, so that other members get their records at once.
#[derive(Debug)]
pub struct ShareSessionsGuard {
    router: Weak<Router>,
    connection: u64,
}

impl Drop for ShareSessionsGuard {
    fn drop(&mut self) {
        if let Some(router) = self.router.upgrade() {
            let command = Command::Share(Box::new(ShareCommand::Disconnected(self.connection)));
            router.to_coordinator(CoordinatorMessage::Request(router.pending_replies.register().to, command.into()));
        }
    }
}

impl Broker {
    /// ShareGroupHeartbeat.
    pub async fn share_heartbeat(
        &self,
        group: GroupId,
        request: ShareHeartbeat,
    ) -> Result<HeartbeatReply, HeartbeatError> {
        expect_reply!(ShareReply::Heartbeat, self.ask(ShareCommand::Heartbeat(group, request)).await?)?
    }

    pub fn guard_share_sessions(&self, connection: u64) -> ShareSessionsGuard {
        ShareSessionsGuard { router: Arc::downgrade(self.router()), connection }
    }

    /// Updates the session and stores the acknowledgments.
    pub async fn begin_share_request(&self, request: SessionRequest) -> Result<BegunShareFetch, Refusal> {
        expect_reply!(ShareReply::Begun, self.ask(ShareCommand::Begin(request)).await?)
    }

    /// Returns the session's view after applying the placements.
    pub async fn share_view(
        &self,
        ticket: ShareFetchTicket,
        placements: Vec<ShareStartOffset>,
    ) -> Result<ShareSessionView, Refusal> {
        expect_reply!(ShareReply::View, self.ask(ShareCommand::Look { ticket, placements }).await?)
    }

    /// Resolves when records may have become available that `seen` does not show. New records in a log do not count.
    pub async fn share_view_changed(
        &self,
        ticket: ShareFetchTicket,
        seen: Arc<ShareSessionView>,
    ) -> Result<(), Refusal> {
        self.command(ShareCommand::Wait { ticket, seen }).await.map(drop)
    }

    /// Locks records for the session's member, with a result for each offer.
    pub async fn acquire(
        &self,
        ticket: ShareFetchTicket,
        offers: Vec<(PartitionId, ShareOffer)>,
        allowance: AcquireAllowance,
    ) -> Result<Vec<Vec<AcquiredRange>>, Refusal> {
        expect_reply!(ShareReply::Acquired, self.ask(ShareCommand::Acquire { ticket, offers, allowance }).await?)
    }

    /// ShareGroupDescribe.
    pub async fn share_group(&self, id: GroupId) -> Result<ShareGroup, Refusal> {
        expect_reply!(ShareReply::Group, self.ask(ShareCommand::Describe(id)).await?)?
    }

    /// DescribeShareGroupOffsets.
    pub async fn share_progress(&self, id: GroupId) -> Result<Vec<(PartitionId, ShareProgress)>, Refusal> {
        expect_reply!(ShareReply::Progress, self.ask(ShareCommand::Progress(id)).await?)
    }

    pub async fn share_details(&self, id: GroupId) -> Result<ShareDetails, Refusal> {
        expect_reply!(ShareReply::Inspected, self.ask(ShareCommand::Inspect(id)).await?)
    }

    /// AlterShareGroupOffsets.
    pub async fn set_start_offsets(
        &self,
        by: &ChangeAuthor,
        id: GroupId,
        starts: Vec<(PartitionId, Offset)>,
    ) -> Result<(), Refusal> {
        self.request(Command::Share(Box::new(ShareCommand::SetStarts(id, starts))).by(Some(by))).await.map(drop)
    }

    /// DeleteShareGroupOffsets.
    pub async fn delete_start_offsets(
        &self,
        by: &ChangeAuthor,
        id: GroupId,
        parts: Vec<PartitionId>,
    ) -> Result<(), Refusal> {
        self.request(Command::Share(Box::new(ShareCommand::DeleteStarts(id, parts))).by(Some(by))).await.map(drop)
    }

    /// DescribeConfigs for a group. Without `keys` it returns all.
    pub async fn group_configs(&self, id: GroupId, keys: Vec<String>) -> Result<Vec<ConfigEntry>, Refusal> {
        expect_reply!(Reply::Configs, self.query(StateQuery::GroupConfigs(id, keys)).await?)
    }

    /// Returns the groups that have configs.
    pub async fn configured_groups(&self) -> Result<Vec<GroupId>, Refusal> {
        expect_reply!(Reply::GroupIds, self.query(StateQuery::ConfiguredGroups).await?)
    }

    async fn command(&self, command: ShareCommand) -> Result<Reply, Refusal> {
        self.request(Command::Share(Box::new(command))).await
    }

    async fn ask(&self, command: ShareCommand) -> Result<ShareReply, Refusal> {
        Ok(*expect_reply!(Reply::Share, self.command(command).await?)?)
    }
}
