//! Consumer groups, and how far they are behind.

use std::collections::BTreeSet;
use std::iter::Sum;

use parking_lot::Mutex;
use prometheus::{Error, GaugeVec, IntCounter, IntGauge};

use super::labels::Label;
use super::series::{Gauges, Registrar};
use super::topics::{CAP, OTHER};
use super::{GroupState, LagTo, count};
use crate::engine::GroupId;

/// How many records a group has not committed yet, over all its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupLag {
    /// Of those that read_committed members may have.
    pub to_stable: u64,
    /// Of all.
    pub to_watermark: u64,
}

impl GroupLag {
    /// What is left of it without another one that is part of it.
    #[must_use]
    pub fn without(self, part: Self) -> Self {
        Self {
            to_stable: self.to_stable.saturating_sub(part.to_stable),
            to_watermark: self.to_watermark.saturating_sub(part.to_watermark),
        }
    }
}

impl Sum for GroupLag {
    fn sum<I: Iterator<Item = Self>>(lags: I) -> Self {
        lags.fold(Self::default(), |sum, lag| Self {
            to_stable: sum.to_stable.saturating_add(lag.to_stable),
            to_watermark: sum.to_watermark.saturating_add(lag.to_watermark),
        })
    }
}

/// What is shown of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupGauges {
    /// How far it is behind; `None` while that is not known.
    pub lag: Option<GroupLag>,
    /// Whether it has members, or committed lately.
    pub is_active: bool,
}

#[derive(Debug)]
pub(super) struct Groups {
    states: Gauges<GroupState>,
    members: IntGauge,
    lag: GaugeVec,
    active: GaugeVec,
    dropped: IntCounter,
    /// Groups with series of their own, for as long as they exist. Held while the lags are being filled.
    own: Mutex<BTreeSet<GroupId>>,
}

/// Longest name that becomes a label. A group may be called by any text of any length.
const NAME_BYTES: usize = 200;

fn is_label(group: &GroupId) -> bool {
    let name = group.as_str();
    name.len() <= NAME_BYTES && name != OTHER && !name.chars().any(char::is_control)
}

impl Groups {
    pub(super) fn new(table: &Registrar, dropped: IntCounter) -> Result<Self, Error> {
        let lag = "Records that a consumer group has not read yet, counted from the log's start in partitions that its members \
                   share and where it never committed; absent after a restart until all ends of its partitions are known";
        let active = "1 while a consumer group has members or has committed offsets in the last ten minutes";
        let groups = Self {
            states: table.gauges("groups", "Consumer groups by state", "state")?,
            members: table.int_gauge("group_members", "Members of all consumer groups")?,
            lag: table.open_gauges("group_lag_records", lag, &["group", "to"])?,
            active: table.open_gauges("group_active", active, &["group"])?,
            dropped,
            own: Mutex::default(),
        };
        groups.fill(Vec::new())?;
        Ok(groups)
    }

    pub(super) fn set(&self, states: &[(GroupState, u64)], members: u64) {
        for state in GroupState::ALL {
            let sum = states.iter().filter(|(named, _)| named == state).map(|(_, count)| *count).sum();
            self.states.set(*state, count(sum));
        }
        self.members.set(count(members));
    }

    /// Replaces what was there. A group keeps its series while it exists; of new ones those that are furthest behind get some
    /// of what is free. All others share one.
    pub(super) fn fill(&self, mut lags: Vec<(GroupId, GroupGauges)>) -> Result<(), Error> {
        let mut own = self.own.lock();
        let rank = |shown: &GroupGauges| shown.lag.map(|lag| (lag.to_watermark, lag.to_stable));
        lags.sort_by(|(a, x), (b, y)| rank(y).cmp(&rank(x)).then_with(|| a.cmp(b)));
        let there: BTreeSet<&GroupId> = lags.iter().map(|(group, _)| group).collect();
        own.retain(|group| there.contains(group));
        for (group, _) in lags.iter().filter(|(group, _)| is_label(group)) {
            if own.len() < CAP {
                own.insert(group.clone());
            }
        }
        let (kept, folded): (Vec<_>, Vec<_>) = lags.into_iter().partition(|(group, _)| own.contains(group));
        let rest = GroupGauges { lag: folded.iter().map(|(_, shown)| shown.lag).sum(), is_active: false };
        self.lag.reset();
        self.active.reset();
        self.put(OTHER, rest)?;
        for (group, shown) in &kept {
            self.put(group.as_str(), *shown)?;
        }
        self.dropped.inc_by(u64::try_from(folded.len()).unwrap_or(u64::MAX));
        drop(own);
        Ok(())
    }

    pub(super) fn with_lock<T>(&self, read: impl FnOnce() -> T) -> T {
        let _held = self.own.lock();
        read()
    }

    // Exact up to 2^53 records.
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
    fn put(&self, group: &str, GroupGauges { lag, is_active }: GroupGauges) -> Result<(), Error> {
        self.active.get_metric_with_label_values(&[group])?.set(f64::from(u8::from(is_active)));
        let Some(lag) = lag else { return Ok(()) };
        for (to, records) in [(LagTo::LastStableOffset, lag.to_stable), (LagTo::Watermark, lag.to_watermark)] {
            self.lag.get_metric_with_label_values(&[group, to.text()])?.set(records as f64);
        }
        Ok(())
    }
}
