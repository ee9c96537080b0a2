//! Staging, visibility, deletion and expiry of offsets.

use super::*;
use crate::Refusal;
use crate::coordinator::offsets::StoredOffset;
use crate::coordinator::rows::{RowKey, RowValue};
use crate::txn::end::TxnResolution;

#[test]
fn staged_offsets_become_visible_with_the_markers() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    bench.plain("g", P, 1);
    let number = bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(1)), "T-247");
    assert!(bench.is_unstable("g", P), "T-821");
    assert!(!bench.is_unstable("g", Q), "T-821: others are answered");
    bench.stage("a", a, "g", (P, 6));
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(1)), "decided, its marker is not written");
    assert!(bench.is_unstable("g", P));
    bench.complete(decision_id);
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(6)), "T-247: the later of two");
    assert!(!bench.is_unstable("g", P), "X-48");
}

#[test]
fn an_abort_drops_what_was_staged() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    bench.decide("a", number, Outcome::Abort);
    assert_eq!(bench.seen("g", P), OffsetLookup::Absent, "T-823");
    assert!(!bench.is_unstable("g", P));
}

#[test]
fn the_later_write_wins() {
    // T-823, T-248, X-11: a plain commit before or after the staging, before or after the decision.
    for (when, wanted) in [("before the staging", 5), ("after the staging", 9), ("after the decision", 9)] {
        let mut bench = Bench::new();
        let a = bench.init("a");
        let number = bench.add("a", a, &[P], &["g"]);
        let plain = |bench: &mut Bench, now: &str| {
            if now == when {
                bench.plain("g", P, 9);
                assert_eq!(bench.seen("g", P), OffsetLookup::At(at(9)), "T-248: unaffected by what is pending");
            }
        };
        plain(&mut bench, "before the staging");
        bench.stage("a", a, "g", (P, 5));
        plain(&mut bench, "after the staging");
        let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
        plain(&mut bench, "after the decision");
        bench.complete(decision_id);
        assert_eq!(bench.seen("g", P), OffsetLookup::At(at(wanted)), "T-823: {when}");
    }
}

#[test]
fn two_decisions_on_one_key_may_complete_in_any_order() {
    for first in [0, 1] {
        let mut bench = Bench::new();
        bench.plain("g", P, 1);
        let ids = ["a", "b"];
        let owners = ids.map(|id| bench.init(id));
        let mut decision_ids = Vec::new();
        for (n, (id, owner)) in ids.iter().zip(owners).enumerate() {
            let number = bench.add(id, owner, &[P], &["g"]);
            bench.stage(id, owner, "g", (P, 10 + i64::try_from(n).unwrap()));
            decision_ids.push((number, *id));
        }
        let decision_ids: Vec<u64> =
            decision_ids.into_iter().map(|(number, id)| bench.decide(id, number, Outcome::Commit).unwrap()).collect();
        assert_eq!(bench.seen("g", P), OffsetLookup::At(at(1)));
        bench.complete(decision_ids[first]);
        let describe = 10 + i64::try_from(first).unwrap();
        assert_eq!(bench.seen("g", P), OffsetLookup::At(at(describe)), "T-823: each visible at its own marker");
        assert!(bench.is_unstable("g", P), "the other one is not written");
        bench.complete(decision_ids[1 - first]);
        assert_eq!(bench.seen("g", P), OffsetLookup::At(at(11)), "the later staging wins, {first} first");
        assert!(!bench.is_unstable("g", P));
    }
}

#[test]
fn all_partitions_of_a_group_include_those_only_pending() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    bench.plain("g", Q, 1);
    bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    assert_eq!(bench.coordinator.parts_with_offsets(&"g".into()), [P, Q], "T-822 R");
    assert_eq!(bench.coordinator.parts_with_offsets(&"f".into()), []);
}

#[test]
fn deleting_a_topic_deletes_its_offsets() {
    // T-824: this includes offsets that are staged, or decided but not visible yet.
    for decided in [false, true] {
        let mut bench = Bench::new();
        let gone = bench.topic("gone", 1)[0];
        let a = bench.init("a");
        bench.plain("g", gone, 1);
        let number = bench.add("a", a, &[P], &["g"]);
        bench.stage("a", a, "g", (gone, 5));
        bench.stage("a", a, "g", (P, 6));
        let decision_id = decided.then(|| bench.decide("a", number, Outcome::Commit).unwrap());
        bench.delete("gone");
        assert_eq!(bench.seen("g", gone), OffsetLookup::Absent);
        let decision_id = decision_id.unwrap_or_else(|| bench.decide("a", number, Outcome::Commit).unwrap());
        bench.complete(decision_id);
        assert_eq!(
            bench.seen("g", gone),
            OffsetLookup::Absent,
            "a later commit brings nothing back, decided: {decided}"
        );
        assert_eq!(bench.seen("g", P), OffsetLookup::At(at(6)));
        assert_eq!(bench.coordinator.pending_offsets(), 0);
        let again = bench.topic("gone", 1)[0];
        assert_ne!(gone, again, "a recreated topic has no offsets");
    }
}

#[test]
fn a_deleted_topic_removes_its_rows_in_the_same_commit() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    bench.plain("g", Q, 1);
    bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    let topic = bench.coordinator.deletable("t").unwrap();
    bench.coordinator.delete_topics(std::slice::from_ref(&topic));
    let removed = |key: RowKey| bench.coordinator.rows().changes().any(|(have, value)| *have == key && value.is_none());
    assert!(removed(RowKey::Pending("a".into(), "g".into(), P)));
    assert!(removed(RowKey::Offset("g".into(), Q)));
    assert!(removed(RowKey::Part(P)) && removed(RowKey::Part(Q)) && removed(RowKey::Topic(topic.id)));
}

#[test]
fn offsets_of_idle_groups_expire_unless_pending() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    bench.plain("g", P, 1);
    bench.plain("g", Q, 2);
    bench.plain("alone", Q, 3);
    let number = bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    bench.coordinator.expire_offsets(100, now(1_000_000));
    bench.coordinator.commit();
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(1)), "T-826");
    assert_eq!(bench.seen("g", Q), OffsetLookup::Absent);
    assert!(bench.coordinator.groups.get("g").is_some(), "T-826: the group lives while it has any");
    assert!(bench.coordinator.groups.get("alone").is_none());
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    bench.complete(decision_id);
    assert_eq!(bench.seen("g", P), OffsetLookup::At(at(5)));
}

#[test]
fn staging_checks_the_group() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    bench.add("a", a, &[], &["g"]);
    let claim = MemberClaim { generation: 3, member: "m".into(), instance: None };
    let id = TransactionalId::from("a");
    let claimed = TxnClaim { id: &id, producer: a };
    let refused = bench.coordinator.stage_for_group(claimed, &"g".into(), &claim, vec![(P, at(1))], now(1));
    assert_eq!(refused, Err(Refusal::IllegalGeneration), "T-244");
    assert!(bench.coordinator.rows().is_empty(), "nothing is staged");
    let other = bench.coordinator.stage_for_group(claimed, &"h".into(), &claim, vec![(P, at(1))], now(1));
    assert_eq!(other, Err(Refusal::InvalidTxnState), "T-241: the transaction is checked before the group");
}

#[test]
fn a_decision_is_stored_in_one_commit() {
    let mut bench = Bench::new();
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &["g"]);
    bench.stage("a", a, "g", (P, 5));
    let sealed = SortedMap::from([(P, Some(2))]);
    bench
        .coordinator
        .decide(
            &"a".into(),
            number,
            TxnResolution::classic(Outcome::Commit, EndCause::Client),
            &|part| *sealed.get(&part)?,
            now(1),
        )
        .unwrap();
    let kinds: Vec<&str> = (bench.coordinator.rows().changes())
        .map(|(_, value)| match value {
            Some(RowValue::Txn(_)) => "txn",
            Some(RowValue::Offset(_)) => "offset",
            Some(RowValue::PendingMarkers(_)) => "markers",
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(kinds, ["offset", "txn", "markers"]);
    assert_eq!(bench.coordinator.rows().unstaged().collect::<Vec<_>>(), [&TransactionalId::from("a")]);
}

#[test]
fn visible_offsets_can_be_read_in_pages() {
    let mut bench = Bench::new();
    for (group, part, offset) in [("g", P, 1), ("g", Q, 2), ("h", P, 3), ("i", Q, 4)] {
        bench.plain(group, part, offset);
    }
    let a = bench.init("a");
    let number = bench.add("a", a, &[P], &["h", "j"]);
    bench.stage("a", a, "h", (P, 9));
    bench.stage("a", a, "j", (P, 9));
    let decision_id = bench.decide("a", number, Outcome::Commit).unwrap();
    let slice = |bench: &Bench, from: Option<(&str, PartitionId)>, most| {
        let from = from.map(|(group, part)| OffsetKey { group: group.into(), part });
        let slice = bench.coordinator.visible_offsets(from.as_ref(), most, &super::shares::BROKER);
        slice
            .into_iter()
            .map(|(OffsetKey { group, part }, seen)| format!("{group}-{}@{}", part.0, seen.offset))
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(slice(&bench, None, 2), "g-0@1 g-1@2");
    assert_eq!(
        slice(&bench, Some(("g", Q)), 2),
        "g-1@2 h-0@3",
        "the start key is included, and a decided offset is hidden"
    );
    assert_eq!(
        slice(&bench, Some(("h", Q)), 9),
        "i-1@4 j-0@-1",
        "the start key is absent, and no offset is visible yet"
    );
    bench.complete(decision_id);
    assert_eq!(slice(&bench, Some(("h", P)), 9), "h-0@9 i-1@4 j-0@9");
    assert_eq!(slice(&bench, Some(("k", P)), 9), "");
}

#[test]
fn a_sweep_removes_in_short_turns_what_has_expired_or_lost_its_topic() {
    for (groups, ids, is_deleted) in [(2_500, 0, true), (2_500, 0, false), (0, 3_001, false), (999, 1_001, false)] {
        let mut bench = Bench::new();
        (0..groups).for_each(|group| [P, Q].into_iter().for_each(|part| bench.plain(&group.to_string(), part, 1)));
        for id in 0..ids {
            bench.init(&id.to_string());
        }
        if is_deleted {
            bench.delete("t");
            assert!(
                bench.coordinator.is_sweeping()
                    && bench.coordinator.visible_offsets(None, 1, &super::shares::BROKER).is_empty()
            );
        } else {
            bench.coordinator.begin_sweep();
        }
        let (state, retention_ms) = (&mut bench.coordinator, if is_deleted { i64::MAX } else { 0 });
        while state.is_sweeping() {
            state.sweep(0, retention_ms, now(1));
            assert!(state.rows().len() <= 3_000, "{} rows in one turn", state.rows().len());
            state.commit();
        }
        assert_eq!(
            memory::StateKind::ALL.map(|kind| state.state_bytes(kind))[1..],
            [0; 5],
            "{groups} groups, {ids} ids"
        );
    }
}

#[test]
fn only_a_plain_commit_expires_o_641a() {
    let mut bench = Bench::new();
    bench.plain("g", Q, 1);
    let producer = bench.init("a");
    let number = bench.add("a", producer, &[P], &["g"]);
    bench.stage("a", producer, "g", (P, 2));
    let decision_id = bench.decide("a", number, Outcome::Commit);
    bench.complete(decision_id.unwrap());
    bench.coordinator.begin_sweep();
    while bench.coordinator.is_sweeping() {
        bench.coordinator.sweep(0, 0, now(1_000_000));
        bench.coordinator.commit();
    }
    assert_eq!(bench.coordinator.stored_offsets(&"g".into()).map(|(part, _)| part).collect::<Vec<_>>(), [P]);
}

#[test]
fn an_abort_takes_back_a_minute_of_plain_commits() {
    for (pause_ms, age_ms, from) in [(59_999, 0, 2), (60_000, 0, 4), (0, 59_999, 2), (0, 3_600_000, 10)] {
        let mut bench = Bench::new();
        bench.plain("g", P, 2);
        let key = OffsetKey { group: "g".into(), part: P };
        for (offset, ms) in [(4, 0), (10, pause_ms)] {
            let committed = StoredOffset::new(bench.coordinator.next_order(), at(offset), now(ms));
            bench.coordinator.commit_offset(key.clone(), committed, Some(0));
        }
        bench.ms = pause_ms + age_ms;
        let (id, producer) = ("a".into(), bench.init("a"));
        let number = bench.add("a", producer, &[], &["g"]);
        bench.stage("a", producer, "g", (P, 10));
        bench.coordinator.note_earlier_commits(&id, &key.group, &no_member(), &[(P, at(10))], bench.now());
        let ended = bench.coordinator.txn(&id).unwrap().ongoing().unwrap().clone();
        bench.decide("a", number, Outcome::Abort);
        bench.coordinator.settle_overtaken(&ended, Outcome::Abort, None, bench.now());
        assert_eq!(bench.coordinator.reached_offset(&key), from, "T-625: {pause_ms} {age_ms}");
    }
}
