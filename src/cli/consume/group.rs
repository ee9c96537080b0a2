//! The consumer's membership in its group.

use std::time::Duration;

use tokio::time::Instant;

use oncelog_client::{ClientError, ClusterClient, GroupMembership, PartitionName, must_rejoin};

use super::Offsets;
use crate::streaming::retrying;

pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Group<'a> {
    name: &'a str,
    timeout: Duration,
    state: State,
    last_heartbeat: Instant,
    /// The positions after printed records that are not committed yet.
    uncommitted: Offsets,
    /// The last commit. It names its topics, so it may have reached a topic that was created again just before.
    last_sent: Offsets,
    /// Those positions in such a topic, from which it must not be read.
    suspect: Offsets,
}

enum State {
    Outside,
    Member(GroupMembership),
    /// A rebalance has begun. The member may still commit, and must then join again.
    Rebalancing(GroupMembership),
}

impl<'a> Group<'a> {
    pub(super) fn new(name: &'a str, timeout: Duration) -> Self {
        Self {
            name,
            timeout,
            state: State::Outside,
            last_heartbeat: Instant::now(),
            uncommitted: Offsets::new(),
            last_sent: Offsets::new(),
            suspect: Offsets::new(),
        }
    }

    pub(super) fn must_join(&self) -> bool {
        !matches!(self.state, State::Member(_))
    }

    /// Joins, and returns the position in each assigned partition: the committed offset, or else the one in `starts`.
    pub(super) async fn join(&mut self, cluster: &mut ClusterClient, starts: &Offsets) -> Result<Offsets, ClientError> {
        let parts: Vec<PartitionName> = starts.keys().cloned().collect();
        let member = retrying(self.timeout, async || match cluster.join(self.name, &parts, self.membership()).await {
            // The coordinator has dropped the earlier member.
            Err(failure) if must_rejoin(&failure) => cluster.join(self.name, &parts, None).await,
            joined => joined,
        })
        .await?;
        let assigned = member.assigned.clone();
        self.state = State::Member(member);
        self.uncommitted.clear();
        let mut positions = Offsets::new();
        for part in assigned {
            let committed = retrying(self.timeout, async || cluster.committed(self.name, &part).await).await?;
            let suspect = self.suspect.remove(&part);
            let committed = committed.filter(|offset| suspect != Some(*offset));
            // A partition that has no start was added after the command began.
            let position = committed.or_else(|| starts.get(&part).copied()).unwrap_or(0);
            if committed.is_none() {
                // Otherwise the next member would start at its own, later end.
                self.advance(&part, position);
            }
            positions.insert(part, position);
        }
        Ok(positions)
    }

    /// Records that everything below `position` is written to standard output.
    pub(super) fn advance(&mut self, part: &PartitionName, position: i64) {
        self.uncommitted.insert(part.clone(), position);
    }

    /// Fails if the group has gone on without this member. The records are then printed again, here or by another member.
    pub(super) async fn commit(&mut self, cluster: &mut ClusterClient) -> Result<(), ClientError> {
        let Some(member) = self.membership().filter(|_| !self.uncommitted.is_empty()) else { return Ok(()) };
        let committed = retrying(self.timeout, async || cluster.commit(member, &self.uncommitted).await).await;
        self.last_sent.clone_from(&self.uncommitted);
        committed.map(|()| self.uncommitted.clear())
    }

    pub(super) async fn heartbeat_if_due(&mut self, cluster: &mut ClusterClient) -> Result<(), ClientError> {
        let is_due = self.last_heartbeat.elapsed() >= HEARTBEAT_INTERVAL;
        let Some(member) = self.membership().filter(|_| is_due) else { return Ok(()) };
        let result = retrying(self.timeout, async || cluster.heartbeat(member).await).await;
        self.last_heartbeat = Instant::now();
        self.note_rebalance(result)
    }

    /// Passes on any error but those that ask the member to join again.
    pub(super) fn note_rebalance(&mut self, result: Result<(), ClientError>) -> Result<(), ClientError> {
        if !result.as_ref().is_err_and(must_rejoin) {
            return result;
        }
        self.rejoin();
        Ok(())
    }

    pub(super) fn rejoin(&mut self) {
        self.state = self.membership().cloned().map_or(State::Outside, State::Rebalancing);
    }

    /// Drops the positions in a topic that was deleted.
    pub(super) fn forget(&mut self, topic: &str) {
        self.uncommitted.retain(|part, _| &*part.topic != topic);
        self.suspect.extend(self.last_sent.take_where(|part, _| &*part.topic == topic));
    }

    /// Commits, and leaves so that the next member need not wait for this one's session to expire.
    pub(super) async fn leave(&mut self, cluster: &mut ClusterClient) -> Result<(), ClientError> {
        let committed = self.commit(cluster).await;
        let Some(member) = self.membership() else { return committed };
        let left = cluster.leave(member).await;
        committed.and(self.note_rebalance(left))
    }

    fn membership(&self) -> Option<&GroupMembership> {
        match &self.state {
            State::Outside => None,
            State::Member(member) | State::Rebalancing(member) => Some(member),
        }
    }
}
