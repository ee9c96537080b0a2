//! Share groups (KIP-932) over the wire. `conformance/replay` compares each response with Kafka's.

mod dead_letters;

use std::ops::RangeInclusive;

use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, ShareFetchRequest, ShareFetchResponse, ShareGroupHeartbeatRequest,
};
use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{
    GROUP_MAX_SIZE_REACHED, INVALID_CONFIG, INVALID_RECORD_STATE, KAFKA_STORAGE_ERROR, TOPIC_AUTHORIZATION_FAILED,
    UNKNOWN_MEMBER_ID,
};
use serde_json::json;
use uuid::Uuid;

use crate::broker::TestBroker;
use crate::groups::closing_members::{CLOSES, send_and_close};
use crate::process::child::eventually;
use crate::process::serve_among;
use crate::raw::batch::Batch;
use crate::raw::txn::Member;
use crate::raw::{Client, Sent, http, text};
use crate::sign_in::SignIn;
use crate::storage::scrub::{flip_last_byte, remove};
use crate::{cluster, transactions::hidden_aborts};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const UNCOMMITTED: (&str, &str) = ("share.isolation.level", "read_uncommitted");
const GROUP_RESOURCE: i8 = 32;
const DAY_MS: u32 = 86_400_000;
const NO_WAIT: i32 = 0;
/// Longer than a test client waits for a response.
const LONG_WAIT: i32 = 3_600_000;

/// The acquired offsets, with their delivery count.
type Acquired = Vec<(RangeInclusive<i64>, i16)>;

/// A member of the group `g` that reads partition 0 of the topic `t`.
struct Worker {
    client: Client,
    id: &'static str,
    topic: Uuid,
    epoch: i32,
}

fn heartbeat(member: &str) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest::default().with_group_id(text("g").into()).with_member_id(text(member))
}

impl Worker {
    fn join(mut client: Client, id: &'static str) -> Self {
        let joined = client.call(1, &heartbeat(id).with_subscribed_topic_names(Some(vec![text("t").into()])));
        Self { client, id, topic: joined.assignment.unwrap().topic_partitions[0].topic_id, epoch: 0 }
    }

    fn send(&mut self, acks: &[(RangeInclusive<i64>, i8)], max_records: i32, max_wait_ms: i32) -> Sent {
        let request = self.request(acks, max_records, max_wait_ms);
        self.epoch += 1;
        self.client.send(1, &request)
    }

    fn request(&self, acks: &[(RangeInclusive<i64>, i8)], max_records: i32, max_wait_ms: i32) -> ShareFetchRequest {
        let batch = |(offsets, verdict): &(RangeInclusive<i64>, i8)| {
            let batch = AcknowledgementBatch::default().with_acknowledge_types(vec![*verdict]);
            batch.with_first_offset(*offsets.start()).with_last_offset(*offsets.end())
        };
        let partition = FetchPartition::default().with_acknowledgement_batches(acks.iter().map(batch).collect());
        ShareFetchRequest::default()
            .with_group_id(Some(text("g").into()))
            .with_member_id(Some(text(self.id)))
            .with_share_session_epoch(self.epoch)
            .with_max_wait_ms(max_wait_ms)
            .with_max_records(max_records)
            .with_topics(vec![FetchTopic::default().with_topic_id(self.topic).with_partitions(vec![partition])])
    }

    fn response(&mut self, sent: Sent) -> ShareFetchResponse {
        let response = self.client.receive::<ShareFetchRequest>(sent);
        assert_eq!(response.error_code, 0);
        response
    }

    fn receive(&mut self, sent: Sent) -> Acquired {
        let partition = self.response(sent).responses.remove(0).partitions.remove(0);
        assert_eq!(partition.error_code, 0);
        let runs = partition.acquired_records.iter();
        runs.map(|run| (run.first_offset..=run.last_offset, run.delivery_count)).collect()
    }

    fn fetch(&mut self, max_records: i32) -> Acquired {
        let sent = self.send(&[], max_records, NO_WAIT);
        self.receive(sent)
    }

    fn ack(&mut self, acks: &[(RangeInclusive<i64>, i8)]) -> i16 {
        let sent = self.send(acks, 0, NO_WAIT);
        self.response(sent).responses[0].partitions[0].acknowledge_error_code
    }
}

/// Creates the topic, and lets the group read it from its start.
fn prepare(mut client: Client, configs: &[(&str, &str)]) -> Client {
    client.create_topic("t", 1);
    // A ShareFetch without a wait gives the log only a moment to open.
    client.fetch("t", 0, 0, crate::raw::data::Isolation::ReadUncommitted);
    for (key, value) in [("share.auto.offset.reset", "earliest")].iter().chain(configs) {
        assert_eq!(client.alter_keys((GROUP_RESOURCE, "g"), &[(key, 0, Some(value))]), 0, "{key}");
    }
    client
}

fn with_manual_clock() -> (TestBroker, Clock) {
    let clock = Clock::manual(Batch::plain(1).timestamp);
    (TestBroker::on(|_| {}, |parts| parts.clock = clock.clone()), clock)
}

#[test]
fn the_acknowledgments_that_close_a_session_outlive_their_connection() {
    for close in CLOSES {
        let (broker, _clock) = with_manual_clock();
        let mut control = prepare(broker.connect(), &[]);
        assert_eq!(control.produce("t", 0, None, &Batch::plain(3)).code, 0);
        let mut worker = Worker::join(broker.connect(), "a");
        assert_eq!(worker.fetch(10), [(0..=2, 1)]);
        let last = worker.request(&[(0..=1, ACCEPT)], 0, NO_WAIT).with_share_session_epoch(-1);
        let frame = worker.client.framed(1, &last);
        send_and_close(&mut control, worker.client, &frame, close, |_| {});
        let mut next = Worker::join(control, "b");
        let sent = next.send(&[], 10, LONG_WAIT);
        assert_eq!(next.receive(sent), [(2..=2, 2)], "V-134: {close:?}");
    }
}

#[test]
fn records_that_cannot_be_read_are_neither_delivered_nor_skipped() {
    for is_lost in [true, false] {
        let mut broker = TestBroker::start();
        let mut client = broker.connect();
        assert_eq!(client.create_topic_with("t", 1, &[("internal.segment.bytes", "100")]), 0);
        let mut client = prepare(client, &[]);
        (0..4).for_each(|_| assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0));
        let (path, away) =
            (broker.config().data_dir.join(format!("t-0/{:020}.log", 1)), broker.dir().path().join("away"));
        std::fs::copy(&path, &away).unwrap();
        if is_lost {
            remove(&path)
        } else {
            flip_last_byte(&path)
        }
        let mut worker = Worker::join(client, "a");
        assert_eq!(worker.fetch(10), [(0..=0, 1)]);
        let sent = worker.send(&[(0..=0, ACCEPT)], 10, NO_WAIT);
        let refused = worker.response(sent).responses.remove(0).partitions.remove(0);
        assert_eq!((refused.error_code, refused.acquired_records.len()), (KAFKA_STORAGE_ERROR, 0));
        std::fs::copy(&away, &path).unwrap();
        assert_eq!(worker.fetch(1), [(1..=1, 1)]);
        broker.stop();
        flip_last_byte(&path);
        broker.start_again(|_| {});
        assert_eq!(crate::storage::damage::reported(&broker), [0]);
    }
}

#[test]
fn an_import_starts_a_drained_group_at_the_end_and_counts_what_another_repeats() {
    for (finished, start, warning) in [
        (0..=9, 10, None),
        (0..=3, 4, None),
        (3..=9, 0, Some("the share group g will run up to 7 finished jobs again")),
        (5..=5, 0, Some("the share group g will run up to 1 finished jobs again")),
    ] {
        let source = crate::process::serve(&[]);
        let mut client = prepare(source.connect(), &[]);
        assert_eq!(client.produce("t", 0, None, &Batch::plain(10)).code, 0);
        let mut worker = Worker::join(client, "a");
        assert_eq!(worker.fetch(10), [(0..=9, 1)]);
        assert_eq!(worker.ack(&[(finished.clone(), ACCEPT)]), 0);
        assert_eq!(worker.client.call(1, &heartbeat("a").with_member_epoch(-1)).error_code, 0);
        let dir = tempfile::TempDir::new().unwrap();
        let said = crate::storage::import::import(&source, &dir, &[]);
        assert_eq!(said.code, Some(0), "{said:?}");
        assert_eq!(said.stdout.lines().find(|line| line.contains("share group")).map(str::trim), warning);
        let copy = crate::storage::import::start(dir);
        let mut client = copy.connect();
        assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
        assert_eq!(*Worker::join(client, "b").fetch(20)[0].0.start(), start, "{finished:?}");
    }
}

#[test]
fn a_fetch_in_cluster_mode_waits_for_a_download_without_an_error() {
    let broker = TestBroker::with(cluster::enable);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let mut client = prepare(client, &[]);
    assert_eq!(client.produce("t", 0, None, &cluster::large()).code, 0);
    cluster::evict(&broker);
    broker.back_ends.objects.set_away(true);
    let mut worker = Worker::join(client, "a");
    let sent = worker.send(&[], 10, NO_WAIT);
    let topics = worker.response(sent).responses;
    assert!(
        topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .all(|part| part.error_code == 0 && part.acquired_records.is_empty())
    );
    let sent = worker.send(&[], 10, 60_000);
    broker.back_ends.objects.set_away(false);
    assert_eq!(worker.receive(sent), [(0..=0, 1)]);
}

#[test]
fn acknowledgments_and_configs_survive_restarts_and_locks_do_not() {
    let (mut broker, clock) = with_manual_clock();
    let mut admin = prepare(broker.connect(), &[("share.delivery.count.limit", "2")]);
    admin.produce("t", 0, None, &Batch::plain(6));
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(10), [(0..=5, 1)]);
    assert_eq!(worker.ack(&[(0..=0, ACCEPT), (2..=3, ACCEPT), (5..=5, RELEASE)]), 0);
    assert_eq!(worker.ack(&[(1..=2, ACCEPT)]), INVALID_RECORD_STATE, "G-706: offset 1 is not accepted either");

    broker.stop();
    broker.start_again(|parts| parts.clock = clock.clone());
    assert_eq!(broker.connect().call(1, &heartbeat("a").with_member_epoch(2)).error_code, UNKNOWN_MEMBER_ID);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(10), [(1..=1, 1), (4..=4, 1)], "G-707");
    assert_eq!(worker.fetch(10), [(5..=5, 2)], "its last delivery is alone");
    assert_eq!(worker.ack(&[(1..=1, ACCEPT), (4..=4, ACCEPT), (5..=5, RELEASE)]), 0);

    broker.crash();
    broker.start_again(|parts| parts.clock = clock.clone());
    broker.connect().produce("t", 0, None, &Batch::plain(1));
    assert_eq!(Worker::join(broker.connect(), "a").fetch(10), [(6..=6, 1)]);
}

#[test]
fn a_new_session_takes_over_from_a_fetch_that_still_waits() {
    let broker = TestBroker::start();
    let mut admin = prepare(broker.connect(), &[]);
    let [mut old, mut new] = ["a", "a"].map(|id| Worker::join(broker.connect(), id));
    admin.produce("t", 0, None, &Batch::plain(1));
    assert_eq!(old.fetch(1), [(0..=0, 1)]);
    let waiting = old.send(&[(0..=0, ACCEPT)], 9, 1_000);
    let accepted = b"oncelog_share_deliveries_total{outcome=\"accepted\"} 1";
    let metrics = || http::request(broker.admin(), "GET /metrics", &["Host: localhost"], "").bytes();
    eventually("the fetch has begun", || memchr::memmem::find(&metrics(), accepted));
    assert_eq!(new.fetch(1), []);
    admin.produce("t", 0, None, &Batch::plain(1));
    assert_eq!(old.receive(waiting), [], "G-703");
    assert_eq!(new.fetch(1), [(1..=1, 1)]);
}

#[test]
fn a_start_offset_beyond_the_log_returns_to_its_end_and_never_expires() {
    let (broker, clock) = with_manual_clock();
    let mut admin = prepare(broker.connect(), &[]);
    let partition = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(50);
    let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(text("t").into());
    let request = AlterShareGroupOffsetsRequest::default().with_group_id(text("g").into());
    assert_eq!(admin.call(0, &request.with_topics(vec![topic.with_partitions(vec![partition])])).error_code, 0);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(1), []);
    admin.produce("t", 0, None, &Batch::plain(1));
    assert_eq!(worker.fetch(1), [(0..=0, 1)], "G-708");
    assert_eq!(worker.ack(&[(0..=0, ACCEPT)]), 0);
    assert_eq!(admin.call(1, &heartbeat("a").with_member_epoch(-1)).error_code, 0);
    assert_eq!(admin.offset_commit("expires", &Member::default(), "t", 0, 0), 0);
    clock.advance(8 * DAY_MS);
    eventually("the sweep", || (admin.list_groups(5, &[], &[]).len() < 2).then_some(()));
    assert_eq!(admin.list_groups(5, &[], &[]).first().map(|group| group[0].as_str()), Some("g"));
    admin.produce("t", 0, None, &Batch { timestamp: clock.now().wall_ms, ..Batch::plain(1) });
    assert_eq!(Worker::join(broker.connect(), "b").fetch(1), [(1..=1, 1)], "G-708");
}

#[test]
fn a_waiting_fetch_is_woken_by_all_that_makes_records_available() {
    let (broker, clock) = with_manual_clock();
    let mut admin = prepare(broker.connect(), &[("share.partition.max.record.locks", "100")]);
    let [mut a, mut b] = ["a", "b"].map(|id| Worker::join(broker.connect(), id));
    let waiting = a.send(&[], 500, LONG_WAIT);
    admin.produce("t", 0, None, &Batch::plain(101));
    assert_eq!(a.receive(waiting), [(0..=99, 1)], "an append");

    let waiting = b.send(&[], 500, LONG_WAIT);
    assert_eq!(a.ack(&[(0..=98, ACCEPT)]), 0);
    assert_eq!(b.receive(waiting), [(100..=100, 1)], "room in the window");

    let waiting = b.send(&[(100..=100, ACCEPT)], 500, LONG_WAIT);
    assert_eq!(a.ack(&[(99..=99, RELEASE)]), 0);
    assert_eq!(b.receive(waiting), [(99..=99, 2)], "a release");

    let waiting = a.send(&[], 500, LONG_WAIT);
    clock.advance(30_000);
    assert_eq!(a.receive(waiting), [(99..=99, 3)], "a lock that times out");
    assert_eq!(b.ack(&[(99..=99, ACCEPT)]), INVALID_RECORD_STATE);

    let waiting = b.send(&[], 500, LONG_WAIT);
    drop(a);
    assert_eq!(b.receive(waiting), [(99..=99, 4)], "a connection that closes");
}

#[test]
fn a_waiting_fetch_is_woken_by_a_change_of_its_groups_configs() {
    for (key, before, after, expected) in [
        ("share.partition.max.record.locks", "100", "101", 100..=100),
        ("share.isolation.level", "read_committed", "read_uncommitted", 0..=100),
    ] {
        let broker = TestBroker::start();
        let mut admin = prepare(broker.connect(), &[UNCOMMITTED, (key, before)]);
        let producer = admin.owner("x");
        assert_eq!(admin.add_partitions("x", producer, &[("t", 0)]), [0]);
        assert_eq!(admin.produce("t", 0, Some("x"), &Batch::transactional(producer, 0, 101)).code, 0);
        let mut worker = Worker::join(broker.connect(), "a");
        worker.fetch(500);
        let waiting = worker.send(&[], 500, LONG_WAIT);
        assert_eq!(Worker::join(broker.connect(), "b").fetch(1), []);
        assert_eq!(admin.alter_keys((GROUP_RESOURCE, "g"), &[(key, 0, Some(after))]), 0);
        assert_eq!(worker.receive(waiting), [(expected, 1)], "{key}");
    }
}

#[test]
fn aborted_records_and_markers_cost_neither_a_lock_nor_a_poll() {
    for (transactions, records) in [(1, 5_000), (30, 200), (120, 1)] {
        let (broker, _) = with_manual_clock();
        let configs = [("share.isolation.level", "read_committed"), ("share.partition.max.record.locks", "100")];
        let mut client = prepare(broker.connect(), &configs);
        client.produce("t", 0, None, &Batch::plain(1));
        let mut worker = Worker::join(broker.connect(), "a");
        assert_eq!(worker.fetch(1), [(0..=0, 1)]);
        let producer = client.owner("x");
        for number in 0..transactions {
            assert_eq!(client.add_partitions("x", producer, &[("t", 0)]), [0]);
            let batch = Batch::transactional(producer, number * records, usize::try_from(records).unwrap());
            assert_eq!(client.produce("t", 0, Some("x"), &batch).code, 0);
            client.end_txn_surely("x", producer, false);
        }
        let last = client.produce("t", 0, None, &Batch::plain(1)).base_offset;
        assert_eq!(worker.fetch(500), [(last..=last, 1)], "G-705: {transactions} transactions of {records}");
    }
}

#[test]
fn read_committed_gets_all_of_a_transaction_or_none() {
    let broker = TestBroker::start();
    let mut client = prepare(broker.connect(), &[("share.isolation.level", "read_committed")]);
    let producers = ["x", "y"].map(|id| (id, client.owner(id)));
    let write = |client: &mut Client, (id, producer), sequence| {
        assert_eq!(client.add_partitions(id, producer, &[("t", 0)]), [0]);
        assert_eq!(client.produce("t", 0, Some(id), &Batch::transactional(producer, sequence, 2)).code, 0);
    };
    let [x, y] = producers;
    [(x, 0), (y, 0), (x, 2)].into_iter().for_each(|(producer, sequence)| write(&mut client, producer, sequence));
    client.end_txn_surely(y.0, y.1, true);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(1), [], "G-705: an open transaction holds the group back");
    client.end_txn_surely(x.0, x.1, false);
    write(&mut client, x, 4);
    client.end_txn_surely(x.0, x.1, true);
    for expected in [2..=3, 8..=9] {
        let sent = worker.send(&[], 1, LONG_WAIT);
        assert_eq!(worker.receive(sent), [(expected, 1)], "G-705");
    }
    assert_eq!(worker.fetch(9), []);
}

#[test]
fn the_group_follows_the_log_start_and_forgets_a_deleted_topic() {
    let mut broker = TestBroker::start();
    let mut admin = prepare(broker.connect(), &[]);
    let mut worker = Worker::join(broker.connect(), "a");
    assert_eq!(worker.fetch(1), []);
    (0..3).for_each(|_| assert_eq!(admin.produce("t", 0, None, &Batch::plain(2)).code, 0));
    assert_eq!(admin.delete_records(2, "t", 0, 3), (0, 3));
    assert_eq!(worker.fetch(9), [(3..=5, 1)], "G-705");
    assert_eq!(admin.delete_topic("t"), 0);
    broker.crash();
    broker.start_again(|_| {});
    assert_eq!(broker.connect().list_groups(5, &[], &[]), [[""; 4]; 0]);
}

#[test]
fn operators_see_members_lag_and_outcomes() {
    let (broker, _clock) = with_manual_clock();
    let mut admin = prepare(broker.connect(), &[]);
    admin.produce("t", 0, None, &Batch::plain(5));
    let mut worker = Worker::join(broker.connect(), "a");
    worker.fetch(5);
    assert_eq!(worker.ack(&[(0..=1, ACCEPT), (2..=2, RELEASE)]), 0);

    let console = broker.running().console.unwrap();
    let group = http::request(console, "GET /v1/groups/g", &["Host: localhost:1"], "").json();
    assert_eq!(json!(["group_type", "state", "lag_stable"].map(|name| &group[name])), json!(["share", "Stable", 3]));
    let metrics = http::request(broker.admin(), "GET /metrics", &["Host: localhost"], "").bytes();
    let metrics = String::from_utf8(metrics).unwrap();
    for line in [
        "oncelog_group_lag_records{group=\"g\",to=\"watermark\"} 3",
        "oncelog_share_deliveries_total{outcome=\"accepted\"} 2",
        "oncelog_share_deliveries_total{outcome=\"released\"} 1",
    ] {
        assert!(metrics.lines().any(|one| one == line), "{line} is not in\n{metrics}");
    }
    let mut show = std::process::Command::new(env!("CARGO_BIN_EXE_oncelog"));
    let shown = oncelog_test_support::child::run(show.args([
        "group",
        "show",
        "g",
        "--bootstrap",
        &broker.address().to_string(),
    ]));
    let said = shown.stdout + &shown.stderr;
    assert!(["Stable", "simple", "raw"].iter().all(|word| said.contains(word)), "{said}");
}

#[test]
fn a_member_that_may_only_describe_the_topic_gets_and_acknowledges_nothing() {
    let server = serve_among(
        &[],
        &[
            ("ONCELOG_LISTENERS__EXTERNAL__PROTOCOL", "SASL_PLAINTEXT"),
            ("ONCELOG_USERS", "admin:secret,alice:secret"),
            ("ONCELOG_ACL__ENABLED", "true"),
            ("ONCELOG_ACL__SUPER_USERS", "User:admin"),
            ("ONCELOG_ACLS", "allow alice Read group g; allow alice Describe topic t"),
        ],
    );
    let [admin, alice] = ["admin", "alice"].map(|user| server.connect().signed_in("PLAIN", user, "secret"));
    let mut admin = prepare(admin, &[]);
    admin.produce("t", 0, None, &Batch::plain(1));
    let mut alice = Worker::join(alice, "a");
    let sent = alice.send(&[], 9, LONG_WAIT);
    let partition = alice.response(sent).responses.remove(0).partitions.remove(0);
    assert_eq!(
        (partition.error_code, partition.records),
        (TOPIC_AUTHORIZATION_FAILED, Some(bytes::Bytes::new())),
        "S-932"
    );
    assert_eq!(alice.ack(&[(0..=0, ACCEPT)]), TOPIC_AUTHORIZATION_FAILED, "S-932");
    assert_eq!(Worker::join(admin, "b").fetch(9), [(0..=0, 1)]);
}

#[test]
fn the_brokers_defaults_and_bounds_apply_to_a_group_without_configs() {
    let variables = [("KAFKA_GROUP_SHARE_DELIVERY_COUNT_LIMIT", "2"), ("KAFKA_GROUP_SHARE_MAX_SIZE", "1")];
    let server = serve_among(&["groups.share_max_delivery_count_limit=9"], &variables);
    let mut client = prepare(server.connect(), &[]);
    client.produce("t", 0, None, &Batch::plain(1));
    let mut worker = Worker::join(server.connect(), "a");
    for delivery in [1, 2] {
        assert_eq!((worker.fetch(1), worker.ack(&[(0..=0, RELEASE)])), (vec![(0..=0, delivery)], 0));
    }
    assert_eq!(worker.fetch(1), []);
    let second = heartbeat("b").with_subscribed_topic_names(Some(vec![text("t").into()]));
    assert_eq!(client.call(1, &second).error_code, GROUP_MAX_SIZE_REACHED);
    let mut limit = |value| client.alter_keys((GROUP_RESOURCE, "g"), &[("share.delivery.count.limit", 0, Some(value))]);
    assert_eq!([limit("9"), limit("10")], [0, INVALID_CONFIG]);
}

/// T-519.
#[test]
fn a_topic_that_hides_aborted_records_neither_offers_nor_sends_them() {
    let (broker, _clock) = with_manual_clock();
    let mut client = prepare(broker.connect(), &[]);
    assert_eq!(client.set_topic("t", &[hidden_aborts::HIDING]), 0);
    hidden_aborts::write(&mut client, "a", &["first"], Some(true));
    hidden_aborts::fill(&mut client);
    let mut worker = Worker::join(client, "a");
    let sent = worker.send(&[], 100, LONG_WAIT);
    let partition = worker.response(sent).responses.remove(0).partitions.remove(0);
    let acquired = partition.acquired_records.iter().flat_map(|run| run.first_offset..=run.last_offset);
    assert_eq!(acquired.collect::<Vec<_>>(), [0, 5]);
    let batches = crate::raw::batch::read(partition.records.unwrap());
    let values = batches.into_iter().filter(|batch| batch.marker.is_none()).flat_map(|batch| batch.records);
    assert_eq!(values.map(|(_, value)| value).collect::<Vec<_>>(), ["first", "kept"]);
}

#[test]
fn aborted_records_that_a_share_group_gets_are_counted() {
    let (broker, _clock) = with_manual_clock();
    let mut client = prepare(broker.connect().named(Some("worker")), &[UNCOMMITTED]);
    hidden_aborts::fill(&mut client);
    assert_eq!(Worker::join(client, "a").fetch(100).len(), 4);
    eventually("the count", || (broker.get("topics/t")["aborted_readers"][0]["records"] == 3).then_some(()));
}

#[test]
fn a_group_without_configs_gets_no_aborted_job() {
    let broker = TestBroker::start();
    let mut client = prepare(broker.connect(), &[]);
    let owner = crate::console::open(&mut client, "x", 2);
    client.end_txn_surely("x", owner, false);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(Worker::join(broker.connect(), "a").fetch(10), [(3..=3, 1)]);
}
