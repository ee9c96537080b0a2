use crate::tests::shown;
use crate::{AvailableMemory, Config, Environment, LoadedConfig, MemoryLimitSource};

const MIB: i64 = 1 << 20;

fn load(mib: i64, set: &[&str]) -> LoadedConfig {
    let memory = Some(AvailableMemory { bytes: mib * MIB, source: MemoryLimitSource::Container });
    let dir = tempfile::tempdir().unwrap();
    let environment = Environment { memory, dir: dir.path().to_owned(), ..Environment::default() };
    let args: Vec<&str> = set.iter().flat_map(|set| ["--set", set]).collect();
    Config::load(&crate::tests::flags(&args), &environment).unwrap()
}

#[test]
fn defaults_scale_with_container_memory() {
    type Line = (i64, &'static [&'static str], &'static str, &'static str);
    let table: &[Line] = &[
        (64, &[], "memory.limit_bytes", "67108864 (container)"),
        (64, &[], "net.request_memory_bytes", "8388608 (share of memory)"),
        (64, &[], "net.max_request_bytes", "25165824 (share of memory)"),
        (64, &[], "memory.answer_bytes", "8388608 (share of memory)"),
        (64, &[], "memory.session_bytes", "2097152 (share of memory)"),
        (64, &[], "net.max_connections", "1024 (share of memory)"),
        (64, &[], "transactions.max_ids", "32768 (share of memory)"),
        (64, &[], "groups.max_groups", "16384 (share of memory)"),
        (1, &[], "memory.session_bytes", "1048576 (share of memory)"),
        // With enough memory, the built-in defaults apply.
        (4096, &[], "memory.limit_bytes", "4294967296 (container)"),
        (4096, &[], "net.request_memory_bytes", "268435456 (default)"),
        (4096, &[], "net.max_connections", "10000 (default)"),
        // Explicit values are kept, and the memory limit can be set too.
        (64, &["net.request_memory_bytes=30000000"], "memory.answer_bytes", "8388608 (share of memory)"),
        (64, &["memory.answer_bytes=3000000"], "memory.answer_bytes", "3000000 (flag --set memory.answer_bytes)"),
        (4096, &["memory.limit_bytes=67108864"], "memory.answer_bytes", "8388608 (share of memory)"),
        (64, &["memory.limit_bytes=0"], "memory.answer_bytes", "8388608 (share of memory)"),
        // A larger message or request size does not raise the next limit beyond its share.
        (64, &["topics.max_message_bytes=20000000"], "net.max_request_bytes", "25165824 (share of memory)"),
        (64, &["net.max_request_bytes=50000000"], "net.request_memory_bytes", "8388608 (share of memory)"),
    ];
    for (mib, set, key, want) in table {
        assert_eq!(shown(&load(*mib, set), key), *want, "{mib} MiB, {set:?}: {key}");
    }
}

#[test]
fn limits_beyond_the_memory_cause_a_warning() {
    let table: &[(&[&str], &str)] = &[
        (&[], ""),
        (&["topics.max_message_bytes=20000000"], ""),
        (&["topics.max_message_bytes=30000000"], "give the broker more memory, or set net.max_request_bytes"),
        (&["memory.limit_bytes=100000000"], "more than this container has"),
    ];
    for (set, want) in table {
        let notes = load(64, set).notes;
        assert_eq!(notes.len(), usize::from(!want.is_empty()), "{set:?}: {notes:?}");
        assert!(notes.concat().contains(want), "{set:?}: {notes:?}");
    }
}

/// tools copy explicit settings, so a derived share must not be reported as one.
#[test]
fn a_share_is_not_reported_as_explicit() {
    let set = |loaded: &LoadedConfig, name: &str| {
        loaded.config.properties().into_iter().find(|property| property.name == name).map(|property| property.set)
    };
    let small = load(64, &["net.max_request_bytes=20000000"]);
    assert_eq!(set(&small, "queued.max.request.bytes"), Some(false));
    assert_eq!(set(&small, "socket.request.max.bytes"), Some(true));
}
