//! Changes of ACLs and credentials, and the coordinator's limits within one turn.

use super::*;
use crate::Refusal::{self, DuplicateResource, PolicyViolation, ResourceNotFound, UnacceptableCredential};
use crate::access::ScramMechanism::{self, Sha256, Sha512};
use crate::access::samples::{acl, credential};
use crate::access::{AclFilter, CredentialChange, SaltSecret};
use crate::coordinator::access::select_acls;

/// Each change has the iterations of its new credential, or `None` for a deletion.
fn alter(
    coordinator: &mut CoordinatorState,
    user: &str,
    changes: &[(ScramMechanism, Option<u32>)],
    secret: u8,
) -> Result<(), Refusal> {
    let changes: Vec<_> = (changes.iter().copied())
        .map(|(mechanism, iterations)| CredentialChange {
            user: user.to_owned(),
            mechanism,
            credential: iterations.map(|iterations| credential(mechanism, iterations)),
        })
        .collect();
    coordinator
        .alter_user(&changes.iter().collect::<Vec<_>>(), SaltSecret([secret; 32]))
        .map_err(|(refusal, _)| refusal)
}

#[test]
fn the_changes_of_a_user_succeed_or_fail_together_a_372() {
    for (user, changes, expected, left) in [
        ("a", vec![(Sha512, Some(16_384)), (Sha256, Some(4_096))], Ok(()), vec![4_096, 16_384]),
        ("a", vec![(Sha256, None)], Ok(()), vec![]),
        ("a", vec![(Sha256, None), (Sha512, Some(6_000))], Ok(()), vec![6_000]),
        ("a", vec![(Sha256, None), (Sha512, None)], Err(ResourceNotFound), vec![5_000]),
        ("a", vec![(Sha256, None), (Sha256, Some(6_000))], Err(DuplicateResource), vec![5_000]),
        ("a", vec![(Sha256, None), (Sha512, Some(4_095))], Err(UnacceptableCredential), vec![5_000]),
        ("a", vec![(Sha256, Some(16_385))], Err(UnacceptableCredential), vec![5_000]),
        ("", vec![(Sha256, Some(4_096))], Err(UnacceptableCredential), vec![5_000]),
        ("b", vec![(Sha256, Some(4_096))], Err(PolicyViolation), vec![5_000]),
    ] {
        let mut coordinator =
            CoordinatorState::default().with_limits(CoordinatorLimits { users: 1, ..CoordinatorLimits::default() });
        alter(&mut coordinator, "a", &[(Sha256, Some(5_000))], 1).unwrap();
        coordinator.commit();
        assert_eq!(alter(&mut coordinator, user, &changes, 2), expected, "{changes:?}");
        assert_eq!(coordinator.rows().is_empty(), expected.is_err(), "{changes:?}");
        let stored: Vec<u32> = coordinator.access().credentials("a").map(|(_, stored)| stored.iterations).collect();
        assert_eq!((&stored, coordinator.access().user_count()), (&left, left.len().min(1)), "{changes:?}");
        assert_eq!(coordinator.access().secret(), [1; 32], "the first secret stays");
    }
}

#[test]
fn an_existing_acl_passes_the_limit_without_a_write_and_survives_a_reset() {
    let [one, two] = ["allow a Read topic t", "deny b Read topic t"].map(acl);
    let mut coordinator =
        CoordinatorState::default().with_limits(CoordinatorLimits { acls: 1, ..CoordinatorLimits::default() });
    assert_eq!(coordinator.create_acl(&one), Ok(true));
    assert_eq!(coordinator.create_acl(&two).unwrap_err().0, PolicyViolation);
    coordinator.commit();
    assert_eq!(coordinator.create_acl(&one), Ok(false));
    coordinator.reset();
    assert!(coordinator.rows().is_empty() && coordinator.access().contains(&one));
    for acl in select_acls(coordinator.access(), &[AclFilter::default()]).unwrap().concat() {
        assert!(coordinator.delete_acl(&acl) && !coordinator.delete_acl(&acl));
    }
    assert_eq!(coordinator.create_acl(&two), Ok(true));
}

#[test]
fn too_many_broad_filters_are_refused_and_exact_ones_pass() {
    let acls: Vec<_> = (0..3_000).map(|n| acl(&format!("allow u{n} Read topic t"))).collect();
    let coordinator =
        CoordinatorState::load(LoadedRows { acls: acls.clone(), ..LoadedRows::default() }, &settings(), now(0));
    let unmatched = AclFilter { name: Some("other".into()), ..AclFilter::default() };
    for filters in [vec![AclFilter::default(); 5], vec![unmatched; 2_000]] {
        assert_eq!(select_acls(coordinator.access(), &filters), None);
    }
    let exact: Vec<_> = acls.iter().map(AclFilter::exactly).collect();
    assert_eq!(select_acls(coordinator.access(), &exact).unwrap().concat(), acls);
}

#[test]
fn a_limit_counts_what_the_same_turn_added_and_removed() {
    let mut coordinator =
        Bench::new().coordinator.with_limits(CoordinatorLimits { groups: 2, ..CoordinatorLimits::default() });
    let commit = |coordinator: &mut CoordinatorState, id: &str| {
        coordinator.commit_offsets(&id.into(), &no_member(), &[(P, at(1))], None, now(0)).map(drop)
    };
    commit(&mut coordinator, "a").unwrap();
    coordinator.commit();
    assert_eq!(["a", "b", "c"].map(|id| commit(&mut coordinator, id)), [Ok(()), Ok(()), Err(PolicyViolation)]);
    assert!(coordinator.parts_with_offsets(&"c".into()).is_empty());
    coordinator.delete_group(&"a".into()).unwrap();
    assert_eq!(["c", "d"].map(|id| commit(&mut coordinator, id)), [Ok(()), Err(PolicyViolation)]);
}

#[test]
fn expiry_frees_a_slot_for_an_id_but_keeps_an_open_transaction() {
    let mut bench = Bench::new();
    let [open, _] = ["open", "idle"].map(|id| bench.init(id));
    bench.add("open", open, &[P], &[]);
    let mut coordinator =
        bench.coordinator.with_limits(CoordinatorLimits { transactional_ids: 2, ..CoordinatorLimits::default() });
    let init = |coordinator: &mut CoordinatorState, id: &str| {
        coordinator.init_producer(&id.into(), InitRequest { timeout_ms: 1_000, expected: None }, now(0)).map(drop)
    };
    let before = dump(&coordinator);
    assert_eq!(init(&mut coordinator, "a"), Err(PolicyViolation));
    assert_eq!(dump(&coordinator), before);
    assert_eq!(coordinator.expire_ids(1, now(10)), ["idle".into()]);
    assert_eq!(["a", "b"].map(|id| init(&mut coordinator, id)), [Ok(()), Err(PolicyViolation)]);
}
