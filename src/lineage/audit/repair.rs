//! Gives the inputs whose results are missing, as copies that can be sent again.

use std::ops::ControlFlow;

use oncelog_client::codes::{GROUP_AUTHORIZATION_FAILED, GROUP_ID_NOT_FOUND};
use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::SortedSet;
use oncelog_payload::{ShownRecord, json_line};

use super::balance::{Balance, RecordRole, Tally};
use super::counting::CountedSides;
use super::partitions::{AuditSide, AuditedPartition, COPY_HEADER};
use super::report::AuditReport;
use super::tallies::{SortedTallies, TallySorter};
use super::{AuditQuestion, GroupAudit};
use crate::reader::{LineageReader, PartitionScan};
use crate::{LineageCaller, LineageError};

/// A new fetch is cheaper than reading on for this many offsets.
const FAR_OFFSETS: i64 = 10_000;

/// What became of the missing inputs.
#[derive(Debug, Default)]
pub struct RepairCounts {
    pub printed: u64,
    /// Their copies are on their way, so another would be processed too.
    pub waiting: u64,
    /// Their ids repeat, or their records have other ids too, so a copy could repeat a result.
    pub ambiguous: u64,
    /// The group's other result topics, in which a copy may get a second result.
    pub other_topics: Vec<String>,
}

/// Which missing inputs may be printed.
#[derive(Debug, Clone, Copy)]
pub struct RepairScope<'a> {
    /// Copies go to one topic. Without it, only one may have missing inputs.
    pub topic: Option<&'a str>,
    /// Every group that reads the topic gets the copies.
    pub allows_other_groups: bool,
}

/// Passes each copy to `print` as a line of JSON, until it breaks.
pub async fn missing_inputs(
    reader: &mut LineageReader,
    question: &AuditQuestion<'_>,
    caller: &LineageCaller<'_>,
    scope: RepairScope<'_>,
    print: &mut dyn FnMut(&[u8]) -> ControlFlow<()>,
) -> Result<(AuditReport, RepairCounts), LineageError> {
    let refuse = |why: String| Err(LineageError::Unanswerable(why));
    let mut audit = GroupAudit::open(reader, question, caller).await?;
    let matching = &audit.matching().map_err(LineageError::Unanswerable)?;
    let mut sides = audit.count(matching).await?;
    let report = audit.report_counts(matching, &mut sides).await?;
    let written =
        audit.past.topics.iter().filter(|(name, topic)| topic.written.is_used && !audit.rule.results.contains(name));
    let mut counts =
        RepairCounts { other_topics: written.map(|(name, _)| name.clone()).collect(), ..Default::default() };
    let mut places = TallySorter::new(&reader.limits);
    let names: Vec<_> = sides.partitions.iter().map(|one| one.name.topic.clone()).collect();
    let mut topics = SortedSet::new();
    sides.each_id(&mut |id, balance| {
        match (balance, &id.input_places[..]) {
            (Balance::Missing(_), _) if id.waiting_copies > 0 => counts.waiting += 1,
            (Balance::Missing(_), [input @ Tally { role: RecordRole::Input, .. }]) => {
                let topic = names.get(input.partition).filter(|name| scope.topic.is_none_or(|it| *it == ***name));
                topics.extend(topic.map(|name| &**name));
                topic.map_or(Ok(()), |_| places.add(&[], *input))?;
            }
            (Balance::Missing(count), _) => counts.ambiguous += count,
            (_, _) => {}
        }
        Ok(())
    })?;
    let topic = match Vec::from_iter(topics)[..] {
        _ if scope.topic.is_some_and(|topic| !names.iter().any(|name| **name == *topic)) => {
            return refuse("--missing names no input topic".into());
        }
        [] => return Ok((report, counts)),
        [topic] => topic,
        ref several => return refuse(format!("copies go to one topic: give --missing=TOPIC for each of {several:?}")),
    };
    let is_unread =
        |one: &&AuditedPartition| one.side == AuditSide::Inputs && (one.held_by.is_some() || one.unread.is_some());
    if let Some(why) = sides.partitions.iter().filter(is_unread).find_map(|one| one.doubt(&matching.input, true)) {
        return refuse(format!("a copy may be on its way already. {}", why.trim_end_matches('.')));
    }
    if !scope.allows_other_groups
        && let others @ [_, ..] = &other_readers(reader, &question.group, topic).await?[..]
    {
        return refuse(format!(
            "every group that reads {topic} gets the copies, so these would process them a second time: {others:?}. \
             Give --allow-other-groups if that does no harm"
        ));
    }
    counts.printed = print_copies(reader, &sides, &mut places.finish()?, print).await?;
    Ok((report, counts))
}

/// A group that has not reached the original gets both too.
async fn other_readers(reader: &mut LineageReader, own: &str, topic: &str) -> Result<Vec<String>, ClientError> {
    let mut others = Vec::new();
    let (sharing, consuming): (Vec<_>, Vec<_>) = reader
        .cluster
        .groups()
        .await?
        .into_iter()
        .filter(|group| group.name != own)
        .partition(|group| group.kind == "share");
    let committed = reader.cluster.all_committed_of(&consuming).await.into_iter();
    let mut read: Vec<Result<Vec<PartitionName>, ClientError>> =
        committed.map(|all| Ok(all?.into_keys().collect())).collect();
    for group in &sharing {
        read.push(reader.cluster.start_offsets(&group.name).await.map(|all| all.into_keys().collect()));
    }
    for (group, parts) in consuming.into_iter().chain(sharing).zip(read) {
        let may_read = match parts {
            Err(failure) if failure.code() == Some(GROUP_ID_NOT_FOUND) => false,
            Err(failure) if failure.code() == Some(GROUP_AUTHORIZATION_FAILED) => true,
            parts => parts?.iter().any(|part| *part.topic == *topic),
        };
        others.extend(may_read.then_some(group.name));
    }
    others.sort();
    Ok(others)
}

async fn print_copies(
    reader: &mut LineageReader,
    sides: &CountedSides,
    places: &mut SortedTallies,
    print: &mut dyn FnMut(&[u8]) -> ControlFlow<()>,
) -> Result<u64, LineageError> {
    let mut next = || places.next().map(|place| place.map(|(_, tally)| tally));
    let mut wanted = next();
    let mut printed = 0;
    let mut line = Vec::new();
    while let Ok(Some(first)) = wanted
        && let Some(input) = sides.partitions.get(first.partition)
    {
        let mut visit = |_: &_, shown: &ShownRecord<'_>| {
            let offset = shown.record.offset;
            let is_near = |tally: &Tally| {
                tally.partition == first.partition && (offset..offset + FAR_OFFSETS).contains(&tally.offset)
            };
            match wanted {
                Ok(Some(tally)) if is_near(&tally) && tally.offset == offset => {
                    let original = format!("{}:{}:{offset}", input.topic_id, input.name.index);
                    line.clear();
                    let written = json_line::write_copy(
                        &input.name.topic,
                        input.name.index,
                        shown.record,
                        (COPY_HEADER, &original),
                        &mut line,
                    );
                    line.push(b'\n');
                    wanted = written
                        .map_err(Into::into)
                        .and_then(|()| if print(&line).is_break() { Ok(None) } else { next() });
                    printed += 1;
                    ControlFlow::Continue(())
                }
                Ok(Some(tally)) if is_near(&tally) => ControlFlow::Continue(()),
                Ok(_) | Err(_) => ControlFlow::Break(()),
            }
        };
        reader.scan(&mut PartitionScan::new(&input.name, first.offset..input.log.end, &[]), &mut visit).await?;
        if matches!(wanted, Ok(Some(still)) if still == first) {
            return Err(LineageError::Unanswerable(format!("{} can no longer be read", input.location(first.offset))));
        }
    }
    wanted?;
    Ok(printed)
}
