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
        let start = |_| std::thread::Builder::new().name("recovery".to_owned()).spawn_scoped(scope, run);
        let started: Vec<_> = (1..threads).map(start).collect();
        run();
        for thread in started {
            match thread {
                // Dropping a handle detaches its thread, and glibc can crash if that thread ends at the same moment.
                Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
                Err(error) => tracing::debug!(%error, "a thread could not start, so the others have done its share"),
            }
        }
    });
    results.into_inner()
}
