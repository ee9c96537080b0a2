//! AlterConfigs (33) replaces all settings of a resource.

use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Codes, Ctx};
use super::rights::DENIED;
use super::service::Reply;
use crate::engine::Refusal;
use crate::engine::access::Operation;
use crate::engine::catalog::{Change, ChangeConfigs};

#[cfg(test)]
mod tests;

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> Reply {
    let request: AlterConfigsRequest = match call.decode() {
        Ok(request) => request,
        Err(close) => return close,
    };
    let changes = request.resources.iter().map(to_change).collect();
    let changed = change(ctx, call, changes, request.validate_only).await;
    let mut codes = Codes::new(ctx, call);
    let responses = request.resources.into_iter().zip(changed).map(|(resource, changed)| {
        let (code, message) = code_and_message(changed, &mut codes);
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
        change: Change::All(given.collect()),
    }
}

/// The result for one resource, with a message if it was refused.
pub(super) type Outcome = Result<(), (Refusal, String)>;

/// Applies or only validates the changes that the principal may make. The outcomes keep the order of the request.
pub(super) async fn change(ctx: &Ctx, call: &Call, changes: Vec<ChangeConfigs>, validate_only: bool) -> Vec<Outcome> {
    let authorize = |one: &ChangeConfigs| call.rights(ctx).configs(Operation::AlterConfigs, one.kind, &one.name);
    let verdicts: Vec<_> = changes.iter().map(authorize).collect();
    let allowed: Vec<_> =
        changes.into_iter().zip(&verdicts).filter_map(|(one, verdict)| verdict.is_ok().then_some(one)).collect();
    let changed = if allowed.is_empty() { Vec::new() } else { change_allowed(ctx, allowed, validate_only).await };
    let mut changed = changed.into_iter();
    let outcome = |verdict| match verdict {
        Ok(()) => changed.next(),
        Err(refusal) => Some(Err((refusal, DENIED.to_owned()))),
    };
    verdicts.into_iter().map_while(outcome).collect()
}

async fn change_allowed(ctx: &Ctx, changes: Vec<ChangeConfigs>, validate_only: bool) -> Vec<Outcome> {
    let count = changes.len();
    match ctx.broker.change_configs(changes, validate_only).await {
        Ok(changed) => {
            let reason = |changed: Result<_, crate::engine::catalog::CatalogError>| {
                changed.map_err(|refused| (refused.refusal, refused.message))
            };
            changed.into_iter().map(reason).collect()
        }
        // Admin clients do not expect coordinator errors here, but they can retry REQUEST_TIMED_OUT.
        Err(_stopping) => {
            let message = if ctx.broker.is_disk_full() {
                "The disk is full, so the settings cannot be stored."
            } else {
                "The broker cannot change settings at present."
            };
            vec![Err((Refusal::RequestTimedOut, message.to_owned())); count]
        }
    }
}

pub(super) fn code_and_message(changed: Outcome, codes: &mut Codes<'_>) -> (i16, Option<StrBytes>) {
    match changed {
        Ok(()) => (codes.of(None), None),
        Err((refusal, message)) => (codes.of(Some(refusal)), Some(StrBytes::from_string(message))),
    }
}
