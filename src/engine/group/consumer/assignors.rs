//! The assignors, which give every partition of a subscribed topic to exactly one subscriber (G-551 to G-553).
//!
//! Their result depends only on their input, and applying one to its own result changes nothing.

use std::sync::Arc;

use super::member::{ConsumerMember, Subscribed};
use crate::catalog::{Catalog, Topic};
use crate::{PartitionId, SortedMap, SortedSet};

/// How many subscriptions `uniform` examines while it looks for partitions to move. It bounds the time that the
/// coordinator spends on thousands of different subscriptions. The assignment is complete even if it runs out.
const BALANCING_BUDGET: usize = 2_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ConsumerAssignor {
    /// Evens out the members' numbers of partitions, and moves as few as it can.
    #[default]
    Uniform,
    /// Cuts each topic into ranges, so that a member gets the same partition numbers of topics of equal size.
    Range,
}

impl ConsumerAssignor {
    pub fn named(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Returns a target for each of `members`, in their order.
    pub(super) fn assign(self, members: &[&ConsumerMember], catalog: &Catalog) -> Vec<SortedSet<PartitionId>> {
        let demand = Demand::of(members, catalog);
        match self {
            Self::Uniform => Balance::keeping(members, &demand).complete(),
            Self::Range => ranges(&demand),
        }
    }
}

/// Who subscribes to what. Members, topics and cohorts are known by their positions. A *cohort* is the members that
/// share a subscription, so the work does not grow with members times topics.
struct Demand<'a> {
    /// Each subscribed topic that exists, with its cohorts in ascending order.
    topics: Vec<(&'a Topic, Vec<usize>)>,
    /// The members of each cohort, in ascending order.
    cohorts: Vec<Vec<usize>>,
    cohort_of: Vec<usize>,
}

impl<'a> Demand<'a> {
    fn of(members: &[&ConsumerMember], catalog: &'a Catalog) -> Self {
        let mut numbers: SortedMap<*const Subscribed, usize> = SortedMap::new();
        let mut topics: SortedMap<&str, (&Topic, Vec<usize>)> = SortedMap::new();
        let mut cohorts = Vec::<Vec<usize>>::new();
        let mut cohort_of = Vec::with_capacity(members.len());
        for (position, member) in members.iter().enumerate() {
            let cohort = *numbers.entry(Arc::as_ptr(&member.own.subscribed)).or_insert(cohorts.len());
            cohort_of.push(cohort);
            if let Some(known) = cohorts.get_mut(cohort) {
                known.push(position);
                continue;
            }
            cohorts.push(vec![position]);
            for topic in member.own.subscribed.topics().filter_map(|name| catalog.topic(name.as_str())) {
                let (_, subscribers) = topics.entry(topic.name.as_str()).or_insert((topic, Vec::new()));
                subscribers.push(cohort);
            }
        }
        Self { topics: topics.into_values().collect(), cohorts, cohort_of }
    }

    fn subscribers(&self, cohorts: &[usize]) -> usize {
        cohorts.iter().filter_map(|cohort| self.cohorts.get(*cohort)).map(Vec::len).sum()
    }
}

fn ranges(demand: &Demand<'_>) -> Vec<SortedSet<PartitionId>> {
    let mut targets = vec![SortedSet::new(); demand.cohort_of.len()];
    for (topic, cohorts) in &demand.topics {
        let count = topic.parts.len();
        let subscribers = demand.subscribers(cohorts);
        let each = count.checked_div(subscribers).unwrap_or(0);
        let extra = count.checked_rem(subscribers).unwrap_or(0);
        let members = cohorts.iter().filter_map(|cohort| demand.cohorts.get(*cohort));
        let first: SortedSet<usize> = members.flat_map(|members| members.iter().take(count)).copied().collect();
        let mut parts = topic.parts.iter();
        for (rank, member) in first.into_iter().enumerate() {
            let range = parts.by_ref().take(each.saturating_add(usize::from(rank < extra)));
            if let Some(target) = targets.get_mut(member) {
                target.extend(range);
            }
        }
    }
    targets
}

/// A member's number of partitions, and the member.
type Load = (usize, usize);

/// The state of the uniform assignor.
struct Balance<'a> {
    demand: &'a Demand<'a>,
    /// Each member's partitions, with their topics first.
    shares: Vec<SortedSet<(usize, PartitionId)>>,
    /// The loads of each cohort's members.
    loads: Vec<SortedSet<Load>>,
    /// The partitions that no member has yet, with their topics.
    free: SortedMap<PartitionId, usize>,
    budget: usize,
}

impl<'a> Balance<'a> {
    /// Starts with each member's previous target, as far as the member still subscribes to it.
    fn keeping(members: &[&ConsumerMember], demand: &'a Demand<'a>) -> Self {
        let numbered = demand.topics.iter().enumerate();
        let mut free: SortedMap<PartitionId, usize> =
            numbered.flat_map(|(number, (topic, _))| topic.parts.iter().map(move |part| (*part, number))).collect();
        let mut shares = Vec::new();
        let mut loads = vec![SortedSet::new(); demand.cohorts.len()];
        for (position, (member, cohort)) in members.iter().zip(&demand.cohort_of).enumerate() {
            let subscribes =
                |topic: &usize| demand.topics.get(*topic).is_some_and(|(_, by)| by.binary_search(cohort).is_ok());
            let kept =
                member.target.iter().filter_map(|part| Some((free.get(part).copied().filter(subscribes)?, *part)));
            let share: SortedSet<(usize, PartitionId)> = kept.collect();
            for (_, part) in &share {
                free.remove(part);
            }
            if let Some(loads) = loads.get_mut(*cohort) {
                loads.insert((share.len(), position));
            }
            shares.push(share);
        }
        Self { demand, shares, loads, free, budget: BALANCING_BUDGET }
    }

    fn complete(mut self) -> Vec<SortedSet<PartitionId>> {
        // Topics with few subscribers go first, so that the others can fill the gaps.
        let choices: Vec<usize> = self.demand.topics.iter().map(|(_, by)| self.demand.subscribers(by)).collect();
        let mut free: Vec<(usize, PartitionId)> = self.free.iter().map(|(part, topic)| (*topic, *part)).collect();
        free.sort_by_key(|(topic, part)| (choices.get(*topic), *topic, *part));
        for entry in free {
            if let Some((_, member)) = self.least_loaded(entry.0) {
                self.change(member, |share| share.insert(entry));
            }
        }
        while self.even_out() {}
        self.shares.into_iter().map(|share| share.into_iter().map(|(_, part)| part).collect()).collect()
    }

    /// Moves partitions from the most loaded members to subscribers that have at least two fewer. Each move lowers the
    /// sum of the loads' squares, so this ends. Returns whether it moved any.
    fn even_out(&mut self) -> bool {
        let mut donors: SortedSet<Load> = self.loads.iter().flatten().copied().collect();
        let mut everyone = donors.clone();
        let mut moved = false;
        while let Some((load, donor)) = donors.pop_last() {
            let lowest = everyone.first().map_or(0, |(load, _)| *load);
            if load <= lowest.saturating_add(1) || self.budget == 0 {
                break;
            }
            let Some((entry, (less, receiver))) = self.best_move(donor, lowest) else { continue };
            if load <= less.saturating_add(1) {
                continue;
            }
            self.change(donor, |share| share.remove(&entry));
            self.change(receiver, |share| share.insert(entry));
            for loads in [&mut donors, &mut everyone] {
                loads.remove(&(load, donor));
                loads.remove(&(less, receiver));
                loads.extend([(load.saturating_sub(1), donor), (less.saturating_add(1), receiver)]);
            }
            moved = true;
        }
        moved
    }

    /// Finds the partition of `donor` whose topic has the least loaded subscriber. No member has less than `lowest`.
    fn best_move(&mut self, donor: usize, lowest: usize) -> Option<((usize, PartitionId), Load)> {
        let mut best: Option<((usize, PartitionId), Load)> = None;
        let mut next = self.shares.get(donor)?.last().copied();
        while let Some(entry) = next.filter(|_| best.is_none_or(|(_, (load, _))| load > lowest)) {
            let cohorts = self.demand.topics.get(entry.0).map_or(0, |(_, cohorts)| cohorts.len());
            self.budget = self.budget.saturating_sub(cohorts);
            let receiver = self.least_loaded(entry.0)?;
            if best.is_none_or(|(_, known)| receiver < known) {
                best = Some((entry, receiver));
            }
            next = self.shares.get(donor)?.range(..(entry.0, PartitionId(i64::MIN))).next_back().copied();
        }
        best
    }

    fn least_loaded(&self, topic: usize) -> Option<Load> {
        let (_, cohorts) = self.demand.topics.get(topic)?;
        cohorts.iter().filter_map(|cohort| self.loads.get(*cohort)?.first()).min().copied()
    }

    /// Changes a member's share, and keeps `loads` in step.
    fn change(&mut self, member: usize, change: impl FnOnce(&mut SortedSet<(usize, PartitionId)>) -> bool) {
        let loads = self.demand.cohort_of.get(member).and_then(|cohort| self.loads.get_mut(*cohort));
        let (Some(share), Some(loads)) = (self.shares.get_mut(member), loads) else { return };
        loads.remove(&(share.len(), member));
        change(share);
        loads.insert((share.len(), member));
    }
}
