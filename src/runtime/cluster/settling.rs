//! A change of ACLs or credentials is *settled* when every member has applied it, or has lost its lease without it.
//! Only then is it answered, so that no broker logs a client in by the rules from before.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use oncelog_cluster::Writer;
use oncelog_cluster::members::Description;
use oncelog_engine::known_bugs::{Bug, is_in};

#[derive(Default)]
pub(crate) struct Settling {
    /// The newest group whose changes are settled, and the newest for which a request waits.
    settled: watch::Sender<i64>,
    awaited: AtomicI64,
    /// The group that is settled next, and a time at which a later group showed followers that it is confirmed. A newer
    /// change does not replace it, or a stream of changes would keep all of them waiting.
    next: Mutex<Option<(i64, i64)>>,
}

impl Settling {
    /// Call this before the roster is read. A member that is not in that roster reads the group before it gets a lease.
    pub(crate) fn begin(&self, writer: &Writer) {
        let (group, mut next) = (writer.rules_group(), self.next.lock());
        if next.is_none() && !self.has_settled(group) && writer.position() > group {
            *next = Some((group, writer.mirror().now().mono_ms));
        }
    }

    pub(crate) fn check(&self, writer: &Writer, members: &[Description]) {
        let (now, (_, own)) = (writer.mirror().now(), writer.mirror().member());
        let is_harmless = |member: &Description, (group, since_mono_ms): (i64, i64)| {
            let lease_ms =
                member.contact.as_ref().filter(|_| !is_in(Bug::SilentMemberNotAwaited)).map(|it| it.lease_ms);
            member.writer == own
                || member.position >= group
                || lease_ms.is_none_or(|ms| now.mono_ms - since_mono_ms > ms)
        };
        if let Some((group, _)) = self.next.lock().take_if(|next| members.iter().all(|it| is_harmless(it, *next))) {
            self.settled.send_replace(group);
        }
    }

    pub(crate) fn has_settled(&self, group: i64) -> bool {
        *self.settled.borrow() >= group
    }

    pub(crate) fn is_awaited(&self) -> bool {
        !self.has_settled(self.awaited.load(Ordering::Relaxed))
    }

    /// Registers the wait at once.
    pub(crate) fn wait_for(&self, group: i64) -> impl Future<Output = ()> {
        self.awaited.fetch_max(group, Ordering::Relaxed);
        let mut settled = self.settled.subscribe();
        async move { drop(settled.wait_for(|settled| *settled >= group).await) }
    }
}
