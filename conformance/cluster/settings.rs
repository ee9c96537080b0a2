//! Wrong settings get one sentence that names the cause, and no output has a secret.

use oncelog_test_support::servers::{Keys, Postgres, Seaweed};

use super::fixture::Cluster;
use super::link::Link;
use super::node::Node;
use super::wait;

const WRONG_PASSWORD: &str = "wrong-password-31f8";
const WRONG_SECRET: &str = "wrong-secret-d27a";
const SECRETS: [&str; 6] = [
    Postgres::PASSWORD,
    WRONG_PASSWORD,
    WRONG_SECRET,
    Seaweed::KEYS.secret,
    Seaweed::READ_ONLY_KEYS.secret,
    Seaweed::FOREIGN_KEYS.secret,
];
/// What a library's error looks like when it is passed on unread.
const JARGON: [&str; 6] = ["Error {", "Error(", "os error", "<?xml", "SqlState", "panicked"];

/// The wrong variables, and what the sentence must say.
type Case = (Vec<(&'static str, String)>, &'static str);

fn cases(cluster: &Cluster<'_>, closed: u16) -> Vec<Case> {
    let (host, s3_port) = (cluster.servers.database.primary.host(), cluster.servers.bucket.port());
    let (url, standby) = (cluster.url(&host), cluster.servers.database.standby.as_ref().unwrap().host());
    let database = |url: String| vec![("ONCELOG_CLUSTER__DATABASE", url)];
    let bucket = |url: &str| vec![("ONCELOG_CLUSTER__BUCKET", url.to_owned())];
    let endpoint = |url: String| vec![("ONCELOG_CLUSTER__BUCKET_ENDPOINT", url)];
    let keys = |keys: Keys| vec![("AWS_ACCESS_KEY_ID", keys.id.into()), ("AWS_SECRET_ACCESS_KEY", keys.secret.into())];
    vec![
        (database(url.replace("postgres:", "mysql:")), "must be a URL such as"),
        (database(url.replace(Postgres::PASSWORD, &format!("a/{WRONG_PASSWORD}"))), "cluster.database"),
        (database(cluster.url(&format!("127.0.0.1:{closed}"))), "refuses connections"),
        (database(cluster.url(&standby)), "is a standby"),
        (database(url.replace(Postgres::PASSWORD, WRONG_PASSWORD)), "refused the user or the password"),
        (database(url.replace(cluster.name, "absent")), "has no database named absent"),
        (database(format!("{url}?sslmode=require")), "offers no TLS"),
        // The role does not own this database.
        (database(url.replace(cluster.name, "postgres")), "a permission that it needs|may not create the schema"),
        (bucket("oncelog/prefix"), "s3://NAME/PREFIX"),
        (bucket("s3://absent/prefix"), "does not exist"),
        (endpoint(format!("http://127.0.0.1:{closed}")), "refuses connections"),
        (endpoint(format!("https://127.0.0.1:{s3_port}")), "must begin with http://"),
        (endpoint(format!("http://key:{WRONG_SECRET}@127.0.0.1:{s3_port}")), "bucket_endpoint|BUCKET_ENDPOINT"),
        (keys(Keys { id: "AKIAUNKNOWN000", secret: WRONG_SECRET }), "check AWS_ACCESS_KEY_ID"),
        (keys(Keys { secret: WRONG_SECRET, ..Seaweed::KEYS }), "check AWS_SECRET_ACCESS_KEY"),
        (keys(Keys { secret: "", ..Seaweed::KEYS }), "AWS_SECRET_ACCESS_KEY is not set"),
        (keys(Seaweed::FOREIGN_KEYS), "the permission to list"),
        // This one creates the cluster in the database, so it is the last.
        (keys(Seaweed::READ_ONLY_KEYS), "the permission to"),
    ]
}

/// Returns the first line that has one of the texts, which `|` separates.
fn sentence<'a>(output: &'a str, texts: &str) -> Option<&'a str> {
    output.lines().find(|line| texts.split('|').any(|text| line.contains(text)))
}

#[track_caller]
fn assert_plain(output: &str, texts: &str) {
    let line = sentence(output, texts).unwrap_or_else(|| panic!("{texts:?} is not in:\n{output}"));
    assert!(line.len() < 400 && !JARGON.iter().any(|word| line.contains(word)), "this is no plain sentence: {line}");
}

#[track_caller]
fn assert_no_secret(output: &str) {
    let line = output.lines().find(|line| SECRETS.iter().any(|secret| line.contains(secret)));
    assert_eq!(line, None, "a secret is shown");
}

#[track_caller]
fn assert_keeps_secrets(node: &Node) {
    ["/metrics", "/readyz"].iter().for_each(|path| assert_no_secret(&node.page(path)));
    for words in [&["config"][..], &["cluster", "status"]] {
        let said = node.run(words);
        assert!(!(said.stdout.is_empty() && said.stderr.is_empty()), "{words:?} prints nothing");
        assert_no_secret(&(said.stdout + &said.stderr));
    }
    assert_no_secret(&node.process.log());
}

fn log_everything(cluster: &mut Cluster<'_>) {
    cluster.set("LOG__LEVEL", "trace");
    cluster.set("LOG__MAX_LINES_PER_SECOND", "0");
}

pub(super) fn wrong(cluster: &mut Cluster<'_>) {
    log_everything(cluster);
    // The second broker never starts, and keeps others from its port.
    for (variables, texts) in cases(cluster, cluster.nodes[1].process.address().port()) {
        cluster.configure(0);
        let node = &mut cluster.nodes[0];
        variables.iter().for_each(|(name, value)| node.process.set(name, value));
        let doctor = node.run(&["cluster", "doctor"]);
        assert!(matches!(doctor.code, Some(1 | 2)), "{texts}: {doctor:?}");
        let output = doctor.stdout + &doctor.stderr;
        assert_plain(&output, texts);
        assert_no_secret(&output);

        // A cause that can pass leaves the broker waiting, and any other ends it.
        let from = if node.process.starts() == 0 { 0 } else { node.process.log().len() };
        node.process.spawn();
        wait(texts, || node.process.runs().is_err() || sentence(&node.page("/readyz"), texts).is_some());
        assert!(!node.is_ready());
        let is_shown = |line: &&str| !line.contains("TRACE") && !line.contains("DEBUG");
        let log = || node.process.log()[from..].lines().filter(is_shown).collect::<Vec<_>>().join("\n");
        wait(&format!("{texts} in the log"), || sentence(&log(), texts).is_some());
        assert_plain(&log(), texts);
        assert_keeps_secrets(node);
        node.destroy();
    }
}

/// Brokers work, lose both back ends, and take over, with every line of the log switched on.
pub(super) fn secrets(cluster: &mut Cluster<'_>) {
    log_everything(cluster);
    let relays = [cluster.relay_database(), cluster.relay_bucket()];
    cluster.start_both();
    cluster.checkpoint(0);
    assert_no_secret(&cluster.nodes[0].output(&["cluster", "doctor"], 0));
    assert!(cluster.nodes[0].output(&["config"], 0).contains("database"));
    cluster.nodes.iter().for_each(assert_keeps_secrets);
    relays[1].set(Link::Cut);
    cluster.pairs.commit_one();
    cluster.nodes[0].await_saying("a checkpoint cannot go on");
    assert_keeps_secrets(&cluster.nodes[0]);
    relays[1].set(Link::Open);
    relays[0].set(Link::Cut);
    cluster.await_lead_of(1);
    cluster.nodes[0].await_unready("cut off from the database");
    cluster.pairs.check();
    cluster.nodes.iter().for_each(assert_keeps_secrets);
    assert!(cluster.nodes[0].logged("DEBUG") > 0, "the log level has no effect");
}
