//! What the bucket and the database hold when a command begins.

use std::cell::OnceCell;

use oncelog_store::StoreError;

use super::choice::{Manifests, unless_damaged};
use super::database::Database;
use crate::checkpoints::emergency_snapshots::{SnapshotFate, passed_rescues};
use crate::journal::format::{ObjectName, RetainedCheckpoint};
use crate::restore::heartbeat_objects::HeartbeatObject;
use crate::services::backend::FramePosition;
use crate::services::bucket::Bucket;

#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct Survey {
    pub(super) bucket: Bucket,
    /// `None` if it is empty, or plays no part.
    pub(super) database: Option<Database>,
    pub(super) manifests: Manifests,
    /// Whether the database has the newest checkpoint, and so the frames that follow it.
    pub(super) is_continued: bool,
    /// Whether the database has another frame in the place of the newest checkpoint from which a broker can start.
    pub(super) is_forked: bool,
    /// Whether `leave` has written the newest checkpoint. A restore writes a newer one, so this holds only once.
    pub(super) has_left: bool,
    pub(super) sign_names: Vec<ObjectName>,
    /// The last sign of the last leader that gave one.
    pub(super) sign: Option<HeartbeatObject>,
    /// Each needs its whole manifest, so they are read only if they are needed.
    rescues: OnceCell<Vec<RetainedCheckpoint>>,
}

impl Survey {
    pub(super) fn take(bucket: Bucket, mut database: Option<Database>) -> Result<Self, StoreError> {
        let sign_names = bucket.signs()?;
        let sign = bucket.clone().passing_unreadable().last_sign()?;
        let manifests = Manifests::read(&bucket)?;
        let mut is_continued = false;
        let mut is_forked = false;
        if let Some(database) = &mut database {
            let newest = manifests.newest.at;
            is_continued = database.contains(newest)? && database.contains(manifests.highest)?;
            is_forked = newest.number <= database.last().number && !database.has_passed(newest)?;
        }
        let has_left = bucket.has_left_at(manifests.highest)?;
        Ok(Self {
            bucket,
            database,
            manifests,
            is_continued,
            is_forked,
            has_left,
            sign_names,
            sign,
            rescues: OnceCell::new(),
        })
    }

    /// Returns the manifests that frames of the database follow, oldest first.
    pub(super) fn bases_in_journal(&mut self) -> Result<Vec<FramePosition>, StoreError> {
        let mut bases = Vec::new();
        let Some(database) = self.database.as_mut().filter(|_| !self.is_forked) else { return Ok(bases) };
        for at in &self.manifests.positions {
            if !database.has_trimmed(*at) && at.number < database.last().number && database.contains(*at)? {
                bases.push(*at);
            }
        }
        Ok(bases)
    }

    /// Whether the cluster has gone on without a rescue, which no restore has given up since.
    pub(super) fn has_waiting_rescue(&mut self) -> Result<bool, StoreError> {
        let journal = self.database.as_mut().map(|database| &mut *database.journal as _);
        let passed = unless_damaged(passed_rescues(&self.bucket, journal))?.unwrap_or_default();
        Ok(passed.iter().any(|(_, fate)| *fate == SnapshotFate::Waiting))
    }

    /// Returns all rescues, also those that the cluster has gone on without. Only its exact time chooses one of those.
    pub(super) fn rescues(&self) -> Result<Vec<RetainedCheckpoint>, StoreError> {
        if let Some(rescues) = self.rescues.get() {
            return Ok(rescues.clone());
        }
        let mut rescues = Vec::new();
        for at in self.bucket.rescues()? {
            rescues.extend(unless_damaged(self.bucket.rescue(at))?.and_then(|mut manifest| manifest.checkpoints.pop()));
        }
        Ok(self.rescues.get_or_init(|| rescues).clone())
    }

    /// The highest number of a frame that the database or the bucket shows.
    pub(super) fn highest_number(&self) -> Result<i64, StoreError> {
        let numbers = [
            self.sign_names.last().map(|name| name.claim),
            self.database.as_ref().map(|database| database.last().number),
        ];
        let highest = numbers.into_iter().flatten().fold(self.manifests.highest.number, i64::max);
        Ok(self.bucket.highest_claim(highest)?)
    }
}
