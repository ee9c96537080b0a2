//! The scrub, and the partitions in which it or a read has found damage.

use parking_lot::Mutex;
use prometheus::{Error, Gauge, GaugeVec, IntCounter};

use oncelog_engine::TopicName;

use super::series::Registrar;
use super::topics::{CAP, OTHER};
use super::{Metrics, seconds};

#[derive(Debug)]
pub(super) struct Damage {
    scrubbed_bytes: IntCounter,
    scrub_finished: Gauge,
    partitions: GaugeVec,
    /// The topics and partitions that have a series.
    shown: Mutex<Vec<[String; 2]>>,
}

impl Damage {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let damage = Self {
            scrubbed_bytes: registrar.counter("scrub_bytes_total", "Bytes of partition logs verified by the scrub")?,
            scrub_finished: registrar.gauge(
                "scrub_finished_timestamp_seconds",
                "When the scrub last finished reading all partitions, as a Unix timestamp; 0 if it never has",
            )?,
            partitions: registrar.open_gauges(
                "partition_damaged",
                "1 for each partition in which damage was found",
                &["topic", "partition"],
            )?,
            shown: Mutex::default(),
        };
        damage.partitions.get_metric_with_label_values(&[OTHER, ""])?;
        Ok(damage)
    }
}

impl Metrics {
    pub fn scrubbed(&self, bytes: u64) {
        self.damage.scrubbed_bytes.inc_by(bytes);
    }

    pub fn set_scrub_finished(&self, wall_ms: Option<i64>) {
        self.damage.scrub_finished.set(wall_ms.map_or(0.0, seconds));
    }

    pub fn scrub_finished_seconds(&self) -> Option<f64> {
        Some(self.damage.scrub_finished.get()).filter(|seconds| *seconds > 0.0)
    }

    /// Replaces the damaged partitions. Fails only on a wrong label count, which would be a bug in this file.
    pub fn set_damaged_partitions(&self, damaged: &[(TopicName, i32)]) -> Result<(), Error> {
        let family = &self.damage.partitions;
        let mut shown = self.damage.shown.lock();
        let labels = |(topic, index): &(TopicName, i32)| [topic.as_str().to_owned(), index.to_string()];
        let now: Vec<_> = damaged.iter().take(CAP).map(labels).collect();
        // A series that stays is never removed, so that a concurrent scrape cannot miss it.
        shown
            .iter()
            .filter(|labels| !now.contains(labels))
            .try_for_each(|labels| family.remove_label_values(labels))?;
        now.iter().try_for_each(|labels| family.get_metric_with_label_values(labels).map(|series| series.set(1.0)))?;
        let others = u32::try_from(damaged.len().saturating_sub(CAP)).unwrap_or(u32::MAX);
        family.get_metric_with_label_values(&[OTHER, ""])?.set(f64::from(others));
        *shown = now;
        Ok(())
    }
}
