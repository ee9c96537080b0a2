use kafka_protocol::messages::ListTransactionsRequest;
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnDescription};
use oncelog_engine::{Producer, TransactionalId};

use super::{Filter, whole_match};

/// Filters the producers 1 (Ongoing), 2 (Empty) and 3 (CompleteAbort), and expects those in `kept`.
fn check(states: &[&'static str], producer_ids: &[i64], kept: &[i64], unknown: &[&str], rule: &str) {
    let request = ListTransactionsRequest::default()
        .with_state_filters(states.iter().map(|name| StrBytes::from_static_str(name)).collect())
        .with_producer_id_filters(producer_ids.iter().map(|id| (*id).into()).collect());
    let (filter, left) = Filter::of(request, 0);
    let all = [(1, KafkaTxnState::Ongoing), (2, KafkaTxnState::Empty), (3, KafkaTxnState::CompleteAbort)].map(
        |(id, state)| TxnDescription {
            id: TransactionalId::from("t"),
            state,
            producer: Producer { id, epoch: 0 },
            timeout_ms: 1,
            deadline_mono_ms: None,
            started_wall_ms: -1,
            parts: Vec::new(),
            groups: Vec::new(),
            client: None,
            last_abort: None,
        },
    );
    let passed: Vec<i64> = all.iter().filter(|one| filter.keeps(one)).map(|one| one.producer.id).collect();
    assert_eq!(passed, kept, "{rule}");
    assert_eq!(left.iter().map(|name| &**name).collect::<Vec<_>>(), unknown, "{rule}");
}

#[test]
fn filters_are_exact_and_joined_by_and() {
    check(&[], &[], &[1, 2, 3], &[], "no filter");
    check(&["Ongoing", "Empty"], &[], &[1, 2], &[], "T-811");
    check(&["ongoing"], &[], &[], &["ongoing"], "T-811: case counts; only unknown names match nothing");
    check(&["Gone", "CompleteAbort"], &[], &[3], &["Gone"], "T-811");
    check(&["Dead", "PrepareEpochFence"], &[], &[], &[], "T-811, T-011: valid states that no id is in");
    check(&[], &[3, 9, 2], &[2, 3], &[], "T-812");
    check(&["Ongoing"], &[2, 3], &[], &[], "T-814");
}

/// T-813.
#[test]
fn a_pattern_matches_the_whole_id() {
    for (pattern, id, expected) in [
        ("pay-.*", "pay-1", Some(true)),
        ("pay", "pay-1", Some(false)),
        ("a|ab", "ab", Some(true)),
        ("a|b", "ab", Some(false)),
        ("(", "a", None),
        ("a)|(b", "a", None),
        ("(a{1000}){1000}", "a", None),
    ] {
        assert_eq!(whole_match(pattern).ok().map(|compiled| compiled.is_match(id)), expected, "{pattern}");
    }
}
