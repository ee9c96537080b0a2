use super::*;
use crate::catalog::{TopicPlan, TopicSettings};
use crate::coordinator::share_fetches::{SessionRequest, ShareEffects, ShareTurn};
use crate::group::share::{AcquireAllowance, ShareOffer, ShareSessionEpoch};
use crate::{Now, PartitionId, TopicId};

/// Acquires up to 2,000 records in each partition, with a marker after each, and returns how many each partition gave.
fn acquire(state: &mut CoordinatorState, group: &str, parts: &[PartitionId]) -> Vec<usize> {
    let (broker, now) = (crate::coordinator::tests::settings(), Now { mono_ms: 0, wall_ms: 0 });
    let mut turn = ShareTurn { broker: &broker, now, effects: ShareEffects::default() };
    state.set_start_offsets(&group.into(), &parts.iter().map(|part| (*part, 0)).collect::<Vec<_>>(), now).unwrap();
    let key = crate::group::share::ShareSessionKey { group: group.into(), member: "m".into() };
    let added = parts.to_vec();
    let open = SessionRequest {
        key,
        epoch: ShareSessionEpoch::Open,
        connection: 0,
        added,
        forgotten: Vec::new(),
        acks: Vec::new(),
    };
    let ticket = state.share_request(&open, &mut turn).unwrap().ticket;
    let offer = ShareOffer {
        covered: 0..4_000,
        batches: (0..4_000).step_by(2).map(|at: i64| at..at.saturating_add(1)).collect(),
    };
    let offers: Vec<_> = parts.iter().map(|part| (*part, offer.clone())).collect();
    let acquired = state.acquire(&ticket, &offers, AcquireAllowance::of(i32::MAX, true), &mut turn);
    state.commit();
    acquired.iter().map(Vec::len).collect()
}

#[test]
fn groups_that_never_acknowledge_leave_ranges_for_the_next() {
    for (stuck_groups, partitions, least) in [(1, 12, 2_000), (3, 6, 500), (20, 2, 1)] {
        let mut state = CoordinatorState::default();
        state.limits.groups = GROUPS_PER_FACTOR;
        let created = state.create_topic(
            TopicId([7; 16]),
            "t",
            TopicPlan { partitions, settings: TopicSettings::default(), replicas: None },
        );
        state.commit();
        let parts: Vec<_> = created.iter().map(|(part, _)| *part).collect();
        for group in 0..stuck_groups {
            assert!(
                !acquire(&mut state, &format!("stuck-{group}"), &parts).contains(&0),
                "every partition yields a batch"
            );
        }
        let got = acquire(&mut state, "next", &parts[..1])[0];
        assert!(got >= least && state.fragments_of(&None) <= FRAGMENTS, "{got} records after {stuck_groups} groups");
    }
}
