//! The tasks of streams groups, and why a group has none.

use parking_lot::Mutex;
use prometheus::{Error, GaugeVec};

use oncelog_engine::GroupId;
use oncelog_engine::group::streams::{TaskCounts, TaskRole, TopologyNotReady};

use super::Metrics;
use super::groups::is_label;
use super::series::Registrar;
use super::topics::{CAP, OTHER};

#[derive(Debug)]
pub(super) struct Streams {
    tasks: GaugeVec,
    standby_lag: GaugeVec,
    not_ready: GaugeVec,
    /// It keeps a scrape from seeing a partial update.
    lock: Mutex<()>,
}

impl Streams {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let lag = "Changelog records by which a streams group's standby tasks lag, as reported by its members";
        let not_ready = "1 while a streams group with members has no tasks, by the reason";
        let streams = Self {
            tasks: registrar.open_gauges(
                "streams_tasks",
                "Tasks that the members of a streams group own",
                &["group", "role"],
            )?,
            standby_lag: registrar.open_gauges("streams_standby_lag_records", lag, &["group"])?,
            not_ready: registrar.open_gauges("streams_not_ready", not_ready, &["group", "reason"])?,
            lock: Mutex::default(),
        };
        streams.add(OTHER, &TaskCounts::default())?;
        Ok(streams)
    }

    pub(super) fn with_lock<T>(&self, read: impl FnOnce() -> T) -> T {
        let _held = self.lock.lock();
        read()
    }

    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
    fn add(&self, group: &str, counts: &TaskCounts) -> Result<(), Error> {
        for (role, tasks) in [(TaskRole::Active, counts.active), (TaskRole::Standby, counts.standby)] {
            self.tasks.get_metric_with_label_values(&[group, role.name()])?.add(tasks as f64);
        }
        self.standby_lag.get_metric_with_label_values(&[group])?.add(counts.standby_lag as f64);
        for reason in TopologyNotReady::REASONS {
            let applies = f64::from(u8::from(counts.not_ready == Some(reason)));
            self.not_ready.get_metric_with_label_values(&[group, reason])?.add(applies);
        }
        Ok(())
    }
}

impl Metrics {
    /// Replaces all values. The first groups get their own series, and the rest are summed in one.
    pub fn set_streams_groups(&self, groups: &[(GroupId, TaskCounts)]) -> Result<(), Error> {
        let streams = &self.streams;
        let _held = streams.lock.lock();
        [&streams.tasks, &streams.standby_lag, &streams.not_ready].into_iter().for_each(GaugeVec::reset);
        streams.add(OTHER, &TaskCounts::default())?;
        for (position, (group, counts)) in groups.iter().enumerate() {
            streams.add(if position < CAP && is_label(group) { group.as_str() } else { OTHER }, counts)?;
        }
        Ok(())
    }
}
