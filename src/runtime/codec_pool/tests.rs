use std::sync::atomic::AtomicU32;
use std::time::Duration;

use super::*;

/// Whether it comes without anybody else doing anything.
async fn comes<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(Duration::from_millis(20), future).await.ok()
}

#[tokio::test]
async fn a_connection_is_served_in_its_order() {
    let unpacking = CodecPool::of(192 << 20);
    assert!(unpacking.enqueue(1, false).is_none(), "nobody takes long");
    let long = unpacking.enqueue(1, true).unwrap();
    let turn = long.turn().await;
    assert!(unpacking.enqueue(2, false).is_none(), "another connection has its own order");
    let second = unpacking.enqueue(1, false).unwrap();
    let third = unpacking.enqueue(1, true).unwrap();
    let (mut second_turn, mut third_turn) = (Box::pin(second.turn()), Box::pin(third.turn()));
    assert!(comes(&mut second_turn).await.is_none());
    assert!(comes(&mut third_turn).await.is_none());
    drop(turn);
    assert!(comes(&mut third_turn).await.is_none(), "the second one comes before it");
    drop(comes(&mut second_turn).await.unwrap());
    drop(comes(&mut third_turn).await.unwrap());
    drop((second_turn, third_turn));
    drop((long, second));
    assert!(unpacking.enqueue(1, false).is_some(), "the third is still there");
    drop(third);
    assert!(unpacking.enqueue(1, false).is_none(), "the line is gone with the last one");
}

#[tokio::test]
async fn who_leaves_the_line_holds_nobody_up() {
    let unpacking = CodecPool::of(192 << 20);
    let first = unpacking.enqueue(1, true).unwrap();
    let turn = first.turn().await;
    let second = unpacking.enqueue(1, true).unwrap();
    let third = unpacking.enqueue(1, false).unwrap();
    let mut second_turn = Box::pin(second.turn());
    assert!(comes(&mut second_turn).await.is_none());
    let mut third_turn = Box::pin(third.turn());
    assert!(comes(&mut third_turn).await.is_none());
    drop(second_turn);
    drop(second);
    drop(turn);
    drop(first);
    assert!(comes(&mut third_turn).await.is_some());
}

#[tokio::test]
async fn little_memory_first_then_all_of_it() {
    let unpacking = CodecPool::of(192 << 20);
    assert_eq!(unpacking.work(Some).await, Some(CodecBudget::SMALL_WINDOW));
    let wide = |reach| (reach == CodecBudget::MAX).then_some(reach);
    assert_eq!(unpacking.work(wide).await, Some(CodecBudget::MAX));
    assert_eq!(unpacking.work(|_| None::<()>).await, None, "not enough either");
}

/// What needs all the memory is alone with it, however many come.
#[tokio::test]
async fn few_at_a_time() {
    let unpacking = CodecPool::of(192 << 20);
    let (now, most, alone) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
    let one = |is_wide: bool| {
        let (now, most, alone) = (Arc::clone(&now), Arc::clone(&most), Arc::clone(&alone));
        unpacking.work(move |reach| {
            if is_wide && reach == CodecBudget::SMALL_WINDOW {
                return None;
            }
            let with_it = now.fetch_add(1, Ordering::SeqCst) + 1;
            std::thread::sleep(Duration::from_millis(2));
            let seen = if is_wide { &alone } else { &most };
            seen.fetch_max(with_it.max(now.load(Ordering::SeqCst)), Ordering::SeqCst);
            now.fetch_sub(1, Ordering::SeqCst);
            Some(())
        })
    };
    let mut all: Vec<_> = (0..40).map(|at| Box::pin(one(at % 5 == 0))).collect();
    std::future::poll_fn(|context| {
        all.retain_mut(|work| work.as_mut().poll(context).is_pending());
        if all.is_empty() { std::task::Poll::Ready(()) } else { std::task::Poll::Pending }
    })
    .await;
    assert!((2..=4).contains(&most.load(Ordering::SeqCst)), "{most:?}");
    assert_eq!(alone.load(Ordering::SeqCst), 1);
}

/// Who holds some memory never waits for more.
#[tokio::test]
async fn what_is_recompressed_is_counted_until_it_is_dropped() {
    let unpacking = CodecPool::of(192 << 20);
    let all = 64 << 20;
    let half = Bytes::from(vec![0; all / 2]);
    let (mut one, mut other) = (unpacking.budget(1), unpacking.budget(1));
    let first = one.hold(half.clone()).await.unwrap();
    let second = other.hold(half.clone()).await.unwrap();
    assert_eq!((&first, &second), (&half, &half));
    assert!(other.hold(half.clone()).await.is_none(), "not the second one of a request");
    let mut third = unpacking.budget(1);
    let mut waiting = Box::pin(third.hold(half.clone()));
    assert!(comes(&mut waiting).await.is_none(), "the first one waits");
    drop(first);
    assert!(comes(&mut waiting).await.unwrap().is_some());
    drop(second);
    assert!(unpacking.budget(1).hold(Bytes::from(vec![0; all * 2])).await.is_some(), "a monster is alone");
}

/// A request whose batches are more than all there is would come again and again: it is alone, and passes.
#[tokio::test]
async fn no_request_is_refused_for_ever() {
    let unpacking = CodecPool::of(3000);
    let batch = Bytes::from(vec![0; 300]);
    for batches in [1, 2, 3, 4, 10] {
        let (mut room, mut held) = (unpacking.budget(batches), Vec::new());
        for _ in 0..batches {
            held.push(room.hold(batch.clone()).await.expect("room for each"));
        }
        let mut other = unpacking.budget(1);
        assert_eq!(comes(other.hold(batch.clone())).await.is_some(), batches < 3, "{batches}");
    }
}

/// With little memory there are fewer at a time, and what needs more is told that there is not enough.
#[tokio::test]
async fn codecs_stay_within_what_there_is() {
    for (memory_bytes, at_one_time, window_log) in [(192 << 20, 4, 27), (48 << 20, 4, 25), (8 << 20, 1, 23), (0, 1, 23)]
    {
        let unpacking = CodecPool::of(memory_bytes);
        assert_eq!(unpacking.places.available_permits(), at_one_time, "{memory_bytes}");
        let wide = |reach: CodecBudget| (reach != CodecBudget::SMALL_WINDOW).then_some(reach.window_log);
        let found = unpacking.work(wide).await;
        assert_eq!(found, (window_log > 23).then_some(window_log), "{memory_bytes}");
    }
}
