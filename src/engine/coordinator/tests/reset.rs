//! A reset removes the data but keeps the id counters.

use super::*;
use crate::coordinator::rows::RowKey;
use crate::partition::TxnProtocol;

#[test]
fn a_reset_leaves_idle_owners_and_nothing_else() {
    let mut bench = Bench::new();
    let (idle, open, prepared) = (bench.init("idle"), bench.init("open"), bench.init("prepared"));
    bench.plain("plain", P, 3);
    bench.add("open", open, &[P], &["staged"]);
    bench.stage("open", open, "staged", (Q, 4));
    let number = bench.add("prepared", prepared, &[P, Q], &["decided"]);
    bench.stage("prepared", prepared, "decided", (P, 5));
    let decision_id = bench.decide("prepared", number, Outcome::Commit).unwrap();

    let emptied = bench.coordinator.reset();
    assert_eq!((emptied.topics, emptied.parts, emptied.groups), (1, vec![P, Q], 3));
    assert_eq!(emptied.open.len(), 1);
    assert_eq!(emptied.decisions, [("prepared".into(), number, decision_id)]);
    let kept: Vec<&RowKey> =
        bench.coordinator.rows().changes().filter(|(_, row)| row.is_some()).map(|(key, _)| key).collect();
    assert!(kept.is_empty(), "a reset only deletes rows: {kept:?}");
    bench.coordinator.commit();

    let coordinator = &bench.coordinator;
    assert!(
        coordinator.catalog().is_empty() && coordinator.all_parts().next().is_none() && coordinator.groups.is_empty()
    );
    assert!(coordinator.offset_keys(|_| true).is_empty() && coordinator.pending_decisions().next().is_none());
    assert_eq!((coordinator.pending_offsets(), coordinator.due(i64::MAX)), (0, Vec::new()));
    let owners: Vec<(String, Producer)> =
        coordinator.txns.iter().map(|(id, txn)| (id.to_string(), txn.producer)).collect();
    assert_eq!(owners, [("idle".to_owned(), idle), ("prepared".to_owned(), prepared)]);
    assert!(!coordinator.is_completing(&"prepared".into()));
    for (group, part) in [("plain", P), ("staged", Q), ("decided", P)] {
        assert_eq!((bench.seen(group, part), bench.is_unstable(group, part)), (OffsetLookup::Absent, false), "{group}");
    }

    assert!(bench.init("another").id > prepared.id, "no producer id is given twice");
    assert!(bench.topic("t", 1)[0] > Q, "nor a partition's");
    let claimed = TxnClaim { id: &"open".into(), producer: open };
    let refused = bench.coordinator.check_end(claimed, Outcome::Commit, TxnProtocol::Classic);
    assert_eq!(refused, Err(crate::Refusal::InvalidProducerIdMapping));
}
