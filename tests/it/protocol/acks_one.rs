//! What a client finds right after its write with `acks=1`, which is acknowledged before its flush (T-532).

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::{ReadCommitted, ReadUncommitted};
use crate::raw::data::{Appended, EARLIEST, LATEST, list_offsets_request, produce_request};

const MAX_TIMESTAMP: i64 = -3;
const ROUNDS: i64 = 60;

/// Calls `finds` on another connection after each write, with the offset and the timestamp of its record.
fn after_each_write(value_bytes: usize, finds: fn(&mut Client, i64, i64) -> bool) {
    let broker = TestBroker::start();
    let (mut writer, mut reader) = (broker.connect(), broker.connect());
    assert_eq!(writer.create_topic_with("t", 1, &[("retention.ms", "-1")]), 0);
    for offset in 0..ROUNDS {
        let mut batch = Batch::plain(1).values(&"x".repeat(value_bytes), 1);
        batch.timestamp += offset;
        let appended = Appended::of(&writer.call(9, &produce_request("t", 0, None, batch.bytes()).with_acks(1)));
        assert_eq!((appended.code, appended.base_offset), (0, offset));
        assert!(finds(&mut reader, offset, batch.timestamp), "offset {offset}");
    }
}

#[test]
fn the_stable_offset_is_past_the_record() {
    after_each_write(1, |client, offset, _| client.list_offsets("t", 0, LATEST, ReadCommitted).1 == offset + 1);
}

#[test]
fn the_latest_offset_is_past_a_record_that_is_flushed_in_its_own_file() {
    after_each_write(300_000, |client, offset, _| client.list_offsets("t", 0, LATEST, ReadUncommitted).1 == offset + 1);
}

#[test]
fn the_record_is_found_by_its_time() {
    after_each_write(1, |client, offset, timestamp| {
        let wanted = if offset % 2 == 0 { timestamp } else { MAX_TIMESTAMP };
        client.list_offsets("t", 0, wanted, ReadUncommitted) == (0, offset, timestamp)
    });
}

#[test]
fn the_offset_after_the_record_is_not_out_of_range() {
    after_each_write(1, |client, offset, _| client.fetch("t", 0, offset + 1, ReadUncommitted).code == 0);
}

#[test]
fn delete_records_includes_the_record() {
    after_each_write(1, |client, offset, _| client.delete_records(2, "t", 0, -1) == (0, offset + 1));
    after_each_write(300_000, |client, offset, _| client.delete_records(2, "t", 0, offset + 1) == (0, offset + 1));
}

#[test]
fn the_current_leader_epoch_ends_after_the_record() {
    after_each_write(300_000, |client, offset, _| {
        let listed = client.call(7, &list_offsets_request("t", 0, EARLIEST, ReadUncommitted));
        client.epoch_end("t", listed.topics[0].partitions[0].leader_epoch) == offset + 1
    });
}
