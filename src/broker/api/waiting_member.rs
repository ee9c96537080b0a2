//! Keeps a member in its group while its heartbeats are stuck behind an EndTxn (V-137).
//!
//! franz-go sends both over one connection, whose responses must leave in order. It sends no further heartbeat until it
//! has a response, so executing the waiting one early would not be enough.

use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;

use oncelog_engine::{GroupId, MemberId};

use super::ctx::{Call, Ctx};
use super::service::MAX_REMEMBERED_ID_BYTES;

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// The member whose heartbeat was the last to succeed on a connection.
#[derive(Debug, Default)]
pub struct LastHeartbeatMember(Mutex<Option<(GroupId, MemberId)>>);

impl LastHeartbeatMember {
    pub(super) fn set(&self, group: GroupId, member: MemberId) {
        let fits = group.as_str().len() + member.as_str().len() <= 4 * MAX_REMEMBERED_ID_BYTES;
        *self.0.lock() = fits.then_some((group, member));
    }
}

/// Awaits `reply`, and renews the session of the connection's member meanwhile.
pub(super) async fn keep_during<T>(ctx: &Ctx, call: &Call, mut reply: Pin<&mut impl Future<Output = T>>) -> T {
    let last = call.peer.state.last_member.0.lock().clone();
    let Some((group, member)) = last else { return reply.await };
    loop {
        match timeout(RENEWAL_INTERVAL, reply.as_mut()).await {
            Ok(reply) => return reply,
            Err(_still_waiting) => ctx.broker.renew_session(group.clone(), member.clone()),
        }
    }
}
