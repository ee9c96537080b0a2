//! Everything that commit 9c61245 offered still works.
//!
//! `released.txt` lists it. To check the list itself, set `RELEASED_PROGRAM` to a build of that commit.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;

use serde_json::Value;

use crate::process::child::{Server, eventually, quiet, run};
use crate::raw::batch::Batch;

/// Returns the words of each line of this kind.
fn listed(kind: &str) -> Vec<Vec<&'static str>> {
    let lines = include_str!("released.txt").lines().filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' '));
    let lines: Vec<_> = lines.map(|line| line.split(' ').collect()).collect();
    assert!(!lines.is_empty(), "the list has no {kind}");
    lines
}

fn program() -> PathBuf {
    std::env::var_os("RELEASED_PROGRAM").map_or_else(|| env!("CARGO_BIN_EXE_oncelog").into(), PathBuf::from)
}

/// Starts a broker on which the transaction `open` holds back the readers of a partition.
fn broker() -> Server {
    let server = Server::of(&program(), &[]);
    let mut client = server.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let producer = client.owner("open");
    assert_eq!(client.add_partitions("open", producer, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some("open"), &Batch::transactional(producer, 0, 1)).code, 0);
    server
}

/// Asserts that `oncelog config` shows the setting with this value, and not as a default.
#[track_caller]
fn assert_sets(setting: &str, args: &[&str], variables: &[&str]) {
    let dir = tempfile::tempdir().unwrap();
    let environment = variables.iter().map(|variable| variable.split_once('=').unwrap());
    let output = run(quiet(&program(), dir.path()).arg("config").args(args).envs(environment));
    let (key, value) = setting.split_once('=').unwrap();
    let mut rows = output.stdout.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let is_set = rows.any(|row| row.starts_with(&[key, value]) && row[2] != "default");
    assert!(is_set, "{setting} is not set by {args:?} {variables:?}: {output:?}");
}

#[test]
fn settings_are_read_from_flags_variables_and_the_file() {
    for words in listed("setting") {
        let (mut flags, mut variables, mut file) = (Vec::new(), Vec::new(), tempfile::NamedTempFile::new().unwrap());
        for setting in &words {
            let (key, value) = setting.split_once('=').unwrap();
            flags.extend(["--set", setting]);
            variables.push(format!("ONCELOG_{}={value}", key.replace('.', "__").to_uppercase()));
            writeln!(file, "{key} = {}", value.parse().unwrap_or_else(|_| Value::from(value))).unwrap();
        }
        assert_sets(words[0], &flags, &[]);
        assert_sets(words[0], &[], &variables.iter().map(String::as_str).collect::<Vec<_>>());
        assert_sets(words[0], &["--config", file.path().to_str().unwrap()], &[]);
    }
    for words in listed("variable") {
        assert_sets(words[0], &[], &words[1..]);
    }
}

#[test]
fn commands_succeed_and_leave_every_metric() {
    let server = broker();
    let (admin, bootstrap) = (server.admin(), server.address().to_string());
    let mut seen = BTreeSet::new();
    for words in listed("command") {
        let args = words.iter().map(|word| word.replace("ADMIN", &admin).replace("BOOTSTRAP", &bootstrap));
        let output = run(quiet(&program(), server.dir()).args(args));
        assert_eq!(output.code, Some(0), "{words:?}: {output:?}");
        seen.extend(metrics(&server));
    }
    // Sizes and lags are measured in the background.
    for metric in listed("metric").iter().flat_map(|words| words[1..].iter().map(|fact| format!("{} {fact}", words[0])))
    {
        eventually(&metric, || (seen.contains(&metric) || metrics(&server).contains(&metric)).then_some(()));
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

#[test]
fn routes_respond_with_their_fields() {
    let server = broker();
    for words in listed("route") {
        let (method, path, mut response) = (words[0], words[1], String::new());
        let mut stream = TcpStream::connect(server.admin()).unwrap();
        let headers = "Host: localhost\r\nX-Oncelog-Operator: test\r\nConnection: close";
        write!(stream, "{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{method} {path}: {response}");
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        for pointer in &words[2..] {
            assert!(body.parse::<Value>().unwrap().pointer(pointer).is_some(), "{path} has no {pointer}: {body}");
        }
    }
}
