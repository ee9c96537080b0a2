//! The records of the topic `__transactions`, which has one entry for each decision, and records of what moves an offset
//! or an owner outside a decision (T-630 to T-637).
//!
//! Their JSON is a released format, which `docs/reference/history.md` describes. `coordinator/history.rs` stores each record
//! until it is in the topic.

mod fencings;
mod moves;

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::batch::recompress::{CompressionType, RecompressedBatch, recompress};
use crate::batch::{CodecBudget, build};
use crate::catalog::{CreateTopic, TopicCreator};
use crate::log::epochs::topic_id_text;
use crate::txn::end::EndCause;
use crate::{Epoch, Offset, Outcome, Producer, SortedMap, TopicId};
pub use fencings::{FenceCause, FencingRecord};
pub use moves::{OffsetMove, OffsetMoveCause, OffsetMoveRecord};

pub const TOPIC: &str = "__transactions";
/// The client id of a reader that fetches entries' ranges uncommitted, and passes on no aborted record.
pub const READER_CLIENT_ID: &str = "oncelog-history";

/// The beginning of the topic's id. It tells the history from a user's topic of that name, and survives earlier releases.
const ID_PREFIX: [u8; 6] = *b"histry";

pub const MAX_ENTRY_BYTES: usize = 1 << 20;

const RETENTION_MS: u64 = 7 * 24 * 3_600_000;
const MAX_TOPIC_BYTES: u64 = 1 << 30;
/// The topic takes at most the disk's size divided by this.
const DISK_DIVISOR: u64 = 50;
/// Retention deletes whole segments, so each has only this part of the limits.
const SEGMENTS: u64 = 8;
/// The least `segment.bytes` that a topic can have.
const MIN_SEGMENT_BYTES: u64 = 1 << 20;
/// A smaller batch gains too little from compression.
const COMPRESSED_FROM_BYTES: usize = 1 << 10;

/// The spans of each topic.
pub type TopicSpans = SortedMap<String, Vec<OffsetSpan>>;

/// What is known of a transaction when it is decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEntry {
    pub id: String,
    /// The producer id and the epoch of its batches.
    pub producer: (i64, Epoch),
    pub outcome: RecordedOutcome,
    /// Only an abort has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<RecordedAbortCause>,
    pub began_unix_ms: i64,
    pub ended_unix_ms: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// By group: from its previous offset to the one that the transaction has sent.
    pub read: SortedMap<String, TopicSpans>,
    /// By group: the offsets of a commit that did not move as `read` says, from their previous value to their new one.
    #[serde(default, skip_serializing_if = "SortedMap::is_empty")]
    pub moved: SortedMap<String, TopicSpans>,
    /// By group: the parts of `read` that were deleted before the decision. It is not known whether they were read.
    #[serde(default, skip_serializing_if = "SortedMap::is_empty")]
    pub expired: SortedMap<String, TopicSpans>,
    /// Records of other producers may lie within these.
    pub wrote: TopicSpans,
    pub topic_ids: SortedMap<String, String>,
    /// Whether the lists are left out, because they are too long.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut: bool,
}

/// Who has sent a request. What is not known is left out.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HistoryClient {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The name that a request to the console gives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedOutcome {
    Committed,
    Aborted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedAbortCause {
    Client,
    Timeout,
    Fenced,
    Admin,
    Restore,
}

/// Offsets of one partition. A bound is `None` if it is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Triple", into = "Triple")]
pub struct OffsetSpan {
    pub partition: i32,
    pub first: Option<Offset>,
    pub end: Option<Offset>,
}

type Triple = (i32, Option<Offset>, Option<Offset>);

/// Why entries may be missing at a place in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GapReason {
    /// The history was off, or an earlier release ran.
    NotRecorded,
    NoSpace,
    /// Only relaxed durability loses entries to one.
    PowerCut,
    Restore,
    /// No record has this reason. A reader gives it for numbers that the topic lacks.
    Repair,
}

#[derive(Serialize, Deserialize)]
struct GapRecord {
    gap: GapReason,
}

/// The value of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryRecord {
    Entry(Box<HistoryEntry>),
    Moved(Box<OffsetMoveRecord>),
    Fenced(Box<FencingRecord>),
    Gap(GapReason),
}

impl HistoryRecord {
    /// Only a release without a history lets clients write to the topic, so any other value stands for a gap.
    pub fn read(value: &[u8]) -> Self {
        (serde_json::from_slice(value).map(Self::Entry))
            .or_else(|_| serde_json::from_slice(value).map(Self::Moved))
            .or_else(|_| serde_json::from_slice(value).map(Self::Fenced))
            .or_else(|_| serde_json::from_slice(value).map(|GapRecord { gap }| Self::Gap(gap)))
            .unwrap_or(Self::Gap(GapReason::NotRecorded))
    }
}

impl HistoryEntry {
    pub fn producer(&self) -> Producer {
        let (id, epoch) = self.producer;
        Producer { id, epoch }
    }

    pub fn duration_ms(&self) -> i64 {
        self.ended_unix_ms.saturating_sub(self.began_unix_ms).max(0)
    }

    /// Whether the entry means the topic with this name and this id, and not an earlier one of that name.
    pub fn means(&self, topic: &str, id_text: &str) -> bool {
        self.topic_ids.get(topic).is_some_and(|own| own == id_text)
    }

    /// Returns at most [`MAX_ENTRY_BYTES`].
    pub(crate) fn into_json(self) -> serde_json::Result<Vec<u8>> {
        let mut json = Vec::with_capacity(512);
        serde_json::to_writer(&mut json, &self)?;
        if json.len() <= MAX_ENTRY_BYTES {
            return Ok(json);
        }
        let (read, moved, expired, wrote, topic_ids) = Default::default();
        serde_json::to_vec(&Self { read, moved, expired, wrote, topic_ids, cut: true, ..self })
    }
}

impl RecordedOutcome {
    pub fn name(self) -> &'static str {
        match self {
            Self::Committed => "committed",
            Self::Aborted => "aborted",
        }
    }
}

impl From<Outcome> for RecordedOutcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Commit => Self::Committed,
            Outcome::Abort => Self::Aborted,
        }
    }
}

impl RecordedAbortCause {
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Timeout => "timeout",
            Self::Fenced => "fenced",
            Self::Admin => "admin",
            Self::Restore => "restore",
        }
    }
}

impl From<EndCause> for RecordedAbortCause {
    fn from(cause: EndCause) -> Self {
        match cause {
            EndCause::Client => Self::Client,
            EndCause::Timeout => Self::Timeout,
            EndCause::NewOwner => Self::Fenced,
            EndCause::Admin => Self::Admin,
        }
    }
}

impl OffsetSpan {
    /// A bound that is not known excludes nothing.
    pub fn may_hold(&self, partition: i32, offset: Offset) -> bool {
        self.partition == partition
            && self.first.is_none_or(|first| first <= offset)
            && self.end.is_none_or(|end| offset < end)
    }
}

impl From<Triple> for OffsetSpan {
    fn from((partition, first, end): Triple) -> Self {
        Self { partition, first, end }
    }
}

impl From<OffsetSpan> for Triple {
    fn from(OffsetSpan { partition, first, end }: OffsetSpan) -> Self {
        (partition, first, end)
    }
}

impl GapReason {
    pub fn name(self) -> &'static str {
        match self {
            Self::NotRecorded => "not_recorded",
            Self::NoSpace => "no_space",
            Self::PowerCut => "power_cut",
            Self::Restore => "restore",
            Self::Repair => "repair",
        }
    }

    /// Completes the sentence "Transactions may be missing, because".
    pub fn explanation(self) -> &'static str {
        match self {
            Self::NotRecorded => "the history was off, or an earlier release ran",
            Self::NoSpace => "the history could not be written for too long",
            Self::PowerCut => "the power failed with relaxed durability",
            Self::Restore => "the data was restored",
            Self::Repair => "a repair has given up damaged entries",
        }
    }

    pub(crate) fn into_json(self) -> Vec<u8> {
        format!(r#"{{"gap":"{}"}}"#, self.name()).into_bytes()
    }
}

/// Records that are stored with their decisions, and wait to be written to the topic. The entries of one commit share a row,
/// because a row costs the store more than an entry's bytes do. A gap has its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnwrittenHistoryRow {
    /// Its place in the sequence that orders decisions, and its key.
    pub order: u64,
    pub incarnation: i32,
    pub wall_ms: i64,
    /// One line for each record.
    pub json: Box<[u8]>,
}

impl UnwrittenHistoryRow {
    /// The beginning of its records' keys. Orders alone repeat after a time without a history.
    pub fn key_prefix(&self) -> String {
        // The index of a record fits too.
        let room = String::with_capacity(40);
        room + itoa::Buffer::new().format(self.incarnation) + "-" + itoa::Buffer::new().format(self.order) + "-"
    }

    pub(crate) fn is_gap(&self) -> bool {
        self.json.starts_with(br#"{"gap":"#)
    }
}

/// Returns `None` if the records are too large for one batch. Every Kafka client can read gzip.
pub fn batch_of(waiting: &[Arc<UnwrittenHistoryRow>]) -> Option<Bytes> {
    let mut records = Vec::with_capacity(waiting.len());
    for row in waiting {
        let mut start = 0;
        for (index, end) in memchr::memchr_iter(b'\n', &row.json).chain([row.json.len()]).enumerate() {
            let line = row.json.get(start..end)?;
            start = end.saturating_add(1);
            records.push(build::UnencodedRecord {
                key: Some((row.key_prefix() + itoa::Buffer::new().format(index)).into_bytes()),
                value: Some(line.to_vec()),
                headers: Vec::new(),
                timestamp_ms: Some(row.wall_ms),
            });
        }
    }
    let plain = build::UnencodedBatch { producer: (-1, -1, -1), transactional: false, wall_ms: 0, records }.encode()?;
    if plain.len() < COMPRESSED_FROM_BYTES {
        return Some(plain);
    }
    match recompress(&plain, CompressionType::Gzip(Some(1)), plain.len(), CodecBudget::MAX) {
        Ok(RecompressedBatch::Batch(compressed)) => Some(compressed.into()),
        Ok(RecompressedBatch::TooLarge) | Err(_) => Some(plain),
    }
}

/// Turns a random id into one for the history.
pub fn topic_id(TopicId(mut random): TopicId) -> TopicId {
    for (byte, fixed) in random.iter_mut().zip(ID_PREFIX) {
        *byte = fixed;
    }
    TopicId(random)
}

pub(crate) fn is_topic(name: &str, id: TopicId) -> bool {
    name == TOPIC && id.0.starts_with(&ID_PREFIX)
}

/// Whether this is the text of an id that [`topic_id`] returns. Eight characters spell its first six bytes.
pub fn is_topic_id_text(text: &str) -> bool {
    text.get(..8) == topic_id_text(topic_id(TopicId([0; 16]))).get(..8)
}

/// Returns the request that creates the topic, with the declared configs in place of the defaults. A cluster's bucket has no size.
pub fn new_topic(disk_bytes: Option<u64>, declared: &[(String, Option<String>)]) -> CreateTopic {
    let max_bytes = disk_bytes.map_or(MAX_TOPIC_BYTES, |disk| (disk / DISK_DIVISOR).min(MAX_TOPIC_BYTES));
    let segment_bytes = max_bytes.div_ceil(SEGMENTS).max(MIN_SEGMENT_BYTES);
    let configs = [
        ("cleanup.policy", "delete".to_owned()),
        ("message.timestamp.type", "CreateTime".to_owned()),
        ("retention.ms", RETENTION_MS.to_string()),
        // A log keeps up to one segment more than this.
        ("retention.bytes", max_bytes.saturating_sub(segment_bytes).to_string()),
        ("segment.bytes", segment_bytes.to_string()),
        ("segment.ms", (RETENTION_MS / SEGMENTS).to_string()),
    ];
    let defaults = configs.into_iter().filter(|(key, _)| declared.iter().all(|(own, _)| own != key));
    let configs = defaults.map(|(key, value)| (key.to_owned(), Some(value))).chain(declared.iter().cloned()).collect();
    CreateTopic { partitions: Some(1), configs, by: TopicCreator::Broker, ..CreateTopic::by_defaults(TOPIC) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::is_valid_topic_id;

    const RELEASED: &str = concat!(
        r#"{"id":"billing-1","producer":[7,0],"outcome":"aborted","cause":"timeout","began_unix_ms":5,"ended_unix_ms":9,"#,
        r#""user":"User:billing","client":"rdkafka","address":"192.0.2.3:43512","read":{"billing":{"orders":[[0,null,64]]}},"#,
        r#""wrote":{"invoices":[[2,58,81]]},"topic_ids":{"invoices":"b","orders":"a"}}"#,
    );

    fn released() -> HistoryEntry {
        serde_json::from_str(RELEASED).unwrap()
    }

    #[test]
    fn the_format_stays_as_it_was_released() {
        assert_eq!(released().into_json().unwrap(), RELEASED.as_bytes());
        assert_eq!(HistoryRecord::read(RELEASED.as_bytes()), HistoryRecord::Entry(Box::new(released())));
        for gap in [GapReason::NotRecorded, GapReason::NoSpace, GapReason::PowerCut, GapReason::Restore] {
            assert_eq!(HistoryRecord::read(&gap.into_json()), HistoryRecord::Gap(gap));
        }
        assert_eq!(HistoryRecord::read(b"what a client wrote"), HistoryRecord::Gap(GapReason::NotRecorded));
    }

    #[test]
    fn an_entry_that_is_too_large_is_cut_and_says_so() {
        let spans = (0..100_000).map(|partition| OffsetSpan { partition, first: Some(1), end: Some(2) }).collect();
        let json = HistoryEntry { wrote: [("invoices".to_owned(), spans)].into(), ..released() }.into_json().unwrap();
        let cut: HistoryEntry = serde_json::from_slice(&json).unwrap();
        assert!(cut.cut && cut.wrote.is_empty() && cut.id == "billing-1", "T-630: {cut:?}");
    }

    #[test]
    fn the_topic_and_its_last_segment_fit_into_its_share_of_the_disk() {
        for (disk_bytes, max_bytes) in
            [(None, 1 << 30), (Some(1 << 40), 1 << 30), (Some(5_000_000_000), 100_000_000), (Some(1_000), 1 << 20)]
        {
            let configs: SortedMap<_, _> = new_topic(disk_bytes, &[]).configs.into_iter().collect();
            let bytes = |key: &str| configs[key].as_ref().unwrap().parse::<u64>().unwrap();
            assert_eq!(bytes("retention.bytes") + bytes("segment.bytes"), max_bytes, "T-633: {disk_bytes:?}");
        }
    }

    #[test]
    fn only_the_brokers_own_topic_is_the_history() {
        let random = TopicId([7; 16]);
        assert!(is_topic(TOPIC, topic_id(random)) && is_valid_topic_id(topic_id(random)));
        assert!(!is_topic(TOPIC, random) && !is_topic("orders", topic_id(random)), "T-634");
        assert_eq!([topic_id(random), random].map(|id| is_topic_id_text(&topic_id_text(id))), [true, false]);
    }
}
