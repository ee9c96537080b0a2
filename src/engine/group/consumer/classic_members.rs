//! Members of the classic protocol in a group of the consumer protocol (G-562 to G-564).
//!
//! JoinGroup stands for a heartbeat with the member's subscription and partitions, and SyncGroup fetches the result.
//! The member's generation is its member epoch. REBALANCE_IN_PROGRESS calls it back for its next step.

use std::sync::Arc;

use bytes::Bytes;

use super::embedded::{self, EmbeddedSubscription};
use super::member::{ConsumerMember, MemberProtocol, Subscribed, TopicSubscriber, by_topic};
use super::{ConsumerGroup, Draft};
use crate::catalog::Catalog;
use crate::group::epochs::{EpochStep, GroupProtocolKind, GroupStepContext, Owed, after};
use crate::group::join::check_session;
use crate::group::{CONSUMER, GroupConfig, GroupReply, JoinReply, JoinRequest, JoinVersion, SyncReply, SyncRequest};
use crate::{MemberClaim, MemberId, Refusal, ReplyTo, SortedSet};

impl ConsumerGroup {
    /// Handles JoinGroup. The member is never the leader, so it goes on to SyncGroup at once.
    pub fn join(
        &self,
        join: &JoinRequest,
        reply: ReplyTo,
        config: &GroupConfig,
        context: GroupStepContext<'_>,
    ) -> EpochStep {
        let mut draft = self.draft(context);
        let joined = draft.join(join, config).unwrap_or_else(|refusal| {
            let id = if refusal == Refusal::MemberIdRequired { &join.fresh_member } else { &join.member };
            JoinReply::refused(refusal, id.clone())
        });
        draft.replies.push((reply, joined.into()));
        draft.finish()
    }

    pub fn sync(&self, sync: &SyncRequest, reply: ReplyTo, context: GroupStepContext<'_>) -> EpochStep {
        let mut draft = self.draft(context);
        let synced = draft.sync(sync).unwrap_or_else(SyncReply::refused);
        draft.replies.push((reply, synced.into()));
        draft.finish()
    }

    /// Handles the classic Heartbeat. The session is renewed even if the reply is REBALANCE_IN_PROGRESS.
    pub(crate) fn classic_heartbeat(
        &self,
        claim: &MemberClaim,
        reply: ReplyTo,
        context: GroupStepContext<'_>,
    ) -> EpochStep {
        let mut draft = self.draft(context);
        let result = draft.visit(claim).and_then(|member| {
            let group = &draft.group;
            let has_next_step = member.epoch != group.epoch || !group.released_to(&member).is_empty();
            if has_next_step { Err(draft.call_back(&member)) } else { Ok(()) }
        });
        draft.replies.push((reply, GroupReply::Heartbeat(result)));
        draft.finish()
    }

    /// Whether all other classic members support one of the protocols, so that the group can become classic again.
    fn shares_protocol(&self, join: &JoinRequest, continued: Option<&MemberId>) -> bool {
        let mut common: SortedSet<&str> = join.protocols.iter().map(|(name, _)| name.as_str()).collect();
        let others = self.members.values().filter(|member| Some(&member.id) != continued);
        for protocols in others.filter_map(|member| member.own.classic_protocols()) {
            common = protocols.iter().map(|(name, _)| name.as_str()).filter(|name| common.contains(name)).collect();
        }
        !common.is_empty()
    }

    /// Returns the member that a JoinGroup continues, or `None` if it adds one.
    fn continued_by(
        &self,
        join: &JoinRequest,
        subscription: &EmbeddedSubscription,
    ) -> Result<Option<&Arc<ConsumerMember>>, Refusal> {
        match (join.member.is_empty(), &join.instance) {
            (true, None) if join.version >= JoinVersion::V4 => Err(Refusal::MemberIdRequired),
            (true, None) => Ok(None),
            (true, Some(instance)) => Ok(self.holder(instance)),
            // Issued ids are not remembered, so an unknown one is taken as new. But a member that brings partitions
            // along has been removed, and must learn that it has lost them.
            (false, None) if !self.members.contains_key(&join.member) && subscription.owned.is_empty() => Ok(None),
            (false, instance) => self.member(&join.member, instance.as_ref()).map(Some),
        }
    }
}

impl ConsumerMember {
    /// Returns the assignment as SyncGroup carries it.
    pub(super) fn embedded_assignment(&self, catalog: &Catalog) -> Bytes {
        embedded::encode_assignment(
            &by_topic(self.assigned.keys(), catalog),
            self.own.classic_protocols().unwrap_or_default(),
        )
    }

    fn first_protocol(&self) -> Option<Arc<str>> {
        self.own.classic_protocols()?.first().map(|(name, _)| Arc::from(name.as_str()))
    }
}

impl Draft<'_> {
    /// A refusal leaves the draft unchanged.
    fn join(&mut self, join: &JoinRequest, config: &GroupConfig) -> Result<JoinReply, Refusal> {
        check_session(join, config)?;
        let subscription = embedded::subscription(&join.protocols, self.context.catalog);
        let subscription =
            subscription.filter(|_| join.protocol_type == CONSUMER).ok_or(Refusal::InconsistentGroupProtocol)?;
        let known = self.group.continued_by(join, &subscription).map(Option::<&_>::cloned);
        let continued = known.as_ref().ok().and_then(Option::as_ref).map(|member| &member.id);
        if continued.is_none() && self.group.members.len() >= config.consumer_max_size() {
            return Err(Refusal::GroupMaxSizeReached);
        }
        if !self.group.shares_protocol(join, continued) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        let known = known?;
        let id = if join.member.is_empty() { &join.fresh_member } else { &join.member };
        let before = known.clone().unwrap_or_else(|| Arc::new(ConsumerMember::new(id.clone())));
        if before.id != *id {
            self.group.take(&before.id);
        }
        let EmbeddedSubscription { names, owned, rack } = subscription;
        let member = ConsumerMember {
            id: id.clone(),
            instance: join.instance.clone().or_else(|| before.instance.clone()),
            rack,
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            session_timeout_ms: join.session_timeout_ms,
            rebalance_timeout_ms: join.rebalance_timeout_ms.max(0),
            own: TopicSubscriber {
                protocol: MemberProtocol::Classic { protocols: join.protocols.clone() },
                subscribed: Arc::new(Subscribed { names, ..Subscribed::default() }),
            },
            ..ConsumerMember::clone(&before)
        };
        let resubscribes = before.own.subscribed != member.own.subscribed;
        let protocol = member.first_protocol();
        self.renew_session(id, member.session_timeout_ms);
        let until_ms = after(self.context.now, member.rebalance_timeout_ms);
        self.group.presences.update(id, |presence| presence.owed = Some(Owed::Sync { until_ms }));
        self.group.put_subscriber(member);
        if known.is_none() || resubscribes {
            self.raise_epoch();
        } else if before.vote().is_some() {
            self.reassign();
        }
        self.follow_topics();
        self.reconcile(id, Some(&owned));
        Ok(JoinReply {
            refusal: None,
            generation: self.group.members.get(id).map_or(-1, |member| member.epoch),
            protocol_type: Some(Arc::from(CONSUMER)),
            protocol,
            leader: MemberId::from(""),
            member: id.clone(),
            members: Vec::new(),
            skip_assignment: false,
        })
    }

    fn sync(&mut self, sync: &SyncRequest) -> Result<SyncReply, Refusal> {
        let member = self.visit(&sync.claim)?;
        let protocol = member.first_protocol();
        if sync.protocol_type.as_deref().is_some_and(|claimed| claimed != CONSUMER)
            || sync.protocol.as_deref().is_some_and(|claimed| Some(claimed) != protocol.as_deref())
        {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        // A member that must give up partitions learns which from this assignment, and then joins again by itself.
        if member.epoch != self.group.epoch && member.revoking.is_empty() {
            return Err(self.call_back(&member));
        }
        self.group.presences.update(&member.id, |presence| presence.owed = None);
        let assignment = member.embedded_assignment(self.context.catalog);
        Ok(SyncReply { refusal: None, protocol_type: Some(Arc::from(CONSUMER)), protocol, assignment })
    }

    /// Checks the claim of a SyncGroup or Heartbeat, renews the session and returns the member.
    fn visit(&mut self, claim: &MemberClaim) -> Result<Arc<ConsumerMember>, Refusal> {
        let member = self.group.member(&claim.member, claim.instance.as_ref())?;
        if !member.is_classic() {
            return Err(Refusal::UnknownMemberId);
        }
        if claim.generation != member.epoch {
            return Err(Refusal::IllegalGeneration);
        }
        self.renew_session(&claim.member, member.session_timeout_ms);
        self.follow_topics();
        self.group.member(&claim.member, None).cloned()
    }

    /// Asks the member to join again. Its time for that counts from the first such request.
    fn call_back(&mut self, member: &ConsumerMember) -> Refusal {
        let until_ms = after(self.context.now, member.rebalance_timeout_ms);
        self.group.presences.update(&member.id, |presence| {
            if !matches!(presence.owed, Some(Owed::Join { .. })) {
                presence.owed = Some(Owed::Join { until_ms });
            }
        });
        Refusal::RebalanceInProgress
    }
}
