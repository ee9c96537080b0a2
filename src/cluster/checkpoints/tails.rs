//! Keeps the state just before a topic's deletion, which usually lies between two checkpoints.
//!
//! The leader copies the frames between the last checkpoint, the *base*, and the deletion to the bucket. That is the base's
//! *tail*. It is derived from the journal, so a deletion waits for nothing, and the next leader saves what this one has not.
//! The base is retained as long as the deletion is within the history, and with it all objects that the tail names.
//!
//! A deletion begins a frame, and has a time that only the frames before it do not exceed. So a time selects the state.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;

use bytes::Bytes;

use oncelog_engine::SortedMap;
use oncelog_engine::fields::{self, RowReader};
use oncelog_store::StoreError;
use oncelog_store::names::{CHUNKS, META};

use crate::ClusterSetup;
use crate::checkpoints::cut::upload_state;
use crate::checkpoints::manifest::Manifest;
use crate::journal::format::{Frame, ObjectName, RetainedCheckpoint, decode_list};
use crate::journal::writer::LeaderWriter;
use crate::restore::replay::Replay;
use crate::services::backend::{FramePosition, FrameRow, Unavailable};
use crate::services::bucket::Bucket;
use crate::state::replicated_state::ReplicatedState;

const VERSION: u8 = 1;

/// The frame of the journal that deletes a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Deletion {
    pub(crate) frame: i64,
    pub(crate) wall_ms: i64,
}

/// The name of an object with consecutive frames of a tail. Those of different leaders may overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TailName {
    /// The numbers of the base, of the frame before the object's first one, and of its last one.
    pub(crate) base: i64,
    after: i64,
    last: i64,
    /// The time of the state after its last frame.
    wall_ms: i64,
}

impl fmt::Display for TailName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:020}-{:020}-{:020}-{:020}", self.base, self.after, self.last, self.wall_ms)
    }
}

impl TailName {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let numbers: Vec<i64> = name.split('-').map(|text| text.parse().ok()).collect::<Option<_>>()?;
        let [base, after, last, wall_ms] = numbers.try_into().ok()?;
        // A foreign name such as 2026-01-02-03 has four numbers too.
        Some(Self { base, after, last, wall_ms }).filter(|parsed| parsed.to_string() == name)
    }
}

/// The time up to which each tail reaches, by the number of its base.
pub(crate) type Reaches = SortedMap<i64, i64>;

pub(crate) fn reaches(objects: &[(TailName, u64)]) -> Reaches {
    let mut reaches = Reaches::new();
    for (name, _) in objects {
        let reach = reaches.entry(name.base).or_insert(name.wall_ms);
        *reach = name.wall_ms.max(*reach);
    }
    reaches
}

// ---- Saving ----

/// How far a leader has come.
#[derive(Default)]
pub(crate) struct Saved {
    /// The frame of the last deletion that needs nothing more.
    deletion: i64,
    /// The base of the last tail, and the last frame of it that is uploaded.
    base: FramePosition,
    end: FramePosition,
}

impl LeaderWriter {
    /// Saves the state before the newest deletion, and so before all earlier ones. Returns whether there was one to save.
    /// After `Busy` it can be repeated.
    pub fn save_deletions(&self) -> Result<bool, StoreError> {
        let mut saved = self.saved_tail.lock();
        let deletion =
            self.replicated_state.state.lock().last_deletion.filter(|deletion| deletion.frame > saved.deletion);
        let Some((deletion, base)) = deletion.zip(self.replicated_state.last_checkpoint_at()) else { return Ok(false) };
        // A checkpoint is retained only after the deletions before it are saved.
        if deletion.frame <= base.number {
            return Ok(false);
        }
        if self.position() < deletion.frame {
            self.confirm()?;
        }
        if saved.base != base {
            *saved = Saved { base, end: base, deletion: saved.deletion };
        }
        match self.save_tail(&mut saved, deletion) {
            Ok(()) => {}
            // Only a checkpoint gets the cluster past a damaged frame, so this must not hold it up.
            Err(error @ StoreError::Damaged(_)) => tracing::error!(%error, "the state before a deletion is not saved"),
            Err(error) => return Err(error),
        }
        saved.deletion = deletion.frame;
        Ok(true)
    }

    fn save_tail(&self, saved: &mut Saved, deletion: Deletion) -> Result<(), StoreError> {
        loop {
            self.check()?;
            let part = saved.next_part(
                &mut |after| self.control.lock().read(after),
                deletion,
                &self.replicated_state.bucket,
            )?;
            self.replicated_state
                .witnessed(&|| self.replicated_state.bucket.put_tail(&part.name, part.bytes.clone()))?;
            if saved.pass(&part, deletion) {
                return Ok(());
            }
        }
    }
}

/// One object of a tail, before its upload.
pub(crate) struct TailPart {
    pub(crate) name: TailName,
    pub(crate) bytes: Bytes,
    end: FramePosition,
}

impl Deletion {
    pub(crate) fn is_saved_in(self, objects: &[(TailName, u64)]) -> bool {
        objects.iter().any(|(name, _)| name.last + 1 >= self.frame)
    }
}

impl Saved {
    pub(crate) fn of(base: FramePosition) -> Self {
        Self { deletion: 0, base, end: base }
    }

    /// Reads about an object's worth of the frames before the deletion. The last object may be empty. Its name still tells
    /// that the state lasted until the deletion.
    pub(crate) fn next_part(
        &self,
        read: &mut dyn FnMut(FramePosition) -> Result<Vec<FrameRow>, Unavailable>,
        deletion: Deletion,
        bucket: &Bucket,
    ) -> Result<TailPart, StoreError> {
        let mut rows = Vec::new();
        let mut end = self.end;
        let mut bytes = 0;
        let mut wall_ms = 0;
        while end.number + 1 < deletion.frame && bytes < bucket.sizes.object_bytes {
            let began = end;
            for row in read(end)?.into_iter().take_while(|row| row.at.number < deletion.frame) {
                let Some(frame) = successor(end, &row, bucket.known_format)? else { break };
                wall_ms = frame.wall_ms;
                bytes += row.body.len() as u64;
                end = row.at;
                rows.push(row);
            }
            // A fail-over may have lost frames, which the next append brings back.
            if end == began {
                return Err(StoreError::Busy(format!("the journal lacks frame {}", end.number + 1)));
            }
        }
        if end.number + 1 == deletion.frame {
            wall_ms = deletion.wall_ms - 1;
        }
        let name =
            TailName { base: self.base.number, after: self.end.number, last: end.number, wall_ms: wall_ms.max(0) };
        Ok(TailPart { name, bytes: encode(&rows), end })
    }

    /// Notes that the part is uploaded, and returns whether it was the last.
    pub(crate) fn pass(&mut self, part: &TailPart, deletion: Deletion) -> bool {
        self.end = part.end;
        self.end.number + 1 == deletion.frame
    }
}

/// Decodes the row if it directly follows `end`.
pub(crate) fn successor(end: FramePosition, row: &FrameRow, known: u8) -> Result<Option<Frame>, StoreError> {
    let frame = Frame::decode(row, known)?;
    Ok((row.at.number == end.number + 1 && frame.predecessor == end.writer).then_some(frame))
}

/// Each frame has a checksum of its own, which covers its position.
fn encode(rows: &[FrameRow]) -> Bytes {
    let mut out = fields::RowWriter::versioned(VERSION);
    out.count(rows.len());
    for FrameRow { at, body } in rows {
        out.i64(at.number).i64(at.writer).i64(at.lap).blob(body);
    }
    out.finish().into()
}

fn decode(bytes: &Bytes) -> Option<Vec<FrameRow>> {
    decode_list(&mut RowReader::versioned(bytes, VERSION)?, |from| {
        let at = FramePosition { number: from.i64()?, writer: from.i64()?, lap: from.i64()? };
        Some(FrameRow { at, body: bytes.slice_ref(from.blob()?) })
    })
}

// ---- Going back ----

/// The newest state up to some time that the bucket has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Moment {
    pub(crate) base: RetainedCheckpoint,
    pub(crate) wall_ms: i64,
    /// The objects of the base's tail, in order.
    tail: Vec<TailName>,
}

impl Moment {
    pub(crate) fn of(checkpoint: RetainedCheckpoint) -> Self {
        Self { base: checkpoint, wall_ms: checkpoint.wall_ms, tail: Vec::new() }
    }

    /// Returns `None` if no checkpoint is that old.
    pub(crate) fn find(
        bucket: &Bucket,
        checkpoints: &[RetainedCheckpoint],
        at_wall_ms: i64,
    ) -> Result<Option<Self>, Unavailable> {
        let objects = bucket.tails()?;
        let reaches = reaches(&objects);
        let wall_ms_of = |base: &RetainedCheckpoint| {
            reaches.get(&base.at.number).map_or(base.wall_ms, |reach| (*reach).clamp(base.wall_ms, at_wall_ms))
        };
        // A tail can reach beyond the next checkpoint, if that was under way at the deletion.
        let candidates = checkpoints.iter().filter(|base| base.wall_ms <= at_wall_ms);
        let best = candidates.max_by_key(|base| (wall_ms_of(base), reaches.contains_key(&base.at.number)));
        Ok(best.map(|base| {
            let tail = objects.iter().map(|(name, _)| *name).filter(|name| name.base == base.at.number).collect();
            Self { base: *base, wall_ms: wall_ms_of(base), tail }
        }))
    }

    /// Whether it lies after its base.
    pub(crate) fn has_tail(&self) -> bool {
        !self.tail.is_empty()
    }

    /// Builds the state in the command's cache, from the base's manifest.
    pub(crate) fn load(
        &self,
        setup: &ClusterSetup,
        bucket: &Bucket,
        manifest: Manifest,
    ) -> Result<ReplicatedState, StoreError> {
        self.apply_tail(bucket, ReplicatedState::load(setup.clone(), bucket.clone(), Some(manifest))?)
    }

    fn apply_tail(&self, bucket: &Bucket, replicated_state: ReplicatedState) -> Result<ReplicatedState, StoreError> {
        let mut replay = Replay::new(&replicated_state, bucket, self.base);
        let mut end = self.base.at;
        let mut reached_wall_ms = self.base.wall_ms;
        'frames: for name in &self.tail {
            let damaged = |why| StoreError::damaged(format!("object {} {why}", bucket.tail_name(name)));
            if name.after > end.number && reached_wall_ms >= self.wall_ms {
                break;
            } else if name.after > end.number {
                return Err(damaged("follows one that is missing from the bucket"));
            }
            let bytes = bucket.tail(name)?.ok_or_else(|| damaged("is missing from the bucket"))?;
            for row in decode(&bytes).ok_or_else(|| damaged("cannot be decoded"))? {
                if row.at.number <= end.number {
                    continue;
                }
                let frame = successor(end, &row, bucket.known_format)?
                    .ok_or_else(|| damaged("does not continue its checkpoint"))?;
                if frame.wall_ms > self.wall_ms {
                    break 'frames;
                }
                replay.apply(&frame)?;
                end = row.at;
            }
            reached_wall_ms = reached_wall_ms.max(name.wall_ms);
            replicated_state.tidy()?;
        }
        Ok(replicated_state)
    }

    /// Turns the base's manifest into that of this state, without a list of checkpoints. What only the tail in `from` has is
    /// uploaded to `to`, which must have the base's objects, under names with this `claim`. No other replicated state may be using the cache.
    pub(crate) fn upload(
        &self,
        setup: &ClusterSetup,
        from: &Bucket,
        to: &Bucket,
        base: Manifest,
        claim: i64,
    ) -> Result<Manifest, StoreError> {
        empty_cache(setup)?;
        let replicated_state = self.apply_tail(from, ReplicatedState::load(setup.clone(), to.clone(), Some(base))?)?;
        // The list of that time names checkpoints that are gone.
        replicated_state.state.lock().checkpoints.clear();
        upload_state(&replicated_state, ObjectName { claim, counter: 0, writer: setup.writer })
    }
}

/// Makes the command's cache ready for another replicated state.
pub(crate) fn empty_cache(setup: &ClusterSetup) -> Result<(), StoreError> {
    remove_cached_files(setup).map_err(|error| StoreError::from_write("the cache in data_dir", &error))
}

fn remove_cached_files(setup: &ClusterSetup) -> std::io::Result<()> {
    let chunks = Path::new(CHUNKS);
    if setup.cache.exists(chunks)? {
        for name in setup.cache.list(chunks)? {
            setup.cache.remove(&chunks.join(name))?;
        }
        setup.cache.remove_dir(chunks)?;
    }
    match setup.cache.remove(Path::new(META)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
