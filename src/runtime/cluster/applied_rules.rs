//! A change of ACLs or credentials is *in force* when every member has applied it, or has lost its lease without it.
//! Only then is it answered, so that no broker logs a client in by the rules from before.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_cluster::Writer;
use oncelog_cluster::members::Description;
use oncelog_engine::known_bugs::{Bug, is_in};

#[derive(Default)]
pub(crate) struct AppliedRules {
    /// The newest frame whose changes are in force, and the newest for which a request waits.
    in_force: watch::Sender<i64>,
    awaited: AtomicI64,
    /// The frame that is in force next, and a time at which a later frame showed followers that it is confirmed. A newer
    /// change does not replace it, or a stream of changes would keep all of them waiting.
    next: Mutex<Option<(i64, i64)>>,
}

impl AppliedRules {
    /// Call this before the roster is read. A member that is not in that roster reads the frame before it gets a lease.
    pub(crate) fn begin(&self, writer: &Writer) {
        let frame = writer.rules_frame();
        let mut next = self.next.lock();
        if next.is_none() && !self.are_rules_in_force(frame) && writer.position() > frame {
            *next = Some((frame, writer.replicated_state().now().mono_ms));
        }
    }

    pub(crate) fn check(&self, writer: &Writer, members: &[Description]) {
        let now = writer.replicated_state().now();
        let own = writer.replicated_state().writer_id();
        let is_harmless = |member: &Description, (frame, since_mono_ms): (i64, i64)| {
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

    /// Registers the wait at once.
    pub(crate) fn wait_for(&self, frame: i64) -> impl Future<Output = ()> {
        self.awaited.fetch_max(frame, Ordering::Relaxed);
        let mut in_force = self.in_force.subscribe();
        async move { drop(in_force.wait_for(|in_force| *in_force >= frame).await) }
    }
}
