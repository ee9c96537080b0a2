//! Topics that the configuration declares.

use oncelog_config::DeclaredTopic;
use oncelog_engine::SortedMap;
use oncelog_server::{BrokerDependencies, start};

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::Batch;

const SET: i8 = 0;

fn declared(name: &str, partitions: Option<i32>, configs: &[(&str, &str)]) -> DeclaredTopic {
    let configs: SortedMap<_, _> =
        configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    DeclaredTopic { name: name.to_owned(), partitions, configs }
}

fn partitions(client: &mut Client, topic: &str) -> usize {
    client.metadata(Some(&[topic]), false).topics[0].partitions.len()
}

fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[test]
fn declared_topics_are_there_and_follow_their_declarations() {
    let mut broker = TestBroker::with(|config| {
        config.create_topics = vec![
            declared("a", Some(3), &[("retention.ms", "5")]),
            declared("b", None, &[]),
            declared("c", Some(2), &[]),
        ];
    });
    let mut client = broker.connect();
    assert_eq!(["a", "b", "c"].map(|topic| partitions(&mut client, topic)), [3, 1, 2]);
    assert_eq!(client.produce("a", 2, None, &Batch::plain(1)).code, 0);
    assert_eq!(client.alter_keys((2, "a"), &[("retention.ms", SET, Some("9")), ("segment.ms", SET, Some("7"))]), 0);
    assert_eq!(client.create_partitions(3, &[("c", 4)], false)[0].1, 0);
    assert_eq!(client.delete_topic("b"), 0);
    drop(client);
    // Declared topics survive a crash, because they are on disk before the first request is served.
    broker.crash();
    broker.reconfigure(|config| config.create_topics[0].partitions = Some(5));
    broker.start_again(|_| {});
    let mut client = broker.connect();
    assert_eq!(["a", "b", "c"].map(|topic| partitions(&mut client, topic)), [5, 1, 4]);
    assert_eq!(client.given_to("a"), pairs(&[("retention.ms", "9"), ("segment.ms", "7")]), "a restart keeps a change");
    drop(client);
    broker.crash();
    broker.reconfigure(|config| config.create_topics[0] = declared("a", None, &[("retention.ms", "6")]));
    broker.start_again(|_| {});
    assert_eq!(broker.connect().given_to("a"), pairs(&[("retention.ms", "6"), ("segment.ms", "7")]));
    broker.stop();
    broker.reconfigure(|config| config.create_topics.clear());
    broker.start_again(|_| {});
    let mut client = broker.connect();
    assert_eq!(["a", "b", "c"].map(|topic| partitions(&mut client, topic)), [5, 1, 4], "nothing is ever deleted");
    assert_eq!(client.produce("a", 2, None, &Batch::plain(1)).base_offset, 1);
}

#[test]
fn a_first_declaration_changes_nothing_that_was_set() {
    let mut broker = TestBroker::start();
    for deletes_first in [false, true] {
        let mut client = broker.connect();
        if deletes_first {
            assert_eq!(client.delete_topic("a"), 0);
        }
        assert_eq!(client.create_topic("a", 1), 0);
        assert_eq!(client.alter_keys((2, "a"), &[("retention.ms", SET, Some("-1"))]), 0);
        drop(client);
        broker.stop();
        let retention = if deletes_first { "6" } else { "5" };
        let topic = declared("a", None, &[("retention.ms", retention), ("segment.ms", "7")]);
        broker.reconfigure(|config| config.create_topics = vec![topic]);
        broker.start_again(|_| {});
        assert_eq!(broker.connect().given_to("a"), pairs(&[("retention.ms", "-1"), ("segment.ms", "7")]));
    }
}

/// Startup reports the error and changes nothing. The next startup can open the directory immediately.
#[test]
fn a_declaration_that_cannot_be_stops_the_start() {
    let mut broker = TestBroker::start();
    assert_eq!(broker.connect().create_topic("held.name", 1), 0);
    broker.stop();
    for (wrong, said) in [
        (declared("a b", None, &[]), "declares \"a b\", which is invalid: "),
        (declared("held_name", None, &[]), "collides with held.name"),
        (declared("c", None, &[("retention.ms", "soon")]), "Invalid value soon for configuration retention.ms"),
        (declared("c", None, &[("retention.hours", "1")]), "Unknown topic config name: retention.hours"),
        (declared("held.name", None, &[("retention.ms", "soon")]), "Invalid value soon"),
        (declared("__consumer_offsets", None, &[]), "reserved"),
    ] {
        let mut own = broker.config().clone();
        own.create_topics = vec![declared("good", None, &[]), wrong];
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let parts =
            BrokerDependencies { back_ends: Some(broker.back_ends.connect()), ..BrokerDependencies::real(&own) };
        let error = runtime.block_on(start(own, parts)).map(|_| "started").unwrap_err().to_string();
        assert!(error.starts_with("create_topics ") && error.contains(said), "{error}");
    }
    broker.start_again(|_| {});
    let topics = broker.connect().metadata(None, false).topics;
    assert_eq!(
        topics.iter().map(|topic| topic.name.as_deref().unwrap().to_string()).collect::<Vec<_>>(),
        ["held.name"]
    );
}
