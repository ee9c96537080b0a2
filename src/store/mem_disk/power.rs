//! Decides when a simulated disk loses power and which data survives.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::PowerCut;

/// Counts the changes to a disk and fails at a chosen one. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct PowerSwitch(Arc<Mutex<PowerState>>);

#[derive(Debug, Default)]
struct PowerState {
    spent: u64,
    off_at: Option<u64>,
}

impl PowerSwitch {
    /// The number of changes so far.
    pub fn spent(&self) -> u64 {
        self.0.lock().spent
    }

    /// Cuts the power during the `more`th change from now.
    pub fn off_after(&self, more: u64) {
        let mut state = self.0.lock();
        state.off_at = Some(state.spent.saturating_add(more));
    }

    /// Cancels the power cut.
    pub fn on(&self) {
        self.0.lock().off_at = None;
    }

    /// Runs a test's own look at the disk, whose changes neither fail nor count.
    pub fn suspended<T>(&self, look: impl FnOnce() -> T) -> T {
        let before = std::mem::take(&mut *self.0.lock());
        let seen = look();
        *self.0.lock() = before;
        seen
    }

    pub fn is_off(&self) -> bool {
        let state = self.0.lock();
        state.off_at.is_some_and(|at| state.spent >= at)
    }

    /// Whether the power failed during the last change, which may have reached the disk in part or in full.
    pub(super) fn just_went_off(&self) -> bool {
        let state = self.0.lock();
        state.off_at == Some(state.spent)
    }

    /// Counts one change, and fails if the power is off.
    pub(super) fn spend(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        state.spent = state.spent.saturating_add(1);
        let off = state.off_at.is_some_and(|at| state.spent >= at);
        if off { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }

    /// Fails a read if the power is off.
    pub(super) fn check(&self) -> io::Result<()> {
        if self.is_off() { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }
}

/// The random choices of one power cut.
pub(super) struct Choice {
    cut: PowerCut,
    state: u64,
}

impl Choice {
    pub(super) fn new(cut: PowerCut) -> Self {
        let state = match cut {
            PowerCut::Seed(seed) | PowerCut::SeedAndFlips(seed) => seed,
            PowerCut::LoseAll | PowerCut::LoseNothing => 0,
        };
        Self { cut, state }
    }

    pub(super) fn loses(&mut self) -> bool {
        match self.cut {
            PowerCut::LoseAll => true,
            PowerCut::LoseNothing => false,
            PowerCut::Seed(_) | PowerCut::SeedAndFlips(_) => self.draw().is_multiple_of(2),
        }
    }

    /// Chooses whether a surviving sector has a flipped bit, and which.
    pub(super) fn flips(&mut self) -> Option<u64> {
        let cut = self.cut;
        match cut {
            PowerCut::SeedAndFlips(_) if self.draw().is_multiple_of(16) => Some(self.draw() % 4096),
            PowerCut::SeedAndFlips(_) | PowerCut::Seed(_) | PowerCut::LoseAll | PowerCut::LoseNothing => None,
        }
    }

    /// Chooses the size of a file whose last change of size was not flushed.
    pub(super) fn between(&mut self, durable: usize, live: usize) -> usize {
        match self.cut {
            PowerCut::LoseAll => durable,
            PowerCut::LoseNothing => live,
            PowerCut::Seed(_) | PowerCut::SeedAndFlips(_) => {
                let low = durable.min(live);
                let high = durable.max(live);
                let span = u64::try_from(high - low).unwrap_or(0).saturating_add(1);
                match self.draw() % 3 {
                    0 => durable,
                    1 => live,
                    _ => low + usize::try_from(self.draw() % span).unwrap_or(0),
                }
            }
        }
    }

    fn draw(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }
}
