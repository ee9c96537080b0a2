//! Who has to be asked: bootstrap, leaders of partitions, coordinators of groups and transactions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::{Instant, sleep};

use super::connection::{Connection, Stream, named};
use super::{ClientError, Security, dial};
use crate::config::HostPort;

/// How long it is waited before something is asked again that may pass by itself.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// How long an address may take to be connected to.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// One partition of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionName {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its number.
    pub index: i32,
}

impl PartitionName {
    /// That partition of that topic.
    #[must_use]
    pub fn new(topic: &str, index: i32) -> Self {
        Self { topic: Arc::from(topic), index }
    }
}

/// Who has to be asked.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recipient {
    /// Any broker.
    AnyBroker,
    /// One broker, by its number.
    Node(i32),
    /// The leader of a partition.
    Leader(PartitionName),
    /// The coordinator of a group.
    Group(String),
    /// The coordinator of a transactional id.
    Transactions(String),
}

/// Where a client connects first, and how it secures all its connections.
#[derive(Clone, Default)]
pub struct Bootstrap {
    /// They are tried in this order.
    pub addresses: Vec<HostPort>,
    /// TLS and SASL.
    pub security: Security,
}

/// A client's view of a cluster, with at most one connection to each of its brokers.
pub struct Cluster {
    bootstrap: Bootstrap,
    client_id: String,
    patience: Duration,
    nodes: BTreeMap<i32, HostPort>,
    found: BTreeMap<Recipient, i32>,
    open: BTreeMap<i32, Connection>,
    is_pinned: bool,
}

/// The node that stands for whichever bootstrap address answered.
const BOOTSTRAP_NODE: i32 = -1;

impl Cluster {
    /// Connects to the first of these addresses that answers. `patience` is how long any answer may take, and how
    /// long something is asked again that may pass by itself.
    ///
    /// # Errors
    /// Why none of them answers.
    pub async fn connect(bootstrap: &Bootstrap, client_id: &str, patience: Duration) -> Result<Self, ClientError> {
        let mut own = Self::new(bootstrap.clone(), client_id, patience);
        own.connection(BOOTSTRAP_NODE).await?;
        Ok(own)
    }

    /// Sends every request over a stream to a single broker, and never connects by itself.
    ///
    /// # Errors
    /// No broker answers on it.
    pub async fn over(stream: impl Stream + 'static, client_id: &str, patience: Duration) -> Result<Self, ClientError> {
        let open = BTreeMap::from([(BOOTSTRAP_NODE, Connection::open(Box::new(stream), client_id, patience).await?)]);
        Ok(Self { open, is_pinned: true, ..Self::new(Bootstrap::default(), client_id, patience) })
    }

    fn new(bootstrap: Bootstrap, client_id: &str, patience: Duration) -> Self {
        let (nodes, found, open) = Default::default();
        Self { bootstrap, client_id: client_id.to_owned(), patience, nodes, found, open, is_pinned: false }
    }

    /// Asks whoever has to be asked. An error code in the answer is for the caller to see.
    ///
    /// # Errors
    /// Nobody to ask, no answer, or one that is none.
    pub async fn call<R: Request>(
        &mut self,
        whom: &Recipient,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let node = self.find(whom).await?;
        self.call_node(node, versions, request).await
    }

    /// Asks until the answer's code is 0, as long as it is one that passes by itself.
    ///
    /// # Errors
    /// As [`Self::call`], or refused for good, or for as long as the patience lasts.
    pub async fn call_with_retry<R: Request>(
        &mut self,
        whom: &Recipient,
        versions: RangeInclusive<i16>,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let deadline = Instant::now() + self.patience;
        loop {
            let refusal = match self.call(whom, versions.clone(), request).await {
                Ok(answer) => match code(&answer) {
                    0 => return Ok(answer),
                    code => ClientError::Refused { what: named::<R>(), code },
                },
                Err(failure) => failure,
            };
            // Whoever does not answer may have been replaced, too.
            self.forget(whom);
            if !refusal.code().is_some_and(is_retriable) || Instant::now() >= deadline {
                return Err(refusal);
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    pub(super) async fn call_node<R: Request>(
        &mut self,
        node: i32,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let answered = self.connection(node).await?.call(versions, request).await;
        if answered.is_err() {
            self.open.remove(&node);
        }
        answered
    }

    /// Whether who has to be asked serves such requests in any version.
    pub(super) async fn serves<R: Request>(&mut self, whom: &Recipient) -> Result<bool, ClientError> {
        let node = self.find(whom).await?;
        Ok(self.connection(node).await?.serves::<R>())
    }

    /// What is known of the cluster and, if a topic is named, of its partitions.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub async fn metadata(&mut self, topic: Option<&str>) -> Result<MetadataResponse, ClientError> {
        let named = |name: &str| MetadataRequestTopic::default().with_name(Some(text(name).into()));
        self.fetch_metadata(Some(topic.map(named).into_iter().collect())).await
    }

    /// What is known of the cluster and of these topics, or of all; who leads their partitions is remembered.
    pub(super) async fn fetch_metadata(
        &mut self,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<MetadataResponse, ClientError> {
        let request = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
        let answer = self.call_node(BOOTSTRAP_NODE, 4..=9, &request).await?;
        self.nodes = answer.brokers.iter().map(|node| (node.node_id.0, address(&node.host, node.port))).collect();
        for topic in &answer.topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            let led = topic.partitions.iter().filter(|own| own.error_code == 0 && own.leader_id.0 >= 0);
            let led =
                led.map(|own| (Recipient::Leader(PartitionName::new(name, own.partition_index)), own.leader_id.0));
            self.found.extend(led);
        }
        Ok(answer)
    }

    /// All nodes that are known, which metadata says.
    pub(super) fn nodes(&self) -> Vec<i32> {
        self.nodes.keys().copied().collect()
    }

    /// The node that has to be asked, found if it is not known.
    pub(super) async fn find(&mut self, whom: &Recipient) -> Result<i32, ClientError> {
        if self.is_pinned {
            return Ok(BOOTSTRAP_NODE);
        }
        if let Some(node) = self.found.get(whom) {
            return Ok(*node);
        }
        let node = match whom {
            Recipient::AnyBroker => return Ok(BOOTSTRAP_NODE),
            Recipient::Node(node) => return Ok(*node),
            Recipient::Leader(part) => self.find_leader(part).await?,
            Recipient::Group(id) => self.find_coordinator(id, 0).await?,
            Recipient::Transactions(id) => self.find_coordinator(id, 1).await?,
        };
        self.found.insert(whom.clone(), node);
        Ok(node)
    }

    /// Finds out again, next time, who has to be asked.
    pub(super) fn forget(&mut self, whom: &Recipient) {
        self.found.remove(whom);
    }

    async fn find_leader(&mut self, part: &PartitionName) -> Result<i32, ClientError> {
        const WHAT: &str = "Metadata";
        let answer = self.metadata(Some(&part.topic)).await?;
        let topic = answer.topics.first().ok_or_else(|| ClientError::protocol(WHAT, "the topic is left out"))?;
        let own = topic.partitions.iter().find(|own| own.partition_index == part.index);
        let code = match own {
            Some(own) if own.error_code == 0 && own.leader_id.0 >= 0 => return Ok(own.leader_id.0),
            Some(own) if own.error_code != 0 => own.error_code,
            Some(_) | None if topic.error_code != 0 => topic.error_code,
            Some(_) => LEADER_NOT_AVAILABLE,
            None => UNKNOWN_TOPIC_OR_PARTITION,
        };
        Err(ClientError::Refused { what: WHAT, code })
    }

    async fn find_coordinator(&mut self, key: &str, kind: i8) -> Result<i32, ClientError> {
        let request = FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind);
        let answer = self.call_node(BOOTSTRAP_NODE, 1..=3, &request).await?;
        if answer.error_code != 0 {
            return Err(ClientError::Refused { what: "FindCoordinator", code: answer.error_code });
        }
        self.nodes.insert(answer.node_id.0, address(&answer.host, answer.port));
        Ok(answer.node_id.0)
    }

    async fn connection(&mut self, node: i32) -> Result<&mut Connection, ClientError> {
        if !self.open.contains_key(&node) {
            let connection = self.dial(node).await?;
            self.open.insert(node, connection);
        }
        self.open.get_mut(&node).ok_or_else(|| ClientError::Unreachable("no connection".to_owned()))
    }

    async fn dial(&self, node: i32) -> Result<Connection, ClientError> {
        let known = self.nodes.get(&node).filter(|_| !self.is_pinned).map(std::slice::from_ref);
        let mut last = ClientError::Unreachable(format!("the cluster does not say where node {node} is"));
        for at in known.unwrap_or(if node == BOOTSTRAP_NODE { &self.bootstrap.addresses } else { &[] }) {
            match self.dial_at(at).await {
                Ok(connection) => return Ok(connection),
                Err(failure) => last = failure,
            }
        }
        Err(last)
    }

    async fn dial_at(&self, at: &HostPort) -> Result<Connection, ClientError> {
        let (_, socket) = dial::connect_to(at, CONNECT_TIMEOUT.min(self.patience)).await?;
        let security = &self.bootstrap.security;
        let stream = security.encrypt(&at.host, socket, self.patience).await?;
        let mut connection = Connection::open(stream, &self.client_id, self.patience).await?;
        if let Some(login) = &security.login {
            connection.log_in(login.clone()).await?;
        }
        Ok(connection)
    }
}

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const LEADER_NOT_AVAILABLE: i16 = 5;

/// Whether a refusal is one that passes by itself: leaders and coordinators that move or load, an earlier transaction
/// whose markers are still being written, offsets that wait for them, a broker that has no room yet.
const fn is_retriable(code: i16) -> bool {
    matches!(code, UNKNOWN_TOPIC_OR_PARTITION | LEADER_NOT_AVAILABLE | 6 | 7 | 14 | 15 | 16 | 51 | 56 | 88)
}

fn address(host: &str, port: i32) -> HostPort {
    HostPort::new(host, u16::try_from(port).unwrap_or(0))
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
