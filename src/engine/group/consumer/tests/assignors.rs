//! The assignors alone.

use std::sync::Arc;

use super::super::ConsumerAssignor;
use super::super::member::{ConsumerMember, Subscribed, TopicSubscriber};
use super::*;
use crate::dice::{Dice, seeds};

/// Members with these subscriptions, of which equal ones are shared as in a group.
fn members(subscriptions: &[&str]) -> Vec<ConsumerMember> {
    let mut shared: SortedMap<&str, Arc<Subscribed>> = SortedMap::new();
    let member = |names: &&'_ str| Subscribed {
        names: names.split_whitespace().map(Into::into).collect(),
        ..Default::default()
    };
    let each =
        subscriptions.iter().map(|names| Arc::clone(shared.entry(names).or_insert_with(|| Arc::new(member(names)))));
    let own = each.map(|subscribed| TopicSubscriber { subscribed, ..TopicSubscriber::default() });
    own.map(|own| ConsumerMember { own, ..ConsumerMember::new("m".into()) }).collect()
}

/// Sets the targets, and returns how many partitions their previous members lost.
fn assign(assignor: ConsumerAssignor, members: &mut [ConsumerMember], bench: &Bench) -> usize {
    let targets = assignor.assign(&members.iter().collect::<Vec<_>>(), bench.state.catalog());
    let replace = |(member, target): (&mut ConsumerMember, _)| {
        std::mem::replace(&mut member.target, target).difference(&member.target).count()
    };
    members.iter_mut().zip(targets).map(replace).sum()
}

#[test]
fn partitions_are_shared_out() {
    let mut bench = Bench::new(3);
    bench.create("u", 3);
    for (assignor, subscriptions, expected, rule) in [
        (ConsumerAssignor::Range, vec!["t u", "t u"], "t0 t1 u0 u1|t2 u2", "G-551"),
        (ConsumerAssignor::Range, vec!["t", "u", "t u", "t", "t"], "t0|u0 u1|t1 u2|t2|", "G-551"),
        (ConsumerAssignor::Range, vec!["", "none"], "|", "G-541"),
        (ConsumerAssignor::Uniform, vec!["t u", "t u"], "t0 t2 u1|t1 u0 u2", "G-552"),
        (ConsumerAssignor::Uniform, vec!["t u", "t"], "u0 u1 u2|t0 t1 t2", "G-552"),
        (ConsumerAssignor::Uniform, vec!["", "none", "u"], "||u0 u1 u2", "G-541"),
        (ConsumerAssignor::Uniform, vec![], "", "G-536"),
    ] {
        let mut members = members(&subscriptions);
        assign(assignor, &mut members, &bench);
        let targets: Vec<String> = members.iter().map(|member| words(&bench.by_topic(&member.target))).collect();
        assert_eq!(targets.join("|"), expected, "{rule} {subscriptions:?}");
    }
}

#[test]
fn uniform_moves_no_more_than_a_join_or_leave_needs() {
    let mut bench = Bench::new(97);
    bench.create("u", 30);
    let mut members = members(&["t u"; 40]);
    for size in 1..=40 {
        let moved = assign(ConsumerAssignor::Uniform, &mut members[..size], &bench);
        assert_eq!(moved, if size == 1 { 0 } else { 127 / size }, "G-553, {size} members");
    }
    for size in (1..40).rev() {
        assert_eq!(assign(ConsumerAssignor::Uniform, &mut members[..size], &bench), 0, "G-553, {size} members");
        assert!(members[..size].iter().all(|member| member.target.len().abs_diff(127 / size) <= 1), "G-552");
    }
}

#[test]
fn any_subscriptions_get_a_complete_and_lasting_assignment() {
    let mut bench = Bench::new(11);
    [("u", 1), ("v", 6), ("w", 23)].into_iter().for_each(|(name, partitions)| bench.create(name, partitions));
    let choices = ["", "t", "u", "w", "t u", "v w", "t v", "u v w", "t u v w"];
    for seed in seeds(300) {
        let mut dice = Dice::new(seed);
        let assignor = [ConsumerAssignor::Uniform, ConsumerAssignor::Range][dice.index(2)];
        let mut before: Vec<ConsumerMember> = Vec::new();
        for _ in 0..3 {
            let mut members = members(&(0..dice.index(9)).map(|_| choices[dice.index(9)]).collect::<Vec<_>>());
            members.iter_mut().zip(before).for_each(|(member, before)| member.target = before.target);
            assign(assignor, &mut members, &bench);
            for (topic, part) in
                bench.state.catalog().iter().flat_map(|topic| topic.parts.iter().map(move |part| (topic, part)))
            {
                let subscribers = || members.iter().filter(|member| member.own.subscribed.covers(&topic.name));
                let owners: Vec<_> = members.iter().filter(|member| member.target.contains(part)).collect();
                assert_eq!(owners.len(), subscribers().count().min(1), "G-553, seed {seed}");
                assert!(owners.iter().all(|owner| owner.own.subscribed.covers(&topic.name)), "G-553, seed {seed}");
                let is_even = subscribers().all(|other| owners[0].target.len() <= other.target.len() + 1);
                assert!(is_even || assignor == ConsumerAssignor::Range, "G-552, seed {seed}");
            }
            assert_eq!(assign(assignor, &mut members, &bench), 0, "G-553, seed {seed}");
            before = members;
        }
    }
}
