//! Describes transactions, and the partitions that they block.

use std::sync::Arc;

use oncelog_admin_api::{
    AbortCause, BlockedPartition, BlockingTxn, IdTakeoverView, ListPage, PastAbort, TopicPartition, TxnClientView,
    TxnView,
};
use oncelog_engine::access::{Operation, Permissions, ResourceType};
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::clients::{LastAbort, LastClient};
use oncelog_engine::coordinator::describe::TxnDescription;
use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{Now, PartitionId, SortedMap, SortedSet};
use oncelog_runtime::owners::partition::published::{OldestOpenTxn, PartitionView, held_ms, holds_back};

use super::BrokerMonitor;

/// The maximum number of blocked partitions that are listed. The others are only counted.
const MAX_BLOCKED_LISTED: usize = 1_000;

impl BrokerMonitor {
    pub fn transaction_of(&self, described: &TxnDescription, catalog: &Catalog, now: Now) -> TxnView {
        let open = described.deadline_mono_ms;
        let started = Some(described.started_wall_ms).filter(|started| *started >= 0);
        TxnView {
            transactional_id: described.id.to_string(),
            state: described.state.name().to_owned(),
            producer_id: described.producer.id,
            producer_epoch: described.producer.epoch,
            client: described.client.as_ref().map(client_of),
            taken_over: described.client.as_ref().and_then(taken_over),
            last_abort: described.last_abort.map(|abort| past_abort(abort, now)),
            started_unix_ms: started,
            age_ms: open.and(started).map(|started| now.wall_ms.saturating_sub(started).max(0)),
            timeout_ms: described.timeout_ms,
            time_left_ms: open.map(|deadline| deadline.saturating_sub(now.mono_ms).max(0)),
            partitions: described.parts.iter().filter_map(|part| named(catalog, *part)).collect(),
            groups: described.groups.iter().map(ToString::to_string).collect(),
        }
    }

    /// Lists the blocked partitions, each with the oldest open transaction in its published view. Returns `None` if the
    /// coordinator does not reply.
    pub async fn blocked_partitions(&self, permissions: &Permissions) -> Option<ListPage<BlockedPartition>> {
        let catalog = self.broker.catalog();
        let mut held: Vec<(PartitionId, PartitionView)> = (self.broker.router().partitions.all().into_iter())
            .map(|(part, slot)| (part, slot.shared.published()))
            .filter(|(part, view)| holds_back(view) && is_visible(permissions, &catalog, *part))
            .collect();
        let since = |view: &PartitionView| view.oldest_open.map_or(i64::MAX, |open| open.started_wall_ms);
        held.sort_by_key(|(part, view)| (since(view), *part));
        let total = held.len();
        held.truncate(MAX_BLOCKED_LISTED);
        let producers: SortedSet<i64> =
            held.iter().filter_map(|(_, view)| view.oldest_open.map(|open| open.producer.id)).collect();
        let owners = self.broker.describe_owners(producers.into_iter().collect()).await.ok()?;
        let owners: SortedMap<i64, TxnDescription> =
            owners.into_iter().map(|described| (described.producer.id, described)).collect();
        let catalog = self.broker.catalog();
        let now = self.broker.serving_time();
        let items = held.into_iter().filter_map(|(part, view)| {
            let location = named(&catalog, part)?;
            let holder = view.oldest_open.map(|open| {
                // If the id's current transaction does not include this partition, the one in the log is hanging.
                let described = owners.get(&open.producer.id).filter(|described| described.parts.contains(&part));
                Self::holder(open, described, now).redacted(permissions, &location.topic)
            });
            Some(BlockedPartition {
                location,
                last_stable_offset: view.last_stable,
                watermark: view.high_watermark,
                high_watermark: view.high_watermark,
                held_records: view.held_records(&self.broker.router().partitions.slot(part)?.shared.unused()),
                held_ms: held_ms(&view, now.wall_ms),
                holder,
            })
        });
        Some(ListPage { total, items: items.collect() })
    }

    fn holder(open: OldestOpenTxn, described: Option<&TxnDescription>, now: Now) -> BlockingTxn {
        let began = described.map(|described| described.started_wall_ms).filter(|began| *began >= 0);
        let started = began.unwrap_or(open.started_wall_ms);
        let deadline = described.and_then(|described| described.deadline_mono_ms);
        BlockingTxn {
            hidden: false,
            transactional_id: described.map(|described| described.id.to_string()),
            state: described.map(|described| described.state.name().to_owned()),
            producer_id: open.producer.id,
            producer_epoch: open.producer.epoch,
            client: described.and_then(|described| described.client.as_ref()).map(client_of),
            started_unix_ms: started,
            age_ms: now.wall_ms.saturating_sub(started).max(0),
            timeout_ms: described.map(|described| described.timeout_ms),
            time_left_ms: deadline.map(|deadline| deadline.saturating_sub(now.mono_ms).max(0)),
        }
    }
}

fn client_of(last: &LastClient) -> TxnClientView {
    let known = &last.client;
    let client_id = known.client_id.clone();
    let address = known.address.clone();
    TxnClientView { client_id, address, last_joined_unix_ms: last.seen_wall_ms }
}

fn past_abort(abort: LastAbort, now: Now) -> PastAbort {
    let cause = match abort.cause {
        EndCause::Client => AbortCause::Client,
        EndCause::NewOwner => AbortCause::Fenced,
        EndCause::Timeout => AbortCause::Timeout,
        EndCause::Admin => AbortCause::Admin,
    };
    PastAbort { cause, open_ms: abort.open_ms, ago_ms: now.wall_ms.saturating_sub(abort.at_wall_ms).max(0) }
}

fn taken_over(last: &LastClient) -> Option<IdTakeoverView> {
    let taken = last.takeover.as_ref()?;
    let from_client_id = taken.from.client_id.clone();
    let from_address = taken.from.address.clone();
    Some(IdTakeoverView { from_client_id, from_address, at_unix_ms: taken.at_wall_ms })
}

pub fn named(catalog: &Catalog, part: PartitionId) -> Option<TopicPartition> {
    let (topic, partition) = catalog.part(part)?;
    Some(TopicPartition { topic: Arc::clone(topic).name.to_string(), partition })
}

/// Whether the partition's topic may be described. A deleted topic has no name left for an ACL to match.
pub fn is_visible(permissions: &Permissions, catalog: &Catalog, part: PartitionId) -> bool {
    let describes = |name: &str| permissions.allows(Operation::Describe, ResourceType::Topic, name);
    permissions.is_unrestricted() || catalog.part(part).is_some_and(|(topic, _)| describes(topic.name.as_str()))
}
