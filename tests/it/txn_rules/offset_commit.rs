//! TxnOffsetCommit, versions 0 to 3 (T-241 to T-247), and OffsetFetch while offsets are staged (C-14, C-43).

use super::Standing::{Deciding, Empty, Ongoing, Over, Unknown};
use super::{Claim, FREE, HELD, Scene, Standing};
use crate::process::child::until;
use crate::raw::Client;
use crate::raw::txn::Member;

/// The id's state, the sender, the group, and the error code.
type Line = (Standing, Claim, &'static str, i16);

const LINES: &[Line] = &[
    // T-242, T-243: the coordinator's error codes are the same in every version.
    (Unknown, Claim::Owner, "group", INVALID_PRODUCER_ID_MAPPING),
    (Empty, Claim::Other, "group", INVALID_PRODUCER_ID_MAPPING),
    (Empty, Claim::Lower, "group", INVALID_PRODUCER_EPOCH),
    (Empty, Claim::Higher, "group", INVALID_PRODUCER_EPOCH),
    (Empty, Claim::Owner, "group", INVALID_TXN_STATE),
    (Ongoing, Claim::Other, "group", INVALID_PRODUCER_ID_MAPPING),
    (Ongoing, Claim::Lower, "group", INVALID_PRODUCER_EPOCH),
    (Ongoing, Claim::Higher, "group", INVALID_PRODUCER_EPOCH),
    (Ongoing, Claim::Owner, "another", INVALID_TXN_STATE),
    (Ongoing, Claim::Owner, "group", 0),
    (Over(true), Claim::Owner, "group", INVALID_TXN_STATE),
    (Over(false), Claim::Owner, "group", INVALID_TXN_STATE),
    (Over(true), Claim::Lower, "group", INVALID_PRODUCER_EPOCH),
    // The producer id and epoch are checked before the state (T-222).
    (Deciding(true), Claim::Owner, "group", CONCURRENT_TRANSACTIONS),
    (Deciding(false), Claim::Owner, "group", CONCURRENT_TRANSACTIONS),
    (Deciding(true), Claim::Other, "group", INVALID_PRODUCER_ID_MAPPING),
    (Deciding(true), Claim::Lower, "group", INVALID_PRODUCER_EPOCH),
    (Deciding(false), Claim::Higher, "group", INVALID_PRODUCER_EPOCH),
    // T-241: this error takes precedence.
    (Ongoing, Claim::Owner, "", INVALID_GROUP_ID),
    (Unknown, Claim::Owner, "", INVALID_GROUP_ID),
];

fn check(scene: &Scene, client: &mut Client, (version, line): &(i16, Line)) {
    let (standing, claim, group, code) = *line;
    let id = scene.fresh_id();
    let owner = scene.bring(client, &id, standing);
    let who = (id.as_str(), claim.of(owner));
    let said = client.stage_in(*version, who, group, &Member::default(), (FREE, 0, 7));
    assert_eq!(said, code, "T-243, version {version}: {line:?}");
}

#[test]
fn every_row() {
    let scene = Scene::new();
    scene.hold();
    let lines: Vec<(i16, Line)> = (0..=3).flat_map(|version| LINES.iter().map(move |line| (version, *line))).collect();
    scene.check_all(&lines, check);
}

/// T-241: unknown partitions are refused before the transaction is checked.
#[test]
fn unknown_partitions() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let nobody = Claim::Other.of(client.owner("id"));
    for version in 0..=3 {
        for at in [("none", 0, 1), (FREE, 99, 1)] {
            let said = client.stage_in(version, ("id", nobody), "group", &Member::default(), at);
            assert_eq!(said, UNKNOWN_TOPIC_OR_PARTITION, "version {version}: {at:?}");
        }
    }
}

/// The state of the group when an offset is staged for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Group {
    Absent,
    /// The group has a committed offset and no members.
    Simple,
    /// One member with its assignment.
    Stable,
    /// Like `Stable`, with an instance id.
    Static,
    /// One member without an assignment yet.
    Completing,
    /// One member, and a second that waits for it to rejoin.
    Preparing,
}

/// The claimed generation and member id, relative to the real ones.
#[derive(Debug, Clone, Copy)]
enum Says {
    Nothing,
    /// This generation without a member id.
    Generation(i32),
    /// The right member id and generation.
    Itself,
    /// The right member id, with this number added to its generation.
    Later(i32),
    /// A different member id with the right generation.
    Stranger,
    /// A different member id without a generation.
    StrangerOutside,
    /// An unknown instance id with the right member id.
    UnknownInstance,
    /// The right instance under another member's id.
    FencedInstance,
}

use Group::{Absent, Completing, Preparing, Simple, Stable, Static};
use Says::{FencedInstance, Generation, Itself, Later, Nothing, Stranger, StrangerOutside, UnknownInstance};
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, INVALID_GROUP_ID, INVALID_PRODUCER_EPOCH,
    INVALID_PRODUCER_ID_MAPPING, INVALID_TXN_STATE, REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID,
    UNKNOWN_TOPIC_OR_PARTITION, UNSTABLE_OFFSET_COMMIT,
};

/// T-244 in version 3.
const FENCING: &[(Group, Says, i16)] = &[
    (Absent, Nothing, 0),
    (Absent, StrangerOutside, 0),
    (Absent, Generation(0), ILLEGAL_GENERATION),
    (Absent, Generation(5), ILLEGAL_GENERATION),
    (Simple, Nothing, 0),
    (Simple, StrangerOutside, 0),
    (Simple, UnknownInstance, 0),
    (Simple, Generation(0), UNKNOWN_MEMBER_ID),
    (Simple, Stranger, UNKNOWN_MEMBER_ID),
    (Stable, Itself, 0),
    (Stable, Nothing, 0),
    (Stable, Later(1), ILLEGAL_GENERATION),
    (Stable, Later(-1), ILLEGAL_GENERATION),
    (Stable, Stranger, UNKNOWN_MEMBER_ID),
    (Stable, StrangerOutside, UNKNOWN_MEMBER_ID),
    (Stable, Generation(1), UNKNOWN_MEMBER_ID),
    (Stable, UnknownInstance, UNKNOWN_MEMBER_ID),
    (Static, Itself, 0),
    (Static, Nothing, 0),
    (Static, FencedInstance, FENCED_INSTANCE_ID),
    (Static, UnknownInstance, UNKNOWN_MEMBER_ID),
    (Static, Later(1), ILLEGAL_GENERATION),
    (Completing, Itself, 0),
    (Completing, Nothing, 0),
    (Completing, Later(1), ILLEGAL_GENERATION),
    (Completing, Stranger, UNKNOWN_MEMBER_ID),
    (Preparing, Itself, 0),
    (Preparing, Nothing, 0),
    (Preparing, Later(1), ILLEGAL_GENERATION),
    (Preparing, Stranger, UNKNOWN_MEMBER_ID),
];

/// Creates the group, and the connection of any member that is waiting to join.
fn make(scene: &Scene, client: &mut Client, id: &str, group: Group) -> (Member, Option<Client>) {
    let member = match group {
        Absent => return (Member::default(), None),
        Simple => {
            assert_eq!(client.offset_commit(id, &Member::default(), FREE, 0, 1), 0);
            return (Member::default(), None);
        }
        Static => client.join_alone(id, Some("instance")),
        Stable | Completing | Preparing => client.join_alone(id, None),
    };
    if group != Completing {
        client.sync_alone(id, &member);
    }
    if group != Preparing {
        return (member, None);
    }
    let mut other = scene.connect();
    let _: crate::raw::Sent = other.send(3, &Client::join_request(id, &Member::default()));
    // The member learns of the rebalance from its heartbeat.
    until("a rebalance", || client.heartbeat(id, &member) == REBALANCE_IN_PROGRESS);
    (member, Some(other))
}

fn said(member: &Member, says: Says) -> Member {
    let stranger = "stranger".to_owned();
    match says {
        Nothing => Member::default(),
        Generation(generation) => Member { generation, ..Member::default() },
        Itself => member.clone(),
        Later(by) => Member { generation: member.generation + by, ..member.clone() },
        Stranger => Member { id: stranger, instance: None, generation: member.generation.max(1) },
        StrangerOutside => Member { id: stranger, ..Member::default() },
        UnknownInstance => Member { instance: Some(stranger), ..member.clone() },
        FencedInstance => Member { id: stranger, ..member.clone() },
    }
}

fn check_fencing(scene: &Scene, client: &mut Client, line: &(Group, Says, i16)) {
    let (group, says, code) = *line;
    let id = scene.fresh_id();
    let group_id = format!("group of {id}");
    let (member, _waiting) = make(scene, client, &group_id, group);
    let owner = client.owner(&id);
    assert_eq!(client.add_offsets(&id, owner, &group_id), 0);
    let who = (id.as_str(), owner);
    assert_eq!(client.stage_in(3, who, &group_id, &said(&member, says), (FREE, 0, 7)), code, "T-244: {line:?}");
    let pending = client.offset_fetch(&group_id, FREE, 0, true).0;
    assert_eq!(pending, if code == 0 { UNSTABLE_OFFSET_COMMIT } else { 0 }, "X-93, T-821: {line:?}");
    for version in 0..=2 {
        let code = client.stage_in(version, who, &group_id, &Member::default(), (FREE, 0, 8));
        assert_eq!(code, 0, "T-244: old versions name nobody: {line:?}");
    }
    client.end_txn_surely(&id, owner, true);
    assert_eq!(client.offset_fetch(&group_id, FREE, 0, true), (0, 8), "T-247: the last one wins: {line:?}");
}

#[test]
fn members_are_fenced() {
    let scene = Scene::new();
    scene.check_all(FENCING, check_fencing);
}

/// C-14, C-43, T-247, T-821: only a commit moves the offset, and a fetch with `require_stable` must retry until the
/// end.
#[test]
fn offsets_move_with_a_commit_alone() {
    let mut scene = Scene::new();
    let mut client = scene.connect();
    let (group, nobody) = ("group", Member::default());
    let owner = client.owner("id");
    assert_eq!(client.offset_commit(group, &nobody, FREE, 0, 5), 0);
    for (commit, stage, before, after) in [(false, 8, 5, 5), (true, 9, 5, 9), (false, 4, 9, 9), (true, 2, 9, 2)] {
        assert_eq!(client.add_offsets("id", owner, group), 0);
        assert_eq!(client.txn_offset_commit("id", owner, group, &nobody, (FREE, 0, 77)), 0);
        assert_eq!(client.txn_offset_commit("id", owner, group, &nobody, (FREE, 0, stage)), 0);
        assert_eq!(client.offset_fetch(group, FREE, 0, true), (UNSTABLE_OFFSET_COMMIT, -1), "C-43");
        assert_eq!(client.offset_fetch(group, FREE, 0, false), (0, before), "C-43: the old one, unstable or not");
        client.end_txn_surely("id", owner, commit);
        for stable in [true, false] {
            assert_eq!(client.offset_fetch(group, FREE, 0, stable), (0, after), "C-14, commit {commit}");
        }
        scene.crash_and_start(|_| {});
        client = scene.connect();
        assert_eq!(client.offset_fetch(group, FREE, 0, true), (0, after), "P1, P2, commit {commit}");
    }
}

/// T-823: a plain commit made after the staging wins, regardless of the transaction's outcome.
#[test]
fn a_later_plain_commit_wins() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let (group, nobody) = ("group", Member::default());
    let owner = client.owner("id");
    assert_eq!(client.add_offsets("id", owner, group), 0);
    assert_eq!(client.txn_offset_commit("id", owner, group, &nobody, (FREE, 0, 8)), 0);
    assert_eq!(client.offset_commit(group, &nobody, FREE, 0, 3), 0, "T-248");
    assert_eq!(client.offset_fetch(group, FREE, 0, false), (0, 3), "T-248");
    client.end_txn_surely("id", owner, true);
    assert_eq!(client.offset_fetch(group, FREE, 0, true), (0, 3), "T-823, X-11");
}

/// Offsets become visible only with the markers, so a consumer that sees them also sees the transaction's records.
#[test]
fn decided_offsets_wait_for_the_markers() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let owner = client.owner("id");
    let nobody = Member::default();
    assert_eq!(client.add_partitions("id", owner, &[(HELD, 0)]), [0]);
    assert_eq!(client.add_offsets("id", owner, "group"), 0);
    assert_eq!(client.txn_offset_commit("id", owner, "group", &nobody, (FREE, 0, 8)), 0);
    scene.hold();
    assert_eq!(client.end_txn("id", owner, true), CONCURRENT_TRANSACTIONS);
    assert_eq!(client.offset_fetch("group", FREE, 0, true), (UNSTABLE_OFFSET_COMMIT, -1));
    assert_eq!(client.offset_fetch("group", FREE, 0, false), (0, -1));
    scene.release();
    until("the offset shows", || client.offset_fetch("group", FREE, 0, true) == (0, 8));
    assert_eq!(client.offset_fetch("group", FREE, 0, false), (0, 8));
}
