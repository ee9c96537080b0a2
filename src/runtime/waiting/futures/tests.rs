use std::cell::RefCell;

use super::*;

#[tokio::test]
async fn all_begin_in_order_before_any_is_waited_for() {
    let begun = RefCell::new(Vec::new());
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..3).map(|_| oneshot::channel::<u32>()).unzip();
    let parts = receivers.into_iter().enumerate().map(|(at, receiver)| {
        let begun = &begun;
        async move {
            begun.borrow_mut().push(at);
            receiver.await.unwrap()
        }
    });
    let sending = async {
        tokio::task::yield_now().await;
        assert_eq!(*begun.borrow(), [0, 1, 2]);
        for (sender, value) in senders.into_iter().zip(10..13).rev() {
            sender.send(value).unwrap();
            tokio::task::yield_now().await;
        }
    };
    let (outcomes, ()) = tokio::join!(join_all(parts.collect()), sending);
    assert_eq!(outcomes, [10, 11, 12]);
    assert_eq!(join_all(Vec::<std::future::Ready<()>>::new()).await, []);
}

#[tokio::test]
async fn first_returns_the_earliest_output() {
    let (one, two) = (oneshot::channel::<u32>(), oneshot::channel::<u32>());
    two.0.send(2).unwrap();
    assert_eq!(first(vec![one.1, two.1]).await, Ok(2));
    drop(one.0);
}

#[test]
fn a_rare_event_is_polled_only_at_first_and_after_its_wake() {
    let (polls, own) = (std::cell::Cell::new(0), Mutex::new(None));
    let mut event = pin!(when_woken(poll_fn(|context| {
        polls.set(polls.get() + 1);
        *own.lock() = Some(context.waker().clone());
        if polls.get() == 2 { Poll::Ready(()) } else { Poll::Pending }
    })));
    let tasks =
        [0, 1].map(|_| Arc::new(Flagged { is_woken: AtomicBool::new(false), task: Mutex::new(Waker::noop().clone()) }));
    let mut poll_from = |task: &Arc<Flagged>| event.as_mut().poll(&mut Context::from_waker(&Arc::clone(task).into()));
    assert!(tasks.iter().all(|task| poll_from(task).is_pending()) && polls.get() == 1);
    own.lock().take().unwrap().wake();
    assert_eq!(tasks.each_ref().map(|task| task.is_woken.load(Ordering::Relaxed)), [false, true]);
    assert!(poll_from(&tasks[1]).is_ready());
}
