//! WriteTxnMarkers (27) lets an operator abort a hanging transaction (T-409, T-840).

use futures_util::future::join_all;
use kafka_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use oncelog_engine::catalog::Catalog;
use oncelog_engine::partition::{AdminMarker, TxnProtocol};
use oncelog_engine::{Outcome, PartitionId, Producer, Refusal, SortedMap, SortedSet};
use oncelog_runtime::audit::ChangeAuthor;

use super::convert::producer;
use super::ctx::{Call, Codes, Ctx, HandlerResult};

/// The maximum number of distinct markers in one request. Admin tools send one at a time.
const MAX_MARKERS: usize = 10_000;
/// Each kind that is being written has a future, a command and an audit record, for which no budget has memory.
const KINDS_AT_ONCE: usize = 32;

/// The producer, outcome and coordinator epoch of a marker.
type Kind = (Producer, Outcome, i32);

/// The result for each marker and partition.
type Written = SortedMap<(Kind, PartitionId), Result<(), Refusal>>;

/// Writes the distinct markers, and responds when each is on disk or refused.
pub(super) async fn handle(ctx: &Ctx, call: &Call) -> HandlerResult {
    let request: WriteTxnMarkersRequest = call.decode()?;
    let catalog = ctx.broker.catalog();
    let mut requested: SortedMap<Kind, SortedSet<PartitionId>> = SortedMap::new();
    for marker in &request.markers {
        requested.entry(kind(marker)).or_default().extend(named(&catalog, marker).flatten());
    }
    let mut written = Written::new();
    if requested.values().map(SortedSet::len).fold(0, usize::saturating_add) <= MAX_MARKERS {
        let author = call.author();
        let mut left = requested.into_iter().peekable();
        while left.peek().is_some() {
            let next = left.by_ref().take(KINDS_AT_ONCE);
            let writes = next.map(|(kind, parts)| write(ctx, &author, kind, parts.into_iter().collect()));
            written.extend(join_all(writes).await.into_iter().flatten());
        }
    }
    let mut codes = Codes::new(ctx, call);
    let results = request.markers.iter().map(|marker| marker_result(marker, &catalog, &written, &mut codes));
    call.encode(&WriteTxnMarkersResponse::default().with_markers(results.collect()))
}

fn kind(marker: &WritableTxnMarker) -> Kind {
    let outcome = if marker.transaction_result { Outcome::Commit } else { Outcome::Abort };
    (producer(marker.producer_id, marker.producer_epoch), outcome, marker.coordinator_epoch)
}

/// Resolves a marker's partitions in request order, with `None` for an unknown one and for the history.
fn named<'a>(catalog: &'a Catalog, marker: &'a WritableTxnMarker) -> impl Iterator<Item = Option<PartitionId>> + 'a {
    marker.topics.iter().flat_map(|topic| {
        let known = catalog.topic(&topic.name).filter(|topic| !topic.is_history());
        topic.partition_indexes.iter().map(move |index| known.and_then(|topic| topic.part(*index)))
    })
}

async fn write(
    ctx: &Ctx,
    by: &ChangeAuthor,
    kind: Kind,
    parts: Vec<PartitionId>,
) -> Vec<((Kind, PartitionId), Result<(), Refusal>)> {
    let (producer, outcome, coordinator_epoch) = kind;
    let marker = AdminMarker { producer, outcome, coordinator_epoch, protocol: TxnProtocol::Classic };
    let written = ctx.broker.write_markers(Some(by), marker, &parts).await;
    parts.into_iter().zip(written).map(|(part, written)| ((kind, part), written)).collect()
}

/// A partition without a result gets INVALID_REQUEST, because the request exceeded [`MAX_MARKERS`].
fn marker_result(
    marker: &WritableTxnMarker,
    catalog: &Catalog,
    written: &Written,
    codes: &mut Codes<'_>,
) -> WritableTxnMarkerResult {
    let kind = kind(marker);
    let mut parts = named(catalog, marker);
    let topics = marker.topics.iter().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|index| {
            let result = match parts.next().flatten() {
                Some(part) => written.get(&(kind, part)).copied().unwrap_or(Err(Refusal::InvalidRequest)),
                None => Err(Refusal::UnknownTopicOrPartition),
            };
            let code = codes.of(result.err());
            WritableTxnMarkerPartitionResult::default().with_partition_index(*index).with_error_code(code)
        });
        WritableTxnMarkerTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics.collect())
}
