//! Finds where a record came from. The history is searched once for each step back.

use std::ops::Range;

use oncelog_client::history::{HistoryError, HistoryReader};
use oncelog_engine::RecordLocation;
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::{HistoryEntry, HistoryRecord};

use super::narrow::{Basis, narrow};
use super::{Hop, Item, LEAD_MS, Outcome, Side, Tree, Way, item_at};
use crate::reader::Reader;
use crate::{Asker, Failure};

struct Search<'a> {
    reader: &'a mut Reader,
    asker: &'a Asker<'a>,
    tree: Tree,
}

pub async fn back(reader: &mut Reader, place: &RecordLocation, asker: &Asker<'_>) -> Result<Way, Failure> {
    let tree = Tree::new(item_at(reader, place).await?);
    let mut history = match HistoryReader::open(&mut reader.cluster).await {
        Err(HistoryError::Absent) => None,
        opened => Some(opened?),
    };
    let mut search = Search { reader, asker, tree };
    let mut searched = 0;
    while searched < search.tree.nodes.len() {
        let level = search.tree.nodes.iter().enumerate().skip(searched).map(|(at, node)| (at, node.item.clone()));
        let mut sought: Vec<(usize, Item)> = level.filter(|(_, item)| item.writer.is_some()).collect();
        searched = search.tree.nodes.len();
        let earliest_ms = sought.iter().filter_map(|(_, item)| item.timestamp_unix_ms).min();
        if let Some((history, earliest_ms)) = history.as_mut().zip(earliest_ms) {
            let all = history.numbers();
            let middle =
                history.number_at(&mut search.reader.cluster, earliest_ms.saturating_sub(LEAD_MS).max(0)).await?;
            for numbers in [middle..all.end, all.start..middle] {
                search.scan(history, numbers, &mut sought).await?;
            }
        }
    }
    for node in search.tree.nodes.iter_mut().filter(|node| node.hops.is_empty()) {
        let why = match (node.item.timestamp_unix_ms, node.item.writer) {
            (None, _) => "its writer is not known",
            (_, None) => "it was sent outside a transaction, so its way begins here",
            (_, Some(_)) => "its transaction is not on record: it is older than the history, or in a gap",
        };
        node.end = Some(why.to_owned());
    }
    Ok(search.tree.into_way())
}

impl Search<'_> {
    /// Takes each record whose writer it finds off `sought`.
    async fn scan(
        &mut self,
        history: &mut HistoryReader,
        numbers: Range<i64>,
        sought: &mut Vec<(usize, Item)>,
    ) -> Result<(), Failure> {
        history.seek(numbers.start);
        while !sought.is_empty()
            && let Some((number, record)) = history.next(&mut self.reader.cluster, numbers.end).await?
        {
            self.asker.tell(number, &numbers);
            let HistoryRecord::Entry(entry) = record else { continue };
            let is_written = |(_, item): &mut (usize, Item)| {
                item.writer == Some(entry.producer()) && item.is_in(&entry.wrote, &entry)
            };
            for (at, item) in sought.extract_if(.., is_written) {
                self.add_hops(at, &item, number, &entry).await?;
            }
        }
        Ok(())
    }

    async fn add_hops(&mut self, at: usize, item: &Item, number: i64, entry: &HistoryEntry) -> Result<(), Failure> {
        if entry.read.is_empty() {
            let hop = Hop::new(None, Outcome::Committed, "it had no input, so the way begins here");
            self.tree.add(at, hop.in_transaction(number, entry, self.asker), Vec::new());
            return Ok(());
        }
        let results = Side::results(self.reader, entry).await?;
        for (group, spans) in &entry.read {
            let (hop, picked) = if (self.asker.sees)(ResourceType::Group, group) {
                let inputs = Side::inputs(self.reader, entry, spans).await?;
                let (basis, picked) = match narrow(&item.seen, &results, &inputs) {
                    (Basis::Alone | Basis::Range, all) if all.len() == 1 && inputs.lack.is_none() => {
                        (Basis::Alone, all)
                    }
                    (Basis::Trace | Basis::Key, picked) if picked.is_empty() => (Basis::Range, inputs.items),
                    (Basis::Alone, all) => (Basis::Range, all),
                    narrowed => narrowed,
                };
                let (outcome, why) = match inputs.lack.filter(|_| basis == Basis::Range) {
                    Some(lack) => (Outcome::Unverified, format!("records of its input {}", lack.predicate())),
                    None => (Outcome::Committed, basis.words().to_owned()),
                };
                (Hop::new(Some(group), outcome, why), picked)
            } else {
                (Hop::new(None, Outcome::Unverified, "its input is that of a group that you may not see"), Vec::new())
            };
            self.tree.add(at, hop.in_transaction(number, entry, self.asker), picked);
        }
        Ok(())
    }
}
