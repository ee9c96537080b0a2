//! Restarts the process after a storage failure.
//!
//! A failed flush leaves cached pages that look written but are not (docs/reference/durability.md, "A flush fails"). No
//! state in memory can be trusted, so the process replaces itself without running destructors or flushing. The new
//! process reads from the device.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use nix::sys::signal::{SigSet, Signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use oncelog_cluster::DEPOSED;
use oncelog_config::OnSyncFailure;
use oncelog_engine::Now;
use oncelog_store::StoreError;
use oncelog_store::disk::Disk;

use super::StartError;
use super::fingerprint::{DirFingerprint, ServedDir};
use super::program::exec_again;

/// An internal variable that counts consecutive restarts.
const COUNT: &str = "_ONCELOG_RESTARTS";
/// An internal variable that passes the data directory's fingerprint to the new process.
const DATA: &str = "_ONCELOG_DATA";
/// An internal variable that is 1 if a write or a flush of the previous process failed.
const LOST_WRITES: &str = "_ONCELOG_LOST_WRITES";
/// The count is reset if the process has run this long.
const LONG_LIFE_MS: i64 = 60_000;
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The exit code when storage has failed.
const STORAGE_FAILED: i32 = 70;
/// The exit code after a stop signal. The next startup recovers any unfinished work.
const STOPPED: i32 = 0;

/// The data that this process serves.
static SERVED: OnceLock<ServedDir> = OnceLock::new();
/// Signal handlers are process-wide, so their state is too.
static SIGNALS: LazyLock<Signals> = LazyLock::new(Signals::default);

/// Keeps SIGTERM and SIGINT from being lost in a restart. The new process would not know that the old one got a signal.
#[derive(Default)]
struct Signals {
    /// Whether a signal has arrived.
    received: Arc<AtomicBool>,
    /// Whether the next signal exits the process at once.
    exits: Arc<AtomicBool>,
}

/// Starts recording SIGTERM and SIGINT, which otherwise kill the process, or are ignored by PID 1 in a container. Call
/// it as early as possible. Further calls do nothing.
pub fn register_signals() -> io::Result<()> {
    static REGISTERED: OnceLock<()> = OnceLock::new();
    if REGISTERED.get().is_some() {
        return Ok(());
    }
    for signal in [SIGTERM, SIGINT] {
        flag::register(signal, Arc::clone(&SIGNALS.received))?;
        flag::register_conditional_shutdown(signal, STOPPED, Arc::clone(&SIGNALS.exits))?;
    }
    // The previous process blocks them before it replaces itself.
    stop_signals().thread_unblock()?;
    REGISTERED.get_or_init(|| ());
    Ok(())
}

fn stop_signals() -> SigSet {
    SigSet::from_iter([Signal::SIGTERM, Signal::SIGINT])
}

pub(super) fn is_stop_requested() -> bool {
    SIGNALS.received.load(Ordering::SeqCst)
}

/// Records the data directory, so that a restart never continues without it.
pub(super) fn record_data_dir(cluster_id: &str, disk: &Arc<dyn Disk>) {
    // Only tests open several directories in one process, and they do not restart.
    SERVED.get_or_init(|| ServedDir::new(cluster_id, disk));
}

/// Returns the fingerprint that the previous process passed on.
pub(super) fn previous_data_dir() -> Option<DirFingerprint> {
    serde_json::from_str(&std::env::var(DATA).ok()?).ok()
}

/// Whether this process replaces one whose writes may not have reached the disk.
pub(super) fn may_have_lost_writes() -> bool {
    std::env::var(LOST_WRITES).is_ok_and(|value| value == "1")
}

/// Logs the failure, then restarts or exits. It never returns.
pub(super) fn start_over(error: &StoreError, policy: OnSyncFailure, now: Now) {
    SIGNALS.exits.store(true, Ordering::SeqCst);
    if is_stop_requested() {
        tracing::error!(%error, "storage failed while the broker stopped: ended without finishing, the next start recovers");
        std::process::exit(STOPPED);
    }
    if matches!(error, StoreError::Deposed(_)) {
        tracing::warn!("another broker has taken over: starting over as a follower");
    } else {
        tracing::error!(%error, ?policy, "storage failed: what is on disk is not known any more, starting over");
    }
    let fingerprint = SERVED.get().map(|served| served.fingerprint(now));
    let went_away = fingerprint.as_ref().is_some_and(|fingerprint| fingerprint.went_away);
    let code = match policy {
        // Exit only if the data is in place. A process that a supervisor starts has no fingerprint and would start
        // empty.
        OnSyncFailure::Exit if !went_away => STORAGE_FAILED,
        OnSyncFailure::Exit | OnSyncFailure::Restart => replace(error, now, fingerprint.as_ref()),
    };
    std::process::exit(code);
}

/// Replaces the process of a leader that has handed over. It returns only if that fails.
pub(super) fn follow_again() -> StartError {
    SIGNALS.exits.store(true, Ordering::SeqCst);
    if is_stop_requested() {
        std::process::exit(STOPPED);
    }
    tracing::info!("starting over as a follower");
    replace(&StoreError::Deposed(DEPOSED.to_owned()), Now::default(), None);
    StartError("the broker has handed over, and could not start again as a follower".to_owned())
}

/// Executes the same program again. Returns an exit code if that fails.
fn replace(cause: &StoreError, now: Now, fingerprint: Option<&DirFingerprint>) -> i32 {
    let before = if now.mono_ms >= LONG_LIFE_MS { 0 } else { count() };
    let restarts = if matches!(cause, StoreError::Deposed(_)) { 0 } else { before.saturating_add(1) };
    let mut variables = vec![(COUNT, restarts.to_string()), (LOST_WRITES, u8::from(cause.is_fatal()).to_string())];
    if let Some(fingerprint) = fingerprint.and_then(|fingerprint| serde_json::to_string(fingerprint).ok()) {
        variables.push((DATA, fingerprint));
    }
    // Block the signals until the new process has handlers, or a request to stop would look like a failure.
    if let Err(error) = stop_signals().thread_block() {
        tracing::warn!(%error, "a stop signal during the restart will kill the process instead of stopping it cleanly");
    }
    let Err(error) = exec_again(variables);
    tracing::error!(%error, "the process cannot restart itself");
    STORAGE_FAILED
}

fn count() -> u32 {
    std::env::var(COUNT).ok().and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Backs off before a startup that follows a failure: one second, doubling up to thirty.
pub(super) async fn pause() {
    let times = count();
    if times > 0 {
        let pause = Duration::from_secs(1 << times.saturating_sub(1).min(5)).min(LONGEST_PAUSE);
        tracing::warn!(times, ?pause, "starting over after a storage failure");
        tokio::time::sleep(pause).await;
    }
}
