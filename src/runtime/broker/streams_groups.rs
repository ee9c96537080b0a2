//! The [`Broker`] methods for streams groups (KIP-1071).

use std::sync::Arc;

use oncelog_engine::catalog::CreateTopic;
use oncelog_engine::group::epochs::HeartbeatError;
use oncelog_engine::group::streams::{Creation, StreamsGroup, StreamsOutcome, StreamsReply, StreamsRequest};
use oncelog_engine::{GroupId, Refusal};

use crate::audit::Author;
use crate::broker::{Broker, expect_reply};
use crate::messages::{Command, Reply, StateQuery};

impl Broker {
    /// StreamsGroupHeartbeat. It creates the internal topics that are missing, so that the same response can have tasks.
    pub async fn streams_heartbeat(
        &self,
        group: GroupId,
        request: StreamsRequest,
        by: &Author,
        may_create: impl Fn(&str) -> bool,
    ) -> Result<StreamsReply, HeartbeatError> {
        let mut request = Arc::new(request);
        loop {
            let command = Command::StreamsHeartbeat(group.clone(), Arc::clone(&request));
            match *expect_reply!(Reply::StreamsHeartbeat, self.request(command).await?)? {
                StreamsOutcome::Answered(reply) => return Ok(reply),
                StreamsOutcome::Refused(error) => return Err(error),
                StreamsOutcome::NeedsTopics(topics) => {
                    let failure = self.create_internal_topics(topics, by, &may_create).await?;
                    Arc::make_mut(&mut request).creation = Creation::Tried(failure);
                }
            }
        }
    }

    /// Returns the first failure. If one topic is denied, none is created.
    async fn create_internal_topics(
        &self,
        topics: Vec<CreateTopic>,
        by: &Author,
        may_create: &impl Fn(&str) -> bool,
    ) -> Result<Option<String>, Refusal> {
        if let Some(denied) = topics.iter().find(|topic| !may_create(&topic.name)) {
            return Ok(Some(format!("This client lacks the right Create on {}.", denied.name)));
        }
        let failure = |(name, result): (String, Result<_, (Refusal, String)>)| {
            let (_, why) = result.err().filter(|(refusal, _)| *refusal != Refusal::TopicAlreadyExists)?;
            Some(format!("{name} cannot be created: {why:.1000}"))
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
