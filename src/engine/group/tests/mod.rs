//! Table tests and randomized tests of classic groups.

#![expect(clippy::arithmetic_side_effects, reason = "small numbers of tests")]

mod admin;
mod join;
mod liveness;
mod offsets;
mod random;
mod rebalance;
mod replace;
mod sync;
mod table;

use bytes::Bytes;

use super::*;
use crate::{MemberClaim, SortedMap, SortedSet};

const SESSION_MS: i32 = 10_000;
const REBALANCE_MS: i32 = 60_000;

fn settings() -> GroupConfig {
    GroupConfig {
        min_session_timeout_ms: 6000,
        max_session_timeout_ms: 1_800_000,
        initial_rebalance_delay_ms: 3000,
        consumer_session_timeout_ms: 45_000,
        consumer_heartbeat_interval_ms: 5_000,
        max_size: 100,
        tuning: crate::group::GroupTuning::DEFAULT,
    }
}

fn protocols(names: &[&str]) -> Vec<(String, Bytes)> {
    names.iter().map(|name| ((*name).to_owned(), Bytes::from(format!("meta-{name}")))).collect()
}

/// A JoinGroup below version 4, so that one request makes a member called `name`.
fn new(name: &str) -> JoinRequest {
    JoinRequest {
        member: MemberId::from(""),
        instance: None,
        client_id: "client".to_owned(),
        client_host: "/10.0.0.1".to_owned(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: REBALANCE_MS,
        protocol_type: "consumer".to_owned(),
        protocols: protocols(&["range"]),
        version: JoinVersion::V0,
        fresh_member: MemberId::from(name),
    }
}

/// The first JoinGroup of a client that uses version 9.
fn modern(fresh: &str) -> JoinRequest {
    JoinRequest { version: JoinVersion::V9, ..new(fresh) }
}

/// A JoinGroup with the member id `name`.
fn again(name: &str) -> JoinRequest {
    JoinRequest { member: MemberId::from(name), ..modern("never-used") }
}

fn instance(name: &str) -> Option<InstanceId> {
    (!name.is_empty()).then(|| InstanceId::from(name))
}

/// A new process of the static member `i`, to be called `name`.
fn static_join(name: &str, i: &str) -> JoinRequest {
    JoinRequest { instance: instance(i), ..modern(name) }
}

fn claim(generation: i32, member: &str, i: &str) -> MemberClaim {
    MemberClaim { generation, member: MemberId::from(member), instance: instance(i) }
}

fn sync_of(claim: MemberClaim, assignments: &[(&str, &str)]) -> SyncRequest {
    let assignments = assignments.iter().map(|(id, bytes)| (MemberId::from(*id), Bytes::from((*bytes).to_owned())));
    SyncRequest {
        claim,
        protocol_type: Some("consumer".to_owned()),
        protocol: Some("range".to_owned()),
        assignments: assignments.collect(),
    }
}

/// A group with a clock and all of its replies so far.
#[derive(Clone)]
struct Bench {
    group: ClassicGroup,
    settings: GroupConfig,
    now: Now,
    replies: u64,
    answers: SortedMap<ReplyTo, GroupReply>,
    /// Whether the last step changed the durable row.
    stored: bool,
    departures: Vec<MemberDeparture>,
}

impl Bench {
    fn empty() -> Self {
        let now = Now { mono_ms: 1000, wall_ms: 1_700_000_000_000 };
        let (group, settings) = (ClassicGroup::new(now), settings());
        Self { group, settings, now, replies: 0, answers: SortedMap::new(), stored: false, departures: Vec::new() }
    }

    fn reply(&mut self) -> ReplyTo {
        self.replies += 1;
        ReplyTo(self.replies)
    }

    fn take(&mut self, step: GroupStep) {
        let changed = step.next.row != self.group.row;
        assert!(step.row_changed || !changed, "the row changed without row_changed");
        assert!(step.next.generation >= self.group.generation, "the generation fell");
        // A static member that came back under another id is not gone.
        let replaced = |i: &InstanceId| step.next.roster.holder(i).is_some();
        let left =
            |m: &&Arc<ClassicMember>| !step.next.roster.contains(&m.id) && !m.instance.as_ref().is_some_and(replaced);
        let gone: SortedSet<&MemberId> = self.group.roster.iter().filter(left).map(|m| &m.id).collect();
        let result: SortedSet<&MemberId> = step.departures.iter().map(|departure| &departure.member.id).collect();
        assert_eq!(result, gone, "departures differ from the removed members");
        self.departures.extend(step.departures);
        self.stored = step.row_changed;
        self.group = step.next;
        for (reply, answer) in step.replies {
            assert!(self.answers.insert(reply, answer).is_none(), "{reply:?} answered twice");
        }
        check_invariants(&self.group);
    }

    fn join(&mut self, join: &JoinRequest) -> ReplyTo {
        let reply = self.reply();
        self.take(self.group.join(join, reply, &self.settings, self.now));
        reply
    }

    fn sync(&mut self, sync: &SyncRequest) -> ReplyTo {
        let reply = self.reply();
        self.take(self.group.sync(sync, reply, self.now));
        reply
    }

    /// SyncGroup of a member of the current generation.
    fn sync_as(&mut self, member: &str, assignments: &[(&str, &str)]) -> ReplyTo {
        let claim = claim(self.group.generation, member, "");
        self.sync(&sync_of(claim, assignments))
    }

    fn heartbeat(&mut self, claim: &MemberClaim) -> Result<(), Refusal> {
        let reply = self.reply();
        self.take(self.group.heartbeat(claim, reply, self.now));
        match self.answers.get(&reply) {
            Some(GroupReply::Heartbeat(verdict)) => *verdict,
            other => panic!("{other:?}"),
        }
    }

    fn leave(&mut self, leaving: &[(&str, &str)]) -> Vec<Option<Refusal>> {
        let entry = |(member, i): &(&str, &str)| LeavingMember {
            member: MemberId::from(*member),
            instance: instance(i),
            reason: None,
        };
        let leaving: Vec<LeavingMember> = leaving.iter().map(entry).collect();
        let reply = self.reply();
        self.take(self.group.leave(&leaving, reply, self.now));
        match self.answers.get(&reply) {
            Some(GroupReply::Left(left)) => {
                assert!(left.iter().map(|l| &l.leaving).eq(&leaving));
                left.iter().map(|l| l.refusal).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    fn joins(&mut self, join: &JoinRequest) {
        self.join(join);
    }

    fn leaves(&mut self, member: &str) {
        assert_eq!(self.leave(&[(member, "")]), [None]);
    }

    fn syncs(&mut self, member: &str) {
        self.sync_as(member, &[]);
    }

    /// Advances the clock and runs each timer at its deadline.
    fn pass(&mut self, ms: i64) {
        let end = self.now.mono_ms + ms;
        while let Some(due) = self.group.deadline().filter(|due| *due <= end) {
            self.set_clock(due.max(self.now.mono_ms));
            let step = self.group.expire(self.now).expect("a deadline that is due");
            self.take(step);
        }
        self.set_clock(end);
        assert_eq!(self.group.expire(self.now), None);
    }

    fn set_clock(&mut self, mono_ms: i64) {
        self.now.wall_ms += mono_ms - self.now.mono_ms;
        self.now.mono_ms = mono_ms;
    }

    fn joined(&self, reply: ReplyTo) -> Option<&JoinReply> {
        match self.answers.get(&reply)? {
            GroupReply::Joined(answer) => Some(answer),
            other @ (GroupReply::Synced(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_)) => panic!("{other:?}"),
        }
    }

    /// Returns the reply to this request, if it is a JoinGroup reply.
    fn join_reply(&self, reply: ReplyTo) -> Option<&JoinReply> {
        if let Some(GroupReply::Joined(answer)) = self.answers.get(&reply) { Some(answer) } else { None }
    }

    fn synced(&self, reply: ReplyTo) -> Option<&SyncReply> {
        match self.answers.get(&reply)? {
            GroupReply::Synced(answer) => Some(answer),
            other @ (GroupReply::Joined(_) | GroupReply::Heartbeat(_) | GroupReply::Left(_)) => panic!("{other:?}"),
        }
    }

    /// How a request ended: "parked", "ok" or the refusal's name.
    fn outcome(&self, reply: ReplyTo) -> String {
        let refusal = match self.answers.get(&reply) {
            None => return "parked".to_owned(),
            Some(GroupReply::Joined(answer)) => answer.refusal,
            Some(GroupReply::Synced(answer)) => answer.refusal,
            Some(GroupReply::Heartbeat(verdict)) => verdict.err(),
            Some(GroupReply::Left(left)) => left.iter().find_map(|l| l.refusal),
        };
        refusal.map_or_else(|| "ok".to_owned(), |refusal| refusal.to_string())
    }

    /// A group in generation 1 whose members (id, instance) have not synced. The first one leads.
    fn completing(members: &[(&str, &str)]) -> Self {
        let mut bench = Self::empty();
        for (name, i) in members {
            bench.join(&JoinRequest { instance: instance(i), ..new(name) });
        }
        bench.pass(6000);
        assert_eq!(bench.group.state_name(), "CompletingRebalance");
        bench
    }

    /// Like `completing`, but all have synced. Each assignment is "for-" plus the member's name.
    fn stable(members: &[(&str, &str)]) -> Self {
        let mut bench = Self::completing(members);
        let shares: Vec<String> = members.iter().map(|(name, _)| format!("for-{name}")).collect();
        let assignments: Vec<(&str, &str)> =
            members.iter().zip(&shares).map(|((name, _), share)| (*name, share.as_str())).collect();
        for (name, i) in members {
            let reply = bench.sync(&sync_of(claim(1, name, i), &assignments));
            assert_eq!(bench.outcome(reply), "ok");
        }
        assert_eq!(bench.group.state_name(), "Stable");
        bench
    }

    /// Like `stable`, but the newcomer "z" has parked a JoinGroup and no member has rejoined.
    fn preparing(members: &[(&str, &str)]) -> Self {
        let mut bench = Self::stable(members);
        let reply = bench.join(&new("z"));
        assert_eq!(bench.outcome(reply), "parked");
        assert_eq!(bench.group.state_name(), "PreparingRebalance");
        bench
    }

    /// A group that all of its members have left: generation 2.
    fn left() -> Self {
        let mut bench = Self::stable(&[("a", "")]);
        assert_eq!(bench.leave(&[("a", "")]), [None]);
        assert_eq!((bench.group.state_name(), bench.group.generation), ("Empty", 2));
        bench
    }

    /// A group in the named state, with the leader a and the follower b. In "Empty", both have left.
    fn in_state(state: &str) -> Self {
        let members = [("a", ""), ("b", "ib")];
        match state {
            "Empty" => Self::left(),
            "PreparingRebalance" => Self::preparing(&members),
            "CompletingRebalance" => Self::completing(&members),
            "Stable" => Self::stable(&members),
            other => panic!("{other}"),
        }
    }
}

/// Checks the invariants of every group (V-1202).
fn check_invariants(group: &ClassicGroup) {
    let ids: SortedSet<MemberId> = group.roster.ids().keys().cloned().collect();
    assert!(
        group.sessions.len() == ids.len() && ids.iter().all(|id| group.sessions.get(id).is_some()),
        "sessions and members differ"
    );
    assert!(group.pending.iter().all(|(id, _)| !ids.contains(id)), "a pending member");
    let running: SortedSet<&MemberId> = group.sessions.iter().map(|(id, _)| id).collect();
    assert!(running.into_iter().eq(ids.iter().filter(|id| !group.is_session_paused(id))), "the paused sessions");
    assert_eq!(Roster::of(&group.roster.shared()), *group.roster, "the roster's indexes");
    let statics = group.roster.iter().filter_map(|m| m.instance.clone().map(|i| (i, m.id.clone())));
    for (i, id) in statics {
        assert_eq!(group.roster.holder(&i), Some(&id));
    }
    let within = |set: &MemberSet| set.keys().all(|id| ids.contains(id));
    match &group.state {
        State::Empty { .. } => assert!(ids.is_empty()),
        State::Preparing(p) => {
            assert!(!ids.is_empty());
            assert!(p.parked.keys().all(|id| ids.contains(id)) && within(&p.newcomers));
        }
        State::Completing(c) => {
            assert!(ids.contains(&c.elected.leader) && within(&c.barrier.missing));
            assert!(c.barrier.missing.contains_key(&c.elected.leader), "a leader that synced");
            assert!(c.parked.keys().all(|id| ids.contains(id) && !c.barrier.missing.contains_key(id)));
            assert!(group.roster.iter().all(|m| m.protocols.iter().any(|(name, _)| **name == *c.elected.protocol)));
        }
        State::Stable(s) => {
            assert!(ids.contains(&s.elected.leader) && within(&s.barrier.missing));
            let StoredGroupState::Stable { leader, members, .. } = &group.row.state else {
                panic!("Stable, and not stored")
            };
            assert_eq!((leader, &group.row.generation), (&s.elected.leader, &group.generation));
            assert_eq!(*members, group.roster.shared());
        }
    }
    assert_eq!(GroupRow::decode(&group.row.encode()).as_ref(), Some(&*group.row));
}
