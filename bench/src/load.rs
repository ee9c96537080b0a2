//! One run of transactional producers, a bulk writer, or both, on a fresh broker.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::{ProduceRequest, ProduceResponse};

use crate::child::{Server, now};
use crate::noise::Noise;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::produce_request;
use crate::restart::{Broker, TOPIC, settle};

/// How long the load runs unmeasured after every partition has been written to.
const WARM_UP: Duration = Duration::from_secs(1);
const RECORD_BYTES: usize = 1_024;
/// Records that a transaction writes to each of its two partitions.
const RECORDS: i32 = 5;
const BULK_TOPIC: &str = "bulk";
const BULK_PARTITIONS: i32 = 6;
/// Records of a bulk batch. Their values come to a megabyte, to within a thousandth.
const BULK_RECORDS: i32 = 976;
/// Requests that an unthrottled bulk writer has in flight.
const AHEAD: usize = 5;
const CONCURRENT_TRANSACTIONS: i16 = 51;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Unthrottled,
    PerSecond(u32),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) durability: &'static str,
    pub(crate) producers: i32,
    pub(crate) partitions: i32,
    /// The transaction rate of all producers together.
    pub(crate) pace: Pace,
    /// The rate of one-megabyte batches, if there is a bulk writer.
    pub(crate) bulk: Option<Pace>,
}

/// The results of the measured period.
pub(crate) struct Measured {
    pub(crate) seconds: f64,
    /// The latency of each transaction, from AddPartitionsToTxn to the EndTxn response.
    pub(crate) transactions: Vec<Duration>,
    /// The latency of each bulk batch.
    pub(crate) batches: Vec<Duration>,
    pub(crate) flushes: f64,
    /// The broker's user and system time.
    pub(crate) cpu_seconds: f64,
}

/// The times of a request and its response.
type Span = (Instant, Instant);

/// State shared by the writers of a run.
struct Run<'a> {
    server: &'a Server,
    load: Load,
    warm: Barrier,
    over: AtomicBool,
}

/// Starts a broker, warms it up, and measures it for this long.
pub(crate) fn measure(program: &Path, load: Load, time: Duration) -> Measured {
    let broker = Broker::with(program, &[&format!("durability={}", load.durability)]);
    measure_on(&broker.server, load, time)
}

/// Like [`measure`], on a broker that has no topics yet.
pub(crate) fn measure_on(server: &Server, load: Load, time: Duration) -> Measured {
    assert_eq!(server.connect().create_topic(TOPIC, load.partitions), 0, "CreateTopics");
    settle(server);
    let warm = Barrier::new(usize::try_from(load.producers).unwrap() + usize::from(load.bulk.is_some()) + 1);
    let run = &Run { server, load, warm, over: AtomicBool::new(false) };
    std::thread::scope(|scope| {
        let producers: Vec<_> = (0..load.producers).map(|number| scope.spawn(move || run.transact(number))).collect();
        let bulk = load.bulk.map(|pace| scope.spawn(move || run.write_bulk(pace)));
        run.warm.wait();
        std::thread::sleep(WARM_UP);
        // A scrape costs CPU with many partitions, so both scrapes happen outside the CPU measurement.
        let (flushes_before, cpu_before, began) = (flushes(server), cpu_seconds(server), now());
        std::thread::sleep(time);
        let (ended, cpu_after) = (now(), cpu_seconds(server));
        run.over.store(true, Ordering::Relaxed);
        let flushes = flushes(server) - flushes_before;
        let within = |(sent, answered): Span| (began..ended).contains(&answered).then(|| answered - sent);
        Measured {
            seconds: (ended - began).as_secs_f64(),
            transactions: producers.into_iter().flat_map(|thread| thread.join().unwrap()).filter_map(within).collect(),
            batches: bulk.into_iter().flat_map(|thread| thread.join().unwrap()).filter_map(within).collect(),
            flushes,
            cpu_seconds: cpu_after - cpu_before,
        }
    })
}

fn flushes(server: &Server) -> f64 {
    let series = server.metrics().expect("the broker's metrics").into_iter();
    let counts = series.filter(|(name, _)| name.starts_with("oncelog_fsync_duration_seconds_count"));
    counts.map(|(_, count)| count).reduce(|sum, count| sum + count).expect("a count of flushes")
}

fn cpu_seconds(server: &Server) -> f64 {
    let stat = procfs::process::Process::new(i32::try_from(server.pid()).unwrap()).unwrap().stat().unwrap();
    (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64
}

impl Pace {
    /// Sleeps until this turn is due. A writer that is behind catches up.
    fn wait(self, began: Instant, turn: i32) {
        if let Self::PerSecond(rate) = self {
            let due = Duration::from_secs_f64(f64::from(turn) / f64::from(rate));
            std::thread::sleep(due.saturating_sub(began.elapsed()));
        }
    }
}

impl Run<'_> {
    fn turns(&self) -> impl Iterator<Item = i32> {
        (0..).take_while(|_| !self.over.load(Ordering::Relaxed))
    }

    fn transact(&self, number: i32) -> Vec<Span> {
        let Load { producers, partitions, pace, .. } = self.load;
        let mut producer = Producer::new(self.server, number, partitions);
        for part in (0..partitions).filter(|part| part % producers == number) {
            producer.commit([part, (part + 1) % partitions]);
        }
        self.warm.wait();
        let (began, mut spans) = (now(), Vec::new());
        for turn in self.turns() {
            pace.wait(began, turn * producers + number);
            let sent = now();
            producer.commit_anywhere();
            spans.push((sent, now()));
        }
        spans
    }

    fn write_bulk(&self, pace: Pace) -> Vec<Span> {
        let mut client = self.server.connect();
        assert_eq!(client.create_topic(BULK_TOPIC, BULK_PARTITIONS), 0, "CreateTopics");
        let (code, producer) = client.init_producer(None, 60_000);
        assert_eq!(code, 0, "InitProducerId");
        let mut batches = Batches::like(Batch::idempotent(producer, 0, 0), BULK_RECORDS, BULK_PARTITIONS);
        // A paced writer does not pipeline, because its sleep would count as the latency of unread responses.
        let ahead = if pace == Pace::Unthrottled { AHEAD } else { 1 };
        self.warm.wait();
        let (began, mut in_flight, mut spans) = (now(), VecDeque::new(), Vec::new());
        for turn in self.turns() {
            pace.wait(began, turn);
            let part = turn % BULK_PARTITIONS;
            let request = produce_request(BULK_TOPIC, part, None, batches.next_for(part));
            in_flight.push_back((now(), client.send(9, &request)));
            if in_flight.len() == ahead {
                let (sent, request) = in_flight.pop_front().unwrap();
                assert_accepted(&client.receive::<ProduceRequest>(request));
                spans.push((sent, now()));
            }
        }
        spans
    }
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
        let batches = Batches::like(Batch::transactional(owner, 0, 0), RECORDS, partitions);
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
    records: i32,
    /// The next sequence number of each partition.
    sequences: Vec<i32>,
}

impl Batches {
    fn like(mut batch: Batch, records: i32, partitions: i32) -> Self {
        let mut noise = Noise::of(0);
        batch.records = (0..records).map(|_| (None, Some(noise.bytes(RECORD_BYTES)))).collect();
        Self { template: batch.bytes(), records, sequences: vec![0; usize::try_from(partitions).unwrap()] }
    }

    fn next_for(&mut self, part: i32) -> Vec<u8> {
        let sequence = &mut self.sequences[usize::try_from(part).unwrap()];
        let batch = numbered(&self.template, *sequence);
        *sequence += self.records;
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
