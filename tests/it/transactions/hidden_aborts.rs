//! Topics with `isolation.level=read_committed` (T-519), and the count of aborted records that other topics give out.

use kafka_protocol::messages::MetadataRequest;
use oncelog_config::IsolationLevel;
use oncelog_test_support::error_codes::INVALID_CONFIG;
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::console::fields;
use crate::process::child::{Said, eventually, run};
use crate::process::{oncelog, serve};
use crate::raw::Client;
use crate::raw::batch::{self, Batch, Pid, Stored};
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::{Fetched, LATEST, fetch_request};
use crate::transactions::operators::series;

pub(crate) const HIDING: (&str, &str) = ("isolation.level", "read_committed");

/// Writes a transaction with one batch for each value to `t-0`. Without an outcome it stays open.
pub(crate) fn write(client: &mut Client, id: &str, values: &[&str], commits: Option<bool>) -> Pid {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
    for (sequence, value) in (0..).zip(values) {
        let mut batch = Batch::transactional(owner, sequence, 1);
        batch.records[0].1 = Some(value.as_bytes().to_vec());
        assert_eq!(client.produce("t", 0, Some(id), &batch).code, 0);
    }
    if let Some(commits) = commits {
        client.end_txn_surely(id, owner, commits);
    }
    owner
}

/// Leaves `kept` at offset 3, markers at 2, 4 and 6, and an open record at 7.
pub(crate) fn fill(client: &mut Client) -> Pid {
    write(client, "a", &["aborted", "aborted"], Some(false));
    write(client, "a", &["kept"], Some(true));
    write(client, "a", &["aborted"], Some(false));
    write(client, "open", &["open"], None)
}

pub(crate) fn offsets(fetched: &Fetched) -> Vec<i64> {
    assert_eq!(fetched.code, 0);
    fetched.batches().iter().map(|batch| batch.base_offset).collect()
}

pub(crate) fn is_placeholder(batch: &Stored) -> bool {
    batch.marker == Some(false) && batch.producer.id == -1
}

fn command(broker: &TestBroker, line: &str) -> Said {
    let dir = TempDir::new().unwrap();
    run(oncelog(dir.path()).args(line.split(' ')).args(["--bootstrap", &broker.address().to_string()]))
}

#[test]
fn no_version_or_level_of_fetch_gets_an_aborted_or_open_record() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[HIDING]), 0);
    let open = fill(&mut client);
    for version in 4..=12 {
        for isolation in [ReadUncommitted, ReadCommitted] {
            for (from, expected) in [(0, &[2, 3, 4, 6][..]), (1, &[2, 3, 4, 6]), (5, &[6]), (7, &[]), (8, &[])] {
                let fetched = Fetched::of(&client.call(version, &fetch_request("t", 0, from, isolation)));
                assert_eq!(offsets(&fetched), expected, "version {version}, {isolation:?} from {from}");
                assert_eq!((fetched.last_stable, fetched.high_watermark), (7, 8));
            }
        }
    }
    assert_eq!(client.list_offsets("t", 0, LATEST, ReadUncommitted).1, 8, "ListOffsets is as on any topic");
    let in_console = broker.get("topics/t/records?from=oldest").to_string();
    assert!(in_console.matches("\"aborted\"").count() >= 3, "{in_console}");
    client.end_txn_surely("open", open, true);
    assert_eq!(offsets(&client.fetch("t", 0, 7, ReadUncommitted)), [7, 8]);
    assert_eq!(series(&broker, "oncelog_aborted_records_read_total{client_id=\"(other)\",topic=\"(other)\"}"), 0.0);
}

/// `@platformatic/kafka` is known by its version of Fetch, and by naming no software.
#[test]
fn a_client_that_cannot_filter_gets_no_aborted_record_from_any_topic() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    fill(&mut client);
    let topic_id = client.call(12, &MetadataRequest::default().with_topics(None)).topics.into_iter();
    let topic_id = topic_id.filter(|topic| !topic.is_internal).map(|topic| topic.topic_id).next().unwrap();
    for (mut client, version, isolation, expected) in [
        (broker.connect(), 17, ReadCommitted, [2, 3]),
        (broker.connect(), 17, ReadUncommitted, [0, 1]),
        (broker.connect(), 18, ReadCommitted, [0, 1]),
        (crate::transactions::late_requests::open(broker.connect(), "app"), 17, ReadCommitted, [0, 1]),
    ] {
        let mut request = fetch_request("", 0, 0, isolation);
        request.topics[0].topic_id = topic_id;
        assert_eq!(offsets(&Fetched::of(&client.call(version, &request)))[..2], expected, "{version} {isolation:?}");
    }
}

#[test]
fn the_topic_decides_before_the_broker_and_can_change() {
    for (default, own, hides) in [
        (IsolationLevel::ReadUncommitted, None, false),
        (IsolationLevel::ReadCommitted, None, true),
        (IsolationLevel::ReadCommitted, Some("read_uncommitted"), false),
    ] {
        let broker = TestBroker::with(|config| config.topics.isolation_level = default);
        let mut client = broker.connect();
        assert_eq!(client.create_topic_with("t", 1, own.map(|level| (HIDING.0, level)).as_slice()), 0);
        fill(&mut client);
        let count = |client: &mut Client| client.read_all("t", 0, ReadUncommitted).len();
        assert_eq!(count(&mut client), if hides { 1 } else { 5 }, "{default:?} {own:?}");
        assert_eq!(client.set_topic("t", &[(HIDING.0, "committed")]), INVALID_CONFIG);
        for (level, shown) in [("read_committed", 1), ("read_uncommitted", 5)] {
            assert_eq!(client.set_topic("t", &[(HIDING.0, level)]), 0);
            eventually(level, || (count(&mut client) == shown).then_some(()));
        }
    }
}

#[test]
fn a_waiting_fetch_gets_only_the_marker_of_an_abort() {
    let broker = TestBroker::start();
    let (mut client, mut consumer) = (broker.connect(), broker.connect());
    assert_eq!(client.create_topic_with("t", 1, &[HIDING]), 0);
    let waiting = fetch_request("t", 0, 0, ReadUncommitted).with_max_wait_ms(3_600_000).with_min_bytes(1);
    let sent = consumer.send(12, &waiting.with_session_epoch(0));
    write(&mut client, "a", &["aborted"], Some(false));
    let answer = consumer.receive::<kafka_protocol::messages::FetchRequest>(sent);
    assert_eq!(offsets(&Fetched::of(&answer)), [1]);

    write(&mut client, "a", &["aborted"], Some(false));
    let next = fetch_request("t", 0, 2, ReadUncommitted).with_session_id(answer.session_id).with_session_epoch(1);
    assert_eq!(offsets(&Fetched::of(&consumer.call(12, &next))), [3], "within a session");
}

/// The stretch is longer than one scan, and its batches are long enough to be sent from their file.
#[test]
fn a_long_aborted_stretch_is_crossed_in_several_fetches() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[HIDING, ("retention.ms", "-1")]), 0);
    let large = "x".repeat(900_000);
    write(&mut client, "a", &[large.as_str(); 2], Some(true));
    write(&mut client, "a", &[large.as_str(); 40], Some(false));
    write(&mut client, "a", &[large.as_str(); 2], Some(true));
    let (mut from, mut sent, mut placeholders) = (0, Vec::new(), 0);
    while from < 47 {
        let batches = client.fetch("t", 0, from, ReadUncommitted).batches();
        from = batches.last().expect("every Fetch moves the consumer").last_offset + 1;
        placeholders += batches.iter().filter(|batch| is_placeholder(batch)).count();
        sent.extend(batches.iter().filter(|batch| !is_placeholder(batch)).map(|batch| batch.base_offset));
    }
    assert_eq!((sent, placeholders), (vec![0, 1, 2, 43, 44, 45, 46], 2));
}

#[test]
fn one_fetch_has_one_budget_for_all_its_partitions() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 3, &[HIDING, ("retention.ms", "-1")]), 0);
    let owner = client.patient_owner("a");
    assert_eq!(client.add_partitions("a", owner, &[("t", 0), ("t", 1), ("t", 2)]), [0; 3]);
    for (part, sequence) in (0..3).flat_map(|part| (0..12).map(move |sequence| (part, sequence))) {
        let mut batch = Batch::transactional(owner, sequence, 1);
        batch.records[0].1 = Some(vec![b'x'; 900_000]);
        assert_eq!(client.produce("t", part, Some("a"), &batch).code, 0);
    }
    client.end_txn_surely("a", owner, false);
    let mut request = fetch_request("t", 0, 0, ReadUncommitted);
    let first = request.topics[0].partitions[0].clone();
    request.topics[0].partitions.extend([1, 2].map(|part| first.clone().with_partition(part)));
    let response = client.call(12, &request);
    let sent = response.responses[0].partitions.iter().map(|it| batch::read(it.records.clone().unwrap()));
    let kinds: Vec<Vec<bool>> = sent.map(|batches| batches.iter().map(is_placeholder).collect()).collect();
    assert_eq!(kinds, [&[false][..], &[true], &[]], "the marker, the end of the budget, and nothing");
}

/// The last batch below the last stable offset is aborted, and its marker lies after the open transaction's record.
#[test]
fn a_reader_reaches_the_stable_offset_that_it_was_told() {
    let large = "x".repeat(900_000);
    for (kept, aborted, max_bytes, version, restarts) in [
        (0, vec!["small"], 1 << 20, 4, false),
        (2, vec!["small"; 5], 1, 12, false),
        (1, vec![large.as_str(); 3], 1 << 20, 11, false),
        (1, vec!["small"; 2], 0, 12, true),
    ] {
        let mut broker = TestBroker::start();
        let mut client = broker.connect();
        assert_eq!(client.create_topic_with("t", 1, &[HIDING, ("retention.ms", "-1")]), 0);
        (0..kept).for_each(|_| _ = write(&mut client, "a", &["kept"], Some(true)));
        let aborting = write(&mut client, "a", &aborted, None);
        write(&mut client, "open", &["open"], None);
        client.end_txn_surely("a", aborting, false);
        if restarts {
            broker.stop();
            broker.start_again(|_| {});
            client = broker.connect();
        }
        let end = client.list_offsets("t", 0, LATEST, ReadCommitted).1;
        // The second reader meets the stretch that the log remembers.
        for isolation in [ReadCommitted, ReadUncommitted] {
            let mut request = fetch_request("t", 0, 0, isolation);
            request.topics[0].partitions[0].partition_max_bytes = max_bytes;
            let mut shown = 0;
            loop {
                let fetched = Fetched::of(&client.call(version, &request));
                assert_eq!((fetched.code, fetched.last_stable), (0, end));
                shown += fetched.batches().iter().filter(|batch| batch.marker.is_none()).count();
                let Some(last) = fetched.batches().pop() else { break };
                let position = &mut request.topics[0].partitions[0];
                position.fetch_offset = last.last_offset + 1;
                position.last_fetched_epoch = if version >= 12 { last.leader_epoch } else { -1 };
            }
            assert_eq!((request.topics[0].partitions[0].fetch_offset, shown), (end, kept), "version {version}");
        }
    }
}

#[test]
fn nothing_is_left_to_read_before_aborted_records_that_an_open_transaction_follows() {
    let broker = TestBroker::start();
    let (mut client, mut consumer) = (broker.connect(), broker.connect());
    assert_eq!(client.create_topic_with("t", 1, &[HIDING]), 0);
    write(&mut client, "a", &["kept"], Some(true));
    let aborting = write(&mut client, "a", &[&"x".repeat(2_000)], None);
    let open = write(&mut client, "open", &[&"y".repeat(2_000)], None);
    client.end_txn_surely("a", aborting, false);
    for isolation in ["read_committed", "read_uncommitted"] {
        let said = command(&broker, &format!("consume t --isolation {isolation}"));
        assert_eq!((said.code, said.stdout.as_str()), (Some(0), "kept\n"), "{said:?}");
    }
    let said = command(&broker, "consume t --by-transaction");
    assert!(said.code == Some(0) && !said.stdout.contains("aborted"), "{said:?}");
    let fetched = client.fetch("t", 0, 2, ReadCommitted);
    assert_eq!((offsets(&fetched), fetched.last_stable), (vec![2], 3));

    let waiting = fetch_request("t", 0, 2, ReadCommitted).with_max_wait_ms(3_600_000).with_min_bytes(1_000);
    let sent = consumer.send(12, &waiting);
    client.end_txn_surely("open", open, true);
    let answer = consumer.receive::<kafka_protocol::messages::FetchRequest>(sent);
    assert_eq!(offsets(&Fetched::of(&answer)), [3, 4, 5], "hidden bytes do not count towards min_bytes");
}

#[test]
fn commands_say_what_is_hidden() {
    let broker = TestBroker::with(|config| config.topics.isolation_level = IsolationLevel::ReadCommitted);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    fill(&mut client);
    let said = command(&broker, "consume t --isolation read_uncommitted");
    assert_eq!((said.code, said.stdout.as_str()), (Some(0), "kept\n"), "{said:?}");
    assert!(said.stderr.contains("records are hidden"), "{said:?}");
    let said = command(&broker, "doctor --transaction");
    assert!(
        said.code == Some(0) && said.stdout.contains("both isolation levels return only the committed"),
        "{said:?}"
    );
}

#[test]
fn a_consumer_of_aborted_records_is_counted_and_named() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let open = fill(&mut client);
    let (mut careless, mut careful) = (broker.connect().named(Some("careless")), broker.connect().named(Some("ok")));
    assert_eq!(careful.read_all("t", 0, ReadCommitted), ["kept"]);
    assert_eq!(careless.read_all("t", 0, ReadUncommitted).len(), 5);
    let await_count = |records: u64| {
        eventually("the count", || (broker.get("topics/t")["aborted_readers"][0]["records"] == records).then_some(()));
    };
    await_count(3);
    client.end_txn_surely("open", open, false);
    assert_eq!(offsets(&careless.fetch("t", 0, 8, ReadUncommitted)), [8]);
    await_count(4);
    let readers = broker.get("topics/t")["aborted_readers"].clone();
    assert_eq!((fields(&readers[0], "client_id"), readers[1].is_null()), (serde_json::json!(["careless"]), true));
    assert_eq!(series(&broker, "oncelog_aborted_records_read_total{client_id=\"careless\",topic=\"t\"}"), 4.0);
}

#[test]
fn each_consumer_of_aborted_records_gets_one_log_line() {
    let server = serve(&[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    fill(&mut client);
    let counted = |name: &str| {
        let series = format!("oncelog_aborted_records_read_total{{client_id=\"{name}\",topic=\"t\"}}");
        server.metrics()?.get(&series).copied()
    };
    for (name, total) in [("one", 3.0), ("one", 6.0), ("two", 3.0)] {
        server.connect().named(Some(name)).read_all("t", 0, ReadUncommitted);
        eventually("the count", || counted(name).filter(|count| *count == total));
    }
    let log = eventually("both lines", || Some(server.log()).filter(|log| log.contains("\"two\"")));
    assert_eq!(log.matches("in the consumer, or as a config of the topic").count(), 2, "{log}");
}
