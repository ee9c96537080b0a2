//! PostgreSQL without a standby: mistakes in the settings, TLS, and a server in trouble.

use std::path::Path;

use oncelog_backends::postgres::PostgresDatabase;
use oncelog_cluster::backend::{ClusterIdentity, Unavailable};
use oncelog_test_support::child::{free_port, now};
use oncelog_test_support::servers::{Postgres, Standby};
use tempfile::TempDir;

use crate::journal::{START, append, reset, row_at, successor};
use crate::{Certificates, SECRET, assert_no_secret, assert_says, check, in_async_code, write_file};

pub(crate) fn all() {
    let mut servers = Postgres::start(Standby::None);
    let database = PostgresDatabase::new(&servers.url(), None).unwrap();
    check("a wrong host, password or database is explained", || logins(&servers));
    check("a role needs the database, or a schema made for it", || rights(&servers));
    check("an unknown schema and a read-only server are refused", || refusals(&mut servers, &database));
    check("a trim does not wait for a table in use", || held_table(&servers, &database));
    check("a silent server is given up, and a restarted one found", || silence(&mut servers, &database));
    check("TLS is always verified", || tls(&mut servers));
    check("async code may create and drop a connection", || {
        let url = format!("{}?sslmode=disable", servers.url());
        let mut journal = None;
        in_async_code(|| journal = Some(PostgresDatabase::new(&url, None).unwrap().journal()));
        journal.as_mut().unwrap().identity().unwrap();
        in_async_code(|| drop(journal));
    });
}

pub(crate) fn identity(url: &str, ca_file: Option<&Path>) -> Result<Option<ClusterIdentity>, Unavailable> {
    let database = PostgresDatabase::new(url, ca_file).map_err(Unavailable::lasting)?;
    assert_no_secret(&format!("{database:?} {}", database.describe()));
    database.journal().identity()
}

fn logins(servers: &Postgres) {
    let (host, password) = (servers.primary.host(), Postgres::PASSWORD);
    for (url, cause) in [
        (Postgres::url_of(&format!("127.0.0.1:{}", free_port())), "refuses connections"),
        // No name server is asked for a name with an empty label.
        (Postgres::url_of("no..name"), "does not resolve"),
        (format!("postgres://oncelog:{SECRET}@{host}/oncelog"), "refused the user or the password"),
        (format!("postgres://nobody:{password}@{host}/oncelog"), "refused the user or the password"),
        (format!("postgres://oncelog@{host}/oncelog"), "asks for a password"),
        (format!("postgres://oncelog:{password}@{host}/other"), "no database named other"),
        (format!("postgres://oncelog:a/{SECRET}@{host}/oncelog"), "%2F"),
        (format!("{}?sslmode=require", servers.url()), "offers no TLS"),
        (format!("{}?channel_binding=require", servers.url()), "channel binding"),
    ] {
        assert_says(identity(&url, None), &[cause, "cluster.database"]);
    }
    let (folder, port) = (servers.primary.socket_folder().display(), servers.primary.port());
    assert_eq!(identity(&format!("postgres://oncelog@/oncelog?host={folder}&port={port}"), None), Ok(None));
}

fn rights(servers: &Postgres) {
    servers.primary.sql(&format!("CREATE ROLE guest LOGIN PASSWORD '{SECRET}'"));
    let guest = PostgresDatabase::new(&format!("postgres://guest:{SECRET}@{}/oncelog", servers.hosts()), None).unwrap();
    assert!(!guest.inspect().unwrap().may_create_schema);
    assert_says(
        guest.journal().create("id", &row_at(START)),
        &["a permission", "permission denied for database oncelog"],
    );
    servers.primary.sql("CREATE SCHEMA oncelog AUTHORIZATION guest");
    assert!(guest.inspect().unwrap().may_create_schema);
    guest.journal().create("id", &row_at(START)).unwrap();
    // A cluster that the role may not see must not look like an empty database.
    assert_says(identity(&servers.url(), None), &["a permission", "permission denied for schema oncelog"]);
    servers.primary.sql("DROP SCHEMA oncelog CASCADE");
}

fn refusals(servers: &mut Postgres, database: &PostgresDatabase) {
    let mut journal = database.journal();
    assert_says(journal.bounds(), &["holds no cluster"]);
    reset(&mut *journal);
    servers.primary.sql("UPDATE oncelog.cluster SET schema_version = 2");
    assert_says(journal.identity(), &["version 2 of the schema"]);
    assert_says(journal.append(START, &successor(START, 1, 0)), &["version 2 of the schema"]);
    assert_says(journal.recreate("id", &row_at(START)), &["version 2 of the schema"]);
    servers.primary.sql("UPDATE oncelog.cluster SET schema_version = 1");

    servers.primary.set("default_transaction_read_only", "on");
    assert_says(journal.identity(), &["is read-only"]);
    let facts = database.inspect().unwrap();
    assert!(facts.is_primary && facts.is_read_only && facts.synchronous_standbys == Some(0), "{facts:?}");
    servers.primary.set("default_transaction_read_only", "off");
    append(&mut *journal, START, 0);
}

fn held_table(servers: &Postgres, database: &PostgresDatabase) {
    let mut journal = database.journal();
    reset(&mut *journal);
    let sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    std::thread::scope(|scope| {
        scope.spawn(|| servers.primary.sql_in("oncelog", "TABLE oncelog.journal_1; SELECT pg_sleep(20)"));
        oncelog_test_support::child::eventually("a reader that holds the table", || {
            (servers.primary.sql(&format!("SELECT count(*) {sleeping}")) == "1").then_some(())
        });
        assert_eq!(journal.trim(START), Ok(false));
        append(&mut *journal, START, 0);
        servers.primary.sql(&format!("SELECT pg_cancel_backend(pid) {sleeping}"));
    });
    assert_eq!(journal.trim(START), Ok(true));
}

fn silence(servers: &mut Postgres, database: &PostgresDatabase) {
    let mut journal = database.journal();
    reset(&mut *journal);
    servers.primary.pause();
    let began = now();
    std::thread::scope(|scope| {
        scope.spawn(|| assert_says(database.journal().identity(), &["did not respond for 5 s"]));
        assert_says(journal.read(START), &["did not respond for 5 s"]);
    });
    assert!((5..8).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    servers.primary.resume();
    let last = append(&mut *journal, START, 0);
    servers.primary.stop();
    servers.primary.start();
    assert_says(journal.contains(last), &["closed the connection"]);
    assert_eq!(journal.contains(last), Ok(true));
}

fn tls(servers: &mut Postgres) {
    let (folder, certificates, url) = (TempDir::new().unwrap(), Certificates::new("right"), servers.url());
    let right = write_file(folder.path(), "right.crt", &certificates.ca);
    let wrong = write_file(folder.path(), "wrong.crt", &Certificates::new("wrong").ca);
    assert_says(identity(&url, Some(&right)), &["offers no TLS"]);
    servers.primary.offer_tls(&certificates.server, &certificates.key);
    for mode in ["prefer", "require", "verify-full&channel_binding=require"] {
        let url = format!("{url}?sslmode={mode}");
        assert!(PostgresDatabase::new(&url, Some(&right)).unwrap().inspect().unwrap().uses_tls);
        assert_says(identity(&url, Some(&wrong)), &["unknown CA", "cluster.database_ca_file"]);
        assert_says(identity(&url, None), &["cluster.database_ca_file"]);
    }
    assert!(!PostgresDatabase::new(&format!("{url}?sslmode=disable"), None).unwrap().inspect().unwrap().uses_tls);
    assert_says(identity(&url.replace("127.0.0.1", "localhost"), Some(&right)), &["certificate for another name"]);
    let no_ca = write_file(folder.path(), "key", SECRET);
    assert_says(identity(&url, Some(&no_ca)), &["cluster.database_ca_file", "PEM"]);

    let mut journal = PostgresDatabase::new(&url, Some(&right)).unwrap().journal();
    reset(&mut *journal);
    let mut row = successor(START, 1, 0);
    row.body = crate::objects::noise(4 << 20);
    assert_eq!(journal.append(START, &row), Ok(true));
    assert!(journal.read(START).unwrap() == [row]);
}
