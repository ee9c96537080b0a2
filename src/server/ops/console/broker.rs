//! The broker itself: listeners, storage, durability and versions.

use serde_json::{Value, json};

use super::{Answer, ApiError, Console};
use crate::engine::ledger::show::Shown;
use crate::http::Admin;
use crate::server::ops::gauges::holds_back;
use crate::wire::Api;

impl Console {
    pub(super) async fn show_broker(&self) -> Answer {
        let (config, identity, readiness) = (&self.ops.config, self.broker.identity(), self.ops.readiness());
        let listeners = self.ops.listeners().into_iter().zip(&self.ops.bound).map(|(own, (name, _))| {
            let (connections, misdirected) = self.broker.metrics().connections_of(name);
            json!({
                "name": own.name, "bind": own.bind, "advertised": own.advertised,
                "connections": connections, "wrong_door_connections": misdirected,
            })
        });
        let listeners: Value = listeners.collect();
        let api =
            |api: &Api| json!({ "name": api.name(), "min": api.versions().lowest, "max": api.versions().highest });
        self.reply(json!({
            "version": env!("CARGO_PKG_VERSION"),
            "revision": option_env!("ONCELOG_REVISION").unwrap_or("unknown"),
            "rustc": env!("ONCELOG_RUSTC"),
            "cluster_id": identity.cluster_id,
            "node_id": identity.node_id,
            "started_unix_ms": self.ops.started_wall_ms,
            "start_took_ms": (self.broker.metrics().start_seconds() * 1_000.0).round(),
            "ready": readiness.ready,
            "reasons": readiness.reasons,
            "read_only": config.console.read_only,
            "security": "none",
            "durability": config.durability,
            "marker_sync": config.marker_sync,
            "listeners": listeners,
            "storage": self.storage().await?,
            "counts": self.totals().await?,
            "limits": {
                "max_transaction_timeout_ms": config.transactions.max_timeout_ms,
                "max_message_bytes": config.topics.max_message_bytes,
            },
            "apis": Api::ALL.iter().map(api).collect::<Value>(),
        }))
    }

    async fn storage(&self) -> Result<Value, ApiError> {
        let (sizes, marks) = (self.sizes().await?, self.broker.router().partitions.space().marks());
        let (total, free) = sizes.disk.unzip();
        Ok(json!({
            "data_dir": self.ops.config.data_dir.display().to_string(),
            "disk_total_bytes": total,
            "disk_free_bytes": free,
            "low_free_bytes": marks.low,
            "reserve_bytes": marks.reserve,
            "log_bytes": sizes.parts.values().sum::<u64>(),
            "fsync_p99_ms": self.broker.metrics().fsync_p99_seconds().map(|seconds| (seconds * 1e6).round() / 1e3),
            "records_refused": self.broker.is_short_of_room(),
        }))
    }

    async fn totals(&self) -> Result<Value, ApiError> {
        let (gauges, catalog) = (self.broker.gauges().await?, self.broker.catalog());
        let open = Shown::ALL.into_iter().zip(gauges.txns).find(|(state, _)| *state == Shown::Ongoing);
        let partitions = self.broker.router().partitions.all();
        Ok(json!({
            "topics": catalog.len(),
            "partitions": catalog.partition_count(),
            "groups": gauges.groups.iter().sum::<u64>(),
            "transactional_ids": gauges.ids,
            "open_transactions": open.map(|(_, count)| count),
            "held_partitions": partitions.iter().filter(|(_, slot)| holds_back(&slot.shared.published())).count(),
        }))
    }
}
