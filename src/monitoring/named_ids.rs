//! Finds the open transactions that a sample names.

use oncelog_engine::coordinator::describe::{TxnDescription, TxnFilter};
use oncelog_engine::{Now, SortedSet};
use oncelog_metrics::{MAX_NAMED_IDS, OldTransaction};
use oncelog_runtime::owners::partition::published::holds_back;

use super::BrokerMonitor;

/// Healthy transactions end sooner, so their ids never become series.
const MIN_AGE_MS: i64 = 10_000;

impl BrokerMonitor {
    pub(super) async fn set_named_ids(&self, oldest_age_ms: i64) {
        if !self.config.has_ids_in_metrics() {
            return;
        }
        let mut old = Vec::new();
        let filter = TxnFilter { open_longer_than_ms: Some(MIN_AGE_MS), limit: MAX_NAMED_IDS, ..TxnFilter::default() };
        // The search passes over every id, which a healthy coordinator is spared.
        if oldest_age_ms > MIN_AGE_MS
            && let Ok((_, found)) = self.broker.find_txns(filter).await
        {
            let now = self.broker.serving_time();
            old.extend(found.iter().map(|described| self.old_transaction(described, now)));
        }
        if let Err(error) = self.broker.metrics().set_named_ids(&old, self.broker.serving_time().mono_ms) {
            tracing::warn!(%error, "cannot export the series that name transactional ids");
        }
    }

    fn old_transaction(&self, described: &TxnDescription, now: Now) -> OldTransaction {
        let catalog = self.broker.catalog();
        let txn = self.transaction_of(described, &catalog, now);
        let mut old = OldTransaction {
            id: described.id.clone(),
            client_id: txn.client.and_then(|client| client.client_id).unwrap_or_default(),
            age_ms: txn.age_ms.unwrap_or(0),
            time_left_ms: txn.time_left_ms.unwrap_or(0),
            held_records: 0,
            topics: SortedSet::new(),
        };
        for part in &described.parts {
            let Some(slot) = self.broker.router().partitions.slot(*part) else { continue };
            let Some((topic, _)) = catalog.part(*part) else { continue };
            let view = slot.shared.published();
            if holds_back(&view) && view.oldest_open.is_some_and(|open| open.producer.id == described.producer.id) {
                old.held_records = old.held_records.saturating_add(view.held_records(&slot.shared.unused()));
                old.topics.insert(topic.name.clone());
            }
        }
        old
    }
}
