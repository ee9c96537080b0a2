//! What `oncelog produce` and `oncelog consume` need because they may run for a long time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

pub(super) use oncelog_client::retrying;

/// Whether Ctrl-C or SIGTERM has asked the command to stop.
#[derive(Default)]
pub(super) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Catches both signals from now on. A second signal ends the process at once.
    pub(super) fn catch(&self) -> Result<(), String> {
        let catch = |signal| {
            // Shells report 128 and its number for a program that a signal has ended.
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&self.0))?;
            flag::register(signal, Arc::clone(&self.0)).map(drop)
        };
        [SIGINT, SIGTERM]
            .into_iter()
            .try_for_each(catch)
            .map_err(|error| format!("cannot register signal handlers: {error}"))
    }

    pub(super) fn has_come(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}
