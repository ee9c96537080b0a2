//! ConsumerGroupHeartbeat: joins, subscriptions, acknowledgments and leaves (G-512 to G-516, G-525, G-535).

use std::sync::Arc;

use super::member::{AWAY, ConsumerMember, MemberProtocol, Subscribed, by_topic};
use super::{Assignor, ConsumerGroup, ConsumerPolicy, ConsumerStep, Draft, MAX_NAMES, StepContext, TopicParts};
use crate::catalog::Catalog;
use crate::group::{AnyGroup, DepartureReason, GroupConfig};
use crate::{InstanceId, MemberId, PartitionId, Refusal, SortedMap, SortedSet, TopicId, TopicName};

const JOIN: i32 = 0;
const LEAVE: i32 = -1;

/// The epoch of a group before its first member, as in Kafka.
const FIRST_EPOCH: i32 = 1;

/// A field that is `None` has not changed since the member's last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatRequest {
    pub member: MemberId,
    /// 0 to join, -1 to leave, and -2 if a static member leaves and will be back.
    pub epoch: i32,
    pub instance: Option<InstanceId>,
    pub rack: Option<String>,
    pub client_id: String,
    /// "/" followed by the address, as Kafka's tools display it.
    pub client_host: String,
    pub rebalance_timeout_ms: Option<i32>,
    pub names: Option<SortedSet<TopicName>>,
    /// An empty pattern ends the subscription by pattern.
    pub pattern: Option<Arc<str>>,
    pub assignor: Option<String>,
    /// The partitions that the member is consuming.
    pub owned: Option<Vec<(TopicId, Vec<i32>)>>,
    /// Senders with equal values here may describe the same topics, so one match of a pattern serves them all.
    pub viewer: Arc<str>,
    /// The answer to [`HeartbeatOutcome::NeedsMatch`].
    pub matched: Option<MatchedTopics>,
}

/// The topics that match a pattern and that the member may describe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatchedTopics {
    pub pattern: Arc<str>,
    pub revision: u64,
    pub topics: SortedSet<TopicName>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeartbeatOutcome {
    Answered(HeartbeatReply),
    Refused(HeartbeatError),
    /// Nothing has changed. The caller must match the pattern against topics and ACLs of at least this revision, and
    /// repeat the request with the result. Matching takes too long for the coordinator's turn.
    NeedsMatch {
        pattern: Arc<str>,
        revision: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatReply {
    pub member: MemberId,
    pub epoch: i32,
    /// 0 for a member that has left.
    pub interval_ms: i32,
    /// `None` if the member has been told already (G-525).
    pub assignment: Option<Vec<TopicParts>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatError {
    pub refusal: Refusal,
    pub message: Option<String>,
}

impl HeartbeatError {
    pub fn new(refusal: Refusal, message: impl Into<String>) -> Self {
        Self { refusal, message: Some(message.into()) }
    }
}

impl From<Refusal> for HeartbeatError {
    fn from(refusal: Refusal) -> Self {
        let messages = [
            (Refusal::GroupIdNotFound, "There is no such group, or it is of another type."),
            (Refusal::UnknownMemberId, "The member is not in the group. It must join again."),
            (Refusal::FencedMemberEpoch, "This is not the member's epoch. It must drop its partitions and join again."),
            (Refusal::FencedInstanceId, "Another member has taken over this instance id."),
        ];
        let message = messages.into_iter().find(|(known, _)| *known == refusal).map(|(_, text)| text.to_owned());
        Self { refusal, message }
    }
}

impl HeartbeatRequest {
    /// Checks what needs no group (G-512).
    fn check(&self, policy: ConsumerPolicy) -> Result<(), HeartbeatError> {
        let joins = self.epoch == JOIN;
        let faults = [
            (self.member.is_empty(), "The member id is empty."),
            (self.instance.as_ref().is_some_and(InstanceId::is_empty), "The instance id is empty."),
            (self.rack.as_ref().is_some_and(String::is_empty), "The rack is empty."),
            (joins && self.rebalance_timeout_ms.is_none(), "A join needs a rebalance timeout."),
            (joins && !self.owned.as_ref().is_some_and(Vec::is_empty), "A join needs an empty list of partitions."),
            (joins && self.names.is_none() && self.pattern.is_none(), "A join needs topic names or a pattern."),
            (self.epoch == AWAY && self.instance.is_none(), "Member epoch -2 needs an instance id."),
            (self.names.as_ref().is_some_and(|names| names.len() > MAX_NAMES), "There are too many topic names."),
            (self.epoch < AWAY, "The member epoch is below -2."),
        ];
        if let Some((_, fault)) = faults.into_iter().find(|(applies, _)| *applies) {
            return Err(HeartbeatError::new(Refusal::InvalidRequest, fault));
        }
        if self.assignor.as_deref().is_some_and(|name| !Assignor::named(name).is_some_and(|it| policy.offers(it))) {
            let offered = if policy.has_no_other_assignor { policy.assignor.name() } else { "uniform and range" };
            return Err(HeartbeatError::new(Refusal::UnsupportedAssignor, format!("The assignors are {offered}.")));
        }
        Ok(())
    }

    /// Whether it repeats every field, as a client does after an error or a lost reply.
    fn is_full(&self) -> bool {
        self.rebalance_timeout_ms.is_some() && (self.names.is_some() || self.pattern.is_some()) && self.owned.is_some()
    }

    /// Partitions that no longer exist are left out, so nobody waits for their revocation.
    fn owned_parts(&self, catalog: &Catalog) -> Option<SortedSet<PartitionId>> {
        let topics = self.owned.as_ref()?.iter().filter_map(|(id, indexes)| Some((catalog.topic_by_id(*id)?, indexes)));
        Some(topics.flat_map(|(topic, indexes)| indexes.iter().filter_map(|index| topic.part(*index))).collect())
    }
}

impl ConsumerGroup {
    /// Handles ConsumerGroupHeartbeat for a group of either type, or for one that does not exist yet (G-513). There is
    /// a step only if the request is answered.
    pub fn heartbeat(
        group: Option<&AnyGroup>,
        request: &HeartbeatRequest,
        config: &GroupConfig,
        context: StepContext<'_>,
    ) -> (HeartbeatOutcome, Option<ConsumerStep>) {
        let draft = request.check(context.policy).and_then(|()| match (group, request.epoch) {
            (Some(AnyGroup::Consumer(group)), _) => Ok(group.draft(context)),
            (Some(AnyGroup::Classic(group)), JOIN) => Draft::upgrading(group, config, context),
            (None, JOIN) => Ok(Self::new(FIRST_EPOCH, context.now).draft(context)),
            (Some(AnyGroup::Share(_)), _) => Err(Refusal::GroupIdNotFound.into()),
            // Kafka's GROUP_ID_NOT_FOUND would end the client. With this code it joins again.
            (Some(AnyGroup::Classic(_)) | None, 1..) => Err(Refusal::UnknownMemberId.into()),
            (Some(AnyGroup::Classic(_)) | None, _) => Err(Refusal::GroupIdNotFound.into()),
        });
        let handled = draft.and_then(|draft| match request.epoch {
            LEAVE | AWAY => draft.leave(request),
            _ => draft.stay(request, config),
        });
        handled.unwrap_or_else(|error| (HeartbeatOutcome::Refused(error), None))
    }
}

type Handled = Result<(HeartbeatOutcome, Option<ConsumerStep>), HeartbeatError>;

impl Draft<'_> {
    fn leave(mut self, request: &HeartbeatRequest) -> Handled {
        let member = self.group.member(&request.member, request.instance.as_ref())?;
        if request.epoch == AWAY {
            // The client has stopped consuming, so only the partitions that it may keep stay reserved.
            let mut member = ConsumerMember { epoch: AWAY, previous_epoch: AWAY, ..ConsumerMember::clone(member) };
            member.revoking.clear();
            self.time_revocation(&member, false);
            self.group.put(member);
        } else {
            self.remove(&request.member, DepartureReason::Left(None));
        }
        let reply =
            HeartbeatReply { member: request.member.clone(), epoch: request.epoch, interval_ms: 0, assignment: None };
        Ok((HeartbeatOutcome::Answered(reply), Some(self.finish_removals())))
    }

    fn stay(mut self, request: &HeartbeatRequest, config: &GroupConfig) -> Handled {
        let id = &request.member;
        let context = self.context;
        let owned = request.owned_parts(context.catalog);
        let known = match request.epoch {
            JOIN => self.admit(request, config)?,
            _ => Some(self.check_epoch(request, owned.as_ref())?),
        };
        let before = known.clone().unwrap_or_else(|| Arc::new(ConsumerMember::new(id.clone())));
        let subscribed = match self.subscription(&before, request) {
            Ok(subscribed) => subscribed,
            Err(pattern) => return Ok((HeartbeatOutcome::NeedsMatch { pattern, revision: context.revision }, None)),
        };
        let moves_others = request.matched.as_ref().is_some_and(|fresh| self.share_match(fresh, &request.viewer));
        let member = updated(&before, request, subscribed, config);
        let old = &before.subscribed;
        let new = &member.subscribed;
        let resubscribes = !Arc::ptr_eq(old, new) && (old.names != new.names || old.pattern != new.pattern);
        let may_move = old != new || before.vote() != member.vote() || before.instance != member.instance;
        self.renew_session(id, member.session_timeout_ms);
        self.group.presences.update(id, |presence| presence.owed = None);
        self.group.put(member);
        if known.is_none() || resubscribes || !self.departures.is_empty() {
            self.raise_epoch();
        } else if may_move || moves_others {
            self.reassign();
        }
        self.follow_topics();
        self.reconcile(id, owned.as_ref());
        let reply = self.answer(&before, request, config)?;
        Ok((HeartbeatOutcome::Answered(reply), Some(self.finish())))
    }

    /// Makes room for a joining member, and returns the member that it continues, if any (G-514, G-516).
    fn admit(
        &mut self,
        request: &HeartbeatRequest,
        config: &GroupConfig,
    ) -> Result<Option<Arc<ConsumerMember>>, HeartbeatError> {
        let holder = request.instance.as_ref().and_then(|instance| self.group.holder(instance));
        if let Some(holder) = holder.filter(|holder| holder.id != request.member).cloned() {
            if holder.epoch != AWAY && !holder.is_classic() {
                let message = "Another member has this instance id, and has neither left nor timed out.";
                return Err(HeartbeatError::new(Refusal::UnreleasedInstanceId, message));
            }
            // The successor may have been a member under another instance id.
            self.remove(&request.member, DepartureReason::Left(None));
            return Ok(self.group.take(&holder.id));
        }
        let known = self.group.members.get(&request.member).cloned();
        if known.is_none() && self.group.members.len() >= config.consumer_max_size() {
            let message =
                format!("The group has {} members, which is groups.consumer_max_size.", config.consumer_max_size());
            return Err(HeartbeatError::new(Refusal::GroupMaxSizeReached, message));
        }
        Ok(known)
    }

    /// Accepts the member's epoch, or its previous one if the member has only missed a reply (G-515).
    fn check_epoch(
        &self,
        request: &HeartbeatRequest,
        owned: Option<&SortedSet<PartitionId>>,
    ) -> Result<Arc<ConsumerMember>, Refusal> {
        let member = self.group.member(&request.member, request.instance.as_ref())?;
        let owns_only_its_own =
            || owned.is_some_and(|owned| owned.iter().all(|part| member.held_since(*part).is_some()));
        if request.epoch == member.epoch || (request.epoch == member.previous_epoch && owns_only_its_own()) {
            Ok(Arc::clone(member))
        } else {
            Err(Refusal::FencedMemberEpoch)
        }
    }

    /// Returns the subscription after this request, or the pattern that must be matched first.
    fn subscription(
        &mut self,
        before: &ConsumerMember,
        request: &HeartbeatRequest,
    ) -> Result<Arc<Subscribed>, Arc<str>> {
        // A join states the whole subscription.
        let old = if request.epoch == JOIN { Arc::default() } else { Arc::clone(&before.subscribed) };
        let pattern = request.pattern.clone().or_else(|| old.pattern.clone()).filter(|pattern| !pattern.is_empty());
        let revision = self.context.revision;
        let matched_at = self
            .group
            .presences
            .get(&request.member)
            .filter(|presence| presence.viewer.as_ref() == Some(&request.viewer))
            .and_then(|presence| presence.matched_at);
        let fresh = request.matched.as_ref().filter(|matched| Some(&matched.pattern) == pattern.as_ref());
        let none = SortedSet::new();
        let matched = match (&pattern, fresh) {
            (None, _) => &none,
            (Some(_), Some(fresh)) => {
                self.group.presences.update(&request.member, |presence| {
                    presence.matched_at = Some(fresh.revision);
                    presence.viewer = Some(Arc::clone(&request.viewer));
                });
                &fresh.topics
            }
            (Some(_), None) if pattern == old.pattern && matched_at == Some(revision) => &old.matched,
            (Some(pattern), None) => return Err(Arc::clone(pattern)),
        };
        if request.names.is_none() && pattern == old.pattern && fresh.is_none() {
            return Ok(old);
        }
        let names = request.names.as_ref().unwrap_or(&old.names).clone();
        Ok(Arc::new(Subscribed { names, pattern, matched: matched.clone() }))
    }

    /// Gives a match to all members that would find the same, so that a new topic costs a group one match and one
    /// assignment. Returns whether a subscription changed.
    fn share_match(&mut self, fresh: &MatchedTopics, viewer: &Arc<str>) -> bool {
        let mut renewed: SortedMap<*const Subscribed, Option<Arc<Subscribed>>> = SortedMap::new();
        let members = self.group.members.clone();
        for member in members.values().filter(|member| member.subscribed.pattern.as_ref() == Some(&fresh.pattern)) {
            let presence = self.group.presences.get(&member.id);
            if !presence.is_some_and(|it| it.viewer.as_ref() == Some(viewer) && it.matched_at < Some(fresh.revision)) {
                continue;
            }
            self.group.presences.update(&member.id, |presence| presence.matched_at = Some(fresh.revision));
            let Subscribed { names, pattern, matched } = &*member.subscribed;
            let renew = || {
                Arc::new(Subscribed { names: names.clone(), pattern: pattern.clone(), matched: fresh.topics.clone() })
            };
            let entry = renewed.entry(Arc::as_ptr(&member.subscribed));
            if let Some(subscribed) = entry.or_insert_with(|| (*matched != fresh.topics).then(renew)) {
                self.group
                    .insert(ConsumerMember { subscribed: Arc::clone(subscribed), ..ConsumerMember::clone(member) });
            }
        }
        renewed.values().any(Option::is_some)
    }

    fn answer(
        &mut self,
        before: &ConsumerMember,
        request: &HeartbeatRequest,
        config: &GroupConfig,
    ) -> Result<HeartbeatReply, Refusal> {
        let member = Arc::clone(self.group.member(&request.member, None)?);
        let is_behind = request.epoch != before.epoch;
        let is_news = request.is_full() || is_behind || !member.assigned.keys().eq(before.assigned.keys());
        if member.epoch != request.epoch {
            self.group.put(ConsumerMember { previous_epoch: request.epoch, ..ConsumerMember::clone(&member) });
        }
        Ok(HeartbeatReply {
            member: member.id.clone(),
            epoch: member.epoch,
            interval_ms: config.consumer_heartbeat_interval_ms,
            assignment: is_news.then(|| by_topic(member.assigned.keys(), self.context.catalog)),
        })
    }
}

fn updated(
    before: &ConsumerMember,
    request: &HeartbeatRequest,
    subscribed: Arc<Subscribed>,
    config: &GroupConfig,
) -> ConsumerMember {
    let kept_vote = before.vote().filter(|_| request.epoch != JOIN);
    ConsumerMember {
        id: request.member.clone(),
        instance: request.instance.clone().or_else(|| before.instance.clone()),
        rack: request.rack.clone().or_else(|| before.rack.clone()),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        session_timeout_ms: config.consumer_session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms.map_or(before.rebalance_timeout_ms, |ms| ms.max(0)),
        protocol: MemberProtocol::Consumer {
            assignor: request.assignor.as_deref().and_then(Assignor::named).or(kept_vote),
        },
        subscribed,
        ..before.clone()
    }
}
