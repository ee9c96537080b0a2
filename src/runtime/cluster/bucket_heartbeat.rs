//! Schedules the uploads of the leader's [`HeartbeatObject`](oncelog_cluster::HeartbeatObject), which shows in the
//! bucket that the leader is alive. The uploads continue during an outage of the database.
//!
//! Before the first upload, the leader checks that the journal has every frame that the bucket knows of. The same check
//! before the claim is skipped if the bucket does not respond.

use std::sync::Arc;

use oncelog_cluster::{HeartbeatWriter, LeaderIntervals};
use oncelog_store::StoreError;

use super::bucket_watch::{BucketLoss, BucketOutage, has_successor};
use super::{CacheWarmth, Leadership};

const POLL_MS: u64 = 50;
const RETRY_MS: u64 = 1_000;

pub struct BucketHeartbeat {
    leadership: Arc<Leadership>,
    heartbeat_writer: HeartbeatWriter,
    outage: BucketOutage,
}

impl BucketHeartbeat {
    pub fn new(leadership: Arc<Leadership>, pace: LeaderIntervals) -> Self {
        Self { leadership, heartbeat_writer: HeartbeatWriter::new(pace), outage: BucketOutage::default() }
    }

    /// Uploads a heartbeat object, and returns the pause in milliseconds before the next call.
    pub fn step(&mut self) -> u64 {
        let writer = &self.leadership.writer;
        // A new cluster writes nothing to the bucket before its first checkpoint, because there is nothing to restore
        // yet.
        if writer.replicated_state().counts().last_checkpoint.is_none() {
            return POLL_MS;
        }
        let had_successor = has_successor(&self.leadership.membership.view(), CacheWarmth::Warm);
        let signed = match writer.uncompared_evidence() {
            // The error is an outage of the database or a halted cluster. Other threads report both.
            Ok(Some(evidence)) if writer.halt_if_behind(&evidence).is_err() => return RETRY_MS,
            Ok(_) => self.heartbeat_writer.sign(writer, self.leadership.is_cut_off()).map_err(StoreError::from),
            Err(error) => Err(error),
        };
        self.outage.set(signed.as_ref().err().map(|error| error.why().to_owned()));
        // A successful upload is not enough: a bucket directory whose volume is not mounted accepts uploads too, but
        // lacks the manifest.
        let loss = match (signed.is_ok() && !writer.replicated_state().lacks_manifest(), had_successor) {
            (true, _) => BucketLoss::None,
            (false, false) => BucketLoss::Seen,
            (false, true) => BucketLoss::Alone,
        };
        self.leadership.set_bucket_loss(loss);
        if loss == BucketLoss::None { self.heartbeat_writer.pace().period_ms().unsigned_abs() } else { RETRY_MS }
    }
}
