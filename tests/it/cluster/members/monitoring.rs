//! The gauges of a leader whose bucket is slow.

use std::ops::Range;

use bytes::Bytes;
use oncelog_cluster::backend::{BucketObjects, ListedObject, Unavailable};
use oncelog_cluster::memory::MemObjects;
use parking_lot::RwLock;

use super::*;
use crate::cluster::commit;
use crate::cluster::restore::checkpoint;
use crate::raw::txn::Member;

/// Each read takes 5 s while the test holds the lock.
struct SlowBucket(MemObjects, Arc<RwLock<()>>);

impl BucketObjects for SlowBucket {
    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        drop(self.1.try_read_for(Duration::from_secs(5)));
        self.0.get(name, range)
    }

    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        self.0.put(name, bytes)
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        self.0.list(folder)
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.0.folders()
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        self.0.delete(names)
    }
}

#[test]
fn every_scrape_after_a_take_over_has_the_open_transactions_and_the_lag() {
    let mut leader = leader(|_| {});
    let mut client = leader.connect();
    assert_eq!(["t", "orders"].map(|topic| client.create_topic(topic, 2)), [0, 0]);
    // A small file would be in the manifest itself.
    for number in 0..12 {
        let noise: String = (0..500).map(|at| format!("{:x}", crc32c::crc32c_append(at, &[number]))).collect();
        commit(&mut client, &noise);
        assert_eq!(client.produce("orders", 0, None, &Batch::plain(1).values(&noise, 1)).code, 0);
    }
    assert_eq!(request(leader.admin(), "GET /v1/history?limit=1", &[], "").status, 200);
    assert_eq!(client.offset_commit("billing", &Member::default(), "orders", 0, 1), 0);
    checkpoint(&leader);
    let producer = client.owner("open");
    assert_eq!(client.add_partitions("open", producer, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("open"), &Batch::transactional(producer, 0, 1)).code, 0);
    assert_eq!(client.produce("orders", 0, None, &Batch::plain(1)).code, 0);

    let slowness = Arc::new(RwLock::new(()));
    let objects = Arc::new(SlowBucket(leader.back_ends.objects.clone(), Arc::clone(&slowness)));
    let successor = follower_on(&leader, 2, BackEnds { objects, ..leader.back_ends.connect() }, |_| {});
    let slow = slowness.write();
    leader.stop();
    let running = successor.runtime.block_on(successor.started).unwrap().unwrap();
    // A warm cache has what opening a log reads. Only logs as small as these have their first records in that.
    for part in running.broker.catalog().iter().flat_map(|topic| topic.parts.clone()) {
        successor.runtime.block_on(running.broker.reader().readable(part)).unwrap();
    }
    running.broker.leadership().unwrap().writer.replicated_state().evict_down_to(0);
    let scrape = || series(&page(&successor.admin.to_string(), "/metrics").unwrap());
    let late = "oncelog_sample_age_seconds{part=\"history\"}";
    eventually("a sample that shows as late", || {
        let all = scrape();
        let lag = "oncelog_group_lag_records{group=\"billing\",to=\"last_stable_offset\"}";
        let gauges = ["oncelog_transactions{state=\"ongoing\"}", lag].map(|name| all.get(name).copied());
        assert_eq!(gauges, [Some(1.0), Some(12.0)]);
        (all[late] >= 3.0).then_some(())
    });
    drop(slow);
    eventually("a fresh sample", || (scrape()[late] < 1.0).then_some(()));
    successor.runtime.block_on(running.stop()).unwrap();
}
