//! Decides what happens to clients while a broker has no lease. The broker serves no request then, because its state
//! may be outdated.
//!
//! If the database is slow or unavailable for all members, no other broker can serve the clients either. The broker
//! then holds their requests, because many clients do not survive the loss of all connections. Otherwise the broker
//! *sends its clients away*: it closes their connections, so that they look for another broker.
//!
//! A follower that cannot reach the database reports that to the leader. The leader's reply says whether all members
//! have the same outage (`net/tunnel/dial.rs`).

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The broker holds requests at least this long before it disconnects clients. The members' leases end at slightly
/// different times, and a process that was paused needs a moment to renew its lease.
pub(super) const GRACE_MS: i64 = 500;
/// How long a new connection stays open while the broker is disconnecting clients, so that the client gets error codes
/// first.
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
    /// Wakes the held requests after each `check`.
    checked: Notify,
    /// Wakes all connections after each `check` that decides to disconnect the clients.
    alarm: Notify,
}

impl OutageWatch {
    /// Moves to the next `Phase`. `outage` is the reason why the broker has no lease, or `None` if it has one.
    /// `is_shared` is true if no other broker can serve clients either.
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

    /// Resolves after the first `check` at which `holds` returns false.
    pub(super) async fn released(&self, holds: impl Fn() -> bool) {
        while holds() {
            self.checked.notified().await;
        }
    }

    /// Resolves with the reason when a client's connection must close. A connection that was opened during the outage
    /// must close too, because after a reconnect the same address may lead to the new leader.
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
