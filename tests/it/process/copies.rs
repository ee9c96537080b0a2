//! Copies of a data directory, taken while the broker writes and after it exits.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use oncelog_store::meta::accept_copy;

use super::child::{Said, run};
use super::{oncelog, serve};
use crate::raw::batch::Batch;
use crate::raw::data::Isolation;
use crate::raw::txn::Member;

/// The number of copies taken under load. `conformance/backup/copies` takes more.
const ROUNDS: usize = 5;

/// Copies a directory like `cp -r`, skipping files that are deleted during the copy.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_dir(&from, &to);
        } else {
            assert!(std::fs::copy(&from, &to).is_ok() || !from.exists(), "{}", from.display());
        }
    }
}

#[test]
fn a_copy_of_a_running_broker_is_refused_and_one_of_a_stopped_broker_opens() {
    let mut server = serve(&[]);
    assert_eq!(server.connect().create_topic("topic", 4), 0);
    let home = server.dir().to_path_buf();
    let place = |name: &str| home.join(name);
    let (data, is_over) = (place("data"), AtomicBool::new(false));
    let start = |copy: &str| {
        let mut command = oncelog(&home);
        command.args(["--data-dir", copy, "--set", "admin.bind=127.0.0.1:0"]);
        run(command.args(["--set", "listeners.external.bind=127.0.0.1:0"]))
    };
    std::thread::scope(|scope| {
        for part in 0..4 {
            let (mut client, is_over) = (server.connect(), &is_over);
            scope.spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    assert_eq!(client.produce("topic", part, None, &Batch::plain(9).values("v", 9)).code, 0);
                    assert_eq!(client.offset_commit("group", &Member::default(), "topic", part, 1), 0);
                }
            });
        }
        for round in 0..ROUNDS {
            let copy = format!("copy-{round}");
            copy_dir(&data, &place(&copy));
            let Said { code, stderr, .. } = start(&copy);
            let says = ["were copied one by one while a broker used them", "`oncelog backup`", "--accept-copy copy-"];
            assert!(code == Some(1) && says.iter().all(|words| stderr.contains(words)), "{round}: {stderr}");
        }
        is_over.store(true, Ordering::Relaxed);
    });
    let kept = server.connect().read_all("topic", 0, Isolation::ReadCommitted);
    assert!(server.terminate().success());
    let (stopped, killed) = (place("stopped"), place("killed"));
    copy_dir(&data, &stopped);
    std::fs::remove_dir_all(&data).unwrap();
    rustix::fs::rename(&stopped, &data).unwrap();
    server.start_again();
    assert_eq!(server.connect().read_all("topic", 0, Isolation::ReadCommitted), kept);
    server.kill();
    copy_dir(&data, &killed);
    std::fs::remove_dir_all(&data).unwrap();
    rustix::fs::rename(&killed, &data).unwrap();
    accept_copy(&data).unwrap();
    server.start_again();
    assert_eq!(server.connect().read_all("topic", 0, Isolation::ReadCommitted), kept);
}
