//! Reports refused batches that the client will retry, so that later batches cannot overtake them (KAFKA-14920).

use bytes::Bytes;

use oncelog_engine::batch::{BatchHeader, checksum};
use oncelog_engine::partition::RetryCause;
use oncelog_engine::{PartitionId, Refusal};
use oncelog_wire::codes;

use super::validate;
use crate::api::{Call, Ctx};

/// Reports a batch that was refused with `code` to its partition, if the client will retry it.
pub(super) fn report(ctx: &Ctx, part: PartitionId, records: Option<&Bytes>, code: i16) {
    if let Some(header) = retried_header(records, code) {
        ctx.broker.report_missed(part, &header, cause_of(code));
    }
}

pub(super) fn cause_of(code: i16) -> RetryCause {
    if code == codes::code(Refusal::KafkaStorageError) { RetryCause::Storage } else { RetryCause::Other }
}

/// Returns the header of a refused batch if its producer will retry it.
fn retried_header(records: Option<&Bytes>, code: i16) -> Option<BatchHeader> {
    let header = validate::header(records.map(AsRef::as_ref))
        .filter(|header| header.producer().is_some() && will_be_retried(header, code))?;
    let batch = records?.get(..header.size()?)?;
    // A damaged header may name a producer that never sent this.
    (checksum(batch) == header.crc).then_some(header)
}

/// Calls [`report`] for every batch of a request that was refused as a whole.
pub(crate) fn report_all(ctx: &Ctx, call: &Call, code: i16) {
    let body = call.body();
    let Ok(request) = super::read(call, &body) else { return };
    let catalog = ctx.broker.catalog();
    for data in &request.topics {
        let Some(topic) = super::named(call, data).lookup(&catalog) else { continue };
        for partition in &data.partitions {
            if let Some(part) = topic.part(partition.index) {
                report(ctx, part, request.records(partition).as_ref(), code);
            }
        }
    }
}

/// Clients retry after a retriable error. They also split and resend an oversized batch that has several records.
fn will_be_retried(header: &BatchHeader, code: i16) -> bool {
    codes::is_retriable(code) || code == codes::code(Refusal::MessageTooLarge) && header.count > 1
}

#[cfg(test)]
mod tests;
