//! What a follower checks before it claims the lead: that the bucket goes no further than the journal.

use std::sync::Arc;

use oncelog_cluster::{Behind, Follower, Mirror, Traces};
use oncelog_engine::Now;
use oncelog_store::StoreError;

/// The pause between two looks at the bucket while a claim is held back.
const LOOK_MS: i64 = 1_000;

/// Returns `None` if the bucket fails or takes too long. The claim goes ahead then, and the leader compares later.
pub type ReadTraces = Box<dyn Fn(&Arc<Mirror>) -> Option<Traces> + Send>;

/// Waits for the bucket as long as that takes.
pub fn read_traces(mirror: &Arc<Mirror>) -> Option<Traces> {
    let failed = |error: &StoreError| tracing::debug!(%error, "the bucket is compared with the database later");
    mirror.read_traces().inspect_err(failed).into_iter().next()
}

pub(super) struct Scrutiny {
    pub(super) read: ReadTraces,
    /// The last that were read. They still count when the bucket has stopped answering.
    traces: Traces,
    behind: Option<Behind>,
    look_mono_ms: i64,
}

impl Scrutiny {
    pub(super) fn new() -> Self {
        Self { read: Box::new(read_traces), traces: Traces::default(), behind: None, look_mono_ms: i64::MIN }
    }

    /// What the last check has found.
    pub(super) fn behind(&self) -> Option<Behind> {
        self.behind
    }

    /// Returns why the follower must not claim now, if it must not.
    pub(super) fn check(&mut self, follower: &mut Follower, now: Now) -> Result<Option<String>, StoreError> {
        if self.behind.is_none() || now.mono_ms >= self.look_mono_ms {
            self.look_mono_ms = now.mono_ms + LOOK_MS;
            if let Some(traces) = (self.read)(follower.mirror()) {
                self.traces = traces;
            }
        }
        self.behind = follower.compare(&self.traces)?;
        Ok(self.behind.map(|behind| behind.to_string()))
    }
}
