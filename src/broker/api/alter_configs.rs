//! AlterConfigs (33) replaces all settings of a resource.

use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::Refusal;
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{CatalogError, ChangeConfigs, ConfigChange};

use super::ctx::{Call, Codes, Ctx, HandlerResult};
use super::rights::DENIED;

#[cfg(test)]
mod tests;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: AlterConfigsRequest = call.decode()?;
    let changes = request.resources.iter().map(to_change).collect();
    let changed = change(ctx, call, changes, request.validate_only).await;
    let responses = request.resources.into_iter().zip(changed).map(|(resource, ((), code, message))| {
        AlterConfigsResourceResponse::default()
            .with_error_code(code)
            .with_error_message(message)
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name)
    });
    call.encode(&AlterConfigsResponse::default().with_responses(responses.collect()))
}

fn to_change(resource: &AlterConfigsResource) -> ChangeConfigs {
    let given = resource.configs.iter();
    let given = given.map(|config| (config.name.to_string(), config.value.as_ref().map(ToString::to_string)));
    ChangeConfigs {
        kind: resource.resource_type,
        name: resource.resource_name.to_string(),
        change: ConfigChange::All(given.collect()),
    }
}

/// The result for one resource, as [`Codes::split`] returns it.
type Outcome = ((), i16, Option<StrBytes>);

/// Applies or only validates the changes that the principal may make. The outcomes keep the order of the request.
pub(super) async fn change(ctx: &Ctx, call: &Call, changes: Vec<ChangeConfigs>, validate_only: bool) -> Vec<Outcome> {
    let authorize = |one: &ChangeConfigs| {
        let rights = call.rights(ctx);
        rights.configs(Operation::AlterConfigs, one.kind, &one.name)?;
        one.audited_topics().iter().try_for_each(|topic| rights.topic(Operation::Read, topic))?;
        one.dead_letter_topics().try_for_each(|topic| rights.topic(Operation::Write, topic))
    };
    let verdicts: Vec<_> = changes.iter().map(authorize).collect();
    let allowed: Vec<_> =
        changes.into_iter().zip(&verdicts).filter_map(|(one, verdict)| verdict.is_ok().then_some(one)).collect();
    let count = allowed.len();
    let changed = if count == 0 {
        Ok(Vec::new())
    } else {
        ctx.broker.change_configs(Some(&call.author()), allowed, validate_only).await
    };
    let mut changed = changed.unwrap_or_else(|_stopping| vec![Err(unavailable(ctx)); count]).into_iter();
    let mut codes = Codes::new(ctx, call);
    let outcome = |verdict| {
        Some(codes.split(match verdict {
            Ok(()) => changed.next()?.map_err(|CatalogError { refusal, message }| (refusal, message)),
            Err(refusal) => Err((refusal, DENIED.to_owned())),
        }))
    };
    verdicts.into_iter().map_while(outcome).collect()
}

/// Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
fn unavailable(ctx: &Ctx) -> CatalogError {
    let message = if ctx.broker.is_disk_full() {
        "The disk is full, so the settings cannot be stored."
    } else {
        "The broker cannot change settings at present."
    };
    CatalogError { refusal: Refusal::RequestTimedOut, message: message.to_owned() }
}
