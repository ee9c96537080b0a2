use super::*;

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
