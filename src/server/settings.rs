//! Builds what partitions need from the configuration, and the values of `engine` and `store`, which cannot read it.

use std::path::PathBuf;
use std::sync::Arc;

use oncelog_config::{Config, Storage};
use oncelog_engine::PartitionId;
use oncelog_engine::catalog::{Catalog, NameCase, ReplicationPolicy, Topic, TopicDefaults};
use oncelog_engine::coordinator::rows::PartitionRow;
use oncelog_engine::coordinator::{CoordinatorLimits, WorkPerTurn};
use oncelog_engine::log::segments::jittered_segment_ms;
use oncelog_engine::log::segments::partition_dir;
use oncelog_engine::log::{RetentionLimits, SegmentSettings};
use oncelog_runtime::messages::{CatalogUpdate, PartitionConfig};
use oncelog_runtime::owners::partition::load::PartitionOpenArgs;
use oncelog_runtime::scheduler::partitions::PartitionTable;
use oncelog_store::disk::Disk;
use oncelog_store::space::SpaceLimits;

pub(super) fn defaults(config: &Config, case: NameCase) -> TopicDefaults {
    TopicDefaults {
        partitions: config.topics.default_partitions,
        node_id: config.cluster.node_id,
        replication: match (config.cluster.is_enabled, config.topics.accept_replication_factor) {
            (true, _) => ReplicationPolicy::Cluster,
            (false, true) => ReplicationPolicy::Clamp,
            (false, false) => ReplicationPolicy::Refuse,
        },
        case,
        has_history: config.transactions.history,
        levels: config.broker_levels(),
    }
}

/// A negative threshold means that it is derived from the size of the disk.
pub(super) fn space_limits(config: &Config) -> SpaceLimits {
    let Storage { reserve_bytes, low_free_bytes, high_free_bytes, .. } = config.storage;
    SpaceLimits {
        // A cluster's limits are soft, so its transactions can end without a reserve.
        reserve_bytes: if config.cluster.is_enabled { 0 } else { u64::try_from(reserve_bytes).unwrap_or(0) },
        low_bytes: u64::try_from(low_free_bytes).ok(),
        high_bytes: u64::try_from(high_free_bytes).ok(),
    }
}

/// How much a database that takes 8 MiB per second confirms within a lease.
fn entry_bytes(lease_ms: i64) -> usize {
    usize::try_from(lease_ms.saturating_mul(8 << 20) / 1_000).unwrap_or(usize::MAX)
}

pub(super) fn coordinator_limits(config: &Config) -> CoordinatorLimits {
    CoordinatorLimits {
        portions: WorkPerTurn::default(),
        groups: config.groups.max_groups,
        transactional_ids: config.transactions.max_ids,
        acls: config.acl.max_acls,
        users: config.sasl.max_users,
        // It applies once the declarations are stored, so that a full state never keeps the broker from starting.
        state_bytes: 0,
        classic_group_bytes: config.cluster.is_enabled.then(|| entry_bytes(config.cluster.lease_ms)),
    }
}

/// Derives the location and settings of a partition from its row, its topic and the broker's defaults.
pub(super) struct PartitionSources {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) defaults: TopicDefaults,
    pub(super) clean: bool,
}

impl PartitionSources {
    /// Adds new partitions, and sends changed topic settings to existing ones.
    pub(super) fn add(&self, update: &CatalogUpdate, partitions: &PartitionTable) {
        for (part, row) in &update.created {
            if let Some(source) = self.of(&update.catalog, row) {
                partitions.add(*part, source);
            }
        }
        for topic in update.changed.iter().filter_map(|id| update.catalog.topic_by_id(*id)) {
            topic.parts.iter().for_each(|part| partitions.configure(*part, self.partition_config(topic, *part)));
        }
    }

    pub(super) fn of(&self, catalog: &Catalog, row: &PartitionRow) -> Option<PartitionOpenArgs> {
        let topic: &Arc<Topic> = catalog.topic_by_id(row.topic)?;
        let part = topic.part(row.index)?;
        let PartitionConfig { log, timestamp_type, retention } = self.partition_config(topic, part);
        Some(PartitionOpenArgs {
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
            gap_order: None,
        })
    }

    fn partition_config(&self, topic: &Topic, part: PartitionId) -> PartitionConfig {
        let settings = topic.settings.in_effect(&self.defaults.levels);
        let log =
            SegmentSettings::of(&settings, jittered_segment_ms(settings.segment_ms, settings.segment_jitter_ms, part));
        let timestamp_type = settings.timestamp_type;
        PartitionConfig { log, timestamp_type, retention: RetentionLimits::of(&settings) }
    }
}
