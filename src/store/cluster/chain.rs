//! One process's view of the journal's chain, and its repair after an error.
//!
//! A group is appended only directly after the group that its writer names. That alone fences a deposed leader, so safety
//! needs no clock.

use std::collections::VecDeque;

use super::backend::{Position, Row, SharedJournal, Unavailable};
use crate::known_bugs::{Bug, is_in};

/// What a copy takes in memory besides its body.
const COPY_BYTES: usize = 160;

pub(super) struct Chain {
    pub(super) journal: Box<dyn SharedJournal>,
    /// The newest group that is known to be confirmed.
    pub(super) confirmed: Position,
    /// The newest groups that were formed or read, each with its predecessor. All unconfirmed ones are among them.
    copies: VecDeque<(Position, Row)>,
    copies_bytes: usize,
    limit_bytes: usize,
}

/// What [`Chain::resync`] has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Resync {
    /// The journal now ends with the chain's last group. `resent` confirmed groups had to be appended again.
    Continues { resent: u64 },
    /// Another writer has appended after the confirmed groups.
    Overtaken,
    /// The confirmed position has been trimmed.
    Trimmed,
    /// Confirmed groups are lost, so the cluster is now halted for this reason.
    Halted(String),
}

impl Chain {
    pub(super) fn new(journal: Box<dyn SharedJournal>, confirmed: Position, limit_bytes: usize) -> Self {
        Self { journal, confirmed, copies: VecDeque::new(), copies_bytes: 0, limit_bytes }
    }

    /// The newest group that was formed or read.
    pub(super) fn end(&self) -> Position {
        self.copies.back().map_or(self.confirmed, |(_, row)| row.at)
    }

    /// Remembers the group that follows [`end`](Self::end).
    pub(super) fn push(&mut self, row: Row) {
        self.copies_bytes += row.body.len() + COPY_BYTES;
        self.copies.push_back((self.end(), row));
        while self.copies_bytes > self.limit_bytes
            && let Some((_, old)) = self.copies.pop_front_if(|(_, old)| old.at.number <= self.confirmed.number)
        {
            self.copies_bytes -= old.body.len() + COPY_BYTES;
        }
    }

    pub(super) fn forget_unconfirmed(&mut self) {
        while let Some((_, row)) = self.copies.pop_back_if(|(_, row)| row.at.number > self.confirmed.number) {
            self.copies_bytes -= row.body.len() + COPY_BYTES;
        }
    }

    /// Appends the group that follows [`end`](Self::end). Unless that confirms it, [`resync`](Self::resync) must follow.
    pub(super) fn append(&mut self, row: Row) -> Result<bool, Unavailable> {
        let after = self.end();
        self.push(row.clone());
        let is_confirmed = self.journal.append(after, &row)?;
        if is_confirmed {
            self.confirmed = row.at;
        }
        Ok(is_confirmed)
    }

    /// Finds out how the journal relates to this chain, and appends what it lacks. That confirms nothing, because a group
    /// that is found may be on the primary alone.
    pub(super) fn resync(&mut self) -> Result<Resync, Unavailable> {
        let known = if is_in(Bug::ResyncFromLastSent) { self.end() } else { self.confirmed };
        // In the other order, a trim between the two calls would look like a loss.
        let (is_contained, bounds) = (self.journal.contains(known)?, self.journal.bounds()?);
        if let Some(next) = self.copies.iter().position(|(after, _)| *after == bounds.last) {
            return self.append_again(next);
        }
        if bounds.last == self.end() {
            return Ok(Resync::Continues { resent: 0 });
        }
        if is_contained || known.number < bounds.first.number {
            return Ok(if is_contained { Resync::Overtaken } else { Resync::Trimmed });
        }
        let (confirmed, last) = (known.number, bounds.last.number);
        let reason =
            format!("the database has lost confirmed data: it lacks group {confirmed}, and ends with group {last}");
        self.journal.halt(&reason).map(|()| Resync::Halted(reason))
    }

    fn append_again(&mut self, next: usize) -> Result<Resync, Unavailable> {
        let mut resent = 0;
        for (after, row) in self.copies.range(next..) {
            // The trim that allowed the group to raise the lap may be lost too.
            let may_append =
                row.at.lap == after.lap || is_in(Bug::LapRaisedWithoutTrim) || self.journal.trim(*after)?;
            if !(may_append && self.journal.append(*after, row)?) {
                return Err(Unavailable("the journal has changed while a group was appended again".to_owned()));
            }
            resent += u64::from(row.at.number <= self.confirmed.number);
        }
        Ok(Resync::Continues { resent })
    }
}
