//! Whether the client of a connection still wants its requests. It closes the connection to give them up.
//!
//! A request of a closed connection does nothing, unless `wire::last_requests` names it (V-134). So after every wait
//! that comes before a request is applied, [`ClientPresence`] asks the socket whether the client is still there. A request
//! that has not waited costs no system call.
//!
//! The close cannot arrive while the receive buffer is full, or through a proxy that has stalled. Transactions therefore
//! do not rely on it, but on the connection's [`ConnectionLiveness`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{OnceLock, Weak};

use parking_lot::{Mutex, MutexGuard};

use oncelog_engine::txn::late::ConnectionLiveness;
use oncelog_runtime::waiting::futures::noting_wait;

/// The socket of a connection.
pub trait HangupCheck: Send + Sync {
    /// Chooses whether the connection ends with a reset, even if the process is killed.
    fn set_reset(&self, resets: bool);

    /// Whether the client has closed or reset the connection, even if bytes are still unread.
    fn has_hung_up(&self) -> bool;
}

#[derive(Debug, Default)]
pub struct ClientPresence {
    /// Absent for an in-process connection.
    socket: OnceLock<Weak<dyn HangupCheck>>,
    is_gone: AtomicBool,
    resets: AtomicBool,
    liveness: Mutex<ConnectionLiveness>,
}

impl ClientPresence {
    pub fn watch(&self, socket: Weak<dyn HangupCheck>) {
        self.socket.get_or_init(|| socket);
    }

    /// If the stream ends before its first response, franz-go suspects missing TLS or SASL and gives up. After a reset it
    /// tries again. All other connections end normally, because TCP does not send a lost reset again, and a client would
    /// then wait for its response long after a network partition has healed.
    pub(crate) fn set_reset(&self, resets: bool) {
        if self.resets() != resets
            && let Some(socket) = self.socket.get().and_then(Weak::upgrade)
        {
            self.resets.store(resets, Ordering::Relaxed);
            socket.set_reset(resets);
        }
    }

    pub(crate) fn resets(&self) -> bool {
        self.resets.load(Ordering::Relaxed)
    }

    /// Asks the socket, which takes a system call.
    pub fn look(&self) {
        let is_closed = |socket: &Weak<dyn HangupCheck>| socket.upgrade().is_none_or(|socket| socket.has_hung_up());
        if !self.is_gone() && self.socket.get().is_some_and(is_closed) {
            self.set_gone();
        }
    }

    /// Awaits `step`, and then [looks](Self::look) if that was a wait.
    pub(crate) async fn look_after<T>(&self, step: impl Future<Output = T>) -> T {
        let (done, has_waited) = noting_wait(step).await;
        if has_waited {
            self.look();
        }
        done
    }

    pub(crate) fn set_gone(&self) {
        self.is_gone.store(true, Ordering::Relaxed);
    }

    /// Whether the client is known to have left. That is final, so no request overtakes one that was dropped.
    pub fn is_gone(&self) -> bool {
        self.is_gone.load(Ordering::Relaxed)
    }

    pub(crate) fn liveness(&self) -> MutexGuard<'_, ConnectionLiveness> {
        self.liveness.lock()
    }
}
