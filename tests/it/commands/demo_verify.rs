//! `oncelog demo --verify` finds acknowledged records after broker kills and reports missing ones.

use std::path::Path;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::commands::demo::with_enough_seconds;
use crate::process::child::{Said, Server, eventually, free_port, run};
use crate::process::{oncelog, serve};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;

const TOPIC: &str = "demo-verify";
const STATE: &str = "state.json";

/// Builds the verify command, which records acknowledgments in this directory.
fn verify(dir: &Path, server: &Server) -> std::process::Command {
    let mut command = oncelog(dir);
    command.args(["demo", "--verify", "--state", STATE, "--bootstrap", &server.address().to_string()]);
    command
}

fn briefly(dir: &Path, server: &Server) -> Said {
    with_enough_seconds(1, |seconds| run(verify(dir, server).args(["--seconds", seconds])))
}

/// Returns all series in the state file, by name.
fn series(dir: &Path) -> Vec<(String, Value)> {
    let text = std::fs::read_to_string(dir.join(STATE)).unwrap_or_default();
    let state: Value = serde_json::from_str(&text).unwrap_or_default();
    state["series"].as_object().into_iter().flatten().map(|(name, own)| (name.clone(), own.clone())).collect()
}

fn answered(dir: &Path) -> u64 {
    series(dir).iter().map(|(_, own)| own["answered"].as_u64().unwrap()).sum()
}

/// Produces one record without a producer id.
fn put(server: &Server, part: i32, value: &str) {
    let mut batch = Batch::plain(1);
    batch.records = vec![(None, Some(value.as_bytes().to_vec()))];
    assert_eq!(server.connect().produce(TOPIC, part, None, &batch).code, 0);
}

/// Asserts the exit code, and that the last line of output contains these words.
fn says(said: &Said, code: i32, words: &[&str]) {
    assert_eq!(said.code, Some(code), "{said:?}");
    let last = said.stdout.lines().last().unwrap_or_default();
    for word in words {
        assert!(last.contains(word), "{word:?} is not in {last:?}: {said:?}");
    }
}

/// The verifier process, which is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        if self.0.try_wait().unwrap().is_none() {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }
}

#[test]
fn all_that_was_answered_outlives_kills_of_the_broker_and_of_itself() {
    let (mut server, dir) = (serve(&[]), TempDir::new().unwrap());
    let begin = |server: &Server| Running(verify(dir.path(), server).stdout(Stdio::piped()).spawn().unwrap());
    let load = begin(&server);
    let more = |than: u64| eventually("more answers", || (answered(dir.path()) > than).then_some(()));
    more(20);
    // The verifier is killed first, and the broker is killed while it is down.
    drop(load);
    server.kill();
    server.start_again();
    let before = answered(dir.path());
    let mut load = begin(&server);
    more(before + 20);
    // The broker is killed while the verifier runs.
    server.kill();
    server.start_again();
    more(answered(dir.path()) + 20);
    kill_process(Pid::from_child(&load.0), Signal::TERM).unwrap();
    let status = eventually("its end", || load.0.try_wait().unwrap());
    let said = std::io::read_to_string(load.0.stdout.take().unwrap()).unwrap();
    assert_eq!(status.code(), Some(0), "{said}");
    let last = said.lines().last().unwrap();
    let expected =
        format!("ended: {} transactions acknowledged, none lost, none twice, none torn", answered(dir.path()));
    assert_eq!(last, expected, "{said}");
}

#[test]
fn each_kind_of_anomaly_is_reported() {
    let (mut server, dir) = (serve(&[]), TempDir::new().unwrap());
    let run = |server: &Server| briefly(dir.path(), server);
    says(&run(&server), 0, &["none lost, none twice, none torn"]);

    let before = answered(dir.path());
    for part in 0..3 {
        assert_eq!(server.connect().delete_records(2, TOPIC, part, -1).0, 0);
    }
    let said = run(&server);
    says(&said, 0, &["none lost", &format!("{before} of them are older than what the topic keeps")]);

    let records = server.connect().read_all(TOPIC, 1, Isolation::ReadCommitted);
    put(&server, 1, records.last().unwrap());
    says(&run(&server), 1, &["none lost, 1 twice, none torn"]);

    let (name, own) = series(dir.path()).into_iter().next().unwrap();
    let next = own["answered"].as_u64().unwrap() + 1;
    put(&server, 0, &format!("{{\"series\":\"{name}\",\"n\":{next},\"before\":{}}}", own["at"][0]));
    let said = run(&server);
    says(&said, 1, &["none lost, 1 twice, 1 torn"]);
    assert!(said.stdout.contains(&format!("{name}/{next}: torn, 2 of 3 partitions do not have it")), "{said:?}");

    assert_eq!(server.connect().delete_topic(TOPIC), 0);
    let said = run(&server);
    says(&said, 1, &[" lost, none twice, none torn"]);
    assert!(said.stdout.contains("the topic was recreated") && !said.stdout.contains("none lost"), "{said:?}");

    server.terminate();
    std::fs::remove_dir_all(server.dir().join("data")).unwrap();
    server.start_again();
    let said = run(&server);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(
        said.stderr.contains("another cluster (") && said.stderr.contains("remove state.json to start over"),
        "{said:?}"
    );
}

#[test]
fn without_any_broker_it_ends_when_its_time_is_over() {
    let dir = TempDir::new().unwrap();
    let nobody = format!("127.0.0.1:{}", free_port());
    let mut command = oncelog(dir.path());
    command.args(["demo", "--verify", "--state", STATE, "--seconds", "1", "--bootstrap", &nobody]);
    let said = run(&mut command);
    assert_eq!(said.code, Some(1), "{said:?}");
    assert!(said.stderr.contains("no transaction was committed"), "{said:?}");
}
