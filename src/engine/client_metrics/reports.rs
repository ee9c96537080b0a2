//! The last push of each client, bounded in number, bytes and age.

use std::sync::Arc;

use super::{ClientInstance, RequestedMetrics};
use crate::access::Principal;
use crate::{Now, Refusal, SortedMap};

pub(super) const MAX_CLIENTS: usize = 1_000;
/// The limit on the payloads of all reports together.
pub(super) const MAX_BYTES: usize = 8 << 20;
/// A report is kept for three intervals, but for at least this long, as in Kafka.
const MIN_KEPT_MS: i64 = 60_000;

/// One accepted push.
#[derive(Debug)]
pub struct MetricsReport {
    pub client: ClientInstance,
    pub principal: Principal,
    pub subscription_id: i32,
    pub interval_ms: i32,
    pub received: Now,
    /// Whether the client said that it is closing.
    pub is_terminating: bool,
    /// An uncompressed OTLP `MetricsData` message. It is several times smaller than its decoded form.
    pub payload: Box<[u8]>,
    pub data_points: usize,
}

impl MetricsReport {
    fn age_ms(&self, now: Now) -> i64 {
        now.mono_ms.saturating_sub(self.received.mono_ms)
    }

    fn is_current(&self, now: Now) -> bool {
        self.age_ms(now) <= i64::from(self.interval_ms).saturating_mul(3).max(MIN_KEPT_MS)
    }
}

/// The reports by client instance id. At a limit the oldest make room, and their clients return with their next push.
#[derive(Debug, Default)]
pub struct MetricsReports(SortedMap<String, Arc<MetricsReport>>);

impl MetricsReports {
    /// Checks a push against the client's previous one.
    ///
    /// Half an interval must lie between two pushes. Clients spread their first push over 0.5 to 1.5 intervals, and they
    /// start over like that after every error.
    pub fn admit(
        &self,
        id: &str,
        principal: &Principal,
        requested: &RequestedMetrics,
        is_terminating: bool,
        now: Now,
    ) -> Result<(), Refusal> {
        let Some(last) = self.0.get(id).filter(|last| last.is_current(now)) else { return Ok(()) };
        if last.is_terminating || last.principal != *principal {
            return Err(Refusal::InvalidRequest);
        }
        let is_early = last.age_ms(now).saturating_mul(2) < i64::from(requested.interval_ms);
        if is_early && !is_terminating && last.subscription_id == requested.subscription_id {
            return Err(Refusal::ThrottlingQuotaExceeded);
        }
        Ok(())
    }

    pub fn insert(&mut self, report: MetricsReport) {
        self.expire(report.received);
        self.0.remove(&report.client.id);
        let mut bytes = self.0.values().fold(report.payload.len(), |sum, kept| sum.saturating_add(kept.payload.len()));
        while (self.0.len() >= MAX_CLIENTS || bytes > MAX_BYTES)
            && let Some(oldest) = self.0.values().min_by_key(|kept| kept.received.mono_ms).cloned()
        {
            bytes = bytes.saturating_sub(oldest.payload.len());
            self.0.remove(&oldest.client.id);
        }
        self.0.insert(report.client.id.clone(), Arc::new(report));
    }

    /// Drops the reports that are too old, and returns the rest.
    pub fn current(&mut self, now: Now) -> Vec<Arc<MetricsReport>> {
        self.expire(now);
        self.0.values().cloned().collect()
    }

    fn expire(&mut self, now: Now) {
        self.0.retain(|_, report| report.is_current(now));
    }
}
