//! Checks that the bucket is still the one that this cluster has written to.
//!
//! An empty mount point or a stale copy answers every call. What is uploaded there is gone when the real bucket is back.
//! So an upload counts only if the bucket then has the *witness*: the last upload that has counted, which is the last
//! checkpoint's manifest or a later object. Garbage collection deletes neither.

use bytes::Bytes;

use oncelog_engine::known_bugs::{Bug, is_in};

use crate::journal::format::ObjectName;
use crate::services::backend::{FramePosition, Unavailable};
use crate::state::replicated_state::ReplicatedState;

#[derive(Default)]
pub(crate) struct Witness {
    /// The last object with pieces that this process has uploaded since the last checkpoint.
    upload: Option<ObjectName>,
    /// The name of the object that the last check has not found.
    missing: Option<String>,
    /// Whether this process has ever found a checkpoint of its cluster in the bucket.
    pub(crate) has_seen_checkpoint: bool,
}

fn advice(name: &str) -> String {
    format!(
        "the bucket lacks {name}, which was uploaded with the last checkpoint or since: check that its volume is mounted, and that \
         cluster.bucket does not lead to an older copy"
    )
}

impl ReplicatedState {
    /// Returns whether the bucket is the one that this cluster writes to. Once it has shown a checkpoint, it is not asked again.
    pub fn recognize_bucket(&self) -> Result<bool, Unavailable> {
        let has_seen_checkpoint = self.witness.lock().has_seen_checkpoint;
        if !has_seen_checkpoint && self.bucket.manifests()?.is_empty() {
            return Ok(false);
        }
        self.witness.lock().has_seen_checkpoint = true;
        Ok(true)
    }

    /// Says what the bucket lacked at the last check, if anything. Nothing is uploaded, trimmed or collected meanwhile.
    pub fn missing_checkpoint(&self) -> Option<String> {
        self.witness.lock().missing.as_deref().map(advice)
    }

    /// Whether the last check has missed the manifest. A follower can test that too, but not the leader's last upload.
    pub fn lacks_manifest(&self) -> bool {
        let manifest = self.last_checkpoint_at().map(|at| self.bucket.checkpoint_name(&at));
        manifest.is_some() && self.witness.lock().missing == manifest
    }

    /// Fails unless the bucket has the last checkpoint's manifest and the last upload.
    pub fn check_bucket(&self) -> Result<(), Unavailable> {
        let missing = self.find_missing()?;
        let before = std::mem::replace(&mut self.witness.lock().missing, missing.clone());
        match (before, &missing) {
            (None, Some(name)) => tracing::error!("the journal is kept, because {}", advice(name)),
            (Some(_), None) => tracing::info!("the bucket has the last checkpoint again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        missing.map_or(Ok(()), |name| Err(Unavailable::new(advice(&name))))
    }

    /// The same for a reader, which has missed an object. It changes nothing, so followers can use it.
    pub(crate) fn check_bucket_for_read(&self) -> Result<(), Unavailable> {
        self.find_missing()?.map_or(Ok(()), |name| Err(Unavailable::new(advice(&name))))
    }

    /// Fails unless a follower could take a checkpoint. A bucket that can only be read does not count.
    pub fn probe_bucket(&self) -> Result<(), Unavailable> {
        self.check_bucket_for_read()?;
        self.bucket.probe(self.setup.node)
    }

    /// Runs an upload, and fails if it may have gone to another bucket.
    pub(crate) fn witnessed(&self, upload: &dyn Fn() -> Result<(), Unavailable>) -> Result<(), Unavailable> {
        if is_in(Bug::UploadNotWitnessed) {
            return upload();
        }
        if self.missing_checkpoint().is_some() {
            self.check_bucket()?;
        }
        upload()?;
        match self.witnesses().last() {
            Some(newest) if !self.bucket.has(newest)? => {
                self.check_bucket()?;
                Err(Unavailable::new("the bucket has changed during an upload".to_owned()))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Uploads an object with pieces, which becomes the witness. Its name must be open, or that of a running checkpoint.
    pub(crate) fn upload(&self, name: &ObjectName, bytes: &Bytes) -> Result<(), Unavailable> {
        self.witnessed(&|| self.bucket.put_data(name, bytes.clone()))?;
        self.witness.lock().upload = Some(*name);
        Ok(())
    }

    /// Call it when a checkpoint is retained, before its garbage is collected. Its manifest is the witness from then on.
    pub(crate) fn forget_upload(&self) {
        self.witness.lock().upload = None;
    }

    pub fn last_checkpoint_at(&self) -> Option<FramePosition> {
        self.state.lock().checkpoints.last().map(|last| last.at)
    }

    /// The newest is last.
    fn witnesses(&self) -> Vec<String> {
        if is_in(Bug::BucketTakenOnTrust) {
            return Vec::new();
        }
        let manifest = self.last_checkpoint_at().map(|at| self.bucket.checkpoint_name(&at));
        let upload = self.witness.lock().upload.map(|name| self.bucket.data_name(&name));
        manifest.into_iter().chain(upload).collect()
    }

    fn find_missing(&self) -> Result<Option<String>, Unavailable> {
        for name in self.witnesses() {
            if self.bucket.has(&name)? {
                continue;
            }
            // A checkpoint may have ended during the call, and its garbage collection may have deleted the object.
            return if self.witnesses().contains(&name) { Ok(Some(name)) } else { self.find_missing() };
        }
        Ok(None)
    }
}
