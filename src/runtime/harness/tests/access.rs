//! When a change of ACLs is published and acknowledged, and how a crash or a full disk affects it.

use oncelog_engine::Refusal;
use oncelog_engine::access::samples::acl;
use oncelog_store::mem_disk::PowerCut;

use crate::harness::Harness;
use crate::harness::build::HarnessOptions;
use crate::harness::store::DbMode;
use crate::messages::AccessChange;
use crate::messages::{Command, CoordinatorMessage};
use crate::owners::coordinator::FlushLevel;

fn create(topics: &[&str]) -> Command {
    let acls = topics.iter().map(|topic| acl(&format!("deny a Read topic {topic}"))).collect();
    Command::ChangeAccess(AccessChange::CreateAcls(acls))
}

fn topics(harness: &Harness) -> Vec<&str> {
    harness.owner.as_ref().unwrap().state.access().acls().map(|acl| acl.name.as_str()).collect()
}

#[test]
fn a_change_is_flushed_then_published_then_answered() {
    let mut harness = Harness::new(HarnessOptions::default());
    // The repeat writes nothing, but its reply depends on the first commit.
    let requested = [(); 2].map(|()| {
        let to = harness.send(create(&["t"]));
        harness.turn_coordinator();
        to
    });
    assert!(!harness.happened("access") && !harness.happened("reply"));
    harness.write_queued();
    for to in requested {
        assert!(harness.when("access: 1 ACLs") < harness.when(&format!("reply {}", to.0)));
    }
    harness.send(create(&["unanswered"]));
    harness.turn_coordinator();
    harness.cut_and_restart(PowerCut::LoseAll, 0);
    assert_eq!(topics(&harness), ["t"]);
}

#[test]
fn a_change_needs_the_disk_whatever_the_durability() {
    let mut harness = Harness::new(HarnessOptions::default());
    let delete = Command::ChangeAccess(AccessChange::DeleteAcls(vec![acl("deny a Read topic t")]));
    for (command, needs) in
        [(create(&["t"]), FlushLevel::Disk), (delete.clone(), FlushLevel::Disk), (delete, FlushLevel::Configured)]
    {
        let request = CoordinatorMessage::Request(harness.next_reply_to(), command.into());
        assert_eq!(
            harness.owner.as_mut().unwrap().turn(&mut vec![request], harness.now, &mut |_, _, _| None).unwrap().needs,
            needs
        );
    }
}

#[test]
fn a_change_on_a_full_disk_leaves_no_trace() {
    let mut harness = Harness::new(HarnessOptions::default());
    harness.fake().set(DbMode::FullAbove(1));
    let large = harness.send(create(&["a", "b"]));
    harness.send(create(&["c"]));
    harness.run_until_idle();
    assert_eq!(harness.status(large), Err(Refusal::KafkaStorageError));
    assert!(harness.happened("access: 1 ACLs"));
    assert_eq!(topics(&harness), ["c"]);
    harness.kill_and_restart();
    assert_eq!(topics(&harness), ["c"]);
}
