//! Requests that arrive after their client has given them up (T-261, C-01), and commits that wait (V-137).
//!
//! A connection that is opened early and used later is what the broker sees of a request that the network has delayed.

use kafka_protocol::messages::{ApiVersionsRequest, EndTxnRequest, EndTxnResponse, MetadataRequest};
use kafka_protocol::protocol::Decodable;
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER,
    PRODUCER_FENCED, TRANSACTION_ABORTABLE, UNKNOWN_PRODUCER_ID,
};

use crate::broker::TestBroker;
use crate::groups::consumer_groups::{beat, joining};
use crate::process::child::{Server, until};
use crate::process::serve;
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::{Appended, Isolation, produce_request};
use crate::raw::txn::{Member, end_txn_request};
use crate::raw::{Client, text};
use crate::transactions::faults::{by_hand, cause};

/// Returns a connection that the broker has accepted, from a client with this software name.
pub(crate) fn open(mut client: Client, software: &str) -> Client {
    let request = ApiVersionsRequest::default().with_client_software_name(text(software));
    assert_eq!(client.call(3, &request.with_client_software_version(text("1"))).error_code, 0);
    client
}

/// A producer of either protocol. A copy is the same producer at that moment.
#[derive(Clone, Copy)]
struct Producer<'a> {
    id: &'a str,
    is_classic: bool,
    pid: Pid,
    sequence: i32,
}

#[derive(Debug, Clone, Copy)]
enum Request {
    Init,
    Bump,
    AddPartitions,
    AddOffsets,
    Produce,
    Offsets(i64),
    End(bool),
}

impl<'a> Producer<'a> {
    /// Its id is also the name of its topic and of its group.
    fn new(client: &mut Client, id: &'a str, is_classic: bool) -> Self {
        assert_eq!(client.create_topic(id, 1), 0);
        Self { id, is_classic, pid: client.owner(id), sequence: 0 }
    }

    /// Sends a request once, and returns its error code. A batch has the value `value`.
    fn send(&mut self, client: &mut Client, request: Request, value: &str) -> i16 {
        let Self { id, pid, .. } = *self;
        let (code, next) = match request {
            Request::Init => client.init_producer_as(Some(id), 60_000, NOBODY),
            Request::Bump => client.init_producer_as(Some(id), 60_000, pid),
            Request::AddPartitions => (client.add_partitions(id, pid, &[(id, 0)])[0], pid),
            Request::AddOffsets => (client.add_offsets(id, pid, id), pid),
            Request::Offsets(at) => (client.txn_offset_commit(id, pid, id, &Member::default(), (id, 0, at)), pid),
            Request::Produce => {
                let batch = Batch::transactional(pid, self.sequence, 1).values(value, 1);
                let request = produce_request(id, 0, Some(id), batch.bytes());
                let code = Appended::of(&client.call(if self.is_classic { 9 } else { 12 }, &request)).code;
                self.sequence += i32::from(code == 0);
                (code, pid)
            }
            Request::End(commit) => {
                let response = client.call(if self.is_classic { 3 } else { 5 }, &end_txn_request(id, pid, commit));
                (response.error_code, if self.is_classic { pid } else { Pid { epoch: response.producer_epoch, ..pid } })
            }
        };
        if code == 0 && next != pid {
            self.pid = next;
            self.sequence = 0;
        }
        code
    }

    fn play(&mut self, client: &mut Client, requests: &[Request], value: &str) {
        for request in requests {
            assert_eq!(self.send(client, *request, value), 0, "{}: {request:?} of {value}", self.id);
        }
    }
}

fn late_requests(server: &Server) -> f64 {
    let all = server.metrics().unwrap();
    all.iter().filter(|(name, _)| name.starts_with("oncelog_late_requests_total")).map(|(_, count)| count).sum()
}

#[test]
fn a_request_that_was_given_up_does_nothing_in_the_next_transaction() {
    use Request::{AddOffsets, AddPartitions, Bump, End, Init, Offsets, Produce};
    let server = serve(&["transactions.version=2", "log.level=info"]);
    let work = |offset| [AddPartitions, AddOffsets, Produce, Offsets(offset)];
    let mut counted = 0.0;
    for is_classic in [true, false] {
        // The late request, and whether the client commits the transaction to which it belongs.
        let rows = [Init, Bump, AddPartitions, AddOffsets, Offsets(9), End(true)].map(|late| (late, true));
        for (row, (late, commits)) in
            rows.into_iter().chain([Produce, Offsets(9), End(false)].map(|late| (late, false))).enumerate()
        {
            let id = format!("id-{is_classic}-{row}");
            let mut stalled = open(server.connect().named(Some("bank")), "app");
            let mut client = open(server.connect(), "app");
            let mut producer = Producer::new(&mut client, &id, is_classic);
            let before_bump = producer;
            producer.play(&mut client, &[Bump], "");
            producer.play(&mut client, &work(1), "first");
            let mut earlier = if matches!(late, Bump) { before_bump } else { producer };
            producer.play(&mut client, &[End(commits)], "first");
            producer.play(&mut client, &work(2), "second");

            let code = earlier.send(&mut stalled, late, "late");
            let what = format!("{id}: {late:?}");
            if is_classic || matches!(late, Init | Bump) {
                let is_batch = matches!(late, Produce);
                assert_eq!(code, if is_batch { NOT_ENOUGH_REPLICAS } else { COORDINATOR_LOAD_IN_PROGRESS }, "{what}");
                counted += 1.0;
                let is_its = |line: &str| line.contains("may be late") && line.contains(&id) && line.contains("bank");
                // The log takes ten such lines in ten seconds.
                until(&what, || counted > 10.0 || server.log().lines().any(is_its));
            } else {
                assert_ne!(code, 0, "{what}: the epoch is an old one");
            }
            assert_eq!(late_requests(&server), counted, "{what}");

            producer.play(&mut client, &[Produce, End(true)], "second");
            let visible = &["first-0", "second-0", "second-0"][usize::from(!commits)..];
            assert_eq!(client.read_all(&id, 0, Isolation::ReadCommitted), visible, "{what}");
            assert_eq!(client.offset_fetch(&id, &id, 0, true), (0, 2), "{what}");
        }
    }
}

#[test]
fn an_honest_client_on_an_older_connection_needs_one_retry() {
    use Request::{AddOffsets, AddPartitions, End, Init, Offsets, Produce};
    let broker = TestBroker::start();
    for (id, before, request) in [
        ("standby", &[AddPartitions, End(true)][..], Init),
        ("committer", &[AddPartitions, Produce], End(true)),
        ("offsets-after-others-were-given-up", &[AddOffsets, End(false), AddOffsets], Offsets(1)),
    ] {
        let [mut older, mut client] = [(); 2].map(|()| open(broker.connect(), "app"));
        let mut producer = Producer::new(&mut client, id, true);
        producer.play(&mut client, before, "before");
        assert_ne!(producer.send(&mut older, request, "own"), 0, "{id}");
        producer.play(&mut older, &[request], "own");
    }
}

#[test]
fn an_abort_costs_a_client_with_two_connections_no_retry() {
    use Request::{AddOffsets, AddPartitions, End, Offsets, Produce};
    let broker = TestBroker::start();
    for software in ["librdkafka", "kgo", "app"] {
        let [mut data, mut control] = [(); 2].map(|()| open(broker.connect(), software));
        let mut producer = Producer::new(&mut control, software, true);
        for (offset, commits) in (1..).zip([false, false, true]) {
            producer.play(&mut control, &[AddPartitions, AddOffsets], "");
            producer.play(&mut data, &[Produce, Offsets(offset)], &offset.to_string());
            producer.play(&mut control, &[End(commits), AddPartitions, End(false)], "");
        }
        assert_eq!(control.read_all(software, 0, Isolation::ReadCommitted), ["3-0"]);
    }
}

/// The producer has given up the batches `a` and `b`, and has aborted. It then writes `a` again, or other records, or
/// goes on with the next sequence number.
#[test]
fn late_batches_that_were_stored_fail_their_transaction() {
    use Request::{AddPartitions, Bump, End, Produce};
    let (crash, stop) = (Some(TestBroker::crash as fn(&mut TestBroker)), Some(TestBroker::stop as fn(&mut TestBroker)));
    for (software, own, restart, refusal) in [
        ("librdkafka", "a", None, UNKNOWN_PRODUCER_ID),
        ("librdkafka", "c", None, UNKNOWN_PRODUCER_ID),
        ("librdkafka", "next", None, UNKNOWN_PRODUCER_ID),
        ("librdkafka", "next", crash, UNKNOWN_PRODUCER_ID),
        ("librdkafka", "next", stop, UNKNOWN_PRODUCER_ID),
        ("app", "c", None, OUT_OF_ORDER_SEQUENCE_NUMBER),
    ] {
        let mut broker = TestBroker::start();
        let [mut stalled, mut control] = [(); 2].map(|()| open(broker.connect(), software));
        let mut producer = Producer::new(&mut control, "id", true);
        producer.play(&mut control, &[AddPartitions, End(false), AddPartitions], "");
        let mut earlier = producer;
        earlier.play(&mut stalled, &[Produce], "a");
        earlier.play(&mut stalled, &[Produce], "b");
        if own == "next" {
            producer = earlier;
        }
        if let Some(end) = restart {
            end(&mut broker);
            broker.start_again(|_| {});
            control = open(broker.connect(), software);
        }
        let mut data = open(broker.connect(), software);
        assert_eq!(producer.send(&mut data, Produce, own), refusal, "{software} writes {own}");
        producer.play(&mut control, &[End(false), Bump, AddPartitions], "");
        producer.play(&mut data, &[Produce], "own");
        producer.play(&mut control, &[End(true)], "");
        assert_eq!(control.read_all("id", 0, Isolation::ReadCommitted), ["own-0"]);
    }
}

#[test]
fn batches_whose_responses_were_lost_are_repeated_over_a_new_connection() {
    use Request::{AddPartitions, End, Produce};
    let broker = TestBroker::start();
    for (software, commits_before, acknowledged) in
        [("librdkafka", true, 0), ("rust-rdkafka", false, 4), ("kgo", false, 0), ("app", false, 0)]
    {
        let [mut lost, mut control] = [(); 2].map(|()| open(broker.connect(), software));
        let mut producer = Producer::new(&mut control, software, true);
        producer.play(&mut control, &[AddPartitions, End(commits_before), AddPartitions], "");
        producer.play(&mut lost, &vec![Produce; acknowledged], "once");
        producer.clone().play(&mut lost, &[Produce, Produce], "once");
        producer.play(&mut open(broker.connect(), software), &[Produce, Produce], "once");
        producer.play(&mut control, &[End(true)], "");
        assert_eq!(control.read_all(software, 0, Isolation::ReadCommitted), vec!["once-0"; acknowledged + 2]);
    }
}

/// A proxy opens the connection only when its client has given it up, and then writes all that it has.
#[test]
fn a_commit_on_a_connection_that_was_opened_late_ends_nothing() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    let mut producer = Producer::new(&mut client, "id", true);
    producer.play(&mut client, &[Request::AddPartitions, Request::Produce], "half");
    let commit = end_txn_request("id", producer.pid, true);
    let (versions, metadata) = (ApiVersionsRequest::default(), MetadataRequest::default());
    for version in [1, 2, 3] {
        for before in ["nothing", "ApiVersions", "Metadata"] {
            let mut late = broker.connect().without_api_versions();
            let mut frames = match before {
                "ApiVersions" => late.framed(0, &versions),
                "Metadata" => late.framed(1, &metadata),
                _ => Vec::new(),
            };
            frames.extend(late.framed(version, &commit));
            late.send_bytes(&frames);
            if before != "nothing" {
                late.receive_frame();
            }
            let mut response = late.receive_frame().slice(if version == 3 { 5.. } else { 4.. });
            let code = EndTxnResponse::decode(&mut response, version).unwrap().error_code;
            assert_eq!(code, COORDINATOR_LOAD_IN_PROGRESS, "version {version} after {before}");
        }
    }
    // A client with these versions may have sent its second request without waiting.
    let mut pipelining = broker.connect().without_api_versions();
    pipelining.call(9, &metadata);
    assert_eq!(pipelining.call(3, &commit).error_code, COORDINATOR_LOAD_IN_PROGRESS);
    assert!(client.read_all("id", 0, Isolation::ReadCommitted).is_empty());
    assert_eq!(pipelining.call(3, &commit).error_code, 0, "its repeat");
}

#[test]
fn a_zombie_is_told_that_it_is_fenced_and_costs_its_successor_nothing() {
    let broker = TestBroker::start();
    let [mut older, mut client] = [(); 2].map(|()| open(broker.connect(), "app"));
    let mut zombie = Producer::new(&mut older, "id", true);
    let mut successor = zombie;
    until("the take-over", || successor.send(&mut client, Request::Init, "") == 0);
    successor.play(&mut client, &[Request::AddPartitions, Request::Produce], "kept");
    for mut connection in [older, open(broker.connect(), "app")] {
        assert_eq!(zombie.send(&mut connection, Request::End(false), ""), PRODUCER_FENCED);
    }
    successor.play(&mut client, &[Request::End(true)], "kept");
}

/// Sarama keeps its epoch unless it is set to Kafka 2.5, and goes on with the sequence after a batch that it has given up.
#[test]
fn a_batch_that_was_given_up_with_its_connection_fills_no_gap() {
    use Request::{AddPartitions, End, Produce};
    let broker = TestBroker::start();
    let [mut first, mut second, mut third] = [(); 3].map(|()| open(broker.connect(), "sarama"));
    let mut producer = Producer::new(&mut first, "id", true);
    producer.play(&mut first, &[AddPartitions], "");
    assert_eq!(producer.send(&mut third, End(false), ""), COORDINATOR_LOAD_IN_PROGRESS);
    producer.play(&mut third, &[End(false), AddPartitions], "");
    for late in [&mut first, &mut second, &mut broker.connect()] {
        assert_eq!(producer.send(late, Produce, "late"), NOT_ENOUGH_REPLICAS);
    }
}

#[test]
fn franz_go_gets_the_code_that_it_repeats_without_a_backoff() {
    use Request::{AddOffsets, AddPartitions, End};
    let broker = TestBroker::start();
    for (id, request) in [("a", AddPartitions), ("b", AddOffsets), ("c", End(true))] {
        let [mut older, mut newer] = [(); 2].map(|()| open(broker.connect(), "kgo"));
        let mut producer = Producer::new(&mut newer, id, true);
        producer.play(&mut newer, &[AddPartitions], "");
        let codes = [(); 2].map(|()| producer.send(&mut older, request, ""));
        assert_eq!(codes, [CONCURRENT_TRANSACTIONS, 0], "{request:?}");
    }
}

#[test]
fn kafkajs_is_not_asked_to_repeat_an_end_on_its_newest_connection() {
    let broker = TestBroker::start();
    let mut older = broker.connect();
    let mut producer = Producer::new(&mut older, "id", true);
    let mut newest = broker.connect().without_api_versions();
    newest.call(6, &MetadataRequest::default());
    producer.play(&mut older, &[Request::AddPartitions], "");
    let abort = end_txn_request("id", producer.pid, false);
    assert_eq!(newest.call(1, &abort).error_code, 0);
    assert_eq!(older.call(1, &abort).error_code, COORDINATOR_LOAD_IN_PROGRESS);
}

/// KafkaJS repeats a batch on the same connection after a timeout, so a second late copy passes for a repeat.
#[test]
fn no_copy_of_a_batch_that_kafkajs_has_given_up_is_committed() {
    use Request::{AddPartitions, End, Produce};
    let broker = TestBroker::start();
    for (id, late_records, is_own_first) in [("own-first", 1, true), ("copies-first", 1, false), ("longer", 2, false)] {
        let mut stalled = broker.connect();
        let mut producer = Producer::new(&mut stalled, id, true);
        producer.play(&mut stalled, &[AddPartitions], "");
        let mut client = broker.connect();
        producer.play(&mut client, &[End(false), AddPartitions], "");
        let late = Batch::transactional(producer.pid, 0, late_records).values("late", late_records);
        let late = produce_request(id, 0, Some(id), late.bytes());
        let mut opened_late = broker.connect();
        let mut copies = || [(); 2].map(|()| Appended::of(&opened_late.call(7, &late)).code);
        if is_own_first {
            producer.play(&mut client, &[Produce], "own");
            assert_eq!(copies(), [NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER]);
        } else {
            assert_eq!(copies(), [NOT_ENOUGH_REPLICAS, 0]);
            let codes = [(); 2].map(|()| producer.send(&mut client, Produce, "own"));
            assert_eq!(codes, [NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER]);
        }
        assert_eq!(producer.send(&mut client, End(true), ""), TRANSACTION_ABORTABLE, "{id}: the error is ignored");
    }
}

/// The sessions last 30 s and 45 s, and 48 s pass between two heartbeats.
#[test]
fn a_member_stays_in_its_group_while_its_connection_waits_for_a_commit() {
    for is_classic in [true, false] {
        let (broker, clock) = by_hand();
        let mut client = broker.connect();
        let mut producer = Producer::new(&mut client, "id", true);
        let member = is_classic.then(|| client.join_alone("g", None));
        match &member {
            Some(member) => client.sync_alone("g", member),
            None => assert_eq!(client.call(1, &joining("a", &["id"])).member_epoch, 2),
        }
        let heartbeat = |client: &mut Client| match &member {
            Some(member) => client.heartbeat("g", member),
            None => client.call(1, &beat("a", 2)).error_code,
        };
        let is_away = || broker.get("groups/g")["diagnosis"] == "away";
        producer.play(&mut client, &[Request::AddPartitions, Request::Produce], "held");
        assert_eq!(heartbeat(&mut client), 0);
        clock.advance(24_000);
        until("the member's silence", is_away);

        cause(&broker, "hold-markers?transactional_id=id");
        let ending = client.send(3, &end_txn_request("id", producer.pid, true));
        until("the renewal of the session", || !is_away());
        cause(&broker, "lift");
        assert_eq!(client.receive::<EndTxnRequest>(ending).error_code, 0);
        clock.advance(24_000);
        assert_eq!(heartbeat(&mut client), 0, "classic: {is_classic}");
    }
}
