//! Checks that a service has repeated one aborted transaction, by the rule that the aborted results bear out.
//!
//! Only the ids of those results are judged. That a later input has no result may be the work of a filter.

use std::ops::Range;

use oncelog_client::history::WantedOffsets;
use oncelog_client::{Isolation, PartitionName};
use oncelog_engine::history::{HistoryEntry, HistoryRecord, RecordedOutcome};
use oncelog_engine::{Offset, SortedMap, SortedSet};

use super::balance::Balance;
use super::report::AuditFinding;
use super::rule::AuditRule;
use super::suggest::{RecordSample, decoding_scan};
use super::{AuditQuestion, GroupAudit};
use crate::reader::LineageReader;
use crate::{LineageCaller, LineageError};

/// How many inputs before a refused offset are compared with the aborted results.
const SAMPLED_OFFSETS: i64 = 2_000;

/// The transaction that the probe has made a group abort.
pub struct ChaosAbort {
    pub group: String,
    pub transactional_id: String,
    /// A time at which it was open.
    pub unix_ms: i64,
    /// The offsets that it would have passed.
    pub inputs: Vec<(PartitionName, Range<Offset>)>,
}

/// Returns the flags of the rule, and the aborted inputs that it finds lost or repeated. It is `None` if the aborted results
/// are gone or bear out no rule, or the group's topics are deleted.
pub async fn audit_probed(
    reader: &mut LineageReader,
    abort: &ChaosAbort,
) -> Result<Option<(String, Vec<AuditFinding>)>, LineageError> {
    let mut inputs = RecordSample::default();
    for (part, offsets) in &abort.inputs {
        if reader.topic(&part.topic).await?.is_err() {
            return Ok(None);
        }
        inputs.read(reader, decoding_scan(part, offsets.start.max(offsets.end - SAMPLED_OFFSETS)..offsets.end)).await?;
    }
    let Some(entry) = find_abort(reader, abort).await? else { return Ok(None) };
    let mut aborted = RecordSample::default();
    for WantedOffsets { topic, partition, offsets, .. } in WantedOffsets::written(&entry) {
        if reader.topic(topic).await?.is_err() {
            return Ok(None);
        }
        let part = PartitionName::new(topic, partition);
        let mut scan = decoding_scan(&part, offsets);
        scan.isolation = Isolation::ReadUncommitted;
        scan.writer = Some(entry.producer());
        aborted.read(reader, scan).await?;
    }
    let Some(matching) = inputs.best_match(&aborted) else { return Ok(None) };
    let ids: SortedMap<&Vec<u8>, usize> = aborted.ids(&matching.result).map(|(id, all)| (id, all.len())).collect();
    // A summary of the batch can have the id of one input too.
    let shared = inputs.ids(&matching.input).filter(|(id, _)| ids.contains_key(id)).count();
    if shared < 2 || shared * 2 <= inputs.ids(&matching.input).count() {
        return Ok(None);
    }

    // The second try may end in another topic, such as one for dead letters.
    let topics =
        abort.inputs.iter().map(|(part, _)| part.topic.to_string()).collect::<SortedSet<_>>().into_iter().collect();
    let question =
        AuditQuestion::new(&abort.group, AuditRule { inputs: topics, within_ms: Some(0), ..AuditRule::default() });
    let mut audit = GroupAudit::open(reader, &question, &LineageCaller::QUIET).await?;
    let written = audit.past.topics.iter().filter(|(_, topic)| topic.written.is_used).map(|(name, _)| name);
    let results: SortedSet<&String> =
        written.chain(entry.wrote.keys()).filter(|name| !question.rule.inputs.contains(name)).collect();
    audit.rule.results = results.into_iter().cloned().collect();
    audit.rule.matching = Some(matching.clone());
    let mut sides = audit.count(&matching).await?;
    if sides.window.since_ms.is_some() || sides.partitions.iter().any(|one| one.is_obscure()) {
        return Ok(None);
    }
    let mut judged = Vec::new();
    // An extra result is a duplicate only if the other inputs have one each.
    let (mut other_ids, mut other_extras) = (0, 0);
    sides.each_id(&mut |counts, balance| {
        let is_extra = counts.results.all > counts.inputs.all;
        let aborted = ids.get(&counts.id).map_or(0, |count| *count as u64);
        if aborted == 0 {
            other_ids += u64::from(counts.passed > 0);
            other_extras += u64::from(is_extra);
        } else if counts.passed > 0 && counts.results.all == 0 {
            judged.push((counts.clone(), Balance::Missing(counts.passed)));
        } else if matches!(balance, Balance::Extra(_)) && counts.inputs.all > 0 && counts.results.all > aborted {
            judged.push((counts.clone(), balance));
        }
        Ok(())
    })?;
    judged.retain(|(_, balance)| !matches!(balance, Balance::Extra(_)) || other_ids > 0 && other_extras == 0);
    let mut findings: Vec<_> = judged.iter().filter_map(|(counts, balance)| sides.finding(counts, *balance)).collect();
    // A program may abort an input itself, and skip it on purpose. The probe's abort names no input.
    let own_aborts = audit.explain(&mut findings).await?;
    let findings = (0..).zip(findings).filter(|(index, _)| !own_aborts.contains(index)).map(|(_, finding)| finding);
    Ok(Some((AuditRule { within_ms: None, ..audit.rule }.to_string(), findings.collect())))
}

async fn find_abort(reader: &mut LineageReader, abort: &ChaosAbort) -> Result<Option<HistoryEntry>, LineageError> {
    let Some(mut history) = reader.history().await? else { return Ok(None) };
    history.seek(history.number_at(&mut reader.cluster, abort.unix_ms).await?);
    while let Some((_, record)) = history.next(&mut reader.cluster, history.numbers().end).await? {
        if let HistoryRecord::Entry(entry) = record
            && (&entry.id, entry.outcome) == (&abort.transactional_id, RecordedOutcome::Aborted)
        {
            return Ok(Some(*entry).filter(|entry| entry.began_unix_ms <= abort.unix_ms));
        }
    }
    Ok(None)
}
