//! Measures Fetch from a topic with `isolation.level=read_committed` beside an ordinary one, and the ordinary one beside
//! an older build. No transaction is aborted, all records are in the page cache, and the cases alternate in short slices.

use std::path::Path;
use std::time::Duration;

use oncelog_engine::batch::walk;

use crate::child::Server;
use crate::console::rate;
use crate::figures::{heading, ratio};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::{Fetched, Isolation, fetch_request};

const SLICE: Duration = Duration::from_millis(50);
const SLICES: u8 = 6;
const RECORD_BYTES: usize = 1_000;
const LOG_RECORDS: i32 = 8_000;
const BATCHES_PER_TRANSACTION: i32 = 50;

#[derive(Clone, Copy)]
struct Load {
    what: &'static str,
    batch_records: i32,
    fetch_bytes: i32,
}

const LOADS: [Load; 3] = [
    Load { what: "1 MiB in batches of 16 KB", batch_records: 16, fetch_bytes: 1 << 20 },
    Load { what: "1 MiB in batches of 1 KB", batch_records: 1, fetch_bytes: 1 << 20 },
    Load { what: "one batch of 16 KB", batch_records: 16, fetch_bytes: 1 },
];

/// Reads a topic again and again.
struct Consumer<'a> {
    client: Client,
    topic: &'a str,
    fetch_bytes: i32,
    /// Where each Fetch of a pass begins. The client need not look into the batches then, which would hide the broker's share.
    offsets: Vec<i64>,
    next: usize,
}

pub(crate) fn run(program: &Path, before: Option<&Path>, rounds: u32) {
    for load in LOADS {
        let settings = ["durability=relaxed"];
        let own = Server::of(program, &settings);
        let older = before.map(|before| Server::of(before, &settings));
        let mut consumers = vec![
            Consumer::of(&own, "ordinary", &[], load),
            Consumer::of(&own, "hiding", &[("isolation.level", "read_committed")], load),
        ];
        consumers.extend(older.iter().map(|older| Consumer::of(older, "ordinary", &[], load)));
        for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
            let rates: Vec<Vec<f64>> = (0..rounds).map(|_| round(&mut consumers, isolation)).collect();
            heading(&format!("{isolation:?} Fetches a second of {}, in {rounds} rounds", load.what));
            ratio("the topic that hides aborted records / an ordinary one", &rates, 1, 0);
            if older.is_some() {
                ratio("the ordinary one / the older program", &rates, 0, 2);
            }
        }
    }
}

fn round(consumers: &mut [Consumer<'_>], isolation: Isolation) -> Vec<f64> {
    let mut rates = vec![0.0; consumers.len()];
    let mut order: Vec<usize> = (0..consumers.len()).collect();
    for _ in 0..SLICES {
        for &at in &order {
            rates[at] += rate(SLICE, || consumers[at].fetch_next(isolation)) / f64::from(SLICES);
        }
        order.rotate_left(1);
    }
    rates
}

impl<'a> Consumer<'a> {
    /// Creates and fills the topic.
    fn of(server: &Server, topic: &'a str, configs: &[(&str, &str)], load: Load) -> Self {
        let mut client = server.connect();
        assert_eq!(client.create_topic_with(topic, 1, &[&[("retention.ms", "-1")], configs].concat()), 0);
        let end = fill(&mut client, topic, load.batch_records);
        let mut consumer = Self { client, topic, fetch_bytes: load.fetch_bytes, offsets: Vec::new(), next: 0 };
        let mut offset = 0;
        while offset < end {
            consumer.offsets.push(offset);
            let fetched = consumer.fetch(offset, Isolation::ReadCommitted);
            offset = walk(&fetched.records).last().unwrap().0.next_offset();
        }
        consumer
    }

    fn fetch_next(&mut self, isolation: Isolation) {
        self.next = (self.next + 1) % self.offsets.len();
        self.fetch(self.offsets[self.next], isolation);
    }

    fn fetch(&mut self, offset: i64, isolation: Isolation) -> Fetched {
        let request = fetch_request(self.topic, 0, offset, isolation).with_max_bytes(self.fetch_bytes);
        let fetched = Fetched::of(&self.client.call(12, &request));
        assert!(fetched.code == 0 && !fetched.records.is_empty(), "Fetch at {offset}: {}", fetched.code);
        fetched
    }
}

/// Commits transactions, and returns the log's end.
fn fill(client: &mut Client, topic: &str, batch_records: i32) -> i64 {
    let producer = client.owner(topic);
    let value = "x".repeat(RECORD_BYTES);
    let transactions = LOG_RECORDS / batch_records / BATCHES_PER_TRANSACTION;
    let mut sequence = 0;
    for _ in 0..transactions {
        assert_eq!(client.add_partitions(topic, producer, &[(topic, 0)]), [0]);
        for _ in 0..BATCHES_PER_TRANSACTION {
            let records = usize::try_from(batch_records).unwrap();
            let batch = Batch::transactional(producer, sequence, records).values(&value, records);
            assert_eq!(client.produce(topic, 0, Some(topic), &batch).code, 0);
            sequence += batch_records;
        }
        client.end_txn_surely(topic, producer, true);
    }
    i64::from(sequence + transactions)
}
