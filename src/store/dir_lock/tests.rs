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
fn a_long_command_line_is_truncated() {
    let process = Process::of(std::process::id());
    assert!(process.command.chars().count() <= COMMAND_CHARS + 1 && !process.command.is_empty(), "{process}");
    assert_eq!(Process { pid: 7, command: String::new() }.to_string(), "process 7");
    assert_eq!(Process { pid: 7, command: "java kafka.Kafka".to_owned() }.to_string(), "process 7 (java kafka.Kafka)");
}
