//! Versions 4 and 5, with which one broker of Apache Kafka asks another (T-221 to T-223).
//!
//! The request needs ClusterAction and no other permission. Its transactions are independent of each other.

use kafka_protocol::messages::AddPartitionsToTxnResponse;
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult as PartitionResult, AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult as TopicResult,
};

use oncelog_engine::txn::TxnAddition;
use oncelog_engine::{PartitionId, Producer, Refusal, TransactionalId};

use super::resolve_all;
use crate::api::convert;
use crate::api::ctx::{Call, Codes, Ctx};

pub(super) async fn respond(
    ctx: &Ctx,
    call: &Call,
    transactions: Vec<AddPartitionsToTxnTransaction>,
) -> AddPartitionsToTxnResponse {
    let mut codes = Codes::new(ctx, call);
    let mut all = Vec::with_capacity(transactions.len());
    for transaction in transactions {
        let id = TransactionalId::from(transaction.transactional_id.as_str());
        let producer = convert::producer(transaction.producer_id, transaction.producer_epoch);
        let found = resolve_all(&ctx.broker.catalog(), named(&transaction.topics), |_| Ok(()));
        let verdicts = match found {
            Err(verdicts) => verdicts,
            Ok(found) if transaction.verify_only => verify(ctx, &id, producer, found.into_vec()).await,
            // The sender is not the producer, so it is not recorded as the id's client.
            Ok(found) => {
                let addition = TxnAddition::of_parts(found.iter().copied());
                vec![ctx.broker.add_to_txn(id, producer, addition, None).await.err(); found.len()]
            }
        };
        let result = AddPartitionsToTxnResult::default().with_transactional_id(transaction.transactional_id);
        all.push(result.with_topic_results(results(transaction.topics, verdicts, &mut codes)));
    }
    AddPartitionsToTxnResponse::default().with_results_by_transaction(all)
}

fn named(topics: &[AddPartitionsToTxnTopic]) -> impl Iterator<Item = (&str, i32)> + Clone {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.name.as_str(), *index)))
}

fn results(
    topics: Vec<AddPartitionsToTxnTopic>,
    verdicts: Vec<Option<Refusal>>,
    codes: &mut Codes<'_>,
) -> Vec<TopicResult> {
    let mut verdicts = verdicts.into_iter();
    let results = topics.into_iter().map(|topic| {
        let result = |(index, verdict)| {
            PartitionResult::default().with_partition_index(index).with_partition_error_code(codes.of(verdict))
        };
        let partitions = topic.partitions.into_iter().zip(verdicts.by_ref()).map(result).collect();
        TopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
    });
    results.collect()
}

/// Reports for each partition whether it is in the producer's open transaction, and adds none (T-222).
async fn verify(ctx: &Ctx, id: &TransactionalId, producer: Producer, parts: Vec<PartitionId>) -> Vec<Option<Refusal>> {
    let mut verdicts = Vec::with_capacity(parts.len());
    for part in parts {
        verdicts.push(match ctx.broker.verify_in_txn(id.clone(), producer, part).await {
            Err(Refusal::InvalidTxnState) => Some(Refusal::TransactionAbortable),
            verdict => verdict.err(),
        });
    }
    verdicts
}
