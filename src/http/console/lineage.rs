//! Audits and traces, by the code of the commands. It reads through a connection with the caller's principal, so it gets no
//! record that the caller may not read.
//!
//! Both can take minutes, so the response is a stream of `progress` events that ends with `answer` or `failed`.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, Sender};
use tokio::time::{Instant, sleep_until};

use oncelog_client::ClusterClient;
use oncelog_engine::RecordLocation;
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_lineage::audit::{self, AuditQuestion, AuditRule};
use oncelog_lineage::trace::{self, TraceRule};
use oncelog_lineage::{LineageCaller, LineageError, LineageReader, LineageSpaceLimits};

use super::{ApiError, ApiReply, ApiResult, Console};
use crate::Caller;
use crate::parameters::{NUMBER, Parameters};
use crate::routes::{CONSOLE, HttpRoute, bounded};
use crate::stream::{Piece, event};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PROGRESS_EVERY: Duration = Duration::from_millis(250);
/// It includes the wait for a turn, and the minute for which an audit may wait for late results.
const TIME_LIMIT: Duration = Duration::from_secs(120);
const MAX_TOPICS: usize = 64;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/groups/{group}/audit", |console, caller, [group, ..], given| {
        let job = Job::Audit {
            group: group.clone(),
            rule: rule(given)?,
            name: given.take("rule", "the name of a stored rule")?,
            times: [given.take("since_unix_ms", NUMBER)?, given.take("until_unix_ms", NUMBER)?],
        };
        bounded(job.allowed(caller), console.start(job, caller))
    }),
    CONSOLE.get("/v1/trace", |console, caller, _, given| {
        let record = given.take("record", "TOPIC:PARTITION:OFFSET")?;
        let record = record.ok_or_else(|| ApiError::invalid("Name a record with record=TOPIC:PARTITION:OFFSET."))?;
        let job = Job::Trace(record, TraceRule { group: given.take("group", "a group")?, rule: rule(given)? });
        bounded(job.allowed(caller), console.start(job, caller))
    }),
];

fn rule(given: &mut Parameters<'_>) -> Result<AuditRule, ApiError> {
    let mut topics = |name| {
        let list = given.text(name)?;
        let all: Vec<String> = list.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect();
        if all.len() > MAX_TOPICS {
            Err(ApiError::invalid(format!("{name} has more than {MAX_TOPICS} topics.")))
        } else {
            Ok(all)
        }
    };
    Ok(AuditRule {
        inputs: topics("inputs")?,
        results: topics("results")?,
        matching: given.take("match", "key, trace, header:NAME or a field, or A=B if the sides differ")?,
        conditions: given.conditions("where")?,
        result_conditions: given.conditions("results_where")?,
        expect: given.take("expect", "one, some or at-most-one")?.unwrap_or_default(),
        within_ms: given.take::<u32>("within_ms", NUMBER)?.map(u64::from),
    })
}

enum Job {
    Audit { group: String, rule: AuditRule, name: Option<String>, times: [Option<i64>; 2] },
    Trace(RecordLocation, TraceRule),
}

impl Job {
    fn allowed(&self, caller: &Caller) -> Result<(), ApiError> {
        match self {
            Self::Audit { group, .. } => caller.needs(Operation::Describe, ResourceType::Group, group),
            Self::Trace(place, _) => {
                caller.needs_history().and_then(|()| caller.needs_on_topic(Operation::Read, &place.topic))
            }
        }
    }

    async fn answer(
        &self,
        reader: &mut LineageReader,
        caller: &LineageCaller<'_>,
    ) -> Result<serde_json::Value, LineageError> {
        Ok(match self {
            Self::Audit { group, rule, name, times: [since, until] } => {
                let mut question = AuditQuestion {
                    since_unix_ms: *since,
                    until_unix_ms: *until,
                    ..AuditQuestion::new(group, rule.clone())
                };
                if let Some(stored) = question.stored_rules(reader, name.as_deref()).await?.first() {
                    question = question.by_stored(stored)?;
                }
                json!(audit::audit(reader, &question, caller).await?)
            }
            Self::Trace(place, rule) => {
                let back = trace::back(reader, place, rule, caller).await?;
                json!({ "back": back, "forward": trace::forward(reader, place, rule, caller).await? })
            }
        })
    }
}

impl Console {
    async fn start(self: &Arc<Self>, job: Job, caller: &Caller) -> ApiResult {
        let (events, stream) = mpsc::channel(1);
        let console = Arc::clone(self);
        let caller = caller.clone();
        #[expect(clippy::disallowed_methods, reason = "it ends with its connection, or with the broker")]
        tokio::spawn(async move {
            let last = match console.work_in_turn(job, caller, &events).await {
                Ok(answer) => event("answer", "", &answer),
                Err(why) => event("failed", "", json!({ "error": why.sentence }).to_string().as_bytes()),
            };
            for piece in [Some(last), None] {
                // A client that has gone has no use for it.
                drop(events.send_timeout(piece, REQUEST_TIMEOUT).await);
            }
        });
        Ok(ApiReply::Events(stream))
    }

    async fn work_in_turn(
        self: &Arc<Self>,
        job: Job,
        caller: Caller,
        events: &Sender<Piece>,
    ) -> Result<Vec<u8>, ApiError> {
        let deadline = Instant::now() + TIME_LIMIT;
        let lock = if matches!(job, Job::Audit { .. }) { &self.auditing } else { &self.tracing };
        let _turn = tokio::select! {
            turn = lock.lock() => turn,
            why = self.interruption(events, deadline) => return Err(why),
        };
        let runtime = Handle::current();
        let events = events.clone();
        let work = move |console: &Self| {
            runtime.block_on(async {
                tokio::select! {
                    answer = Box::pin(console.work(&job, &caller, &events)) => answer,
                    why = console.interruption(&events, deadline) => Err(why),
                }
            })
        };
        self.blocking(work).await?
    }

    async fn interruption(&self, events: &Sender<Piece>, deadline: Instant) -> ApiError {
        tokio::select! {
            () = sleep_until(deadline) => ApiError::unavailable("This takes more than two minutes. Choose a shorter time, or use the command."),
            () = events.closed() => ApiError::unavailable("The page was left."),
            () = self.broker.reader().stopping() => ApiError::unavailable("The broker is stopping."),
        }
    }

    async fn work(&self, job: &Job, caller: &Caller, events: &Sender<Piece>) -> Result<Vec<u8>, ApiError> {
        let due = Cell::new(Instant::now() + PROGRESS_EVERY);
        let progress = |done: u64, total: u64| {
            if Instant::now() >= due.get() {
                due.set(Instant::now() + PROGRESS_EVERY);
                let data = json!({ "done": done, "total": total }).to_string();
                // A slow client misses some progress.
                drop(events.try_send(Some(event("progress", "", data.as_bytes()))));
            }
        };
        let sees = |kind, name: &str| caller.may(Operation::Describe, kind, name);
        let waits = |time: Duration| {
            drop(events.try_send(Some(event("waiting", "", json!({ "ms": time.as_millis() }).to_string().as_bytes()))))
        };
        let asker = LineageCaller { sees: &sees, progress: &progress, waits: &waits };
        let limits = LineageSpaceLimits::in_data_dir(&self.ops.config.data_dir, self.scans.max_decompressed_bytes);
        let limits = limits.map_err(ApiError::internal)?;
        let (stream, serving) = self.connect_as(caller)?;
        let asking = async {
            let cluster = ClusterClient::over(stream, READER_CLIENT_ID, REQUEST_TIMEOUT).await?;
            job.answer(&mut LineageReader::new(cluster, self.registry.as_ref(), limits), &asker).await
        };
        let answer = tokio::join!(asking, serving).0.map_err(|failure| ApiError::conflict(failure.to_string()))?;
        job.allowed(&caller.renewed(&self.broker)?)?;
        self.json(answer)
    }
}
