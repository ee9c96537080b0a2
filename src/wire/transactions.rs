//! Reads InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn in place, and writes the responses of the last three.

use smallvec::SmallVec;

use oncelog_engine::{Outcome, Producer};

use super::fields::{FieldReader, FieldWriter};
use super::{Api, Malformed};

type EncodedIndex = [u8; 4];

/// The codec lacks version 6 of this request, which has the flags of two-phase commit (KIP-939).
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are the fields of the request")]
pub struct InitProducerId<'a> {
    pub transactional_id: Option<&'a str>,
    pub timeout_ms: i32,
    /// Its id and epoch are -1 if the client has none yet.
    pub producer: Producer,
    pub enables_two_phases: bool,
    pub keeps_prepared: bool,
}

impl<'a> InitProducerId<'a> {
    pub fn read(version: i16, body: &'a [u8]) -> Result<Self, Malformed> {
        let mut from = FieldReader::new(Api::InitProducerId, version, body);
        Ok(Self {
            transactional_id: from.nullable_text()?,
            timeout_ms: from.cursor.i32()?,
            producer: if version >= 3 { from.producer()? } else { Producer { id: -1, epoch: -1 } },
            enables_two_phases: version >= 6 && from.cursor.exactly()? != [0],
            keeps_prepared: version >= 6 && from.cursor.exactly()? != [0],
        })
    }
}

/// AddPartitionsToTxn up to version 3, which are the versions that producers send.
pub struct AddPartitions<'a> {
    pub transactional_id: &'a str,
    pub producer: Producer,
    /// Each topic's name and encoded partition indexes.
    topics: SmallVec<[(&'a str, &'a [EncodedIndex]); 2]>,
}

impl<'a> AddPartitions<'a> {
    pub fn read(version: i16, body: &'a [u8]) -> Result<Self, Malformed> {
        let mut from = FieldReader::new(Api::AddPartitionsToTxn, version, body);
        let transactional_id = from.text()?;
        let producer = from.producer()?;
        let mut topics = SmallVec::new();
        for _ in 0..from.count()? {
            let name = from.text()?;
            let count = from.count()?;
            topics.push((name, from.cursor.take(count.saturating_mul(4))?.as_chunks().0));
            from.end_struct()?;
        }
        Ok(Self { transactional_id, producer, topics })
    }

    pub fn partitions(&self) -> impl Iterator<Item = (&'a str, i32)> + Clone {
        let topics = self.topics.iter();
        topics.flat_map(|&(name, indexes)| indexes.iter().map(move |index| (name, i32::from_be_bytes(*index))))
    }

    /// `next_code` is called once for each partition, in request order.
    pub fn response(&self, version: i16, mut next_code: impl FnMut() -> i16) -> Vec<u8> {
        let mut out = FieldWriter::new(Api::AddPartitionsToTxn, version);
        out.fixed(NO_THROTTLE);
        out.count(self.topics.len());
        for &(name, indexes) in &self.topics {
            out.text(Some(name));
            out.count(indexes.len());
            for index in indexes {
                out.fixed(*index);
                out.fixed(next_code().to_be_bytes());
                out.end_struct();
            }
            out.end_struct();
        }
        out.end()
    }
}

const NO_THROTTLE: [u8; 4] = [0; 4];

#[derive(Debug, PartialEq, Eq)]
pub struct AddOffsets<'a> {
    pub transactional_id: &'a str,
    pub producer: Producer,
    pub group: &'a str,
}

impl<'a> AddOffsets<'a> {
    pub fn read(version: i16, body: &'a [u8]) -> Result<Self, Malformed> {
        let mut from = FieldReader::new(Api::AddOffsetsToTxn, version, body);
        Ok(Self { transactional_id: from.text()?, producer: from.producer()?, group: from.text()? })
    }

    pub fn response(version: i16, code: i16) -> Vec<u8> {
        let mut out = FieldWriter::new(Api::AddOffsetsToTxn, version);
        out.fixed(NO_THROTTLE);
        out.fixed(code.to_be_bytes());
        out.end()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct EndTxn<'a> {
    pub transactional_id: &'a str,
    pub producer: Producer,
    pub outcome: Outcome,
}

impl<'a> EndTxn<'a> {
    pub fn read(version: i16, body: &'a [u8]) -> Result<Self, Malformed> {
        let mut from = FieldReader::new(Api::EndTxn, version, body);
        let transactional_id = from.text()?;
        let producer = from.producer()?;
        let outcome = if from.cursor.exactly()? == [0] { Outcome::Abort } else { Outcome::Commit };
        Ok(Self { transactional_id, producer, outcome })
    }

    /// `verdict` is the producer of the next transaction, or an error code.
    pub fn response(version: i16, verdict: Result<Producer, i16>) -> Vec<u8> {
        let mut out = FieldWriter::new(Api::EndTxn, version);
        out.fixed(NO_THROTTLE);
        out.fixed(verdict.err().unwrap_or(0).to_be_bytes());
        if version >= 5 {
            let next = verdict.unwrap_or(Producer { id: -1, epoch: -1 });
            out.fixed(next.id.to_be_bytes());
            out.fixed(next.epoch.to_be_bytes());
        }
        out.end()
    }
}
