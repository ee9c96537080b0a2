//! Who holds a transactional id, noted as it changes hands, for operators to be told.

use std::sync::Arc;

use super::{AfterCommit, Coordinator, Effects};
use crate::engine::coordinator::clients::{ClientRowState, LastClient, TxnClient};
use crate::engine::txn::TxnClaim;
use crate::engine::txn::end::EndCause;
use crate::engine::txn::init::InitRequest;
use crate::engine::{Now, Producer, Refusal, TransactionalId};
use crate::metrics::FencingReason;
use crate::runtime::events::Event;
use crate::runtime::fencing::Fencing;
use crate::runtime::messages::{Command, StageOffsets};

/// The client that asks.
pub(super) fn client_of(command: &Command) -> Option<&Arc<TxnClient>> {
    match command {
        Command::InitProducer { client, .. }
        | Command::Add { client, .. }
        | Command::EndTxn { client, .. }
        | Command::StageOffsets(StageOffsets { client, .. }) => client.as_ref(),
        Command::Reconnected { client, .. } => Some(client),
        Command::Verify { .. }
        | Command::WriteMarkers { .. }
        | Command::AbortTxn { .. }
        | Command::Fault(_)
        | Command::Query(_)
        | Command::Join(..)
        | Command::Sync(..)
        | Command::Heartbeat(..)
        | Command::Leave(..)
        | Command::CommitOffsets(_)
        | Command::FetchOffsets { .. }
        | Command::DeleteGroups(_)
        | Command::DeleteOffsets(..)
        | Command::ResetOffsets(..)
        | Command::CreateTopics(_)
        | Command::DeleteTopics(_)
        | Command::GrowTopics { .. }
        | Command::ChangeAccess(..)
        | Command::ChangeConfigs { .. } => None,
    }
}

impl Coordinator {
    /// An id has a new owner, with nothing open. One that names its own epoch recovers, and takes the id from nobody.
    pub(super) fn record_new_producer(
        &mut self,
        command: &Command,
        init: InitRequest,
        id: &TransactionalId,
        old: Option<Producer>,
        new: Producer,
        now: Now,
        effects: &mut Effects,
    ) {
        let Some(client) = client_of(command) else { return self.state.record_fenced(id) };
        if init.expected.is_some() {
            return self.state.record_client(id, client, now);
        }
        let before = self.state.record_takeover(id, client, now);
        if let (Some(old), Some(before)) = (old, before) {
            let (id, reason) = (id.clone(), FencingReason::InitProducerId);
            let (old_client, new_client) = (Some(before), Some(Arc::clone(client)));
            effects.fenced(Fencing { id, old, new, reason, old_client, new_client, aborts: false, now });
        }
    }

    /// The client of a transaction that was open at the start speaks from another address now.
    pub(super) fn record_reconnect(
        &mut self,
        TxnClaim { id, producer }: TxnClaim<'_>,
        client: &Arc<TxnClient>,
        now: Now,
    ) {
        if self.state.txns.get(id).is_some_and(|txn| txn.producer == producer) {
            self.state.record_client(id, client, now);
        }
    }

    /// An open transaction has ended; unless its producer wanted it, that one is fenced.
    pub(super) fn record_fencing_abort(
        &mut self,
        id: &TransactionalId,
        old: Producer,
        cause: EndCause,
        now: Now,
        effects: &mut Effects,
    ) {
        self.events.connected().expected.forget(id);
        let reason = match cause {
            EndCause::Client => return,
            EndCause::Timeout => FencingReason::TimeoutBump,
            EndCause::NewOwner => FencingReason::InitProducerId,
            EndCause::Admin => FencingReason::Admin,
        };
        let wants = self.endings.get(id).and_then(|ending| ending.fencing());
        let new_client = wants.and_then(|want| want.client.clone());
        let old_client = self.state.client_of(id).cloned();
        match &new_client {
            // It comes again for its epoch, and is at home then.
            Some(client) => drop(self.state.record_takeover(id, client, now)),
            None => self.state.record_fenced(id),
        }
        let new = self.state.txns.get(id).map_or(old, |txn| txn.producer);
        effects.fenced(Fencing { id: id.clone(), old, new, reason, old_client, new_client, aborts: true, now });
    }

    /// A producer that has lost its id came once more.
    pub(super) fn report_stale_producer(
        &self,
        command: &Command,
        claimed: TxnClaim<'_>,
        refusal: Refusal,
        now: Now,
        effects: &mut Effects,
    ) {
        if refusal != Refusal::ProducerFenced {
            return;
        }
        let TxnClaim { id, producer: old } = claimed;
        let new = self.state.txns.get(id).map_or(old, |txn| txn.producer);
        let holder = self.state.client_of(id).filter(|holder| holder.owns_id);
        let came = |client: &Arc<TxnClient>| LastClient {
            client: Arc::clone(client),
            seen_wall_ms: now.wall_ms,
            owns_id: false,
            takeover: None,
            row_state: ClientRowState::InMemory,
        };
        let (old_client, new_client) = (client_of(command).map(came), holder.map(|holder| Arc::clone(&holder.client)));
        let (id, reason) = (id.clone(), FencingReason::StaleEpoch);
        effects.fenced(Fencing { id, old, new, reason, old_client, new_client, aborts: false, now });
    }
}

impl Effects {
    fn fenced(&mut self, fencing: Fencing) {
        self.after_commit.push(AfterCommit::Emit(Event::Fenced(Box::new(fencing))));
    }
}
