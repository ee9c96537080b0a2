//! Finds where a record came from. The history is searched once for each step back.

use std::ops::Range;

use oncelog_client::history::{HistoryError, HistoryReader};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::{HistoryEntry, HistoryRecord, RecordedOutcome, TopicSpans};

use super::narrow::{InputMarks, left_out};
use super::{HopOutcome, LEAD_MS, RecordFacts, RecordTrace, TraceHop, TraceRule, TraceSearch, TransactionSide};
use crate::{LineageCaller, LineageError, LineageReader};

pub async fn back(
    reader: &mut LineageReader,
    place: &RecordLocation,
    rule: &TraceRule,
    caller: &LineageCaller<'_>,
) -> Result<RecordTrace, LineageError> {
    let mut search = TraceSearch::new(reader, place, rule, caller).await?;
    let mut history = match HistoryReader::open(&mut search.reader.cluster).await {
        Err(HistoryError::Absent) => None,
        opened => Some(opened?),
    };
    let mut searched = 0;
    while searched < search.nodes.len() {
        let level: Vec<_> = search.nodes.iter().map(|node| node.record.clone()).enumerate().skip(searched).collect();
        searched = search.nodes.len();
        let (mut sought, mut others): (Vec<_>, Vec<_>) =
            level.into_iter().partition(|(_, record)| record.writer.is_some());
        let earliest_ms = sought.iter().filter_map(|(_, record)| record.timestamp_unix_ms).min();
        if let Some((history, earliest_ms)) = history.as_mut().zip(earliest_ms) {
            let all = history.numbers();
            let middle =
                history.number_at(&mut search.reader.cluster, earliest_ms.saturating_sub(LEAD_MS).max(0)).await?;
            for numbers in [middle..all.end, all.start..middle] {
                search.find_writers(history, numbers, &mut sought).await?;
            }
        }
        // Without a transaction on record, only a rule can say whose result a record is.
        others.extend(sought);
        for (at, record) in
            others.iter().filter(|(_, record)| rule.rule.results.iter().any(|name| *name == *record.part.topic))
        {
            if let Some(group) = &rule.group
                && let Some((hop, inputs)) = search.hops_by_rule(group, record, false).await?.pop()
            {
                search.add(*at, hop, inputs.into_iter().filter(|input| !input.is(record)).collect());
            }
        }
    }
    for node in search.nodes.iter_mut().filter(|node| node.hops.is_empty()) {
        let why = match (node.record.timestamp_unix_ms, node.record.writer) {
            (None, _) => "its writer is not known",
            (_, None) => "it was sent outside a transaction, so its way begins here",
            (_, Some(_)) => "its transaction is not on record: it is still open, older than the history, or in a gap",
        };
        node.end = Some(why.to_owned());
    }
    Ok(search.finish())
}

impl TraceSearch<'_> {
    /// Takes each record whose writer it finds off `sought`.
    async fn find_writers(
        &mut self,
        history: &mut HistoryReader,
        numbers: Range<i64>,
        sought: &mut Vec<(usize, RecordFacts)>,
    ) -> Result<(), LineageError> {
        history.seek(numbers.start);
        while !sought.is_empty()
            && let Some((number, record)) = history.next(&mut self.reader.cluster, numbers.end).await?
        {
            self.caller.tell(number, &numbers);
            let HistoryRecord::Entry(entry) = record else { continue };
            for (at, result) in sought.extract_if(.., |(_, record)| record.is_written_by(&entry)) {
                let mut hops = Vec::new();
                for (group, spans) in entry.read.iter().filter(|_| entry.outcome == RecordedOutcome::Committed) {
                    hops.push(self.origin(&result, &entry, group, spans).await?);
                }
                let (outcome, why) = match entry.outcome {
                    RecordedOutcome::Committed => (HopOutcome::Committed, "it had no input, so the way begins here"),
                    RecordedOutcome::Aborted => (HopOutcome::Aborted, "the record is not committed"),
                };
                hops.extend(hops.is_empty().then(|| (TraceHop::new(None, outcome, why), Vec::new())));
                for (hop, inputs) in hops {
                    self.add(at, hop.in_transaction(number, &entry, self.caller), inputs);
                }
            }
        }
        Ok(())
    }

    async fn origin(
        &mut self,
        result: &RecordFacts,
        entry: &HistoryEntry,
        group: &str,
        spans: &TopicSpans,
    ) -> Result<(TraceHop, Vec<RecordFacts>), LineageError> {
        if !(self.caller.sees)(ResourceType::Group, group) {
            let why = "its input is that of a group that you may not see";
            return Ok((TraceHop::new(None, HopOutcome::Unverified, why), Vec::new()));
        } else if let Some(by_rule) = self.hops_by_rule(group, result, false).await?.pop() {
            return Ok(by_rule);
        }
        let TransactionSide { records, unread } = TransactionSide::inputs(self.reader, entry, spans).await?;
        let hop = |outcome, why: &str| TraceHop::new(Some(group), outcome, why);
        Ok(match (InputMarks::of(&records).input_of(result), unread) {
            (Some((mark, input)), _) => {
                let why = format!("the input {}{}", mark.words(), left_out(records.len() - 1, "other input"));
                (hop(HopOutcome::Committed, &why), vec![input.clone()])
            }
            (None, Some(cause)) => {
                (hop(HopOutcome::Unverified, &format!("records of its input {}", cause.predicate())), records)
            }
            (None, None) if records.is_empty() => {
                (hop(HopOutcome::Committed, "it passed no other record, so the way begins here"), records)
            }
            (None, None) => {
                let why = "no one input has its trace id or key; the same transaction passed these, which may not be its origin";
                (hop(HopOutcome::Passed, why), records)
            }
        })
    }
}
