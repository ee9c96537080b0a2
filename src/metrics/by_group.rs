//! Transactions by the group whose offsets they carry. The first groups, up to a cap, keep their own series while they exist.

use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::{Error, Histogram, HistogramVec, IntCounter, IntCounterVec};

use oncelog_engine::{GroupId, Outcome, SortedMap, TransactionalId};

use super::groups::is_label;
use super::labels::Label;
use super::series::Registrar;
use super::topics::{CAP, OTHER};
use super::{LONG_BUCKETS, Metrics, seconds};

/// The table of ids begins again when it has this size.
const MAX_ID_BYTES: usize = 2 << 20;
/// An entry of it without its names.
const ID_BYTES: usize = 128;

#[derive(Debug)]
pub(super) struct ByGroup {
    families: Families,
    other: Arc<GroupSeries>,
    /// The coordinator takes this lock, so it is not held while a scrape is gathered.
    known: Mutex<Known>,
}

#[derive(Debug)]
struct Families {
    ended: IntCounterVec,
    duration: HistogramVec,
}

#[derive(Debug)]
struct GroupSeries {
    commits: IntCounter,
    aborts: IntCounter,
    duration: Histogram,
}

#[derive(Debug, Default)]
struct Known {
    labeled: SortedMap<GroupId, Arc<GroupSeries>>,
    /// The group for which each id last sent offsets. A program that fails often aborts before it sends any.
    ids: SortedMap<TransactionalId, (GroupId, Arc<GroupSeries>)>,
    id_bytes: usize,
}

impl Families {
    fn of(&self, group: &str) -> Result<Arc<GroupSeries>, Error> {
        Ok(Arc::new(GroupSeries {
            commits: self.ended.get_metric_with_label_values(&[group, Outcome::Commit.text()])?,
            aborts: self.ended.get_metric_with_label_values(&[group, Outcome::Abort.text()])?,
            duration: self.duration.get_metric_with_label_values(&[group])?,
        }))
    }

    fn remove(&self, group: &str) -> Result<(), Error> {
        self.ended.remove_label_values(&[group, Outcome::Commit.text()])?;
        self.ended.remove_label_values(&[group, Outcome::Abort.text()])?;
        self.duration.remove_label_values(&[group])
    }
}

impl GroupSeries {
    fn count(&self, outcome: Outcome, open_ms: i64) {
        match outcome {
            Outcome::Commit => self.commits.inc(),
            Outcome::Abort => self.aborts.inc(),
        }
        self.duration.observe(seconds(open_ms));
    }
}

impl ByGroup {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let ended =
            "Transactions by the group whose offsets they carry, or for which their transactional id last sent offsets";
        let duration = "Duration of a group's transactions, from the first partition added to the decision";
        let families = Families {
            ended: registrar.open_counters("group_transactions_total", ended, &["group", "outcome"])?,
            duration: registrar.open_histograms(
                "group_transaction_duration_seconds",
                duration,
                &["group"],
                LONG_BUCKETS,
            )?,
        };
        Ok(Self { other: families.of(OTHER)?, families, known: Mutex::default() })
    }

    #[cold]
    fn link(&self, known: &mut Known, id: &TransactionalId, group: &GroupId) -> Arc<GroupSeries> {
        if known.labeled.len() < CAP
            && is_label(group)
            && let Ok(series) = self.families.of(group.as_str())
        {
            known.labeled.entry(group.clone()).or_insert(series);
        }
        let series = Arc::clone(known.labeled.get(group).unwrap_or(&self.other));
        if known.id_bytes >= MAX_ID_BYTES {
            known.ids.clear();
            known.id_bytes = 0;
        }
        known.id_bytes += ID_BYTES + id.as_str().len() + group.as_str().len();
        known.ids.insert(id.clone(), (group.clone(), Arc::clone(&series)));
        series
    }
}

impl Metrics {
    /// Counts a stored decision. `group` is the first group that was added to its transaction.
    pub fn transaction_decided(&self, id: &TransactionalId, group: Option<&GroupId>, outcome: Outcome, open_ms: i64) {
        let mut known = self.by_group.known.lock();
        match (known.ids.get(id), group) {
            (Some((last, series)), _) if group.is_none_or(|group| group == last) => series.count(outcome, open_ms),
            (_, Some(group)) => self.by_group.link(&mut known, id, group).count(outcome, open_ms),
            (_, None) => {}
        }
    }

    /// Removes the series of deleted groups, which frees their slots for groups counted as `(other)`.
    pub fn keep_groups(&self, exists: impl Fn(&GroupId) -> bool) -> Result<(), Error> {
        let ByGroup { families, other, known } = &self.by_group;
        let mut known = known.lock();
        let gone = known.labeled.take_where(|group, _| !exists(group));
        if !gone.is_empty() {
            known.ids.retain(|_, (group, series)| exists(group) && !Arc::ptr_eq(series, other));
        }
        gone.iter().try_for_each(|(group, _)| families.remove(group.as_str()))
    }
}
