//! A failed startup exits promptly with a non-zero code and one sentence that says what to do.

use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::child::{Said, free_port, run};
use super::{oncelog, serve};

const UNOPTIMIZED: &str = "this build is unoptimized";

/// Builds a broker command with these settings and free ports.
fn start(dir: &Path, settings: &[&str]) -> Command {
    let mut command = oncelog(dir);
    command.args(["--set", "admin.bind=127.0.0.1:0", "--set", "listeners.external.bind=127.0.0.1:0"]);
    command.args(["--set", "console.bind=127.0.0.1:0"]);
    for setting in settings {
        command.args(["--set", setting]);
    }
    command
}

/// Asserts that the command fails with one line that contains all of these words.
fn fails(command: &mut Command, code: i32, words: &[&str]) {
    let Said { code: ended, stdout, stderr, .. } = run(command);
    assert_eq!((ended, stdout.as_str()), (Some(code), ""), "{words:?}: {stderr}");
    let is_routine = |line: &str| line.contains(" INFO ") || line.contains(UNOPTIMIZED);
    let lines: Vec<_> = stderr.lines().filter(|line| !is_routine(line)).collect();
    assert_eq!(lines.len(), 1, "{words:?}: one sentence: {stderr}");
    assert!(lines[0].starts_with("oncelog: "), "{stderr}");
    for word in words {
        assert!(lines[0].contains(word), "{word:?} is not in {stderr}");
    }
}

#[test]
fn only_an_unoptimized_build_says_that_it_is() {
    let log = super::serve(&[]).log();
    assert_eq!(log.contains(UNOPTIMIZED), cfg!(debug_assertions), "{log}");
}

#[test]
fn invalid_settings_are_refused() {
    let dir = TempDir::new().unwrap();
    let rows: [(&str, &[&str]); 8] = [
        ("topics.auto_creat=true", &["topics.auto_creat", "did you mean"]),
        ("topic.auto_create=true", &["did you mean topics.auto_create?", "did you mean"]),
        ("durabilty=strict", &["did you mean durability?", "did you mean"]),
        ("durability=none", &["durability", "none", "write strict or relaxed"]),
        ("topics.default_partitions=0", &["topics.default_partitions", "0"]),
        ("topics.default_partitions=many", &["topics.default_partitions", "many"]),
        ("listeners.internal.bind=nowhere", &["nowhere", "nowhere"]),
        ("log.level=inof", &["log.level", "inof"]),
    ];
    for (setting, words) in rows {
        fails(&mut start(dir.path(), &[setting]), 2, words);
        let (key, value) = setting.split_once('=').unwrap();
        let name = format!("ONCELOG_{}", key.replace('.', "__").to_uppercase());
        fails(start(dir.path(), &[]).env(name, value), 2, &words[1..]);
    }
    assert!(!dir.path().join("data").exists(), "nothing was touched");
    std::fs::create_dir(dir.path().join("conf")).unwrap();
    let file = dir.path().join("conf/oncelog.toml");
    #[expect(clippy::disallowed_methods, reason = "a test writes the file that a user would")]
    std::fs::write(&file, "[topics]\nauto_creat = true\n").unwrap();
    fails(start(dir.path(), &[]).arg("--config").arg(&file), 2, &["oncelog.toml", "did you mean topics.auto_create?"]);
    fails(start(dir.path(), &[]).args(["--config", "none.toml"]), 2, &["none.toml"]);
    fails(oncelog(dir.path()).arg("sevre"), 2, &["sevre", "'serve'"]);
    fails(oncelog(dir.path()).arg("--prot"), 2, &["--prot", "--help"]);
}

#[test]
fn ports_and_directories_that_cannot_be_used() {
    let dir = TempDir::new().unwrap();
    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = holder.local_addr().unwrap();
    for setting in ["listeners.external.bind", "listeners.internal.bind", "admin.bind", "console.bind"] {
        let words =
            [setting, &taken.to_string(), &format!("process {} (", std::process::id()), ") has the port: stop it"];
        fails(&mut start(dir.path(), &[&format!("{setting}={taken}")]), 1, &words);
    }
    fails(
        &mut start(dir.path(), &["listeners.external.bind=192.0.2.1:9092"]),
        1,
        &["192.0.2.1:9092", "cannot be bound"],
    );
    assert!(!dir.path().join("data").exists(), "nothing was touched");
    #[expect(clippy::disallowed_methods, reason = "a test puts a file in the way")]
    std::fs::write(dir.path().join("file"), "not a directory").unwrap();
    for place in ["file", "file/below"] {
        fails(&mut start(dir.path(), &[&format!("data_dir={place}")]), 1, &["data_dir", place, "cannot be used"]);
    }
    std::fs::create_dir(dir.path().join("text")).unwrap();
    let text = "this is no database, and long enough to be seen as none".repeat(20);
    #[expect(clippy::disallowed_methods, reason = "a test puts a file in the way")]
    std::fs::write(dir.path().join("text/meta.db"), text).unwrap();
    fails(&mut start(dir.path(), &["data_dir=text"]), 1, &["meta.db"]);
}

#[test]
fn one_broker_a_directory() {
    let server = serve(&[]);
    let data = format!("data_dir={}", server.dir().join("data").display());
    let holder = format!("process {} (", server.pid());
    fails(&mut start(server.dir(), &[&data]), 1, &["data_dir", "in use by another broker", &holder, "oncelog "]);
    assert_eq!(server.connect().api_versions().error_code, 0, "the other one did no harm");
}

#[test]
fn commands_that_end_by_themselves() {
    let dir = TempDir::new().unwrap();
    let shown =
        run(start(dir.path(), &["topics.default_partitions=7"]).arg("config").env("ONCELOG_DURABILITY", "relaxed"));
    assert_eq!((shown.code, shown.stderr.as_str()), (Some(0), ""));
    let line = |key: &str| shown.stdout.lines().find(|line| line.starts_with(key)).unwrap_or_default().to_owned();
    for (key, value, origin) in [
        ("topics.default_partitions", " 7 ", "--set"),
        ("durability", " relaxed ", "ONCELOG_DURABILITY"),
        ("on_sync_failure", " restart ", "default"),
    ] {
        assert!(line(key).contains(value) && line(key).contains(origin), "{key}: {:?}", line(key));
    }
    let version = run(oncelog(dir.path()).arg("--version"));
    let number = env!("CARGO_PKG_VERSION");
    let commit = if number.ends_with("-dev") { concat!(" (", env!("BUILT_FROM_REVISION"), ")") } else { "" };
    assert_eq!((version.code, version.stdout), (Some(0), format!("oncelog {number}{commit}\n")));
    let told = run(oncelog(dir.path()).arg("--help"));
    assert!(told.code == Some(0) && told.stdout.contains("Usage: oncelog"), "{told:?}");
    assert!(!dir.path().join("data").exists(), "nothing was touched");

    let server = serve(&[]);
    let ask = |admin: &str| run(oncelog(dir.path()).args(["healthcheck", "--set", &format!("admin.bind={admin}")]));
    let well = ask(&server.admin());
    assert_eq!((well.code, well.stderr.as_str()), (Some(0), ""));
    let ill = ask(&format!("127.0.0.1:{}", free_port()));
    assert!(ill.code == Some(1) && ill.stderr.starts_with("oncelog: not healthy: "), "{ill:?}");
}

#[test]
fn a_security_setting_without_effect_stops_the_start_unless_that_is_meant() {
    const SASL: &str = "listeners.external.protocol=SASL_PLAINTEXT";
    const PLAINTEXT: &str = "listeners.external.protocol=PLAINTEXT";
    const USERS: &str = "users=admin:secret";
    const CERTS: &str = "tls.dev_certs=true";
    const KEYS: &str = "sasl.oauth.jwks=https://127.0.0.1:1/keys";
    let rows: &[(&[&str], &str, &[&str])] = &[
        (&[SASL, "acl.super_users=User:admin"], "acl.super_users", &["acl.enabled=true", "acl.enabled=false"]),
        (&[USERS], "users are declared", &[SASL, PLAINTEXT, "admin.auth=off", "admin.auth=always"]),
        (&[USERS, "admin.token=the-admin-token-of-tests"], "users are declared", &["acl.enabled=true"]),
        (&[USERS, CERTS, "listeners.external.protocol=SSL"], "users are declared", &["tls.client_auth=required"]),
        (
            &[
                "listeners.external.bind=0.0.0.0:0",
                "listeners.internal.bind=127.0.0.1:0",
                "listeners.internal.protocol=SASL_PLAINTEXT",
            ],
            "the external listener need no credential",
            &[SASL, PLAINTEXT, "acl.enabled=true", "acl.enabled=false"],
        ),
        (&["sasl.mechanisms=PLAIN"], "the SASL settings", &[SASL, PLAINTEXT]),
        (&[CERTS], "the TLS certificate", &[PLAINTEXT, "admin.tls=true"]),
        (&[CERTS, SASL], "the TLS certificate", &["listeners.external.protocol=SASL_SSL"]),
        (&["tls.client_auth=required"], "tls.client_auth", &[PLAINTEXT]),
        (
            &[CERTS, "listeners.external.protocol=SASL_SSL", "tls.client_auth=required"],
            "tls.client_auth",
            &["listeners.external.tls.client_auth=none", "listeners.external.protocol=SSL"],
        ),
        (&["tls.client_ca_file=ca.crt"], "tls.client_ca_file", &["tls.client_auth=none"]),
        (&["admin.metrics_token=the-metrics-token"], "admin.metrics_token", &[SASL, "admin.open_metrics=true"]),
        (
            &[SASL, KEYS, "sasl.oauth.audience=kafka"],
            "oauth.issuer",
            &["sasl.oauth.issuer=any", "sasl.mechanisms=PLAIN"],
        ),
        (&[SASL, KEYS, "sasl.oauth.issuer=idp"], "oauth.audience", &["listeners.external.sasl.oauth.audience=none"]),
    ];
    let dir = TempDir::new().unwrap();
    for (settings, words, remedies) in rows {
        let command = |name: &str, more: Option<&str>| {
            let mut command = oncelog(dir.path());
            let free = ["listeners.external.bind=127.0.0.1:0", "admin.bind=127.0.0.1:0", "console.bind=off"];
            command.arg(name).args(free.iter().chain(*settings).copied().chain(more).flat_map(|it| ["--set", it]));
            command
        };
        let checked = run(&mut command("config", None));
        assert!(checked.code == Some(2) && checked.stderr.contains(words), "{settings:?}: {}", checked.stderr);
        let started = run(&mut command("serve", None));
        assert!(started.code == Some(1) && started.stderr.contains(words), "{settings:?}: {started:?}");
        for remedy in *remedies {
            let checked = run(&mut command("config", Some(remedy)));
            assert_eq!(checked.code, Some(0), "{settings:?} with {remedy}: {}", checked.stderr);
        }
    }
}
