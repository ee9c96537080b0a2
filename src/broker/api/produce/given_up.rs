//! Recognizes a Produce that its client has given up while it waited (V-134).

use oncelog_wire::last_requests::outlives_close;

use super::Validated;
use crate::api::service::Handled;
use crate::api::{Call, Ctx};

/// What is needed to ask again, after each wait, whether a request is still wanted.
pub(super) struct Interest<'a> {
    ctx: &'a Ctx,
    call: &'a Call,
    aborts_before: u64,
}

impl<'a> Interest<'a> {
    /// Call this before the first wait, while the request is the last that was read.
    pub(super) fn of(ctx: &'a Ctx, call: &'a Call) -> Self {
        Self { ctx, call, aborts_before: call.peer.state.presence.aborts_before() }
    }

    /// Fails with what becomes of the request if none of the batches may be stored.
    pub(super) fn check(&self, validated: &[Validated]) -> Result<(), Handled> {
        let presence = &self.call.peer.state.presence;
        if presence.is_gone() && !outlives_close(self.call.api, self.call.version, &self.call.body()) {
            return Err(Handled::Nothing);
        }
        let producer_id = validated.iter().find_map(|validated| match validated {
            Validated::Accepted(_, batch) if batch.header.is_transactional() => Some(batch.header.producer_id),
            Validated::Accepted(..) | Validated::Refused(_) | Validated::Unfinished(_) => None,
        });
        if producer_id.is_some_and(|producer_id| self.has_aborted(producer_id)) {
            // The requests after this one were given up with it. A client that is still there sends them again.
            presence.set_gone();
            return Err(Handled::Close("a Produce was still waiting when its producer aborted the transaction".into()));
        }
        Ok(())
    }

    /// Whether a transactional batch is still wanted after it has waited for the coordinator's grant.
    pub(super) fn remains(&self, producer_id: i64) -> bool {
        let presence = &self.call.peer.state.presence;
        presence.look();
        !presence.is_gone() && !self.has_aborted(producer_id)
    }

    fn has_aborted(&self, producer_id: i64) -> bool {
        self.ctx.broker.aborts().overtook(self.aborts_before, producer_id, self.call.peer.connection)
    }
}

#[cfg(test)]
mod tests;
