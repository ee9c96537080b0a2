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
use tokio::time::Instant;

use oncelog_client::ClusterClient;
use oncelog_engine::RecordLocation;
use oncelog_engine::access::{Operation, ResourceType};
use oncelog_engine::history::READER_CLIENT_ID;
use oncelog_lineage::trace::{self};
use oncelog_lineage::{Asker, Failure, Question, Reader};

use super::{ApiError, ApiReply, ApiResult, Console};
use crate::Caller;
use crate::parameters::NUMBER;
use crate::routes::{CONSOLE, HttpRoute, bounded};
use crate::stream::{Piece, event};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const PROGRESS_EVERY: Duration = Duration::from_millis(250);

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/groups/{group}/audit", |console, caller, [group, ..], given| {
        let job = Job::Audit(Question {
            group: group.clone(),
            since_unix_ms: given.take("since_unix_ms", NUMBER)?,
            until_unix_ms: given.take("until_unix_ms", NUMBER)?,
            declared: given.take("match", "trace, key, or a field of the JSON values")?,
        });
        bounded(job.allowed(caller), console.start(job, caller))
    }),
    CONSOLE.get("/v1/trace", |console, caller, _, given| {
        let record = given.take("record", "TOPIC:PARTITION:OFFSET")?;
        let job =
            Job::Trace(record.ok_or_else(|| ApiError::invalid("Name a record with record=TOPIC:PARTITION:OFFSET."))?);
        bounded(job.allowed(caller), console.start(job, caller))
    }),
];

enum Job {
    Audit(Question),
    Trace(RecordLocation),
}

impl Job {
    fn allowed(&self, caller: &Caller) -> Result<(), ApiError> {
        caller.needs_history()?;
        match self {
            Self::Audit(question) => caller.needs(Operation::Describe, ResourceType::Group, &question.group),
            Self::Trace(place) => caller.needs_on_topic(Operation::Read, &place.topic),
        }
    }

    async fn answer(&self, reader: &mut Reader, asker: &Asker<'_>) -> Result<serde_json::Value, Failure> {
        Ok(match self {
            Self::Audit(question) => json!(oncelog_lineage::audit(reader, question, asker).await?),
            Self::Trace(place) => {
                let back = trace::back(reader, place, asker).await?;
                json!({ "back": back, "forward": trace::forward(reader, place, asker).await? })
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
        let _turn = tokio::select! {
            turn = self.relating.lock() => turn,
            why = self.interruption(events) => return Err(why),
        };
        let runtime = Handle::current();
        let events = events.clone();
        let work = move |console: &Self| {
            runtime.block_on(async {
                tokio::select! {
                    answer = Box::pin(console.work(&job, &caller, &events)) => answer,
                    why = console.interruption(&events) => Err(why),
                }
            })
        };
        self.blocking(work).await?
    }

    async fn interruption(&self, events: &Sender<Piece>) -> ApiError {
        tokio::select! {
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
        let asker = Asker { sees: &|kind, name| caller.may(Operation::Describe, kind, name), progress: &progress };
        let (stream, serving) = self.connect_as(caller)?;
        let asking = async {
            let cluster = ClusterClient::over(stream, READER_CLIENT_ID, REQUEST_TIMEOUT).await?;
            job.answer(&mut Reader::new(cluster, self.scans.max_decompressed_bytes), &asker).await
        };
        let answer = tokio::join!(asking, serving).0.map_err(|failure| ApiError::conflict(failure.to_string()))?;
        job.allowed(&caller.renewed(&self.broker)?)?;
        self.json(answer)
    }
}
