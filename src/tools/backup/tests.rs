use std::io::IoSlice;

use oncelog_admin_api::TruncatedSegment;

use super::*;

#[test]
fn the_brokers_truncations_are_repeated_in_the_copy() {
    let root = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(root.path()).unwrap();
    let mut manifest = Manifest::new("1".to_owned(), "c".to_owned(), 0, 2);
    let segment = "00000000000000000007.log";
    for dir in ["t-0", "t-1"] {
        disk.create_dir(Path::new(dir)).unwrap();
        manifest.files.push(copy::write(&disk, Path::new(&format!("{dir}/{segment}")), b"sound torn").unwrap());
    }
    let whole = manifest.files.clone();
    let cut_at =
        |dir: &str, base, bytes| TruncatedSegment { dir: dir.to_owned(), topic_id: String::new(), base, bytes };
    // The last file was copied after the truncation, so it is already short enough.
    let held = BackupLease {
        cut: vec![cut_at("t-0", 7, 5), cut_at("t-0", 9, 1), cut_at("gone-0", 7, 1), cut_at("t-1", 7, 10)],
    };
    apply_truncations(&held, &disk, &mut manifest).unwrap();
    let expected = copy::write(&disk, Path::new("expected"), b"sound").unwrap();
    assert_eq!((manifest.files[0].bytes, manifest.files[0].crc32c), (5, expected.crc32c));
    assert_eq!(manifest.files[1], whole[1]);
    for file in &manifest.files {
        assert_eq!(copy::describe(&disk, Path::new(&file.path)).unwrap().as_ref(), Some(file));
    }
}

#[test]
fn a_prefix_is_copied_exactly_or_fails() {
    let root = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(root.path()).unwrap();
    let (log, copied) = (Path::new("log"), Path::new("copied"));
    let content: Vec<u8> = (0..3_000_000_u32).flat_map(|n| n.to_be_bytes()).collect();
    disk.create(log).unwrap().write_at(&[IoSlice::new(&content)], 0).unwrap();
    for bytes in [0, 1, 1 << 20, (1 << 20) + 1, 9_999_999, 12_000_000] {
        let front = &content[..usize::try_from(bytes).unwrap()];
        let made = copy::copy(&disk, &disk, log, copied, Some(bytes), &|| Ok(())).unwrap();
        assert_eq!((made.bytes, made.crc32c), (bytes, Some(crc32c::crc32c(front))));
        assert_eq!(copy::read(&disk, copied).unwrap().as_deref(), Some(front));
    }
    assert!(copy::copy(&disk, &disk, log, copied, Some(12_000_001), &|| Ok(())).is_err());
    let interrupted = copy::copy(&disk, &disk, log, copied, None, &|| Err("interrupted".to_owned()));
    assert_eq!(interrupted, Err("interrupted".to_owned()));
}

/// Creates a backup of one partition and returns it with the text of its `backup.json`.
fn saved(root: &Path) -> (OsDisk, String) {
    let disk = OsDisk::new(root).unwrap();
    let mut manifest = Manifest::new("1".to_owned(), "c".to_owned(), 0, 1);
    disk.create_dir(Path::new("t-0")).unwrap();
    for path in [META, "t-0/00000000000000000000.log"] {
        manifest.files.push(copy::write(&disk, Path::new(path), b"content").unwrap());
    }
    manifest.write(&disk).unwrap();
    (disk, std::fs::read_to_string(root.join("backup.json")).unwrap())
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test changes files without the command's knowledge")]
fn files_that_are_not_as_they_were_saved_are_named() {
    let root = tempfile::tempdir().unwrap();
    let (disk, text) = saved(root.path());
    let found = || differences(&disk, root.path()).unwrap();
    assert_eq!(found(), Some(Vec::new()));
    for (content, expected) in [
        (Some("contenT"), "meta.db is not what was saved: its checksum differs"),
        (Some("content+"), "meta.db has 8 bytes and had 7"),
        (None, "meta.db is missing"),
    ] {
        match content {
            Some(content) => std::fs::write(root.path().join(META), content).unwrap(),
            None => std::fs::remove_file(root.path().join(META)).unwrap(),
        }
        assert_eq!(found(), Some(vec![expected.to_owned()]));
    }
    std::fs::write(root.path().join("backup.json"), &text[1..]).unwrap();
    assert!(differences(&disk, root.path()).is_err());
    std::fs::remove_file(root.path().join("backup.json")).unwrap();
    assert_eq!(found(), None);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test changes files without the command's knowledge")]
fn a_list_of_files_that_no_backup_wrote_is_refused() {
    let root = tempfile::tempdir().unwrap();
    let (disk, text) = saved(root.path());
    let segment = "t-0/00000000000000000000.log";
    for (old, new, why) in [
        (segment, "../x", "\"../x\" is not a broker's file"),
        (segment, "t-0/../x", "is not a broker's file"),
        (segment, "/x", "is not a broker's file"),
        (segment, "", "is not a broker's file"),
        (segment, "t-0//x", "is not a broker's file"),
        (segment, "t-0/.", "is not a broker's file"),
        (META, "meta", "meta.db is not among the files"),
        (segment, "x", "it has files of 0 partitions, and names 1"),
        ("\"partitions\": 1", "\"partitions\": 2", "it has files of 1 partitions, and names 2"),
    ] {
        let changed = text.replace(old, new);
        assert_ne!(changed, text);
        std::fs::write(root.path().join("backup.json"), changed).unwrap();
        let refused = Manifest::read(&disk, root.path()).unwrap_err();
        assert!(refused.contains(why), "{new:?}: {refused}");
    }
}

#[test]
fn a_forbidden_partition_is_not_reported_as_missing() {
    for (why, expected) in [
        (io::ErrorKind::PermissionDenied, "a-0: permission denied: run it as the broker's user"),
        (io::ErrorKind::NotFound, "a-0 is not there any more"),
    ] {
        assert_eq!(partition::unreadable_message("a-0", why), expected);
    }
}

#[test]
fn a_copy_leaves_room_on_the_brokers_disk() {
    for (bytes, free, capacity, fits) in [
        (10, 20, 100, true),
        (11, 20, 100, false),
        (0, 9, 100, false),
        (1, 513, 100_000, true),
        (2, 513, 100_000, false),
    ] {
        assert_eq!(
            super::partition::leaves_room(bytes << 20, free << 20, capacity << 20),
            fits,
            "{bytes} of {free} MiB"
        );
    }
}

#[test]
fn a_replacement_without_room_for_both_names_its_flag() {
    assert_eq!(restore::require_room(100, 100), Ok(()));
    assert!(restore::require_room(101, 100).unwrap_err().ends_with("give --delete-first"));
}
