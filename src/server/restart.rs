//! Starting over, when it is not known any more what is on disk.
//!
//! A failed sync leaves pages that look written and are not (storage rule 3.5). Nothing that runs may be believed, so
//! the process replaces itself: no destructor runs, nothing is flushed, and the new one reads from the device.

use std::io;
use std::os::unix::process::CommandExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::fingerprint::{DirFingerprint, ServedDir};
use crate::config::OnSyncFailure;
use crate::engine::Now;
use crate::store::StoreError;
use crate::store::disk::Disk;

/// Says how often in a row the process has replaced itself. Not a setting.
const COUNT: &str = "_ONCELOG_RESTARTS";
/// Tells the new process what data the old one had. Not a setting.
const DATA: &str = "_ONCELOG_DATA";
/// A process that lived this long starts counting again, in milliseconds.
const LONG_LIFE_MS: i64 = 60_000;
/// Longest pause before a new try.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The exit code when storage has failed.
const STORAGE_FAILED: i32 = 70;
/// The exit code of a process that was told to stop. The next start recovers what this one could not finish.
const STOPPED: i32 = 0;

/// The data that this process serves.
static SERVED: OnceLock<ServedDir> = OnceLock::new();
/// Signals belong to the process, and so does what they said.
static SIGNALS: LazyLock<Signals> = LazyLock::new(Signals::default);

/// What SIGTERM and SIGINT do besides telling the broker to stop. A new process knows nothing of a signal that the old one
/// was sent, so none may be lost on the way from one to the other.
#[derive(Default)]
struct Signals {
    /// One has come.
    came: Arc<AtomicBool>,
    /// The next one ends the process at once.
    end: Arc<AtomicBool>,
}

/// Notes SIGTERM and SIGINT from here on, which end a process otherwise, or are ignored if it is the first of a container. To be
/// called as early as can be, and once more by whoever reacts to them.
///
/// # Errors
/// The system's.
pub fn register_signals() -> io::Result<()> {
    static HEARD: OnceLock<()> = OnceLock::new();
    if HEARD.get().is_some() {
        return Ok(());
    }
    for signal in [SIGTERM, SIGINT] {
        flag::register(signal, Arc::clone(&SIGNALS.came))?;
        flag::register_conditional_shutdown(signal, STOPPED, Arc::clone(&SIGNALS.end))?;
    }
    // The process before this one may have kept them waiting.
    stop_signals().thread_unblock()?;
    HEARD.get_or_init(|| ());
    Ok(())
}

/// The signals that tell the process to stop.
fn stop_signals() -> SigSet {
    SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT])
}

/// Whether the process was told to stop.
pub(super) fn is_stop_requested() -> bool {
    SIGNALS.came.load(Ordering::SeqCst)
}

/// Notes whose data this process has: it never starts over without them.
pub(super) fn record_data_dir(cluster_id: &str, disk: &Arc<dyn Disk>) {
    // A process serves one directory; tests serve many, and do not start over.
    SERVED.get_or_init(|| ServedDir::new(cluster_id, disk));
}

/// The data that the process had before it replaced itself.
pub(super) fn previous_data_dir() -> Option<DirFingerprint> {
    serde_json::from_str(&std::env::var(DATA).ok()?).ok()
}

/// Says what happened, in one line, and does not come back.
pub(super) fn start_over(error: &StoreError, policy: OnSyncFailure, now: Now) {
    SIGNALS.end.store(true, Ordering::SeqCst);
    if is_stop_requested() {
        tracing::error!(%error, "storage failed while the broker stopped: ended without finishing, the next start recovers");
        std::process::exit(STOPPED);
    }
    tracing::error!(%error, ?policy, "storage failed: what is on disk is not known any more, starting over");
    let known = SERVED.get().map(|served| served.fingerprint(now));
    let went_away = known.as_ref().is_some_and(|known| known.went_away);
    let code = match policy {
        // A supervisor's next process would know nothing of the data, and begin without them.
        OnSyncFailure::Exit if !went_away => STORAGE_FAILED,
        OnSyncFailure::Exit | OnSyncFailure::Restart => replace(now, known.as_ref()),
    };
    std::process::exit(code);
}

/// Replaces the process by a new one of its own kind; gives an exit code if the system does not let it.
fn replace(now: Now, known: Option<&DirFingerprint>) -> i32 {
    let before = if now.mono_ms >= LONG_LIFE_MS { 0 } else { count() };
    match std::env::current_exe() {
        Ok(exe) => {
            let mut command = std::process::Command::new(exe);
            command.args(std::env::args_os().skip(1)).env(COUNT, before.saturating_add(1).to_string());
            if let Some(known) = known.and_then(|known| serde_json::to_string(known).ok()) {
                command.env(DATA, known);
            }
            // A new process has no handlers at first. A signal that comes then would end it as if it had failed, so it waits
            // until there are some.
            if let Err(error) = stop_signals().thread_block() {
                tracing::warn!(%error, "a signal to stop that comes now ends the process with the signal's own code");
            }
            tracing::error!(error = %command.exec(), "the process cannot start itself over");
        }
        Err(error) => tracing::error!(%error, "the process cannot start itself over: its own program is not known"),
    }
    STORAGE_FAILED
}

fn count() -> u32 {
    std::env::var(COUNT).ok().and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Waits before a start that follows a failure: a second, doubling to thirty.
pub(super) async fn pause() {
    let times = count();
    if times > 0 {
        let pause = Duration::from_secs(1 << times.saturating_sub(1).min(5)).min(LONGEST_PAUSE);
        tracing::warn!(times, ?pause, "starting over after a storage failure");
        tokio::time::sleep(pause).await;
    }
}
