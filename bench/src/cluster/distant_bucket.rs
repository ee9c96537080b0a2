//! Warming and cold reads with a bucket whose answers take 100 ms.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::{Bench, CACHE, LONG_LEASE, OFTEN, await_checkpoint, await_warm, latency, metric, requests};
use crate::child::{Server, now};
use crate::figures::{figure, heading, ms};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::restart::TOPIC;

const DELAY: Duration = Duration::from_millis(100);
const MANY_PARTITIONS: i32 = 10_000;
const CONSUMERS: i32 = 32;
const UNOPENED: i32 = 5;
const COLD_BATCHES: i64 = 300;

pub(super) fn batch_of(bytes: usize) -> Batch {
    Batch { records: vec![(None, Some(vec![b'x'; bytes]))], ..Batch::plain(1) }
}

/// Writes so many batches to each partition, from this many connections.
fn fill(server: &Server, partitions: i32, connections: i32, batches: i64, batch: &Batch) {
    let bytes = &batch.bytes();
    let write = |first: i32| {
        let mut client = server.connect();
        let own = || (0..partitions).filter(move |part| part % connections == first);
        for part in (0..batches).flat_map(|_| own()) {
            assert_eq!(client.produce_bytes(TOPIC, part, None, bytes.clone()).code, 0, "Produce");
        }
    };
    std::thread::scope(|scope| (0..connections).for_each(|first| drop(scope.spawn(move || write(first)))));
}

impl Bench<'_> {
    fn distant_endpoint(&self) -> String {
        format!("cluster.bucket_endpoint=http://{}", latency::delayed(self.servers.bucket.port(), DELAY))
    }

    pub(super) fn warming(&self) {
        heading(&format!("a new follower of {MANY_PARTITIONS} partitions, each with 2 KiB from three checkpoints"));
        let leader = self.cluster(&[CACHE, OFTEN, LONG_LEASE]);
        assert_eq!(leader.connect().create_topic_with(TOPIC, MANY_PARTITIONS, &[("retention.ms", "-1")]), 0);
        // Each is shorter than the one before, so no two are merged.
        for bytes in [1_200, 500, 200] {
            fill(&leader, MANY_PARTITIONS, 16, 1, &batch_of(bytes));
            await_checkpoint(&leader);
        }
        let began = now();
        let follower =
            self.member(self.plan.program, &[CACHE, LONG_LEASE, "cluster.node_id=2", &self.distant_endpoint()]);
        await_warm(&follower);
        figure("it is warm after", &format!("{}, and {} requests", ms(began.elapsed()), requests(&follower)));
    }

    pub(super) fn cold(&self) {
        heading(&format!("beside {CONSUMERS} consumers of uncached pieces of 70 KB"));
        let mut first = self.cluster(&[CACHE, OFTEN, LONG_LEASE, "cluster.database_bytes_per_second=0"]);
        let partitions = CONSUMERS + 2 * UNOPENED;
        assert_eq!(first.connect().create_topic_with(TOPIC, partitions, &[("retention.ms", "-1")]), 0);
        fill(&first, partitions, partitions, COLD_BATCHES, &batch_of(70_000));
        await_checkpoint(&first);
        assert!(first.terminate().success());
        let server = self
            .member(self.plan.program, &[CACHE, LONG_LEASE, "memory.limit_bytes=256000000", &self.distant_endpoint()]);
        let is_over = AtomicBool::new(false);
        let consume = |part| {
            let mut client = server.connect_again();
            let mut offset = 0;
            while !is_over.load(Ordering::Relaxed) && offset < COLD_BATCHES {
                offset += client.fetch(TOPIC, part, offset, Isolation::ReadUncommitted).batches().len() as i64;
            }
            offset
        };
        std::thread::scope(|scope| {
            let consumers: Vec<_> = (0..CONSUMERS).map(|part| scope.spawn(move || consume(part))).collect();
            super::WAIT.until("busy consumers", || metric(&server, "oncelog_cluster_downloaded_bytes_total") > 30e6);
            let mut client = server.connect();
            let mut longest = |first: i32, ask: &dyn Fn(&mut crate::raw::Client, i32) -> i16| {
                let timed = |part| {
                    let began = now();
                    assert_eq!(ask(&mut client, part), 0, "partition {part}");
                    began.elapsed()
                };
                ms((first..first + UNOPENED).map(timed).max().unwrap())
            };
            let produced = longest(CONSUMERS, &|client, part| client.produce(TOPIC, part, None, &Batch::plain(1)).code);
            figure(&format!("the longest of {UNOPENED} Produces to unopened logs"), &produced);
            let looked_up = longest(CONSUMERS + UNOPENED, &|client, part| {
                client.list_offsets(TOPIC, part, 1, Isolation::ReadUncommitted).0
            });
            figure(&format!("the longest of {UNOPENED} lookups by time in such logs"), &looked_up);
            is_over.store(true, Ordering::Relaxed);
            let read: Vec<i64> = consumers.into_iter().map(|consumer| consumer.join().unwrap()).collect();
            let (least, most) = (read.iter().min().unwrap(), read.iter().max().unwrap());
            figure(&format!("of {COLD_BATCHES} batches, the consumers have read"), &format!("{least} to {most}"));
        });
    }
}
