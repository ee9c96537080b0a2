//! Reads a whole `.gaps` file for the commands that check or repair its segment.

use std::io;

use oncelog_engine::Offset;
use oncelog_engine::log::segments::FileKind;
use oncelog_engine::log::{GapEntry, IndexEntry};

use crate::StoreError;
use crate::disk::read_file;
use crate::log::segment::{LogDir, path_text};

pub(in crate::log) enum GapList {
    /// There is no file, or it belongs to another version of the segment.
    Absent,
    /// The checksum of an entry is wrong.
    Damaged,
    Valid {
        base: Offset,
        entries: Vec<GapEntry>,
    },
}

impl GapList {
    /// Reads the list of the segment at `base`, which has `size` bytes.
    pub(in crate::log) fn read(location: &LogDir, base: Offset, size: u64) -> Result<Self, StoreError> {
        let path = location.path(base, FileKind::Gaps);
        let bytes = match read_file(&*location.disk, &path, size.saturating_add(GapEntry::BYTES as u64)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::Absent),
            bytes => bytes.map_err(|error| StoreError::from_read(&path_text(&path), &error))?,
        };
        Ok(match bytes.chunks_exact(GapEntry::BYTES).map(GapEntry::decode).collect::<Option<Vec<_>>>() {
            None => Self::Damaged,
            Some(entries) if entries.last().is_some_and(|last| u64::from(last.position) == size) => {
                Self::Valid { base, entries }
            }
            Some(_) => Self::Absent,
        })
    }

    /// The base offset of the batch at `pos` if the one before it ends at `reached`, or `None` without a list.
    pub(in crate::log) fn base_offset(&self, pos: u64, reached: Offset) -> Option<Offset> {
        let Self::Valid { base, entries } = self else { return None };
        let found = entries.binary_search_by_key(&pos, |entry| u64::from(entry.position));
        Some(found.ok().and_then(|at| entries.get(at)).map_or(reached, |entry| entry.offset(*base)))
    }
}
