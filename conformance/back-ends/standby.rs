//! PostgreSQL with a synchronous standby.

use std::time::Duration;

use oncelog_backends::postgres::PostgresDatabase;
use oncelog_cluster::backend::{FramePosition, FrameRow, SharedJournal};
use oncelog_test_support::child::{eventually, now};
use oncelog_test_support::servers::{Postgres, Standby};

use crate::journal::{self, START, append, member, reset, successor};
use crate::{assert_says, check};

const WAITING: &str = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
const WRONG_DEFAULTS: [&str; 6] = [
    "client_min_messages = error",
    "synchronous_commit = off",
    "default_transaction_isolation = serializable",
    "statement_timeout = 300",
    "idle_session_timeout = 300",
    "search_path = nowhere",
];

pub(crate) fn all() {
    let mut servers = Postgres::start(Standby::Synchronous);
    let both = PostgresDatabase::new(&servers.url(), None).unwrap();
    journal::all(&|| both.journal());
    check("the servers are inspected, and a standby is refused", || facts(&mut servers));
    check("a canceled commit is not confirmed", || canceled_commit(&mut servers, &mut *both.journal(), Duration::ZERO));
    check("nor for a role whose defaults are all wrong", || {
        WRONG_DEFAULTS.iter().for_each(|it| drop(servers.primary.sql(&format!("ALTER ROLE oncelog SET {it}"))));
        canceled_commit(&mut servers, &mut *both.journal(), Duration::from_millis(600));
        servers.primary.sql("ALTER ROLE oncelog RESET ALL");
    });
    check("a stalled commit is given up, and not canceled", || stalled_commit(&mut servers, &mut *both.journal()));
    check("a promoted standby has every confirmed frame", || fail_over(&mut servers, &mut *both.journal()));
    check("an old primary that runs on is left by every connection", old_primary_runs_on);
    check("an old primary that comes back is passed over", old_primary_returns);
    check("a take-over does not happen on a server that the journal has left", claim_on_old_primary);
}

fn connection(servers: &Postgres) -> Box<dyn SharedJournal> {
    PostgresDatabase::new(&servers.url(), None).unwrap().journal()
}

fn old_primary_runs_on() {
    let mut servers = Postgres::start(Standby::Synchronous);
    let leader = PostgresDatabase::new(&servers.url(), None).unwrap();
    let (mut appends, mut control, mut follower) = (leader.journal(), leader.journal(), connection(&servers));
    reset(&mut *appends);
    assert_eq!((control.contains(START), follower.contains(START)), (Ok(true), Ok(true)));
    let claim = append(&mut *appends, START, 0);
    servers.standby().promote();
    assert_says(appends.append(claim, &successor(claim, 1, 0)), &["did not respond"]);
    let last = append(&mut *appends, claim, 0);
    assert_says(control.contains(last), &["replaced by another server"]);
    assert_eq!((control.contains(last), connection(&servers).contains(last)), (Ok(true), Ok(true)));
    assert_says(follower.announce(None, false), &["replaced by another server"]);
    assert_eq!(follower.contains(last), Ok(true));
}

fn old_primary_returns() {
    let mut servers = Postgres::start(Standby::Synchronous);
    reset(&mut *connection(&servers));
    servers.fail_over();
    let last = append(&mut *connection(&servers), START, 0);
    servers.primary.start();
    for standbys in ["*", ""] {
        servers.primary.set("synchronous_standby_names", standbys);
        assert_eq!(connection(&servers).bounds().unwrap().last, last);
        assert_eq!(
            PostgresDatabase::new(&servers.url(), None).unwrap().inspect().unwrap().host,
            servers.standby().host()
        );
    }
    let mut leader = connection(&servers);
    let last = append(&mut *leader, last, 0);
    servers.standby().stop();
    assert_says(leader.contains(last), &["closed the connection"]);
    assert_says(leader.contains(last), &["is an old primary", "refuses connections"]);
}

fn claim_on_old_primary() {
    let mut servers = Postgres::start(Standby::Synchronous);
    let mut follower = connection(&servers);
    reset(&mut *follower);
    servers.standby().promote();
    servers.primary.set("synchronous_standby_names", "");
    append(
        &mut *PostgresDatabase::new(&Postgres::url_of(&servers.standby().host()), None).unwrap().journal(),
        START,
        0,
    );
    let claim = successor(START, START.writer + 7, 0);
    assert_says(follower.append(START, &claim), &["replaced by another server"]);
    assert_eq!(follower.append(START, &claim), Ok(false));
}

fn facts(servers: &mut Postgres) {
    let standby_first = format!("{},{}", servers.standby().host(), servers.primary.host());
    let database = PostgresDatabase::new(&Postgres::url_of(&standby_first), None).unwrap();
    let facts = database.inspect().unwrap();
    assert!(facts.is_primary && !facts.is_read_only && facts.has_fsync && facts.may_create_schema, "{facts:?}");
    assert_eq!((facts.host, &*facts.synchronous_standby_names), (servers.primary.host(), "*"));
    assert_eq!(facts.synchronous_standbys, None);
    servers.primary.sql("GRANT pg_read_all_stats TO oncelog");
    assert_eq!(database.inspect().unwrap().synchronous_standbys, Some(1));
    assert!(database.journal().announce(None, false).unwrap().has_synchronous_standby);

    let standby = PostgresDatabase::new(&Postgres::url_of(&servers.standby().host()), None).unwrap();
    assert!(!standby.inspect().unwrap().is_primary);
    assert_says(standby.journal().identity(), &["is a standby", "cluster.database"]);
}

/// On a busy machine, a role's idle timeout can strike between the login and the statement that turns it off.
fn connect(journal: &mut dyn SharedJournal) {
    eventually("a connection", || journal.identity().ok());
}

/// The commit must still be waiting after `delay`, whatever timeout the role has.
fn canceled_commit(servers: &mut Postgres, journal: &mut dyn SharedJournal, delay: Duration) {
    connect(journal);
    reset(journal);
    std::thread::sleep(delay);
    let row = successor(START, 1, 0);
    servers.standby().pause();
    let outcome = std::thread::scope(|scope| {
        let appending = scope.spawn(|| journal.append(START, &row));
        servers.primary.wait_for(&format!("SELECT count(*) {WAITING}"), "1");
        std::thread::sleep(delay);
        assert_eq!(servers.primary.sql(&format!("SELECT pg_cancel_backend(pid) {WAITING}")), "t");
        appending.join().unwrap()
    });
    assert_says(outcome, &["warned during a commit"]);
    assert_eq!(servers.primary.sql("SELECT max(number) FROM oncelog.journal_0"), "1");
    servers.standby().resume();
    connect(journal);
    assert_eq!(journal.append(START, &row), Ok(false));
    append(journal, row.at, 0);
}

fn stalled_commit(servers: &mut Postgres, journal: &mut dyn SharedJournal) {
    reset(journal);
    let row = successor(START, 1, 0);
    servers.standby().pause();
    assert_eq!(journal.announce(Some(&member(1, 1, "")), false).unwrap().members.len(), 1);
    let began = now();
    assert_says(journal.append(START, &row), &["did not respond for 5 s"]);
    assert!((5..8).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    assert_eq!(servers.primary.sql(&format!("SELECT count(*) {WAITING}")), "1");
    assert_eq!(servers.primary.sql("SELECT max(number) FROM oncelog.journal_0"), "0");
    servers.standby().resume();
    eventually("the late commit", || journal.contains(row.at).unwrap().then_some(()));
    // The member has been silent for long enough to expire.
    assert_eq!(journal.announce(None, false).unwrap().members, []);
    let twin = member(1, 2, "");
    assert_eq!(journal.announce(Some(&twin), false).unwrap().members, [twin]);
}

fn fail_over(servers: &mut Postgres, journal: &mut dyn SharedJournal) {
    reset(journal);
    let last = (0..50).fold(START, |at, _| append(journal, at, 0));
    let before = journal.announce(None, false).unwrap().timeline;
    assert!(before.system != 0 && before.number != 0, "a plain role is told {before:?}");
    servers.primary.stop();
    assert_says(journal.contains(last), &["closed the connection"]);
    assert_says(journal.contains(last), &["is a standby", "refuses connections"]);
    servers.standby().promote();
    assert_eq!(journal.bounds().unwrap().last, last);
    append(journal, last, 0);
    let roster = journal.announce(None, false).unwrap();
    assert!(!roster.has_synchronous_standby);
    assert_eq!((roster.timeline.system, roster.timeline.number), (before.system, before.number + 1));
}

pub(crate) fn latency() {
    let servers = Postgres::start(Standby::Synchronous);
    let mut journal = PostgresDatabase::new(&servers.url(), None).unwrap().journal();
    reset(&mut *journal);
    let mut at = START;
    for (kib, count) in [(1, 5_000), (64, 1_000), (1_024, 200)] {
        let body = crate::objects::noise(kib << 10);
        let what = format!("append of {kib} KiB");
        measure(&what, count, || {
            let row = FrameRow { at: FramePosition { number: at.number + 1, ..at }, body: body.clone() };
            assert_eq!(journal.append(at, &row), Ok(true));
            at = row.at;
        });
    }
    measure("read that finds nothing", 1_000, || drop(journal.read(at).unwrap()));
    measure("read of 8 MiB", 20, || drop(journal.read(START).unwrap()));
    measure("contains", 200, || assert!(journal.contains(at).unwrap()));
    measure("bounds", 200, || assert_eq!(journal.bounds().unwrap().last, at));
    measure("identity", 200, || drop(journal.identity().unwrap()));
    measure("announce", 200, || drop(journal.announce(Some(&member(1, 1, "")), true).unwrap()));
}

fn measure(what: &str, count: usize, mut call: impl FnMut()) {
    let timed = |_| {
        let began = now();
        call();
        began.elapsed()
    };
    let mut times: Vec<Duration> = (0..count).map(timed).collect();
    times.sort();
    println!("{what}: median {:.2?}, p99 {:.2?}", times[count / 2], times[count * 99 / 100]);
}
