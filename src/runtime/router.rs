//! Carries outgoing messages. Knows every address and decides nothing.

use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::engine::access::Access;
use crate::engine::catalog::Catalog;
use crate::metrics::Metrics;
use crate::runtime::coordinator::inbox::Inbox;
use crate::runtime::messages::{CatalogUpdate, CoordinatorMessage, Outgoing};
use crate::runtime::partitions::Partitions;
use crate::runtime::pending_replies::PendingReplies;
use crate::store::StoreError;

/// How a start builds the source of a partition that a topic's creation made.
pub type AddPartitions = Box<dyn Fn(&CatalogUpdate, &Partitions) + Send + Sync>;

/// What happens when it is not known any more what is on disk. Does not come back in the shipped program.
pub type OnBroken = Box<dyn Fn(&StoreError) + Send + Sync>;

/// Every address.
pub struct Router {
    /// Who waits.
    pub pending_replies: PendingReplies,
    /// The coordinator's inbox.
    pub coordinator: Inbox,
    /// Partitions.
    pub partitions: Arc<Partitions>,
    catalog: watch::Sender<Arc<Catalog>>,
    access: RwLock<Arc<Access>>,
    metrics: Arc<Metrics>,
    add_partitions: AddPartitions,
    on_broken: OnBroken,
    broken: OnceLock<String>,
    disk_full: Mutex<Option<String>>,
}

/// What a router is made of, besides its partitions.
pub struct RouterParts {
    /// The coordinator's inbox.
    pub coordinator: Inbox,
    /// Topics, as everyone sees them.
    pub catalog: watch::Sender<Arc<Catalog>>,
    /// The stored ACLs and credentials.
    pub access: Arc<Access>,
    /// Figures.
    pub metrics: Arc<Metrics>,
    /// Adds the partitions of new topics.
    pub add_partitions: AddPartitions,
    /// Starts the process over.
    pub on_broken: OnBroken,
}

impl Router {
    /// A router over these addresses.
    #[must_use]
    pub fn new(partitions: Arc<Partitions>, addresses: RouterParts) -> Self {
        let RouterParts { coordinator, catalog, access, metrics, add_partitions, on_broken } = addresses;
        let pending_replies = PendingReplies::default();
        Self {
            pending_replies,
            coordinator,
            partitions,
            catalog,
            access: RwLock::new(access),
            metrics,
            add_partitions,
            on_broken,
            broken: OnceLock::new(),
            disk_full: Mutex::new(None),
        }
    }

    /// Delivers one outgoing message. Once storage has failed nothing is delivered any more: an answer could be a lie.
    pub fn deliver(&self, outgoing: Outgoing) {
        if self.broken.get().is_some() {
            return;
        }
        match outgoing {
            Outgoing::Reply(to, answer) => self.pending_replies.deliver(to, answer),
            Outgoing::Coordinator(message) => self.to_coordinator(message),
            Outgoing::Partition(part, message) => self.partitions.send(part, message, self),
            Outgoing::Access(access) => *self.access.write() = access,
            Outgoing::Catalog(news) => {
                (self.add_partitions)(&news, &self.partitions);
                self.partitions.remove(&news.deleted);
                self.catalog.send_replace(news.catalog);
            }
        }
    }

    /// Delivers outgoing messages in order. The coordinator gets all of its messages before it takes a turn.
    pub fn deliver_all(&self, outbox: Vec<Outgoing>) {
        let mut for_coordinator = false;
        for outgoing in outbox.into_iter().take_while(|_| self.broken.get().is_none()) {
            if let Outgoing::Coordinator(message) = outgoing {
                self.coordinator.push(message);
                for_coordinator = true;
            } else {
                self.deliver(outgoing);
            }
        }
        if for_coordinator {
            self.coordinator.run_or_wake(self);
        }
    }

    /// Sends a message to the coordinator. When its owner has stopped nobody is left to read it: the process ends.
    pub fn to_coordinator(&self, message: CoordinatorMessage) {
        self.coordinator.push(message);
        self.coordinator.run_or_wake(self);
    }

    /// Topics, as they are on disk.
    #[must_use]
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.catalog.borrow())
    }

    /// ACLs and credentials, as they are on disk.
    #[must_use]
    pub fn access(&self) -> Arc<Access> {
        Arc::clone(&self.access.read())
    }

    /// Figures.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// It is not known any more what is on disk: nothing leaves from here on, and the process starts over.
    pub fn broken(&self, error: &StoreError) {
        if self.broken.set(error.to_string()).is_ok() {
            (self.on_broken)(error);
        }
    }

    /// Nothing leaves from here on, as if the process had been killed. For tests.
    pub fn abandon(&self) {
        drop(self.broken.set("abandoned".to_owned()));
    }

    /// The coordinator says whether it refuses to store, and why.
    pub fn set_disk_full(&self, why: Option<&str>) {
        let mut refusing = self.disk_full.lock();
        if refusing.as_deref() != why {
            *refusing = why.map(str::to_owned);
        }
    }

    /// Why the coordinator refuses to store, while it does.
    #[must_use]
    pub fn disk_full_reason(&self) -> Option<String> {
        self.disk_full.lock().clone()
    }

    /// Why nothing is delivered any more.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.broken.get().map(String::as_str)
    }
}
