//! The errors of a fenced producer (T-607, C-29) in every API and version of the classic protocol.

use oncelog_clock::Clock;
use oncelog_test_support::error_codes::{
    CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
    TRANSACTIONAL_ID_NOT_FOUND,
};

use super::{FREE, HELD, Scene};
use crate::process::child::until;
use crate::raw::Client;
use crate::raw::batch::{Batch, NOBODY, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::Member;

/// The reason why the producer was fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Why {
    /// Its transaction timed out.
    TimedOut,
    /// A second instance took over during its transaction.
    Replaced,
    /// A second instance took over while no transaction was open.
    ReplacedIdle,
    /// Its transactional id expired.
    Expired,
}

/// The expected error codes in the classic protocol (T-607, cases a to d and h).
struct Codes {
    produce: i16,
    add: i16,
    add_old: i16,
    stage: i16,
    init: i16,
    init_old: i16,
}

const FENCED: Codes = Codes {
    produce: INVALID_PRODUCER_EPOCH,
    add: PRODUCER_FENCED,
    add_old: INVALID_PRODUCER_EPOCH,
    stage: INVALID_PRODUCER_EPOCH,
    init: PRODUCER_FENCED,
    init_old: INVALID_PRODUCER_EPOCH,
};
const FORGOTTEN: Codes = Codes {
    produce: INVALID_PRODUCER_ID_MAPPING,
    add: INVALID_PRODUCER_ID_MAPPING,
    add_old: INVALID_PRODUCER_ID_MAPPING,
    stage: INVALID_PRODUCER_ID_MAPPING,
    init: 0,
    init_old: 0,
};

/// Sends every request with the old producer id and epoch, and checks the error codes.
fn check(client: &mut Client, id: &str, was: Pid, why: Why, codes: &Codes) {
    let nobody = Member::default();
    for version in 3..=9 {
        for part in [0, 1] {
            let said = client.produce_in(version, (FREE, part), Some(id), &Batch::transactional(was, 1, 1));
            assert_eq!(said.code, codes.produce, "T-607a, {why:?}, version {version}, partition {part}");
        }
    }
    for version in 0..=3 {
        let code = if version < 2 { codes.add_old } else { codes.add };
        assert_eq!(client.add_in(version, (id, was), &[(FREE, 0)]), code, "T-607b, {why:?}, version {version}");
        assert_eq!(client.add_offsets_in(version, (id, was), "group"), code, "T-607b, {why:?}, version {version}");
        let staged = client.stage_in(version, (id, was), "group", &nobody, (FREE, 0, 1));
        assert_eq!(staged, codes.stage, "T-607c, {why:?}, version {version}");
        for commit in [true, false] {
            assert_eq!(client.end_in(version, id, was, commit), code, "T-607d, {why:?}, version {version}");
        }
    }
    if why == Why::Expired {
        return;
    }
    for (version, code) in [(3, codes.init_old), (4, codes.init)] {
        assert_eq!(client.init_in(version, Some(id), was).0, code, "T-607h, {why:?}, version {version}");
    }
}

fn begin(client: &mut Client, id: &str) -> Pid {
    let owner = client.owner(id);
    assert_eq!(client.add_partitions(id, owner, &[(FREE, 0)]), [0]);
    assert_eq!(client.add_offsets(id, owner, "group"), 0);
    assert_eq!(client.produce(FREE, 0, Some(id), &Batch::transactional(owner, 0, 1)).code, 0);
    owner
}

#[test]
fn when_its_transaction_timed_out() {
    let (scene, clock) = Scene::by_hand();
    let mut client = scene.connect();
    let was = begin(&mut client, "id");
    clock.advance(60_001);
    until("it is aborted", || client.state_of("id").as_deref() == Ok("CompleteAbort"));
    assert_eq!(client.who("id"), Pid { epoch: was.epoch + 1, ..was }, "T-603");
    check(&mut client, "id", was, Why::TimedOut, &FENCED);
    // T-607i.
    assert_eq!(client.init_in(4, Some("id"), NOBODY), (0, Pid { epoch: was.epoch + 2, ..was }));
    check(&mut client, "id", was, Why::TimedOut, &FENCED);
}

#[test]
fn when_another_instance_came() {
    let scene = Scene::new();
    let mut client = scene.connect();
    let was = begin(&mut client, "open");
    let now = client.owner("open");
    assert_eq!(now, Pid { epoch: was.epoch + 2, ..was }, "T-140");
    check(&mut client, "open", was, Why::Replaced, &FENCED);
    let was = begin(&mut client, "idle");
    client.end_txn_surely("idle", was, true);
    let now = client.owner("idle");
    assert_eq!(now, Pid { epoch: was.epoch + 1, ..was }, "T-122");
    check(&mut client, "idle", was, Why::ReplacedIdle, &FENCED);
    // The new producer can write, and the old one's requests have changed nothing (P4).
    assert_eq!(client.add_partitions("idle", now, &[(FREE, 0)]), [0]);
    assert_eq!(client.produce(FREE, 0, Some("idle"), &Batch::transactional(now, 0, 1).values("new", 1)).code, 0);
    check(&mut client, "idle", was, Why::Replaced, &FENCED);
    client.end_txn_surely("idle", now, true);
    let shown = client.read_all(FREE, 0, Isolation::ReadCommitted);
    assert_eq!(shown.last().map(String::as_str), Some("new-0"), "P4");
    // T-607i: the fenced producer can initialize again as a new instance, which fences the other one.
    let again = client.owner("idle");
    check(&mut client, "idle", now, Why::ReplacedIdle, &FENCED);
    assert_eq!(again.epoch, now.epoch + 1);
}

/// T-612, T-613, T-119.
#[test]
fn when_its_id_was_forgotten() {
    const WEEK_MS: u32 = 604_800_000;
    let (scene, clock) = Scene::by_hand();
    let mut client = scene.connect();
    let was = begin(&mut client, "id");
    client.end_txn_surely("id", was, true);
    clock.advance(WEEK_MS - 1_000);
    clock.advance(60_000);
    until("it is forgotten", || {
        clock.advance(60_000);
        client.state_of("id") == Err(TRANSACTIONAL_ID_NOT_FOUND)
    });
    check(&mut client, "id", was, Why::Expired, &FORGOTTEN);
    let (code, new) = client.init_in(4, Some("id"), was);
    assert_eq!((code, new.epoch), (0, 0), "T-119");
    assert_ne!(new.id, was.id, "T-613");
}

/// T-607g: the producer sends requests while the markers of its abort are pending.
#[test]
fn while_its_abort_is_carried_out() {
    let (scene, clock) = Scene::by_hand();
    let mut client = scene.connect();
    let was = client.owner("id");
    assert_eq!(client.add_partitions("id", was, &[(HELD, 0), (FREE, 0)]), [0, 0]);
    assert_eq!(client.add_offsets("id", was, "group"), 0);
    scene.hold();
    clock.advance(60_001);
    until("it is decided", || client.state_of("id").as_deref() == Ok("PrepareAbort"));
    let now = Pid { epoch: was.epoch + 1, ..was };
    assert_eq!(client.who("id"), now, "T-603: shown at once");
    with_time(&clock, || {
        for version in 0..=3 {
            let fenced = if version < 2 { INVALID_PRODUCER_EPOCH } else { PRODUCER_FENCED };
            assert_eq!(client.add_in(version, ("id", was), &[(FREE, 1)]), CONCURRENT_TRANSACTIONS, "row b");
            assert_eq!(client.add_offsets_in(version, ("id", was), "group"), CONCURRENT_TRANSACTIONS, "row b");
            let staged = client.stage_in(version, ("id", was), "group", &Member::default(), (FREE, 0, 1));
            assert_eq!(staged, INVALID_PRODUCER_EPOCH, "row c");
            for commit in [true, false] {
                assert_eq!(client.end_in(version, "id", was, commit), fenced, "row d");
            }
        }
        for version in 3..=4 {
            assert_eq!(client.init_in(version, Some("id"), was).0, CONCURRENT_TRANSACTIONS, "row h");
            assert_eq!(client.init_in(version, Some("id"), NOBODY).0, CONCURRENT_TRANSACTIONS, "row i");
        }
        scene.release();
        until("it is over", || client.state_of("id").as_deref() == Ok("CompleteAbort"));
    });
    check(&mut client, "id", was, Why::TimedOut, &FENCED);
}

/// Advances the clock in small steps while `doing` runs.
fn with_time(clock: &Clock, doing: impl FnOnce()) {
    let done = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        let ticking = scope.spawn(|| {
            while !done.load(std::sync::atomic::Ordering::Relaxed) {
                clock.advance(100);
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(doing));
        done.store(true, std::sync::atomic::Ordering::Relaxed);
        ticking.join().unwrap();
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}
