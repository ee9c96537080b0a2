//! Writes a cluster's state as the files of a single node. It only reads the database and the bucket, so brokers may run.
//!
//! The state is a prefix of the journal, which a single node opens as it does its own files after a power cut.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use oncelog_store::StoreError;
use oncelog_store::disk::{DeniedFileUsers, Disk, File};
use oncelog_store::meta::MetaReplica;
use oncelog_store::names::{DAMAGE_DIR, LOSS_NOTES, META};

use crate::cache::chunks::as_usize;
use crate::cache::downloads::Priority;
use crate::checkpoints::cut::Origin;
use crate::journal::evidence::JournalEvidence;
use crate::journal::follower::JournalFollower;
use crate::restore::choice::choose;
use crate::restore::database::find_bucket;
use crate::restore::refused;
use crate::services::backend::HaltReason;
use crate::services::bucket::Bucket;
use crate::state::file::{ByteLocation, ReplicatedFile, read_held};
use crate::state::replicated_state::ReplicatedState;
use crate::state::spans::{ByteSpan, ByteSpans, length};
use crate::{ClusterSetup, CommandProgress};

/// Pieces are downloaded side by side, and are in memory meanwhile: this many, or as many as fill so many objects.
const DOWNLOADS: usize = 64;
const DOWNLOADED_OBJECTS: u64 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportedBackup {
    pub cluster_id: String,
    /// The time whose state the files hold.
    pub wall_ms: i64,
    /// The files that were written, and not flushed. All but `meta.db` have the form `directory/name`.
    pub paths: Vec<String>,
}

/// Writes all that was acknowledged before the call into the empty directory `to`, or else the last saved state up to
/// `at_wall_ms`, for which the bucket alone is enough. It fails if an object is gone.
pub fn export(
    setup: &ClusterSetup,
    at_wall_ms: Option<i64>,
    to: &dyn Disk,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<ExportedBackup, StoreError> {
    let (replicated_state, wall_ms) = match at_wall_ms {
        Some(at_wall_ms) => at_checkpoint(setup, at_wall_ms)?,
        None => at_present(setup, progress)?,
    };
    replicated_state.with_replica(MetaReplica::verify)?;
    let unwritten = |error| StoreError::from_write("the export", &error);
    copy_meta(setup, to).map_err(unwritten)?;

    let state = replicated_state.state.lock();
    let mut files = Vec::new();
    for (dir, names) in state
        .directory
        .dirs()
        .iter()
        .filter(|(dir, names)| ![DAMAGE_DIR, LOSS_NOTES].contains(&dir.as_str()) && !names.is_empty())
    {
        to.create_dir(Path::new(dir)).map_err(unwritten)?;
        files.extend(names.iter().map(|(name, replicated)| (format!("{dir}/{name}"), Arc::clone(replicated))));
    }
    drop(state);
    let total = files.iter().map(|(_, replicated)| replicated.size()).sum();
    let mut done = 0;
    let mut next = Vec::new();
    let mut copy_next = |next: &mut Vec<Part>| {
        progress(CommandProgress::Bytes { doing: "downloading", done, total });
        done += next.iter().map(|part| length(&part.range)).sum::<u64>();
        replicated_state
            .in_parallel(std::mem::take(next), |part| part.copy(&replicated_state.bucket))
            .into_iter()
            .collect::<Result<(), _>>()
    };
    for (path, replicated) in &files {
        let file = to.create(Path::new(path)).map_err(unwritten)?;
        let mut at = 0;
        while let Some(part) =
            Part::at(&replicated_state, replicated, at, &file).map_err(|error| StoreError::from_read(path, &error))?
        {
            at = part.range.end;
            next.push(part);
            let bytes: u64 = next.iter().map(|part| length(&part.range)).sum();
            if next.len() == DOWNLOADS || bytes >= DOWNLOADED_OBJECTS * setup.sizes.object_bytes {
                copy_next(&mut next)?;
            }
        }
    }
    copy_next(&mut next)?;
    progress(CommandProgress::Bytes { doing: "downloading", done: total, total });
    let paths = std::iter::once(META.to_owned()).chain(files.into_iter().map(|(path, _)| path)).collect();
    Ok(ExportedBackup { cluster_id: replicated_state.cluster_id().to_owned(), wall_ms, paths })
}

fn at_checkpoint(setup: &ClusterSetup, at_wall_ms: i64) -> Result<(Arc<ReplicatedState>, i64), StoreError> {
    let bucket = find_bucket(&setup.objects, None)?.used_by(setup);
    let (moment, manifest) = choose(&bucket, at_wall_ms)?;
    Ok((Arc::new(moment.load(setup, &bucket, manifest)?), moment.wall_ms))
}

/// A follower's repair would write to the database, so the first error ends this.
fn at_present(
    setup: &ClusterSetup,
    progress: &dyn Fn(CommandProgress<'_>),
) -> Result<(Arc<ReplicatedState>, i64), StoreError> {
    let mut journal = (setup.connect)();
    let Some(identity) = journal.identity()? else {
        return refused("the database holds no cluster: check cluster.database, or choose a checkpoint with --at");
    };
    if identity.halted == Some(HaltReason::Draft) {
        return refused(HaltReason::Draft.advice());
    }
    let evidence = JournalEvidence::read(&Bucket::of(setup, &identity.id))?;
    let wall_ms = setup.timing.now().wall_ms;
    let last = journal.bounds()?.last.number;
    if let Some(behind) = evidence.compare(&mut *journal)?.filter(|_| identity.halted.is_none()) {
        return refused(format!("{behind}. An export with --at needs only the bucket"));
    }
    let mut follower = JournalFollower::start(setup)?;
    while follower.last_read().number < last {
        progress(CommandProgress::Stage(&format!(
            "reading the journal: {} frames left",
            last - follower.last_read().number
        )));
        if follower.poll()?.frames == 0 {
            return refused("the journal has changed while it was read: try again");
        }
    }
    // A leader that has died may have acknowledged its last frame, which no later one shows to be confirmed.
    follower.into_last_read().map(|replicated_state| (replicated_state, wall_ms))
}

fn copy_meta(setup: &ClusterSetup, to: &dyn Disk) -> io::Result<()> {
    let name = Path::new(META);
    let mut bytes = vec![0; as_usize(setup.sizes.object_bytes)];
    let mut at = 0;
    let from = setup.cache.open(name)?;
    let copy = to.create(name)?;
    to.make_private(name, DeniedFileUsers::OthersAndGroup)?;
    loop {
        match from.read_at(&mut bytes, at)? {
            0 => return Ok(()),
            count => {
                copy.write_at(&[IoSlice::new(bytes.split_at(count).0)], at)?;
                at += count as u64;
            }
        }
    }
}

/// A range of a file, where its bytes are, and the file that gets them.
struct Part {
    range: Range<u64>,
    from: Origin,
    to: Arc<dyn File>,
}

impl Part {
    fn at(
        replicated_state: &ReplicatedState,
        replicated: &ReplicatedFile,
        at: u64,
        to: &Arc<dyn File>,
    ) -> io::Result<Option<Self>> {
        let (end, from) = match replicated.locate(at)? {
            ByteLocation::Local(local, end) => {
                let mut held = ByteSpans::default();
                held.put(at..end, local);
                (end, Origin::Held(held))
            }
            ByteLocation::Bucket(span, _) => {
                let ByteSpan { range, value } = replicated_state.piece_at(&span, at, Priority::Sequential)?;
                (range.end, Origin::Piece(value))
            }
            ByteLocation::End => return Ok(None),
        };
        Ok(Some(Self { range: at..end, from, to: Arc::clone(to) }))
    }

    fn copy(self, bucket: &Bucket) -> Result<(), StoreError> {
        let Self { range, from, to } = self;
        let bytes = match from {
            Origin::Piece(piece) => {
                bucket.piece(&piece)?.slice(as_usize(range.start - piece.at)..as_usize(range.end - piece.at))
            }
            Origin::Held(held) => {
                let mut bytes = Vec::new();
                read_held(&held, &range, &mut bytes).map_err(|error| StoreError::from_read("the cache", &error))?;
                bytes.into()
            }
        };
        to.write_at(&[IoSlice::new(&bytes)], range.start).map_err(|error| StoreError::from_write("the export", &error))
    }
}
