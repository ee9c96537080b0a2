//! Runs `oncelog verify` on intact and damaged data directories.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use crate::broker::TestBroker;
use crate::process::child::{Said, Server, quiet, run};
use crate::process::copies::copy_dir;
use crate::process::{PROGRAM, oncelog, serve};
use crate::raw::batch::Batch;

/// Starts a broker with plain records and committed, aborted and open transactions. Also returns its data directory.
fn with_transactions() -> (Server, PathBuf) {
    // With a history, the number of records would depend on the moment of the kill.
    let server = serve(&["transactions.history=false"]);
    let mut client = server.connect();
    // Each segment holds a few batches.
    assert_eq!(
        client.create_topic_with("topic", 2, &[("internal.segment.bytes", "2000"), ("index.interval.bytes", "100")]),
        0
    );
    for sequence in 0..20 {
        assert_eq!(client.produce("topic", 0, None, &Batch::plain(5).values("plain", 5)).code, 0, "{sequence}");
    }
    let producer = client.owner("shop");
    let mut sequence = 0;
    for commits in [Some(true), Some(false), Some(true), Some(false), None] {
        assert_eq!(client.add_partitions("shop", producer, &[("topic", 0), ("topic", 1)]), [0, 0]);
        for part in 0..2 {
            let batch = Batch::transactional(producer, sequence, 3).values("txn", 3);
            assert_eq!(client.produce("topic", part, Some("shop"), &batch).code, 0);
        }
        sequence += 3;
        if let Some(commits) = commits {
            client.end_txn_surely("shop", producer, commits);
        }
    }
    let data = server.dir().join("data");
    (server, data)
}

pub(crate) fn verify(dir: &Path, more: &[&str]) -> Said {
    run(oncelog(dir.parent().unwrap()).arg("verify").arg(dir).args(more))
}

/// Names, sizes and times of all files.
pub(crate) fn state(dir: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let about = entry.metadata().unwrap();
        found.insert(entry.path(), (about.len(), about.modified().unwrap()));
        if about.is_dir() {
            found.append(&mut state(&entry.path()));
        }
    }
    found
}

#[test]
fn an_intact_directory_passes_and_is_not_modified() {
    let (mut server, data) = with_transactions();
    let said = verify(&data, &[]);
    let pid = format!("process {}", server.pid());
    assert!(said.code == Some(1) && said.stderr.contains(&pid) && said.stderr.contains("is in use by"), "{said:?}");
    for stop in ["killed", "stopped"] {
        if stop == "killed" {
            server.kill();
        } else {
            server.start_again();
            assert!(server.terminate().success());
        }
        let before = state(&data);
        let said = verify(&data, &[]);
        assert_eq!((said.code, said.stderr.as_str()), (Some(0), ""), "{stop}: {said:?}");
        assert!(
            said.stdout.starts_with("2 partitions, 130 records, ") && said.stdout.ends_with(": all sound\n"),
            "{said:?}"
        );
        assert_eq!(state(&data), before, "{stop}");
    }
    let json = verify(&data, &["--json"]).stdout;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!((&json["records"], &json["damaged"], &json["stopped_in_order"]), (&130.into(), &0.into(), &true.into()));
}

#[test]
fn each_damage_is_named_by_file_and_byte() {
    let (mut server, data) = with_transactions();
    assert!(server.terminate().success());
    let names: Vec<String> = state(&data.join("topic-0")).keys().map(|path| path.display().to_string()).collect();
    let first = |end: &str| names.iter().find(|name| name.ends_with(end)).unwrap_or_else(|| panic!("{end}: {names:?}"));
    let (log, index) = (first(".log"), first(".index"));
    let rows: [(&str, u64, &str); 7] = [
        (log, 70, "the checksum of the batch is wrong"),
        (log, 7, "does not continue the offsets"),
        (log, 15, "later start than meta.db knows"),
        (index, 7, "the entry does not fit"),
        (first(".timeindex"), 7, "the entry does not fit"),
        (first(".txnindex"), 25, "the entry does not fit"),
        (first(".snapshot"), 20, "the checksum of the snapshot is wrong"),
    ];
    for (path, byte, what) in rows {
        let file = File::options().read(true).write(true).open(path).unwrap();
        let mut old = [0];
        file.read_exact_at(&mut old, byte).unwrap();
        file.write_all_at(&[old[0] ^ 0x40], byte).unwrap();
        let said = verify(&data, &[]);
        let name = Path::new(path).strip_prefix(&data).unwrap().display().to_string();
        let line = said.stdout.lines().find(|line| line.contains(&name)).unwrap_or_default();
        assert!(said.code == Some(1) && line.contains(what), "{name} at {byte}: {what}: {said:?}");
        assert!(said.stderr.contains("damaged"), "{said:?}");
        file.write_all_at(&old, byte).unwrap();
    }
    // Simulate a copy that began before shutdown and so has an older log.
    let last = names.iter().rfind(|name| name.ends_with(".log")).unwrap();
    let file = File::options().write(true).open(last).unwrap();
    file.set_len(0).unwrap();
    let said = verify(&data, &[]);
    assert!(said.code == Some(1) && said.stdout.contains("but meta.db knows that it had reached"), "{said:?}");
}

#[test]
fn a_copy_is_accepted_if_it_is_sound() {
    let (mut server, data) = with_transactions();
    server.kill();
    let copy = server.dir().join("copy");
    copy_dir(&data, &copy);
    let said = verify(&copy, &[]);
    assert!(said.code == Some(1) && said.stderr.contains("were copied one by one"), "{said:?}");
    let said = verify(&copy, &["--accept-copy"]);
    assert!(said.code == Some(0) && said.stdout.contains("The copy is accepted"), "{said:?}");
    std::fs::remove_dir_all(&data).unwrap();
    #[expect(clippy::disallowed_methods, reason = "a test moves what a user would")]
    std::fs::rename(&copy, &data).unwrap();
    server.start_again();
}

/// An unused topic has no directory, and neither does an unused partition.
#[test]
fn a_missing_directory_is_damage_only_where_something_was_stored() {
    let mut server = serve(&[]);
    let mut client = server.connect();
    assert_eq!((client.create_topic("never-written", 2), client.create_topic("topic", 2)), (0, 0));
    assert_eq!(client.produce("topic", 1, None, &Batch::plain(5).values("plain", 5)).code, 0);
    let data = server.dir().join("data");
    assert!(server.terminate().success());
    let said = verify(&data, &[]);
    assert!(said.code == Some(0) && said.stdout.starts_with("4 partitions, 5 records, "), "{said:?}");
    std::fs::remove_dir_all(data.join("topic-1")).unwrap();
    let said = verify(&data, &[]);
    assert!(said.code == Some(1) && said.stdout == "damaged: topic-1: the directory is missing\n", "{said:?}");
}

#[test]
fn a_backup_is_compared_with_its_list_until_a_broker_ran_on_it() {
    let (server, data) = with_transactions();
    let home = data.parent().unwrap();
    let backup = |name: &str| {
        let target = home.join(name);
        let said = run(oncelog(home).arg("backup").arg(&target).args(["--admin", &server.admin().to_string()]));
        assert_eq!(said.code, Some(0), "{said:?}");
        assert!(verify(&target, &[]).stdout.ends_with(": all sound\n"));
        target
    };
    let last_log = |dir: &Path| state(dir).into_keys().rfind(|path| path.extension().is_some_and(|end| end == "log"));
    type Damage<'a> = &'a dyn Fn(&Path);
    let rows: [(&str, Damage<'_>, &str); 3] = [
        ("removed", &|dir| std::fs::remove_dir_all(dir.join("topic-1")).unwrap(), "damaged: topic-1/"),
        (
            "cut",
            &|dir| {
                File::options().write(true).open(last_log(&dir.join("topic-1")).unwrap()).unwrap().set_len(0).unwrap()
            },
            " has 0 bytes and had ",
        ),
        (
            "flipped",
            &|dir| {
                let file = File::options().read(true).write(true).open(dir.join("meta.db-wal")).unwrap();
                let (middle, mut old) = (file.metadata().unwrap().len() / 2, [0]);
                file.read_exact_at(&mut old, middle).unwrap();
                file.write_all_at(&[old[0] ^ 1], middle).unwrap();
            },
            "damaged: meta.db-wal: is not what was saved",
        ),
    ];
    for (name, damage, what) in rows {
        let dir = backup(name);
        damage(&dir);
        let said = verify(&dir, &[]);
        assert!(said.code == Some(1) && said.stdout.contains(what), "{name}: {said:?}");
    }
    let used = backup("used");
    drop(TestBroker::with(|config| config.data_dir.clone_from(&used)));
    let said = verify(&used, &[]);
    assert!(said.code == Some(0) && said.stdout.starts_with("remark: backup.json: a broker was started"), "{said:?}");
}

#[test]
fn a_permission_error_is_not_reported_as_damage() {
    const NOBODY: u32 = 65_534;
    let (mut server, data) = with_transactions();
    assert!(server.terminate().success());
    let segment =
        state(&data.join("topic-0")).into_keys().find(|path| path.extension().is_some_and(|end| end == "log"));
    let rows = [data.clone(), data.join("meta.db"), data.join(".lock"), data.join("topic-0"), segment.unwrap()];
    // Root can read every file, so the command must run as another user.
    let is_root = rustix::process::geteuid().is_root();
    // That user may not be allowed into the folder of the build.
    let program = server.dir().join("oncelog");
    std::fs::hard_link(PROGRAM, &program).or_else(|_| std::fs::copy(PROGRAM, &program).map(drop)).unwrap();
    if is_root {
        let files = [server.dir().to_path_buf(), data.clone()].into_iter().chain(state(&data).into_keys());
        files.for_each(|path| std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY)).unwrap());
    }
    for path in rows {
        let before = std::fs::metadata(&path).unwrap().permissions();
        std::fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();
        for more in [&[][..], &["--json"]] {
            let mut command = quiet(&program, server.dir());
            command.arg("verify").arg(&data).args(more);
            if is_root {
                command.uid(NOBODY).gid(NOBODY);
            }
            let said = run(&mut command);
            let expected = format!("oncelog: {} cannot be read: run it as the broker's user\n", path.display());
            assert_eq!((said.code, said.stdout.as_str(), said.stderr), (Some(2), "", expected));
        }
        std::fs::set_permissions(&path, before).unwrap();
    }
}

#[test]
fn a_directory_without_data_is_reported() {
    let home = tempfile::tempdir().unwrap();
    let said = run(Command::new(env!("CARGO_BIN_EXE_oncelog")).arg("verify").arg(home.path()));
    assert!(said.code == Some(1) && said.stderr.contains("there is no meta.db"), "{said:?}");
}
