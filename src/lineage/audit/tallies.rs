//! Sorts the records of both sides by their ids, within a bound on memory.

use std::borrow::Cow;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hasher};
use std::io;

use bytes::{Buf, BufMut};
use grenad::{ChunkCreator, MergeFunction, Reader, ReaderCursor, SortAlgorithm, Sorter, Writer};
use siphasher::sip::SipHasher13;
use tempfile::{SpooledTempFile, spooled_tempfile_in};

use super::balance::{RecordRole, Tally};
use crate::{LineageError, LineageSpaceLimits};

/// A longer id ends with a hash of the whole.
const ID_BYTES: usize = 100;
const ROLES: [RecordRole; 8] = {
    use RecordRole::{Copy, Exempt, Input, LaterInput, LaterResult, OrphanCopy, Result, SharedInput};
    [Input, SharedInput, Exempt, LaterInput, Copy, OrphanCopy, Result, LaterResult]
};

/// Each tally is one key: the length of its id, the id, its role, its place, and a number that makes it unique.
pub(super) struct TallySorter {
    sorter: Sorter<NoValues, Spill>,
    spill: Spill,
    key: Vec<u8>,
    count: u16,
    bytes: u64,
    hasher: Option<SipHasher13>,
}

pub(super) struct SortedTallies(ReaderCursor<SpooledTempFile>);

#[derive(Clone)]
struct Spill(LineageSpaceLimits);

impl ChunkCreator for Spill {
    type Chunk = SpooledTempFile;
    type Error = io::Error;

    /// A small audit needs no file.
    fn create(&self) -> io::Result<SpooledTempFile> {
        Ok(spooled_tempfile_in(self.0.memory_bytes / 16, &self.0.spill_dir))
    }
}

struct NoValues;

impl MergeFunction for NoValues {
    type Error = Infallible;

    fn merge<'a>(&self, _: &[u8], _: &[Cow<'a, [u8]>]) -> Result<Cow<'a, [u8]>, Infallible> {
        Ok(Cow::Borrowed(&[]))
    }
}

/// Returns the id as the audit keeps it.
pub(super) fn shortened(id: &[u8]) -> Cow<'_, [u8]> {
    let Some(head) = id.get(..ID_BYTES).filter(|_| id.len() > ID_BYTES) else { return id.into() };
    let mut hasher = DefaultHasher::new();
    hasher.write(id);
    [head, format!("…{:016x}", hasher.finish()).as_bytes()].concat().into()
}

impl TallySorter {
    pub(super) fn new(limits: &LineageSpaceLimits) -> Self {
        let spill = Spill(limits.clone());
        let mut builder = Sorter::builder(NoValues);
        // The buffer doubles until it has this size. Each file that waits for the merge holds only one block in memory.
        builder.dump_threshold(limits.memory_bytes / 4).max_nb_chunks(128).sort_algorithm(SortAlgorithm::Unstable);
        Self {
            sorter: builder.chunk_creator(spill.clone()).build(),
            spill,
            key: Vec::new(),
            count: 0,
            bytes: 0,
            hasher: None,
        }
    }

    /// Returns a sorter that keeps eight bytes of a keyed hash in place of each id.
    pub(super) fn keyed(limits: &LineageSpaceLimits, key: [u8; 16]) -> Self {
        Self { hasher: Some(SipHasher13::new_with_key(&key)), ..Self::new(limits) }
    }

    pub(super) fn add(&mut self, id: &[u8], tally: Tally) -> Result<(), LineageError> {
        let hash = self.hasher.map(|hasher| hasher.hash(id).to_be_bytes());
        let id = shortened(hash.as_ref().map_or(id, |hash| hash));
        self.count = self.count.wrapping_add(1);
        self.key.clear();
        self.key.put_u8(u8::try_from(id.len()).unwrap_or(u8::MAX));
        self.key.put_slice(&id);
        self.key.put_u8(tally.role as u8);
        self.key.put_uint(tally.partition as u64, 3);
        self.key.put_i64(tally.offset);
        self.key.put_u16(self.count);
        self.bytes += self.key.len() as u64;
        if self.bytes > self.spill.0.spill_bytes {
            let why = "there are too many records to count here: choose a shorter time, or use `oncelog group audit`";
            return Err(LineageError::Unanswerable(why.to_owned()));
        }
        Ok(self.sorter.insert(&self.key, []).map_err(io::Error::other)?)
    }

    pub(super) fn finish(self) -> io::Result<SortedTallies> {
        let mut writer = Writer::new(self.spill.create()?);
        self.sorter.write_into_stream_writer(&mut writer).map_err(io::Error::other)?;
        Reader::new(writer.into_inner()?).and_then(Reader::into_cursor).map(SortedTallies).map_err(io::Error::other)
    }
}

impl SortedTallies {
    pub(super) fn rewind(&mut self) {
        self.0.reset();
    }

    /// The tallies of one id come together, by role and then by place.
    pub(super) fn next(&mut self) -> io::Result<Option<(&[u8], Tally)>> {
        let Some((key, _)) = self.0.move_on_next().map_err(io::Error::other)? else { return Ok(None) };
        decode(key).map(Some).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }
}

fn decode(mut key: &[u8]) -> Option<(&[u8], Tally)> {
    let length = key.try_get_u8().ok()?;
    let (id, mut rest) = key.split_at_checked(length.into())?;
    let role = *ROLES.get(usize::from(rest.try_get_u8().ok()?))?;
    let partition = usize::try_from(rest.try_get_uint(3).ok()?).ok()?;
    Some((id, Tally { role, partition, offset: rest.try_get_i64().ok()? }))
}
