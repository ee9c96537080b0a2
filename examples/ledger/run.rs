//! The outer loop, which starts a new session whenever the producer becomes unusable.

use std::thread::sleep;
use std::time::Duration;

use crate::Failure;
use crate::outcome::Stop;
use crate::session::Session;

/// How often in a row this instance may be fenced without committing anything. At this limit it assumes that another
/// process has the same `--instance` and exits, because the two would keep fencing each other.
const FENCED_MAX: u32 = 5;

pub(crate) struct Options {
    pub(crate) instance: u32,
    /// The maximum number of payments in a transaction.
    pub(crate) batch: usize,
    /// Aborts every nth transaction on purpose. 0 disables this.
    pub(crate) abort_every: u32,
    /// Crashes the process during the nth transaction. 0 disables this.
    pub(crate) die_after: u32,
}

/// Processes payments until it is killed.
pub(crate) fn run(bootstrap: &str, options: &Options) -> Result<(), Failure> {
    let mut fenced = 0;
    loop {
        let mut committed = 0;
        let Err(stop) = Session::open(bootstrap, options).and_then(|mut session| session.work(&mut committed)) else {
            return Ok(());
        };
        fenced = match (stop.is_fenced(), committed) {
            (true, 0) => fenced + 1,
            (true, _) | (false, _) => 0,
        };
        let (Stop::StartOver(error) | Stop::Abort(error)) = stop;
        if fenced >= FENCED_MAX {
            return Err(Failure::Other(format!("another process runs as instance {}: {error}", options.instance)));
        }
        eprintln!("instance {}: starting over: {error}", options.instance);
        sleep(Duration::from_secs(1));
    }
}
