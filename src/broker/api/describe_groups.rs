//! DescribeGroups (15).

use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId as WireGroup};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::group::{GroupDescription, MemberDescription};
use oncelog_engine::{GroupId, Refusal, SortedSet};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::split;

#[cfg(test)]
mod tests;

/// The first version with an error for an unknown group. Older versions report only the state `Dead` (G-462).
const NOT_FOUND_ERROR_SINCE: i16 = 6;

/// The state reported for a group that does not exist.
const DEAD: &str = "Dead";

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeGroupsRequest = call.decode()?;
    let rights = call.rights(ctx);
    let (ids, denied) = split(distinct(&request.groups), |id| rights.group(Operation::Describe, id.as_str()));
    let denied = denied.into_iter().map(|(id, refusal)| (id, Err(refusal)));
    let described = if ids.is_empty() { Ok(Vec::new()) } else { ctx.broker.describe_groups(ids.clone()).await };
    let described = match described {
        Ok(described) => described.into_iter().map(|(id, group)| (id, Ok(group))).collect(),
        Err(refusal) => ids.into_iter().map(|id| (id, Err(refusal))).collect::<Vec<_>>(),
    };
    let mut codes = Codes::new(ctx, call);
    let groups = denied.chain(described).map(|(id, described)| {
        let mut group = match described {
            Ok(Some(group)) => known(group),
            Ok(None) if call.version >= NOT_FOUND_ERROR_SINCE => {
                let message =
                    StrBytes::from_string(format!("Group {} not found, or it is not a classic group.", id.as_str()));
                let code = codes.of(Some(Refusal::GroupIdNotFound));
                dead().with_error_code(code).with_error_message(Some(message))
            }
            Ok(None) => dead(),
            Err(refusal) => DescribedGroup::default().with_error_code(codes.of(Some(refusal))),
        };
        // Versions before 3 lack this field, and the codec then accepts only its default.
        if request.include_authorized_operations && group.error_code == 0 {
            group.authorized_operations = rights.operations(ResourceType::Group, id.as_str());
        }
        group.with_group_id(convert::text(id.as_str()).into())
    });
    call.encode(&DescribeGroupsResponse::default().with_groups(groups.collect()))
}

/// Removes duplicates and keeps the order, because a name of a few bytes produces kilobytes of response.
pub(super) fn distinct(groups: &[WireGroup]) -> Vec<GroupId> {
    let mut seen = SortedSet::new();
    groups.iter().filter(|id| seen.insert(id.as_str())).map(|id| GroupId::from(id.as_str())).collect()
}

fn known(group: GroupDescription) -> DescribedGroup {
    DescribedGroup::default()
        .with_error_message(None)
        .with_group_state(StrBytes::from_static_str(group.state))
        .with_protocol_type(StrBytes::from_string(group.protocol_type))
        .with_protocol_data(StrBytes::from_string(group.protocol))
        .with_members(group.members.into_iter().map(member).collect())
}

fn dead() -> DescribedGroup {
    DescribedGroup::default().with_group_state(StrBytes::from_static_str(DEAD))
}

/// The instance id is encoded from version 4 on.
fn member(member: MemberDescription) -> DescribedGroupMember {
    DescribedGroupMember::default()
        .with_member_id(convert::text(member.member.as_str()))
        .with_group_instance_id(convert::instance_text(member.instance.as_ref()))
        .with_client_id(StrBytes::from_string(member.client_id))
        .with_client_host(StrBytes::from_string(member.client_host))
        .with_member_metadata(member.metadata)
        .with_member_assignment(member.assignment)
}
