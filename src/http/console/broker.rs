//! Describes the broker: listeners, storage, durability and versions.

use oncelog_admin_api::ClusterView;
use oncelog_metrics::Metrics;
use oncelog_monitoring::is_visible;
use oncelog_runtime::owners::partition::published::holds_back;
use serde_json::{Value, json};

use oncelog_engine::access::{CLUSTER, Operation, ResourceType};
use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnFilter};
use oncelog_runtime::cluster::Leadership;
use oncelog_wire::Api;

use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::admin::cluster::cluster_view;
use crate::routes::{CONSOLE, FILTERED, HttpRoute, read};

pub(super) const ROUTES: &[HttpRoute] =
    &[CONSOLE.get("/v1/broker", |console, caller, _, _| read(FILTERED, console.get_broker(caller)))];

fn back_ends(leadership: &Leadership, metrics: &Metrics) -> Value {
    let writer = &leadership.writer;
    let counts = writer.replicated_state().counts();
    let limits = writer.replicated_state().limits();
    let ClusterView { format, members, differences, .. } = cluster_view(leadership);
    json!({
        "format": format,
        "members": members,
        "differences": differences,
        "problems": leadership.problems(),
        "journal_bytes": writer.journal_bytes(),
        "journal_limit_bytes": limits.journal_bytes,
        "database_bytes": writer.appended_bytes(),
        "bulk_bytes": metrics.bulk_bytes(),
        "bulk_fallbacks": metrics.bulk_fallbacks(),
        "cache_bytes": counts.cache_bytes,
        "cache_limit_bytes": limits.cache_bytes,
        "cache_misses": counts.misses,
        "waiting_downloads": counts.waiting_downloads,
        "page_bytes": counts.page_bytes,
        "lost_pieces": counts.lost_pieces,
        "checkpoint_unix_ms": counts.last_checkpoint.map(|checkpoint| checkpoint.wall_ms),
        "sign_unix_ms": counts.sign_wall_ms,
        "rescue_unix_ms": counts.rescue_wall_ms,
    })
}

impl Console {
    async fn get_broker(&self, caller: &Caller) -> ApiResult {
        let config = &self.ops.config;
        let identity = self.broker.identity();
        let readiness = crate::admin::redacted(self.ops.readiness(), Some(caller));
        let sees_settings = caller.may_on_cluster(Operation::DescribeConfigs);
        let storage = if caller.may_on_cluster(Operation::Describe) { Some(self.storage().await?) } else { None };
        let counts = if caller.is_unrestricted() { self.totals().await? } else { self.visible_totals(caller).await? };
        let security = match (config.is_secured(), config.acl.enabled) {
            (false, _) => "none",
            (true, false) => "authentication",
            (true, true) => "acls",
        };
        let listeners = self.ops.listeners().into_iter().zip(&self.ops.bound).map(|(listener, (name, _))| {
            let (connections, misdirected) = self.broker.metrics().connections_of(name);
            json!({
                "name": listener.name, "bind": listener.bind, "advertised": listener.advertised,
                "connections": connections, "wrong_door_connections": misdirected,
            })
        });
        let listeners: Value = listeners.collect();
        let offer = oncelog_broker::api::offer(config);
        let api =
            |api: &Api| json!({ "name": api.name(), "min": api.versions().lowest, "max": api.highest_listed(offer) });
        self.reply(json!({
            "version": env!("CARGO_PKG_VERSION"),
            "revision": config.build.revision,
            "rustc": config.build.rustc,
            "cluster_id": identity.cluster_id,
            "node_id": identity.node_id,
            "started_unix_ms": self.ops.monitor.started_wall_ms,
            "start_took_ms": (self.broker.metrics().start_seconds() * 1_000.0).round(),
            "ready": readiness.ready,
            "reasons": readiness.reasons,
            "read_only": config.console.read_only,
            "may_delete_topics": config.topics.allow_delete,
            "dead_letter_prefix": config.groups.dead_letter_prefix,
            "security": security,
            "user": caller.principal().map(|principal| principal.name()),
            "denied": caller.denied(ResourceType::Cluster, CLUSTER),
            "may_create_topics": caller.may_on_cluster(Operation::Create)
                || caller.permissions.allows_any(Operation::Create, ResourceType::Topic),
            "durability": sees_settings.then_some(config.durability.as_str()),
            "cluster_mode": config.cluster.is_enabled,
            "listeners": sees_settings.then_some(listeners),
            "storage": storage,
            "counts": counts,
            "limits": sees_settings.then(|| json!({
                "max_transaction_timeout_ms": config.transactions.max_timeout_ms,
                "max_message_bytes": config.topics.max_message_bytes,
            })),
            "apis": Api::ALL.iter().map(api).collect::<Value>(),
        }))
    }

    async fn storage(&self) -> Result<Value, ApiError> {
        let sizes = self.sizes().await?;
        let marks = self.broker.router().partitions.space().thresholds();
        let (total, free) = sizes.disk.unzip();
        Ok(json!({
            "data_dir": self.ops.config.data_dir.display().to_string(),
            "disk_total_bytes": total,
            "disk_free_bytes": free,
            "low_free_bytes": marks.low,
            "reserve_bytes": marks.reserve,
            "log_bytes": sizes.parts.values().sum::<u64>(),
            "fsync_p99_ms": self.broker.metrics().fsync_p99_seconds().map(|seconds| (seconds * 1e6).round() / 1e3),
            "scrub_enabled": self.ops.config.storage.scrub_interval_ms > 0,
            "scrub_finished_unix_ms": self.broker.metrics().scrub_finished_seconds().map(|seconds| (seconds * 1e3).round()),
            "records_refused": self.broker.is_disk_low(),
            "cluster": self.broker.leadership().map(|leadership| back_ends(leadership, self.broker.metrics())),
        }))
    }

    async fn visible_totals(&self, caller: &Caller) -> Result<Value, ApiError> {
        let find = |states| TxnFilter { states, visible_to: Some(caller.permissions.clone()), ..TxnFilter::default() };
        let (ids, _) = self.broker.find_txns(find(Vec::new())).await?;
        let (open, _) = self.broker.find_txns(find(vec![KafkaTxnState::Ongoing])).await?;
        let groups = self.broker.list_groups().await?;
        let catalog = self.broker.catalog();
        let topics: Vec<_> = catalog.listed().filter(|topic| caller.sees_topic(topic.name.as_str())).collect();
        let mut held = self.broker.router().partitions.all();
        held.retain(|(part, slot)| {
            holds_back(&slot.shared.published()) && is_visible(&caller.permissions, &catalog, *part)
        });
        Ok(json!({
            "topics": topics.len(),
            "partitions": topics.iter().map(|topic| topic.parts.len()).sum::<usize>(),
            "groups": groups.iter().filter(|(id, _)| caller.sees_group(id.as_str())).count(),
            "transactional_ids": ids,
            "open_transactions": open,
            "held_partitions": held.len(),
            "long_held_partitions": held.iter().filter(|(_, slot)| self.is_held_long(&slot.shared.published())).count(),
        }))
    }

    async fn totals(&self) -> Result<Value, ApiError> {
        let gauges = self.broker.gauges().await?;
        let (topics, listed_partitions) = self.broker.catalog().listed_counts();
        let open = KafkaTxnState::ALL.into_iter().zip(gauges.txns).find(|(state, _)| *state == KafkaTxnState::Ongoing);
        let partitions = self.broker.router().partitions.all();
        Ok(json!({
            "topics": topics,
            "partitions": listed_partitions,
            "groups": gauges.groups.iter().sum::<u64>(),
            "transactional_ids": gauges.ids,
            "state_bytes": gauges.state_bytes.iter().sum::<u64>(),
            "state_limit_bytes": self.ops.config.memory.state_bytes,
            "open_transactions": open.map(|(_, count)| count),
            "held_partitions": partitions.iter().filter(|(_, slot)| holds_back(&slot.shared.published())).count(),
            "long_held_partitions": partitions.iter().filter(|(_, slot)| self.is_held_long(&slot.shared.published())).count(),
        }))
    }
}
