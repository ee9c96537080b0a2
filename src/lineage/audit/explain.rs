//! Adds to each finding what the history says of its input. It changes no verdict.

use oncelog_client::history::HistoryError;
use oncelog_engine::history::{HistoryRecord, OffsetMoveCause, RecordedOutcome, TopicSpans};
use oncelog_engine::{Offset, RecordLocation, SortedMap, SortedSet};

use super::GroupAudit;
use super::report::AuditFinding;
use crate::{LineageError, mover};

/// An input that keeps failing has many events, and the last ones matter most.
const EVENTS_PER_FINDING: usize = 4;
const KEPT_ABORTS: usize = 1_024;

/// The index of each finding, by the topic, the partition and the offset of its input.
struct Watched(SortedMap<String, SortedSet<(i32, Offset, usize)>>);

impl Watched {
    /// Returns the findings whose input an offset has moved over, and whether it moved forward.
    fn crossed(&self, spans: &TopicSpans, is_current: impl Fn(&String) -> bool) -> Vec<(usize, bool)> {
        let mut all = Vec::new();
        for (topic, spans) in spans {
            let Some(watched) = self.0.get(topic).filter(|_| is_current(topic)) else { continue };
            for span in spans {
                let (from, to) = (span.first.unwrap_or(0), span.end.unwrap_or(0));
                let crossed = watched.range((span.partition, from.min(to), 0)..(span.partition, from.max(to), 0));
                all.extend(crossed.map(|(_, _, index)| (*index, to > from)));
            }
        }
        all
    }
}

impl GroupAudit<'_> {
    /// An id that repeats has no one input to explain. Returns the indexes of the findings whose input an abort has named.
    pub(super) async fn explain(&mut self, findings: &mut [AuditFinding]) -> Result<SortedSet<usize>, LineageError> {
        let mut aborted = SortedSet::new();
        let mut watched = Watched(SortedMap::new());
        for (index, finding) in findings.iter().enumerate().filter(|(_, finding)| finding.id.is_some()) {
            if let [input] = &finding.inputs[..]
                && let Ok(RecordLocation { topic, partition, offset }) = input.parse()
            {
                watched.0.entry(topic).or_default().insert((partition, offset, index));
            }
        }
        if watched.0.is_empty() || self.past.first_commit_ms.is_none() {
            return Ok(aborted);
        }
        let Some(mut history) = self.reader.history().await? else { return Ok(aborted) };
        let numbers = history.numbers();
        let mut events: SortedMap<usize, Vec<(String, Option<i64>)>> = SortedMap::new();
        // By transactional id, its last transaction if that aborted before it had sent offsets.
        let mut aborts: SortedMap<String, i64> = SortedMap::new();
        let group = &self.question.group;
        let is_current = |ids: &SortedMap<String, String>, name: &String| {
            self.past.topics.get(name).is_some_and(|topic| topic.id.as_ref().ok() == ids.get(name))
        };
        loop {
            let (number, record) = match history.next(&mut self.reader.cluster, numbers.end).await {
                Ok(Some(next)) => next,
                Ok(None) | Err(HistoryError::Deleted(_)) => break,
                Err(failure) => return Err(failure.into()),
            };
            self.caller.tell(number, &numbers);
            let (crossed, forward, back, transaction) = match &record {
                HistoryRecord::Entry(entry) => {
                    let earlier =
                        aborts.remove(&entry.id).map(|abort| format!(", right after its producer had aborted {abort}"));
                    if entry.outcome == RecordedOutcome::Aborted && entry.read.is_empty() && aborts.len() < KEPT_ABORTS
                    {
                        aborts.insert(entry.id.clone(), number);
                    }
                    let Some(spans) = entry.read.get(group) else { continue };
                    let words = match entry.outcome {
                        RecordedOutcome::Committed => {
                            format!("passed in transaction {number}{}", earlier.unwrap_or_default())
                        }
                        RecordedOutcome::Aborted => format!("aborted in transaction {number}"),
                    };
                    let back = format!("moved back in transaction {number}");
                    (watched.crossed(spans, |name| is_current(&entry.topic_ids, name)), words, back, Some(number))
                }
                HistoryRecord::Moved(moved) if moved.group == *group && moved.moved != OffsetMoveCause::Start => {
                    let crossed = watched.crossed(&moved.offsets, |name| is_current(&moved.topic_ids, name));
                    (crossed, format!("passed by {}", mover(moved)), format!("moved back by {}", mover(moved)), None)
                }
                HistoryRecord::Moved(_) | HistoryRecord::Fenced(_) | HistoryRecord::Gap(_) => continue,
            };
            if matches!(&record, HistoryRecord::Entry(entry) if entry.outcome == RecordedOutcome::Aborted) {
                aborted.extend(crossed.iter().map(|(index, _)| *index));
            }
            for (index, is_forward) in crossed {
                let own = events.entry(index).or_default();
                own.drain(..(own.len() + 1).saturating_sub(EVENTS_PER_FINDING));
                own.push((if is_forward { &forward } else { &back }.clone(), transaction));
            }
        }
        for (index, events) in events {
            let Some(finding) = findings.get_mut(index) else { continue };
            finding.transaction = events.iter().rev().find_map(|(_, number)| *number);
            finding.why +=
                &format!("; {}", events.into_iter().map(|(words, _)| words).collect::<Vec<_>>().join(", then "));
        }
        Ok(aborted)
    }
}
