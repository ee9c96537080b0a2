//! Counts large responses against the broker's memory.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::Encodable;

use oncelog_engine::Refusal;
use oncelog_runtime::broker::response_memory::ResponsePool;
use oncelog_runtime::reading::log_reads::ReservedMemory;
use oncelog_wire::Api;

use super::ctx::{Call, CloseConnection, Ctx, HandlerResult, unencodable};
use super::reservation::Wait;
use super::service::HandledRequest;
use super::{metadata, offset_fetch, produce};

/// A response of up to this size is not counted. A connection has one at a time, and connections are limited.
const SMALL_BYTES: usize = 32 << 10;

/// How many responses that are built already may wait for memory.
const MAX_WAITING: usize = 2;

/// Their records are counted already.
const UNCOUNTED: [Api; 2] = [Api::Fetch, Api::ShareFetch];

/// The APIs whose response can be as large as a kind of state.
pub(super) const REPORTS: [Api; 18] = [
    Api::DescribeGroups,
    Api::ListGroups,
    Api::DescribeAcls,
    Api::DeleteAcls,
    Api::DescribeConfigs,
    Api::DescribeLogDirs,
    Api::ElectLeaders,
    Api::DescribeClientQuotas,
    Api::DescribeUserScramCredentials,
    Api::DescribeProducers,
    Api::DescribeTransactions,
    Api::ListTransactions,
    Api::ConsumerGroupDescribe,
    Api::ListConfigResources,
    Api::DescribeTopicPartitions,
    Api::ShareGroupDescribe,
    Api::StreamsGroupDescribe,
    Api::DescribeShareGroupOffsets,
];

/// Reserves the memory for a response that the broker's state may make large, before it is built.
pub(super) async fn reserve(ctx: &Ctx, call: &Call) -> Result<Option<ReservedMemory>, CloseConnection> {
    if call.api == Api::Produce && ctx.broker.responses().is_full_of_produce() {
        // The connection is closed before anything is appended, so that a retry adds no duplicates.
        return if produce::response_bytes(call)? > SMALL_BYTES { Err(is_full(call)) } else { Ok(None) };
    }
    let (lane, bytes) = if call.api == Api::Metadata {
        (ResponsePool::Lookups, metadata::response_bytes(ctx, call)?)
    } else if call.api == Api::OffsetFetch {
        (ResponsePool::Lookups, offset_fetch::response_bytes(ctx, call)?)
    } else {
        (ResponsePool::Reports, if REPORTS.contains(&call.api) { usize::MAX } else { 0 })
    };
    if bytes <= SMALL_BYTES {
        return Ok(None);
    }
    if let Some(reserved) = ctx.broker.responses().try_reserve(lane, bytes) {
        return Ok(Some(reserved));
    }
    if !call.begin_waiting(Wait::Memory) {
        return Err(CloseConnection(format!(
            "memory.decoding_bytes leaves no room for {} to wait for memory.answer_bytes",
            call.api
        )));
    }
    let reserved = Box::pin(ctx.broker.responses().reserve(lane, bytes)).await;
    call.peer.state.presence.look();
    if call.peer.state.presence.is_gone() {
        return Err(CloseConnection("the client left while its request waited for memory".to_owned()));
    }
    Ok(Some(reserved))
}

/// Binds memory to a response until it is sent.
pub(super) async fn hold(
    ctx: &Ctx,
    call: &Call,
    handled: HandledRequest,
    reserved: Option<ReservedMemory>,
) -> HandlerResult {
    let HandledRequest::Response(pieces) = handled else { return Ok(handled) };
    let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
    let memory = ctx.broker.responses();
    let mut reserved = match reserved {
        _ if bytes <= SMALL_BYTES || UNCOUNTED.contains(&call.api) => {
            return Ok(HandledRequest::Response(pieces));
        }
        Some(reserved) => reserved,
        None if call.api == Api::Produce => Box::pin(memory.count_produce(bytes)).await,
        None if memory.waiting(ResponsePool::Others) >= MAX_WAITING => return Err(is_full(call)),
        None => Box::pin(memory.reserve(ResponsePool::Others, bytes)).await,
    };
    // The last pieces are bound first, because they stay longest.
    let mut bound: Vec<Bytes> = pieces.into_iter().rev().map(|piece| reserved.bind(piece)).collect();
    bound.reverse();
    Ok(HandledRequest::Response(bound))
}

fn is_full(call: &Call) -> CloseConnection {
    CloseConnection(format!("unread responses leave no room in memory.answer_bytes for one to {}", call.api))
}

/// A response that consists of a throttle time and a list whose size is a product. It is encoded entry by entry, and
/// takes no more of them once it has `memory.answer_bytes`.
pub(super) struct ListResponse<'a> {
    call: &'a Call,
    pieces: Vec<Bytes>,
    last: BytesMut,
    entries: u32,
    room: usize,
    has_refused: bool,
}

/// The message of an entry that did not fit.
pub(super) const TOO_LARGE: &str = "The response exceeds memory.answer_bytes. Ask for less at a time.";

impl<'a> ListResponse<'a> {
    pub(super) fn new(ctx: &Ctx, call: &'a Call) -> Self {
        let room = ctx.config.memory.answer_bytes;
        Self { call, pieces: Vec::new(), last: BytesMut::new(), entries: 0, room, has_refused: false }
    }

    /// Checks that there is room for an entry that takes `bytes` to build.
    ///
    /// # Errors
    /// `PolicyViolation`, which the entry should then carry.
    pub(super) fn admit(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.has_refused |= bytes >= self.room;
        if bytes < self.room { Ok(()) } else { Err(Refusal::PolicyViolation) }
    }

    pub(super) fn push(&mut self, entry: &impl Encodable) -> Result<(), CloseConnection> {
        let before = self.last.len();
        entry.encode(&mut self.last, self.call.version).map_err(|error| unencodable(&error))?;
        self.room = self.room.saturating_sub(self.last.len().saturating_sub(before));
        self.entries = self.entries.saturating_add(1);
        if self.last.len() >= SMALL_BYTES {
            self.pieces.push(Bytes::copy_from_slice(&self.last));
            self.last.clear();
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> HandledRequest {
        let api = self.call.api;
        let mut head = vec![0; 4];
        if api.is_flexible(self.call.version) {
            prost::encoding::encode_varint(u64::from(self.entries).saturating_add(1), &mut head);
            self.last.put_u8(0);
        } else {
            head.put_u32(self.entries);
        }
        if self.has_refused {
            let address = self.call.peer.address;
            tracing::warn!(%address, "entries of {api} were refused with POLICY_VIOLATION: the response exceeds memory.answer_bytes");
        }
        self.pieces.insert(0, head.into());
        self.pieces.push(self.last.freeze());
        HandledRequest::Response(self.pieces)
    }
}
