//! The lead, the journal in the database, the cache and the bucket. These series exist only in cluster mode.

use std::time::Duration;

use prometheus::{Error, Gauge, Histogram, IntCounter, IntGauge};

use oncelog_config::DatabaseReplication;

use super::labels::{BucketBytes, BucketOperation, CallResult, FollowerResult, Label, ServiceProblem};
use super::series::{Counters, Gauges, Registrar};
use super::{BUCKETS, Metrics, count, seconds};

const GROUP_BUCKETS: &[f64] = &[256.0, 1_024.0, 4_096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 4_194_304.0];

#[derive(Debug)]
pub(super) struct Cluster {
    leader: IntGauge,
    node_id: IntGauge,
    format: IntGauge,
    members: IntGauge,
    differences: IntGauge,
    warm: IntGauge,
    leader_unreachable: IntGauge,
    follower_requests: Counters<FollowerResult>,
    read_redirects: IntCounter,
    followed_partitions: IntGauge,
    served_bytes: IntCounter,
    bulk_bytes: IntCounter,
    bulk_fallbacks: IntCounter,
    refused_tunnels: IntCounter,
    halted: IntGauge,
    database_behind: IntGauge,
    waiting_rescue: IntGauge,
    standby_missing: IntGauge,
    wants_standby: bool,
    service_problems: Gauges<ServiceProblem>,
    claims: IntCounter,
    confirms: Histogram,
    group_bytes: Histogram,
    failed_appends: IntCounter,
    resent_frames: IntCounter,
    journal_bytes: IntGauge,
    follower_lag: Gauge,
    checkpoint: Gauge,
    checkpoint_missing: IntGauge,
    sign: Gauge,
    rescue: Gauge,
    doubt: Gauge,
    possible_loss: Gauge,
    cache_bytes: IntGauge,
    cache_misses: IntCounter,
    waiting_downloads: IntGauge,
    page_bytes: IntGauge,
    lost_pieces: IntCounter,
    unreadable_objects: IntGauge,
    bucket_requests: Counters<(BucketOperation, CallResult)>,
    uploaded: IntCounter,
    downloaded: IntCounter,
    bucket_bytes: Gauges<BucketBytes>,
    erased_until: Gauge,
    erasure_age: Gauge,
    erasure_deadline: Gauge,
}

/// The counts are totals since startup.
#[derive(Debug, Clone, Copy)]
pub struct ClusterGauges {
    pub node_id: i32,
    pub format: u8,
    pub followed_partitions: u32,
    pub served_bytes: u64,
    pub cache_bytes: u64,
    pub cache_misses: u64,
    pub waiting_downloads: u64,
    pub page_bytes: u64,
    pub lost_pieces: u64,
    pub unreadable_objects: usize,
    pub resent_frames: u64,
    pub checkpoint_wall_ms: Option<i64>,
    pub sign_wall_ms: Option<i64>,
    pub rescue_wall_ms: Option<i64>,
    pub doubt_wall_ms: Option<i64>,
    pub possible_loss_wall_ms: Option<i64>,
}

impl Cluster {
    pub(super) fn new(registrar: &Registrar, settings: &oncelog_config::Cluster) -> Result<Self, Error> {
        let gauge = |name: &str, help| registrar.int_gauge(&format!("cluster_{name}"), help);
        let counter = |name: &str, help| registrar.counter(&format!("cluster_{name}_total"), help);
        let checkpoint = "When the newest checkpoint in the bucket was taken, as a Unix timestamp; 0 if there is none";
        let sign = "When this leader last wrote a sign of life (a heartbeat) to the bucket, as a Unix timestamp; 0 if it has written none";
        let rescue = "Unix timestamp of the rescue, the state that this leader saved to the bucket while the database was unavailable; 0 if there is none";
        let doubt = "Unix timestamp after which commits may be missing because a leader was lost together with its database; 0 if that has not happened";
        let possible_loss = "Unix timestamp after which acknowledged commits may be lost, for 24 hours after a leader has taken over in doubt; 0 otherwise";
        Ok(Self {
            leader: gauge("leader", "1 while this broker leads and reaches the database")?,
            members: gauge("members", "Brokers that have announced themselves in the last five seconds, counted by node id")?,
            differences: gauge("differences", "Number of settings that differ between the brokers, plus addresses that two brokers both advertise")?,
            node_id: gauge("node_id", "The node id of this broker")?,
            format: gauge("format", "Version of the format in which the cluster stores its data")?,
            warm: gauge("warm", "1 while this broker is a follower that is up to date and could become the leader without downloading from the bucket")?,
            leader_unreachable: gauge("leader_unreachable", "1 while this follower cannot forward requests to the leader")?,
            follower_requests: registrar.counters(
                "cluster_follower_requests_total",
                "Kafka requests that this broker received as a follower",
                "result",
            )?,
            read_redirects: counter("read_redirects", "Times a Fetch response redirected a consumer to a follower, counted per partition")?,
            followed_partitions: gauge("followed_partitions", "Partitions that consumers have recently read from this follower")?,
            served_bytes: counter("follower_read_bytes", "Bytes of records that this broker has sent to consumers as a follower")?,
            bulk_bytes: counter("bulk_bytes", "Bytes of large appends that were written directly to the bucket, bypassing the database")?,
            bulk_fallbacks: counter("bulk_fallbacks", "Times large appends fell back to the database because the bucket was slow or unavailable")?,
            refused_tunnels: counter("refused_tunnels", "Connections to cluster.bind that were refused because they did not come from a broker of this cluster")?,
            halted: gauge("halted", "1 while the cluster is halted and needs a restore")?,
            database_behind: gauge("database_behind", "1 while the bucket shows acknowledged commits that the database lacks")?,
            waiting_rescue: gauge("waiting_rescue_frame", "Number of the last frame of a rescue that awaits a restore because the database lacks its commits; 0 if there is none")?,
            standby_missing: gauge("standby_missing", "1 while the database should have a synchronous standby and has none")?,
            wants_standby: settings.database_replication == DatabaseReplication::Standby,
            service_problems: registrar.gauges(
                "cluster_service_problems",
                "1 while this broker detects the problem in the label, which concerns the database or the credentials for the database or the bucket",
                "problem",
            )?,
            claims: counter("claims", "Times this broker has become the leader")?,
            confirms: registrar.histogram("cluster_confirm_duration_seconds", "Time for the database to confirm a frame, which is one write to the journal", BUCKETS)?,
            group_bytes: registrar.histogram("cluster_group_bytes", "Size of the frames (writes to the journal) that the database confirmed", GROUP_BUCKETS)?,
            failed_appends: counter("failed_appends", "Appends that the database has refused or not confirmed")?,
            resent_frames: counter("resent_groups", "Confirmed frames that the database had lost, and that were appended again")?,
            journal_bytes: gauge("journal_bytes", "Space that the journal takes in the database, as measured by the leader")?,
            follower_lag: registrar.gauge("cluster_follower_lag_seconds", "Time that this follower took to reach the end of the journal when it last caught up")?,
            checkpoint: registrar.gauge("cluster_checkpoint_timestamp_seconds", checkpoint)?,
            checkpoint_missing: gauge("checkpoint_missing", "1 while this broker leads and the bucket lacks its last checkpoint")?,
            sign: registrar.gauge("cluster_sign_timestamp_seconds", sign)?,
            rescue: registrar.gauge("cluster_rescue_timestamp_seconds", rescue)?,
            doubt: registrar.gauge("cluster_doubt_timestamp_seconds", doubt)?,
            possible_loss: registrar.gauge("cluster_possible_loss_timestamp_seconds", possible_loss)?,
            cache_bytes: gauge("cache_bytes", "Size of the cache on the local disk")?,
            cache_misses: counter("cache_misses", "Reads that needed a download from the bucket")?,
            waiting_downloads: gauge("waiting_downloads", "Downloads from the bucket that are queued")?,
            page_bytes: gauge("page_bytes", "Memory used by the cached index pages that locate old records in the bucket")?,
            lost_pieces: counter("lost_pieces", "Downloads from the bucket whose object was missing or had the wrong content")?,
            unreadable_objects: gauge("unreadable_objects", "Objects that this broker repeatedly fails to read although the bucket serves other objects")?,
            bucket_requests: registrar.pairs("cluster_bucket_requests_total", "Requests to the bucket", ["operation", "result"])?,
            uploaded: counter("uploaded_bytes", "Bytes uploaded to the bucket")?,
            downloaded: counter("downloaded_bytes", "Bytes downloaded from the bucket")?,
            bucket_bytes: registrar.gauges(
                "cluster_bucket_bytes",
                "Size of the newest checkpoint's files (live) and of all objects (stored), as the leader has last seen them",
                "state",
            )?,
            erased_until: registrar.gauge(
                "cluster_erased_until_timestamp_seconds",
                "Records deleted from their log before this Unix timestamp are erased from the bucket and the journal; 0 until the leader knows the time",
            )?,
            erasure_age: registrar.gauge(
                "cluster_erasure_age_seconds",
                "Upper bound on the time since the deletion of any bytes that are still stored, in which a long outage counts only in part; 0 on a follower",
            )?,
            erasure_deadline: registrar.gauge("cluster_erasure_deadline_seconds", "Time after their deletion by which bytes should be erased; 0 on a follower")?,
        })
    }
}

/// Only one thread at a time reports a total.
fn raise(counter: &IntCounter, total: u64) {
    counter.inc_by(total.saturating_sub(counter.get()));
}

impl Metrics {
    pub fn claimed(&self) {
        if let Some(cluster) = &self.cluster {
            cluster.claims.inc();
            cluster.follower_lag.set(0.0);
        }
        self.set_following(false, false);
    }

    pub fn set_leading(&self, is_leading: bool, journal_bytes: u64) {
        let Some(cluster) = &self.cluster else { return };
        cluster.leader.set(is_leading.into());
        cluster.journal_bytes.set(count(journal_bytes));
    }

    pub fn set_checkpoint_missing(&self, is_missing: bool) {
        if let Some(cluster) = &self.cluster {
            cluster.checkpoint_missing.set(is_missing.into());
        }
    }

    pub fn set_roster(&self, members: usize, is_halted: bool, has_synchronous_standby: bool) {
        let Some(cluster) = &self.cluster else { return };
        cluster.members.set(count(members as u64));
        cluster.halted.set(is_halted.into());
        cluster.standby_missing.set((cluster.wants_standby && !has_synchronous_standby).into());
    }

    pub fn set_service_problems(&self, found: &[ServiceProblem]) {
        let Some(cluster) = &self.cluster else { return };
        for problem in ServiceProblem::ALL {
            cluster.service_problems.set(*problem, found.contains(problem).into());
        }
    }

    pub fn set_differences(&self, differences: usize) {
        if let Some(cluster) = &self.cluster {
            cluster.differences.set(count(differences as u64));
        }
    }

    /// For a broker that cannot join the cluster, and so reads no roster.
    pub fn set_halted(&self, is_halted: bool) {
        if let Some(cluster) = &self.cluster {
            cluster.halted.set(is_halted.into());
        }
    }

    pub fn set_database_behind(&self, is_behind: bool, rescued_frame: Option<i64>) {
        let Some(cluster) = &self.cluster else { return };
        cluster.database_behind.set(is_behind.into());
        cluster.waiting_rescue.set(rescued_frame.unwrap_or(0));
    }

    pub fn set_cluster(&self, gauges: &ClusterGauges) {
        let Some(cluster) = &self.cluster else { return };
        cluster.node_id.set(gauges.node_id.into());
        cluster.format.set(gauges.format.into());
        cluster.cache_bytes.set(count(gauges.cache_bytes));
        cluster.checkpoint.set(gauges.checkpoint_wall_ms.map_or(0.0, seconds));
        cluster.sign.set(gauges.sign_wall_ms.map_or(0.0, seconds));
        cluster.rescue.set(gauges.rescue_wall_ms.map_or(0.0, seconds));
        cluster.doubt.set(gauges.doubt_wall_ms.map_or(0.0, seconds));
        cluster.possible_loss.set(gauges.possible_loss_wall_ms.map_or(0.0, seconds));
        cluster.followed_partitions.set(gauges.followed_partitions.into());
        raise(&cluster.served_bytes, gauges.served_bytes);
        cluster.waiting_downloads.set(count(gauges.waiting_downloads));
        cluster.page_bytes.set(count(gauges.page_bytes));
        raise(&cluster.cache_misses, gauges.cache_misses);
        raise(&cluster.lost_pieces, gauges.lost_pieces);
        cluster.unreadable_objects.set(count(gauges.unreadable_objects as u64));
        raise(&cluster.resent_frames, gauges.resent_frames);
    }

    pub fn set_following(&self, is_warm: bool, is_leader_unreachable: bool) {
        let Some(cluster) = &self.cluster else { return };
        cluster.warm.set(is_warm.into());
        cluster.leader_unreachable.set(is_leader_unreachable.into());
    }

    pub fn follower_request(&self, result: FollowerResult) {
        if let Some(cluster) = &self.cluster {
            cluster.follower_requests.inc(result);
        }
    }

    pub fn reads_redirected(&self, partitions: usize) {
        if let Some(cluster) = &self.cluster {
            cluster.read_redirects.inc_by(partitions as u64);
        }
    }

    pub fn bulk_uploaded(&self, bytes: usize) {
        if let Some(cluster) = &self.cluster {
            cluster.bulk_bytes.inc_by(bytes as u64);
        }
    }

    pub fn bulk_fell_back(&self) {
        if let Some(cluster) = &self.cluster {
            cluster.bulk_fallbacks.inc();
        }
    }

    pub fn bulk_bytes(&self) -> u64 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.bulk_bytes.get())
    }

    /// How often a bulk append has fallen back to the database.
    pub fn bulk_fallbacks(&self) -> u64 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.bulk_fallbacks.get())
    }

    pub fn tunnel_refused(&self) {
        if let Some(cluster) = &self.cluster {
            cluster.refused_tunnels.inc();
        }
    }

    pub fn set_follower_lag(&self, lag_ms: i64) {
        if let Some(cluster) = &self.cluster {
            cluster.follower_lag.set(seconds(lag_ms));
        }
    }

    pub fn frame_confirmed(&self, bytes: usize, took: Duration) {
        let Some(cluster) = &self.cluster else { return };
        cluster.confirms.observe(took.as_secs_f64());
        cluster.group_bytes.observe(u32::try_from(bytes).unwrap_or(u32::MAX).into());
    }

    pub fn append_failed(&self) {
        if let Some(cluster) = &self.cluster {
            cluster.failed_appends.inc();
        }
    }

    /// Counts a call that has moved `bytes`, or that has failed.
    pub fn bucket_called(&self, operation: BucketOperation, bytes: Option<usize>) {
        let Some(cluster) = &self.cluster else { return };
        cluster.bucket_requests.inc((operation, if bytes.is_some() { CallResult::Ok } else { CallResult::Failed }));
        let moved = if operation == BucketOperation::Put { &cluster.uploaded } else { &cluster.downloaded };
        moved.inc_by(bytes.unwrap_or(0) as u64);
    }

    pub fn set_erased_until(&self, wall_ms: Option<i64>) {
        if let Some(cluster) = &self.cluster {
            cluster.erased_until.set(wall_ms.map_or(0.0, seconds));
        }
    }

    pub fn set_erasure_age(&self, age_ms: i64, deadline_ms: i64) {
        let Some(cluster) = &self.cluster else { return };
        cluster.erasure_age.set(seconds(age_ms));
        cluster.erasure_deadline.set(seconds(deadline_ms));
    }

    pub fn set_bucket_live_bytes(&self, bytes: u64) {
        if let Some(cluster) = &self.cluster {
            cluster.bucket_bytes.set(BucketBytes::Live, count(bytes));
        }
    }

    pub fn set_bucket_stored_bytes(&self, bytes: u64) {
        if let Some(cluster) = &self.cluster {
            cluster.bucket_bytes.set(BucketBytes::Stored, count(bytes));
        }
    }
}
