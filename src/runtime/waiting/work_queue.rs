//! A blocking FIFO queue that several threads take work from.

use std::collections::VecDeque;

use parking_lot::{Condvar, Mutex};

pub(crate) struct WorkQueue<T> {
    state: Mutex<State<T>>,
    changed: Condvar,
}

struct State<T> {
    waiting: VecDeque<T>,
    open: bool,
}

impl<T> Default for WorkQueue<T> {
    fn default() -> Self {
        Self { state: Mutex::new(State { waiting: VecDeque::new(), open: true }), changed: Condvar::new() }
    }
}

impl<T> WorkQueue<T> {
    pub(crate) fn push(&self, item: T) {
        self.state.lock().waiting.push_back(item);
        self.changed.notify_one();
    }

    /// Waits for the next item. Returns `None` once the queue is closed and empty.
    pub(crate) fn take(&self) -> Option<T> {
        let mut state = self.state.lock();
        loop {
            if let Some(item) = state.waiting.pop_front() {
                return Some(item);
            }
            if !state.open {
                return None;
            }
            self.changed.wait(&mut state);
        }
    }

    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn try_take(&self) -> Option<T> {
        self.state.lock().waiting.pop_front()
    }

    /// Returns whether the queue has taken the item.
    pub(crate) fn push_if_open(&self, item: T) -> bool {
        let mut state = self.state.lock();
        let is_open = state.open;
        if is_open {
            state.waiting.push_back(item);
        }
        self.changed.notify_one();
        is_open
    }

    pub(crate) fn close(&self) {
        self.state.lock().open = false;
        self.changed.notify_all();
    }
}
