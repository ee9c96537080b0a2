//! The lists of replicas, as tools compare them with what they have asked for.

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreatePartitionsRequest, CreateTopicsRequest, UnregisterBrokerRequest,
};
use oncelog_config::Reads;
use oncelog_test_support::child::eventually;
use oncelog_test_support::error_codes::{
    BROKER_ID_NOT_REGISTERED, INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR, INVALID_REQUEST,
};

use super::{Follower, follower_on, leader};
use crate::broker::TestBroker;
use crate::raw::{Client, text};

fn without_racks(leader: &TestBroker) -> [Follower; 2] {
    [2, 3].map(|node_id| follower_on(leader, node_id, leader.back_ends.connect(), |config| config.cluster.rack = None))
}

/// Creates a topic with two partitions, and returns the factor in the response.
fn create(client: &mut Client, name: &str, factor: i16) -> i16 {
    let topic = CreatableTopic::default().with_name(text(name).into()).with_num_partitions(2);
    let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(factor)]);
    client.call(7, &request).topics[0].replication_factor
}

/// Returns the replicas, those in sync and those that are offline.
fn lists(client: &mut Client, topic: &str, index: usize) -> [Vec<i32>; 3] {
    let partition = client.metadata(Some(&[topic]), false).topics.remove(0).partitions.remove(index);
    [partition.replica_nodes, partition.isr_nodes, partition.offline_replicas]
        .map(|nodes| nodes.iter().map(|node| node.0).collect())
}

fn reassign(client: &mut Client, topic: &str, nodes: &[i32], may_change_factor: bool) -> i16 {
    let partition = ReassignablePartition::default().with_replicas(Some(nodes.iter().copied().map(BrokerId).collect()));
    let topic = ReassignableTopic::default().with_name(text(topic).into()).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    client.call(1, &request.with_allow_replication_factor_change(may_change_factor)).responses[0].partitions[0]
        .error_code
}

#[test]
fn a_topic_shows_its_factor_unless_consumers_are_sent_to_followers() {
    for (reads, rack, expected) in
        [(Reads::Rack, None, [1, 2, 3, 3]), (Reads::Spread, None, [3; 4]), (Reads::Rack, Some("r1".to_owned()), [3; 4])]
    {
        let leader = leader(|config| (config.cluster.reads, config.cluster.rack) = (reads, rack.clone()));
        let (_followers, mut client) = (without_racks(&leader), leader.connect());
        let shown = [1, 2, 5, -1].map(|factor| {
            let (name, reported) = (format!("t{factor}"), create(&mut client, &format!("t{factor}"), factor));
            assert_eq!(lists(&mut client, &name, 1)[0].len(), usize::try_from(reported).unwrap());
            reported
        });
        assert_eq!(shown, expected, "{reads:?} {rack:?}");
    }
}

#[test]
fn a_stopped_broker_stays_a_replica_until_it_is_unregistered() {
    let leader = leader(|_| {});
    let (followers, mut client) = (without_racks(&leader), leader.connect());
    create(&mut client, "t", 3);
    let unregister =
        |node| leader.connect().call(0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(node)));
    assert_eq!(unregister(3).error_code, INVALID_REQUEST);
    followers[1].started.abort();
    let stopped = eventually("a broker less", || Some(lists(&mut client, "t", 0)).filter(|it| it[1].len() == 2));
    assert_eq!(stopped, [vec![1, 2, 3], vec![1, 2], vec![3]]);
    assert_eq!([unregister(3).error_code, unregister(3).error_code], [0, BROKER_ID_NOT_REGISTERED]);
    assert_eq!(lists(&mut client, "t", 0), [vec![1, 2], vec![1, 2], vec![]]);
}

/// Asks whether a new topic, and a third partition of `t`, may have these replicas.
fn assign(client: &mut Client, nodes: &[i32]) -> [i16; 2] {
    let nodes: Vec<BrokerId> = nodes.iter().copied().map(BrokerId).collect();
    let topic = CreatableTopic::default().with_name(text("new").into()).with_num_partitions(-1);
    let assignment = CreatableReplicaAssignment::default().with_broker_ids(nodes.clone());
    let topic = topic.with_replication_factor(-1).with_assignments(vec![assignment]);
    let created = client.call(7, &CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true));
    let assignment = CreatePartitionsAssignment::default().with_broker_ids(nodes);
    let more = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(3);
    let more = vec![more.with_assignments(Some(vec![assignment]))];
    let grown = client.call(3, &CreatePartitionsRequest::default().with_topics(more).with_validate_only(true));
    [created.topics[0].error_code, grown.results[0].error_code]
}

/// M-224, M-234
#[test]
fn new_partitions_may_be_assigned_only_to_registered_brokers() {
    let leader = leader(|_| {});
    let (followers, mut client) = (without_racks(&leader), leader.connect());
    create(&mut client, "t", 2);
    followers[1].started.abort();
    eventually("a broker less", || (client.metadata(Some(&["t"]), false).brokers.len() == 2).then_some(()));
    let refused = INVALID_REPLICA_ASSIGNMENT;
    for (nodes, code) in [([1, 2], 0), ([3, 2], 0), ([1, 4], refused), ([10, 2], refused), ([0, 1], refused)] {
        assert_eq!(assign(&mut client, &nodes), [code; 2], "{nodes:?}");
    }
    assert_eq!(client.call(0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(3))).error_code, 0);
    assert_eq!(assign(&mut client, &[3, 2]), [refused; 2]);
}

#[test]
fn a_reassignment_is_shown_and_outlives_the_leader_or_is_refused() {
    let mut leader = leader(|_| {});
    let (followers, mut client) = (without_racks(&leader), leader.connect());
    create(&mut client, "t", 1);
    for (nodes, may_change_factor, code, shown) in [
        (&[3, 1][..], false, INVALID_REPLICATION_FACTOR, &[1][..]),
        (&[2, 3], true, INVALID_REPLICA_ASSIGNMENT, &[1]),
        (&[1, 4], true, INVALID_REPLICA_ASSIGNMENT, &[1]),
        (&[3, 1], true, 0, &[3, 1]),
        (&[3, 2, 1], true, 0, &[3, 2, 1]),
    ] {
        assert_eq!(reassign(&mut client, "t", nodes, may_change_factor), code, "{nodes:?}");
        assert_eq!(lists(&mut client, "t", 0)[0], shown);
    }
    let more = CreatePartitionsTopic::default().with_name(text("t").into()).with_count(3).with_assignments(None);
    assert_eq!(client.call(3, &CreatePartitionsRequest::default().with_topics(vec![more])).results[0].error_code, 0);
    leader.stop();
    let mut client = Client::connect(followers[0].kafka);
    assert_eq!(lists(&mut client, "t", 0)[0], [3, 2, 1]);
    assert_eq!([1, 2].map(|index| lists(&mut client, "t", index)[0].len()), [1, 3], "the second was not reassigned");
}
