//! A broker with more partitions than it may have open files.

use std::io::Write;
use std::path::Path;

use oncelog_store::disk::Disk;
use oncelog_store::names::THIS_BOOT;
use oncelog_store::os_disk::OsDisk;
use tempfile::TempDir;

use super::PROGRAM;
use super::child::{Server, free_port, quiet, until};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;
use crate::raw::data::produce_request;

const LIMIT: usize = 128;
const PARTITIONS: i32 = 140;
const WARNING: &str = "the limit of open files is too low";

/// The limit is in a file, so that a restart can have another one.
fn set_limit(dir: &Path, limit: usize) {
    write!(std::fs::File::create(dir.join("limit")).unwrap(), "{limit}").unwrap();
}

fn serve_limited(limit: usize, partitions: i32) -> Server {
    let dir = TempDir::new().unwrap();
    set_limit(dir.path(), limit);
    let port = free_port();
    let mut command = quiet(Path::new("sh"), dir.path());
    command.args(["-c", "ulimit -n $(cat limit) && exec \"$@\"", "sh", PROGRAM, "serve"]);
    for setting in [
        "data_dir=data",
        "admin.bind=127.0.0.1:0",
        "console.bind=off",
        "storage.reserve_bytes=0",
        &format!("listeners.external.bind=127.0.0.1:{port}"),
        &format!("create_topics=wide:{partitions}"),
    ] {
        command.args(["--set", setting]);
    }
    Server::run(command, dir, port)
}

fn open_files(server: &Server) -> usize {
    std::fs::read_dir(format!("/proc/{}/fd", server.pid())).unwrap().count()
}

fn read_all_partitions(client: &mut Client) {
    for part in 0..PARTITIONS {
        until("a file for the partition", || client.fetch("wide", part, 0, ReadCommitted).code == 0);
        assert_eq!(client.fetch("wide", part, 0, ReadCommitted).shown(ReadCommitted).len(), 1, "{part}");
    }
}

#[test]
fn the_start_warns_if_the_partitions_need_more_than_half_of_the_files() {
    for (partitions, warns) in [(64, false), (65, true)] {
        assert_eq!(serve_limited(LIMIT, partitions).log().contains(WARNING), warns, "{partitions}");
    }
}

#[test]
fn all_partitions_are_served_in_turn_and_recovered() {
    let mut server = serve_limited(LIMIT, PARTITIONS);
    let mut client = server.connect();
    let producer = client.patient_owner("a");
    for part in 0..PARTITIONS {
        until("a file for the partition", || client.fetch("wide", part, 0, ReadCommitted).code == 0);
        assert_eq!(client.add_partitions("a", producer, &[("wide", part)]), [0]);
        let batch = Batch::transactional(producer, 0, 1);
        until("an append", || client.produce("wide", part, Some("a"), &batch).code == 0);
        client.end_txn_surely("a", producer, true);
    }
    // Without the note of this boot, recovery opens all these logs, as after a power cut.
    server.kill();
    OsDisk::existing(&server.dir().join("data")).unwrap().remove(Path::new(THIS_BOOT)).unwrap();
    server.start_again();
    assert!(!server.log().contains("cannot be opened yet"), "{}", server.log());
    read_all_partitions(&mut server.connect());
    until("free files", || open_files(&server) <= LIMIT / 4 * 3);
    assert_eq!(server.terminate().code(), Some(0), "{}", server.log());
}

#[test]
fn a_journal_with_more_logs_than_files_is_replayed() {
    let mut server = serve_limited(4 * LIMIT, PARTITIONS);
    let mut request = produce_request("wide", 0, None, Batch::plain(1).bytes());
    let one = request.topic_data[0].partition_data.remove(0);
    request.topic_data[0].partition_data.extend((0..PARTITIONS).map(|part| one.clone().with_index(part)));
    let mut client = server.connect();
    // The first append of a segment is not copied into the journal.
    for _ in 0..2 {
        assert!(client.call(9, &request).responses[0].partition_responses.iter().all(|part| part.error_code == 0));
    }
    server.kill();
    set_limit(server.dir(), LIMIT);
    server.start_again();
    for part in [0, 63, 64, PARTITIONS - 1] {
        assert_eq!(server.connect().read_all("wide", part, ReadCommitted).len(), 2, "{part}");
    }
}
