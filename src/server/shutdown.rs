//! Clean shutdown, in order:
//!
//! 1. Waiting requests are released, the ports close, and connections finish their requests.
//! 2. The threads of the rounds, retention, compaction and disk space stop.
//! 3. Every loaded partition writes a recovery point.
//! 4. The coordinator stores those points and stops, followed by the journal's threads and the partition pool.
//! 5. The journal is settled, and `meta.db` is marked clean. If an earlier step failed, the mark is not written.
//!
//! In cluster mode the leader resigns after step 1, and stops as in a crash. Its successor recovers in any case. A leader
//! with followers resigns first, and then redirects clients until one of them serves. One without
//! takes a checkpoint before it resigns.

use std::thread::JoinHandle;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use oncelog_runtime::messages::CoordinatorMessage;
use oncelog_runtime::waiting::sleeper::SweepMessage;

use super::leader::Leader;
use super::{RunningBroker, StartError, Threads};

/// How long a clean shutdown waits for partitions to become idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the transactions that are ending may take to do so. Some clients never repeat an EndTxn that is refused.
const ENDING: Duration = Duration::from_secs(1);
/// How often a hand-over looks whether requests are still under way. All clients pause meanwhile.
const DRAIN_POLL: Duration = Duration::from_millis(10);
/// How long a leader that has resigned redirects clients at most. Compose kills it after 30 s.
const SUCCESSION: Duration = Duration::from_secs(20);
/// How long the ports stay open once its successor serves. A client finds the new leader sooner after an error code than after a refused
/// connection, which it first tries again with growing pauses.
const REDIRECTING: Duration = Duration::from_millis(900);
/// They stay open at least until each member of a classic group has been redirected. Sarama's heartbeats are 3 s apart, and
/// it leaves its group if one meets a closed port.
const HEARTBEATS: Duration = Duration::from_millis(3_500);
/// The time for the answers to the requests that are still held then.
const LAST_ANSWERS: Duration = Duration::from_millis(100);

impl RunningBroker {
    /// Shuts down cleanly. After an error, the next startup recovers as it would after a crash.
    pub async fn stop(mut self) -> Result<(), StartError> {
        let handing_over = match &self.leader {
            Some(leader) if leader.keeps_followers().await => self.leader.take(),
            Some(_) | None => None,
        };
        if let Some(leader) = &handing_over {
            leader.leadership.membership.begin_resigning();
        }
        // Release waiting Fetch and JoinGroup requests first, or their connections would not finish.
        self.broker.reader().begin_shutdown();
        self.broker.router().to_coordinator(CoordinatorMessage::PrepareStop);
        if let Some(leader) = handing_over {
            self.hand_over(leader).await;
            return Ok(());
        }
        self.stop.send_replace(true);
        let finished = async {
            if timeout(ENDING, all_ended(&mut self.tasks)).await.is_err() {
                self.broker.router().to_coordinator(CoordinatorMessage::RefuseUnfinished);
                all_ended(&mut self.tasks).await;
            }
        };
        match &self.leader {
            None => finished.await,
            Some(leader) => tokio::select! {
                () = finished => {}
                () = leader.cut_off() => {}
            },
        }
        stop_owners(self.threads, self.leader).await
    }

    async fn hand_over(self, mut leader: Leader) {
        let patience = leader.leadership.lease() / 2;
        if timeout(patience.min(ENDING), self.drained()).await.is_err() {
            self.broker.router().to_coordinator(CoordinatorMessage::RefuseUnfinished);
            drop(timeout(patience, self.drained()).await);
        }
        self.threads.router.abandon();
        let has_resigned = leader.resign().await;
        // A leader that could not resign may have logged clients in with credentials that are out of date.
        let redirecting = async {
            let resigned = Instant::now();
            let has_successor = has_resigned && leader.follow_successor().await;
            sleep(REDIRECTING).await;
            if has_successor {
                sleep_until(resigned + HEARTBEATS).await;
            }
        };
        if timeout(SUCCESSION, redirecting).await.is_err() {
            tracing::warn!(
                "no other broker has served in time, so clients are left to find the next leader themselves"
            );
        }
        leader.leadership.membership.leave();
        sleep(LAST_ANSWERS).await;
        self.crash().await;
        if has_resigned {
            leader.withdraw().await;
        }
    }

    /// Waits until the requests that are under way have their replies. One that gets none would hang until the ports close,
    /// and its client would miss the redirection. This costs little, because the resignation waits for the same commit.
    async fn drained(&self) {
        // A request may be between two of its steps at one look.
        let mut idle_looks = 0;
        while idle_looks < 2 {
            sleep(DRAIN_POLL).await;
            idle_looks = if self.threads.router.pending_replies.has_waiters() { 0 } else { idle_looks + 1 };
        }
    }

    /// Stops as in a crash. The directory is not marked clean.
    ///
    /// Returns the threads, which may still write. A hand-over must not wait for them, but a caller that opens the
    /// directory again in this process must.
    pub async fn crash(mut self) -> Vec<JoinHandle<()>> {
        self.tasks.shutdown().await;
        self.threads.abandon()
    }
}

async fn all_ended(tasks: &mut JoinSet<()>) {
    while tasks.join_next().await.is_some() {}
}

pub(super) async fn stop_owners(threads: Threads, leader: Option<Leader>) -> Result<(), StartError> {
    if let Some(mut leader) = leader {
        threads.abandon();
        leader.take_last_checkpoint().await;
        if leader.resign().await {
            leader.withdraw().await;
        }
        return Ok(());
    }
    let ended = tokio::task::spawn_blocking(move || threads.stop()).await;
    ended.map_err(|error| StartError(format!("shutdown was interrupted: {error}")))?
}

impl Threads {
    /// Flushes everything, stops the threads, and marks the directory clean. This blocks.
    fn stop(self) -> Result<(), StartError> {
        self.router.rounds.close();
        join(self.rounds)?;
        // Retention stops early. A change after the last recovery point would make the next startup scan the log.
        drop(self.sweeps.send(SweepMessage::Stop));
        self.sleepers.iter().for_each(|(sender, _)| drop(sender.send(SweepMessage::Stop)));
        join(self.sweeper)?;
        self.sleepers.into_iter().try_for_each(|(_, thread)| join(thread))?;
        if let Some((stop, thread)) = self.space_monitor {
            drop(stop);
            join(thread)?;
        }
        let partitions = &self.router.partitions;
        partitions.close_logs();
        let mut waited = Duration::ZERO;
        let step = Duration::from_millis(1);
        while !partitions.is_idle() && waited < IDLE_TIMEOUT {
            std::thread::sleep(step);
            waited = waited.saturating_add(step);
        }
        let is_idle = partitions.is_idle();
        self.router.to_coordinator(CoordinatorMessage::Stop);
        join(self.coordinator)?;
        partitions.commits().close();
        self.journal.into_iter().try_for_each(join)?;
        for (pool, thread) in self.pools {
            partitions.close(pool);
            join(thread)?;
        }
        let store = self.store.lock().take();
        match (store, is_idle, self.router.failure()) {
            (_, _, Some(why)) => Err(StartError(format!("storage failed: {why}"))),
            (Some(store), true, None) => {
                let closed = partitions.commits().settle().and_then(|()| store.close());
                Ok(closed.inspect_err(|error| partitions.this_boot().forget_after(error))?)
            }
            (Some(_), false, None) => {
                Err(StartError("partitions did not become idle, so the shutdown is not marked clean".to_owned()))
            }
            (None, _, None) => Err(StartError("the coordinator stopped unexpectedly".to_owned())),
        }
    }

    /// Stops all delivery without closing the logs. The threads exit when they run out of work.
    fn abandon(self) -> Vec<JoinHandle<()>> {
        self.router.abandon();
        self.router.rounds.close();
        drop(self.sweeps.send(SweepMessage::Stop));
        self.sleepers.iter().for_each(|(sender, _)| drop(sender.send(SweepMessage::Stop)));
        self.pools.iter().for_each(|(pool, _)| self.router.partitions.close(*pool));
        self.router.to_coordinator(CoordinatorMessage::Stop);
        self.router.partitions.commits().close();
        let mut threads = vec![self.rounds, self.coordinator, self.sweeper];
        threads.extend(self.journal);
        threads.extend(self.pools.into_iter().map(|(_, thread)| thread));
        threads.extend(self.sleepers.into_iter().map(|(_, thread)| thread));
        threads.extend(self.space_monitor.map(|(_, thread)| thread));
        threads
    }
}

fn join(thread: JoinHandle<()>) -> Result<(), StartError> {
    thread.join().map_err(|_| StartError("a thread of the broker ended with a panic".to_owned()))
}
