//! How late and how healthy each group is.

use std::cmp::Reverse;

use parking_lot::Mutex;
use prometheus::{Error, Gauge, GaugeVec};

use oncelog_engine::coordinator::diagnosis::Diagnosis;
use oncelog_engine::{GroupId, TopicName};

use super::pairs::PairFamily;
use super::series::Registrar;
use super::topics::OTHER;
use super::{Metrics, seconds};

/// So many topics of a group get their own series, the latest first.
const MAX_TOPICS: usize = 10;

#[derive(Debug, Clone)]
pub struct ServiceGauges {
    pub diagnosis: Diagnosis,
    pub stalled_ms: i64,
    pub longest_run_ms: i64,
    /// The age of the lag in each topic.
    pub ages_ms: Vec<(TopicName, i64)>,
}

#[derive(Debug)]
pub(super) struct Services {
    ages: PairFamily<Gauge>,
    diagnoses: PairFamily<Gauge>,
    stalled: GaugeVec,
    runs: GaugeVec,
    /// Keeps a scrape from seeing a partial update.
    pub(super) filling: Mutex<()>,
}

impl Services {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let ages = "Age of the oldest committed record that a group has not processed, by its batch's timestamp; 0 if there is none";
        let diagnoses = "1 for the diagnosis that `oncelog group list` gives a group";
        let stalled =
            "How long a running group has not moved its offset in a partition in which records wait, worst partition";
        let runs = "The longest time for which a group has run without a break since this broker has started";
        Ok(Self {
            ages: registrar.open_pairs("group_lag_seconds", ages, ["group", "topic"], Gauge::with_opts)?,
            diagnoses: registrar.open_pairs("group_diagnosis", diagnoses, ["group", "diagnosis"], Gauge::with_opts)?,
            stalled: registrar.open_gauges("group_stalled_seconds", stalled, &["group"])?,
            runs: registrar.open_gauges("group_longest_run_seconds", runs, &["group"])?,
            filling: Mutex::default(),
        })
    }
}

impl Metrics {
    /// Replaces all values. The groups must be among those that [`Self::set_group_lag`] has returned.
    pub fn set_services(&self, groups: Vec<(GroupId, ServiceGauges)>) -> Result<(), Error> {
        let Services { ages, diagnoses, stalled, runs, filling } = &self.services;
        let _held = filling.lock();
        ages.retain(|_| false);
        diagnoses.retain(|_| false);
        stalled.reset();
        runs.reset();
        for (group, ServiceGauges { diagnosis, stalled_ms, longest_run_ms, mut ages_ms }) in groups {
            let group = group.as_str();
            diagnoses.get([group, &diagnosis.to_string()])?.set(1.0);
            stalled.get_metric_with_label_values(&[group])?.set(seconds(stalled_ms));
            runs.get_metric_with_label_values(&[group])?.set(seconds(longest_run_ms));
            ages_ms.sort_by_key(|(_, age_ms)| Reverse(*age_ms));
            for (rank, (topic, age_ms)) in ages_ms.iter().enumerate().take(MAX_TOPICS + 1) {
                ages.get([group, if rank < MAX_TOPICS { topic.as_str() } else { OTHER }])?.set(seconds(*age_ms));
            }
        }
        Ok(())
    }
}
