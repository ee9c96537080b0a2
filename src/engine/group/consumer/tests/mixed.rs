//! Migration, and classic members in a group of the consumer protocol.

use super::*;
use crate::group::{GroupType, LeavingMember};

impl Bench {
    /// Returns the reply as a generation, as partitions, as "ok", as an error, or as "parked".
    fn reply(&mut self, to: ReplyTo) -> String {
        let (refusal, text) = match self.replies.remove(&to) {
            None => (None, "parked".to_owned()),
            Some(GroupReply::Joined(joined)) if joined.leader == joined.member => {
                (joined.refusal, format!("{} leader", joined.generation))
            }
            Some(GroupReply::Joined(joined)) => (joined.refusal, joined.generation.to_string()),
            Some(GroupReply::Synced(synced)) => {
                let parts = super::super::embedded::assignment(&synced.assignment, &[], self.state.catalog()).unwrap();
                (synced.refusal, words(&self.by_topic(&parts)))
            }
            Some(GroupReply::Heartbeat(result)) => (result.err(), "ok".to_owned()),
            Some(GroupReply::Left(left)) => (left[0].refusal, "ok".to_owned()),
        };
        refusal.map_or(text, |refusal| refusal.to_string())
    }

    fn joins(&mut self, join: &JoinRequest) -> String {
        let to = self.join(join);
        self.reply(to)
    }

    fn rejoins(&mut self, member: &str, owned: &str) -> String {
        self.joins(&self.classic_join(member, "unused", "t", &self.parts(owned)))
    }

    fn syncs(&mut self, member: &str, generation: i32) -> String {
        let to = self.sync(claim(member, generation), Vec::new());
        self.reply(to)
    }

    fn beats(&mut self, member: &str, generation: i32) -> String {
        let to = self.classic_beat(&claim(member, generation));
        self.reply(to)
    }

    fn newcomer(&self, id: &str) -> JoinRequest {
        self.classic_join("", id, "t", &SortedSet::new())
    }
}

/// Returns a classic group at generation 1, whose member `old` has both partitions.
fn classic(change: impl FnOnce(&mut JoinRequest, &mut Vec<u8>)) -> Bench {
    let mut bench = Bench::new(2);
    let (mut join, mut assignment) = (bench.newcomer("old"), bench.assignment(&bench.parts("t0 t1")).to_vec());
    change(&mut join, &mut assignment);
    assert_eq!(bench.joins(&join), "1 leader");
    bench.sync(claim("old", 1), vec![("old".into(), assignment.into())]);
    bench
}

/// Returns a group at epoch 2, in which `old` has `t0` and `new` has `t1`.
fn mixed() -> Bench {
    let mut bench = classic(|_, _| {});
    assert_eq!(bench.says(joining("new", "t")), "2: ", "G-561");
    bench.restart();
    assert_eq!(bench.may_stage(&claim("old", 1), &bench.parts("t0 t1")), Ok(()), "it can commit what it has processed");
    assert_eq!([bench.beats("old", 1), bench.syncs("old", 1)], ["RebalanceInProgress"; 2], "G-563, G-564");
    assert_eq!([bench.rejoins("old", "t0 t1"), bench.syncs("old", 1)], ["1", "t0"], "G-562");
    assert_eq!(bench.says(beat("new", 2)), "2", "G-533");
    assert_eq!([bench.rejoins("old", "t0"), bench.syncs("old", 2), bench.beats("old", 2)], ["2", "t0", "ok"]);
    assert_eq!(bench.says(beat("new", 2)), "2: t1");
    assert_eq!(bench.may_stage(&claim("old", 1), &bench.parts("t1")), Err(Refusal::IllegalGeneration), "T-245");
    bench
}

fn with_user_data(assignor: &str, join: &mut JoinRequest, assignment: &mut Vec<u8>) {
    assignor.clone_into(&mut join.protocols[0].0);
    *assignment = vec![0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7];
}

#[test]
fn only_plain_consumers_are_converted() {
    type Change = fn(&mut JoinRequest, &mut Vec<u8>);
    let rows: [(Change, &str); 6] = [
        (|_, assignment| assignment.clear(), "2: t0"),
        (|join, _| "connect".clone_into(&mut join.protocol_type), "GroupIdNotFound"),
        (|join, _| join.protocols[0].1.truncate(7), "GroupIdNotFound"),
        (|_, assignment| assignment.truncate(9), "GroupIdNotFound"),
        (|join, assignment| with_user_data("stream", join, assignment), "GroupIdNotFound"),
        (|join, assignment| with_user_data("cooperative-sticky", join, assignment), "2: t0"),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        assert_eq!(classic(change).says(joining("new", "t")), expected, "G-561, row {row}");
    }
}

#[test]
fn a_conversion_during_a_rebalance_frees_no_partition_that_is_being_consumed() {
    let mut bench = classic(|_, _| {});
    bench.join(&bench.newcomer("second"));
    assert_eq!(bench.rejoins("old", "t0 t1"), "2 leader");
    // This join interrupts the rebalance, and the classic group forgets its assignments.
    let parked = bench.join(&bench.newcomer("third"));
    assert_eq!(bench.says(joining("a", "t")), "3: ");
    assert_eq!(bench.reply(parked), "RebalanceInProgress", "G-561");
    let group = bench.state.describe_consumer_group(&group()).unwrap();
    assert_eq!(group.members.iter().map(|member| words(&member.assigned)).collect::<Vec<_>>(), ["", "t0 t1", "", ""]);
}

#[test]
fn classic_requests_are_checked() {
    let new = mixed().newcomer("other");
    for (join, expected) in [
        (new.clone(), "3"),
        (JoinRequest { version: JoinVersion::V4, ..new.clone() }, "MemberIdRequired"),
        (JoinRequest { member: "issued".into(), ..new.clone() }, "3"),
        (mixed().classic_join("removed", "", "t", &mixed().parts("t1")), "UnknownMemberId"),
        (JoinRequest { session_timeout_ms: 1, ..new.clone() }, "InvalidSessionTimeout"),
        (JoinRequest { protocol_type: "connect".to_owned(), ..new.clone() }, "InconsistentGroupProtocol"),
        (JoinRequest { protocols: Vec::new(), ..new.clone() }, "InconsistentGroupProtocol"),
        (
            JoinRequest { protocols: vec![("range".to_owned(), new.protocols[0].1.clone())], ..new.clone() },
            "InconsistentGroupProtocol",
        ),
    ] {
        assert_eq!(mixed().joins(&join), expected, "G-562 {join:?}");
    }
    for (member, generation, expected) in [("new", 2, "UnknownMemberId"), ("old", 1, "IllegalGeneration")] {
        assert_eq!([mixed().beats(member, generation), mixed().syncs(member, generation)], [expected; 2], "G-563");
    }
}

#[test]
fn a_classic_member_that_does_not_follow_a_rebalance_is_removed() {
    for (rejoins, reason) in [(false, DepartureReason::DidNotRejoin), (true, DepartureReason::DidNotSync)] {
        let mut bench = mixed();
        bench.grow("t");
        assert_eq!(bench.beats("old", 2), "RebalanceInProgress", "G-522");
        if rejoins {
            assert_eq!(bench.rejoins("old", ""), "3");
        }
        bench.wait(REBALANCE_MS - 1);
        bench.beats("old", 2);
        assert_eq!(bench.departures, []);
        bench.wait(1);
        assert_eq!(bench.departures, [("old".to_owned(), reason)], "G-564");
    }
}

#[test]
fn the_group_becomes_classic_when_its_last_new_member_is_gone() {
    type Way = fn(&mut Bench);
    let ways: [Way; 3] = [
        |bench| assert_eq!(bench.says(beat("new", -1)), "-1"),
        |bench| {
            let leaving = [LeavingMember { member: "new".into(), instance: None, reason: None }];
            bench.ask(|state, to, now| state.leave(&group(), &leaving, to, now));
        },
        |bench| {
            bench.wait(SESSION_MS - 1);
            bench.beats("old", 2);
            bench.wait(1);
        },
    ];
    for (way, restarts) in ways.into_iter().flat_map(|way| [(way, false), (way, true)]) {
        let mut bench = mixed();
        way(&mut bench);
        if restarts {
            bench.restart();
        }
        assert_eq!(bench.group().group_type(), GroupType::Classic, "G-565");
        assert!(!bench.stored.keys().any(|key| matches!(key, RowKey::Member(..))));
        assert_eq!(bench.may_stage(&claim("old", 2), &bench.parts("t0")), Ok(()));
        assert_eq!(bench.may_stage(&claim("new", 2), &bench.parts("t1")), Err(Refusal::UnknownMemberId));
        assert_eq!([bench.beats("old", 2), bench.rejoins("old", "t0")], ["RebalanceInProgress", "3 leader"]);
    }
}

#[test]
fn it_becomes_classic_only_after_every_member_has_the_group_epoch() {
    let mut bench = classic(|_, _| {});
    assert_eq!([bench.says(joining("new", "t")), bench.says(beat("new", -1))], ["2: ", "-1"]);
    assert_eq!(bench.may_stage(&claim("old", 1), &bench.parts("t0 t1")), Ok(()), "G-565");
    assert_eq!([bench.beats("old", 1), bench.rejoins("old", "t0 t1")], ["RebalanceInProgress", "3"]);
    assert_eq!([bench.syncs("old", 3), bench.rejoins("old", "t0 t1")], ["RebalanceInProgress", "4 leader"]);
}

#[test]
fn a_static_member_changes_its_protocol_and_keeps_its_partitions() {
    let mut bench = classic(|join, _| join.instance = Some("i".into()));
    let request = |request: HeartbeatRequest| request.with(|sender| sender.instance = Some("i".into()));
    assert_eq!(bench.says(request(joining("new", "t"))), "1: t0 t1", "G-516");
    assert_eq!(bench.beats("old", 1), "UnknownMemberId");
    assert_eq!(bench.says(request(beat("new", -2))), "-2");
    assert_eq!(bench.joins(&JoinRequest { instance: Some("i".into()), ..bench.newcomer("back") }), "1");
    assert_eq!(bench.group().group_type(), GroupType::Classic, "G-565");
}

#[test]
fn an_empty_group_takes_the_type_of_its_next_member() {
    let mut bench = Bench::new(1);
    assert_eq!([bench.says(joining("a", "t")), bench.says(beat("a", -1))], ["2: t0", "-1"]);
    assert_eq!(bench.joins(&JoinRequest { session_timeout_ms: 1, ..bench.newcomer("old") }), "InvalidSessionTimeout");
    assert_eq!(bench.group().group_type(), GroupType::Consumer);
    assert_eq!(bench.joins(&bench.newcomer("old")), "4 leader", "G-513");
    bench.wait(SESSION_MS);
    bench.restart();
    assert_eq!(bench.says(joining("a", "t")), "6: t0", "G-513: no epoch is used twice");
}
