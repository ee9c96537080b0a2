//! Changes of ACLs and credentials, and the ledger's limits within one turn.

use super::*;
use crate::engine::Refusal::{self, DuplicateResource, PolicyViolation, ResourceNotFound, UnacceptableCredential};
use crate::engine::access::ScramMechanism::{self, Sha256, Sha512};
use crate::engine::access::tests::{acl, credential};
use crate::engine::access::{AclFilter, CredentialChange, SaltSecret};

/// Each change has the iterations of its new credential, or `None` for a deletion.
fn alter(
    ledger: &mut Ledger,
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
    ledger.alter_user(&changes.iter().collect::<Vec<_>>(), SaltSecret([secret; 32])).map_err(|(refusal, _)| refusal)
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
        let mut ledger = Ledger::default().limited(Limits { users: 1, ..Limits::default() });
        alter(&mut ledger, "a", &[(Sha256, Some(5_000))], 1).unwrap();
        ledger.commit();
        assert_eq!(alter(&mut ledger, user, &changes, 2), expected, "{changes:?}");
        assert_eq!(ledger.rows().is_empty(), expected.is_err(), "{changes:?}");
        let stored: Vec<u32> = ledger.access().credentials("a").map(|(_, stored)| stored.iterations).collect();
        assert_eq!((&stored, ledger.access().user_count()), (&left, left.len().min(1)), "{changes:?}");
        assert_eq!(ledger.access().secret(), [1; 32], "the first secret stays");
    }
}

#[test]
fn an_existing_acl_needs_neither_room_nor_a_write_and_survives_a_reset() {
    let [one, two] = ["allow a Read topic t", "deny b Read topic t"].map(acl);
    let mut ledger = Ledger::default().limited(Limits { acls: 1, ..Limits::default() });
    assert_eq!(ledger.create_acl(&one), Ok(true));
    assert_eq!(ledger.create_acl(&two).unwrap_err().0, PolicyViolation);
    ledger.commit();
    assert_eq!(ledger.create_acl(&one), Ok(false));
    ledger.reset();
    assert!(ledger.rows().is_empty() && ledger.access().contains(&one));
    ledger.delete_acls(&[AclFilter::default()]).unwrap();
    assert_eq!(ledger.create_acl(&two), Ok(true));
}

#[test]
fn too_many_broad_filters_delete_nothing_and_exact_ones_pass() {
    let acls: Vec<_> = (0..3_000).map(|n| acl(&format!("allow u{n} Read topic t"))).collect();
    let mut ledger = Ledger::load(Loaded { acls: acls.clone(), ..Loaded::default() }, &settings(), now(0));
    let unmatched = AclFilter { name: Some("other".into()), ..AclFilter::default() };
    for filters in [vec![AclFilter::default(); 5], vec![unmatched; 2_000]] {
        assert_eq!(ledger.delete_acls(&filters), Err(PolicyViolation));
        assert!(ledger.rows().is_empty());
    }
    let exact: Vec<_> = acls.iter().map(AclFilter::exactly).collect();
    assert_eq!(ledger.delete_acls(&exact).unwrap().concat(), acls);
    assert_eq!(ledger.access().acl_count(), 0);
}

#[test]
fn a_limit_counts_what_the_same_turn_added_and_removed() {
    let mut ledger = Bench::new().ledger.limited(Limits { groups: 2, ..Limits::default() });
    let commit =
        |ledger: &mut Ledger, id: &str| ledger.commit_offsets(&id.into(), &nobody(), (&[(P, at(1))], None), now(0));
    commit(&mut ledger, "a").unwrap();
    ledger.commit();
    assert_eq!(["a", "b", "c"].map(|id| commit(&mut ledger, id)), [Ok(()), Ok(()), Err(PolicyViolation)]);
    assert!(ledger.parts_with_offsets(&"c".into()).is_empty());
    ledger.delete_group(&"a".into()).unwrap();
    assert_eq!(["c", "d"].map(|id| commit(&mut ledger, id)), [Ok(()), Err(PolicyViolation)]);
}

#[test]
fn expiry_makes_room_for_an_id_but_keeps_an_open_transaction() {
    let mut bench = Bench::new();
    let [open, _] = ["open", "idle"].map(|id| bench.init(id));
    bench.add("open", open, &[P], &[]);
    let mut ledger = bench.ledger.limited(Limits { transactional_ids: 2, ..Limits::default() });
    let init = |ledger: &mut Ledger, id: &str| {
        ledger.init_producer(&id.into(), Init { timeout_ms: 1_000, expected: None }, now(0)).map(drop)
    };
    let before = picture(&ledger);
    assert_eq!(init(&mut ledger, "a"), Err(PolicyViolation));
    assert_eq!(picture(&ledger), before);
    assert_eq!(ledger.expire_ids(1, now(10)), ["idle".into()]);
    assert_eq!(["a", "b"].map(|id| init(&mut ledger, id)), [Ok(()), Err(PolicyViolation)]);
}
