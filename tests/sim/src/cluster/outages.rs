//! The leader and any of its followers lose the database, a moment apart, and some followers cannot reach the leader.
//!
//! If all lack it and can say so, no broker sends its clients away, however long that lasts. Otherwise the leader does so
//! soon after its lease, and the followers without the database follow.

use oncelog_engine::Now;
use oncelog_runtime::cluster::CandidacyStep;

use super::Rates;
use super::members::{Member, TICK_MS, World};
use super::process::LEASE_MS;

/// The pause between a follower's reports.
const REPORT_MS: i64 = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    LacksDatabase,
    /// It lacks the database, and its reports are lost.
    CutOff,
    HasDatabase,
}

pub(super) fn run(seed: u64) {
    let mut world = World::new(seed, Rates::default());
    let mut members: Vec<Member> = (2..4).map(|node| world.member(node).expect("a follower")).collect();
    let fates = [(); 2].map(|()| match world.roll(6) {
        0 => Fate::CutOff,
        1 => Fate::HasDatabase,
        _ => Fate::LacksDatabase,
    });
    let is_shared = fates == [Fate::LacksDatabase; 2];
    let draw = |most_ms| world.cluster.borrow_mut().dice.ms(most_ms);
    let (began_ms, outage_ms) = (world.harness.now.mono_ms + LEASE_MS + draw(LEASE_MS), 3 * LEASE_MS + draw(30_000));
    // The leader is first in this list. A follower's calls hang while it lacks the database.
    let away = [(); 3].map(|()| began_ms + draw(REPORT_MS)..began_ms + outage_ms + draw(LEASE_MS / 4));
    let mut has_successor = false;
    while world.harness.now.mono_ms < began_ms + outage_ms + if is_shared { LEASE_MS } else { 0 } {
        world.skip(TICK_MS);
        let now = world.harness.now;
        let leadership = &world.leadership;
        if !away[0].contains(&now.mono_ms) && !has_successor {
            leadership.writer.confirm().unwrap();
            leadership.announce(&world.metrics).unwrap();
        }
        leadership.look_for_successor();
        leadership.check_lease();
        for mut member in std::mem::take(&mut members) {
            let at = usize::try_from(member.process.node).unwrap() - 1;
            let fate = fates[at - 1];
            if fate == Fate::HasDatabase || !away[at].contains(&now.mono_ms) {
                match member.candidate.step(now).unwrap() {
                    CandidacyStep::Follows(candidate, _) => member.candidate = candidate,
                    CandidacyStep::Leads(_) => {
                        assert_eq!(fate, Fate::HasDatabase, "a leader that waits is deposed");
                        has_successor = true;
                        continue;
                    }
                }
            }
            report(&world, &member, fate, now);
            member.membership.check_lease();
            let sends_away = member.membership.outage().is_some() && !member.membership.holds_requests();
            let is_late = fate != Fate::HasDatabase && now.mono_ms > began_ms + 3 * LEASE_MS;
            assert!(if is_shared { !sends_away } else { sends_away || !is_late }, "{fates:?}: follower at {now:?}");
            members.push(member);
        }
        let sends_away = leadership.outage().is_some() && !leadership.holds_requests();
        let is_late = now.mono_ms > began_ms + LEASE_MS + 1_000 && away[0].contains(&now.mono_ms);
        assert!(if is_shared { !sends_away } else { sends_away || !is_late }, "{fates:?}: leader at {now:?}");
    }
    let all_serve = world.leadership.outage().is_none() && members.iter().all(|it| it.membership.outage().is_none());
    assert!(all_serve || !is_shared, "a broker does not serve again");
}

/// Does what the tunnel's two ends do.
fn report(world: &World, Member { membership, process, .. }: &Member, fate: Fate, now: Now) {
    if now.mono_ms % REPORT_MS < TICK_MS
        && fate != Fate::CutOff
        && membership.lacks_database()
        && world.leadership.note_without_database(process.certificate())
    {
        membership.note_shared_outage(LEASE_MS);
    }
}
