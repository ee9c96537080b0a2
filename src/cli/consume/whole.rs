//! `oncelog consume --whole-transactions`: prints each committed transaction as one line, in the order of the decisions.
//!
//! It follows the history, and fetches each entry's ranges uncommitted, so no open transaction holds it up. A line is printed
//! whole or not at all.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;

use oncelog_client::history::{HistoryError, HistoryReader, OffsetSpanReader, ReadProgress, WantedOffsets};
use oncelog_client::{ClusterClient, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::SortedMap;
use oncelog_engine::history::{self, GapReason, HistoryEntry, HistoryRecord, OffsetSpan, RecordedOutcome};

use super::output::{ConsumeStop, Line, MAX_LINE_BYTES, Output};
use super::printer::{FETCH_WAIT, is_output_closed};
use super::{Consume, Start};
use crate::broker::explain;
use crate::table::warn;

/// The limit on the fetched records that are kept for later transactions.
const KEPT_BYTES: usize = 64 << 20;
/// Lines are printed together until their batches have this size, because each printing changes threads.
const GATHERED_BYTES: usize = 256 << 10;

/// The present id of each selected topic.
type Topics = SortedMap<String, String>;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct WholeReader<'a> {
    args: &'a Consume,
    cluster: ClusterClient,
    topics: Topics,
    spans: OffsetSpanReader,
    /// How many more lines may be printed.
    remaining: u64,
    /// Whether a transaction that has lost records is passed over. Only a fetch shows what compaction has removed.
    may_skip: bool,
    has_skipped: bool,
    /// The transaction whose records an open one holds back.
    held: Option<(i64, Box<HistoryEntry>)>,
}

impl From<HistoryError> for ConsumeStop {
    fn from(failure: HistoryError) -> Self {
        Self::Incomplete(failure.to_string())
    }
}

impl<'a> WholeReader<'a> {
    pub(super) async fn open(args: &'a Consume) -> Result<Self, String> {
        let mut cluster = args.broker.connect_as(history::READER_CLIENT_ID, args.broker.timeout).await?;
        let mut topics = Topics::new();
        for name in std::iter::once(&*args.topic).chain(args.more_topics.iter().map(String::as_str)) {
            let id = cluster.topic_id(name).await.map_err(|failure| explain("topic", name, &failure))?;
            topics.insert(name.to_owned(), id);
        }
        Ok(Self {
            args,
            cluster,
            topics,
            spans: OffsetSpanReader::new(KEPT_BYTES),
            remaining: args.max_records.unwrap_or(u64::MAX),
            may_skip: args.start() == Start::Lookup(OffsetSpec::Start),
            has_skipped: false,
            held: None,
        })
    }

    pub(super) async fn run(mut self, output: Output) -> Result<(), String> {
        match self.print_all(output).await {
            Err(ConsumeStop::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            printed => printed.map_err(|stop| stop.to_string()),
        }
    }

    async fn print_all(&mut self, mut output: Output) -> Result<(), ConsumeStop> {
        let mut history = self.await_history().await?;
        self.start(&mut history).await?;
        loop {
            let mut lines = Vec::new();
            let gathered = self.gather(&mut history, &mut lines).await;
            let too_large;
            (output, too_large) = output.print_lines(lines).await.map_err(io::Error::other)?;
            if let Some(number) = too_large? {
                return Err(too_large_for_a_line(number));
            }
            if gathered?.is_break() {
                return Ok(());
            }
        }
    }

    /// Adds the lines that need no waiting, and says whether more may follow.
    async fn gather(
        &mut self,
        history: &mut HistoryReader,
        lines: &mut Vec<Line>,
    ) -> Result<ControlFlow<()>, ConsumeStop> {
        let end = if self.args.follow { i64::MAX } else { history.numbers().end };
        let mut bytes = 0;
        while self.remaining > 0 {
            if bytes >= GATHERED_BYTES || (!lines.is_empty() && history.ahead().next().is_none()) {
                return Ok(ControlFlow::Continue(()));
            }
            let was_held = self.held.is_some();
            let next = match self.held.take() {
                Some((number, entry)) => Some((number, HistoryRecord::Entry(entry))),
                None => history.poll(&mut self.cluster, end).await?,
            };
            let (number, entry) = match next {
                Some((number, HistoryRecord::Entry(entry))) if is_selected(&self.topics, &entry) => (number, entry),
                Some((_, HistoryRecord::Entry(_) | HistoryRecord::Moved(_) | HistoryRecord::Fenced(_))) => continue,
                Some((number, HistoryRecord::Gap(gap))) => {
                    return Err(ConsumeStop::Incomplete(format!(
                        "the history has a gap at number {number}, because {}; --from {} continues after it",
                        gap.explanation(),
                        history.position()
                    )));
                }
                None if history.position() >= end => {
                    history.check_complete(&mut self.cluster).await?;
                    break;
                }
                None if is_output_closed() => break,
                None => {
                    history.check_on(&mut self.cluster).await?;
                    continue;
                }
            };
            match self.fetch_line(number, &entry, history).await? {
                Ok(line) => {
                    bytes += line.batches.iter().map(|(_, batch)| batch.len()).sum::<usize>();
                    lines.push(line);
                    self.may_skip = false;
                    self.remaining -= 1;
                }
                Err((ReadProgress::Open, part)) => {
                    if !was_held {
                        warn(&format!(
                            "waiting for an open transaction, because the topic {} has isolation.level=read_committed",
                            part.topic
                        ));
                    }
                    self.held = Some((number, entry));
                    return Ok(ControlFlow::Continue(()));
                }
                Err(_) if self.may_skip && number < history.numbers().end => {
                    if !std::mem::replace(&mut self.has_skipped, true) {
                        warn(&format!(
                            "transaction {number} has lost records; starting at the first whole one after it"
                        ));
                    }
                }
                Err((_, part)) => {
                    return Err(unprintable(number, &format!("has lost records in {}-{}", part.topic, part.index)));
                }
            }
        }
        Ok(ControlFlow::Break(()))
    }

    async fn await_history(&mut self) -> Result<HistoryReader, HistoryError> {
        let mut has_warned = false;
        loop {
            match HistoryReader::open(&mut self.cluster).await {
                Err(absent @ HistoryError::Absent) if self.args.follow => {
                    if !std::mem::replace(&mut has_warned, true) {
                        warn(&format!("{absent}; waiting for it"));
                    }
                    tokio::time::sleep(FETCH_WAIT).await;
                }
                opened => return opened,
            }
        }
    }

    async fn start(&mut self, history: &mut HistoryReader) -> Result<(), ConsumeStop> {
        let all = history.numbers();
        match self.args.start() {
            Start::Lookup(OffsetSpec::Start) => {
                let oldest = self.oldest_whole(history).await?;
                history.seek(oldest);
            }
            Start::Lookup(OffsetSpec::End) => history.seek(all.end),
            Start::Lookup(OffsetSpec::Since(unix_ms)) => {
                let number = history.number_at(&mut self.cluster, unix_ms).await?;
                if number == all.start && number > 0 {
                    return Err(ConsumeStop::Incomplete(format!(
                        "the history may not go back to that time; --from {number} starts at its oldest entry"
                    )));
                }
                // The gap for dropped records has the time of the first of them.
                if number > all.start {
                    history.seek(number - 1);
                    if let Some((_, HistoryRecord::Gap(gap @ GapReason::NoSpace))) =
                        history.next(&mut self.cluster, number).await?
                    {
                        return Err(ConsumeStop::Incomplete(format!(
                            "that time may lie in a gap, because {}; --from {number} continues after it",
                            gap.explanation()
                        )));
                    }
                }
                history.seek(number);
            }
            Start::Offset(number) if (all.start..=all.end).contains(&number) => history.resume(number),
            Start::Offset(number) => {
                return Err(ConsumeStop::Incomplete(format!(
                    "the history has no number {number}: it starts at {} and ends at {}",
                    all.start, all.end
                )));
            }
            Start::BeforeEnd(_) | Start::Tail(_) => {
                return Err(ConsumeStop::Incomplete(
                    "with --whole-transactions, --from takes a number, a time, beginning or end".to_owned(),
                ));
            }
        }
        Ok(())
    }

    /// Returns the number after the last gap, and after the last transaction whose records are deleted.
    async fn oldest_whole(&mut self, history: &mut HistoryReader) -> Result<i64, ConsumeStop> {
        let mut parts = Vec::new();
        for name in self.topics.keys() {
            parts.extend(self.cluster.topic(name).await?.parts());
        }
        let starts = self.cluster.offsets(&parts, Isolation::ReadUncommitted, OffsetSpec::Start).await?;
        let starts: SortedMap<(&str, i32), i64> =
            starts.iter().map(|(part, start)| ((&*part.topic, part.index), *start)).collect();
        let mut oldest = history.position();
        let end = history.numbers().end;
        while let Some((_, record)) = history.next(&mut self.cluster, end).await? {
            let is_whole = match &record {
                HistoryRecord::Gap(_) => false,
                HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) => true,
                HistoryRecord::Entry(entry) if entry.outcome == RecordedOutcome::Aborted => true,
                HistoryRecord::Entry(entry) => written(&self.topics, entry).all(|(topic, span)| {
                    self.topics.get(topic).is_some_and(|id| entry.means(topic, id))
                        && span.first >= starts.get(&(topic, span.partition)).copied()
                }),
            };
            if !is_whole {
                oldest = history.position();
            }
        }
        if oldest > 0 {
            warn(&format!(
                "starting at number {oldest}, because earlier transactions have left the history, lie before a gap, or \
                 have lost records"
            ));
        }
        Ok(oldest)
    }

    /// Returns the line, or the partition that does not give all its records.
    async fn fetch_line(
        &mut self,
        number: i64,
        entry: &HistoryEntry,
        history: &HistoryReader,
    ) -> Result<Result<Line, (ReadProgress, PartitionName)>, ConsumeStop> {
        if entry.cut {
            return Err(unprintable(number, "has too many partitions for the history"));
        }
        let topics = &self.topics;
        if let Some((topic, span)) = written(topics, entry).find(|(_, span)| span.first.and(span.end).is_none()) {
            return Ok(Err((ReadProgress::Gone, PartitionName::new(topic, span.partition))));
        }
        let is_wanted = |wanted: &WantedOffsets<'_>| topics.contains_key(wanted.topic);
        let own: Vec<WantedOffsets<'_>> = WantedOffsets::written(entry).filter(is_wanted).collect();
        let mut batches = Vec::new();
        let mut bytes = 0;
        for (index, wanted) in own.iter().enumerate() {
            let later = history
                .ahead()
                .filter(|entry| entry.outcome == RecordedOutcome::Committed)
                .flat_map(WantedOffsets::written);
            let upcoming = own.iter().skip(index + 1).cloned().chain(later.filter(is_wanted));
            let part = PartitionName::new(wanted.topic, wanted.partition);
            let mut take = |batch: &Bytes| {
                bytes += batch.len();
                // A slice would keep the whole response in memory.
                batches.push((part.clone(), Bytes::copy_from_slice(batch)));
                if bytes > MAX_LINE_BYTES { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            match self.spans.read(&mut self.cluster, wanted, upcoming, &mut take).await? {
                ReadProgress::End => {}
                ReadProgress::Stopped => return Err(too_large_for_a_line(number)),
                reached
                @ (ReadProgress::Gone | ReadProgress::Compacted | ReadProgress::Hidden | ReadProgress::Open) => {
                    return Ok(Err((reached, part)));
                }
            }
        }
        Ok(Ok(Line { number, id: entry.id.clone(), ended_unix_ms: entry.ended_unix_ms, batches }))
    }
}

/// An entry that is cut may have written to any topic.
fn is_selected(topics: &Topics, entry: &HistoryEntry) -> bool {
    entry.outcome == RecordedOutcome::Committed && (entry.cut || written(topics, entry).next().is_some())
}

/// Iterates over what the entry has written to the selected topics.
fn written<'e>(topics: &'e Topics, entry: &'e HistoryEntry) -> impl Iterator<Item = (&'e str, &'e OffsetSpan)> {
    let selected = entry.wrote.iter().filter(|(topic, _)| topics.contains_key(*topic));
    selected.flat_map(|(topic, spans)| spans.iter().map(|span| (topic.as_str(), span)))
}

fn too_large_for_a_line(number: i64) -> ConsumeStop {
    unprintable(number, &format!("is too large for one line of {} MiB", MAX_LINE_BYTES >> 20))
}

fn unprintable(number: i64, why: &str) -> ConsumeStop {
    ConsumeStop::Incomplete(format!("transaction {number} {why}; --from {} continues after it", number + 1))
}
