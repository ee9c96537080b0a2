//! DescribeConfigs (32).

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_config::HostPort;
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{ConfigEntry, ConfigSynonym, ConfigValue, ResourceKind, TopicDefaults};
use oncelog_engine::{Refusal, SortedSet};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::large_responses::{ListResponse, TOO_LARGE};
use super::rights::DENIED;

#[cfg(test)]
mod tests;

/// The most groups and subscriptions in a request. Any name gets their defaults, which take a hundred times its size.
const MAX_NAMED_FREELY: usize = 1_000;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeConfigsRequest = call.decode()?;
    let all_known = request.resources.iter().all(|one| ResourceKind::from_code(one.resource_type).is_some());
    let mut codes = Codes::new(ctx, call);
    let mut results = ListResponse::new(ctx, call);
    let mut named_freely = 0..MAX_NAMED_FREELY;
    for resource in distinct(&request.resources) {
        let described = match ResourceKind::from_code(resource.resource_type).filter(|_| all_known) {
            None => Err((Refusal::InvalidRequest, "The request has an unknown resource type.".to_owned())),
            Some(ResourceKind::Group | ResourceKind::ClientMetrics) if named_freely.next().is_none() => {
                Err((Refusal::InvalidRequest, format!("At most {MAX_NAMED_FREELY} of these fit in a request.")))
            }
            Some(kind) => match results.admit(0) {
                Ok(()) => describe(ctx, call, kind, resource).await,
                Err(refusal) => Err((refusal, TOO_LARGE.to_owned())),
            },
        };
        results.push(&match described {
            Ok(entries) => success(resource, entries, &request),
            Err((refusal, message)) => failure(resource, codes.of(Some(refusal)), message),
        })?;
        tokio::task::coop::consume_budget().await;
    }
    Ok(results.finish())
}

async fn describe(
    ctx: &Ctx,
    call: &Call,
    kind: ResourceKind,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, (Refusal, String)> {
    let keys = keys(resource);
    let name = resource.resource_name.as_str();
    let allowed = call.rights(ctx).configs(Operation::DescribeConfigs, resource.resource_type, name);
    allowed.map_err(|refusal| (refusal, DENIED.to_owned()))?;
    let follower = if kind == ResourceKind::Broker { of_follower(ctx, name) } else { None };
    let defaults = follower.as_ref().unwrap_or_else(|| ctx.broker.defaults());
    let described = ctx.broker.catalog().describe(kind, name, keys.as_deref(), defaults);
    let entries = described.map_err(|refused| (refused.refusal, refused.message))?;
    match kind {
        ResourceKind::Topic | ResourceKind::Broker | ResourceKind::BrokerLogger => Ok(entries),
        ResourceKind::ClientMetrics => {
            Ok(ctx.broker.access().subscriptions.get(name).describe(&keys.unwrap_or_default()))
        }
        ResourceKind::Group => (ctx.broker.group_configs(name.into(), keys.unwrap_or_default()).await)
            .map_err(|_stopping| (Refusal::RequestTimedOut, "The broker is stopping.".to_owned())),
    }
}

/// Returns the configs of another broker of the cluster. The leader's settings are in effect for the whole cluster, except
/// those that say where a broker is. Of those, a member announces only its rack and its advertised addresses.
fn of_follower(ctx: &Ctx, name: &str) -> Option<TopicDefaults> {
    let node_id: i32 = name.parse().ok()?;
    if node_id == ctx.broker.identity().node_id {
        return None;
    }
    let view = ctx.broker.leadership()?.membership.view();
    let mut defaults = ctx.broker.defaults().clone();
    let configured = &mut defaults.levels.configured;
    for key in ["advertised.listeners", "broker.rack", "listeners", "log.dirs"] {
        configured.remove(key);
    }
    if let Some(member) = view.members.iter().find(|member| member.node == node_id)
        && let Some(contact) = &member.contact
    {
        let mut listeners = Vec::new();
        for (listener, address) in &contact.listeners {
            listeners.push(format!("{}://{}", listener.to_uppercase(), HostPort::new(&address.host, address.port)));
        }
        configured.insert("advertised.listeners".to_owned(), listeners.join(","));
        if let Some(rack) = &contact.rack {
            configured.insert("broker.rack".to_owned(), rack.clone());
        }
    }
    Some(defaults)
}

/// Removes duplicates and keeps the order, because an entry of a few bytes produces kilobytes of response.
fn distinct(resources: &[DescribeConfigsResource]) -> impl Iterator<Item = &DescribeConfigsResource> {
    let mut seen = SortedSet::new();
    resources.iter().filter(move |one| seen.insert((one.resource_type, one.resource_name.as_str())))
}

fn keys(resource: &DescribeConfigsResource) -> Option<Vec<String>> {
    let keys = resource.configuration_keys.as_ref()?;
    Some(keys.iter().map(ToString::to_string).collect())
}

/// Builds the result for one resource. The codec omits the config type in versions without it.
fn success(
    resource: &DescribeConfigsResource,
    entries: Vec<ConfigEntry>,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResult {
    let configs = entries.into_iter().map(|entry| config_result(entry, request)).collect();
    echo(resource).with_error_message(None).with_configs(configs)
}

fn failure(resource: &DescribeConfigsResource, code: i16, message: String) -> DescribeConfigsResult {
    echo(resource).with_error_code(code).with_error_message(Some(StrBytes::from_string(message)))
}

fn echo(resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    let result = DescribeConfigsResult::default().with_resource_type(resource.resource_type);
    result.with_resource_name(resource.resource_name.clone())
}

fn config_result(entry: ConfigEntry, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let (value, is_sensitive) = match entry.value {
        ConfigValue::Text(text) => (Some(StrBytes::from_string(text)), false),
        ConfigValue::Absent => (None, false),
        ConfigValue::Secret => (None, true),
    };
    let synonyms =
        if request.include_synonyms { entry.synonyms.into_iter().map(synonym).collect() } else { Vec::new() };
    let documentation = entry.documentation.filter(|_| request.include_documentation);
    DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_string(entry.name))
        .with_value(value)
        .with_read_only(entry.read_only)
        .with_config_source(entry.source.code())
        .with_is_sensitive(is_sensitive)
        .with_synonyms(synonyms)
        .with_config_type(entry.kind.code())
        .with_documentation(documentation.map(|text| StrBytes::from_string(text.into_owned())))
}

fn synonym(synonym: ConfigSynonym) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym::default()
        .with_name(StrBytes::from_string(synonym.name))
        .with_value(Some(StrBytes::from_string(synonym.value)))
        .with_source(synonym.source.code())
}
