//! What the history says of a group's offsets (T-636). A group is on record from its first committed transaction on.

use serde::{Deserialize, Serialize};

use super::{HistoryClient, HistoryEntry, HistoryRecord, OffsetSpan, RecordedOutcome, TopicSpans};
use crate::{Offset, SortedMap};

/// The record of offsets that have moved outside a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetMoveRecord {
    pub moved: OffsetMoveCause,
    pub group: String,
    pub at_unix_ms: i64,
    /// Who asked for it, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<HistoryClient>,
    /// `first` is the group's previous offset and `end` its new one. `None` means that it has no offset.
    pub offsets: TopicSpans,
    pub topic_ids: SortedMap<String, String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OffsetMoveCause {
    /// Nothing has moved. These are the offsets that the group has before its first transaction on record.
    Start,
    /// A consumer's plain commit. If a member has sent it, those that follow have no record while they all go forward.
    Commit,
    /// An operator or an admin client has set the offsets.
    Reset,
    Deletion,
    Expiry,
    /// An abort has taken back the plain commits that had overtaken its transaction.
    Abort,
}

impl OffsetMoveCause {
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Commit => "commit",
            Self::Reset => "reset",
            Self::Deletion => "deletion",
            Self::Expiry => "expiry",
            Self::Abort => "abort",
        }
    }
}

/// One change of a group's offset. `None` means that the group has no offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetMove<'a> {
    pub group: &'a str,
    pub topic: &'a str,
    pub partition: i32,
    pub from: Option<Offset>,
    pub to: Option<Offset>,
}

fn moves_in<'a>(group: &'a str, spans: &'a TopicSpans) -> impl Iterator<Item = OffsetMove<'a>> {
    spans.iter().flat_map(move |(topic, spans)| {
        spans.iter().map(move |&OffsetSpan { partition, first, end }| OffsetMove {
            group,
            topic,
            partition,
            from: first,
            to: end,
        })
    })
}

impl HistoryEntry {
    /// Returns what the transaction did to the offsets of its groups. What an abort takes back has a record of its own.
    pub fn moves(&self) -> Vec<OffsetMove<'_>> {
        if self.outcome == RecordedOutcome::Aborted {
            return Vec::new();
        }
        let all = self.read.iter().chain(&self.moved).flat_map(|(group, spans)| moves_in(group, spans));
        // Those of `moved` come last, and so replace those of `read`.
        let mut by_partition = SortedMap::new();
        for one in all {
            by_partition.insert((one.group, one.topic, one.partition), one);
        }
        by_partition.values().copied().filter(|one| one.from != one.to).collect()
    }
}

impl OffsetMoveRecord {
    pub fn moves(&self) -> Vec<OffsetMove<'_>> {
        moves_in(&self.group, &self.offsets).collect()
    }
}

impl HistoryRecord {
    /// Applying these for each record in order gives the offsets of the groups that are on record.
    pub fn moves(&self) -> Vec<OffsetMove<'_>> {
        match self {
            Self::Entry(entry) => entry.moves(),
            Self::Moved(moved) => moved.moves(),
            Self::Fenced(_) | Self::Gap(_) => Vec::new(),
        }
    }
}
