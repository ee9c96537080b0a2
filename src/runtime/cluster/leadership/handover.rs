//! Hands the lead over to a follower, when an operator asks for that or when only the leader has lost the bucket.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use oncelog_cluster::backend::Unavailable;
use oncelog_cluster::members::BrokerCondition;

use super::Leadership;
use crate::cluster::bucket_watch::{BucketLoss, has_successor};
use crate::cluster::{BrokerDescription, CacheWarmth, KnownMembers};

const ROSTER_WAIT: Duration = Duration::from_millis(1_500);

/// Who leads the cluster after this broker has resigned.
pub enum NextLeader {
    /// A follower may still claim the lead, or has claimed it and is still recovering.
    Pending,
    Serves(Box<BrokerDescription>),
    Nobody,
}

#[derive(Default)]
pub(super) struct HandoverState {
    pub(super) requested: Notify,
    /// The node id of the follower that the operator has named as the next leader.
    pub(super) successor: Mutex<Option<i32>>,
    bucket_loss: Mutex<BucketLoss>,
}

impl Leadership {
    /// Asks this process to resign and to restart as a follower. Returns the node ids of the warm followers that can
    /// take over, or only `named` if the operator has named a successor.
    pub async fn request_handover(&self, named: Option<i32>) -> Result<Vec<i32>, String> {
        let warm = |view: &KnownMembers| -> Vec<i32> {
            let warm = view.followers().filter(|(member, _)| member.condition.standing == CacheWarmth::Warm);
            warm.map(|(member, _)| member.node).filter(|node| named.is_none_or(|named| named == *node)).collect()
        };
        let own_node = self.writer.replicated_state().node_id();
        let writer = self.writer.replicated_state().writer_id();
        if named == Some(own_node) {
            return Err(format!("node {own_node} leads already"));
        }
        // Read the roster again, because a follower may have become warm since the last announcement.
        self.refresh_members();
        let view = tokio::time::timeout(ROSTER_WAIT, self.membership.view_when(|view| !warm(view).is_empty())).await;
        let nodes = view.as_ref().map(warm).unwrap_or_default();
        if nodes.is_empty() {
            return Err(match named {
                Some(node) => format!(
                    "node {node} is not a warm follower: `oncelog cluster status` shows the state of each follower"
                ),
                None => "no follower with another node id is ready to take over".to_owned(),
            });
        }
        // The successor must be in this leader's row of the roster before the resignation, because the followers look
        // for the name there.
        *self.handover.successor.lock() = named;
        self.refresh_members();
        let is_announced =
            |view: &KnownMembers| view.members.iter().any(|it| it.writer == writer && it.condition.successor == named);
        if named.is_some() && tokio::time::timeout(ROSTER_WAIT, self.membership.view_when(is_announced)).await.is_err()
        {
            *self.handover.successor.lock() = None;
            return Err("the database has not taken the successor's name in time: try again".to_owned());
        }
        self.handover.requested.notify_one();
        Ok(nodes)
    }

    /// Reads the roster to find the next leader after this broker has resigned. With `renews`, this broker's row is
    /// renewed too. This function blocks.
    pub fn next_leader(&self, renews: bool) -> Result<NextLeader, Unavailable> {
        let renewal = renews
            .then(|| BrokerCondition { successor: *self.handover.successor.lock(), ..BrokerCondition::default() });
        let members = self.writer.remaining_members(renewal)?;
        let serves = |it: &&BrokerDescription| self.is_successor(it) && !it.condition.is_recovering;
        Ok(match members.iter().find(serves) {
            Some(successor) => NextLeader::Serves(Box::new(successor.clone())),
            None if members.iter().any(|member| member.condition.standing > CacheWarmth::Joining) => {
                NextLeader::Pending
            }
            None => NextLeader::Nobody,
        })
    }

    pub(in crate::cluster) fn set_bucket_loss(&self, loss: BucketLoss) {
        if std::mem::replace(&mut *self.handover.bucket_loss.lock(), loss) != loss {
            self.refresh_members();
        }
    }

    pub(super) fn lacks_bucket(&self) -> bool {
        *self.handover.bucket_loss.lock() != BucketLoss::None
    }

    /// Whether this leader must hand over because it cannot reach the bucket and a follower can. Normally the follower
    /// must be warm, and an upload must have failed after the follower reached the bucket (`BucketLoss::Alone`). Neither
    /// is required once the journal is above half of its size limit.
    pub fn must_make_way(&self) -> bool {
        let loss = *self.handover.bucket_loss.lock();
        let is_urgent = self.writer.journal_bytes() > self.writer.replicated_state().limits().journal_bytes / 2;
        match loss {
            BucketLoss::Seen | BucketLoss::Alone if is_urgent => {
                has_successor(&self.membership.view(), CacheWarmth::Cold)
            }
            BucketLoss::Alone => has_successor(&self.membership.view(), CacheWarmth::Warm),
            BucketLoss::None | BucketLoss::Seen => false,
        }
    }

    pub async fn handover_requested(&self) {
        self.handover.requested.notified().await;
        if self.must_make_way() {
            tracing::warn!("this leader alone has lost the bucket, so it hands its lead over");
        }
    }
}
