//! Typed handles for metric families. Every series of an enum label starts at 0, so that `rate()` sees the first event.

use std::borrow::Borrow;

use prometheus::core::{Collector, Metric};
use prometheus::{
    Error, Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec,
    Opts, Registry,
};

use oncelog_engine::SortedSet;

use super::labels::Label;
use super::pairs::PairFamily;

/// Creates metrics and registers them with the prefix `oncelog_`.
#[derive(Debug)]
pub(super) struct Registrar(pub(super) Registry);

impl Registrar {
    fn add<C: Collector + Clone + 'static>(&self, family: C) -> Result<C, Error> {
        self.0.register(Box::new(family.clone()))?;
        Ok(family)
    }

    pub(super) fn counter(&self, name: &str, help: &str) -> Result<IntCounter, Error> {
        self.add(IntCounter::with_opts(opts(name, help))?)
    }

    pub(super) fn gauge(&self, name: &str, help: &str) -> Result<Gauge, Error> {
        self.add(Gauge::with_opts(opts(name, help))?)
    }

    pub(super) fn int_gauge(&self, name: &str, help: &str) -> Result<IntGauge, Error> {
        self.add(IntGauge::with_opts(opts(name, help))?)
    }

    pub(super) fn histogram(&self, name: &str, help: &str, buckets: &[f64]) -> Result<Histogram, Error> {
        self.add(Histogram::with_opts(histogram_opts(name, help, buckets))?)
    }

    /// Registers a gauge with the constant value 1 that carries its information in labels.
    pub(super) fn info(&self, name: &str, help: &str, labels: &[(&str, &str)]) -> Result<(), Error> {
        let options = labels.iter().fold(opts(name, help), |all, (label, value)| all.const_label(*label, *value));
        let gauge = self.add(IntGauge::with_opts(options)?)?;
        gauge.set(1);
        Ok(())
    }

    pub(super) fn counters<L: Label>(&self, name: &str, help: &str, label: &str) -> Result<Counters<L>, Error> {
        let family = self.add(IntCounterVec::new(opts(name, help), &[label])?)?;
        let series = L::ALL.iter().map(|value| Ok((*value, family.get_metric_with_label_values(&[value.text()])?)));
        Series::of(series)
    }

    /// Registers counters with two enum labels.
    pub(super) fn pairs<A: Label, B: Label>(
        &self,
        name: &str,
        help: &str,
        labels: [&str; 2],
    ) -> Result<Counters<(A, B)>, Error> {
        let family = self.add(IntCounterVec::new(opts(name, help), &labels)?)?;
        let all = A::ALL.iter().flat_map(|a| B::ALL.iter().map(move |b| (*a, *b)));
        let series = all.map(|(a, b)| Ok(((a, b), family.get_metric_with_label_values(&[a.text(), b.text()])?)));
        Series::of(series)
    }

    pub(super) fn gauges<L: Label>(&self, name: &str, help: &str, label: &str) -> Result<Gauges<L>, Error> {
        let family = self.add(IntGaugeVec::new(opts(name, help), &[label])?)?;
        let series = L::ALL.iter().map(|value| Ok((*value, family.get_metric_with_label_values(&[value.text()])?)));
        Series::of(series)
    }

    /// Registers one counter for each label value from the configuration.
    pub(super) fn counters_named<L: Eq + Clone + AsRef<str>>(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &SortedSet<L>,
    ) -> Result<Counters<L>, Error> {
        let family = self.add(IntCounterVec::new(opts(name, help), &[label])?)?;
        let series = values.iter().map(|key| Ok((key.clone(), family.get_metric_with_label_values(&[key.as_ref()])?)));
        Series::of(series)
    }

    /// Registers one gauge for each label value from the configuration.
    pub(super) fn gauges_named<L: Eq + Clone + AsRef<str>>(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &SortedSet<L>,
    ) -> Result<Gauges<L>, Error> {
        let family = self.add(IntGaugeVec::new(opts(name, help), &[label])?)?;
        let series = values.iter().map(|key| Ok((key.clone(), family.get_metric_with_label_values(&[key.as_ref()])?)));
        Series::of(series)
    }

    pub(super) fn histograms<L: Label>(
        &self,
        name: &str,
        help: &str,
        label: &str,
        buckets: &[f64],
    ) -> Result<Histograms<L>, Error> {
        let family = self.add(HistogramVec::new(histogram_opts(name, help, buckets), &[label])?)?;
        let series = L::ALL.iter().map(|value| Ok((*value, family.get_metric_with_label_values(&[value.text()])?)));
        Series::of(series)
    }

    /// The caller must bound the number of label values.
    pub(super) fn open_counters(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec, Error> {
        self.add(IntCounterVec::new(opts(name, help), labels)?)
    }

    /// The caller must bound the number of label values.
    pub(super) fn open_gauges(&self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec, Error> {
        self.add(GaugeVec::new(opts(name, help), labels)?)
    }

    pub(super) fn open_pairs<M: Collector + Clone + 'static>(
        &self,
        name: &str,
        help: &str,
        labels: [&'static str; 2],
        new_series: fn(Opts) -> Result<M, Error>,
    ) -> Result<PairFamily<M>, Error> {
        self.add(PairFamily::new(opts(name, help), labels, new_series)?)
    }

    /// The caller must bound the number of label values.
    pub(super) fn open_histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> Result<HistogramVec, Error> {
        self.add(HistogramVec::new(histogram_opts(name, help, buckets), labels)?)
    }
}

fn opts(name: &str, help: &str) -> Opts {
    Opts::new(name, help).namespace("oncelog")
}

fn histogram_opts(name: &str, help: &str, buckets: &[f64]) -> HistogramOpts {
    HistogramOpts::new(name, help).namespace("oncelog").buckets(buckets.to_vec())
}

/// One metric for each value of a closed label set. The sets are so small that a list is the quickest to search.
#[derive(Debug)]
pub(super) struct Series<L, M>(Vec<(L, M)>);

pub(super) type Counters<L> = Series<L, IntCounter>;
pub(super) type Gauges<L> = Series<L, IntGauge>;
pub(super) type Histograms<L> = Series<L, Histogram>;

impl<L: PartialEq, M> Series<L, M> {
    fn of(all: impl Iterator<Item = Result<(L, M), Error>>) -> Result<Self, Error> {
        all.collect::<Result<_, _>>().map(Self)
    }

    fn find(&self, label: &L) -> Option<&M> {
        self.0.iter().find(|(own, _)| own == label).map(|(_, metric)| metric)
    }
}

impl<L: PartialEq> Counters<L> {
    pub(super) fn get(&self, label: &L) -> u64 {
        self.find(label).map_or(0, IntCounter::get)
    }

    pub(super) fn inc(&self, label: impl Borrow<L>) {
        if let Some(series) = self.find(label.borrow()) {
            series.inc();
        }
    }

    pub(super) fn add(&self, label: L, count: u64) {
        if let Some(series) = self.find(&label) {
            series.inc_by(count);
        }
    }
}

impl<L: PartialEq> Gauges<L> {
    pub(super) fn get(&self, label: &L) -> i64 {
        self.find(label).map_or(0, IntGauge::get)
    }

    pub(super) fn set(&self, label: L, value: i64) {
        if let Some(series) = self.find(&label) {
            series.set(value);
        }
    }

    pub(super) fn add(&self, label: impl Borrow<L>, change: i64) {
        if let Some(series) = self.find(label.borrow()) {
            series.add(change);
        }
    }
}

impl<L: PartialEq> Histograms<L> {
    /// Returns the lowest bucket bound that covers the 99th percentile of every series. Returns `None` if there are no
    /// observations or the percentile is above the last bucket.
    pub(super) fn p99(&self) -> Option<f64> {
        let bound = |series: &Histogram| {
            let metric = series.metric();
            let all = metric.get_histogram();
            let wanted = all.get_sample_count() - all.get_sample_count() / 100;
            let bucket = all.get_bucket().iter().find(|bucket| bucket.cumulative_count() >= wanted);
            bucket.map_or(f64::INFINITY, |bucket| bucket.upper_bound())
        };
        let used = self.0.iter().map(|(_, series)| series).filter(|series| series.get_sample_count() > 0);
        used.map(bound).reduce(f64::max).filter(|bound| bound.is_finite())
    }

    pub(super) fn observe(&self, label: L, value: f64) {
        if let Some(series) = self.find(&label) {
            series.observe(value);
        }
    }
}
