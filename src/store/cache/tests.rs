use std::path::Path;

use super::*;
use crate::disk::Disk;
use crate::os_disk::OsDisk;

/// A file whose cache cannot be evicted and may differ from the device.
struct Stubborn {
    cached: Vec<u8>,
    device: Option<Vec<u8>>,
    /// Whether non-blocking reads always report that nothing is cached.
    mute: bool,
}

fn read(from: &[u8], buf: &mut [u8], pos: u64) -> usize {
    let rest = from.get(usize::try_from(pos).unwrap()..).unwrap_or_default();
    let count = rest.len().min(buf.len());
    buf[..count].copy_from_slice(&rest[..count]);
    count
}

impl File for Stubborn {
    fn write_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        Ok(read(&self.cached, buf, pos))
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        Ok(if self.mute { None } else { Some(read(&self.cached, buf, pos)) })
    }

    fn read_direct(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        Ok(self.device.as_ref().map(|device| read(device, buf, pos)))
    }

    fn size(&self) -> io::Result<u64> {
        Ok(u64::try_from(self.cached.len()).unwrap())
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}

fn stubborn(cached: &[u8], device: Option<&[u8]>) -> Arc<dyn File> {
    Arc::new(Stubborn { cached: cached.to_vec(), device: device.map(<[u8]>::to_vec), mute: false })
}

#[test]
fn eviction_is_unconfirmed_without_non_blocking_reads() {
    let mute = |device: Option<&[u8]>| -> Arc<dyn File> {
        Arc::new(Stubborn { cached: vec![1, 2], device: device.map(<[u8]>::to_vec), mute: true })
    };
    let Eviction::Bypassed(past) = drop_cache(&mute(Some(&[1, 9]))).unwrap() else { panic!("the cache is bypassed") };
    let mut found = [0; 2];
    assert_eq!((past.read_at(&mut found, 0).unwrap(), found), (2, [1, 9]));
    assert!(matches!(drop_cache(&mute(None)).unwrap(), Eviction::Cached), "the failed eviction is reported");
}

#[test]
fn a_cache_that_cannot_be_evicted_is_bypassed_or_reported() {
    let mut long = vec![7; 3 * CHUNK_BYTES + 5];
    let same = stubborn(&long, Some(&long));
    let Eviction::Bypassed(past) = drop_cache(&same).unwrap() else { panic!("the cache is bypassed") };
    assert!(reads_same(&*same, &*past).unwrap());
    let cached = long.clone();
    long[2 * CHUNK_BYTES + 9] = 0;
    let stale = stubborn(&cached, Some(&long));
    let Eviction::Bypassed(past) = drop_cache(&stale).unwrap() else { panic!("the cache is bypassed") };
    assert!(!reads_same(&*stale, &*past).unwrap());
    let mut byte = [1];
    assert_eq!((past.read_at(&mut byte, 2 * CHUNK_BYTES as u64 + 9).unwrap(), byte), (1, [0]));
    let short = stubborn(&cached, Some(&cached[..CHUNK_BYTES]));
    let Eviction::Bypassed(past) = drop_cache(&short).unwrap() else { panic!("the cache is bypassed") };
    assert!(!reads_same(&*short, &*past).unwrap());
    assert!(matches!(drop_cache(&stubborn(&cached, None)).unwrap(), Eviction::Cached));
    assert!(matches!(drop_cache(&stubborn(&[], None)).unwrap(), Eviction::Dropped), "nothing is cached");
}

#[test]
fn real_files_are_evicted_or_read_directly() {
    let root = tempfile::tempdir().unwrap();
    let disk = OsDisk::new(root.path()).unwrap();
    let file = disk.create(Path::new("a")).unwrap();
    let content: Vec<u8> = (0..1_000_003_u32).map(|n| (n % 251) as u8).collect();
    file.write_at(&[IoSlice::new(&content)], 0).unwrap();
    file.sync_data().unwrap();
    // Direct reads match ordinary reads at unaligned positions and lengths, and beyond the end.
    for (pos, len) in [(0, 1), (0, 4096), (4095, 2), (5000, 70_000), (999_000, 4096), (1_000_003, 1), (2_000_000, 9)] {
        let mut direct = vec![0; len];
        let count = file.read_direct(&mut direct, pos).unwrap();
        let count = count.expect("this test needs direct I/O: set TMPDIR to a directory on ext4, XFS or btrfs");
        let mut cached = vec![0; len];
        assert_eq!(file.read_at(&mut cached, pos).unwrap(), count, "{pos} {len}");
        assert_eq!(direct, cached, "{pos} {len}");
    }
    let dropped = drop_cache(&file).unwrap();
    assert!(!matches!(dropped, Eviction::Cached));
}
