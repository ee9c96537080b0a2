//! Maps the configuration to the settings of each component.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Config, Storage};
use crate::engine::catalog::{BrokerLevels, Case, Catalog, Defaults, Replication, Topic};
use crate::engine::coordinator::CoordinatorLimits;
use crate::engine::coordinator::rows::PartitionRow;
use crate::engine::log::segments::jittered_segment_ms;
use crate::engine::log::segments::partition_dir;
use crate::engine::log::{Incarnations, Retention, SegmentSettings};
use crate::engine::{PartitionId, group};
use crate::net::NetLimits;
use crate::runtime::compaction::cleaner::CleanerSettings;
use crate::runtime::coordinator::CoordinatorSettings;
use crate::runtime::events::Events;
use crate::runtime::group_commit::GroupCommit;
use crate::runtime::messages::{CatalogUpdate, PartitionConfig};
use crate::runtime::partition::load::PartitionSource;
use crate::runtime::partition::{CHECKPOINT_BYTES, PartitionSettings};
use crate::runtime::partitions::Partitions;
use crate::runtime::scrubber::ScrubSettings;
use crate::store::disk::Disk;
use crate::store::space::{Space, SpaceLimits};
use crate::store::this_boot::ThisBoot;

pub(super) const NODE_ID: i32 = 1;

/// Returns the broker's settings under Kafka's names. Only explicit settings are reported as set, because tools copy
/// those.
pub(super) fn broker_levels(config: &Config) -> BrokerLevels {
    let set = config.properties().into_iter().filter(|property| property.set);
    let mut configured: BTreeMap<_, _> = set.map(|property| (property.name.to_owned(), property.value)).collect();
    configured.insert("log.dirs".to_owned(), config.data_dir.display().to_string());
    BrokerLevels { configured, ..BrokerLevels::default() }
}

pub(super) fn defaults(config: &Config, case: Case) -> Defaults {
    Defaults {
        partitions: config.topics.default_partitions,
        node_id: NODE_ID,
        replication: Replication::Refuse,
        case,
        levels: broker_levels(config),
    }
}

/// A negative threshold means that it is derived from the size of the disk.
pub(super) fn space_limits(config: &Config) -> SpaceLimits {
    let Storage { reserve_bytes, low_free_bytes, high_free_bytes, .. } = config.storage;
    SpaceLimits {
        reserve_bytes: u64::try_from(reserve_bytes).unwrap_or(0),
        low_bytes: u64::try_from(low_free_bytes).ok(),
        high_bytes: u64::try_from(high_free_bytes).ok(),
    }
}

pub(super) fn coordinator_limits(config: &Config) -> CoordinatorLimits {
    CoordinatorLimits {
        groups: config.groups.max_groups,
        transactional_ids: config.transactions.max_ids,
        acls: config.acl.max_acls,
        users: config.sasl.max_users,
    }
}

pub(super) fn coordinator_settings(config: &Config, incarnation: i32, defaults: &Defaults) -> CoordinatorSettings {
    let ms = |ms: i64| i32::try_from(ms).unwrap_or(i32::MAX);
    CoordinatorSettings {
        incarnation,
        max_timeout_ms: ms(config.transactions.max_timeout_ms),
        protocol: config.transactions.protocol(),
        id_expiration_ms: config.transactions.id_expiration_ms,
        offsets_retention_ms: i64::from(config.groups.offsets_retention_minutes).saturating_mul(60_000),
        upkeep_ms: config.groups.offsets_retention_check_interval_ms,
        groups: group::GroupConfig {
            min_session_timeout_ms: ms(config.groups.min_session_timeout_ms),
            max_session_timeout_ms: ms(config.groups.max_session_timeout_ms),
            initial_rebalance_delay_ms: ms(config.groups.initial_rebalance_delay_ms),
            consumer_session_timeout_ms: ms(config.groups.consumer_session_timeout_ms),
            consumer_heartbeat_interval_ms: consumer_heartbeat_interval_ms(config),
            max_size: usize::try_from(config.groups.max_size).unwrap_or(usize::MAX),
        },
        topics: defaults.clone(),
    }
}

/// A session lasts at least three intervals, so that one late heartbeat does not end it.
fn consumer_heartbeat_interval_ms(config: &Config) -> i32 {
    let longest_ms = (config.groups.consumer_session_timeout_ms / 3).max(1);
    i32::try_from(config.groups.consumer_heartbeat_interval_ms.min(longest_ms)).unwrap_or(i32::MAX)
}

pub(super) fn partition_settings(
    config: &Config,
    starts: &Incarnations,
    commits: GroupCommit,
    events: Events,
    space: Arc<Space>,
    this_boot: Arc<ThisBoot>,
) -> PartitionSettings {
    PartitionSettings {
        incarnation: starts.current(),
        starts: starts.clone(),
        durability: config.durability,
        producer_expiration_ms: config.producers.id_expiration_ms,
        max_producer_ids: config.producers.max_ids,
        checks_ownership: config.acl.enabled,
        checkpoint_bytes: CHECKPOINT_BYTES,
        unverified: Arc::default(),
        commits: Arc::new(commits),
        events,
        space,
        backups: Arc::default(),
        this_boot,
    }
}

pub(super) fn cleaner_settings(config: &Config) -> CleanerSettings {
    CleanerSettings {
        levels: broker_levels(config),
        interval_ms: config.topics.compaction_check_interval_ms,
        map_bytes: config.memory.compaction_bytes,
        bytes_per_second: config.topics.compaction_bytes_per_second.unsigned_abs(),
        busy_percent: config.topics.compaction_busy_percent,
    }
}

pub(super) fn scrub_settings(config: &Config) -> ScrubSettings {
    let storage = &config.storage;
    ScrubSettings {
        interval_ms: storage.scrub_interval_ms,
        bytes_per_second: storage.scrub_bytes_per_second.unsigned_abs(),
    }
}

pub(super) fn net_limits(config: &Config) -> NetLimits {
    let net = &config.net;
    let mut limits = NetLimits {
        max_connections: net.max_connections,
        max_connections_per_ip: net.max_connections_per_ip,
        unauthenticated_bytes: net.max_unauthenticated_bytes,
        authentication_timeout: Duration::from_millis(net.authentication_timeout_ms.unsigned_abs()),
        in_flight_bytes: net.request_memory_bytes,
        decoded_bytes: config.memory.decoding_bytes,
        idle_timeout: Duration::from_millis(u64::try_from(net.idle_timeout_ms).unwrap_or(u64::MAX)),
        ..NetLimits::default()
    };
    limits.frame.max_bytes = net.max_request_bytes;
    limits.frame.plain_max_bytes = limits.frame.plain_max_bytes.min(net.max_request_bytes);
    limits
}

/// Derives the location and settings of a partition from its row, its topic and the broker's defaults.
pub(super) struct PartitionSources {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) defaults: Defaults,
    pub(super) clean: bool,
}

impl PartitionSources {
    /// Adds new partitions, and sends changed topic settings to existing ones.
    pub(super) fn add(&self, update: &CatalogUpdate, partitions: &Partitions) {
        for (part, row) in &update.created {
            if let Some(source) = self.of(&update.catalog, row) {
                partitions.add(*part, source);
            }
        }
        for topic in update.changed.iter().filter_map(|id| update.catalog.topic_by_id(*id)) {
            topic.parts.iter().for_each(|part| partitions.configure(*part, self.partition_config(topic, *part)));
        }
    }

    pub(super) fn of(&self, catalog: &Catalog, row: &PartitionRow) -> Option<PartitionSource> {
        let topic: &Arc<Topic> = catalog.topic_by_id(row.topic)?;
        let part = topic.part(row.index)?;
        let PartitionConfig { log, timestamp_type, retention } = self.partition_config(topic, part);
        Some(PartitionSource {
            disk: Arc::clone(&self.disk),
            dir: PathBuf::from(partition_dir(topic.name.as_str(), row.index)),
            topic: Arc::clone(topic),
            row: *row,
            log,
            clean: self.clean,
            timestamp_type,
            retention,
            durable_end: 0,
            replay_error: None,
        })
    }

    fn partition_config(&self, topic: &Topic, part: PartitionId) -> PartitionConfig {
        let settings = topic.settings.in_effect(&self.defaults.levels);
        let log = SegmentSettings {
            segment_bytes: u32::try_from(settings.segment_bytes).unwrap_or(1 << 30),
            segment_index_bytes: u32::try_from(settings.segment_index_bytes).unwrap_or(10 << 20),
            index_interval_bytes: u32::try_from(settings.index_interval_bytes).unwrap_or(4096),
            segment_ms: jittered_segment_ms(settings.segment_ms, settings.segment_jitter_ms, part),
        };
        let timestamp_type = settings.timestamp_type;
        PartitionConfig { log, timestamp_type, retention: Retention::of(&settings) }
    }
}
