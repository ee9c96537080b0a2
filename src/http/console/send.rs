//! Sends a record with Kafka's own requests, so that the form gets the same results as any client, refusals included.
//! The connection is within the process and has the caller's principal, whatever TLS or SASL the listeners need.
//!
//! Nothing is kept between requests. The coordinator knows which of the console's transactions are open, also after a
//! restart.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde_json::json;
use tokio::io::DuplexStream;

use oncelog_client::{ClientError, Cluster, PartitionName, Producer, Record, partition_for};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnDescription};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{Outcome, TransactionalId};

use super::routes::{Audit, ChangeRoute, change, on};
use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::admin::transactions::SeenEpoch;
use crate::rights::{self, CLIENT_ID, id_prefix, ids_of};
use crate::router::Pending;

const TIMEOUT_MS: i32 = 60_000;
const PIPE_BYTES: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) const CHANGES: &[ChangeRoute] = &[
    on("POST", "/v1/topics/{topic}/records", |console, caller, [topic, ..], sent| {
        let allowed = caller.needs_on_topic(Operation::Write, topic);
        change(Audit::new("send", topic), allowed, console.send(topic, sent.json()?, caller))
    }),
    on("POST", "/v1/transactions/{id}/commit", |console, caller, [id, ..], sent| {
        let allowed = caller.needs(Operation::Write, ResourceType::TransactionalId, id);
        change(Audit::new("commit", id), allowed, console.commit(id, sent.json()?, caller))
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    key: Option<Payload>,
    value: Option<Payload>,
    #[serde(default)]
    headers: Vec<NewHeader>,
    partition: Option<i32>,
    transaction: Option<AfterSend>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewHeader {
    name: String,
    value: Option<Payload>,
}

/// How to end the transaction in which a record is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AfterSend {
    Commit,
    Abort,
    Open,
}

/// Bytes in the format of responses, so that a record can be sent again as it was read.
#[derive(Deserialize)]
#[serde(try_from = "WrittenPayload")]
struct Payload(Vec<u8>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "null, or an object with text or base64")]
struct WrittenPayload {
    #[serde(rename = "size")]
    _size: Option<usize>,
    #[serde(rename = "schema")]
    _schema: Option<serde::de::IgnoredAny>,
    text: Option<String>,
    base64: Option<String>,
    #[serde(default)]
    cut: bool,
}

impl TryFrom<WrittenPayload> for Payload {
    type Error = String;

    fn try_from(written: WrittenPayload) -> Result<Self, String> {
        match (written.text, written.base64) {
            _ if written.cut => Err("these bytes were cut off, and are not those of the record".to_owned()),
            (Some(text), None) => Ok(Self(text.into_bytes())),
            (None, Some(coded)) => BASE64_STANDARD.decode(coded).map(Self).map_err(|why| format!("not base64: {why}")),
            _ => Err("bytes need either text or base64".to_owned()),
        }
    }
}

impl Console {
    async fn send(&self, topic: &str, new: NewRecord, caller: &Caller) -> ApiResult {
        let (stream, serving) = self.connect_as(caller)?;
        tokio::join!(Box::pin(self.produce(stream, topic, new, caller)), serving).0
    }

    /// Returns the client's end of a connection, and the work that serves it until that end is dropped.
    pub(super) fn connect_as(&self, caller: &Caller) -> Result<(DuplexStream, Pending<'_, ()>), ApiError> {
        let (listener, _) = self.ops.bound.first().ok_or_else(|| ApiError::conflict("The broker has no listener."))?;
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        Ok((client, Box::pin(self.network.serve_local(server, caller.address, listener.clone(), caller.acting_as()))))
    }

    pub(super) fn transaction_timeout_ms(&self) -> i32 {
        TIMEOUT_MS.min(self.ops.max_timeout_ms())
    }

    async fn produce(&self, stream: DuplexStream, topic: &str, new: NewRecord, caller: &Caller) -> ApiResult {
        let bytes = |payload: Option<Payload>| payload.map(|payload| payload.0);
        let headers = new.headers.into_iter().map(|header| (header.name.into(), bytes(header.value))).collect();
        let record = Record { key: bytes(new.key), value: bytes(new.value), headers, timestamp_ms: None };
        let partitions = self.topic(topic)?.partition_count();
        let any = self.now_ms().to_be_bytes();
        let index = new.partition.unwrap_or_else(|| partition_for(record.key.as_deref().unwrap_or(&any), partitions));
        self.part(topic, index)?;
        let part = PartitionName::new(topic, index);
        let cluster = client(stream).await?;
        let Some(ending) = new.transaction else {
            let offset = Producer::plain(cluster).send(&part, vec![record]).await?;
            return self.reply(json!({ "topic": topic, "partition": index, "offset": offset, "transactional_id": null, "state": null }));
        };
        let _sending = self.sending.lock().await;
        let id = self.free_id(caller).await?;
        let timeout_ms = self.transaction_timeout_ms();
        let mut producer = Producer::transactional(cluster, id.as_str(), timeout_ms).await?;
        let sent = producer.send(&part, vec![record]).await;
        let state = match ending {
            AfterSend::Open if sent.is_ok() => Ok("open"),
            AfterSend::Commit if sent.is_ok() => producer.end(true).await.map(|()| "committed"),
            AfterSend::Abort | AfterSend::Open | AfterSend::Commit => producer.end(false).await.map(|()| "aborted"),
        };
        let offset = sent?;
        let state = state?;
        self.reply(json!({
            "topic": topic, "partition": index, "offset": offset, "state": state,
            "transactional_id": id.as_str(), "producer_epoch": producer.epoch(),
            "time_left_ms": (ending == AfterSend::Open).then_some(timeout_ms),
        }))
    }

    /// Commits a transaction that the form left open. An application's transaction may be incomplete, so only the
    /// application can commit it.
    async fn commit(&self, id: &str, SeenEpoch { producer_epoch }: SeenEpoch, caller: &Caller) -> ApiResult {
        let mut txns = self.broker.describe_txns(ids_of(caller)).await?.into_iter().flatten();
        let Some(txn) = txns.find(|txn| txn.id.as_str() == id && was_used_by_console(txn)) else {
            if let Ok(other) = self.ops.describe_transaction(id.to_owned()).await {
                rights::to_end(caller, &other)?;
            }
            return Err(ApiError::conflict("Only a transaction that the console left open can be committed here."));
        };
        if txn.state != KafkaTxnState::Ongoing || producer_epoch.is_some_and(|epoch| epoch != txn.producer.epoch) {
            return Err(ApiError::conflict("The transaction is not open any more: it was ended, or it timed out."));
        }
        let ending = self.broker.end_txn(txn.id, txn.producer, Outcome::Commit, TxnProtocol::Classic, None).await;
        // The decision is final even if the request times out while markers are pending.
        let is_decided = |state: &str| {
            [KafkaTxnState::PrepareCommit, KafkaTxnState::CompleteCommit].map(KafkaTxnState::name).contains(&state)
        };
        match ending {
            Err(refusal) if !is_decided(&self.ops.describe_transaction(id.to_owned()).await?.state) => {
                Err(refusal.into())
            }
            ended => self.reply(json!({ "done": ended.is_ok() })),
        }
    }

    async fn free_id(&self, caller: &Caller) -> Result<TransactionalId, ApiError> {
        let mut ids = ids_of(caller);
        ids.retain(|id| caller.may(Operation::Write, ResourceType::TransactionalId, id.as_str()));
        if ids.is_empty() {
            let prefix = id_prefix(caller);
            return Err(ApiError::forbidden(format!(
                "You need the Write permission on the transactional ids {prefix}*."
            )));
        }
        let all_open = format!("All {} transactions of the console are open. End one of them first.", ids.len());
        let is_idle = |txn: &TxnDescription| {
            matches!(txn.state, KafkaTxnState::Empty | KafkaTxnState::CompleteCommit | KafkaTxnState::CompleteAbort)
        };
        let free = self.broker.describe_txns(ids).await?.into_iter().find_map(|described| match described {
            Ok(txn) => (was_used_by_console(&txn) && is_idle(&txn)).then_some(txn.id),
            Err((unused, _)) => Some(unused),
        });
        free.ok_or_else(|| ApiError::conflict(all_open))
    }
}

pub(super) async fn client(stream: DuplexStream) -> Result<Cluster, ClientError> {
    Cluster::over(stream, CLIENT_ID, REQUEST_TIMEOUT).await
}

/// An application may use the same id. The console must neither fence it nor commit its transaction.
fn was_used_by_console(txn: &TxnDescription) -> bool {
    txn.client.as_ref().is_some_and(|last| last.client.client_id.as_deref() == Some(CLIENT_ID))
}

impl From<ClientError> for ApiError {
    fn from(failure: ClientError) -> Self {
        match failure.code() {
            Some(_) => Self::conflict(format!("{failure}.")),
            None => Self::unavailable(format!("It is not known whether the record was stored: {failure}.")),
        }
    }
}
