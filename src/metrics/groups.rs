//! Consumer group states and lag, and the memory of the coordinator's state.

use std::iter::Sum;

use parking_lot::Mutex;
use prometheus::{Error, GaugeVec, IntCounter, IntGauge};

use oncelog_engine::group::share::DeliveryTally;
use oncelog_engine::{GroupId, SortedSet};

use super::labels::{DeliveryResult, GivenUpFate, GroupKind, KeptState, Label};
use super::series::{Counters, Gauges, Registrar};
use super::topics::{CAP, OTHER};
use super::{GroupState, LagTo, Metrics, count};

/// A group's lag in records, summed over its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupLag {
    /// The lag to the last stable offset.
    pub to_stable: u64,
    /// The lag to the high watermark.
    pub to_high_watermark: u64,
}

impl GroupLag {
    /// Subtracts a part of the total.
    pub fn without(self, part: Self) -> Self {
        Self {
            to_stable: self.to_stable.saturating_sub(part.to_stable),
            to_high_watermark: self.to_high_watermark.saturating_sub(part.to_high_watermark),
        }
    }
}

impl Sum for GroupLag {
    fn sum<I: Iterator<Item = Self>>(lags: I) -> Self {
        lags.fold(Self::default(), |sum, lag| Self {
            to_stable: sum.to_stable.saturating_add(lag.to_stable),
            to_high_watermark: sum.to_high_watermark.saturating_add(lag.to_high_watermark),
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupGauges {
    /// `None` while the lag is unknown.
    pub lag: Option<GroupLag>,
    /// The lag to the last stable offset in the partitions whose offsets an old open transaction carries.
    pub held_records: u64,
    /// Whether the group has members or has committed recently.
    pub is_active: bool,
}

#[derive(Debug)]
pub(super) struct Groups {
    states: Gauges<GroupState>,
    members: IntGauge,
    state_bytes: Gauges<KeptState>,
    state_limit: IntGauge,
    state_shares: GaugeVec,
    lag: GaugeVec,
    held: GaugeVec,
    active: GaugeVec,
    deliveries: Counters<DeliveryResult>,
    given_up: Counters<GivenUpFate>,
    owed_letters: IntGauge,
    types: Gauges<GroupKind>,
    dropped: IntCounter,
    /// The groups that have their own series. The lock also keeps a scrape from seeing a partial update.
    labeled: Mutex<SortedSet<GroupId>>,
}

/// The longest group id that becomes a label value. Clients can choose ids of any length.
const NAME_BYTES: usize = 200;

pub(super) fn is_label(group: &GroupId) -> bool {
    let name = group.as_str();
    name.len() <= NAME_BYTES && name != OTHER && !name.chars().any(char::is_control)
}

impl Groups {
    pub(super) fn new(registrar: &Registrar, dropped: IntCounter) -> Result<Self, Error> {
        let lag = "Lag of a group in records; an assigned partition without a committed offset counts from its log start offset; a share group's finished records do not count; absent after a restart until all end offsets are known";
        let held = "The part of a group's lag to the last stable offset that is in partitions whose offsets are pending in a transaction that has been open for a second or more";
        let active = "1 while a consumer group has members or has committed offsets in the last ten minutes";
        let deliveries = "Deliveries of records to share groups by outcome; abandoned means that the lock or the session \
                          ended, and exhausted that the record reached the delivery limit";
        let groups = Self {
            states: registrar.gauges("groups", "Consumer groups by state", "state")?,
            members: registrar.int_gauge("group_members", "Members of all consumer groups")?,
            state_bytes: registrar.gauges(
                "state_bytes",
                "Estimated memory used by the state that clients have created, by kind",
                "kind",
            )?,
            state_limit: registrar.int_gauge("state_limit_bytes", "The setting memory.state_bytes")?,
            state_shares: registrar.open_gauges(
                "state_used_ratio",
                "How much of its limit in bytes or in number a kind of state has taken; at 1, more of it is refused",
                &["kind"],
            )?,
            lag: registrar.open_gauges("group_lag_records", lag, &["group", "to"])?,
            held: registrar.open_gauges("group_held_records", held, &["group"])?,
            active: registrar.open_gauges("group_active", active, &["group"])?,
            deliveries: registrar.counters("share_deliveries_total", deliveries, "outcome")?,
            given_up: registrar.counters(
                "share_given_up_total",
                "Records that share groups rejected or delivered too often, by whether they reached a dead-letter topic",
                "fate",
            )?,
            owed_letters: registrar
                .int_gauge("share_dead_letters_waiting", "Records that are waiting to be written to a dead-letter topic")?,
            types: registrar.gauges("groups_by_type", "Groups by the protocol of their members", "type")?,
            dropped,
            labeled: Mutex::default(),
        };
        groups.fill(Vec::new())?;
        Ok(groups)
    }

    fn set(&self, states: &[(GroupState, u64)], members: u64) {
        for state in GroupState::ALL {
            let sum = states.iter().filter(|(named, _)| named == state).map(|(_, count)| *count).sum();
            self.states.set(*state, count(sum));
        }
        self.members.set(count(members));
    }

    /// Replaces all values. A group keeps its series while it exists, and free slots go to the groups with the most
    /// lag. The remaining groups are summed in one series.
    fn fill(&self, mut lags: Vec<(GroupId, GroupGauges)>) -> Result<SortedSet<GroupId>, Error> {
        let mut labeled = self.labeled.lock();
        let rank = |gauges: &GroupGauges| gauges.lag.map(|lag| (lag.to_high_watermark, lag.to_stable));
        lags.sort_by(|(a, x), (b, y)| rank(y).cmp(&rank(x)).then_with(|| a.cmp(b)));
        let existing: SortedSet<&GroupId> = lags.iter().map(|(group, _)| group).collect();
        labeled.retain(|group| existing.contains(group));
        for (group, _) in lags.iter().filter(|(group, _)| is_label(group)) {
            if labeled.len() < CAP {
                labeled.insert(group.clone());
            }
        }
        let (kept, folded): (Vec<_>, Vec<_>) = lags.into_iter().partition(|(group, _)| labeled.contains(group));
        let rest = GroupGauges {
            lag: folded.iter().map(|(_, gauges)| gauges.lag).sum(),
            held_records: folded.iter().map(|(_, gauges)| gauges.held_records).sum(),
            is_active: false,
        };
        self.lag.reset();
        self.held.reset();
        self.active.reset();
        self.put(OTHER, rest)?;
        for (group, gauges) in &kept {
            self.put(group.as_str(), *gauges)?;
        }
        self.dropped.inc_by(u64::try_from(folded.len()).unwrap_or(u64::MAX));
        Ok(labeled.clone())
    }

    pub(super) fn with_lock<T>(&self, read: impl FnOnce() -> T) -> T {
        let _held = self.labeled.lock();
        read()
    }

    // Exact up to 2^53 records.
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
    fn put(&self, group: &str, GroupGauges { lag, held_records, is_active }: GroupGauges) -> Result<(), Error> {
        self.active.get_metric_with_label_values(&[group])?.set(f64::from(u8::from(is_active)));
        let Some(lag) = lag else { return Ok(()) };
        self.held.get_metric_with_label_values(&[group])?.set(held_records as f64);
        for (to, records) in [(LagTo::LastStableOffset, lag.to_stable), (LagTo::Watermark, lag.to_high_watermark)] {
            self.lag.get_metric_with_label_values(&[group, to.text()])?.set(records as f64);
        }
        Ok(())
    }
}

impl Metrics {
    pub fn deliveries_ended(
        &self,
        DeliveryTally { accepted, released, rejected, abandoned, exhausted }: DeliveryTally,
    ) {
        for (outcome, records) in [
            (DeliveryResult::Accepted, accepted),
            (DeliveryResult::Released, released),
            (DeliveryResult::Rejected, rejected),
            (DeliveryResult::Abandoned, abandoned),
            (DeliveryResult::Exhausted, exhausted),
        ] {
            self.groups.deliveries.add(outcome, records);
        }
    }

    pub fn records_given_up(&self, fate: GivenUpFate, records: u64) {
        self.groups.given_up.add(fate, records);
    }

    pub fn set_owed_letters(&self, records: u64) {
        self.groups.owed_letters.set(count(records));
    }

    /// `groups` is in the order of the engine's `GroupType::ALL`.
    pub fn set_group_types(&self, groups: &[u64]) {
        GroupKind::ALL.iter().zip(groups).for_each(|(kind, groups)| self.groups.types.set(*kind, count(*groups)));
    }

    /// `bytes` is in the order of the engine's `StateKind::ALL`.
    pub fn set_state_bytes(&self, bytes: &[u64], limit: u64) {
        KeptState::ALL.iter().zip(bytes).for_each(|(kind, bytes)| self.groups.state_bytes.set(*kind, count(*bytes)));
        self.groups.state_limit.set(count(limit));
    }

    /// `thousandths` has the same order.
    pub fn set_state_shares(&self, thousandths: &[u64]) {
        for (kind, share) in KeptState::ALL.iter().zip(thousandths) {
            self.groups.state_shares.with_label_values(&[kind.text()]).set(*share as f64 / 1_000.0);
        }
    }

    pub fn set_groups(&self, states: &[(GroupState, u64)], members: u64) {
        self.groups.set(states, members);
    }

    /// Replaces the lag of all groups, and returns those with their own series. Fails only on a wrong label count, which would be a bug in this file.
    pub fn set_group_lag(&self, lags: Vec<(GroupId, GroupGauges)>) -> Result<SortedSet<GroupId>, Error> {
        self.groups.fill(lags)
    }
}
