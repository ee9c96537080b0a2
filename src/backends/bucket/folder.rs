//! A folder as the bucket, for a shared volume and for tests.

#![expect(clippy::disallowed_methods, reason = "these files are the bucket, not the broker's disk")]

use std::collections::BinaryHeap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::{ControlFlow, Range};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

use bytes::Bytes;
use percent_encoding::percent_decode_str;

use oncelog_cluster::backend::{BucketObjects, ListedObject, Outage, Unavailable};

use super::check_name;

/// What a bad sector gives. The standard library has no kind for it.
const EIO: i32 = 5;
/// What a symbolic link gives that leads to itself.
const ELOOP: i32 = 40;
const MOVED: &str = "a directory was moved or removed during the listing";

/// The folder itself is never created: if it is missing, its volume probably is too.
pub(super) struct Folder(PathBuf);

/// Returns `None` if the path does not exist.
fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}

/// The other errors are those of a shared volume whose server is away.
fn outage_of(error: &io::Error) -> Outage {
    use ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    let is_lasting = is_closed(error) || [ReadOnlyFilesystem, StorageFull, QuotaExceeded].contains(&error.kind());
    if is_lasting {
        Outage::Lasting
    } else if error.raw_os_error() == Some(EIO) {
        Outage::Failed
    } else {
        Outage::Unreachable
    }
}

/// Whether the error is one that somebody else's entry can give for good.
fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidFilename)
        || error.raw_os_error() == Some(ELOOP)
}

/// Unfinished objects, the file system's own entries and names that are not UTF-8 are no objects.
fn object_name(entry: &fs::DirEntry) -> Option<String> {
    entry.file_name().into_string().ok().filter(|name| !name.starts_with('.') && name != "lost+found")
}

/// Yields the entries of a directory with their names.
fn entries(directory: &Path) -> io::Result<Vec<(String, fs::DirEntry)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if let Some(name) = object_name(&entry) {
            found.push((name, entry));
        }
    }
    Ok(found)
}

type Visit<'a> = &'a mut dyn FnMut(ListedObject) -> ControlFlow<()>;

/// Returns the device and the inode of a directory, or `None` if there is none.
fn identity(directory: &Path) -> io::Result<Option<(u64, u64)>> {
    Ok(if_present(fs::metadata(directory))?.filter(fs::Metadata::is_dir).map(|found| (found.dev(), found.ino())))
}

/// Follows a symbolic link, unless it leads where nobody can go.
fn followed(path: &Path) -> io::Result<Option<fs::Metadata>> {
    match fs::metadata(path) {
        Err(error) if is_closed(&error) => if_present(fs::symlink_metadata(path)),
        found => if_present(found),
    }
}

/// Visits the objects below a directory, whose names get `prefix` in front. An object may be deleted meanwhile. But
/// nothing here removes a directory, and one that disappears would leave the listing cut short.
fn walk(directory: &Path, prefix: &str, visit: Visit<'_>) -> io::Result<ControlFlow<()>> {
    let before = identity(directory)?;
    for (name, entry) in entries(directory)? {
        let flow = match if_present(entry.metadata())? {
            Some(found) if found.is_dir() => walk_if_open(&entry.path(), &format!("{prefix}{name}/"), visit)?,
            Some(found) => visit(ListedObject { name: format!("{prefix}{name}"), bytes: found.len() }),
            None => ControlFlow::Continue(()),
        };
        if flow.is_break() {
            return Ok(flow);
        }
    }
    if identity(directory)? != before {
        return Err(io::Error::other(MOVED));
    }
    Ok(ControlFlow::Continue(()))
}

/// A directory that cannot be entered counts as one object, whose name ends with a slash. So it neither fails the listing
/// of its neighbors nor passes for empty.
fn walk_if_open(directory: &Path, prefix: &str, visit: Visit<'_>) -> io::Result<ControlFlow<()>> {
    match walk(directory, prefix, visit) {
        Err(error) if is_closed(&error) => Ok(visit(ListedObject { name: prefix.to_owned(), bytes: 0 })),
        walked => walked,
    }
}

/// Lists a part of a directory, which may have millions of files. See [`walk`] for what can happen meanwhile.
fn first_files(directory: &Path, after: &str, most: usize) -> io::Result<Vec<ListedObject>> {
    let Some(before) = identity(directory)? else { return Ok(Vec::new()) };
    let mut first = BinaryHeap::new();
    for entry in fs::read_dir(directory)? {
        first.extend(object_name(&entry?).filter(|name| name.as_str() > after));
        if first.len() > most {
            first.pop();
        }
    }
    let last = first.peek().filter(|_| first.len() == most).cloned();
    let mut listed = Vec::new();
    for name in first.into_sorted_vec() {
        let found = followed(&directory.join(&name))?.filter(fs::Metadata::is_file);
        listed.extend(found.map(|found| ListedObject { name, bytes: found.len() }));
    }
    if identity(directory)? != Some(before) {
        return Err(io::Error::other(MOVED));
    }
    // A short list would say that nothing follows.
    if let Some(last) = last.filter(|_| listed.len() < most) {
        listed.extend(first_files(directory, &last, most - listed.len())?);
    }
    Ok(listed)
}

/// Earlier releases left their objects readable by all. They lie below the cluster's directory, so its first write closes
/// them all. Some volumes have no file modes, or belong to another user, so a refusal is only a warning.
fn close_to_others(directory: &Path) -> io::Result<()> {
    static WARNING: Once = Once::new();
    let mode = fs::metadata(directory)?.mode();
    if mode & 0o007 != 0
        && let Err(error) = fs::set_permissions(directory, fs::Permissions::from_mode(mode & 0o7770))
    {
        let directory = directory.display();
        WARNING.call_once(
            || tracing::warn!(%directory, %error, "other users can read cluster.bucket; restrict access to it"),
        );
    }
    Ok(())
}

impl Folder {
    pub(super) fn new(path: &str) -> Result<Self, String> {
        let path = percent_decode_str(path).decode_utf8().ok().filter(|path| path.starts_with('/'));
        let path = path.ok_or("a directory in cluster.bucket needs three slashes, as in file:///var/lib/bucket")?;
        Ok(Self(PathBuf::from(&*path)))
    }

    /// Looks for the folder before and afterwards, so that its absence never passes for that of an object.
    fn call<T>(&self, action: &str, work: impl FnOnce() -> io::Result<T>) -> Result<T, Unavailable> {
        let folder = self.0.display();
        let failed = |error: io::Error| {
            let cause = error.to_string().split(" (os error").next().unwrap_or_default().to_lowercase();
            let why = format!("the directory {folder} in cluster.bucket cannot be {action}: {cause}");
            Unavailable { why, outage: outage_of(&error) }
        };
        let absent =
            || Unavailable::new(format!("the directory {folder} does not exist: create it, or correct cluster.bucket"));
        let before = identity(&self.0).map_err(failed)?.ok_or_else(absent)?;
        let done = work();
        if identity(&self.0).map_err(failed)?.ok_or_else(absent)? != before {
            return Err(failed(io::Error::other("its volume was mounted or unmounted meanwhile")));
        }
        done.map_err(failed)
    }

    /// An object appears whole or not at all. Every directory above it is flushed, because another thread may have created
    /// one without having flushed it yet.
    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut directories = vec![self.0.clone()];
        let mut directory = self.0.clone();
        for part in Path::new(name).parent().into_iter().flatten() {
            directory.push(part);
            match fs::DirBuilder::new().mode(0o770).create(&directory) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => close_to_others(&directory)?,
                created => created?,
            }
            directories.push(directory.clone());
        }
        let unfinished = directory.join(format!(".{}", uuid::Uuid::new_v4()));
        let mut file = File::options().write(true).create_new(true).mode(0o660).open(&unfinished)?;
        let stored = file.write_all(bytes).and_then(|()| file.sync_all());
        if let Err(error) = stored.and_then(|()| fs::rename(&unfinished, self.0.join(name))) {
            return fs::remove_file(&unfinished).and(Err(error));
        }
        directories.iter().rev().try_for_each(|directory| File::open(directory)?.sync_all())
    }

    fn read(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Option<Bytes>> {
        let Some(mut file) = if_present(File::open(self.0.join(name)))? else { return Ok(None) };
        let found = file.metadata()?;
        let range = range.unwrap_or(0..u64::MAX);
        if found.is_dir() {
            return Ok(None);
        }
        let length = range.end.min(found.len()).saturating_sub(range.start);
        let mut bytes = Vec::with_capacity(usize::try_from(length).map_err(io::Error::other)?);
        file.seek(SeekFrom::Start(range.start.min(found.len())))?;
        if (file.take(length).read_to_end(&mut bytes)? as u64) < length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(Some(bytes.into()))
    }
}

impl BucketObjects for Folder {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        check_name(name)?;
        self.call("written", || self.write(name, &bytes))
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        check_name(name)?;
        self.call("read", || self.read(name, range))
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        check_name(folder)?;
        let mut listed = Vec::new();
        let mut keep = |object| {
            listed.push(object);
            ControlFlow::Continue(())
        };
        let directory = self.0.join(folder);
        self.call("listed", || match identity(&directory)? {
            Some(_) => walk(&directory, "", &mut keep).map(drop),
            None => Ok(()),
        })?;
        listed.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(listed)
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        check_name(folder)?;
        self.call("listed", || first_files(&self.0.join(folder), after, most))
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.call("listed", || {
            let mut names = Vec::new();
            for (name, entry) in entries(&self.0)? {
                let is_directory = followed(&entry.path())?.is_some_and(|found| found.is_dir());
                if is_directory && walk_if_open(&entry.path(), "", &mut |_| ControlFlow::Break(()))?.is_break() {
                    names.push(name);
                }
            }
            names.sort_unstable();
            Ok(names)
        })
    }

    /// A deletion is not flushed. An object that comes back after a crash is garbage, and is collected again.
    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        names.iter().try_for_each(|name| check_name(name))?;
        let remove = |name| if_present(fs::remove_file(self.0.join(name))).map(drop);
        self.call("written", || names.iter().try_for_each(remove))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes directories whose path is longer than the system allows. Unlike permissions, that stops root too.
    fn make_too_deep(directory: &Path) {
        let outer = directory.with_file_name("outer");
        fs::create_dir(directory).unwrap();
        for _ in 0..20 {
            fs::create_dir(&outer).unwrap();
            fs::rename(directory, outer.join("d".repeat(250))).unwrap();
            fs::rename(&outer, directory).unwrap();
        }
    }

    #[test]
    fn no_foreign_file_fails_a_listing() {
        use std::os::unix::ffi::OsStrExt;
        use std::os::unix::fs::{PermissionsExt, symlink};
        let strays: [fn(&Path); 5] = [
            |place| symlink("loop", place.join("loop")).unwrap(),
            |place| symlink("nowhere", place.join("dangling")).unwrap(),
            |place| fs::write(place.join(std::ffi::OsStr::from_bytes(&[0xff; 200])), "").unwrap(),
            |place| make_too_deep(&place.join("deep")),
            |place| {
                fs::create_dir(place.join("private")).unwrap();
                fs::set_permissions(place.join("private"), fs::Permissions::from_mode(0o000)).unwrap();
            },
        ];
        for (number, make) in strays.iter().enumerate() {
            let root = tempfile::TempDir::new().unwrap();
            let folder = Folder(root.path().to_owned());
            folder.put("id/data/1", Bytes::new()).unwrap();
            ["", "id", "id/data"].iter().for_each(|place| make(&folder.0.join(place)));
            assert!(folder.folders().unwrap().contains(&"id".to_owned()), "{number}");
            assert_eq!(folder.list("id/data").unwrap()[0].name, "1", "{number}");
            assert_eq!(folder.list_after("id/data", "", 10).unwrap().len(), 1, "{number}");
        }
    }

    #[test]
    fn a_directory_that_cannot_be_listed_is_foreign_only_beside_a_cluster() {
        let root = tempfile::TempDir::new().unwrap();
        let bucket: std::sync::Arc<dyn BucketObjects> = std::sync::Arc::new(Folder(root.path().to_owned()));
        fs::create_dir(root.path().join("exports")).unwrap();
        std::os::unix::fs::symlink("checkpoints", root.path().join("exports/checkpoints")).unwrap();
        let clusters = || oncelog_cluster::Bucket::clusters_among(&bucket, &bucket.folders().unwrap());
        assert!(clusters().is_err());
        bucket.put(&format!("id/checkpoints/{0:020}-{0:020}-{0:020}", 1), Bytes::new()).unwrap();
        assert_eq!(clusters().unwrap(), ["id"]);
    }

    #[test]
    fn a_listing_during_which_a_directory_goes_away_is_an_error() {
        for (moved, is_replaced) in [("mount", true), ("mount", false), ("mount/id", true), ("mount/id/data", true)] {
            let root = tempfile::TempDir::new().unwrap();
            let folder = Folder(root.path().join("mount"));
            fs::create_dir(&folder.0).unwrap();
            folder.put("id/data/1", Bytes::new()).unwrap();
            let moved = root.path().join(moved);
            let mut move_away = |_| {
                fs::rename(&moved, root.path().join("away")).unwrap();
                if is_replaced {
                    fs::create_dir(&moved).unwrap();
                }
                ControlFlow::Continue(())
            };
            let listed = folder.call("listed", || walk(&folder.0.join("id/data"), "", &mut move_away).map(drop));
            assert!(listed.is_err(), "{moved:?}");
        }
    }
}
