//! A database that is away, refuses writes or fails over, while the cluster loses nothing.

use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use oncelog_test_support::servers::Postgres;

use super::fixture::{Cluster, JOURNAL};
use super::link::Link;
use super::load::Load;
use super::node::FOLLOWS;
use super::records::{self, Open, PAIRS, TICKS};
use super::{throughout, wait};
use crate::child::now;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::data::{Fetched, fetch_request, produce_request};
use crate::raw::{Client, Sent};

const NOT_LEADER: i16 = 6;
const CUT_OFF: &str = "cut off from the database";

/// Sends a record, and returns whether it is refused or the connection is closed, well before a client's timeout.
fn is_sent_away(client: &mut Client, lease: Duration) -> bool {
    let began = now();
    let is_turned_away = match client.try_call(9, &produce_request(TICKS, 0, None, Batch::plain(1).bytes())) {
        Ok(answer) => answer.responses[0].partition_responses[0].error_code == NOT_LEADER,
        Err(_) => true,
    };
    is_turned_away && began.elapsed() < 5 * lease
}

/// The clients at work, a transaction that is open, and a connection to the first broker.
struct Busy {
    load: Load,
    open: Open,
    client: Client,
    held: Option<Sent>,
}

impl Busy {
    fn on(cluster: &mut Cluster<'_>) -> Self {
        let (load, open) = (Load::start(cluster), cluster.pairs.begin());
        load.burst(Duration::from_millis(500));
        Self { load, open, client: Client::connect(cluster.nodes[0].process.address()), held: None }
    }

    /// The first broker must say why it is not ready. It gets a request that it cannot answer yet.
    #[track_caller]
    fn expect_outage(&mut self, cluster: &mut Cluster<'_>, reason: &str) {
        cluster.nodes[0].await_unready(CUT_OFF);
        self.held = Some(self.client.send(12, &fetch_request(PAIRS, 0, 0, ReadCommitted)));
        cluster.nodes[0].await_unready(reason);
        wait("a metric that shows it", || cluster.nodes[0].metric("leader") == 0.0);
        std::thread::sleep(cluster.lease() / 2);
    }

    /// The first broker must go on with its state and its connections.
    #[track_caller]
    fn expect_same_leader(mut self, cluster: &mut Cluster<'_>) {
        assert_eq!(cluster.leader(), 0);
        self.expect_response();
        self.finish(cluster);
        cluster.nodes[0].assert_first_life();
    }

    #[track_caller]
    fn expect_response(&mut self) {
        if let Some(held) = self.held.take() {
            assert_eq!(Fetched::of(&self.client.receive::<FetchRequest>(held)).code, 0);
        }
    }

    #[track_caller]
    fn finish(self, cluster: &mut Cluster<'_>) {
        cluster.pairs.commit(&self.open);
        cluster.pairs.check();
        self.load.finish();
    }
}

/// The database commits appends whose answers never arrive.
pub(super) fn lost_answers(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_database();
    cluster.start();
    let (busy, cuts) = (Busy::on(cluster), cluster.long_or(40, 10));
    for link in std::iter::repeat_n(Link::CutsAnswer, cuts).chain([Link::SwallowsAnswer]) {
        relay.set(link);
        cluster.pairs.commit_one();
        wait("a lost answer", || relay.link() == Link::Open);
    }
    wait("a failed append for each", || cluster.nodes[0].metric("failed_appends_total") > cuts as f64);
    busy.expect_same_leader(cluster);
    assert_eq!(cluster.nodes[0].metric("resent_groups_total"), 0.0);
}

/// Only the leader loses the database: first while it is alone, and then with a follower.
pub(super) fn cut_off(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_database();
    cluster.start();
    let mut busy = Busy::on(cluster);
    relay.set(Link::Silent);
    busy.expect_outage(cluster, CUT_OFF);
    relay.set(Link::Open);
    cluster.await_lead_of(0);
    busy.expect_response();
    busy.load.work();
    cluster.nodes[0].assert_first_life();

    cluster.follow(1);
    busy.client = Client::connect(cluster.nodes[0].process.address());
    relay.set(Link::Silent);
    cluster.nodes[0].await_unready(CUT_OFF);
    cluster.await_lead_of(1);
    assert!(is_sent_away(&mut busy.client, cluster.lease()), "an old connection is kept");
    assert_eq!(Client::connect(cluster.nodes[0].process.address()).fetch(PAIRS, 0, 0, ReadCommitted).code, NOT_LEADER);
    busy.load.work();
    relay.set(Link::Open);
    cluster.nodes[0].await_unready(FOLLOWS);
    busy.finish(cluster);
}

/// A request that waits for the database when the lease ends must not keep its client from the next leader.
pub(super) fn request_in_flight(cluster: &mut Cluster<'_>) {
    let relay = cluster.relay_database();
    cluster.start_both();
    let mut client = Client::connect(cluster.nodes[0].process.address());
    relay.set(Link::Silent);
    assert!(is_sent_away(&mut client, cluster.lease()), "a connection with a request in flight stays open");
    cluster.await_lead_of(1);
    assert_eq!(records::read(cluster.run, (TICKS, 0)), [""; 0]);
}

/// The primary is paused for longer than the brokers wait for an answer.
pub(super) fn silent(cluster: &mut Cluster<'_>) {
    let database = cluster.own_database();
    cluster.start_both();
    let mut busy = Busy::on(cluster);
    database.primary.pause();
    busy.expect_outage(cluster, "did not respond");
    cluster.nodes[1].await_unready("did not respond");
    database.primary.resume();
    busy.expect_same_leader(cluster);
}

pub(super) fn restart(cluster: &mut Cluster<'_>) {
    let mut database = cluster.own_database();
    cluster.start_both();
    let (mut busy, brief) = (Busy::on(cluster), cluster.pairs.begin_brief());
    database.primary.stop();
    busy.expect_outage(cluster, "refuses connections");
    cluster.nodes[1].await_unready("refuses connections");
    database.primary.start();
    // The checks end only when the brief transaction has expired.
    busy.expect_same_leader(cluster);
    assert_ne!(cluster.pairs.try_commit(&brief), 0);
}

pub(super) fn promoted_standby(cluster: &mut Cluster<'_>) {
    let mut database = cluster.own_database();
    cluster.start_both();
    let mut busy = Busy::on(cluster);
    database.primary.stop();
    busy.expect_outage(cluster, "is a standby");
    database.standby().promote();
    busy.expect_same_leader(cluster);
    cluster.nodes[0].await_saying("no synchronous standby");
    assert_eq!(cluster.nodes[0].metric("resent_groups_total"), 0.0, "the standby lacked confirmed frames");
}

pub(super) fn promoted_while_stopped(cluster: &mut Cluster<'_>) {
    promote_after_resignation(cluster, Link::Open, [1, 0]);
}

/// Without its last checkpoint, the journal ends as a lagging copy does at a hand-over.
pub(super) fn promoted_while_vacant(cluster: &mut Cluster<'_>) {
    promote_after_resignation(cluster, Link::Cut, [0, 1]);
}

/// `lines` counts those that tell of a move, and the warnings.
fn promote_after_resignation(cluster: &mut Cluster<'_>, to_bucket: Link, lines: [usize; 2]) {
    let mut database = cluster.own_database();
    let bucket = cluster.relay_bucket();
    cluster.start();
    bucket.set(to_bucket);
    let open = cluster.pairs.begin();
    cluster.nodes[0].process.terminate().unwrap();
    bucket.set(Link::Open);
    database.primary.stop();
    database.standby().promote();
    for _ in 0..2 {
        cluster.lead(0);
        let texts = ["has moved to another database server", "has been replaced since the last leader resigned"];
        assert_eq!(texts.map(|text| cluster.nodes[0].logged(text)), lines);
        cluster.nodes[0].process.terminate().unwrap();
    }
    cluster.lead(0);
    cluster.pairs.commit(&open);
    cluster.pairs.check();
}

/// A service withholds the function that gives the timeline, before the cluster exists and afterwards.
pub(super) fn hidden_timeline(cluster: &mut Cluster<'_>) {
    let check = |cluster: &Cluster<'_>| {
        let is_noted = || cluster.nodes[0].output(&["cluster", "doctor"], 0).contains("hides its timeline");
        assert!(!is_noted());
        cluster.sql("REVOKE EXECUTE ON FUNCTION pg_walfile_name FROM PUBLIC");
        assert!(is_noted());
        cluster.sql("GRANT EXECUTE ON FUNCTION pg_walfile_name TO PUBLIC");
    };
    check(cluster);
    cluster.start();
    check(cluster);
}

/// From here on the primary commits alone, as it does under a manager that falls back to asynchronous commits.
pub(super) fn leave_standby_behind(database: &mut Postgres) {
    database.primary.set("synchronous_standby_names", "");
    database.standby().stop();
}

/// Stops the primary, and promotes the standby that was left behind. Returns how many frames it lacks.
pub(super) fn fail_over_with_loss(database: &mut Postgres) -> i64 {
    let last = format!("SELECT max(number) FROM {JOURNAL}");
    let before: i64 = database.primary.sql(&last).parse().unwrap();
    database.primary.stop();
    database.standby().start();
    let lost = before - database.standby().sql(&last).parse::<i64>().unwrap();
    assert!(lost > 0, "the standby has every frame");
    database.standby().promote();
    lost
}

/// The lost frames span a checkpoint and a trim.
pub(super) fn loss_repaired(cluster: &mut Cluster<'_>) {
    let mut database = cluster.own_database();
    cluster.start_both();
    let busy = Busy::on(cluster);
    leave_standby_behind(&mut database);
    cluster.pairs.commit_one();
    cluster.checkpoint(0);
    busy.load.work();
    let lost = fail_over_with_loss(&mut database);
    let resent =
        |cluster: &Cluster<'_>| cluster.nodes.iter().map(|node| node.metric("resent_groups_total")).sum::<f64>();
    wait("frames that are sent again", || resent(cluster) > 0.0);
    let leader = cluster.leader();
    cluster.say(&format!("the standby lacked {lost} frames, and {} were counted as sent again", resent(cluster)));
    assert_eq!(cluster.nodes[leader].metric("halted"), 0.0);
    // A leader that dies before the new timeline is confirmed leaves its successor in doubt, which fences all clients.
    wait("the note of the new timeline", || cluster.nodes[leader].logged("the database's new timeline") > 0);
    cluster.pairs.commit_one();
    // A new process knows only what the database and the bucket have.
    cluster.nodes.iter_mut().for_each(|node| node.destroy());
    cluster.lead(0);
    busy.finish(cluster);
}

pub(super) fn read_only(cluster: &mut Cluster<'_>) {
    cluster.start_both();
    let mut busy = Busy::on(cluster);
    let (name, set) = (cluster.name, "default_transaction_read_only");
    cluster.administer(&format!("ALTER DATABASE \"{name}\" SET {set} = on"));
    cluster
        .administer(&format!("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = '{name}'"));
    busy.expect_outage(cluster, "is read-only");
    cluster.administer(&format!("ALTER DATABASE \"{name}\" RESET {set}"));
    busy.expect_same_leader(cluster);
}

/// A trigger answers every append as a server does that cannot extend a table.
pub(super) fn full(cluster: &mut Cluster<'_>) {
    cluster.start_both();
    cluster.sql(
        "CREATE TABLE public.is_full (); GRANT SELECT ON public.is_full TO oncelog;
        CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF EXISTS (SELECT FROM public.is_full) THEN RAISE disk_full; END IF; RETURN NEW; END $$",
    );
    for table in 0..3 {
        cluster.sql(&format!("CREATE TRIGGER refuse BEFORE INSERT ON oncelog.journal_{table} FOR EACH ROW EXECUTE FUNCTION public.refuse()"));
    }
    let mut busy = Busy::on(cluster);
    cluster.sql("INSERT INTO public.is_full DEFAULT VALUES");
    busy.expect_outage(cluster, "has a full disk");
    cluster.sql("DELETE FROM public.is_full");
    // The follower could read all along, so its claim is due, and either may be first.
    cluster.leader();
    busy.finish(cluster);
}

/// A session holds the lock that `pg_dump` takes.
pub(super) fn held_table(cluster: &mut Cluster<'_>) {
    const HOLD: &str =
        "LOCK oncelog.journal_0, oncelog.journal_1, oncelog.journal_2 IN ACCESS SHARE MODE; SELECT pg_sleep(600)";
    cluster.start();
    let busy = Busy::on(cluster);
    wait("a first trim", || cluster.journal().0 > 0);
    let holder = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'";
    let held = std::thread::scope(|scope| {
        let session = scope.spawn(|| cluster.servers.database.primary.sql_in(cluster.name, HOLD));
        wait("the lock", || cluster.sql(&format!("SELECT count(*) {holder}")) == "1");
        let held = cluster.journal();
        (0..4).for_each(|_| cluster.checkpoint(0));
        throughout(Duration::from_secs(cluster.long_or(5, 1)), || busy.load.work());
        wait("a warning that names the cause", || cluster.nodes[0].page("/readyz").contains("from pg_dump"));
        let grown = cluster.journal();
        cluster.sql(&format!("SELECT pg_terminate_backend(pid) {holder}"));
        assert!(session.join().unwrap().is_err(), "the lock ended early");
        assert!(grown.0 == held.0 && grown.1 > held.1, "the journal was {held:?}, and is {grown:?}");
        grown
    });
    wait("a journal without the frames that were held", || cluster.journal().0 > held.1);
    assert_eq!(cluster.nodes[0].metric("failed_appends_total"), 0.0);
    busy.expect_same_leader(cluster);
}
