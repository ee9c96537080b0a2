//! The [`Broker`] methods that change quotas and measure clients against them. Usage is kept in memory only, so no
//! owner is involved, and every client starts afresh after a restart.

use std::hash::{BuildHasher, RandomState};

use parking_lot::Mutex;

use oncelog_engine::Refusal;
use oncelog_engine::access::Principal;
use oncelog_engine::quota::{Direction, QuotaChange, QuotaError, Usage};
use oncelog_metrics::Quota;

use crate::access::AccessChange;
use crate::audit::Author;
use crate::broker::{Broker, expect_reply};
use crate::messages::Reply;
use crate::warnings::WarningLog;

#[derive(Debug)]
pub(super) struct Throttling {
    usage: Mutex<Usage>,
    /// Its keys are random, so a client cannot choose an id that shares the account of another.
    hasher: RandomState,
    log: WarningLog,
}

impl Throttling {
    pub(super) fn new(burst_ms: i64) -> Self {
        Self { usage: Mutex::new(Usage::new(burst_ms)), hasher: RandomState::new(), log: WarningLog::default() }
    }
}

/// The quota that applies to one request.
pub struct Meter<'a> {
    broker: &'a Broker,
    direction: Direction,
    principal: &'a Principal,
    client_id: &'a str,
    account: u64,
    bytes_per_second: i64,
}

impl Broker {
    /// Applies or only validates the entries in one commit, and returns a result for each. It waits and fails like the
    /// changes in `access.rs`.
    pub async fn alter_quotas(
        &self,
        by: &Author,
        changes: Vec<QuotaChange>,
        validate_only: bool,
    ) -> Result<Vec<Result<(), QuotaError>>, Refusal> {
        expect_reply!(
            Reply::QuotasAltered,
            self.change_access(by, AccessChange::AlterQuotas { changes, validate_only }).await?
        )
    }

    /// Returns the quota of a client, if it has one. While no quota is set, this reads one flag.
    pub fn meter<'a>(
        &'a self,
        direction: Direction,
        principal: &'a Principal,
        client_id: &'a str,
    ) -> Option<Meter<'a>> {
        if !self.router().has_quotas() && self.following.is_none() || principal.is_operator() {
            return None;
        }
        let applied = self.access().quotas.applied(direction, principal.name(), client_id)?;
        let account = self.throttling.hasher.hash_one((direction, applied.shared_by));
        Some(Meter {
            broker: self,
            direction,
            principal,
            client_id,
            account,
            bytes_per_second: applied.bytes_per_second,
        })
    }
}

impl Meter<'_> {
    pub fn bytes_per_second(&self) -> usize {
        usize::try_from(self.bytes_per_second).unwrap_or(usize::MAX)
    }

    /// Counts `bytes`, and returns the throttle time in milliseconds. The caller must impose it, because it is reported
    /// to the operator here.
    pub fn charge(&self, bytes: usize) -> i32 {
        let (throttling, now) = (&self.broker.throttling, self.broker.clock().now());
        let throttle_ms = throttling.usage.lock().charge(self.account, self.bytes_per_second, bytes, now.mono_ms);
        if throttle_ms > 0 {
            let (quota, what) = match self.direction {
                Direction::Produce => (Quota::Produce, "a client is throttled because it exceeds producer_byte_rate"),
                Direction::Fetch => (Quota::Fetch, "a client is throttled because it exceeds consumer_byte_rate"),
            };
            self.broker.metrics().throttled(quota, throttle_ms);
            if let Some(silenced) = throttling.log.admits(what, now) {
                let (principal, client_id) = (self.principal.as_str(), format!("{:.255}", self.client_id));
                let bytes_per_second = self.bytes_per_second;
                tracing::info!(?principal, ?client_id, bytes_per_second, throttle_ms, silenced, "{what}");
            }
        }
        throttle_ms
    }
}
