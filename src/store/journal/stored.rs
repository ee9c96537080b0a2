//! Finds the frames that an unclean shutdown left in the journal.

use std::io;
use std::path::Path;
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_engine::known_bugs::{Bug, is_in};

use super::FILES;
use super::format::{self, BLOCK_BYTES, FrameHeader, HEADER_BYTES, JournalEntry};
use crate::StoreError;
use crate::cache::{Eviction, drop_cache};
use crate::disk::{Disk, File, size_if_there};
use crate::log::CrashTail;
use crate::this_boot::BootNotes;

const CHUNK_BYTES: usize = 256 * BLOCK_BYTES;

/// The verified frames that replay needs. Their content is read again on demand to save memory.
#[derive(Default)]
pub struct StoredJournal {
    frames: Vec<StoredFrame>,
    settled: u64,
    /// What the end of the run that wrote these frames can have done to the other files.
    pub(super) tail: CrashTail,
}

struct StoredFrame {
    source: Arc<JournalFile>,
    position: u64,
    header: FrameHeader,
    content_bytes: usize,
}

struct JournalFile {
    name: String,
    file: Arc<dyn File>,
    bytes: u64,
}

type Visitor<'a> = dyn FnMut(JournalEntry<&[u8]>) -> Result<(), StoreError> + 'a;

impl StoredJournal {
    /// Reads the journal with this id from the device, without changing it.
    ///
    /// # Errors
    /// Returns `Damaged` if a file or any frame before the newest is missing. Only one write is ever in flight, so a
    /// crash can tear only the last frame.
    pub fn read(disk: &dyn Disk, id: u64) -> Result<Self, StoreError> {
        let mut halves = Vec::new();
        for name in FILES {
            let bytes = size_if_there(disk, Path::new(name)).map_err(|error| StoreError::from_read(name, &error))?;
            if bytes.is_none_or(|bytes| bytes < disk.sizes().new_half_bytes as u64) {
                return Err(journal_damaged(&format!(
                    "{name} is missing or cut short, and the last stop was not clean"
                )));
            }
            let input = JournalFile::open(disk, name)?;
            halves.push((input.frames(id, 1)?.first().map(|frame| frame.header.number), input));
        }
        halves.sort_by_key(|(first, _)| std::cmp::Reverse(*first));
        let mut found: SortedMap<u64, StoredFrame> = SortedMap::new();
        for (first, input) in halves {
            let is_complete = found.values().next_back().is_some_and(|last| last.header.settled >= last.header.first);
            if first.is_none() || !is_complete {
                found.extend(input.frames(id, input.bytes)?.into_iter().map(|frame| (frame.header.number, frame)));
            }
        }
        let Some(newest) = found.values().next_back().map(|frame| frame.header) else { return Ok(Self::default()) };
        let oldest = newest.first.min(newest.settled.saturating_add(1));
        let frames: Vec<StoredFrame> =
            found.into_iter().filter(|(number, _)| *number >= oldest).map(|(_, frame)| frame).collect();
        if let Some((next, missing)) =
            frames.iter().zip(oldest..=u64::MAX).find(|(frame, number)| frame.header.number != *number)
        {
            let name = &next.source.name;
            let position = next.position;
            return Err(journal_damaged(&format!(
                "{name} at byte {position}: frame {missing}, which was flushed before this one, is damaged"
            )));
        }
        let tail = if BootNotes::read(disk)?.is_some() { CrashTail::AsWritten } else { CrashTail::MayBeTorn };
        Ok(Self { frames, settled: newest.settled, tail })
    }

    /// Reads a file that holds nothing but frames with this id.
    pub(super) fn read_file(disk: &dyn Disk, name: &str, id: u64) -> Result<Self, StoreError> {
        let input = JournalFile::open(disk, name)?;
        let frames = input.frames(id, input.bytes)?;
        if frames.iter().map(|frame| format::frame_bytes(frame.content_bytes) as u64).sum::<u64>() != input.bytes {
            return Err(StoreError::damaged(format!("{name}: a checksum does not match")));
        }
        Ok(Self { frames, settled: 0, tail: CrashTail::MayBeTorn })
    }

    pub(super) fn id(&self) -> u64 {
        self.frames.first().map_or(0, |frame| frame.header.id)
    }

    /// Visits the entries in order. Settled frames yield only their log ends.
    pub fn each(&self, visit: &mut Visitor<'_>) -> Result<(), StoreError> {
        self.each_entry(&mut |entry, frame| match entry {
            entry if frame > self.settled => visit(entry),
            JournalEntry::Log { part, end, .. } => visit(JournalEntry::Log { part, end, batches: &[] }),
            JournalEntry::Rows(_) => Ok(()),
        })
    }

    /// Visits the commits of `meta.db`. Settled ones count too, because a damaged write-ahead log loses them.
    pub(crate) fn each_redo(&self, mut visit: impl FnMut(&[u8]) -> Result<(), StoreError>) -> Result<(), StoreError> {
        self.each_entry(&mut |entry, _| match entry {
            JournalEntry::Rows(redo) => visit(redo),
            JournalEntry::Log { .. } => Ok(()),
        })
    }

    /// Visits every entry with the number of its frame.
    fn each_entry(
        &self,
        visit: &mut impl FnMut(JournalEntry<&[u8]>, u64) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut buffer = Vec::new();
        for frame in &self.frames {
            let StoredFrame { source, position, header, content_bytes } = frame;
            source.read(&mut buffer, position + HEADER_BYTES as u64, *content_bytes)?;
            let mut content = buffer.as_slice();
            while !content.is_empty() {
                match format::decode_entry(&mut content) {
                    None => {
                        return Err(journal_damaged(&format!(
                            "{} at byte {position}: an entry cannot be read",
                            source.name
                        )));
                    }
                    Some(entry) => visit(entry, header.number)?,
                }
            }
        }
        Ok(())
    }
}

impl JournalFile {
    /// After a failed flush the page cache may hold a frame that the device does not, so the cache is not used.
    fn open(disk: &dyn Disk, name: &str) -> Result<Arc<Self>, StoreError> {
        let failed = |error: io::Error| StoreError::from_read(name, &error);
        let file = disk.open(Path::new(name)).map_err(failed)?;
        file.sync_data().map_err(|error| StoreError::from_sync(name, &error))?;
        let file = match drop_cache(&file).map_err(failed)? {
            Eviction::Bypassed(past) => past,
            Eviction::Dropped | Eviction::Cached => file,
        };
        Ok(Arc::new(Self { name: name.to_owned(), bytes: file.size().map_err(failed)?, file }))
    }

    /// Fills `buffer` with `bytes` from `position` on, or with fewer where the file ends.
    fn read(&self, buffer: &mut Vec<u8>, position: u64, bytes: usize) -> Result<(), StoreError> {
        buffer.resize(usize::try_from(self.bytes.saturating_sub(position)).map_or(bytes, |left| left.min(bytes)), 0);
        let read = self.file.read_at(buffer, position).map_err(|error| StoreError::from_read(&self.name, &error))?;
        buffer.truncate(read);
        Ok(())
    }

    /// Returns all valid frames that begin before byte `end`.
    fn frames(self: &Arc<Self>, id: u64, end: u64) -> Result<Vec<StoredFrame>, StoreError> {
        let mut found = Vec::new();
        let mut chunk = Vec::new();
        let mut long = Vec::new();
        for start in (0..end).step_by(CHUNK_BYTES) {
            let wanted = usize::try_from(end - start).unwrap_or(CHUNK_BYTES).clamp(BLOCK_BYTES, CHUNK_BYTES);
            self.read(&mut chunk, start, wanted)?;
            for at in (0..chunk.len()).step_by(BLOCK_BYTES) {
                let (_, rest) = chunk.split_at(at);
                let position = start + at as u64;
                let ours = |(header, _): &(FrameHeader, usize)| header.id == id || is_in(Bug::OldGenerationRead);
                let Some((header, content_bytes)) = format::decode_header(rest).filter(ours) else { continue };
                let bytes = HEADER_BYTES + content_bytes;
                if bytes > rest.len() {
                    self.read(&mut long, position, bytes)?;
                }
                if rest.get(..bytes).or(long.get(..bytes)).is_some_and(format::checksum_matches) {
                    found.push(StoredFrame { source: Arc::clone(self), position, header, content_bytes });
                }
            }
        }
        Ok(found)
    }
}

fn journal_damaged(what: &str) -> StoreError {
    StoreError::damaged(format!(
        "{what}. The journal may hold acknowledged records and commits that are in no other file: put it back, or restore \
         a backup. To start without it, move journal-0 and journal-1 away and run `oncelog verify --accept-copy` on the \
         data directory"
    ))
}
