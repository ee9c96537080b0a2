//! Reading logs. Readers use a partition's published view and its files, and bypass its owner.

pub mod aborted_reads;
pub mod codec_pool;
pub mod denials;
pub mod fetch_sessions;
mod inspect;
pub mod line_limit;
pub mod log_reads;
pub mod next_record;
mod open;
mod tail;
pub mod throttling;
pub mod transactions;
pub mod walk;

use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::watch;

use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::access::{AccessRules, AclPolicy, Permissions, Principal};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::{Offset, PartitionId, Refusal, TopicKey, history};
use oncelog_metrics::Metrics;

use crate::audit::ConnectedConsumers;
use crate::cluster::{ClusterMembership, FollowedLogs, Leadership, transfers};
use crate::messages::Command;
use crate::owners::faults::InjectedFaults;
use crate::policy::policy_of;
use crate::scheduler::router::Router;
use aborted_reads::AbortedReads;
use codec_pool::CodecPool;
use denials::Denials;
use fetch_sessions::FetchSessions;
use line_limit::LogLineLimit;
use log_reads::ReadLimits;
use throttling::Throttling;

/// All that a Fetch needs. A leader or a single node has one in its `Broker`, and a follower has nothing else.
///
/// In the order of a request: `fetch_sessions.rs`, then `denials.rs` and `throttling.rs` for its rights and its quota,
/// `open.rs`, `log_reads.rs` and `aborted_reads.rs`. The console reads through `inspect.rs` and `transactions.rs`, and the
/// history through `walk.rs`.
pub struct FetchReader {
    logs: LogSource,
    node_id: i32,
    clock: Clock,
    metrics: Arc<Metrics>,
    reads: ReadLimits,
    fetches: FetchSessions,
    codec_pool: CodecPool,
    /// Set if ACLs are enforced.
    policy: Option<AclPolicy>,
    denials: Denials,
    /// For each cause, the names in the lines about refused requests.
    pub refusals: LogLineLimit<Refusal, [String; 4]>,
    throttling: Throttling,
    consumers: ConnectedConsumers,
    aborted_reads: Arc<AbortedReads>,
    /// `None` on a follower, and unless fault injection is enabled.
    pub(crate) faults: Option<Arc<InjectedFaults>>,
    stopping: watch::Sender<bool>,
}

/// Whose logs are read.
pub enum LogSource {
    /// Those that this broker's owners write. A single node has no `leadership`.
    Own { router: Arc<Router>, leadership: Option<Arc<Leadership>> },
    /// The leader's, as far as this follower has them.
    Followed(Arc<ClusterMembership>),
}

impl FetchReader {
    pub fn new(logs: LogSource, config: &Config, clock: Clock, metrics: Arc<Metrics>) -> Self {
        let memory = &config.memory;
        let reads = ReadLimits::of(memory.answer_bytes);
        Self {
            logs,
            node_id: config.cluster.node_id,
            clock,
            aborted_reads: Arc::new(AbortedReads::new(Arc::clone(&metrics))),
            metrics,
            reads: if config.cluster.is_enabled {
                reads.with_downloads(2 * transfers(config).download_threads)
            } else {
                reads
            },
            fetches: FetchSessions::of(memory.session_bytes, config.net.max_fetch_sessions),
            codec_pool: CodecPool::of(memory.unpacking_bytes),
            policy: policy_of(&config.acl),
            denials: Denials::new(),
            refusals: LogLineLimit::new(),
            throttling: Throttling::new(config.net.quota_burst_ms()),
            consumers: ConnectedConsumers::default(),
            faults: None,
            stopping: watch::Sender::new(false),
        }
    }

    /// Returns the logs of a follower.
    pub fn followed(&self) -> Option<&FollowedLogs> {
        match &self.logs {
            LogSource::Own { .. } => None,
            LogSource::Followed(membership) => Some(&membership.logs),
        }
    }

    /// Returns `None` on a single node and on a follower.
    pub fn leadership(&self) -> Option<&Leadership> {
        match &self.logs {
            LogSource::Own { leadership, .. } => leadership.as_deref(),
            LogSource::Followed(_) => None,
        }
    }

    pub fn is_in_cluster(&self) -> bool {
        !matches!(self.logs, LogSource::Own { leadership: None, .. })
    }

    /// On a leader, waits for a frame that is formed after this call. An answer that a deposed leader could get wrong, such
    /// as a log's end or "out of range", must wait for that. Returns false if the broker is stopping.
    pub async fn confirm_lead(&self) -> bool {
        let LogSource::Own { router, leadership: Some(_) } = &self.logs else { return true };
        Box::pin(router.request(Command::Confirm)).await.is_ok()
    }

    /// Returns the topics as they are stored.
    pub fn catalog(&self) -> Arc<Catalog> {
        match &self.logs {
            LogSource::Own { router, .. } => router.catalog(),
            LogSource::Followed(membership) => membership.logs.catalog(),
        }
    }

    /// Returns the ACLs, credentials and quotas as they are stored.
    pub fn access(&self) -> Arc<AccessRules> {
        match &self.logs {
            LogSource::Own { router, .. } => router.access(),
            LogSource::Followed(membership) => {
                membership.rules().map(|rules| Arc::clone(&rules.access)).unwrap_or_default()
            }
        }
    }

    fn may_have_quotas(&self) -> bool {
        match &self.logs {
            LogSource::Own { router, .. } => router.has_quotas(),
            LogSource::Followed(_) => true,
        }
    }

    /// Whether ACLs are enforced.
    pub fn authorizes(&self) -> bool {
        self.policy.is_some()
    }

    /// Returns the current permissions of a principal that connects from this address.
    pub fn permissions(&self, principal: &Principal, address: IpAddr) -> Permissions {
        let Some(policy) = &self.policy else { return Permissions::unrestricted() };
        let permissions = Permissions::new(self.access(), policy, principal, address);
        let is_users = self.catalog().topic(history::TOPIC).is_some_and(|topic| !topic.is_history());
        if is_users { permissions.without_history() } else { permissions }
    }

    pub fn node_id(&self) -> i32 {
        self.node_id
    }

    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    pub fn codec_pool(&self) -> &CodecPool {
        &self.codec_pool
    }

    pub fn consumers(&self) -> &ConnectedConsumers {
        &self.consumers
    }

    pub fn is_probing(&self) -> bool {
        self.faults.as_ref().is_some_and(|faults| faults.probe().is_some())
    }

    /// Shows the probe the topic, partition and fetch offset of all partitions in a session, because a rewind can be
    /// absent from an incremental request. The iterator is not used unless the probe is armed.
    pub fn probe_fetch<'a>(&self, positions: impl Iterator<Item = (&'a TopicKey, i32, Offset)>) {
        let Some(mut probe) = self.faults.as_ref().and_then(|faults| faults.probe()) else { return };
        let catalog = self.catalog();
        for (key, index, offset) in positions {
            let topic = match key {
                TopicKey::Name(name) => catalog.topic(name.as_str()),
                TopicKey::Id(id) => catalog.topic_by_id(*id),
            };
            if let Some(part) = topic.and_then(|topic| topic.part(index)) {
                probe.note_fetch(part, offset);
            }
        }
    }

    /// Shows the probe a lookup of ListOffsets; see [`note_lookup`](oncelog_engine::probe::AbortProbe::note_lookup).
    pub fn probe_lookup(&self, part: PartitionId, end: Option<Offset>) {
        if let Some(mut probe) = self.faults.as_ref().and_then(|faults| faults.probe()) {
            probe.note_lookup(part, end);
        }
    }

    /// Wakes all tasks that wait in [`stopping`](Self::stopping).
    pub fn begin_shutdown(&self) {
        self.stopping.send_replace(true);
    }

    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Waits until shutdown begins.
    pub async fn stopping(&self) {
        // An error means that the broker is gone.
        let mut stopping = self.stopping.subscribe();
        drop(stopping.wait_for(|stopping| *stopping).await);
    }
}
