//! Encodes and decodes producer state in the format of Kafka's `.snapshot` file (T-711).
//!
//! Each retained batch of a producer gets an entry, oldest first, and only the last entry has the open transaction.
//! Kafka keeps the last entry of an id, which is the one that it would have written. oncelog reads all entries, so it
//! detects duplicates across a restart (T-712 R).
//!
//! The ids of the producers whose batches are doubted (T-261) follow the entries, where other readers ignore them.

use super::PartitionState;
use super::open::OpenTxns;
use super::producers::{ProducerEntry, Producers, RetainedBatch};
use crate::fields::RowReader;
use crate::{Now, Offset, Producer};

const VERSION: i16 = 1;
const ENTRY_BYTES: usize = 46;

/// The size of the version and the checksum. The checksum covers everything after them.
const CHECKED_FROM: usize = 6;

pub const EMPTY_SNAPSHOT_BYTES: usize = 10;

/// Why a snapshot cannot be used. The caller falls back to an older one or to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSnapshot {
    #[error("the snapshot is cut short")]
    Short,
    #[error("the snapshot has the unknown version {0}")]
    Version(i16),
    #[error("the checksum of the snapshot is wrong")]
    Checksum,
    #[error("the entries of the snapshot contradict each other")]
    Contents,
}

/// One entry of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Row {
    producer: Producer,
    last_sequence: i32,
    last_offset: Offset,
    offset_delta: i32,
    timestamp: i64,
    coordinator_epoch: i32,
    first_offset: Offset,
}

impl PartitionState {
    /// Encodes the producers and open transactions as of the log end.
    pub fn snapshot(&self) -> Vec<u8> {
        let rows: Vec<Row> = self.producers.iter().flat_map(|(id, entry)| rows_of(*id, entry)).collect();
        let doubted = self.producers.iter().filter(|(_, entry)| entry.carrier.is_doubted).map(|(id, _)| *id);
        encode(&rows, doubted)
    }

    /// Replaces the producers and open transactions with a snapshot's. Grants, log start and log end are not affected.
    /// `now` converts the stored arrival times to the monotonic clock. An error changes nothing.
    pub fn restore(&mut self, bytes: &[u8], now: Now) -> Result<(), InvalidSnapshot> {
        let mut producers = Producers::new();
        let (rows, doubted) = decode(bytes)?;
        for row in rows {
            apply_row(&mut producers, &row, now)?;
        }
        for id in doubted {
            if let Some(entry) = producers.get_mut(&id) {
                entry.carrier.is_doubted = true;
            }
        }
        let mut open = OpenTxns::default();
        for (id, entry) in &producers {
            let Some(first) = entry.open else { continue };
            let started = entry.recent.iter().rfind(|batch| batch.base_offset() >= first);
            let wall_ms = started.map_or(entry.arrived.wall_ms, |batch| batch.arrived_wall_ms);
            if !open.begin(Producer { id: *id, epoch: entry.epoch }, first, wall_ms) {
                return Err(InvalidSnapshot::Contents);
            }
        }
        self.producers = producers;
        self.open = open;
        Ok(())
    }
}

/// Returns one producer's entries. The last one carries the time of the newest batch or marker, so the newest batch
/// loses its own time if a marker followed it.
fn rows_of(id: i64, entry: &ProducerEntry) -> Vec<Row> {
    let row = Row {
        producer: Producer { id, epoch: entry.epoch },
        last_sequence: -1,
        last_offset: -1,
        offset_delta: 0,
        timestamp: entry.arrived.wall_ms,
        coordinator_epoch: entry.coordinator_epoch,
        first_offset: -1,
    };
    let of_batch = |batch: &RetainedBatch| Row {
        last_sequence: batch.last_sequence,
        last_offset: batch.last_offset,
        offset_delta: batch.offset_delta,
        timestamp: batch.arrived_wall_ms,
        ..row
    };
    let mut rows: Vec<Row> = entry.recent.iter().rev().map(of_batch).collect();
    if rows.is_empty() {
        rows.push(row);
    }
    if let Some(last) = rows.last_mut() {
        last.timestamp = entry.arrived.wall_ms;
        last.first_offset = entry.open.unwrap_or(-1);
    }
    rows
}

fn apply_row(producers: &mut Producers, row: &Row, now: Now) -> Result<(), InvalidSnapshot> {
    if row.producer.id < 0 || row.offset_delta < 0 || row.first_offset < -1 {
        return Err(InvalidSnapshot::Contents);
    }
    let idle_ms = now.wall_ms.saturating_sub(row.timestamp).max(0);
    let arrived = Now { mono_ms: now.mono_ms.saturating_sub(idle_ms), wall_ms: row.timestamp };
    let entry = producers.entry(row.producer.id).or_insert_with(|| ProducerEntry::new(row.producer.epoch, arrived));
    entry.set_epoch(row.producer.epoch);
    entry.coordinator_epoch = row.coordinator_epoch;
    entry.arrived = arrived;
    entry.open = (row.first_offset >= 0).then_some(row.first_offset);
    if row.last_offset >= 0 && row.last_sequence >= 0 {
        entry.recent.push(RetainedBatch {
            last_sequence: row.last_sequence,
            last_offset: row.last_offset,
            offset_delta: row.offset_delta,
            arrived_wall_ms: row.timestamp,
            is_committed: false,
        });
    }
    Ok(())
}

fn encode(rows: &[Row], doubted: impl Iterator<Item = i64>) -> Vec<u8> {
    let count = i32::try_from(rows.len()).unwrap_or(i32::MAX);
    let mut checked = Vec::with_capacity(rows.len().saturating_mul(ENTRY_BYTES).saturating_add(4));
    checked.extend_from_slice(&count.to_be_bytes());
    for row in rows.iter().take(usize::try_from(count).unwrap_or_default()) {
        checked.extend_from_slice(&row.producer.id.to_be_bytes());
        checked.extend_from_slice(&row.producer.epoch.to_be_bytes());
        checked.extend_from_slice(&row.last_sequence.to_be_bytes());
        checked.extend_from_slice(&row.last_offset.to_be_bytes());
        checked.extend_from_slice(&row.offset_delta.to_be_bytes());
        checked.extend_from_slice(&row.timestamp.to_be_bytes());
        checked.extend_from_slice(&row.coordinator_epoch.to_be_bytes());
        checked.extend_from_slice(&row.first_offset.to_be_bytes());
    }
    checked.extend(doubted.flat_map(i64::to_be_bytes));
    let mut bytes = Vec::with_capacity(checked.len().saturating_add(CHECKED_FROM));
    bytes.extend_from_slice(&VERSION.to_be_bytes());
    bytes.extend_from_slice(&crc32c::crc32c(&checked).to_be_bytes());
    bytes.append(&mut checked);
    bytes
}

/// Returns the entries, and the producer ids after them.
fn decode(bytes: &[u8]) -> Result<(Vec<Row>, Vec<i64>), InvalidSnapshot> {
    let mut reader = RowReader::new(bytes);
    let version = reader.i16().ok_or(InvalidSnapshot::Short)?;
    if version != VERSION {
        return Err(InvalidSnapshot::Version(version));
    }
    let crc = u32::from_be_bytes(reader.array().ok_or(InvalidSnapshot::Short)?);
    if crc32c::crc32c(reader.rest()) != crc {
        return Err(InvalidSnapshot::Checksum);
    }
    let count = usize::try_from(reader.i32().ok_or(InvalidSnapshot::Short)?).map_err(|_| InvalidSnapshot::Contents)?;
    let rows = (0..count).map(|_| read_row(&mut reader).ok_or(InvalidSnapshot::Short)).collect::<Result<_, _>>()?;
    Ok((rows, std::iter::from_fn(|| reader.i64()).collect()))
}

fn read_row(reader: &mut RowReader<'_>) -> Option<Row> {
    Some(Row {
        producer: Producer { id: reader.i64()?, epoch: reader.i16()? },
        last_sequence: reader.i32()?,
        last_offset: reader.i64()?,
        offset_delta: reader.i32()?,
        timestamp: reader.i64()?,
        coordinator_epoch: reader.i32()?,
        first_offset: reader.i64()?,
    })
}

#[cfg(test)]
mod tests;
