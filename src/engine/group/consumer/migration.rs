//! Converts a group between the protocols while its members keep consuming (G-561, G-565).
//!
//! Generations and epochs are one sequence, so a commit from before a conversion is never taken for a later one.

use std::sync::Arc;

use super::member::{ConsumerMember, MemberProtocol, Subscribed, TopicSubscriber};
use super::{ConsumerGroup, ConsumerGroupPolicy, Draft, ProtocolMigration, embedded};
use crate::group::epochs::{FIRST_EPOCH, GroupStepContext, HeartbeatError};
use crate::group::roster::Members;
use crate::group::{CONSUMER, ClassicGroup, GroupConfig, StoredGroupState};
use crate::{PartitionId, Refusal, SortedSet};

impl<'a> Draft<'a> {
    /// Converts a classic group. Its parked requests get REBALANCE_IN_PROGRESS, and its members then join again.
    pub(super) fn upgrading(
        classic: &ClassicGroup,
        config: &GroupConfig,
        context: GroupStepContext<'a>,
    ) -> Result<Self, HeartbeatError> {
        let refused = |why: &str| {
            let message =
                format!("This classic group cannot change to the consumer protocol while it has members: {why}.");
            HeartbeatError::new(Refusal::GroupIdNotFound, message)
        };
        if !classic.is_empty() && classic.protocol_type() != CONSUMER {
            return Err(refused("they are not consumers"));
        }
        if !classic.is_empty() && !context.policy.allows(ProtocolMigration::Upgrade) {
            return Err(refused("groups.consumer_migration_policy forbids it"));
        }
        if classic.roster.len() > config.consumer_max_size() {
            return Err(refused("there are more than groups.consumer_max_size"));
        }
        let members = converted(classic, context).ok_or_else(|| refused("they use a custom assignor or format"))?;
        let mut draft = ConsumerGroup::new(classic.generation.max(FIRST_EPOCH), context.now).draft(context);
        draft.replies = classic.release_parked(Refusal::RebalanceInProgress).replies;
        draft.group.adopt_all(members, context.now);
        Ok(draft)
    }
}

/// Returns the members with the partitions that each may be consuming.
fn converted(classic: &ClassicGroup, context: GroupStepContext<'_>) -> Option<Vec<ConsumerMember>> {
    let epoch = classic.generation;
    let mut members = Vec::new();
    let mut claims = Vec::new();
    let mut taken: SortedSet<PartitionId> = SortedSet::new();
    for member in classic.roster.iter() {
        let subscription = embedded::subscription(&member.protocols, context.catalog)?;
        let mut target = embedded::assignment(&member.assignment, &member.protocols, context.catalog)?;
        target.retain(|part| taken.insert(*part));
        claims.push(subscription.owned);
        members.push(ConsumerMember {
            instance: member.instance.clone(),
            rack: subscription.rack,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: member.session_timeout_ms,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            own: TopicSubscriber {
                protocol: MemberProtocol::Classic { protocols: member.protocols.clone() },
                subscribed: Arc::new(Subscribed { names: subscription.names, ..Subscribed::default() }),
            },
            epoch,
            previous_epoch: epoch,
            target,
            ..ConsumerMember::new(member.id.clone())
        });
    }
    // During a rebalance, a cooperative consumer keeps consuming partitions that are in no assignment.
    for (member, claimed) in members.iter_mut().zip(claims) {
        member.target.extend(claimed.into_iter().filter(|part| taken.insert(*part)));
        member.assigned = member.target.iter().map(|part| (*part, epoch)).collect();
    }
    Some(members)
}

impl ConsumerGroup {
    /// Whether only classic members are left, and all have the group epoch. A classic group has one generation, so a
    /// member with an older epoch would be fenced and could not commit what it has processed.
    pub(super) fn can_downgrade(&self, policy: ConsumerGroupPolicy) -> bool {
        policy.allows(ProtocolMigration::Downgrade)
            && !self.is_empty()
            && self.members.values().all(|member| member.is_classic() && member.epoch == self.epoch)
    }

    /// Returns the classic group that this one becomes, if it can. That group begins with a rebalance.
    pub(super) fn downgraded(&self, context: GroupStepContext<'_>) -> Option<ClassicGroup> {
        let leader = self.members.keys().next().filter(|_| self.can_downgrade(context.policy))?.clone();
        let classic = |(order, member): (u64, &Arc<ConsumerMember>)| {
            (member.id.clone(), Arc::new(member.to_classic(order, member.embedded_assignment(context.catalog))))
        };
        let members: Members = (0..).zip(self.members.values()).map(classic).collect();
        let state = StoredGroupState::Stable { leader, protocol: Arc::from(""), members: Arc::new(members) };
        Some(ClassicGroup::restored(self.classic_row(state), context.now))
    }
}
