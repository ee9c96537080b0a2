//! Finds what became of a record. A result is read after its commit, so one pass over the history finds all hops.

use std::collections::VecDeque;

use oncelog_client::codes::GROUP_AUTHORIZATION_FAILED;
use oncelog_client::history::{HistoryError, HistoryReader};
use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::{
    HistoryEntry, HistoryRecord, OffsetMoveCause, OffsetMoveRecord, OffsetSpan, RecordedOutcome, TopicSpans,
};
use oncelog_engine::{Offset, SortedMap};

use super::narrow::{Basis, narrow};
use super::{Hop, Item, LEAD_MS, Outcome, Side, Tree, Way, item_at};
use crate::reader::Reader;
use crate::verdicts::Mover;
use crate::{Asker, Failure};

/// Aborts that have sent no offsets are kept for the next commit of their id.
const KEPT_ABORTS: usize = 256;

type Offsets = SortedMap<String, SortedMap<PartitionName, Offset>>;

struct Search<'a> {
    reader: &'a mut Reader,
    asker: &'a Asker<'a>,
    tree: Tree,
    aborts: VecDeque<(i64, Box<HistoryEntry>)>,
}

pub async fn forward(reader: &mut Reader, place: &RecordLocation, asker: &Asker<'_>) -> Result<Way, Failure> {
    let item = item_at(reader, place).await?;
    // The history that is opened afterwards has every move that led to these offsets.
    let mut offsets = Offsets::new();
    for group in reader.cluster.groups().await?.into_iter().filter(|group| group.kind != "share") {
        // Describe on the cluster lists every group, also those that the user may not describe.
        if !(asker.sees)(ResourceType::Group, &group.name) {
            continue;
        }
        match reader.cluster.all_committed(&group.name).await {
            Err(failure) if failure.code() == Some(GROUP_AUTHORIZATION_FAILED) => {}
            committed => {
                offsets.insert(group.name.clone(), committed?);
            }
        }
    }
    let mut search = Search { reader, asker, tree: Tree::new(item.clone()), aborts: VecDeque::new() };
    let mut history = match HistoryReader::open(&mut search.reader.cluster).await {
        Err(HistoryError::Absent) => {
            search.add_ends(&offsets);
            return Ok(search.tree.into_way());
        }
        opened => opened?,
    };
    let lead_ms = item.timestamp_unix_ms.map_or(0, |ms| ms.saturating_sub(LEAD_MS).max(0));
    let first = history.number_at(&mut search.reader.cluster, lead_ms).await?;
    let oldest = history.numbers().start;
    search.scan(&mut history, first).await?;
    if !search.add_ends(&offsets) && first > oldest {
        search.tree = Tree::new(item);
        search.aborts.clear();
        search.scan(&mut history, oldest).await?;
        search.add_ends(&offsets);
    }
    match history.check_complete(&mut search.reader.cluster).await {
        Err(cut @ (HistoryError::Off(_) | HistoryError::Behind(_))) => {
            search.tree.note(format!("The latest transactions are not known: {cut}."));
        }
        checked => checked?,
    }
    Ok(search.tree.into_way())
}

impl Search<'_> {
    async fn scan(&mut self, history: &mut HistoryReader, first: i64) -> Result<(), Failure> {
        let numbers = first..history.numbers().end;
        history.seek(first);
        while let Some((number, record)) = history.next(&mut self.reader.cluster, numbers.end).await? {
            self.asker.tell(number, &numbers);
            match record {
                HistoryRecord::Entry(entry) if entry.cut => {
                    self.tree.note(format!("The entry of transaction {number} is cut."))
                }
                HistoryRecord::Entry(entry) if entry.read.is_empty() && entry.outcome == RecordedOutcome::Aborted => {
                    self.aborts.drain(..self.aborts.len().saturating_sub(KEPT_ABORTS));
                    self.aborts.push_back((number, entry));
                }
                HistoryRecord::Entry(entry) => self.take_entry(number, &entry).await?,
                HistoryRecord::Moved(moved) => self.take_moved(&moved),
                HistoryRecord::Gap(gap) => self.tree.note_gap(number, gap),
                HistoryRecord::Fenced(_) => {}
            }
        }
        Ok(())
    }

    async fn take_entry(&mut self, number: i64, entry: &HistoryEntry) -> Result<(), ClientError> {
        let sees = self.asker.sees;
        for (group, spans) in entry.read.iter().filter(|(group, _)| sees(ResourceType::Group, group)) {
            let read = self.tree.nodes.iter().enumerate().filter(|(_, node)| node.item.is_in(spans, entry));
            for (at, item) in read.map(|(at, node)| (at, node.item.clone())).collect::<Vec<_>>() {
                let (hop, results) = self.hop(at, &item, entry, group, spans).await?;
                self.tree.add(at, hop.in_transaction(number, entry, self.asker), results);
            }
        }
        Ok(())
    }

    async fn hop(
        &mut self,
        at: usize,
        item: &Item,
        entry: &HistoryEntry,
        group: &str,
        spans: &TopicSpans,
    ) -> Result<(Hop, Vec<Item>), ClientError> {
        let ends = |outcome, why: &str| Ok((Hop::new(Some(group), outcome, why), Vec::new()));
        if entry.outcome == RecordedOutcome::Aborted {
            return ends(Outcome::Aborted, &aborted_by(entry));
        } else if entry.expired.get(group).is_some_and(|expired| item.is_in(expired, entry)) {
            return ends(Outcome::Unverified, "it was deleted before this commit, and may not have been read");
        }
        let inputs = Side::inputs(self.reader, entry, spans).await?;
        let results = Side::results(self.reader, entry).await?;
        let (basis, picked) = narrow(&item.seen, &inputs, &results);
        if !picked.is_empty() {
            let lack = results.lack.map(|lack| format!("; other results {}", lack.predicate())).unwrap_or_default();
            return Ok((Hop::new(Some(group), Outcome::Committed, format!("{}{lack}", basis.words())), picked));
        } else if let Some(lack) = results.lack {
            return ends(
                Outcome::Unverified,
                &format!("the transaction committed, but its results {}", lack.predicate()),
            );
        }
        let was_aborted = self.add_aborts(at, item, entry, group).await? || self.has_hop(at, group, Outcome::Aborted);
        let has_start =
            item.span_in(spans, entry.topic_ids.get(&item.source.topic)).is_some_and(|it| it.first.is_some());
        match basis {
            _ if !has_start && !was_aborted => ends(
                Outcome::Unverified,
                "it has no result in the group's first commit, and may lie before the group's start",
            ),
            Basis::Trace => ends(Outcome::NoResult, "the offset was committed, and no result has its trace id"),
            Basis::Key => ends(Outcome::NoResult, "the offset was committed, and no result has its key"),
            Basis::Alone | Basis::Range => ends(Outcome::NoResult, "the offset was committed, and nothing was written"),
        }
    }

    /// Adds the id's latest abort without offsets if that had a result of the record, and returns whether it had.
    async fn add_aborts(
        &mut self,
        at: usize,
        item: &Item,
        commit: &HistoryEntry,
        group: &str,
    ) -> Result<bool, ClientError> {
        let Some((number, abort)) = self.aborts.iter().rfind(|(_, abort)| abort.id == commit.id) else {
            return Ok(false);
        };
        let results = Side::results(self.reader, abort).await?;
        let (basis, _) = narrow(&item.seen, &Side::default(), &results);
        let is_named = matches!(basis, Basis::Trace | Basis::Key);
        if is_named {
            let hop = Hop::new(Some(group), Outcome::Aborted, aborted_by(abort));
            self.tree.add(at, hop.in_transaction(*number, abort, self.asker), Vec::new());
        }
        Ok(is_named)
    }

    fn has_hop(&self, at: usize, group: &str, outcome: Outcome) -> bool {
        let mut hops = self.tree.nodes.get(at).into_iter().flat_map(|node| &node.hops);
        hops.any(|(hop, _)| hop.group.as_deref() == Some(group) && hop.outcome == outcome)
    }

    fn take_moved(&mut self, moved: &OffsetMoveRecord) {
        if moved.moved == OffsetMoveCause::Start || !(self.asker.sees)(ResourceType::Group, &moved.group) {
            return;
        }
        let mut hops = Vec::new();
        for (at, node) in self.tree.nodes.iter().enumerate() {
            let span = node.item.span_in(&moved.offsets, moved.topic_ids.get(&node.item.source.topic));
            let Some(OffsetSpan { first, end: Some(end), .. }) = span else { continue };
            let offset = node.item.seen.offset;
            let (outcome, words) = match (first.is_some_and(|first| first > offset), end > offset) {
                (false, true) if moved.moved == OffsetMoveCause::Commit => (Outcome::Unverified, "passed by"),
                (false, true) => (Outcome::Skipped, "passed by"),
                (true, false) => (Outcome::MovedBack, "to be read again after"),
                (true, true) | (false, false) => continue,
            };
            hops.push((at, Hop::new(Some(&moved.group), outcome, format!("{words} {}", Mover::of(moved)))));
        }
        for (at, hop) in hops {
            self.tree.add(at, Hop { at_unix_ms: Some(moved.at_unix_ms), ..hop }, Vec::new());
        }
    }

    /// Adds the groups that have not reached a record, or have passed it off the record. Returns false if one has so passed
    /// the first.
    fn add_ends(&mut self, offsets: &Offsets) -> bool {
        let mut hops = Vec::new();
        for (at, node) in self.tree.nodes.iter().enumerate() {
            let part = PartitionName::new(&node.item.source.topic, node.item.source.partition);
            for (group, all) in offsets.iter().filter(|(_, all)| all.keys().any(|other| other.topic == part.topic)) {
                let own = node.hops.iter().filter(|(hop, _)| hop.group.as_ref() == Some(group));
                let last = own.map(|(hop, _)| hop.outcome).rfind(|outcome| *outcome != Outcome::Aborted);
                let (outcome, why) = match all.get(&part) {
                    _ if last.is_some_and(|last| last != Outcome::MovedBack) => continue,
                    Some(next) if *next > node.item.seen.offset => (
                        Outcome::Unverified,
                        "the group has passed it, but in no transaction that the history has".to_owned(),
                    ),
                    _ if node.item.timestamp_unix_ms.is_none() => {
                        (Outcome::Skipped, "deleted before the group had read it".to_owned())
                    }
                    Some(next) => (Outcome::Waiting, format!("the group stands at offset {next}")),
                    None => (Outcome::Waiting, "the group has no offset in this partition".to_owned()),
                };
                hops.push((at, Hop::new(Some(group), outcome, why)));
            }
        }
        let is_explained = !hops.iter().any(|(at, hop)| *at == 0 && hop.outcome == Outcome::Unverified);
        for (at, hop) in hops {
            self.tree.add(at, hop, Vec::new());
        }
        for node in self.tree.nodes.iter_mut().filter(|node| node.hops.is_empty()) {
            node.end = Some("no consumer group has offsets in this topic".to_owned());
        }
        is_explained
    }
}

fn aborted_by(entry: &HistoryEntry) -> String {
    entry.cause.map_or_else(String::new, |cause| format!("the cause was \"{}\"", cause.name()))
}
