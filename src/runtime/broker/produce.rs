//! Passes validated batches to their partitions.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, ready};

use bytes::Bytes;

use oncelog_engine::batch::BatchHeader;
use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::partition::{RetryCause, TxnProtocol};
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_engine::{Offset, PartitionId, Refusal, ReplyTo, TransactionalId};
use oncelog_metrics::VerifyResult;
use oncelog_store::space::SpaceLevel;

use super::{Broker, unexpected_reply};
use crate::events::sequence_error;
use crate::messages::{AppendRequest, DuplicateBatch, Outgoing, PartitionMessage, ProducedBatch, Reply};
use crate::scheduler::pending_replies::PendingReply;

/// One validated batch to store.
#[derive(Debug, Clone)]
pub struct ValidatedBatch {
    pub header: BatchHeader,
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

/// Where a batch is on its way. Only a duplicate, or one that lacks its grant, needs an allocation.
enum Storing<'a> {
    Appending(PendingReply<'a>),
    Checking(Pin<Box<dyn Future<Output = Result<ProducedBatch, AppendRefusal>> + Send + 'a>>),
    DiskLow,
}

impl Broker {
    /// Stores a batch, and waits for the disk if the batch is durable or transactional. The batch is in the partition's
    /// mailbox when this returns, so calls made in order are stored in order. The broker's own batches have no `origin`.
    ///
    /// # Errors
    /// T-352 to T-385. `engine/partition/produce.rs` lists the causes of each error. INVALID_TXN_STATE usually means
    /// that the partition is not in an open transaction of the producer: the partition finds no grant,
    /// `verify_partition` asks the coordinator, and the coordinator refuses.
    pub fn produce(
        &self,
        part: PartitionId,
        batch: ValidatedBatch,
        origin: Option<RequestOrigin>,
    ) -> impl Future<Output = Result<ProducedBatch, AppendRefusal>> + Unpin + '_ {
        let mut storing = if self.is_disk_low() {
            self.report_missed(part, &batch.header, RetryCause::Storage);
            Storing::DiskLow
        } else {
            Storing::Appending(self.append(part, &batch, origin))
        };
        poll_fn(move |context| {
            loop {
                storing = match &mut storing {
                    Storing::Appending(reply) => match appended(ready!(Pin::new(reply).poll(context)))? {
                        Appended::Stored(produced) => return Poll::Ready(Ok(produced)),
                        doubt @ (Appended::Duplicate(_) | Appended::Contradicts { .. } | Appended::Unverified) => {
                            Storing::Checking(Box::pin(self.check(part, batch.clone(), origin, doubt)))
                        }
                    },
                    Storing::Checking(rest) => return rest.as_mut().poll(context),
                    Storing::DiskLow => return Poll::Ready(Err(refused(Refusal::KafkaStorageError))),
                };
            }
        })
    }

    /// Asks for a missing grant and appends again, and compares the records of a duplicate. The broker's own batches need
    /// no comparison, because it never uses a sequence for other records.
    async fn check(
        &self,
        part: PartitionId,
        batch: ValidatedBatch,
        origin: Option<RequestOrigin>,
        mut last: Appended,
    ) -> Result<ProducedBatch, AppendRefusal> {
        for _ in 0..MAX_VERIFICATIONS {
            if !matches!(last, Appended::Unverified) {
                break;
            }
            self.verify_partition(part, &batch).await?;
            last = appended(self.append(part, &batch, origin).await)?;
        }
        match last {
            Appended::Stored(produced) => Ok(produced),
            Appended::Duplicate(duplicate) if origin.is_none() => Ok(duplicate.produced),
            Appended::Duplicate(duplicate) => self
                .confirm_duplicate(part, batch, *duplicate)
                .await
                .map_err(|refusal| AppendRefusal { refusal, log_start: Some(duplicate.produced.log_start) }),
            Appended::Contradicts { txn_no, log_start } => {
                let refusal = self.forbid_commit(batch.id, Some(txn_no)).await.err();
                Err(AppendRefusal {
                    refusal: refusal.unwrap_or(Refusal::OutOfOrderSequence),
                    log_start: Some(log_start),
                })
            }
            Appended::Unverified => Err(refused(Refusal::ConcurrentTransactions)),
        }
    }

    fn append(&self, part: PartitionId, batch: &ValidatedBatch, origin: Option<RequestOrigin>) -> PendingReply<'_> {
        let waiting = self.router.pending_replies.register();
        self.router.deliver(Outgoing::Partition(part, append_message(Some(waiting.to), batch, origin)));
        waiting
    }

    /// Asks the coordinator about a batch that has no grant. It sends the grant again or gives the refusal (T-373).
    async fn verify_partition(&self, part: PartitionId, batch: &ValidatedBatch) -> Result<(), AppendRefusal> {
        let (Some(id), Some(producer)) = (batch.id.clone(), batch.header.producer()) else {
            return Err(refused(Refusal::InvalidTxnState));
        };
        let began = self.clock().exact();
        let verdict = self.verify_in_txn(id, producer, part).await;
        let result = if verdict.is_ok() { VerifyResult::Ok } else { VerifyResult::Refused };
        self.metrics().verified(result, self.clock().exact().saturating_sub(began));
        verdict.map_err(|refusal| {
            let fenced = refusal == Refusal::ProducerFenced;
            let refusal = if fenced { Refusal::InvalidProducerEpoch } else { refusal };
            if let Some(error) = sequence_error(refusal) {
                self.metrics().sequence_error(error);
            }
            refused(refusal)
        })
    }

    /// Reports a batch that was refused before it reached the partition, so that later batches of its producer cannot
    /// overtake the retry.
    pub fn report_missed(&self, part: PartitionId, header: &BatchHeader, cause: RetryCause) {
        if header.producer().is_some() {
            self.router.deliver(Outgoing::Partition(part, PartitionMessage::Missed(Box::new(*header), cause)));
        }
    }

    /// Whether records must be refused to keep disk space for offsets, decisions and markers.
    pub fn is_disk_low(&self) -> bool {
        self.router.partitions.space().level() == SpaceLevel::Low || self.simulates_full_disk()
    }
}

fn refused(refusal: Refusal) -> AppendRefusal {
    AppendRefusal { refusal, log_start: None }
}

/// What a partition has done with a batch, unless it has simply refused it.
enum Appended {
    Stored(ProducedBatch),
    Duplicate(Box<DuplicateBatch>),
    Contradicts {
        txn_no: u64,
        log_start: Offset,
    },
    /// The partition has no grant for it.
    Unverified,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other replies belong to other requests")]
fn appended(reply: Reply) -> Result<Appended, AppendRefusal> {
    match reply {
        Reply::Produced(produced) => Ok(Appended::Stored(produced)),
        Reply::Duplicate(duplicate) => Ok(Appended::Duplicate(duplicate)),
        Reply::Contradicts { txn_no, log_start } => Ok(Appended::Contradicts { txn_no, log_start }),
        Reply::Unverified => Ok(Appended::Unverified),
        Reply::RefusedAt(refusal, log_start) => Err(AppendRefusal { refusal, log_start: Some(log_start) }),
        Reply::Refused(refusal) => Err(refused(refusal)),
        _ => Err(refused(unexpected_reply())),
    }
}

fn append_message(to: Option<ReplyTo>, batch: &ValidatedBatch, origin: Option<RequestOrigin>) -> PartitionMessage {
    PartitionMessage::Append(Box::new(AppendRequest {
        to,
        header: batch.header,
        batch: batch.bytes.clone(),
        id: batch.id.clone(),
        durable: batch.durable,
        timestamp_type: batch.timestamp_type,
        protocol: batch.protocol,
        origin,
    }))
}
