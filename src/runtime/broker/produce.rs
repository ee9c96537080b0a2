//! Passes validated batches to their partitions, in the order in which their connection sent them.

use std::future::poll_fn;
use std::pin::pin;

use bytes::Bytes;

use super::{Broker, unexpected_reply};
use crate::engine::batch::Header;
use crate::engine::batch::check::TimestampType;
use crate::engine::partition::TxnProtocol;
use crate::engine::{Offset, PartitionId, Refusal, ReplyTo, TransactionalId};
use crate::metrics::Verified;
use crate::runtime::events::sequence_error;
use crate::runtime::futures::{join_all, noting_wait};
use crate::runtime::messages::{Append, Outgoing, PartitionMessage, Produced, Reply};
use crate::store::space::SpaceLevel;

/// One validated batch to store.
#[derive(Debug, Clone)]
pub struct Batch {
    pub header: Header,
    pub bytes: Bytes,
    /// The transactional id that the request named.
    pub id: Option<TransactionalId>,
    /// Whether the reply waits for the disk (acks=all).
    pub durable: bool,
    pub timestamp_type: TimestampType,
    pub protocol: TxnProtocol,
}

/// The reason why a batch was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendRefusal {
    pub refusal: Refusal,
    /// Set if the response includes the log start (T-318).
    pub log_start: Option<Offset>,
}

/// How many times a Produce asks the coordinator for its grant before the client is told to retry.
const MAX_VERIFICATIONS: u32 = 3;

impl Broker {
    /// Stores the batches of one request after those of the connection's earlier requests.
    /// Requests must be polled for the first time in the order in which they arrived.
    ///
    /// `prepare` runs when the earlier batches are in their mailboxes, and is told whether the request had to queue for
    /// that. It returns a future for each batch, which calls [`produce`](Self::produce) before it waits. `prepare` itself
    /// may wait only if `may_wait` is set, and the connection's later requests then queue behind this one.
    pub async fn produce_in_order<Prepared, Stored, E>(
        &self,
        connection: u64,
        may_wait: bool,
        prepare: impl FnOnce(bool) -> Prepared,
    ) -> Result<Vec<Stored::Output>, E>
    where
        Prepared: Future<Output = Result<Vec<Stored>, E>>,
        Stored: Future,
    {
        let position = self.codec_pool.enqueue(connection, may_wait);
        let (mut turn, has_queued) = match &position {
            Some(position) => noting_wait(async { Some(position.turn().await) }).await,
            None => (None, false),
        };
        let mut stored = pin!(join_all(prepare(has_queued).await?));
        let stored = poll_fn(|context| {
            let polled = stored.as_mut().poll(context);
            // Every batch is in its mailbox now, so the connection's next request may proceed.
            turn = None;
            polled
        });
        Ok(stored.await)
    }

    /// Stores a batch, and waits for the disk if the batch is durable or transactional. The batch is in the partition's
    /// mailbox before the first await, so calls made in order are stored in order. If it has to wait for a grant, which
    /// may be that of the next transaction, it is stored only if `is_wanted` holds afterwards.
    ///
    /// # Errors
    /// T-352 to T-385. `engine/partition/produce.rs` lists the causes of each error. INVALID_TXN_STATE usually means
    /// that the partition is not in an open transaction of the producer: the partition finds no grant,
    /// `verify_partition` asks the coordinator, and the coordinator refuses.
    pub async fn produce(
        &self,
        part: PartitionId,
        batch: Batch,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Produced, AppendRefusal> {
        if self.is_disk_low() {
            self.report_missed(part, &batch.header);
            return Err(AppendRefusal { refusal: Refusal::KafkaStorageError, log_start: None });
        }
        for _ in 0..MAX_VERIFICATIONS {
            match self.append(part, &batch).await? {
                Some(produced) => return Ok(produced),
                None => self.verify_partition(part, &batch).await?,
            }
            if !is_wanted() {
                return Err(AppendRefusal { refusal: Refusal::InvalidTxnState, log_start: None });
            }
        }
        Err(AppendRefusal { refusal: Refusal::ConcurrentTransactions, log_start: None })
    }

    async fn append(&self, part: PartitionId, batch: &Batch) -> Result<Option<Produced>, AppendRefusal> {
        let waiting = self.router.pending_replies.register();
        self.router.deliver(Outgoing::Partition(part, append_message(Some(waiting.to), batch)));
        let refused = |refusal, log_start| AppendRefusal { refusal, log_start };
        match waiting.receive().await {
            None => Err(refused(Refusal::NotLeaderOrFollower, None)),
            Some(Reply::Produced(produced)) => Ok(Some(produced)),
            Some(Reply::Unverified) => Ok(None),
            Some(Reply::RefusedAt(refusal, log_start)) => Err(refused(refusal, Some(log_start))),
            Some(Reply::Refused(refusal)) => Err(refused(refusal, None)),
            Some(_) => Err(refused(unexpected_reply(), None)),
        }
    }

    /// Asks the coordinator about a batch that has no grant. It sends the grant again or gives the refusal (T-373).
    async fn verify_partition(&self, part: PartitionId, batch: &Batch) -> Result<(), AppendRefusal> {
        let refused = |refusal| AppendRefusal { refusal, log_start: None };
        let (Some(id), Some(producer)) = (batch.id.clone(), batch.header.producer()) else {
            return Err(refused(Refusal::InvalidTxnState));
        };
        let began = self.clock.exact();
        let verdict = self.verify_in_txn(id, producer, part).await;
        let result = if verdict.is_ok() { Verified::Ok } else { Verified::Refused };
        self.metrics().verified(result, self.clock.exact().saturating_sub(began));
        verdict.map_err(|refusal| {
            let fenced = refusal == Refusal::ProducerFenced;
            let refusal = if fenced { Refusal::InvalidProducerEpoch } else { refusal };
            sequence_error(refusal).into_iter().for_each(|error| self.metrics().sequence_error(error));
            refused(refusal)
        })
    }

    /// Reports a batch that was refused before it reached the partition, so that later batches of its producer cannot
    /// overtake the retry.
    pub fn report_missed(&self, part: PartitionId, header: &Header) {
        if header.producer().is_some() {
            self.router.deliver(Outgoing::Partition(part, PartitionMessage::Missed(Box::new(*header))));
        }
    }

    /// Whether records must be refused to keep disk space for offsets, decisions and markers.
    pub fn is_disk_low(&self) -> bool {
        self.router.partitions.space().level() == SpaceLevel::Low || self.simulates_full_disk()
    }
}

fn append_message(to: Option<ReplyTo>, batch: &Batch) -> PartitionMessage {
    PartitionMessage::Append(Box::new(Append {
        to,
        header: batch.header,
        batch: batch.bytes.clone(),
        id: batch.id.clone(),
        durable: batch.durable,
        timestamp_type: batch.timestamp_type,
        protocol: batch.protocol,
    }))
}
