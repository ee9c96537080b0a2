//! The secrets of the database and the bucket are replaced under load, and no broker restarts.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use oncelog_test_support::servers::{Keys, Postgres, Seaweed};

use super::fixture::Cluster;
use super::load::Load;
use super::three::ALL;
use super::wait;

const RENEWED: [Keys; 3] = [
    Keys { id: "AKIARENEWED001", secret: "s3-secret-renewed-1" },
    Keys { id: "AKIARENEWED002", secret: "s3-secret-renewed-2" },
    Keys { id: "AKIARENEWED003", secret: "s3-secret-renewed-3" },
];
const PROBLEMS: [&str; 2] = ["database_login", "bucket_keys"];

/// They are written in place, so that a broker may read half of one.
fn write_secrets(dir: &Path, password: &str, keys: Keys) {
    let keys = format!("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n", keys.id, keys.secret);
    write(&dir.join("password"), password);
    write(&dir.join("keys"), &keys);
}

fn write(path: &Path, text: &str) {
    File::create(path).unwrap().write_all(text.as_bytes()).unwrap();
}

fn await_problems(cluster: &Cluster<'_>, value: f64) {
    for (node, problem) in cluster.nodes.iter().flat_map(|node| PROBLEMS.map(|problem| (node, problem))) {
        let series = format!("service_problems{{problem=\"{problem}\"}}");
        wait(&format!("{series} is {value}"), || node.metric(&series) == value);
    }
}

pub(super) fn renewed_secrets(cluster: &mut Cluster<'_>) {
    cluster.make_three(None);
    let mut database = cluster.own_database();
    let mut bucket = Seaweed::start();
    let dir = cluster.options.dir.join(cluster.name);
    write_secrets(&dir, Postgres::PASSWORD, Seaweed::KEYS);
    cluster.set("CLUSTER__BUCKET_ENDPOINT", &bucket.endpoint());
    cluster.set("CLUSTER__DATABASE_PASSWORD_FILE", dir.join("password").to_str().unwrap());
    cluster.set("CLUSTER__BUCKET_KEYS_FILE", dir.join("keys").to_str().unwrap());
    // A leader that is replaced starts over, so the lease must outlast the database's restart.
    cluster.set("CLUSTER__LEASE_MS", "20000");
    cluster.start_three();
    let mut load = Load::start(cluster);
    for (round, keys) in RENEWED.into_iter().enumerate() {
        // The files change first, so every broker must warn until the servers know the new secrets.
        let password = format!("pg-secret-renewed-{round}");
        write_secrets(&dir, &password, keys);
        await_problems(cluster, 1.0);
        for node in &mut cluster.nodes {
            node.await_saying("refused the user or the password");
            node.await_saying("the changed keys for the bucket do not work");
        }
        load.work();
        database.primary.sql(&format!("ALTER ROLE oncelog PASSWORD '{password}'"));
        bucket.replace_keys(keys);
        await_problems(cluster, 0.0);

        database.primary.stop();
        database.primary.start();
        load.work();
        let leader = cluster.await_three();
        cluster.checkpoint(leader);
        load.check();
        load.work();
    }
    cluster.say(&load.finish());
    for node in ALL.map(|node| &cluster.nodes[node]) {
        node.assert_first_life();
        assert_eq!(node.logged("secret-renewed"), 0, "a secret is in the log");
    }
}

/// The file gets strings that look like an outage, or that lead to another database. Open connections go on.
pub(super) fn wrong_string(cluster: &mut Cluster<'_>) {
    let file = cluster.options.dir.join(cluster.name).join("string");
    let host = cluster.servers.database.primary.host();
    let right = cluster.url(&host);
    let closed = cluster.nodes[1].process.address();
    write(&file, &right);
    cluster.set("CLUSTER__DATABASE", "");
    cluster.set("CLUSTER__DATABASE_FILE", file.to_str().unwrap());
    cluster.start();
    let wrong = [
        (cluster.url(&closed.to_string()), "refuses connections"),
        (cluster.url(&format!("{closed},{host}")).replace(Postgres::PASSWORD, "wrong"), "the user or the password"),
        (Postgres::url_of(&host), "without this cluster"),
        ("half a str".to_owned(), "must be a URL"),
    ];
    for (proven, (string, cause)) in (1..).zip(wrong) {
        write(&file, &format!("{right}?application_name=round{proven}"));
        wait("a string that works", || cluster.nodes[0].logged("for the database work") >= proven);
        write(&file, &string);
        cluster.nodes[0].await_saying(cause);
        cluster.pairs.commit_one();
    }
    cluster.nodes[0].assert_first_life();
}
