//! Every legal topic name works or is refused at creation, whatever else is in the data directory.

#![expect(clippy::disallowed_methods, reason = "the tests lay out directories as earlier releases did")]

mod caseless;

use std::fs;
use std::sync::Arc;

use oncelog_config::Durability::{Relaxed, Strict};
use oncelog_server::BrokerDependencies;
use oncelog_test_support::error_codes::{INVALID_TOPIC_EXCEPTION, KAFKA_STORAGE_ERROR};

use crate::broker::TestBroker;
use crate::process::child::{eventually, run};
use crate::process::oncelog;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::storage::recovery::page_at;
use caseless::Caseless;

const ENDS: [fn(&mut TestBroker); 2] = [TestBroker::stop, TestBroker::crash];

fn ignoring_case(parts: &mut BrokerDependencies) {
    parts.wrap_disk = Box::new(|disk| Arc::new(Caseless(disk)));
}

fn write(broker: &TestBroker, topic: &str, part: i32) -> i16 {
    broker.connect().produce(topic, part, None, &Batch::plain(1).values(&format!("{topic}/{part}"), 1)).code
}

/// Asserts that the partition holds exactly `count` records, all written to it by [`write`].
fn holds(broker: &TestBroker, topic: &str, part: i32, count: usize) {
    let expected = vec![format!("{topic}/{part}-0"); count];
    assert_eq!(broker.connect().read_all(topic, part, Isolation::ReadCommitted), expected);
}

fn is_ready(broker: &TestBroker) -> bool {
    page_at(broker.admin(), "/readyz").starts_with("HTTP/1.1 200")
}

fn verifies(broker: &TestBroker) {
    let said = run(oncelog(broker.dir().path()).args(["verify", "data"]));
    assert_eq!(said.code, Some(0), "{said:?}");
}

#[test]
fn names_like_those_of_the_brokers_files_work() {
    let long = "x".repeat(249);
    let names = ["journal", "Journal", "journal-0", "meta.db", ".lock", "certs", "a.tmp", "a-delete", "-", &long];
    let parts = || names.into_iter().flat_map(|name| (0..3).map(move |part| (name, part)));
    let mut broker = TestBroker::start();
    names.iter().for_each(|name| assert_eq!(broker.connect().create_topic(name, 3), 0, "{name}"));
    for (round, (end, durability)) in (1..).zip(ENDS.into_iter().flat_map(|end| [(end, Relaxed), (end, Strict)])) {
        parts().for_each(|(name, part)| assert_eq!(write(&broker, name, part), 0, "{name} {part}"));
        end(&mut broker);
        broker.reconfigure(|config| config.durability = durability);
        broker.start_again(|_| {});
        parts().for_each(|(name, part)| holds(&broker, name, part, round));
        assert!(is_ready(&broker));
    }
    for name in names {
        assert_eq!((broker.connect().delete_topic(name), broker.connect().create_topic(name, 3)), (0, 0));
    }
    parts().for_each(|(name, part)| assert_eq!(write(&broker, name, part), 0, "{name} {part}"));
    parts().for_each(|(name, part)| holds(&broker, name, part, 1));
}

/// An earlier release that failed to create `journal-1` has left the file `journal-0`.
#[test]
fn a_topic_named_journal_of_an_earlier_release_keeps_its_records() {
    let states = [(&[0, 1, 2][..], None), (&[0], None), (&[1], Some("journal-0"))];
    for (end, (used, leftover)) in ENDS.into_iter().flat_map(|end| states.map(|state| (end, state))) {
        let mut broker = TestBroker::with(|config| config.durability = Relaxed);
        assert_eq!(broker.connect().create_topic("journal", 3), 0);
        used.iter().for_each(|part| assert_eq!(write(&broker, "journal", *part), 0));
        end(&mut broker);
        let data = broker.config().data_dir.clone();
        for part in used.iter().filter(|part| **part < 2) {
            fs::rename(data.join(format!("journal+topic-{part}")), data.join(format!("journal-{part}"))).unwrap();
        }
        leftover.into_iter().for_each(|name| fs::write(data.join(name), [0; 4096]).unwrap());
        verifies(&broker);
        broker.reconfigure(|config| config.durability = Strict);
        broker.start_again(|_| {});
        (0..3).for_each(|part| assert_eq!(write(&broker, "journal", part), 0));
        assert!(data.join("journal-0").is_file() && data.join("journal-1").is_file());
        broker.crash();
        broker.start_again(|_| {});
        (0..3).for_each(|part| holds(&broker, "journal", part, 1 + usize::from(used.contains(&part))));
    }
}

#[test]
fn names_that_differ_in_case_are_refused_only_where_the_volume_ignores_it() {
    let broker = TestBroker::start();
    for name in ["Orders", "orders", "ORDERS"] {
        assert_eq!((broker.connect().create_topic(name, 1), write(&broker, name, 0)), (0, 0));
    }
    ["Orders", "orders", "ORDERS"].into_iter().for_each(|name| holds(&broker, name, 0, 1));

    let broker = TestBroker::on(|_| {}, ignoring_case);
    let mut client = broker.connect();
    for name in ["Orders", "journal"] {
        assert_eq!((client.create_topic(name, 1), write(&broker, name, 0)), (0, 0));
    }
    for name in ["orders", "ORDERS", "Journal"] {
        assert_eq!(client.create_topic(name, 1), INVALID_TOPIC_EXCEPTION, "{name}");
        assert_eq!(client.metadata(Some(&[name]), true).topics[0].error_code, INVALID_TOPIC_EXCEPTION, "{name}");
    }
    let both = client.metadata(Some(&["new", "NEW"]), true).topics;
    assert_eq!(both.iter().filter(|topic| topic.error_code == 0).count(), 1, "{both:?}");
    holds(&broker, "Orders", 0, 1);
    assert_eq!((client.delete_topic("Orders"), client.create_topic("orders", 1)), (0, 0));
    assert_eq!(write(&broker, "orders", 0), 0);
    holds(&broker, "orders", 0, 1);
}

/// An earlier release created both topics, and the last to be opened deleted the other's log.
#[test]
fn of_two_topics_with_one_directory_the_one_in_it_keeps_it() {
    let states = [("Orders", "orders", false), ("orders", "Orders", false), ("orders", "Orders", true)];
    for (end, (keeper, other, had_log)) in ENDS.into_iter().flat_map(|end| states.map(|state| (end, state))) {
        let mut broker = TestBroker::start();
        assert_eq!(["Orders", "orders"].map(|name| broker.connect().create_topic(name, 2)), [0, 0]);
        assert_eq!(write(&broker, keeper, 0), 0);
        if had_log {
            (0..2).for_each(|_| assert_eq!(write(&broker, other, 0), 0));
        }
        end(&mut broker);
        if had_log {
            fs::remove_dir_all(broker.config().data_dir.join(format!("{other}-0"))).unwrap();
        }
        broker.start_again(ignoring_case);
        assert_eq!((write(&broker, other, 0), write(&broker, keeper, 0)), (KAFKA_STORAGE_ERROR, 0));
        holds(&broker, keeper, 0, 2);
        assert_eq!(
            [write(&broker, "orders", 1), write(&broker, "Orders", 1)],
            [KAFKA_STORAGE_ERROR, 0],
            "the older has it"
        );
        assert!(page_at(broker.admin(), "/readyz").contains("the volume ignores case"));
        assert_eq!(broker.connect().create_partitions(3, &[(keeper, 3)], false)[0].1, INVALID_TOPIC_EXCEPTION);
        assert_eq!(broker.connect().delete_topic(other), 0);
        broker.stop();
        broker.start_again(ignoring_case);
        holds(&broker, keeper, 0, 2);
        assert_eq!(write(&broker, keeper, 1), 0);
        // The partition counts as damaged until this run has read it.
        eventually("readiness", || is_ready(&broker).then_some(()));
    }
}

#[test]
fn an_existing_topic_that_only_case_tells_from_the_journal_keeps_working() {
    for (end, is_used) in ENDS.into_iter().flat_map(|end| [(end, false), (end, true)]) {
        let mut broker = TestBroker::with(|config| config.durability = if is_used { Relaxed } else { Strict });
        assert_eq!(broker.connect().create_topic("Journal", 2), 0);
        (0..2).filter(|_| is_used).for_each(|part| assert_eq!(write(&broker, "Journal", part), 0));
        broker.reconfigure(|config| config.durability = Strict);
        for round in 1..3 {
            end(&mut broker);
            broker.start_again(ignoring_case);
            (0..2).for_each(|part| assert_eq!(write(&broker, "Journal", part), 0));
            (0..2).for_each(|part| holds(&broker, "Journal", part, round + usize::from(is_used)));
        }
    }
}
