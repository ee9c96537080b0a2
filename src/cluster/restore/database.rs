//! What a restore needs to know about the database, and what it takes from there.

use std::sync::Arc;

use oncelog_store::StoreError;
use oncelog_store::meta::{MetaReplica, deletes_topic};

use super::choice::unless_damaged;
use super::refused;
use super::replay::Replay;
use crate::checkpoints::tails::{Deletion, Saved, successor};
use crate::journal::format::{Entry, Frame, RetainedCheckpoint};
use crate::services::backend::{
    BucketObjects, DatabaseTimeline, FramePosition, FrameRow, HaltReason, JournalBounds, SharedJournal,
};
use crate::services::bucket::Bucket;
use crate::state::replicated_state::ReplicatedState;
use crate::{ClusterSetup, CommandProgress, FIRST_RETRY_MS};

pub(super) const LEADING: &str = "a broker is leading this cluster: stop all brokers first";
/// A resignation is among this many last frames, because a heartbeat or a retry may follow it.
const LAST_FRAMES: i64 = 8;
/// How often the journal is watched for a lease, if the answers are late.
const WATCHES: usize = 5;

/// A database that holds the bucket's cluster.
pub(super) struct Database {
    pub(super) journal: Box<dyn SharedJournal>,
    bounds: JournalBounds,
    known_format: u8,
    pub(super) halted: Option<HaltReason>,
}

/// What the frames of a replay have shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reached {
    /// All frames that were formed before this time are applied.
    pub(super) wall_ms: i64,
    /// See [`Replay::gap_wall_ms`].
    pub(super) gap_wall_ms: Option<i64>,
    pub(super) last_deletion: Option<Deletion>,
    format: u8,
}

/// Returns the cluster in the bucket. `id` is that of the database's cluster, if it has one.
pub(super) fn find_bucket(objects: &Arc<dyn BucketObjects>, id: Option<&String>) -> Result<Bucket, StoreError> {
    let folders = objects.folders()?;
    if folders.is_empty() {
        return refused("the bucket is empty, so there is nothing to restore: check cluster.bucket and its prefix");
    }
    if let Some(id) = id
        && folders.contains(id)
    {
        return Ok(Bucket::new(Arc::clone(objects), id));
    }
    let clusters = Bucket::clusters_among(objects, &folders)?;
    let names = clusters.join(", ");
    match (id, clusters.as_slice()) {
        (_, []) => {
            refused("the bucket has no checkpoint, so there is nothing to restore: check cluster.bucket and its prefix")
        }
        (Some(id), _) => refused(format!(
            "the database holds another cluster ({id}) than the bucket ({names}): restore into an empty database"
        )),
        (None, [only]) => Ok(Bucket::new(Arc::clone(objects), only)),
        (None, _) => refused(format!(
            "the prefix in cluster.bucket has the directories of several clusters ({names}): move all but one to other prefixes"
        )),
    }
}

/// Returns the cluster in the bucket, and its database unless that is empty.
pub(super) fn find_cluster(setup: &ClusterSetup) -> Result<(Bucket, Option<Database>), StoreError> {
    let (bucket, database) = find_cluster_in(&setup.objects, (setup.connect)(), setup.format)?;
    Ok((bucket.used_by(setup), database))
}

/// The same for a command that has no cache.
pub(super) fn find_cluster_in(
    objects: &Arc<dyn BucketObjects>,
    mut journal: Box<dyn SharedJournal>,
    known_format: u8,
) -> Result<(Bucket, Option<Database>), StoreError> {
    let Some(identity) = journal.identity()? else { return Ok((find_bucket(objects, None)?, None)) };
    if identity.halted == Some(HaltReason::Draft) {
        return refused(HaltReason::Draft.advice());
    }
    let bucket = find_bucket(objects, Some(&identity.id))?;
    let bounds = journal.bounds()?;
    Ok((bucket, Some(Database { journal, bounds, known_format, halted: identity.halted })))
}

impl Database {
    /// The last frame when the command began.
    pub(super) fn last(&self) -> FramePosition {
        self.bounds.last
    }

    /// Whether a broker appends within a lease.
    pub(super) fn is_led(
        &mut self,
        setup: &ClusterSetup,
        lease_ms: u64,
        progress: &dyn Fn(CommandProgress<'_>),
    ) -> Result<bool, StoreError> {
        progress(CommandProgress::Stage("checking that no broker leads"));
        for _ in 0..WATCHES {
            setup.timing.pause(lease_ms);
            let asked_mono_ms = setup.timing.now().mono_ms;
            if self.has_grown()? {
                return Ok(true);
            }
            // A late answer may have waited for a database that was away, to which no leader could append either.
            if setup.timing.now().mono_ms.abs_diff(asked_mono_ms) < FIRST_RETRY_MS {
                return Ok(false);
            }
        }
        refused("the database responds too slowly to show whether a broker leads: try again")
    }

    /// Whether a broker has appended since the command began.
    fn has_grown(&mut self) -> Result<bool, StoreError> {
        Ok(self.journal.bounds()?.last != self.bounds.last)
    }

    pub(super) fn contains(&mut self, at: FramePosition) -> Result<bool, StoreError> {
        Ok(self.journal.contains(at)?)
    }

    pub(super) fn has_trimmed(&self, at: FramePosition) -> bool {
        at.number < self.bounds.first.number
    }

    /// Whether the journal has the frame, or has trimmed it.
    pub(super) fn has_passed(&mut self, at: FramePosition) -> Result<bool, StoreError> {
        Ok(self.has_trimmed(at) || self.contains(at)?)
    }

    /// Whether the last leader has resigned, or there has been none.
    pub(super) fn is_vacant(&mut self) -> Result<bool, StoreError> {
        let last = self.bounds.last;
        if last == self.bounds.first {
            return Ok(true);
        }
        for row in self.rows_after(last.number - LAST_FRAMES)?.iter().filter(|row| row.at.writer == last.writer) {
            // Reading the journal reports damage.
            let frame = unless_damaged(Frame::decode(row, self.known_format))?;
            if frame.is_some_and(|frame| frame.entries.contains(&Entry::Resign)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the last leader has vanished with another database, on which it had noted this timeline.
    pub(super) fn is_in_doubt(&mut self, noted: DatabaseTimeline) -> Result<bool, StoreError> {
        Ok(self.halted.is_none() && self.timeline()? != noted && !self.is_vacant()?)
    }

    pub(super) fn timeline(&mut self) -> Result<DatabaseTimeline, StoreError> {
        Ok(self.journal.announce(None, false)?.timeline)
    }

    /// A frame is in the table of its predecessor's lap, which is its own or the one before.
    fn rows_after(&mut self, number: i64) -> Result<Vec<FrameRow>, StoreError> {
        let last = self.bounds.last;
        let mut rows = Vec::new();
        for lap in 0.max(last.lap - 1)..=last.lap {
            rows.extend(self.journal.read(FramePosition { number, lap, ..last })?);
        }
        Ok(rows)
    }

    /// The time of the last frame, unless that is damaged.
    pub(super) fn last_wall_ms(&mut self) -> Result<Option<i64>, StoreError> {
        let last = self.bounds.last;
        let row = self.rows_after(last.number - 1)?.into_iter().find(|row| row.at == last);
        let frame = unless_damaged(row.map(|row| Frame::decode(&row, self.known_format)).transpose())?;
        Ok(frame.flatten().map(|frame| frame.wall_ms))
    }

    /// Appends a claim, so that a leader which has only paused acknowledges nothing more. It has the time of the frames
    /// before it, which a repeated restore must find unchanged.
    pub(super) fn depose(&mut self, setup: &ClusterSetup, reached: Reached) -> Result<(), StoreError> {
        let last = self.bounds.last;
        let at = FramePosition { number: last.number + 1, writer: setup.writer, lap: last.lap };
        let Reached { wall_ms, format, .. } = reached;
        let entries = vec![Entry::Claim { node: setup.node, format }];
        let claim = Frame { format, predecessor: last.writer, wall_ms, confirmed: self.bounds.first.number, entries };
        // An append that is repeated after a lost answer finds its own frame.
        if !self.journal.append(last, &claim.encode(at))? && !self.contains(at)? {
            return refused(LEADING);
        }
        self.bounds.last = at;
        Ok(())
    }

    pub(super) fn halt(&mut self, halt: &HaltReason) -> Result<(), StoreError> {
        if self.has_grown()? {
            return refused(LEADING);
        }
        Ok(self.journal.halt(halt)?)
    }

    /// Applies the frames after `base` and up to a time to a replicated state of that checkpoint. Nothing is written to the database
    /// or the bucket.
    ///
    /// # Errors
    /// `Damaged` if no broker can get there either, and another error if the fault is this machine's.
    pub(super) fn replay(
        &mut self,
        replicated_state: &ReplicatedState,
        base: RetainedCheckpoint,
        until_wall_ms: i64,
        progress: &dyn Fn(CommandProgress<'_>),
    ) -> Result<Reached, StoreError> {
        let reached = self.apply_frames(replicated_state, base, until_wall_ms, progress);
        match reached.and_then(|reached| replicated_state.with_replica(MetaReplica::verify).map(|()| reached)) {
            Err(StoreError::Broken(why)) if replicated_state.has_met_a_bad_entry() => Err(StoreError::damaged(why)),
            reached => reached,
        }
    }

    fn apply_frames(
        &mut self,
        replicated_state: &ReplicatedState,
        base: RetainedCheckpoint,
        until_wall_ms: i64,
        progress: &dyn Fn(CommandProgress<'_>),
    ) -> Result<Reached, StoreError> {
        let mut replay = Replay::new(replicated_state, &replicated_state.bucket, base);
        let mut end = base.at;
        let mut wall_ms = base.wall_ms;
        let mut last_deletion = None;
        let last = self.bounds.last.number;
        'frames: while end.number < last {
            progress(CommandProgress::Stage(&format!("reading the journal: frame {}", end.number)));
            let began = end;
            for row in self.journal.read(end)?.iter().take_while(|row| row.at.number <= last) {
                let Some(frame) = successor(end, row, self.known_format)? else { break };
                if frame.wall_ms > until_wall_ms {
                    wall_ms = until_wall_ms;
                    break 'frames;
                }
                replay.apply(&frame)?;
                if frame.entries.iter().any(|entry| matches!(entry, Entry::Rows(rows) if deletes_topic(rows))) {
                    last_deletion = Some(Deletion { frame: row.at.number, wall_ms: frame.wall_ms });
                }
                wall_ms = wall_ms.max(frame.wall_ms);
                end = row.at;
            }
            if end == began && self.has_grown()? {
                return refused("the journal has changed while it was read: try again");
            } else if end == began {
                let why = format!("no frame of the database's journal continues frame {}", end.number);
                return Err(StoreError::damaged(why));
            }
            replicated_state.tidy()?;
        }
        Ok(Reached { wall_ms, gap_wall_ms: replay.gap_wall_ms, last_deletion, format: replicated_state.format() })
    }

    /// Saves the state before a deletion, unless the last leader has.
    pub(super) fn save_tail(
        &mut self,
        bucket: &Bucket,
        base: FramePosition,
        deletion: Deletion,
    ) -> Result<(), StoreError> {
        let mut saved = Saved::of(base);
        let mut is_saved = deletion.is_saved_in(&bucket.tails()?);
        while !is_saved {
            let part = saved.next_part(&mut |after| self.journal.read(after), deletion, bucket)?;
            bucket.put_tail(&part.name, part.bytes.clone())?;
            is_saved = saved.pass(&part, deletion);
        }
        Ok(())
    }
}
