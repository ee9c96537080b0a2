//! Time in which the broker stands still (T-615).

use oncelog_engine::Outcome;
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::pauses::{BrokerStall, PauseCause};

use super::ordering::ready;
use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::requests::group;

/// The coordinator has its turns meanwhile, as it does while it waits for a disk or a database.
fn stall(harness: &mut Harness, cause: PauseCause, ms: i64) {
    let stall = BrokerStall { cause, since_mono_ms: harness.now.mono_ms };
    for _ in 0..ms / 200 {
        harness.advance(200);
        harness.owner.as_mut().unwrap().note_stalls(harness.now, [stall]);
        harness.turn_coordinator();
    }
    harness.owner.as_mut().unwrap().note_stalls(harness.now, []);
}

fn has_members(harness: &Harness) -> bool {
    harness.coordinator().groups.get(&group("g")).is_some_and(|group| !group.is_empty())
}

#[test]
fn a_transaction_and_a_session_outlive_a_pause_and_then_have_their_time_left() {
    for (cause, ms) in [(PauseCause::Disk, 12_000), (PauseCause::Database, 600_000)] {
        let (mut harness, p, _, _) = ready(HarnessOptions::default());
        let [alive, dead] = ["alive", "dead"].map(|id| harness.init_with(id, 5_000));
        harness.member("g", "member");
        harness.add("alive", alive, &[p]);
        harness.add("dead", dead, &[p]);
        stall(&mut harness, cause, ms);
        harness.stand_still(ms);
        harness.run_for(2_999);
        assert_eq!(harness.end("alive", alive, Outcome::Commit), Ok(()), "{cause:?}");
        assert_eq!((harness.described("dead").state, has_members(&harness)), (KafkaTxnState::Ongoing, true));
        harness.run_for(2);
        assert_eq!(harness.described("dead").state, KafkaTxnState::CompleteAbort, "{cause:?}");
        harness.run_for(60_000);
        assert!(!has_members(&harness), "{cause:?}");
    }
}

#[test]
fn pauses_without_end_do_not_keep_a_transaction_open() {
    let (mut harness, p, _, _) = ready(HarnessOptions::default());
    let dead = harness.init_with("dead", 5_000);
    harness.add("dead", dead, &[p]);
    for expected in [[KafkaTxnState::Ongoing; 4].as_slice(), &[KafkaTxnState::CompleteAbort]].concat() {
        stall(&mut harness, PauseCause::Disk, 30_000);
        harness.run_until_idle();
        assert_eq!(harness.described("dead").state, expected);
    }
}
