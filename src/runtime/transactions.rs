//! What producers ask of their transactions.

use std::sync::Arc;

use crate::engine::coordinator::clients::TxnClient;
use crate::engine::txn::Addition;
use crate::engine::{Outcome, Producer, Refusal, TransactionalId};
use crate::runtime::broker::{Broker, unexpected_reply};
use crate::runtime::messages::{Command, CoordinatorMessage, Reply, StageOffsets};

impl Broker {
    /// InitProducerId, of a client or of our own accord.
    ///
    /// # Errors
    /// T-104 to T-148.
    pub async fn init_producer(
        &self,
        id: Option<TransactionalId>,
        timeout_ms: i32,
        expected: Option<Producer>,
        client: Option<Arc<TxnClient>>,
    ) -> Result<Producer, Refusal> {
        let init = Command::InitProducer { id, timeout_ms, expected, client };
        let Reply::Producer(producer) = self.request(init).await? else { return Err(unexpected_reply()) };
        Ok(producer)
    }

    /// AddPartitionsToTxn, AddOffsetsToTxn.
    ///
    /// # Errors
    /// T-212.
    pub async fn add_to_txn(
        &self,
        id: TransactionalId,
        producer: Producer,
        addition: Addition,
        client: Option<Arc<TxnClient>>,
    ) -> Result<(), Refusal> {
        self.request(Command::Add { id, producer, addition, client }).await.map(drop)
    }

    /// Notes where the client of a transaction is that was open at the start, with the first request it sends. To be called
    /// before the request is carried out, so that whoever takes the id next finds it noted.
    pub fn record_reconnect(
        &self,
        id: &TransactionalId,
        producer: Producer,
        client: impl FnOnce() -> Option<Arc<TxnClient>>,
    ) {
        if !self.connected().expected.is_first_request(id, producer) {
            return;
        }
        if let Some(client) = client() {
            let returned = Command::Reconnected { id: id.clone(), producer, client };
            self.router()
                .to_coordinator(CoordinatorMessage::Request(self.router().pending_replies.register().to, returned));
        }
    }

    /// TxnOffsetCommit.
    ///
    /// # Errors
    /// T-242 to T-244.
    pub async fn stage_offsets(&self, stage: StageOffsets) -> Result<(), Refusal> {
        self.record_reconnect(&stage.id, stage.producer, || stage.client.clone());
        self.request(Command::StageOffsets(stage)).await.map(drop)
    }

    /// EndTxn.
    ///
    /// # Errors
    /// T-253.
    pub async fn end_txn(
        &self,
        id: TransactionalId,
        producer: Producer,
        outcome: Outcome,
        client: Option<Arc<TxnClient>>,
    ) -> Result<(), Refusal> {
        self.record_reconnect(&id, producer, || client.clone());
        self.request(Command::EndTxn { id, producer, outcome, client }).await.map(drop)
    }
}
