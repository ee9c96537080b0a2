//! Transactions, producers and consumers.

use kafka_protocol::messages::*;

use super::{first_error, name, topics, until_refused};
use crate::host::Host;
use crate::raw::batch::{Batch, Codec, Pid};
use crate::raw::data::{Isolation, fetch_request, produce_request};
use crate::raw::txn::add_partitions_request;
use crate::raw::{Client, text};

const KAFKA_STORAGE_ERROR: i16 = 56;

pub(super) fn ids(host: &Host, name_bytes: usize) {
    until_refused(host, 16, |client, number| client.init_producer(Some(&name(number, name_bytes)), 600_000).0);
}

pub(super) fn transactions(host: &Host) {
    let topics = topics(host, 1);
    let parts: Vec<(&str, i32)> =
        topics.iter().flat_map(|(name, _, count)| (0..*count).map(|index| (name.as_str(), index))).collect();
    until_refused(host, 1, |client, number| {
        let (_, producer) = client.init_producer(Some(&name(number, 0)), 600_000);
        let added = client.call(3, &add_partitions_request(&name(number, 0), producer, &parts));
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    });
}

pub(super) fn markers(host: &Host) {
    let (topic, _, count) = &topics(host, 100)[0];
    let parts: Vec<(&str, i32)> = (0..*count).map(|index| (topic.as_str(), index)).collect();
    until_refused(host, 1, |client, number| {
        let (id, producer) = (name(number, 0), client.owner(&name(number, 0)));
        let code = first_error(client.add_partitions(&id, producer, &parts));
        if code == 0 {
            client.end_txn_surely(&id, producer, false);
        }
        code
    });
}

pub(super) fn staged_offsets(host: &Host) {
    use txn_offset_commit_request::{
        TxnOffsetCommitRequestPartition as Partition, TxnOffsetCommitRequestTopic as Topic,
    };
    let (topic, _, count) = &topics(host, 100)[0];
    let partition =
        |index| Partition::default().with_partition_index(index).with_committed_metadata(Some(text(&name(0, 4_096))));
    let topics =
        vec![Topic::default().with_name(text(topic).into()).with_partitions((0..*count).map(partition).collect())];
    until_refused(host, 1, |client, number| {
        let id = name(number, 0);
        let (_, producer) = client.init_producer(Some(&id), 600_000);
        let request =
            TxnOffsetCommitRequest::default().with_transactional_id(text(&id).into()).with_group_id(text(&id).into());
        let request = request
            .with_producer_id(producer.id.into())
            .with_producer_epoch(producer.epoch)
            .with_topics(topics.clone());
        first_error([
            client.add_offsets(&id, producer, &id),
            client.call(3, &request).topics[0].partitions[0].error_code,
        ])
    });
}

/// Builds a request with the same batch for each partition.
fn to_all((topic, _, count): &super::Topic, batch: &Batch) -> ProduceRequest {
    let mut request = produce_request(topic, 0, None, batch.bytes());
    let first = request.topic_data[0].partition_data[0].clone();
    request.topic_data[0].partition_data = (0..*count).map(|index| first.clone().with_index(index)).collect();
    request
}

fn produce(client: &mut Client, request: &ProduceRequest) -> i16 {
    first_error(client.call(9, request).responses[0].partition_responses.iter().map(|one| one.error_code))
}

pub(super) fn producers(host: &Host) {
    let topic = &topics(host, 100)[0];
    until_refused(host, 4, |client, _| {
        let (_, producer): (i16, Pid) = client.init_producer(None, 0);
        produce(client, &to_all(topic, &Batch::idempotent(producer, 0, 1)))
    });
}

pub(super) fn compressed(host: &Host) {
    assert_eq!(host.connect().create_topic_with(&name(0, 0), 400, &[("compression.type", "uncompressed")]), 0);
    let topic = &topics(host, 1)[0];
    for (codec, bytes, batches) in
        [(Codec::Gzip, 1_000_000, 400), (Codec::Zstd, 1_000_000, 400), (Codec::Zstd, 100_000_000, 4)]
    {
        let topic = &(topic.0.clone(), topic.1, batches);
        let request =
            to_all(topic, &Batch { records: vec![(None, Some(vec![0; bytes]))], ..Batch::plain(1).compressed(codec) });
        let send = || {
            assert!(
                [KAFKA_STORAGE_ERROR, 10].contains(&produce(&mut host.connect(), &request)),
                "{codec:?} of {bytes} bytes"
            )
        };
        std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(send))));
    }
}

/// A poll for which there is no memory is answered at once, and not refused.
pub(super) fn polls(host: &Host) {
    let (topic, _, count) = &topics(host, 1)[0];
    let mut request = fetch_request(topic, 0, 0, Isolation::ReadCommitted)
        .with_max_wait_ms(2_000)
        .with_min_bytes(1)
        .with_session_epoch(0);
    let first = request.topics[0].partitions[0].clone();
    request.topics[0].partitions = (0..*count).map(|index| first.clone().with_partition(index)).collect();
    let mut clients: Vec<Client> = (0..60).map(|_| host.connect()).collect();
    let sent: Vec<_> = clients.iter_mut().map(|client| client.send(12, &request)).collect();
    clients
        .iter_mut()
        .zip(sent)
        .for_each(|(client, sent)| assert_eq!(client.receive::<FetchRequest>(sent).error_code, 0));
}
