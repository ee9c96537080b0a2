use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnDescription};
use oncelog_engine::{PartitionId, Producer, TransactionalId};

use super::{distinct, to_response};
use crate::api::convert::tests::catalog;

#[test]
fn an_id_named_twice_is_described_once() {
    let ids = distinct(["b", "", "a", "b", ""].into_iter());
    assert_eq!(ids, ["b", "", "a"].map(TransactionalId::from));
}

#[test]
fn partitions_are_grouped_by_topic() {
    let described = TxnDescription {
        id: TransactionalId::from("t"),
        state: KafkaTxnState::PrepareCommit,
        producer: Producer { id: 4, epoch: 2 },
        timeout_ms: 60_000,
        deadline_mono_ms: None,
        started_wall_ms: 17,
        parts: [7, 2, 1, 99].map(PartitionId).to_vec(),
        groups: Vec::new(),
        client: None,
        last_abort: None,
    };
    let actual = to_response(&catalog(), described);
    assert_eq!(actual.error_code, 0, "T-802");
    assert_eq!((&*actual.transactional_id.0, &*actual.transaction_state), ("t", "PrepareCommit"), "T-802");
    assert_eq!((actual.producer_id.0, actual.producer_epoch), (4, 2), "T-802");
    assert_eq!((actual.transaction_timeout_ms, actual.transaction_start_time_ms), (60_000, 17), "T-802");
    let topics: Vec<(&str, &[i32])> =
        actual.topics.iter().map(|topic| (&*topic.topic.0, topic.partitions.as_slice())).collect();
    assert_eq!(topics, [("a", &[0, 1][..]), ("b", &[0][..])], "T-802");
}
