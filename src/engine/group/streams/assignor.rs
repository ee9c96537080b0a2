//! The sticky assignor, which evens out the members' tasks and moves as few as it can (G-805).
//!
//! Members and processes are known by their positions.

use super::{AssignedTask, StreamsMember, StreamsTask, TaskRole};
use crate::{SortedMap, SortedSet};

/// Returns a target for each of `members`, in their order. Each task gets one active owner. Each of `stateful` also gets
/// `standbys` standbys, as far as there are other processes.
pub(super) fn assign(
    members: &[&StreamsMember],
    tasks: &SortedSet<StreamsTask>,
    stateful: &[StreamsTask],
    standbys: usize,
) -> Vec<SortedSet<AssignedTask>> {
    let mut plan = Plan::new(members);
    plan.place_active(tasks);
    plan.place_standbys(stateful, standbys);
    plan.places.into_iter().map(|place| place.target).collect()
}

struct Place {
    process: usize,
    target: SortedSet<AssignedTask>,
}

#[derive(Default)]
struct Process {
    /// Its members by their loads.
    members: SortedSet<(usize, usize)>,
    load: usize,
}

impl Process {
    /// Its load for each member, in thousandths.
    fn density(&self) -> usize {
        self.load.saturating_mul(1_000).checked_div(self.members.len()).unwrap_or(0)
    }
}

/// How many active tasks a member may get: `base`, and one more while `extras` last.
#[derive(Clone, Copy)]
struct Quota {
    base: usize,
    extras: usize,
}

impl Quota {
    fn has_room(self, load: usize) -> bool {
        load < self.base || load == self.base && self.extras > 0
    }
}

struct Plan<'a> {
    members: &'a [&'a StreamsMember],
    places: Vec<Place>,
    processes: Vec<Process>,
    by_density: SortedSet<(usize, usize)>,
    /// The processes that have each task in any role. None may have it twice, because its threads share a directory.
    holders: SortedMap<StreamsTask, Vec<usize>>,
    /// The members that have each task's state, those with the freshest first.
    warm: SortedMap<StreamsTask, Vec<usize>>,
}

impl<'a> Plan<'a> {
    fn new(members: &'a [&'a StreamsMember]) -> Self {
        let mut numbers: SortedMap<&str, usize> = SortedMap::new();
        let mut processes: Vec<Process> = Vec::new();
        let mut places = Vec::with_capacity(members.len());
        for (position, member) in members.iter().enumerate() {
            let process = *numbers.entry(&member.own.process).or_insert(processes.len());
            processes.resize_with(numbers.len(), Process::default);
            if let Some(process) = processes.get_mut(process) {
                process.members.insert((0, position));
            }
            places.push(Place { process, target: SortedSet::new() });
        }
        let by_density = (0..processes.len()).map(|process| (0, process)).collect();
        Self { members, places, processes, by_density, holders: SortedMap::new(), warm: warm_members(members) }
    }

    fn load(&self, member: usize) -> usize {
        self.places.get(member).map_or(usize::MAX, |place| place.target.len())
    }

    fn give(&mut self, member: usize, duty: AssignedTask) {
        let Some(place) = self.places.get_mut(member) else { return };
        let Some(process) = self.processes.get_mut(place.process) else { return };
        self.by_density.remove(&(process.density(), place.process));
        process.members.remove(&(place.target.len(), member));
        place.target.insert(duty);
        process.members.insert((place.target.len(), member));
        process.load = process.load.saturating_add(1);
        self.by_density.insert((process.density(), place.process));
        self.holders.entry(duty.task).or_default().push(place.process);
    }

    /// Returns the least loaded member of the least loaded process, among those that are accepted.
    fn least_loaded(&self, accepts: impl Fn(usize) -> bool) -> Option<usize> {
        let best = |(_, process): &(usize, usize)| Some(self.processes.get(*process)?.members.first()?.1);
        self.by_density.iter().filter_map(best).find(|member| accepts(*member))
    }

    fn warm_member(&self, task: StreamsTask, accepts: impl Fn(usize) -> bool) -> Option<usize> {
        self.warm.get(&task)?.iter().copied().find(|member| accepts(*member))
    }

    fn give_active(&mut self, member: usize, task: StreamsTask, quota: &mut Quota) {
        if self.load(member) == quota.base {
            quota.extras = quota.extras.saturating_sub(1);
        }
        self.give(member, task.in_role(TaskRole::Active));
    }

    fn place_active(&mut self, tasks: &SortedSet<StreamsTask>) {
        let count = self.members.len();
        let Some((base, extras)) = tasks.len().checked_div(count).zip(tasks.len().checked_rem(count)) else { return };
        let mut quota = Quota { base, extras };
        let mut owned: Vec<Vec<StreamsTask>> =
            self.members.iter().map(|member| targeted(member, TaskRole::Active)).collect();
        owned.iter_mut().for_each(|own| own.retain(|task| tasks.contains(task)));
        let is_short: Vec<bool> = owned.iter().map(|own| own.len() < base).collect();
        for (member, mut own) in owned.into_iter().enumerate() {
            // It gives up first what a member with room could take at once, and keeps a share of each subtopology.
            let is_wanted = |task| self.warm_member(task, |other| is_short.get(other) == Some(&true)).is_some();
            if own.len() > base {
                let mut ranked: Vec<_> = own.iter().map(|task| (is_wanted(*task), task.partition, *task)).collect();
                ranked.sort();
                own = ranked.into_iter().map(|(.., task)| task).collect();
            }
            for task in own {
                if quota.has_room(self.load(member)) && !self.holders.contains_key(&task) {
                    self.give_active(member, task, &mut quota);
                }
            }
        }
        for is_warm_only in [true, false] {
            for &task in tasks {
                let has_room = |member| quota.has_room(self.load(member));
                let chosen = match self.holders.contains_key(&task) {
                    true => None,
                    false if is_warm_only => self.warm_member(task, has_room),
                    false => self.least_loaded(has_room),
                };
                if let Some(member) = chosen {
                    self.give_active(member, task, &mut quota);
                }
            }
        }
    }

    fn place_standbys(&mut self, stateful: &[StreamsTask], standbys: usize) {
        let standbys = standbys.min(self.processes.len().saturating_sub(1));
        let all = self.holders.len().saturating_add(stateful.len().saturating_mul(standbys));
        let quota = all.div_ceil(self.members.len().max(1));
        for warm_quota in [Some(quota), None] {
            for &task in stateful {
                while let Some(member) = self.next_standby(task, standbys, warm_quota) {
                    self.give(member, task.in_role(TaskRole::Standby));
                }
            }
        }
    }

    /// Returns a member for the task, if it lacks a standby. With a quota, that is one below it that has the task's state.
    fn next_standby(&self, task: StreamsTask, standbys: usize, warm_quota: Option<usize>) -> Option<usize> {
        let holders = self.holders.get(&task).filter(|holders| holders.len() <= standbys)?;
        let is_apart = |member| self.places.get(member).is_some_and(|place: &Place| !holders.contains(&place.process));
        match warm_quota {
            Some(quota) => self.warm_member(task, |member| is_apart(member) && self.load(member) < quota),
            None => self.least_loaded(is_apart),
        }
    }
}

fn targeted(member: &StreamsMember, role: TaskRole) -> Vec<StreamsTask> {
    member.target.iter().filter(|duty| duty.role == role).map(|duty| duty.task).collect()
}

/// What a member has of a task, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Warmth {
    InRole(TaskRole),
    /// It only reports state on its disk, up to this position.
    OnDisk(std::cmp::Reverse<i64>),
}

/// Lists the members that have state of each task, the warmest first.
fn warm_members(members: &[&StreamsMember]) -> SortedMap<StreamsTask, Vec<usize>> {
    let mut ranked: Vec<(Warmth, StreamsTask, usize)> = Vec::new();
    for (position, member) in members.iter().enumerate() {
        let duties = member.held().chain(member.target.iter().filter(|duty| member.held_since(**duty).is_none()));
        ranked.extend(duties.map(|duty| (Warmth::InRole(duty.role), duty.task, position)));
        let on_disk =
            |(task, offset): (&StreamsTask, &i64)| (Warmth::OnDisk(std::cmp::Reverse(*offset)), *task, position);
        ranked.extend(member.own.offsets.iter().map(on_disk));
    }
    ranked.sort();
    let mut warm: SortedMap<StreamsTask, Vec<usize>> = SortedMap::new();
    for (.., task, member) in ranked {
        warm.entry(task).or_default().push(member);
    }
    warm
}
