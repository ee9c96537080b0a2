//! Encodes version 6 of the TxnOffsetCommit response (KIP-1319), which the codec lacks.

use bytes::{BufMut, Bytes};

use oncelog_engine::TopicId;

use super::fetch_response::Writer;

/// Each topic has the index and the error code of its partitions.
pub fn write_staged_offsets(topics: Vec<(TopicId, Vec<(i32, i16)>)>) -> Vec<Bytes> {
    let mut out = Writer::flexible();
    out.head.put_i32(0);
    out.structs(topics, |out, (topic, partitions)| {
        out.head.put_slice(&topic.0);
        out.structs(partitions, |out, (index, code)| {
            out.head.put_i32(index);
            out.head.put_i16(code);
        });
    });
    out.end()
}
