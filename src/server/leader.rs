//! The second part of a broker's life in cluster mode: it keeps the lead with a few threads.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;

use oncelog_cluster::{LeaderIntervals, LeaderWriter, RecordRetention};
use oncelog_config::{Cluster, Config};
use oncelog_metrics::Metrics;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::cluster::{
    BucketHeartbeat, CheckpointSchedule, Checkpointer, EmergencySnapshotter, IdleLogs, JournalUpkeep, Leadership,
    NextLeader,
};
use oncelog_runtime::scheduler::partitions::PartitionTable;
use oncelog_runtime::scheduler::router::{BrokenStoreHandler, Router};
use oncelog_store::StoreError;

use super::StartError;
use super::following::Member;
use super::threads::{on_thread, thread};

const HEARTBEAT_MS: u64 = 200;
const TIDY_MS: u64 = 100;
const DAMAGE_MS: u64 = 250;
const LATE_UPLOADS_MS: u64 = 250;
const STALL_CHECK_MS: u64 = 1_000;
const WITHDRAWAL: Duration = Duration::from_secs(1);
const SUCCESSOR_POLL: Duration = Duration::from_millis(20);
/// A successor takes tunnels only from a broker whose row has not expired.
const POLLS_PER_RENEWAL: u32 = 50;
/// How long followers that are stopped together with their leader may take to leave the roster.
const FOLLOWERS_LEAVING: Duration = Duration::from_millis(250);
/// Docker kills a process ten seconds after it has asked it to stop, and the resignation must fit in too.
const LAST_CHECKPOINT: Duration = Duration::from_secs(5);
/// A leader whose coordinator has had no turn during this many checks gives up the lead.
const STALLED_CHECKS: u32 = 30;
const STOPPED: &str = "this broker has stopped";
const UNSAVED: &str = "the thread that saves this leader's state to the bucket has failed";

/// A leader's threads. Dropping this ends the lead without another append, as a crash would.
pub(super) struct Leader {
    pub(super) leadership: Arc<Leadership>,
    /// How long the process had run when it took the lead. That time is no part of its startup.
    pub(super) waited: Duration,
    /// Where the threads report a failure, once the broker runs. Before that, startup meets it in its next `confirm`.
    router: Arc<OnceLock<Weak<Router>>>,
    metrics: Arc<Metrics>,
    emergency_snapshotter: Arc<Mutex<EmergencySnapshotter>>,
    /// It is there from the end of recovery until the last checkpoint.
    checkpointer: Arc<Mutex<Option<Checkpointer>>>,
    /// Dropping a sender stops its thread.
    stops: Vec<Sender<()>>,
}

impl Leader {
    /// Starts the threads. The heartbeat runs from here on, so a long recovery does not cost the lead.
    pub(super) fn start(writer: Arc<LeaderWriter>, member: &Member) -> Result<Self, StartError> {
        let Member { config, clock, metrics, membership, .. } = member;
        tracing::info!(position = writer.position(), "this broker has taken the lead");
        membership.set_status("recovering as the new leader");
        let leadership = Arc::new(Leadership::new(writer, Arc::clone(membership), &config.cluster));
        let mut leader = Self {
            emergency_snapshotter: Arc::new(Mutex::new(EmergencySnapshotter::new(Arc::clone(&leadership)))),
            leadership,
            waited: clock.exact(),
            router: Arc::default(),
            metrics: Arc::clone(metrics),
            checkpointer: Arc::default(),
            stops: Vec::new(),
        };
        let mut seen = leader.writer().position();
        leader.repeat("heartbeat", move |leadership| {
            seen = leadership.heartbeat(seen)?;
            Ok(HEARTBEAT_MS)
        })?;
        let mut shown = seen;
        let router = Arc::clone(&leader.router);
        leader.repeat("readers", move |leadership| {
            let is_writing =
                router.get().and_then(Weak::upgrade).is_some_and(|it| it.partitions.commits().is_writing());
            let pause_ms;
            (shown, pause_ms) = leadership.show_confirmed(shown, is_writing)?;
            Ok(pause_ms)
        })?;
        leader.repeat("cache", |leadership| {
            leadership.check_lease();
            leadership.writer.replicated_state().tidy().map(|()| TIDY_MS)
        })?;
        let metrics = Arc::clone(metrics);
        leader.repeat("members", move |leadership| {
            leadership.announce(&metrics).map(|()| leadership.await_announcement())
        })?;
        let Cluster { checkpoint_interval_ms, lease_ms, .. } = config.cluster;
        let mut bucket_heartbeat =
            BucketHeartbeat::new(Arc::clone(&leader.leadership), LeaderIntervals { checkpoint_interval_ms, lease_ms });
        leader.repeat("signs", move |_| Ok(bucket_heartbeat.step()))?;
        leader.repeat("successors", |leadership| Ok(leadership.look_for_successor()))?;
        let emergency_snapshotter = Arc::clone(&leader.emergency_snapshotter);
        leader.repeat("rescue", move |_| Ok(emergency_snapshotter.lock().step()))?;
        Ok(leader)
    }

    /// Ends the lead, and saves the confirmed state if the database may lack it. This blocks, and must not be called in
    /// async code.
    pub(super) fn rescue(&self) {
        self.writer().end(STOPPED);
        self.emergency_snapshotter.lock().finish();
    }

    /// Has the confirmed state saved before `on_broken` restarts the process, which empties the cache.
    pub(super) fn rescuing_before(&self, on_broken: BrokenStoreHandler) -> BrokenStoreHandler {
        let emergency_snapshotter = Arc::downgrade(&self.emergency_snapshotter);
        let writer = Arc::downgrade(self.writer());
        Box::new(move |error| {
            if let Some((emergency_snapshotter, writer)) = emergency_snapshotter.upgrade().zip(writer.upgrade()) {
                writer.end_after(error);
                // The caller may be async code, which must not call the bucket.
                let finished = thread("rescue", move || emergency_snapshotter.lock().finish()).map(JoinHandle::join);
                if !matches!(finished, Ok(Ok(()))) {
                    tracing::error!("{UNSAVED}");
                }
            }
            on_broken(error);
        })
    }

    pub(super) fn writer(&self) -> &Arc<LeaderWriter> {
        &self.leadership.writer
    }

    /// Confirms what recovery has sent, and starts the checkpoints. A new cluster takes its first one now, which shows
    /// that the bucket can be written.
    pub(super) fn finish_recovery(&mut self, config: &Config) -> Result<(), StartError> {
        let replicated_state = Arc::clone(self.writer().replicated_state());
        self.writer().confirm()?;
        self.leadership.announce(&self.metrics)?;
        let Cluster { checkpoint_interval_ms: interval_ms, history_ms, .. } = config.cluster;
        let schedule =
            CheckpointSchedule { interval_ms, history_ms, journal_bytes: replicated_state.limits().journal_bytes };
        let mut checkpointer = Checkpointer::new(
            Arc::clone(&self.leadership),
            schedule,
            Arc::clone(&self.metrics),
            replicated_state.now(),
        );
        while replicated_state.counts().last_checkpoint.is_none() {
            std::thread::sleep(Duration::from_millis(checkpointer.step(replicated_state.now())?));
            self.leadership
                .problem(JournalUpkeep::Checkpoint)
                .iter()
                .for_each(|why| self.leadership.membership.set_status(why));
        }
        *self.checkpointer.lock() = Some(checkpointer);
        let shared = Arc::clone(&self.checkpointer);
        self.repeat("checkpoints", move |_| match &mut *shared.lock() {
            Some(checkpointer) => checkpointer.step(replicated_state.now()),
            None => Ok(STALL_CHECK_MS),
        })
    }

    /// Reports failures to the running broker from now on, and watches its logs and its coordinator.
    pub(super) fn serve(&mut self, broker: &Arc<Broker>) -> Result<(), StartError> {
        let router = broker.router();
        let broker = Arc::downgrade(broker);
        self.writer().learn_lifetimes(Box::new(move |topic| {
            let broker = broker.upgrade()?;
            Some(RecordRetention::of(&broker.settings_of(broker.catalog().topic(topic)?)))
        }));
        self.router.get_or_init(|| Arc::downgrade(router));
        self.start_uploads(&router.partitions)?;
        let watched = Arc::downgrade(router);
        let mut idle_logs = IdleLogs::default();
        self.repeat("idle-logs", move |_| {
            Ok(watched.upgrade().map_or(STALL_CHECK_MS, |router| idle_logs.step(&router)))
        })?;
        // A damaged log may mean that the local disk has changed its cached bytes, which a restart mends.
        let watched = Arc::downgrade(router);
        let mut verified = 0;
        self.repeat("damage", move |leadership| {
            let damaged = watched.upgrade().map_or(0, |router| router.partitions.damages().count());
            match (damaged > verified).then(|| leadership.writer.replicated_state().verify_cache()) {
                None | Some(Ok(())) => verified = damaged,
                Some(Err(StoreError::Busy(_))) => {}
                Some(Err(error)) => return Err(error),
            }
            Ok(DAMAGE_MS)
        })?;
        let metrics = Arc::clone(&self.metrics);
        let mut turns = 0;
        let mut stalled = 0;
        self.repeat("stalls", move |_| {
            stalled = if std::mem::replace(&mut turns, metrics.coordinator_turns()) == turns { stalled + 1 } else { 0 };
            if stalled >= STALLED_CHECKS {
                return Err(StoreError::Broken(
                    "the coordinator has stalled, so another broker should lead".to_owned(),
                ));
            }
            Ok(STALL_CHECK_MS)
        })
    }

    fn start_uploads(&mut self, partitions: &Arc<PartitionTable>) -> Result<(), StartError> {
        for _ in 0..self.writer().replicated_state().limits().transfers.upload_threads {
            let partitions = Arc::downgrade(partitions);
            self.repeat("uploads", move |leadership| {
                let Some(partitions) = partitions.upgrade() else { return Ok(STALL_CHECK_MS) };
                partitions.upload_next(&leadership.writer);
                Ok(0)
            })?;
        }
        let partitions = Arc::downgrade(partitions);
        self.repeat("late-uploads", move |_| {
            if let Some(partitions) = partitions.upgrade() {
                partitions.give_up_late_uploads();
            }
            Ok(LATE_UPLOADS_MS)
        })
    }

    /// Runs `step` on a thread of its own, with the pause that it returns, until it fails or the lead ends.
    fn repeat(
        &mut self,
        name: &str,
        mut step: impl FnMut(&Leadership) -> Result<u64, StoreError> + Send + 'static,
    ) -> Result<(), StartError> {
        let leadership = Arc::clone(&self.leadership);
        let router = Arc::clone(&self.router);
        let (stop, stopped) = channel();
        self.stops.push(stop);
        let run = move || {
            let Err(error) = run_until_stopped(&mut || step(&leadership), &stopped) else { return };
            leadership.writer.end_after(&error);
            if let Some(router) = router.get().and_then(Weak::upgrade) {
                router.broken(&error);
            }
        };
        thread(name, run).map(drop)
    }

    /// Returns when the database has been away for a lease.
    pub(super) async fn cut_off(&self) {
        while !self.leadership.is_cut_off() {
            tokio::time::sleep(Duration::from_millis(TIDY_MS)).await;
        }
    }

    /// Whether a follower stays to take over. When a whole cluster is stopped, the last roster still lists them all.
    pub(super) async fn keeps_followers(&self) -> bool {
        let all_have_left = async {
            while self.leadership.membership.view().followers().next().is_some() {
                self.leadership.refresh_members();
                tokio::time::sleep(SUCCESSOR_POLL).await;
            }
        };
        tokio::time::timeout(FOLLOWERS_LEAVING, all_have_left).await.is_err()
    }

    /// No broker is left to rescue the state if the database of a stopped cluster is lost, so the bucket should have it all.
    pub(super) async fn take_last_checkpoint(&self) {
        let shared = Arc::clone(&self.checkpointer);
        let take = move || {
            let checkpointer = shared.lock().take();
            checkpointer.map_or(Ok(()), Checkpointer::take_last)
        };
        let why = tokio::select! {
            taken = on_thread("last-checkpoint", take) => match taken {
                Ok(Ok(())) => return tracing::info!("the last broker has taken a checkpoint"),
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            },
            () = tokio::time::sleep(LAST_CHECKPOINT) => format!("it takes longer than {LAST_CHECKPOINT:?}"),
            // The resignation reports that, and saves a rescue instead.
            () = self.cut_off() => return,
        };
        tracing::warn!(why, "the last broker stops without a checkpoint, so only the database has the newest commits");
    }

    /// Lets a follower take over at once, and returns whether that has worked. If the database is away, this gives up after
    /// a lease, and saves the confirmed state to the bucket.
    pub(super) async fn resign(&mut self) -> bool {
        self.stops.clear();
        let writer = Arc::clone(self.writer());
        let has_resigned = tokio::select! {
            resigned = on_thread("resign", move || writer.resign()) => matches!(resigned, Ok(Ok(()))),
            () = self.cut_off() => false,
        };
        if has_resigned {
            tracing::info!("this broker has resigned");
            return true;
        }
        tracing::warn!("this broker could not resign: a follower takes over after the lease");
        self.writer().end(STOPPED);
        let emergency_snapshotter = Arc::clone(&self.emergency_snapshotter);
        if let Err(error) = on_thread("rescue", move || emergency_snapshotter.lock().finish()).await {
            tracing::error!(%error, "{UNSAVED}");
        }
        false
    }

    /// Frees the node id after a resignation. The successor then takes no further tunnel from this process.
    pub(super) async fn withdraw(&self) {
        let writer = Arc::clone(self.writer());
        let withdrawn = tokio::time::timeout(WITHDRAWAL, on_thread("withdraw", move || writer.withdraw())).await;
        if !matches!(withdrawn, Ok(Ok(Ok(())))) {
            tracing::debug!("this broker's row is left to expire");
        }
    }

    /// Waits until another broker serves after a resignation, and has the ports forward to it. Returns false if none is left.
    pub(super) async fn follow_successor(&self) -> bool {
        for poll in 1_u32.. {
            let leadership = Arc::clone(&self.leadership);
            let renews = poll.is_multiple_of(POLLS_PER_RENEWAL);
            match on_thread("successor", move || leadership.next_leader(renews)).await {
                Ok(Ok(NextLeader::Pending)) => tokio::time::sleep(SUCCESSOR_POLL).await,
                Ok(Ok(NextLeader::Serves(successor))) => {
                    self.leadership.membership.follow_successor(*successor);
                    return true;
                }
                Ok(Ok(NextLeader::Nobody) | Err(_)) | Err(_) => break,
            }
        }
        tracing::debug!("clients are left to find the next leader themselves");
        false
    }
}

pub(super) fn run_until_stopped(
    step: &mut dyn FnMut() -> Result<u64, StoreError>,
    stopped: &Receiver<()>,
) -> Result<(), StoreError> {
    while stopped.recv_timeout(Duration::from_millis(step()?)) == Err(RecvTimeoutError::Timeout) {}
    Ok(())
}

impl Drop for Leader {
    fn drop(&mut self) {
        self.writer().end(STOPPED);
        self.writer().replicated_state().close_downloads();
    }
}
