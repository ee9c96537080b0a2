use std::sync::Arc;

use oncelog_config::Config;
use oncelog_engine::Now;

use super::*;

const END_TXN: i16 = 26;
const PRODUCE: i16 = 0;

fn at(mono_ms: i64) -> Now {
    Now { mono_ms, wall_ms: 0 }
}

fn faults() -> InjectedFaults {
    InjectedFaults::new(Arc::new(Metrics::new(&Config::builtin(), &[]).unwrap()))
}

fn requests(api: i16, id: Option<&str>, client: Option<&str>) -> RequestPattern {
    RequestPattern { api, transactional_id: id.map(str::to_owned), client_id: client.map(str::to_owned) }
}

fn spec(fault: InjectedFault, count: u32, duration_ms: i64) -> FaultSpec {
    FaultSpec { fault, count, duration_ms, operator: "ada".to_owned() }
}

#[test]
fn a_fault_applies_only_to_matching_requests() {
    let table = [
        (requests(END_TXN, None, None), true),
        (requests(PRODUCE, None, None), false),
        (requests(END_TXN, Some("a"), None), true),
        (requests(END_TXN, Some("b"), None), false),
        (requests(END_TXN, None, Some("c")), true),
        (requests(END_TXN, Some("a"), Some("d")), false),
    ];
    for (filter, matches) in table {
        let faults = faults();
        faults.add(spec(InjectedFault::Error(filter.clone(), 16), 1, 10), at(0)).unwrap();
        let request = requests(END_TXN, Some("a"), Some("c"));
        assert_eq!(faults.error_for(&request, at(0)), matches.then_some((1, 16)), "{filter:?}");
    }
}

#[test]
fn every_fault_expires() {
    let faults = faults();
    let request = requests(END_TXN, Some("a"), None);
    faults.add(spec(InjectedFault::LoseAnswer(requests(END_TXN, None, None)), 2, 10), at(0)).unwrap();
    assert_eq!([(); 3].map(|()| faults.loses_response(&request, at(0))), [true, true, false], "the count is used up");
    faults.add(spec(InjectedFault::LoseAnswer(requests(END_TXN, None, None)), u32::MAX, i64::MAX), at(0)).unwrap();
    assert_eq!(faults.active(at(MAX_FAULT_MS - 1))[0].left, MAX_FAULT_COUNT);
    assert!(!faults.loses_response(&request, at(MAX_FAULT_MS)), "the maximum duration has passed");
    faults.add(spec(InjectedFault::DiskFull, 1, 10), at(0)).unwrap();
    assert_eq!((faults.is_disk_full(at(9)), faults.is_disk_full(at(10))), (true, false));
    assert!(faults.active(at(MAX_FAULT_MS)).is_empty());
}

#[test]
fn markers_are_held_for_a_time_that_begins_with_the_commit() {
    let faults = faults();
    let fault = InjectedFault::HoldMarkers { id: Some("a".into()), hold_ms: 50 };
    faults.add(spec(fault, 1, 1_000), at(0)).unwrap();
    assert_eq!(faults.hold_markers(&"b".into(), 7, at(900)), None);
    assert_eq!(faults.hold_markers(&"a".into(), 8, at(990)), Some(1_040));
    assert_eq!(faults.hold_markers(&"a".into(), 9, at(990)), None, "only one commit is affected");
    assert_eq!(faults.active(at(1_039))[0].held, Some(8), "it stays active while it holds markers");
    assert!(faults.active(at(1_040)).is_empty());
}

#[test]
fn faults_are_limited_and_can_be_removed() {
    let faults = faults();
    for _ in 0..MAX_FAULTS {
        faults.add(spec(InjectedFault::DiskFull, 1, 10), at(0)).unwrap();
    }
    assert_eq!(faults.add(spec(InjectedFault::DiskFull, 1, 10), at(0)), None);
    assert_eq!(faults.remove(Some(3), at(0))[0].number, 3);
    assert!(faults.remove(Some(3), at(0)).is_empty());
    assert_eq!(faults.remove(None, at(0)).len(), MAX_FAULTS - 1);
    assert!(!faults.is_disk_full(at(0)));
}
