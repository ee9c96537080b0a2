//! The scrub, and the partitions in which it or a read has found damage.

use prometheus::{Error, Gauge, IntCounter};

use oncelog_engine::TopicName;

use super::pairs::PairFamily;
use super::series::Registrar;
use super::topics::{CAP, OTHER};
use super::{Metrics, seconds};

#[derive(Debug)]
pub(super) struct Damage {
    scrubbed_bytes: IntCounter,
    scrub_finished: Gauge,
    partitions: PairFamily<Gauge>,
}

impl Damage {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let damage = Self {
            scrubbed_bytes: registrar.counter("scrub_bytes_total", "Bytes of partition logs verified by the scrub")?,
            scrub_finished: registrar.gauge(
                "scrub_finished_timestamp_seconds",
                "When the scrub last finished reading all partitions, as a Unix timestamp; 0 if it never has",
            )?,
            partitions: registrar.open_pairs(
                "partition_damaged",
                "1 for each partition in which damage was found",
                ["topic", "partition"],
                Gauge::with_opts,
            )?,
        };
        damage.partitions.get([OTHER, ""])?;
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
        let labels = |(topic, index): &(TopicName, i32)| [topic.as_str().to_owned(), index.to_string()];
        let now: Vec<_> = damaged.iter().take(CAP).map(labels).collect();
        // A series that stays is never removed, so that a concurrent scrape cannot miss it.
        family.retain(|labels| *labels == [OTHER, ""] || now.contains(labels));
        for [topic, index] in &now {
            family.get([topic, index])?.set(1.0);
        }
        let others = u32::try_from(damaged.len().saturating_sub(CAP)).unwrap_or(u32::MAX);
        family.get([OTHER, ""])?.set(f64::from(others));
        Ok(())
    }
}
