//! The data directory disappears under a running broker. The broker never creates a new one in its place, resumes when
//! it returns, and can be shut down in every state.

use std::path::{Path, PathBuf};
use std::time::Duration;

use oncelog_store::meta::accept_copy;

use super::child::{Server, eventually};
use super::copies::copy_dir;
use super::serve;
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::storage::recovery::page_at;

const COMMITTED: Isolation = Isolation::ReadCommitted;

/// Starts a broker and writes a record. Also returns the data directory.
fn with_record() -> (Server, PathBuf) {
    set_so_with_record(&[])
}

fn set_so_with_record(settings: &[&str]) -> (Server, PathBuf) {
    let server = serve(settings);
    let mut client = server.connect();
    assert_eq!(client.create_topic("topic", 1), 0);
    assert_eq!(client.produce("topic", 0, None, &Batch::plain(1).values("kept", 1)).code, 0);
    let data = server.dir().join("data");
    (server, data)
}

fn rename(from: &Path, to: &Path) {
    #[expect(clippy::disallowed_methods, reason = "a test moves what a user would")]
    std::fs::rename(from, to).unwrap();
}

/// Waits until the broker reports that its data is missing for this reason.
fn misses(server: &Server, why: &str) {
    eventually("a broker that misses its data", || {
        server.log().contains("waiting for the data directory").then_some(())
    });
    let place = server.dir().join("data");
    eventually(why, || {
        let ready = page_at(server.admin().parse().unwrap(), "/readyz");
        assert!(ready.starts_with("HTTP/1.1 503 ") && ready.contains("data_dir = data does not hold"), "{ready}");
        ready.contains(why).then_some(())
    });
    for path in ["/v1/transactions", "/v1/transactions/id", "/v1/partitions/blocked"] {
        let page = page_at(server.admin().parse().unwrap(), path);
        assert!(page.starts_with("HTTP/1.1 503 ") && page.contains(why), "{path}: {page}");
    }
    let shown = server.metrics().unwrap();
    assert_eq!(
        (shown["oncelog_ready"], shown.get("oncelog_partitions_held_back")),
        (0.0, None),
        "a 0 would say all is well"
    );
    assert!(!place.join(".lock").exists() || place.join("meta.db").exists(), "nothing was begun in their place");
}

fn ends(server: &mut Server, what: &str) {
    let status = server.terminate();
    assert!(status.success(), "{what}: {status}: {}", server.log());
}

#[test]
fn a_broker_goes_on_when_its_data_are_back() {
    // The broker waits under both policies, because a new process would not know that there had been data.
    for policy in ["on_sync_failure=restart", "on_sync_failure=exit"] {
        let (server, data) = set_so_with_record(&[policy]);
        let (away, pid) = (server.dir().join("away"), server.pid());
        rename(&data, &away);
        misses(&server, "there are none");
        assert!(!data.exists());
        let live = page_at(server.admin().parse().unwrap(), "/livez");
        assert!(live.starts_with("HTTP/1.1 200 "), "it need not be restarted: {live}");
        rename(&away, &data);
        assert_eq!(server.connect_again().read_all("topic", 0, COMMITTED), ["kept-0"]);
        assert!(server.is_same_process(pid), "{policy}");
    }
}

/// Clients ignore a partition whose leader epoch decreases. The test covers rapid restarts, an older copy of the
/// directory, and an empty directory.
#[test]
fn no_start_is_below_what_clients_have_seen() {
    let (mut server, data) = with_record();
    let epoch = |server: &Server| {
        let found = server.connect().metadata(Some(&["topic"]), true);
        found.topics[0].partitions.first().map_or(-1, |partition| partition.leader_epoch)
    };
    let mut seen = epoch(&server);
    for step in ["killed", "killed", "killed", "put back", "wiped"] {
        server.kill();
        let copy = server.dir().join("copy");
        match step {
            "put back" => {
                std::fs::remove_dir_all(&data).unwrap();
                rename(&copy, &data);
                accept_copy(&data).unwrap();
            }
            "wiped" => std::fs::remove_dir_all(&data).unwrap(),
            _ if !copy.exists() => copy_dir(&data, &copy),
            _ => {}
        }
        server.start_again();
        let now = eventually("a topic", || Some(epoch(&server)).filter(|epoch| *epoch >= 0));
        assert!(now >= seen, "{step}: {now} after {seen}");
        seen = now;
    }
}

/// The broker accepts neither the empty mount point of an unmounted volume nor another broker's data.
#[test]
fn neither_an_empty_place_nor_the_data_of_another_are_taken() {
    let (mut other, theirs) = with_record();
    other.kill();
    let (mut server, data) = with_record();
    rename(&data, &server.dir().join("away"));
    std::fs::create_dir(&data).unwrap();
    misses(&server, "there are none");
    assert_eq!(std::fs::read_dir(&data).unwrap().count(), 0, "nothing was begun there");
    std::fs::remove_dir(&data).unwrap();
    rename(&theirs, &data);
    misses(&server, "another broker");
    ends(&mut server, "waiting");
    assert!(!server.log().contains("is back"), "{}", server.log());
}

/// The broker serves until it notices, and its writes must not reach the replacement directory.
#[test]
fn the_data_of_another_cluster_are_not_written_to() {
    let (mut other, theirs) = with_record();
    let mut client = other.connect();
    assert_eq!(client.create_topic("orders", 1), 0);
    assert_eq!(client.produce("orders", 0, None, &Batch::plain(5).values("theirs", 5)).code, 0);
    other.kill();
    let (server, data) = with_record();
    let (away, mut client) = (server.dir().join("away"), server.connect());
    rename(&data, &away);
    rename(&theirs, &data);
    // If the broker notices midway, there is no response.
    let producing = std::thread::spawn(move || {
        assert_eq!(client.create_topic("orders", 1), 0);
        client.produce("orders", 0, None, &Batch::plain(1).values("ours", 1)).code
    });
    let acknowledged = producing.join().is_ok_and(|code| code == 0);
    misses(&server, "another broker");
    rename(&data, &theirs);
    rename(&away, &data);
    if acknowledged {
        assert_eq!(server.connect_again().read_all("orders", 0, COMMITTED), ["ours-0"]);
    }
    other.start_again();
    let kept: Vec<String> = (0..5).map(|n| format!("theirs-{n}")).collect();
    assert_eq!(other.connect().read_all("orders", 0, COMMITTED), kept);
}

/// The logs are complete because nothing was written since, but the broker cannot know that.
#[test]
fn a_copy_from_before_the_end_is_not_opened() {
    let (server, data) = with_record();
    let copy = server.dir().join("copy");
    copy_dir(&data, &copy);
    std::thread::sleep(Duration::from_millis(50));
    rename(&data, &server.dir().join("away"));
    misses(&server, "there are none");
    rename(&copy, &data);
    misses(&server, "begun while this broker still wrote");
}

/// As in a slow copy, the files that identify the cluster arrive before the records.
#[test]
fn a_copy_is_not_opened_before_it_is_whole() {
    let (server, data) = with_record();
    let away = server.dir().join("away");
    rename(&data, &away);
    misses(&server, "there are none");
    std::fs::create_dir(&data).unwrap();
    for name in ["meta.db", "meta.db-wal", "journal-0", "journal-1"] {
        assert!(std::fs::copy(away.join(name), data.join(name)).is_ok(), "{name}");
    }
    misses(&server, "copy is there");
    std::thread::sleep(Duration::from_secs(6));
    misses(&server, "copy is there");
    copy_dir(&away.join("topic-0"), &data.join("topic-0"));
    let mut client = server.connect_again();
    assert_eq!(client.read_all("topic", 0, COMMITTED), ["kept-0"]);
    assert_eq!(client.produce("topic", 0, None, &Batch::plain(1).values("more", 1)).base_offset, 1);
}

#[test]
fn a_stop_is_not_forgotten_on_the_way() {
    // Shutdown is requested both before and after the broker notices that the directory is missing.
    for waits in [false, true] {
        let (mut server, data) = set_so_with_record(&["storage.reserve_bytes=0"]);
        rename(&data, &server.dir().join("away"));
        if waits {
            eventually("a broker that starts over", || server.log().contains("starting over").then_some(()));
        }
        ends(&mut server, if waits { "starting over" } else { "serving" });
        assert!(!data.exists(), "{}", server.log());
        rename(&server.dir().join("away"), &data);
        server.start_again();
        assert_eq!(server.connect().read_all("topic", 0, COMMITTED), ["kept-0"]);
    }
}
