//! A broker's life in cluster mode: it follows until it may lead, and then keeps the lead with a few threads.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::StartError;
use super::settings::NODE_ID;
use super::threads::{on_thread, thread};
use crate::bucket::{self, BucketSettings, Credentials};
use crate::clock::Clock;
use crate::config::{BucketCredentials, Cluster, Config};
use crate::engine::TopicId;
use crate::engine::log::epochs::topic_id_text;
use crate::metrics::Metrics;
use crate::postgres::Database;
use crate::runtime::cluster::{
    Candidacy, Candidate, Checkpointer, Leadership, RealTiming, Schedule, Upkeep, metered_journal, metered_objects,
};
use crate::runtime::router::Router;
use crate::store::StoreError;
use crate::store::cluster::backend::Objects;
use crate::store::cluster::members::advises_restore;
use crate::store::cluster::{Connect, Follower, Limits, Setup, Writer};
use crate::store::disk::Disk;
use crate::store::names::{CACHE, CHUNKS, META, root_file};
use crate::store::os_disk::OsDisk;

const DEFAULT_CACHE_BYTES: u64 = 10 << 30;
const DEFAULT_JOURNAL_BYTES: u64 = 4 << 30;
const COPIES_BYTES: usize = 32 << 20;
const START_RETRY_MS: u64 = 1_000;
const HEARTBEAT_MS: u64 = 200;
const TIDY_MS: u64 = 100;
const DAMAGE_MS: u64 = 250;
const ANNOUNCE_MS: u64 = 1_000;
/// A leader whose coordinator has had no turn during this many announcements gives up the lead.
const STALLED_ANNOUNCEMENTS: u32 = 30;
/// Each holds a piece in memory.
const DOWNLOAD_THREADS: usize = 3;

/// The database and the bucket of a cluster.
#[derive(Clone)]
pub struct BackEnds {
    pub connect: Connect,
    pub objects: Arc<dyn Objects>,
}

/// Parses the database's settings without connecting.
pub fn open_database(settings: &Cluster) -> Result<Database, String> {
    let url = settings.database.as_ref().ok_or("cluster.database is not set, so this is a single node")?;
    Database::new(url.expose(), settings.database_ca_file.as_deref())
}

/// Validates the bucket's settings without a request.
pub fn open_bucket(settings: &Cluster) -> Result<Arc<dyn Objects>, String> {
    bucket::open(&BucketSettings {
        url: settings.bucket.as_deref().unwrap_or_default(),
        endpoint: settings.bucket_endpoint.as_deref(),
        region: settings.bucket_region.as_deref(),
        credentials: match settings.bucket_credentials {
            BucketCredentials::Keys => Credentials::Keys,
            BucketCredentials::WebIdentity => Credentials::WebIdentity,
            BucketCredentials::Instance => Credentials::Instance,
        },
        env: &|name| settings.aws.get(name),
    })
}

impl BackEnds {
    /// Validates the settings without a request.
    pub fn of(settings: &Cluster) -> Result<Self, String> {
        let database = open_database(settings)?;
        let objects = open_bucket(settings)?;
        Ok(Self { connect: Arc::new(move || database.journal()), objects })
    }

    /// Empties the cache in `dir`, which the caller must have to itself, and describes this process.
    pub fn setup(self, config: &Config, dir: &Path, clock: &Clock) -> Result<Setup, String> {
        let cache_root =
            empty_cache(dir).map_err(|error| format!("the cache in {} cannot be emptied: {error}", dir.display()))?;
        let unusable = |error| format!("the cache in {} cannot be used: {error}", dir.display());
        let cache = OsDisk::new(&cache_root).map_err(unusable)?;
        let (limits, random) = (limits(config, cache.free_bytes().map_err(unusable)?)?, uuid::Uuid::new_v4());
        Ok(Setup {
            connect: self.connect,
            objects: self.objects,
            cache: Arc::new(cache),
            cache_root,
            timing: Arc::new(RealTiming::new(clock.clone())),
            node: NODE_ID,
            writer: (random.as_u64_pair().1 >> 1).cast_signed().max(1),
            fresh_id: topic_id_text(TopicId(*uuid::Uuid::new_v4().as_bytes())),
            limits,
            has_download_threads: false,
        })
    }
}

/// The cache holds credentials, so only its owner may enter it. A folder of another program is left alone.
fn empty_cache(dir: &Path) -> std::io::Result<PathBuf> {
    let root = dir.join(CACHE);
    if std::fs::exists(&root)? {
        for entry in std::fs::read_dir(&root)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name != CHUNKS && root_file(&name).is_none() {
                let why = format!("{CACHE}/{name} is not a file of oncelog: move it, or choose another data_dir");
                return Err(std::io::Error::other(why));
            }
        }
        std::fs::remove_dir_all(&root)?;
    }
    std::fs::DirBuilder::new().mode(0o700).create(&root).map(|()| root)
}

fn limits(config: &Config, free_bytes: u64) -> Result<Limits, String> {
    let Cluster { cache_bytes, journal_bytes, history_ms, .. } = config.cluster;
    let least_bytes = journal_bytes.map_or(0, |journal| journal + journal / 4);
    let cache_bytes = cache_bytes.unwrap_or(DEFAULT_CACHE_BYTES.min(free_bytes / 2).max(least_bytes));
    if cache_bytes > free_bytes {
        return Err(format!(
            "the cache needs {cache_bytes} bytes, and data_dir has {free_bytes} free: give it a larger disk, or lower \
             cluster.cache_bytes and cluster.journal_bytes"
        ));
    }
    let journal_bytes = journal_bytes.unwrap_or(DEFAULT_JOURNAL_BYTES.min(cache_bytes / 2));
    let copies_bytes = usize::try_from(config.memory.limit_bytes / 16).ok().filter(|share| *share > 0);
    Ok(Limits {
        cache_bytes,
        journal_bytes,
        history_ms,
        copies_bytes: copies_bytes.map_or(COPIES_BYTES, |share| share.min(COPIES_BYTES)),
    })
}

/// A directory belongs to one mode. Starting in the other would look to clients as if all records were lost.
pub(super) fn refuse_other_mode(config: &Config) -> Result<(), StartError> {
    let (dir, has) = (config.data_dir.display(), |path: &Path| config.data_dir.join(path).exists());
    match config.cluster.is_enabled {
        true if has(Path::new(META)) => Err(StartError(format!(
            "data_dir = {dir} holds the data of a single node, which cluster mode does not read: choose an empty directory, \
             or remove cluster.database. `oncelog cluster adopt` moves the data into a cluster"
        ))),
        false if has(&Path::new(CACHE).join(META)) => Err(StartError(format!(
            "data_dir = {dir} holds the cache of a cluster: set cluster.database and cluster.bucket, or choose another \
             directory for a single node"
        ))),
        true | false => Ok(()),
    }
}

/// Tells the admin port and the log why the broker is not ready.
pub(super) struct Status(pub(super) Arc<Mutex<String>>);

impl Status {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new("looking for the cluster".to_owned())))
    }

    fn set(&self, text: &str) {
        let mut shown = self.0.lock();
        if *shown != text {
            text.clone_into(&mut shown);
            tracing::info!("not ready: {text}");
        }
    }
}

/// Why a startup has ended without the lead.
pub(super) enum NoLead {
    /// A new process can do better, with an empty cache and from the newest checkpoint.
    Restart(StoreError),
    Stop(StartError),
}

impl From<StartError> for NoLead {
    fn from(error: StartError) -> Self {
        Self::Stop(error)
    }
}

impl From<StoreError> for NoLead {
    fn from(error: StoreError) -> Self {
        if matches!(error, StoreError::Broken(_)) { Self::Restart(error) } else { Self::Stop(error.into()) }
    }
}

/// A leader's threads. Dropping this ends the lead without another append, as a crash would.
pub(super) struct Leader {
    pub(super) leadership: Arc<Leadership>,
    /// How long the process had run when it took the lead. That time is no part of its startup.
    pub(super) waited: Duration,
    /// Where the threads report a failure, once the broker runs. Before that, startup meets it in its next `confirm`.
    router: Arc<OnceLock<Weak<Router>>>,
    metrics: Arc<Metrics>,
    /// Dropping a sender stops its thread.
    stops: Vec<Sender<()>>,
}

/// Follows until this broker's claim is confirmed. This blocks, perhaps for as long as the process lives.
pub(super) fn follow(
    config: &Config,
    back_ends: BackEnds,
    (clock, metrics): (&Clock, &Arc<Metrics>),
    status: &Status,
) -> Result<Arc<Writer>, NoLead> {
    let (connect, objects) =
        (metered_journal(back_ends.connect, metrics, clock), metered_objects(back_ends.objects, metrics, clock));
    let setup = BackEnds { connect, objects }.setup(config, &config.data_dir, clock).map_err(StartError)?;
    let setup = Setup { has_download_threads: true, ..setup };
    let follower = loop {
        match Follower::start(&setup) {
            Ok(follower) => break follower,
            Err(StoreError::Busy(why)) => {
                metrics.set_halted(advises_restore(&why));
                status.set(&why);
            }
            Err(error) => return Err(error.into()),
        }
        setup.timing.pause(START_RETRY_MS);
    };
    let Limits { cache_bytes, journal_bytes, .. } = setup.limits;
    let (cluster_id, position) = (follower.mirror().cluster_id(), follower.position().number);
    tracing::info!(cluster_id, position, cache_bytes, journal_bytes, "joined the cluster");
    let mut candidate = Candidate::new(follower, config.cluster.lease_ms, Arc::clone(metrics), setup.timing.now());
    loop {
        let pause_ms;
        (candidate, pause_ms) = match candidate.step(setup.timing.now())? {
            Candidacy::Follows(candidate, pause_ms) => (candidate, pause_ms),
            Candidacy::Leads(writer) => return Ok(writer),
        };
        status.set(candidate.status());
        setup.timing.pause(pause_ms);
    }
}

impl Leader {
    /// Starts the threads. The heartbeat runs from here on, so a long recovery does not cost the lead.
    pub(super) fn start(
        writer: Arc<Writer>,
        config: &Config,
        (clock, metrics): (&Clock, &Arc<Metrics>),
        status: &Status,
    ) -> Result<Self, StartError> {
        tracing::info!(position = writer.position(), "this broker has taken the lead");
        status.set("recovering as the new leader");
        let leadership = Arc::new(Leadership::new(writer, &config.cluster));
        let mut leader = Self {
            leadership,
            waited: clock.exact(),
            router: Arc::default(),
            metrics: Arc::clone(metrics),
            stops: Vec::new(),
        };
        for _ in 0..DOWNLOAD_THREADS {
            let mirror = Arc::clone(leader.writer().mirror());
            thread("downloads", move || mirror.run_downloads())?;
        }
        let mut seen = leader.writer().position();
        leader.repeat("heartbeat", move |leadership| {
            seen = leadership.heartbeat(seen)?;
            Ok(HEARTBEAT_MS)
        })?;
        leader.repeat("cache", |leadership| {
            leadership.check_lease();
            leadership.writer.mirror().tidy().map(|()| TIDY_MS)
        })?;
        Ok(leader)
    }

    pub(super) fn writer(&self) -> &Arc<Writer> {
        &self.leadership.writer
    }

    /// Confirms what recovery has sent, and starts the checkpoints. A new cluster takes its first one now, which shows
    /// that the bucket can be written.
    pub(super) fn finish_recovery(&mut self, config: &Config, status: &Status) -> Result<(), StartError> {
        let mirror = Arc::clone(self.writer().mirror());
        self.writer().confirm()?;
        self.leadership.announce(&self.metrics)?;
        let Cluster { checkpoint_interval_ms: interval_ms, history_ms, .. } = config.cluster;
        let schedule = Schedule { interval_ms, history_ms, journal_bytes: mirror.limits().journal_bytes };
        let mut checkpointer =
            Checkpointer::new(Arc::clone(&self.leadership), schedule, Arc::clone(&self.metrics), mirror.now());
        while mirror.counts().last_checkpoint.is_none() {
            std::thread::sleep(Duration::from_millis(checkpointer.step(mirror.now())?));
            self.leadership.problem(Upkeep::Checkpoint).iter().for_each(|why| status.set(why));
        }
        self.repeat("checkpoints", move |_| checkpointer.step(mirror.now()))
    }

    /// Reports failures to the running broker from now on, and watches its logs and its coordinator.
    pub(super) fn serve(&mut self, router: &Arc<Router>) -> Result<(), StartError> {
        self.router.get_or_init(|| Arc::downgrade(router));
        // A damaged log may mean that the local disk has changed its cached bytes, which a restart mends.
        let (watched, mut verified) = (Arc::downgrade(router), 0);
        self.repeat("damage", move |leadership| {
            let damaged = watched.upgrade().map_or(0, |router| router.partitions.damaged());
            match (damaged > verified).then(|| leadership.writer.mirror().verify_cache()) {
                None | Some(Ok(())) => verified = damaged,
                Some(Err(StoreError::Busy(_))) => {}
                Some(Err(error)) => return Err(error),
            }
            Ok(DAMAGE_MS)
        })?;
        let (metrics, mut turns, mut stalled) = (Arc::clone(&self.metrics), 0, 0);
        self.repeat("members", move |leadership| {
            stalled = if std::mem::replace(&mut turns, metrics.coordinator_turns()) == turns { stalled + 1 } else { 0 };
            if stalled >= STALLED_ANNOUNCEMENTS {
                return Err(StoreError::Broken(
                    "the coordinator has stalled, so another broker should lead".to_owned(),
                ));
            }
            leadership.announce(&metrics).map(|()| ANNOUNCE_MS)
        })
    }

    /// Runs `step` on a thread of its own, with the pause that it returns, until it fails or the lead ends.
    fn repeat(
        &mut self,
        name: &str,
        mut step: impl FnMut(&Leadership) -> Result<u64, StoreError> + Send + 'static,
    ) -> Result<(), StartError> {
        let (leadership, router, (stop, stopped)) = (Arc::clone(&self.leadership), Arc::clone(&self.router), channel());
        self.stops.push(stop);
        let run = move || {
            let Err(error) = run_until_stopped(&mut || step(&leadership), &stopped) else { return };
            leadership.writer.end(&if let StoreError::Broken(why) = &error { why.clone() } else { error.to_string() });
            router.get().and_then(Weak::upgrade).into_iter().for_each(|router| router.broken(&error));
        };
        thread(name, run).map(drop)
    }

    /// Returns when the database has been away for a lease.
    pub(super) async fn cut_off(&self) {
        while !self.leadership.is_cut_off() {
            tokio::time::sleep(Duration::from_millis(TIDY_MS)).await;
        }
    }

    /// Lets a follower take over at once. If the database is away, this gives up after a lease.
    pub(super) async fn resign(mut self) {
        self.stops.clear();
        let writer = Arc::clone(self.writer());
        let has_resigned = tokio::select! {
            resigned = on_thread("resign", move || writer.resign()) => matches!(resigned, Ok(Ok(()))),
            () = self.cut_off() => false,
        };
        match has_resigned {
            true => tracing::info!("this broker has resigned"),
            false => tracing::warn!("this broker could not resign: a follower takes over after the lease"),
        }
    }
}

fn run_until_stopped(
    step: &mut dyn FnMut() -> Result<u64, StoreError>,
    stopped: &Receiver<()>,
) -> Result<(), StoreError> {
    while stopped.recv_timeout(Duration::from_millis(step()?)) == Err(RecvTimeoutError::Timeout) {}
    Ok(())
}

impl Drop for Leader {
    fn drop(&mut self) {
        self.writer().end("this broker has stopped");
        self.writer().mirror().close_downloads();
    }
}
