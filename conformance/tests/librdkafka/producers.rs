//! Cases of tests/kafka-behavior.md in which a producer's transaction is empty, times out or is taken over.

use oncelog_test_support::error_codes::{INVALID_PRODUCER_EPOCH, PRODUCER_FENCED};
use rdkafka::producer::{BaseRecord, Producer as _};

use crate::child::{Server, until};
use crate::librdkafka::{self, CALL, Stop, abort, flush, settle};
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::{ONE_SEGMENT, command, serve};

const TOPIC: &str = "t";
const COMMITTED: Isolation = Isolation::ReadCommitted;
const ALL: Isolation = Isolation::ReadUncommitted;

fn start() -> Server {
    let server = serve(&["faults.enabled=true"]);
    let mut client = server.connect();
    assert_eq!(client.create_topic_with(TOPIC, 1, &ONE_SEGMENT), 0);
    assert_eq!(client.produce(TOPIC, 0, None, &Batch::plain(1).values("first", 1)).code, 0);
    server
}

/// A timeout that is short enough to wait for could pass too early on a busy machine.
fn time_out(server: &Server, id: &str) {
    command(server, &["fault", "timeout", id, "--admin", &server.admin()]);
}

/// Asserts that nothing is open and that committed records survive a kill.
fn check_invariants(server: &mut Server) {
    let committed = |server: &Server| {
        let mut client = server.connect();
        client.assert_nothing_is_open([(TOPIC, 0)]);
        client.read_all(TOPIC, 0, COMMITTED)
    };
    let before = committed(server);
    server.kill();
    server.start_again();
    assert_eq!(committed(server), before, "what read_committed shows after a kill");
}

/// A librdkafka producer is unaware that its transaction has timed out.
#[test]
fn c_12_a_timed_out_producer_cannot_write() {
    let mut server = start();
    let mut client = server.connect();
    let producer = librdkafka::producer(&server.address().to_string(), "id");
    settle(|| producer.init_transactions(CALL)).unwrap();
    settle(|| producer.begin_transaction()).unwrap();
    let send = |value: &'static str| {
        let record = BaseRecord::<(), str>::to(TOPIC).partition(0).payload(value);
        producer.send(record).map_err(|(error, _)| error)
    };
    send("in time").unwrap();
    flush(&producer);
    time_out(&server, "id");
    until("the broker's abort", || client.state_of("id").as_deref() == Ok("CompleteAbort"));
    let (sent, committed) = (send("late"), settle(|| producer.commit_transaction(CALL)));
    assert!(matches!(committed, Err(Stop::StartOver(_))), "{sent:?}, {committed:?}");
    assert_eq!(client.read_all(TOPIC, 0, COMMITTED), ["first-0"]);
    assert_eq!(client.read_all(TOPIC, 0, ALL), ["first-0", "in time"]);
    drop(producer);
    check_invariants(&mut server);
}

/// A producer dies in a transaction. The next one takes over its id without waiting for the timeout.
#[test]
fn c_13_the_next_producer_ends_the_open_transaction_once() {
    let mut server = start();
    let mut client = server.connect();
    let bootstrap = server.address().to_string();
    let begin = |value: &'static str| {
        let producer = librdkafka::producer(&bootstrap, "id");
        settle(|| producer.init_transactions(CALL)).unwrap();
        settle(|| producer.begin_transaction()).unwrap();
        producer.send(BaseRecord::<(), str>::to(TOPIC).partition(0).payload(value)).unwrap();
        flush(&producer);
        producer
    };
    drop(begin("x"));
    let was = client.who("id");
    let second = begin("y");
    let owner = client.who("id");
    assert_eq!(owner, Pid { epoch: was.epoch + 2, ..was }, "T-140");
    settle(|| second.commit_transaction(CALL)).unwrap();
    assert_eq!(client.read_all(TOPIC, 0, COMMITTED), ["first-0", "y"]);
    let expected = [(Pid { epoch: was.epoch + 1, ..was }, false), (owner, true)];
    let batches = client.fetch(TOPIC, 0, 0, ALL).batches();
    let markers: Vec<_> = batches.iter().filter_map(|batch| Some((batch.producer, batch.marker?))).collect();
    assert_eq!(markers, expected, "one abort, one commit");
    drop(second);
    check_invariants(&mut server);
}

/// Covers empty transactions from librdkafka, and its error for an oversized record.
#[test]
fn c_21_empty_transactions() {
    let mut server = start();
    let mut client = server.connect();
    let mut config = librdkafka::client(&server.address().to_string());
    config.set("transactional.id", "id").set("linger.ms", "0").set("message.max.bytes", "4000000");
    let producer: librdkafka::Producer = config.create_with_context(Default::default()).unwrap();
    let send = |value: &str| {
        let record = BaseRecord::<(), str>::to(TOPIC).partition(0).payload(value);
        producer.send(record).map_err(|(error, _)| error).unwrap();
        flush(&producer);
    };
    let commit = || settle(|| producer.commit_transaction(CALL)).unwrap();
    settle(|| producer.init_transactions(CALL)).unwrap();
    for committed in [true, false, true, false] {
        settle(|| producer.begin_transaction()).unwrap();
        if committed { commit() } else { abort(&producer).unwrap() }
    }
    settle(|| producer.begin_transaction()).unwrap();
    send("kept");
    commit();
    settle(|| producer.begin_transaction()).unwrap();
    abort(&producer).unwrap();
    settle(|| producer.begin_transaction()).unwrap();
    send(&"x".repeat(2_000_000));
    assert_eq!(producer.context().failed(), 1, "it is too large");
    abort(&producer).unwrap();
    // After a record fails permanently, librdkafka may require another abort to reset its sequences.
    until("the next one", || {
        settle(|| producer.begin_transaction()).unwrap();
        send("next");
        let committed = settle(|| producer.commit_transaction(CALL));
        assert!(!matches!(committed, Err(Stop::StartOver(_))), "{committed:?}");
        committed.is_ok() || abort(&producer).is_err()
    });
    assert_eq!(client.read_all(TOPIC, 0, COMMITTED), ["first-0", "kept", "next"]);
    drop(producer);
    check_invariants(&mut server);
}

/// librdkafka aborts a transaction that the broker has already aborted. It is fenced and then reinitializes its id.
#[test]
fn c_35_an_abort_after_the_timeout() {
    let mut server = start();
    let mut client = server.connect();
    let bootstrap = server.address().to_string();
    let begun = || {
        let producer = librdkafka::producer(&bootstrap, "id");
        settle(|| producer.init_transactions(CALL)).unwrap();
        settle(|| producer.begin_transaction()).unwrap();
        producer.send(BaseRecord::<(), str>::to(TOPIC).partition(0).payload("x")).unwrap();
        flush(&producer);
        producer
    };
    let producer = begun();
    let was = client.who("id");
    time_out(&server, "id");
    until("the broker's abort", || client.state_of("id").as_deref() == Ok("CompleteAbort"));
    for version in 0..=3 {
        let fenced = if version < 2 { INVALID_PRODUCER_EPOCH } else { PRODUCER_FENCED };
        assert_eq!(client.end_in(version, "id", was, false), fenced, "never 48, version {version}");
    }
    let aborted = abort(&producer);
    assert!(matches!(aborted, Err(Stop::StartOver(_))), "{aborted:?}");
    let again = begun();
    settle(|| again.commit_transaction(CALL)).unwrap();
    assert_eq!(client.read_all(TOPIC, 0, COMMITTED), ["first-0", "x"]);
    drop((producer, again));
    check_invariants(&mut server);
}
