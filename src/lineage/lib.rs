//! Relates inputs to their results: [`audit`] counts both for a group, and [`trace`] follows one record through all services.
//! [`touched`] gives the records of chosen transactions. The commands and the console share it.
//!
//! It is a Kafka client, so it has its user's rights. It must not know the broker's state, and changes nothing.

pub mod audit;
mod reader;
pub mod touched;
pub mod trace;

use std::io;
use std::ops::Range;
use std::time::Duration;

use oncelog_client::ClientError;
use oncelog_client::history::HistoryError;
use oncelog_engine::access::ResourceType;
use oncelog_engine::history::{OffsetMoveCause, OffsetMoveRecord};

pub use reader::{LineageReader, LineageSpaceLimits};

#[derive(Debug, thiserror::Error)]
pub enum LineageError {
    #[error("{0}")]
    History(#[from] HistoryError),
    #[error("{0}")]
    Client(#[from] ClientError),
    /// The question names something that does not exist, leaves too much open, or passes a limit.
    #[error("{0}")]
    Unanswerable(String),
    #[error("the audit cannot use its temporary files: {0}")]
    Spill(#[from] io::Error),
}

/// The rights and the callbacks of the caller of an audit or a trace.
#[derive(Clone, Copy)]
pub struct LineageCaller<'a> {
    /// The history names everything, and the answer only what this allows.
    pub sees: &'a dyn Fn(ResourceType, &str) -> bool,
    /// Gets how many records are searched, and of how many.
    pub progress: &'a dyn Fn(u64, u64),
    /// Is told before an audit waits for results that may follow their offsets.
    pub waits: &'a dyn Fn(Duration),
}

impl LineageCaller<'_> {
    /// Sees every name, and wants no progress.
    pub const QUIET: Self = Self { sees: &|_, _| true, progress: &|_, _| {}, waits: &|_| {} };

    fn tell(&self, number: i64, all: &Range<i64>) {
        const EVERY: u64 = 256;
        let done = number.abs_diff(all.start);
        if done % EVERY == EVERY - 1 {
            (self.progress)(done, all.end.abs_diff(all.start));
        }
    }

    fn name(&self, kind: ResourceType, name: &str) -> Option<String> {
        (self.sees)(kind, name).then(|| name.to_owned())
    }

    fn topic(&self, name: &str) -> String {
        self.name(ResourceType::Topic, name).unwrap_or_else(|| "a topic that you may not see".to_owned())
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn instant(unix_ms: i64) -> String {
    jiff::Timestamp::from_millisecond(unix_ms)
        .map_or_else(|_| "an unknown time".to_owned(), |time| format!("{time:.0}"))
}

/// Names what has moved a group's offsets outside a transaction, with its time and who asked for it.
fn mover(moved: &OffsetMoveRecord) -> String {
    let cause = match moved.moved {
        OffsetMoveCause::Start => "the group's start",
        OffsetMoveCause::Commit => "a plain commit",
        OffsetMoveCause::Reset => "a reset",
        OffsetMoveCause::Deletion => "the deletion of its offset",
        OffsetMoveCause::Expiry => "the expiry of its offset",
        OffsetMoveCause::Abort => "the abort of an overtaken transaction",
    };
    let names = moved.by.iter().flat_map(|by| [&by.operator, &by.user, &by.client, &by.address]).flatten();
    let names = names.map(String::as_str).collect::<Vec<_>>().join(", ");
    let by = if names.is_empty() { names } else { format!(" ({names})") };
    format!("{cause} at {}{by}", instant(moved.at_unix_ms))
}
