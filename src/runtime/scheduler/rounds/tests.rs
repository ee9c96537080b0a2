use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake};

use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::*;

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    Light,
    Heavy,
}

/// A connection that logs the requests that it has handled, and a task for it that runs only on request.
struct Connection {
    requests: UnboundedSender<Request>,
    handled: Arc<Mutex<Vec<Request>>>,
    task: Pin<Box<dyn Future<Output = ()>>>,
    wakes: Arc<Wakes>,
}

impl Connection {
    /// Returns a connection whose last request was light.
    fn placed(rounds: &Arc<RoundQueue>) -> Self {
        let (requests, mut incoming) = unbounded_channel();
        let (placement, handled) = (Arc::new(ConnectionPlacement::default()), Arc::new(Mutex::new(Vec::new())));
        let (own, log) = (Arc::clone(&placement), Arc::clone(&handled));
        let work = async move {
            own.join_rounds();
            while let Some(request) = incoming.recv().await {
                if request == Request::Heavy {
                    own.leave_rounds().await;
                }
                log.lock().push(request);
            }
        };
        let task = Box::pin(Arc::clone(rounds).serve(placement, Box::pin(work)));
        let mut connection = Self { requests, handled, task, wakes: Arc::default() };
        assert!(connection.run_task().is_pending());
        connection
    }

    fn run_task(&mut self) -> Poll<()> {
        self.task.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.wakes))))
    }

    /// The requests handled so far, and how often the task was woken.
    fn seen(&self) -> (Vec<Request>, usize) {
        (self.handled.lock().clone(), self.wakes.0.load(Ordering::Relaxed))
    }
}

fn open() -> Arc<RoundQueue> {
    let rounds = Arc::new(RoundQueue::default());
    rounds.queue.lock().thread = Thread::Awake;
    rounds
}

fn poll_connections(rounds: &RoundQueue) {
    let due = std::mem::take(&mut rounds.queue.lock().connections);
    due.iter().for_each(Member::poll_in_round);
}

#[test]
fn a_round_handles_a_light_request_and_leaves_a_heavy_one_to_the_task() {
    let rounds = open();
    let mut connection = Connection::placed(&rounds);
    connection.requests.send(Request::Light).unwrap();
    assert!(connection.run_task().is_pending());
    assert_eq!(connection.seen(), (vec![], 0), "it is due in one place only");
    poll_connections(&rounds);
    assert_eq!(connection.seen(), (vec![Request::Light], 0));

    connection.requests.send(Request::Heavy).unwrap();
    poll_connections(&rounds);
    assert_eq!(connection.seen(), (vec![Request::Light], 1));
    assert!(connection.run_task().is_pending());
    assert_eq!(connection.seen(), (vec![Request::Light, Request::Heavy], 1));
}

#[test]
fn offloaded_rounds_take_neither_connections_nor_the_coordinator() {
    let rounds = open();
    let connection = Connection::placed(&rounds);
    rounds.is_offloaded.store(true, Ordering::Relaxed);
    connection.requests.send(Request::Light).unwrap();
    poll_connections(&rounds);
    assert_eq!(connection.seen(), (vec![], 1));
    assert!(!rounds.offer_coordinator(Urgency::Now));
}

#[test]
fn a_placement_that_avoids_rounds_cannot_join_them_again() {
    let (rounds, placement, (send, receive)) =
        (open(), Arc::new(ConnectionPlacement::default()), tokio::sync::oneshot::channel());
    placement.avoid_rounds();
    placement.join_rounds();
    let mut task = pin!(Arc::clone(&rounds).serve(placement, Box::pin(async { receive.await.unwrap() })));
    let mut context = Context::from_waker(Waker::noop());
    assert!(task.as_mut().poll(&mut context).is_pending());
    send.send(()).unwrap();
    assert!(task.poll(&mut context).is_ready());
}

#[test]
fn connections_beyond_the_size_of_a_round_run_on_their_tasks() {
    let rounds = open();
    let connections: Vec<_> = (0..MAX_CONNECTIONS + 2).map(|_| Connection::placed(&rounds)).collect();
    connections.iter().for_each(|connection| connection.requests.send(Request::Light).unwrap());
    poll_connections(&rounds);
    for (at, mut connection) in connections.into_iter().enumerate() {
        let wanted = if at < MAX_CONNECTIONS { (vec![Request::Light], 0) } else { (vec![], 1) };
        assert_eq!(connection.seen(), wanted);
        assert!(connection.run_task().is_pending());
        assert_eq!(connection.seen().0, [Request::Light]);
    }
}

#[test]
fn closed_rounds_finish_what_is_queued_and_take_no_more() {
    let rounds = open();
    let next = || rounds.poll_work(&Context::from_waker(Waker::noop()));
    let (early, late) = (Connection::placed(&rounds), Connection::placed(&rounds));
    assert_eq!(next(), Poll::Pending);
    early.requests.send(Request::Light).unwrap();
    rounds.close();
    late.requests.send(Request::Light).unwrap();
    assert!(!rounds.offer_coordinator(Urgency::Now));
    assert_eq!(next(), Poll::Ready(true));
    poll_connections(&rounds);
    assert_eq!((early.seen(), late.seen()), ((vec![Request::Light], 0), (vec![], 1)));
    assert_eq!(next(), Poll::Ready(false));
}

#[test]
fn the_task_ends_when_its_work_ends_in_a_round() {
    let rounds = open();
    let mut connection = Connection::placed(&rounds);
    connection.requests = unbounded_channel().0;
    poll_connections(&rounds);
    assert_eq!((connection.seen().1, connection.run_task()), (1, Poll::Ready(())));
}

#[test]
fn the_work_of_a_canceled_task_is_dropped_although_it_is_queued() {
    let rounds = open();
    let Connection { requests, handled, task, .. } = Connection::placed(&rounds);
    requests.send(Request::Light).unwrap();
    drop(task);
    assert!(requests.is_closed());
    poll_connections(&rounds);
    assert_eq!(*handled.lock(), []);
}

#[test]
fn a_thread_that_is_replaced_is_not_woken_by_work_but_by_the_close() {
    let (rounds, wakes) = (open(), Arc::new(Wakes::default()));
    assert!(!rounds.replace_thread(), "it is awake");
    let waker = Waker::from(Arc::clone(&wakes));
    assert!(rounds.poll_work(&Context::from_waker(&waker)).is_pending());
    assert!(rounds.replace_thread() && rounds.offer_coordinator(Urgency::Now));
    assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
    rounds.close();
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
}

#[test]
fn a_turn_that_waits_for_the_next_flush_is_held_until_the_current_one_ends() {
    // The urgencies that are offered during a flush, and whether the turn runs before it ends.
    for (offers, runs) in [
        (&[Urgency::NextFlush][..], false),
        (&[Urgency::NextFlush, Urgency::Now], true),
        (&[Urgency::Now, Urgency::NextFlush], true),
    ] {
        let (rounds, wakes) = (open(), Arc::new(Wakes::default()));
        let waker = Waker::from(Arc::clone(&wakes));
        assert!(rounds.poll_work(&Context::from_waker(&waker)).is_pending());
        rounds.begin_flush();
        assert!(offers.iter().all(|urgency| rounds.offer_coordinator(*urgency)));
        assert_eq!((wakes.0.load(Ordering::Relaxed) == 1, rounds.queue.lock().has_turns()), (runs, runs), "{offers:?}");
        rounds.end_flush();
        rounds.begin_flush();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1, "{offers:?}");
        assert!(rounds.queue.lock().take_coordinator(), "the next flush does not hold it again");
        assert!(!rounds.queue.lock().has_turns());
    }
}

#[test]
fn a_close_during_a_flush_releases_the_turns() {
    let rounds = open();
    rounds.begin_flush();
    assert!(rounds.offer_coordinator(Urgency::NextFlush));
    rounds.close();
    assert_eq!(rounds.poll_work(&Context::from_waker(Waker::noop())), Poll::Ready(true));
}
