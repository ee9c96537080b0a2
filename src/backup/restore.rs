//! Restores a backup into a data directory.

use std::io;
use std::path::Path;

use super::copy::{CHUNK_BYTES, CancelCheck, copy, create_as_private, sync};
use super::destination::{clear, refuse_backup};
use super::manifest::{BackupFile, Manifest, difference, length_mismatch};
use super::{META, META_WAL, interruptible, size};
use crate::engine::batch::{HEADER_BYTES, Header};
use crate::store::dir_lock::DirLock;
use crate::store::disk::{Disk, File};
use crate::store::names::LOCK;
use crate::store::os_disk::OsDisk;

/// This file exists during a restore and remains if the restore is interrupted.
pub(super) const UNFINISHED_FILE: &str = "restore.unfinished";
/// The position of the first byte that a batch's checksum covers.
const CRC_START: u64 = 21;

/// Refuses to start a broker on a directory whose restore was interrupted.
pub fn refuse_unfinished(data_dir: &Path) -> Result<(), String> {
    if data_dir.join(UNFINISHED_FILE).exists() {
        return Err(format!(
            "data_dir = {0} holds a part of a backup, because its restore was interrupted: run oncelog restore BACKUP {0} again",
            data_dir.display()
        ));
    }
    Ok(())
}

/// What a restore does with a broker's existing data in the destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldData {
    /// The restore is refused.
    Keep,
    /// The data is removed after the backup has been verified.
    Replace,
}

/// Copies the backup to `data_dir` and returns a summary to print. The directory must be empty unless `old` allows its
/// data to be replaced.
pub fn restore(backup: &Path, data_dir: &Path, old: OldData) -> Result<String, String> {
    let interrupted = interruptible()?;
    let from = OsDisk::read_only(backup).map_err(|error| format!("{}: {error}", backup.display()))?;
    let manifest = Manifest::read(&from, backup)?;
    refuse_backup(backup, data_dir)?;
    let stop = || match interrupted.load(std::sync::atomic::Ordering::Relaxed) {
        true => Err("interrupted: run the restore again".to_owned()),
        false => Ok(()),
    };
    check(&from, &manifest, old, &stop)?;
    let label = data_dir.display();
    let failed = |error: io::Error| format!("{label}: {error}");
    let to = OsDisk::new(data_dir).map_err(failed)?;
    let _lock = DirLock::take(data_dir).map_err(|error| {
        if error.kind() == io::ErrorKind::WouldBlock {
            format!("{label} is in use by a broker: stop it, and move its data away")
        } else {
            failed(error)
        }
    })?;
    clear(&to, data_dir, backup, &manifest, old)?;
    let owner = to.owner(Path::new("")).map_err(failed)?;
    set_owner(&to, Path::new(LOCK), owner).map_err(failed)?;
    // `meta.db` comes last, because a broker refuses to start on logs without it.
    let (meta, logs): (Vec<_>, Vec<_>) = manifest.files.iter().partition(|file| !file.path.contains('/'));
    for file in logs.into_iter().chain(meta) {
        if [META, META_WAL].contains(&file.path.as_str()) {
            create_as_private(&backup.join(&file.path), &data_dir.join(&file.path))?;
        }
        restore_file(&from, &to, file, owner, &stop)?;
    }
    sync(&to, &manifest.files)?;
    to.remove(Path::new(UNFINISHED_FILE)).and_then(|()| to.sync_dir(Path::new(""))).map_err(failed)?;
    Ok(format!(
        "{label}: {} partitions and {} as of {}, of the broker with cluster id {}\nStart the broker on it. Clients that have \
         run since may have seen more than is there now: docs/backup.md says which to restart.\n",
        manifest.partitions,
        size(manifest.bytes()),
        manifest.timestamp(),
        manifest.cluster_id,
    ))
}

/// Checks the backup before anything is changed, since it may have lost files or a broker may have run on it. Checksums
/// are verified here only if existing data will be removed. Otherwise the copy verifies them.
fn check(from: &dyn Disk, manifest: &Manifest, old: OldData, check_active: CancelCheck<'_>) -> Result<(), String> {
    for file in &manifest.files {
        check_active()?;
        if let Some(found) = length_mismatch(from, file) {
            return Err(format!(
                "{found}: the backup was changed since. If a broker has run on it, stop that broker and copy the directory without \
                 backup.json, as any stopped broker's data directory"
            ));
        }
        let damage = match old {
            OldData::Keep => None,
            OldData::Replace => difference(from, file).or_else(|| check_batches(from, file)),
        };
        if let Some(found) = damage {
            return Err(format!("{found}: the backup is damaged, so nothing was removed"));
        }
    }
    Ok(())
}

/// Verifies the batches of a linked segment, which has no checksum in the manifest. Returns the problem, if any.
fn check_batches(from: &dyn Disk, file: &BackupFile) -> Option<String> {
    if file.crc32c.is_some() {
        return None;
    }
    match from.open(Path::new(&file.path)).and_then(|log| first_invalid_batch(&*log, file.bytes)) {
        Ok(at) => at.map(|at| {
            format!("{} has no valid batch at byte {at}, which only a restore without --replace accepts", file.path)
        }),
        Err(error) => Some(format!("{} cannot be read: {error}", file.path)),
    }
}

/// Returns the position of the first batch that is incomplete or has a wrong checksum.
fn first_invalid_batch(log: &dyn File, bytes: u64) -> io::Result<Option<u64>> {
    let (mut at, mut buffer) = (0_u64, vec![0; CHUNK_BYTES]);
    while at < bytes {
        let mut front = [0; HEADER_BYTES];
        let read = log.read_at(&mut front, at)?;
        let header = Header::read(front.get(..read).unwrap_or_default());
        let Some((header, size)) = header.and_then(|header| Some((header, header.size()?))) else {
            return Ok(Some(at));
        };
        let end = at.saturating_add(u64::try_from(size).unwrap_or(u64::MAX));
        if end > bytes {
            return Ok(Some(at));
        }
        if checksum(log, at.saturating_add(CRC_START), end, &mut buffer)? != header.crc {
            return Ok(Some(at));
        }
        at = end;
    }
    Ok(None)
}

/// Computes the CRC-32C of the bytes `at..end`.
fn checksum(file: &dyn File, mut at: u64, end: u64, buffer: &mut [u8]) -> io::Result<u32> {
    let mut crc = 0;
    while at < end {
        let wanted = usize::try_from(end - at).unwrap_or(usize::MAX).min(buffer.len());
        let read = file.read_at(buffer.get_mut(..wanted).unwrap_or_default(), at)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        crc = crc32c::crc32c_append(crc, buffer.get(..read).unwrap_or_default());
        at = at.saturating_add(u64::try_from(read).unwrap_or(u64::MAX));
    }
    Ok(crc)
}

/// Copies one file and verifies its checksum.
fn restore_file(
    from: &OsDisk,
    to: &OsDisk,
    file: &BackupFile,
    owner: (u32, u32),
    check_active: &dyn Fn() -> Result<(), String>,
) -> Result<(), String> {
    let path = Path::new(&file.path);
    let failed = |error: io::Error| format!("{}: {error}", file.path);
    if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        match to.create_dir(dir) {
            Ok(()) => set_owner(to, dir, owner).map_err(failed)?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(failed(error)),
        }
    }
    let copied = copy(from, to, path, path, None, check_active)?;
    if file.crc32c.is_some_and(|crc| copied.crc32c != Some(crc)) {
        return Err(format!("{} is not what was saved: its checksum differs", file.path));
    }
    set_owner(to, path, owner).map_err(failed)
}

/// Only root can change a file's owner. Any other user who restores is assumed to run the broker too.
fn set_owner(to: &OsDisk, path: &Path, owner: (u32, u32)) -> io::Result<()> {
    if !rustix::process::geteuid().is_root() || to.owner(path)? == owner { Ok(()) } else { to.set_owner(path, owner) }
}
