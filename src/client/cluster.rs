//! Routes requests to bootstrap brokers, partition leaders and coordinators, and retries them.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::{Instant, sleep};

use oncelog_config::HostPort;
use oncelog_engine::SortedMap;

use super::codes::{LEADER_NOT_AVAILABLE, UNKNOWN_TOPIC_OR_PARTITION};
use super::connection::{Boxed, BrokerConnection, BrokerStream, named};
use super::{ClientError, ClientSecurity, dial};

pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(20);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionName {
    pub topic: Arc<str>,
    pub index: i32,
}

impl PartitionName {
    pub fn new(topic: &str, index: i32) -> Self {
        Self { topic: Arc::from(topic), index }
    }
}

/// The broker that a request must be sent to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestRecipient {
    AnyBroker,
    Node(i32),
    Leader(PartitionName),
    /// The coordinator of a group.
    Group(String),
    /// The coordinator of a transactional id.
    Transactions(String),
}

/// The bootstrap addresses, and the security settings for all connections.
#[derive(Clone, Default)]
pub struct BootstrapOptions {
    /// The addresses are tried in this order.
    pub addresses: Vec<HostPort>,
    pub security: ClientSecurity,
}

/// A client's view of a cluster, with at most one connection to each broker.
///
/// This file connects, routes and retries. After [`Self::connect`], the requests can be used in any order. They are
/// grouped by job: `topics` and `groups` describe, `admin` creates and deletes, `access` manages users and ACLs,
/// `membership` joins groups and commits offsets, and `reader` fetches.
pub struct ClusterClient {
    bootstrap: BootstrapOptions,
    client_id: String,
    pub(super) request_timeout: Duration,
    nodes: SortedMap<i32, HostPort>,
    node_ids: SortedMap<RequestRecipient, i32>,
    open: SortedMap<i32, BrokerConnection>,
    is_pinned: bool,
}

/// The node id that stands for the bootstrap connection.
const BOOTSTRAP_NODE: i32 = -1;

impl ClusterClient {
    /// Connects to the first bootstrap address that responds. `request_timeout` limits the wait for each response, and
    /// also how long retriable errors are retried.
    pub async fn connect(
        bootstrap: &BootstrapOptions,
        client_id: &str,
        request_timeout: Duration,
    ) -> Result<Self, ClientError> {
        let mut cluster = Self::new(bootstrap.clone(), client_id, request_timeout);
        cluster.connection(BOOTSTRAP_NODE).await?;
        Ok(cluster)
    }

    /// Creates a client that sends every request over `stream` to a single broker, and opens no connections.
    pub async fn over(
        stream: impl BrokerStream + 'static,
        client_id: &str,
        request_timeout: Duration,
    ) -> Result<Self, ClientError> {
        let open = SortedMap::from([(
            BOOTSTRAP_NODE,
            BrokerConnection::open(Box::new(stream), client_id, request_timeout).await?,
        )]);
        Ok(Self { open, is_pinned: true, ..Self::new(BootstrapOptions::default(), client_id, request_timeout) })
    }

    fn new(bootstrap: BootstrapOptions, client_id: &str, request_timeout: Duration) -> Self {
        let (nodes, node_ids, open) = Default::default();
        Self { bootstrap, client_id: client_id.to_owned(), request_timeout, nodes, node_ids, open, is_pinned: false }
    }

    pub fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Sends one request. The caller must check the error codes in the response.
    pub async fn call<R: Request>(
        &mut self,
        recipient: &RequestRecipient,
        versions: RangeInclusive<i16>,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let node = self.find(recipient).await?;
        self.call_node(node, versions, request).await
    }

    /// Sends a request until `code` returns 0 for the response. Only retriable codes are retried, up to the timeout.
    pub(crate) async fn call_with_retry<R: Request>(
        &mut self,
        recipient: &RequestRecipient,
        versions: RangeInclusive<i16>,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let deadline = Instant::now() + self.request_timeout;
        loop {
            let refusal = match self.call(recipient, versions.clone(), request).await {
                Ok(response) => match code(&response) {
                    0 => return Ok(response),
                    code => ClientError::Refused { what: named::<R>(), code },
                },
                Err(failure) => failure,
            };
            // A leader or coordinator that does not respond may have moved too.
            self.forget(recipient);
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
        let result = self.connection(node).await?.call(versions, request).await;
        if result.is_err() {
            self.open.remove(&node);
        }
        result
    }

    /// See [`BrokerConnection::mute`].
    pub(super) fn mute(&mut self, node: i32, throttle_time_ms: i32) {
        if let Some(connection) = self.open.get_mut(&node) {
            connection.mute(throttle_time_ms);
        }
    }

    /// Returns whether the recipient supports any version of this request.
    pub(super) async fn serves<R: Request>(&mut self, recipient: &RequestRecipient) -> Result<bool, ClientError> {
        let node = self.find(recipient).await?;
        Ok(self.connection(node).await?.serves::<R>())
    }

    /// Fetches the metadata of the cluster and, optionally, of one topic.
    pub async fn metadata(&mut self, topic: Option<&str>) -> Result<MetadataResponse, ClientError> {
        let named = |name: &str| MetadataRequestTopic::default().with_name(Some(text(name).into()));
        self.fetch_metadata(Some(topic.map(named).into_iter().collect())).await
    }

    /// Fetches the metadata of these topics (`None` means all), and caches the nodes and partition leaders.
    pub(super) async fn fetch_metadata(
        &mut self,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<MetadataResponse, ClientError> {
        self.metadata_from(BOOTSTRAP_NODE, 4..=9, topics).await
    }

    /// Asks one broker. An answer without brokers is no answer: Kafka gives it until it has heard from its controller.
    pub(super) async fn metadata_from(
        &mut self,
        node: i32,
        versions: RangeInclusive<i16>,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<MetadataResponse, ClientError> {
        let request = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
        let response = self.call_node(node, versions, &request).await?;
        if response.brokers.is_empty() {
            return Err(ClientError::Unreachable("the broker is still starting: it knows no broker yet".to_owned()));
        }
        self.nodes = response.brokers.iter().map(|node| (node.node_id.0, address(&node.host, node.port))).collect();
        for topic in &response.topics {
            let name = topic.name.as_ref().map_or("", |name| name.as_str());
            let led =
                topic.partitions.iter().filter(|partition| partition.error_code == 0 && partition.leader_id.0 >= 0);
            let led = led.map(|partition| {
                (RequestRecipient::Leader(PartitionName::new(name, partition.partition_index)), partition.leader_id.0)
            });
            self.node_ids.extend(led);
        }
        Ok(response)
    }

    /// Returns the ids of the cached nodes.
    pub(super) fn nodes(&self) -> Vec<i32> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the recipient's node id, and looks it up if it is not cached.
    pub(super) fn find<'a>(&'a mut self, recipient: &'a RequestRecipient) -> Boxed<'a, i32> {
        Box::pin(async move {
            if self.is_pinned {
                return Ok(BOOTSTRAP_NODE);
            }
            if let Some(node) = self.node_ids.get(recipient) {
                return Ok(*node);
            }
            let node = match recipient {
                RequestRecipient::AnyBroker => return Ok(BOOTSTRAP_NODE),
                RequestRecipient::Node(node) => return Ok(*node),
                RequestRecipient::Leader(part) => self.find_leader(part).await?,
                RequestRecipient::Group(id) => self.find_coordinator(id, 0).await?,
                RequestRecipient::Transactions(id) => self.find_coordinator(id, 1).await?,
            };
            self.node_ids.insert(recipient.clone(), node);
            Ok(node)
        })
    }

    /// Removes the recipient's node id from the cache.
    pub(super) fn forget(&mut self, recipient: &RequestRecipient) {
        self.node_ids.remove(recipient);
    }

    async fn find_leader(&mut self, part: &PartitionName) -> Result<i32, ClientError> {
        const API: &str = "Metadata";
        let response = self.metadata(Some(&part.topic)).await?;
        let topic =
            response.topics.first().ok_or_else(|| ClientError::protocol(API, "the response omits the topic"))?;
        let partition = topic.partitions.iter().find(|partition| partition.partition_index == part.index);
        let code = match partition {
            Some(partition) if partition.error_code == 0 && partition.leader_id.0 >= 0 => {
                return Ok(partition.leader_id.0);
            }
            Some(partition) if partition.error_code != 0 => partition.error_code,
            Some(_) | None if topic.error_code != 0 => topic.error_code,
            Some(_) => LEADER_NOT_AVAILABLE,
            None => UNKNOWN_TOPIC_OR_PARTITION,
        };
        Err(ClientError::Refused { what: API, code })
    }

    async fn find_coordinator(&mut self, key: &str, kind: i8) -> Result<i32, ClientError> {
        let request = FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind);
        let response = self.call_node(BOOTSTRAP_NODE, 1..=3, &request).await?;
        if response.error_code != 0 {
            return Err(ClientError::Refused { what: "FindCoordinator", code: response.error_code });
        }
        self.nodes.insert(response.node_id.0, address(&response.host, response.port));
        Ok(response.node_id.0)
    }

    async fn connection(&mut self, node: i32) -> Result<&mut BrokerConnection, ClientError> {
        if !self.open.contains_key(&node) {
            let connection = self.dial(node).await?;
            self.open.insert(node, connection);
        }
        self.open.get_mut(&node).ok_or_else(|| ClientError::Unreachable("no connection".to_owned()))
    }

    fn dial(&self, node: i32) -> Boxed<'_, BrokerConnection> {
        Box::pin(async move {
            let known = self.nodes.get(&node).filter(|_| !self.is_pinned).map(std::slice::from_ref);
            let mut last = ClientError::Unreachable(format!("the metadata has no address for node {node}"));
            let addresses = known.unwrap_or(if node == BOOTSTRAP_NODE { &self.bootstrap.addresses } else { &[] });
            for (tried, at) in (1..).zip(addresses) {
                let dialed = if tried < addresses.len() { self.dial_serving(at).await } else { self.dial_at(at).await };
                match dialed {
                    Ok(connection) => return Ok(connection),
                    Err(failure) => last = failure,
                }
            }
            Err(last)
        })
    }

    /// A broker that has lost its database takes connections, but answers no Metadata request.
    async fn dial_serving(&self, at: &HostPort) -> Result<BrokerConnection, ClientError> {
        let mut connection = self.dial_at(at).await?;
        connection.call(1..=9, &MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
        Ok(connection)
    }

    async fn dial_at(&self, at: &HostPort) -> Result<BrokerConnection, ClientError> {
        let (_, socket) = dial::connect_to(at, CONNECT_TIMEOUT.min(self.request_timeout)).await?;
        let security = &self.bootstrap.security;
        let stream = security.encrypt(&at.host, socket, self.request_timeout).await?;
        let mut connection = BrokerConnection::open(stream, &self.client_id, self.request_timeout).await?;
        if let Some(login) = &security.login {
            connection.log_in(login.clone()).await?;
        }
        if !self.nodes.is_empty() {
            connection.expect_acceptance();
        }
        Ok(connection)
    }
}

/// Returns whether an error is temporary: a leader or coordinator is moving or loading, the request timed out, too
/// few replicas are in sync, an earlier transaction's markers are pending, offsets wait for those markers, or
/// the broker's disk is full.
pub(super) const fn is_retriable(code: i16) -> bool {
    matches!(code, UNKNOWN_TOPIC_OR_PARTITION | LEADER_NOT_AVAILABLE | 6 | 7 | 14 | 15 | 16 | 19 | 51 | 56 | 88)
}

fn address(host: &str, port: i32) -> HostPort {
    HostPort::new(host, u16::try_from(port).unwrap_or(0))
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
