//! A broker restarts itself as the same program, with the same name and arguments, whatever has become of its binary.

#![expect(clippy::disallowed_methods, reason = "the tests play a package manager")]

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::PROGRAM;
use super::child::{Server, eventually};

/// Starts the broker by the name `started_as`, applies `change` to its binary, and makes it restart twice.
fn restarts(started_as: &str, settings: &[&str], change: fn(&Path)) {
    let dir = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let binary = dir.path().join("broker");
    fs::hard_link(PROGRAM, &binary).unwrap();
    std::os::unix::fs::symlink(&binary, dir.path().join("alias")).unwrap();
    let server = Server::of(&dir.path().join(started_as), settings);
    assert_eq!(server.connect().create_topic("t", 1), 0);
    let shown = |file: &str| fs::read_to_string(format!("/proc/{}/{file}", server.pid())).unwrap();
    let arguments = shown("cmdline");
    change(&binary);
    let (data, away) = (server.dir().join("data"), server.dir().join("away"));
    for round in 1..=2 {
        fs::rename(&data, &away).unwrap();
        eventually("a restart", || {
            let log = server.log();
            assert!(!log.contains("cannot restart itself"), "{log}");
            (log.matches("starting over after a storage failure").count() == round).then_some(())
        });
        fs::rename(&away, &data).unwrap();
        assert_eq!(server.connect_again().metadata(Some(&["t"]), false).topics[0].error_code, 0);
        assert_eq!((shown("comm").trim_end(), &shown("cmdline")), (started_as, &arguments));
    }
}

#[test]
fn after_its_binary_was_replaced() {
    restarts("broker", &[], |binary| {
        fs::write(binary.with_extension("new"), "another release").unwrap();
        fs::rename(binary.with_extension("new"), binary).unwrap();
    });
}

/// With little memory the process has already replaced itself once, for the allocator's settings.
#[test]
fn after_its_binary_was_removed() {
    restarts("alias", &["memory.limit_bytes=536870912"], |binary| fs::remove_file(binary).unwrap());
}

#[test]
fn after_its_binary_was_moved() {
    restarts("broker", &[], |binary| fs::rename(binary, binary.with_extension("old")).unwrap());
}

#[test]
fn after_it_was_started_through_a_link() {
    restarts("alias", &[], |_| {});
}
