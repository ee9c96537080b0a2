//! Cases in which other brokers left transactions stuck, expired ids too early or never, or returned the wrong error.

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ListTransactionsRequest, ProduceRequest};
use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE, MESSAGE_TOO_LARGE,
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED, TRANSACTIONAL_ID_NOT_FOUND, UNSTABLE_OFFSET_COMMIT,
};

use super::invariants::check_invariants;
use crate::process::child::{eventually, until};
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::raw::{Client, text};
use crate::txn_rules::{FREE, HELD, Scene};

const COMMITTED: Isolation = Isolation::ReadCommitted;
const DAY_MS: u32 = 24 * 60 * 60 * 1_000;

/// Creates a scene with a manual clock.
fn by_hand(change: impl FnOnce(&mut Config)) -> (Scene, Clock) {
    let clock = Clock::manual(1_700_000_000_000);
    let own = clock.clone();
    (Scene::on(change, move |parts| parts.clock = own), clock)
}

/// Covers empty transactions at the protocol level. An abort closes a transaction whose only Produce failed.
#[test]
fn c_21_an_end_without_anything_to_end() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let owner = client.owner("id");
    for version in 0..=3 {
        for commit in [true, false] {
            assert_eq!(
                client.end_in(version, "id", owner, commit),
                INVALID_TXN_STATE,
                "nothing was begun, version {version}"
            );
        }
    }
    assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
    let mut large = Batch::transactional(owner, 0, 1);
    large.records[0].1 = Some(vec![b'x'; 2_000_000]);
    assert_eq!(client.produce(FREE, 0, Some("id"), &large).code, MESSAGE_TOO_LARGE);
    client.end_txn_surely("id", owner, false);
    assert_eq!(
        (client.end_txn("id", owner, false), client.end_txn("id", owner, true)),
        (0, INVALID_TXN_STATE),
        "again, and the other"
    );
    assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
    assert_eq!(client.produce(FREE, 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.read_all(FREE, 0, COMMITTED), ["first-0", "value-0"]);
    check_invariants(&mut scene, None);
}

/// Expires idle producers. A partition checks only periodically and during a turn, so this advances the clock and
/// writes.
fn forget_the_idle(client: &mut Client, clock: &Clock) {
    clock.advance(600_001);
    assert_eq!(client.produce(FREE, 0, None, &Batch::plain(1)).code, 0);
}

/// The first epoch's producer state expires while the second epoch's transaction is open.
#[test]
fn c_22_the_first_epoch_is_forgotten_and_the_second_is_not() {
    let (mut scene, clock) = by_hand(|config| config.producers.id_expiration_ms = 60_000);
    let mut client = scene.connect();
    let (_, first) = client.init_for(4, Some("id"), 900_000, NOBODY);
    let begin = |client: &mut Client, owner, value: &str| {
        assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
        let batch = Batch::transactional(owner, 0, 1).values(value, 1);
        assert_eq!(client.produce(FREE, 0, Some("id"), &batch).code, 0);
    };
    begin(&mut client, first, "lost");
    let second = eventually("the next epoch", || match client.init_for(4, Some("id"), 900_000, NOBODY) {
        (0, owner) => Some(owner),
        (CONCURRENT_TRANSACTIONS, _) => None,
        (code, _) => panic!("InitProducerId: error {code}"),
    });
    begin(&mut client, second, "kept");
    forget_the_idle(&mut client, &clock);
    assert_eq!(client.produce(FREE, 0, Some("id"), &Batch::transactional(first, 1, 1)).code, INVALID_PRODUCER_EPOCH);
    let more = Batch::transactional(second, 1, 1).values("more", 1);
    assert_eq!(client.produce(FREE, 0, Some("id"), &more).code, 0);
    client.end_txn_surely("id", second, true);
    assert_eq!(client.read_all(FREE, 0, COMMITTED), ["first-0", "kept-0", "value-0", "more-0"]);
    // The id's producer is still known after the partition's producer state has expired.
    forget_the_idle(&mut client, &clock);
    for (owner, code) in [(first, INVALID_PRODUCER_EPOCH), (second, INVALID_TXN_STATE)] {
        assert_eq!(client.produce(FREE, 0, Some("id"), &Batch::transactional(owner, 2, 1)).code, code);
    }
    check_invariants(&mut scene, Some(&clock));
}

/// An id does not expire while its transaction is open. Afterwards it expires and can be initialized again.
#[test]
fn c_36_an_id_with_an_open_transaction_is_not_forgotten() {
    let (mut scene, clock) = by_hand(|config| config.transactions.id_expiration_ms = 5_000);
    let mut client = scene.connect();
    let (_, owner) = client.init_for(4, Some("id"), 900_000, NOBODY);
    assert_eq!(client.add_partitions("id", owner, &[(FREE, 0)]), [0]);
    let (_, idle) = client.init_for(4, Some("idle"), 900_000, NOBODY);
    clock.advance(120_000);
    until("the idle one is forgotten", || client.state_of("idle") == Err(TRANSACTIONAL_ID_NOT_FOUND));
    assert_eq!(client.state_of("id").as_deref(), Ok("Ongoing"));
    assert_eq!(client.produce(FREE, 0, Some("id"), &Batch::transactional(owner, 0, 1)).code, 0);
    client.end_txn_surely("id", owner, true);
    clock.advance(120_000);
    until("and so is the other", || client.state_of("id") == Err(TRANSACTIONAL_ID_NOT_FOUND));
    for (id, was) in [("id", owner), ("idle", idle), ("made up", owner)] {
        for version in 0..=3 {
            assert_eq!(client.add_in(version, (id, was), &[(FREE, 0)]), INVALID_PRODUCER_ID_MAPPING, "{id}");
            assert_eq!(client.end_in(version, id, was, true), INVALID_PRODUCER_ID_MAPPING, "{id}");
        }
        let next = client.owner(id);
        assert_eq!(client.add_partitions(id, next, &[(FREE, 0)]), [0]);
        assert_eq!(client.produce(FREE, 0, Some(id), &Batch::transactional(next, 0, 1)).code, 0);
        client.end_txn_surely(id, next, true);
    }
    check_invariants(&mut scene, Some(&clock));
}

/// Eight connections initialize many ids once each, like a sink that probes for its abandoned transactions. The
/// requests share flushes, and the ids eventually expire.
#[test]
fn c_37_c_54_a_crowd_of_ids_that_are_never_used() {
    const EACH: usize = 125;
    let (mut scene, clock) = by_hand(|config| config.transactions.id_expiration_ms = 5_000);
    let probe = |prefix: usize, count: usize| {
        let mut client = scene.connect();
        for n in 0..count {
            assert_eq!(client.init_in(4, Some(&format!("sink-{prefix}-{n}")), NOBODY).0, 0);
        }
    };
    std::thread::scope(|scope| {
        for prefix in 0..8 {
            scope.spawn(move || probe(prefix, EACH));
        }
    });
    // This client disconnects before it reads the response.
    scene.connect().send(4, &crate::raw::txn::init_producer_request(Some("half"), 60_000, NOBODY));
    let mut client = scene.connect();
    let listed = |client: &mut Client| client.call(0, &ListTransactionsRequest::default()).transaction_states.len();
    until("all of them", || listed(&mut client) == 8 * EACH + 1);
    clock.advance(120_000);
    until("none of them", || listed(&mut client) == 0);
    scene.crash_and_start(|parts| parts.clock = clock.clone());
    client = scene.connect();
    assert_eq!(listed(&mut client), 0, "nor on disk");
    for n in 0..10 {
        let id = format!("sink-0-{n}");
        let owner = client.owner(&id);
        assert_eq!(owner.epoch, 0);
        assert_eq!(client.add_partitions(&id, owner, &[(FREE, 0)]), [0]);
        assert_eq!(client.produce(FREE, 0, Some(&id), &Batch::transactional(owner, 0, 1)).code, 0);
        client.end_txn_surely(&id, owner, true);
    }
    check_invariants(&mut scene, Some(&clock));
}

/// Producers that wrote a single record eventually expire from the partition, unless their transaction is open.
#[test]
fn c_38_a_crowd_of_producers_of_one_record() {
    const CROWD: usize = 150;
    let (mut scene, clock) = by_hand(|config| config.producers.id_expiration_ms = 60_000);
    let mut client = scene.connect();
    for _ in 0..CROWD {
        let (code, producer) = client.init_producer(None, 1_000);
        assert_eq!((code, client.produce(FREE, 0, None, &Batch::idempotent(producer, 0, 1)).code), (0, 0));
    }
    let (_, open) = client.init_for(4, Some("open"), 900_000, NOBODY);
    assert_eq!(client.add_partitions("open", open, &[(FREE, 0)]), [0]);
    assert_eq!(client.produce(FREE, 0, Some("open"), &Batch::transactional(open, 0, 1)).code, 0);
    clock.advance(60_000);
    assert_eq!(client.producers(FREE, 0).len(), CROWD + 1);
    forget_the_idle(&mut client, &clock);
    let left = client.producers(FREE, 0);
    assert_eq!(left.iter().map(|known| known.producer_id.0).collect::<Vec<_>>(), [open.id], "open, so it stays");
    client.end_txn_surely("open", open, true);
    check_invariants(&mut scene, Some(&clock));
}

#[test]
fn c_39_a_partition_that_is_added_twice() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    for version in 0..=3 {
        let (id, part) = (format!("id-{version}"), i32::from(version));
        let owner = client.owner(&id);
        for parts in [&[(FREE, part)][..], &[(FREE, part)], &[(FREE, part), (HELD, part)], &[(HELD, part)]] {
            assert_eq!(client.add_in(version, (&id, owner), parts), 0, "version {version}: {parts:?}");
        }
        assert_eq!(client.produce(FREE, part, Some(&id), &Batch::transactional(owner, 0, 1)).code, 0);
        assert_eq!(client.add_in(version, (&id, owner), &[(FREE, part)]), 0, "version {version}");
        client.end_txn_surely(&id, owner, true);
        for (topic, batches) in [(FREE, 3), (HELD, 2)] {
            let found = client.fetch(topic, part, 0, COMMITTED).batches();
            let markers = found.iter().filter(|batch| batch.marker == Some(true)).count();
            assert_eq!((found.len(), markers), (batches, 1), "version {version}, {topic}");
        }
    }
    check_invariants(&mut scene, None);
}

/// Idle offsets and groups without offsets expire. An offset staged in a transaction does not, nor does its group.
#[test]
fn c_44_an_offset_of_an_open_transaction_is_not_forgotten() {
    let (mut scene, clock) = by_hand(|config| config.transactions.max_timeout_ms = i64::from(20 * DAY_MS));
    let mut client = scene.connect();
    let nobody = Member::default();
    let timeout_ms = i32::try_from(20 * DAY_MS).unwrap();
    let (code, owner) = client.init_for(4, Some("id"), timeout_ms, NOBODY);
    assert_eq!(code, 0);
    for group in ["new", "old"] {
        assert_eq!(client.add_offsets("id", owner, group), 0);
    }
    for group in ["old", "idle"] {
        assert_eq!(client.offset_commit(group, &nobody, FREE, 0, 3), 0);
    }
    for group in ["new", "old"] {
        assert_eq!(client.txn_offset_commit("id", owner, group, &nobody, (FREE, 0, 8)), 0);
    }
    clock.advance(8 * DAY_MS);
    until("the idle one is forgotten", || client.offset_fetch("idle", FREE, 0, true) == (0, -1));
    for (group, before) in [("new", -1), ("old", 3)] {
        assert_eq!(client.offset_fetch(group, FREE, 0, true), (UNSTABLE_OFFSET_COMMIT, -1), "{group}");
        assert_eq!(client.offset_fetch(group, FREE, 0, false), (0, before), "{group}");
    }
    client.end_txn_surely("id", owner, true);
    // The day passes after the crash. Before it, a thread would begin to erase `meta.db-wal`, and outlive the crash.
    scene.crash_and_start(|parts| {
        clock.advance(DAY_MS);
        parts.clock = clock.clone();
    });
    client = scene.connect();
    for group in ["new", "old"] {
        assert_eq!(client.offset_fetch(group, FREE, 0, true), (0, 8), "{group}");
    }
    check_invariants(&mut scene, Some(&clock));
}

/// Deleting an offset also drops its staged value. A value that is staged after the deletion is committed.
#[test]
fn c_44_an_offset_deleted_under_a_transaction() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let (owner, nobody) = (client.owner("id"), Member::default());
    for (again, after) in [(None, -1), (Some(9), 9)] {
        assert_eq!(client.offset_commit("group", &nobody, FREE, 0, 3), 0);
        assert_eq!(client.add_offsets("id", owner, "group"), 0);
        let stage = |client: &mut Client, offset: i64| {
            client.txn_offset_commit("id", owner, "group", &nobody, (FREE, 0, offset))
        };
        assert_eq!(stage(&mut client, 8), 0);
        let deleted = (0, vec![(FREE.to_owned(), vec![(0, 0)])]);
        assert_eq!(client.offset_delete("group", &[(FREE, &[0])]), deleted);
        assert_eq!(client.offset_fetch("group", FREE, 0, true), (0, -1), "nothing is pending");
        if let Some(offset) = again {
            assert_eq!(stage(&mut client, offset), 0);
            assert_eq!(client.offset_fetch("group", FREE, 0, true), (UNSTABLE_OFFSET_COMMIT, -1));
        }
        client.end_txn_surely("id", owner, true);
        assert_eq!(client.offset_fetch("group", FREE, 0, true), (0, after));
        scene.crash_and_start(|_| {});
        client = scene.connect();
        assert_eq!(client.offset_fetch("group", FREE, 0, true), (0, after), "nor brought back");
    }
    check_invariants(&mut scene, None);
}

/// Builds a Produce request with one batch for each partition.
fn to_each(id: Option<&str>, batches: &[(i32, Batch)]) -> ProduceRequest {
    let data = batches.iter().map(|(part, batch)| {
        PartitionProduceData::default().with_index(*part).with_records(Some(batch.bytes().into()))
    });
    let topic = TopicProduceData::default().with_name(text(FREE).into()).with_partition_data(data.collect());
    ProduceRequest::default()
        .with_transactional_id(id.map(|id| text(id).into()))
        .with_acks(-1)
        .with_timeout_ms(30_000)
        .with_topic_data(vec![topic])
}

/// Covers batches of two producers in one request, and transactional batches without a transactional id.
#[test]
fn c_50_who_writes_in_whose_name() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let [mine, theirs] = ["mine", "theirs"].map(|id| {
        let owner = client.owner(id);
        assert_eq!(client.add_partitions(id, owner, &[(FREE, 0), (FREE, 1)]), [0, 0]);
        owner
    });
    let batch = |owner: Pid| Batch::transactional(owner, 0, 1).values("forged", 1);
    for version in 3..=9 {
        let mut codes = |id, batches: &[(i32, Batch)]| -> Vec<i16> {
            let answer = client.call(version, &to_each(id, batches));
            answer.responses[0].partition_responses.iter().map(|part| part.error_code).collect()
        };
        assert_eq!(codes(None, &[(0, batch(mine))]), [TRANSACTIONAL_ID_AUTHORIZATION_FAILED], "version {version}");
        assert_eq!(codes(Some("mine"), &[(0, batch(theirs))]), [INVALID_PRODUCER_ID_MAPPING], "version {version}");
        assert_eq!(
            codes(Some("mine"), &[(0, batch(mine)), (1, batch(theirs))]),
            [INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING],
            "version {version}"
        );
        assert_eq!(
            codes(Some("mine"), &[(0, batch(theirs)), (1, batch(mine))]),
            [INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING],
            "version {version}"
        );
    }
    for (id, owner) in [("mine", mine), ("theirs", theirs)] {
        client.end_txn_surely(id, owner, true);
    }
    for part in 0..2 {
        assert_eq!(client.read_all(FREE, part, COMMITTED), ["first-0"], "nothing is appended");
    }
    check_invariants(&mut scene, None);
}
