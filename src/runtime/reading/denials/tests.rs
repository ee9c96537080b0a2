use oncelog_engine::access::{Operation, Principal, ResourceType};

use super::{Denials, LINES_PER_PRINCIPAL, PRINCIPALS};

fn admit(denials: &Denials, user: &str, topic: &str, now_ms: i64) -> Option<u64> {
    denials.admit(&Principal::user(user), (Operation::Write, ResourceType::Topic, topic.to_owned()), now_ms)
}

#[test]
fn a_repeated_denial_is_logged_once_in_a_window() {
    let denials = Denials::default();
    for (topic, now_ms, logged) in
        [("a", 0, Some(0)), ("a", 1, None), ("b", 2, Some(1)), ("a", 9_999, None), ("a", 10_000, Some(1))]
    {
        assert_eq!(admit(&denials, "alice", topic, now_ms), logged, "{topic} at {now_ms}");
    }
}

#[test]
fn a_flood_is_bounded_and_leaves_room_for_other_principals() {
    let denials = Denials::default();
    let of_one = (0..1_000).filter_map(|topic| admit(&denials, "alice", &topic.to_string(), 0));
    assert_eq!(of_one.count(), LINES_PER_PRINCIPAL);
    let of_others = (0..1_000).filter_map(|user| admit(&denials, &user.to_string(), "a", 0));
    assert_eq!(of_others.count(), PRINCIPALS - 1);
}
