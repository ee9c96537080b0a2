//! Tests of the consumer protocol through the coordinator's state, with a map in place of `meta.db`.

#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

mod assignors;
mod members;
mod mixed;
mod random;

use crate::coordinator::OffsetKey;
use bytes::Bytes;

use super::{HeartbeatOutcome, HeartbeatReply, HeartbeatRequest, MatchedTopics, MemberRow, TopicParts, TopicPattern};
use crate::catalog::{BrokerConfigLevels, CreateTopic, NameCase, ReplicationPolicy, Topic, TopicDefaults};
use crate::coordinator::groups::GroupEffects;
use crate::coordinator::recover::LoadedRows;
use crate::coordinator::rows::{RowKey, RowValue};
use crate::coordinator::{CoordinatorState, CoordinatorTimer};
use crate::group::epochs::HeartbeatSender;
use crate::group::{
    AnyGroup, DepartureReason, GroupConfig, GroupReply, GroupRow, JoinRequest, JoinVersion, SyncRequest,
};
use crate::{GroupId, MemberClaim, Now, PartitionId, Refusal, ReplyTo, SortedMap, SortedSet, TopicId};

pub(in crate::group) const SESSION_MS: i32 = 45_000;
const REBALANCE_MS: i32 = 20_000;

pub(in crate::group) const CONFIG: GroupConfig = GroupConfig {
    min_session_timeout_ms: 6_000,
    max_session_timeout_ms: 1_800_000,
    initial_rebalance_delay_ms: 0,
    max_size: 8,
    consumer_session_timeout_ms: SESSION_MS,
    consumer_heartbeat_interval_ms: 5_000,
    tuning: crate::group::GroupTuning::DEFAULT,
};

/// A coordinator with the group `g`.
pub(in crate::group) struct Bench {
    pub(in crate::group) state: CoordinatorState,
    pub(in crate::group) stored: SortedMap<RowKey, RowValue>,
    ms: i64,
    topics_made: u8,
    /// The rows that the last request wrote or deleted.
    pub(in crate::group) written: usize,
    requests: u64,
    replies: SortedMap<ReplyTo, GroupReply>,
    departures: Vec<(String, DepartureReason)>,
}

pub(in crate::group) fn group() -> GroupId {
    "g".into()
}

pub(in crate::group) fn claim(member: &str, generation: i32) -> MemberClaim {
    MemberClaim { generation, member: member.into(), instance: None }
}

/// A heartbeat that changes nothing.
fn beat(member: &str, epoch: i32) -> HeartbeatRequest {
    HeartbeatRequest {
        sender: HeartbeatSender {
            member: member.into(),
            epoch,
            instance: None,
            rack: None,
            client_id: "client".to_owned(),
            client_host: "/host".to_owned(),
            rebalance_timeout_ms: None,
        },
        names: None,
        pattern: None,
        assignor: None,
        owned: None,
        viewer: member.into(),
        matched: None,
    }
}

pub(in crate::group) fn joining(member: &str, names: &str) -> HeartbeatRequest {
    HeartbeatRequest {
        names: Some(names.split_whitespace().map(Into::into).collect()),
        owned: Some(Vec::new()),
        ..beat(member, 0).with(|sender| sender.rebalance_timeout_ms = Some(REBALANCE_MS))
    }
}

impl HeartbeatRequest {
    fn with(mut self, change: impl FnOnce(&mut HeartbeatSender)) -> Self {
        change(&mut self.sender);
        self
    }
}

/// Writes partitions as "t0 t1".
fn words(topics: &[TopicParts]) -> String {
    let each = topics.iter().flat_map(|topic| topic.indexes.iter().map(|index| format!("{}{index}", topic.name)));
    each.collect::<Vec<_>>().join(" ")
}

impl Bench {
    /// Starts with the topic `t`.
    pub(in crate::group) fn new(partitions: i32) -> Self {
        let mut bench = Self {
            state: CoordinatorState::load(LoadedRows::default(), &CONFIG, Now::default()),
            stored: SortedMap::new(),
            ms: 0,
            topics_made: 0,
            written: 0,
            requests: 0,
            replies: SortedMap::new(),
            departures: Vec::new(),
        };
        bench.create("t", partitions);
        bench
    }

    pub(in crate::group) fn now(&self) -> Now {
        Now { mono_ms: self.ms, wall_ms: 1_000_000 + self.ms }
    }

    fn group(&self) -> &AnyGroup {
        self.state.groups.get("g").unwrap()
    }

    pub(in crate::group) fn store(&mut self, effects: GroupEffects) {
        self.written = self.state.rows().changes().count();
        for (key, value) in self.state.rows().changes() {
            match value {
                Some(value) => self.stored.insert(key.clone(), value.clone()),
                None => self.stored.remove(key),
            };
        }
        self.state.commit();
        for (to, reply) in effects.replies {
            assert!(self.replies.insert(to, reply).is_none(), "a request has one reply");
        }
        self.departures
            .extend(effects.departures.into_iter().map(|(_, gone)| (gone.member.id.to_string(), gone.reason)));
    }

    pub(in crate::group) fn restart(&mut self) {
        let mut loaded = LoadedRows::default();
        for (key, value) in self.stored.clone() {
            match (key, value) {
                (_, RowValue::IdCounters(counters)) => loaded.id_counters = counters,
                (_, RowValue::Topic(body)) => loaded.topics.push(Topic::decode(&body).unwrap()),
                (RowKey::Group(id), RowValue::Group(body)) => {
                    loaded.groups.push((id, GroupRow::decode(&body).unwrap()))
                }
                (RowKey::Member(id, member), RowValue::Member(body)) => {
                    loaded.members.push((id, MemberRow::decode(member, &body).unwrap()));
                }
                (RowKey::Offset(id, part), RowValue::Offset(offset)) => {
                    loaded.offsets.push((OffsetKey { group: id, part }, offset))
                }
                (RowKey::GroupConfigs(id), RowValue::GroupConfigs(configs)) => loaded.group_configs.push((id, configs)),
                (_, _) => {}
            }
        }
        let before = self.state.describe_consumer_group(&group());
        self.state = CoordinatorState::load(loaded, &CONFIG, self.now());
        self.store(GroupEffects::default());
        if self.written == 0 {
            assert_eq!(self.state.describe_consumer_group(&group()), before, "G-582");
        }
    }

    /// Lets time pass, and runs the timers.
    pub(in crate::group) fn wait(&mut self, ms: i32) {
        self.ms += i64::from(ms);
        while self.state.due(self.ms).contains(&CoordinatorTimer::Group(group())) {
            let effects = self.state.expire_group(&group(), self.now());
            self.store(effects);
        }
    }

    pub(in crate::group) fn create(&mut self, name: &str, partitions: i32) {
        let defaults = TopicDefaults {
            has_history: true,
            partitions: 1,
            node_id: 1,
            replication: ReplicationPolicy::Refuse,
            levels: BrokerConfigLevels::default(),
            case: NameCase::Distinguished,
        };
        let spec = CreateTopic { partitions: Some(partitions), ..CreateTopic::by_defaults(name) };
        let plan = self.state.catalog().check_create(&spec, &defaults).unwrap();
        self.topics_made += 1;
        self.state.create_topic(TopicId([self.topics_made; 16]), name, plan);
        self.store(GroupEffects::default());
    }

    pub(in crate::group) fn grow(&mut self, name: &str) {
        self.state.grow_topic(&self.state.deletable(name).unwrap(), 1);
        self.store(GroupEffects::default());
    }

    pub(in crate::group) fn delete(&mut self, name: &str) {
        self.state.delete_topics(&[self.state.deletable(name).unwrap()]);
        self.store(GroupEffects::default());
    }

    /// Looks up partitions that are written as "t0 t1".
    pub(in crate::group) fn parts(&self, words: &str) -> SortedSet<PartitionId> {
        let part = |word: &str| self.state.catalog().part_id(&word[..1], word[1..].parse().unwrap()).unwrap();
        words.split_whitespace().map(part).collect()
    }

    fn by_topic(&self, parts: &SortedSet<PartitionId>) -> Vec<TopicParts> {
        super::member::by_topic(parts, self.state.catalog())
    }

    fn owning(&self, parts: &SortedSet<PartitionId>, request: HeartbeatRequest) -> HeartbeatRequest {
        let owned = self.by_topic(parts).into_iter().map(|topic| (topic.id, topic.indexes));
        HeartbeatRequest { owned: Some(owned.collect()), ..request }
    }

    /// Sends a heartbeat, and matches its pattern as the runtime does.
    fn send(&mut self, request: HeartbeatRequest) -> Result<HeartbeatReply, Refusal> {
        let (outcome, effects) = self.state.consumer_heartbeat(&group(), &request, &CONFIG, self.now());
        self.store(effects);
        match outcome {
            HeartbeatOutcome::Answered(reply) => Ok(reply),
            HeartbeatOutcome::Refused(error) => {
                assert_eq!(self.written, 0, "a refusal changes nothing");
                Err(error.refusal)
            }
            HeartbeatOutcome::NeedsMatch { pattern, revision } => {
                assert!(request.matched.is_none() && self.written == 0);
                let compiled = TopicPattern::compile(&pattern).map_err(|error| error.refusal)?;
                let names = self.state.catalog().iter().map(|topic| topic.name.clone());
                let topics = names.filter(|name| compiled.matches(name)).collect();
                self.send(HeartbeatRequest { matched: Some(MatchedTopics { pattern, revision, topics }), ..request })
            }
        }
    }

    /// Returns the response as "epoch: partitions", as the epoch alone if it has no assignment, or as the error.
    pub(in crate::group) fn says(&mut self, request: HeartbeatRequest) -> String {
        match self.send(request) {
            Ok(HeartbeatReply { epoch, assignment: Some(topics), .. }) => format!("{epoch}: {}", words(&topics)),
            Ok(HeartbeatReply { epoch, .. }) => epoch.to_string(),
            Err(refusal) => refusal.to_string(),
        }
    }

    /// Like `says`, for a heartbeat that reports these partitions.
    fn acks(&mut self, member: &str, epoch: i32, owned: &str) -> String {
        self.says(self.owning(&self.parts(owned), beat(member, epoch)))
    }

    /// Checks the member as TxnOffsetCommit does.
    pub(in crate::group) fn may_stage(
        &self,
        claim: &MemberClaim,
        parts: &SortedSet<PartitionId>,
    ) -> Result<(), Refusal> {
        self.state.groups.get("g").ok_or(Refusal::GroupIdNotFound)?.may_stage(
            claim,
            parts.iter().copied(),
            self.state.catalog(),
        )
    }

    fn ask(&mut self, step: impl FnOnce(&mut CoordinatorState, ReplyTo, Now) -> GroupEffects) -> ReplyTo {
        self.requests += 1;
        let (to, now) = (ReplyTo(self.requests), self.now());
        let effects = step(&mut self.state, to, now);
        self.store(effects);
        to
    }

    /// A JoinGroup with a subscription of version 1. A member without an id gets `fresh`.
    fn classic_join(&self, member: &str, fresh: &str, names: &str, owned: &SortedSet<PartitionId>) -> JoinRequest {
        let mut metadata = vec![0, 1, 0, 0, 0, u8::try_from(names.split_whitespace().count()).unwrap()];
        for name in names.split_whitespace() {
            metadata.extend([0, u8::try_from(name.len()).unwrap()].into_iter().chain(name.bytes()));
        }
        metadata.extend([0xff; 4]);
        let assignment = self.assignment(owned);
        metadata.extend(&assignment[2..assignment.len() - 4]);
        JoinRequest {
            member: member.into(),
            instance: None,
            client_id: "classic".to_owned(),
            client_host: "/host".to_owned(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("sticky".to_owned(), metadata.into())],
            version: JoinVersion::V0,
            fresh_member: fresh.into(),
        }
    }

    fn assignment(&self, parts: &SortedSet<PartitionId>) -> Bytes {
        super::embedded::encode_assignment(&self.by_topic(parts), &[])
    }

    fn join(&mut self, join: &JoinRequest) -> ReplyTo {
        self.ask(|state, to, now| state.join(&group(), join, to, &CONFIG, now))
    }

    fn sync(&mut self, claim: MemberClaim, assignments: Vec<(crate::MemberId, Bytes)>) -> ReplyTo {
        let sync = SyncRequest { claim, protocol_type: None, protocol: None, assignments };
        self.ask(|state, to, now| state.sync(&group(), &sync, to, now))
    }

    fn classic_beat(&mut self, claim: &MemberClaim) -> ReplyTo {
        self.ask(|state, to, now| state.heartbeat(&group(), claim, to, now))
    }
}
