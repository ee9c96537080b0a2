//! AddPartitionsToTxn and AddOffsetsToTxn, versions 0 to 3 (T-210 to T-214, T-231, T-232).

use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_REQUEST, INVALID_TXN_STATE,
    OPERATION_NOT_ATTEMPTED, PRODUCER_FENCED, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION,
};

use super::Standing::{Deciding, Empty, Ongoing, Over, Unknown};
use super::{Claim, FREE, HELD, Scene, Standing};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};

/// The id's state, the sender, the error code in versions 0 and 1, and the code from version 2 on.
type Line = (Standing, Claim, i16, i16);

const LINES: &[Line] = &[
    // T-212.
    (Unknown, Claim::Owner, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    // This check precedes the comparisons below (T-020).
    (Deciding(true), Claim::Owner, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(false), Claim::Owner, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(true), Claim::Other, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(true), Claim::Lower, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(false), Claim::Higher, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Empty, Claim::Other, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Ongoing, Claim::Other, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Over(true), Claim::Other, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    // A higher epoch is refused like a lower one.
    (Empty, Claim::Lower, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Empty, Claim::Higher, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Ongoing, Claim::Lower, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Ongoing, Claim::Higher, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Over(false), Claim::Lower, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Over(false), Claim::Higher, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    // The current producer succeeds when no markers are pending.
    (Empty, Claim::Owner, 0, 0),
    (Ongoing, Claim::Owner, 0, 0),
    (Over(true), Claim::Owner, 0, 0),
    (Over(false), Claim::Owner, 0, 0),
];

type Ask = fn(&mut Client, i16, (&str, Pid)) -> i16;

/// The request adds either nothing new or something new.
const ASKS: [(&str, Ask); 4] = [
    ("a partition", |client, version, who| client.add_in(version, who, &[(FREE, 0)])),
    ("new partitions", |client, version, who| client.add_in(version, who, &[(FREE, 2), (FREE, 3)])),
    ("a group", |client, version, who| client.add_offsets_in(version, who, "group")),
    // T-232: the group is not looked up, so an empty name is accepted.
    ("a group nobody knows", |client, version, who| client.add_offsets_in(version, who, "")),
];

fn check(scene: &Scene, client: &mut Client, (version, (what, ask), line): &(i16, (&str, Ask), Line)) {
    let (standing, claim, old, new) = *line;
    let id = scene.fresh_id();
    let owner = scene.bring(client, &id, standing);
    let before = client.state_of(&id);
    let code = ask(client, *version, (&id, claim.of(owner)));
    assert_eq!(code, if *version < 2 { old } else { new }, "T-212, {what}, version {version}: {line:?}");
    let after = if code == 0 { Ok("Ongoing".to_owned()) } else { before };
    assert_eq!(client.state_of(&id), after, "{what}, version {version}: {line:?}");
}

#[test]
fn every_row() {
    let scene = Scene::new();
    scene.hold();
    for ask in ASKS {
        let lines: Vec<(i16, (&str, Ask), Line)> =
            (0..=3).flat_map(|version| LINES.iter().map(move |line| (version, ask, *line))).collect();
        scene.check_all(&lines, check);
    }
}

/// T-210, T-211, T-212, T-214: if one partition cannot be added, none is.
#[test]
fn checks_that_precede_the_coordinator() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let owner = client.owner("id");
    for version in 0..=3 {
        assert_eq!(client.add_in(version, ("", owner), &[(FREE, 0)]), INVALID_REQUEST, "row 1");
        assert_eq!(client.add_offsets_in(version, ("", owner), "group"), INVALID_REQUEST, "row 1");
        assert_eq!(client.add_in(version, ("id", owner), &[("none", 0)]), UNKNOWN_TOPIC_OR_PARTITION, "T-211");
        assert_eq!(client.add_in(version, ("id", owner), &[(FREE, 99)]), UNKNOWN_TOPIC_OR_PARTITION, "T-211");
        assert_eq!(
            client.add_in(version, ("id", owner), &[("__consumer_offsets", 0)]),
            TOPIC_AUTHORIZATION_FAILED,
            "T-211"
        );
    }
    assert_eq!(
        client.add_partitions("id", owner, &[(FREE, 0), (FREE, 99), (HELD, 0)]),
        [OPERATION_NOT_ATTEMPTED, UNKNOWN_TOPIC_OR_PARTITION, OPERATION_NOT_ATTEMPTED],
        "T-211"
    );
    assert_eq!(client.state_of("id").as_deref(), Ok("Empty"), "T-211: nothing was added");
    let batch = Batch::transactional(owner, 0, 1);
    assert_eq!(client.produce(FREE, 0, Some("id"), &batch).code, INVALID_TXN_STATE, "T-211: nothing was added");
}
