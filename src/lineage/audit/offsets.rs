//! What the offsets alone show: input that was deleted before the group passed it, and what resets have skipped or repeated.

use std::ops::{ControlFlow, Range};

use oncelog_client::{ClientError, PartitionName};
use oncelog_engine::Offset;

use super::FindingVerdict;
use super::GroupAudit;
use super::partitions::AuditedPartition;
use super::report::AuditFinding;
use crate::instant;
use crate::reader::PartitionScan;

const RANGES_PER_PARTITION: usize = 32;

/// The ranges of one partition that the group has not processed once. It keeps the latest.
#[derive(Default)]
pub(super) struct OffsetLedger {
    ranges: Vec<NotedRange>,
    /// The offsets that the group is known to have passed.
    passed: Option<Range<Offset>>,
    /// The reset that has moved the group back, and its time, until the group has caught up.
    replay: Option<(String, i64)>,
}

#[derive(Clone)]
struct NotedRange {
    offsets: Range<Offset>,
    verdict: FindingVerdict,
    /// Completes the sentence "The offsets were".
    what: String,
    at_ms: i64,
    is_by_reset: bool,
}

fn without(range: &Range<Offset>, other: &Range<Offset>) -> impl Iterator<Item = Range<Offset>> + use<> {
    [range.start..range.end.min(other.start), range.start.max(other.end)..range.end]
        .into_iter()
        .filter(|it| !it.is_empty())
}

impl OffsetLedger {
    fn add(&mut self, offsets: Range<Offset>, verdict: FindingVerdict, what: String, at_ms: i64, is_by_reset: bool) {
        match self.ranges.last_mut() {
            _ if offsets.is_empty() => {}
            Some(last) if (last.offsets.end, &last.what) == (offsets.start, &what) => last.offsets.end = offsets.end,
            Some(_) | None => {
                self.ranges.drain(..(self.ranges.len() + 1).saturating_sub(RANGES_PER_PARTITION));
                self.ranges.push(NotedRange { offsets, verdict, what, at_ms, is_by_reset });
            }
        }
    }

    fn pass(&mut self, from: Offset, to: Offset) {
        self.passed = Some(self.passed.take().map_or(from..to, |passed| passed.start..passed.end.max(to)));
    }

    pub(super) fn note_expired(&mut self, offsets: Range<Offset>, at_ms: i64) {
        let what = format!("deleted before the commit at {}, and may not have been read", instant(at_ms));
        self.add(offsets, FindingVerdict::Unverified, what, at_ms, false);
    }

    /// A reset needs an empty group, so its next member reads from there. After any other move, a consumer may just go on.
    pub(super) fn note_reset(&mut self, from: Offset, to: Offset, by: String, at_ms: i64) {
        self.pass(from, from);
        if to < from {
            self.replay = Some((by, at_ms));
        } else {
            let new = self.passed.as_ref().map_or(from, |passed| passed.end)..to;
            self.add(new, FindingVerdict::Skipped, format!("passed by {by}"), at_ms, true);
            self.pass(from, to);
        }
    }

    pub(super) fn note_commit(&mut self, from: Option<Offset>, to: Option<Offset>) {
        let Some(to) = to else { return };
        // A first commit has read its last offset, and where it began is not known.
        let read = from.unwrap_or(to - 1)..to;
        if let Some(((by, at_ms), passed)) = self.replay.clone().zip(self.passed.clone()) {
            let mut again = Vec::from([read.start.max(passed.start)..to.min(passed.end); 1]);
            for noted in std::mem::take(&mut self.ranges) {
                if noted.verdict == FindingVerdict::Skipped {
                    again = again.iter().flat_map(|offsets| without(offsets, &noted.offsets)).collect();
                    self.ranges
                        .extend(without(&noted.offsets, &read).map(|offsets| NotedRange { offsets, ..noted.clone() }));
                } else {
                    self.ranges.push(noted);
                }
            }
            let unknown = read.start..to.min(passed.start);
            self.add(unknown, FindingVerdict::Unverified, format!("processed, perhaps again, after {by}"), at_ms, true);
            for offsets in again {
                self.add(offsets, FindingVerdict::Repeated, format!("processed again after {by}"), at_ms, true);
            }
            self.replay.take_if(|_| to >= passed.end);
        }
        self.pass(read.start, to);
    }

    /// Call this if moves may be missing. One of them may have gone back for what was skipped.
    pub(super) fn lose_track(&mut self) {
        self.replay = None;
        for noted in self.ranges.iter_mut().filter(|noted| noted.verdict == FindingVerdict::Skipped) {
            noted.verdict = FindingVerdict::Unverified;
        }
    }
}

fn finding(part: &PartitionName, offsets: &Range<Offset>, verdict: FindingVerdict, what: &str) -> AuditFinding {
    let why = match offsets.end - offsets.start {
        1 => format!("offset {} was {what}", offsets.start),
        _ => format!("offsets {} to {} were {what}", offsets.start, offsets.end - 1),
    };
    let inputs = vec![format!("{}:{}:{}", part.topic, part.index, offsets.start)];
    AuditFinding {
        verdict,
        id: None,
        count: offsets.end.abs_diff(offsets.start),
        inputs,
        results: Vec::new(),
        why,
        transaction: None,
    }
}

impl GroupAudit<'_> {
    /// Returns the input that is deleted and not passed. Its deletion has no time, so it counts in every window.
    pub(super) fn deleted_unread(&self, input: &AuditedPartition) -> Option<AuditFinding> {
        let committed = self.committed.get(&input.name).copied();
        let offsets = committed.unwrap_or(0)..input.log.start;
        let past = self.past.partition(&input.name);
        if input.unused.used_in(offsets.clone()) <= 0 || past.is_some_and(|past| past.has_only_markers(&offsets)) {
            return None;
        }
        // Only transactions write markers and aborted records.
        let has_records = past.filter(|_| committed.is_some()).is_some_and(|past| {
            // A group that was moved back has passed more than its offset says.
            let reached = past.ledger.passed.as_ref().map(|passed| passed.end);
            let has_plain_records = !past.has_transactions && reached.is_some_and(|end| end < input.log.start);
            self.past.known_since_ms.is_some() && past.last_deleted_record >= committed.max(reached)
                || has_plain_records && self.past.covers(i64::MIN)
        });
        Some(if has_records {
            finding(&input.name, &offsets, FindingVerdict::Skipped, "deleted before the group had passed them")
        } else if committed.is_some() {
            finding(&input.name, &offsets, FindingVerdict::Unverified, "deleted unread, and may have held only markers")
        } else {
            finding(&input.name, &offsets, FindingVerdict::Unverified, "deleted, and the group has no offset there")
        })
    }

    /// Returns what the ledger has for the audited time. With a rule, the counts decide what a reset has done.
    pub(super) async fn moved_offsets(&mut self, input: &AuditedPartition) -> Result<Vec<AuditFinding>, ClientError> {
        let time = self.question.since_unix_ms.unwrap_or(i64::MIN)..=self.question.until_unix_ms.unwrap_or(i64::MAX);
        let ranges = self.past.partition(&input.name).into_iter().flat_map(|past| &past.ledger.ranges);
        let mut all = Vec::new();
        for NotedRange { offsets, verdict, what, is_by_reset, .. } in ranges.filter(|it| time.contains(&it.at_ms)) {
            if !is_by_reset {
                all.push(finding(&input.name, offsets, *verdict, what));
                continue;
            }
            let is_repeated = *verdict == FindingVerdict::Repeated;
            let end = if is_repeated { offsets.end } else { offsets.end.min(input.bounds.committed) };
            let offsets = offsets.start..end.min(input.log.end);
            if offsets.is_empty() || self.matching().is_ok() {
                continue;
            }
            let mut has_record = false;
            let mut scan = PartitionScan::new(&input.name, offsets.start.max(input.log.start)..offsets.end, &[]);
            let mut visit = |_: &_, _: &oncelog_payload::ShownRecord<'_>| {
                has_record = true;
                ControlFlow::Break(())
            };
            let unread = self.reader.scan(&mut scan, &mut visit).await?;
            if has_record {
                all.push(finding(&input.name, &offsets, *verdict, what));
            } else if unread.is_some() || offsets.start < input.log.start {
                all.push(finding(
                    &input.name,
                    &offsets,
                    FindingVerdict::Unverified,
                    &format!("{what}, and cannot be read"),
                ));
            }
        }
        Ok(all)
    }
}
