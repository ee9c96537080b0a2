//! DescribeClientQuotas (48) and AlterClientQuotas (49). This broker does not enforce quotas.
//!
//! Setting a quota is refused, because an operator would rely on it. Removing one succeeds, as in Kafka.

use std::collections::BTreeSet;

use kafka_protocol::messages::alter_client_quotas_request::EntryData;
use kafka_protocol::messages::alter_client_quotas_response::{
    EntityData as ResponseEntity, EntryData as ResponseEntry,
};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};
use kafka_protocol::protocol::StrBytes;

use super::ctx::{Call, Codes, Ctx};
use super::service::Reply;
use crate::engine::Refusal;

type QuotaError = (Refusal, &'static str);

/// The entity types that can have a quota.
const ENTITY_TYPES: [&str; 3] = ["user", "client-id", "ip"];

/// The match types are 0 (exact name), 1 (default entity) and 2 (any).
const EXACT: i8 = 0;
const ANY: i8 = 2;

pub(super) fn describe(ctx: &Ctx, call: &Call) -> Reply {
    let request: DescribeClientQuotasRequest = match call.decode() {
        Ok(request) => request,
        Err(close) => return close,
    };
    let response = match check_filter(&request.components) {
        Ok(()) => DescribeClientQuotasResponse::default().with_entries(Some(Vec::new())),
        Err((refusal, message)) => DescribeClientQuotasResponse::default()
            .with_entries(None)
            .with_error_code(Codes::new(ctx, call).of(Some(refusal)))
            .with_error_message(Some(StrBytes::from_static_str(message))),
    };
    call.encode(&response)
}

/// Validates the filter of a DescribeClientQuotas request.
fn check_filter(components: &[ComponentData]) -> Result<(), QuotaError> {
    let mut seen = BTreeSet::new();
    for component in components {
        if !ENTITY_TYPES.contains(&component.entity_type.as_str()) {
            return Err((Refusal::UnsupportedVersion, "The entity type must be user, client-id or ip."));
        }
        if !seen.insert(component.entity_type.as_str()) {
            return Err((Refusal::InvalidRequest, "A type of entity is named twice."));
        }
        let has_name = component._match.is_some();
        if !(EXACT..=ANY).contains(&component.match_type) || has_name != (component.match_type == EXACT) {
            return Err((
                Refusal::InvalidRequest,
                "An exact match needs a name, and other match types must have none.",
            ));
        }
    }
    Ok(())
}

pub(super) fn alter(ctx: &Ctx, call: &Call) -> Reply {
    let request: AlterClientQuotasRequest = match call.decode() {
        Ok(request) => request,
        Err(close) => return close,
    };
    let mut codes = Codes::new(ctx, call);
    let entries = request.entries.into_iter().map(|entry| {
        let refused = check_change(&entry).err();
        let entity = entry.entity.into_iter().map(|entity| {
            ResponseEntity::default().with_entity_type(entity.entity_type).with_entity_name(entity.entity_name)
        });
        ResponseEntry::default()
            .with_error_code(codes.of(refused.map(|(refusal, _)| refusal)))
            .with_error_message(refused.map(|(_, message)| StrBytes::from_static_str(message)))
            .with_entity(entity.collect())
    });
    let entries = entries.collect();
    call.encode(&AlterClientQuotasResponse::default().with_entries(entries))
}

/// Validates the entity of an entry, and accepts only removals.
fn check_change(entry: &EntryData) -> Result<(), QuotaError> {
    let types: BTreeSet<&str> = entry.entity.iter().map(|entity| entity.entity_type.as_str()).collect();
    let is_known = types.iter().all(|kind| ENTITY_TYPES.contains(kind));
    let is_alone = !types.contains("ip") || types.len() == 1;
    if types.is_empty() || types.len() < entry.entity.len() || !is_known || !is_alone {
        return Err((Refusal::InvalidRequest, "A quota is for a user, a client-id, both, or an ip."));
    }
    if entry.ops.iter().any(|op| !op.remove) {
        return Err((Refusal::UnsupportedVersion, "This broker does not enforce quotas, so none can be set."));
    }
    Ok(())
}
