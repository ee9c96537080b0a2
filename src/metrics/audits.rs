//! What the checks of the stored audit rules have found. The number of rules is limited, so each has its own series.

use parking_lot::Mutex;
use prometheus::{Error, GaugeVec};

use oncelog_engine::group::audits::AuditStatus;
use oncelog_engine::{GroupId, SortedMap};

use super::series::Registrar;
use super::{Metrics, seconds};

#[derive(Debug)]
pub(super) struct Audits {
    states: GaugeVec,
    findings: GaugeVec,
    ages: GaugeVec,
    /// Keeps a scrape from seeing a partial update.
    pub(super) filling: Mutex<()>,
}

impl Audits {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let findings = "Results that are missing or extra by a stored rule, and records that it cannot verify, unless they are accepted";
        let ages = "Time since the check of a stored rule was last up to date";
        Ok(Self {
            states: registrar.open_gauges(
                "audit_state",
                "1 for the state of a stored rule",
                &["group", "rule", "state"],
            )?,
            findings: registrar.open_gauges("audit_findings", findings, &["group", "rule", "verdict"])?,
            ages: registrar.open_gauges("audit_age_seconds", ages, &["group", "rule"])?,
            filling: Mutex::default(),
        })
    }
}

impl Metrics {
    /// Replaces all values. Each key is a group and the name of a rule.
    pub fn set_audits(&self, all: &SortedMap<(GroupId, String), AuditStatus>, wall_ms: i64) -> Result<(), Error> {
        let Audits { states, findings, ages, filling } = &self.audits;
        let _held = filling.lock();
        [states, findings, ages].into_iter().for_each(GaugeVec::reset);
        for ((group, rule), status) in all {
            let (group, rule) = (group.as_str(), rule.as_str());
            states.get_metric_with_label_values(&[group, rule, &status.state.to_string()])?.set(1.0);
            ages.get_metric_with_label_values(&[group, rule])?.set(seconds((wall_ms - status.checked_unix_ms).max(0)));
            for (verdict, count) in
                [("missing", status.missing), ("extra", status.extra), ("unverified", status.unverified)]
            {
                findings.get_metric_with_label_values(&[group, rule, verdict])?.set(count as f64);
            }
        }
        Ok(())
    }
}
