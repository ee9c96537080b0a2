//! The backend of the console's API. All work here is started by a request, so an unused console costs nothing.

mod access;
mod broker;
mod changes;
mod counts;
mod groups;
mod history;
mod items;
mod live;
mod outcomes;
mod records;
pub(super) mod rights;
mod scan;
mod send;
mod topics;

use std::sync::Arc;

use hyper::StatusCode;
use serde::Serialize;
use tokio::sync::{Mutex, Semaphore};

use super::Ops;
use crate::clock::Clock;
use crate::config::Config;
use crate::engine::catalog::Topic;
use crate::engine::{PartitionId, Refusal};
use crate::http::console::requests::{Change, Query};
use crate::http::console::{ApiError, ApiReply, Backend};
use crate::http::v1::Requester;
use crate::http::{Admin, Caller, Pending};
use crate::net::Network;
use crate::runtime::broker::Broker;
use crate::runtime::history::History;

const HISTORY_BYTES: usize = 5 << 20;

type ApiResult = Result<ApiReply, ApiError>;

/// Implements the console's [`Backend`].
///
/// A query enters at `execute_query` and a change at `execute_change`. Both check `rights` first, and then call the
/// module of the resource: `broker`, `topics` (with `counts`), `groups`, `history`, `access`, `send`, `records` or
/// `live`. The last two read rows with `scan`, and then find each row's transaction with `outcomes`.
pub(in crate::server) struct Console {
    ops: Arc<Ops>,
    broker: Arc<Broker>,
    network: Arc<Network>,
    scans: records::Scans,
    streams: Arc<Semaphore>,
    counts: counts::Counts,
    sizes: Mutex<Option<topics::Sizes>>,
    /// Locked from choosing a transactional id until its transaction is open, so that no two requests choose the same
    /// id.
    sending: Mutex<()>,
}

/// An empty history that fits the broker's memory.
pub(in crate::server) fn history(config: &Config, clock: &Clock) -> Arc<History> {
    Arc::new(History::new(clock.clone(), HISTORY_BYTES.min(memory_bytes(config) / 128)))
}

fn memory_bytes(config: &Config) -> usize {
    usize::try_from(config.memory.limit_bytes).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX)
}

impl Console {
    pub(in crate::server) fn new(ops: Arc<Ops>, network: Arc<Network>) -> Self {
        Self {
            broker: Arc::clone(&ops.broker),
            scans: records::Scans::within(memory_bytes(&ops.config)),
            streams: Arc::new(Semaphore::new(live::MAX_STREAMS)),
            counts: counts::Counts::default(),
            sizes: Mutex::default(),
            sending: Mutex::default(),
            ops,
            network,
        }
    }

    async fn execute_query(self: Arc<Self>, query: Query, caller: &Caller) -> ApiResult {
        rights::to_query(caller, &query)?;
        match query {
            Query::Broker => self.get_broker(caller).await,
            Query::Listeners => Ok(ApiReply::Json(
                StatusCode::OK,
                serde_json::to_vec(&self.ops.listeners()).map_err(ApiError::internal)?,
            )),
            Query::Access(listing) => self.blocking(move |console| console.get_access(&listing)).await?,
            Query::Topics(listing) => self.list_topics(&listing, caller).await,
            Query::Topic(name) => self.get_topic(&name, caller).await,
            Query::Records { topic, partition, from, rows } => {
                self.list_records(&topic, partition, from, rows, caller).await
            }
            Query::Record(at) => self.get_record(&at, caller).await,
            Query::Download(at, field) => self.download(at, field).await,
            Query::Live { topic, partition, cut, resume } => self.follow(&topic, partition, cut, resume, caller).await,
            Query::Readers { topic, partition } => self.list_readers(&topic, partition, caller).await,
            Query::Groups(listing) => self.list_groups(&listing, caller).await,
            Query::Group(id) => self.get_group(&id, caller).await,
            Query::Transactions(filter) => self.reply(self.ops.transactions(filter, caller.clone()).await?),
            Query::Transaction(id) => self.get_transaction(id, caller).await,
            Query::Blocked => self.reply(self.ops.blocked(caller.clone()).await?),
            Query::Fencings { limit } => self.list_fencings(limit, caller),
        }
    }

    fn reply(&self, body: impl Serialize) -> ApiResult {
        Ok(ApiReply::Json(StatusCode::OK, self.json(body)?))
    }

    /// Adds the broker's time to every response, because pages compute ages from it.
    fn json(&self, body: impl Serialize) -> Result<Vec<u8>, ApiError> {
        #[derive(Serialize)]
        struct Stamped<T> {
            now_unix_ms: i64,
            #[serde(flatten)]
            body: T,
        }
        serde_json::to_vec(&Stamped { now_unix_ms: self.now_ms(), body }).map_err(ApiError::internal)
    }

    fn now_ms(&self) -> i64 {
        self.broker.clock().now().wall_ms
    }

    fn topic(&self, name: &str) -> Result<Arc<Topic>, ApiError> {
        self.broker
            .catalog()
            .topic(name)
            .cloned()
            .ok_or_else(|| ApiError::unknown(format!("There is no topic {name}.")))
    }

    fn part(&self, topic: &str, index: i32) -> Result<PartitionId, ApiError> {
        self.topic(topic)?.part(index).ok_or_else(|| ApiError::unknown(format!("{topic} has no partition {index}.")))
    }

    /// One partition of a topic or all of them, with their indexes.
    fn parts(&self, topic: &str, index: Option<i32>) -> Result<Vec<(i32, PartitionId)>, ApiError> {
        match index {
            Some(index) => Ok(vec![(index, self.part(topic, index)?)]),
            None => Ok(self.topic(topic)?.numbered_parts().collect()),
        }
    }

    /// Runs file reads and slow work on a thread that serves no Kafka client.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let console = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&console)).await.map_err(ApiError::internal)
    }
}

impl Backend for Console {
    fn query(self: Arc<Self>, query: Query, caller: Caller) -> Pending<'static, ApiResult> {
        Box::pin(async move { self.execute_query(query, &caller).await })
    }

    fn change(self: Arc<Self>, change: Change, requester: Requester, caller: Caller) -> Pending<'static, ApiResult> {
        // Rights are checked again, because they may have been revoked while a slow client sent the body.
        Box::pin(async move { self.execute_change(change, requester, &caller.renewed(&self.broker)?).await })
    }

    fn source_file(&self, path: &'static str) -> Option<Vec<u8>> {
        if !cfg!(debug_assertions) {
            return None;
        }
        // Without the source tree, the embedded file is served.
        std::fs::read_to_string(format!("{}/console/{path}", env!("CARGO_MANIFEST_DIR"))).map(String::into_bytes).ok()
    }
}

impl From<Refusal> for ApiError {
    #[expect(clippy::wildcard_enum_match_arm, reason = "errors that the console does not expect are reported by name")]
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::UnknownTopicOrPartition => Self::unknown("The topic has just been deleted."),
            Refusal::GroupIdNotFound => Self::unknown("There is no such group."),
            Refusal::OffsetOutOfRange => Self::unavailable("Records were deleted while they were read; try again."),
            Refusal::KafkaStorageError => Self::unavailable("The partition is damaged, or the disk is full."),
            Refusal::NotLeaderOrFollower => Self::unavailable("The partition is not open yet; try again."),
            Refusal::NotCoordinator => Self::unavailable("The broker is stopping, or its disk is full."),
            Refusal::NonEmptyGroup => Self::conflict("The group has running members. Stop them first."),
            Refusal::UnstableOffsetCommit => {
                Self::conflict("The group's offsets have changed meanwhile. Look at them again.")
            }
            _ => Self::conflict(format!("The broker refused it with {refusal}.")),
        }
    }
}
