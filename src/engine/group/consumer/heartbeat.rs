//! ConsumerGroupHeartbeat: joins, subscriptions, acknowledgments and leaves (G-512 to G-516, G-525, G-535).

use std::sync::Arc;

use super::member::{ConsumerMember, MemberProtocol, Subscribed, TopicSubscriber, by_topic};
use super::{ConsumerAssignor, ConsumerGroup, ConsumerGroupPolicy, Draft, MAX_NAMES, TopicParts};
use crate::catalog::Catalog;
use crate::group::epochs::{
    AWAY, EpochStep, GroupProtocolKind, GroupStepContext, HeartbeatError, HeartbeatSender, JOIN, LEAVE,
};
use crate::group::{AnyGroup, GroupConfig};
use crate::{MemberId, PartitionId, Refusal, SortedMap, SortedSet, TopicId, TopicName};

/// A field that is `None` has not changed since the member's last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatRequest {
    pub sender: HeartbeatSender,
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

impl HeartbeatRequest {
    /// Checks what needs no group (G-512).
    fn check(&self, policy: ConsumerGroupPolicy) -> Result<(), HeartbeatError> {
        let joins = self.sender.epoch == JOIN;
        self.sender.check()?;
        HeartbeatError::unless_any([
            (joins && !self.owned.as_ref().is_some_and(Vec::is_empty), "A join needs an empty list of partitions."),
            (joins && self.names.is_none() && self.pattern.is_none(), "A join needs topic names or a pattern."),
            (self.names.as_ref().is_some_and(|names| names.len() > MAX_NAMES), "There are too many topic names."),
        ])?;
        if self
            .assignor
            .as_deref()
            .is_some_and(|name| !ConsumerAssignor::named(name).is_some_and(|it| policy.offers(it)))
        {
            let offered = if policy.has_no_other_assignor { policy.assignor.name() } else { "uniform and range" };
            return Err(HeartbeatError::new(Refusal::UnsupportedAssignor, format!("The assignors are {offered}.")));
        }
        Ok(())
    }

    /// Whether it repeats every field, as a client does after an error or a lost reply.
    fn is_full(&self) -> bool {
        let has_subscription = self.names.is_some() || self.pattern.is_some();
        self.sender.rebalance_timeout_ms.is_some() && has_subscription && self.owned.is_some()
    }

    /// Partitions that no longer exist are left out, so nobody waits for their revocation.
    fn owned_parts(&self, catalog: &Catalog) -> Option<SortedSet<PartitionId>> {
        let topics = self.owned.as_ref()?.iter().filter_map(|(id, indexes)| Some((catalog.topic_by_id(*id)?, indexes)));
        Some(topics.flat_map(|(topic, indexes)| indexes.iter().filter_map(|index| topic.part(*index))).collect())
    }
}

impl ConsumerGroup {
    /// Handles ConsumerGroupHeartbeat for a group of any type, or for one that does not exist yet (G-513). There is
    /// a step only if the request is answered.
    pub fn heartbeat(
        group: Option<&AnyGroup>,
        request: &HeartbeatRequest,
        config: &GroupConfig,
        context: GroupStepContext<'_>,
    ) -> (HeartbeatOutcome, Option<EpochStep>) {
        let epoch = request.sender.epoch;
        let draft = request.check(context.policy).and_then(|()| match group {
            Some(AnyGroup::Consumer(group)) => Ok(group.draft(context)),
            Some(AnyGroup::Classic(group)) if epoch == JOIN => Draft::upgrading(group, config, context),
            Some(_) | None => Ok(Self::in_place_of(group, epoch, context.now)?.draft(context)),
        });
        let handled = draft.and_then(|draft| match epoch {
            LEAVE | AWAY => draft.depart(&request.sender),
            _ => draft.stay(request, config),
        });
        handled.unwrap_or_else(|error| (HeartbeatOutcome::Refused(error), None))
    }
}

type Handled = Result<(HeartbeatOutcome, Option<EpochStep>), HeartbeatError>;

impl Draft<'_> {
    fn depart(mut self, sender: &HeartbeatSender) -> Handled {
        self.leave(sender)?;
        let reply =
            HeartbeatReply { member: sender.member.clone(), epoch: sender.epoch, interval_ms: 0, assignment: None };
        Ok((HeartbeatOutcome::Answered(reply), Some(TopicSubscriber::finish_removals(self))))
    }

    fn stay(mut self, request: &HeartbeatRequest, config: &GroupConfig) -> Handled {
        let id = &request.sender.member;
        let context = self.context;
        let owned = request.owned_parts(context.catalog);
        let max_size = config.consumer_max_size();
        let known = self.identify(&request.sender, owned.as_ref(), max_size, "groups.consumer_max_size")?;
        let before = known.clone().unwrap_or_else(|| Arc::new(ConsumerMember::new(id.clone())));
        let subscribed = match self.subscription(&before, request) {
            Ok(subscribed) => subscribed,
            Err(pattern) => return Ok((HeartbeatOutcome::NeedsMatch { pattern, revision: context.revision }, None)),
        };
        let moves_others = request.matched.as_ref().is_some_and(|fresh| self.share_match(fresh, &request.viewer));
        let member = updated(&before, request, subscribed, config);
        let old = &before.own.subscribed;
        let new = &member.own.subscribed;
        let resubscribes = !Arc::ptr_eq(old, new) && (old.names != new.names || old.pattern != new.pattern);
        let may_move = old != new || before.vote() != member.vote() || before.instance != member.instance;
        self.renew_session(id, member.session_timeout_ms);
        self.group.presences.update(id, |presence| presence.owed = None);
        self.group.put_subscriber(member);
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

    /// Returns the subscription after this request, or the pattern that must be matched first.
    fn subscription(
        &mut self,
        before: &ConsumerMember,
        request: &HeartbeatRequest,
    ) -> Result<Arc<Subscribed>, Arc<str>> {
        // A join states the whole subscription.
        let old = if request.sender.epoch == JOIN { Arc::default() } else { Arc::clone(&before.own.subscribed) };
        let pattern = request.pattern.clone().or_else(|| old.pattern.clone()).filter(|pattern| !pattern.is_empty());
        let revision = self.context.revision;
        let matched_at = self
            .group
            .presences
            .get(&request.sender.member)
            .filter(|presence| presence.notes.viewer.as_ref() == Some(&request.viewer))
            .and_then(|presence| presence.notes.revision);
        let fresh = request.matched.as_ref().filter(|matched| Some(&matched.pattern) == pattern.as_ref());
        let none = SortedSet::new();
        let matched = match (&pattern, fresh) {
            (None, _) => &none,
            (Some(_), Some(fresh)) => {
                self.group.presences.update(&request.sender.member, |presence| {
                    presence.notes.revision = Some(fresh.revision);
                    presence.notes.viewer = Some(Arc::clone(&request.viewer));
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
        for member in members.values().filter(|member| member.own.subscribed.pattern.as_ref() == Some(&fresh.pattern)) {
            let presence = self.group.presences.get(&member.id);
            if !presence
                .is_some_and(|it| it.notes.viewer.as_ref() == Some(viewer) && it.notes.revision < Some(fresh.revision))
            {
                continue;
            }
            self.group.presences.update(&member.id, |presence| presence.notes.revision = Some(fresh.revision));
            let Subscribed { names, pattern, matched } = &*member.own.subscribed;
            let renew = || {
                Arc::new(Subscribed { names: names.clone(), pattern: pattern.clone(), matched: fresh.topics.clone() })
            };
            let entry = renewed.entry(Arc::as_ptr(&member.own.subscribed));
            if let Some(subscribed) = entry.or_insert_with(|| (*matched != fresh.topics).then(renew)) {
                let own = TopicSubscriber { subscribed: Arc::clone(subscribed), ..member.own.clone() };
                self.group.put(ConsumerMember { own, ..ConsumerMember::clone(member) });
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
        let (member, has_changed) = self.tell(before, &request.sender)?;
        let is_news = has_changed || request.is_full();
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
    let kept_vote = before.vote().filter(|_| request.sender.epoch != JOIN);
    let assignor = request.assignor.as_deref().and_then(ConsumerAssignor::named).or(kept_vote);
    let own = TopicSubscriber { protocol: MemberProtocol::Consumer { assignor }, subscribed };
    request.sender.updated(before, own, config.consumer_session_timeout_ms)
}
