//! Finds out whether only the leader has lost the bucket, so that it can make way for a follower that has it.
//!
//! The leader's signs of life test its own access. While its row says that they fail, the followers test theirs.

use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_cluster::ReplicatedState;

use super::{BucketAccess, Description, KnownMembers, Membership, Standing};

const POLL_MS: u64 = 100;
const PROBE_MS: u64 = 1_000;

/// What a leader's signs have shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum BucketLoss {
    #[default]
    None,
    /// The bucket may be away for all.
    Seen,
    /// A sign has failed that began after a follower had reached the bucket.
    Alone,
}

/// Whether a follower of at least this standing has the bucket.
pub(super) fn has_successor(view: &KnownMembers, least: Standing) -> bool {
    let is_able = |it: &Description| it.condition.standing >= least && it.condition.bucket == BucketAccess::Works;
    view.followers().any(|(member, _)| is_able(member))
}

/// The outcome of a broker's last test, whose changes are logged.
#[derive(Default)]
pub(super) struct BucketOutage(Mutex<Option<String>>);

impl BucketOutage {
    pub(super) fn set(&self, outage: Option<String>) {
        match (std::mem::replace(&mut *self.0.lock(), outage.clone()), outage) {
            (None, Some(why)) => tracing::warn!(why, "the bucket is away"),
            (Some(_), None) => tracing::info!("the bucket is back"),
            (None, None) | (Some(_), Some(_)) => {}
        }
    }

    pub(super) fn why(&self) -> Option<String> {
        self.0.lock().clone()
    }
}

/// A follower's tests.
pub struct BucketProbe {
    replicated_state: Arc<ReplicatedState>,
    membership: Arc<Membership>,
}

impl BucketProbe {
    pub fn new(replicated_state: Arc<ReplicatedState>, membership: Arc<Membership>) -> Self {
        Self { replicated_state, membership }
    }

    /// Returns the pause before the next step.
    pub fn step(&self) -> u64 {
        let pause_ms = self.recognize_bucket();
        let is_asked = self.membership.view().leader().is_some_and(|it| it.condition.bucket == BucketAccess::Fails);
        if is_asked || self.membership.bucket_access() == BucketAccess::Fails {
            self.membership.set_probed(Some(self.replicated_state.probe_bucket().map_err(|error| error.why)));
            PROBE_MS
        } else {
            self.membership.set_probed(None);
            pause_ms
        }
    }

    /// A follower that has joined before the first checkpoint must see one in the bucket before it claims. It looks as soon as
    /// there is one, because the bucket may be away by the time of the claim. Returns the pause before the next step.
    fn recognize_bucket(&self) -> u64 {
        if self.replicated_state.last_checkpoint_at().is_none() {
            return POLL_MS;
        }
        // The claim asks again, and reports what is still wrong then.
        match self.replicated_state.recognize_bucket() {
            Ok(true) => POLL_MS,
            Ok(false) => PROBE_MS,
            Err(why) => {
                tracing::debug!(%why, "the first checkpoint is looked for again later");
                PROBE_MS
            }
        }
    }
}
