//! Producers of transactions with ten records in two partitions.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use kafka_protocol::messages::ProduceResponse;
use kafka_protocol::messages::produce_request::PartitionProduceData;

use crate::child::{Server, now};
use crate::noise::Noise;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::produce_request;
use crate::restart::{TOPIC, settle};

/// How long the load runs unmeasured after every producer has committed.
const WARM_UP: Duration = Duration::from_secs(1);
const PARTITIONS: i32 = 6;
const RECORD_BYTES: usize = 1_024;
/// Records that a transaction writes to each of its two partitions.
const RECORDS: i32 = 5;
const CONCURRENT_TRANSACTIONS: i16 = 51;

/// Warms up a broker that has no topics yet, and measures it for this long.
pub(crate) fn transactions_per_second(server: &Server, producers: i32, time: Duration) -> f64 {
    assert_eq!(server.connect().create_topic(TOPIC, PARTITIONS), 0, "CreateTopics");
    settle(server);
    let started = &Barrier::new(usize::try_from(producers).unwrap() + 1);
    let commits = &AtomicU32::new(0);
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        for number in 0..producers {
            scope.spawn(move || {
                let mut producer = Producer::new(server, number, PARTITIONS);
                producer.commit_anywhere();
                started.wait();
                while !is_over.load(Ordering::Relaxed) {
                    producer.commit_anywhere();
                    commits.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        started.wait();
        std::thread::sleep(WARM_UP);
        commits.store(0, Ordering::Relaxed);
        let began = now();
        std::thread::sleep(time);
        is_over.store(true, Ordering::Relaxed);
        f64::from(commits.load(Ordering::Relaxed)) / began.elapsed().as_secs_f64()
    })
}

pub(crate) struct Producer {
    client: Client,
    id: String,
    owner: Pid,
    batches: Batches,
    partitions: i32,
    noise: Noise,
}

impl Producer {
    pub(crate) fn new(server: &Server, number: i32, partitions: i32) -> Self {
        let (mut client, id) = (server.connect(), format!("id-{number}"));
        let owner = client.owner(&id);
        let batches = Batches::like(Batch::transactional(owner, 0, 0), partitions);
        Self { client, id, owner, batches, partitions, noise: Noise::of(number) }
    }

    /// Commits to two partitions drawn at random.
    pub(crate) fn commit_anywhere(&mut self) {
        let first = self.noise.below(self.partitions);
        let second = (first + 1 + self.noise.below(self.partitions - 1)) % self.partitions;
        self.commit([first, second]);
    }

    /// Runs one transaction in three requests, with both batches in one Produce.
    fn commit(&mut self, [first, second]: [i32; 2]) {
        loop {
            let codes = self.client.add_partitions(&self.id, self.owner, &[(TOPIC, first), (TOPIC, second)]);
            if !codes.contains(&CONCURRENT_TRANSACTIONS) {
                assert_eq!(codes, [0, 0], "AddPartitionsToTxn");
                break;
            }
        }
        let mut request = produce_request(TOPIC, first, Some(&self.id), self.batches.next_for(first));
        let records = Some(self.batches.next_for(second).into());
        let data = PartitionProduceData::default().with_index(second).with_records(records);
        request.topic_data[0].partition_data.push(data);
        assert_accepted(&self.client.call(9, &request));
        self.client.end_txn_surely(&self.id, self.owner, true);
    }
}

fn assert_accepted(answer: &ProduceResponse) {
    for part in answer.responses.iter().flat_map(|topic| &topic.partition_responses) {
        assert_eq!(part.error_code, 0, "Produce to partition {}", part.index);
    }
}

/// A producer's batches. They are encoded once, because the client shares its cores with the broker.
struct Batches {
    template: Vec<u8>,
    /// The next sequence number of each partition.
    sequences: Vec<i32>,
}

impl Batches {
    fn like(mut batch: Batch, partitions: i32) -> Self {
        let mut noise = Noise::of(0);
        batch.records = (0..RECORDS).map(|_| (None, Some(noise.bytes(RECORD_BYTES)))).collect();
        Self { template: batch.bytes(), sequences: vec![0; usize::try_from(partitions).unwrap()] }
    }

    fn next_for(&mut self, part: i32) -> Vec<u8> {
        let sequence = &mut self.sequences[usize::try_from(part).unwrap()];
        let batch = numbered(&self.template, *sequence);
        *sequence += RECORDS;
        batch
    }
}

/// Copies an encoded batch and updates its base sequence and checksum.
pub(crate) fn numbered(template: &[u8], sequence: i32) -> Vec<u8> {
    let mut batch = template.to_vec();
    batch[53..57].copy_from_slice(&sequence.to_be_bytes());
    let sum = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&sum.to_be_bytes());
    batch
}
