//! Builds the states that a restore can choose in the command's cache, and compares each with the objects that are there.
//!
//! The plan and the restore build a state in the same way, so the restore uploads what the plan has examined.

use std::sync::Arc;

use oncelog_engine::access::AccessRules;
use oncelog_engine::catalog::Topic;
use oncelog_engine::log::loss::RestoreLossNote;
use oncelog_store::StoreError;
use oncelog_store::meta::MetaReplica;

use super::choice::unless_damaged;
use super::database::Reached;
use super::losses::{self, Segments};
use super::lost_ends::notes_in;
use super::refused;
use super::survey::Survey;
use crate::checkpoints::cut::{outline, upload_state};
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::{Moment, empty_cache};
use crate::journal::format::{ObjectName, RetainedCheckpoint};
use crate::services::backend::{DatabaseTimeline, FramePosition};
use crate::services::bucket::Bucket;
use crate::state::notes::TakeoverDoubt;
use crate::state::replicated_state::ReplicatedState;
use crate::{ClusterSetup, CommandProgress};

/// Where a state is. Each is a prefix of the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StateSource {
    Saved(Moment),
    Rescue(RetainedCheckpoint),
    /// A checkpoint, and the database's frames from there up to a time.
    Journal {
        base: RetainedCheckpoint,
        until_wall_ms: i64,
    },
}

#[derive(Clone)]
pub(super) struct SavedState {
    pub(super) source: StateSource,
    /// It has all that was acknowledged before this time.
    pub(super) wall_ms: i64,
    pub(super) live_bytes: u64,
    pub(super) missing_objects: usize,
    pub(super) segments: Arc<Segments>,
    pub(super) topics: Arc<[Topic]>,
    pub(super) access: Arc<AccessRules>,
    /// That of the database to which its last leader has written. Earlier releases note none.
    pub(super) timeline: Option<DatabaseTimeline>,
    /// The losses for which no leader has left gaps yet.
    pub(super) notes: Arc<[RestoreLossNote]>,
    pub(super) doubt: Option<TakeoverDoubt>,
    /// What the database's frames have shown, if it is built from them.
    pub(super) reached: Option<Reached>,
}

/// The state in the cache, which has room for one.
struct Loaded {
    source: StateSource,
    replicated_state: Arc<ReplicatedState>,
    reached: Option<Reached>,
}

/// The best that the database's frames give up to a time.
pub(super) struct FromJournal {
    pub(super) state: SavedState,
    /// If that lacks objects: the time just before the first frame that needs one.
    pub(super) whole_wall_ms: Option<i64>,
}

pub(super) struct States<'a> {
    pub(super) setup: &'a ClusterSetup,
    pub(super) survey: Survey,
    pub(super) progress: &'a dyn Fn(CommandProgress<'_>),
    loaded: Option<Loaded>,
}

impl StateSource {
    pub(super) fn checkpoint(checkpoint: RetainedCheckpoint) -> Self {
        Self::Saved(Moment::of(checkpoint))
    }

    /// Whether frames lead from its manifest to the state.
    pub(super) fn has_frames(&self) -> bool {
        match self {
            Self::Saved(moment) => moment.has_tail(),
            Self::Rescue(_) => false,
            Self::Journal { .. } => true,
        }
    }
}

impl<'a> States<'a> {
    pub(super) fn new(setup: &'a ClusterSetup, survey: Survey, progress: &'a dyn Fn(CommandProgress<'_>)) -> Self {
        Self { setup, survey, progress, loaded: None }
    }

    /// Returns the state, except for what frames add to it.
    pub(super) fn manifest(&self, source: &StateSource) -> Result<Manifest, StoreError> {
        match source {
            StateSource::Saved(Moment { base, .. }) | StateSource::Journal { base, .. } => {
                self.survey.bucket.manifest(base.at)
            }
            StateSource::Rescue(own) => self.survey.bucket.rescue(own.at),
        }
    }

    /// Frees the cache.
    pub(super) fn unload(&mut self) {
        self.loaded = None;
    }

    fn load(&mut self, source: &StateSource) -> Result<Loaded, StoreError> {
        match self.loaded.take().filter(|loaded| loaded.source == *source) {
            Some(loaded) => Ok(loaded),
            None => self.build(source, &self.survey.bucket.clone()),
        }
    }

    /// Returns a replicated state for the caller to change, in which an unreadable object fails only the reads of its own log.
    pub(super) fn load_for_repair(&mut self, source: &StateSource) -> Result<Arc<ReplicatedState>, StoreError> {
        self.unload();
        Ok(self.build(source, &self.survey.bucket.clone().passing_unreadable())?.replicated_state)
    }

    fn build(&mut self, source: &StateSource, bucket: &Bucket) -> Result<Loaded, StoreError> {
        empty_cache(self.setup)?;
        let manifest = self.manifest(source)?;
        let replicated_state = match source {
            StateSource::Saved(moment) => moment.load(self.setup, bucket, manifest)?,
            StateSource::Rescue(_) | StateSource::Journal { .. } => {
                ReplicatedState::load(self.setup.clone(), bucket.clone(), Some(manifest))?
            }
        };
        let mut reached = None;
        if let StateSource::Journal { base, until_wall_ms } = source {
            let Some(database) = &mut self.survey.database else { return refused("the database holds no cluster") };
            reached = Some(database.replay(&replicated_state, *base, *until_wall_ms, self.progress)?);
        }
        Ok(Loaded { source: source.clone(), replicated_state: Arc::new(replicated_state), reached })
    }

    /// # Errors
    /// `Damaged` if no broker could start from the state.
    pub(super) fn examine(&mut self, source: StateSource) -> Result<SavedState, StoreError> {
        let loaded = self.load(&source)?;
        (self.progress)(CommandProgress::Stage("checking that the bucket has all objects"));
        let (manifest, live_bytes) = if source.has_frames() {
            let (manifest, bytes) = outline(&loaded.replicated_state);
            (manifest, bytes + self.manifest(&source)?.meta_bytes())
        } else {
            let manifest = self.manifest(&source)?;
            let live_bytes = manifest.live_bytes();
            (manifest, live_bytes)
        };
        let wall_ms = match &source {
            StateSource::Saved(moment) => moment.wall_ms,
            StateSource::Rescue(own) => own.wall_ms,
            StateSource::Journal { base, .. } => loaded.reached.map_or(base.wall_ms, |reached| reached.wall_ms),
        };
        let timeline = loaded.replicated_state.state.lock().directory.timeline();
        let state = SavedState {
            source,
            wall_ms,
            live_bytes,
            missing_objects: self.survey.bucket.usage_of(&manifest)?.missing,
            segments: Arc::new(losses::of_replicated_state(&loaded.replicated_state)),
            access: loaded.replicated_state.with_replica(MetaReplica::client_rules)?.access,
            topics: loaded.replicated_state.logs()?.0.topics.into(),
            timeline,
            notes: notes_in(&loaded.replicated_state).into(),
            doubt: loaded.replicated_state.doubt(),
            reached: loaded.reached,
        };
        self.loaded = Some(loaded);
        Ok(state)
    }

    /// Applies the database's frames up to a time to the newest checkpoint before it. If that checkpoint lacks objects, the
    /// frames after an earlier one may have their bytes. Returns `None` if the journal reaches back to no checkpoint.
    ///
    /// # Errors
    /// `Damaged` if a frame after the newest of those checkpoints is.
    pub(super) fn follow_journal(&mut self, until_wall_ms: i64) -> Result<Option<FromJournal>, StoreError> {
        let mut best: Option<SavedState> = None;
        let mut whole_wall_ms = None;
        let mut bases = self.survey.bases_in_journal()?;
        while let Some(at) = bases.pop() {
            let Some((base, is_whole)) = self.base(at, until_wall_ms, best.is_some())? else { continue };
            if best.is_some() && !is_whole && !bases.is_empty() {
                continue;
            }
            let examined = self.examine(StateSource::Journal { base, until_wall_ms });
            let examined = if best.is_some() { unless_damaged(examined)? } else { Some(examined?) };
            let Some(state) = examined else { break };
            whole_wall_ms = state.reached.and_then(|reached| reached.gap_wall_ms).map(|wall_ms| wall_ms - 1);
            let is_best = state.missing_objects == 0 || is_whole || self.is_whole(at)?;
            if best.as_ref().is_none_or(|best| state.missing_objects < best.missing_objects) {
                best = Some(state);
            }
            if is_best {
                break;
            }
        }
        Ok(best.map(|state| FromJournal { state, whole_wall_ms }))
    }

    /// Returns the checkpoint if a broker could start from it and it is old enough. With `compares`, it also says whether the
    /// bucket has all its objects.
    fn base(
        &self,
        at: FramePosition,
        until_wall_ms: i64,
        compares: bool,
    ) -> Result<Option<(RetainedCheckpoint, bool)>, StoreError> {
        let base = self.survey.manifests.startable(&self.survey.bucket, at)?;
        let Some(base) = base.filter(|base| base.wall_ms <= until_wall_ms) else { return Ok(None) };
        Ok(Some((base, compares && self.is_whole(at)?)))
    }

    fn is_whole(&self, at: FramePosition) -> Result<bool, StoreError> {
        let bucket = &self.survey.bucket;
        Ok(bucket.usage_of(&bucket.manifest(at)?)?.missing == 0)
    }

    /// Uploads what only frames have of a state, under names with this `claim`, and returns its manifest.
    pub(super) fn upload(&mut self, source: &StateSource, claim: i64) -> Result<Manifest, StoreError> {
        if !source.has_frames() {
            return self.manifest(source);
        }
        let Loaded { replicated_state, .. } = self.load(source)?;
        (self.progress)(CommandProgress::Stage("uploading the records that no checkpoint has"));
        // The frames name checkpoints that the bucket may lack.
        replicated_state.state.lock().checkpoints.clear();
        upload_state(&replicated_state, ObjectName { claim, counter: 0, writer: self.setup.writer })
    }
}
