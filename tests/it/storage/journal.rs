//! The journal in a real process, and how `verify`, `backup` and startup handle its files.

#![expect(clippy::disallowed_methods, reason = "the tests change files as a power cut or an operator would")]

use std::fs;
use std::path::{Path, PathBuf};

use oncelog_store::StoreSizes;
use oncelog_store::journal::{FILES, is_kept_file};
use oncelog_test_support::error_codes::KAFKA_STORAGE_ERROR;

use crate::process::child::{Server, eventually, run};
use crate::process::{oncelog, serve};
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::data::{Isolation, produce_request};
use crate::storage::recovery::reboot;
use crate::storage::verify::{state, verify};

const COMMITTED: Isolation = Isolation::ReadCommitted;
const LOG: &str = "t-0/00000000000000000000.log";
const PARTS: [(&str, i32); 4] = [("t", 0), ("t", 1), ("t", 2), ("t", 3)];

fn broker(settings: &[&str]) -> (Server, PathBuf) {
    let server = serve(settings);
    assert_eq!(server.connect().create_topic("t", 4), 0);
    let data = server.dir().join("data");
    (server, data)
}

fn write(server: &Server, value: &str) {
    assert_eq!(server.connect().produce("t", 0, None, &Batch::plain(1).values(value, 1)).code, 0);
}

/// Opens a transaction and writes the batch to every partition with one request.
fn open(client: &mut Client, id: &str, producer: Pid, batch: &Batch) {
    assert_eq!(client.add_partitions(id, producer, &PARTS), [0; 4]);
    let mut request = produce_request("t", 0, Some(id), batch.bytes());
    let parts = &mut request.topic_data[0].partition_data;
    *parts = PARTS.map(|(_, part)| parts[0].clone().with_index(part)).into();
    let answer = client.call(9, &request);
    let codes: Vec<_> = answer.responses[0].partition_responses.iter().map(|part| part.error_code).collect();
    assert_eq!(codes, [0; 4]);
}

/// Asserts that `verify` exits with this code, prints these words and changes nothing.
#[track_caller]
fn check_verify(data: &Path, code: i32, words: &str) {
    let (before, said) = (state(data), verify(data, &[]));
    assert!(said.code == Some(code) && format!("{}{}", said.stdout, said.stderr).contains(words), "{said:?}");
    assert_eq!(state(data), before);
}

fn journal_files(dir: &Path) -> Vec<String> {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("journal")).collect()
}

/// A busy machine can split a group, so the test checks the transaction with the fewest flushes.
#[test]
fn a_transaction_over_four_partitions_needs_two_flushes() {
    for (setting, wanted) in [("storage.journal_bytes=1000000", 2.0..=2.0), ("storage.journal_bytes=0", 10.0..=12.0)] {
        let (server, _) = broker(&[setting]);
        let mut client = server.connect();
        let producer = client.owner("id");
        let flushes = || -> f64 {
            let all = server.metrics().unwrap().into_iter();
            all.filter(|(name, _)| name.starts_with("oncelog_fsync_duration_seconds_count")).map(|(_, n)| n).sum()
        };
        let mut counts = Vec::new();
        for sequence in 0..100 {
            let before = flushes();
            open(&mut client, "id", producer, &Batch::transactional(producer, sequence, 1));
            client.end_txn_surely("id", producer, true);
            let count = flushes() - before;
            counts.push(count);
            if sequence >= 10 && wanted.contains(&count) {
                break;
            }
        }
        assert!(wanted.contains(&counts.iter().copied().fold(f64::MAX, f64::min)), "{setting}: {counts:?}");
    }
}

#[test]
fn large_and_small_transactions_share_partitions_and_survive_a_kill() {
    const IDS: [&str; 3] = ["a", "b", "c"];
    let is_committed = |n: &i32| n % 4 != 1;
    let work = |mut client: Client, id: &str| {
        let producer = client.owner(id);
        for (n, bytes) in
            (0..30).zip([1, StoreSizes::REAL.entry_bytes, StoreSizes::REAL.entry_bytes / 2, 1, 100].into_iter().cycle())
        {
            let batch = Batch::transactional(producer, n, 1).values(&format!("{id}{n}"), 1);
            open(&mut client, id, producer, &batch.headed("padding", &"x".repeat(bytes)));
            client.end_txn_surely(id, producer, is_committed(&n));
        }
    };
    let check = |server: &Server| {
        for (topic, part) in PARTS {
            let mut values = server.connect().read_all(topic, part, COMMITTED);
            values.sort_by_key(|value| value.chars().next());
            let wanted = IDS.iter().flat_map(|id| (0..30).filter(is_committed).map(move |n| format!("{id}{n}-0")));
            assert_eq!(values, wanted.collect::<Vec<_>>());
        }
    };
    for bytes in [1, 64 << 20, 0] {
        let (mut server, data) = broker(&[&format!("storage.journal_bytes={bytes}"), "topics.segment_bytes=1048576"]);
        std::thread::scope(|scope| {
            for id in IDS {
                let client = server.connect();
                scope.spawn(move || work(client, id));
            }
        });
        check(&server);
        // This waits until the history has its 90 entries.
        assert_eq!(server.connect().list_offsets("__transactions", 0, -1, COMMITTED).1, 90);
        server.kill();
        check_verify(&data, 0, "450 records");
        server.start_again();
        check(&server);
        assert!(server.terminate().success());
        assert_eq!(journal_files(&data), [""; 0]);
    }
}

#[test]
fn what_is_only_in_the_journal_is_not_lost() {
    let (mut server, data) = broker(&[]);
    write(&server, "first");
    let flushed = fs::read(data.join(LOG)).unwrap();
    write(&server, "second");
    server.kill();
    fs::write(data.join(LOG), [&flushed[..], &[0; 9]].concat()).unwrap();
    check_verify(&data, 0, "restores them from the journal\n4 partitions, 2 records");
    server.start_again();
    assert_eq!(server.connect().read_all("t", 0, COMMITTED), ["first-0", "second-0"]);

    let flushed = fs::read(data.join("meta.db-wal")).unwrap();
    let producer = server.connect().owner("id");
    server.kill();
    fs::write(data.join("meta.db-wal"), flushed).unwrap();
    check_verify(&data, 0, "4 partitions");
    server.start_again();
    assert_eq!(server.connect().add_partitions("id", producer, &PARTS), [0; 4], "the id is known");
}

#[test]
fn a_marker_that_reached_the_disk_without_its_decision_is_removed() {
    let (mut server, data) = broker(&[]);
    let mut client = server.connect();
    let producer = client.owner("id");
    open(&mut client, "id", producer, &Batch::transactional(producer, 0, 1));
    let names = ["meta.db", "meta.db-wal", FILES[0], FILES[1]];
    let flushed = names.map(|name| (data.join(name), fs::read(data.join(name)).unwrap()));
    client.end_txn_surely("id", producer, true);
    server.kill();
    reboot(&data);
    flushed.into_iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    check_verify(&data, 0, "nothing from this marker on was acknowledged");
    server.start_again();
    let mut client = server.connect();
    client.end_txn_surely("id", producer, false);
    assert_eq!(client.read_all("t", 0, COMMITTED), [""; 0]);
}

#[test]
fn without_a_journal_a_kill_explains_no_wrong_batch_and_no_lost_commit() {
    let flip_last = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(path, bytes).unwrap();
    };
    let (mut server, data) = broker(&["storage.journal_bytes=0"]);
    write(&server, "first");
    write(&server, "second");
    server.kill();
    flip_last(&data.join(LOG));
    for _ in 0..2 {
        check_verify(&data, 1, "the checksum of the batch is wrong");
        server.start_again();
        assert_eq!(server.connect().produce("t", 0, None, &Batch::plain(1)).code, KAFKA_STORAGE_ERROR);
        server.kill();
        reboot(&data);
    }
    flip_last(&data.join(LOG));
    server.start_again();
    assert_eq!(server.connect().read_all("t", 0, COMMITTED), ["first-0", "second-0"]);

    let before = fs::read(data.join("meta.db-wal")).unwrap();
    server.connect().owner("id");
    server.kill();
    fs::write(data.join("meta.db-wal"), before).unwrap();
    check_verify(&data, 1, "has lost its last commits");
    server.spawn_again();
    assert!(!server.end().success() && server.log().contains("has lost its last commits"), "{}", server.log());
    assert_eq!(verify(&data, &["--accept-copy"]).code, Some(1));
    assert!(verify(&data, &["--accept-copy", "--even-damaged"]).stdout.contains("is accepted"));
    server.start_again();
}

#[test]
fn a_lost_journal_is_refused_and_the_way_out_works() {
    let flip = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        bytes[50] ^= 1;
        fs::write(path, bytes).unwrap();
    };
    let remove = |path: &Path| fs::remove_file(path).unwrap();
    for (damage, words) in [(flip as fn(&Path), "frame 1, which was flushed"), (remove, "journal-0 is missing")] {
        let (mut server, data) = broker(&[]);
        write(&server, "first");
        write(&server, "second");
        server.kill();
        damage(&data.join(FILES[0]));
        check_verify(&data, 1, words);
        assert_eq!(verify(&data, &["--accept-copy", "--even-damaged"]).code, Some(1));
        server.spawn_again();
        assert!(!server.end().success() && server.log().contains(words), "{}", server.log());

        journal_files(&data).iter().for_each(|name| remove(&data.join(name)));
        check_verify(&data, 1, "--accept-copy");
        assert_eq!(verify(&data, &["--accept-copy"]).code, Some(0));
        server.start_again();
        assert_eq!(server.connect().read_all("t", 0, COMMITTED), ["first-0", "second-0"]);
    }
}

#[test]
fn entries_kept_for_a_damaged_partition_go_through_backup_and_restore() {
    let (mut server, data) = broker(&[]);
    write(&server, "first");
    assert!(server.terminate().success());
    let sound = fs::read(data.join(LOG)).unwrap();
    server.start_again();
    write(&server, "second");
    server.kill();
    fs::write(data.join(LOG), &sound[..10]).unwrap();
    check_verify(&data, 1, "the journal cannot be replayed");
    server.start_again();

    eventually("the admin port of this start", || server.page("/livez"));
    let backup = server.dir().join("backup");
    let said =
        run(oncelog(server.dir()).arg("backup").arg(&backup).args(["--even-damaged", "--admin", &server.admin()]));
    assert_eq!(said.code, Some(0), "{said:?}");
    let kept = journal_files(&backup);
    assert!(matches!(&kept[..], [name] if is_kept_file(name)), "{kept:?}");
    server.kill();
    // A damaged backup replaces nothing.
    fs::remove_dir_all(&data).unwrap();
    let said = run(oncelog(server.dir()).arg("restore").args([&backup, &data]));
    assert_eq!((said.code, journal_files(&data)), (Some(0), kept), "{said:?}");
    check_verify(&data, 1, "the journal cannot be replayed");

    fs::write(data.join(LOG), sound).unwrap();
    check_verify(&data, 0, "2 records");
    server.start_again();
    assert_eq!(server.connect().read_all("t", 0, COMMITTED), ["first-0", "second-0"]);
}
