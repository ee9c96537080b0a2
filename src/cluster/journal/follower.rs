//! Every broker starts as a follower: it loads the newest checkpoint, applies the journal from there, and may claim the lead.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oncelog_engine::known_bugs::{Bug, is_in};
use oncelog_store::StoreError;
use oncelog_store::meta::{
    CatalogChange, FollowerAccessRules, MetaReplica, catalog_change, changes_rules, deletes_topic,
};

use crate::ClusterSetup;
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::Deletion;
use crate::journal::chain::{Chain, Resync};
use crate::journal::evidence::{DatabaseBehind, JournalEvidence};
use crate::journal::format::{Entry, Frame};
use crate::journal::queue::is_change;
use crate::journal::writer::LeaderWriter;
use crate::members::settings::AclStrictness;
use crate::members::{BrokerCondition, announce};
use crate::services::backend::{
    BrokerRoster, DatabaseTimeline, FramePosition, FrameRow, HaltReason, SharedJournal, Unavailable,
};
use crate::services::bucket::Bucket;
use crate::state::notes::{NO_STANDBY, timeline_noted_by};
use crate::state::replicated_state::ReplicatedState;

/// Every method fails with `Busy` while a back end is away, and can then be called again. After any other error the process
/// must restart.
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct JournalFollower {
    replicated_state: Arc<ReplicatedState>,
    chain: Chain,
    /// The frames that were read and may be unconfirmed.
    unapplied: VecDeque<(FramePosition, Frame)>,
    step: Step,
    /// Whether nobody leads after the last frame that was read.
    is_vacant: bool,
    /// Whether a frame has changed anything since the checkpoint from which this follower has started.
    has_read_change: bool,
    /// Whether [`new_rules`](Self::new_rules) has something to return.
    has_new_rules: bool,
    catalog_change: CatalogChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Read,
    Resync,
    /// The claim in the frame with this number may be in the journal.
    Claim(i64),
}

/// What one poll has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PolledFrames {
    pub frames: usize,
    pub entries: usize,
}

pub enum ClaimResult {
    Won(Arc<LeaderWriter>),
    /// Another writer was quicker, or it is not known yet who was.
    NotYet(Box<JournalFollower>, Option<StoreError>),
}

/// Why a broker could not join its cluster.
#[derive(Debug)]
pub enum JoinError {
    /// The cause lasts until the database or the bucket is put right, or the cluster is restored.
    NeedsRestore(String),
    /// The same, unless a living broker appends what the database lacks. The text tells the operator what to do.
    Behind(DatabaseBehind, String),
    Store(StoreError),
}

impl From<StoreError> for JoinError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<Unavailable> for JoinError {
    fn from(error: Unavailable) -> Self {
        Self::Store(error.into())
    }
}

impl JournalFollower {
    /// Like [`join`](Self::join), for a command, which judges the signs and the rescues itself. Every cause that may pass is
    /// `Busy`.
    pub fn start(setup: &ClusterSetup) -> Result<Self, StoreError> {
        let mut journal = (setup.connect)();
        let loaded = find_cluster(setup, &mut *journal).and_then(|bucket| Self::load(setup, journal, bucket));
        loaded.map_err(|error| match error {
            JoinError::NeedsRestore(why) | JoinError::Behind(_, why) => StoreError::Busy(why),
            JoinError::Store(error) => error,
        })
    }

    /// Joins the cluster, and creates it if both the database and the bucket are empty. With `Busy`, `DatabaseBehind` or
    /// `NeedsRestore`, the cache is still usable for another attempt.
    pub fn join(setup: &ClusterSetup) -> Result<Self, JoinError> {
        let mut journal = (setup.connect)();
        let bucket = find_cluster(setup, &mut *journal)?;
        match JournalEvidence::read(&bucket)?.compare(&mut *journal)? {
            Some(behind) => Err(refusal(&mut *journal, behind)?),
            None => Self::load(setup, journal, bucket),
        }
    }

    fn load(setup: &ClusterSetup, mut journal: Box<dyn SharedJournal>, bucket: Bucket) -> Result<Self, JoinError> {
        let bucket = bucket.passing_unreadable();
        // The manifest is chosen first. A checkpoint that ends after the database was asked would look like a loss.
        let positions = bucket.manifests()?;
        let newest = positions.last().copied();
        let at = newest.unwrap_or_default();
        if !journal.contains(at)? {
            return Err(missing_checkpoint(&mut *journal, newest)?);
        }
        let damaged = || {
            JoinError::NeedsRestore(format!(
                "the manifest or the meta.db of checkpoint {} is missing or damaged in the bucket: put it back, or run \
                 `oncelog cluster restore`",
                at.number
            ))
        };
        // If that checkpoint is damaged, an earlier one serves as well, as long as the journal reaches back to it.
        let load = |start, manifest: Manifest| {
            if start != at && !journal.contains(start)? {
                return Ok(None);
            }
            let is_vacant = manifest.checkpoints.last().is_none_or(|own| own.is_root);
            Ok(Some((start, is_vacant, ReplicatedState::load(setup.clone(), bucket.clone(), Some(manifest))?)))
        };
        let (start, is_vacant, replicated_state) = match bucket.newest_whole(&positions, load) {
            Ok(Some(Some(loaded))) => loaded,
            Ok(None) => (FramePosition::default(), true, ReplicatedState::load(setup.clone(), bucket, None)?),
            Ok(Some(None)) | Err(StoreError::Damaged(_)) if bucket.faulty.count_unreadable() > 0 => {
                return Err(StoreError::Busy(bucket.faulty.sentences().join("; ")).into());
            }
            Ok(Some(None)) | Err(StoreError::Damaged(_)) => return Err(damaged()),
            Err(error) => return Err(error.into()),
        };
        if start != at && replicated_state.counts().unreadable_objects == 0 {
            replicated_state.counters.lost_pieces.fetch_add(1, Ordering::Relaxed);
            tracing::warn!(
                damaged = at.number,
                "an object of the newest checkpoint is lost, so an earlier one is used"
            );
        }
        let chain = Chain::new(journal, &replicated_state, start);
        let replicated_state = Arc::new(replicated_state);
        replicated_state.witness.lock().has_seen_checkpoint = newest.is_some();
        let unapplied = VecDeque::new();
        let step = Step::Read;
        Ok(Self {
            replicated_state,
            chain,
            unapplied,
            step,
            is_vacant,
            has_read_change: false,
            has_new_rules: true,
            catalog_change: CatalogChange::Topics,
        })
    }

    pub fn replicated_state(&self) -> &Arc<ReplicatedState> {
        &self.replicated_state
    }

    /// The last frame that is applied.
    pub fn position(&self) -> FramePosition {
        self.chain.confirmed
    }

    pub fn last_read(&self) -> FramePosition {
        self.chain.end()
    }

    /// Returns the state with all frames that were read, although a fail-over can still lose the last of them.
    pub(crate) fn into_last_read(mut self) -> Result<Arc<ReplicatedState>, StoreError> {
        self.apply_all_read().map(|()| self.replicated_state)
    }

    /// Only a command may do this, because a fail-over can still lose the last frames.
    pub(crate) fn apply_all_read(&mut self) -> Result<(), StoreError> {
        self.apply_up_to(i64::MAX)
    }

    /// Whether the last leader has resigned, or there has been none. A claim then need not wait for a lease.
    pub fn is_vacant(&self) -> bool {
        self.is_vacant
    }

    /// Whether nobody leads and the checkpoint of this follower's start has everything, as after a move or the last broker's stop.
    pub fn is_at_rest(&self) -> bool {
        self.is_vacant && !self.has_read_change
    }

    /// The least that a broker must enforce in order to lead after the last frame that was read.
    pub fn strictness(&self) -> AclStrictness {
        let unapplied = self.unapplied.iter().flat_map(|(_, frame)| &frame.entries).map(AclStrictness::marked_by);
        unapplied.filter(|_| !is_in(Bug::UnappliedStrictnessIgnored)).fold(self.replicated_state.strictness(), Ord::max)
    }

    /// The timeline that the journal notes after the last frame that was read. Earlier releases note none.
    pub fn noted_timeline(&self) -> Option<DatabaseTimeline> {
        let mut unapplied = self.unapplied.iter().flat_map(|(_, frame)| &frame.entries).filter_map(timeline_noted_by);
        unapplied.next_back().or_else(|| self.replicated_state.state.lock().directory.timeline())
    }

    /// Whether the journal notes, after the last frame that was read, that no standby is synchronous.
    pub fn notes_no_standby(&self) -> bool {
        for entry in self.unapplied.iter().flat_map(|(_, frame)| &frame.entries).rev() {
            if let Entry::CreateDir(dir) | Entry::RemoveDir(dir) = entry
                && dir == NO_STANDBY
            {
                return matches!(entry, Entry::CreateDir(_));
            }
        }
        self.replicated_state.state.lock().directory.dirs().contains_key(NO_STANDBY)
    }

    /// Whether [`claim`](Self::claim) must be called again, and not [`poll`](Self::poll).
    pub fn is_claiming(&self) -> bool {
        matches!(self.step, Step::Claim(_))
    }

    pub fn announce(&mut self, condition: BrokerCondition) -> Result<BrokerRoster, Unavailable> {
        announce(&mut *self.chain.journal, &self.replicated_state.setup, false, self.chain.confirmed.number, condition)
    }

    /// Withdraws the row of this process, or of an earlier one with its node id.
    pub fn withdraw(&mut self, writer: i64) -> Result<(), Unavailable> {
        self.chain.journal.withdraw(self.replicated_state.setup.node, writer)
    }

    /// Asks for the number of the journal's last frame. An empty read does not show it, because a table may be trimmed.
    pub fn journal_end(&mut self) -> Result<i64, Unavailable> {
        Ok(self.chain.journal.bounds()?.last.number)
    }

    /// Returns the evidence that the journal does not lead to, if there is one.
    pub fn compare(&mut self, evidence: &JournalEvidence) -> Result<Option<DatabaseBehind>, Unavailable> {
        let behind = evidence.compare(&mut *self.chain.journal)?;
        if behind.is_some() {
            self.chain.journal.look_for_primary();
        }
        Ok(behind)
    }

    /// Returns the credentials and ACLs at first, and whenever an applied frame may have changed them.
    pub fn new_rules(&mut self) -> Result<Option<FollowerAccessRules>, StoreError> {
        let rules =
            self.has_new_rules.then(|| self.replicated_state.with_replica(MetaReplica::client_rules)).transpose()?;
        self.has_new_rules = false;
        Ok(rules)
    }

    /// Returns the most that the applied frames have changed since the last call.
    pub fn take_catalog_change(&mut self) -> CatalogChange {
        std::mem::replace(&mut self.catalog_change, CatalogChange::None)
    }

    /// Reads the next frames, and applies those that are known to be confirmed.
    pub fn poll(&mut self) -> Result<PolledFrames, StoreError> {
        if self.step != Step::Read {
            self.resync()?;
        }
        self.step = Step::Resync;
        let mut polled = PolledFrames::default();
        for row in self.chain.journal.read(self.chain.end())? {
            let end = self.chain.end();
            let frame = Frame::decode(&row, self.replicated_state.setup.format)?;
            if (row.at.number, frame.predecessor) != (end.number + 1, end.writer) {
                return Err(StoreError::Busy("the journal does not continue where this broker has read".to_owned()));
            }
            polled = PolledFrames { frames: polled.frames + 1, entries: polled.entries + frame.entries.len() };
            let lead = frame.entries.iter().rfind(|entry| matches!(entry, Entry::Claim { .. } | Entry::Resign));
            self.is_vacant = lead.map_or(self.is_vacant, |last| *last == Entry::Resign);
            self.has_read_change |= frame.entries.iter().any(|entry| is_change(entry) && *entry != Entry::Resign);
            let confirmed = if is_in(Bug::UnconfirmedFrameApplied) { row.at.number } else { frame.confirmed };
            self.unapplied.push_back((row.at, frame));
            self.chain.push(row);
            self.apply_up_to(confirmed)?;
        }
        self.step = Step::Read;
        self.replicated_state.tidy().map(|()| polled)
    }

    fn apply_up_to(&mut self, number: i64) -> Result<(), StoreError> {
        while let Some((at, frame)) = self.unapplied.pop_front_if(|(at, _)| at.number <= number) {
            frame.entries.iter().try_for_each(|entry| self.replicated_state.follow(entry))?;
            self.has_new_rules |= frame.entries.iter().any(|it| matches!(it, Entry::Rows(rows) if changes_rules(rows)));
            let commits =
                frame.entries.iter().filter_map(|it| if let Entry::Rows(rows) = it { Some(rows) } else { None });
            if commits.clone().any(|rows| deletes_topic(rows)) && !is_in(Bug::DeletionLostInTakeOver) {
                self.replicated_state.state.lock().last_deletion =
                    Some(Deletion { frame: at.number, wall_ms: frame.wall_ms });
            }
            self.catalog_change = commits.map(|rows| catalog_change(rows)).fold(self.catalog_change, Ord::max);
            self.chain.confirmed = self.chain.confirmed.max(at);
        }
        Ok(())
    }

    /// Returns whether the journal ends with the last frame that this follower has read or formed.
    fn resync(&mut self) -> Result<bool, StoreError> {
        match self.chain.resync(self.replicated_state.now().mono_ms)? {
            Resync::Continues { resent } => {
                self.replicated_state.counters.resent_frames.fetch_add(resent, Ordering::Relaxed);
                Ok(true)
            }
            Resync::Overtaken => {
                self.unapplied.clear();
                self.chain.forget_unconfirmed();
                self.step = Step::Read;
                self.is_vacant = false;
                Ok(false)
            }
            Resync::Trimmed => {
                Err(StoreError::Broken("this broker has fallen behind the journal's oldest frame".to_owned()))
            }
            Resync::Ended(why) => Err(StoreError::Broken(why)),
        }
    }

    /// Tries to lead from the last frame that was read. This is safe at any time, but deposes a leader that is idle.
    pub fn claim(mut self: Box<Self>) -> Result<ClaimResult, StoreError> {
        match self.try_claim() {
            Ok(Some(claim)) => {
                self.apply_up_to(i64::MAX)?;
                Ok(ClaimResult::Won(LeaderWriter::new(self.replicated_state, self.chain, claim)))
            }
            Ok(None) => Ok(ClaimResult::NotYet(self, None)),
            Err(error @ StoreError::Busy(_)) => Ok(ClaimResult::NotYet(self, Some(error))),
            Err(error) => Err(error),
        }
    }

    /// Returns the number of the claim's frame once it is confirmed.
    fn try_claim(&mut self) -> Result<Option<i64>, StoreError> {
        if self.step != Step::Read && !self.resync()? {
            return Ok(None);
        }
        let setup = &self.replicated_state.setup;
        let end = self.chain.end();
        let at = FramePosition { number: end.number + 1, writer: setup.writer, lap: end.lap };
        let wall_ms = setup.timing.now().wall_ms;
        let confirmed = self.chain.confirmed.number;
        // A newer release keeps the cluster's format, so that the one before it can still take over.
        let claimed = self.unapplied.iter().rev().find_map(|(_, frame)| frame.claimed_format());
        let format =
            if is_in(Bug::ClaimInOwnFormat) { setup.format } else { claimed.unwrap_or(self.replicated_state.format()) };
        // A claim that was found in the journal is confirmed by one more frame.
        let (claim, entries) = match self.step {
            Step::Claim(claim) => (claim, Vec::new()),
            Step::Read | Step::Resync => (at.number, vec![Entry::Claim { node: setup.node, format }]),
        };
        self.check_bucket()?;
        self.step = Step::Claim(claim);
        if self.chain.append(Frame { format, predecessor: end.writer, wall_ms, confirmed, entries }.encode(at))? {
            return Ok(Some(claim));
        }
        self.resync().map(|_| None)
    }

    /// A young journal alone has the whole state. A leader with another bucket would trim it, and lose what is in this one.
    fn check_bucket(&self) -> Result<(), StoreError> {
        let mut unapplied = self.unapplied.iter().flat_map(|(_, frame)| &frame.entries);
        let has_checkpoint = self.replicated_state.counts().last_checkpoint.is_some()
            || unapplied.any(|it| matches!(it, Entry::Checkpoints(_)));
        if has_checkpoint && !self.replicated_state.recognize_bucket()? {
            return Err(StoreError::Busy(WRONG_BUCKET.to_owned()));
        }
        Ok(())
    }
}

/// The journal is only trimmed up to a checkpoint that the bucket has.
pub(crate) const STALE_BUCKET: &str =
    "the bucket is a stale copy, because it lacks the checkpoint from which the database's journal goes on";
const WRONG_BUCKET: &str =
    "the bucket has no checkpoint of the cluster in this database: check cluster.bucket and its prefix";

fn halted(halt: &HaltReason) -> JoinError {
    if halt.needs_restore() { JoinError::NeedsRestore(halt.advice()) } else { StoreError::Busy(halt.advice()).into() }
}

/// Says why no broker can join a database that is behind. The reason of a halt comes first.
fn refusal(journal: &mut dyn SharedJournal, behind: DatabaseBehind) -> Result<JoinError, Unavailable> {
    Ok(match journal.identity()?.and_then(|identity| identity.halted) {
        None => JoinError::Behind(behind, behind.to_string()),
        Some(halt @ HaltReason::Loss(_)) => JoinError::Behind(behind, halt.advice()),
        Some(halt @ (HaltReason::Left | HaltReason::Draft | HaltReason::Restoring)) => halted(&halt),
    })
}

/// Says why the journal does not have the bucket's `newest` checkpoint.
fn missing_checkpoint(
    journal: &mut dyn SharedJournal,
    newest: Option<FramePosition>,
) -> Result<JoinError, Unavailable> {
    let waits = |why: String| JoinError::Store(StoreError::Busy(why));
    if let Some(halt) = journal.identity()?.and_then(|identity| identity.halted) {
        return Ok(halted(&halt));
    }
    let first = journal.bounds()?.first;
    match newest {
        None => Ok(waits(WRONG_BUCKET.to_owned())),
        Some(at) if at.number < first.number => Ok(waits(format!("{STALE_BUCKET}: bring the original bucket back"))),
        Some(at) => refusal(journal, DatabaseBehind::Checkpoint(at.number)),
    }
}

fn find_cluster(setup: &ClusterSetup, journal: &mut dyn SharedJournal) -> Result<Bucket, JoinError> {
    let folders = setup.objects.folders()?;
    let mut identity = journal.identity()?;
    if let Some(identity) = identity.as_ref().filter(|identity| folders.contains(&identity.id)) {
        return Ok(Bucket::of(setup, &identity.id));
    }
    let is_unused = Bucket::used_among(&setup.objects, &folders)?.is_empty();
    if identity.is_none() && is_unused {
        journal.create(&setup.fresh_id, &first_row(FramePosition::default(), setup.timing.now().wall_ms))?;
        identity = journal.identity()?;
    }
    match identity {
        Some(identity) if is_unused => Ok(Bucket::of(setup, &identity.id)),
        Some(_) => Err(StoreError::Busy(
            "the bucket holds another cluster than the database: check cluster.bucket and cluster.database".to_owned(),
        )
        .into()),
        None => Err(JoinError::NeedsRestore(
            "the database is empty, but the bucket is not. Check cluster.database. If the database was lost, stop its \
             brokers and run `oncelog cluster restore`; for a new cluster, choose an empty prefix in cluster.bucket"
                .to_owned(),
        )),
    }
}

/// The empty frame with which a journal begins.
pub(crate) fn first_row(at: FramePosition, wall_ms: i64) -> FrameRow {
    Frame { format: 1, wall_ms, confirmed: at.number, ..Frame::default() }.encode(at)
}
