//! Counts a partition's appends for the metrics of its topic.

use std::sync::Arc;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::{Outcome, Producer, SortedMap, TopicName};
use oncelog_metrics::{Metrics, TopicTraffic};

/// One appended batch.
#[derive(Debug, Clone, Copy)]
pub(super) enum Counted {
    /// `within` is the producer id if the batch is transactional.
    Batch {
        within: Option<i64>,
        records: u64,
        bytes: u64,
    },
    Marker {
        producer_id: i64,
        outcome: Outcome,
    },
}

/// The counts of one partition since it was opened.
pub(super) struct TrafficCounter {
    metrics: Arc<Metrics>,
    topic: TopicName,
    traffic: Arc<TopicTraffic>,
    generation: u64,
    /// The batches and bytes of each producer's open transaction, which are reported if it aborts.
    open: SortedMap<i64, (u64, u64)>,
}

impl Counted {
    pub(super) fn batch(header: &BatchHeader, bytes: usize) -> Self {
        let within = header.producer().filter(|_| header.is_transactional()).map(|producer| producer.id);
        let records = u64::try_from(header.count).unwrap_or(0);
        Self::Batch { within, records, bytes: u64::try_from(bytes).unwrap_or(0) }
    }

    pub(super) fn batch_bytes(&self) -> u64 {
        match *self {
            Self::Batch { bytes, .. } => bytes,
            Self::Marker { .. } => 0,
        }
    }

    pub(super) fn marker(producer: Producer, outcome: Outcome) -> Self {
        Self::Marker { producer_id: producer.id, outcome }
    }
}

impl TrafficCounter {
    pub(super) fn of(metrics: &Arc<Metrics>, topic: &TopicName) -> Self {
        let generation = metrics.topic_generation();
        let traffic = metrics.topic(topic);
        let metrics = Arc::clone(metrics);
        Self { metrics, topic: topic.clone(), traffic, generation, open: SortedMap::new() }
    }

    /// Counts what a turn has appended, in its order.
    pub(super) fn count(&mut self, counted: &[Counted]) {
        let generation = self.metrics.topic_generation();
        if generation != self.generation {
            self.traffic = self.metrics.topic(&self.topic);
            self.generation = generation;
        }
        for counted in counted {
            match *counted {
                Counted::Batch { within, records, bytes } => {
                    self.traffic.produced(records, bytes);
                    if let Some(producer_id) = within {
                        let (batches, sum) = self.open.entry(producer_id).or_default();
                        *batches = batches.saturating_add(1);
                        *sum = sum.saturating_add(bytes);
                    }
                }
                Counted::Marker { producer_id, outcome } => {
                    let open = self.open.remove(&producer_id);
                    if let (Some((batches, bytes)), Outcome::Abort) = (open, outcome) {
                        self.traffic.aborted(batches, bytes);
                    }
                }
            }
        }
    }
}
