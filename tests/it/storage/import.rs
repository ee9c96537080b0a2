//! `oncelog import` with another oncelog as its source. `conformance/import` has Apache Kafka in that role.

#![expect(clippy::disallowed_methods, reason = "the tests play the operator, who has files and processes")]

mod incomplete_source;

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use kafka_protocol::messages::ListConfigResourcesRequest;
use oncelog_test_support::error_codes::{INVALID_PRODUCER_EPOCH, OFFSET_OUT_OF_RANGE, PRODUCER_FENCED};
use tempfile::TempDir;

use crate::process::child::{Said, Server, eventually, free_port, run};
use crate::process::{PROGRAM, oncelog, serve};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::raw::groups::reads;
use crate::raw::txn::Member;
use crate::sign_in::SignIn;

fn command(source: &Server, dir: &TempDir, flags: &[&str]) -> Command {
    let mut command = oncelog(dir.path());
    command.args(["import", "data", "--from", &source.address().to_string()]).args(flags);
    command
}

pub(crate) fn import(source: &Server, dir: &TempDir, flags: &[&str]) -> Said {
    run(&mut command(source, dir, flags))
}

#[track_caller]
fn assert_says(said: &Said, code: i32, words: &[&str]) {
    let text = if code == 0 { &said.stdout } else { &said.stderr };
    assert!(said.code == Some(code) && words.iter().all(|words| text.contains(words)), "{words:?}: {said:?}");
}

/// A process that is killed when this is dropped.
struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

pub(crate) fn start(dir: TempDir) -> Server {
    Server::on(dir, Path::new(PROGRAM), &["storage.reserve_bytes=0"], &[])
}

/// Takes the id over, and leaves a transaction open with two records in `t-0`.
fn begin(client: &mut Client, id: &str, value: &str) -> Pid {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some(id), &Batch::transactional(owner, 0, 2).values(value, 2)).code, 0);
    owner
}

fn write(client: &mut Client, value: &str, commit: bool) -> Pid {
    let owner = begin(client, "id", value);
    client.end_txn_surely("id", owner, commit);
    owner
}

fn assert_same(source: &Server, copy: &Server, from: i64) {
    for isolation in [Isolation::ReadCommitted, Isolation::ReadUncommitted] {
        let [theirs, ours] = [source, copy].map(|server| server.connect().read_from(("t", 0), from, isolation));
        assert!(!theirs.is_empty() && theirs == ours, "{theirs:?} {ours:?}");
    }
}

#[test]
fn neither_the_history_nor_another_topic_of_its_name_is_imported_t_634() {
    for settings in [&[][..], &["transactions.history=false"]] {
        let (source, dir) = (serve(settings), TempDir::new().unwrap());
        let mut client = source.connect();
        client.create_topic("t", 1);
        if !settings.is_empty() {
            client.create_topic("__transactions", 1);
        }
        write(&mut client, "a", true);
        oncelog_test_support::child::until("the source has that topic", || {
            client.fetch("__transactions", 0, 0, Isolation::ReadUncommitted).code == 0
        });
        assert_says(&import(&source, &dir, &[]), 0, &["topics: 1, with 1 partitions"]);
    }
}

#[test]
fn records_positions_and_epochs_are_the_same_and_a_zombie_stays_fenced() {
    let (source, dir) = (serve(&[]), TempDir::new().unwrap());
    let mut client = source.connect();
    client.create_topic_with("t", 2, &[("retention.bytes", "123456789")]);
    client.create_topic("left-out", 1);
    let [.., zombie, last] = [("a", true), ("b", false), ("c", true)].map(|(it, end)| write(&mut client, it, end));
    assert_eq!(client.delete_records(2, "t", 0, 1), (0, 1));
    assert_eq!(client.offset_commit("g", &Member::default(), "t", 0, 6), 0);
    assert_eq!(client.alter_keys((32, "unused"), &[("share.isolation.level", 0, Some("read_committed"))]), 0);
    let said = import(&source, &dir, &["--exclude-topic", "left*"]);
    assert_says(&said, 0, &["topics: 1, with 2 partitions", "groups: 1, with 1 offsets", "transactional ids: 1"]);
    assert_says(&import(&source, &dir, &[]), 1, &["holds other data"]);

    let mut copy = start(dir);
    assert_same(&source, &copy, 1);
    let bytes = |server: &Server| server.connect().fetch("t", 0, 1, Isolation::ReadUncommitted).records;
    assert_eq!(bytes(&source), bytes(&copy));
    let mut moved = copy.connect();
    assert_eq!(
        moved.fetch("t", 0, 0, Isolation::ReadUncommitted).code,
        OFFSET_OUT_OF_RANGE,
        "deleted records stay deleted"
    );
    assert_eq!((moved.offset_fetch("g", "t", 0, true), moved.given_to("t")), ((0, 6), client.given_to("t")));
    let groups = ListConfigResourcesRequest::default().with_resource_types(vec![32]);
    assert_eq!(moved.call(1, &groups).config_resources[0].resource_name.as_str(), "unused");
    let first_at_any_time = |client: &mut Client| client.list_offsets("t", 0, 0, Isolation::ReadUncommitted);
    assert_eq!(first_at_any_time(&mut moved), first_at_any_time(&mut client));
    assert_eq!(moved.add_partitions("id", zombie, &[("t", 0)]), [PRODUCER_FENCED]);
    assert_eq!(moved.produce("t", 0, Some("id"), &Batch::transactional(zombie, 2, 1)).code, INVALID_PRODUCER_EPOCH);
    assert_eq!(write(&mut moved, "d", true), Pid { epoch: last.epoch + 1, ..last });
    assert!(
        moved.patient_owner("new").id > client.patient_owner("new").id + 1_000_000,
        "no id of the source is given out again"
    );
    write(&mut client, "d", true);
    copy.kill();
    copy.start_again();
    assert_same(&source, &copy, 1);
    assert_eq!(copy.terminate().code(), Some(0));
    assert_says(&run(oncelog(copy.dir()).args(["verify", "data"])), 0, &[]);
}

#[test]
fn a_topic_that_hides_aborted_records_is_copied_without_them() {
    let (source, dir) = (serve(&["topics.isolation_level=read_committed"]), TempDir::new().unwrap());
    let mut client = source.connect();
    client.create_topic_with("t", 1, &[("retention.ms", "-1")]);
    crate::transactions::hidden_aborts::write(&mut client, "large", &["x".repeat(900_000).as_str(); 40], Some(false));
    write(&mut client, "kept", true);
    let open = begin(&mut client, "slow", "open");
    assert_says(&import(&source, &dir, &[]), 1, &["the transactional id slow has a transaction"]);
    client.end_txn_surely("slow", open, true);
    let said = import(&source, &dir, &[]);
    assert_says(&said, 0, &["the aborted records of the topic t, which hides them"]);
    assert!(!said.stderr.contains("trying again"), "{said:?}");
    let copy = start(dir);
    let stored = copy.connect().fetch("t", 0, 0, Isolation::ReadUncommitted).batches();
    assert_eq!(stored[0].base_offset, 40, "no placeholder is copied");
    assert_eq!(copy.connect().read_all("t", 0, Isolation::ReadUncommitted).len(), 4);
    assert!(format!("{:?}", copy.connect().given_to("t")).contains("read_committed"), "the source's default is kept");
}

#[test]
fn the_last_pass_names_who_still_uses_the_source() {
    let (source, dir) = (serve(&["groups.initial_rebalance_delay_ms=0"]), TempDir::new().unwrap());
    let mut client = source.connect();
    client.create_topic("t", 1);
    write(&mut client, "a", true);
    let (open, member) = (begin(&mut client, "slow", "b"), client.join("g", "consumer", &reads("t")));
    let named = ["the transactional id slow has an open transaction in t-0 from offset 3", "the group g has members"];
    assert_says(&import(&source, &dir, &[]), 1, &named);
    assert_says(&run(oncelog(dir.path()).args(["--data-dir", "data"])), 1, &["oncelog import"]);
    assert!(run(oncelog(dir.path()).args(["verify", "data"])).stderr.contains("has not made its last pass"));

    let rehearsal = TempDir::new().unwrap();
    assert_says(&import(&source, &rehearsal, &["--even-active"]), 0, &["only for a rehearsal", named[0]]);
    let rehearsal = start(rehearsal);
    write(&mut rehearsal.connect(), "c", true);
    let committed = || rehearsal.connect().read_all("t", 0, Isolation::ReadCommitted);
    eventually("the torn transaction to be aborted", || (committed().len() == 4).then_some(()));
    assert!(committed().iter().all(|value| !value.starts_with('b')));

    client.end_txn_surely("slow", open, true);
    assert_eq!(client.leave("g", &member), 0);
    assert_says(&import(&source, &dir, &[]), 0, &["nobody used the source"]);
    assert_same(&source, &start(dir), 0);
}

#[test]
fn a_follower_of_the_source_is_killed_and_a_topic_is_replaced_meanwhile() {
    let (source, dir) = (serve(&[]), TempDir::new().unwrap());
    let mut client = source.connect();
    client.create_topic("t", 1);
    let follower = Killed(command(&source, &dir, &["--follow"]).stderr(Stdio::null()).spawn().unwrap());
    for value in ["first value", "second value"] {
        write(&mut client, value, true);
        let files = || fs::read_dir(dir.path().join("data/t-0")).into_iter().flatten().flatten();
        let holds =
            |file: fs::DirEntry| fs::read(file.path()).is_ok_and(|it| String::from_utf8_lossy(&it).contains(value));
        eventually(value, || files().any(holds).then_some(()));
    }
    assert_says(&import(&source, &dir, &[]), 1, &["is in use by"]);
    drop(follower);
    let other = serve(&[]);
    other.connect().create_topic("t", 1);
    assert_says(&import(&other, &dir, &[]), 1, &["holds an unfinished import of the cluster"]);

    client.delete_topic("t");
    client.create_topic("t", 1);
    for value in ["x", "y", "z"] {
        write(&mut client, value, value != "y");
    }
    assert_says(&import(&source, &dir, &[]), 0, &[]);
    assert_same(&source, &start(dir), 0);
}

#[test]
fn a_mistake_gets_one_sentence_and_creates_nothing() {
    let acls = "acls=allow b Describe,DescribeConfigs topic t; allow c Read,DescribeConfigs topic t";
    let secured = ["listeners.external.protocol=SASL_PLAINTEXT", "acl.enabled=true", "acl.super_users=User:a"];
    let (source, dir) = (serve(&[&secured[..], &["users=a:p,b:p,c:p,d:p", acls]].concat()), TempDir::new().unwrap());
    let mut client = source.connect().signed_in("PLAIN", "a", "p");
    client.create_topic("t", 1);
    write(&mut client, "a", true);
    let as_user = |user: &str, password: &str, flags: &[&str]| {
        run(command(&source, &dir, flags).args(["--user", user]).env("ONCELOG_CLIENT_PASSWORD", password))
    };
    let nowhere = format!("127.0.0.1:{}", free_port());
    for (said, words) in [
        (as_user("a", "p", &["--from", &nowhere, "--timeout-s", "1"]), "no Kafka broker responds"),
        (as_user("a", "wrong", &[]), "password"),
        (as_user("a", "p", &["--topic", "u*"]), "no topic that matches \"u*\""),
        (as_user("b", "p", &[]), "needs Read on the topic t"),
        (as_user("c", "p", &[]), "--without acls"),
        (as_user("d", "p", &[]), "lacks Describe"),
    ] {
        assert_says(&said, 1, &[words]);
        assert_eq!((said.stderr.lines().count(), dir.path().join("data").exists()), (1, false), "{said:?}");
    }
    assert_says(&as_user("a", "p", &[]), 0, &["ACLs: 4", "the SCRAM passwords of a, b, c, d"]);
}

#[test]
fn verify_compares_every_record_and_names_the_first_differences() {
    let filled = |values: [(&str, bool); 2]| {
        let server = serve(&[]);
        let mut client = server.connect();
        client.create_topic("t", 2);
        values.into_iter().for_each(|(value, commit)| _ = write(&mut client, value, commit));
        server
    };
    let (source, dir) = (filled([("a", true), ("b", false)]), TempDir::new().unwrap());
    let verified = "verified: 4 records in 2 partitions are the same";
    assert_says(&import(&source, &dir, &["--verify"]), 0, &["topics: 1", verified]);
    let files = crate::storage::verify::state(&dir.path().join("data"));
    assert_says(&import(&source, &dir, &["--verify"]), 0, &[verified]);
    assert_says(&import(&source, &dir, &["--verify", "--topic", "other"]), 1, &["nothing was compared"]);
    assert_eq!(crate::storage::verify::state(&dir.path().join("data")), files);

    let other = filled([("x", true), ("b", true)]);
    let named = ["t-0: offset 0 differs in its value", "t-0: offset 1 differs in its value"];
    assert_says(&import(&other, &dir, &["--verify"]), 1, &named);

    let mut client = source.connect();
    assert_eq!(client.delete_records(2, "t", 0, 1), (0, 1));
    assert_says(
        &import(&source, &dir, &["--verify"]),
        0,
        &["verified: 3 records", "1 offsets that the source has deleted"],
    );
    assert_eq!(client.produce("t", 1, None, &Batch::plain(3)).code, 0);
    client.create_topic("late", 1);
    let named = ["the topic late is missing from the copy", "t-1 ends at offset 3, and its copy at 0"];
    assert_says(&import(&source, &dir, &["--verify"]), 1, &named);

    crate::storage::scrub::flip_last_byte(&dir.path().join(format!("data/t-0/{:020}.log", 0)));
    assert_says(&import(&source, &dir, &["--verify"]), 1, &["the copy is damaged: t-0/"]);
}

#[test]
fn a_copy_that_compaction_has_overtaken_is_begun_again() {
    let (source, dir) = (serve(&["topics.compaction_check_interval_ms=100"]), TempDir::new().unwrap());
    let mut client = source.connect();
    client.create_topic_with("t", 1, &[("cleanup.policy", "compact"), ("delete.retention.ms", "0")]);
    let put = |client: &mut Client, key: &str, value: Option<&str>| {
        let records = vec![(Some(key.into()), value.map(Into::into))];
        assert_eq!(client.produce("t", 0, None, &Batch { records, ..Batch::plain(1) }).code, 0);
    };
    put(&mut client, "a", Some("deleted"));
    let member = client.join("g", "consumer", &reads("t"));
    assert_says(&import(&source, &dir, &[]), 1, &["the group g has members"]);
    put(&mut client, "a", None);
    client.set_topic("t", &[("max.compaction.lag.ms", "1"), ("min.cleanable.dirty.ratio", "0")]);
    eventually("the tombstone to be gone", || {
        put(&mut client, "b", Some("kept"));
        let batches = client.fetch("t", 0, 0, Isolation::ReadUncommitted).shown(Isolation::ReadUncommitted);
        batches.first().is_some_and(|(offset, _)| *offset > 1).then_some(())
    });
    client.leave("g", &member);
    let said = import(&source, &dir, &[]);
    assert!(said.code == Some(0) && said.stderr.contains("again from its start"), "{said:?}");
    let values = start(dir).connect().read_all("t", 0, Isolation::ReadCommitted);
    assert!(!values.is_empty() && values.iter().all(|value| value == "kept"), "{values:?}");
}

#[test]
fn a_topic_that_the_user_may_not_describe_is_named_and_not_left_out() {
    let rules = "acls=allow ANONYMOUS Describe,DescribeConfigs cluster;allow ANONYMOUS Read,DescribeConfigs topic t";
    let source = crate::process::serve(&["acl.enabled=true", rules, "create_topics=t:1,payments:1"]);
    let dir = TempDir::new().unwrap();
    assert_says(&import(&source, &dir, &["--verify"]), 1, &["on the topic payments", "--exclude-topic"]);
    assert_says(&import(&source, &dir, &["--topic", "*"]), 1, &["on the topic payments"]);
    assert_says(&import(&source, &dir, &["--verify", "--exclude-topic", "payments"]), 0, &[]);
    assert_says(&import(&source, &dir, &["--verify"]), 1, &["on the topic payments"]);
}
