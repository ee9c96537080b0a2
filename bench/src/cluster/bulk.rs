//! Writes large batches that all differ, and compares them when they are read back.

use std::ops::Range;
use std::time::Duration;

use crate::child::{Server, now};
use crate::load::numbered;
use crate::noise::Noise;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;

pub(super) const PARTITIONS: i32 = 4;
/// The size of a batch's one value.
pub(super) const BATCH_BYTES: usize = 1_000_000;
/// Each value is a window on the noise, at one of this many positions.
const POSITIONS: usize = 1 << 20;
/// A batch's offset, length and leader epoch, of which the broker sets two.
const STAMPED_BYTES: usize = 16;
/// A partition answers this while its log is being opened.
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const KAFKA_STORAGE_ERROR: i16 = 56;
const PATIENCE: Duration = Duration::from_secs(300);

pub(super) struct Bulk {
    template: Vec<u8>,
    noise: Vec<u8>,
}

pub(super) struct Topic<'a> {
    bulk: &'a Bulk,
    server: &'a Server,
    name: &'a str,
}

impl Bulk {
    pub(super) fn new() -> Self {
        let mut batch = Batch::plain(1);
        batch.records = vec![(Some(b"key".to_vec()), Some(vec![0; BATCH_BYTES]))];
        Self { template: batch.bytes(), noise: Noise::of(0).bytes(POSITIONS + BATCH_BYTES) }
    }

    pub(super) fn of<'a>(&'a self, server: &'a Server, name: &'a str) -> Topic<'a> {
        Topic { bulk: self, server, name }
    }

    pub(super) fn create<'a>(&'a self, server: &'a Server, name: &'a str, configs: &[(&str, &str)]) -> Topic<'a> {
        let configs = [&[("retention.ms", "-1")], configs].concat();
        assert_eq!(server.connect().create_topic_with(name, PARTITIONS, &configs), 0, "CreateTopics");
        self.of(server, name)
    }

    fn value(&self, part: i32, offset: i64) -> &[u8] {
        let number = usize::try_from(offset * i64::from(PARTITIONS) + i64::from(part)).unwrap();
        &self.noise[number % POSITIONS..][..BATCH_BYTES]
    }

    /// Only the count of headers follows the value.
    fn value_range(&self) -> Range<usize> {
        self.template.len() - 1 - BATCH_BYTES..self.template.len() - 1
    }

    fn batch(&self, part: i32, offset: i64) -> Vec<u8> {
        let mut batch = self.template.clone();
        batch[self.value_range()].copy_from_slice(self.value(part, offset));
        numbered(&batch, -1)
    }
}

impl Topic<'_> {
    fn on_each_partition(&self, work: impl Fn(Client, i32) + Sync) -> Duration {
        let (began, work) = (now(), &work);
        std::thread::scope(|scope| {
            (0..PARTITIONS).for_each(|part| drop(scope.spawn(move || work(self.server.connect(), part))))
        });
        began.elapsed()
    }

    /// Writes the batches with these offsets to each partition. It waits while the journal is full.
    pub(super) fn write(&self, offsets: Range<i64>) -> Duration {
        self.on_each_partition(|mut client, part| {
            let (mut next, mut progressed) = (offsets.start, now());
            while next < offsets.end {
                let answer = client.produce_bytes(self.name, part, None, self.bulk.batch(part, next));
                if answer.code == KAFKA_STORAGE_ERROR && progressed.elapsed() < PATIENCE {
                    std::thread::sleep(Duration::from_millis(100));
                    continue;
                }
                assert_eq!((answer.code, answer.base_offset), (0, next), "Produce");
                (next, progressed) = (next + 1, now());
            }
        })
    }

    /// Reads the batches with these offsets, and compares every byte that was written.
    pub(super) fn read(&self, offsets: Range<i64>) -> Duration {
        let (template, value) = (&self.bulk.template, self.bulk.value_range());
        self.on_each_partition(|mut client, part| {
            let (mut next, mut progressed) = (offsets.start, now());
            while next < offsets.end {
                let fetched = client.fetch(self.name, part, next, Isolation::ReadCommitted);
                let is_served = [0, NOT_LEADER_OR_FOLLOWER].contains(&fetched.code);
                assert!(is_served && progressed.elapsed() < PATIENCE, "Fetch at {next}: {}", fetched.code);
                for batch in fetched.records.chunks_exact(template.len()) {
                    let (sum, rest) = (STAMPED_BYTES + 1..STAMPED_BYTES + 5, STAMPED_BYTES + 5);
                    let is_equal = batch[..8] == next.to_be_bytes()
                        && batch[sum] == crc32c::crc32c(&batch[rest..]).to_be_bytes()
                        && batch[rest..value.start] == template[rest..value.start]
                        && batch[value.clone()] == *self.bulk.value(part, next);
                    assert!(is_equal, "the batch at {next} of partition {part} differs");
                    (next, progressed) = (next + 1, now());
                }
            }
        })
    }
}
