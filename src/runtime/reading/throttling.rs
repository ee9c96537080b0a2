//! Measures clients against their quotas. Usage is kept in memory only, so no owner is involved, and every client starts afresh
//! after a restart.

use crate::events::warnings::WarningThrottle;
use crate::reading::FetchReader;
use oncelog_engine::access::Principal;
use oncelog_engine::quota::{QuotaDirection, QuotaUsage};
use oncelog_metrics::QuotaLabel;
use parking_lot::Mutex;
use std::hash::{BuildHasher, RandomState};

#[derive(Debug)]
pub(crate) struct Throttling {
    usage: Mutex<QuotaUsage>,
    /// Its keys are random, so a client cannot choose an id that shares the account of another.
    hasher: RandomState,
    log: WarningThrottle,
}

impl Throttling {
    pub(crate) fn new(burst_ms: i64) -> Self {
        Self {
            usage: Mutex::new(QuotaUsage::new(burst_ms)),
            hasher: RandomState::new(),
            log: WarningThrottle::default(),
        }
    }
}

/// The quota that applies to one request.
pub struct QuotaMeter<'a> {
    reader: &'a FetchReader,
    direction: QuotaDirection,
    principal: &'a Principal,
    client_id: &'a str,
    account: u64,
    bytes_per_second: i64,
}

impl QuotaMeter<'_> {
    pub fn bytes_per_second(&self) -> usize {
        usize::try_from(self.bytes_per_second).unwrap_or(usize::MAX)
    }

    /// Counts `bytes`, and returns the throttle time in milliseconds. The caller must impose it, because it is reported
    /// to the operator here.
    pub fn charge(&self, bytes: usize) -> i32 {
        let throttling = &self.reader.throttling;
        let now = self.reader.clock().now();
        let throttle_ms = throttling.usage.lock().charge(self.account, self.bytes_per_second, bytes, now.mono_ms);
        if throttle_ms > 0 {
            let (quota, what) = match self.direction {
                QuotaDirection::Produce => {
                    (QuotaLabel::Produce, "a client is throttled because it exceeds producer_byte_rate")
                }
                QuotaDirection::Fetch => {
                    (QuotaLabel::Fetch, "a client is throttled because it exceeds consumer_byte_rate")
                }
            };
            self.reader.metrics().throttled(quota, throttle_ms);
            if let Some(silenced) = throttling.log.admits(what, now) {
                let principal = self.principal.as_str();
                let client_id = format!("{:.255}", self.client_id);
                let bytes_per_second = self.bytes_per_second;
                tracing::info!(principal, client_id, bytes_per_second, throttle_ms, silenced, "{what}");
            }
        }
        throttle_ms
    }
}

impl FetchReader {
    /// Returns the quota of a client, if it has one. While no quota is set, this reads one flag.
    pub fn meter<'a>(
        &'a self,
        direction: QuotaDirection,
        principal: &'a Principal,
        client_id: &'a str,
    ) -> Option<QuotaMeter<'a>> {
        if !self.may_have_quotas() || principal.is_operator() {
            return None;
        }
        let applied = self.access().quotas.applied(direction, principal.name(), client_id)?;
        let account = self.throttling.hasher.hash_one((direction, applied.shared_by));
        Some(QuotaMeter {
            reader: self,
            direction,
            principal,
            client_id,
            account,
            bytes_per_second: applied.bytes_per_second,
        })
    }
}
