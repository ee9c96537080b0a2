//! Stores a set of records so that a checkpoint uploads only those that have changed.
//!
//! The records are the blocks of `meta.db`, or the checkpoints, directories and files of a manifest. A *layer* is a few pages
//! with records and removals, which replace those of the layers below it. Each checkpoint adds one. That takes in the layers
//! below it which are not much larger, so their number stays logarithmic, and so does the number of uploads of a record.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, IoSlice};

use oncelog_engine::SortedMap;
use oncelog_engine::fields::{RowReader, RowWriter};
use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;

use crate::cache::chunks::Local;
use crate::checkpoints::cut::unreadable;
use crate::checkpoints::pages::{PutObject, upload_pages};
use crate::journal::format::{FileNumber, PAGED, Page};
use crate::state::replicated_state::ReplicatedState;

/// A layer stays if its current records are more than this many times as large as the new layer.
const KEPT_FACTOR: u64 = 2;
/// All layers are replaced once they are this many times as large as the records.
const WASTE_FACTOR: u64 = 3;
/// Roughly the size of a record without its value.
const KEY_BYTES: u64 = 16;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// By its position in `meta.db`.
    Block(u64),
    /// By the number of its frame.
    Checkpoint(i64),
    Dir(String),
    File(FileNumber),
}

pub(crate) type Visit<'a> = &'a mut dyn FnMut(Key, &[u8]) -> io::Result<()>;
/// Passes on all records, and the same ones at every call.
pub(crate) type Records<'a> = &'a dyn Fn(Visit<'_>) -> io::Result<()>;

/// A record without a value is a removal.
pub(crate) fn encode_record(key: &Key, value: Option<&[u8]>, out: &mut RowWriter) {
    match key {
        Key::Block(position) => out.u8(0).u64(*position),
        Key::Checkpoint(number) => out.u8(1).i64(*number),
        Key::Dir(dir) => out.u8(2).text(dir),
        Key::File(number) => out.u8(3).u64(*number),
    };
    match value {
        Some(value) => out.u8(1).blob(value),
        None => out.u8(0),
    };
}

type Record<'a> = (Key, Option<&'a [u8]>);

pub(crate) fn decode_records(bytes: &[u8]) -> Option<Vec<Record<'_>>> {
    let mut from = RowReader::versioned(bytes, PAGED)?;
    let mut records = Vec::new();
    while !from.is_empty() {
        let key = match from.u8()? {
            0 => Key::Block(from.u64()?),
            1 => Key::Checkpoint(from.i64()?),
            2 => Key::Dir(from.text()?.to_owned()),
            3 => Key::File(from.u64()?),
            _ => return None,
        };
        let value = if from.u8()? == 0 { None } else { Some(from.blob()?) };
        records.push((key, value));
    }
    Some(records)
}

/// What a leader remembers of the layers of its last checkpoint. Its first checkpoint uploads all records.
#[derive(Default)]
pub(crate) struct Layers {
    /// Oldest first.
    layers: Vec<Vec<Page>>,
    records: SortedMap<Key, Summary>,
}

#[derive(Clone, Copy)]
struct Summary {
    /// `None` for a removal.
    digest: Option<u64>,
    bytes: u64,
    /// The index of the newest layer that has the record.
    layer: usize,
}

/// The seed is a random number of this process, so a client cannot prepare two values with one digest.
fn digest(seed: i64, value: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_i64(seed);
    hasher.write(value);
    hasher.finish()
}

impl Layers {
    pub(crate) fn pages(&self) -> Vec<Page> {
        self.layers.concat()
    }

    /// Returns the layers that stay, and the records with the layer of each. Those of the new one have the next index.
    fn plan(&self, records: Records<'_>, seed: i64) -> io::Result<Self> {
        let top = self.layers.len();
        let mut summaries = SortedMap::new();
        let mut note = |key: Key, digest: Option<u64>, bytes: u64| {
            let layer = self.records.get(&key).filter(|known| known.digest == digest).map_or(top, |known| known.layer);
            summaries.entry(key).or_insert(Summary { digest, bytes, layer });
        };
        records(&mut |key, value| {
            note(key, Some(digest(seed, value)), KEY_BYTES + value.len() as u64);
            Ok(())
        })?;
        self.records.keys().for_each(|key| note(key.clone(), None, KEY_BYTES));
        let kept = self.count_kept(&summaries);
        summaries.retain(|_, summary| {
            let is_forgotten = summary.layer < top && is_in(Bug::RemovalLostInMerge) && summary.layer >= kept;
            summary.layer = summary.layer.min(kept);
            summary.digest.is_some() || kept > 0 && !is_forgotten
        });
        Ok(Self { layers: self.layers.iter().take(kept).cloned().collect(), records: summaries })
    }

    fn count_kept(&self, summaries: &SortedMap<Key, Summary>) -> usize {
        let mut current_bytes = vec![0; self.layers.len() + 1];
        for summary in summaries.values() {
            current_bytes.iter_mut().skip(summary.layer).take(1).for_each(|bytes| *bytes += summary.bytes);
        }
        let mut new_bytes = current_bytes.pop().unwrap_or(0);
        while let Some(bytes) = current_bytes.pop_if(|bytes| *bytes <= KEPT_FACTOR * new_bytes) {
            new_bytes += bytes;
        }
        let kept = current_bytes.len();
        let kept_bytes: u64 = self.layers.iter().take(kept).flatten().map(|page| u64::from(page.piece.length)).sum();
        let record_bytes: u64 = summaries.values().filter(|it| it.digest.is_some()).map(|it| it.bytes).sum();
        if kept_bytes + new_bytes > WASTE_FACTOR * record_bytes { 0 } else { kept }
    }
}

/// A layer before and during its upload.
pub(crate) struct NewLayer {
    below: Layers,
    uploaded: Vec<Page>,
    /// The other pages, each with its length. They wait in the cache, so the records may change meanwhile.
    waiting: VecDeque<(Local, u64)>,
}

impl NewLayer {
    pub(crate) fn above(before: &Layers, records: Records<'_>, replicated_state: &ReplicatedState) -> io::Result<Self> {
        let seed = replicated_state.setup.writer;
        let below = before.plan(records, seed)?;
        let top = below.layers.len();
        let mut pages =
            PageWriter { replicated_state, page: RowWriter::versioned(PAGED), bytes: 0, held: VecDeque::new() };
        records(&mut |key, value| match below.records.get(&key) {
            Some(summary) if summary.layer < top => Ok(()),
            Some(summary) if summary.digest == Some(digest(seed, value)) => pages.add(&key, Some(value)),
            Some(_) | None => {
                Err(replicated_state.cache.failed(io::Error::other(format!("{key:?} has changed by itself"))))
            }
        })?;
        let mut removals = below.records.iter().filter(|(_, it)| it.layer == top && it.digest.is_none());
        removals.try_for_each(|(key, _)| pages.add(key, None))?;
        pages.end_page()?;
        Ok(Self { below, uploaded: Vec::new(), waiting: pages.held })
    }

    /// The number of pages that are still to be uploaded.
    pub(crate) fn remaining(&self) -> usize {
        self.waiting.len()
    }

    /// After `Busy` it can be repeated.
    pub(crate) fn upload_next(&mut self, put: PutObject<'_>) -> Result<(), StoreError> {
        let Some((held, length)) = self.waiting.front() else { return Ok(()) };
        let mut bytes = Vec::new();
        held.read_verified(&(0..*length), &mut bytes).map_err(unreadable)?;
        self.uploaded.extend(upload_pages(vec![bytes], put)?);
        self.waiting.pop_front();
        Ok(())
    }

    /// The pages of all layers, once none remains.
    pub(crate) fn pages(&self) -> Vec<Page> {
        [self.below.pages(), self.uploaded.clone()].concat()
    }

    pub(crate) fn into_layers(mut self) -> Layers {
        if !self.uploaded.is_empty() {
            self.below.layers.push(self.uploaded);
        }
        self.below
    }
}

struct PageWriter<'a> {
    replicated_state: &'a ReplicatedState,
    page: RowWriter,
    bytes: u64,
    held: VecDeque<(Local, u64)>,
}

impl PageWriter<'_> {
    fn add(&mut self, key: &Key, value: Option<&[u8]>) -> io::Result<()> {
        let bytes = KEY_BYTES + value.map_or(0, <[u8]>::len) as u64;
        if self.bytes + bytes > self.replicated_state.sizes().meta_object_bytes {
            self.end_page()?;
        }
        encode_record(key, value, &mut self.page);
        self.bytes += bytes;
        Ok(())
    }

    fn end_page(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.bytes) > 0 {
            let page = std::mem::replace(&mut self.page, RowWriter::versioned(PAGED)).finish();
            let chunk = self.replicated_state.cache.chunk(0, &[IoSlice::new(&page)])?;
            self.held.push_back((Local::Chunk(chunk), page.len() as u64));
        }
        Ok(())
    }
}
