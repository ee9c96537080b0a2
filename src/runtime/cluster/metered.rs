//! Counts the appends to the database and the requests to the bucket.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use oncelog_clock::Clock;
use oncelog_cluster::ConnectDatabase;
use oncelog_cluster::backend::{
    BrokerRoster, BucketObjects, ClusterIdentity, FramePosition, FrameRow, HaltReason, JournalBounds, ListedObject,
    RosterRow, SharedJournal, Unavailable,
};
use oncelog_metrics::{BucketOperation, Metrics};

struct Metered<T> {
    inner: T,
    metrics: Arc<Metrics>,
    clock: Clock,
}

pub fn metered_journal(connect: ConnectDatabase, metrics: &Arc<Metrics>, clock: &Clock) -> ConnectDatabase {
    let metrics = Arc::clone(metrics);
    let clock = clock.clone();
    Arc::new(move || Box::new(Metered { inner: connect(), metrics: Arc::clone(&metrics), clock: clock.clone() }))
}

pub fn metered_objects(inner: Arc<dyn BucketObjects>, metrics: &Arc<Metrics>, clock: &Clock) -> Arc<dyn BucketObjects> {
    Arc::new(Metered { inner, metrics: Arc::clone(metrics), clock: clock.clone() })
}

impl SharedJournal for Metered<Box<dyn SharedJournal>> {
    fn look_for_primary(&mut self) {
        self.inner.look_for_primary();
    }

    fn identity(&mut self) -> Result<Option<ClusterIdentity>, Unavailable> {
        self.inner.identity()
    }

    fn create(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.inner.create(id, first)
    }

    fn recreate(&mut self, id: &str, first: &FrameRow) -> Result<(), Unavailable> {
        self.inner.recreate(id, first)
    }

    fn append(&mut self, after: FramePosition, row: &FrameRow) -> Result<bool, Unavailable> {
        let began = self.clock.exact();
        let appended = self.inner.append(after, row);
        match appended {
            Ok(true) => self.metrics.frame_confirmed(row.body.len(), self.clock.exact().saturating_sub(began)),
            Ok(false) | Err(_) => self.metrics.append_failed(),
        }
        appended
    }

    fn read(&mut self, after: FramePosition) -> Result<Vec<FrameRow>, Unavailable> {
        self.inner.read(after)
    }

    fn contains(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.inner.contains(at)
    }

    fn bounds(&mut self) -> Result<JournalBounds, Unavailable> {
        self.inner.bounds()
    }

    fn trim(&mut self, at: FramePosition) -> Result<bool, Unavailable> {
        self.inner.trim(at)
    }

    fn announce(&mut self, me: Option<&RosterRow>, leads: bool) -> Result<BrokerRoster, Unavailable> {
        self.inner.announce(me, leads)
    }

    fn withdraw(&mut self, node: i32, writer: i64) -> Result<(), Unavailable> {
        self.inner.withdraw(node, writer)
    }

    fn forget(&mut self, node: i32, trace: Option<&[u8]>) -> Result<(), Unavailable> {
        self.inner.forget(node, trace)
    }

    fn halt(&mut self, halt: &HaltReason) -> Result<(), Unavailable> {
        self.inner.halt(halt)
    }
}

impl Metered<Arc<dyn BucketObjects>> {
    fn count<T>(
        &self,
        operation: BucketOperation,
        bytes: usize,
        answer: Result<T, Unavailable>,
    ) -> Result<T, Unavailable> {
        self.metrics.bucket_called(operation, answer.is_ok().then_some(bytes));
        answer
    }
}

impl BucketObjects for Metered<Arc<dyn BucketObjects>> {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        self.count(BucketOperation::Put, bytes.len(), self.inner.put(name, bytes))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        let answer = self.inner.get(name, range);
        self.count(BucketOperation::Get, answer.iter().flatten().map(Bytes::len).sum(), answer)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.count(BucketOperation::List, 0, self.inner.list(folder))
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        self.count(BucketOperation::List, 0, self.inner.list_after(folder, after, most))
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.count(BucketOperation::List, 0, self.inner.folders())
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        if names.is_empty() { Ok(()) } else { self.count(BucketOperation::Delete, 0, self.inner.delete(names)) }
    }
}
