//! Checks that the database is not behind the bucket, as a promoted replica or a restored backup can be.
//!
//! Checkpoints, signs and rescues are *evidence* of commits: each names a frame that was confirmed before it was uploaded.
//! The evidence is read first and the journal afterwards, so a journal that has lost nothing has each such frame, or has
//! trimmed it.

use std::fmt;
use std::sync::atomic::Ordering;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::{StoreError, parallel};

use crate::journal::writer::LeaderWriter;
use crate::restore::heartbeat_objects::HeartbeatObject;
use crate::services::backend::{FramePosition, HaltReason, JournalBounds, SharedJournal, Unavailable};
use crate::services::bucket::Bucket;
use crate::state::replicated_state::ReplicatedState;

/// Brokers, commands and the alert `OncelogClusterDatabaseBehind` all begin with these words.
pub const BEHIND: &str = "the database is behind the bucket, and lacks commits that were acknowledged";

/// What the bucket shows of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JournalEvidence {
    /// The newest one.
    checkpoint: Option<FramePosition>,
    /// Oldest first.
    rescues: Vec<FramePosition>,
    sign: Option<HeartbeatObject>,
    /// The frame that the last sign shows. If the sign cannot be read, that is the claim in its name.
    signed: Option<FramePosition>,
    /// Whether it is all the evidence, and the bucket is neither an empty mount point nor a stale copy.
    is_conclusive: bool,
}

/// The database lacks the frame with this number, which that evidence shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseBehind {
    Rescue(i64),
    Sign(i64),
    Checkpoint(i64),
}

impl DatabaseBehind {
    /// The last frame of the rescue that waits for the database or for a restore.
    pub fn rescue(self) -> Option<i64> {
        match self {
            Self::Rescue(frame) => Some(frame),
            Self::Sign(_) | Self::Checkpoint(_) => None,
        }
    }

    fn reason(self) -> String {
        match self {
            Self::Rescue(frame) => format!("{BEHIND}: the rescue of frame {frame} has them"),
            Self::Sign(frame) => format!("{BEHIND}: a leader's sign of life shows frame {frame}"),
            Self::Checkpoint(frame) => format!("{BEHIND}: checkpoint {frame} has them"),
        }
    }
}

impl fmt::Display for DatabaseBehind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{}. After a failover, check that cluster.database leads to the new primary, and stop the old one. If \
             the database has lost data, run `oncelog cluster restore`",
            self.reason()
        )
    }
}

impl JournalEvidence {
    pub fn read(bucket: &Bucket) -> Result<Self, StoreError> {
        Self::read_on(bucket, 1)
    }

    fn read_on(bucket: &Bucket, threads: usize) -> Result<Self, StoreError> {
        let mut manifests = Ok(Vec::new());
        let mut rescues = Ok(Vec::new());
        let mut sign = Ok(None);
        let requests: Vec<Box<dyn FnOnce() + Send + '_>> = vec![
            Box::new(|| sign = bucket.clone().passing_unreadable().last_sign()),
            Box::new(|| rescues = bucket.rescues()),
            Box::new(|| manifests = bucket.manifests()),
        ];
        parallel::map(threads, requests, |request| request());
        let checkpoint = manifests?.pop();
        let rescues = rescues?;
        let sign = sign?;
        let signed = match sign {
            Some(sign) => Some(sign.at),
            None => bucket.signs()?.pop().map(|name| FramePosition { number: name.claim, writer: name.writer, lap: 0 }),
        };
        Ok(Self { checkpoint, rescues, sign, signed, is_conclusive: false })
    }

    pub(crate) fn of_checkpoint(newest: Option<FramePosition>) -> Self {
        Self { checkpoint: newest, ..Self::default() }
    }

    pub(crate) fn of_rescues(rescues: Vec<FramePosition>) -> Self {
        Self { rescues, ..Self::default() }
    }

    /// The last leader's newest sign.
    pub fn sign(&self) -> Option<HeartbeatObject> {
        self.sign
    }

    /// Whether the last sign is unreadable or damaged, so that it may hide a loss.
    pub fn has_unread_sign(&self) -> bool {
        self.sign.is_none() && self.signed.is_some()
    }

    /// Whether a journal that had these bounds before the bucket was read builds on a checkpoint that the bucket lacks. A lap
    /// begins only after a checkpoint in the lap before. A restore begins the laps again, so ask this only of a journal that is
    /// not behind.
    pub fn lack_checkpoint_of(&self, bounds: JournalBounds) -> bool {
        let laps = self.checkpoint.map_or(0, |newest| newest.lap + 1);
        bounds.last.lap > laps || bounds.first.number > self.checkpoint.map_or(0, |newest| newest.number)
    }

    /// Returns the evidence that the journal does not lead to, if there is one. A sign or a rescue up to the newest checkpoint
    /// does not count, because the cluster has gone on from there.
    pub fn compare(&self, journal: &mut dyn SharedJournal) -> Result<Option<DatabaseBehind>, Unavailable> {
        let counts = |at: &&FramePosition| {
            self.checkpoint.is_none_or(|newest| at.number > newest.number) && !is_in(Bug::DatabaseTakenOnTrust)
        };
        let rescues = self.rescues.iter().rev().filter(counts).map(|at| (*at, DatabaseBehind::Rescue(at.number)));
        let sign = self.signed.iter().filter(counts).map(|at| (*at, DatabaseBehind::Sign(at.number)));
        let checkpoint = self.checkpoint.map(|at| (at, DatabaseBehind::Checkpoint(at.number)));
        for (at, behind) in rescues.chain(sign).chain(checkpoint) {
            // In the other order, a trim between the two calls would look like a loss.
            if !journal.contains(at)? && at.number >= journal.bounds()?.first.number {
                return Ok(Some(behind));
            }
        }
        Ok(None)
    }
}

impl ReplicatedState {
    pub fn read_evidence(&self) -> Result<JournalEvidence, StoreError> {
        let known = self.last_checkpoint_at();
        let evidence = JournalEvidence::read_on(&self.bucket, self.setup.cache.sizes().threads)?;
        Ok(JournalEvidence { is_conclusive: evidence.checkpoint >= known, ..evidence })
    }
}

impl LeaderWriter {
    /// Returns the evidence, unless this leader has compared it with its journal. It must have done so before it gives a sign
    /// or takes a checkpoint, either of which would cover them up.
    pub fn uncompared_evidence(&self) -> Result<Option<JournalEvidence>, StoreError> {
        if self.has_compared.load(Ordering::Acquire) {
            Ok(None)
        } else {
            self.replicated_state.read_evidence().map(Some)
        }
    }

    /// Evidence that this leader's journal does not lead to means that the database went back, or that a copy of it uses this
    /// bucket. This leader has appended in the place of the lost frames, so no broker can repair that.
    ///
    /// # Errors
    /// `Broken` once the cluster is halted, and `Busy` while the database is away.
    pub fn halt_if_behind(&self, evidence: &JournalEvidence) -> Result<(), StoreError> {
        let compare = || evidence.compare(&mut **self.control.lock());
        let mut behind = compare()?;
        // A fail-over may have lost frames that no append has missed yet. A confirm appends them again.
        if behind.is_some() && !is_in(Bug::HaltedBeforeRepair) {
            self.confirm()?;
            behind = compare()?;
        }
        let Some(behind) = behind else {
            self.has_compared.fetch_or(evidence.is_conclusive, Ordering::Release);
            return Ok(());
        };
        let halt = HaltReason::Loss(behind.reason());
        self.control.lock().halt(&halt)?;
        self.end(&halt.advice());
        self.check()
    }
}
