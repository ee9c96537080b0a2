//! The settings of groups, as the engine takes them.

use oncelog_engine::group::consumer::{ConsumerAssignor, ConsumerGroupPolicy, ProtocolMigration};
use oncelog_engine::group::{ConfigBound, GroupConfig, GroupTuning, GroupType, StreamsTuning};

use super::{Groups, MigrationPolicy};

impl Groups {
    pub fn config(&self) -> GroupConfig {
        // A session lasts at least three intervals, so that one late heartbeat does not end it.
        let longest_interval_ms = (self.consumer_session_timeout_ms / 3).max(1);
        GroupConfig {
            min_session_timeout_ms: self.min_session_timeout_ms,
            max_session_timeout_ms: self.max_session_timeout_ms,
            initial_rebalance_delay_ms: self.initial_rebalance_delay_ms,
            consumer_session_timeout_ms: self.consumer_session_timeout_ms,
            consumer_heartbeat_interval_ms: self.consumer_heartbeat_interval_ms.min(longest_interval_ms),
            max_size: self.max_size,
            tuning: GroupTuning {
                consumer_max_size: self.consumer_max_size,
                share_max_size: self.share_max_size,
                share_session_timeout_ms: self.share_session_timeout_ms,
                share_heartbeat_interval_ms: self.share_heartbeat_interval_ms,
                lock_duration_ms: self.share_record_lock_duration_ms,
                delivery_limit: self.share_delivery_count_limit,
                max_record_locks: self.share_partition_max_record_locks,
                max_share_sessions: self.share_max_sessions,
                streams: StreamsTuning {
                    session_timeout_ms: self.streams_session_timeout_ms,
                    heartbeat_interval_ms: self.streams_heartbeat_interval_ms,
                    standbys: self.streams_standby_replicas,
                    initial_rebalance_delay_ms: self.streams_initial_rebalance_delay_ms,
                    task_offset_interval_ms: self.streams_task_offset_interval_ms,
                    recovery_lag: self.streams_acceptable_recovery_lag,
                    max_size: self.streams_max_size,
                },
                bounds: self.bounds(),
            },
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let empty = self.bounds().into_iter().filter(|bound| bound.min > bound.max);
        empty.map(|ConfigBound { key, min, max }| {
            format!("no group can set {key}: its minimum {min} is above its maximum {max}")
        })
    }

    fn bounds(&self) -> [ConfigBound; 10] {
        [
            ConfigBound {
                key: "consumer.session.timeout.ms",
                min: self.consumer_min_session_timeout_ms,
                max: self.consumer_max_session_timeout_ms,
            },
            ConfigBound {
                key: "consumer.heartbeat.interval.ms",
                min: self.consumer_min_heartbeat_interval_ms,
                max: self.consumer_max_heartbeat_interval_ms,
            },
            ConfigBound {
                key: "share.session.timeout.ms",
                min: self.share_min_session_timeout_ms,
                max: self.share_max_session_timeout_ms,
            },
            ConfigBound {
                key: "share.heartbeat.interval.ms",
                min: self.share_min_heartbeat_interval_ms,
                max: self.share_max_heartbeat_interval_ms,
            },
            ConfigBound {
                key: "share.record.lock.duration.ms",
                min: self.share_min_record_lock_duration_ms,
                max: self.share_max_record_lock_duration_ms,
            },
            ConfigBound {
                key: "share.delivery.count.limit",
                min: self.share_min_delivery_count_limit,
                max: self.share_max_delivery_count_limit,
            },
            ConfigBound {
                key: "share.partition.max.record.locks",
                min: self.share_min_partition_max_record_locks,
                max: self.share_max_partition_max_record_locks,
            },
            ConfigBound {
                key: "streams.session.timeout.ms",
                min: self.streams_min_session_timeout_ms,
                max: self.streams_max_session_timeout_ms,
            },
            ConfigBound {
                key: "streams.heartbeat.interval.ms",
                min: self.streams_min_heartbeat_interval_ms,
                max: self.streams_max_heartbeat_interval_ms,
            },
            ConfigBound { key: "streams.num.standby.replicas", min: 0, max: self.streams_max_standby_replicas },
        ]
    }

    /// Whether members may use this `group.protocol`.
    pub fn offers(&self, protocol: GroupType) -> bool {
        self.protocols.iter().any(|offered| offered == protocol.name())
    }

    /// An empty list of assignors counts as the default.
    pub fn policy(&self) -> ConsumerGroupPolicy {
        let first = self.consumer_assignors.first().and_then(|name| ConsumerAssignor::named(name));
        ConsumerGroupPolicy {
            assignor: first.unwrap_or_default(),
            has_no_other_assignor: self.consumer_assignors.len() == 1,
            migration: match self.consumer_migration_policy {
                MigrationPolicy::Bidirectional => ProtocolMigration::Bidirectional,
                MigrationPolicy::Upgrade => ProtocolMigration::Upgrade,
                MigrationPolicy::Downgrade => ProtocolMigration::Downgrade,
                MigrationPolicy::Disabled => ProtocolMigration::Disabled,
            },
        }
    }
}
