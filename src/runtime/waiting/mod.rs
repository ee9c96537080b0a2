//! Ways to wait: for other futures, for a position on disk, for work and for the clock.

pub(crate) mod flush_queue;
pub mod futures;
pub(crate) mod progress;
pub mod sleeper;
pub mod wakeup;
pub(crate) mod work_queue;
