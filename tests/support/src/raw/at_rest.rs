//! What a broker must say once no transaction is open.

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::{DescribeProducersRequest, ListTransactionsRequest};

use super::data::{Isolation, LATEST};
use super::{Client, text};

impl Client {
    /// The producers that a partition knows.
    pub fn producers(&mut self, topic: &str, part: i32) -> Vec<ProducerState> {
        let asked = TopicRequest::default().with_name(text(topic).into()).with_partition_indexes(vec![part]);
        let answer = self.call(0, &DescribeProducersRequest::default().with_topics(vec![asked]));
        let described = &answer.topics[0].partitions[0];
        assert_eq!(described.error_code, 0, "DescribeProducers of {topic}-{part}");
        described.active_producers.clone()
    }

    /// Asserts that every last stable offset equals its high watermark, and that no transaction is open or ending.
    pub fn assert_nothing_is_open<'a>(&mut self, partitions: impl IntoIterator<Item = (&'a str, i32)>) {
        for (topic, part) in partitions {
            let mut end = |isolation| self.list_offsets(topic, part, LATEST, isolation).1;
            let (stable, end) = (end(Isolation::ReadCommitted), end(Isolation::ReadUncommitted));
            assert_eq!(stable, end, "the last stable offset of {topic}-{part}");
            let known = self.producers(topic, part);
            assert!(known.iter().all(|known| known.current_txn_start_offset == -1), "{topic}-{part}: {known:?}");
        }
        for state in self.call(0, &ListTransactionsRequest::default()).transaction_states {
            let (id, state) = (state.transactional_id.as_str(), state.transaction_state.as_str());
            assert!(matches!(state, "Empty" | "CompleteCommit" | "CompleteAbort"), "{id} is {state}");
        }
    }
}
