//! Relates inputs to their results: [`audit()`] does so for all input of a group, and [`trace`] for one record through all
//! services. [`touched`] gives the records of chosen transactions. The commands and the console share it.
//!
//! It is a Kafka client, so it has its user's rights. It must not know the broker's state, and changes nothing.

mod ahead;
mod audit;
pub mod marks;
mod reader;
pub mod touched;
pub mod trace;
pub mod verdicts;

use std::ops::Range;

use oncelog_client::ClientError;
use oncelog_client::history::HistoryError;
use oncelog_engine::access::ResourceType;

pub use audit::{Question, audit};
pub use reader::Reader;

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    History(#[from] HistoryError),
    #[error("{0}")]
    Client(#[from] ClientError),
    /// What was asked about does not exist.
    #[error("{0}")]
    Unknown(String),
}

/// Who asks.
pub struct Asker<'a> {
    /// The history names everything, and the answer only what this allows.
    pub sees: &'a dyn Fn(ResourceType, &str) -> bool,
    /// Gets how many records are searched, and of how many.
    pub progress: &'a dyn Fn(u64, u64),
}

impl Asker<'_> {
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
}

#[cfg(test)]
mod tests;
