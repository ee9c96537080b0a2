//! Periodically logs warnings about open transactions, so that operators see them even without metrics.
//!
//! A partition is logged when its `read_committed` consumers have been blocked for a while, usually by a dead client,
//! and again when the transaction is late, that is, open for longer than any timeout allows (KIP-664).

use std::time::Duration;

use oncelog_admin_api::BlockedPartition;
use oncelog_engine::access::Permissions;
use oncelog_engine::{Offset, PartitionId, SortedSet};
use oncelog_runtime::owners::partition::published::{held_ms, holds_back};

use super::BrokerMonitor;

/// How long consumers may be blocked before a warning is logged.
const BLOCKED_WARNING_MS: i64 = 30_000;
/// The maximum number of blocked partitions logged per check. One more line counts the rest.
const MAX_LINES: usize = 10;

/// A partition and its last stable offset. Each pair is logged once.
type Hold = (PartitionId, Offset);

const CHECK_INTERVAL: Duration = Duration::from_secs(15);

impl BrokerMonitor {
    pub(super) async fn watch_open_transactions(&self) {
        let mut late = SortedSet::new();
        let mut held = SortedSet::new();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.log_late(&mut late);
            self.log_blocked(&mut held).await;
        }
    }

    /// Logs the partitions that have become late since the last check, and returns their number.
    fn log_late(&self, logged: &mut SortedSet<PartitionId>) -> usize {
        let catalog = self.broker.catalog();
        let now = self.broker.clock().now();
        let mut late = SortedSet::new();
        let mut count = 0_usize;
        for (part, slot) in self.broker.router().partitions.all() {
            let view = slot.shared.published();
            if !self.is_late(part, &view, now.wall_ms) {
                continue;
            }
            late.insert(part);
            if logged.contains(&part) {
                continue;
            }
            count = count.saturating_add(1);
            let topic = catalog.part(part).map(|(topic, index)| (topic.name.clone(), index));
            let (topic, partition) = topic.map_or((String::new(), -1), |(name, index)| (name.to_string(), index));
            let open_ms = held_ms(&view, now.wall_ms);
            let last_stable_offset = view.last_stable;
            tracing::warn!(
                %topic, partition, last_stable_offset, open_ms,
                "a transaction is open for longer than any timeout allows, and holds readers back (`oncelog txn blocked`)"
            );
        }
        *logged = late;
        count
    }

    /// Logs the partitions that have passed `BLOCKED_WARNING_MS` since the last check, and returns their number.
    async fn log_blocked(&self, logged: &mut SortedSet<Hold>) -> usize {
        let now = self.broker.clock().now();
        let views =
            self.broker.router().partitions.all().into_iter().map(|(part, slot)| (part, slot.shared.published()));
        let long = views.filter(|(_, view)| holds_back(view) && held_ms(view, now.wall_ms) >= BLOCKED_WARNING_MS);
        let held: SortedSet<Hold> = long.map(|(part, view)| (part, view.last_stable)).collect();
        let fresh: SortedSet<Hold> = held.difference(logged).copied().collect();
        *logged = held;
        if fresh.is_empty() {
            return 0;
        }
        // Without the coordinator the blocking transactions are unknown, so the next check logs these partitions.
        let Some(blocked) = self.blocked_partitions(&Permissions::unrestricted()).await else {
            logged.retain(|hold| !fresh.contains(hold));
            return 0;
        };
        let catalog = self.broker.catalog();
        let is_new = |blocked: &&BlockedPartition| {
            let part = catalog.part_id(&blocked.location.topic, blocked.location.partition);
            part.is_some_and(|part| fresh.contains(&(part, blocked.last_stable_offset)))
        };
        blocked.items.iter().filter(is_new).take(MAX_LINES).for_each(log_partition);
        let more = fresh.len().saturating_sub(MAX_LINES);
        if more > 0 {
            tracing::warn!(partitions = more, "readers of more partitions are held back (`oncelog txn blocked`)");
        }
        fresh.len()
    }
}

fn log_partition(blocked: &BlockedPartition) {
    let BlockedPartition { location, held_records, held_ms, last_stable_offset, holder, .. } = blocked;
    let holder = holder.as_ref();
    let client = holder.and_then(|holder| holder.client.as_ref());
    tracing::warn!(
        topic = location.topic,
        partition = location.partition,
        last_stable_offset,
        held_records,
        held_ms,
        transactional_id = holder.and_then(|holder| holder.transactional_id.as_deref()),
        client_id = client.and_then(|client| client.client_id.as_deref()),
        client_address = client.map(|client| client.address.as_str()),
        time_left_ms = holder.and_then(|holder| holder.time_left_ms),
        "an open transaction holds read_committed readers back"
    );
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use oncelog_clock::Clock;
    use oncelog_config::{Config, HostPort, ListenerName};
    use oncelog_engine::batch::BatchHeader;
    use oncelog_engine::batch::check::TimestampType;
    use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
    use oncelog_engine::catalog::{CreateTopic, TopicCreator};
    use oncelog_engine::coordinator::unfinished::NumberedTxn;
    use oncelog_engine::txn::TxnAddition;
    use oncelog_engine::txn::lost::{LostCommitStage, TxnRecordRange, UnfinishedTxn};
    use oncelog_engine::{Producer, TransactionalId};
    use oncelog_runtime::broker::{Broker, ValidatedBatch};
    use oncelog_server::{BrokerDependencies, start};

    use super::*;

    fn batch(producer: Producer, id: &TransactionalId) -> ValidatedBatch {
        let written = BatchHeader {
            attributes: 0x10,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: 0,
            ..header(1)
        };
        let bytes = assemble(&written, &encode(&[TestRecord::default()]));
        let header = BatchHeader::read(&bytes).unwrap();
        ValidatedBatch {
            protocol: oncelog_engine::partition::TxnProtocol::Classic,
            header,
            bytes: bytes.into(),
            id: Some(id.clone()),
            durable: true,
            timestamp_type: TimestampType::CreateTime,
        }
    }

    async fn open(broker: &Broker) {
        let topic = CreateTopic {
            name: "t".to_owned(),
            partitions: Some(1),
            replication_factor: 1,
            assignments: Vec::new(),
            registered: Arc::default(),
            configs: Vec::new(),
            validate_only: false,
            by: TopicCreator::Client,
        };
        broker.create_topics(None, vec![topic]).await.unwrap();
        let part = broker.catalog().part_id("t", 0).unwrap();
        let id = TransactionalId::from("id");
        let producer = broker.init_producer(Some(id.clone()), 900_000, None, None).await.unwrap();
        broker.add_to_txn(id.clone(), producer, TxnAddition::of_parts([part]), None).await.unwrap();
        broker.produce(part, batch(producer, &id), None).await.unwrap();
    }

    #[tokio::test]
    async fn a_partition_is_logged_once_when_blocked_and_once_when_late() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::builtin();
        config.data_dir = dir.path().join("data");
        config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 0);
        config.admin.bind = HostPort::new("127.0.0.1", 0);
        config.storage.reserve_bytes = 0;
        let mut parts = BrokerDependencies::real(&config);
        let clock = Clock::manual(1_700_000_000_000);
        parts.clock = clock.clone();
        let running = start(config.clone(), parts).await.unwrap();
        open(&running.broker).await;
        // A lower maximum timeout makes the transaction late before the broker aborts it.
        config.transactions.max_timeout_ms = 1_000;
        let monitor = BrokerMonitor::new(Arc::clone(&running.broker), Arc::new(config), None);
        let mut logged = SortedSet::new();
        let mut held = SortedSet::new();
        clock.advance(29_000);
        assert_eq!((monitor.log_late(&mut logged), monitor.log_blocked(&mut held).await), (0, 0));
        clock.advance(1_000);
        assert_eq!(monitor.log_blocked(&mut held).await, 1, "readers have waited for 30 seconds");
        assert_eq!(monitor.log_blocked(&mut held).await, 0, "once");
        clock.advance(271_500);
        let txn = UnfinishedTxn {
            id: "sink".into(),
            producer: Producer { id: 7, epoch: 0 },
            started_wall_ms: 0,
            aborted_wall_ms: 0,
            has_offsets: false,
            offsets: Vec::new(),
            parts: vec![(running.broker.catalog().part_id("t", 0).unwrap(), TxnRecordRange::Unknown)],
            stage: LostCommitStage::Lost { commit_wall_ms: 0 },
        };
        let replay = monitor.replays.begin(&NumberedTxn { number: 1, txn: txn.into() });
        assert_eq!(monitor.log_late(&mut logged), 0, "a replay may take any time");
        drop(replay);
        assert_eq!(monitor.log_late(&mut logged), 1);
        assert_eq!(monitor.log_late(&mut logged), 0, "once");
        running.crash().await;
    }
}
