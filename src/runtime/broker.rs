//! The broker as its edges see it: ask, be answered. Holds addresses, decides nothing.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;

use crate::clock::Clock;
use crate::config::Memory;
use crate::engine::access::Policy;
use crate::engine::batch::Header;
use crate::engine::batch::check::TimestampType;
use crate::engine::catalog::{Catalog, CreateTopic, Defaults, LogSettings, Topic};
use crate::engine::coordinator::describe::TxnDescription;
use crate::engine::coordinator::offsets::OffsetLookup;
use crate::engine::group::{GroupReply, JoinReply, JoinRequest, LeaveReply, LeavingMember, SyncReply, SyncRequest};
use crate::engine::partition::ProducerState;
use crate::engine::{
    GroupId, MemberClaim, MemberId, Offset, PartitionId, Refusal, ReplyTo, TopicId, TopicName, TransactionalId,
};
use crate::metrics::{Metrics, Verified};
use crate::runtime::codec_pool::CodecPool;
use crate::runtime::denials::Denials;
use crate::runtime::events::sequence_error;
use crate::runtime::faults::Faults;
use crate::runtime::fencing::ConnectedClients;
use crate::runtime::fetch_sessions::FetchSessions;
use crate::runtime::figures::CoordinatorGauges;
use crate::runtime::messages::{
    Append, Command, CommitOffsets, CoordinatorMessage, CreateResult, Outgoing, PartitionMessage, Produced, Reply,
    StateQuery, TopicKey,
};
use crate::runtime::pending_replies::PendingReply;
pub use crate::runtime::readable::Readable;
use crate::runtime::reading::Reads;
use crate::runtime::router::Router;
use crate::runtime::settings::SettingsCache;
use crate::store::space::SpaceLevel;

/// Every owner's address, and what no owner is needed for.
pub struct Broker {
    router: Arc<Router>,
    clock: Clock,
    identity: Identity,
    defaults: Defaults,
    pub(super) reads: Reads,
    pub(super) fetches: FetchSessions,
    pub(super) denials: Denials,
    connected: Arc<ConnectedClients>,
    codec_pool: CodecPool,
    settings: SettingsCache,
    pub(super) faults: Option<Arc<Faults>>,
    /// Set if ACLs are enforced.
    pub(super) policy: Option<Policy>,
    stopping: watch::Sender<bool>,
}

/// Who this broker is.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The cluster's id.
    pub cluster_id: String,
    /// Node id.
    pub node_id: i32,
    /// This start's number: the leader epoch.
    pub incarnation: i32,
    /// Whether Metadata makes topics that are asked for.
    pub auto_create: bool,
}

/// One batch to be stored.
#[derive(Debug, Clone)]
pub struct Batch {
    /// Its header, checked.
    pub header: Header,
    /// Its bytes.
    pub bytes: Bytes,
    /// The transactional id that the request named.
    pub id: Option<TransactionalId>,
    /// Whether the answer waits for the disk (acks=all).
    pub durable: bool,
    /// Whose timestamps the topic keeps.
    pub timestamp_type: TimestampType,
}

/// Why a batch was not stored, and whether the partition's first offset is shown with it (T-318).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendRefusal {
    /// Why.
    pub refusal: Refusal,
    /// The first offset, where it is shown.
    pub log_start: Option<Offset>,
}

impl Broker {
    /// A broker over these addresses, with these shares of memory.
    #[must_use]
    pub fn new(router: Arc<Router>, clock: Clock, (identity, defaults): (Identity, Defaults), memory: &Memory) -> Self {
        Self {
            router,
            clock,
            identity,
            defaults,
            reads: Reads::of(memory.answer_bytes),
            fetches: FetchSessions::of(memory.session_bytes),
            denials: Denials::default(),
            connected: Arc::default(),
            codec_pool: CodecPool::of(memory.unpacking_bytes),
            settings: SettingsCache::default(),
            faults: None,
            policy: None,
            stopping: watch::Sender::new(false),
        }
    }

    /// The same broker, with faults to be asked for.
    #[must_use]
    pub fn with_faults(self, faults: Option<Arc<Faults>>) -> Self {
        Self { faults, ..self }
    }

    /// The same broker, which says of each connection here that it is open.
    #[must_use]
    pub fn with_connected(self, connected: Arc<ConnectedClients>) -> Self {
        Self { connected, ..self }
    }

    /// Which clients are connected, for whoever hears of them.
    #[must_use]
    pub fn connected(&self) -> &ConnectedClients {
        &self.connected
    }

    /// Lets go whoever waits for something that may never come: the broker is about to end.
    pub fn begin_shutdown(&self) {
        self.stopping.send_replace(true);
    }

    /// Comes when the broker is about to end.
    pub async fn stopping(&self) {
        // An error means that the broker is gone.
        let mut stopping = self.stopping.subscribe();
        drop(stopping.wait_for(|stopping| *stopping).await);
    }

    /// Who this is.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// What a topic gets that does not say, and the broker's settings as clients see them.
    #[must_use]
    pub fn defaults(&self) -> &Defaults {
        &self.defaults
    }

    /// Adds a fact of this start to the broker's settings as clients see them.
    pub fn set_property(&mut self, property: &str, value: String) {
        self.defaults.levels.configured.insert(property.to_owned(), value);
    }

    /// The settings that a topic's batches are held to.
    #[must_use]
    pub fn settings_of(&self, topic: &Arc<Topic>) -> Arc<LogSettings> {
        self.settings.get(topic, &self.defaults.levels, || self.catalog())
    }

    /// The clock.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Where batches are worked on that take long.
    #[must_use]
    pub fn codec_pool(&self) -> &CodecPool {
        &self.codec_pool
    }

    /// Figures.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        self.router.metrics()
    }

    /// Topics, as they are on disk.
    #[must_use]
    pub fn catalog(&self) -> Arc<Catalog> {
        self.router.catalog()
    }

    /// The outgoing messages' carrier, for whoever starts and stops things.
    #[must_use]
    pub fn router(&self) -> &Arc<Router> {
        &self.router
    }

    /// Whether the coordinator refuses what has to be stored because the disk has no room for it.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.router.disk_full_reason().is_some()
    }

    /// Asks the coordinator.
    ///
    /// # Errors
    /// As the command; `NotCoordinator` when the process stops.
    pub async fn request(&self, command: Command) -> Result<Reply, Refusal> {
        let waiting = self.router.pending_replies.register();
        self.router.to_coordinator(CoordinatorMessage::Request(waiting.to, command));
        await_reply(waiting, Refusal::NotCoordinator).await
    }

    /// DescribeTransactions.
    ///
    /// # Errors
    /// Only when the process stops; each id has its own result.
    pub async fn describe_txns(
        &self,
        ids: Vec<TransactionalId>,
    ) -> Result<Vec<Result<TxnDescription, (TransactionalId, Refusal)>>, Refusal> {
        let Reply::Txns(txns) = self.request(Command::Query(StateQuery::Txns(ids))).await? else {
            return Err(unexpected_reply());
        };
        Ok(txns)
    }

    /// ListTransactions, unfiltered.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn list_txns(&self) -> Result<Vec<TxnDescription>, Refusal> {
        let Reply::Txns(txns) = self.request(Command::Query(StateQuery::AllTxns)).await? else {
            return Err(unexpected_reply());
        };
        Ok(txns.into_iter().flatten().collect())
    }

    /// JoinGroup. A refusal is in the answer.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn join(&self, group: GroupId, join: JoinRequest) -> Result<JoinReply, Refusal> {
        match self.request_group(Command::Join(group, Box::new(join))).await? {
            GroupReply::Joined(answer) => Ok(answer),
            GroupReply::Synced(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// SyncGroup. A refusal is in the answer.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn sync(&self, group: GroupId, sync: SyncRequest) -> Result<SyncReply, Refusal> {
        match self.request_group(Command::Sync(group, sync)).await? {
            GroupReply::Synced(answer) => Ok(answer),
            GroupReply::Joined(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// Heartbeat.
    ///
    /// # Errors
    /// G-451.
    pub async fn heartbeat(&self, group: GroupId, claim: MemberClaim) -> Result<(), Refusal> {
        match self.request_group(Command::Heartbeat(group, claim)).await? {
            GroupReply::Heartbeat(verdict) => verdict,
            GroupReply::Joined(_) | GroupReply::Synced(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// LeaveGroup: one result for each entry.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn leave(&self, group: GroupId, leaving: Vec<LeavingMember>) -> Result<Vec<LeaveReply>, Refusal> {
        match self.request_group(Command::Leave(group, leaving)).await? {
            GroupReply::Left(left) => Ok(left),
            GroupReply::Joined(_) | GroupReply::Synced(_) | GroupReply::Heartbeat(_) => Err(Refusal::NotCoordinator),
        }
    }

    async fn request_group(&self, command: Command) -> Result<GroupReply, Refusal> {
        let Reply::Group(answer) = self.request(command).await? else { return Err(unexpected_reply()) };
        Ok(*answer)
    }

    /// OffsetCommit.
    ///
    /// # Errors
    /// O-606, O-607.
    pub async fn commit_offsets(&self, commit: CommitOffsets) -> Result<(), Refusal> {
        self.request(Command::CommitOffsets(commit)).await.map(drop)
    }

    /// OffsetFetch of one group; all its partitions for `None`.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn fetch_offsets(
        &self,
        group: GroupId,
        parts: Option<Vec<PartitionId>>,
        require_stable: bool,
    ) -> Result<Vec<(PartitionId, OffsetLookup)>, Refusal> {
        let Reply::Offsets(offsets) = self.request(Command::FetchOffsets { group, parts, require_stable }).await?
        else {
            return Err(unexpected_reply());
        };
        Ok(offsets)
    }

    /// CreateTopics; ids are drawn here.
    ///
    /// # Errors
    /// Only when the process stops; each name has its own result.
    pub async fn create_topics(&self, specs: Vec<CreateTopic>) -> Result<Vec<CreateResult>, Refusal> {
        if self.is_disk_low() && specs.iter().any(|spec| !spec.validate_only) {
            let why = "the disk is nearly full: delete topics, or make room".to_owned();
            return Ok(specs
                .into_iter()
                .map(|spec| (spec.name, Err((Refusal::KafkaStorageError, why.clone()))))
                .collect());
        }
        let drawn = specs.into_iter().map(|spec| (spec, new_topic_id())).collect();
        let Reply::Created(created) = self.request(Command::CreateTopics(drawn)).await? else {
            return Err(unexpected_reply());
        };
        Ok(created)
    }

    /// DeleteTopics.
    ///
    /// # Errors
    /// Only when the process stops; each key has its own result.
    pub async fn delete_topics(
        &self,
        keys: Vec<TopicKey>,
    ) -> Result<Vec<Result<(TopicId, TopicName), Refusal>>, Refusal> {
        let Reply::Deleted(deleted) = self.request(Command::DeleteTopics(keys)).await? else {
            return Err(unexpected_reply());
        };
        Ok(deleted)
    }

    /// The coordinator in figures.
    ///
    /// # Errors
    /// Only when the process stops.
    pub async fn gauges(&self) -> Result<CoordinatorGauges, Refusal> {
        let Reply::Gauges(gauges) = self.request(Command::Query(StateQuery::Gauges)).await? else {
            return Err(unexpected_reply());
        };
        Ok(*gauges)
    }

    /// Stores a batch; answered when it is on disk if it is to be durable or transactional. Up to the first await the
    /// message is in the partition's mailbox, so calls made in order are stored in order.
    ///
    /// # Errors
    /// T-352 to T-385.
    pub async fn produce(&self, part: PartitionId, batch: Batch) -> Result<Produced, AppendRefusal> {
        if self.is_disk_low() {
            self.report_missed(part, &batch.header);
            return Err(AppendRefusal { refusal: Refusal::KafkaStorageError, log_start: None });
        }
        for _ in 0..MAX_VERIFICATIONS {
            match self.append(part, &batch).await? {
                Some(produced) => return Ok(produced),
                None => self.verify_partition(part, &batch).await?,
            }
        }
        Err(AppendRefusal { refusal: Refusal::ConcurrentTransactions, log_start: None })
    }

    /// Tells a partition of a batch that was refused before it came there, so that no later one of its producer gets in
    /// before it is sent again.
    pub fn report_missed(&self, part: PartitionId, header: &Header) {
        if header.producer().is_some() {
            self.router.deliver(Outgoing::Partition(part, PartitionMessage::Missed(Box::new(*header))));
        }
    }

    /// Whether the disk has less room than records may use: offsets, decisions and markers must go on fitting.
    #[must_use]
    pub fn is_disk_low(&self) -> bool {
        self.router.partitions.space().level() == SpaceLevel::Low || self.simulates_full_disk()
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

    /// The partition knows of no permission: the coordinator says why, or gives it again (T-373).
    async fn verify_partition(&self, part: PartitionId, batch: &Batch) -> Result<(), AppendRefusal> {
        let refused = |refusal| AppendRefusal { refusal, log_start: None };
        let (Some(id), Some(producer)) = (batch.id.clone(), batch.header.producer()) else {
            return Err(refused(Refusal::InvalidTxnState));
        };
        let began = self.clock.exact();
        let verdict = self.request(Command::Verify { id, producer, part }).await;
        let result = if verdict.is_ok() { Verified::Ok } else { Verified::Refused };
        self.metrics().verified(result, self.clock.exact().saturating_sub(began));
        verdict.map(drop).map_err(|refusal| {
            let fenced = refusal == Refusal::ProducerFenced;
            let refusal = if fenced { Refusal::InvalidProducerEpoch } else { refusal };
            sequence_error(refusal).into_iter().for_each(|error| self.metrics().sequence_error(error));
            refused(refusal)
        })
    }

    /// DescribeProducers.
    ///
    /// # Errors
    /// `UnknownTopicOrPartition`, `KafkaStorageError`.
    pub async fn describe_producers(&self, part: PartitionId) -> Result<Vec<ProducerState>, Refusal> {
        let waiting = self.router.pending_replies.register();
        self.router.deliver(Outgoing::Partition(part, PartitionMessage::Describe(waiting.to)));
        let Reply::Producers(producers) = await_reply(waiting, Refusal::NotLeaderOrFollower).await? else {
            return Err(unexpected_reply());
        };
        Ok(producers)
    }

    /// DeleteRecords: everything of the partition below `offset` goes, -1 for everything that readers may have. Gives the
    /// partition's first offset, which is stored when this returns; files go afterwards.
    ///
    /// # Errors
    /// `OffsetOutOfRange` beyond the high watermark (T-540), `UnknownTopicOrPartition`, `KafkaStorageError`.
    pub async fn delete_records(&self, part: PartitionId, offset: Offset) -> Result<Offset, Refusal> {
        let waiting = self.router.pending_replies.register();
        self.router.deliver(Outgoing::Partition(part, PartitionMessage::DeleteRecords { offset, to: waiting.to }));
        let Reply::LogStart(log_start) = await_reply(waiting, Refusal::NotLeaderOrFollower).await? else {
            return Err(unexpected_reply());
        };
        Ok(log_start)
    }

    /// A member id never used before (G-414).
    #[must_use]
    pub fn new_member_id(&self, front: &str) -> MemberId {
        MemberId::from(format!("{front}-{}", uuid::Uuid::new_v4()))
    }
}

/// How often a batch asks the coordinator for its permission before it is told to come again.
const MAX_VERIFICATIONS: u32 = 3;

fn append_message(to: Option<ReplyTo>, batch: &Batch) -> PartitionMessage {
    PartitionMessage::Append(Box::new(Append {
        to,
        header: batch.header,
        batch: batch.bytes.clone(),
        id: batch.id.clone(),
        durable: batch.durable,
        timestamp_type: batch.timestamp_type,
    }))
}

pub(super) fn new_topic_id() -> TopicId {
    loop {
        let id = TopicId(*uuid::Uuid::new_v4().as_bytes());
        if crate::engine::catalog::is_valid_topic_id(id) {
            return id;
        }
    }
}

pub(super) async fn await_reply(waiting: PendingReply<'_>, gone: Refusal) -> Result<Reply, Refusal> {
    match waiting.receive().await {
        None => Err(gone),
        Some(Reply::Refused(refusal)) => Err(refusal),
        Some(answer) => Ok(answer),
    }
}

/// An answer of another kind than was asked for: ours is the mistake, and the client may ask again.
pub(super) fn unexpected_reply() -> Refusal {
    tracing::error!("an owner answered with another kind of answer");
    Refusal::CoordinatorNotAvailable
}
