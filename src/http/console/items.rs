//! The JSON form of records and markers, and the text search in records.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use memchr::memmem::Finder;
use serde::Serialize;

use crate::engine::batch::contents::StoredRecord;
use crate::engine::batch::{Header, add_sequence};
use crate::engine::{Offset, Outcome};

/// The size charged for a header in addition to its name and value, so that many empty headers are truncated too.
const HEADER_COST_BYTES: usize = 16;
/// The number of bytes that an excerpt includes before a search match.
const CONTEXT_BYTES: usize = 40;
/// Bytes that are lowercased and searched at a time.
const PIECE_BYTES: usize = 16 << 10;

#[derive(Serialize)]
pub(super) struct Item {
    pub(super) partition: i32,
    pub(super) offset: Offset,
    pub(super) timestamp_unix_ms: i64,
    /// The `ref` of its transaction, once that is known.
    pub(super) txn: Option<String>,
    /// The producer id, if it belongs to a transaction.
    #[serde(skip)]
    pub(super) txn_producer: Option<i64>,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Kind {
    Record(Box<Record>),
    Marker { outcome: &'static str },
}

#[derive(Serialize)]
struct Record {
    timestamp_type: &'static str,
    key: Option<Excerpt>,
    value: Option<Excerpt>,
    headers: Vec<RecordHeader>,
    #[serde(skip_serializing_if = "is_default")]
    headers_cut: bool,
    size_bytes: usize,
    compression: &'static str,
    producer: Option<Sequenced>,
}

#[derive(Serialize)]
struct RecordHeader {
    name: String,
    value: Option<Excerpt>,
}

#[derive(Serialize)]
struct Sequenced {
    producer_id: i64,
    producer_epoch: i16,
    sequence: i32,
}

/// A key or value, possibly truncated.
#[derive(Serialize)]
struct Excerpt {
    size: usize,
    #[serde(flatten)]
    content: Content,
    #[serde(skip_serializing_if = "is_default")]
    cut: bool,
    #[serde(skip_serializing_if = "is_default")]
    skipped: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Content {
    Text(String),
    Base64(String),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(super) fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Commit => "commit",
        Outcome::Abort => "abort",
    }
}

impl Item {
    pub(super) fn marker(partition: i32, batch: &Header, outcome: Outcome) -> Self {
        let (offset, timestamp_unix_ms, kind) =
            (batch.base_offset, batch.max_timestamp, Kind::Marker { outcome: outcome_name(outcome) });
        Self { partition, offset, timestamp_unix_ms, txn: None, txn_producer: Some(batch.producer_id), kind }
    }

    pub(super) fn record(
        partition: i32,
        batch: &Header,
        record: &StoredRecord<'_>,
        cut: usize,
        search: &mut Search,
    ) -> Self {
        let (mut headers, mut headers_cut, mut budget) = (Vec::new(), false, cut);
        for (name, value) in record.headers() {
            let Some(left) = budget.checked_sub(name.len() + HEADER_COST_BYTES) else {
                headers_cut = true;
                break;
            };
            budget = left.saturating_sub(value.map_or(0, <[u8]>::len));
            let value = value.map(|value| Excerpt::of(value, left, search));
            headers.push(RecordHeader { name: String::from_utf8_lossy(name).into_owned(), value });
        }
        let delta = i32::try_from(record.offset - batch.base_offset).unwrap_or(0);
        let codec = (0..).zip(["none", "gzip", "snappy", "lz4", "zstd"]).find(|(codec, _)| *codec == batch.codec());
        let kind = Kind::Record(Box::new(Record {
            timestamp_type: if batch.is_log_append_time() { "log_append" } else { "create" },
            key: record.key.map(|key| Excerpt::of(key, cut, search)),
            value: record.value.map(|value| Excerpt::of(value, cut, search)),
            headers,
            headers_cut,
            size_bytes: record.size,
            compression: codec.map_or("unknown", |(_, name)| name),
            producer: batch.producer().map(|producer| Sequenced {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                sequence: add_sequence(batch.base_sequence, delta),
            }),
        }));
        let txn_producer = batch.is_transactional().then_some(batch.producer_id);
        Self { partition, offset: record.offset, timestamp_unix_ms: record.timestamp, txn: None, txn_producer, kind }
    }

    /// Estimates the memory that the item for this record needs.
    pub(super) fn bytes_of(record: &StoredRecord<'_>, cut: usize) -> usize {
        size_of::<Self>() + size_of::<Record>() + record.size.min(3 * cut)
    }
}

impl Excerpt {
    /// Takes the first `max` bytes, or the bytes around the search match if it comes later.
    fn of(bytes: &[u8], max: usize, search: &mut Search) -> Self {
        let (size, cut) = (bytes.len(), bytes.len() > max);
        let found = if cut { search.find(bytes) } else { None };
        let beyond = found.filter(|at| at + search.len() > max);
        let from = beyond.map_or(0, |at| at.saturating_sub(CONTEXT_BYTES.min(max.saturating_sub(search.len()))));
        let to = size.min(from + max);
        let Ok(text) = std::str::from_utf8(bytes) else {
            let content = Content::Base64(BASE64_STANDARD.encode(bytes.get(from..to).unwrap_or_default()));
            return Self { size, content, cut, skipped: from };
        };
        let mut boundaries = (from..=to).filter(|at| text.is_char_boundary(*at));
        let from = boundaries.next().unwrap_or(from);
        let part = text.get(from..boundaries.next_back().unwrap_or(from)).unwrap_or_default();
        Self { size, content: Content::Text(part.to_owned()), cut, skipped: from }
    }
}

/// Looks for bytes, ignoring ASCII case. The empty search matches every record.
pub(super) struct Search {
    finder: Finder<'static>,
    lowercase: Vec<u8>,
}

impl Search {
    pub(super) fn new(text: &str) -> Self {
        Self { finder: Finder::new(&text.to_ascii_lowercase()).into_owned(), lowercase: Vec::new() }
    }

    pub(super) fn matches(&mut self, record: &StoredRecord<'_>) -> bool {
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
        self.len() == 0 || fields.any(|bytes| self.find(bytes).is_some())
    }

    fn len(&self) -> usize {
        self.finder.needle().len()
    }

    fn find(&mut self, bytes: &[u8]) -> Option<usize> {
        // Pieces overlap, so that a match across a boundary is whole in one of them.
        let overlap = self.len().checked_sub(1)?;
        (0..bytes.len()).step_by(PIECE_BYTES).find_map(|from| {
            bytes.get(from..bytes.len().min(from + PIECE_BYTES + overlap))?.clone_into(&mut self.lowercase);
            self.lowercase.make_ascii_lowercase();
            self.finder.find(&self.lowercase).map(|at| from + at)
        })
    }
}
