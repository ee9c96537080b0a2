use super::*;

#[test]
fn a_flushed_position_needs_no_wait() {
    let queue = FlushQueue::new(7);
    assert_eq!(queue.wait(7, 1), Some(1));
    assert_eq!(queue.wait(8, 2), None);
    assert_eq!(advanced(&queue, 100), [2]);
    assert_eq!(queue.position(), 100);
}

#[test]
fn waiters_are_released_by_position_then_arrival() {
    let queue = FlushQueue::new(0);
    for n in [1_u64, 2, 3] {
        assert_eq!(queue.wait(5, n), None);
    }
    assert_eq!(queue.wait(4, 0), None);
    assert_eq!(advanced(&queue, 5), [0, 1, 2, 3]);
}

/// Otherwise a client could get TOPIC_ALREADY_EXISTS before the topic is visible.
#[test]
fn a_new_waiter_does_not_overtake_those_being_released() {
    let queue = FlushQueue::new(0);
    assert_eq!(queue.wait(5, "update"), None);
    assert_eq!(queue.wait(6, "later"), None);
    let mut released = Vec::new();
    queue.advance_with(5, |waiters| {
        if **waiters == ["update"] {
            assert_eq!(queue.wait(5, "reply"), None, "the update is on its way");
        }
        released.extend(waiters.drain(..));
    });
    assert_eq!(released, ["update", "reply"]);
    assert_eq!(queue.position(), 5);
    assert_eq!(queue.wait(5, "next"), Some("next"));
}

fn advanced<W>(queue: &FlushQueue<W>, upto: u64) -> Vec<W> {
    let mut released = Vec::new();
    queue.advance(upto, &mut released);
    released
}
