//! `oncelog run`: a temporary broker for one command.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;
use tempfile::{TempDir, tempdir};

use super::child::{eventually, free_port, page, run, side_by_side, until};
use super::{PROGRAM, oncelog, serve};
use crate::console::open;
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadUncommitted;
use crate::raw::txn::Member;

fn command(dir: &TempDir, words: &[&str]) -> Command {
    let mut command = oncelog(dir.path());
    command.arg("run").args(words).env("TMPDIR", dir.path()).env("PROGRAM", PROGRAM);
    command.env("ONCELOG_STORAGE__RESERVE_BYTES", "0");
    command
}

fn files(dir: &TempDir) -> Vec<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Returns the process with its first line of output.
fn start(dir: &TempDir, words: &[&str]) -> (Child, String) {
    let mut child = command(dir, words).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn().unwrap();
    let line = BufReader::new(child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    (child, line)
}

fn exit_code(child: &mut Child) -> Option<i32> {
    eventually("oncelog run ends", || child.try_wait().unwrap()).code()
}

#[test]
fn the_exit_code_is_that_of_the_command() {
    let rows: [(&[&str], i32, &str); 23] = [
        (&["--chaos", "--", "true"], 1, "no group was probed"),
        (
            &["--chaos", "sh", "-c", r#"echo a | "$PROGRAM" produce t >&2; "$PROGRAM" consume t --group g >&2"#],
            1,
            "no group was probed",
        ),
        (&["--chaos", "sh", "-c", "exit 7"], 7, "no group was probed"),
        (&["--chaos", "--allow-untested", "--", "true"], 0, "untested: no group"),
        (&["--allow-untested", "--", "true"], 2, "--chaos"),
        (&["--match", "key", "--", "true"], 2, "--chaos"),
        (&["sh", "-c", r#""$PROGRAM" fault probe >&2; "$PROGRAM" fault verdicts >&2"#], 1, "no group was probed"),
        (&["--chaos", "--set", "faults.enabled=false", "--", "true"], 1, "--chaos needs faults.enabled"),
        (&["--", PROGRAM, "cluster", "status"], 2, "could only reach a real cluster"),
        (&["--", "true"], 0, "no client connected"),
        (&["--require-clients", "--", "true"], 1, "no client connected"),
        (&["--require-clients", "sh", "-c", r#""$PROGRAM" topic create t >&2"#], 1, "no client connected"),
        (&["sh", "-c", r#""$PROGRAM" topic create t --replication-factor 3 >&2"#], 0, "created"),
        (&["--env", "A=b", "--", "true"], 2, "only the variable's name"),
        (&["--env", "ONCELOG_DATA_DIR", "--", "true"], 2, "sets this variable anyway"),
        (&["--exempt-group", "g", "--", "true"], 2, "--chaos"),
        (&["sh", "-c", "echo $0 >&2; exit 7", "--set"], 7, "--set"),
        (&["--", "sh", "-c", "kill -9 $$"], 137, ""),
        (&["--", "no-such-program"], 127, "cannot run no-such-program"),
        (&["--", "/"], 126, "cannot run /"),
        (&["--data-dir", "real", "--", "true"], 2, "does not accept data_dir"),
        (&["--set", "cluster.bucket=file:///real", "--", "true"], 2, "does not accept cluster.bucket"),
        (&["--set", "topics.default_partitions=many", "--", "true"], 2, "topics.default_partitions"),
    ];
    for (words, code, error) in rows {
        let dir = tempdir().unwrap();
        let said = run(&mut command(&dir, words));
        assert!(
            said.code == Some(code) && said.stderr.contains(error) && said.stdout.is_empty(),
            "{words:?}: {said:?}"
        );
        assert!(files(&dir).is_empty(), "{words:?}");
    }
}

#[test]
fn settings_apply_except_those_that_lead_to_a_real_broker() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let listener = format!("PLAINTEXT://{taken}");
    let cluster = format!("cluster.database = 'postgres://me@{taken}/real'\ncluster.bucket = 'file:///real'");
    let ports = format!("listeners.external.bind = '{taken}'\nlisteners.external.advertised = '{taken}'");
    let rows: [(&str, &[(&str, &str)]); 5] = [
        ("data_dir = 'real'\nfaults.enabled = false", &[]),
        (&cluster, &[("ONCELOG_CONSOLE__BIND", &taken)]),
        (&ports, &[("ONCELOG_CLIENT_BOOTSTRAP", &taken)]),
        (
            "admin.token = 'a-long-random-text-for-tests'",
            &[("ONCELOG_DATA_DIR", "real"), ("ONCELOG_ADMIN__BIND", &taken)],
        ),
        ("", &[("KAFKA_LOG_DIRS", "real"), ("KAFKA_LISTENERS", &listener), ("KAFKA_ADVERTISED_LISTENERS", &listener)]),
    ];
    let script = r#"echo one | "$PROGRAM" produce orders -p 2 && "$PROGRAM" consume orders && "$PROGRAM" fault reset"#;
    for (file, variables) in rows {
        let dir = tempdir().unwrap();
        let mut settings = File::create(dir.path().join("oncelog.toml")).unwrap();
        writeln!(settings, "create_topics = 'orders:3'\n{file}").unwrap();
        let said = run(command(&dir, &["--", "sh", "-c", script]).envs(variables.iter().copied()));
        assert!(said.code == Some(0) && said.stdout.contains("\none\n"), "{file} {variables:?}: {said:?}");
        assert_eq!(files(&dir), ["oncelog.toml"]);
    }
}

#[test]
fn the_port_and_the_variables_can_be_those_that_a_program_has() {
    let dir = tempdir().unwrap();
    let port = free_port().to_string();
    let script = r#"echo "$KAFKA_BOOTSTRAP_SERVERS $ONCELOG_BROKERS"; "$PROGRAM" config && "$PROGRAM" healthcheck && "$PROGRAM" topic list"#;
    let flags = ["--port", &port, "--env", "KAFKA_BOOTSTRAP_SERVERS", "--env", "ONCELOG_BROKERS", "sh", "-c", script];
    let said = run(&mut command(&dir, &flags));
    assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{said:?}");
    assert!(said.stdout.starts_with(&format!("localhost:{port} localhost:{port}\n")), "{said:?}");
}

#[test]
fn a_line_break_in_tmpdir_removes_no_other_directory() {
    let dir = tempdir().unwrap();
    for name in ["mine", "mine\ntoo"] {
        fs::create_dir(dir.path().join(name)).unwrap();
    }
    let said = run(command(&dir, &["true"]).env("TMPDIR", dir.path().join("mine\ntoo")));
    assert!(said.code == Some(1) && said.stderr.contains("control characters"), "{said:?}");
    assert_eq!(files(&dir).len(), 2);
}

#[test]
fn kafkas_file_does_not_lead_to_real_data_either() {
    let dir = tempdir().unwrap();
    let mut settings = File::create(dir.path().join("server.properties")).unwrap();
    writeln!(settings, "log.dirs=real\nnum.partitions=3").unwrap();
    let script = r#"echo one | "$PROGRAM" produce orders -p 2"#;
    let said = run(&mut command(&dir, &["--config", "server.properties", "sh", "-c", script]));
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(files(&dir), ["server.properties"]);
}

#[test]
fn without_a_command_two_brokers_run_until_their_input_closes_or_a_signal_comes() {
    let dir = tempdir().unwrap();
    let brokers = [start(&dir, &[]), start(&dir, &[])];
    for ((mut child, line), signal) in brokers.into_iter().zip([None, Some(Signal::TERM)]) {
        let addresses: Value = serde_json::from_str(&line).unwrap();
        let address = |name: &str| addresses[name].as_str().unwrap();
        assert!(page(address("admin"), "/readyz").is_some());
        assert!(Path::new(address("data_dir")).join("meta.db").exists());
        let created = run(oncelog(dir.path()).args(["topic", "create", "mine", "-b", address("bootstrap")]));
        assert_eq!(created.stdout, "topic mine is created\n");
        match signal {
            Some(signal) => kill_process(Pid::from_child(&child), signal).unwrap(),
            None => drop(child.stdin.take()),
        }
        assert_eq!(exit_code(&mut child), Some(0));
    }
    assert!(files(&dir).is_empty());
}

#[test]
fn a_signal_reaches_the_command_while_its_broker_still_runs() {
    for (signal, name) in [(Signal::TERM, "TERM"), (Signal::USR1, "USR1"), (Signal::USR2, "USR2")] {
        let dir = tempdir().unwrap();
        let script =
            format!(r#"trap '"$PROGRAM" healthcheck && exit 9; exit 1' {name}; echo; while sleep 0.05; do :; done"#);
        let (mut child, _) = start(&dir, &["--", "sh", "-c", &script]);
        kill_process(Pid::from_child(&child), signal).unwrap();
        assert_eq!(exit_code(&mut child), Some(9), "{name}");
        assert!(files(&dir).is_empty());
    }
}

#[test]
fn sigkill_leaves_neither_data_nor_the_command() {
    for kill in [kill_process, kill_process_group] {
        let dir = tempdir().unwrap();
        // A signal that was passed on shows that the command is known to the process that cleans up.
        let script = "trap 'echo $$' USR1; kill -USR1 $PPID; while sleep 0.05; do :; done";
        let (mut child, pid) = start(&dir, &["--", "sh", "-c", script]);
        let shell = procfs::process::Process::new(pid.parse().unwrap()).unwrap();
        assert_eq!(files(&dir).len(), 1);
        kill(Pid::from_child(&child), Signal::KILL).unwrap();
        assert_eq!(exit_code(&mut child), None);
        until("the data is removed", || files(&dir).is_empty());
        until("the command has ended", || !shell.is_alive());
    }
}

#[test]
fn only_a_lasting_broker_warns_of_faults_on_loopback() {
    let said = run(&mut command(&tempdir().unwrap(), &["true"]));
    assert!(said.code == Some(0) && !said.stderr.contains("faults.enabled"), "{said:?}");
    let server = serve(&["faults.enabled=true"]);
    until("the warning", || server.log().contains("faults.enabled: any client"));
}

/// Each try has the inputs that get a result, and the offset that it sends. The probe aborts the first.
#[test]
fn chaos_passes_only_a_run_that_repeats_the_aborted_work() {
    type Row<'a> = (&'a str, &'a [(&'a [usize], i64)], i32, &'a str);
    let rows: [Row<'_>; 11] = [
        ("", &[(&[0, 1], 2), (&[0, 1], 2), (&[2, 3], 4)], 0, "retried"),
        ("", &[(&[0, 1], 2), (&[1, 2], 3), (&[3], 4)], 1, "missing  k0"),
        ("", &[(&[0, 1], 2), (&[0, 1, 0, 1], 2), (&[2, 3], 4)], 1, "extra  k0"),
        // Only the user can say that a later input must have a result.
        ("", &[(&[0, 1], 2), (&[0, 1], 2), (&[3], 4)], 0, "retried"),
        ("--match key", &[(&[0, 1], 2), (&[0, 1], 2), (&[3], 4)], 1, "missing  k2"),
        ("--match key", &[(&[0, 1], 2), (&[0, 1], 2), (&[2, 3], 4)], 0, "retried"),
        ("--match trace", &[(&[0, 1], 2), (&[0, 1], 2)], 1, "No id is found"),
        ("", &[(&[0, 1], 2)], 1, "has committed no input"),
        ("--allow-untested", &[(&[0, 1], 2)], 0, "has committed no input"),
        ("--require-clients", &[(&[0, 1], 2), (&[0, 1], 2)], 1, "read aborted records"),
        ("--require-clients --allow-aborted-reads", &[(&[0, 1], 2), (&[0, 1], 2)], 0, "read aborted records"),
    ];
    side_by_side(rows, |(flags, tries, code, words)| {
        let dir = tempdir().unwrap();
        let line: Vec<&str> = ["--chaos"].into_iter().chain(flags.split_whitespace()).collect();
        let mut child =
            command(&dir, &line).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let addresses = BufReader::new(child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let address = serde_json::from_str::<Value>(&addresses).unwrap()["bootstrap"]
            .as_str()
            .unwrap()
            .replace("localhost", "127.0.0.1");
        let mut client = Client::connect(address.parse().unwrap());
        let keyed = |batch, ids: &[usize]| Batch {
            records: ids.iter().map(|id| (Some(format!("k{id}").into_bytes()), None)).collect(),
            ..batch
        };
        assert_eq!(["in", "out"].map(|topic| client.create_topic_with(topic, 1, &[("retention.ms", "-1")])), [0; 2]);
        assert_eq!(client.produce("in", 0, None, &keyed(Batch::plain(0), &[0, 1, 2, 3])).code, 0);
        let owner = client.owner("id");
        let mut sequence = 0;
        for (number, (ids, end)) in tries.iter().enumerate() {
            assert_eq!(client.fetch("in", 0, i64::try_from(ids[0]).unwrap(), ReadUncommitted).code, 0);
            assert_eq!(
                (client.add_partitions("id", owner, &[("out", 0)]), client.add_offsets("id", owner, "g")),
                (vec![0], 0)
            );
            assert_eq!(
                client.produce("out", 0, Some("id"), &keyed(Batch::transactional(owner, sequence, 0), ids)).code,
                0
            );
            sequence += i32::try_from(ids.len()).unwrap();
            assert_eq!(
                client.txn_offset_commit("id", owner, "g", &Member::default(), ("in", 0, *end)) == 0,
                number > 0
            );
            client.end_txn_surely("id", owner, number > 0);
        }
        if words.contains("aborted records") {
            assert_eq!(client.fetch("out", 0, 0, ReadUncommitted).code, 0);
        }
        let output = child.wait_with_output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && errors.contains(words), "{flags} {tries:?}: {errors}");
    });
}

#[test]
fn a_run_ends_with_what_went_wrong() {
    let script = r#"{ "$PROGRAM" fault error Heartbeat 16; "$PROGRAM" fault lift; "$PROGRAM" fault hold-markers --for-ms 1
        } >/dev/null 2>&1; echo "$ONCELOG_CLIENT_BOOTSTRAP"; cat; exit $0"#;
    for (flag, own_code, code) in
        [("--", "0", 1), ("--allow-unfired-faults", "0", 0), ("--chaos", "0", 1), ("--chaos", "7", 7)]
    {
        let dir = tempdir().unwrap();
        let mut command = command(&dir, &[flag, "sh", "-c", script, own_code]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let address = BufReader::new(child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let address = address.replace("localhost", "127.0.0.1");
        let [mut old, mut new] = ["old", "new"].map(|name| Client::connect(address.parse().unwrap()).named(Some(name)));
        assert_eq!(old.create_topic("t", 1), 0);
        let [_, zombie] = ["replaced", "zombie"].map(|id| [old.owner(id), new.owner(id)][0]);
        assert_ne!(old.add_partitions("zombie", zombie, &[("t", 0)]), [0]);
        open(&mut old, "twin", 2);
        let owner = open(&mut new, "twin", 1);
        assert_eq!(new.add_offsets("twin", owner, "g"), 0);
        for offset in [1, 2] {
            new.txn_offset_commit("twin", owner, "g", &Member::default(), ("t", 0, offset));
        }
        new.end_txn_surely("twin", owner, true);
        assert_eq!(old.fetch("t", 0, 1, ReadUncommitted).code, 0);
        let (_, slow) = new.init_producer(Some("slow"), 1);
        assert_eq!(new.add_partitions("slow", slow, &[("t", 0)]), [0]);
        until("the timeout", || new.state_of("slow").is_ok_and(|state| state == "CompleteAbort"));
        let mut gone = Client::connect(address.parse().unwrap());
        let (_, owner) = gone.init_producer(Some("gone"), 1_000);
        assert_eq!(gone.add_partitions("gone", owner, &[("t", 0)]), [0]);
        drop(gone);
        until("the timeout", || new.state_of("gone").is_ok_and(|state| state == "CompleteAbort"));

        let output = child.wait_with_output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        let lines: Vec<&str> = errors.lines().filter(|line| line.starts_with("oncelog: ")).collect();
        let mut expected = vec![
            r#"of "gone" timed out after 1.0 s, and blocked readers until then. Its program had gone"#,
            r#"a transaction of "slow" timed out after 1 ms, which fenced its producer. End it sooner"#,
            r#"fenced client "old""#,
            r#"Both use the transactional.id "zombie""#,
            r#"read aborted records of topic "t" (1 in all)"#,
            "fault 1 (error Heartbeat NOT_COORDINATOR) never fired",
        ];
        if flag == "--chaos" {
            expected.push(r#"skipped: group "g" (client "new")"#);
        }
        assert_eq!(
            (output.status.code(), output.stdout.len(), lines.len()),
            (Some(code), 0, expected.len()),
            "{errors}"
        );
        assert!(lines.iter().zip(expected).all(|(line, words)| line.contains(words)), "{errors}");
    }
}
