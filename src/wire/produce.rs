//! Reads a Produce request in place, and writes its response.

use bytes::Bytes;
use smallvec::SmallVec;
use uuid::Uuid;

use oncelog_engine::Offset;

use super::fields::{FieldReader, FieldWriter};
use super::{Api, Malformed};

pub struct ProduceRequest<'a> {
    body: &'a Bytes,
    pub transactional_id: Option<&'a str>,
    pub acks: i16,
    pub topics: Vec<TopicData<'a>>,
}

/// A version has either the name or the id, and the other is empty.
pub struct TopicData<'a> {
    pub name: &'a str,
    pub id: Uuid,
    pub partitions: SmallVec<[PartitionData<'a>; 2]>,
}

pub struct PartitionData<'a> {
    pub index: i32,
    pub records: Option<&'a [u8]>,
}

pub struct PartitionResponse {
    pub code: i16,
    pub base_offset: Offset,
    pub append_time_ms: i64,
    pub log_start: Offset,
    /// The index and message of each refused record.
    pub bad_records: Vec<(i32, Option<String>)>,
    pub message: Option<String>,
}

impl<'a> ProduceRequest<'a> {
    pub fn read(version: i16, body: &'a Bytes) -> Result<Self, Malformed> {
        let mut from = FieldReader::new(Api::Produce, version, body);
        let transactional_id = from.nullable_text()?;
        let acks = from.cursor.i16()?;
        let _timeout_ms = from.cursor.i32()?;
        let count = from.count()?;
        let mut topics = Vec::with_capacity(count);
        for _ in 0..count {
            let (name, id) = if Api::Produce.names_topics_by_id(version) {
                ("", Uuid::from_bytes(from.cursor.exactly()?))
            } else {
                (from.text()?, Uuid::nil())
            };
            let mut partitions = SmallVec::new();
            for _ in 0..from.count()? {
                partitions.push(PartitionData { index: from.cursor.i32()?, records: from.nullable_bytes()? });
                from.end_struct()?;
            }
            from.end_struct()?;
            topics.push(TopicData { name, id, partitions });
        }
        Ok(Self { body, transactional_id, acks, topics })
    }

    pub fn partitions(&self) -> impl Iterator<Item = &PartitionData<'a>> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    /// Shares the records of one of this request's partitions, which keeps the whole frame alive.
    pub fn records(&self, partition: &PartitionData<'a>) -> Option<Bytes> {
        partition.records.map(|records| self.body.slice_ref(records))
    }

    /// `results` must have one item for each partition, in request order.
    pub fn response(
        &self,
        version: i16,
        mut results: impl Iterator<Item = PartitionResponse>,
        throttle_ms: i32,
    ) -> Vec<u8> {
        let mut out = FieldWriter::new(Api::Produce, version);
        out.count(self.topics.len());
        for topic in &self.topics {
            if Api::Produce.names_topics_by_id(version) {
                out.fixed(topic.id.into_bytes());
            } else {
                out.text(Some(topic.name));
            }
            out.count(topic.partitions.len());
            for (partition, result) in topic.partitions.iter().zip(&mut results) {
                out.fixed(partition.index.to_be_bytes());
                result.write(version, &mut out);
            }
            out.end_struct();
        }
        out.fixed(throttle_ms.to_be_bytes());
        out.end()
    }
}

impl PartitionResponse {
    fn write(&self, version: i16, out: &mut FieldWriter) {
        out.fixed(self.code.to_be_bytes());
        out.fixed(self.base_offset.to_be_bytes());
        out.fixed(self.append_time_ms.to_be_bytes());
        if version >= 5 {
            out.fixed(self.log_start.to_be_bytes());
        }
        if version >= 8 {
            out.count(self.bad_records.len());
            for (index, message) in &self.bad_records {
                out.fixed(index.to_be_bytes());
                out.text(message.as_deref());
                out.end_struct();
            }
            out.text(self.message.as_deref());
        }
        out.end_struct();
    }
}
