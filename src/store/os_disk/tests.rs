use super::*;
use crate::disk::replace_file;

#[test]
fn files_do_what_the_trait_says() {
    let root = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(&root.path().join("data")).unwrap();
    let path = Path::new("t-0/a");
    disk.create_dir(Path::new("t-0")).unwrap();
    assert_eq!(disk.create_dir(Path::new("t-0")).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    let not_there = disk.open(path).err().map(|error| error.kind());
    assert_eq!(not_there, Some(io::ErrorKind::NotFound));
    let file = disk.create(path).unwrap();
    // There are more slices than one system call accepts, and some are empty.
    let pieces: Vec<Vec<u8>> = (0..3000_u16).map(|at| at.to_be_bytes()[usize::from(at % 3 / 2)..].to_vec()).collect();
    let whole = pieces.concat();
    let mut slices: Vec<IoSlice<'_>> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
    slices.insert(1, IoSlice::new(b""));
    file.write_at(&slices, 5).unwrap();
    file.sync_data().unwrap();
    let mut read = vec![9; whole.len() + 100];
    let size = u64::try_from(whole.len()).unwrap() + 5;
    assert_eq!(file.read_at(&mut read, 5).unwrap(), whole.len());
    assert_eq!(read[..whole.len()], whole);
    assert_eq!((file.size().unwrap(), disk.size(path).unwrap()), (size, size));
    // The bytes may not be cached. If they are, they must be correct.
    if let Some(count) = file.read_at_nowait(&mut read, 5).unwrap() {
        assert_eq!(read[..count], whole[..count]);
    }
    file.drop_cache().unwrap();
    file.truncate(6).unwrap();
    assert_eq!(file.size().unwrap(), 6);
    replace_file(&disk, path, b"new").unwrap();
    assert_eq!(disk.list(Path::new("t-0")).unwrap(), ["a"]);
    assert_eq!(disk.size(path).unwrap(), 3);
    disk.rename(Path::new("t-0"), Path::new("t-1")).unwrap();
    assert!(!disk.exists(path).unwrap());
    disk.remove(Path::new("t-1/a")).unwrap();
    disk.remove_dir(Path::new("t-1")).unwrap();
    disk.sync_dir(Path::new("")).unwrap();
    disk.sync_all().unwrap();
    assert!(disk.free_bytes().unwrap() > 0);
}

/// Another directory has taken the path of the one that was opened.
#[test]
fn nothing_is_done_to_a_directory_that_was_not_opened() {
    let root = tempfile::tempdir().unwrap();
    let (original, away) = (root.path().join("data"), root.path().join("away"));
    let theirs = OsDisk::new(&original).unwrap();
    let (dir, path) = (Path::new("t-0"), Path::new("t-0/a"));
    theirs.create_dir(dir).unwrap();
    theirs.create(path).unwrap().write_at(&[IoSlice::new(b"theirs")], 0).unwrap();
    let move_to = |from: &Path, to: &Path| rustix::fs::rename(from, to).unwrap();
    move_to(&original, &root.path().join("theirs"));
    let ours = OsDisk::new(&original).unwrap();
    move_to(&original, &away);
    move_to(&root.path().join("theirs"), &original);
    ours.create_dir(dir).unwrap();
    ours.create(path).unwrap().write_at(&[IoSlice::new(b"our")], 0).unwrap();
    let there = |name: &str| std::fs::read_to_string(original.join(name)).unwrap_or_default();
    assert_eq!(there("t-0/a"), "theirs");
    ours.rename(path, Path::new("t-0/b")).unwrap();
    assert_eq!(std::fs::read_to_string(away.join("t-0/b")).unwrap(), "our");
    ours.remove(Path::new("t-0/b")).unwrap();
    ours.remove_dir(dir).unwrap();
    assert_eq!(there("t-0/a"), "theirs");
    assert!(ours.list(Path::new("")).unwrap().is_empty());
}
