//! Adding partitions and changing the configuration of topics in use.

use std::collections::BTreeMap;

use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    AlterConfigsRequest, BrokerId, CreatePartitionsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeTransactionsRequest, IncrementalAlterConfigsRequest, alter_configs_request,
    incremental_alter_configs_request,
};

use oncelog_clock::Clock;
use oncelog_config::{Config, ConfigFlags, Environment};
use oncelog_test_support::error_codes::{
    INVALID_CONFIG, INVALID_PARTITIONS, INVALID_RECORD, INVALID_REPLICA_ASSIGNMENT, INVALID_REQUEST, INVALID_TIMESTAMP,
    INVALID_TOPIC_EXCEPTION, INVALID_TXN_STATE, MESSAGE_TOO_LARGE, OPERATION_NOT_ATTEMPTED, POLICY_VIOLATION,
    TOPIC_DELETION_DISABLED, TRANSACTIONAL_ID_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION,
};

use crate::broker::TestBroker;
use crate::process::child::until;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::text;
use crate::raw::txn::Member;
use crate::topics::retention::{LOOK_MS, START_MS, by_hand, earliest, names};

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

fn partitions(client: &mut Client, topic: &str) -> Vec<i32> {
    let answer = client.metadata(Some(&[topic]), false);
    let parts = answer.topics[0].partitions.iter();
    parts.map(|part| part.partition_index).collect()
}

/// M-234, in every version.
#[test]
fn partitions_are_added() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("other", 1), 0);
    for version in 0..=3 {
        let name = format!("t-v{version}");
        assert_eq!(client.create_topic(&name, 2), 0);
        let all = [(&*name, 4), ("none", 2), ("other", 2), ("other", 3)];
        for validate_only in [true, false] {
            let grown = client.create_partitions(version, &all, validate_only);
            let expected =
                [(&*name, 0, false), ("none", UNKNOWN_TOPIC_OR_PARTITION, true), ("other", INVALID_REQUEST, true)];
            let expected = expected.map(|(name, code, told)| (name.to_owned(), code, told));
            assert_eq!(grown, expected, "M-234, version {version}");
            let held = if validate_only { vec![0, 1] } else { vec![0, 1, 2, 3] };
            assert_eq!(partitions(&mut client, &name), held, "M-234, version {version}");
        }
        for count in [4, 3, 0, -1] {
            let code = client.create_partitions(version, &[(&name, count)], false)[0].1;
            assert_eq!(code, INVALID_PARTITIONS, "M-234: {count}, version {version}");
        }
        let code = client.create_partitions(version, &[(&name, i32::MAX)], false)[0].1;
        assert_eq!(code, POLICY_VIOLATION, "M-221, version {version}");
    }
    assert_eq!(partitions(&mut client, "other"), [0], "M-234: twice is not even once");
    assert!(client.create_partitions(3, &[], false).is_empty());
}

/// M-234.
#[test]
fn partitions_are_added_where_they_are_assigned() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let mut grow = |brokers: &[&[i32]]| {
        let one = |ids: &&[i32]| {
            let ids = ids.iter().map(|id| BrokerId(*id)).collect();
            CreatePartitionsAssignment::default().with_broker_ids(ids)
        };
        let topic = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(3);
        let topic = topic.with_assignments(Some(brokers.iter().map(one).collect()));
        client.call(3, &CreatePartitionsRequest::default().with_topics(vec![topic])).results[0].error_code
    };
    for bad in [&[&[1][..]][..], &[], &[&[1], &[]], &[&[1], &[7]], &[&[1], &[1, 1]]] {
        assert_eq!(grow(bad), INVALID_REPLICA_ASSIGNMENT, "M-234: {bad:?}");
    }
    assert_eq!(grow(&[&[1], &[1]]), 0, "M-234");
    assert_eq!(partitions(&mut client, "t"), [0, 1, 2]);
}

/// M-234: an open transaction is unaffected and may add the new partitions. Everything survives a crash.
#[test]
fn a_topic_grows_under_a_transaction() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let owner = client.owner("id");
    assert_eq!(
        client.add_partitions("id", owner, &[("t", 0), ("t", 1)]),
        [OPERATION_NOT_ATTEMPTED, UNKNOWN_TOPIC_OR_PARTITION],
        "there is no such partition yet"
    );
    assert_eq!(client.add_partitions("id", owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 0, 1).values("a", 1)).code, 0);
    assert_eq!(client.create_partitions(3, &[("t", 3)], false)[0].1, 0);
    assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(owner, 1, 1).values("b", 1)).code, 0);
    let new = Batch::transactional(owner, 0, 1).values("c", 1);
    assert_eq!(client.produce("t", 2, Some("id"), &new).code, INVALID_TXN_STATE, "T-385: it is not in the transaction");
    assert_eq!(client.add_partitions("id", owner, &[("t", 2)]), [0]);
    let appended = client.produce("t", 2, Some("id"), &new);
    assert_eq!((appended.code, appended.base_offset), (0, 0), "M-234: new partitions are empty");
    let plain = Batch::plain(1).values("plain", 1);
    assert_eq!(client.produce("t", 1, None, &plain).base_offset, 0);
    client.end_txn_surely("id", owner, true);
    for _ in 0..2 {
        assert_eq!(partitions(&mut client, "t"), [0, 1, 2]);
        assert_eq!(client.read_all("t", 0, Isolation::ReadCommitted), ["a-0", "b-0"]);
        assert_eq!(client.read_all("t", 1, Isolation::ReadCommitted), ["plain-0"]);
        assert_eq!(client.read_all("t", 2, Isolation::ReadCommitted), ["c-0"]);
        drop(client);
        broker.crash();
        broker.start_again(|_| {});
        client = broker.connect();
    }
}

/// in every version of both requests.
#[test]
fn settings_are_changed_resource_by_resource() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    for version in 0..=2 {
        let name = format!("t-v{version}");
        assert_eq!(client.create_topic_with(&name, 1, &[("retention.ms", "5")]), 0);
        let resources: [(i8, &str); 8] =
            [(2, &name), (2, "none"), (2, "a b"), (2, ""), (4, "1"), (4, "7"), (3, "x"), (4, "1")];
        for validate_only in [true, false] {
            let resource = |(kind, name): &(i8, &str)| {
                let given = alter_configs_request::AlterableConfig::default().with_name(text("segment.ms"));
                let given = if *kind == 2 { vec![given.with_value(Some(text("9")))] } else { Vec::new() };
                let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(*kind);
                resource.with_resource_name(text(name)).with_configs(given)
            };
            let request = AlterConfigsRequest::default().with_resources(resources.iter().map(resource).collect());
            let answer = client.call(version, &request.with_validate_only(validate_only));
            let said: Vec<_> = (answer.responses.iter())
                .map(|one| ((one.resource_type, &*one.resource_name), one.error_code, one.error_message.is_some()))
                .collect();
            let codes = [
                0,
                UNKNOWN_TOPIC_OR_PARTITION,
                INVALID_TOPIC_EXCEPTION,
                INVALID_REQUEST,
                INVALID_REQUEST,
                INVALID_REQUEST,
                INVALID_REQUEST,
                INVALID_REQUEST,
            ];
            let expected: Vec<_> =
                resources.iter().zip(codes).map(|(resource, code)| (*resource, code, code != 0)).collect();
            assert_eq!(said, expected, "A-312 to A-315, version {version}");
            let expected = if validate_only { ("retention.ms", "5") } else { ("segment.ms", "9") };
            let expected = [(expected.0.to_owned(), expected.1.to_owned())];
            assert_eq!(client.given_to(&name), expected, "A-317, A-318, version {version}");
        }
    }
    for version in 0..=1 {
        let key = incremental_alter_configs_request::AlterableConfig::default().with_name(text("segment.ms"));
        let resource = |name: &str, operation: i8| {
            let key = key.clone().with_config_operation(operation).with_value(Some(text("7")));
            incremental_alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(text(name))
                .with_configs(vec![key])
        };
        let resources =
            vec![resource("t-v0", SET), resource("t-v1", 9), resource("none", SET), resource("t-v2", APPEND)];
        let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
        let answer = client.call(version, &request.with_validate_only(version == 0));
        let codes: Vec<_> = answer.responses.iter().map(|one| one.error_code).collect();
        assert_eq!(
            codes,
            [0, INVALID_REQUEST, UNKNOWN_TOPIC_OR_PARTITION, INVALID_CONFIG],
            "A-312, A-315, version {version}"
        );
        let value = if version == 0 { "9" } else { "7" };
        assert_eq!(client.given_to("t-v0"), [("segment.ms".to_owned(), value.to_owned())], "A-317");
    }
}

/// Acknowledged changes also survive a crash.
#[test]
fn settings_are_changed_key_by_key() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[("retention.ms", "5")]), 0);
    let topic = (2, "t");
    assert_eq!(client.alter_keys(topic, &[("cleanup.policy", APPEND, Some("compact"))]), 0);
    assert_eq!(
        client.alter_keys(topic, &[("cleanup.policy", SUBTRACT, Some("delete")), ("retention.ms", DELETE, None)]),
        0
    );
    assert_eq!(client.alter_keys(topic, &[("segment.ms", SET, Some("604800000"))]), 0);
    assert_eq!(
        client.alter_keys(topic, &[("segment.ms", SET, Some("1")), ("no.such", SET, Some("1"))]),
        INVALID_CONFIG,
        "A-317"
    );
    assert_eq!(client.alter_keys(topic, &[("no.such", DELETE, None)]), 0, "A-317");
    assert_eq!(client.alter_keys((4, "1"), &[("log.retention.ms", SET, Some("1"))]), INVALID_REQUEST, "A-342");
    assert_eq!(client.alter_keys((4, ""), &[("log.retention.ms", DELETE, None)]), 0, "A-316");
    let expected = [("cleanup.policy", "compact"), ("segment.ms", "604800000")];
    let expected = expected.map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(client.given_to("t"), expected, "A-316: the default's own value is an override too");
    drop(client);
    broker.crash();
    broker.start_again(|_| {});
    assert_eq!(broker.connect().given_to("t"), expected);
}

/// defaults are not reported as overrides.
#[test]
fn only_what_the_configuration_changes_counts_as_stated() {
    for (retention_ms, source) in [(604_800_000, 5), (60_000, 4)] {
        let broker = TestBroker::with(|config| config.topics.retention_ms = retention_ms);
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        let resource = DescribeConfigsResource::default().with_resource_type(2).with_resource_name(text("t"));
        let resource = resource.with_configuration_keys(Some(vec![text("retention.ms")]));
        let answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]));
        let shown = &answer.results[0].configs[0];
        assert_eq!((shown.value.as_deref(), shown.config_source), (Some(&*retention_ms.to_string()), source), "A-306");
    }
}

/// Loads a configuration from these variables, keeping the test's directory, ports and storage settings.
fn configured(own: &Config, vars: &[(&str, &str)]) -> Config {
    let vars = vars.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let around = Environment { vars, dir: own.data_dir.clone(), ..Environment::default() };
    let loaded = Config::load(&ConfigFlags::default(), &around).unwrap_or_else(|error| panic!("{error}"));
    let Config { data_dir, listeners, admin, storage, .. } = own.clone();
    Config { data_dir, listeners, admin, storage, ..loaded.config }
}

/// Returns the value and source of each broker setting, by name.
fn said_of_itself(client: &mut Client) -> BTreeMap<String, (Option<String>, i8)> {
    let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
    let answer = client.call(4, &DescribeConfigsRequest::default().with_resources(vec![resource]));
    let entries = answer.results[0].configs.iter();
    entries.map(|one| (one.name.to_string(), (one.value.as_deref().map(str::to_owned), one.config_source))).collect()
}

/// The Kafka name of each setting that has one, with a non-default value.
const SET_OTHERWISE: &[(&str, &str)] = &[
    ("auto.create.topics.enable", "false"),
    ("broker.rack", "a"),
    ("compression.gzip.level", "9"),
    ("compression.type", "zstd"),
    ("compression.zstd.level", "-5"),
    ("connections.max.idle.ms", "60000"),
    ("delete.topic.enable", "false"),
    ("errors.deadletterqueue.auto.create.topics.enable", "true"),
    ("errors.deadletterqueue.topic.name.prefix", "dead-"),
    ("fetch.max.bytes", "5000000"),
    ("group.consumer.assignors", "range"),
    ("group.consumer.heartbeat.interval.ms", "2000"),
    ("group.consumer.max.heartbeat.interval.ms", "9000"),
    ("group.consumer.max.session.timeout.ms", "90000"),
    ("group.consumer.max.size", "7"),
    ("group.consumer.migration.policy", "upgrade"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
    ("group.consumer.min.session.timeout.ms", "2000"),
    ("group.consumer.session.timeout.ms", "20000"),
    ("group.coordinator.rebalance.protocols", "classic"),
    ("group.initial.rebalance.delay.ms", "7"),
    ("group.max.session.timeout.ms", "300000"),
    ("group.max.size", "5"),
    ("group.min.session.timeout.ms", "1000"),
    ("group.share.delivery.count.limit", "4"),
    ("group.share.heartbeat.interval.ms", "3000"),
    ("group.share.max.delivery.count.limit", "9"),
    ("group.share.max.heartbeat.interval.ms", "9000"),
    ("group.share.max.partition.max.record.locks", "9000"),
    ("group.share.max.record.lock.duration.ms", "90000"),
    ("group.share.max.session.timeout.ms", "90000"),
    ("group.share.max.share.sessions", "9"),
    ("group.share.max.size", "8"),
    ("group.share.min.delivery.count.limit", "3"),
    ("group.share.min.heartbeat.interval.ms", "200"),
    ("group.share.min.partition.max.record.locks", "200"),
    ("group.share.min.record.lock.duration.ms", "2000"),
    ("group.share.min.session.timeout.ms", "2000"),
    ("group.share.partition.max.record.locks", "500"),
    ("group.share.record.lock.duration.ms", "20000"),
    ("group.share.session.timeout.ms", "30000"),
    ("group.streams.acceptable.recovery.lag", "500"),
    ("group.streams.heartbeat.interval.ms", "2000"),
    ("group.streams.initial.rebalance.delay.ms", "700"),
    ("group.streams.max.heartbeat.interval.ms", "20000"),
    ("group.streams.max.session.timeout.ms", "90000"),
    ("group.streams.max.size", "7"),
    ("group.streams.max.standby.replicas", "3"),
    ("group.streams.min.heartbeat.interval.ms", "500"),
    ("group.streams.min.session.timeout.ms", "2000"),
    ("group.streams.num.standby.replicas", "1"),
    ("group.streams.session.timeout.ms", "30000"),
    ("group.streams.task.offset.interval.ms", "5000"),
    ("log.cleaner.backoff.ms", "7000"),
    ("log.cleaner.delete.retention.ms", "5000"),
    ("log.cleaner.max.compaction.lag.ms", "9000"),
    ("log.cleaner.min.cleanable.ratio", "0.25"),
    ("log.cleaner.min.compaction.lag.ms", "100"),
    ("log.cleanup.policy", "compact"),
    ("log.index.interval.bytes", "1000"),
    ("log.index.size.max.bytes", "100000"),
    ("log.message.timestamp.after.max.ms", "1000"),
    ("log.message.timestamp.before.max.ms", "2000"),
    ("log.message.timestamp.type", "LogAppendTime"),
    ("log.retention.bytes", "5000000"),
    ("log.retention.check.interval.ms", "1000"),
    ("log.retention.ms", "-1"),
    ("log.roll.jitter.ms", "1000"),
    ("log.roll.ms", "3600000"),
    ("log.segment.bytes", "2000000"),
    ("max.connection.creation.rate", "500"),
    ("max.connections", "50"),
    ("max.incremental.fetch.session.cache.slots", "9"),
    ("max.request.partition.size.limit", "9"),
    ("message.max.bytes", "2000000"),
    ("num.partitions", "3"),
    ("offset.metadata.max.bytes", "10"),
    ("offsets.retention.check.interval.ms", "1000"),
    ("offsets.retention.minutes", "43200"),
    ("producer.id.expiration.check.interval.ms", "9000"),
    ("producer.id.expiration.ms", "1000000"),
    ("queued.max.request.bytes", "300000000"),
    ("quota.window.num", "3"),
    ("quota.window.size.seconds", "2"),
    ("socket.request.max.bytes", "50000000"),
    ("telemetry.max.bytes", "9000"),
    ("transaction.max.timeout.ms", "60000"),
    ("transaction.remove.expired.transaction.cleanup.interval.ms", "9000"),
    ("transactional.id.expiration.ms", "1000000"),
];

/// broker settings are reported with their effective values and sources.
#[test]
fn a_broker_tells_the_truth_about_itself() {
    let builtin = Config::builtin().properties();
    let broker = TestBroker::start();
    let said = said_of_itself(&mut broker.connect());
    for property in builtin.iter().filter(|property| property.name != "log.dirs" && !property.value.is_empty()) {
        let (value, source) = &said[property.name];
        // As in Kafka, a default that is defined in hours has no value in milliseconds.
        let value = value.clone().unwrap_or_else(|| {
            let hours = &said[&property.name.replace(".ms", ".hours")].0;
            (hours.as_ref().unwrap().parse::<i64>().unwrap() * 3_600_000).to_string()
        });
        assert_eq!((&value, *source), (&property.value, 5), "{}", property.name);
    }

    let port = broker.address().port();
    for name in ["listeners", "advertised.listeners"] {
        assert_eq!(said[name], (Some(format!("EXTERNAL://127.0.0.1:{port}")), 4), "{name}");
    }

    let names: Vec<_> = builtin.iter().map(|property| property.name).filter(|name| *name != "log.dirs").collect();
    assert_eq!(names, SET_OTHERWISE.iter().map(|(name, _)| *name).collect::<Vec<_>>(), "each has a line");
    let vars =
        SET_OTHERWISE.iter().map(|(name, value)| (format!("KAFKA_{}", name.replace('.', "_").to_uppercase()), *value));
    let vars: Vec<_> = vars.collect();
    let vars: Vec<_> = vars.iter().map(|(name, value)| (name.as_str(), *value)).collect();
    let broker = TestBroker::with(|config| *config = configured(config, &vars));
    let said = said_of_itself(&mut broker.connect());
    for (name, value) in SET_OTHERWISE {
        assert_eq!(said[*name], (Some((*value).to_owned()), 4), "{name}");
    }
    assert_eq!(said["log.retention.hours"], (Some("-1".to_owned()), 4));
    assert_eq!(said["log.roll.hours"], (Some("1".to_owned()), 4));
}

/// a value that is set explicitly counts as set, even if it equals the default.
#[test]
fn a_default_that_is_set_counts_as_set() {
    let vars = [("KAFKA_LOG_RETENTION_HOURS", "168"), ("KAFKA_NUM_PARTITIONS", "1")];
    let broker = TestBroker::with(|config| *config = configured(config, &vars));
    let said = said_of_itself(&mut broker.connect());
    assert_eq!(said["log.retention.hours"], (Some("168".to_owned()), 4));
    assert_eq!(said["num.partitions"], (Some("1".to_owned()), 4));
    assert_eq!(said["log.retention.bytes"], (Some("-1".to_owned()), 5));
}

/// Broker settings apply to topics that do not override them.
#[test]
fn the_brokers_settings_hold_for_topics() {
    let vars = [
        ("KAFKA_LOG_MESSAGE_TIMESTAMP_TYPE", "LogAppendTime"),
        ("KAFKA_LOG_INDEX_INTERVAL_BYTES", "0"),
        ("KAFKA_LOG_INDEX_SIZE_MAX_BYTES", "24"),
        ("KAFKA_DELETE_TOPIC_ENABLE", "False"),
        ("KAFKA_OFFSET_METADATA_MAX_BYTES", "3"),
    ];
    let (mut broker, clock) = by_hand();
    broker.stop();
    broker.reconfigure(|config| *config = configured(config, &vars));
    let own = clock.clone();
    broker.start_again(|parts| parts.clock = own);
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).log_append_time, START_MS);
    for _ in 0..5 {
        assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    }
    assert!(names(&broker, "t-0", ".log").len() > 1, "an index of two entries is soon full");
    for (version, code) in [(1, INVALID_REQUEST), (3, TOPIC_DELETION_DISABLED), (5, TOPIC_DELETION_DISABLED)] {
        let request = DeleteTopicsRequest::default().with_topic_names(vec![text("t").into()]);
        assert_eq!(client.call(version, &request).responses[0].error_code, code, "version {version}");
    }
    assert_eq!(partitions(&mut client, "t"), [0]);
}

/// O-641: an unused group's offsets are kept for the configured time. Idle transactional ids expire in the same pass
/// after seven days, which shows the test that the pass has run.
#[test]
fn offsets_are_kept_for_the_configured_time() {
    const DAY_MS: u32 = 86_400_000;
    for (minutes, kept) in [(43_200, 5), (10_080, -1)] {
        let clock = Clock::manual(START_MS);
        let own = clock.clone();
        let broker =
            TestBroker::on(|config| config.groups.offsets_retention_minutes = minutes, |parts| parts.clock = own);
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 5), 0);
        assert_eq!(client.create_topic_with("dlq.t", 1, &[("errors.deadletterqueue.group.enable", "true")]), 0);
        assert_eq!(client.offset_commit("g.redrive", &Member::default(), "dlq.t", 0, 5), 0);
        client.owner("id");
        clock.advance(8 * DAY_MS);
        let ask = DescribeTransactionsRequest::default().with_transactional_ids(vec![text("id").into()]);
        until("the id is forgotten", || {
            client.call(0, &ask).transaction_states[0].error_code == TRANSACTIONAL_ID_NOT_FOUND
        });
        assert_eq!(client.offset_fetch("g", "t", 0, false), (0, kept), "{minutes}");
        assert_eq!(client.offset_fetch("g.redrive", "dlq.t", 0, false), (0, 5), "a redrive's position stays");
    }
}

/// a change applies from the next append on, and after a restart.
#[test]
fn a_change_holds_for_the_next_append() {
    let (mut broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let long = Batch::plain(1).values(&"x".repeat(2_000), 1);
    let short = Batch::plain(1).values("s", 1);
    let put = |client: &mut Client, batch: &Batch| client.produce("t", 0, None, batch).code;
    assert_eq!((put(&mut client, &long), put(&mut client, &short)), (0, 0));
    assert_eq!(client.set_topic("t", &[("max.message.bytes", "1000")]), 0);
    assert_eq!((put(&mut client, &long), put(&mut client, &short)), (MESSAGE_TOO_LARGE, 0), "A-319");
    assert_eq!(client.set_topic("t", &[("message.timestamp.before.max.ms", "1000")]), 0);
    clock.advance(5_000);
    assert_eq!(put(&mut client, &short), INVALID_TIMESTAMP, "A-319");
    assert_eq!(client.set_topic("t", &[("message.timestamp.type", "LogAppendTime")]), 0);
    let appended = client.produce("t", 0, None, &short);
    assert_eq!((appended.code, appended.log_append_time), (0, START_MS + 5_000), "A-319");
    assert_eq!(client.set_topic("t", &[("cleanup.policy", "compact")]), 0);
    assert_eq!(put(&mut client, &short), INVALID_RECORD, "A-319: a record without a key");
    drop(client);
    broker.crash();
    let own = clock.clone();
    broker.start_again(|parts| parts.clock = own);
    let mut client = broker.connect();
    assert_eq!((put(&mut client, &long), put(&mut client, &short)), (MESSAGE_TOO_LARGE, INVALID_RECORD));
    assert_eq!(client.alter_keys((2, "t"), &[("cleanup.policy", DELETE, None)]), 0);
    assert_eq!(put(&mut client, &short), 0, "A-319");
}

/// a change applies to an open log, a log that was never opened, and a log that is opened after a restart.
#[test]
fn a_change_holds_for_the_next_segment_and_look() {
    let (mut broker, clock) = by_hand();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2), 0);
    let fill = |client: &mut Client, part: i32| {
        for _ in 0..6 {
            assert_eq!(client.produce("t", part, None, &Batch::plain(1)).code, 0);
        }
    };
    let logs = |broker: &TestBroker, part: i32| names(broker, &format!("t-{part}"), ".log").len();
    fill(&mut client, 0);
    assert_eq!((logs(&broker, 0), logs(&broker, 1)), (1, 0));
    assert_eq!(client.set_topic("t", &[("internal.segment.bytes", "100")]), 0);
    assert_eq!(logs(&broker, 1), 0, "a partition is not opened to be told how it is kept");
    fill(&mut client, 0);
    fill(&mut client, 1);
    assert!(logs(&broker, 0) > 4 && logs(&broker, 1) > 4, "A-319");
    drop(client);
    broker.stop();
    let own = clock.clone();
    broker.start_again(|parts| parts.clock = own);
    let mut client = broker.connect();
    let before = logs(&broker, 1);
    fill(&mut client, 1);
    assert!(logs(&broker, 1) > before + 4, "A-319");
    clock.advance(LOOK_MS);
    assert_eq!(earliest(&mut client, "t", 1), 0);
    assert_eq!(client.set_topic("t", &[("retention.ms", "1000")]), 0);
    clock.advance(LOOK_MS);
    until("what is too old now has gone", || earliest(&mut client, "t", 1) > 4);
}
