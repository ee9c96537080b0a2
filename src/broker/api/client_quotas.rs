//! DescribeClientQuotas (48) and AlterClientQuotas (49). `throttle.rs` enforces the quotas.

use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
    alter_client_quotas_request, alter_client_quotas_response, describe_client_quotas_response,
};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::quota::{EntityFilter, QuotaChange, QuotaEntity, QuotaRates};
use oncelog_engine::{Refusal, SortedSet};

use super::convert::text;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

pub(super) fn describe(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: DescribeClientQuotasRequest = call.decode()?;
    let components =
        request.components.iter().map(|one| (one.entity_type.as_str(), one.match_type, one._match.as_deref()));
    let response = match EntityFilter::of(components, request.strict) {
        Ok(filter) => {
            let access = ctx.broker.access();
            let found = access.quotas.iter().filter(|(entity, _)| filter.matches(entity));
            let entries = found.map(|(entity, rates)| described(entity, *rates));
            DescribeClientQuotasResponse::default().with_entries(Some(entries.collect()))
        }
        Err((refusal, message)) => DescribeClientQuotasResponse::default()
            .with_entries(None)
            .with_error_code(Codes::new(ctx, call).of(Some(refusal)))
            .with_error_message(Some(StrBytes::from_string(message))),
    };
    call.encode(&response)
}

#[expect(clippy::cast_precision_loss, reason = "a rate arrived as a double")]
fn described(entity: &QuotaEntity, rates: QuotaRates) -> describe_client_quotas_response::EntryData {
    use describe_client_quotas_response::{EntityData, EntryData, ValueData};
    let part = |(kind, name): (&str, Option<&str>)| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))
    };
    let values = rates.values().map(|(key, rate)| ValueData::default().with_key(text(key)).with_value(rate as f64));
    EntryData::default().with_entity(entity.parts().map(part).collect()).with_values(values.collect())
}

pub(super) async fn alter(ctx: &Ctx, call: &Call) -> HandlerResult {
    use alter_client_quotas_response::{EntityData, EntryData};
    let request: AlterClientQuotasRequest = call.decode()?;
    let changes = request.entries.iter().map(to_change).collect();
    let results = ctx.broker.alter_quotas(&call.author(), changes, request.validate_only).await;
    let results = results.unwrap_or_else(|refusal| {
        let message = if refusal == Refusal::KafkaStorageError {
            "The disk is full, so the quota cannot be stored."
        } else {
            "The broker cannot change quotas at present."
        };
        vec![Err((refusal, message.to_owned())); request.entries.len()]
    });
    let mut codes = Codes::new(ctx, call);
    // As in Kafka, an entity that is named twice is answered once.
    let mut seen = SortedSet::new();
    let distinct = request.entries.into_iter().zip(results).filter(|(entry, _)| seen.insert(to_change(entry).entity));
    let entries = distinct.map(|(entry, result)| {
        let ((), code, message) = codes.split(result);
        let entity = entry
            .entity
            .into_iter()
            .map(|part| EntityData::default().with_entity_type(part.entity_type).with_entity_name(part.entity_name));
        EntryData::default().with_error_code(code).with_error_message(message).with_entity(entity.collect())
    });
    call.encode(&AlterClientQuotasResponse::default().with_entries(entries.collect()))
}

fn to_change(entry: &alter_client_quotas_request::EntryData) -> QuotaChange {
    let parts = entry.entity.iter();
    let entity = parts.map(|part| (part.entity_type.to_string(), part.entity_name.as_ref().map(ToString::to_string)));
    let operations = entry.ops.iter().map(|op| (op.key.to_string(), (!op.remove).then_some(op.value)));
    QuotaChange { entity: entity.collect(), operations: operations.collect() }
}
