//! Writes a view of a topic as JSON Lines or CSV: one partition after another, each from its oldest record.
//!
//! An export holds one batch and two pieces of text at a time, and works for a tenth of the time at most.

use std::collections::VecDeque;
use std::ops::Range;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, Sender};
use tokio::time::{Instant, sleep, timeout};

use oncelog_engine::access::Operation;
use oncelog_engine::batch::contents::BatchContents;
use oncelog_engine::batch::{BatchHeader, RecordsError};
use oncelog_engine::{Offset, PartitionId, Refusal, SortedMap};
use oncelog_payload::json_line::{RecordTxn, RecordTxnState};
use oncelog_payload::{RecordSearch, SchemaDecoder, SearchObstacle, SearchVerdict, csv, json_line};
use oncelog_runtime::owners::partition::readable::ReadableLog;
use oncelog_runtime::owners::partition::readable::whole_bounds;
use oncelog_runtime::reading::transactions::OpenTxns;

use super::outcomes::open_in;
use super::{ApiError, ApiReply, ApiResult, Console};
use crate::Caller;
use crate::parameters::{NUMBER, Rows, Start};
use crate::query::parse;
use crate::routes::{CONSOLE, HttpRoute, bounded};
use crate::stream::Piece;

pub(super) const MAX_EXPORTS: usize = 2;
const PIECE_BYTES: usize = 128 << 10;
/// Batch headers that are read at a time.
const HEADS: usize = 128;
/// After this much work, an export pauses for `PAUSE_FACTOR` times as long.
const SLICE: Duration = Duration::from_millis(10);
const PAUSE_FACTOR: u32 = 9;
/// A client that takes no piece for this long loses its export.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long one slice waits for schemas. A file is not reloaded like a page, so it outlasts a lookup.
const REGISTRY_PATIENCE: Duration = Duration::from_secs(6);

const KEPT_ENDS: usize = 64;

/// The latest exports with an `id` that have ended: the topic, the id, and why it has failed. A browser does not tell a
/// page why a download has failed, so the page asks.
pub(super) type Ended = VecDeque<(String, u64, Option<String>)>;

pub(super) const ROUTES: &[HttpRoute] = &[
    CONSOLE.get("/v1/topics/{topic}/export", |console, caller, [topic, ..], given| {
        let asked = Asked {
            format: given.take("format", "jsonl or csv")?.unwrap_or(Format::JsonLines),
            id: given.take("id", NUMBER)?,
            skips_unsearched: given.take("skip_unsearched", "true or false")?.unwrap_or(false),
        };
        let from = given.start()?;
        let partition = given.partition()?;
        let rows = given.filter_of_rows()?;
        bounded(caller.needs_on_topic(Operation::Read, topic), async move {
            let begun = console.export(topic, partition, from, rows, asked, caller).await;
            if let Err(why) = &begun {
                console.note_end(topic, asked.id, Some(why)).await;
            }
            begun
        })
    }),
    CONSOLE.get("/v1/topics/{topic}/export/{id}", |console, caller, [topic, id, ..], _| {
        let id: u64 = parse("id", id, NUMBER)?;
        bounded(caller.needs_on_topic(Operation::Read, topic), async move {
            let ended = console.ended_exports.lock().await;
            let failure = ended.iter().rfind(|end| (&end.0, end.1) == (topic, id)).map(|(.., failure)| failure);
            console.reply(json!({ "ended": failure.is_some(), "failure": failure }))
        })
    }),
];

#[derive(Clone, Copy)]
struct Asked {
    format: Format,
    id: Option<u64>,
    /// Without this, an export fails if its search cannot judge a record.
    skips_unsearched: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    JsonLines,
    Csv,
}

impl FromStr for Format {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "jsonl" => Ok(Self::JsonLines),
            "csv" => Ok(Self::Csv),
            _ => Err(()),
        }
    }
}

struct Export {
    console: Arc<Console>,
    runtime: Handle,
    topic: String,
    rows: Rows,
    asked: Asked,
    search: RecordSearch,
    /// How many records the search could not judge.
    unsearched: SortedMap<SearchObstacle, u64>,
    text: Vec<u8>,
    pieces: Sender<Piece>,
    /// When the current slice began, and how much of it was spent waiting or has had its pause.
    began: Instant,
    waited: Duration,
}

/// What remains to be written of one partition.
struct Left {
    index: i32,
    part: PartitionId,
    offsets: Range<Offset>,
    /// The transactions that were open when the current slice began.
    open: OpenTxns,
}

impl Left {
    /// Returns the transaction of a batch that is not aborted, unless it is committed too.
    fn undecided(&self, batch: &BatchHeader, last_stable: Offset) -> Option<RecordTxn> {
        if !batch.is_transactional() || batch.base_offset < last_stable {
            return None;
        }
        let unstable = RecordTxn {
            producer_id: batch.producer_id,
            first_offset: None,
            marker_offset: None,
            state: RecordTxnState::Unstable,
        };
        let Some(open) = &self.open else { return Some(unstable) };
        let (first, _) =
            open.iter().find(|(first, producer)| producer.id == batch.producer_id && **first <= batch.base_offset)?;
        Some(RecordTxn { first_offset: Some(*first), state: RecordTxnState::Open, ..unstable })
    }
}

impl Console {
    async fn note_end(&self, topic: &str, id: Option<u64>, failure: Option<&ApiError>) {
        // Only the name of a topic that exists has a bounded length.
        let Some(id) = id.filter(|_| self.topic(topic).is_ok()) else { return };
        let mut ended = self.ended_exports.lock().await;
        if ended.len() >= KEPT_ENDS {
            ended.pop_front();
        }
        ended.push_back((topic.to_owned(), id, failure.map(|why| why.sentence.clone())));
    }

    async fn export(
        self: &Arc<Self>,
        topic: &str,
        partition: Option<i32>,
        from: Start,
        rows: Rows,
        asked: Asked,
        caller: &Caller,
    ) -> ApiResult {
        let permit = Arc::clone(&self.exports).try_acquire_owned();
        let permit = permit.map_err(|_| ApiError::unavailable("Two exports run already. Wait until one has ended."))?;
        let mut view = Vec::new();
        for (index, part) in self.parts(topic, partition)? {
            let log = self.broker.reader().readable_with_acknowledged(part).await?;
            whole_bounds(&log.published)?;
            view.push(Left {
                index,
                part,
                offsets: self.offsets_in_view(&from, &rows, index, &log).await?,
                open: None,
            });
        }
        let (extension, kind, heading) = match asked.format {
            Format::JsonLines => ("jsonl", "application/jsonl", ""),
            Format::Csv => ("csv", "text/csv; charset=utf-8", csv::HEADING),
        };
        let (sender, pieces) = mpsc::channel(1);
        let export = Export {
            console: Arc::clone(self),
            runtime: Handle::current(),
            topic: topic.to_owned(),
            search: RecordSearch::new(&rows.filter),
            unsearched: SortedMap::new(),
            rows,
            asked,
            text: heading.into(),
            pieces: sender,
            began: Instant::now(),
            waited: Duration::ZERO,
        };
        let caller = caller.clone();
        let name = topic.to_owned();
        let console = Arc::clone(self);
        #[expect(clippy::disallowed_methods, reason = "it ends with its connection, which ends with the broker")]
        tokio::spawn(async move {
            let failure = export.run(view, caller).await.err();
            if let Some(why) = &failure {
                tracing::warn!(topic = name, why = why.sentence, "an export of the console was not completed");
            }
            console.note_end(&name, asked.id, failure.as_ref()).await;
            drop(permit);
        });
        Ok(ApiReply::Export { file_name: format!("{topic}.{extension}"), kind, pieces })
    }
}

impl Export {
    async fn run(mut self, view: Vec<Left>, mut caller: Caller) -> Result<(), ApiError> {
        let console = Arc::clone(&self.console);
        for mut left in view {
            while !left.offsets.is_empty() && !self.pieces.is_closed() {
                let log = console.broker.reader().readable(left.part).await?;
                caller = caller.renewed(&console.broker)?;
                caller.needs_on_topic(Operation::Read, &self.topic)?;
                left.open = open_in(&console.broker, &log).await?;
                let worked;
                (worked, self, left) = console.blocking(move |_| (self.slice(&log, &mut left), self, left)).await?;
                sleep(worked? * PAUSE_FACTOR).await;
            }
        }
        if !self.unsearched.is_empty() && !self.asked.skips_unsearched {
            let gaps: Vec<_> = self.unsearched.iter().map(|(obstacle, count)| obstacle.describe(*count)).collect();
            return Err(ApiError::conflict(format!("The search is incomplete: {}.", gaps.join("; "))));
        }
        for piece in [Some(self.text.into()), None] {
            send(&self.pieces, piece).await?;
        }
        Ok(())
    }

    /// Writes the next batches, and returns how long it has worked. This function blocks.
    fn slice(&mut self, log: &ReadableLog, left: &mut Left) -> Result<Duration, ApiError> {
        let console = Arc::clone(&self.console);
        let mut decoder = SchemaDecoder::new(console.registry.as_ref(), REGISTRY_PATIENCE);
        self.began = Instant::now();
        self.waited = Duration::ZERO;
        left.offsets.start = left.offsets.start.max(whole_bounds(&log.published)?.log_start);
        while !left.offsets.is_empty() && self.began.elapsed() < SLICE {
            match self.write_batches(log, left, &mut decoder) {
                // The next slice has a new view of the log.
                Err(_) if log.was_compacted() || console.broker.log_start(left.part) > left.offsets.start => break,
                written => written?,
            }
        }
        Ok(self.worked(&decoder))
    }

    fn worked(&self, decoder: &SchemaDecoder) -> Duration {
        self.began.elapsed().saturating_sub(self.waited + decoder.waited())
    }

    fn write_batches(
        &mut self,
        log: &ReadableLog,
        left: &mut Left,
        decoder: &mut SchemaDecoder,
    ) -> Result<(), ApiError> {
        let broker = Arc::clone(&self.console.broker);
        let max_bytes = self.console.scans.max_decompressed_bytes;
        let heads = broker.reader().batch_heads(log, &left.offsets, HEADS)?;
        let end = heads.last().map_or(left.offsets.end, |last| last.header.next_offset());
        let aborted = broker.reader().aborted_in(log, &(left.offsets.start..end))?;
        if log.was_compacted() {
            return Err(Refusal::OffsetOutOfRange.into());
        }
        for head in heads {
            let header = head.header;
            let abort = aborted.iter().find(|txn| head.is_among(std::slice::from_ref(txn)));
            let is_wanted = self.rows.producer.is_none_or(|id| id == header.producer_id);
            if is_wanted && !header.is_control() && !(abort.is_some() && self.rows.only_committed) {
                let unread = |why| unreadable(left.index, header.base_offset, why);
                header.size().filter(|size| *size <= max_bytes).ok_or_else(|| unread(RecordsError::OverBudget))?;
                let batch = broker.reader().read_batch(log, &header)?;
                let aborted = abort.map(|txn| RecordTxn {
                    producer_id: txn.producer_id,
                    first_offset: Some(txn.first_offset),
                    marker_offset: Some(txn.last_offset),
                    state: RecordTxnState::Aborted,
                });
                let transaction = aborted.or_else(|| left.undecided(&header, log.published.last_stable));
                self.write_records(&BatchContents::of(&batch, max_bytes).map_err(unread)?, transaction, left, decoder)?;
            }
            left.offsets.start = header.next_offset();
            if self.began.elapsed() >= SLICE {
                return Ok(());
            }
        }
        left.offsets.start = end;
        Ok(())
    }

    fn write_records(
        &mut self,
        batch: &BatchContents<'_>,
        transaction: Option<RecordTxn>,
        left: &mut Left,
        decoder: &mut SchemaDecoder,
    ) -> Result<(), ApiError> {
        let state = transaction.map_or(RecordTxnState::Committed, |transaction| transaction.state);
        for record in batch.records() {
            let record = record.map_err(|why| unreadable(left.index, left.offsets.start, why))?;
            let Some(shown) = left.offsets.contains(&record.offset).then(|| decoder.show(&self.topic, &record)) else {
                continue;
            };
            let verdict = self.search.decide(&shown).map_err(ApiError::unavailable)?;
            if let SearchVerdict::Unsearched(obstacle) = verdict {
                *self.unsearched.entry(obstacle).or_default() += 1;
            }
            match self.asked.format {
                _ if verdict != SearchVerdict::Match => {}
                Format::Csv => csv::write(left.index, &shown, state, &mut self.text),
                Format::JsonLines => {
                    json_line::write(&self.topic, left.index, &shown, transaction.as_ref(), &mut self.text)
                        .map_err(ApiError::internal)?;
                    self.text.push(b'\n');
                }
            }
            left.offsets.start = record.offset + 1;
            if self.text.len() >= PIECE_BYTES {
                let began = Instant::now();
                let piece = std::mem::take(&mut self.text).into();
                // The rest must not follow a piece that is lost.
                let sent = self.runtime.block_on(send(&self.pieces, Some(piece)));
                sent.inspect_err(|_| self.pieces = mpsc::channel(1).0)?;
                self.waited += began.elapsed();
            }
            self.pause_within_batch(decoder)?;
        }
        Ok(())
    }

    /// Ending the slice instead would mean decompressing the batch again.
    fn pause_within_batch(&mut self, decoder: &SchemaDecoder) -> Result<(), ApiError> {
        let worked = self.worked(decoder);
        if worked >= SLICE {
            let closed = async { timeout(worked * PAUSE_FACTOR, self.pieces.closed()).await.is_ok() };
            if self.runtime.block_on(closed) {
                return Err(ApiError::unavailable("The client has left."));
            }
            self.waited += self.worked(decoder);
        }
        Ok(())
    }
}

async fn send(pieces: &Sender<Piece>, piece: Piece) -> Result<(), ApiError> {
    pieces.send_timeout(piece, SEND_TIMEOUT).await.map_err(|_| ApiError::unavailable("The client has stopped reading."))
}

fn unreadable(partition: i32, offset: Offset, why: RecordsError) -> ApiError {
    let flaw = if why == RecordsError::OverBudget { "is too large for the console" } else { "cannot be decompressed" };
    ApiError::conflict(format!("The batch at offset {offset} of partition {partition} {flaw}. Use oncelog consume."))
}
