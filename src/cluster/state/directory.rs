//! All replicated directories and files. Only an entry changes them, on the leader and on followers alike.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use oncelog_engine::SortedMap;
use oncelog_engine::log::segments::FileKind;

use crate::cache::chunks::Local;
use crate::checkpoints::manifest::{ListedFile, Manifest};
use crate::journal::format::{BucketPlace, Entry, FileNumber};
use crate::state::file::{Content, ReplicatedFile};
use crate::state::spans::ByteSpans;

pub(crate) type Dir = SortedMap<String, Arc<ReplicatedFile>>;

#[derive(Default)]
pub(crate) struct Directory {
    dirs: SortedMap<String, Dir>,
    files: SortedMap<FileNumber, Arc<ReplicatedFile>>,
    pub(crate) next_file: FileNumber,
}

/// Tells by their names which files of a log will not change.
pub(crate) struct Sealing<'a> {
    /// The offsets of the last segment, and of the one in which the newest snapshot lies.
    active: &'a str,
    of_snapshot: &'a str,
}

/// Offsets in names have one length, so they sort as text.
fn offset_of(name: &str) -> &str {
    name.split_once('.').map_or(name, |(offset, _)| offset)
}

fn is_of_segment_below(name: &str, offset: &str) -> bool {
    let own = offset_of(name);
    own.bytes().all(|byte| byte.is_ascii_digit()) && own < offset && !name.ends_with(FileKind::Snapshot.suffix())
}

impl<'a> Sealing<'a> {
    pub(crate) fn of(files: &'a Dir) -> Self {
        let newest_first = |kind: FileKind| {
            files.keys().rev().filter(move |name| name.ends_with(kind.suffix())).map(|name| offset_of(name))
        };
        let snapshot = newest_first(FileKind::Snapshot).next().unwrap_or_default();
        let active = newest_first(FileKind::Log).next().unwrap_or_default();
        let of_snapshot = newest_first(FileKind::Log).find(|base| *base <= snapshot).unwrap_or_default();
        Self { active, of_snapshot }
    }

    pub(crate) fn is_sealed(&self, name: &str) -> bool {
        is_of_segment_below(name, self.active)
    }

    /// Whether the log can be opened without reading the file.
    pub(crate) fn is_old(&self, name: &str) -> bool {
        is_of_segment_below(name, self.of_snapshot)
    }
}

impl Directory {
    pub(crate) fn of(manifest: Manifest) -> io::Result<Self> {
        let dirs = manifest.dirs.into_iter().map(|dir| (dir, Dir::new())).collect();
        let mut directory = Self { dirs, files: SortedMap::new(), next_file: manifest.next_file };
        for file in manifest.files {
            let size = file.length();
            let ListedFile { path, number, modified_ms, inline, pieces } = file;
            let mut content = Content { size, sent: size, modified_ms, pieces, ..Content::default() };
            content.local.put(0..inline.len() as u64, Local::Memory(inline));
            content.local.shrink_to_fit();
            directory.place(&path, ReplicatedFile::new(number, content))?;
        }
        Ok(directory)
    }

    pub(crate) fn dirs(&self) -> &SortedMap<String, Dir> {
        &self.dirs
    }

    pub(crate) fn file(&self, file: FileNumber) -> Option<&Arc<ReplicatedFile>> {
        self.files.get(&file)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &Arc<ReplicatedFile>> {
        self.files.values()
    }

    pub(crate) fn find(&self, path: &str) -> io::Result<&Arc<ReplicatedFile>> {
        let (dir, name) = path.split_once('/').ok_or(ErrorKind::IsADirectory)?;
        Ok(self.dirs.get(dir).and_then(|dir| dir.get(name)).ok_or(ErrorKind::NotFound)?)
    }

    /// Applies an entry, or fails as a file system would and changes nothing. The bytes of a `Write` must be in the cache
    /// already. An entry for an unknown file is ignored, because a flush or an upload can overlap a removal.
    pub(crate) fn apply(&mut self, entry: &Entry) -> io::Result<()> {
        match entry {
            Entry::CreateDir(dir) if self.dirs.contains_key(dir) => Err(ErrorKind::AlreadyExists.into()),
            Entry::CreateDir(dir) => {
                self.dirs.insert(dir.clone(), Dir::new());
                Ok(())
            }
            Entry::RemoveDir(dir) => {
                self.check_empty(dir)?;
                self.dirs.remove(dir).map(drop).ok_or_else(|| ErrorKind::NotFound.into())
            }
            Entry::Create { file, path, wall_ms } => {
                self.place(path, ReplicatedFile::new(*file, Content { modified_ms: *wall_ms, ..Content::default() }))?;
                self.next_file = self.next_file.max(file + 1);
                Ok(())
            }
            Entry::Rename { from, to } => self.rename(from, to),
            Entry::Remove(path) => self.take(path).map(drop),
            Entry::Write { file, .. }
            | Entry::Truncate { file, .. }
            | Entry::Stored { file, .. }
            | Entry::Paged { file, .. } => {
                self.files.get(file).map_or(Ok(()), |replicated| change(&mut replicated.content.lock(), entry))
            }
            Entry::Rows(_) | Entry::Claim { .. } | Entry::Resign | Entry::Checkpoints(_) => Ok(()),
        }
    }

    /// Takes back what a command has done to the names in a directory.
    pub(crate) fn put_back(&mut self, dir: &str, before: &Dir) {
        let Some(now) = self.dirs.get_mut(dir) else { return };
        for replicated in std::mem::replace(now, before.clone()).values() {
            self.files.remove(&replicated.number);
        }
        self.files.extend(before.values().map(|replicated| (replicated.number, Arc::clone(replicated))));
    }

    fn check_empty(&self, dir: &str) -> io::Result<()> {
        if self.dirs.get(dir).is_none_or(Dir::is_empty) { Ok(()) } else { Err(ErrorKind::DirectoryNotEmpty.into()) }
    }

    fn dir_of<'a>(&mut self, path: &'a str) -> io::Result<(&mut Dir, &'a str)> {
        let (dir, name) = path.split_once('/').filter(|(_, name)| !name.contains('/')).ok_or(ErrorKind::Unsupported)?;
        Ok((self.dirs.get_mut(dir).ok_or(ErrorKind::NotFound)?, name))
    }

    fn place(&mut self, path: &str, replicated: Arc<ReplicatedFile>) -> io::Result<()> {
        let (dir, name) = self.dir_of(path)?;
        if let Some(replaced) = dir.insert(name.to_owned(), Arc::clone(&replicated)) {
            self.files.remove(&replaced.number);
        }
        self.files.insert(replicated.number, replicated);
        Ok(())
    }

    fn take(&mut self, path: &str) -> io::Result<Arc<ReplicatedFile>> {
        let (dir, name) = self.dir_of(path)?;
        let replicated = dir.remove(name).ok_or(ErrorKind::NotFound)?;
        self.files.remove(&replicated.number);
        Ok(replicated)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        if from.contains('/') || to.contains('/') {
            self.dir_of(to)?;
            let replicated = self.take(from)?;
            return self.place(to, replicated);
        }
        if self.dirs.contains_key(from) && from != to {
            self.check_empty(to)?;
        }
        let moved = self.dirs.remove(from).ok_or(ErrorKind::NotFound)?;
        self.dirs.insert(to.to_owned(), moved);
        Ok(())
    }
}

fn change(content: &mut Content, entry: &Entry) -> io::Result<()> {
    let (sent, gap) =
        (content.sent, |at, sent| Err(io::Error::other(format!("byte {at} of a file with {sent} bytes"))));
    if let Entry::Write { at, bytes, wall_ms, .. } = entry {
        if *at != sent {
            return gap(*at, sent);
        }
        content.sent = at + bytes.len() as u64;
        content.modified_ms = *wall_ms;
    } else if let Entry::Stored { used, piece, .. } = entry {
        if used.start > sent {
            return gap(used.start, sent);
        }
        Arc::make_mut(&mut content.pieces).put(used.clone(), BucketPlace::Piece(*piece));
        content.sent = sent.max(used.end);
        content.size = content.size.max(used.end);
        // Eviction frees only chunks.
        let in_memory = content.local.all().first().filter(|span| matches!(span.value, Local::Memory(_)));
        if in_memory.is_some_and(|span| span.range.end == content.size && content.pieces.covers(&span.range)) {
            content.local = ByteSpans::default();
        }
    } else if let Entry::Paged { used, page, .. } = entry {
        if used.end > sent {
            return gap(used.end, sent);
        }
        let pieces = Arc::make_mut(&mut content.pieces);
        pieces.put(used.clone(), BucketPlace::Page(Arc::clone(page)));
        pieces.shrink_to_fit();
    } else if let Entry::Truncate { length, .. } = entry {
        content.truncate(*length);
    }
    Ok(())
}
