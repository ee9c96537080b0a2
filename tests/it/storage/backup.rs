//! Tests `oncelog backup` on a running broker, and `oncelog restore`.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::broker::TestBroker;
use crate::process::child::{Said, connect, run, until};
use crate::process::oncelog;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::Isolation;
use crate::raw::txn::Member;
use crate::topics::retention::{by_hand, names};

const COMMITTED: Isolation = Isolation::ReadCommitted;

/// Runs `oncelog` with these arguments to completion.
pub(crate) fn said(words: &[&str]) -> Said {
    let dir = TempDir::new().unwrap();
    run(oncelog(dir.path()).args(words))
}

pub(crate) fn well(words: &[&str]) -> String {
    let Said { code, stdout, stderr, .. } = said(words);
    assert_eq!(code, Some(0), "{words:?}: {stderr}");
    stdout
}

pub(crate) fn refused(words: &[&str], why: &str) {
    let Said { code, stdout, stderr, .. } = said(words);
    assert_eq!((code, stdout.as_str()), (Some(1), ""), "{words:?}");
    assert!(stderr.contains(why), "{words:?}: {stderr}");
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Requests one backup step, as the command does. Returns the HTTP status and body.
pub(crate) fn step(admin: SocketAddr, step: &str) -> (u16, Value) {
    let mut stream = connect(admin).unwrap();
    let head = format!("POST /v1/backup/{step} HTTP/1.1\r\nHost: a\r\nX-Oncelog-Operator: ada\r\n");
    write!(stream, "{head}Content-Length: 0\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

/// Writes a transaction with two records and its number as the offset. Without an outcome it stays open.
fn transaction(client: &mut Client, (id, owner): (&str, Pid), number: i32, commit: Option<bool>) {
    assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
    let batch = Batch::transactional(owner, 2 * number, 2).values(&format!("{id}{number}"), 2);
    assert_eq!(client.produce("t", 0, Some(id), &batch).code, 0);
    assert_eq!(client.add_offsets(id, owner, id), 0);
    let member = Member::default();
    assert_eq!(client.txn_offset_commit(id, owner, id, &member, ("t", 0, i64::from(number))), 0);
    if let Some(commit) = commit {
        client.end_txn_surely(id, owner, commit);
    }
}

/// Starts a broker on a restored directory.
pub(crate) fn on(data_dir: &Path) -> TestBroker {
    TestBroker::with(|config| config.data_dir = data_dir.to_path_buf())
}

#[test]
fn a_backup_is_all_of_one_moment_and_can_be_worked_with() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    // A segment holds two or three batches, so most segments are closed.
    assert_eq!(client.create_topic_with("t", 1, &[("internal.segment.bytes", "300")]), 0);
    assert_eq!(client.create_topic("later", 1), 0);
    let [a, b] = ["a", "b"].map(|id| (id, client.owner(id)));
    for number in 0..6 {
        transaction(&mut client, a, number, Some(number % 3 != 1));
    }
    transaction(&mut client, b, 0, None);

    let place = TempDir::new().unwrap();
    let [backup, first, second] = ["backup", "first", "second"].map(|name| place.path().join(name));
    assert_eq!(broker.get("history")["items"].as_array().unwrap().len(), 6);
    let said = well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
    assert!(said.contains("3 partitions, "), "{said}");
    // These later changes must not appear in the backup.
    client.end_txn_surely(b.0, b.1, false);
    transaction(&mut client, a, 6, Some(true));
    assert_eq!(client.produce("later", 0, None, &Batch::plain(1)).code, 0);
    assert_eq!(client.delete_topic("t"), 0);

    well(&["restore", text(&backup), text(&first), "--final"]);
    let restored = on(&first);
    let mut client = restored.connect();
    let of = |id: &str, numbers: &[i32]| -> Vec<String> {
        numbers.iter().flat_map(|number| [0, 1].map(|n| format!("{id}{number}-{n}"))).collect()
    };
    assert_eq!(client.read_all("t", 0, COMMITTED), of("a", &[0, 2, 3, 5]));
    assert_eq!(client.offset_fetch("a", "t", 0, true), (0, 5));
    assert!(client.read_all("later", 0, COMMITTED).is_empty());
    // The transaction is still open after a final move, and its producer can continue it.
    client.end_txn_surely(b.0, b.1, true);
    transaction(&mut client, a, 6, Some(true));
    assert_eq!(client.read_all("t", 0, COMMITTED), [of("a", &[0, 2, 3, 5]), of("b", &[0]), of("a", &[6])].concat());
    assert_eq!(client.offset_fetch("b", "t", 0, true), (0, 0));
    drop(client);
    drop(restored);

    // Writes to the first restored copy have not changed the backup.
    well(&["restore", text(&backup), text(&second)]);
    assert_eq!(on(&second).connect().read_all("t", 0, COMMITTED), of("a", &[0, 2, 3, 5]));
}

#[test]
fn a_backup_pins_its_files_without_affecting_clients() {
    let (broker, clock) = by_hand();
    let mut client = broker.connect();
    let small = [("internal.segment.bytes", "300")];
    let fill = |client: &mut Client, topic: &str| {
        assert_eq!(client.create_topic_with(topic, 1, &small), 0);
        for _ in 0..8 {
            assert_eq!(client.produce(topic, 0, None, &Batch::plain(2)).code, 0);
        }
    };
    for ends_by_itself in [false, true] {
        fill(&mut client, "kept");
        fill(&mut client, "gone");
        let before = names(&broker, "kept-0", ".log");
        assert!(before.len() > 2, "{before:?}");
        let (status, begun) = step(broker.admin(), "begin");
        assert_eq!(status, 200, "{begun}");
        let parts = begun["partitions"].as_array().unwrap();
        let shown: Vec<_> = parts.iter().map(|part| (part["dir"].as_str().unwrap(), part["end"].as_i64())).collect();
        assert_eq!(shown, [("kept-0", Some(16)), ("gone-0", Some(16))]);
        let own = format!("backup={}", begun["backup"]);
        assert_eq!(step(broker.admin(), "begin").0, 409, "one at a time");

        assert_eq!(client.delete_records(2, "kept", 0, -1), (0, 16));
        assert!(client.read_all("kept", 0, COMMITTED).is_empty());
        assert_eq!(client.delete_topic("gone"), 0);
        fill(&mut client, "gone");
        let condemned = || names(&broker, "", "-delete");
        until("the directory has made room for a new one", || condemned().len() == 1);
        assert_eq!(names(&broker, &condemned()[0], ".log"), before);
        assert!(names(&broker, "kept-0", ".log").starts_with(&before));
        assert_eq!(step(broker.admin(), &format!("renew?{own}")).0, 200);

        if ends_by_itself {
            clock.advance(30_000);
        } else {
            assert_eq!(step(broker.admin(), &format!("end?{own}")).0, 200);
        }
        until("nothing is kept", || condemned().is_empty() && names(&broker, "kept-0", ".log").len() == 1);
        for over in ["renew", "end"] {
            assert_eq!(step(broker.admin(), &format!("{over}?{own}")).0, 409, "{over}");
        }
        for topic in ["kept", "gone"] {
            assert_eq!(client.delete_topic(topic), 0);
        }
    }
}

#[test]
fn a_torn_tail_truncated_during_a_backup_is_reported() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    drop(client);
    broker.crash();
    crate::storage::recovery::reboot(&broker.config().data_dir);
    let path = broker.config().data_dir.join("t-0/00000000000000000000.log");
    let sound = fs::metadata(&path).unwrap().len();
    fs::File::options().append(true).open(&path).unwrap().write_all(&[7; 100]).unwrap();
    broker.start_again(|_| {});
    let (_, begun) = step(broker.admin(), "begin");
    let part = &begun["partitions"][0];
    assert_eq!((&part["bytes"], &part["end"]), (&(sound + 100).into(), &Value::Null), "not opened yet");
    assert_eq!(broker.connect().produce("t", 0, None, &Batch::plain(3)).code, 0);
    let (_, ended) = step(broker.admin(), &format!("end?backup={}", begun["backup"]));
    let cut = &ended["cut"][0];
    assert_eq!((&cut["dir"], &cut["base"], &cut["bytes"]), (&"t-0".into(), &0.into(), &sound.into()));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a test damages files")]
fn no_backup_lacks_a_partition_that_cannot_be_read() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    drop(client);
    broker.crash();
    let metadata = broker.config().data_dir.join("t-0/partition.metadata");
    fs::remove_file(&metadata).unwrap();
    fs::create_dir(&metadata).unwrap();
    broker.start_again(|_| {});
    let (status, said) = step(broker.admin(), "begin");
    assert!(status == 503 && said["error"].as_str().unwrap().contains("the files of t-0 cannot be read"), "{said}");
    // The failed backup has ended, so it does not block another attempt.
    assert_eq!(step(broker.admin(), "begin").0, 503);
}

#[test]
fn a_restore_overwrites_nothing_and_refuses_modified_files() {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    let place = TempDir::new().unwrap();
    let [backup, data] = ["backup", "data"].map(|name| place.path().join(name));
    let (admin, own) = (broker.admin().to_string(), broker.config().data_dir.clone());
    well(&["backup", text(&backup), "--admin", &admin]);
    refused(&["backup", text(&backup), "--admin", &admin], "is not empty");
    refused(&["restore", text(&backup), text(&own)], "is in use by");
    refused(&["restore", text(&backup), text(&own), "--replace"], "stop it first");
    refused(&["restore", text(place.path()), text(&data)], "has no backup.json");

    // Corrupt one byte of a record.
    let log = backup.join("t-0/00000000000000000000.log");
    let mut bytes = Vec::new();
    fs::File::open(&log).unwrap().read_to_end(&mut bytes).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::File::create(&log).unwrap().write_all(&bytes).unwrap();
    refused(&["restore", text(&backup), text(&data)], "its checksum differs");
    // A broker refuses to start on the partial restore, and the next restore replaces it.
    let start = said(&["--data-dir", text(&data), "--set", "admin.bind=127.0.0.1:0"]);
    assert!(start.code == Some(1) && start.stderr.contains("its restore was interrupted"), "{}", start.stderr);
    *bytes.last_mut().unwrap() ^= 1;
    fs::File::create(&log).unwrap().write_all(&bytes).unwrap();
    well(&["restore", text(&backup), text(&data)]);
    assert_eq!(on(&data).connect().read_all("t", 0, COMMITTED).len(), 3);
    refused(&["restore", text(&backup), text(&data)], "is not empty");
    // A first startup that was interrupted has left nothing to keep.
    let unused = TempDir::new().unwrap();
    fs::File::create(unused.path().join("meta.db.tmp")).unwrap();
    well(&["restore", text(&backup), text(unused.path())]);
    fs::File::create(&log).unwrap().write_all(&bytes[1..]).unwrap();
    refused(&["restore", text(&backup), text(&data)], "was changed since");
}

#[test]
fn backup_restore_and_verify_give_the_same_figures() {
    // Each row has a topic's partitions, and how many of them get records.
    for (partitions, used, expected) in
        [(1, 0, "1 partition, 0 records, "), (5, 2, "5 partitions, 6 records, "), (3, 3, "3 partitions, 9 records, ")]
    {
        let broker = TestBroker::start();
        let mut client = broker.connect();
        assert_eq!(client.create_topic("t", partitions), 0);
        (0..used).for_each(|part| assert_eq!(client.produce("t", part, None, &Batch::plain(3)).code, 0));
        let place = TempDir::new().unwrap();
        let [backup, data] = ["backup", "data"].map(|name| place.path().join(name));
        let saved = well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
        let verified = well(&["verify", text(&backup)]);
        let figures = verified.lines().last().unwrap().strip_suffix(": all sound").unwrap();
        assert!(figures.starts_with(expected), "{figures}");
        for said in [saved, well(&["restore", text(&backup), text(&data)])] {
            assert!(said.contains(&format!(": {figures} as of ")), "{said} has not {figures}");
        }
    }
}

#[test]
fn a_replacement_that_finds_no_data_says_so() {
    let broker = TestBroker::start();
    let place = TempDir::new().unwrap();
    let [backup, absent, empty, certified, plain] =
        ["backup", "absent", "empty", "certified", "plain"].map(|name| place.path().join(name));
    well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
    fs::create_dir(&empty).unwrap();
    fs::create_dir_all(certified.join("certs")).unwrap();
    for dir in [absent, empty, certified] {
        let warning = format!("no broker's data in {}, so nothing was replaced", dir.display());
        for is_first in [true, false] {
            let Said { code, stderr, .. } = said(&["restore", text(&backup), text(&dir), "--replace"]);
            assert_eq!((code, stderr.contains(&warning)), (Some(0), is_first), "{stderr}");
        }
    }
    assert_eq!(said(&["restore", text(&backup), text(&plain)]).stderr, "");
}

#[test]
fn a_replacement_whose_copy_fails_leaves_the_old_data() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    let (data, place) = (broker.config().data_dir.clone(), TempDir::new().unwrap());
    let backup = place.path().join("backup");
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1).values(&"x".repeat(900_000), 1)).code, 0);
    well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    broker.stop();
    // No file may grow beyond 512 KB.
    let limited = |flags: &str| {
        let script = format!("trap '' XFSZ; ulimit -f 1000; exec \"$0\" restore \"$1\" \"$2\" --replace {flags}");
        run(std::process::Command::new("sh").args(["-c", &script, crate::process::PROGRAM, text(&backup), text(&data)]))
    };
    let failed = limited("");
    assert!(failed.code == Some(1) && failed.stderr.contains("is unchanged"), "{failed:?}");
    assert!(!data.join("restore.copy").exists());
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("t", 0, COMMITTED).len(), 2);
    broker.stop();
    assert_eq!((limited("--delete-first").code, data.join("t-0").exists()), (Some(1), false));
    well(&["restore", text(&backup), text(&data), "--replace"]);
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("t", 0, COMMITTED).len(), 1);
}

#[test]
fn a_backup_in_the_data_directory_may_replace_what_is_around_it() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 1), 0);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(3)).code, 0);
    let data = broker.config().data_dir.clone();
    let backup = data.join("backups/first");
    well(&["backup", text(&backup), "--admin", &broker.admin().to_string()]);
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    drop(client);
    broker.crash();
    refused(&["restore", text(&backup), text(&data)], "is not empty");
    for _ in 0..2 {
        well(&["restore", text(&backup), text(&data), "--replace"]);
        broker.start_again(|_| {});
        assert_eq!(broker.connect().read_all("t", 0, COMMITTED).len(), 3);
        broker.stop();
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a test puts files in the way, and damages others")]
fn replacing_removes_a_brokers_files_only_and_for_a_sound_backup_only() {
    let mut broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic_with("t", 1, &[("internal.segment.bytes", "300")]), 0);
    for _ in 0..8 {
        assert_eq!(client.produce("t", 0, None, &Batch::plain(2)).code, 0);
    }
    let (data, place) = (broker.config().data_dir.clone(), TempDir::new().unwrap());
    let [backup, link, other, to_other, new] =
        ["backup", "link", "other", "to-other", "new"].map(|name| place.path().join(name));
    fs::create_dir(&other).unwrap();
    symlink(&other, &to_other).unwrap();
    symlink(&backup, &link).unwrap();
    let admin = broker.admin().to_string();
    refused(&["backup", text(&link), "--admin", &admin], "is a dangling symbolic link");
    for target in [&backup, &to_other] {
        well(&["backup", text(target), "--admin", &admin]);
    }
    assert_eq!(client.produce("t", 0, None, &Batch::plain(1)).code, 0);
    drop(client);
    broker.crash();
    let replace = |dir: &Path, why: &str| refused(&["restore", text(&backup), text(dir), "--replace"], why);

    for dir in [&backup, &link, &backup.join("new/data")] {
        replace(dir, "is the backup itself, or is inside it");
    }
    assert!(!backup.join("new").exists());
    replace(&other, "so it is a backup");
    // Corrupt a closed segment, which only its batch checksums protect, and then the active segment.
    let mut logs: Vec<_> = fs::read_dir(backup.join("t-0")).unwrap().map(|entry| entry.unwrap().path()).collect();
    logs.retain(|path| path.extension().is_some_and(|kind| kind == "log"));
    logs.sort();
    assert!(logs.len() > 2, "{logs:?}");
    for log in [&logs[0], &logs[logs.len() - 1]] {
        let sound = fs::read(log).unwrap();
        let mut torn = sound.clone();
        *torn.last_mut().unwrap() ^= 1;
        // The file may be a hard link to the broker's segment, so it must not be changed in place.
        fs::remove_file(log).unwrap();
        fs::write(log, torn).unwrap();
        replace(&data, "so nothing was removed");
        fs::write(log, sound).unwrap();
    }
    let stray = data.join("t-0/notes.txt");
    fs::write(&stray, "").unwrap();
    replace(&data, "t-0 is in the way");
    fs::remove_file(&stray).unwrap();
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("t", 0, COMMITTED).len(), 17, "nothing was removed");
    broker.crash();

    let [notes, home, old] = ["notes.txt", "home-1/own", "old-0"].map(|name| data.join(name));
    fs::write(&notes, "").unwrap();
    fs::create_dir_all(&home).unwrap();
    fs::create_dir(&old).unwrap();
    fs::write(old.join("partition.metadata"), "").unwrap();
    well(&["restore", text(&backup), text(&data), "--replace"]);
    assert_eq!([&notes, &home, &old].map(|path| path.exists()), [true, true, false]);
    broker.start_again(|_| {});
    assert_eq!(broker.connect().read_all("t", 0, COMMITTED).len(), 16);

    drop(on(&backup));
    refused(&["restore", text(&backup), text(&new)], "If a broker has run on it");
}
