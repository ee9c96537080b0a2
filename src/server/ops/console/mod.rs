//! What the console shows and does. Everything here runs because somebody asks: there is no timer and no thread.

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
mod reset;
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
use crate::http::console::{ApiError, Backend, Reply};
use crate::http::v1::Requester;
use crate::http::{Admin, Caller, Pending};
use crate::net::Network;
use crate::runtime::broker::Broker;
use crate::runtime::history::History;

const HISTORY_BYTES: usize = 5 << 20;

type Answer = Result<Reply, ApiError>;

/// The broker as the console sees it.
pub(in crate::server) struct Console {
    ops: Arc<Ops>,
    broker: Arc<Broker>,
    edge: Arc<Network>,
    scans: records::Scans,
    streams: Arc<Semaphore>,
    counts: counts::Counts,
    sizes: Mutex<Option<topics::Sizes>>,
    /// Held from the choice of a transactional id until its transaction is open, so that no two requests take the same.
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
    pub(in crate::server) fn new(ops: Arc<Ops>, edge: Arc<Network>) -> Self {
        Self {
            broker: Arc::clone(&ops.broker),
            scans: records::Scans::within(memory_bytes(&ops.config)),
            streams: Arc::new(Semaphore::new(live::MAX_STREAMS)),
            counts: counts::Counts::default(),
            sizes: Mutex::default(),
            sending: Mutex::default(),
            ops,
            edge,
        }
    }

    async fn answer(self: Arc<Self>, query: Query, caller: &Caller) -> Answer {
        rights::to_query(caller, &query)?;
        match query {
            Query::Broker => self.show_broker(caller).await,
            Query::Listeners => {
                Ok(Reply::Json(StatusCode::OK, serde_json::to_vec(&self.ops.listeners()).map_err(ApiError::internal)?))
            }
            Query::Access(listing) => self.blocking(move |own| own.show_access(&listing)).await?,
            Query::Topics(listing) => self.list_topics(&listing, caller).await,
            Query::Topic(name) => self.show_topic(&name, caller).await,
            Query::Records { topic, partition, from, rows } => {
                self.list_records((&topic, partition), from, rows, caller).await
            }
            Query::Record(at) => self.show_record(&at, caller).await,
            Query::Download(at, field) => self.download(at, field).await,
            Query::Live { topic, partition, cut, resume } => {
                self.follow((&topic, partition), cut, resume, caller).await
            }
            Query::Readers { topic, partition } => self.list_readers(&topic, partition, caller).await,
            Query::Groups(listing) => self.list_groups(&listing, caller).await,
            Query::Group(id) => self.show_group(&id, caller).await,
            Query::Transactions(filter) => self.reply(self.ops.transactions(filter, caller.clone()).await?),
            Query::Transaction(id) => self.show_transaction(id, caller).await,
            Query::Blocked => self.reply(self.ops.blocked(caller.clone()).await?),
            Query::Fencings { limit } => self.list_fencings(limit, caller),
        }
    }

    fn reply(&self, body: impl Serialize) -> Answer {
        Ok(Reply::Json(StatusCode::OK, self.json(body)?))
    }

    /// Pages compute ages with the broker's clock, so every answer has its time.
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

    /// Runs what reads files or takes long on a thread that serves no Kafka client.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let console = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&console)).await.map_err(ApiError::internal)
    }
}

impl Backend for Console {
    fn query(self: Arc<Self>, query: Query, caller: Caller) -> Pending<'static, Answer> {
        Box::pin(async move { self.answer(query, &caller).await })
    }

    fn change(self: Arc<Self>, change: Change, who: Requester, caller: Caller) -> Pending<'static, Answer> {
        // A body that is sent slowly must not keep rights alive that were taken away meanwhile.
        Box::pin(async move { self.carry_out(change, who, &caller.renewed(&self.broker)?).await })
    }

    fn source_file(&self, path: &'static str) -> Option<Vec<u8>> {
        if !cfg!(debug_assertions) {
            return None;
        }
        // Where the source tree is not there, the packed file is served.
        std::fs::read_to_string(format!("{}/console/{path}", env!("CARGO_MANIFEST_DIR"))).map(String::into_bytes).ok()
    }
}

impl From<Refusal> for ApiError {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the console meets few of Kafka's errors; the others go by name"
    )]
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
