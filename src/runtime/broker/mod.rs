//! The runtime's interface to the layers above. A method sends a message to an owner and waits for the reply.

mod access;
pub(crate) mod administration;
mod audits;
mod backup;
mod consumer_groups;
pub mod declared;
pub mod disk_use;
mod duplicates;
mod faults;
pub mod group_lags;
mod history;
mod leadership;
pub mod log_ends;
mod marker_steps;
mod produce;
mod quotas;
mod readiness;
pub mod response_memory;
pub mod share_groups;
mod streams_groups;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::reading::{FetchReader, LogSource};
use oncelog_engine::Offset;
use oncelog_engine::access::AccessRules;
use parking_lot::{Mutex, MutexGuard, RwLock};

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::catalog::{BrokerConfigLevels, Catalog, LogSettings, Topic, TopicDefaults};
use oncelog_engine::client_metrics::MetricsReports;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::group::{GroupReply, JoinReply, JoinRequest, LeaveReply, LeavingMember, SyncReply, SyncRequest};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::txn::late::{ArrivalOrder, FIRST_TICK};
use oncelog_engine::{
    GroupId, MemberClaim, MemberId, Now, Outcome, PartitionId, Producer, Refusal, SortedMap, TopicId, TransactionalId,
};
use oncelog_metrics::Metrics;

use crate::audit::ChangeAuthor;
use crate::broker::response_memory::ResponseMemory;
use crate::cluster::Leadership;
use crate::events::fencing::ConnectedClients;
use crate::messages::{Command, CommitOffsets, CoordinatorMessage, Reply, StageOffsets, StateQuery, TxnSender};
use crate::owners::faults::InjectedFaults;
use crate::scheduler::router::Router;

pub use produce::{AppendRefusal, ValidatedBatch};

/// The entry point for all requests. The owners make the decisions.
///
/// This file has construction, transactions and groups. The other methods are grouped by job:
///
/// - Produce: `produce.rs`. Fetch and ListOffsets use its [`FetchReader`].
/// - Groups of the consumer protocol: `consumer_groups.rs`. OffsetFetch also uses `marker_steps.rs`.
/// - Share groups and the configs of groups: `share_groups.rs`.
/// - Admin requests for topics, groups and transactions: `administration.rs`.
/// - ACLs and credentials: `access.rs`. Quotas: `quotas.rs`.
/// - Monitoring and the console: `readiness.rs`, `log_ends.rs`, `group_lags.rs`, `disk_use.rs`, `history.rs`.
/// - Cluster mode: `leadership.rs`.
/// - Backups and fault injection: `backup.rs`, `faults.rs`.
///
/// Every method that calls the coordinator can fail as described at [`request`](Self::request).
pub struct Broker {
    router: Arc<Router>,
    reader: FetchReader,
    identity: BrokerIdentity,
    defaults: TopicDefaults,
    responses: ResponseMemory,
    client_reports: Mutex<MetricsReports>,
    connected: Arc<ConnectedClients>,
    /// The next tick of the rule on late requests.
    ticks: AtomicU64,
    marker_steps: marker_steps::MarkerSteps,
    settings: SettingsCache,
    /// Tells the history's writer that a reader waits for its records.
    pub(crate) history_wanted: tokio::sync::Notify,
    configs_changed: tokio::sync::Notify,
}

#[derive(Debug, Clone)]
pub struct BrokerIdentity {
    pub cluster_id: String,
    pub node_id: i32,
    /// The number of this startup, which is also the leader epoch.
    pub incarnation: i32,
}

impl Broker {
    /// A single node has no `leadership`.
    pub fn new(
        router: Arc<Router>,
        leadership: Option<Arc<Leadership>>,
        clock: Clock,
        identity: BrokerIdentity,
        defaults: TopicDefaults,
        config: &Config,
    ) -> Self {
        let logs = LogSource::Own { router: Arc::clone(&router), leadership };
        Self {
            reader: FetchReader::new(logs, config, clock, Arc::clone(router.metrics())),
            router,
            identity,
            defaults,
            responses: ResponseMemory::of(config.memory.answer_bytes),
            client_reports: Mutex::default(),
            connected: Arc::default(),
            ticks: AtomicU64::new(FIRST_TICK),
            marker_steps: marker_steps::MarkerSteps::new(config.memory.state_bytes),
            settings: SettingsCache::default(),
            history_wanted: tokio::sync::Notify::new(),
            configs_changed: tokio::sync::Notify::new(),
        }
    }

    #[must_use]
    pub fn with_faults(mut self, faults: Option<Arc<InjectedFaults>>) -> Self {
        self.reader.faults = faults;
        self
    }

    /// Sets the registry of open connections that the fencing log reads.
    #[must_use]
    pub fn with_connected(self, connected: Arc<ConnectedClients>) -> Self {
        Self { connected, ..self }
    }

    pub fn reader(&self) -> &FetchReader {
        &self.reader
    }

    /// Returns `None` on a single node.
    pub fn leadership(&self) -> Option<&Leadership> {
        self.reader.leadership()
    }

    /// Returns the ACLs and credentials as they are on disk.
    pub fn access(&self) -> Arc<AccessRules> {
        self.router.access()
    }

    pub fn responses(&self) -> &ResponseMemory {
        &self.responses
    }

    pub fn connected(&self) -> &ConnectedClients {
        &self.connected
    }

    /// Locks the metrics that clients have pushed. They are kept in memory only, so no owner is involved.
    pub fn client_reports(&self) -> MutexGuard<'_, MetricsReports> {
        self.client_reports.lock()
    }

    pub fn identity(&self) -> &BrokerIdentity {
        &self.identity
    }

    /// Returns the topic defaults and the broker settings that clients can describe.
    pub fn defaults(&self) -> &TopicDefaults {
        &self.defaults
    }

    /// Adds a value known only at startup to the broker settings that clients can describe.
    pub fn set_property(&mut self, property: &str, value: String) {
        self.defaults.levels.configured.insert(property.to_owned(), value);
    }

    /// Returns a topic's effective settings.
    pub fn settings_of(&self, topic: &Arc<Topic>) -> Arc<LogSettings> {
        self.settings.get(topic, &self.defaults.levels, || self.catalog())
    }

    /// The time with which the coordinator's deadlines compare.
    pub fn serving_time(&self) -> Now {
        self.router().coordinator.stalls.serving_time(self.clock().now())
    }

    pub fn clock(&self) -> &Clock {
        self.reader.clock()
    }

    pub fn next_tick(&self) -> ArrivalOrder {
        self.ticks.load(Ordering::SeqCst)
    }

    pub fn take_tick(&self) -> ArrivalOrder {
        self.ticks.fetch_add(1, Ordering::SeqCst)
    }

    pub fn metrics(&self) -> &Metrics {
        self.router.metrics()
    }

    /// Returns the topics as they are on disk.
    pub fn catalog(&self) -> Arc<Catalog> {
        self.router.catalog()
    }

    /// Returns the published log start, or -1 if the partition is not served (T-318).
    pub fn log_start(&self, part: PartitionId) -> Offset {
        self.router().partitions.slot(part).map_or(-1, |slot| slot.shared.published().log_start)
    }

    pub fn router(&self) -> &Arc<Router> {
        &self.router
    }

    /// Whether the coordinator's commits are failing because the disk is full.
    pub fn is_disk_full(&self) -> bool {
        self.router.disk_full_reason().is_some()
    }

    /// See [`Router::request`].
    pub fn request(&self, command: Command) -> impl Future<Output = Result<Reply, Refusal>> {
        self.router.request(command)
    }

    /// Sends a command that has no reply.
    fn notify(&self, command: Command) {
        let to = self.router.pending_replies.register().to;
        self.router.to_coordinator(CoordinatorMessage::Request(to, command.into()));
    }

    pub(crate) async fn query(&self, query: StateQuery) -> Result<Reply, Refusal> {
        self.request(Command::Query(query)).await
    }
}

pub(crate) fn new_topic_id() -> TopicId {
    loop {
        let id = TopicId(*uuid::Uuid::new_v4().as_bytes());
        if oncelog_engine::catalog::is_valid_topic_id(id) {
            return id;
        }
    }
}

/// Logs a reply of the wrong variant, which is a bug in the broker, and returns a retriable refusal.
pub(crate) fn unexpected_reply() -> Refusal {
    tracing::error!("internal error: unexpected type of reply");
    Refusal::CoordinatorNotAvailable
}

/// Takes the value out of a reply that must be of the given variant.
macro_rules! expect_reply {
    ($variant:path, $reply:expr) => {
        if let $variant(value) = $reply { Ok(value) } else { Err(crate::broker::unexpected_reply()) }
    };
}
pub(crate) use expect_reply;

// ---- Transactions ----

impl Broker {
    /// InitProducerId (T-104 to T-148). `client` is `None` when the broker calls this itself.
    pub async fn init_producer(
        &self,
        id: Option<TransactionalId>,
        timeout_ms: i32,
        expected: Option<Producer>,
        client: Option<TxnSender>,
    ) -> Result<Producer, Refusal> {
        let init = Command::InitProducer { id, timeout_ms, expected, client };
        expect_reply!(Reply::Producer, self.request(init).await?)
    }

    /// AddPartitionsToTxn and AddOffsetsToTxn (T-212).
    pub fn add_to_txn(
        &self,
        id: TransactionalId,
        producer: Producer,
        addition: TxnAddition,
        client: Option<TxnSender>,
    ) -> impl Future<Output = Result<(), Refusal>> {
        self.add(id, producer, addition, client, false)
    }

    /// Like [`add_to_txn`](Self::add_to_txn). An addition `is_implicit` if a Produce has caused it.
    pub async fn add(
        &self,
        id: TransactionalId,
        producer: Producer,
        addition: TxnAddition,
        client: Option<TxnSender>,
        is_implicit: bool,
    ) -> Result<(), Refusal> {
        if let TxnAddition::Parts(parts) = &addition
            && self.router().partitions.is_full_of_producers()
        {
            Box::pin(self.admit_producer(producer, parts.iter().copied().collect())).await?;
        }
        self.request(Command::Add { id, producer, addition, client, is_implicit }).await.map(drop)
    }

    /// A marker makes a partition remember its producer, and cannot be refused. So the limit applies before that.
    async fn admit_producer(&self, producer: Producer, parts: Vec<PartitionId>) -> Result<(), Refusal> {
        let router = Arc::clone(self.router());
        let is_refused = move || parts.into_iter().any(|part| router.partitions.refuses_producer(part, producer));
        match crate::waiting::futures::blocking(is_refused).await {
            Ok(false) => Ok(()),
            Ok(true) => Err(Refusal::PolicyViolation),
            Err(_stopping) => Err(Refusal::NotCoordinator),
        }
    }

    /// Checks that a partition is in the producer's open transaction, and has its grant sent again if so (T-222).
    pub async fn verify_in_txn(
        &self,
        id: TransactionalId,
        producer: Producer,
        part: PartitionId,
    ) -> Result<(), Refusal> {
        self.request(Command::Verify { id, producer, part }).await.map(drop)
    }

    /// Records the new address of a producer whose transaction was open at startup, on its first request. Call this
    /// before executing the request, so that a later takeover of the id reports the right client.
    pub fn record_reconnect(
        &self,
        id: &TransactionalId,
        producer: Producer,
        client: impl FnOnce() -> Option<Arc<TxnClient>>,
    ) {
        if !self.connected().expected.is_first_request(id, producer) {
            return;
        }
        if let Some(client) = client() {
            self.notify(Command::Reconnected { id: id.clone(), producer, client });
        }
    }

    /// TxnOffsetCommit (T-242 to T-244).
    pub async fn stage_offsets(&self, stage: StageOffsets) -> Result<(), Refusal> {
        self.record_reconnect(&stage.id, stage.producer, || Some(Arc::clone(&stage.client.as_ref()?.client)));
        self.request(Command::StageOffsets(stage)).await.map(drop)
    }

    /// EndTxn (T-253). Returns the producer id and epoch for the next transaction.
    /// `coordinator/end_txn.rs` describes what happens until the reply.
    pub async fn end_txn(
        &self,
        id: TransactionalId,
        producer: Producer,
        outcome: Outcome,
        protocol: TxnProtocol,
        client: Option<TxnSender>,
    ) -> Result<Producer, Refusal> {
        self.record_reconnect(&id, producer, || Some(Arc::clone(&client.as_ref()?.client)));
        let reply = self.request(Command::EndTxn { id, producer, outcome, protocol, client }).await?;
        Ok(if let Reply::Producer(next) = reply { next } else { producer })
    }
}

// ---- Groups and offsets ----

impl Broker {
    /// Returns a member id that was never used before (G-414).
    pub fn new_member_id(&self, prefix: &str) -> MemberId {
        MemberId::from(format!("{prefix}-{}", uuid::Uuid::new_v4()))
    }

    /// JoinGroup. A refusal by the group is part of the `Ok` value.
    pub async fn join(&self, group: GroupId, join: JoinRequest) -> Result<JoinReply, Refusal> {
        match self.request_group(Command::Join(group, Box::new(join))).await? {
            GroupReply::Joined(reply) => Ok(reply),
            GroupReply::Synced(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// SyncGroup. A refusal by the group is part of the `Ok` value.
    pub async fn sync(&self, group: GroupId, sync: SyncRequest) -> Result<SyncReply, Refusal> {
        match self.request_group(Command::Sync(group, sync)).await? {
            GroupReply::Synced(reply) => Ok(reply),
            GroupReply::Joined(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// Heartbeat (G-451).
    pub async fn heartbeat(&self, group: GroupId, claim: MemberClaim) -> Result<(), Refusal> {
        match self.request_group(Command::Heartbeat(group, claim)).await? {
            GroupReply::Heartbeat(verdict) => verdict,
            GroupReply::Joined(_) | GroupReply::Synced(_) | GroupReply::Left(_) => Err(Refusal::NotCoordinator),
        }
    }

    /// See [`Command::RenewSession`].
    pub fn renew_session(&self, group: GroupId, member: MemberId) {
        self.notify(Command::RenewSession(group, member));
    }

    /// LeaveGroup, with a result for each member.
    pub async fn leave(&self, group: GroupId, leaving: Vec<LeavingMember>) -> Result<Vec<LeaveReply>, Refusal> {
        match self.request_group(Command::Leave(group, leaving)).await? {
            GroupReply::Left(left) => Ok(left),
            GroupReply::Joined(_) | GroupReply::Synced(_) | GroupReply::Heartbeat(_) => Err(Refusal::NotCoordinator),
        }
    }

    async fn request_group(&self, command: Command) -> Result<GroupReply, Refusal> {
        Ok(*expect_reply!(Reply::Group, self.request(command).await?)?)
    }

    /// OffsetCommit (O-606, O-607). That of a group's member has no author.
    pub async fn commit_offsets(&self, by: Option<&ChangeAuthor>, commit: CommitOffsets) -> Result<(), Refusal> {
        self.request(Command::CommitOffsets(commit).by(by)).await.map(drop)
    }

    /// OffsetFetch for one group. `None` means all of its partitions.
    pub async fn fetch_offsets(
        &self,
        group: GroupId,
        member: Option<MemberClaim>,
        parts: Option<Vec<PartitionId>>,
        require_stable: bool,
    ) -> Result<Vec<(PartitionId, OffsetLookup)>, Refusal> {
        expect_reply!(
            Reply::Offsets,
            self.request(Command::FetchOffsets { group, member, parts, require_stable }).await?
        )
    }
}

// ---- Topic settings ----

/// The entries of deleted topics are dropped when the cache has this many more entries than there are topics.
const SLACK: usize = 64;

/// Caches the effective settings of each topic, so that they are not computed for every request.
#[derive(Default)]
struct SettingsCache(RwLock<SortedMap<TopicId, CacheEntry>>);

type CacheEntry = (Arc<Topic>, Arc<LogSettings>);

impl SettingsCache {
    /// A changed topic is a new `Arc`, so comparing pointers detects a stale entry.
    fn get(
        &self,
        topic: &Arc<Topic>,
        levels: &BrokerConfigLevels,
        catalog: impl FnOnce() -> Arc<Catalog>,
    ) -> Arc<LogSettings> {
        if let Some((cached, settings)) = self.0.read().get(&topic.id)
            && Arc::ptr_eq(cached, topic)
        {
            return Arc::clone(settings);
        }
        let settings = Arc::new(topic.settings.in_effect(levels));
        let mut all = self.0.write();
        all.insert(topic.id, (Arc::clone(topic), Arc::clone(&settings)));
        let catalog = catalog();
        if all.len() > catalog.len().saturating_add(SLACK) {
            all.retain(|id, _| catalog.topic_by_id(*id).is_some());
        }
        settings
    }
}
