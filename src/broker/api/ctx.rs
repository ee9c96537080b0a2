//! The context of a handler, and the functions that decode a request, encode a response and choose error codes.

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use oncelog_runtime::reading::FetchReader;
use parking_lot::Mutex;

use oncelog_config::{Config, ListenerName};
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::activity::ClientActivity;
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::group::audits::AUDIT_CLIENT_ID;
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_engine::{Refusal, SortedSet, TransactionalId};
use oncelog_runtime::audit::ChangeAuthor;
use oncelog_runtime::broker::Broker;
use oncelog_runtime::reading::log_reads::ReservedMemory;
use oncelog_wire::fields::USUAL_RESPONSE_BYTES;
use oncelog_wire::{Api, codes};

use super::refusal_log::Subject;
use super::reservation::Wait;
use super::rights::RightsCache;
use super::service::{ClientPeer, HandledRequest, IncomingRequest, MAX_REMEMBERED_ID_BYTES};
use super::traces::{RequestTrace, TraceFact};

/// The pause between the requests of a consumer for whose wait there is no memory.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a handler returns. It ends early with `?` if its request cannot be decoded.
pub(super) type HandlerResult = Result<HandledRequest, CloseConnection>;

/// The reason why a request gets no response and its connection is closed.
#[derive(Debug)]
pub struct CloseConnection(pub(super) String);

impl From<CloseConnection> for HandledRequest {
    fn from(CloseConnection(reason): CloseConnection) -> Self {
        Self::Close(reason.into())
    }
}

/// The state that all handlers share.
pub struct Ctx {
    pub broker: Arc<Broker>,
    pub config: Arc<Config>,
    /// The advertised host and port of each listener.
    pub advertised: Vec<(ListenerName, String, u16)>,
}

/// What Fetch needs of it, which a follower has too.
pub(super) struct FetchCtx<'a> {
    pub(super) reader: &'a FetchReader,
    pub(super) config: &'a Config,
}

impl Ctx {
    /// Tells `oncelog run` that the program under test has come.
    pub(super) fn note_application(&self, call: &Call) {
        if !call.is_own_command() {
            self.broker.note_application();
        }
    }

    pub(super) fn for_fetch(&self) -> FetchCtx<'_> {
        FetchCtx { reader: self.broker.reader(), config: &self.config }
    }

    pub(super) async fn as_leader<T>(&self, answer: T) -> Result<T, CloseConnection> {
        as_leader(self.broker.reader(), answer).await
    }
}

/// Holds back an answer that a deposed leader could get wrong; see [`FetchReader::confirm_lead`].
pub(super) async fn as_leader<T>(reader: &FetchReader, answer: T) -> Result<T, CloseConnection> {
    if reader.confirm_lead().await { Ok(answer) } else { Err(CloseConnection("the broker is stopping".to_owned())) }
}

/// One request that is being handled.
pub struct Call {
    pub api: Api,
    pub version: i16,
    pub client_id: Option<Arc<str>>,
    pub peer: Arc<ClientPeer>,
    /// The request body, which keeps the whole frame alive.
    body: Mutex<Bytes>,
    trace: Option<Arc<dyn RequestTrace>>,
    pub(super) checked: RightsCache,
}

impl Call {
    pub fn new(peer: &Arc<ClientPeer>, request: IncomingRequest) -> Self {
        let IncomingRequest { api, version, client_id, body, .. } = request;
        Self {
            api,
            version,
            client_id,
            peer: Arc::clone(peer),
            body: Mutex::new(body),
            trace: None,
            checked: RightsCache::default(),
        }
    }

    pub fn traced(self, trace: Arc<dyn RequestTrace>) -> Self {
        Self { trace: Some(trace), ..self }
    }

    /// Adds a fact to the request's trace, if it has one.
    pub fn trace(&self, fact: TraceFact<'_>) {
        if let Some(trace) = &self.trace {
            trace.record(fact);
        }
    }

    pub(super) fn trace_group(&self, group: &str) {
        self.trace(TraceFact::Group(group));
    }

    pub(crate) fn trace_end(&self, handled: &HandledRequest) {
        if let Some(trace) = &self.trace {
            trace.responded(handled);
        }
    }

    pub(crate) fn trace_partitions<'p>(&self, partitions: impl Iterator<Item = (&'p str, i32)>) {
        if self.trace.is_some() {
            partitions.for_each(|(topic, index)| self.trace(TraceFact::Partition { topic, index }));
        }
    }

    /// Identifies the client, so that operators can see which one uses a transactional id.
    pub(super) fn client(&self) -> Option<Arc<TxnClient>> {
        let new = || {
            let client = TxnClient::new(self.client_id.as_deref(), self.peer.address.to_string());
            Arc::new(client.acting_as(self.peer.principal()))
        };
        let first = self.peer.state.txn_client.get_or_init(new);
        Some(if first.client_id.as_deref() == self.client_id.as_deref() { Arc::clone(first) } else { new() })
    }

    /// Whether the client is one of oncelog's commands. They read what their user asks for, and are no application to advise.
    pub(super) fn is_own_command(&self) -> bool {
        const CLIENT_IDS: [&str; 6] =
            ["oncelog", "oncelog-admin", "oncelog-doctor", "oncelog-import", AUDIT_CLIENT_ID, READER_CLIENT_ID];
        self.client_id.as_deref().is_some_and(|client_id| CLIENT_IDS.contains(&client_id))
    }

    pub(super) fn author(&self) -> ChangeAuthor {
        ChangeAuthor::new(self.peer.principal.clone(), self.peer.address)
    }

    /// From now on, this client's commits are those of a consumer.
    pub(super) fn count_as_consumer(&self, reader: &FetchReader) {
        let add = || reader.consumers().add(self.peer.address.ip(), self.client_id.as_deref());
        self.peer.state.consumer.get_or_init(add);
    }

    /// Notes a topic that the client writes or reads, with one of [`ClientActivity`]'s methods. It reads no clock.
    #[inline]
    pub(super) fn note_topic(&self, reader: &FetchReader, topic: &Topic, note: fn(&mut ClientActivity, &Topic, i64)) {
        if let Some(listed) = self.peer.state.listed.get() {
            note(&mut listed.activity(), topic, reader.clock().latest_us() / 1_000);
        }
    }

    /// Notes the topics that a consumer asks for and may read, whether or not they have new records.
    pub(super) fn note_polled(&self, reader: &FetchReader, asked: impl FnOnce(&Catalog) -> Vec<&Arc<Topic>>) {
        let mono_ms = reader.clock().latest_us() / 1_000;
        if self.peer.state.listed.get().is_some_and(|listed| listed.activity().takes_poll(mono_ms)) {
            let rights = self.rights_in(reader);
            for topic in asked(&reader.catalog()) {
                if rights.allow(Operation::Read, ResourceType::Topic, topic.name.as_str()) {
                    self.note_topic(reader, topic, ClientActivity::read);
                }
            }
        }
    }

    pub(super) fn transactional_id(&self, name: &str) -> TransactionalId {
        if name.len() > MAX_REMEMBERED_ID_BYTES {
            return name.into();
        }
        let first = self.peer.state.transactional_id.get_or_init(|| name.into());
        if first.as_str() == name { first.clone() } else { name.into() }
    }

    /// Gives back the budgets that other requests queue for, if there is other memory for this one.
    pub(super) fn begin_waiting(&self, wait: Wait) -> bool {
        self.peer.state.reservation.lock().upgrade().is_none_or(|reservation| reservation.begin_waiting(wait))
    }

    /// Reserves a [fair share](oncelog_runtime::reading::log_reads::ReadLimits::fair_share) of `wanted` bytes for records.
    pub(super) async fn reserve_records(&self, reader: &FetchReader, wanted: usize) -> ReservedMemory {
        self.reserve_batch(reader, reader.reads().fair_share(wanted)).await
    }

    /// Reserves exactly `bytes` for records, and gives back the budgets first if that takes a wait.
    pub(super) async fn reserve_batch(&self, reader: &FetchReader, bytes: usize) -> ReservedMemory {
        if let Some(reserved) = reader.reads().try_reserve_exact(bytes) {
            return reserved;
        }
        self.begin_waiting(Wait::Memory);
        reader.reads().reserve_exact(bytes).await
    }

    /// Awaits a group's reply, which a rebalance may delay for minutes. The request gives up its frame at once, and its
    /// budgets when the coordinator has taken it, because the group's memory is counted from then on.
    pub(super) async fn parked<T>(&self, ctx: &Ctx, reply: impl Future<Output = T>) -> T {
        *self.body.lock() = Bytes::new();
        let mut reply = pin!(reply);
        let reservation = self.peer.state.reservation.lock().upgrade();
        if reservation.as_ref().is_some_and(|reservation| !reservation.is_small()) {
            tokio::select! {
                biased;
                reply = &mut reply => return reply,
                // The coordinator answers this after it has handled all that was sent before.
                _ = ctx.broker.describe_txns(Vec::new()) => {}
            }
        }
        if let Some(reservation) = reservation {
            reservation.release();
        }
        reply.await
    }

    pub fn body(&self) -> Bytes {
        self.body.lock().clone()
    }

    /// Whether a consumer may wait for records. If not, it must be answered now, and its next request stays in the socket
    /// for a moment.
    pub(super) fn may_wait(&self, max_wait: Duration) -> bool {
        let may_wait = self.begin_waiting(Wait::Records);
        if !may_wait {
            self.peer.state.mute.extend(i32::try_from(max_wait.min(POLL_INTERVAL).as_millis()).unwrap_or(0));
        }
        may_wait
    }

    /// Decodes the body, which has passed the guard.
    pub fn decode<M: Decodable>(&self) -> Result<M, CloseConnection> {
        M::decode(&mut self.body(), self.version).map_err(undecodable)
    }

    pub(super) fn encode<M: Encodable>(&self, message: &M) -> HandlerResult {
        let mut body = BytesMut::with_capacity(USUAL_RESPONSE_BYTES);
        message.encode(&mut body, self.version).map_err(|error| unencodable(&error))?;
        Ok(HandledRequest::of_body(body.into()))
    }

    /// Returns the error code for a refusal in this API and version, without counting it.
    pub fn code(&self, refusal: Refusal) -> i16 {
        let refusal = if refusal == Refusal::MayBeLate { super::late::refusal_for(self) } else { refusal };
        codes::code_for(self.api, self.version, refusal)
    }
}

pub(super) fn undecodable(error: impl Display) -> CloseConnection {
    CloseConnection(format!("cannot be decoded: {error}"))
}

pub(super) fn unencodable(error: &dyn Display) -> CloseConnection {
    CloseConnection(format!("the response cannot be encoded: {error}"))
}

impl Ctx {
    /// Returns the host and port to advertise to a client of this listener.
    pub(crate) fn address_for(&self, listener: &ListenerName) -> (&str, u16) {
        let entry = self.advertised.iter().find(|(name, ..)| name == listener).or(self.advertised.first());
        entry.map_or(("localhost", 9092), |(_, host, port)| (host, *port))
    }
}

/// Maps the refusals of one response to error codes. Metrics count each kind of refusal once per response. A refusal is
/// also logged if its group, transactional id or topic is named.
pub(super) struct Codes<'a> {
    reader: &'a FetchReader,
    call: &'a Call,
    subject: Subject<'a>,
    counted: SortedSet<Refusal>,
}

impl<'a> Codes<'a> {
    pub(super) fn new(ctx: &'a Ctx, call: &'a Call) -> Self {
        Self::counted_in(ctx.broker.reader(), call)
    }

    pub(super) fn counted_in(reader: &'a FetchReader, call: &'a Call) -> Self {
        Self { reader, call, subject: Subject::default(), counted: SortedSet::new() }
    }

    pub(super) fn in_group(mut self, group: &'a str) -> Self {
        self.subject.group = Some(group);
        self
    }

    /// Names the static member that has sent the request.
    pub(super) fn of_instance(mut self, instance_id: Option<&'a str>) -> Self {
        self.subject.instance_id = instance_id;
        self
    }

    pub(super) fn in_transaction(mut self, transactional_id: Option<&'a str>) -> Self {
        self.subject.transactional_id = transactional_id;
        self
    }

    /// Returns the error code, or 0 for `None`.
    pub(super) fn of(&mut self, refusal: Option<Refusal>) -> i16 {
        refusal.map_or(codes::NONE, |refusal| self.because(refusal, None))
    }

    /// Returns the error code of a refusal whose cause may be known.
    pub(super) fn because(&mut self, refusal: Refusal, cause: Option<&str>) -> i16 {
        self.refuse(self.subject, refusal, cause)
    }

    /// The same for a topic, or one of its partitions.
    pub(super) fn at(&mut self, topic: &str, partition: Option<i32>, refusal: Refusal, cause: Option<&str>) -> i16 {
        self.refuse(Subject { topic: Some(topic), partition, ..self.subject }, refusal, cause)
    }

    fn refuse(&mut self, subject: Subject<'_>, refusal: Refusal, cause: Option<&str>) -> i16 {
        if self.counted.insert(refusal) {
            self.reader.metrics().request_refused(self.call.api.key(), refusal);
            self.call.trace(TraceFact::Refused(refusal));
        }
        subject.log(self.reader, self.call, refusal, cause);
        self.call.code(refusal)
    }

    /// Splits a result into its content, error code and error message.
    pub(super) fn split<T: Default>(
        &mut self,
        result: Result<T, (Refusal, impl Into<StrBytes>)>,
    ) -> (T, i16, Option<StrBytes>) {
        match result {
            Ok(content) => (content, codes::NONE, None),
            Err((refusal, why)) => (T::default(), self.of(Some(refusal)), Some(why.into())),
        }
    }
}

/// Refuses a request to a disabled API. `response` builds the response from the request and the error code.
pub(super) fn refuse<Q: Decodable, A: Encodable>(
    ctx: &Ctx,
    call: &Call,
    refusal: Refusal,
    response: impl FnOnce(Q, i16) -> A,
) -> HandlerResult {
    call.encode(&response(call.decode()?, Codes::new(ctx, call).of(Some(refusal))))
}
