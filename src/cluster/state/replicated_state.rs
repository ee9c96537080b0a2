//! A broker's copy of the cluster's state: the directory, the replica of `meta.db`, and the cache of both.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use parking_lot::Mutex;

use oncelog_engine::Now;
use oncelog_engine::coordinator::recover::LoadedRows;
use oncelog_engine::log::Incarnations;
use oncelog_store::meta::MetaReplica;
use oncelog_store::names::META;
use oncelog_store::{StoreError, parallel};

use crate::ClusterSizes;
use crate::cache::chunks::{Cache, as_usize};
use crate::cache::downloads::Downloads;
use crate::cache::view::is_segment;
use crate::checkpoints::layers::{Key, decode_records};
use crate::checkpoints::manifest::Manifest;
use crate::checkpoints::tails::Deletion;
use crate::journal::format::{BucketPlace, Entry, RetainedCheckpoint, check_format};
use crate::journal::queue::Queue;
use crate::members::BrokerContact;
use crate::services::backend::Unavailable;
use crate::services::bucket::Bucket;
use crate::services::witness::Witness;
use crate::state::directory::Directory;
use crate::state::file::ReplicatedFile;
use crate::state::notes::{PossibleLoss, TakeoverDoubt};
use crate::state::spans::ByteSpans;
use crate::state::unconfirmed::Unconfirmed;
use crate::{ClusterLimits, ClusterSetup};

/// The locks are taken in the order `replica`, `state`.
pub struct ReplicatedState {
    pub(crate) setup: ClusterSetup,
    pub(crate) bucket: Bucket,
    pub(crate) cache: Arc<Cache>,
    pub(crate) downloads: Downloads,
    pub(crate) replica: Mutex<MetaReplica>,
    /// Never held during I/O.
    pub(crate) state: Mutex<LockedState>,
    pub(crate) witness: Mutex<Witness>,
    pub(crate) counters: Counters,
}

#[derive(Default)]
pub(crate) struct LockedState {
    /// The format that the cluster writes.
    pub(crate) format: u8,
    pub(crate) directory: Directory,
    /// The commits that the replica lacks.
    unfolded: Vec<Vec<u8>>,
    pub(crate) unfolded_bytes: usize,
    /// How many of them are before a checkpoint's cut that waits to be confirmed.
    before_cut: Option<usize>,
    /// A follower folds them after each checkpoint, however few they are, so that its replica keeps no deleted row.
    has_followed_checkpoint: bool,
    /// From format 2 on, this may have only the newest.
    pub(crate) checkpoints: Vec<RetainedCheckpoint>,
    /// The newest one that this broker has applied or formed.
    pub(crate) last_deletion: Option<Deletion>,
    /// The files with the ends of the pieces that a follower has learned of since it last [tidied](ReplicatedState::tidy).
    new_pieces: Vec<(Arc<ReplicatedFile>, u64)>,
    /// The leader's entries that are in no frame yet. They are queued under the same lock as they are applied.
    pub(crate) queue: Queue,
    pub(crate) unconfirmed: Unconfirmed,
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) misses: AtomicU64,
    pub(crate) lost_pieces: AtomicU64,
    pub(crate) resent_frames: AtomicU64,
    /// The cached bytes after the last eviction, if it could not free enough.
    pub(crate) kept_bytes: AtomicU64,
    /// How many followed entries may have changed which segments a log has, or have truncated a file.
    pub(crate) reshapes: AtomicU64,
    /// Whether an entry could not be applied, through no fault of this machine.
    has_bad_entry: AtomicBool,
    /// The times of this leader's last sign and of the state that it has rescued, or 0.
    pub(crate) sign_wall_ms: AtomicI64,
    pub(crate) rescue_wall_ms: AtomicI64,
}

/// What a replicated state can tell without I/O.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateCounts {
    pub cache_bytes: u64,
    /// Reads that needed a download.
    pub misses: u64,
    pub waiting_downloads: u64,
    /// The size of the pages of pieces that are in memory.
    pub page_bytes: u64,
    /// Downloads that found their object missing or wrong.
    pub lost_pieces: u64,
    pub unreadable_objects: usize,
    /// Confirmed frames that the database had lost, and that were appended again.
    pub resent_frames: u64,
    pub last_checkpoint: Option<RetainedCheckpoint>,
    /// When this leader last gave a sign of life.
    pub sign_wall_ms: Option<i64>,
    /// The time of the last state that this leader has saved without its database.
    pub rescue_wall_ms: Option<i64>,
}

impl LockedState {
    /// Changes nothing if it fails.
    pub(crate) fn apply(&mut self, entry: &Entry) -> std::io::Result<()> {
        if let Entry::Rows(commit) = entry {
            self.unfolded_bytes += commit.len();
            self.unfolded.push(commit.clone());
        } else if let Entry::Checkpoints(list) = entry {
            self.checkpoints.clone_from(list);
        } else if let Entry::Claim { format, .. } = entry {
            self.format = *format;
        }
        self.directory.apply(entry)
    }

    /// Takes all that the replica may get. On a follower, every commit is confirmed.
    pub(crate) fn take_confirmed_commits(&mut self) -> Vec<Vec<u8>> {
        self.take_commits(self.unfolded.len().saturating_sub(self.unconfirmed.commits))
    }

    /// Keeps [`ReplicatedState::tidy`] from folding, so that the replica can be brought to exactly this point later.
    pub(crate) fn mark_cut(&mut self) {
        self.before_cut = Some(self.unfolded.len());
    }

    /// Returns `None` if somebody else has needed the replica since the cut.
    pub(crate) fn take_commits_of_cut(&mut self) -> Option<Vec<Vec<u8>>> {
        self.before_cut.map(|count| self.take_commits(count))
    }

    fn take_commits(&mut self, count: usize) -> Vec<Vec<u8>> {
        self.before_cut = None;
        self.has_followed_checkpoint = false;
        let commits: Vec<Vec<u8>> = self.unfolded.drain(..count).collect();
        self.unfolded_bytes -= commits.iter().map(Vec::len).sum::<usize>();
        commits
    }
}

impl ReplicatedState {
    /// Starts from a checkpoint, or from nothing. Of the checkpoint's bytes only `meta.db` is downloaded.
    pub(crate) fn load(setup: ClusterSetup, bucket: Bucket, manifest: Option<Manifest>) -> Result<Self, StoreError> {
        let (replica, state) = match manifest {
            None => (
                MetaReplica::create(&setup.cache_root)?,
                LockedState { format: setup.format, ..LockedState::default() },
            ),
            Some(mut manifest) => {
                let format = manifest.format;
                check_format("the newest checkpoint", format, setup.format)?;
                download_meta(&setup, &bucket, &manifest)?;
                let checkpoints = std::mem::take(&mut manifest.checkpoints);
                let directory = Directory::of(manifest);
                let directory =
                    directory.map_err(|error| StoreError::damaged(format!("the newest manifest: {error}")))?;
                (
                    MetaReplica::open(&setup.cache_root)?,
                    LockedState { format, directory, checkpoints, ..LockedState::default() },
                )
            }
        };
        let cache = Cache::create(Arc::clone(&setup.cache), setup.sizes)?;
        let replica = Mutex::new(replica);
        let state = Mutex::new(state);
        Ok(Self {
            setup,
            bucket,
            cache,
            downloads: Downloads::default(),
            replica,
            state,
            witness: Mutex::default(),
            counters: Counters::default(),
        })
    }

    /// Applies an entry of another writer.
    pub(crate) fn follow(&self, entry: &Entry) -> Result<(), StoreError> {
        let broken = |error: std::io::Error| {
            if self.cache.check().is_ok() && matches!(StoreError::from_write("", &error), StoreError::Broken(_)) {
                self.counters.has_bad_entry.store(true, Ordering::Relaxed);
            }
            StoreError::Broken(format!("an entry of the cluster's journal cannot be applied: {error}"))
        };
        if let Entry::Write { file, at, bytes, .. } = entry {
            let replicated = self.state.lock().directory.file(*file).cloned();
            match replicated {
                // It follows the piece of a bulk append, which a reader or a take-over will need.
                Some(replicated) if bytes.is_empty() => self.state.lock().new_pieces.push((replicated, *at)),
                Some(replicated) => replicated.append(&self.cache, &[IoSlice::new(bytes)], *at).map_err(broken)?,
                None => {}
            }
        }
        // A broker also follows the entry of the checkpoint from which it has started.
        if matches!(entry, Entry::Checkpoints(list) if list.last().map(|it| it.at) != self.last_checkpoint_at()) {
            self.bucket.faulty.clear();
            self.state.lock().has_followed_checkpoint = true;
        }
        self.counters.reshapes.fetch_add(reshapes(entry).into(), Ordering::Relaxed);
        self.state.lock().apply(entry).map_err(broken)
    }

    /// Whether the journal has an entry at which every broker fails, as this one has.
    pub(crate) fn has_met_a_bad_entry(&self) -> bool {
        self.counters.has_bad_entry.load(Ordering::Relaxed) || self.replica.lock().has_met_a_bad_commit()
    }

    /// Folds commits into the replica, evicts chunks and removes unused ones, as far as each is due. Call it often.
    pub fn tidy(&self) -> Result<(), StoreError> {
        let new_pieces = std::mem::take(&mut self.state.lock().new_pieces);
        self.read_new_pieces(&new_pieces);
        // A checkpoint that has the replica folds them itself.
        if let Some(mut replica) = self.replica.try_lock() {
            let mut state = self.state.lock();
            let is_due = state.unfolded_bytes >= self.sizes().fold_bytes || state.has_followed_checkpoint;
            let commits =
                if is_due && state.before_cut.is_none() { state.take_confirmed_commits() } else { Vec::new() };
            drop(state);
            replica.apply(&commits)?;
        }
        self.evict();
        self.cache.check()
    }

    /// Where the bucket has each file.
    pub(crate) fn places(&self) -> Vec<Arc<ByteSpans<BucketPlace>>> {
        self.state.lock().directory.files().map(|file| Arc::clone(&file.content.lock().pieces)).collect()
    }

    /// Runs `read` on the replica with all confirmed commits in it.
    pub(crate) fn with_replica<T>(
        &self,
        read: impl FnOnce(&MetaReplica) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut replica = self.replica.lock();
        let commits = self.state.lock().take_confirmed_commits();
        replica.apply(&commits)?;
        read(&replica)
    }

    /// Returns all rows as far as they are confirmed.
    pub fn rows(&self) -> Result<LoadedRows, StoreError> {
        self.with_replica(MetaReplica::load)
    }

    /// Returns the rows of topics and partitions, and the incarnations that a take-over would have.
    pub fn logs(&self) -> Result<(LoadedRows, Incarnations), StoreError> {
        self.with_replica(|replica| replica.logs(self.now().wall_ms))
    }

    /// That of the last leader.
    pub fn incarnation(&self) -> Result<i32, StoreError> {
        self.with_replica(MetaReplica::leaders_incarnation)
    }

    /// Reads all that is cached, and fails with `Broken` if the local disk has changed any of it.
    pub fn verify_cache(&self) -> Result<(), StoreError> {
        let files: Vec<_> =
            self.state.lock().directory.dirs().values().flat_map(|files| files.values().cloned()).collect();
        let mut bytes = Vec::new();
        for replicated in files {
            let ranges: Vec<_> = replicated.content.lock().local.all().iter().map(|span| span.range.clone()).collect();
            // Only one chunk is held at a time, so that eviction can go on.
            for range in ranges {
                let held = replicated.content.lock().local.part(&range);
                for span in held.all() {
                    bytes.clear();
                    let verified = span.value.read_verified(&span.range, &mut bytes);
                    self.cache.check()?;
                    verified.map_err(|error| StoreError::from_read("the cache in data_dir", &error))?;
                }
            }
        }
        Ok(())
    }

    /// Names the objects that are missing, wrong or unreadable, in a few sentences.
    pub fn faulty_objects(&self) -> Vec<String> {
        self.bucket.faulty.sentences()
    }

    /// Whether one of them waits for a checkpoint.
    pub fn has_new_faulty_objects(&self) -> bool {
        self.bucket.faulty.has_new()
    }

    /// Lists the unreadable objects in the bucket, unless they are `listed` already. See [`Bucket::still_unreadable`].
    pub fn list_unreadable(&self, listed: &mut Vec<String>) -> Result<(), Unavailable> {
        let objects = self.bucket.faulty.first_unreadable();
        if objects.iter().any(|(name, _)| !listed.contains(name)) {
            self.witnessed(&|| self.bucket.put_unreadable_list(&objects))?;
            *listed = objects.into_iter().map(|(name, _)| name).collect();
        }
        Ok(())
    }

    /// Whether the cache is full of bytes that the bucket lacks.
    pub fn is_cache_full(&self) -> bool {
        self.counters.kept_bytes.load(Ordering::Relaxed) > 0
    }

    pub fn cluster_id(&self) -> &str {
        self.bucket.id()
    }

    pub fn format(&self) -> u8 {
        self.state.lock().format
    }

    /// Whether a leader has yet to fence the clients and leave the gaps of a restore.
    pub fn is_marked_restored(&self) -> bool {
        self.state.lock().directory.dirs().contains_key(oncelog_store::names::RESTORED)
    }

    /// Whether some log may still lack its gap. The notes of a restore outlast its mark if a log could not be loaded.
    pub fn has_loss_notes(&self) -> bool {
        self.state.lock().directory.dirs().contains_key(oncelog_store::names::LOSS_NOTES)
    }

    /// Returns `None` once it is no longer reported.
    pub fn possible_loss(&self) -> Option<PossibleLoss> {
        let noted = self.state.lock().directory.possible_loss();
        noted.filter(|loss| loss.is_reported_at(self.now().wall_ms))
    }

    /// The cluster's last take-over in doubt.
    pub fn doubt(&self) -> Option<TakeoverDoubt> {
        self.state.lock().directory.doubt()
    }

    pub fn node_id(&self) -> i32 {
        self.setup.node
    }

    /// The random number that marks the frames of this process.
    pub fn writer_id(&self) -> i64 {
        self.setup.writer
    }

    /// `None` for a command.
    pub fn contact(&self) -> Option<&BrokerContact> {
        self.setup.contact.as_ref()
    }

    pub fn sizes(&self) -> &ClusterSizes {
        &self.setup.sizes
    }

    pub fn limits(&self) -> ClusterLimits {
        self.setup.limits
    }

    /// Applies `work` to all items side by side.
    pub(crate) fn in_parallel<T: Send, R: Send>(&self, items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
        parallel::map(self.setup.cache.sizes().threads, items, work)
    }

    pub fn now(&self) -> Now {
        self.setup.timing.now()
    }

    pub fn pause(&self, ms: u64) {
        self.setup.timing.pause(ms);
    }

    pub fn counts(&self) -> StateCounts {
        let Counters { misses, lost_pieces, resent_frames, .. } = &self.counters;
        let [misses, lost_pieces, resent_frames] =
            [misses, lost_pieces, resent_frames].map(|it| it.load(Ordering::Relaxed));
        let last_checkpoint = self.state.lock().checkpoints.last().copied();
        let time = |wall_ms: &AtomicI64| Some(wall_ms.load(Ordering::Relaxed)).filter(|wall_ms| *wall_ms != 0);
        StateCounts {
            cache_bytes: self.cache.bytes(),
            misses,
            waiting_downloads: self.downloads.waiting(),
            page_bytes: self.downloads.page_bytes(),
            lost_pieces,
            unreadable_objects: self.bucket.faulty.count_unreadable(),
            resent_frames,
            last_checkpoint,
            sign_wall_ms: time(&self.counters.sign_wall_ms),
            rescue_wall_ms: time(&self.counters.rescue_wall_ms),
        }
    }
}

fn reshapes(entry: &Entry) -> bool {
    match entry {
        Entry::Create { path, .. } | Entry::Remove(path) => is_segment(path),
        Entry::Rename { from, to } => is_segment(from) || is_segment(to) || !from.contains('/'),
        Entry::Truncate { .. } => true,
        Entry::CreateDir(_)
        | Entry::RemoveDir(_)
        | Entry::Write { .. }
        | Entry::Stored { .. }
        | Entry::Paged { .. }
        | Entry::Rows(_)
        | Entry::Claim { .. }
        | Entry::Resign
        | Entry::Checkpoints(_) => false,
    }
}

fn download_meta(setup: &ClusterSetup, bucket: &Bucket, manifest: &Manifest) -> Result<(), StoreError> {
    let broken = |error| StoreError::Broken(format!("the cache in data_dir: {error}"));
    let file = setup.cache.create(Path::new(META)).map_err(broken)?;
    manifest.meta.all().iter().try_for_each(|span| {
        let used = as_usize(span.range.start - span.value.at)..as_usize(span.range.end - span.value.at);
        file.write_at(&[IoSlice::new(&bucket.piece(&span.value)?.slice(used))], span.range.start).map_err(broken)
    })?;
    for page in &manifest.meta_layers.pages {
        let bytes = bucket.page(page)?;
        let undecodable =
            || StoreError::damaged(format!("object {} is no layer", bucket.data_name(&page.piece.object)));
        for (key, block) in decode_records(&bytes).ok_or_else(undecodable)? {
            let Key::Block(at) = key else { return Err(undecodable()) };
            // The file may have been longer when this layer was written.
            let room = as_usize(manifest.meta_layers.bytes.saturating_sub(at));
            if let Some(block) = block.filter(|_| room > 0) {
                file.write_at(&[IoSlice::new(block.split_at(room.min(block.len())).0)], at).map_err(broken)?;
            }
        }
    }
    Ok(())
}
