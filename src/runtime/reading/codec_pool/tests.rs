use std::sync::atomic::AtomicU32;
use std::time::Duration;

use super::*;

/// Returns the future's output if it completes without further events.
async fn ready<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(Duration::from_millis(20), future).await.ok()
}

#[tokio::test]
async fn a_connection_is_served_in_its_order() {
    let pool = CodecPool::of(192 << 20);
    assert!(pool.enqueue(1, false).is_none(), "no request is slow");
    let long = pool.enqueue(1, true).unwrap();
    let turn = long.turn().await;
    assert!(pool.enqueue(2, false).is_none(), "another connection has its own order");
    let second = pool.enqueue(1, false).unwrap();
    let third = pool.enqueue(1, true).unwrap();
    let (mut second_turn, mut third_turn) = (Box::pin(second.turn()), Box::pin(third.turn()));
    assert!(ready(&mut second_turn).await.is_none());
    assert!(ready(&mut third_turn).await.is_none());
    drop(turn);
    assert!(ready(&mut third_turn).await.is_none(), "the second one comes before it");
    drop(ready(&mut second_turn).await.unwrap());
    drop(ready(&mut third_turn).await.unwrap());
    drop((second_turn, third_turn));
    drop((long, second));
    assert!(pool.enqueue(1, false).is_some(), "the third is still there");
    drop(third);
    assert!(pool.enqueue(1, false).is_none(), "the queue is gone with the last one");
}

#[tokio::test]
async fn a_canceled_request_does_not_block_the_queue() {
    let pool = CodecPool::of(192 << 20);
    let first = pool.enqueue(1, true).unwrap();
    let turn = first.turn().await;
    let second = pool.enqueue(1, true).unwrap();
    let third = pool.enqueue(1, false).unwrap();
    let mut second_turn = Box::pin(second.turn());
    assert!(ready(&mut second_turn).await.is_none());
    let mut third_turn = Box::pin(third.turn());
    assert!(ready(&mut third_turn).await.is_none());
    drop(second_turn);
    drop(second);
    drop(turn);
    drop(first);
    assert!(ready(&mut third_turn).await.is_some());
}

#[tokio::test]
async fn a_job_is_retried_with_all_memory() {
    let pool = CodecPool::of(192 << 20);
    assert_eq!(pool.work(Some).await, Some(CodecBudget::SMALL_WINDOW));
    let wide = |limits| (limits == CodecBudget::MAX).then_some(limits);
    assert_eq!(pool.work(wide).await, Some(CodecBudget::MAX));
    assert_eq!(pool.work(|_| None::<()>).await, None, "not enough either");
}

/// A job that needs all the memory runs alone.
#[tokio::test]
async fn concurrent_jobs_are_limited() {
    let pool = CodecPool::of(192 << 20);
    let (now, most, alone) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
    let one = |is_wide: bool| {
        let (now, most, alone) = (Arc::clone(&now), Arc::clone(&most), Arc::clone(&alone));
        pool.work(move |limits| {
            if is_wide && limits == CodecBudget::SMALL_WINDOW {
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

/// A request that holds memory never waits for more.
#[tokio::test]
async fn recompressed_batches_count_until_they_are_dropped() {
    let pool = CodecPool::of(192 << 20);
    let all = 64 << 20;
    let half = Bytes::from(vec![0; all / 2]);
    let (mut one, mut other) = (pool.budget(1), pool.budget(1));
    let first = one.hold(half.clone()).await.unwrap();
    let second = other.hold(half.clone()).await.unwrap();
    assert_eq!((&first, &second), (&half, &half));
    assert!(other.hold(half.clone()).await.is_none(), "not the second one of a request");
    let mut third = pool.budget(1);
    let mut waiting = Box::pin(third.hold(half.clone()));
    assert!(ready(&mut waiting).await.is_none(), "the first one waits");
    drop(first);
    assert!(ready(&mut waiting).await.unwrap().is_some());
    drop(second);
    assert!(pool.budget(1).hold(Bytes::from(vec![0; all * 2])).await.is_some(), "an oversized request runs alone");
}

/// A request that exceeds the whole budget runs alone. Refusing it would make the client retry forever.
#[tokio::test]
async fn no_request_is_refused_forever() {
    let pool = CodecPool::of(3000);
    let batch = Bytes::from(vec![0; 300]);
    for batches in [1, 2, 3, 4, 10] {
        let (mut budget, mut held) = (pool.budget(batches), Vec::new());
        for _ in 0..batches {
            held.push(budget.hold(batch.clone()).await.expect("memory for each"));
        }
        let mut other = pool.budget(1);
        assert_eq!(ready(other.hold(batch.clone())).await.is_some(), batches < 3, "{batches}");
    }
}

#[tokio::test]
async fn a_request_holds_no_more_than_the_whole_share() {
    let pool = CodecPool::of(3000);
    for (batch_bytes, batches, expected) in [(300, 11, 10), (1000, 400, 3), (1, 5000, 3000), (9000, 2, 1)] {
        let (mut budget, mut held) = (pool.budget(batches), Vec::new());
        for _ in 0..batches {
            held.extend(budget.hold(Bytes::from(vec![0; batch_bytes])).await);
        }
        assert_eq!((held.len(), budget.is_used_up()), (expected, true), "{batches} of {batch_bytes} bytes");
    }
}

/// With little memory fewer jobs run at a time, and a job that needs more fails.
#[tokio::test]
async fn codecs_stay_within_the_memory_limit() {
    for (memory_bytes, concurrency, window_log) in [(192 << 20, 4, 27), (48 << 20, 4, 25), (8 << 20, 1, 23), (0, 1, 23)]
    {
        let pool = CodecPool::of(memory_bytes);
        assert_eq!(pool.permits.available_permits(), concurrency, "{memory_bytes}");
        let wide = |limits: CodecBudget| (limits != CodecBudget::SMALL_WINDOW).then_some(limits.window_log);
        let found = pool.work(wide).await;
        assert_eq!(found, (window_log > 23).then_some(window_log), "{memory_bytes}");
    }
}
