//! What a single node's clients meet when it stands still, stops or restarts.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::{ApiVersionsRequest, JoinGroupRequest, MetadataRequest, ProduceRequest};
use oncelog_store::faults::{DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::child::{page, series, until};
use rustix::process::{Pid, Signal, kill_process};

use crate::broker::TestBroker;
use crate::process::serve;
use crate::raw::batch::Batch;
use crate::raw::data::{Appended, produce_request};
use crate::raw::http::request;
use crate::raw::txn::Member;
use crate::raw::{Client, text};

const TIMEOUT_MS: i32 = 6_000;
const PAUSE: Duration = Duration::from_secs(7);

/// Joins a group with a session that is shorter than the pause.
pub(crate) fn short_session(client: &mut Client) -> Member {
    let joined = client.call(3, &Client::join_request("g", &Member::default()).with_session_timeout_ms(TIMEOUT_MS));
    let member = Member { generation: joined.generation_id, id: joined.member_id.to_string(), instance: None };
    client.sync_alone("g", &member);
    member
}

#[test]
fn a_stopped_process_gives_the_time_back_and_says_so_t_615() {
    let server = serve(&["log.level=info"]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let [alive, dead] = ["alive", "dead"].map(|id| client.init_producer(Some(id), TIMEOUT_MS).1);
    let member = short_session(&mut client);
    assert_eq!(client.add_partitions("alive", alive, &[("t", 0)]), [0]);
    assert_eq!(client.add_partitions("dead", dead, &[("t", 0)]), [0]);
    let pid = Pid::from_raw(server.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    std::thread::sleep(PAUSE);
    kill_process(pid, Signal::CONT).unwrap();
    until("a log line", || server.log().contains("its process did not run"));
    let shown: serde_json::Value = serde_json::from_str(&server.page("/v1/transactions/dead").unwrap()).unwrap();
    assert!(shown["time_left_ms"].as_i64().unwrap() > 0, "{shown}");
    assert_eq!((client.heartbeat("g", &member), client.end_txn("alive", alive, true)), (0, 0));
    until("a timeout", || client.state_of("dead").as_deref() == Ok("CompleteAbort"));
}

#[test]
fn a_stalled_disk_gives_the_time_back_t_615() {
    let stall = |(operation, path, value_bytes)| {
        let faults = DiskFaults::default();
        let of_disk = faults.clone();
        let broker = TestBroker::on(
            |_| {},
            |parts| parts.wrap_disk = Box::new(move |disk| Arc::new(FaultyDisk::new(disk, of_disk))),
        );
        if broker.config().cluster.is_enabled {
            return;
        }
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
        let producer = client.init_producer(Some("a"), TIMEOUT_MS).1;
        assert_eq!(client.add_partitions("a", producer, &[("t", 0)]), [0]);
        assert_eq!(client.produce("t", 0, Some("a"), &Batch::transactional(producer, 0, 1)).code, 0);
        let batch = Batch::transactional(producer, 1, 1).values(&"x".repeat(value_bytes), 1);
        let stalled = faults.stall(operation, path);
        let sent = client.send(9, &produce_request("t", 0, Some("a"), batch.bytes()));
        std::thread::sleep(PAUSE);
        drop(stalled);
        assert_eq!(Appended::of(&client.receive::<ProduceRequest>(sent)).code, 0, "{operation:?} {path}");
        let pauses =
            || series(&page(&broker.admin().to_string(), "/metrics").unwrap())[r#"oncelog_pauses_total{cause="disk"}"#];
        until("a count", || pauses() > 0.0);
        assert_eq!(client.end_txn("a", producer, true), 0, "{operation:?} {path}");
    };
    std::thread::scope(|scope| {
        for row in [(Operation::Sync, "journal", 1), (Operation::Sync, ".log", 300_000), (Operation::Write, ".log", 1)]
        {
            scope.spawn(move || stall(row));
        }
    });
}

#[test]
fn a_commit_that_is_under_way_at_a_stop_succeeds() {
    let mut broker = TestBroker::with(|config| config.faults.enabled = true);
    let (mut client, mut joiner) = (broker.connect(), broker.connect());
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("a");
    assert_eq!(client.add_partitions("a", producer, &[("t", 0)]), [0]);
    let held = request(broker.admin(), "POST /v1/faults/hold-markers", &["X-Oncelog-Operator: me"], "");
    assert_eq!(held.status / 100, 2);
    let ending = client.send_end("a", producer, true);
    until("a decision", || joiner.state_of("a").as_deref() == Ok("PrepareCommit"));
    short_session(&mut joiner);
    let joining = joiner.send(3, &Client::join_request("g", &Member::default()));
    until("a rebalance", || broker.connect().describe_groups(4, &["g"]).groups[0].members.len() == 2);
    let handle = Arc::clone(&broker.running().broker);
    // The markers are released only when the stop is seen to have begun.
    let lifter = std::thread::spawn(move || {
        joiner.receive::<JoinGroupRequest>(joining);
        tokio::runtime::Runtime::new().unwrap().block_on(handle.remove_faults(None)).unwrap();
    });
    broker.stop();
    lifter.join().unwrap();
    assert_eq!(client.received_end(ending), 0);
}

#[test]
fn a_connection_without_a_response_ends_with_a_reset() {
    for is_killed in [false, true] {
        let mut server = serve(&[]);
        let [mut greeted, mut served, mut mistaken] = [(); 3].map(|()| server.connect());
        greeted.api_versions();
        // The broker changes the socket after it has sent the first response, and so before the second.
        served.call(9, &MetadataRequest::default());
        served.call(9, &MetadataRequest::default());
        mistaken.send_bytes(b"GET / HT");
        assert_eq!(mistaken.try_receive_frame().unwrap_err().kind(), ErrorKind::UnexpectedEof);
        if is_killed {
            server.kill();
        } else {
            server.terminate();
        }
        let ends = [greeted, served].map(|mut client| client.try_receive_frame().unwrap_err().kind());
        assert_eq!(ends, [ErrorKind::ConnectionReset, ErrorKind::UnexpectedEof], "killed: {is_killed}");
    }
}

#[test]
fn only_a_librdkafka_producer_whose_offsets_do_not_follow_is_disconnected() {
    let broker = TestBroker::start();
    assert_eq!(broker.connect().create_topic("t", 1), 0);
    let long_id = "hangs".repeat(100);
    let rows: [(&str, &str, &[&str], &[&str]); 4] = [
        ("sends them", "librdkafka", &["g"], &["g"]),
        ("another client", "kgo", &["g"], &[]),
        (&long_id, "confluent-kafka-python", &["g"], &[]),
        ("hangs at its second group", "librdkafka", &["g", "h"], &["g"]),
    ];
    let [sender, other, first, second] = rows.map(|(id, software, added, sent)| {
        let mut client = broker.connect();
        let named = ApiVersionsRequest::default().with_client_software_name(text(software));
        client.call(3, &named.with_client_software_version(text("2.16.1")));
        let producer = client.owner(id);
        for group in added {
            assert_eq!(client.add_offsets(id, producer, group), 0);
            if sent.contains(group) {
                assert_eq!(broker.connect().txn_offset_commit(id, producer, group, &Member::default(), ("t", 0, 1)), 0);
            }
        }
        (id, client, producer)
    });
    for (id, client, producer) in [first, second] {
        assert!(client.ended().received.is_empty(), "{id}");
        assert_eq!(broker.connect().end_txn(id, producer, true), 0);
    }
    for (id, mut client, producer) in [sender, other] {
        assert_eq!(client.end_txn(id, producer, true), 0, "{id}");
    }
}
