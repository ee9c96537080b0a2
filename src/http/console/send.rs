//! Sends a record with Kafka's own requests, so that the form gets the same results as any client, refusals included.
//! The connection is within the process and has the caller's principal, whatever TLS or SASL the listeners need.
//!
//! Only the latest responses are kept between requests. The coordinator knows which of the console's transactions are
//! open, also after a restart.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::DuplexStream;

use oncelog_client::{ClientError, ClusterClient, KafkaProducer, PartitionName, UnencodedRecord, partition_for};
use oncelog_engine::access::{Operation, Principal, ResourceType};
use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnDescription, TxnPrecondition};
use oncelog_engine::partition::TxnProtocol;
use oncelog_engine::{Outcome, TopicId, TransactionalId};
use oncelog_payload::{RecordPart, SchemaDecoder};

use super::{ApiError, ApiResult, Console};
use crate::Caller;
use crate::rights::{self, CLIENT_ID, id_prefix, ids_of};
use crate::routes::{Audit, CONSOLE, HttpRoute, Pending, change};

const TIMEOUT_MS: i32 = 60_000;
/// Each takes less than 2 KiB, beside the name of its sender.
const KEPT_RESPONSES: usize = 64;
const PIPE_BYTES: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.on("POST", "/v1/topics/{topic}/records", |console, caller, [topic, ..], sent| {
        let allowed = caller.needs_on_topic(Operation::Write, topic);
        let new: NewRecord = sent.json()?;
        let audit = Audit::new("send", topic);
        change(if new.dry_run { audit.only_if_denied() } else { audit }, allowed, console.send(topic, new, caller))
    }),
    CONSOLE.on("POST", "/v1/transactions/{id}/commit", |console, caller, [id, ..], sent| {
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
    #[serde(default)]
    partitioner: Partitioner,
    transaction: Option<AfterSend>,
    /// Only returns the partition.
    #[serde(default)]
    dry_run: bool,
    /// A request that repeats this number gets the first one's response, and writes nothing.
    send_id: Option<u64>,
}

/// The responses to the latest requests with a `send_id`, the oldest first.
pub(super) type Responses = VecDeque<((Principal, TopicId, u64), Value)>;

/// The client whose default partitioner chooses the partition of a key.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Partitioner {
    #[default]
    Java,
    Librdkafka,
}

impl Partitioner {
    fn choose(self, key: &[u8], partitions: i32) -> i32 {
        match self {
            Self::Java => partition_for(key, partitions),
            Self::Librdkafka => {
                let mut crc = flate2::Crc::new();
                crc.update(key);
                (crc.sum() % partitions.unsigned_abs().max(1)).cast_signed()
            }
        }
    }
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
struct Payload {
    bytes: Vec<u8>,
    encoding: Encoding,
}

enum Encoding {
    AsGiven,
    /// The bytes are JSON for the latest schema of this subject, and for this Protobuf message unless the subject names one.
    Subject(String, Option<String>),
    /// The bytes are kept unless this JSON is an edit of what they mean.
    Decoded {
        schema_id: i32,
        json: String,
    },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "null, or an object with text or base64")]
struct WrittenPayload {
    #[serde(rename = "size")]
    _size: Option<usize>,
    schema: Option<WrittenSchema>,
    subject: Option<String>,
    message: Option<String>,
    text: Option<String>,
    base64: Option<String>,
    #[serde(default)]
    cut: bool,
}

#[derive(Deserialize)]
struct WrittenSchema {
    id: i32,
    decoded: Option<WrittenDecoded>,
}

#[derive(Deserialize)]
struct WrittenDecoded {
    text: String,
    #[serde(default)]
    cut: bool,
}

impl TryFrom<WrittenPayload> for Payload {
    type Error = String;

    fn try_from(written: WrittenPayload) -> Result<Self, String> {
        let bytes = match (written.text, written.base64) {
            _ if written.cut => return Err("these bytes were cut off, and are not those of the record".to_owned()),
            (Some(text), None) => text.into_bytes(),
            (None, Some(coded)) => BASE64_STANDARD.decode(coded).map_err(|why| format!("not base64: {why}"))?,
            _ => return Err("bytes need either text or base64".to_owned()),
        };
        let decoded = written.schema.and_then(|schema| Some((schema.id, schema.decoded.filter(|it| !it.cut)?.text)));
        let encoding = match (written.subject, decoded) {
            (Some(_), Some(_)) => return Err("bytes take either a subject or a decoded value".to_owned()),
            (Some(subject), None) => Encoding::Subject(subject, written.message),
            (None, Some((schema_id, json))) => Encoding::Decoded { schema_id, json },
            (None, None) => Encoding::AsGiven,
        };
        Ok(Self { bytes, encoding })
    }
}

impl Console {
    async fn send(self: &Arc<Self>, topic: &str, new: NewRecord, caller: &Caller) -> ApiResult {
        let topic_id = self.topic(topic)?.id;
        let id = new.send_id.filter(|_| !new.dry_run).map(|id| (caller.acting_as(), topic_id, id));
        let produce = async {
            let (stream, serving) = self.connect_as(caller)?;
            tokio::join!(Box::pin(self.produce(stream, topic, new, caller)), serving).0
        };
        let Some(id) = id else { return self.reply(produce.await?) };
        // A repeat that arrives during the first request waits here.
        let mut responses = self.sent.lock().await;
        if let Some((_, response)) = responses.iter().find(|(known, _)| *known == id) {
            return self.reply(response);
        }
        let response = produce.await?;
        if responses.len() >= KEPT_RESPONSES {
            responses.pop_front();
        }
        responses.push_back((id, response.clone()));
        self.reply(response)
    }

    async fn encode(
        self: &Arc<Self>,
        topic: &str,
        part: RecordPart,
        payload: Option<Payload>,
        record: &UnencodedRecord,
    ) -> Result<Option<Vec<u8>>, ApiError> {
        let Some(Payload { bytes, encoding }) = payload else { return Ok(None) };
        if let Encoding::Decoded { json, .. } = &encoding
            && self.meaning_in(topic, part, bytes.clone()).await?.as_ref() == Some(json)
        {
            return Ok(Some(bytes));
        }
        let wrong = |why: String| ApiError::invalid(format!("The {} cannot be encoded: {why}.", part.name()));
        let registry = || self.registry.as_ref().ok_or_else(|| wrong("console.schema_registry is not set".to_owned()));
        let _turn = match encoding {
            Encoding::AsGiven => None,
            Encoding::Subject(..) | Encoding::Decoded { .. } => Some(self.scans.turn_to_encode().await?),
        };
        let (encoder, edit) = match encoding {
            Encoding::AsGiven => return Ok(Some(bytes)),
            Encoding::Subject(subject, message) => {
                (registry()?.encoder_of_subject(&subject).await.map(|it| it.or_message(message)), None)
            }
            Encoding::Decoded { schema_id, json } => {
                (registry()?.encoder_of_id(schema_id, topic, part).await, Some(json))
            }
        };
        part.check_headers(record.headers.iter().map(|(name, _)| name.as_slice())).map_err(wrong)?;
        let encoder = encoder.map_err(wrong)?;
        let _permit = self.scans.permit().await?;
        let encode =
            move |_: &Self| edit.map_or_else(|| encoder.encode(&bytes), |json| encoder.apply_edit(Some(&bytes), &json));
        self.blocking(encode).await?.map(Some).map_err(wrong)
    }

    /// Some schemas can be read but not written, and a copy that means the same in its new topic needs no more.
    async fn meaning_in(
        self: &Arc<Self>,
        topic: &str,
        part: RecordPart,
        bytes: Vec<u8>,
    ) -> Result<Option<String>, ApiError> {
        let _permit = self.scans.permit().await?;
        let (mut decoder, topic) = (SchemaDecoder::new(self.registry.as_ref(), REQUEST_TIMEOUT), topic.to_owned());
        self.blocking(move |_| decoder.decode(&topic, part, &bytes)?.json().map(str::to_owned)).await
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

    async fn produce(
        self: &Arc<Self>,
        stream: DuplexStream,
        topic: &str,
        new: NewRecord,
        caller: &Caller,
    ) -> Result<Value, ApiError> {
        let mut record = UnencodedRecord::default();
        for NewHeader { name, value } in new.headers {
            if value.as_ref().is_some_and(|value| !matches!(value.encoding, Encoding::AsGiven)) {
                return Err(ApiError::invalid("Only a key and a value can be encoded with a schema."));
            }
            record.headers.push((name.into(), value.map(|value| value.bytes)));
        }
        record.key = self.encode(topic, RecordPart::Key, new.key, &record).await?;
        record.value = self.encode(topic, RecordPart::Value, new.value, &record).await?;
        let partitions = self.topic(topic)?.partition_count();
        let any = self.now_ms().to_be_bytes();
        let index =
            new.partition.unwrap_or_else(|| new.partitioner.choose(record.key.as_deref().unwrap_or(&any), partitions));
        self.part(topic, index)?;
        if new.dry_run {
            return Ok(json!({ "dry_run": true, "partition": index }));
        }
        let part = PartitionName::new(topic, index);
        let cluster = client(stream).await?;
        let Some(ending) = new.transaction else {
            let offset = KafkaProducer::plain(cluster).send(&part, vec![record]).await?;
            return Ok(
                json!({ "topic": topic, "partition": index, "offset": offset, "transactional_id": null, "state": null }),
            );
        };
        let _sending = self.sending.lock().await;
        let id = self.free_id(caller).await?;
        let timeout_ms = self.transaction_timeout_ms();
        let mut producer = KafkaProducer::transactional(cluster, id.as_str(), timeout_ms).await?;
        let sent = producer.send(&part, vec![record]).await;
        let state = match ending {
            AfterSend::Open if sent.is_ok() => Ok("open"),
            AfterSend::Commit if sent.is_ok() => producer.end(true).await.map(|()| "committed"),
            AfterSend::Abort | AfterSend::Open | AfterSend::Commit => producer.end(false).await.map(|()| "aborted"),
        };
        let offset = sent?;
        let state = state?;
        Ok(json!({
            "topic": topic, "partition": index, "offset": offset, "state": state,
            "transactional_id": id.as_str(), "producer_epoch": producer.epoch(),
            "time_left_ms": (ending == AfterSend::Open).then_some(timeout_ms),
        }))
    }

    /// Commits a transaction that the form left open. An application's transaction may be incomplete, so only the
    /// application can commit it.
    async fn commit(&self, id: &str, seen: TxnPrecondition, caller: &Caller) -> ApiResult {
        let mut txns = self.broker.describe_txns(ids_of(caller)).await?.into_iter().flatten();
        let Some(txn) = txns.find(|txn| txn.id.as_str() == id && was_used_by_console(txn)) else {
            if let Ok(other) = self.ops.describe_transaction(id.to_owned()).await {
                rights::to_end(caller, &other)?;
            }
            return Err(ApiError::conflict("Only a transaction that the console left open can be committed here."));
        };
        if txn.state != KafkaTxnState::Ongoing || !seen.is(&txn) {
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

pub(super) async fn client(stream: DuplexStream) -> Result<ClusterClient, ClientError> {
    ClusterClient::over(stream, CLIENT_ID, REQUEST_TIMEOUT).await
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
