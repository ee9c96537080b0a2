//! Refused batches that their client sends again: those behind them must not get in before them (KAFKA-14920).

use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;

use super::sent;
use crate::api::{Call, Ctx};
use crate::engine::batch::{Header, checksum};
use crate::engine::{PartitionId, Refusal};
use crate::wire::codes;

/// Tells the partition of a batch that was refused with this code, if its client sends it again.
pub(super) fn report(ctx: &Ctx, part: PartitionId, records: Option<&Bytes>, code: i16) {
    if let Some(header) = retried_header(records, code) {
        ctx.broker.report_missed(part, &header);
    }
}

/// The header of a refused batch that its producer sends again.
fn retried_header(records: Option<&Bytes>, code: i16) -> Option<Header> {
    let header = sent::header(records).filter(|header| header.producer().is_some() && will_be_retried(header, code))?;
    let batch = records?.get(..header.size()?)?;
    // A damaged header may name a producer that never sent this.
    (checksum(batch) == header.crc).then_some(header)
}

/// The same for all batches of a request that was refused as a whole.
pub(crate) fn report_all(ctx: &Ctx, call: &Call, code: i16) {
    let Ok(request) = call.decode::<ProduceRequest>() else { return };
    let catalog = ctx.broker.catalog();
    for data in &request.topic_data {
        let Some(topic) = catalog.topic(&data.name) else { continue };
        for partition in &data.partition_data {
            if let Some(part) = topic.part(partition.index) {
                report(ctx, part, partition.records.as_ref(), code);
            }
        }
    }
}

/// A client cuts what is too large into smaller batches, unless it is a single record. It gives up what is refused for good.
fn will_be_retried(header: &Header, code: i16) -> bool {
    codes::is_retriable(code) || code == codes::code(Refusal::MessageTooLarge) && header.count > 1
}

#[cfg(test)]
mod tests;
