//! Consumers that read from followers, and large appends that go to the bucket.

use std::sync::Arc;
use std::sync::mpsc::channel;

use kafka_protocol::messages::{ApiVersionsRequest, FetchRequest, FetchResponse};
use oncelog_clock::Clock;
use oncelog_config::{Config, DeclaredAcl, IsolationLevel, Reads};
use oncelog_server::BackEnds;
use oncelog_test_support::child::{DEADLINE, eventually, page};
use oncelog_test_support::error_codes::{NOT_LEADER_OR_FOLLOWER, TOPIC_AUTHORIZATION_FAILED};
use parking_lot::Mutex;

use super::{Follower, follower, follower_on, leader, metric, spawn_follower};
use crate::broker::TestBroker;
use crate::cluster::restore::checkpoint;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::{Fetched, Isolation, fetch_request};
use crate::raw::{Client, text};
use crate::transactions::hidden_aborts;
use crate::transactions::operators::txn;

fn in_rack(rack: &str, topic: &str, offset: i64, isolation: Isolation) -> FetchRequest {
    fetch_request(topic, 0, offset, isolation).with_rack_id(text(rack))
}

fn preferred(answer: &FetchResponse) -> i32 {
    answer.responses[0].partitions[0].preferred_read_replica.0
}

/// Waits until the follower gives the same answer as the leader, and returns that.
fn same_answer(leader: &TestBroker, follower: &Follower, offset: i64, isolation: Isolation) -> Fetched {
    let ask = |mut client: Client, rack| client.call(12, &in_rack(rack, "t", offset, isolation));
    eventually("the leader's answer from the follower", || {
        let (own, followers) = (ask(leader.connect(), ""), ask(Client::connect(follower.kafka), "r2"));
        (own == followers).then(|| Fetched::of(&own))
    })
}

fn client_of(leader: &TestBroker, software: &str) -> Client {
    let (mut client, named) =
        (leader.connect(), ApiVersionsRequest::default().with_client_software_name(text(software)));
    assert_eq!(client.call(3, &named.with_client_software_version(text("1"))).error_code, 0);
    client
}

fn large(name: &str) -> Batch {
    Batch::plain(1).values(&name.repeat(200_000), 1)
}

#[test]
fn the_leader_names_a_follower_by_rack_or_partition_and_serves_a_consumer_that_comes_back() {
    for (reads, without_rack) in [(Reads::Rack, [-1, -1, -1]), (Reads::Spread, [-1, 2, 3])] {
        let leader = leader(|config| config.cluster.reads = reads);
        let _followers = [2, 3].map(|node_id| follower(&leader, node_id));
        let mut client = leader.connect();
        assert_eq!(client.create_topic("t", 3), 0);
        assert_eq!(client.produce("t", 0, None, &Batch::plain(2)).code, 0);
        let named = |part| {
            preferred(&client_of(&leader, "apache-kafka-java").call(12, &fetch_request("t", part, 0, ReadCommitted)))
        };
        let mut nodes = [0, 1, 2].map(named);
        nodes.sort_unstable();
        assert_eq!(nodes, without_rack, "{reads:?}");

        let mut ask = |version, offset| {
            let answer =
                client.call(version, &in_rack(if version < 11 { "" } else { "r3" }, "t", offset, ReadCommitted));
            (Fetched::of(&answer).code, preferred(&answer), Fetched::of(&answer).batches().len())
        };
        assert_eq!(ask(10, 0), (0, -1, 1), "an old version cannot be sent away");
        assert_eq!(ask(12, 3), (1, -1, 0), "only the leader says that an offset is out of range");
        assert_eq!([ask(12, 0), ask(12, 0)], [(0, 3, 0), (0, -1, 1)]);
    }
}

#[test]
fn a_follower_answers_as_the_leader_through_transactions_rolls_and_deletions() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let (mut client, mut reader) = (leader.connect(), Client::connect(follower.kafka));
    assert_eq!(client.create_topic_with("t", 1, &[("segment.bytes", "1048576")]), 0);
    for round in 0..8 {
        let owner = client.owner("x");
        assert_eq!(client.add_partitions("x", owner, &[("t", 0)]), [0]);
        let batch = Batch::transactional(owner, 0, 1).values(&"v".repeat(300_000), 1);
        let first = client.produce("t", 0, Some("x"), &batch).base_offset;
        let open = same_answer(&leader, &follower, first, ReadCommitted);
        assert_eq!((open.last_stable, open.high_watermark, open.batches().len()), (first, first + 1, 0));
        assert_eq!(same_answer(&leader, &follower, first, ReadUncommitted).batches().len(), 1);
        client.end_txn_surely("x", owner, round % 2 == 0);
        assert_eq!(same_answer(&leader, &follower, first, ReadCommitted).shown(ReadCommitted).len(), 1 - round % 2);
    }
    assert_eq!(client.delete_records(2, "t", 0, 10), (0, 10));
    assert_eq!(same_answer(&leader, &follower, 10, ReadCommitted).log_start, 10);
    for (topic, offset) in [("t", 9), ("t", 17), ("none", 0)] {
        let answer = Fetched::of(&reader.call(12, &in_rack("r2", topic, offset, ReadCommitted)));
        assert_eq!(answer.code, NOT_LEADER_OR_FOLLOWER, "{topic} at {offset}");
    }
    eventually("the metric", || {
        (metric(follower.admin, "oncelog_cluster_follower_read_bytes_total") > 2e6).then_some(())
    });
    eventually("the console", || {
        (leader.get("broker")["storage"]["cluster"]["members"][1]["read_partitions"] == 1).then_some(())
    });

    crate::commands::topic_and_group::told(&leader, "topic delete t");
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values("new", 1)).code, 0);
    assert_eq!(same_answer(&leader, &follower, 0, ReadCommitted).shown(ReadCommitted), [(0, "new-0".to_owned())]);
}

#[test]
fn a_follower_drops_the_counters_of_a_deleted_topic() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let admin = follower.admin.to_string();
    let has_counters = || page(&admin, "/metrics").unwrap().contains("oncelog_fetched_bytes_total{topic=\"t\"}");
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(same_answer(&leader, &follower, 0, ReadCommitted).batches().len(), 1);
    assert!(has_counters());
    assert_eq!(client.delete_topic("t"), 0);
    eventually("the counters are dropped", || (!has_counters()).then_some(()));
}

/// After later checkpoints the journal would no longer reach back to the fork, and no follower could join with it.
fn for_a_forked_bucket(config: &mut oncelog_config::Config) {
    config.cluster.database_bytes_per_second = 0;
    config.cluster.checkpoint_interval_ms = 3_600_000;
}

#[test]
fn a_follower_that_cannot_download_the_newest_records_sends_its_consumers_back() {
    let leader = leader(for_a_forked_bucket);
    // This bucket gets no later object.
    let back_ends = BackEnds { objects: Arc::new(leader.back_ends.objects.fork()), ..leader.back_ends.connect() };
    let follower = follower_on(&leader, 2, back_ends, |_| {});
    let (mut client, mut reader) = (leader.connect(), Client::connect(follower.kafka));
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(same_answer(&leader, &follower, 1, ReadCommitted).high_watermark, 1);
    assert_eq!(client.produce("t", 0, None, &large("a")).code, 0);
    let request = in_rack("r2", "t", 1, ReadCommitted).with_max_wait_ms(100);
    eventually("a refusal", || (Fetched::of(&reader.call(12, &request)).code == NOT_LEADER_OR_FOLLOWER).then_some(()));
}

#[test]
fn a_follower_that_cannot_download_old_records_sends_their_consumers_back() {
    // With this cache the log gets a recovery point, so that opening it reads only its end.
    let leader = leader(|config| {
        for_a_forked_bucket(config);
        config.cluster.cache_bytes = Some(32 << 20);
    });
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    (0..30).for_each(|_| assert_eq!(client.produce("t", 0, None, &large("a")).code, 0));
    checkpoint(&leader);
    let objects = Arc::new(leader.back_ends.objects.fork());
    let back_ends = BackEnds { objects: Arc::clone(&objects) as _, ..leader.back_ends.connect() };
    let follower = follower_on(&leader, 2, back_ends, |_| {});
    assert_eq!(same_answer(&leader, &follower, 29, ReadCommitted).batches().len(), 1);
    objects.set_away(true);
    let answer = Client::connect(follower.kafka).call(12, &in_rack("r2", "t", 14, ReadCommitted));
    assert_eq!(Fetched::of(&answer).code, NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn a_follower_applies_the_acls() {
    let leader = leader(|config| {
        config.acl.enabled = true;
        config.acls = DeclaredAcl::read_all(
            "allow User:ANONYMOUS Create,Write,Read topic t; allow User:ANONYMOUS Create,Write topic secret",
        )
        .unwrap();
    });
    let follower = follower(&leader, 2);
    for topic in ["t", "secret"] {
        assert_eq!(leader.connect().create_topic(topic, 1), 0);
        assert_eq!(leader.connect().produce(topic, 0, None, &Batch::plain(1)).code, 0);
    }
    assert_eq!(same_answer(&leader, &follower, 0, ReadCommitted).batches().len(), 1);
    let denied = Client::connect(follower.kafka).call(12, &in_rack("r2", "secret", 0, ReadCommitted));
    assert_eq!(Fetched::of(&denied).code, TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn large_appends_pass_the_database_and_survive_a_take_over() {
    let mut leader = leader(|config| (config.cluster.database_bytes_per_second, config.cluster.lease_ms) = (0, 2_000));
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let counts = |leader: &TestBroker| {
        let names = ["bulk_bytes_total", "group_bytes_sum", "bulk_fallbacks_total"];
        names.map(|name| metric(leader.admin(), &format!("oncelog_cluster_{name}")))
    };
    for name in ["a", "b", "c"] {
        assert_eq!(client.produce("t", 0, None, &large(name)).code, 0);
    }
    let [bulk, database, fallbacks] = eventually("the count", || Some(counts(&leader)).filter(|it| it[0] > 6e5));
    assert!(bulk < 7e5 && database < 1e5 && fallbacks == 0.0, "{bulk} {database} {fallbacks}");

    leader.back_ends.objects.set_away(true);
    assert_eq!(client.produce("t", 0, None, &large("d")).code, 0);
    let [_, database, fallbacks] = counts(&leader);
    assert!(database > 2e5 && fallbacks == 1.0, "{database} {fallbacks}");
    leader.back_ends.objects.set_away(false);
    leader.crash();
    leader.start_again(|_| {});
    let values = leader.connect().read_all("t", 0, ReadCommitted);
    assert_eq!(
        Vec::from_iter(values.iter().map(|value| (&value[..1], value.len()))),
        ["a", "b", "c", "d"].map(|it| (it, 200_002))
    );
}

#[test]
fn the_batches_of_default_producers_pass_the_database_unless_they_are_in_a_transaction() {
    let leader = leader(|config| config.cluster.database_bytes_per_second = 0);
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let count = |name: &str| metric(leader.admin(), &format!("oncelog_cluster_{name}"));
    let value = "x".repeat(16_000);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values(&value, 1)).code, 0);
    let uploaded = eventually("the count", || Some(count("bulk_bytes_total")).filter(|bytes| *bytes > 16e3));

    let producer = client.owner("a");
    assert_eq!(client.add_partitions("a", producer, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("a"), &Batch::transactional(producer, 0, 1).values(&value, 1)).code, 0);
    eventually("the count", || (count("group_bytes_sum") > 16e3).then_some(()));
    assert!(count("bulk_bytes_total") - uploaded < 1.0);
}

#[test]
fn a_log_whose_writes_have_paused_leaves_nothing_to_verify() {
    let leader = leader(|config| config.cluster.checkpoint_interval_ms = 300);
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &large("a")).code, 0);
    let is_settled = || {
        let count = |name: &str| metric(leader.admin(), name);
        count("oncelog_log_bytes") > 2e5 && count("oncelog_checkpoint_debt_bytes") < 1.0
    };
    eventually("a recovery point", || is_settled().then_some(()));
}

#[test]
fn an_upload_that_hangs_delays_no_other_partition_and_falls_back() {
    let leader = leader(|config| {
        (config.cluster.database_bytes_per_second, config.cluster.checkpoint_interval_ms) = (0, 3_600_000)
    });
    let follower = follower(&leader, 2);
    let (mut client, mut writer) = (leader.connect(), leader.connect());
    assert_eq!([client.create_topic("t", 1), client.create_topic("small", 1)], [0, 0]);
    assert_eq!(client.produce("t", 0, None, &large("a")).code, 0);
    let ((begun, has_begun), (release, released)) = (channel(), channel::<()>());
    let released = Mutex::new(released);
    leader.back_ends.objects.before_put(Some(Arc::new(move |_| _ = (begun.send(()), released.lock().recv()))));
    std::thread::scope(|scope| {
        let hanging = scope.spawn(|| writer.produce("t", 0, None, &large("b")).code);
        has_begun.recv_timeout(DEADLINE).unwrap();
        let owner = client.owner("x");
        assert_eq!(client.add_partitions("x", owner, &[("small", 0)]), [0]);
        assert_eq!(client.produce("small", 0, Some("x"), &Batch::transactional(owner, 0, 1)).code, 0);
        client.end_txn_surely("x", owner, true);
        assert_eq!(hanging.join().unwrap(), 0);
    });
    assert_eq!(metric(leader.admin(), "oncelog_cluster_bulk_fallbacks_total"), 1.0);
    drop(release);
    eventually("the late upload", || (metric(leader.admin(), "oncelog_cluster_bulk_bytes_total") > 4e5).then_some(()));
    assert_eq!(client.produce("t", 0, None, &large("c")).code, 0);
    assert_eq!(same_answer(&leader, &follower, 0, ReadCommitted).batches().len(), 3);
}

#[test]
fn a_follower_knows_the_leader_epoch_of_topics_from_before_and_after_a_deletion() {
    let leader = leader(|_| {});
    let early = follower(&leader, 2);
    let mut client = leader.connect();
    let mut create = |topic: &str| {
        assert_eq!((client.create_topic(topic, 1), client.produce(topic, 0, None, &Batch::plain(1)).code), (0, 0));
        client.metadata(Some(&[topic]), false).topics[0].partitions[0].leader_epoch
    };
    let (kept, first) = (create("kept"), create("again"));
    let second = eventually("a deletion in a later second", || {
        crate::commands::topic_and_group::told(&leader, "topic delete again");
        Some(create("again")).filter(|epoch| *epoch > first)
    });
    let late = follower(&leader, 3);
    for follower in [early, late] {
        let code = |topic: &str, epoch: i32| {
            let mut request = in_rack("r2", topic, 0, ReadCommitted);
            request.topics[0].partitions[0].current_leader_epoch = epoch;
            Fetched::of(&Client::connect(follower.kafka).call(12, &request)).code
        };
        eventually("both topics", || (code("kept", kept) == 0 && code("again", second) == 0).then_some(()));
        assert_eq!([code("again", first), code("kept", second)], [NOT_LEADER_OR_FOLLOWER; 2]);
    }
}

#[test]
fn a_follower_gets_consumers_whatever_its_clock_says() {
    let leader = leader(|_| {});
    assert_eq!(leader.connect().create_topic("t", 1), 0);
    for (node_id, ahead_ms) in [(2, 60_000), (3, 86_400_000), (4, -3_600_000)] {
        let clock = Clock::manual(Clock::system().wall_ms() + ahead_ms);
        let follower = spawn_follower(&leader, node_id, (leader.back_ends.connect(), clock), |_| {});
        eventually("a ready follower", || page(&follower.admin.to_string(), "/readyz"));
        let request = in_rack(&format!("r{node_id}"), "t", 0, ReadCommitted);
        eventually("advice", || (preferred(&leader.connect().call(12, &request)) == node_id).then_some(()));
    }
}

#[test]
fn reads_are_spread_only_for_clients_that_come_back_and_our_commands_get_their_records() {
    let leader = leader(|config| config.cluster.reads = Reads::Spread);
    let (_follower, mut client) = (follower(&leader, 2), leader.connect());
    assert_eq!(client.create_topic("t", 2), 0);
    [0, 1].into_iter().for_each(|part| assert_eq!(client.produce("t", part, None, &Batch::plain(1)).code, 0));
    let is_sent_away = |mut client: Client, rack: &str| {
        let mut ask =
            |part| preferred(&client.call(12, &fetch_request("t", part, 0, ReadCommitted).with_rack_id(text(rack))));
        [ask(0), ask(1)].contains(&2)
    };
    for (software, rack, expected) in [
        ("apache-kafka-java", "", true),
        ("confluent-kafka-python", "", true),
        ("sarama", "elsewhere", true),
        ("kgo", "", false),
        ("kgo", "elsewhere", false),
        ("kgo", "r2", true),
        ("new-client", "", false),
    ] {
        assert_eq!(is_sent_away(client_of(&leader, software), rack), expected, "{software} in {rack:?}");
    }
    assert!(!is_sent_away(leader.connect(), ""), "a client without a name, such as kafkajs");
    assert_eq!(crate::commands::topic_and_group::told(&leader, "consume t").lines().count(), 2);
}

/// T-519.
#[test]
fn a_follower_hides_aborted_records_and_gets_no_consumer_if_its_default_differs() {
    let leader = leader(|config| config.topics.isolation_level = IsolationLevel::ReadCommitted);
    let follower = follower(&leader, 2);
    let differs = |config: &mut Config| config.topics.isolation_level = IsolationLevel::ReadUncommitted;
    let _other = follower_on(&leader, 3, leader.back_ends.connect(), differs);
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    hidden_aborts::fill(&mut client);
    assert_eq!(hidden_aborts::offsets(&same_answer(&leader, &follower, 0, ReadUncommitted)), [2, 3, 4, 6]);
    let named = |rack| preferred(&leader.connect().call(12, &in_rack(rack, "t", 0, ReadUncommitted)));
    assert_eq!(["r2", "r3"].map(named), [2, -1]);
}

#[test]
fn a_follower_forwards_a_replay() {
    let leader = leader(|_| {});
    let follower = follower(&leader, 2);
    let mut client = leader.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    // On a slow machine the timeout can come before the record.
    let owner = eventually("a record within the timeout", || {
        let (_, owner) = client.init_producer(Some("sink"), 500);
        client.add_partitions("sink", owner, &[("t", 0)]);
        (client.produce("t", 0, Some("sink"), &Batch::transactional(owner, 0, 1)).code == 0).then_some(owner)
    });
    eventually("the abort", || client.state_of("sink").ok().filter(|state| state == "CompleteAbort"));
    assert_ne!(client.end_txn("sink", owner, true), 0);
    let (done, said) = txn(follower.admin, &["replay", "sink", "--yes"]);
    assert!(done, "{said}");
    assert_eq!(client.read_all("t", 0, ReadCommitted).len(), 1);
}

/// The stretch is longer than one scan. Each new segment makes the follower open the log again.
#[test]
fn a_follower_remembers_a_hidden_stretch_when_it_opens_the_log_again() {
    let leader = leader(|config| config.topics.isolation_level = IsolationLevel::ReadCommitted);
    let follower = follower(&leader, 2);
    let (mut client, mut reader) = (leader.connect(), Client::connect(follower.kafka));
    assert_eq!(client.create_topic_with("t", 1, &[("retention.ms", "-1"), ("segment.bytes", "1048576")]), 0);
    let value = "x".repeat(900_000);
    let mut first = 0;
    for (within, rolls, isolation) in [(0, 1, ReadCommitted), (1, 1, ReadUncommitted), (0, 3, ReadCommitted)] {
        hidden_aborts::write(&mut client, "a", &[value.as_str(); 21], Some(false));
        let marker = first + 21;
        same_answer(&leader, &follower, marker + 1, isolation);
        let request = in_rack("r2", "t", first + within, isolation);
        let mut reaches_marker = || hidden_aborts::offsets(&Fetched::of(&reader.call(12, &request))).contains(&marker);
        assert!(!reaches_marker());
        for _ in 0..rolls {
            first = client.produce("t", 0, None, &Batch::plain(1).values(&value, 1)).base_offset + 1;
            same_answer(&leader, &follower, first, isolation);
        }
        assert!(reaches_marker(), "the scan began again");
    }
}
