use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use super::{MIN_RESERVED_BYTES, ReadLimits, ReservedMemory};

fn now(future: impl Future<Output = ReservedMemory>) -> Option<ReservedMemory> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(reserved) => Some(reserved),
        Poll::Pending => None,
    }
}

#[test]
fn a_reader_gets_half_of_the_free_memory_and_waits_for_the_minimum() {
    let reads = ReadLimits::of(8 * MIN_RESERVED_BYTES);
    let take = |wanted: usize| now(reads.reserve_exact(reads.fair_share(wanted * MIN_RESERVED_BYTES)));
    let held: Vec<ReservedMemory> = [3, 3, 3, 3].into_iter().map_while(take).collect();
    let got: Vec<usize> = held.iter().map(|reserved| reserved.bytes() / MIN_RESERVED_BYTES).collect();
    assert_eq!(got, [3, 2, 1, 1], "half of what is there, and the least");
    assert!(take(1).is_none(), "next to nothing is left");
    drop(held);
    assert_eq!(reads.fair_share(10), 10);
    assert_eq!(
        now(reads.reserve_exact(usize::MAX)).unwrap().bytes(),
        8 * MIN_RESERVED_BYTES,
        "an oversized request runs alone"
    );
    assert_eq!((reads.free_bytes(), reads.waiting()), (8 * MIN_RESERVED_BYTES, 0));
}

#[test]
fn memory_is_released_with_the_last_slice() {
    let reads = ReadLimits::of(1000);
    let mut reserved = now(reads.reserve_exact(600)).unwrap();
    let bytes = reserved.bind(Bytes::from(vec![0; 100]));
    let slice = bytes.slice(10..20);
    drop(reserved);
    assert_eq!(reads.free_bytes(), 900);
    drop(bytes);
    assert_eq!(reads.free_bytes(), 900);
    drop(slice);
    assert_eq!(reads.free_bytes(), 1000);
}

#[test]
fn a_reservation_grows_if_memory_is_free() {
    let reads = ReadLimits::of(1000);
    let mut reserved = now(reads.reserve_exact(600)).unwrap();
    assert!(reserved.grow_to(1000));
    assert!(!reserved.grow_to(1001));
    assert!(reserved.grow_to(1));
    assert_eq!((reserved.bytes(), reads.free_bytes()), (1000, 0));
}

#[test]
fn readers_that_wait_for_downloads_leave_half_of_the_memory_to_the_others() {
    let reads = ReadLimits::of(16 * MIN_RESERVED_BYTES).with_downloads(0);
    let take = || {
        let mut reserved = now(reads.reserve_exact(reads.fair_share(usize::MAX)))?;
        reads.try_cold_turn(&mut reserved).map(|turn| (reserved, turn))
    };
    let held: Vec<_> = std::iter::from_fn(take).collect();
    assert_eq!(Vec::from_iter(held.iter().map(|(reserved, _)| reserved.bytes() / MIN_RESERVED_BYTES)), [4, 2, 1, 1]);
    assert_eq!(reads.free_bytes(), 8 * MIN_RESERVED_BYTES);
}
