//! Encodes topics and their configs for `meta.db`. The first byte is the format version. Numbers are big-endian.

use crate::engine::catalog::{Topic, TopicSettings};
use crate::engine::fields::{Reader, Writer};
use crate::engine::{PartitionId, SortedMap, TopicId, TopicName};

const VERSION: u8 = 1;

/// A stored catalog row that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a stored row of the catalog cannot be read: {what}")]
pub struct DamagedRow {
    /// The field at which decoding failed.
    pub what: &'static str,
}

const fn damaged(what: &'static str) -> DamagedRow {
    DamagedRow { what }
}

impl Topic {
    /// Encodes the id, name, partition ids and configs, in that order.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::versioned(VERSION);
        out.raw(&self.id.0).text(self.name.as_str()).count(self.parts.len());
        for part in &self.parts {
            out.i64(part.0);
        }
        out.raw(&self.settings.encode()).finish()
    }

    /// Fails on an unknown version, a wrong length or invalid UTF-8.
    pub fn decode(row: &[u8]) -> Result<Self, DamagedRow> {
        let mut reader = Reader::versioned(row, VERSION).ok_or(damaged("layout of a topic"))?;
        let id = TopicId(reader.array().ok_or(damaged("topic id"))?);
        let name = TopicName::from(reader.text().ok_or(damaged("topic name"))?);
        let mut parts = Vec::new();
        for _ in 0..reader.count().ok_or(damaged("partition count"))? {
            parts.push(PartitionId(reader.i64().ok_or(damaged("partition id"))?));
        }
        Ok(Self { id, name, parts, settings: TopicSettings::decode(reader.rest())?, raised_epoch: None })
    }
}

impl TopicSettings {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::versioned(VERSION);
        out.count(self.iter().count());
        for (key, value) in self.iter() {
            out.text(key).text(value);
        }
        out.finish()
    }

    /// Fails like [`Topic::decode`]. A key or value that is no longer valid is kept but has no effect.
    pub fn decode(row: &[u8]) -> Result<Self, DamagedRow> {
        let mut reader = Reader::versioned(row, VERSION).ok_or(damaged("layout of settings"))?;
        let mut given = SortedMap::new();
        for _ in 0..reader.count().ok_or(damaged("count of settings"))? {
            let key = reader.text().ok_or(damaged("key of a setting"))?;
            given.insert(key.to_owned(), reader.text().ok_or(damaged("value of a setting"))?.to_owned());
        }
        if reader.is_empty() { Ok(Self::stored(given)) } else { Err(damaged("trailing bytes")) }
    }
}
