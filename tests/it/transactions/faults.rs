//! Injected faults. Each is visible to clients, ends, and breaks no guarantee.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use kafka_protocol::messages::FindCoordinatorRequest;
use oncelog_clock::Clock;
use oncelog_config::DeclaredTopic;
use oncelog_engine::SortedMap;
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_ID_MAPPING, KAFKA_STORAGE_ERROR, NOT_COORDINATOR, NOT_ENOUGH_REPLICAS,
    OUT_OF_ORDER_SEQUENCE_NUMBER, PRODUCER_FENCED, UNKNOWN_MEMBER_ID, UNKNOWN_TOPIC_OR_PARTITION,
    UNSTABLE_OFFSET_COMMIT,
};
use serde_json::Value;

use crate::broker::TestBroker;
use crate::process::child::connect;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::{Appended, produce_request};
use crate::raw::groups::reads;
use crate::raw::txn::{Member, end_txn_request};
use crate::raw::{Client, text};
use crate::storage::recovery::admin;
use crate::transactions::operators::series;

fn broker() -> TestBroker {
    TestBroker::with(|config| config.faults.enabled = true)
}

/// Starts a broker with a declared topic.
fn declaring(name: &str, partitions: i32) -> TestBroker {
    let configs = SortedMap::from([("retention.ms".to_owned(), "5000000".to_owned())]);
    TestBroker::with(|config| {
        config.faults.enabled = true;
        config.create_topics = vec![DeclaredTopic { name: name.to_owned(), partitions: Some(partitions), configs }];
    })
}

/// Starts a broker with a manual clock.
pub(crate) fn by_hand() -> (TestBroker, Clock) {
    let clock = Clock::manual(1_700_000_000_000);
    let hand = clock.clone();
    (TestBroker::on(|config| config.faults.enabled = true, |parts| parts.clock = hand), clock)
}

/// Requests a fault and returns the HTTP status and body.
fn ask(broker: &TestBroker, fault: &str) -> (u16, Value) {
    post(broker, fault, "X-Oncelog-Operator: tests\r\n")
}

fn post(broker: &TestBroker, fault: &str, headers: &str) -> (u16, Value) {
    let mut stream = connect(broker.admin()).unwrap();
    let head = format!("POST /v1/faults/{fault} HTTP/1.1\r\nHost: a\r\n{headers}");
    write!(stream, "{head}Connection: close\r\nContent-Length: 0\r\n\r\n").unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Requests a fault and asserts success.
pub(crate) fn cause(broker: &TestBroker, fault: &str) -> Value {
    let (status, said) = ask(broker, fault);
    assert_eq!(status, 200, "{fault}: {said}");
    said
}

fn active(broker: &TestBroker) -> u64 {
    let page = admin(broker, "/v1/faults");
    let page: Value = serde_json::from_str(page.split_once("\r\n\r\n").unwrap().1).unwrap();
    page["total"].as_u64().unwrap()
}

fn counted(broker: &TestBroker, fault: &str) -> f64 {
    series(broker, &format!("oncelog_faults_total{{fault=\"{fault}\"}}"))
}

/// Opens a transaction with an offset and a record in both partitions of `t`.
fn begin(client: &mut Client, id: &str, value: &str) -> Pid {
    let owner = client.owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("t", 0), ("t", 1)]), [0, 0]);
    for part in 0..2 {
        let batch = Batch::transactional(owner, 0, 1).values(value, 1);
        assert_eq!(client.produce("t", part, Some(id), &batch).code, 0);
    }
    assert_eq!(client.add_offsets(id, owner, "g"), 0);
    assert_eq!(client.txn_offset_commit(id, owner, "g", &Member::default(), ("t", 0, 7)), 0);
    owner
}

fn committed(client: &mut Client) -> [Vec<String>; 2] {
    [0, 1].map(|part| client.read_all("t", part, ReadCommitted))
}

/// Asserts that no fault is active, both partitions hold `expected`, and a new transaction commits.
fn check_clean(broker: &TestBroker, expected: &[&str]) {
    let mut client = broker.connect();
    assert_eq!(active(broker), 0, "every fault has ended");
    assert_eq!(committed(&mut client), [expected, expected]);
    let owner = begin(&mut client, "afterwards", "clean");
    client.end_txn_surely("afterwards", owner, true);
    let all: Vec<&str> = expected.iter().copied().chain(["clean-0"]).collect();
    assert_eq!(committed(&mut client), [all.clone(), all]);
}

#[test]
fn if_faults_are_disabled_the_error_names_the_setting() {
    let broker = TestBroker::start();
    for fault in ["reset", "timeout?transactional_id=a", "disk-full", "nonsense"] {
        let (status, said) = ask(&broker, fault);
        assert!(status == 403 && said["error"].as_str().unwrap().contains("faults.enabled"), "{fault}: {said}");
    }
    assert!(admin(&broker, "/v1/faults").contains("faults.enabled"));
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0, "nothing was done");
}

#[test]
fn invalid_faults_are_refused_with_a_reason() {
    let broker = broker();
    let table = [
        ("flood", 400, "is not a fault: the faults are timeout, fence, hold-markers"),
        ("timeout", 400, "timeout needs transactional_id=…"),
        ("timeout?transactional_id=nobody", 404, "no such transactional id"),
        ("fence?id=a", 400, "id is not a parameter of fence: it takes transactional_id"),
        ("reset?for_ms=5", 400, "it takes none"),
        ("hold-markers?for_ms=600001", 400, "1 to 600000"),
        ("hold-markers?for_ms=0", 400, "1 to 600000"),
        ("disk-full?for_ms=soon", 400, "for_ms=soon is not a number"),
        ("lose-answer", 400, "lose-answer needs api=…"),
        ("lose-answer?api=Fetch", 400, "supports only Produce, EndTxn"),
        ("lose-answer?api=EndTxn&count=10001", 400, "1 to 10000"),
        ("error?api=EndTransaction&error=16", 400, "EndTransaction is not an API"),
        ("error?api=DescribeAcls&error=16", 400, "only tools send it"),
        ("error?api=EndTxn", 400, "error needs error=…"),
        ("error?api=EndTxn&error=TIRED", 400, "TIRED is not a Kafka error"),
        ("error?api=EndTxn&error=0", 400, "0 is not a Kafka error"),
        ("error?api=EndTxn&error=9999", 400, "9999 is not a Kafka error"),
        ("error?api=Produce&error=DUPLICATE_SEQUENCE_NUMBER", 400, "report records as delivered"),
        ("error?api=0&error=46", 400, "not stored"),
        ("error?api=Heartbeat&error=16&transactional_id=a", 400, "Heartbeat names no transactional id"),
        ("lift?number=77", 409, "no fault 77"),
    ];
    for (fault, status, sentence) in table {
        let (answered, said) = ask(&broker, fault);
        let sentence_there = said["error"].as_str().is_some_and(|error| error.contains(sentence));
        assert!(answered == status && sentence_there, "{fault}: {answered} {said}");
    }
    for headers in ["", "X-Oncelog-Operator: \r\n", "Origin: http://a\r\nX-Oncelog-Operator: ada\r\n"] {
        assert_eq!(post(&broker, "reset", headers).0, 403, "{headers}: nobody is named, or a page in a browser asks");
    }
    for _ in 0..100 {
        cause(&broker, "disk-full?for_ms=600000");
    }
    assert_eq!(ask(&broker, "disk-full").0, 409, "there are a hundred");
    assert_eq!(cause(&broker, "lift")["total"], 100);
}

/// The producer gets the same responses after an injected timeout as after a real one.
#[test]
fn a_transaction_times_out_now_and_its_producer_sees_what_it_would() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let seen = ["by itself", "on demand"].map(|how| {
        let owner = begin(&mut client, how, "dropped");
        if how == "on demand" {
            assert_eq!(cause(&broker, "timeout?transactional_id=on%20demand")["fenced"], true);
        } else {
            clock.advance(60_001);
            crate::process::child::eventually("its abort", || {
                (series(&broker, "oncelog_transactions_completed_total{outcome=\"abort\",reason=\"timeout\"}") == 1.0)
                    .then_some(())
            });
        }
        let batch = Batch::transactional(owner, 1, 1);
        let answers = [
            client.produce("t", 0, Some(how), &batch).code,
            client.add_partitions(how, owner, &[("t", 0)])[0],
            client.txn_offset_commit(how, owner, "g", &Member::default(), ("t", 0, 7)),
            client.end_txn(how, owner, true),
            client.end_txn(how, owner, false),
            client.init_producer_as(Some(how), 60_000, owner).0,
        ];
        let next = client.owner(how);
        (answers, next.epoch - owner.epoch)
    });
    assert_eq!(seen[0], seen[1]);
    assert_eq!(series(&broker, "oncelog_fencing_events_total{reason=\"timeout_bump\"}"), 2.0);
    assert_eq!(ask(&broker, "timeout?transactional_id=on%20demand").0, 409, "nothing is open");
    assert_eq!(counted(&broker, "timeout"), 1.0);
    check_clean(&broker, &[]);
}

#[test]
fn a_producer_is_fenced_now() {
    let broker = broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = begin(&mut client, "id", "dropped");
    assert_eq!(cause(&broker, "fence?transactional_id=id")["fenced"], true);
    assert_eq!(client.end_txn("id", owner, true), PRODUCER_FENCED);
    let owner = client.owner("id");
    assert_eq!(cause(&broker, "fence?transactional_id=id")["fenced"], true, "with nothing open, too");
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [PRODUCER_FENCED]);
    assert_eq!(counted(&broker, "fence"), 2.0);
    check_clean(&broker, &[]);
}

#[test]
fn markers_are_held_back_until_they_are_released() {
    let broker = broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let other = begin(&mut client, "other", "other");
    let owner = begin(&mut client, "id", "held");
    let fault = cause(&broker, "hold-markers?transactional_id=id");
    assert_eq!((&fault["fault"], &fault["transactional_id"]), (&"hold-markers".into(), &"id".into()));
    assert_eq!(client.end_txn_retrying("other", other, true), 0, "another id's commit is none of it");
    let mut committer = broker.connect();
    let ending = committer.send(3, &end_txn_request("id", owner, true));
    crate::process::child::eventually("a decision", || (counted(&broker, "hold_markers") > 0.0).then_some(()));
    assert_eq!(committed(&mut client), [["other-0"], ["other-0"]], "nothing of it in either partition");
    assert_eq!(client.offset_fetch("g", "t", 0, true).0, UNSTABLE_OFFSET_COMMIT);
    let mut client = broker.connect();
    assert_eq!(
        client.add_partitions("id", owner, &[("t", 0)]),
        [CONCURRENT_TRANSACTIONS],
        "the next transaction waits"
    );
    assert_eq!(client.end_txn("id", owner, false), CONCURRENT_TRANSACTIONS, "what is decided stays decided");
    assert_eq!((active(&broker), counted(&broker, "hold_markers")), (1, 1.0));
    assert_eq!(cause(&broker, &format!("lift?number={}", fault["number"]))["total"], 1);
    assert_eq!(committer.receive::<kafka_protocol::messages::EndTxnRequest>(ending).error_code, 0);
    assert_eq!(client.offset_fetch("g", "t", 0, true), (0, 7));
    check_clean(&broker, &["other-0", "held-0"]);
}

#[test]
fn failed_markers_are_retried_until_the_fault_is_lifted_or_the_broker_crashes() {
    for (commits, crashes) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut broker = broker();
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 2), 0);
        let owner = begin(&mut client, "id", "retried");
        cause(&broker, "fail-markers");
        assert_eq!(client.end_txn("id", owner, commits), CONCURRENT_TRANSACTIONS);
        crate::process::child::eventually("a marker fails for the second time", || {
            let retries = series(&broker, "oncelog_transaction_marker_write_retries_total{error=\"storage_full\"}");
            (retries > 2.0).then_some(())
        });
        assert_eq!(committed(&mut client), [[""; 0]; 2]);
        assert_eq!(counted(&broker, "fail_markers"), 1.0);
        assert!(admin(&broker, "/readyz").contains("too full for markers is simulated"));
        if crashes {
            broker.crash();
            broker.start_again(|_| {});
        } else {
            cause(&broker, "lift");
        }
        broker.connect().end_txn_surely("id", owner, commits);
        let visible: &[&str] = if commits { &["retried-0"] } else { &[] };
        check_clean(&broker, visible);
    }
}

#[test]
fn markers_are_held_back_for_a_time_and_a_crash_loses_none() {
    let (mut broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    for (round, value) in ["for a time", "over a crash"].into_iter().enumerate() {
        let owner = begin(&mut client, value, value);
        cause(&broker, "hold-markers?for_ms=5000");
        let ending = client.send(3, &end_txn_request(value, owner, true));
        crate::process::child::eventually("the fault meets the commit", || {
            (counted(&broker, "hold_markers") > 0.0 && admin(&broker, "/v1/faults").contains("\"left\": 0"))
                .then_some(())
        });
        clock.advance(499);
        assert_eq!(committed(&mut broker.connect())[0].len(), round, "{value}");
        clock.advance(4_500);
        if round == 0 {
            clock.advance(2);
            assert_eq!(client.receive::<kafka_protocol::messages::EndTxnRequest>(ending).error_code, 0);
        } else {
            broker.crash();
            let hand = clock.clone();
            broker.start_again(|parts| parts.clock = hand);
            client = broker.connect();
        }
        client.end_txn_surely(value, owner, true);
    }
    check_clean(&broker, &["for a time-0", "over a crash-0"]);
}

#[test]
fn a_request_takes_effect_although_its_response_is_dropped() {
    let broker = broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = begin(&mut client, "id", "once");
    cause(&broker, "lose-answer?api=EndTxn&transactional_id=other");
    cause(&broker, "lose-answer?api=endtxn&transactional_id=id&client_id=raw");
    cause(&broker, "lose-answer?api=Produce&count=2");
    assert_eq!(client.end_txn("id", Pid { epoch: 9, ..owner }, true), PRODUCER_FENCED, "a refusal is not lost");
    client.send(3, &end_txn_request("id", owner, true));
    assert!(client.ended().received.is_empty(), "closed without an answer");
    let mut client = broker.connect();
    assert_eq!(committed(&mut client), [["once-0"], ["once-0"]], "it was carried out");
    assert_eq!(client.end_txn("id", owner, true), 0, "asked again, as clients do");

    let (_, producer) = client.init_producer(None, 0);
    let batch = Batch::idempotent(producer, 0, 1).values("sent again", 1).bytes();
    for _ in 0..2 {
        let mut unlucky = broker.connect();
        unlucky.send(9, &produce_request("t", 0, None, batch.clone()));
        assert!(unlucky.ended().received.is_empty());
    }
    let answer = client.call(9, &produce_request("t", 0, None, batch.clone()));
    assert_eq!((Appended::of(&answer).code, Appended::of(&answer).base_offset), (0, 2), "where it was stored first");
    assert_eq!(client.read_all("t", 0, ReadCommitted), ["once-0", "sent again-0"], "P5");
    assert_eq!(counted(&broker, "lose_answer"), 3.0);
    assert_eq!(client.produce("t", 1, None, &Batch::plain(1).values("sent again", 1)).code, 0);
    assert_eq!(cause(&broker, "lift")["items"][0]["transactional_id"], "other");
    check_clean(&broker, &["once-0", "sent again-0"]);
}

#[test]
fn requests_are_answered_with_an_error_and_not_carried_out() {
    let broker = broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = begin(&mut client, "id", "kept");
    cause(&broker, "error?api=EndTxn&error=NOT_COORDINATOR&count=2");
    assert_eq!([(); 2].map(|()| client.end_txn("id", owner, true)), [NOT_COORDINATOR; 2]);
    assert_eq!(committed(&mut client), [[""; 0]; 2]);
    assert_eq!(client.end_txn_retrying("id", owner, true), 0, "only twice");
    cause(&broker, "error?api=Produce&error=19&client_id=unlucky");
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values("a", 1)).code, 0);
    let mut unlucky = broker.connect().named(Some("unlucky"));
    assert_eq!(unlucky.produce("t", 1, None, &Batch::plain(1).values("b", 1)).code, NOT_ENOUGH_REPLICAS);
    assert_eq!(unlucky.produce("t", 1, None, &Batch::plain(1).values("a", 1)).code, 0);
    assert_eq!(counted(&broker, "error"), 3.0);
    // A producer's second batch must not overtake the retry of its first (KAFKA-14920).
    let (_, producer) = client.init_producer(None, 0);
    let batch = |sequence| Batch::idempotent(producer, sequence, 1).values("a", 1);
    assert_eq!(client.create_topic("ordered", 1), 0);
    cause(&broker, "error?api=Produce&error=NOT_ENOUGH_REPLICAS");
    for (sequence, code) in [(0, NOT_ENOUGH_REPLICAS), (1, OUT_OF_ORDER_SEQUENCE_NUMBER), (0, 0), (1, 0)] {
        assert_eq!(client.produce("ordered", 0, None, &batch(sequence)).code, code, "{sequence}");
    }
    check_clean(&broker, &["kept-0", "a-0"]);
}

#[test]
fn a_full_disk_is_pretended_for_a_time() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let owner = begin(&mut client, "id", "kept");
    cause(&broker, "disk-full?for_ms=1000");
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, KAFKA_STORAGE_ERROR);
    assert_eq!(client.create_topic("new", 1), KAFKA_STORAGE_ERROR);
    assert!(admin(&broker, "/readyz").contains("a full disk is simulated"));
    assert_eq!(client.end_txn_retrying("id", owner, true), 0, "decisions are taken and carried out");
    clock.advance(1_000);
    assert_eq!(client.create_topic("new", 1), 0);
    assert_eq!(counted(&broker, "disk_full"), 1.0);
    check_clean(&broker, &["kept-0"]);
}

#[test]
fn a_reset_leaves_nothing_and_clients_go_on() {
    let mut broker = broker();
    let mut client = broker.connect();
    for topic in 0..100 {
        assert_eq!(client.create_topic(&format!("topic-{topic}"), 1), 0);
        assert_eq!(client.produce(&format!("topic-{topic}"), 0, None, &Batch::plain(10)).code, 0);
    }
    assert_eq!(client.create_topic("t", 2), 0);
    let idle = begin(&mut client, "idle", "gone");
    client.end_txn_surely("idle", idle, true);
    let open = begin(&mut client, "open", "gone");
    let member = client.join("members", "consumer", &reads("t"));
    assert_eq!(client.sync("members", &member, b""), 0);
    cause(&broker, "disk-full");

    let emptied = cause(&broker, "reset");
    assert_eq!((&emptied["topics"], &emptied["open_transactions"]), (&101.into(), &1.into()), "{emptied}");
    println!("a reset of 101 topics took {} ms", emptied["took_ms"]);
    assert_eq!(active(&broker), 0, "faults as well");
    let check_empty = |client: &mut Client| {
        assert_eq!(client.metadata(None, false).topics.len(), 0);
        assert_eq!(client.list_groups(4, &[], &[]), Vec::<[String; 4]>::new());
        assert_eq!(client.fetch("t", 0, 0, ReadUncommitted).code, UNKNOWN_TOPIC_OR_PARTITION, "an unknown topic");
        assert_eq!(client.offset_fetch("g", "t", 0, true), (0, -1));
    };
    check_empty(&mut client);
    assert_eq!(client.sync("members", &member, b""), UNKNOWN_MEMBER_ID);

    assert_eq!(client.create_topic("t", 2), 0);
    assert_eq!(client.add_partitions("idle", idle, &[("t", 0)]), [0], "who had nothing open goes on");
    let batch = Batch::transactional(idle, 1, 1).values("next", 1);
    assert_eq!(client.produce("t", 0, Some("idle"), &batch).code, 0);
    client.end_txn_surely("idle", idle, true);
    assert_eq!(client.read_all("t", 0, ReadCommitted), ["next-0"], "and nothing of before");
    assert_eq!(client.end_txn("open", open, true), INVALID_PRODUCER_ID_MAPPING, "half a transaction is not committed");
    let (code, again) = client.init_producer_as(Some("open"), 60_000, open);
    assert!(code == 0 && again.id > open.id, "no producer id is given twice: {open:?} {again:?}");

    cause(&broker, "reset");
    drop(client);
    broker.crash();
    broker.start_again(|_| {});
    check_empty(&mut broker.connect());
    assert!(broker.connect().owner("another").id > again.id);
}

/// Resets with a commit whose markers are delayed, a commit in its seal attempt, and a member waiting in a group.
#[test]
fn a_reset_releases_waiting_requests() {
    let broker = declaring("t", 2);
    let mut client = broker.connect();
    let owner = begin(&mut client, "id", "held");
    cause(&broker, "hold-markers");
    let ending = client.send(3, &end_txn_request("id", owner, true));
    crate::process::child::eventually("a decision", || (counted(&broker, "hold_markers") > 0.0).then_some(()));
    cause(&broker, "reset");
    let ended = client.receive::<kafka_protocol::messages::EndTxnRequest>(ending);
    assert_eq!(ended.error_code, 0, "it was decided, and no marker is pending");
    assert_eq!(series(&broker, "oncelog_transaction_markers_pending"), 0.0);
    // The reset has recreated the declared topic.
    check_clean(&broker, &[]);
}

/// Running clients keep requesting the topic. If it were briefly missing, they would auto-create it with one partition.
#[test]
fn a_declared_topic_is_never_away_while_the_broker_is_emptied() {
    let mut broker = declaring("orders", 6);
    let partitions = |client: &mut Client| client.metadata(Some(&["orders"]), true).topics[0].partitions.len();
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        let askers = [(); 2].map(|()| {
            scope.spawn(|| {
                let mut client = broker.connect();
                while !over.load(Ordering::Relaxed) {
                    assert_eq!(partitions(&mut client), 6, "at any moment");
                }
            })
        });
        let resets = [(); 2].map(|()| {
            scope.spawn(|| {
                let mut client = broker.connect();
                for _ in 0..50 {
                    let emptied = cause(&broker, "reset");
                    assert_eq!((&emptied["topics"], &emptied["partitions"]), (&1.into(), &6.into()));
                    assert_eq!(partitions(&mut client), 6);
                }
            })
        });
        let ended = resets.map(thread::ScopedJoinHandle::join);
        over.store(true, Ordering::Relaxed);
        assert!(ended.into_iter().chain(askers.map(thread::ScopedJoinHandle::join)).all(|ended| ended.is_ok()));
    });
    assert_eq!(broker.connect().produce("orders", 5, None, &Batch::plain(1)).code, 0);
    broker.crash();
    broker.start_again(|_| {});
    let mut client = broker.connect();
    assert_eq!(client.given_to("orders"), [("retention.ms".to_owned(), "5000000".to_owned())]);
    assert_eq!((partitions(&mut client), client.read_all("orders", 5, ReadUncommitted).len()), (6, 1));
}

/// Declaring the internal topic is valid only while it exists, so a reset must fail without deleting anything.
#[test]
fn a_declaration_that_cannot_be_leaves_everything() {
    let mut broker = broker();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    client.call(2, &FindCoordinatorRequest::default().with_key(text("a group makes the topic of offsets")));
    drop(client);
    broker.stop();
    broker.reconfigure(|config| {
        let name = "__consumer_offsets".to_owned();
        config.create_topics = vec![DeclaredTopic { name, partitions: None, configs: SortedMap::new() }];
    });
    broker.start_again(|_| {});
    cause(&broker, "disk-full");
    let (status, said) = ask(&broker, "reset");
    let error = said["error"].as_str().unwrap();
    assert!(status == 409 && error.starts_with("nothing is reset: create_topics declares"), "{status} {said}");
    assert_eq!((active(&broker), broker.connect().metadata(Some(&["t"]), false).topics[0].partitions.len()), (1, 2));
}
