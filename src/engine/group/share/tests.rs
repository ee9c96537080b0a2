#![expect(clippy::arithmetic_side_effects, reason = "the numbers of a test are small")]

use std::ops::Range;

use proptest::prelude::*;

use super::*;
use crate::catalog::TopicSettings;
use crate::group::{GroupConfig, GroupOverrides};
use crate::{Offset, SortedMap};
use crate::{PartitionId, TopicId};

const BROKER: GroupConfig = GroupConfig {
    min_session_timeout_ms: 0,
    max_session_timeout_ms: 0,
    initial_rebalance_delay_ms: 0,
    max_size: 2,
    consumer_session_timeout_ms: 45_000,
    consumer_heartbeat_interval_ms: 5_000,
    tuning: crate::group::GroupTuning::DEFAULT,
};

const ACCEPT: u8 = 1;
const RELEASE: u8 = 2;
const REJECT: u8 = 3;
const RENEW: u8 = 4;

fn at(mono_ms: i64) -> Now {
    Now { mono_ms, wall_ms: 0 }
}

fn settings() -> GroupSettings {
    GroupSettings { lock_duration_ms: 100, delivery_limit: 3, max_record_locks: 10, ..GroupSettings::defaults(&BROKER) }
}

fn ack(first: Offset, last: Offset, codes: &[u8]) -> AckBatch {
    AckBatch { first, last, codes: codes.to_vec().into() }
}

/// A log whose offsets 4 to 5 and 12 to 29 have no record to deliver.
const BATCHES: [Range<Offset>; 5] = [0..1, 1..4, 6..12, 30..45, 45..46];

/// Offers the log from the window's position on. Returns each acquired offset with its delivery count.
fn fetch(window: &mut ShareWindow, member: &str, mut allowance: AcquireAllowance, now: Now) -> Vec<(Offset, i16)> {
    let SharePosition::At(from) = window.position(&settings()) else { return Vec::new() };
    let batches = BATCHES.into_iter().filter(|batch| batch.end > from).map(|batch| batch.start.max(from)..batch.end);
    let offer = ShareOffer { covered: from..46, batches: batches.collect() };
    let acquired = window.acquire(&offer, &member.into(), &mut allowance, &settings(), now);
    acquired.into_iter().flat_map(|run| run.offsets.map(move |offset| (offset, run.deliveries))).collect()
}

fn first_deliveries(offsets: impl IntoIterator<Item = Offset>) -> Vec<(Offset, i16)> {
    offsets.into_iter().map(|offset| (offset, 1)).collect()
}

#[test]
fn a_fetch_acquires_within_its_allowance_and_the_window() {
    for (start, records, finishes_batch, expected, rule) in [
        (0, 2, false, vec![0, 1], "G-704: the limit holds inside a batch"),
        (0, 2, true, vec![0, 1, 2, 3], "G-704: the batch is finished"),
        (2, 3, false, vec![2, 3, 6], "G-705: offsets without a record do not count"),
        (0, 99, true, vec![0, 1, 2, 3, 6, 7, 8, 9, 10, 11], "G-704: the window has ten records"),
        (12, 99, true, (30..40).collect(), "G-705: a gap at the start does not fill the window"),
    ] {
        let acquired =
            fetch(&mut ShareWindow::starting_at(start), "a", AcquireAllowance::of(records, finishes_batch), at(0));
        assert_eq!(acquired, first_deliveries(expected), "{rule}");
    }
}

#[test]
fn an_offer_from_before_a_reset_acquires_nothing() {
    let (mut window, offer) =
        (ShareWindow::starting_at(0), ShareOffer { covered: 5..12, batches: vec![6..12, 30..45] });
    assert_eq!(window.acquire(&offer, &"a".into(), &mut AcquireAllowance::of(9, true), &settings(), at(0)), []);
    assert_eq!(window, ShareWindow::starting_at(0));
}

#[test]
fn acknowledgments_are_checked_before_they_reach_a_window() {
    for (batches, may_renew, is_valid) in [
        (vec![ack(0, 2, &[1]), ack(3, 4, &[2, 3])], false, true),
        (vec![ack(0, 0, &[RENEW])], true, true),
        (vec![ack(0, 0, &[RENEW])], false, false),
        (vec![ack(0, 0, &[5])], true, false),
        (vec![ack(0, 0, &[])], false, false),
        (vec![ack(0, 2, &[1, 1])], false, false),
        (vec![ack(2, 1, &[1])], false, false),
        (vec![ack(-1, 1, &[1])], false, false),
        (vec![ack(0, i64::MAX, &[1])], false, false),
        (vec![ack(0, 2, &[1]), ack(2, 4, &[1])], false, false),
    ] {
        assert_eq!(AckBatch::check(&batches, may_renew).is_ok(), is_valid, "G-706 {batches:?}");
    }
}

#[test]
fn a_record_gets_its_last_delivery_alone() {
    let mut window = ShareWindow::starting_at(0);
    for deliveries in 1..=2 {
        let acquired = fetch(&mut window, "a", AcquireAllowance::of(2, false), at(0));
        assert_eq!(acquired, [(0, deliveries), (1, deliveries)]);
        assert_eq!(window.expire(&settings(), at(100)), DeliveryTally { abandoned: 2, ..DeliveryTally::default() });
    }
    assert_eq!(fetch(&mut window, "a", AcquireAllowance::of(9, true), at(0)), [(0, 3)], "G-707");
    assert_eq!(window.expire(&settings(), at(100)), DeliveryTally { exhausted: 1, ..DeliveryTally::default() });
    assert_eq!(fetch(&mut window, "a", AcquireAllowance::of(9, true), at(0)), [(1, 3)], "G-707");
}

#[derive(Debug, Clone)]
enum Act {
    Fetch { member: u8, records: i32, finishes_batch: bool },
    Ack { member: u8, skip: usize, codes: Vec<u8> },
    Pass { ms: i64 },
    Disconnect { member: u8 },
    Restart,
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        4 => (0..2_u8, 1..6, any::<bool>())
            .prop_map(|(member, records, finishes_batch)| Act::Fetch { member, records, finishes_batch }),
        6 => (0..2_u8, 0..4_usize, prop::collection::vec(ACCEPT..=RENEW, 1..4))
            .prop_map(|(member, skip, codes)| Act::Ack { member, skip, codes }),
        1 => (0..120_i64).prop_map(|ms| Act::Pass { ms }),
        1 => (0..2_u8).prop_map(|member| Act::Disconnect { member }),
        1 => Just(Act::Restart),
    ]
}

/// The naive model keeps one of these for each record that is not done.
#[derive(Debug, Clone, Copy, Default)]
struct Unfinished {
    deliveries: i16,
    /// The holder, and the end of its lock.
    lock: Option<(u8, i64)>,
}

struct Model {
    records: SortedMap<Offset, Unfinished>,
    window: ShareWindow,
    now: Now,
}

impl Model {
    fn play(&mut self, act: Act) {
        match act {
            Act::Fetch { member, records, finishes_batch } => {
                self.fetch(member, AcquireAllowance::of(records, finishes_batch));
            }
            Act::Ack { member, skip, codes } => self.ack(member, skip, &codes),
            Act::Pass { ms } => self.now = at(self.now.mono_ms + ms),
            Act::Disconnect { member } => {
                self.window.end_locks_of(&member.to_string().into(), self.now);
                let locks = self.records.values_mut().filter_map(|record| record.lock.as_mut());
                locks.filter(|lock| lock.0 == member).for_each(|lock| lock.1 = 0);
            }
            Act::Restart => {
                self.window = ShareWindow::from_row(self.window.store(self.now));
                for record in self.records.values_mut() {
                    record.deliveries -= i16::from(record.lock.take().is_some());
                }
            }
        }
        self.window.expire(&settings(), self.now);
        self.window.bury(&self.window.dead().collect::<Vec<_>>(), GiveUpFate::Dropped);
        self.records.retain(|_, record| {
            record.lock.take_if(|lock| lock.1 <= self.now.mono_ms).is_none() || record.deliveries < 3
        });
        let first = self.records.keys().next().copied().unwrap_or(46);
        assert!(self.window.start() <= first, "the start has passed {first}, which is not done");
        assert_eq!(self.window.deadline(), self.records.values().filter_map(|record| Some(record.lock?.1)).min());
    }

    fn fetch(&mut self, member: u8, allowance: AcquireAllowance) -> usize {
        let acquired = fetch(&mut self.window, &member.to_string(), allowance, self.now);
        for (offset, deliveries) in &acquired {
            let record = self.records.get_mut(offset).expect("only unfinished records are delivered");
            assert_eq!((record.lock, record.deliveries + 1), (None, *deliveries), "offset {offset}");
            *record = Unfinished { deliveries: *deliveries, lock: Some((member, self.now.mono_ms + 100)) };
        }
        acquired.len()
    }

    fn ack(&mut self, member: u8, skip: usize, codes: &[u8]) {
        let Some(first) = self.records.keys().nth(skip).copied() else { return };
        let (verdicts, mut next) = ((first..).zip(codes), self.window.clone());
        let batch = ack(first, first + i64::try_from(codes.len()).unwrap() - 1, codes);
        let result = next.acknowledge(&[batch], &member.to_string().into(), &settings(), self.now);
        let holds = |offset| self.records.get(&offset).and_then(|it| it.lock).is_some_and(|lock| lock.0 == member);
        assert_eq!(result.is_ok(), verdicts.clone().all(|(offset, _)| holds(offset)), "G-706");
        if result.is_err() {
            return;
        }
        self.window = next;
        for (offset, code) in verdicts {
            let record = self.records.remove(&offset).unwrap();
            let lock = (*code == RENEW).then_some((member, self.now.mono_ms + 100));
            if ![ACCEPT, REJECT].contains(code) && (*code != RELEASE || record.deliveries < 3) {
                self.records.insert(offset, Unfinished { lock, ..record });
            }
        }
    }
}

proptest! {
    /// No record has two holders or is delivered after it is done, and none is lost (G-704 to G-707).
    #[test]
    fn a_window_agrees_with_a_naive_model(acts in prop::collection::vec(act(), 0..120)) {
        let records = BATCHES.into_iter().flatten().map(|offset| (offset, Unfinished::default())).collect();
        let mut model = Model { records, window: ShareWindow::starting_at(0), now: at(0) };
        acts.into_iter().for_each(|act| model.play(act));
        while !model.records.is_empty() {
            model.play(Act::Pass { ms: 100 });
            let acquired = model.fetch(0, AcquireAllowance::of(1, false));
            prop_assert_eq!(acquired, usize::from(!model.records.is_empty()), "a record is stuck");
            model.ack(0, 0, &[ACCEPT]);
        }
        prop_assert_eq!((model.window.start(), model.window.done().len()), (46, 0));
    }
}

fn catalog(partitions: i64) -> Catalog {
    let parts = (0..partitions).map(PartitionId).collect();
    Catalog::of([Topic {
        id: TopicId([7; 16]),
        name: "t".into(),
        parts,
        settings: TopicSettings::default(),
        raised_epoch: None,
        declared: None,
        replicas: None,
    }])
}

#[test]
fn members_are_told_all_partitions_once_for_each_change() {
    let mut group = ShareGroup::default();
    for (member, epoch, has_names, partitions, expected, rule) in [
        ("a", 1, false, 2, Err(Refusal::UnknownMemberId), "a member from before a restart"),
        ("a", 0, true, 2, Ok((2, Some(2))), "a join"),
        ("a", 2, false, 2, Ok((2, None)), "no change"),
        ("b", 0, true, 2, Ok((3, Some(2))), "a second member gets the same partitions"),
        ("c", 0, true, 2, Err(Refusal::GroupMaxSizeReached), "the group is full"),
        ("a", 2, false, 3, Ok((4, Some(3))), "the topic has grown"),
        ("a", 2, false, 3, Ok((4, Some(3))), "that reply was lost"),
        ("a", 4, false, 3, Ok((4, None)), "now it has arrived"),
        ("a", 2, false, 3, Err(Refusal::FencedMemberEpoch), "an old epoch"),
        ("b", -1, false, 3, Ok((-1, None)), "a leave"),
    ] {
        let request = ShareHeartbeat {
            member: member.into(),
            epoch,
            rack: None,
            client_id: String::new(),
            client_host: String::new(),
            names: has_names.then(|| Arc::new(["t".into(), "absent".into()].into())),
        };
        let context = ShareContext { catalog: &catalog(partitions), settings: settings(), max_size: 2, now: at(0) };
        let answered = group.heartbeat(&request, context).map(|(reply, step)| {
            group = step.next;
            (reply.epoch, reply.assignment.map(|topics| topics.iter().map(|topic| topic.indexes.len()).sum::<usize>()))
        });
        assert_eq!(answered, expected, "G-702: {rule}");
    }
    assert_eq!(group.deadline(), Some(45_000));
    assert_eq!([44_999, 45_000].map(|ms| group.expire(at(ms)).next.member_count()), [1, 0]);
}

#[test]
fn configs_are_validated_and_take_effect() {
    use crate::catalog::{AlterOp, ConfigAlteration};
    use crate::group::OffsetReset::ByDuration;
    let all = GroupSettings::defaults(&BROKER);
    for (key, value, expected) in [
        (
            "share.auto.offset.reset",
            "by_duration:P1DT1S",
            Some(GroupSettings { offset_reset: ByDuration { ms: 86_401_000 }, ..all }),
        ),
        ("share.auto.offset.reset", "by_duration:-PT1S", None),
        ("share.auto.offset.reset", "by_duration:P1M", None),
        ("share.delivery.count.limit", " 25", Some(GroupSettings { delivery_limit: 25, ..all })),
        ("share.delivery.count.limit", "26", None),
        (
            "share.session.timeout.ms",
            "3000",
            Some(GroupSettings { share_session_timeout_ms: 3_000, share_heartbeat_interval_ms: 1_000, ..all }),
        ),
        ("streams.num.standby.replicas", "9", None),
    ] {
        let change = ConfigAlteration { key: key.to_owned(), op: AlterOp::Set(value.to_owned()) };
        let altered = GroupOverrides::default().altered(vec![change], &BROKER);
        assert_eq!(altered.ok().map(|configs| configs.in_effect(&BROKER)), expected, "A-355 {key}={value}");
    }
}
