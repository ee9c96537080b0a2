//! EndTxn (T-251 to T-254), including its responses while markers are pending.

use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, INVALID_REQUEST, INVALID_TXN_STATE,
    PRODUCER_FENCED, TRANSACTIONAL_ID_NOT_FOUND,
};

use super::Standing::{Deciding, Empty, Ongoing, Over, Unknown};
use super::{Claim, FREE, HELD, PARTS, Scene, Standing};
use crate::process::child::until;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;

const COMMIT: bool = true;
const ABORT: bool = false;
const VERSIONS: [i16; 4] = [0, 1, 2, 3];

/// The id's state, the sender, the outcome, the error code in versions 0 and 1, and the code from version 2 on.
type Line = (Standing, Claim, bool, i16, i16);

const LINES: &[Line] = &[
    // T-253 step 3: the id must exist.
    (Unknown, Claim::Owner, COMMIT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Unknown, Claim::Owner, ABORT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    // The producer id is checked first (step 4), then the epoch (step 5), then the state.
    (Empty, Claim::Other, COMMIT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Ongoing, Claim::Other, COMMIT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Deciding(COMMIT), Claim::Other, COMMIT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Over(COMMIT), Claim::Other, COMMIT, INVALID_PRODUCER_ID_MAPPING, INVALID_PRODUCER_ID_MAPPING),
    (Empty, Claim::Lower, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Empty, Claim::Higher, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Ongoing, Claim::Lower, COMMIT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Ongoing, Claim::Higher, COMMIT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Deciding(ABORT), Claim::Lower, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Deciding(ABORT), Claim::Higher, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Over(ABORT), Claim::Lower, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    (Over(ABORT), Claim::Higher, ABORT, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED),
    // For the current producer, the result depends on the state (step 7).
    (Empty, Claim::Owner, COMMIT, INVALID_TXN_STATE, INVALID_TXN_STATE),
    (Empty, Claim::Owner, ABORT, INVALID_TXN_STATE, INVALID_TXN_STATE),
    (Deciding(COMMIT), Claim::Owner, COMMIT, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(COMMIT), Claim::Owner, ABORT, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(ABORT), Claim::Owner, COMMIT, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Deciding(ABORT), Claim::Owner, ABORT, CONCURRENT_TRANSACTIONS, CONCURRENT_TRANSACTIONS),
    (Over(COMMIT), Claim::Owner, COMMIT, 0, 0),
    (Over(COMMIT), Claim::Owner, ABORT, INVALID_TXN_STATE, INVALID_TXN_STATE),
    (Over(ABORT), Claim::Owner, COMMIT, INVALID_TXN_STATE, INVALID_TXN_STATE),
    (Over(ABORT), Claim::Owner, ABORT, 0, 0),
];

fn check(scene: &Scene, client: &mut Client, (version, line): &(i16, Line)) {
    let (standing, claim, commit, old, new) = *line;
    let id = scene.fresh_id();
    let owner = scene.bring(client, &id, standing);
    let code = client.end_in(*version, &id, claim.of(owner), commit);
    assert_eq!(code, if *version < 2 { old } else { new }, "T-253, version {version}: {line:?}");
    // A refused request changes nothing.
    let shown = match standing {
        Unknown => Err(TRANSACTIONAL_ID_NOT_FOUND),
        Empty => Ok("Empty"),
        Ongoing => Ok("Ongoing"),
        Deciding(COMMIT) => Ok("PrepareCommit"),
        Deciding(ABORT) => Ok("PrepareAbort"),
        Over(COMMIT) => Ok("CompleteCommit"),
        Over(ABORT) => Ok("CompleteAbort"),
    };
    assert_eq!(client.state_of(&id), shown.map(str::to_owned), "version {version}: {line:?}");
}

#[test]
fn every_row() {
    let scene = Scene::new();
    scene.hold();
    let lines: Vec<(i16, Line)> =
        VERSIONS.iter().flat_map(|version| LINES.iter().map(|line| (*version, *line))).collect();
    scene.check_all(&lines, check);
}

/// An empty id is refused (T-253 step 1), and an open transaction ends with the requested outcome (T-254).
#[test]
fn an_open_transaction_ends_as_asked() {
    let scene = Scene::new();
    let mut client = scene.connect();
    for version in VERSIONS {
        let nobody = Claim::Other.of(scene.bring(&mut client, "x", Unknown));
        assert_eq!(client.end_in(version, "", nobody, COMMIT), INVALID_REQUEST, "T-253 step 1, version {version}");
        for (commit, state) in [(COMMIT, "CompleteCommit"), (ABORT, "CompleteAbort")] {
            let id = scene.fresh_id();
            let owner = scene.bring(&mut client, &id, Ongoing);
            assert_eq!(client.end_retrying_in(version, &id, owner, commit).error_code, 0, "version {version}, {state}");
            assert_eq!(client.state_of(&id).as_deref(), Ok(state));
        }
    }
}

/// A version, an outcome and a transactional id. Each version has its own partition.
type Held = (i16, bool, String);

/// Both decisions of a version write to the same partitions.
fn begin(client: &mut Client, (version, _, id): &Held) {
    let owner = client.owner(id);
    let parts = [(HELD, i32::from(*version)), (FREE, i32::from(*version))];
    assert_eq!(client.add_in(*version, (id, owner), &parts), 0);
    for (topic, part) in parts {
        let batch = Batch::transactional(owner, 0, 1).values(id, 1);
        assert_eq!(client.produce(topic, part, Some(id), &batch).code, 0, "{id}");
    }
}

fn ask_while_held(client: &mut Client, (version, commit, id): &Held) {
    let owner = client.who(id);
    let mut end = |commit| client.end_in(*version, id, owner, commit);
    assert_eq!(end(*commit), CONCURRENT_TRANSACTIONS, "the decision stands, its marker does not: {id}");
    assert_eq!(end(*commit), CONCURRENT_TRANSACTIONS, "the same again: {id}");
    assert_eq!(end(!*commit), CONCURRENT_TRANSACTIONS, "the other one: {id}");
    assert_eq!(end(!*commit), CONCURRENT_TRANSACTIONS, "and again: {id}");
}

fn ask_when_over(client: &mut Client, (version, commit, id): &Held) {
    // The transaction completes without another request.
    let over = if *commit { "CompleteCommit" } else { "CompleteAbort" };
    until(over, || client.state_of(id).as_deref() == Ok(over));
    let owner = client.who(id);
    let mut end = |commit| client.end_in(*version, id, owner, commit);
    assert_eq!(
        [end(!*commit), end(*commit), end(*commit), end(!*commit)],
        [INVALID_TXN_STATE, 0, 0, INVALID_TXN_STATE],
        "{id}"
    );
}

/// While markers are pending, both outcomes get CONCURRENT_TRANSACTIONS. Afterwards the first outcome succeeds and the
/// other gets INVALID_TXN_STATE (T-020, T-253).
#[test]
fn a_decision_stands_while_its_markers_are_held_back() {
    let scene = Scene::new();
    let lines: Vec<Held> = (VERSIONS.iter())
        .flat_map(|version| [COMMIT, ABORT].map(|commit| (*version, commit, format!("{version}-{commit}"))))
        .collect();
    scene.check_all(&lines, |_, client, line| begin(client, line));
    scene.hold();
    scene.check_all(&lines, |_, client, line| ask_while_held(client, line));
    let mut client = scene.connect();
    for part in 0..PARTS {
        let held = client.fetch(HELD, part, 0, Isolation::ReadCommitted);
        assert_eq!(held.last_stable, 1, "P3: nothing undecided is shown");
    }
    scene.release();
    scene.check_all(&lines, |_, client, line| ask_when_over(client, line));
    for topic in [HELD, FREE] {
        for (part, version) in (0..PARTS).zip(VERSIONS) {
            let shown = client.read_all(topic, part, Isolation::ReadCommitted);
            assert_eq!(shown, ["first-0".to_owned(), format!("{version}-true-0")], "P2, {topic}-{part}");
        }
    }
}
