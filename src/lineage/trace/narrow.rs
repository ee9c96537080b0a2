//! Picks the records on the other side of a transaction that belong to one record: by trace id, or else by key.

use oncelog_engine::SortedSet;

use super::{Item, Side};
use crate::marks::{Mark, Seen};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    Trace,
    Key,
    /// The record is alone on its side.
    Alone,
    Range,
}

/// Returns no records if marks pair others of the transaction, and nothing with this one.
pub(super) fn narrow(subject: &Seen, own: &Side, other: &Side) -> (Basis, Vec<Item>) {
    let marks = |mark: fn(&Seen) -> Option<Mark>| -> SortedSet<Mark> {
        own.items.iter().filter_map(|item| mark(&item.seen)).collect()
    };
    let (traces, keys) = (marks(|seen| seen.trace), marks(|seen| seen.key));
    let is_traced = |item: &Item| item.seen.trace.is_some_and(|trace| traces.contains(&trace));
    let has_trace = |item: &Item| subject.trace.is_some() && item.seen.trace == subject.trace;
    let has_key = |item: &Item| subject.key.is_some() && item.seen.key == subject.key && !is_traced(item);
    let picked: Vec<Item> = other.items.iter().filter(|item| has_trace(item) || has_key(item)).cloned().collect();
    let mut other_keys = other.items.iter().filter_map(|item| item.seen.key).peekable();
    if !picked.is_empty() {
        (if picked.iter().any(has_trace) { Basis::Trace } else { Basis::Key }, picked)
    } else if own.items.len() == 1 && own.lack.is_none() {
        (Basis::Alone, other.items.clone())
    } else if subject.trace.is_some() && other.items.iter().any(is_traced) {
        (Basis::Trace, picked)
    } else if subject.key.is_some() && other_keys.peek().is_some() && other_keys.all(|key| keys.contains(&key)) {
        (Basis::Key, picked)
    } else {
        (Basis::Range, other.items.clone())
    }
}

impl Basis {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Trace => "matched by trace id",
            Self::Key => "matched by key",
            Self::Alone => "the only input of the transaction",
            Self::Range => "only a range, because neither trace id nor key pairs these records",
        }
    }
}
