//! A setting that is left out deletes nothing that its earlier value has kept.

use std::path::Path;

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_server::{BrokerDependencies, start};
use oncelog_store::log::PROGRESS_FILE;

use crate::broker::TestBroker;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::topics::retention::START_MS;

const WEEK_MS: u32 = 604_800_000;
const DAY_MS: u32 = 86_400_000;

pub(crate) fn give_retention(config: &mut Config, retention_ms: i64) {
    config.topics.retention_ms = retention_ms;
    config.given.insert("topics.retention_ms");
}

pub(crate) fn omit_retention(config: &mut Config) {
    config.topics.retention_ms = WEEK_MS.into();
    config.given.remove("topics.retention_ms");
}

/// Returns why the stopped broker does not start with this change of its settings.
fn refusal(broker: &TestBroker, clock: &Clock, change: fn(&mut Config)) -> Option<String> {
    let mut config = broker.config().clone();
    change(&mut config);
    let dependencies = BrokerDependencies { clock: clock.clone(), ..BrokerDependencies::real(&config) };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        match start(config, dependencies).await {
            Ok(running) => running.stop().await.map(|()| None).unwrap(),
            Err(why) => Some(why.to_string()),
        }
    })
}

fn node_that_keeps_all(clock: &Clock) -> TestBroker {
    let keep_all = |config: &mut Config| {
        config.cluster = Config::builtin().cluster;
        give_retention(config, -1);
    };
    TestBroker::on(keep_all, |parts| parts.clock = clock.clone())
}

fn remove_stored_values(broker: &TestBroker) {
    let db = rusqlite::Connection::open(broker.config().data_dir.join("meta.db")).unwrap();
    db.execute_batch("DROP TABLE lifetime; DELETE FROM checksum").unwrap();
}

#[test]
fn only_an_explicit_value_lowers_the_stored_retention() {
    let clock = Clock::manual(START_MS);
    let mut broker = node_that_keeps_all(&clock);
    broker.crash();
    let why = refusal(&broker, &clock, omit_retention).unwrap();
    assert!(why.contains("kept with topics.retention_ms = -1") && why.contains("retention_ms = 604800000"), "{why}");
    broker.reconfigure(|config| give_retention(config, WEEK_MS.into()));
    broker.start_again(|parts| parts.clock = clock.clone());
    broker.stop();
    assert_eq!(refusal(&broker, &clock, omit_retention), None);
}

#[test]
fn without_stored_values_records_that_expired_long_ago_stop_the_start() {
    let small = ("internal.segment.bytes", "100");
    let overdue = WEEK_MS + DAY_MS + 1;
    for (configs, ages_ms, is_refused) in [
        (&[][..], [overdue, overdue], true),
        (&[], [overdue, overdue - 1], false),
        (&[small], [overdue, 0], true),
        (&[small], [overdue - 1, overdue], false),
        (&[("retention.ms", "1000")], [overdue, overdue], true),
        (&[("retention.ms", "1000"), ("cleanup.policy", "delete")], [overdue, overdue], false),
        (&[("cleanup.policy", "")], [overdue, overdue], false),
    ] {
        let clock = Clock::manual(START_MS);
        let mut broker = node_that_keeps_all(&clock);
        let mut client = broker.connect();
        assert_eq!(client.create_topic_with("t", 2, configs), 0);
        for age_ms in ages_ms {
            let batch = Batch { timestamp: START_MS - i64::from(age_ms), ..Batch::plain(1) };
            assert_eq!(client.produce("t", 1, None, &batch).code, 0);
        }
        broker.stop();
        remove_stored_values(&broker);
        let why = refusal(&broker, &clock, omit_retention);
        assert_eq!(why.as_ref().map(|why| why.contains("t-1 has records")), is_refused.then_some(true), "{why:?}");
        broker.start_again(|parts| parts.clock = clock.clone());
        assert_eq!(broker.connect().read_all("t", 1, ReadCommitted).len(), 2);
    }
}

#[test]
fn without_stored_values_an_explicit_retention_passes_unless_the_log_was_compacted() {
    for was_compacted in [false, true] {
        let clock = Clock::manual(START_MS);
        let mut broker = node_that_keeps_all(&clock);
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", 1), 0);
        assert_eq!(client.produce("t", 0, None, &Batch { timestamp: 1, ..Batch::plain(1) }).code, 0);
        broker.stop();
        remove_stored_values(&broker);
        if was_compacted {
            broker.disk().create(&Path::new("t-0").join(PROGRESS_FILE)).unwrap();
        }
        let why = refusal(&broker, &clock, |config| give_retention(config, WEEK_MS.into()));
        assert_eq!(why.is_some_and(|why| why.contains("topics.cleanup_policy")), was_compacted);
    }
}
