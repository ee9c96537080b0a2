//! Says when a leader gives a sign of life in the bucket. It does so without its database too, which may come back.

use std::sync::Arc;

use super::Leadership;
use crate::store::cluster::{Pace, Signer};

const POLL_MS: u64 = 50;
const RETRY_MS: u64 = 1_000;

pub struct Signing {
    leadership: Arc<Leadership>,
    signer: Signer,
    is_failing: bool,
}

impl Signing {
    pub fn new(leadership: Arc<Leadership>, pace: Pace) -> Self {
        Self { leadership, signer: Signer::new(pace), is_failing: false }
    }

    /// Gives a sign, and returns the pause before the next call.
    pub fn step(&mut self) -> u64 {
        let writer = &self.leadership.writer;
        // A new cluster's prefix stays empty until there is something to restore.
        if writer.mirror().counts().last_checkpoint.is_none() {
            return POLL_MS;
        }
        let signed = self.signer.sign(writer, self.leadership.is_cut_off());
        match &signed {
            Err(why) if !self.is_failing => {
                tracing::warn!(%why, "this leader cannot give its sign of life in the bucket")
            }
            Ok(()) if self.is_failing => tracing::info!("this leader gives its sign of life in the bucket again"),
            Ok(()) | Err(_) => {}
        }
        self.is_failing = signed.is_err();
        if self.is_failing { RETRY_MS } else { self.signer.pace().period_ms().unsigned_abs() }
    }
}
