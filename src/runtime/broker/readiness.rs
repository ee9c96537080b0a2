//! Collects the reasons for which the broker is not ready.

use crate::broker::Broker;
use crate::cluster::Leadership;
use crate::events::readiness::Readiness;
use oncelog_store::log::repair::repair_advice;

impl Broker {
    pub fn readiness(&self) -> Readiness {
        let router = self.router();
        let mut reasons = router.partitions.damages().reasons();
        // No client needs the history, so its damage is only a warning.
        let history = self.catalog().history().and_then(|topic| topic.part(0));
        let is_only_history = reasons.len() == 1 && history.is_some_and(|part| router.partitions.damages().has(part));
        if !reasons.is_empty() {
            reasons.push(repair_advice(self.leadership().is_some()).to_owned());
        }
        let warnings = if is_only_history { reasons.len() } else { 0 };
        reasons.extend(router.failure().map(str::to_owned));
        reasons.extend(
            router.disk_full_reason().map(|why| format!("the coordinator cannot store: {why}; free some disk space")),
        );
        reasons.extend(self.leadership().and_then(Leadership::outage));
        // Low disk space is only a warning, because the broker still serves everything except new records.
        let ready = reasons.len() == warnings;
        reasons.extend(router.partitions.damages().warning());
        reasons.extend(router.partitions.space().alarms());
        reasons.extend(self.leadership().into_iter().flat_map(Leadership::alarms));
        if self.simulates_full_disk() {
            reasons.push("a full disk is simulated by an injected fault (/v1/faults)".to_owned());
        }
        if self.faults().is_some_and(|faults| faults.fails_markers(self.clock().now())) {
            reasons
                .push("a disk that is too full for markers is simulated by an injected fault (/v1/faults)".to_owned());
        }
        Readiness { ready, reasons }
    }
}
