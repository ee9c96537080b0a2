//! Records that a scenario writes step by step, in topics that the load does not use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use kafka_protocol::messages::AddPartitionsToTxnResponse;

use super::{WAIT, wait};
use crate::clients::{RETRIABLE, Reconnecting, Run};
use crate::raw::Client;
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::{Appended, Fetched, Isolation, fetch_request, produce_request};
use crate::raw::txn::{add_partitions_request, end_txn_request, init_producer_request};

pub(super) const PAIRS: &str = "pairs";
pub(super) const TICKS: &str = "ticks";
pub(super) const KAFKA_STORAGE_ERROR: i16 = 56;
/// The timeout of a transaction that is to expire.
pub(super) const BRIEF: Duration = Duration::from_secs(1);
/// The records of [`Pairs`] have these bytes, and those of [`Bulk`] the next. Nothing else in the bucket has either.
pub(super) const PADDING: &[u8] = &[b'x'; 64];
pub(super) const IN_BULK: &[u8] = b"0123456789:;<=>?@ABCDEFGHIJKLMNO";
const BULK_BYTES: usize = 500_000;
/// The broker sets a batch's offset and leader epoch, which end here.
const OWN_BYTES_FROM: usize = 16;

pub(super) fn prepare(client: &mut Client) {
    assert_eq!([client.create_topic(PAIRS, 2), client.create_topic(TICKS, 1)], [0, 0]);
}

/// A new connection reaches the present leader.
fn line(run: &Run) -> Reconnecting<'_> {
    Reconnecting::new(run, &run.broker, "scenario")
}

/// Writes a record that nobody reads, and returns the error code.
pub(super) fn tick(run: &Run) -> i16 {
    let request = produce_request(TICKS, 0, None, Batch::plain(1).bytes());
    Appended::of(&line(run).settle(9, &request, |answer| Appended::of(answer).code).0).code
}

pub(super) fn fetch(run: &Run, (topic, part): (&str, i32), offset: i64) -> Option<Fetched> {
    let request = fetch_request(topic, part, offset, Isolation::ReadCommitted);
    line(run).ask(12, &request).map(|answer| Fetched::of(&answer))
}

/// Reads all committed values. No transaction may stay open.
#[track_caller]
pub(super) fn read(run: &Run, place: (&str, i32)) -> Vec<String> {
    let (mut values, mut at) = (Vec::new(), 0);
    wait(&format!("the end of {place:?}"), || {
        while let Some(fetched) = fetch(run, place, at).filter(|fetched| !RETRIABLE.contains(&fetched.code)) {
            assert_eq!(fetched.code, 0, "{place:?} at {at}");
            let shown = fetched.shown(Isolation::ReadCommitted).into_iter();
            values.extend(shown.filter(|(offset, _)| *offset >= at).map(|(_, value)| value));
            let next = fetched.batches().last().map(|batch| batch.last_offset + 1);
            at = next.unwrap_or(at);
            if next.is_none() || at == fetched.high_watermark {
                return at == fetched.high_watermark;
            }
        }
        false
    });
    values
}

/// Numbered transactions, each with one record in both partitions of a topic.
pub(super) struct Pairs {
    run: &'static Run,
    begun: u32,
    /// The transactions that must be visible.
    pub(super) committed: Vec<u32>,
}

pub(super) struct Open {
    pub(super) id: &'static str,
    pub(super) producer: Pid,
    number: u32,
}

impl Pairs {
    pub(super) fn new(run: &'static Run) -> Self {
        Self { run, begun: 0, committed: Vec::new() }
    }

    /// Begins a transaction that outlasts every fault.
    pub(super) fn begin(&mut self) -> Open {
        self.begin_as("open", Duration::from_secs(300)).unwrap()
    }

    /// Begins a transaction with the timeout [`BRIEF`]. On a busy machine it can expire before it has its records.
    pub(super) fn begin_brief(&mut self) -> Open {
        WAIT.eventually("a brief transaction", || self.begin_as("brief", BRIEF).ok())
    }

    pub(super) fn commit_one(&mut self) {
        let open = self.begin_as("quick", Duration::from_secs(300)).unwrap();
        self.commit(&open);
    }

    /// This aborts the id's open transaction, if it has one.
    pub(super) fn init(&self, id: &str, timeout: Duration) -> Pid {
        let request = init_producer_request(Some(id), timeout.as_millis().try_into().unwrap(), NOBODY);
        let (answer, _) = line(self.run).settle(4, &request, |answer| answer.error_code);
        assert_eq!(answer.error_code, 0, "InitProducerId of {id}");
        Pid { id: answer.producer_id.0, epoch: answer.producer_epoch }
    }

    /// Returns the error code of a step that is refused.
    fn begin_as(&mut self, id: &'static str, timeout: Duration) -> Result<Open, i16> {
        self.begun += 1;
        let (producer, number, mut line) = (self.init(id, timeout), self.begun, line(self.run));
        let accepted = |code| if code == 0 { Ok(()) } else { Err(code) };
        let code = |answer: &AddPartitionsToTxnResponse| {
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        };
        accepted(code(&line.settle(3, &add_partitions_request(id, producer, &[(PAIRS, 0), (PAIRS, 1)]), code).0))?;
        // A manifest holds small files itself, so the padding makes a new leader need the objects.
        let records = vec![(None, Some(format!("{number} {}", "x".repeat(1_200)).into_bytes()))];
        let batch = Batch { records, ..Batch::transactional(producer, 0, 1) };
        for part in [0, 1] {
            let request = produce_request(PAIRS, part, Some(id), batch.bytes());
            accepted(Appended::of(&line.settle(9, &request, |answer| Appended::of(answer).code).0).code)?;
        }
        Ok(Open { id, producer, number })
    }

    /// Returns the error code.
    pub(super) fn try_commit(&mut self, open: &Open) -> i16 {
        let request = end_txn_request(open.id, open.producer, true);
        let code = line(self.run).settle(3, &request, |answer| answer.error_code).0.error_code;
        self.committed.extend((code == 0).then_some(open.number));
        self.committed.sort_unstable();
        code
    }

    #[track_caller]
    pub(super) fn commit(&mut self, open: &Open) {
        assert_eq!(self.try_commit(open), 0, "the commit of transaction {}", open.number);
    }

    /// Returns the visible transactions, which must be whole.
    #[track_caller]
    pub(super) fn shown(&self) -> Vec<u32> {
        let number = |value: &String| value.split(' ').next().unwrap().parse().unwrap();
        let [first, second]: [Vec<u32>; 2] =
            [0, 1].map(|part| read(self.run, (PAIRS, part)).iter().map(number).collect());
        assert_eq!(first, second, "a transaction is torn");
        first
    }

    #[track_caller]
    pub(super) fn check(&self) {
        assert_eq!(self.shown(), self.committed, "the visible and the committed transactions");
    }
}

/// A compacted topic. Each batch has a record that compaction keeps, and one that the next batch replaces.
pub(super) struct Keyed {
    run: &'static Run,
    batches: usize,
}

impl Keyed {
    const TOPIC: &str = "keyed";

    pub(super) fn create(run: &'static Run) -> Self {
        let configs = [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
        assert_eq!(run.broker.connect(Client::try_connect).unwrap().create_topic_with(Self::TOPIC, 1, &configs), 0);
        Self { run, batches: 0 }
    }

    /// The values are so large that a compacted segment goes to the bucket, and not through the database.
    pub(super) fn write(&mut self) {
        let record = |key: String| (Some(key.into_bytes()), Some(vec![b'x'; 300_000]));
        let records = [self.batches.to_string(), "replaced".to_owned()].map(record).to_vec();
        let request = produce_request(Self::TOPIC, 0, None, Batch { records, ..Batch::plain(2) }.bytes());
        assert_eq!(Appended::of(&line(self.run).settle(9, &request, |answer| Appended::of(answer).code).0).code, 0);
        self.batches += 1;
    }

    #[track_caller]
    pub(super) fn is_compacted(&self) -> bool {
        let count = read(self.run, (Self::TOPIC, 0)).len();
        assert!(count > self.batches, "compaction has lost a key");
        count < 2 * self.batches
    }
}

/// Equal batches of half a megabyte, each with one record.
pub(super) struct Bulk {
    run: &'static Run,
    topic: &'static str,
    batch: Vec<u8>,
    count: i64,
    /// Whether the gap of a restore may follow the batches.
    pub(super) is_restored: bool,
}

impl Bulk {
    pub(super) fn create(run: &'static Run, topic: &'static str) -> Self {
        assert_eq!(run.broker.connect(Client::try_connect).unwrap().create_topic(topic, 1), 0);
        let value = (0..BULK_BYTES).map(|at| u8::try_from(at % 251).unwrap()).collect();
        Self {
            run,
            topic,
            batch: Batch { records: vec![(None, Some(value))], ..Batch::plain(1) }.bytes(),
            count: 0,
            is_restored: false,
        }
    }

    pub(super) fn bytes(&self) -> u32 {
        u32::try_from(self.count).unwrap() * u32::try_from(self.batch.len()).unwrap()
    }

    /// Sends one batch once, and returns the error code.
    pub(super) fn try_write(&mut self) -> i16 {
        let answer = line(self.run).ask(9, &produce_request(self.topic, 0, None, self.batch.clone()));
        let appended = Appended::of(&answer.expect("an answer to Produce"));
        if appended.code == 0 {
            assert_eq!(appended.base_offset, self.count);
            self.count += 1;
        }
        appended.code
    }

    /// A full journal makes this wait for a checkpoint.
    pub(super) fn write(&mut self, batches: u32) {
        (0..batches).for_each(|_| wait("room for a batch", || self.try_write() == 0));
    }

    /// Fetches once, and compares the batches. Returns the error code, and how many there were.
    pub(super) fn try_read(&self, from: i64) -> Option<(i16, i64)> {
        let (fetched, mut at) = (fetch(self.run, (self.topic, 0), from)?, from);
        assert!(
            fetched.code != 0
                || fetched.high_watermark == self.count
                || self.is_restored && fetched.high_watermark > self.count,
            "{} ends at {}",
            self.topic,
            fetched.high_watermark
        );
        for batch in fetched.records.chunks_exact(self.batch.len()) {
            assert_eq!(batch[..8], at.to_be_bytes(), "an offset of {} is skipped", self.topic);
            assert!(batch[OWN_BYTES_FROM..] == self.batch[OWN_BYTES_FROM..], "{} differs at {at}", self.topic);
            at += 1;
        }
        Some((fetched.code, at - from))
    }

    /// Reads every batch.
    #[track_caller]
    pub(super) fn check(&self) {
        let mut at = 0;
        while at < self.count {
            wait(&format!("{} at {at}", self.topic), || {
                let (_, count) = self.try_read(at).unwrap_or_default();
                at += count;
                count > 0
            });
        }
    }
}

/// An idempotent producer that keeps sending numbered batches which are large enough for the bucket.
pub(super) struct Steady {
    run: &'static Run,
    over: Arc<AtomicBool>,
    thread: Option<JoinHandle<i32>>,
}

impl Steady {
    const TOPIC: &str = "steady";
    const BYTES: usize = 70_000;
    const PAUSE: Duration = Duration::from_millis(100);

    pub(super) fn start(run: &'static Run) -> Self {
        assert_eq!(run.broker.connect(Client::try_connect).unwrap().create_topic(Self::TOPIC, 1), 0);
        let (answer, _) = line(run).settle(4, &init_producer_request(None, 0, NOBODY), |answer| answer.error_code);
        let (producer, over) =
            (Pid { id: answer.producer_id.0, epoch: answer.producer_epoch }, Arc::new(AtomicBool::new(false)));
        let is_over = Arc::clone(&over);
        let write = move || {
            let (mut line, mut count) = (line(run), 0);
            while !is_over.load(Ordering::Acquire) {
                let batch = Batch {
                    records: vec![(None, Some(Self::value(count).into_bytes()))],
                    ..Batch::idempotent(producer, count, 1)
                };
                let request = produce_request(Self::TOPIC, 0, None, batch.bytes());
                let appended = Appended::of(&line.settle(9, &request, |answer| Appended::of(answer).code).0);
                assert_eq!((appended.code, appended.base_offset), (0, count.into()), "a large append");
                count += 1;
                std::thread::sleep(Self::PAUSE);
            }
            count
        };
        Self { run, over, thread: Some(std::thread::spawn(write)) }
    }

    fn value(number: i32) -> String {
        format!("{number} {}", "s".repeat(Self::BYTES))
    }

    /// Ends the producer, and returns how many batches it has had acknowledged. Each must be there once.
    #[track_caller]
    pub(super) fn finish(mut self) -> usize {
        self.over.store(true, Ordering::Release);
        let (count, values) = (self.thread.take().unwrap().join().unwrap(), read(self.run, (Self::TOPIC, 0)));
        assert!(
            values.iter().cloned().eq((0..count).map(Self::value)),
            "{} of {count} large batches, or others",
            values.len()
        );
        values.len()
    }
}

impl Drop for Steady {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
    }
}
