//! Rounds with three brokers in network namespaces, which are killed, paused and cut off, as leaders and as followers.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use rustix::process::Signal;

use super::brokers::{greeted_clients, wake};
use super::fixture::Cluster;
use super::link::FaultyRelay;
use super::load::Load;
use super::network::{BUCKET, CLIENTS, DATABASE, Direction, Network};
use super::records::{self, Open, Steady};
use super::three::{ALL, id_of, others};
use super::wait;
use crate::child::now;
use crate::dice::Dice;

/// It outlasts a member's row, and a broker's wait for the database. TCP can take as long again to notice its end.
const LONG_FAULT: Duration = Duration::from_millis(5_600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Leader,
    Follower,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Peer {
    Brokers,
    Database,
    Bucket,
    Clients,
    Everything,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    Killed,
    Terminated,
    Paused,
    CutFrom(Peer),
    HandsOver,
    /// Both other brokers lose the database too.
    CutFromDatabaseWithAll,
}

type Fault = (Role, Harm);

fn faults() -> Vec<Fault> {
    let cuts = [Peer::Brokers, Peer::Database, Peer::Bucket, Peer::Clients, Peer::Everything].map(Harm::CutFrom);
    let of_any = [Harm::Killed, Harm::Terminated, Harm::Paused].into_iter().chain(cuts);
    let of_leader = [Harm::HandsOver, Harm::CutFromDatabaseWithAll].map(|harm| (Role::Leader, harm));
    of_any.flat_map(|harm| [(Role::Leader, harm), (Role::Follower, harm)]).chain(of_leader).collect()
}

/// What the rounds with one fault have done.
#[derive(Default)]
struct Tally {
    rounds: u32,
    dropped_packets: u64,
    /// The transactions that the crash test's clients committed while it lasted.
    commits: usize,
    /// From each fault that ends a lead until both other brokers name the next leader.
    take_overs: Vec<Duration>,
}

struct Rounds<'a, 'b> {
    cluster: &'a mut Cluster<'b>,
    network: &'a Network,
    load: Load,
    dice: Dice,
    tallies: BTreeMap<Fault, Tally>,
    /// The rounds that began with a follower that served consumers, and with a leader that had uploaded appends.
    loaded: [u32; 2],
}

/// One fault while it lasts.
struct Round {
    fault: Fault,
    victim: usize,
    direction: Direction,
    began: std::time::Instant,
    /// A transaction from before the fault.
    open: Open,
}

pub(super) fn rounds(cluster: &mut Cluster<'_>) {
    let network = Network::build();
    let database = FaultyRelay::at(DATABASE, cluster.servers.database.primary.port());
    let bucket = FaultyRelay::at(BUCKET, cluster.servers.bucket.port());
    cluster.make_three(Some(&network));
    cluster.set("CLUSTER__DATABASE", &cluster.url(&database.host()));
    cluster.set("CLUSTER__BUCKET_ENDPOINT", &format!("http://{}", bucket.host()));
    cluster.set("CLUSTER__LEASE_MS", "1000");
    cluster.set("CLUSTER__CHECKPOINT_INTERVAL_MS", "1500");
    cluster.start_three();
    let count = cluster.options.rounds.unwrap_or(cluster.long_or(200, 0)).max(faults().len().try_into().unwrap());
    let (load, dice) = (Load::start(cluster), Dice::new(cluster.options.seed, 1 << 42));
    let steady = Steady::start(cluster.run);
    let (first_group, began, mut deck) = (cluster.journal().0, now(), Vec::new());
    let mut rounds = Rounds { cluster, network: &network, load, dice, tallies: BTreeMap::new(), loaded: [0; 2] };
    for round in 1..=count {
        // No fault is drawn again before all others have been.
        if deck.is_empty() {
            deck = faults();
        }
        let drawn = rounds.dice.roll(deck.len().try_into().unwrap());
        rounds.play(round, deck.swap_remove(drawn.try_into().unwrap()));
        if round % 10 == 0 {
            let (seconds, summary) = (began.elapsed().as_secs_f32(), rounds.load.summary());
            rounds.cluster.pairs.check();
            rounds.cluster.say(&format!("round {round} after {seconds:.0} s: {summary}"));
        }
    }
    rounds.report();
    let Rounds { cluster, load, .. } = rounds;
    let leader = cluster.await_three();
    cluster.checkpoint(leader);
    wait("a trim of the journal", || records::tick(cluster.run) == 0 && cluster.journal().0 > first_group);
    cluster.nodes.iter_mut().for_each(|node| node.destroy());
    cluster.nodes.iter_mut().for_each(|node| node.process.spawn());
    cluster.await_three();
    cluster.pairs.check();
    cluster.say(&format!("rounds {count} large batches {} {}", steady.finish(), load.finish()));
}

impl Rounds<'_, '_> {
    fn play(&mut self, number: u32, fault: Fault) {
        self.cluster.run.history.lock().enter_round(number);
        self.cluster.await_three();
        let open = self.cluster.pairs.begin();
        self.load.burst(self.dice.ms(60, 300));
        // With the short lease, a busy machine can change the leader at any time.
        let (leader, follower) = (self.cluster.await_three(), usize::from(self.dice.permille(500)));
        let nodes = &self.cluster.nodes;
        self.loaded[0] += u32::from(others(leader).iter().any(|it| nodes[*it].metric("followed_partitions") > 0.0));
        self.loaded[1] += u32::from(nodes[leader].metric("bulk_bytes_total") > 0.0);
        let victim = if fault.0 == Role::Leader { leader } else { others(leader)[follower] };
        let directions = [Direction::Both, Direction::Both, Direction::Sent, Direction::Received];
        let direction = directions[usize::try_from(self.dice.roll(4)).unwrap()];
        let lasts = if self.dice.permille(80) { LONG_FAULT } else { self.dice.ms(300, 1_400) };
        let _story = Story(format!("round {number}: {fault:?} of node {}, {direction:?}, {lasts:?}", id_of(victim)));

        let is_paused_leader = fault == (Role::Leader, Harm::Paused);
        let address = self.cluster.nodes[victim].process.address();
        let waiting = is_paused_leader.then(|| greeted_clients(address));
        let (round, committed) = (Round { fault, victim, direction, began: now(), open }, self.load.committed());
        self.inflict(&round, follower);
        self.expect(&round);
        std::thread::sleep(lasts.saturating_sub(round.began.elapsed()));
        let tally = self.tallies.entry(fault).or_default();
        tally.rounds += 1;
        tally.commits += self.load.committed() - committed;
        match waiting {
            Some(clients) => wake(self.cluster, victim, clients, &round.open),
            None => self.mend(&round),
        }
        if !round.leaves_a_leader() {
            self.cluster.pairs.commit(&round.open);
        }
        self.load.work();
        self.load.check();
    }

    /// `asked` chooses the follower that is asked for a hand-over.
    fn inflict(&mut self, &Round { fault: (role, harm), victim, direction, .. }: &Round, asked: usize) {
        let node = &mut self.cluster.nodes[victim];
        match harm {
            Harm::Killed => node.destroy(),
            Harm::Terminated => node.process.terminate().unwrap(),
            Harm::Paused => node.process.signal(Signal::STOP),
            Harm::HandsOver => drop(self.cluster.nodes[others(victim)[asked]].output(&["cluster", "handover"], 0)),
            Harm::CutFromDatabaseWithAll => ALL.into_iter().for_each(|it| self.network.cut(it, &[DATABASE], direction)),
            // A follower needs the bucket only when it starts.
            Harm::CutFrom(Peer::Bucket) if role == Role::Follower => {
                self.network.cut(victim, &[BUCKET], direction);
                node.process.terminate().unwrap();
                node.process.spawn();
            }
            Harm::CutFrom(peer) => self.network.cut(victim, &self.addresses_of(peer, victim), direction),
        }
    }

    fn addresses_of(&self, peer: Peer, victim: usize) -> Vec<Ipv4Addr> {
        let brokers = others(victim).map(|node| self.network.hosts[node].address);
        match peer {
            Peer::Brokers => brokers.to_vec(),
            Peer::Database => vec![DATABASE],
            Peer::Bucket => vec![BUCKET],
            Peer::Clients => vec![CLIENTS],
            Peer::Everything => [&brokers[..], &[DATABASE, BUCKET, CLIENTS]].concat(),
        }
    }

    /// Checks what must happen while the fault lasts.
    fn expect(&mut self, round: &Round) {
        let Round { fault: (_, harm), victim, .. } = *round;
        if round.ends_the_lead() {
            self.cluster.await_successor(victim);
            self.tallies.entry(round.fault).or_default().take_overs.push(round.began.elapsed());
        }
        if round.leaves_a_leader() {
            self.cluster.pairs.commit(&round.open);
            self.cluster.pairs.commit_one();
        }
        match harm {
            Harm::CutFrom(Peer::Database | Peer::Everything) => self.cluster.nodes[victim].await_unready(""),
            Harm::CutFromDatabaseWithAll => self.cluster.nodes.iter_mut().for_each(|node| node.await_unready("")),
            Harm::CutFrom(Peer::Brokers | Peer::Bucket | Peer::Clients) => {}
            // A quick restart would hide clients that keep waiting for the broker that is gone.
            Harm::Killed | Harm::Terminated => return self.load.work(),
            Harm::Paused | Harm::HandsOver => return,
        }
        wait("a dropped packet", || self.network.dropped() > 0);
    }

    fn mend(&mut self, round: &Round) {
        let process = &mut self.cluster.nodes[round.victim].process;
        match round.fault.1 {
            Harm::Killed | Harm::Terminated => process.spawn(),
            Harm::Paused => process.signal(Signal::CONT),
            Harm::HandsOver => {}
            Harm::CutFrom(_) | Harm::CutFromDatabaseWithAll => {
                self.tallies.entry(round.fault).or_default().dropped_packets += self.network.dropped();
                self.network.heal();
            }
        }
    }

    /// Fails unless every fault has occurred.
    fn report(&mut self) {
        let [read, uploaded] = self.loaded;
        self.cluster
            .say(&format!("rounds with readers on followers {read}, and with appends through the bucket {uploaded}"));
        assert!(read > 0 && uploaded > 0);
        for fault @ (role, harm) in faults() {
            let tally = self.tallies.get_mut(&fault).filter(|tally| tally.rounds > 0);
            let Tally { rounds, dropped_packets, commits, take_overs } =
                tally.unwrap_or_else(|| panic!("{fault:?} has never occurred"));
            take_overs.sort();
            let times = take_overs.last().map(|longest| {
                format!("; next leader after {:.1?}, at most {longest:.1?}", take_overs[take_overs.len() / 2])
            });
            self.cluster.say(&format!(
                "{role:?} {harm:?}: rounds {rounds} dropped packets {dropped_packets} commits meanwhile {commits}{}",
                times.unwrap_or_default()
            ));
        }
    }
}

impl Round {
    fn ends_the_lead(&self) -> bool {
        let is_lost = match self.fault.1 {
            Harm::Killed | Harm::Terminated | Harm::Paused | Harm::HandsOver => true,
            Harm::CutFrom(peer) => matches!(peer, Peer::Database | Peer::Everything),
            Harm::CutFromDatabaseWithAll => false,
        };
        is_lost && self.fault.0 == Role::Leader
    }

    /// Whether clients are sure to reach a leader while the fault lasts. A broker that they cannot reach may lead.
    fn leaves_a_leader(&self) -> bool {
        !matches!(self.fault.1, Harm::CutFrom(Peer::Clients) | Harm::CutFromDatabaseWithAll)
    }
}

/// Says what was played if the round fails.
struct Story(String);

impl Drop for Story {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("   partitions: failed in {}", self.0);
        }
    }
}
