//! Builds the handlers with which a follower serves Fetch. They are the leader's, on a broker that has no owners.

use std::sync::Arc;

use tokio::sync::watch;

use oncelog_broker::api::{Ctx, Handlers};
use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_engine::catalog::Case;
use oncelog_engine::log::Incarnations;
use oncelog_metrics::Metrics;
use oncelog_runtime::broker::{Broker, Identity};
use oncelog_runtime::cluster::Membership;
use oncelog_runtime::coordinator::inbox::Inbox;
use oncelog_runtime::events::Events;
use oncelog_runtime::group_commit::{CommitStorage, GroupCommit};
use oncelog_runtime::partitions::Partitions;
use oncelog_runtime::router::{Router, RouterParts};
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::journal::Journal;
use oncelog_store::os_disk::OsDisk;
use oncelog_store::space::{Space, SpaceLimits};

use super::StartError;
use super::settings::{defaults, partition_settings};

pub(super) fn handlers(
    (config, clock): (&Arc<Config>, &Clock),
    metrics: &Arc<Metrics>,
    membership: &Arc<Membership>,
) -> Result<Handlers, StartError> {
    let disk: Arc<dyn Disk> =
        Arc::new(OsDisk::existing(&config.data_dir).map_err(|error| StartError(error.to_string()))?);
    let space = Arc::new(Space::new(Arc::clone(&disk), SpaceLimits::default()));
    let flush_rows = Arc::new(|| Err(StoreError::Broken("a follower has nothing to flush".to_owned())));
    let storage = CommitStorage {
        disk,
        space: Arc::clone(&space),
        flush_rows,
        durability: config.durability,
        is_replicated: true,
    };
    let commits = GroupCommit::new(Journal::default(), storage, clock.clone(), Arc::clone(metrics));
    let (starts, events) = (Incarnations::take_over(Vec::new(), None, 0), Events::new(Arc::clone(metrics)));
    let partitions =
        Partitions::new(partition_settings(config, &starts, commits, events, space, Arc::default()), clock.clone());
    let parts = RouterParts {
        coordinator: Inbox::new(clock.clone()),
        catalog: watch::Sender::default(),
        access: Arc::default(),
        metrics: Arc::clone(metrics),
        add_partitions: Box::new(|_, _| ()),
        on_broken: Box::new(|_| ()),
    };
    let identity = Identity { cluster_id: String::new(), node_id: config.cluster.node_id, incarnation: 0 };
    let router = Arc::new(Router::new(Arc::new(partitions), parts));
    let broker = Broker::new(router, clock.clone(), identity, defaults(config, Case::Distinguished), config);
    let broker = Arc::new(broker.with_authorizer(&config.acl).following(Arc::clone(membership)));
    Ok(Handlers::new(Arc::new(Ctx { broker, config: Arc::clone(config), advertised: Vec::new() })))
}
