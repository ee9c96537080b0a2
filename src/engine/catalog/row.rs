//! Encodes topics and their configs for `meta.db`. The first byte is the format version. Numbers are big-endian.

use std::sync::Arc;

use crate::catalog::{Topic, TopicReplicas, TopicSettings};
use crate::fields::{RowReader, RowWriter};
use crate::{PartitionId, SortedMap, TopicId, TopicName};

const VERSION: u8 = 1;
/// The key among the configs under which a cluster stores what else it knows about a topic, as words such as `factor=2`.
/// Earlier releases keep a key that they do not know, so a cluster can go back to one.
const CLUSTER_KEY: &str = "oncelog.cluster";

/// A stored catalog row that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a stored row of the catalog cannot be read: {what}")]
pub struct DamagedCatalogRow {
    /// The field at which decoding failed.
    pub what: &'static str,
}

const fn damaged(what: &'static str) -> DamagedCatalogRow {
    DamagedCatalogRow { what }
}

impl Topic {
    /// Encodes the id, name, partition ids and configs, in that order.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = RowWriter::versioned(VERSION);
        out.raw(&self.id.0).text(self.name.as_str()).count(self.parts.len());
        for part in &self.parts {
            out.i64(part.0);
        }
        let words = self.replicas.as_deref().map(|replicas| cluster_words(replicas, self.raised_epoch));
        let configs = self.settings.iter().chain(words.as_deref().map(|words| (CLUSTER_KEY, words)));
        out.raw(&encode_configs(&configs.collect::<Vec<_>>())).finish()
    }

    /// Fails on an unknown version, a wrong length or invalid UTF-8.
    pub fn decode(row: &[u8]) -> Result<Self, DamagedCatalogRow> {
        let mut reader = RowReader::versioned(row, VERSION).ok_or(damaged("layout of a topic"))?;
        let id = TopicId(reader.array().ok_or(damaged("topic id"))?);
        let name = TopicName::from(reader.text().ok_or(damaged("topic name"))?);
        let mut parts = Vec::new();
        for _ in 0..reader.count().ok_or(damaged("partition count"))? {
            parts.push(PartitionId(reader.i64().ok_or(damaged("partition id"))?));
        }
        let mut configs = decode_configs(reader.rest())?;
        let words = configs.remove(CLUSTER_KEY);
        let mut topic = Self {
            id,
            name,
            parts,
            settings: TopicSettings::stored(configs),
            raised_epoch: None,
            declared: None,
            replicas: None,
        };
        if let Some(words) = words {
            topic.read_cluster_words(&words).ok_or(damaged("replicas"))?;
        }
        Ok(topic)
    }

    /// Passes over the words that a later release may add.
    fn read_cluster_words(&mut self, words: &str) -> Option<()> {
        let mut replicas = TopicReplicas::default();
        for (key, value) in words.split(' ').filter_map(|word| word.split_once('=')) {
            if key == "factor" {
                replicas.factor = Some(value.parse().ok()?);
            } else if key == "epoch" {
                self.raised_epoch = Some(value.parse().ok()?);
            } else if let Ok(index) = key.parse() {
                replicas.assigned.insert(index, value.split(',').map(|node| node.parse().ok()).collect::<Option<_>>()?);
            }
        }
        self.replicas = Some(Arc::new(replicas));
        Some(())
    }
}

fn cluster_words(replicas: &TopicReplicas, raised_epoch: Option<i32>) -> String {
    let mut words: Vec<String> = replicas.factor.iter().map(|factor| format!("factor={factor}")).collect();
    words.extend(raised_epoch.map(|epoch| format!("epoch={epoch}")));
    for (index, nodes) in &replicas.assigned {
        let nodes: Vec<String> = nodes.iter().map(i32::to_string).collect();
        words.push(format!("{index}={}", nodes.join(",")));
    }
    words.join(" ")
}

fn encode_configs(configs: &[(&str, &str)]) -> Vec<u8> {
    let mut out = RowWriter::versioned(VERSION);
    out.count(configs.len());
    for (key, value) in configs {
        out.text(key).text(value);
    }
    out.finish()
}

fn decode_configs(row: &[u8]) -> Result<SortedMap<String, String>, DamagedCatalogRow> {
    let mut reader = RowReader::versioned(row, VERSION).ok_or(damaged("layout of settings"))?;
    let mut given = SortedMap::new();
    for _ in 0..reader.count().ok_or(damaged("count of settings"))? {
        let key = reader.text().ok_or(damaged("key of a setting"))?;
        given.insert(key.to_owned(), reader.text().ok_or(damaged("value of a setting"))?.to_owned());
    }
    if reader.is_empty() { Ok(given) } else { Err(damaged("trailing bytes")) }
}

impl TopicSettings {
    pub fn encode(&self) -> Vec<u8> {
        encode_configs(&self.iter().collect::<Vec<_>>())
    }

    /// Fails like [`Topic::decode`]. A key or value that is no longer valid is kept but has no effect.
    pub fn decode(row: &[u8]) -> Result<Self, DamagedCatalogRow> {
        decode_configs(row).map(Self::stored)
    }
}
