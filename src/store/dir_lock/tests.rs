use std::cell::Cell;

use tempfile::TempDir;

use super::*;

#[test]
fn a_holder_of_another_container_is_known_by_its_note() {
    let elsewhere = |pid, host: &str| Some(LockHolder::Elsewhere { pid, host: host.to_owned() });
    for (text, expected) in [
        ("1 orders-oncelog-0\n", elsewhere(1, "orders-oncelog-0")),
        ("1 a\u{1b}b\n", elsewhere(1, "ab")),
        ("", None),
        ("1", None),
        ("x y\n", None),
    ] {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        io::Seek::rewind(&mut file).unwrap();
        assert_eq!(read_holder(&file), expected, "{text:?}");
    }
}

#[test]
fn the_lock_names_its_holder_and_no_former_one() {
    let dir = TempDir::new().unwrap();
    #[expect(clippy::disallowed_methods, reason = "a test leaves what a former process did")]
    std::fs::write(
        dir.path().join(NAME),
        "1234567890 a-host-with-a-much-longer-name-than-this-one-could-have\n".repeat(9),
    )
    .unwrap();
    let lock = DirLock::take(dir.path()).unwrap();
    let text = std::fs::read_to_string(dir.path().join(NAME)).unwrap();
    drop(lock);
    assert!(text.starts_with(&format!("{} ", std::process::id())) && text.lines().count() == 1, "{text:?}");
}

#[test]
fn an_inherited_descriptor_does_not_keep_the_lock() {
    let dir = TempDir::new().unwrap();
    let lock = DirLock::take(dir.path()).unwrap();
    let _inherited = lock.file.try_clone().unwrap();
    drop(lock);
    assert!(DirLock::take(dir.path()).is_ok());
}

#[test]
fn a_long_command_line_is_truncated() {
    let process = HolderProcess::of(std::process::id());
    assert!(process.command.chars().count() <= COMMAND_CHARS + 1 && !process.command.is_empty(), "{process}");
    assert_eq!(HolderProcess { pid: 7, command: String::new() }.to_string(), "process 7");
    assert_eq!(
        HolderProcess { pid: 7, command: "java kafka.Kafka".to_owned() }.to_string(),
        "process 7 (java kafka.Kafka)"
    );
}

/// A file server has one lock for both calls. NFS refuses with `EAGAIN`, and SMB with `EACCES`.
#[test]
fn on_a_file_server_only_the_lock_of_another_process_is_in_the_way() {
    for (refusal, before, expected) in [
        (Errno::AGAIN, None, Ok(Some("posix"))),
        (Errno::ACCESS, None, Ok(Some("posix"))),
        (Errno::AGAIN, Some("other"), Err(io::ErrorKind::WouldBlock)),
        (Errno::ACCESS, Some("other"), Err(io::ErrorKind::WouldBlock)),
    ] {
        let owner = Cell::new(before);
        let call = |kind, how| {
            if owner.get().is_some_and(|owner| owner != kind) {
                return Err(refusal);
            }
            owner.set((how != FlockOperation::Unlock).then_some(kind));
            Ok(())
        };
        let taken = lock_exclusively(|how| call("flock", how), |how| call("posix", how));
        assert_eq!(taken.map(|()| owner.get()).map_err(|error| error.kind()), expected, "{refusal}");
    }
}

#[test]
fn a_posix_lock_alone_is_in_the_way_as_kafka_takes_it() {
    assert_eq!(lock_exclusively(|_| Ok(()), |_| Err(Errno::AGAIN)).unwrap_err().kind(), io::ErrorKind::WouldBlock);
}

#[test]
fn a_file_system_without_locks_is_named_as_the_reason() {
    let error = lock_exclusively(|_| Err(Errno::NOLCK), |_| Ok(())).unwrap_err();
    assert!(error.to_string().contains("file system cannot lock"), "{error}");
}

#[test]
fn a_reader_is_not_taken_for_the_broker_that_has_left_its_note() {
    let dir = TempDir::new().unwrap();
    #[expect(clippy::disallowed_methods, reason = "a test leaves what a former process did")]
    std::fs::write(dir.path().join(NAME), "7 orders-0\n").unwrap();
    let _reader = DirLock::take_shared(dir.path()).unwrap();
    assert_eq!(DirLock::take(dir.path()).err().map(|error| error.kind()), Some(io::ErrorKind::WouldBlock));
    assert_eq!(holder(dir.path()), LockHolder::Reader);
}
