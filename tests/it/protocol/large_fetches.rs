//! Fetch responses whose records are sent directly from segment files.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use oncelog_broker::api::{ApiHandlers, Ctx};
use oncelog_broker::net::{ListenerPorts, ListenerSecurity, NetLimits, NetworkState, NoopObserver};
use oncelog_clock::Clock;
use oncelog_config::ListenerName;
use oncelog_runtime::reading::log_reads::{BatchDelivery, BatchSelector};
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::error_codes::{KAFKA_STORAGE_ERROR, UNSUPPORTED_COMPRESSION_TYPE};

use crate::broker::TestBroker;
use crate::process::child::eventually;
use crate::process::serve;
use crate::raw::batch::{Batch, Codec};
use crate::raw::data::{Fetched, Isolation, fetch_request};
use crate::raw::{Client, Sent};
use crate::sign_in::SignIn;
use crate::topics::retention::{START_MS, by_hand};

const FROM_FILE: BatchSelector = BatchSelector { delivery: BatchDelivery::FromFile, skipped: None };
/// The memory charged for one partition's records when they are sent from a file.
const CHARGE: usize = 128 << 10;
/// This many batches exceed a connection's buffers.
const MANY: usize = 60;
const ALL: usize = 50 << 20;

fn sized(mut batch: Batch, bytes: usize) -> Batch {
    batch.records[0].1 = Some((0..251).cycle().take(bytes).collect());
    batch
}

/// Creates the topic `t` with this many large batches, and returns the size of one.
fn fill(client: &mut Client, count: usize) -> usize {
    assert_eq!(client.create_topic_with("t", 1, &[("retention.ms", "-1")]), 0);
    let batch = sized(Batch::plain(1), 300_000).bytes();
    (0..count).for_each(|_| assert_eq!(client.produce_bytes("t", 0, None, batch.clone()).code, 0));
    batch.len()
}

fn request(offset: i64, max_bytes: usize) -> FetchRequest {
    let mut request = fetch_request("t", 0, offset, Isolation::ReadCommitted).with_max_bytes(i32::MAX);
    request.topics[0].partitions[0].partition_max_bytes = i32::try_from(max_bytes).unwrap();
    request
}

fn fetch(client: &mut Client, offset: i64, max_bytes: usize) -> Fetched {
    Fetched::of(&client.call(12, &request(offset, max_bytes)))
}

/// Version 9 is always answered from memory.
fn copied(client: &mut Client, offset: i64, max_bytes: usize) -> Fetched {
    Fetched::of(&client.call(9, &request(offset, max_bytes)))
}

#[track_caller]
fn assert_same(one: &Fetched, other: &Fetched) {
    assert_eq!((one.code, one.records.len(), &one.aborted), (other.code, other.records.len(), &other.aborted));
    assert!(one.records == other.records, "the records differ");
}

fn segment(data_dir: &Path) -> File {
    File::options().read(true).write(true).open(data_dir.join("t-0/00000000000000000000.log")).unwrap()
}

fn evict(broker: &TestBroker) {
    let file = segment(&broker.config().data_dir);
    file.sync_data().unwrap();
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
}

fn held(broker: &TestBroker) -> usize {
    broker.config().memory.answer_bytes - broker.running().broker.reader().reads().free_bytes()
}

fn await_held(broker: &TestBroker, bytes: usize) {
    eventually(&format!("answers hold {bytes} bytes"), || (held(broker) == bytes).then_some(()));
}

/// Requests all records and returns while the response is being sent from the file.
fn begin(broker: &TestBroker, client: &mut Client) -> Sent {
    await_held(broker, 0);
    let sent = client.send(12, &request(0, ALL));
    await_held(broker, CHARGE);
    sent
}

/// Starts a broker that finds all records in the page cache. Otherwise a response would end at the first evicted page,
/// or be copied. The manual clock gives markers the batches' timestamp, so that no segment rolls because of its age.
fn with_faults() -> (TestBroker, DiskFaults) {
    let faults = DiskFaults::default();
    faults.set_all_cached(true);
    let own = faults.clone();
    let broker = TestBroker::on(
        |_| {},
        |parts| {
            parts.clock = Clock::manual(START_MS);
            parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own)));
        },
    );
    (broker, faults)
}

#[test]
fn limits_and_aborted_transactions_are_those_of_a_copied_answer() {
    let (broker, faults) = with_faults();
    let mut client = broker.connect();
    let size = fill(&mut client, 3);
    for (id, outcome) in [("a", Some(false)), ("b", Some(true)), ("c", Some(false)), ("open", None)] {
        let owner = client.owner(id);
        assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
        for sequence in 0..20 {
            let batch = sized(Batch::transactional(owner, sequence, 1), if sequence == 5 { 280_000 } else { 900 });
            assert_eq!(client.produce("t", 0, Some(id), &batch).code, 0);
        }
        outcome.into_iter().for_each(|commit| client.end_txn_surely(id, owner, commit));
    }
    let all = fetch(&mut client, 0, ALL);
    assert_eq!((all.batches().len(), all.last_stable, all.aborted.unwrap().len()), (66, 66, 2));
    for offset in [0, 2, 4, 23, 50, 65, 66] {
        for max_bytes in [1, size - 1, size, 2 * size - 1, 2 * size, 3 * size, 4 * size, ALL] {
            let expected = copied(&mut client, offset, max_bytes);
            assert_same(&fetch(&mut client, offset, max_bytes), &expected);
        }
    }
    faults.set_all_cached(false);
    evict(&broker);
    let cold = fetch(&mut client, 0, ALL);
    assert!(!cold.records.is_empty() && all.records.starts_with(&cold.records));
    assert_eq!(client.create_topic("z", 1), 0);
    for batch in [sized(Batch::plain(1), 300_000), Batch::plain(1).compressed(Codec::Zstd)] {
        assert_eq!(client.produce("z", 0, None, &batch).code, 0);
    }
    let old = client.call(9, &fetch_request("z", 0, 0, Isolation::ReadCommitted));
    assert_eq!(Fetched::of(&old).code, UNSUPPORTED_COMPRESSION_TYPE, "F-737");
}

#[test]
fn every_kind_of_listener_sends_the_same_and_outlives_clients_that_leave() {
    let dir = tempfile::tempdir().unwrap();
    oncelog_auth::dev_certs::ensure(dir.path(), &[]).unwrap();
    let certs = dir.path().join("certs");
    let cert = format!("tls.cert_file={}", certs.join("server.crt").display());
    let key = format!("tls.key_file={}", certs.join("server.key").display());
    for (protocol, more) in
        [("PLAINTEXT", vec![]), ("SASL_PLAINTEXT", vec!["users=a:secret"]), ("SSL", vec![&cert, &key])]
    {
        let server = serve(&[vec![format!("listeners.external.protocol={protocol}").as_str()], more].concat());
        let connect = || match protocol {
            "SSL" => server.connect().tls(&certs.join("ca.crt"), None),
            "SASL_PLAINTEXT" => server.connect().signed_in("SCRAM-SHA-256", "a", "secret"),
            _ => server.connect(),
        };
        let mut client = connect();
        let size = fill(&mut client, MANY);
        let bytes = size * MANY;
        // This broker uses the real page cache, so a response may end early.
        let mut all = Vec::new();
        while all.len() < bytes {
            let next = fetch(&mut client, i64::try_from(all.len() / size).unwrap(), ALL);
            assert!(next.code == 0 && !next.records.is_empty(), "{protocol}");
            all.extend_from_slice(&next.records);
        }
        assert_eq!(all.len(), bytes, "{protocol}");
        assert_eq!(server.metrics().unwrap()["oncelog_fetched_bytes_total{topic=\"t\"}"], bytes as f64);
        // Sending to a socket that its client has closed raises SIGPIPE.
        connect().send(12, &request(0, ALL));
        for sent in [12, 9, 11].map(|version| client.send(version, &request(0, ALL))) {
            let again = Fetched::of(&client.receive::<FetchRequest>(sent));
            assert!(again.records.len() >= size && all.starts_with(&again.records), "{protocol}");
        }
    }
}

#[test]
fn an_answer_that_has_begun_arrives_whole() {
    let (broker, faults) = with_faults();
    let (mut admin, mut expected) = (broker.connect(), None);
    for event in ["eviction", "sendfile fails", "topic replaced", "records deleted"] {
        let known = expected.get_or_insert_with(|| {
            fill(&mut admin, MANY);
            copied(&mut admin, 0, ALL)
        });
        let mut client = broker.connect();
        let sent = begin(&broker, &mut client);
        match event {
            "eviction" => evict(&broker),
            "sendfile fails" => {
                evict(&broker);
                faults.add(DiskFaultRule::once(Operation::Read, ".log", DiskFault::Io));
            }
            "topic replaced" => {
                assert_eq!(admin.delete_topic("t"), 0);
                fill(&mut admin, 1);
            }
            _ => assert_eq!(admin.delete_records(2, "t", 0, -1).0, 0),
        }
        assert_same(&Fetched::of(&client.receive::<FetchRequest>(sent)), known);
        if event == "topic replaced" {
            assert_eq!(admin.delete_topic("t"), 0);
            expected = None;
        }
    }
    await_held(&broker, 0);
}

#[test]
fn damage_ends_the_records_and_is_then_answered_with_an_error() {
    let (broker, _faults) = with_faults();
    let mut client = broker.connect();
    let size = fill(&mut client, 6);
    let file = segment(&broker.config().data_dir);
    let mut assert_ends_at = |batch: u8| {
        let before = fetch(&mut client, 0, ALL);
        assert_eq!((before.code, before.records.len()), (0, usize::from(batch) * size));
        assert_eq!(fetch(&mut client, batch.into(), ALL).code, KAFKA_STORAGE_ERROR);
    };
    file.set_len(6 * size as u64 - 1).unwrap();
    assert_ends_at(5);
    let magic = 3 * size as u64 + 16;
    file.write_all_at(&[9], magic).unwrap();
    assert_ends_at(3);
}

/// Flips the lowest bit of a byte on the device. Socket buffers can hold the pages of an earlier response for a while, and only
/// a direct write removes such pages from the cache.
fn flip(broker: &TestBroker, at: usize) {
    const BLOCK: usize = 4096;
    let file = segment(&broker.config().data_dir);
    let length = usize::try_from(file.metadata().unwrap().len()).unwrap() / BLOCK * BLOCK;
    let mut buffer = vec![0_u8; length + BLOCK];
    let start = buffer.as_ptr().align_offset(BLOCK);
    let blocks = &mut buffer[start..start + length];
    file.read_exact_at(blocks, 0).unwrap();
    blocks[at] ^= 1;
    rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT).unwrap();
    file.write_all_at(blocks, 0).unwrap();
    evict(broker);
}

/// Reads until the first error, and returns the length of the records before it.
fn bytes_before_error(broker: &TestBroker, size: usize) -> usize {
    try_bytes_before_error(broker, size).expect("an open connection")
}

fn try_bytes_before_error(broker: &TestBroker, size: usize) -> std::io::Result<usize> {
    let (mut client, mut bytes) = (broker.connect(), 0);
    loop {
        let next = Fetched::of(&client.try_call(12, &request(i64::try_from(bytes / size).unwrap(), ALL))?);
        if next.code == KAFKA_STORAGE_ERROR {
            return Ok(bytes);
        }
        assert!(next.code == 0 && !next.records.is_empty(), "no error after {bytes} bytes");
        bytes += next.records.len();
    }
}

#[test]
fn a_batch_is_verified_when_it_comes_from_the_device_or_is_first_served() {
    let mut closed = 0;
    // These bytes are in the base offset, the leader epoch and the record.
    for (byte, restarts) in [(7, false), (15, false), (200_000, false), (200_000, true)] {
        let mut broker = TestBroker::start();
        let size = fill(&mut broker.connect(), 6);
        assert_eq!(fetch(&mut broker.connect(), 0, ALL).code, 0);
        flip(&broker, 3 * size + byte);
        if restarts {
            broker.stop();
            broker.start_again(|_| {});
            segment(&broker.config().data_dir).read_exact_at(&mut vec![0; 6 * size], 0).unwrap();
        }
        // The second consumer finds the damaged page in the cache.
        for _ in 0..2 {
            let bytes = try_bytes_before_error(&broker, size).inspect_err(|_| closed += 1);
            assert_eq!(bytes.unwrap_or_else(|_| bytes_before_error(&broker, size)), 3 * size, "byte {byte}");
        }
    }
    // A response ends with its connection if the kernel drops the damaged page meanwhile, which is rare.
    assert!(closed <= 1, "{closed} connections were closed");
}

#[test]
fn a_page_that_another_program_has_loaded_is_verified_within_a_minute() {
    let (broker, clock) = by_hand();
    let size = fill(&mut broker.connect(), 3);
    segment(&broker.config().data_dir).write_all_at(&[0xff], size as u64 + 200_000).unwrap();
    clock.advance(60_000);
    eventually("the damage is noticed", || {
        // A response that is under way at that moment ends with its connection.
        let response = broker.connect().try_call(12, &request(0, ALL)).ok()?;
        (Fetched::of(&response).records.len() == size).then_some(())
    });
}

#[test]
fn an_answer_is_not_completed_if_its_records_come_back_changed_from_the_device() {
    for (byte, can_sendfile) in [(7, true), (15, true), (200_000, true), (200_000, false)] {
        let (broker, faults) = with_faults();
        let size = fill(&mut broker.connect(), MANY);
        let mut client = broker.connect();
        begin(&broker, &mut client);
        faults.set_all_cached(false);
        flip(&broker, (MANY - 2) * size + byte);
        if !can_sendfile {
            faults.add(DiskFaultRule::once(Operation::Read, ".log", DiskFault::Io));
        }
        let received = client.ended().received;
        let promised = u32::from_be_bytes(received[..4].try_into().unwrap());
        assert!(received.len() < 4 + promised as usize, "byte {byte}");
        assert_eq!(bytes_before_error(&broker, size), (MANY - 2) * size, "byte {byte}");
    }
}

#[test]
fn after_a_read_error_in_an_answer_records_are_read_before_they_are_promised() {
    let (broker, faults) = with_faults();
    let mut client = broker.connect();
    let bytes = fill(&mut client, MANY) * MANY;
    begin(&broker, &mut client);
    faults.add(DiskFaultRule::always(Operation::Read, ".log", DiskFault::Io));
    assert!(client.ended().received.len() < bytes);
    faults.clear();
    let mut client = broker.connect();
    client.send(12, &request(0, ALL));
    await_held(&broker, bytes);
    faults.add(DiskFaultRule::always(Operation::Read, ".log", DiskFault::Io));
    assert_eq!(fetch(&mut broker.connect(), 0, ALL).code, KAFKA_STORAGE_ERROR);
}

#[test]
fn a_reader_that_keeps_a_deleted_file_open_is_closed() {
    let (broker, _faults) = with_faults();
    let bytes = fill(&mut broker.connect(), MANY) * MANY;
    let config = Arc::new(broker.config().clone());
    let ctx = Ctx { broker: Arc::clone(&broker.running().broker), config, advertised: Vec::new() };
    let limits = NetLimits { stall: Duration::from_millis(20), ..NetLimits::default() };
    let edge = NetworkState::new(Arc::new(ApiHandlers::new(Arc::new(ctx))), Arc::new(NoopObserver), limits);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let mut client = Client::connect(listener.local_addr().unwrap());
    let (_stop, stopping) = tokio::sync::watch::channel(false);
    runtime.spawn(oncelog_broker::net::serve(
        ListenerPorts::new(listener, None),
        ListenerName::External,
        ListenerSecurity::default(),
        edge,
        stopping,
    ));
    begin(&broker, &mut client);
    assert_eq!(broker.connect().delete_topic("t"), 0);
    await_held(&broker, 0);
    assert!(client.ended().received.len() < bytes);
}

#[test]
fn beyond_256_transfers_records_are_copied() {
    use oncelog_runtime::reading::log_reads::{ReadRange, SelectedBatches};

    let (test, _faults) = with_faults();
    let size = fill(&mut test.connect(), 1);
    let broker = &test.running().broker;
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let readable = broker.reader().readable(broker.catalog().part_id("t", 0).unwrap()).await.unwrap();
        let span = ReadRange { from: 0, limit: 1, max_bytes: size, at_least_one: true, reserved_bytes: size };
        let select = async || {
            broker
                .reader()
                .select(&readable, span, FROM_FILE, &mut broker.reader().reads().reserve_exact(size).await, None)
                .await
                .unwrap()
        };
        let mut all = Vec::new();
        for _ in 0..257 {
            all.push(select().await);
        }
        assert_eq!(all.iter().position(|selected| matches!(selected, SelectedBatches::Read(_))), Some(256));
        all.clear();
        assert!(matches!(select().await, SelectedBatches::File(..)));
    });
}
