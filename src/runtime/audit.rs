//! The audit log of admin requests: one line for each change, with its author, written once the change is stored.
//!
//! The lines are made where the change is decided, and do not depend on the request's connection. So a client cannot
//! avoid them by leaving before the response. Every name in them is escaped, and none holds a secret.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::access::Principal;
use oncelog_engine::catalog::{Catalog, Reassignment, Topic, TopicSettings};
use oncelog_engine::coordinator::quotas::ChangedQuota;
use oncelog_engine::history::HistoryClient;
use oncelog_engine::partition::AdminMarker;
use oncelog_engine::quota::QuotaDirection;
use oncelog_engine::{Offset, Outcome, PartitionId, SortedMap, SortedSet, TransactionalId};

/// A line names at most this many partitions, and counts the others.
const NAMED_PARTITIONS: usize = 256;

/// Who asks for a change.
#[derive(Debug, Clone)]
pub struct ChangeAuthor {
    pub principal: Principal,
    /// `None` for the broker's own settings.
    pub address: Option<SocketAddr>,
    /// The name that a request to the console gives, with how it was admitted.
    pub operator: Option<String>,
    pub consuming: CommitterConsumes,
}

/// Whether the author of an offset commit reads records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitterConsumes {
    No,
    /// A client on its host does, with the same default client id. That may be another program.
    Perhaps,
    /// Moving a group's offsets forward is its routine, and gets no line.
    Yes,
}

impl ChangeAuthor {
    pub fn new(principal: Principal, address: SocketAddr) -> Self {
        Self { principal, address: Some(address), operator: None, consuming: CommitterConsumes::No }
    }

    /// The author of what the broker's settings declare.
    pub fn settings() -> Self {
        Self { principal: Principal::operator(), address: None, operator: None, consuming: CommitterConsumes::No }
    }
}

impl From<&ChangeAuthor> for HistoryClient {
    fn from(ChangeAuthor { principal, address, operator, .. }: &ChangeAuthor) -> Self {
        let user = (*principal != Principal::anonymous()).then(|| principal.as_str().to_owned());
        Self { user, client: None, address: address.map(|it| it.to_string()), operator: operator.clone() }
    }
}

/// The changes of one request.
#[derive(Debug)]
pub struct AuditLines {
    pub author: ChangeAuthor,
    pub changes: Vec<String>,
    /// For deleted topics in a cluster, the time that selects the state before.
    pub before_wall_ms: Option<i64>,
}

impl AuditLines {
    #[cold]
    pub fn write(&self) {
        let by = self.author.principal.as_str();
        let operator = self.author.operator.as_deref();
        let address = self.author.address.map(tracing::field::display);
        let restore_at = self.before_wall_ms.map(|wall_ms| tracing::field::display(timestamp(wall_ms)));
        for change in &self.changes {
            tracing::info!(target: "oncelog::audit", by, operator, address, restore_at, "{change}");
        }
    }
}

fn timestamp(wall_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(wall_ms).map_or_else(|_| wall_ms.to_string(), |time| format!("{time:.3}"))
}

// ---- What has changed ----

pub(crate) type Configs = SortedMap<String, String>;

/// A key that this release does not know came with an import, and its value could be a secret.
pub(crate) fn topic_configs(settings: &TopicSettings) -> Configs {
    let mut configs: Configs = settings.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    configs.extend(settings.unknown().map(|key| (key.to_owned(), "(hidden)".to_owned())));
    configs
}

/// For example `"t", partitions 3, configs [retention.ms="1000"]`.
pub(crate) fn topic(name: &str, partitions: i32, settings: &TopicSettings) -> String {
    let config = |(key, value): (String, String)| format!("{}={value:?}", key.escape_debug());
    let configs: Vec<String> = topic_configs(settings).into_iter().map(config).collect();
    format!("{name:?}, partitions {partitions}, configs [{}]", configs.join(", "))
}

/// Returns `None` if nothing has changed.
pub(crate) fn changed_configs(kind: &str, name: &str, before: &Configs, after: &Configs) -> Option<String> {
    let value = |configs: &Configs, key: &String| {
        configs.get(key).map_or("the default".to_owned(), |value| format!("{value:?}"))
    };
    let keys: SortedSet<&String> = before.keys().chain(after.keys()).collect();
    let changed = keys.into_iter().filter(|key| before.get(*key) != after.get(*key));
    let changes: Vec<String> = changed
        .map(|key| format!("{} from {} to {}", key.escape_debug(), value(before, key), value(after, key)))
        .collect();
    (!changes.is_empty()).then(|| format!("configs changed: {kind} {name:?}, {}", changes.join(", ")))
}

pub(crate) fn changed_quotas(ChangedQuota { entity, before, after }: &ChangedQuota) -> String {
    let mut changes = Vec::new();
    for direction in QuotaDirection::ALL {
        let old = before.of(direction);
        let new = after.of(direction);
        if old != new {
            changes.push(format!("{} from {} to {}", direction.key(), or_none(old), or_none(new)));
        }
    }
    format!("quotas changed: {entity}, {}", changes.join(", "))
}

/// Returns `None` if the topic has these lists stored already.
pub(crate) fn changed_replicas(topic: &Topic, Reassignment { lists, brokers, .. }: &Reassignment) -> Option<String> {
    let stored = topic.replicas.as_deref();
    let is_stored =
        |index: &i32, list: &Vec<i32>| stored.is_some_and(|stored| stored.assigned.get(index) == Some(list));
    let changed: Vec<_> = lists.iter().filter(|(index, list)| !is_stored(index, list)).collect();
    let named = name_partitions(&changed, |(index, after)| {
        Some(format!("partition {index} from {:?} to {after:?}", brokers.replicas_of(stored, *index)))
    });
    (!changed.is_empty()).then(|| format!("replicas changed: topic {:?}, {named}", topic.name.as_str()))
}

/// `id` is `None` for a producer that the coordinator does not know, such as that of a hanging transaction.
pub(crate) fn requested_markers(
    catalog: &Catalog,
    marker: &AdminMarker,
    id: Option<&TransactionalId>,
    parts: &[PartitionId],
) -> String {
    let outcome = match marker.outcome {
        Outcome::Abort => "abort",
        Outcome::Commit => "commit",
    };
    let id = id.map_or("none".to_owned(), |id| format!("{:?}", id.as_str()));
    let producer = marker.producer;
    let named = name_partitions(parts, |part| partition(catalog, *part));
    format!(
        "{outcome} requested: transactional id {id}, producer {}, epoch {}, partitions [{named}]",
        producer.id, producer.epoch
    )
}

/// A group's offset in one partition, before and after a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MovedOffset {
    pub(crate) part: PartitionId,
    pub(crate) before: Option<Offset>,
    pub(crate) after: Option<Offset>,
}

/// For example `t-0 from 7 to 2, t-1 from 5 to none`.
pub(crate) fn moved_offsets(catalog: &Catalog, moved: &[MovedOffset]) -> String {
    name_partitions(moved, |moved| {
        Some(format!("{} from {} to {}", partition(catalog, moved.part)?, or_none(moved.before), or_none(moved.after)))
    })
}

fn or_none(number: Option<i64>) -> String {
    number.map_or("none".to_owned(), |number| number.to_string())
}

fn partition(catalog: &Catalog, part: PartitionId) -> Option<String> {
    let (topic, index) = catalog.part(part)?;
    Some(format!("{}-{index}", topic.name.as_str()))
}

fn name_partitions<T>(all: &[T], name: impl Fn(&T) -> Option<String>) -> String {
    let mut named: Vec<String> = all.iter().take(NAMED_PARTITIONS).filter_map(name).collect();
    if all.len() > NAMED_PARTITIONS {
        named.push(format!("and {} more", all.len() - NAMED_PARTITIONS));
    }
    named.join(", ")
}

// ---- Telling consumers from admin clients ----

/// A client's address, and the checksum of its client id.
type ClientKey = (IpAddr, u32);

/// The clients that have an open connection on which they have fetched, with the number of those connections.
///
/// A consumer that assigns its partitions itself sends the same OffsetCommit as an admin client, and on another connection
/// than its Fetch. Only this tells them apart.
#[derive(Debug, Default)]
pub struct ConnectedConsumers(Arc<Mutex<SortedMap<ClientKey, usize>>>);

/// Counts a connection among those of consumers until it is dropped.
#[derive(Debug)]
pub struct ConsumerCountGuard {
    consumers: ConnectedConsumers,
    key: ClientKey,
}

fn client_key(address: IpAddr, client_id: Option<&str>) -> ClientKey {
    (address, crc32c::crc32c(client_id.unwrap_or_default().as_bytes()))
}

impl ConnectedConsumers {
    pub fn add(&self, address: IpAddr, client_id: Option<&str>) -> ConsumerCountGuard {
        let key = client_key(address, client_id);
        *self.0.lock().entry(key).or_default() += 1;
        ConsumerCountGuard { consumers: Self(Arc::clone(&self.0)), key }
    }

    pub fn contains(&self, address: IpAddr, client_id: Option<&str>) -> bool {
        self.0.lock().contains_key(&client_key(address, client_id))
    }
}

impl Drop for ConsumerCountGuard {
    fn drop(&mut self) {
        let mut consumers = self.consumers.0.lock();
        let others = consumers.remove(&self.key).filter(|count| *count > 1);
        consumers.extend(others.map(|count| (self.key, count - 1)));
    }
}

#[cfg(test)]
mod tests {
    use oncelog_engine::TopicId;
    use oncelog_engine::catalog::{ReplicaBrokers, TopicReplicas};

    use super::*;

    #[test]
    fn a_reassignment_names_the_lists_that_clients_saw() {
        let topic = Topic {
            id: TopicId([1; 16]),
            name: "t".into(),
            parts: [0, 1].map(PartitionId).into_iter().collect(),
            settings: TopicSettings::default(),
            raised_epoch: None,
            declared: None,
            replicas: Some(
                TopicReplicas { factor: Some(1), ..TopicReplicas::default() }.with([(1, vec![3, 1])]).into(),
            ),
        };
        for (lists, expected) in [
            (vec![(0, vec![1, 2])], Some("partition 0 from [1] to [1, 2]")),
            (
                vec![(0, vec![2, 1]), (1, vec![1])],
                Some("partition 0 from [1] to [2, 1], partition 1 from [3, 1] to [1]"),
            ),
            (vec![(1, vec![3, 1])], None),
        ] {
            let brokers =
                Box::new(ReplicaBrokers { leader: 1, registered: (1..=3).collect(), are_all_replicas: false });
            let line = changed_replicas(&topic, &Reassignment { topic: topic.id, lists, brokers });
            assert_eq!(line, expected.map(|changes| format!("replicas changed: topic \"t\", {changes}")));
        }
    }
}
