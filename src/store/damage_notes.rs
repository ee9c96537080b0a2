//! Stores which reads have found damage, so that a restart or a take-over does not hide it.
//!
//! The file has a directory of its own, because a cluster replicates only the files in directories. Both exist only while
//! something is damaged.

use std::fmt::Write;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::error::DataDamage;
use oncelog_engine::{Offset, PartitionId, SortedMap};

use crate::StoreError;
use crate::disk::{Disk, ReplaceError, read_file, replace_file};
use crate::names::{DAMAGE_DIR, DAMAGE_FILE};

/// Further notes are not stored.
const MAX_NOTES: usize = 20_000;
/// Further notes are stored without their reason.
const MAX_REASONS: usize = 1_000;
const MAX_REASON_BYTES: usize = 640;
const MAX_FILE_BYTES: u64 = 2 << 20;

const VERSION: &str = "0";

/// A read of a log, with all that is needed to repeat it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RepeatableRead {
    pub from: Offset,
    pub kind: ReadKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadKind {
    /// The partition was opened, and could be read only below the offset.
    Opening,
    /// The batches below `until`, with their aborted transactions.
    Records { until: Offset },
    /// The same up to the end of the log. It stands for damage in more places than are noted.
    Rest,
    /// The search for the first record with at least this timestamp.
    Time { wanted_ms: i64 },
    /// The search for the largest timestamp.
    LatestTime,
    /// The segment with the offset, from the device and not from the page cache.
    Scrub,
}

impl RepeatableRead {
    /// The read of the batch that holds `offset`.
    pub fn batch(offset: Offset) -> Self {
        Self { from: offset, kind: ReadKind::Records { until: offset.saturating_add(1) } }
    }
}

/// A read that has failed. The damage is gone once the same read succeeds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamageNote {
    pub read: RepeatableRead,
    /// Its cause is not stored, because a stored read is repeated whatever the cause.
    pub damage: DataDamage,
}

pub type DamageNotes = SortedMap<PartitionId, Vec<DamageNote>>;

fn path() -> PathBuf {
    Path::new(DAMAGE_DIR).join(DAMAGE_FILE)
}

/// Returns no notes if there is no file, and fails with `Damaged` if the file is invalid.
pub fn read(disk: &dyn Disk) -> Result<DamageNotes, StoreError> {
    let name = path().display().to_string();
    match read_file(disk, &path(), MAX_FILE_BYTES) {
        Ok(bytes) => from_text(&String::from_utf8_lossy(&bytes))
            .ok_or_else(|| StoreError::damaged(format!("{name} does not match its checksum"))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(DamageNotes::new()),
        Err(error) => Err(StoreError::from_read(&name, &error)),
    }
}

/// Replaces the notes atomically and durably. After a `Write` error the call can be repeated.
pub fn write(disk: &dyn Disk, notes: &DamageNotes) -> Result<(), ReplaceError> {
    let dir = Path::new(DAMAGE_DIR);
    let has_dir = disk.exists(dir).map_err(ReplaceError::Write)?;
    if notes.is_empty() && !has_dir {
        return Ok(());
    }
    if notes.is_empty() {
        remove(disk, dir).map_err(ReplaceError::Write)?;
    } else {
        if !has_dir {
            disk.create_dir(dir).map_err(ReplaceError::Write)?;
        }
        replace_file(disk, &path(), to_text(notes).as_bytes())?;
    }
    // A directory that was there may be from an attempt that ended before this flush.
    disk.sync_dir(Path::new("")).map_err(ReplaceError::Sync)
}

fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    for name in disk.list(dir)? {
        disk.remove(&dir.join(name))?;
    }
    disk.remove_dir(dir)
}

fn to_text(notes: &DamageNotes) -> String {
    let all = notes.iter().flat_map(|(part, notes)| notes.iter().map(move |note| (part, note)));
    let mut text = format!("{VERSION}\n");
    for (number, (part, DamageNote { read, damage })) in all.take(MAX_NOTES).enumerate() {
        let (kind, value) = match read.kind {
            ReadKind::Opening => ("opening", 0),
            ReadKind::Records { until } => ("records", until),
            ReadKind::Rest => ("rest", 0),
            ReadKind::Time { wanted_ms } => ("time", wanted_ms),
            ReadKind::LatestTime => ("latest-time", 0),
            ReadKind::Scrub => ("scrub", 0),
        };
        let why = if number < MAX_REASONS { one_line(&damage.why) } else { String::new() };
        writeln!(text, "{} {} {kind} {value} {why}", part.0, read.from).expect("a string takes any text");
    }
    with_checksum(&text)
}

fn with_checksum(lines: &str) -> String {
    format!("{lines}{:08x}\n", crc32c::crc32c(lines.as_bytes()))
}

fn one_line(why: &str) -> String {
    let fitting = why.char_indices().take_while(|(at, character)| at + character.len_utf8() <= MAX_REASON_BYTES);
    fitting.map(|(_, character)| if character.is_control() { ' ' } else { character }).collect()
}

fn from_text(text: &str) -> Option<DamageNotes> {
    let lines = text.get(..text.len().checked_sub(with_checksum("").len())?)?;
    if with_checksum(lines) != text {
        return None;
    }
    let mut notes = DamageNotes::new();
    for line in lines.strip_prefix(VERSION)?.strip_prefix('\n')?.lines() {
        let (part, note) = from_line(line)?;
        notes.entry(part).or_default().push(note);
    }
    Some(notes)
}

fn from_line(line: &str) -> Option<(PartitionId, DamageNote)> {
    let [part, from, kind, value, why] = line.splitn(5, ' ').collect::<Vec<_>>().try_into().ok()?;
    let value = value.parse().ok()?;
    let kind = match kind {
        "opening" => ReadKind::Opening,
        "records" => ReadKind::Records { until: value },
        "rest" => ReadKind::Rest,
        "time" => ReadKind::Time { wanted_ms: value },
        "latest-time" => ReadKind::LatestTime,
        "scrub" => ReadKind::Scrub,
        _ => return None,
    };
    let why = if why.is_empty() { format!("damage was found in the partition with id {part}") } else { why.to_owned() };
    let read = RepeatableRead { from: from.parse().ok()?, kind };
    Some((PartitionId(part.parse().ok()?), DamageNote { read, damage: DataDamage::of_content(why) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mem_disk::MemDisk;

    fn note(kind: ReadKind, why: &str) -> DamageNote {
        DamageNote { read: RepeatableRead { from: 7, kind }, damage: DataDamage::of_content(why.to_owned()) }
    }

    #[test]
    fn every_kind_comes_back_and_a_changed_file_is_an_error() {
        let disk = MemDisk::default();
        let of_reads = [ReadKind::Records { until: 9 }, ReadKind::Time { wanted_ms: 5 }, ReadKind::LatestTime];
        let others = [ReadKind::Opening, ReadKind::Rest, ReadKind::Scrub];
        let notes = DamageNotes::from([
            (PartitionId(2), of_reads.map(|kind| note(kind, "t-0 at byte 4: wrong")).to_vec()),
            (PartitionId(9), others.map(|kind| note(kind, "größer")).to_vec()),
        ]);
        write(&disk, &notes).unwrap();
        assert_eq!(read(&disk).unwrap(), notes);
        for bit in 0..disk.content(&path()).unwrap().len() * 8 {
            disk.damage(&path(), |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
            assert!(read(&disk).is_err(), "bit {bit}");
            disk.damage(&path(), |bytes| bytes.truncate(bit / 8)).unwrap();
            assert!(read(&disk).is_err(), "cut at {}", bit / 8);
            write(&disk, &notes).unwrap();
        }
        write(&disk, &DamageNotes::new()).unwrap();
        assert_eq!(disk.list(Path::new("")).unwrap(), [""; 0]);
        assert!(read(&disk).unwrap().is_empty());
    }

    #[test]
    fn the_longest_file_can_be_read() {
        let disk = MemDisk::default();
        let read_at = RepeatableRead { from: Offset::MAX, kind: ReadKind::Time { wanted_ms: i64::MAX } };
        let long = DamageNote { read: read_at, damage: DataDamage::of_content("é\n".repeat(300)) };
        let notes = (0..21_000).map(|at| (PartitionId(i64::from(i32::MAX) + at), vec![long.clone()])).collect();
        write(&disk, &notes).unwrap();
        assert_eq!(read(&disk).unwrap().len(), MAX_NOTES);
    }
}
