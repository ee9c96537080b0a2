use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{GroupId, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::txn::ConsumerOffset;
use oncelog_engine::{PartitionId, Refusal as R, TopicKey};

use super::response::{PartitionEntry, entries};
use super::{RefusedGroup, Topic, all, distinct, in_request_order, queries, resolve};
use crate::api::convert::tests::catalog;

fn name(text: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(text))
}

fn topic<T: Clone>(text: &'static str, parts: &[T]) -> Topic<T> {
    Topic { key: TopicKey::Name(text.into()), parts: parts.to_vec() }
}

fn at(offset: i64) -> OffsetLookup {
    OffsetLookup::At(ConsumerOffset { offset, leader_epoch: 2, metadata: "m".to_owned() })
}

#[test]
fn the_named_form_keeps_the_order_of_the_request() {
    let requested = [topic("b", &[0]), topic("gone", &[0]), topic("a", &[1, 5, 0])];
    let ids = resolve(&catalog(), &requested);
    let known: Vec<PartitionId> =
        ids.iter().flat_map(|topic| topic.parts.iter().filter_map(|(_, part)| *part)).collect();
    assert_eq!(known, [7, 2, 1].map(PartitionId));
    let seen = vec![
        (PartitionId(7), at(70)),
        (PartitionId(2), OffsetLookup::Unstable),
        (PartitionId(1), OffsetLookup::Absent),
    ];
    let expected = [
        topic("b", &[(0, at(70))]),
        topic("gone", &[(0, OffsetLookup::Absent)]),
        topic("a", &[(1, OffsetLookup::Unstable), (5, OffsetLookup::Absent), (0, OffsetLookup::Absent)]),
    ];
    assert_eq!(in_request_order(ids, seen), expected, "O-622");
}

#[test]
fn fetching_all_omits_partitions_without_an_offset() {
    let seen = vec![
        (PartitionId(7), OffsetLookup::Unstable),
        (PartitionId(2), at(20)),
        (PartitionId(1), OffsetLookup::Absent),
        (PartitionId(99), at(1)),
    ];
    let expected = [topic("a", &[(1, at(20))]), topic("b", &[(0, OffsetLookup::Unstable)])];
    assert_eq!(all(&catalog(), seen), expected, "O-625, T-822");
}

#[test]
fn each_partition_is_answered_once() {
    let requested = [topic("a", &[0, 1, 0]), topic("b", &[0]), topic("a", &[1, 2])];
    assert_eq!(distinct(requested.into_iter()), [topic("a", &[0, 1]), topic("b", &[0]), topic("a", &[2])]);
}

#[test]
fn one_group_or_many() {
    let one = OffsetFetchRequest::default().with_group_id(GroupId("g".into())).with_topics(Some(vec![
        OffsetFetchRequestTopic::default().with_name(name("a")).with_partition_indexes(vec![1]),
    ]));
    let requested = queries(7, one.clone());
    assert_eq!((requested.len(), &*requested[0].group), (1, "g"), "O-631");
    assert_eq!(requested[0].topics, Some(vec![topic("a", &[1])]));
    assert_eq!(queries(2, one.with_topics(None))[0].topics, None, "O-625");

    let named = OffsetFetchRequestTopics::default().with_name(name("b")).with_partition_indexes(vec![0, 0]);
    let many = OffsetFetchRequest::default().with_groups(vec![
        OffsetFetchRequestGroup::default().with_group_id(GroupId("g".into())).with_topics(Some(vec![named])),
        OffsetFetchRequestGroup::default().with_group_id(GroupId("h".into())).with_topics(None),
        OffsetFetchRequestGroup::default().with_group_id(GroupId("i".into())).with_topics(Some(Vec::new())),
    ]);
    let requested: Vec<_> = queries(8, many).into_iter().map(|one| (one.group.to_string(), one.topics)).collect();
    let expected = [("g", Some(vec![topic("b", &[0])])), ("h", None), ("i", Some(Vec::new()))];
    assert_eq!(requested, expected.map(|(group, topics)| (group.to_owned(), topics)), "O-625, O-626, O-631");
}

#[test]
fn every_offset_state_has_an_entry() {
    let check = |seen, (offset, leader_epoch, metadata): (i64, i32, &str), refusal, rule: &str| {
        let expected = PartitionEntry { index: 4, offset, leader_epoch, metadata: metadata.to_owned(), refusal };
        assert_eq!(PartitionEntry::of(4, seen), expected, "{rule}");
    };
    check(at(9), (9, 2, "m"), None, "O-617");
    check(OffsetLookup::Absent, (-1, -1, ""), None, "O-622");
    check(OffsetLookup::Unstable, (-1, -1, ""), Some(R::UnstableOffsetCommit), "T-821");
}

#[test]
fn the_position_of_a_group_error_depends_on_the_version() {
    for (version, on_each) in [(1, true), (2, false), (7, false), (8, false)] {
        let refused = RefusedGroup { refusal: R::NotCoordinator, requested: vec![topic("a", &[0, 1])] };
        let (topics, refusal) = entries(version, Err(refused));
        let reported: Vec<_> = topics.iter().flat_map(|topic| topic.parts.iter().map(|entry| entry.refusal)).collect();
        let expected = if on_each { vec![Some(R::NotCoordinator); 2] } else { Vec::new() };
        assert_eq!(reported, expected, "O-621 version {version}");
        assert_eq!(refusal, (!on_each).then_some(R::NotCoordinator), "O-621 version {version}");
    }
}
