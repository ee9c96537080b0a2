//! The coordinator's commands and replies for share groups.

use std::sync::Arc;

use oncelog_config::Config;
use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::dead_letters::{DeadLetterReport, OwedDeadLetters};
use oncelog_engine::coordinator::offsets::OffsetKey;
use oncelog_engine::coordinator::share_fetches::{BegunShareFetch, SessionRequest};
use oncelog_engine::coordinator::share_groups::{ShareProgress, ShareStartOffset};
use oncelog_engine::group::GroupOverrides;
use oncelog_engine::group::consumer::HeartbeatReply;
use oncelog_engine::group::epochs::HeartbeatError;
use oncelog_engine::group::share::letters::NoDeadLetterTopic;
use oncelog_engine::group::share::{
    AcquireAllowance, AcquiredRange, ShareFetchTicket, ShareGroup, ShareHeartbeat, ShareOffer, ShareSessionView,
    ShareWindowView,
};
use oncelog_engine::{GroupId, Offset, PartitionId, Refusal};

#[derive(Debug, Clone)]
pub enum ShareCommand {
    /// ShareGroupHeartbeat.
    Heartbeat(GroupId, ShareHeartbeat),
    /// The first step of a ShareFetch, and the only one of a ShareAcknowledge.
    Begin(SessionRequest),
    /// Returns the session's view, after applying the placements.
    Look {
        ticket: ShareFetchTicket,
        placements: Vec<ShareStartOffset>,
    },
    /// Replies when the session should look again.
    Wait {
        ticket: ShareFetchTicket,
        seen: Arc<ShareSessionView>,
    },
    Acquire {
        ticket: ShareFetchTicket,
        offers: Vec<(PartitionId, ShareOffer)>,
        allowance: AcquireAllowance,
    },
    /// A connection that had opened a session has closed. There is no reply.
    Disconnected(u64),
    /// ShareGroupDescribe.
    Describe(GroupId),
    /// DescribeShareGroupOffsets.
    Progress(GroupId),
    /// AlterShareGroupOffsets.
    SetStarts(GroupId, Vec<(PartitionId, Offset)>),
    /// DeleteShareGroupOffsets.
    DeleteStarts(GroupId, Vec<PartitionId>),
    /// For the console.
    Inspect(GroupId),
    /// Replies when dead letters are owed.
    AwaitLetters,
    /// Asks for those of the first window after this one.
    NextLetters(Option<OffsetKey>),
    Letters(OffsetKey, DeadLetterReport),
}

#[derive(Debug)]
pub enum ShareReply {
    Heartbeat(Result<HeartbeatReply, HeartbeatError>),
    Begun(BegunShareFetch),
    View(ShareSessionView),
    /// In the order of the offers.
    Acquired(Vec<Vec<AcquiredRange>>),
    Group(Result<ShareGroup, Refusal>),
    Progress(Vec<(PartitionId, ShareProgress)>),
    Inspected(ShareDetails),
    Owed(Option<OwedDeadLetters>),
}

#[derive(Debug)]
pub struct ShareDetails {
    pub group: ShareGroup,
    pub configs: Arc<GroupOverrides>,
    pub delivery_limit: i16,
    pub windows: Vec<(PartitionId, ShareWindowView)>,
}

impl ShareDetails {
    /// Returns why a record that is given up now would get no dead letter.
    pub fn obstacle(&self, catalog: &Catalog, config: &Config) -> Option<NoDeadLetterTopic> {
        let groups = &config.groups;
        let named = self.configs.dead_letters();
        let why = named
            .map_or(Some(NoDeadLetterTopic::NotNamed), |named| named.topic(catalog, &groups.dead_letter_prefix).err());
        why.filter(|why| !(matches!(why, NoDeadLetterTopic::Missing(_)) && groups.dead_letter_auto_create))
    }

    /// Whether the group has dropped records of a topic that the caller may describe, and would drop the next one too.
    pub fn is_dropping(&self, catalog: &Catalog, permissions: &Permissions, config: &Config) -> bool {
        let is_visible = |part| {
            let topic = catalog.part(part).map(|(topic, _)| topic.name.as_str());
            topic.is_some_and(|name| permissions.allows(Operation::Describe, ResourceType::Topic, name))
        };
        self.windows.iter().any(|(part, window)| window.given_up.dropped > 0 && is_visible(*part))
            && self.obstacle(catalog, config).is_some()
    }
}
