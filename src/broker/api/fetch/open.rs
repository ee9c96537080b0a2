//! Opens the partitions of a Fetch once, and checks the client's position against each view that they publish.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use oncelog_engine::access::Operation;
use oncelog_engine::catalog::{Catalog, Topic};
use oncelog_engine::fetch::session::PartitionFetch;
use oncelog_engine::fetch::{FetchPosition, Isolation, PositionCheck, ReadBounds, check_position};
use oncelog_engine::{Offset, PartitionId, Refusal, TopicKey};
use oncelog_runtime::owners::partition::published::PartitionView;
use oncelog_runtime::owners::partition::readable::{ReadableLog, bounds_at};

use crate::api::ctx::{Call, FetchCtx};
use crate::api::rights::Rights;
use crate::api::topic_keys::Named;

/// One partition of the request.
pub(super) enum FetchTarget {
    Refused(Refusal),
    Open(Box<OpenTarget>),
}

/// A partition that can be read.
pub(super) struct OpenTarget {
    pub(super) readable: ReadableLog,
    pub(super) position: FetchPosition,
    pub(super) max_bytes: usize,
    /// The topic's `isolation.level`. Aborted batches are hidden until [`configure`] has looked it up.
    pub(super) topic: Isolation,
    /// The progress towards `min_bytes` while the request waits.
    pub(super) counted: CountedBytes,
}

/// The number of bytes between the fetch offset and `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CountedBytes {
    pub(super) bytes: usize,
    pub(super) to: Offset,
}

/// The client's position in one published view of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TargetState {
    Refused(Refusal),
    Diverged {
        bounds: ReadBounds,
        epoch: i32,
        end: Offset,
        isolation: Isolation,
    },
    Valid {
        bounds: ReadBounds,
        from: Offset,
        isolation: Isolation,
    },
    /// The position is valid, and the consumer should read from this node.
    Elsewhere {
        bounds: ReadBounds,
        node: i32,
        isolation: Isolation,
    },
}

impl FetchTarget {
    pub(super) fn part(&self) -> Option<PartitionId> {
        match self {
            Self::Refused(_) => None,
            Self::Open(open) => Some(open.readable.part()),
        }
    }

    pub(super) fn is_retired(&self) -> bool {
        matches!(self, Self::Open(open) if open.readable.is_retired())
    }
}

impl TargetState {
    /// Whether waiting cannot change the result, so the response is sent at once (F-727).
    pub(super) fn is_final(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Diverged { .. } | Self::Elsewhere { .. } => true,
            Self::Valid { .. } => false,
        }
    }

    /// Whether records are available at the client's position and isolation level.
    pub(super) fn has_records(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Diverged { .. } | Self::Elsewhere { .. } => false,
            Self::Valid { bounds, from, isolation } => *from < bounds.limit(*isolation),
        }
    }
}

/// Opens the partitions, and loads the unloaded ones concurrently. A timeout fails only the affected partition.
pub(super) async fn open(
    ctx: &FetchCtx<'_>,
    rights: Rights<'_>,
    requested: &[&PartitionFetch],
    max_wait: Duration,
) -> Vec<FetchTarget> {
    let mut targets = Vec::with_capacity(requested.len());
    let mut unloaded: Vec<(usize, PartitionId, &PartitionFetch)> = Vec::new();
    for (at, (part, requested)) in resolve(&ctx.reader.catalog(), rights, requested).enumerate() {
        let opened = part.map_or_else(|refusal| Some(Err(refusal)), |part| ctx.reader.readable_now(part));
        if let (None, Ok(part)) = (&opened, part) {
            unloaded.push((at, part, requested));
        }
        targets.push(
            opened.map_or(FetchTarget::Refused(Refusal::NotLeaderOrFollower), |opened| new_target(opened, requested)),
        );
    }
    let load = |part: PartitionId| ctx.reader.readable_within(part, max_wait);
    let loaded = join_all(unloaded.iter().map(|(_, part, _)| load(*part))).await;
    for ((at, _, requested), opened) in unloaded.into_iter().zip(loaded) {
        if let Some(slot) = targets.get_mut(at) {
            *slot = new_target(opened, requested);
        }
    }
    targets
}

/// Resolves topics to partition ids. Consecutive partitions of a topic share one lookup. The Read permission is checked
/// on every request that opens the partition.
fn resolve<'a>(
    catalog: &Catalog,
    rights: Rights<'_>,
    requested: &[&'a PartitionFetch],
) -> impl Iterator<Item = (Result<PartitionId, Refusal>, &'a PartitionFetch)> {
    let mut last: Option<(&TopicKey, Result<&Arc<Topic>, Refusal>)> = None;
    requested.iter().map(move |requested| {
        let known = match last {
            Some((topic, known)) if *topic == requested.topic => known,
            Some(_) | None => Named::from(&requested.topic).find(catalog, rights, Operation::Read),
        };
        last = Some((&requested.topic, known));
        (known.and_then(|topic| topic.part(requested.index).ok_or(Refusal::UnknownTopicOrPartition)), *requested)
    })
}

fn new_target(opened: Result<ReadableLog, Refusal>, requested: &PartitionFetch) -> FetchTarget {
    let readable = match opened {
        Ok(readable) => readable,
        Err(refusal) => return FetchTarget::Refused(refusal),
    };
    FetchTarget::Open(Box::new(OpenTarget {
        readable,
        position: requested.position,
        max_bytes: requested.max_bytes,
        topic: Isolation::ReadCommitted,
        counted: CountedBytes { bytes: 0, to: requested.position.offset },
    }))
}

/// Whether the client may be `@platformatic/kafka` 1, which delivers aborted records although it asks for committed ones. It
/// names its software only on its first connection. Another client that looks the same only makes its reads slower.
pub(super) fn cannot_filter(call: &Call, isolation: Isolation) -> bool {
    isolation == Isolation::ReadCommitted && call.version == 17 && call.peer.state.software.get().is_none()
}

/// Looks up each topic's `isolation.level`. Consecutive partitions of a topic share one lookup.
pub(super) fn configure(
    ctx: &FetchCtx<'_>,
    catalog: &Catalog,
    requested: &[&PartitionFetch],
    targets: &mut [FetchTarget],
) {
    let default = ctx.config.topics.isolation();
    let mut last: Option<(&TopicKey, Isolation)> = None;
    for (requested, target) in requested.iter().zip(targets) {
        let FetchTarget::Open(open) = target else { continue };
        let level = last
            .filter(|(topic, _)| **topic == requested.topic)
            .map(|(_, level)| level)
            .or_else(|| catalog.part(open.readable.part()).map(|(topic, _)| topic.settings.isolation(default)));
        open.topic = level.unwrap_or(open.topic);
        last = level.map(|level| (&requested.topic, level));
    }
}

/// Takes one view of every partition and validates the client's position against it (T-503).
pub(super) fn snapshot(ctx: &FetchCtx<'_>, targets: &[FetchTarget], isolation: Isolation) -> Vec<TargetState> {
    let state = |target: &FetchTarget| match target {
        FetchTarget::Refused(refusal) => TargetState::Refused(*refusal),
        FetchTarget::Open(open) => {
            let view = open.readable.latest();
            target_state(ctx, open, &view, isolation).unwrap_or_else(TargetState::Refused)
        }
    };
    targets.iter().map(state).collect()
}

fn target_state(
    ctx: &FetchCtx<'_>,
    open: &OpenTarget,
    view: &PartitionView,
    isolation: Isolation,
) -> Result<TargetState, Refusal> {
    let isolation = isolation.on_topic(open.topic);
    let from = open.position.offset;
    let bounds = bounds_at(view, from, isolation)?;
    let current = open.readable.leader_epoch();
    // A follower can serve confirmed records a moment before the leader has published them, and a single node can
    // acknowledge them (T-532).
    let is_early = match ctx.reader.leadership() {
        Some(_) => open.readable.has_written(from),
        None => open.readable.has_acknowledged(from),
    };
    let may_pass_end =
        from > bounds.high_watermark && (is_early || open.readable.needed_end(from) <= bounds.high_watermark);
    let end = if may_pass_end { from } else { bounds.high_watermark };
    let epoch_end = |epoch| open.readable.epoch_end(epoch, current, end);
    Ok(match check_position(&open.position, &ReadBounds { high_watermark: end, ..bounds }, current, epoch_end)? {
        PositionCheck::Valid if open.readable.refuses(open.position.offset, bounds.log_start) => {
            return Err(Refusal::OffsetOutOfRange);
        }
        PositionCheck::Valid => TargetState::Valid { bounds, from, isolation },
        PositionCheck::Diverged { epoch, end } => TargetState::Diverged { bounds, epoch, end, isolation },
    })
}
