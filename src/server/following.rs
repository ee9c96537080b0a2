//! The first part of a broker's life in cluster mode: it joins, and starts the threads of a follower.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};

use oncelog_clock::Clock;
use oncelog_cluster::{ClusterSetup, DatabaseBehind, JoinError, JournalFollower, ReplicatedState};
use oncelog_config::Config;
use oncelog_metrics::Metrics;
use oncelog_runtime::cluster::{
    BrokerContact, BucketProbe, ClusterMembership, WarmingJob, metered_journal, metered_objects,
};
use oncelog_store::StoreError;
use oncelog_store::disk::read_file;
use oncelog_store::names::{CACHE, CHUNKS};
use oncelog_store::os_disk::OsDisk;

use super::leader::run_until_stopped;
use super::threads::thread;
use super::{BackEnds, StartError};

/// The file beside the cache's chunks that holds the writer number of its process.
const WRITER: &str = "writer";
const START_RETRY_MS: u64 = 1_000;

/// Why a startup has ended without the lead.
pub(super) enum NoLead {
    /// A new process can do better, with an empty cache and from the newest checkpoint.
    Restart(StoreError),
    Stop(StartError),
    /// The broker was asked to stop.
    Left,
}

impl From<StartError> for NoLead {
    fn from(error: StartError) -> Self {
        Self::Stop(error)
    }
}

impl From<StoreError> for NoLead {
    fn from(error: StoreError) -> Self {
        if error.is_fatal() { Self::Restart(error) } else { Self::Stop(error.into()) }
    }
}

/// One process as a member of its cluster.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) config: Arc<Config>,
    pub(super) clock: Clock,
    pub(super) metrics: Arc<Metrics>,
    pub(super) membership: Arc<ClusterMembership>,
    pub(super) contact: BrokerContact,
    /// Ends the following.
    pub(super) is_leaving: Arc<AtomicBool>,
}

/// Returns the writer of the last process in this directory. That process has ended, because the directory is locked.
fn predecessor(data_dir: &Path) -> Option<i64> {
    let path = Path::new(CACHE).join(CHUNKS).join(WRITER);
    let bytes = OsDisk::existing(data_dir).and_then(|disk| read_file(&disk, &path, 8)).ok()?;
    bytes.try_into().map(i64::from_be_bytes).ok()
}

/// Frees the node id of a process that could not withdraw. A failure only makes a broker wait until that row expires.
fn free_node_id(mut follower: JournalFollower, setup: &ClusterSetup, predecessor: Option<i64>) -> JournalFollower {
    let note = setup.cache.create(&Path::new(CHUNKS).join(WRITER));
    drop(note.and_then(|file| file.write_at(&[IoSlice::new(&setup.writer.to_be_bytes())], 0)));
    if let Some(writer) = predecessor {
        drop(follower.withdraw(writer));
    }
    follower
}

impl Member {
    /// Tries until the database and the bucket let this broker in.
    pub(super) fn join(&self, BackEnds { connect, objects }: BackEnds) -> Result<JournalFollower, NoLead> {
        let Self { config, clock, metrics, membership, .. } = self;
        let connect = metered_journal(connect, metrics, clock);
        let objects = metered_objects(objects, metrics, clock);
        let predecessor = predecessor(&config.data_dir);
        let setup = BackEnds { connect, objects }.setup(config, &config.data_dir, clock).map_err(StartError)?;
        let timing = Arc::clone(membership.timing());
        let contact = Some(self.contact.clone());
        let setup = ClusterSetup { timing, contact, has_download_threads: true, ..setup };
        while !self.is_leaving.load(Ordering::Relaxed) {
            let joined = JournalFollower::join(&setup);
            let behind = if let Err(JoinError::Behind(behind, _)) = &joined { Some(*behind) } else { None };
            metrics.set_database_behind(behind.is_some(), behind.and_then(DatabaseBehind::rescue));
            let (why, is_halted) = match joined {
                Ok(follower) => return Ok(free_node_id(follower, &setup, predecessor)),
                Err(JoinError::NeedsRestore(why) | JoinError::Behind(_, why)) => (why, true),
                Err(JoinError::Store(StoreError::Busy(why))) => (why, false),
                Err(JoinError::Store(error)) => return Err(error.into()),
            };
            metrics.set_halted(is_halted);
            membership.set_status(&why);
            setup.timing.pause(START_RETRY_MS);
        }
        Err(NoLead::Left)
    }

    /// The downloads go on when the broker leads. Dropping the result ends the warming and the probes.
    pub(super) fn start_threads(&self, replicated_state: &Arc<ReplicatedState>) -> Result<[Sender<()>; 2], StartError> {
        for _ in 0..replicated_state.limits().transfers.download_threads {
            let replicated_state = Arc::clone(replicated_state);
            thread("downloads", move || replicated_state.run_downloads())?;
        }
        let mut warming = WarmingJob::new(Arc::clone(replicated_state), Arc::clone(&self.membership));
        let (stop, stopped) = channel();
        thread("warming", move || run_until_stopped(&mut || Ok(warming.step()), &stopped).unwrap_or_default())?;
        let probe = BucketProbe::new(Arc::clone(replicated_state), Arc::clone(&self.membership));
        let (stop_probe, stopped) = channel();
        thread("bucket-probe", move || run_until_stopped(&mut || Ok(probe.step()), &stopped).unwrap_or_default())?;
        Ok([stop, stop_probe])
    }
}
