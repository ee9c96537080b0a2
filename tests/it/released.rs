//! What the manual of the last release shows still works.
//!
//! `released.txt` lists it. To check the list itself, set `RELEASED_PROGRAM` to a build of that release. A line is one of
//! these, and `%20` stands for a space within a word:
//!
//! ```text
//! broker SETTINGS                              begins a scene: the commands, routes and metrics of one broker
//! setting KEY=VALUE [SETTINGS THAT IT NEEDS]
//! accepted KEY=VALUE [SETTINGS THAT IT NEEDS]  a setting that `oncelog config` hides or shows in another form
//! variable KEY=VALUE VARIABLES THAT SET IT
//! flags [COMMAND] FLAGS
//! command ARGUMENTS
//! route METHOD PATH [JSON POINTERS]            on the admin port
//! console METHOD PATH [BODY] [JSON POINTERS]
//! api KEY MIN_VERSION MAX_VERSION NAME
//! metric NAME [TYPE] [LABEL,LABEL] [LABEL=VALUE ...]
//! documented NAME TYPE [LABEL ...]             a metric that only a cluster or a broker with TLS has
//! dockerfile LINE
//! image PATH
//! default LINE                                 in the image's settings
//! chart VALUES
//! ```

#![expect(clippy::disallowed_methods, reason = "the tests write the files that the program is given")]

use std::collections::BTreeSet;
use std::fs::{read_to_string, write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use kafka_protocol::messages::ApiVersionsRequest;
use serde_json::Value;
use tempfile::TempDir;

use crate::process::child::{OFFLOAD, Server, eventually, quiet, run};
use crate::raw::batch::Batch;
use crate::raw::http::request;
use crate::raw::txn::Member;

const RELEASED: &str = include_str!("released.txt");

fn scenes() -> impl Iterator<Item = &'static str> {
    RELEASED.split("\n\n").filter(|paragraph| paragraph.starts_with("broker "))
}

/// Returns the words of each line of this kind.
fn listed(list: &'static str, kind: &str) -> Vec<Vec<&'static str>> {
    let lines = list.lines().filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' '));
    let lines: Vec<_> = lines.map(|line| line.split(' ').collect()).collect();
    assert!(!lines.is_empty(), "the list has no {kind}");
    lines
}

fn program() -> PathBuf {
    std::env::var_os("RELEASED_PROGRAM").map_or_else(|| env!("CARGO_BIN_EXE_oncelog").into(), PathBuf::from)
}

/// Returns a directory with the file `secret`, which the lists give wherever a file is needed.
fn directory() -> TempDir {
    let dir = TempDir::new().unwrap();
    write(dir.path().join("secret"), "admin:a-secret-that-is-long-enough\n").unwrap();
    dir
}

/// Starts a broker on which the transaction `open` holds back the group `g`.
fn broker(settings: &[&str]) -> Server {
    // The broker is secured, and this is the changelog's step for scripts without credentials.
    let trusts_loopback = [("ONCELOG_ADMIN__AUTH", "required")];
    let server = Server::on(directory(), &program(), settings, &trusts_loopback);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.patient_owner("open");
    assert_eq!(client.add_partitions("open", producer, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("open"), &Batch::transactional(producer, 0, 1)).code, 0);
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 0), 0);
    server
}

/// Returns the words of the setting's row in `oncelog config`: its key, its value, its source and its meaning.
#[track_caller]
fn row(dir: &Path, key: &str, args: &[&str], variables: &[&str]) -> Vec<String> {
    let environment = variables.iter().map(|variable| variable.split_once('=').unwrap());
    let output = run(quiet(&program(), dir).env_remove(OFFLOAD).arg("config").args(args).envs(environment));
    let mut rows = output.stdout.lines().map(|line| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
    let found = rows.find(|row| row.first().is_some_and(|first| first == key));
    found.unwrap_or_else(|| panic!("no {key} with {args:?} {variables:?}: {output:?}"))
}

/// Returns the first setting's row when the settings are given as flags, as variables and in a file.
fn rows_from_each_source(dir: &Path, settings: &[&str]) -> [Vec<String>; 3] {
    let settings: Vec<_> = settings.iter().map(|setting| setting.replace("%20", " ")).collect();
    let (mut flags, mut variables, mut lines) = (Vec::new(), Vec::new(), Vec::new());
    for setting in &settings {
        let (key, value) = setting.split_once('=').unwrap();
        flags.extend(["--set", setting]);
        variables.push(format!("ONCELOG_{}={value}", key.replace('.', "__").to_uppercase()));
        lines.push(format!("{key} = {}", value.parse().unwrap_or_else(|_| Value::from(value))));
    }
    write(dir.join("given.toml"), lines.join("\n")).unwrap();
    let (key, _) = settings[0].split_once('=').unwrap();
    let variables: Vec<_> = variables.iter().map(String::as_str).collect();
    [row(dir, key, &flags, &[]), row(dir, key, &[], &variables), row(dir, key, &["--config", "given.toml"], &[])]
}

#[test]
fn settings_are_read_from_flags_variables_and_the_file() {
    let dir = directory();
    let is_set = |row: &[String], setting: &str| format!("{}={}", row[0], row[1]) == setting && row[2] != "default";
    for words in listed(RELEASED, "setting") {
        for row in rows_from_each_source(dir.path(), &words) {
            assert!(is_set(&row, words[0]), "{words:?}: {row:?}");
        }
    }
    for words in listed(RELEASED, "accepted") {
        let rows = rows_from_each_source(dir.path(), &words);
        let default = row(dir.path(), &rows[0][0], &[], &[]);
        assert!(!rows.contains(&default), "{words:?}: {rows:?}");
    }
    for words in listed(RELEASED, "variable") {
        let row = row(dir.path(), words[0].split_once('=').unwrap().0, &[], &words[1..]);
        assert!(is_set(&row, words[0]), "{words:?}: {row:?}");
    }
}

#[test]
fn commands_offer_their_flags() {
    let dir = directory();
    for words in listed(RELEASED, "flags") {
        let (flags, command): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| word.starts_with("--"));
        let help = run(quiet(&program(), dir.path()).args(&command).arg("--help"));
        let options = help.stdout.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
        let offered: BTreeSet<_> = options.flat_map(|line| line.split(' ').take(2)).collect();
        assert!(flags.iter().all(|flag| offered.contains(flag)), "{words:?}: {help:?}");
    }
}

#[test]
fn commands_succeed_and_leave_every_metric() {
    for scene in scenes() {
        let server = broker(&listed(scene, "broker")[0]);
        let (admin, bootstrap) = (server.admin(), server.address().to_string());
        let wanted = listed(scene, "metric");
        let wanted = wanted.iter().flat_map(|words| words[1..].iter().map(|fact| format!("{} {fact}", words[0])));
        let mut seen = BTreeSet::new();
        for words in listed(scene, "command") {
            let args = words.iter().map(|word| word.replace("ADMIN", &admin).replace("BOOTSTRAP", &bootstrap));
            let output = run(quiet(&program(), server.dir()).args(args));
            assert_eq!(output.code, Some(0), "{words:?}: {output:?}");
            seen.extend(metrics(&server));
        }
        // Sizes and lags are measured in the background.
        for metric in wanted {
            eventually(&metric, || (seen.contains(&metric) || metrics(&server).contains(&metric)).then_some(()));
        }
    }
}

/// The conformance suite `observe` compares that table with what a cluster exports.
#[test]
fn the_other_metrics_are_still_documented() {
    let table = read_to_string("conformance/observe/metrics.md").unwrap();
    for words in listed(RELEASED, "documented") {
        let start = format!("| `{}` | {} |", words[0], words[1]);
        let row = table.lines().find_map(|line| line.strip_prefix(&start)).unwrap_or_else(|| panic!("no {start}"));
        let labels = row.split('|').next().unwrap();
        assert!(words[2..].iter().all(|label| labels.contains(&format!("`{label}`"))), "{words:?}: {row}");
    }
}

/// Returns each metric as `NAME TYPE`, as `NAME LABEL,LABEL` and as `NAME LABEL=VALUE`.
fn metrics(server: &Server) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for line in server.page("/metrics").unwrap().lines().filter(|line| !line.starts_with("# HELP")) {
        found.extend(line.strip_prefix("# TYPE ").map(str::to_owned));
        let Some((name, labels)) = line.rsplit_once("\"}").and_then(|(series, _)| series.split_once('{')) else {
            continue;
        };
        let labels: Vec<_> = labels.split("\",").map(|label| label.split_once("=\"").unwrap()).collect();
        found.insert(format!("{name} {}", labels.iter().map(|(key, _)| *key).collect::<Vec<_>>().join(",")));
        found.extend(labels.iter().map(|(key, value)| format!("{name} {key}={value}")));
    }
    found
}

/// Sends the requests in turn. `BACKUP` in a path stands for the number of the backup that was begun last.
fn assert_routes(at: SocketAddr, headers: &[&str], routes: &[Vec<&str>]) {
    let mut backup = String::new();
    for words in routes {
        let line = format!("{} {}", words[0], words[1].replace("BACKUP", &backup));
        let (body, pointers): (Vec<&str>, Vec<&str>) = words[2..].iter().partition(|word| word.starts_with('{'));
        let response = eventually(&format!("the fields of {line}"), || {
            let response = request(at, &line, headers, &body.concat());
            let (status, text) = (response.status, String::from_utf8(response.bytes()).unwrap());
            // An abort gets 202 if its markers are still pending.
            let may_be_pending = pointers.contains(&"/action");
            assert!(status == 200 || status == 202 && may_be_pending, "{line}: {status} {text}");
            let json: Value = if pointers.is_empty() { Value::Null } else { text.parse().unwrap() };
            let missing = pointers.iter().find(|pointer| json.pointer(pointer).is_none());
            // The console's history follows the broker, so only a read may be repeated.
            assert!(missing.is_none() || words[0] == "GET", "{line} has no {missing:?}: {text}");
            missing.is_none().then_some(json)
        });
        if let Some(number) = response.get("backup") {
            backup = number.to_string();
        }
    }
}

#[test]
fn admin_routes_respond_with_their_fields() {
    for scene in scenes() {
        let server = broker(&listed(scene, "broker")[0]);
        let headers = ["Host: localhost", "X-Oncelog-Operator: test"];
        assert_routes(server.admin().parse().unwrap(), &headers, &listed(scene, "route"));
    }
}

#[test]
fn console_routes_respond_with_their_fields() {
    let server = broker(&[
        "console.bind=127.0.0.1:0",
        "faults.enabled=true",
        "acl.enabled=true",
        "acl.super_users=User:ANONYMOUS",
    ]);
    let console = eventually("a line that says where the console is", || {
        let log = server.log();
        log.split_once("the console is at http://")?.1.split(['/', ' ', '\n']).next()?.parse().ok()
    });
    let headers =
        ["Host: localhost", "Origin: http://localhost", "Content-Type: application/json", "X-Oncelog-Operator: test"];
    assert_routes(console, &headers, &listed(RELEASED, "console"));
}

#[test]
fn api_versions_are_still_offered() {
    let offered = broker(&[]).connect().call(0, &ApiVersionsRequest::default()).api_keys;
    for words in listed(RELEASED, "api") {
        let [key, min, max] = [0, 1, 2].map(|at| words[at].parse::<i16>().unwrap());
        let api = offered.iter().find(|api| api.api_key == key);
        assert!(api.is_some_and(|api| api.min_version <= min && api.max_version >= max), "{words:?}: {api:?}");
    }
}

#[test]
fn the_images_keep_their_paths_and_defaults() {
    let dir = directory();
    let root = dir.path().join("root");
    for script in ["docker/rootfs", "docker/shell/rootfs"] {
        let output = run(Command::new(script).arg(dir.path().join("secret")).arg(&root));
        assert_eq!(output.code, Some(0), "{script}: {output:?}");
    }
    for words in listed(RELEASED, "image") {
        assert!(root.join(words[0].trim_start_matches('/')).exists(), "the image has no {}", words[0]);
    }
    for (kind, file) in [("default", root.join("usr/share/oncelog/defaults.toml")), ("dockerfile", "Dockerfile".into())]
    {
        let text = read_to_string(&file).unwrap();
        for wanted in listed(RELEASED, kind).iter().map(|words| words.join(" ")) {
            assert!(text.lines().any(|line| line == wanted), "{} lacks the line {wanted}", file.display());
        }
    }
}

#[test]
fn the_chart_accepts_its_values() {
    let schema: Value = read_to_string("helm/oncelog/values.schema.json").unwrap().parse().unwrap();
    for value in listed(RELEASED, "chart").concat() {
        let pointer = format!("/properties/{}", value.replace('.', "/properties/"));
        assert!(schema.pointer(&pointer).is_some(), "the chart has no value {value}");
    }
}
