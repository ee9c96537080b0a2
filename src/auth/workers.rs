//! Threads for the work that a client can cause before it has authenticated.
//!
//! TLS handshakes have a quarter of the cores, password hashes and token signatures have another, and both run at a
//! lower priority than requests. The threads start with their first use.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::IpAddr;
use std::sync::LazyLock;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Gives these threads a third of the weight of others: a busy broker still lets clients in.
const NICENESS: i32 = 5;
const QUEUES: u64 = 256;

struct Workers {
    runtime: io::Result<Runtime>,
    threads: Semaphore,
    /// Work waits in its sender's queue before it waits for a thread, so senders take turns however much one sends.
    queues: Vec<Semaphore>,
    hasher: RandomState,
}

static WORKERS: LazyLock<Workers> = LazyLock::new(|| {
    let threads = std::thread::available_parallelism().map_or(1, |cores| (cores.get() / 4).max(1));
    let lower_priority = || {
        // On Linux this changes the calling thread only.
        if let Err(error) = rustix::process::nice(NICENESS) {
            tracing::debug!("authentication runs at normal priority: {error}");
        }
    };
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(threads).max_blocking_threads(threads).thread_name("auth").on_thread_start(lower_priority);
    Workers {
        runtime: builder.build(),
        threads: Semaphore::new(threads),
        queues: (0..QUEUES).map(|_| Semaphore::new(threads)).collect(),
        hasher: RandomState::new(),
    }
});

fn handle() -> Handle {
    WORKERS.runtime.as_ref().map_or_else(|_| Handle::current(), |runtime| runtime.handle().clone())
}

/// Runs blocking work for a client. The work never starts if this future is dropped while it is queued.
pub(super) async fn compute<T: Send + 'static>(from: IpAddr, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let queue = usize::try_from(WORKERS.hasher.hash_one(super::origin(from)) % QUEUES).ok()?;
    let permits = (WORKERS.queues.get(queue)?.acquire().await.ok()?, WORKERS.threads.acquire().await.ok()?);
    let running = handle().spawn_blocking(move || {
        let _permits = permits;
        work()
    });
    running.await.ok()
}

/// Runs a handshake, which is canceled if this future is dropped.
pub(super) async fn drive<T: Send + 'static>(
    handshake: impl Future<Output = io::Result<T>> + Send + 'static,
) -> io::Result<T> {
    let mut task = JoinSet::new();
    task.spawn_on(handshake, &handle());
    task.join_next().await.ok_or(io::ErrorKind::Interrupted)??
}
