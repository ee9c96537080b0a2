//! Who holds a transactional id, noted as it changes hands, for operators to be told.

use std::sync::Arc;

use super::{Effects, LedgerOwner, Then};
use crate::engine::ledger::clients::{Client, Kept, LastClient};
use crate::engine::txn::Claimed;
use crate::engine::txn::end::Cause;
use crate::engine::txn::init::Init;
use crate::engine::{Now, Producer, Refusal, TransactionalId};
use crate::metrics::FencingReason;
use crate::runtime::events::Event;
use crate::runtime::fencing::Fencing;
use crate::runtime::post::{Command, StageOffsets};

/// The client that asks.
pub(super) fn client_of(command: &Command) -> Option<&Arc<Client>> {
    match command {
        Command::InitProducer { client, .. }
        | Command::Add { client, .. }
        | Command::EndTxn { client, .. }
        | Command::StageOffsets(StageOffsets { client, .. }) => client.as_ref(),
        Command::Returned { client, .. } => Some(client),
        Command::Verify { .. }
        | Command::WriteMarkers { .. }
        | Command::AbortTxn { .. }
        | Command::Force(_)
        | Command::Show(_)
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

impl LedgerOwner {
    /// An id has a new owner, with nothing open. One that names its own epoch recovers, and takes the id from nobody.
    pub(super) fn note_owner(
        &mut self,
        (command, init): (&Command, Init),
        id: &TransactionalId,
        (old, new): (Option<Producer>, Producer),
        (now, effects): (Now, &mut Effects),
    ) {
        let Some(client) = client_of(command) else { return self.ledger.lost(id) };
        if init.expected.is_some() {
            return self.ledger.heard(id, client, now);
        }
        let before = self.ledger.took(id, client, now);
        if let (Some(old), Some(before)) = (old, before) {
            let (id, reason) = (id.clone(), FencingReason::InitProducerId);
            let (old_client, new_client) = (Some(before), Some(Arc::clone(client)));
            effects.fenced(Fencing { id, old, new, reason, old_client, new_client, aborts: false, now });
        }
    }

    /// The client of a transaction that was open at the start speaks from another address now.
    pub(super) fn note_returned(&mut self, Claimed { id, producer }: Claimed<'_>, client: &Arc<Client>, now: Now) {
        if self.ledger.txns.get(id).is_some_and(|txn| txn.producer == producer) {
            self.ledger.heard(id, client, now);
        }
    }

    /// An open transaction has ended; unless its producer wanted it, that one is fenced.
    pub(super) fn note_decided(
        &mut self,
        (id, old): (&TransactionalId, Producer),
        cause: Cause,
        now: Now,
        effects: &mut Effects,
    ) {
        self.events.connected().expected.forget(id);
        let reason = match cause {
            Cause::Client => return,
            Cause::Timeout => FencingReason::TimeoutBump,
            Cause::NewOwner => FencingReason::InitProducerId,
            Cause::Admin => FencingReason::Admin,
        };
        let wants = self.endings.get(id).and_then(|ending| ending.fencing());
        let new_client = wants.and_then(|want| want.client.clone());
        let old_client = self.ledger.client_of(id).cloned();
        match &new_client {
            // It comes again for its epoch, and is at home then.
            Some(client) => drop(self.ledger.took(id, client, now)),
            None => self.ledger.lost(id),
        }
        let new = self.ledger.txns.get(id).map_or(old, |txn| txn.producer);
        effects.fenced(Fencing { id: id.clone(), old, new, reason, old_client, new_client, aborts: true, now });
    }

    /// A producer that has lost its id came once more.
    pub(super) fn note_late(
        &self,
        command: &Command,
        claimed: Claimed<'_>,
        refusal: Refusal,
        (now, effects): (Now, &mut Effects),
    ) {
        if refusal != Refusal::ProducerFenced {
            return;
        }
        let Claimed { id, producer: old } = claimed;
        let new = self.ledger.txns.get(id).map_or(old, |txn| txn.producer);
        let holder = self.ledger.client_of(id).filter(|holder| holder.holds);
        let came = |client: &Arc<Client>| LastClient {
            client: Arc::clone(client),
            seen_wall_ms: now.wall_ms,
            holds: false,
            taken: None,
            kept: Kept::InMemory,
        };
        let (old_client, new_client) = (client_of(command).map(came), holder.map(|holder| Arc::clone(&holder.client)));
        let (id, reason) = (id.clone(), FencingReason::StaleEpoch);
        effects.fenced(Fencing { id, old, new, reason, old_client, new_client, aborts: false, now });
    }
}

impl Effects {
    fn fenced(&mut self, fencing: Fencing) {
        self.then.push(Then::Say(Event::Fenced(Box::new(fencing))));
    }
}
