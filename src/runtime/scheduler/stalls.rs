//! Tells the coordinator before each turn what the broker is waiting for, so that its timers leave long waits out
//! (`engine/pauses.rs`).

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use oncelog_cluster::LeaderWriter;
use oncelog_engine::Now;
use oncelog_engine::pauses::{BrokerStall, PauseCause};

use crate::owners::coordinator::Coordinator;
use crate::scheduler::router::Router;

pub struct StallWatch {
    /// In cluster mode, the leader's side of the journal.
    writer: Option<Arc<LeaderWriter>>,
    /// The coordinator has several turns a second even when it is idle.
    last_turn_mono_ms: AtomicI64,
    paused_ms: AtomicI64,
    paused_until_wall_ms: AtomicI64,
}

impl StallWatch {
    pub fn new(writer: Option<Arc<LeaderWriter>>) -> Self {
        Self {
            writer,
            last_turn_mono_ms: AtomicI64::new(i64::MAX),
            paused_ms: AtomicI64::new(0),
            paused_until_wall_ms: AtomicI64::new(0),
        }
    }

    pub(super) fn before_turn(&self, owner: &mut Coordinator, now: Now, router: &Router) {
        let last_turn_mono_ms = self.last_turn_mono_ms.swap(now.mono_ms, Ordering::Relaxed);
        let process = BrokerStall { cause: PauseCause::Process, since_mono_ms: last_turn_mono_ms };
        let storage = match &self.writer {
            Some(writer) => BrokerStall { cause: PauseCause::Database, since_mono_ms: writer.confirmed_mono_ms() },
            None => {
                let commits = router.partitions.commits();
                let waits = [&commits.writing_journal, &commits.flushing_logs, &router.rounds.running_turns];
                let since_mono_ms = waits.iter().fold(i64::MAX, |oldest, wait| oldest.min(wait.since_mono_ms()));
                BrokerStall { cause: PauseCause::Disk, since_mono_ms }
            }
        };
        owner.note_stalls(now, [process, storage]);
        if owner.clock().is_paused() {
            self.paused_ms.store(owner.clock().paused_ms(), Ordering::Relaxed);
            self.paused_until_wall_ms.store(now.wall_ms, Ordering::Relaxed);
        }
    }

    /// Converts a time for comparison with the coordinator's deadlines.
    pub fn serving_time(&self, now: Now) -> Now {
        Now { mono_ms: now.mono_ms - self.paused_ms.load(Ordering::Relaxed), ..now }
    }

    /// When the broker last stood still, or 0.
    pub fn paused_until_wall_ms(&self) -> i64 {
        self.paused_until_wall_ms.load(Ordering::Relaxed)
    }
}
