//! ListConfigResources (74) lists the resources that can have settings.

use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

use oncelog_engine::catalog::ResourceKind;
use oncelog_engine::{Refusal, SortedMap};

use super::convert::text;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

const CLIENT_METRICS: i8 = 16;
const ALL: [i8; 5] = [2, 4, 8, CLIENT_METRICS, 32];

/// Version 0 lists only client metrics resources.
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: ListConfigResourcesRequest = call.decode()?;
    let refused = |refusal| {
        call.encode(&ListConfigResourcesResponse::default().with_error_code(Codes::new(ctx, call).of(Some(refusal))))
    };
    let Some(kinds) = requested(&request.resource_types, call.version) else {
        return refused(Refusal::UnsupportedVersion);
    };
    let named =
        |name: &str, kind: i8| ConfigResource::default().with_resource_name(text(name)).with_resource_type(kind);
    let mut resources = Vec::new();
    for (code, kind) in kinds {
        match kind {
            ResourceKind::Topic => {
                resources.extend(ctx.broker.catalog().listed().map(|topic| named(topic.name.as_str(), code)));
            }
            ResourceKind::Broker | ResourceKind::BrokerLogger => {
                resources.extend(super::nodes::ids(ctx, call).iter().map(|id| named(&id.0.to_string(), code)));
            }
            ResourceKind::ClientMetrics => {
                resources.extend(ctx.broker.access().subscriptions.names().map(|name| named(name, code)));
            }
            ResourceKind::Group => match ctx.broker.configured_groups().await {
                Ok(ids) => resources.extend(ids.iter().map(|id| named(id.as_str(), code))),
                Err(_stopping) => return refused(Refusal::RequestTimedOut),
            },
        }
    }
    call.encode(&ListConfigResourcesResponse::default().with_config_resources(resources))
}

/// Returns the requested resource types by code, or `None` if any code is unknown.
fn requested(codes: &[i8], version: i16) -> Option<SortedMap<i8, ResourceKind>> {
    let codes = match codes {
        _ if version == 0 => &[CLIENT_METRICS][..],
        [] => &ALL[..],
        some => some,
    };
    codes.iter().map(|code| Some((*code, ResourceKind::from_code(*code)?))).collect()
}
