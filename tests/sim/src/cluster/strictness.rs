//! Brokers that enforce ACLs with different strictness start, lead, pause and die, while the database has errors and is
//! restored.
//!
//! - No broker leads that is less strict than the cluster has been, unless it has `cluster.relax_acls`.
//! - The cluster becomes as strict as all its live members, and no stricter than one of them.

use std::sync::Arc;

use oncelog_cluster::backend::MEMBER_MS;
use oncelog_cluster::{CheckpointRun, JournalFollower};
use oncelog_config::Config;
use oncelog_engine::Now;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{
    AclStrictness, CandidacyStep, ClusterMembership, LeaderCandidate, Leadership, PublishedSettings,
};
use oncelog_store::StoreError;

use super::process::LEASE_MS;
use super::{Cluster, KILLED, Rates};

const TICK_MS: i64 = 250;
const LEVELS: [AclStrictness; 4] =
    [AclStrictness::Off, AclStrictness::AllowsUnlisted, AclStrictness::Strict, AclStrictness::Strict];

enum Role {
    Down,
    Follows(Box<LeaderCandidate>, Arc<ClusterMembership>, Arc<Config>),
    Leads(Box<Leadership>),
}

struct World {
    cluster: Cluster,
    metrics: Arc<Metrics>,
    now: Now,
    /// How strict the cluster is according to what the database has confirmed.
    confirmed: AclStrictness,
}

pub(super) fn run(seed: u64) {
    let cluster = Cluster::new(seed, Rates { database_faults: 40, ..Rates::default() });
    let metrics = Arc::new(Metrics::new(&Config::builtin(), &[]).unwrap());
    let mut world = World { cluster, metrics, now: Now::default(), confirmed: AclStrictness::Off };
    let mut roles = [Role::Down, Role::Down, Role::Down];
    for _ in 0..400 {
        world.cluster.inject_faults();
        roles = world.tick(roles, None);
        if world.cluster.dice.once_in(40) {
            roles = world.outage(roles);
        }
        if world.cluster.dice.once_in(150) {
            roles = world.restore(roles);
        }
    }

    // Once only strict brokers run, the cluster is strict.
    world.cluster.calm();
    roles = world.restore(roles);
    for _ in 0..(4 * MEMBER_MS + 4 * LEASE_MS) / TICK_MS {
        roles = world.tick(roles, Some(AclStrictness::Strict));
    }
    assert_eq!(world.confirmed, AclStrictness::Strict, "the cluster does not become as strict as its members");
}

impl World {
    /// With `only`, no broker dies, and all that start are so strict.
    fn tick(&mut self, roles: [Role; 3], only: Option<AclStrictness>) -> [Role; 3] {
        self.now = Now { mono_ms: self.now.mono_ms + TICK_MS, wall_ms: self.now.wall_ms + TICK_MS };
        self.cluster.set_time(self.now);
        let mut node = 0;
        roles.map(|role| {
            node += 1;
            let dies = only.is_none() && self.cluster.dice.once_in(20);
            match role {
                Role::Down if only.is_some() || self.cluster.dice.once_in(8) => self.start(node, only),
                Role::Down => Role::Down,
                Role::Follows(..) if dies => Role::Down,
                Role::Follows(candidate, membership, config) => self.follow(candidate, membership, config),
                Role::Leads(leadership) => self.lead(leadership, dies),
            }
        })
    }

    /// All rows expire, and the leader is the first to reach the database again.
    fn outage(&mut self, roles: [Role; 3]) -> [Role; 3] {
        let has_announced = |role: &Role| matches!(role, Role::Leads(it) if !it.membership.view().members.is_empty());
        if !roles.iter().any(has_announced) {
            return roles;
        }
        self.now = Now { mono_ms: self.now.mono_ms + 2 * MEMBER_MS, wall_ms: self.now.wall_ms + 2 * MEMBER_MS };
        self.cluster.set_time(self.now);
        for role in roles.iter().filter(|role| has_announced(role)) {
            let Role::Leads(leadership) = role else { continue };
            let before = leadership.writer.replicated_state().strictness();
            drop(leadership.announce(&self.metrics));
            assert!(
                leadership.writer.replicated_state().strictness() <= before,
                "members are shut out after an outage"
            );
        }
        roles
    }

    fn start(&mut self, node: i32, only: Option<AclStrictness>) -> Role {
        let strictness = only.unwrap_or_else(|| self.cluster.dice.pick(&LEVELS));
        let (settings, mut process) =
            (Arc::new(PublishedSettings { strictness, ..PublishedSettings::default() }), self.cluster.process());
        process.node = node;
        process.settings = Some(Arc::clone(&settings));
        let Ok(follower) = JournalFollower::start(&process.setup()) else { return Role::Down };
        let mut config = Config::builtin();
        config.cluster.relax_acls = self.cluster.dice.once_in(5);
        let (membership, config) =
            (Arc::new(ClusterMembership::new(self.cluster.timing.clone(), settings)), Arc::new(config));
        let candidate =
            LeaderCandidate::new(follower, Arc::clone(&membership), Arc::clone(&config), Arc::clone(&self.metrics));
        Role::Follows(candidate, membership, config)
    }

    fn follow(
        &mut self,
        candidate: Box<LeaderCandidate>,
        membership: Arc<ClusterMembership>,
        config: Arc<Config>,
    ) -> Role {
        match candidate.step(self.now) {
            Ok(CandidacyStep::Follows(candidate, _)) => Role::Follows(candidate, membership, config),
            Ok(CandidacyStep::Leads(writer)) => {
                let own = membership.settings().strictness;
                assert!(own >= self.confirmed || config.cluster.relax_acls, "{own:?} leads after {:?}", self.confirmed);
                // Its first group lowers the cluster, and may be stored although its answer is lost.
                self.confirmed = self.confirmed.min(own);
                Role::Leads(Box::new(Leadership::new(writer, membership, &config.cluster)))
            }
            Err(StoreError::Broken(_) | StoreError::Deposed(_)) => Role::Down,
            Err(error) => panic!("a follower fails: {error}"),
        }
    }

    /// A leader dies right after a confirmed group, which no later one shows to be confirmed.
    fn lead(&mut self, leadership: Box<Leadership>, dies: bool) -> Role {
        let replicated_state = Arc::clone(leadership.writer.replicated_state());
        let before = replicated_state.strictness();
        if leadership.announce(&self.metrics).and_then(|()| leadership.writer.confirm()).is_err() {
            return Role::Down;
        }
        self.confirmed = replicated_state.strictness();
        let has_risen = self.confirmed > before;
        for member in leadership.membership.view().members.iter().filter(|_| has_risen) {
            assert!(member.settings().unwrap().strictness >= self.confirmed, "node {} is shut out", member.node);
        }
        if dies || has_risen && self.confirmed < AclStrictness::Strict {
            leadership.writer.end(KILLED);
            return Role::Down;
        }
        Role::Leads(leadership)
    }

    /// Stops all brokers, and restores the cluster if its leader can take a checkpoint first.
    fn restore(&mut self, roles: [Role; 3]) -> [Role; 3] {
        for role in roles {
            let Role::Leads(leadership) = role else { continue };
            let writer = Arc::clone(&leadership.writer);
            let taken = CheckpointRun::begin(&writer).and_then(|mut checkpoint| {
                while checkpoint.step(&writer)?.is_none() {}
                Ok(())
            });
            writer.end(KILLED);
            if taken.is_ok() {
                self.cluster.restore(None);
            }
        }
        [Role::Down, Role::Down, Role::Down]
    }
}
