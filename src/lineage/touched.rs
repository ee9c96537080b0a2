//! Selects transactions from the history, and gives their inputs or their results.

use std::ops::{ControlFlow, Range};

use oncelog_client::history::{HistoryReader, WantedOffsets};
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::history::{HistoryEntry, HistoryRecord, RecordedOutcome, TopicSpans};

use crate::reader::{Reader, unnamed_results};
use crate::{Asker, Failure};

/// A transaction must match every part.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    pub id: Option<String>,
    pub prefix: String,
    pub client: Option<String>,
    pub outcome: Option<RecordedOutcome>,
    pub group: Option<String>,
    /// It must have read or written this topic.
    pub topic: Option<String>,
    pub since_ms: Option<i64>,
    pub until_ms: Option<i64>,
    pub first_number: Option<i64>,
    pub last_number: Option<i64>,
}

impl Selection {
    /// An entry that is cut may have any group and topic. The caller keeps to [`Self::numbers`].
    pub fn matches(&self, entry: &HistoryEntry) -> bool {
        let has_group = |group: &String| entry.read.contains_key(group) || entry.moved.contains_key(group);
        let has_topic = |topic: &String| entry.read.values().chain([&entry.wrote]).any(|it| it.contains_key(topic));
        self.matches_id(&entry.id)
            && (self.client.is_none() || self.client == entry.client)
            && self.outcome.is_none_or(|outcome| outcome == entry.outcome)
            && self.matches_time(entry.ended_unix_ms)
            && (entry.cut || self.group.as_ref().is_none_or(has_group) && self.topic.as_ref().is_none_or(has_topic))
    }

    pub fn matches_id(&self, id: &str) -> bool {
        self.id.as_ref().is_none_or(|wanted| wanted == id) && id.starts_with(&self.prefix)
    }

    pub fn matches_time(&self, unix_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| since <= unix_ms) && self.until_ms.is_none_or(|until| unix_ms <= until)
    }

    pub fn matches_offsets(&self, group: &str, offsets: &TopicSpans) -> bool {
        self.group.as_ref().is_none_or(|wanted| wanted == group)
            && self.topic.as_ref().is_none_or(|topic| offsets.contains_key(topic))
    }

    /// Returns those of these numbers that are selected.
    pub fn numbers(&self, all: Range<i64>) -> Range<i64> {
        let end = self.last_number.map_or(all.end, |last| all.end.min(last.saturating_add(1)));
        let start = self.first_number.map_or(all.start, |first| all.start.max(first));
        start.min(end)..end
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Touched {
    Inputs,
    Results,
}

/// Gets the records of the selected transactions, and what is to be said about them.
pub trait Taker {
    fn take(&mut self, entry: &HistoryEntry, range: &WantedOffsets<'_>, record: &StoredRecord<'_>) -> ControlFlow<()>;
    /// The records are not all that were selected, or may be more.
    fn doubt(&mut self, sentence: &str);
}

/// Returns the entry's ranges of the selected group and topic. An input without a start is taken from 0.
fn ranges<'a>(entry: &'a HistoryEntry, selection: &Selection, touched: Touched) -> Vec<WantedOffsets<'a>> {
    let mut all: Vec<WantedOffsets<'a>> =
        WantedOffsets::written(entry).filter(|_| touched == Touched::Results).collect();
    let is_read =
        |(group, spans): &(&String, &TopicSpans)| touched == Touched::Inputs && selection.matches_offsets(group, spans);
    for (topic, spans) in entry.read.iter().filter(is_read).flat_map(|(_, spans)| spans) {
        let topic_id = entry.topic_ids.get(topic).map_or("", String::as_str);
        all.extend(spans.iter().map(|span| {
            let offsets = span.first.unwrap_or(0)..span.end.unwrap_or(0);
            WantedOffsets { topic, topic_id, partition: span.partition, offsets, writer: None }
        }));
    }
    all.retain(|range| selection.topic.as_ref().is_none_or(|topic| topic == range.topic));
    all
}

/// Passes the records to `taker` in the order of their transactions.
pub async fn records(
    reader: &mut Reader,
    selection: &Selection,
    touched: Touched,
    taker: &mut dyn Taker,
    asker: &Asker<'_>,
) -> Result<(), Failure> {
    let mut history = HistoryReader::open(&mut reader.cluster).await?;
    let all = history.numbers();
    let mut numbers = selection.numbers(all.clone());
    if let Some(since_ms) = selection.since_ms {
        numbers.start = numbers.start.max(history.number_at(&mut reader.cluster, since_ms.max(0)).await?);
    }
    if let Some(until_ms) = selection.until_ms {
        numbers.end = numbers.end.min(history.number_at(&mut reader.cluster, until_ms.saturating_add(1).max(0)).await?);
    }
    if all.start > 0 && numbers.start <= all.start && selection.first_number < Some(all.start) {
        taker.doubt(&format!("the history no longer has the transactions before number {}", all.start));
    }
    history.seek(numbers.start.max(all.start));
    while let Some((number, record)) = history.next(&mut reader.cluster, numbers.end).await? {
        asker.tell(number, &numbers);
        match record {
            HistoryRecord::Entry(entry) if selection.matches(&entry) => {
                let source = Selected { number, entry: &entry, selection, touched };
                if source.pass_on(reader, &history, taker).await?.is_break() {
                    return Ok(());
                }
            }
            HistoryRecord::Gap(gap) => {
                taker.doubt(&format!("transactions may be missing at number {number}, because {}", gap.explanation()));
            }
            HistoryRecord::Entry(_) | HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) => {}
        }
    }
    if numbers.end == all.end {
        history.check_complete(&mut reader.cluster).await?;
    }
    Ok(())
}

struct Selected<'a> {
    number: i64,
    entry: &'a HistoryEntry,
    selection: &'a Selection,
    touched: Touched,
}

impl Selected<'_> {
    async fn pass_on(
        &self,
        reader: &mut Reader,
        history: &HistoryReader,
        taker: &mut dyn Taker,
    ) -> Result<ControlFlow<()>, Failure> {
        let &Self { number, entry, selection, touched } = self;
        if entry.cut || touched == Touched::Results && unnamed_results(entry).is_some() {
            taker.doubt(&format!("the entry of transaction {number} does not name all its records"));
        }
        for range in ranges(entry, selection, touched) {
            let next = std::iter::once(entry).chain(history.ahead().filter(|entry| selection.matches(entry)));
            let upcoming = next.flat_map(|entry| ranges(entry, selection, touched));
            let mut flow = ControlFlow::Continue(());
            let missing = reader
                .read(&range, upcoming, &mut |_, record| {
                    flow = taker.take(entry, &range, record);
                    flow
                })
                .await?;
            if flow.is_break() {
                return Ok(flow);
            }
            let place = || format!("{}-{}", range.topic, range.partition);
            let mut spans = entry.read.values().filter_map(|spans| spans.get(range.topic)).flatten();
            if touched == Touched::Inputs && spans.any(|span| span.partition == range.partition && span.first.is_none())
            {
                taker.doubt(&format!(
                    "transaction {number} has no known start in {}, so the records are those from the partition's beginning",
                    place()
                ));
            } else if let Some((_, lack)) = missing {
                taker.doubt(&format!("records of transaction {number} in {} {}", place(), lack.predicate()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
