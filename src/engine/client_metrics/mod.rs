//! The metrics that clients push about themselves (KIP-714).
//!
//! [`MetricsSubscriptions`] is what operators have asked for, and part of the published access snapshot. `config` validates one
//! subscription, and `reports` keeps the last push of each client.

mod config;
mod reports;

use std::sync::Arc;

use crate::{SortedMap, SortedSet};

pub use config::MetricsSubscription;
pub use reports::{MetricsReport, MetricsReports};

/// The most subscriptions. Each request of a client is compared with all of them.
pub(crate) const MAX_SUBSCRIPTIONS: usize = 64;

/// The largest push, before and after decompression. It is the default of Kafka's `telemetry.max.bytes`.
pub const MAX_PUSH_BYTES: usize = 1 << 20;

/// The longest interval that a client is given. It asks for its subscription this often if it has none.
const DEFAULT_INTERVAL_MS: i32 = 300_000;

/// The prefix that stands for all metrics.
const ALL_METRICS: &str = "*";

/// What a subscription can select a client by.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientInstance {
    /// The client instance id, as Kafka's clients print it.
    pub id: String,
    pub client_id: String,
    pub software_name: String,
    pub software_version: String,
    pub source_address: String,
    pub source_port: String,
}

/// What all matching subscriptions together ask of one client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestedMetrics {
    /// A checksum of the rest. It needs no state, so it stays valid across a restart.
    pub subscription_id: i32,
    /// Prefixes of metric names. The client pushes nothing if there are none.
    pub metrics: SortedSet<String>,
    pub interval_ms: i32,
}

/// A snapshot of all subscriptions by name. Every subscription in it has at least one config.
#[derive(Debug, Clone, Default)]
pub struct MetricsSubscriptions(SortedMap<String, Arc<MetricsSubscription>>);

impl MetricsSubscriptions {
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a subscription. An unknown name has the defaults.
    pub fn get(&self, name: &str) -> Arc<MetricsSubscription> {
        self.0.get(name).cloned().unwrap_or_default()
    }

    pub fn requested(&self, client: &ClientInstance) -> RequestedMetrics {
        let mut metrics = SortedSet::new();
        let mut interval_ms = DEFAULT_INTERVAL_MS;
        for subscription in self.0.values().filter(|subscription| subscription.matches(client)) {
            metrics.extend(subscription.metrics());
            interval_ms = interval_ms.min(subscription.interval_ms());
        }
        if metrics.contains(ALL_METRICS) {
            metrics = SortedSet::from([ALL_METRICS]);
        }
        let subscription_id =
            crc32c::crc32c(format!("{} {interval_ms} {metrics:?}", client.id).as_bytes()).cast_signed();
        RequestedMetrics { subscription_id, metrics: metrics.into_iter().map(str::to_owned).collect(), interval_ms }
    }

    pub(super) fn set(&mut self, name: String, subscription: Arc<MetricsSubscription>) {
        if subscription.is_empty() {
            self.0.remove(&name);
        } else {
            self.0.insert(name, subscription);
        }
    }
}

#[cfg(test)]
mod tests;
