//! DeleteGroups (42).

use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId as WireGroup};

use oncelog_engine::access::Operation;
use oncelog_engine::{GroupId, SortedSet};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::split;

#[cfg(test)]
mod tests;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DeleteGroupsRequest = call.decode()?;
    let (names, denied) = split(distinct(request.groups_names), |name| call.rights(ctx).group(Operation::Delete, name));
    let ids: Vec<GroupId> = names.iter().map(|name| GroupId::from(name.as_str())).collect();
    let deleted = if ids.is_empty() { Ok(Vec::new()) } else { ctx.broker.delete_groups(&call.author(), ids).await };
    let deleted = deleted.unwrap_or_else(|refusal| vec![Err(refusal); names.len()]);
    let denied = denied.into_iter().map(|(name, refusal)| (name, Err(refusal)));
    let mut codes = Codes::new(ctx, call);
    let results = names.into_iter().zip(deleted).chain(denied).map(|(name, deleted)| {
        DeletableGroupResult::default().with_group_id(name).with_error_code(codes.of(deleted.err()))
    });
    call.encode(&DeleteGroupsResponse::default().with_results(results.collect()))
}

/// Removes duplicates and keeps the order, so a repeated group is deleted and reported once (G-465).
fn distinct(names: Vec<WireGroup>) -> Vec<WireGroup> {
    let mut seen = SortedSet::new();
    names.into_iter().filter(|name| seen.insert(name.clone())).collect()
}
