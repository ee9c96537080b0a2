//! What a broker finds out about a server that works, but not as it should.

use oncelog_backends::postgres::PostgresDatabase;
use oncelog_cluster::backend::FrameRow;
use oncelog_cluster::findings::{DatabaseNeeds, ServiceFinding};
use oncelog_test_support::child::eventually;
use oncelog_test_support::servers::{Pooler, Postgres, PostgresServer, Standby};

use crate::journal::{START, append, reset};
use crate::{assert_says, check};

const EXAMPLE: &str = include_str!("../../helm/oncelog/examples/cloudnativepg.yaml");
/// The example is played at this fraction of its sizes.
const SCALE: u64 = 64;
/// The example's volume holds a journal of this size too.
const JOURNAL_MIB: u64 = 2_048;

pub(crate) fn all() {
    let mut servers = Postgres::start(Standby::None);
    let database = PostgresDatabase::new(&servers.url(), None).unwrap();
    check("no cluster is created where commits can be lost", || new_cluster(&mut servers.primary, &database));
    check("settings that endanger records are found", || settings(&mut servers.primary, &database));
    check("a pooler in transaction mode is refused, and gets no setting", || poolers(&servers));
    check("a slot that holds WAL back or has lost it is found", || slots(&mut servers.primary, &database));
    check("a warning of wraparound fails no commit", || wraparound(&mut servers.primary, &database));
}

fn found(database: &PostgresDatabase) -> Vec<ServiceFinding> {
    database.inspect().unwrap().findings(DatabaseNeeds { standby: false, fsync: true })
}

fn new_cluster(server: &mut PostgresServer, database: &PostgresDatabase) {
    let create = |standby, fsync| {
        let first = FrameRow { at: START, body: "first".into() };
        database.clone().needing(Some(DatabaseNeeds { standby, fsync })).journal().create("id", &first)
    };
    assert_says(create(true, true), &["no synchronous standby", "for a trial"]);
    server.set("fsync", "off");
    assert_says(create(false, true), &["fsync = off"]);
    assert_eq!(database.inspect().unwrap().cluster_id, None);
    create(false, false).unwrap();
    server.set("fsync", "on");
}

fn settings(server: &mut PostgresServer, database: &PostgresDatabase) {
    for (name, wrong, right, finding) in [
        ("fsync", "off", "on", ServiceFinding::FsyncOff),
        ("log_min_duration_statement", "10s", "-1", ServiceFinding::RecordsInLog),
        ("log_statement", "mod", "none", ServiceFinding::RecordsInLog),
        ("synchronous_standby_names", "absent", "", ServiceFinding::StandbyAway),
    ] {
        assert_eq!(found(database), []);
        server.set(name, wrong);
        assert_eq!(found(database), [finding]);
        server.set(name, right);
    }
}

fn poolers(servers: &Postgres) {
    for settings in ["pool_mode=transaction", "pool_mode=transaction\nserver_round_robin=1", "pool_mode=statement"] {
        let pooler = Pooler::start(&servers.primary, settings);
        let database = PostgresDatabase::new(&pooler.url(), None).unwrap();
        for _ in 0..3 {
            assert_says(database.inspect(), &["pooler in transaction mode"]);
            assert_says(database.journal().identity(), &["pooler in transaction mode"]);
        }
        assert_ne!(servers.primary.psql(&pooler.url(), &[], "SHOW search_path").unwrap(), "pg_catalog");
    }
    let pooler = Pooler::start(&servers.primary, "pool_mode=session");
    let database = PostgresDatabase::new(&pooler.url(), None).unwrap();
    let mut journal = database.journal();
    reset(&mut *journal);
    append(&mut *journal, START, 0);
    assert_eq!(found(&database), []);
}

/// Each switch begins a new file of 16 MiB.
fn write_wal(server: &PostgresServer, mib: u64) {
    for _ in 0..mib / 16 {
        server.sql("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()");
    }
}

fn slots(server: &mut PostgresServer, database: &PostgresDatabase) {
    server.set("min_wal_size", "32MB");
    server.set("max_wal_size", "32MB");
    server.set("max_slot_wal_keep_size", "-1");
    server.sql("CHECKPOINT");
    server.sql("SELECT pg_create_physical_replication_slot('away', true)");
    assert_eq!(found(database), [ServiceFinding::UnlimitedSlots]);
    write_wal(server, 80);
    assert_eq!(found(database), [ServiceFinding::SlotHoldsWal("away".to_owned()), ServiceFinding::UnlimitedSlots]);
    server.set("max_slot_wal_keep_size", "16MB");
    server.sql("CHECKPOINT");
    assert_eq!(found(database), [ServiceFinding::SlotLost("away".to_owned())]);
    server.sql("SELECT pg_drop_replication_slot('away')");
    assert_eq!(found(database), []);
}

/// A forgotten slot keeps vacuum from freezing the catalog, while the counter is moved on by weeks of load.
fn wraparound(server: &mut PostgresServer, database: &PostgresDatabase) {
    server.sql_in("postgres", "ALTER SYSTEM SET wal_level = logical").unwrap();
    server.shut_down();
    server.start();
    server.sql("SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')");
    server.set("max_wal_size", "1GB");
    server.set("max_slot_wal_keep_size", "1GB");
    let mut journal = database.journal();
    reset(&mut *journal);
    server.skip_to_transaction((1 << 31) - 30_000_000);
    eventually("a new connection", || journal.identity().ok());
    (0..3).fold(START, |at, _| append(&mut *journal, at, 0));
    assert!(server.log().contains("must be vacuumed"), "the server has not warned");
    assert!(found(database).contains(&ServiceFinding::OldTransactionIds));
}

/// Returns a size of the example in MiB, at the scale of the test.
fn example_mib(name: &str) -> Option<u64> {
    let value = EXAMPLE.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(": "))?;
    Some((value.trim_end_matches(['G', 'B', 'i']).parse::<u64>().unwrap() << 10) / SCALE)
}

fn configure(server: &mut PostgresServer) {
    for name in ["min_wal_size", "max_wal_size", "max_slot_wal_keep_size"] {
        server.set(name, &example_mib(name).map_or("-1".to_owned(), |mib| format!("{mib}MB")));
    }
    server.set("synchronous_standby_names", "ANY 1 (*)");
}

/// Writes the WAL of a day at 1 MiB/s, with commits between, while the slot `away` has no standby.
fn outlast_a_day(server: &PostgresServer, database: &PostgresDatabase, away: &str) {
    let mut journal = database.journal();
    let mut last = eventually("the journal", || journal.bounds().ok()).last;
    let room_mib = example_mib("size").unwrap() - JOURNAL_MIB / SCALE;
    let mut seen = Vec::new();
    for _ in 0..86_400 / SCALE / 16 {
        write_wal(server, 16);
        last = append(&mut *journal, last, 0);
        // At full size, a file takes 1,000 s to write, in which the server takes several checkpoints.
        server.sql("CHECKPOINT");
        let used_mib: u64 = server.sql("SELECT sum(size)::int8 >> 20 FROM pg_ls_waldir()").parse().unwrap();
        assert!(used_mib < room_mib, "the WAL takes {used_mib} MiB of {room_mib}");
        seen.extend(found(database));
    }
    seen.dedup();
    assert_eq!(seen, [ServiceFinding::SlotHoldsWal(away.to_owned()), ServiceFinding::SlotLost(away.to_owned())]);
}

/// Three servers as CloudNativePG sets them up: a slot for each standby, and any one of them confirms.
pub(crate) fn cloudnativepg() {
    let start = || {
        let mut servers = Postgres::start(Standby::Synchronous);
        let second = servers.primary.add_standby("second");
        configure(&mut servers.primary);
        let database = PostgresDatabase::new(&servers.url(), None).unwrap();
        reset(&mut *database.journal());
        assert_eq!(database.inspect().unwrap().findings(DatabaseNeeds { standby: true, fsync: true }), []);
        (servers, second, database)
    };
    check("the example for CloudNativePG outlasts a day without a standby", || {
        let (servers, mut second, database) = start();
        second.stop();
        outlast_a_day(&servers.primary, &database, "second");
    });
    check("and a day without its primary", || {
        let (mut servers, mut second, database) = start();
        second.stop();
        servers.fail_over();
        let promoted = servers.standby();
        promoted.sql("SELECT pg_create_physical_replication_slot('former', true)");
        // The operator would point the other standby to the new primary.
        let _standby = promoted.add_standby("third");
        configure(promoted);
        outlast_a_day(promoted, &database, "former");
    });
}
