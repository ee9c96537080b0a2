//! Streams new records of a topic. Each offset is either sent once or counted in a gap.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use serde::Serialize;
use serde_json::json;
use tokio::sync::mpsc::{self, Sender};
use tokio::time::{Instant, sleep, timeout};

use oncelog_engine::Refusal;
use oncelog_engine::access::Operation;
use oncelog_engine::catalog::Topic;
use oncelog_runtime::owners::partition::readable::ReadableLog;

use super::records::Bounds;
use super::scan::{Cursor, Direction};
use super::{ApiError, ApiReply, ApiResult, Console};
use crate::Caller;
use crate::parameters::{MAX_ROWS, Positions, Rows};
use crate::routes::{CONSOLE, HttpRoute, bounded};
use crate::stream::{Piece, event};

pub(super) const MAX_STREAMS: usize = 16;
/// The rate limit allows one row in this time (200 a second), with bursts of up to one page.
const ROW_MS: u128 = 5;
/// The shortest time between two pages.
const PAUSE: Duration = Duration::from_millis(250);
/// A quiet stream looks for new partitions this often, and repeats `ends` so that proxies keep it open.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

pub(super) const ROUTES: &[HttpRoute] =
    &[CONSOLE.get("/v1/topics/{topic}/live", |console, caller, [topic, ..], given| {
        let resume = given.resume()?;
        let partition = given.partition()?;
        let cut = given.cut()?;
        bounded(
            caller.needs_on_topic(Operation::Read, topic),
            Arc::clone(console).follow(topic, partition, cut, resume, caller),
        )
    })];

struct LiveStream {
    console: Arc<Console>,
    caller: Caller,
    topic: Arc<Topic>,
    partition: Option<i32>,
    cut: usize,
    /// The next offset of each partition.
    positions: Positions,
    events: Sender<Piece>,
}

impl Console {
    async fn follow(
        self: Arc<Self>,
        topic: &str,
        partition: Option<i32>,
        cut: usize,
        resume: Option<Positions>,
        caller: &Caller,
    ) -> ApiResult {
        let name = topic;
        let topic = self.topic(name)?;
        let parts = self.parts(name, partition)?;
        let permit = Arc::clone(&self.streams).try_acquire_owned();
        let permit = permit.map_err(|_| ApiError::unavailable("16 pages follow topics already. Close one of them."))?;
        let (logs, _) = self.open_logs(&parts).await?;
        let start = |(index, log): &(i32, ReadableLog)| {
            let end = log.published.high_watermark;
            // A partition is new, and is read from 0, if the client has no position in it or one beyond its end.
            let resumed = |known: &Positions| {
                known.0.get(index).copied().filter(|at| (0..=end).contains(&log.needed_end(*at))).unwrap_or(0)
            };
            (*index, resume.as_ref().map_or(end, resumed))
        };
        let positions = Positions(logs.iter().map(start).collect());
        let (events, stream) = mpsc::channel(1);
        let live = LiveStream {
            console: Arc::clone(&self),
            caller: caller.clone(),
            topic,
            partition,
            cut,
            positions,
            events: events.clone(),
        };
        #[expect(clippy::disallowed_methods, reason = "it ends with its connection, or with the broker")]
        tokio::spawn(async move {
            tokio::select! {
                // The browser reconnects and then receives the error.
                Err(why) = live.run() => tracing::debug!(why.sentence, "a stream of the console ended"),
                () = events.closed() => {}
                () = self.broker.reader().stopping() => {}
            }
            drop(permit);
            // A client that does not read has no use for a clean end.
            drop(events.try_send(None));
        });
        Ok(ApiReply::Events(stream))
    }
}

impl LiveStream {
    async fn run(mut self) -> Result<(), ApiError> {
        let mut allowed = MAX_ROWS;
        let mut since = Instant::now();
        loop {
            let parts = self.console.parts(self.topic.name.as_str(), self.partition)?;
            self.console.broker.catalog().topic_by_id(self.topic.id).ok_or(Refusal::UnknownTopicOrPartition)?;
            let (logs, _) = self.console.open_logs(&parts).await?;
            // Rights are checked after the views were taken, so no record written after a revocation or sign-out is
            // sent.
            self.caller = self.caller.renewed(&self.console.broker)?;
            self.caller.needs_on_topic(Operation::Read, self.topic.name.as_str())?;
            let left_out = parts.len() - logs.len();
            let ends: Vec<Bounds> =
                logs.iter().map(|(index, log)| Bounds::of(*index, &log.published, &log.unused())).collect();
            self.send("ends", json!({ "partitions": ends, "partitions_left_out": left_out })).await?;
            let changes = logs.iter().map(|(_, log)| (log.published, log.watch())).collect::<Vec<_>>();
            let earned = std::mem::replace(&mut since, Instant::now()).elapsed().as_millis() / ROW_MS;
            allowed = allowed.saturating_add(usize::try_from(earned).unwrap_or(MAX_ROWS)).min(MAX_ROWS);
            allowed -= self.catch_up(logs, allowed).await?;
            sleep(PAUSE).await;
            // A watch that fails belongs to a deleted partition, which the next round finds out.
            let mut changes: FuturesUnordered<_> = changes
                .into_iter()
                .map(|(seen, mut watch)| async move { watch.wait_for(|now| *now != seen).await.is_ok() })
                .collect();
            drop(timeout(KEEP_ALIVE, changes.next()).await);
        }
    }

    /// Sends the newest `limit` of the new rows, and returns how many were sent.
    async fn catch_up(&mut self, logs: Vec<(i32, ReadableLog)>, limit: usize) -> Result<usize, ApiError> {
        let mut reached = self.positions.clone();
        let mut cursors = Vec::new();
        let mut deleted = 0;
        for (index, log) in logs {
            let view = log.published;
            let from = reached.0.insert(index, view.high_watermark).unwrap_or(0);
            deleted += (view.log_start - from).max(0);
            cursors.push(Cursor::new(index, log, from.max(view.log_start)..view.high_watermark));
        }
        if reached.0 == self.positions.0 {
            return Ok(0);
        }
        let rows = Rows::unfiltered(limit, self.cut);
        let (mut page, _) = self.console.read_page(cursors, Direction::Backward, rows, &self.caller).await?;
        let skipped = deleted + page.unread + page.scan.too_large;
        if skipped > 0 {
            self.send("gap", json!({ "skipped": skipped })).await?;
        }
        page.items.reverse();
        self.positions = reached;
        page.next = None;
        self.send("rows", &page).await?;
        Ok(page.items.len())
    }

    async fn send(&self, name: &'static str, data: impl Serialize) -> Result<(), ApiError> {
        let event = event(name, &self.positions.to_string(), &self.console.json(data)?);
        self.events.send(Some(event)).await.map_err(ApiError::internal)
    }
}
