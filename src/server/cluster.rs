//! The back ends and the cache of a broker or a command in cluster mode. `following` and `leader` are the broker's life.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use oncelog_backends::bucket::{self, BucketSettings, S3KeySource, S3RequestOptions};
use oncelog_backends::postgres::{ConnectionString, DatabaseSettings, PostgresDatabase};
use oncelog_clock::Clock;
use oncelog_cluster::backend::BucketObjects;
use oncelog_cluster::{ClusterLimits, ClusterSetup, ClusterSizes, ConnectDatabase, FORMAT};
use oncelog_config::{BucketCredentials, Cluster, Config, DatabaseReplication};
use oncelog_engine::TopicId;
use oncelog_engine::log::epochs::topic_id_text;
use oncelog_runtime::cluster::{RealTiming, transfers};
use oncelog_store::disk::Disk;
use oncelog_store::names::{CACHE, CHUNKS, META, root_file};
use oncelog_store::os_disk::OsDisk;

use super::StartError;
use super::service_watch::database_needs;

const DEFAULT_CACHE_BYTES: u64 = 10 << 30;
const DEFAULT_JOURNAL_BYTES: u64 = 4 << 30;
const COPIES_BYTES: usize = 32 << 20;

/// The database and the bucket of a cluster.
#[derive(Clone)]
pub struct BackEnds {
    pub connect: ConnectDatabase,
    pub objects: Arc<dyn BucketObjects>,
}

/// Parses the database's settings without connecting.
pub fn open_database(settings: &Cluster) -> Result<PostgresDatabase, String> {
    let url = settings.database.as_ref().ok_or("cluster.database is not set, so this is a single node")?;
    let text = || ConnectionString::Text(url.expose().to_owned());
    let database = PostgresDatabase::open(&DatabaseSettings {
        // A pipe can be read only once.
        string: settings.database_file.clone().filter(|path| path.is_file()).map_or_else(text, ConnectionString::File),
        password_file: settings.database_password_file.as_deref(),
        ca_file: settings.database_ca_file.as_deref(),
        env: &|name| settings.variables.get(name),
    })?;
    Ok(database.on_replicated_storage(settings.database_replication == DatabaseReplication::Storage))
}

/// Like [`open_database`], for a caller that may create a cluster. Only a trial may begin on a database that loses commits.
pub(super) fn open_safe_database(settings: &Cluster) -> Result<PostgresDatabase, String> {
    let is_trial = settings.database_replication == DatabaseReplication::None;
    Ok(open_database(settings)?.needing((!is_trial).then(|| database_needs(settings))))
}

/// Validates the bucket's settings without a request.
pub fn open_bucket(settings: &Cluster) -> Result<Arc<dyn BucketObjects>, String> {
    bucket::open(&BucketSettings {
        url: settings.bucket.as_deref().unwrap_or_default(),
        endpoint: settings.bucket_endpoint.as_deref(),
        region: settings.bucket_region.as_deref(),
        credentials: match settings.bucket_credentials {
            BucketCredentials::Keys => S3KeySource::Keys,
            BucketCredentials::WebIdentity => S3KeySource::WebIdentity,
            BucketCredentials::Instance => S3KeySource::Instance,
        },
        keys_file: settings.bucket_keys_file.as_deref(),
        policy: S3RequestOptions {
            addressing: settings.bucket_addressing,
            deletes: settings.bucket_deletes,
            has_checksums: settings.bucket_checksums,
            encryption: settings.bucket_encryption,
            kms_key: settings.bucket_kms_key.as_deref(),
            customer_key_file: settings.bucket_customer_key_file.as_deref(),
        },
        env: &|name| settings.variables.get(name),
    })
}

impl BackEnds {
    /// Validates the settings without a request.
    pub fn of(settings: &Cluster) -> Result<Self, String> {
        Ok(Self::new(open_database(settings)?, open_bucket(settings)?))
    }

    /// Like [`Self::of`], but they refuse to create a cluster on a database that can lose commits.
    pub fn for_new_cluster(settings: &Cluster) -> Result<Self, String> {
        Ok(Self::new(open_safe_database(settings)?, open_bucket(settings)?))
    }

    pub(super) fn new(database: PostgresDatabase, objects: Arc<dyn BucketObjects>) -> Self {
        Self { connect: Arc::new(move || database.journal()), objects }
    }

    /// Empties the cache in `dir`, which the caller must have to itself, and describes this process.
    pub fn setup(self, config: &Config, dir: &Path, clock: &Clock) -> Result<ClusterSetup, String> {
        let cache_root =
            empty_cache(dir).map_err(|error| format!("the cache in {} cannot be emptied: {error}", dir.display()))?;
        let unusable = |error| format!("the cache in {} cannot be used: {error}", dir.display());
        let cache = OsDisk::new(&cache_root).map_err(unusable)?;
        let limits = limits(config, cache.free_bytes().map_err(unusable)?)?;
        // The cache's files stay open until newer ones push them out, so they must leave enough for connections.
        let max_open_chunks = ClusterSizes::REAL.max_open_chunks.min(cache.sizes().open_logs);
        let random = uuid::Uuid::new_v4();
        Ok(ClusterSetup {
            connect: self.connect,
            objects: self.objects,
            cache: Arc::new(cache),
            cache_root,
            timing: Arc::new(RealTiming::new(clock.clone())),
            node: config.cluster.node_id,
            writer: (random.as_u64_pair().1 >> 1).cast_signed().max(1),
            fresh_id: topic_id_text(TopicId(*uuid::Uuid::new_v4().as_bytes())),
            limits,
            sizes: ClusterSizes { max_open_chunks, ..ClusterSizes::REAL },
            format: FORMAT,
            contact: None,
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

fn limits(config: &Config, free_bytes: u64) -> Result<ClusterLimits, String> {
    let Cluster { cache_bytes, journal_bytes, history_ms, database_bytes_per_second, .. } = config.cluster;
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
    Ok(ClusterLimits {
        cache_bytes,
        journal_bytes,
        history_ms,
        database_bytes_per_second,
        transfers: transfers(config),
        copies_bytes: copies_bytes.map_or(COPIES_BYTES, |share| share.min(COPIES_BYTES)),
    })
}

/// A directory belongs to one mode. Starting in the other would look to clients as if all records were lost.
pub(super) fn refuse_other_mode(config: &Config) -> Result<(), StartError> {
    let dir = config.data_dir.display();
    let has = |path: &Path| config.data_dir.join(path).exists();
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
