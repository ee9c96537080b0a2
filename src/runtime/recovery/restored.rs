//! Fences the clients that have lived through a restore. Recovery runs this first if the data is marked as restored.
//!
//! The mark stays until recovery has finished, so an interrupted startup fences again. No client is served in between.

use oncelog_engine::coordinator::CoordinatorState;
use oncelog_engine::coordinator::restore::IdFencedByRestore;
use oncelog_engine::coordinator::rows::ChangedRows;
use oncelog_engine::{GroupId, Now, TransactionalId};
use oncelog_metrics::FencingReason;
use oncelog_store::StoreError;

use crate::events::fencing::FencingEvent;
use crate::events::{Event, EventReaders};

/// Commits rows, and returns when they are durable.
pub type StoreRows<'a> = &'a mut dyn FnMut(&ChangedRows) -> Result<(), StoreError>;

/// Stores and adopts what the state has changed.
pub(crate) fn commit(state: &mut CoordinatorState, store: StoreRows<'_>) -> Result<(), StoreError> {
    if !state.rows().is_empty() {
        store(state.rows())?;
    }
    state.commit();
    Ok(())
}

/// Aborts all open transactions, replaces every transactional id's producer, and removes the members of all groups.
pub(crate) fn fence_clients(
    state: &mut CoordinatorState,
    store: StoreRows<'_>,
    events: &EventReaders,
    now: Now,
) -> Result<(), StoreError> {
    state.begin_after_restore();
    let ids: Vec<TransactionalId> = state.txns.iter().map(|(id, _)| id.clone()).collect();
    let mut aborts = Vec::new();
    for id in &ids {
        let old_client = state.client_of(id).cloned();
        let IdFencedByRestore { old, new, aborted } = state.replace_producer(id, now).map_err(|refusal| {
            StoreError::Broken(format!("the transactional id {id} cannot be fenced after the restore: {refusal}"))
        })?;
        if aborted.is_some() {
            let reason = FencingReason::Restore;
            aborts.push(FencingEvent {
                id: id.clone(),
                old,
                new,
                reason,
                old_client,
                new_client: None,
                aborts: true,
                now,
            });
        }
        commit_if_large(state, store)?;
    }
    let groups: Vec<GroupId> = state.groups.iter().map(|(id, _)| id.clone()).collect();
    let mut members = 0;
    for id in &groups {
        members += state.remove_members(id, now);
        commit_if_large(state, store)?;
    }
    commit(state, store)?;

    for fencing in &aborts {
        events.emit(&Event::Fenced { fencing, previous: None });
    }
    tracing::warn!(
        transactional_ids = ids.len(),
        aborted_transactions = aborts.len(),
        group_members = members,
        "the data was restored and may lack acknowledged writes: all transactional producers are fenced, and all \
         members of groups must join again"
    );
    Ok(())
}

fn commit_if_large(state: &mut CoordinatorState, store: StoreRows<'_>) -> Result<(), StoreError> {
    if state.rows().len() < state.portions().rows_per_commit { Ok(()) } else { commit(state, store) }
}
