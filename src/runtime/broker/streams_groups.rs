//! The [`Broker`] methods for streams groups (KIP-1071).

use std::sync::Arc;

use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::group::epochs::HeartbeatError;
use oncelog_engine::group::streams::{
    CreationFailure, StreamsGroup, StreamsOutcome, StreamsReply, StreamsRequest, TopicCreation,
};
use oncelog_engine::{GroupId, Refusal};

use crate::audit::ChangeAuthor;
use crate::broker::{Broker, expect_reply};
use crate::messages::{Command, Reply, StateQuery};

impl Broker {
    /// StreamsGroupHeartbeat. It creates the internal topics that are missing, so that the same response can have tasks.
    pub async fn streams_heartbeat(
        &self,
        group: GroupId,
        request: StreamsRequest,
        by: &ChangeAuthor,
        may_create: impl Fn(&str) -> bool,
    ) -> Result<StreamsReply, HeartbeatError> {
        let mut request = Arc::new(request);
        let mut has_tried = false;
        loop {
            let command = Command::StreamsHeartbeat(group.clone(), Arc::clone(&request));
            match *expect_reply!(Reply::StreamsHeartbeat, self.request(command).await?)? {
                StreamsOutcome::Answered(reply) => return Ok(reply),
                StreamsOutcome::Refused(error) => return Err(error),
                StreamsOutcome::NeedsTopics(topics) => {
                    let failure = self.create_internal_topics(topics, by, &may_create).await?;
                    // The first attempt may have had only the topic that failed before, so a success earns a second.
                    if failure.is_some() || has_tried {
                        Arc::make_mut(&mut request).creation = TopicCreation::Tried(failure);
                    }
                    has_tried = true;
                }
            }
        }
    }

    /// Returns the first failure. If one of these topics is denied, none is created.
    async fn create_internal_topics(
        &self,
        topics: Vec<CreateTopic>,
        by: &ChangeAuthor,
        may_create: &impl Fn(&str) -> bool,
    ) -> Result<Option<CreationFailure>, Refusal> {
        if let Some(denied) = topics.iter().find(|topic| !may_create(&topic.name)) {
            let why = format!("This client lacks the Create permission on {}.", denied.name);
            return Ok(Some(CreationFailure { topic: denied.name.clone(), why }));
        }
        let failure = |(name, result): (String, Result<_, (Refusal, String)>)| {
            let (_, why) = result.err().filter(|(refusal, _)| *refusal != Refusal::TopicAlreadyExists)?;
            Some(CreationFailure { why: format!("{name} cannot be created: {why:.1000}"), topic: name })
        };
        Ok(self.create_topics(Some(by), topics).await?.into_iter().find_map(failure))
    }

    /// StreamsGroupDescribe, in request order.
    pub async fn describe_streams_groups(
        &self,
        ids: Vec<GroupId>,
    ) -> Result<Vec<Result<StreamsGroup, Refusal>>, Refusal> {
        expect_reply!(Reply::StreamsGroups, self.query(StateQuery::StreamsGroups(ids)).await?)
    }
}
