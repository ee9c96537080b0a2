//! ListGroups (16).

use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::group::GroupListing;
use oncelog_engine::{GroupId, SortedMap};

use super::convert;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

#[cfg(test)]
mod tests;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ListGroupsRequest = call.decode()?;
    let rights = call.rights(ctx);
    let all_visible = rights.allow_on_cluster(Operation::Describe);
    if !all_visible && !rights.may_describe_any(ResourceType::Group) {
        return call.encode(&ListGroupsResponse::default());
    }
    let (groups, refusal) = match ctx.broker.list_groups().await {
        Ok(groups) => (groups, None),
        Err(refusal) => (Vec::new(), Some(refusal)),
    };
    let visible =
        groups.into_iter().filter(|(id, _)| all_visible || rights.may_describe(ResourceType::Group, id.as_str()));
    // The filters may be long, and there are few combinations of state and type.
    let mut verdicts = SortedMap::new();
    let mut is_kept = |group: &GroupListing| {
        *verdicts.entry((group.state, group.group_type.name())).or_insert_with(|| keeps(&request, group))
    };
    let kept = visible.filter(|(_, group)| is_kept(group)).map(|(id, group)| listed(&id, group));
    let response =
        ListGroupsResponse::default().with_error_code(Codes::new(ctx, call).of(refusal)).with_groups(kept.collect());
    call.encode(&response)
}

/// Applies the request's filters (G-463). An empty filter matches everything, and an unknown name matches nothing.
/// Whitespace is trimmed from states but not from types.
fn keeps(request: &ListGroupsRequest, group: &GroupListing) -> bool {
    let state = |requested: &StrBytes| requested.trim().eq_ignore_ascii_case(group.state);
    let kind = |requested: &StrBytes| requested.eq_ignore_ascii_case(group.group_type.name());
    (request.states_filter.is_empty() || request.states_filter.iter().any(state))
        && (request.types_filter.is_empty() || request.types_filter.iter().any(kind))
}

/// The codec omits the state and the type in versions without those fields.
fn listed(id: &GroupId, group: GroupListing) -> ListedGroup {
    ListedGroup::default()
        .with_group_id(convert::text(id.as_str()).into())
        .with_protocol_type(StrBytes::from_string(group.protocol_type))
        .with_group_state(StrBytes::from_static_str(group.state))
        .with_group_type(StrBytes::from_static_str(group.group_type.name()))
}
