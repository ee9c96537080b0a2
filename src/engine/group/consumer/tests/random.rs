//! Clients of both protocols come, go, stall and lose responses, while topics change and the broker restarts.
//!
//! After every step, no two clients consume a partition and could both commit its offset. Once the trouble ends, each
//! subscribed partition is consumed by exactly one client.

use super::super::embedded;
use super::*;
use crate::dice::{Dice, seeds};
use crate::group::{GroupType, JoinReply, LeavingMember};
use crate::{InstanceId, MemberId};

/// No name is used twice, because the classic protocol cannot tell a topic from an earlier one of the same name.
const TOPICS: [&str; 5] = ["t", "u", "v", "w", "x"];
const SUBSCRIPTIONS: [&str; 5] = ["t u v w x", "t u v w x", "t", "t u w", "u v x"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Names,
    Pattern,
    Eager,
    Cooperative,
}

/// What a classic client does next.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Phase {
    Join,
    Sync(Vec<(MemberId, Bytes)>),
    Heartbeat,
    Await(ReplyTo),
}

#[derive(Debug)]
struct Client {
    kind: Kind,
    claim: MemberClaim,
    names: &'static str,
    consuming: SortedSet<PartitionId>,
    /// The last assignment that a client of the consumer protocol got.
    told: SortedSet<PartitionId>,
    /// What that client last reported. With `None`, its next heartbeat repeats all fields.
    reported: Option<SortedSet<PartitionId>>,
    phase: Phase,
    /// The partitions that existed when a classic leader assigned them.
    led: Option<SortedSet<PartitionId>>,
    has_ended: bool,
}

impl Client {
    fn is_classic(&self) -> bool {
        matches!(self.kind, Kind::Eager | Kind::Cooperative)
    }

    fn act(&mut self, bench: &mut Bench, loses_reply: bool) {
        let result =
            if self.is_classic() { self.act_classic(bench, loses_reply) } else { self.heartbeat(bench, loses_reply) };
        match result {
            Ok(()) => {}
            Err(Refusal::RebalanceInProgress) => self.phase = Phase::Join,
            Err(refusal @ (Refusal::UnknownMemberId | Refusal::IllegalGeneration | Refusal::FencedMemberEpoch)) => {
                (self.consuming, self.told, self.reported) = (SortedSet::new(), SortedSet::new(), None);
                (self.phase, self.claim.generation) = (Phase::Join, 0);
                if self.is_classic() && refusal == Refusal::UnknownMemberId {
                    self.claim.member = "".into();
                }
            }
            Err(Refusal::FencedInstanceId | Refusal::UnreleasedInstanceId | Refusal::GroupMaxSizeReached) => {
                self.has_ended = true;
            }
            // Kafka's clients end at this code too. It is right only for a classic group above the size limit.
            Err(Refusal::GroupIdNotFound) if bench.group().member_count() > CONFIG.max_size => self.has_ended = true,
            Err(other) => panic!("{other} for {self:?}"),
        }
    }

    fn heartbeat(&mut self, bench: &mut Bench, loses_reply: bool) -> Result<(), Refusal> {
        let (id, epoch) = (self.claim.member.as_str(), self.claim.generation);
        let request = match (&self.reported, self.kind) {
            (Some(reported), _) if *reported == self.consuming => beat(id, epoch),
            (Some(_), _) => bench.owning(&self.consuming, beat(id, epoch)),
            (None, Kind::Pattern) => {
                let (pattern, assignor) = (Some(self.names.replace(' ', "|").into()), Some("range".to_owned()));
                bench.owning(
                    &self.consuming,
                    HeartbeatRequest { pattern, assignor, ..joining(id, "").with(|sender| sender.epoch = epoch) },
                )
            }
            (None, _) => bench.owning(&self.consuming, joining(id, self.names).with(|sender| sender.epoch = epoch)),
        };
        let reply = bench.send(request.with(|sender| sender.instance = self.claim.instance.clone()));
        self.reported = (!loses_reply).then(|| self.consuming.clone());
        if loses_reply {
            return Ok(());
        }
        let reply = reply?;
        self.claim.generation = reply.epoch;
        if let Some(topics) = reply.assignment {
            self.told = bench.parts(&words(&topics));
            self.consuming.extend(&self.told);
        }
        Ok(())
    }

    fn act_classic(&mut self, bench: &mut Bench, loses_reply: bool) -> Result<(), Refusal> {
        let to = match std::mem::replace(&mut self.phase, Phase::Join) {
            Phase::Join => {
                if self.kind == Kind::Eager {
                    self.consuming.clear();
                }
                let fresh = format!("c{}", bench.requests);
                let join = bench.classic_join(self.claim.member.as_str(), &fresh, self.names, &self.consuming);
                bench.join(&JoinRequest { instance: self.claim.instance.clone(), version: JoinVersion::V9, ..join })
            }
            Phase::Sync(assignments) => bench.sync(self.claim.clone(), assignments),
            Phase::Heartbeat if self.led.as_ref().is_some_and(|led| *led != all_parts(bench)) => return Ok(()),
            Phase::Heartbeat => bench.classic_beat(&self.claim),
            Phase::Await(_) if loses_reply => return Ok(()),
            Phase::Await(to) => match bench.replies.remove(&to) {
                Some(reply) => return self.on_reply(reply, bench),
                None => to,
            },
        };
        self.phase = Phase::Await(to);
        Ok(())
    }

    fn on_reply(&mut self, reply: GroupReply, bench: &Bench) -> Result<(), Refusal> {
        match reply {
            GroupReply::Joined(JoinReply { refusal: Some(Refusal::MemberIdRequired), member, .. }) => {
                self.claim.member = member;
            }
            GroupReply::Joined(joined) => {
                joined.refusal.map_or(Ok(()), Err)?;
                self.led = (joined.leader == joined.member).then(|| all_parts(bench));
                // A leader that has come back does not know which topics the present assignment was made for.
                self.led.iter_mut().filter(|_| joined.skip_assignment).for_each(SortedSet::clear);
                self.phase = Phase::Sync(lead(&joined, bench));
                (self.claim.member, self.claim.generation) = (joined.member, joined.generation);
            }
            GroupReply::Synced(synced) => {
                synced.refusal.map_or(Ok(()), Err)?;
                let assigned = embedded::assignment(&synced.assignment, &[], bench.state.catalog()).unwrap();
                self.phase = if self.consuming.is_subset(&assigned) { Phase::Heartbeat } else { Phase::Join };
                self.consuming = assigned;
            }
            GroupReply::Heartbeat(result) => {
                result?;
                self.phase = Phase::Heartbeat;
            }
            GroupReply::Left(_) => unreachable!("a client that leaves does not wait"),
        }
        Ok(())
    }

    fn leave(&mut self, bench: &mut Bench) {
        (self.consuming, self.has_ended) = (SortedSet::new(), true);
        let MemberClaim { member, instance, .. } = self.claim.clone();
        if self.is_classic() {
            bench.ask(|state, to, now| {
                state.leave(&group(), &[LeavingMember { member, instance, reason: None }], to, now)
            });
        } else {
            let epoch = if instance.is_some() { -2 } else { -1 };
            let left = bench.send(beat(member.as_str(), epoch).with(|sender| sender.instance = instance));
            assert!(left.is_err() || left.is_ok_and(|left| left.epoch == epoch));
        }
    }
}

fn all_parts(bench: &Bench) -> SortedSet<PartitionId> {
    bench.state.catalog().iter().flat_map(|topic| topic.parts.clone()).collect()
}

/// A classic leader's assignment. It withholds a partition that another member still owns.
fn lead(joined: &JoinReply, bench: &Bench) -> Vec<(MemberId, Bytes)> {
    let catalog = bench.state.catalog();
    let parse = |metadata: &Bytes| embedded::subscription(&[(String::new(), metadata.clone())], catalog).unwrap();
    let subscriptions: Vec<_> = joined.members.iter().map(|member| parse(&member.metadata)).collect();
    let mut shares = vec![SortedSet::new(); subscriptions.len()];
    for topic in catalog.iter() {
        let readers: Vec<usize> = (0..shares.len()).filter(|n| subscriptions[*n].names.contains(&topic.name)).collect();
        for (part, reader) in topic.parts.iter().zip(readers.iter().cycle()) {
            if subscriptions.iter().enumerate().all(|(n, other)| n == *reader || !other.owned.contains(part)) {
                shares[*reader].insert(*part);
            }
        }
    }
    joined.members.iter().zip(shares).map(|(member, share)| (member.member.clone(), bench.assignment(&share))).collect()
}

struct World {
    seed: u64,
    dice: Dice,
    bench: Bench,
    clients: Vec<Client>,
}

impl World {
    fn add_client(&mut self) {
        let kind = [Kind::Names, Kind::Pattern, Kind::Eager, Kind::Cooperative][self.dice.index(4)];
        let instance = ["i", "j"].get(self.dice.index(6)).map(|name| InstanceId::from(*name));
        let mut client = Client {
            kind,
            claim: MemberClaim { instance, ..claim("", 0) },
            names: SUBSCRIPTIONS[self.dice.index(SUBSCRIPTIONS.len())],
            consuming: SortedSet::new(),
            told: SortedSet::new(),
            reported: None,
            phase: Phase::Join,
            led: None,
            has_ended: false,
        };
        if !client.is_classic() {
            client.claim.member = format!("m{}", self.clients.len()).into();
        }
        self.clients.push(client);
    }

    fn change_topics(&mut self) {
        let name = TOPICS[self.dice.index(TOPICS.len())];
        match (self.bench.state.catalog().topic(name).is_some(), TOPICS.get(usize::from(self.bench.topics_made))) {
            (true, _) if name != "t" && self.dice.index(3) == 0 => self.bench.delete(name),
            (true, _) => self.bench.grow(name),
            (false, Some(next)) => self.bench.create(next, 3),
            (false, None) => {}
        }
    }

    fn step(&mut self) {
        let live: Vec<usize> = (0..self.clients.len()).filter(|n| !self.clients[*n].has_ended).collect();
        let action = self.dice.index(100);
        if live.is_empty() || (action < 4 && live.len() < 5) {
            return self.add_client();
        }
        let client = &mut self.clients[live[self.dice.index(live.len())]];
        match action {
            4..6 => client.leave(&mut self.bench),
            6 => client.has_ended = true,
            7 => self.change_topics(),
            8 => {
                self.bench.restart();
                let waiting = self.clients.iter_mut().filter(|client| matches!(client.phase, Phase::Await(_)));
                waiting.for_each(|client| client.phase = Phase::Join);
            }
            9..13 => self.bench.wait([500, 3_000, 3_000, 16_000][self.dice.index(4)]),
            13 => {
                (client.names, client.reported, client.phase) = (SUBSCRIPTIONS[self.dice.index(5)], None, Phase::Join)
            }
            14..28 if !client.is_classic() => client.consuming.clone_from(&client.told),
            _ => client.act(&mut self.bench, action >= 96),
        }
    }

    /// Returns the clients that consume the partition and may commit its offset.
    fn owners(&self, part: PartitionId) -> Vec<&Client> {
        let owns = |client: &&Client| {
            client.consuming.contains(&part) && self.bench.may_stage(&client.claim, &[part].into()).is_ok()
        };
        self.clients.iter().filter(owns).collect()
    }

    fn check(&self) {
        for part in all_parts(&self.bench) {
            let owners = self.owners(part);
            assert!(owners.len() <= 1, "G-533, seed {}: {part:?} {owners:#?} {:#?}", self.seed, self.bench.group());
        }
    }

    /// Lets every live client follow the protocol for longer than any timeout.
    fn settle(&mut self) {
        for _ in 0..100 {
            for client in self.clients.iter_mut().filter(|client| !client.has_ended) {
                if !client.is_classic() {
                    client.consuming.clone_from(&client.told);
                }
                client.act(&mut self.bench, false);
            }
            self.bench.wait(1_500);
            self.check();
        }
        let (seed, live) = (self.seed, self.clients.iter().filter(|client| !client.has_ended).collect::<Vec<_>>());
        let Some(group) = self.bench.state.groups.get("g").filter(|_| !live.is_empty()) else { return };
        assert_eq!(
            (group.state_name(), group.member_count()),
            ("Stable", live.len()),
            "seed {seed}: {live:#?} {group:#?}"
        );
        let is_classic = group.group_type() == GroupType::Classic;
        assert_eq!(is_classic, live.iter().all(|client| client.is_classic()), "G-565, seed {seed}");
        for topic in self.bench.state.catalog().iter() {
            let reads = |client: &&Client| client.names.contains(topic.name.as_str());
            for part in &topic.parts {
                let (owners, expected) = (self.owners(*part), usize::from(live.iter().any(reads)));
                assert!(
                    owners.len() == expected && owners.iter().all(reads),
                    "seed {seed}: {part:?} {live:#?} {group:#?}"
                );
            }
        }
    }
}

#[test]
fn no_partition_has_two_owners_and_all_get_one() {
    let mut conversions = 0;
    for seed in seeds(30) {
        let mut world = World { seed, dice: Dice::new(seed), bench: Bench::new(4), clients: Vec::new() };
        let group_type = |world: &World| world.bench.state.groups.get("g").map(AnyGroup::group_type);
        for _ in 0..400 {
            let before = group_type(&world);
            world.step();
            world.check();
            conversions += u64::from(before.is_some() && before != group_type(&world));
        }
        world.settle();
    }
    assert!(conversions > 30, "only {conversions} conversions");
}
