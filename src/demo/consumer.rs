//! A consumer that reads a topic as a member of a group.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use oncelog_client::codes::OFFSET_OUT_OF_RANGE;
use oncelog_client::{
    ClientError, ClientFetchSessions, ClusterClient, GroupMembership, Isolation, OffsetSpec, PartitionName,
    PartitionRead, must_rejoin,
};
use oncelog_engine::SortedMap;

use super::workload::Workload;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct GroupConsumer {
    cluster: ClusterClient,
    group: &'static str,
    parts: Vec<PartitionName>,
    isolation: Isolation,
    member: Option<GroupMembership>,
    /// The next offset to fetch in each assigned partition.
    positions: SortedMap<PartitionName, i64>,
    session: ClientFetchSessions,
    last_heartbeat: Instant,
}

impl GroupConsumer {
    /// Creates a consumer, which joins its group at the first poll.
    pub(super) async fn new(
        workload: &Workload,
        group: &'static str,
        parts: &[PartitionName],
        isolation: Isolation,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            cluster: workload.connect(group).await?,
            group,
            parts: parts.to_vec(),
            isolation,
            member: None,
            positions: SortedMap::new(),
            session: ClientFetchSessions::default(),
            last_heartbeat: Instant::now(),
        })
    }

    /// Sends a heartbeat if one is due, and joins the group if necessary.
    pub(super) async fn keep_alive(&mut self) -> Result<(), ClientError> {
        if let Some(member) = &self.member {
            if self.last_heartbeat.elapsed() < HEARTBEAT_INTERVAL {
                return Ok(());
            }
            match self.cluster.heartbeat(member).await {
                Ok(()) => {
                    self.last_heartbeat = Instant::now();
                    return Ok(());
                }
                Err(failure) if must_rejoin(&failure) => {}
                Err(failure) => return Err(failure),
            }
        }
        self.join().await
    }

    /// Joins the group and loads the committed offsets of the assigned partitions.
    pub(super) async fn join(&mut self) -> Result<(), ClientError> {
        let member = match self.cluster.join(self.group, &self.parts, self.member.as_ref()).await {
            Err(failure) if must_rejoin(&failure) && self.member.is_some() => {
                self.member = None;
                self.cluster.join(self.group, &self.parts, None).await?
            }
            joined => joined?,
        };
        self.last_heartbeat = Instant::now();
        self.positions.clear();
        self.session.renew();
        for part in &member.assigned {
            let at = match self.cluster.committed(self.group, part).await? {
                Some(offset) => offset,
                None => self.cluster.offset(part, self.isolation, OffsetSpec::Start).await?,
            };
            self.positions.insert(part.clone(), at);
        }
        self.member = Some(member);
        Ok(())
    }

    /// Waits up to `wait` for new records. The positions do not move until [`Self::advance`] is called.
    pub(super) async fn poll(&mut self, wait: Duration) -> Result<Vec<PartitionRead>, ClientError> {
        self.keep_alive().await?;
        if self.positions.is_empty() {
            sleep(wait).await;
            return Ok(Vec::new());
        }
        match self.cluster.read_in_session(&mut self.session, &self.positions, self.isolation, wait).await {
            Err(failure) if failure.code() == Some(OFFSET_OUT_OF_RANGE) => {
                self.seek_to_start().await?;
                Ok(Vec::new())
            }
            read => read,
        }
    }

    /// Seeks to the log start, because retention has deleted records or the topic was recreated.
    async fn seek_to_start(&mut self) -> Result<(), ClientError> {
        for (part, at) in &mut self.positions {
            *at = self.cluster.offset(part, self.isolation, OffsetSpec::Start).await?;
        }
        Ok(())
    }

    /// Moves the positions past `reads`, and returns whether any position changed.
    pub(super) fn advance(&mut self, reads: &[PartitionRead]) -> bool {
        let mut moved = false;
        for read in reads {
            if let Some(at) = self.positions.get_mut(&read.part) {
                moved |= *at != read.next;
                *at = read.next;
            }
        }
        moved
    }

    /// Commits the positions. If the membership was lost, the consumer rejoins instead.
    pub(super) async fn commit(&mut self) -> Result<(), ClientError> {
        let Some(member) = self.member.as_ref().filter(|_| !self.positions.is_empty()) else {
            return Ok(());
        };
        match self.cluster.commit(member, &self.positions).await {
            Err(failure) if must_rejoin(&failure) => self.join().await,
            done => done,
        }
    }

    /// Leaves the group. The next poll joins it again.
    pub(super) async fn leave(&mut self) -> Result<(), ClientError> {
        match self.member.take() {
            Some(member) => self.cluster.leave(&member).await,
            None => Ok(()),
        }
    }

    pub(super) fn member(&self) -> Option<&GroupMembership> {
        self.member.as_ref()
    }
}
