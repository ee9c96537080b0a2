//! Secrets of the database that change while a process runs, and the manual's SQL for an administrator who is no superuser.

use std::path::Path;

use oncelog_backends::postgres::{ConnectionString, DatabaseSettings, PostgresDatabase};
use oncelog_test_support::servers::{Postgres, Standby};
use tempfile::TempDir;

use crate::journal::{START, append, reset};
use crate::{Certificates, SECRET, assert_says, check, write_file};

const GUIDE: &str = include_str!("../../docs/guide/cluster.md");
const REFERENCE: &str = include_str!("../../docs/reference/services.md");

pub(crate) fn all() {
    let mut servers = Postgres::start(Standby::None);
    let folder = TempDir::new().unwrap();
    check("a new connection reads the string, the password and the password file again", || {
        passwords(&servers, folder.path());
    });
    check("the manual sets a database up, and rotates its login again and again", || recipe(&servers));
    check("a new connection reads the certificates again", || certificates(&mut servers, folder.path()));
}

fn open(string: ConnectionString, password_file: Option<&Path>) -> PostgresDatabase {
    PostgresDatabase::open(&DatabaseSettings { string, password_file, ca_file: None, env: &|_| None }).unwrap()
}

fn passwords(servers: &Postgres, folder: &Path) {
    let host = servers.primary.host();
    let write = |password: &str| {
        write_file(folder, "url", &format!("\u{feff}postgres://renewed:{password}@{host}/oncelog\r\n"));
        write_file(folder, "password", &format!("{password}\n"));
        write_file(folder, "passfile", &format!("*:*:*:*:{password}"));
    };
    write("first");
    servers.primary.sql("CREATE ROLE renewed LOGIN PASSWORD 'first'");
    let text = |rest: &str| ConnectionString::Text(format!("postgres://renewed@{host}/oncelog?{rest}"));
    let databases = [
        open(ConnectionString::File(folder.join("url")), None),
        open(text("password=outdated"), Some(&folder.join("password"))),
        open(text(&format!("passfile={}/passfile", folder.display())), None),
    ];
    for round in 0..3 {
        let password = format!("{SECRET}-{round}");
        let before = databases.each_ref().map(PostgresDatabase::fingerprint);
        servers.primary.sql(&format!("ALTER ROLE renewed PASSWORD '{password}'"));
        databases.iter().for_each(|database| assert_says(database.inspect(), &["refused the user or the password"]));
        write(&password);
        for (database, before) in databases.iter().zip(before) {
            assert_eq!(database.journal().identity(), Ok(None));
            assert_ne!(database.fingerprint().unwrap(), before.unwrap());
        }
    }
    for (database, name) in databases.iter().zip(["url", "password"]) {
        write_file(folder, name, "");
        assert_says(database.fingerprint(), &["_file", "is empty"]);
        assert_eq!(database.journal().identity(), Ok(None), "a file that is being written locks nobody out");
    }
}

fn certificates(servers: &mut Postgres, folder: &Path) {
    servers.primary.sql("CREATE ROLE certified LOGIN");
    let files = ["ca", "cert", "key"].map(|name| folder.join(name).display().to_string());
    let [ca, cert, key] = &files;
    let write = |own: &Certificates| {
        for (name, text) in [("ca", &own.ca), ("cert", &own.client), ("key", &own.client_key)] {
            write_file(folder, name, text);
        }
    };
    write(&Certificates::new("the first CA"));
    let rest = format!("sslmode=verify-full&sslrootcert={ca}&sslcert={cert}&sslkey={key}");
    let database =
        PostgresDatabase::new(&format!("postgres://certified@{}/oncelog?{rest}", servers.hosts()), None).unwrap();
    for round in 0..3 {
        let renewed = Certificates::new(&format!("CA {round}"));
        servers.primary.trust_clients_of(&renewed.ca);
        servers.primary.offer_tls(&renewed.server, &renewed.key);
        servers.primary.admit("local all all trust\nhostssl all certified all cert\n");
        assert_says(database.inspect(), &["unknown CA"]);
        write(&renewed);
        assert!(database.inspect().unwrap().uses_tls);
    }
}

/// Returns the statements of the page's first block of SQL that has this text, without their comments.
fn statements(page: &str, text: &str) -> Vec<String> {
    let mut blocks = page.split("```sql").skip(1).map(|rest| rest.split("```").next().unwrap());
    let lines = blocks.find(|block| block.contains(text)).unwrap().lines();
    let code = lines.map(|line| line.split("--").next().unwrap().trim().to_owned());
    code.filter(|line| !line.is_empty()).collect()
}

fn recipe(servers: &Postgres) {
    let server = &servers.primary;
    server.sql(&format!("CREATE ROLE master LOGIN CREATEROLE CREATEDB PASSWORD '{SECRET}'"));
    let url = |login: &str, name: &str| format!("postgres://{login}:{SECRET}@{}/{name}", server.host());
    // The role and the database `oncelog` exist already.
    let administer = |name: &str, sql: &str| {
        let sql = sql.replace("oncelog", "broker").replace("'secret'", &format!("'{SECRET}'"));
        server.psql(&url("master", name), &[], &sql).unwrap_or_else(|why| panic!("{sql}: {why}"));
    };
    let connect = |login: &str| PostgresDatabase::new(&url(login, "broker"), None).unwrap().journal();
    statements(GUIDE, "CREATE DATABASE").iter().for_each(|sql| administer("postgres", sql));
    assert_eq!(connect("broker").identity(), Ok(None));

    // A login of the earlier recipe creates the schema, as it does in a restore.
    administer("broker", "CREATE ROLE oncelog2 LOGIN PASSWORD 'secret' IN ROLE oncelog");
    administer("broker", "ALTER ROLE oncelog NOLOGIN");
    let mut old = "broker2".to_owned();
    let mut journal = connect(&old);
    reset(&mut *journal);
    let mut last = START;
    for round in 0..3 {
        let new = format!("broker_{round}");
        for sql in [statements(REFERENCE, "REASSIGN"), statements(REFERENCE, "NOLOGIN")].concat() {
            administer("broker", &sql.replace("old_login", &old).replace("new_login", &new));
            last = append(&mut *journal, last, 0);
        }
        assert_says(connect(&old).identity(), &["not permitted to log in"]);
        journal = connect(&new);
        last = append(&mut *journal, last, 0);
        assert_eq!(journal.trim(last), Ok(true));
        old = new;
    }
}
