//! The work with topics, records and ACLs.

use kafka_protocol::messages::*;

use super::{Measured, all_right, names};
use crate::child::{Server, eventually};
use crate::raw::batch::Batch;
use crate::raw::data::{Fetched, Isolation, fetch_request};
use crate::raw::{Client, text};

pub(super) fn create(client: &mut Client, names: &[String]) {
    for some in names.chunks(100) {
        let topic = |name: &String| {
            create_topics_request::CreatableTopic::default()
                .with_name(text(name).into())
                .with_num_partitions(1)
                .with_replication_factor(1)
        };
        let created = client.call(7, &CreateTopicsRequest::default().with_topics(some.iter().map(topic).collect()));
        all_right(created.topics.iter().map(|topic| topic.error_code));
    }
}

/// Creates, lists, describes and deletes the topics. Each has a committed offset.
pub(super) fn topics(server: &Server, count: usize) -> Measured<'_> {
    Box::new(move || {
        let (mut client, names) = (server.connect(), names(count));
        create(&mut client, &names);
        all_right(names.iter().map(|name| client.offset_commit("g", &Default::default(), name, 0, 1)));
        assert_eq!(client.metadata(None, false).topics.len(), count);
        let resource = |name: &String| {
            describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(text(name))
                .with_configuration_keys(None)
        };
        let described =
            client.call(4, &DescribeConfigsRequest::default().with_resources(names.iter().map(resource).collect()));
        all_right(described.results.iter().map(|result| result.error_code));
        let request =
            DeleteTopicsRequest::default().with_topic_names(names.iter().map(|name| text(name).into()).collect());
        all_right(client.call(5, &request).responses.iter().map(|topic| topic.error_code));
    })
}

/// Creates a topic, writes to all its partitions in one transaction, and reads them.
pub(super) fn partitions(server: &Server, count: usize) -> Measured<'_> {
    Box::new(move || {
        let (mut client, count) = (server.connect(), i32::try_from(count).unwrap());
        assert_eq!(client.create_topic("t", count), 0);
        let (producer, parts) = (client.owner("id"), (0..count).map(|index| ("t", index)).collect::<Vec<_>>());
        all_right(client.add_partitions("id", producer, &parts).into_iter());
        all_right(
            (0..count).map(|index| client.produce("t", index, Some("id"), &Batch::transactional(producer, 0, 1)).code),
        );
        client.end_txn_surely("id", producer, true);
        (0..count).for_each(|index| assert_eq!(client.read_all("t", index, Isolation::ReadCommitted).len(), 1));
    })
}

/// Creates the ACLs a hundred at a time, lists them, and deletes them.
pub(super) fn acls(server: &Server, count: usize) -> Measured<'_> {
    Box::new(move || {
        let mut client = server.connect();
        for some in names(count).chunks(100) {
            let acl = |name: &String| {
                let acl = create_acls_request::AclCreation::default()
                    .with_resource_type(2)
                    .with_resource_pattern_type(3)
                    .with_resource_name(text(name));
                acl.with_principal(text(&format!("User:{name}")))
                    .with_host(text("*"))
                    .with_operation(3)
                    .with_permission_type(3)
            };
            let created = client.call(3, &CreateAclsRequest::default().with_creations(some.iter().map(acl).collect()));
            all_right(created.results.iter().map(|result| result.error_code));
        }
        let all = DescribeAclsRequest::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        assert_eq!(
            client
                .call(3, &all.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None))
                .resources
                .len(),
            count
        );
        let all = delete_acls_request::DeleteAclsFilter::default()
            .with_resource_type_filter(1)
            .with_pattern_type_filter(1)
            .with_operation(1)
            .with_permission_type(1);
        let all = all.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
        assert_eq!(
            client.call(3, &DeleteAclsRequest::default().with_filters(vec![all])).filter_results[0].matching_acls.len(),
            count
        );
    })
}

/// Reads a partition of aborted transactions with `read_committed`, one batch at a time.
pub(super) fn aborted(server: &Server, count: usize) -> Measured<'_> {
    let (mut client, count) = (server.connect(), i32::try_from(count).unwrap());
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("id");
    for sequence in 0..count {
        all_right(client.add_partitions("id", producer, &[("t", 0)]).into_iter());
        assert_eq!(client.produce("t", 0, Some("id"), &Batch::transactional(producer, sequence, 1)).code, 0);
        client.end_txn_surely("id", producer, false);
    }
    Box::new(move || {
        for offset in (0..3).flat_map(|_| 0..2 * i64::from(count)) {
            let request = fetch_request("t", 0, offset, Isolation::ReadCommitted).with_max_bytes(1);
            assert_eq!(Fetched::of(&client.call(12, &request)).aborted.unwrap().len(), 1);
        }
    })
}

/// Compacts a topic in which each key occurs twice.
pub(super) fn keys(server: &Server, count: usize) -> Measured<'_> {
    let mut client = server.connect();
    assert_eq!(client.create_topic_with("t", 1, &[("retention.ms", "-1"), ("segment.bytes", "4194304")]), 0);
    for first in (0..2 * count).step_by(1_000) {
        let records = (first..first + 1_000)
            .map(|number| (Some(format!("{:016}", number % count).into_bytes()), Some(vec![b'v'; 50])));
        assert_eq!(client.produce("t", 0, None, &Batch { records: records.collect(), ..Batch::plain(1) }).code, 0);
    }
    Box::new(move || {
        assert_eq!(client.set_topic("t", &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]), 0);
        eventually("a pass", || server.log().contains("log compacted").then_some(()));
        let first = client
            .fetch("t", 0, 0, Isolation::ReadUncommitted)
            .batches()
            .into_iter()
            .find_map(|batch| Some(batch.records.first()?.0));
        assert_eq!(first, i64::try_from(count).ok(), "one pass removes all replaced records");
    })
}
