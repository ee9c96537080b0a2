//! After a failed sync the process restarts itself without losing acknowledged data.

use std::io::Read;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use oncelog_broker::telemetry;
use oncelog_config::{Config, HostPort, ListenerName, OnSyncFailure};
use oncelog_server::{BrokerDependencies, start};
use oncelog_store::faults::{DiskFault, DiskFaultRule, DiskFaults, FaultyDisk, Operation};
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR,
};
use tempfile::TempDir;

use super::child::{Server, eventually, free_port};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::Member;

/// The environment variable that names the child's directory.
const DIR: &str = "TEST_SYNC_FAILURE_DIR";
const PORT: &str = "TEST_SYNC_FAILURE_PORT";
const ADMIN: &str = "TEST_SYNC_FAILURE_ADMIN";
const POLICY: &str = "TEST_SYNC_FAILURE_POLICY";
const JOURNAL_BYTES: &str = "TEST_SYNC_FAILURE_JOURNAL_BYTES";
/// This journal size prevents growth, so every journal flush belongs to a group.
const SMALLEST: i64 = 1;
/// The name of the file that arms a fault. The next sync of a path that contains its text fails. The child removes the
/// file once the fault is set, so that the fault does not return after a restart.
const ARM: &str = "arm";

const COMMITTED: Isolation = Isolation::ReadCommitted;

#[test]
#[ignore = "a broker with a disk that fails on demand: the tests here start it as a process of its own"]
fn a_broker_on_a_faulty_disk() {
    let var = |name: &str| std::env::var(name).unwrap();
    let dir = var(DIR);
    let mut config = Config::builtin();
    config.data_dir = Path::new(&dir).join("data");
    config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", var(PORT).parse().unwrap());
    config.admin.bind = HostPort::new("127.0.0.1", var(ADMIN).parse().unwrap());
    config.storage.journal_bytes = var(JOURNAL_BYTES).parse().unwrap();
    if var(POLICY) == "exit" {
        config.on_sync_failure = OnSyncFailure::Exit;
    }
    let _telemetry = telemetry::init(&config).unwrap();
    let (faults, mut parts) = (DiskFaults::default(), BrokerDependencies::real(&config));
    let own = faults.clone();
    parts.wrap_disk = Box::new(|disk| Arc::new(FaultyDisk::new(disk, own)));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let running = runtime.block_on(start(config, parts)).unwrap();
    std::thread::spawn(|| {
        // Standard input closes when the parent process exits.
        let ended = std::io::stdin().read(&mut [0]);
        std::process::exit(i32::from(ended.is_err()));
    });
    let stop = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&stop)).unwrap();
    arm_when_told(&Path::new(&dir).join(ARM), &faults, &stop);
    runtime.block_on(running.stop()).unwrap();
    std::process::exit(0);
}

fn arm_when_told(file: &Path, faults: &DiskFaults, stop: &AtomicBool) {
    while !stop.load(Ordering::Acquire) {
        if let Ok(path) = std::fs::read_to_string(file)
            && !path.is_empty()
        {
            faults.add(DiskFaultRule::once(Operation::Sync, &path, DiskFault::Io));
            #[expect(clippy::disallowed_methods, reason = "a test's own file")]
            std::fs::remove_file(file).unwrap();
        }
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
}

/// Starts a broker whose disk fails on demand.
fn serve(policy: &str, journal_bytes: i64) -> Server {
    spawn(policy, 0, journal_bytes)
}

/// Like `serve`, with an admin port that stays the same across restarts.
pub(super) fn serve_with_admin(policy: &str, admin: u16) -> Server {
    spawn(policy, admin, SMALLEST)
}

fn spawn(policy: &str, admin: u16, journal_bytes: i64) -> Server {
    let (dir, port) = (TempDir::new().unwrap(), free_port());
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "process::sync_failure::a_broker_on_a_faulty_disk", "--ignored", "--nocapture"]);
    command.env(DIR, dir.path()).env(PORT, port.to_string()).env(POLICY, policy).env(ADMIN, admin.to_string());
    command.env(JOURNAL_BYTES, journal_bytes.to_string());
    Server::run(command, dir, port)
}

/// The next sync of a file whose path contains this text will fail.
pub(super) fn arm(server: &Server, path: &str) {
    let (file, unfinished) = (server.dir().join(ARM), server.dir().join("unfinished"));
    #[expect(clippy::disallowed_methods, reason = "a test's own file")]
    std::fs::write(&unfinished, path).and_then(|()| std::fs::rename(&unfinished, &file)).unwrap();
    eventually("a fault in place", || (!file.exists()).then_some(()));
}

/// Opens a transaction with records in two partitions and an offset.
fn open(client: &mut Client, n: usize) -> Pid {
    let producer = client.owner("id");
    assert_eq!(client.add_partitions("id", producer, &[("out", 0), ("out", 1)]), [0, 0]);
    for part in 0..2 {
        let batch = Batch::transactional(producer, 0, 2).values(&format!("txn{n}"), 2);
        assert_eq!(client.produce("out", part, Some("id"), &batch).code, 0);
    }
    assert_eq!(client.add_offsets("id", producer, "group"), 0);
    let offset = ("in", 0, i64::try_from(n).unwrap());
    assert_eq!(client.txn_offset_commit("id", producer, "group", &Member::default(), offset), 0);
    producer
}

/// Sends the request and asserts that the connection closes without a response.
fn send_and_lose<R: kafka_protocol::protocol::Request>(mut client: Client, version: i16, request: &R) {
    client.send(version, request);
    assert!(client.ended().received.is_empty(), "nothing is acknowledged that is not known to be on disk");
}

/// Like a real client, retries EndTxn while the coordinator is busy or unavailable.
fn commit_again(server: &Server, producer: Pid) {
    eventually("the outcome of the transaction", || {
        let mut client = server.connect_again();
        match client.end_txn("id", producer, true) {
            0 => Some(()),
            COORDINATOR_LOAD_IN_PROGRESS | COORDINATOR_NOT_AVAILABLE | NOT_COORDINATOR | CONCURRENT_TRANSACTIONS => {
                None
            }
            code => panic!("EndTxn: error {code}"),
        }
    });
}

fn end_txn(producer: Pid) -> kafka_protocol::messages::EndTxnRequest {
    kafka_protocol::messages::EndTxnRequest::default()
        .with_transactional_id(crate::raw::text("id").into())
        .with_producer_id(producer.id.into())
        .with_producer_epoch(producer.epoch)
        .with_committed(true)
}

fn check_all(server: &Server, txns: usize) {
    let mut client = server.connect();
    let values: Vec<_> = (1..=txns).flat_map(|n| [format!("txn{n}-0"), format!("txn{n}-1")]).collect();
    for part in 0..2 {
        assert_eq!(client.read_all("out", part, COMMITTED), values, "P1, P2");
    }
    assert_eq!(client.offset_fetch("group", "in", 0, true), (0, i64::try_from(txns).unwrap()), "P2");
    assert_eq!(client.read_all("plain", 0, COMMITTED), ["plain-0", "plain-1", "plain-2"], "P1");
}

fn prepare(server: &Server) -> Client {
    let mut client = server.connect();
    assert_eq!(
        (client.create_topic("in", 1), client.create_topic("out", 2), client.create_topic("plain", 1)),
        (0, 0, 0)
    );
    let batch = Batch::plain(3).values("plain", 3);
    assert_eq!(client.produce("plain", 0, None, &batch).code, 0);
    client
}

fn restarts(server: &Server) -> usize {
    server.log().matches("starting over error=").count()
}

/// Without a journal, the sync of a log or of `meta.db` fails while a transaction ends.
#[test]
fn the_process_starts_itself_over_and_loses_nothing() {
    check_restarts(0, &["out-0/", "meta.db-wal", "out-1/", "meta.db-wal"]);
}

#[test]
fn a_failed_flush_of_the_journal_loses_nothing() {
    check_restarts(SMALLEST, &["journal-", "journal-"]);
}

/// No request waits for these flushes, but the journal must keep the data that they failed to make durable.
#[test]
fn a_failed_flush_after_the_journal_loses_nothing() {
    for path in ["spare-0/", "meta.db-wal"] {
        let server = serve("restart", SMALLEST);
        let mut client = prepare(&server);
        let producer = open(&mut client, 1);
        client.end_txn_surely("id", producer, true);
        assert_eq!(client.create_topic("spare", 1), 0);
        let producer = client.owner("other");
        assert_eq!(client.produce("spare", 0, None, &Batch::plain(1).values("spare", 1)).code, 0);
        let mut second = server.connect();
        arm(&server, path);
        client.send(9, &crate::raw::data::produce_request("spare", 0, None, Batch::plain(1).bytes()));
        second.send(3, &crate::raw::txn::add_offsets_request("other", producer, "other"));
        eventually("a restart", || (restarts(&server) == 1).then_some(()));
        client.ended();
        assert_eq!(server.connect_again().read_all("spare", 0, COMMITTED)[0], "spare-0");
        check_all(&server, 1);
    }
}

fn check_restarts(journal_bytes: i64, paths: &[&str]) {
    let server = serve("restart", journal_bytes);
    let (mut client, pid) = (prepare(&server), server.pid());
    for (n, path) in (1..).zip(paths) {
        let producer = open(&mut client, n);
        arm(&server, path);
        send_and_lose(client, 3, &end_txn(producer));
        client = server.connect_again();
        commit_again(&server, producer);
        check_all(&server, n);
        assert_eq!(restarts(&server), n, "{path}: {}", server.log());
        assert!(server.is_same_process(pid), "{path}");
    }
}

/// A Produce whose sync fails is not acknowledged. After a retry, its batch is stored exactly once (P5).
#[test]
fn a_produce_whose_sync_fails_is_sent_again() {
    check_sent_again(0, "out-0/");
    check_sent_again(SMALLEST, "journal-");
}

fn check_sent_again(journal_bytes: i64, path: &str) {
    let server = serve("restart", journal_bytes);
    let mut client = prepare(&server);
    let (code, producer) = client.init_producer(None, 60_000);
    assert_eq!(code, 0);
    let batch = |n: i32| Batch::idempotent(producer, n, 1).values(&format!("batch{n}"), 1);
    assert_eq!(client.produce("out", 0, None, &batch(0)).code, 0);
    arm(&server, path);
    let request = crate::raw::data::produce_request("out", 0, None, batch(1).bytes());
    send_and_lose(client, 9, &request);
    let mut client = server.connect_again();
    let answer = client.produce("out", 0, None, &batch(1));
    assert!((answer.code, answer.base_offset) == (0, 1), "{answer:?}");
    assert_eq!(client.produce("out", 0, None, &batch(2)).code, 0);
    assert_eq!(client.read_all("out", 0, COMMITTED), ["batch0-0", "batch1-0", "batch2-0"], "P1, P5");
}

#[test]
fn the_end_can_be_left_to_a_supervisor() {
    for (journal_bytes, path) in [(0, "out-0/"), (0, "meta.db-wal"), (SMALLEST, "journal-")] {
        let mut server = serve("exit", journal_bytes);
        let mut client = prepare(&server);
        let producer = open(&mut client, 1);
        arm(&server, path);
        send_and_lose(client, 3, &end_txn(producer));
        assert!(server.end().code().is_some_and(|code| code > 0 && code < 128), "{}", server.log());
        server.start_again();
        commit_again(&server, producer);
        check_all(&server, 1);
    }
}
