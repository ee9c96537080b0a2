//! The [`Disk`] on which a command repairs logs: a replicated state's files, with zeros for the bytes that the bucket has lost.
//!
//! No journal gets the changes. They count only once a manifest of the replicated state is written.

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use oncelog_engine::{SortedMap, SortedSet};
use oncelog_store::disk::{Disk, File};
use oncelog_store::{StoreError, StoreSizes};

use crate::cache::chunks::{Local, as_usize};
use crate::cache::downloads::{Priority, as_io};
use crate::checkpoints::cut::{Origin, Part, unreadable, upload};
use crate::checkpoints::packing::new_ranges;
use crate::journal::format::{BucketPlace, Entry, FileNumber, ObjectName};
use crate::state::file::{ByteLocation, ReplicatedFile, Uncached};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, ByteSpans, intersection, length};

#[derive(Clone)]
pub(super) struct RepairDisk(Arc<Shared>);

struct Shared {
    replicated_state: Arc<ReplicatedState>,
    /// The ranges that are known to be lost.
    lost: Mutex<SortedMap<FileNumber, ByteSpans<()>>>,
    next_name: Mutex<ObjectName>,
}

struct Handle {
    disk: RepairDisk,
    replicated: Arc<ReplicatedFile>,
}

fn text(path: &Path) -> io::Result<&str> {
    Ok(path.to_str().ok_or(ErrorKind::InvalidFilename)?)
}

/// Gives `None` for bytes that are missing or wrong. Unreadable ones stay an error.
fn unless_lost<T>(read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match read {
        Err(StoreError::Damaged(damage)) if !damage.is_failed_read() => Ok(None),
        read => read.map(Some),
    }
}

/// Finding and reading lost bytes.
impl RepairDisk {
    /// Its uploads get the names from `first` on.
    pub(super) fn new(replicated_state: Arc<ReplicatedState>, first: ObjectName) -> Self {
        Self(Arc::new(Shared { replicated_state, lost: Mutex::default(), next_name: Mutex::new(first) }))
    }

    pub(super) fn replicated_state(&self) -> &Arc<ReplicatedState> {
        &self.0.replicated_state
    }

    pub(super) fn has_lost(&self, replicated: &ReplicatedFile) -> bool {
        self.0.lost.lock().contains_key(&replicated.number)
    }

    fn note_lost(&self, replicated: &ReplicatedFile, range: &Range<u64>) {
        let uncached = replicated.content.lock().local.gaps(range);
        for range in uncached {
            self.0.lost.lock().entry(replicated.number).or_default().put(range, ());
        }
    }

    /// Notes the ranges of the file that are in these objects. It downloads only pages.
    pub(super) fn note_missing(
        &self,
        replicated: &ReplicatedFile,
        missing: &SortedSet<ObjectName>,
    ) -> Result<(), StoreError> {
        let places = Arc::clone(&replicated.content.lock().pieces);
        for span in places.all().iter().filter(|span| span.value.may_need(missing)) {
            let Some(pieces) = unless_lost(self.replicated_state().bucket.pieces_of(std::slice::from_ref(span)))?
            else {
                self.note_lost(replicated, &span.range);
                continue;
            };
            for piece in pieces.iter().filter(|piece| missing.contains(&piece.value.object)) {
                self.note_lost(replicated, &piece.range);
            }
        }
        Ok(())
    }

    /// Downloads the whole file, which notes the ranges in wrong objects too.
    pub(super) fn read_through(&self, replicated: &Arc<ReplicatedFile>) -> Result<(), StoreError> {
        let mut pos = 0;
        while let Some(span) = self.bytes_at(replicated, pos)? {
            pos = span.range.end;
        }
        Ok(())
    }

    /// Returns the bytes from `pos` on, which are `None` if they are lost. Returns nothing at the file's end.
    fn bytes_at(
        &self,
        replicated: &Arc<ReplicatedFile>,
        pos: u64,
    ) -> Result<Option<ByteSpan<Option<Local>>>, StoreError> {
        let replicated_state = self.replicated_state();
        let from_here = |end, value| Ok(Some(ByteSpan { range: pos..end, value }));
        if let Some(lost) = self.0.lost.lock().get(&replicated.number).and_then(|lost| lost.find(pos)) {
            return from_here(lost.range.end, None);
        }
        let (place, truncations) = match replicated.locate(pos).map_err(unreadable)? {
            ByteLocation::Local(local, end) => return from_here(end, Some(local)),
            ByteLocation::Bucket(place, truncations) => (place, truncations),
            ByteLocation::End => return Ok(None),
        };
        let piece = match &place.value {
            BucketPlace::Piece(piece) => Some(ByteSpan { range: place.range.clone(), value: *piece }),
            BucketPlace::Page(page) => {
                unless_lost(replicated_state.load_page(page, Priority::Sequential))?.and_then(|pieces| {
                    pieces
                        .find(pos)
                        .map(|it| ByteSpan { range: intersection(&it.range, &place.range), value: it.value })
                })
            }
        };
        let used = piece.as_ref().map_or(place.range, |piece| piece.range.clone());
        if let Some(ByteSpan { value: piece, .. }) = piece {
            replicated_state.evict();
            let uncached = Uncached { replicated: Arc::clone(replicated), piece, used: used.clone(), truncations };
            if let Some(chunk) = unless_lost(replicated_state.download(uncached, Priority::Sequential))? {
                return from_here(used.end, Some(Local::Chunk(chunk)));
            }
        }
        self.note_lost(replicated, &used);
        self.bytes_at(replicated, pos)
    }
}

/// Writing.
impl RepairDisk {
    pub(super) fn next_name(&self) -> ObjectName {
        let mut next = self.0.next_name.lock();
        let name = *next;
        next.counter += 1;
        name
    }

    /// Replaces the lost ranges by real zeros, as the repair has seen them, so that the file names no lost object.
    pub(super) fn write_zeros(&self, replicated: &ReplicatedFile) -> Result<(), StoreError> {
        let replicated_state = self.replicated_state();
        let step = replicated_state.sizes().chunk_bytes;
        let lost = self.0.lost.lock().remove(&replicated.number).unwrap_or_default();
        for ByteSpan { range, .. } in lost.within(&(0..replicated.size())) {
            for start in range.clone().step_by(as_usize(step)) {
                let range = start..range.end.min(start + step);
                let zeros = vec![0; as_usize(length(&range))];
                let chunk = replicated_state.cache.chunk(start, &[IoSlice::new(&zeros)]).map_err(unreadable)?;
                let mut content = replicated.content.lock();
                Arc::make_mut(&mut content.pieces).remove(range.clone());
                content.local.put(range, Local::Chunk(chunk));
                drop(content);
                self.store(replicated, replicated_state.sizes().object_bytes)?;
            }
        }
        Ok(())
    }

    /// Uploads what the bucket lacks of the file once that is this much, so that a large segment needs no room in the cache.
    fn store(&self, replicated: &ReplicatedFile, least_bytes: u64) -> Result<(), StoreError> {
        let replicated_state = self.replicated_state();
        let content = replicated.content.lock();
        if content.pieces.gaps(&(0..content.sent)).iter().map(length).sum::<u64>() < least_bytes {
            return Ok(());
        }
        let part = |range| Part { file: None, from: Origin::Held(content.local.part(&range)), range };
        let parts: Vec<Part> = new_ranges(&content, replicated_state.sizes()).into_iter().map(part).collect();
        drop(content);
        for part in parts {
            for (_, piece) in upload(replicated_state, self.next_name(), &[part])? {
                self.apply(&Entry::Stored { file: replicated.number, used: piece.range(), piece })
                    .map_err(unreadable)?;
            }
        }
        replicated_state.evict();
        Ok(())
    }

    fn apply(&self, entry: &Entry) -> io::Result<()> {
        self.replicated_state().state.lock().apply(entry)
    }

    fn file(&self, path: &Path) -> io::Result<Arc<ReplicatedFile>> {
        self.replicated_state().state.lock().directory.find(text(path)?).cloned()
    }
}

impl Disk for RepairDisk {
    fn sizes(&self) -> StoreSizes {
        self.replicated_state().cache.disk.sizes()
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Handle { disk: self.clone(), replicated: self.file(path)? }))
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = self.replicated_state().state.lock().directory.next_file;
        self.apply(&Entry::Create {
            file,
            path: text(path)?.to_owned(),
            wall_ms: self.replicated_state().now().wall_ms,
        })?;
        self.open(path)
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        Ok(self.file(path)?.size())
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        Ok(self.file(path)?.content.lock().modified_ms)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let is_dir = self.replicated_state().state.lock().directory.dirs().contains_key(text(path)?);
        Ok(is_dir || self.file(path).is_ok())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.apply(&Entry::Rename { from: text(from)?.to_owned(), to: text(to)?.to_owned() })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.apply(&Entry::Remove(text(path)?.to_owned()))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.apply(&Entry::CreateDir(text(path)?.to_owned()))
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.apply(&Entry::RemoveDir(text(path)?.to_owned()))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let state = self.replicated_state().state.lock();
        Ok(state.directory.dirs().get(text(path)?).ok_or(ErrorKind::NotFound)?.keys().cloned().collect())
    }

    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl File for Handle {
    fn write_at(&self, parts: &[IoSlice<'_>], pos: u64) -> io::Result<()> {
        let replicated_state = self.disk.replicated_state();
        self.replicated.append(&replicated_state.cache, parts, pos)?;
        let mut content = self.replicated.content.lock();
        content.sent = content.size;
        drop(content);
        self.disk.store(&self.replicated, replicated_state.sizes().object_bytes).map_err(|error| as_io(&error))
    }

    fn read_at(&self, buf: &mut [u8], pos: u64) -> io::Result<usize> {
        let mut filled = 0;
        while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let at = pos.saturating_add(filled as u64);
            let found = self.disk.bytes_at(&self.replicated, at).map_err(|error| as_io(&error))?;
            let Some(ByteSpan { range, value }) = found else { break };
            let part = rest.split_at_mut(rest.len().min(as_usize(length(&range)))).0;
            match value {
                Some(local) => local.read(part, at)?,
                None => part.fill(0),
            }
            filled += part.len();
        }
        Ok(filled)
    }

    fn is_verified(&self, bytes: &Range<u64>) -> bool {
        let lost = self.disk.0.lost.lock();
        lost.get(&self.replicated.number).is_none_or(|lost| lost.within(bytes).next().is_none())
    }

    fn read_at_nowait(&self, _buf: &mut [u8], _pos: u64) -> io::Result<Option<usize>> {
        Ok(None)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.replicated.size())
    }

    /// A repair replaces files, so that a failed one can be taken back.
    fn truncate(&self, _length: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk
            .store(&self.replicated, self.disk.replicated_state().sizes().part_bytes)
            .map_err(|error| as_io(&error))
    }

    fn drop_cache(&self) -> io::Result<()> {
        Ok(())
    }
}
