//! ConsumerGroupDescribe, and the view that the console shares with classic groups (G-537, G-571).

use std::sync::Arc;

use bytes::Bytes;

use super::member::{ConsumerMember, by_topic};
use super::{ConsumerAssignor, ConsumerGroup, ConsumerGroupPolicy, TopicParts};
use crate::catalog::Catalog;
use crate::group::{CONSUMER, GroupDescription, GroupType, MemberDescription};
use crate::{InstanceId, MemberId, TopicName};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupDescription {
    pub state: &'static str,
    /// The group epoch, which is also the epoch of the targets.
    pub epoch: i32,
    pub assignor: ConsumerAssignor,
    pub members: Vec<ConsumerMemberDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerMemberDescription {
    pub member: MemberId,
    pub instance: Option<InstanceId>,
    pub rack: Option<String>,
    pub epoch: i32,
    pub client_id: String,
    pub client_host: String,
    pub names: Vec<TopicName>,
    pub pattern: Option<Arc<str>>,
    /// It includes what the member has yet to give up.
    pub assigned: Vec<TopicParts>,
    pub target: Vec<TopicParts>,
    /// The protocol that the member speaks.
    pub protocol: GroupType,
}

impl ConsumerGroup {
    /// The state's name, as Kafka spells it.
    pub fn state_name(&self) -> &'static str {
        if self.is_empty() {
            "Empty"
        } else if self.is_reconciled() {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    pub fn describe(&self, catalog: &Catalog, policy: ConsumerGroupPolicy) -> ConsumerGroupDescription {
        let describe = |member: &Arc<ConsumerMember>| ConsumerMemberDescription {
            member: member.id.clone(),
            instance: member.instance.clone(),
            rack: member.rack.clone(),
            epoch: member.epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            names: member.own.subscribed.names.iter().cloned().collect(),
            pattern: member.own.subscribed.pattern.clone(),
            assigned: by_topic(member.held(), catalog),
            target: by_topic(&member.target, catalog),
            protocol: if member.is_classic() { GroupType::Classic } else { GroupType::Consumer },
        };
        let members = self.members.values().map(describe).collect();
        ConsumerGroupDescription {
            state: self.state_name(),
            epoch: self.epoch,
            assignor: self.assignor(policy),
            members,
        }
    }

    /// Describes it in the terms of a classic group, with the assignor as its protocol.
    pub(crate) fn describe_as_classic(&self, catalog: &Catalog, policy: ConsumerGroupPolicy) -> GroupDescription {
        let describe = |member: &Arc<ConsumerMember>| MemberDescription {
            member: member.id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: Bytes::new(),
            assignment: member.embedded_assignment(catalog),
        };
        GroupDescription {
            state: self.state_name(),
            protocol_type: CONSUMER.to_owned(),
            protocol: self.assignor(policy).name().to_owned(),
            members: self.members.values().map(describe).collect(),
        }
    }
}
