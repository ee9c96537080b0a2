//! Finds the rule that fits a sample of the latest records. It is only a suggestion, because the sample may have the fault.

use std::ops::{ControlFlow, Range};

use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::{Offset, SortedMap, SortedSet};
use oncelog_payload::{IdSource, RecordPart, ShownRecord};

use super::GroupAudit;
use super::partitions::{AuditSide, AuditedPartition};
use super::report::SuggestedRule;
use super::rule::{AuditRule, ExpectedResults, IdMatch, quoted};
use super::tallies::shortened;
use crate::reader::{LineageReader, PartitionScan};

/// The sample of results reaches further back, so that it has those of the sampled inputs.
const INPUT_OFFSETS: i64 = 400;
const RESULT_OFFSETS: i64 = 4_000;
const SAMPLED_TOPICS: usize = 8;
const MAX_SOURCES: usize = 64;

/// The ids that some records have in each source, in the order in which the sources are preferred.
#[derive(Default)]
pub(super) struct RecordSample {
    records: usize,
    bytes: usize,
    sources: Vec<(IdSource, RecordsById)>,
}

type RecordsById = SortedMap<Vec<u8>, Vec<usize>>;

impl RecordSample {
    pub(super) fn add(&mut self, shown: &ShownRecord<'_>) {
        for offered in IdSource::offered_by(shown) {
            if self.sources.len() < MAX_SOURCES && self.sources.iter().all(|(source, _)| *source != offered) {
                self.sources.push((offered, SortedMap::new()));
            }
        }
        for (source, ids) in &mut self.sources {
            source.visit(shown, &mut |id| {
                const ENTRY_BYTES: usize = 200;
                self.bytes += ENTRY_BYTES;
                ids.entry(shortened(id).into_owned()).or_default().push(self.records);
            });
        }
        self.records += 1;
    }

    /// Stops when the sample has its share of the memory.
    pub(super) async fn read(
        &mut self,
        reader: &mut LineageReader,
        mut scan: PartitionScan<'_>,
    ) -> Result<(), ClientError> {
        let max_bytes = reader.limits.memory_bytes / 4;
        let mut visit = |_: &_, shown: &ShownRecord<'_>| {
            if self.bytes > max_bytes {
                return ControlFlow::Break(());
            }
            self.add(shown);
            ControlFlow::Continue(())
        };
        reader.scan(&mut scan, &mut visit).await.map(drop)
    }

    pub(super) fn ids(&self, wanted: &IdSource) -> impl Iterator<Item = (&Vec<u8>, &Vec<usize>)> {
        self.sources.iter().filter(move |(source, _)| source == wanted).flat_map(|(_, ids)| ids)
    }

    /// Returns the sources that have the most ids in common. One value that all records share identifies nothing.
    pub(super) fn best_match(&self, results: &Self) -> Option<IdMatch> {
        let mut best = None;
        for ((input, input_ids), (result, result_ids)) in
            self.sources.iter().flat_map(|one| results.sources.iter().map(move |other| (one, other)))
        {
            let shared = input_ids.keys().filter(|id| result_ids.contains_key(*id)).count();
            let fits = shared * 2 >= input_ids.len().min(result_ids.len())
                && shared >= self.records.min(results.records).clamp(1, 2);
            let is_id = *input == IdSource::Key || input.to_string().to_lowercase().ends_with("id");
            let score = (shared, input == result, is_id);
            if fits && best.as_ref().is_none_or(|(best, _)| score > *best) {
                best = Some((score, IdMatch { input: input.clone(), result: result.clone() }));
            }
        }
        best.map(|(_, matching)| matching)
    }

    /// Returns the `FIELD=VALUE` that all these records have, and nearly no others.
    fn condition_of(&self, records: &SortedSet<usize>) -> Option<(String, usize)> {
        let fields = self.sources.iter().filter(|(source, _)| matches!(source, IdSource::Field(_)));
        let all = fields.flat_map(|(source, ids)| ids.iter().map(move |(value, having)| (source, value, having)));
        let fitting = all.filter(|(_, _, having)| {
            having.len() < self.records
                && records.len() * 10 >= having.len() * 8
                && records.iter().all(|record| having.contains(record))
        });
        let (IdSource::Field(path), value, having) = fitting.min_by_key(|(_, _, having)| having.len())? else {
            return None;
        };
        Some((format!("{path}={}", String::from_utf8_lossy(value)), having.len()))
    }
}

pub(super) fn decoding_scan(part: &PartitionName, offsets: Range<Offset>) -> PartitionScan<'static> {
    PartitionScan::new(part, offsets, &[RecordPart::Key, RecordPart::Value])
}

/// A rule, and the sampled inputs that have a result by it.
struct Fit {
    rule: AuditRule,
    paired: SortedSet<usize>,
}

impl Fit {
    fn of(inputs: &RecordSample, results: &RecordSample, topic: &str) -> Option<Self> {
        let matching = inputs.best_match(results)?;
        let counts: SortedMap<&Vec<u8>, usize> =
            results.ids(&matching.result).map(|(id, records)| (id, records.len())).collect();
        let shared: Vec<_> =
            inputs.ids(&matching.input).filter_map(|(id, records)| Some((records, *counts.get(id)?))).collect();
        // The samples have different sizes, so only the counts of ids with one input can be compared.
        let single = shared.iter().filter(|(records, count)| records.len() == 1 && *count == 1).count();
        let expect = if single * 2 > shared.len() { ExpectedResults::One } else { ExpectedResults::Some };
        let paired = shared.iter().flat_map(|(records, _)| records.iter().copied()).collect();
        let rule =
            AuditRule { matching: Some(matching), results: vec![topic.to_owned()], expect, ..AuditRule::default() };
        Some(Self { rule, paired })
    }
}

impl GroupAudit<'_> {
    async fn sample<'a>(
        &mut self,
        partitions: impl Iterator<Item = &'a AuditedPartition> + Clone,
        offsets: i64,
    ) -> Result<RecordSample, ClientError> {
        let each = (offsets / partitions.clone().fold(0, |count, _| count + 1).max(1)).max(offsets / 100);
        let mut sample = RecordSample::default();
        for one in partitions.filter(|one| one.unread.is_none()) {
            let end = if one.side == AuditSide::Inputs { one.bounds.committed.min(one.log.end) } else { one.log.end };
            let first = one.unused.back_from(end, each).max(one.log.start);
            sample.read(self.reader, decoding_scan(&one.name, first..end)).await?;
        }
        Ok(sample)
    }

    pub(super) async fn suggest(&mut self, inputs: &[AuditedPartition]) -> Result<Vec<SuggestedRule>, ClientError> {
        let inputs = self.sample(inputs.iter(), INPUT_OFFSETS).await?;
        self.rule.results.truncate(SAMPLED_TOPICS);
        let results = self.open_side(AuditSide::Results, self.patience()).await?;
        let mut fits: Vec<Fit> = Vec::new();
        for topic in self.rule.results.clone() {
            let sample = self.sample(results.iter().filter(|one| *one.name.topic == topic), RESULT_OFFSETS).await?;
            let Some(fit) = Fit::of(&inputs, &sample, &topic) else { continue };
            // A dead-letter topic has the inputs that another topic lacks.
            let is_complement = |other: &&mut Fit| {
                other.rule.matching == fit.rule.matching
                    && other.paired.intersection(&fit.paired).next().is_none()
                    && (other.paired.len() + fit.paired.len()) * 10 >= inputs.records * 9
            };
            match fits.iter_mut().find(is_complement) {
                Some(other) => {
                    other.rule.results.push(topic);
                    other.paired.extend(fit.paired);
                }
                None => fits.push(fit),
            }
        }
        let suggestion = |Fit { mut rule, paired }: Fit| {
            let mut due = inputs.records;
            if let Some((Ok(condition), having)) =
                inputs.condition_of(&paired).map(|(text, having)| (text.parse(), having))
            {
                rule.conditions.push(condition);
                due = having;
            } else if paired.len() * 2 < due && rule.expect == ExpectedResults::One {
                rule.expect = ExpectedResults::AtMostOne;
            }
            rule.inputs.clone_from(&self.question.rule.inputs);
            let command = format!("oncelog group audit {} {rule}", quoted(&self.question.group));
            let fit = format!("{} of {due} sampled inputs have a result by it", paired.len());
            SuggestedRule { command, flags: rule.flags(), fit }
        };
        Ok(fits.into_iter().map(suggestion).collect())
    }
}
