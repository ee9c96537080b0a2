//! Lets a background thread wait, and tells it when the broker is shutting down.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use oncelog_clock::Clock;

#[derive(Debug, PartialEq, Eq)]
pub enum SweepMessage {
    /// A test has moved the clock.
    Wake,
    /// Disk space is low, so the sweep runs at once.
    Now,
    Stop,
}

pub struct SweepSleeper {
    clock: Clock,
    messages: Receiver<SweepMessage>,
}

/// The broker is shutting down.
#[derive(Debug)]
pub struct ShuttingDown;

impl SweepSleeper {
    pub fn new(clock: Clock, messages: Receiver<SweepMessage>) -> Self {
        Self { clock, messages }
    }

    pub(crate) fn clock(&self) -> Clock {
        self.clock.clone()
    }

    pub(crate) fn sleep_until(&self, mono_ms: i64) -> Result<(), ShuttingDown> {
        self.pause(Some(Duration::ZERO))?;
        while self.clock.now().mono_ms < mono_ms {
            self.pause(self.clock.sleep_until(mono_ms))?;
        }
        Ok(())
    }

    /// Waits for a message, for at most `wait` if that is given.
    pub(crate) fn pause(&self, wait: Option<Duration>) -> Result<(), ShuttingDown> {
        let message = match wait {
            Some(wait) => self.messages.recv_timeout(wait),
            None => self.messages.recv().map_err(RecvTimeoutError::from),
        };
        match message {
            Ok(SweepMessage::Stop) | Err(RecvTimeoutError::Disconnected) => Err(ShuttingDown),
            Ok(SweepMessage::Wake | SweepMessage::Now) | Err(RecvTimeoutError::Timeout) => Ok(()),
        }
    }
}

/// Where the processor is scarce, the calling thread gets about a tenth of what one that serves clients gets.
pub(crate) fn lower_priority(work: &str) {
    // On Linux this changes the calling thread only.
    if let Err(error) = rustix::process::nice(10) {
        tracing::debug!("{work} runs at normal priority: {error}");
    }
}
