//! Followers with node ids of their own, beside a leader that runs the real coordinator and logs.
//!
//! - No follower that may log clients in lacks an ACL whose creation was answered, and such an answer comes in time.
//! - A follower that has warmed its cache takes over and opens every log without a download.
//! - A broker that is gone stays listed for a while, also by a leader that has never seen it, and registered for a day.
//! - The format rises only on request, and only when all members know the new one.

use std::sync::Arc;

use oncelog_cluster::backend::MEMBER_MS;
use oncelog_cluster::{CacheWarmer, ClaimResult, FORMAT, JournalFollower};
use oncelog_config::Config;
use oncelog_engine::access::{Acl, Operation, PatternType, Permission, ResourceType};
use oncelog_engine::{Now, Outcome, SortedSet};
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{
    CandidacyStep, ClusterMembership, LINGER_MS, LeaderCandidate, Leadership, REGISTERED_MS,
};
use oncelog_runtime::harness::Harness;
use oncelog_runtime::messages::AccessChange;
use oncelog_runtime::messages::{Command, Reply};
use oncelog_store::StoreError;

use super::process::{LEASE_MS, Process};
use super::{Cluster, Rates, Shared};
use crate::sizes::small_options;

pub(super) const TICK_MS: i64 = 100;

pub(super) struct Member {
    pub(super) candidate: Box<LeaderCandidate>,
    pub(super) membership: Arc<ClusterMembership>,
    pub(super) process: Process,
    paused_until_ms: i64,
}

pub(super) struct World {
    pub(super) cluster: Shared,
    pub(super) harness: Harness,
    pub(super) leadership: Arc<Leadership>,
    pub(super) metrics: Arc<Metrics>,
}

/// Returns how many changes were answered while a member had a lease.
pub fn run(seed: u64) -> usize {
    warming(seed);
    formats(seed);
    lingering(seed);
    super::strictness::run(seed);
    super::making_way::run(seed);
    super::outages::run(seed);
    leases(seed)
}

impl World {
    pub(super) fn new(seed: u64, rates: Rates) -> Self {
        let mut cluster = Cluster::new(seed, rates);
        (cluster.limits.cache_bytes, cluster.has_sound_caches) = (1 << 30, true);
        let cluster = cluster.shared();
        let harness = Harness::on(small_options(), Cluster::db(&cluster));
        let (leadership, metrics) = (Self::leadership(&cluster), Metrics::new(&Config::builtin(), &[]).unwrap());
        Self { cluster, harness, leadership, metrics: Arc::new(metrics) }
    }

    fn leadership(cluster: &Shared) -> Arc<Leadership> {
        let mut cluster = cluster.borrow_mut();
        let writer = Arc::clone(&cluster.leader().writer);
        Arc::new(Leadership::new(writer, cluster.membership(), &Config::builtin().cluster))
    }

    pub(super) fn roll(&self, sides: u64) -> u64 {
        self.cluster.borrow_mut().dice.roll(sides)
    }

    fn process(&self, node: i32, format: u8) -> Process {
        let mut process = self.cluster.borrow_mut().process();
        (process.node, process.format) = (node, format);
        process
    }

    pub(super) fn skip(&mut self, ms: i64) {
        let Now { mono_ms, wall_ms } = self.harness.now;
        self.harness.now = Now { mono_ms: mono_ms + ms, wall_ms: wall_ms + ms };
        self.cluster.borrow().set_time(self.harness.now);
    }

    fn tick(&mut self) -> Now {
        self.skip(TICK_MS);
        self.leadership.writer.confirm().unwrap();
        self.harness.now
    }

    fn checkpoint(&self) {
        let mut cluster = self.cluster.borrow_mut();
        while cluster.leader().checkpoint.is_none() {
            cluster.leader().upkeep(true).unwrap();
        }
        while cluster.leader().checkpoint.is_some() {
            cluster.leader().upkeep(false).unwrap();
        }
    }

    /// Lets this follower claim, and recovers on it.
    fn take_over(&mut self, mut follower: JournalFollower, process: Process) {
        catch_up(&mut follower).unwrap();
        let Ok(ClaimResult::Won(writer)) = Box::new(follower).claim() else { panic!("a claim is lost") };
        let successor = self.cluster.borrow_mut().won(writer, process);
        self.cluster.borrow_mut().successor = Some(successor);
        self.harness.kill_and_restart();
        self.leadership = Self::leadership(&self.cluster);
    }

    pub(super) fn member(&self, node: i32) -> Option<Member> {
        let mut process = self.process(node, FORMAT);
        process.frames_per_read = self.cluster.borrow_mut().dice.pick(&[4, 6, usize::MAX]);
        let (follower, membership) =
            (JournalFollower::start(&process.setup()).ok()?, self.cluster.borrow().membership());
        let candidate = LeaderCandidate::new(
            follower,
            Arc::clone(&membership),
            Arc::new(Config::builtin()),
            Arc::clone(&self.metrics),
        );
        Some(Member { candidate, membership, process, paused_until_ms: 0 })
    }

    /// Steps, pauses or kills a member. One that is gone starts again sooner or later.
    fn step(&self, node: i32, member: Option<Member>, now: Now) -> Option<Member> {
        let Some(mut member) = member else { return (self.roll(10) == 0).then(|| self.member(node)).flatten() };
        match self.roll(100) {
            _ if now.mono_ms < member.paused_until_ms => {}
            0 => return None,
            1..4 => member.paused_until_ms = now.mono_ms + self.cluster.borrow_mut().dice.ms(4 * LEASE_MS),
            _ => match member.candidate.step(now) {
                Ok(CandidacyStep::Follows(candidate, _)) => member.candidate = candidate,
                Ok(CandidacyStep::Leads(_)) => panic!("a leader that lives is deposed by node {}", member.process.node),
                // Its row has expired during a pause, and a newer process has it.
                Err(StoreError::Deposed(why)) if why.contains("two processes") => return None,
                Err(error) => panic!("a follower fails: {error}"),
            },
        }
        Some(member)
    }

    fn create_acl(&mut self, number: usize) {
        let acl = Acl {
            resource_type: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: format!("t{number}"),
            principal: "User:a".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Deny,
        };
        let to = self.harness.send(Command::ChangeAccess(AccessChange::CreateAcls(vec![acl])));
        self.harness.run_until_idle();
        assert!(matches!(self.harness.take_reply(to), Reply::AclsCreated(_)));
    }
}

fn catch_up(follower: &mut JournalFollower) -> Result<(), StoreError> {
    while follower.poll()?.frames > 0 {}
    Ok(())
}

fn leases(seed: u64) -> usize {
    let mut world = World::new(seed, Rates { database_faults: 30, ..Rates::default() });
    let mut members = [2, 3].map(|node| world.member(node));
    // The group and the time of each change, and how many of them are answered.
    let (mut changes, mut answered, mut checked) = (Vec::<(i64, i64)>::new(), 0, 0);
    for _ in 0..400 {
        world.cluster.borrow_mut().inject_faults();
        let now = world.tick();
        if world.roll(8) == 0 {
            world.create_acl(changes.len());
            changes.push((world.leadership.writer.rules_frame(), now.mono_ms));
        }
        for (node, member) in (2..).zip(&mut members) {
            *member = world.step(node, member.take(), now);
        }
        world.leadership.announce(&world.metrics).unwrap();
        let before = answered;
        answered = changes.iter().take_while(|(group, _)| world.leadership.are_rules_in_force(*group)).count();
        if let Some((_, since_ms)) = changes.get(answered) {
            assert!(now.mono_ms - since_ms <= 2 * LEASE_MS + 15 * TICK_MS, "a change is not answered in time");
        }
        for Member { membership, process, .. } in members.iter().flatten().filter(|it| it.membership.has_lease()) {
            let known = membership.rules().expect("rules").access.acl_count();
            assert!(known >= answered, "node {} serves with {known} of {answered} answered ACLs", process.node);
            checked += answered - before;
        }
    }
    checked
}

fn warming(seed: u64) {
    let mut world = World::new(seed, Rates::default());
    let (parts, producer) = (world.harness.topic("t", 3), world.harness.init("a"));
    let process = world.process(2, FORMAT);
    let mut follower = JournalFollower::start(&process.setup()).unwrap();
    let (replicated_state, mut sequences) = (Arc::clone(follower.replicated_state()), [0; 3]);
    let mut warmer = CacheWarmer::new(Arc::clone(&replicated_state));
    for _ in 0..3 {
        for _ in 0..10 + world.roll(30) {
            let at = world.cluster.borrow_mut().dice.index(parts.len());
            world.harness.add("a", producer, &[parts[at]]);
            world.harness.produce("a", (producer, sequences[at]), parts[at]);
            sequences[at] += 1;
            let outcome = if world.roll(3) == 0 { Outcome::Abort } else { Outcome::Commit };
            assert_eq!(world.harness.end("a", producer, outcome), Ok(()));
        }
        world.checkpoint();
        world.tick();
        catch_up(&mut follower).unwrap();
        replicated_state.evict_down_to(0);
        while warmer.step().unwrap() > 0 {}
    }
    let misses = replicated_state.counts().misses;
    assert!(misses > 0, "warming has downloaded nothing");
    assert_eq!((warmer.step().unwrap(), replicated_state.counts().misses), (0, misses), "a warm cache is warmed again");
    world.take_over(follower, process);
    parts.iter().for_each(|part| world.harness.load(*part));
    assert_eq!(replicated_state.counts().misses, misses, "a warm follower downloads when it takes over");
}

fn lingering(seed: u64) {
    let mut world = World::new(seed, Rates::default());
    world.leadership.announce(&world.metrics).unwrap();
    // All brokers are down for a time, and another than the last leader starts first.
    let down_ms = world.cluster.borrow_mut().dice.ms(3 * LINGER_MS);
    world.skip(down_ms);
    let process = world.process(2, FORMAT);
    world.take_over(JournalFollower::start(&process.setup()).unwrap(), process);
    let began_ms = world.tick().mono_ms;
    while world.harness.now.mono_ms - began_ms <= LINGER_MS {
        world.leadership.announce(&world.metrics).unwrap();
        let listed: Vec<i32> = world.leadership.membership.view().lingering.iter().map(|member| member.node).collect();
        assert_eq!(listed == [1], world.harness.now.mono_ms - began_ms < LINGER_MS, "{listed:?}");
        (0..10).for_each(|_| _ = world.tick());
    }
    // The next leader neither lists it again, nor restarts its day of registration.
    world.skip(REGISTERED_MS / 2);
    let process = world.process(2, FORMAT);
    world.take_over(JournalFollower::start(&process.setup()).unwrap(), process);
    for registered in [&[1, 2][..], &[2]] {
        world.tick();
        (0..2).for_each(|_| world.leadership.announce(&world.metrics).unwrap());
        let view = world.leadership.membership.view();
        assert_eq!(
            (view.registered.iter().copied().collect::<SortedSet<i32>>(), view.lingering.len()),
            (registered.iter().copied().collect(), 0)
        );
        world.skip(REGISTERED_MS / 2);
    }
}

fn formats(seed: u64) {
    const NEXT: u8 = FORMAT + 1;
    let mut world = World::new(seed, Rates::default());
    let part = world.harness.topic("t", 1)[0];
    let start = |world: &World, node, format| {
        let process = world.process(node, format);
        let mut follower = JournalFollower::start(&process.setup())?;
        catch_up(&mut follower)?;
        follower.announce(Default::default())?;
        Ok::<_, StoreError>((follower, process))
    };
    // An upgrade of the brokers, its rollback, and the upgrade again.
    for (node, format) in [(2, NEXT), (3, FORMAT), (4, NEXT)] {
        let (follower, process) = start(&world, node, format).unwrap_or_else(|error| panic!("no rollback: {error}"));
        world.take_over(follower, process);
        world.harness.send_plain("a", part);
        world.harness.run_until_idle();
        if world.roll(2) == 0 {
            world.checkpoint();
        }
    }
    (0..MEMBER_MS / TICK_MS).for_each(|_| _ = world.tick());
    let (mut old, _) = start(&world, 3, FORMAT).unwrap();
    world.leadership.announce(&world.metrics).unwrap();
    assert!(world.leadership.upgrade().is_err_and(|why| why.contains("node 3")), "the format is raised too early");
    old.withdraw(old.replicated_state().writer_id()).unwrap();
    world.leadership.announce(&world.metrics).unwrap();
    assert_eq!(world.leadership.upgrade(), Ok(NEXT));
    world.tick();
    if world.roll(2) == 0 {
        world.checkpoint();
    }
    for stopped in [catch_up(&mut old), start(&world, 5, FORMAT).map(drop)] {
        assert!(stopped.is_err_and(|error| error.to_string().ends_with("start a newer release")));
    }
    let (follower, process) = start(&world, 6, NEXT).unwrap();
    world.take_over(follower, process);
    world.harness.load(part);
    assert_eq!(
        (world.leadership.writer.replicated_state().format(), world.harness.read_committed(part).len()),
        (NEXT, 3)
    );
}
