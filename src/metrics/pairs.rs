//! A family with two labels that are both free text.
//!
//! The prometheus crate finds a series by a hash of its label values with nothing between them, so the values `a`, `12`
//! and `a1`, `2` would share one.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc, Describer};
use prometheus::proto::MetricFamily;
use prometheus::{Error, Opts};

use oncelog_engine::SortedMap;

/// The caller must bound the number of series.
#[derive(Debug, Clone)]
pub(super) struct PairFamily<M> {
    options: Opts,
    labels: [&'static str; 2],
    description: Desc,
    new_series: fn(Opts) -> Result<M, Error>,
    series: Arc<Mutex<SortedMap<[String; 2], M>>>,
}

impl<M: Clone> PairFamily<M> {
    pub(super) fn new(
        options: Opts,
        labels: [&'static str; 2],
        new_series: fn(Opts) -> Result<M, Error>,
    ) -> Result<Self, Error> {
        Ok(Self { description: options.describe()?, options, labels, new_series, series: Arc::default() })
    }

    pub(super) fn get(&self, [first, second]: [&str; 2]) -> Result<M, Error> {
        let key = [first.to_owned(), second.to_owned()];
        let mut all = self.series.lock();
        if let Some(series) = all.get(&key) {
            return Ok(series.clone());
        }
        let options = self.options.clone().const_label(self.labels[0], first).const_label(self.labels[1], second);
        Ok(all.entry(key).or_insert((self.new_series)(options)?).clone())
    }

    pub(super) fn retain(&self, keeps: impl Fn(&[String; 2]) -> bool) {
        self.series.lock().retain(|values, _| keeps(values));
    }
}

impl<M: Collector> Collector for PairFamily<M> {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.description]
    }

    /// The registry merges families of the same name.
    fn collect(&self) -> Vec<MetricFamily> {
        self.series.lock().values().flat_map(Collector::collect).collect()
    }
}
