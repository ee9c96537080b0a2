//! Fetch (key 1, versions 4 to 18), in a session or without one (KIP-227).
//!
//! 1. `selection` picks the partitions, and `open` takes the published view of each. A reader sends an owner no
//!    message, except to load a partition that has not been used since startup.
//! 2. If there is too little data, the request waits until a partition has more for this reader or the time is up.
//! 3. `read` reserves memory and reads the segments. It verifies every batch that it copies. A long *run* of
//!    consecutive batches in the page cache stays in its file (`store/log/checked.rs`).
//! 4. For `read_committed`, it adds the aborted transactions that overlap the records. A topic can hide their batches
//!    instead (`store/log/committed.rs`).
//! 5. `net/responses.rs` sends the response, and the cached runs that the consumer will ask for next are verified
//!    meanwhile (`runtime/reading/log_reads/transfer.rs`).

mod aborted_reads;
mod open;
mod read;
mod replicas;
mod selection;

use std::pin::{Pin, pin};
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;
use tokio::time::{Instant, sleep, sleep_until};

use oncelog_engine::access::Operation;
use oncelog_engine::activity::ClientActivity;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::fetch::session::{FetchOutcome, LastFetchedOffsets, PartitionFetch};
use oncelog_engine::fetch::{FetchPosition, Isolation};
use oncelog_engine::{PartitionId, Refusal, TopicKey};
use oncelog_runtime::reading::fetch_sessions::{FetchConditions, FetchSession, SessionWatch, WatchedFetchSession};
use oncelog_wire::codes::NONE;
use oncelog_wire::fetch_response::{FetchPayload, FetchResponseWriter, FetchedPartition};

use super::ctx::{Call, Codes, FetchCtx, HandlerResult, as_leader};
use super::rights::{Rights, Verdict};
use super::service::{HandledRequest, ResponsePiece};
use super::throttle::FetchQuota;
use super::topic_keys::Named;
use open::{FetchTarget, TargetState};
use read::{FetchData, count, read};
use selection::{Selection, Wanted};

/// A request whose records cannot be read yet, as during a download, waits this long before it tries again or is refused.
pub(super) const DOWNLOAD_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn handle(ctx: &FetchCtx<'_>, call: &Call) -> HandlerResult {
    let request: FetchRequest = call.decode()?;
    call.count_as_consumer(ctx.reader);
    let mut codes = Codes::counted_in(ctx.reader, call);
    let mut session = match session(ctx, call, &request) {
        Ok(session) => session,
        Err(refusal) => {
            return Ok(HandledRequest::Response(FetchResponseWriter::refusal(call.version, codes.of(Some(refusal)))));
        }
    };
    let rights = call.rights_in(ctx.reader);
    let limits = FetchLimits::of(&request, ctx.config.net.max_fetch_bytes);
    let isolation = authorize_follower(rights, &request).and(isolation(&request));
    // A full request lists all its partitions. An incremental one lists only the changes to its session.
    let mut named = listed_partitions(call, &request);
    trace_partitions(ctx, call, &named);
    super::offsets_readers::warn_once(ctx, call, &named);
    if let Some(cached) = session.session_mut() {
        for order in cached.apply(std::mem::take(&mut named), forgotten_partitions(call, &request)) {
            match cached.get(order) {
                Some(_) => cached.watch.subscriptions.mark(order),
                None => cached.watch.subscriptions.remove(order),
            }
        }
    }
    let nodes = replicas::nodes_for(ctx, call, &request.rack_id);
    drop(request);
    let quota = FetchQuota::of(ctx.reader, call);
    if let Some(throttle_ms) = quota.held_back() {
        return held_back(call, session, throttle_ms);
    }
    let mut watch = session.session_mut().map(|cached| std::mem::take(&mut cached.watch)).unwrap_or_default();
    let wanted = session.session().map_or(Wanted::Listed(&named), Wanted::InSession);
    let probed = wanted.all().filter(|_| !call.is_own_command());
    ctx.reader.probe_fetch(probed.map(|one| (&one.topic, one.index, one.position.offset)));
    call.note_polled(ctx.reader, |catalog| {
        wanted.all().filter_map(|one| Named::from(&one.topic).lookup(catalog)).collect()
    });
    let found = match isolation {
        Ok(isolation) => {
            fetch(ctx, call, wanted, &mut watch, &nodes, isolation, &limits.at_most(quota.max_bytes())).await
        }
        Err(refusal) => {
            let refused = |order| FetchEntry { order, part: None, served: FetchData::Refused(refusal), is_idle: false };
            wanted.orders().into_iter().map(refused).collect()
        }
    };
    if found.iter().any(|entry| !matches!(entry.served, FetchData::Records { .. })) {
        as_leader(ctx.reader, ()).await?;
    }
    let throttle_ms = quota.served(|| found.iter().map(|entry| entry.served.bytes()).sum());
    let is_denied = !rights.are_unrestricted() && found.iter().all(FetchEntry::is_denied);
    let outcomes: Vec<FetchOutcome> = found.iter().map(FetchEntry::outcome).collect();
    let orders: Vec<(u64, bool)> = found.iter().map(|entry| (entry.order, entry.is_idle)).collect();
    let topics = topics(ctx, call, wanted, found, &mut codes);
    if let Some(cached) = session.session_mut() {
        for ((order, is_idle), outcome) in orders.into_iter().zip(&outcomes) {
            let next_order = cached.record(order, *outcome);
            if !is_idle {
                watch.subscriptions.remove(order);
                watch.subscriptions.mark(next_order);
            }
        }
        cached.watch = watch;
    }
    if is_denied {
        // A principal without rights must not take the sessions that others need.
        session.decline();
    }
    let id = session.end(|| new_session(named, &outcomes));
    let mut writer = FetchResponseWriter::begin(call.version, NONE, id, topics.len()).throttled(throttle_ms);
    for (topic, partitions) in topics {
        writer.topic(&topic, partitions.into_iter());
    }
    Ok(HandledRequest::from(writer.end()))
}

/// Takes the request's session. One that the request continues with the other kind of topic keys is closed (F-708).
fn session<'a>(ctx: &'a FetchCtx<'a>, call: &'a Call, request: &FetchRequest) -> Result<FetchSession<'a>, Refusal> {
    let session = ctx.reader.fetch_session(call.peer.principal(), request.session_id, request.session_epoch)?;
    session.session().map_or(Ok(()), |cached| cached.check_keys(call.api.names_topics_by_id(call.version)))?;
    Ok(session)
}

fn trace_partitions(ctx: &FetchCtx<'_>, call: &Call, named: &[PartitionFetch]) {
    let catalog = ctx.reader.catalog();
    call.trace_partitions(named.iter().map(|one| (Named::from(&one.topic).name(&catalog), one.index)));
}

/// Answers without partitions. An existing session continues, and no new one is created (V-162).
fn held_back(call: &Call, mut session: FetchSession<'_>, throttle_ms: i32) -> HandlerResult {
    session.decline();
    let id = session.end(|| WatchedFetchSession::of(Vec::new()));
    Ok(HandledRequest::Response(FetchResponseWriter::begin(call.version, NONE, id, 0).throttled(throttle_ms).end()))
}

/// Creates a session that remembers this response. If a partition was listed twice, nothing counts as reported.
fn new_session(named: Vec<PartitionFetch>, outcomes: &[FetchOutcome]) -> WatchedFetchSession {
    let mut session = WatchedFetchSession::of(named);
    if session.len() == outcomes.len() {
        session.record_response(outcomes);
    }
    session
}

/// The result for one partition, with its id if it could be opened.
struct FetchEntry {
    order: u64,
    part: Option<PartitionId>,
    served: FetchData,
    /// Whether later requests of a session can leave the partition out until it changes.
    is_idle: bool,
}

impl FetchEntry {
    fn is_denied(&self) -> bool {
        matches!(self.served, FetchData::Refused(Refusal::TopicAuthorizationFailed))
    }

    fn outcome(&self) -> FetchOutcome {
        let Some(part) = self.part else { return FetchOutcome::Refused };
        match &self.served {
            FetchData::Refused(_) => FetchOutcome::Refused,
            FetchData::Diverged { bounds, .. } | FetchData::Elsewhere { bounds, .. } => {
                FetchOutcome::Diverged(LastFetchedOffsets { part, bounds: *bounds })
            }
            FetchData::Records { bounds, records, .. } if records.size() == 0 => {
                FetchOutcome::Empty(LastFetchedOffsets { part, bounds: *bounds })
            }
            FetchData::Records { bounds, .. } => FetchOutcome::Records(LastFetchedOffsets { part, bounds: *bounds }),
        }
    }
}

/// The limits of a whole request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FetchLimits {
    /// The maximum size of the records in the response (F-721).
    max_bytes: usize,
    /// The response waits until this many bytes are available (F-722).
    min_bytes: usize,
    max_wait: Duration,
}

impl FetchLimits {
    fn of(request: &FetchRequest, limit_bytes: usize) -> Self {
        let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(limit_bytes);
        Self {
            max_bytes,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            max_wait: Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)),
        }
    }

    fn at_most(self, bytes: usize) -> Self {
        Self { max_bytes: self.max_bytes.min(bytes), min_bytes: self.min_bytes.min(bytes), ..self }
    }
}

/// Version 15 moved the replica id into a tagged field. The one that a version lacks is -1.
fn is_follower(request: &FetchRequest) -> bool {
    *request.replica_id >= 0 || *request.replica_state.replica_id >= 0
}

/// A follower needs ClusterAction. Kafka reports the lack of it with the code for topics (T-911).
fn authorize_follower(rights: Rights<'_>, request: &FetchRequest) -> Verdict {
    if !is_follower(request) {
        return Ok(());
    }
    rights.cluster(Operation::ClusterAction).or(Err(Refusal::TopicAuthorizationFailed))
}

/// Returns the isolation level. Fetches of replicas are refused, because followers copy the journal instead (F-736).
fn isolation(request: &FetchRequest) -> Result<Isolation, Refusal> {
    if is_follower(request) {
        return Err(Refusal::InvalidRequest);
    }
    Isolation::of(request.isolation_level)
}

/// Waits for `min_bytes`, `max_wait` or shutdown, whichever comes first, and then reads (F-727, T-516). While none of the
/// records can be read, it tries again for the same time.
async fn fetch(
    ctx: &FetchCtx<'_>,
    call: &Call,
    wanted: Wanted<'_>,
    watch: &mut SessionWatch,
    nodes: &[i32],
    isolation: Isolation,
    limits: &FetchLimits,
) -> Vec<FetchEntry> {
    let conditions = FetchConditions::now(ctx.reader, call.rights_in(ctx.reader).permissions(), isolation, nodes);
    if watch.renew(conditions, limits.max_wait) {
        for order in wanted.orders() {
            watch.subscriptions.mark(order);
        }
    }
    let mut selection = Selection::default();
    selection.add_changed(ctx, call, wanted, watch, isolation, limits.max_wait).await;
    let until = Instant::now() + limits.max_wait;
    let mut deadline = pin!(deadline(ctx, until));
    let mut timed_out = limits.max_wait.is_zero();
    let mut may_redirect = !nodes.is_empty();
    loop {
        let Selection { requested, targets, .. } = &mut selection;
        // Records that are written after a change of `isolation.level` must be read under it.
        let catalog = ctx.reader.catalog();
        if !open::cannot_filter(call, isolation) {
            open::configure(ctx, &catalog, requested, targets);
        }
        let mut states = open::snapshot(ctx, targets, isolation);
        if std::mem::take(&mut may_redirect) {
            replicas::redirect(ctx, call, nodes, targets, &mut states);
        }
        let is_final = states.iter().any(TargetState::is_final) || targets.iter().any(FetchTarget::is_retired);
        let at_once = timed_out || wanted.is_empty() || is_final;
        if at_once || enough(ctx, call, targets, &states, limits).await {
            let mut served = read(ctx, call, targets, &states, limits).await;
            let is_withheld = served.iter().all(|it| it.bytes() == 0) && refuse_unread(&states, &mut served);
            if is_withheld {
                sleep(DOWNLOAD_PAUSE).await;
            }
            if !is_withheld || at_once || Instant::now() >= until {
                if isolation == Isolation::ReadUncommitted {
                    aborted_reads::count(ctx, call, &catalog, targets, &served);
                }
                for (requested, served) in requested.iter().zip(&served) {
                    record_metrics(ctx, call, &catalog, requested, served, isolation);
                }
                return entries(ctx, call, nodes, &selection, served);
            }
            timed_out = !call.may_wait(limits.max_wait) || ctx.reader.is_stopping();
        } else {
            timed_out = !call.may_wait(limits.max_wait) || !woken(watch, deadline.as_mut()).await;
        }
        selection.add_changed(ctx, call, wanted, watch, isolation, until.duration_since(Instant::now())).await;
    }
}

/// Refuses the partitions that have records and got neither them nor an error, and returns whether there are any. Some clients
/// take such an answer for a gap, and skip an offset. They have no other code in common that they retry (F-738).
fn refuse_unread(states: &[TargetState], served: &mut [FetchData]) -> bool {
    let mut has_refused = false;
    for (state, served) in states.iter().zip(served) {
        if state.has_records() && matches!(served, FetchData::Records { .. }) {
            *served = FetchData::Refused(Refusal::NotLeaderOrFollower);
            has_refused = true;
        }
    }
    has_refused
}

fn entries(
    ctx: &FetchCtx<'_>,
    call: &Call,
    nodes: &[i32],
    selection: &Selection<'_>,
    served: Vec<FetchData>,
) -> Vec<FetchEntry> {
    let uncounted = call.peer.state.uncounted.lock();
    let mut entries = Vec::with_capacity(served.len());
    for ((order, target), served) in selection.orders.iter().zip(&selection.targets).zip(served) {
        let served = if ctx.reader.followed().is_some() { replicas::on_follower(served) } else { served };
        let part = target.part();
        let is_idle = matches!(&served, FetchData::Records { bounds, sent, .. } if sent.start == bounds.high_watermark)
            && !target.is_retired()
            && part.is_some_and(|part| !uncounted.has(part) && replicas::other_node(ctx, nodes, part).is_none());
        entries.push(FetchEntry { order: *order, part, served, is_idle });
    }
    entries
}

fn record_metrics(
    ctx: &FetchCtx<'_>,
    call: &Call,
    catalog: &Catalog,
    requested: &PartitionFetch,
    served: &FetchData,
    isolation: Isolation,
) {
    let FetchData::Records { bounds, aborted, records, sent } = served else { return };
    let metrics = ctx.reader.metrics();
    if records.size() > 0 {
        if let Some(topic) = Named::from(&requested.topic).lookup(catalog) {
            metrics.topic(&topic.name).fetched(u64::try_from(records.size()).unwrap_or(0));
            call.note_topic(ctx.reader, topic, ClientActivity::read);
            if let Some((listed, part)) = call.peer.state.listed.get().zip(topic.part(requested.index)) {
                listed.fetched(part, requested.position.offset, sent.end, ctx.reader.clock().latest_us() / 1_000);
            }
        }
        if let Some(logs) = ctx.reader.followed() {
            logs.count_served(records.size() as u64);
        }
        metrics.aborted_ranges(aborted.as_ref().map_or(0, |ranges| u64::try_from(ranges.len()).unwrap_or(0)));
    } else if isolation == Isolation::ReadCommitted
        && bounds.limit(isolation) < bounds.high_watermark
        && requested.position.offset >= bounds.limit(isolation)
    {
        metrics.fetch_held();
    }
}

/// Whether `min_bytes` are available to this reader. Any record satisfies a minimum of one byte. A larger minimum
/// requires reading the batches, and each is counted only once per request.
async fn enough(
    ctx: &FetchCtx<'_>,
    call: &Call,
    targets: &mut [FetchTarget],
    states: &[TargetState],
    limits: &FetchLimits,
) -> bool {
    if limits.min_bytes <= 1 {
        return limits.min_bytes == 0 || states.iter().any(TargetState::has_records);
    }
    count(ctx, call, targets, states, limits.min_bytes).await >= limits.min_bytes
}

/// Resolves at `until` or at shutdown.
async fn deadline(ctx: &FetchCtx<'_>, until: Instant) {
    tokio::select! {
        () = sleep_until(until) => {}
        () = ctx.reader.stopping() => {}
    }
}

/// Returns true when a partition may have more to read, and false at the deadline.
async fn woken(watch: &SessionWatch, deadline: Pin<&mut impl Future<Output = ()>>) -> bool {
    tokio::select! {
        () = watch.subscriptions.woken() => true,
        () = deadline => false,
    }
}

/// Groups the results by topic and keeps their order. In a session, only changed partitions are included.
fn topics(
    ctx: &FetchCtx<'_>,
    call: &Call,
    wanted: Wanted<'_>,
    found: Vec<FetchEntry>,
    codes: &mut Codes<'_>,
) -> Vec<(TopicKey, Vec<FetchedPartition<ResponsePiece>>)> {
    let mut topics: Vec<(TopicKey, Vec<FetchedPartition<ResponsePiece>>)> = Vec::new();
    for found in found {
        let Some(requested) = wanted.get(found.order) else { continue };
        if !wanted.must_report(found.order, found.outcome()) {
            continue;
        }
        let partition = partition(ctx, call, requested, found.served, codes);
        match topics.last_mut().filter(|(topic, _)| *topic == requested.topic) {
            Some((_, partitions)) => partitions.push(partition),
            None => topics.push((requested.topic.clone(), vec![partition])),
        }
    }
    topics
}

fn partition(
    ctx: &FetchCtx<'_>,
    call: &Call,
    requested: &PartitionFetch,
    served: FetchData,
    codes: &mut Codes<'_>,
) -> FetchedPartition<ResponsePiece> {
    let index = requested.index;
    let preferred_replica = if let FetchData::Elsewhere { node, .. } = served { Some(node) } else { None };
    let (bounds, diverging, aborted, records) = match served {
        FetchData::Refused(refusal) => {
            // Old clients do not know KAFKA_STORAGE_ERROR (F-728). An unknown or denied partition gets an empty list of
            // aborted transactions instead of null (F-733).
            let is_disk = refusal == Refusal::KafkaStorageError;
            let reported = if is_disk && call.version <= 5 { Refusal::NotLeaderOrFollower } else { refusal };
            let aborted = matches!(
                refusal,
                Refusal::UnknownTopicOrPartition | Refusal::UnknownTopicId | Refusal::TopicAuthorizationFailed
            )
            .then(Vec::new);
            let catalog = ctx.reader.catalog();
            let code = codes.at(Named::from(&requested.topic).name(&catalog), Some(index), reported, None);
            return FetchedPartition::refused(index, code, aborted);
        }
        FetchData::Diverged { bounds, epoch, end, aborted } => {
            (bounds, Some((epoch, end)), aborted, bytes::Bytes::new().into())
        }
        FetchData::Elsewhere { bounds, aborted, .. } => (bounds, None, aborted, bytes::Bytes::new().into()),
        FetchData::Records { bounds, aborted, records, .. } => (bounds, None, aborted, records),
    };
    FetchedPartition {
        index,
        error_code: NONE,
        high_watermark: bounds.high_watermark,
        last_stable_offset: bounds.limit(Isolation::ReadCommitted),
        log_start_offset: bounds.log_start,
        diverging,
        preferred_replica,
        aborted,
        records,
    }
}

/// Returns the partitions that the request lists, in request order.
fn listed_partitions(call: &Call, request: &FetchRequest) -> Vec<PartitionFetch> {
    let mut all = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in &request.topics {
        let key = Named::of(call, &topic.topic, topic.topic_id).to_key();
        all.extend(topic.partitions.iter().map(|partition| partition_fetch(&key, partition)));
    }
    all
}

fn partition_fetch(topic: &TopicKey, partition: &FetchPartition) -> PartitionFetch {
    PartitionFetch {
        topic: topic.clone(),
        index: partition.partition,
        position: FetchPosition {
            offset: partition.fetch_offset,
            leader_epoch: partition.current_leader_epoch,
            last_epoch: partition.last_fetched_epoch,
        },
        max_bytes: usize::try_from(partition.partition_max_bytes).unwrap_or(0),
    }
}

/// Returns the partitions to remove from the session (v7+).
fn forgotten_partitions(call: &Call, request: &FetchRequest) -> impl Iterator<Item = (TopicKey, i32)> {
    request.forgotten_topics_data.iter().flat_map(|topic| {
        let key = Named::of(call, &topic.topic, topic.topic_id).to_key();
        topic.partitions.iter().map(move |index| (key.clone(), *index))
    })
}

#[cfg(test)]
mod tests;
