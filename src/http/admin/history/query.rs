//! What a request wants of the history.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use oncelog_engine::history::{Ended, Entry, Spans};
use oncelog_engine::{Offset, Producer};

use crate::ApiError;
use crate::query::Query;

const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 1_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct HistoryQuery {
    id: Option<String>,
    prefix: String,
    client: Option<String>,
    outcome: Option<Ended>,
    pub(super) since_ms: Option<i64>,
    pub(super) until_ms: Option<i64>,
    pub(super) subject: Subject,
    pub(super) cursor: Option<Cursor>,
    pub(super) limit: usize,
}

/// The record whose transactions are wanted.
#[derive(Debug, Clone, Default)]
pub(crate) enum Subject {
    #[default]
    Any,
    Input(Place),
    /// Its transaction was decided shortly before its marker's time.
    Output {
        place: Place,
        producer: Producer,
        marker_ms: i64,
    },
}

#[derive(Debug, Clone)]
pub(crate) struct Place {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: Offset,
}

/// The numbers that are left to scan, written as `40-90,0-40`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cursor(pub(super) Vec<Range<Offset>>);

impl HistoryQuery {
    pub(crate) fn of(query: &mut Query<'_>) -> Result<Self, ApiError> {
        let outcome = match query.parsed::<String>("outcome", "")?.as_deref() {
            None => None,
            Some("committed") => Some(Ended::Committed),
            Some("aborted") => Some(Ended::Aborted),
            Some(other) => return Err(ApiError::invalid(format!("outcome is {other:?}: write committed or aborted."))),
        };
        let time = "a time in milliseconds since 1970";
        Ok(Self {
            id: query.parsed("id", "")?,
            prefix: query.parsed("prefix", "")?.unwrap_or_default(),
            client: query.parsed("client", "")?,
            outcome,
            since_ms: query.parsed("since_unix_ms", time)?,
            until_ms: query.parsed("until_unix_ms", time)?,
            subject: query.parsed("input", "TOPIC:PARTITION:OFFSET")?.map_or(Subject::Any, Subject::Input),
            cursor: query.parsed("from", "the next field of a response")?,
            limit: query.parsed("limit", "a whole number")?.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT),
        })
    }

    pub(in crate::admin) fn for_output(place: Place, producer: Producer, marker_ms: i64) -> Self {
        Self { subject: Subject::Output { place, producer, marker_ms }, limit: 1, ..Self::default() }
    }

    pub(in crate::admin) fn for_number(number: Offset) -> Self {
        let only = number..number.saturating_add(1);
        Self { cursor: Some(Cursor(vec![only])), limit: 1, ..Self::default() }
    }

    /// `topic_id` is that of the subject's topic.
    pub(super) fn matches(&self, entry: &Entry, topic_id: &str) -> bool {
        self.id.as_ref().is_none_or(|id| *id == entry.id)
            && entry.id.starts_with(&self.prefix)
            && (self.client.is_none() || self.client == entry.client)
            && self.outcome.is_none_or(|outcome| outcome == entry.outcome)
            && self.since_ms.is_none_or(|since| since <= entry.ended_unix_ms)
            && self.until_ms.is_none_or(|until| entry.ended_unix_ms <= until)
            && self.subject.matches(entry, topic_id)
    }
}

impl Subject {
    pub(super) fn place(&self) -> Option<&Place> {
        match self {
            Self::Any => None,
            Self::Input(place) | Self::Output { place, .. } => Some(place),
        }
    }

    /// An entry that is cut may have read or written any record.
    fn matches(&self, entry: &Entry, topic_id: &str) -> bool {
        let is_in = |spans: &Spans, Place { topic, partition, offset }: &Place| {
            spans.get(topic).is_some_and(|spans| spans.iter().any(|span| span.may_hold(*partition, *offset)))
                && entry.means(topic, topic_id)
        };
        match self {
            Self::Any => true,
            Self::Input(place) => entry.cut || entry.read.values().any(|spans| is_in(spans, place)),
            Self::Output { place, producer, marker_ms } => {
                entry.producer() == *producer
                    && entry.began_unix_ms <= *marker_ms
                    && (entry.cut || is_in(&entry.wrote, place))
            }
        }
    }
}

impl FromStr for Place {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (topic, rest) = text.split_once(':').ok_or(())?;
        let (partition, offset) = rest.split_once(':').ok_or(())?;
        Ok(Self {
            topic: topic.to_owned(),
            partition: partition.parse().map_err(drop)?,
            offset: offset.parse().map_err(drop)?,
        })
    }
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
