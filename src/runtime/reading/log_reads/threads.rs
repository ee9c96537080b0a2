//! Runs the reads that may wait for the device on a limited number of threads.
//!
//! A thread goes on with the reads that wait. One request can ask for thousands of lookups, and waking a thread for each
//! would cost several times as much as the lookup.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

use crate::waiting::futures::blocking;

type Job = Mutex<Option<Box<dyn FnOnce() + Send>>>;

pub(super) struct ReadThreads {
    permits: Arc<Semaphore>,
    /// The caller owns its job, so that nothing is kept or run for one that is canceled.
    waiting: Arc<Mutex<VecDeque<Weak<Job>>>>,
}

impl ReadThreads {
    pub(super) fn new(threads: usize) -> Self {
        Self { permits: Arc::new(Semaphore::new(threads)), waiting: Arc::default() }
    }

    pub(super) fn add(&self, threads: usize) {
        self.permits.add_permits(threads);
    }

    /// Canceled jobs must not pile up while all threads hang on a device.
    fn queue(&self, job: &Arc<Job>) {
        let mut waiting = self.waiting.lock();
        if waiting.len() == waiting.capacity() {
            waiting.retain(|job| job.strong_count() > 0);
        }
        waiting.push_back(Arc::downgrade(job));
    }

    /// Returns `None` if the runtime ends first. Work that has begun goes on if the caller is canceled.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (done, result) = oneshot::channel();
        let job: Arc<Job> = Arc::new(Mutex::new(Some(Box::new(move || drop(done.send(work()))))));
        self.queue(&job);
        let start_thread = async {
            let permit = Arc::clone(&self.permits).acquire_owned().await;
            let waiting = Arc::clone(&self.waiting);
            let ended = blocking(move || {
                let jobs = std::iter::from_fn(|| waiting.lock().pop_front());
                jobs.filter_map(|job| job.upgrade()?.lock().take()).for_each(|work| work());
                drop(permit);
            });
            // Another thread may still run the job, unless this one has not run at all.
            if ended.await.is_ok() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            done = result => done.ok(),
            () = start_thread => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::future::join_all;

    use super::*;
    use crate::waiting::futures::unless;

    #[tokio::test]
    async fn each_job_runs_once_unless_it_is_canceled_while_it_waits() {
        let threads = ReadThreads::new(0);
        let ran = Arc::new(Mutex::new(Vec::new()));
        let run = |number: usize| {
            let ran = Arc::clone(&ran);
            threads.run(move || ran.lock().push(number))
        };
        for number in 1_000..2_000 {
            assert_eq!(unless(pin!(run(number)), pin!(std::future::ready(7))).await, Some(7));
        }
        assert!(threads.waiting.lock().len() < 100 && Arc::strong_count(&ran) == 1);
        threads.add(2);
        assert_eq!(join_all((0..500).map(run)).await, [Some(()); 500]);
        for number in 500..1_000 {
            assert_eq!(run(number).await, Some(()));
        }
        ran.lock().sort_unstable();
        assert_eq!(*ran.lock(), Vec::from_iter(0..1_000));
    }
}
