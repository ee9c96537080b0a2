//! Feeds the history and the records that it names to the pure [`Audit`].

use std::ops::{ControlFlow, Range};

use oncelog_client::history::{HistoryError, HistoryReader, WantedOffsets};
use oncelog_client::{ClientError, Isolation, OffsetSpec, PartitionName};
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::HistoryRecord;
use oncelog_engine::{Offset, SortedMap, SortedSet};

use crate::marks::{Lack, Mark, Matching, Output, Records, Results, Seen};
use crate::reader::{Reader, unnamed_results};
use crate::verdicts::{Audit, Bounds, Extent, Read, Report, Scope, Source, Step};
use crate::{Asker, Failure};

/// Records are read from this long before the audited time, because an abort there may have lost input in it.
const LEAD_MS: i64 = 15 * 60_000;

#[derive(Debug, Clone)]
pub struct Question {
    pub group: String,
    pub since_unix_ms: Option<i64>,
    pub until_unix_ms: Option<i64>,
    pub declared: Option<Matching>,
}

pub async fn audit(reader: &mut Reader, question: &Question, asker: &Asker<'_>) -> Result<Report, Failure> {
    // The history that is opened afterwards has every move that led to these offsets.
    let committed = reader.cluster.all_committed(&question.group).await?;
    let mut history = match HistoryReader::open(&mut reader.cluster).await {
        Err(HistoryError::Absent) => None,
        opened => Some(opened?),
    };
    let mut scope = Scope {
        group: question.group.clone(),
        declared: question.declared.clone(),
        is_whole: true,
        since: None,
        reads_from: 0,
        window: reader.max_records,
    };
    let mut gaps = Vec::new();
    let mut numbers = 0..0;
    let mut is_at_end = true;
    if let Some(history) = &history {
        numbers = history.numbers();
        scope.is_whole = numbers.start == 0;
        if let Some(since_ms) = question.since_unix_ms {
            scope.since = Some(history.number_at(&mut reader.cluster, since_ms.max(0)).await?);
            scope.reads_from = history.number_at(&mut reader.cluster, since_ms.saturating_sub(LEAD_MS).max(0)).await?;
            if !scope.is_whole && scope.since == Some(numbers.start) {
                gaps.push("The history does not go back to the beginning of the audited time.".to_owned());
            }
        }
        if let Some(until_ms) = question.until_unix_ms {
            let end = history.number_at(&mut reader.cluster, until_ms.saturating_add(1).max(0)).await?;
            is_at_end = end >= numbers.end;
            numbers.end = numbers.end.min(end);
        }
    }
    let mut audit = Audit::new(scope);
    if let Some(history) = &mut history {
        while let Some((number, record)) = history.next(&mut reader.cluster, numbers.end).await? {
            asker.tell(number, &numbers);
            for mut step in audit.steps(number, record) {
                fill(reader, &mut step, question, Some(history)).await?;
                audit.apply(step);
            }
        }
        match history.check_complete(&mut reader.cluster).await {
            Err(cut @ (HistoryError::Off(_) | HistoryError::Behind(_))) => {
                gaps.extend(is_at_end.then(|| format!("The latest transactions are not known: {cut}.")));
            }
            checked => checked?,
        }
    }
    let names = audit.topics().into_values().chain(committed.keys().map(|part| part.topic.to_string()));
    let names: SortedSet<String> = names.collect();
    if names.is_empty() {
        return Err(Failure::Unknown(format!(
            "the group {:?} has no offsets, and none in the history",
            question.group
        )));
    }
    let mut step = audit.last_steps(&bounds(reader, &names, &committed).await?, is_at_end);
    fill(reader, &mut step, question, None).await?;
    audit.apply(step);
    if let Some(history) = history.as_mut().filter(|_| audit.needs_recall()) {
        recall(reader, history, &mut audit, &numbers, asker).await?;
    }
    let mut report = audit.report(gaps);
    for row in &mut report.ranges {
        row.topic = row.topic.take().filter(|topic| (asker.sees)(ResourceType::Topic, topic));
    }
    Ok(report)
}

async fn recall(
    reader: &mut Reader,
    history: &mut HistoryReader,
    audit: &mut Audit,
    numbers: &Range<i64>,
    asker: &Asker<'_>,
) -> Result<(), Failure> {
    history.seek(numbers.start);
    while let Some((number, record)) = history.next(&mut reader.cluster, numbers.end).await? {
        asker.tell(number, numbers);
        if let HistoryRecord::Entry(entry) = record {
            audit.recall(&entry);
        }
    }
    Ok(())
}

async fn bounds(
    reader: &mut Reader,
    topics: &SortedSet<String>,
    committed: &SortedMap<PartitionName, Offset>,
) -> Result<Vec<Bounds>, ClientError> {
    let mut all = Vec::new();
    for topic in topics {
        let Some(topic_id) = reader.topic_id(topic).await? else { continue };
        let parts: Vec<PartitionName> = reader.cluster.topic(topic).await?.parts().collect();
        let starts = reader.cluster.readable_offsets(&parts, Isolation::ReadCommitted, OffsetSpec::Start).await?;
        let ends = reader.cluster.readable_offsets(&parts, Isolation::ReadCommitted, OffsetSpec::End).await?;
        all.extend(parts.iter().map(|part| Bounds {
            source: Source { topic: topic.clone(), topic_id: topic_id.clone(), partition: part.index },
            log: starts.get(part).zip(ends.get(part)).map_or(0..0, |(start, end)| *start..*end),
            committed: committed.get(part).copied(),
        }));
    }
    Ok(all)
}

async fn fill(
    reader: &mut Reader,
    Step { reads, entry, wants_results, results, .. }: &mut Step,
    Question { group, declared, .. }: &Question,
    history: Option<&HistoryReader>,
) -> Result<(), ClientError> {
    let upcoming = || {
        let ahead = history.into_iter().flat_map(HistoryReader::ahead).filter(|entry| entry.read.contains_key(group));
        let entries = entry.as_deref().into_iter().chain(ahead);
        entries.flat_map(|entry| WantedOffsets::read(entry, group).chain(WantedOffsets::written(entry)))
    };
    let mut room = reader.max_records;
    let count = reads.len();
    for (done, Read { source, offsets, extent, found, .. }) in reads.iter_mut().enumerate() {
        // A range from 0 may have no known start, and must leave room for the others.
        let most = if offsets.start == 0 { room / (count - done) } else { room };
        let first = match extent {
            Extent::Nothing => continue,
            Extent::FirstRecord => offsets.start,
            Extent::All => offsets.start.max(offsets.end.saturating_sub_unsigned(most as u64)),
        };
        let Source { topic, topic_id, partition } = &**source;
        let wanted =
            WantedOffsets { topic, topic_id, partition: *partition, offsets: first..offsets.end, writer: None };
        let mut seen: Vec<Seen> = Vec::new();
        let mut missing = reader
            .read_marks(&wanted, upcoming(), declared.as_ref(), &mut |marks| {
                seen.push(marks);
                if *extent == Extent::All { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
            .await?;
        // A read that stops does not say whether only markers lay before its record.
        if let Some(offset) = seen.first().map(|seen| seen.offset).filter(|_| *extent == Extent::FirstRecord) {
            let before = WantedOffsets { offsets: first..offset, ..wanted.clone() };
            if reader.read(&before, std::iter::empty(), &mut |_, _| ControlFlow::Continue(())).await?.is_none() {
                missing = Some((offset..offsets.end, Lack::TooMany));
            }
        }
        let lack = match missing {
            Some((missing, lack)) if first > offsets.start => Some((offsets.start..missing.end, lack)),
            None if first > offsets.start => Some((offsets.start..first, Lack::TooMany)),
            missing => missing,
        };
        room = room.saturating_sub(seen.len());
        *found = Records { seen, lack };
    }
    let Some(entry) = entry.as_deref().filter(|_| *wants_results) else { return Ok(()) };
    *results = Results { outputs: Vec::new(), lack: unnamed_results(entry) };
    let most = reader.max_records;
    for wanted in WantedOffsets::written(entry) {
        let topic = Mark::of(wanted.topic);
        let missing = reader
            .read_marks(&wanted, upcoming(), declared.as_ref(), &mut |seen| {
                if results.outputs.len() >= most {
                    return ControlFlow::Break(());
                }
                results.outputs.push(Output { topic, seen });
                ControlFlow::Continue(())
            })
            .await?;
        results.lack =
            results.lack.filter(|lack| *lack == Lack::Denied).or(missing.map(|(_, lack)| lack)).or(results.lack);
    }
    Ok(())
}
