//! The leader's [`Disk`]. Directories and the files in them are replicated, and top-level files stay in the cache.
//!
//! A change of a name is sent at once. A flush sends a file's bytes, and does not wait until they are confirmed: the
//! journal keeps the order, and group commit confirms before anything is answered or read.

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oncelog_store::StoreSizes;
use oncelog_store::disk::{Disk, File, FlushRoute, FlushedAppends, TEMPORARY_SUFFIX};
use oncelog_store::names::CHUNKS;

use crate::cache::chunks::as_usize;
use crate::cache::downloads::{Priority, as_io};
use crate::journal::bulk::PendingUploadObject;
use crate::journal::format::Entry;
use crate::journal::writer::LeaderWriter;
use crate::state::file::ReplicatedFile;
use crate::state::replicated_state::ReplicatedState;

pub struct ClusterDisk(Arc<LeaderWriter>);

struct Handle {
    writer: Arc<LeaderWriter>,
    replicated: Arc<ReplicatedFile>,
    /// The path at which it was opened.
    path: String,
    sending: Sending,
}

/// How a flush sends a file's bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sending {
    /// In one entry, so that no index is torn.
    Whole,
    /// In parts. Recovery truncates a segment's torn end, and removes an unfinished file.
    InParts,
    /// Through the bucket, unless they are few.
    Bulk,
}

/// Where a path leads.
enum Place<'a> {
    Cache,
    Dir(&'a str),
    File(&'a str),
}

fn text(path: &Path) -> io::Result<&str> {
    Ok(path.to_str().ok_or(ErrorKind::InvalidFilename)?)
}

impl ClusterDisk {
    pub fn new(writer: Arc<LeaderWriter>) -> Self {
        Self(writer)
    }

    #[cfg(feature = "testing")]
    pub fn sent_bytes(&self, path: &str) -> io::Result<u64> {
        Ok(self.file(path)?.content.lock().sent)
    }

    fn replicated_state(&self) -> &ReplicatedState {
        &self.0.replicated_state
    }

    fn cache(&self) -> &dyn Disk {
        &*self.replicated_state().cache.disk
    }

    fn place<'a>(&self, path: &'a Path) -> io::Result<Place<'a>> {
        Ok(match text(path)? {
            path if path.contains('/') => Place::File(path),
            path if self.replicated_state().state.lock().directory.dirs().contains_key(path) => Place::Dir(path),
            _ => Place::Cache,
        })
    }

    fn file(&self, path: &str) -> io::Result<Arc<ReplicatedFile>> {
        self.replicated_state().state.lock().directory.find(path).cloned()
    }

    fn send(&self, entry: Entry) -> io::Result<()> {
        self.replicated_state().state.lock().send(entry)
    }

    fn handle(&self, replicated: Arc<ReplicatedFile>, path: &str, is_bulk: bool) -> Arc<dyn File> {
        let may_be_torn = path.ends_with(".log") || path.ends_with(TEMPORARY_SUFFIX);
        let sending = match (is_bulk, may_be_torn) {
            (true, _) => Sending::Bulk,
            (false, true) => Sending::InParts,
            (false, false) => Sending::Whole,
        };
        Arc::new(Handle { writer: Arc::clone(&self.0), replicated, path: path.to_owned(), sending })
    }

    fn create_as(&self, path: &Path, is_bulk: bool) -> io::Result<Arc<dyn File>> {
        let path = match self.place(path)? {
            Place::Cache => return self.cache().create(path),
            Place::Dir(path) | Place::File(path) => path,
        };
        let wall_ms = self.replicated_state().setup.timing.now().wall_ms;
        let mut state = self.replicated_state().state.lock();
        let file = state.directory.next_file;
        state.send(Entry::Create { file, path: path.to_owned(), wall_ms })?;
        Ok(self.handle(Arc::clone(state.directory.find(path)?), path, is_bulk))
    }
}

impl Disk for ClusterDisk {
    fn sizes(&self) -> StoreSizes {
        self.cache().sizes()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        match self.place(path)? {
            Place::Cache => self.cache().open(path),
            Place::Dir(path) | Place::File(path) => Ok(self.handle(self.file(path)?, path, false)),
        }
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.create_as(path, false)
    }

    fn create_bulk(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.create_as(path, true)
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn uncached_bytes(&self, path: &Path, range: Range<u64>) -> u64 {
        text(path)
            .and_then(|path| self.file(path))
            .map_or(0, |replicated| self.replicated_state().uncached_bytes(&replicated, &range))
    }

    fn prefetch(&self, path: &Path, range: Range<u64>) {
        if let Ok(replicated) = text(path).and_then(|path| self.file(path)) {
            self.replicated_state().prefetch(&replicated, &range, Priority::Urgent);
        }
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        match self.place(path)? {
            Place::Cache => self.cache().size(path),
            Place::Dir(path) | Place::File(path) => Ok(self.file(path)?.size()),
        }
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        match self.place(path)? {
            Place::Cache => self.cache().modified_ms(path),
            Place::Dir(path) | Place::File(path) => Ok(self.file(path)?.content.lock().modified_ms),
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.place(path)? {
            Place::Cache => self.cache().exists(path),
            Place::Dir(_) => Ok(true),
            Place::File(path) => Ok(self.file(path).is_ok()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        match self.place(from)? {
            Place::Cache => self.cache().rename(from, to),
            Place::Dir(from) | Place::File(from) => {
                self.send(Entry::Rename { from: from.to_owned(), to: text(to)?.to_owned() })
            }
        }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match self.place(path)? {
            Place::Cache => self.cache().remove(path),
            Place::Dir(_) => Err(ErrorKind::IsADirectory.into()),
            Place::File(path) => self.send(Entry::Remove(path.to_owned())),
        }
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        match self.place(path)? {
            Place::Cache | Place::Dir(_) => self.send(Entry::CreateDir(text(path)?.to_owned())),
            Place::File(_) => Err(ErrorKind::Unsupported.into()),
        }
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.send(Entry::RemoveDir(text(path)?.to_owned()))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let dir = text(path)?;
        if !dir.is_empty() {
            let state = self.replicated_state().state.lock();
            return Ok(state.directory.dirs().get(dir).ok_or(ErrorKind::NotFound)?.keys().cloned().collect());
        }
        let mut names = self.cache().list(path)?;
        names.retain(|name| name != CHUNKS);
        names.extend(self.replicated_state().state.lock().directory.dirs().keys().cloned());
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn is_in_place(&self) -> io::Result<bool> {
        self.cache().is_in_place()
    }

    /// Records are refused when the journal nears its limit, or the cache is full of bytes that the bucket lacks.
    fn free_bytes(&self) -> io::Result<u64> {
        let limits = self.replicated_state().setup.limits;
        let kept = self.replicated_state().counters.kept_bytes.load(Ordering::Relaxed);
        Ok(limits.journal_bytes.saturating_sub(self.0.journal_bytes()).min(limits.cache_bytes.saturating_sub(kept)))
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        Ok(self.replicated_state().setup.limits.journal_bytes)
    }
}

impl Handle {
    fn replicated_state(&self) -> &ReplicatedState {
        &self.writer.replicated_state
    }

    fn queued_bytes(&self) -> usize {
        self.replicated_state().state.lock().queue.bytes
    }

    /// How many of the bytes below `end` are not sent.
    fn unsent(&self, end: u64) -> u64 {
        let content = self.replicated.content.lock();
        end.min(content.size).saturating_sub(content.sent)
    }

    /// Sends the next bytes below `end`, and returns whether more may follow.
    fn send_part(&self, end: u64) -> io::Result<bool> {
        let _changing = self.replicated.changing.lock();
        let unsent = self.unsent(end);
        let at = self.replicated.content.lock().sent;
        if unsent == 0 {
            return Ok(false);
        }
        let file = self.replicated.number;
        let length = if self.sending == Sending::Whole {
            unsent
        } else {
            unsent.min(self.replicated_state().sizes().part_bytes)
        };
        let mut bytes = vec![0; as_usize(length)];
        self.replicated_state().read(&self.replicated, &mut bytes, at)?;
        let wall_ms = self.replicated_state().setup.timing.now().wall_ms;
        let mut state = self.replicated_state().state.lock();
        if state.directory.file(file).is_none() {
            return Ok(false);
        }
        state.send(Entry::Write { file, at, bytes: bytes.into(), wall_ms }).map(|()| length < unsent)
    }
}

impl File for Handle {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        self.replicated.append(&self.replicated_state().cache, parts, pos)
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        self.replicated_state().read_at(&self.replicated, buf, pos)
    }

    fn read_at_nowait(&self, buf: &mut [u8], pos: u64) -> io::Result<Option<usize>> {
        self.replicated_state().read_at_nowait(&self.replicated, buf, pos)
    }

    fn supports_nowait(&self) -> bool {
        self.replicated_state().cache.probe.supports_nowait()
    }

    fn send_to(&self, socket: BorrowedFd<'_>, pos: u64, len: usize) -> io::Result<usize> {
        self.replicated_state().send_to(&self.replicated, socket, pos, len)
    }

    fn device_reads(&self) -> Option<u64> {
        self.replicated_state().cache.probe.device_reads()
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.replicated.size())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let _changing = self.replicated.changing.lock();
        let file = self.replicated.number;
        if length > self.replicated.size() {
            return Err(ErrorKind::Unsupported.into());
        }
        let mut state = self.replicated_state().state.lock();
        let sent = self.replicated.content.lock().sent;
        if length < sent {
            state.send(Entry::Truncate { file, length })?;
        }
        self.replicated.content.lock().truncate(length);
        Ok(())
    }

    /// Waits for the database only while the queue is longer than a frame.
    fn sync_data(&self) -> io::Result<()> {
        let end = self.replicated.size();
        while self.sending == Sending::Bulk && self.unsent(end) > self.replicated_state().sizes().part_bytes {
            let Some(pack) = PendingUploadObject::of_rewritten(&self.writer, self.replicated.number)? else {
                return Ok(());
            };
            pack.upload()?;
        }
        while self.unsent(end) > 0 {
            if self.queued_bytes() > self.replicated_state().sizes().frame_bytes {
                self.writer.confirm().map_err(|error| as_io(&error))?;
            }
            if !self.send_part(end)? {
                break;
            }
        }
        Ok(())
    }

    fn send(&self, end: u64) -> io::Result<bool> {
        let has_room = self.queued_bytes() <= 2 * self.replicated_state().sizes().frame_bytes;
        while has_room && self.send_part(end)? {}
        Ok(has_room)
    }

    fn flush_route(&self, end: u64, appends: FlushedAppends) -> FlushRoute {
        match self.sending {
            _ if self.unsent(end) == 0 => FlushRoute::Sent,
            Sending::InParts if self.writer.prefers_upload(&self.replicated, &self.path, appends) => {
                let lifetime = self.writer.lifetime_at(&self.path);
                self.replicated.content.lock().lifetime = lifetime;
                FlushRoute::Upload(self.replicated.number)
            }
            Sending::InParts | Sending::Whole | Sending::Bulk => FlushRoute::Sync,
        }
    }

    /// A cache is never older than its process, so it holds nothing that a failed flush has lost.
    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}
