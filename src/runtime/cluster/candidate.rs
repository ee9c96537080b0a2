//! A follower that waits for its turn to lead. Its clock decides only when it tries. The journal decides whether it may.

use std::sync::Arc;

use super::report;
use crate::engine::Now;
use crate::metrics::Metrics;
use crate::store::StoreError;
use crate::store::cluster::members::halted_advice;
use crate::store::cluster::{Claimed, Follower, Writer};

const BUSY_POLL_MS: u64 = 2;
const IDLE_POLL_MS: u64 = 25;
const RETRY_MS: u64 = 250;
const ANNOUNCE_MS: i64 = 1_000;
/// After an outage of the database, the leader gets this many more leases to reconnect first.
const OUTAGE_LEASES: i64 = 2;

pub struct Candidate {
    follower: Box<Follower>,
    lease_ms: i64,
    /// When a journal that has stayed silent may be claimed.
    claim_mono_ms: i64,
    announce_mono_ms: i64,
    metrics: Arc<Metrics>,
    status: String,
    /// The advice for a halt that the last roster has shown.
    halted: Option<String>,
}

pub enum Candidacy {
    /// The next step is due after this many milliseconds.
    Follows(Candidate, u64),
    Leads(Arc<Writer>),
}

impl Candidate {
    pub fn new(follower: Follower, lease_ms: i64, metrics: Arc<Metrics>, now: Now) -> Self {
        let (follower, status) = (Box::new(follower), "reading the journal".to_owned());
        Self {
            follower,
            lease_ms,
            claim_mono_ms: now.mono_ms + lease_ms,
            announce_mono_ms: now.mono_ms,
            metrics,
            status,
            halted: None,
        }
    }

    /// Why this broker is not ready, for an operator.
    pub fn status(&self) -> &str {
        self.halted.as_deref().unwrap_or(&self.status)
    }

    /// After an error the process must restart.
    pub fn step(mut self, now: Now) -> Result<Candidacy, StoreError> {
        match self.follow(now) {
            Ok(Some(pause_ms)) => return Ok(Candidacy::Follows(self, pause_ms)),
            Ok(None) => {}
            Err(StoreError::Busy(why)) => return Ok(self.retry(why, now)),
            Err(error) => return Err(error),
        }
        Ok(match self.follower.claim()? {
            Claimed::Won(writer) => {
                self.metrics.claimed();
                Candidacy::Leads(writer)
            }
            Claimed::NotYet(follower, Some(why)) => Self { follower, ..self }.retry(why.to_string(), now),
            Claimed::NotYet(follower, None) => {
                Candidacy::Follows(Self { follower, claim_mono_ms: now.mono_ms + self.lease_ms, ..self }, 0)
            }
        })
    }

    fn retry(self, status: String, now: Now) -> Candidacy {
        let claim_mono_ms = now.mono_ms + (1 + OUTAGE_LEASES) * self.lease_ms;
        Candidacy::Follows(Self { status, claim_mono_ms, halted: None, ..self }, RETRY_MS)
    }

    /// Returns the pause before the next step, or `None` if a claim is due.
    fn follow(&mut self, now: Now) -> Result<Option<u64>, StoreError> {
        if self.follower.is_claiming() {
            return Ok(None);
        }
        let polled = self.follower.poll()?;
        if let Some(wall_ms) = polled.wall_ms {
            let now = self.follower.mirror().now();
            let lag_ms = now.wall_ms.saturating_sub(wall_ms).max(0);
            self.claim_mono_ms = now.mono_ms + self.lease_ms;
            self.metrics.set_follower_lag(lag_ms);
            self.status = match lag_ms > self.lease_ms {
                true => format!("reading the journal: less than {} s behind", lag_ms / 10_000 * 10 + 10),
                false => "following another broker, and ready to take over".to_owned(),
            };
        }
        let is_due = polled.groups == 0 && (self.follower.is_vacant() || now.mono_ms >= self.claim_mono_ms);
        if is_due || now.mono_ms >= self.announce_mono_ms {
            self.announce_mono_ms = now.mono_ms + ANNOUNCE_MS;
            let roster = self.follower.announce()?;
            report(self.follower.mirror(), Some(&roster), &self.metrics);
            self.halted = roster.halted.as_deref().map(halted_advice);
            if self.halted.is_some() {
                return Ok(Some(RETRY_MS));
            }
        }
        let pause_ms = match polled {
            polled if polled.groups > 1 => 0,
            polled if polled.entries > 0 => BUSY_POLL_MS,
            _ => IDLE_POLL_MS,
        };
        Ok((!is_due).then_some(pause_ms))
    }
}
