//! The partitions of a Fetch: opened once, looked at as often as they change.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::api::Ctx;
use crate::api::join::join_all;
use crate::api::rights::Rights;
use crate::engine::access::Operation;
use crate::engine::catalog::{Catalog, Topic};
use crate::engine::fetch::session::PartitionFetch;
use crate::engine::fetch::{FetchPosition, Isolation, PositionCheck, ReadBounds, check_position};
use crate::engine::{Offset, PartitionId, Refusal, TopicName};
use crate::runtime::partition::published::Published;
use crate::runtime::readable::{Readable, bounds_at};

/// One partition of the request.
pub(super) enum FetchTarget {
    /// It cannot be read.
    Refused(Refusal),
    /// It can.
    Open(Box<OpenTarget>),
}

/// A partition that can be read.
pub(super) struct OpenTarget {
    pub(super) readable: Readable,
    watch: watch::Receiver<Published>,
    pub(super) position: FetchPosition,
    /// Bytes that the client wants of it.
    pub(super) max_bytes: usize,
    /// What has been counted of it while the request waits.
    pub(super) counted: CountedBytes,
}

/// Bytes known to be there, up to an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CountedBytes {
    pub(super) bytes: usize,
    pub(super) to: Offset,
}

/// What one look found of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TargetState {
    Refused(Refusal),
    Diverged { bounds: ReadBounds, epoch: i32, end: Offset, isolation: Isolation },
    Valid { bounds: ReadBounds, from: Offset, isolation: Isolation },
}

impl FetchTarget {
    /// Which partition it is, if it can be read.
    pub(super) fn part(&self) -> Option<PartitionId> {
        match self {
            Self::Refused(_) => None,
            Self::Open(open) => Some(open.readable.part()),
        }
    }

    /// To be told of changes.
    pub(super) fn watch(&mut self) -> Option<&mut watch::Receiver<Published>> {
        match self {
            Self::Refused(_) => None,
            Self::Open(open) => Some(&mut open.watch),
        }
    }
}

impl TargetState {
    /// Whether waiting cannot better it: it is answered at once (F-727).
    pub(super) fn is_final(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Diverged { .. } => true,
            Self::Valid { .. } => false,
        }
    }

    /// Whether there is something below the limit.
    pub(super) fn has_records(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Diverged { .. } => false,
            Self::Valid { bounds, from, isolation } => *from < bounds.limit(*isolation),
        }
    }
}

/// Opens all these partitions, those that must be loaded side by side. Whatever is not open in time is refused alone.
pub(super) async fn open(
    ctx: &Ctx,
    rights: Rights<'_>,
    wanted: &[&PartitionFetch],
    max_wait: Duration,
) -> Vec<FetchTarget> {
    let mut asked = Vec::with_capacity(wanted.len());
    let mut unloaded: Vec<(usize, PartitionId, &PartitionFetch)> = Vec::new();
    for (at, (part, wanted)) in named(&ctx.broker.catalog(), rights, wanted).enumerate() {
        let opened = part.map_or_else(|refusal| Some(Err(refusal)), |part| ctx.broker.readable_now(part));
        if let (None, Ok(part)) = (&opened, part) {
            unloaded.push((at, part, wanted));
        }
        asked.push(opened.map_or(FetchTarget::Refused(Refusal::NotLeaderOrFollower), |opened| of(opened, wanted)));
    }
    let load = |part: PartitionId| ctx.broker.readable_within(part, max_wait);
    let loaded = join_all(unloaded.iter().map(|(_, part, _)| load(*part)).collect()).await;
    for ((at, _, wanted), opened) in unloaded.into_iter().zip(loaded) {
        if let Some(place) = asked.get_mut(at) {
            *place = of(opened, wanted);
        }
    }
    asked
}

/// The partitions that stand under the names now. A topic is looked up once for those of it that follow one another.
/// Read is checked on every request, also for the partitions that only the session names.
fn named<'a>(
    catalog: &Catalog,
    rights: Rights<'_>,
    wanted: &[&'a PartitionFetch],
) -> impl Iterator<Item = (Result<PartitionId, Refusal>, &'a PartitionFetch)> {
    let find = move |name: &str| {
        rights.topic(Operation::Read, name)?;
        catalog.topic(name).ok_or(Refusal::UnknownTopicOrPartition)
    };
    let mut last: Option<(&TopicName, Result<&Arc<Topic>, Refusal>)> = None;
    wanted.iter().map(move |wanted| {
        let known = match last {
            Some((name, known)) if *name == wanted.topic => known,
            Some(_) | None => find(wanted.topic.as_str()),
        };
        last = Some((&wanted.topic, known));
        (known.and_then(|topic| topic.part(wanted.index).ok_or(Refusal::UnknownTopicOrPartition)), *wanted)
    })
}

fn of(opened: Result<Readable, Refusal>, wanted: &PartitionFetch) -> FetchTarget {
    let readable = match opened {
        Ok(readable) => readable,
        Err(refusal) => return FetchTarget::Refused(refusal),
    };
    FetchTarget::Open(Box::new(OpenTarget {
        watch: readable.watch(),
        readable,
        position: wanted.position,
        max_bytes: wanted.max_bytes,
        counted: CountedBytes { bytes: 0, to: wanted.position.offset },
    }))
}

/// Takes one view of every partition and judges the client's position by it (T-503).
pub(super) fn snapshot(ctx: &Ctx, asked: &mut [FetchTarget], isolation: Isolation) -> Vec<TargetState> {
    let current = ctx.broker.identity().incarnation;
    let seen = |asked: &mut FetchTarget| match asked {
        FetchTarget::Refused(refusal) => TargetState::Refused(*refusal),
        FetchTarget::Open(open) => {
            let view = *open.watch.borrow_and_update();
            target_state(open, &view, current, isolation).unwrap_or_else(TargetState::Refused)
        }
    };
    asked.iter_mut().map(seen).collect()
}

fn target_state(
    open: &OpenTarget,
    view: &Published,
    current: i32,
    isolation: Isolation,
) -> Result<TargetState, Refusal> {
    let bounds = bounds_at(view, open.position.offset, isolation)?;
    let epoch_end = |epoch| open.readable.epoch_end(epoch, current, bounds.high_watermark);
    Ok(match check_position(&open.position, &bounds, current, epoch_end)? {
        PositionCheck::Valid => TargetState::Valid { bounds, from: open.position.offset, isolation },
        PositionCheck::Diverged { epoch, end } => TargetState::Diverged { bounds, epoch, end, isolation },
    })
}
