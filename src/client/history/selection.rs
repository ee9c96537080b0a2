//! Chooses entries of the history, for the admin port and for the commands alike.

use std::ops::Range;

use oncelog_engine::history::{HistoryEntry, RecordedOutcome, TopicSpans};

/// A transaction must match every part.
#[derive(Debug, Clone, Default)]
pub struct HistorySelection {
    pub id: Option<String>,
    pub prefix: String,
    pub client: Option<String>,
    pub outcome: Option<RecordedOutcome>,
    pub group: Option<String>,
    /// It must have read or written this topic.
    pub topic: Option<String>,
    pub since_ms: Option<i64>,
    pub until_ms: Option<i64>,
    pub first_number: Option<i64>,
    pub last_number: Option<i64>,
}

impl HistorySelection {
    /// An entry that is cut may have any group and topic. The caller keeps to [`Self::numbers`].
    pub fn matches(&self, entry: &HistoryEntry) -> bool {
        let has_group = |group: &String| entry.read.contains_key(group) || entry.moved.contains_key(group);
        let has_topic = |topic: &String| entry.read.values().chain([&entry.wrote]).any(|it| it.contains_key(topic));
        self.matches_id(&entry.id)
            && (self.client.is_none() || self.client == entry.client)
            && self.outcome.is_none_or(|outcome| outcome == entry.outcome)
            && self.matches_time(entry.ended_unix_ms)
            && (entry.cut || self.group.as_ref().is_none_or(has_group) && self.topic.as_ref().is_none_or(has_topic))
    }

    pub fn matches_id(&self, id: &str) -> bool {
        self.id.as_ref().is_none_or(|wanted| wanted == id) && id.starts_with(&self.prefix)
    }

    pub fn matches_time(&self, unix_ms: i64) -> bool {
        self.since_ms.is_none_or(|since| since <= unix_ms) && self.until_ms.is_none_or(|until| unix_ms <= until)
    }

    pub fn matches_offsets(&self, group: &str, offsets: &TopicSpans) -> bool {
        self.group.as_ref().is_none_or(|wanted| wanted == group)
            && self.topic.as_ref().is_none_or(|topic| offsets.contains_key(topic))
    }

    /// Returns those of these numbers that are selected.
    pub fn numbers(&self, all: Range<i64>) -> Range<i64> {
        let end = self.last_number.map_or(all.end, |last| all.end.min(last.saturating_add(1)));
        let start = self.first_number.map_or(all.start, |first| all.start.max(first));
        start.min(end)..end
    }
}
