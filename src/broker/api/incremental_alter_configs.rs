//! IncrementalAlterConfigs (44) changes individual settings of a resource.

use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

use oncelog_engine::catalog::{ChangeConfigs, ConfigChange};

use super::alter_configs::change;
use super::ctx::{Call, Ctx, HandlerResult};

#[cfg(test)]
mod tests;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: IncrementalAlterConfigsRequest = call.decode()?;
    let changes = request.resources.iter().map(to_change).collect();
    let changed = change(ctx, call, changes, request.validate_only).await;
    let responses = request.resources.into_iter().zip(changed).map(|(resource, ((), code, message))| {
        AlterConfigsResourceResponse::default()
            .with_error_code(code)
            .with_error_message(message)
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
    });
    call.encode(&IncrementalAlterConfigsResponse::default().with_responses(responses.collect()))
}

fn to_change(resource: &AlterConfigsResource) -> ChangeConfigs {
    let keys = resource.configs.iter().map(|config| {
        let value = config.value.as_ref().map(ToString::to_string);
        (config.name.to_string(), config.config_operation, value)
    });
    ChangeConfigs {
        kind: resource.resource_type,
        name: resource.resource_name.to_string(),
        change: ConfigChange::Keys(keys.collect()),
    }
}
