//! DescribeGroups and ListGroups (G-461 to G-464).

use bytes::Bytes;

use super::{ClassicGroup, GroupType, State};
use crate::fields::RowReader;
use crate::{InstanceId, MemberId, Now};

/// One entry of DescribeGroups. That API reports an unknown group as "Dead" (G-462).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    /// One of [`STATE_NAMES`].
    pub state: &'static str,
    /// Empty for a simple group, which only stores offsets (G-464).
    pub protocol_type: String,
    /// The chosen protocol. It is empty unless the group is Stable.
    pub protocol: String,
    pub members: Vec<MemberDescription>,
}

/// One entry of ListGroups. The fields are as in [`GroupDescription`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupListing {
    pub state: &'static str,
    pub protocol_type: String,
    pub group_type: GroupType,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    pub member: MemberId,
    pub instance: Option<InstanceId>,
    pub client_id: String,
    pub client_host: String,
    /// The member's metadata for the chosen protocol. It is empty unless the group is Stable.
    pub metadata: Bytes,
    pub assignment: Bytes,
}

impl MemberDescription {
    /// Parses a consumer assignment into topics and partitions, or returns `None`. The bytes come from the group
    /// leader, so no count in them is trusted.
    pub fn assigned(&self) -> Option<Vec<(&str, Vec<i32>)>> {
        let mut reader = RowReader::new(&self.assignment);
        let _version = reader.i16()?;
        let topics = reader.count()?;
        let mut assigned = Vec::new();
        for _ in 0..topics {
            let length = u16::from_be_bytes(reader.array()?);
            let name = reader.take(length.into())?;
            let count = reader.count()?;
            let partitions = reader.take(count.checked_mul(4)?)?;
            if !partitions.is_empty() {
                let partitions = partitions.as_chunks().0.iter().copied().map(i32::from_be_bytes);
                assigned.push((std::str::from_utf8(name).ok()?, partitions.collect()));
            }
        }
        Some(assigned)
    }
}

/// The states of all types of group.
pub const STATE_NAMES: [&str; 7] =
    ["Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Reconciling", "Assigning", "NotReady"];

/// Whether the oldest of the three newest rebalances began within the last minute.
pub(super) fn are_frequent([oldest, ..]: [Option<i64>; 3], now: Now) -> bool {
    oldest.is_some_and(|began| now.mono_ms.saturating_sub(began) < 60_000)
}

impl ClassicGroup {
    pub fn member_count(&self) -> usize {
        self.sessions.len()
    }

    /// Whether it has members, and has begun three generations within the last minute.
    pub fn keeps_rebalancing(&self, now: Now) -> bool {
        !self.is_empty() && are_frequent(self.rebalances, now)
    }

    /// The state's name, as Kafka spells it (G-461).
    pub fn state_name(&self) -> &'static str {
        match &self.state {
            State::Empty { .. } => "Empty",
            State::Preparing(_) => "PreparingRebalance",
            State::Completing(_) => "CompletingRebalance",
            State::Stable(_) => "Stable",
        }
    }

    /// Returns a type such as "consumer", or "" for a simple group. It is kept when the members leave (O-652).
    pub fn protocol_type(&self) -> &str {
        self.protocol_type.as_deref().unwrap_or_default()
    }

    pub fn describe(&self) -> GroupDescription {
        let protocol = match &self.state {
            State::Stable(stable) => Some(&*stable.elected.protocol),
            State::Empty { .. } | State::Preparing(_) | State::Completing(_) => None,
        };
        let members = self.roster.iter().map(|m| MemberDescription {
            member: m.id.clone(),
            instance: m.instance.clone(),
            client_id: m.client_id.clone(),
            client_host: m.client_host.clone(),
            metadata: protocol.map(|protocol| m.metadata(protocol)).unwrap_or_default(),
            assignment: m.assignment.clone(),
        });
        GroupDescription {
            state: self.state_name(),
            protocol_type: self.protocol_type().to_owned(),
            protocol: protocol.unwrap_or_default().to_owned(),
            members: members.collect(),
        }
    }
}
