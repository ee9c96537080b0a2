//! Last stable offset lag by topic. Topics beyond a cap share one series, which bounds the size of a scrape.

use parking_lot::Mutex;
use prometheus::{Error, GaugeVec, IntCounter};

use oncelog_engine::TopicName;

use super::Metrics;
use super::series::Registrar;

/// The maximum number of topics or groups with their own series.
pub(super) const CAP: usize = 200;

/// The label value for all remaining topics. No topic name can contain parentheses.
pub(super) const OTHER: &str = "(other)";

/// The high watermark minus the last stable offset, for a topic's worst partition.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Default)]
pub struct StableLag {
    /// The number of records that read_committed consumers cannot read yet.
    pub records: i64,
    /// Age of the oldest of them, in seconds.
    pub seconds: f64,
}

/// The two families of last-stable-offset lag.
#[derive(Debug)]
pub(super) struct ByTopic {
    records: GaugeVec,
    seconds: GaugeVec,
    dropped: IntCounter,
    /// Keeps a scrape from seeing a partial update.
    filling: Mutex<()>,
}

impl ByTopic {
    pub(super) fn new(registrar: &Registrar, dropped: IntCounter) -> Result<Self, Error> {
        let records = "partition_lso_lag_records";
        let seconds = "partition_lso_lag_seconds";
        let by = &["topic"];
        let families = Self {
            records: registrar.open_gauges(
                records,
                "Records that read_committed consumers cannot read yet because of an open transaction, worst partition",
                by,
            )?,
            seconds: registrar.open_gauges(
                seconds,
                "How long an open transaction has been blocking read_committed consumers, worst partition",
                by,
            )?,
            dropped,
            filling: Mutex::new(()),
        };
        families.fill(Vec::new())?;
        Ok(families)
    }

    /// Replaces all values. The topics with the most lag get their own series.
    fn fill(&self, mut lags: Vec<(TopicName, StableLag)>) -> Result<(), Error> {
        let held = self.filling.lock();
        lags.sort_by(|(a, x), (b, y)| {
            y.records.cmp(&x.records).then(y.seconds.total_cmp(&x.seconds)).then_with(|| a.cmp(b))
        });
        let folded = lags.split_off(lags.len().min(CAP));
        let worst = folded.iter().fold(StableLag::default(), |worst, (_, lag)| StableLag {
            records: worst.records.max(lag.records),
            seconds: worst.seconds.max(lag.seconds),
        });
        self.records.reset();
        self.seconds.reset();
        self.set(OTHER, worst)?;
        for (topic, lag) in &lags {
            self.set(topic.as_str(), *lag)?;
        }
        self.dropped.inc_by(u64::try_from(folded.len()).unwrap_or(u64::MAX));
        drop(held);
        Ok(())
    }

    /// Runs `read` while updates are locked out.
    pub(super) fn with_lock<T>(&self, read: impl FnOnce() -> T) -> T {
        let _held = self.filling.lock();
        read()
    }

    fn set(&self, topic: &str, lag: StableLag) -> Result<(), Error> {
        // Exact up to 2^53 records.
        #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
        self.records.get_metric_with_label_values(&[topic])?.set(lag.records as f64);
        self.seconds.get_metric_with_label_values(&[topic])?.set(lag.seconds);
        Ok(())
    }
}

impl Metrics {
    /// Replaces the lag of all topics. Fails only on a wrong label count, which would be a bug in this file.
    pub fn set_stable_lag(&self, lags: Vec<(TopicName, StableLag)>) -> Result<(), Error> {
        self.lag.fill(lags)
    }
}
