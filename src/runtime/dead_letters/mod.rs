//! The dead-letter writer writes the dead letters of all share groups, one batch at a time (G-709).
//!
//! It keeps nothing that a crash could lose: `engine/group/share/window/dead.rs` explains why a batch can be repeated.
//! Its requests go through a [`DeadLetterCalls`], so the simulator runs this same code.

pub mod task;

use oncelog_config::Config;
use oncelog_engine::batch::check::KeyRequirement;
use oncelog_engine::batch::{BatchHeader, build};
use oncelog_engine::catalog::{BrokerConfigLevels, CreateTopic, LogSettings};
use oncelog_engine::coordinator::dead_letters::{DeadLetterReport, OwedDeadLetters};
use oncelog_engine::coordinator::offsets::OffsetKey;
use oncelog_engine::group::share::letters::{
    DeadLetterBatchRules, DeadLetterBatcher, ENABLE_CONFIG, NoDeadLetterTopic,
};
use oncelog_engine::group::share::{DeadLetterRange, PendingDeadLetters};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::LAST_EPOCH;
use oncelog_engine::{PartitionId, Producer, Refusal};

use crate::broker::{ValidatedBatch, expect_reply};
use crate::messages::{Command, Reply, ShareCommand, ShareReply};

/// What the dead-letter writer needs of a broker.
#[expect(async_fn_in_trait, reason = "the simulator's futures are not Send")]
pub trait DeadLetterCalls {
    async fn request(&self, command: Command) -> Result<Reply, Refusal>;

    /// Completes the batch with the records of this partition.
    async fn pack(&self, from: PartitionId, packing: DeadLetterBatcher) -> Result<DeadLetterBatcher, Refusal>;

    /// Returns when the batch is on disk.
    async fn append(&self, to: PartitionId, batch: ValidatedBatch) -> Result<(), Refusal>;

    async fn create_topic(&self, topic: CreateTopic) -> Result<(), Refusal>;

    fn wall_ms(&self) -> i64;
}

pub struct DeadLetterWriter<P> {
    calls: P,
    prefix: String,
    creates_topics: bool,
    levels: BrokerConfigLevels,
    max_batch_bytes: usize,
    /// The producer of the next pending batch. Each pending batch has an epoch of its own, so no sequence must be remembered.
    next_producer: Option<Producer>,
}

/// What one visit to every window has achieved.
#[derive(Debug, Default)]
pub struct DeadLetterPass {
    pub has_advanced: bool,
    /// The last window whose letters must be tried again.
    pub failure: Option<(OffsetKey, Refusal)>,
}

/// The most memory for a batch that is read, for its decompressed records, and for a batch of letters.
fn max_batch_bytes(config: &Config) -> usize {
    (config.memory.answer_bytes / 8).clamp(2 << 20, 32 << 20)
}

impl<P: DeadLetterCalls> DeadLetterWriter<P> {
    pub fn new(calls: P, config: &Config) -> Self {
        Self {
            calls,
            prefix: config.groups.dead_letter_prefix.clone(),
            creates_topics: config.groups.dead_letter_auto_create,
            levels: config.broker_levels(),
            max_batch_bytes: max_batch_bytes(config),
            next_producer: None,
        }
    }

    /// Waits until letters are owed, and sends one batch of each window. A window that fails does not hold up the others.
    pub async fn pass(&mut self) -> Result<DeadLetterPass, Refusal> {
        self.ask(ShareCommand::AwaitLetters).await?;
        let mut pass = DeadLetterPass::default();
        let mut after = None;
        loop {
            let reply = expect_reply!(Reply::Share, self.ask(ShareCommand::NextLetters(after)).await?)?;
            let Some(owed) = expect_reply!(ShareReply::Owed, *reply)? else { return Ok(pass) };
            match self.deliver(&owed).await {
                Ok(()) => pass.has_advanced = true,
                Err(refusal) => pass.failure = Some((owed.key.clone(), refusal)),
            }
            after = Some(owed.key);
        }
    }

    async fn deliver(&mut self, owed: &OwedDeadLetters) -> Result<(), Refusal> {
        if let Some(pending_batch) = &owed.pending_batch {
            return self.repeat(owed, pending_batch).await;
        }
        let found = owed
            .config
            .as_ref()
            .ok_or(NoDeadLetterTopic::NotNamed)
            .and_then(|it| it.topic(&owed.catalog, &self.prefix));
        let topic = match found {
            Ok(topic) => topic,
            Err(NoDeadLetterTopic::Missing(name)) if self.creates_topics => return self.create(owed, name).await,
            Err(why) => return self.report(owed, DeadLetterReport::Undeliverable(owed.runs.clone(), why)).await,
        };
        let index = owed.origin.partition.checked_rem(topic.partition_count());
        let to = index.and_then(|index| topic.part(index)).ok_or(Refusal::UnknownTopicOrPartition)?;
        let settings = topic.settings.in_effect(&self.levels);
        let packed = self.pack(owed, &owed.runs, &settings).await?;
        // A producer whose pending batch is not settled must write nothing else, or its batch would no longer count as a duplicate.
        let producer = match self.next_producer.take() {
            Some(producer) => producer,
            None => self.new_producer().await?,
        };
        let pending_batch = PendingDeadLetters { to, producer, runs: packed.runs.clone() };
        self.report(owed, DeadLetterReport::Shipping(pending_batch.clone())).await?;
        self.send(owed, &pending_batch, packed, &settings).await?;
        self.next_producer = (producer.epoch < LAST_EPOCH).then(|| Producer { epoch: producer.epoch + 1, ..producer });
        Ok(())
    }

    async fn repeat(&self, owed: &OwedDeadLetters, pending_batch: &PendingDeadLetters) -> Result<(), Refusal> {
        let target = owed.catalog.part(pending_batch.to).filter(|_| !is_in(Bug::PendingBatchNotRepeated));
        let Some((topic, _)) = target else {
            return self.report(owed, DeadLetterReport::Refused(pending_batch.producer)).await;
        };
        let settings = topic.settings.in_effect(&self.levels);
        let packed = self.pack(owed, &pending_batch.runs, &settings).await?;
        self.send(owed, pending_batch, packed, &settings).await
    }

    async fn pack(
        &self,
        owed: &OwedDeadLetters,
        runs: &[DeadLetterRange],
        settings: &LogSettings,
    ) -> Result<DeadLetterBatcher, Refusal> {
        let allowed = usize::try_from(settings.max_message_bytes.min(settings.segment_bytes)).unwrap_or(0);
        let envelope = DeadLetterBatchRules {
            max_bytes: allowed.min(self.max_batch_bytes),
            keys: if settings.cleanup.compacts() { KeyRequirement::Needed } else { KeyRequirement::Optional },
            is_repeated: owed.pending_batch.is_some(),
        };
        let mut packing = DeadLetterBatcher::new(owed.origin.clone(), runs, envelope);
        if owed.config.as_ref().is_some_and(|config| config.copies) {
            return self.calls.pack(owed.key.part, packing).await;
        }
        while packing.wanted().is_some() {
            packing.add_from(None);
        }
        Ok(packing)
    }

    async fn send(
        &self,
        owed: &OwedDeadLetters,
        pending_batch: &PendingDeadLetters,
        packed: DeadLetterBatcher,
        settings: &LogSettings,
    ) -> Result<(), Refusal> {
        let PendingDeadLetters { to, producer, .. } = *pending_batch;
        let wall_ms = self.calls.wall_ms();
        let records = packed.letters;
        let letters = build::UnencodedBatch {
            producer: (producer.id, producer.epoch, 0),
            transactional: false,
            wall_ms,
            records,
        };
        let bytes = letters.encode().ok_or(Refusal::MessageTooLarge)?;
        drop(letters);
        let header = BatchHeader::read(&bytes).ok_or(Refusal::CorruptMessage)?;
        let timestamp_type = settings.timestamp_type;
        let batch =
            ValidatedBatch { header, bytes, id: None, durable: true, timestamp_type, protocol: TxnProtocol::Classic };
        match self.calls.append(to, batch).await {
            Ok(()) => self.report(owed, DeadLetterReport::Arrived(producer)).await,
            // Only a client that has used this producer id causes these. A letter may then be written twice, but is not lost.
            Err(refusal @ (Refusal::InvalidProducerEpoch | Refusal::OutOfOrderSequence)) => {
                self.report(owed, DeadLetterReport::Refused(producer)).await.and(Err(refusal))
            }
            Err(refusal) => Err(refusal),
        }
    }

    async fn create(&self, owed: &OwedDeadLetters, name: String) -> Result<(), Refusal> {
        let configs = vec![(ENABLE_CONFIG.to_owned(), Some("true".to_owned()))];
        match self.calls.create_topic(CreateTopic { configs, ..CreateTopic::by_defaults(&name) }).await {
            // No later attempt could succeed either.
            Err(Refusal::InvalidTopic) => {
                self.report(owed, DeadLetterReport::Undeliverable(owed.runs.clone(), NoDeadLetterTopic::Missing(name)))
                    .await
            }
            created => created,
        }
    }

    async fn new_producer(&self) -> Result<Producer, Refusal> {
        let init = Command::InitProducer { id: None, timeout_ms: 0, expected: None, client: None };
        expect_reply!(Reply::Producer, self.calls.request(init).await?)
    }

    async fn report(&self, owed: &OwedDeadLetters, report: DeadLetterReport) -> Result<(), Refusal> {
        self.ask(ShareCommand::Letters(owed.key.clone(), report)).await.map(drop)
    }

    async fn ask(&self, command: ShareCommand) -> Result<Reply, Refusal> {
        self.calls.request(Command::Share(Box::new(command))).await
    }
}
