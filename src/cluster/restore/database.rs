//! What a restore needs to know about the database, and what it takes from there.

use oncelog_store::StoreError;

use super::refused;
use crate::checkpoints::checkpoint::Checkpoint;
use crate::checkpoints::history::KEEP_ALL;
use crate::journal::follower::{Claimed, Follower};
use crate::journal::format::{Entry, Frame};
use crate::services::backend::{Bounds, Halt, Position, SharedJournal};
use crate::services::bucket::Bucket;
use crate::{FIRST_RETRY_MS, Limits, Progress, Setup};

pub(super) const LEADING: &str = "a broker is leading this cluster: stop all brokers first";
/// A resignation is among this many last frames, because a heartbeat or a retry may follow it.
const LAST_FRAMES: i64 = 8;
/// How often the journal is watched for a lease, if the answers are late.
const WATCHES: usize = 5;

/// A database that holds the bucket's cluster.
pub(super) struct Database {
    journal: Box<dyn SharedJournal>,
    bounds: Bounds,
    known_format: u8,
    pub(super) halted: Option<Halt>,
}

/// Returns the cluster in the bucket. `id` is that of the database's cluster, if it has one.
pub(super) fn find_bucket(setup: &Setup, id: Option<&String>) -> Result<Bucket, StoreError> {
    let folders = setup.objects.folders()?;
    let id = match (id, folders.as_slice()) {
        (_, []) => {
            return refused("the bucket is empty, so there is nothing to restore: check cluster.bucket and its prefix");
        }
        (Some(id), _) if folders.contains(id) => id,
        (Some(_), _) => {
            return refused("the database holds another cluster than the bucket: restore into an empty database");
        }
        (None, [only]) => only,
        (None, _) => {
            return refused("the prefix in cluster.bucket has several folders, so it is not that of one cluster");
        }
    };
    Ok(Bucket::of(setup, id))
}

/// Returns the cluster in the bucket, and its database unless that is empty.
pub(super) fn find_cluster(setup: &Setup) -> Result<(Bucket, Option<Database>), StoreError> {
    let mut journal = (setup.connect)();
    let Some(identity) = journal.identity()? else { return Ok((find_bucket(setup, None)?, None)) };
    if identity.halted == Some(Halt::Draft) {
        return refused(Halt::Draft.advice());
    }
    let bucket = find_bucket(setup, Some(&identity.id))?;
    let bounds = journal.bounds()?;
    Ok((bucket, Some(Database { journal, bounds, known_format: setup.format, halted: identity.halted })))
}

impl Database {
    /// The last frame when the command began.
    pub(super) fn last(&self) -> Position {
        self.bounds.last
    }

    /// Whether a broker appends within a lease.
    pub(super) fn is_led(
        &mut self,
        setup: &Setup,
        lease_ms: u64,
        progress: &dyn Fn(Progress<'_>),
    ) -> Result<bool, StoreError> {
        progress(Progress::Stage("checking that no broker leads"));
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
        refused("the database answers too slowly to show whether a broker leads: try again")
    }

    /// Whether a broker has appended since the command began.
    fn has_grown(&mut self) -> Result<bool, StoreError> {
        Ok(self.journal.bounds()?.last != self.bounds.last)
    }

    pub(super) fn contains(&mut self, at: Position) -> Result<bool, StoreError> {
        Ok(self.journal.contains(at)?)
    }

    pub(super) fn has_trimmed(&self, at: Position) -> bool {
        at.number < self.bounds.first.number
    }

    /// Whether the journal has the frame, or has trimmed it.
    pub(super) fn has_passed(&mut self, at: Position) -> Result<bool, StoreError> {
        Ok(self.has_trimmed(at) || self.contains(at)?)
    }

    /// Whether the last leader has resigned, or there has been none.
    pub(super) fn is_vacant(&mut self) -> Result<bool, StoreError> {
        let last = self.bounds.last;
        if last == self.bounds.first {
            return Ok(true);
        }
        // A frame is in the table of its predecessor's lap, which is its own or the one before.
        for lap in (0.max(last.lap - 1)..=last.lap).rev() {
            let after = Position { number: last.number - LAST_FRAMES, lap, ..last };
            for row in self.journal.read(after)?.iter().filter(|row| row.at.writer == last.writer) {
                match Frame::decode(row, self.known_format) {
                    Ok(frame) if frame.entries.contains(&Entry::Resign) => return Ok(true),
                    // Reading the journal reports damage.
                    Err(error) if !matches!(error, StoreError::Damaged(_)) => return Err(error),
                    Ok(_) | Err(_) => {}
                }
            }
        }
        Ok(false)
    }

    /// Otherwise a follower could take over, and acknowledge records that the new journal will lack.
    pub(super) fn halt(&mut self, halt: &Halt) -> Result<(), StoreError> {
        if self.has_grown()? {
            return refused(LEADING);
        }
        Ok(self.journal.halt(halt)?)
    }

    /// Applies the journal to the newest checkpoint, in the cache. Nothing is written to the database or the bucket.
    ///
    /// # Errors
    /// `Damaged` if no broker can get to the journal's end either, and another error if the fault is this machine's.
    pub(super) fn replay(&mut self, setup: &Setup, progress: &dyn Fn(Progress<'_>)) -> Result<Follower, StoreError> {
        // The command's settings may differ from the brokers', so its checkpoint drops no other.
        let setup = Setup { limits: Limits { history_ms: KEEP_ALL, ..setup.limits }, ..setup.clone() };
        let mut follower = Follower::start(&setup)?;
        match self.read_to_end(&mut follower, progress) {
            Ok(()) => Ok(follower),
            Err(StoreError::Broken(why)) if follower.mirror().has_met_a_bad_entry() => Err(StoreError::damaged(why)),
            Err(error) => Err(error),
        }
    }

    fn read_to_end(&mut self, follower: &mut Follower, progress: &dyn Fn(Progress<'_>)) -> Result<(), StoreError> {
        while follower.last_read().number < self.bounds.last.number {
            progress(Progress::Stage(&format!("reading the journal: frame {}", follower.last_read().number)));
            match follower.poll() {
                Ok(polled) if polled.frames > 0 => {}
                Ok(_) => return self.check_successor(follower.last_read()).and(refused("the journal has changed")),
                Err(error @ StoreError::Busy(_)) => return self.check_successor(follower.last_read()).and(Err(error)),
                Err(error) => return Err(error),
            }
        }
        follower.apply_all_read()?;
        follower.mirror().with_replica(|replica| replica.verify())
    }

    /// Fails with `Damaged` if the chain is broken after `at`.
    fn check_successor(&mut self, at: Position) -> Result<(), StoreError> {
        let next = self.journal.read(at)?.into_iter().next().filter(|row| row.at.number == at.number + 1);
        let predecessor =
            next.map(|row| Frame::decode(&row, self.known_format)).transpose()?.map(|frame| frame.predecessor);
        if predecessor == Some(at.writer) || at.number >= self.bounds.last.number || self.has_grown()? {
            return Ok(());
        }
        Err(StoreError::damaged(format!("no frame of the database's journal continues frame {}", at.number)))
    }
}

/// Leads for one checkpoint, which moves the frames after the newest one to the bucket. Returns its position.
pub(super) fn checkpoint_journal(
    mut follower: Box<Follower>,
    progress: &dyn Fn(Progress<'_>),
) -> Result<Position, StoreError> {
    let writer = loop {
        match follower.claim()? {
            Claimed::Won(writer) => break writer,
            // The claim is in the journal, and its answer was lost.
            Claimed::NotYet(again, None) if again.is_claiming() => follower = again,
            Claimed::NotYet(_, error) => {
                return error.map_or_else(|| refused("a broker has taken over: stop all brokers first"), Err);
            }
        }
    };
    let mut checkpoint = Checkpoint::begin(&writer)?;
    loop {
        if let Some(finished) = checkpoint.step(&writer)? {
            return Ok(finished.at);
        }
        progress(Progress::Stage(&format!("uploading the journal's records: {} objects left", checkpoint.remaining())));
    }
}
