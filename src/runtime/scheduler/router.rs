//! Delivers messages to the coordinator and the partitions, and hands their replies to the waiting requests.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use oncelog_engine::{PartitionId, Refusal};
use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_engine::access::AccessRules;
use oncelog_engine::catalog::Catalog;
use oncelog_metrics::Metrics;
use oncelog_store::StoreError;

use crate::events::compaction::CompactionStatuses;
use crate::messages::{CatalogUpdate, Command, CoordinatorMessage, Outgoing, PartitionMessage, Reply};
use crate::scheduler::inbox::CoordinatorInbox;
use crate::scheduler::partitions::PartitionTable;
use crate::scheduler::pending_replies::PendingReplies;
use crate::scheduler::rounds::RoundQueue;

/// Registers the partitions of a catalog update before the catalog is published.
pub type AddPartitions = Box<dyn Fn(&CatalogUpdate, &PartitionTable) + Send + Sync>;

/// Called when the state on disk has become unknown. Outside tests it restarts the process and does not return.
pub type BrokenStoreHandler = Box<dyn Fn(&StoreError) + Send + Sync>;

/// Holds every destination of an [`Outgoing`] message.
pub struct Router {
    pub pending_replies: PendingReplies,
    pub coordinator: CoordinatorInbox,
    pub partitions: Arc<PartitionTable>,
    pub rounds: Arc<RoundQueue>,
    pub compaction: CompactionStatuses,
    catalog: watch::Sender<Arc<Catalog>>,
    access: watch::Sender<Arc<AccessRules>>,
    /// Whether `access` has a quota. It spares every Produce and Fetch the lock while there is none.
    has_quotas: AtomicBool,
    metrics: Arc<Metrics>,
    add_partitions: AddPartitions,
    on_broken: BrokenStoreHandler,
    broken: OnceLock<String>,
    disk_full: Mutex<Option<String>>,
}

/// The arguments of [`Router::new`].
pub struct RouterParts {
    pub coordinator: CoordinatorInbox,
    pub catalog: watch::Sender<Arc<Catalog>>,
    pub access: Arc<AccessRules>,
    pub metrics: Arc<Metrics>,
    pub add_partitions: AddPartitions,
    pub on_broken: BrokenStoreHandler,
}

impl Router {
    pub fn new(partitions: Arc<PartitionTable>, parts: RouterParts) -> Self {
        let RouterParts { coordinator, catalog, access, metrics, add_partitions, on_broken } = parts;
        let pending_replies = PendingReplies::default();
        Self {
            pending_replies,
            coordinator,
            partitions,
            rounds: Arc::default(),
            compaction: CompactionStatuses::default(),
            catalog,
            has_quotas: AtomicBool::new(!access.quotas.is_empty()),
            access: watch::Sender::new(access),
            metrics,
            add_partitions,
            on_broken,
            broken: OnceLock::new(),
            disk_full: Mutex::new(None),
        }
    }

    /// Uses rounds that are older than the broker, so that the connections of a follower join them when it leads.
    #[must_use]
    pub fn with_rounds(self, rounds: Arc<RoundQueue>) -> Self {
        Self { rounds, ..self }
    }

    /// Delivers one message. Nothing is delivered after a storage failure, because a reply could be false.
    #[inline]
    pub fn deliver(&self, outgoing: Outgoing) {
        if self.broken.get().is_some() {
            return;
        }
        match outgoing {
            Outgoing::Reply(to, reply) => self.pending_replies.deliver(to, reply),
            Outgoing::Coordinator(message) => self.to_coordinator(message),
            Outgoing::Partition(part, message) => self.partitions.send(part, message, self),
            Outgoing::Background(part, message) => self.partitions.send_background(part, message, self),
            Outgoing::Access(access) => self.publish_access(access),
            Outgoing::Audit(lines) => lines.write(),
            Outgoing::Catalog(update) => self.publish_catalog(update),
        }
    }

    #[cold]
    fn publish_access(&self, access: Arc<AccessRules>) {
        self.has_quotas.store(!access.quotas.is_empty(), Ordering::Release);
        self.access.send_replace(access);
    }

    #[cold]
    fn publish_catalog(&self, update: CatalogUpdate) {
        (self.add_partitions)(&update, &self.partitions);
        self.partitions.remove(&update.deleted);
        self.catalog.send_replace(update.catalog);
    }

    /// Delivers messages in order. The coordinator gets all of its messages before it takes a turn.
    pub(crate) fn deliver_all(&self, outbox: Vec<Outgoing>) {
        let mut for_coordinator = false;
        for outgoing in outbox {
            if self.broken.get().is_some() {
                break;
            }
            if let Outgoing::Coordinator(message) = outgoing {
                self.coordinator.push(message);
                for_coordinator = true;
            } else {
                self.deliver(outgoing);
            }
        }
        if for_coordinator {
            self.coordinator.request_turn(self);
        }
    }

    /// Sends a message to the coordinator. After the coordinator has stopped, the message is never read.
    pub fn to_coordinator(&self, message: CoordinatorMessage) {
        self.coordinator.push(message);
        self.coordinator.request_turn(self);
    }

    /// Sends a command to the coordinator at once, and returns the wait for the reply.
    ///
    /// # Errors
    /// The command's own refusal, or `NotCoordinator` during shutdown or if the disk is too full to store the change.
    pub fn request(&self, command: Command) -> impl Future<Output = Result<Reply, Refusal>> {
        let waiting = self.pending_replies.register();
        self.to_coordinator(CoordinatorMessage::Request(waiting.to, command.into()));
        waiting.unless_refused()
    }

    /// Lets a partition remove the files that it has kept for a backup.
    pub(crate) fn unlink_kept_files(&self, part: PartitionId) {
        self.partitions.send(part, PartitionMessage::Unlink, self);
    }

    /// Returns the topics as they are on disk.
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.borrow())
    }

    /// Returns the ACLs and credentials as they are on disk.
    pub fn access(&self) -> Arc<AccessRules> {
        Arc::clone(&self.access.borrow())
    }

    /// Resolves once the user has no password.
    pub async fn user_deleted(&self, user: &str) {
        drop(self.access.subscribe().wait_for(|access| !access.has_user(user)).await);
    }

    pub(crate) fn has_quotas(&self) -> bool {
        self.has_quotas.load(Ordering::Acquire)
    }

    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// Stops all delivery and restarts the process, because the state on disk is unknown.
    pub fn broken(&self, error: &StoreError) {
        let is_first = self.broken.set(error.to_string()).is_ok();
        self.partitions.this_boot().forget_after(error);
        if is_first {
            (self.on_broken)(error);
        }
    }

    /// Stops all delivery as if the process had been killed.
    pub fn abandon(&self) {
        drop(self.broken.set("abandoned".to_owned()));
    }

    pub(crate) fn set_disk_full(&self, why: Option<&str>) {
        let mut disk_full = self.disk_full.lock();
        if disk_full.as_deref() != why {
            *disk_full = why.map(str::to_owned);
        }
    }

    /// Returns the store's error text while the coordinator cannot commit because the disk is full.
    pub(crate) fn disk_full_reason(&self) -> Option<String> {
        self.disk_full.lock().clone()
    }

    /// Returns the reason why delivery has stopped, if it has.
    pub fn failure(&self) -> Option<&str> {
        self.broken.get().map(String::as_str)
    }
}

impl Router {
    /// See [`DamageRegistry::store`](crate::owners::damage::DamageRegistry::store). A failed flush ends the process.
    pub(crate) fn store_damages(&self) {
        if let Err(error) = self.partitions.damages().store() {
            self.broken(&error);
        }
    }
}
