//! Followers verify that they get every record once and in order. The other readers loop over the log to add load.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::PartitionData;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

use crate::load::{Run, TRANSACTIONAL};
use crate::raw::Client;
use crate::raw::data::{Isolation, fetch_request};

const OFFSET_OUT_OF_RANGE: i16 = 1;
/// Retriable leader and storage error codes.
const RETRIABLE: [i16; 3] = [5, 6, 56];

/// A reader of some partitions of one topic.
struct Reader<'a> {
    run: &'a Run,
    topic: &'static str,
    follows: bool,
    positions: BTreeMap<i32, i64>,
}

/// Reads until the run no longer needs this reader, reconnecting after errors.
pub(crate) fn read(run: &Run, (topic, partitions): (&'static str, Range<i32>), follows: bool) {
    let mut reader = Reader { run, topic, follows, positions: partitions.map(|part| (part, 0)).collect() };
    while run.reads(follows) {
        let Ok(mut client) = Client::try_connect(run.address) else {
            run.retried("a connection that was refused".to_owned());
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        while run.reads(follows) {
            if let Err(error) = reader.turn(&mut client) {
                run.retried(format!("a connection that broke: {}", error.kind()));
                break;
            }
        }
    }
}

impl Reader<'_> {
    /// Sends one Fetch with a consumer's usual limits and processes the response.
    fn turn(&mut self, client: &mut Client) -> io::Result<()> {
        let answer = client.try_call(12, &self.request())?;
        for partition in answer.responses.iter().flat_map(|topic| &topic.partitions) {
            self.take(partition);
        }
        Ok(())
    }

    fn request(&self) -> FetchRequest {
        let mut request = fetch_request(self.topic, 0, 0, Isolation::ReadUncommitted);
        let partition = |(part, offset): (&i32, &i64)| {
            let partition = FetchPartition::default().with_partition(*part).with_fetch_offset(*offset);
            partition.with_partition_max_bytes(1 << 20)
        };
        request.topics[0].partitions = self.positions.iter().map(partition).collect();
        request.with_max_bytes(50 << 20).with_min_bytes(1).with_max_wait_ms(500)
    }

    fn take(&mut self, partition: &PartitionData) {
        let (part, code) = (partition.partition_index, partition.error_code);
        let Some(position) = self.positions.get_mut(&part) else { return };
        if code == OFFSET_OUT_OF_RANGE && !self.follows {
            *position = partition.log_start_offset.max(0);
            return;
        }
        if code != 0 {
            self.run.retried(format!("the error {code}"));
            if !RETRIABLE.contains(&code) {
                self.run.wrong(format!("{}-{part}: Fetch at {position} is answered with the error {code}", self.topic));
            }
            return;
        }
        let records = partition.records.as_deref().unwrap_or_default();
        let found = count(records, *position);
        match found {
            Ok((next, count)) if self.follows => {
                *position = next;
                let track = &self.run.tracks[&(self.topic, part)];
                track.followed.fetch_add(count, Ordering::Relaxed);
                track.followed_bytes.fetch_add(u64::try_from(records.len()).unwrap(), Ordering::Relaxed);
            }
            Ok((_, 0)) => *position = partition.log_start_offset,
            Ok((next, _)) => *position = next,
            Err(wrong) => self.run.wrong(format!("{}-{part}: {wrong}", self.topic)),
        }
        self.run.read_bytes.fetch_add(u64::try_from(records.len()).unwrap(), Ordering::Relaxed);
    }
}

/// Returns the next offset and the record count. Fails unless the batches are complete and contiguous.
fn count(mut records: &[u8], mut next: i64) -> Result<(i64, u64), String> {
    let (mut count, mut is_first) = (0, true);
    while !records.is_empty() {
        let number = |at: usize| records.get(at..at + 4).map(|bytes| i32::from_be_bytes(bytes.try_into().unwrap()));
        let base = records.get(..8).map(|bytes| i64::from_be_bytes(bytes.try_into().unwrap()));
        let (Some(base), Some(length), Some(last), Some(own)) = (base, number(8), number(23), number(57)) else {
            return Err(format!("half a header at {next}"));
        };
        let size = usize::try_from(length).unwrap() + 12;
        if records.len() < size || (base != next && !(is_first && base < next)) {
            return Err(format!(
                "a batch of {size} bytes for {base}, where {next} is next and {} bytes are",
                records.len()
            ));
        }
        (next, is_first) = (base + i64::from(last) + 1, false);
        count += u64::try_from(own).unwrap();
        records = &records[size..];
    }
    Ok((next, count))
}

/// Reads the committed transactions with a librdkafka consumer.
pub(crate) fn follow_transactions(run: &Run) {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", run.address.to_string())
        .set("group.id", "followers")
        .set("enable.auto.commit", "false")
        .set("isolation.level", "read_committed")
        .set("log_level", "2");
    let consumer: BaseConsumer = config.create().unwrap();
    let mut places = TopicPartitionList::new();
    let (topic, partitions) = TRANSACTIONAL;
    (0..partitions).for_each(|part| places.add_partition_offset(topic, part, Offset::Beginning).unwrap());
    consumer.assign(&places).unwrap();
    while run.reads(true) {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => {
                run.tracks[&(topic, message.partition())].followed.fetch_add(1, Ordering::Relaxed);
            }
            Some(Err(error)) => run.retried(format!("librdkafka's {error}")),
            None => {}
        }
    }
}
