//! Decides when a simulated disk loses power and which data survives.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counts the changes to a disk and fails at a chosen one. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct Power(Arc<Mutex<PowerState>>);

#[derive(Debug, Default)]
struct PowerState {
    spent: u64,
    off_at: Option<u64>,
}

impl Power {
    /// The number of changes so far.
    #[must_use]
    pub fn spent(&self) -> u64 {
        self.0.lock().spent
    }

    /// Cuts the power during the `more`th change from now.
    pub fn off_after(&self, more: u64) {
        let mut current = self.0.lock();
        current.off_at = Some(current.spent.saturating_add(more));
    }

    /// Cancels the power cut.
    pub fn on(&self) {
        self.0.lock().off_at = None;
    }

    #[must_use]
    pub fn is_off(&self) -> bool {
        let current = self.0.lock();
        current.off_at.is_some_and(|at| current.spent >= at)
    }

    /// Whether the power failed during the last change, which may have reached the disk in part or in full.
    pub(super) fn just_went_off(&self) -> bool {
        let current = self.0.lock();
        current.off_at == Some(current.spent)
    }

    /// Counts one change, and fails if the power is off.
    pub(super) fn spend(&self) -> io::Result<()> {
        let mut current = self.0.lock();
        current.spent = current.spent.saturating_add(1);
        let off = current.off_at.is_some_and(|at| current.spent >= at);
        if off { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }

    /// Fails a read if the power is off.
    pub(super) fn check(&self) -> io::Result<()> {
        if self.is_off() { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }
}
