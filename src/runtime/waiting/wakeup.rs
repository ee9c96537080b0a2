//! A condition variable whose notifications the simulator can see.

#[cfg(any(test, feature = "testing"))]
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Condvar;

/// Wakes the one thread that sleeps on it.
#[derive(Default)]
pub struct ThreadWakeup {
    condvar: Condvar,
    #[cfg(any(test, feature = "testing"))]
    was_notified: AtomicBool,
}

impl ThreadWakeup {
    pub(crate) fn notify(&self) {
        #[cfg(any(test, feature = "testing"))]
        self.was_notified.store(true, Ordering::Relaxed);
        self.condvar.notify_one();
    }

    /// For the thread that sleeps.
    pub(crate) fn condvar(&self) -> &Condvar {
        &self.condvar
    }

    /// Whether it was notified since the last call.
    #[cfg(any(test, feature = "testing"))]
    pub fn take_notification(&self) -> bool {
        self.was_notified.swap(false, Ordering::Relaxed)
    }
}
