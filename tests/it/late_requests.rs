//! Requests that arrive after their client has given them up (T-261, C-01), and commits that wait (V-137).
//!
//! A connection that is opened early and used later is what the broker sees of a request that the network has delayed.

use kafka_protocol::messages::{ApiVersionsRequest, EndTxnRequest};
use oncelog_test_support::error_codes::{COORDINATOR_LOAD_IN_PROGRESS, NOT_ENOUGH_REPLICAS, PRODUCER_FENCED};

use crate::broker::TestBroker;
use crate::consumer_groups::{beat, joining};
use crate::faults::{by_hand, cause};
use crate::process::child::{Server, until};
use crate::process::serve;
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::{Appended, Isolation, produce_request};
use crate::raw::txn::{Member, end_txn_request};
use crate::raw::{Client, text};

/// Returns a connection that the broker has accepted, from a client with this software name.
fn open(mut client: Client, software: &str) -> Client {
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
        ("batch-after-abort", &[AddPartitions, End(false), AddPartitions], Produce),
        ("offsets-after-abort", &[AddOffsets, End(false), AddOffsets], Offsets(1)),
    ] {
        let [mut older, mut client] = [(); 2].map(|()| open(broker.connect(), "app"));
        let mut producer = Producer::new(&mut client, id, true);
        producer.play(&mut client, before, "before");
        assert_ne!(producer.send(&mut older, request, "own"), 0, "{id}");
        producer.play(&mut older, &[request], "own");
    }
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

#[test]
fn franz_go_gets_a_closed_connection_instead_of_an_error_for_a_batch() {
    let broker = TestBroker::start();
    let [mut older, mut client] = [(); 2].map(|()| open(broker.connect(), "kgo"));
    let mut producer = Producer::new(&mut client, "id", true);
    producer.play(&mut client, &[Request::AddPartitions, Request::End(false), Request::AddPartitions], "");
    let batch = Batch::transactional(producer.pid, 0, 1).values("late", 1);
    assert!(older.try_call(9, &produce_request("id", 0, Some("id"), batch.bytes())).is_err());
    producer.play(&mut open(broker.connect(), "kgo"), &[Request::Produce], "own");
    producer.play(&mut client, &[Request::End(true)], "own");
    assert_eq!(client.read_all("id", 0, Isolation::ReadCommitted), ["own-0"]);
}

#[test]
fn kafkajs_is_not_asked_to_repeat_an_end_on_its_newest_connection() {
    let broker = TestBroker::start();
    let mut older = broker.connect();
    let mut producer = Producer::new(&mut older, "id", true);
    let mut newest = broker.connect();
    assert_eq!(newest.call(0, &ApiVersionsRequest::default()).error_code, 0);
    producer.play(&mut older, &[Request::AddPartitions], "");
    let abort = end_txn_request("id", producer.pid, false);
    assert_eq!(newest.call(1, &abort).error_code, 0);
    assert_eq!(older.call(1, &abort).error_code, COORDINATOR_LOAD_IN_PROGRESS);
}

#[test]
fn no_copy_of_a_batch_that_kafkajs_has_given_up_is_stored() {
    let broker = TestBroker::start();
    let mut stalled = broker.connect();
    let mut producer = Producer::new(&mut stalled, "id", true);
    producer.play(&mut stalled, &[Request::AddPartitions], "");
    let mut client = broker.connect();
    producer.play(&mut client, &[Request::End(false), Request::AddPartitions], "");
    let late = produce_request("id", 0, Some("id"), Batch::transactional(producer.pid, 0, 1).values("late", 1).bytes());
    assert!(stalled.try_call(7, &late).is_err(), "a second copy may follow, which would be no sign of life");
    let opened_late = Appended::of(&broker.connect().call(7, &late));
    assert_eq!(opened_late.code, NOT_ENOUGH_REPLICAS, "its client has not waited for any response");
    producer.play(&mut client, &[Request::Produce, Request::End(true)], "own");
    assert_eq!(client.read_all("id", 0, Isolation::ReadCommitted), ["own-0"]);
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
