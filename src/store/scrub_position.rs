//! Stores how far the scrub has come, so that frequent restarts neither repeat a pass nor keep it from ending.
//!
//! The file is never flushed. If it is lost or torn, its checksum fails and a new pass begins.

use std::io::{self, IoSlice};
use std::path::Path;

use oncelog_engine::{Offset, PartitionId, SortedMap};

use crate::StoreError;
use crate::disk::{Disk, read_file};
use crate::names::SCRUB_FILE;

/// Damage in further partitions is found again only by the next pass.
const MAX_DAMAGED: usize = 1_000;

const MAX_FILE_BYTES: u64 = 64 << 10;

/// The default describes a directory that was never scrubbed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScrubPosition {
    /// When the last pass began.
    pub began_wall_ms: Option<i64>,
    /// When the last complete pass ended.
    pub finished_wall_ms: Option<i64>,
    /// Where an unfinished pass goes on. It takes the partitions in the order of their ids.
    pub next: Option<(PartitionId, Offset)>,
    /// An offset in the first damaged segment of each partition. Only earlier releases wrote these.
    pub damaged: SortedMap<PartitionId, Offset>,
}

impl ScrubPosition {
    /// Returns `None` if the file is missing or invalid.
    pub fn read(disk: &dyn Disk) -> Result<Option<Self>, StoreError> {
        match read_file(disk, Path::new(SCRUB_FILE), MAX_FILE_BYTES) {
            Ok(bytes) => Ok(std::str::from_utf8(&bytes).ok().and_then(Self::from_text)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StoreError::from_read(SCRUB_FILE, &error)),
        }
    }

    pub fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        disk.create(Path::new(SCRUB_FILE))?.write_at(&[IoSlice::new(self.to_text().as_bytes())], 0)
    }

    fn to_text(&self) -> String {
        let began = self.began_wall_ms.unwrap_or(-1);
        let finished = self.finished_wall_ms.unwrap_or(-1);
        let place = |(part, offset): (&PartitionId, &Offset)| format!("{} {offset}\n", part.0);
        let next = self.next.as_ref().map_or("-\n".to_owned(), |(part, offset)| place((part, offset)));
        let damaged: String = self.damaged.iter().take(MAX_DAMAGED).map(place).collect();
        let lines = format!("0\n{began} {finished}\n{next}{damaged}");
        format!("{lines}{:08x}\n", crc32c::crc32c(lines.as_bytes()))
    }

    fn from_text(text: &str) -> Option<Self> {
        let place = |line: &str| {
            let (part, offset) = line.split_once(' ')?;
            Some((PartitionId(part.parse().ok()?), offset.parse().ok()?))
        };
        let time = |field: &str| field.parse().ok().filter(|ms| *ms >= 0);
        let mut lines = text.lines().skip(1);
        let (began, finished) = lines.next()?.split_once(' ')?;
        let next = place(lines.next()?);
        let damaged = lines.filter_map(place).collect();
        let found = Self { began_wall_ms: time(began), finished_wall_ms: time(finished), next, damaged };
        (found.to_text() == text).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mem_disk::MemDisk;

    #[test]
    fn a_changed_or_torn_file_is_not_used() {
        let (disk, path) = (MemDisk::default(), Path::new(SCRUB_FILE));
        let damaged = SortedMap::from([(PartitionId(2), 70), (PartitionId(9), 0)]);
        let full = ScrubPosition {
            began_wall_ms: Some(5),
            finished_wall_ms: Some(3),
            next: Some((PartitionId(4), 12)),
            damaged,
        };
        assert_eq!(ScrubPosition::read(&disk).unwrap(), None);
        for stored in [ScrubPosition::default(), full] {
            stored.write(&disk).unwrap();
            assert_eq!(ScrubPosition::read(&disk).unwrap().as_ref(), Some(&stored));
            for bit in 0..disk.content(path).unwrap().len() * 8 {
                disk.damage(path, |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
                assert_eq!(ScrubPosition::read(&disk).unwrap(), None, "bit {bit}");
                disk.damage(path, |bytes| bytes.truncate(bit / 8)).unwrap();
                assert_eq!(ScrubPosition::read(&disk).unwrap(), None, "cut at {}", bit / 8);
                stored.write(&disk).unwrap();
            }
        }
    }

    #[test]
    fn the_longest_file_can_be_read() {
        let damaged = (0..2_000).map(|at| (PartitionId(i64::MAX - at), Offset::MAX)).collect();
        let disk = MemDisk::default();
        ScrubPosition { damaged, ..ScrubPosition::default() }.write(&disk).unwrap();
        assert_eq!(ScrubPosition::read(&disk).unwrap().unwrap().damaged.len(), MAX_DAMAGED);
    }
}
