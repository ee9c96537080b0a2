//! How a follower becomes the leader. [`take_over`] runs these steps in order:
//!
//! 1. **Join.** Empty the cache, check that the database is not behind the bucket, and load the newest checkpoint
//!    (`JournalFollower::join`).
//! 2. **Follow.** Apply the journal from there. Meanwhile the ports serve Fetch and pass all else to the leader
//!    (`member_ports.rs`).
//! 3. **Claim.** After a lease of silence or a resignation, append a claim directly after the last frame that was read.
//!    `LeaderCandidate::step` decides when, and `JournalFollower::claim` appends. The journal takes only one successor of a frame, which
//!    fences the old leader and every rival. A loser goes on following. The check of step 1 is repeated first, or later
//!    if the bucket is slow.
//! 4. **Keep the lead.** Start the heartbeat at once, so that a long recovery does not look like silence.
//! 5. **Open the rows,** and send the commit that begins this leader's incarnation.
//! 6. **Recover** as a single node does after a power cut, because every prefix of the journal is such a state.
//! 7. **Confirm** what recovery has changed, and start the checkpoints.
//!
//! Startup then starts the owners, and the ports hand their open connections to them. If a step after the claim fails, the
//! confirmed state is saved to the bucket, and the process restarts as a follower or stops.

use super::cluster::{BackEnds, open_bucket, open_safe_database};
use super::following::{Member, NoLead};
use super::leader::Leader;
use super::recovery::{Inputs, Recovered, recover};
use super::settings::space_limits;
use super::threads::on_thread;
use super::threads::thread;
use super::{StartError, TestWrap, service_watch};
use oncelog_cluster::{ClusterDisk, ClusterRows, LeaderWriter};
use oncelog_cluster::{ClusterLimits, JournalEvidence, JournalFollower, ReplicatedState};
use oncelog_config::Config;
use oncelog_runtime::cluster::{CandidacyStep, LeaderCandidate, LogOpening, OpenedLog, read_evidence, transfers};
use oncelog_runtime::owners::partition::{UnverifiedTotal, recovery_point_bytes_within};
use oncelog_runtime::recovery::startup::{DataDir, RowStore};
use oncelog_runtime::scheduler::router::BrokenStoreHandler;
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;
use oncelog_store::meta::{BootFacts, CacheTrust, DirContents};
use oncelog_store::space::DiskSpace;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use parking_lot::Mutex;

/// How long a claim waits for the bucket.
const BUCKET_PATIENCE: Duration = Duration::from_secs(1);

/// Returns `None` if the broker was asked to leave before it came to lead.
pub(super) async fn take_over(
    member: Member,
    inputs: Inputs,
    back_ends: Option<BackEnds>,
    wrap_disk: TestWrap<Arc<dyn Disk>>,
    on_broken: &BrokenStoreHandler,
) -> Result<Option<(Recovered, Leader)>, StartError> {
    let back_ends = back_ends.map_or_else(|| watched_back_ends(&member), Ok)?;
    // The back ends block, which async code must not.
    match on_thread("follow", move || run_steps(&member, inputs, back_ends, wrap_disk)).await? {
        Ok(led) => Ok(Some(led)),
        Err(NoLead::Left) => Ok(None),
        Err(NoLead::Stop(error)) => Err(error),
        Err(NoLead::Restart(error)) => {
            on_broken(&error);
            Err(error.into())
        }
    }
}

fn watched_back_ends(member: &Member) -> Result<BackEnds, StartError> {
    let database = open_safe_database(&member.config.cluster).map_err(StartError)?;
    let objects = open_bucket(&member.config.cluster).map_err(StartError)?;
    service_watch::start(member, database.clone(), Arc::clone(&objects))?;
    Ok(BackEnds::new(database, objects))
}

/// This blocks, perhaps for as long as the process lives.
fn run_steps(
    member: &Member,
    inputs: Inputs,
    back_ends: BackEnds,
    wrap_disk: TestWrap<Arc<dyn Disk>>,
) -> Result<(Recovered, Leader), NoLead> {
    // 1. Join.
    let follower = member.join(back_ends)?;
    let replicated_state = Arc::clone(follower.replicated_state());
    log_joined(&follower, &member.config);

    // 2 and 3. Follow, and claim.
    let follower_threads = member.start_threads(&replicated_state)?;
    let writer = follow_until_claimed(member, follower).inspect_err(|_| replicated_state.close_downloads())?;
    drop(follower_threads);

    // 4. Keep the lead.
    let mut leader = Leader::start(Arc::clone(&writer), member)?;

    // 5 to 7. Open the rows, recover, and confirm.
    let last_leader = member.membership.last_leaders_settings();
    let recovered = open_cluster(&member.config, &writer, wrap_disk)
        .and_then(|data_dir| recover(inputs, data_dir, last_leader.as_ref().map(|settings| &settings.values)))
        .and_then(|recovered| leader.finish_recovery(&member.config).map(|()| recovered));
    match recovered {
        Ok(recovered) => Ok((recovered, leader)),
        Err(error) => {
            let why = writer.check().map_or_else(NoLead::from, |()| error.into());
            leader.rescue();
            Err(why)
        }
    }
}

fn log_joined(follower: &JournalFollower, config: &Config) {
    let ClusterLimits { cache_bytes, journal_bytes, .. } = follower.replicated_state().limits();
    let cluster_id = follower.replicated_state().cluster_id();
    let node_id = config.cluster.node_id;
    let position = follower.position().number;
    tracing::info!(cluster_id, node_id, position, cache_bytes, journal_bytes, "joined the cluster");
    if config.cluster.relax_acls {
        tracing::warn!(
            "cluster.relax_acls lets this broker lead whatever its acl. settings are: remove it after the change"
        );
    }
}

/// Starts threads that open logs for a follower's consumers, until the returned sender is dropped.
fn start_openers(threads: usize, to_finish: &Sender<OpenedLog>) -> Result<Sender<LogOpening>, StartError> {
    let (to_open, openings) = channel::<LogOpening>();
    let openings = Arc::new(Mutex::new(openings));
    for _ in 0..threads {
        let openings = Arc::clone(&openings);
        let to_finish = to_finish.clone();
        let next = move || openings.lock().iter().next();
        thread("open-logs", move || drop(std::iter::from_fn(next).try_for_each(|it| to_finish.send(it.run()))))?;
    }
    Ok(to_open)
}

/// A thread that is too late ends with its requests, whose time is bounded.
fn read_evidence_in_time(replicated_state: &Arc<ReplicatedState>) -> Option<JournalEvidence> {
    let (answer, answered) = channel();
    let replicated_state = Arc::clone(replicated_state);
    match thread("evidence", move || drop(answer.send(read_evidence(&replicated_state)))) {
        Ok(_) => answered.recv_timeout(BUCKET_PATIENCE).unwrap_or(None),
        Err(error) => {
            tracing::warn!(%error, "the bucket is compared with the database later");
            None
        }
    }
}

/// Returns when this broker's claim is confirmed.
fn follow_until_claimed(member: &Member, follower: JournalFollower) -> Result<Arc<LeaderWriter>, NoLead> {
    let Member { config, metrics, membership, is_leaving, .. } = member;
    let timing = membership.timing();
    let mut candidate = LeaderCandidate::new(follower, Arc::clone(membership), Arc::clone(config), Arc::clone(metrics));
    candidate.read_evidence_with(Box::new(read_evidence_in_time));
    let (to_finish, opened) = channel();
    let to_open = start_openers(1, &to_finish)?;
    let to_open_cold = start_openers(transfers(config).download_threads / 2, &to_finish)?;
    while !is_leaving.load(Ordering::Relaxed) {
        let pause_ms = match candidate.step(timing.now())? {
            CandidacyStep::Leads(writer) => return Ok(writer),
            CandidacyStep::Follows(next, pause_ms) => {
                candidate = next;
                pause_ms
            }
        };
        for opening in candidate.exchange_logs(opened.try_iter()) {
            let openers = if opening.is_cold() { &to_open_cold } else { &to_open };
            if openers.send(opening).is_err() {
                return Err(StoreError::Broken("the thread that opens logs has ended".to_owned()).into());
            }
        }
        membership.set_status(candidate.status());
        timing.pause(pause_ms);
    }
    if let Err(why) = candidate.withdraw() {
        tracing::debug!(%why, "this broker's row is left to expire");
    }
    Err(NoLead::Left)
}

/// Reads the rows as the journal has left them, and begins this leader's incarnation.
fn open_cluster(
    config: &Config,
    writer: &Arc<LeaderWriter>,
    wrap_disk: TestWrap<Arc<dyn Disk>>,
) -> Result<DataDir, StartError> {
    let disk = wrap_disk(Arc::new(ClusterDisk::new(Arc::clone(writer))));
    let space = Arc::new(DiskSpace::new(Arc::clone(&disk), space_limits(config)));
    let (store, rows, starts) = ClusterRows::open(writer)?;
    let cluster_id = writer.replicated_state().cluster_id().to_owned();
    let boot = BootFacts { starts, clean: false, found: DirContents::Data, cluster_id, cache: CacheTrust::Verified };
    let cache_bytes = writer.replicated_state().limits().cache_bytes;
    let recovery_point_bytes = recovery_point_bytes_within(cache_bytes);
    let unverified = UnverifiedTotal::within(cache_bytes);
    let rows = RowStore::Cluster(store, Box::new(rows));
    let writer = Arc::clone(writer);
    // Measuring needs no I/O here. Once a second would let a fast writer take the journal far beyond its limit.
    let measured = Arc::clone(&space);
    let flush_rows = Arc::new(move || {
        writer.confirm()?;
        measured.measure().map(drop).map_err(|error| StoreError::from_read("the journal's size", &error))
    });
    Ok(DataDir { disk, space, rows, boot, flush_rows, recovery_point_bytes, unverified })
}
