//! Validates a produced batch.
//!
//! The checks run in Kafka's order (T-321 to T-346), because the client sees the first failure. The partition checks
//! the producer's state afterwards (T-343).

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::records::{FieldLength, RecordMeta, read_record};
use super::{BatchHeader, HEADER_BYTES, LENGTH_PREFIX_BYTES, checksum, field, put};
use crate::Refusal;

/// The minimum value of the length field in any message format (T-323).
const MIN_LENGTH: i32 = 14;

/// The number of bytes up to and including the magic byte.
const THROUGH_MAGIC_BYTES: usize = 17;

const ZSTD: i16 = 4;

/// A record without a timestamp (T-339).
const NO_TIMESTAMP: i64 = -1;

/// The maximum number of bad records that a rejection lists, which keeps the response small.
pub(crate) const MAX_BAD_RECORDS: usize = 1000;

/// The maximum number of bad records that the error message quotes (T-340a).
const MAX_QUOTED: usize = 3;

/// The limits that the topic and the request place on a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchRules {
    /// `max.message.bytes` (T-331).
    pub max_message_bytes: u32,
    /// `segment.bytes` (T-342).
    pub segment_bytes: u32,
    /// Whether every record needs a key (T-338).
    pub keys: KeyRequirement,
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`, or `i64::MAX` for no limit (T-339).
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms` (T-339).
    pub after_max_ms: i64,
    pub now_wall_ms: i64,
    /// Version of the Produce request; zstd needs 7 (T-324).
    pub produce_version: i16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum KeyRequirement {
    #[default]
    Optional,
    /// The topic is compacted, which needs keys.
    Needed,
}

/// A topic's `message.timestamp.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum TimestampType {
    /// The producer's timestamps are kept, within the limits of T-339.
    #[default]
    CreateTime,
    /// The time of the append replaces the producer's timestamps (T-345).
    LogAppendTime,
}

/// Why a batch was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchRejection {
    pub refusal: Refusal,
    /// The error message for the client (Produce v8+).
    pub message: Option<String>,
    /// The index and error of each bad record, up to [`MAX_BAD_RECORDS`] (Produce v8+).
    pub bad_records: Vec<(i32, Option<String>)>,
    /// Whether the response has the real log start offset instead of -1 (T-318).
    pub show_log_start: bool,
}

impl BatchRejection {
    /// A rejection that Kafka raises before the append, so the response has no log start offset.
    fn early(refusal: Refusal, message: &str) -> Self {
        Self { refusal, message: Some(message.to_owned()), bad_records: Vec::new(), show_log_start: false }
    }

    /// The batch exceeds even [`CodecBudget::MAX`].
    pub fn over_budget() -> Self {
        Self::invalid("the records decompress to more than 16 GiB, or need too much memory to decompress")
    }

    /// The batch is valid, but no memory is free to recompress it. The client retries.
    pub fn busy() -> Self {
        Self::early(Refusal::KafkaStorageError, "the recompressed batches exceed memory.unpacking_bytes: send it again")
    }

    /// The batch exceeds `max.message.bytes` (T-331, T-341).
    pub fn too_large() -> Self {
        Self::early(Refusal::MessageTooLarge, "the batch is larger than max.message.bytes")
    }

    /// An INVALID_RECORD that Kafka raises during the append.
    fn invalid(message: &str) -> Self {
        Self { show_log_start: true, ..Self::early(Refusal::InvalidRecord, message) }
    }
}

/// Validates one partition's record set from a Produce request and returns the header of its single batch.
///
/// Only the first `size()` bytes are to be stored (T-325). On a CreateTime topic, `max_timestamp` is computed from the
/// records, and [`fix_max_timestamp`] writes it into the batch.
///
/// Returns `None` if `budget` runs out before a verdict. In every case, the decompressed bytes are subtracted from
/// `budget`.
pub fn check(
    records: Option<&[u8]>,
    rules: &BatchRules,
    budget: &mut CodecBudget,
) -> Result<Option<BatchHeader>, BatchRejection> {
    let records = records.unwrap_or_default();
    let (header, batch) = single_batch(records, rules)?;
    check_frame(&header, batch, rules)?;
    check_fields(&header)?;
    let Some(max_timestamp) = check_records(&header, batch, rules, budget)? else { return Ok(None) };
    if batch.len() > usize::try_from(rules.segment_bytes).unwrap_or(usize::MAX) {
        return Err(BatchRejection::early(Refusal::RecordListTooLarge, "the batch is larger than a segment"));
    }
    Ok(Some(match rules.timestamp_type {
        TimestampType::CreateTime => BatchHeader { max_timestamp, ..header },
        TimestampType::LogAppendTime => header,
    }))
}

/// Writes the maximum timestamp that [`check`] computed, and a new checksum, if the client sent a different value. The
/// time index and retention rely on that field.
pub fn fix_max_timestamp(bytes: &mut [u8], header: &BatchHeader) {
    if field(bytes, 35).map(i64::from_be_bytes) == Some(header.max_timestamp) {
        return;
    }
    put(bytes, 35, &header.max_timestamp.to_be_bytes());
    let crc = header.size().and_then(|size| bytes.get(..size)).map_or(0, checksum);
    put(bytes, 17, &crc.to_be_bytes());
}

/// The first item in a record set.
enum Front<'a> {
    /// There are too few bytes for the length field, or fewer than it declares.
    Incomplete,
    /// Bytes that no batch can begin with.
    Corrupt,
    /// A batch or message of this magic, and its bytes.
    Whole(i8, &'a [u8]),
}

fn front(bytes: &[u8]) -> Front<'_> {
    let Some(length) = field(bytes, 8).map(i32::from_be_bytes) else {
        return Front::Incomplete;
    };
    if length < MIN_LENGTH {
        return Front::Corrupt;
    }
    let Some(&magic) = bytes.get(THROUGH_MAGIC_BYTES.saturating_sub(1)) else {
        return Front::Incomplete;
    };
    if magic > 2 {
        return Front::Corrupt;
    }
    let size = usize::try_from(length).unwrap_or(usize::MAX).saturating_add(LENGTH_PREFIX_BYTES);
    bytes.get(..size).map_or(Front::Incomplete, |batch| Front::Whole(magic.cast_signed(), batch))
}

/// Requires exactly one batch, of format version 2 (T-321 to T-325).
fn single_batch<'a>(records: &'a [u8], rules: &BatchRules) -> Result<(BatchHeader, &'a [u8]), BatchRejection> {
    let no = BatchRejection::early;
    let batch = match front(records) {
        Front::Incomplete => {
            return Err(no(Refusal::InvalidRecord, "the partition's records contain no complete batch"));
        }
        Front::Corrupt => return Err(no(Refusal::CorruptMessage, "the bytes are not a record batch")),
        Front::Whole(2, batch) => batch,
        Front::Whole(_, _) => return Err(no(Refusal::InvalidRecord, "only record batches of version 2 are accepted")),
    };
    let Some(header) = BatchHeader::read(batch) else {
        return Err(no(Refusal::CorruptMessage, "the batch is shorter than its header"));
    };
    if header.codec() == ZSTD && rules.produce_version < 7 {
        return Err(no(Refusal::UnsupportedCompressionType, "zstd needs Produce version 7"));
    }
    match front(records.get(batch.len()..).unwrap_or_default()) {
        Front::Incomplete => Ok((header, batch)),
        Front::Corrupt => Err(no(Refusal::CorruptMessage, "the bytes after the batch are not a record batch")),
        Front::Whole(_, _) => Err(no(Refusal::InvalidRecord, "only one batch per partition is accepted")),
    }
}

/// Checks the base offset, size and checksum (T-330 to T-332).
fn check_frame(header: &BatchHeader, batch: &[u8], rules: &BatchRules) -> Result<(), BatchRejection> {
    if header.base_offset != 0 {
        return Err(BatchRejection::invalid("the base offset of a batch must be 0"));
    }
    if batch.len() > usize::try_from(rules.max_message_bytes).unwrap_or(usize::MAX) {
        return Err(BatchRejection::too_large());
    }
    if checksum(batch) != header.crc {
        return Err(BatchRejection::early(Refusal::CorruptMessage, "the checksum of the batch is wrong"));
    }
    Ok(())
}

/// Checks the header fields (T-333 to T-335), including cases that Kafka misses (T-346). A base sequence without a
/// producer id is accepted, because Sarama's non-idempotent producer sends 0 there and the broker ignores it.
fn check_fields(header: &BatchHeader) -> Result<(), BatchRejection> {
    let wrong = [
        (header.last_offset_delta < 0, "the last offset delta is negative"),
        (header.count <= 0, "the batch holds no records"),
        (header.count != header.last_offset_delta.saturating_add(1), "the record count does not fit the offsets"),
        (header.is_control(), "clients may not write control batches"),
        (header.producer_id >= 0 && header.base_sequence < 0, "a producer id needs a base sequence"),
        (header.producer_id >= 0 && header.producer_epoch < 0, "a producer id needs an epoch"),
        (header.producer_id < -1, "the producer id is negative"),
        (header.producer_id == -1 && header.is_transactional(), "a transactional batch needs a producer id"),
        (header.has_delete_horizon(), "clients may not set a delete horizon"),
    ];
    if let Some((_, message)) = wrong.iter().find(|(found, _)| *found) {
        return Err(BatchRejection::invalid(message));
    }
    if header.is_log_append_time() {
        let message = "clients may not mark a batch with LogAppendTime";
        return Err(BatchRejection { refusal: Refusal::InvalidTimestamp, ..BatchRejection::invalid(message) });
    }
    Ok(())
}

/// Parses every record (T-336 to T-340a). Returns the maximum timestamp, or `None` if `budget` runs out.
fn check_records(
    header: &BatchHeader,
    batch: &[u8],
    rules: &BatchRules,
    budget: &mut CodecBudget,
) -> Result<Option<i64>, BatchRejection> {
    let payload = batch.get(HEADER_BYTES..).unwrap_or_default();
    let findings = match header.codec() {
        0 => walk(&mut Plain::new(payload), header, rules),
        codec => Decompressed::new(codec, payload, *budget).and_then(|mut source| {
            let findings = walk(&mut source, header, rules);
            *budget = source.budget_left();
            findings
        }),
    };
    match findings {
        Ok(findings) => findings.verdict().map(Some),
        Err(RecordsError::OverBudget) => Ok(None),
        Err(RecordsError::UnknownCodec) => {
            Err(BatchRejection::early(Refusal::InvalidRecord, "the compression codec is unknown"))
        }
        Err(RecordsError::Compression) => Err(BatchRejection::invalid("the records cannot be decompressed")),
        Err(RecordsError::Record) => Err(BatchRejection::invalid("a record cannot be parsed")),
    }
}

struct Findings {
    max_timestamp: i64,
    worst: Option<Refusal>,
    bad: Vec<(i32, Option<String>)>,
}

impl Findings {
    /// A batch can contain a billion bad records, so messages are built only for those that are listed.
    #[cold]
    fn add(&mut self, index: i32, refusal: Refusal, message: impl FnOnce() -> String) {
        // INVALID_TIMESTAMP takes priority over other record errors (T-340a).
        self.worst = match self.worst {
            Some(Refusal::InvalidTimestamp) => Some(Refusal::InvalidTimestamp),
            None | Some(_) => Some(refusal),
        };
        if self.bad.len() < MAX_BAD_RECORDS {
            self.bad.push((index, Some(message())));
        }
    }

    fn verdict(self) -> Result<i64, BatchRejection> {
        let Some(refusal) = self.worst else {
            return Ok(self.max_timestamp);
        };
        let quoted: Vec<String> = self
            .bad
            .iter()
            .take(MAX_QUOTED)
            .map(|(index, message)| format!("record {index}: {}", message.as_deref().unwrap_or_default()))
            .collect();
        let message = Some(quoted.join("; "));
        Err(BatchRejection { refusal, message, bad_records: self.bad, show_log_start: true })
    }
}

#[inline(always)]
fn walk<S: ByteSource>(source: &mut S, header: &BatchHeader, rules: &BatchRules) -> Result<Findings, RecordsError> {
    let mut findings = Findings { max_timestamp: NO_TIMESTAMP, worst: None, bad: Vec::new() };
    for index in 0..header.count {
        let record = read_record(source, header)?;
        // Kafka fixes wrong deltas in compressed batches by recompressing. oncelog never rewrites records (T-346).
        if record.offset_delta != index {
            return Err(RecordsError::Record);
        }
        findings.max_timestamp = findings.max_timestamp.max(record.timestamp);
        check_record(&record, index, rules, &mut findings);
    }
    if !source.is_spent()? {
        return Err(RecordsError::Record);
    }
    Ok(findings)
}

/// Checks the key (T-338) and the timestamp (T-339).
#[inline(always)]
fn check_record(record: &RecordMeta, index: i32, rules: &BatchRules, findings: &mut Findings) {
    if rules.keys == KeyRequirement::Needed && record.key == FieldLength::Null {
        findings.add(index, Refusal::InvalidRecord, || "a compacted topic needs a key".to_owned());
        return;
    }
    if rules.timestamp_type == TimestampType::LogAppendTime || record.timestamp == NO_TIMESTAMP {
        return;
    }
    let earliest = rules.now_wall_ms.saturating_sub(rules.before_max_ms);
    let latest = rules.now_wall_ms.saturating_add(rules.after_max_ms);
    if record.timestamp < earliest || record.timestamp > latest {
        let (side, limit_ms) =
            if record.timestamp > latest { ("after", rules.after_max_ms) } else { ("before", rules.before_max_ms) };
        let message = || {
            format!(
                "timestamp {} is more than message.timestamp.{side}.max.ms ({limit_ms}) {side} the broker's time {}",
                record.timestamp, rules.now_wall_ms
            )
        };
        findings.add(index, Refusal::InvalidTimestamp, message);
    }
}

#[cfg(test)]
mod tests;
