//! How much room topics take.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeLogDirsRequest;

use super::cluster::Recipient;
use super::{ClientError, Cluster, PartitionName};

impl Cluster {
    /// Bytes of each topic's logs, one copy of each partition counted. Topics that no broker tells of are left out.
    ///
    /// # Errors
    /// As [`Cluster::call`].
    pub async fn sizes(&mut self) -> Result<BTreeMap<String, i64>, ClientError> {
        self.metadata(None).await?;
        let mut parts: BTreeMap<PartitionName, i64> = BTreeMap::new();
        for node in self.nodes() {
            let request = DescribeLogDirsRequest::default().with_topics(None);
            let answer = self.call(&Recipient::Node(node), 0..=4, &request).await?;
            for topic in answer.results.iter().flat_map(|dir| &dir.topics) {
                for own in topic.partitions.iter().filter(|own| !own.is_future_key) {
                    let size = parts.entry(PartitionName::new(&topic.name, own.partition_index)).or_default();
                    *size = own.partition_size.max(*size);
                }
            }
        }
        let mut topics = BTreeMap::new();
        for (part, size) in parts {
            let sum: &mut i64 = topics.entry(part.topic.to_string()).or_default();
            *sum = sum.saturating_add(size);
        }
        Ok(topics)
    }
}
