//! Requests that arrive after their transaction has ended.

use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE,
    KAFKA_STORAGE_ERROR, NOT_ENOUGH_REPLICAS, PRODUCER_FENCED,
};

use super::invariants::check_invariants;
use crate::process::child::{eventually, until};
use crate::raw::Client;
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::{Isolation, LATEST};
use crate::raw::txn::Member;
use crate::txn_rules::{FREE, HELD, Scene};

const COMMITTED: Isolation = Isolation::ReadCommitted;
const ALL: Isolation = Isolation::ReadUncommitted;

/// Opens a transaction with one record in each of two partitions.
fn write(client: &mut Client, id: &str, owner: Pid, sequence: i32, value: &str) {
    assert_eq!(client.add_partitions(id, owner, &[(FREE, 0), (FREE, 1)]), [0, 0]);
    for part in 0..2 {
        let batch = Batch::transactional(owner, sequence, 1).values(value, 1);
        assert_eq!(client.produce(FREE, part, Some(id), &batch).code, 0, "{value}");
    }
}

/// Returns the producer of each marker in a partition, and whether it is a commit.
fn markers(client: &mut Client, topic: &str, part: i32) -> Vec<(Pid, bool)> {
    let batches = client.fetch(topic, part, 0, ALL).batches();
    batches.iter().filter_map(|batch| Some((batch.producer, batch.marker?))).collect()
}

/// A late EndTxn has no effect if no transaction is open or a new producer has taken over the id.
#[test]
fn c_01_a_late_end_ends_nothing_of_another_owner() {
    let mut scene = Scene::new();
    let (mut client, mut late) = (scene.connect(), scene.connect());
    for commit in [true, false] {
        let owner = client.owner("id");
        write(&mut client, "id", owner, 0, "a");
        client.end_txn_surely("id", owner, commit);
        assert_eq!(late.end_txn_retrying("id", owner, commit), 0, "it comes again, and nothing is open");
        assert_eq!(late.end_txn("id", owner, !commit), INVALID_TXN_STATE);
        let before = client.read_all(FREE, 0, COMMITTED);
        let next = client.owner("id");
        write(&mut client, "id", next, 0, "b");
        for version in 0..=3 {
            let fenced = if version < 2 { INVALID_PRODUCER_EPOCH } else { PRODUCER_FENCED };
            assert_eq!(late.end_in(version, "id", owner, commit), fenced, "version {version}");
        }
        assert_eq!(client.state_of("id").as_deref(), Ok("Ongoing"));
        assert_eq!(client.read_all(FREE, 0, COMMITTED), before, "it is not decided");
        client.end_txn_surely("id", next, commit);
        assert_eq!(client.read_all(FREE, 0, COMMITTED), ["first-0", "a-0", "b-0"], "commit {commit}");
    }
    check_invariants(&mut scene, None);
}

/// How the transaction ended before its late records arrive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Over {
    TimedOut,
    Committed,
    Aborted,
    Replaced,
}

#[test]
fn c_11_a_late_produce_opens_nothing() {
    let (mut scene, clock) = Scene::by_hand();
    let mut client = scene.connect();
    for (part, over) in (0..).zip([Over::TimedOut, Over::Committed, Over::Aborted, Over::Replaced]) {
        let id = format!("{over:?}");
        let owner = client.owner(&id);
        assert_eq!(client.add_partitions(&id, owner, &[(FREE, part), (HELD, part)]), [0, 0]);
        assert_eq!(client.produce(FREE, part, Some(&id), &Batch::transactional(owner, 0, 1)).code, 0);
        match over {
            Over::TimedOut => {
                clock.advance(60_001);
                until("its abort", || client.state_of(&id).as_deref() == Ok("CompleteAbort"));
            }
            Over::Committed | Over::Aborted => client.end_txn_surely(&id, owner, over == Over::Committed),
            Over::Replaced => drop(client.owner(&id)),
        }
        let code =
            if matches!(over, Over::TimedOut | Over::Replaced) { INVALID_PRODUCER_EPOCH } else { INVALID_TXN_STATE };
        // The first partition has a record of the transaction, the second was only added, and the third was not added.
        let other = (part + 1) % 4;
        for (topic, part, sequence) in [(FREE, part, 1), (HELD, part, 0), (HELD, other, 0)] {
            let end = client.list_offsets(topic, part, LATEST, ALL).1;
            for version in 3..=9 {
                let late = Batch::transactional(owner, sequence, 1).values("late", 1);
                let said = client.produce_in(version, (topic, part), Some(&id), &late);
                assert_eq!(said.code, code, "{over:?}, version {version}, {topic}-{part}");
            }
            assert_eq!(client.list_offsets(topic, part, LATEST, ALL).1, end, "{over:?}: nothing is appended");
            assert_eq!(client.list_offsets(topic, part, LATEST, COMMITTED).1, end, "{over:?}: nothing is open");
        }
    }
    check_invariants(&mut scene, Some(&clock));
}

/// In a tight consume-process-produce loop with slow markers, each transaction waits for the previous one and is never
/// mistaken for it.
#[test]
fn c_15_the_next_transaction_begins_when_the_last_one_has_ended() {
    let mut scene = Scene::new();
    let [mut client, mut other] = [scene.connect(), scene.connect()];
    let (owner, nobody) = (client.owner("id"), Member::default());
    for (n, done) in (0..12).zip(1_i64..) {
        assert_eq!(client.add_partitions("id", owner, &[(HELD, 0)]), [0]);
        assert_eq!(client.add_offsets("id", owner, "group"), 0);
        assert_eq!(client.produce(HELD, 0, Some("id"), &Batch::transactional(owner, n, 1)).code, 0);
        assert_eq!(client.txn_offset_commit("id", owner, "group", &nobody, (FREE, 0, done)), 0);
        scene.hold();
        let ending = client.send_end("id", owner, true);
        until("the decision", || other.state_of("id").as_deref() == Ok("PrepareCommit"));
        let early = Batch::transactional(owner, n + 1, 1);
        // The marker is held by a full disk, which the broker may have noticed by now. Clients retry both errors.
        let code = other.produce(HELD, 0, Some("id"), &early).code;
        assert!([NOT_ENOUGH_REPLICAS, KAFKA_STORAGE_ERROR].contains(&code), "transaction {n}: {code}");
        if n == 0 {
            other = scene.connect();
            assert_eq!(other.add_offsets("id", owner, "group"), CONCURRENT_TRANSACTIONS);
            assert_eq!(other.add_partitions("id", owner, &[(HELD, 0)]), [CONCURRENT_TRANSACTIONS]);
            assert_eq!(
                other.end_txn("id", owner, true),
                CONCURRENT_TRANSACTIONS,
                "it is not an empty transaction that commits"
            );
            assert_eq!(other.end_txn("id", owner, false), CONCURRENT_TRANSACTIONS);
        }
        scene.release();
        match client.received_end(ending) {
            0 => {}
            CONCURRENT_TRANSACTIONS => client.end_txn_surely("id", owner, true),
            code => panic!("EndTxn: {code}"),
        }
        if n == 0 {
            // The other connection has overtaken this one (T-261).
            client = scene.connect();
        }
        assert_eq!(client.offset_fetch("group", FREE, 0, true), (0, done));
        assert_eq!(client.read_all(HELD, 0, COMMITTED).len(), usize::try_from(done + 1).unwrap(), "P2");
    }
    check_invariants(&mut scene, None);
}

#[test]
fn c_16_an_end_whose_answer_was_lost_is_asked_for_again() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let mut expected = Vec::new();
    for (n, commit) in (0..10).zip([true, false].into_iter().cycle()) {
        let owner = client.owner("id");
        write(&mut client, "id", owner, 0, &format!("txn{n}"));
        // The connection closes before the response is read.
        scene.connect().send_end("id", owner, commit);
        scene.connect().end_txn_surely("id", owner, commit);
        assert_eq!(client.end_txn_retrying("id", owner, !commit), INVALID_TXN_STATE, "the other decision");
        expected.push((owner, commit));
        assert_eq!(markers(&mut client, FREE, 0), expected, "one marker, transaction {n}");
        assert_eq!(markers(&mut client, FREE, 1), expected, "one marker, transaction {n}");
    }
    check_invariants(&mut scene, None);
}

/// InitProducerId can be retried after a lost response. If two new instances send it, the later one wins.
#[test]
fn c_34_an_owner_asked_for_twice() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let first = client.owner("id");
    let second = Pid { epoch: 1, ..first };
    // The client never sees this response. The test waits for it, or the request could overtake one of the repeats.
    assert_eq!(scene.connect().init_in(4, Some("id"), first), (0, second));
    let mut repeat = || Some(client.init_in(4, Some("id"), first)).filter(|it| it.0 != COORDINATOR_LOAD_IN_PROGRESS);
    assert_eq!(eventually("the repeat", &mut repeat), (0, second));
    assert_eq!(client.init_in(3, Some("id"), first), (0, second), "and once more");
    let (_, early) = client.init_in(4, Some("id"), NOBODY);
    let (_, later) = client.init_in(4, Some("id"), NOBODY);
    assert_eq!((early.epoch, later.epoch), (2, 3));
    for (version, fenced) in [(1, INVALID_PRODUCER_EPOCH), (2, PRODUCER_FENCED)] {
        assert_eq!(client.add_in(version, ("id", early), &[(FREE, 0)]), fenced);
    }
    write(&mut client, "id", later, 0, "later");
    client.end_txn_surely("id", later, true);
    assert_eq!(client.read_all(FREE, 0, COMMITTED), ["first-0", "later-0"]);
    check_invariants(&mut scene, None);
}

/// A transaction is not tied to a connection. Any client with its id, producer id and epoch may end it.
#[test]
fn c_53_a_commit_by_another_process() {
    let mut scene = Scene::new();
    let mut first = scene.connect();
    let owner = first.owner("id");
    write(&mut first, "id", owner, 0, "prepared");
    drop(first);
    let mut second = scene.connect();
    second.end_txn_surely("id", owner, true);
    for part in 0..2 {
        assert_eq!(second.read_all(FREE, part, COMMITTED), ["first-0", "prepared-0"]);
    }
    write(&mut second, "id", owner, 1, "forgotten");
    drop(second);
    let mut third = scene.connect();
    let next = third.owner("id");
    assert_eq!(next, Pid { epoch: owner.epoch + 2, ..owner }, "it was open all the time");
    for (version, fenced) in
        [(0, INVALID_PRODUCER_EPOCH), (1, INVALID_PRODUCER_EPOCH), (2, PRODUCER_FENCED), (3, PRODUCER_FENCED)]
    {
        assert_eq!(third.end_in(version, "id", owner, true), fenced, "version {version}");
    }
    assert_eq!(third.read_all(FREE, 0, COMMITTED), ["first-0", "prepared-0"], "nothing changed");
    check_invariants(&mut scene, None);
}

/// The wall clock jumps backward before a transaction begins, and forward while it is open.
#[test]
fn c_23_a_wall_clock_that_jumps() {
    let (mut scene, clock) = Scene::by_hand();
    let mut client = scene.connect();
    let steps: [fn(&Clock); 2] = [|clock| clock.set_wall(clock.now().wall_ms - 10_000), |_| {}];
    for step in steps {
        let owner = client.owner("id");
        step(&clock);
        write(&mut client, "id", owner, 0, "a");
        clock.set_wall(clock.now().wall_ms + 3_600_000);
        clock.advance(59_999);
        assert_eq!(client.state_of("id").as_deref(), Ok("Ongoing"), "only time that has passed counts");
        clock.advance(2);
        until("the broker's abort", || client.state_of("id").as_deref() == Ok("CompleteAbort"));
        assert_eq!(client.end_txn("id", owner, true), PRODUCER_FENCED);
    }
    check_invariants(&mut scene, Some(&clock));
}
