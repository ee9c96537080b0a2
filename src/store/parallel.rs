//! Processes many logs in parallel at startup, where most of the time is spent waiting for the device.

use parking_lot::Mutex;

/// Applies `work` to every item. The results come in no particular order.
pub fn map<T: Send, R: Send>(threads: usize, items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
    let threads = threads.min(items.len());
    let items = Mutex::new(items.into_iter());
    let results = Mutex::new(Vec::new());
    let next = || items.lock().next();
    let run = || std::iter::from_fn(next).map(&work).for_each(|result| results.lock().push(result));
    std::thread::scope(|scope| {
        for _ in 1..threads {
            // If a thread cannot start, the others do its share.
            drop(std::thread::Builder::new().name("recovery".to_owned()).spawn_scoped(scope, run));
        }
        run();
    });
    results.into_inner()
}
