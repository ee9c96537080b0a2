//! A data directory whose changes stay in memory, so that the broker's own journal replay can run on it.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::SortedMap;
use oncelog_store::disk::{Disk, File};
use oncelog_store::log::FileFinding;

/// Files and directories can be created, and files written, truncated and removed. Nothing can be renamed.
pub(crate) struct Overlay {
    below: Box<dyn Disk>,
    changes: Changes,
}

type Changes = Arc<Mutex<SortedMap<PathBuf, Change>>>;

#[derive(Default)]
struct Change {
    /// The writes that differed from the file, by position. Those of a replay do not overlap.
    writes: SortedMap<u64, Vec<u8>>,
    cut_at: Option<u64>,
    /// The file has been extended with zeros to this size.
    grown_to: u64,
    name: Name,
}

/// What has happened to a directory entry.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Name {
    #[default]
    Unchanged,
    Created,
    Removed,
}

struct OverlayFile {
    /// `None` for a new file.
    below: Option<Arc<dyn File>>,
    path: PathBuf,
    changes: Changes,
}

impl Overlay {
    pub(crate) fn new(below: impl Disk + 'static) -> Self {
        Self { below: Box::new(below), changes: Changes::default() }
    }

    /// Reports the changes that the replay made.
    pub(super) fn findings(&self) -> Vec<FileFinding> {
        let mut findings = Vec::new();
        for (path, change) in &*self.changes.lock() {
            let mut add = |byte, what| findings.push(FileFinding::unfinished(path.clone(), Some(byte), what));
            if let Some(byte) = change.writes.keys().next() {
                add(*byte, "batches are missing or wrong, and the next start restores them from the journal");
            }
            if let Some(byte) = change.cut_at {
                add(byte, "nothing from this marker on was acknowledged, and the next start removes it");
            }
        }
        findings
    }

    fn name(&self, path: &Path) -> Name {
        self.changes.lock().get(path).map_or(Name::Unchanged, |change| change.name)
    }

    fn add(&self, path: &Path) -> io::Result<()> {
        if self.exists(path)? {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        self.changes.lock().insert(path.to_path_buf(), Change { name: Name::Created, ..Change::default() });
        Ok(())
    }
}

fn unsupported<T>() -> io::Result<T> {
    Err(io::ErrorKind::Unsupported.into())
}

impl Disk for Overlay {
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let below = match self.name(path) {
            Name::Unchanged => Some(self.below.open(path)?),
            Name::Created => None,
            Name::Removed => return Err(io::ErrorKind::NotFound.into()),
        };
        Ok(Arc::new(OverlayFile { below, path: path.to_path_buf(), changes: Arc::clone(&self.changes) }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.add(path).and_then(|()| self.open(path))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        self.open(path)?.size()
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        self.below.modified_ms(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.name(path) == Name::Created || self.name(path) == Name::Unchanged && self.below.exists(path)?)
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.changes.lock().entry(path.to_path_buf()).or_default().name = Name::Removed;
        Ok(())
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.add(path)
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        unsupported()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = if self.name(path) == Name::Created { Vec::new() } else { self.below.list(path)? };
        names.retain(|name| self.name(&path.join(name)) == Name::Unchanged);
        let changes = self.changes.lock();
        let within = changes.range(path.to_path_buf()..).take_while(|(changed, _)| changed.starts_with(path));
        let created = within.filter(|(changed, change)| change.name == Name::Created && changed.parent() == Some(path));
        names.extend(created.filter_map(|(created, _)| Some(created.file_name()?.to_string_lossy().into_owned())));
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn identity(&self) -> io::Result<String> {
        self.below.identity()
    }

    fn boot_id(&self) -> io::Result<Option<String>> {
        self.below.boot_id()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.below.free_bytes()
    }
}

/// Returns `to - from`, or 0 if that is negative.
fn distance(from: u64, to: u64) -> usize {
    usize::try_from(to.saturating_sub(from)).unwrap_or(usize::MAX)
}

impl Change {
    fn size(&self, below: u64) -> u64 {
        let written = self.writes.last_key_value().map_or(0, |(at, bytes)| at + bytes.len() as u64);
        self.cut_at.unwrap_or(below.max(written).max(self.grown_to))
    }
}

impl OverlayFile {
    fn size_below(&self) -> io::Result<u64> {
        self.below.as_ref().map_or(Ok(0), |below| below.size())
    }
}

impl File for OverlayFile {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        let bytes: Vec<u8> = parts.iter().flat_map(|part| part.iter().copied()).collect();
        let mut found = vec![0; bytes.len()];
        if self.read_at(&mut found, pos)? < bytes.len() || found != bytes {
            self.changes.lock().entry(self.path.clone()).or_default().writes.insert(pos, bytes);
        }
        Ok(())
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let read = self.below.as_ref().map_or(Ok(0), |below| below.read_at(buf, pos))?;
        let changes = self.changes.lock();
        let Some(change) = changes.get(&self.path) else { return Ok(read) };
        buf.iter_mut().skip(read).for_each(|byte| *byte = 0);
        let before_end = change.writes.range(..pos + buf.len() as u64).rev();
        for (at, bytes) in before_end.take_while(|(at, bytes)| distance(**at, pos) < bytes.len()) {
            let pairs = buf.iter_mut().skip(distance(pos, *at)).zip(bytes.iter().skip(distance(*at, pos)));
            pairs.for_each(|(to, from)| *to = *from);
        }
        Ok(distance(pos, change.size(self.size_below()?)).min(buf.len()))
    }

    fn read_at_nowait(&self, _: &mut [u8], _: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    fn size(&self) -> io::Result<u64> {
        let below = self.size_below()?;
        Ok(self.changes.lock().get(&self.path).map_or(below, |change| change.size(below)))
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        let grows = size > self.size()?;
        let mut changes = self.changes.lock();
        let change = changes.entry(self.path.clone()).or_default();
        if grows {
            change.grown_to = size
        } else {
            change.cut_at = Some(size)
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}
