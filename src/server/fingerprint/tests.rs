use std::io::IoSlice;

use oncelog_store::os_disk::OsDisk;

use super::*;

fn write(disk: &dyn Disk, path: &str, content: &[u8]) {
    disk.create(Path::new(path)).unwrap().write_at(&[IoSlice::new(content)], 0).unwrap();
}

/// Directories of partitions, each with what its log holds.
type Logs<'a> = &'a [(&'a str, &'a [u8])];

/// A data directory with these logs of one partition each.
fn with(root: &Path, logs: Logs<'_>) -> Arc<dyn Disk> {
    let disk = OsDisk::new(root).unwrap();
    write(&disk, "meta.db", b"meta");
    for (dir, content) in logs {
        disk.create_dir(Path::new(dir)).unwrap();
        write(&disk, &format!("{dir}/00000000000000000000.log"), content);
    }
    Arc::new(disk)
}

#[test]
fn a_copy_has_every_log_in_full() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    let served = ServedDir::new("cluster", &with(&dir, &[("a-0", b"12"), ("a-1", b""), ("b-0", b"345")]));
    let fingerprint = served.fingerprint(Now::default());
    assert!(!fingerprint.went_away && fingerprint.logs.is_none(), "{fingerprint:?}");
    rustix::fs::rename(&dir, root.path().join("away")).unwrap();
    let fingerprint = served.fingerprint(Now::default());
    let passed_on: DirFingerprint = serde_json::from_str(&serde_json::to_string(&fingerprint).unwrap()).unwrap();
    assert_eq!(passed_on, fingerprint);
    let logs = fingerprint.logs.unwrap();
    let copies: [(Logs<'_>, bool); 4] = [
        (&[("a-0", b"12"), ("a-1", b""), ("b-0", b"345")], true),
        (&[("a-0", b"12"), ("a-1", b""), ("b-0", b"34")], false),
        (&[("a-0", b"12"), ("b-0", b"345")], false),
        (&[("a-0", b"12"), ("a-1", b""), ("b-1", b"345")], false),
    ];
    for (nth, (copy, is_whole)) in copies.into_iter().enumerate() {
        let disk = with(&root.path().join(nth.to_string()), copy);
        assert_eq!(logs.are_in(&TreeDigest::of(&*disk).unwrap().logs), is_whole, "{copy:?}");
        assert_ne!(disk.identity().unwrap(), fingerprint.identity);
    }
    let away = OsDisk::existing(&root.path().join("away")).unwrap();
    assert_eq!(away.identity().unwrap(), fingerprint.identity, "it stays itself");
    away.remove(Path::new("meta.db")).unwrap();
    let emptied = served.fingerprint(Now::default());
    assert!(emptied.went_away && emptied.logs.is_none(), "{emptied:?}");
}
