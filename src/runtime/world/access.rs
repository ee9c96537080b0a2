//! When a change of ACLs is published and answered, and what a crash or a full disk leaves of it.

use super::World;
use super::build::How;
use super::store::Mood;
use crate::engine::Refusal;
use crate::engine::access::tests::acl;
use crate::engine::access::{AclFilter, Principal};
use crate::runtime::access::AccessChange;
use crate::runtime::ledger::Needs;
use crate::runtime::post::{Command, LedgerLetter};
use crate::store::mem_disk::Cut;

fn create(topics: &[&str]) -> Command {
    let acls = topics.iter().map(|topic| acl(&format!("deny a Read topic {topic}"))).collect();
    Command::ChangeAccess(Principal::operator(), AccessChange::CreateAcls(acls))
}

fn topics(world: &World) -> Vec<&str> {
    world.owner.as_ref().unwrap().ledger.access().acls().map(|acl| acl.name.as_str()).collect()
}

#[test]
fn a_change_is_flushed_then_published_then_answered() {
    let mut world = World::new(How::default());
    // The repeat writes nothing, but its answer rests on the first commit.
    let asked = [(); 2].map(|()| {
        let to = world.ask(create(&["t"]));
        world.turn_ledger();
        to
    });
    assert!(!world.happened("access") && !world.happened("answer"));
    world.write_queued();
    for to in asked {
        assert!(world.when("access: 1 ACLs") < world.when(&format!("answer {}", to.0)));
    }
    world.ask(create(&["unanswered"]));
    world.turn_ledger();
    world.cut_and_restart(Cut::LoseAll, 0);
    assert_eq!(topics(&world), ["t"]);
}

#[test]
fn a_change_needs_the_disk_whatever_the_durability() {
    let mut world = World::new(How::default());
    let delete = Command::ChangeAccess(Principal::operator(), AccessChange::DeleteAcls(vec![AclFilter::default()]));
    for (command, needs) in [(create(&["t"]), Needs::Disk), (delete.clone(), Needs::Disk), (delete, Needs::AsSet)] {
        let request = LedgerLetter::Ask(world.reply(), command);
        assert_eq!(world.owner.as_mut().unwrap().turn(vec![request], world.now).unwrap().needs, needs);
    }
}

#[test]
fn a_change_that_finds_no_room_leaves_no_trace() {
    let mut world = World::new(How::default());
    world.fake().set(Mood::FullAbove(1));
    let large = world.ask(create(&["a", "b"]));
    world.ask(create(&["c"]));
    world.run_to_rest();
    assert_eq!(world.verdict(large), Err(Refusal::KafkaStorageError));
    assert!(world.happened("access: 1 ACLs"));
    assert_eq!(topics(&world), ["c"]);
    world.kill_and_restart();
    assert_eq!(topics(&world), ["c"]);
}
