//! Selects the partitions that a Fetch looks at. A full request looks at all. An incremental one leaves out those that are
//! *idle*: the client is at their end and knows their offsets. An idle partition tells the session when it changes.

use std::time::Duration;

use oncelog_engine::fetch::Isolation;
use oncelog_engine::fetch::session::{FetchOutcome, PartitionFetch};
use oncelog_runtime::reading::fetch_sessions::{SessionWatch, WatchedFetchSession};

use super::open::{self, FetchTarget};
use super::replicas;
use crate::api::ctx::{Call, FetchCtx};

/// All partitions of a request, each with a number that gives the order of reading.
#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    Listed(&'a [PartitionFetch]),
    InSession(&'a WatchedFetchSession),
}

impl<'a> Wanted<'a> {
    pub(super) fn orders(self) -> Vec<u64> {
        match self {
            Self::Listed(listed) => (0..listed.len() as u64).collect(),
            Self::InSession(session) => session.orders(),
        }
    }

    pub(super) fn all(self) -> Box<dyn Iterator<Item = &'a PartitionFetch> + 'a> {
        match self {
            Self::Listed(listed) => Box::new(listed.iter()),
            Self::InSession(session) => Box::new(session.partitions()),
        }
    }

    pub(super) fn get(self, order: u64) -> Option<&'a PartitionFetch> {
        match self {
            Self::Listed(listed) => listed.get(usize::try_from(order).ok()?),
            Self::InSession(session) => session.get(order),
        }
    }

    pub(super) fn is_empty(self) -> bool {
        match self {
            Self::Listed(listed) => listed.is_empty(),
            Self::InSession(session) => session.is_empty(),
        }
    }

    pub(super) fn must_report(self, order: u64, outcome: FetchOutcome) -> bool {
        match self {
            Self::Listed(_) => true,
            Self::InSession(session) => session.must_report(order, outcome),
        }
    }
}

/// The partitions that a request has opened. Each list has one element for each of them, in the order of reading.
#[derive(Default)]
pub(super) struct Selection<'a> {
    pub(super) orders: Vec<u64>,
    pub(super) requested: Vec<&'a PartitionFetch>,
    pub(super) targets: Vec<FetchTarget>,
}

impl<'a> Selection<'a> {
    /// Opens the partitions that have changed, and subscribes to them. The views of all targets must be read afterwards.
    pub(super) async fn add_changed(
        &mut self,
        ctx: &FetchCtx<'_>,
        call: &Call,
        wanted: Wanted<'a>,
        watch: &mut SessionWatch,
        isolation: Isolation,
        max_wait: Duration,
    ) {
        let mut orders = Vec::new();
        let mut requested = Vec::new();
        for order in watch.subscriptions.take_changed() {
            if let Ok(at) = self.orders.binary_search(&order) {
                if let Some(FetchTarget::Open(open)) = self.targets.get(at) {
                    watch.subscriptions.subscribe(order, open.readable.subscribers(), isolation);
                }
            } else if let Some(partition) = wanted.get(order) {
                orders.push(order);
                requested.push(partition);
            }
        }
        if orders.is_empty() {
            return;
        }
        let mut targets = open::open(ctx, call.rights_in(ctx.reader), &requested, max_wait).await;
        if ctx.reader.followed().is_some() {
            Box::pin(replicas::catch_up(&mut targets)).await;
        }
        for ((order, requested), target) in orders.into_iter().zip(requested).zip(targets) {
            if let FetchTarget::Open(open) = &target {
                watch.subscriptions.subscribe(order, open.readable.subscribers(), isolation);
            }
            let at = self.orders.partition_point(|earlier| *earlier < order);
            self.orders.insert(at, order);
            self.requested.insert(at, requested);
            self.targets.insert(at, target);
        }
    }
}
