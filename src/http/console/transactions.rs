//! Lists and ends transactions. An id is described with its timeline, its earlier transactions and its fencings.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use oncelog_admin_api::{BlockedPartition, DEFAULT_LIMIT, MAX_LIMIT, TopicPartition, TxnAction, TxnView};
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::Catalog;
use oncelog_engine::coordinator::clients::TxnClient;
use oncelog_engine::partition::{AdminMarker, TxnProtocol};
use oncelog_engine::txn::end::EndCause;
use oncelog_engine::{Offset, Outcome, Producer, Refusal};
use oncelog_monitoring::{is_visible, named};
use oncelog_runtime::events::timelines::{PastFencing, TxnTimeline};
use oncelog_runtime::messages::MarkerStatus;

use super::items::outcome_name;
use super::{ApiError, ApiResult, Console};
use crate::parameters::NUMBER;
use crate::query::parse;
use crate::routes::{Audit, CONSOLE, FILTERED, HttpRoute, change, read};
use crate::{Caller, rights};

/// The maximum number of earlier transactions, and of fencings, on the page of one id.
const EARLIER: usize = 20;
/// How many partitions of a transaction its timeline shows.
const TIMELINE_PARTS: usize = 64;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/fencings", |console, caller, _, given| {
        let limit = given.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)?;
        read(FILTERED, async move { console.list_fencings(limit, caller) })
    }),
    CONSOLE.on("POST", "/v1/partitions/{topic}/{partition}/end", |console, caller, [topic, partition, ..], sent| {
        let partition = parse("partition", partition, NUMBER)?;
        let Hanging { producer_id } = sent.json()?;
        let audit = Audit::new("end hanging transaction", &format!("{topic}-{partition}"));
        let allowed = if caller.may_write_markers() { Ok(()) } else { caller.needs_on_cluster(Operation::Alter) };
        let ending = console.end_hanging(topic, partition, producer_id, caller);
        change(audit.details(&format!("producer {producer_id}")), allowed, ending)
    }),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Hanging {
    producer_id: i64,
}

#[derive(Serialize)]
struct Detail {
    #[serde(flatten)]
    transaction: TxnView,
    moments: Vec<TimelineEntry>,
    /// Whether `moments` lacks what the transaction did before startup.
    began_before_startup: bool,
    holds: Vec<BlockedPartition>,
    history: Vec<Value>,
    history_since_unix_ms: i64,
    fencings: Vec<Value>,
    /// The actions that the caller is allowed to take.
    actions: Vec<&'static str>,
}

#[derive(Serialize)]
struct TimelineEntry {
    at_ms: i64,
    #[serde(flatten)]
    kind: Kind,
    #[serde(flatten)]
    location: Option<TopicPartition>,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Kind {
    Begun,
    Partition,
    Records { records: i64, first_offset: Offset, last_offset: Offset },
    Group { group_id: String, offsets: Option<usize> },
    Asked { outcome: &'static str, cause: &'static str },
    Sealed,
    Decided { outcome: &'static str, partitions: usize },
    Marker { done: usize, of: usize },
    MarkerRetry { why: &'static str },
    Over,
}

impl Console {
    pub(super) fn timelines(&self, max: usize, wanted: impl Fn(&TxnTimeline) -> bool) -> Vec<TxnTimeline> {
        self.ops.timelines.as_ref().map(|all| all.newest(max, wanted)).unwrap_or_default()
    }

    fn fencings(&self, id: Option<&str>) -> Vec<PastFencing> {
        self.ops.timelines.as_ref().map(|all| all.fencings(id)).unwrap_or_default()
    }

    fn list_fencings(&self, limit: usize, caller: &Caller) -> ApiResult {
        let mut all = self.fencings(None);
        all.retain(|past| caller.sees_transaction(past.id.as_str()));
        let items: Value = all.iter().take(limit).map(fencing).collect();
        self.reply(json!({ "total": all.len(), "items": items, "since_unix_ms": self.ops.monitor.started_wall_ms }))
    }

    pub(crate) async fn get_transaction(&self, id: String, caller: &Caller) -> ApiResult {
        let mut transaction = self.ops.describe_transaction(id.clone()).await?;
        let catalog = self.broker.catalog();
        caller.redact(&mut transaction);
        let started = transaction.started_unix_ms;
        let is_open = transaction.age_ms.is_some();
        // The coordinator reports the durable state. The timelines may be ahead of it, so newer ones are dropped.
        let mut timelines = self.timelines(EARLIER + 1, |entry| {
            entry.id.as_str() == id
                && started.is_none_or(|started| entry.began_wall_ms <= started)
                && (is_open || entry.decided.is_some())
        });
        timelines.iter_mut().for_each(|timeline| redact(timeline, caller, &catalog));
        let is_kept = timelines.first().is_some_and(|newest| Some(newest.began_wall_ms) == started);
        timelines.iter_mut().for_each(|timeline| timeline.parts.truncate(TIMELINE_PARTS));
        let began_before_startup = is_kept && timelines.first().is_some_and(|newest| newest.records.is_none());
        let mut moments = if is_kept { moments(&timelines.remove(0), &catalog, caller) } else { Vec::new() };
        if let Some(decision) = moments.iter().position(|entry| is_open && matches!(entry.kind, Kind::Decided { .. })) {
            moments.truncate(decision);
        }
        let mut holds = self.ops.blocked(caller).await?.items;
        holds.retain(|entry| entry.holder.as_ref().is_some_and(|holder| holder.transactional_id.as_ref() == Some(&id)));
        let forgotten = self.ops.timelines.as_ref().and_then(|all| all.forgotten_wall_ms());
        self.reply(Detail {
            actions: actions(&transaction, caller),
            transaction,
            moments,
            began_before_startup,
            holds,
            history: timelines.iter().filter_map(|timeline| earlier(timeline, &catalog)).take(EARLIER).collect(),
            history_since_unix_ms: forgotten.unwrap_or(self.ops.monitor.started_wall_ms),
            fencings: self.fencings(Some(&id)).iter().take(EARLIER).map(fencing).collect(),
        })
    }

    async fn end_hanging(&self, topic: &str, index: i32, producer_id: i64, caller: &Caller) -> ApiResult {
        let part = self.part(topic, index)?;
        let open = async || {
            let mut producers = self.broker.describe_producers(part).await?.into_iter();
            Ok::<_, Refusal>(producers.find(|state| state.id == producer_id && state.current_txn_start.is_some()))
        };
        let before = open().await?;
        let owner = self.broker.describe_owners(vec![producer_id]).await?.pop();
        if let Some(owner) = owner.filter(|owner| owner.parts.contains(&part)) {
            return Err(ApiError::conflict(format!(
                "The coordinator knows this transaction. Abort {} instead.",
                if caller.sees_transaction(owner.id.as_str()) { owner.id.as_str() } else { "it by its id" }
            )));
        }
        // A transaction that ended during the coordinator lookup is not hanging, and a marker would abort its
        // successor.
        let Some(hanging) = open().await?.filter(|now| Some(now) == before.as_ref()) else {
            return Err(ApiError::conflict(format!(
                "Producer {producer_id} has no hanging transaction in {topic}-{index}."
            )));
        };
        let producer = Producer { id: producer_id, epoch: hanging.epoch };
        let coordinator_epoch = self.broker.identity().incarnation;
        let request =
            AdminMarker { producer, outcome: Outcome::Abort, coordinator_epoch, protocol: TxnProtocol::Classic };
        self.broker.write_markers(None, request, &[part]).await.pop().transpose()?;
        self.done()
    }
}

fn actions(txn: &TxnView, caller: &Caller) -> Vec<&'static str> {
    let id = &txn.transactional_id;
    let may = |action: &TxnAction| rights::to_act(caller, *action, id).and(rights::to_end(caller, txn)).is_ok();
    let commits = may(&TxnAction::Fence) && rights::is_consoles(txn) && rights::is_id_of(caller, id);
    [TxnAction::Abort, TxnAction::Fence]
        .into_iter()
        .filter(may)
        .map(TxnAction::name)
        .chain(commits.then_some("commit"))
        .collect()
}

/// Removes the partitions and groups that the caller may not describe, also from the totals.
fn redact(timeline: &mut TxnTimeline, caller: &Caller, catalog: &Catalog) {
    if caller.is_unrestricted() {
        return;
    }
    timeline.parts.retain(|entry| is_visible(&caller.permissions, catalog, entry.part));
    timeline.groups.retain(|entry| caller.sees_group(entry.group.as_str()));
    timeline.partitions = timeline.parts.len();
    timeline.records = timeline.records.map(|_| timeline.parts.iter().map(|entry| entry.records).sum());
}

fn moments(timeline: &TxnTimeline, catalog: &Catalog, caller: &Caller) -> Vec<TimelineEntry> {
    let mut all = vec![(0, Kind::Begun, None)];
    for entry in &timeline.parts {
        all.push((entry.added_us, Kind::Partition, Some(entry.part)));
        let records = Kind::Records {
            records: entry.records,
            first_offset: entry.offsets.start,
            last_offset: entry.offsets.end - 1,
        };
        if entry.records > 0 {
            all.push((entry.wrote_us, records, Some(entry.part)));
        }
    }
    for entry in &timeline.groups {
        let offsets = caller.is_unrestricted().then_some(entry.offsets.len());
        all.push((entry.at_us, Kind::Group { group_id: entry.group.to_string(), offsets }, None));
    }
    if let Some(end) = timeline.requested {
        all.push((end.at_us, Kind::Asked { outcome: outcome_name(end.outcome), cause: cause_name(end.cause) }, None));
    }
    all.extend(timeline.parts.iter().filter_map(|entry| Some((entry.sealed_us?, Kind::Sealed, Some(entry.part)))));
    let partitions = timeline.partitions;
    if let Some(end) = timeline.decided {
        all.push((end.at_us, Kind::Decided { outcome: outcome_name(end.outcome), partitions }, None));
    }
    let mut markers: Vec<_> = timeline.parts.iter().filter_map(|entry| Some((entry.marker?, entry.part))).collect();
    markers.sort_by_key(|((at_us, _), _)| *at_us);
    let mut done = 0;
    for ((at_us, result), part) in markers {
        let kind = match result {
            MarkerStatus::Failed(_) => Kind::MarkerRetry { why: "the disk refused it" },
            MarkerStatus::Parked => Kind::MarkerRetry { why: "the partition is damaged" },
            MarkerStatus::Synced | MarkerStatus::Gone => {
                done += 1;
                Kind::Marker { done, of: partitions }
            }
        };
        all.push((at_us, kind, Some(part)));
    }
    all.extend(timeline.finished_us.map(|at_us| (at_us, Kind::Over, None)));
    all.retain(|(_, _, part)| part.is_none_or(|part| catalog.part(part).is_some()));
    all.sort_by_key(|(at_us, _, _)| *at_us);
    let location = |part: Option<_>| named(catalog, part?);
    all.into_iter()
        .map(|(at_us, kind, part)| TimelineEntry { at_ms: at_us / 1_000, kind, location: location(part) })
        .collect()
}

fn earlier(timeline: &TxnTimeline, catalog: &Catalog) -> Option<Value> {
    let decided = timeline.decided?;
    let over = timeline.finished_us?;
    let requested = timeline.requested.unwrap_or(decided).at_us;
    let sealed = timeline.sealed_us.unwrap_or(requested).max(requested);
    let flushed = timeline.flushed_us.unwrap_or(over);
    let ms = |us: i64| Duration::from_micros(us.max(0).unsigned_abs()).div_duration_f64(Duration::from_millis(1));
    Some(json!({
        "began_unix_ms": timeline.began_wall_ms,
        "record": timeline.parts.iter().find(|entry| entry.records > 0).and_then(|entry| {
            let TopicPartition { topic, partition } = named(catalog, entry.part)?;
            Some(json!({ "topic": topic, "partition": partition, "offset": entry.offsets.start }))
        }),
        "outcome": outcome_name(decided.outcome),
        "cause": cause_name(decided.cause),
        "open_ms": decided.at_us / 1_000,
        "records": timeline.records,
        "partitions": timeline.partitions,
        "phases_ms": {
            "work": ms(requested), "seal": ms(sealed - requested), "decide": ms(flushed - sealed), "markers": ms(over - flushed),
        },
    }))
}

fn fencing(past: &PastFencing) -> Value {
    let producer = |Producer { id, epoch }| json!({ "id": id, "epoch": epoch });
    let client = |client: &TxnClient| json!({ "client_id": client.client_id, "address": client.address });
    json!({
        "at_unix_ms": past.wall_ms,
        "transactional_id": past.id.as_str(),
        "reason": format!("{:?}", past.reason),
        "old_producer": producer(past.old),
        "new_producer": producer(past.new),
        "operator": past.operator,
        "old_client": past.old_client.as_deref().map(client),
        "client": past.client.as_deref().map(client),
    })
}

fn cause_name(cause: EndCause) -> &'static str {
    match cause {
        EndCause::Client => "Client",
        EndCause::Timeout => "Timeout",
        EndCause::Admin => "Admin",
        EndCause::NewOwner => "NewOwner",
    }
}
