//! A change of ACLs or credentials is *in force* when every member has either applied the change or lost its lease. The
//! leader responds to the admin request only then, so that no broker authenticates a client with the old rules
//! afterwards.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_cluster::LeaderWriter;
use oncelog_cluster::members::BrokerDescription;
use oncelog_engine::known_bugs::{Bug, is_in};

#[derive(Default)]
pub(crate) struct AppliedRules {
    /// The newest frame whose changes are in force. `awaited` is the newest frame for which an admin request waits.
    in_force: watch::Sender<i64>,
    awaited: AtomicI64,
    /// The next frame to come into force, and the time since which followers can apply that frame. A newer change does
    /// not replace this frame, because a steady stream of changes would then keep all admin requests waiting.
    next: Mutex<Option<(i64, i64)>>,
}

impl AppliedRules {
    /// Chooses the next frame to come into force. Call this before reading the roster: a member that joins after that
    /// read applies the frame before it gets a lease, so the leader need not wait for that member.
    pub(crate) fn begin(&self, writer: &LeaderWriter) {
        let frame = writer.rules_frame();
        let mut next = self.next.lock();
        if next.is_none() && !self.are_rules_in_force(frame) && writer.position() > frame {
            *next = Some((frame, writer.replicated_state().now().mono_ms));
        }
    }

    pub(crate) fn check(&self, writer: &LeaderWriter, members: &[BrokerDescription]) {
        let now = writer.replicated_state().now();
        let own = writer.replicated_state().writer_id();
        let is_harmless = |member: &BrokerDescription, (frame, since_mono_ms): (i64, i64)| {
            let lease_ms =
                member.contact.as_ref().filter(|_| !is_in(Bug::SilentMemberNotAwaited)).map(|it| it.lease_ms);
            member.writer == own
                || member.position >= frame
                || lease_ms.is_none_or(|ms| now.mono_ms - since_mono_ms > ms)
        };
        if let Some((frame, _)) = self.next.lock().take_if(|next| members.iter().all(|it| is_harmless(it, *next))) {
            self.in_force.send_replace(frame);
        }
    }

    pub(crate) fn are_rules_in_force(&self, frame: i64) -> bool {
        *self.in_force.borrow() >= frame
    }

    pub(crate) fn is_awaited(&self) -> bool {
        !self.are_rules_in_force(self.awaited.load(Ordering::Relaxed))
    }

    /// Returns a future that resolves when no member can serve clients with rules from before `frame`. `is_awaited`
    /// returns true even before the future is polled.
    pub(crate) fn wait_for(&self, frame: i64) -> impl Future<Output = ()> {
        self.awaited.fetch_max(frame, Ordering::Relaxed);
        let mut in_force = self.in_force.subscribe();
        async move { drop(in_force.wait_for(|in_force| *in_force >= frame).await) }
    }
}
