//! Reads from the device instead of the page cache. After a failed flush, the cache still returns bytes that never
//! reached the disk, so recovery must not trust it.

use std::io::{self, IoSlice};
use std::sync::Arc;

use crate::disk::File;

const CHUNK_BYTES: usize = 1 << 20;

/// The result of evicting a file from the page cache.
pub(super) enum Eviction {
    /// The eviction is confirmed, so the next read comes from the device.
    Dropped,
    /// The eviction is not confirmed, but this handle reads with direct I/O.
    Bypassed(Arc<dyn File>),
    /// The eviction is not confirmed, and the file system has no direct I/O.
    Cached,
}

/// Evicts a file from the page cache and checks the result. The caller must flush the file first.
pub(super) fn drop_cache(file: &Arc<dyn File>) -> io::Result<Eviction> {
    file.drop_cache()?;
    let in_memory = || Ok::<_, io::Error>(file.read_at_nowait(&mut [0], 0)?.is_some_and(|read| read > 0));
    if file.size()? == 0 {
        return Ok(Eviction::Dropped);
    }
    if !in_memory()? {
        // A file system without `RWF_NOWAIT` always reports "not cached". Reading a byte and asking again rules that
        // out.
        file.read_at(&mut [0], 0)?;
        if in_memory()? {
            return Ok(Eviction::Dropped);
        }
    }
    Ok(bypass_cache(file)?.map_or(Eviction::Cached, Eviction::Bypassed))
}

/// Returns a handle that reads with direct I/O, if the file system has that.
pub(super) fn bypass_cache(file: &Arc<dyn File>) -> io::Result<Option<Arc<dyn File>>> {
    Ok(file.read_direct(&mut [0], 0)?.map(|_| Arc::new(DirectFile(Arc::clone(file))) as Arc<dyn File>))
}

/// Reads a whole file in order, so that the scattered reads that follow find it in the page cache.
pub(super) fn fill_cache(file: &dyn File) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    (0..file.size()?).step_by(CHUNK_BYTES).try_for_each(|pos| file.read_at(&mut chunk, pos).map(drop))
}

pub(super) fn reads_same(one: &dyn File, other: &dyn File) -> io::Result<bool> {
    let size = one.size()?;
    let mut left = vec![0; CHUNK_BYTES];
    let mut right = vec![0; CHUNK_BYTES];
    let mut pos = 0_u64;
    while pos < size {
        let read = one.read_at(&mut left, pos)?;
        let also = other.read_at(&mut right, pos)?;
        if read == 0 || read != also || left.get(..read) != right.get(..also) {
            return Ok(false);
        }
        pos = pos.saturating_add(u64::try_from(read).unwrap_or(u64::MAX));
    }
    Ok(true)
}

/// A file whose reads bypass the page cache.
struct DirectFile(Arc<dyn File>);

impl File for DirectFile {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        self.0.write_at(parts, pos)
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        self.0.read_direct(buf, pos)?.ok_or_else(|| io::ErrorKind::Unsupported.into())
    }

    fn read_at_nowait(&self, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.0.truncate(size)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn drop_cache(&self) -> io::Result<()> {
        self.0.drop_cache()
    }
}

#[cfg(test)]
mod tests;
