//! Tests the `oncelog` commands against a secured broker, and the effects of its security settings.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use oncelog_clock::Clock;
use oncelog_config::DeclaredAcl;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::oauth;
use crate::broker::TestBroker;
use crate::commands::produce_consume::play;
use crate::process::child::{Said, Server, eventually, free_port, run};
use crate::process::{oncelog, serve};

const CA: &str = "--ca-file data/certs/ca.crt";
const CERT: &str = "--cert-file data/certs/client.crt --key-file data/certs/client.key";
const ADMIN: &str = "--ca-file data/certs/ca.crt --user admin";
const ALICE: &str = "--ca-file data/certs/ca.crt --user alice --password-file alice";
const SECURED: &str = "
    listeners.external.protocol = 'SASL_SSL'
    tls.dev_certs = true
    acl = { enabled = true, super_users = ['admin'] }
    users_file = 'users'
";

/// A broker whose `oncelog.toml` the commands read too. Every secret in these tests begins with `hunter`.
struct Site(Server);

#[expect(clippy::disallowed_methods, reason = "the files a user would have written")]
fn write(dir: &Path, name: &str, text: &str) {
    std::fs::write(dir.join(name), text).unwrap();
}

fn configure(dir: &Path, port: u16, settings: &[&str]) {
    let (admin, settings) = (free_port(), settings.join("\n"));
    let ports = format!("listeners.external.bind = '127.0.0.1:{port}'\nadmin.bind = '127.0.0.1:{admin}'");
    write(dir, "oncelog.toml", &format!("{ports}\nconsole.bind = 'off'\nstorage.reserve_bytes = 0\n{settings}"));
}

impl Site {
    fn start(settings: &[&str]) -> Self {
        let (dir, port) = (TempDir::new().unwrap(), free_port());
        for (name, text) in [("users", "admin:hunter1\n"), ("alice", "hunter2, =é\n"), ("token", "hunter3\n")] {
            write(dir.path(), name, text);
        }
        configure(dir.path(), port, settings);
        let site = Self(Server::run(oncelog(dir.path()), dir, port));
        site.0.admin();
        site
    }

    fn restart(&mut self, settings: &[&str]) {
        self.0.kill();
        configure(self.0.dir(), self.0.address().port(), settings);
        self.0.start_again();
    }

    fn run(&self, words: &[&str]) -> Said {
        let line = words.join(" ");
        let mut command = oncelog(self.0.dir());
        command.args(line.split(' ')).env("ONCELOG_CLIENT_PASSWORD", "hunter1");
        if ["topic", "group", "user", "acl", "doctor", "demo"].iter().any(|name| line.starts_with(name)) {
            command.args(["--bootstrap", &self.0.address().to_string()]);
        }
        let said = run(&mut command);
        assert!(!format!("{said:?} {}", self.0.log()).contains("hunter"), "{line}: {said:?}");
        said
    }

    #[track_caller]
    fn ok(&self, words: &[&str]) -> String {
        let said = self.run(words);
        assert_eq!(said.code, Some(0), "{words:?}: {said:?}");
        said.stdout
    }

    #[track_caller]
    fn fails(&self, words: &[&str], why: &str) {
        let said = self.run(words);
        assert!(
            said.code == Some(1) && said.stderr.contains(why) && said.stderr.lines().count() == 1,
            "{words:?}: {said:?}"
        );
    }

    fn mode(&self, path: &str) -> u32 {
        self.0.dir().join(path).metadata().unwrap().permissions().mode() & 0o777
    }
}

#[test]
fn other_users_cannot_list_a_new_data_directory() {
    let site = Site::start(&[]);
    site.ok(&["dev-certs --data-dir above/other"]);
    assert_eq!(["data", "above/other"].map(|dir| site.mode(dir) & 0o027), [0, 0]);
}

#[test]
fn users_and_acls_are_managed_over_sasl_ssl() {
    let site = Site::start(&[SECURED]);
    site.fails(&["user set alice", ADMIN], "standard input is empty");
    site.ok(&["user set alice --new-password-file alice", ADMIN]);
    for mechanism in ["plain", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        site.ok(&["group", ALICE, "--mechanism", mechanism]);
    }
    site.fails(&["topic create o-1", ALICE], "TOPIC_AUTHORIZATION_FAILED");
    for command in ["acl add allow alice All cluster", "acl", "user", "user delete admin"] {
        site.fails(&[command, ALICE], "CLUSTER_AUTHORIZATION_FAILED");
    }
    site.ok(&["acl add allow alice Create,Read topic o-*", ADMIN]);
    site.ok(&["acl add deny bob All cluster from 127.0.0.1", ADMIN]);
    site.ok(&["topic create o-1", ALICE]);
    assert!(site.ok(&["topic list", ALICE]).contains("o-1"));
    assert!(site.ok(&["topic show o-1", ALICE]).contains("LAST STABLE"));
    site.fails(&["acl remove allow alice Create topic o-", ADMIN], "there is no ACL");
    site.ok(&["acl remove allow alice Create topic o-*", ADMIN]);
    assert_eq!(site.ok(&["acl list --principal alice", ADMIN]), "allow User:alice Read topic o-*\n");
    site.fails(&["topic create o-2", ALICE], "TOPIC_AUTHORIZATION_FAILED");

    site.ok(&["user set alice --new-password-file token --only SCRAM-SHA-512 --iterations 4097", ADMIN]);
    site.fails(&["topic", ALICE], "SASL_AUTHENTICATION_FAILED");
    let users: Vec<Value> = serde_json::from_str(&site.ok(&["user --json", ADMIN])).unwrap();
    assert_eq!(users[2..], [json!({"user": "alice", "mechanism": "SCRAM-SHA-512", "iterations": 4097})]);
    site.ok(&["user delete alice", ADMIN]);
    site.fails(&["user delete alice", ADMIN], "there is no user");
}

#[test]
fn a_local_token_that_cannot_be_read_is_not_taken_for_a_missing_one() {
    let site = Site::start(&[SECURED]);
    site.ok(&["txn list"]);
    site.fails(&["txn list --data-dir missing"], "in place of --admin");
    // Even root cannot read a directory as a file.
    std::fs::create_dir_all(site.0.dir().join("other/admin.token")).unwrap();
    site.fails(&["txn list --data-dir other"], "other/admin.token cannot be read");
}

#[test]
fn the_doctor_names_the_hop_that_fails() {
    let mut site = Site::start(&[SECURED, "sasl.mechanisms = 'SCRAM-SHA-256'"]);
    site.ok(&["dev-certs --data-dir other"]);
    site.fails(&["doctor"], "TLS: the listener wants TLS");
    site.fails(&["doctor --ca-file other/certs/ca.crt"], "TLS: the broker's certificate is not signed");
    site.fails(&["doctor", CA], "must authenticate: give --user");
    site.fails(&["doctor", ALICE], "SASL_AUTHENTICATION_FAILED");
    site.fails(&["doctor --mechanism PLAIN", ADMIN], "choose from SCRAM-SHA-256");
    assert!(site.ok(&["doctor --transaction", ADMIN]).contains("SASL: authenticated with SCRAM-SHA-256"));

    let ssl = "listeners.external.protocol = 'SSL'";
    site.restart(&[ssl, "tls = { dev_certs = true, client_auth = 'required' }"]);
    site.fails(&["doctor", CA], "TLS: the broker requires a client certificate");
    site.fails(&["doctor", CA, &CERT.replace("data", "other")], "TLS: the broker refuses the client certificate");
    site.fails(&["doctor", ADMIN, CERT], "does not use SASL");
    site.ok(&["doctor --transaction", CA, CERT]);

    let unnamed = format!("127.0.0.2:{}", free_port());
    let listeners = format!(
        "listeners.external.advertised = '{unnamed}'\nlisteners.b = {{ bind = '{unnamed}', protocol = 'SSL' }}"
    );
    let files = "tls = { cert_file = 'data/certs/server.crt', key_file = 'data/certs/server.key' }";
    site.restart(&[ssl, files, &listeners]);
    site.fails(&["doctor", CA], "add the name to the broker's certificate");

    site.restart(&[]);
    site.fails(&["doctor", CA], "does not speak TLS");
    site.fails(&["acl"], "acl.enabled = true");
}

#[test]
fn a_token_is_sent_with_oauthbearer() {
    let mut site = Site::start(&[]);
    for (name, text) in [("keys", oauth::jwks(1)), ("good", oauth::token(1, &[])), ("bad", oauth::token(2, &[]))] {
        write(site.0.dir(), name, &text);
    }
    site.restart(&[
        SECURED,
        "sasl.oauth = { jwks = 'keys', issuer = 'idp', audience = 'kafka' }",
        "acls = 'allow carol Create topic t'",
    ]);
    site.fails(&["topic create t --token-file bad", CA], "SASL_AUTHENTICATION_FAILED");
    site.ok(&["topic create t --token-file good", CA]);
}

#[test]
fn the_demo_authenticates_again_before_its_sessions_end() {
    let site = Site::start(&[SECURED, "sasl.max_reauth_ms = 2000"]);
    site.ok(&["demo --verify --state state --seconds 5", ADMIN]);
    let metrics = site.0.metrics().unwrap();
    assert!(metrics.iter().any(|(series, count)| series.contains("reauthenticated") && *count > 0.0));
    assert!(!site.0.log().contains("a client came back"), "a writer lost its connection");
}

#[test]
fn each_start_follows_the_declaration() {
    let (alice, rule) =
        ("users = [{ name = 'alice', password_file = 'alice' }]", "acls = 'allow alice Create topic *'");
    let mut site = Site::start(&[SECURED, alice, rule]);
    site.ok(&["topic create a", ALICE]);
    site.ok(&["user set alice --new-password-file token", ADMIN]);
    site.ok(&["acl remove allow alice Create topic *", ADMIN]);
    site.restart(&[SECURED, alice, rule]);
    site.ok(&["topic create b", ALICE]);

    site.ok(&["user set carol --new-password-file token", ADMIN]);
    site.ok(&["acl add allow carol Read topic a", ADMIN]);
    let changes = site.0.log().matches("oncelog::audit").count();
    site.restart(&[SECURED, alice, rule]);
    assert_eq!(site.0.log().matches("oncelog::audit").count(), changes);

    site.restart(&[SECURED]);
    site.fails(&["topic", ALICE], "SASL_AUTHENTICATION_FAILED");
    assert_eq!(site.ok(&["acl", ADMIN]), "allow User:carol Read topic a\n");
    assert!(site.0.log().contains("users that are not declared stay"));

    // A name that was once declared belongs to the command that creates it again.
    site.ok(&["user set alice --new-password-file alice", ADMIN]);
    site.restart(&[SECURED]);
    site.ok(&["topic", ALICE]);

    site.restart(&[SECURED, "remove_undeclared = true", "acls = 'deny bob All cluster'"]);
    site.fails(&["topic", ALICE], "SASL_AUTHENTICATION_FAILED");
    assert_eq!(site.ok(&["acl", ADMIN]), "deny User:bob All cluster\n");

    site.0.kill();
    site.fails(&["serve --set users=bob:hunter4 --set sasl.max_users=1 --set log.level=off"], "\"bob\" cannot be set");
}

#[test]
fn a_node_that_has_lost_its_settings_keeps_its_acls_and_does_not_start() {
    let mut site = Site::start(&[SECURED, "acls = 'deny bob All cluster'"]);
    site.0.kill();
    configure(site.0.dir(), site.0.address().port(), &[]);
    for _ in 0..2 {
        site.fails(&["serve --set log.level=off"], "set acl.enabled = true");
    }
    configure(site.0.dir(), site.0.address().port(), &["acl.enabled = false"]);
    site.0.start_again();
}

#[test]
fn commands_use_the_token_in_the_data_directory() {
    let site = Site::start(&[SECURED, "faults.enabled = true"]);
    for command in ["healthcheck", "txn", "log-level", "fault reset", "backup copy"] {
        site.ok(&[command]);
    }
    assert!(!site.0.dir().join("copy/admin.token").exists());
    site.fails(&["txn --data-dir elsewhere"], "give --token-file");
    site.fails(&[&format!("txn --admin {}", site.0.admin())], "give --token-file");
}

#[test]
fn commands_reach_a_protected_admin_port() {
    let protected = "admin.tls = true\nadmin.auth = 'always'\nadmin.token_file = 'token'\nfaults.enabled = true";
    let mut site = Site::start(&[SECURED, protected]);
    for command in ["config", "healthcheck", "txn", "fault reset", "backup copy"] {
        site.ok(&[command]);
    }
    let txn = &format!("txn --admin {}", site.0.admin());
    site.fails(&[txn], "wants TLS");
    site.fails(&[txn, CA], "give --token-file");
    site.fails(&[txn, ALICE], "give --token-file");
    site.ok(&[txn, CA, "--token-file token"]);
    site.ok(&[txn, ADMIN]);

    site.restart(&[SECURED, protected, "admin.client_auth = 'required'"]);
    site.ok(&["topic", ADMIN]);
    site.ok(&["healthcheck"]);
    site.ok(&["txn"]);
}

#[test]
fn certificates_outlast_restarts_and_restores_and_stay_out_of_backups() {
    let mut site = Site::start(&[SECURED]);
    let read = |site: &Site| {
        ["ca.crt", "server.crt", "client.key"]
            .map(|name| std::fs::read_to_string(site.0.dir().join("data/certs").join(name)).unwrap())
    };
    let before = read(&site);
    site.ok(&["topic create kept", ADMIN]);
    site.ok(&["backup copy"]);
    assert!(!site.0.dir().join("copy/certs").exists());
    site.0.terminate();
    for command in ["verify", "verify copy", "restore copy --replace", "dev-certs --data-dir new", "restore copy new"] {
        site.ok(&[command]);
    }
    for path in ["data/certs/ca.key", "data/certs/server.key", "new/certs/client.key", "copy/meta.db", "new/meta.db"] {
        assert_eq!(site.mode(path), 0o600, "{path}");
    }
    site.0.start_again();
    assert!(site.ok(&["topic", ADMIN]).contains("kept"));
    assert_eq!(read(&site), before);
}

#[test]
fn the_log_drops_lines_beyond_its_limit_but_no_audit_line() {
    let topics: String = (0..40).map(|n| format!("t{n},")).collect();
    let acls: String = (0..40).map(|n| format!("allow reader Read topic t{n};")).collect();
    let (topics, acls) = (format!("create_topics={topics}"), format!("acls={acls}"));
    let [bind, advertised] = ["listeners.internal.bind=127.0.0.1:0", "listeners.internal.advertised=broker:1"];
    let server = serve(&[
        "log.max_lines_per_second=5",
        bind,
        advertised,
        "console.bind=off",
        "acl.enabled=true",
        &topics,
        &acls,
    ]);
    let log =
        eventually("a line about dropped lines", || Some(server.log()).filter(|log| log.contains("were dropped")));
    assert!((1..40).contains(&log.matches("declared topic created").count()), "{log}");
    assert_eq!(log.matches("User:reader").count(), 40, "{log}");
    eventually("a line for each listener", || (server.log().matches(" advertises ").count() == 2).then_some(()));
}

#[test]
fn secrets_may_be_saved_on_windows() {
    let mut site = Site::start(&[SECURED]);
    for (name, text) in [("users", "admin:hunter1\r\nalice:hunter2"), ("alice", "hunter2"), ("token", "hunter3")] {
        write(site.0.dir(), name, &format!("\u{feff}{text}\r\n"));
    }
    site.restart(&[SECURED, "admin.token_file = 'token'", "remove_undeclared = true"]);
    site.ok(&["user", ADMIN]);
    site.ok(&["group", ALICE]);
}

#[test]
fn settings_that_would_protect_nothing_are_pointed_out() {
    let dir = TempDir::new().unwrap();
    for (name, value, is_accepted, wanted) in [
        ("ONCELOG_ACLS", "deny a Read topic x,y", false, "no topic can match"),
        ("ONCELOG_ACLS", "deny a Read topic *-private", false, "no topic can match"),
        ("ONCELOG_ACLS", "deny a,b Read topic x", false, "more than one principal"),
        ("ONCELOG_ACL__SUPER_USERS", "a,b", false, "more than one principal"),
        ("ONCELOG_USERS", r#"["a:hunter1"]"#, false, "no brackets"),
        ("ONCELOG_ADMIN__OPEN_METRICS", "false", false, "would not be enforced"),
        ("ONCELOG_ADMIN__TOKEN", "", true, "does not protect"),
        ("ONCELOG_SASL__MECHANISMS", "PLAIN", false, "no listener uses"),
    ] {
        let said = run(oncelog(dir.path()).arg("config").env(name, value));
        let text = format!("{said:?}");
        assert!(text.contains(wanted) && !text.contains("hunter"), "{name}={value}: {text}");
        assert_eq!(said.code == Some(0), is_accepted, "{name}={value}");
    }
}

#[test]
fn a_user_who_cannot_read_the_retention_writes_no_old_record() {
    let broker = TestBroker::with(|config| {
        config.acl.enabled = true;
        config.acls = DeclaredAcl::read_all("allow ANONYMOUS Create,Read,Write topic t").unwrap();
    });
    let aged = |ms| json!({"value": "v", "timestamp_unix_ms": Clock::system().now().wall_ms - ms}).to_string();
    let steps = [
        ("produce t --json", &*aged(30 * 86_400_000), 1, "grant DescribeConfigs on the topic; wrote 0 records"),
        ("produce t --json --new-timestamps", &aged(30 * 86_400_000), 0, "wrote 1 record in topic t\n"),
        ("produce t --json", &aged(0), 0, "wrote 1 record in topic t\n"),
    ];
    play(&broker, &steps);
}
