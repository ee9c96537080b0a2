//! Finds what became of a record. A result is read after its commit, so one pass over the history finds all hops.

use std::collections::VecDeque;

use oncelog_client::codes::GROUP_AUTHORIZATION_FAILED;
use oncelog_client::history::{HistoryError, HistoryReader};
use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::{
    HistoryEntry, HistoryRecord, OffsetMoveCause, OffsetMoveRecord, OffsetSpan, RecordedOutcome, TopicSpans,
};
use oncelog_engine::{Offset, RecordLocation, SortedMap};

use super::narrow::{InputMarks, left_out};
use super::{HopOutcome, LEAD_MS, RecordFacts, RecordTrace, TraceHop, TraceRule, TraceSearch, TransactionSide};
use crate::{LineageCaller, LineageError, LineageReader, mover};

/// Aborts that have sent no offsets are kept for the next commit of their id.
const KEPT_ABORTS: usize = 256;
/// Up to this many groups are each asked for their rules. The list of those with configs needs a permission on the cluster.
const FEW_GROUPS: usize = 64;

struct ForwardSearch<'a> {
    search: TraceSearch<'a>,
    /// The offsets of each group.
    offsets: SortedMap<String, SortedMap<PartitionName, Offset>>,
    aborts: VecDeque<(i64, Box<HistoryEntry>)>,
    /// The nodes before this one have their hops by the rule.
    ruled: usize,
}

pub async fn forward(
    reader: &mut LineageReader,
    place: &RecordLocation,
    rule: &TraceRule,
    caller: &LineageCaller<'_>,
) -> Result<RecordTrace, LineageError> {
    let mut search = TraceSearch::new(reader, place, rule, caller).await?;
    // The history that is opened afterwards has every move that led to these offsets.
    let mut offsets = SortedMap::new();
    let mut groups = search.reader.cluster.groups().await?;
    // Describe on the cluster lists every group, also those that the user may not describe.
    groups.retain(|group| group.kind != "share" && (caller.sees)(ResourceType::Group, &group.name));
    let all = search.reader.cluster.all_committed_of(&groups).await;
    for (group, committed) in groups.into_iter().zip(all) {
        if !committed.as_ref().is_err_and(|failure| failure.code() == Some(GROUP_AUTHORIZATION_FAILED)) {
            offsets.insert(group.name, committed?);
        }
    }
    if let Some(group) = rule.group.as_ref().filter(|group| offsets.get(*group).is_none_or(SortedMap::is_empty)) {
        return Err(LineageError::Unanswerable(format!("the group {group:?} has no offsets")));
    }
    if offsets.len() > FEW_GROUPS {
        search.configured_groups = search.reader.cluster.configured_groups().await?.map(FromIterator::from_iter);
    }
    let mut forward = ForwardSearch { search, offsets, aborts: VecDeque::new(), ruled: 0 };
    let mut history = match HistoryReader::open(&mut forward.search.reader.cluster).await {
        Err(HistoryError::Absent) => {
            forward.apply_rule().await?;
            forward.add_ends();
            return Ok(forward.search.finish());
        }
        opened => opened?,
    };
    let written_ms = forward.search.nodes.first().and_then(|node| node.record.timestamp_unix_ms);
    let lead_ms = written_ms.map_or(0, |ms| ms.saturating_sub(LEAD_MS).max(0));
    let first = history.number_at(&mut forward.search.reader.cluster, lead_ms).await?;
    let oldest = history.numbers().start;
    forward.scan(&mut history, first).await?;
    if !forward.add_ends() && first > oldest {
        forward.search.nodes.truncate(1);
        forward.search.nodes.iter_mut().for_each(|node| node.hops.clear());
        forward.aborts.clear();
        forward.ruled = 0;
        forward.scan(&mut history, oldest).await?;
        forward.add_ends();
    }
    match history.check_complete(&mut forward.search.reader.cluster).await {
        Err(cut @ (HistoryError::Off(_) | HistoryError::Behind(_))) => {
            forward.search.note(format!("The latest transactions are not known: {cut}."));
        }
        checked => checked?,
    }
    Ok(forward.search.finish())
}

impl ForwardSearch<'_> {
    /// A result can come before its offset, so a rule's hops are added as soon as their record is known.
    async fn apply_rule(&mut self) -> Result<(), LineageError> {
        while let Some(record) = self.search.nodes.get(self.ruled).map(|node| node.record.clone()) {
            for (group, _) in self.offsets.iter().filter(|(_, all)| has_topic(all, &record.part)) {
                for (hop, results) in self.search.hops_by_rule(group, &record, true).await? {
                    let others = results.into_iter().filter(|result| !result.is(&record));
                    self.search.add(self.ruled, hop, others.collect());
                }
            }
            self.ruled += 1;
        }
        Ok(())
    }

    async fn scan(&mut self, history: &mut HistoryReader, first: i64) -> Result<(), LineageError> {
        let numbers = first..history.numbers().end;
        history.seek(first);
        self.apply_rule().await?;
        while let Some((number, record)) = history.next(&mut self.search.reader.cluster, numbers.end).await? {
            self.search.caller.tell(number, &numbers);
            match record {
                HistoryRecord::Entry(entry) if entry.cut => {
                    self.search.note(format!("The entry of transaction {number} is cut."))
                }
                HistoryRecord::Entry(entry) if entry.read.is_empty() && entry.outcome == RecordedOutcome::Aborted => {
                    self.aborts.drain(..self.aborts.len().saturating_sub(KEPT_ABORTS));
                    self.aborts.push_back((number, entry));
                }
                HistoryRecord::Entry(entry) => self.take_entry(number, &entry).await?,
                HistoryRecord::Moved(moved) => self.take_moved(&moved),
                HistoryRecord::Gap(gap) => {
                    self.search.note(format!("Entry {number} is a gap, because {}.", gap.explanation()))
                }
                HistoryRecord::Fenced(_) => {}
            }
        }
        Ok(())
    }

    async fn take_entry(&mut self, number: i64, entry: &HistoryEntry) -> Result<(), LineageError> {
        let caller = self.search.caller;
        let dated = |hop: TraceHop| hop.in_transaction(number, entry, caller);
        for (group, spans) in entry.read.iter().filter(|(group, _)| (caller.sees)(ResourceType::Group, group)) {
            let records = self.search.nodes.iter().map(|node| &node.record).enumerate();
            let read = records.filter(|(_, record)| record.is_in(spans, entry) && !record.is_written_by(entry));
            for (at, input) in read.map(|(at, record)| (at, record.clone())).collect::<Vec<_>>() {
                let hops = self.hops(at, &input, entry, group, spans).await?;
                let mut own = self.search.nodes.get_mut(at).into_iter().flat_map(|node| &mut node.hops);
                match own.find(|(hop, _)| hop.by_rule && hop.group.as_ref() == Some(group)) {
                    Some((by_rule, _)) if entry.outcome == RecordedOutcome::Committed => {
                        *by_rule = dated(by_rule.clone());
                    }
                    Some(_) | None => hops.into_iter().for_each(|(hop, to)| self.search.add(at, dated(hop), to)),
                }
            }
        }
        self.apply_rule().await
    }

    async fn hops(
        &mut self,
        at: usize,
        input: &RecordFacts,
        entry: &HistoryEntry,
        group: &str,
        spans: &TopicSpans,
    ) -> Result<Vec<(TraceHop, Vec<RecordFacts>)>, ClientError> {
        let hop = |outcome, why: &str, results| (TraceHop::new(Some(group), outcome, why), results);
        if entry.outcome == RecordedOutcome::Aborted {
            return Ok(vec![hop(HopOutcome::Aborted, &aborted_by(entry), Vec::new())]);
        } else if entry.expired.get(group).is_some_and(|expired| input.is_in(expired, entry)) {
            let why = "it was deleted before this commit, and may not have been read";
            return Ok(vec![hop(HopOutcome::Unverified, why, Vec::new())]);
        }
        let inputs = TransactionSide::inputs(self.search.reader, entry, spans).await?;
        let TransactionSide { records: results, unread } = TransactionSide::results(self.search.reader, entry).await?;
        let marks = InputMarks::of(&inputs.records);
        let shared = |result: &RecordFacts| marks.shared(input, result);
        let own: Vec<RecordFacts> = results.iter().filter(|result| shared(result).is_some()).cloned().collect();
        // Among several inputs, one that has results of its own has no claim to the rest.
        let has_claim = own.is_empty() || inputs.records.len() == 1;
        let rest: Vec<RecordFacts> =
            results.iter().filter(|result| has_claim && marks.input_of(result).is_none()).cloned().collect();
        let mut remark = left_out(results.len() - own.len() - rest.len(), "other result");
        remark.extend(unread.map(|cause| format!("; some of its results {}", cause.predicate())));
        let mut hops = Vec::new();
        if let Some(mark) = own.iter().filter_map(shared).min() {
            let why = format!("a result {}{}", mark.words(), std::mem::take(&mut remark));
            hops.push(hop(HopOutcome::Committed, &why, own));
        } else {
            self.add_abort(at, input, &marks, entry, group).await?;
        }
        let outcome = if unread.is_some() { HopOutcome::Unverified } else { HopOutcome::Passed };
        if !rest.is_empty() {
            let why = format!("these were written by the same transaction, and may belong to other input{remark}");
            hops.push(hop(outcome, &why, rest));
        } else if hops.is_empty() {
            hops.push(hop(outcome, &format!("the transaction wrote nothing with its trace id or key{remark}"), rest));
        }
        Ok(hops)
    }

    /// Adds the id's latest abort without offsets, if one of its results has a mark that only this input has.
    async fn add_abort(
        &mut self,
        at: usize,
        input: &RecordFacts,
        marks: &InputMarks<'_>,
        commit: &HistoryEntry,
        group: &str,
    ) -> Result<(), ClientError> {
        let is_candidate =
            |abort: &HistoryEntry| abort.id == commit.id && Some(abort.ended_unix_ms) >= input.timestamp_unix_ms;
        let Some((number, abort)) = self.aborts.iter().rfind(|(_, abort)| is_candidate(abort)) else { return Ok(()) };
        let results = TransactionSide::results(self.search.reader, abort).await?;
        if let Some(mark) = results.records.iter().find_map(|result| marks.shared(input, result)) {
            let why = format!("an aborted result {}; {}", mark.words(), aborted_by(abort));
            let hop = TraceHop::new(Some(group), HopOutcome::Aborted, why);
            self.search.add(at, hop.in_transaction(*number, abort, self.search.caller), Vec::new());
        }
        Ok(())
    }

    fn take_moved(&mut self, moved: &OffsetMoveRecord) {
        if moved.moved == OffsetMoveCause::Start || !(self.search.caller.sees)(ResourceType::Group, &moved.group) {
            return;
        }
        let mut hops = Vec::new();
        for (at, record) in self.search.nodes.iter().map(|node| &node.record).enumerate() {
            let span = record.span_in(&moved.offsets, moved.topic_ids.get(&*record.part.topic));
            let Some(OffsetSpan { first, end: Some(end), .. }) = span else { continue };
            let (outcome, words) = match (first.is_some_and(|first| first > record.offset), end > record.offset) {
                (false, true) if moved.moved == OffsetMoveCause::Commit => (HopOutcome::Unverified, "passed by"),
                (false, true) => (HopOutcome::Skipped, "passed by"),
                (true, false) => (HopOutcome::MovedBack, "to be read again after"),
                (true, true) | (false, false) => continue,
            };
            hops.push((at, TraceHop::new(Some(&moved.group), outcome, format!("{words} {}", mover(moved)))));
        }
        for (at, hop) in hops {
            self.search.add(at, TraceHop { at_unix_ms: Some(moved.at_unix_ms), ..hop }, Vec::new());
        }
    }

    /// Adds the groups that have not reached a record, or have passed it off the record. Returns false if one has so passed
    /// the first.
    fn add_ends(&mut self) -> bool {
        let mut hops = Vec::new();
        for (at, node) in self.search.nodes.iter().enumerate() {
            let part = &node.record.part;
            for (group, all) in self.offsets.iter().filter(|(_, all)| has_topic(all, part)) {
                let own = || node.hops.iter().map(|(hop, _)| hop).filter(|hop| hop.group.as_ref() == Some(group));
                let last = own().map(|hop| hop.outcome).rfind(|outcome| *outcome != HopOutcome::Aborted);
                let (outcome, why) = match all.get(part) {
                    _ if own().any(|hop| hop.by_rule) || last.is_some_and(|last| last != HopOutcome::MovedBack) => {
                        continue;
                    }
                    Some(next) if *next > node.record.offset => (
                        HopOutcome::Unverified,
                        "the group has passed it, but no transaction in the history has it as input".to_owned(),
                    ),
                    _ if node.record.timestamp_unix_ms.is_none() => {
                        (HopOutcome::Skipped, "deleted before the group had read it".to_owned())
                    }
                    Some(next) => (HopOutcome::Waiting, format!("the group stands at offset {next}")),
                    None => (HopOutcome::Waiting, "the group has no offset in this partition".to_owned()),
                };
                hops.push((at, TraceHop::new(Some(group), outcome, why)));
            }
        }
        let is_explained = !hops.iter().any(|(at, hop)| *at == 0 && hop.outcome == HopOutcome::Unverified);
        for (at, hop) in hops {
            self.search.add(at, hop, Vec::new());
        }
        for node in self.search.nodes.iter_mut().filter(|node| node.hops.is_empty()) {
            node.end = Some("no consumer group has offsets in this topic".to_owned());
        }
        is_explained
    }
}

fn has_topic(offsets: &SortedMap<PartitionName, Offset>, part: &PartitionName) -> bool {
    offsets.keys().any(|other| other.topic == part.topic)
}

fn aborted_by(entry: &HistoryEntry) -> String {
    entry.cause.map_or_else(String::new, |cause| format!("the cause was \"{}\"", cause.name()))
}
