//! A connection that runs transactions with pipelined batches, and cancels other requests in between.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use parking_lot::Mutex;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::samples::{TestRecord, assemble, encode, header};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, SortedMap, TransactionalId};
use oncelog_runtime::broker::{Broker, ValidatedBatch};
use oncelog_runtime::scheduler::rounds::ConnectionPlacement;

use crate::dice::Dice;

const TRANSACTIONS: usize = 6;
/// Two of these exceed a light turn.
const LARGE_BYTES: usize = 40 << 10;

/// For each partition, the offset below which clients were told that all is stored.
#[derive(Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<SortedMap<PartitionId, Offset>>>);

impl Acknowledged {
    pub(super) fn ends(&self) -> SortedMap<PartitionId, Offset> {
        self.0.lock().clone()
    }

    fn raise(&self, part: PartitionId, end: Offset) {
        let mut ends = self.0.lock();
        let known = ends.entry(part).or_default();
        *known = end.max(*known);
    }
}

pub(super) struct Client {
    id: TransactionalId,
    dice: Dice,
    broker: Arc<Broker>,
    placement: Arc<ConnectionPlacement>,
    acknowledged: Acknowledged,
    sequences: SortedMap<PartitionId, i32>,
}

impl Client {
    pub(super) fn new(
        number: u64,
        seed: u64,
        broker: Arc<Broker>,
        placement: Arc<ConnectionPlacement>,
        acknowledged: Acknowledged,
    ) -> Self {
        let id = format!("client-{number}").as_str().into();
        Self { id, dice: Dice::new(seed), broker, placement, acknowledged, sequences: SortedMap::new() }
    }

    pub(super) async fn run(mut self, parts: Vec<PartitionId>) {
        let producer = self.broker.init_producer(Some(self.id.clone()), 60_000, None, None).await.unwrap();
        for _ in 0..TRANSACTIONS {
            if self.dice.once_in(5) {
                self.placement.leave_rounds().await;
            } else {
                self.placement.join_rounds();
            }
            if self.dice.once_in(4) {
                self.cancel_requests().await;
            }
            let targets: Vec<PartitionId> = (0..=self.dice.roll(5)).map(|_| self.dice.pick(&parts)).collect();
            self.transact(producer, &targets).await;
        }
    }

    /// Their replies come when later requests have their places.
    async fn cancel_requests(&mut self) {
        for _ in 0..self.dice.roll(20) {
            let mut request = pin!(self.broker.describe_txns(Vec::new()));
            poll_fn(|context| Poll::Ready(request.as_mut().poll(context).is_ready())).await;
        }
    }

    async fn transact(&mut self, producer: Producer, targets: &[PartitionId]) {
        let broker = Arc::clone(&self.broker);
        broker
            .add_to_txn(self.id.clone(), producer, TxnAddition::of_parts(targets.iter().copied()), None)
            .await
            .unwrap();
        let appends: Vec<_> =
            targets.iter().map(|part| broker.produce(*part, self.batch(producer, *part), None)).collect();
        let mut ends = SortedMap::new();
        for (part, append) in targets.iter().zip(appends) {
            let end = append.await.expect("a batch in order is accepted").base_offset + 1;
            assert!(ends.insert(*part, end).is_none_or(|before| before < end), "a batch has overtaken another");
            self.check_told(*part, end);
        }
        let outcome = if self.dice.once_in(4) { Outcome::Abort } else { Outcome::Commit };
        broker.end_txn(self.id.clone(), producer, outcome, TxnProtocol::Classic, None).await.unwrap();
        for (part, end) in ends {
            // The marker follows the last batch.
            self.check_told(part, end + 1);
        }
    }

    /// A client that has its reply can read what it wrote.
    fn check_told(&self, part: PartitionId, end: Offset) {
        let published = self.broker.reader().readable_now(part).expect("it is open").unwrap().published;
        assert!(published.high_watermark >= end, "{part:?} is published below {end} at the reply: {published:?}");
        self.acknowledged.raise(part, end);
    }

    fn batch(&mut self, producer: Producer, part: PartitionId) -> ValidatedBatch {
        let sequence = self.sequences.entry(part).or_default();
        let front = BatchHeader {
            attributes: 0x10,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            base_sequence: *sequence,
            ..header(1)
        };
        *sequence += 1;
        let value_bytes = if self.dice.once_in(20) { LARGE_BYTES } else { self.dice.pick(&[1, 1, 1, 1, 1_000]) };
        let record = TestRecord { value: Some(vec![b'x'; value_bytes]), ..TestRecord::default() };
        let bytes = Bytes::from(assemble(&front, &encode(&[record])));
        ValidatedBatch {
            header: BatchHeader::read(&bytes).expect("a batch"),
            bytes,
            id: Some(self.id.clone()),
            durable: true,
            timestamp_type: TimestampType::CreateTime,
            protocol: TxnProtocol::Classic,
        }
    }
}
