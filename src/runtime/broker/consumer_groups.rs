//! The [`Broker`] methods for groups of the consumer protocol (KIP-848).

use std::sync::Arc;

use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::catalog::Topic;
use oncelog_engine::group::consumer::{
    ConsumerGroupDescription, HeartbeatOutcome, HeartbeatReply, HeartbeatRequest, MatchedTopics, TopicPattern,
};
use oncelog_engine::group::epochs::HeartbeatError;
use oncelog_engine::{GroupId, Refusal, SortedSet, TopicName};

use crate::broker::{Broker, expect_reply};
use crate::messages::{Command, Reply, StateQuery};

/// How many names are matched before other tasks get the thread.
const NAMES_AT_ONCE: usize = 16;

impl Broker {
    /// ConsumerGroupHeartbeat. `permissions` returns the member's permissions at the time of the call.
    pub async fn consumer_heartbeat(
        &self,
        group: GroupId,
        request: HeartbeatRequest,
        permissions: impl Fn() -> Permissions,
    ) -> Result<HeartbeatReply, HeartbeatError> {
        let mut request = Arc::new(HeartbeatRequest { viewer: permissions().viewer().into(), ..request });
        loop {
            let command = Command::ConsumerHeartbeat(group.clone(), Arc::clone(&request));
            let outcome = expect_reply!(Reply::ConsumerHeartbeat, self.request(command).await?)?;
            match *outcome {
                HeartbeatOutcome::Answered(reply) => return Ok(reply),
                HeartbeatOutcome::Refused(error) => return Err(error),
                // Another request of the same member has changed the pattern meanwhile. The client tries again.
                HeartbeatOutcome::NeedsMatch { .. } if request.matched.is_some() => {
                    return Err(Refusal::CoordinatorLoadInProgress.into());
                }
                // No reply overtakes an update of topics or ACLs, so both are at least as new as `revision` here.
                HeartbeatOutcome::NeedsMatch { pattern, revision } => {
                    let permissions = permissions();
                    let topics = self.matching_topics(&pattern, &permissions).await?;
                    let viewer = permissions.viewer().into();
                    // The permissions may have changed since the request arrived.
                    Arc::make_mut(&mut request).viewer = viewer;
                    Arc::make_mut(&mut request).matched = Some(MatchedTopics { pattern, revision, topics });
                }
            }
        }
    }

    /// Returns the topics that match the pattern and that may be described (G-542).
    async fn matching_topics(
        &self,
        text: &str,
        permissions: &Permissions,
    ) -> Result<SortedSet<TopicName>, HeartbeatError> {
        let catalog = self.catalog();
        let is_visible = |topic: &&Arc<Topic>| {
            !topic.is_history() && permissions.allows(Operation::Describe, ResourceType::Topic, topic.name.as_str())
        };
        let mut topics = catalog.iter().peekable();
        let mut matched = SortedSet::new();
        loop {
            // It is compiled for each round, so that thousands of waiting requests hold no compiled patterns.
            let pattern = TopicPattern::compile(text)?;
            let visible = topics.by_ref().take(NAMES_AT_ONCE).filter(is_visible);
            matched.extend(visible.filter(|topic| pattern.matches(&topic.name)).map(|topic| topic.name.clone()));
            drop(pattern);
            if topics.peek().is_none() {
                return Ok(matched);
            }
            tokio::task::yield_now().await;
        }
    }

    /// ConsumerGroupDescribe, in request order.
    pub async fn describe_consumer_groups(
        &self,
        ids: Vec<GroupId>,
    ) -> Result<Vec<Result<ConsumerGroupDescription, Refusal>>, Refusal> {
        expect_reply!(Reply::ConsumerGroups, self.query(StateQuery::ConsumerGroups(ids)).await?)
    }
}
