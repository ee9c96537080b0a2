//! Replays a lost commit: copies the batches of its aborted transaction into a new one (T-622).
//!
//! It is an ordinary transactional producer, and keeps nothing that a crash could lose. `engine/coordinator/unfinished.rs`
//! explains why only one attempt can commit. Its requests go through [`ReplayCalls`], so the simulator runs this same code.

mod on_broker;

use std::ops::Range;

use bytes::Bytes;

use oncelog_engine::batch::check::TimestampType;
use oncelog_engine::batch::{self, BatchHeader, add_sequence};
use oncelog_engine::coordinator::unfinished::NumberedTxn;
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::txn::lost::{ReplayRefusal, TxnBatchPicker, TxnRecordRange, replay_id};
use oncelog_engine::{Offset, Outcome, PartitionId, Producer, Refusal, TransactionalId};

use crate::broker::{ValidatedBatch, expect_reply};
use crate::messages::{Command, Reply};
use crate::reading::log_reads::ReadBatches;

/// The timeout of a replay's transaction, which starts again with each step. A restart ends the transaction at once.
pub const TIMEOUT_MS: i32 = 900_000;

/// How often a request is sent while an earlier transaction of the id is ending, or records are being downloaded.
const TRIES: usize = 100;

/// What a replay needs of a broker.
pub trait ReplayCalls {
    fn request(&self, command: Command) -> impl Future<Output = Result<Reply, Refusal>>;

    /// Reads some batches from the start of the range. There are none only if the log has none in all of it.
    fn read(&self, part: PartitionId, offsets: Range<Offset>) -> impl Future<Output = Result<ReadBatches, Refusal>>;

    /// Returns when all batches are on disk.
    fn append(&self, part: PartitionId, batches: Vec<ValidatedBatch>) -> impl Future<Output = Result<(), Refusal>>;

    /// Waits before a request is sent again.
    fn pause(&self) -> impl Future<Output = ()>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayError {
    Refused(ReplayRefusal),
    /// This attempt was aborted or fenced, or the commit is no longer lost.
    Overtaken,
    /// The result is unknown, and the replay may be repeated.
    Failed(Refusal),
}

impl From<Refusal> for ReplayError {
    fn from(refusal: Refusal) -> Self {
        let is_overtaken =
            matches!(refusal, Refusal::InvalidTxnState | Refusal::ProducerFenced | Refusal::InvalidProducerEpoch);
        if is_overtaken { Self::Overtaken } else { Self::Failed(refusal) }
    }
}

/// What a lost commit has in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostRecords {
    pub part: PartitionId,
    pub records: u64,
    pub bytes: u64,
}

/// The new transaction.
struct Writing {
    id: TransactionalId,
    producer: Producer,
}

pub struct CommitReplay<'a, C> {
    calls: &'a C,
    lost: &'a NumberedTxn,
}

impl<'a, C: ReplayCalls> CommitReplay<'a, C> {
    pub fn new(calls: &'a C, lost: &'a NumberedTxn) -> Self {
        Self { calls, lost }
    }

    /// Reads all records that a replay would write.
    pub async fn inspect(&self) -> Result<Vec<LostRecords>, ReplayError> {
        self.lost.txn.check_replay(true).map_err(ReplayError::Refused)?;
        self.copy_all(None).await
    }

    /// Writes the records and commits them. It reads them twice, so that a refusal leaves no aborted ones.
    pub async fn run(&self, forced: bool) -> Result<Vec<LostRecords>, ReplayError> {
        self.lost.txn.check_replay(forced).map_err(ReplayError::Refused)?;
        self.copy_all(None).await?;
        let id = replay_id(self.lost.number);
        let init = Command::InitProducer { id: Some(id.clone()), timeout_ms: TIMEOUT_MS, expected: None, client: None };
        let writing = Writing { id, producer: expect_reply!(Reply::Producer, self.request(init).await?)? };
        match self.write(&writing).await {
            Ok(found) => Ok(self.end(&writing, Outcome::Commit).await.map(|()| found)?),
            Err(error) => {
                match self.end(&writing, Outcome::Abort).await {
                    // A write that meets somebody else's abort can fail with an error that does not say so.
                    Err(Refusal::ProducerFenced) => return Err(ReplayError::Overtaken),
                    Err(refusal) => {
                        tracing::debug!(%refusal, "a failed replay is left to its successor or its timeout")
                    }
                    Ok(()) => {}
                }
                Err(error)
            }
        }
    }

    async fn write(&self, writing: &Writing) -> Result<Vec<LostRecords>, ReplayError> {
        self.add(writing, TxnAddition::of_parts(self.lost.txn.parts.iter().map(|(part, _)| *part))).await?;
        self.copy_all(Some(writing)).await
    }

    async fn add(&self, Writing { id, producer }: &Writing, addition: TxnAddition) -> Result<(), Refusal> {
        let add = Command::Add { id: id.clone(), producer: *producer, addition, client: None, is_implicit: false };
        self.request(add).await.map(drop)
    }

    async fn end(&self, Writing { id, producer }: &Writing, outcome: Outcome) -> Result<(), Refusal> {
        let protocol = TxnProtocol::Classic;
        let end = Command::EndTxn { id: id.clone(), producer: *producer, outcome, protocol, client: None };
        self.request(end).await.map(drop)
    }

    /// Without `writing`, it only reads.
    async fn copy_all(&self, writing: Option<&Writing>) -> Result<Vec<LostRecords>, ReplayError> {
        let mut all = Vec::with_capacity(self.lost.txn.parts.len());
        for (part, records) in &self.lost.txn.parts {
            let found = match *records {
                TxnRecordRange::Between { first, last } => self.copy(*part, first, last, writing).await,
                TxnRecordRange::None | TxnRecordRange::Unknown => Ok(None),
            };
            match found {
                Ok(Some(found)) => all.push(found),
                Ok(None) | Err(Refusal::OffsetOutOfRange | Refusal::UnknownTopicOrPartition) => {
                    return Err(ReplayError::Refused(ReplayRefusal::Gone(*part)));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
        Ok(all)
    }

    /// Returns `None` if a batch is missing.
    async fn copy(
        &self,
        part: PartitionId,
        first: Offset,
        last: Offset,
        writing: Option<&Writing>,
    ) -> Result<Option<LostRecords>, Refusal> {
        let mut picker = TxnBatchPicker::new(self.lost.txn.producer, first, last);
        let mut found = LostRecords { part, records: 0, bytes: 0 };
        let mut sequence = 0;
        let mut from = first;
        while from <= last {
            if let Some(writing) = writing {
                // An addition that changes nothing starts the timeout again.
                self.add(writing, TxnAddition::of_parts([part])).await?;
            }
            let ReadBatches { bytes, next_offset } = self.read(part, from..last.saturating_add(1)).await?;
            if bytes.is_empty() {
                break;
            }
            let mut copies = Vec::new();
            for (header, place) in batch::walk(&bytes).filter(|(header, _)| picker.picks(header)) {
                found.records += u64::from(header.count.unsigned_abs());
                found.bytes += place.len() as u64;
                if let Some(writing) = writing {
                    copies.push(writing.copy_of(&bytes.slice(place), sequence)?);
                    sequence = add_sequence(sequence, header.count);
                }
            }
            if !copies.is_empty() {
                self.calls.append(part, copies).await?;
            }
            from = next_offset;
        }
        Ok(picker.has_all().then_some(found))
    }

    async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        for _ in 1..TRIES {
            match self.calls.request(command.clone()).await {
                Err(Refusal::ConcurrentTransactions) => self.calls.pause().await,
                done => return done,
            }
        }
        self.calls.request(command).await
    }

    async fn read(&self, part: PartitionId, offsets: Range<Offset>) -> Result<ReadBatches, Refusal> {
        for _ in 1..TRIES {
            match self.calls.read(part, offsets.clone()).await {
                Err(Refusal::RequestTimedOut) => self.calls.pause().await,
                done => return done,
            }
        }
        self.calls.read(part, offsets).await
    }
}

impl Writing {
    /// The copy keeps its times even on a topic with `LogAppendTime`.
    fn copy_of(&self, stored: &[u8], sequence: i32) -> Result<ValidatedBatch, Refusal> {
        let bytes = Bytes::from(batch::sent_by(stored, self.producer, sequence));
        Ok(ValidatedBatch {
            header: BatchHeader::read(&bytes).ok_or(Refusal::CorruptMessage)?,
            bytes,
            id: Some(self.id.clone()),
            durable: true,
            timestamp_type: TimestampType::CreateTime,
            protocol: TxnProtocol::Classic,
        })
    }
}
