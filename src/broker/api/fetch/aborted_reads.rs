//! Has the aborted records counted that a `read_uncommitted` consumer was sent.

use oncelog_engine::catalog::Catalog;
use oncelog_engine::fetch::Isolation;
use oncelog_runtime::reading::aborted_reads::FetchedOffsets;

use super::open::FetchTarget;
use super::read::FetchData;
use crate::api::ctx::{Call, FetchCtx};

pub(super) fn count(ctx: &FetchCtx<'_>, call: &Call, catalog: &Catalog, targets: &[FetchTarget], served: &[FetchData]) {
    let mut uncounted = call.peer.state.uncounted.lock();
    let mut due = Vec::new();
    for (target, served) in targets.iter().zip(served) {
        let (FetchTarget::Open(open), FetchData::Records { bounds, sent, .. }) = (target, served) else { continue };
        let part = open.readable.part();
        let sent = if open.topic == Isolation::ReadCommitted { sent.end..sent.end } else { sent.clone() };
        let offsets = uncounted.take_decided(part, sent, bounds.log_start..bounds.limit(Isolation::ReadCommitted));
        if !offsets.is_empty()
            && open.readable.may_have_aborted(&offsets)
            && let Some((topic, _)) = catalog.part(part)
        {
            due.push(FetchedOffsets { topic: topic.id, name: topic.name.clone(), log: open.readable.clone(), offsets });
        }
    }
    if !due.is_empty()
        && let Some(client) = call.client()
        && !call.is_own_command()
    {
        for FetchedOffsets { log, offsets, .. } in ctx.reader.count_aborted(due, client) {
            uncounted.put_back(log.part(), offsets);
        }
    }
}
