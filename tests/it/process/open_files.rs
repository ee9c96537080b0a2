//! A broker with more partitions than it may have open files.

use std::path::Path;

use oncelog_store::names::THIS_BOOT;
use tempfile::TempDir;

use super::PROGRAM;
use super::child::{Server, free_port, quiet, until};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation::ReadCommitted;

const LIMIT: usize = 128;
const PARTITIONS: i32 = 140;
const WARNING: &str = "the limit of open files is too low";

fn serve_limited(partitions: i32) -> Server {
    let dir = TempDir::new().unwrap();
    let port = free_port();
    let mut command = quiet(Path::new("sh"), dir.path());
    command.args(["-c", &format!("ulimit -n {LIMIT} && exec \"$@\""), "sh", PROGRAM, "serve"]);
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
        assert_eq!(client.fetch("wide", part, 0, ReadCommitted).shown(ReadCommitted).len(), 2, "{part}");
    }
}

#[test]
fn the_start_warns_if_the_partitions_need_more_than_half_of_the_files() {
    for (partitions, warns) in [(64, false), (65, true)] {
        assert_eq!(serve_limited(partitions).log().contains(WARNING), warns, "{partitions}");
    }
}

#[test]
fn all_partitions_are_served_in_turn_and_recovered() {
    let mut server = serve_limited(PARTITIONS);
    let mut client = server.connect();
    let producer = client.patient_owner("a");
    for part in 0..PARTITIONS {
        until("a file for the partition", || client.fetch("wide", part, 0, ReadCommitted).code == 0);
        assert_eq!(client.add_partitions("a", producer, &[("wide", part)]), [0]);
        let batch = Batch::transactional(producer, 0, 1);
        until("an append", || client.produce("wide", part, Some("a"), &batch).code == 0);
        client.end_txn_surely("a", producer, true);
        // Unlike the first append of a segment, this one is copied into the journal.
        until("an append", || client.produce("wide", part, None, &Batch::plain(1)).code == 0);
    }
    // The journal has all logs. Without the note of this boot, recovery opens them all, as after a power cut.
    server.kill();
    std::fs::remove_file(server.dir().join("data").join(THIS_BOOT)).unwrap();
    server.start_again();
    assert!(!server.log().contains("cannot be opened yet"), "{}", server.log());
    read_all_partitions(&mut server.connect());
    until("free files", || open_files(&server) <= LIMIT / 4 * 3);
    assert_eq!(server.terminate().code(), Some(0), "{}", server.log());
}
