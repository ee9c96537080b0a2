//! What a request wants of the history.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use oncelog_admin_api::{InputDoubt, PastOffsetMove};
use oncelog_client::history::HistorySelection;
use oncelog_engine::RecordLocation;
use oncelog_engine::history::{FencingRecord, HistoryEntry, OffsetSpan, RecordedOutcome, TopicSpans};
use oncelog_engine::{Offset, Producer, SortedMap};
use oncelog_runtime::reading::walk::WalkDirection;

use crate::ApiError;
use crate::query::Query;

const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct HistoryQuery {
    pub(super) selection: HistorySelection,
    pub(super) kinds: Kinds,
    pub(super) subject: Subject,
    pub(super) cursor: Option<Cursor>,
    pub(super) limit: usize,
}

/// Which records of the history are wanted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kinds {
    All,
    #[default]
    Transactions,
    Fencings,
}

/// The record whose transactions are wanted.
#[derive(Debug, Clone, Default)]
pub(crate) enum Subject {
    #[default]
    Any,
    Input(RecordLocation),
    /// Its transaction was decided shortly before its marker's time. If the clock was set back, its entry can also come after
    /// the first one with a later time.
    Output {
        place: RecordLocation,
        producer: Producer,
        marker_ms: i64,
        /// In which direction the search goes from that first entry.
        direction: WalkDirection,
    },
}

/// The numbers that are left to scan, written as `40-90,0-40`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cursor(pub(super) Vec<Range<Offset>>);

impl HistoryQuery {
    pub(crate) fn of(query: &mut Query<'_>) -> Result<Self, ApiError> {
        let outcome = match query.parsed::<String>("outcome", "")?.as_deref() {
            None => None,
            Some("committed") => Some(RecordedOutcome::Committed),
            Some("aborted") => Some(RecordedOutcome::Aborted),
            Some(other) => return Err(ApiError::invalid(format!("outcome is {other:?}: write committed or aborted."))),
        };
        let kinds = match query.parsed::<String>("kind", "")?.as_deref() {
            None if outcome.is_some() => Kinds::Transactions,
            None => Kinds::All,
            Some("transaction") => Kinds::Transactions,
            Some("fencing") => Kinds::Fencings,
            Some(other) => return Err(ApiError::invalid(format!("kind is {other:?}: write transaction or fencing."))),
        };
        let time = "a time in milliseconds since 1970";
        let selection = HistorySelection {
            id: query.parsed("id", "")?,
            prefix: query.parsed("prefix", "")?.unwrap_or_default(),
            client: query.parsed("client", "")?,
            outcome,
            group: query.parsed("group", "")?,
            topic: query.parsed("topic", "")?,
            since_ms: query.parsed("since_unix_ms", time)?,
            until_ms: query.parsed("until_unix_ms", time)?,
            first_number: query.parsed("first_number", "a whole number")?,
            last_number: query.parsed("last_number", "a whole number")?,
        };
        Ok(Self {
            selection,
            kinds,
            subject: query.parsed("input", "TOPIC:PARTITION:OFFSET")?.map_or(Subject::Any, Subject::Input),
            cursor: query.parsed("from", "the next field of a response")?,
            limit: query.parsed("limit", "a whole number")?.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT),
        })
    }

    pub(in crate::admin) fn for_output(
        place: RecordLocation,
        producer: Producer,
        marker_ms: i64,
        direction: WalkDirection,
    ) -> Self {
        Self { subject: Subject::Output { place, producer, marker_ms, direction }, limit: 1, ..Self::default() }
    }

    /// Takes the `next` of a page.
    pub(in crate::admin) fn continued(self, next: &str) -> Option<Self> {
        Some(Self { cursor: Some(next.parse().ok()?), ..self })
    }

    pub(in crate::admin) fn for_number(number: Offset) -> Self {
        let only = number..number.saturating_add(1);
        Self { cursor: Some(Cursor(vec![only])), limit: 1, ..Self::default() }
    }

    /// `topic_id` is that of the subject's topic.
    pub(super) fn matches(&self, entry: &HistoryEntry, topic_id: &str) -> bool {
        self.kinds != Kinds::Fencings && self.selection.matches(entry) && self.subject.matches(entry, topic_id)
    }

    pub(super) fn matches_fencing(&self, fencing: &FencingRecord) -> bool {
        let mut clients = fencing.old.iter().chain(&fencing.by);
        self.kinds != Kinds::Transactions
            && self.subject.place().is_none()
            && self.selection.group.is_none()
            && self.selection.topic.is_none()
            && self.selection.matches_id(&fencing.id)
            && (self.selection.client.is_none() || clients.any(|it| it.client == self.selection.client))
            && self.selection.matches_time(fencing.at_unix_ms)
    }

    /// A move belongs to no transactional id. With an input, it must have passed that record in either direction.
    pub(super) fn matches_move(
        &self,
        moved: &PastOffsetMove,
        topic_ids: &SortedMap<String, String>,
        topic_id: &str,
    ) -> bool {
        let passes = |RecordLocation { topic, partition, offset }: &RecordLocation| {
            let is_beyond = |bound: Option<Offset>| bound.is_some_and(|bound| bound > *offset);
            let crosses =
                |span: &OffsetSpan| span.partition == *partition && is_beyond(span.first) != is_beyond(span.end);
            topic_ids.get(topic).is_some_and(|id| id == topic_id)
                && moved.offsets.get(topic).is_some_and(|spans| spans.iter().any(crosses))
        };
        self.kinds == Kinds::All
            && (self.selection.client.is_none()
                || moved.by.as_ref().is_some_and(|by| by.client == self.selection.client))
            && self.selection.matches_offsets(&moved.group, &moved.offsets)
            && self.selection.matches_time(moved.at_unix_ms)
            && self.subject.place().map_or(self.selection.id.is_none() && self.selection.prefix.is_empty(), passes)
    }
}

impl Subject {
    pub(super) fn place(&self) -> Option<&RecordLocation> {
        match self {
            Self::Any => None,
            Self::Input(place) | Self::Output { place, .. } => Some(place),
        }
    }

    pub(super) fn direction(&self) -> WalkDirection {
        match self {
            Self::Any => WalkDirection::Backward,
            Self::Input(_) => WalkDirection::Forward,
            Self::Output { direction, .. } => *direction,
        }
    }

    /// An entry that is cut may have read or written any record.
    fn matches(&self, entry: &HistoryEntry, topic_id: &str) -> bool {
        let is_in =
            |spans, place: &RecordLocation| span_in(place, spans).filter(|_| entry.means(&place.topic, topic_id));
        match self {
            Self::Any => true,
            Self::Input(place) => entry.cut || entry.read.values().any(|spans| is_in(spans, place).is_some()),
            Self::Output { place, producer, marker_ms, .. } if entry.producer() == *producer => {
                // The clock decides only where the offsets are not known, because it may have been set back.
                let span = is_in(&entry.wrote, place);
                span.is_some_and(|span| span.first.and(span.end).is_some())
                    || (entry.cut || span.is_some()) && entry.began_unix_ms <= *marker_ms
            }
            Self::Output { .. } => false,
        }
    }
}

fn span_in<'a>(place: &RecordLocation, spans: &'a TopicSpans) -> Option<&'a OffsetSpan> {
    spans.get(&place.topic)?.iter().find(|span| span.may_hold(place.partition, place.offset))
}

/// Takes an entry that may have this record in its input.
pub(super) fn doubt_in(place: &RecordLocation, entry: &HistoryEntry) -> Option<InputDoubt> {
    let of_group = |(group, spans): (&String, &TopicSpans)| {
        let has_start = span_in(place, spans)?.first.is_some();
        let is_expired = entry.expired.get(group).is_some_and(|spans| span_in(place, spans).is_some());
        Some(if is_expired { Some(InputDoubt::Expired) } else { (!has_start).then_some(InputDoubt::UnknownStart) })
    };
    // One group that has surely read it settles the question.
    entry.read.iter().filter_map(of_group).min_by_key(Option::is_some).unwrap_or(Some(InputDoubt::Cut))
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let range = |pair: &str| {
            let (start, end) = pair.split_once('-')?;
            Some(start.parse().ok()?..end.parse().ok()?)
        };
        text.splitn(2, ',').map(range).collect::<Option<_>>().map(Self).ok_or(())
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self.0.iter().map(|range| format!("{}-{}", range.start, range.end)).collect();
        f.write_str(&pairs.join(","))
    }
}
