//! Says when a leader gives a sign of life in the bucket. It does so without its database too, which may come back.
//!
//! Before its first sign it compares the journal with the bucket, which may not have answered before its claim.

use std::sync::Arc;

use oncelog_cluster::{HeartbeatWriter, Pace};
use oncelog_store::StoreError;

use super::bucket_watch::{BucketLoss, BucketOutage, has_successor};
use super::{Leadership, Standing};

const POLL_MS: u64 = 50;
const RETRY_MS: u64 = 1_000;

pub struct BucketHeartbeat {
    leadership: Arc<Leadership>,
    heartbeat_writer: HeartbeatWriter,
    outage: BucketOutage,
}

impl BucketHeartbeat {
    pub fn new(leadership: Arc<Leadership>, pace: Pace) -> Self {
        Self { leadership, heartbeat_writer: HeartbeatWriter::new(pace), outage: BucketOutage::default() }
    }

    /// Gives a sign, and returns the pause before the next call.
    pub fn step(&mut self) -> u64 {
        let writer = &self.leadership.writer;
        // A new cluster's prefix stays empty until there is something to restore.
        if writer.replicated_state().counts().last_checkpoint.is_none() {
            return POLL_MS;
        }
        let had_successor = has_successor(&self.leadership.membership.view(), Standing::Warm);
        let signed = match writer.uncompared_evidence() {
            // The other threads report a database that is away, and a halt.
            Ok(Some(evidence)) if writer.halt_if_behind(&evidence).is_err() => return RETRY_MS,
            Ok(_) => self.heartbeat_writer.sign(writer, self.leadership.is_cut_off()).map_err(StoreError::from),
            Err(error) => Err(error),
        };
        self.outage.set(signed.as_ref().err().map(|error| error.why().to_owned()));
        // An empty mount point takes every sign.
        let loss = match (signed.is_ok() && !writer.replicated_state().lacks_manifest(), had_successor) {
            (true, _) => BucketLoss::None,
            (false, false) => BucketLoss::Seen,
            (false, true) => BucketLoss::Alone,
        };
        self.leadership.set_bucket_loss(loss);
        if loss == BucketLoss::None { self.heartbeat_writer.pace().period_ms().unsigned_abs() } else { RETRY_MS }
    }
}
