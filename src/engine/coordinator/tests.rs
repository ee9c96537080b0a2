//! Tests of how transactions, offsets and topics interact in the coordinator's state.

#![expect(clippy::arithmetic_side_effects, reason = "small numbers of tests")]

mod access;
mod admin_markers;
mod clients;
mod groups;
mod offsets;
mod recovery;
mod reset;
mod shares;
mod transactions;
mod unfinished;

use super::offsets::OffsetLookup;
use super::recover::LoadedRows;
use super::transactions::InitProducerOutcome;
use super::*;
use crate::catalog::{BrokerConfigLevels, CreateTopic, NameCase, ReplicationPolicy, TopicDefaults};
use crate::group::GroupConfig;
use crate::txn::end::EndCause;
use crate::txn::end::MarkerState;
use crate::txn::end::TxnResolution;
use crate::txn::init::InitRequest;
use crate::txn::{ConsumerOffset, TxnAddition, TxnClaim};
use crate::{MemberClaim, Now, Offset, Outcome, Producer, SortedMap, SortedSet, TopicId};

const P: PartitionId = PartitionId(0);
const Q: PartitionId = PartitionId(1);

fn now(mono_ms: i64) -> Now {
    Now { mono_ms, wall_ms: 1_700_000_000_000 + mono_ms }
}

pub(super) fn settings() -> GroupConfig {
    GroupConfig {
        min_session_timeout_ms: 6_000,
        max_session_timeout_ms: 1_800_000,
        initial_rebalance_delay_ms: 0,
        consumer_session_timeout_ms: 45_000,
        consumer_heartbeat_interval_ms: 5_000,
        max_size: 10,
        tuning: crate::group::GroupTuning::DEFAULT,
    }
}

fn no_member() -> MemberClaim {
    MemberClaim { generation: -1, member: "".into(), instance: None }
}

fn at(offset: Offset) -> ConsumerOffset {
    ConsumerOffset { offset, leader_epoch: -1, metadata: String::new() }
}

/// A coordinator state that starts with one topic of two partitions.
struct Bench {
    coordinator: CoordinatorState,
    ms: i64,
}

impl Bench {
    fn new() -> Self {
        let mut bench = Self { coordinator: CoordinatorState::load(LoadedRows::default(), &settings(), now(0)), ms: 0 };
        bench.topic("t", 2);
        bench
    }

    fn now(&self) -> Now {
        now(self.ms)
    }

    fn topic(&mut self, name: &str, partitions: i32) -> Vec<PartitionId> {
        let defaults = TopicDefaults {
            has_history: true,
            partitions: 1,
            node_id: 1,
            replication: ReplicationPolicy::Refuse,
            levels: BrokerConfigLevels::default(),
            case: NameCase::Distinguished,
        };
        let spec = CreateTopic { partitions: Some(partitions), ..CreateTopic::by_defaults(name) };
        let planned = self.coordinator.catalog().check_create(&spec, &defaults).expect("a good topic");
        let mut id = [3; 16];
        id.iter_mut().zip(name.bytes()).for_each(|(to, from)| *to = from);
        let made = self.coordinator.create_topic(TopicId(id), name, planned);
        self.coordinator.commit();
        made.into_iter().map(|(part, _)| part).collect()
    }

    fn delete(&mut self, name: &str) {
        let topic = self.coordinator.deletable(name).unwrap();
        self.coordinator.delete_topics(&[topic]);
        self.coordinator.commit();
    }

    fn init(&mut self, id: &str) -> Producer {
        let request = InitRequest { timeout_ms: 1_000, expected: None };
        let InitProducerOutcome::Ready(producer) =
            self.coordinator.init_producer(&id.into(), request, self.now()).unwrap()
        else {
            panic!("open")
        };
        self.coordinator.commit();
        producer
    }

    fn add(&mut self, id: &str, producer: Producer, parts: &[PartitionId], groups: &[&str]) -> u64 {
        let id = TransactionalId::from(id);
        let claimed = TxnClaim { id: &id, producer };
        let parts = TxnAddition::of_parts(parts.iter().copied());
        let mut number = self.coordinator.add_to_txn(claimed, &parts, now(self.ms)).unwrap().number;
        for group in groups {
            let group = TxnAddition::Group((*group).into());
            number = self.coordinator.add_to_txn(claimed, &group, now(self.ms)).unwrap().number;
        }
        self.coordinator.commit();
        number
    }

    fn stage(&mut self, id: &str, producer: Producer, group: &str, offset: (PartitionId, Offset)) {
        let id = TransactionalId::from(id);
        let (group, claim) = (GroupId::from(group), no_member());
        let offsets = vec![(offset.0, at(offset.1))];
        let claimed = TxnClaim { id: &id, producer };
        self.coordinator.stage_for_group(claimed, &group, &claim, offsets, now(self.ms)).unwrap();
        self.coordinator.commit();
    }

    fn plain(&mut self, group: &str, part: PartitionId, offset: Offset) {
        let offsets = [(part, at(offset))];
        self.coordinator.commit_offsets(&group.into(), &no_member(), &offsets, None, now(self.ms)).unwrap();
        self.coordinator.commit();
    }

    fn decide(&mut self, id: &str, number: u64, outcome: Outcome) -> Option<u64> {
        self.decide_with(id, number, outcome, EndCause::Client, &SortedMap::from([(P, Some(10)), (Q, Some(10))]))
    }

    fn decide_with(
        &mut self,
        id: &str,
        number: u64,
        outcome: Outcome,
        cause: EndCause,
        sealed: &SortedMap<PartitionId, Option<Offset>>,
    ) -> Option<u64> {
        let decision_id = self
            .coordinator
            .decide(
                &id.into(),
                number,
                TxnResolution::classic(outcome, cause),
                &|part| *sealed.get(&part)?,
                now(self.ms),
            )
            .unwrap();
        self.coordinator.commit();
        decision_id
    }

    /// Reports all markers of a decision as synced and completes it.
    fn complete(&mut self, decision_id: u64) {
        let parts: Vec<PartitionId> =
            self.coordinator.pending_markers.get(&decision_id).unwrap().parts.keys().copied().collect();
        for part in parts {
            self.coordinator.set_marker_state(decision_id, part, MarkerState::Synced);
        }
        assert!(self.coordinator.complete_if_ready(decision_id, now(self.ms)));
        self.coordinator.remove_pending_markers(decision_id);
        self.coordinator.commit();
    }

    fn seen(&self, group: &str, part: PartitionId) -> OffsetLookup {
        self.coordinator.visible_offset(&OffsetKey { group: group.into(), part }, false)
    }

    fn is_unstable(&self, group: &str, part: PartitionId) -> bool {
        self.coordinator.visible_offset(&OffsetKey { group: group.into(), part }, true) == OffsetLookup::Unstable
    }
}

/// Formats the observable state, so that a test can detect any change.
fn dump(coordinator: &CoordinatorState) -> String {
    let txns: Vec<_> = coordinator.txns.iter().collect();
    let decisions: Vec<_> = coordinator.pending_decisions().collect();
    let offsets: SortedSet<_> = coordinator.offset_keys(|_| true).into_iter().collect();
    let seen: Vec<_> = offsets
        .iter()
        .map(|key| (key, coordinator.visible_offset(key, true), coordinator.visible_offset(key, false)))
        .collect();
    let parts: Vec<_> = coordinator.all_parts().collect();
    let topics = coordinator.catalog();
    let groups: Vec<_> =
        coordinator.groups.iter().map(|(id, group)| (id, group.describe(topics, coordinator.policy))).collect();
    let counters = coordinator.id_counters();
    let due =
        (coordinator.deadline_mono_ms(), coordinator.due(i64::MAX), coordinator.pending_offsets(), coordinator.rows());
    format!("{txns:?} {decisions:?} {seen:?} {parts:?} {topics:?} {groups:?} {counters:?} {due:?}")
}
