//! Produce (key 0, versions 3 to 13).
//!
//! [`handle`] authorizes the request, validates each batch ([`Validator`], `engine::batch::check`) and passes it to
//! [`Broker::produce`]. The partition's owner then checks the producer's epoch, grant and sequence in
//! [`PartitionState::admit`] and appends the batch. [`codes::code_for`] maps a refusal to its error code.
//!
//! From version 12 on, the coordinator first adds the partitions to the transaction, unless they all have the grant
//! already. The append is in `runtime/owners/partition/turn.rs`, and the wait for the disk in
//! `runtime/owners/group_commit.rs`.
//!
//! With `acks=1` and no transaction, a single node responds after the write, unless an earlier marker is not on disk
//! yet. A later request that needs the log's end then waits for the flush.
//!
//! `engine/partition/produce.rs` lists the causes of INVALID_TXN_STATE and of the other producer errors.
//!
//! [`Broker::produce`]: oncelog_runtime::broker::Broker::produce
//! [`PartitionState::admit`]: oncelog_engine::partition::PartitionState::admit

mod given_up;
mod implicit_add;
mod retry;
mod validate;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures_util::future::join_all;
use smallvec::SmallVec;

use oncelog_engine::access::Operation;
use oncelog_engine::activity::ClientActivity;
use oncelog_engine::batch::CodecBudget;
use oncelog_engine::batch::check::{BatchRejection, BatchRules, KeyRequirement};
use oncelog_engine::catalog::{Catalog, LogSettings, Topic, is_internal};
use oncelog_engine::quirks::is_librdkafka;
use oncelog_engine::txn::late::RequestOrigin;
use oncelog_engine::{Offset, PartitionId, Producer, Refusal, SortedSet, TransactionalId};
use oncelog_runtime::broker::{AppendRefusal, ValidatedBatch};
use oncelog_runtime::messages::ProducedBatch;
use oncelog_wire::codes;
use oncelog_wire::produce::{PartitionData, PartitionResponse, ProduceRequest, TopicData};

use super::ctx::{Call, CloseConnection, Codes, Ctx, HandlerResult, undecodable};
use super::rights::{Rights, Verdict};
use super::service::HandledRequest;
use super::topic_keys::Named;
use super::traces::TraceFact;
use super::{late, throttle};
pub(super) use retry::report_all;
use validate::PartitionRecords;

/// The only client that may write to internal topics (T-309).
const ADMIN_CLIENT: &str = "__admin_client";

pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let body = call.body();
    let request = read(call, &body)?;
    let throttle_ms = throttle::produce(ctx, call);
    match store_all(ctx, call, &request).await {
        Ok(stored) if ctx.broker.leadership().is_some() && stored.iter().any(Result::is_err) => {
            Box::pin(ctx.as_leader(respond(ctx, call, &request, stored, throttle_ms)?)).await
        }
        Ok(stored) => respond(ctx, call, &request, stored, throttle_ms),
        Err(given_up) => Ok(given_up),
    }
}

/// Validates and stores the batches. They reach the partitions' mailboxes before those of the connection's next request, so
/// requests must be polled for the first time in the order in which they arrived. Fails if the client has given the request up.
async fn store_all(
    ctx: &Ctx,
    call: &Call,
    request: &ProduceRequest<'_>,
) -> Result<Vec<Result<ProducedBatch, ProduceError>>, HandledRequest> {
    let origin = late::origin(ctx, call, &|| given_up::prints(request));
    let presence = &call.peer.state.presence;
    let mut validated = Validator::of(ctx, call, request).validate_all(request);
    let takes_long = validated.iter().any(Validated::is_unfinished);
    let adds = implicit_add::is_needed(ctx, call, request, &validated);
    // The usual request gets to the mailboxes in its first poll. One that must wait makes the later ones queue after it.
    let position = ctx.broker.reader().codec_pool().enqueue(call.peer.connection, takes_long || adds);
    let turn = match &position {
        Some(position) => Some(presence.look_after(position.turn()).await),
        None => None,
    };
    if takes_long {
        validated = Box::pin(presence.look_after(validate_slow(ctx, call, validated))).await;
    }
    validated = require_one_producer(validated);
    given_up::check_connection(call)?;
    record_reconnect(ctx, call, &validated);
    if adds {
        Box::pin(presence.look_after(implicit_add::add(ctx, call, origin, &mut validated))).await;
        given_up::check_connection(call)?;
    }
    let stored = join_all(validated.into_iter().map(|validated| store(ctx, call, origin, validated)));
    // Every batch is in its mailbox now, so the connection's next request may proceed.
    drop(turn);
    Ok(stored.await)
}

pub(super) fn read<'a>(call: &Call, body: &'a Bytes) -> Result<ProduceRequest<'a>, CloseConnection> {
    ProduceRequest::read(call.version, body).map_err(undecodable)
}

/// Estimates the size of the response, with an error message for each partition.
pub(super) fn response_bytes(call: &Call) -> Result<usize, CloseConnection> {
    let body = call.body();
    let topics = read(call, &body)?.topics;
    Ok(topics.iter().map(|topic| topic.partitions.len().saturating_mul(128).saturating_add(topic.name.len())).sum())
}

fn store<'a>(
    ctx: &'a Ctx,
    call: &'a Call,
    origin: RequestOrigin,
    validated: Validated,
) -> impl Future<Output = Result<ProducedBatch, ProduceError>> + Unpin + 'a {
    let is_transactional = matches!(&validated, Validated::Accepted(_, batch) if batch.header.is_transactional());
    let mut storing = match validated {
        Validated::Accepted(part, batch) => Ok(ctx.broker.produce(part, batch, Some(origin))),
        Validated::Refused(refused) => Err(refused),
        Validated::Unfinished(_) => Err(Refusal::KafkaStorageError.into()),
    };
    poll_fn(move |context| match &mut storing {
        Ok(produced) => {
            Pin::new(produced).poll(context).map_err(|refused| for_client(refused, call, is_transactional).into())
        }
        Err(refused) => Poll::Ready(Err(refused.clone())),
    })
}

/// Replaces a fatal error by one after which the producer can abort and go on, if the client knows one.
fn for_client(refused: AppendRefusal, call: &Call, is_transactional: bool) -> AppendRefusal {
    let is_librdkafka = || call.peer.state.software.get().is_some_and(|(name, version)| is_librdkafka(name, version));
    // The partition was not added (T-373). That refusal comes from the coordinator, so it has no log start.
    if call.version >= 11 && refused == (AppendRefusal { refusal: Refusal::InvalidTxnState, log_start: None }) {
        AppendRefusal { refusal: Refusal::TransactionAbortable, ..refused }
    } else if refused.refusal == Refusal::OutOfOrderSequence && is_transactional && is_librdkafka() {
        // librdkafka raises its epoch after this code, which also starts its sequence numbers again (T-261).
        AppendRefusal { refusal: Refusal::UnknownProducerId, ..refused }
    } else {
        refused
    }
}

/// Refuses a request longer than `net.max_request_bytes`, whose records were discarded. A batch that would fit in a
/// request of its own gets a retriable error.
pub(super) fn refuse_long(ctx: &Ctx, call: &Call) -> HandlerResult {
    let body = call.body();
    let request = read(call, &body)?;
    let refused = |partition: &PartitionData<'_>| {
        let (refusal, what) = match &partition.records {
            Some(_) => (Refusal::MessageTooLarge, "the batch is"),
            None => (Refusal::KafkaStorageError, "the whole request is"),
        };
        Err(ProduceError { message: Some(format!("{what} larger than net.max_request_bytes")), ..refusal.into() })
    };
    let rights = call.rights(ctx);
    // The batches are gone, so a request that names a transactional id counts as transactional.
    let of_id = request.transactional_id.as_ref().map_or(Ok(()), |id| rights.transactional_id(Operation::Write, id));
    let catalog = ctx.broker.catalog();
    let stored = request.topics.iter().flat_map(|topic| {
        let allowed = of_id.and_then(|()| named(call, topic).authorize(&catalog, rights, Operation::Write));
        topic
            .partitions
            .iter()
            .map(move |partition| allowed.map_err(ProduceError::from).and_then(|()| refused(partition)))
    });
    let stored = stored.collect();
    respond(ctx, call, &request, stored, 0)
}

pub(super) fn named<'a>(call: &Call, topic: &TopicData<'a>) -> Named<'a> {
    Named::of(call, topic.name, topic.id)
}

/// Transactional batches need Write on the transactional id that the request names (T-301, T-910).
pub(super) fn authorize(rights: Rights<'_>, request: &ProduceRequest<'_>) -> Verdict {
    let has_transactional = || request.partitions().any(is_transactional);
    match &request.transactional_id {
        None if has_transactional() => Err(Refusal::TransactionalIdAuthorizationFailed),
        Some(id) if !rights.are_unrestricted() && has_transactional() => rights.transactional_id(Operation::Write, id),
        None | Some(_) => Ok(()),
    }
}

/// The result of validating one partition's records.
enum Validated {
    Accepted(PartitionId, ValidatedBatch),
    Refused(ProduceError),
    /// The batch needs too much decompression or recompression for the connection's thread.
    Unfinished(Box<PartitionRecords>),
}

impl Validated {
    fn is_unfinished(&self) -> bool {
        matches!(self, Self::Unfinished(_))
    }
}

/// The error fields of one partition in the response (T-318).
#[derive(Clone)]
struct ProduceError {
    refusal: Refusal,
    log_start: Offset,
    message: Option<String>,
    bad_records: Vec<(i32, Option<String>)>,
}

impl From<Refusal> for ProduceError {
    fn from(refusal: Refusal) -> Self {
        Self { refusal, log_start: -1, message: None, bad_records: Vec::new() }
    }
}

impl From<AppendRefusal> for ProduceError {
    fn from(AppendRefusal { refusal, log_start }: AppendRefusal) -> Self {
        let at_limit = "The broker has reached its limit producers.max_ids or memory.state_bytes.";
        let message = (refusal == Refusal::PolicyViolation).then(|| at_limit.to_owned());
        Self { log_start: log_start.unwrap_or(-1), message, ..Self::from(refusal) }
    }
}

struct Validator<'a> {
    ctx: &'a Ctx,
    call: &'a Call,
    catalog: Arc<Catalog>,
    id: Option<TransactionalId>,
    acks: i16,
    now_wall_ms: i64,
}

impl<'a> Validator<'a> {
    fn of(ctx: &'a Ctx, call: &'a Call, request: &ProduceRequest<'_>) -> Self {
        Self {
            ctx,
            call,
            catalog: ctx.broker.catalog(),
            id: request.transactional_id.map(|id| call.transactional_id(id)),
            acks: request.acks,
            now_wall_ms: ctx.broker.clock().wall_ms(),
        }
    }

    /// Validates all partitions in request order.
    fn validate_all(&self, request: &ProduceRequest<'_>) -> Vec<Validated> {
        let rights = self.call.rights(self.ctx);
        let admitted = authorize(rights, request);
        if let (Some(id), Ok(())) = (&self.id, admitted) {
            self.call.trace(TraceFact::Transaction(id.as_str()));
        }
        self.call.trace_partitions(request.topics.iter().flat_map(|topic| {
            let name = named(self.call, topic).name(&self.catalog);
            topic.partitions.iter().map(move |partition| (name, partition.index))
        }));
        if let Err(refusal) = admitted {
            return request.partitions().map(|_| Validated::Refused(refusal.into())).collect();
        }
        let repeated = self.repeated(request, rights);
        // All batches of the request share this decompression limit.
        let placement = &self.call.peer.state.placement;
        let whole_budget = if placement.is_in_round() { CodecBudget::BRIEF } else { CodecBudget::INLINE };
        let mut inline_budget = whole_budget;
        let mut validated = Vec::with_capacity(request.partitions().count());
        for data in &request.topics {
            let topic = match self.find(data, rights) {
                Ok(topic) => topic,
                Err(refusal) => {
                    validated.extend(data.partitions.iter().map(|_| Validated::Refused(refusal.into())));
                    continue;
                }
            };
            self.call.note_topic(self.ctx.broker.reader(), topic, ClientActivity::wrote);
            let settings = self.ctx.broker.settings_of(topic);
            for partition in &data.partitions {
                let one =
                    self.check_partition(topic, &settings, partition.index, request.records(partition), &repeated);
                validated.push(one.map_or_else(Validated::Refused, |input| {
                    match input.validate_inline(&mut inline_budget) {
                        Some(verdict) => finish_validation(self.ctx, self.call, &input, verdict),
                        None => Validated::Unfinished(Box::new(input)),
                    }
                }));
            }
        }
        let decompressed = whole_budget.output_bytes.saturating_sub(inline_budget.output_bytes);
        if decompressed > CodecBudget::BRIEF.output_bytes || validated.iter().any(Validated::is_unfinished) {
            placement.avoid_rounds();
        }
        validated
    }

    /// Finds a topic that the client may write. An internal topic is invalid whether it exists or not (T-309).
    fn find(&self, data: &TopicData<'_>, rights: Rights<'_>) -> Result<&Arc<Topic>, Refusal> {
        match named(self.call, data).find(&self.catalog, rights, Operation::Write) {
            Err(Refusal::UnknownTopicOrPartition) if is_internal(data.name) => Err(Refusal::InvalidTopic),
            found => found,
        }
    }

    /// Finds partitions that are listed more than once. All their batches are refused, as no order is defined (T-317).
    fn repeated(&self, request: &ProduceRequest<'_>, rights: Rights<'_>) -> SortedSet<PartitionId> {
        if let [TopicData { partitions, .. }] = request.topics.as_slice()
            && (partitions.is_sorted_by(|one, next| one.index < next.index)
                || partitions.is_sorted_by(|one, next| one.index > next.index))
        {
            return SortedSet::new();
        }
        let mut all = SmallVec::<[PartitionId; 8]>::new();
        for data in &request.topics {
            let Ok(topic) = self.find(data, rights) else { continue };
            data.partitions.iter().filter_map(|partition| topic.part(partition.index)).for_each(|part| all.push(part));
        }
        all.sort_unstable();
        all.chunk_by(PartitionId::eq).filter_map(|same| same.get(1).copied()).collect()
    }

    fn check_partition(
        &self,
        topic: &Topic,
        settings: &LogSettings,
        index: i32,
        records: Option<Bytes>,
        repeated: &SortedSet<PartitionId>,
    ) -> Result<PartitionRecords, ProduceError> {
        let part = topic.part(index).ok_or(Refusal::UnknownTopicOrPartition)?;
        if repeated.contains(&part) {
            return Err(Refusal::InvalidRequest.into());
        }
        if !matches!(self.acks, -1..=1) {
            return Err(Refusal::InvalidRequiredAcks.into());
        }
        if topic.is_internal() && (topic.is_history() || self.call.client_id.as_deref() != Some(ADMIN_CLIENT)) {
            return Err(Refusal::InvalidTopic.into());
        }
        Ok(PartitionRecords {
            part,
            records,
            rules: rules(settings, self.call.version, self.now_wall_ms),
            compression: settings.compression,
            id: self.id.clone(),
            durable: self.acks == -1,
            protocol: self.call.api.txn_protocol(self.call.version),
        })
    }
}

/// Validates the unfinished batches on another thread, one at a time.
async fn validate_slow(ctx: &Ctx, call: &Call, validated: Vec<Validated>) -> Vec<Validated> {
    let mut all = Vec::with_capacity(validated.len());
    let is_recompressed =
        |validated: &&Validated| matches!(validated, Validated::Unfinished(input) if input.needs_recompression());
    let mut memory = ctx.broker.reader().codec_pool().budget(validated.iter().filter(is_recompressed).count());
    for one in validated {
        all.push(match one {
            Validated::Unfinished(input) if input.needs_recompression() && memory.is_used_up() => {
                finish_validation(ctx, call, &input, Err(BatchRejection::busy()))
            }
            Validated::Unfinished(input) => {
                let long = input.clone();
                let verdict = ctx.broker.reader().codec_pool().work(move |mut budget| long.validate(&mut budget)).await;
                let mut verdict = verdict.unwrap_or_else(|| Err(BatchRejection::over_budget()));
                if input.needs_recompression()
                    && let Ok(batch) = &mut verdict
                {
                    match memory.hold(batch.bytes.clone()).await {
                        Some(bytes) => batch.bytes = bytes,
                        None => verdict = Err(BatchRejection::busy()),
                    }
                }
                finish_validation(ctx, call, &input, verdict)
            }
            Validated::Accepted(..) | Validated::Refused(_) => one,
        });
    }
    all
}

/// Traces an accepted batch, or reports a refused one to its partition if the client will retry it.
fn finish_validation(
    ctx: &Ctx,
    call: &Call,
    input: &PartitionRecords,
    verdict: Result<ValidatedBatch, BatchRejection>,
) -> Validated {
    let part = input.part;
    match verdict {
        Ok(batch) => {
            call.trace(TraceFact::Batch { header: &batch.header, bytes: &batch.bytes });
            Validated::Accepted(part, batch)
        }
        Err(BatchRejection { refusal, message, bad_records, show_log_start }) => {
            retry::report(ctx, part, input.records.as_ref(), codes::code(refusal));
            let log_start = if show_log_start { ctx.broker.log_start(part) } else { -1 };
            Validated::Refused(ProduceError { refusal, log_start, message, bad_records })
        }
    }
}

/// Whether the first batch has the transactional flag (T-301).
fn is_transactional(partition: &PartitionData<'_>) -> bool {
    validate::header(partition.records).is_some_and(|header| header.is_transactional())
}

/// Refuses all batches if the request has more than one transactional producer (T-306).
fn require_one_producer(validated: Vec<Validated>) -> Vec<Validated> {
    let producer = |validated: &Validated| match validated {
        Validated::Accepted(_, batch) if batch.header.is_transactional() => batch.header.producer(),
        Validated::Accepted(..) | Validated::Refused(_) | Validated::Unfinished(_) => None,
    };
    let mut producers = validated.iter().filter_map(producer);
    let first: Option<Producer> = producers.next();
    if producers.all(|other| Some(other) == first) {
        return validated;
    }
    let refuse = |validated| match validated {
        Validated::Accepted(..) => Validated::Refused(Refusal::InvalidProducerIdMapping.into()),
        Validated::Refused(_) | Validated::Unfinished(_) => validated,
    };
    validated.into_iter().map(refuse).collect()
}

/// Records that a producer is back after a broker restart. It may continue its transaction with only Produce requests.
fn record_reconnect(ctx: &Ctx, call: &Call, validated: &[Validated]) {
    let producer = validated.iter().find_map(|validated| match validated {
        Validated::Accepted(_, batch) => batch.id.as_ref().zip(batch.header.producer()),
        Validated::Refused(_) | Validated::Unfinished(_) => None,
    });
    if let Some((id, producer)) = producer {
        ctx.broker.record_reconnect(id, producer, || call.client());
    }
}

fn rules(settings: &LogSettings, produce_version: i16, now_wall_ms: i64) -> BatchRules {
    BatchRules {
        max_message_bytes: u32::try_from(settings.max_message_bytes).unwrap_or(0),
        segment_bytes: u32::try_from(settings.segment_bytes).unwrap_or(0),
        keys: if settings.cleanup.compacts() { KeyRequirement::Needed } else { KeyRequirement::Optional },
        timestamp_type: settings.timestamp_type,
        before_max_ms: settings.timestamp_before_max_ms,
        after_max_ms: settings.timestamp_after_max_ms,
        now_wall_ms,
        produce_version,
    }
}

fn respond(
    ctx: &Ctx,
    call: &Call,
    request: &ProduceRequest<'_>,
    stored: Vec<Result<ProducedBatch, ProduceError>>,
    throttle_ms: i32,
) -> HandlerResult {
    given_up::note_late(ctx, call, request, &stored)?;
    let mut codes = Codes::new(ctx, call).in_transaction(request.transactional_id);
    let places = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it.index)));
    let mut first_refusal = None;
    let results = stored.into_iter().zip(places).map(|(stored, (topic, index))| match stored {
        Ok(ProducedBatch { base_offset, append_time_ms, log_start }) => {
            let code = codes::NONE;
            let bad_records = Vec::new();
            PartitionResponse { code, base_offset, append_time_ms, log_start, bad_records, message: None }
        }
        Err(ProduceError { refusal, log_start, message, bad_records }) => {
            first_refusal.get_or_insert(refusal);
            let code =
                codes.at(named(call, topic).name(&ctx.broker.catalog()), Some(index), refusal, message.as_deref());
            PartitionResponse { code, base_offset: -1, append_time_ms: -1, log_start, bad_records, message }
        }
    });
    if request.acks != 0 {
        return Ok(HandledRequest::of_body(request.response(call.version, results, throttle_ms)));
    }
    // There is no response, so an error closes the connection (T-312).
    results.for_each(drop);
    first_refusal.map_or(Ok(HandledRequest::Nothing), |refusal| {
        Err(CloseConnection(format!("a Produce with acks=0 was refused: {refusal}")))
    })
}

#[cfg(test)]
mod tests;
