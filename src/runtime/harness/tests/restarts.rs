//! Recovery: pending markers are written first, open transactions are adopted or aborted, and timeouts restart.

use oncelog_config::Durability;
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::coordinator::offsets::OffsetLookup;
use oncelog_engine::group::GroupReply;
use oncelog_engine::{MemberClaim, Outcome, Producer, Refusal};
use oncelog_store::mem_disk::PowerCut;

use super::journal::{JOURNALS, with};
use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::{at, group};
use crate::messages::{Command, CommitOffsets};

#[test]
fn pending_markers_are_written_before_clients_are_served() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        harness.add("a", a, &[p, q]);
        harness.produce("a", (a, 0), p);
        harness.produce("a", (a, 0), q);
        harness.stage("a", a, "g", (q, 7));
        harness.send_end("a", a, Outcome::Commit);
        while !harness.happened("mark at") {
            harness.step_anything();
        }
        harness.write_queued();
        harness.turn_part(p);
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        let committed = [(a, Outcome::Commit, 1)];
        assert_eq!((harness.markers(p), harness.markers(q)), (committed.to_vec(), committed.to_vec()));
        assert!(harness.fake().load().pending_markers.is_empty(), "forgotten in the same commit");
        assert_eq!(harness.offset("g", q, true), OffsetLookup::At(at(7)));
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "the repeat succeeds");
    }
}

#[test]
fn a_repeated_marker_does_not_end_the_next_transaction_of_the_same_epoch() {
    for journal_bytes in JOURNALS {
        // Transaction n has its marker, but its pending row is not deleted yet. Transaction n+1 has the same epoch and
        // has written data. Recovery must not end n+1 with a repeat of n's marker.
        for first in [Outcome::Commit, Outcome::Abort] {
            let (mut harness, p, _, a) = ready(with(journal_bytes));
            harness.add("a", a, &[p]);
            harness.produce("a", (a, 0), p);
            let ended = harness.send_end("a", a, first);
            harness.run_until_reply(ended).expect("ended");
            let added = harness.send_add("a", a, &[p]);
            harness.turn_coordinator_with(1);
            harness.status(added).expect("added");
            let produced = harness.send_produce("a", (a, 1), p);
            harness.turn_part(p);
            harness.sync_part(p);
            let pending = harness.fake().load().pending_markers.len();
            // Only the rows that were flushed at the first reply survive.
            harness.cut_and_restart(PowerCut::LoseNothing, 0);
            assert_eq!(pending, 1, "the row waits for the next decision");
            let _ = produced;
            assert_eq!(harness.markers(p).len(), 1, "{first:?}");
            assert_eq!(harness.last_stable(p), 2, "n+1 is open");
            assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing, "and taken up again, its row was lost");
            assert_eq!(harness.end("a", a, Outcome::Abort), Ok(()));
            let visible = usize::from(first == Outcome::Commit);
            assert_eq!(harness.read_committed(p).len(), visible, "n as decided, n+1 aborted");
        }
    }
}

#[test]
fn a_decision_whose_row_outlives_it_does_not_hold_the_next_transaction() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.stage("a", a, "g", (q, 7));
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    let load = |harness: &Harness| {
        let groups = oncelog_config::Config::builtin().groups.config();
        let state = oncelog_engine::coordinator::CoordinatorState::load(harness.fake().load(), &groups, harness.now);
        (state.pending_decisions().count(), state.is_completing(&"a".into()))
    };
    assert_eq!(load(&harness), (1, true));
    harness.add("a", a, &[q]);
    assert_eq!(load(&harness), (1, false));
}

#[test]
fn logs_without_unfinished_transactions_are_opened_at_startup_only_after_a_power_cut() {
    let (mut harness, p, q, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    harness.add("a", a, &[q]);
    harness.run_for(2_000);
    let opened = |harness: &Harness| [p, q].map(|part| harness.parts[&part].lifecycle.is_loaded());
    for _ in 0..2 {
        harness.kill_and_restart();
        assert_eq!(opened(&harness), [false, true]);
        harness.cut_and_restart(PowerCut::LoseAll, 0);
        assert_eq!(opened(&harness), [true, true]);
        assert_eq!(harness.read_committed(p).len(), 1);
    }
}

#[test]
fn a_transaction_whose_row_was_lost_is_adopted() {
    for journal_bytes in JOURNALS {
        let (mut harness, p, q, a) = ready(with(journal_bytes));
        let added = harness.send_add("a", a, &[p, q]);
        harness.turn_coordinator();
        harness.status(added).expect("added");
        let produced = [harness.send_produce("a", (a, 0), p), harness.send_produce("a", (a, 0), q)];
        harness.turn_part(p);
        harness.turn_part(q);
        harness.sync_part(p);
        harness.sync_part(q);
        assert!(produced.iter().all(|to| !harness.has_reply(*to)), "the row is not flushed");
        harness.cut_and_restart(PowerCut::LoseNothing, 0);
        let described = harness.described("a");
        assert_eq!((described.state, described.parts), (KafkaTxnState::Ongoing, vec![p, q]));
        harness.produce("a", (a, 1), p);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!((harness.read_committed(p).len(), harness.read_committed(q).len()), (2, 1));
    }
}

#[test]
fn the_first_grant_waits_until_the_partition_is_stored_as_transactional() {
    let (mut harness, _, _, a) = ready(HarnessOptions::default());
    let p = harness.topic("new", 1)[0];
    let added = harness.send_add("a", a, &[p]);
    let ended = harness.send_end("a", a, Outcome::Abort);
    harness.turn_coordinator();
    assert!(!harness.has_reply(added) && !harness.happened(&format!("grant 1 to {}", p.0)));
    // The grant comes after the seal, and opens nothing.
    harness.write_queued();
    let late = harness.send_produce("a", (a, 0), p);
    harness.turn_part(p);
    assert_eq!(harness.produced(late), Err(Refusal::ConcurrentTransactions));
    harness.run_until_idle();
    assert_eq!((harness.status(added), harness.status(ended)), (Ok(()), Ok(())));
    assert_eq!(harness.last_stable(p), harness.high_watermark(p));
}

#[test]
fn no_producer_writes_before_the_first_grant_is_on_disk() {
    for same_turn in [false, true] {
        let (mut harness, _, _, a) = ready(HarnessOptions::default());
        let (b, c) = (harness.init("b"), harness.init("c"));
        let p = harness.topic("new", 1)[0];
        let first = harness.send_add("a", a, &[p]);
        if !same_turn {
            harness.turn_coordinator();
        }
        let second = harness.send_add("b", b, &[p]);
        let verified = harness.send_verify("b", b, p);
        harness.turn_coordinator();
        let waiting = [first, second, verified];
        assert!(waiting.iter().all(|to| !harness.has_reply(*to)), "same turn: {same_turn}");
        harness.write_queued();
        assert!(waiting.iter().all(|to| harness.status(*to) == Ok(())), "same turn: {same_turn}");
        let later = harness.send_add("c", c, &[p]);
        harness.turn_coordinator();
        assert_eq!(harness.status(later), Ok(()), "written, and the first one is on disk");
    }
}

#[test]
fn timeouts_count_again_after_a_restart() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let a = harness.init_with("a", 10_000);
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    harness.run_for(9_000);
    harness.kill_and_restart();
    harness.run_for(9_999);
    assert_eq!(harness.described("a").state, KafkaTxnState::Ongoing);
    harness.run_for(2);
    assert_eq!(harness.described("a").state, KafkaTxnState::CompleteAbort);
}

#[test]
fn an_open_transaction_goes_on_after_a_restart() {
    for sqlite in [false, true] {
        let options = HarnessOptions::default();
        let mut harness = if sqlite { Harness::on_sqlite(options) } else { Harness::new(options) };
        let p = harness.topic("t", 1)[0];
        let a = harness.init("a");
        harness.add("a", a, &[p]);
        harness.produce("a", (a, 0), p);
        harness.stage("a", a, "g", (p, 4));
        harness.member("h", "m-1");
        harness.kill_and_restart();
        assert_eq!(harness.produce("a", (a, 0), p), 0, "a batch sent again is stored once");
        harness.produce("a", (a, 1), p);
        assert_eq!(harness.offset("g", p, true), OffsetLookup::Unstable);
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
        assert_eq!(harness.read_committed(p).len(), 2);
        assert_eq!(harness.offset("g", p, true), OffsetLookup::At(at(4)));
        harness.kill_and_restart();
        assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()), "the repeat, over one more restart");
        assert_eq!(harness.init("a"), Producer { epoch: 1, ..a });
        assert_ne!(harness.init("b").id, a.id);
    }
}

#[test]
fn a_fenced_producer_stays_fenced_after_a_restart() {
    let (mut harness, p, _, a) = ready(HarnessOptions::default());
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    let taken = harness.send_init("a", 60_000);
    harness.run_until_idle();
    harness.take_reply(taken);
    let b = harness.init("a");
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    let zombie = harness.send_produce("a", (a, 1), p);
    let ended = harness.send_end("a", a, Outcome::Commit);
    harness.run_until_idle();
    assert_eq!(harness.produced(zombie), Err(Refusal::InvalidProducerEpoch));
    assert_eq!(harness.status(ended), Err(Refusal::ProducerFenced));
    harness.add("a", b, &[p]);
}

#[test]
fn an_orphan_is_closed_so_that_no_last_stable_offset_hangs_on_it() {
    // The rows are older than the log, so they lack a transaction that is open in it.
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let b = harness.init("b");
    harness.add("b", b, &[p]);
    assert_eq!(harness.end("b", b, Outcome::Abort), Ok(()));
    harness.run_for(2_000);
    let older = harness.fake().after_cut(harness.fake().may_keep().1);
    let c = harness.init("c");
    harness.add("c", c, &[p]);
    harness.produce("c", (c, 0), p);
    harness.db = crate::harness::Db::Fake(older);
    oncelog_store::this_boot::forget(&harness.disk).unwrap();
    harness.kill_and_restart();
    assert_eq!(harness.last_stable(p), harness.high_watermark(p));
    let closed = *harness.markers(p).last().unwrap();
    assert_eq!((closed.0, closed.1), (Producer { epoch: c.epoch + 1, ..c }, Outcome::Abort));
    assert_eq!(harness.read_committed(p).len(), 0);
}

#[test]
fn a_relaxed_broker_survives_a_kill() {
    let (mut harness, p, _, a) = ready(HarnessOptions { durability: Durability::Relaxed, ..HarnessOptions::default() });
    harness.add("a", a, &[p]);
    harness.produce("a", (a, 0), p);
    assert_eq!(harness.end("a", a, Outcome::Commit), Ok(()));
    harness.kill_and_restart();
    assert_eq!(harness.read_committed(p).len(), 1);
}

#[test]
fn a_group_is_as_it_was_after_a_restart_c_75() {
    for sqlite in [false, true] {
        let options = HarnessOptions::default();
        let mut harness = if sqlite { Harness::on_sqlite(options) } else { Harness::new(options) };
        let p = harness.topic("t", 1)[0];
        let claim = harness.member("g", "m-1");
        let old = MemberClaim { generation: claim.generation - 1, ..claim.clone() };
        let commit = |harness: &mut Harness, claim: &MemberClaim, offset| {
            let (group, claim, offsets) = (group("g"), claim.clone(), vec![(p, at(offset))]);
            let to = harness.send(Command::CommitOffsets(CommitOffsets {
                group,
                claim,
                offsets,
                retention_ms: None,
                knows_member_epochs: true,
            }));
            harness.run_until_idle();
            harness.status(to)
        };
        assert_eq!(commit(&mut harness, &claim, 7), Ok(()));
        harness.kill_and_restart();
        assert_eq!(harness.offset("g", p, true), OffsetLookup::At(at(7)));
        let beat = harness.send(Command::Heartbeat(group("g"), claim.clone()));
        harness.run_until_idle();
        let GroupReply::Heartbeat(beat) = harness.group_reply(beat) else { panic!("not a heartbeat") };
        assert!(commit(&mut harness, &old, 3).is_err(), "the old generation, sqlite {sqlite}");
        match beat {
            // Either the member goes on, or it is sent to join again and may not write meanwhile.
            Ok(()) => assert_eq!(commit(&mut harness, &claim, 8), Ok(())),
            Err(refusal) => {
                assert!(matches!(refusal, Refusal::UnknownMemberId | Refusal::RebalanceInProgress), "{refusal:?}");
                assert!(commit(&mut harness, &claim, 8).is_err());
                let again = harness.member("g", "m-2");
                assert!(again.generation > claim.generation);
                assert_eq!(commit(&mut harness, &again, 8), Ok(()));
            }
        }
        assert!(commit(&mut harness, &old, 3).is_err());
        assert_eq!(harness.offset("g", p, true), OffsetLookup::At(at(8)), "sqlite {sqlite}");
    }
}
