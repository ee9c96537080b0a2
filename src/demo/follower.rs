//! A member of a group that follows a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::stage::Stage;
use crate::client::{
    ClientError, Cluster, Isolation, Membership, OffsetSpec, PartitionName, PartitionRead, ReadSessions, must_rejoin,
};

/// How often a member says that it is there.
const BEAT: Duration = Duration::from_secs(3);
const OFFSET_OUT_OF_RANGE: i16 = 1;

/// A member of a group that follows a topic.
pub(super) struct Follower {
    cluster: Cluster,
    group: &'static str,
    parts: Vec<PartitionName>,
    isolation: Isolation,
    member: Option<Membership>,
    /// Where to read on in each partition that is this member's.
    positions: BTreeMap<PartitionName, i64>,
    session: ReadSessions,
    beaten: Instant,
}

impl Follower {
    /// One that will join at its first poll.
    pub(super) async fn new(
        stage: &Stage,
        group: &'static str,
        parts: &[PartitionName],
        isolation: Isolation,
    ) -> Result<Self, ClientError> {
        Ok(Self {
            cluster: stage.connect(group).await?,
            group,
            parts: parts.to_vec(),
            isolation,
            member: None,
            positions: BTreeMap::new(),
            session: ReadSessions::default(),
            beaten: Instant::now(),
        })
    }

    /// Says that it is there; joins, again if need be.
    pub(super) async fn keep(&mut self) -> Result<(), ClientError> {
        if let Some(member) = &self.member {
            if self.beaten.elapsed() < BEAT {
                return Ok(());
            }
            match self.cluster.heartbeat(member).await {
                Ok(()) => {
                    self.beaten = Instant::now();
                    return Ok(());
                }
                Err(failure) if must_rejoin(&failure) => {}
                Err(failure) => return Err(failure),
            }
        }
        self.join().await
    }

    /// Joins, for the first time or because the place is lost.
    pub(super) async fn join(&mut self) -> Result<(), ClientError> {
        let member = match self.cluster.join(self.group, &self.parts, self.member.as_ref()).await {
            Err(failure) if must_rejoin(&failure) && self.member.is_some() => {
                self.member = None;
                self.cluster.join(self.group, &self.parts, None).await?
            }
            joined => joined?,
        };
        self.beaten = Instant::now();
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

    /// What is new, waited for as long as this. Does not go on by itself: see [`Self::advance`].
    pub(super) async fn poll(&mut self, wait: Duration) -> Result<Vec<PartitionRead>, ClientError> {
        self.keep().await?;
        if self.positions.is_empty() {
            sleep(wait).await;
            return Ok(Vec::new());
        }
        match self.cluster.read_in_session(&mut self.session, &self.positions, self.isolation, wait).await {
            Err(failure) if failure.code() == Some(OFFSET_OUT_OF_RANGE) => {
                self.begin_again().await?;
                Ok(Vec::new())
            }
            read => read,
        }
    }

    /// Old records are gone, or the topic is another one.
    async fn begin_again(&mut self) -> Result<(), ClientError> {
        for (part, at) in &mut self.positions {
            *at = self.cluster.offset(part, self.isolation, OffsetSpec::Start).await?;
        }
        Ok(())
    }

    /// Goes on to behind what was read; says whether that is anywhere else.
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

    /// Stores how far it has come. Whose place is taken learns it at the next poll.
    pub(super) async fn commit(&mut self) -> Result<(), ClientError> {
        let Some(member) = self.member.as_ref().filter(|_| !self.positions.is_empty()) else {
            return Ok(());
        };
        match self.cluster.commit(member, &self.positions).await {
            Err(failure) if must_rejoin(&failure) => self.join().await,
            done => done,
        }
    }

    /// Gives its place up; the next poll takes one again.
    pub(super) async fn leave(&mut self) -> Result<(), ClientError> {
        match self.member.take() {
            Some(member) => self.cluster.leave(&member).await,
            None => Ok(()),
        }
    }

    pub(super) fn member(&self) -> Option<&Membership> {
        self.member.as_ref()
    }
}
