//! The gauges that each sample computes from the broker's state.

use std::time::Duration;

use oncelog_engine::{Offset, PartitionId, SortedMap, TopicName};
use oncelog_metrics::{
    GroupState, HeldBackGauges, InvariantLabel, LogSizes, LostCommitGauges, OpenTxnGauges, StableLag, TransactionState,
};
use oncelog_runtime::messages::CoordinatorGauges;
use oncelog_runtime::owners::partition::published::{Availability, PartitionView, held_ms, holds_back};

use super::BrokerMonitor;
use super::services::LabeledGroups;

/// Kafka counts a transaction as late once it exceeds the maximum timeout by this much (KIP-664).
const LATE_GRACE_MS: i64 = 300_000;

/// The totals from one pass over all partitions.
#[derive(Default)]
struct PartitionTotals {
    lags: SortedMap<TopicName, StableLag>,
    held: HeldBackGauges,
    sizes: LogSizes,
}

impl BrokerMonitor {
    /// Sets the gauges that need nothing but memory. `high_watermarks` are those of the last sample.
    pub(super) fn set_local_gauges(&self, high_watermarks: &mut SortedMap<PartitionId, Offset>) {
        self.broker.metrics().set_ready(self.broker.readiness().ready);
        if let Some(traces) = &self.traces {
            self.broker.metrics().trace_spans_dropped(traces.take_dropped());
        }
        self.broker.connected().clients.set_gauges(self.broker.metrics());
        self.set_audit_gauges();
        self.set_partition_gauges(self.scan_partitions(high_watermarks));
    }

    /// Returns `None` if the coordinator does not reply.
    pub(super) async fn set_state_gauges(&self) -> Option<LabeledGroups> {
        let gauges = self.broker.gauges().await.ok()?;
        self.set_coordinator_gauges(&gauges);
        self.set_named_ids(gauges.oldest_open_age_ms).await;
        self.set_lag_gauges().await
    }

    pub(super) async fn set_history_reach(&self) {
        let age_ms = |oldest_ms: i64| self.broker.clock().now().wall_ms.saturating_sub(oldest_ms).max(0);
        let oldest = self.broker.oldest_history_ms().await;
        self.broker.metrics().set_oldest_entry_age(oldest.ok().map(|oldest| oldest.map_or(0, age_ms)));
    }

    /// Sets the gauges that come from the partitions and the catalog.
    fn set_partition_gauges(&self, totals: PartitionTotals) {
        let broker = &self.broker;
        let metrics = self.broker.metrics();
        let catalog = broker.catalog();
        let (topics, partitions) = catalog.listed_counts();
        metrics.set_catalog(to_u64(topics), to_u64(partitions));
        metrics.keep_topics(|name| catalog.topic(name.as_str()).is_some());
        for topic in catalog.iter() {
            // This creates the series at 0, so that a rate includes the topic's first batch.
            drop(metrics.topic(&topic.name));
        }
        metrics.set_held_back(&totals.held);
        metrics.set_log_sizes(&totals.sizes);
        if let Err(error) = metrics.set_stable_lag(totals.lags.into_iter().collect()) {
            tracing::warn!(%error, "cannot export the lag of last stable offsets");
        }
        let damaged = broker.router().partitions.damages().parts();
        metrics.set_partitions_offline(i64::try_from(damaged.len()).unwrap_or(i64::MAX));
        let name = |part: PartitionId| catalog.part(part).map(|(topic, index)| (topic.name.clone(), index));
        if let Err(error) = metrics.set_damaged_partitions(&damaged.into_iter().filter_map(name).collect::<Vec<_>>()) {
            tracing::warn!(%error, "cannot export the damaged partitions");
        }
        let (sessions, evicted) = broker.reader().fetch_session_counts();
        metrics.set_fetch_sessions(to_u64(sessions), evicted);
    }

    fn scan_partitions(&self, before: &mut SortedMap<PartitionId, Offset>) -> PartitionTotals {
        let catalog = self.broker.catalog();
        let now = self.broker.clock().now();
        let mut totals = PartitionTotals::default();
        let mut views = SortedMap::new();
        for topic in catalog.iter() {
            totals.lags.insert(topic.name.clone(), StableLag::default());
        }
        totals.sizes.unverified_bytes = self.broker.router().partitions.unverified_bytes();
        for (part, slot) in self.broker.router().partitions.all() {
            let Some((topic, _)) = catalog.part(part) else { continue };
            let view = slot.shared.published();
            if view.availability != Availability::Open && !holds_back(&view) {
                continue;
            }
            let records = view.held_records(&slot.shared.unused());
            widen(totals.lags.entry(topic.name.clone()).or_default(), &view, records, now.wall_ms);
            totals.held.partitions = totals.held.partitions.saturating_add(u64::from(holds_back(&view)));
            totals.held.late = totals.held.late.saturating_add(u64::from(self.is_late(part, &view, now.wall_ms)));
            if view.availability != Availability::Open {
                continue;
            }
            totals.held.producers = totals.held.producers.saturating_add(to_u64(slot.shared.producers()));
            if let Some(reader) = slot.shared.reader() {
                totals.sizes.bytes = totals.sizes.bytes.saturating_add(reader.bytes());
                totals.sizes.segments = totals.sizes.segments.saturating_add(to_u64(reader.segment_count()));
            }
            views.insert(part, view);
        }
        self.check_invariants(before, &views);
        totals
    }

    /// Returns whether the partition has an open transaction that the broker should have aborted. A replay may take
    /// any time.
    pub(super) fn is_late(&self, part: PartitionId, view: &PartitionView, wall_ms: i64) -> bool {
        let max_timeout_ms = self.config.transactions.longest_timeout_ms();
        let serves_since_ms = self.started_wall_ms.max(self.broker.router().coordinator.stalls.paused_until_wall_ms());
        view.oldest_open.is_some_and(|open| is_overdue(open.started_wall_ms, serves_since_ms, max_timeout_ms, wall_ms))
            && !self.replays.write_to(part)
    }

    /// Checks that no last stable offset exceeds its high watermark, and that no high watermark fell since the last
    /// sample.
    fn check_invariants(
        &self,
        before: &mut SortedMap<PartitionId, Offset>,
        ends: &SortedMap<PartitionId, PartitionView>,
    ) {
        for (part, view) in ends {
            if view.last_stable > view.high_watermark {
                self.violated(InvariantLabel::StableAboveWatermark, *part, view);
            }
            if before.get(part).is_some_and(|high_watermark| *high_watermark > view.high_watermark) {
                self.violated(InvariantLabel::WatermarkMovedBack, *part, view);
            }
        }
        *before = ends.iter().map(|(part, view)| (*part, view.high_watermark)).collect();
    }

    fn violated(&self, invariant: InvariantLabel, part: PartitionId, view: &PartitionView) {
        self.broker.metrics().invariant_violated(invariant);
        tracing::error!(
            ?invariant,
            part = part.0,
            ?view,
            "internal consistency check failed: this is a bug in oncelog"
        );
    }

    /// Sets the gauges that come from the coordinator.
    fn set_coordinator_gauges(&self, gauges: &CoordinatorGauges) {
        let metrics = self.broker.metrics();
        let states = [
            TransactionState::Empty,
            TransactionState::Ongoing,
            TransactionState::PrepareCommit,
            TransactionState::PrepareAbort,
            TransactionState::CompleteCommit,
            TransactionState::CompleteAbort,
        ];
        let signed = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        let counts: Vec<(TransactionState, i64)> =
            states.into_iter().zip(gauges.txns.iter().map(|count| signed(*count))).collect();
        metrics.set_transactions(&counts);
        metrics.set_open(&OpenTxnGauges {
            oldest_start_ms: gauges.oldest_open_wall_ms,
            oldest_age_ms: gauges.oldest_open_age_ms,
            markers_pending: gauges.markers_pending,
            oldest_marker_ms: gauges.oldest_marker_ms,
            pending_offsets: gauges.pending_offsets,
            ids: gauges.ids,
            exhausted_soon: gauges.exhausted_soon,
        });
        metrics.set_waiting_history_bytes(gauges.waiting_history_bytes);
        metrics.set_long_timeout_used(gauges.long_timeout_used);
        metrics.set_lost_commits(&LostCommitGauges {
            count: gauges.lost_commits,
            newest_wall_ms: gauges.newest_lost_wall_ms,
            kept_bytes: gauges.unfinished_bytes,
        });
        let states = [
            GroupState::Empty,
            GroupState::PreparingRebalance,
            GroupState::CompletingRebalance,
            GroupState::Stable,
            GroupState::Reconciling,
            GroupState::Assigning,
            GroupState::NotReady,
        ];
        let counts: Vec<(GroupState, u64)> = states.into_iter().zip(gauges.groups).collect();
        metrics.set_groups(&counts, gauges.members);
        metrics.set_group_types(&gauges.group_types);
        if let Err(error) = metrics.set_streams_groups(&gauges.streams) {
            tracing::error!(%error, "the metrics of streams groups cannot be set");
        }
        metrics.set_state_shares(&gauges.state_shares);
        metrics.set_owed_letters(gauges.owed_letters);
        metrics.set_state_bytes(&gauges.state_bytes, to_u64(self.config.memory.state_bytes));
    }
}

/// Returns whether a transaction has exceeded the maximum timeout and the grace period. A restart resets timeouts.
fn is_overdue(began_wall_ms: i64, broker_started_wall_ms: i64, max_timeout_ms: i64, wall_ms: i64) -> bool {
    let timed_ms = wall_ms.saturating_sub(began_wall_ms.max(broker_started_wall_ms));
    timed_ms > max_timeout_ms.saturating_add(LATE_GRACE_MS)
}

fn widen(lag: &mut StableLag, view: &PartitionView, records: i64, wall_ms: i64) {
    lag.records = lag.records.max(records);
    if holds_back(view) {
        let behind = Duration::from_millis(u64::try_from(held_ms(view, wall_ms)).unwrap_or(0));
        lag.seconds = lag.seconds.max(behind.as_secs_f64());
    }
}

fn to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_late_when_the_broker_has_had_the_time_to_abort_it() {
        let (timeout_ms, day_ms) = (900_000, 86_400_000);
        let limit_ms = timeout_ms + LATE_GRACE_MS;
        for (what, began, broker_started, now, late) in [
            ("within its time", day_ms, 0, day_ms + limit_ms, false),
            ("beyond it", day_ms, 0, day_ms + limit_ms + 1, true),
            ("older than a broker that has just started", 0, day_ms, day_ms + 1, false),
            ("the broker started long ago, too", 0, day_ms, day_ms + limit_ms + 1, true),
        ] {
            assert_eq!(is_overdue(began, broker_started, timeout_ms, now), late, "{what}");
        }
    }
}
