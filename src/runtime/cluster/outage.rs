//! What a broker does with its clients while it has no lease. It serves none of them, because its state may be out of date.
//!
//! While the database is slow or away for all members, no other broker can serve them either. Their requests then wait, because
//! many clients do not survive the loss of all connections. Otherwise they are sent away to look for another broker.
//!
//! Followers that lack the database tell the leader so, and learn its verdict in return (`net/tunnel/dial.rs`).

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// How long requests wait in any case. The leases of the members pass at slightly different times, and a process that was
/// stopped needs a moment to renew its own.
pub(super) const GRACE_MS: i64 = 500;
/// How long a connection that begins while clients are sent away stays open, so that it gets its error codes first.
const REDIRECTING: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    #[default]
    Serving,
    Holding {
        since_mono_ms: i64,
    },
    SendingAway,
}

#[derive(Default)]
pub(super) struct OutageWatch {
    phase: Mutex<Phase>,
    /// Wakes the requests that wait, after each check.
    checked: Notify,
    /// Wakes all connections, after each check at which clients are sent away.
    alarm: Notify,
}

impl OutageWatch {
    /// `outage` says why the broker has no lease, and `is_shared` whether no other broker can serve either.
    pub(super) fn check(&self, outage: Option<String>, is_shared: bool, mono_ms: i64) {
        let mut phase = self.phase.lock();
        let before = *phase;
        *phase = match before {
            _ if outage.is_none() => Phase::Serving,
            Phase::Serving => Phase::Holding { since_mono_ms: mono_ms },
            Phase::Holding { since_mono_ms } if is_shared || mono_ms - since_mono_ms < GRACE_MS => before,
            Phase::SendingAway if is_shared => Phase::Holding { since_mono_ms: mono_ms },
            Phase::Holding { .. } | Phase::SendingAway => Phase::SendingAway,
        };
        let next = *phase;
        drop(phase);
        match next {
            _ if next == before => {}
            Phase::Serving => tracing::info!("the database is back"),
            Phase::Holding { .. } => tracing::warn!(
                why = outage,
                "the database is away, slow or halted, so this broker serves no clients, and their requests wait"
            ),
            Phase::SendingAway => {
                tracing::warn!("another broker may have the database, so this one sends its clients away")
            }
        }
        self.checked.notify_waiters();
        if next == Phase::SendingAway {
            self.alarm.notify_waiters();
        }
    }

    pub(super) fn sends_away(&self) -> bool {
        *self.phase.lock() == Phase::SendingAway
    }

    /// Resolves at the first check after which `holds` is false.
    pub(super) async fn released(&self, holds: impl Fn() -> bool) {
        while holds() {
            self.checked.notified().await;
        }
    }

    /// Resolves with the reason when a connection must close. One that begins during an outage must close too, because
    /// its address may lead to the next leader.
    pub(super) async fn cut_off(&self, outage: impl Fn() -> Option<String>) -> String {
        if self.sends_away() {
            tokio::time::sleep(REDIRECTING).await;
        }
        loop {
            self.alarm.notified().await;
            if let Some(why) = outage() {
                return why;
            }
        }
    }
}
