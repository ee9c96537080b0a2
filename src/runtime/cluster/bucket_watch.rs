//! Finds out whether only the leader has lost access to the bucket, so that the leader can hand over to a follower with
//! access.
//!
//! Each upload of a heartbeat object tests the leader's access. While the leader's row in the roster says that those
//! uploads fail, the followers test their own access.

use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_cluster::ReplicatedState;

use super::{BrokerDescription, BucketAccess, CacheWarmth, ClusterMembership, KnownMembers};

const POLL_MS: u64 = 100;
const PROBE_MS: u64 = 1_000;

/// What the leader's uploads of heartbeat objects show about its access to the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum BucketLoss {
    #[default]
    None,
    /// An upload has failed. The bucket may be unavailable to the followers too.
    Seen,
    /// An upload has failed although a follower had just reached the bucket, so only the leader lacks access.
    Alone,
}

/// Whether a follower can write to the bucket and has at least the `CacheWarmth` `least`.
pub(super) fn has_successor(view: &KnownMembers, least: CacheWarmth) -> bool {
    let is_able = |it: &BrokerDescription| it.condition.standing >= least && it.condition.bucket == BucketAccess::Works;
    view.followers().any(|(member, _)| is_able(member))
}

/// The error of this broker's last test of the bucket, if the test failed. The start and the end of an outage are
/// logged.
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

/// Tests a follower's access to the bucket while the leader's access fails.
pub struct BucketProbe {
    replicated_state: Arc<ReplicatedState>,
    membership: Arc<ClusterMembership>,
}

impl BucketProbe {
    pub fn new(replicated_state: Arc<ReplicatedState>, membership: Arc<ClusterMembership>) -> Self {
        Self { replicated_state, membership }
    }

    /// Tests the bucket if a test is needed, and returns the pause in milliseconds before the next call.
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

    /// Checks that this follower's bucket has a checkpoint of the cluster, which a follower must have seen before it
    /// claims the lead. The check runs as soon as the first checkpoint exists, because the bucket may be unavailable at
    /// the time of a claim. Returns the pause in milliseconds before the next call.
    fn recognize_bucket(&self) -> u64 {
        if self.replicated_state.last_checkpoint_at().is_none() {
            return POLL_MS;
        }
        // An error needs no warning here: a claim repeats this check, and reports the error then.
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
