//! Runs sequential transactions, each with records in two topics and an offset, and times every response.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use crate::child::now;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::txn::Member;

pub(crate) const TOPICS: [&str; 2] = ["left", "right"];
pub(crate) const PARTITIONS: i32 = 3;
/// Records that a transaction writes to each topic.
pub(crate) const RECORDS: usize = 3;
/// Every nth transaction is aborted.
const ABORTED: u32 = 5;
/// The padding of a record in bytes, which makes segments roll during the run.
const PADDING: usize = 1_500;

/// One producer with its transactional id.
pub(crate) struct Writer {
    pub(crate) name: String,
    number: i32,
    /// The last transaction whose EndTxn got a response.
    pub(crate) answered: AtomicU32,
}

/// The arrival time and latency of each response.
#[derive(Default)]
pub(crate) struct Answers(Vec<(Instant, Duration)>);

/// The stalls that the writers observed, in milliseconds.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Stalls {
    /// The longest time in which no writer got a response.
    pub(crate) silence: f64,
    /// The slowest single response.
    pub(crate) wait: f64,
    pub(crate) answers: usize,
}

impl Writer {
    pub(crate) fn new(number: i32) -> Self {
        Self { name: format!("writer-{number}"), number, answered: AtomicU32::new(0) }
    }

    /// Whether the transaction of this number was to be committed.
    pub(crate) fn commits(transaction: u32) -> bool {
        !transaction.is_multiple_of(ABORTED)
    }

    /// Returns the partitions that this writer writes to.
    pub(crate) fn places(&self) -> [(&'static str, i32); 2] {
        [(TOPICS[0], self.number % PARTITIONS), (TOPICS[1], (self.number + 1) % PARTITIONS)]
    }

    /// Writes until `stop` is set, and finishes the last transaction.
    pub(crate) fn work(&self, address: SocketAddr, stop: &AtomicBool) -> Answers {
        let (mut client, mut answers) = (Client::connect(address), Answers::default());
        let owner = client.owner(&self.name);
        let mut sequences = BTreeMap::new();
        while !stop.load(Ordering::Relaxed) {
            let transaction = self.answered.load(Ordering::Relaxed) + 1;
            self.transaction(&mut client, owner, transaction, &mut sequences, &mut answers);
            self.answered.store(transaction, Ordering::Release);
        }
        answers
    }

    fn transaction(
        &self,
        client: &mut Client,
        owner: Pid,
        transaction: u32,
        sequences: &mut BTreeMap<&'static str, i32>,
        answers: &mut Answers,
    ) {
        let (name, places) = (self.name.as_str(), self.places());
        let added = answers.time(|| client.add_partitions(name, owner, &places));
        assert_eq!(added, [0, 0], "{name}: AddPartitionsToTxn");
        for (topic, part) in places {
            let sequence = sequences.entry(topic).or_default();
            let mut batch = Batch::transactional(owner, *sequence, 0);
            let value = |n: usize| format!("{name}/{transaction}/{n} {}", "x".repeat(PADDING)).into_bytes();
            batch.records = (0..RECORDS).map(|n| (None, Some(value(n)))).collect();
            *sequence += i32::try_from(RECORDS).unwrap();
            let appended = answers.time(|| client.produce(topic, part, Some(name), &batch));
            assert_eq!(appended.code, 0, "{name}: Produce");
        }
        assert_eq!(answers.time(|| client.add_offsets(name, owner, name)), 0, "{name}: AddOffsetsToTxn");
        let offset = (TOPICS[0], 0, i64::from(transaction));
        let staged = client.txn_offset_commit(name, owner, name, &Member::default(), offset);
        assert_eq!(staged, 0, "{name}: TxnOffsetCommit");
        answers.time(|| client.end_txn_surely(name, owner, Self::commits(transaction)));
    }
}

impl Answers {
    fn time<T>(&mut self, ask: impl FnOnce() -> T) -> T {
        let began = now();
        let answer = ask();
        self.0.push((now(), began.elapsed()));
        answer
    }

    /// Combines the measurements of all writers.
    pub(crate) fn stalls(all: &[Self]) -> Stalls {
        let mut moments: Vec<Instant> = all.iter().flat_map(|own| own.0.iter().map(|(at, _)| *at)).collect();
        moments.sort_unstable();
        let silence = moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let wait = all.iter().flat_map(|own| own.0.iter().map(|(_, took)| *took)).max().unwrap_or_default();
        Stalls { silence: ms(silence), wait: ms(wait), answers: moments.len() }
    }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}
