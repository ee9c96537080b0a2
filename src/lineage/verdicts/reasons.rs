//! The verdicts, and the reason that each range has for its own.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use oncelog_engine::history::{HistoryClient, OffsetMoveCause, OffsetMoveRecord};

use crate::marks::{Lack, Matching};

/// A later one is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Once,
    Waiting,
    BeforeItsStart,
    NotOnRecord,
    Unverified,
    Again,
    Skipped,
    NoResult,
}

impl Verdict {
    pub fn word(self) -> &'static str {
        match self {
            Self::Once => "once",
            Self::Waiting => "waiting",
            Self::BeforeItsStart => "before its start",
            Self::NotOnRecord => "not on record",
            Self::Unverified => "unverified",
            Self::Again => "again",
            Self::Skipped => "skipped",
            Self::NoResult => "no result",
        }
    }

    pub fn exit_code(self) -> u8 {
        match self {
            Self::Once | Self::Waiting | Self::BeforeItsStart => 0,
            Self::NotOnRecord | Self::Unverified => 3,
            Self::Again | Self::Skipped | Self::NoResult => 1,
        }
    }
}

/// What has moved a group's offset outside the order of its input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Mover {
    Outside { cause: OffsetMoveCause, by: Option<HistoryClient>, at_unix_ms: i64 },
    Transaction(i64),
    Unrecorded,
}

impl Mover {
    pub(crate) fn of(moved: &OffsetMoveRecord) -> Self {
        Self::Outside { cause: moved.moved, by: moved.by.clone(), at_unix_ms: moved.at_unix_ms }
    }

    /// A reset needs an empty group, so its next member reads from there. After any other move, a consumer may just go on.
    pub(super) fn is_reset(&self) -> bool {
        matches!(self, Self::Outside { cause: OffsetMoveCause::Reset, .. })
    }
}

impl fmt::Display for Mover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cause, by, at_unix_ms) = match self {
            Self::Outside { cause, by, at_unix_ms } => (cause, by, at_unix_ms),
            Self::Transaction(number) => return write!(f, "transaction {number}"),
            Self::Unrecorded => return f.write_str("a change that is not on record"),
        };
        f.write_str(match cause {
            OffsetMoveCause::Start => "the group's start",
            OffsetMoveCause::Commit => "a plain commit",
            OffsetMoveCause::Reset => "a reset",
            OffsetMoveCause::Deletion => "the deletion of its offset",
            OffsetMoveCause::Expiry => "the expiry of its offset",
            OffsetMoveCause::Abort => "the abort of an overtaken transaction",
        })?;
        if let Ok(time) = jiff::Timestamp::from_millisecond(*at_unix_ms) {
            write!(f, " at {time:.0}")?;
        }
        let names = by.iter().flat_map(|by| [&by.operator, &by.user, &by.client, &by.address]).flatten();
        let names: Vec<&str> = names.map(String::as_str).collect();
        if names.is_empty() { Ok(()) } else { write!(f, " ({})", names.join(", ")) }
    }
}

/// Numbers are those of transactions in the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reason {
    Once,
    ByOffsets(Lack),
    Waiting,
    BeforeStart,
    UnreadStart(Lack),
    Older,
    Unrecorded,
    PlainCommit,
    Suspect(i64),
    LacksInput(Lack),
    LacksResults(Lack),
    NoMark,
    NoWrites,
    UnknownStart,
    NoOffset,
    MaybeRead,
    MaybeJumped,
    StartAfterAbort,
    MaybeMarkers,
    MaybeAgain,
    TopicLost,
    MovedBack(Arc<Mover>),
    TwoResults,
    Reset(Arc<Mover>),
    Expired,
    Aborted(i64),
    Unanswered(i64),
    /// It stands for many ranges, and has their worst verdict.
    Many(Verdict),
}

impl Reason {
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Self::Once | Self::ByOffsets(_) => Verdict::Once,
            Self::Waiting => Verdict::Waiting,
            Self::BeforeStart | Self::UnreadStart(_) => Verdict::BeforeItsStart,
            Self::Older | Self::Unrecorded => Verdict::NotOnRecord,
            Self::PlainCommit
            | Self::Suspect(_)
            | Self::LacksInput(_)
            | Self::LacksResults(_)
            | Self::NoMark
            | Self::NoWrites
            | Self::UnknownStart
            | Self::NoOffset
            | Self::MaybeRead
            | Self::MaybeJumped
            | Self::StartAfterAbort
            | Self::MaybeMarkers
            | Self::MaybeAgain
            | Self::TopicLost => Verdict::Unverified,
            Self::MovedBack(_) | Self::TwoResults => Verdict::Again,
            Self::Reset(_) | Self::Expired => Verdict::Skipped,
            Self::Aborted(_) | Self::Unanswered(_) => Verdict::NoResult,
            Self::Many(worst) => *worst,
        }
    }

    /// Whether a commit that covers the range is the first to process it.
    pub(super) fn is_unprocessed(&self) -> bool {
        matches!(self, Self::Reset(_) | Self::Expired | Self::Aborted(_) | Self::Unanswered(_))
    }

    pub(super) fn transaction(&self) -> Option<i64> {
        let (Self::Suspect(number) | Self::Aborted(number) | Self::Unanswered(number)) = self else { return None };
        Some(*number)
    }

    pub(super) fn explain(&self, declared: Option<&Matching>) -> Option<String> {
        let mark = || declared.map(ToString::to_string).unwrap_or_default();
        Some(match self {
            Self::Once | Self::Waiting | Self::BeforeStart => return None,
            Self::ByOffsets(lack) => format!("by offsets alone, because its records {}", lack.predicate()),
            Self::UnreadStart(lack) => format!("or in its first commit; records here {}", lack.predicate()),
            Self::Older => "it is older than the history".to_owned(),
            Self::Unrecorded => "the history does not show what moved the offset over it".to_owned(),
            Self::PlainCommit => "a plain commit passed it; send all offsets in the transaction".to_owned(),
            Self::Suspect(number) => format!(
                "no result shows that it was read again after the abort of {number}; a result with its trace id or its \
                 key would, or --match FIELD"
            ),
            Self::LacksInput(lack) => format!("its records {}", lack.predicate()),
            Self::LacksResults(lack) => format!("its results {}", lack.predicate()),
            Self::NoMark => format!("it has no {}", mark()),
            Self::NoWrites => {
                "the group's transactions write nothing, and results outside them are not seen".to_owned()
            }
            Self::UnknownStart => "the group had no offset, and no result shows where it began".to_owned(),
            Self::NoOffset => "its work was aborted, and the group has no offset to go on from".to_owned(),
            Self::MaybeRead => "it was deleted before its commit, and may not have been read".to_owned(),
            Self::MaybeJumped => "the group's offset lay in deleted records, and it may have jumped".to_owned(),
            Self::StartAfterAbort => "the group began to commit after it, but had aborted work here".to_owned(),
            Self::MaybeMarkers => "it was deleted unread, and may have held only markers".to_owned(),
            Self::MaybeAgain => {
                "the offset has passed it twice, and no result shows how often it was processed".to_owned()
            }
            Self::TopicLost => "its topic is deleted or hidden from you, and input may have waited here".to_owned(),
            Self::MovedBack(mover) => format!("moved back by {mover}"),
            Self::TwoResults => format!("two results in one topic have its {}", mark()),
            Self::Reset(mover) => format!("passed by {mover}"),
            Self::Expired => "deleted before the group had read it".to_owned(),
            Self::Aborted(number) => format!("aborted in {number}, and not repeated"),
            Self::Unanswered(number) => format!("committed in {number}, and no result has its {}", mark()),
            Self::Many(_) => "this is the worst of too many ranges to list; audit a shorter time".to_owned(),
        })
    }
}
