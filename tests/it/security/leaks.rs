//! What must not get out: stored files to other users, secrets into any output, and a record's bytes into a terminal.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use oncelog_config::Config;
use tempfile::TempDir;

use crate::monitoring::tracing::collector::{Collector, Manners};
use crate::process::child::{Said, eventually, free_port, quiet, run};
use crate::process::{PROGRAM, oncelog, serve, serve_among};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::http::request;

/// Every secret here contains it.
const MARK: &str = "hunter2";
const SECRET: &str = "long-enough-hunter2-secret";

fn commit(client: &mut Client, value: &str) {
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("writer");
    assert_eq!(client.add_partitions("writer", producer, &[("t", 0)]), [0]);
    let batch = Batch::transactional(producer, 0, 1).values(value, 1);
    assert_eq!(client.produce("t", 0, Some("writer"), &batch).code, 0);
    client.end_txn_surely("writer", producer, true);
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode()
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[track_caller]
fn assert_closed(dir: &Path) {
    let all = files(dir);
    let open: Vec<_> = all.iter().filter(|file| mode(file) & 0o007 != 0).collect();
    assert!(!all.is_empty() && open.is_empty(), "{open:?} of {all:?}");
}

#[test]
fn no_stored_file_is_open_to_other_users() {
    let mut server = serve(&[]);
    let root = server.dir().to_owned();
    let open = |path: &str, mode| fs::set_permissions(root.join(path), Permissions::from_mode(mode)).unwrap();
    let succeeds = |words: &[&str]| {
        let said = run(oncelog(&root).args(words));
        assert_eq!(said.code, Some(0), "{said:?}");
    };
    commit(&mut server.connect(), "salary");
    assert_closed(&root.join("data"));
    succeeds(&["backup", "copy", "--admin", &server.admin()]);
    assert_closed(&root.join("copy"));

    // These are the modes of release 0.6.0.
    server.kill();
    for file in ["data/meta.db", "data/meta.db-wal", "data/.lock", "copy/meta.db", "copy/meta.db-wal"] {
        open(file, 0o644);
    }
    server.start_again();
    server.admin();
    assert_closed(&root.join("data"));
    succeeds(&["restore", "copy", "restored"]);
    assert_closed(&root.join("restored"));

    let mut settings = Config::builtin().cluster;
    settings.bucket = Some(format!("file://{}/bucket", root.display()));
    fs::create_dir_all(root.join("bucket/earlier")).unwrap();
    open("bucket/earlier", 0o2775);
    let bucket = oncelog_server::open_bucket(&settings).unwrap();
    for name in ["earlier/data/1", "new/data/1"] {
        bucket.put(name, "salary".into()).unwrap();
    }
    assert_closed(&root.join("bucket"));
    assert_eq!(mode(&root.join("bucket/earlier")) & 0o7777, 0o2770, "it hides the objects of an earlier release");
}

#[track_caller]
fn assert_hidden(what: &str, output: &str) {
    let leaks: Vec<_> = output.lines().filter(|line| line.contains(MARK)).collect();
    assert!(leaks.is_empty(), "{what}: {leaks:#?}");
}

/// Gives each setting a URL with secrets, and those that hold a secret a plain one too. Most of them refuse it.
fn check_settings(dir: &Path, place: &str) {
    let config = |words: &[&str], variables: &[(&str, &str)]| {
        let Said { stdout, stderr, .. } = run(oncelog(dir).arg("config").args(words).envs(variables.iter().copied()));
        assert!(!stdout.is_empty() || !stderr.is_empty());
        assert_hidden(&format!("{words:?} {variables:?}"), &format!("{stdout}{stderr}"));
        stdout
    };
    let url = format!("http://team:{SECRET}@{place}/path?key={SECRET}");
    let query = format!("http://{place}/path?key={SECRET}");
    let malformed = format!("team:a {SECRET}@{place}");
    let listed = config(&[], &[]);
    let keys: Vec<_> = listed.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(keys.contains(&"admin.token"), "{keys:?}");
    for key in keys {
        let is_among = |ends: &[&str]| ends.iter().any(|end| key.ends_with(end));
        let mut values = vec![url.as_str()];
        if is_among(&["bind", "jwks", "registry"]) {
            values.extend([&url, &query].map(|it| it.trim_start_matches("http://")));
        }
        if is_among(&["endpoint", "jwks", "registry", "bucket", "database"]) {
            values.push(&query);
        }
        if is_among(&["token", "password", ".database", ".endpoint"]) || key == "users" {
            values.extend([SECRET, &malformed]);
        }
        for value in values {
            config(&["--set", &format!("{key}={value}")], &[]);
        }
    }
    let said = run(oncelog(dir).args(["txn", "list", "--admin", &format!("http://team:{SECRET}@{place}")]));
    assert_hidden("--admin", &said.stderr);
    let jaas = format!("PlainLoginModule required username=\"a\" password=\"{SECRET}\" user_a=\"{SECRET}\";");
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{SECRET}\n-----END PRIVATE KEY-----");
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", url.as_str()),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", &malformed),
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &query),
        ("ONCELOG_TLS__KEY_FILE", &pem),
        ("ONCELOG_ADMIN__TOKN", SECRET),
        ("KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL", &url),
        ("KAFKA_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL", &url),
        ("KAFKA_SCHEMA_REGISTRY_URL", &url),
        ("KAFKA_SASL_JAAS_CONFIG", &jaas),
        ("KAFKA_LISTENER_NAME_OUTSIDE_PLAIN_SASL_JAAS_CONFIG", &jaas),
        ("KAFKA_CLIENT_PASSWORDS", SECRET),
        ("KAFKA_INTER_BROKER_PASSWORD", SECRET),
        ("KAFKA_SSL_KEY_PASSWORD", SECRET),
        ("KAFKA_SSL_KEYSTORE_PASSWORD", SECRET),
        ("KAFKA_SSL_TRUSTSTORE_PASSWORD", SECRET),
        ("KAFKA_SSL_KEYSTORE_KEY", &pem),
        ("KAFKA_DELEGATION_TOKEN_SECRET_KEY", SECRET),
        ("KAFKA_OPTS", &format!("-Djavax.net.ssl.keyStorePassword={SECRET}")),
    ];
    for variable in variables {
        config(&[], &[variable]);
        let listener = ("KAFKA_LISTENERS", "OUTSIDE://127.0.0.1:9092");
        config(&[], &[variable, listener, ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "OUTSIDE:SASL_SSL")]);
    }
    assert_hidden("a flag", &run(oncelog(dir).args(["consume", "t", "--schema-registry", &url])).stderr);
}

/// Runs a broker that uses its secrets, and returns its log. No server listens at `place`.
fn check_broker(collector: &str, place: &str) -> String {
    let settings = [
        "log.level=trace".to_owned(),
        "tracing.sample_ratio=1".to_owned(),
        format!("admin.token={SECRET}"),
        format!("users=alice:{SECRET}"),
        format!("listeners.tokens.bind=127.0.0.1:{}", free_port()),
        "listeners.tokens.protocol=SASL_PLAINTEXT".to_owned(),
        "sasl.mechanisms=PLAIN,OAUTHBEARER".to_owned(),
        format!("sasl.oauth.jwks=http://{place}/keys?key={SECRET}"),
        "sasl.oauth.issuer=issuer".to_owned(),
        "sasl.oauth.audience=audience".to_owned(),
        format!("console.schema_registry=http://{place}"),
        format!("console.schema_registry_password={SECRET}"),
    ];
    let variables = [
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", collector),
        ("OTEL_EXPORTER_OTLP_HEADERS", &format!("authorization=Bearer {SECRET},malformed {SECRET}={SECRET}")),
        ("HTTPS_PROXY", &format!("http://team:{SECRET}@{place}")),
    ];
    let mut server = serve_among(&settings.each_ref().map(String::as_str), &variables);
    commit(&mut server.connect(), "value");
    let admin = server.admin().parse().unwrap();
    for (path, token) in [("/metrics", SECRET), ("/readyz", SECRET), ("/v1/transactions", "wrong-hunter2")] {
        let answer = request(admin, &format!("GET {path}"), &[&format!("Authorization: Bearer {token}")], "");
        assert!(path != "/metrics" || answer.status == 200);
        assert_hidden(path, &String::from_utf8(answer.bytes()).unwrap());
    }
    eventually("a failed request for the keys", || server.log().contains("sasl.oauth.jwks").then_some(()));
    assert!(server.terminate().success());
    assert_hidden("the log", &server.log());
    server.log()
}

#[test]
fn no_output_has_a_secret() {
    let place = format!("127.0.0.1:{}", free_port());
    check_settings(TempDir::new().unwrap().path(), &place);
    let collector = Collector::listen(Manners::Takes);
    check_broker(&collector.endpoint(), &place);
    let (spans, resources) = collector.spans();
    assert!(!spans.is_empty());
    assert_hidden("the traces", &format!("{spans:#?} {resources:#?}"));
    let log = check_broker(&format!("http://{place}/v1/traces?key={SECRET}"), &place);
    assert!(log.contains("the collector of traces cannot be reached"));
}

#[test]
fn a_record_does_not_control_a_terminal() {
    const STORED: &str = "a\u{1b}]52;c;aGk=\u{7}\u{9b}2J\tü";
    let server = serve(&[]);
    commit(&mut server.connect(), STORED);
    let consume = format!("consume t -b {}", server.address());
    let show = format!("txn show --record t:0:0 -b {} --admin {}", server.address(), server.admin());
    let escaped = "a\\u001b]52;c;aGk=\\u0007\\u009b2J";
    for (words, rest, expected) in [
        (&consume, "", format!("{escaped}\tü")),
        (&consume, "--json", format!("{escaped}\\tü")),
        (&consume, "--raw", STORED.to_owned()),
        (&consume, "| cat", STORED.to_owned()),
        (&show, "", format!("{escaped}\tü")),
        (&show, "--raw", STORED.to_owned()),
        (&show, "| cat", STORED.to_owned()),
    ] {
        // `script` runs the command on a terminal.
        let line = format!("'{PROGRAM}' {words} {rest}");
        let said = run(quiet(Path::new("script"), server.dir()).args(["-qec", &line, "/dev/null"]));
        assert!(said.code == Some(0) && said.stdout.contains(&expected), "{line}: {said:?}");
    }
}
