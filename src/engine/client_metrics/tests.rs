use super::reports::{MAX_BYTES, MAX_CLIENTS};
use super::*;
use crate::Now;
use crate::Refusal::{self, InvalidConfig, InvalidRequest, PolicyViolation, ThrottlingQuotaExceeded};
use crate::access::Principal;
use crate::catalog::ConfigChange;
use crate::coordinator::CoordinatorState;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

fn alter(state: &mut CoordinatorState, name: &str, keys: &[(&str, i8, &str)]) -> Result<(), Refusal> {
    let keys = keys.iter().map(|(key, op, value)| ((*key).to_owned(), *op, Some((*value).to_owned())));
    state.alter_subscription(name, &ConfigChange::Keys(keys.collect()), false).map_err(|refused| refused.refusal)
}

/// Each row changes a subscription that has `metrics=a,b`.
#[test]
fn configs_are_validated() {
    let long = "m".repeat(8_193);
    for (change, expected) in [
        (("interval.ms", SET, "100"), Ok("interval.ms=100 metrics=a,b")),
        (("metrics", APPEND, "b, c"), Ok("metrics=a,b,c")),
        (("metrics", SUBTRACT, "a"), Ok("metrics=b")),
        (("metrics", DELETE, ""), Ok("")),
        (("other", DELETE, ""), Ok("metrics=a,b")),
        (("other", SET, "1"), Err(InvalidRequest)),
        (("interval.ms", SET, "99"), Err(InvalidRequest)),
        (("interval.ms", SET, "3600001"), Err(InvalidRequest)),
        (("interval.ms", SET, "soon"), Err(InvalidConfig)),
        (("interval.ms", APPEND, "100"), Err(InvalidConfig)),
        (("metrics", SET, &long), Err(InvalidConfig)),
        (("match", SET, "client_id"), Err(InvalidConfig)),
        (("match", SET, "user=a"), Err(InvalidConfig)),
        (("match", SET, "client_id=a)|(b"), Err(InvalidConfig)),
        (("match", SET, "client_id=(a{999}){999}"), Err(InvalidConfig)),
    ] {
        let mut state = CoordinatorState::default();
        alter(&mut state, "s", &[("metrics", SET, "a,b")]).unwrap();
        let result = alter(&mut state, "s", &[change]);
        let subscriptions = &state.access().subscriptions;
        let configs: Vec<_> = subscriptions.get("s").configs().iter().map(|(k, v)| format!("{k}={v}")).collect();
        assert_eq!(
            (result, &*configs.join(" ")),
            (expected.map(drop), expected.unwrap_or("metrics=a,b")),
            "{change:?}"
        );
        assert_eq!(subscriptions.is_empty(), configs.is_empty());
    }
}

#[test]
fn at_the_limit_only_new_subscriptions_are_refused() {
    let mut state = CoordinatorState::default();
    (0..MAX_SUBSCRIPTIONS).for_each(|n| alter(&mut state, &n.to_string(), &[("metrics", SET, "a")]).unwrap());
    let results = ["new", "0", &"n".repeat(256)].map(|name| alter(&mut state, name, &[("metrics", SET, "b")]));
    assert_eq!(results, [Err(PolicyViolation), Ok(()), Err(InvalidRequest)]);
}

///
#[test]
fn a_client_gets_the_union_of_its_subscriptions() {
    let mut state = CoordinatorState::default();
    for (name, metrics, interval_ms, selectors) in [
        ("one", "a,b", "2000", "client_id=app.*"),
        ("two", "b,c", "1000", "client_id=app|other, client_software_name=java"),
        ("all", "*", "3600000", "client_id=app-all"),
    ] {
        let keys = [("metrics", SET, metrics), ("interval.ms", SET, interval_ms), ("match", SET, selectors)];
        alter(&mut state, name, &keys).unwrap();
    }
    let mut ids = SortedSet::new();
    for (client_id, software, metrics, interval_ms) in [
        ("app", "java", "a b c", 1_000),
        ("app", "go", "a b", 2_000),
        ("apple", "java", "a b", 2_000),
        ("app-all", "go", "*", 2_000),
        ("my-app", "java", "", 300_000),
        (&"app".repeat(400), "java", "", 300_000),
    ] {
        let client =
            ClientInstance { client_id: client_id.into(), software_name: software.into(), ..Default::default() };
        let requested = state.access().subscriptions.requested(&client);
        ids.insert(requested.subscription_id);
        let found = (Vec::from_iter(requested.metrics).join(" "), requested.interval_ms);
        assert_eq!(found, (metrics.to_owned(), interval_ms), "{client_id:.10} {software}");
    }
    assert_eq!(ids.len(), 4, "the id changes with what is requested");
}

fn at(mono_ms: i64) -> Now {
    Now { mono_ms, wall_ms: 0 }
}

fn report(id: usize, bytes: usize, mono_ms: i64) -> MetricsReport {
    MetricsReport {
        client: ClientInstance { id: id.to_string(), ..ClientInstance::default() },
        principal: Principal::user("a"),
        subscription_id: 1,
        interval_ms: 30_000,
        received: at(mono_ms),
        is_terminating: false,
        payload: vec![0; bytes].into(),
        data_points: 0,
    }
}

/// The previous push came at time 0.
#[test]
fn pushes_are_checked_against_the_previous_one() {
    for (why, was_terminating, user, subscription_id, is_terminating, now_ms, expected) in [
        ("in time", false, "a", 1, false, 15_000, Ok(())),
        ("too early", false, "a", 1, false, 14_999, Err(ThrottlingQuotaExceeded)),
        ("the last push may be early", false, "a", 1, true, 1, Ok(())),
        ("so may the first of a new subscription", false, "a", 2, false, 1, Ok(())),
        ("nothing follows the last push", true, "a", 1, true, 30_000, Err(InvalidRequest)),
        ("another principal", false, "b", 1, false, 90_000, Err(InvalidRequest)),
        ("after the report has expired", true, "b", 1, false, 90_001, Ok(())),
    ] {
        let mut reports = MetricsReports::default();
        reports.insert(MetricsReport { is_terminating: was_terminating, ..report(7, 0, 0) });
        let requested = RequestedMetrics { subscription_id, metrics: SortedSet::new(), interval_ms: 30_000 };
        assert_eq!(
            reports.admit("7", &Principal::user(user), &requested, is_terminating, at(now_ms)),
            expected,
            "{why}"
        );
    }
}

#[test]
fn reports_are_bounded_in_number_bytes_and_age() {
    for (bytes, fitting) in [(1, MAX_CLIENTS), (MAX_PUSH_BYTES, MAX_BYTES / MAX_PUSH_BYTES)] {
        let mut reports = MetricsReports::default();
        (0..fitting + 2).for_each(|id| reports.insert(report(id, bytes, id.try_into().unwrap())));
        reports.insert(report(5, bytes, 5_000));
        let ids: SortedSet<usize> =
            reports.current(at(5_000)).iter().map(|kept| kept.client.id.parse().unwrap()).collect();
        assert_eq!(ids, (2..fitting + 2).collect(), "the oldest make room, and a client replaces its own");
        assert_eq!([95_000, 95_001].map(|now_ms| reports.current(at(now_ms)).len()), [1, 0]);
    }
}
