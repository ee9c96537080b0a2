//! Decides which follower claims the lead first. All followers compare the same rows of the roster, so no two wait for
//! each other.

use oncelog_cluster::members::{BrokerCondition, CacheWarmth};

use super::KnownMembers;

/// A follower counts as nearer to the database if its round trip is shorter by more than this. The nearer follower is
/// the better leader, because every commit waits for one round trip.
const NEARER_US: i64 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum First {
    This,
    /// Another warm follower that is nearer to the database, or that is as near and has started later. The follower
    /// that started later is preferred because a rolling restart has already restarted it.
    Better,
    /// The successor that the leader has named in a hand-over, or any warm follower while this follower is cold.
    NamedOrWarm,
}

/// `resigned` is the writer id of the last leader, if that leader has resigned.
pub(super) fn who_claims_first(
    view: &KnownMembers,
    node: i32,
    writer: i64,
    standing: CacheWarmth,
    resigned: Option<i64>,
) -> First {
    let row_of = |writer: i64| view.members.iter().find(|it| it.writer == writer);
    let named = resigned.and_then(row_of).and_then(|leader| leader.condition.successor);
    let warm = || view.followers().map(|(it, _)| it.condition).filter(|it| it.standing == CacheWarmth::Warm);
    let is_far = |it: &BrokerCondition| {
        warm().any(|other| other.round_trip_us.zip(it.round_trip_us).is_some_and(|(us, own)| us + NEARER_US < own))
    };
    let is_outdone =
        |own: &BrokerCondition| is_far(own) || warm().any(|other| other.joined_at > own.joined_at && !is_far(&other));
    match named {
        Some(named) if named == node => First::This,
        Some(_) => First::NamedOrWarm,
        None if standing != CacheWarmth::Warm => warm().next().map_or(First::This, |_| First::NamedOrWarm),
        None if row_of(writer).is_some_and(|own| is_outdone(&own.condition)) => First::Better,
        None => First::This,
    }
}

#[cfg(test)]
mod tests {
    use oncelog_cluster::members::CacheWarmth::{Cold, Warm};
    use oncelog_cluster::members::{BrokerContact, BrokerDescription};

    use super::First::{Better, NamedOrWarm, This};
    use super::*;

    fn row(node: i32, condition: BrokerCondition) -> BrokerDescription {
        let contact = Some(BrokerContact::default());
        BrokerDescription {
            node,
            writer: node.into(),
            leads: node == 1,
            position: 0,
            format: 2,
            release: String::new(),
            contact,
            condition,
        }
    }

    #[test]
    fn the_named_follower_claims_first_and_otherwise_the_nearest_warm_one() {
        for (what, successor, resigned, followers, expected) in [
            ("one is nearer", None, None, [(Warm, Some(2_000)), (Warm, Some(300))], [Better, This]),
            ("both are about as near", None, None, [(Warm, Some(700)), (Warm, Some(300))], [This, This]),
            ("an earlier release tells no time", None, None, [(Warm, Some(2_000)), (Warm, None)], [This, This]),
            ("the nearer one is cold", None, None, [(Warm, Some(2_000)), (Cold, Some(300))], [This, NamedOrWarm]),
            ("both are cold", None, None, [(Cold, Some(2_000)), (Cold, Some(300))], [This, This]),
            (
                "the farther one is named",
                Some(2),
                Some(1),
                [(Warm, Some(2_000)), (Warm, Some(300))],
                [This, NamedOrWarm],
            ),
            (
                "the leader died before it resigned",
                Some(2),
                None,
                [(Warm, Some(2_000)), (Warm, Some(300))],
                [Better, This],
            ),
        ] {
            let mut members = vec![row(1, BrokerCondition { standing: Warm, successor, ..BrokerCondition::default() })];
            for (node, (standing, round_trip_us)) in (2..).zip(followers) {
                members.push(row(node, BrokerCondition { standing, round_trip_us, ..BrokerCondition::default() }));
            }
            let view = KnownMembers { members: members.into(), ..KnownMembers::default() };
            let asked =
                |it: &BrokerDescription| who_claims_first(&view, it.node, it.writer, it.condition.standing, resigned);
            assert_eq!([asked(&view.members[1]), asked(&view.members[2])], expected, "{what}");
        }
    }

    #[test]
    fn of_followers_that_are_about_as_near_the_one_that_started_last_claims_first() {
        for (what, followers, expected) in [
            ("both are near", [(Warm, 700, 9), (Warm, 300, 5)], [This, Better]),
            ("the last is far", [(Warm, 2_000, 9), (Warm, 300, 5)], [Better, This]),
            ("the last is cold", [(Cold, 300, 9), (Warm, 300, 5)], [NamedOrWarm, This]),
            ("an earlier release tells no start", [(Warm, 300, 0), (Warm, 300, 5)], [Better, This]),
        ] {
            let member = |(node, (standing, us, joined_at))| {
                row(
                    node,
                    BrokerCondition { standing, round_trip_us: Some(us), joined_at, ..BrokerCondition::default() },
                )
            };
            let view = KnownMembers { members: (2..).zip(followers).map(member).collect(), ..KnownMembers::default() };
            let asked =
                |it: &BrokerDescription| who_claims_first(&view, it.node, it.writer, it.condition.standing, None);
            assert_eq!([asked(&view.members[0]), asked(&view.members[1])], expected, "{what}");
        }
    }
}
