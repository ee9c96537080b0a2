use super::usage::MAX_ACCOUNTS;
use super::*;
use crate::Refusal::{self, InvalidRequest, PolicyViolation, UnsupportedVersion};
use crate::coordinator::CoordinatorState;

const PRODUCE: &str = "producer_byte_rate";
const FETCH: &str = "consumer_byte_rate";

/// Parses an entity such as `user=a client-id`, where a type alone stands for its default.
fn change(entity: &str, operations: &[(&str, Option<f64>)]) -> QuotaChange {
    let part = |word: &str| match word.split_once('=') {
        Some((kind, name)) => (kind.to_owned(), Some(name.to_owned())),
        None => (word.to_owned(), None),
    };
    QuotaChange {
        entity: entity.split_whitespace().map(part).collect(),
        operations: operations.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect(),
    }
}

fn alter(state: &mut CoordinatorState, entity: &str, operations: &[(&str, Option<f64>)]) -> Option<Refusal> {
    state.alter_quotas(&[change(entity, operations)], false).remove(0).err().map(|(refusal, _)| refusal)
}

/// A refused entry stores nothing.
#[test]
fn entries_are_validated() {
    type Row<'a> = (&'a str, &'a [(&'a str, Option<f64>)], Option<Refusal>, usize);
    let (one, long) = (Some(1.0), format!("user={}", "n".repeat(1_025)));
    let table: &[Row<'_>] = &[
        ("user=a", &[(PRODUCE, one), (FETCH, Some(2_f64.powi(63)))], None, 1),
        ("client-id user", &[(FETCH, one)], None, 1),
        ("user=a", &[(PRODUCE, None), ("request_percentage", None)], None, 0),
        ("ip=127.0.0.1", &[("connection_creation_rate", None)], None, 0),
        ("", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("group=a", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("user=a user=b", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("user=a ip", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("user=", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        (&long, &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("ip", &[(PRODUCE, one)], Some(InvalidRequest), 0),
        ("user", &[("connection_creation_rate", one)], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, one), (PRODUCE, None)], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, one), (FETCH, Some(0.0))], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, Some(1.5))], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, Some(1e19))], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, Some(f64::NAN))], Some(InvalidRequest), 0),
        ("user", &[(PRODUCE, one), ("request_percentage", one)], Some(UnsupportedVersion), 0),
        ("user", &[("controller_mutation_rate", one)], Some(UnsupportedVersion), 0),
        ("ip", &[("connection_creation_rate", one)], Some(UnsupportedVersion), 0),
    ];
    for (entity, operations, refusal, stored) in table {
        let mut state = CoordinatorState::default();
        let found = (alter(&mut state, entity, operations), state.access().quotas.len());
        assert_eq!(found, (*refusal, *stored), "{entity:.20} {operations:?}");
        assert_eq!(state.rows().changes().count(), *stored, "{entity:.20} {operations:?}");
    }
}

#[test]
fn at_the_limit_only_new_entities_are_refused() {
    let mut state = CoordinatorState::default();
    let all: Vec<_> = (0..MAX_ENTITIES).map(|n| change(&format!("user={n}"), &[(FETCH, Some(1.0))])).collect();
    assert!(state.alter_quotas(&all, false).iter().all(Result::is_ok));
    for (entity, rate, refusal) in [
        ("user=new", Some(1.0), Some(PolicyViolation)),
        ("user=new", None, None),
        ("user=0", Some(2.0), None),
        ("user=0", None, None),
        ("user=new", Some(1.0), None),
    ] {
        assert_eq!(alter(&mut state, entity, &[(FETCH, rate)]), refusal, "{entity} {rate:?}");
    }
}

/// Each row applies once those above it are removed.
#[test]
fn the_most_specific_quota_applies() {
    let (both, user, client) = ((Some("u"), Some("c")), (Some("u"), None), (None, Some("c")));
    let table = [
        ("user=u client-id=c", 1, both),
        ("user=u client-id", 2, both),
        ("user=u", 3, user),
        ("user client-id=c", 4, both),
        ("user client-id", 5, both),
        ("user", 6, user),
        ("client-id=c", 7, client),
        ("client-id", 8, client),
    ];
    let mut state = CoordinatorState::default();
    for (entity, rate, _) in table.into_iter().chain([("user=v", 9, user), ("user=u client-id=d", 9, both)]) {
        alter(&mut state, entity, &[(PRODUCE, Some(f64::from(rate)))]);
    }
    alter(&mut state, "client-id", &[(FETCH, Some(50.0))]);
    for (entity, rate, shared_by) in table {
        let quotas = &state.access().quotas;
        let expected = AppliedQuota { bytes_per_second: rate.into(), shared_by };
        assert_eq!(quotas.applied(QuotaDirection::Produce, "u", "c"), Some(expected), "{entity}");
        assert_eq!(quotas.applied(QuotaDirection::Fetch, "u", "c").unwrap().bytes_per_second, 50, "{entity}");
        alter(&mut state, entity, &[(PRODUCE, None)]);
    }
    assert_eq!(state.access().quotas.applied(QuotaDirection::Produce, "u", "c"), None);
}

///
#[test]
fn filters_select_entities() {
    type Row<'a> = (&'a [(&'a str, i8, Option<&'a str>)], bool, Result<&'a [usize], Refusal>);
    let entities = ["user=u", "user", "user=u client-id=c", "user=u client-id", "client-id=c"];
    let entities = entities.map(|entity| change(entity, &[]).entity().unwrap().unwrap());
    let table: &[Row<'_>] = &[
        (&[], false, Ok(&[0, 1, 2, 3, 4])),
        (&[], true, Ok(&[])),
        (&[("user", 0, Some("u"))], false, Ok(&[0, 2, 3])),
        (&[("user", 0, Some("u"))], true, Ok(&[0])),
        (&[("user", 1, None)], false, Ok(&[1])),
        (&[("user", 2, None)], true, Ok(&[0, 1])),
        (&[("user", 2, None), ("client-id", 0, Some("c"))], false, Ok(&[2])),
        (&[("ip", 2, None)], false, Ok(&[])),
        (&[("ip", 2, None), ("user", 2, None)], false, Err(InvalidRequest)),
        (&[("user", 2, None), ("user", 1, None)], false, Err(InvalidRequest)),
        (&[("user", 0, None)], false, Err(InvalidRequest)),
        (&[("group", 2, None)], false, Err(UnsupportedVersion)),
    ];
    for (components, is_strict, expected) in table {
        let filter = EntityFilter::of(components.iter().copied(), *is_strict).map_err(|(refusal, _)| refusal);
        let found = filter.map(|filter| (0..entities.len()).filter(|at| filter.matches(&entities[*at])).collect());
        assert_eq!(found, expected.map(<[usize]>::to_vec), "{components:?} {is_strict}");
    }
}

///
#[test]
fn throttle_times() {
    let mut usage = QuotaUsage::new(10_000);
    for (why, account, rate, bytes, now_ms, throttle_ms) in [
        ("ten seconds are free", 1, 1_000, 10_000, 0, 0),
        ("the excess is waited for", 1, 1_000, 500, 0, 500),
        ("another account is not affected", 2, 1_000, 10_000, 0, 0),
        ("time pays the debt", 1, 1_000, 0, 200, 300),
        ("then the rate holds", 1, 1_000, 2_000, 500, 2_000),
        ("idleness saves up ten seconds and no more", 1, 1_000, 10_001, 1_000_000, 1),
        ("the time saturates", 1, 1, usize::MAX, 1_000_000, i32::MAX),
        ("a new rate forgives", 1, 2_000, 20_000, 1_000_000, 0),
        ("the highest rate", 3, i64::MAX, 1 << 30, 1_000_000, 0),
    ] {
        assert_eq!(usage.charge(account, rate, bytes, now_ms), throttle_ms, "{why}");
    }
}

#[test]
fn many_client_ids_neither_grow_the_table_nor_clear_a_debt() {
    let mut usage = QuotaUsage::new(10_000);
    assert_eq!(usage.charge(0, 1_000, 60_000, 0), 50_000);
    for account in (1..).take(2 * MAX_ACCOUNTS) {
        usage.charge(account, 1_000, 100, 0);
    }
    assert_eq!((usage.sizes(), usage.charge(0, 1_000, 0, 0)), ((MAX_ACCOUNTS, MAX_ACCOUNTS), 50_000));
}
