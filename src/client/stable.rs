//! Finds the offsets below which `read_committed` gets everything that was committed before the question.

use std::time::Duration;

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ListTransactionsRequest};
use tokio::time::{Instant, sleep};

use oncelog_engine::{Offset, SortedMap};

use super::cluster::{RequestRecipient, text};
use super::codes::{KAFKA_STORAGE_ERROR, TOPIC_AUTHORIZATION_FAILED};
use super::{ClientError, ClusterClient, Isolation, OffsetSpec, PartitionName};

const POLL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StableEnd {
    pub offset: Offset,
    /// The producer id of a transaction that was open at the question, and still is. Committed records may lie after it.
    pub held_by: Option<i64>,
    /// The first offset of the latest such transaction.
    pub last_open: Option<Offset>,
}

impl ClusterClient {
    /// Waits up to `patience` for the transactions that are open now. Damaged partitions are omitted.
    ///
    /// It asks for the producers, because a topic that hides aborted records tells nobody its high watermark.
    pub async fn stable_ends(
        &mut self,
        parts: &[PartitionName],
        patience: Duration,
    ) -> Result<SortedMap<PartitionName, StableEnd>, ClientError> {
        let open = self.open_transactions(parts).await?;
        let deadline = Instant::now() + patience;
        loop {
            let ends = self.readable_offsets(parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
            let with_holder = |(part, offset): (PartitionName, Offset)| {
                let holders = || open.get(&part).into_iter().flatten().filter(|(first, _)| *first >= offset);
                let held_by = holders().min().map(|(_, producer)| *producer);
                let last_open = holders().max().map(|(first, _)| *first);
                (part, StableEnd { offset, held_by, last_open })
            };
            let ends: SortedMap<PartitionName, StableEnd> = ends.into_iter().map(with_holder).collect();
            if ends.values().all(|end| end.held_by.is_none()) || Instant::now() >= deadline {
                return Ok(ends);
            }
            sleep(POLL).await;
        }
    }

    /// Returns the first offset and the producer id of each. A partition that cannot be read has none.
    async fn open_transactions(
        &mut self,
        parts: &[PartitionName],
    ) -> Result<SortedMap<PartitionName, Vec<(Offset, i64)>>, ClientError> {
        let mut led: SortedMap<(i32, &str), Vec<i32>> = SortedMap::new();
        for part in parts {
            let leader = self.find(&RequestRecipient::Leader(part.clone())).await?;
            led.entry((leader, &part.topic)).or_default().push(part.index);
        }
        let code = |response: &DescribeProducersResponse| {
            let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
            codes.find(|code| ![0, KAFKA_STORAGE_ERROR, TOPIC_AUTHORIZATION_FAILED].contains(code)).unwrap_or(0)
        };
        let mut open = SortedMap::new();
        for ((_, topic), indexes) in led {
            let leader = RequestRecipient::Leader(PartitionName::new(topic, indexes.first().copied().unwrap_or(0)));
            let asked = TopicRequest::default().with_name(text(topic).into()).with_partition_indexes(indexes);
            let request = DescribeProducersRequest::default().with_topics(vec![asked]);
            let response = self.call_with_retry(&leader, 0..=0, &request, code).await?;
            for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
                let all = partition.active_producers.iter().map(|it| (it.current_txn_start_offset, it.producer_id.0));
                let part = PartitionName::new(topic, partition.partition_index);
                open.insert(part, all.filter(|(first, _)| *first >= 0).collect());
            }
        }
        Ok(open)
    }

    /// Returns the transactional id of a producer id, if the user may see it.
    pub async fn transactional_id_of(&mut self, producer_id: i64) -> Result<Option<String>, ClientError> {
        let request = ListTransactionsRequest::default().with_producer_id_filters(vec![producer_id.into()]);
        self.metadata(None).await?;
        for node in self.nodes().into_iter().map(RequestRecipient::Node) {
            let listed = self.call_with_retry(&node, 0..=0, &request, |response| response.error_code).await?;
            if let Some(found) = listed.transaction_states.first() {
                return Ok(Some(found.transactional_id.to_string()));
            }
        }
        Ok(None)
    }
}
