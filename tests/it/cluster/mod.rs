//! Cluster mode on the back ends in memory. `conformance/cluster` does the same with processes and real servers.
//!
//! With `ONCELOG_TEST_CLUSTER=1`, the in-process brokers of all other tests run in cluster mode too. With
//! `spread` instead, each also has two followers and `cluster.reads = "spread"`, which is meant for the tests of commands.

pub(crate) mod ages;
pub(crate) mod members;
pub(crate) mod objects;
pub(crate) mod restore;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use kafka_protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest, ProduceRequest};
use oncelog_clock::Clock;
use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::memory::{MemJournal, MemObjects};
use oncelog_cluster::{
    Bucket, CheckpointRun, ClaimResult, ClusterSetup, ClusterTiming, JournalFollower, RestoreRequest, restore,
};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_server::{BackEnds, BrokerDependencies, start};
use oncelog_test_support::child::side_by_side;
use oncelog_test_support::child::{eventually, free_port, page, series};
use oncelog_test_support::error_codes::{INVALID_PRODUCER_ID_MAPPING, KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER};
use tempfile::TempDir;

use crate::broker::{TestBroker, config};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::data::{Fetched, LATEST, fetch_request, list_offsets_request, produce_request};
use crate::raw::http::request;

/// The tests that keep their single node: why, and the beginnings of their names.
const LOCAL: &[(&str, &[&str])] = &[
    (
        "backup, verify and repair work on a single node's directory",
        &[
            "storage::backup::",
            "storage::repair::",
            "storage::restored::",
            "storage::verify::a_backup",
            "transactions::history::a_reader_from_beyond_a_backup",
            "transactions::history::a_restore",
            "topics::compaction::no_segment_is_replaced_during_a_backup",
            "topics::compaction::the_latest_committed_value_stays",
            "security::stored::changes_are_audited_and_survive_a_kill_and_a_backup",
            "security::http::rights::every_route",
        ],
    ),
    (
        "they change files or the page cache without the broker's knowledge",
        &[
            "protocol::large_fetches::a",
            "protocol::large_fetches::damage",
            "protocol::large_fetches::limits",
            "topics::names::",
            "storage::scrub::",
            "groups::lags::an_unchanged_partition",
            "storage::damage::",
            "storage::recovery::a_flipped_bit",
            "storage::recovery::a_lost_meta_db",
            "storage::recovery::a_torn_tail",
            "storage::recovery::index_files",
            "storage::recovery::zeros",
            "topics::compaction::a_damaged_segment",
            "console::export::an_export_that_meets_damage",
            "console::records::records_are_shown_up_to_a_damaged_batch",
            "groups::share_groups::records_that_cannot_be_read",
            "txn_rules::epoch_exhaustion::",
        ],
    ),
    (
        "only a single node has a reserve and relaxed durability, opens its port early, and can keep its epoch in a restart",
        &[
            "storage::full_disk::a_stop_does_not_wait",
            "storage::full_disk::the_disk_reserve",
            "protocol::limits::the_producers_of_an_idle",
            "protocol::listeners::the_port_opens_before",
            "topics::recreated_topics::a_restart_keeps",
        ],
    ),
    (
        "only a single node refuses other node ids and more than one replica",
        &[
            "topics::admin::configs_are_described",
            "topics::admin::topics_are_created_one_by_one",
            "topics::configs::partitions_are_added_where",
            "topics::configs::settings_are_changed_resource",
        ],
    ),
];

/// For tests in which no lease has to pass. A leader that a busy machine holds up for a lease closes its connections, does
/// not resign, and leaves a rescue.
pub(crate) const LONG_LEASE_MS: i64 = 30_000;

/// `TestBroker::crash` replaces this lease with the short one, because the next broker waits for a whole lease.
pub(crate) const UNTIL_CRASH_LEASE_MS: i64 = 120_000;
/// For tests that wait for a take-over, or for a restore to find a leader's signs of life silent.
pub(crate) const SHORT_LEASE_MS: i64 = 2_000;

#[derive(Clone, Default)]
pub(crate) struct MemBackEnds {
    pub(crate) journal: MemJournal,
    pub(crate) objects: MemObjects,
}

impl MemBackEnds {
    pub(crate) fn connect(&self) -> BackEnds {
        let journal = self.journal.clone();
        BackEnds { connect: Arc::new(move || Box::new(journal.clone())), objects: Arc::new(self.objects.clone()) }
    }

    /// Describes a command that waits for nothing.
    pub(crate) fn setup(&self, dir: &TempDir) -> ClusterSetup {
        let setup = self.connect().setup(&config(dir), dir.path(), &Clock::system()).unwrap();
        ClusterSetup { timing: Arc::new(Hurried(Arc::clone(&setup.timing))), ..setup }
    }
}

struct Hurried(Arc<dyn ClusterTiming>);

impl ClusterTiming for Hurried {
    fn now(&self) -> Now {
        self.0.now()
    }

    fn pause(&self, _ms: u64) {}
}

/// Lets the lease of the last leader pass many times faster, while the broker only follows.
pub(crate) struct QuickLease {
    real: Arc<dyn ClusterTiming>,
    skipped_ms: AtomicI64,
}

impl QuickLease {
    pub(crate) fn wrap(real: Arc<dyn ClusterTiming>) -> Arc<dyn ClusterTiming> {
        Arc::new(Self { real, skipped_ms: AtomicI64::new(0) })
    }
}

impl ClusterTiming for QuickLease {
    fn now(&self) -> Now {
        let now = self.real.now();
        Now { mono_ms: now.mono_ms + self.skipped_ms.load(Ordering::SeqCst), ..now }
    }

    fn pause(&self, ms: u64) {
        let real_ms = if std::thread::current().name() == Some("follow") { ms.div_ceil(16) } else { ms };
        self.real.pause(real_ms);
        self.skipped_ms.fetch_add(i64::try_from(ms - real_ms).unwrap(), Ordering::SeqCst);
    }
}

pub(crate) fn spreads_reads() -> bool {
    std::env::var("ONCELOG_TEST_CLUSTER").is_ok_and(|value| value == "spread")
}

pub(crate) fn is_mode_of_this_test() -> bool {
    let is_local = |name: &str| LOCAL.iter().flat_map(|(_, names)| *names).any(|local| name.starts_with(local));
    std::env::var("ONCELOG_TEST_CLUSTER").is_ok_and(|value| value == "1" || value == "spread")
        && !std::thread::current().name().is_some_and(is_local)
}

pub(crate) fn enable(config: &mut Config) {
    config.cluster.is_enabled = true;
    config.cluster.checkpoint_interval_ms = 300;
    config.cluster.lease_ms = SHORT_LEASE_MS;
}

pub(crate) fn long_lease_until_crash(config: &mut Config) {
    config.cluster.lease_ms = UNTIL_CRASH_LEASE_MS;
}

pub(crate) fn long_lease(config: &mut Config) {
    config.cluster.lease_ms = LONG_LEASE_MS;
}

pub(crate) fn leader(change: impl FnOnce(&mut Config)) -> (TestBroker, Client) {
    let broker = TestBroker::with(|config| {
        enable(config);
        change(config);
    });
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    (broker, client)
}

pub(crate) fn stop(broker: &mut TestBroker) {
    broker.stop();
}

pub(crate) fn crash(broker: &mut TestBroker) {
    broker.crash();
}

pub(crate) fn metric(broker: &TestBroker, name: &str) -> f64 {
    series(&page(&broker.admin().to_string(), "/metrics").unwrap())[name]
}

pub(crate) fn readiness(broker: &TestBroker) -> String {
    readiness_at(broker.admin())
}

fn readiness_at(admin: SocketAddr) -> String {
    std::io::read_to_string(request(admin, "GET /readyz", &[], "").body).unwrap()
}

/// Begins a transaction with one record in each partition.
pub(crate) fn begin(client: &mut Client, id: &str) -> Pid {
    let producer = client.owner(id);
    assert_eq!(client.add_partitions(id, producer, &[("t", 0), ("t", 1)]), [0, 0]);
    for part in [0, 1] {
        assert_eq!(client.produce("t", part, Some(id), &Batch::transactional(producer, 0, 1).values(id, 1)).code, 0);
    }
    producer
}

pub(crate) fn commit(client: &mut Client, id: &str) {
    let producer = begin(client, id);
    client.end_txn_surely(id, producer, true);
}

pub(crate) fn counts(client: &mut Client) -> [usize; 2] {
    [0, 1].map(|part| client.read_all("t", part, ReadCommitted).len())
}

pub(crate) fn large() -> Batch {
    Batch::plain(1).values(&"x".repeat(500_000), 1)
}

/// Waits for a checkpoint whose cut is after this call.
pub(crate) fn await_checkpoint(broker: &TestBroker) {
    let running = broker.running();
    let bucket = Bucket::new(Arc::new(broker.back_ends.objects.clone()), &running.broker.identity().cluster_id);
    let writer = &running.broker.leadership().unwrap().writer;
    let position = writer.position();
    // After a few checkpoints without a change, the next is an hour away. This entry counts as a change, and has no effect.
    writer.raise_format(writer.replicated_state().format()).unwrap();
    eventually("a checkpoint", || bucket.manifests().unwrap().pop().filter(|at| at.number > position + 1));
}

pub(crate) fn evict(broker: &TestBroker) {
    await_checkpoint(broker);
    broker.running().broker.leadership().unwrap().writer.replicated_state().evict_down_to(0);
}

#[test]
fn an_open_transaction_survives_the_loss_of_the_disk() {
    let (mut broker, mut client) = leader(long_lease_until_crash);
    commit(&mut client, "early");
    await_checkpoint(&broker);
    let (open, before) = (begin(&mut client, "open"), broker.running().broker.identity().clone());
    crash(&mut broker);
    std::fs::remove_dir_all(&broker.config().data_dir).unwrap();
    broker.start_again(|_| {});
    let (mut client, after) = (broker.connect(), broker.running().broker.identity());
    assert!(after.cluster_id == before.cluster_id && after.incarnation > before.incarnation);
    assert_eq!(counts(&mut client), [1, 1]);
    client.end_txn_surely("open", open, true);
    assert_eq!(counts(&mut client), [2, 2]);
}

#[test]
fn a_follower_keeps_its_ports_closed_until_the_leader_resigns() {
    let (mut first, mut client) = leader(long_lease);
    let open = begin(&mut client, "open");
    let (dir, runtime) = (TempDir::new().unwrap(), tokio::runtime::Runtime::new().unwrap());
    let (mut config, admin, port) = (config(&dir), free_port(), free_port());
    enable(&mut config);
    // Only a resignation can end this lease within the test.
    (config.cluster.lease_ms, config.admin.bind.port) = (3_600_000, admin);
    config.listeners.open(oncelog_config::ListenerName::External).bind.port = port;
    let dependencies =
        BrokerDependencies { back_ends: Some(first.back_ends.connect()), ..BrokerDependencies::real(&config) };
    let second = runtime.spawn(start(config, dependencies));
    let admin = format!("127.0.0.1:{admin}");
    eventually("an open port", || page(&admin, "/livez"));
    assert_eq!(page(&admin, "/livez?listening"), None);
    eventually("following", || readiness_at(admin.parse().unwrap()).contains("following another broker").then_some(()));
    assert!(page(&admin, "/metrics").unwrap().contains("oncelog_cluster_leader 0"));
    assert!(Client::try_connect(([127, 0, 0, 1], port).into()).is_err());
    first.stop();
    let second = runtime.block_on(second).unwrap().unwrap();
    let mut client = Client::connect(second.external().unwrap());
    assert_eq!((client.end_txn_retrying("open", open, true), counts(&mut client)), (0, [1, 1]));
    runtime.block_on(second.stop()).unwrap();
}

/// The database is away while the requests arrive, so the leader cannot find out first that it is deposed.
#[test]
fn a_deposed_leader_gives_no_answer_that_it_could_get_wrong() {
    let (mut broker, mut client) = leader(|config| config.cluster.lease_ms = 3_600_000);
    commit(&mut client, "a");
    let (dir, journal) = (TempDir::new().unwrap(), broker.back_ends.journal.clone());
    journal.set_away(true);
    let [mut beyond, mut latest, mut refused] = [(); 3].map(|()| broker.connect());
    beyond.send::<FetchRequest>(11, &fetch_request("t", 0, 100, ReadCommitted));
    latest.send::<ListOffsetsRequest>(5, &list_offsets_request("t", 0, LATEST, ReadCommitted));
    refused.send::<ProduceRequest>(9, &produce_request("new", 0, None, Batch::plain(1).bytes()));
    assert_eq!(
        client.fetch("t", 0, 0, ReadCommitted).shown(ReadCommitted).len(),
        1,
        "confirmed records are still served"
    );
    assert_eq!(metric(&broker, "oncelog_ready"), 1.0);
    let mut follower = Box::new(
        JournalFollower::start(&ClusterSetup { connect: journal.unaffected(), ..broker.back_ends.setup(&dir) })
            .unwrap(),
    );
    while follower.poll().unwrap().frames > 0 {}
    assert!(matches!(follower.claim().unwrap(), ClaimResult::Won(_)));
    journal.set_away(false);
    eventually("the leader ends", || broker.is_broken().then_some(()));
    crash(&mut broker);
    for (name, mut client) in [("Fetch", beyond), ("ListOffsets", latest), ("Produce", refused)] {
        assert!(client.try_receive_frame().is_err(), "{name} is answered");
    }
}

#[test]
fn a_leader_that_is_cut_off_sends_its_clients_away_and_goes_on_later() {
    let (broker, mut client) = leader(|_| {});
    let open = begin(&mut client, "open");
    let mut waiting = broker.connect();
    // Without the bucket, a lone leader cannot tell that it has no successor.
    broker.back_ends.objects.set_away(true);
    broker.back_ends.journal.set_away(true);
    waiting.send::<ProduceRequest>(9, &produce_request("t", 0, None, Batch::plain(1).bytes()));
    assert!(waiting.ended().received.is_empty(), "the request in flight gets no answer");
    eventually("not ready", || readiness(&broker).contains("cut off from the database").then_some(()));
    let end = client.try_receive_frame().unwrap_err().kind();
    assert_eq!(end, std::io::ErrorKind::UnexpectedEof, "a served connection ends normally, since a reset can be lost");
    let mut late = broker.connect();
    late.send(9, &MetadataRequest::default());
    let end = late.try_receive_frame().unwrap_err().kind();
    assert_eq!(end, std::io::ErrorKind::ConnectionReset, "franz-go would take the end of the stream for missing SASL");
    eventually("a scrape", || (metric(&broker, "oncelog_cluster_leader") == 0.0).then_some(()));
    broker.back_ends.journal.set_away(false);
    eventually("ready", || page(&broker.admin().to_string(), "/readyz"));
    assert_eq!((broker.connect().end_txn_retrying("open", open, true), broker.is_broken()), (0, false));
}

#[test]
fn without_the_bucket_commits_go_on_and_cold_reads_wait() {
    let (broker, mut client) = leader(long_lease);
    assert_eq!(client.produce("t", 0, None, &large()).code, 0);
    evict(&broker);
    broker.back_ends.objects.set_away(true);
    let cold = client.fetch("t", 0, 0, ReadCommitted);
    assert_eq!(cold.code, NOT_LEADER_OR_FOLLOWER);
    commit(&mut client, "a");
    eventually("a warning", || readiness(&broker).contains("a checkpoint cannot go on").then_some(()));
    broker.back_ends.objects.set_away(false);
    eventually("the records", || (!client.fetch("t", 0, 0, ReadCommitted).records.is_empty()).then_some(()));
    assert_eq!(counts(&mut client), [2, 1]);
}

/// F-738. Partition 0 is only in the bucket, and the consumer is at the end of partition 1.
#[test]
fn a_response_without_records_refuses_the_partitions_that_have_some() {
    for (level, version, session_epoch, max_wait_ms) in
        [("read_uncommitted", 4, -1, 0), ("read_uncommitted", 12, 0, 250), ("read_committed", 11, -1, 50)]
    {
        let (broker, mut client) = leader(long_lease);
        assert_eq!(client.set_topic("t", &[("isolation.level", level)]), 0);
        assert_eq!([0, 1].map(|part| client.produce("t", part, None, &large()).code), [0, 0]);
        evict(&broker);
        assert_eq!(client.fetch("t", 1, 0, ReadCommitted).batches().len(), 1);
        broker.back_ends.objects.set_away(true);
        let mut request = fetch_request("t", 0, 0, ReadCommitted).with_min_bytes(1).with_max_wait_ms(max_wait_ms);
        request.session_epoch = session_epoch;
        let second = request.topics[0].partitions[0].clone().with_partition(1).with_fetch_offset(1);
        request.topics[0].partitions.push(second);
        let mut ask = |request: &FetchRequest| {
            let partitions = client.call(version, request).responses.remove(0).partitions;
            Vec::from_iter(partitions.into_iter().map(|it| (it.error_code, !it.records.unwrap_or_default().is_empty())))
        };
        assert_eq!(ask(&request), [(NOT_LEADER_OR_FOLLOWER, false), (0, false)], "version {version}");
        request.topics[0].partitions[1].fetch_offset = 0;
        assert_eq!(ask(&request), [(0, false), (0, true)], "with other records, an empty partition is no gap");
    }
}

#[test]
fn a_waiting_fetch_gets_its_records_when_the_bucket_is_back() {
    let (broker, mut client) = leader(long_lease);
    assert_eq!(client.produce("t", 0, None, &large()).code, 0);
    evict(&broker);
    broker.back_ends.objects.set_away(true);
    let mut waiting = broker.connect();
    let sent = waiting.send(12, &fetch_request("t", 0, 0, ReadCommitted).with_max_wait_ms(3_600_000));
    let hurried = fetch_request("t", 0, 0, ReadCommitted).with_max_wait_ms(500);
    assert_eq!(Fetched::of(&client.call(12, &hurried)).code, NOT_LEADER_OR_FOLLOWER);
    broker.back_ends.objects.set_away(false);
    assert_eq!(Fetched::of(&waiting.receive::<FetchRequest>(sent)).batches().len(), 1);
}

/// Keeps the name of the last upload that has begun, other than a sign.
fn watch_uploads(objects: &MemObjects) -> Arc<Mutex<String>> {
    let last = Arc::new(Mutex::new(String::new()));
    let noted = Arc::clone(&last);
    objects.before_put(Some(Arc::new(move |name| {
        if !name.contains("/signs/") {
            name.clone_into(&mut noted.lock().unwrap());
        }
    })));
    last
}

#[test]
fn a_bucket_without_the_last_checkpoint_is_reported_and_not_used() {
    side_by_side(["empty", "stale", "without manifests"], |kind| {
        let (mut broker, mut client) = leader(|config| {
            long_lease_until_crash(config);
            config.cluster.database_bytes_per_second = 0;
        });
        let objects = broker.back_ends.objects.clone();
        let stale = objects.with(|objects| objects.clone());
        let last_upload = watch_uploads(&objects);
        assert_eq!(client.produce("t", 0, None, &large()).code, 0);
        evict(&broker);
        await_checkpoint(&broker);
        // A checkpoint that has uploaded its first object needs no earlier manifest, and would end in the wrong bucket.
        let real = eventually("a pause between two checkpoints", || {
            objects.with(|objects| {
                let last = last_upload.lock().unwrap();
                if !last.contains("/checkpoints/") || !objects.contains_key(&*last) {
                    return None;
                }
                let real = objects.clone();
                match kind {
                    "empty" => objects.clear(),
                    "stale" => objects.clone_from(&stale),
                    _ => objects.retain(|name, _| !name.contains("/checkpoints/")),
                }
                Some(real)
            })
        });
        eventually("an alert", || (metric(&broker, "oncelog_cluster_checkpoint_missing") == 1.0).then_some(()));
        let first = broker.back_ends.journal.positions()[0];
        assert!(readiness(&broker).contains("the journal is kept, because the bucket lacks"), "{kind}");
        assert!(
            [0, NOT_LEADER_OR_FOLLOWER].contains(&client.fetch("t", 0, 0, ReadCommitted).code),
            "{kind}: no damage is reported"
        );
        assert_eq!(client.produce("t", 1, None, &large()).code, 0);
        commit(&mut client, "meanwhile");
        assert_eq!(broker.back_ends.journal.positions()[0], first, "{kind}");
        objects.with(|objects| *objects = real);
        await_checkpoint(&broker);
        eventually("no alert", || (metric(&broker, "oncelog_cluster_checkpoint_missing") == 0.0).then_some(()));
        assert_eq!(metric(&broker, "oncelog_cluster_lost_pieces_total"), 0.0, "{kind}");
        crash(&mut broker);
        broker.start_again(|_| {});
        assert_eq!(counts(&mut broker.connect()), [2, 2], "{kind}");
    });
}

#[test]
fn a_full_journal_or_cache_refuses_records_until_a_checkpoint_has_emptied_it() {
    const LIMIT: u64 = 4 << 20;
    for (journal_bytes, cache_bytes) in [(LIMIT, 16 * LIMIT), (16 * LIMIT, LIMIT)] {
        let (broker, mut client) = leader(|config| {
            long_lease(config);
            (config.cluster.journal_bytes, config.cluster.cache_bytes) = (Some(journal_bytes), Some(cache_bytes));
            (config.storage.low_free_bytes, config.storage.high_free_bytes) = (1 << 20, 2 << 20);
        });
        let (open, writer) = (begin(&mut client, "open"), &broker.running().broker.leadership().unwrap().writer);
        broker.back_ends.objects.set_away(true);
        for code in std::iter::repeat_with(|| client.produce("t", 0, None, &large()).code) {
            if code == KAFKA_STORAGE_ERROR {
                break;
            }
            assert_eq!(code, 0);
            assert!(writer.appended_bytes() <= journal_bytes, "the journal is beyond its limit");
            writer.replicated_state().tidy().unwrap();
            assert!(
                writer.replicated_state().counts().cache_bytes <= cache_bytes + LIMIT / 2,
                "the cache is beyond its limit"
            );
        }
        client.end_txn_surely("open", open, true);
        broker.back_ends.objects.set_away(false);
        eventually("space", || (client.produce("t", 1, None, &Batch::plain(1)).code == 0).then_some(()));
    }
}

#[test]
fn the_console_shows_the_journal_the_cache_and_the_checkpoint() {
    let (broker, mut client) = leader(long_lease);
    assert_eq!(client.produce("t", 0, None, &large()).code, 0);
    let shown = broker.get("broker");
    let figure = |name: &str| shown["storage"]["cluster"][name].as_u64().unwrap();
    assert_eq!(shown["cluster_mode"], true);
    assert!((500_000..figure("cache_limit_bytes")).contains(&figure("cache_bytes")), "{shown}");
    assert!((1..figure("journal_limit_bytes")).contains(&figure("journal_bytes")), "{shown}");
    assert!(figure("checkpoint_unix_ms") > 0, "{shown}");
    assert_eq!([figure("waiting_downloads"), figure("page_bytes")], [0, 0]);
    eventually("a sign of life", || broker.get("broker")["storage"]["cluster"]["sign_unix_ms"].as_u64());
}

#[test]
fn many_large_appends_are_read_back_through_their_pages() {
    const BATCHES: usize = 140;
    let (mut broker, mut client) = leader(|config| {
        long_lease_until_crash(config);
        config.cluster.database_bytes_per_second = 0;
    });
    let batch = Batch::plain(1).values(&"x".repeat(70_000), 1);
    (0..BATCHES).for_each(|_| assert_eq!(client.produce("t", 0, None, &batch).code, 0));
    await_checkpoint(&broker);
    crash(&mut broker);
    broker.start_again(|_| {});
    assert_eq!(counts(&mut broker.connect()), [BATCHES, 0]);
    assert!(broker.get("broker")["storage"]["cluster"]["page_bytes"].as_u64().unwrap() > 0);
}

#[test]
fn small_appends_go_to_the_bucket_only_in_a_heavy_topic() {
    let (mut broker, mut client) = leader(|config| {
        long_lease_until_crash(config);
        config.cluster.database_bytes_per_second = 0;
    });
    assert_eq!(client.create_topic("light", 1), 0);
    assert_eq!(client.create_topic("keyed", 2), 0);
    let owner = client.patient_owner("open");
    assert_eq!(client.add_partitions("open", owner, &[("keyed", 1)]), [0]);
    assert_eq!(client.produce("keyed", 1, Some("open"), &Batch::transactional(owner, 0, 1)).code, 0);
    let uploaded = || metric(&broker, "oncelog_cluster_bulk_bytes_total");
    let small = Batch::plain(1).values(&"x".repeat(7_000), 1);
    let mut rounds = 0;
    eventually("the upload of a small append", || {
        rounds += 1;
        assert_eq!(client.produce("keyed", 0, None, &large()).code, 0);
        let before = uploaded();
        assert_eq!(client.produce("keyed", 0, None, &small).code, 0);
        (uploaded() > before).then_some(())
    });
    let before = uploaded();
    for (topic, part) in [("keyed", 1), ("light", 0), ("light", 0)] {
        assert_eq!(client.produce(topic, part, None, &small).code, 0);
        assert_eq!(uploaded(), before, "{topic}");
    }
    crash(&mut broker);
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("keyed", 0, ReadCommitted).len(), 2 * rounds);
}

#[test]
fn the_ends_of_many_busy_logs_do_not_fill_the_cache() {
    const LIMIT: u64 = 4 << 20;
    let (broker, mut client) = leader(|config| {
        long_lease(config);
        config.cluster.cache_bytes = Some(LIMIT);
        config.cluster.journal_bytes = Some(LIMIT);
    });
    assert_eq!(client.create_topic("many", 20), 0);
    let (batch, replicated_state) = (
        Batch::plain(1).values(&"x".repeat(20_000), 1),
        Arc::clone(broker.running().broker.leadership().unwrap().writer.replicated_state()),
    );
    let mut write = || (0..20).for_each(|part| assert_eq!(client.produce("many", part, None, &batch).code, 0));
    for _ in 0..6 {
        write();
        await_checkpoint(&broker);
    }
    broker.back_ends.objects.set_away(true);
    write();
    replicated_state.evict_down_to(0);
    assert!(replicated_state.counts().cache_bytes < LIMIT / 3, "{:?}", replicated_state.counts());
}

#[test]
fn a_lost_object_fails_its_reads_and_skips_nothing() {
    let (broker, mut client) = leader(long_lease);
    assert_eq!(client.produce("t", 0, None, &large()).code, 0);
    evict(&broker);
    broker.back_ends.objects.with(|objects| objects.retain(|_, bytes| bytes.len() < 400_000));
    assert_eq!(client.fetch("t", 0, 0, ReadCommitted).code, KAFKA_STORAGE_ERROR);
    eventually("a count", || (metric(&broker, "oncelog_cluster_lost_pieces_total") > 0.0).then_some(()));
    assert_eq!(client.produce("t", 1, None, &Batch::plain(1)).code, 0);
    await_checkpoint(&broker);
}

#[test]
fn the_scrub_keeps_its_schedule_across_take_overs() {
    const WEEK_MS: u32 = 7 * 86_400_000;
    let clock = Clock::manual(2_800 * i64::from(WEEK_MS) + 1);
    let broker = TestBroker::on(enable, |parts| parts.clock = clock.clone());
    let finished = || {
        series(&page(&broker.admin().to_string(), "/metrics")?).get("oncelog_scrub_finished_timestamp_seconds").copied()
    };
    // A pass at any of the earlier times would put the next one off.
    for _ in 0..6 {
        clock.advance(WEEK_MS / 7);
        assert_eq!(finished(), Some(0.0));
    }
    clock.advance(WEEK_MS / 7);
    eventually("a pass", || finished().filter(|at| *at == clock.now().wall_ms as f64 / 1000.0));
}

#[test]
fn the_bucket_alone_restores_whole_transactions() {
    let (mut broker, mut client) = leader(long_lease);
    commit(&mut client, "kept");
    let open = begin(&mut client, "open");
    await_checkpoint(&broker);
    broker.back_ends.objects.set_away(true);
    client.end_txn_surely("open", open, true);
    crash(&mut broker);
    broker.back_ends = MemBackEnds { journal: MemJournal::default(), objects: broker.back_ends.objects.fork() };
    let dir = TempDir::new().unwrap();
    let refused = JournalFollower::start(&broker.back_ends.setup(&dir)).err().unwrap();
    assert!(refused.to_string().contains("oncelog cluster restore"), "{refused}");
    let forced = RestoreRequest { skips_leader_check: true, accepts_loss: true, ..RestoreRequest::default() };
    assert!(!restore(&broker.back_ends.setup(&dir), forced, &|_| {}).unwrap().has_journal);
    broker.start_again(|_| {});
    let mut client = broker.connect();
    assert_eq!(counts(&mut client), [1, 1]);
    assert_eq!((client.end_txn("open", open, true), counts(&mut client)), (INVALID_PRODUCER_ID_MAPPING, [1, 1]));
}

#[test]
fn a_damaged_checkpoint_costs_nothing_while_the_journal_reaches_back_to_another() {
    // The two newest objects with the header of an SQLite file are both copies of the newest checkpoint's `meta.db`.
    for (folder, text, copies) in [("/checkpoints/", "", 1), ("/data/", "SQLite format 3", 2)] {
        let (mut broker, mut client) = leader(|config| config.cluster.checkpoint_interval_ms = 3_600_000);
        let writer = Arc::clone(&broker.running().broker.leadership().unwrap().writer);
        for id in ["a", "b"] {
            commit(&mut client, id);
            let mut checkpoint = CheckpointRun::begin(&writer).unwrap();
            while checkpoint.step(&writer).unwrap().is_none() {}
        }
        drop(writer);
        crash(&mut broker);
        let (dir, back_ends) = (TempDir::new().unwrap(), broker.back_ends.clone());
        let run = |back_ends: &MemBackEnds, accepts_loss| {
            let request = RestoreRequest { skips_leader_check: true, accepts_loss, ..RestoreRequest::default() };
            restore(&back_ends.setup(&dir), request, &|_| {})
        };
        back_ends.objects.with(|objects| {
            let found = objects
                .iter()
                .filter(|(name, bytes)| name.contains(folder) && String::from_utf8_lossy(bytes).contains(text));
            let mut names: Vec<String> = found.map(|(name, _)| name.clone()).collect();
            for name in names.split_off(names.len() - copies) {
                objects.insert(name, "damaged".into());
            }
        });

        let alone = MemBackEnds { objects: back_ends.objects.fork(), ..MemBackEnds::default() };
        assert!(run(&alone, false).unwrap_err().to_string().contains("manifest or meta.db is damaged"));
        run(&alone, true).unwrap();
        for (back_ends, expected) in [(alone, 1), (back_ends, 2)] {
            broker.back_ends = back_ends;
            broker.start_again(|_| {});
            assert_eq!(counts(&mut broker.connect()), [expected; 2], "{folder}");
            crash(&mut broker);
        }
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it changes the cache without the broker's knowledge")]
fn damage_in_the_cache_restarts_the_broker() {
    let (mut broker, mut client) = leader(long_lease_until_crash);
    assert_eq!(client.produce("t", 0, None, &large()).code, 0);
    await_checkpoint(&broker);
    // A chunk that is removed meanwhile does not matter.
    for chunk in std::fs::read_dir(broker.config().data_dir.join("cache/chunks")).unwrap().flatten() {
        let length = chunk.metadata().map_or(0, |metadata| usize::try_from(metadata.len()).unwrap());
        if length > 500_000 {
            drop(std::fs::write(chunk.path(), vec![0; length]));
        }
    }
    drop(client.try_call(11, &fetch_request("t", 0, 0, ReadCommitted)));
    eventually("a restart", || broker.is_broken().then_some(()));
    crash(&mut broker);
    broker.start_again(|_| {});
    assert_eq!(counts(&mut broker.connect()), [1, 0]);
}

#[test]
fn a_restore_can_be_undone_and_a_refused_one_changes_nothing() {
    let (mut broker, mut client) = leader(|config| {
        long_lease(config);
        config.cluster.checkpoint_interval_ms = 3_600_000;
    });
    commit(&mut client, "only in the journal");
    stop(&mut broker);
    let (dir, back_ends) = (TempDir::new().unwrap(), broker.back_ends.clone());
    let run = |at| {
        restore(&back_ends.setup(&dir), RestoreRequest { at_wall_ms: Some(at), ..RestoreRequest::default() }, &|_| {})
    };
    assert!(run(0).unwrap_err().to_string().contains("no checkpoint is that old"));
    assert_eq!(back_ends.journal.halted(), None);
    let first = Bucket::new(Arc::new(back_ends.objects.clone()), &back_ends.objects.folders().unwrap()[0])
        .usage()
        .unwrap()
        .checkpoints[0];
    let undo = run(first.wall_ms).unwrap().undo_wall_ms.unwrap();
    broker.start_again(|_| {});
    assert!(broker.connect().metadata(None, false).topics.is_empty());
    stop(&mut broker);
    run(undo).unwrap();
    broker.start_again(|_| {});
    assert_eq!(counts(&mut broker.connect()), [1, 1]);
}

#[test]
fn the_state_before_a_deletion_is_restored_whole() {
    for kind in ["the leader saves it", "the next leader saves it", "the restore saves it"] {
        let clock = Clock::manual(Batch::plain(1).timestamp);
        let rarely = |config: &mut Config| {
            enable(config);
            config.cluster.checkpoint_interval_ms = 3_600_000;
        };
        let mut broker = TestBroker::on(rarely, |parts| parts.clock = clock.clone());
        let mut client = broker.connect();
        let back_ends = broker.back_ends.clone();
        assert_eq!(client.create_topic("t", 2), 0);
        commit(&mut client, "only in the journal");
        clock.advance(1_000);
        back_ends.objects.set_away(kind != "the leader saves it");
        assert_eq!(client.delete_topic("t"), 0);
        let deleted_ms = clock.wall_ms();
        assert_eq!(client.create_topic("t", 1), 0);
        if kind != "the leader saves it" {
            crash(&mut broker);
            back_ends.objects.set_away(false);
        }
        if kind == "the next leader saves it" {
            broker.start_again(|_| {});
        }
        if kind != "the restore saves it" {
            let has_tail = || back_ends.objects.with(|objects| objects.keys().any(|name| name.contains("/tails/")));
            eventually("a tail", || has_tail().then_some(()));
            crash(&mut broker);
            back_ends.journal.clear();
        }
        let dir = TempDir::new().unwrap();
        let request = RestoreRequest {
            at_wall_ms: Some(deleted_ms),
            skips_leader_check: true,
            accepts_loss: true,
            ..RestoreRequest::default()
        };
        assert_eq!(restore(&back_ends.setup(&dir), request, &|_| {}).unwrap().wall_ms, deleted_ms, "{kind}");
        broker.start_again(|_| {});
        assert_eq!(counts(&mut broker.connect()), [1, 1], "{kind}");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the file of another program")]
fn another_programs_cache_is_left_alone() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("cache/precious");
    std::fs::create_dir(file.parent().unwrap()).and_then(|()| std::fs::write(&file, "")).unwrap();
    let refused = MemBackEnds::default().connect().setup(&config(&dir), dir.path(), &Clock::system()).err().unwrap();
    assert!(refused.contains("cache/precious is not a file of oncelog") && file.exists(), "{refused}");
}

#[test]
fn a_directory_belongs_to_one_mode() {
    for (is_cluster, expected) in [(true, "holds the cache of a cluster"), (false, "holds the data of a single node")] {
        let mut broker = TestBroker::with(|config| config.cluster.is_enabled = is_cluster);
        broker.stop();
        let mut other = broker.config().clone();
        other.cluster.is_enabled = !is_cluster;
        let dependencies = BrokerDependencies::real(&other);
        let refused = tokio::runtime::Runtime::new().unwrap().block_on(start(other, dependencies)).err().unwrap();
        assert!(refused.to_string().contains(expected), "{refused}");
    }
}
