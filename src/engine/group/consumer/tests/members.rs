//! Members of the consumer protocol.

use super::*;
use crate::coordinator::CoordinatorLimits;
use crate::coordinator::OffsetKey;
use crate::coordinator::offsets::OffsetLookup;
use crate::txn::ConsumerOffset;

/// Returns a group in which `a` has been told to give up `t1`, which `b` waits for.
fn revoking() -> Bench {
    let mut bench = Bench::new(2);
    assert_eq!(bench.says(joining("a", "t")), "2: t0 t1");
    assert_eq!(bench.says(joining("b", "t")), "3: ", "G-533");
    assert_eq!(bench.says(beat("a", 2)), "2: t0", "G-532");
    bench
}

/// Returns a group at epoch 3, in which `a` has had `t0` since epoch 2, and `b` has `t1`.
fn stable() -> Bench {
    let mut bench = revoking();
    assert_eq!(bench.acks("a", 2, "t0"), "3");
    assert_eq!(bench.says(beat("b", 3)), "3: t1");
    bench
}

fn of_instance(request: HeartbeatRequest) -> HeartbeatRequest {
    request.with(|sender| sender.instance = Some("i".into()))
}

fn by_pattern(member: &str, pattern: &str) -> HeartbeatRequest {
    HeartbeatRequest { pattern: Some(pattern.into()), ..joining(member, "") }
}

#[test]
fn bad_heartbeats_are_refused() {
    let new = || joining("c", "t");
    let too_many = (0..=super::super::MAX_NAMES).map(|number| format!("t{number}")).collect::<Vec<_>>().join(" ");
    for (request, expected, rule) in [
        (joining("", "t"), "InvalidRequest", "G-512"),
        (new().with(|sender| sender.instance = Some("".into())), "InvalidRequest", "G-512"),
        (new().with(|sender| sender.rack = Some(String::new())), "InvalidRequest", "G-512"),
        (new().with(|sender| sender.rebalance_timeout_ms = None), "InvalidRequest", "G-512"),
        (HeartbeatRequest { owned: None, ..new() }, "InvalidRequest", "G-512"),
        (HeartbeatRequest { owned: Some(vec![(TopicId([1; 16]), vec![0])]), ..new() }, "InvalidRequest", "G-512"),
        (HeartbeatRequest { names: None, ..new() }, "InvalidRequest", "G-512"),
        (joining("c", &too_many), "InvalidRequest", "G-512"),
        (beat("a", -2), "InvalidRequest", "G-512"),
        (beat("a", -3), "InvalidRequest", "G-512"),
        (HeartbeatRequest { assignor: Some("sticky".to_owned()), ..new() }, "UnsupportedAssignor", "G-512"),
        (beat("c", 3), "UnknownMemberId", "G-514"),
        (beat("c", -1), "UnknownMemberId", "G-535"),
        (of_instance(beat("a", 3)), "UnknownMemberId", "G-516"),
        (beat("a", 4), "FencedMemberEpoch", "G-515"),
        (beat("a", 2), "FencedMemberEpoch", "G-515"),
        (by_pattern("c", "["), "InvalidRegularExpression", "G-542"),
        (by_pattern("c", "a)|(b"), "InvalidRegularExpression", "G-542"),
        (by_pattern("c", "(a{1000}){1000}"), "InvalidRegularExpression", "G-542"),
        (by_pattern("c", &"(a)".repeat(129)), "InvalidRegularExpression", "G-542"),
        (by_pattern("c", &"a".repeat(4_097)), "InvalidRegularExpression", "G-542"),
    ] {
        assert_eq!(stable().says(request.clone()), expected, "{rule} {request:?}");
    }
    assert_eq!(Bench::new(1).says(beat("a", 1)), "UnknownMemberId", "G-513");
    assert_eq!(Bench::new(1).says(beat("a", -1)), "GroupIdNotFound", "G-513");
}

#[test]
fn limits_refuse_only_what_is_new() {
    let mut bench = Bench::new(1);
    (0..CONFIG.max_size).for_each(|n| assert!(bench.send(joining(&format!("m{n}"), "t")).is_ok()));
    assert_eq!(bench.says(joining("more", "t")), "GroupMaxSizeReached", "G-513");
    bench.state = std::mem::take(&mut bench.state).with_limits(CoordinatorLimits { groups: 1, ..Default::default() });
    assert!(bench.send(joining("m0", "t")).is_ok());
    let (outcome, _) = bench.state.consumer_heartbeat(&"h".into(), &joining("a", "t"), &CONFIG, Now::default());
    assert!(matches!(outcome, HeartbeatOutcome::Refused(error) if error.refusal == Refusal::PolicyViolation));
    assert!(bench.state.rows().is_empty());
}

#[test]
fn a_partition_moves_only_after_its_owner_has_given_it_up() {
    for restarts in [false, true] {
        let mut bench = revoking();
        for (member, epoch, owned, expected, state) in [
            ("b", 3, Some(""), "3", "Reconciling"),
            ("a", 2, None, "2", "Reconciling"),
            ("a", 2, Some("t0 t1"), "2", "Reconciling"),
            ("b", 3, None, "3", "Reconciling"),
            ("a", 2, Some("t0"), "3", "Reconciling"),
            // The last response was lost.
            ("a", 2, Some("t0"), "3: t0", "Reconciling"),
            ("a", 2, Some("t0 t1"), "FencedMemberEpoch", "Reconciling"),
            ("b", 3, None, "3: t1", "Stable"),
            ("b", -1, None, "-1", "Reconciling"),
            ("a", 3, None, "4: t0 t1", "Stable"),
            ("a", -1, None, "-1", "Empty"),
        ] {
            if restarts {
                bench.restart();
            }
            let said = match owned {
                Some(owned) => bench.acks(member, epoch, owned),
                None => bench.says(beat(member, epoch)),
            };
            assert_eq!((&*said, bench.group().state_name()), (expected, state), "G-531 {member} {epoch} {owned:?}");
        }
    }
}

#[test]
fn a_heartbeat_writes_only_what_it_changes() {
    let mut bench = revoking();
    assert_eq!((bench.acks("a", 2, "t0"), bench.written), ("3".to_owned(), 1), "G-581");
    assert_eq!((bench.acks("a", 3, "t0"), bench.written), ("3".to_owned(), 0), "G-581");
    bench.create("u", 1);
    assert_eq!((bench.says(beat("a", 3)), bench.written), ("3".to_owned(), 0), "another topic");
    bench.wait(SESSION_MS);
    bench.state.delete_group(&group()).unwrap();
    bench.store(GroupEffects::default());
    assert!(!bench.stored.keys().any(|key| matches!(key, RowKey::Group(_) | RowKey::Member(..))), "G-465");
}

#[test]
fn members_that_miss_a_deadline_are_removed() {
    for restarts in [false, true] {
        let mut bench = revoking();
        if restarts {
            bench.wait(REBALANCE_MS - 1);
            bench.restart();
        }
        bench.wait(REBALANCE_MS - 1);
        assert_eq!(bench.acks("a", 2, "t0 t1"), "2", "a heartbeat does not extend the time to revoke");
        bench.wait(1);
        assert_eq!(bench.says(beat("a", 2)), "UnknownMemberId", "G-534");
        assert_eq!(bench.says(beat("b", 3)), "4: t0 t1");
        bench.wait(SESSION_MS - 1);
        assert_eq!(bench.group().state_name(), "Stable");
        bench.wait(1);
        let gone =
            [("a".to_owned(), DepartureReason::DidNotRevoke), ("b".to_owned(), DepartureReason::SessionTimedOut)];
        assert_eq!(bench.departures, gone, "G-534");
    }
}

#[test]
fn a_static_member_keeps_its_partitions_over_a_restart() {
    let mut bench = Bench::new(2);
    assert_eq!(bench.says(of_instance(joining("a", "t"))), "2: t0 t1");
    assert_eq!(bench.says(of_instance(joining("a", "t"))), "2: t0 t1", "G-516: its response was lost");
    assert_eq!(bench.says(of_instance(joining("c", "t"))), "UnreleasedInstanceId", "G-516");
    assert_eq!(bench.says(joining("b", "t")), "3: ");
    assert_eq!(bench.says(of_instance(beat("a", 2))), "2: t0");
    assert_eq!(bench.says(of_instance(beat("a", -2))), "-2");
    assert_eq!(bench.says(beat("b", 3)), "3: t1", "G-535: what it was revoking is free, and the rest is reserved");
    assert_eq!(bench.may_stage(&claim("a", 2), &bench.parts("t0")), Err(Refusal::StaleMemberEpoch));
    bench.restart();
    assert_eq!(bench.says(of_instance(joining("c", "t"))), "3: t0", "G-516: the epoch stays");
    assert_eq!(bench.says(of_instance(beat("a", 2))), "FencedInstanceId", "G-516");
    assert_eq!(bench.may_stage(&claim("a", 3), &bench.parts("t0")), Err(Refusal::UnknownMemberId));
    assert_eq!(bench.says(of_instance(beat("c", -2))), "-2");
    bench.wait(SESSION_MS - 1);
    assert_eq!(bench.says(beat("b", 3)), "3");
    bench.wait(1);
    assert_eq!(bench.says(beat("b", 3)), "4: t0 t1", "G-535");
}

#[test]
fn assignments_follow_the_topics() {
    for request in [joining("a", "t u"), by_pattern("a", "t|u")] {
        let mut bench = Bench::new(1);
        bench.create("tu", 1);
        assert_eq!(bench.says(request), "2: t0", "G-541, G-542");
        bench.create("u", 1);
        assert_eq!(bench.says(beat("a", 2)), "3: t0 u0", "G-522");
        bench.restart();
        assert_eq!(bench.says(beat("a", 3)), "3", "a restart moves nothing");
        bench.grow("t");
        bench.restart();
        assert_eq!(bench.says(beat("a", 3)), "4: t0 t1 u0", "G-522");
        bench.delete("t");
        bench.create("t", 1);
        assert_eq!(bench.says(beat("a", 4)), "4: u0", "the new topic is another one");
        assert_eq!(bench.acks("a", 4, "u0"), "5: t0 u0");
        let unsubscribe =
            HeartbeatRequest { names: Some(["u".into()].into()), pattern: Some("".into()), ..beat("a", 5) };
        assert_eq!(bench.says(unsubscribe), "5: u0", "G-541");
    }
}

#[test]
fn the_assignor_is_the_one_that_most_members_ask_for() {
    let mut bench = Bench::new(1);
    for (member, vote, expected) in
        [("a", None, "uniform"), ("b", Some("range"), "range"), ("c", Some("uniform"), "uniform"), ("c", None, "range")]
    {
        bench.send(HeartbeatRequest { assignor: vote.map(str::to_owned), ..joining(member, "t") }).unwrap();
        bench.restart();
        assert_eq!(bench.state.describe_consumer_group(&group()).unwrap().assignor.name(), expected, "G-524");
    }
}

#[test]
fn only_a_member_that_kept_a_partition_commits_with_an_old_epoch() {
    let stale = Err(Refusal::StaleMemberEpoch);
    for (is_stable, member, epoch, parts, expected) in [
        (false, "a", 2, "t0 t1", Ok(())),
        (true, "a", 3, "t0", Ok(())),
        (true, "a", 2, "t0", Ok(())),
        (true, "a", 2, "t1", stale),
        (true, "a", 2, "t0 t1", stale),
        (true, "a", 1, "t0", stale),
        (true, "a", 4, "t0", stale),
        (true, "a", -1, "t0", stale),
        (true, "b", 2, "t1", stale),
        (true, "c", 3, "t0", Err(Refusal::UnknownMemberId)),
    ] {
        let mut bench = if is_stable { stable() } else { revoking() };
        bench.restart();
        let (claim, parts) = (claim(member, epoch), bench.parts(parts));
        assert_eq!(bench.may_stage(&claim, &parts), expected, "T-245 {claim:?} {parts:?}");
        assert_eq!(bench.commit(&claim, &parts), expected, "O-610, O-612 {claim:?} {parts:?}");
    }
    let (mut bench, nobody) = (stable(), claim("", -1));
    assert_eq!(bench.may_stage(&nobody, &bench.parts("t0")), Ok(()), "T-245");
    assert_eq!(bench.commit(&nobody, &bench.parts("t0")), Err(Refusal::UnknownMemberId), "O-610");
    assert_eq!(bench.state.may_commit_without_epochs(&group(), &claim("a", 3)), Err(Refusal::UnsupportedVersion));
    for (member, epoch, expected) in [("a", 3, Ok(())), ("a", 2, stale), ("c", 3, Err(Refusal::UnknownMemberId))] {
        assert_eq!(bench.state.may_fetch_offsets(&group(), &claim(member, epoch)), expected, "O-627");
    }
}

#[test]
fn a_member_that_revokes_twice_in_one_epoch_commits_what_it_has_released_only_outside_transactions() {
    let mut bench = Bench::new(6);
    assert_eq!(bench.says(joining("a", "t")), "2: t0 t1 t2 t3 t4 t5");
    bench.says(joining("b", "t"));
    assert_eq!(bench.says(beat("a", 2)), "2: t0 t1 t2");
    bench.says(joining("c", "t"));
    assert_eq!(bench.acks("a", 2, "t0 t1 t2"), "2: t0 t1");
    assert_eq!(bench.says(beat("b", 3)), "4: t3 t4");
    let stale = Err(Refusal::StaleMemberEpoch);
    for (epoch, parts, staged, committed) in [
        (2, "t0 t1 t2", Ok(()), Ok(())),
        (2, "t3", stale, Ok(())),
        (2, "t0 t1 t2 t3 t4 t5", stale, Ok(())),
        (1, "t3", stale, stale),
        (3, "t0", stale, stale),
    ] {
        let (claim, parts) = (claim("a", epoch), bench.parts(parts));
        assert_eq!(bench.may_stage(&claim, &parts), staged, "T-245 {epoch} {parts:?}");
        assert_eq!(bench.commit(&claim, &parts), committed, "O-610 {epoch} {parts:?}");
    }
}

impl Bench {
    pub(in crate::group) fn commit(
        &mut self,
        claim: &MemberClaim,
        parts: &SortedSet<PartitionId>,
    ) -> Result<(), Refusal> {
        let position = || ConsumerOffset { offset: 1, leader_epoch: -1, metadata: String::new() };
        let offsets: Vec<_> = parts.iter().map(|part| (*part, position())).collect();
        let result = self.state.commit_offsets(&group(), claim, &offsets, None, self.now()).map(drop);
        self.store(GroupEffects::default());
        result
    }

    /// Expires offsets with a retention of a second, and returns the partitions that still have one.
    fn unexpired(&mut self) -> String {
        self.state.expire_offsets(1_000, self.now());
        self.store(GroupEffects::default());
        let has = |part: &PartitionId| {
            self.state.visible_offset(&OffsetKey { group: group(), part: *part }, false) != OffsetLookup::Absent
        };
        words(&self.by_topic(&self.parts("t0 u0").into_iter().filter(has).collect()))
    }
}

#[test]
fn offsets_stay_while_their_topic_is_subscribed() {
    for request in [joining("a", "t"), by_pattern("a", "t")] {
        let mut bench = Bench::new(1);
        bench.create("u", 1);
        bench.send(request).unwrap();
        bench.commit(&claim("a", 2), &bench.parts("t0 u0")).unwrap();
        bench.restart();
        let subscribed: Vec<_> = bench.parts("t0").into_iter().collect();
        assert_eq!(bench.state.delete_offsets(&group(), &subscribed), Ok(vec![Err(Refusal::GroupSubscribedToTopic)]));
        assert_eq!(bench.state.delete_group(&group()), Err(Refusal::NonEmptyGroup), "G-465");
        for (wait_ms, leaves, expected) in [(999, false, "t0 u0"), (1, true, "t0"), (999, false, "t0"), (1, false, "")]
        {
            bench.wait(wait_ms);
            assert_eq!(bench.unexpired(), expected, "O-644");
            if leaves {
                bench.send(beat("a", -1)).unwrap();
                bench.restart();
            }
        }
        assert!(!bench.stored.keys().any(|key| matches!(key, RowKey::Group(_) | RowKey::Member(..))), "O-644");
    }
}

#[test]
fn member_rows_are_dropped_if_an_earlier_release_has_used_the_group() {
    let mut bench = stable();
    let used = GroupRow { generation: 5, ..bench.group().consumer().unwrap().row() };
    bench.stored.insert(RowKey::Group(group()), RowValue::Group(used.encode()));
    bench.restart();
    assert!(bench.group().classic().is_some() && !bench.stored.keys().any(|key| matches!(key, RowKey::Member(..))));
}

#[test]
fn a_cut_or_extended_row_is_damaged() {
    for (key, value) in revoking().stored {
        let (RowKey::Member(_, id), RowValue::Member(body)) = (key, value) else { continue };
        assert!((0..body.len()).all(|length| MemberRow::decode(id.clone(), &body[..length]).is_none()));
        assert_eq!(MemberRow::decode(id, &[&body[..], &[0]].concat()), None);
    }
}
