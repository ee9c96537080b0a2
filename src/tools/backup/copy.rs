//! Copies files without stalling a broker on the same file system.

use std::io::{self, IoSlice};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use oncelog_engine::SortedSet;
use oncelog_store::disk::{Disk, File, read_file};

use super::manifest::BackupFile;

pub(super) const CHUNK_BYTES: usize = 1 << 20;
/// A copy is flushed after this many bytes, because the broker's own flushes wait for it.
const UNSYNCED_BYTES: u64 = 4 << 20;

const SYNC_THREADS: usize = 8;

/// Returns an error with the reason if the work must stop.
pub(super) type CancelCheck<'a> = &'a dyn Fn() -> Result<(), String>;

/// Copies the first `bytes` of a file, or all of it, and returns its manifest entry. Fails if the file is too short.
pub(super) fn copy(
    from: &dyn Disk,
    to: &dyn Disk,
    source: &Path,
    path: &Path,
    bytes: Option<u64>,
    check_active: CancelCheck<'_>,
) -> Result<BackupFile, String> {
    let failed = |error: io::Error| format!("{} cannot be copied: {error}", path.display());
    let file = from.open(source).map_err(failed)?;
    let bytes = bytes.map_or_else(|| file.size(), Ok).map_err(failed)?;
    let copy = to.create(path).map_err(failed)?;
    let mut at = 0_u64;
    let mut crc = 0_u32;
    let mut unsynced = 0_u64;
    let mut buffer = vec![0; usize::try_from(bytes).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES)];
    while at < bytes {
        check_active()?;
        let wanted = usize::try_from(bytes - at).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES);
        let chunk = buffer.get_mut(..wanted).unwrap_or_default();
        if file.read_at(chunk, at).map_err(failed)? < wanted {
            return Err(format!("{} is shorter than it was: expected {bytes} bytes", path.display()));
        }
        crc = crc32c::crc32c_append(crc, chunk);
        copy.write_at(&[IoSlice::new(chunk)], at).map_err(failed)?;
        let step = u64::try_from(wanted).unwrap_or(0);
        at = at.saturating_add(step);
        unsynced = unsynced.saturating_add(step);
        if unsynced >= UNSYNCED_BYTES {
            sync_and_evict(&*copy).map_err(failed)?;
            unsynced = 0;
        }
    }
    Ok(BackupFile { path: path.display().to_string(), bytes, crc32c: Some(crc) })
}

/// Creates the file that `source` is going to be copied to, closed to other users, and to the group if `source` is:
/// `meta.db` may hold credentials.
pub(super) fn create_as_private(source: &Path, copy: &Path) -> Result<(), String> {
    let failed = |error: io::Error| format!("{} cannot be copied: {error}", source.display());
    let mode = std::fs::metadata(source).map_err(failed)?.permissions().mode();
    // The copy must be writable even if a backup was made read-only.
    let mode = (mode & 0o660) | 0o600;
    std::fs::File::options().write(true).create(true).truncate(true).mode(mode).open(copy).map(drop).map_err(failed)
}

/// Keeps the copy from pushing the broker's data out of the page cache.
fn sync_and_evict(copy: &dyn File) -> io::Result<()> {
    copy.sync_data()?;
    copy.drop_cache()
}

/// Flushes the files and their directories in parallel, so that the file system can batch them. `syncfs` would also
/// flush the writes of other programs and stall the broker.
pub(super) fn sync(disk: &dyn Disk, files: &[BackupFile]) -> Result<(), String> {
    let parents = files.iter().filter_map(|file| Path::new(&file.path).parent()).chain([Path::new("")]);
    let parents: Vec<&Path> = parents.collect::<SortedSet<_>>().into_iter().collect();
    let files: Vec<&Path> = files.iter().map(|file| Path::new(&file.path)).collect();
    let each = |paths: &[&Path], sync: &(dyn Fn(&Path) -> io::Result<()> + Sync)| {
        std::thread::scope(|scope| {
            let share = paths.len().div_ceil(SYNC_THREADS).max(1);
            let some = |paths: &[&Path]| {
                let failed = |path: &Path, error| format!("{} cannot be flushed: {error}", path.display());
                paths.iter().try_for_each(|path| sync(path).map_err(|error| failed(path, error)))
            };
            let working: Vec<_> = paths.chunks(share).map(|paths| scope.spawn(move || some(paths))).collect();
            let panicked = |_| Err("a thread panicked".to_owned());
            working.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(panicked))
        })
    };
    each(&files, &|path| disk.open(path)?.sync_data())?;
    each(&parents, &|path| disk.sync_dir(path))
}

pub(super) fn write(to: &dyn Disk, path: &Path, content: &[u8]) -> Result<BackupFile, String> {
    let failed = |error: io::Error| format!("{} cannot be written: {error}", path.display());
    to.create(path).and_then(|file| file.write_at(&[IoSlice::new(content)], 0)).map_err(failed)?;
    let bytes = u64::try_from(content.len()).unwrap_or(u64::MAX);
    Ok(BackupFile { path: path.display().to_string(), bytes, crc32c: Some(crc32c::crc32c(content)) })
}

/// Computes the manifest entry of a file, or returns `None` if the file does not exist.
pub(super) fn describe(disk: &dyn Disk, path: &Path) -> Result<Option<BackupFile>, String> {
    let failed = |error: io::Error| format!("{} cannot be read: {error}", path.display());
    if !disk.exists(path).map_err(failed)? {
        return Ok(None);
    }
    let file = disk.open(path).map_err(failed)?;
    let mut bytes = 0;
    let mut crc = 0;
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let read = file.read_at(&mut buffer, bytes).map_err(failed)?;
        if read == 0 {
            return Ok(Some(BackupFile { path: path.display().to_string(), bytes, crc32c: Some(crc) }));
        }
        crc = crc32c::crc32c_append(crc, buffer.get(..read).unwrap_or_default());
        bytes = bytes.saturating_add(u64::try_from(read).unwrap_or(0));
    }
}

/// Reads a small file, or returns `None` if it does not exist.
pub(super) fn read(from: &dyn Disk, path: &Path) -> Result<Option<Vec<u8>>, String> {
    match read_file(from, path, u64::MAX) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    }
}
