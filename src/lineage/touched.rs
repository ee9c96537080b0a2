//! Selects transactions from the history, and gives their inputs or their results.

use std::ops::ControlFlow;

use oncelog_client::history::{HistoryReader, HistorySelection, WantedOffsets};
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::history::{HistoryEntry, HistoryRecord, TopicSpans};

use crate::reader::{LineageReader, UnreadCause};
use crate::{LineageCaller, LineageError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InputsOrResults {
    Inputs,
    Results,
}

/// Gets the records of the selected transactions, and what is to be said about them.
pub trait RecordTaker {
    fn take(&mut self, entry: &HistoryEntry, range: &WantedOffsets<'_>, record: &StoredRecord<'_>) -> ControlFlow<()>;
    /// The records are not all that were selected, or may be more.
    fn doubt(&mut self, sentence: &str);
}

/// Returns the entry's ranges of the selected group and topic. An input without a start is taken from 0.
fn ranges<'a>(
    entry: &'a HistoryEntry,
    selection: &HistorySelection,
    touched: InputsOrResults,
) -> Vec<WantedOffsets<'a>> {
    let mut all: Vec<WantedOffsets<'a>> =
        WantedOffsets::written(entry).filter(|_| touched == InputsOrResults::Results).collect();
    let is_read = |(group, spans): &(&String, &TopicSpans)| {
        touched == InputsOrResults::Inputs && selection.matches_offsets(group, spans)
    };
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
    reader: &mut LineageReader,
    selection: &HistorySelection,
    touched: InputsOrResults,
    taker: &mut dyn RecordTaker,
    caller: &LineageCaller<'_>,
) -> Result<(), LineageError> {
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
        caller.tell(number, &numbers);
        match record {
            HistoryRecord::Entry(entry) if selection.matches(&entry) => {
                if pass_on(reader, &history, (number, &entry), selection, touched, taker).await?.is_break() {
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

async fn pass_on(
    reader: &mut LineageReader,
    history: &HistoryReader,
    (number, entry): (i64, &HistoryEntry),
    selection: &HistorySelection,
    touched: InputsOrResults,
    taker: &mut dyn RecordTaker,
) -> Result<ControlFlow<()>, LineageError> {
    if entry.cut || touched == InputsOrResults::Results && UnreadCause::of_results(entry).is_some() {
        taker.doubt(&format!("the entry of transaction {number} does not name all its records"));
    }
    for range in ranges(entry, selection, touched) {
        let next = std::iter::once(entry).chain(history.ahead().filter(|entry| selection.matches(entry)));
        let upcoming = next.flat_map(|entry| ranges(entry, selection, touched));
        let mut flow = ControlFlow::Continue(());
        let mut visit = |_: &_, record: &StoredRecord<'_>| {
            flow = taker.take(entry, &range, record);
            flow
        };
        let missing = reader.read_span(&range, upcoming, &mut visit).await?;
        if flow.is_break() {
            return Ok(flow);
        }
        let place = || format!("{}-{}", range.topic, range.partition);
        let mut spans = entry.read.values().filter_map(|spans| spans.get(range.topic)).flatten();
        let lacks_start = spans.any(|span| span.partition == range.partition && span.first.is_none());
        if touched == InputsOrResults::Inputs && lacks_start {
            let effect = "the records are those from the partition's beginning";
            taker.doubt(&format!("transaction {number} has no known start in {}, so {effect}", place()));
        } else if let Some(cause) = missing {
            taker.doubt(&format!("records of transaction {number} in {} {}", place(), cause.predicate()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
